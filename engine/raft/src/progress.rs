//! What a leader knows about each peer, and what it may send next.

use super::memory::MemoryLog;
use super::message::{Append, Entry, Index, Nonce};

/// What the leader knows about a peer.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Progress {
    /// The peer has acknowledged, as a voter, that its log durably equals the leader's up to here. 0 while it recovers.
    pub(super) matched: Index,
    /// Set while the peer recovers, and so is no voter.
    pub(super) learner: Option<Learner>,
    /// The next entry to send.
    pub(super) next: Index,
    pub(super) flow: Flow,
    /// The commit index that the peer will know once it has received everything sent to it.
    pub(super) sent_commit: Index,
    /// The latest round of reads that was sent to the peer with an append.
    pub(super) sent_round: u64,
    /// The latest round that the peer has answered.
    pub(super) acked_round: u64,
    /// Ticks since the leader heard from the peer.
    pub(super) silent: u32,
    pub(super) heartbeat_due: bool,
}

/// What a recovering peer holds. It decides what to send next, and counts for nothing else.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct Learner {
    /// The amnesia it recovers from.
    nonce: Nonce,
    /// The logs are known to be equal up to here.
    pub(super) learned: Index,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum Flow {
    /// Searching for the place where the logs meet, one append at a time. `waiting` for the answer to it.
    Probe { waiting: bool },
    /// Sending ahead of the answers.
    Replicate,
}

impl Progress {
    pub(super) fn new(next: Index) -> Self {
        Self {
            matched: 0,
            learner: None,
            next,
            flow: Flow::Probe { waiting: false },
            sent_commit: 0,
            sent_round: 0,
            acked_round: 0,
            silent: 0,
            heartbeat_due: true,
        }
    }

    /// The logs are known to be equal up to here, whether that counts for a commit or not.
    pub(super) fn position(&self) -> Index {
        self.learner.map_or(self.matched, |learner| learner.learned)
    }

    /// Whether the peer is heard, and does not recover.
    pub(super) fn counts(&self, election_ticks: u32) -> bool {
        self.learner.is_none() && self.silent < election_ticks
    }

    /// The leader's log begins after `base` now.
    pub(super) fn skip_to(&mut self, base: Index) {
        if self.next <= base {
            (self.next, self.flow) = (base + 1, Flow::Probe { waiting: true });
        }
    }

    pub(super) fn may_send(&self, max_inflight_entries: u64) -> bool {
        match self.flow {
            Flow::Probe { waiting } => !waiting,
            Flow::Replicate => self.next - 1 - self.position() < max_inflight_entries,
        }
    }

    /// Notes whether the peer recovers. A late answer can bring an earlier status back; the peer's next answer corrects
    /// it.
    pub(super) fn note_status(&mut self, recovering: Option<Nonce>) {
        if self.learner.map(|learner| learner.nonce) == recovering {
            return;
        }
        self.learner = recovering.map(|nonce| Learner { nonce, learned: 0 });
        if recovering.is_some() {
            // The peer has forgotten its entries, and the commit index that it knew.
            (self.matched, self.sent_commit) = (0, 0);
            self.flow = Flow::Probe { waiting: false };
        }
    }

    /// Notes that the logs are equal up to `index`, and returns whether that is news.
    pub(super) fn note_equal(&mut self, index: Index) -> bool {
        let position = self.learner.as_mut().map_or(&mut self.matched, |learner| &mut learner.learned);
        let advanced = index > *position;
        *position = index.max(*position);
        advanced
    }

    /// Makes an append of the entries after `prev_index`, and notes what the peer will learn from it.
    pub(super) fn append(
        &mut self,
        log: &MemoryLog,
        prev_index: Index,
        entries: &[Entry],
        commit: Index,
        round: u64,
    ) -> Append {
        let prev_term = log.term(prev_index).expect("the leader holds all that its peers lack");
        self.heartbeat_due = false;
        self.sent_round = round;
        self.sent_commit = self.sent_commit.max(commit.min(prev_index + entries.len() as u64));
        let entries = entries.to_vec();
        Append { prev_index, prev_term, entries, commit, round, matched: self.matched }
    }
}
