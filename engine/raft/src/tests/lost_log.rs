//! Lost logs: however the log was lost, the node does not become a voter, and a crash at any moment does not change
//! that.

use super::durable_log::{DIR, PATH, entry, formatted, open, synced, synced_with, voted, with_bytes};
use crate::{HardState, Log, Nonce, Opened, Recovered};
use engine_base::disk::{Disk, EncryptedDisk, EncryptionKey, Entropy, ErrorKind, File, READ_TRIES};
use engine_storage::{Compression, Error};
use engine_testing::faulty::{Fault, FaultyDisk, Random};

const DAMAGED: &str = "node/raft/log.damaged";

/// Disks whose log is lost.
const LOSSES: [fn() -> FaultyDisk; 5] = [FaultyDisk::default, wiped, empty, damaged, || damaged_with(Compression::Lz4)];

/// The directory is there, but empty.
fn wiped() -> FaultyDisk {
    let disk = formatted();
    disk.remove(PATH).unwrap();
    disk.sync_dir(DIR).unwrap();
    disk
}

fn empty() -> FaultyDisk {
    with_bytes(&[])
}

fn damaged() -> FaultyDisk {
    damaged_with(Compression::None)
}

fn damaged_with(compression: Compression) -> FaultyDisk {
    let (disk, states) = synced_with(compression);
    let mut bytes = disk.bytes(PATH).unwrap();
    bytes[states[1].0 + 3] ^= 4;
    with_bytes(&bytes)
}

fn lost(disk: &FaultyDisk) -> (crate::Lost<FaultyDisk>, Error) {
    match Log::open(disk.clone(), DIR).unwrap() {
        Opened::Lost(lost, error) => (lost, error),
        Opened::Whole(_, recovered) => panic!("nothing is lost: {recovered:?}"),
    }
}

fn nonce(number: u64) -> Nonce {
    Nonce::new(number).unwrap()
}

/// Opens a log as a node does: if it is lost, begins a new one.
fn open_or_begin(disk: &FaultyDisk, number: u64) -> Result<(Log<FaultyDisk>, Recovered), Error> {
    match Log::open(disk.clone(), DIR)? {
        Opened::Whole(log, recovered) => Ok((log, recovered)),
        Opened::Lost(lost, _) => {
            lost.set_aside()?;
            lost.begin(nonce(number))
        }
    }
}

#[test]
fn a_log_that_was_never_formatted_is_lost() {
    for disk in [FaultyDisk::default(), wiped(), empty()] {
        let (_, error) = lost(&disk);
        assert_eq!(error, Error::NotFormatted { path: PATH.to_owned() });
    }
}

#[test]
fn a_log_that_was_given_up_is_begun_again_and_keeps_what_it_gets() {
    for disk in LOSSES.map(|lossy| lossy()) {
        let before = disk.bytes(PATH);
        let (lost, _) = lost(&disk);
        assert_eq!(disk.bytes(PATH), before, "opening changes nothing");
        lost.set_aside().unwrap();
        assert_eq!((disk.bytes(PATH), disk.bytes(DAMAGED)), (None, before));
        let (mut log, recovered) = lost.begin(nonce(7)).unwrap();
        let recovering = HardState { recovering: Some(nonce(7)), ..HardState::default() };
        assert_eq!(recovered, Recovered { hard_state: recovering, entries: vec![] });
        drop(log);
        disk.crash(|| false);
        (log, _) = open(&disk);
        let term = HardState { term: 3, ..recovering };
        log.append(Some(term), &[entry(1, 2, 10), entry(2, 3, 0)]).unwrap();
        log.sync().unwrap();
        drop(log);
        disk.crash(|| false);
        let recovered;
        (log, recovered) = open(&disk);
        assert_eq!(recovered, Recovered { hard_state: term, entries: vec![entry(1, 2, 10), entry(2, 3, 0)] });
        log.append(Some(voted(3)), &[]).unwrap();
        log.sync().unwrap();
        drop(log);
        disk.crash(|| false);
        assert_eq!(open(&disk).1.hard_state, voted(3), "a voter again");
    }
}

