//! Step checks of the protocol. Quorums are counted again by sorting, without the code of `config`.

use std::collections::BTreeSet;

use super::config::Members;
use super::core::{Raft, State};
use super::memory::MemoryLog;
use super::message::{Entry, Envelope, Index, Message, NodeId, Payload};
use super::progress::Progress;
use super::replication::Leader;

/// The largest value that a majority of each set of voters has reached.
fn quorum_value(members: &Members, value: &dyn Fn(NodeId) -> u64) -> u64 {
    let median = |voters: &BTreeSet<NodeId>| {
        let mut values: Vec<u64> = voters.iter().map(|&id| value(id)).collect();
        values.sort_unstable();
        values.iter().rev().nth(voters.len() / 2).copied().unwrap_or(u64::MAX)
    };
    median(&members.voters).min(median(&members.outgoing))
}

/// The latest round of reads that a quorum has answered.
fn answered_round(id: NodeId, members: &Members, leader: &Leader) -> u64 {
    quorum_value(members, &|voter| if voter == id { leader.rounds.current() } else { leader.peers[&voter].acked_round })
}

impl Raft {
    /// To be called when the log is durable, and all messages of the turn are queued.
    pub(super) fn check_turn(&self) {
        if should_check!("the messages of Raft promise only what its state has", self.messages.len()) {
            for envelope in self.messages.iter().filter(|envelope| envelope.term == self.term()) {
                self.check_message(envelope);
            }
        }
        if should_check!("no peer and no election waits for something that is due") {
            match &self.state {
                State::Leader(leader) => leader.peers.values().for_each(|peer| self.check_progress(peer)),
                _ => assert!(self.elapsed <= self.timeout, "the election timer has expired without an effect"),
            }
        }
        let length = (self.last_index() - self.base_index()) as usize;
        if should_check!("the lists of configurations and reinstatements are those of the log", 8 * length) {
            self.check_lists();
        }
        if let State::Leader(leader) = &self.state
            && should_check!("a leader has committed and confirmed all that a quorum allows", 128 * leader.peers.len())
        {
            self.check_leader(leader);
        }
    }

    fn check_message(&self, Envelope { to, message, .. }: &Envelope) {
        let last = self.last_index();
        match message {
            Message::VoteGranted => {
                assert_eq!(self.vote(), Some(*to), "a vote is granted, and not stored");
                assert!(!self.is_recovering(), "a node that recovers votes for node {to}");
            }
            Message::AppendAccepted { matched, recovering, .. } if !self.lacks_state => {
                assert!(*matched <= last, "entry {matched} is acknowledged, but the log ends at {last}");
                assert!(recovering.is_some() || !self.is_recovering(), "a node that recovers answers as a voter");
            }
            Message::HandOver(append) => {
                assert_eq!(append.prev_index + append.entries.len() as u64, last, "the successor lacks entries");
                assert!(self.config.voters.contains(to), "the successor {to} is no voter");
                assert_eq!(self.leader(), None, "a leader stays after its handover");
            }
            _ => {}
        }
    }

    fn check_progress(&self, peer: &Progress) {
        let awaits_entries = peer.next <= self.last_index() && peer.may_send(self.options.max_inflight_entries);
        assert!(!awaits_entries && !peer.heartbeat_due, "an append is held back: {peer:?}");
    }

    fn check_lists(&self) {
        let (base, last) = (self.base_index(), self.last_index());
        let Payload::Base(first) = self.base_at(base).payload else { panic!("entry {base} is no base") };
        let mut members = first.members.as_ref();
        let mut reinstated = first.reinstated.clone();
        for entry in self.entries(base + 1, last) {
            match &entry.payload {
                Payload::Members(later) => members = Some(later),
                Payload::Reinstate { node, nonce } => _ = reinstated.insert(*node, *nonce),
                _ => {}
            }
        }
        assert_eq!(&self.config, members.unwrap_or(&self.founders), "the members are not those of the entries");
        let Payload::Base(listed) = self.base_at(last).payload else { panic!("entry {last} is no base") };
        assert_eq!(listed.members.as_ref(), members, "a base at {last} would have other members than the entries");
        assert_eq!(listed.reinstated, reinstated, "a base at {last} would have other reinstatements than the entries");
    }

