//! The steps of replication: a node stores entries, acknowledges them, and a leader commits what a quorum has.
//!
//! An acknowledgement is checked when it leaves its sender. What a leader concludes from acknowledgements is compared
//! with those that were sent to it in its term. They stay known when their sender loses its disk, because the leader
//! may still receive them.

use std::collections::BTreeMap;

use super::{Monitor, violation};
use crate::Violation;

/// What a follower has answered to the leader of a term as a voter.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Answer {
    /// The highest index that the follower has acknowledged.
    index: u64,
    /// The latest round of appends that it has answered.
    pub(super) round: u64,
}

/// By term and follower.
pub(super) type Answers = BTreeMap<(u64, usize), Answer>;

/// What is known of a node that leads.
#[derive(Clone, Copy, Debug)]
pub(super) struct Reign {
    term: u64,
    /// The leader's commit index when it was last observed.
    committed: u64,
}

impl Monitor {
    /// As [`Monitor::appended`], for a node that was in its last reported [term](Monitor::term) or a later one when it
    /// changed its log.
    ///
    /// # Errors
    /// Also if the node replaces an entry that was committed in that term or before, no matter whether it knows of the
    /// commit. The leader of its term has this entry, so no correct leader replaces it (Raft paper, 5.4.3).
    pub fn replicated(
        &mut self,
        node: usize,
        first_index: u64,
        entries: impl IntoIterator<Item = (u64, u64)>,
    ) -> Result<(), Violation> {
        let term = self.nodes[node].term;
        let committed = self.committed_until(term).filter(|&(_, index)| index >= first_index);
        let before = self.nodes[node].chain(first_index);
        let replaced = committed.filter(|_| first_index > 0 && before == self.committed_chain(first_index));
        self.appended(node, first_index, entries)?;
        if let Some((by, _)) = replaced.filter(|_| self.nodes[node].chain(first_index) != before) {
            let message = format!("node {node} replaced index {first_index} in term {term}, committed by term {by}");
            return violation("committed-entry-replaced", message);
        }
        Ok(())
    }

    /// Records that `node` tells the `leader` of `term` that their logs are equal up to `index`. `is_voter` is false if
    /// the node has lost its log and is not reinstated.
    ///
    /// # Errors
    /// If the logs differ there, or if one of them is shorter. The leader counts copies of its own entries, and commits
    /// what a quorum has (Raft paper, 5.3). Also if the node has not written its term, or that it is a voter again.
    pub fn acknowledged(
        &mut self,
        node: usize,
        leader: usize,
        term: u64,
        index: u64,
        is_voter: bool,
    ) -> Result<(), Violation> {
        self.comparisons += 1;
        if is_voter {
            let known = self.answers.entry((term, node)).or_default();
            known.index = index.max(known.index);
        }
        let (follower, leader_log) = (&self.nodes[node], &self.nodes[leader]);
        // In a later term, either log can have changed since the append.
        let comparable = follower.term == term && leader_log.term == term && leader_log.led == term;
        let own = follower.chain(index);
        if comparable && (own.is_none() || own != leader_log.chain(index)) {
            let message = format!(
                "node {node} acknowledged index {index} to node {leader} in term {term}, but their logs differ"
            );
            return violation("false-acknowledgement", message);
        }
        self.check_status(node, term, is_voter)
    }

    /// Records that `node` answers an append of this `round` from the leader of `term`, no matter whether the append fits
    /// its log. `is_voter` is as above.
    pub fn answered_append(&mut self, node: usize, term: u64, round: u64, is_voter: bool) {
        self.nodes[node].ballot.hears_leader(term);
        if is_voter {
            let known = self.answers.entry((term, node)).or_default();
            known.round = round.max(known.round);
        }
    }

    /// Records that the `leader` of `term` takes the log of `node` for equal to its own up to `index`: its match index.
    ///
    /// # Errors
    /// If the node has not acknowledged that as a voter in this term. The leader would count a copy that need not exist
    /// (Raft paper, 5.3).
    pub fn matched(&mut self, leader: usize, term: u64, node: usize, index: u64) -> Result<(), Violation> {
        self.comparisons += 1;
        let acknowledged = self.answers.get(&(term, node)).map_or(0, |answer| answer.index);
        if index > acknowledged {
            let message = format!(
                "node {leader} counts on index {index} of node {node} in term {term}, but the node has acknowledged \
                 index {acknowledged} as a voter"
            );
            return violation("match-beyond-acknowledged", message);
        }
        Ok(())
    }

    /// Records the state of `node` after a step: its term, whether it leads, and its commit index. Its new log entries
    /// must be reported before this, and its commit index by [`Monitor::committed`] after it. `quorum` is the number of
    /// nodes that can elect a leader.
    ///
    /// # Errors
    /// If no quorum has voted for a new leader, if a leader commits what it must not, or if a follower commits what no
    /// leader has committed.
    pub fn observed(
        &mut self,
        node: usize,
        term: u64,
        leads: bool,
        committed: u64,
        quorum: usize,
    ) -> Result<(), Violation> {
        let before = std::mem::replace(&mut self.nodes[node].reign, leads.then_some(Reign { term, committed }));
        if leads && before.is_none_or(|before| before.term != term) {
            self.nodes[node].led = term;
            self.elected(node, term, quorum)?;
        }
        match before {
            None => self.heard_commit(node, term, committed),
            Some(before) if leads && before.term == term && before.committed < committed => {
                self.decided_commit(node, term, committed, quorum)
            }
            // If the node led for a part of the step only, it may have decided the commit or heard of it.
            Some(_) => Ok(()),
        }
    }