/// A newly lost log replaces the one that was set aside before.
#[test]
fn the_latest_damaged_log_is_kept() {
    let disk = damaged();
    open_or_begin(&disk, 1).unwrap();
    let mut bytes = disk.bytes(PATH).unwrap();
    bytes[5] ^= 1;
    disk.put(PATH, &bytes);
    let (_, recovered) = open_or_begin(&disk, 2).unwrap();
    assert_eq!(recovered.hard_state.recovering, Some(nonce(2)));
    assert_eq!(disk.bytes(DAMAGED), Some(bytes));
}

/// Loses power at each operation of the first attempt, and at each one of the second.
#[test]
fn a_crash_while_a_log_is_given_up_never_makes_a_voter() {
    let crash_twice = |lossy: fn() -> FaultyDisk, seed: u64, at: [usize; 2]| {
        let disk = lossy();
        let mut random = Random(seed << 32 | (at[0] << 16 | at[1]) as u64);
        for (number, at) in (1..).zip(at) {
            disk.crash(|| true);
            disk.fault_at(at, Fault::PowerLoss);
            if let Ok((_, recovered)) = open_or_begin(&disk, number) {
                assert!(recovered.hard_state.recovering.is_some(), "{recovered:?}");
            }
            disk.lose_power(&mut random);
        }
        let (log, recovered) = open_or_begin(&disk, 3).unwrap();
        assert!(recovered.hard_state.recovering.is_some(), "{recovered:?} after crashes at {at:?}");
        drop(log);
        disk.crash(|| false);
        assert_eq!(open(&disk).1, recovered, "what was begun is durable");
    };
    for lossy in LOSSES {
        let disk = lossy();
        disk.crash(|| true);
        open_or_begin(&disk, 1).unwrap();
        let operations = disk.operations();
        assert!(operations > 12, "{operations}");
        for seed in 0..4 {
            (0..=operations).for_each(|at| (0..=operations).for_each(|again| crash_twice(lossy, seed, [at, again])));
        }
    }
}

/// A valid log that turns out to lack entries while it is in use.
#[test]
fn a_log_in_use_is_given_up_durably() {
    let disk = synced().0;
    let bytes = disk.bytes(PATH);
    let (mut log, recovered) = open(&disk);
    log.set_aside().unwrap();
    let last = recovered.entries.len() as u64;
    log.append(None, &[entry(last + 1, 9, 1)]).unwrap_err();
    log.sync().unwrap_err();
    drop(log);
    disk.crash(|| false);
    assert_eq!(disk.bytes(DAMAGED), bytes);
    assert!(matches!(lost(&disk).1, Error::NotFormatted { .. }));
}

/// One failed read does no harm, because it is repeated. If reads keep failing, the log is lost.
#[test]
fn a_log_that_cannot_be_read_is_lost() {
    let disk = synced().0;
    let whole = open(&disk).1;
    disk.restart_process();
    drop(open(&disk));
    let operations = disk.operations();
    let mut reads = 0;
    for at in 0..operations {
        disk.restart_process();
        disk.fault_at(at, Fault::Error);
        match Log::open(disk.clone(), DIR) {
            Ok(Opened::Whole(_, recovered)) => assert_eq!(recovered, whole),
            Ok(Opened::Lost(_, error)) => panic!("{error}"),
            Err(error) => assert!(matches!(error, Error::Disk(_)) && disk.hit() != Some("read"), "{error}"),
        }
        reads += usize::from(disk.hit() == Some("read"));
    }
    assert!(reads > 0 && reads < operations);

    disk.restart_process();
    disk.fail(Some(("read", ErrorKind::Io)));
    let (lost, error) = lost(&disk);
    assert!(matches!(error, Error::Unreadable(_)), "{error}");
    // Six operations (create the directory, lock, look for the file, open it, list the markers, get its length), then the first read
    // with all its attempts.
    assert_eq!(disk.operations(), 6 + READ_TRIES as usize);
    lost.set_aside().unwrap();
    lost.begin(nonce(1)).unwrap();
    disk.fail(None);
    assert_eq!(open(&disk).1.hard_state.recovering, Some(nonce(1)));

    // A power failure does not mean that the data is lost.
    disk.fail(Some(("read", ErrorKind::PowerLoss)));
    assert!(matches!(Log::open(disk, DIR), Err(Error::Disk(_))));
}

