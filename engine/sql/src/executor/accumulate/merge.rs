//! Merges the states that the workers of a parallel query have for their parts.
//!
//! Only exact states are merged. `(a + b) + c` and `a + (b + c)` differ for floats, so their sum would depend on the parts.

use super::{Accumulator, States};
use crate::error::Failure;
use crate::executor::context::Memory;
use crate::functions::AggregateFunction;
use crate::types::Value;

impl States {
    pub fn can_merge(&self) -> bool {
        use Accumulator::{Best, Checked, Decimals, OtherSum, Sum, Truth};
        let Self::Others(accumulators) = self else { return true };
        accumulators.iter().all(|state| match state {
            Checked(floats) => floats.is_empty(),
            _ => matches!(state, Sum { .. } | Decimals { .. } | Best(_) | Truth(_) | OtherSum(Value::Numeric(_))),
        })
    }

    /// Adds each state of a later part to the group at its position.
    pub fn merge(
        &mut self,
        function: AggregateFunction,
        mut part: Self,
        groups: &[u32],
        memory: &mut Memory<'_>,
    ) -> Result<(), Failure> {
        self.widen();
        part.widen();
        match (self, part) {
            (Self::Counts(counts), Self::Counts(part)) => {
                groups.iter().zip(part).for_each(|(&group, count)| counts[group as usize] += count);
                Ok(())
            }
            (Self::Others(states), Self::Others(part)) => groups
                .iter()
                .zip(&part)
                .try_for_each(|(&group, state)| states[group as usize].merge(function, state, memory)),
            _ => unreachable!("both are states of {function:?}"),
        }
    }
}

impl Accumulator {
    fn merge(&mut self, function: AggregateFunction, part: &Self, memory: &mut Memory<'_>) -> Result<(), Failure> {
        if let (Self::Sum { count, sum }, Self::Sum { count: more, sum: added }) = (&mut *self, part) {
            *count += more;
            *sum = (i128::from_ne_bytes(*sum) + i128::from_ne_bytes(*added)).to_ne_bytes();
            return Ok(());
        }
        // For the other states, the result of a part counts as one more value.
        let mut result = Value::Null;
        part.finish(function, &mut result)?;
        if matches!(result, Value::Null) { Ok(()) } else { self.add(function, &result, None, memory) }
    }
}
