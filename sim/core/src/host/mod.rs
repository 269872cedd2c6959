//! The machine that plays universes: its time, its stacks and its signals. None of them influences what happens in a
//! universe.

#![expect(clippy::disallowed_types, clippy::disallowed_methods, reason = "measures real time, outside of any universe")]

pub mod interrupt;
pub mod stacks;

use std::time::{Duration, Instant, UNIX_EPOCH};

use rustix::time::{ClockId, clock_gettime};

pub struct WallClock(Instant);

impl WallClock {
    pub fn start() -> Self {
        Self(Instant::now())
    }

    pub fn elapsed(&self) -> Duration {
        self.0.elapsed()
    }
}

pub(crate) fn unix_ms() -> u64 {
    UNIX_EPOCH.elapsed().map_or(0, |time| time.as_millis() as u64)
}

/// Returns the number of cores that this process can use.
pub fn cores() -> usize {
    std::thread::available_parallelism().map_or(1, Into::into)
}

pub fn thread_cpu_us() -> u64 {
    let time = clock_gettime(ClockId::ThreadCPUTime);
    time.tv_sec as u64 * 1_000_000 + time.tv_nsec as u64 / 1_000
}
