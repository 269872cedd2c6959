//! The time of a run, and its events: as a digest, as counts, and as a story if somebody has asked for one.

use std::fmt::Arguments;

use sim_core::Note;
use sim_core::digest::Digest;
use sim_core::report::Counts;
use sim_core::verdict::Finding;

#[derive(Default)]
pub(super) struct Record {
    pub now_ns: u64,
    pub digest: Digest,
    pub counts: Counts,
    pub story: Option<Vec<Note>>,
}

impl Record {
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
}
