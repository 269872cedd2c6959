//! Compares the B+ tree and the LSM tree with other embedded stores: `cargo bench -p bench --bench storage`.
//!
//! Each line shows one task at one size: the CPU time of the process for one key, kernel and background threads included, and
//! the bytes that were written for it. One ratio is that of the B+ tree's time to the better one of redb and SQLite, and the
//! other that of the LSM tree's time to fjall's. The last lines have the bytes on disk in the end, the write and
//! space amplification, and the peak memory of the process, which is that of a store if only one is selected. All
//! stores have the same memory for pages, and files in the same directory. They take ten turns with each task, in changing
//! order, so that a change in the speed of the machine meets all of them.
//!
//! `-- KEYS` sets the number of keys, and `-- DIR` where the files go. Any other word selects the stores whose names
//! contain it. The word `encrypted` adds an encrypted twin of the B+ tree and of the LSM tree, if they are selected.

#![expect(clippy::print_stdout, clippy::disallowed_methods, reason = "a report about files of the host")]

use std::cell::Cell;
use std::ops::Bound;
use std::path::{Path, PathBuf};

use bench::{Numbers, clock_seconds};
// Not through `engine`, which would link the SQL layer. In this program, the thin LTO of Rust 1.95 then grows
// `optimizer::normal::sorted` to 770,000 basic blocks, and takes more than 27 CPU minutes.
use engine_base::disk::{EncryptedDisk, EncryptionKey, OsDisk};
use engine_storage::{BTree, BTreeOptions, Batch, BitCask, BitCaskOptions, Lsm, LsmOptions, Storage};
use mimalloc::MiMalloc;
use redb::{Durability, ReadableDatabase, ReadableTable, TableDefinition};
use rustix::time::ClockId;

/// As in the command `orrery`.
#[global_allocator]
static ALLOCATOR: MiMalloc = MiMalloc;

type Result<T> = std::result::Result<T, Box<dyn std::error::Error>>;

/// The memory for pages of each store.
const MEMORY: usize = 64 << 20;

/// The bytes of a value.
const VALUE: usize = 100;

trait Peer {
    /// Sets keys in one transaction, durably if `sync` is set.
    fn write(&mut self, keys: &[u64], value: u8, sync: bool) -> Result<()>;
    fn read(&self, key: u64) -> Result<Option<u8>>;
    /// Reads up to `count` pairs from a key on, and returns how many there were.
    fn scan(&self, key: u64, count: usize) -> Result<usize>;
}

/// The bytes of a value, which no store can compress much.
fn value(key: u64, first: u8) -> [u8; VALUE] {
    let mut numbers = Numbers(key);
    let mut bytes = [0; VALUE];
    for pair in bytes.as_chunks_mut::<2>().0 {
        *pair = (numbers.below(1 << 16) as u16).to_le_bytes();
    }
    bytes[0] = first;
    bytes
}

/// A store of the engine.
struct Own<S>(S);

impl<S: Storage> Peer for Own<S> {
    fn write(&mut self, keys: &[u64], first: u8, sync: bool) -> Result<()> {
        let mut batch = Batch::default();
        for key in keys {
            batch.set(key.to_be_bytes().to_vec(), value(*key, first).to_vec());
        }
        self.0.apply(batch)?;
        if sync {
            self.0.flush()?;
        }
        Ok(())
    }

    fn read(&self, key: u64) -> Result<Option<u8>> {
        Ok(self.0.get(&key.to_be_bytes())?.map(|value| value[0]))
    }

    fn scan(&self, key: u64, count: usize) -> Result<usize> {
        let pairs = self.0.scan((Bound::Included(key.to_be_bytes().to_vec()), Bound::Unbounded));
        pairs.take(count).try_fold(0, |found, pair| Ok(found + usize::from(pair?.1.len() == VALUE)))
    }
}

const TABLE: TableDefinition<'_, &[u8], &[u8]> = TableDefinition::new("pairs");

impl Peer for redb::Database {
    fn write(&mut self, keys: &[u64], first: u8, sync: bool) -> Result<()> {
        let mut transaction = self.begin_write()?;
        transaction.set_durability(if sync { Durability::Immediate } else { Durability::None })?;
        let mut table = transaction.open_table(TABLE)?;
        for key in keys {
            table.insert(key.to_be_bytes().as_slice(), value(*key, first).as_slice())?;
        }
        drop(table);
        Ok(transaction.commit()?)
    }

    fn read(&self, key: u64) -> Result<Option<u8>> {
        let table = self.begin_read()?.open_table(TABLE)?;
        Ok(table.get(key.to_be_bytes().as_slice())?.map(|value| value.value()[0]))
    }

