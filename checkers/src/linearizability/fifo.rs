//! Decides queues with unique elements in O(n log n), without a search.
//!
//! Each element has two intervals, of its enqueue and of its dequeue. A crashed enqueue that nobody saw need not have
//! happened. Crashed dequeues go to the elements that nobody saw, the earliest to the one whose enqueue returned first.
//! The history is linearizable if and only if no element is dequeued before its enqueue or twice, none overtakes
//! another, and every dequeue of nothing has a moment at which no element must be in the queue (Henzinger, Sezgin and
//! Vafeiadis, "Aspect-oriented linearizability proofs", 2013).

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, BinaryHeap};

use super::plan::Call;
use super::queue::{Op, Queue, Ret};
use super::unique::Unique;

/// Later than all times of a history. The initial elements are enqueued at negative times.
const NEVER: i128 = 1 << 64;

/// When a call may take effect. Initial enqueues, and dequeues that never happen, have no place in the history.
#[derive(Clone, Copy)]
struct Span {
    from: i128,
    to: i128,
    place: Option<usize>,
}

impl Span {
    const NEVER: Self = Self { from: NEVER, to: NEVER, place: None };

    fn of(call: &Call<'_, Queue>) -> Self {
        let to = if call.ret.is_some() { call.complete.into() } else { NEVER };
        Self { from: call.invoke.into(), to, place: Some(call.place) }
    }

    fn is_wrong(self) -> Unique {
        Unique::Illegal(self.place.into_iter().collect())
    }
}

