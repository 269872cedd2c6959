//! No engine takes a loss of durable data for the effect of a crash, and none takes a crash for a loss.

use engine_base::disk::{Disk, EncryptedDisk};
use engine_testing::damage::{misdirected, rot, ruin, unlock};
use engine_testing::faulty::{Fault, FaultyDisk, Random};

use super::*;

type Store = AnyStorage<EncryptedDisk<FaultyDisk>>;

const DIR: &str = "store";
const BATCHES: u8 = 12;

#[derive(Clone, Copy, Debug)]
struct Setup {
    engine: Engine,
    is_encrypted: bool,
    compression: Compression,
}

fn setups() -> impl Iterator<Item = Setup> {
    let disks = Engine::BUILT_IN.iter().flat_map(|&engine| [(engine, false), (engine, true)]);
    disks.flat_map(|(engine, is_encrypted)| {
        [Compression::None, Compression::Lz4].map(|compression| Setup { engine, is_encrypted, compression })
    })
}

/// A B+ tree hashes these keys, and can put the first values into its heap. The later records share sectors.
fn pair(number: u8) -> Pair {
    let length = [5_000, 300].get(usize::from(number)).copied().unwrap_or(40);
    ([&[1, number], GROUP_END, b"row"].concat(), (0..length).map(|at| (at % 251) as u8 ^ number).collect())
}

fn write(store: &mut Store, (key, value): Pair) -> Result<(), Error> {
    store.apply(Batch { operations: vec![(key, Some(value))] })?;
    store.flush()
}

/// The files that have or can have data.
fn files(disk: &FaultyDisk) -> Vec<(String, Vec<u8>)> {
    let names = disk.list(DIR).unwrap().into_iter().filter(|name| name != "lock" && closed::label(name).is_none());
    names.map(|name| format!("{DIR}/{name}")).map(|path| (path.clone(), disk.bytes(&path).unwrap())).collect()
}

/// The newest log, which is the last file of each engine.
fn log(disk: &FaultyDisk) -> (String, Vec<u8>) {
    files(disk).pop().unwrap()
}

fn with_file(disk: &FaultyDisk, path: &str, bytes: &[u8]) -> FaultyDisk {
    let disk = disk.fork();
    disk.put(path, bytes);
    disk
}

impl Setup {
    fn open(self, disk: &FaultyDisk, random: &mut Random) -> Result<Store, Error> {
        let (disk, compression) = (unlock(disk, self.is_encrypted, random)?, self.compression);
        match self.engine {
            Engine::BTree => {
                let heap = compression != Compression::None;
                let options = BTreeOptions { page_size: 512, heap, compression, ..BTreeOptions::default() };
                BTree::open(disk, DIR, options).map(AnyStorage::BTree)
            }
            Engine::Lsm => {
                Lsm::open(disk, DIR, LsmOptions { compression, ..LsmOptions::default() }).map(AnyStorage::Lsm)
            }
            engine => AnyStorage::open(disk, DIR, engine),
        }
    }

    /// The disk of a process that was killed after its last flush.
    fn killed(self, random: &mut Random) -> FaultyDisk {
        let disk = FaultyDisk::default();
        let mut store = self.open(&disk, random).unwrap();
        (0..BATCHES).try_for_each(|number| write(&mut store, pair(number))).unwrap();
        disk
    }

    fn closed(self, random: &mut Random) -> FaultyDisk {
        let disk = self.killed(random);
        self.open(&disk, random).unwrap().close().unwrap();
        disk.crash(|| false);
        disk
    }

    fn read(self, disk: &FaultyDisk, random: &mut Random) -> Result<Vec<Pair>, Error> {
        self.open(disk, random)?.scan((Bound::Unbounded, Bound::Unbounded)).collect()
    }

    fn assert_refused(self, disk: &FaultyDisk, what: &str, random: &mut Random) {
        let before = files(disk);
        let error = self.open(disk, random).err().unwrap_or_else(|| panic!("{self:?} opens: {what}"));
        assert!(error.is_loss(), "{self:?}, {what}: {error}");
        assert!(files(disk) == before, "{self:?} changes its files: {what}");
    }