    fn scan(&self, key: u64, count: usize) -> Result<usize> {
        let table = self.begin_read()?.open_table(TABLE)?;
        let pairs = table.range(key.to_be_bytes().as_slice()..)?;
        pairs.take(count).try_fold(0, |found, pair| Ok(found + usize::from(pair?.1.value().len() == VALUE)))
    }
}

struct Fjall(fjall::Database, fjall::Keyspace);

impl Peer for Fjall {
    fn write(&mut self, keys: &[u64], first: u8, sync: bool) -> Result<()> {
        let mut batch = self.0.batch();
        for key in keys {
            batch.insert(&self.1, key.to_be_bytes(), value(*key, first));
        }
        batch.commit()?;
        if sync {
            self.0.persist(fjall::PersistMode::SyncAll)?;
        }
        Ok(())
    }

    fn read(&self, key: u64) -> Result<Option<u8>> {
        Ok(self.1.get(key.to_be_bytes())?.map(|value| value[0]))
    }

    fn scan(&self, key: u64, count: usize) -> Result<usize> {
        let pairs = self.1.range(key.to_be_bytes()..);
        pairs.take(count).try_fold(0, |found, pair| Ok(found + usize::from(pair.into_inner()?.1.len() == VALUE)))
    }
}

thread_local! {
    static SQLITE_SYNCS: Cell<Option<bool>> = const { Cell::new(None) };
}

impl Peer for rusqlite::Connection {
    fn write(&mut self, keys: &[u64], first: u8, sync: bool) -> Result<()> {
        let level = if sync { "FULL" } else { "OFF" };
        // Only when it changes, because parsing it would count as the time of a write.
        if SQLITE_SYNCS.replace(Some(sync)) != Some(sync) {
            self.execute_batch(&format!("PRAGMA synchronous = {level}"))?;
        }
        self.prepare_cached("BEGIN")?.execute([])?;
        let mut statement = self.prepare_cached("REPLACE INTO pairs VALUES (?1, ?2)")?;
        for key in keys {
            statement.execute((key.to_be_bytes(), value(*key, first)))?;
        }
        self.prepare_cached("COMMIT")?.execute([])?;
        Ok(())
    }

    fn read(&self, key: u64) -> Result<Option<u8>> {
        let mut statement = self.prepare_cached("SELECT value FROM pairs WHERE key = ?1")?;
        let mut rows = statement.query([key.to_be_bytes()])?;
        let Some(row) = rows.next()? else { return Ok(None) };
        Ok(Some(row.get_ref(0)?.as_blob()?[0]))
    }

    fn scan(&self, key: u64, count: usize) -> Result<usize> {
        let mut statement =
            self.prepare_cached("SELECT key, value FROM pairs WHERE key >= ?1 ORDER BY key LIMIT ?2")?;
        let mut rows = statement.query((key.to_be_bytes(), count as i64))?;
        let mut found = 0;
        while let Some(row) = rows.next()? {
            found += usize::from(row.get_ref(1)?.as_blob()?.len() == VALUE);
        }
        Ok(found)
    }
}

fn open(name: &str, path: &Path) -> Result<Box<dyn Peer>> {
    std::fs::create_dir_all(path)?;
    let key = name.ends_with("encrypted").then(|| EncryptionKey::from_bytes([1; 32]));
    let disk = || EncryptedDisk::new(OsDisk::create(path)?, key.as_ref());
    Ok(match name {
        "B+ tree" | "B+ encrypted" => {
            let options = BTreeOptions { memory: MEMORY, ..BTreeOptions::default() };
            Box::new(Own(BTree::open(disk()?, "data", options)?))
        }
        "LSM" | "LSM encrypted" => {
            let mut options = LsmOptions::default();
            options.cache_bytes = MEMORY;
            Box::new(Own(Lsm::open(disk()?, "data", options)?))
        }
        "BitCask" => Box::new(Own(BitCask::open(disk()?, "data", BitCaskOptions::default())?)),
        "redb" => Box::new(redb::Database::builder().set_cache_size(MEMORY).create(path.join("data"))?),
        "SQLite" => {
            let connection = rusqlite::Connection::open(path.join("data"))?;
            let memory = format!("PRAGMA cache_size = -{}", MEMORY >> 10);
            connection.execute_batch(&memory)?;
            connection.execute_batch(
                "PRAGMA journal_mode = WAL; CREATE TABLE pairs (key BLOB PRIMARY KEY, value BLOB) WITHOUT ROWID",
            )?;
            Box::new(connection)
        }
        "fjall" => {
            let database = fjall::Database::builder(path).cache_size(MEMORY as u64).open()?;
            let keyspace = database.keyspace("pairs", fjall::KeyspaceCreateOptions::default)?;
            Box::new(Fjall(database, keyspace))
        }
        _ => return Err(format!("there is no store {name}").into()),
    })
}

