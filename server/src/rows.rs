//! The rows of results, and how far they were sent.

use std::borrow::Cow;
use std::sync::Arc;

use engine::sql::Output;
use engine::sql::types::{Column, DataType, Value};
use tokio::sync::Mutex;

use crate::failure::Failure;
use crate::session::Session;
use crate::stream::{Part, Stream};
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
    /// The later parts; `None` after the last one.
    stream: Option<Arc<Mutex<Stream>>>,
}

impl Results {
    pub fn new(part: Part, stream: Option<Arc<Mutex<Stream>>>) -> Self {
        Self { part, next: 0, stream }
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
        let part = stream.lock().await.next().await?;
        self.part = match part {
            Some(part) => part,
            None => Part::Last(session.answer().await.map_err(Failure::without_position)?),
        };
        self.next = 0;
        self.stream.take_if(|_| matches!(self.part, Part::Last(_)));
        Ok(true)
    }

    /// Sends the next rows, at most `most` of them. Returns how many there were, and whether there are more.
    pub async fn send(
        &mut self,
        session: &mut Session,
        wire: &mut Wire,
        formats: &Formats,
        most: usize,
    ) -> Result<(usize, bool), Failure> {
        let mut sent = 0;
        while let Some((columns, rows)) = table(&self.part) {
            for row in rows[self.next..].iter().take(most - sent) {
                wire.put(&formats.encode(&columns, row)?)?;
                wire.relieve().await?;
                (self.next, sent) = (self.next + 1, sent + 1);
            }
            if self.next < rows.len() {
                return Ok((sent, true));
            }
            if !self.advance(session).await? {
                break;
            }
        }
        Ok((sent, false))
    }
}
