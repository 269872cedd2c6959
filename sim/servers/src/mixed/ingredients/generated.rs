//! Generated schemas and statements on tables that all clients share, judged by the model of [`checkers::relational`].
//!
//! Each version of a schema has its model. A writer appends a version, and so learns which model it must continue. The writers of one
//! schema thus commit one after the other, while readers, the writers that lose a conflict, and those of a second schema run beside them.
//! The statements are drawn only then, because they must fit what the faults have left.

use sim_core::in_words;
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

/// The model names a schema after a client. All clients use those of the clients 0 and 1, which have these subjects.
const SCHEMAS: [Subject; 2] = [Subject::Generated, Subject::OtherGenerated];

static MODELLED: LazyLock<Vec<SqlState>> =
    LazyLock::new(|| SQLSTATES.iter().map(|code| SqlState::from_code(code).expect("a valid code")).collect());

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub enum Action {
    Write {
        seed: u32,
        #[serde(default)]
        is_in_other_schema: bool,
    },
    /// Reads all tables.
    Read,
}

pub struct Models {
    generators: RefCell<[Generator; 2]>,
    /// Each model, with the version that it continues.
    by_version: RefCell<BTreeMap<i64, (Database, Option<i64>)>>,
}

impl Default for Models {
    fn default() -> Self {
        Self { generators: RefCell::new([0, 1].map(Generator::new)), by_version: RefCell::default() }
    }
}

impl Models {
    /// Before the first version, the schema is empty.
    fn of(&self, version: Option<&i64>) -> Database {
        version.and_then(|version| Some(self.by_version.borrow().get(version)?.0.clone())).unwrap_or_default()
    }

    fn has_successor(&self, version: Option<i64>) -> bool {
        self.by_version.borrow().values().any(|(_, parent)| *parent == version)
    }
}

impl Ingredient for Action {
    type Generator = ();

    fn setup(_: &Mix<'_>) -> Vec<String> {
        SCHEMAS
            .map(Subject::setup)
            .into_iter()
            .chain([SHARED_PRELUDE.into()])
            .chain([0, 1].into_iter().flat_map(prelude))
            .collect()
    }

    fn draw((): &mut (), choices: &mut Choices) -> Self {
        if choices.percent(80) {
            Self::Write { seed: choices.0.draw() as u32, is_in_other_schema: choices.percent(30) }
        } else {
            Self::Read
        }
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
            Self::Write { seed, is_in_other_schema }
                if !SCHEMAS.iter().any(|subject| session.view().has_written(*subject as u64)) =>
            {
                write(session, is_in_other_schema.into(), seed).await
            }
            _ => {
                read(session, 0).await?;
                read(session, 1).await
            }
        }
    }
}

async fn write(session: &mut Session<'_, '_>, owner: usize, seed: u32) -> Result<(), Failure> {
    let models = &session.mix.ingredients.generated;
    let version = SCHEMAS[owner].renew(session).await?;
    let parent = SCHEMAS[owner].read(session).await?.into_iter().nth_back(1);
    let before = models.of(parent.as_ref());
    models.generators.borrow_mut()[owner].continue_from(before.clone());
    let (statements, _) = models.generators.borrow_mut()[owner].transaction(seed.into());

    session.query(&format!("SAVEPOINT drawn; SET LOCAL search_path = {}, public", schema(owner as u64))).await?;
    let mut transaction = before.begin();
    for statement in &statements {
        transaction = send(session, transaction, statement, owner as u64, parent).await?;
    }
    let (after, end) = match transaction.commit() {
        Ending::Commits(after) => (after, "SET LOCAL ROLE NONE; RESET timezone; RESET search_path; RELEASE drawn"),
        Ending::RollsBack | Ending::Fails(_) => (before, "ROLLBACK TO drawn"),
    };
    models.by_version.borrow_mut().insert(version, (after, parent));
    session.query(end).await.map(drop)
}

/// Sends a statement, unless the model leaves it undefined. Returns the transaction after it.
async fn send(
    session: &mut Session<'_, '_>,
    transaction: Transaction,
    statement: &Statement,
    owner: u64,
    parent: Option<i64>,
) -> Result<Transaction, Failure> {
    let Some(expected) = transaction.expect(statement) else { return Ok(transaction) };
    // Without its lock, or under an escalated one, a writer learns only at COMMIT that another one was faster. Privileges are those of
    // today at all levels, so it can meet that writer's REVOKE.
    let (models, has_one_snapshot) =
        (&session.mix.ingredients.generated, session.level() != Some(Level::ReadCommitted));
    let is_overtaken = || has_one_snapshot && models.has_successor(parent);
    let mut answer = Ok(Answer::default());
    for sql in statement.sql(owner) {
        answer = match session.send(Request::Query(&sql)).await {
            Ok(result) => Ok(answer_of(result)),
            Err(failure) if failure.state() == Some(SqlState::INSUFFICIENT_PRIVILEGE) && is_overtaken() => {
                return Err(failure);
            }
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

async fn read(session: &mut Session<'_, '_>, owner: usize) -> Result<(), Failure> {
    let models = &session.mix.ingredients.generated;
    let before = SCHEMAS[owner].read(session).await?;
    let mut tables = Vec::new();
    for table in models.of(before.last()).contents().into_keys() {
        let result = session.send(Request::Query(&format!("TABLE {}.{table}", schema(owner as u64)))).await;
        if let Some(state) = result.as_ref().err().and_then(Failure::state).filter(|state| MODELLED.contains(state)) {
            let may_be_dropped = state == SqlState::UNDEFINED_TABLE && session.level() == Some(Level::ReadCommitted);
            session.require(may_be_dropped, "needless-error", || format!("reading {table} fails with {state}"))?;
        }
        tables.push((table, result?.rows));
    }
    let versions = SCHEMAS[owner].since(session, &before).await?;
    let possible: Vec<_> = versions.iter().map(|version| models.of(Some(version)).contents()).collect();
    for (table, mut rows) in tables {
        rows.sort();
        let expected: Vec<_> = possible.iter().filter_map(|contents| contents.get(&table)).collect();
        session.require(expected.contains(&&rows), "other-table", || {
            in_words!("{table} has {rows:?}, and none of {expected:?}")
        })?;
    }
    Ok(())
}
