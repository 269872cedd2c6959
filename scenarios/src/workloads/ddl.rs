//! `ddl`: the table `registers` gets and loses an index, a column and a view, and is truncated and filled again, while
//! transactions read and write its rows.
//!
//! No row may be lost. An index must find every row and no other, even if it was built beside the writers. A new column must hold
//! its default.

use checkers::transactions::Level;
use engine::sql::types::Value;
use engine::sql::{Output, SqlState};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::session::{Ended, Finish, Session, Stop};
use super::{Ddl, Definition, Operation, key, rows, undeclared};
use crate::client::Client;
use crate::draw::{Choices, DrawnData};
use crate::judge::{CheckResult, Run};
use crate::shown::Shown as _;

macro_rules! declaration {
    ($($before:tt)*) => { collect! { $($before)* {
        /// Rows of a table whose columns, indexes and views change.
        Ddl = "ddl" {
            /// How many keys there are. They count from 0.
            keys: u32 = numbers of "key",
        }

        /// Changes the schema.
        Alter {
            change: ddl::SchemaChange,
            /// The key of a row that the same transaction writes, if any.
            with: Option<u32>,
            /// Whether that transaction is rolled back.
            undo: bool,
        }
        /// Reads a row by its key and in a second way.
        ReadThrough {
            key: u32,
            way: ddl::Way,
        }
    } } };
}
pub(super) use declaration;

/// A change of the schema. It fails if the object that it creates exists, or the one that it drops does not.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum SchemaChange {
    /// Creates an index on the values.
    CreateIndex,
    DropIndex,
    /// Adds a column with a default.
    AddColumn,
    DropColumn,
    CreateView,
    DropView,
    /// Copies the rows to a new table, truncates their own, copies them back, and drops the new table.
    Reload,
    /// Creates the index on the values in steps.
    CreateIndexConcurrently,
    /// The same with UNIQUE.
    CreateUniqueIndexConcurrently,
    /// Creates an index on an expression over the even values. It has the name of the one on the values.
    CreatePartialIndex,
    CreatePartialIndexConcurrently,
}

/// A way to read a row.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Way {
    /// By its value, which may have an index.
    Value,
    /// By its key, with the column that may exist.
    Column,
    /// Through the view that may exist.
    View,
    /// With all other rows, by ranges that the indexes cover.
    Ranges,
}

/// The default of the new column.
const DEFAULT: i64 = 7;

const BY_VALUE: &str = "SELECT k FROM registers WHERE v = $1";
const ALL: &str = "SELECT k, v FROM registers";
/// Queries for the values that are multiples of a number.
const RANGES: [(&str, i64); 2] = [
    ("SELECT k, v FROM registers WHERE v BETWEEN 0 AND 4000000000000000000", 1),
    ("SELECT k, v FROM registers WHERE v / 2 BETWEEN 0 AND 2000000000000000000 AND v % 2 = 0", 2),
];
const COLUMN: &str = "SELECT extra FROM registers WHERE k = $1";
const VIEW: &str = "SELECT v FROM seen WHERE k = $1";

impl Definition for Ddl {
    fn weight() -> u64 {
        2
    }

    fn draw(drawn: &DrawnData) -> Self {
        Self { keys: drawn.count }
    }

    fn describe(&self) -> String {
        format!("{} rows, while their table changes", self.keys)
    }

    fn rows(&self) -> u32 {
        self.keys
    }

