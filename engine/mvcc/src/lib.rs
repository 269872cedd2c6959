//! Multi-version concurrency control in which **a version is a log position**. The writes of the Raft entry at index
//! `v` become versions `v` of their keys. A snapshot is a log index, and a read at `v` sees the newest version of each
//! key up to `v`.
//!
//! Validation is optimistic: a transaction buffers its writes, and its commit fails if another one has changed what it
//! wrote, or read under validation, since its snapshot (first committer wins).
//!
//! The large generic functions are `#[inline(never)]`. Later crates then use the instances that `engine` has, and compile none.

#[macro_use]
extern crate engine_base;
#[cfg(test)]
#[macro_use]
extern crate engine_testing;

mod checks;
mod claims;
mod cursor;
mod gap;
mod garbage;
mod layout;
pub mod locks;
mod occupancy;
mod overlay;
mod packed_keys;
mod parallel;
mod past;
mod reader;
mod reads;
mod recent;
mod scan;
#[doc(hidden)]
pub mod space;
mod spill;
mod stages;
mod store;
mod txn;
mod unlocked;
mod vacant;
mod view;
mod writes;

use std::borrow::Cow;
use std::cell::RefMut;
use std::ops::ControlFlow;
use std::sync::atomic::AtomicBool;

pub use claims::Claims;
#[doc(hidden)]
pub use claims::{Known, Mark, Obstacle};
#[doc(hidden)]
pub use occupancy::Occupancy;
#[doc(hidden)]
pub use overlay::{with_writers, without_writes};
#[doc(hidden)]
pub use packed_keys::PackedKeys;
#[doc(hidden)]
pub use parallel::{Parallel, StoreWorkers};
pub use past::Past;
#[doc(hidden)]
pub use spill::SpillId;
#[doc(hidden)]
pub use stages::{Ending, OpenStage, Stage, StageId};
pub use store::Store;
#[doc(hidden)]
pub use store::{Checksum, ChecksumScan, Count, Era, Export, Head, Outgoing, Part, Stored, Written};
#[doc(hidden)]
pub use txn::effect::Effect;
pub use txn::{Commit, Conflict, Txn};
#[doc(hidden)]
pub use unlocked::UnlockedReads;
pub use view::View;

pub use engine_storage::Lent;
use engine_storage::{self as storage, KeyRange, Packed, Pair};

/// The position of a commit: the index of the Raft entry that wrote a version. 0 is before the first commit.
pub type Version = u64;

/// The time of a commit. This module only compares times; its callers use milliseconds since 1970. 0 is before every
/// commit.
pub type Time = u64;

/// Why a transaction reads a key. This decides whether its commit validates the read.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Read {
    /// The schema. Always validated, so that no transaction commits against a schema that has changed.
    Schema,
    /// A constraint, such as a probe for a unique key. Always validated, so that concurrent transactions cannot break
    /// it.
    Constraint,
    /// Rows. Validated under [`Isolation::Serializable`] only.
    Data,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, serde::Serialize, serde::Deserialize)]
pub enum Isolation {
    /// Each statement reads at its own snapshot. Writes of earlier statements are still validated.
    ReadCommitted,
    /// All statements read at one snapshot, and the first committer wins. Write skew is possible.
    #[default]
    Snapshot,
    /// Every read is validated at commit.
    Serializable,
}

/// The first byte of the keys of rows and index entries. A commit that changes no others leaves the schema as it is.
pub const ROWS: u8 = 2;

/// What a write makes of a key: a new value, or `None` if it removes the key.
type Change = Option<Vec<u8>>;

pub type Scan<'a> = Box<dyn DoubleEndedIterator<Item = Result<Pair, Error>> + 'a>;

