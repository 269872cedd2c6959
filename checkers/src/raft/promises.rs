//! What a node must have written before it makes a promise. After a restart it only knows what its log file says.

use super::{Monitor, violation};
use crate::Violation;

/// What a node writes about itself, apart from its log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct HardState {
    /// The latest term that the node has seen.
    pub term: u64,
    /// The candidate that it has voted for in this term.
    pub vote: Option<usize>,
    /// Whether it has lost its log, and is no voter yet.
    pub recovering: bool,
}

impl Monitor {
    /// Records what `node` has written, or what it has found on its disk. This must be reported before the messages that
    /// the node sends afterwards.
    pub fn wrote(&mut self, node: usize, state: HardState) {
        self.nodes[node].written = Some(state);
    }

    /// Checks a vote that `node` is about to send, or to count for itself.
    pub(super) fn check_vote(&mut self, node: usize, term: u64, candidate: usize) -> Result<(), Violation> {
        self.comparisons += 1;
        let Some(HardState { term: written, vote, .. }) = self.nodes[node].written else { return Ok(()) };
        // In a later term, the node can no longer vote in this one.
        if written < term || written == term && vote != Some(candidate) {
            let message = format!(
                "node {node} votes for {candidate} in term {term}, but has not written that: after a restart, it can vote \
                 for another candidate"
            );
            return violation("unwritten-vote", message);
        }
        Ok(())
    }

    /// Checks an acknowledgement that `node` is about to send in `term`.
    pub(super) fn check_status(&mut self, node: usize, term: u64, is_voter: bool) -> Result<(), Violation> {
        self.comparisons += 1;
        let Some(HardState { term: written, recovering, .. }) = self.nodes[node].written else { return Ok(()) };
        let what = if written < term {
            format!("follows the leader of term {term}")
        } else if is_voter && recovering {
            "is a voter again".to_owned()
        } else {
            return Ok(());
        };
        violation("unwritten-status", format!("node {node} {what}, but has not written that: a restart undoes it"))
    }
}

#[cfg(test)]
mod tests {
    use super::super::tests::{group, rejected};
    use super::*;

    #[test]
    fn a_vote_is_written_before_it_is_sent() {
        let votes = |written, vote| {
            let mut monitor = group();
            monitor.wrote(1, HardState { term: written, vote, recovering: false });
            monitor.granted(1, 3, 2, true)
        };
        votes(3, Some(2)).unwrap();
        votes(4, None).unwrap();
        rejected(votes(3, None), "unwritten-vote");
        rejected(votes(3, Some(0)), "unwritten-vote");
        rejected(votes(2, Some(2)), "unwritten-vote");
        let mut monitor = group();
        monitor.wrote(2, HardState { term: 3, vote: None, recovering: false });
        rejected(monitor.campaigned(2, 3, (0, 0)), "unwritten-vote");
    }

    #[test]
    fn a_status_is_written_before_it_is_told() {
        let acknowledges = |written, recovering, is_voter| {
            let mut monitor = group();
            monitor.wrote(1, HardState { term: written, vote: None, recovering });
            monitor.acknowledged(1, 0, 1, 2, is_voter)
        };
        acknowledges(1, false, true).unwrap();
        acknowledges(1, true, false).unwrap();
        rejected(acknowledges(0, false, true), "unwritten-status");
        rejected(acknowledges(1, true, true), "unwritten-status");
    }
}
