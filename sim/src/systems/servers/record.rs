//! What has happened in a run: its digest, its counts, its story, and the first violation.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;

use sim_core::digest::Digest;
use sim_core::report::{Counts, Report};
use sim_core::{Note, Played, Purpose};
use tokio::sync::Notify;

use super::network::elapsed;
use super::{Servers, System as _};
use crate::run::verdict::{Finding, Verdict};

pub struct Record {
    digest: RefCell<Digest>,
    pub counts: RefCell<Counts>,
    /// How many comparisons each checker has made.
    checks: RefCell<BTreeMap<&'static str, u64>>,
    /// `None` if nobody has asked for the story.
    story: Option<RefCell<Vec<Note>>>,
    /// The time of the last event, which is also known after a panic has ended the runtime.
    last_ns: Cell<u64>,
    violation: RefCell<Option<Verdict>>,
    has_violation: Notify,
}

impl Record {
    pub fn new(purpose: Purpose) -> Self {
        Self {
            digest: RefCell::default(),
            counts: RefCell::default(),
            checks: RefCell::default(),
            story: (purpose == Purpose::Story).then(RefCell::default),
            last_ns: Cell::new(0),
            violation: RefCell::default(),
            has_violation: Notify::new(),
        }
    }

    /// Adds an event to the digest and to the story.
    pub fn note(&self, text: String) {
        let at_ns = elapsed().as_nanos() as u64;
        self.last_ns.set(at_ns);
        let mut digest = self.digest.borrow_mut();
        digest.event(0, &[at_ns]);
        digest.bytes(text.as_bytes());
        tracing::info!("{text}");
        if let Some(story) = &self.story {
            story.borrow_mut().push(Note { at_ns, event: digest.events(), text });
        }
    }

    pub fn count_fault(&self, name: &str) {
        *self.counts.borrow_mut().faults.entry(name.into()).or_default() += 1;
    }

    pub fn compared(&self, checker: &'static str, count: u64) {
        *self.checks.borrow_mut().entry(checker).or_default() += count;
    }

    /// A finding that is made now.
    pub fn finding(&self, checker: &str, anomaly: &str, message: String) -> Finding {
        let (event, time_us) = (self.digest.borrow().events(), self.last_ns.get() / 1_000);
        Finding { checker: checker.into(), anomaly: anomaly.into(), message, event, time_us, ..Finding::nothing() }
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

    pub fn sum_up(&self, seed: u64, outcome: Verdict) -> Played<()> {
        let (mut counts, digest) = (self.counts.take(), self.digest.borrow().clone());
        (counts.events, counts.virtual_us) = (digest.events(), self.last_ns.get() / 1_000);
        let report = Report {
            outcome,
            digest: digest.to_string(),
            counts,
            checks: self.checks.take().into_iter().map(|(checker, count)| (checker.into(), count)).collect(),
            probes: engine::probe::counts().into_iter().map(|(name, hits)| (name.to_string(), hits)).collect(),
            ..Report::new(seed, Servers::NAME)
        };
        let mut played = Played::from(report);
        played.story = self.story.as_ref().map(RefCell::take).unwrap_or_default();
        played
    }
}
