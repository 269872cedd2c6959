//! Ends a node whose log or state its leader contradicts. Like a node that has lost its log, it then recovers from its peers.
//!
//! Raft finds most [contradictions](Raft::contradiction) in the leader's messages. Two more checks find those between two
//! leaders of the same term, whose entries Raft takes for equal:
//!
//! - A leader's read index must cover what the node had applied before it met that leader.
//! - Before its first message to a peer, a leader [signals](super::signals) the fingerprints of some entries.
//!
//! If these entries are compacted, it is left to the [comparison](super::comparison) of the replicas.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::{Error, Node};
use crate::raft::{Entry, Envelope, Forgot, Index, Message, NodeId, Raft, Term};

/// A leader sends fingerprints for so many terms.
const TERMS: usize = 32;

/// A command begins with its time, its client and its transaction, so its first bytes tell it from others.
const HASHED_BYTES: usize = 1_024;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Fingerprint {
    index: Index,
    term: Term,
    crc: Option<u32>,
}

impl Fingerprint {
    fn of(entry: &Entry) -> Self {
        let crc = entry.payload.command().map(|command| crc32fast::hash(&command[..command.len().min(HASHED_BYTES)]));
        Self { index: entry.index, term: entry.term, crc }
    }

    pub fn of_log(raft: &Raft) -> Vec<Self> {
        raft.first_commands().take(TERMS).map(Self::of).collect()
    }
}

impl Node {
    /// Tells the voters that the host has stored for the node's next start. They decide whether it can recover then.
    pub fn tell_voters(&mut self, voters: &BTreeSet<NodeId>) {
        self.can_be_spared = Raft::can_spare_one(self.config.id, voters);
    }

    pub(super) fn step_raft(&mut self, envelope: Envelope) -> Result<(), Error> {
        let applied = self.machine.applied();
        if self.raft.leader().is_none() {
            self.gateway.reads.least_index = applied;
        }
        if let Some(index) = self.raft.contradiction(&envelope, applied).or_else(|| self.beyond_read_index(&envelope)) {
            return self.end_contradicted(envelope.from, index);
        }
        self.raft.step(envelope).or_else(|forgot| {
            tracing::warn!(%forgot, "the log has lost entries");
            self.give_up_log(forgot)
        })
    }

    /// An applied entry that the leader's answer to a read should cover, and does not.
    fn beyond_read_index(&self, envelope: &Envelope) -> Option<Index> {
        let Message::ReadIndexResponse { token, index } = envelope.message else { return None };
        let least = self.gateway.reads.least_index_for(self.raft.mark(token))?;
        (index < least && self.raft.would_follow(envelope.from, envelope.term)).then_some(least)
    }

    pub(super) fn check_fingerprints(
        &mut self,
        from: NodeId,
        term: Term,
        entries: &[Fingerprint],
    ) -> Result<(), Error> {
        let differs = |other: &&Fingerprint| {
            self.raft.entry(other.index).is_some_and(|own| own.term == other.term && Fingerprint::of(own) != **other)
        };
        match entries.iter().find(differs) {
            Some(entry) if self.raft.would_follow(from, term) => self.end_contradicted(from, entry.index),
            _ => Ok(()),
        }
    }

    fn end_contradicted(&mut self, leader: NodeId, index: Index) -> Result<(), Error> {
        tracing::error!(
            leader,
            index,
            "the leader contradicts the log of this node, so commits may be lost: has a node returned from an old disk image?"
        );
        self.give_up_log(Forgot { acknowledged: index, last: self.raft.last_index() })
    }

    /// Without its log the node opens as one that recovers. If its peers could not reinstate it, the log stays for an operator
    /// to decide.
    fn give_up_log(&mut self, forgot: Forgot) -> Result<(), Error> {
        if self.can_be_spared {
            self.log.set_aside()?;
        }
        Err(forgot.into())
    }
}
