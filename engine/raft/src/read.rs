//! Linearizable reads: ReadIndex (Ongaro's thesis, 6.4) in shared rounds.
//!
//! When a round starts, it takes the leader's commit index. It is confirmed when a quorum has answered appends that
//! carry its number. Then no leader of a later term can have committed anything before the round started. So the index
//! covers everything that was committed when the reads were asked for. Reads that come during a round share the next
//! one. A lost message only costs time, because every heartbeat carries the round's number.
//!
//! A follower asks its leader. If the leader changes, there is no answer, and the host asks again.

use super::core::{Raft, State};
use super::message::{Envelope, Index, Message, NodeId};
use engine_base::mix::splitmix64;

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Rounds {
    /// The number of the latest round. Counts from 1 in each term: answers of other terms are dropped before they get
    /// here.
    round: u64,
    /// The commit index when the round started.
    index: Index,
    /// The reads (node, token) of the round under way. Empty if there is none.
    confirming: Vec<(NodeId, u64)>,
    /// The reads (node, token) for the next round.
    waiting: Vec<(NodeId, u64)>,
    /// The peers that were not needed to confirm the last round, if only a quorum is asked.
    pub(super) spared: Vec<NodeId>,
}

impl Rounds {
    pub(super) fn current(&self) -> u64 {
        self.round
    }

    /// Whether a round waits for its quorum.
    pub(super) fn under_way(&self) -> bool {
        !self.confirming.is_empty()
    }
}

impl Raft {
    /// Asks for a read index, which [`Raft::take_reads`] reports under `token`. It never does if a message is lost or
    /// there is no leader. The host then asks again, under a new token, because answers can come late and more than
    /// once.
    pub fn read(&mut self, token: u64) {
        match &mut self.state {
            State::Leader(leader) => leader.rounds.waiting.push((self.id, token)),
            &mut State::Follower { leader: Some(leader) } => {
                let token = self.mark(token);
                self.send(leader, Message::ReadIndex { token });
            }
            State::Follower { leader: None } | State::PreCandidate { .. } | State::Candidate { .. } => {}
        }
    }

    pub(super) fn step_read_index(&mut self, from: NodeId, token: u64) {
        if let State::Leader(leader) = &mut self.state {
            leader.rounds.waiting.push((from, token));
        } else {
            probe!("a read was asked of a node that does not lead");
        }
    }

    /// Takes the leader's answer. An answer of an earlier term was dropped before. It would be correct too, since its
    /// round began after the read was asked for, but an exception to the rules about terms is not worth one question.
    pub(super) fn step_read_index_response(&mut self, from: NodeId, token: u64, index: Index) {
        if self.leader() == Some(from) {
            let token = self.mark(token);
            self.reads.push((token, index));
        } else {
            probe!("an answer to a read came from a node that does not lead any more");
        }
    }

    /// Converts the host's token to the one on the wire, and back. A restarted host may use its tokens again, and an
    /// answer to a question of its earlier life must not answer a new one.
    #[doc(hidden)]
    pub fn mark(&self, token: u64) -> u64 {
        token ^ splitmix64(self.seed)
    }

    /// Starts a round for the waiting reads, unless one is under way. A leader first needs a committed entry of its own
    /// term: before that it may not know of everything that earlier leaders committed.
    pub(super) fn start_round(&mut self) {
        let commit = self.commit_index();
        let State::Leader(leader) = &mut self.state else { return };
        let rounds = &mut leader.rounds;
        if !rounds.waiting.is_empty() && !rounds.confirming.is_empty() {
            probe!("reads waited for the round before theirs");
        }
        if !rounds.waiting.is_empty() && commit < leader.term_start {
            probe!("reads waited for the first commit of the term");
        }
        if rounds.waiting.is_empty() || !rounds.confirming.is_empty() || commit < leader.term_start {
            return;
        }
        std::mem::swap(&mut rounds.waiting, &mut rounds.confirming);
        rounds.round += 1;
        rounds.index = commit;
        // In a cluster of one, the leader is the quorum.
        self.confirm_round();
    }

    /// Answers the reads of the present round if a quorum has confirmed it.
    pub(super) fn confirm_round(&mut self) {
        let term = self.term();
        let State::Leader(leader) = &mut self.state else { return };
        let rounds = &mut leader.rounds;
        if rounds.confirming.is_empty() {
            return;
        }
        let acked = |id| if id == self.id { rounds.round } else { leader.peers[&id].acked_round };
        if !self.config.is_quorum(|id| acked(id) >= rounds.round) {
            return;
        }
        // The next round goes only to the peers that have confirmed this one, which halves the messages for a read on three nodes.
        // If one of them fails, the round waits for the answers to the next heartbeat.
        let late = leader.peers.iter().filter(|(_, peer)| peer.acked_round < rounds.round);
        rounds.spared.clear();
        rounds.spared.extend(late.map(|(id, _)| *id));
        let index = rounds.index;
        if rounds.confirming.len() > 1 {
            probe!("several reads shared a round");
        }
        for (from, token) in rounds.confirming.drain(..) {
            if from == self.id {
                self.reads.push((token, index));
            } else {
                let message = Message::ReadIndexResponse { token, index };
                self.messages.push(Envelope { from: self.id, to: from, term, message });
            }
        }
        if should_check!("a read index is of this term, and a quorum has confirmed it") {
            self.check_confirmed(index);
        }
    }
}
