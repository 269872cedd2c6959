//! Partitions a history by the parts that the model declares, and searches the parts in turns.

use std::collections::BTreeMap;

use super::bits::{Bits, Wide};
use super::evidence::{self, Refuted};
use super::model::{Hints, Model};
use super::plan::{Call, Plan};
use super::search::{Progress, Resume, Search};
use super::trial::CALL;
use super::unique::{self, Unique};
use super::{Decision, Options, Prunings};
use crate::budget::{Clock, OUT_OF_TIME};
use crate::history::Operation;

/// The number of configurations that a part may explore in its first turn. Each later turn has four times as many.
const FIRST_TURN: u64 = 256;
/// The number of steps after which memory and time are checked: some milliseconds.
const SLICE: u64 = 1 << 18;

/// Decides whether `operations` are linearizable with respect to `model` in its initial state.
pub fn decide<M, H>(model: &M, operations: &[Operation<M::Op, M::Ret>], options: &Options) -> Decision<M>
where
    M: Model,
    H: Hints<M>,
{
    decide_until::<M, H>(model, operations, options, &mut || false)
}

/// Like [`decide`], but gives up soon after `stop` returns true, also in the search for evidence. `stop` is called
/// between slices of some milliseconds.
pub fn decide_until<M, H>(
    model: &M,
    operations: &[Operation<M::Op, M::Ret>],
    options: &Options,
    stop: &mut dyn FnMut() -> bool,
) -> Decision<M>
where
    M: Model,
    H: Hints<M>,
{
    Decider::<M, H>::new(parts::<M, H>(model, operations, options), options).run(stop)
}

/// The history by the parts that the model declares, or as a whole.
pub(super) fn parts<'a, M: Model, H: Hints<M>>(
    model: &M,
    operations: &'a [Operation<M::Op, M::Ret>],
    options: &Options,
) -> Vec<Part<'a, M>> {
    // A single operation that is about no part makes the whole history one part.
    let keys: Option<Vec<H::Key>> =
        if options.split { operations.iter().map(|one| H::key(&one.input)).collect() } else { None };
    let mut keys = keys.map(Vec::into_iter);
    let mut parts: BTreeMap<Option<H::Key>, Vec<usize>> = BTreeMap::new();
    for place in 0..operations.len() {
        let key = keys.as_mut().and_then(Iterator::next);
        parts.entry(key).or_default().push(place);
    }
    let part = |(key, places): (Option<H::Key>, Vec<usize>)| Part {
        name: key.map(|key| format!("{key:?}")),
        model: model.clone(),
        calls: places.into_iter().map(|place| Call::new(place, &operations[place])).collect(),
    };
    parts.into_iter().map(part).collect()
}

/// One part of the object, and the calls on it.
pub(super) struct Part<'a, M: Model> {
    pub(super) name: Option<String>,
    pub(super) model: M,
    pub(super) calls: Vec<Call<'a, M>>,
}

/// A search over `calls`, with the narrowest slot sets that suffice.
pub(super) fn search<'a, M: Model + 'a, H: Hints<M> + 'a>(
    model: &M,
    calls: &[Call<'a, M>],
    prunings: Prunings,
    verify: bool,
) -> Box<dyn Resume<M> + 'a> {
    fn boxed<'a, M: Model + 'a, H: Hints<M> + 'a, B: Bits + 'a>(
        model: M,
        plan: Plan<'a, M>,
        prunings: Prunings,
        verify: bool,
    ) -> Box<dyn Resume<M> + 'a> {
        Box::new(Search::<M, H, B>::new(model, plan, prunings, verify))
    }
    let plan = Plan::new::<H>(calls);
    match plan.width {
        0..=64 => boxed::<M, H, u64>(model.clone(), plan, prunings, verify),
        65..=128 => boxed::<M, H, u128>(model.clone(), plan, prunings, verify),
        _ => boxed::<M, H, Wide>(model.clone(), plan, prunings, verify),
    }
}

enum Stage<'a, M> {
    /// A legal order, as indices into the history.
    Legal(Vec<usize>),
    Open(Box<dyn Resume<M> + 'a>),
}

struct Decider<'a, M: Model, H> {
    parts: Vec<Part<'a, M>>,
    stages: Vec<Stage<'a, M>>,
    options: &'a Options,
    hints: std::marker::PhantomData<H>,
}

impl<'a, M: Model + 'a, H: Hints<M> + 'a> Decider<'a, M, H> {
    fn new(parts: Vec<Part<'a, M>>, options: &'a Options) -> Self {
        Self { parts, stages: Vec::new(), options, hints: std::marker::PhantomData }
    }

