//! A model of the state machine, which decides each committed entry once more.
//!
//! The engine validates a commit against the store, and against a cache of recent keys. The model has one map instead, from each
//! key to its last change. So the two agree only if store, cache and garbage collection have kept all that a decision needs.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::{Bound, RangeBounds as _};

use engine::mvcc::{Commit, StageId, Version};
use engine::node::protocol::{ClientId, next_transaction};
use engine::node::{Abort, Command, Decided};
use engine::raft::{Index, NodeId, Payload, Raft};
use engine::storage::KeyRange;

use super::Breach;
use super::table::LockRecord;
use crate::orrery::stages::Stages;

/// A client, and its number of a transaction.
pub type Transaction = (ClientId, u64);

/// How an entry ends a transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Fate {
    Committed(Version),
    Conflict,
    TooOld,
    Resolved,
    Superseded,
    Expired,
}

impl Fate {
    fn of(fate: &Result<Version, Abort>) -> Self {
        match fate {
            Ok(version) => Self::Committed(*version),
            Err(Abort::Conflict { .. }) => Self::Conflict,
            Err(Abort::TooOld { .. }) => Self::TooOld,
            Err(Abort::Resolved) => Self::Resolved,
            Err(Abort::Superseded) => Self::Superseded,
            Err(Abort::Expired) => Self::Expired,
        }
    }

    fn words(self) -> String {
        match self {
            Self::Committed(version) => format!("committed at {version}"),
            Self::Conflict => "lost a conflict".to_owned(),
            Self::TooOld => "a snapshot below the watermark".to_owned(),
            Self::Resolved => "been aborted by a question about its outcome".to_owned(),
            Self::Superseded => "been followed by a later one of its client".to_owned(),
            Self::Expired => "expired".to_owned(),
        }
    }
}

struct Change {
    version: Version,
    is_removal: bool,
}

#[derive(Default)]
pub struct History {
    retention: Option<u64>,
    outcome_retention: Option<u64>,
    /// The last entry of the files with which the cluster began. Another host wrote those, with other options.
    inherited: Option<Index>,
    /// The last entry that was decided.
    applied: Index,
    watermark: Version,
    /// The entry that has moved the watermark last.
    pub collected_at: Index,
    /// Whether time or bytes can end the history before `retention` does.
    pub has_other_limits: bool,
    horizon: u64,
    /// The members after the last entry.
    members: BTreeSet<NodeId>,
    /// The nodes that have ever run the next version.
    pub upgraded: BTreeSet<NodeId>,
    changes: BTreeMap<Vec<u8>, Change>,
    stages: Stages,
    /// The last finished transaction of each client.
    records: BTreeMap<ClientId, (u64, Fate)>,
    /// The aborts that a client may be told of.
    aborts: BTreeSet<(Transaction, Fate)>,
    /// The transactions whose outcome a gateway has a reason to ask the log for.
    doubts: BTreeSet<Transaction>,
    /// The decisions that were not yet compared with those of a node.
    uncompared: BTreeMap<Index, Fate>,
}

impl History {
    pub fn new(nodes: NodeId, retention: Option<u64>, outcome_retention: Option<u64>) -> Self {
        Self { members: (1..=nodes).collect(), retention, outcome_retention, ..Self::default() }
    }

    /// These nodes are no members until an entry names them.
    pub fn without(mut self, joiners: &BTreeSet<NodeId>) -> Self {
        self.members.retain(|id| !joiners.contains(id));
        self
    }

    /// A node opens with a log up to this index. Only the first call counts. `is_setup` says that these entries are the setup of
    /// a scenario file. They decide nothing about later ones, because no transaction has an older snapshot.
    pub fn begin_after(&mut self, index: Index, is_setup: bool) {
        if self.inherited.is_none() && is_setup {
            self.applied = index;
        }
        self.inherited.get_or_insert(index);
    }

    pub fn watermark(&self) -> Version {
        self.watermark
    }

    pub fn has_aborted(&self, transaction: Transaction, fate: Fate) -> bool {
        self.aborts.contains(&(transaction, fate))
    }

    pub fn has_forgotten(&self, transaction: Transaction) -> bool {
        matches!(self.outcome(transaction), Some(Fate::Expired | Fate::Superseded))
    }

    pub fn doubt(&mut self, transaction: Transaction) {
        self.doubts.insert(transaction);
    }

    /// The keys that have changed after a snapshot.
    pub fn changed_since(&self, snapshot: Version) -> impl Iterator<Item = &[u8]> {
        self.changes.iter().filter(move |(_, change)| change.version > snapshot).map(|(key, _)| key.as_slice())
    }

