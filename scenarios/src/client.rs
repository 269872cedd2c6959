//! The interface between workloads and a database: a session that executes SQL.
//!
//! An implementation finds a node, waits, retries while that is safe, and reports success, a failure or an unknown
//! outcome. It must not report a failure while the statement may still take effect, because the checkers rely on that.

use engine::sql::types::Value;
use engine::sql::{self, Output};
use engine_postgres::driver::TextResult;
use serde::Serialize;

/// What a right clock says when [`Client::now`] is 0, in milliseconds since 1970.
pub const BEGINNING_MS: u64 = 1_700_000_000_000;

/// How many unique values each client can write, see [`crate::Operation`].
pub(crate) const VALUES_PER_CLIENT: i64 = 100_000_000;

/// One client's session. A client has at most one call open at a time.
///
/// `BEGIN`, `COMMIT` and `ROLLBACK` go through [`Client::execute`] like all other statements. A statement outside a
/// transaction block is a transaction of its own. If a statement of a transaction block fails, the workload sends
/// `ROLLBACK`. An implementation may answer that itself if the transaction is lost already.
#[expect(async_fn_in_trait, reason = "a universe is single-threaded: futures need not be Send")]
pub trait Client {
    /// Unique in the scenario.
    fn id(&self) -> u64;
    /// The values that the client writes count up from here. No other client's values may reach it.
    fn first_value(&self) -> i64 {
        self.id() as i64 * VALUES_PER_CLIENT
    }
    /// In nanoseconds, on a clock that all clients share.
    fn now(&self) -> u64;
    /// The time of a recent commit, in milliseconds since 1970. `None` if the implementation cannot know it.
    fn commit_time(&self) -> Option<u64> {
        None
    }
    /// Whether an instant in a result has the offset of the session's time zone. PostgreSQL's binary format has none.
    fn receives_offsets(&self) -> bool {
        true
    }
    /// Executes one statement. `params` are the values of `$1`, `$2` and so on.
    ///
    /// If the client loses its gateway before it sends `COMMIT`, the result is [`Failure::Failed`], because the
    /// transaction can no longer take effect. If the answer to `COMMIT` or to a single writing statement is lost, the
    /// result is [`Failure::Unknown`], unless the implementation finds out the outcome.
    async fn execute(&mut self, sql: &str, params: &[Value]) -> Result<Executed, Failure>;
    async fn sleep(&mut self, duration_us: u64);
    /// Waits until the client has a session for [`Client::send`]. Returns the id under which the nodes know that session.
    async fn open_session(&mut self) -> u64 {
        self.id()
    }
    /// A script is about to [send](Client::send) these statements. A client can hold them back here.
    async fn hold(&mut self, _sql: &str) {}
    /// Sends statements without parameters, and gets their results as texts. A client of PostgreSQL's protocol sends them once,
    /// in one message, as a driver does. By default they are [executed](Client::execute) one by one.
    async fn send(&mut self, sql: &str) -> Answer {
        let (mut answer, mut results) = (Answer::new(Ok(Vec::new())), Vec::new());
        for statement in sql::client::statements(sql) {
            match self.execute(statement, &[]).await {
                Ok(Executed { output, snapshot, committed }) => {
                    (answer.snapshot, answer.committed) =
                        (snapshot.or(answer.snapshot), committed.or(answer.committed));
                    results.push(Rows::of(output));
                }
                Err(failure) => return Answer { result: Err(failure), ..answer },
            }
        }
        Answer { result: Ok(results), ..answer }
    }
}

/// The answer to [`Client::send`].
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct Answer {
    /// A result for each statement.
    pub result: Result<Vec<Rows>, Failure>,
    /// Whether a transaction block is open now. `None` if the client cannot tell.
    pub is_in_transaction: Option<bool>,
    /// As in [`Executed`].
    pub snapshot: Option<u64>,
    pub committed: Option<u64>,
    /// The [sessions](Client::open_session) whose locks the statements have waited for, if the client knows them.
    pub waited_for: Vec<u64>,
    /// When the result has come, if the client has asked further questions since.
    pub at_ns: Option<u64>,
}

impl Answer {
    pub fn new(result: Result<Vec<Rows>, Failure>) -> Self {
        Self { result, is_in_transaction: None, snapshot: None, committed: None, waited_for: Vec::new(), at_ns: None }
    }
}

/// The result of a statement, as texts.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Rows {
    /// Empty if the statement returns no rows.
    pub columns: Vec<String>,
    /// `None` is NULL.
    pub rows: Vec<Vec<Option<String>>>,
    /// What PostgreSQL says of a complete statement, like `UPDATE 1`.
    pub tag: String,
}

impl From<TextResult> for Rows {
    fn from(TextResult { columns, rows, tag, .. }: TextResult) -> Self {
        Self { columns, rows, tag }
    }
}

impl Rows {
    pub fn new(columns: Vec<String>, rows: Vec<Vec<Option<String>>>, tag: String) -> Self {
        Self { columns, rows, tag }
    }

    pub fn of(output: Output) -> Self {
        let text = |value: Value| (value != Value::Null).then(|| value.to_string());
        let count = if let Output::Select { rows, .. } = &output { rows.len() } else { 0 };
        let tag = engine_postgres::tag("", &output, count);
        match output {
            Output::Select { columns, rows } | Output::Returning { columns, rows, .. } => Self {
                columns: columns.into_iter().map(|column| column.name).collect(),
                rows: rows.into_iter().map(|row| row.into_iter().map(text).collect()).collect(),
                tag,
            },
            Output::Explain { text } => {
                let rows = text.lines().map(|line| vec![Some(line.to_owned())]).collect();
                Self { columns: vec!["QUERY PLAN".to_owned()], rows, tag }
            }
            _ => Self { tag, ..Self::default() },
        }
    }
}

#[derive(Clone, Debug, PartialEq)]
pub struct Executed {
    pub output: Output,
    /// The log index at which the transaction reads. `None` if the answer does not say it.
    pub snapshot: Option<u64>,
    /// The log index of the commit. Only on the statement that committed writes.
    pub committed: Option<u64>,
}

/// Why a statement has no result.
#[derive(Clone, Debug, PartialEq, thiserror::Error)]
pub enum Failure {
    /// The statement had no effect and never will.
    #[error(transparent)]
    Failed(sql::Error),
    /// The statement may have taken effect, or may still do so.
    #[error("outcome unknown: {reason}")]
    Unknown { reason: String },
}
