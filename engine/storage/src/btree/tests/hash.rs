//! The hash index answers what the tree would answer, with fewer reads.

use super::crash::Possible;
use super::faulty::{Fault, FaultyDisk, Random};
use super::*;
use crate::encoding::keycode::prefix_range;
use crate::{GROUP_END, groups};

const ROOMY: BTreeOptions = BTreeOptions { memory: 1 << 20, log_bytes: 1 << 20, ..SMALL };

/// A few groups are too long for a page of 512 bytes.
fn group(value: u64) -> Vec<u8> {
    let padding = if value % 97 == 96 { 70 } else { value % 5 };
    [&[1], &(value as u32).to_be_bytes()[..], &vec![b'g'; padding as usize], GROUP_END].concat()
}

fn key(value: u64, row: u64) -> Vec<u8> {
    [&group(value)[..], &(row as u16).to_be_bytes()].concat()
}

/// Sets or removes some rows of each value.
fn rows(values: impl Iterator<Item = u64>, rows: std::ops::Range<u64>, len: Option<usize>) -> Batch {
    let of_value = |value| rows.clone().map(move |row| (key(value, row), len.map(|len| vec![row as u8; len])));
    Batch { operations: values.flat_map(of_value).collect() }
}

fn set_knob(name: &str, value: usize) {
    knob::all().into_iter().find(|knob| knob.name == name).expect("exists").set(value);
}

fn hash_use<D: Disk>(store: &BTree<D>) -> HashUse {
    store.survey().expect("is in order").hash.expect("has an index")
}

/// Returns whether the index has an answer.
fn check_prefix<D: Disk>(store: &BTree<D>, map: &Map, prefix: &[u8]) -> bool {
    let expected: Vec<_> = map.range(prefix_range(prefix)).map(|(key, value)| (&key[..], value.clone())).collect();
    let Some(block) = store.find_equal(prefix).unwrap() else { return false };
    let found: Vec<_> = (0..block.len()).map(|at| (block.key(at), block.value(at).unwrap().into_owned())).collect();
    assert_eq!(found, expected, "{prefix:02x?}");
    true
}

/// Returns for how many values the index has an answer.
fn check<D: Disk>(store: &BTree<D>, map: &Map, values: u64) -> usize {
    store.survey().expect("is in order");
    (0..values).filter(|&value| check_prefix(store, map, &group(value))).count()
}

/// Many values have one row, and a few have very many. Some pairs are long, and some keys have the mark twice.
fn random_batch(random: &mut Random, values: u64, removals_percent: u64) -> Batch {
    let mut batch = Batch::default();
    let (run, only_removes) = (random.next().is_multiple_of(6), random.next() % 100 < removals_percent);
    let first = random.next() % values;
    for index in 0..1 << (random.next() % 8) {
        let value = if run { (first + index / 2) % values } else { random.next() % (1 + random.next() % values) };
        let mut key = key(value, if run { index % 2 } else { random.next() % (2 + 300 / (1 + value * value)) });
        match random.next() % 300 {
            0 => key.extend_from_slice(GROUP_END),
            1 => key.extend_from_slice(&[7; 90]),
            2 => key.truncate(5),
            _ => {}
        }
        let len = [2_500, 700, 200, 100].get(random.next() as usize % 400).copied().unwrap_or(random.next() % 6);
        batch.operations.push((key, (!only_removes).then(|| vec![random.next() as u8; len as usize])));
    }
    batch
}

/// With `TEST_EFFORT=2000`, these are more than ten million operations.
#[test]
fn lookups_agree_with_a_map() {
    let (mut operations, mut asked, mut answered) = (0, 0, 0);
    for seed in 0..effort::scaled(60) {
        let (disk, mut map, random) = (MemDisk::new(), Map::new(), &mut Random(seed));
        let (options, values) = ([ROOMY, SMALL, TINY, ALL[3]][seed as usize % 4], [40, 400, 1_500][seed as usize % 3]);
        let compression = if seed % 5 < 2 { Compression::Lz4 } else { Compression::None };
        let options = BTreeOptions { heap: (seed % 7).is_multiple_of(2), compression, ..options };
        let mut store = open(&disk, options).unwrap();
        for step in 0..300 {
            if step % 100 == 0 {
                let least = random.next();
                set_knobs(
                    |knob| if (least >> (knob.name.len() % 32)).is_multiple_of(4) { knob.least } else { knob.default },
                );
                check(&store, &map, values);
                drop(store);
                store = open(&disk, options).unwrap();
            }
            let batch = random_batch(random, values, if step < 150 { 15 } else { 85 });
            operations += batch.operations.len();
            map = after(map, &batch);
            store.apply(batch.clone()).unwrap();
            for (key, _) in batch.operations.iter().take(4) {
                check_prefix(&store, &map, groups::group_of(key).unwrap_or(key));
                check_prefix(&store, &map, key);
            }
            if step > 200 {
                store.shrink_step().unwrap();
            }
        }
        (asked, answered) = (asked + values as usize, answered + check(&store, &map, values));
    }
    assert!(2 * answered > asked, "the index has answered only {answered} of {asked} lookups");
    assert!(operations as u64 > 8_400 * effort::scaled(60), "only {operations} operations");
}

