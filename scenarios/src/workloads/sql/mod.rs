//! `sql`: each client runs statements of any kind on tables of its own.
//!
//! Since no other client uses those tables, the answers must be those of a database in a single process, whatever
//! faults hit the cluster ([`judge`]). If the outcome of a script is unknown, the client commits another transaction
//! before it continues. The database refuses transactions of a client that are older than its newest one, so after that
//! the script has taken effect or never will.

mod compare;
mod draw;
mod inputs;
mod judge;
mod reference;

use std::collections::BTreeMap;

use checkers::transactions::Level;
use engine::sql::types::Value;
use engine::sql::{Error, Kind, Output, SqlState};

use super::run::{SetupError, backoff_us, retry};
use super::session::{Ended, Session, Stop, is_conflict, is_expected};
use super::{Definition, Operation, Sql, Tables, several, undeclared};
use crate::client::{Client, Failure};
use crate::draw::{Choices, DrawnData};
use crate::judge::{CheckResult, Run};
use crate::shown::Shown as _;
pub(crate) use inputs::reads_clock;

macro_rules! declaration {
    ($($before:tt)*) => { collect! { $($before)* {
        /// Any SQL. Each client has its own tables, and must get the same answers as from a database in a single
        /// process.
        Sql = "sql" {}

        /// A single statement, or several statements from `BEGIN` to `COMMIT` or `ROLLBACK`. The client repeats a
        /// script that a fault has undone.
        Script {
            statements: Vec<String>,
        }
    } } };
}
pub(super) use declaration;

/// The table to which a client writes when the outcome of a script is unknown.
const FENCES: &str = "fences";
const CREATE: &str = "CREATE TABLE fences (client INTEGER PRIMARY KEY, n INTEGER NOT NULL)";
const FENCE: &str = "INSERT INTO fences (client, n) VALUES ($1, 1) ON CONFLICT (client) DO UPDATE SET n = fences.n + 1";
pub(super) const SELECT_TABLES: &str = "SELECT table_name FROM information_schema.tables \
                             WHERE table_type = 'BASE TABLE' AND table_schema = 'public' ORDER BY table_name";

/// The longest statement, in bytes.
const MAX_STATEMENT: usize = 100_000;

/// How often a client tries a script that faults undo.
const TRIES: u32 = 30;

/// The result of one try.
enum Tried {
    /// All statements were answered.
    Answered(Vec<Result<Output, Error>>),
    /// The script had no effect.
    Failed(Error),
    Unknown,
}

impl Definition for Sql {
    fn weight() -> u64 {
        2
    }

    fn draw(_drawn: &DrawnData) -> Self {
        Self {}
    }

    fn describe(&self) -> String {
        "scripts on each client's own tables, with the answers of one process".to_owned()
    }

    fn tables(&self) -> Tables {
        // Clients share no rows, so this query returns none. It only gives the log index of the final read.
        let select_all = "SELECT client, n FROM fences WHERE client < 0".to_owned();
        Tables { create: vec![CREATE.to_owned()], insert: "", rows: Vec::new(), select_all }
    }

    fn rows(&self) -> u32 {
        0
    }

    fn draw_operation(&self, choices: &mut Choices<'_>) -> Operation {
        let (client, step) = (choices.client, choices.step);
        Operation::Script { statements: draw::script(client, step, &mut choices.more()) }
    }

    fn name(_operation: &Operation) -> &'static str {
        "script"
    }

    fn text(operation: &Operation) -> String {
        let Operation::Script { statements } = operation else { undeclared(operation) };
        statements.join("; ")
    }

    fn for_each_number_mut(_operation: &mut Operation, _f: &mut dyn FnMut(usize, &mut u32)) {}

    fn parts(operation: &Operation) -> usize {
        let Operation::Script { statements } = operation else { undeclared(operation) };
        statements.len()
    }

    fn keep(operation: &mut Operation, places: &[usize]) {
        let Operation::Script { statements } = operation else { undeclared(operation) };
        super::keep(statements, places);
    }

    fn check(operation: &Operation) -> Result<(), String> {
        let Operation::Script { statements } = operation else { undeclared(operation) };
        several(statements.len(), "statements")?;
        match statements.iter().find(|sql| sql.len() > MAX_STATEMENT) {
            Some(sql) => Err(format!("a statement of {} bytes, more than {MAX_STATEMENT}", sql.len())),
            None => Ok(()),
        }
    }

    async fn perform<C: Client>(&self, session: &mut Session<'_, C>, operation: &Operation, _oldest: u64) -> Ended {
        let Operation::Script { statements } = operation else { undeclared(operation) };
        session.invoke(operation.name());
        session.note_script(statements.clone());
        for tries in 0..TRIES {
            match attempt(session, statements).await {
                Tried::Answered(answers) => {
                    session.note_answers(answers);
                    return session.complete(Ok(()));
                }
                Tried::Failed(error) if tries + 1 == TRIES => {
                    session.forget_script();
                    return session.complete(Err(Stop::Failure(Failure::Failed(error))));
                }
                // The script has had no effect, so the client can repeat it as a whole.
                Tried::Failed(_) => session.client.sleep(backoff_us(tries)).await,
                Tried::Unknown => {
                    let result = fence(session).await;
                    return session.complete(result);
                }
            }
        }
        unreachable!("the last try returns")
    }

    fn level(&self) -> Option<Level> {
        None
    }

    fn judge(&self, run: &Run<'_>) -> Vec<CheckResult> {
        vec![CheckResult::new("sql", judge::check(run))]
    }
}

