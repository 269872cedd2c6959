//! The packets on the network, with their hashes for the digest and their texts for people.

use std::sync::Arc;

use engine::node::Signal;
use engine::node::protocol::{Message, Reply, Request};
use engine::raft;
use scenarios::MessageKind;

use super::audit::Rules;
use super::ledger::Ledger;
use super::postgres::Segment;
use crate::run::digest;

#[derive(Clone, Debug)]
pub enum Packet {
    /// From one node to another.
    Peer(Message),
    /// All signals of one turn from this node to another. They travel together, as on a connection.
    Signals(u8, Vec<Signal>),
    /// From a client to its gateway.
    Request(Request),
    /// From a gateway to a client.
    Reply(Arc<Reply>),
    /// Bytes of PostgreSQL's protocol, from a client or to it.
    Segment(Segment),
}

impl Packet {
    pub fn kind(&self) -> MessageKind {
        match self {
            Self::Peer(Message::Raft(envelope)) => MessageKind::from(&envelope.message),
            Self::Peer(Message::Propose { .. }) => MessageKind::Propose,
            Self::Peer(Message::Locks(_)) => MessageKind::Locks,
            Self::Peer(Message::Version { .. }) => MessageKind::Version,
            Self::Peer(Message::Readers { .. }) => MessageKind::Readers,
            Self::Peer(Message::Snapshot(_)) => MessageKind::Snapshot,
            Self::Signals(..) => MessageKind::Signal,
            Self::Request(_) => MessageKind::Request,
            Self::Segment(segment) if segment.is_from_client() => MessageKind::Request,
            Self::Reply(_) | Self::Segment(_) => MessageKind::Reply,
        }
    }

    /// `None` for packets that are no messages of Raft.
    pub fn term(&self) -> Option<u64> {
        match self {
            Self::Peer(Message::Raft(envelope)) => Some(envelope.term),
            _ => None,
        }
    }

    /// A hash for the digest. It covers all that a client asks and is answered. Of the packets between nodes, which are
    /// far more, it covers a few fields that tell most packets of a kind apart.
    pub fn fingerprint(&self) -> u64 {
        match self {
            Self::Peer(Message::Raft(envelope)) => {
                let detail = match &envelope.message {
                    raft::Message::PreVote { last_index, .. } | raft::Message::Vote { last_index, .. } => *last_index,
                    raft::Message::Append(raft::Append { prev_index, entries, commit, .. }) => {
                        prev_index << 40 ^ (entries.len() as u64) << 20 ^ commit
                    }
                    raft::Message::AppendAccepted { matched, .. } => *matched,
                    raft::Message::AppendRejected { prev_index, .. } => *prev_index,
                    raft::Message::ReadIndex { token } => *token,
                    raft::Message::ReadIndexResponse { index, .. } | raft::Message::Commit { index, .. } => *index,
                    // The kind, the term and the link say all of the others.
                    _ => 0,
                };
                envelope.term << 48 ^ detail
            }
            Self::Peer(Message::Propose { command, .. }) => xxhash_rust::xxh3::xxh3_64(command),
            Self::Peer(Message::Locks(message)) => message.fingerprint(),
            Self::Peer(Message::Version { version, .. }) => u64::from(*version),
            Self::Peer(Message::Readers { report, .. }) => report.applied << 32 ^ report.oldest,
            Self::Peer(Message::Snapshot(message)) => message.transfer ^ message.number,
            Self::Signals(_, signals) => digest::fingerprint(signals),
            Self::Request(request) => digest::fingerprint(request),
            Self::Reply(reply) => digest::fingerprint(&**reply),
            Self::Segment(segment) => digest::fingerprint(segment),
        }
    }

    /// The content in words. `rules` know which requests a read position is for.
    pub fn text(&self, ledger: &mut Ledger, rules: &Rules) -> String {
        match self {
            Self::Peer(Message::Raft(envelope)) => match &envelope.message {
                raft::Message::PreVote { last_index, last_term }
                | raft::Message::Vote { last_index, last_term }
                | raft::Message::SuccessorVote { last_index, last_term } => {
                    format!("my log ends at {last_index} of term {last_term}")
                }
                raft::Message::Compacted { index, .. } => format!("my log begins after {index}"),
                raft::Message::Append(append) | raft::Message::HandOver(append) => {
                    let raft::Append { prev_index, prev_term, entries, commit, round, .. } = append;
                    let entries = if entries.is_empty() { "no entries".to_string() } else { ledger.entries(entries) };
                    format!("{entries}; after {prev_index} of term {prev_term}, commit {commit}, round {round}")
                }
                raft::Message::AppendAccepted { matched, round, .. } => {
                    format!("stored up to {matched}, round {round}")
                }
                raft::Message::AppendRejected { prev_index, conflict_term, conflict_index, .. } => {
                    format!("not after {prev_index}: conflict at {conflict_index} of term {conflict_term}")
                }
                raft::Message::Commit { index, .. } => format!("up to {index}"),
                raft::Message::ReadIndex { token } => {
                    format!("a read position for {}", ledger.transactions(rules.waiting(envelope.from, *token)))
                }
                raft::Message::ReadIndexResponse { token, index } => {
                    let readers = ledger.transactions(rules.waiting(envelope.to, *token));
                    format!("read at {index}, for {readers}")
                }
                _ => String::new(),
            },
            Self::Peer(Message::Propose { command, .. }) => ledger.proposal(command),
            Self::Peer(Message::Locks(message)) => message.to_string(),
            Self::Peer(Message::Version { version, .. }) => format!("supports version {version}"),
            Self::Peer(Message::Readers { report, .. }) => {
                let vacuum = if report.vacuum.is_some() { ", and a client waits for VACUUM" } else { "" };
                format!("my readers need position {}{vacuum}", report.oldest)
            }
            Self::Peer(Message::Snapshot(message)) => message.to_string(),
            Self::Signals(_, signals) => signals.iter().map(Signal::to_string).collect::<Vec<_>>().join("; "),
            Self::Request(request) => ledger.request(request),
            Self::Reply(reply) => ledger.reply(reply),
            Self::Segment(segment) => segment.to_string(),
        }
    }

    /// The message of Raft that the packet is, if it is one.
    pub fn envelope(&self) -> Option<&raft::Envelope> {
        if let Self::Peer(Message::Raft(envelope)) = self { Some(envelope) } else { None }
    }
}
