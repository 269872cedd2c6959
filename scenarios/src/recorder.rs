//! Records what clients saw.
//!
//! The record of an operation begins when the client invokes it. From then on, it holds the outcome that is right if
//! the client never hears of the operation again: failed until the client sends something that could commit, and
//! unknown afterwards. So a client can be stopped at any time by dropping its future, and its record is still right.

use crate::file::interleaving::with_answer;
use crate::file::transcript::{Ending, Transcript};
use crate::workloads::Belief;
use checkers::OperationRef;
use checkers::history::{Micro, Operation, Outcome, Transaction};
use checkers::linearizability::register::{Op, Ret};
use checkers::tables::{self, Body};
use checkers::timestamps::{Resolved, Stamp};
use engine::sql::{Error, Output, SqlState};
use serde::Serialize;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

/// The record of one client, or of all clients after [`Recorder::merge`].
#[derive(Clone, Debug, Default)]
pub struct Recorder {
    pub(crate) attempts: Vec<Attempt>,
    /// How many steps of their programs the clients have begun. A step can take several attempts.
    pub(crate) steps: u64,
    pub(crate) surprises: Vec<Surprise>,
    /// Broken rules of the workload.
    pub(crate) findings: Vec<Finding>,
    /// How often such rules were checked.
    pub(crate) compared: u64,
    /// The first fact about each subject.
    facts: BTreeMap<String, Fact>,
    /// The scripts of each client are in their order.
    pub(crate) scripts: Vec<Script>,
    /// What each client of generated SQL knows of its schema.
    pub(crate) beliefs: BTreeMap<u64, Belief>,
    /// What the times of the past stood for.
    pub times: Vec<Resolved>,
    /// The times of commits, as nodes report them. The simulator adds them.
    pub stamps: Vec<Stamp>,
}

/// One operation of a client. For the checkers it is a transaction of one or more statements.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Attempt {
    pub(crate) name: &'static str,
    /// Includes writes that may not have taken effect.
    pub(crate) transaction: Transaction,
    /// Whether it failed because of a conflict with another transaction.
    pub(crate) conflict: bool,
    /// Whether it read all rows at one log index.
    pub(crate) whole: bool,
    /// The call for the linearizability checker, if the workload has one: the row, the request and the answer.
    pub(crate) register: Option<(u64, Op, Option<Ret>)>,
    /// The statements, if the operation is a transaction on shared tables.
    pub(crate) body: Body,
    /// The statements, if the operation is a script of a scenario file.
    pub(crate) transcript: Option<Box<Transcript>>,
    pub(crate) privilege: Option<Privilege>,
}

/// What became of a privilege in an operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Privilege {
    /// The operation revoked it, and went on to COMMIT.
    Revoked,
    /// The operation was refused, although its snapshot has the privilege.
    Denied,
}

/// An operation as text.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Told {
    /// Its id in the history. The checkers write it as `T` and this number.
    pub id: u64,
    pub client: u64,
    /// The kind of operation.
    pub name: &'static str,
    /// In nanoseconds.
    pub invoke: u64,
    /// In nanoseconds. `None` if the client was stopped before.
    pub complete: Option<u64>,
    pub outcome: Outcome,
    /// Its reads and writes.
    pub text: String,
    /// The log index at which it read.
    pub snapshot: Option<u64>,
    /// The log index of its commit.
    pub commit: Option<u64>,
}

impl Told {
    pub(crate) const PAST_ACCOUNTS: &str = "read all as of";
    pub(crate) const PAST_ROWS: &str = "rows as of";

    /// Whether all operations of this name read an earlier state. [`Recorder::past_reads`] knows of further ones.
    #[doc(hidden)]
    pub fn reads_past(&self) -> bool {
        [Self::PAST_ACCOUNTS, Self::PAST_ROWS].contains(&self.name)
    }
}

/// Who saw something, and when. A line of evidence about it begins with this, as text.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Observation {
    pub client: u64,
    pub at_ns: u64,
}

/// An answer that no correct database gives.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Surprise {
    pub(crate) client: u64,
    /// In nanoseconds.
    pub(crate) at: u64,
    pub(crate) sql: String,
    pub(crate) what: String,
}

/// A rule of the workload that the data broke.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Finding {
    /// The name of the anomaly, like `orphan`.
    pub(crate) anomaly: &'static str,
    pub(crate) client: u64,
    /// In nanoseconds.
    pub(crate) at: u64,
    pub(crate) what: String,
}

/// A value that a client saw, and that all clients must agree on.
#[derive(Clone, Debug)]
pub(crate) struct Fact {
    /// The name of the anomaly if they disagree.
    pub(crate) anomaly: &'static str,
    pub(crate) client: u64,
    /// In nanoseconds.
    pub(crate) at: u64,
    pub(crate) value: String,
}

