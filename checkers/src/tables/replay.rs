//! Replays a history on the model, in the order of positions.

use std::collections::{BTreeMap, BTreeSet};

use super::action::{Action, Answer, Column, Refusal, Row};
use super::compare::{Difference, difference, show_row};
use super::model::{Open, Tables};
use super::{Isolation, Statement, Transaction};
use crate::history::Outcome;
use crate::{Verdict, Violation};

pub(super) struct Replay<'h> {
    transactions: &'h [Transaction],
    tables: Tables,
    /// The newest position that was acknowledged to any client, by the time when that happened.
    acknowledged: BTreeMap<u64, u64>,
    /// All commits up to this position are known.
    known: u64,
    comparisons: u64,
}

impl<'h> Replay<'h> {
    pub(super) fn new(first: &[(u8, Row)], transactions: &'h [Transaction]) -> Self {
        let mut tables = Tables::default();
        for &(table, row) in first {
            tables.write((table, row[0]), 0, Some(row), None);
        }
        let mut acknowledged = BTreeMap::new();
        let commits = transactions.iter().filter(|transaction| transaction.record.outcome == Outcome::Ok);
        for record in commits.map(|transaction| &transaction.record) {
            if let (Some(time), Some(commit)) = (record.complete, record.commit) {
                acknowledged.entry(time).and_modify(|newest: &mut u64| *newest = commit.max(*newest)).or_insert(commit);
            }
        }
        let mut newest = 0;
        for commit in acknowledged.values_mut() {
            newest = newest.max(*commit);
            *commit = newest;
        }
        let in_doubt = transactions.iter().filter(|transaction| transaction.is_in_doubt());
        let known = in_doubt.map(Transaction::last_snapshot).min().unwrap_or(u64::MAX);
        Self { transactions, tables, acknowledged, known, comparisons: 0 }
    }

    pub(super) fn run(mut self) -> Verdict {
        let judged = self.transactions.iter().filter(|transaction| transaction.last_snapshot() <= self.known);
        let mut judged: Vec<&Transaction> = judged.collect();
        // A snapshot includes the commit at its own position, so commits come first.
        judged.sort_by_key(|transaction| match transaction.record.commit {
            Some(commit) => (commit, false),
            None => (transaction.last_snapshot(), true),
        });
        for transaction in judged {
            if let Err(violation) = self.judge(transaction) {
                return Verdict::Fail(violation);
            }
        }
        Verdict::Pass { comparisons: self.comparisons }
    }

    fn judge(&mut self, transaction: &Transaction) -> Result<(), Violation> {
        self.check_snapshots(transaction)?;
        let open = self.follow(transaction, None)?;
        let (writes, failed) = (open.writes, open.failed);
        self.comparisons += transaction.body.statements.len() as u64;
        let Some(commit) = transaction.record.commit.filter(|commit| *commit <= self.known) else { return Ok(()) };
        let before = commit.saturating_sub(1);
        if failed {
            let message = format!("T{} committed after an error", transaction.record.id);
            return Err(self.violation("commit-after-error", message, transaction, []));
        }
        for (&place, write) in &writes {
            if self.tables.row(place, write.since) != self.tables.row(place, before) {
                let other = self.tables.writer(place, before);
                let message = format!(
                    "T{} committed at {commit} and overwrote a row that has changed since its snapshot {}",
                    transaction.record.id, write.since
                );
                return Err(self.violation("lost-update", message, transaction, [other]));
            }
        }
        if transaction.body.isolation == Isolation::Serializable {
            self.follow(transaction, Some(before))?;
        }
        for (&place, write) in &writes {
            self.tables.write(place, commit, write.row, Some(transaction.record.id));
        }
        let written: BTreeSet<u8> = writes.keys().map(|&(table, _)| table).collect();
        for table in written {
            if let Some(ids) = self.tables.duplicate(table, commit) {
                let message = format!("since position {commit}, two rows of a table have the same code");
                let writers = ids.map(|id| self.tables.writer((table, id), commit));
                return Err(self.violation("duplicate-code", message, transaction, writers));
            }
        }
        Ok(())
    }

