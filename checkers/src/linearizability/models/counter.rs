//! A counter.

use serde::{Deserialize, Serialize};
use stateright::semantics::SequentialSpec;

use crate::linearizability::model::Hints;
use crate::linearizability::{Call, Unique};

/// It wraps around, so no history can overflow it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Counter(pub i64);

/// A request to a [`Counter`].
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Op {
    /// Returns [`Ret::Value`].
    Read,
    /// Adds a number, which may be negative; returns [`Ret::Added`].
    Add(i64),
    /// Adds a number and returns the sum, as [`Ret::Value`].
    AddAndGet(i64),
}

/// An answer of a [`Counter`].
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Ret {
    /// The initial value plus all additions so far.
    Value(i64),
    /// Answers an addition, without telling the sum.
    Added,
}

impl SequentialSpec for Counter {
    type Op = Op;
    type Ret = Ret;

    fn invoke(&mut self, op: &Op) -> Ret {
        match op {
            Op::Read => Ret::Value(self.0),
            Op::Add(number) => {
                self.0 = self.0.wrapping_add(*number);
                Ret::Added
            }
            Op::AddAndGet(number) => {
                self.0 = self.0.wrapping_add(*number);
                Ret::Value(self.0)
            }
        }
    }
}

impl Hints<Self> for Counter {
    type Key = ();

    fn shortcut(initial: &Self, calls: &[Call<'_, Self>]) -> Unique {
        // An addition moves one bound of the value when it is called, and the other when it returns.
        let (mut moves, mut total) = (Vec::new(), i128::from(initial.0).abs());
        for call in calls {
            if let Op::Add(number) | Op::AddAndGet(number) = *call.op {
                moves.push((call.invoke, number > 0, number));
                moves.extend(call.ret.map(|_| (call.complete, number <= 0, number)));
                total += i128::from(number).abs();
            }
        }
        if total > i64::MAX.into() {
            return Unique::Other;
        }
        // Between two times, the value is bounded by the moves outwards until the second, and inwards before the first.
        let sums = |upper: bool, positive: bool| {
            let moves = moves.iter().filter(|one| one.1 == upper && (one.2 > 0) == positive);
            let mut sums: Vec<(u64, i64)> = moves.map(|one| (one.0, one.2)).collect();
            sums.sort_unstable();
            for at in 1..sums.len() {
                sums[at].1 += sums[at - 1].1;
            }
            move |until: Option<u64>| {
                sums[..sums.partition_point(|(time, _)| Some(*time) <= until)].last().map_or(0, |last| last.1)
            }
        };
        let (may_rise, has_fallen, has_risen, may_fall) =
            (sums(true, true), sums(true, false), sums(false, true), sums(false, false));
        let is_outside = |call: &&Call<'_, Self>| {
            let Some(Ret::Value(value)) = call.ret else { return false };
            let (before, end) = (call.invoke.checked_sub(1), Some(call.complete));
            !(initial.0 + has_risen(before) + may_fall(end)..=initial.0 + may_rise(end) + has_fallen(before))
                .contains(value)
        };
        let first = calls.iter().filter(is_outside).min_by_key(|call| call.complete);
        first.map_or(Unique::Other, |call| Unique::Illegal(vec![call.place]))
    }

    fn read_only(op: &Op, _: Option<&Ret>) -> bool {
        matches!(op, Op::Read | Op::Add(0) | Op::AddAndGet(0))
    }
}
