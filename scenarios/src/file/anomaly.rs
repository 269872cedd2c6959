//! Finds the transactions that have broken a rule, and names their anomaly.
//!
//! Scripts are any SQL, so their reads are not known. Instead, the statements of a transaction run again on the [`Replica`],
//! right before and right after another one's commit. If an answer differs, the statement depends on that commit. If the
//! statement has read before that commit, it has *missed* it: an anti-dependency, in the terms of Adya ("Weak Consistency", 1999).
//! The names are those of Berenson et al. ("A Critique of ANSI SQL Isolation Levels", 1995).

use engine::sql::{self, Kind, Output, Prepared, SqlState};

use super::IsolationLevel;
use super::interleaving::{ADVICE, Interleaving};
use super::replica::{Logged, Replica};
use super::rules::Attempt;
use super::transcript::{Ending, Sent};
use crate::{Scenario, Workload};

/// The most pairs of concurrent transactions that are examined for one explanation.
const MAX_PAIRS: usize = 300;

/// The most transactions that are shown beside those of an anomaly.
const MAX_SHOWN: usize = 3;

/// A run up to the moment at which a rule is broken.
pub(super) struct History<'a> {
    pub replica: Replica,
    /// The default of the clients' sessions.
    pub level: Option<IsolationLevel>,
    /// In the order of their ids.
    pub attempts: &'a [Attempt<'a>],
    /// The entries that have committed a transaction, each with its attempt unless it is no script's.
    pub commits: Vec<(&'a Logged, Option<&'a Attempt<'a>>)>,
}

/// Where the search begins.
#[derive(Clone, Copy)]
pub(super) enum Suspect<'a> {
    /// The rule broke with this attempt.
    Attempt(&'a Attempt<'a>),
    /// Only the offending rows are known, which can name transactions.
    Serials(&'a [u64]),
}

pub(super) struct Explanation {
    /// The end of a sentence, like ` by a write skew of T1 and T2`.
    pub cause: String,
    pub lines: Vec<String>,
    pub operations: Vec<u64>,
    /// The name of the anomaly, with its article.
    pub anomaly: Option<&'static str>,
}

struct Anomaly<'a> {
    /// With its article.
    name: &'static str,
    how: String,
    attempts: Vec<&'a Attempt<'a>>,
}

pub(super) fn explain<'a>(history: &History<'a>, suspect: Suspect<'a>) -> Explanation {
    let named: Vec<&Attempt<'_>> = match suspect {
        Suspect::Attempt(attempt) => vec![attempt],
        Suspect::Serials(serials) => {
            history.attempts.iter().filter(|attempt| serials.contains(&attempt.transcript.serial)).collect()
        }
    };
    let mut budget = MAX_PAIRS;
    // How an attempt ends cannot explain what its commit has broken.
    let mishap = |attempt| history.mishap_of(attempt).filter(|_| matches!(suspect, Suspect::Serials(_)));
    let own = named.iter().find_map(|attempt| history.anomaly_of(attempt, &mut budget).or_else(|| mishap(attempt)));
    // An earlier anomaly can have prepared the failure.
    let others = history.commits.iter().rev().filter_map(|(_, attempt)| *attempt);
    let (anomaly, by) = match own {
        Some(anomaly) => (Some(anomaly), " by"),
        None => (others.into_iter().find_map(|attempt| history.anomaly_of(attempt, &mut budget)), ", probably by"),
    };
    let (run, name) = (history.interleaving(), anomaly.as_ref().map(|anomaly| anomaly.name));
    let is_named = |id: u64| named.iter().any(|attempt| attempt.id == id);
    let (cause, how, mut shown) = match anomaly {
        Some(Anomaly { name, how, attempts }) => {
            (format!("{by} {name}"), Some(how), attempts.iter().map(|attempt| attempt.id).collect())
        }
        None => (String::new(), (!run.is_small()).then(|| ADVICE.to_owned()), Vec::new()),
    };
    if run.is_small() || cause.is_empty() {
        shown = run.blame(|transaction| is_named(transaction.id));
    } else if by != " by" {
        shown.extend(named.iter().take(MAX_SHOWN).map(|attempt| attempt.id));
    }
    shown.sort_unstable();
    shown.dedup();
    Explanation { cause, lines: how.into_iter().chain(run.lines(&shown)).collect(), operations: shown, anomaly: name }
}

