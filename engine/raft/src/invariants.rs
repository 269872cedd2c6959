//! What must hold between the parts of a node's state.
//!
//! The members, the commit index and a leader's view of its peers are all derived from the log. A mistake in one of them
//! shows only in a later election, if at all. So the node compares them with the log each time that the log is stored or
//! gets a new base. That takes a few comparisons for each peer, beside a sync.

use super::core::{Raft, State};
use super::replication::Leader;

impl Raft {
    pub(super) fn assert_invariants(&self) {
        let (base, commit, last) = (self.base_index(), self.known_commit(), self.last_index());
        assert!(base <= commit && commit <= last, "commit {commit} is outside of the log from {base} to {last}");
        let persisted = self.log.persisted_index();
        assert!(base <= persisted && persisted <= last, "the log from {base} to {last} is durable up to {persisted}");
        assert!(self.last_term() <= self.term(), "the log has an entry of a later term than {}", self.term());
        let latest = self.log.members_at(last).unwrap_or(&self.founders);
        assert_eq!(&self.config, latest, "the members are not the latest ones of the log");
        if let State::Leader(leader) = &self.state {
            self.assert_leads(leader);
        }
    }

    fn assert_leads(&self, leader: &Leader) {
        assert_eq!(self.last_term(), self.term(), "a leader's log ends with an entry of its own term");
        assert!(!self.is_recovering() && !self.lacks_state, "a node leads without its log or its state");
        let (base, last) = (self.base_index(), self.last_index());
        for (id, peer) in &leader.peers {
            let (held, next) = (peer.position(), peer.next);
            assert!(
                held.max(base) < next && next <= last + 1,
                "node {id} holds entry {held} and gets {next} next, from a log from {base} to {last}"
            );
            assert!(peer.learner.is_none() || peer.matched == 0, "node {id} recovers, and still counts for commits");
        }
    }
}