    /// Checks a commit index that a leader has advanced. A quorum must have the entry durably, so that every later
    /// leader has it. The entry must be of the leader's own term, because a later leader can replace an older one even
    /// if a quorum has it (Raft paper, 5.4.2).
    fn decided_commit(&mut self, node: usize, term: u64, index: u64, quorum: usize) -> Result<(), Violation> {
        self.comparisons += 2;
        let of = self.nodes[node].log.get(index as usize - 1).map(|link| link.term);
        if let Some(of) = of.filter(|&of| of != term) {
            let message = format!("node {node} committed index {index} of term {of} as the leader of term {term}");
            return violation("commit-of-earlier-term", message);
        }
        let followers = self.answers.range((term, 0)..=(term, usize::MAX));
        // The leader has the entry itself.
        let copies =
            1 + followers.filter(|&(&(_, follower), answer)| follower != node && answer.index >= index).count();
        let stores = |other| self.answers.get(&(term, other)).is_some_and(|answer| answer.index >= index);
        if let Some(quorum) = self.missing_quorum(node, copies, quorum, stores) {
            let message = format!(
                "node {node} committed index {index} as the leader of term {term} with {copies} durable copies on \
                 voters, and a quorum is {quorum}"
            );
            return violation("commit-without-quorum", message);
        }
        Ok(())
    }

    /// Checks the commit index of a node that has not led. Only leaders decide what is committed (Raft paper, 5.3).
    fn heard_commit(&mut self, node: usize, term: u64, index: u64) -> Result<(), Violation> {
        self.comparisons += 1;
        let highest = self.highest_committed();
        if index > highest {
            let message = format!(
                "node {node} takes index {index} for committed in term {term}, but leaders have committed only up to \
                 index {highest}"
            );
            return violation("commit-without-leader", message);
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::super::tests::{group, rejected};
    use super::*;

    /// Node 0 leads term 2, in which it has appended index 3. Node 1 has this entry too.
    fn reign() -> Monitor {
        let mut monitor = group();
        for node in 0..2 {
            monitor.term(node, 2).unwrap();
            monitor.replicated(node, 3, [(2, 12)]).unwrap();
        }
        monitor.granted(1, 2, 0, true).unwrap();
        monitor.observed(0, 2, true, 0, 2).unwrap();
        monitor
    }

    #[test]
    fn an_entry_is_replaced_only_if_no_term_so_far_has_committed_it() {
        // Node 1 does not know that index 2 is committed, but it is in the term that has committed it.
        rejected(group().replicated(1, 2, [(1, 99)]), "log-matching");
        rejected(group().replicated(1, 2, [(2, 11)]), "committed-entry-replaced");
        rejected(group().replicated(1, 1, []), "committed-entry-replaced");
        group().replicated(1, 2, [(1, 11)]).unwrap();
        let mut monitor = group();
        monitor.replicated(1, 3, [(1, 12)]).unwrap();
        monitor.replicated(1, 3, [(2, 12)]).unwrap();
        // Node 2 is in an earlier term, whose leader need not have the entry.
        let mut monitor = group();
        monitor.replicated(2, 1, [(1, 10), (1, 11)]).unwrap();
        monitor.replicated(2, 2, [(2, 12)]).unwrap();
    }

    #[test]
    fn an_acknowledgement_is_about_equal_logs() {
        // Index 3 of node 2 is of another term than that of the leader.
        let acknowledges = |node, term, index| {
            let mut monitor = reign();
            monitor.replicated(2, 1, [(1, 10), (1, 11), (1, 12)]).unwrap();
            monitor.term(2, term).unwrap();
            monitor.acknowledged(node, 0, 2, index, true)
        };
        acknowledges(1, 2, 3).unwrap();
        acknowledges(2, 2, 2).unwrap();
        rejected(acknowledges(2, 2, 3), "false-acknowledgement");
        rejected(acknowledges(1, 2, 4), "false-acknowledgement");
        // In a later term, the log can have changed since the append.
        acknowledges(2, 3, 3).unwrap();
    }

    #[test]
    fn a_match_index_rests_on_acknowledgements_of_a_voter() {
        let matches = |term, is_voter, index| {
            let mut monitor = reign();
            monitor.acknowledged(1, 0, term, 2, is_voter).unwrap();
            monitor.matched(0, 2, 1, index)
        };
        matches(2, true, 2).unwrap();
        matches(2, false, 0).unwrap();
        rejected(matches(2, true, 3), "match-beyond-acknowledged");
        rejected(matches(2, false, 2), "match-beyond-acknowledged");
        rejected(matches(1, true, 2), "match-beyond-acknowledged");
    }

    #[test]
    fn a_leader_commits_entries_of_its_term_that_a_quorum_has() {
        let commits = |voter, index| {
            let mut monitor = reign();
            monitor.acknowledged(1, 0, 2, 3, voter).unwrap();
            monitor.observed(0, 2, true, index, 2)
        };
        commits(true, 3).unwrap();
        rejected(commits(false, 3), "commit-without-quorum");
        rejected(commits(true, 2), "commit-of-earlier-term");
    }

    #[test]
    fn a_follower_commits_what_a_leader_has_committed() {
        reign().observed(1, 2, false, 2, 2).unwrap();
        rejected(reign().observed(1, 2, false, 3, 2), "commit-without-leader");
        // A leader that is replaced in the same step may have committed the entry before.
        reign().observed(0, 3, false, 3, 2).unwrap();
    }
}
