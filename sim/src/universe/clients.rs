//! Runs the clients of a scenario, so that each run gives the checkers something to compare.
//!
//! Faults can keep a cluster from answering for as long as they last. So the clients go on afterwards, in *overtime*:
//!
//! - They run the operations that they have left, without their long pauses.
//! - A client whose operations nearly all fail keeps the last quarter of them for the overtime.
//! - If no client has committed so far, those operations wait until the cluster has accepted a trial write. A fault can have
//!   effects long after its end: a node whose clock has jumped back by 13 seconds gets no tick for 13 seconds.
//! - A client that ends its program while no client has committed repeats the operations that did not succeed, until one commits.
//!   The few writes that it has kept may all have timed out.
//! - Each timeout doubles a client's next one. A large commit can take longer than the drawn timeout even without faults, and
//!   would otherwise be abandoned and begun again for ever.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::ops::ControlFlow;
use std::pin::pin;
use std::rc::Rc;

use scenarios::{Client as _, NextStep, Recorder, Setup, SetupError, run_paced_client, run_write};

use super::orrery::{AnyClient, Orrery};
use super::{Universe, tasks};

/// The client that sends the trial write.
const TRIAL_CLIENT: u32 = 9_996;
/// The longest pause between two operations in overtime. Drawn bursts have the same.
const OVERTIME_PAUSE_US: u64 = 3_000;
/// A shorter program keeps nothing for the overtime. It was written or shrunk for the moments at which it runs.
const LEAST_STEPS: usize = 16;
/// A client keeps operations if fewer than one in so many have succeeded.
const FEW_SUCCESSES: usize = 8;
/// The time after which such a client looks again whether it can go on.
const LOOK_NS: u64 = 100_000_000;

#[derive(Default)]
pub(super) struct Clients {
    /// How many have not finished their programs, and how many of those wait for the overtime.
    unfinished: Cell<usize>,
    waiting: Cell<usize>,
    /// Whether the history has a commit. A run without one is vacuous.
    pub has_commit: Cell<bool>,
    trial_write: Cell<TrialWrite>,
    /// By client: its timeout in milliseconds, if that has grown.
    timeouts_ms: RefCell<BTreeMap<u32, u32>>,
}

impl Clients {
    /// Whether one more client has connected, to send the trial write.
    pub fn has_trial_client(&self) -> bool {
        self.trial_write.get() != TrialWrite::NotSent
    }
}

/// The write that tells when the cluster works again. It is no part of the history.
#[derive(Clone, Copy, Default, PartialEq)]
enum TrialWrite {
    #[default]
    NotSent,
    Pending,
    Ended,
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

impl Universe {
    /// Runs the clients under faults, ends the faults, and lets the clients finish. Stops at a violation.
    /// Fails if the trial write gets a wrong answer.
    pub(super) async fn run_clients(
        self: &Rc<Self>,
        setup: Setup,
        records: &Rc<RefCell<Vec<Recorder>>>,
    ) -> Result<(), SetupError> {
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
        let mut trial = Ok(());
        if self.violation.borrow().is_none() {
            self.begin_liveness();
            let end = self.liveness_end();
            trial = self.send_trial_write(end).await;
            self.wait_for_clients(end, || unfinished.get() == 0 || self.is_destroyed.get()).await;
        }
        clients.into_iter().for_each(tasks::kill);
        // A killed task is dropped when the others wait, and only that keeps its record.
        tasks::sleep_ns(1).await;
        trial
    }

    /// Repeats a write until it succeeds, if the history still needs a commit and clients can keep operations for that.
    /// It may time out, because the final read has to judge the progress of the cluster.
    async fn send_trial_write(self: &Rc<Self>, end_ns: u64) -> Result<(), SetupError> {
        let Clients { unfinished, has_commit, trial_write, .. } = &self.clients;
        let can_keep = self.scenario.clients.iter().any(|program| program.steps.len() >= LEAST_STEPS);
        if has_commit.get() || !can_keep || unfinished.get() == 0 || self.is_destroyed.get() {
            return Ok(());
        }
        trial_write.set(TrialWrite::Pending);
        let mut client = Orrery::connect(Rc::clone(self), TRIAL_CLIENT);
        let written = tasks::before(end_ns, pin!(run_write(&mut client))).await;
        trial_write.set(TrialWrite::Ended);
        written.unwrap_or(Ok(()))
    }

    async fn wait_for_clients(&self, end_ns: u64, are_done: impl Fn() -> bool) {
        let done = || (are_done() || self.violation.borrow().is_some()).then_some(());
        tasks::before(end_ns, pin!(self.found.wait(done))).await;
    }

    async fn run_client(self: Rc<Self>, position: usize, setup: Setup, mut kept: Kept) {
        let program = &self.scenario.clients[position];
        let mut client = Orrery::connect(Rc::clone(&self), program.id);
        let think = async |client: &mut AnyClient, next| self.think(client, next, program.steps.len()).await;
        run_paced_client(&self.scenario, program, setup, &mut client, &mut kept.recorder, think).await;
        // The record must be kept before the client counts as finished.
        drop(kept);
        self.clients.unfinished.update(|count| count - 1);
        self.found.notify();
    }

    /// Waits until a client with a program of so many `steps` may take the next one. Stops it if it need not repeat any.
    async fn think(&self, client: &mut AnyClient, next: NextStep, steps: usize) -> ControlFlow<()> {
        let Clients { waiting, has_commit, trial_write, .. } = &self.clients;
        has_commit.set(has_commit.get() || next.has_committed);
        if next.is_repetition && (has_commit.get() || steps < LEAST_STEPS) {
            return ControlFlow::Break(());
        }
        let is_starved = next.succeeded * FEW_SUCCESSES < next.number || !has_commit.get();
        let is_too_early = || !self.have_faults_ended() || trial_write.get() == TrialWrite::Pending;
        if is_starved && steps >= LEAST_STEPS && next.number == steps - steps / 4 && is_too_early() {
            waiting.update(|count| count + 1);
            self.found.notify();
            while is_too_early() {
                tasks::sleep_ns(LOOK_NS).await;
            }
        }
        let longest_us = if self.have_faults_ended() { OVERTIME_PAUSE_US } else { u64::MAX };
        client.sleep(next.think_us.min(longest_us)).await;
        ControlFlow::Continue(())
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
