//! Histories: what clients invoked, when, and what they were told.
//!
//! All times are nanoseconds of one clock. Operation A precedes operation B only if A completed strictly before B was
//! invoked, so equal times count as concurrent. An operation of unknown outcome may take effect at any time after its
//! invocation, or never.
//!
//! Keys and values are numbers. [`Names`] holds the original names if the history comes from another source.
//!
//! The readers take JSON lines, one operation or transaction per line, and reject a malformed history with the line and
//! the reason. Checkers may rely on a history that was read here or passed [`validate`]. The readers do not judge
//! whether the answers are correct.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::OperationRef;

/// What the client was told about a transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Outcome {
    /// It committed (or, if it only read, its reads are valid).
    Ok,
    /// It did not take effect and never will.
    Failed,
    /// It may have taken effect, may do so later, or may never do so.
    Unknown,
}

/// One call to an object, e.g. to a register.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Operation<I, O> {
    /// The client's id. A client has at most one call open at a time.
    pub client: u64,
    /// In nanoseconds.
    pub invoke: u64,
    /// When the call completed or the client gave up, in nanoseconds.
    pub complete: Option<u64>,
    /// The request, such as a write with its value.
    pub input: I,
    /// The answer. Without it or without `complete`, the outcome is unknown.
    pub output: Option<O>,
}

impl<I, O> Operation<I, O> {
    /// How a [`Violation`](crate::Violation) names it.
    pub fn reference(&self) -> OperationRef {
        OperationRef::Call { client: self.client, at: self.invoke }
    }
}

/// One step of a transaction, with its result.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
#[expect(missing_docs, reason = "the comment of each variant explains its fields")]
pub enum Micro {
    /// Read a key-value row; `None` means that the row was absent.
    Read { key: u64, value: Option<i64> },
    /// Write a key-value row; `None` deletes it.
    Write { key: u64, value: Option<i64> },
    /// Read a whole list.
    ReadList { key: u64, elements: Vec<i64> },
    /// Append to a list.
    Append {
        key: u64,
        /// Unique within the list over the whole history.
        element: i64,
    },
    /// Read all rows that match a predicate.
    ReadRows {
        predicate: Predicate,
        /// All rows that matched, as key and value.
        rows: Vec<(u64, i64)>,
    },
}

/// A condition on a row's value. An absent row matches no predicate.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Predicate {
    /// Every row that exists.
    Any,
    /// A value equal to this one.
    Equal(i64),
    /// A value strictly above this one.
    Greater(i64),
    /// A value strictly below this one.
    Less(i64),
    /// A value that leaves `remainder` when divided by `divisor`.
    Modulo {
        /// Not 0.
        divisor: i64,
        /// Not negative, also for negative values.
        remainder: i64,
    },
}

impl Predicate {
    /// Whether a row with this value is in the answer. `None` stands for an absent row.
    pub fn matches(&self, value: Option<i64>) -> bool {
        value.is_some_and(|value| match *self {
            Self::Any => true,
            Self::Equal(wanted) => value == wanted,
            Self::Greater(bound) => value > bound,
            Self::Less(bound) => value < bound,
            Self::Modulo { divisor, remainder } => {
                value.checked_rem_euclid(divisor).is_some_and(|rest| rest == remainder)
            }
        })
    }
}

/// The rows that match, in words.
impl std::fmt::Display for Predicate {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Any => f.write_str("all rows"),
            Self::Equal(value) => write!(f, "the rows with value {value}"),
            Self::Greater(bound) => write!(f, "the rows with a value above {bound}"),
            Self::Less(bound) => write!(f, "the rows with a value below {bound}"),
            Self::Modulo { divisor, remainder } => write!(f, "the rows whose value modulo {divisor} is {remainder}"),
        }
    }
}

/// What one client saw of one transaction.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Transaction {
    /// Unique in the history.
    pub id: u64,
    /// The client's id. A client has at most one transaction open at a time.
    pub client: u64,
    /// In nanoseconds.
    pub invoke: u64,
    /// When the client learned the outcome or gave up, in nanoseconds.
    pub complete: Option<u64>,
    /// Whether it committed, as far as its client knows.
    pub outcome: Outcome,
    /// The commit position at which the transaction read, as reported by the database.
    #[serde(default)]
    pub snapshot: Option<u64>,
    /// The transaction's own commit position, as reported by the database; `None` if it wrote nothing.
    #[serde(default)]
    pub commit: Option<u64>,
    /// Whether the client asked for a past snapshot, which need not be recent.
    #[serde(default)]
    pub historic: bool,
    /// Whether this transaction made the initial state. It then precedes all others, whatever the times say.
    #[serde(default)]
    pub initial: bool,
    /// In program order.
    pub operations: Vec<Micro>,
}

impl Transaction {
    /// How a [`Violation`](crate::Violation) names it.
    pub fn reference(&self) -> OperationRef {
        OperationRef::Transaction(self.id)
    }

    /// Whether it wrote or appended anything.
    pub fn writes(&self) -> bool {
        self.operations.iter().any(|micro| matches!(micro, Micro::Write { .. } | Micro::Append { .. }))
    }

    /// When it completed, if the client knows that it committed.
    pub fn acknowledged(&self) -> Option<u64> {
        self.complete.filter(|_| self.outcome == Outcome::Ok)
    }

    /// Names it in evidence, with its client, times, outcome and positions.
    pub(crate) fn headline(&self) -> String {
        let Self { id, client, invoke, complete, outcome, snapshot, commit, .. } = self;
        let number = |number: &Option<u64>| number.map_or("?".into(), |number| number.to_string());
        let outcome = format!("{outcome:?}").to_lowercase();
        let start = Invocation { client: *client, time: *invoke }.span_start();
        format!(
            "T{id} of {start}{}] {outcome}, snapshot {}, commit {}",
            number(complete),
            number(snapshot),
            number(commit)
        )
    }
}

