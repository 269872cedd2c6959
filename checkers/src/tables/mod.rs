//! Judges SQL transactions on shared tables with a simple model of the tables.
//!
//! Transactions come as data ([`Action`]), with the positions at which the database says that they read and committed.
//! The model keeps all versions of all rows in maps. It runs each statement at its snapshot, with the transaction's own
//! writes on top, and compares the answer. It applies the commits in the order of their positions. So it finds every
//! answer that contradicts the reported positions:
//!
//! * A result has the rows that match, in the order and number that the statement asks for.
//! * A savepoint is a copy of the transaction's writes. Going back to it restores them.
//! * A snapshot includes what was acknowledged before. Under READ COMMITTED this holds for each statement, and else for
//!   the start of the transaction, which has one snapshot.
//! * First committer wins: what a transaction overwrites is what was there at its snapshot.
//! * Under SERIALIZABLE, all statements have the same answers where the transaction commits.
//! * No two rows have the same code.
//!
//! If nobody knows whether and where a transaction has committed, all later snapshots are undetermined, and nothing is
//! judged there. Clients should therefore find out. Not judged either: a refusal under READ COMMITTED, because it does
//! not tell its snapshot; and aborts, because a database may always abort a transaction.

mod action;
mod compare;
mod model;
mod replay;
#[cfg(test)]
mod tests;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

pub use action::{Action, Answer, Change, Column, Filter, Operand, Order, Refusal, Row, Test, Value};

use crate::Verdict;
use crate::history;
use replay::Replay;

/// The level at which a transaction runs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Isolation {
    /// Each statement has a snapshot of its own.
    ReadCommitted,
    /// All statements have the snapshot of the start.
    #[default]
    Snapshot,
    /// The same, and what the transaction has read still holds when it commits.
    Serializable,
}

/// A transaction on the tables.
#[derive(Clone, Debug)]
pub struct Transaction {
    /// Its client, times, outcome and positions. Its reads and writes are not used.
    pub record: history::Transaction,
    /// Its statements and their answers.
    pub body: Body,
}

/// What a transaction did in SQL.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Body {
    /// It decides at which snapshots the model runs the statements.
    pub isolation: Isolation,
    /// The statements that were answered.
    pub statements: Vec<Statement>,
}

impl Body {
    /// All statements as text.
    pub fn text(&self) -> String {
        self.statements.iter().map(|statement| statement.text.as_str()).collect::<Vec<_>>().join("; ")
    }
}

/// One statement that was sent, and its answer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Statement {
    /// The statement as people know it, for the evidence.
    pub text: String,
    /// The statement as the model runs it.
    pub action: Action,
    /// A number that the statement writes to the column [`Column::Stamp`] of its rows.
    pub stamp: i64,
    /// When the client sent it, in nanoseconds.
    pub sent: u64,
    /// The position at which it read. For a refusal, that of the statement before.
    pub snapshot: u64,
    /// What the database said, which the model must confirm.
    pub answer: Answer,
}

/// Judges a complete history. `first` has the rows that the tables had before, each with the number of its table.
pub fn check(first: &[(u8, Row)], transactions: &[Transaction]) -> Verdict {
    Replay::new(first, transactions).run()
}