pub(super) fn decide(initial: &Queue, calls: &[Call<'_, Queue>]) -> Unique {
    let given = initial.0.iter().zip(-(initial.0.len() as i128)..);
    let mut enqueues: Vec<(i64, Span)> =
        given.map(|(one, at)| (*one, Span { from: at, to: at, place: None })).collect();
    let (mut dequeues, mut crashed, mut empty) = (Vec::new(), Vec::new(), Vec::new());
    for call in calls {
        match (call.op, call.ret) {
            (Op::Enqueue(element), None | Some(Ret::Enqueued)) => enqueues.push((*element, Span::of(call))),
            (Op::Dequeue, Some(Ret::Dequeued(Some(element)))) => dequeues.push((*element, Span::of(call))),
            (Op::Dequeue, Some(Ret::Dequeued(None))) => empty.push(Span::of(call)),
            (Op::Dequeue, None) => crashed.push(Span::of(call)),
            _ => return Span::of(call).is_wrong(),
        }
    }
    // By element: its enqueues, the earliest last.
    let mut left: BTreeMap<i64, Vec<Span>> = BTreeMap::new();
    enqueues.sort_by_key(|(_, enqueue)| Reverse(enqueue.from));
    for (element, enqueue) in &enqueues {
        left.entry(*element).or_default().push(*enqueue);
    }
    dequeues.sort_by_key(|(_, dequeue)| dequeue.to);
    let mut elements = Vec::new();
    for (element, dequeue) in dequeues {
        match left.get_mut(&element).and_then(Vec::pop) {
            Some(enqueue) if enqueue.from <= dequeue.to => elements.push((enqueue, dequeue)),
            _ => return dequeue.is_wrong(),
        }
    }
    let mut unseen: Vec<Span> = left.values().flatten().copied().filter(|enqueue| enqueue.to < NEVER).collect();
    unseen.sort_by_key(|enqueue| enqueue.to);
    crashed.sort_by_key(|dequeue| dequeue.from);
    elements.extend(unseen.into_iter().zip(crashed.into_iter().chain(std::iter::repeat(Span::NEVER))));
    match order(elements, empty) {
        Ok(order) => Unique::Legal(order),
        Err(dequeue) if left.len() == enqueues.len() => dequeue.is_wrong(),
        // Equal elements may have been dequeued in another order.
        Err(_) => Unique::Other,
    }
}

/// A legal order of the elements and the dequeues of nothing, or a dequeue that cannot be placed.
fn order(mut elements: Vec<(Span, Span)>, mut empty: Vec<Span>) -> Result<Vec<usize>, Span> {
    // Each dequeue of nothing moves to its first moment at which no element must be in the queue.
    elements.sort_by_key(|(enqueue, _)| enqueue.to);
    empty.sort_by_key(|dequeue| dequeue.from);
    let (mut held, mut now) = (elements.iter().peekable(), 0);
    for dequeue in &mut empty {
        now = now.max(dequeue.from);
        while let Some((_, leaves)) = held.next_if(|(enqueue, _)| enqueue.to < now) {
            now = now.max(leaves.from);
        }
        if now > dequeue.to {
            return Err(*dequeue);
        }
        dequeue.from = now;
    }
    elements.sort_by_key(|(enqueue, _)| enqueue.from);
    let mut deadlines: BTreeSet<(i128, usize)> = elements.iter().map(|(enqueue, _)| enqueue.to).zip(0..).collect();
    let (mut waiting, mut empty) = (elements.iter().enumerate().peekable(), empty.into_iter().peekable());
    let (mut candidates, mut moments) = (BinaryHeap::new(), Vec::new());
    let (mut enqueued, mut dequeued) = (i128::MIN, i128::MIN);
    // Of the elements that no other one must precede, the next is the one that can be dequeued first.
    while let Some(&(deadline, _)) = deadlines.first() {
        while let Some((at, (enqueue, dequeue))) = waiting.next_if(|(_, (enqueue, _))| enqueue.from <= deadline) {
            candidates.push(Reverse((enqueue.from.max(dequeue.from), at)));
        }
        let Reverse((ready, at)) = candidates.pop().expect("the element with the first deadline is a candidate");
        while let Some(nothing) = empty.next_if(|nothing| nothing.from < ready) {
            enqueued = enqueued.max(nothing.from);
            moments.push((nothing.from, nothing.place));
        }
        let (enqueue, dequeue) = elements[at];
        deadlines.remove(&(enqueue.to, at));
        enqueued = enqueued.max(enqueue.from);
        dequeued = dequeued.max(ready);
        if dequeued > dequeue.to {
            return Err(dequeue);
        }
        moments.extend([(enqueued, enqueue.place), (dequeued, dequeue.place)]);
    }
    moments.extend(empty.map(|nothing| (nothing.from, nothing.place)));
    // The sort is stable, so calls of one moment stay in their order.
    moments.sort_by_key(|(moment, _)| *moment);
    Ok(moments.into_iter().filter_map(|(_, place)| place).collect())
}

#[cfg(test)]
mod tests {
    use stateright::semantics::SequentialSpec;

    use super::*;
    use crate::generate::Random;
    use crate::history::Operation;
    use crate::linearizability::{Options, evidence};

    #[test]
    fn it_agrees_with_the_search() {
        let mut legal = 0;
        for seed in 0..10_000 {
            let mut random = Random::new(seed);
            let initial = Queue((0..random.below(3) as i64).map(|at| -1 - at).collect());
            let mut queue = initial.clone();
            let mut operation = |at: u64| {
                let input = if random.chance(1, 2) { Op::Enqueue(at as i64) } else { Op::Dequeue };
                let output = Some(queue.invoke(&input)).filter(|_| !random.chance(1, 5));
                let invoke = if random.chance(1, 5) { random.below(12) } else { at + random.below(2) };
                Operation { client: at, invoke, complete: Some(invoke + random.below(4)), input, output }
            };
            let operations: Vec<_> = (0..9).map(&mut operation).collect();
            let calls: Vec<_> = operations.iter().enumerate().map(|(at, one)| Call::new(at, one)).collect();
            let options = Options { special: false, evidence: false, ..Options::default() };
            let searched = crate::linearizability::decide::<_, Queue>(&initial, &operations, &options);
            let Unique::Legal(order) = decide(&initial, &calls) else {
                assert!(searched.illegal().is_some(), "{operations:?}");
                continue;
            };
            evidence::replay(&initial, order.iter().map(|at| &calls[*at]), calls.len());
            assert!(
                searched.is_linearizable() && calls.iter().all(|one| one.ret.is_none() || order.contains(&one.place))
            );
            legal += 1;
        }
        assert!((1000..9500).contains(&legal), "{legal}");
    }
}
