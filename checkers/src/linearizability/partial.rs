//! Finds for every operation the longest legal order that contains it, for an interactive picture of a history like
//! that of porcupine.

use std::collections::BTreeMap;
use std::rc::Rc;

use super::decide::{parts, search};
use super::model::{Hints, Model};
use super::search::Progress;
use super::{Operation, Options, trial};
use crate::budget::Budget;

/// The maximum number of steps, of some nanoseconds each, that the searches of all parts take together.
const STEPS: u64 = 50_000_000;

/// Legal orders of parts of a history. Operations are indices into the history.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Partials {
    /// Each order is legal and respects real time as far as it goes. It contains all operations that returned before
    /// any of its own was called. If the object has parts, an order has operations of one part only.
    pub orders: Vec<Vec<usize>>,
    /// By operation: the longest order that contains it, as an index into `orders`; `None` if there is none.
    pub longest: Vec<Option<usize>>,
    /// Whether no search was cut off.
    pub complete: bool,
}

/// Finds the longest legal order with each operation. The history need not be linearizable; this is meant for those
/// that are not. `options` limits the search of each part, and a number of steps limits all of them together.
pub fn partials<M: Model, H: Hints<M>>(
    model: &M,
    operations: &[Operation<M::Op, M::Ret>],
    options: &Options,
) -> Partials {
    partials_until::<M, H>(model, operations, options, &mut || false)
}

/// Like [`partials`], but soon after `stop` returns true it returns what it has found so far.
pub(crate) fn partials_until<M: Model, H: Hints<M>>(
    model: &M,
    operations: &[Operation<M::Op, M::Ret>],
    options: &Options,
    stop: &mut dyn FnMut() -> bool,
) -> Partials {
    let mut budget = Budget::new(STEPS, stop);
    let mut found = Partials { orders: Vec::new(), longest: vec![None; operations.len()], complete: true };
    for part in parts::<M, H>(model, operations, options) {
        if budget.is_spent() {
            found.complete = false;
            break;
        }
        let mut search = search::<M, H>(&part.model, &part.calls, options.prunings, options.verify);
        search.keep_partials();
        found.complete &= trial::run(&mut *search, options.configurations, &mut budget) != Progress::More;
        // Many operations share an order.
        let mut known: BTreeMap<*const u32, usize> = BTreeMap::new();
        for (place, order) in search.partials() {
            let at = *known.entry(Rc::as_ptr(&order).cast()).or_insert_with(|| {
                found.orders.push(order.iter().map(|element| search.place(*element)).collect());
                found.orders.len() - 1
            });
            found.longest[place] = Some(at);
        }
    }
    found
}

/// The earliest moment at which each operation of a legal `order` can have taken effect, given the order. It lies
/// between the call and the return of the operation, in the units of the history's times.
pub fn moments<I, O>(operations: &[Operation<I, O>], order: &[usize]) -> Vec<u64> {
    let mut now = 0;
    let moment = |place: &usize| {
        now = now.max(operations[*place].invoke);
        now
    };
    order.iter().map(moment).collect()
}
