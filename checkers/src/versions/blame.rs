//! Names a wrong read, and collects its evidence.
//!
//! Only transactions that are still held back or were pushed lately can be named. The name of the anomaly depends on
//! them, but not whether there is one.

use std::ops::Deref;

use super::{Checker, Event};
use crate::Violation;
use crate::history::{Micro, Outcome, Transaction};

impl<T: Deref<Target = Transaction> + Clone> Checker<T> {
    /// The anomaly of reading `value`, which is neither the newest one at `snapshot` nor that of a possible writer.
    pub(super) fn wrong_value(&self, reader: &T, key: u64, value: Option<i64>, snapshot: u64) -> &'static str {
        let leaves = |other: &T| leaves(other, key, value);
        // The value of a transaction that commits later was read too early.
        let later = |event: &Event<T>| event.transaction.commit > Some(snapshot) && leaves(&event.transaction);
        if self.waiting.iter().chain(&self.rest).any(later) {
            return "future-read";
        }
        let others = || self.told.iter().filter(|other| other.id != reader.id);
        let of = |outcome| others().any(|other| other.outcome == outcome && other.commit.is_none() && leaves(other));
        let committed = |other: &T| other.outcome != Outcome::Failed && other.commit.is_some();
        let wrote = |other: &T| other.operations.contains(&Micro::Write { key, value });
        let newest = self.rows.get(key).is_some_and(|row| wrote(&row.writer));
        if value.is_none() || others().any(|other| committed(other) && leaves(other)) {
            "stale-read"
        } else if others().any(|other| other.outcome == Outcome::Failed && leaves(other)) {
            "G1a"
        } else if of(Outcome::Unknown) {
            "impossible-read"
        } else if newest || others().any(wrote) {
            "G1b"
        } else if self.forgot {
            "unexplained-read"
        } else {
            "garbage-read"
        }
    }

    /// The transaction that made a write, so that evidence can name it. `None` if several did, or none that is remembered.
    pub(super) fn author_of(&self, write: &Micro) -> Option<&Transaction> {
        let held = self.waiting.iter().chain(&self.rest).map(|event| &event.transaction);
        let mut authors = held.chain(&self.told).filter(|other| other.operations.contains(write));
        let first = authors.next()?;
        authors.all(|other| other.id == first.id).then_some(&**first)
    }

    /// The anomaly of reading `element` in a list, which is neither in its content nor of a pending writer, and the
    /// reason.
    pub(super) fn wrong_element(&self, key: u64, element: i64, snapshot: u64) -> (&'static str, String) {
        let appends = |other: &T| other.operations.contains(&Micro::Append { key, element });
        let later = |event: &&Event<T>| event.transaction.commit > Some(snapshot) && appends(&event.transaction);
        if let Some(commit) =
            self.waiting.iter().chain(&self.rest).find(later).and_then(|event| event.transaction.commit)
        {
            return ("future-read", format!("{element} was committed later, at {commit}"));
        }
        match self.told.iter().find(|other| appends(other)).map(|other| other.outcome) {
            Some(Outcome::Failed) => ("G1a", format!("the append of {element} failed")),
            Some(_) => ("G1b", format!("{element} is only a part of what its transaction appended")),
            None if self.forgot => {
                ("unexplained-read", format!("none of the transactions that are still remembered appended {element}"))
            }
            None => ("garbage-read", format!("nobody appended {element}")),
        }
    }
}

/// Whether a transaction leaves this value in a row.
fn leaves(transaction: &Transaction, row: u64, left: Option<i64>) -> bool {
    let last = transaction.operations.iter().rev().find_map(|micro| match micro {
        Micro::Write { key, value } if *key == row => Some(*value == left),
        _ => None,
    });
    last.unwrap_or(false)
}

pub(super) fn show(value: Option<i64>) -> String {
    value.map_or("nothing".into(), |value| value.to_string())
}

fn describe(transaction: &Transaction) -> String {
    let steps: Vec<String> = transaction.operations.iter().map(step).collect();
    format!("{}: {}", transaction.headline(), steps.join("; "))
}

fn step(micro: &Micro) -> String {
    match micro {
        Micro::Read { key, value } => format!("read {} from row {key}", show(*value)),
        Micro::Write { key, value: Some(value) } => format!("wrote {value} to row {key}"),
        Micro::Write { key, value: None } => format!("deleted row {key}"),
        Micro::ReadList { key, elements } => format!("read {elements:?} from list {key}"),
        Micro::Append { key, element } => format!("appended {element} to list {key}"),
        Micro::ReadRows { predicate, rows } => {
            let rows: Vec<String> = rows.iter().map(|(key, value)| format!("{key}={value}")).collect();
            format!("read {predicate} as {{{}}}", rows.join(", "))
        }
    }
}

/// A violation that a single transaction shows.
pub(super) fn violation(anomaly: &str, message: String, transaction: &Transaction) -> Violation {
    with(anomaly, message, &[transaction], transaction)
}

/// A violation that a reader shows, together with those writers of what it read, or should have read, that are known.
pub(super) fn with_writers(
    anomaly: &str,
    message: String,
    reader: &Transaction,
    writers: &[Option<&Transaction>],
) -> Violation {
    let mut evidence = vec![reader];
    for &writer in writers.iter().flatten() {
        if evidence.iter().all(|known| known.id != writer.id) {
            evidence.push(writer);
        }
    }
    with(anomaly, message, &evidence, reader)
}

/// A violation that became visible when `last` completed.
pub(super) fn with(anomaly: &str, message: String, evidence: &[&Transaction], last: &Transaction) -> Violation {
    Violation {
        checker: "versions",
        anomaly: anomaly.into(),
        message,
        evidence: evidence.iter().copied().map(describe).collect(),
        at: last.complete,
        operations: evidence.iter().map(|transaction| transaction.reference()).collect(),
    }
}
