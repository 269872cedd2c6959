//! Locks, so that transactions wait for each other instead of failing at their commit.
//!
//! A [`Lock`] is a [`Mode`] on a key or on a range of keys. The [`Table`] grants locks in the order of the requests, and
//! finds deadlocks. It is plain data without threads or clocks: the leader of a cluster has one, and so does an embedded
//! database. A transaction that locks rows also locks their table in an intention mode (Gray et al., "Granularity of Locks
//! and Degrees of Consistency in a Shared Data Base", 1976).
//!
//! Locks do not replace the validation of commits, and are not stored. Of a key, this module knows only whether it is a table.

mod deadlock;
mod index;
mod key;
mod mode;
mod table;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

pub(crate) use index::{FEW, Index};
pub use key::Key;
pub use mode::Mode;
pub use table::Table;

/// A key that begins with this byte stands for a table.
#[doc(hidden)]
pub const TABLE: u8 = 1;

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Lock {
    pub key: Key,
    /// The first key behind a range that begins at `key`. `None` locks one key.
    pub end: Option<Key>,
    pub mode: Mode,
}

impl Lock {
    pub fn new(key: impl Into<Key>, mode: Mode) -> Self {
        Self { key: key.into(), end: None, mode }
    }

    pub fn covers(&self, key: &[u8]) -> bool {
        self.end.as_ref().map_or(*self.key == *key, |end| *self.key <= *key && *key < **end)
    }

    fn excludes_writers(&self) -> bool {
        self.key.first() == Some(&TABLE) && self.mode.conflicts_with(Mode::RowExclusive)
    }

    fn conflicts_with(&self, other: &Self) -> bool {
        self.mode.conflicts_with(other.mode) && (self.covers(&other.key) || other.covers(&self.key))
    }
}

/// A session that holds locks or waits for them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Owner {
    /// Tells the sessions of different gateways apart.
    pub link: u64,
    /// The number that `pg_backend_pid` returns.
    pub session: u64,
}

/// When a transaction began: its first snapshot, and a count of its gateway. The youngest transaction has the greatest.
pub type Began = (u64, u64);

/// What an owner asks of the table. Each request ends the wait for the one before.
///
/// The locks of a transaction are a list in the order of its statements. So a number says which of them a rollback keeps.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Request {
    Acquire(Wanted),
    /// Keeps the first `keep` locks of the transaction and adds `locks`, without a check and without an answer.
    Keep {
        keep: usize,
        locks: Vec<Lock>,
        /// Replaces the locks that outlive transactions.
        session: Option<Vec<Lock>>,
    },
    /// Asks for all locks, and for all who wait.
    List,
}

impl Request {
    /// Releases everything.
    pub const END: Self = Self::Keep { keep: 0, locks: Vec::new(), session: Some(Vec::new()) };
}

/// The locks of one statement. They are granted all at once. The owner keeps only the first `keep` of its other locks, also
/// while it waits.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Wanted {
    pub keep: usize,
    pub locks: Vec<Lock>,
    /// Those of `locks` for which the statement does not wait.
    pub at_once: BTreeSet<Lock>,
    /// How many locks of others the statement knows from earlier answers.
    pub known: usize,
    pub began: Began,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Answer {
    /// With a position that covers the commits of all who have had a table to themselves. An older snapshot is stale.
    Granted(u64),
    /// A lock that was wanted at once is in use. These are locks of others: all that conflict, and some next to them.
    Busy(Vec<Lock>),
    /// The owner is the youngest in a cycle. Each session waits for a lock of the next one. The owner comes first.
    Deadlock(Vec<(u64, Lock)>),
    Listed(Vec<Entry>),
}

/// A lock as [`Request::List`] shows it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Entry {
    pub owner: Owner,
    pub lock: Lock,
    /// For how many milliseconds the owner has waited. `None` if the lock is granted.
    pub waited_ms: Option<u64>,
    /// The owners that hold a conflicting lock, or have asked for one earlier.
    pub blockers: Vec<Owner>,
}
