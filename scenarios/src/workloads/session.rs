//! A client's session: runs statements and transactions, and records what they saw.

use crate::client::{Client, Executed, Failure, VALUES_PER_CLIENT};
use crate::file::run::Memory;
use crate::file::transcript::Transcript;
use crate::recorder::{Attempt, Fact, Finding, Privilege, Recorder, Script, Surprise};
use crate::shown::Shown as _;
use checkers::history::{Micro, Outcome, Transaction};
use checkers::linearizability::register::{Op, Ret};
use checkers::tables::Body;
use checkers::timestamps::Resolved;
use engine::sql::types::Value;
use engine::sql::{Error, Output, SqlState};
use std::collections::BTreeMap;

/// A client that runs operations, with its record.
pub(crate) struct Session<'a, C: Client> {
    pub(crate) client: &'a mut C,
    recorder: &'a mut Recorder,
    /// The value that this client last saw in each register.
    pub(super) seen: BTreeMap<u32, i64>,
    /// The newest log index that this client has seen.
    pub(super) position: u64,
    values: i64,
    /// What the scripts of a scenario file keep.
    pub(crate) memory: Memory,
}

/// Why an operation ends early.
pub(super) enum Stop {
    /// A statement failed, or its outcome is unknown.
    Failure(Failure),
    /// A statement gave an answer that no correct database gives. The answer is on record.
    Surprise,
}

/// How to end a transaction.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Finish {
    Commit,
    Rollback,
}

/// How an operation ended. The client's program retries only conflicts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Ended {
    Ok,
    /// The transaction lost a conflict with another one, so a retry may succeed.
    Conflict,
    Failed,
    Unknown,
}

impl<'a, C: Client> Session<'a, C> {
    /// Whether the last operation has committed writes.
    pub(super) fn has_committed(&self) -> bool {
        self.recorder.attempts.last().is_some_and(|attempt| attempt.transaction.commit.is_some())
    }

    /// `position` is the newest log index that the client knows so far.
    pub(crate) fn new(client: &'a mut C, recorder: &'a mut Recorder, position: u64) -> Self {
        Self { client, recorder, seen: BTreeMap::new(), position, values: 0, memory: Memory::default() }
    }

    /// Returns a value that is written only once in the whole run.
    pub(super) fn fresh_value(&mut self) -> i64 {
        self.values += 1;
        assert!(self.values < VALUES_PER_CLIENT, "a client's values are used up");
        self.client.first_value() + self.values
    }

    /// Counts a step of the client's program.
    pub(super) fn begin_step(&mut self) {
        self.recorder.steps += 1;
    }

    /// Begins the record of an operation. Its outcome is *failed* until the client sends something that may commit.
    pub(crate) fn invoke(&mut self, name: &'static str) {
        let transaction = Transaction {
            // Operations get their ids when the records of all clients are merged.
            id: 0,
            client: self.client.id(),
            invoke: self.client.now(),
            complete: None,
            outcome: Outcome::Failed,
            snapshot: None,
            commit: None,
            historic: false,
            initial: false,
            operations: Vec::new(),
        };
        self.recorder.attempts.push(Attempt {
            name,
            transaction,
            conflict: false,
            whole: false,
            register: None,
            body: Body::default(),
            transcript: None,
            privilege: None,
        });
    }

    fn attempt(&mut self) -> &mut Attempt {
        self.recorder.attempts.last_mut().expect("an operation was invoked")
    }

    /// The current operation.
    pub(crate) fn record(&mut self) -> &mut Transaction {
        &mut self.attempt().transaction
    }

    /// The statements of the current operation, if it is a transaction on shared tables.
    pub(super) fn body(&mut self) -> &mut Body {
        &mut self.attempt().body
    }

    /// The statements of the current operation, if it is a script of a scenario file.
    pub(crate) fn transcript(&mut self) -> &mut Option<Box<Transcript>> {
        &mut self.attempt().transcript
    }

    pub(super) fn note_privilege(&mut self, privilege: Privilege) {
        self.attempt().privilege = Some(privilege);
    }

    /// Counts a check of a rule that holds.
    pub(crate) fn count_comparison(&mut self) {
        self.recorder.compared += 1;
    }

    /// What the client knows of its own schema.
    pub(super) fn belief(&mut self) -> &mut super::Belief {
        self.recorder.beliefs.entry(self.client.id()).or_default()
    }

    /// Records a call on a row for the linearizability checker.
    pub(super) fn ask(&mut self, key: u32, op: Op) {
        self.attempt().register = Some((u64::from(key), op, None));
    }

