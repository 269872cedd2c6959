//! Runs statements in SQLite, in memory.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

use engine::sql::types::Value;
use rusqlite::config::DbConfig;
use rusqlite::types::ValueRef;
use rusqlite::{Connection, ErrorCode};

use super::answer::Answer;

/// A statement is interrupted after this many turns of [`TURN`] instructions of SQLite's virtual machine.
const MAX_TURNS: u32 = 400;
const TURN: i32 = 10_000;

pub type TableRows<'a> = (&'a str, &'a [Vec<Value>]);

pub struct Sqlite {
    connection: Connection,
    /// The turns of the current statement.
    turns: Arc<AtomicU32>,
}

impl Sqlite {
    pub fn new() -> anyhow::Result<Self> {
        let mut connection = Connection::open_in_memory()?;
        // LIKE is case-sensitive in the engine.
        connection.execute_batch("PRAGMA case_sensitive_like = ON")?;
        connection.execute_batch("PRAGMA foreign_keys = ON")?;
        // Otherwise, renaming a table fails because of unrelated views that have a join in parentheses.
        connection.execute_batch("PRAGMA legacy_alter_table = ON")?;
        let turns = Arc::new(AtomicU32::new(0));
        let counted = Arc::clone(&turns);
        connection.progress_handler(TURN, Some(move || counted.fetch_add(1, Ordering::Relaxed) > MAX_TURNS))?;
        Ok(Self { connection, turns })
    }

    pub fn run(&self, sql: &str) -> Answer {
        self.turns.store(0, Ordering::Relaxed);
        self.execute(sql).unwrap_or_else(|error| failure(&error))
    }

    fn execute(&self, sql: &str) -> rusqlite::Result<Answer> {
        let mut statement = self.connection.prepare(sql)?;
        let width = statement.column_count();
        if width == 0 {
            let count = statement.execute([])?;
            let writes = ["INSERT", "UPDATE", "DELETE"].iter().any(|kind| sql.starts_with(kind));
            return Ok(if writes { Answer::Count(count as u64) } else { Answer::Done });
        }
        let mut found = statement.query([])?;
        let mut rows = Vec::new();
        while let Some(row) = found.next()? {
            let mut values = Vec::with_capacity(width);
            for column in 0..width {
                values.push(match row.get_ref(column)? {
                    ValueRef::Null => Value::Null,
                    ValueRef::Integer(n) => Value::Integer(n),
                    ValueRef::Real(x) => Value::Float(x),
                    ValueRef::Text(text) | ValueRef::Blob(text) => Value::from(&*String::from_utf8_lossy(text)),
                });
            }
            rows.push(values);
        }
        Ok(Answer::Rows { types: Vec::new(), rows })
    }

    /// Whether a transaction is open. SQLite ends it by itself when a write is interrupted.
    pub fn is_open(&self) -> bool {
        !self.connection.is_autocommit()
    }

    /// Whether a row violates a foreign key, by SQLite's own check.
    pub fn has_orphans(&self) -> bool {
        matches!(self.run("PRAGMA foreign_key_check"), Answer::Rows { rows, .. } if !rows.is_empty())
    }

    /// Replaces the rows of the tables.
    pub fn replace(&self, tables: Vec<TableRows<'_>>) -> anyhow::Result<()> {
        // The rows are consistent as a whole, but not while they are replaced. Unlike this option, the pragma does
        // nothing in a transaction.
        self.connection.set_db_config(DbConfig::SQLITE_DBCONFIG_ENABLE_FKEY, false)?;
        for (table, rows) in tables {
            self.replace_rows(table, rows)?;
        }
        self.connection.set_db_config(DbConfig::SQLITE_DBCONFIG_ENABLE_FKEY, true)?;
        Ok(())
    }

    fn replace_rows(&self, table: &str, rows: &[Vec<Value>]) -> anyhow::Result<()> {
        self.connection.execute(&format!("DELETE FROM {table}"), [])?;
        for row in rows {
            let marks = vec!["?"; row.len()].join(", ");
            let values = row.iter().map(|value| match value {
                Value::Null => rusqlite::types::Value::Null,
                Value::Boolean(b) => rusqlite::types::Value::Integer((*b).into()),
                Value::Integer(n) => rusqlite::types::Value::Integer(*n),
                Value::Float(x) => rusqlite::types::Value::Real(*x),
                text => rusqlite::types::Value::Text(text.to_string()),
            });
            self.connection
                .execute(&format!("INSERT INTO {table} VALUES ({marks})"), rusqlite::params_from_iter(values))?;
        }
        Ok(())
    }
}

/// Converts an error to the SQLSTATE that the engine uses for it, if there is one.
fn failure(error: &rusqlite::Error) -> Answer {
    let message = error.to_string();
    let state = match error.sqlite_error_code() {
        Some(ErrorCode::OperationInterrupted) => "57014",
        Some(ErrorCode::ConstraintViolation) if message.starts_with("UNIQUE") => "23505",
        Some(ErrorCode::ConstraintViolation) if message.starts_with("NOT NULL") => "23502",
        Some(ErrorCode::ConstraintViolation) if message.starts_with("CHECK") => "23514",
        Some(ErrorCode::ConstraintViolation) if message.starts_with("FOREIGN KEY") => "23503",
        _ if message.contains("ON CONFLICT clause does not match") => "42P10",
        _ if message.contains("no such savepoint") => "3B001",
        _ if message.contains("nested too deep") => "54001",
        _ => "SQLite",
    };
    Answer::Error { state: state.to_string(), message }
}
