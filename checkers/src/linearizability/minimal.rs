//! Reduces an illegal history to a minimal core.
//!
//! There are two ways to drop an operation. *Deleting* it is the obvious one. But a read of a deleted write is illegal
//! by itself, so what is left is often a single read. *Forgetting* it only makes its outcome unknown: it may have taken
//! effect at any time after its call, or never. What is left then are operations whose answers contradict each other
//! whatever else happened. Forgetting never makes a legal history illegal, so one attempt for each operation is enough.
//! Deletion is tried until nothing more can go. Both begin with large pieces (delta debugging, Zeller and Hildebrandt
//! 2002).
//!
//! A search takes the longer, the more operations are forgotten, because each may take effect at any time. So
//! forgetting begins with all but the latest returns, and goes back only as far as the contradiction does.

use super::decide::{Part, parts};
use super::model::{Hints, Model};
use super::plan::Call;
use super::trial::{self, Found};
use super::unique::{self, Unique};
use super::{Illegal, Operation, Options};
use crate::budget::Budget;

/// The maximum number of configurations that one attempt explores.
const ATTEMPT: u64 = 20_000;

/// The maximum number of steps, of some nanoseconds each, that all attempts take together.
const STEPS: u64 = 100_000_000;

/// How operations are dropped.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Drop {
    /// Their outcome becomes unknown.
    Forget,
    /// They are removed from the history.
    Delete,
}

/// The core of an illegal history. Operations are indices into it, in ascending order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Core {
    /// Operations that are illegal together. If any of them is dropped too, the rest is legal.
    pub operations: Vec<usize>,
    /// With [`Drop::Forget`]: dropped operations that this needs, since they take effect when one of `operations` is
    /// forgotten too. All others could as well be deleted. Empty if the core is not minimal.
    pub possible: Vec<usize>,
    /// Whether no more operations can be dropped. `false` if the budget was spent before that was known.
    pub minimal: bool,
}

/// Reduces a history that was found to be `illegal`. `options` limits each attempt, and `attempts` their number.
pub fn minimal<M: Model, H: Hints<M>>(
    model: &M,
    operations: &[Operation<M::Op, M::Ret>],
    illegal: &Illegal<M>,
    drop: Drop,
    (options, attempts): (&Options, u64),
) -> Core {
    minimal_until::<M, H>(model, operations, illegal, drop, (options, attempts), &mut || false)
}

/// Like [`minimal`], but soon after `stop` returns true it returns the smallest core found so far.
pub(crate) fn minimal_until<M: Model, H: Hints<M>>(
    model: &M,
    operations: &[Operation<M::Op, M::Ret>],
    illegal: &Illegal<M>,
    drop: Drop,
    (options, attempts): (&Options, u64),
    stop: &mut dyn FnMut() -> bool,
) -> Core {
    let none = Core { operations: Vec::new(), possible: Vec::new(), minimal: false };
    let part = parts::<M, H>(model, operations, options)
        .into_iter()
        .find(|part| part.calls.iter().any(|call| call.place == illegal.stuck));
    let Some(mut part) = part else { return none };
    let Some(stuck) = part.calls.iter().find(|call| call.place == illegal.stuck).copied() else { return none };
    // Operations that were called later cannot matter.
    part.calls.retain(|call| call.invoke <= stuck.complete);
    let until = (stuck.complete, stuck.place);
    // Operations that returned later are forgotten from the start.
    for call in &mut part.calls {
        if (call.complete, call.place) > until {
            *call = call.crashed();
        }
    }
    let kept = part.calls.iter().map(|call| drop == Drop::Delete || call.ret.is_some()).collect();
    let budget = Budget::new(STEPS, stop);
    let mut shrinker =
        Shrinker::<M, H> { part, kept, drop, options, attempts, budget, sure: true, hints: Default::default() };
    if drop == Drop::Forget {
        shrinker.narrow();
    }
    shrinker.shrink();
    let places = |shrinker: &Shrinker<'_, '_, M, H>, want: &dyn Fn(usize) -> bool| {
        let calls = shrinker.part.calls.iter().enumerate();
        calls.filter(|(at, _)| want(*at)).map(|(_, call)| call.place).collect::<Vec<usize>>()
    };
    let possible = if drop == Drop::Forget && shrinker.sure { shrinker.possible() } else { Vec::new() };
    let operations = places(&shrinker, &|at| shrinker.kept[at]);
    Core { operations, possible, minimal: shrinker.sure }
}

