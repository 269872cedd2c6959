//! Measures the turns of a node. No client gets an answer during a turn, so a long one delays them all.

use std::time::Duration;

use prometheus_client::metrics::histogram::Histogram;
use rustix::time::{ClockId, clock_gettime};

use super::metrics::BUCKETS;

pub(crate) struct Turns {
    pub(super) cpu_seconds: Histogram,
    pub(super) sync_seconds: Histogram,
    /// Reading the clock is a system call, so a server without metrics does not.
    is_on: bool,
    /// The CPU time of the thread at the end of the last turn.
    last: Option<Duration>,
}

impl Turns {
    pub fn new(is_on: bool) -> Self {
        Self { cpu_seconds: Histogram::new(BUCKETS), sync_seconds: Histogram::new(BUCKETS), is_on, last: None }
    }

    /// Takes the time that a turn has needed to make new log entries durable.
    pub fn note_sync(&self, time: Duration) {
        self.sync_seconds.observe(time.as_secs_f64());
    }

    /// The connections share the node's thread, so what they have done since the last turn counts too.
    pub fn end_one(&mut self) {
        if self.is_on {
            let now = Duration::try_from(clock_gettime(ClockId::ThreadCPUTime)).unwrap_or_default();
            if let Some(last) = self.last.replace(now) {
                self.cpu_seconds.observe(now.saturating_sub(last).as_secs_f64());
            }
        }
    }
}
