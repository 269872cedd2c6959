//! Faults of single messages and disk operations, as data.
//!
//! The simulator makes a random choice about each message and disk operation. Each choice has its own name, such as the
//! 12th append from node 1 to node 3, or the 40th sync of node 2. A fate forces the fault for one such name, whatever
//! the rates say.
//!
//! Shrinking relies on this: it replaces the rates by the fates of the faults that have happened. The run stays the
//! same, and each fault can then be removed on its own.

use engine::raft;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::fmt;

/// A fault that hits one message or one disk operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Fate {
    /// A message is lost, delayed or duplicated.
    Message {
        from: End,
        to: End,
        kind: MessageKind,
        /// Its sequence number among the messages of its kind on this link, from 1.
        count: u32,
        what: MessageFate,
    },
    /// An operation of a node's disk meets a fault.
    Disk {
        node: u8,
        what: DiskFate,
        /// Its sequence number among the operations of its kind on this disk, from 1. Restarts do not reset it.
        count: u64,
    },
}

/// One end of a link.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum End {
    Node(u8),
    /// Client 0 fills the tables, and client 9999 reads them at the end.
    Client(u32),
}

/// What happens to a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum MessageFate {
    Lost,
    /// The message is delayed, so that later messages can overtake it.
    Late {
        by_us: u64,
    },
    /// A copy of the message arrives too.
    Again {
        /// The delay of the copy, compared with a message that meets no fault.
        after_us: u64,
    },
}

/// A fault of a disk operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum DiskFate {
    ReadFails,
    /// A read returns a flipped bit, although the data on the disk are intact.
    ReadRots,
    /// A read returns the data of another place of the file.
    ReadMisdirected,
    /// A write or a change of a file's length fails.
    WriteFails,
    /// A sync of a file or a directory fails.
    SyncFails,
    /// If the sync fails, it drops the unsynced data, and the next sync succeeds without writing them.
    PagesDropped,
    /// The machine loses power. This counts only operations that begin while the disk has unsynced writes.
    PowerGone,
}

/// The kinds of messages between nodes, and between clients and nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum MessageKind {
    /// A node asks whether others would vote for it.
    PreVote,
    /// The sender would vote for the receiver.
    PreVoteGranted,
    Vote,
    VoteGranted,
    /// Log entries from the leader.
    Append,
    /// An append without entries.
    Heartbeat,
    /// A follower has stored an append.
    Accepted,
    /// An append does not fit the follower's log.
    Rejected,
    /// The leader tells a follower which entries are committed.
    Commit,
    /// A follower asks the leader at which log index it can read.
    ReadIndex,
    ReadIndexResponse,
    /// The receiver's request was of an earlier term than the sender's.
    NewerTerm,
    /// A gateway sends a command to the leader.
    Propose,
    /// From a client to its gateway.
    Request,
    /// From a gateway to a client.
    Reply,
    /// Between a gateway and the lock table of the leader.
    Locks,
    /// The leader tells a follower that it needs a snapshot.
    Compacted,
    /// A request for a chunk of a snapshot, or the answer.
    Snapshot,
    /// A leader passes the lead to its successor.
    HandOver,
    /// A node tells the leader that it supports a later version.
    Version,
    /// A gateway tells the leader its oldest snapshot.
    Readers,
    /// A reading of a clock, a checksum of data, or the free space of a disk.
    Signal,
}

impl MessageKind {
    /// In the order of declaration, so a kind's number is its index here.
    pub const ALL: [Self; 22] = [
        Self::PreVote,
        Self::PreVoteGranted,
        Self::Vote,
        Self::VoteGranted,
        Self::Append,
        Self::Heartbeat,
        Self::Accepted,
        Self::Rejected,
        Self::Commit,
        Self::ReadIndex,
        Self::ReadIndexResponse,
        Self::NewerTerm,
        Self::Propose,
        Self::Request,
        Self::Reply,
        Self::Locks,
        Self::Compacted,
        Self::Snapshot,
        Self::HandOver,
        Self::Version,
        Self::Readers,
        Self::Signal,
    ];

