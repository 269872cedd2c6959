//! The parts of a query's result, while its job still runs.
//!
//! The job waits until the connection takes the next part. So a slow client holds up only its own job, and a result needs
//! the memory of a few parts. A session runs one statement at a time. If another one comes while a cursor is open, the
//! rest of the result is kept in memory first.

use std::collections::VecDeque;
use std::ops::Deref;

use engine::sql::executor::Batch;
use engine::sql::types::Value;
use engine::sql::{Output, SqlState};
use tokio::sync::mpsc::Receiver;

use crate::client::Answer;
use crate::report::Report;

/// The most bytes of a result that are kept.
pub const KEPT: usize = 256 << 20;

pub fn size_of_rows(rows: &[Vec<Value>]) -> usize {
    rows.iter().map(|row| Batch::size_of(row).max(size_of_val(row))).sum()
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

pub struct Stream {
    /// `None` once the session no longer waits for the job. Dropping it ends the job.
    job: Option<Receiver<Output>>,
    kept: VecDeque<Part>,
}

impl Stream {
    pub fn new(job: Receiver<Output>) -> Self {
        Self { job: Some(job), kept: VecDeque::new() }
    }

    /// The next part. `None` if that is the node's reply, which the session has yet to take.
    pub async fn next(&mut self) -> Result<Option<Part>, Report> {
        let Some(job) = &mut self.job else {
            let hint = "fetch a large result to its end before other statements, and before the transaction ends";
            let gone = || {
                Report::error(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, "the rest of the result is gone")
                    .with_hint(hint)
            };
            return self.kept.pop_front().map(Some).ok_or_else(gone);
        };
        let part = job.recv().await;
        if part.is_none() {
            self.close();
        }
        Ok(part.map(Part::Early))
    }

    /// Takes all early parts from the job. Returns false if they are too many, which ends the job.
    pub async fn keep_rest(&mut self) -> bool {
        let (Some(mut job), mut size) = (self.job.take(), 0) else { return false };
        while let Some(part) = job.recv().await {
            if let Output::Select { rows, .. } = &part {
                size += size_of_rows(rows);
            }
            if size > KEPT {
                return false;
            }
            self.kept.push_back(Part::Early(part));
        }
        true
    }

    pub fn keep_last(&mut self, answer: Answer) {
        self.kept.push_back(Part::Last(answer));
    }

    pub fn close(&mut self) {
        self.job = None;
    }
}
