//! Collects the messages of the server into the result of a statement.

use engine::sql::types::{Column, DataType, Value};
use engine::sql::{Error, Output, Write};
use engine_postgres::message::{Backend, CancelKey, ColumnDescription, Status};

use super::batch::End;

/// The tags of statements that a [batch](super::batch) adds to the one that it is about.
const AUXILIARY: [&str; 5] = ["PREPARE", "DEALLOCATE", "DECLARE CURSOR", "CLOSE CURSOR", "MOVE"];

#[derive(Default)]
pub struct Answer {
    /// `None` if the statement returns no rows.
    columns: Option<Vec<ColumnDescription>>,
    rows: Vec<Vec<Value>>,
    /// How many rows have come since the last portion ended.
    portion: u64,
    /// The tag of the statement, without the numbers, and its last number.
    tag: Option<(String, u64)>,
    completions: usize,
    pub error: Option<Error>,
    /// Whether the error has ended the connection.
    pub is_fatal: bool,
    pub status: Option<Status>,
    pub key: Option<CancelKey>,
}

impl Answer {
    pub fn is_whole(&self, end: End) -> bool {
        self.is_fatal
            || self.status.is_some()
            || matches!(end, End::Flushed(count) if self.completions == count || self.error.is_some())
    }

    /// Takes the next message. An error says how it breaks the protocol.
    pub fn take(&mut self, message: Backend) -> Result<(), String> {
        match message {
            Backend::Error(fields) => {
                self.is_fatal = fields.get(b'S') == Some("FATAL");
                let error = fields.to_error().ok_or_else(|| format!("the error {fields:?} has no SQLSTATE"))?;
                if self.error.replace(error).is_some() && !self.is_fatal {
                    return Err("a second error before the next Sync".to_owned());
                }
            }
            Backend::ReadyForQuery(status) => self.status = Some(status),
            Backend::KeyData(key) => self.key = Some(key),
            Backend::Notice(_) | Backend::ParameterStatus { .. } => {}
            message if self.error.is_some() => return Err(format!("{message:?} comes after an error")),
            Backend::RowDescription(columns) => self.columns = Some(columns),
            Backend::DataRow(row) => {
                let columns = self.columns.as_ref().ok_or("a row comes without a description")?;
                self.rows.push(row.decode(columns).map_err(|error| format!("a row does not decode: {error}"))?);
                self.portion += 1;
            }
            Backend::PortalSuspended => self.portion = 0,
            Backend::CommandComplete(tag) => self.complete(&tag)?,
            // The other messages only confirm those of the client.
            _ => {}
        }
        Ok(())
    }

    fn complete(&mut self, tag: &str) -> Result<(), String> {
        let name = tag.trim_end_matches(|c: char| c == ' ' || c.is_ascii_digit());
        let count = tag.rsplit(' ').next().and_then(|count| count.parse().ok()).unwrap_or(0);
        let sent = std::mem::take(&mut self.portion);
        if (name == "FETCH" || name == "SELECT" && self.columns.is_some()) && count != sent {
            return Err(format!("the tag {tag} follows {sent} rows"));
        }
        self.completions += 1;
        if !AUXILIARY.contains(&name) {
            self.tag = Some((name.to_owned(), count));
        }
        Ok(())
    }

    /// The answer to a Sync that stands for COMMIT.
    pub fn committed(self) -> Self {
        Self { tag: Some(("COMMIT".to_owned(), 0)), ..self }
    }

    /// The output of the statement, as the node has it. `None` if no statement is complete.
    pub fn into_output(self) -> Option<Output> {
        let ((tag, count), rows) = (self.tag?, self.rows);
        let column = |column: ColumnDescription| Column { datatype: DataType::of_oid(column.oid), name: column.name };
        let columns: Option<Vec<Column>> = self.columns.map(|columns| columns.into_iter().map(column).collect());
        Some(match (tag.as_str(), columns) {
            ("EXPLAIN", _) => Output::Explain { text: rows.iter().map(|row| row[0].to_string() + "\n").collect() },
            ("INSERT", Some(columns)) => Output::Returning { write: Write::Insert, count, columns, rows },
            ("UPDATE", Some(columns)) => Output::Returning { write: Write::Update, count, columns, rows },
            ("DELETE", Some(columns)) => Output::Returning { write: Write::Delete, count, columns, rows },
            (_, Some(columns)) => Output::Select { columns, rows },
            ("INSERT" | "COPY", _) => Output::Insert { count },
            ("UPDATE", _) => Output::Update { count },
            ("DELETE", _) => Output::Delete { count },
            ("MERGE", _) => Output::Merge { count },
            ("BEGIN" | "START TRANSACTION", _) => Output::Begin,
            ("COMMIT", _) => Output::Commit,
            ("ROLLBACK", _) => Output::Rollback,
            ("SAVEPOINT", _) => Output::Savepoint,
            ("RELEASE", _) => Output::Release,
            ("SET" | "RESET" | "SET CONSTRAINTS", _) => Output::Set,
            ("CREATE TABLE", _) => Output::CreateTable,
            ("DROP TABLE", _) => Output::DropTable,
            ("ALTER TABLE", _) => Output::AlterTable,
            ("CREATE INDEX", _) => Output::CreateIndex,
            ("DROP INDEX", _) => Output::DropIndex,
            ("CREATE VIEW", _) => Output::CreateView,
            ("DROP VIEW", _) => Output::DropView,
            ("TRUNCATE TABLE", _) => Output::Truncate,
            ("LOCK TABLE", _) => Output::LockTable,
            ("ANALYZE", _) => Output::Analyze,
            _ => Output::Define { tag },
        })
    }
}
