//! What a gateway knows about one connected client.

use std::sync::Arc;

use super::Node;
use super::checks::Confirmation;
use super::job::{Canceller, Done};
use super::locks::{LockWait, Reclaim};
use super::past::Awaited;
use super::protocol::{ClientId, Reply, ReplyBody};
use super::readers::Needs;
use super::staging::Staging;
use super::vacuum::VacuumWait;
use crate::sql::locking::Locker;
use crate::sql::{
    self, Description, Notice, Prepared, Reported, SessionState, SqlState, StatementEnd, Variables, types::Value,
};

pub(super) struct Session {
    /// The connection's number, which all requests must carry.
    pub connection: u64,
    pub request: u64,
    /// The last request that the host has cancelled.
    pub cancelled_request: Option<u64>,
    /// The answer to its newest request, kept in case the client asks again.
    pub answer: Option<Arc<Reply>>,
    /// What its newest request waits for. A newer request replaces it.
    pub waiting: Waiting,
    /// Only for step checks.
    pub confirmation: Option<Confirmation>,
    pub state: SessionState,
    pub locker: Locker,
    /// The client's number of the transaction that `state` has open, or had last.
    pub transaction: u64,
    /// What its last statement needed.
    pub last_needs: Needs,
    /// The work of its last query, see [`super::parallel_reads`].
    pub last_query_work: u64,
    /// The tick at which its newest request came.
    pub active: u64,
    /// How many changes of the members the client was told of.
    pub known_changes: u64,
    /// Whether its last attempt to begin a transaction was redirected.
    pub was_redirected: bool,
    /// Whether its transaction began on an observer.
    pub is_observing: bool,
    /// The transaction that it has proposed last, and what that changes about its channels.
    pub subscribing: (u64, Vec<sql::Subscription>),
}

#[expect(clippy::large_enum_variant, reason = "a box would cost each commit an allocation")]
pub(super) enum Waiting {
    Nothing,
    /// A read index, and the local replica to apply it.
    Read(Execution),
    /// A statement, which may run as a job.
    Job(Canceller),
    /// The answer of the lock table.
    Locks(Box<LockWait>),
    /// The reservation of a sequence, or the position that `setval` gives it.
    Sequence(Box<Done>),
    /// The host, to tell facts about the server.
    Facts(Box<Done>),
    /// The work of its VACUUM or CHECKPOINT.
    Vacuum(Box<VacuumWait>),
    /// A part of its commit to be applied here.
    Stage(Box<Staging>),
    /// A Commit or Resolve command to be applied here.
    Commit {
        /// The client's number of the transaction.
        transaction: u64,
        /// The answer if no attempt committed, instead of the reason in the log.
        error: Option<sql::Error>,
        /// The session's settings from the commit on; `None` leaves them as they are.
        variables: Option<Variables>,
        /// The statement to run again after a conflict, if it is a transaction of its own.
        again: Option<Execution>,
        /// `None` unless the commit is staged, and can go on after a loss of its locks.
        reclaim: Option<Box<Reclaim>>,
    },
}

impl Waiting {
    /// The statement that has run, if this has it. Its settings are those of its transaction.
    pub fn statement(&self) -> Option<&Done> {
        match self {
            Self::Locks(wait) => Some(wait.statement()),
            Self::Vacuum(wait) => Some(wait.statement()),
            Self::Sequence(done) | Self::Facts(done) => Some(done),
            Self::Nothing | Self::Read(_) | Self::Job(_) | Self::Stage(_) | Self::Commit { .. } => None,
        }
    }

    /// Ends a wait for a snapshot, and leaves any other.
    pub fn take_execution(&mut self) -> Option<Execution> {
        match std::mem::replace(self, Self::Nothing) {
            Self::Read(execution) => Some(execution),
            other => {
                *self = other;
                None
            }
        }
    }

