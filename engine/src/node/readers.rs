//! Which positions the readers of a cluster still need.
//!
//! Each gateway reports its oldest snapshot to the leader, several times in an election timeout. A gateway without readers
//! reports its applied index, because its next reader begins there or later. So a report stays safe until the next one, however
//! late that is, except for new readers of the past.
//!
//! Nobody can hold the watermark for ever:
//!
//! - A gateway stops reporting a snapshot after [`Retention::reader_ticks`](super::Retention::reader_ticks).
//! - The leader forgets the report of a gateway that is silent. A new leader waits as long for the first reports.
//! - Between its statements, a transaction under READ COMMITTED moves to the newest snapshot.
//!
//! Reports are only advice. A reader that the watermark has passed fails, and never reads anything wrong.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::Error;
use super::gateway::Gateway;
use super::job::Place;
use super::peer_space::PeerSpace;
use super::session::{Session, Waiting};
use super::vacuum::Vacuum;
use crate::mvcc::{Store, Txn, Version};
use crate::raft::{Index, NodeId, Raft, Term};

/// After so many election timeouts without a report, the readers of a gateway no longer count.
const SILENCE: u64 = 10;

knob! {
    /// A transaction with more bytes of writes moves to a new snapshot less often, because that may validate all of them.
    SMALL = "node.renewed_writes", 64 << 10, at least 0
}

/// What a gateway tells the leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ReadersReport {
    /// The last entry that the gateway has applied.
    pub applied: Index,
    /// The oldest position that a reader needs; at most `applied`.
    pub oldest: Version,
    /// The least number of a transaction that is under way.
    pub oldest_transaction: Option<u64>,
    /// What its clients wait for.
    pub vacuum: Option<Vacuum>,
}

/// The positions that the readers of this gateway need, each with the tick since which a newer one exists.
#[derive(Default)]
pub(super) struct Holds(BTreeMap<Version, u64>);

impl Holds {
    /// Takes the positions that are needed now. Returns the oldest one that was not needed for too long.
    pub fn oldest(&mut self, needed: impl Iterator<Item = Version>, applied: Index, now: u64, limit: u64) -> Version {
        let since = |position| (position, self.0.get(&position).copied().unwrap_or(now));
        self.0 = needed.filter(|&position| position < applied).map(since).collect();
        self.0.iter().find(|(_, since)| now - **since < limit).map_or(applied, |(position, _)| *position)
    }
}

/// The reports that a leader has.
#[derive(Default)]
pub(super) struct Reports {
    /// With the tick of their arrival.
    by_node: BTreeMap<NodeId, (ReadersReport, u64)>,
    /// The term that the node leads, and since which tick.
    reign: (Term, u64),
}

impl Reports {
    pub fn note(&mut self, from: NodeId, report: ReadersReport, now: u64) {
        self.by_node.insert(from, (report, now));
    }

    /// The reports of the members that are neither silent nor stranded. `None` while a new leader waits for one.
    pub fn current(
        &mut self,
        raft: &Raft,
        now: u64,
        election_ticks: u64,
        space: &PeerSpace,
    ) -> Option<Vec<ReadersReport>> {
        if self.reign.0 != raft.term() {
            self.reign = (raft.term(), now);
        }
        let is_recent = |tick: u64| now - tick < SILENCE * election_ticks;
        self.by_node.retain(|&id, (_, tick)| is_recent(*tick) && (id == raft.id() || raft.members().contains(id)));
        let lacks_one =
            raft.members().others(raft.id()).any(|id| !self.by_node.contains_key(&id) && !space.is_stranded(id));
        if lacks_one && is_recent(self.reign.1) {
            return None;
        }
        self.by_node.retain(|&id, _| !space.is_stranded(id));
        Some(self.by_node.values().map(|(report, _)| *report).collect())
    }
}

/// What the cluster must keep for a transaction.
#[derive(Clone, Copy, Default)]
pub(super) struct Needs {
    pub snapshot: Version,
    /// The client's number of it, which must not [expire](super::expiry).
    pub transaction: u64,
}

impl Session {
    /// To be called when a statement takes the transaction along.
    pub(super) fn note_needs(&mut self, place: &mut Place) {
        let transaction = if let Place::Alone { transaction, .. } = *place { transaction } else { self.transaction };
        self.last_needs = Needs { snapshot: place.txn().snapshot(), transaction };
    }

    fn needs(&self) -> Option<Needs> {
        match (&self.waiting, self.state.txn()) {
            (_, Some(txn)) => Some(Needs { snapshot: txn.snapshot(), transaction: self.transaction }),
            (Waiting::Vacuum(wait), None) if wait.is_checkpoint() => Some(self.last_needs),
            (Waiting::Nothing | Waiting::Read(_) | Waiting::Vacuum(_), None) => None,
            // A statement or a commit has the transaction.
            (_, None) => Some(self.last_needs),
        }
    }
}

impl Gateway {
    pub(super) fn needs(&self) -> impl Iterator<Item = Needs> {
        self.sessions.values().filter_map(Session::needs)
    }

    /// Moves the idle transactions under READ COMMITTED to the newest snapshot, as their next statement would.
    pub(super) fn renew_snapshots(&mut self, store: &Store, large_too: bool) -> Result<(), Error> {
        for session in self.sessions.values_mut() {
            let is_idle = matches!(session.waiting, Waiting::Nothing) && !session.state.has_failed();
            // To validate writes that have left the memory would stall the node.
            let is_cheap = |txn: &Txn| txn.spill_id().is_none() && (large_too || !txn.is_larger_than(SMALL.get()));
            if let Some(txn) = session.state.txn_mut().filter(|txn| is_idle && txn.moves() && is_cheap(txn)) {
                // After a conflict the transaction stays where it is, and its next statement reports that.
                _ = txn.advance(store, store.applied())?;
            }
        }
        Ok(())
    }
}
