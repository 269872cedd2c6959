//! Damaged files: a store reports them, and never returns wrong data.

use super::crash::batch;
use super::*;
use engine_base::disk::File;

/// A store, and what it held after each batch.
fn store(options: BTreeOptions) -> (MemDisk, Vec<Map>) {
    let disk = MemDisk::new();
    let (mut store, mut states) = (open(&disk, options).unwrap(), vec![Map::new()]);
    for number in 1..40 {
        let batch = batch(number, (number..number + 4).map(|key| (key * 5, Some([30, 80, 700][usize::from(key) % 3]))));
        states.push(after(states.last().unwrap().clone(), &batch));
        store.apply(batch).unwrap();
        store.flush().unwrap();
    }
    (disk, states)
}

fn copy(disk: &MemDisk, change: impl Fn(&str, &mut Vec<u8>)) -> MemDisk {
    let copy = MemDisk::new();
    copy.create_dir(DIR).unwrap();
    for name in disk.list(DIR).unwrap() {
        let path = format!("{DIR}/{name}");
        let file = disk.open(&path).unwrap();
        let mut bytes = vec![0; file.len().unwrap() as usize];
        file.read_at(&mut bytes, 0).unwrap();
        change(&name, &mut bytes);
        copy.open(&path).unwrap().write_at(&bytes, 0).unwrap();
    }
    copy
}

#[test]
fn a_flipped_bit_is_noticed() {
    flip_bits(SMALL);
    // Without a checkpoint, the whole log is needed.
    flip_bits(BTreeOptions { log_bytes: u64::MAX, ..SMALL });
}

fn flip_bits(options: BTreeOptions) {
    let (disk, states) = store(options);
    let (mut lost, mut whole) = (0, 0);
    for name in disk.list(DIR).unwrap() {
        let len = disk.open(&format!("{DIR}/{name}")).unwrap().len().unwrap();
        for at in (0..len as usize).step_by(61) {
            let damaged = copy(&disk, |other, bytes| {
                if other == name {
                    bytes[at] ^= 1 << (at % 8);
                }
            });
            match open(&damaged, options).and_then(|store| contents(&store)) {
                // Damage to the last record looks like a torn end.
                Ok(found) => {
                    assert!(states[states.len() - 2..].contains(&found), "wrong data after a flip at {at} of {name}");
                    whole += 1;
                }
                Err(error) => {
                    assert!(error.is_loss(), "{error}");
                    lost += 1;
                }
            }
        }
    }
    assert!(lost > 100 && whole > 20, "{lost} and {whole}");
}

#[test]
fn a_page_in_another_place_is_noticed() {
    let (disk, _) = store(SMALL);
    let damaged = copy(&disk, |name, bytes| {
        if name == DATA {
            let pages = bytes.len() / 512;
            for page in 4..pages - 1 {
                bytes.copy_within(page * 512..(page + 1) * 512, (page + 1) * 512);
            }
        }
    });
    let error = open(&damaged, SMALL).and_then(|store| contents(&store)).unwrap_err();
    assert!(error.to_string().contains("the checksum of a page does not match"), "{error}");
}

#[test]
fn a_missing_file_is_noticed() {
    let (disk, states) = store(SMALL);
    let open_without = |missing: &str| {
        let copy = copy(&disk, |_, _| {});
        copy.remove(&format!("{DIR}/{missing}")).unwrap();
        open(&copy, SMALL).map(|store| contents(&store).unwrap())
    };
    for name in disk.list(DIR).unwrap() {
        match open_without(&name) {
            Ok(found) if name == "lock" => assert_eq!(found, *states.last().unwrap()),
            Ok(_) => panic!("{name} is not missed"),
            Err(error) => assert!(error.is_loss() && name != "lock", "{error}"),
        }
    }
}

#[test]
fn the_newest_log_is_missed_whenever_a_crash_has_interrupted_its_beginning() {
    let options = BTreeOptions { log_bytes: u64::MAX, ..SMALL };
    for at in 0.. {
        let disk = faulty::FaultyDisk::default();
        let mut store = open(&disk, options).unwrap();
        store.apply(batch(1, [(1, Some(30))])).unwrap();
        let pages = store.pages.get_mut().unwrap();
        pages.end_checkpoint().unwrap();
        disk.fault_at(disk.operations() + at, faulty::Fault::PowerLoss);
        let has_begun = pages.log.begin().is_ok();
        drop(store);
        disk.crash(|| false);
        if !has_begun {
            drop(open(&disk, options).unwrap());
            disk.crash(|| false);
        }
        let logs: Vec<String> = disk.list(DIR).unwrap().into_iter().filter(|name| name.starts_with("log.")).collect();
        if let [_, newest] = &logs[..] {
            disk.remove(&format!("{DIR}/{newest}")).unwrap();
            let error = open(&disk, options).map(drop).unwrap_err();
            assert!(error.is_loss() && error.to_string().contains(newest), "{error}");
        }
        if has_begun {
            return assert!(at > 4 && logs.len() == 2, "{at} operations have left {logs:?}");
        }
    }
}

