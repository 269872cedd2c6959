//! Kills a process that writes to a store on real files, again and again: `cargo run --release -p fuzz --example kill`.
//!
//! The child commits numbered transactions, and prints each number after its commit. Some transactions spill. The parent
//! sends SIGKILL at a random moment, which can be during recovery. It then checks the structure of the tree, and that the
//! pairs are exactly those after the last printed transaction or the next one. The page cache survives a kill, so this
//! does not test syncs; the simulated disk does.

#![expect(clippy::print_stdout, clippy::disallowed_methods, reason = "a program that waits for another one")]

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

use anyhow::{Result, ensure};
use clap::{Args, Parser};
use commands::Progress;
use engine::database::{Database, DatabaseOptions};
use engine::disk::{EncryptedDisk, EncryptionKey, OsDisk};
use engine::storage::{AnyStorage, BTree, BTreeOptions, Compression, GROUP_END, Lsm, LsmOptions};
use rand_core::Rng as _;
use scenarios::streams::stream;

/// Kills a writing process again and again, and checks its database.
#[derive(Parser)]
struct Arguments {
    #[arg(long, default_value_t = 1_000)]
    kills: u64,
    #[command(flatten)]
    kind: Kind,
    /// Where the files go [default: the directory for temporary files]
    #[arg(long)]
    dir: Option<PathBuf>,
    /// Be the process that writes to this directory
    #[arg(long, hide = true)]
    child: Option<PathBuf>,
}

#[derive(Args, Clone, Copy)]
struct Kind {
    /// Write to an LSM tree, and not to a B+ tree
    #[arg(long)]
    lsm: bool,
    /// Give the B+ tree a heap, and compress its values and its log
    #[arg(long, conflicts_with = "lsm")]
    heap: bool,
    /// Write keys that the B+ tree puts into its hash index
    #[arg(long, conflicts_with = "lsm")]
    hash: bool,
    /// Encrypt the files
    #[arg(long)]
    encrypted: bool,
}

/// The key with the number of the last transaction.
const LAST: &str = "last";

fn store(dir: &Path, kind: Kind) -> Result<AnyStorage<EncryptedDisk<OsDisk>>> {
    let key = kind.encrypted.then(|| EncryptionKey::from_bytes([1; 32]));
    let disk = EncryptedDisk::new(OsDisk::create(dir)?, key.as_ref())?;
    if kind.lsm {
        let mut options = LsmOptions::default();
        (options.memtable_bytes, options.table_bytes, options.cache_bytes) = (32 << 10, 32 << 10, 64 << 10);
        return Ok(AnyStorage::Lsm(Lsm::open(disk, "data", options)?));
    }
    let mut options = BTreeOptions { memory: 256 << 10, log_bytes: 1 << 20, ..BTreeOptions::default() };
    if kind.heap {
        (options.heap, options.compression) = (true, Compression::Lz4);
    }
    Ok(AnyStorage::BTree(BTree::open(disk, "data", options)?))
}

/// Opens the database. Also returns the number of its last transaction.
fn open(store: AnyStorage<EncryptedDisk<OsDisk>>) -> Result<(Database<AnyStorage<EncryptedDisk<OsDisk>>>, u64)> {
    let database = Database::on(store, DatabaseOptions { history: 3, ..DatabaseOptions::default() })?;
    let last = database.view(|keys| keys.get(LAST))?.unwrap_or(b"0".to_vec());
    Ok((database, String::from_utf8(last)?.parse()?))
}

/// The writes of a transaction.
fn writes(number: u64, hashes: bool) -> impl Iterator<Item = (Vec<u8>, Option<Vec<u8>>)> {
    let mut random = stream(number, "writes", 0);
    let writes = (0..1 << (random.next_u32() % 9)).map(move |_| {
        let (key, kind) = (random.next_u32() % 2_000, random.next_u32() % 100);
        let value = (kind < 70).then(|| match kind {
            0 => number.to_be_bytes().repeat(900),
            // Compression leaves enough of these for whole pages.
            1 => (0..random.next_u32() % 600).flat_map(|_| random.next_u64().to_be_bytes().repeat(3)).collect(),
            _ => number.to_be_bytes().repeat(kind as usize / 3),
        });
        let group = if hashes { [&(key / 4).to_be_bytes()[..], GROUP_END].concat() } else { Vec::new() };
        ([&group[..], &key.to_be_bytes()].concat(), value)
    });
    writes.chain([(LAST.into(), Some(number.to_string().into()))])
}