/// The statements of a client's script, with their answers.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Script {
    pub(crate) client: u64,
    /// In nanoseconds.
    pub(crate) at: u64,
    pub(crate) statements: Vec<String>,
    /// One answer per statement. `None` if it is unknown whether the script took effect. A script that a fault has
    /// undone for good is not recorded.
    pub(crate) answers: Option<Vec<Result<Output, Error>>>,
}

/// A statement of a script that was answered with an error.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct FailedStatement {
    pub client: u64,
    pub sql: String,
    pub sqlstate: String,
    pub error: String,
}

/// The outcomes of all operations.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Stats {
    pub ok: u64,
    pub failed: u64,
    pub unknown: u64,
    /// How many of `ok` committed writes.
    pub commits: u64,
    /// How many of `failed` lost a conflict with another transaction.
    pub conflicts: u64,
    /// The numbers of ok, failed and unknown, by the operation's name.
    pub by_operation: BTreeMap<&'static str, [u64; 3]>,
}

impl Recorder {
    pub fn new() -> Self {
        Self::default()
    }

    /// Adds the record of another client.
    pub fn merge(&mut self, other: Self) {
        self.attempts.extend(other.attempts);
        self.steps += other.steps;
        self.surprises.extend(other.surprises);
        self.findings.extend(other.findings);
        self.compared += other.compared;
        self.scripts.extend(other.scripts);
        self.beliefs.extend(other.beliefs);
        self.times.extend(other.times);
        self.stamps.extend(other.stamps);
        for (subject, fact) in other.facts {
            self.add_fact(subject, fact);
        }
    }

    /// Keeps the first fact about a subject, and records a finding if a later one contradicts it.
    pub(crate) fn add_fact(&mut self, subject: String, fact: Fact) {
        let Some(first) = self.facts.get(&subject) else {
            self.facts.insert(subject, fact);
            return;
        };
        self.compared += 1;
        let Fact { anomaly, client, at, value } = fact;
        if value != first.value {
            let what = format!("{subject} is {value}, but client {} saw {}", first.client, first.value);
            self.findings.push(Finding { anomaly, client, at, what });
        }
    }

    /// Returns the transactions for the checkers, in the order of invocation.
    ///
    /// If an answer was lost, the answer to the retry may have the index of the commit without a snapshot. For a
    /// transaction that read nothing, any snapshot before its commit is right. So the index before the commit is filled
    /// in.
    pub fn history(&self) -> Vec<Transaction> {
        let named = self.by_name().map(|(id, attempt)| {
            let mut transaction = Transaction { id, ..attempt.transaction.clone() };
            let blind = |micro: &Micro| matches!(micro, Micro::Write { .. } | Micro::Append { .. });
            if transaction.operations.iter().all(blind) {
                let before = transaction.commit.map(|commit| commit.saturating_sub(1));
                transaction.snapshot = transaction.snapshot.or(before);
            }
            transaction
        });
        named.collect()
    }

    /// Returns the ids that these operations have in the [history](Self::history), in ascending order.
    pub fn ids(&self, operations: &[OperationRef]) -> Vec<u64> {
        let id = |operation: &OperationRef| match *operation {
            OperationRef::Transaction(id) => Some(id),
            OperationRef::Call { client, at } => {
                let until =
                    |attempt: &Attempt| attempt.transaction.client == client && attempt.transaction.invoke <= at;
                self.by_name().filter(|(_, attempt)| until(attempt)).map(|(id, _)| id).last()
            }
            _ => None,
        };
        let ids: BTreeSet<u64> = operations.iter().filter_map(id).collect();
        ids.into_iter().collect()
    }

    /// Returns all operations as text, in the order of invocation.
    pub fn told(&self) -> Vec<Told> {
        let told = self.by_name().map(|(id, attempt)| {
            let Transaction { client, invoke, complete, outcome, snapshot, commit, ref operations, .. } =
                attempt.transaction;
            let text = match &attempt.register {
                Some((key, asked, answer)) => call(*key, asked, answer.as_ref()),
                None if let Some(transcript) = &attempt.transcript => transcript
                    .statements
                    .iter()
                    .map(|sent| with_answer(&sent.sql, sent.reply.as_ref()))
                    .collect::<Vec<_>>()
                    .join("; "),
                None if attempt.body.statements.is_empty() => {
                    operations.iter().map(micro).collect::<Vec<_>>().join(", ")
                }
                None => attempt.body.text(),
            };
            Told { id, client, name: attempt.name, invoke, complete, outcome, text, snapshot, commit }
        });
        told.collect()
    }

