//! Membership changes. The monitor reads the configuration of a node from its own copy of that node's log.

use std::collections::BTreeSet;

use super::{Monitor, violation};
use crate::Violation;

/// A quorum has a majority of each of these sets. A joint configuration has two: the incoming voters, and the outgoing ones.
pub type Voters = Vec<BTreeSet<usize>>;

impl Monitor {
    /// Records that the entry with this index and term is a configuration.
    pub fn configuration(&mut self, index: u64, term: u64, voters: Voters) {
        self.configurations.insert((index, term), voters);
    }

    /// Records the configuration that `node` has appended as the leader and not persisted yet, or that there is none. It counts
    /// at once, although it reaches the monitor's copy of the log only later, for example when a full disk has space again.
    pub fn unpersisted_configuration(&mut self, node: usize, voters: Option<Voters>) {
        self.nodes[node].unpersisted_voters = voters;
    }

    /// The configurations in the log of `node` with their indexes, the latest first.
    fn configurations_of(&self, node: usize) -> impl Iterator<Item = (u64, &Voters)> {
        let holds = move |&(index, term): &(u64, u64)| {
            self.nodes[node].log.get(index as usize - 1).is_some_and(|link| link.term == term)
        };
        self.configurations
            .iter()
            .rev()
            .filter(move |(entry, _)| holds(entry))
            .map(|((index, _), voters)| (*index, voters))
    }

    /// Describes the quorum that `node` lacks in each configuration that it has had in its present step. The node itself agrees.
    /// Before the first configuration, `count` nodes agree, and `quorum` must.
    pub(super) fn missing_quorum(
        &self,
        node: usize,
        count: usize,
        quorum: usize,
        agrees: impl Fn(usize) -> bool,
    ) -> Option<String> {
        let has_majority =
            |set: &BTreeSet<usize>| 2 * set.iter().filter(|&&id| id == node || agrees(id)).count() > set.len();
        if self.nodes[node].unpersisted_voters.as_ref().is_some_and(|voters| voters.iter().all(has_majority)) {
            return None;
        }
        for (index, voters) in self.configurations_of(node) {
            if voters.iter().all(has_majority) {
                return None;
            }
            if index <= self.nodes[node].unchanged {
                return Some(format!("a majority of each of {voters:?}"));
            }
        }
        (count < quorum).then(|| quorum.to_string())
    }

    /// Whether the latest configuration of `node` is a committed joint one, and a majority of its incoming voters agrees. A leader
    /// then appends these voters alone, and a later leader can replace that entry within the same step.
    pub(super) fn has_incoming_quorum(&self, node: usize, agrees: impl Fn(usize) -> bool) -> bool {
        let Some((index, voters)) = self.configurations_of(node).next() else { return false };
        let [incoming, _] = &voters[..] else { return false };
        let agreeing = incoming.iter().filter(|&&id| id == node || agrees(id)).count();
        index <= self.highest_committed() && 2 * agreeing > incoming.len()
    }

    /// Records which voters `node` counts.
    ///
    /// # Errors
    /// If its log has others.
    pub fn counts_voters(&mut self, node: usize, voters: &Voters) -> Result<(), Violation> {
        self.comparisons += 1;
        match self.configurations_of(node).next() {
            Some((index, latest)) if latest != voters => violation(
                "stale-members",
                format!("node {node} counts the voters {voters:?}, but index {index} has {latest:?}"),
            ),
            _ => Ok(()),
        }
    }

    /// Records that `node` has appended a configuration at `index` as the leader, and has committed up to `committed`.
    ///
    /// # Errors
    /// If it has committed no entry of its term, or not the configuration before. Two leaders could then have quorums that
    /// share no node.
    pub fn reconfigured(&mut self, node: usize, index: u64, committed: u64) -> Result<(), Violation> {
        self.comparisons += 1;
        let term = |index: u64| Some(self.nodes[node].log.get(index.checked_sub(1)? as usize)?.term);
        if term(committed) < term(index)
            || self.configurations_of(node).any(|(other, _)| committed < other && other < index)
        {
            let message =
                format!("node {node} changes the members at index {index}, but has committed only index {committed}");
            return violation("premature-change", message);
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::super::tests::{group, rejected};
    use super::*;

    /// Index 3 of node 0 makes the voters 0, 1 and 2 joint with 2 alone.
    fn joint() -> Monitor {
        let mut monitor = group();
        monitor.appended(0, 3, [(2, 12), (2, 13)]).unwrap();
        monitor.configuration(3, 2, vec![[2].into(), [0, 1, 2].into()]);
        monitor.ended_step(0).unwrap();
        monitor
    }

    #[test]
    fn a_joint_quorum_has_both_majorities() {
        let wins_with = |voter| {
            let mut monitor = joint();
            monitor.granted(voter, 3, 0, false).unwrap();
            monitor.observed(0, 3, true, 0, 2)
        };
        wins_with(2).unwrap();
        rejected(wins_with(1), "leader-without-quorum");
        rejected(joint().counts_voters(0, &vec![[2].into()]), "stale-members");
    }

    #[test]
    fn a_configuration_counts_before_it_is_persisted() {
        let lacks_quorum = |unpersisted| {
            let mut monitor = joint();
            monitor.unpersisted_configuration(0, unpersisted);
            monitor.missing_quorum(0, 1, 1, |_| false).is_some()
        };
        assert!(lacks_quorum(None));
        assert!(lacks_quorum(Some(vec![[0, 2].into()])));
        assert!(!lacks_quorum(Some(vec![[0].into()])));
    }

    #[test]
    fn the_incoming_voters_suffice_only_after_the_commit() {
        let mut monitor = joint();
        assert!(!monitor.has_incoming_quorum(0, |id| id == 2));
        monitor.committed(0, 3).unwrap();
        assert!(monitor.has_incoming_quorum(0, |id| id == 2) && !monitor.has_incoming_quorum(0, |id| id == 1));
    }

    #[test]
    fn a_change_waits_for_a_commit_of_its_term() {
        joint().reconfigured(0, 4, 3).unwrap();
        rejected(joint().reconfigured(0, 3, 2), "premature-change");
    }
}