    /// Whether a transaction has written or read something that has changed after its snapshot. The keys of `existing` only
    /// have to be still there.
    pub fn conflicts(&self, commit: &Commit, existing: &[Vec<u8>]) -> bool {
        let Commit { snapshot, writes, read_keys, read_ranges } = commit;
        let change_of = |key| self.changes.get(key).filter(|change| change.version > *snapshot);
        let has_changed = |range: &KeyRange| {
            let from_start = self.changes.range::<Vec<u8>, _>((range.start_bound(), Bound::Unbounded));
            from_start.take_while(|(key, _)| range.contains(*key)).any(|(_, change)| change.version > *snapshot)
        };
        writes.iter().map(|(key, _)| key).chain(read_keys).any(|key| change_of(key).is_some())
            || existing.iter().filter_map(change_of).any(|change| change.is_removal)
            || read_ranges.iter().any(has_changed)
    }

    /// Decides the entries that a node has applied, unless another node was faster.
    pub fn follow(&mut self, raft: &Raft, applied: Index, locks: &LockRecord) -> Result<(), Breach> {
        while self.applied < applied
            && let Some(entry) = raft.entry(self.applied + 1)
        {
            if let Payload::Members(members) = &entry.payload {
                self.members = (1..=NodeId::MAX).filter(|&id| members.contains(id)).collect();
            }
            if let Some(bytes) = entry.payload.command() {
                let command = Command::decode(bytes).expect("the node has applied the command");
                self.apply(entry.index, command)?;
                locks.check_commit(entry.index, bytes)?;
            }
            self.applied = entry.index;
        }
        Ok(())
    }

    /// Compares the decisions of a node with those of the model. The monitor of Raft compares the nodes with each other.
    pub fn compare(&mut self, applied: &[(Index, Option<Decided>)]) -> Result<(), Breach> {
        for (index, decided) in applied {
            let (Some(right), Some(Decided { client, transaction, fate })) = (self.uncompared.remove(index), decided)
            else {
                continue;
            };
            let given = Fate::of(fate);
            let anomaly = match (given, right) {
                _ if given == right => continue,
                (Fate::Conflict, Fate::Committed(_)) => "false-conflict",
                (Fate::Committed(_), Fate::Conflict) => "missed-conflict",
                _ => "wrong-outcome",
            };
            let message = format!(
                "at entry {index}, the node decides that transaction {transaction} of client {client} has {}, but by the log it \
                 has {}",
                given.words(),
                right.words()
            );
            return Err(Breach::new(anomaly, *client, message));
        }
        Ok(())
    }

    pub(super) fn apply(&mut self, index: Index, command: Command) -> Result<(), Breach> {
        let fate = match command {
            Command::Commit { client, transaction, commit, .. }
            | Command::CommitAt { client, transaction, commit, .. } => {
                self.commit(index, (client, transaction), commit, &[], false, None)
            }
            Command::CommitLocked { client, transaction, commit, existing, is_attempt, .. } => {
                self.commit(index, (client, transaction), commit, &existing, is_attempt, None)
            }
            Command::CommitStep { client, transaction, commit, existing, stage, .. } => {
                self.step(index, (client, transaction), commit, &existing, stage)
            }
            Command::CommitExtended { client, transaction, commit, existing, is_attempt, stage, .. } => {
                self.commit(index, (client, transaction), commit, &existing, is_attempt, stage)
            }
            Command::Stage(part) => {
                self.stages.add(part);
                return Ok(());
            }
            Command::Abandon { stage } => {
                if self.stages.commit(stage).is_some_and(|commit| !self.conflicts(commit, &[])) {
                    self.stages.abandon(stage);
                }
                return Ok(());
            }
            Command::Resolve { client, transaction } => self.resolve(index, (client, transaction))?,
            Command::Vacuum { watermark, vacuum } if vacuum.is_full && watermark <= vacuum.position => {
                self.move_watermark(index, watermark);
                return Ok(());
            }
            Command::Collect { watermark } | Command::Vacuum { watermark, .. } => {
                return self.collect(index, watermark);
            }
            Command::Expire { horizon, .. } => return self.expire(index, horizon),
            Command::Upgrade { .. } => return self.upgrade(index),
            // An estimate is no change, so a conflict with one has no cause.
            Command::Estimate { .. } | Command::Advance { .. } | Command::Sequence(_) | Command::Roster { .. } => {
                return Ok(());
            }
        };
        self.uncompared.insert(index, fate);
        Ok(())
    }