/// Commits a transaction. After that, each earlier transaction of the client has committed or never will.
async fn fence<C: Client>(session: &mut Session<'_, C>) -> Result<(), Stop> {
    let params = [Value::Integer(session.client.id() as i64)];
    let mut tries = 0;
    loop {
        match session.execute(FENCE, &params).await {
            Ok(Output::Insert { count: 1 }) => return Ok(()),
            Ok(other) => {
                return Err(session.surprise(FENCE, format!("an insertion of one row returned {}", other.shown())));
            }
            Err(Stop::Surprise) => return Err(Stop::Surprise),
            Err(Stop::Failure(Failure::Failed(error))) if !is_expected(&error) => {
                return Err(Stop::Failure(Failure::Failed(error)));
            }
            Err(Stop::Failure(_)) => session.client.sleep(backoff_us(tries)).await,
        }
        tries += 1;
    }
}

async fn attempt<C: Client>(session: &mut Session<'_, C>, statements: &[String]) -> Tried {
    let kind = |sql: &String| engine::sql::parse(sql).map_or(Kind::Query, |statement| statement.kind());
    let mut open = false;
    let mut answers = Vec::with_capacity(statements.len());
    for sql in statements {
        let kind = kind(sql);
        match session.client.execute(sql, &[]).await {
            Ok(executed) => {
                session.note_positions(&executed);
                answers.push(Ok(executed.output));
            }
            Err(Failure::Unknown { .. }) => return Tried::Unknown,
            Err(Failure::Failed(error)) if error.state == SqlState::STATEMENT_COMPLETION_UNKNOWN => {
                return Tried::Unknown;
            }
            Err(Failure::Failed(error)) if is_lost(&error, open) => {
                if open {
                    // The answer does not matter: a transaction that is not committed never happens.
                    let _ = session.client.execute("ROLLBACK", &[]).await;
                }
                return Tried::Failed(error);
            }
            Err(Failure::Failed(error)) => answers.push(Err(error)),
        }
        match kind {
            Kind::Begin { .. } => open = true,
            Kind::Commit | Kind::Rollback => open = false,
            _ => {}
        }
    }
    if open {
        // Shrinking may have removed the end of the transaction.
        let _ = session.client.execute("ROLLBACK", &[]).await;
    }
    Tried::Answered(answers)
}

/// Whether a fault caused an error, and not the statement itself. A fault can end an open transaction, so that its next
/// statement finds none. Without an open transaction, that error is the right answer to the statement.
fn is_lost(error: &Error, open: bool) -> bool {
    is_conflict(error) || (is_expected(error) && (open || error.state != SqlState::NO_ACTIVE_TRANSACTION))
}

/// Reads the rows of all tables that the query `list` names, at one log index.
pub(in crate::workloads) async fn read_tables<C: Client>(
    client: &mut C,
    list: &str,
) -> Result<BTreeMap<String, Vec<Vec<Value>>>, SetupError> {
    let mut tries = 0;
    loop {
        match read_tables_once(client, list).await {
            Ok(tables) => return Ok(tables),
            Err((sql, failure)) => {
                // The answer does not matter: there is nothing to undo.
                let _ = client.execute("ROLLBACK", &[]).await;
                retry(client, &sql, failure, &mut tries).await?;
            }
        }
    }
}

async fn read_tables_once<C: Client>(
    client: &mut C,
    list: &str,
) -> Result<BTreeMap<String, Vec<Vec<Value>>>, (String, Failure)> {
    let mut tables = BTreeMap::new();
    select(client, "BEGIN READ ONLY").await?;
    for row in select(client, list).await? {
        let parts = row.iter().map(|part| if let Value::Text(part) = part { Some(part.as_str()) } else { None });
        let Some(parts) = parts.collect::<Option<Vec<&str>>>() else {
            let error = Error::new(SqlState::INTERNAL_ERROR, format!("the row {}", row.shown()));
            return Err((list.to_owned(), Failure::Failed(error)));
        };
        if parts != [FENCES] && parts != ["progress"] {
            let quoted: Vec<String> = parts.iter().map(|part| format!("\"{}\"", part.replace('"', "\"\""))).collect();
            tables.insert(parts.join("."), select(client, &format!("SELECT * FROM {}", quoted.join("."))).await?);
        }
    }
    select(client, "COMMIT").await?;
    Ok(tables)
}

async fn select<C: Client>(client: &mut C, sql: &str) -> Result<Vec<Vec<Value>>, (String, Failure)> {
    match client.execute(sql, &[]).await {
        Ok(executed) => match executed.output {
            Output::Select { rows, .. } => Ok(rows),
            _ => Ok(Vec::new()),
        },
        Err(failure) => Err((sql.to_owned(), failure)),
    }
}
