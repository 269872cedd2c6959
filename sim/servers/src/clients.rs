//! The cluster of servers as the database of the [mixed workload](crate::mixed).

use sim_core::event::What;
use std::rc::Rc;
use std::time::Duration;

use checkers::history::Outcome;
use engine_postgres::driver::TextResult;
use futures_util::future::LocalBoxFuture;
use sim_core::overlaps::Overlaps;

use super::backup::{self, BackupError};
use super::machines::{Machine, World};
use super::network::elapsed;
use super::sql::Connection;
use crate::mixed::{Cause, Causes, Client, Connecting, Database, Failure, Request};
use sim_core::verdict::Verdict;

/// Operations append far fewer entries to the log on average, even if each commit has many parts.
const ENTRIES_PER_OPERATION: u32 = 500;

impl Database for Rc<World> {
    fn connect(&self, client: u8, settings: Vec<(&'static str, String)>) -> Connecting<'_> {
        Box::pin(async move {
            let machine = self.any_member();
            let with = settings.iter().map(|(name, value)| format!(", {name}={value}")).collect::<Vec<_>>().concat();
            self.record.note(format!("c{client} connects to n{}{with}", machine.number));
            Ok(Box::new(Connection::open_with(self, &machine, &settings).await?) as Box<dyn Client>)
        })
    }

    fn connect_to_backup(&self) -> Connecting<'_> {
        Box::pin(async move {
            let begun_ns = self.now_ns();
            let has_met_outage = || self.causes.was_at_work(Cause::Outage, begun_ns, &[]);
            match Restored::open(self).await {
                Ok(restored) => return Ok(Box::new(restored) as Box<dyn Client>),
                Err(error @ BackupError::NotTaken(_)) if has_met_outage() => self.note(error.to_string()),
                Err(error) => self.fail("backups", "unusable", error.to_string()),
            }
            Err(Failure::Lost)
        })
    }

    fn has_room_for_backup(&self) -> bool {
        self.machines().len() + usize::from(self.scenario.clients) < backup::LAST_MACHINE
    }

    fn keeps_history(&self) -> bool {
        self.scenario.retention / ENTRIES_PER_OPERATION > self.scenario.operations
    }

    fn has_wrong_clocks(&self) -> bool {
        self.scenario.has_wrong_clocks()
    }

    fn now_ns(&self) -> u64 {
        elapsed().as_nanos() as u64
    }

    fn sleep(&self, duration: Duration) -> LocalBoxFuture<'_, ()> {
        Box::pin(madsim::time::sleep(duration))
    }

    fn causes(&self) -> &Causes {
        &self.causes
    }

    fn has_collected(&self) -> bool {
        self.has_collected.get()
    }

    fn record(&self, what: What) {
        self.record.event(None, what);
    }

    fn overlaps(&self) -> &Overlaps {
        &self.record.overlaps
    }

    fn count(&self, outcome: Outcome, has_written: bool) {
        let counts = &mut *self.record.counts();
        if outcome == Outcome::Ok && has_written {
            counts.committed += 1;
            counts.committed_under_fault += u64::from(self.active_faults.get() > 0);
        }
        match outcome {
            Outcome::Ok => counts.ok += 1,
            Outcome::Failed => counts.failed += 1,
            Outcome::Unknown => counts.unknown += 1,
        }
    }

    fn compared(&self, checker: &'static str) {
        self.record.compared(checker, 1);
    }

    fn fail(&self, checker: &'static str, anomaly: &str, message: String) {
        self.record.fail(self.violation(Verdict::Safety, checker, anomaly, message));
    }
}

/// The only client of a server that runs on a backup.
struct Restored<'w> {
    connection: Connection<'w>,
    guest: Rc<Machine>,
}

impl<'w> Restored<'w> {
    async fn open(world: &'w Rc<World>) -> Result<Self, BackupError> {
        let machine = world.any_member();
        world.record.note(format!("a backup of n{} begins", machine.number));
        let guest = backup::restore(world, &machine).await?;
        world.start_joining(&guest, Vec::new());
        if !world.within(5, async || guest.is_ready()).await {
            return Err(BackupError::NotRestored("its server does not start".into()));
        }
        match Connection::open(world, &guest).await.inspect_err(|_| guest.kill()) {
            Ok(connection) => Ok(Self { connection, guest }),
            // Faults of the network hit each connection.
            Err(Failure::Lost) => Err(BackupError::NotTaken("its server cannot be reached".into())),
            Err(failure) => Err(BackupError::NotRestored(failure.to_string())),
        }
    }
}

impl Client for Restored<'_> {
    fn send<'a>(&'a mut self, request: Request<'a>) -> LocalBoxFuture<'a, Result<TextResult, Failure>> {
        self.connection.send(request)
    }

    fn notifications(&self) -> &[String] {
        &self.connection.notifications
    }
}

impl Drop for Restored<'_> {
    fn drop(&mut self) {
        self.guest.ask_to_end();
    }
}
