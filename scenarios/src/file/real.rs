//! A scenario file on a real database, whose log nobody can read.
//!
//! The invariants are queries of a client here, so they see only some of the states that the database has had.

use std::sync::Arc;

use engine::sql::SqlState;
use engine::sql::types::Value;

use super::application::{Application, Invariant, IsolationLevel};
use super::export;
use super::interleaving::Interleaving;
use super::rules::{self, CREATE_TOLD, FILL_TOLD, NOTHING_DONE, Objection, ObjectionKind};
use super::setup::next_statement;
use super::source::{Flaw, Mistake, Source, quoted};
use super::transcript::Ending;
use super::workers::MAX_WORKERS;
use super::{Call, ScenarioFile, run};
use crate::FaultsMode;
use crate::client::{Client, Failure, Rows};
use crate::faults::FaultClass;
use crate::recorder::Recorder;
use crate::workloads::{Session, backoff_us, real::is_transient};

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
        self.application.invariants.iter().any(|it| !it.is_final && rules::slug(&it.name) == name)
    }

    pub fn has_migration(&self) -> bool {
        self.migration.is_some()
    }

    /// Whether its key `faults` lets clients lose their connections.
    pub fn allows_lost_connections(&self) -> bool {
        self.random_faults.as_ref().is_none_or(|choice| {
            choice.mode != FaultsMode::None
                && choice.classes.as_ref().is_none_or(|all| all.contains(&FaultClass::Disconnect))
        })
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

/// Evaluates the invariants that must hold at any moment, except those that ask what clients were told. Returns how many have
/// answered.
pub async fn watch<C: Client>(application: &Application, client: &mut C) -> Result<u64, Objection> {
    let mut answered = 0;
    for invariant in application.invariants.iter().filter(|it| !it.is_final && !it.asks_told()) {
        answered += u64::from(evaluate(invariant, client).await?);
    }
    Ok(answered)
}

/// Judges the scripts and their assertions, and evaluates all invariants once the clients have stopped. Retries until the database
/// answers, so the caller must limit the time. Returns how often a rule was checked.
pub async fn judge<C: Client>(
    application: &Application,
    client: &mut C,
    recorder: &Recorder,
) -> Result<u64, Objection> {
    let asserted = judge_scripts(recorder).map_err(|objection| with_statements(objection, recorder))?;
    let judged = judge_invariants(application, client, &told(recorder)).await;
    Ok(asserted + judged.map_err(|objection| with_statements(objection, recorder))?)
}

/// Adds the statements of the transactions that an objection names, and of those that overlap them.
fn with_statements(mut objection: Objection, recorder: &Recorder) -> Objection {
    if !objection.serials.is_empty() {
        let run = Interleaving {
            transactions: rules::attempts(recorder).iter().filter_map(|it| it.transaction(&[])).collect(),
        };
        objection.evidence.extend(run.lines(&run.blame(|it| objection.serials.contains(&it.origin.serial))));
    }
    objection
}

/// The part of [`judge`] that needs no database. Returns how often an assertion was checked.
pub fn judge_scripts(recorder: &Recorder) -> Result<u64, Objection> {
    let attempts = rules::attempts(recorder);
    for attempt in &attempts {
        let Some(Ending::Assertion { place, condition, values }) = &attempt.transcript.ending else { continue };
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
    match rules::check_vacuity(&attempts) {
        // Faults can take a whole round. The caller counts the commits of all rounds.
        Err(objection) if objection.name != NOTHING_DONE => Err(objection),
        _ => Ok(recorder.compared),
    }
}

/// The rows of `sim.told`, as a text that can go to another process.
pub fn told(recorder: &Recorder) -> String {
    rules::told(&rules::attempts(recorder), u64::MAX)
}

/// The part of [`judge`] that needs of the clients only what they were [`told`]. Returns the number of invariants.
pub async fn judge_invariants<C: Client>(
    application: &Application,
    client: &mut C,
    told: &str,
) -> Result<u64, Objection> {
    if let Some(asker) = application.invariants.iter().find(|it| it.asks_told()) {
        let told = Value::from(told);
        let mut tries = 0;
        while let Err(failure) = fill_told(client, &told).await {
            if let Failure::Failed(error) = &failure
                && !is_transient(&failure)
            {
                return Err(rules::objection_to(asker, &Err(error.clone()), None));
            }
            client.sleep(backoff_us(tries)).await;
            tries += 1;
        }
    }
    for invariant in &application.invariants {
        let mut tries = 0;
        while !evaluate(invariant, client).await? {
            client.sleep(backoff_us(tries)).await;
            tries += 1;
        }
    }
    Ok(application.invariants.len() as u64)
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

/// Returns whether the database has answered.
async fn evaluate<C: Client>(invariant: &Invariant, client: &mut C) -> Result<bool, Objection> {
    client.open_session().await;
    let result = match client.send(&with_own_told(&invariant.query.text)).await.result {
        Ok(mut results) => Ok(results.pop().unwrap_or_default()),
        // A client that must not hold up the others does not wait for their locks.
        Err(Failure::Failed(error)) if error.state == SqlState::LOCK_NOT_AVAILABLE => return Ok(false),
        Err(Failure::Failed(error)) if !crate::workloads::is_expected(&error) => Err(error),
        Err(_) => return Ok(false),
    };
    match &result {
        Ok(Rows { rows, .. }) if rows.is_empty() => Ok(true),
        _ => Err(rules::objection_to(invariant, &result, Some(client.now()))),
    }
}
