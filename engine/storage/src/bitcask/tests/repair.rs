//! Stores whose file is set aside, whose last sync or compaction failed, or whose disk is full.

use super::faulty::{Fault, FaultyDisk, Random};
use super::*;
use engine_base::disk::ErrorKind;

const DAMAGED: &str = "node/store/data.damaged";
const NEXT: &str = "node/store/data.next";

/// A store with a few batches, all flushed, and its contents.
fn filled() -> (FaultyDisk, Map) {
    let disk = FaultyDisk::default();
    let mut store = open(&disk, LAZY).unwrap();
    for number in 1..6 {
        store.apply(batch(number, &[(number, Some(300)), (0, Some(700))])).unwrap();
        store.flush().unwrap();
    }
    let map = contents(&store).unwrap();
    (disk, map)
}

fn is_full(error: &Error) -> bool {
    matches!(error, Error::Disk(error) if error.kind == ErrorKind::NoSpace)
}

#[test]
fn a_damaged_file_is_set_aside_for_an_empty_store() {
    let (disk, _) = filled();
    for round in 0..2 {
        let mut bytes = disk.bytes(DATA).unwrap();
        bytes[FILE_HEADER / 2 + round] ^= 1;
        disk.put(DATA, &bytes);
        assert!(open(&disk, LAZY).err().expect("is damaged").is_loss());
        assert_eq!(disk.bytes(DATA).unwrap(), bytes);
        let mut store = BitCask::open_empty(disk.clone(), DIR, LAZY).unwrap();
        assert_eq!(contents(&store).unwrap(), Map::new());
        assert_eq!(disk.bytes(DAMAGED).unwrap(), bytes, "the latest one is kept");
        store.apply(batch(9, &[(9, Some(9))])).unwrap();
        store.flush().unwrap();
        drop(store);
        disk.crash(|| false);
        assert_eq!(contents(&open(&disk, LAZY).unwrap()).unwrap().len(), 1);
    }
}

/// Wherever the power fails, the store is either unchanged or empty afterwards.
#[test]
fn a_crash_while_a_file_is_set_aside_leaves_one_or_the_other() {
    for seed in 0..10 {
        for at in 0..30 {
            let (disk, map) = filled();
            let mut random = Random(seed << 32 | at);
            disk.crash(|| true);
            disk.fault_at(at as usize, Fault::PowerLoss);
            let done = BitCask::open_empty(disk.clone(), DIR, LAZY).is_ok();
            disk.lose_power(&mut random);
            let found = contents(&open(&disk, LAZY).unwrap()).unwrap();
            assert!(found.is_empty() || (found == map && !done), "at {at}");
        }
    }
}

#[test]
fn a_file_that_cannot_be_read_is_a_loss_and_one_failed_read_is_not() {
    let (disk, map) = filled();
    disk.fail(Some(("read", ErrorKind::Io)));
    let error = open(&disk, LAZY).err().expect("cannot be read");
    assert!(matches!(error, Error::Unreadable(_)), "{error}");
    disk.fail(None);
    let mut reads = 0;
    for at in 0..30 {
        disk.restart_process();
        disk.fault_at(at, Fault::Error);
        let result = open(&disk, LAZY);
        if disk.hit() == Some("read") {
            reads += 1;
            assert_eq!(contents(&result.expect("is tried again")).unwrap(), map);
        }
    }
    assert!(reads > 0);
}

/// After a failed sync, the page cache holds data that no later sync would write. A new process that reads it must make
/// it durable before it builds on it.
#[test]
fn what_a_failed_sync_left_in_the_cache_is_made_durable_when_read() {
    let (disk, mut map) = filled();
    let mut store = open(&disk, LAZY).unwrap();
    for number in 10..13 {
        let batch = batch(number, &[(number, Some(900))]);
        map = after(map, &batch);
        store.apply(batch).unwrap();
    }
    disk.fail(Some(("sync", ErrorKind::Io)));
    store.flush().unwrap_err();
    drop(store);
    disk.restart_process();
    let store = open(&disk, LAZY).unwrap();
    assert_eq!(contents(&store).unwrap(), map);
    drop(store);
    disk.crash(|| false);
    assert_eq!(contents(&open(&disk, LAZY).unwrap()).unwrap(), map);
}

/// The file of an interrupted compaction can be longer than that of the next one, and both have the same generation. So
/// the old records must not follow the new ones.
#[test]
fn a_compaction_takes_nothing_from_an_interrupted_one() {
    let disk = MemDisk::new();
    // Each of these pairs gets a record of its own in the new file.
    open(&disk, LAZY).unwrap().apply(batch(1, &[(1, Some(1 << 20)), (2, Some(1 << 20))])).unwrap();
    let copy = disk_with(&bytes_of(&disk));
    open(&copy, LAZY).unwrap().compact().unwrap();
    disk.open(NEXT).unwrap().write_at(&bytes_of(&copy), 0).unwrap();
    let mut store = open(&disk, LAZY).unwrap();
    store.apply(batch(2, &[(2, None)])).unwrap();
    store.compact().unwrap();
    drop(store);
    assert_eq!(contents(&open(&disk, LAZY).unwrap()).unwrap().len(), 1);
}

/// A compaction that does not fit leaves the store as it was, also when the store opens.
#[test]
fn a_compaction_that_does_not_fit_is_put_off() {
    for space in [0, 10, 500, 1_500] {
        let (disk, map) = filled();
        let mut store = open(&disk, LAZY).unwrap();
        disk.limit_space(space);
        assert!(is_full(&store.compact().unwrap_err()));
        assert_eq!(contents(&store).unwrap(), map);
        assert!(!disk.exists(NEXT).unwrap(), "the space is free again");
        drop(store);
        let busy = BitCaskOptions { compact_garbage_percent: 1, compact_on_open: true, ..LAZY };
        let mut store = open(&disk, busy).unwrap();
        assert_eq!(contents(&store).unwrap(), map);
        let size = store.status().disk_size;
        assert!(!store.compact_step().unwrap() && store.status().disk_size == size);
        disk.limit_space(1 << 30);
        while store.compact_step().unwrap() {}
        assert!(store.status().disk_size < size, "it is compacted once there is space");
        assert_eq!(contents(&store).unwrap(), map);
        drop(store);
        disk.crash(|| false);
        assert_eq!(contents(&open(&disk, LAZY).unwrap()).unwrap(), map);
    }
}

/// A batch that does not fit changes nothing. The next one that fits is applied.
#[test]
fn a_batch_that_does_not_fit_fails_alone() {
    for options in [LAZY, BitCaskOptions { compact_garbage_bytes: 700, compact_garbage_percent: 30, ..LAZY }] {
        let (disk, mut map) = filled();
        let mut store = open(&disk, options).unwrap();
        disk.limit_space(200);
        for number in 9..12 {
            assert!(is_full(&store.apply(batch(number, &[(9, Some(600))])).unwrap_err()));
            assert_eq!(contents(&store).unwrap(), map);
            let small = batch(number, &[(number, Some(20))]);
            map = after(map, &small);
            store.apply(small).unwrap();
        }
        disk.limit_space(1 << 30);
        let large = batch(12, &[(9, Some(600))]);
        map = after(map, &large);
        store.apply(large).unwrap();
        store.flush().unwrap();
        drop(store);
        disk.crash(|| false);
        assert_eq!(contents(&open(&disk, LAZY).unwrap()).unwrap(), map);
    }
}
