//! Runs a transaction in a client's schema, and compares each answer with the model.
//!
//! The model must know whether a commit has happened. So each transaction that changes something also writes a new mark into the
//! client's row of the table `marks`. If the answer to COMMIT is lost, the client changes that row itself. The transaction in doubt
//! has then committed, or conflicts with that change and never will, and the mark says which.

use checkers::history::Outcome;
use checkers::relational::{Answer, Database, Ending, Rows, SQLSTATES, Statement, Transaction, prelude, schema};
use checkers::tables::Isolation;
use engine::sql::types::Value;
use engine::sql::{Output, SqlState};
use sim_core::in_words;

use super::super::run::backoff_us;
use super::super::session::{Ended, Finish, Session, Stop};
use super::super::shared_tables::level;
use super::super::{Operation, undeclared};
use crate::client::Client;

pub(super) const CREATE_MARKS: &str =
    "CREATE TABLE marks (client bigint PRIMARY KEY, mark bigint NOT NULL, fences bigint DEFAULT 0)";
/// A transaction can end with another role.
pub(super) const SHARE_MARKS: &str = "GRANT ALL ON marks TO PUBLIC";
const MARK: &str = "INSERT INTO marks (client, mark) VALUES ($1, $2) ON CONFLICT (client) DO UPDATE SET mark = $2";
const FENCE: &str =
    "INSERT INTO marks (client, mark) VALUES ($1, 0) ON CONFLICT (client) DO UPDATE SET fences = marks.fences + 1";
const READ_MARK: &str = "SELECT mark FROM marks WHERE client = $1";

/// How often a client tries a transaction that faults or conflicts undo.
const TRIES: u32 = 12;

/// What a transaction does.
#[derive(Clone, Copy)]
enum Work<'a> {
    CreateSchema,
    Statements { statements: &'a [Statement], roll_back: bool },
}

pub(super) async fn perform<C: Client>(session: &mut Session<'_, C>, operation: &Operation) -> Ended {
    let Operation::InSchema { isolation, statements, roll_back } = operation else { undeclared(operation) };
    if session.belief().committed.is_none()
        && !insist(session, "create a schema", Isolation::default(), Work::CreateSchema).await
    {
        return Ended::Failed;
    }
    let work = Work::Statements { statements, roll_back: *roll_back };
    if insist(session, operation.name(), *isolation, work).await { Ended::Ok } else { Ended::Failed }
}

/// Repeats a transaction until it has run to its end. Returns whether it has.
async fn insist<C: Client>(
    session: &mut Session<'_, C>,
    name: &'static str,
    isolation: Isolation,
    work: Work<'_>,
) -> bool {
    for tries in 0..TRIES {
        if session.belief().is_refuted || !session.is_calm() {
            break;
        }
        session.invoke(name);
        let mark = session.fresh_value();
        let result = attempt(session, isolation, work, mark).await;
        let has_ended = match session.complete(result) {
            Ended::Ok => true,
            Ended::Conflict | Ended::Failed => false,
            Ended::Unknown => settle(session, mark).await,
        };
        let belief = session.belief();
        if let Some(database) = belief.in_doubt.take().filter(|_| has_ended) {
            belief.committed = Some(database);
        }
        if has_ended {
            return true;
        }
        session.client.sleep(backoff_us(tries + 3)).await;
    }
    false
}

async fn attempt<C: Client>(
    session: &mut Session<'_, C>,
    isolation: Isolation,
    work: Work<'_>,
    mark: i64,
) -> Result<(), Stop> {
    session.execute(&format!("BEGIN ISOLATION LEVEL {}", level(isolation)), &[]).await?;
    let ending = match body(session, work, mark).await {
        Ok(Some(ending)) => ending,
        Ok(None) => return session.finish(async |_| Ok(Finish::Rollback)).await,
        Err(stop) => return session.finish(async |_| Err(stop)).await,
    };
    let (expected, errors) = match &ending {
        Ending::Commits(_) => (Some(Output::Commit), &[][..]),
        Ending::RollsBack => (Some(Output::Rollback), &[][..]),
        Ending::Fails(errors) => (None, &errors[..]),
    };
    let (is_right, found) = match session.attempt_any("COMMIT", &[], is_modelled).await? {
        Ok(output) => (Some(&output) == expected.as_ref(), in_words!("{output:?}")),
        Err(error) => (errors.contains(&error.state.code()), format!("error {}: {error}", error.state.code())),
    };
    let expected = expected.map_or_else(|| format!("error {}", errors.join(" or ")), |output| in_words!("{output:?}"));
    judge(session, is_right, "wrong-commit", || format!("COMMIT: the answer is {found}, and not {expected}"))
}