impl Explanation {
    /// Says under which level the anomaly has happened, and what would prevent it.
    pub fn remedy(&self, level: Option<IsolationLevel>) -> Option<String> {
        let (anomaly, level) = (self.anomaly?, level?);
        let remedy = match anomaly {
            "a lost update" => "REPEATABLE READ with a retry, or FOR UPDATE on the read",
            "a read skew" => "REPEATABLE READ, or reading it all in one statement",
            "a write skew" | "a stale check" => {
                "SERIALIZABLE with a retry, a constraint, or a lock on a row that both need"
            }
            "a repeated commit" | "an unacknowledged commit" => {
                "no level, but a unique key with which a retry finds the first commit"
            }
            "a deadlock" => "taking all locks in the same order, or a retry",
            _ => "a retry",
        };
        Some(format!("the default level was {level}; what prevents {anomaly}: {remedy}"))
    }
}

impl<'a> History<'a> {
    pub fn of(scenario: &Scenario, attempts: &'a [Attempt<'a>]) -> Self {
        let level = if let Workload::File { isolation, .. } = scenario.workload { Some(isolation) } else { None };
        Self { replica: Replica::of(scenario), level, attempts, commits: Vec::new() }
    }

    /// Applies an entry. Returns whether it has committed a transaction.
    pub fn apply(&mut self, logged: &'a Logged) -> bool {
        let Some(session) = self.replica.apply(&logged.entry) else { return false };
        let of_session = || self.attempts.iter().rev().filter(|attempt| attempt.transcript.session == session);
        let was_told = |attempt: &&Attempt<'_>| {
            attempt.transcript.statements.iter().any(|sent| sent.committed == Some(logged.entry.index))
        };
        // A session has one statement at a time, and ends when it gets no answer.
        let attempt = of_session().find(was_told).or_else(|| of_session().find(|it| it.invoke <= logged.at_ns));
        self.commits.push((logged, attempt));
        true
    }

    fn commits_of(&self, attempt: &Attempt<'_>) -> impl Iterator<Item = &'a Logged> {
        let id = attempt.id;
        self.commits.iter().filter(move |(_, of)| of.is_some_and(|of| of.id == id)).map(|(logged, _)| *logged)
    }

    /// An anomaly in which this attempt is the later one.
    fn anomaly_of(&self, attempt: &'a Attempt<'a>, budget: &mut usize) -> Option<Anomaly<'a>> {
        let (id, own) = (attempt.id, self.commits_of(attempt).last());
        let is_earlier_try =
            |other: &&Attempt<'_>| other.transcript.serial == attempt.transcript.serial && other.id != id;
        if own.is_some()
            && let Some(other) =
                self.attempts.iter().filter(is_earlier_try).find(|it| self.commits_of(it).next().is_some())
        {
            let (first, second) = (id.min(other.id), id.max(other.id));
            let how = format!("the client gave T{first} up and ran it again as T{second}, but both have committed");
            return Some(Anomaly { name: "a repeated commit", how, attempts: vec![other, attempt] });
        }
        let first = attempt.transcript.statements.iter().find_map(|sent| sent.snapshot)?;
        let is_concurrent = |logged: &Logged| {
            logged.entry.index > first
                && own.map_or(Some(logged.at_ns) <= attempt.complete, |own| logged.entry.index < own.entry.index)
        };
        for (commit, other) in self.commits.iter().rev().filter(|(logged, _)| is_concurrent(logged)) {
            let Some(other) = other.filter(|other| other.id != id) else { continue };
            *budget = budget.checked_sub(1)?;
            let index = commit.entry.index;
            let (missed, seen): (Vec<_>, Vec<_>) =
                self.dependent_queries(attempt, index).into_iter().partition(|(snapshot, _)| *snapshot < index);
            if missed.is_empty() {
                continue;
            }
            let (theirs, that) = (commit.rows(), other.id);
            let common: Vec<_> = own.iter().flat_map(|own| own.rows()).filter(|row| theirs.contains(row)).collect();
            let was_read = |row: &&Vec<u8>| {
                let row = std::slice::from_ref(*row);
                missed.iter().any(|(_, query)| self.replica.scratch(index - 1, attempt.invoke).reads_any(query, row))
            };
            // Only the rows that it has read count: a transfer may lose an update of the payer, and add to the payee.
            let stale: Vec<_> = common.iter().filter(was_read).cloned().collect();
            // After the other one's own write, a query with EXISTS no longer changes its answer. So its reads count too.
            let is_missed = |own: &Logged| {
                let reads_own = |query| self.replica.scratch(index - 1, other.invoke).reads_any(&query, &own.rows());
                !self.dependent_queries(other, own.entry.index).is_empty()
                    || seen.is_empty() && other.transcript.statements.iter().flat_map(queries_in).any(reads_own)
            };
            let (name, how) = if !stale.is_empty() {
                let how = format!("T{id} read a row before T{that} changed it, and then wrote that row");
                let builds_on = |row| self.builds_on(attempt, index, std::slice::from_ref(row));
                (if stale.iter().all(builds_on) { "a stale check" } else { "a lost update" }, how)
            } else if own.is_some_and(is_missed) {
                (
                    "a write skew",
                    format!(
                        "T{} and T{} each missed what the other one wrote, and both committed",
                        id.min(that),
                        id.max(that)
                    ),
                )
            } else if !seen.is_empty() {
                ("a read skew", format!("T{id} read some data before the commit of T{that}, and some after it"))
            } else {
                continue;
            };
            return Some(Anomaly { name, how, attempts: vec![other, attempt] });
        }
        None
    }

    /// Whether what an attempt writes to these rows depends on the commit at this index, as with `SET used = used + 1`. That commit
    /// is then not lost.
    fn builds_on(&self, attempt: &Attempt<'_>, index: u64, rows: &[Vec<u8>]) -> bool {
        let statements: Vec<Prepared> = attempt.transcript.statements.iter().flat_map(queries_in).collect();
        let [before, after] = [index - 1, index]
            .map(|position| self.replica.scratch(position, attempt.invoke).values_written(&statements, rows));
        before.zip(after).is_some_and(|(before, after)| before != after)
    }

    /// An ending that is no anomaly of isolation, but that the application may not expect.
    fn mishap_of(&self, attempt: &'a Attempt<'a>) -> Option<Anomaly<'a>> {
        let (id, ending) = (attempt.id, attempt.transcript.ending.as_ref().unwrap_or(&Ending::Unknown));
        if *ending == Ending::Unknown && self.commits_of(attempt).next().is_some() {
            let how = format!("T{id} has committed, but its client got no answer");
            return Some(Anomaly { name: "an unacknowledged commit", how, attempts: vec![attempt] });
        }
        let (name, what) = match ending.error()?.state {
            SqlState::DEADLOCK_DETECTED => ("a deadlock", "waited for a transaction that waited for it"),
            SqlState::SERIALIZATION_FAILURE => ("a conflict", "used data that a concurrent transaction has changed"),
            _ => return None,
        };
        let overlaps = |other: &&Attempt<'_>| {
            other.id != id
                && Some(other.invoke) < attempt.complete
                && other.complete.is_none_or(|end| end > attempt.invoke)
        };
        let attempts = self.attempts.iter().filter(overlaps).take(MAX_SHOWN).chain([attempt]).collect();
        Some(Anomaly { name, how: format!("T{id} {what}, and was rolled back"), attempts })
    }

    /// The queries of an attempt whose answers the commit at this index changes, each with the snapshot that it has read.
    fn dependent_queries(&self, attempt: &Attempt<'_>, index: u64) -> Vec<(u64, Prepared)> {
        let [mut before, mut after] = [index - 1, index].map(|position| self.replica.scratch(position, attempt.invoke));
        let mut queries = Vec::new();
        for sent in &attempt.transcript.statements {
            for prepared in queries_in(sent) {
                // An error is an answer too. A statement that needs a sequence always ends in one, because none can move here.
                let answers: [Result<Output, SqlState>; 2] = [&mut before, &mut after]
                    .map(|scratch| scratch.execute(&prepared, &[]).map_err(|error| error.state));
                queries.extend(sent.snapshot.filter(|_| answers[0] != answers[1]).map(|snapshot| (snapshot, prepared)));
            }
        }
        queries
    }

    pub fn interleaving(&self) -> Interleaving {
        let transaction = |attempt: &Attempt<'_>| attempt.transaction(&self.commits_of(attempt).collect::<Vec<_>>());
        Interleaving { transactions: self.attempts.iter().filter_map(transaction).collect() }
    }
}

/// The statements of a text whose answers can depend on a concurrent commit. Writes count too: they can have conditions.
fn queries_in(sent: &Sent) -> Vec<Prepared> {
    let statements = sql::parse_all(&sent.sql).unwrap_or_default();
    let queries = statements.into_iter().filter(|it| it.kind() == Kind::Query && it.as_of().is_none());
    queries.map(Prepared::new).collect()
}
