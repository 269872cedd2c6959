//! Damage to durable files is reported with the name of the file, and never gives a wrong answer.

use std::cell::Cell;

use super::*;
use crate::{AnyStorage, Engine};
use engine_base::disk::{self, File, READ_TRIES};

/// A store as if it was closed on a full disk. The last record of its log changes nothing, and vouches for the others.
fn stored() -> (FaultyDisk, Map, usize) {
    let (store, map) = filled(LEVELED);
    let (disk, vouched) = (store.disk().clone(), store.wal.end as usize);
    drop(store);
    let mut store = open(&disk, LsmOptions::default()).unwrap();
    store.vouch_for_log().unwrap();
    drop(store);
    (disk, map, vouched)
}

/// Checks that opening or reading reports the file, and that opening does from then on.
fn assert_reported(disk: &FaultyDisk, damaged: &str) {
    let first = open(disk, LEVELED).and_then(|store| contents(&store)).err();
    for error in [first, open(disk, LEVELED).err()] {
        assert!(matches!(&error, Some(Error::Corrupt { path, .. }) if path == damaged), "{damaged}: {error:?}");
    }
}

#[test]
fn a_flipped_bit_in_any_file_is_reported() {
    let ((disk, _, vouched), stride) = (stored(), 20_usize.div_ceil(effort::scaled(20)));
    for path in files(&disk) {
        let bytes = disk.bytes(&path).unwrap();
        for at in (0..if path.contains("wal.") { vouched } else { bytes.len() }).step_by(stride) {
            let (disk, mut bytes) = (disk.fork(), bytes.clone());
            bytes[at] ^= 1 << (at % 8);
            disk.put(&path, &bytes);
            assert_reported(&disk, &path);
        }
    }
}

#[test]
fn a_missing_or_short_or_exchanged_file_is_reported() {
    let (disk, ..) = stored();
    let paths = files(&disk);
    for (path, before) in paths.iter().zip(paths.iter().cycle().skip(paths.len() - 1)) {
        let without = disk.fork();
        without.remove(path).unwrap();
        assert_reported(&without, path);
        // A short log is one with a torn tail.
        if !path.contains("wal.") {
            let bytes = disk.bytes(path).unwrap();
            for other in [&[], &bytes[..bytes.len() - 1], &disk.bytes(before).unwrap()] {
                let disk = disk.fork();
                disk.put(path, other);
                assert_reported(&disk, path);
            }
        }
    }
}

#[test]
fn a_log_that_is_torn_at_any_byte_of_its_last_record_is_cut() {
    let (disk, map, vouched) = stored();
    let path = files(&disk).pop().unwrap();
    let bytes = disk.bytes(&path).unwrap();
    assert!(bytes.len() > vouched);
    for length in vouched..bytes.len() {
        disk.put(&path, &bytes[..length]);
        assert_eq!(contents(&open(&disk, LEVELED).unwrap()).unwrap(), map);
        assert_eq!(disk.bytes(&path).unwrap().len(), vouched);
    }
}

#[test]
fn a_store_opens_again_once_its_damaged_table_is_restored() {
    let (disk, map, _) = stored();
    let path = &files(&disk)[1];
    let bytes = disk.bytes(path).unwrap();
    disk.put(path, &[&[!bytes[0]], &bytes[1..]].concat());
    assert_reported(&disk, path);
    disk.put(path, &bytes);
    let store = open(&disk, LEVELED).unwrap();
    assert_eq!(contents(&store).unwrap(), map);
    assert_no_leftovers(&store);
}

#[test]
fn the_manifest_from_before_a_flush_is_reported() {
    let (mut store, _) = filled(TIERED);
    let (disk, path) = (store.disk().clone(), format!("{DIR}/manifest"));
    let (old, log) = (disk.bytes(&path).unwrap(), format!("{DIR}/wal.{}", store.wal.id.number));
    store.freeze();
    store.continue_flush(u64::MAX).unwrap();
    drop(store);
    disk.crash(|| false);
    disk.put(&path, &old);
    assert_reported(&disk, &log);
}

#[test]
fn damage_to_the_batches_that_a_flush_has_copied_is_reported() {
    let (mut store, _) = filled(TIERED);
    store.freeze();
    store.tree.memtable.set(b"copied", entry::TOMBSTONE);
    store.continue_flush(u64::MAX).unwrap();
    let (disk, path) = (store.disk().clone(), format!("{DIR}/wal.{}", store.wal.id.number));
    drop(store);
    let mut bytes = disk.bytes(&path).unwrap();
    bytes[27] ^= 1;
    disk.put(&path, &bytes);
    assert_reported(&disk, &path);
}

#[test]
fn a_closed_table_that_goes_missing_is_reported() {
    handle::OPEN_TABLES.set(0);
    let (store, _) = filled(LEVELED);
    let missing = &files(store.disk())[1];
    store.disk().remove(missing).unwrap();
    assert!(matches!(contents(&store), Err(Error::Corrupt { path, .. }) if path == *missing));
}

/// A file of zeros, whose first reads return ones.
struct Flaky(Cell<u32>);

impl File for Flaky {
    fn read_at(&self, buf: &mut [u8], _: u64) -> Result<(), disk::Error> {
        buf.fill(u8::from(self.0.replace(self.0.get().saturating_sub(1)) > 0));
        Ok(())
    }

    fn write_at(&self, _: &[u8], _: u64) -> Result<(), disk::Error> {
        unreachable!("it is only read")
    }

    fn len(&self) -> Result<u64, disk::Error> {
        unreachable!("it is only read")
    }

    fn set_len(&self, _: u64) -> Result<(), disk::Error> {
        unreachable!("it is only read")
    }

    fn sync(&self) -> Result<(), disk::Error> {
        unreachable!("it is only read")
    }
}

#[test]
fn a_wrong_read_is_repeated() {
    let read = |wrong| directory::read_checked(&Flaky(Cell::new(wrong)), "table.1", (0, 6), |_| 0);
    assert_eq!(read(READ_TRIES - 1), Ok(vec![0, 0]));
    assert!(read(READ_TRIES).unwrap_err().is_loss());
}

#[test]
fn damage_to_the_only_flush_of_a_store_that_was_closed_on_a_full_disk_is_reported() {
    let disk = FaultyDisk::default();
    let mut store = open(&disk, LsmOptions::default()).unwrap();
    store.apply(Batch { operations: vec![(key(1), Some(vec![1; 50]))] }).unwrap();
    disk.limit_space(50);
    store.close().unwrap();
    drop(store);
    let path = format!("{DIR}/wal.1");
    let mut bytes = disk.bytes(&path).unwrap();
    disk.limit_space(50);
    open(&disk, LsmOptions::default()).unwrap().close().unwrap();
    assert_eq!(disk.bytes(&path).unwrap(), bytes, "one empty record is enough");
    bytes[40] ^= 1;
    disk.put(&path, &bytes);
    assert!(matches!(open(&disk, LsmOptions::default()), Err(Error::Corrupt { .. })));
}

#[test]
fn a_stray_file_does_not_change_the_engine_of_a_directory() {
    for engine in [Engine::BitCask, Engine::BTree, Engine::Lsm] {
        let disk = FaultyDisk::default();
        drop(AnyStorage::open(disk.clone(), DIR, engine).unwrap());
        for stray in ["manifest.txt", "table.csv", "table.7"] {
            disk.put(&format!("{DIR}/{stray}"), b"notes");
            assert_eq!(Engine::of(&disk, DIR), Ok(Some(engine)), "{stray}");
        }
    }
}
