//! Leadership transfer (Ongaro's thesis, 3.10).
//!
//! The leader waits until one append holds all that its successor lacks. It sends that append as [`Message::HandOver`], and
//! steps down. The successor campaigns at once. Unlike in the thesis, the leader takes proposals until the end, so a transfer
//! that is given up loses none. If the message gets lost, an ordinary election follows.

use super::amnesia::Forgot;
use super::core::{NotLeader, Raft, State};
use super::membership::Refused;
use super::message::{Append, Message, NodeId};

/// For how many election timeouts a leader ignores priorities. A preferred node that cannot win costs an election each time.
const SHORTEST_REIGN: u32 = 10;

impl Raft {
    /// Hands over to a voter. Without `to`, the leader chooses by priority, and then by the length of the logs. It gives up if
    /// the successor does not catch up within an election timeout.
    pub fn transfer_leadership(&mut self, to: Option<NodeId>) -> Result<(), Refused> {
        let to = to.or_else(|| self.best_successor()).filter(|to| *to != self.id && self.config.voters.contains(to));
        let State::Leader(leader) = &mut self.state else { return Err(NotLeader { leader: self.leader() }.into()) };
        let deadline = self.elapsed.saturating_add(self.options.election_ticks);
        leader.successor = Some((to.ok_or(Refused::InvalidSuccessor)?, deadline));
        Ok(())
    }

    fn best_successor(&self) -> Option<NodeId> {
        let State::Leader(leader) = &self.state else { return None };
        let fit = leader.peers.iter().filter(|(id, peer)| self.config.voters.contains(id) && self.has_caught_up(peer));
        fit.max_by_key(|(id, peer)| (self.config.plan.priority(**id), peer.matched)).map(|(id, _)| *id)
    }

    /// Begins a transfer if the leader has no vote any more, or if another voter has a higher priority.
    pub(super) fn consider_transfer(&mut self) {
        let (plan, must_leave) = (&self.config.plan, !self.may_lead());
        let is_due = !plan.priorities.is_empty() && self.elapsed / SHORTEST_REIGN >= self.options.election_ticks;
        if !must_leave && !is_due {
            return;
        }
        let best = self.best_successor().filter(|&best| must_leave || plan.priority(best) > plan.priority(self.id));
        if let (Some(best), State::Leader(leader)) = (best, &mut self.state) {
            if must_leave {
                probe!("a leader has removed itself");
            } else {
                probe!("a leader gives way to a higher priority");
            }
            leader.successor = Some((best, self.elapsed.saturating_add(self.options.election_ticks)));
        }
    }

    /// Ends a transfer, if its successor is close enough or its time is over.
    pub(super) fn hand_over(&mut self) {
        let commit = self.known_commit();
        let State::Leader(leader) = &mut self.state else { return };
        leader.successor.take_if(|(to, deadline)| self.elapsed >= *deadline || !self.config.voters.contains(to));
        let Some((to, _)) = leader.successor else { return };
        let peer = leader.peers.get_mut(&to).expect("a voter is a peer");
        if peer.matched < self.log.base_index().max(1) || !peer.counts(self.options.election_ticks) {
            return;
        }
        let (max_entries, max_bytes) = (self.options.max_entries_per_append, self.options.max_bytes_per_append);
        let entries = self.log.batch(peer.matched + 1, max_entries, max_bytes);
        if peer.matched + entries.len() as u64 == self.log.last_index() {
            let append = peer.append(&self.log, peer.matched, entries, commit, leader.rounds.current());
            self.send(to, Message::HandOver(append));
            self.become_follower(self.term(), None);
        }
    }

    pub(super) fn step_hand_over(&mut self, from: NodeId, append: Append) -> Result<(), Forgot> {
        self.step_append(from, append)?;
        if self.leader() == Some(from) && self.may_lead() {
            probe!("a successor campaigns at once");
            self.campaign(|last_index, last_term| Message::SuccessorVote { last_index, last_term });
        }
        Ok(())
    }
}
