//! Compares what a node knows after a restart with what it knew when it last sent messages. The monitor of Raft has checked
//! that the node had written that (`checkers/src/raft/promises.rs`). So what is missing, recovery has lost.

use std::collections::BTreeMap;

use engine::raft::{NodeId, Raft, Term};

use super::{Mistake, places};

/// What a node must still know after a restart.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Status {
    term: Term,
    vote: Option<NodeId>,
    recovering: bool,
}

impl From<&Raft> for Status {
    fn from(raft: &Raft) -> Self {
        Self { term: raft.term(), vote: raft.vote(), recovering: raft.is_recovering() }
    }
}

/// By node: its status when it last sent messages.
#[derive(Default)]
pub struct Promises(BTreeMap<NodeId, Status>);

impl Promises {
    /// A node has recovered from its disk. `intact` says whether the disk still has everything that was written.
    pub fn starts(&mut self, raft: &Raft, intact: bool) -> Option<Mistake> {
        let now = Status::from(raft);
        let before = self.0.insert(raft.id(), now).filter(|_| intact)?;
        let lost = now.lacks(before)?;
        Some(Mistake::new(places::RECOVER_LOG, format!("starts without {lost}, though it had written that")))
    }

    /// A node has ended a turn, and sends messages.
    pub fn sends(&mut self, raft: &Raft) {
        self.0.insert(raft.id(), raft.into());
    }
}

impl Status {
    /// Names what a node has lost since it had the status `before`.
    fn lacks(self, before: Self) -> Option<String> {
        // A node that notices the loss of its log begins a new one like this.
        if self.recovering && self.term == 0 {
            return None;
        }
        let Self { term, vote, recovering } = before;
        match vote {
            _ if self.term < term => Some(format!("term {term}, which it was in")),
            Some(vote) if self.term == term && self.vote != Some(vote) => {
                Some(format!("the vote for n{vote} that it gave in term {term}"))
            }
            _ => (self.recovering && !recovering).then(|| "the vote that it got back after it had lost its log".into()),
        }
    }
}

#[cfg(test)]
mod tests {
    use engine::raft::{HardState, Options, Recovered};

    use super::*;

    fn node(term: Term, vote: Option<NodeId>, recovering: bool) -> Raft {
        let hard_state = HardState { term, vote, recovering: recovering.then(|| 7.try_into().unwrap()) };
        Raft::new(1, [2, 3].into(), Options::default(), 7, Recovered { hard_state, entries: Vec::new() })
    }

    #[test]
    fn what_a_node_has_told_others_survives_a_restart() {
        let restarts = |before: &Raft, after: &Raft, intact| {
            let mut promises = Promises::default();
            assert_eq!(promises.starts(before, true), None);
            promises.sends(before);
            promises.starts(after, intact).map(|mistake| mistake.text)
        };
        let voted = node(5, Some(2), false);
        assert_eq!(restarts(&voted, &voted, true), None);
        assert!(restarts(&voted, &node(5, None, false), true).unwrap().contains("without the vote for n2"));
        assert!(restarts(&voted, &node(4, None, false), true).unwrap().contains("without term 5"));
        let voter = node(5, None, false);
        assert!(restarts(&voter, &node(5, None, true), true).unwrap().contains("the vote that it got back"));
        // A lost log is not the node's mistake.
        assert_eq!(restarts(&voted, &node(0, None, true), true), None);
        assert_eq!(restarts(&voted, &node(5, None, true), false), None);
    }
}
