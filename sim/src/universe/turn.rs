//! What goes into a turn of a node, and what the universe observes of it.

use checkers::raft::HardState;
pub use sim_harness::checks::gauges::Gauge;

use super::orrery::Packet;
use crate::hardware::network::Address;

/// What a node takes as input.
#[derive(Clone, Debug)]
pub enum Input {
    /// A fixed time has passed by the node's own clock.
    Tick,
    Packet(Packet),
}

/// What leaves a node after a turn, and what the universe observes of the turn.
#[derive(Debug, Default)]
pub struct Output {
    /// Sent in this order, after the time that the node's disk operations take.
    pub packets: Vec<(Address, Packet)>,
    /// The first and last log entry that became durable.
    pub persisted: Option<(u64, u64)>,
    /// The log entries that were applied: the index, and a hash of the decision that it led to. Replicas must agree on
    /// the hash.
    pub applied: Vec<(u64, u64)>,
    /// What the node has written about its term and vote, if that has changed.
    pub hard_state: Option<HardState>,
    /// The question for a read index that the node has asked, by a number of the node's choice.
    pub asked: Option<u64>,
    /// The questions that were answered, and the read indexes.
    pub answered: Vec<(u64, u64)>,
}

/// What a node found when it recovered.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Repair {
    /// All data were intact.
    Nothing,
    /// The applied state was damaged in this way. The node builds it again from the log.
    StoreRebuilt(String),
    /// The log was lost, so the node does not know what it has promised.
    LogLost,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    Follower {
        /// Whether it knows a leader.
        led: bool,
    },
    /// It asks whether others would vote for it, before it starts an election.
    PreCandidate,
    Candidate,
    Leader,
}

/// A node's state in its consensus protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Status {
    pub role: Role,
    pub term: u64,
    /// The node that it voted for in this term.
    pub vote: Option<u8>,
    /// Whether it has lost its log. Such a node must not vote until a committed entry reinstates it.
    pub recovering: bool,
    /// The last index of its log.
    pub last: u64,
    /// The term of the last entry in its log.
    pub last_term: u64,
    /// The last index that it knows to be committed.
    pub commit: u64,
    /// The last index that it has applied.
    pub applied: u64,
}