/// The words by which evidence refers to a call. Evidence is stored as text, so reports find the call by the same words.
#[derive(Clone, Copy, Debug)]
pub struct Invocation {
    /// As in [`Operation::client`].
    pub client: u64,
    /// As in [`Operation::invoke`].
    pub time: u64,
}

impl Invocation {
    /// Begins a description of the call. The time of its completion follows.
    pub fn span_start(self) -> String {
        format!("client {} [{}, ", self.client, self.time)
    }

    /// For a sentence about the call, together with [`Self::when`].
    pub fn whose(self) -> String {
        format!("client {}'s", self.client)
    }

    /// The rest of a sentence that begins with [`Self::whose`], such as `invoked at 10,`.
    pub fn when(self) -> String {
        format!("invoked at {},", self.time)
    }
}

/// An event of a running test, for checkers that judge a history as it grows.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Event {
    /// A transaction has begun.
    Invoked {
        /// The [`Transaction::id`] that it has when it is over.
        id: u64,
        /// Its [`Transaction::invoke`].
        time: u64,
    },
    /// Its outcome became known, or its client gave up.
    Over(Transaction),
}

/// Transactions, with facts about the whole history.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct History {
    /// The transactions of each client are in the order in which it ran them.
    pub transactions: Vec<Transaction>,
    /// Whether `invoke` and `complete` are times. If not, they only order the transactions of each client, and
    /// real-time guarantees cannot be checked.
    pub timed: bool,
    /// How the file spells clients, keys and values.
    pub names: Names,
}

impl History {
    /// Whether no transaction is known to have committed, except that of the initial state. Such a history contradicts
    /// no isolation level.
    pub(crate) fn is_vacuous(&self) -> bool {
        self.transactions.iter().all(|transaction| transaction.initial || transaction.outcome != Outcome::Ok)
    }
}

/// The original names of clients, keys and values. Whatever has no name here goes by its number.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Names {
    pub(crate) clients: BTreeMap<u64, String>,
    pub(crate) keys: BTreeMap<u64, String>,
    pub(crate) values: BTreeMap<i64, String>,
}

/// The first malformed line of a history.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("history line {line}: {reason}")]
pub struct HistoryError {
    /// The line, from 1. For a history in memory, the operation's position, from 1.
    pub line: usize,
    /// What is wrong there, for people.
    pub reason: String,
}

/// Checks that a history of transactions is well formed: ids are unique, no call completes before its invocation, no
/// client has two open calls, acknowledged transactions have a completion time, and only transactions that wrote have a
/// commit position.
///
/// # Errors
/// The first malformed transaction.
pub fn validate(transactions: &[Transaction]) -> Result<(), HistoryError> {
    let mut ids = BTreeSet::new();
    for (at, transaction) in transactions.iter().enumerate() {
        let fail = |reason: String| Err(HistoryError { line: at + 1, reason });
        if !ids.insert(transaction.id) {
            return fail(format!("transaction {} occurs twice", transaction.id));
        }
        if transaction.outcome == Outcome::Ok && transaction.complete.is_none() {
            return fail(format!("transaction {} is ok but has no completion time", transaction.id));
        }
        if transaction.commit.is_some() && !transaction.writes() {
            return fail(format!("transaction {} has a commit position but wrote nothing", transaction.id));
        }
    }
    validate_spans(transactions)
}

fn validate_spans(transactions: &[Transaction]) -> Result<(), HistoryError> {
    let mut clients: BTreeMap<u64, Vec<(u64, Option<u64>, usize)>> = BTreeMap::new();
    for (at, &Transaction { client, invoke, complete, .. }) in transactions.iter().enumerate() {
        if let Some(complete) = complete.filter(|complete| *complete < invoke) {
            let reason = format!("completed at {complete}, before its invocation at {invoke}");
            return Err(HistoryError { line: at + 1, reason });
        }
        clients.entry(client).or_default().push((invoke, complete, at + 1));
    }
    for (client, calls) in &mut clients {
        // Of the calls invoked at one instant, an open one must be the last.
        calls.sort_by_key(|&(invoke, complete, line)| (invoke, complete.unwrap_or(u64::MAX), line));
        for pair in calls.windows(2) {
            let ((_, complete, earlier), (invoke, _, line)) = (pair[0], pair[1]);
            if complete.is_none_or(|complete| complete > invoke) {
                let reason = format!("client {client} invoked at {invoke} while its call of line {earlier} was open");
                return Err(HistoryError { line, reason });
            }
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn transactions_are_validated() {
        let line = r#"{"id":1,"client":1,"invoke":10,"complete":20,"outcome":"ok","commit":3,"operations":[{"append":{"key":1,"element":2}}]}"#;
        let first: Transaction = serde_json::from_str(line).unwrap();
        let second = Transaction { id: 2, invoke: 20, ..first.clone() };
        assert_eq!(validate(&[first.clone(), second.clone()]), Ok(()));
        for (wrong, reason) in [
            (first.clone(), "twice"),
            (Transaction { complete: None, ..second.clone() }, "no completion time"),
            (Transaction { operations: Vec::new(), ..second.clone() }, "wrote nothing"),
            (Transaction { invoke: 21, ..second.clone() }, "before its invocation"),
            (Transaction { invoke: 19, ..second }, "while its call of line 1 was open"),
        ] {
            let error = validate(&[first.clone(), wrong]).unwrap_err();
            assert!(error.line == 2 && error.reason.contains(reason), "{error}");
        }
    }
}
