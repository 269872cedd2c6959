//! Checks what the database does by itself after a commit.

use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use engine::database::Session;
use engine::sql::Failure;
use engine::sql::executor::Clock;
use engine_base::background::Occasion;
use send_wrapper::SendWrapper;
use sim_core::{tasks, threads};

use super::{Database, Run, Store};
use crate::audit;
use crate::ledger::broken;
use crate::operation::Action;

impl Run {
    /// Starts a thread whenever the database asks for its upkeep. Each fourth one also builds advised indexes.
    pub(super) fn keep_up_apart(self: &Rc<Self>, database: &Database) -> Result<(), Failure> {
        let run = SendWrapper::new(Rc::downgrade(self));
        database.keep_up_apart(|work| {
            Box::new(move || {
                let (run, work) = (run.upgrade().expect("a run outlives its threads"), Arc::clone(&work));
                let is_time = run.started.get() % 4 == 0;
                run.keeping_up.update(|threads| threads + 1);
                run.spawn(move |run| {
                    work(Occasion::Asked);
                    if is_time {
                        // A new index can conflict with a transaction.
                        run.writers_begun.update(|begun| begun + 1);
                        work(Occasion::Time);
                        run.writers_ended.update(|ended| ended + 1);
                    }
                    run.keeping_up.update(|threads| threads - 1);
                });
                true
            })
        });
        Ok(database.build_indexes_automatically(2)?)
    }

    pub(super) fn clock(&self) -> Option<Clock> {
        let clock: Clock = || Duration::from_nanos(tasks::now_ns());
        self.options.checkpoint_interval_ms.map(|_| clock)
    }

    pub(super) fn checkpoint_interval(&self) -> Option<Duration> {
        self.options.checkpoint_interval_ms.map(|ms| Duration::from_millis(ms.into()))
    }

    /// The write-ahead logs of the store.
    pub(super) fn logs(&self) -> Vec<String> {
        let paths = self.schedule.disk().files().into_iter().map(|(path, _)| path);
        paths.filter(|path| path.contains("/log.") || path.contains("/wal.")).collect()
    }

    pub(super) fn expect_upkeep_alone(&self, id: u64) {
        let Some(database) = self.database.borrow().clone() else { return };
        self.perform(&database, &mut database.session(), &mut None, id, Action::Upkeep);
    }

    pub(super) fn expect_upkeep(
        &self,
        database: &Database,
        session: &mut Session<Store>,
        id: u64,
    ) -> Result<(), Failure> {
        // Another thread could take the work over, and finish it later.
        let is_alone = self.running.get() - self.keeping_up.get() == 1;
        // Not with `finish_upkeep`, because the threads for the upkeep must need no call.
        let await_upkeep = || {
            while is_alone && self.keeping_up.get() > 0 {
                threads::switch();
            }
        };
        await_upkeep();
        let rows = u64::from(self.options.analyze_rows.unwrap_or(0)) + 1;
        let old_logs = self.logs();
        database.checkpoint_every(self.checkpoint_interval().map(|_| Duration::ZERO))?;
        let loaded = session.execute(&format!("CREATE TABLE loaded_{id} AS SELECT * FROM generate_series(1, {rows})"));
        await_upkeep();
        database.checkpoint_every(self.checkpoint_interval())?;
        loaded?;
        let has_fault = self.has_failed() || self.machine.is_short_of_space() || self.schedule.was_full.get();
        if is_alone && !has_fault {
            if self.checkpoint_interval().is_some()
                && let Some(log) = self.logs().iter().find(|log| old_logs.contains(log))
            {
                self.report(broken("files", "log-kept", format!("{log} has outlived the checkpoint interval")));
            }
            let find = format!("SELECT 1, 1 FROM pg_class WHERE relname = 'loaded_{id}' AND reltuples = {rows}");
            if self.options.analyze_rows.is_some() && audit::results(session, &find)?[0].is_empty() {
                self.report(broken("upkeep", "no-statistics", format!("a table of {rows} new rows has no statistics")));
            }
        }
        session.execute(&format!("DROP TABLE loaded_{id}")).map(drop)
    }
}
