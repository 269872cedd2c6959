//! The way back of a node that has lost its log: it is no voter until it has again what it may have promised.
//!
//! The entry that reinstates a node is created after the loss. So it comes after everything that was committed before
//! the loss, and a node that has it durably has all of that too.

use super::{Monitor, violation};
use crate::Violation;

impl Monitor {
    /// Records that `node` goes on in `term`, though its log is not durable. To be called after a restart, and when the
    /// node sends a vote or acknowledges new entries.
    ///
    /// # Errors
    /// Always, because a power loss makes the node forget what others rely on (Raft paper, 5.2 and 5.3).
    pub fn undurable_log(&mut self, node: usize, term: u64) -> Result<(), Violation> {
        let last = self.nodes[node].log.len();
        let message = format!(
            "node {node} goes on in term {term}, though its log up to index {last} is not durable: a power loss makes \
             it forget what it has promised"
        );
        violation("undurable-log", message)
    }

    /// Records that `node` has started without the log that it had. This must be reported after
    /// [`Monitor::restarted_from`]. `is_voter` says whether it would vote.
    ///
    /// # Errors
    /// If it would vote, because it may have voted for another candidate of the same term before.
    pub fn lost_log(&mut self, node: usize, is_voter: bool) -> Result<(), Violation> {
        self.comparisons += 1;
        self.nodes[node].owes = Some(self.highest_committed());
        if is_voter {
            let message =
                format!("node {node} starts as a voter in term {}, though it has lost its log", self.nodes[node].term);
            return violation("voter-without-log", message);
        }
        Ok(())
    }

    /// Records that `node` is a voter, if it had lost its log before. This must be reported before the entries that the
    /// node has not persisted yet, because a crash can separate them from its vote.
    ///
    /// # Errors
    /// If its log lacks an entry that was committed before the loss. The node may have been one of the quorum that
    /// committed it, and could now help to elect a leader without it.
    pub fn reinstated(&mut self, node: usize) -> Result<(), Violation> {
        let Some(owed) = self.nodes[node].owes.take() else { return Ok(()) };
        self.comparisons += 1;
        let state = &self.nodes[node];
        let last = state.log.len() as u64;
        // The entry that reinstates the node comes after the owed ones.
        if last <= owed || state.chain(owed) != self.committed_chain(owed) {
            let message = format!(
                "node {node} votes again in term {}, but its durable log ends at index {last} or differs, and index \
                 {owed} was committed before it lost its log",
                state.term
            );
            return violation("reinstated-too-early", message);
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::super::tests::{group, rejected};
    use super::*;

    /// Node 1 has lost its log when two entries were committed.
    fn loss() -> Monitor {
        let mut monitor = group();
        monitor.forgot(1);
        monitor.restarted_from(1, (0, 0), []).unwrap();
        monitor.lost_log(1, false).unwrap();
        monitor
    }

    #[test]
    fn a_node_goes_on_only_with_a_durable_log() {
        rejected(group().undurable_log(1, 1), "undurable-log");
    }

    #[test]
    fn a_node_without_its_log_is_no_voter() {
        loss();
        rejected(group().lost_log(1, true), "voter-without-log");
    }

    #[test]
    fn a_node_votes_again_when_it_has_all_that_it_may_have_promised() {
        let votes_with = |log: &[(u64, u64)]| {
            let mut monitor = loss();
            monitor.appended(1, 1, log.iter().copied()).unwrap();
            // A restart does not change what the node owes.
            monitor.restarted_from(1, (0, 0), log.iter().copied()).unwrap();
            monitor.reinstated(1)
        };
        votes_with(&[(1, 10), (1, 11), (2, 12)]).unwrap();
        rejected(votes_with(&[]), "reinstated-too-early");
        rejected(votes_with(&[(1, 10), (1, 11)]), "reinstated-too-early");
        rejected(votes_with(&[(1, 10), (2, 11), (2, 12)]), "reinstated-too-early");
        // A node that has never lost its log owes nothing.
        group().reinstated(2).unwrap();
    }
}
