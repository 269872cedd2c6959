//! Runs a workload against a [`Client`]: the setup, the program of each client, and the final read.

use std::collections::{BTreeMap, VecDeque};
use std::ops::ControlFlow;

use engine::sql::types::Value;
use engine::sql::{Error, Output, SqlState};

use super::session::{Ended, Session, is_expected};
use super::{Definition, Tables, Workload, append, sql};
use crate::client::{Client, Failure};
use crate::recorder::Recorder;
use crate::scenario::{ClientProgram, Scenario, Step};
use crate::shown::Shown as _;

/// How long a client waits after the first failure, in microseconds. The time doubles with each further failure, up to
/// the maximum.
const BACKOFF_US: u64 = 1_000;
const MAX_BACKOFF_US: u64 = 200_000;

/// How many of the first rows go into one statement.
const ROWS_PER_INSERT: usize = 100;

/// A table with one row. A client changes the row after the faults have stopped, to see whether writes succeed again.
const CREATE_PROGRESS: &str = "CREATE TABLE progress (id INTEGER PRIMARY KEY, n INTEGER NOT NULL)";
const INSERT_PROGRESS: &str = "INSERT INTO progress (id, n) VALUES (1, 0)";
const UPDATE_PROGRESS: &str = "UPDATE progress SET n = n + 1 WHERE id = 1";

/// The result of the setup.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Setup {
    /// The log index from which on all tables exist with their first rows. Reads of the past must not go back further.
    pub position: u64,
}

/// The content of all tables after the faults have stopped.
#[derive(Clone, Debug, PartialEq)]
pub struct FinalRead {
    /// The log index of the read.
    pub snapshot: Option<u64>,
    /// The values by key, if rows hold single values.
    pub values: BTreeMap<u64, i64>,
    /// The elements of each list, if rows hold lists.
    pub lists: BTreeMap<u64, Vec<i64>>,
    /// The rows of each table that scripts have created.
    pub tables: BTreeMap<String, Vec<Vec<Value>>>,
}

impl FinalRead {
    /// The values and the lists as rows.
    fn text(&self) -> String {
        let values = self.values.iter().map(|(key, value)| format!("({key}, {value})"));
        let lists = self.lists.iter().map(|(key, elements)| format!("({key}, {elements:?})"));
        format!("[{}]", values.chain(lists).collect::<Vec<_>>().join(", "))
    }
}

/// An answer to the setup or to the final read that no correct database gives.
#[derive(Clone, Debug, PartialEq, thiserror::Error)]
pub enum SetupError {
    /// An error that neither faults nor other clients explain.
    #[error("{sql}: error: {error}")]
    Sql { sql: String, error: Error },
    /// An answer that contradicts the statement or earlier answers.
    #[error("{sql}: {reason}")]
    Answer { sql: String, reason: String },
}

/// Creates the tables and inserts their first rows. Retries each statement until it succeeds, so the caller must limit
/// the time. No other client may run yet.
pub async fn run_setup<C: Client>(
    workload: &Workload,
    client: &mut C,
    recorder: &mut Recorder,
) -> Result<Setup, SetupError> {
    let read = fill_tables(workload, client).await?;
    // If an answer was lost, the log index of an insertion is unknown. But nobody else writes yet, so the history can
    // say that all rows were written at the index of this read.
    let position = read.snapshot.ok_or_else(|| SetupError::Answer {
        sql: workload.definition().tables().select_all,
        reason: "the answer does not say at which position it was read".to_owned(),
    })?;
    note_setup(&read, client, recorder);
    Ok(Setup { position })
}

