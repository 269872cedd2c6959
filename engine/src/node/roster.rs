//! Gives ids to the nodes that join a cluster, and remembers which of them were told to leave.
//!
//! Two disks must never have the same id. A leader alone cannot promise that, because another one may have been elected
//! meanwhile. So the log decides: the *roster* is replicated state, and an id is never given twice.
//!
//! The roster says what the operators want. Each leader [makes the members follow it](Node::follow_roster), so a change that
//! was accepted does not get lost with a leader.
//!
//! A roster belongs to the id of a cluster. So a store that comes from a backup begins with an empty one.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::{Command, Error, Node};
use crate::encoding::value::Format;
use crate::mvcc::{self, Store};
use crate::raft::{Index, NodeId, Plan, Role};
use crate::storage::{self};

const FORMAT: Format = Format { what: "the roster of a cluster", number: 1 };

/// The node that founds a cluster has this id without asking.
const FOUNDER: NodeId = 1;

/// The ids that a cluster has given out.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Roster {
    /// The ids after the founder's, each with the token of the node that has asked for it.
    enrolled: BTreeMap<NodeId, u64>,
    retired: BTreeSet<NodeId>,
}

/// A change of a [`Roster`]. To apply it twice has no further effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum RosterChange {
    /// Gives the next id to the node that has drawn this random token.
    Enroll {
        /// With it, the node finds its id in the roster.
        token: u64,
    },
    /// A node is to leave, for good. That has no effect if another node was retired since the decision, because two nodes
    /// that retire each other would leave no voter.
    Retire {
        /// The node that leaves.
        id: NodeId,
        /// How many nodes were retired at the decision.
        after: u8,
    },
}

impl Roster {
    fn key(cluster: u64) -> Vec<u8> {
        [b"roster/", &cluster.to_be_bytes()[..]].concat()
    }

    fn read(cluster: u64, store: &Store) -> Result<Self, mvcc::Error> {
        let stored = store.get_meta(&Self::key(cluster))?.map(|bytes| FORMAT.deserialize(&bytes));
        Ok(stored.transpose().map_err(storage::Error::from)?.unwrap_or_default())
    }

    /// The id that the node with this token has got.
    pub fn id_of(&self, token: u64) -> Option<NodeId> {
        self.enrolled.iter().find(|(_, other)| **other == token).map(|(id, _)| *id)
    }

    /// `None` if all ids are given out.
    pub fn next_id(&self) -> Option<NodeId> {
        self.enrolled.keys().next_back().unwrap_or(&FOUNDER).checked_add(1)
    }

    /// Whether a node has ever had this id.
    pub fn has(&self, id: NodeId) -> bool {
        id == FOUNDER || self.enrolled.contains_key(&id)
    }

    /// The nodes that have left for good, or are about to.
    pub fn retired(&self) -> impl Iterator<Item = NodeId> {
        self.retired.iter().copied()
    }

    /// Whether a node has left for good, or is about to.
    pub fn is_retired(&self, id: NodeId) -> bool {
        self.retired.contains(&id)
    }
}

impl RosterChange {
    pub(super) fn apply(self, cluster: u64, index: Index, store: &mut Store) -> Result<(), mvcc::Error> {
        let mut roster = Roster::read(cluster, store)?;
        match self {
            Self::Enroll { token } => {
                if let (None, Some(id)) = (roster.id_of(token), roster.next_id()) {
                    roster.enrolled.insert(id, token);
                }
            }
            Self::Retire { id, after } => {
                if roster.has(id) && roster.retired.len() == usize::from(after) {
                    roster.retired.insert(id);
                }
            }
        }
        let bytes = FORMAT.serialize(&roster).map_err(storage::Error::from)?;
        store.commit(index, [], [(Roster::key(cluster), Some(bytes))])
    }
}

impl Node {
    /// The roster as far as this replica has applied it. It is empty while the node lacks its data.
    pub fn roster(&self, cluster: u64) -> Result<Roster, Error> {
        if self.raft.lacks_state() {
            return Ok(Roster::default());
        }
        Ok(Roster::read(cluster, &self.machine.store())?)
    }

    /// Proposes a change, on any node. A proposal can get lost, so repeat it until [`Node::roster`] shows the change.
    pub fn change_roster(&mut self, cluster: u64, change: RosterChange) -> Result<(), Error> {
        self.gateway.proposals.send(Command::Roster { cluster, change }.encode().map_err(storage::Error::from)?);
        Ok(())
    }

    /// As the leader, plans the members that the roster asks for: retired nodes leave, and the nodes in `reachable` join. A new
    /// node that is out of reach leaves the plan until it returns, because it would hold up all other changes.
    ///
    /// To be called on each node after each tick. A new node then takes its vote only when it has applied the log.
    pub fn follow_roster(&mut self, roster: &Roster, reachable: impl Iterator<Item = NodeId>) {
        self.raft.tell_applied(self.machine.applied());
        self.raft.withdraw_unanswered_promotion();
        if self.raft.role() != Role::Leader {
            return;
        }
        let members = self.raft.members();
        let candidates = members.voters.iter().copied().chain(reachable.filter(|id| roster.has(*id)));
        let plan = Plan::of(candidates.filter(|id| !roster.is_retired(*id)));
        if plan != members.plan
            && let Err(refused) = self.raft.change_members(plan)
        {
            tracing::debug!(%refused, "the members follow the roster later");
        }
    }

    /// Whether a node is retired, and the cluster is known to do without it. Its process can end then.
    pub fn has_left(&self, roster: &Roster, id: NodeId) -> bool {
        // A new node takes the voters that it was told of for final, until its log has a configuration.
        let knows_members = self.raft.has_changed_members() || self.raft.role() == Role::Leader;
        let is_final = knows_members && self.raft.are_members_final();
        roster.is_retired(id) && is_final && !self.raft.members().contains(id)
    }
}
