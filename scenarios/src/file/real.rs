//! A scenario file on a real database, whose log nobody can read.
//!
//! The invariants are queries of a client here, so they see only some of the states that the database has had.

use std::sync::Arc;

use engine::sql::types::Value;
use engine::sql::{self, SqlState};
use sim_core::account::{Account, Vacuity};

use super::application::{Application, IsolationLevel, Rule};
use super::export;
use super::interleaving::Interleaving;
use super::rules::{self, CREATE_TOLD, FILL_TOLD, Objection, ObjectionKind};
use super::setup::next_statement;
use super::transcript::Ending;
use super::workers::MAX_WORKERS;
use super::{Call, ScenarioFile, run};
use crate::FaultsMode;
use crate::client::{Client, Failure, Rows};
use crate::faults::FaultClass;
use crate::recorder::Recorder;
use crate::workloads::{Session, backoff_us, real::is_transient};
use sim_core::file::{Flaw, Mistake, Source, quoted};

/// SQL with these words reaches beyond the schema of the run.
const FOREIGN: [&str; 9] = [
    "public.",
    "\"public\".",
    "search_path",
    "create schema",
    "drop schema",
    "create role",
    "create user",
    "alter role",
    "alter user",
];

/// The name of `sim.told` in the schema of the run.
const TOLD: &str = "sim_told";

/// A statement of the setup.
#[non_exhaustive]
pub struct SetupStatement<'a> {
    /// Like `shop.toml:12`.
    pub place: String,
    pub sql: &'a str,
    /// The rows of a COPY.
    pub data: &'a str,
}

impl ScenarioFile {
    /// Checks a file that was deserialized, but leaves its SQL to the server. An error holds the reason.
    pub fn check(&self) -> Result<(), String> {
        let has_scripts = self.application.transactions.iter().any(|transaction| transaction.weight > 0);
        let copies: u64 = self.workers.iter().map(|worker| u64::from(worker.count)).sum();
        if has_scripts == (copies > 0) || copies > MAX_WORKERS.into() {
            return Err(format!("it needs either a transaction with a weight above 0, or 1 to {MAX_WORKERS} workers"));
        }
        self.application.validate_without_sql()
    }

    /// Checks a call from a trace. An error holds the reason.
    pub fn accepts(&self, call: &Call) -> Result<(), String> {
        if self.workers.is_empty() {
            self.application.accepts(&call.name, &call.values)
        } else {
            self.adopt(call).map(drop)
        }
    }

    /// The same file for a database that has been set up.
    #[must_use]
    pub fn without_setup(&self) -> Self {
        let application = Arc::new(Application { setup: Vec::new(), ..Application::clone(&self.application) });
        Self { application, migration: None, ..self.clone() }
    }

    /// Commands of the shell that run the migration and the setup in the database of `$DATABASE_URL`, and try each invariant. They
    /// need psql, and an empty directory in `$scratch`.
    pub fn setup_commands(&self) -> String {
        self.application.setup_commands(self.migration.as_deref())
    }

    /// A script for bash that repeats a failure of this file on a plain PostgreSQL.
    pub fn script(&self, failure: &export::Failure<'_>) -> String {
        self.application.script(self.migration.as_deref(), failure)
    }

    /// Whether it has an invariant with `never`, and with this [name](Objection::name).
    pub fn has_lasting_invariant(&self, name: &str) -> bool {
        self.application.rules().any(|rule| rule.is_lasting() && rule.slug == name)
    }

    pub fn has_migration(&self) -> bool {
        self.migration.is_some()
    }

    /// What its key `faults` allows for clients.
    pub fn client_faults(&self) -> super::ClientFaults {
        let has_workers = !self.workers.is_empty();
        let reset = self.random_faults.as_ref().is_none_or(|choice| {
            choice.mode != FaultsMode::None
                && choice.classes.as_ref().is_none_or(|all| all.contains(&FaultClass::Disconnect))
        });
        self.worker_faults.unwrap_or(super::ClientFaults { reset, kill: has_workers, pause: has_workers })
    }

