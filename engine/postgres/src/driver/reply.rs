//! Collects the messages of a server into the reply to a request, and checks that they follow the protocol.

use engine::sql::types::{Column, DataType, Value};
use engine::sql::{Error, Output, Write};

use crate::message::{Backend, CancelKey, ColumnDescription, Row, Status};

/// The tags of statements that only help to run another one.
const AUXILIARY: [&str; 5] = ["PREPARE", "DEALLOCATE", "DECLARE CURSOR", "CLOSE CURSOR", "MOVE"];

/// The result of a statement, as the server has written it.
#[derive(Debug)]
#[non_exhaustive]
pub struct TextResult {
    pub columns: Vec<String>,
    /// `None` is NULL.
    pub rows: Vec<Vec<Option<String>>>,
    pub tag: String,
}

/// By default, it decodes the values of one statement, which may come in several portions.
#[derive(Default)]
pub struct Reply {
    keeps_texts: bool,
    text_rows: Vec<Vec<Option<String>>>,
    text_results: Vec<TextResult>,
    /// `None` if the statement returns no rows.
    columns: Option<Vec<ColumnDescription>>,
    rows: Vec<Vec<Value>>,
    /// How many rows have come since the last portion ended.
    portion: u64,
    /// The tag of the statement, without the numbers, and its last number.
    tag: Option<(String, u64)>,
    pub completions: usize,
    pub error: Option<Error>,
    /// The number of the character that the error points at, from 1.
    pub error_position: Option<usize>,
    /// Whether the error has ended the connection.
    pub is_fatal: bool,
    pub status: Option<Status>,
    pub key: Option<CancelKey>,
}

impl Reply {
    /// A reply that keeps the [texts](Self::into_texts) of any number of statements.
    pub fn of_texts() -> Self {
        Self { keeps_texts: true, ..Self::default() }
    }

    pub fn is_whole(&self) -> bool {
        self.is_fatal || self.status.is_some()
    }

    /// Takes the next message. An error says how it breaks the protocol.
    pub fn take(&mut self, message: Backend) -> Result<(), String> {
        match message {
            Backend::Error(fields) => {
                self.is_fatal = fields.is_fatal();
                self.error_position = fields.get(b'P').and_then(|number| number.parse().ok());
                let error = fields.to_error().ok_or_else(|| format!("the error {fields:?} has no SQLSTATE"))?;
                if self.error.replace(error).is_some() && !self.is_fatal {
                    return Err("a second error before the next Sync".to_owned());
                }
            }
            Backend::ReadyForQuery(status) => self.status = Some(status),
            Backend::KeyData(key) => self.key = Some(key),
            Backend::Notice(_) | Backend::ParameterStatus { .. } | Backend::Notification { .. } => {}
            message if self.error.is_some() => return Err(format!("{message:?} comes after an error")),
            Backend::RowDescription(columns) => self.columns = Some(columns),
            Backend::DataRow(row) => self.add_row(row)?,
            Backend::PortalSuspended => self.portion = 0,
            Backend::CommandComplete(tag) => self.complete(&tag)?,
            // The other messages confirm those of the client, or belong to COPY.
            _ => {}
        }
        Ok(())
    }

    fn add_row(&mut self, row: Row) -> Result<(), String> {
        let columns = self.columns.as_ref().ok_or("a row comes without a description")?;
        if self.keeps_texts {
            let values = row.into_values().map_err(|error| error.to_string())?.into_iter();
            self.text_rows.push(values.map(|value| Some(String::from_utf8_lossy(&value?).into_owned())).collect());
        } else {
            self.rows.push(row.decode(columns).map_err(|error| format!("a row does not decode: {error}"))?);
        }
        self.portion += 1;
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
        if self.keeps_texts {
            let columns = self.columns.take().into_iter().flatten().map(|column| column.name).collect();
            let rows = std::mem::take(&mut self.text_rows);
            self.text_results.push(TextResult { columns, rows, tag: tag.to_owned() });
        } else if !AUXILIARY.contains(&name) {
            self.tag = Some((name.to_owned(), count));
        }
        Ok(())
    }

    /// The result of each statement, unless one has failed.
    pub fn into_texts<T: From<TextResult>>(self) -> Result<Vec<T>, Error> {
        self.error.map_or_else(|| Ok(self.text_results.into_iter().map(T::from).collect()), Err)
    }

    /// The reply to a Sync that stands for COMMIT.
    #[must_use]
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::message::Fields;

    #[test]
    fn texts_are_kept_for_each_statement_and_checked() {
        let read = |messages: &[Backend]| {
            let mut reply = Reply::of_texts();
            messages.iter().try_for_each(|message| reply.take(message.clone()))?;
            Ok::<_, String>(reply.into_texts::<TextResult>())
        };
        let columns = || Backend::RowDescription(Vec::new());
        let row = || Backend::DataRow(Row { width: 0, data: bytes::BytesMut::new() });
        let selected = |count: u8| Backend::CommandComplete(format!("SELECT {count}"));
        let error = || Backend::Error(Fields(vec![(b'C', "40001".into())]));
        let notification = Backend::Notification { process: 1, channel: "c".into(), payload: "p".into() };
        // The second tag is that of CREATE TABLE AS, which sends no rows.
        let results = read(&[columns(), row(), selected(1), selected(7)]).unwrap().unwrap();
        assert_eq!((results[0].rows.len(), results[1].rows.len()), (1, 0));
        assert!(read(&[error(), notification]).unwrap().is_err());
        assert!(read(&[columns(), row(), selected(2)]).is_err());
        assert!(read(&[error(), selected(0)]).is_err());
    }
}
