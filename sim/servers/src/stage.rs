//! The servers, their faults and their checkers, for a workload that this crate does not know, such as a user's scenario file.
//!
//! Such a workload needs crates that would make each build of this one slower. So it is a system of its own, which [plays](play) on a
//! [`Stage`].

use std::pin::pin;
use std::rc::Rc;
use std::time::Duration;

use checkers::history::Outcome;
use engine_postgres::driver::TextResult;
use futures_util::FutureExt as _;
use futures_util::future::{join, maybe_done};
use madsim::time::sleep;
use sim_core::event::What;
use sim_core::verdict::{Finding, Verdict};
use sim_core::{Played, Purpose};
use sim_hardware::faults::FaultName;
use sim_harness::{Overrides, Source};

use crate::environment::{Environment, Interleaving};
use crate::machines::World;
use crate::mixed::{Database as _, Request};
use crate::sql::Connection;
use crate::{Scenario, direction, faults, run};

pub use crate::mixed::Failure;

/// For how long the workload can go on after the cluster has recovered.
pub const PATIENCE: Duration = Duration::from_mins(1);

pub fn faults() -> Vec<FaultName> {
    faults::names()
}

/// Three servers with drawn faults. They have the default settings and knobs, because small limits bring errors and deadlocks which no
/// real server has, and they keep all old versions.
pub fn draw(seed: u64, overrides: &Overrides) -> Scenario {
    let drawn = Scenario::draw(&Source::of_seed(seed), overrides).without_work();
    let jobs = Some(Interleaving { held_ppm: 0 });
    let environment = Environment { disks: drawn.environment.disks, jobs, ..Environment::default() };
    Scenario { nodes: 3, retention: u32::MAX, stores: Vec::new(), environment, ..drawn }
}

/// Starts the servers, and then runs `workload`. Also returns its result, unless a checker of the servers has ended the run.
pub fn play<T: Send + 'static>(
    system: &'static str,
    scenario: &Scenario,
    purpose: Purpose,
    workload: impl AsyncFnOnce(Stage<'_>) -> Result<T, Verdict> + Send + 'static,
) -> (Played<()>, Option<T>) {
    run::play(system, scenario, purpose, async move |world| {
        run::found(world).await?;
        run::grow(world).await?;
        Box::pin(workload(Stage(world))).await
    })
}

#[derive(Clone, Copy)]
pub struct Stage<'w>(&'w Rc<World>);

/// A connection to one of the servers.
pub struct Session<'w>(Connection<'w>);

impl<'w> Stage<'w> {
    /// Opens a session with these settings on any node. Also returns the number of that node.
    pub async fn connect(self, settings: &[(&str, String)], patience: Duration) -> Result<(Session<'w>, u8), Failure> {
        let machine = self.0.any_member();
        let mut connection = Connection::open_with(self.0, &machine, settings).await?;
        connection.patience = patience;
        Ok((Session(connection), machine.number))
    }

    /// Runs `work` while the faults happen, and waits until the cluster has recovered. Then `work` has [`PATIENCE`] to end.
    pub async fn under_faults(self, work: impl Future<Output = ()>) -> Result<(), Verdict> {
        let (world, mut work) = (self.0, pin!(maybe_done(work)));
        let faults = async {
            direction::during(world, join(sleep(world.scenario.duration()), run::disturb(world)).map(drop)).await;
            run::end_faults(world).await
        };
        tokio::select! {
            biased;
            recovered = faults => recovered?,
            () = work.as_mut().then(|()| std::future::pending::<()>()) => {}
        }
        self.within(PATIENCE, work).await;
        run::settle(world).await
    }

    /// `None` if the work takes longer.
    pub async fn within<T>(self, time: Duration, work: impl Future<Output = T>) -> Option<T> {
        self.0.runtime.timeout(time, work).await
    }

    pub fn now_ns(self) -> u64 {
        self.0.now_ns()
    }

    pub async fn sleep(self, duration: Duration) {
        sleep(duration).await;
    }

    pub fn record(self, node: Option<u8>, what: What) {
        self.0.record.event(node, what);
    }

    pub fn count(self, outcome: Outcome, has_written: bool) {
        self.0.count(outcome, has_written);
    }

    pub fn count_fault(self, name: &str) {
        self.0.record.count_fault(name);
    }

    /// A finding that is made now.
    pub fn finding(self, checker: &str, anomaly: &str, message: String) -> Finding {
        self.0.record.finding(checker, anomaly, message)
    }
}

impl Session<'_> {
    /// Sends statements in one message. `data` has the rows of a COPY.
    pub async fn send(&mut self, sql: &str, data: Option<&str>) -> Result<Vec<TextResult>, Failure> {
        self.0.request(data.map_or(Request::Query(sql), |data| Request::Copy(sql, data))).await
    }

    pub fn is_in_transaction(&self) -> bool {
        self.0.is_in_transaction
    }
}
