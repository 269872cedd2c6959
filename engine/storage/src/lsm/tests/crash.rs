//! Faults at each disk operation. Afterwards the store holds a prefix of the batches, with at least all that were flushed.

use super::*;
use engine_base::disk::ErrorKind;
use engine_testing::faulty::Fault;

/// Applies batches until one fails. `possible` has the state after each, from the last one that is durable for certain.
fn run(store: &mut Lsm<FaultyDisk>, possible: &mut Vec<Map>, seed: u64, batches: usize) -> Result<(), Error> {
    let mut random = Random(seed);
    for number in 1..=batches {
        let (batch, mut map) = (any_batch(&mut random, 24), possible.last().expect("never empty").clone());
        update(&mut map, &batch);
        possible.push(map);
        store.apply(batch)?;
        if number % 3 == 0 {
            store.flush()?;
            possible.drain(..possible.len() - 1);
        }
        if number % 20 == 0 {
            shrink(store)?;
        }
    }
    Ok(())
}

/// Runs the same batches once for each operation, with a fault there, and passes on the disk and the possible states.
fn with_each_fault(fault: Fault, options: LsmOptions, seed: u64, mut examine: impl FnMut(&FaultyDisk, Vec<Map>)) {
    for at in 0.. {
        let (disk, mut possible) = (FaultyDisk::default(), vec![Map::new()]);
        disk.fault_at(at, fault);
        let result = open(&disk, options).and_then(|mut store| {
            run(&mut store, &mut possible, seed, 22).inspect_err(|_| refuses_everything(&mut store))
        });
        if disk.operations() <= at {
            result.expect("no fault, no failure");
            assert!(at > 100, "only {at} operations");
            return;
        }
        assert!(result.is_err() || (fault, disk.hit()) == (Fault::Error, Some("read")), "the fault was hidden");
        examine(&disk, possible);
    }
}

fn refuses_everything(store: &mut Lsm<FaultyDisk>) {
    let operations = store.disk().operations();
    let errors = [
        store.get(b"").err(),
        store.find(b"", false).err(),
        contents(store).err(),
        store.apply(Batch::default()).err(),
        store.flush().err(),
        store.compact_step().err(),
        store.shrink_step().err(),
    ];
    assert!(errors.iter().all(|error| format!("{error:?}").contains("must be opened again")), "{errors:?}");
    assert_eq!(store.disk().operations(), operations, "the disk is left alone");
}

/// Opens the store, and returns it with its contents, which must be possible.
fn recovered(disk: &FaultyDisk, options: LsmOptions, possible: &[Map]) -> (Lsm<FaultyDisk>, Map) {
    let store = open(disk, options).expect("opens");
    let found = contents(&store).expect("reads");
    assert!(possible.contains(&found), "neither durable nor a prefix");
    assert_eq!(store.status().keys, found.len() as u64);
    assert_no_leftovers(&store);
    (store, found)
}

/// Checks that the store recovers, that what it has found is durable, and that it can go on.
fn goes_on(disk: &FaultyDisk, options: LsmOptions, possible: &[Map], random: &mut Random) {
    let (mut store, found) = recovered(disk, options, possible);
    let mut possible = vec![found];
    run(&mut store, &mut possible, random.next(), random.next() as usize % 5).expect("goes on");
    drop(store);
    disk.lose_power(random);
    recovered(disk, options, &possible);
}

#[test]
fn power_is_lost_at_every_operation() {
    for seed in 0..effort::scaled(10) {
        for options in [LEVELED, TIERED] {
            let mut random = Random(seed);
            with_each_fault(Fault::PowerLoss, options, seed, |disk, possible| {
                disk.lose_power(&mut random);
                goes_on(disk, options, &possible, &mut random);
            });
        }
    }
}

