//! The members of a cluster, and what a quorum of them is. Nothing outside this module counts voters.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use serde::{Deserialize, Serialize};

use super::message::NodeId;

/// The members that an operator wants.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Plan {
    pub voters: BTreeSet<NodeId>,
    /// They get the log and serve clients, but have no vote.
    pub observers: BTreeSet<NodeId>,
    /// A leader hands over to a voter with a higher priority. The default is 0.
    pub priorities: BTreeMap<NodeId, u8>,
}

impl Plan {
    pub fn of(voters: impl IntoIterator<Item = NodeId>) -> Self {
        Self { voters: voters.into_iter().collect(), ..Self::default() }
    }

    pub(super) fn is_valid(&self) -> bool {
        self.voters.first() > Some(&0) && !self.observers.contains(&0) && self.voters.is_disjoint(&self.observers)
    }

    pub(super) fn priority(&self, id: NodeId) -> u8 {
        self.priorities.get(&id).copied().unwrap_or(0)
    }
}

/// A configuration: who votes now, and the plan that the leader works towards. A voter of the plan that has no vote yet is a
/// *learner*.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Members {
    pub voters: BTreeSet<NodeId>,
    /// The former voters, while the configuration is joint. A quorum then has a majority of them too.
    pub outgoing: BTreeSet<NodeId>,
    pub plan: Plan,
}

impl Members {
    pub(super) fn new(voters: BTreeSet<NodeId>) -> Self {
        assert!(!voters.is_empty(), "a cluster has at least one voter");
        Self { plan: Plan::of(voters.clone()), voters, outgoing: BTreeSet::new() }
    }

    /// Whether the plan is carried out.
    pub fn is_settled(&self) -> bool {
        self.outgoing.is_empty() && self.voters == self.plan.voters
    }

    pub fn contains(&self, id: NodeId) -> bool {
        self.has_voter(id) || self.plan.voters.contains(&id) || self.plan.observers.contains(&id)
    }

    pub fn has_voter(&self, id: NodeId) -> bool {
        self.voters.contains(&id) || self.outgoing.contains(&id)
    }

    /// Whether there is any member but this one.
    pub fn has_others(&self, id: NodeId) -> bool {
        let sets = [&self.voters, &self.outgoing, &self.plan.voters, &self.plan.observers];
        sets.into_iter().any(|set| set.len() > usize::from(set.contains(&id)))
    }

    /// All members but one, with or without a vote, in ascending order.
    pub fn others(&self, id: NodeId) -> impl Iterator<Item = NodeId> + use<> {
        let sets = [&self.voters, &self.outgoing, &self.plan.voters, &self.plan.observers];
        // A bit for each id, because nodes ask at each heartbeat, and a set would allocate.
        let mut halves = [0_u128; 2];
        for other in sets.into_iter().flatten().filter(|&&other| other != id) {
            halves[usize::from(other / 128)] |= 1 << (other % 128);
        }
        std::iter::from_fn(move || {
            let half = halves.iter().position(|&bits| bits != 0)?;
            let bit = halves[half].trailing_zeros();
            halves[half] ^= 1 << bit;
            Some(128 * half as NodeId + bit as NodeId)
        })
    }

    #[doc(hidden)]
    pub fn is_quorum(&self, agrees: impl Fn(NodeId) -> bool) -> bool {
        is_majority(&self.voters, &agrees) && (self.outgoing.is_empty() || is_majority(&self.outgoing, &agrees))
    }

    /// The largest value that a quorum has reached. Takes quadratic time, which beats sorting a copy for a handful of voters.
    pub(super) fn reached(&self, value: impl Fn(NodeId) -> u64) -> u64 {
        let bounds = self.voters.iter().chain(&self.outgoing).map(|&id| value(id));
        bounds.fold(0, |best, bound| if bound > best && self.is_quorum(|id| value(id) >= bound) { bound } else { best })
    }
}

pub(super) fn is_majority(voters: &BTreeSet<NodeId>, agrees: impl Fn(NodeId) -> bool) -> bool {
    voters.iter().filter(|&&id| agrees(id)).count() > voters.len() / 2
}

impl fmt::Display for Members {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "voters {:?}", self.voters)?;
        if !self.outgoing.is_empty() {
            write!(f, " jointly with {:?}", self.outgoing)?;
        }
        if self.voters != self.plan.voters {
            write!(f, ", planned voters {:?}", self.plan.voters)?;
        }
        if !self.plan.observers.is_empty() {
            write!(f, ", observers {:?}", self.plan.observers)?;
        }
        Ok(())
    }
}
