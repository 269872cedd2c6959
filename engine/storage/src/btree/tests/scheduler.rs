//! Which pages are read and written, and when.

use std::ops::Range;

use super::crash::Possible;
use super::faulty::{Fault, FaultyDisk, Random};
use super::*;

pub(super) const POLICIES: [Replacement; 4] =
    [Replacement::Lru, Replacement::Lru2, Replacement::Clock, Replacement::Arc];

pub(super) fn key(number: u32) -> Vec<u8> {
    number.to_be_bytes().to_vec()
}

/// A leaf of 512 bytes has four of these.
pub(super) fn value(number: u32, round: u8) -> Vec<u8> {
    [key(number), vec![round; 96]].concat()
}

fn setting(numbers: impl IntoIterator<Item = u32>, round: u8) -> Batch {
    Batch { operations: numbers.into_iter().map(|number| (key(number), Some(value(number, round)))).collect() }
}

pub(super) fn fill<D: Disk>(store: &mut BTree<D>, numbers: impl IntoIterator<Item = u32>, round: u8) {
    store.apply(setting(numbers, round)).unwrap();
}

/// A store of about 1,000 leaves and no checkpoints, whose pool holds 128 pages.
fn loaded<D: Disk>(disk: &D, replacement: Replacement) -> BTree<D> {
    let mut store = open(disk, BTreeOptions { memory: 128 * 512, replacement, log_bytes: u64::MAX, ..TINY }).unwrap();
    fill(&mut store, 0..4_000, 0);
    store
}

/// How many pages a call reads from the data file.
fn reads<D: Disk>(store: &BTree<D>, call: impl FnOnce()) -> u64 {
    let before = store.pool_use().reads;
    call();
    store.pool_use().reads - before
}

fn look_up<D: Disk>(store: &BTree<D>, numbers: Range<u32>) {
    numbers.for_each(|number| assert!(store.get(&key(number)).unwrap().is_some()));
}

fn scan<D: Disk>(store: &BTree<D>, numbers: Range<u32>) {
    let pairs = store.scan((Bound::Included(key(numbers.start)), Bound::Excluded(key(numbers.end))));
    assert_eq!(pairs.map(Result::unwrap).count(), numbers.len());
}

#[test]
fn a_scan_leaves_the_working_set_in_the_pool() {
    for replacement in POLICIES {
        let disk = MemDisk::new();
        loaded(&disk, replacement).close().unwrap();
        let store = open(&disk, BTreeOptions { memory: 128 * 512, replacement, ..TINY }).unwrap();
        assert!(reads(&store, || look_up(&store, 0..200)) >= 50);
        for _ in 0..3 {
            assert!(reads(&store, || scan(&store, 0..4_000)) > 800);
            // As MVCC scans.
            let mut from = Vec::new();
            while let Some((block, _)) = store.find(&from, false).unwrap() {
                from = [block.key(block.len() - 1), &[0]].concat();
            }
            assert_eq!(reads(&store, || look_up(&store, 0..200)), 0, "{replacement:?}");
        }
    }
}

#[test]
fn a_range_that_is_scanned_again_and_again_comes_to_stay() {
    for replacement in POLICIES {
        let store = loaded(&MemDisk::new(), replacement);
        let runs = [(); 8].map(|()| reads(&store, || scan(&store, 1_000..1_200)));
        assert!(runs[0] >= 50 && runs[7] == 0, "{replacement:?}: {runs:?}");
    }
}

#[test]
fn reads_and_writes_are_counted_and_unnoticed_reads_have_no_effect() {
    let disk = MemDisk::new();
    let store = loaded(&disk, Replacement::Clock);
    let (pool, calls) = (store.pool_use(), disk.counters());
    store.unnoticed(|| contents(&store)).unwrap();
    assert_eq!((store.pool_use(), disk.counters().writes), (pool.clone(), calls.writes));
    let calls = disk.counters();
    look_up(&store, 0..4_000);
    store.pages.write().end_round().unwrap();
    let (now, written) = (store.pool_use(), disk.counters().writes - calls.writes);
    assert_eq!(now.reads - pool.reads, disk.counters().reads - calls.reads);
    assert_eq!(now.writes - pool.writes, (pool.dirty - now.dirty) as u64);
    assert!(written > 50 && now.eviction_writes - pool.eviction_writes == written, "{written}: {pool:?}, {now:?}");
}