    /// Damages a file in many ways. Each must be reported, or leave all pairs as they were.
    fn assert_no_silent_loss(self, disk: &FaultyDisk, path: &str, damage: impl Fn(&mut [u8], &mut Random)) {
        for seed in 0..effort::scaled(1_000) {
            let (mut bytes, random) = (disk.bytes(path).unwrap(), &mut Random(seed));
            damage(&mut bytes, random);
            match self.read(&with_file(disk, path, &bytes), random) {
                Ok(found) => assert!(found.into_iter().eq((0..BATCHES).map(pair)), "{self:?}, {path}, seed {seed}"),
                Err(error) => assert!(error.is_loss(), "{self:?}, {path}, seed {seed}: {error}"),
            }
        }
    }
}

#[test]
fn a_closed_store_with_a_shortened_file_is_refused_even_without_its_marker() {
    let random = &mut Random(1);
    for setup in setups() {
        let disk = setup.closed(random);
        closed::unmark(&disk, DIR).unwrap();
        for (path, bytes) in files(&disk) {
            let is_boundary = |at: usize| {
                at.is_multiple_of(512)
                    || [b"OBR1", b"OPR1", b"OLR1"].iter().any(|magic| bytes[at..].starts_with(*magic))
            };
            for length in
                (0..bytes.len()).filter(|&at| is_boundary(at) || [bytes.len() / 2, bytes.len() - 1].contains(&at))
            {
                setup.assert_refused(
                    &with_file(&disk, &path, &bytes[..length]),
                    &format!("{path} has {length} bytes"),
                    random,
                );
            }
        }
    }
}

/// A failed sync can leave the note of a close in the page cache only, where the next process finds it.
#[test]
fn a_close_after_one_that_has_failed_protects_the_last_flush() {
    let random = &mut Random(8);
    for setup in setups() {
        let killed = setup.killed(random);
        for operation in 0.. {
            let disk = killed.fork();
            let mut store = setup.open(&disk, random).unwrap();
            disk.fault_at(disk.operations() + operation, Fault::ErrorThatDropsPages);
            drop(store.close());
            drop(store);
            if disk.hit().is_none() {
                break;
            }
            disk.restart_process();
            setup.open(&disk, random).unwrap().close().unwrap();
            disk.crash(|| false);
            for (path, bytes) in files(&disk).into_iter().filter(|(_, bytes)| !bytes.is_empty()) {
                let what = format!("operation {operation} of a close has failed, and {path} lacks its last byte");
                setup.assert_refused(&with_file(&disk, &path, &bytes[..bytes.len() - 1]), &what, random);
            }
        }
    }
}

#[test]
fn a_closed_store_with_missing_files_is_refused_until_it_is_set_aside() {
    let random = &mut Random(2);
    for setup in setups() {
        let whole = setup.closed(random);
        let paths: Vec<String> = files(&whole).into_iter().map(|(path, _)| path).collect();
        for missing in paths.chunks(1).chain([&paths[..]]) {
            let disk = whole.fork();
            missing.iter().try_for_each(|path| disk.remove(path)).unwrap();
            setup.assert_refused(&disk, &format!("{missing:?} are missing"), random);
            let files = unlock(&disk, setup.is_encrypted, random).unwrap();
            assert_eq!(AnyStorage::open_empty(files, DIR, Engine::Lsm).unwrap().engine(), Some(setup.engine));
            assert_eq!(setup.read(&disk, random), Ok(Vec::new()));
        }
    }
}

#[test]
fn no_damage_to_a_closed_store_is_silent() {
    for setup in setups() {
        let disk = setup.closed(&mut Random(3));
        for (path, _) in files(&disk).into_iter().filter(|(_, bytes)| !bytes.is_empty()) {
            setup.assert_no_silent_loss(&disk, &path, ruin);
        }
    }
}

#[test]
fn no_damage_before_the_last_flush_is_silent() {
    for setup in setups() {
        let disk = setup.killed(&mut Random(4));
        // The last record lies in the last two sectors.
        let (path, bytes) = log(&disk);
        let vouched = bytes.len() - if setup.is_encrypted { 1024 } else { 512 };
        setup.assert_no_silent_loss(&disk, &path, |bytes, random| ruin(&mut bytes[..vouched], random));
    }
}

