//! Schedules threads by drawn priorities, after PCT (Burckhardt et al., ASPLOS 2010).
//!
//! Many races need one thread to stand still while another makes hundreds of calls. A fair choice at each switch hardly ever
//! does that. Here the ready thread with the highest priority runs, until a *change point* drops it below all others.
//!
//! PCT spreads its change points over a run of known length. That length is unknown here, so each call is one by chance. A
//! thread's first calls of each kind are likely ones, which suits short programs. For long ones, each seed favours a few kinds of
//! calls, so that a rare kind is not drowned by the frequent ones.
//!
//! Linux starves no thread, and programs rely on that. So a thread drops when it yields, and rises when it has waited for long.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::time::Duration;

use sim_hardware::draw::{Dice, below, chance};

use super::host::up_to;
use super::{Topic, Tracer};
use crate::kernel::Tracee;

/// A thread that has been ready for so long rises above all others. A busy Linux lets it wait as long.
const MAX_WAIT: Duration = Duration::from_millis(4);
const MAX_STALL: Duration = Duration::from_millis(2);

/// The nth call of a kind is a change point with this chance, divided by n.
const FIRST_CALL_PPM: u32 = 300_000;

/// A seed favours one of so many kinds of calls.
const FAVOURED_ONE_IN: u64 = 8;
const FAVOURED_PPM: u32 = 300_000;

/// From the lowest to the highest.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Level {
    /// The later a thread has dropped, the lower it is.
    Dropped(Reverse<Duration>),
    Drawn(u64),
    Risen(Duration),
}

#[derive(Default)]
pub struct Priority {
    /// `None` until the thread is first ready.
    level: Option<Level>,
    /// When another thread was first preferred to it, since its last turn.
    passed_over_at: Option<Duration>,
    /// How often it has stood before each kind of call.
    calls: BTreeMap<u64, u32>,
    /// Its turns when that was last counted.
    turns: u64,
}

/// Whether a run of one program has priorities. The other half of the seeds switch at random.
pub fn are_drawn(seed: u64) -> bool {
    below(&mut Dice::of([seed, Topic::Temper as u64, 1, 0]), 2) == 0
}

/// The chance of a change point before this kind of call, however often it was made.
fn steady_ppm(seed: u64, kind: u64) -> u32 {
    let choice = |name, number, bound| below(&mut Dice::of([seed, Topic::Temper as u64, name, number]), bound);
    if choice(2, kind, FAVOURED_ONE_IN) == 0 {
        FAVOURED_PPM
    } else {
        [1_000, 10_000, 100_000][choice(3, 0, 3) as usize]
    }
}

impl Tracer {
    /// For the thread that has had the last turn.
    pub(super) fn drop_at_change_point(&mut self, tracee: Tracee, has_yielded: bool) {
        let (seed, time, mut dice) = (self.seed, self.time, self.dice(Topic::Switch, tracee));
        let thread = self.thread(tracee);
        // The owner of the tracer may interrupt it several times between two turns.
        if std::mem::replace(&mut thread.priority.turns, thread.turns) == thread.turns {
            return;
        }
        let kind = thread.call.as_ref().map_or(u64::MAX, |call| call.number.id() as u64);
        let count = thread.priority.calls.entry(kind).or_default();
        *count = count.saturating_add(1);
        let is_early_point = chance(&mut dice, FIRST_CALL_PPM / *count);
        if has_yielded || is_early_point || chance(&mut dice, steady_ppm(seed, kind)) {
            thread.priority.level = Some(Level::Dropped(Reverse(time)));
        }
        // As if another program had taken the processor. Only so can a sleeping thread overtake it.
        let stalls = is_early_point && thread.held_until.is_none() && below(&mut dice, 2) == 0;
        let stall = up_to(MAX_STALL, &mut dice);
        if stalls && self.schedule.spend(stall) {
            self.thread(tracee).held_until = Some(time + stall);
        }
    }

    pub(super) fn choose_by_priority(&mut self, ready: &[Tracee]) -> Option<Tracee> {
        let (seed, time) = (self.seed, self.time);
        let chosen = ready.iter().copied().max_by_key(|tracee| {
            let thread = self.thread(*tracee);
            let waited = time.saturating_sub(*thread.priority.passed_over_at.get_or_insert(time));
            if waited >= MAX_WAIT {
                thread.priority.level = Some(Level::Risen(time));
            }
            let draw = || Level::Drawn(below(&mut Dice::of([seed, Topic::Temper as u64, 4, thread.key]), u64::MAX));
            (*thread.priority.level.get_or_insert_with(draw), waited)
        })?;
        self.thread(chosen).priority.passed_over_at = None;
        Some(chosen)
    }
}
