//! `locks`: transactions under READ COMMITTED lock rows in any order, read them, wait, and write them.
//!
//! Only its locks keep such a transaction from losing an update. With them, all that it has read is still there at its last
//! snapshot, which the checker `snapshot` verifies. Advisory locks guard the odd rows, so nothing but the lock table protects
//! those. Row 0 also gets writes that ignore locks, so that single statements have conflicts to retry.

use engine::sql::types::Value;
use engine::sql::{Output, SqlState};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::register::{SELECT, UPDATE};
use super::session::{Ended, Finish, Session, Stop, is_conflict};
use super::{Definition, Locks, Operation, keep, key, several, undeclared};
use crate::client::{Client, Failure};
use crate::draw::{Choices, DrawnData};
use crate::judge::{CheckResult, Run};

macro_rules! declaration {
    ($($before:tt)*) => { collect! { $($before)* {
        /// Transactions that wait for each other.
        Locks = "locks" {
            /// The number of rows.
            rows: u32 = numbers of "row",
        }

        /// Locks and reads rows, and then writes them, in one transaction.
        LockRows {
            /// In the order of the locks.
            rows: Vec<u32>,
            /// How the transaction takes them.
            guard: Guard,
            /// How long it waits after each read.
            hold_us: u32,
        }
        /// Writes an even row with a single statement.
        WriteAlone {
            /// An odd number stands for the one before.
            row: u32,
        }
        /// Writes row 0 in a transaction that takes no locks.
        WriteUnlocked {}
    } } };
}
pub(super) use declaration;

/// How a transaction takes its locks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Guard {
    Exclusive,
    /// A shared lock first, so that two readers of a row deadlock.
    Upgrade,
    /// NOWAIT.
    AtOnce,
    /// SKIP LOCKED.
    Skip,
    /// With `lock_timeout`.
    Timeout,
    /// LOCK TABLE.
    Table,
    /// Each lock is taken, released by a rollback to a savepoint, and taken again.
    Savepoint,
    /// Advisory locks belong to the session.
    Session,
}

const BEGIN: &str = "BEGIN ISOLATION LEVEL READ COMMITTED";
const FOR_UPDATE: &str = "SELECT v FROM registers WHERE k = $1 FOR UPDATE";
const ADVISORY: &str = "SELECT pg_advisory_xact_lock($1)";

impl Guard {
    const ALL: [Self; 8] = [
        Self::Exclusive,
        Self::Upgrade,
        Self::AtOnce,
        Self::Skip,
        Self::Timeout,
        Self::Table,
        Self::Savepoint,
        Self::Session,
    ];

    /// The statements that lock a row.
    fn statements(self, row: u32) -> &'static [&'static str] {
        match (self, row.is_multiple_of(2)) {
            (Self::Upgrade, true) => &["SELECT v FROM registers WHERE k = $1 FOR SHARE"],
            (Self::Upgrade, false) => &["SELECT pg_advisory_xact_lock_shared($1)", ADVISORY],
            (Self::AtOnce, true) => &["SELECT v FROM registers WHERE k = $1 FOR NO KEY UPDATE NOWAIT"],
            (Self::Skip, true) => &["SELECT v FROM registers WHERE k = $1 FOR UPDATE SKIP LOCKED"],
            (Self::AtOnce | Self::Skip, false) => &["SELECT 1 WHERE pg_try_advisory_xact_lock($1)"],
            (Self::Table, true) if row > 0 => &["LOCK TABLE registers IN SHARE ROW EXCLUSIVE MODE"],
            (Self::Savepoint, true) => &["SAVEPOINT s", FOR_UPDATE, "ROLLBACK TO s", FOR_UPDATE],
            (Self::Session, false) => &["SELECT pg_advisory_lock($1)"],
            (_, true) => &[FOR_UPDATE],
            (_, false) => &[ADVISORY],
        }
    }
}

impl Definition for Locks {
    fn weight() -> u64 {
        2
    }

    fn draw(drawn: &DrawnData) -> Self {
        Self { rows: drawn.few + 1 }
    }

    fn describe(&self) -> String {
        format!("{} rows, locked in any order", self.rows)
    }

    fn rows(&self) -> u32 {
        self.rows
    }

    fn locks(&self) -> Option<bool> {
        Some(true)
    }

    fn draw_operation(&self, choices: &mut Choices<'_>) -> Operation {
        let kind = choices.kind;
        match kind {
            0 => Operation::WriteAlone { row: choices.row(self.rows) },
            1 if choices.percent(50) => Operation::WriteUnlocked {},
            _ => {
                let (guard, hold_us) = (choices.choose(&Guard::ALL), choices.scale(1, 60_000) as u32);
                Operation::LockRows {
                    rows: (0..=choices.below(3)).map(|_| choices.row(self.rows)).collect(),
                    guard,
                    hold_us,
                }
            }
        }
    }

