//! The parts of a query's result, while its job still runs.
//!
//! The job waits until the connection takes the next part. So a slow client holds up only its own job, and a result needs
//! the memory of a few parts. A session runs one statement at a time. If another one comes while a cursor is open, the
//! rest of the result is kept in memory first.

use std::collections::VecDeque;
use std::ops::Deref;

use engine::sql::executor::Batch;
use engine::sql::memory::Reservation;
use engine::sql::types::Value;
use engine::sql::{self, Output, SqlState};
use engine_base::latch::Latch;

use crate::client::Answer;
use crate::connection::Effect;
use crate::failure::Failure;
use crate::port::Port;
use crate::report::Report;

/// The most bytes of a result that are kept.
pub const KEPT: usize = 256 << 20;

pub fn size_of_rows(rows: &[Vec<Value>]) -> usize {
    rows.iter().map(|row| Batch::size_of(row).max(size_of_val(row))).sum()
}

pub fn size_of_output(output: &Output) -> usize {
    if let Output::Select { rows, .. } | Output::Returning { rows, .. } = output { size_of_rows(rows) } else { 0 }
}

pub enum Part {
    Early(Output),
    /// The reply of the node. Most results have no other part.
    Last(Answer),
}

impl Deref for Part {
    type Target = Output;

    fn deref(&self) -> &Output {
        match self {
            Self::Early(output) => output,
            Self::Last(answer) => answer,
        }
    }
}

/// A result and its session share this. Dropping it ends the job.
pub struct Stream {
    port: Port,
    /// `None` while the parts come from the job.
    kept: Latch<Option<VecDeque<Part>>>,
    /// That of the kept parts.
    memory: Latch<Reservation>,
    /// Why no more parts were kept, if the host has lacked the memory.
    refusal: Latch<Option<sql::Error>>,
}

impl Stream {
    pub fn new(port: Port) -> Self {
        Self { memory: Latch::new(port.reservation()), port, kept: Latch::new(None), refusal: Latch::new(None) }
    }

    /// The next part. `None` if that is the node's reply, which the session has yet to take.
    pub async fn next(&self) -> Result<Option<Part>, Failure> {
        if let Some(kept) = &mut *self.kept.write() {
            let gone = || {
                if let Some(error) = self.refusal.read().clone() {
                    return error.into();
                }
                Report::error(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, "the rest of the result is gone").with_hint(
                    "fetch a large result to its end before other statements, and before the transaction ends",
                )
            };
            return Ok(Some(kept.pop_front().ok_or_else(gone)?));
        }
        let part = self.port.part().await?;
        if part.is_none() {
            self.close();
        }
        Ok(part.map(Part::Early))
    }

    /// Takes all early parts from the job. Returns false if they are too many, which ends the job.
    pub async fn keep_rest(&self) -> Result<bool, Failure> {
        let (mut parts, mut size) = (VecDeque::new(), 0);
        while size <= KEPT
            && let Some(part) = self.port.part().await?
        {
            let bytes = size_of_output(&part);
            if let Err(error) = self.memory.write().add(bytes) {
                *self.refusal.write() = Some(error);
                break;
            }
            size += bytes;
            parts.push_back(Part::Early(part));
        }
        self.close();
        *self.kept.write() = Some(parts);
        Ok(size <= KEPT && self.refusal.read().is_none())
    }

    pub fn keep_last(&self, answer: Answer) {
        self.kept.write().as_mut().expect("the early parts were kept").push_back(Part::Last(answer));
    }

    /// Takes no more parts from the job.
    pub fn close(&self) {
        let mut kept = self.kept.write();
        if kept.is_none() {
            *kept = Some(VecDeque::new());
            self.port.emit(Effect::RefuseParts);
        }
    }
}

impl Drop for Stream {
    fn drop(&mut self) {
        self.close();
    }
}
