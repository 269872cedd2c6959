//! What happens inside a node and never shows in its messages, for a simulator.
//!
//! A leader can grant a lock to its own gateway and take it back within one step. A checker that wants to know why a statement
//! has failed must see both. So a node can keep a journal. It lists what happened, and never why: the checker works that out.
//! Without a journal, each of these places costs one comparison.

use std::sync::Arc;

use super::Node;
use super::protocol::{ClientId, Request};
use crate::locks::{self, Answer, Owner};
use crate::raft::{Index, Term};

#[derive(Clone, Debug)]
pub enum Event {
    Gateway(GatewayEvent),
    Table(TableEvent),
}

/// An event of the sessions of a gateway.
#[derive(Clone, Debug)]
pub enum GatewayEvent {
    Takes(Request),
    /// The host cancels the client's statement.
    Cancels(ClientId),
    /// [`Site::EndSession`](crate::buggify::Site::EndSession) has fired.
    Buggifies(ClientId),
    /// The client has no session from now on.
    EndsSession(ClientId),
    /// A statement begins to wait for the lock table, for at most this many milliseconds.
    Waits {
        client: ClientId,
        limit_ms: Option<u64>,
    },
    /// A session that has locks commits with this command.
    CommitsWithLocks(Arc<[u8]>),
    /// The gateway gives up its link to the lock table of this term, and all locks with it.
    LosesLink {
        link: u64,
        term: Option<Term>,
    },
}

/// An event of the lock table of a leader.
#[derive(Clone, Debug)]
pub enum TableEvent {
    /// A message has come over a link.
    Hears {
        link: u64,
    },
    /// The link ends. The requests that release its locks follow.
    Expires {
        link: u64,
    },
    Takes {
        owner: Owner,
        request: locks::Request,
    },
    /// The owner goes on when its replica has applied `index`.
    Answers {
        owner: Owner,
        answer: Answer,
        index: Index,
    },
    /// The owner's command is in the log, at `index` or before.
    Proposes {
        owner: Owner,
        command: Arc<[u8]>,
        index: Index,
    },
}

/// `None` unless the host has asked for a journal.
#[derive(Default)]
pub(super) struct Journal(Option<Vec<Event>>);

impl Journal {
    #[inline]
    pub fn gateway(&mut self, event: impl FnOnce() -> GatewayEvent) {
        if let Some(events) = &mut self.0 {
            events.push(Event::Gateway(event()));
        }
    }

    #[inline]
    pub fn table(&mut self, event: impl FnOnce() -> TableEvent) {
        if let Some(events) = &mut self.0 {
            events.push(Event::Table(event()));
        }
    }
}

impl Node {
    /// For observers: moves the events since the last call to `events`. The first call begins the journal.
    #[doc(hidden)]
    pub fn take_events(&mut self, events: &mut Vec<Event>) {
        events.append(self.gateway.journal.0.get_or_insert_default());
    }
}
