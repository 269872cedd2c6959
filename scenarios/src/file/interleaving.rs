//! The statements of a run in the order of time: who sent them, whom they waited for, and what they were answered.
//!
//! It has one form for the scripts on Orrery, for the scripts on PostgreSQL, and for the workers of an application. The evidence of
//! a broken rule, the [test for a race](super::serial_orders) and the [script for psql](super::export) are made from it.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::serial_orders::MAX_TRANSACTIONS;
use crate::client::{Failure, Rows};
use sim_core::file::quoted;

/// A run of few transactions is shown whole, unless it has more statements.
const MAX_SHOWN_STATEMENTS: usize = 80;

/// Of a long run, the evidence shows so many suspects, and so many transactions that overlap them.
const MAX_SUSPECTS: usize = 3;

/// What the evidence of a long run says in place of a cause.
pub const ADVICE: &str = "shrink the trace to find the transactions that matter, and whether they race";

/// One attempt of a script, or the statements of a worker's connection from one commit of a write to the next.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Origin {
    pub client: u64,
    /// Of the `[[transaction]]` or the `[[worker]]`.
    pub name: String,
    /// What keeps its place in a serial order: the `:serial` of a script, or the number of a worker.
    pub serial: u64,
    /// From 0. A script counts its retries here, and a worker its parts.
    pub part: u32,
    pub is_worker: bool,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Statement {
    pub origin: Origin,
    pub connection: u64,
    /// With its values.
    pub sql: String,
    pub sent_ns: u64,
    /// `None` until it comes.
    pub reply: Option<Reply>,
    /// The connections whose locks it has waited for.
    pub waited_for: Vec<u64>,
    /// When the database has committed it, if its client was not told.
    pub unseen_commit_ns: Option<u64>,
    /// The line of a worker that has sent it, like `shop.py:12`. Only the replay of a failure knows that.
    #[serde(skip)]
    pub source: Option<String>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Reply {
    pub at_ns: u64,
    /// In words.
    pub text: String,
    pub ending: Ending,
    /// Whether a transaction block is open after it.
    pub is_in_transaction: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum Ending {
    /// If the result is one row, it is here as `psql -At` prints it.
    Done {
        row: Option<String>,
        /// The number in its tag, like that of `UPDATE 2`, or 0.
        count: u64,
    },
    Error {
        sqlstate: String,
    },
    ConnectionLost,
}

#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Transaction {
    /// Texts call it `T` with this number.
    pub id: u64,
    pub origin: Origin,
    /// At least one.
    pub statements: Vec<Statement>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Interleaving {
    /// In the order of their ids.
    pub transactions: Vec<Transaction>,
}

/// A line of the evidence, or a cell in the column of a transaction.
struct Step {
    at_ns: u64,
    transaction: u64,
    text: String,
}

impl Reply {
    pub fn new(at_ns: u64, result: &Result<Vec<Rows>, Failure>, is_in_transaction: bool) -> Self {
        let (text, ending) = match result {
            Ok(results) => {
                let row = match results.last().map(|last| last.rows.as_slice()) {
                    Some([row]) => Some(row.iter().map(|it| it.as_deref().unwrap_or("")).collect::<Vec<_>>().join("|")),
                    _ => None,
                };
                let count = results.last().and_then(|last| last.tag.rsplit(' ').next()?.parse().ok()).unwrap_or(0);
                (results.last().map(ToString::to_string).unwrap_or_default(), Ending::Done { row, count })
            }
            Err(Failure::Failed(error)) => {
                let sqlstate = error.state.code().to_owned();
                (format!("error {sqlstate}: {}", error.message), Ending::Error { sqlstate })
            }
            Err(Failure::Unknown { .. }) => ("the connection is lost".to_owned(), Ending::ConnectionLost),
        };
        Self { at_ns, text, ending, is_in_transaction }
    }
}

impl Statement {
    /// One that has no reply yet.
    pub fn new(origin: Origin, connection: u64, sql: &str, sent_ns: u64) -> Self {
        Self { origin, connection, sql: sql.to_owned(), sent_ns, ..Self::default() }
    }

    pub fn is_done(&self) -> bool {
        self.reply.as_ref().is_some_and(|reply| matches!(reply.ending, Ending::Done { .. }))
    }

    pub fn is_lost(&self) -> bool {
        self.reply.as_ref().is_some_and(|reply| reply.ending == Ending::ConnectionLost)
    }

    /// When it has ended for both its client and the database.
    pub(super) fn end_ns(&self) -> u64 {
        self.reply.as_ref().map_or(u64::MAX, |reply| reply.at_ns.max(self.unseen_commit_ns.unwrap_or(0)))
    }
}

fn seconds(ns: u64) -> String {
    format!("{}.{:06} s", ns / 1_000_000_000, ns / 1_000 % 1_000_000)
}

fn in_one_line(sql: &str) -> String {
    let lines: Vec<&str> = sql.trim_end().trim_end_matches(';').lines().map(str::trim).collect();
    lines.join(" ").trim().to_owned()
}

/// Like `SELECT 1 AS a → a = 1`. A tag that only repeats the statement, like `COMMIT`, stands alone.
pub fn with_answer(sql: &str, reply: Option<&Reply>) -> String {
    let (sql, answer) = (in_one_line(sql), reply.map_or("no answer", |reply| &reply.text));
    if answer.eq_ignore_ascii_case(&sql) { answer.to_owned() } else { format!("{sql} → {answer}") }
}

impl Transaction {
    pub fn begin_ns(&self) -> u64 {
        self.statements[0].sent_ns
    }

    pub fn end_ns(&self) -> u64 {
        self.statements.iter().map(Statement::end_ns).max().expect("a transaction has a statement")
    }

    fn overlaps(&self, other: &Self) -> bool {
        self.begin_ns() < other.end_ns() && other.begin_ns() < self.end_ns()
    }

    /// Like `T3 is "book" of client 7 (serial 119)`.
    pub fn introduction(&self) -> String {
        let (id, Origin { client, name, serial, part, is_worker }) = (self.id, &self.origin);
        let name = quoted(name);
        match (is_worker, part) {
            (false, 0) => format!("T{id} is {name} of client {client} (serial {serial})"),
            (false, _) => format!("T{id} is {name} of client {client} (serial {serial}, retry {part})"),
            (true, _) => format!("T{id} is part {} of worker {client} ({name})", part + 1),
        }
    }
}

impl Interleaving {
    /// Numbers the transactions from 1, as they first appear.
    pub fn of(statements: impl IntoIterator<Item = Statement>) -> Self {
        let (mut transactions, mut places) = (Vec::new(), BTreeMap::new());
        for statement in statements {
            let place = *places.entry(statement.origin.clone()).or_insert_with(|| {
                let id = transactions.len() as u64 + 1;
                transactions.push(Transaction { id, origin: statement.origin.clone(), statements: Vec::new() });
                transactions.len() - 1
            });
            transactions[place].statements.push(statement);
        }
        Self { transactions }
    }

    pub fn statements(&self) -> impl Iterator<Item = &Statement> {
        self.transactions.iter().flat_map(|transaction| &transaction.statements)
    }

    /// From the first statement to the end of the last one, for each [`Origin::serial`].
    pub(super) fn spans(&self) -> BTreeMap<u64, (u64, u64)> {
        let mut spans = BTreeMap::new();
        for transaction in &self.transactions {
            let (begin, end) = spans.entry(transaction.origin.serial).or_insert((u64::MAX, 0));
            (*begin, *end) = (transaction.begin_ns().min(*begin), transaction.end_ns().max(*end));
        }
        spans
    }

    pub(super) fn is_serial(&self) -> bool {
        let mut spans: Vec<_> = self.spans().into_values().collect();
        spans.sort_unstable();
        spans.windows(2).all(|pair| pair[0].1 <= pair[1].0)
    }

    /// Whether a worker has had two connections in use at once.
    pub(super) fn overlaps_within_worker(&self) -> bool {
        let all = || self.transactions.iter().filter(|it| it.origin.is_worker);
        all().any(|one| {
            all().any(|other| one.id < other.id && one.origin.serial == other.origin.serial && one.overlaps(other))
        })
    }

    /// Makes all times later.
    pub fn shift(&mut self, ns: u64) {
        for statement in self.transactions.iter_mut().flat_map(|transaction| &mut transaction.statements) {
            let replied = statement.reply.iter_mut().map(|reply| &mut reply.at_ns);
            replied.chain(&mut statement.unseen_commit_ns).chain([&mut statement.sent_ns]).for_each(|time| *time += ns);
        }
    }

    /// Whether the evidence can show all transactions.
    pub fn is_small(&self) -> bool {
        // The retries of a script count as one, but a worker can have any number of transactions.
        let of_workers = self.transactions.iter().filter(|it| it.origin.is_worker).count();
        self.spans().len().max(of_workers) <= MAX_TRANSACTIONS && self.statements().count() <= MAX_SHOWN_STATEMENTS
    }

    pub(super) fn ids(&self) -> Vec<u64> {
        self.transactions.iter().map(|transaction| transaction.id).collect()
    }

    /// The ids of the transactions to show: all of a small run, or else the last suspects with some that overlap them. Of
    /// these, those that a suspect has waited for come first, and then the last ones.
    pub fn blame(&self, is_suspect: impl Fn(&Transaction) -> bool) -> Vec<u64> {
        if self.is_small() {
            return self.ids();
        }
        let latest = || self.transactions.iter().rev();
        let suspects: Vec<&Transaction> = latest().filter(|it| is_suspect(it)).take(MAX_SUSPECTS).collect();
        let is_involved =
            |it: &&Transaction| suspects.iter().any(|suspect| suspect.id != it.id && suspect.overlaps(it));
        let waits = suspects.iter().flat_map(|suspect| &suspect.statements);
        let blockers: BTreeSet<u64> = waits.flat_map(|statement| self.blockers(statement)).map(|it| it.id).collect();
        let mut others: Vec<&Transaction> = latest().filter(is_involved).collect();
        others.sort_by_key(|it| !blockers.contains(&it.id));
        let all = suspects.iter().chain(others.iter().take(MAX_SUSPECTS));
        all.map(|it| it.id).collect::<BTreeSet<_>>().into_iter().collect()
    }

    pub fn with_ids<'a>(&'a self, ids: &'a [u64]) -> impl Iterator<Item = &'a Transaction> {
        self.transactions.iter().filter(|transaction| ids.contains(&transaction.id))
    }

    /// The transactions whose locks a statement has waited for.
    pub(super) fn blockers(&self, statement: &Statement) -> Vec<&Transaction> {
        let blocker = |connection: &u64| {
            let of_it = self.transactions.iter().filter(|it| it.statements.iter().any(|s| s.connection == *connection));
            let mut begun = of_it.filter(|it| it.begin_ns() < statement.end_ns());
            // A lock of a session outlives the transaction that has taken it.
            begun.clone().find(|it| it.end_ns() >= statement.sent_ns).or_else(|| begun.next_back())
        };
        statement.waited_for.iter().filter_map(blocker).collect()
    }

    /// What these transactions have done, in the order of time. A statement that has waited has two steps.
    fn steps(&self, ids: &[u64]) -> Vec<Step> {
        let mut steps = Vec::new();
        for transaction in self.with_ids(ids) {
            let mut add = |at_ns, text| steps.push(Step { at_ns, transaction: transaction.id, text });
            for statement in &transaction.statements {
                let blockers: Vec<String> = self.blockers(statement).iter().map(|it| format!("T{}", it.id)).collect();
                let source = statement.source.as_ref().map_or_else(String::new, |source| format!("{source}: "));
                if blockers.is_empty() {
                    add(statement.sent_ns, source + &with_answer(&statement.sql, statement.reply.as_ref()));
                } else {
                    let text = format!(
                        "{source}{} → waits for a lock of {}",
                        in_one_line(&statement.sql),
                        blockers.join(" and ")
                    );
                    add(statement.sent_ns, text);
                    if let Some(reply) = &statement.reply {
                        add(reply.at_ns, format!("(after the wait) → {}", reply.text));
                    }
                }
                if let Some(at_ns) = statement.unseen_commit_ns {
                    add(at_ns, "(the database commits it)".to_owned());
                }
            }
        }
        steps.sort_by_key(|step| (step.at_ns, step.transaction));
        steps
    }

    /// Their steps as a table in HTML, with a column for each of these transactions. Empty without any.
    pub fn side_by_side(&self, ids: &[u64]) -> String {
        if ids.is_empty() {
            return String::new();
        }
        let cell = |tag: &str, text: &str| format!("<{tag}>{}</{tag}>", html_escape::encode_text(text));
        let heads = self.with_ids(ids).map(|transaction| cell("th", &transaction.introduction()));
        let mut table =
            format!("<table id=\"side-by-side\"><tr>{}{}</tr>", cell("th", "time"), heads.collect::<String>());
        for Step { at_ns, transaction, text } in self.steps(ids) {
            let cells = self.with_ids(ids).map(|it| cell("td", if it.id == transaction { &text } else { "" }));
            table.extend(
                ["<tr>".to_owned(), cell("td", &seconds(at_ns))].into_iter().chain(cells).chain(["</tr>".to_owned()]),
            );
        }
        table + "</table>"
    }

    /// Introduces these transactions, and lists their steps.
    pub fn lines(&self, ids: &[u64]) -> Vec<String> {
        let width = ids.iter().map(|id| id.to_string().len()).max().unwrap_or(0);
        let line = |Step { at_ns, transaction, text }| format!("  {}  T{transaction:<width$}  {text}", seconds(at_ns));
        let introductions = self.with_ids(ids).map(|transaction| format!("  {}", transaction.introduction()));
        introductions.chain(self.steps(ids).into_iter().map(line)).collect()
    }
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;

    /// Each statement has its serial, which is also its client and its connection, and its two times in microseconds.
    pub fn of(statements: &[(u64, &str, u64, u64)]) -> Interleaving {
        Interleaving::of(statements.iter().map(|&(serial, sql, sent_us, answered_us)| {
            let result = Ok(vec![Rows { tag: "OK".to_owned(), ..Rows::default() }]);
            Statement {
                origin: Origin { client: serial, name: "go".to_owned(), serial, ..Origin::default() },
                connection: serial,
                sql: sql.to_owned(),
                sent_ns: sent_us * 1_000,
                reply: Some(Reply::new(answered_us * 1_000, &result, false)),
                ..Statement::default()
            }
        }))
    }

    #[test]
    fn a_wait_ends_after_the_commit_that_it_waits_for() {
        let mut run = of(&[(7, "A", 1, 2), (9, "B", 3, 6), (7, "ok", 4, 5)]);
        run.transactions[1].statements[0].waited_for = vec![7];
        let steps: Vec<_> = run.steps(&[1, 2]).into_iter().map(|step| (step.transaction, step.text)).collect();
        let expected = [(1, "A → OK"), (2, "B → waits for a lock of T1"), (1, "OK"), (2, "(after the wait) → OK")];
        assert_eq!(steps, expected.map(|(id, text)| (id, text.to_owned())));
    }

    #[test]
    fn a_long_run_shows_the_suspect_and_those_that_overlap_it() {
        let run = of(&[(1, "A", 0, 1), (2, "B", 2, 5), (3, "C", 4, 7), (4, "D", 8, 9), (5, "E", 10, 11)]);
        assert_eq!(run.blame(|it| it.id == 3), [2, 3]);
        assert_eq!(of(&[(1, "A", 0, 1), (2, "B", 2, 5)]).blame(|_| false), [1, 2]);
    }
}
