//! Checkers of histories.
//!
//! A checker is a function from the observations of a test to a [`Verdict`]. The checkers do not depend on the
//! database: they take plain histories ([`history`]), final states and Raft events. So the same checker serves
//! simulations, recorded files and its own tests. Each is sound: it never accuses a correct database, even if clients
//! do not know the outcome of some calls. The description of each module says what it assumes about the database.

#![deny(clippy::print_stdout, clippy::print_stderr, reason = "they panic at a closed pipe: use `commands::output`")]
#![warn(missing_docs)]

pub mod bank;
mod budget;
#[cfg(feature = "command")]
pub mod cli;
pub mod durability;
pub mod evidence;
pub mod formats;
pub mod generate;
pub mod history;
pub mod linearizability;
pub mod locks;
pub mod queue;
pub mod raft;
pub mod relational;
pub mod tables;
pub mod timestamps;
pub mod transactions;
pub mod versions;
pub mod workloads;

use serde::Serialize;

/// The proof that a history is impossible under a model.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Violation {
    /// The name of the checker, e.g. `raft`.
    pub checker: &'static str,
    /// The anomaly's established name, e.g. `G-single`.
    pub anomaly: String,
    /// One sentence that says what happened.
    pub message: String,
    /// The observations that contradict each other, one per line, in reading order.
    pub evidence: Vec<String>,
    /// When the violation became visible, in nanoseconds of the history's clock, if known.
    pub at: Option<u64>,
    /// The operations that the message and the evidence are about. Empty if they are about nodes, and not clients.
    pub operations: Vec<OperationRef>,
}

/// Names an operation of a history.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum OperationRef {
    /// The transaction with this id. Texts write it as `T12`.
    Transaction(u64),
    /// The last operation that the client has invoked until the time `at`. Calls on objects have no id.
    Call {
        /// As in [`history::Operation::client`].
        client: u64,
        /// In nanoseconds of the history's clock.
        at: u64,
    },
}

impl Violation {
    /// Lists a transaction that the message names, but that is not in the evidence.
    fn naming(mut self, id: u64) -> Self {
        if !self.operations.contains(&OperationRef::Transaction(id)) {
            self.operations.push(OperationRef::Transaction(id));
        }
        self
    }
}

impl std::fmt::Display for Violation {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}: {}: {}", self.checker, self.anomaly, self.message)?;
        self.evidence.iter().try_for_each(|line| write!(f, "\n  {line}"))
    }
}

impl std::error::Error for Violation {}

/// The answer of each checker.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub enum Verdict {
    /// The history does not contradict the model.
    Pass {
        /// How many observations or configurations were compared; 0 means that nothing was tested.
        comparisons: u64,
    },
    /// The history is impossible under the model.
    Fail(Violation),
    /// The search stopped before the answer was certain.
    GaveUp {
        /// What ran out or was missing, for people.
        reason: String,
        /// How many were made until then.
        comparisons: u64,
    },
}

impl Verdict {
    /// False also if the search gave up.
    pub fn is_pass(&self) -> bool {
        matches!(self, Self::Pass { .. })
    }

    /// `None` also if the search gave up.
    pub fn violation(&self) -> Option<&Violation> {
        match self {
            Self::Fail(violation) => Some(violation),
            Self::Pass { .. } | Self::GaveUp { .. } => None,
        }
    }
}

#[cfg(doctest)]
#[doc = include_str!("../../docs/simulator/checkers.md")]
#[doc = include_str!("../../docs/simulator/history-formats.md")]
struct UserDocs;
