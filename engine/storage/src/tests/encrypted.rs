//! Each engine on an encrypted disk that fails.

use std::collections::BTreeMap;

use engine_base::disk::{
    DeferringDisk, Disk, EncryptedDisk, EncryptionKey, Entropy, ErrorKind, File, KeyError, rotate_key,
};
use engine_testing::faulty::{Fault, FaultyDisk, Random};

use super::*;

type Map = BTreeMap<Vec<u8>, Vec<u8>>;
type Store = AnyStorage<EncryptedDisk<FaultyDisk>>;

const ENGINES: [Engine; 3] = [Engine::BitCask, Engine::BTree, Engine::Lsm];
const MARKER: &[u8] = b"<marker>";

fn key(byte: u8) -> EncryptionKey {
    EncryptionKey::from_bytes([byte; 32])
}

fn unlock(disk: &FaultyDisk, byte: u8, random: &mut Random) -> Result<EncryptedDisk<FaultyDisk>, disk::Error> {
    EncryptedDisk::with_key(disk.clone(), &key(byte), Entropy::predictable(random.next()))
}

/// The sizes are so small that a few batches cause checkpoints and compactions.
fn open(disk: &FaultyDisk, engine: Engine, random: &mut Random) -> Result<Store, Error> {
    let disk = unlock(disk, 1, random)?;
    Ok(if engine == Engine::BitCask {
        AnyStorage::BitCask(BitCask::open(disk, "store", busy())?)
    } else if engine == Engine::BTree {
        let options = BTreeOptions { page_size: 512, memory: 0, log_bytes: 4000, ..BTreeOptions::default() };
        AnyStorage::BTree(BTree::open(disk, "store", options)?)
    } else {
        let sizes = LsmOptions { memtable_bytes: 1500, block_bytes: 200, table_bytes: 1000, ..LsmOptions::default() };
        AnyStorage::Lsm(Lsm::open(disk, "store", LsmOptions { compression: Compression::None, ..sizes })?)
    })
}

fn all(store: &Store) -> Result<Map, Error> {
    store.scan((Bound::Unbounded, Bound::Unbounded)).collect()
}

/// Applies batches until one fails. `possible` has the state after each, from the last one that is durable for certain.
fn run(store: &mut Store, possible: &mut Vec<Map>, random: &mut Random, batches: usize) -> Result<(), Error> {
    for number in 1..=batches {
        let (mut batch, mut map) = (Batch::default(), possible.last().expect("never empty").clone());
        for _ in 0..2 {
            let key = [MARKER, &[random.next() as u8 % 12]].concat();
            let value = [MARKER, &random.next().to_be_bytes()].concat().repeat(random.next() as usize % 25);
            batch.set(key.clone(), value.clone());
            map.insert(key, value);
        }
        possible.push(map);
        store.apply(batch)?;
        if number % 2 == 0 {
            store.flush()?;
            possible.drain(..possible.len() - 1);
        }
        store.compact_step()?;
    }
    Ok(())
}

fn recovered(disk: &FaultyDisk, engine: Engine, possible: &[Map], random: &mut Random) -> (Store, Map) {
    let store = open(disk, engine, random).unwrap_or_else(|error| panic!("{engine:?}: {error}"));
    let found = all(&store).unwrap();
    assert!(possible.contains(&found), "{engine:?}: neither durable nor a prefix");
    (store, found)
}

fn files(disk: &FaultyDisk) -> Vec<(String, Vec<u8>)> {
    let paths = disk.list("store").unwrap_or_default().into_iter().map(|name| format!("store/{name}"));
    paths.map(|path| (path.clone(), disk.bytes(&path).unwrap())).collect()
}

fn assert_no_marker(disk: &FaultyDisk) {
    for (path, bytes) in files(disk) {
        assert!(!bytes.windows(MARKER.len()).any(|window| window == MARKER), "{path} shows the marker");
    }
}

#[test]
fn power_is_lost_at_every_operation_and_again_in_recovery() {
    for (engine, seed) in ENGINES.into_iter().flat_map(|engine| (0..effort::scaled(20)).map(move |seed| (engine, seed)))
    {
        let random = &mut Random(seed);
        for at in 0.. {
            let (disk, mut possible) = (FaultyDisk::default(), vec![Map::new()]);
            disk.fault_at(at, Fault::PowerLoss);
            let result =
                open(&disk, engine, random).and_then(|mut store| run(&mut store, &mut possible, &mut Random(seed), 12));
            if disk.operations() <= at {
                result.unwrap();
                assert!(at > 40, "only {at} operations");
                assert_no_marker(&disk);
                break;
            }
            disk.lose_power(random);
            disk.fault_at(random.next() as usize % 60, Fault::PowerLoss);
            drop(open(&disk, engine, random));
            disk.lose_power(random);
            let (mut store, found) = recovered(&disk, engine, &possible, random);
            let mut possible = vec![found];
            run(&mut store, &mut possible, random, 3).unwrap();
            drop(store);
            disk.lose_power(random);
            recovered(&disk, engine, &possible, random);
        }
    }
}

/// With `TEST_EFFORT=100`, no recovery is left out.
#[test]
fn power_is_lost_at_every_operation_of_every_recovery() {
    let (random, stride) = (&mut Random(7), 100_usize.div_ceil(effort::scaled(100)));
    for engine in ENGINES {
        for first in (0..).step_by(stride) {
            let (crashed, mut possible) = (FaultyDisk::default(), vec![Map::new()]);
            crashed.fault_at(first, Fault::PowerLoss);
            let result =
                open(&crashed, engine, random).and_then(|mut store| run(&mut store, &mut possible, &mut Random(0), 12));
            let Err(error) = result else {
                assert!(first > 40, "only {first} operations");
                break;
            };
            assert!(crashed.is_powerless(), "{engine:?}: {error}");
            crashed.lose_power(random);
            for second in 0.. {
                let disk = crashed.fork();
                disk.fault_at(second, Fault::PowerLoss);
                let Err(error) = open(&disk, engine, random) else { break };
                assert!(disk.is_powerless(), "{engine:?}: {error}");
                disk.lose_power(random);
                recovered(&disk, engine, &possible, random);
            }
        }
    }
}

