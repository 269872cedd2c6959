//! The counts of a store that is large enough to estimate them.

use super::*;
use crate::lsm::count::ALWAYS_EXACT;

const KEYS: u64 = ALWAYS_EXACT + 1_000;

/// Sets each of these keys to a value of this length.
fn set(store: &mut Lsm<FaultyDisk>, numbers: impl Iterator<Item = u64>, length: usize) {
    let operations = numbers.map(|number| (number.to_be_bytes().to_vec(), Some(vec![0; length])));
    store.apply(Batch { operations: operations.collect() }).unwrap();
}

fn counts(store: &Lsm<FaultyDisk>) -> (u64, u64) {
    (store.status().keys, store.status().size)
}

#[test]
fn only_frequent_overwrites_are_sampled_and_a_merge_of_everything_counts_again() {
    let options = LsmOptions { memtable_bytes: 1 << 20, block_bytes: 128, cache_bytes: 0, ..LsmOptions::default() };
    let disk = FaultyDisk::default();
    let mut store = open(&disk, options).unwrap();
    set(&mut store, (0..KEYS).map(|number| 2 * number), 2);
    // One write in ten is an overwrite.
    set(&mut store, (0..20_000).map(|number| 2 * number + u64::from(number % 10 > 0)), 3);
    let (keys, size) = (KEYS + 18_000, 10 * KEYS + 11 * 18_000 + 2_000);
    assert_eq!(counts(&store), (keys, size));

    let before = disk.operations();
    set(&mut store, (20_000..50_000).map(|number| 2 * number), 12);
    let (reads, size) = (disk.operations() - before, size + 300_000);
    assert!(reads < 4_000, "{reads} reads");
    assert!((1..30_000).contains(&store.status().size.abs_diff(size)), "{:?}, not {size}", counts(&store));

    shrink(&mut store).unwrap();
    assert_eq!(counts(&store), (keys, size));
    drop(store);
    assert_eq!(counts(&open(&disk, options).unwrap()), (keys, size));
}
