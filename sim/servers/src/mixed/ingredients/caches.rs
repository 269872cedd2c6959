//! Queries with constant texts, while the objects behind them change.
//!
//! Plans, prepared statements, routines and results are all cached. Each object returns its own version, so a stale one shows.

use serde::{Deserialize, Serialize};
use sim_core::in_words;

use super::{Ingredient, Place};
use crate::mixed::session::{Session, first_column};
use crate::mixed::versions::Subject;
use crate::mixed::work::Choices;
use crate::mixed::{Failure, Mix, Request};

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub enum Action {
    Change(Change),
    Query { object: Object, is_prepared: bool },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub enum Change {
    ReplaceView,
    ReplaceFunction,
    Refresh,
    Update,
    Truncate,
    Recreate,
    Rename,
    ReplaceColumn,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub enum Object {
    View,
    Function,
    MaterializedView,
    Table,
    TableInSubquery,
    TableInRoutine,
}

const OBJECTS: [Object; 6] = [
    Object::View,
    Object::Function,
    Object::MaterializedView,
    Object::Table,
    Object::TableInSubquery,
    Object::TableInRoutine,
];

const CHANGES: [Change; 8] = [
    Change::ReplaceView,
    Change::ReplaceFunction,
    Change::Refresh,
    Change::Update,
    Change::Truncate,
    Change::Recreate,
    Change::Rename,
    Change::ReplaceColumn,
];

impl Change {
    fn subject(self) -> Subject {
        match self {
            Self::ReplaceView => Subject::View,
            Self::ReplaceFunction => Subject::Function,
            Self::Refresh => Subject::MaterializedView,
            Self::Update | Self::Truncate | Self::Recreate | Self::Rename | Self::ReplaceColumn => Subject::Table,
        }
    }

    fn sql(self, version: i64) -> String {
        match self {
            Self::ReplaceView => format!("CREATE OR REPLACE VIEW cached_view AS SELECT {version} AS v FROM one_row"),
            Self::ReplaceFunction => {
                format!("CREATE OR REPLACE FUNCTION cached_function() RETURNS int IMMUTABLE RETURN {version}")
            }
            Self::Refresh => format!("UPDATE refreshed SET v = {version}; REFRESH MATERIALIZED VIEW cached_copy"),
            Self::Update => format!("UPDATE cached SET v = {version}"),
            Self::Truncate => format!("TRUNCATE cached; INSERT INTO cached VALUES ({version})"),
            Self::Recreate => format!("DROP TABLE IF EXISTS cached; CREATE TABLE cached AS SELECT {version} AS v"),
            Self::Rename => format!(
                "DROP TABLE IF EXISTS renamed; ALTER TABLE cached RENAME TO renamed; \
                 CREATE TABLE cached AS SELECT {version} AS v"
            ),
            Self::ReplaceColumn => format!("ALTER TABLE cached DROP v, ADD v int DEFAULT {version}"),
        }
    }
}

impl Object {
    fn query(self) -> (Subject, &'static str) {
        match self {
            Self::View => (Subject::View, "SELECT v FROM cached_view"),
            Self::Function => (Subject::Function, "SELECT cached_function() FROM one_row"),
            Self::MaterializedView => (Subject::MaterializedView, "SELECT v FROM cached_copy"),
            Self::Table => (Subject::Table, "SELECT v FROM cached"),
            Self::TableInSubquery => (Subject::Table, "SELECT (SELECT v FROM cached) FROM one_row"),
            Self::TableInRoutine => (Subject::Table, "SELECT read_cached()"),
        }
    }
}

impl Ingredient for Action {
    type Generator = ();

    fn setup(_: &Mix<'_>) -> Vec<String> {
        let objects = [
            "CREATE TABLE one_row AS SELECT 1 AS one".into(),
            "CREATE TABLE refreshed AS SELECT 0 AS v; CREATE MATERIALIZED VIEW cached_copy AS TABLE refreshed".into(),
            Change::ReplaceView.sql(0),
            Change::ReplaceFunction.sql(0),
            Change::Recreate.sql(0),
            "CREATE FUNCTION read_cached() RETURNS int LANGUAGE plpgsql AS 'BEGIN RETURN (TABLE cached); END'".into(),
        ];
        let subjects = [Subject::View, Subject::Function, Subject::MaterializedView, Subject::Table];
        subjects.map(Subject::setup).into_iter().chain(objects).collect()
    }

    fn draw((): &mut (), choices: &mut Choices) -> Self {
        match choices.below(10) {
            // All other changes outdate every cached result.
            0 => Self::Change(Change::Update),
            1..3 => Self::Change(choices.choose(&CHANGES)),
            _ => Self::Query { object: choices.choose(&OBJECTS), is_prepared: choices.percent(50) },
        }
    }

    fn audit() -> Vec<Self> {
        OBJECTS.map(|object| Self::Query { object, is_prepared: false }).to_vec()
    }

    fn place(&self) -> Place {
        if matches!(self, Self::Change(_)) { Place::Inside } else { Place::Anywhere }
    }

    async fn perform(&self, session: &mut Session<'_, '_>) -> Result<(), Failure> {
        match *self {
            Self::Change(change) => {
                let version = change.subject().renew(session).await?;
                session.query(&change.sql(version)).await.map(drop)
            }
            Self::Query { object, is_prepared } => {
                let (subject, sql) = object.query();
                let before = subject.read(session).await?;
                let request = if is_prepared { Request::Prepared(sql, &[]) } else { Request::Query(sql) };
                let found = first_column(session.send(request).await?);
                let possible = subject.since(session, &before).await?;
                let is_current = possible.iter().any(|version| found == [version.to_string()]);
                session
                    .require(is_current, "stale", || in_words!("{request} returns {found:?}, and none of {possible:?}"))
            }
        }
    }
}