const PEERS: [&str; 6] = ["B+ tree", "redb", "SQLite", "LSM", "fjall", "BitCask"];

#[derive(Clone, Copy)]
enum Task {
    /// Inserts all keys in their order.
    Load,
    /// Sets keys, some in each transaction.
    Write {
        keys: Keys,
        each: u64,
        sync: bool,
    },
    Read,
    Scan,
    /// Reads a random key, and updates another one.
    Mix {
        sync: bool,
    },
}

#[derive(Clone, Copy)]
enum Keys {
    /// New keys behind all others.
    Sorted,
    /// New keys between the loaded ones.
    Random,
    /// Random ones of the loaded keys.
    Loaded,
}

/// The distance between two loaded keys, which leaves room for random inserts.
const GAP: u64 = 1 << 16;

const TURNS: u64 = 10;

fn tasks() -> Vec<(String, Task)> {
    let named = |name: &str, task| (name.to_owned(), task);
    let mut tasks =
        vec![named("load in order", Task::Load), named("point reads", Task::Read), named("scans of 100", Task::Scan)];
    for (sync, how) in [(false, ""), (true, ", synced")] {
        for (keys, what) in [(Keys::Sorted, "sorted inserts"), (Keys::Random, "random inserts")] {
            tasks.extend(
                [10_000, 100, 1].map(|each| (format!("{what}, {each} each{how}"), Task::Write { keys, each, sync })),
            );
        }
        tasks.push((format!("updates, 100 each{how}"), Task::Write { keys: Keys::Loaded, each: 100, sync }));
        tasks.push((format!("reads and updates in turn{how}"), Task::Mix { sync }));
    }
    tasks.push(named("point reads after that", Task::Read));
    tasks
}

impl Task {
    /// How many of the keys that it has touched it has written.
    fn writes(self, touched: u64) -> u64 {
        match self {
            Self::Load | Self::Write { .. } => touched,
            Self::Mix { .. } => touched / 2,
            Self::Read | Self::Scan => 0,
        }
    }

    /// Runs one turn of the task, and returns how many keys it has touched. `number` decides which keys and values.
    fn run(self, number: u8, turn: u64, peer: &mut dyn Peer, loaded: u64) -> Result<u64> {
        let mut numbers = Numbers(u64::from(number) * TURNS + turn);
        let all = match self {
            Self::Load => loaded,
            Self::Write { each: 1, sync: true, .. } | Self::Mix { sync: true } => 2_000,
            // With fewer keys, one checkpoint for the writes of the task before would decide the time of a task.
            Self::Scan | Self::Write { keys: Keys::Sorted, each: 100.., .. } => 1_000_000,
            _ => 100_000,
        };
        let part = all * turn / TURNS..all * (turn + 1) / TURNS;
        let count = part.end - part.start;
        match self {
            Self::Load => {
                let all: Vec<u64> = part.map(|at| at * GAP).collect();
                all.chunks(10_000).try_for_each(|some| peer.write(some, number, false))?;
            }
            Self::Write { keys, each, sync } => {
                for first in part.step_by(each as usize) {
                    let key = |at| match keys {
                        Keys::Sorted => loaded * GAP + (u64::from(number) << 32) + at,
                        Keys::Random => numbers.below(loaded) * GAP + 1 + numbers.below(GAP - 1),
                        Keys::Loaded => numbers.below(loaded) * GAP,
                    };
                    peer.write(&(first..first + each).map(key).collect::<Vec<_>>(), number, sync)?;
                }
            }
            Self::Read => {
                for _ in 0..count {
                    assert!(peer.read(numbers.below(loaded) * GAP)?.is_some());
                }
            }
            Self::Scan => {
                for _ in 0..count / 100 {
                    assert_eq!(peer.scan(numbers.below(loaded - 100) * GAP, 100)?, 100);
                }
            }
            Self::Mix { sync } => {
                for _ in 0..count / 2 {
                    assert!(peer.read(numbers.below(loaded) * GAP)?.is_some());
                    peer.write(&[numbers.below(loaded) * GAP], number, sync)?;
                }
            }
        }
        Ok(count)
    }
}

/// The CPU time of the process in seconds.
fn seconds() -> f64 {
    clock_seconds(ClockId::ProcessCPUTime)
}

/// Like [`seconds`], once the background threads are idle. Their work would count for the next store.
fn seconds_at_rest() -> f64 {
    loop {
        let before = seconds();
        std::thread::sleep(std::time::Duration::from_millis(20));
        if seconds() - before < 0.000_5 {
            return before;
        }
    }
}