#[test]
fn batches_seldom_write_the_pages_that_they_replace() {
    for replacement in [Replacement::Lru, Replacement::Clock, Replacement::Arc] {
        for each in [1, 500] {
            let (mut store, mut random) = (loaded(&MemDisk::new(), replacement), Random(each));
            let before = store.pool_use();
            for _ in 0..1_000 / each {
                fill(&mut store, (0..each).map(|_| random.next() as u32 % 4_000), 1);
            }
            let now = store.pool_use();
            let (all, own) = (now.writes - before.writes, now.eviction_writes - before.eviction_writes);
            assert!(all > 500 && own * 5 < all, "{replacement:?}, {each} each: {own} of {all}");
        }
    }
}

#[test]
fn idle_steps_write_the_pages_that_readers_replace() {
    for replacement in POLICIES {
        let mut store = loaded(&MemDisk::new(), replacement);
        fill(&mut store, (3_000..4_000).step_by(8), 1);
        let before = store.pool_use();
        for number in (0..2_000).step_by(4) {
            look_up(&store, number..number + 1);
            store.compact_step().unwrap();
        }
        let now = store.pool_use();
        let (all, own) = (now.writes - before.writes, now.eviction_writes - before.eviction_writes);
        assert!(all > 0 && own * 5 < all, "{replacement:?}: {own} of {all}");
    }
}

#[test]
fn a_page_that_changes_during_its_round_stays_dirty() {
    let (mut store, mut random) = (loaded(&MemDisk::new(), Replacement::Lru), Random(1));
    let mut model = after(Map::new(), &setting(0..4_000, 0));
    for step in 0..600_u32 {
        let batch = setting([random.next() as u32 % 800], step as u8);
        model = after(model, &batch);
        store.apply(batch).unwrap();
    }
    let pairs = store.scan((Bound::Unbounded, Bound::Unbounded)).map(Result::unwrap);
    assert!(pairs.eq(model), "a change is lost");
}

/// The pool is so large that the rounds get a thread.
#[cfg(unix)]
#[test]
fn pages_change_while_a_thread_writes_them() {
    let scratch = tempfile::tempdir().unwrap();
    let disk = OsDisk::new(scratch.path().into()).with_sync(disk::SyncMode::Off);
    let (mut random, mut model) = (Random(1), Map::new());
    for (round, replacement) in (0..).zip(POLICIES) {
        let options = BTreeOptions { memory: 600 * 512, replacement, log_bytes: 1 << 20, ..TINY };
        let mut store = open(&disk, options).unwrap();
        for step in 0..effort::scaled(1_000_u32) {
            let batch = setting((0..50).map(|_| random.next() as u32 % 6_000), round ^ step as u8);
            model = after(model, &batch);
            store.apply(batch).unwrap();
            let key = key(random.next() as u32 % 6_000);
            assert_eq!(store.get(&key).unwrap().as_ref(), model.get(&key));
        }
        drop(store);
        assert_eq!(contents(&open(&disk, options).unwrap()).unwrap(), model);
    }
}

/// Without flushes, only the cleaner makes the log durable before it writes.
#[test]
fn power_is_lost_at_every_operation_of_the_cleaner() {
    let options = BTreeOptions { memory: 16 * 512, log_bytes: 12_000, ..TINY };
    for at in (0..).step_by(100_usize.div_ceil(effort::scaled(100)).min(5)) {
        let (disk, mut possible) = (FaultyDisk::default(), Possible::new());
        let mut store = open(&disk, options).unwrap();
        disk.fault_at(disk.operations() + at, Fault::PowerLoss);
        let result = (0..30).try_for_each(|round| {
            let batch = setting((0..4).map(|number| (u32::from(round) * 4 + number) * 37 % 80), round);
            possible.apply(&batch);
            store.apply(batch)
        });
        if result.is_ok() {
            let PoolUse { writes, eviction_writes, .. } = store.pool_use();
            assert!(writes > 2 * eviction_writes + 20 && at > 100, "{eviction_writes} of {writes}, {at} operations");
            break;
        }
        drop(store);
        disk.lose_power(&mut Random(at as u64));
        possible.found(contents(&open(&disk, options).unwrap()).unwrap());
    }
}