/// Takes the number of a key in a list, and its pair.
pub type TakePair<'a> = &'a mut dyn FnMut(usize, Lent<'_>);

/// Reads visible pairs one after the other. Each is lent until the next call, which is cheaper than a [`Scan`] with a
/// copy of each.
pub trait Cursor {
    /// The next key and its value. Without `with_key` the key is left empty, which saves decoding it.
    fn next(&mut self, with_key: bool) -> Result<Option<Lent<'_>>, Error>;

    /// Passes the next pairs to `take` until it breaks, or until the range ends. Cheaper than as many calls of
    /// [`Cursor::next`].
    fn each(
        &mut self,
        with_key: bool,
        take: &mut dyn FnMut(Lent<'_>) -> ControlFlow<()>,
    ) -> Result<ControlFlow<()>, Error> {
        while let Some(pair) = self.next(with_key)? {
            if take(pair).is_break() {
                return Ok(ControlFlow::Break(()));
            }
        }
        Ok(ControlFlow::Continue(()))
    }
}

/// Identifies the contents of a store at a position. Two snapshots are equal if they are of the same store and
/// position, and then they hold the same data.
#[derive(Clone, Copy, Debug)]
pub struct Snapshot {
    /// The number of the store, which no other one in the process has.
    store: u64,
    position: Version,
    /// An earlier position with the same schema, or this one.
    schema: Version,
}

impl Snapshot {
    /// Whether both certainly have the same schema.
    pub fn has_schema_of(&self, other: &Self) -> bool {
        self.schema == other.schema && self.store == other.store
    }
}

impl PartialEq for Snapshot {
    fn eq(&self, other: &Self) -> bool {
        self.position == other.position && self.store == other.store
    }
}

impl Eq for Snapshot {}

/// A point in a transaction's writes to roll back to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Savepoint(usize, usize);

impl Savepoint {
    /// The number of the next write. A transaction numbers its writes from 0.
    #[doc(hidden)]
    pub fn writes(self) -> usize {
        self.0
    }
}

/// A unique number for a row: the transaction's snapshot, its count of numbers, and its identity. No two transactions
/// at the same snapshot have the same identity.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct RowNumber {
    pub snapshot: Version,
    /// How many numbers the transaction had given out before.
    pub count: u64,
    /// The client, and the client's number of the transaction.
    pub transaction: (u64, u64),
}

/// For each key, its value at a snapshot and its latest one.
pub type Changes = std::collections::BTreeMap<Vec<u8>, [Option<Vec<u8>>; 2]>;

/// The latest state of a store, for a transaction that reads an earlier one.
pub trait Present {
    /// The pairs in a range, all from one state.
    fn pairs(&self, range: &KeyRange) -> Result<Vec<Pair>, Error>;
    /// The keys in a range that no longer have the value of the transaction's snapshot. Its own writes do not count.
    fn changes(&self, range: &KeyRange) -> Result<Changes, Error>;
}

/// A running transaction, as the SQL layer sees it: a consistent snapshot, with the transaction's own writes on top.
pub trait Transaction {
    /// The transaction's own last write of the key, or else its value in the snapshot. `read` says what the caller needs it
    /// for, which decides whether the commit validates it.
    fn get(&self, key: &[u8], read: Read) -> Result<Option<Vec<u8>>, Error>;
    /// Like [`Transaction::get`], but borrows a value that is in memory.
    fn read(&self, key: &[u8], read: Read) -> Result<Option<Cow<'_, [u8]>>, Error> {
        Ok(self.get(key, read)?.map(Cow::Owned))
    }
    /// Like [`Transaction::get`], but replaces the content of `value`. Returns false if the key is not there.
    fn read_to(&self, value: &mut Vec<u8>, key: &[u8], read: Read) -> Result<bool, Error> {
        let found = self.read(key, read)?;
        value.clear();
        value.extend_from_slice(found.as_deref().unwrap_or_default());
        Ok(found.is_some())
    }
    /// Whether a key is there, for a constraint. The caller writes a missing key, or does not depend on it. A transaction with
    /// locks then lets others change the value.
    fn exists(&self, key: &[u8]) -> Result<bool, Error> {
        Ok(self.read(key, Read::Constraint)?.is_some())
    }
    /// The locks that the transaction needs. `None` if it takes none.
    fn claims(&self) -> Option<RefMut<'_, Claims>> {
        None
    }
    /// Passes the pairs of the keys that are there to `take`, in the order of the list. `take` must not use the transaction.
    /// Cheaper than as many single reads.
    fn read_all(&self, keys: &Packed, read: Read, take: TakePair<'_>) -> Result<(), Error> {
        read_each(self, keys, read, take)
    }
    /// Scans a range, with the transaction's own writes. The iterator goes both ways.
    fn scan(&self, range: KeyRange, read: Read) -> Result<Scan<'_>, Error>;
    /// Like [`Transaction::scan`], but in one direction and without copies.
    fn cursor(&self, range: KeyRange, reverse: bool, read: Read) -> Result<Box<dyn Cursor + '_>, Error> {
        Ok(Box::new(cursor::Pairs::new(self.scan(range, read)?, reverse)))
    }
    /// Buffers a write. Fails in a read-only transaction.
    fn set(&mut self, key: Vec<u8>, value: Vec<u8>) -> Result<(), Error>;
    /// Buffers a removal. Fails in a read-only transaction.
    fn delete(&mut self, key: Vec<u8>) -> Result<(), Error>;
    /// Lets even a read-only transaction write the keys with the prefix of a table. Nobody else may use that table, because the reads
    /// of such a transaction are not validated.
    #[doc(hidden)]
    fn declare_private(&self, _table: &[u8]) {}
    /// Whether a write of the key fails with [`Error::ReadOnly`].
    #[doc(hidden)]
    fn refuses_write(&self, _key: &[u8]) -> bool {
        self.modes().1
    }
    /// Marks the present state of the transaction's writes.
    fn savepoint(&self) -> Savepoint;
    /// Undoes all writes since the savepoint. Recorded reads stay, because the caller has seen their results.
    fn rollback_to(&mut self, savepoint: Savepoint);
    /// The snapshot, if the transaction sees nothing else and its commit validates no reads. Two transactions with
    /// equal snapshots read the same, so a caller can reuse what it derived from an earlier one.
    fn snapshot(&self) -> Option<Snapshot> {
        None
    }
    /// The snapshot, if the transaction has written only rows. A caller that knows the schema of that snapshot need not read it
    /// again, but must name its keys to [`Transaction::rely_on`].
    fn schema(&self) -> Option<Snapshot> {
        self.snapshot()
    }
    /// Whether what was read of a table at another snapshot can stand for a read by this transaction: it certainly sees the same rows,
    /// and its commit validates no reads of them. `table` is the prefix of all its keys.
    #[doc(hidden)]
    fn may_reuse(&self, _table: &[u8], _read_at: &Snapshot) -> bool {
        false
    }
    /// Has the effects of a [`Read::Schema`] of the key.
    fn rely_on(&self, key: &[u8]) -> Result<(), Error> {
        self.read(key, Read::Schema).map(drop)
    }
    /// Whether writes move to the disk when they are many. A statement then saves memory by writing in parts.
    fn can_spill(&self) -> bool {
        false
    }
    /// The present figures of the storage.
    fn storage(&self) -> Result<storage::Report, Error>;
    /// `None` if the transaction runs on no store.
    #[doc(hidden)]
    fn occupancy(&self) -> Option<&dyn Occupancy> {
        None
    }
    /// The present counters of the storage, if the transaction runs on an LSM tree.
    fn lsm_use(&self) -> Option<storage::LsmUse>;
    /// What earlier statements have noted for later ones and for the commit. A rollback removes notes like writes.
    fn notes(&self) -> Cow<'_, [Vec<u8>]> {
        Cow::Borrowed(&[])
    }
    /// Adds to [`Transaction::notes`]. Returns false if the transaction keeps none.
    fn note(&mut self, _note: Vec<u8>) -> bool {
        false
    }
    /// Whether a note is the last of [`Transaction::notes`].
    #[doc(hidden)]
    fn is_last_note(&self, _note: &[u8]) -> bool {
        false
    }
    /// The bytes of memory that the transaction holds and cannot spill, roughly: its notes, its validated reads, the locks that do
    /// not escalate, and the writes of an overlay.
    #[doc(hidden)]
    fn collected(&self) -> usize {
        0
    }
    /// The latest value of a key without versions, such as the state of a sequence.
    fn meta(&self, key: &[u8]) -> Result<Option<Vec<u8>>, Error>;
    /// The latest state, if the transaction reads the past ([`Txn::in_the_past`]).
    fn present(&self) -> Option<&dyn Present> {
        None
    }
    /// The latest state, if the transaction keeps one snapshot, and the schema may have changed since.
    fn newer_schema(&self) -> Option<&dyn Present> {
        None
    }
    /// The isolation level, and whether the transaction is read-only.
    fn modes(&self) -> (Isolation, bool);
    /// The position at which the present statement reads, if the transaction runs on a store.
    fn snapshot_position(&self) -> Option<Version> {
        None
    }
    /// A flag that somebody sets to cancel the statements of the transaction.
    fn cancelled(&self) -> Option<&AtomicBool> {
        None
    }
    /// Lets the host do something else, as before each access to the store. Statements call it during other long work.
    fn pause(&self) {}
    /// A way to read on several threads, if the host has workers, and they would see what the transaction sees.
    #[doc(hidden)]
    fn parallel(&self) -> Option<Box<dyn Parallel + '_>> {
        None
    }
    /// A read-only view of the transaction as it was at a savepoint, without the writes since.
    fn past<'a>(&'a self, past: &'a mut Past) -> Box<dyn Transaction + 'a>;
    /// For a view of the [past](Transaction::past): the [number](Savepoint::writes) of the first write to a key that it hides.
    #[doc(hidden)]
    fn first_hidden_write(&self, _key: &[u8]) -> Result<Option<usize>, Error> {
        Ok(None)
    }
    /// Another way into the transaction, which can write while this one reads. Only an overlay has it.
    fn writer(&self) -> Option<Box<dyn Transaction + '_>> {
        None
    }
    /// A number for a row without a primary key. It is unique among all transactions, and greater than all that this
    /// one has given out before.
    fn fresh_row(&mut self) -> RowNumber;
}