    /// The names in its key `faults` that do not describe a lost connection.
    pub fn faults_of_nodes(&self) -> Vec<String> {
        let named = self.random_faults.iter().flat_map(|choice| choice.classes.iter().flatten());
        named.filter(|class| **class != FaultClass::Disconnect).map(ToString::to_string).collect()
    }

    pub fn duration_us(&self) -> Option<u64> {
        self.duration_us
    }

    pub fn isolation(&self) -> Option<IsolationLevel> {
        self.isolation
    }

    pub fn clients(&self) -> Option<u32> {
        self.clients
    }

    pub fn ops(&self) -> Option<usize> {
        self.ops
    }

    pub fn timeout_ms(&self) -> Option<u32> {
        self.timeout_ms
    }

    /// The keys of the file that describe the simulated cluster.
    pub fn simulated_keys(&self) -> Vec<&'static str> {
        let keys = [
            ("nodes", self.nodes.is_some()),
            ("duration", self.duration_us.is_some()),
            ("faults", self.random_faults.is_some()),
            ("[[fault]]", !self.faults.is_empty()),
        ];
        keys.into_iter().filter_map(|(key, is_given)| is_given.then_some(key)).collect()
    }

    /// Refuses SQL that plainly works outside of the current schema. It guards against mistakes, such as an unedited dump.
    pub fn check_stays_in_schema(&self) -> Result<(), Mistake> {
        let check = |source: &Source, at: usize, sql: &str| {
            let sql = sql.to_ascii_lowercase();
            let Some((within, word)) = FOREIGN.iter().find_map(|word| Some((sql.find(word)?, word))) else {
                return Ok(());
            };
            let message = format!("a real run works in a schema of its own, and `{word}` reaches beyond it");
            Err(source.mistake(Flaw::new(at + within, message, "remove it, and write names without a schema")))
        };
        let Application { setup, transactions, invariants, .. } = &*self.application;
        for source in setup {
            statements(source).try_for_each(|statement| check(source, statement.at, statement.sql))?;
        }
        let mut others = transactions.iter().map(|it| &it.script).chain(invariants.iter().map(|it| &it.query));
        others.try_for_each(|source| check(source, 0, &source.text))
    }
}

fn statements(source: &Source) -> impl Iterator<Item = super::setup::Statement<'_>> {
    let mut rest = 0;
    std::iter::from_fn(move || next_statement(&source.text, &mut rest).expect("the setup has been checked"))
}

/// The statements of the setup, in their order.
pub fn setup(application: &Application) -> impl Iterator<Item = SetupStatement<'_>> {
    application.setup.iter().flat_map(|source| {
        statements(source).map(|it| SetupStatement { place: source.name_line(it.at), sql: it.sql, data: it.data })
    })
}

/// Runs scripts with their retries. `next` waits until the next one is due.
pub async fn run_scripts<C: Client>(
    application: &Application,
    client: &mut C,
    recorder: &mut Recorder,
    mut next: impl FnMut(&mut C) -> Option<Call>,
) {
    let mut session = Session::new(client, recorder, 0);
    while let Some(Call { name, serial, values }) = next(session.client) {
        run::perform(application, &mut session, (&name, serial, &values)).await;
    }
}

/// The invariants that a client can query while the others work. It cannot know what they were told.
pub fn watched(application: &Application) -> impl Iterator<Item = Rule<'_>> {
    application.rules().filter(|rule| rule.is_lasting() && !rule.asks_told())
}

/// Evaluates the [`watched`] invariants once.
pub async fn watch<C: Client>(
    application: &Application,
    client: &mut C,
    account: &mut Account,
) -> Result<(), Objection> {
    for rule in watched(application) {
        evaluate(&rule, client, account).await?;
    }
    Ok(())
}

/// Judges the scripts and their assertions, and evaluates all invariants once the clients have stopped. Retries until the database
/// answers, so the caller must limit the time.
pub async fn judge<C: Client>(
    application: &Application,
    client: &mut C,
    recorder: &Recorder,
    account: &mut Account,
) -> Result<(), Objection> {
    judge_scripts(application, recorder, account).map_err(|objection| with_statements(objection, recorder))?;
    let judged = judge_invariants(application, client, &told(recorder), account).await;
    judged.map_err(|objection| with_statements(objection, recorder))
}