    fn name(operation: &Operation) -> &'static str {
        match operation {
            Operation::LockRows { .. } => "lock rows",
            Operation::WriteAlone { .. } => "write alone",
            Operation::WriteUnlocked {} => "write unlocked",
            other => undeclared(other),
        }
    }

    fn text(operation: &Operation) -> String {
        match operation {
            Operation::LockRows { rows, guard, .. } => format!("lock ({guard:?}), read and write rows {rows:?}"),
            Operation::WriteAlone { row } => format!("write row {} with a single statement", row & !1),
            Operation::WriteUnlocked {} => "write row 0 without a lock".to_owned(),
            other => undeclared(other),
        }
    }

    fn for_each_number_mut(operation: &mut Operation, f: &mut dyn FnMut(usize, &mut u32)) {
        match operation {
            Operation::LockRows { rows, .. } => rows.iter_mut().for_each(|row| f(0, row)),
            Operation::WriteAlone { row } => f(0, row),
            _ => {}
        }
    }

    fn parts(operation: &Operation) -> usize {
        if let Operation::LockRows { rows, .. } = operation { rows.len() } else { 0 }
    }

    fn keep(operation: &mut Operation, places: &[usize]) {
        if let Operation::LockRows { rows, .. } = operation {
            keep(rows, places);
        }
    }

    fn check(operation: &Operation) -> Result<(), String> {
        if let Operation::LockRows { rows, .. } = operation { several(rows.len(), "rows") } else { Ok(()) }
    }

    async fn perform<C: Client>(&self, session: &mut Session<'_, C>, operation: &Operation, _oldest: u64) -> Ended {
        session.invoke(operation.name());
        let result = match operation {
            Operation::LockRows { rows, guard, hold_us } => lock_rows(session, rows, *guard, *hold_us).await,
            Operation::WriteAlone { row } => write_alone(session, row & !1).await,
            Operation::WriteUnlocked {} => session.transaction("BEGIN", write_unlocked).await,
            other => undeclared(other),
        };
        session.complete(result)
    }

    fn judge(&self, run: &Run<'_>) -> Vec<CheckResult> {
        vec![run.rules()]
    }
}

/// Notes the write of a new value, and returns the parameters of [`UPDATE`].
fn new_value<C: Client>(session: &mut Session<'_, C>, row: u32) -> [Value; 2] {
    let value = session.fresh_value();
    session.note_write(row, Some(value));
    [Value::Integer(value), key(row)]
}

async fn write_alone<C: Client>(session: &mut Session<'_, C>, row: u32) -> Result<(), Stop> {
    let params = new_value(session, row);
    let result = session.execute_alone(UPDATE, &params).await.map(drop);
    let conflicts = matches!(&result, Err(Stop::Failure(Failure::Failed(error))) if is_conflict(error));
    session.compare(!conflicts, "conflict-not-retried", || {
        format!("a single UPDATE of row {row} fails with a conflict, though its gateway must run it again")
    });
    result
}

async fn write_unlocked<C: Client>(session: &mut Session<'_, C>) -> Result<Finish, Stop> {
    session.execute("SET LOCAL implicit_locks = off", &[]).await?;
    let params = new_value(session, 0);
    session.change_one(UPDATE, &params).await.map(|()| Finish::Commit)
}

async fn lock_rows<C: Client>(
    session: &mut Session<'_, C>,
    rows: &[u32],
    guard: Guard,
    hold_us: u32,
) -> Result<(), Stop> {
    let (mut reads, mut stale) = (Vec::new(), None);
    let body = async |session: &mut Session<'_, C>| {
        for &row in rows {
            if guard == Guard::Timeout {
                session.execute("SET LOCAL lock_timeout = 20", &[]).await?;
            }
            let Some(locked) = lock(session, row, guard).await? else {
                if reads.is_empty() {
                    session.forget_snapshot();
                }
                (reads, stale) = (Vec::new(), None);
                return Ok(Finish::Rollback);
            };
            if guard == Guard::Timeout {
                session.execute("SET LOCAL lock_timeout = 0", &[]).await?;
            }
            let value = session.query_one(SELECT, &[key(row)]).await?;
            if row.is_multiple_of(2)
                && matches!(locked, Output::Select { rows, .. } if rows[0].first() != value.map(Value::Integer).as_ref())
            {
                stale = Some(row);
            }
            reads.push((row, value));
            session.client.sleep(hold_us.into()).await;
        }
        for &row in rows {
            let params = new_value(session, row);
            session.change_one(UPDATE, &params).await?;
        }
        Ok(Finish::Commit)
    };
    let result = session.transaction(BEGIN, body).await;
    // A transaction that has not committed may have lost its locks, and so have read at different snapshots.
    if result.is_ok() {
        for &(row, value) in &reads {
            session.note_read(row, value);
        }
        session.record().operations.rotate_right(reads.len());
    }
    session.compare(result.is_err() || stale.is_none(), "stale-locked-read", || {
        format!("the query that locked row {} returned an older value than the next query", stale.unwrap_or_default())
    });
    if guard == Guard::Session {
        // Without an answer, the client has left its session, whose end releases the locks.
        _ = session.client.execute("SELECT pg_advisory_unlock_all()", &[]).await;
    }
    result
}

/// Returns the answer to the last statement. `None` if the row is in use, and the transaction does not wait for it.
async fn lock<C: Client>(session: &mut Session<'_, C>, row: u32, guard: Guard) -> Result<Option<Output>, Stop> {
    let mut last = None;
    // SKIP LOCKED fails at a row under an escalated lock.
    let refusals = if matches!(guard, Guard::AtOnce | Guard::Skip | Guard::Timeout) {
        &[SqlState::LOCK_NOT_AVAILABLE][..]
    } else {
        &[]
    };
    for sql in guard.statements(row) {
        let params: Vec<Value> = sql.contains('$').then(|| key(row)).into_iter().collect();
        match session.attempt_to(sql, &params, refusals).await? {
            Ok(Output::Select { rows, .. }) if rows.is_empty() => return Ok(None),
            Ok(output) => last = Some(output),
            Err(_) => return Ok(None),
        }
    }
    Ok(last)
}