/// [`Transaction::read_all`], key by key.
fn read_each(txn: &(impl Transaction + ?Sized), keys: &Packed, read: Read, take: TakePair<'_>) -> Result<(), Error> {
    let mut value = Vec::new();
    for (number, key) in keys.iter().enumerate() {
        if txn.read_to(&mut value, key, read)? {
            take(number, (key, &value));
        }
    }
    Ok(())
}

/// Why a read or a write in a transaction fails.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    #[error("cannot write in a read-only transaction")]
    ReadOnly,
    /// Garbage collection has removed versions that the snapshot needs.
    #[error("snapshot {snapshot} is too old: versions below {watermark} were garbage-collected")]
    SnapshotTooOld {
        snapshot: Version,
        /// The oldest readable position.
        watermark: Version,
    },
    /// The position is later than the last commit.
    #[error("version {version} is in the future: the latest is {latest}")]
    Future {
        version: Version,
        /// The position of the last commit.
        latest: Version,
    },
    /// Garbage collection has removed the position that the time stands for.
    #[error("the time is too old: positions below {watermark} were garbage-collected")]
    TimeTooOld {
        /// The oldest readable position.
        watermark: Version,
    },
    /// The store failed, and the process must stop.
    #[error(transparent)]
    Storage(#[from] storage::Error),
}

#[cfg(test)]
mod tests;
