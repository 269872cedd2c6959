//! BitCask on disks that fail, lose power and rot, and its costs on a disk without faults.

mod cost;
mod crash;
mod damage;
mod repair;

use std::collections::BTreeMap;
use std::ops::Bound;

use super::*;
use engine_base::disk::MemDisk;
use engine_testing::faulty;

const DIR: &str = "node/store";
const DATA: &str = "node/store/data";

/// Compacts only when it is told to.
const LAZY: BitCaskOptions =
    BitCaskOptions { compact_garbage_bytes: u64::MAX, compact_garbage_percent: 100, compact_on_open: false };

/// Lets a compaction of a few pairs take several steps.
pub(crate) fn take_small_steps() {
    compaction::RECORD_CONTENT.set(256);
}

type Map = BTreeMap<Vec<u8>, Vec<u8>>;

fn open<D: Disk>(disk: &D, options: BitCaskOptions) -> Result<BitCask<D>, Error> {
    BitCask::open(disk.clone(), DIR, options)
}

/// All pairs. Reads each value a second time by its key.
fn contents<D: Disk>(store: &BitCask<D>) -> Result<Map, Error> {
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

/// A batch of keys, each with the length of its new value, or `None` to remove it. The bytes of the values are the
/// batch's number.
fn batch(number: u8, operations: &[(u8, Option<usize>)]) -> Batch {
    let operation = |&(key, len): &(u8, Option<usize>)| (vec![b'k', key], len.map(|len| vec![number; len]));
    Batch { operations: operations.iter().map(operation).collect() }
}

/// A disk whose data file has these bytes.
fn disk_with(bytes: &[u8]) -> MemDisk {
    let disk = MemDisk::new();
    disk.create_dir(DIR).unwrap();
    disk.open(DATA).unwrap().write_at(bytes, 0).unwrap();
    disk
}

fn bytes_of(disk: &MemDisk) -> Vec<u8> {
    let file = disk.open(DATA).unwrap();
    let mut bytes = vec![0; file.len().unwrap() as usize];
    file.read_at(&mut bytes, 0).unwrap();
    bytes
}
