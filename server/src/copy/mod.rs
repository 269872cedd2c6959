//! COPY FROM STDIN and COPY TO STDOUT.
//!
//! The rows from the client become INSERTs of many rows in one transaction. Their values are texts, which take on the
//! types of the columns.

mod format;
mod statement;

use engine::sql::Output;
use engine::sql::types::Value;
use pgwire::messages::PgWireFrontendMessage as Message;
use pgwire::messages::copy::{CopyData, CopyDone, CopyInResponse, CopyOutResponse};
use pgwire::messages::response::CommandComplete;

use crate::client::Statement;
use crate::connection::Connection;
use crate::failure::Failure;
use crate::report::Report;
use crate::session::Session;
use format::{Format, Reader};
pub use statement::{Copy, Direction};

/// The most values in one INSERT.
const MOST: usize = 5_000;

impl Connection<'_> {
    /// `last` says that the client waits for the result before it sends more.
    pub async fn copy(&mut self, copy: &Copy, last: bool) -> Result<(), Failure> {
        self.copy_rows(copy, last).await.map_err(Failure::without_position)
    }

    async fn copy_rows(&mut self, copy: &Copy, last: bool) -> Result<(), Failure> {
        let count = match &copy.direction {
            Direction::In { table, columns } => {
                let count = self.copy_in(copy, table, columns).await?;
                if last {
                    self.session.finish().await?;
                }
                count
            }
            Direction::Out { query } => self.copy_out(query, &copy.format).await?,
        };
        self.wire.put(&CommandComplete::new(format!("COPY {count}")))
    }

    async fn copy_in(&mut self, copy: &Copy, table: &str, columns: &[String]) -> Result<usize, Failure> {
        let query = Statement::parse(&format!("{} LIMIT 0", copy.direction.query()))?;
        let answer = self.session.run(&query, &[], false).await?;
        let width = if let Output::Select { columns, .. } = &*answer { columns.len() } else { 0 };
        self.wire.put(&CopyInResponse::new(0, width as i16, vec![0; width]))?;
        let columns = if columns.is_empty() { String::new() } else { format!(" ({})", columns.join(", ")) };
        let into = format!("INSERT INTO {table}{columns} OVERRIDING SYSTEM VALUE VALUES ");
        let mut insertion = Insertion { into, width, values: Vec::new(), count: 0, statement: None };
        let mut reader = Reader::new(copy.format.clone());
        loop {
            let end = match self.wire.receive().await? {
                Some(Message::CopyData(data)) => {
                    reader.push(&data.data);
                    false
                }
                Some(Message::CopyDone(_)) => true,
                Some(Message::CopyFail(fail)) => {
                    return Err(
                        Report::error("57014", format!("the client has ended the COPY: {}", fail.message)).into()
                    );
                }
                // Some clients send a Sync before they know that the server waits for data.
                Some(Message::Flush(_) | Message::Sync(_)) => continue,
                Some(Message::Terminate(_)) | None => return Err(Failure::Closed),
                Some(_) => return Err(Failure::End(Report::error("08P01", "only data can follow COPY FROM STDIN"))),
            };
            while let Some(row) = reader.next(end)? {
                insertion.add(row, &mut self.session).await?;
            }
            if end {
                insertion.flush(&mut self.session).await?;
                return Ok(insertion.count);
            }
        }
    }

    async fn copy_out(&mut self, query: &str, format: &Format) -> Result<usize, Failure> {
        let mut results = self.session.start(&Statement::parse(query)?, &[], true).await?;
        let Output::Select { columns, .. } = results.output() else {
            return Err(Report::error("42601", "COPY needs a query").into());
        };
        self.wire.put(&CopyOutResponse::new(0, columns.len() as i16, vec![0; columns.len()]))?;
        let names: Vec<Value> = columns.iter().map(|column| column.name.as_str().into()).collect();
        let (mut header, mut count) = (format.header.then_some(&names), 0);
        while let Output::Select { rows, .. } = results.output() {
            for row in header.take().into_iter().chain(rows) {
                let mut line = Vec::new();
                format.write(row, &mut line);
                self.wire.put(&CopyData::new(line.into()))?;
                self.wire.relieve().await?;
            }
            count += rows.len();
            if !results.advance(&mut self.session).await? {
                break;
            }
        }
        self.wire.put(&CopyDone::new())?;
        Ok(count)
    }
}

/// Collects rows, and inserts many of them at once.
struct Insertion {
    /// The INSERT without its values.
    into: String,
    /// The number of columns.
    width: usize,
    values: Vec<Value>,
    /// The rows that were added.
    count: usize,
    /// The last INSERT. It serves all INSERTs of equally many values.
    statement: Option<(usize, Statement)>,
}

impl Insertion {
    async fn add(&mut self, row: Vec<Option<String>>, session: &mut Session) -> Result<(), Failure> {
        self.count += 1;
        if row.len() != self.width {
            let message = format!("row {} of the data has {} values for {} columns", self.count, row.len(), self.width);
            return Err(Report::error("22P04", message).into());
        }
        self.values.extend(row.into_iter().map(|value| value.map_or(Value::Null, Value::from)));
        if self.values.len() + self.width > MOST { self.flush(session).await } else { Ok(()) }
    }

    async fn flush(&mut self, session: &mut Session) -> Result<(), Failure> {
        let values = std::mem::take(&mut self.values);
        if values.is_empty() {
            return Ok(());
        }
        let statement = match self.statement.take() {
            Some((length, statement)) if length == values.len() => statement,
            _ => Statement::parse(&self.sql(values.len()))?,
        };
        session.run(&statement, &values, false).await?;
        self.statement = Some((values.len(), statement));
        Ok(())
    }

    fn sql(&self, values: usize) -> String {
        let params: Vec<String> = (1..=values).map(|number| format!("${number}")).collect();
        let rows: Vec<String> = params.chunks(self.width).map(|row| format!("({})", row.join(", "))).collect();
        self.into.clone() + &rows.join(", ")
    }
}