#[test]
fn an_empty_store_replaces_a_damaged_one() {
    let (disk, states) = store(SMALL);
    let mut store = BTree::open_empty(disk.clone(), DIR, SMALL).unwrap();
    assert_eq!(contents(&store).unwrap(), Map::new());
    let batch = batch(1, [(1, Some(1))]);
    store.apply(batch.clone()).unwrap();
    drop(store);
    assert_eq!(contents(&open(&disk, SMALL).unwrap()).unwrap(), after(Map::new(), &batch));
    assert!(disk.open(&format!("{DIR}/{DAMAGED}")).unwrap().len().unwrap() > 1_000);
    assert_eq!(states.len(), 40);
}

/// Most pages are not read when a store opens, so it would fail at the same page in each life.
#[test]
fn a_store_that_has_found_damage_does_not_open_again() {
    let (disk, _) = store(SMALL);
    let damaged = copy(&disk, |name, bytes| {
        if name == DATA {
            let last = bytes.len() - 20;
            bytes[4 * 512 + 100..last].fill(1);
        }
    });
    let store = open(&damaged, SMALL).expect("opens, because it reads the first pages only");
    let found = contents(&store).unwrap_err();
    assert!(found.is_loss(), "{found}");
    drop(store);
    let error = open(&damaged, SMALL).err().expect("refuses");
    assert!(error.is_loss() && error.to_string().contains("damage was found before"), "{error}");
    let store = BTree::open_empty(damaged.clone(), DIR, SMALL).unwrap();
    assert_eq!(contents(&store).unwrap(), Map::new());
    drop(store);
    open(&damaged, SMALL).expect("an empty store is whole");
}

/// The last write of a page went elsewhere, so the file still has the page as it was.
#[test]
fn a_lost_write_is_noticed() {
    let (disk, states) = store(SMALL);
    let before = copy(&disk, |_, _| {});
    let mut now = states.last().unwrap().clone();
    let mut store = open(&disk, SMALL).unwrap();
    for number in 1..60 {
        let batch = batch(number, (0..8).map(|key| (key * 9, Some(40))));
        now = after(now, &batch);
        store.apply(batch).unwrap();
        store.flush().unwrap();
    }
    while store.compact_step().unwrap() {}
    drop(store);
    let file = before.open(&format!("{DIR}/{DATA}")).unwrap();
    let mut old = vec![0; file.len().unwrap() as usize];
    file.read_at(&mut old, 0).unwrap();
    let mut lost = 0;
    for page in 1..old.len() / 512 {
        let place = page * 512..(page + 1) * 512;
        let damaged = copy(&disk, |name, bytes| {
            if name == DATA {
                bytes[place.clone()].copy_from_slice(&old[place.clone()]);
            }
        });
        match open(&damaged, SMALL).and_then(|store| contents(&store)) {
            Ok(found) => assert_eq!(found, now, "page {page} is old"),
            Err(error) => {
                assert!(error.is_loss(), "{error}");
                lost += 1;
            }
        }
    }
    assert!(lost >= 3, "{lost}");
}

/// The last record of the log lands on the one before, and no other record says that this one was durable.
#[test]
fn a_misdirected_record_does_not_pass_for_a_torn_end() {
    let (disk, options) = (MemDisk::new(), BTreeOptions::default());
    let mut store = open(&disk, options).unwrap();
    let ends = [3_000, 10].map(|len| {
        store.apply(batch(1, [(len as u8, Some(len))])).and_then(|()| store.flush()).unwrap();
        disk.open(&format!("{DIR}/log.1")).unwrap().len().unwrap() as usize
    });
    let damaged = copy(&disk, |name, bytes| {
        if name == "log.1" {
            bytes.copy_within(ends[0].., ends[0] - 1_024);
            bytes[ends[0]..].fill(0);
        }
    });
    let error = open(&damaged, options).err().expect("refuses");
    assert!(error.to_string().contains("says that it was durable"), "{error}");
}

/// After a failed write-back, a reader that began before the failure was known can find an older page.
#[test]
fn a_store_that_has_failed_notes_no_damage() {
    let store = open(&MemDisk::new(), SMALL).unwrap();
    let result: Result<(), Error> = store.read(Access::Lookup, |_| {
        store.health.end(disk::Error::new("sync", "store/data", ErrorKind::Io).into());
        Err(store.file.corrupt(2, "the file has another version of this page than was written"))
    });
    assert!(!result.unwrap_err().is_loss());
    assert!(!store.directory.has(DAMAGE).unwrap());
}
