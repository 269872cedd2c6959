//! When the sessions make their calls.
//!
//! Time is cut into rounds, and in each one a session makes a burst of calls without a pause. In most seeds all bursts begin
//! together, so that transactions meet. In the others they are spread, so that a fault is likely to meet a call. A session does not
//! make up for the rounds that it has missed, so the rate bounds the cost of a run.

use std::time::{Duration, Instant};

use sim_hardware::draw::{Dice, below};

use crate::phases::Job;

/// Tells the dice of this module from others of the same seed.
const DICE: u64 = u64::from_be_bytes(*b"the pace");

/// Bursts get shorter if a run would have fewer rounds.
const MIN_ROUNDS: u32 = 10;

pub(crate) struct Pace {
    seed: u64,
    began: Instant,
    duration: Duration,
    round: Duration,
    /// The calls of a session in a round.
    burst: u32,
    is_together: bool,
}

impl Pace {
    pub fn start(job: &Job) -> Self {
        let dice = &mut Dice::of([job.seed, DICE, 0, 0]);
        let between_calls = Duration::from_secs(job.client.sessions().into()) / job.client.rate();
        let longest = (job.duration / MIN_ROUNDS).div_duration_f64(between_calls) as u32;
        let burst = longest.clamp(1, 1 << below(dice, 4));
        Self {
            seed: job.seed,
            began: Instant::now(),
            duration: job.duration,
            round: between_calls * burst,
            burst,
            is_together: below(dice, 4) > 0,
        }
    }

    pub fn end(&self) -> Instant {
        self.began + self.duration
    }

    /// No session gets more turns.
    pub fn max_turns(&self) -> u64 {
        self.duration.as_nanos().div_ceil(self.round.as_nanos()) as u64 * u64::from(self.burst)
    }

    /// Waits for the beginning of each burst of a session.
    fn bursts(&self, session: u32) -> impl Iterator<Item = ()> {
        let (mut dice, mut next) = (Dice::of([self.seed, DICE, 1, session.into()]), 0);
        std::iter::from_fn(move || {
            let now = self.began.elapsed();
            let round = u32::max(next, now.div_duration_f64(self.round) as u32);
            next = round + 1;
            let offset = if self.is_together { 0 } else { below(&mut dice, self.round.as_nanos() as u64) };
            let due = self.round * round + Duration::from_nanos(offset);
            (due.max(now) < self.duration).then(|| std::thread::sleep(due.saturating_sub(now)))
        })
    }

    /// Waits for each call of a session.
    pub fn turns(&self, session: u32) -> impl Iterator<Item = ()> {
        let turns = self.bursts(session).flat_map(|()| std::iter::repeat_n((), self.burst as usize));
        turns.take_while(|()| Instant::now() < self.end())
    }
}
