//! Requests for votes: which ones a node must grant, and which ones it must refuse.
//!
//! A node must vote for a candidate whose log is not older than its own, unless it has voted for another one or hears
//! from a leader. Otherwise the group can stay without a leader forever. While a node hears from a leader, it must not
//! support a candidate. Otherwise a node that the leader cannot reach deposes it again and again (Ongaro's thesis, 4.2.3
//! and 9.6).
//!
//! A request counts when the node takes it, and the answer is due when the node's step ends.

use super::{Monitor, violation};
use crate::Violation;

/// A candidate asks a node for its vote.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct VoteRequest {
    /// The node that asks.
    pub candidate: usize,
    /// The term that the candidate wants to lead.
    pub term: u64,
    /// The term and the index of the last entry in the candidate's log.
    pub last: (u64, u64),
    /// Whether this is a pre-vote, which promises nothing.
    pub in_advance: bool,
}

/// What a node is when it takes a [`VoteRequest`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Voter {
    /// The latest term that the node has seen.
    pub term: u64,
    /// Whether it has voted in this term.
    pub has_voted: bool,
    /// The term and the index of the last entry in its log.
    pub last: (u64, u64),
    /// Whether it leads or knows a leader.
    pub has_leader: bool,
    /// Whether it has lost its log, and may not vote.
    pub recovering: bool,
}

/// What is known of a node's answers to candidates.
#[derive(Debug, Default)]
pub(super) struct Ballot {
    /// How many ticks the node has counted, and how many of them before its present step.
    ticks: u64,
    before: u64,
    /// The term in which the node last heard from a leader, and the ticks at that time.
    heard: Option<(u64, u64)>,
    /// What the node must grant before its step ends.
    owed: Vec<VoteRequest>,
    /// What it must not grant.
    barred: Vec<VoteRequest>,
}

impl Ballot {
    /// The node has answered an append of the leader of `term`.
    pub(super) fn hears_leader(&mut self, term: u64) {
        self.heard = Some((term, self.before));
    }
}

impl Monitor {
    /// Records that `node` counts a tick.
    pub fn ticked(&mut self, node: usize) {
        self.nodes[node].ballot.ticks += 1;
    }

    /// Records that `node` takes a request for its vote. For `patience` ticks after it has heard from a leader, a node
    /// must not support another one.
    pub fn asked_for_vote(&mut self, node: usize, voter: Voter, request: VoteRequest, patience: u64) {
        let VoteRequest { term, last, in_advance, .. } = request;
        let ballot = &mut self.nodes[node].ballot;
        // Nobody is in the term of a pre-vote yet, so a node that is has nothing to give.
        let is_free = term > voter.term || !in_advance && term == voter.term && !voter.has_voted;
        if is_free && !voter.has_leader && !voter.recovering && last >= voter.last {
            ballot.owed.push(request);
        }
        let hears = ballot.heard.is_some_and(|(of, at)| of == voter.term && ballot.ticks - at < patience);
        ballot.barred.retain(|barred| (barred.candidate, barred.term) != (request.candidate, term));
        if in_advance && voter.has_leader && hears {
            ballot.barred.push(request);
        }
    }

    /// Records that `node` sends a vote to the candidate of `term`, or a pre-vote if that is `in_advance`.
    ///
    /// # Errors
    /// If it hears from a leader, and supports another node in advance.
    pub fn supports(&mut self, node: usize, candidate: usize, term: u64, in_advance: bool) -> Result<(), Violation> {
        let is_this = |request: &VoteRequest| (request.candidate, request.term) == (candidate, term);
        let ballot = &mut self.nodes[node].ballot;
        ballot.owed.retain(|request| !is_this(request));
        // The vote may be older than the question that must not be answered: the candidate leads by now.
        if in_advance && ballot.barred.iter().any(is_this) {
            let message =
                format!("node {node} would vote for {candidate} in term {term}, though it hears from a leader");
            return violation("vote-against-leader", message);
        }
        Ok(())
    }

    /// Records that `node` has ended its step, and has sent all its answers.
    ///
    /// # Errors
    /// If it has refused a vote that it owes.
    pub fn ended_step(&mut self, node: usize) -> Result<(), Violation> {
        let state = &mut self.nodes[node];
        state.unchanged = state.log.len() as u64;
        state.ballot.before = state.ballot.ticks;
        state.ballot.barred.clear();
        if state.ballot.owed.is_empty() {
            return Ok(());
        }
        let VoteRequest { candidate, term, last, .. } = state.ballot.owed.swap_remove(0);
        state.ballot.owed.clear();
        let own = state.last();
        let message = format!(
            "node {node} refuses to vote for {candidate} in term {term}, though the candidate's log is not older than its \
             own: it ends at index {} of term {}, and its own at index {} of term {}",
            last.1, last.0, own.1, own.0
        );
        violation("refused-vote", message)
    }
}

#[cfg(test)]
mod tests {
    use super::super::tests::{group, rejected};
    use super::*;

    const VOTER: Voter = Voter { term: 1, has_voted: true, last: (1, 2), has_leader: false, recovering: false };
    const REQUEST: VoteRequest = VoteRequest { candidate: 2, term: 2, last: (1, 2), in_advance: true };

    #[test]
    fn a_node_gives_the_votes_that_it_owes() {
        let refuses = |voter, request| {
            let mut monitor = group();
            monitor.asked_for_vote(1, voter, request, 10);
            monitor.ended_step(1)
        };
        rejected(refuses(VOTER, REQUEST), "refused-vote");
        rejected(refuses(VOTER, VoteRequest { last: (2, 1), ..REQUEST }), "refused-vote");
        let in_same_term = VoteRequest { term: 1, in_advance: false, ..REQUEST };
        rejected(refuses(Voter { has_voted: false, ..VOTER }, in_same_term), "refused-vote");
        refuses(VOTER, in_same_term).unwrap();
        refuses(VOTER, VoteRequest { term: 1, ..REQUEST }).unwrap();
        refuses(VOTER, VoteRequest { last: (1, 1), ..REQUEST }).unwrap();
        refuses(Voter { has_leader: true, ..VOTER }, REQUEST).unwrap();
        refuses(Voter { recovering: true, ..VOTER }, REQUEST).unwrap();

        let mut monitor = group();
        monitor.asked_for_vote(1, VOTER, REQUEST, 10);
        monitor.supports(1, 2, 2, true).unwrap();
        monitor.ended_step(1).unwrap();
    }

    #[test]
    fn a_node_that_hears_a_leader_supports_nobody_else() {
        let supports = |term, ticks, in_advance| {
            let mut monitor = group();
            monitor.answered_append(1, 1, 0, true);
            monitor.ended_step(1).unwrap();
            for _ in 0..ticks {
                monitor.ticked(1);
            }
            monitor.asked_for_vote(1, Voter { term, has_leader: true, ..VOTER }, REQUEST, 10);
            monitor.supports(1, 2, 2, in_advance)
        };
        rejected(supports(1, 0, true), "vote-against-leader");
        rejected(supports(1, 9, true), "vote-against-leader");
        supports(1, 10, true).unwrap();
        // It has voted for the candidate, which then has won, and whose older question comes last.
        supports(1, 0, false).unwrap();
        // It knows the leader of a later term, but not since when.
        supports(2, 0, true).unwrap();
    }
}
