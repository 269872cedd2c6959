//! The end of a run that has passed: without faults and clients, the cluster must come to rest.
//!
//! 1. Clients that were stopped in the middle of a statement repeat it, and must get an answer.
//! 2. A few writes show how fast the cluster is now ([`Pace`](crate::run::pace::Pace)).
//! 3. If old versions are collected, a client reads all rows at the oldest position that is left. A collection that
//!    removes too much shows there first.
//! 4. Every gauge of every node must come back below its bound, first with the clients connected and then without them.
//!
//! The digest and the counts of the run do not cover this part. So a new check here leaves those of old traces as they
//! were.

use std::cell::Cell;
use std::pin::pin;
use std::rc::Rc;

use scenarios::{Recorder, Setup, SetupError, run_oldest, run_write};

use super::orrery::{EARLIER_ROWS, Orrery};
use super::pace::Timed;
use super::phases::Played;
use super::turn::Gauge;
use super::{Universe, tasks};
use crate::run::verdict::{Finding, Verdict};

/// The client that writes at rest.
const WRITING_CLIENT: u32 = 9_998;
/// The client that reads the past at rest.
const OLDEST_CLIENT: u32 = 9_997;
/// About as many writes as fill the tables, so that the fastest of each can be compared.
const WRITES: usize = 4;
/// The clients that connect besides those of the scenario: to fill the tables, to read them at the end, to write and to
/// read the past.
const OWN_CLIENTS: u64 = 4;

/// The longest way of a message, as a rule.
const ARRIVAL_NS: u64 = 20_000_000;

impl Universe {
    /// Changes the verdict of a run that has passed if the cluster does not come to rest.
    pub(super) async fn come_to_rest(self: &Rc<Self>, played: &mut Played) {
        let result = self.rest(played).await;
        // A violation explains more than what it leads to.
        if let Some(finding) = self.violation.take() {
            played.outcome = Verdict::Safety(finding);
        } else if let Err(verdict) = result {
            played.outcome = verdict;
        }
    }

    async fn rest(self: &Rc<Self>, played: &mut Played) -> Result<(), Verdict> {
        self.finish_statements().await?;
        played.pace.after_us = self.write().await?;
        if self.scenario.engine.retention.is_some() {
            self.read_oldest(&mut played.record).await?;
        }
        // A client that leaves takes along what it waits for, so the first look comes before that.
        let extra_clients = u64::from(self.visitors.count.get()) + u64::from(self.clients.has_trial_client());
        let mut compared =
            self.wait_for_gauges(self.scenario.clients.len() as u64 + OWN_CLIENTS + extra_clients).await?;
        compared += self.wait_for_gauges(0).await?;
        played.checks.push(("gauges".into(), compared));
        Ok(())
    }

    async fn finish_statements(self: &Rc<Self>) -> Result<(), Verdict> {
        let open = self.system.unfinished();
        let end = tasks::now_ns() + open.len() as u64 * self.longest_statement_ns();
        if open.is_empty() || tasks::before(end, pin!(Orrery::finish(Rc::clone(self)))).await.is_some() {
            return Ok(());
        }
        let left = self.system.unfinished();
        let message = format!("{} of {} statements got no answer after the faults", left.len(), open.len());
        Err(Verdict::Liveness(self.finding("statements", "no-answer", message, [left, self.system.waits()].concat())))
    }

    /// How long a client may need for a statement when nothing fails. It can ask each node in vain, once to connect and
    /// once for the answer, and then wait for an election. Clocks and messages can be slow, so it gets ten times that.
    fn longest_statement_ns(&self) -> u64 {
        let engine = &self.scenario.engine;
        let election_ms = 2 * u64::from(engine.election_ticks) * u64::from(engine.tick_ms);
        let round_ms = 2 * u64::from(self.scenario.nodes) * u64::from(self.scenario.client_timeout_ms);
        10 * (election_ms + round_ms) * 1_000_000
    }

    /// Returns how long the fastest of a few writes took, in microseconds.
    async fn write(self: &Rc<Self>) -> Result<Option<u64>, Verdict> {
        let fastest_ns = Cell::new(None);
        let writes = async {
            let mut client = Timed::new(Orrery::connect(Rc::clone(self), WRITING_CLIENT), &fastest_ns);
            for _ in 0..WRITES {
                run_write(&mut client).await?;
            }
            Ok::<(), SetupError>(())
        };
        match tasks::before(self.liveness_end(), pin!(writes)).await {
            Some(Ok(())) => Ok(fastest_ns.get().map(|ns| ns / 1_000)),
            Some(Err(error)) => Err(self.wrong_answer("write at rest", &error)),
            None => Err(self.no_progress("writes at rest got no answer")),
        }
    }

