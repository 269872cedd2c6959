//! Full disks: what does not fit has no effect, reads go on, and so do writes when there is space again.

use super::crash::{Possible, batch};
use super::faulty::{FaultyDisk, Random};
use super::*;

/// Batches that need more and more space. Some change more pages than fit into memory.
fn batches() -> impl Iterator<Item = Batch> {
    (1..30).map(|number| {
        let keys = if number % 4 == 0 { 40 } else { 3 };
        batch(
            number,
            (0_u8..keys).map(move |key| (key.wrapping_mul(number), Some([40, 90, 800][usize::from(key) % 3]))),
        )
    })
}

/// Fills the disk. Returns how many batches were refused.
fn fill(disk: &FaultyDisk, store: &mut BTree<FaultyDisk>, possible: &mut Possible) -> usize {
    let mut refused = 0;
    for batch in batches() {
        possible.apply(&batch);
        if let Err(error) = store.apply(batch) {
            assert!(is_full(&error), "{error}");
            possible.refuse();
            refused += 1;
        }
        assert_eq!(contents(store).expect("reads go on"), *possible.last());
    }
    disk.limit_space(usize::MAX / 2);
    refused
}

#[test]
fn a_full_disk_does_no_harm() {
    let mut refused = 0;
    for options in [TINY, SMALL] {
        for space in (0..60_000).step_by(1_777) {
            let disk = FaultyDisk::default();
            let (mut store, mut possible) = (open(&disk, options).unwrap(), Possible::new());
            disk.limit_space(space);
            refused += fill(&disk, &mut store, &mut possible);
            let last = batch(99, (0..50).map(|key| (key, Some(100))));
            possible.apply(&last);
            store.apply(last).expect("there is space again");
            assert_eq!(contents(&store).unwrap(), *possible.last());
            if space % 2 == 0 {
                store.flush().unwrap();
                possible.flush();
            }
            drop(store);
            disk.lose_power(&mut Random(space as u64));
            possible.found(contents(&open(&disk, options).unwrap()).unwrap());
        }
    }
    assert!(refused > 500, "only {refused} batches were refused");
}

/// A batch that was refused must not come back after a crash.
#[test]
fn what_was_refused_stays_away() {
    for space in (0..30_000).step_by(997) {
        let disk = FaultyDisk::default();
        let (mut store, mut possible) = (open(&disk, TINY).unwrap(), Possible::new());
        disk.limit_space(space);
        fill(&disk, &mut store, &mut possible);
        drop(store);
        disk.lose_power(&mut Random(space as u64));
        possible.found(contents(&open(&disk, TINY).unwrap()).unwrap());
    }
}

/// Also if a checkpoint is under way, or the store has no changes.
#[test]
fn a_store_that_was_closed_has_a_short_log() {
    let disk = MemDisk::new();
    let mut model = Map::new();
    for round in 0..4_u8 {
        let mut store = open(&disk, BTreeOptions { log_bytes: 200_000, ..SMALL }).unwrap();
        for number in 0..1_000 * u32::from(round) {
            let batch = Batch { operations: vec![(number.to_be_bytes().to_vec(), Some(vec![round; 100]))] };
            model = after(model, &batch);
            store.apply(batch).unwrap();
        }
        store.close().unwrap();
        let log = store.survey().unwrap().log;
        assert!(log < 64 << 10, "{log} bytes");
        drop(store);
        assert_eq!(contents(&open(&disk, SMALL).unwrap()).unwrap(), model);
    }
}

/// An encrypted file writes when it is cut, and has lost its last blocks by then.
#[test]
fn a_cut_that_finds_no_space_does_not_pass_for_a_full_disk() {
    let disk = FaultyDisk::default();
    let store = open(&disk, TINY).unwrap();
    disk.fail(Some(("set length of", ErrorKind::NoSpace)));
    assert!(!is_full(&store.file.cut(store.file.len()).unwrap_err()));
    assert!(!is_full(&store.pages.write().log.release().unwrap_err()));
}

#[test]
fn a_checkpoint_that_cannot_be_undone_does_not_pass_for_a_full_disk() {
    let disk = FaultyDisk::default();
    let store = open(&disk, TINY).unwrap();
    let mut pages = store.pages.write();
    // Like the checkpoint of a large store, this changes more pages than fit into memory. So the undo has to write.
    for number in 10..40 {
        pages.create(number).unwrap().bytes_mut()[TINY.page_size - 1] ^= 1;
    }
    store.file.sync().unwrap();
    disk.fail(Some(("write", ErrorKind::NoSpace)));
    let error = pages.note_versions().unwrap_err();
    assert!(!is_full(&error) && error.to_string().contains(&ErrorKind::NoSpace.to_string()), "{error}");
}

/// The filling of a hash index takes a full disk for a delay, and a checkpoint would then meet the open transaction.
#[test]
fn a_transaction_that_cannot_be_undone_does_not_pass_for_a_full_disk() {
    let disk = FaultyDisk::default();
    let store = open(&disk, TINY).unwrap();
    let result = store.commit(|pages| {
        // These are more pages than fit into memory, so the undo has to write.
        for number in 10..40 {
            pages.create(number)?.bytes_mut()[TINY.page_size - 1] ^= 1;
        }
        disk.fail(Some(("write", ErrorKind::NoSpace)));
        pages.commit()
    });
    let error = result.unwrap_err();
    assert!(!is_full(&error) && error.to_string().contains(&ErrorKind::NoSpace.to_string()), "{error}");
    disk.fail(None);
    assert!(store.get(&[]).unwrap_err().to_string().contains("must be opened again"));
    drop(store);
    assert_eq!(contents(&open(&disk, TINY).unwrap()).unwrap(), Map::new());
}

/// A full disk would tell the caller that the batch has no effect, and a retry would apply it twice.
#[test]
fn a_sync_that_finds_no_space_does_not_pass_for_a_full_disk() {
    let disk = FaultyDisk::default();
    let mut store = open(&disk, BTreeOptions { log_bytes: 1, memory: 1 << 20, ..SMALL }).unwrap();
    let mut set = |value| store.apply(Batch { operations: vec![(vec![1], Some(vec![value]))] });
    // The first batch may raise the format, which syncs before the commit.
    set(1).unwrap();
    disk.fail(Some(("sync", ErrorKind::NoSpace)));
    let error = set(2).unwrap_err();
    assert!(!error.is_full() && error.to_string().contains(&ErrorKind::NoSpace.to_string()), "{error}");
    drop(store);
    disk.fail(None);
    assert_eq!(open(&disk, SMALL).unwrap().get(&[1]).unwrap(), Some(vec![2]));
}
