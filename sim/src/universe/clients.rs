//! Runs the clients of a scenario, so that each run gives the checkers something to compare.
//!
//! Faults can keep a cluster from answering for as long as they last. So the clients go on afterwards, in *overtime*:
//!
//! - They run the operations that they have left, without their long pauses.
//! - A client whose operations nearly all fail keeps the last quarter of them for the overtime.
//! - Each timeout doubles a client's next one. A large commit can take longer than the drawn timeout even without faults, and
//!   would otherwise be abandoned and begun again for ever.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::pin::pin;
use std::rc::Rc;

use scenarios::{Client as _, NextStep, Recorder, Setup, run_paced_client};

use super::system::System;
use super::{Universe, tasks};

/// The longest pause between two operations in overtime. Drawn bursts have the same.
const OVERTIME_PAUSE_US: u64 = 3_000;
/// A shorter program keeps nothing for the overtime. It was written or shrunk for the moments at which it runs.
const LEAST_STEPS: usize = 16;
/// A client keeps operations if fewer than one in so many have succeeded.
const FEW_SUCCESSES: usize = 8;
/// The time after which such a client looks again whether the faults have ended.
const LOOK_NS: u64 = 100_000_000;

#[derive(Default)]
pub(super) struct Clients {
    /// How many have not finished their programs, and how many of those wait for the overtime.
    unfinished: Cell<usize>,
    waiting: Cell<usize>,
    /// Whether the history has a commit. A run without one is vacuous.
    pub has_commit: Cell<bool>,
    /// By client: its timeout in milliseconds, if that has grown.
    timeouts_ms: RefCell<BTreeMap<u32, u32>>,
}

/// The record of a running client. It is kept when the client is dropped, because a client can be aborted at any time.
struct Kept {
    recorder: Recorder,
    all: Rc<RefCell<Vec<Recorder>>>,
}

impl Drop for Kept {
    fn drop(&mut self) {
        self.all.borrow_mut().push(std::mem::take(&mut self.recorder));
    }
}

impl<S: System> Universe<S> {
    /// Runs the clients under faults, ends the faults, and lets the clients finish. Stops at a violation.
    pub(super) async fn run_clients(self: &Rc<Self>, setup: Setup, records: &Rc<RefCell<Vec<Recorder>>>) {
        let Clients { unfinished, waiting, .. } = &self.clients;
        unfinished.set(self.scenario.clients.len());
        let start = |position| {
            let kept = Kept { recorder: Recorder::new(), all: Rc::clone(records) };
            tasks::spawn(tasks::UNIVERSE, Rc::clone(self).run_client(position, setup, kept))
        };
        let clients: Vec<_> = (0..unfinished.get()).map(start).collect();
        // The clients get the full time from now on, even if the cluster was slow to fill the tables.
        let end = tasks::now_ns() + self.scenario.safety_us * 1_000;
        self.wait_for_clients(end, || unfinished.get() == waiting.get()).await;
        if self.violation.borrow().is_none() {
            self.begin_liveness();
            self.wait_for_clients(self.liveness_end(), || unfinished.get() == 0 || self.is_destroyed.get()).await;
        }
        clients.into_iter().for_each(tasks::kill);
        // A killed task is dropped when the others wait, and only that keeps its record.
        tasks::sleep_ns(1).await;
    }

    async fn wait_for_clients(&self, end_ns: u64, are_done: impl Fn() -> bool) {
        let done = || (are_done() || self.violation.borrow().is_some()).then_some(());
        tasks::before(end_ns, pin!(self.found.wait(done))).await;
    }

    async fn run_client(self: Rc<Self>, position: usize, setup: Setup, mut kept: Kept) {
        let program = &self.scenario.clients[position];
        let mut client = S::connect(Rc::clone(&self), program.id);
        let think = async |client: &mut S::Client, next| self.think(client, next, program.steps.len()).await;
        run_paced_client(&self.scenario, program, setup, &mut client, &mut kept.recorder, think).await;
        // The record must be kept before the client counts as finished.
        drop(kept);
        self.clients.unfinished.update(|count| count - 1);
        self.found.notify();
    }

    /// Waits until a client with a program of so many `steps` may take the next one.
    async fn think(&self, client: &mut S::Client, next: NextStep, steps: usize) {
        let Clients { waiting, has_commit, .. } = &self.clients;
        has_commit.set(has_commit.get() || next.has_committed);
        let is_starved = next.succeeded * FEW_SUCCESSES < next.number || !has_commit.get();
        if is_starved && steps >= LEAST_STEPS && next.number == steps - steps / 4 && !self.have_faults_ended() {
            waiting.update(|count| count + 1);
            self.found.notify();
            while !self.have_faults_ended() {
                tasks::sleep_ns(LOOK_NS).await;
            }
        }
        let longest_us = if self.have_faults_ended() { OVERTIME_PAUSE_US } else { u64::MAX };
        client.sleep(next.think_us.min(longest_us)).await;
    }

    /// How long a client waits for the answer to a statement before it tries another node.
    pub(crate) fn answer_timeout_ms(&self, client: u32) -> u32 {
        self.clients.timeouts_ms.borrow().get(&client).copied().unwrap_or(self.scenario.client_timeout_ms)
    }

    /// A client has waited in vain for the answer to a statement.
    pub(crate) fn note_timeout(&self, client: u32) {
        if self.have_faults_ended() {
            let doubled_ms = self.answer_timeout_ms(client).saturating_mul(2);
            self.clients.timeouts_ms.borrow_mut().insert(client, doubled_ms);
        }
    }
}
