//! Judges a run by the rules of its application: the invariants and the assertions.
//!
//! A [`Replica`] applies the committed log, and each invariant is evaluated after each commit. So an invariant sees every state
//! that the database ever had, also one that no client has read.

use std::collections::{BTreeMap, BTreeSet};

use engine::sql::types::{Dialect, Value};
use engine::sql::{self, Prepared};
use sim_core::account::{Account, Vacuity};

use super::anomaly::{self, History, Suspect};
use super::application::{Application, Invariant, MAX_STATEMENT_STEPS, Rule};
use super::interleaving::{Interleaving, Origin, Statement, Transaction};
use super::replica::{Logged, Replica};
use super::setup::Image;
use super::transcript::{Ending, Sent, Transcript};
use crate::client::Rows;
use crate::file::places::flaw_of_sql;
use crate::recorder::Recorder;
use crate::scenario::Scenario;
use sim_core::file::{Mistake, quoted};

pub(super) const CREATE_TOLD: &str = "CREATE TABLE sim.told (serial bigint PRIMARY KEY, client integer, name text, variables jsonb, \
                           outcome text, sqlstate text, attempts integer)";
pub(super) const FILL_TOLD: &str = "INSERT INTO sim.told SELECT (r->>0)::bigint, (r->>1)::integer, r->>2, r->3, r->>4, r->>5, (r->>6)::integer \
                         FROM jsonb_array_elements($1::jsonb) AS rows (r)";

/// How many offending rows are shown.
const SHOWN_ROWS: usize = 10;

/// Why a run does not pass for its application.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Objection {
    pub kind: ObjectionKind,
    /// A stable name without spaces.
    pub name: String,
    pub message: String,
    pub evidence: Vec<String>,
    /// When a rule was broken, in nanoseconds. `None` for the end of the run.
    pub at_ns: Option<u64>,
    /// The ids of the operations that the evidence shows.
    pub operations: Vec<u64>,
    /// The transactions that the rule itself names: that of an assertion, or those in a column `serial` of an invariant.
    pub serials: Vec<u64>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum ObjectionKind {
    Invariant,
    Assertion,
    /// The scripts did not run well enough to test anything, or the query of an invariant fails.
    Vacuous,
}

/// An attempt of a script, with its id in the history.
#[derive(Clone, Copy)]
pub(super) struct Attempt<'a> {
    pub id: u64,
    pub client: u64,
    pub name: &'a str,
    /// In nanoseconds.
    pub invoke: u64,
    pub complete: Option<u64>,
    pub transcript: &'a Transcript,
}

impl Attempt<'_> {
    /// `None` if it has sent nothing. `commits` are the entries of the log that it has committed.
    pub fn transaction(&self, commits: &[&Logged]) -> Option<Transaction> {
        let Transcript { serial, attempt, session, statements: sent, .. } = self.transcript;
        let origin = Origin {
            client: self.client,
            name: self.name.to_owned(),
            serial: *serial,
            part: *attempt,
            is_worker: false,
        };
        let statement = |sent: &Sent| Statement {
            origin: origin.clone(),
            connection: *session,
            sql: sent.sql.clone(),
            sent_ns: sent.at,
            reply: sent.reply.clone(),
            waited_for: sent.waited_for.clone(),
            unseen_commit_ns: None,
            source: None,
        };
        let mut statements: Vec<Statement> = sent.iter().map(statement).collect();
        // A session ends when it gets no answer, so only its last statement can have committed unseen.
        let unseen = commits.iter().find(|logged| sent.iter().all(|it| it.committed != Some(logged.entry.index)));
        statements.last_mut()?.unseen_commit_ns = unseen.map(|logged| logged.at_ns);
        Some(Transaction { id: self.id, origin, statements })
    }
}

/// The statements of a run of a scenario file. Without its committed log, it lacks the commits that no client was told of.
pub fn interleaving_of(scenario: &Scenario, recorder: &Recorder, log: &[Logged]) -> Interleaving {
    let attempts = attempts(recorder);
    let mut history = History::of(scenario, &attempts);
    for logged in log {
        history.apply(logged);
    }
    history.interleaving()
}

/// Tries each invariant on the tables of the setup.
pub(super) fn check(application: &Application, image: &Image) -> Result<(), Mistake> {
    let replica = Replica::on(image.store.clone(), Dialect::Postgres).expect("a node has written the store");
    for invariant @ Invariant { query, .. } in &application.invariants {
        evaluate(&replica, invariant, &[], 0).map_err(|error| query.mistake(flaw_of_sql(0, &query.text, &error)))?;
    }
    Ok(())
}