    /// Reads the oldest state that is left, and judges all clients again with that.
    async fn read_oldest(self: &Rc<Self>, record: &mut Recorder) -> Result<(), Verdict> {
        let position = self.filled.get().expect("the tables were filled");
        let mut recorder = Recorder::new();
        let mut client = Orrery::connect(Rc::clone(self), OLDEST_CLIENT);
        let read = run_oldest(&self.scenario.workload, Setup { position }, &mut client, &mut recorder);
        if tasks::before(self.liveness_end(), pin!(read)).await.is_none() {
            return Err(self.no_progress("a read of the past got no answer"));
        }
        record.merge(recorder);
        match self.judge_clients(record, None, &mut Vec::new()) {
            verdict @ (Verdict::Safety(_) | Verdict::Rule(_)) => Err(verdict),
            _ => Ok(()),
        }
    }

    /// Waits until all gauges are within their bounds. Returns how many there are. Without `clients`, those that are
    /// connected leave first.
    async fn wait_for_gauges(self: &Rc<Self>, clients: u64) -> Result<u64, Verdict> {
        let end = self.liveness_end();
        loop {
            if clients == 0 {
                // Again each time: a late copy of a request can open a connection that nobody wants.
                Orrery::disconnect(Rc::clone(self)).await;
                tasks::sleep_ns(ARRIVAL_NS).await;
            }
            match self.read_gauges(clients).await {
                Ok(compared) => return Ok(compared),
                // This gauge counts the rows of a table, which a visitor may change.
                Err(finding) if finding.anomaly == EARLIER_ROWS && self.has_visitor_written() => {
                    return Err(self.unexpected(finding));
                }
                Err(finding) if tasks::now_ns() >= end => return Err(Verdict::Liveness(finding)),
                Err(_) => {}
            }
        }
    }

    /// Compares each gauge of each node with its bound, and returns how many there are.
    async fn read_gauges(&self, clients: u64) -> Result<u64, Finding> {
        let nodes = self.remaining();
        for &id in &nodes {
            self.node(id).gauges.take();
            self.node(id).measured.set(Some(clients));
        }
        self.one_turn().await;
        let mut compared = 0;
        for id in nodes {
            let found = |name, message| Finding {
                node: Some(id),
                ..self.finding("gauges", name, message, self.system.waits())
            };
            let Some(gauges) = self.node(id).gauges.take() else {
                return Err(found("no-turn", format!("node {id} does not run, though nothing fails")));
            };
            compared += gauges.len() as u64;
            if let Some(Gauge { name, value, bound }) = gauges.into_iter().find(|gauge| gauge.value > gauge.bound) {
                let message = format!("{name} of node {id} at rest: {value}, and at most {bound} in a healthy node");
                return Err(found(name, message));
            }
        }
        Ok(compared)
    }
}

#[cfg(test)]
mod tests {
    use scenarios::{Mode, Overrides, Scenario};

    use crate::play::play;
    use crate::run::verdict::Verdict;

    /// The clients are stopped early, so most of them have a statement without an answer.
    #[test]
    fn a_cluster_comes_to_rest_after_its_clients_were_stopped() {
        let (seeds, mut rested) = (effort::scaled(40), 0);
        for seed in 0..seeds {
            // In the other mode, a cluster may stop for good.
            let overrides = Overrides { ops: Some(60), mode: Some(Mode::Recoverable), ..Overrides::default() };
            let mut scenario = Scenario::draw(seed, &overrides);
            scenario.safety_us = 1_500_000;
            let report = play(&scenario);
            // A slow cluster may have answered too little until then.
            if matches!(report.outcome, Verdict::Vacuous(_)) {
                continue;
            }
            rested += 1;
            assert!(report.outcome.is_pass(), "seed {seed}: {:?}", report.outcome);
            let gauges = report.checks.iter().find(|(name, _)| name == "gauges");
            assert!(gauges.is_some_and(|(_, compared)| *compared > 0), "seed {seed}: {:?}", report.checks);
            assert!(report.pace.percent().is_some());
        }
        assert!(rested >= seeds * 3 / 4, "only {rested} clusters came to rest");
    }
}
