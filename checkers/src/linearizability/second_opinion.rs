//! Checks the verdicts of our search against stateright's `LinearizabilityTester`, which shares only the model with it.
//!
//! That tester tries all orders and remembers none, so its time can be exponential. It gets only the first calls of a long
//! history, and a budget of steps. If the budget runs out, it gets half as many calls. No clock is involved, so each machine
//! reaches the same verdicts.

use std::cell::Cell;

use stateright::semantics::{ConsistencyTester as _, LinearizabilityTester, SequentialSpec};

use super::{Hints, Model};
use crate::history::Operation;
use crate::{Verdict, Violation};

/// The name of this check in reports.
pub const NAME: &str = "stateright";

/// The usual limit of calls. The tester copies the history in each step, so even without a wrong turn its time is quadratic.
pub const MAX_CALLS: usize = 32;

/// The budget of the tester. A history without concurrent calls takes one step for each call.
const STEPS_PER_CALL: usize = 4;

/// How many configurations our search may explore in a prefix.
const SEARCH_BUDGET: u64 = 20_000;

type Call<M> = Operation<<M as SequentialSpec>::Op, <M as SequentialSpec>::Ret>;

/// Lets stateright judge up to `max_calls` calls of each object, which comes as its initial state and its history.
/// `has_passed` says whether our search has found all these histories linearizable.
///
/// Fails if the two disagree. Otherwise the comparisons are stateright's verdicts, at most one for each object. Returns `None`
/// if there is no verdict, because that does not make a run vacuous.
pub fn check<M: Model + Hints<M>>(
    objects: impl IntoIterator<Item = (M, Vec<Call<M>>)>,
    has_passed: bool,
    max_calls: usize,
) -> Option<Verdict> {
    let mut comparisons = 0;
    for (initial, mut history) in objects {
        history.retain(matters::<M>);
        history.sort_by_cached_key(|call| call.invoke);
        let Some((prefix, theirs)) = judge_prefix(&initial, &history, max_calls) else { continue };
        // Each prefix of a linearizable history is linearizable. So this tests the very verdict on which a run passes.
        let ours = has_passed
            || match super::check(&initial, &prefix, SEARCH_BUDGET) {
                Verdict::Pass { .. } => true,
                Verdict::Fail(_) => false,
                Verdict::GaveUp { .. } => continue,
            };
        if ours != theirs {
            return Some(Verdict::Fail(disagreement::<M>(&prefix, theirs)));
        }
        comparisons += 1;
    }
    (comparisons > 0).then_some(Verdict::Pass { comparisons })
}

/// `None` if the outcome is unknown.
fn answered_at<I, O>(call: &Operation<I, O>) -> Option<u64> {
    call.complete.filter(|_| call.output.is_some()).map(|time| time.max(call.invoke))
}

/// A read without an answer says nothing, but would multiply the orders to try.
fn matters<M: Model + Hints<M>>(call: &Call<M>) -> bool {
    answered_at(call).is_some() || !M::read_only(&call.input, None)
}

/// Returns a prefix that the tester decides within its budget, and whether it is linearizable.
fn judge_prefix<M: Model + Hints<M>>(
    initial: &M,
    history: &[Call<M>],
    max_calls: usize,
) -> Option<(Vec<Call<M>>, bool)> {
    let mut length = history.len().min(max_calls);
    loop {
        let prefix = prefix_of::<M>(history, length);
        if prefix.iter().all(|call| call.output.is_none()) {
            return None;
        }
        if let Some(is_linearizable) = ask_tester(initial, &prefix) {
            return Some((prefix, is_linearizable));
        }
        length /= 2;
    }
}

/// The history as it was just before the call at the index `length`. The calls that were open then have no answer.
fn prefix_of<M: Model + Hints<M>>(history: &[Call<M>], length: usize) -> Vec<Call<M>> {
    let is_early = |time: u64| history.get(length).is_none_or(|next| time < next.invoke);
    let cut = |call: &Call<M>| {
        let complete = answered_at(call).filter(|time| is_early(*time));
        Operation { complete, input: call.input.clone(), output: complete.and(call.output.clone()), ..*call }
    };
    history.iter().take_while(|call| is_early(call.invoke)).map(cut).filter(matters::<M>).collect()
}

/// Calls and returns of the same moment are concurrent, so the calls sort first.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Event {
    Call,
    Return,
}

/// Whether a prefix is linearizable. `None` if the budget runs out.
fn ask_tester<M: Model>(initial: &M, prefix: &[Call<M>]) -> Option<bool> {
    let mut events = Vec::new();
    for (index, call) in prefix.iter().enumerate() {
        events.push((call.invoke, Event::Call, index));
        // The model cannot refuse a call that stays open, so no budget would stop the tester. Instead, such a call returns
        // last, with any answer: to take effect after all others is the same as never.
        events.push((call.complete.unwrap_or(u64::MAX), Event::Return, index));
    }
    events.sort_unstable();
    let threads = assign_threads(prefix);
    let steps_left = Cell::new(STEPS_PER_CALL * prefix.len());
    let mut tester = LinearizabilityTester::new(Metered { state: initial.clone(), steps_left: &steps_left });
    for (_, event, index) in events {
        let recorded = match event {
            Event::Call => tester.on_invoke(threads[index], &prefix[index].input),
            Event::Return => tester.on_return(threads[index], prefix[index].output.clone()),
        };
        recorded.expect("a thread has one call at a time");
    }
    let is_linearizable = tester.is_consistent();
    (is_linearizable || steps_left.get() > 0).then_some(is_linearizable)
}