/// Creates and fills the tables, and reads them back.
pub(super) async fn fill_tables<C: Client>(workload: &Workload, client: &mut C) -> Result<FinalRead, SetupError> {
    let Tables { create, insert, rows, select_all } = workload.definition().tables();
    for create in &create {
        let is_type = create.starts_with("CREATE TYPE") || create.starts_with("CREATE DOMAIN");
        let exists = if is_type { SqlState::DUPLICATE_OBJECT } else { SqlState::DUPLICATE_TABLE };
        persist(client, create, &[], exists).await?;
    }
    persist(client, CREATE_PROGRESS, &[], SqlState::DUPLICATE_TABLE).await?;
    persist(client, INSERT_PROGRESS, &[], SqlState::UNIQUE_VIOLATION).await?;
    for rows in rows.chunks(ROWS_PER_INSERT) {
        let places: Vec<String> = (0..rows.len()).map(|i| format!("(${}, ${})", 2 * i + 1, 2 * i + 2)).collect();
        let sql = format!("{insert} {}", places.join(", "));
        persist(client, &sql, rows.as_flattened(), SqlState::UNIQUE_VIOLATION).await?;
    }
    let read = read_everything(&select_all, client).await?;
    let rows = rows.into_iter().map(Vec::from).collect();
    let written = everything(insert, read.snapshot, Output::Select { columns: Vec::new(), rows })?;
    // Nothing may be missing or doubled because of the retries.
    if read != written {
        let reason = format!("{} was read after {} was written", read.text(), written.text());
        return Err(SetupError::Answer { sql: select_all, reason });
    }
    Ok(read)
}

/// In the history, one transaction has written all first rows.
pub(super) fn note_setup<C: Client>(read: &FinalRead, client: &mut C, recorder: &mut Recorder) {
    let mut session = Session::new(client, recorder, 0);
    session.invoke("setup");
    for (&key, &value) in &read.values {
        session.note_write(key, Some(value));
    }
    let record = session.record();
    record.commit = read.snapshot.filter(|_| record.writes());
    session.complete(Ok(()));
}

/// Runs a client's program. The caller may drop the future at any time, and the record is still right.
pub async fn run_client<C: Client>(
    scenario: &Scenario,
    program: &ClientProgram,
    setup: Setup,
    client: &mut C,
    recorder: &mut Recorder,
) {
    let think = async |client: &mut C, next: NextStep| {
        if next.is_repetition {
            return ControlFlow::Break(());
        }
        client.sleep(next.think_us).await;
        ControlFlow::Continue(())
    };
    run_paced_client(scenario, program, setup, client, recorder, think).await;
}

/// Where a client is in its program.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct NextStep {
    /// How many steps the client has taken.
    pub number: usize,
    /// How many of those have succeeded.
    pub succeeded: usize,
    /// Whether one of them has committed writes.
    pub has_committed: bool,
    /// The pause that the program has before the step.
    pub think_us: u64,
    /// Whether the program has ended, and this is one of its steps that did not succeed.
    pub is_repetition: bool,
}

/// Like [`run_client`], but `think` decides when each step begins, or stops the client. After the program, `think` is
/// offered the steps that did not succeed, each one once more.
pub async fn run_paced_client<C: Client>(
    scenario: &Scenario,
    program: &ClientProgram,
    setup: Setup,
    client: &mut C,
    recorder: &mut Recorder,
    think: impl AsyncFn(&mut C, NextStep) -> ControlFlow<()>,
) {
    let mut session = Session::new(client, recorder, setup.position);
    let (mut succeeded, mut has_committed) = (0, false);
    let mut due = VecDeque::from_iter(&program.steps);
    for number in 0.. {
        let Some(step) = due.pop_front() else { return };
        let is_repetition = number >= program.steps.len();
        let next = NextStep { number, succeeded, has_committed, think_us: step.think_us, is_repetition };
        if think(session.client, next).await.is_break() {
            return;
        }
        if !is_repetition {
            session.begin_step();
        }
        if take_step(scenario, step, setup, &mut session).await == Ended::Ok {
            succeeded += 1;
            has_committed = has_committed || session.has_committed();
        } else if !is_repetition {
            due.push_back(step);
        }
    }
}

