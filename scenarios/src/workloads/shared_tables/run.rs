//! Runs a transaction on the shared tables, and records its statements.

use checkers::history::Outcome;
use checkers::tables::{Action, Answer, Body, Isolation, Statement};
use engine::sql::SqlState;
use engine::sql::types::Value;

use super::super::session::{Ended, Finish, Session, Stop};
use super::super::undeclared;
use super::sql::{REFUSALS, Text, answer, level, refusal};
use super::{Operation, Start, settle};
use crate::client::{Client, Failure};
use crate::shown::Shown as _;

const SHOW: &str = "SHOW transaction_isolation";

pub(super) async fn perform<C: Client>(session: &mut Session<'_, C>, operation: &Operation, oldest: u64) -> Ended {
    let Operation::OnTables { start, actions, prepared, roll_back } = operation else { undeclared(operation) };
    session.invoke(operation.name());
    let position = |session: &Session<'_, C>, back: u64| session.position.saturating_sub(back).max(oldest);
    let result = match *start {
        Start::Alone(back) => {
            let past = back.map(|back| position(session, back));
            session.record().historic = past.is_some();
            // Each statement has a snapshot of its own, as under READ COMMITTED.
            session.body().isolation = Isolation::ReadCommitted;
            all(session, actions, *prepared, past).await
        }
        Start::Past(back) => {
            session.record().historic = true;
            let at = position(session, back);
            session
                .read_past(at, async |session: &mut Session<'_, C>| all(session, actions, *prepared, None).await)
                .await
        }
        Start::Begin(isolation) | Start::SetTransaction(isolation) | Start::SetDefault(isolation) => {
            let mark = session.fresh_value();
            let body = async |session: &mut Session<'_, C>| {
                choose_level(session, *start, isolation).await?;
                all(session, actions, *prepared, None).await?;
                if *roll_back { Ok(Finish::Rollback) } else { commit(session, mark).await }
            };
            let result = match begin(session, *start).await {
                Ok(()) => session.finish(body).await,
                Err(stop) => Err(stop),
            };
            if let Start::SetTransaction(_) = start {
                correct_first_snapshots(session.body());
            }
            // The outcome is open if the client has sent a COMMIT that can take effect.
            let open = session.record().outcome == Outcome::Unknown;
            match result {
                Err(Stop::Failure(Failure::Unknown { reason })) if open => settle::settle(session, mark, reason).await,
                Ok(()) if open && session.record().commit.is_none() => {
                    Err(session.surprise("COMMIT", "no position, although the transaction has written".to_owned()))
                }
                other => other,
            }
        }
    };
    session.complete(result)
}

async fn begin<C: Client>(session: &mut Session<'_, C>, start: Start) -> Result<(), Stop> {
    let begin = match start {
        Start::Begin(isolation) => format!("BEGIN ISOLATION LEVEL {}", level(isolation)),
        Start::SetDefault(isolation) => {
            let set = format!("SET SESSION CHARACTERISTICS AS TRANSACTION ISOLATION LEVEL {}", level(isolation));
            session.execute(&set, &[]).await?;
            "BEGIN".to_owned()
        }
        _ => "BEGIN".to_owned(),
    };
    session.execute(&begin, &[]).await.map(|_| ())
}

/// Sets the isolation level after BEGIN, or finds out which one the transaction has.
async fn choose_level<C: Client>(
    session: &mut Session<'_, C>,
    start: Start,
    mut isolation: Isolation,
) -> Result<(), Stop> {
    if let Start::SetTransaction(_) = start {
        session.execute(&format!("SET TRANSACTION ISOLATION LEVEL {}", level(isolation)), &[]).await?;
    }
    if let Start::SetDefault(_) = start {
        let rows = session.query(SHOW, &[]).await?;
        let shows = |isolation| {
            let name = Value::from(level(isolation).to_lowercase().as_str());
            matches!(rows.as_slice(), [row] if row.as_slice() == [name])
        };
        // If the connection was lost since the default was set, the new session has the usual one.
        isolation = match [isolation, Isolation::Snapshot].into_iter().find(|isolation| shows(*isolation)) {
            Some(isolation) => isolation,
            None => return Err(session.surprise(SHOW, format!("{} instead of {}", rows.shown(), level(isolation)))),
        };
    }
    session.body().isolation = isolation;
    Ok(())
}