#[test]
fn formatting_survives_a_crash_and_may_be_repeated() {
    for seed in 0..20 {
        for at in 0..20 {
            let disk = FaultyDisk::default();
            let mut random = Random(seed << 32 | at);
            disk.fault_at(at as usize, Fault::PowerLoss);
            let formatted = Log::format(disk.clone(), DIR).is_ok();
            disk.lose_power(&mut random);
            if !formatted {
                Log::format(disk.clone(), DIR).unwrap();
                disk.crash(|| false);
            }
            assert_eq!(open(&disk).1, Recovered::default());
        }
    }
}

#[test]
fn formatting_leaves_a_disk_alone_that_has_been_in_use() {
    let (disk, states) = synced();
    Log::format(disk.clone(), DIR).unwrap();
    assert_eq!(open(&disk).1, states.last().unwrap().1);
    // Between `set_aside` and `begin` the directory has no log.
    let (mut log, _) = open(&disk);
    log.set_aside().unwrap();
    drop(log);
    Log::format(disk.clone(), DIR).unwrap();
    lost(&disk);
}

/// On a full disk no new log can begin, but the old one stays set aside, and a later attempt succeeds.
#[test]
fn a_full_disk_delays_recovery() {
    let disk = damaged();
    let bytes = disk.bytes(PATH);
    for space in [0, 1, 40] {
        disk.limit_space(space);
        let error = open_or_begin(&disk, 1).err().unwrap();
        assert!(matches!(&error, Error::Disk(error) if error.kind == ErrorKind::NoSpace), "{error}");
        assert_eq!(disk.bytes(DAMAGED), bytes);
        lost(&disk);
        disk.restart_process();
    }
    let (_, recovered) = open_or_begin(&disk, 2).unwrap();
    assert_eq!(recovered.hard_state.recovering, Some(nonce(2)));
    assert_eq!(disk.bytes(DAMAGED), bytes);
}

/// An append that does not fit ends the use of the log, but loses no earlier entry.
#[test]
fn a_full_disk_loses_no_entries() {
    let disk = formatted();
    let (mut log, _) = open(&disk);
    log.append(Some(voted(1)), &[entry(1, 1, 600)]).unwrap();
    log.sync().unwrap();
    disk.limit_space(700);
    log.append(None, &[entry(2, 1, 600)]).unwrap();
    log.sync().unwrap();
    let error = log.append(None, &[entry(3, 1, 600)]).unwrap_err();
    assert!(matches!(&error, Error::Disk(error) if error.kind == ErrorKind::NoSpace), "{error}");
    assert_eq!(log.sync().unwrap_err(), error);
    drop(log);
    // The disk is still full. Opening the log cuts the remains of the failed write.
    for _ in 0..2 {
        assert_eq!(open(&disk).1.entries, [entry(1, 1, 600), entry(2, 1, 600)]);
    }
    disk.restart_process();
    let (mut log, _) = open(&disk);
    log.append(None, &[entry(3, 1, 600)]).unwrap();
    log.sync().unwrap();
    drop(log);
    disk.crash(|| false);
    assert_eq!(open(&disk).1.entries.len(), 3);
    assert!(disk.open(PATH).unwrap().len().unwrap() > 1_800);
}

#[test]
fn a_flipped_bit_in_an_encrypted_log_costs_only_the_records_of_its_block() {
    let raw = FaultyDisk::default();
    let key = EncryptionKey::from_bytes([1; 32]);
    let disk = EncryptedDisk::with_key(raw.clone(), &key, Entropy::predictable(0)).unwrap();
    Log::format(disk.clone(), DIR).unwrap();
    let Opened::Whole(mut log, _) = Log::open(disk.clone(), DIR).unwrap() else { panic!("a new log is whole") };
    for index in 1..=8 {
        log.append(Some(voted(1)), &[entry(index, 1, 500)]).unwrap();
    }
    drop(log);
    let whole = raw.bytes(PATH).unwrap();
    for at in (100..whole.len()).step_by(512) {
        let mut bytes = whole.clone();
        bytes[at] ^= 1;
        raw.put(PATH, &bytes);
        let entries = Log::salvage(&disk, DIR).unwrap().entries;
        assert!((6..8).contains(&entries.len()), "byte {at}: {:?}", entries.keys());
        assert!(entries.iter().all(|(&index, found)| *found == entry(index, 1, 500)));
    }
}
