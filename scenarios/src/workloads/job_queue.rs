//! `job-queue`: producers insert jobs, and consumers take the oldest one.
//!
//! The oldest job is the one with the lowest number. Consumers meet there, so a database that misses a conflict delivers
//! a job twice.

use engine::sql::Output;
use engine::sql::types::Value;

use super::session::{Ended, Finish, Session, Stop};
use super::{Definition, JobQueue, Operation, Tables, undeclared};
use crate::client::Client;
use crate::draw::{Choices, DrawnData};
use crate::judge::{CheckResult, Run};
use crate::shown::Shown as _;

macro_rules! declaration {
    ($($before:tt)*) => { collect! { $($before)* {
        /// Jobs that are delivered once each.
        JobQueue = "job-queue" {}

        /// Inserts a job.
        Enqueue {}
        /// Finds the oldest job and deletes it, in one transaction.
        TakeJob {}
    } } };
}
pub(super) use declaration;

const INSERT: &str = "INSERT INTO jobs (id) VALUES ($1)";
const SELECT_OLDEST: &str = "SELECT id FROM jobs ORDER BY id LIMIT 1";
const DELETE: &str = "DELETE FROM jobs WHERE id = $1";

impl Definition for JobQueue {
    fn weight() -> u64 {
        1
    }

    fn draw(_drawn: &DrawnData) -> Self {
        Self {}
    }

    fn describe(&self) -> String {
        "a queue of jobs, each delivered once".to_owned()
    }

    fn tables(&self) -> Tables {
        Tables {
            create: vec!["CREATE TABLE jobs (id INTEGER PRIMARY KEY)".to_owned()],
            insert: "",
            rows: Vec::new(),
            // The final read wants a value for each key.
            select_all: "SELECT id, id FROM jobs".to_owned(),
        }
    }

    fn rows(&self) -> u32 {
        // Clients choose the numbers of the jobs, so none count from 0.
        0
    }

    fn draw_operation(&self, choices: &mut Choices<'_>) -> Operation {
        if choices.kind < 2 { Operation::Enqueue {} } else { Operation::TakeJob {} }
    }

    fn name(operation: &Operation) -> &'static str {
        match operation {
            Operation::Enqueue {} => "enqueue",
            Operation::TakeJob {} => "take job",
            other => undeclared(other),
        }
    }

    fn text(operation: &Operation) -> String {
        match operation {
            Operation::Enqueue {} => "enqueue a job".to_owned(),
            Operation::TakeJob {} => "take the oldest job".to_owned(),
            other => undeclared(other),
        }
    }

    fn for_each_number_mut(_operation: &mut Operation, _f: &mut dyn FnMut(usize, &mut u32)) {}

    async fn perform<C: Client>(&self, session: &mut Session<'_, C>, operation: &Operation, _oldest: u64) -> Ended {
        session.invoke(operation.name());
        let result = match operation {
            Operation::Enqueue {} => enqueue(session).await,
            Operation::TakeJob {} => session.transaction("BEGIN", take).await,
            other => undeclared(other),
        };
        session.complete(result)
    }

    fn judge(&self, run: &Run<'_>) -> Vec<CheckResult> {
        vec![run.deliveries()]
    }
}

async fn enqueue<C: Client>(session: &mut Session<'_, C>) -> Result<(), Stop> {
    let job = session.fresh_value();
    session.note_write(job as u64, Some(job));
    match session.execute_alone(INSERT, &[Value::Integer(job)]).await? {
        Output::Insert { count: 1 } => Ok(()),
        other => Err(session.surprise(INSERT, format!("an insertion of one row returned {}", other.shown()))),
    }
}

async fn take<C: Client>(session: &mut Session<'_, C>) -> Result<Finish, Stop> {
    if let Some(job) = session.query_one(SELECT_OLDEST, &[]).await? {
        session.note_read(job as u64, Some(job));
        session.note_write(job as u64, None);
        session.change_one(DELETE, &[Value::Integer(job)]).await?;
    }
    Ok(Finish::Commit)
}