#[test]
fn the_directory_doubles_and_halves() {
    let mut store = open(&MemDisk::new(), ROOMY).unwrap();
    store.apply(rows(0..5_000, 0..1, Some(0))).unwrap();
    store.apply(rows(0..3, 0..150, Some(0))).unwrap();
    let full = hash_use(&store);
    assert!(full.depth >= 9 && full.directory > 1 && (200..400).contains(&full.buckets), "{full:?}");
    assert_eq!(full.overflow, 6);
    store.apply(rows(0..3, 1..150, None)).unwrap();
    store.apply(rows(0..5_000, 0..1, None)).unwrap();
    assert_eq!(hash_use(&store), HashUse { depth: 0, directory: 1, buckets: 1, overflow: 0, filled: true });
}

#[test]
fn an_empty_index_adds_no_cost() {
    let disk = MemDisk::new();
    let mut store = open(&disk, ROOMY).unwrap();
    let plain = store.cost().per_byte;
    for (values, len, copies) in [(1, Some(0), 2), (500, Some(0), 2), (500, None, 1)] {
        store.apply(rows(0..values, 0..1, len)).unwrap();
        assert_eq!(store.cost().per_byte, copies * plain);
        drop(store);
        store = open(&disk, ROOMY).unwrap();
        assert_eq!(store.cost().per_byte, copies * plain);
    }
}

#[test]
fn a_lookup_reads_one_page() {
    let (disk, options) = (MemDisk::new(), BTreeOptions { memory: 200 * 512, ..ROOMY });
    let mut store = open(&disk, ROOMY).unwrap();
    store.apply(rows((0..20_000).step_by(2), 0..1, Some(4))).unwrap();
    store.close().unwrap();
    drop(store);
    let store = open(&disk, options).unwrap();
    // Half of the values are missing.
    let values = || (0..2_000).map(|number| number * 7_919 % 20_000).filter(|value| value % 97 != 96);
    let (before, count) = (store.pool_use(), values().count() as u64);
    for value in values() {
        assert_eq!(store.find_equal(&group(value)).unwrap().unwrap().len(), usize::from(value % 2 == 0));
    }
    let after = store.pool_use();
    let reads = after.reads - before.reads;
    assert!(reads > count / 2 && reads < count, "{reads} reads for {count} lookups");
}

#[test]
fn a_lookup_reads_fewer_pages_than_one_in_the_tree() {
    let disk = MemDisk::new();
    let mut store = open(&disk, ROOMY).unwrap();
    store.apply(rows(0..10_000, 0..1, Some(4))).unwrap();
    store.close().unwrap();
    drop(store);
    let values = (0..).map(|number| number * 7_919 % 10_000).filter(|value| value % 97 != 96);
    let groups: Vec<_> = values.take(1_000).map(group).collect();
    let reads = |finds: fn(&BTree<MemDisk>, &[u8]) -> bool| {
        let store = open(&disk, BTreeOptions { memory: 16 * 512, ..ROOMY }).unwrap();
        let [warm, after] = [(); 2].map(|()| {
            assert!(groups.iter().all(|group| finds(&store, group)));
            store.pool_use().reads
        });
        after - warm
    };
    let by_hash = reads(|store, group| store.find_equal(group).unwrap().is_some());
    let by_tree = reads(|store, group| store.find(group, false).unwrap().is_some());
    assert!(by_hash <= 1_000 && by_tree > 1_300, "{by_hash} reads by the hash, and {by_tree} by the tree");
}

#[test]
fn a_value_with_very_many_entries_stays_in_the_tree() {
    let (mut store, batch) = (open(&MemDisk::new(), ROOMY).unwrap(), rows(0..1, 0..3_000, Some(0)));
    let map = after(Map::new(), &batch);
    store.apply(batch).unwrap();
    assert_eq!(hash_use(&store).pages(), 3);
    assert!(store.find_equal(&group(0)).unwrap().is_none());
    let removal = rows(0..1, 100..3_000, None);
    store.apply(removal.clone()).unwrap();
    assert_eq!(hash_use(&store).overflow, 2);
    check(&store, &after(map, &removal), 2);
}