    /// Returns the ids of the operations that read an earlier state on purpose.
    pub fn past_reads(&self) -> BTreeSet<u64> {
        self.by_name().filter(|(_, attempt)| attempt.transaction.historic).map(|(id, _)| id).collect()
    }

    /// Returns all observations that evidence can be about.
    pub fn observations(&self) -> Vec<Observation> {
        let surprises = self.surprises.iter().map(|surprise| (surprise.client, surprise.at));
        let findings = self.findings.iter().map(|finding| (finding.client, finding.at));
        let scripts = self.scripts.iter().map(|script| (script.client, script.at));
        surprises.chain(findings).chain(scripts).map(|(client, at_ns)| Observation { client, at_ns }).collect()
    }

    /// Returns the transactions on shared tables, with their ids in the history.
    pub(crate) fn on_tables(&self) -> Vec<tables::Transaction> {
        let attempts = self.by_name().filter(|(_, attempt)| !attempt.body.statements.is_empty());
        let transactions = attempts.map(|(id, Attempt { transaction, body, .. })| {
            let record = Transaction { id, ..transaction.clone() };
            tables::Transaction { record, body: body.clone() }
        });
        transactions.collect()
    }

    /// Returns what the transactions that read all rows saw, with their ids in the history.
    pub(crate) fn views(&self) -> Vec<(u64, Vec<(u64, i64)>)> {
        let whole = |attempt: &Attempt| attempt.whole && attempt.transaction.outcome == Outcome::Ok;
        let views = self.by_name().filter(|(_, attempt)| whole(attempt)).map(|(id, attempt)| {
            let rows = attempt.transaction.operations.iter().filter_map(|micro| match *micro {
                Micro::Read { key, value } => Some((key, value?)),
                _ => None,
            });
            (id, rows.collect())
        });
        views.collect()
    }

    /// Numbers the operations from 1 in the order of invocation. These are their ids in the history.
    pub(crate) fn by_name(&self) -> impl Iterator<Item = (u64, &Attempt)> {
        let mut attempts: Vec<&Attempt> = self.attempts.iter().collect();
        attempts.sort_by_key(|attempt| (attempt.transaction.invoke, attempt.transaction.client));
        (1..).zip(attempts)
    }

    /// Returns the calls on each row for the linearizability checker, without those that certainly had no effect.
    pub(crate) fn registers(&self) -> BTreeMap<u64, Vec<Operation<Op, Ret>>> {
        let mut registers: BTreeMap<u64, Vec<Operation<Op, Ret>>> = BTreeMap::new();
        for Attempt { transaction, register, .. } in &self.attempts {
            if let Some((key, input, output)) = register
                && transaction.outcome != Outcome::Failed
            {
                let Transaction { client, invoke, complete, .. } = *transaction;
                let (input, output) = (input.clone(), output.clone());
                registers.entry(*key).or_default().push(Operation { client, invoke, complete, input, output });
            }
        }
        registers
    }

    /// Returns the failed calls on a row as calls of unknown outcome. With them, the judge can test whether one took
    /// effect although the client was told that it failed.
    pub(crate) fn failed_on(&self, row: u64) -> impl Iterator<Item = Operation<Op, Ret>> {
        self.attempts.iter().filter_map(move |Attempt { transaction, register, .. }| match register {
            Some((key, input, _)) if *key == row && transaction.outcome == Outcome::Failed => {
                let Transaction { client, invoke, .. } = *transaction;
                Some(Operation { client, invoke, complete: None, input: input.clone(), output: None })
            }
            _ => None,
        })
    }

    /// How many steps of their programs the clients have begun.
    pub fn steps_begun(&self) -> u64 {
        self.steps
    }

    /// Returns the statements of scripts that ended in errors. Syntax errors come first, because few are intended.
    pub fn failed_statements(&self) -> Vec<FailedStatement> {
        let mut failed = Vec::new();
        for script in &self.scripts {
            let answered = script.statements.iter().zip(script.answers.iter().flatten());
            failed.extend(answered.filter_map(|(sql, answer)| Some((script, sql, answer.as_ref().err()?))));
        }
        failed.sort_by_key(|(script, _, error)| (error.state != SqlState::SYNTAX_ERROR, script.at));
        let failed = failed.into_iter().map(|(script, sql, error)| FailedStatement {
            client: script.client,
            sql: sql.clone(),
            sqlstate: error.state.code().to_owned(),
            error: error.to_string(),
        });
        let of_files = self.by_name().filter_map(|(_, attempt)| {
            let Transcript { statements, ending, .. } = attempt.transcript.as_deref()?;
            let (place, error) = ending.as_ref()?.own_failure()?;
            let (sql, sqlstate) = match (ending, statements.last()) {
                (Some(Ending::Error { error, .. }), Some(sent)) => (sent.sql.clone(), error.state.code()),
                _ => ("a command of the script".to_owned(), ""),
            };
            let (client, error) = (attempt.transaction.client, format!("{place}: {error}"));
            Some(FailedStatement { client, sql, sqlstate: sqlstate.to_owned(), error })
        });
        failed.chain(of_files).collect()
    }

