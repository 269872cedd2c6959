//! Transactions on rows of the table `registers`, which `write-skew`, `long-fork`, `time-travel` and `ddl` share.

use engine::sql::types::Value;
use engine::sql::{AsOf, SqlState};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::session::{Ended, Finish, Session, Stop};
use super::{Operation, key, register, undeclared};
use crate::client::{BEGINNING_MS, Client};
use crate::draw::Choices;

/// One statement of a transaction on rows.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum RowOperation {
    /// Reads a row.
    Get { key: u32 },
    /// Writes a row.
    Put { key: u32 },
}

/// How many milliseconds stand for one log index if an operation reads the past by time.
const BACK_MS: u64 = 10;

/// Times are multiples of this many milliseconds, so that clients ask for the same ones.
const EVERY_MS: u64 = 200;

/// Draws one to four reads.
pub(super) fn draw_gets(choices: &mut Choices<'_>, keys: u32) -> Vec<RowOperation> {
    let count = choices.range(1, 4);
    (0..count).map(|_| RowOperation::Get { key: choices.row(keys) }).collect()
}

/// Draws one to three writes.
pub(super) fn draw_puts(choices: &mut Choices<'_>, keys: u32) -> Vec<RowOperation> {
    let count = choices.below(3) + 1;
    (0..count).map(|_| RowOperation::Put { key: choices.row(keys) }).collect()
}

/// Performs an [`Operation::OnRows`]. `begin` starts a transaction on the present. Reads of the past go back to log
/// index `oldest` at most.
pub(super) async fn perform<C: Client>(
    session: &mut Session<'_, C>,
    operation: &Operation,
    begin: &str,
    oldest: u64,
) -> Ended {
    session.invoke(operation.name());
    let Operation::OnRows { operations, back } = operation else { undeclared(operation) };
    let result = match back {
        None => {
            session.transaction(begin, async |session: &mut Session<'_, C>| commit(session, operations).await).await
        }
        // Even distances read the past by log index, and odd ones by time or by age.
        Some(back) if back % 2 == 1 => {
            let ago_ms = back * BACK_MS;
            let at = BEGINNING_MS + session.client.now() / 1_000_000 - ago_ms;
            let past = match (back % 8, session.client.commit_time()) {
                (1 | 5, _) => AsOf::Ago(ago_ms),
                // At exactly the time of a commit, it matters which commits count.
                (3, Some(time)) => AsOf::Time(time),
                _ => AsOf::Time(at / EVERY_MS * EVERY_MS),
            };
            by_time(session, operations, past, oldest).await
        }
        Some(back) => {
            session.record().historic = true;
            let position = session.position.saturating_sub(*back).max(oldest);
            session.read_past(position, async |session: &mut Session<'_, C>| all(session, operations).await).await
        }
    };
    session.complete(result)
}

/// Reads at a time that the gateway resolves to a log index.
async fn by_time<C: Client>(
    session: &mut Session<'_, C>,
    operations: &[RowOperation],
    past: AsOf,
    oldest: u64,
) -> Result<(), Stop> {
    session.record().historic = true;
    let begin = format!("BEGIN READ ONLY AS OF SYSTEM TIME {past}");
    // The time is in the future of a gateway whose clock is slow, or the gateway knows that a clock is or was wrong.
    let refusals = [SqlState::INVALID_PARAMETER_VALUE, SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE];
    if session.attempt_to(&begin, &[], &refusals).await?.is_err() {
        return Ok(());
    }
    if let AsOf::Time(time) = past {
        session.note_time(time);
    }
    let body = async |session: &mut Session<'_, C>| {
        // At that time, the table did not exist or had no rows yet.
        if session.record().snapshot.is_none_or(|snapshot| snapshot < oldest) {
            return Ok(Finish::Rollback);
        }
        commit(session, operations).await
    };
    session.finish(body).await
}

async fn commit<C: Client>(session: &mut Session<'_, C>, operations: &[RowOperation]) -> Result<Finish, Stop> {
    all(session, operations).await.map(|()| Finish::Commit)
}

async fn all<C: Client>(session: &mut Session<'_, C>, operations: &[RowOperation]) -> Result<(), Stop> {
    for &operation in operations {
        match operation {
            RowOperation::Get { key } => {
                get(session, key).await?;
            }
            RowOperation::Put { key } => put(session, key).await?,
        }
    }
    Ok(())
}

pub(super) async fn get<C: Client>(session: &mut Session<'_, C>, k: u32) -> Result<Option<i64>, Stop> {
    let value = session.query_one(register::SELECT, &[key(k)]).await?;
    session.note_read(k, value);
    Ok(value)
}

/// Writes a row. It must exist.
pub(super) async fn put<C: Client>(session: &mut Session<'_, C>, k: u32) -> Result<(), Stop> {
    let value = session.fresh_value();
    session.note_write(k, Some(value));
    session.change_one(register::UPDATE, &[Value::Integer(value), key(k)]).await
}
