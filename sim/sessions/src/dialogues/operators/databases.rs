//! A session of the subject or the reference, and results in a form in which those of both can be compared.

use std::collections::BTreeMap;

use engine::Database;
use engine::database::Session;
use engine::sql::types::Value;
use engine::sql::{Failure, Output, Prepared, SqlState};
use engine::storage::Storage;

use crate::said::Wrong;

const DATA_ERRORS: [SqlState; 3] =
    [SqlState::NUMERIC_OUT_OF_RANGE, SqlState::DIVISION_BY_ZERO, SqlState::CARDINALITY_VIOLATION];

/// A value whose equality and order do not come from the engine.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Cell {
    Null,
    Integer(i64),
    Text(String),
}

impl Cell {
    pub fn of(value: &Value) -> Self {
        match value {
            Value::Null => Self::Null,
            Value::Integer(number) => Self::Integer(*number),
            other => Self::Text(other.to_string()),
        }
    }
}

#[derive(Debug, PartialEq, Eq)]
pub enum Answer {
    Rows(Vec<Vec<Cell>>),
    /// Which of several such errors comes first is not defined.
    DataError,
}

pub struct Statement {
    pub sql: String,
    prepared: Prepared,
}

pub struct Side<S: Storage> {
    session: Session<S>,
    /// The rank of each value of the scale. It is empty if the tables hold ranks.
    pub ranks: BTreeMap<Cell, i64>,
}

impl<S: Storage> Side<S> {
    pub fn of(database: &Database<S>) -> Self {
        Self { session: database.session(), ranks: BTreeMap::new() }
    }

    pub fn execute(&mut self, sql: &str) -> Result<(), Wrong> {
        self.session.execute(sql).map(drop).map_err(|failure| unexpected(sql, &failure))
    }

    pub fn prepare(&self, sql: String) -> Result<Statement, Wrong> {
        let prepared = self.session.prepare(&sql).map_err(|failure| unexpected(&sql, &failure))?;
        Ok(Statement { sql, prepared })
    }

    pub fn run(&mut self, statement: &Statement, parameters: &[Value]) -> Result<Vec<Vec<Value>>, Wrong> {
        match self.session.run(&statement.prepared, parameters) {
            Ok(Output::Select { rows, .. }) => Ok(rows),
            Ok(_) => Ok(Vec::new()),
            Err(failure) => Err(unexpected(&statement.sql, &failure)),
        }
    }

    /// In the columns `a`, `b` and `c`, also with a digit, the answer has ranks.
    pub fn ask(&mut self, query: &Statement, argument: i64) -> Result<Answer, Wrong> {
        let parameter = query.sql.contains("$1").then_some(Value::Integer(argument));
        let (columns, rows) = match self.session.run(&query.prepared, parameter.as_slice()) {
            Ok(Output::Select { columns, rows } | Output::Returning { columns, rows, .. }) => (columns, rows),
            Ok(other) => unreachable!("a query has returned {other:?}"),
            Err(Failure::Sql(error)) if DATA_ERRORS.contains(&error.state) => {
                return Ok(Answer::DataError);
            }
            Err(failure) => return Err(unexpected(&query.sql, &failure)),
        };
        let has_scale =
            |name: &str| !self.ranks.is_empty() && matches!(name.trim_end_matches(char::is_numeric), "a" | "b" | "c");
        let are_ranked: Vec<bool> = columns.iter().map(|column| has_scale(&column.name)).collect();
        let cell = |(value, &is_ranked): (&Value, &bool)| if is_ranked { self.rank(value) } else { Cell::of(value) };
        Ok(Answer::Rows(rows.iter().map(|row| row.iter().zip(&are_ranked).map(cell).collect()).collect()))
    }

    fn rank(&self, value: &Value) -> Cell {
        match self.ranks.get(&Cell::of(value)) {
            Some(&rank) => Cell::Integer(rank),
            None if matches!(value, Value::Null) => Cell::Null,
            None => Cell::Text(format!("{value}, which no table has")),
        }
    }
}

pub fn unexpected(sql: &str, failure: &Failure) -> Wrong {
    Wrong { message: format!("a valid statement has failed: {failure}"), evidence: vec![sql.to_owned()] }
}
