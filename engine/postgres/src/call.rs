//! What a session asks of its node, and what comes back.

use std::fmt;
use std::sync::Arc;

use engine::node::protocol::{Reply, ReplyBody, Request};
use engine::node::{self, Node, Parsed};
use engine::sql::monitor::Monitor;
use engine::sql::{Description, Inbox, Notice, Reported, SessionState};

use crate::checks::NodeView;
use crate::stream::size_of_output;

/// A request, and what the node must know about it besides.
#[derive(Debug)]
#[non_exhaustive]
pub struct Call {
    pub request: Request,
    /// Whether the session can take the first rows of the result in [parts](crate::Connection::receive_part), while its job
    /// still runs.
    pub takes_parts: bool,
    /// The columns that the client expects.
    pub(crate) description: Option<Arc<Description>>,
    pub(crate) parsed: Option<Parsed>,
    /// It comes with the first call after the login.
    pub(crate) monitor: Option<NewMonitor>,
}

pub(crate) struct NewMonitor(pub Arc<dyn Monitor>);

impl fmt::Debug for NewMonitor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("NewMonitor")
    }
}

impl Call {
    /// Gives the request to a node. Its reply comes from a later turn.
    pub fn submit(self, node: &mut Node) -> Result<(), node::Error> {
        if let Some(NewMonitor(monitor)) = self.monitor {
            node.monitor(self.request.client, monitor);
        }
        node.expect_columns(self.request.client, self.description);
        node.step_parsed(self.request, self.parsed)
    }
}

impl From<Request> for Call {
    fn from(request: Request) -> Self {
        Self { request, takes_parts: false, description: None, parsed: None, monitor: None }
    }
}

/// A reply, and what the node knows about the session besides.
#[derive(Debug)]
#[non_exhaustive]
pub struct Response {
    pub reply: Arc<Reply>,
    pub(crate) notices: Vec<Notice>,
    /// `None` if no setting has changed.
    pub(crate) reported: Option<Reported>,
    pub(crate) may_have_temporary_tables: bool,
    /// See [`Connection::orphaned_schema`](crate::Connection::orphaned_schema). Only a node tells it.
    pub(crate) temporary_schema: Option<u128>,
    /// The memory that the node keeps for the session.
    pub(crate) held_bytes: usize,
    /// The part of that which any statement can add to, as with a notification, a savepoint or a setting.
    pub(crate) collected_bytes: usize,
    /// It comes with the reply that opens the session.
    pub(crate) inbox: Option<Arc<Inbox>>,
    /// `None` unless step checks run.
    pub(crate) node_view: Option<Box<NodeView>>,
}

impl Response {
    /// Completes a reply that a node has handed out in its last turn.
    pub fn collect(node: &mut Node, reply: Arc<Reply>) -> Self {
        let is_checked = should_check!("a connection knows the state of its transaction");
        let rows = if let ReplyBody::Executed { output, .. } = &reply.body { size_of_output(output) } else { 0 };
        let state = node.session_state(reply.client);
        let (txn, collected_bytes) = (state.and_then(SessionState::txn), state.map_or(0, SessionState::collected));
        // Locks and the records for a rollback take about as much again as the writes.
        let held_bytes = rows + collected_bytes + txn.map_or(0, |txn| 2 * txn.buffered());
        Self {
            held_bytes,
            collected_bytes,
            notices: node.take_full_notices(reply.client),
            reported: node.take_reported(reply.client),
            may_have_temporary_tables: node.has_temporary_tables(reply.client),
            temporary_schema: node.temporary_schema(reply.client),
            inbox: matches!(reply.body, ReplyBody::Connected(_)).then(|| node.inbox(reply.client)).flatten(),
            node_view: if is_checked { node.session_state(reply.client).map(NodeView::of).map(Box::new) } else { None },
            reply,
        }
    }
}
