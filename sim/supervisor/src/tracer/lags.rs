//! Lets threads lag in virtual time, mostly before rare kinds of calls.
//!
//! A call takes a microsecond, and a sync about a thousand times as long. So a reader can finish all its work during the first
//! commit of a writer, whichever thread the scheduler prefers. A *lag* holds a thread before a call for some milliseconds, as if
//! another program had taken the processor. That spreads the reader over many commits.
//!
//! Most lags are short, and a few are a hundred times as long. Only so can one lag outlast several lags of another thread.
//!
//! If all calls had the same chance, nearly all lags would fall on the two or three kinds of a program's inner loop. So each kind
//! gets about as many lags, say one for each 100 calls of the run. After 900 calls of `fcntl` and 100 of `munmap`, the chance is then
//! 1.1 % before the next `fcntl`, and 10 % before the next `munmap`.

use std::collections::BTreeMap;
use std::time::Duration;

use sim_hardware::draw::{Dice, MILLION, below, chance};
use syscalls::Sysno;

use super::host::up_to;
use super::{Topic, Tracer};
use crate::kernel::Tracee;

/// A lag is drawn up to this time, after that was halved between 0 and 7 times.
const LONGEST: Duration = Duration::from_millis(32);

/// All lags of a run together. Without a bound, they could use up its time.
const BUDGET: Duration = Duration::from_secs(10);

pub struct Lags {
    /// How many lags each kind gets for a million calls of all kinds.
    share_ppm: u32,
    left: Duration,
    /// How often the threads have stood before each kind of call.
    counts: BTreeMap<Sysno, u64>,
    total: u64,
}

impl Lags {
    /// For a run of one program. Half of the seeds have none.
    pub fn of_seed(seed: u64) -> Option<Self> {
        let mut dice = Dice::of([seed, Topic::Lag as u64, 0, 0]);
        let share_ppm = [2_000, 10_000, 50_000][below(&mut dice, 3) as usize];
        (below(&mut dice, 2) == 0).then(|| Self::new(share_ppm))
    }

    fn new(share_ppm: u32) -> Self {
        Self { share_ppm, left: BUDGET, counts: BTreeMap::new(), total: 0 }
    }

    /// Counts a call, and returns the chance of a lag before it.
    fn count(&mut self, kind: Sysno) -> u32 {
        *self.counts.entry(kind).or_default() += 1;
        self.total += 1;
        let ppm = u64::from(self.share_ppm) * self.total / self.counts[&kind];
        ppm.min(u64::from(MILLION / 2)) as u32
    }
}

impl Tracer {
    /// Returns whether the thread lags before its turn.
    pub(super) fn lag(&mut self, tracee: Tracee) -> bool {
        let mut dice = self.dice(Topic::Lag, tracee);
        let (Some(lags), Some(call)) = (&mut self.lags, &self.threads[&tracee].call) else { return false };
        if call.has_waited || !chance(&mut dice, lags.count(call.number)) {
            return false;
        }
        let lag = up_to(LONGEST / (1 << below(&mut dice, 8)), &mut dice);
        let Some(left) = lags.left.checked_sub(lag) else { return false };
        lags.left = left;
        self.thread(tracee).held_until = Some(self.time + lag);
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rare_kind_of_call_has_a_higher_chance() {
        let mut lags = Lags::new(10_000);
        let chances: Vec<u32> =
            (1..=1_000).map(|call| lags.count(if call % 10 == 0 { Sysno::munmap } else { Sysno::fcntl })).collect();
        assert_eq!(chances[998..], [11_100, 100_000]);
    }
}
