//! Keeps a new node that fails from stopping its cluster. Both rules act only if the host calls their methods at each tick.
//!
//! A leader sees only the log of a learner, which is complete long before a snapshot is installed. So the learner decides: it
//! goes on [recovering](super::amnesia) until it has applied the log, and no leader promotes a node that recovers.
//!
//! The learner can still die while the joint configuration is on its way. Two or more old voters are a majority without it. A sole
//! voter is not, so it *withdraws* the promotion: it appends a configuration in which it votes alone again. That is the only change
//! that follows an uncommitted one. It is safe because each quorum of both configurations has this leader. No other node has been
//! elected since it appended the first entry, and none can be elected without the second.

use std::collections::BTreeSet;

use super::config::Members;
use super::core::{Raft, State};
use super::message::Index;

impl Raft {
    /// Tells up to which entry the host has applied the log. From the first call on, a learner waits for that before it takes a vote.
    pub fn tell_applied(&mut self, applied: Index) {
        self.applied = Some(applied);
        self.accept_reinstatement();
    }

    /// Whether this is a learner that is not ready for the vote that the entry at `reinstatement` offers.
    pub(super) fn defers_vote(&self, reinstatement: Index) -> bool {
        // The quorum may need a voter that has lost its log.
        let Some(applied) = self.applied.filter(|_| !self.config.has_voter(self.id)) else { return false };
        let near = self.known_commit().saturating_sub(self.options.max_inflight_entries);
        self.wanted_snapshot().is_some() || applied < reinstatement.max(near)
    }

    /// As the only old voter, withdraws a promotion whose silent nodes would cost it the lead at the next tick.
    pub fn withdraw_unanswered_promotion(&mut self) {
        let State::Leader(leader) = &self.state else { return };
        let Members { outgoing, plan, .. } = &*self.config;
        let is_own_and_open = self.log.members_index() > leader.term_start.max(self.known_commit());
        let is_heard = |id| id == self.id || leader.peers[&id].counts(self.options.election_ticks - 1);
        if is_own_and_open && outgoing.iter().eq([&self.id]) && self.grace <= 1 && !self.config.is_quorum(is_heard) {
            self.append_members(Members { voters: outgoing.clone(), outgoing: BTreeSet::new(), plan: plan.clone() });
        }
    }
}