/// Runs the statements. Their errors are answers too.
async fn all<C: Client>(
    session: &mut Session<'_, C>,
    actions: &[Action],
    prepared: bool,
    past: Option<u64>,
) -> Result<(), Stop> {
    for action in actions {
        let stamp = session.fresh_value();
        let text = Text::new(action, stamp, past);
        let (sql, params) = if prepared { text.prepared() } else { (text.shown(), Vec::new()) };
        let sent = session.client.now();
        let answer = match session.attempt_to(&sql, &params, &REFUSALS).await? {
            Err(state) => Answer::Refused(refusal(state)),
            Ok(output) => match answer(action, &output) {
                Some(answer) => answer,
                None => return Err(session.surprise(&sql, format!("the answer {}", output.shown()))),
            },
        };
        let Some(snapshot) = session.record().snapshot else {
            return Err(session.surprise(&sql, "the answer does not say at which position it was read".to_owned()));
        };
        let text = text.shown();
        session.body().statements.push(Statement { text, action: action.clone(), stamp, sent, snapshot, answer });
    }
    Ok(())
}

/// Corrects the snapshots of the statements before the first query that has succeeded. They have the position of BEGIN,
/// because their answers tell none. But a transaction that begins under READ COMMITTED moves on until SET TRANSACTION.
fn correct_first_snapshots(body: &mut Body) {
    let tells_snapshot = |statement: &Statement| matches!(statement.answer, Answer::Rows(_) | Answer::Count(_));
    let Some(first) = body.statements.iter().position(tells_snapshot) else {
        // Nobody knows at which snapshot a duplicate was refused. The checker allows for that under this level.
        body.isolation = Isolation::ReadCommitted;
        return;
    };
    let snapshot = body.statements[first].snapshot;
    body.statements[..first].iter_mut().for_each(|statement| statement.snapshot = snapshot);
}

/// Inserts the mark of the transaction, unless it has failed.
async fn commit<C: Client>(session: &mut Session<'_, C>, mark: i64) -> Result<Finish, Stop> {
    // After an error, everything is refused until the transaction goes back to a savepoint.
    let last = session.body().statements.last();
    let failed = last.is_some_and(|last| matches!(last.answer, Answer::Refused(_)));
    let marked = session.attempt_to(settle::MARK, &[Value::Integer(mark)], &[SqlState::IN_FAILED_TRANSACTION]).await?;
    if marked.is_err() != failed {
        let what =
            format!("{}, although the statement before was {}", marked.shown(), if failed { "refused" } else { "not" });
        return Err(session.surprise(settle::MARK, what));
    }
    if !failed {
        session.record().outcome = Outcome::Unknown;
    }
    Ok(Finish::Commit)
}

#[cfg(test)]
mod tests {
    use checkers::tables::Refusal;

    use super::*;

    /// The level and the snapshots of a serializable transaction with these answers, after the correction.
    fn corrected(answers: &[(Answer, u64)]) -> (Isolation, Vec<u64>) {
        let statement = |(answer, snapshot): &(Answer, u64)| Statement {
            text: String::new(),
            action: Action::Insert { table: 0, rows: Vec::new() },
            stamp: 0,
            sent: 0,
            snapshot: *snapshot,
            answer: answer.clone(),
        };
        let mut body = Body { isolation: Isolation::Serializable, statements: answers.iter().map(statement).collect() };
        correct_first_snapshots(&mut body);
        (body.isolation, body.statements.iter().map(|statement| statement.snapshot).collect())
    }

    #[test]
    fn only_a_snapshot_that_no_answer_has_told_is_corrected() {
        let refused = (Answer::Refused(Refusal::Duplicate), 34);
        let answers = [refused, (Answer::Done, 34), (Answer::Count(1), 37), (Answer::Count(1), 38)];
        // The checker must still see that the last statement has moved.
        assert_eq!(corrected(&answers), (Isolation::Serializable, vec![37, 37, 37, 38]));
        assert_eq!(corrected(&answers[..2]), (Isolation::ReadCommitted, vec![34, 34]));
    }
}
