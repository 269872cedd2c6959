//! What a node knows of itself and of its cluster.

use engine::node::Node;
use engine::node::ReplicaState;
use engine::raft::{self, Index, NodeId, Term};
use serde::{Deserialize, Serialize};

use super::Cluster;

/// The view of one node. It needs no quorum, and so can be out of date.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Status {
    /// The id of the cluster; `None` if the node does not listen for peers.
    pub cluster: Option<String>,
    pub id: NodeId,
    pub role: Role,
    pub leader: Option<NodeId>,
    pub term: Term,
    /// The last entry of the node's log.
    pub last_index: Index,
    pub commit_index: Index,
    /// The last entry that the node's store has, which is its newest version.
    pub applied_index: Index,
    /// The oldest version that can still be read.
    pub watermark: Index,
    pub sessions: usize,
    /// Whether the node has a vote and its data, and knows a leader.
    pub is_ready: bool,
    pub members: Vec<Member>,
    /// `None` if the node runs a release without these checks.
    pub checks: Option<Checks>,
}

/// What a node has found by comparing its data and its clock with those of its peers.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Checks {
    pub replica: ReplicaState,
    /// The position at which the process has last finished a comparison of all its data, without a difference.
    pub compared_index: Option<Index>,
    /// The peers that serve no clients, because their data differ.
    pub differing_peers: Vec<NodeId>,
    /// How far the node's clock is ahead of the others; 0 for up to half a second.
    pub clock_error_ms: i64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Role {
    Leader,
    Follower,
    Candidate,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Member {
    pub id: NodeId,
    pub state: MemberState,
    pub peer_address: Option<String>,
    pub sql_address: Option<String>,
    /// Whether the node that was asked has a connection to this one, or is this one.
    pub is_connected: bool,
    /// Up to which entry the member has the log. Only a leader knows that.
    pub matched_index: Option<Index>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum MemberState {
    Voter,
    /// It catches up, and gets its vote then.
    Learner,
    /// It was removed, and votes until the others can do without it.
    Leaving,
}

impl Role {
    pub fn name(self) -> &'static str {
        match self {
            Self::Leader => "leader",
            Self::Follower => "follower",
            Self::Candidate => "candidate",
        }
    }
}

impl MemberState {
    pub fn name(self) -> &'static str {
        match self {
            Self::Voter => "voter",
            Self::Learner => "learner",
            Self::Leaving => "leaving",
        }
    }
}

impl Status {
    /// Whether the node serves no clients, because its data differ from those of its peers.
    pub fn differs(&self) -> bool {
        self.checks.as_ref().is_some_and(|checks| checks.replica != ReplicaState::Sound)
    }

    pub(crate) fn of(node: &Node, cluster: Option<&Cluster>) -> Self {
        let (raft, id) = (node.raft(), node.id());
        let members = raft.members();
        let member = |other: NodeId| {
            let contact = cluster.and_then(|cluster| cluster.membership.contacts.get(&other));
            Member {
                id: other,
                state: match (members.has_voter(other), members.plan.voters.contains(&other)) {
                    (true, true) => MemberState::Voter,
                    (true, false) => MemberState::Leaving,
                    (false, _) => MemberState::Learner,
                },
                peer_address: contact.map(|contact| contact.peer.clone()),
                sql_address: contact.map(|contact| contact.sql.clone()),
                is_connected: cluster.is_none_or(|cluster| cluster.reaches(other)),
                matched_index: raft.replicated_on(other),
            }
        };
        Self {
            cluster: cluster.map(|cluster| cluster.membership.id.to_string()),
            id,
            role: match raft.role() {
                raft::Role::Leader => Role::Leader,
                raft::Role::Follower { .. } => Role::Follower,
                raft::Role::PreCandidate | raft::Role::Candidate => Role::Candidate,
            },
            leader: raft.leader(),
            term: raft.term(),
            last_index: raft.last_index(),
            commit_index: raft.commit_index(),
            applied_index: node.machine().applied(),
            watermark: node.machine().store().watermark(),
            sessions: node.connections(),
            is_ready: has_vote(node) && raft.leader().is_some() && !cluster.is_some_and(Cluster::is_on_probation),
            // No node has the id 0.
            members: members.others(0).map(member).collect(),
            checks: Some(Checks {
                replica: node.replica_state(),
                compared_index: node.compared_index(),
                differing_peers: node
                    .peer_states()
                    .filter_map(|(id, state)| (state != ReplicaState::Sound).then_some(id))
                    .collect(),
                clock_error_ms: node.clock_error_ms(),
            }),
        }
    }
}

/// Whether the node has its data, and its vote counts.
pub(super) fn has_vote(node: &Node) -> bool {
    node.serves_clients() && !node.is_recovering() && node.raft().members().has_voter(node.id())
}
