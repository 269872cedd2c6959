//! Collects the evidence for histories that are not linearizable, and replays the orders of those that are.

use std::collections::BTreeMap;

use super::decide::{Part, search};
use super::model::{Hints, Model};
use super::plan::Call;
use super::search::Progress;
use super::trial::{self, Found};
use super::{Decision, Frontier, Illegal, Operation, Options, Prunings, Verdict, Violation};
use crate::budget::Budget;
use crate::history::Invocation;

/// Begins the line of evidence about the one operation that makes a history illegal.
pub const UNPLACED: &str = "cannot be placed: ";

/// The maximum number of operations shown before the one that cannot be placed.
const SHOWN: usize = 12;
/// The maximum number of states in the frontier.
const STATES: usize = 64;
/// The maximum number of configurations to explore for all states of the frontier.
const FRONTIER: u64 = 20_000;

/// Steps, of some nanoseconds each, that the search for evidence may take in addition to some times those of the
/// decision.
const STEPS: u64 = 50_000_000;

/// Asserts that an order is legal: the bare model gives the same answers, and the order respects real time.
pub(super) fn replay<'a, M: Model + 'a>(model: &M, order: impl Iterator<Item = &'a Call<'a, M>>, calls: usize) {
    let (mut model, mut now, mut seen) = (model.clone(), 0, 0);
    for call in order {
        now = now.max(call.invoke);
        seen += 1;
        match call.ret {
            Some(ret) => {
                assert!(model.is_valid_step(call.op, ret), "{:?} -> {ret:?} is not legal where it was placed", call.op);
                assert!(now <= call.complete, "{:?} -> {ret:?} was placed after its return", call.op);
            }
            None => {
                model.invoke(call.op);
            }
        }
    }
    assert!(seen <= calls, "an operation was placed twice");
}

/// The calls of the prefix that ends with the return of `last`. Operations that returned later get an unknown outcome.
fn prefix<'a, M: Model>(calls: &[Call<'a, M>], last: &Call<'a, M>) -> Vec<Call<'a, M>> {
    let until = (last.complete, last.place);
    let called = calls.iter().filter(|call| call.invoke <= last.complete);
    called.map(|call| if (call.complete, call.place) <= until { *call } else { call.crashed() }).collect()
}

/// The result of a search that found no order.
pub(super) struct Refuted {
    /// The number of returns that are known to be explained.
    pub(super) deepest: usize,
    /// The number of configurations explored, over all parts.
    pub(super) explored: u64,
    /// The steps taken in the part without an order.
    pub(super) steps: u64,
    /// The call that is probably the first without a place, as an index into the history.
    pub(super) suspect: Option<usize>,
}

/// Finds the shortest prefix without an order. If the budget is spent or `stop` returns true before, it is the shortest
/// one that is known to have none.
pub(super) fn illegal<M: Model, H: Hints<M>>(
    part: &Part<'_, M>,
    refuted: &Refuted,
    options: &Options,
    stop: &mut dyn FnMut() -> bool,
) -> Illegal<M> {
    let explored = refuted.explored;
    let mut returns: Vec<Call<'_, M>> = part.calls.iter().filter(|call| call.ret.is_some()).copied().collect();
    returns.sort_by_cached_key(|call| (call.complete, call.place));
    let deepest = refuted.deepest.min(returns.len() - 1);
    if !options.evidence {
        let (stuck, part) = (returns[deepest].place, part.name.clone());
        let (prefix, frontier) = (Vec::new(), Vec::new());
        return Illegal { stuck, part, prefix, frontier, complete: false, explored, shortest: false };
    }
    // A prefix costs about as much as the whole history. What costs more than ten times that is not worth it.
    let configurations = explored.saturating_mul(10).saturating_add(10_000).min(options.configurations);
    let mut budget = Budget::new(STEPS.saturating_add(refuted.steps.saturating_mul(4)), stop);
    // The whole history is illegal, so its last return is an upper bound. The first guess is where the search stopped.
    let (mut good, mut bad, mut step) = (deepest, returns.len() - 1, 1);
    let (mut guess, mut explained) = (deepest, deepest);
    // If the prefix with the suspect is illegal, the one before its return is tried next.
    let suspect = returns.iter().position(|call| Some(call.place) == refuted.suspect);
    if let Some(suspect) = suspect {
        guess = suspect.min(bad.saturating_sub(1)).max(good);
    }
    while good < bad && !budget.is_spent() {
        let calls = prefix(&part.calls, &returns[guess]);
        let found = trial::order::<M, H>(&part.model, &calls, (options, configurations), &mut budget);
        if let Found::Illegal = found {
            bad = guess;
            guess = if suspect == Some(bad) { bad.saturating_sub(1) } else { good + (bad - good) / 2 };
        } else {
            if let Found::Legal(_) = found {
                explained = guess + 1;
            }
            good = guess + 1;
            guess = (guess + step).min(good + (bad - good) / 2);
            step *= 2;
        }
    }
    let stuck = returns[bad];
    let (prefix, states, complete) = frontier::<M, H>(part, &returns, bad, (options, configurations), &mut budget);
    let states = states.into_iter().take(STATES);
    let frontier = states.map(|state| Frontier { answer: state.clone().invoke(stuck.op), state }).collect::<Vec<_>>();
    let (stuck, part) = (stuck.place, part.name.clone());
    Illegal { stuck, part, prefix, frontier, complete, explored, shortest: explained == bad }
}

