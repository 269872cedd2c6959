//! A client of a node: numbers its requests and transactions, and follows the state of its transaction.

use std::ops::Deref;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use engine::node::Parsed;
use engine::node::protocol::{Body, ClientId, Reply, ReplyBody, Request, next_transaction};
use engine::sql::types::Value;
use engine::sql::{self, Category, Description, Kind, Limits, Output, SqlState};

use crate::failure::Failure;
use crate::message::Status;
use crate::parsing::is_long;
use crate::report::Report;

/// The longest statement that a session can allow with the setting `max_statement_length`.
pub const LIMITS: Limits = Limits { length: 64 << 20, depth: 200 };

/// The trees of a longer text are not kept for the node, because they take up to a hundred times its memory.
pub const MAX_PARSED_BYTES: usize = 16 << 10;

/// An SQL statement as the client sent it, and what the session has to know of it.
#[derive(Clone, Debug)]
pub struct Statement {
    pub sql: Arc<str>,
    pub parsed: Option<Parsed>,
    /// For a long text: whether the node has got it, and so has its tree in its cache.
    pub was_sent: Option<Arc<AtomicBool>>,
    pub kind: Kind,
    /// Whether it is known to return no rows.
    pub only_counts_rows: bool,
    /// Whether the statement may write.
    pub writes: bool,
    /// Whether it has AS OF SYSTEM TIME, and so cannot join an open transaction.
    pub is_in_the_past: bool,
    /// Whether it fails inside a transaction.
    pub refuses_transaction: bool,
    /// Whether it has no effect outside of a transaction.
    pub is_local: bool,
    /// Whether no implicit transaction begins for it.
    pub runs_alone: bool,
    /// Whether it is a series of transactions if it runs alone.
    pub takes_steps: bool,
    /// The columns that the client expects, if it has prepared the statement.
    pub description: Option<Arc<Description>>,
    pub category: Category,
    /// Its [`sql::query_id`], if it is a statement of the client.
    pub id: Option<i64>,
}

impl Statement {
    pub fn parse(sql: &str) -> Result<Self, sql::Error> {
        let sql: Arc<str> = sql.into();
        let parsed = Parsed::new(Arc::clone(&sql), LIMITS)?;
        let statement = parsed.statement();
        let (kind, writes) = (statement.kind(), !statement.is_read_only());
        let is_in_the_past = statement.as_of().is_some() || matches!(kind, Kind::Begin { as_of: Some(_), .. });
        let (refuses_transaction, runs_alone) = (statement.refuses_transaction(), statement.runs_alone());
        let category = match statement.category() {
            Category::Read if writes => Category::Write,
            category => category,
        };
        Ok(Self {
            kind,
            only_counts_rows: statement.only_counts_rows(),
            writes,
            is_in_the_past,
            refuses_transaction,
            is_local: statement.is_local(),
            runs_alone,
            takes_steps: statement.takes_steps(),
            description: None,
            category,
            id: None,
            parsed: (sql.len() <= MAX_PARSED_BYTES).then_some(parsed),
            was_sent: is_long(&sql).then(Arc::default),
            sql,
        })
    }

    /// A statement that only reads, and that the session need not parse.
    pub fn unparsed(sql: Arc<str>) -> Self {
        let category = Category::Read;
        Self {
            was_sent: is_long(&sql).then(Arc::default),
            sql,
            parsed: None,
            kind: Kind::Query,
            only_counts_rows: false,
            writes: false,
            is_in_the_past: false,
            refuses_transaction: false,
            is_local: false,
            runs_alone: false,
            takes_steps: false,
            description: None,
            category,
            id: None,
        }
    }

    /// Returns whether a long text goes to the node for the first time.
    pub fn mark_sent(&self) -> bool {
        self.was_sent.as_ref().is_some_and(|was_sent| !was_sent.swap(true, Ordering::Relaxed))
    }

    /// Parses a part of what the client has sent, where the place of an error would mislead.
    pub fn parse_part(sql: &str) -> Result<Self, sql::Error> {
        Self::parse(sql).map_err(|error| sql::Error { position: None, ..error })
    }
}