    fn draw_operation(&self, choices: &mut Choices<'_>) -> Operation {
        let kind = choices.kind;
        match kind {
            0 => Operation::OnRows { operations: rows::draw_puts(choices, self.keys), back: None },
            1 => {
                let mut operations = rows::draw_puts(choices, self.keys);
                operations.extend(rows::draw_gets(choices, self.keys));
                Operation::OnRows { operations, back: None }
            }
            2 => {
                let change = choices.choose(&[
                    SchemaChange::CreateIndex,
                    SchemaChange::DropIndex,
                    SchemaChange::AddColumn,
                    SchemaChange::DropColumn,
                    SchemaChange::CreateView,
                    SchemaChange::DropView,
                    SchemaChange::Reload,
                    SchemaChange::CreateIndexConcurrently,
                    SchemaChange::CreateUniqueIndexConcurrently,
                    SchemaChange::CreatePartialIndex,
                    SchemaChange::CreatePartialIndexConcurrently,
                    // Five changes create the index, and each of them needs it gone.
                    SchemaChange::DropIndex,
                    SchemaChange::DropIndex,
                ]);
                let key = choices.row(self.keys);
                Operation::Alter { change, with: choices.percent(40).then_some(key), undo: choices.percent(10) }
            }
            _ => {
                let way = choices.choose(&[Way::Value, Way::Value, Way::Column, Way::View, Way::Ranges]);
                Operation::ReadThrough { key: choices.row(self.keys), way }
            }
        }
    }

    fn shares(operation: &Operation) -> bool {
        matches!(operation, Operation::OnRows { .. })
    }

    fn name(operation: &Operation) -> &'static str {
        match operation {
            Operation::Alter { .. } => "alter",
            Operation::ReadThrough { .. } => "read through",
            other => undeclared(other),
        }
    }

    fn text(operation: &Operation) -> String {
        match operation {
            Operation::Alter { change, with, undo } => {
                let change = match change {
                    SchemaChange::CreateIndex => "create the index",
                    SchemaChange::DropIndex => "drop the index",
                    SchemaChange::AddColumn => "add the column",
                    SchemaChange::DropColumn => "drop the column",
                    SchemaChange::CreateView => "create the view",
                    SchemaChange::DropView => "drop the view",
                    SchemaChange::Reload => "truncate and refill the table",
                    SchemaChange::CreateIndexConcurrently => "create the index concurrently",
                    SchemaChange::CreateUniqueIndexConcurrently => "create the unique index concurrently",
                    SchemaChange::CreatePartialIndex => "create the partial index",
                    SchemaChange::CreatePartialIndexConcurrently => "create the partial index concurrently",
                };
                let write = with.map_or(String::new(), |key| format!(" and write row {key}"));
                let undo = if *undo { ", and undo it" } else { "" };
                format!("{change}{write}{undo}")
            }
            Operation::ReadThrough { key, way } => {
                let way = match way {
                    Way::Value => "find it by its value",
                    Way::Column => "read its new column",
                    Way::View => "read it through the view",
                    Way::Ranges => "find all rows by ranges of values",
                };
                format!("read row {key} and {way}")
            }
            other => undeclared(other),
        }
    }

    fn for_each_number_mut(operation: &mut Operation, f: &mut dyn FnMut(usize, &mut u32)) {
        match operation {
            Operation::Alter { with, .. } => with.iter_mut().for_each(|key| f(0, key)),
            Operation::ReadThrough { key, .. } => f(0, key),
            other => undeclared(other),
        }
    }

    async fn perform<C: Client>(&self, session: &mut Session<'_, C>, operation: &Operation, oldest: u64) -> Ended {
        if let Operation::OnRows { .. } = operation {
            return rows::perform(session, operation, "BEGIN ISOLATION LEVEL SNAPSHOT", oldest).await;
        }
        session.invoke(operation.name());
        let hashes = self.keys % 3 == 2;
        let result = match *operation {
            Operation::Alter { change, with: None, undo: false } if change != SchemaChange::Reload => {
                let (sql, accepted) = statement(change, hashes);
                match session.attempt_alone(sql, &[], accepted).await {
                    Ok(done) => changed(session, sql, done),
                    Err(stop) => Err(stop),
                }
            }
            Operation::Alter { change, with, undo } => {
                let (sql, accepted) = statement(change, hashes);
                let body = async |session: &mut Session<'_, C>| {
                    if let Some(key) = with {
                        rows::put(session, key).await?;
                    }
                    let done = if change == SchemaChange::Reload {
                        Ok(reload(session, sql).await?)
                    } else {
                        session.attempt_to(sql, &[], accepted).await?
                    };
                    if done.is_err() && with.is_none() {
                        session.forget_snapshot();
                    }
                    // After a refused change, the transaction can only be rolled back.
                    if undo || done.is_err() {
                        session.forget_writes();
                        return Ok(Finish::Rollback);
                    }
                    changed(session, sql, done)?;
                    // This change leaves the table alone, so REINDEX itself has to stop the writers.
                    if change == SchemaChange::DropView {
                        session.execute("REINDEX TABLE registers", &[]).await?;
                    }
                    if let Some(key) = with {
                        // The transaction must see its own write under the new schema too.
                        rows::get(session, key).await?;
                    }
                    Ok(Finish::Commit)
                };
                // A copy of the rows is only complete if no write commits between its snapshot and its commit.
                let begin = if change == SchemaChange::Reload { "BEGIN ISOLATION LEVEL SERIALIZABLE" } else { "BEGIN" };
                session.transaction(begin, body).await
            }
            Operation::ReadThrough { key, way } => {
                let body = async |session: &mut Session<'_, C>| {
                    let value = rows::get(session, key).await?;
                    through(session, key, value, way).await?;
                    Ok(Finish::Commit)
                };
                session.transaction("BEGIN READ ONLY", body).await
            }
            ref other => undeclared(other),
        };
        session.complete(result)
    }

    fn compare_all(&self) -> Option<Operation> {
        Some(Operation::ReadThrough { key: 0, way: Way::Value })
    }

    fn judge(&self, run: &Run<'_>) -> Vec<CheckResult> {
        vec![run.isolation("isolation", Level::StrongSnapshotIsolation, true), run.rules()]
    }
}

