//! Hands the rows of COPY FROM STDIN to the engine, as the parameters of `COPY table FROM PARAMETERS`.
//!
//! To the client, a COPY is one statement. Several statements bound the memory, and serve wherever nobody can tell the
//! difference: unless a trigger or a constraint acts at the end of each statement.

use engine::sql::client::CopyTable;
use engine::sql::memory::Reservation;
use engine::sql::types::Value;
use engine::sql::{Output, SqlState};

use super::statement::{joined, name_of};
use crate::client::Statement;
use crate::failure::Failure;
use crate::report::Report;
use crate::rows;
use crate::session::Session;
use crate::stream::size_of_rows;

knob! {
    /// A batch is sent when it has more values than this.
    BATCH_VALUES = "postgres.copy_batch", 5_000, at least 1
}

const ACTS_AT_THE_END: &str = r#"SELECT pg_catalog."acts at the end"($1)"#;

pub struct Batch {
    table: String,
    /// The names of the columns that each row has, and their types.
    pub names: Vec<String>,
    pub oids: Vec<u32>,
    /// The line number of the next row.
    pub next_line: i64,
    statement: Statement,
    /// The line number of the first row that waits, and then the values of all that wait.
    params: Vec<Value>,
    memory: Reservation,
    /// Whether all rows must go into one statement.
    is_whole: bool,
    /// The rows that were written. A trigger can skip some.
    inserted: usize,
}

impl Batch {
    pub async fn new(table: &CopyTable, session: &mut Session) -> Result<Self, Failure> {
        let (name, columns) = (name_of(table), &table.columns);
        let list = if columns.is_empty() { String::new() } else { format!("({})", joined(columns, ", ")) };
        let sql = format!("COPY {name} {list} FROM PARAMETERS");
        let answer = session.run(&Statement::parse(&format!("EXPLAIN (TYPES) {sql}"))?, &[], false).await?;
        let (_, described) = rows::table(&answer).unwrap_or_default();
        let described = described.iter().map(|row| match &row[..] {
            [_, name, _, Value::Integer(oid)] => (name.to_string(), *oid as u32),
            other => unreachable!("{other:?} is no row of EXPLAIN (TYPES)"),
        });
        let (names, oids) = described.unzip();
        let answer = session.run(&Statement::parse(ACTS_AT_THE_END)?, &[name.as_str().into()], false).await?;
        Ok(Self {
            table: name.replace('"', ""),
            names,
            oids,
            next_line: 1,
            statement: Statement::parse(&sql)?,
            params: Vec::new(),
            memory: session.port.reservation(),
            is_whole: rows::table(&answer).is_some_and(|(_, rows)| rows[0][0] == Value::Boolean(true)),
            inserted: 0,
        })
    }

    /// Adds the line to an error in the form of the next row.
    pub fn at_next_line(&self, failure: Failure) -> Failure {
        match failure {
            Failure::Report(report) => {
                report.with_context(format!("COPY {}, line {}", self.table, self.next_line)).into()
            }
            other => other,
        }
    }

    pub async fn add(&mut self, mut row: Vec<Value>, session: &mut Session) -> Result<(), Failure> {
        if row.len() != self.names.len() {
            let (line, width) = (self.next_line, self.names.len());
            let message = format!("row {line} of the data has {} values for {width} columns", row.len());
            return Err(self.at_next_line(Report::error(SqlState::BAD_COPY_FORMAT, message).into()));
        }
        if self.params.len() > BATCH_VALUES.get() && !self.is_whole {
            self.send(session).await?;
        }
        if row.is_empty() {
            row.push(Value::Null);
        }
        self.begin();
        // The request to the node has a copy.
        self.memory.add(2 * size_of_rows(std::slice::from_ref(&row)))?;
        self.params.append(&mut row);
        self.next_line += 1;
        Ok(())
    }

    /// Sends the last rows, and returns how many were written in all. Statement triggers fire even if there are none.
    pub async fn finish(mut self, session: &mut Session) -> Result<usize, Failure> {
        self.begin();
        self.send(session).await?;
        Ok(self.inserted)
    }

    fn begin(&mut self) {
        if self.params.is_empty() {
            self.params.push(Value::Integer(self.next_line));
        }
    }

    async fn send(&mut self, session: &mut Session) -> Result<(), Failure> {
        if let Output::Insert { count } = &*session.run(&self.statement, &self.params, false).await? {
            self.inserted += *count as usize;
        }
        self.params.clear();
        self.memory.clear();
        Ok(())
    }
}