#[test]
fn a_directory_that_cannot_double_leaves_values_to_the_tree() {
    set_knob("btree.hash_depth", 2);
    let (mut store, batch) = (open(&MemDisk::new(), ROOMY).unwrap(), rows(0..500, 0..1, Some(0)));
    let map = after(Map::new(), &batch);
    store.apply(batch).unwrap();
    assert_eq!(hash_use(&store).buckets, 4);
    check(&store, &map, 510);
    let removal = rows(0..490, 0..1, None);
    store.apply(removal.clone()).unwrap();
    check(&store, &after(map, &removal), 510);
    assert!(hash_use(&store).filled);
}

/// Writes to the tree alone, as a program without hash indexes does.
fn write_past_the_index<D: Disk>(store: &mut BTree<D>, batch: &Batch) {
    let write = |pages: &mut Pages<D>| {
        let mut totals = pages.totals()?;
        for (key, value) in &batch.operations {
            let value = value.as_ref().expect("sets");
            assert_eq!(pages.set(key, value, &mut None)?, None);
            totals = Totals { keys: totals.keys + 1, size: totals.size + (key.len() + value.len()) as u64 };
        }
        pages.set_totals(totals)?;
        pages.commit()
    };
    store.commit(write).unwrap();
}

#[test]
fn keys_that_are_older_than_the_index_are_found() {
    set_knob("btree.hash_fill", 2);
    let (disk, mut old) = (MemDisk::new(), rows(0..300, 0..2, Some(9)));
    // These fill several leaves, and the header cannot tell them apart.
    (0..60).for_each(|row| old.set([&[1, 0, 0, 0, 9][..], &[b'x'; 80], &[row]].concat(), vec![row; 40]));
    let (mut store, mut map) = (open(&disk, ROOMY).unwrap(), after(Map::new(), &old));
    write_past_the_index(&mut store, &old);
    assert_eq!(store.survey().unwrap().hash, None);
    let mut steps = 0;
    while store.survey().unwrap().hash.is_none_or(|hash| !hash.filled) {
        check(&store, &map, 310);
        let batch = rows([steps * 37 % 300].into_iter(), 1..3, (steps % 2 == 0).then_some(1));
        map = after(map, &batch);
        store.apply(batch).unwrap();
        drop(store);
        store = open(&disk, ROOMY).unwrap();
        steps += 1;
        assert!(steps < 150, "filling does not get on");
    }
    assert!(steps > 5, "only {steps} steps");
    check(&store, &map, 310);
}

#[test]
fn a_small_batch_reads_few_leaves_to_fill_the_index() {
    let (disk, mut old) = (MemDisk::new(), rows(1_000..2_000, 0..1, Some(9)));
    // The first leaves have keys with the same stored part.
    (0..250).for_each(|row| old.set([&[1, 0, 0, 0, 0][..], &[u8::MAX; 80], &[row]].concat(), Vec::new()));
    let mut store = open(&disk, ROOMY).unwrap();
    write_past_the_index(&mut store, &old);
    let mut map = after(Map::new(), &old);
    let batch = rows(3_000..3_001, 0..1, Some(0));
    map = after(map, &batch);
    store.apply(batch.clone()).unwrap();
    (0..10).for_each(|_| store.apply(batch.clone()).unwrap());
    let next = store.find_equal(&group(1_000)).unwrap();
    assert!(next.is_some() && !hash_use(&store).filled, "ten batches pass the long keys, but not all others");
    while store.compact_step().unwrap() {}
    assert!(hash_use(&store).filled);
    assert_eq!(check(&store, &map, 3_001), (0..3_001).filter(|value| value % 97 != 96).count());
}

#[test]
fn a_survey_finds_a_stale_index() {
    for (value, reason) in [(3, "differs from the tree"), (50, "lacks keys that the tree has")] {
        let mut store = open(&MemDisk::new(), ROOMY).unwrap();
        store.apply(rows(0..10, 0..1, Some(1))).unwrap();
        write_past_the_index(&mut store, &rows([value].into_iter(), 1..2, Some(1)));
        let error = store.survey().unwrap_err().to_string();
        assert!(error.contains(reason) && error.contains("store/data"), "{error}");
    }
}

#[test]
fn only_a_group_raises_the_format() {
    let mut store = open(&MemDisk::new(), ROOMY).unwrap();
    let mut batch = rows(0..3, 0..1, None);
    batch.set([&[2], GROUP_END].concat(), Vec::new());
    store.apply(batch).unwrap();
    assert_eq!(store.pages.read().log.format(), log::Format::Plain);
    store.apply(rows(0..1, 0..1, Some(0))).unwrap();
    assert_eq!(store.pages.read().log.format(), log::Format::Extended);
}

