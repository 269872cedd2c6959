//! Refutes histories in which a call saw a value that cannot have been there, in O(n log n).
//!
//! An object consists of cells, such as the registers of a transaction or the elements of a set. A call that saw a value
//! in a cell needs a source: the initial state, or a call that may have written the value and was invoked in time.

use std::collections::BTreeMap;

use stateright::semantics::SequentialSpec;

use super::plan::Call;
use super::unique::Unique;

/// What a call did with a value, which stands for a cell and its content.
pub(super) enum Access<V> {
    Saw(V),
    MayHaveWritten(V),
}

/// Finds the first call to return that saw a value without a source.
pub(super) fn unwritten<'a, M: SequentialSpec, V: Ord, I: IntoIterator<Item = Access<V>>>(
    calls: &[Call<'a, M>],
    is_initial: impl Fn(&V) -> bool,
    accesses: impl Fn(&Call<'a, M>) -> I,
) -> Unique {
    let mut written: BTreeMap<V, u64> = BTreeMap::new();
    for call in calls {
        for access in accesses(call) {
            if let Access::MayHaveWritten(value) = access {
                let first = written.entry(value).or_insert(call.invoke);
                *first = call.invoke.min(*first);
            }
        }
    }
    let lacks_source = |call: &&Call<'a, M>| {
        accesses(call).into_iter().any(|access| match access {
            Access::Saw(value) => !is_initial(&value) && written.get(&value).is_none_or(|first| *first > call.complete),
            Access::MayHaveWritten(_) => false,
        })
    };
    let first = calls.iter().filter(lacks_source).min_by_key(|call| call.complete);
    first.map_or(Unique::Other, |call| Unique::Illegal(vec![call.place]))
}