/// Runs the operation of a step, and again after each conflict as often as the scenario allows.
async fn take_step<C: Client>(scenario: &Scenario, step: &Step, setup: Setup, session: &mut Session<'_, C>) -> Ended {
    // Each attempt is a new operation with new values, so that no value is written twice.
    for attempt in 0..=scenario.conflict_retries {
        match scenario.workload.perform(session, &step.operation, setup.position).await {
            Ended::Conflict => session.client.sleep(backoff_us(attempt)).await,
            ended => return ended,
        }
    }
    Ended::Conflict
}

/// Writes something, to see whether the cluster makes progress again, and then reads all tables in one transaction.
/// Retries until both succeed, so the caller must limit the time. `client` must not have run a program: it may have
/// been stopped in the middle of an operation, and a client can have only one.
pub async fn run_final<C: Client>(
    workload: &Workload,
    client: &mut C,
    recorder: &mut Recorder,
) -> Result<FinalRead, SetupError> {
    run_write(client).await?;
    let definition = workload.definition();
    if let Some(operation) = definition.compare_all() {
        let mut tries = 0;
        let mut session = Session::new(client, recorder, 0);
        // Stop after a wrong answer, since that is a result too.
        while workload.perform(&mut session, &operation, 0).await != Ended::Ok && session.is_calm() {
            session.client.sleep(backoff_us(tries)).await;
            tries += 1;
        }
    }
    let invoked = client.now();
    let mut read = read_everything(&definition.tables().select_all, client).await?;
    if definition.level().is_none() {
        read.tables = sql::read_tables(client, definition.list_tables()).await?;
    }
    let mut session = Session::new(client, recorder, 0);
    session.invoke("final read");
    // The read ended before this record began, so its start is set here.
    session.record().invoke = invoked;
    session.record().snapshot = read.snapshot;
    note_everything(&mut session, &*definition, &read);
    session.complete(Ok(()));
    Ok(read)
}

/// Reads all rows at the oldest position that the database keeps, but not before the setup. Retries until that succeeds,
/// so the caller must limit the time. Some workloads have nothing to compare, and read nothing.
pub async fn run_oldest<C: Client>(workload: &Workload, setup: Setup, client: &mut C, recorder: &mut Recorder) {
    let definition = workload.definition();
    let operation = definition.read_oldest();
    if operation.is_none() && definition.level().is_none() {
        return;
    }
    let sql = definition.tables().select_all;
    let mut session = Session::new(client, recorder, setup.position);
    let mut tries = 0;
    loop {
        let ended = if let Some(operation) = &operation {
            workload.perform(&mut session, operation, setup.position).await
        } else {
            session.invoke("oldest read");
            session.record().historic = true;
            let read = async |session: &mut Session<'_, C>| {
                let rows = session.query(&sql, &[]).await?;
                let output = Output::Select { columns: Vec::new(), rows };
                match everything(&sql, None, output) {
                    Ok(read) => note_everything(session, &*definition, &read),
                    Err(error) => return Err(session.surprise(&sql, error.to_string())),
                }
                Ok(())
            };
            let result = session.read_past(setup.position, read).await;
            session.complete(result)
        };
        if ended == Ended::Ok || !session.is_calm() {
            return;
        }
        session.client.sleep(backoff_us(tries)).await;
        tries += 1;
    }
}

fn note_everything<C: Client>(session: &mut Session<'_, C>, definition: &dyn Definition, read: &FinalRead) {
    if definition.has_lists() {
        let created = read.lists.range(u64::from(definition.rows())..).map(|(&list, _)| list);
        for list in (0..u64::from(definition.rows())).chain(created) {
            session.note_list(list, read.lists.get(&list).cloned().unwrap_or_default());
        }
    } else {
        session.note_all(&read.values, definition.rows());
    }
}

