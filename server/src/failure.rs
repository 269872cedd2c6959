//! Why the server ends, and why a connection or a statement does.

use std::io;
use std::net::SocketAddr;

use engine::disk::ErrorKind;
use engine::sql::{self, SqlState};
use engine::{node, storage};
use pgwire::error::PgWireError;

use crate::directory;
use crate::report::Report;

/// Why the server ended, or could not start.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error(transparent)]
    Directory(#[from] directory::Error),
    #[error("the node has stopped: {0}{hint}", hint = hint(.0))]
    Node(node::Error),
    #[error("cannot listen on {address}: {reason}")]
    Listen { address: SocketAddr, reason: io::Error },
    #[error(
        "cannot listen on {0}: without passwords and encryption, the server accepts connections from this machine only; \
         use 127.0.0.1 or [::1]"
    )]
    Public(SocketAddr),
    #[error("the system gives no random numbers: {0}")]
    Random(getrandom::Error),
    #[error("the system gives no thread: {0}")]
    Thread(io::Error),
    /// A panic, whose message was printed.
    #[error("the node has stopped because of a bug")]
    Panicked,
    #[error(transparent)]
    Embedded(sql::Failure),
    /// The connection of [`crate::Local`] cannot go on.
    #[error("{0}")]
    Connection(String),
}

/// What the operator can do about an error of the node.
fn hint(error: &node::Error) -> &'static str {
    match error {
        node::Error::Storage(storage::Error::Disk(error)) if error.kind == ErrorKind::NoSpace => {
            "; make room, and start it again: no committed transaction is lost"
        }
        error if error.is_loss_of_log() => directory::RESCUE,
        _ => "",
    }
}

/// Why the work on a message ended.
#[derive(Debug)]
pub enum Failure {
    /// The client gets this error, and the connection goes on.
    Report(Report),
    /// The client gets this error, and the connection ends.
    End(Report),
    /// The client is gone.
    Closed,
}

impl Failure {
    fn map(self, change: impl FnOnce(Report) -> Report) -> Self {
        match self {
            Self::Report(report) => Self::Report(change(report)),
            failure => failure,
        }
    }

    /// As [`Report::within`].
    pub fn within(self, text: &str, statement: &str) -> Self {
        self.map(|report| report.within(text, statement))
    }

    /// As [`Report::moved`].
    pub fn moved(self, lines: u64) -> Self {
        self.map(|report| report.moved(lines))
    }

    /// As [`Report::without_position`].
    pub fn without_position(self) -> Self {
        self.map(Report::without_position)
    }
}

impl From<Report> for Failure {
    fn from(report: Report) -> Self {
        Self::Report(report)
    }
}

impl From<sql::Error> for Failure {
    fn from(error: sql::Error) -> Self {
        Self::Report(error.into())
    }
}

impl From<io::Error> for Failure {
    fn from(_: io::Error) -> Self {
        Self::Closed
    }
}

/// Only messages that break the protocol lead to this.
impl From<PgWireError> for Failure {
    fn from(error: PgWireError) -> Self {
        Self::End(Report::error(SqlState::PROTOCOL_VIOLATION, error.to_string()))
    }
}
