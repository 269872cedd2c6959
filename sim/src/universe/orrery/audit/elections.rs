//! Counts the votes behind each candidacy and each leader. Both need a majority: that of the pre-votes protects a
//! working leader, and that of the votes makes sure that a term has one leader.

use std::collections::{BTreeMap, BTreeSet};

use engine::raft::{Envelope, Message, NodeId, Raft, Role, Term};

use super::{Mistake, Place, places};

/// A candidate, its term, and whether it is about pre-votes.
type Election = (NodeId, Term, bool);

pub struct Elections {
    /// The number of nodes.
    nodes: usize,
    /// The other nodes that have voted for the candidate, according to what it has heard.
    votes: BTreeMap<Election, BTreeSet<NodeId>>,
    judged: BTreeSet<Election>,
}

impl Elections {
    pub fn new(nodes: u8) -> Self {
        Self { nodes: usize::from(nodes), votes: BTreeMap::new(), judged: BTreeSet::new() }
    }

    /// See [`super::Rules::stop_counting`].
    pub fn stop_counting(&mut self) {
        self.nodes = 1;
    }

    /// A message has arrived at a node that is up.
    pub fn hears(&mut self, Envelope { from, to, term, message }: &Envelope) {
        // A successor needs no pre-votes.
        if let Message::HandOver(_) = message {
            self.judged.insert((*to, term + 1, true));
        }
        if let Message::VoteGranted | Message::PreVoteGranted = message {
            let in_advance = matches!(message, Message::PreVoteGranted);
            self.votes.entry((*to, *term, in_advance)).or_default().insert(*from);
        }
    }

    /// Checks the votes of a node that has become a candidate or a leader.
    pub fn observes(&mut self, raft: &Raft) -> Option<Mistake> {
        let (id, term) = (raft.id(), raft.term());
        let (in_advance, does, caller) = match raft.role() {
            Role::Candidate => (true, "begins an election in", places::COUNT_PRE_VOTE),
            Role::Leader => (false, "becomes the leader of", places::COUNT_VOTE),
            Role::Follower { .. } | Role::PreCandidate => return None,
        };
        let election = (id, term, in_advance);
        if !self.judged.insert(election) {
            return None;
        }
        let others = self.votes.get(&election).map_or(0, BTreeSet::len);
        let majority = self.nodes / 2 + 1;
        (others + 1 < majority).then(|| {
            let (votes, kind) = (others + 1, if in_advance { "pre-votes" } else { "votes" });
            let text =
                format!("{does} term {term} with {votes} of {} {kind}, and a majority is {majority}", self.nodes);
            Mistake::new(who_miscounts(caller), text)
        })
    }
}

/// The function that takes too few nodes for a majority: the one that counts for all others, or its caller.
pub fn who_miscounts(caller: Place) -> Place {
    // In a cluster of two, no node is a majority without the other.
    if Raft::can_spare_one(1, &[2].into()) { places::IS_QUORUM } else { caller }
}

#[cfg(test)]
mod tests {
    use engine::raft::{HardState, Options, Recovered};

    use super::*;

    #[test]
    fn a_candidate_and_a_leader_need_a_majority() {
        let recovered = Recovered { hard_state: HardState::default(), entries: Vec::new() };
        let mut raft = Raft::new(1, [2, 3, 4].into(), Options::default(), 7, recovered);
        while raft.role() != Role::PreCandidate {
            raft.tick();
        }
        let mut hears = |from, message: &Message, heard: &mut [&mut Elections]| {
            let envelope = Envelope { from, to: 1, term: 1, message: message.clone() };
            for elections in &mut *heard {
                elections.hears(&envelope);
            }
            raft.step(envelope).unwrap();
            if raft.unpersisted().is_some() {
                raft.persisted();
            }
            heard.iter_mut().map(|elections| elections.observes(&raft)).collect::<Vec<_>>()
        };
        // The second one does not hear of the votes of n2.
        let (mut right, mut wrong) = (Elections::new(4), Elections::new(4));
        hears(2, &Message::PreVoteGranted, &mut [&mut right]);
        let found = hears(3, &Message::PreVoteGranted, &mut [&mut right, &mut wrong]);
        let mistake = found[1].clone().unwrap();
        assert!(found[0].is_none() && mistake.place == places::COUNT_PRE_VOTE, "{found:?}");
        hears(2, &Message::VoteGranted, &mut [&mut right]);
        let found = hears(3, &Message::VoteGranted, &mut [&mut right, &mut wrong]);
        let mistake = found[1].clone().unwrap();
        assert!(found[0].is_none() && mistake.place == places::COUNT_VOTE, "{found:?}");
        assert!(mistake.text.contains("leader of term 1 with 2 of 4 votes, and a majority is 3"), "{mistake:?}");
    }
}