    /// Records the answer to that call.
    pub(super) fn answer(&mut self, answer: Ret) {
        let (_, _, output) = self.attempt().register.as_mut().expect("something was asked");
        *output = Some(answer);
    }

    pub(super) fn note_read(&mut self, key: impl Into<u64>, value: Option<i64>) {
        self.record().operations.push(Micro::Read { key: key.into(), value });
    }

    /// Records a read of all rows at one log index. There can be `count` rows, and those not in `rows` are absent.
    pub(super) fn note_all(&mut self, rows: &BTreeMap<u64, i64>, count: u32) {
        self.attempt().whole = true;
        for key in 0..count {
            self.note_read(key, rows.get(&u64::from(key)).copied());
        }
    }

    /// Records a write. This must come before the statement is sent, because it may take effect without an answer.
    pub(super) fn note_write(&mut self, key: impl Into<u64>, value: Option<i64>) {
        self.record().operations.push(Micro::Write { key: key.into(), value });
    }

    pub(super) fn note_list(&mut self, list: impl Into<u64>, elements: Vec<i64>) {
        self.record().operations.push(Micro::ReadList { key: list.into(), elements });
    }

    /// Records an append. This must come before the statement is sent, because it may take effect without an answer.
    pub(super) fn note_append(&mut self, list: impl Into<u64>, element: i64) {
        self.record().operations.push(Micro::Append { key: list.into(), element });
    }

    /// Records an answer that no correct database gives.
    pub(super) fn surprise(&mut self, sql: &str, what: String) -> Stop {
        let (client, at) = (self.client.id(), self.client.now());
        self.recorder.surprises.push(Surprise { client, at, sql: sql.to_owned(), what });
        Stop::Surprise
    }

    /// Executes a statement of the current operation. An error that neither faults nor other clients explain is
    /// recorded as a wrong answer.
    pub(super) async fn execute(&mut self, sql: &str, params: &[Value]) -> Result<Output, Stop> {
        match self.execute_any(sql, params).await {
            Ok(output) => Ok(output),
            Err(stop) => Err(self.judge(sql, stop)),
        }
    }

    fn judge(&mut self, sql: &str, stop: Stop) -> Stop {
        if let Stop::Failure(Failure::Failed(error)) = &stop
            && !is_expected(error)
        {
            self.surprise(sql, format!("error: {error}"));
        }
        stop
    }

    /// Executes a statement of the current operation. The caller judges its errors.
    async fn execute_any(&mut self, sql: &str, params: &[Value]) -> Result<Output, Stop> {
        match self.client.execute(sql, params).await {
            Ok(executed) => {
                self.note_positions(&executed);
                Ok(executed.output)
            }
            // This error says that the outcome is unknown.
            Err(Failure::Failed(error)) if error.state == SqlState::STATEMENT_COMPLETION_UNKNOWN => {
                Err(Stop::Failure(Failure::Unknown { reason: error.to_string() }))
            }
            Err(failure) => Err(Stop::Failure(failure)),
        }
    }

    /// Executes a writing statement that is a transaction of its own. It may commit as soon as it is sent, so the
    /// outcome is unknown until there is an answer.
    pub(super) async fn execute_alone(&mut self, sql: &str, params: &[Value]) -> Result<Output, Stop> {
        self.record().outcome = Outcome::Unknown;
        self.execute(sql, params).await
    }

    /// Executes an insertion that is a transaction of its own. `None` if the row exists already.
    pub(super) async fn insert_alone(&mut self, sql: &str, params: &[Value]) -> Result<Option<Output>, Stop> {
        self.record().outcome = Outcome::Unknown;
        match self.execute_any(sql, params).await {
            Ok(output) => Ok(Some(output)),
            Err(Stop::Failure(Failure::Failed(error))) if error.state == SqlState::UNIQUE_VIOLATION => Ok(None),
            Err(stop) => Err(self.judge(sql, stop)),
        }
    }

    /// Executes a statement that may fail for good reasons. `accepted` lists the errors that the caller handles.
    pub(super) async fn attempt_to(
        &mut self,
        sql: &str,
        params: &[Value],
        accepted: &[SqlState],
    ) -> Result<Result<Output, SqlState>, Stop> {
        let answer = self.attempt_any(sql, params, |state| accepted.contains(&state)).await?;
        Ok(answer.map_err(|error| error.state))
    }

    /// Like [`Session::attempt_to`], with a test for the errors that the caller handles.
    pub(super) async fn attempt_any(
        &mut self,
        sql: &str,
        params: &[Value],
        is_accepted: impl Fn(SqlState) -> bool,
    ) -> Result<Result<Output, Error>, Stop> {
        match self.execute_any(sql, params).await {
            Ok(output) => Ok(Ok(output)),
            Err(Stop::Failure(Failure::Failed(error))) if is_accepted(error.state) => Ok(Err(error)),
            Err(stop) => Err(self.judge(sql, stop)),
        }
    }

