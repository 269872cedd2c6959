//! What the levels look like, and what reads and writes cost.

use super::*;

const SMALL: LsmOptions = LsmOptions { memtable_bytes: 2_000, block_bytes: 256, table_bytes: 2_000, ..LEVELED };

/// A store that has got one batch for each of these keys, and has nothing left to compact.
fn loaded(options: LsmOptions, numbers: impl Iterator<Item = u64>) -> Lsm<FaultyDisk> {
    let mut store = open(&FaultyDisk::default(), options).unwrap();
    for number in numbers {
        store.apply(Batch { operations: vec![(version(number, 1), Some(vec![number as u8; 30]))] }).unwrap();
        assert!(store.tree.levels.level(0).len() <= 8, "compaction falls behind");
    }
    while store.compact_step().unwrap() {}
    store
}

fn version(number: u64, version: u64) -> Vec<u8> {
    [&number.to_be_bytes()[..], &version.to_be_bytes(), &[1]].concat()
}

fn scattered(count: u64) -> impl Iterator<Item = u64> {
    (0..count).map(move |number| number * 7_919 % count * 2)
}

#[test]
fn tiered_compaction_writes_less_and_leveled_leaves_one_run_in_a_level() {
    let leveled = loaded(SMALL, scattered(2_000));
    let tiered = loaded(LsmOptions { compaction: Compaction::Tiered, ..SMALL }, scattered(2_000));
    assert!(tiered.written() < leveled.written(), "{} and {}", tiered.written(), leveled.written());
    assert!(leveled.lsm_levels()[1..].iter().all(|level| level.runs <= 1));
    assert!(tiered.lsm_levels()[1..].iter().any(|level| level.runs > 1));
}

#[test]
fn a_load_in_the_order_of_the_keys_is_not_merged() {
    let store = loaded(SMALL, 0..1_000);
    assert!(store.lsm_levels().len() > 2);
    let tables = store.tree.levels.tables().count() as u64;
    // Each flush takes a number for its table, and one for the next log.
    assert_eq!(store.directory.next_number, 2 + 2 * tables);
}

#[test]
fn filters_spare_the_reads_of_absent_keys() {
    let store = loaded(SMALL, scattered(1_000));
    let before = store.disk().operations();
    for number in 0..1_000 {
        assert!(store.find_version(&version(2 * number + 1, 9)).unwrap().is_none());
        assert!(store.get(&version(2 * number, 2)).unwrap().is_none());
    }
    let reads = store.disk().operations() - before;
    assert!(reads < 100, "{reads} reads");
}

#[test]
fn the_cache_keeps_a_block_unless_the_read_is_unnoticed() {
    let store = loaded(LsmOptions { cache_bytes: 5_000, ..SMALL }, 0..500);
    let reads = || {
        let before = store.disk().operations();
        assert!(store.get(&version(7, 1)).unwrap().is_some());
        store.disk().operations() - before
    };
    assert_eq!([store.unnoticed(reads), reads(), reads()], [1, 1, 0]);
    assert_eq!(contents(&store).unwrap().len(), 500);
    assert_eq!(reads(), 1, "the scan has evicted the block");
}

#[test]
fn shrinking_leaves_one_run_without_garbage() {
    for options in [LEVELED, TIERED] {
        let (mut store, map) = filled(options);
        shrink(&mut store).unwrap();
        let all = levels::measure(store.tree.levels.runs());
        assert_eq!((all.runs, all.entries, all.tombstones), (1, map.len() as u64, 0));
        assert_eq!(store.status().garbage_disk_size(), 0);
        store.apply(Batch { operations: map.into_keys().map(|key| (key, None)).collect() }).unwrap();
        shrink(&mut store).unwrap();
        assert_eq!((store.lsm_levels(), store.status().disk_size), (vec![], 0));
    }
}
