//! The tree and its files, on disks with and without faults.

mod crash;
mod damage;
mod format;
mod hash;
mod heap;
mod long;
mod packed;
#[cfg(unix)]
mod readers;
mod scheduler;
mod shape;
mod shrink;
mod space;

use std::cell::Cell;
use std::collections::BTreeMap;
use std::ops::Bound;

use super::*;
use crate::tests::{Subject, conforms, golden, model};
use engine_base::disk::MemDisk;
#[cfg(unix)]
use engine_base::disk::OsDisk;
use engine_base::knob::{self, Knob};
use engine_testing::faulty;

const DIR: &str = "node/store";

/// Nothing is larger than it must be: most batches need more pages than fit into memory.
const TINY: BTreeOptions = BTreeOptions {
    page_size: 512,
    memory: 0,
    replacement: Replacement::Lru,
    log_bytes: 0,
    compression: Compression::None,
    heap: false,
};

/// A few pages, and checkpoints now and then.
const SMALL: BTreeOptions =
    BTreeOptions { page_size: 512, memory: 12 * 512, replacement: Replacement::Arc, log_bytes: 6_000, ..TINY };

const ALL: [BTreeOptions; 5] = [
    TINY,
    SMALL,
    BTreeOptions { replacement: Replacement::Clock, log_bytes: 2_000, ..SMALL },
    BTreeOptions { page_size: 1 << 10, replacement: Replacement::Lru2, ..TINY },
    BTreeOptions {
        page_size: MAX_PAGE,
        memory: 16 * MAX_PAGE,
        replacement: Replacement::Lru2,
        log_bytes: 100_000,
        ..TINY
    },
];

type Map = BTreeMap<Vec<u8>, Vec<u8>>;

struct Paged<D>(D, BTreeOptions);

impl<D: Disk> Subject for Paged<D> {
    type Store = BTree<D>;

    fn open(&mut self) -> BTree<D> {
        open(&self.0, self.1).expect("opens")
    }
}

fn open<D: Disk>(disk: &D, options: BTreeOptions) -> Result<BTree<D>, Error> {
    BTree::open(disk.clone(), DIR, options)
}

/// Changes the knobs of this store for the present test.
fn set_knobs(value: impl Fn(&Knob) -> usize) {
    for knob in knob::all() {
        if knob.name.starts_with("btree.") {
            knob.set(value(knob));
        }
    }
}

/// A value for the tests that [`heap`] runs again.
fn value(byte: u8, len: usize) -> Vec<u8> {
    vec![byte; len]
}

/// All pairs. Reads each value a second time by its key.
fn contents<D: Disk>(store: &BTree<D>) -> Result<Map, Error> {
    let map: Map = store.scan((Bound::Unbounded, Bound::Unbounded)).collect::<Result<_, _>>()?;
    for (key, value) in &map {
        assert_eq!(store.get(key)?.as_ref(), Some(value));
    }
    assert_eq!(store.status().keys, map.len() as u64);
    Ok(map)
}

/// Applies a batch to the expected contents.
fn after(mut map: Map, batch: &Batch) -> Map {
    for (key, value) in batch.operations.iter().cloned() {
        match value {
            Some(value) => map.insert(key, value),
            None => map.remove(&key),
        };
    }
    map
}

#[test]
fn a_tree_conforms() {
    for options in ALL {
        conforms(|| Paged(MemDisk::new(), options));
    }
    set_knobs(|knob| knob.least);
    for options in ALL {
        conforms(|| Paged(MemDisk::new(), options));
    }
}

#[cfg(unix)]
#[test]
fn a_tree_conforms_on_files() {
    let (scratch, count) = (tempfile::tempdir().unwrap(), Cell::new(0));
    conforms(|| {
        count.set(count.get() + 1);
        let directory = scratch.path().join(count.get().to_string());
        std::fs::create_dir(&directory).expect("creates");
        Paged(OsDisk::new(directory), SMALL)
    });
}

#[test]
fn a_tree_is_a_map() {
    for options in ALL {
        model::compare(|| Paged(MemDisk::new(), options), 300);
    }
    set_knobs(|knob| knob.least);
    model::compare(|| Paged(MemDisk::new(), TINY), 300);
    model::compare(|| Paged(MemDisk::new(), SMALL), 300);
}

#[test]
fn a_tree_runs_the_scripts_of_any_store() {
    for path in ["any/batches", "any/scans"] {
        golden::run(Paged(MemDisk::new(), TINY), None, path);
    }
}

#[test]
fn a_page_size_must_be_valid() {
    for page_size in [0, 256, 4_000, 64 << 10] {
        let error = open(&MemDisk::new(), BTreeOptions { page_size, ..SMALL }).err().expect("refuses");
        assert!(error.to_string().contains("a page has 512 to 32768 bytes"), "{error}");
    }
    let disk = MemDisk::new();
    let mut store = open(&disk, SMALL).unwrap();
    store.apply(Batch { operations: vec![(b"a".to_vec(), Some(b"1".to_vec()))] }).unwrap();
    drop(store);
    let store = open(&disk, BTreeOptions { page_size: 4_096, ..SMALL }).expect("keeps its own size");
    assert_eq!(store.get(b"a").unwrap(), Some(b"1".to_vec()));
}

#[test]
fn a_store_is_opened_once() {
    let disk = MemDisk::new();
    let store = open(&disk, SMALL).unwrap();
    let error = open(&disk, SMALL).err().expect("refuses");
    assert!(matches!(error, Error::Disk(disk::Error { kind: ErrorKind::Locked, .. })), "{error}");
    drop(store);
    open(&disk, SMALL).unwrap();
}
