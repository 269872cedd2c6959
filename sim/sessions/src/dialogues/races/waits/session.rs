//! The model of a session: its transaction, the locks that it was told it has, and its request without an answer.

use engine::mvcc::Version;
use engine::node::protocol::ClientId;
use engine::raft::{NodeId, Term};
use engine::sql::{Locking, SqlState};

use super::super::statement::Range;
use super::super::transaction::{Level, Transaction};
use super::command::{Command, Lock};

#[derive(Clone, Copy, Debug)]
pub struct Held {
    pub lock: Lock,
    /// The snapshot of its statement.
    pub snapshot: Version,
    /// The last commit, and the gateway's term, when the statement was answered.
    pub since: Version,
    pub term: Term,
    /// Whether the lock table was seen without it.
    pub is_lost: bool,
}

/// How many of each a transaction had at a savepoint.
#[derive(Clone, Copy, Default)]
pub struct Saved {
    pub locks: usize,
    pub reads: usize,
    /// The engine's own locks, including those that the model does not know.
    pub claims: usize,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Snapshot {
    /// Each statement takes one.
    Moving,
    /// The first query will take it.
    Awaited,
    /// The first query has failed, and an error does not name its snapshot.
    Unknown,
    At(Version),
}

pub struct Open {
    pub data: Transaction,
    pub began: Version,
    pub snapshot: Snapshot,
    /// Whether its writes take locks.
    pub is_locking: bool,
    /// Writes have locks for constraints too, which the model does not know.
    pub has_written: bool,
    pub has_failed: bool,
    pub locks: Vec<Held>,
    /// What it has read completely, with the snapshots.
    pub reads: Vec<(Range, Version)>,
    pub savepoints: Vec<Saved>,
}

impl Open {
    pub fn new(data: Transaction, began: Version, locking: Locking) -> Self {
        let snapshot = match (data.level, locking) {
            (Level::ReadCommitted, _) => Snapshot::Moving,
            (_, Locking::On) => Snapshot::Awaited,
            _ => Snapshot::At(began),
        };
        let is_locking = locking == Locking::On || (locking == Locking::ReadCommitted && snapshot == Snapshot::Moving);
        let (has_written, has_failed, locks, reads, savepoints) = Default::default();
        Self { data, began, snapshot, is_locking, has_written, has_failed, locks, reads, savepoints }
    }

    /// Gives up the locks since the last savepoint, or all. An error does that as well as ROLLBACK TO.
    pub fn release(&mut self) -> Saved {
        let saved = self.savepoints.last().copied().unwrap_or_default();
        self.locks.truncate(saved.locks);
        self.reads.truncate(saved.reads);
        saved
    }
}

#[derive(Debug)]
pub struct Pending {
    pub command: Command,
    /// The last commit when it was sent.
    pub sent: Version,
    /// The last commit that it has waited for, or `sent`.
    pub awaited: Version,
    /// The same, of those that have had a table to themselves.
    pub least_snapshot: Version,
    /// Whom it was seen to wait for, at the end of the last turn.
    pub blockers: Vec<ClientId>,
    /// Whether nothing else has happened since it was sent.
    pub is_alone: bool,
    pub is_cancelled: bool,
    pub committed: Option<Version>,
}

pub struct Session {
    pub client: ClientId,
    pub node: NodeId,
    pub connection: u64,
    pub requests: u64,
    pub transactions: u64,
    pub locking: Locking,
    /// The error with which its waits time out.
    pub timeout: Option<SqlState>,
    /// The tick of its last request or answer.
    pub active: u64,
    /// Whether a fault may have taken its locks since it last was outside a transaction.
    pub is_exposed: bool,
    /// Each as often as it was taken.
    pub advisory: Vec<Held>,
    pub open: Option<Open>,
    pub pending: Option<Pending>,
}

impl Session {
    pub fn held(&self) -> impl Iterator<Item = &Held> {
        self.open.iter().flat_map(|open| &open.locks).chain(&self.advisory)
    }

    pub fn excludes(&self, lock: Lock) -> bool {
        self.held().any(|held| !held.is_lost && held.lock.conflicts_with(lock))
    }
}
