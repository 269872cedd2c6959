//! What is special about compressed records. `durable_log` has their crashes and their damage.

use std::sync::Arc;

use super::durable_log::{DIR, PATH, entry, formatted, open, open_with, recover, synced_with, voted, with_bytes};
use crate::record::{self, HEADER, MAX_UNPACKED};
use crate::{Base, Entry, Log, Payload, Recovered};
use engine_storage::{Compression, Error};
use engine_testing::faulty::{Fault, Random};

fn command(index: u64, bytes: Vec<u8>) -> Entry {
    Entry { index, term: 1, payload: Payload::Command(bytes.into()) }
}

fn base(index: u64) -> Entry {
    Entry { index, term: 1, payload: Payload::Base(Arc::new(Base { members: None, reinstated: [].into() })) }
}

#[test]
fn a_stored_log_with_both_forms_stays_readable() {
    let sample = include_bytes!("compressed.log");
    let entries = vec![command(1, b"ab".repeat(20)), command(2, b"cd".repeat(50))];
    let mut bytes = Vec::new();
    record::encode_hard_state(&mut bytes, 7, 0, 0, voted(1)).unwrap();
    record::encode_entries(&mut bytes, 7, 0, 0, &entries[..1], Compression::None).unwrap();
    record::encode_entries(&mut bytes, 7, 0, 0, &entries[1..], Compression::Lz4).unwrap();
    assert_eq!(recover(sample).unwrap(), Recovered { hard_state: voted(1), entries });
    assert_eq!(bytes, sample, "sizes decide what a simulated disk does");
}

#[test]
fn the_plain_size_does_not_depend_on_compression() {
    let (plain, packed) = (synced_with(Compression::None).0, synced_with(Compression::Lz4).0);
    let mut logs = [open(&plain).0, open_with(&packed, Compression::Lz4).0];
    let compare = |[plain, packed]: &[Log<_>; 2]| {
        assert_eq!((plain.plain_size(), packed.plain_size()), (plain.size(), plain.size()));
        assert!(packed.size() < plain.size() / 2, "{} of {} bytes", packed.size(), plain.size());
    };
    compare(&logs);
    for log in &mut logs {
        log.rewrite(voted(4), &base(5), &[entry(6, 4, 3_000)]).unwrap();
    }
    compare(&logs);
    for log in &mut logs {
        log.append(Some(voted(5)), &[entry(7, 5, 9_000)]).unwrap();
    }
    compare(&logs);
}

#[test]
fn a_record_that_would_not_shrink_or_is_over_the_limit_stays_as_it_is() {
    for bytes in [(0..=255).collect(), vec![0; MAX_UNPACKED]] {
        let (entries, mut plain, mut packed) = ([command(1, bytes)], Vec::new(), Vec::new());
        record::encode_entries(&mut plain, 0, 0, 0, &entries, Compression::None).unwrap();
        assert_eq!(record::encode_entries(&mut packed, 0, 0, 0, &entries, Compression::Lz4), Ok(0));
        assert!(packed == plain);
    }
}

/// Its checksum shows that the record is whole, so it is no torn tail, although it is the last one.
#[test]
fn a_whole_record_that_does_not_unpack_is_corruption() {
    let too_long = [&[4, 1][..], &(MAX_UNPACKED as u32 + 1).to_le_bytes()].concat();
    let cases: [(&[u8], _); 5] = [
        (&too_long, "over the limit"),
        (&[4], "is cut short"),
        (&[4, 9], "has format 9"),
        (&[4, 1, 9, 0, 0, 0, 0x10, 7], "has 1 bytes instead of 9"),
        (&[4, 0, 4, 0, 2], "kind is unknown"),
    ];
    for (content, expected) in cases {
        let mut bytes = Vec::new();
        record::encode_hard_state(&mut bytes, 0, 0, 0, voted(1)).unwrap();
        let position = bytes.len() as u64;
        record::encode(&mut bytes, 0, 0, 0, |buffer| buffer.extend_from_slice(content)).unwrap();
        let Err(Error::Corrupt { path, offset, reason }) = recover(&bytes) else { panic!("{content:?} passes") };
        assert_eq!((&*path, offset), (PATH, position));
        assert!(reason.contains(expected), "{reason}");
    }
}

#[test]
fn compressed_records_after_damage_are_salvaged() {
    let (disk, states) = synced_with(Compression::Lz4);
    let mut bytes = disk.bytes(PATH).unwrap();
    bytes[states[1].0 + HEADER] ^= 1;
    let salvaged = Log::salvage(&with_bytes(&bytes), DIR).unwrap();
    assert_eq!(salvaged.entries.into_values().collect::<Vec<_>>(), states.last().unwrap().1.entries);
}

/// Loses power at each operation of a compaction and an append, and again at each one of the recovery.
#[test]
fn a_crash_while_a_log_is_compressed_keeps_what_was_synced() {
    let states = [
        vec![entry(1, 1, 900), entry(2, 1, 900)],
        vec![base(1), entry(2, 1, 900)],
        vec![base(1), entry(2, 1, 900), entry(3, 1, 2_000)],
    ];
    // Returns which of the two faults were reached.
    let crash_twice = |seed: u64, at: usize, again: usize| {
        let (disk, mut random) = (formatted(), Random(seed << 32 | (at << 16 | again) as u64));
        let (mut log, _) = open(&disk);
        log.append(Some(voted(1)), &states[0]).and_then(|()| log.sync()).unwrap();
        log.compress(Compression::Lz4);
        disk.fault_at(disk.operations() + at, Fault::PowerLoss);
        let is_compacted = log.rewrite(voted(1), &base(1), &states[1][1..]).is_ok();
        let is_appended = log.append(None, &states[2][2..]).and_then(|()| log.sync()).is_ok();
        drop(log);
        disk.lose_power(&mut random);
        disk.fault_at(again, Fault::PowerLoss);
        let is_recovered = Log::open(disk.clone(), DIR).is_ok();
        disk.lose_power(&mut random);
        let (found, done) = (open(&disk).1.entries, usize::from(is_compacted) + usize::from(is_appended));
        assert!(states[done..].contains(&found), "after crashes at {at} and {again}");
        (!is_appended, !is_recovered)
    };
    for seed in 0..effort::scaled(4) as u64 {
        let points = (0..100).take_while(|&at| {
            assert!((0..100).take_while(|&again| crash_twice(seed, at, again).1).count() > 5);
            crash_twice(seed, at, 0).0
        });
        assert!(points.count() > 5);
    }
}