/// A figure of the process, from a file of Linux.
fn figure(file: &str, name: &str) -> u64 {
    let figures = std::fs::read_to_string(file).unwrap_or_default();
    let line = figures.lines().find_map(|line| line.strip_prefix(name));
    line.and_then(|line| line.split_whitespace().next()?.parse().ok()).unwrap_or_default()
}

/// The bytes that the process has passed to the kernel to write.
fn written() -> u64 {
    figure("/proc/self/io", "wchar:")
}

/// More keys than any store has. SQLite takes the number as signed.
const EVERY_KEY: usize = i64::MAX as usize;

/// The bytes that the files below a path take on the disk.
fn size_of_files(path: &Path) -> Result<u64> {
    if !path.is_dir() {
        return Ok(std::os::unix::fs::MetadataExt::blocks(&path.metadata()?) * 512);
    }
    std::fs::read_dir(path)?.map(|entry| size_of_files(&entry?.path())).sum()
}

fn main() -> Result<()> {
    let (mut keys, mut directory, mut words) = (1_000_000, std::env::temp_dir(), Vec::<String>::new());
    for argument in std::env::args().skip(1).filter(|argument| argument != "--bench") {
        match argument.parse::<u64>() {
            Ok(number) => keys = number,
            Err(_) if Path::new(&argument).is_dir() => directory = PathBuf::from(argument),
            Err(_) => words.push(argument),
        }
    }
    let directory = tempfile::tempdir_in(directory)?;
    let encrypts = words.iter().any(|word| word == "encrypted");
    words.retain(|word| word != "encrypted");
    let chosen = |name: &&str| words.is_empty() || words.iter().any(|word| name.contains(word.as_str()));
    let mut names: Vec<&str> = PEERS.into_iter().filter(chosen).collect();
    for (plain, twin) in [("B+ tree", "B+ encrypted"), ("LSM", "LSM encrypted")] {
        if encrypts && names.contains(&plain) {
            names.push(twin);
        }
    }
    println!(
        "{keys} keys of 8 bytes, values of {VALUE} bytes; microseconds of CPU time and bytes written for each key"
    );
    print!("{:<34}", "");
    for name in &names {
        print!(" {name:>16}");
    }
    println!("  ratios");
    let mut peers = Vec::new();
    for (place, name) in names.iter().enumerate() {
        peers.push(open(name, &directory.path().join(place.to_string()))?);
    }
    // For each store, the bytes that it has written, and the pairs that it was given.
    let mut totals = vec![(0, 0); peers.len()];
    for (number, (task, run)) in (0..).zip(tasks()) {
        print!("{task:<34}");
        let (mut times, mut bytes, mut counts) = (vec![0.0; peers.len()], vec![0; peers.len()], vec![0; peers.len()]);
        for turn in 0..TURNS {
            for peer in (0..peers.len()).cycle().skip(turn as usize).take(peers.len()) {
                let (start, before) = (seconds(), written());
                counts[peer] += run.run(number, turn, &mut *peers[peer], keys)?;
                times[peer] += seconds_at_rest() - start;
                bytes[peer] += written() - before;
            }
        }
        for ((total, bytes), count) in totals.iter_mut().zip(&bytes).zip(&counts) {
            *total = (total.0 + bytes, total.1 + run.writes(*count));
        }
        for ((time, bytes), count) in times.iter().zip(bytes).zip(counts) {
            print!(" {:>9.2} {:>6}", time * 1e6 / count as f64, bytes / count);
        }
        let time = |name: &str| names.iter().position(|known| *known == name).map(|place| times[place]);
        if let (Some(own), Some(redb), Some(sqlite)) = (time("B+ tree"), time("redb"), time("SQLite")) {
            print!("  {:.2}", own / redb.min(sqlite));
        }
        if let (Some(own), Some(fjall)) = (time("LSM"), time("fjall")) {
            print!("  {:.2}", own / fjall);
        }
        println!();
    }
    let mut on_disk = Vec::new();
    for (place, peer) in peers.iter().enumerate() {
        on_disk
            .push(size_of_files(&directory.path().join(place.to_string()))? as f64 / peer.scan(0, EVERY_KEY)? as f64);
    }
    let pair = (size_of::<u64>() + VALUE) as f64;
    print_row("bytes on disk for each key", on_disk.iter().copied());
    print_row("space amplification", on_disk.iter().map(|bytes| bytes / pair));
    print_row("write amplification", totals.iter().map(|&(bytes, pairs)| bytes as f64 / pairs as f64 / pair));
    println!("peak memory of the process: {} MiB", figure("/proc/self/status", "VmHWM:") >> 10);
    Ok(())
}

fn print_row(name: &str, figures: impl Iterator<Item = f64>) {
    print!("{name:<34}");
    for figure in figures {
        print!(" {figure:>16.2}");
    }
    println!();
}
