//! The time of a run, and its events: as a digest, as counts, and as a story if somebody has asked for one.

use std::cell::Cell;
use std::fmt::Arguments;

use engine_base::probe::PROBES;

use crate::branch::is_of_behaviour;
use crate::digest::Digest;
use crate::event::{Event, What};
use crate::hardware::draw::Dice;
use crate::odds::Fork;
use crate::report::{Counts, Report};
use crate::verdict::Finding;
use crate::{Played, Purpose};

/// A story tells only so many passes of each probe.
const TOLD_PASSES: u64 = 3;

/// The events of a run so far.
#[derive(Default)]
pub(crate) struct Story {
    pub events: Vec<Event>,
    /// The passes of each probe that are known, in the order of [`PROBES`].
    passes: Vec<u64>,
}

impl Story {
    /// The end of the faults also ends those that would have lasted longer.
    pub fn push(&mut self, event: Event) {
        if event.what == What::Peace {
            self.end_faults(event.at_ns);
        }
        self.events.push(event);
    }

    pub fn end_faults(&mut self, at_ns: u64) {
        for earlier in &mut self.events {
            if let What::Fault { until_ns: Some(until), .. } = &mut earlier.what {
                *until = at_ns.min(*until);
            }
        }
    }

    pub fn add_probes(&mut self, n: u64, at_ns: u64, node: Option<u8>) {
        self.passes.resize(PROBES.len(), 0);
        let first = self.events.len();
        for (probe, known) in PROBES.iter().zip(&mut self.passes) {
            let count = probe.hits.get();
            if count > *known && *known < TOLD_PASSES && is_of_behaviour(probe.name) {
                self.events.push(Event { n, at_ns, node, what: What::Probe { name: probe.name.into(), count } });
            }
            *known = count;
        }
        // The order of the probes depends on the linker.
        self.events[first..].sort_by_cached_key(|event| event.what.to_string());
    }
}

pub struct Record {
    pub now_ns: u64,
    pub digest: Digest,
    pub counts: Counts,
    story: Option<Story>,
    fork: Cell<Option<Fork>>,
    /// After the fork, these decide the new random choices.
    dice: Option<Dice>,
}

impl Record {
    pub fn new(purpose: Purpose, fork: Option<Fork>) -> Self {
        let story = (purpose == Purpose::Story).then(Story::default);
        Self {
            now_ns: 0,
            digest: Digest::default(),
            counts: Counts::default(),
            story,
            fork: Cell::new(fork),
            dice: None,
        }
    }

    /// Adds a note to the digest and to the story.
    pub fn event(&mut self, text: Arguments<'_>) {
        self.event_as(text, None, || What::note(text.to_string()));
    }

    /// Adds a text to the digest, and the event for which it stands to the story.
    pub fn event_as(&mut self, text: Arguments<'_>, node: Option<u8>, what: impl FnOnce() -> What) {
        self.digest.event(0, &[self.now_ns]);
        self.digest.bytes(text.to_string().as_bytes());
        self.show(node, what);
    }

    /// Adds a note to the story alone.
    pub fn tell(&mut self, text: Arguments<'_>) {
        self.show(None, || What::note(text.to_string()));
    }

    /// Adds an event to the story alone. Without a story, the event is never made.
    pub fn show(&mut self, node: Option<u8>, what: impl FnOnce() -> What) {
        if let Some(story) = &mut self.story {
            story.push(Event { n: self.digest.events(), at_ns: self.now_ns, node, what: what() });
        }
    }

    /// Adds the probes that were passed since the last call to the story.
    pub fn show_probes(&mut self, node: Option<u8>) {
        if let Some(story) = &mut self.story {
            story.add_probes(self.digest.events(), self.now_ns, node);
        }
    }

    pub fn has_story(&self) -> bool {
        self.story.is_some()
    }

    /// Returns dice once, when the run has reached its fork. The system must then renew its random choices.
    pub fn fork_if_due(&mut self) -> Option<&mut Dice> {
        let dice = Fork::take_if_due(&self.fork, self.digest.events())?;
        Some(self.dice.insert(dice))
    }

    /// Whether a scheduled fault happens. After a fork, some do not.
    pub fn keeps_fault(&mut self) -> bool {
        self.dice.as_mut().is_none_or(Fork::keeps_fault)
    }

    pub fn count_fault(&mut self, name: &str, count: u64) {
        if count > 0 {
            *self.counts.faults.entry(name.into()).or_default() += count;
        }
    }

    /// A finding that is made now.
    pub fn finding(&self, checker: &str, anomaly: &str, message: String) -> Finding {
        Finding {
            checker: checker.into(),
            anomaly: anomaly.into(),
            message,
            event: self.digest.events(),
            time_us: self.now_ns / 1_000,
            ..Finding::nothing()
        }
    }

    /// Ends the record, and completes a report with its digest, its counts and its story.
    pub fn sum_up(&mut self, report: Report<()>) -> Played<()> {
        let mut counts = std::mem::take(&mut self.counts);
        counts.events = self.digest.events();
        counts.virtual_us = self.now_ns / 1_000;
        let report = Report { digest: self.digest.to_string(), counts, ..report };
        Played { story: self.story.take().unwrap_or_default().events, ..Played::from(report) }
    }
}