/// Changes one row. Retries until that succeeds, so the caller must limit the time.
pub async fn run_write<C: Client>(client: &mut C) -> Result<(), SetupError> {
    let mut tries = 0;
    loop {
        // Only the fact that a write succeeds matters, so repeating it after a lost answer does no harm.
        match client.execute(UPDATE_PROGRESS, &[]).await {
            Ok(executed) if executed.output == (Output::Update { count: 1 }) => return Ok(()),
            Ok(executed) => {
                let reason = format!("a change of one row returned {}", executed.output.shown());
                return Err(SetupError::Answer { sql: UPDATE_PROGRESS.to_owned(), reason });
            }
            Err(failure) => retry(client, UPDATE_PROGRESS, failure, &mut tries).await?,
        }
    }
}

/// Executes a statement until it succeeds. From the second try on, the error `done` is a success too: an earlier try
/// has taken effect and its answer was lost.
pub(crate) async fn persist<C: Client>(
    client: &mut C,
    sql: &str,
    params: &[Value],
    done: SqlState,
) -> Result<(), SetupError> {
    let mut tries = 0;
    loop {
        match client.execute(sql, params).await {
            Ok(_) => return Ok(()),
            Err(Failure::Failed(error)) if error.state == done && tries > 0 => return Ok(()),
            Err(failure) => retry(client, sql, failure, &mut tries).await?,
        }
    }
}

/// Reads all rows of the workload in one transaction. Retries until that succeeds.
async fn read_everything<C: Client>(sql: &str, client: &mut C) -> Result<FinalRead, SetupError> {
    let mut tries = 0;
    loop {
        match read_once(client, sql).await {
            Ok((snapshot, rows)) => return everything(sql, snapshot, rows),
            Err(failure) => {
                // The answer does not matter: there is nothing to undo.
                let _ = client.execute("ROLLBACK", &[]).await;
                retry(client, sql, failure, &mut tries).await?;
            }
        }
    }
}

async fn read_once<C: Client>(client: &mut C, sql: &str) -> Result<(Option<u64>, Output), Failure> {
    client.execute("BEGIN READ ONLY", &[]).await?;
    let read = client.execute(sql, &[]).await?;
    client.execute("COMMIT", &[]).await?;
    Ok((read.snapshot, read.output))
}

fn everything(sql: &str, snapshot: Option<u64>, output: Output) -> Result<FinalRead, SetupError> {
    let wrong = |reason| SetupError::Answer { sql: sql.to_owned(), reason };
    let Output::Select { rows, .. } = output else {
        return Err(wrong(format!("a query returned {}", output.shown())));
    };
    let mut read = FinalRead { snapshot, values: BTreeMap::new(), lists: BTreeMap::new(), tables: BTreeMap::new() };
    for row in rows {
        // Each row has a key, and then a value or a list.
        let new = match row.as_slice() {
            [Value::Integer(key), value] if let Ok(key) = u64::try_from(*key) => match value {
                Value::Integer(value) => Some(read.values.insert(key, *value).is_none()),
                Value::Text(items) => append::parse(items).map(|elements| read.lists.insert(key, elements).is_none()),
                _ => None,
            },
            _ => None,
        };
        let Some(new) = new else {
            return Err(wrong(format!("the row {}", row.shown())));
        };
        if !new {
            return Err(wrong(format!("two rows with the key of {}", row.shown())));
        }
    }
    Ok(read)
}

/// Waits before the next try. Fails if neither faults nor other clients explain the failure.
pub(super) async fn retry<C: Client>(
    client: &mut C,
    sql: &str,
    failure: Failure,
    tries: &mut u32,
) -> Result<(), SetupError> {
    if let Failure::Failed(error) = failure
        && !is_expected(&error)
    {
        return Err(SetupError::Sql { sql: sql.to_owned(), error });
    }
    client.sleep(backoff_us(*tries)).await;
    *tries += 1;
    Ok(())
}

pub(crate) fn backoff_us(tries: u32) -> u64 {
    (BACKOFF_US << tries.min(16)).min(MAX_BACKOFF_US)
}