/// Like [`judge`], on an Orrery that still has its old versions. The [`watched`] invariants are also evaluated at each position of its log
/// after `first`, so they see every state that the database has had since.
pub async fn judge_with_past<C: Client>(
    application: &Application,
    client: &mut C,
    recorder: &Recorder,
    first: u64,
    account: &mut Account,
) -> Result<(), Objection> {
    let rules: Vec<Rule<'_>> = watched(application).collect();
    let last = position(client).await;
    // Nothing says what the clients had been told at a position, so these rules see only the last state.
    for rule in application.rules().filter(|rule| rule.is_lasting() && rule.asks_told()) {
        account.count(rule.item()).unchecked += last - first;
    }
    for position in first..=last {
        for rule in &rules {
            let sql = format!("BEGIN READ ONLY AS OF SYSTEM TIME {position}; {}\n; COMMIT", query_of(rule));
            let result = insist(client, &sql).await.map(|mut results| results.swap_remove(results.len() - 2));
            if result.as_ref().is_err_and(|error| error.state == SqlState::SNAPSHOT_TOO_OLD) {
                account.count(rule.item()).unchecked += 1;
                continue;
            }
            rule.judge(&result, None, account).map_err(|it| with_writer(it, recorder, position > first, position))?;
        }
    }
    judge(application, client, recorder, account).await
}

/// The position in Orrery's log at which a query reads now.
pub async fn position<C: Client>(client: &mut C) -> u64 {
    let results = insist(client, "SELECT orrery_snapshot()").await.expect("each Orrery has this function");
    results[0].rows[0][0].as_ref().and_then(|text| text.parse().ok()).expect("a position is a number")
}

/// Sends statements until they get an answer that another try would not change. No transaction stays open.
async fn insist<C: Client>(client: &mut C, sql: &str) -> Result<Vec<Rows>, sql::Error> {
    let mut tries = 0;
    loop {
        client.open_session().await;
        let answer = client.send(sql).await;
        if answer.is_in_transaction == Some(true) {
            _ = client.send("ROLLBACK").await;
        }
        match answer.result {
            Ok(results) => return Ok(results),
            Err(Failure::Failed(error)) if error.state == SqlState::SNAPSHOT_TOO_OLD => return Err(error),
            Err(ref failure @ Failure::Failed(ref error)) if !is_temporary(failure) => return Err(error.clone()),
            Err(_) => client.sleep(backoff_us(tries)).await,
        }
        tries += 1;
    }
}

/// Blames the attempt that has committed at a position. If no client was told of that commit, it is one of those without an answer.
fn with_writer(mut objection: Objection, recorder: &Recorder, is_after_setup: bool, position: u64) -> Objection {
    if objection.kind != ObjectionKind::Invariant {
        return objection;
    }
    let attempts = rules::attempts(recorder);
    let has_written =
        |it: &&rules::Attempt<'_>| it.transcript.statements.iter().any(|sent| sent.committed == Some(position));
    if let Some(writer) = attempts.iter().find(has_written) {
        objection.message = format!("{} by the commit of T{}", objection.message, writer.id);
        (objection.at_ns, objection.serials) = (writer.complete, vec![writer.transcript.serial]);
    } else if is_after_setup {
        objection.message =
            format!("{} by the commit at position {position}, of which no client was told", objection.message);
        let lost = attempts.iter().filter(|it| matches!(it.transcript.ending, None | Some(Ending::Unknown)));
        objection.serials = lost.map(|it| it.transcript.serial).collect();
    } else {
        objection.message += " by the setup, before any transaction";
        objection.serials.clear();
    }
    with_statements(objection, recorder)
}

/// The statements of all attempts, as their clients saw them.
pub fn interleaving(recorder: &Recorder) -> Interleaving {
    Interleaving { transactions: rules::attempts(recorder).iter().filter_map(|it| it.transaction(&[])).collect() }
}

/// Adds the statements of the transactions that an objection names, and of those that overlap them.
fn with_statements(mut objection: Objection, recorder: &Recorder) -> Objection {
    if !objection.serials.is_empty() {
        let run = interleaving(recorder);
        objection.evidence.extend(run.lines(&run.blame(|it| objection.serials.contains(&it.origin.serial))));
    }
    objection
}

