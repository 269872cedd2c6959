//! Why a statement or a connection ends.

use engine::sql::{self, SqlState};

use crate::message::Malformed;
use crate::report::Report;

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
    /// The error for the client, unless that is gone.
    pub fn into_report(self) -> Option<Report> {
        match self {
            Self::Report(report) | Self::End(report) => Some(report),
            Self::Closed => None,
        }
    }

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

impl From<Malformed> for Failure {
    fn from(error: Malformed) -> Self {
        Self::End(match error {
            Malformed::TooLarge { .. } => Report::error(SqlState::PROGRAM_LIMIT_EXCEEDED, error.to_string())
                .with_hint("send less at once, or raise the setting of the server"),
            _ => Report::error(SqlState::PROTOCOL_VIOLATION, error.to_string()),
        })
    }
}
