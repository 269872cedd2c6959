//! What an operator or a new node can ask of a node.
//!
//! Any node takes any order. It looks at an order at each tick, until the cluster has carried it out or its time is over.

use std::num::NonZero;

use engine::node::Node;
use engine::node::RosterChange;
use engine::raft::NodeId;
use serde::{Deserialize, Serialize};
use tokio::sync::oneshot;

use super::Cluster;
use super::frame::Signal;
use super::handover::HANDOVER_TICKS;
use super::membership::Enrolment;
use super::status::{Status, has_vote};
use crate::failure::Error;

/// A proposal is repeated after so many ticks.
const REPEAT_TICKS: u32 = 20;

/// The time for an order: 5 s, and 30 s for a removal, which can wait for a new node to catch up.
const ORDER_TICKS: u32 = 200;
const REMOVAL_TICKS: u32 = 1_200;

/// The position of a variant is its code, so new ones go to the end.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Order {
    Status,
    /// Gives an id to a new node. To repeat it with the same random token gives the same id.
    Enroll {
        token: u64,
    },
    Remove(NodeId),
    /// Moves the lead to this node, or to any other.
    Transfer(Option<NodeId>),
    /// Gives up the lead, if the node has it and another one can take it.
    Resign,
    /// Waits until the node has got its vote, now or before its start.
    AwaitVote,
}

#[derive(Debug, Serialize, Deserialize)]
pub enum Answer {
    Done,
    Refused(String),
    Status(Box<Status>),
    Enrolled(Enrolment),
}

impl Answer {
    pub fn is_done(&self) -> bool {
        matches!(self, Self::Done)
    }

    /// Why this is not the answer that was asked for.
    pub fn into_reason(self) -> String {
        if let Self::Refused(reason) = self { reason } else { "the answer belongs to another order".into() }
    }
}

/// The orders that are under way.
#[derive(Default)]
pub struct Orders(Vec<(Progress, oneshot::Sender<Answer>)>);

struct Progress {
    order: Order,
    ticks: u32,
    /// The first leader that was known since the order came.
    leader: Option<NodeId>,
}

impl Orders {
    pub fn take(
        &mut self,
        order: Order,
        reply: oneshot::Sender<Answer>,
        node: &mut Node,
        cluster: Option<&mut Cluster>,
    ) -> Result<(), Error> {
        self.advance(Progress { order, ticks: 0, leader: None }, reply, node, cluster)
    }

    pub fn tick(&mut self, node: &mut Node, mut cluster: Option<&mut Cluster>) -> Result<(), Error> {
        for (progress, reply) in std::mem::take(&mut self.0) {
            let progress = Progress { ticks: progress.ticks.saturating_add(1), ..progress };
            self.advance(progress, reply, node, cluster.as_deref_mut())?;
        }
        Ok(())
    }

    /// Tells a new node of its vote in the turn in which its cluster begins to depend on it.
    pub fn end_turn(&mut self, node: &Node, cluster: &Cluster) {
        for (_, reply) in
            self.0.extract_if(.., |(progress, _)| progress.order == Order::AwaitVote && has_joined(node, cluster))
        {
            drop(reply.send(Answer::Done));
        }
    }

    fn advance(
        &mut self,
        mut progress: Progress,
        reply: oneshot::Sender<Answer>,
        node: &mut Node,
        cluster: Option<&mut Cluster>,
    ) -> Result<(), Error> {
        progress.leader = progress.leader.or(node.raft().leader());
        let answer = match (progress.order, cluster) {
            (Order::Status, cluster) => Some(Answer::Status(Box::new(Status::of(node, cluster.as_deref())))),
            (Order::Resign | Order::AwaitVote, None) => Some(Answer::Done),
            (_, None) => refused("the node is in no cluster: start it with --peer-listen"),
            (Order::AwaitVote, Some(cluster)) => has_joined(node, cluster).then_some(Answer::Done),
            (Order::Enroll { token }, Some(cluster)) => progress.enroll(token, node, cluster)?,
            (Order::Remove(id), Some(cluster)) => progress.remove(id, node, cluster)?,
            (Order::Transfer(to), Some(cluster)) => progress.transfer(to, node, cluster),
            (Order::Resign, Some(cluster)) => progress.resign(node, cluster),
        };
        match answer {
            // Whoever has asked may be gone.
            Some(answer) => drop(reply.send(answer)),
            None => self.0.push((progress, reply)),
        }
        Ok(())
    }
}

