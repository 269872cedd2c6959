//! Statistics that keep themselves current.
//!
//! The leader looks for tables of which enough rows have changed, by its [census](super::census), and hands out a [`Job`] that
//! examines them. The job belongs to no session, takes no locks and writes nothing. Its results go into the log as
//! [`Command::Estimate`], under keys that no transaction writes or validates. So no client waits for it, or fails because of it.

use std::sync::Arc;

use super::census::{Census, Prefix};
use super::job::{Canceller, Done, Job, Place};
use super::protocol::ClientId;
use super::{Command, Error, Node};
use crate::mvcc::{Isolation, Txn, Version};
use crate::raft::Role;
use crate::sql::executor::Settings;
use crate::sql::{self, Estimates, Failure, Options, Prepared, Variables};
use crate::storage::{self};

knob! {
    /// A table gets new statistics when more rows than this have changed, besides a tenth of all. Both are PostgreSQL's defaults.
    LEAST_ROWS = "node.analyze_rows", 50, at least 0
}
const SHARE: u64 = 10;

knob! {
    /// The most tables of one job.
    TABLES = "node.analyze_tables", 64, at least 1
}

#[derive(Default)]
pub(super) struct Analysis {
    /// No job begins before this tick.
    not_before: u64,
    running: Option<Running>,
}

struct Running {
    statement: Arc<Prepared>,
    tables: Vec<Prefix>,
    snapshot: Version,
    _canceller: Canceller,
}

impl Analysis {
    /// The position that the job reads.
    pub fn snapshot(&self) -> Option<Version> {
        self.running.as_ref().map(|running| running.snapshot)
    }

    pub fn is_of(&self, done: &Done) -> bool {
        self.running.as_ref().is_some_and(|running| Arc::ptr_eq(&running.statement, &done.statement))
    }
}

impl Node {
    /// Begins the pause before the next round.
    pub(super) fn postpone_analysis(&mut self) {
        self.analysis.not_before = self.gateway.now.saturating_add(self.config.tuning.analyze_ticks.unwrap_or(0));
    }

    pub(super) fn begin_analysis(&mut self, census: &mut Census) {
        let Analysis { not_before, running } = &mut self.analysis;
        let is_due = self.config.tuning.analyze_ticks.is_some() && running.is_none() && *not_before <= self.gateway.now;
        if !is_due || self.raft.role() != Role::Leader || !self.gateway.has_space(0) {
            return;
        }
        let tables: Vec<Prefix> = census.take_changed(LEAST_ROWS.get() as u64, SHARE).take(TABLES.get()).collect();
        if tables.is_empty() {
            return;
        }
        let (statement, snapshot) = (Arc::new(Prepared::new(Estimates::statement(&tables))), self.machine.applied());
        let options = Options { settings: Settings::UNLIMITED, ..self.gateway.options.statements };
        let job = Job {
            // No session has come to this request.
            client: ClientId::MAX,
            request: u64::MAX,
            place: Place::Alone { txn: Txn::new(snapshot, Isolation::default(), true), transaction: 0, retry: false },
            statement: Arc::clone(&statement),
            params: Vec::new(),
            variables: Variables::new(options, Settings::UNLIMITED),
            cancelled: Arc::default(),
            spills: false,
            advance: None,
            untried: None,
            plugins: self.gateway.plugins.clone(),
        };
        *running = Some(Running { statement, tables, snapshot, _canceller: Canceller::new(&job, None) });
        self.out.jobs.push(job);
    }

    pub(super) fn finish_analysis(&mut self, done: Done) -> Result<(), Error> {
        let Running { tables, .. } = self.analysis.running.take().expect("the caller has found the job");
        let proposed = match done.result {
            Ok(output) => self.propose_estimates(&output)?,
            Err(Failure::Sql(error)) => Err(error),
            Err(Failure::Storage(error)) => return Err(error.into()),
        };
        // The rest of a round follows at once.
        if proposed.is_err() || tables.len() < TABLES.get() {
            self.postpone_analysis();
        }
        if let (Err(error), Some(collector)) = (proposed, &mut self.collector) {
            tracing::info!(%error, "statistics are renewed later");
            collector.census.put_back(&tables);
        }
        Ok(())
    }

    /// A node that no longer leads drops them. Its successor has seen the same changes.
    fn propose_estimates(&mut self, output: &sql::Output) -> Result<Result<(), sql::Error>, Error> {
        for (key, value) in Estimates::writes(output) {
            let command = Command::Estimate { key, value }.encode().map_err(storage::Error::from)?;
            if let Err(error) = self.gateway.take_space(1, command.len()) {
                return Ok(Err(error));
            }
            self.leader.propose(command, &mut self.raft);
        }
        Ok(Ok(()))
    }
}