/// Judges a run of a scenario file by the merged record of its clients and by its committed log. `is_at_rest` says whether the
/// cluster has recovered in the end. Adds the checks of the invariants to the [account](Application::account) of the run, also if
/// one is broken.
pub fn judge(
    scenario: &Scenario,
    recorder: &Recorder,
    log: &[Logged],
    is_at_rest: bool,
    account: &mut Account,
) -> Result<(), Objection> {
    let Some(application) = scenario.application() else { return Ok(()) };
    let attempts = attempts(recorder);
    let (rules, refuted) = (application.rules().collect::<Vec<_>>(), first_refuted(application, &attempts));
    let vacuity = check_vacuity(&attempts, account);
    if rules.is_empty() && refuted.is_none() {
        return vacuity;
    }
    let mut history = History::of(scenario, &attempts);
    let mut check = |history: &History<'_>, at_ns: Option<u64>| {
        let time = at_ns.or(log.last().map(|last| last.at_ns + 1)).unwrap_or(0);
        for rule in rules.iter().filter(|rule| rule.is_lasting() || at_ns.is_none()) {
            let result = evaluate(&history.replica, rule.invariant, &attempts, time);
            rule.judge(&result, at_ns, account).map_err(|plain| explained(history, plain))?;
        }
        Ok(())
    };
    check(&history, Some(0))?;
    for logged in log.iter().take_while(|logged| refuted.is_none_or(|it| Some(logged.at_ns) <= it.complete)) {
        if history.apply(logged) {
            check(&history, Some(logged.at_ns))?;
        }
    }
    if let Some(attempt) = refuted {
        return Err(refutation(&history, attempt));
    }
    // If the scripts did not run, a rule about their results may be broken for that reason alone.
    if is_at_rest && !vacuity.as_ref().is_err_and(|objection| objection.name != Vacuity::NOTHING_DONE) {
        check(&history, None)?;
    }
    vacuity
}

/// The first attempt whose assertion has failed without an excuse.
pub(super) fn first_refuted<'a, 'b>(application: &Application, attempts: &'a [Attempt<'b>]) -> Option<&'a Attempt<'b>> {
    let is_refuted = |attempt: &&Attempt<'_>| {
        matches!(attempt.transcript.ending, Some(Ending::Assertion { .. }))
            && !application.is_excused("assertion", &slug(attempt.name))
    };
    attempts.iter().filter(is_refuted).min_by_key(|attempt| attempt.complete)
}

pub(super) fn attempts(recorder: &Recorder) -> Vec<Attempt<'_>> {
    let attempts = recorder.by_name().filter_map(|(id, attempt)| {
        let (checkers::history::Transaction { client, invoke, complete, .. }, name) =
            (&attempt.transaction, attempt.name);
        Some(Attempt {
            id,
            client: *client,
            name,
            invoke: *invoke,
            complete: *complete,
            transcript: attempt.transcript.as_ref()?,
        })
    });
    attempts.collect()
}