/// The part of [`judge`] that needs no database. `account` is [that of the scripts](Application::account).
pub fn judge_scripts(application: &Application, recorder: &Recorder, account: &Account) -> Result<(), Objection> {
    let attempts = rules::attempts(recorder);
    if let Some(attempt) = rules::first_refuted(application, &attempts)
        && let Some(Ending::Assertion { place, condition, values }) = &attempt.transcript.ending
    {
        let with = if values.is_empty() { String::new() } else { format!(", with {values}") };
        return Err(Objection {
            kind: ObjectionKind::Assertion,
            name: rules::slug(attempt.name),
            message: format!("an assertion of {} fails", quoted(attempt.name)),
            evidence: vec![format!("{place}: {condition}{with}")],
            at_ns: attempt.complete,
            operations: vec![attempt.id],
            serials: vec![attempt.transcript.serial],
        });
    }
    // Faults can take a whole round. The caller judges the sum of all rounds.
    rules::check_vacuity(&attempts, account)
        .or_else(|it| if it.name == Vacuity::NOTHING_DONE { Ok(()) } else { Err(it) })
}

/// The rows of `sim.told`, as a text that can go to another process.
pub fn told(recorder: &Recorder) -> String {
    rules::told(&rules::attempts(recorder), u64::MAX)
}

/// The part of [`judge`] that needs of the clients only what they were [`told`].
pub async fn judge_invariants<C: Client>(
    application: &Application,
    client: &mut C,
    told: &str,
    account: &mut Account,
) -> Result<(), Objection> {
    if let Some(asker) = application.rules().find(Rule::asks_told) {
        let told = Value::from(told);
        let mut tries = 0;
        while let Err(failure) = fill_told(client, &told).await {
            if let Failure::Failed(error) = &failure
                && !is_transient(&failure)
            {
                return asker.judge(&Err(error.clone()), None, account);
            }
            client.sleep(backoff_us(tries)).await;
            tries += 1;
        }
    }
    for rule in application.rules() {
        let mut tries = 0;
        while !evaluate(&rule, client, account).await? {
            client.sleep(backoff_us(tries)).await;
            tries += 1;
        }
    }
    Ok(())
}

fn with_own_told(sql: &str) -> String {
    let mut own = sql.to_owned();
    // Both names have the same length, so the places stay right.
    for (at, name) in sql.to_ascii_lowercase().match_indices("sim.told") {
        own.replace_range(at..at + name.len(), TOLD);
    }
    own
}

async fn fill_told<C: Client>(client: &mut C, told: &Value) -> Result<(), Failure> {
    client.execute(&format!("DROP TABLE IF EXISTS {TOLD}"), &[]).await?;
    client.execute(&with_own_told(CREATE_TOLD), &[]).await?;
    client.execute(&with_own_told(FILL_TOLD), std::slice::from_ref(told)).await.map(drop)
}

/// The query of an invariant for a real database.
pub fn query_of(rule: &Rule<'_>) -> String {
    with_own_told(&rule.invariant.query.text)
}

/// Whether the query of an invariant may succeed later. A client that must not hold up the others does not wait for their locks.
pub fn is_temporary(failure: &Failure) -> bool {
    is_transient(failure) || matches!(failure, Failure::Failed(error) if error.state == SqlState::LOCK_NOT_AVAILABLE)
}

/// Returns whether the database has answered.
async fn evaluate<C: Client>(rule: &Rule<'_>, client: &mut C, account: &mut Account) -> Result<bool, Objection> {
    client.open_session().await;
    let result = match client.send(&query_of(rule)).await.result {
        Ok(mut results) => Ok(results.pop().unwrap_or_default()),
        Err(ref failure @ Failure::Failed(ref error)) if !is_temporary(failure) => Err(error.clone()),
        Err(failure) => {
            account.count(rule.item()).stop(&failure.to_string());
            return Ok(false);
        }
    };
    rule.judge(&result, Some(client.now()), account).map(|()| true)
}
