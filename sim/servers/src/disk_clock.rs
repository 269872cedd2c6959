//! Keeps the clock of a simulated disk in step with the time of the run.
//!
//! The clock of a disk advances with each operation, but a node does not wait for all of them: a job has its own thread, and a
//! long turn is cut short. So that clock is ahead by the time that was skipped. If the disk were told the plain time of the run,
//! its clock would stand still until the run has caught up, and a write-back of 4 ms could take 10 seconds.

use std::cell::Cell;
use std::time::Duration;

use sim_hardware::disk::SimDisk;

#[derive(Default)]
pub(super) struct DiskClock {
    ahead_us: Cell<u64>,
}

impl DiskClock {
    /// Notes time of the disk for which nobody has waited.
    pub fn skip(&self, time_us: u64) {
        self.ahead_us.update(|ahead_us| ahead_us + time_us);
    }

    /// Lets the disk work in the background, up to this time of the run.
    pub fn advance(&self, disk: &SimDisk, now: Duration) {
        disk.tell_time_us(now.as_micros() as u64 + self.ahead_us.get());
    }
}
