//! The time of a run, and its events: as a digest, as counts, and as a story if somebody has asked for one.

use std::cell::Cell;
use std::fmt::Arguments;

use crate::digest::Digest;
use crate::hardware::draw::Dice;
use crate::odds::Fork;
use crate::report::{Counts, Report};
use crate::verdict::Finding;
use crate::{Note, Played, Purpose};

pub struct Record {
    pub now_ns: u64,
    pub digest: Digest,
    pub counts: Counts,
    story: Option<Vec<Note>>,
    fork: Cell<Option<Fork>>,
    /// After the fork, these decide the new random choices.
    dice: Option<Dice>,
}

impl Record {
    pub fn new(purpose: Purpose, fork: Option<Fork>) -> Self {
        let story = (purpose == Purpose::Story).then(Vec::new);
        Self {
            now_ns: 0,
            digest: Digest::default(),
            counts: Counts::default(),
            story,
            fork: Cell::new(fork),
            dice: None,
        }
    }

    /// Adds an event to the digest and to the story.
    pub fn event(&mut self, text: Arguments<'_>) {
        self.digest.event(0, &[self.now_ns]);
        self.digest.bytes(text.to_string().as_bytes());
        self.tell(text);
    }

    /// Adds a line to the story alone. Without a story, the line is never formatted.
    pub fn tell(&mut self, text: Arguments<'_>) {
        if let Some(story) = &mut self.story {
            story.push(Note { at_ns: self.now_ns, event: self.digest.events(), text: text.to_string() });
        }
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
        Played { story: self.story.take().unwrap_or_default(), ..Played::from(report) }
    }
}