    /// Like [`Session::attempt_to`], for a writing statement that is a transaction of its own.
    pub(super) async fn attempt_alone(
        &mut self,
        sql: &str,
        params: &[Value],
        accepted: &[SqlState],
    ) -> Result<Result<Output, SqlState>, Stop> {
        self.record().outcome = Outcome::Unknown;
        self.attempt_to(sql, params, accepted).await
    }

    /// Removes the recorded writes, because the statement has certainly written nothing.
    pub(super) fn forget_writes(&mut self) {
        self.record().operations.retain(|micro| !matches!(micro, Micro::Write { .. }));
    }

    /// For a transaction whose first query was refused. With locks, only that query takes the snapshot, and its error does not tell
    /// it. BEGIN has told how far its replica was, which may be behind.
    pub(super) fn forget_snapshot(&mut self) {
        self.record().snapshot = None;
    }

    /// Counts a check of a rule of the workload, and records a finding if the rule does not hold.
    pub(super) fn compare(&mut self, holds: bool, anomaly: &'static str, what: impl FnOnce() -> String) {
        self.recorder.compared += 1;
        if !holds {
            let (client, at) = (self.client.id(), self.client.now());
            self.recorder.findings.push(Finding { anomaly, client, at, what: what() });
        }
    }

    /// Records a fact that all clients must agree on for the whole run. Another value for `subject` is the anomaly.
    pub(super) fn note_fact(&mut self, anomaly: &'static str, subject: String, value: String) {
        let (client, at) = (self.client.id(), self.client.now());
        self.recorder.add_fact(subject, Fact { anomaly, client, at, value });
    }

    /// Whether a correct database could have given all answers so far.
    pub(super) fn is_calm(&self) -> bool {
        self.recorder.surprises.is_empty()
    }

    /// Records the log indexes at which a statement has read and committed.
    pub(super) fn note_positions(&mut self, executed: &Executed) {
        let newest = executed.snapshot.max(executed.committed);
        self.position = self.position.max(newest.unwrap_or(0));
        let record = self.record();
        record.snapshot = executed.snapshot.or(record.snapshot);
        record.commit = executed.committed.or(record.commit);
    }

    /// Records the log index that the transaction reads at because it asked for a time, in milliseconds since 1970.
    pub(super) fn note_time(&mut self, time: u64) {
        let (client, at) = (self.client.id(), self.client.now());
        if let Some(position) = self.record().snapshot {
            self.recorder.times.push(Resolved { time, position, client, at });
        }
    }

    /// Records a script. This must come before the script is sent, because it may take effect without an answer.
    pub(super) fn note_script(&mut self, statements: Vec<String>) {
        let (client, at) = (self.client.id(), self.client.now());
        self.recorder.scripts.push(Script { client, at, statements, answers: None });
    }

    /// Records the answers to the current script.
    pub(super) fn note_answers(&mut self, answers: Vec<Result<Output, Error>>) {
        self.recorder.scripts.last_mut().expect("a script is on record").answers = Some(answers);
    }

    /// Removes the current script from the record, because it has had no effect and never will.
    pub(super) fn forget_script(&mut self) {
        self.recorder.scripts.pop().expect("a script is on record");
    }

    /// Executes a query that returns at most one value. `None` if there is no row.
    pub(super) async fn query_one(&mut self, sql: &str, params: &[Value]) -> Result<Option<i64>, Stop> {
        let rows = self.query(sql, params).await?;
        match rows.as_slice() {
            [] => Ok(None),
            [row] if let [Value::Integer(value)] = row.as_slice() => Ok(Some(*value)),
            rows => Err(self.surprise(sql, format!("the rows {}", rows.shown()))),
        }
    }

    /// Executes a query and returns its rows.
    pub(super) async fn query(&mut self, sql: &str, params: &[Value]) -> Result<Vec<Vec<Value>>, Stop> {
        match self.execute(sql, params).await? {
            Output::Select { rows, .. } => Ok(rows),
            other => Err(self.surprise(sql, format!("a query returned {}", other.shown()))),
        }
    }

    /// Executes a statement that must change exactly one row.
    pub(super) async fn change_one(&mut self, sql: &str, params: &[Value]) -> Result<(), Stop> {
        match self.execute(sql, params).await? {
            Output::Insert { count: 1 } | Output::Update { count: 1 } | Output::Delete { count: 1 } => Ok(()),
            other => Err(self.surprise(sql, format!("a change of one row returned {}", other.shown()))),
        }
    }

