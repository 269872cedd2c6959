//! What a node does as the leader: puts each proposed command into the log once.
//!
//! Gateways send a late proposal again. If the first copy still waits in the log, a second one only adds load, and a
//! cluster that is slow for a moment would drown in its own retries. So the leader remembers the commands that it has
//! proposed in its term and not yet applied, and drops copies of them. It does not recognise copies in the log of an
//! earlier leader. They are harmless, because a transaction number is applied once.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::command::Command;
use crate::raft::{Entry, Index, NotLeader, Raft, Term};

#[derive(Default)]
pub(super) struct Leader {
    /// The term in which the other fields were filled.
    term: Term,
    /// Commands that this node has proposed and not applied.
    waiting: BTreeSet<Arc<[u8]>>,
    /// The log index of the last Collect command, so that no other is proposed before it is applied.
    collecting: Index,
}

impl Leader {
    /// Proposes a command, unless the log holds it already. A node that does not lead drops the command: the gateway
    /// sends it again once it knows the leader.
    pub fn propose(&mut self, command: Arc<[u8]>, raft: &mut Raft) {
        self.enter(raft.term());
        if self.waiting.contains(&command) {
            probe!("a copy of a proposal that waits was dropped");
            if should_check!("a proposal is dropped only if the log of this term has it") {
                check_copy(&command, raft);
            }
            return;
        }
        match raft.propose(Arc::clone(&command)) {
            Ok(_) => {
                self.waiting.insert(command);
            }
            Err(NotLeader { leader }) => {
                probe!("a proposal reached a node that does not lead");
                tracing::debug!(?leader, "dropped a proposal: not the leader");
            }
        }
    }

    /// Whether a command that moves the watermark or begins an era is not applied yet.
    pub fn is_collecting(&self, applied: Index, term: Term) -> bool {
        term == self.term && applied < self.collecting
    }

    /// Proposes a command that moves the watermark or begins an era, unless the previous one is not applied yet.
    pub fn propose_collection(&mut self, command: &Command, applied: Index, raft: &mut Raft) {
        self.enter(raft.term());
        if applied < self.collecting {
            return;
        }
        match command.encode() {
            // On a node that no longer leads the proposal is dropped: a new leader makes its own.
            Ok(command) => self.collecting = raft.propose(command).unwrap_or(self.collecting),
            Err(error) => unreachable!("a watermark encodes: {error}"),
        }
    }

    /// A step check: a command that is remembered without an entry would never get one.
    pub fn check_waiting(&self, raft: &Raft, unapplied: &[Entry]) {
        if self.term != raft.term() {
            return;
        }
        for command in &self.waiting {
            let is_logged = unapplied.iter().any(|entry| entry.payload.command() == Some(command));
            assert!(is_logged, "no entry waits for {:?}", Command::decode(command));
        }
        assert!(self.collecting <= raft.last_index(), "the log lacks the collection at {}", self.collecting);
    }

    /// How many commands the log holds that are not applied, if this node leads `term`.
    pub fn waiting(&self, term: Term) -> usize {
        if term == self.term { self.waiting.len() } else { 0 }
    }

    /// To be called before each entry is applied: its command no longer waits.
    pub fn applied(&mut self, entry: &Entry) {
        if let Some(command) = entry.payload.command() {
            self.waiting.remove(command);
        }
    }

    /// Forgets everything when the term has changed: a later leader may have replaced what this node proposed.
    fn enter(&mut self, term: Term) {
        if term != self.term {
            *self = Self { term, ..Self::default() };
        }
    }
}

fn check_copy(command: &Arc<[u8]>, raft: &Raft) {
    if raft.leader() == Some(raft.id()) {
        let entries = raft.entries(raft.base_index() + 1, raft.last_index());
        let logged = entries.iter().rfind(|entry| entry.payload.command() == Some(command));
        assert_eq!(logged.map(|entry| entry.term), Some(raft.term()), "a dropped proposal is no copy");
    }
}