    pub fn stats(&self) -> Stats {
        let mut stats = Stats::default();
        for attempt in &self.attempts {
            let column = match attempt.transaction.outcome {
                Outcome::Ok => {
                    stats.ok += 1;
                    stats.commits += u64::from(attempt.transaction.commit.is_some());
                    0
                }
                Outcome::Failed => {
                    stats.failed += 1;
                    stats.conflicts += u64::from(attempt.conflict);
                    1
                }
                Outcome::Unknown => {
                    stats.unknown += 1;
                    2
                }
            };
            stats.by_operation.entry(attempt.name).or_default()[column] += 1;
        }
        stats
    }
}

fn micro(micro: &Micro) -> String {
    let value = |value: &Option<i64>| value.map_or("nothing".to_owned(), |value| value.to_string());
    match micro {
        Micro::Read { key, value: seen } => format!("{key} is {}", value(seen)),
        Micro::Write { key, value: None } => format!("deletes {key}"),
        Micro::Write { key, value: written } => format!("{key} := {}", value(written)),
        Micro::ReadList { key, elements } => format!("list {key} is {elements:?}"),
        Micro::Append { key, element } => format!("list {key} += {element}"),
        Micro::ReadRows { predicate, rows } => format!("rows that are {predicate}: {rows:?}"),
    }
}

pub(crate) fn call(row: u64, asked: &Op, answer: Option<&Ret>) -> String {
    let asked = match (asked, answer) {
        (Op::Read, Some(Ret::Value(Some(value)))) => return format!("{row} is {value}"),
        (Op::Read, Some(Ret::Value(None))) => return format!("{row} is nothing"),
        (Op::Read, _) => format!("reads {row}"),
        (Op::Write(value), _) => format!("{row} := {value}"),
        (Op::CompareAndSet { from, to }, _) => format!("if {row} is {from}, {row} := {to}"),
        (Op::Insert(value), _) => format!("inserts {row} := {value}"),
        (Op::Delete, _) => format!("deletes {row}"),
    };
    let answer = match answer {
        Some(Ret::Changed(true)) => "which changed it",
        Some(Ret::Changed(false)) => "which changed nothing",
        Some(Ret::Value(_)) => "which answered with a value",
        None => "without an answer",
    };
    format!("{asked}, {answer}")
}

impl Observation {
    /// Reads the start of a line of evidence, for those who have no [`Recorder`]. The time is cut to microseconds.
    #[doc(hidden)]
    pub fn parse(line: &str) -> Option<Self> {
        let (client, rest) = line.strip_prefix("client ")?.split_once(" at ")?;
        let (time, _) = rest.split_once(" ms")?;
        let micros: u64 = time.replace('.', "").parse().ok()?;
        Some(Self { client: client.parse().ok()?, at_ns: micros.checked_mul(1_000)? })
    }
}

impl fmt::Display for Observation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { client, at_ns } = self;
        write!(f, "client {client} at {}.{:03} ms", at_ns / 1_000_000, at_ns / 1_000 % 1_000)
    }
}

impl fmt::Display for Finding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { anomaly: _, client, at, what } = self;
        write!(f, "{}: {what}", Observation { client: *client, at_ns: *at })
    }
}

impl fmt::Display for FailedStatement {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { client, sql, sqlstate, error } = self;
        let sql = sql.split_whitespace().collect::<Vec<_>>().join(" ");
        let kind = if sqlstate == SqlState::SYNTAX_ERROR.code() { "syntax error" } else { "error" };
        write!(f, "client {client}: {kind} in `{sql}`: {error}")
    }
}

impl fmt::Display for Surprise {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { client, at, sql, what } = self;
        write!(f, "{}: {sql}: {what}", Observation { client: *client, at_ns: *at })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clients_must_agree_on_facts() {
        let mut all = Recorder::new();
        for (client, subject, value, findings) in
            [(1, "a", "x", 0), (2, "a", "x", 0), (3, "b", "y", 0), (4, "a", "y", 1)]
        {
            let mut one = Recorder::new();
            one.add_fact(subject.to_owned(), Fact { anomaly: "anomaly", client, at: 0, value: value.to_owned() });
            all.merge(one);
            assert_eq!(all.findings.len(), findings);
        }
    }
}