#[test]
fn a_full_disk_leaves_a_store_as_it_was() {
    for engine in ENGINES {
        let random = &mut Random(1);
        for _ in 0..effort::scaled(400) {
            let (disk, mut possible) = (FaultyDisk::default(), vec![Map::new()]);
            let mut store = open(&disk, engine, random).unwrap();
            run(&mut store, &mut possible, random, 2).unwrap();
            disk.limit_space(random.next() as usize % 3000);
            if let Err(error) = run(&mut store, &mut possible, random, 30) {
                assert!(error.is_full(), "{error}");
            }
            drop(store);
            disk.lose_power(random);
            recovered(&disk, engine, &possible, random);
        }
    }
}

#[test]
fn a_flipped_bit_is_a_loss_that_names_its_file_or_does_no_harm() {
    for engine in ENGINES {
        let (disk, mut possible, random) = (FaultyDisk::default(), vec![Map::new()], &mut Random(2));
        run(&mut open(&disk, engine, random).unwrap(), &mut possible, random, 6).unwrap();
        disk.restart_process();
        let mut losses = 0;
        for (path, bytes) in files(&disk) {
            for at in (100..bytes.len()).step_by(512).take(40) {
                let (damaged, mut bytes) = (disk.fork(), bytes.clone());
                bytes[at] ^= 1;
                damaged.put(&path, &bytes);
                match open(&damaged, engine, random).and_then(|store| all(&store)) {
                    Ok(found) => assert_eq!(found, possible[0], "{path}, byte {at}"),
                    Err(error) => {
                        assert!(error.is_loss() && error.to_string().contains(&path), "{path}: {error}");
                        losses += 1;
                    }
                }
                // A B+ tree writes a note about damage.
                assert_no_marker(&damaged);
            }
        }
        assert!(losses > 2, "{engine:?}");
    }
}

#[test]
fn a_first_sector_of_another_file_does_not_empty_a_log() {
    let (disk, random) = (FaultyDisk::default(), &mut Random(6));
    let open = |random: &mut Random| {
        Lsm::open(DeferringDisk::dry_run(unlock(&disk, 1, random).unwrap()), "store", LsmOptions::default())
    };
    let mut store = Lsm::open(unlock(&disk, 1, random).unwrap(), "store", LsmOptions::default()).unwrap();
    for key in 0..4 {
        let mut batch = Batch::default();
        batch.set(vec![key], vec![key; 500]);
        store.apply(batch).and_then(|()| store.flush()).unwrap();
    }
    drop(store);
    assert_eq!(open(random).unwrap().scan((Bound::Unbounded, Bound::Unbounded)).count(), 4);
    unlock(&disk, 1, random).unwrap().open("other").unwrap().write_at(&[1; 500], 0).unwrap();
    let (path, mut log) = files(&disk).into_iter().find(|(path, _)| path.contains("wal")).unwrap();
    log[..512].copy_from_slice(&disk.bytes("other").unwrap()[..512]);
    disk.put(&path, &log);
    assert!(matches!(open(random), Err(Error::Corrupt { path: named, offset: 0, .. }) if named == path));
}

#[test]
fn a_write_never_seals_what_it_could_not_read() {
    let (disk, random) = (FaultyDisk::default(), &mut Random(3));
    let file = unlock(&disk, 1, random).unwrap().open("a").unwrap();
    file.write_at(&[1; 2000], 0).unwrap();
    let before = disk.bytes("a");
    disk.fail(Some(("read", ErrorKind::Io)));
    assert!(matches!(file.write_at(&[2; 10], 500).map_err(Error::from), Err(Error::Unreadable(_))));
    assert_eq!(disk.bytes("a"), before);
}

#[test]
fn a_rotation_that_is_interrupted_leaves_the_old_key_or_the_new_one() {
    let (before, random) = (FaultyDisk::default(), &mut Random(4));
    let file = unlock(&before, 1, random).unwrap().open("a").unwrap();
    file.write_at(b"data", 0).and_then(|()| file.sync()).and_then(|()| before.sync_dir("")).unwrap();
    before.restart_process();
    let opens = |disk: &FaultyDisk, byte| match unlock(disk, byte, &mut Random(5)) {
        Ok(disk) => {
            let mut data = [0; 4];
            disk.open("a").unwrap().read_at(&mut data, 0).unwrap();
            &data == b"data"
        }
        Err(error) => {
            assert_eq!(error.kind, ErrorKind::Key(KeyError::Wrong));
            false
        }
    };
    for at in (0..30).cycle().take(600) {
        let disk = before.fork();
        disk.fault_at(at, Fault::PowerLoss);
        let rotated = rotate_key(&disk, &key(1), &key(2), &Entropy::predictable(random.next()));
        assert!(rotated.is_ok() || at < 29, "the faults do not reach the end of a rotation");
        disk.lose_power(random);
        assert_ne!(opens(&disk, 1), opens(&disk, 2));
        assert!(rotated.is_err() || opens(&disk, 2));
        rotate_key(&disk, &key(1), &key(2), &Entropy::predictable(random.next())).unwrap();
        assert!(opens(&disk, 2));
    }
}