    fn run(mut self, stop: &mut dyn FnMut() -> bool) -> Decision<M> {
        let options = self.options;
        let (mut explored, mut turn) = (0, FIRST_TURN);
        let mut clock = Clock::new(stop);
        for at in 0..self.parts.len() {
            let part = &self.parts[at];
            if clock.tick(CALL * part.calls.len() as u64).is_err() {
                return Decision::Unknown { why: OUT_OF_TIME.to_owned(), explored };
            }
            let special =
                if options.special { unique::decide::<M, H>(&part.model, &part.calls) } else { Unique::Other };
            self.stages.push(match special {
                Unique::Legal(order) => {
                    explored += part.calls.len() as u64;
                    Stage::Legal(order)
                }
                Unique::Illegal(_) => {
                    let refuted = Refuted { deepest: 0, explored: part.calls.len() as u64, steps: 0, suspect: None };
                    let illegal = evidence::illegal::<M, H>(part, &refuted, options, clock.stop);
                    return Decision::Illegal(Box::new(illegal));
                }
                Unique::Other => {
                    Stage::Open(search::<M, H>(&part.model, &part.calls, options.prunings, options.verify))
                }
            });
        }
        // The memory of the parts that wait for their turn.
        let mut waiting: usize = 0;
        // Turns grow, so that an illegal part is found before an expensive legal one is searched to its end.
        loop {
            let (mut open, mut kept) = (false, 0);
            for at in 0..self.parts.len() {
                let Stage::Open(search) = &mut self.stages[at] else { continue };
                let part = &self.parts[at];
                if clock.tick(CALL * part.calls.len() as u64).is_err() {
                    return Decision::Unknown { why: OUT_OF_TIME.to_owned(), explored };
                }
                let before = search.bytes();
                // Most short histories are decided in their first turn, which is cheaper than a shortcut.
                match if options.special && turn == 4 * FIRST_TURN {
                    H::shortcut(&part.model, &part.calls)
                } else {
                    Unique::Other
                } {
                    Unique::Legal(order) => {
                        waiting = waiting.saturating_sub(before);
                        self.stages[at] = Stage::Legal(order);
                        continue;
                    }
                    Unique::Illegal(suspects) => {
                        // These steps let the search for evidence try some dozens of prefixes.
                        let steps = 8 * CALL * part.calls.len() as u64;
                        let refuted =
                            Refuted { deepest: search.deepest(), explored, steps, suspect: suspects.first().copied() };
                        return Decision::Illegal(Box::new(evidence::illegal::<M, H>(
                            part, &refuted, options, clock.stop,
                        )));
                    }
                    Unique::Other => {}
                }
                let mut left = turn;
                let progress = loop {
                    let already = search.explored();
                    let progress = search.run(left.min(options.configurations.saturating_sub(explored)), SLICE);
                    explored += search.explored() - already;
                    left = left.saturating_sub(search.explored() - already);
                    if progress != Progress::More {
                        break progress;
                    }
                    // `waiting + kept` counts this part with the size that it had before its turn.
                    let why = if explored >= options.configurations {
                        Some(format!("the limit of {} configurations was reached", options.configurations))
                    } else if (waiting + kept).saturating_sub(before) + search.bytes() > options.bytes {
                        Some(format!("the limit of {} bytes was reached", options.bytes))
                    } else {
                        (clock.stop)().then(|| OUT_OF_TIME.to_owned())
                    };
                    if let Some(why) = why {
                        let part = self.parts[at].name.as_ref().map(|name| format!("key {name}: ")).unwrap_or_default();
                        return Decision::Unknown { why: format!("{part}{why}"), explored };
                    }
                    if left == 0 {
                        break progress;
                    }
                };
                waiting = waiting.saturating_sub(before);
                match progress {
                    Progress::Legal => self.stages[at] = Stage::Legal(search.order()),
                    Progress::Illegal => {
                        let refuted =
                            Refuted { deepest: search.deepest(), explored, steps: search.steps(), suspect: None };
                        let illegal = evidence::illegal::<M, H>(&self.parts[at], &refuted, options, clock.stop);
                        return Decision::Illegal(Box::new(illegal));
                    }
                    Progress::More => {
                        open = true;
                        kept += search.bytes();
                    }
                }
            }
            if !open {
                return Decision::Linearizable { order: self.order(), explored };
            }
            waiting = kept;
            turn = turn.saturating_mul(4);
        }
    }

    /// Merges the orders of the parts. Each operation gets the earliest moment at which it can take effect, which is
    /// not after its return. A merge by these moments respects real time across parts.
    fn order(&self) -> Vec<usize> {
        let mut moments = Vec::new();
        for (part, stage) in self.parts.iter().zip(&self.stages) {
            let Stage::Legal(order) = stage else { continue };
            // The calls of a part are in the order of the history, so a binary search finds them.
            let call = |place: &usize| {
                let at = part.calls.binary_search_by_key(place, |call| call.place);
                at.map_or_else(|_| unreachable!("an order has the calls of its part only"), |at| &part.calls[at])
            };
            let mut now = 0;
            for place in order {
                now = now.max(call(place).invoke);
                moments.push((now, *place));
            }
            if self.options.verify {
                evidence::replay(&part.model, order.iter().map(call), part.calls.len());
            }
        }
        // The sort is stable, so the order within a part stays.
        moments.sort_by_cached_key(|(now, _)| *now);
        moments.into_iter().map(|(_, place)| place).collect()
    }
}