/// Runs all between BEGIN and the end. Returns what COMMIT must do, or `None` if the transaction is to be rolled back.
async fn body<C: Client>(session: &mut Session<'_, C>, work: Work<'_>, mark: i64) -> Result<Option<Ending>, Stop> {
    let client = session.client.id();
    let ending = match work {
        Work::CreateSchema => {
            for sql in prelude(client) {
                session.execute(&sql, &[]).await?;
            }
            Ending::Commits(Database::default())
        }
        Work::Statements { statements, roll_back } => {
            session.execute(&format!("SET LOCAL search_path = {}, public", schema(client)), &[]).await?;
            let mut transaction = session.belief().committed.as_ref().expect("the schema was created").begin();
            for statement in statements {
                transaction = step(session, transaction, statement).await?;
            }
            if roll_back {
                return Ok(None);
            }
            transaction.commit()
        }
    };
    if let Ending::Commits(database) = &ending
        && session.belief().committed.as_ref() != Some(database)
    {
        session.change_one(MARK, &[Value::Integer(client as i64), Value::Integer(mark)]).await?;
        session.belief().in_doubt = Some(database.clone());
        session.record().outcome = Outcome::Unknown;
    }
    Ok(Some(ending))
}

/// Sends a statement, unless it is undefined. Returns the transaction after it.
async fn step<C: Client>(
    session: &mut Session<'_, C>,
    transaction: Transaction,
    statement: &Statement,
) -> Result<Transaction, Stop> {
    let Some(expected) = transaction.expect(statement) else { return Ok(transaction) };
    let (mut answer, mut last) = (Ok(Answer::default()), String::new());
    for sql in statement.sql(session.client.id()) {
        let offset = (!session.client.receives_offsets()).then_some(transaction.zone_hours() * 3_600);
        answer = session.attempt_any(&sql, &[], is_modelled).await?.map(|output| answer_of(output, offset));
        last = sql;
        if answer.is_err() {
            break;
        }
    }
    match expected.judge(answer.as_ref().map_err(|error| error.state.code())) {
        Ok(after) => judge(session, true, "", String::new).map(|()| after),
        Err(mismatch) => {
            let reason = answer.err().map_or(String::new(), |error| format!(" ({error})"));
            judge(session, false, mismatch.anomaly, || format!("{last}: {mismatch}{reason}")).map(|()| transaction)
        }
    }
}

fn judge<C: Client>(
    session: &mut Session<'_, C>,
    is_right: bool,
    anomaly: &'static str,
    what: impl FnOnce() -> String,
) -> Result<(), Stop> {
    session.compare(is_right, anomaly, what);
    session.belief().is_refuted |= !is_right;
    if is_right { Ok(()) } else { Err(Stop::Surprise) }
}

/// Finds out whether the transaction with this mark has committed.
async fn settle<C: Client>(session: &mut Session<'_, C>, mark: i64) -> bool {
    let client = [Value::Integer(session.client.id() as i64)];
    let (mut tries, mut is_fenced) = (0, false);
    while session.is_calm() {
        let mut found = None;
        session.invoke("settle a commit");
        let result = if is_fenced {
            session.query_one(READ_MARK, &client).await.map(|stored| found = Some(stored))
        } else {
            session.execute_alone(FENCE, &client).await.map(|_| is_fenced = true)
        };
        if session.complete(result) != Ended::Ok {
            session.client.sleep(backoff_us(tries)).await;
            tries += 1;
        }
        if let Some(stored) = found {
            return stored == Some(mark);
        }
    }
    false
}

fn is_modelled(state: SqlState) -> bool {
    SQLSTATES.contains(&state.code())
}

/// `offset` is that of the session's time zone in seconds, if the instants of the output lack it.
fn answer_of(mut output: Output, offset: Option<i32>) -> Answer {
    if let (Output::Returning { rows, .. } | Output::Select { rows, .. }, Some(offset)) = (&mut output, offset) {
        for value in rows.iter_mut().flatten() {
            if let Value::TimestampTz(instant) = value {
                instant.offset = offset;
            }
        }
    }
    match output {
        Output::Insert { count } | Output::Update { count } | Output::Delete { count } | Output::Merge { count } => {
            Answer::new(count, Vec::new())
        }
        Output::Returning { count, rows, .. } => Answer::new(count, texts(&rows)),
        Output::Select { rows, .. } => Answer::new(0, texts(&rows)),
        _ => Answer::default(),
    }
}

/// Rows as a client of the server gets them, sorted.
pub(super) fn texts(rows: &[Vec<Value>]) -> Rows {
    let text = |value: &Value| match value {
        Value::Null => None,
        Value::Boolean(truth) => Some(if *truth { "t" } else { "f" }.to_owned()),
        other => Some(other.to_string()),
    };
    let mut rows: Rows = rows.iter().map(|row| row.iter().map(text).collect()).collect();
    rows.sort();
    rows
}

pub(super) fn shown(rows: &Rows) -> String {
    let row = |row: &Vec<Option<String>>| {
        row.iter().map(|value| value.as_deref().unwrap_or("NULL")).collect::<Vec<_>>().join(", ")
    };
    format!("[{}]", rows.iter().map(|one| format!("({})", row(one))).collect::<Vec<_>>().join(", "))
}
