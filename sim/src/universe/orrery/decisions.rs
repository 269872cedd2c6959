//! A model of the state machine, which decides each committed entry once more. The checker `causes` and the audit use it.
//!
//! The engine validates a commit against the store, and against a cache of recent keys. The model has one map instead, from each
//! key to its changes. So the two agree only if store, cache and garbage collection have kept all that a decision needs.

use std::collections::BTreeMap;
use std::ops::{Bound, RangeBounds as _};

use engine::mvcc::{Commit, PackedKeys, StageId, Version};
use engine::node::protocol::ClientId;
use engine::node::{Abort, Command, Decided};
use engine::raft::Index;
use engine::storage::KeyRange;

use super::stages::Stages;

/// A client, and its number of a transaction.
pub type Transaction = (ClientId, u64);

/// The index at which a transaction committed, or why it was aborted.
pub type Fate = Result<Index, Abort>;

/// What a command says about its commit.
#[derive(Default)]
pub struct Terms {
    /// These keys may have changed, but must still be there.
    existing: PackedKeys,
    pub stage: Option<StageId>,
    /// After an abort, the gateway tries again under the same number.
    pub is_attempt: bool,
    /// An attempt that does not end its transaction even if it commits.
    pub is_step: bool,
}

/// What an entry means for a transaction.
pub struct Decision {
    pub decided: Decided,
    /// The earlier entry that has ended the transaction. Then this entry changes nothing.
    pub settled: Option<Index>,
    pub terms: Terms,
    /// What takes effect with this entry, including the writes of its stage.
    pub commit: Option<Commit>,
}

struct Change {
    version: Version,
    is_removal: bool,
}

#[derive(Default)]
pub struct Decisions {
    pub watermark: Version,
    /// The entry that has moved the watermark last.
    pub collected_at: Index,
    /// Transactions with lower numbers have expired, by the entry at this index.
    horizon: (u64, Index),
    /// By key, in ascending order.
    changes: BTreeMap<Vec<u8>, Vec<Change>>,
    stages: Stages,
    /// By client: its last finished transaction, with the fate and the entry that decided it.
    records: BTreeMap<ClientId, (u64, Fate, Index)>,
}

impl Decisions {
    /// Returns `None` if the command decides about no transaction.
    pub fn apply(&mut self, index: Index, command: Command) -> Option<Decision> {
        match command {
            Command::Commit { client, transaction, commit, .. }
            | Command::CommitAt { client, transaction, commit, .. } => {
                return Some(self.decide(index, (client, transaction), Some(commit), Terms::default()));
            }
            Command::CommitLocked { client, transaction, commit, existing, is_attempt, .. } => {
                let terms = Terms { existing, is_attempt, ..Terms::default() };
                return Some(self.decide(index, (client, transaction), Some(commit), terms));
            }
            Command::CommitExtended { client, transaction, commit, existing, is_attempt, stage, .. } => {
                let terms = Terms { existing, stage, is_attempt, is_step: false };
                return Some(self.decide(index, (client, transaction), Some(commit), terms));
            }
            Command::CommitStep { client, transaction, commit, existing, stage, .. } => {
                let terms = Terms { existing, stage, is_attempt: true, is_step: true };
                return Some(self.decide(index, (client, transaction), Some(commit), terms));
            }
            Command::Resolve { client, transaction } => {
                return Some(self.decide(index, (client, transaction), None, Terms::default()));
            }
            Command::Stage(part) => self.stages.add(part),
            Command::Abandon { stage } => {
                if self
                    .stages
                    .commit(stage)
                    .is_some_and(|commit| self.conflict(commit, &PackedKeys::default()).is_none())
                {
                    self.stages.abandon(stage);
                }
            }
            Command::Collect { watermark } | Command::Vacuum { watermark, .. } => {
                if watermark > self.watermark {
                    self.watermark = watermark;
                    self.collected_at = index;
                }
            }
            Command::Expire { horizon, .. } => self.horizon = self.horizon.max((horizon, index)),
            // An estimate is no change, so nothing conflicts with it.
            Command::Estimate { .. }
            | Command::Advance { .. }
            | Command::Sequence(_)
            | Command::Upgrade { .. }
            | Command::Roster { .. } => {}
        }
        None
    }