/// Gives each call the first free thread, because a step of the tester takes longer with each thread. Calls without an answer
/// get the last threads, which the tester tries last.
fn assign_threads<I, O>(prefix: &[Operation<I, O>]) -> Vec<usize> {
    let mut busy_until = vec![None; prefix.len()];
    let assign = |(index, call): (usize, &Operation<I, O>)| {
        if call.complete.is_none() {
            return prefix.len() + index;
        }
        let free = busy_until.iter().position(|end| *end < Some(call.invoke)).expect("there is a thread for each call");
        busy_until[free] = call.complete;
        free
    };
    prefix.iter().enumerate().map(assign).collect()
}

/// A model that refuses each step once the budget is used up, which ends the tester's search.
#[derive(Clone)]
struct Metered<'a, M> {
    state: M,
    steps_left: &'a Cell<usize>,
}

impl<'a, M: Model + 'a> SequentialSpec for Metered<'a, M> {
    type Op = &'a M::Op;
    /// `None` matches any answer.
    type Ret = Option<M::Ret>;

    fn invoke(&mut self, op: &Self::Op) -> Self::Ret {
        Some(self.state.invoke(op))
    }

    fn is_valid_step(&mut self, op: &Self::Op, ret: &Self::Ret) -> bool {
        let Some(left) = self.steps_left.get().checked_sub(1) else { return false };
        self.steps_left.set(left);
        if let Some(ret) = ret {
            return self.state.is_valid_step(op, ret);
        }
        self.state.invoke(op);
        true
    }
}

fn disagreement<M: Model + Hints<M>>(prefix: &[Call<M>], has_tester_accepted: bool) -> Violation {
    let (accepts, rejects) = if has_tester_accepted { (NAME, "Orrery's search") } else { ("Orrery's search", NAME) };
    let line = |call: &Call<M>| {
        let answer = match (&call.output, call.complete) {
            (Some(ret), Some(time)) => format!("{} at {time}", M::ret_text(ret)),
            _ => "no answer".to_owned(),
        };
        format!("client {}: {} at {} → {answer}", call.client, M::op_text(&call.input), call.invoke)
    };
    Violation {
        checker: NAME,
        anomaly: "checkers-disagree".to_owned(),
        message: format!("{accepts} finds these calls linearizable, but {rejects} does not: one of the two has a bug"),
        evidence: prefix.iter().map(line).collect(),
        at: prefix.iter().filter_map(|call| call.complete).max(),
        operations: prefix.iter().map(Operation::reference).collect(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::linearizability::cas_register::{CasRegister, Op, Ret};

    const AGREED: Option<Verdict> = Some(Verdict::Pass { comparisons: 1 });

    fn write(value: i64, invoke: u64, complete: Option<u64>) -> Call<CasRegister> {
        Operation { client: invoke, invoke, complete, input: Op::Write(value), output: complete.map(|_| Ret::Written) }
    }

    fn read(value: i64, invoke: u64, complete: u64) -> Call<CasRegister> {
        let output = Some(Ret::Value(Some(value)));
        Operation { client: invoke, invoke, complete: Some(complete), input: Op::Read, output }
    }

    fn opinion(history: &[Call<CasRegister>], has_passed: bool, max_calls: usize) -> Option<Verdict> {
        check([(CasRegister(Some(0)), history.to_vec())], has_passed, max_calls)
    }

    #[test]
    fn a_search_that_passes_a_stale_read_is_caught() {
        let stale = [write(1, 1, Some(2)), read(0, 3, 4)];
        assert_eq!(opinion(&stale, false, MAX_CALLS), AGREED);
        assert!(matches!(opinion(&stale, true, MAX_CALLS), Some(Verdict::Fail(found)) if found.evidence.len() == 2));
    }

    #[test]
    fn ties_open_calls_and_cuts_cause_no_disagreement() {
        // The long read sees a write that most prefixes lack.
        let history =
            [read(0, 0, 0), read(3, 1, 20), write(1, 2, Some(3)), read(0, 3, 4), write(2, 5, None), write(3, 9, None)];
        for max_calls in 1..=history.len() {
            assert_eq!(opinion(&history, true, max_calls), AGREED, "{max_calls}");
            assert_eq!(opinion(&history, false, max_calls), AGREED, "{max_calls}");
        }
    }

    #[test]
    fn a_history_with_too_many_orders_is_cut_or_gets_no_verdict() {
        let mut history: Vec<_> = (1..20).map(|value| write(value, 5, None)).collect();
        history.push(read(99, 6, 7));
        assert_eq!(opinion(&history, false, MAX_CALLS), None);
        history.push(read(0, 1, 2));
        assert_eq!(opinion(&history, false, MAX_CALLS), AGREED);
    }
}