    /// Runs a transaction: `begin`, the body, and then `COMMIT` or `ROLLBACK` as the body decides.
    pub(super) async fn transaction(
        &mut self,
        begin: &str,
        body: impl AsyncFnOnce(&mut Self) -> Result<Finish, Stop>,
    ) -> Result<(), Stop> {
        self.execute(begin, &[]).await?;
        self.finish(body).await
    }

    /// Reads at a position of the past. If the database no longer keeps that position, reads at the oldest one that it
    /// keeps instead, because a mistake of its garbage collection shows there first.
    pub(super) async fn read_past(
        &mut self,
        position: u64,
        body: impl AsyncFn(&mut Self) -> Result<(), Stop>,
    ) -> Result<(), Stop> {
        let begin = |position| format!("BEGIN READ ONLY AS OF SYSTEM TIME {position}");
        let all = async |session: &mut Self| body(session).await.map(|()| Finish::Commit);
        match self.transaction(&begin(position), all).await {
            Err(Stop::Failure(Failure::Failed(error))) if let Some(oldest) = oldest_kept(&error) => {
                self.record().operations.clear();
                self.body().statements.clear();
                self.transaction(&begin(oldest), all).await
            }
            result => result,
        }
    }

    /// Runs the rest of a transaction that has begun.
    pub(super) async fn finish(
        &mut self,
        body: impl AsyncFnOnce(&mut Self) -> Result<Finish, Stop>,
    ) -> Result<(), Stop> {
        match body(self).await {
            Ok(Finish::Commit) => {
                // Writes can take effect only once COMMIT is sent.
                if self.record().writes() {
                    self.record().outcome = Outcome::Unknown;
                }
                self.execute("COMMIT", &[]).await.map(|_| ())
            }
            Ok(Finish::Rollback) => self.execute("ROLLBACK", &[]).await.map(|_| ()),
            Err(stop) => {
                // The answer does not matter: a transaction that is not committed never takes effect.
                let _ = self.client.execute("ROLLBACK", &[]).await;
                Err(stop)
            }
        }
    }

    /// Ends the record of the current operation.
    pub(super) fn complete(&mut self, result: Result<(), Stop>) -> Ended {
        let now = self.client.now();
        let attempt = self.attempt();
        attempt.transaction.complete = Some(now);
        match result {
            Ok(()) => attempt.transaction.outcome = Outcome::Ok,
            Err(Stop::Failure(Failure::Failed(error))) => {
                attempt.transaction.outcome = Outcome::Failed;
                attempt.conflict = is_conflict(&error);
            }
            // The outcome from before the statement was sent is still right: unknown if it could commit, and else
            // failed.
            Err(Stop::Failure(Failure::Unknown { .. }) | Stop::Surprise) => {}
        }
        match attempt.transaction.outcome {
            Outcome::Ok => Ended::Ok,
            Outcome::Failed if attempt.conflict => Ended::Conflict,
            Outcome::Failed => Ended::Failed,
            Outcome::Unknown => Ended::Unknown,
        }
    }
}

/// Whether the transaction lost a conflict with another one.
pub(super) fn is_conflict(error: &Error) -> bool {
    matches!(error.state, SqlState::SERIALIZATION_FAILURE | SqlState::DEADLOCK_DETECTED)
}

/// The oldest position that the database can read, if it refuses an older one. Only the text of the error names it.
fn oldest_kept(error: &Error) -> Option<u64> {
    let (_, oldest) =
        error.message.split_once("versions below ").filter(|_| error.state == SqlState::SNAPSHOT_TOO_OLD)?;
    oldest.split(' ').next()?.parse().ok()
}

/// Whether faults or other clients can explain an error. The simulator looks for the cause of each one at the node that gives it.
pub(crate) fn is_expected(error: &Error) -> bool {
    let has_lost_transaction = matches!(
        error.state,
        SqlState::NO_ACTIVE_TRANSACTION
            | SqlState::TRANSACTION_ROLLBACK
            | SqlState::SERIALIZATION_FAILURE
            | SqlState::DEADLOCK_DETECTED
            | SqlState::SNAPSHOT_TOO_OLD
    );
    // The classes of a lost connection, of too few resources, and of a node that shuts down.
    let classes = [SqlState::CONNECTION_FAILURE, SqlState::OUT_OF_MEMORY, SqlState::ADMIN_SHUTDOWN];
    let has_lost_file = error.state == SqlState::IO_ERROR;
    has_lost_transaction || has_lost_file || classes.into_iter().any(|class| error.state.has_class_of(class))
}
