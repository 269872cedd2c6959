//! What the mixed workload needs from the system that runs it.

use sim_core::event::What;
use std::fmt;
use std::time::Duration;

use checkers::history::Outcome;
use engine::sql::SqlState;
use engine_postgres::driver::TextResult;
use futures_util::future::LocalBoxFuture;
use sim_core::overlaps::Overlaps;

use super::Causes;

/// A client gives up on a request after so long. That is longer than a node waits for a leader.
pub const PATIENCE: Duration = Duration::from_secs(8);

pub type Connecting<'a> = LocalBoxFuture<'a, Result<Box<dyn Client + 'a>, Failure>>;

pub trait Database {
    /// Opens a superuser's session with these settings, on any node.
    fn connect(&self, client: u8, settings: Vec<(&'static str, String)>) -> Connecting<'_>;

    /// Takes a backup, restores it elsewhere, and opens a session there. The copy ends with that session.
    fn connect_to_backup(&self) -> Connecting<'_>;

    /// Whether there is a place to restore one more backup.
    fn has_room_for_backup(&self) -> bool;

    /// Whether only VACUUM FULL removes old versions in this run.
    fn keeps_history(&self) -> bool;

    /// Whether the nodes may disagree about the time in this run.
    fn has_wrong_clocks(&self) -> bool;

    /// The virtual time in nanoseconds.
    fn now_ns(&self) -> u64;

    fn sleep(&self, duration: Duration) -> LocalBoxFuture<'_, ()>;

    /// The system notes its faults here, and the clients their actions.
    fn causes(&self) -> &Causes;

    /// Whether any node has begun to remove old versions.
    fn has_collected(&self) -> bool;

    /// Adds an event to the digest and to the story.
    fn record(&self, what: What);

    fn note(&self, text: String) {
        self.record(What::Note { text });
    }

    fn overlaps(&self) -> &Overlaps;

    /// Counts an operation that has ended.
    fn count(&self, outcome: Outcome, has_written: bool);

    /// Counts a comparison.
    fn compared(&self, checker: &'static str);

    /// Ends the run with a violation of safety.
    fn fail(&self, checker: &'static str, anomaly: &str, message: String);
}

/// One session. Dropping it disconnects.
pub trait Client {
    /// Returns the result of the request's last statement.
    fn send<'a>(&'a mut self, request: Request<'a>) -> LocalBoxFuture<'a, Result<TextResult, Failure>>;

    /// The payloads of the notifications so far.
    fn notifications(&self) -> &[String];

    /// Disconnects after a request without an answer. The system may first wait for that answer in the background.
    fn give_up(self: Box<Self>, _request: Request<'_>) {}
}

#[derive(Clone, Copy, Debug)]
pub enum Request<'a> {
    /// One statement or several.
    Query(&'a str),
    /// A statement that the session prepares once, and its parameters.
    Prepared(&'a str, &'a [u64]),
    /// COPY FROM STDIN, and its data.
    Copy(&'a str, &'a str),
}

/// Why a statement has no result.
#[derive(Debug)]
pub enum Failure {
    /// The connection goes on, unless the error is fatal.
    Error { state: SqlState, message: String, is_fatal: bool },
    /// The connection has ended without an error, or the client has given up.
    Lost,
}

impl Failure {
    pub fn state(&self) -> Option<SqlState> {
        if let Self::Error { state, .. } = self { Some(*state) } else { None }
    }

    /// Whether a commit that has ended so may have taken effect.
    pub fn is_in_doubt(&self) -> bool {
        let in_doubt = [SqlState::STATEMENT_COMPLETION_UNKNOWN, SqlState::CONNECTION_FAILURE, SqlState::ADMIN_SHUTDOWN];
        self.state().is_none_or(|state| in_doubt.contains(&state))
    }

    pub fn ends_connection(&self) -> bool {
        !matches!(self, Self::Error { is_fatal: false, .. })
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Error { state, message, .. } => write!(f, "{state} {message}"),
            Self::Lost => f.write_str("no answer"),
        }
    }
}

impl fmt::Display for Request<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Query(sql) => f.write_str(sql),
            Self::Prepared(sql, parameters) => write!(f, "{sql} (prepared, with {parameters:?})"),
            Self::Copy(sql, data) => write!(f, "{sql} (with {} bytes)", data.len()),
        }
    }
}
