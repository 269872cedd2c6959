//! What Raft nodes store and send: entries, hard state, and messages.
//!
//! Every message travels in an [`Envelope`] with its sender's term. A request of an older term is answered with
//! [`Message::NewerTerm`], so that its sender does not wait in vain. An answer of an older term is dropped.

use std::collections::BTreeMap;
use std::num::NonZeroU64;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::config::Members;

/// A node of the cluster. Numbers start at 1.
pub type NodeId = u8;
/// The number of an election. Each term has at most one leader. 0 is before the first election.
pub type Term = u64;
/// A position in the log. The first entry is at 1; 0 is before it.
pub type Index = u64;
/// Names an amnesia of a node. Each time that a node loses its log, it takes a new one.
pub type Nonce = NonZeroU64;

/// One entry of the replicated log. Cheap to clone, since the command is shared.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Entry {
    pub index: Index,
    /// The term of the leader that created it.
    pub term: Term,
    pub payload: Payload,
}

impl Entry {
    /// The size in bytes that counts for the limits of an append: the command, and an allowance for the rest.
    pub fn size(&self) -> usize {
        16 + self.payload.command().map_or(0, |command| command.len())
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Payload {
    /// The first entry of each leader's term.
    Empty,
    Command(#[serde(with = "bytes")] Arc<[u8]>),
    /// Makes a node that had lost its log a voter again.
    Reinstate {
        node: NodeId,
        /// The amnesia that this entry ends. Another one needs another entry.
        nonce: Nonce,
    },
    /// A new configuration.
    Members(Arc<Members>),
    /// Stands for all entries up to its index. Only the first entry of a stored log can be one.
    Base(Arc<Base>),
}

/// What Raft still needs of compacted entries.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Base {
    /// `None` if the cluster still has its first voters.
    pub members: Option<Arc<Members>>,
    /// The last amnesia of each node that an entry has ended.
    pub reinstated: BTreeMap<NodeId, Nonce>,
}

impl Payload {
    pub fn command(&self) -> Option<&Arc<[u8]>> {
        match self {
            Self::Command(command) => Some(command),
            Self::Empty | Self::Reinstate { .. } | Self::Members(_) | Self::Base(_) => None,
        }
    }
}

/// What a node must never forget, apart from the log. The default is the state of a voter in a new cluster.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct HardState {
    /// The latest term the node has seen.
    pub term: Term,
    /// The node that it voted for in that term.
    pub vote: Option<NodeId>,
    /// The amnesia that the node has not recovered from. Until then it is no voter, and its answers count for nothing.
    pub recovering: Option<Nonce>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Envelope {
    pub from: NodeId,
    pub to: NodeId,
    /// The sender's term. Only [`Message::PreVote`] and [`Message::PreVoteGranted`] carry the term that the candidate
    /// would campaign in, which nobody is in yet.
    pub term: Term,
    pub message: Message,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Message {
    /// Asks whether the receiver would vote for the sender in this term.
    PreVote {
        /// The index of the candidate's last entry.
        last_index: Index,
        /// The term of the candidate's last entry.
        last_term: Term,
    },
    /// The sender would vote for the receiver. A refusal is silent, unless the term is over: see
    /// [`Message::NewerTerm`].
    PreVoteGranted,
    /// Asks for a vote.
    Vote {
        /// The index of the candidate's last entry.
        last_index: Index,
        /// The term of the candidate's last entry.
        last_term: Term,
    },
    /// The sender has voted for the receiver, durably.
    VoteGranted,
    /// Entries from the leader, or a heartbeat. Always answered.
    Append(Append),
    /// The follower's log durably equals the leader's up to `matched`.
    AppendAccepted {
        /// The last index that the answered append covered.
        matched: Index,
        /// The round of the answered append.
        round: u64,
        /// Set if the follower recovers from an amnesia. Its answer then decides only what to send next.
        recovering: Option<Nonce>,
    },
    /// The follower's log has another entry at `prev_index`, or ends before it.
    AppendRejected {
        /// `prev_index` of the answered append.
        prev_index: Index,
        /// The term of the follower's entry at `prev_index`; 0 if its log ends before.
        conflict_term: Term,
        /// The follower's first entry of `conflict_term` that may differ from the leader's. If its log ends before
        /// `prev_index`, the index after its last entry.
        conflict_index: Index,
        /// The round of the answered append.
        round: u64,
        /// Set if the follower recovers from an amnesia.
        recovering: Option<Nonce>,
    },
    /// The entries up to `index` are committed, and the follower has acknowledged them. Not answered.
    Commit {
        /// The leader's commit index, or the last index that the follower has acknowledged if that is lower.
        index: Index,
        /// The term of the entry at `index`. It reveals a follower that has forgotten the entry.
        index_term: Term,
    },
    /// A follower asks the leader for a read index.
    ReadIndex {
        /// The follower's name for the read. It is not used again after a restart.
        token: u64,
    },
    /// Answers [`Message::ReadIndex`]. The state at `index`, or later, holds everything that was committed when the
    /// read was asked for.
    ReadIndexResponse {
        /// The token of the request.
        token: u64,
        index: Index,
    },
    /// The receiver's request was of an older term than the sender's.
    NewerTerm,
    /// The leader's log begins after this entry. A follower that lacks the entry needs a snapshot.
    Compacted { index: Index, index_term: Term },
    /// The last append of a leader that has stepped down. The receiver is its successor.
    HandOver(Append),
    /// [`Message::Vote`] of a successor. It counts although the receiver has just heard from the old leader.
    SuccessorVote { last_index: Index, last_term: Term },
}

/// Entries from the leader. An append without entries is a heartbeat.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Append {
    /// The index before the first entry. The follower must hold the same entry there.
    pub prev_index: Index,
    pub prev_term: Term,
    /// Contiguous, from `prev_index + 1` on.
    pub entries: Vec<Entry>,
    /// The leader's commit index.
    pub commit: Index,
    /// The leader's latest round of reads.
    pub round: u64,
    /// The last index that the follower has acknowledged in this term, as far as the leader knows; else 0. At most
    /// `prev_index`. A follower whose log lacks it has lost its log.
    pub matched: Index,
}

impl Message {
    /// Whether the sender waits for an answer. Silence could keep it in an old term.
    pub(super) fn is_request(&self) -> bool {
        matches!(
            self,
            Self::PreVote { .. }
                | Self::Vote { .. }
                | Self::SuccessorVote { .. }
                | Self::Append(_)
                | Self::ReadIndex { .. }
        )
    }
}

/// Serialises a command as one byte string: serde's own implementation for `Arc<[u8]>` takes it byte by byte.
mod bytes {
    use std::fmt;
    use std::sync::Arc;

    use serde::de::{Deserializer, Error, Visitor};
    use serde::ser::Serializer;

    struct BytesVisitor;

    impl Visitor<'_> for BytesVisitor {
        type Value = Arc<[u8]>;

        fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
            f.write_str("bytes")
        }

        fn visit_bytes<E: Error>(self, bytes: &[u8]) -> Result<Arc<[u8]>, E> {
            Ok(bytes.into())
        }
    }

    pub(super) fn serialize<S: Serializer>(bytes: &Arc<[u8]>, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_bytes(bytes)
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Arc<[u8]>, D::Error> {
        deserializer.deserialize_bytes(BytesVisitor)
    }
}