/// Each method returns `None` while its order is under way.
impl Progress {
    fn enroll(&self, token: u64, node: &mut Node, cluster: &Cluster) -> Result<Option<Answer>, Error> {
        if cluster.is_on_probation() {
            return Ok(None);
        }
        let membership = &cluster.membership;
        if let Some(id) = cluster.roster.id_of(token).and_then(NonZero::new) {
            let (voters, contacts) = (node.raft().members().voters.clone(), membership.contacts.clone());
            return Ok(Some(Answer::Enrolled(Enrolment { id, cluster: membership.id, voters, contacts })));
        }
        if cluster.roster.next_id().is_none() {
            return Ok(refused("the cluster has given out all its 255 ids: restore a backup to begin a new one"));
        }
        if self.ticks >= ORDER_TICKS {
            return Ok(refused("the node cannot reach a majority of its cluster"));
        }
        self.propose(RosterChange::Enroll { token }, node, cluster)
    }

    fn remove(&self, id: NodeId, node: &mut Node, cluster: &Cluster) -> Result<Option<Answer>, Error> {
        let (roster, members) = (&cluster.roster, node.raft().members());
        if node.has_left(roster, id) || id == node.id() && cluster.is_removed() {
            return Ok(Some(Answer::Done));
        }
        if self.ticks >= REMOVAL_TICKS {
            return Ok(refused(&format!(
                "node {id} has not left yet, but may still do so: see `orrery status`, and repeat this command"
            )));
        }
        if roster.is_retired(id) {
            return Ok(None);
        }
        let staying = members.voters.iter().filter(|voter| **voter != id && !roster.is_retired(**voter));
        let (all, reached) = (staying.clone().count(), staying.filter(|voter| cluster.reaches(**voter)).count());
        if all == 0 {
            return Ok(refused(&format!("node {id} is the last voter: let another node join first")));
        }
        // Later, a proposal is under way, and a refusal could be wrong.
        if self.ticks == 0 {
            if !roster.has(id) && !members.contains(id) {
                return Ok(refused(&format!("the cluster has no node {id}")));
            } else if reached <= all / 2 {
                return Ok(refused(&format!(
                    "without node {id}, only {reached} of {all} voters are in reach, which is no majority: \
                     start the others, or remove them first"
                )));
            } else if node.raft().leader().is_none() {
                return Ok(refused("the cluster has no leader: a majority of its voters must run"));
            }
        }
        self.propose(RosterChange::Retire { id, after: roster.retired().count() as u8 }, node, cluster)
    }

    fn propose(&self, change: RosterChange, node: &mut Node, cluster: &Cluster) -> Result<Option<Answer>, Error> {
        if self.ticks.is_multiple_of(REPEAT_TICKS) {
            node.change_roster(cluster.membership.id.0, change)?;
        }
        Ok(None)
    }

    fn transfer(&self, to: Option<NodeId>, node: &Node, cluster: &mut Cluster) -> Option<Answer> {
        let (leader, voters) = (node.raft().leader(), &node.raft().members().voters);
        if leader.is_some() && to.map_or(leader != self.leader, |to| leader == Some(to)) {
            return Some(Answer::Done);
        }
        match (to, leader) {
            (Some(to), _) if !voters.contains(&to) => refused(&format!("node {to} is no voter")),
            (Some(to), _) if !cluster.reaches(to) => refused(&format!("node {to} is out of reach")),
            (None, _) if voters.len() == 1 => refused("the leader is the only voter"),
            (_, None) if self.ticks >= ORDER_TICKS => refused("the cluster has no leader"),
            (_, Some(leader)) if self.ticks >= ORDER_TICKS => {
                refused(&format!("node {leader} still leads, because no successor has caught up with it"))
            }
            // Clients get some time between two attempts.
            (_, Some(leader)) if self.ticks.is_multiple_of(2 * HANDOVER_TICKS) => {
                if leader == node.id() {
                    cluster.hand_over(to, node.raft());
                } else {
                    cluster.signal(leader, &Signal::Transfer(to));
                }
                None
            }
            _ => None,
        }
    }

    fn resign(&self, node: &Node, cluster: &mut Cluster) -> Option<Answer> {
        let (raft, id) = (node.raft(), node.id());
        let has_successor = raft.members().voters.iter().any(|voter| *voter != id && cluster.reaches(*voter));
        // The successor may need the vote of this node.
        let has_handed_over = raft.leader().is_some_and(|leader| leader != id);
        if self.ticks == 0 && raft.leader() != Some(id) || !has_successor || has_handed_over {
            return Some(Answer::Done);
        }
        if self.ticks >= HANDOVER_TICKS {
            return refused("no successor has caught up");
        }
        cluster.hand_over(None, raft);
        None
    }
}

fn has_joined(node: &Node, cluster: &Cluster) -> bool {
    // While the old voters must agree too, the new node cannot stand in for one of them. A second node never can.
    let is_promoted = has_vote(node) && node.raft().members().outgoing.len() <= 1;
    (cluster.was_voter || is_promoted) && !cluster.is_on_probation()
}

#[expect(clippy::unnecessary_wraps, reason = "it ends an order, whose other steps return `None`")]
fn refused(reason: &str) -> Option<Answer> {
    Some(Answer::Refused(reason.into()))
}
