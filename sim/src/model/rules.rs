//! What must hold after each step, and the part of the past that this needs.

use std::collections::BTreeMap;

use engine::raft::{Entry, Index, NodeId, Payload, Raft, Role, Term};

/// The name of a rule.
pub type Rule = &'static str;

const ELECTION: Rule = "election safety";
const MATCHING: Rule = "log matching";
const COMPLETENESS: Rule = "leader completeness";
const MACHINE: Rule = "state machine safety";
const READS: Rule = "fresh reads";
const MEMBERS: Rule = "members as in the log";
pub const AMNESIA: Rule = "no false amnesia";
pub const ASSERTIONS: Rule = "the engine's assertions";
pub const ALL: [Rule; 8] = [ELECTION, MATCHING, COMPLETENESS, MACHINE, READS, MEMBERS, AMNESIA, ASSERTIONS];

#[derive(Clone, Debug, Default, PartialEq, Hash)]
pub struct History {
    leaders: BTreeMap<Term, NodeId>,
    /// Each with the term in which it was committed.
    committed: Vec<(Entry, Term)>,
}

fn require(rule: Rule, holds: bool) -> Result<(), Rule> {
    if holds { Ok(()) } else { Err(rule) }
}

impl History {
    pub fn committed(&self) -> Index {
        self.committed.len() as Index
    }

    /// Checks a node that has made a step. The token of a read is the index that was committed when the read began.
    pub fn check<'a>(
        &mut self,
        node: &'a Raft,
        reads: &[(u64, Index)],
        all: impl Iterator<Item = &'a Raft>,
    ) -> Result<(), Rule> {
        require(
            ELECTION,
            node.role() != Role::Leader || *self.leaders.entry(node.term()).or_insert(node.id()) == node.id(),
        )?;
        require(READS, reads.iter().all(|(committed, index)| committed <= index))?;
        let mut known = self.committed.iter().take(node.commit_index() as usize);
        require(MACHINE, node.base_index() <= self.committed() && known.all(|(entry, _)| holds(node, entry)))?;
        let new = node.entries(self.committed() + 1, node.commit_index());
        self.committed.extend(new.iter().map(|entry| (entry.clone(), node.term())));
        let compacted = self.committed[..node.base_index() as usize].iter().map(|(entry, _)| entry);
        let latest = compacted.chain(node.persisted_entries()).rev().find_map(|entry| match &entry.payload {
            Payload::Members(members) => Some(&**members),
            _ => None,
        });
        require(MEMBERS, latest.is_none_or(|members| members == node.members()))?;
        for other in all {
            let differs = |entry: &&Entry| other.term_at(entry.index) != Some(entry.term);
            require(
                MATCHING,
                node.persisted_entries().iter().rev().skip_while(differs).all(|entry| holds(other, entry)),
            )?;
            let mut earlier = self.committed.iter().filter(|(_, term)| *term < other.term());
            require(COMPLETENESS, other.role() != Role::Leader || earlier.all(|(entry, _)| holds(other, entry)))?;
        }
        Ok(())
    }
}

fn holds(node: &Raft, entry: &Entry) -> bool {
    let is_base = || node.term_at(entry.index) == Some(entry.term);
    entry.index < node.base_index() || node.entry(entry.index).map_or_else(is_base, |own| own == entry)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use engine::raft::{HardState, Options, Recovered, Timer};

    use super::*;

    /// A node that takes itself for the whole cluster, and leads the term after `term`.
    fn lonely(id: NodeId, term: Term) -> Raft {
        let recovered = Recovered { hard_state: HardState { term, ..HardState::default() }, entries: Vec::new() };
        let mut node = Raft::new(id, BTreeSet::new(), Options::default(), 0, recovered);
        node.expire(Timer::Election);
        while node.unpersisted().is_some() {
            node.persisted();
        }
        node
    }

    #[test]
    fn a_split_cluster_breaks_the_rules() {
        let (mut history, first, later) = (History::default(), lonely(1, 0), lonely(2, 1));
        let mut check = |node: &Raft, reads: &[_], other: &Raft| history.check(node, reads, [other].into_iter());
        assert_eq!(check(&first, &[(1, 1)], &first), Ok(()));
        assert_eq!(check(&first, &[(1, 0)], &first), Err(READS));
        assert_eq!(check(&lonely(2, 0), &[], &first), Err(ELECTION));
        assert_eq!(check(&later, &[], &first), Err(MACHINE));
        assert_eq!(check(&first, &[], &later), Err(COMPLETENESS));
        let [one, other] = [1, 2].map(|command| {
            let mut node = first.clone();
            node.propose([command].into()).unwrap();
            node.persisted();
            node
        });
        assert_eq!(check(&one, &[], &other), Err(MATCHING));
    }
}
