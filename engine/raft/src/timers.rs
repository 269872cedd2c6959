//! Timers for a model checker. Ticks and random timeouts would make its states countless, so it lets timers expire instead.

use super::core::{Raft, State};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Timer {
    /// A node has waited for a leader for long enough to campaign.
    Election,
    /// A leader's heartbeats are due.
    Heartbeat,
    /// A follower no longer hears its leader, or a leader its quorum.
    Silence,
}

impl Raft {
    /// Does what [`Raft::tick`] does when this timer expires.
    pub fn expire(&mut self, timer: Timer) {
        match (timer, matches!(self.state, State::Leader(_))) {
            (Timer::Election, false) if self.may_lead() => self.pre_campaign(),
            (Timer::Election, false) | (Timer::Silence, _) => self.become_follower(self.term(), None),
            (Timer::Heartbeat, true) => self.beat(),
            (Timer::Election, true) | (Timer::Heartbeat, false) => {}
        }
    }

    /// Forgets the timeouts that were drawn, so that nodes which differ only in them are equal.
    pub fn forget_timeouts(&mut self) {
        (self.draws, self.timeout) = (0, self.options.election_ticks);
    }
}
