//! A store that shrinks keeps its pairs: beside batches, after a power loss at any point, and on a nearly full disk.

use super::faulty::{Fault, FaultyDisk, Random};
use super::*;
use engine_base::mix::splitmix64;

/// Some keys and values need chains.
fn pair(number: u64) -> (Vec<u8>, Vec<u8>) {
    let hash = splitmix64(number);
    let mut key = vec![b'k'; if hash.is_multiple_of(7) { 150 } else { 1 }];
    key.extend((number as u16).to_be_bytes());
    (key, value(hash as u8, if hash.is_multiple_of(11) { 1_200 } else { 30 }))
}

fn write<D: Disk>(store: &mut BTree<D>, map: &mut Map, numbers: impl Iterator<Item = u64>, keeps: bool) {
    let batch = Batch { operations: numbers.map(pair).map(|(key, value)| (key, keeps.then_some(value))).collect() };
    *map = after(std::mem::take(map), &batch);
    store.apply(batch).unwrap();
}

/// A store of which two thirds were removed, evenly. So few leaves are free before they are packed.
fn thinned<D: Disk>(disk: &D, options: BTreeOptions, count: u64) -> (BTree<D>, Map) {
    let (mut store, mut map) = (open(disk, options).unwrap(), Map::new());
    write(&mut store, &mut map, 0..count, true);
    write(&mut store, &mut map, (0..count).filter(|number| !number.is_multiple_of(3)), false);
    store.close().unwrap();
    store.flush().unwrap();
    (store, map)
}

fn shrink<D: Disk>(store: &mut BTree<D>) -> Result<(), Error> {
    while store.shrink_step()? != Progress::Done {}
    Ok(())
}

fn file_size(disk: &impl Disk) -> u64 {
    disk.open(&format!("{DIR}/{DATA}")).unwrap().len().unwrap()
}

#[test]
fn a_file_shrinks_to_about_the_size_of_a_new_one() {
    for options in [TINY, SMALL, ALL[3]] {
        let (disk, other) = (MemDisk::new(), MemDisk::new());
        let (mut store, map) = thinned(&disk, options, 1_500);
        write(&mut open(&other, options).unwrap(), &mut Map::new(), (0..1_500).step_by(3), true);
        let (before, new) = (file_size(&disk), file_size(&other));
        shrink(&mut store).unwrap();
        let after = file_size(&disk);
        assert!(before > 2 * new && after <= new + new / 8, "{before} bytes, then {after}; a new store has {new}");
        assert_eq!(store.status().disk_size, after);
        drop(store);
        let store = open(&disk, options).unwrap();
        store.survey().unwrap();
        assert_eq!(contents(&store).unwrap(), map);
    }
}

#[test]
fn batches_go_on_between_the_steps() {
    set_knobs(|knob| if knob.name == "btree.shrink_pages" { 6 } else { knob.default });
    let mut shrunk = 0;
    for seed in 0..12 {
        let disk = MemDisk::new();
        let (mut store, mut map) = thinned(&disk, SMALL, 600);
        let (before, mut random) = (file_size(&disk), seed);
        while store.shrink_step().unwrap() != Progress::Done {
            random = splitmix64(random);
            let first = random % 600;
            write(&mut store, &mut map, first..first + seed, random >> 32 & 1 == 0);
        }
        shrunk += u32::from(file_size(&disk) < before * 3 / 4);
        store.survey().unwrap();
        // The file grows again.
        write(&mut store, &mut map, 600..1_200, true);
        drop(store);
        let store = open(&disk, SMALL).unwrap();
        store.survey().unwrap();
        assert_eq!(contents(&store).unwrap(), map);
    }
    assert!(shrunk >= 9, "only {shrunk} files have shrunk");
}

#[test]
fn a_power_loss_at_any_point_loses_nothing() {
    // The first of the pages with versions covers 120 pages, so the file loses the second one.
    let options = BTreeOptions { memory: 40 * 512, log_bytes: 20_000, ..SMALL };
    for at in (0..).step_by(17) {
        let disk = FaultyDisk::default();
        let (mut store, mut map) = thinned(&disk, options, 330);
        assert!(file_size(&disk) > 130 * 512);
        disk.fault_at(disk.operations() + at, Fault::PowerLoss);
        let has_ended = shrink(&mut store).is_ok();
        drop(store);
        disk.lose_power(&mut Random(at as u64));
        if has_ended {
            assert!(at > 100, "only {at} operations");
            return;
        }
        let mut store = open(&disk, options).unwrap();
        assert_eq!(contents(&store).unwrap(), map, "operation {at}");
        shrink(&mut store).unwrap();
        write(&mut store, &mut map, 0..330, true);
        store.close().unwrap();
        store.survey().unwrap();
    }
}

#[test]
fn it_needs_little_space_and_does_no_harm_without() {
    let mut results = Vec::new();
    for space in [0, 5_000, 30_000, 400_000] {
        let disk = FaultyDisk::default();
        let (mut store, map) = thinned(&disk, BTreeOptions { log_bytes: u64::MAX, ..SMALL }, 4_000);
        assert!(file_size(&disk) > 800_000);
        disk.limit_space(space);
        results.push(shrink(&mut store).inspect_err(|error| assert!(is_full(error), "{error}")).is_ok());
        store.survey().unwrap();
        assert_eq!(contents(&store).unwrap(), map);
    }
    assert_eq!((results[0], results[3]), (false, true));
}
