//! Tests a storage engine on a disk that fails.
//!
//! A run opens the [`Engine`] several times on one disk. In each of these *lives*, it commits transactions, reads keys and
//! scans ranges, and compares each answer with a map. A life ends with a shutdown, an error, a kill or a power loss. The
//! next one must find the state after the last durable commit, or after a later commit.

mod model;
mod operation;
mod run;
mod system;

use std::ops::Range;
use std::process::ExitCode;

use clap::ValueEnum;
use serde::{Deserialize, Serialize};
use sim_core::command::Branching;

use crate::overrides::Overrides;
use crate::{Disk, Failure, Result, cli, testing};
use system::Storage;

/// A key and its value.
pub type Pair = (Vec<u8>, Vec<u8>);

/// A key and its new value. `None` deletes the key, which may be missing already.
pub type Write = (Vec<u8>, Option<Vec<u8>>);

/// The adapter of an ordered key-value store. An error ends the life of the engine, and fails the run unless a fault
/// has come before it. The engine shuts down by being dropped.
pub trait Engine: Sized + 'static {
    /// The faults that the engine promises to survive.
    const FAULTS: &'static [Fault] = &[Fault::Kill, Fault::PowerLoss];

    /// The longest value that the workload may write, in bytes.
    const MAX_VALUE_BYTES: u16 = u16::MAX;

    /// Creates the store if the disk is empty, and recovers it otherwise.
    fn open(disk: Disk) -> Result<Self>;

    /// Applies the writes in their order, all or none. If `durable`, they and all earlier ones must survive any crash
    /// once this has returned.
    fn commit(&mut self, writes: &[Write], durable: bool) -> Result;

    /// The value after all commits so far, durable or not. `None` if the key is missing.
    fn get(&mut self, key: &[u8]) -> Result<Option<Vec<u8>>>;

    /// The pairs with `from <= key < to`, in the order of their keys. `from` is always less than `to`.
    fn scan(&mut self, from: &[u8], to: &[u8]) -> Result<Vec<Pair>>;

    /// Does work that changes no pair, such as a compaction or a checkpoint.
    fn maintain(&mut self) -> Result {
        Ok(())
    }
}

/// A kind of faults.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ValueEnum)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum Fault {
    /// The process ends between two calls, and the page cache stays
    Kill,
    /// What was not synced is kept, lost or torn, also during recovery
    PowerLoss,
    /// Reads, writes and syncs fail
    DiskErrors,
    /// A failed sync drops its pages, and later syncs do not write them
    DroppedPages,
    /// Space runs out
    FullDisk,
    /// A read returns a flipped bit, or another place of the file
    WrongReads,
    /// After a power loss, a file that grew shows blocks of a removed file
    OldBlocks,
    /// Durable data is destroyed. The engine may then fail or lose its latest commits, but must invent nothing
    Damage,
}

/// The whole command line. Return its result from your own `main`.
pub fn main<E: Engine>() -> ExitCode {
    cli::main::<Storage<E>, Fault>(
        |choices| Overrides::of(choices, E::FAULTS),
        Branching::Forks(sim_core::machine::Plan::forked),
    )
}

/// Plays these seeds, and panics with the report of the first one that fails.
#[track_caller]
pub fn test<E: Engine>(seeds: Range<u64>) {
    testing::test::<Storage<E>>(seeds);
}

/// Plays these seeds up to the first one that fails. A test can so prove that a known mistake is found.
#[must_use]
#[track_caller]
pub fn first_failure<E: Engine>(seeds: Range<u64>) -> Option<Failure> {
    testing::first_failure::<Storage<E>>(seeds)
}