    /// The fate of a transaction that has ended, and the entry that has ended it.
    pub fn outcome(&self, (client, number): Transaction) -> Option<(Fate, Index)> {
        match self.records.get(&client) {
            _ if number < self.horizon.0 => Some((Err(Abort::Expired), self.horizon.1)),
            Some((last, _, by)) if *last > number => Some((Err(Abort::Superseded), *by)),
            Some((last, fate, by)) if *last == number => Some((fate.clone(), *by)),
            _ => None,
        }
    }

    /// The keys that have changed after a snapshot.
    pub fn changed_since(&self, snapshot: Version) -> impl Iterator<Item = &[u8]> {
        let changed = self.changes.iter().filter(move |(_, changes)| !since(changes, snapshot).is_empty());
        changed.map(|(key, _)| key.as_slice())
    }

    /// The first committer wins: finds a change after the snapshot to what a transaction has written or read.
    pub fn conflict(&self, commit: &Commit, existing: &PackedKeys) -> Option<Abort> {
        let Commit { snapshot, writes, read_keys, read_ranges } = commit;
        let last_change = |key: &[u8]| since(self.changes.get(key)?, *snapshot).last();
        let first_change = |range: &KeyRange| {
            let from_start = self.changes.range::<Vec<u8>, _>((range.start_bound(), Bound::Unbounded));
            let mut within = from_start.take_while(|(key, _)| range.contains(*key));
            within.find_map(|(_, changes)| since(changes, *snapshot).first())
        };
        let written = writes.iter().find_map(|(key, _)| last_change(key));
        let change = written
            .or_else(|| read_keys.iter().find_map(|key| last_change(key)))
            .or_else(|| read_ranges.iter().find_map(first_change))
            .or_else(|| existing.iter().filter_map(last_change).find(|change| change.is_removal))?;
        Some(Abort::Conflict { version: change.version, written: written.is_some() })
    }

    /// Without a `commit`, the entry asks for the outcome: a transaction that has not committed yet never will.
    fn decide(
        &mut self,
        index: Index,
        (client, transaction): Transaction,
        mut commit: Option<Commit>,
        terms: Terms,
    ) -> Decision {
        // A client sends its transaction again if an answer is lost. Only the first entry counts.
        if let Some((fate, by)) = self.outcome((client, transaction)) {
            return Decision { decided: Decided { client, transaction, fate }, settled: Some(by), terms, commit: None };
        }
        let fate = commit.as_mut().map_or(Err(Abort::Resolved), |commit| self.commit(index, commit, &terms));
        if !terms.is_step && (fate.is_ok() || !terms.is_attempt) {
            self.records.insert(client, (transaction, fate.clone(), index));
        }
        let commit = commit.filter(|_| fate.is_ok());
        Decision { decided: Decided { client, transaction, fate }, settled: None, terms, commit }
    }

    fn commit(&mut self, index: Index, commit: &mut Commit, terms: &Terms) -> Fate {
        let is_whole = self.stages.complete(terms.stage, commit);
        if commit.snapshot < self.watermark {
            return Err(Abort::TooOld { watermark: self.watermark });
        }
        if let Some(conflict) = self.conflict(commit, &terms.existing) {
            return Err(conflict);
        }
        if !is_whole {
            return Err(Abort::Resolved);
        }
        for (key, value) in &commit.writes {
            self.changes.entry(key.clone()).or_default().push(Change { version: index, is_removal: value.is_none() });
        }
        Ok(index)
    }
}

fn since(changes: &[Change], snapshot: Version) -> &[Change] {
    &changes[changes.partition_point(|change| change.version <= snapshot)..]
}