/// A legal order of what returned before `returns[bad]`, the states in which such orders end, and whether these are
/// all.
fn frontier<M: Model, H: Hints<M>>(
    part: &Part<'_, M>,
    returns: &[Call<'_, M>],
    bad: usize,
    (options, configurations): (&Options, u64),
    budget: &mut Budget<'_>,
) -> (Vec<usize>, Vec<M>, bool) {
    let calls = prefix(&part.calls, &returns[bad]);
    // The look-ahead would drop configurations that lead to the operation that cannot be placed. They are wanted here.
    let prunings = Prunings { lookahead: false, ..options.prunings };
    let mut all = search::<M, H>(&part.model, &calls, prunings, options.verify);
    all.want(bad);
    if trial::run(&mut *all, FRONTIER.min(configurations), budget) == Progress::Illegal
        && let Some(order) = all.wanted()
    {
        return (order, all.frontier(bad), true);
    }
    let Some(last) = bad.checked_sub(1) else { return (Vec::new(), vec![part.model.clone()], false) };
    let calls = prefix(&part.calls, &returns[last]);
    let Found::Legal(order) = trial::order::<M, H>(&part.model, &calls, (options, configurations), budget) else {
        return (Vec::new(), Vec::new(), false);
    };
    let mut state = part.model.clone();
    let mut positions = BTreeMap::new();
    positions.extend(calls.iter().map(|call| call.place).zip(0_usize..));
    // The operation that cannot be placed may be in that order with another answer. Then the state before it matters.
    for place in order.iter().take_while(|place| **place != returns[bad].place) {
        if let Some(&at) = positions.get(place) {
            state.invoke(calls[at].op);
        }
    }
    (order, vec![state], false)
}

/// Turns a decision into a checker's verdict.
pub(super) fn verdict<M: Model + Hints<M>>(operations: &[Operation<M::Op, M::Ret>], decision: Decision<M>) -> Verdict {
    match decision {
        Decision::Linearizable { explored, .. } => Verdict::Pass { comparisons: explored },
        Decision::Unknown { why, explored } => Verdict::GaveUp { reason: why, comparisons: explored },
        Decision::Illegal(illegal) => Verdict::Fail(violation(operations, &illegal)),
    }
}

fn violation<M: Model + Hints<M>>(operations: &[Operation<M::Op, M::Ret>], illegal: &Illegal<M>) -> Violation {
    let Illegal { stuck, part, prefix, frontier, complete, .. } = illegal;
    let show = |operation: &Operation<M::Op, M::Ret>| {
        let output = operation.output.as_ref().filter(|_| operation.complete.is_some());
        let output = output.map_or("unknown".into(), M::ret_text);
        let complete = operation.complete.map_or("?".into(), |time| time.to_string());
        let Operation { client, invoke, input, .. } = operation;
        let start = Invocation { client: *client, time: *invoke }.span_start();
        format!("{start}{complete}] {} -> {output}", M::op_text(input))
    };
    let mut evidence = Vec::new();
    if prefix.len() > SHOWN {
        evidence.push(format!("after {} earlier operations:", prefix.len() - SHOWN));
    }
    let shown = &prefix[prefix.len().saturating_sub(SHOWN)..];
    evidence.extend(shown.iter().map(|at| show(&operations[*at])));
    evidence.push(format!("{UNPLACED}{}", show(&operations[*stuck])));
    let mut answers: Vec<String> = Vec::new();
    for Frontier { answer, .. } in frontier {
        let answer = M::ret_text(answer);
        if !answers.contains(&answer) {
            answers.push(answer);
        }
    }
    let (last, others) = (answers.pop(), answers);
    if let Some(last) = last {
        let answers = if others.is_empty() { last } else { format!("{} or {last}", others.join(", ")) };
        let after = if *complete { "every longest legal order" } else { "a longest legal order" };
        evidence.push(format!("after {after} it would have returned {answers}"));
    }
    let key = part.as_ref().map(|part| format!("key {part}: ")).unwrap_or_default();
    Violation {
        checker: "linearizability",
        anomaly: "not-linearizable".into(),
        message: format!("{key}no order of the operations explains {}", show(&operations[*stuck])),
        evidence,
        at: operations[*stuck].complete,
        operations: shown.iter().chain([stuck]).map(|at| operations[*at].reference()).collect(),
    }
}