/// The first batch fills the memtable, and the small ones behind it get a part of the flush each.
#[test]
fn power_is_lost_at_every_operation_of_a_flush_in_steps() {
    shrink_knobs();
    let (options, mut random) = (LsmOptions { memtable_bytes: 1_200, ..LEVELED }, Random(4));
    let first = Batch { operations: (0..40).map(|number| (key(number), Some(vec![1; 15]))).collect() };
    for at in 0.. {
        let (disk, mut possible, mut steps) = (FaultyDisk::default(), vec![Map::new()], 0);
        let mut store = open(&disk, options).unwrap();
        disk.fault_at(disk.operations() + at, Fault::PowerLoss);
        let small = (0..12).map(|number| Batch { operations: vec![(key(number), (number % 2 == 0).then(Vec::new))] });
        let result = std::iter::once(first.clone()).chain(small).try_for_each(|batch| {
            let mut map = possible.last().unwrap().clone();
            update(&mut map, &batch);
            possible.push(map);
            store.apply(batch).and_then(|()| store.flush())?;
            possible.drain(..possible.len() - 1);
            steps += u32::from(store.flush.is_some());
            Ok::<_, Error>(())
        });
        if result.is_ok() {
            assert!(steps > 3 && store.flush.is_none() && !store.lsm_levels().is_empty(), "{steps} steps");
            break;
        }
        drop(store);
        disk.lose_power(&mut random);
        goes_on(&disk, options, &possible, &mut random);
    }
}

#[test]
fn power_is_lost_again_at_every_operation_of_recovery() {
    let (mut random, stride) = (Random(7), 20_usize.div_ceil(effort::scaled(20)));
    with_each_fault(Fault::PowerLoss, LEVELED, 7, |disk, possible| {
        disk.lose_power(&mut random);
        for again in (random.next() as usize % stride..).step_by(stride) {
            let disk = disk.fork();
            disk.fault_at(again, Fault::PowerLoss);
            if open(&disk, LEVELED).is_ok() {
                break;
            }
            assert!(disk.is_powerless());
            disk.lose_power(&mut random);
            recovered(&disk, LEVELED, &possible);
        }
    });
}

#[test]
fn every_failed_operation_ends_the_store() {
    shrink_knobs();
    for seed in 0..effort::scaled(6) {
        let mut random = Random(seed);
        with_each_fault(Fault::Error, TIERED, seed, |disk, possible| {
            disk.restart_process();
            goes_on(disk, TIERED, &possible, &mut random);
        });
    }
}

#[test]
fn recovery_writes_again_what_a_failed_sync_has_dropped() {
    let (disk, mut possible, options) = (FaultyDisk::default(), vec![Map::new()], LsmOptions::default());
    let mut store = open(&disk, options).unwrap();
    run(&mut store, &mut possible, 1, 5).unwrap();
    disk.fail(Some(("sync", ErrorKind::NoSpace)));
    assert!(!store.flush().unwrap_err().is_full(), "the store is not as it was");
    refuses_everything(&mut store);
    drop(store);
    disk.restart_process();
    let (_, found) = recovered(&disk, options, &possible[2..]);
    disk.crash(|| false);
    recovered(&disk, options, &[found]);
}

#[test]
fn a_flush_may_end_after_its_log_is_gone() {
    let (mut store, mut map) = filled(LEVELED);
    let (disk, mut random) = (store.disk().clone(), Random(2));
    let mut batch = Batch::default();
    batch.set(vec![], vec![]);
    update(&mut map, &batch);
    store.apply(batch).unwrap();
    let (flushing, wal, mut possible) = (store.flushing().unwrap(), store.wal.id, vec![map]);
    while store.wal.id == wal {
        run(&mut store, &mut possible, random.next(), 1).unwrap();
    }
    flushing().unwrap();
    drop(store);
    disk.crash(|| false);
    recovered(&disk, LEVELED, &possible);
}

#[test]
fn a_crash_while_a_store_is_set_aside_leaves_all_or_nothing_or_an_error() {
    let (store, map) = filled(TIERED);
    let (original, mut random) = (store.disk().clone(), Random(3));
    drop(store);
    original.restart_process();
    for at in 0.. {
        let disk = original.fork();
        disk.fault_at(at, Fault::PowerLoss);
        let ended = Lsm::open_empty(disk.clone(), DIR, TIERED).is_ok();
        disk.lose_power(&mut random);
        match open(&disk, TIERED).and_then(|store| contents(&store)) {
            Ok(found) => assert!(found.is_empty() || (found == map && !ended)),
            Err(error) => assert!(error.is_loss() && !ended, "{error}"),
        }
        if ended {
            assert!(files(&original).iter().all(|path| disk.bytes(&format!("{path}.damaged")) == original.bytes(path)));
            break;
        }
        assert_eq!(contents(&Lsm::open_empty(disk, DIR, TIERED).unwrap()).unwrap(), Map::new());
    }
}