    fn check_leader(&self, leader: &Leader) {
        for id in self.config.others(self.id) {
            assert!(leader.peers.contains_key(&id), "the member {id} gets no entries");
        }
        let (start, term) = (leader.term_start, self.term());
        if start > self.base_index() {
            assert_eq!(self.term_at(start), Some(term), "the term begins after entry {start}");
        }
        let (stored, commit) = (self.stored_by_quorum(leader), self.known_commit());
        assert!(stored < start || stored <= commit, "a quorum has entry {stored}, but the commit index is {commit}");
        if leader.rounds.under_way() {
            let round = leader.rounds.current();
            assert!(answered_round(self.id, &self.config, leader) < round, "the answered round {round} still waits");
        }
    }

    fn stored_by_quorum(&self, leader: &Leader) -> Index {
        let stored = |id: NodeId| match leader.peers.get(&id) {
            None => self.log.persisted_index(),
            Some(peer) if peer.learner.is_some() => 0,
            Some(peer) => peer.matched,
        };
        quorum_value(&self.config, &stored)
    }

    /// To be called before the commit index rises to `index`.
    pub(super) fn check_commit(&self, index: Index) {
        if let State::Leader(leader) = &self.state
            && should_check!("a leader commits only entries of its term that a quorum stores")
        {
            let stored = self.stored_by_quorum(leader);
            assert!(index <= stored, "entry {index} is committed, but a quorum has only {stored}");
            assert!(index >= leader.term_start, "entry {index} of an earlier term is committed by counting");
        }
    }

    /// To be called when the present round of reads was answered with `index`.
    pub(super) fn check_confirmed(&self, index: Index) {
        let State::Leader(leader) = &self.state else { panic!("only a leader confirms reads") };
        let answered = answered_round(self.id, &self.config, leader);
        assert_eq!(answered, leader.rounds.current(), "no quorum has answered the round");
        let committed = leader.term_start..=self.known_commit();
        assert!(committed.contains(&index), "the read index is {index}, but this term has committed {committed:?}");
    }

    pub(super) fn check_election(&self) {
        let has_voted = |id: NodeId| match &self.state {
            State::Candidate { granted } => granted.contains(&id),
            _ => id == self.id,
        };
        let votes = quorum_value(&self.config, &|id| u64::from(has_voted(id)));
        assert_eq!(votes, 1, "{:?} has no quorum of {}", self.state, self.config);
    }

    /// To be called before a leader appends a configuration.
    pub(super) fn check_reconfiguration(&self, new: &Members) {
        let (old, commit) = (&self.config, self.known_commit());
        assert_eq!(self.term_at(commit), Some(self.term()), "the members change before the term's first commit");
        for Entry { index, payload, .. } in self.entries(commit + 1, self.last_index()) {
            assert!(!matches!(payload, Payload::Members(_)), "the configuration in entry {index} is not committed");
        }
        let is_successor = if new.outgoing.is_empty() {
            new.voters == old.voters
        } else {
            old.outgoing.is_empty() && new.outgoing == old.voters
        };
        assert!(is_successor, "{new} cannot follow {old}");
    }

    pub(super) fn check_compaction(&self, before: &MemoryLog) {
        let (first, last) = (self.base_index() + 1, before.last_index());
        assert_eq!(self.entries(first, self.last_index()), before.range(first, last), "a compaction changes entries");
        assert_eq!(self.log.persisted_index(), before.persisted_index(), "a compaction changes what is durable");
        assert_eq!(self.base_at(last), before.base_at(last), "a compaction changes who votes");
    }
}
