//! Backups: an image of a node's store at one log position, taken while the node works.
//!
//! 1. The node asks the leader for a read index, as for a query, and waits until it has applied that entry. It then has every
//!    commit that any node had acknowledged when the backup began.
//! 2. It exports its store at the applied position, as for a [snapshot](super::snapshot). The host fetches one part after the
//!    other, so the receiver sets the pace, and commits go on between the parts. Garbage collection waits.
//!
//! The host owns the [`Backup`], and gives it up by dropping it. The parts together are a [file](mod@file), which a [`BackupReader`]
//! verifies and loads into an empty store. A [`rescue`](super::rescue()) then makes a node of that store.

mod file;

use std::sync::{Arc, Weak};

pub use file::{BackupHeader, BackupReader, RestoreError};

use super::Node;
use crate::mvcc::{self, Export};
use crate::raft::Index;
use crate::storage::{self, Storage};
use file::{Record, Writer};

knob! {
    /// How many bytes of the store are read for a part. The node does nothing else meanwhile.
    PART = "node.backup_part", 64 << 10, at least 512
}

/// The questions of backups for a read index have tokens from here on. Those of the gateway count from 0.
const FIRST_TOKEN: u64 = 1 << 63;

/// A backup that is under way. [`Node::continue_backup`] yields its parts.
pub struct Backup {
    state: State,
    /// Is gone once the node has stopped, or has replaced its store.
    store: Weak<()>,
}

enum State {
    Confirming(Confirming),
    Exporting { export: Export, writer: Writer },
    Ended,
}

struct Confirming {
    /// An answer to this question or a later one will do, also if another backup has asked it.
    first_token: u64,
    /// The first such answer. Later ones would be a moving target.
    read_index: Option<Index>,
    /// The ticks at which to ask again, and to give up.
    next_question: u64,
    deadline: u64,
    allows_stale: bool,
}

/// What a host has to do next for a backup.
#[derive(Debug, PartialEq, Eq)]
pub enum BackupStep {
    /// Ask again after the node's next turn.
    Waiting,
    /// The next bytes of the file.
    Part(Vec<u8>),
    /// The last part has been handed out.
    Ended,
}

/// Why a backup has failed. The node goes on.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum BackupError {
    /// No quorum has answered in time, and the backup may not be stale.
    #[error("the node cannot confirm that it has all acknowledged commits: it reaches no quorum, or is far behind")]
    Unconfirmed,
    /// The node waits for a snapshot.
    #[error("the node has no complete data: it still fetches that from a peer")]
    NoData,
    /// The node has installed a snapshot meanwhile.
    #[error("the node has replaced its data by that of a peer during the backup")]
    Interrupted,
    /// The store has failed.
    #[error("the node cannot read its store: {0}")]
    Store(#[from] mvcc::Error),
    /// The node is in quarantine.
    #[error("the data of the node differ from those of its peers: take the backup from another node")]
    Differs,
}

/// What a node keeps for all its backups.
#[derive(Default)]
pub(super) struct Backups {
    questions: u64,
    /// The highest token that has an answer, and its read index.
    answer: Option<(u64, Index)>,
    store: Arc<()>,
}

impl Backups {
    pub fn read_confirmed(&mut self, token: u64, index: Index) {
        // An answer to an earlier process of this node comes under a random token.
        if (FIRST_TOKEN..FIRST_TOKEN + self.questions).contains(&token) {
            self.answer = self.answer.max(Some((token, index)));
        }
    }

    /// Makes all backups fail, because their store is about to be cleared.
    pub fn interrupt(&mut self) {
        self.store = Arc::default();
    }
}

impl Node {
    /// Begins a backup. The node waits `patience` ticks for a quorum to confirm that its data is current. After that the backup
    /// fails, or with `allows_stale` takes what the node has, and says so in its [header](BackupHeader).
    pub fn begin_backup(&self, patience: u64, allows_stale: bool) -> Backup {
        let confirming = Confirming {
            first_token: FIRST_TOKEN + self.backups.questions,
            read_index: None,
            next_question: self.gateway.now,
            deadline: self.gateway.now.saturating_add(patience),
            allows_stale,
        };
        Backup { state: State::Confirming(confirming), store: Arc::downgrade(&self.backups.store) }
    }

    /// Does a bounded amount of work for a backup of this node.
    pub fn continue_backup(&mut self, backup: &mut Backup) -> Result<BackupStep, BackupError> {
        if backup.store.strong_count() == 0 {
            return Err(BackupError::Interrupted);
        }
        if self.is_quarantined() {
            return Err(BackupError::Differs);
        }
        let mut bytes = Vec::new();
        match &mut backup.state {
            State::Confirming(confirming) => {
                let Some(is_current) = self.confirm_backup(confirming)? else { return Ok(BackupStep::Waiting) };
                let store = self.machine.store();
                let keys = store.storage().status().keys;
                let time = store.era().clock_time(store.time());
                let header = BackupHeader { position: store.applied(), time, keys, is_current };
                let writer = Writer::begin(header, &mut bytes).map_err(unencodable)?;
                backup.state = State::Exporting { export: store.export()?, writer };
            }
            State::Exporting { export, writer } => {
                if crate::check::is_on() {
                    assert!(!self.raft.lacks_state(), "a backup reads a store that a snapshot replaces");
                }
                let (pairs, is_last) = self.machine.store().export_part(export, PART.get())?;
                writer.put(&Record::Pairs(pairs), &mut bytes).map_err(unencodable)?;
                if is_last {
                    writer.put(&Record::End, &mut bytes).map_err(unencodable)?;
                    backup.state = State::Ended;
                }
            }
            State::Ended => return Ok(BackupStep::Ended),
        }
        Ok(BackupStep::Part(bytes))
    }

    /// Returns whether the store has all commits from before the backup began, or `None` if it is too early to say.
    fn confirm_backup(&mut self, confirming: &mut Confirming) -> Result<Option<bool>, BackupError> {
        let now = self.gateway.now;
        let answer = self.backups.answer.filter(|&(token, _)| token >= confirming.first_token);
        confirming.read_index = confirming.read_index.or(answer.map(|(_, index)| index));
        let has_data = !self.raft.lacks_state() && self.machine.applied() > 0;
        if has_data && confirming.read_index.is_some_and(|index| index <= self.machine.applied()) {
            return Ok(Some(true));
        }
        if now >= confirming.deadline {
            return match (has_data, confirming.allows_stale) {
                (false, _) => Err(BackupError::NoData),
                (true, false) => Err(BackupError::Unconfirmed),
                (true, true) => Ok(Some(false)),
            };
        }
        // The question or its answer may get lost.
        if confirming.read_index.is_none() && now >= confirming.next_question {
            confirming.next_question = now + u64::from(self.config.raft.heartbeat_ticks);
            self.raft.read(FIRST_TOKEN + self.backups.questions);
            self.backups.questions += 1;
        }
        Ok(None)
    }
}

fn unencodable(error: crate::encoding::Error) -> BackupError {
    BackupError::Store(storage::Error::from(error).into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_answer_to_a_question_of_this_process_confirms_a_backup() {
        let mut backups = Backups { questions: 2, ..Backups::default() };
        for token in [0, FIRST_TOKEN + 2, u64::MAX] {
            backups.read_confirmed(token, 7);
        }
        assert_eq!(backups.answer, None);
        backups.read_confirmed(FIRST_TOKEN + 1, 9);
        assert_eq!(backups.answer, Some((FIRST_TOKEN + 1, 9)));
    }
}