/// Runs the query of an invariant on the present state, with what the clients were told before a time.
fn evaluate(
    replica: &Replica,
    invariant: &Invariant,
    attempts: &[Attempt<'_>],
    at_ns: u64,
) -> Result<Rows, sql::Error> {
    let mut scratch = replica.scratch(replica.applied(), at_ns);
    if invariant.query.text.to_lowercase().contains("told") {
        scratch.execute(&Prepared::new(sql::parse(CREATE_TOLD)?), &[])?;
        scratch.execute(&Prepared::new(sql::parse(FILL_TOLD)?), &[Value::from(told(attempts, at_ns).as_str())])?;
    }
    scratch.query(&invariant.query.text)
}

/// The rows of `sim.told` as a JSON array. A transaction that still runs has an unknown outcome.
pub(super) fn told(attempts: &[Attempt<'_>], at_ns: u64) -> String {
    let begun = attempts.iter().filter(|attempt| attempt.invoke < at_ns);
    let is_lost = |it: &&Attempt<'_>| it.transcript.ending == Some(Ending::Unknown);
    let lost: BTreeSet<u64> = begun.clone().filter(is_lost).map(|attempt| attempt.transcript.serial).collect();
    let last: BTreeMap<u64, &Attempt<'_>> = begun.map(|attempt| (attempt.transcript.serial, attempt)).collect();
    let row = |Attempt { client, name, complete, transcript, .. }: &Attempt<'_>| {
        let is_over = complete.is_some_and(|complete| complete < at_ns) && !transcript.is_retried;
        let ending = transcript.ending.as_ref().filter(|_| is_over);
        let outcome = match ending {
            Some(Ending::Ok) => "ok",
            // An earlier attempt without an answer may have committed.
            Some(_) if !lost.contains(&transcript.serial) => "failed",
            _ => "unknown",
        };
        let (name, state) =
            (serde_json::json!(name), serde_json::json!(ending.and_then(Ending::error).map(|it| it.state.code())));
        let Transcript { serial, variables, attempt, .. } = transcript;
        format!("[{serial},{client},{name},{variables},\"{outcome}\",{state},{}]", attempt + 1)
    };
    format!("[{}]", last.into_values().map(row).collect::<Vec<_>>().join(","))
}

/// Adds the cause to the objection of an invariant.
fn explained(history: &History<'_>, plain: Objection) -> Objection {
    let at_ns = plain.at_ns;
    if plain.kind != ObjectionKind::Invariant {
        return plain;
    }
    let because = |cause: &str| Objection { message: format!("{}{cause}", plain.message), ..plain.clone() };
    if at_ns == Some(0) {
        return because(" by the setup, before any transaction");
    }
    let suspect = match (at_ns, history.commits.last()) {
        (Some(_), Some((_, Some(attempt)))) => Suspect::Attempt(attempt),
        (Some(_), _) => return because(" by a statement of a visitor"),
        (None, _) => Suspect::Serials(&plain.serials),
    };
    let explanation = anomaly::explain(history, suspect);
    let when = if at_ns.is_some() { "" } else { " in the end" };
    let mut objection = because(&format!("{when}{}", explanation.cause));
    let remedy = explanation.remedy(history.level);
    objection.evidence.extend(explanation.lines.into_iter().chain(remedy));
    Objection { operations: explanation.operations, ..objection }
}

impl Rule<'_> {
    /// Counts what the query has returned. An objection does not say why the rule is broken.
    pub fn judge(
        &self,
        result: &Result<Rows, sql::Error>,
        at_ns: Option<u64>,
        account: &mut Account,
    ) -> Result<(), Objection> {
        let (count, place) = (account.count(self.item()), || self.invariant.query.name_line(0));
        let rows = result.as_ref().map_err(|error| {
            let (name, evidence) = (format!("error-in-{}", self.slug), format!("{}: {error}", place()));
            count.stop(&evidence);
            Objection::vacuous(&name, format!("{} cannot be evaluated", self.item()), vec![evidence])
        })?;
        count.check(rows.rows.is_empty());
        if rows.rows.is_empty() {
            return Ok(());
        }
        let mut evidence = vec![format!("its query ({}) returns:", place())];
        evidence.extend(rows.lines().take(SHOWN_ROWS).map(|line| format!("  {line}")));
        let hidden = rows.rows.len().saturating_sub(SHOWN_ROWS);
        evidence.extend((hidden > 0).then(|| format!("  and {hidden} more rows")));
        Err(Objection {
            kind: ObjectionKind::Invariant,
            name: self.slug.clone(),
            message: format!("the invariant {} is broken", quoted(&self.invariant.name)),
            evidence,
            at_ns,
            operations: Vec::new(),
            serials: serials_in(rows),
        })
    }
}

fn serials_in(rows: &Rows) -> Vec<u64> {
    let column = rows.columns.iter().position(|name| name == "serial");
    rows.rows.iter().filter_map(|row| row[column?].as_ref()?.parse().ok()).collect()
}

fn refutation(history: &History<'_>, attempt: &Attempt<'_>) -> Objection {
    let Some(Ending::Assertion { place, condition, values }) = &attempt.transcript.ending else {
        unreachable!("an assertion has ended the attempt")
    };
    let explanation = anomaly::explain(history, Suspect::Attempt(attempt));
    let with = if values.is_empty() { String::new() } else { format!(", with {values}") };
    let remedy = explanation.remedy(history.level);
    Objection {
        kind: ObjectionKind::Assertion,
        name: slug(attempt.name),
        message: format!("an assertion of {} fails in T{}{}", quoted(attempt.name), attempt.id, explanation.cause),
        evidence: [vec![format!("{place}: {condition}{with}")], explanation.lines, remedy.into_iter().collect()]
            .concat(),
        at_ns: attempt.complete,
        operations: explanation.operations,
        serials: vec![attempt.transcript.serial],
    }
}

impl Objection {
    fn vacuous(name: &str, message: String, evidence: Vec<String>) -> Self {
        let (kind, name) = (ObjectionKind::Vacuous, name.to_owned());
        Self { kind, name, message, evidence, at_ns: None, operations: Vec::new(), serials: Vec::new() }
    }
}

pub(super) fn check_vacuity(attempts: &[Attempt<'_>], account: &Account) -> Result<(), Objection> {
    // Its client has given up, so the rest of the account is cut short.
    let endless = attempts.iter().filter_map(|attempt| attempt.transcript.ending.as_ref()).find(|it| it.is_endless());
    if let Some(Ending::Error { place, error, .. }) = endless {
        let message = format!("a statement was stopped after {MAX_STATEMENT_STEPS} steps");
        return Err(Objection::vacuous("endless-statement", message, vec![format!("{place}: {error}")]));
    }
    match account.vacuity() {
        Some(Vacuity { anomaly, message, evidence, .. }) => Err(Objection::vacuous(anomaly, message, evidence)),
        None => Ok(()),
    }
}

/// A name as a part of a signature, like `no-seat-is-sold-twice`.
pub fn slug(name: &str) -> String {
    let words: Vec<&str> = name.split(|c: char| !c.is_alphanumeric()).filter(|word| !word.is_empty()).collect();
    if words.is_empty() { "unnamed".to_owned() } else { words.join("-").to_lowercase() }
}