struct Shrinker<'a, 'b, M: Model, H> {
    part: Part<'a, M>,
    /// By call of the part: whether it is kept.
    kept: Vec<bool>,
    drop: Drop,
    options: &'a Options,
    attempts: u64,
    budget: Budget<'b>,
    /// Whether every attempt was decided.
    sure: bool,
    hints: std::marker::PhantomData<H>,
}

impl<'a, M: Model + 'a, H: Hints<M> + 'a> Shrinker<'a, '_, M, H> {
    fn history(&self, kept: &[bool]) -> Vec<Call<'a, M>> {
        let calls = self.part.calls.iter().zip(kept);
        match self.drop {
            Drop::Forget => calls.map(|(call, kept)| if *kept { *call } else { call.crashed() }).collect(),
            Drop::Delete => calls.filter(|(_, kept)| **kept).map(|(call, _)| *call).collect(),
        }
    }

    fn is_spent(&self) -> bool {
        self.attempts == 0 || self.budget.is_spent()
    }

    /// Drops all but `kept` if the history is then still illegal, and returns whether it is.
    fn keep(&mut self, kept: Vec<bool>) -> bool {
        self.attempts = self.attempts.saturating_sub(1);
        let found = self.order(&kept);
        self.sure &= !matches!(found, Found::Unknown);
        let illegal = matches!(found, Found::Illegal);
        if illegal {
            self.kept = kept;
        }
        illegal
    }

    fn order(&mut self, kept: &[bool]) -> Found {
        let configurations = self.options.configurations.min(ATTEMPT);
        let calls = self.history(kept);
        trial::order::<M, H>(&self.part.model, &calls, (self.options, configurations), &mut self.budget)
    }

    fn all(&self) -> Vec<usize> {
        (0..self.kept.len()).filter(|at| self.kept[*at]).collect()
    }

    /// Begins with the calls that contradict each other in a register with unique writes, or else with the latest
    /// returns, of which it keeps less than twice as many as needed.
    fn narrow(&mut self) {
        let Part { model, calls, .. } = &self.part;
        if self.options.special
            && let Unique::Illegal(core) = unique::decide::<M, H>(model, calls)
        {
            self.kept.iter_mut().zip(calls).for_each(|(kept, call)| *kept &= core.contains(&call.place));
            return;
        }
        let mut latest = self.all();
        latest.sort_by_cached_key(|at| std::cmp::Reverse((self.part.calls[*at].complete, self.part.calls[*at].place)));
        let mut count = 1;
        while count < latest.len() && !self.is_spent() {
            let mut kept = vec![false; self.kept.len()];
            latest[..count].iter().for_each(|at| kept[*at] = true);
            if self.keep(kept) {
                return;
            }
            count *= 2;
        }
    }

    fn shrink(&mut self) {
        let mut size = self.all().len();
        while size > 0 {
            let mut dropped = false;
            // Failed attempts at large pieces say nothing about small ones, so only the last round counts.
            self.sure = true;
            for piece in self.all().chunks(size) {
                if self.is_spent() {
                    self.sure = false;
                    return;
                }
                let mut kept = self.kept.clone();
                for at in piece {
                    kept[*at] = false;
                }
                dropped |= self.keep(kept);
            }
            if size > 1 {
                size /= 2;
            } else if !dropped || self.drop == Drop::Forget {
                size = 0;
            }
        }
    }

    /// The dropped operations that take effect in some order if one more operation is forgotten.
    fn possible(&mut self) -> Vec<usize> {
        let mut taken = Vec::new();
        for at in self.all() {
            let mut kept = self.kept.clone();
            kept[at] = false;
            if let Found::Legal(order) = self.order(&kept) {
                taken.extend(order);
            }
        }
        taken.sort_unstable();
        taken.dedup();
        taken.retain(|place| !self.part.calls.iter().zip(&self.kept).any(|(call, kept)| *kept && call.place == *place));
        taken
    }
}