/// Returns the statement of a change, and the errors that it may return because of other changes. With `hashes`, most indexes
/// are hash indexes.
fn statement(change: SchemaChange, hashes: bool) -> (&'static str, &'static [SqlState]) {
    match change {
        SchemaChange::CreateIndex if hashes => {
            ("CREATE INDEX by_value ON registers USING hash (v)", &[SqlState::DUPLICATE_TABLE])
        }
        SchemaChange::CreateIndexConcurrently if hashes => {
            ("CREATE INDEX CONCURRENTLY by_value ON registers USING hash (v)", &[SqlState::DUPLICATE_TABLE])
        }
        SchemaChange::CreatePartialIndex if hashes => {
            ("CREATE INDEX by_value ON registers USING hash ((v / 2)) WHERE v % 2 = 0", &[SqlState::DUPLICATE_TABLE])
        }
        SchemaChange::CreateIndex => ("CREATE INDEX by_value ON registers (v)", &[SqlState::DUPLICATE_TABLE]),
        SchemaChange::CreateIndexConcurrently => {
            ("CREATE INDEX CONCURRENTLY by_value ON registers (v)", &[SqlState::DUPLICATE_TABLE])
        }
        SchemaChange::CreateUniqueIndexConcurrently => {
            ("CREATE UNIQUE INDEX CONCURRENTLY by_value ON registers (v)", &[SqlState::DUPLICATE_TABLE])
        }
        SchemaChange::CreatePartialIndex => {
            ("CREATE INDEX by_value ON registers ((v / 2)) WHERE v % 2 = 0", &[SqlState::DUPLICATE_TABLE])
        }
        SchemaChange::CreatePartialIndexConcurrently => {
            ("CREATE INDEX CONCURRENTLY by_value ON registers ((v / 2)) WHERE v % 2 = 0", &[SqlState::DUPLICATE_TABLE])
        }
        SchemaChange::DropIndex => ("DROP INDEX by_value", &[SqlState::UNDEFINED_OBJECT]),
        SchemaChange::AddColumn => {
            ("ALTER TABLE registers ADD COLUMN extra INTEGER NOT NULL DEFAULT 7", &[SqlState::DUPLICATE_COLUMN])
        }
        SchemaChange::DropColumn => ("ALTER TABLE registers DROP COLUMN extra", &[SqlState::UNDEFINED_COLUMN]),
        SchemaChange::CreateView => ("CREATE VIEW seen AS SELECT k, v FROM registers", &[SqlState::DUPLICATE_TABLE]),
        SchemaChange::DropView => ("DROP VIEW seen", &[SqlState::UNDEFINED_TABLE]),
        SchemaChange::Reload => ("TRUNCATE registers", &[]),
    }
}

