//! Locks on a cluster. The leader keeps the lock table in memory (`manager`), and each gateway has a *link* to it (`link`).
//!
//! A link is an ordered stream of requests, and one of answers (`stream`). It ends when the leader changes, or when the leader
//! has not heard from the gateway for a while. All locks of its sessions end with it (`waits`).
//!
//! A transaction with locks sends its commit over its link. So the commit enters the log only while the transaction has its
//! locks, and a gateway need not notice a loss in time. Each grant names a log index that covers the commits of all earlier
//! holders, and the statement continues when its replica has applied that index.

mod link;
mod manager;
mod reclaim;
mod stream;
mod waits;

use std::fmt;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

pub(super) use link::Link;
pub(super) use manager::LockManager;
pub(super) use reclaim::Reclaim;
use stream::Segment;
pub(super) use waits::LockWait;

use super::protocol::ClientId;
use crate::locks::{Answer, Request};
use crate::raft::{Index, NodeId, Term};

/// What a gateway and the leader tell each other about locks.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct LockMessage {
    /// The sender.
    pub from: NodeId,
    /// The receiver.
    pub to: NodeId,
    term: Term,
    /// The gateway's number of the link.
    link: u64,
    /// The leader's number of the link; `None` until the gateway has heard it. A link that has expired gets another one.
    instance: Option<u64>,
    content: Content,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
enum Content {
    Calls(Segment<(ClientId, Call)>),
    Answers(Segment<Answered>),
}

/// What a session sends to the leader.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(super) enum Call {
    Table(Request),
    /// An encoded command.
    Propose(Arc<[u8]>),
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
struct Answered {
    client: ClientId,
    /// The number of the call in its stream.
    call: u64,
    answer: Answer,
    /// The index to apply first.
    index: Index,
}

impl LockMessage {
    /// For observers: a number that tells most messages of a link apart.
    pub fn fingerprint(&self) -> u64 {
        match &self.content {
            Content::Calls(calls) => calls.end() << 32 ^ calls.received,
            Content::Answers(answers) => !(answers.end() << 32 ^ answers.received),
        }
    }

    pub(super) fn is_for_leader(&self) -> bool {
        matches!(self.content, Content::Calls(_))
    }
}

impl fmt::Display for LockMessage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let call = |(client, call): &(ClientId, Call)| match call {
            Call::Table(Request::Acquire(wanted)) => format!("client {client} wants {} locks", wanted.locks.len()),
            Call::Table(Request::Keep { keep, locks, .. }) => {
                format!("client {client} keeps {} locks", keep + locks.len())
            }
            Call::Table(Request::List) => format!("client {client} wants the list of locks"),
            Call::Propose(_) => format!("client {client} commits"),
        };
        let answer = |Answered { client, answer, index, .. }: &Answered| match answer {
            Answer::Granted(_) => format!("client {client} has its locks from entry {index} on"),
            Answer::Busy(_) => format!("a lock for client {client} is in use"),
            Answer::Deadlock(_) => format!("client {client} is the victim of a deadlock"),
            Answer::Listed(_) => format!("the list of locks for client {client}"),
        };
        let parts: Vec<String> = match &self.content {
            Content::Calls(calls) => calls.items.iter().map(call).collect(),
            Content::Answers(answers) => answers.items.iter().map(answer).collect(),
        };
        f.write_str(&if parts.is_empty() { "the link is alive".to_owned() } else { parts.join("; ") })
    }
}
