//! Membership changes by joint consensus (Ongaro's thesis, 4.3).
//!
//! A change is up to three entries. Each counts on a node as soon as its log has it.
//!
//! 1. The plan. New nodes get the log as learners. They start like nodes that have lost their log (`amnesia`).
//! 2. The joint configuration, once the learners have caught up.
//! 3. The new voters alone. A leader that is not among them hands over when this entry is committed.
//!
//! A leader appends a configuration only when the one before and an entry of its own term are committed. The plan is in the
//! log, so the next leader continues it. A new plan replaces one whose learners never catch up.
//!
//! A node follows any leader and votes for any candidate, because its own configuration may be out of date. Only the
//! configuration of the leader or candidate decides whose answer counts.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::config::{Members, Plan, is_majority};
use super::core::{NotLeader, Raft, State};
use super::message::{Index, NodeId, Payload};
use super::progress::Progress;

/// Why a change of the members or of the leader has not begun.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Refused {
    #[error(transparent)]
    NotLeader(#[from] NotLeader),
    #[error("an earlier change is not committed yet: try again")]
    Busy,
    #[error("the plan is invalid: it needs a voter, ids from 1 on, and no node that is both voter and observer")]
    InvalidPlan,
    #[error("the successor must be another voter")]
    InvalidSuccessor,
}

impl Raft {
    /// The latest configuration in this node's log, committed or not.
    pub fn members(&self) -> &Members {
        &self.config
    }

    /// Whether the log has a configuration. Otherwise the cluster has its first members.
    #[doc(hidden)]
    pub fn has_changed_members(&self) -> bool {
        self.log.members_at(self.log.last_index()).is_some()
    }

    /// Whether the latest plan is carried out and committed.
    pub fn are_members_final(&self) -> bool {
        self.config.is_settled() && self.is_config_committed()
    }

    /// Up to which entry a member is known to have the log. Only a leader knows that.
    pub fn replicated_on(&self, id: NodeId) -> Option<Index> {
        let State::Leader(leader) = &self.state else { return None };
        if id == self.id { Some(self.log.last_index()) } else { leader.peers.get(&id).map(Progress::position) }
    }

    /// Begins a change. Like any proposal, it can get lost with its leader.
    pub fn change_members(&mut self, plan: Plan) -> Result<(), Refused> {
        if !plan.is_valid() {
            return Err(Refused::InvalidPlan);
        }
        if !matches!(self.state, State::Leader(_)) {
            return Err(NotLeader { leader: self.leader() }.into());
        }
        if !self.may_reconfigure() || !self.config.outgoing.is_empty() {
            return Err(Refused::Busy);
        }
        self.reconfigure(Members { plan, ..Members::clone(&self.config) });
        Ok(())
    }

    fn is_config_committed(&self) -> bool {
        self.log.members_index() <= self.known_commit()
    }

    fn may_reconfigure(&self) -> bool {
        let State::Leader(leader) = &self.state else { return false };
        self.is_config_committed() && leader.term_start <= self.known_commit()
    }

    /// As the leader, takes the next step of the plan if that is due.
    pub(super) fn continue_change(&mut self) {
        if self.log.members_index() == 0 || self.config.is_settled() || !self.may_reconfigure() {
            return;
        }
        let Members { voters, outgoing, plan } = &*self.config;
        if !outgoing.is_empty() {
            probe!("a joint configuration has ended");
            self.reconfigure(Members { voters: voters.clone(), outgoing: BTreeSet::new(), plan: plan.clone() });
        } else if self.are_new_voters_ready() {
            self.reconfigure(Members { voters: plan.voters.clone(), outgoing: voters.clone(), plan: plan.clone() });
        }
    }

    /// Whether the joint configuration can commit without a delay. Only a sole voter has a way back from it (`promotion`).
    fn are_new_voters_ready(&self) -> bool {
        let State::Leader(leader) = &self.state else { return false };
        let is_ready = |id| id == self.id || self.has_caught_up(&leader.peers[&id]);
        let planned = &self.config.plan.voters;
        planned.difference(&self.config.voters).all(|&id| is_ready(id)) && is_majority(planned, is_ready)
    }

    pub(super) fn has_caught_up(&self, peer: &Progress) -> bool {
        let near = self.known_commit().saturating_sub(self.options.max_inflight_entries);
        peer.matched >= near.max(self.log.members_index()) && peer.counts(self.options.election_ticks)
    }

    fn reconfigure(&mut self, members: Members) {
        if should_check!("a configuration follows a committed one by joint consensus") {
            self.check_reconfiguration(&members);
        }
        self.append_members(members);
    }

    pub(super) fn append_members(&mut self, members: Members) {
        let index = self.append(Payload::Members(Arc::new(members)));
        self.adopt_members();
        let State::Leader(leader) = &mut self.state else { unreachable!("only a leader changes the members") };
        for id in self.config.others(self.id) {
            leader.peers.entry(id).or_insert_with(|| Progress::new(index));
        }
        // The new voters may have answered the present round already.
        self.confirm_round();
    }

    /// To be called whenever the log has changed.
    pub(super) fn adopt_members(&mut self) {
        let latest = self.log.members_at(self.log.last_index()).unwrap_or(&self.founders);
        if !Arc::ptr_eq(latest, &self.config) {
            self.config = Arc::clone(latest);
        }
    }

    /// Stops sending to removed nodes that know of their removal, or are silent.
    pub(super) fn dismiss_removed(&mut self) {
        let State::Leader(leader) = &mut self.state else { return };
        let (index, ticks) = (self.log.members_index(), self.options.election_ticks);
        leader.peers.retain(|&id, peer| self.config.contains(id) || peer.sent_commit < index && peer.silent < ticks);
    }

    /// A removed voter may lead until its removal is committed, because it may be the only node with that entry.
    pub(super) fn may_lead(&self) -> bool {
        let was_voter = || self.log.members_at(self.log.members_index() - 1).is_some_and(|old| old.has_voter(self.id));
        let is_needed = self.config.has_voter(self.id) || !self.is_config_committed() && was_voter();
        is_needed && !self.is_recovering() && !self.lacks_state
    }
}