fn write(dir: &Path, kind: Kind) -> Result<()> {
    let knobs = [
        ("mvcc.write_buffer", 20_000),
        ("mvcc.spill_chunk", 5_000),
        ("database.collect_after", 100),
        ("btree.wide_value", 64),
    ];
    scenarios::knobs::apply(&knobs.map(|(name, value)| (name.to_owned(), value)).into());
    let (database, mut number) = open(store(dir, kind)?)?;
    loop {
        number += 1;
        database.update(|keys| {
            writes(number, kind.hash).try_for_each(|(key, value)| match value {
                Some(value) => keys.set(key, value),
                None => keys.remove(key),
            })
        })?;
        println!("{number}");
    }
}

/// Runs a child for a while. Returns the last number that it has printed.
fn kill_after(time: Duration, dir: &Path, kind: Kind) -> Result<Option<u64>> {
    let mut command = Command::new(std::env::current_exe()?);
    command
        .args(kind.lsm.then_some("--lsm"))
        .args(kind.heap.then_some("--heap"))
        .args(kind.hash.then_some("--hash"))
        .args(kind.encrypted.then_some("--encrypted"));
    let mut child = command.arg("--child").arg(dir).stdout(Stdio::piped()).spawn()?;
    std::thread::sleep(time);
    child.kill()?;
    let output = child.wait_with_output()?;
    ensure!(output.status.code().is_none(), "the child has ended by itself: {}", output.status);
    Ok(String::from_utf8(output.stdout)?.lines().last().map(str::parse).transpose()?)
}

fn main() -> Result<()> {
    let Arguments { kills, kind, dir, child } = Arguments::parse();
    if let Some(dir) = child {
        return write(&dir, kind);
    }
    let dir = tempfile::tempdir_in(dir.unwrap_or_else(std::env::temp_dir))?;
    let (mut random, progress) = (stream(0, "kills", 0), Progress::new(kills, "kills", None));
    let (mut model, mut checked, mut possible) = (BTreeMap::new(), 0, 0..=0);
    for kill in 1..=kills {
        possible = match kill_after(Duration::from_micros(random.next_u64() % 100_000), dir.path(), kind)? {
            Some(printed) => printed..=printed + 1,
            None => *possible.start()..=possible.end() + 1,
        };
        progress.advance(1);
        // Otherwise no child would have anything to recover.
        if kill < kills && random.next_u32().is_multiple_of(2) {
            continue;
        }
        let store = store(dir.path(), kind)?;
        match &store {
            AnyStorage::BTree(tree) => drop(tree.survey()?),
            AnyStorage::Lsm(tree) => tree.check()?,
            AnyStorage::Memory(_) | AnyStorage::BitCask(_) | AnyStorage::Plugin(_) => {
                unreachable!("`store` opens a tree")
            }
        }
        let (database, last) = open(store)?;
        ensure!(possible.contains(&last), "after kill {kill}, the last transaction is {last}, and not in {possible:?}");
        model.extend((checked + 1..=last).flat_map(|number| writes(number, kind.hash)));
        let found = database.view(|keys| keys.prefix("")?.collect::<Result<Vec<_>, _>>())?;
        let expected = model.iter().filter_map(|(key, value)| Some((key.clone(), value.clone()?)));
        ensure!(expected.eq(found), "after kill {kill}, the pairs are not those of transaction {last}");
        (checked, possible) = (last, last..=last);
    }
    ensure!(checked > 0, "no child has lived long enough to commit");
    println!("{kills} kills, {checked} transactions: none is lost, and none is there in part");
    Ok(())
}