    /// The name in texts for people. JSON has underscores instead of hyphens.
    pub fn name(self) -> &'static str {
        match self {
            Self::PreVote => "pre-vote",
            Self::PreVoteGranted => "pre-vote-granted",
            Self::Vote => "vote",
            Self::VoteGranted => "vote-granted",
            Self::Append => "append",
            Self::Heartbeat => "heartbeat",
            Self::Accepted => "accepted",
            Self::Rejected => "rejected",
            Self::Commit => "commit",
            Self::ReadIndex => "read-index",
            Self::ReadIndexResponse => "read-index-response",
            Self::NewerTerm => "newer-term",
            Self::Propose => "propose",
            Self::Request => "request",
            Self::Reply => "reply",
            Self::Locks => "locks",
            Self::Compacted => "compacted",
            Self::Snapshot => "snapshot",
            Self::HandOver => "hand-over",
            Self::Version => "version",
            Self::Readers => "readers",
            Self::Signal => "signal",
        }
    }
}

impl From<&raft::Message> for MessageKind {
    fn from(message: &raft::Message) -> Self {
        match message {
            raft::Message::PreVote { .. } => Self::PreVote,
            raft::Message::PreVoteGranted => Self::PreVoteGranted,
            raft::Message::Vote { .. } | raft::Message::SuccessorVote { .. } => Self::Vote,
            raft::Message::VoteGranted => Self::VoteGranted,
            raft::Message::Append(append) if append.entries.is_empty() => Self::Heartbeat,
            raft::Message::Append(_) => Self::Append,
            raft::Message::AppendAccepted { .. } => Self::Accepted,
            raft::Message::AppendRejected { .. } => Self::Rejected,
            raft::Message::Commit { .. } => Self::Commit,
            raft::Message::ReadIndex { .. } => Self::ReadIndex,
            raft::Message::ReadIndexResponse { .. } => Self::ReadIndexResponse,
            raft::Message::NewerTerm => Self::NewerTerm,
            raft::Message::Compacted { .. } => Self::Compacted,
            raft::Message::HandOver(_) => Self::HandOver,
        }
    }
}

impl fmt::Display for MessageKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl fmt::Display for End {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Node(id) => write!(f, "n{id}"),
            Self::Client(id) => write!(f, "c{id}"),
        }
    }
}

/// Writes a clause without a period, like "sync 3 of n2's disk fails".
impl fmt::Display for Fate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Message { from, to, kind, count, what } => {
                write!(f, "{kind} {count} from {from} to {to} ")?;
                match what {
                    MessageFate::Lost => write!(f, "is lost"),
                    MessageFate::Late { by_us } => write!(f, "is late by {}", crate::faults::Us(*by_us)),
                    MessageFate::Again { after_us } => {
                        write!(f, "arrives a second time, {} later", crate::faults::Us(*after_us))
                    }
                }
            }
            Self::Disk { node, what, count } => match what {
                DiskFate::ReadFails => write!(f, "read {count} of n{node}'s disk fails"),
                DiskFate::ReadRots => write!(f, "read {count} of n{node}'s disk returns a wrong bit"),
                DiskFate::ReadMisdirected => write!(f, "read {count} of n{node}'s disk returns another place"),
                DiskFate::WriteFails => write!(f, "write {count} of n{node}'s disk fails"),
                DiskFate::SyncFails => write!(f, "sync {count} of n{node}'s disk fails"),
                DiskFate::PagesDropped => write!(f, "sync {count} of n{node}'s disk drops its pages, if it fails"),
                DiskFate::PowerGone => write!(f, "n{node} loses power at its operation {count} with writes in flight"),
            },
        }
    }
}

impl Fate {
    /// Replaces the ids of nodes by what `new` returns. `None` if a node has no new id.
    pub fn renumbered(&self, new: &dyn Fn(u8) -> Option<u8>) -> Option<Self> {
        let end = |end: End| match end {
            End::Node(node) => new(node).map(End::Node),
            End::Client(client) => Some(End::Client(client)),
        };
        Some(match *self {
            Self::Message { from, to, kind, count, what } => {
                Self::Message { from: end(from)?, to: end(to)?, kind, count, what }
            }
            Self::Disk { node, what, count } => Self::Disk { node: new(node)?, what, count },
        })
    }
}