    /// The transaction for which a command is on its way to the log.
    pub fn committing(&self) -> Option<u64> {
        match self {
            Self::Stage(staging) => Some(staging.request.transaction),
            Self::Commit { transaction, .. } => Some(*transaction),
            _ => None,
        }
    }
}

/// A statement that waits for its snapshot.
pub(super) struct Execution {
    pub statement: Arc<Prepared>,
    pub params: Vec<Value>,
    pub transaction: u64,
    pub retry: bool,
    /// The AS OF time that it waits for, once it is resolved.
    pub time: Option<Awaited>,
}

impl Session {
    /// Opens a session at tick `now`, for the client's Connect `request`.
    pub fn new(client: ClientId, connection: u64, request: u64, now: u64, variables: Variables) -> Self {
        let (state, locker) = (SessionState::new(variables), Locker::new(client));
        Self {
            connection,
            request,
            cancelled_request: None,
            answer: None,
            waiting: Waiting::Nothing,
            confirmation: None,
            state,
            locker,
            transaction: 0,
            last_needs: Needs::default(),
            last_query_work: 0,
            active: now,
            known_changes: 0,
            was_redirected: false,
            is_observing: false,
            subscribing: (0, Vec::new()),
        }
    }

    /// Whether the host has cancelled its newest request.
    pub fn is_cancelled(&self) -> bool {
        self.cancelled_request == Some(self.request)
    }

    /// Whether it has this transaction of the client open.
    pub fn has_open(&self, transaction: u64) -> bool {
        self.state.txn().is_some() && self.transaction == transaction
    }

    /// Answers the newest request, and keeps the answer for a duplicate of it.
    pub fn reply(&mut self, client: u64, body: ReplyBody, replies: &mut Vec<Arc<Reply>>) {
        assert!(self.answer.is_none(), "a request is answered once");
        if let ReplyBody::Executed { committed, .. } = body {
            self.state.adopt_settings();
            if let (Some(position), Some(inputs)) = (committed, self.state.variables().inputs()) {
                inputs.committed(position);
            }
        }
        self.count_statement(&body);
        let reply = Arc::new(Reply { client, request: self.request, body });
        self.waiting = Waiting::Nothing;
        self.answer = Some(Arc::clone(&reply));
        replies.push(reply);
    }

    fn count_statement(&self, reply: &ReplyBody) {
        let end = match reply {
            ReplyBody::Executed { output: sql::Output::Rollback, .. } => StatementEnd::RolledBack,
            ReplyBody::Executed { .. } => StatementEnd::Succeeded,
            ReplyBody::Failed(error) => StatementEnd::Failed(error.state),
            ReplyBody::Connected(_) | ReplyBody::NotConnected | ReplyBody::Redirected(_) => return,
        };
        if let Some(inputs) = self.state.variables().inputs() {
            inputs.end_statement(end, self.state.txn().is_some());
        }
    }

    /// Answers with an error, which also makes the open transaction fail.
    pub fn fail(&mut self, client: u64, error: sql::Error, replies: &mut Vec<Arc<Reply>>) {
        self.state.fail(error.state == SqlState::INTERNAL_ERROR);
        self.reply(client, ReplyBody::Failed(error), replies);
    }
}

/// What a host exchanges with a session besides requests and replies.
impl Node {
    /// Like [`Node::take_notices`], with the levels of the notices.
    pub fn take_full_notices(&self, client: ClientId) -> Vec<Notice> {
        self.gateway.inputs(client).map(sql::inputs::Inputs::take_notices).unwrap_or_default()
    }

    /// The settings that a client follows, if any setting has changed since the last call.
    pub fn take_reported(&mut self, client: ClientId) -> Option<Reported> {
        self.gateway.sessions.get_mut(&client)?.state.take_reported()
    }

    /// Makes the next statements of a client fail, unless they have the columns that were described to it.
    pub fn expect_columns(&self, client: ClientId, description: Option<Arc<Description>>) {
        if let Some(inputs) = self.gateway.inputs(client) {
            inputs.expect_columns(description);
        }
    }
}