    fn is_inherited(&self, index: Index) -> bool {
        self.inherited.is_some_and(|last| index <= last)
    }

    fn outcome(&self, (client, number): Transaction) -> Option<Fate> {
        match self.records.get(&client) {
            _ if number < self.horizon => Some(Fate::Expired),
            Some(&(last, _)) if last > number => Some(Fate::Superseded),
            Some(&(last, fate)) if last == number => Some(fate),
            _ => None,
        }
    }

    fn finish(&mut self, transaction @ (client, number): Transaction, fate: Fate) -> Fate {
        self.records.insert(client, (number, fate));
        if !matches!(fate, Fate::Committed(_)) {
            self.aborts.insert((transaction, fate));
        }
        fate
    }

    fn commit(
        &mut self,
        index: Index,
        transaction: Transaction,
        mut commit: Commit,
        existing: &[Vec<u8>],
        is_attempt: bool,
        stage: Option<StageId>,
    ) -> Fate {
        if let Some(fate) = self.outcome(transaction) {
            return fate;
        }
        let is_whole = self.stages.complete(stage, &mut commit);
        let abort = if commit.snapshot < self.watermark {
            Fate::TooOld
        } else if self.conflicts(&commit, existing) {
            Fate::Conflict
        } else if !is_whole {
            Fate::Resolved
        } else {
            for (key, value) in commit.writes {
                self.changes.insert(key, Change { version: index, is_removal: value.is_none() });
            }
            return self.finish(transaction, Fate::Committed(index));
        };
        if !is_attempt {
            return self.finish(transaction, abort);
        }
        // The gateway runs the statement again, so the client must not hear of a conflict. It may give up on old snapshots.
        if abort == Fate::TooOld {
            self.aborts.insert((transaction, abort));
        }
        self.doubt(transaction);
        abort
    }

    /// A step is an attempt that decides nothing even if it commits. If a later one fails, its gateway asks for the outcome.
    fn step(
        &mut self,
        index: Index,
        transaction @ (client, _): Transaction,
        commit: Commit,
        existing: &[Vec<u8>],
        stage: Option<StageId>,
    ) -> Fate {
        let record = self.records.get(&client).copied();
        let fate = self.commit(index, transaction, commit, existing, true, stage);
        match record {
            Some(record) => self.records.insert(client, record),
            None => self.records.remove(&client),
        };
        self.doubt(transaction);
        fate
    }

    fn resolve(&mut self, index: Index, transaction @ (client, number): Transaction) -> Result<Fate, Breach> {
        if !self.doubts.contains(&transaction) && !self.is_inherited(index) {
            let message = format!(
                "entry {index} aborts transaction {number} of client {client}, which has lost neither its session, nor its \
                 locks, nor an answer"
            );
            return Err(Breach::new("abort-without-doubt", client, message));
        }
        Ok(self.outcome(transaction).unwrap_or_else(|| self.finish(transaction, Fate::Resolved)))
    }

    /// A member that the upgrade leaves behind stops with an error. Only a node that was no member then may be too old.
    fn upgrade(&self, index: Index) -> Result<(), Breach> {
        let Some(id) = self.members.difference(&self.upgraded).next() else { return Ok(()) };
        let message = format!("entry {index} raises the cluster version, though node {id} has never supported it");
        Err(Breach { anomaly: "premature-upgrade", client: None, message })
    }

    fn collect(&mut self, index: Index, watermark: Version) -> Result<(), Breach> {
        let is_due = self.retention.is_some_and(|retention| watermark.saturating_add(retention) < index);
        if !is_due && watermark > self.watermark && !self.has_other_limits && !self.is_inherited(index) {
            let message = format!("entry {index} moves the watermark to {watermark}, which the retention still covers");
            return Err(Breach { anomaly: "early-collection", client: None, message });
        }
        self.move_watermark(index, watermark);
        Ok(())
    }

    fn move_watermark(&mut self, index: Index, watermark: Version) {
        if watermark > self.watermark {
            (self.watermark, self.collected_at) = (watermark, index);
        }
    }

    fn expire(&mut self, index: Index, horizon: u64) -> Result<(), Breach> {
        let oldest_kept = self.outcome_retention.map(|retention| next_transaction(0, index.saturating_sub(retention)));
        if oldest_kept.is_none_or(|oldest| horizon > oldest) && !self.is_inherited(index) {
            let message = format!("entry {index} lets the transactions below {horizon} expire, which are still recent");
            return Err(Breach { anomaly: "early-expiry", client: None, message });
        }
        self.horizon = self.horizon.max(horizon);
        Ok(())
    }
}
