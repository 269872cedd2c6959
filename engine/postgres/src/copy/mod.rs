//! COPY FROM STDIN and COPY TO STDOUT.
//!
//! This module reads and writes the formats. The rows from the client go to the engine in [batches](batch), all in one
//! transaction.

mod batch;
mod binary;
mod format;
mod statement;

use engine::sql::client::{CopyHeader, CopyTable, Direction};
use engine::sql::types::{Column, Value};
use engine::sql::{Kind, SqlState};

use crate::client::Statement;
use crate::command::unknown;
use crate::conversation::Conversation;
use crate::encoding::Encoding;
use crate::failure::Failure;
use crate::message::{Backend, Frontend};
use crate::report::Report;
use crate::rows::table;
use crate::value::Formats;
use batch::Batch;
pub use statement::Copy;
use statement::{Options, joined, name_of};

const GENERATED: &str = r#"SELECT * FROM pg_catalog.unnest(pg_catalog."generated columns"($1))"#;

impl Conversation<'_> {
    /// `last` says that the client waits for the result before it sends more.
    pub async fn copy(&mut self, copy: &Copy, last: bool) -> Result<(), Failure> {
        self.copy_rows(copy, last).await.map_err(Failure::without_position)
    }

    async fn copy_rows(&mut self, copy: &Copy, last: bool) -> Result<(), Failure> {
        let count = match &copy.direction {
            Direction::In(table) => self.copy_in(table, &copy.options).await?,
            Direction::Out(table) => {
                let query = format!("SELECT {} FROM {}", names(&self.columns(table).await?), name_of(table));
                self.copy_out(&query, &copy.options).await?
            }
            Direction::Query(query) => self.copy_out(query, &copy.options).await?,
            other => return Err(unknown(other).into()),
        };
        if last {
            self.session.finish().await?;
        }
        self.complete(format!("COPY {count}"))
    }

    /// The columns that COPY TO reads.
    async fn columns(&mut self, copied: &CopyTable) -> Result<Vec<Column>, Failure> {
        let (name, listed) = (name_of(copied), &copied.columns);
        let list = if listed.is_empty() { "*".into() } else { joined(listed, ", ") };
        let query = Statement::parse(&format!("SELECT {list} FROM {name} LIMIT 0"))?;
        let answer = self.session.run(&query, &[], false).await?;
        let mut columns = table(&answer).unwrap_or_default().0.into_owned();
        if listed.is_empty() {
            let answer = self.session.run(&Statement::parse(GENERATED)?, &[name.as_str().into()], false).await?;
            let (_, generated) = table(&answer).unwrap_or_default();
            columns.retain(|column| generated.iter().all(|row| row[0].to_string() != column.name));
        }
        Ok(columns)
    }

    async fn copy_in(&mut self, table: &CopyTable, options: &Options) -> Result<usize, Failure> {
        let mut batch = Batch::new(table, &mut self.session).await?;
        let mut reader = match options.format(&batch.names)? {
            Some(format) => {
                batch.next_line += i64::from(format.header != CopyHeader::Absent);
                Reader::Text(format::Reader::new(format), options.encoding.unwrap_or(self.wire.encoding))
            }
            None => Reader::Binary(binary::Reader::new(&batch.oids, self.wire.encoding)),
        };
        self.wire
            .put(&Backend::CopyIn { is_binary: matches!(reader, Reader::Binary(_)), columns: batch.names.len() })?;
        loop {
            let end = match self.wire.receive().await? {
                Some(Frontend::CopyData(data)) => {
                    reader.push(&data)?;
                    false
                }
                Some(Frontend::CopyDone) => true,
                Some(Frontend::CopyFail(reason)) => {
                    return Err(Report::error(
                        SqlState::QUERY_CANCELED,
                        format!("the client has ended the COPY: {reason}"),
                    )
                    .into());
                }
                // Some clients send a Sync before they know that the server waits for data.
                Some(Frontend::Flush | Frontend::Sync) => continue,
                Some(Frontend::Terminate) | None => return Err(Failure::Closed),
                Some(_) => {
                    return Err(Failure::End(Report::error(
                        SqlState::PROTOCOL_VIOLATION,
                        "only data can follow COPY FROM STDIN",
                    )));
                }
            };
            while let Some(row) = reader.next(end).map_err(|failure| batch.at_next_line(failure))? {
                batch.add(row, &mut self.session).await?;
            }
            if end {
                return batch.finish(&mut self.session).await;
            }
        }
    }

    async fn copy_out(&mut self, query: &str, options: &Options) -> Result<usize, Failure> {
        let no_rows =
            || Report::error(SqlState::FEATURE_NOT_SUPPORTED, "COPY needs a query, or a statement with RETURNING");
        let statement =
            Some(Statement::parse(query)?).filter(|statement| statement.kind == Kind::Query).ok_or_else(no_rows)?;
        let mut results = self.session.start(&statement, &[], false).await?;
        let columns = results.columns().ok_or_else(no_rows)?.into_owned();
        let format = options.format(&columns.iter().map(|column| column.name.clone()).collect::<Vec<_>>())?;
        let encoding = options.encoding.filter(|_| format.is_some()).unwrap_or(self.wire.output_encoding());
        self.wire.put(&Backend::CopyOut { is_binary: format.is_none(), columns: columns.len() })?;
        if let Some(header) = format.as_ref().and_then(format::Format::header) {
            self.wire.put(&Backend::CopyData(encoding.encode(header)?.into()))?;
        }
        // Drivers expect the binary header in one message with the first row.
        let (mut data, mut count) = (if format.is_none() { binary::HEADER.to_vec() } else { Vec::new() }, 0);
        while let Some((_, rows)) = table(results.output()) {
            for row in rows.iter() {
                if let Some(format) = &format {
                    format.write(&Formats::default().styled(row, self.session.style()), &mut data);
                    data = encoding.encode(data)?;
                } else {
                    binary::write(&columns, row, encoding, &mut data)?;
                }
                self.wire.put(&Backend::CopyData(std::mem::take(&mut data).into()))?;
                self.wire.relieve().await?;
            }
            count += rows.len();
            if !results.advance(&mut self.session).await? {
                break;
            }
        }
        if format.is_none() {
            self.wire.put(&Backend::CopyData([&data, binary::TRAILER].concat().into()))?;
        }
        self.wire.put(&Backend::CopyDone)?;
        Ok(count)
    }
}

fn names(columns: &[Column]) -> String {
    joined(columns.iter().map(|column| &column.name), ", ")
}

enum Reader {
    Text(format::Reader, Encoding),
    Binary(binary::Reader),
}

impl Reader {
    fn push(&mut self, data: &[u8]) -> Result<(), Report> {
        match self {
            Self::Text(reader, encoding) => reader.push(&encoding.decode(data)?),
            Self::Binary(reader) => reader.push(data),
        }
        Ok(())
    }

    fn next(&mut self, end: bool) -> Result<Option<Vec<Value>>, Failure> {
        match self {
            Self::Text(reader, _) => Ok(reader.next(end)?),
            Self::Binary(reader) => reader.next(end),
        }
    }
}
