//! What a leader has heard from its followers in its term. The audit decides by that what the leader may do.

use std::collections::BTreeMap;

use engine::raft::{Index, NodeId, Term};

/// What a leader has heard in its term.
#[derive(Default)]
pub struct Reign {
    pub term: Term,
    pub commit: Index,
    /// By voter: up to which index its log equals the leader's, according to its answers.
    pub stored: BTreeMap<NodeId, Index>,
    /// By recovering node: the last round that it has answered. Such a node has no vote, so its answers must not count.
    pub recovering: BTreeMap<NodeId, u64>,
    /// By round of heartbeats: when it began, in nanoseconds.
    pub rounds: BTreeMap<u64, u64>,
    /// By voter: the last round that it has answered.
    pub answered: BTreeMap<NodeId, u64>,
}

impl Reign {
    /// A follower has answered an append.
    pub fn answers(&mut self, peer: NodeId, round: u64, recovering: bool) {
        let answered = if recovering { &mut self.recovering } else { &mut self.answered };
        let last = answered.entry(peer).or_default();
        *last = round.max(*last);
    }

    /// How many nodes in `answered` have answered a round that began at the time `since` or later.
    pub fn confirmations(&self, answered: &BTreeMap<NodeId, u64>, since: u64) -> usize {
        let after = |round: &&u64| self.rounds.get(round).is_some_and(|began| *began >= since);
        answered.values().filter(after).count()
    }

    /// How many voters have answered a round or a later one.
    pub fn has_answered(&self, round: u64) -> usize {
        self.answered.values().filter(|last| **last >= round).count()
    }

    /// Names the nodes whose answers must not count.
    pub fn without_votes(&self) -> String {
        let recovering: Vec<String> = self.recovering.keys().map(|peer| format!("n{peer}")).collect();
        format!("; answers of {} must not count while the node recovers its log", recovering.join(" and "))
    }
}
