//! A full disk refuses a batch or puts work off, and the store stays usable.

use super::*;
use engine_base::disk::ErrorKind;

/// Applies a batch, which may find the disk full. Returns whether it did.
fn is_refused(store: &mut Lsm<FaultyDisk>, map: &mut Map, batch: &Batch) -> bool {
    let result = store.apply(batch.clone());
    match &result {
        Ok(()) => update(map, batch),
        Err(error) => assert!(error.is_full(), "{error}"),
    }
    result.is_err()
}

/// Checks the contents, then that the store catches up once there is space, and that it survives a crash.
fn recovers_with_space(mut store: Lsm<FaultyDisk>, map: &Map, random: &mut Random) {
    let (disk, options) = (store.disk().clone(), store.options);
    assert_eq!(contents(&store).unwrap(), *map);
    store.flush().unwrap();
    let crashed = disk.fork();
    crashed.lose_power(random);
    assert_eq!(contents(&open(&crashed, options).unwrap()).unwrap(), *map);
    disk.fail(None);
    disk.limit_space(1 << 30);
    shrink(&mut store).unwrap();
    while store.compact_step().unwrap() {}
    assert_eq!(contents(&store).unwrap(), *map);
    assert_no_leftovers(&store);
}

/// Each limit lets another write be the first that does not fit.
#[test]
fn the_disk_runs_full_at_every_write() {
    let mut refused = 0;
    shrink_knobs();
    for options in [LEVELED, TIERED] {
        for space in (0..3_000).step_by(3_000 / effort::scaled(500).min(3_000)) {
            let (disk, mut map, mut random) = (FaultyDisk::default(), Map::new(), Random(1));
            let mut store = open(&disk, options).unwrap();
            disk.limit_space(space);
            for number in 1..=40 {
                refused += u64::from(is_refused(&mut store, &mut map, &any_batch(&mut random, 24)));
                if number % 15 == 0 {
                    assert!(shrink(&mut store).err().is_none_or(|error| error.is_full()));
                }
            }
            recovers_with_space(store, &map, &mut Random(space as u64));
        }
    }
    assert!(refused > 0);
}

/// The disk claims to have space, so the work begins, and has to be given up.
#[test]
fn each_step_of_a_compaction_can_find_the_disk_full() {
    for operation in ["open", "write", "rename"] {
        for steps in 0.. {
            let (mut store, map) = filled(TIERED);
            if (0..steps).any(|_| store.shrink_step().unwrap() == Progress::Done) {
                assert!(steps > 3);
                break;
            }
            store.disk().fail(Some((operation, ErrorKind::NoSpace)));
            assert!(shrink(&mut store).unwrap_err().is_full());
            assert_no_leftovers(&store);
            recovers_with_space(store, &map, &mut Random(steps));
        }
    }
}

#[test]
fn batches_go_on_in_the_log_while_no_table_can_be_made() {
    let ((mut store, mut map), mut random) = (filled(LEVELED), Random(5));
    store.disk().fail(Some(("open", ErrorKind::NoSpace)));
    for _ in 0..30 {
        assert!(!is_refused(&mut store, &mut map, &any_batch(&mut random, 60)));
    }
    assert!(store.logged > 4 * LEVELED.memtable_bytes);
    recovers_with_space(store, &map, &mut random);
}
