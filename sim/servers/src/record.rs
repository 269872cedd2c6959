//! What has happened in a run: its digest, its counts, its story, and the first violation.

use sim_core::directed::Director;
use sim_core::event::What;
use std::cell::{Cell, RefCell, RefMut};
use std::collections::BTreeMap;

use sim_core::odds::Fork;
use sim_core::overlaps::Overlaps;
use sim_core::report::{Counts, Report};
use sim_core::{Played, Purpose};
use sim_hardware::draw::{Dice, below};
use tokio::sync::Notify;

use super::network::elapsed;
use sim_core::verdict::{Finding, Verdict};

pub struct Record {
    /// Its time is that of the last event, which is also known after a panic has ended the runtime.
    events: RefCell<sim_core::record::Record>,
    /// How many comparisons each checker has made.
    checks: RefCell<BTreeMap<&'static str, u64>>,
    violation: RefCell<Option<Verdict>>,
    has_violation: Notify,
    is_closed: Cell<bool>,
    pub overlaps: Overlaps,
    pub director: Director,
}

pub(super) fn now_ns() -> u64 {
    elapsed().as_nanos() as u64
}

/// The generator of madsim takes no new seed, but skipping some numbers changes all later latencies and schedules.
pub(super) fn skip_random_numbers(dice: &mut Dice) {
    for _ in 0..=below(dice, 10_000) {
        madsim::rand::random::<u64>();
    }
}

impl Record {
    pub fn new(purpose: Purpose, fork: Option<Fork>, director: Director) -> Self {
        Self {
            director,
            events: RefCell::new(sim_core::record::Record::new(purpose, fork)),
            checks: RefCell::default(),
            violation: RefCell::default(),
            has_violation: Notify::new(),
            is_closed: Cell::new(false),
            overlaps: Overlaps::default(),
        }
    }

    /// Adds a note to the digest and to the story.
    pub fn note(&self, text: String) {
        self.event(None, What::Note { text });
    }

    /// Adds an event to both. The number of a machine is that of its lane.
    pub fn event(&self, machine: Option<u8>, what: What) {
        let (mut events, text) = (self.events.borrow_mut(), what.to_string());
        events.now_ns = now_ns();
        events.event_as(format_args!("{text}"), machine, || what);
        tracing::info!(at = ?elapsed(), machine, "{text}");
        if let Some(dice) = events.fork_if_due() {
            skip_random_numbers(dice);
        }
    }

    /// Adds events to the story alone, with the probes that this machine has passed.
    pub fn show(&self, machine: Option<u8>, whats: impl IntoIterator<Item = What>) {
        let mut events = self.events.borrow_mut();
        if events.has_story() && !self.is_closed.get() {
            // The time of a finding is that of the last event in the digest, whatever the purpose of the run is.
            let last_ns = std::mem::replace(&mut events.now_ns, now_ns());
            events.show_probes(machine);
            whats.into_iter().for_each(|what| events.show(machine, || what));
            events.now_ns = last_ns;
        }
    }

    /// The servers are killed when the run has its verdict, which is no part of its story.
    pub fn close_story(&self) {
        self.is_closed.set(true);
    }

    pub fn keeps_fault(&self) -> bool {
        self.events.borrow_mut().keeps_fault()
    }

    pub fn counts(&self) -> RefMut<'_, Counts> {
        RefMut::map(self.events.borrow_mut(), |events| &mut events.counts)
    }

    pub fn count_fault(&self, name: &str) {
        self.events.borrow_mut().count_fault(name, 1);
    }

    pub fn compared(&self, checker: &'static str, count: u64) {
        *self.checks.borrow_mut().entry(checker).or_default() += count;
    }

    /// A finding that is made now.
    pub fn finding(&self, checker: &str, anomaly: &str, message: String) -> Finding {
        self.events.borrow().finding(checker, anomaly, message)
    }

    /// Ends the run from a task in the background, unless an earlier violation has.
    pub fn fail(&self, verdict: Verdict) {
        self.violation.borrow_mut().get_or_insert(verdict);
        self.has_violation.notify_one();
    }

    /// Waits for [`Record::fail`].
    pub async fn violation(&self) -> Verdict {
        self.has_violation.notified().await;
        self.violation.take().expect("it is set before the notification")
    }

    pub fn sum_up(&self, system: &'static str, seed: u64, outcome: Verdict) -> Played<()> {
        self.events.borrow_mut().sum_up(Report {
            outcome,
            account: self.director.account(),
            checks: self.checks.take().into_iter().map(|(checker, count)| (checker.into(), count)).collect(),
            probes: engine::probe::counts()
                .into_iter()
                .map(|(name, hits)| (name.to_string(), hits))
                .chain(self.overlaps.counts())
                .collect(),
            ..Report::new(seed, system)
        })
    }
}
