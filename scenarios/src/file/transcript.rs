//! What a client saw of one attempt of a script, statement by statement.

use std::fmt;

use engine::sql::{Error, SqlState};

use super::application::Retry;
use super::interleaving::Reply;
use crate::client::Rows;

/// How many rows of a result the texts show.
const SHOWN_ROWS: usize = 3;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Transcript {
    pub serial: u64,
    /// From 0.
    pub attempt: u32,
    /// The id under which the nodes know the client's session.
    pub session: u64,
    pub statements: Vec<Sent>,
    /// The indexes of the script's commands that have begun.
    pub commands: Vec<usize>,
    /// `None` if the client was stopped before the end.
    pub ending: Option<Ending>,
    /// Whether the client runs the script again.
    pub is_retried: bool,
    /// As a JSON object.
    pub variables: String,
}

/// A statement with its values.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Sent {
    pub sql: String,
    /// In nanoseconds.
    pub at: u64,
    /// `None` until it comes.
    pub reply: Option<Reply>,
    /// Those of its results, like `UPDATE 2`.
    pub tags: Vec<String>,
    /// The sessions whose locks it has waited for.
    pub waited_for: Vec<u64>,
    /// The log index at which it has read.
    pub snapshot: Option<u64>,
    /// The log index at which it has committed.
    pub committed: Option<u64>,
}

/// How an attempt has ended. Each `place` is a line of the script, like `shop.toml:12`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Ending {
    Ok,
    /// The database has refused a statement.
    Error {
        place: String,
        error: Error,
        /// Whether a fault or another client explains it, or the file expects it.
        is_expected: bool,
    },
    /// The connection was lost.
    Unknown,
    /// A command could not be done, such as a division by zero in `\set`.
    Aborted {
        place: String,
        reason: String,
    },
    /// An `\assert` does not hold. `values` are those of its variables.
    Assertion {
        place: String,
        condition: String,
        values: String,
    },
}

impl Ending {
    /// The word of `retry` that covers this ending.
    pub(super) fn cause(&self) -> Option<Retry> {
        match self {
            Self::Error { error, .. } if error.state == SqlState::DEADLOCK_DETECTED => Some(Retry::Deadlock),
            // The second is for a transaction that a new leader has rolled back. It can succeed in the same way.
            Self::Error { error, .. }
                if matches!(error.state, SqlState::SERIALIZATION_FAILURE | SqlState::TRANSACTION_ROLLBACK) =>
            {
                Some(Retry::Conflict)
            }
            Self::Unknown => Some(Retry::Unknown),
            _ => None,
        }
    }

    pub(super) fn error(&self) -> Option<&Error> {
        if let Self::Error { error, .. } = self { Some(error) } else { None }
    }

    /// Whether a statement has reached the limit of steps.
    pub(super) fn is_endless(&self) -> bool {
        self.error().is_some_and(|error| error.state == SqlState::QUERY_CANCELED && error.message.contains(" steps"))
    }

    /// The place and the description of a failure that neither a fault nor another client explains.
    pub(crate) fn own_failure(&self) -> Option<(&str, String)> {
        match self {
            Self::Error { place, error, is_expected: false } => Some((place, error.to_string())),
            Self::Aborted { place, reason } => Some((place, reason.clone())),
            _ => None,
        }
    }
}

impl Rows {
    /// Each row like `seat = 3, count = 2`.
    pub(super) fn lines(&self) -> impl Iterator<Item = String> {
        self.rows.iter().map(|row| {
            let pairs = self
                .columns
                .iter()
                .zip(row)
                .map(|(name, value)| format!("{name} = {}", value.as_deref().unwrap_or("NULL")));
            pairs.collect::<Vec<_>>().join(", ")
        })
    }
}

/// In one line: the first rows, or else the tag.
impl fmt::Display for Rows {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let shown = self.lines().take(SHOWN_ROWS).collect::<Vec<_>>().join("; ");
        match self.rows.len() {
            0 if self.columns.is_empty() => f.write_str(&self.tag),
            0 => f.write_str("no row"),
            1..=SHOWN_ROWS => f.write_str(&shown),
            count => write!(f, "{shown}; and {} more rows", count - SHOWN_ROWS),
        }
    }
}
