//! The messages between clients and nodes, and among nodes.
//!
//! A client has one connection to one gateway, and at most one request in flight. It numbers its requests, so a request
//! that the network delivers twice is executed once. It numbers its transactions too, so that any node can tell the
//! outcome of a commit whose answer was lost: the last number and its outcome are replicated state (`machine`).
//!
//! A gateway that restarts knows none of its old connections. Its connection numbers differ from those of its earlier
//! lives, so it refuses late requests on them.

use std::collections::BTreeSet;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

pub use super::locks::LockMessage;
pub use super::readers::ReadersReport;
pub use super::snapshot::SnapshotMessage;
use crate::encoding::{self, value::Format};
use crate::mvcc::Version;
use crate::raft::{Envelope, NodeId};
use crate::sql::{Error, Output, SqlState, types::Value};

/// Identifies a client for as long as its transaction numbers are remembered.
pub type ClientId = u64;

/// What a client sends to its gateway.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Request {
    /// The sender.
    pub client: ClientId,
    /// The number that [`ReplyBody::Connected`] gave; 0 in [`Body::Connect`].
    pub connection: u64,
    /// Increases with each new request of the client. A request that is sent again keeps its number.
    pub request: u64,
    /// What the client asks for.
    pub body: Body,
}

/// The content of a [`Request`].
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum Body {
    /// Opens a connection. Ends the client's earlier connection to this node, and rolls back its open transaction.
    Connect,
    /// Ends the connection, and rolls back its open transaction.
    Disconnect,
    /// Executes one SQL statement.
    Execute {
        /// The text of the statement.
        sql: Arc<str>,
        /// Values of `$1`, `$2`, ...
        params: Vec<Value>,
        /// The client's number of the transaction. It increases with each BEGIN and with each statement outside a
        /// transaction. A COMMIT or such a statement keeps its number when it is tried again.
        transaction: u64,
        /// Whether the client is inside a transaction that it began with BEGIN, on this connection or a lost one.
        begun: bool,
        /// Whether an earlier attempt at this COMMIT or statement may still take effect.
        retry: bool,
    },
    /// Makes the open transaction fail, as an error in a statement would. It is for errors that the node does not see, such
    /// as a wrong row in the data of COPY. The reply is [`ReplyBody::failed_on_request`].
    Fail,
}

/// What a gateway answers to a [`Request`].
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Reply {
    /// The receiver.
    pub client: ClientId,
    /// The number of the request.
    pub request: u64,
    /// The answer.
    pub body: ReplyBody,
}

/// The content of a [`Reply`].
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum ReplyBody {
    /// The connection's number, which all further requests must carry.
    Connected(u64),
    /// The node does not know the connection: it was restarted, or the client has connected again. This delivery of the
    /// request did nothing; an earlier one may have taken effect.
    NotConnected,
    /// The statement took effect.
    Executed {
        /// Its rows, or its count of changed rows.
        output: Output,
        /// The log index that its reads saw; `None` if it read nothing.
        snapshot: Option<Version>,
        /// The log index of its commit, if it committed writes.
        committed: Option<Version>,
    },
    /// The statement had no effect, and never will. With 40003, an earlier attempt may have committed.
    Failed(Error),
    /// No delivery of this request had an effect. The client notes the routes and repeats the request. Unless an attempt may have
    /// committed, its transaction takes a [new number](next_transaction).
    ///
    /// This only answers [`Body::Connect`] and the first statement of a transaction. It never comes from a cluster that keeps its
    /// first members, its whole log and all outcomes.
    Redirected(Box<Routes>),
}

impl ReplyBody {
    /// The reply to [`Body::Fail`].
    pub fn failed_on_request() -> Self {
        Self::Failed(Error::new(SqlState::IN_FAILED_TRANSACTION, "the client has made its transaction fail"))
    }
}

/// What a node knows of its cluster. The host maps ids to addresses.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Routes {
    /// They serve all transactions.
    pub voters: BTreeSet<NodeId>,
    /// They serve read-only transactions.
    pub observers: BTreeSet<NodeId>,
    /// The node's applied index.
    pub position: Version,
    /// Whether the request needs another node: this one is no member, lacks its data, or takes no writes.
    pub must_leave: bool,
}

/// The number for a client's transaction after `last`. `position` is the highest log index in the replies so far. Numbers need
/// to carry it only if [outcomes expire](super::Tuning::outcome_retention).
pub fn next_transaction(last: u64, position: Version) -> u64 {
    last.saturating_add(1).max(first_transaction_at(position))
}

/// Leaves room for transactions that only read, and so take no position.
pub(super) fn first_transaction_at(position: Version) -> u64 {
    position.saturating_mul(10_000)
}

/// What one node sends to another. A message may be lost, late or repeated.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum Message {
    /// Elections, entries and read indexes.
    Raft(Envelope),
    /// A gateway asks the leader to propose a command. There is no answer: the gateway sees the command applied, or
    /// sends it again.
    Propose {
        /// The gateway.
        from: NodeId,
        /// The leader, as far as the gateway knows.
        to: NodeId,
        /// An encoded [`super::command::Command`].
        command: Arc<[u8]>,
    },
    /// Requests and grants of locks, between a gateway and the leader.
    Locks(Box<LockMessage>),
    /// A request for a chunk of a snapshot, or its answer.
    Snapshot(Box<SnapshotMessage>),
    /// The highest cluster version that the sender supports.
    Version {
        /// The sender.
        from: NodeId,
        /// The receiver.
        to: NodeId,
        /// See [`VERSION`](super::VERSION).
        version: u8,
    },
    /// A gateway tells the leader which positions its readers need.
    Readers {
        /// The gateway.
        from: NodeId,
        /// The leader.
        to: NodeId,
        /// The oldest snapshot and transaction that are in use.
        report: ReadersReport,
    },
}

const FORMAT: Format = Format { what: "a message between nodes", number: 1 };

impl Message {
    /// The bytes for a network: the number of the format, the content, and a CRC-32 of both.
    pub fn encode(&self) -> Result<Vec<u8>, encoding::Error> {
        let mut bytes = FORMAT.serialize(self)?;
        bytes.extend(crc32fast::hash(&bytes).to_be_bytes());
        Ok(bytes)
    }

    /// A host drops a message that does not decode, as if the network had lost it.
    pub fn decode(bytes: &[u8]) -> Result<Self, encoding::Error> {
        match bytes.split_last_chunk() {
            Some((content, crc)) if crc32fast::hash(content).to_be_bytes() == *crc => FORMAT.deserialize(content),
            _ => Err(encoding::Error::Value(format!("{} does not match its checksum", FORMAT.what))),
        }
    }

    /// The sender.
    pub fn from(&self) -> NodeId {
        match self {
            Self::Raft(envelope) => envelope.from,
            Self::Propose { from, .. } | Self::Version { from, .. } | Self::Readers { from, .. } => *from,
            Self::Locks(message) => message.from,
            Self::Snapshot(message) => message.from,
        }
    }

    /// The receiver.
    pub fn to(&self) -> NodeId {
        match self {
            Self::Raft(envelope) => envelope.to,
            Self::Propose { to, .. } | Self::Version { to, .. } | Self::Readers { to, .. } => *to,
            Self::Locks(message) => message.to,
            Self::Snapshot(message) => message.to,
        }
    }
}
