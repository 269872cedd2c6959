//! Adds a whole vector to the states of an aggregate.

use super::{Accumulator, NO_GROUP, States};
use crate::error::Failure;
use crate::executor::bytecode::{self, Vector, WordVector};
use crate::executor::context::Memory;
use crate::functions::AggregateFunction;
use crate::types::Value;

impl States {
    pub fn are_decimals(&self) -> bool {
        matches!(self, Self::Others(states) if matches!(states.first(), Some(Accumulator::Decimals { .. })))
    }

    /// Adds each value but NULL to the group at its position.
    pub fn add_vector(
        &mut self,
        function: AggregateFunction,
        vector: Vector<'_>,
        groups: &[u32],
        memory: &mut Memory<'_>,
    ) -> Result<(), Failure> {
        let Vector::Words(words) = vector else {
            let values = vector.into_values(groups.len())?;
            let members = groups
                .iter()
                .zip(&values)
                .filter(|(group, value)| **group != NO_GROUP && !matches!(value, Value::Null));
            return self.add_all(function, members.map(|(group, value)| (*group as usize, value)), memory);
        };
        if self.add_to_only_sum(&words, groups).is_some() {
            return Ok(());
        }
        for (position, (&group, &word)) in groups.iter().zip(&words.words).enumerate() {
            if group == NO_GROUP || words.is_null(position) {
                continue;
            }
            if let Self::Others(accumulators) = self
                && accumulators[group as usize].add_decimal(words.kind, word).is_some()
            {
                continue;
            }
            self.add(group as usize, function, (&words.kind.value(word), None), memory)?;
        }
        Ok(())
    }

    /// Adds all words at once, if there is one group with an exact sum.
    fn add_to_only_sum(&mut self, words: &WordVector, groups: &[u32]) -> Option<()> {
        let total = || bytecode::sum(&words.words).filter(|_| words.nulls.is_empty() && !groups.contains(&NO_GROUP));
        match self {
            Self::Sums(sums) if sums.len() == 1 => {
                sums[0].add(&words.kind.value(total()?)).then(|| sums[0].count += groups.len() as u64 - 1)
            }
            Self::Others(sums) if sums.len() == 1 => sums[0].add_decimal(words.kind, total()?),
            _ => None,
        }
    }
}
