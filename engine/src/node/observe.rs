//! What simulators and other observers can see of a node.

use std::sync::Arc;

use super::locks::LockManager;
use super::session::Waiting;
use super::{Machine, Node, protocol};
use crate::mvcc::Time;
use crate::raft;
use crate::sql::SessionState;

/// What a node holds for requests that are not done. Without new requests, all of it is 0 after a while.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Backlog {
    /// The clients that wait for an answer.
    pub unanswered: usize,
    /// The commands and reads that the node has sent and may have to send again, those that it has proposed, and snapshots.
    pub queued: usize,
}

/// What a request without an answer waits for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Wait {
    /// The leader has to confirm a read index.
    ReadIndex,
    /// The replica has to apply this entry, which is the read index.
    Entry(raft::Index),
    /// The log has to pass this time of AS OF.
    Time(Time),
    /// The host has to run the statement as a job, or to tell it facts.
    Job,
    /// The lock table has to answer.
    Locks,
    /// Values of a sequence have to be reserved.
    Sequence,
    /// The garbage has to be collected, or the files have to shrink.
    Vacuum,
    /// The log has to decide the client's transaction with this number.
    Commit(u64),
    /// The request waits for a snapshot that nobody has asked for. A correct node never reports this.
    Forgotten,
}

impl Node {
    /// For observers: what the newest request of a client waits for. `None` if it has its answer.
    #[doc(hidden)]
    pub fn wait_of(&self, client: protocol::ClientId) -> Option<Wait> {
        let session = self.gateway.sessions.get(&client)?;
        Some(match &session.waiting {
            Waiting::Nothing => return None,
            Waiting::Read(execution) => {
                let for_snapshot = self.gateway.reads.wait_of((client, session.request));
                for_snapshot.or(execution.time.map(|awaited| Wait::Time(awaited.time))).unwrap_or(Wait::Forgotten)
            }
            Waiting::Job(_) | Waiting::Facts(_) => Wait::Job,
            Waiting::Vacuum(_) => Wait::Vacuum,
            Waiting::Locks(_) => Wait::Locks,
            Waiting::Sequence(_) => Wait::Sequence,
            Waiting::Stage(staging) => Wait::Commit(staging.request.transaction),
            Waiting::Commit { transaction, .. } => Wait::Commit(*transaction),
        })
    }

    /// For observers: the settings and the open transaction of a client.
    #[doc(hidden)]
    pub fn session_state(&self, client: protocol::ClientId) -> Option<&SessionState> {
        self.gateway.sessions.get(&client).map(|session| &session.state)
    }

    /// For observers: the replies that the next [`Node::ready`] will hand out first.
    #[doc(hidden)]
    pub fn pending_replies(&self) -> &[Arc<protocol::Reply>] {
        &self.out.replies
    }

    /// For observers.
    pub fn machine(&self) -> &Machine {
        &self.machine
    }

    /// For observers: the client requests (client, request number) that wait for the answer to this node's
    /// [`raft::Message::ReadIndex`] with this token.
    pub fn waiting_for_read(&self, token: u64) -> &[(protocol::ClientId, u64)] {
        self.gateway.waiting_for_read(self.raft.mark(token))
    }

    /// For observers: the content of the lock table, which only a leader has.
    pub fn locks(&self) -> Vec<crate::locks::Entry> {
        self.lock_manager.as_ref().map(LockManager::list).unwrap_or_default()
    }

    /// For observers: a number that changes whenever [`Node::locks`] does.
    pub fn lock_steps(&self) -> u64 {
        self.lock_manager.as_ref().map_or(0, |manager| manager.table.steps())
    }

    /// For observers: the sessions that this node's gateway has, if it is at the end of this link.
    pub fn sessions_of(&self, link: u64) -> Option<impl Iterator<Item = protocol::ClientId>> {
        self.gateway.link.as_ref().filter(|own| own.number == link).map(|_| self.gateway.sessions.keys().copied())
    }

    /// How many clients have a session on this node.
    pub fn connections(&self) -> usize {
        self.gateway.connections()
    }

    /// For observers: what the node holds for requests that are not done.
    pub fn backlog(&self) -> Backlog {
        let leads = self.raft.role() == raft::Role::Leader;
        // What an earlier leader has proposed may never be applied, and only its next proposal makes it forget that.
        let proposed = if leads { self.leader.waiting(self.raft.term()) } else { 0 };
        Backlog {
            unanswered: self.gateway.unanswered(),
            queued: self.gateway.under_way() + proposed + self.compaction.under_way(),
        }
    }
}
