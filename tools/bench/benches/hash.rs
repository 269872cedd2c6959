//! Counts the page reads of a lookup through the hash index and through the B+ tree: `cargo bench -p bench --bench hash`.
//!
//! The keys are like the entries of an index on a `bigint` with distinct values. The store is loaded with ample memory, and opened
//! again with each size of the pool. Both ways then look the same random values up, after as many lookups to warm the pool.
//!
//! `-- KEYS` sets the number of keys, and `-- DIR` where the files go.

#![expect(
    clippy::print_stdout,
    clippy::disallowed_methods,
    clippy::disallowed_types,
    reason = "a report about files of the host"
)]

use std::path::{Path, PathBuf};
use std::time::Instant;

use bench::Numbers;
use engine_base::disk::OsDisk;
use engine_storage::{BTree, BTreeOptions, Batch, GROUP_END, Storage};

type Result<T> = std::result::Result<T, Box<dyn std::error::Error>>;
/// Returns whether the store has a key with the prefix.
type Lookup = fn(&BTree<OsDisk>, &[u8]) -> Result<bool>;

const LOOKUPS: u32 = 100_000;
const BATCH: u64 = 1_000_000;

fn group(value: u64) -> Vec<u8> {
    [&[1, 2, 0x19, 1, 0x19, 1], &value.to_be_bytes()[..], GROUP_END].concat()
}

fn open(dir: &Path, memory: usize) -> Result<BTree<OsDisk>> {
    Ok(BTree::open(OsDisk::create(dir)?, "data", BTreeOptions { memory, ..BTreeOptions::default() })?)
}

fn load(dir: &Path, keys: u64) -> Result<()> {
    let mut store = open(dir, (64 << 20) + 120 * keys as usize)?;
    for first in (0..keys).step_by(BATCH as usize) {
        // A row's key and a version follow the value.
        let entry = |value: u64| ([&group(value)[..], &value.to_be_bytes()[3..], &[1; 11]].concat(), Some(Vec::new()));
        store.apply(Batch { operations: (first..keys.min(first + BATCH)).map(entry).collect() })?;
    }
    store.close()?;
    store.flush()?;
    let survey = store.survey()?;
    let (nodes, hash) = (survey.levels.iter().map(|level| level.nodes).sum::<u32>(), survey.hash.ok_or("no keys")?);
    println!("{keys} keys: a tree of {nodes} pages in {} levels, and {hash:?}", survey.levels.len());
    Ok(())
}

fn by_hash(store: &BTree<OsDisk>, group: &[u8]) -> Result<bool> {
    Ok(store.find_equal(group)?.is_some_and(|block| block.len() == 1))
}

fn by_tree(store: &BTree<OsDisk>, group: &[u8]) -> Result<bool> {
    let found = store.find_last(&[group, &[u8::MAX]].concat())?;
    Ok(found.is_some_and(|(block, position)| block.key(position).starts_with(group)))
}

fn main() -> Result<()> {
    let (mut keys, mut dir) = (1_000_000, std::env::temp_dir());
    for word in std::env::args().skip(1).filter(|word| word != "--bench") {
        match word.parse() {
            Ok(number) => keys = number,
            Err(_) => dir = PathBuf::from(word),
        }
    }
    let dir = tempfile::tempdir_in(dir)?;
    load(dir.path(), keys)?;
    println!("{:>9} {:>5} {:>11} {:>11} {:>7}", "pool", "way", "pages used", "pages read", "µs");
    for memory in [256 << 10, 1 << 20, 4 << 20, 16 << 20, 64 << 20] {
        for (name, look_up) in [("hash", by_hash as Lookup), ("tree", by_tree)] {
            let (store, mut numbers) = (open(dir.path(), memory)?, Numbers(1));
            let mut round = || -> Result<()> {
                for _ in 0..LOOKUPS {
                    assert!(look_up(&store, &group(numbers.below(keys)))?, "a key is missing");
                }
                Ok(())
            };
            round()?;
            let (before, start) = (store.pool_use(), Instant::now());
            round()?;
            let (after, micros) = (store.pool_use(), start.elapsed().as_secs_f64() * 1e6 / f64::from(LOOKUPS));
            let each = |count: u64| count as f64 / f64::from(LOOKUPS);
            let used = each(after.hits + after.misses - before.hits - before.misses);
            let read = each(after.reads - before.reads);
            println!("{:>5} KiB {name:>5} {used:>11.2} {read:>11.2} {micros:>7.1}", memory >> 10);
        }
    }
    Ok(())
}
