//! What the levels look like, and what reads and writes cost.

use super::*;

const SMALL: LsmOptions = LsmOptions { memtable_bytes: 2_000, block_bytes: 256, table_bytes: 2_000, ..LEVELED };

/// A store that has got one batch for each of these keys, and has nothing left to compact.
fn loaded(options: LsmOptions, numbers: impl Iterator<Item = u64>) -> Lsm<FaultyDisk> {
    let mut store = open(&FaultyDisk::default(), options).unwrap();
    for number in numbers {
        store.apply(Batch { operations: vec![(version(number, 1), Some(vec![number as u8; 30]))] }).unwrap();
        assert!(store.tree.levels.level(0).len() <= 12, "compaction falls behind");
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
    let store = loaded(LsmOptions { compression: Compression::None, ..SMALL }, 0..1_000);
    assert!(store.lsm_levels().len() > 2);
    let tables = store.tree.levels.tables().count() as u64;
    // Each flush takes a number for its table, and one for the next log.
    assert_eq!(store.directory.next_number, 2 + 2 * tables);
}

#[test]
fn a_table_is_moved_although_another_has_keys_on_both_sides() {
    let options = LsmOptions { compression: Compression::None, ..SMALL };
    let mut store = loaded(options, 100..230);
    let numbers = |store: &Lsm<FaultyDisk>| store.tree.levels.tables().map(|table| table.number()).collect::<Vec<_>>();
    let before = numbers(&store);
    assert_eq!((before.len(), store.lsm_levels().len()), (3, 1));
    store
        .apply(Batch { operations: vec![(version(0, 1), Some(vec![])), (version(999, 1), Some(vec![0; 2_000]))] })
        .unwrap();
    while store.compact_step().unwrap() {}
    assert_eq!((store.lsm_levels()[0].tables, contents(&store).unwrap().len()), (0, 132));
    assert!(before.iter().all(|number| numbers(&store).contains(number)));
}

#[test]
fn small_tables_in_the_order_of_the_keys_are_combined() {
    for compaction in [Compaction::Leveled, Compaction::Tiered] {
        let store = loaded(LsmOptions { memtable_bytes: 200, table_bytes: 20_000, compaction, ..SMALL }, 0..2_000);
        let all = levels::measure(store.tree.levels.runs());
        assert!(all.tables <= 12 + all.bytes / 5_000, "{all:?}");
    }
}

#[test]
fn no_small_batch_writes_a_whole_memtable() {
    writer::CHUNK.set(0);
    let options = LsmOptions { memtable_bytes: 50_000, table_bytes: 50_000, compression: Compression::None, ..SMALL };
    let mut store = open(&MemDisk::new(), options).unwrap();
    for number in 0..2_500 {
        let before = store.written();
        store.apply(Batch { operations: vec![(version(number, 1), Some(vec![0; 30]))] }).unwrap();
        assert!(store.written() - before < 15_000, "{} bytes", store.written() - before);
    }
    assert_eq!(store.tree.levels.tables().count(), 2);
}

#[test]
fn only_some_tables_keep_their_file_open() {
    handle::OPEN_TABLES.set(5);
    let open_files = |store: &Lsm<FaultyDisk>| {
        assert!(store.tree.levels.tables().count() > 10);
        assert_eq!(contents(store).unwrap().len(), 1_000);
        store.tree.levels.tables().filter(|table| matches!(table.handle, handle::Handle::Open { .. })).count()
    };
    let store = loaded(LsmOptions { compression: Compression::None, ..SMALL }, scattered(1_000));
    assert!(open_files(&store) <= 5);
    let disk = store.disk().clone();
    drop(store);
    assert_eq!(open_files(&open(&disk, SMALL).unwrap()), 5);
}

#[test]
fn filters_and_indexes_take_their_memory_from_the_cache() {
    let store = loaded(LsmOptions { cache_bytes: 30_000, ..SMALL }, 0..1_000);
    contents(&store).unwrap();
    let tables: usize = store.tree.levels.tables().map(|table| table.memory()).sum();
    assert!(tables > 5_000 && (29_000..=30_000).contains(&(tables + store.tree.cache.bytes())), "{tables}");
}

#[test]
fn compression_resumes_after_data_that_does_not_shrink() {
    let (mut packer, mut random) = (packer::Packer::new(Compression::Lz4), Random(1));
    let mut shrinks = |bytes: &[u8]| {
        let mut frame = Vec::new();
        packer.pack(bytes, &mut frame);
        frame.len() < bytes.len()
    };
    let noise: Vec<u8> = (0..50).flat_map(|_| random.next().to_le_bytes()).collect();
    assert!((0..1_000).all(|_| !shrinks(&noise)));
    let pause = (0..100).position(|_| shrinks(&[0; 400]));
    assert!(matches!(pause, Some(1..=16)), "{pause:?}");
    assert!((0..20).all(|_| !shrinks(&noise) && shrinks(&[0; 400])));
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
    let store = loaded(LsmOptions { cache_bytes: 8_000, ..SMALL }, 0..500);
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

/// Sets the first keys, and writes them to tables.
fn write_tables(store: &mut Lsm<MemDisk>, keys: u64) {
    store.apply(Batch { operations: (0..keys).map(|number| (key(number), Some(vec![7; 20]))).collect() }).unwrap();
    store.close().unwrap();
    while store.compact_step().unwrap() {}
}

#[test]
fn a_second_scan_hits_the_blocks_that_the_first_has_missed() {
    let mut store = open(&MemDisk::new(), LsmOptions { cache_bytes: 1 << 20, ..LEVELED }).unwrap();
    write_tables(&mut store, 100);
    let blocks = store.tree.levels.tables().map(|table| table.blocks() as u64).sum::<u64>();
    let [first, second] = [(); 2].map(|()| contents(&store).map(|_| store.lsm_use().unwrap()).unwrap());
    assert_eq!([first.misses, second.misses, second.reads, second.writes], [blocks; 4]);
    assert!(second.hits >= first.hits + blocks, "{first:?}, and then {second:?}");
}

#[test]
fn the_share_of_garbage_decides_whether_everything_is_merged() {
    for (compact_garbage_percent, entries) in [(None, 150), (Some(40), 150), (Some(30), 100)] {
        let mut store = open(&MemDisk::new(), LsmOptions { compact_garbage_percent, ..TIERED }).unwrap();
        write_tables(&mut store, 100);
        write_tables(&mut store, 50);
        assert_eq!(store.lsm_levels().iter().map(|level| level.entries).sum::<u64>(), entries);
    }
}
