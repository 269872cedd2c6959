//! Tests of the LSM tree, with options so small that a few keys fill several levels.

mod count;
mod crash;
mod damage;
mod format;
mod model;
mod shape;
mod space;

use std::collections::BTreeMap;
use std::ops::Bound;

use super::*;
use crate::tests::{Subject, conforms};
use engine_base::disk::MemDisk;
use engine_testing::faulty::{FaultyDisk, Random};

type Map = BTreeMap<Vec<u8>, Vec<u8>>;

const DIR: &str = "a/store";

const LEVELED: LsmOptions = LsmOptions {
    memtable_bytes: 256,
    block_bytes: 64,
    table_bytes: 256,
    cache_bytes: 0,
    compaction: Compaction::Leveled,
    compact_garbage_percent: None,
    compression: Compression::Lz4,
};
const TIERED: LsmOptions =
    LsmOptions { cache_bytes: 2_000, compaction: Compaction::Tiered, compression: Compression::None, ..LEVELED };

fn open<D: Disk>(disk: &D, options: LsmOptions) -> Result<Lsm<D>, Error> {
    Lsm::open(disk.clone(), DIR, options)
}

fn contents<D: Disk>(store: &Lsm<D>) -> Result<Map, Error> {
    store.scan((Bound::Unbounded, Bound::Unbounded)).collect()
}

/// The paths of the files that hold data.
fn files(disk: &impl Disk) -> Vec<String> {
    let names = disk.list(DIR).expect("lists");
    names
        .iter()
        .filter(|name| !["lock", "closed.lsm"].contains(&name.as_str()))
        .map(|name| format!("{DIR}/{name}"))
        .collect()
}

/// Lets tables take several writes, and lets most of them close their files.
fn shrink_knobs() {
    writer::CHUNK.set(100);
    handle::OPEN_TABLES.set(2);
}

/// Checks that there are no other files than the manifest, the log and the tables.
fn assert_no_leftovers<D: Disk>(store: &Lsm<D>) {
    assert_eq!(files(store.disk()).len(), 2 + store.tree.levels.tables().count(), "{:?}", files(store.disk()));
}

fn update(map: &mut Map, batch: &Batch) {
    for (key, value) in batch.operations.clone() {
        match value {
            Some(value) => map.insert(key, value),
            None => map.remove(&key),
        };
    }
}

/// One of four versions of a key, as MVCC has them. Some stems are prefixes of others.
fn key(number: u64) -> Vec<u8> {
    [(number / 4).to_string().as_bytes(), &(number % 4).to_be_bytes(), &[1]].concat()
}

/// Sets and removes some of the first `keys` keys. A few values take several sectors.
fn any_batch(random: &mut Random, keys: u64) -> Batch {
    let operations = (0..=random.next() % 5).map(|_| {
        let length = if random.next().is_multiple_of(25) { 700 } else { random.next() % 40 };
        let value = random.next().to_be_bytes().into_iter().cycle().take(length as usize).collect();
        (key(random.next() % keys), (!random.next().is_multiple_of(4)).then_some(value))
    });
    Batch { operations: operations.collect() }
}

/// Merges everything into one run.
fn shrink<D: Disk>(store: &mut Lsm<D>) -> Result<(), Error> {
    while store.shrink_step()? != Progress::Done {}
    Ok(())
}

/// A store with several levels and a log, and what it holds. All is flushed.
fn filled(options: LsmOptions) -> (Lsm<FaultyDisk>, Map) {
    let (mut store, mut map) = (open(&FaultyDisk::default(), options).expect("opens"), Map::new());
    let mut random = Random(1);
    while map.len() < 30
        || store.lsm_levels().len() < 2
        || store.logged == 0
        || store.job.is_some()
        || store.flush.is_some()
    {
        let batch = any_batch(&mut random, 60);
        update(&mut map, &batch);
        store.apply(batch).expect("applies");
    }
    store.flush().expect("flushes");
    (store, map)
}

struct OnDisk(MemDisk, LsmOptions);

impl Subject for OnDisk {
    type Store = Lsm<MemDisk>;

    fn open(&mut self) -> Lsm<MemDisk> {
        open(&self.0, self.1).expect("opens")
    }
}

#[test]
fn lsm_conforms() {
    let zero = LsmOptions { memtable_bytes: 0, block_bytes: 0, table_bytes: 0, ..LEVELED };
    for options in [LsmOptions::default(), LEVELED, TIERED, zero] {
        conforms(|| OnDisk(MemDisk::new(), options));
    }
}

/// Ten million operations with `TEST_EFFORT=5000`.
#[test]
fn long() {
    for (seed, options) in [(1, LEVELED), (2, TIERED)] {
        let options = LsmOptions { memtable_bytes: 1_500, block_bytes: 200, table_bytes: 1_500, ..options };
        model::compare(seed, &[options], 3_000, effort::scaled(100_000));
    }
}

#[test]
fn options_may_change_between_starts() {
    shrink_knobs();
    let large = LsmOptions { memtable_bytes: 20_000, ..LsmOptions::default() };
    model::compare(3, &[TIERED, LEVELED, TIERED, large, LEVELED], 400, effort::scaled(60_000));
}

#[cfg(unix)]
#[test]
fn threads_can_share_a_store() {
    let scratch = tempfile::tempdir().unwrap();
    let mut store = open(&engine_base::disk::OsDisk::new(scratch.path().to_owned()), TIERED).unwrap();
    let map: Map = (0..100).map(|number| (key(number), key(number))).collect();
    store.apply(Batch { operations: map.iter().map(|(k, v)| (k.clone(), Some(v.clone()))).collect() }).unwrap();
    std::thread::scope(|scope| {
        for _ in 0..3 {
            scope.spawn(|| (0..10).for_each(|_| assert_eq!(contents(&store).unwrap(), map)));
        }
    });
}

#[test]
fn reads_and_writes_see_the_frozen_memtable_also_after_its_flush_is_given_up() {
    for is_given_up in [false, true] {
        let (mut store, mut map) = (open(&MemDisk::new(), LsmOptions::default()).unwrap(), Map::new());
        let first = Batch { operations: (0..200).map(|number| (key(number), Some(vec![1; 100]))).collect() };
        let second = Batch { operations: vec![(key(1), None), (key(2), Some(vec![2])), (key(300), Some(vec![]))] };
        update(&mut map, &first);
        update(&mut map, &second);
        store.apply(first).unwrap();
        store.freeze();
        store.apply(second).unwrap();
        assert!(store.flush.is_some());
        for _ in 0..2 {
            assert_eq!((contents(&store).unwrap(), store.status().keys), (map.clone(), 200));
            assert!((0..4).all(|number| store.get(&key(number)).unwrap().as_ref() == map.get(&key(number))));
            if is_given_up { store.thaw() } else { store.continue_flush(u64::MAX) }.unwrap();
        }
        assert_no_leftovers(&store);
    }
}
