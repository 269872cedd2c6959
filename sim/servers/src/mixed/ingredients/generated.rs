//! Generated schemas and statements on tables that all clients share, judged by the model of [`checkers::relational`].
//!
//! Each version of the schema has its model. A writer appends a version, and so learns which model it must continue. Writers thus
//! commit one after the other, while readers and the writers that lose a conflict run beside them. The statements are drawn only
//! then, because they must fit what the faults have left.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::sync::LazyLock;

use checkers::relational::{
    Answer, Database, Ending, Generator, SHARED_PRELUDE, SQLSTATES, Statement, Transaction, prelude, schema,
};
use engine::sql::SqlState;
use engine_postgres::driver::TextResult;
use serde::{Deserialize, Serialize};

use super::{Ingredient, Place};
use crate::mixed::session::Session;
use crate::mixed::versions::Subject;
use crate::mixed::work::{Choices, Level};
use crate::mixed::{Failure, Mix, Request};
use sim_hardware::draw::Draw;

/// The model names a schema after a client. All clients use that of this one.
const OWNER: u64 = 0;

static MODELLED: LazyLock<Vec<SqlState>> =
    LazyLock::new(|| SQLSTATES.iter().map(|code| SqlState::from_code(code).expect("a valid code")).collect());

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub enum Action {
    Write {
        seed: u32,
    },
    /// Reads all tables.
    Read,
}

pub struct Models {
    generator: RefCell<Generator>,
    by_version: RefCell<BTreeMap<i64, Database>>,
}

impl Default for Models {
    fn default() -> Self {
        Self { generator: RefCell::new(Generator::new(OWNER as u32)), by_version: RefCell::default() }
    }
}

impl Models {
    /// Before the first version, the schema is empty.
    fn of(&self, version: Option<&i64>) -> Database {
        version.and_then(|version| self.by_version.borrow().get(version).cloned()).unwrap_or_default()
    }
}

impl Ingredient for Action {
    type Generator = ();

    fn setup(_: &Mix<'_>) -> Vec<String> {
        [Subject::Generated.setup(), SHARED_PRELUDE.into()].into_iter().chain(prelude(OWNER)).collect()
    }

    fn draw((): &mut (), choices: &mut Choices) -> Self {
        if choices.percent(80) { Self::Write { seed: choices.0.draw() as u32 } } else { Self::Read }
    }

    fn audit() -> Vec<Self> {
        vec![Self::Read]
    }

    fn place(&self) -> Place {
        Place::Inside
    }

    fn errors(&self) -> &'static [SqlState] {
        &MODELLED
    }

    async fn perform(&self, session: &mut Session<'_, '_>) -> Result<(), Failure> {
        match *self {
            // SET CONSTRAINTS cannot be reset, so a second write would not begin as its model does.
            Self::Write { seed } if !session.view().has_written(Subject::Generated as u64) => {
                write(session, seed).await
            }
            _ => read(session).await,
        }
    }
}

async fn write(session: &mut Session<'_, '_>, seed: u32) -> Result<(), Failure> {
    let models = &session.mix.ingredients.generated;
    let version = Subject::Generated.renew(session).await?;
    let before = models.of(Subject::Generated.read(session).await?.iter().nth_back(1));
    models.generator.borrow_mut().continue_from(before.clone());
    let (statements, _) = models.generator.borrow_mut().transaction(seed.into());

    session.query(&format!("SAVEPOINT drawn; SET LOCAL search_path = {}, public", schema(OWNER))).await?;
    let mut transaction = before.begin();
    for statement in &statements {
        transaction = send(session, transaction, statement).await?;
    }
    let (after, end) = match transaction.commit() {
        Ending::Commits(after) => (after, "SET LOCAL ROLE NONE; RESET timezone; RESET search_path; RELEASE drawn"),
        Ending::RollsBack | Ending::Fails(_) => (before, "ROLLBACK TO drawn"),
    };
    models.by_version.borrow_mut().insert(version, after);
    session.query(end).await.map(drop)
}

/// Sends a statement, unless the model leaves it undefined. Returns the transaction after it.
async fn send(
    session: &mut Session<'_, '_>,
    transaction: Transaction,
    statement: &Statement,
) -> Result<Transaction, Failure> {
    let Some(expected) = transaction.expect(statement) else { return Ok(transaction) };
    let mut answer = Ok(Answer::default());
    for sql in statement.sql(OWNER) {
        answer = match session.send(Request::Query(&sql)).await {
            Ok(result) => Ok(answer_of(result)),
            Err(Failure::Error { state, .. }) if MODELLED.contains(&state) => Err(state.code().to_owned()),
            Err(failure) => return Err(failure),
        };
        if answer.is_err() {
            break;
        }
    }
    session.mix.database.compared(super::Kind::Generated.name());
    let judged = expected.judge(answer.as_ref().map_err(String::as_str));
    judged.map_err(|mismatch| session.violation(mismatch.anomaly, &format!("{statement}: {mismatch}")))
}

fn answer_of(result: TextResult) -> Answer {
    let mut words = result.tag.split(' ');
    let is_write = matches!(words.next(), Some("INSERT" | "UPDATE" | "DELETE" | "MERGE"));
    let count = words.next_back().and_then(|count| count.parse().ok()).filter(|_| is_write);
    Answer::new(count.unwrap_or(0), result.rows)
}

async fn read(session: &mut Session<'_, '_>) -> Result<(), Failure> {
    let models = &session.mix.ingredients.generated;
    let before = Subject::Generated.read(session).await?;
    let mut tables = Vec::new();
    for table in models.of(before.last()).contents().into_keys() {
        let result = session.send(Request::Query(&format!("TABLE {}.{table}", schema(OWNER)))).await;
        if let Some(state) = result.as_ref().err().and_then(Failure::state).filter(|state| MODELLED.contains(state)) {
            let may_be_dropped = state == SqlState::UNDEFINED_TABLE && session.level() == Some(Level::ReadCommitted);
            session.require(may_be_dropped, "needless-error", || format!("reading {table} fails with {state}"))?;
        }
        tables.push((table, result?.rows));
    }
    let versions = Subject::Generated.since(session, &before).await?;
    let possible: Vec<_> = versions.iter().map(|version| models.of(Some(version)).contents()).collect();
    for (table, mut rows) in tables {
        rows.sort();
        let expected: Vec<_> = possible.iter().filter_map(|contents| contents.get(&table)).collect();
        session.require(expected.contains(&&rows), "other-table", || {
            format!("{table} has {rows:?}, and none of {expected:?}")
        })?;
    }
    Ok(())
}