#[test]
fn no_rot_in_an_encrypted_store_is_silent() {
    for setup in setups().filter(|setup| setup.is_encrypted) {
        let disk = setup.killed(&mut Random(5));
        for (path, _) in files(&disk) {
            setup.assert_no_silent_loss(&disk, &path, rot);
        }
    }
}

#[test]
fn rot_in_the_only_block_of_an_encrypted_log_is_reported() {
    let setup = Setup { engine: Engine::Lsm, is_encrypted: true, compression: Compression::None };
    let (disk, random) = (FaultyDisk::default(), &mut Random(6));
    write(&mut setup.open(&disk, random).unwrap(), pair(2)).unwrap();
    let (path, mut bytes) = log(&disk);
    assert_eq!(bytes.len(), 512);
    bytes[1] ^= 3;
    bytes[100] ^= 1;
    setup.assert_refused(&with_file(&disk, &path, &bytes), "rot", random);
}

#[test]
fn a_last_write_that_lands_on_synced_records_is_reported() {
    let random = &mut Random(7);
    for setup in setups() {
        let disk = setup.killed(random);
        let (path, before) = log(&disk);
        let noise = (0..1_500).map(|_| random.next() as u8).collect();
        write(&mut setup.open(&disk, random).unwrap(), (vec![9], noise)).unwrap();
        let bytes = misdirected(&before, &disk.bytes(&path).unwrap());
        setup.assert_refused(&with_file(&disk, &path, &bytes), "a misdirected write", random);
    }
}

#[test]
fn a_power_loss_while_a_store_is_closed_or_used_again_is_no_damage() {
    let random = &mut Random(8);
    for setup in setups() {
        let killed = setup.killed(random);
        for at in 0.. {
            let disk = killed.fork();
            let (mut store, mut flushed) = (setup.open(&disk, random).unwrap(), BATCHES);
            disk.fault_at(disk.operations() + at, Fault::PowerLoss);
            let result = (0..2).try_for_each(|_| {
                store.close()?;
                write(&mut store, pair(flushed)).map(|()| flushed += 1)
            });
            drop(store);
            for _ in 0..effort::scaled(60) {
                let disk = disk.fork();
                disk.lose_power(random);
                let found =
                    setup.read(&disk, random).unwrap_or_else(|error| panic!("{setup:?}, operation {at}: {error}"));
                assert!([flushed, flushed + 1].map(|count| (0..count).map(pair).collect::<Vec<_>>()).contains(&found));
            }
            if result.is_ok() {
                break;
            }
            assert!(disk.is_powerless(), "{setup:?}: {result:?}");
        }
    }
}

#[test]
fn many_short_sessions_leave_an_lsm_tree_few_tables() {
    let setup = Setup { engine: Engine::Lsm, is_encrypted: false, compression: Compression::None };
    let (disk, random) = (FaultyDisk::default(), &mut Random(9));
    for number in 0..200 {
        let mut store = setup.open(&disk, random).unwrap();
        write(&mut store, pair(number)).and_then(|()| store.close()).unwrap();
        assert!(files(&disk).len() < 40, "after {number} sessions");
    }
}

#[test]
fn the_stored_samples_of_a_shutdown_are_read() {
    let disk = FaultyDisk::default();
    drop(BTree::open(disk.clone(), DIR, BTreeOptions::default()).unwrap());
    let mut data = disk.bytes("store/data").unwrap();
    data[20..36].copy_from_slice(&[0, 0, 0, 0, 0, 0, 0, 101, 0, 0, 0, 4, 45, 106, 250, 75]);
    disk.put("store/data", &data);
    let error = BTree::open(disk.clone(), DIR, BTreeOptions::default()).err().unwrap();
    assert!(error.to_string().contains("the log had 100 more bytes when the store was closed"), "{error}");
    disk.put("other/closed.lsm", &[]);
    assert_eq!(Engine::of(&disk, "other"), Ok(Some(Engine::Lsm)));
}