/// Writes a name or a string for a statement.
pub fn quoted(text: &str, quote: &str) -> String {
    format!("{quote}{}{quote}", text.replace(quote, &quote.repeat(2)))
}

/// The output of a statement. The node keeps its reply for a while, so the output is shared with it and not copied.
#[derive(Debug)]
pub struct Answer(Arc<Reply>);

impl Deref for Answer {
    type Target = Output;

    fn deref(&self) -> &Output {
        match &self.0.body {
            ReplyBody::Executed { output, .. } => output,
            other => unreachable!("{other:?} is no answer to a statement"),
        }
    }
}

pub struct Client {
    id: ClientId,
    /// The number that the node has given the connection.
    connection: u64,
    /// The number of the present transaction, or of the last one.
    transaction: u64,
    /// The next number of a transaction or request, for all clients of the process.
    numbers: Arc<AtomicU64>,
    status: Status,
}

impl Client {
    /// Two clients with the same id must not exist at the same time.
    pub fn new(id: ClientId, numbers: Arc<AtomicU64>) -> Self {
        Self { id, connection: 0, transaction: 0, numbers, status: Status::Idle }
    }

    pub fn id(&self) -> ClientId {
        self.id
    }

    pub fn status(&self) -> Status {
        self.status
    }

    fn request(&self, body: Body) -> Request {
        // A job or a reply can outlive its client. It must not pass for one of the next client with the same id.
        let request = self.numbers.fetch_add(1, Ordering::Relaxed);
        Request { client: self.id, connection: self.connection, request, body }
    }

    pub fn connect(&self) -> Request {
        self.request(Body::Connect)
    }

    pub fn disconnect(&self) -> Request {
        self.request(Body::Disconnect)
    }

    pub fn execute(&mut self, statement: &Statement, params: Vec<Value>) -> Request {
        let begun = self.status != Status::Idle;
        if !begun {
            self.transaction = self.numbers.fetch_add(1, Ordering::Relaxed);
        }
        let sql = Arc::clone(&statement.sql);
        self.request(Body::Execute { sql, params, transaction: self.transaction, begun, retry: false })
    }

    pub fn fail(&self) -> Request {
        self.request(Body::Fail)
    }

    /// Takes the reply to [`Client::connect`].
    pub fn connected(&mut self, reply: &Reply) -> Result<(), Failure> {
        let ReplyBody::Connected(connection) = reply.body else { return Err(refusal(&reply.body)) };
        self.connection = connection;
        Ok(())
    }

    /// Whether the node wants the first statement of a transaction again, under a new number.
    pub fn is_redirected(&self, reply: &Reply) -> bool {
        let ReplyBody::Redirected(routes) = &reply.body else { return false };
        self.numbers.fetch_max(next_transaction(self.transaction, routes.position), Ordering::Relaxed);
        !routes.must_leave
    }

    /// Takes the reply to [`Client::execute`] of a statement of this kind.
    pub fn executed(&mut self, kind: &Kind, reply: Arc<Reply>) -> Result<Answer, Failure> {
        let result = match &reply.body {
            ReplyBody::Executed { .. } => Ok(Answer(reply)),
            ReplyBody::Failed(error) => Err(error.clone().into()),
            other => return Err(refusal(other)),
        };
        self.status = match (self.status, kind, &result) {
            (_, Kind::Commit | Kind::Rollback, _) => Status::Idle,
            (Status::Idle, Kind::Begin { .. }, Ok(_)) => Status::Open,
            (Status::Idle, ..) => Status::Idle,
            (_, Kind::RollbackTo(_), Ok(_)) => Status::Open,
            (_, _, Err(_)) => Status::Failed,
            (status, _, Ok(_)) => status,
        };
        result
    }
}

/// Ends a connection whose node no longer serves it. The session's settings and locks are gone, so it cannot go on.
fn refusal(reply: &ReplyBody) -> Failure {
    Failure::End(match reply {
        ReplyBody::Redirected(_) => Report::error(
            SqlState::CANNOT_CONNECT_NOW,
            "this node is no voter of its cluster, or lacks its data, or its data differ",
        )
        .with_hint("connect to another node"),
        // A commit that was under way may still take effect.
        _ => Report::error(SqlState::CONNECTION_FAILURE, "the node has ended the session"),
    })
}
