//! The rows of results, and how far they were sent.

use std::borrow::Cow;
use std::sync::Arc;

use engine::sql::types::{Column, DataType, Value};
use engine::sql::{Output, SqlState};

use crate::failure::Failure;
use crate::marks::Marks;
use crate::message::Backend;
use crate::report::Report;
use crate::session::Session;
use crate::stream::{KEPT, Part, Stream, size_of_rows};
use crate::value::Formats;
use crate::wire::Wire;

/// Columns and rows.
pub type Table<'o> = (Cow<'o, [Column]>, Cow<'o, [Vec<Value>]>);

/// The table that an output contains, if it does. A plan has one line per row.
pub fn table(output: &Output) -> Option<Table<'_>> {
    match output {
        Output::Select { columns, rows } | Output::Returning { columns, rows, .. } => {
            Some((Cow::Borrowed(columns), Cow::Borrowed(rows)))
        }
        Output::Explain { text } => {
            let column = Column { name: "QUERY PLAN".into(), datatype: Some(DataType::Text) };
            Some((vec![column].into(), text.lines().map(|line| vec![line.into()]).collect()))
        }
        _ => None,
    }
}

/// An output whose rows are sent in one or more portions.
pub struct Results {
    part: Part,
    /// The next row of the part to send.
    next: usize,
    /// The number of rows in earlier parts.
    earlier: usize,
    /// Whether a row behind the last one was asked for.
    is_behind: bool,
    /// The later parts; `None` after the last one.
    stream: Option<Arc<Stream>>,
    /// Those of a cursor FOR UPDATE, which has only one part.
    marks: Option<Marks>,
}

impl Results {
    pub fn new(part: Part, stream: Option<Arc<Stream>>) -> Self {
        Self { part, next: 0, earlier: 0, is_behind: false, stream, marks: None }
    }

    pub fn with_marks((output, marks): (Output, Marks)) -> Self {
        Self { marks: Some(marks), ..Self::new(Part::Early(output), None) }
    }

    /// The output, with the rows of the current part.
    pub fn output(&self) -> &Output {
        &self.part
    }

    /// `None` if the statement returns no rows.
    pub fn columns(&self) -> Option<Cow<'_, [Column]>> {
        table(&self.part).map(|(columns, _)| columns)
    }

    /// Moves to the next part. Returns false if there is none.
    pub async fn advance(&mut self, session: &mut Session) -> Result<bool, Failure> {
        let Some(stream) = &self.stream else { return Ok(false) };
        let part = stream.next().await?;
        self.part = match part {
            Some(part) => part,
            None => Part::Last(session.answer().await.map_err(Failure::without_position)?),
        };
        self.earlier += std::mem::take(&mut self.next);
        self.stream.take_if(|_| matches!(self.part, Part::Last(_)));
        Ok(true)
    }

    /// Joins all parts of a query's result, so that it needs the node no more. Returns the number of rows.
    pub async fn gather(&mut self, session: &mut Session) -> Result<usize, Failure> {
        let (mut all, mut memory) = (Vec::new(), session.port.reservation());
        while let Output::Select { rows, .. } = self.output() {
            memory.add(size_of_rows(rows))?;
            if memory.bytes() > KEPT {
                let error = Report::error(
                    SqlState::PROGRAM_LIMIT_EXCEEDED,
                    format!("the cursor has more than {} MiB of rows", KEPT >> 20),
                );
                return Err(error.with_hint("declare it without SCROLL and WITH HOLD").into());
            }
            all.extend_from_slice(rows);
            if !self.advance(session).await? {
                break;
            }
        }
        let (length, columns) = (all.len(), self.columns().unwrap_or_default().into_owned());
        self.part = Part::Early(Output::Select { columns, rows: all });
        Ok(length)
    }

    /// The number of the current row. It is 0 before the first row, and one more than their count behind the last.
    pub fn position(&self) -> usize {
        self.earlier + self.next + usize::from(self.is_behind)
    }

    pub fn is_behind(&self) -> bool {
        self.is_behind
    }

    /// Sets the position, after [`Results::gather`].
    pub fn seek(&mut self, position: usize) {
        let length = table(&self.part).map_or(0, |(_, rows)| rows.len());
        (self.next, self.is_behind) = (position.min(length), position > length);
    }

    /// Sends the next rows, at most `most` of them. Returns how many there were, and whether there are more.
    /// Without `formats`, it skips them.
    pub async fn send(
        &mut self,
        session: &mut Session,
        wire: &mut Wire,
        formats: Option<&Formats>,
        most: usize,
    ) -> Result<(usize, bool), Failure> {
        if let (Some(marks), Part::Early(Output::Select { rows, .. })) = (&mut self.marks, &mut self.part) {
            marks.remove_changed(rows, self.next, most, session).await.map_err(Failure::without_position)?;
        }
        let mut sent = 0;
        while let Some((columns, rows)) = table(&self.part) {
            for row in rows[self.next..].iter().take(most - sent) {
                if let Some(formats) = formats {
                    let row = &*formats.styled(row, session.style());
                    let encoded = wire.output_encoding().encode_row(formats.encode(&columns, row)?, row, formats)?;
                    wire.put(&Backend::DataRow(encoded))?;
                    wire.relieve().await?;
                }
                (self.next, sent) = (self.next + 1, sent + 1);
            }
            if self.next < rows.len() {
                return Ok((sent, true));
            }
            if !self.advance(session).await? {
                break;
            }
        }
        self.is_behind |= sent < most;
        Ok((sent, false))
    }
}