/// Never change the sample: it also proves that the hash function has stayed the same.
#[test]
fn a_stored_index_opens() {
    let disk = FaultyDisk::default();
    disk.put(&format!("{DIR}/data"), include_bytes!("hash-sample/data"));
    disk.put(&format!("{DIR}/log.3"), include_bytes!("hash-sample/log.3"));
    let store = open(&disk, SMALL).unwrap();
    assert_eq!(hash_use(&store), HashUse { depth: 2, directory: 1, buckets: 3, overflow: 1, filled: true });
    check(&store, &after(after(Map::new(), &rows(0..40, 0..1, Some(2))), &rows(3..4, 0..20, Some(2))), 45);
}

#[test]
fn all_pages_of_the_index_move_when_the_file_shrinks() {
    set_knob("btree.shrink_pages", 3);
    let mut store = open(&MemDisk::new(), ROOMY).unwrap();
    let ballast = |value: Option<Vec<u8>>| Batch { operations: vec![(b"ballast".to_vec(), value)] };
    store.apply(ballast(Some(vec![0; 600_000]))).unwrap();
    let mut map = Map::new();
    for batch in [rows(0..2_000, 0..1, Some(0)), rows(0..5, 0..150, Some(0)), ballast(None)] {
        map = after(map, &batch);
        store.apply(batch).unwrap();
    }
    let before = hash_use(&store);
    while store.shrink_step().unwrap() != Progress::Done {}
    assert!(store.status().disk_size < 200_000, "{:?}", store.status());
    assert_eq!(hash_use(&store), before);
    check(&store, &map, 2_000);
}

/// Creates the index, splits, doubles, overflows, merges and halves.
fn script() -> [Batch; 5] {
    [
        rows(0..50, 0..1, Some(3)),
        rows(3..4, 0..70, Some(3)),
        rows(0..46, 0..1, None),
        rows(3..4, 0..68, None),
        rows(44..52, 0..2, Some(1)),
    ]
}

fn run_script(store: &mut BTree<FaultyDisk>, possible: &mut Possible) -> Result<(), Error> {
    for (number, batch) in script().into_iter().enumerate() {
        possible.apply(&batch);
        store.apply(batch)?;
        if number % 2 == 1 {
            store.flush()?;
            possible.flush();
        }
    }
    while store.shrink_step()? != Progress::Done {}
    Ok(())
}

#[test]
fn power_is_lost_at_every_operation_and_in_each_recovery() {
    let options = BTreeOptions { memory: 8 * 512, ..SMALL };
    // With `TEST_EFFORT=100`, no operation is left out.
    let step = 100_usize.div_ceil(effort::scaled(100));
    for first in (0..).step_by(step) {
        let (crashed, mut possible) = (FaultyDisk::default(), Possible::new());
        crashed.fault_at(first, Fault::PowerLoss);
        if open(&crashed, options).and_then(|mut store| run_script(&mut store, &mut possible)).is_ok() {
            return assert!(first > 100, "only {first} operations");
        }
        crashed.lose_power(&mut Random(first as u64));
        for second in (first % step..).step_by(step) {
            let disk = crashed.fork();
            disk.fault_at(second, Fault::PowerLoss);
            let has_recovered = open(&disk, options).is_ok();
            disk.disarm();
            disk.lose_power(&mut Random((first << 32 | second) as u64));
            let store = open(&disk, options).expect("opens");
            let map = contents(&store).unwrap();
            check(&store, &map, 53);
            possible.clone().found(map);
            if has_recovered {
                break;
            }
        }
    }
}

#[test]
fn a_full_disk_leaves_the_index_as_it_was() {
    let mut refused = [0; 5];
    for space in (0..60_000).step_by(2_500) {
        let disk = FaultyDisk::default();
        let (mut store, mut map) = (open(&disk, SMALL).unwrap(), Map::new());
        for (number, batch) in script().into_iter().enumerate() {
            disk.limit_space(space);
            if let Err(error) = store.apply(batch.clone()) {
                assert!(is_full(&error), "{error}");
                refused[number] += 1;
                check(&store, &map, 53);
                disk.limit_space(1 << 30);
                store.apply(batch.clone()).unwrap();
            }
            map = after(map, &batch);
            check(&store, &map, 53);
        }
    }
    assert!(refused[..4].iter().all(|count| (1..24).contains(count)), "{refused:?}");
}