/// Keeps the rows in another table while `truncate` runs, and returns its output.
async fn reload<C: Client>(session: &mut Session<'_, C>, truncate: &str) -> Result<Output, Stop> {
    session.execute("CREATE TABLE spare AS SELECT k, v FROM registers", &[]).await?;
    let output = session.execute(truncate, &[]).await?;
    session.execute("INSERT INTO registers (k, v) TABLE spare", &[]).await?;
    session.execute("DROP TABLE spare", &[]).await?;
    Ok(output)
}

fn changed<C: Client>(session: &mut Session<'_, C>, sql: &str, done: Result<Output, SqlState>) -> Result<(), Stop> {
    match done {
        Ok(
            Output::CreateIndex
            | Output::DropIndex
            | Output::AlterTable
            | Output::CreateView
            | Output::DropView
            | Output::Truncate,
        )
        | Err(_) => Ok(()),
        Ok(other) => Err(session.surprise(sql, format!("a change of the schema returned {}", other.shown()))),
    }
}

/// Reads a row in a second way, and compares the result with its value.
async fn through<C: Client>(session: &mut Session<'_, C>, k: u32, value: Option<i64>, way: Way) -> Result<(), Stop> {
    let (sql, param, expected) = match (way, value) {
        (Way::Ranges, _) => return compare_ranges(session).await,
        (Way::Value, Some(value)) => (BY_VALUE, Value::Integer(value), Some(i64::from(k))),
        (Way::Value, None) => return Ok(()),
        (Way::Column, _) => (COLUMN, key(k), value.map(|_| DEFAULT)),
        (Way::View, _) => (VIEW, key(k), value),
    };
    let accepted = match way {
        Way::Value | Way::Ranges => &[][..],
        Way::Column => &[SqlState::UNDEFINED_COLUMN],
        Way::View => &[SqlState::UNDEFINED_TABLE],
    };
    let rows = match session.attempt_to(sql, &[param], accepted).await? {
        Ok(Output::Select { rows, .. }) => rows,
        Ok(other) => return Err(session.surprise(sql, format!("a query returned {}", other.shown()))),
        // The column or the view does not exist in this snapshot.
        Err(_) => return Ok(()),
    };
    let expected: Vec<Vec<Value>> = expected.into_iter().map(|value| vec![Value::Integer(value)]).collect();
    session.compare(rows == expected, "schema-disagrees", || {
        format!("row {k} holds {}; {sql:?} gave {}, not {}", value.shown(), rows.shown(), expected.shown())
    });
    Ok(())
}

/// Compares ranges of values with all rows. An index that has missed a write lacks a row, or has one twice.
async fn compare_ranges<C: Client>(session: &mut Session<'_, C>) -> Result<(), Stop> {
    let all = session.query(ALL, &[]).await?;
    for (sql, factor) in RANGES {
        let is_meant = |row: &&Vec<Value>| matches!(row[..], [_, Value::Integer(v)] if v >= 0 && v % factor == 0);
        let expected: Vec<Vec<Value>> = all.iter().filter(is_meant).cloned().collect();
        let rows = session.query(sql, &[]).await?;
        let agrees = rows.len() == expected.len() && expected.iter().all(|row| rows.contains(row));
        session
            .compare(agrees, "schema-disagrees", || format!("{sql:?} gave {}, not {}", rows.shown(), expected.shown()));
    }
    Ok(())
}
