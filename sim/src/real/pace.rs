//! When the clients of a round work.
//!
//! At a low rate, evenly spread operations would hardly ever meet each other or a fault. So all clients begin a burst of a few
//! operations at the same moment, and faults come during a burst.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use sim_core::host::WallClock;

/// The operations of one client in a burst.
const BURST: usize = 4;

/// The longest sleep without a look at [`Pace::is_over`].
const NAP: Duration = Duration::from_millis(50);

pub(super) struct Pace {
    clock: WallClock,
    period: Duration,
    pub is_over: AtomicBool,
}

impl Pace {
    /// `rate` is in operations of all clients a second.
    pub fn new(clients: usize, rate: u32) -> Self {
        let period = Duration::from_secs((clients * BURST) as u64) / rate;
        Self { clock: WallClock::start(), period, is_over: AtomicBool::new(false) }
    }

    pub fn elapsed(&self) -> Duration {
        self.clock.elapsed()
    }

    fn burst(&self) -> u32 {
        self.elapsed().div_duration_f64(self.period) as u32
    }

    /// Waits until a client may begin a step. Returns the number of the burst, or `None` if the round is over.
    pub fn turn(&self, step: usize) -> Option<u32> {
        if step > 0 && step.is_multiple_of(BURST) {
            self.await_burst();
        }
        (!self.is_over.load(Ordering::Relaxed)).then(|| self.burst())
    }

    /// Waits until the next burst begins, or the round is over.
    pub fn await_burst(&self) {
        let next = self.period * (self.burst() + 1);
        while let Some(left) = next.checked_sub(self.elapsed())
            && !self.is_over.load(Ordering::Relaxed)
        {
            std::thread::sleep(left.min(NAP));
        }
    }
}