    /// Runs the statements at their snapshots, or all at one position, and compares the answers.
    fn follow(&self, transaction: &Transaction, position: Option<u64>) -> Result<Open<'_>, Violation> {
        let mut open = Open::new(&self.tables);
        for statement in &transaction.body.statements {
            if transaction.hides_snapshot(statement) {
                open.failed = true;
                continue;
            }
            let snapshot = position.unwrap_or(statement.snapshot);
            let right = open.execute(&statement.action, statement.stamp, snapshot);
            if let Some(difference) = difference(&statement.action, &right, &statement.answer) {
                return Err(self.wrong_answer(transaction, statement, position, &difference));
            }
        }
        Ok(open)
    }

    /// Checks that snapshots are recent, and that there is only one if the level says so.
    fn check_snapshots(&self, transaction: &Transaction) -> Result<(), Violation> {
        let Transaction { record, body } = transaction;
        let moves = body.isolation == Isolation::ReadCommitted;
        // As in PostgreSQL, a transaction may take its snapshot only with its first query, after some savepoints.
        let takes_no_snapshot = |statement: &&Statement| {
            matches!(statement.action, Action::Savepoint { .. } | Action::RollbackTo { .. } | Action::Release { .. })
        };
        let mut first = None;
        for statement in body.statements.iter().skip_while(takes_no_snapshot) {
            if !moves && statement.snapshot != *first.get_or_insert(statement.snapshot) {
                let message = format!("T{} has several snapshots: {}", record.id, statement.text);
                return Err(self.violation("moving-snapshot", message, transaction, []));
            }
            let reads = matches!(statement.answer, Answer::Rows(_) | Answer::Count(_));
            let since = if moves { statement.sent } else { record.invoke };
            let newest = self.acknowledged.range(..since).next_back().map_or(0, |(_, position)| *position);
            if reads && !record.historic && statement.snapshot < newest {
                let message = format!(
                    "T{} read at {}, but position {newest} was acknowledged before: {}",
                    record.id, statement.snapshot, statement.text
                );
                let newest = self.transactions.iter().find(|other| other.record.commit == Some(newest));
                return Err(self.violation(
                    "stale-snapshot",
                    message,
                    transaction,
                    [newest.map(|newest| newest.record.id)],
                ));
            }
        }
        Ok(())
    }

    fn wrong_answer(
        &self,
        transaction: &Transaction,
        statement: &Statement,
        position: Option<u64>,
        difference: &Difference,
    ) -> Violation {
        let Difference { anomaly, what, expected, seen } = difference;
        let (id, text) = (transaction.record.id, &statement.text);
        let (anomaly, place) = match position {
            Some(position) => ("not-serializable", format!("where T{id} commits, after {position}")),
            None => (*anomaly, format!("T{id} at {}", statement.snapshot)),
        };
        let table = statement.action.table().unwrap_or_default();
        let snapshot = position.unwrap_or(statement.snapshot);
        // If a row is there that should not be, its deletion is what should have been seen.
        let deleted = seen.filter(|_| expected.is_none());
        let of_expected = expected.or(deleted).and_then(|row| self.tables.writer((table, row[0]), snapshot));
        let of_seen = seen.and_then(|row| self.tables.writer_of(table, &row));
        let miswritten = seen.filter(|_| of_seen.is_none()).and_then(|row| self.miswritten(table, &row));
        let cause = match (&miswritten, position) {
            (_, Some(_)) => transaction.unvalidated(statement),
            (Some((_, cause)), None) => cause.clone(),
            (None, None) => String::new(),
        };
        let others = [of_expected, of_seen, miswritten.map(|(writer, _)| writer)];
        self.violation(anomaly, format!("{place}: {text}: {what}{cause}"), transaction, others)
    }

    /// Names the committed statement whose stamp a row has, if it should have written other rows.
    fn miswritten(&self, table: u8, row: &Row) -> Option<(u64, String)> {
        let stamp = row[Column::Stamp as usize];
        let right: Vec<String> = self.tables.stamped(table, stamp).map(|row| show_row(&row)).collect();
        let right = match &right[..] {
            [] => return None,
            [_, _, _, _, ..] => format!("{} other rows", right.len()),
            few => few.join(", "),
        };
        self.transactions.iter().find_map(|Transaction { record, body }| {
            let Statement { text, .. } = body.statements.iter().find(|statement| Some(statement.stamp) == stamp)?;
            Some((record.id, format!(". T{} has written this row instead of {right}: {text}", record.id)))
        })
    }

    /// The evidence has the transaction and the `others`, in the order in which they began.
    fn violation<const N: usize>(
        &self,
        anomaly: &str,
        message: String,
        transaction: &Transaction,
        others: [Option<u64>; N],
    ) -> Violation {
        let id = transaction.record.id;
        let named = |other: &&Transaction| other.record.id == id || others.contains(&Some(other.record.id));
        let mut evidence: Vec<&Transaction> = self.transactions.iter().filter(named).collect();
        evidence.sort_by_key(|transaction| transaction.record.invoke);
        Violation {
            checker: "tables",
            anomaly: anomaly.to_owned(),
            message,
            operations: evidence.iter().map(|named| named.record.reference()).collect(),
            evidence: evidence.into_iter().map(Transaction::describe).collect(),
            at: transaction.record.complete,
        }
    }
}

impl Transaction {
    /// Whether it may have changed rows at an unknown position.
    fn is_in_doubt(&self) -> bool {
        let writes = self.body.statements.iter().any(|statement| statement.action.writes());
        writes && self.record.outcome == Outcome::Unknown && self.record.commit.is_none()
    }

    fn last_snapshot(&self) -> u64 {
        self.body.statements.last().map_or(0, |statement| statement.snapshot)
    }

    /// Under READ COMMITTED, a statement that was refused for the sake of the rows does not tell at which snapshot.
    fn hides_snapshot(&self, statement: &Statement) -> bool {
        self.body.isolation == Isolation::ReadCommitted && statement.answer == Answer::Refused(Refusal::Duplicate)
    }

    /// Says why a serializable transaction has committed, though the answer to one of its statements was outdated.
    fn unvalidated(&self, statement: &Statement) -> String {
        let mut later = self.body.statements.iter().skip_while(|other| !std::ptr::eq(*other, statement));
        let rollback = later.find(|later| matches!(later.action, Action::RollbackTo { .. }));
        let despite =
            rollback.map_or(String::new(), |rollback| format!(", which still counts after {}", rollback.text));
        format!(". The commit has not validated this read{despite}")
    }

    fn describe(&self) -> String {
        format!("{}: {}", self.record.headline(), self.body.text())
    }
}
