//! The steps of an election: a candidate asks for votes, nodes vote, and a quorum of votes makes a leader.
//!
//! A vote counts for the monitor when it leaves its sender, so before any candidate can count it. The votes that a node
//! gave stay known when the node loses its disk, because the candidate may still receive them.

use std::collections::{BTreeMap, BTreeSet};

use super::{Monitor, violation};
use crate::Violation;

/// A node's attempt to lead a term.
#[derive(Debug, Default)]
pub(super) struct Campaign {
    /// The term and the index of the last entry of the candidate's log. `None` if that is not reported.
    log: Option<(u64, u64)>,
    /// The other nodes that voted for the candidate.
    voters: BTreeSet<usize>,
}

/// By term and candidate.
pub(super) type Campaigns = BTreeMap<(u64, usize), Campaign>;

impl Monitor {
    /// Records that `node` asks for votes in `term`. The last entry of its log has this term and this index.
    ///
    /// # Errors
    /// If it has not written that it votes for itself.
    pub fn campaigned(&mut self, node: usize, term: u64, last: (u64, u64)) -> Result<(), Violation> {
        self.campaigns.entry((term, node)).or_default().log = Some(last);
        self.check_vote(node, term, node)
    }

    /// Records that `node` sends its vote in `term` to `candidate`. `has_written` says whether the node has changed its
    /// log in the same step. Its log at the time of the vote is then unknown.
    ///
    /// # Errors
    /// If the node voted for another candidate in this term. If the candidate's log is older than the node's: a quorum
    /// of such votes could elect a leader that lacks a committed entry (Raft paper, 5.4.1). If the node has not written
    /// the vote, or should not give it.
    pub fn granted(&mut self, node: usize, term: u64, candidate: usize, has_written: bool) -> Result<(), Violation> {
        self.supports(node, candidate, term, false)?;
        self.vote(node, term, candidate as u64)?;
        self.check_vote(node, term, candidate)?;
        self.comparisons += 1;
        let campaign = self.campaigns.entry((term, candidate)).or_default();
        campaign.voters.insert(node);
        let (own, theirs) = (self.nodes[node].last(), campaign.log);
        if let Some(theirs) = theirs.filter(|&theirs| !has_written && theirs < own) {
            let message = format!(
                "node {node} voted for {candidate} in term {term}, though its own log ends at index {} of term {}, and \
                 the candidate's at index {} of term {}",
                own.1, own.0, theirs.1, theirs.0
            );
            return violation("vote-for-older-log", message);
        }
        Ok(())
    }

    /// Checks that a quorum has voted for the new leader of a term: two quorums share a node, which votes only once, so
    /// a term has one leader (Raft paper, 5.2).
    pub(super) fn elected(&mut self, node: usize, term: u64, quorum: usize) -> Result<(), Violation> {
        self.comparisons += 1;
        // The leader has voted for itself.
        let votes = 1 + self.campaigns.get(&(term, node)).map_or(0, |campaign| campaign.voters.len());
        let voted = |other| self.campaigns.get(&(term, node)).is_some_and(|campaign| campaign.voters.contains(&other));
        if let Some(quorum) = self.missing_quorum(node, votes, quorum, voted) {
            let message = format!("node {node} leads term {term} with {votes} votes, and a quorum is {quorum}");
            return violation("leader-without-quorum", message);
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::super::tests::{group, rejected};

    #[test]
    fn a_vote_goes_to_a_log_that_is_no_older() {
        let votes = |last, has_written| {
            let mut monitor = group();
            monitor.campaigned(2, 3, last).unwrap();
            monitor.granted(1, 3, 2, has_written)
        };
        // The log of node 1 ends at index 2 of term 1.
        votes((1, 2), false).unwrap();
        votes((2, 1), false).unwrap();
        rejected(votes((1, 1), false), "vote-for-older-log");
        rejected(votes((0, 9), false), "vote-for-older-log");
        votes((1, 1), true).unwrap();
        group().granted(1, 3, 2, false).unwrap();
    }

    #[test]
    fn a_vote_that_is_sent_counts_like_one_that_is_kept() {
        let mut monitor = group();
        monitor.granted(1, 3, 2, false).unwrap();
        monitor.granted(1, 3, 2, false).unwrap();
        rejected(monitor.granted(1, 3, 0, false), "double-vote");
        monitor.granted(1, 4, 0, false).unwrap();
    }

    #[test]
    fn a_leader_has_the_votes_of_a_quorum() {
        let mut monitor = group();
        monitor.granted(1, 2, 0, false).unwrap();
        // The candidate may receive a vote that its sender has forgotten.
        monitor.forgot(1);
        monitor.observed(0, 2, true, 0, 2).unwrap();
        rejected(monitor.observed(0, 3, true, 0, 2), "leader-without-quorum");
        let mut monitor = group();
        monitor.granted(1, 2, 0, false).unwrap();
        monitor.granted(1, 2, 0, false).unwrap();
        rejected(monitor.observed(0, 2, true, 0, 3), "leader-without-quorum");
    }
}
