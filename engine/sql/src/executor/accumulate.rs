//! The states of aggregate functions.

mod floats;
mod merge;
mod vectors;

use std::cmp::Ordering;

use self::floats::CheckedFloats;
use super::context::Memory;
use crate::algebra::Binary;
use crate::error::{Error, Failure, SqlState};
use crate::functions::operators::{as_float, binary};
use crate::functions::{AggregateFunction, check_length};
use crate::types::{Numeric, Value, WordKind};

/// In place of a group's number: the row belongs to no group.
pub(super) const NO_GROUP: u32 = u32::MAX;

/// The states of one aggregate, by group number. The common aggregates have compact states: with many groups, an update
/// is mostly a cache miss, and smaller states miss less.
pub(super) enum States {
    Counts(Vec<i64>),
    /// Sums that have seen only integers and fit in one. The first value that breaks this turns all of them into
    /// [`Accumulator`]s.
    Sums(Vec<IntegerSum>),
    Others(Vec<Accumulator>),
}

#[derive(Clone, Copy, Default)]
pub(super) struct IntegerSum {
    count: u64,
    sum: i64,
}

impl IntegerSum {
    /// Adds a value. Returns false, and adds nothing, if the sum would not be an `i64`.
    #[inline]
    fn add(&mut self, value: &Value) -> bool {
        let Value::Integer(n) = value else { return false };
        let Some(sum) = self.sum.checked_add(*n) else { return false };
        *self = Self { count: self.count + 1, sum };
        true
    }
}

impl States {
    pub fn new(function: AggregateFunction) -> Self {
        match function {
            AggregateFunction::CountRows | AggregateFunction::Count => Self::Counts(Vec::new()),
            AggregateFunction::Sum | AggregateFunction::Total | AggregateFunction::Avg => Self::Sums(Vec::new()),
            _ => Self::Others(Vec::new()),
        }
    }

    /// The greatest size of one state in bytes, without the text it may own.
    pub fn size(&self) -> usize {
        match self {
            Self::Counts(_) => size_of::<i64>(),
            Self::Sums(_) | Self::Others(_) => size_of::<Accumulator>(),
        }
    }

    /// Adds a group, with the state of an empty input.
    pub fn add_group(&mut self, function: AggregateFunction) {
        match self {
            Self::Counts(counts) => counts.push(0),
            Self::Sums(sums) => sums.push(IntegerSum::default()),
            Self::Others(accumulators) => accumulators.push(Accumulator::new(function)),
        }
    }

    /// Adds a value to a group. The caller leaves NULLs out, except for `COUNT(*)`, which ignores the value. `second`
    /// is the second argument.
    #[inline]
    pub fn add(
        &mut self,
        group: usize,
        function: AggregateFunction,
        (value, second): (&Value, Option<&Value>),
        memory: &mut Memory<'_>,
    ) -> Result<(), Failure> {
        match self {
            Self::Counts(counts) => {
                counts[group] += 1;
                Ok(())
            }
            Self::Sums(sums) => {
                if sums[group].add(value) {
                    return Ok(());
                }
                self.widen();
                self.add(group, function, (value, second), memory)
            }
            Self::Others(accumulators) => accumulators[group].add(function, value, second, memory),
        }
    }

    /// Like [`States::add`], for (group, value) pairs without a second argument. The tight loops let the processor
    /// overlap the cache misses of many groups.
    pub fn add_all<'v>(
        &mut self,
        function: AggregateFunction,
        mut values: impl Iterator<Item = (usize, &'v Value)>,
        memory: &mut Memory<'_>,
    ) -> Result<(), Failure> {
        match self {
            Self::Counts(counts) => {
                values.for_each(|(group, _)| counts[group] += 1);
                return Ok(());
            }
            Self::Sums(sums) => {
                let other = values.find(|(group, value)| !sums[*group].add(value));
                let Some((group, value)) = other else { return Ok(()) };
                self.widen();
                self.add(group, function, (value, None), memory)?;
            }
            Self::Others(_) => {}
        }
        values.try_for_each(|(group, value)| self.add(group, function, (value, None), memory))
    }

    /// Takes a value out of a group again. Returns false, and changes nothing, if the state cannot do that.
    pub fn remove(&mut self, group: usize, value: &Value) -> bool {
        match (self, value) {
            (Self::Counts(counts), _) => counts[group] -= 1,
            (Self::Sums(sums), Value::Integer(n)) if let Some(sum) = sums[group].sum.checked_sub(*n) => {
                sums[group] = IntegerSum { count: sums[group].count - 1, sum };
            }
            (Self::Others(accumulators), _) if let Some((kind, word)) = value.as_word() => {
                return accumulators[group].remove_decimal(kind, word).is_some();
            }
            _ => return false,
        }
        true
    }

    /// Replaces compact sums by accumulators, which take any value.
    fn widen(&mut self) {
        if let Self::Sums(sums) = self {
            *self = Self::Others(sums.iter().map(|sum| Accumulator::sum(*sum)).collect());
        }
    }

    /// Writes the aggregate's result for a group to `result`.
    pub fn finish(&self, group: usize, function: AggregateFunction, result: &mut Value) -> Result<(), Error> {
        match self {
            Self::Counts(counts) => {
                *result = Value::Integer(counts[group]);
                Ok(())
            }
            Self::Sums(sums) => Accumulator::sum(sums[group]).finish(function, result),
            Self::Others(accumulators) => accumulators[group].finish(function, result),
        }
    }

    pub fn clear(&mut self) {
        match self {
            Self::Counts(counts) => counts.clear(),
            Self::Sums(sums) => sums.clear(),
            Self::Others(accumulators) => accumulators.clear(),
        }
    }
}

/// The state of one aggregate for one group.
#[derive(Clone, Debug)]
pub(super) enum Accumulator {
    /// An exact sum of integers: only the result can be out of range, not a partial sum. Holds the bytes of an `i128`,
    /// whose alignment would enlarge the enum.
    Sum {
        count: u64,
        sum: [u8; 16],
    },
    /// A sum of NUMERIC whose mantissa fits into an `i128`.
    Decimals {
        sum: [u8; 16],
        scale: u16,
        /// At least so many of the values have this scale. While one is left, it is the scale of their sum.
        count_of_scale: u32,
    },
    /// A sum that contains a float.
    Floats {
        count: u64,
        sum: f64,
    },
    Checked(CheckedFloats),
    /// MIN or MAX so far; NULL before the first value.
    Best(Value),
    /// A sum of another type than integers and floats.
    OtherSum(Value),
    Values(Vec<Value>),
    Truth(Option<bool>),
    /// Concatenated texts; `None` before the first value.
    Texts(Option<String>),
    /// Running mean and sum of squared differences (Welford, 1962), which stays accurate where a sum of squares would
    /// cancel.
    Moments {
        count: u64,
        mean: f64,
        squares: f64,
    },
}

impl Accumulator {
    fn sum(IntegerSum { count, sum }: IntegerSum) -> Self {
        Self::Sum { count, sum: i128::from(sum).to_ne_bytes() }
    }

    fn new(function: AggregateFunction) -> Self {
        use AggregateFunction::{
            And, Avg, Concat, Count, CountRows, Deviation, DeviationPopulation, Max, Min, Or, Sum, Total, Variance,
            VariancePopulation,
        };
        match function {
            CountRows | Count => unreachable!("counts stand alone"),
            Sum | Total | Avg => Self::sum(IntegerSum::default()),
            Min | Max => Self::Best(Value::Null),
            And | Or => Self::Truth(None),
            Concat => Self::Texts(None),
            AggregateFunction::Checked(_) => Self::Checked(CheckedFloats::default()),
            AggregateFunction::Collect => Self::Values(Vec::new()),
            Variance | VariancePopulation | Deviation | DeviationPopulation => {
                Self::Moments { count: 0, mean: 0.0, squares: 0.0 }
            }
        }
    }

    /// Adds a value that is not NULL. `second` is the second argument.
    #[inline]
    fn add(
        &mut self,
        function: AggregateFunction,
        value: &Value,
        second: Option<&Value>,
        memory: &mut Memory<'_>,
    ) -> Result<(), Failure> {
        match (self, value) {
            (Self::Sum { count, sum }, Value::Integer(n)) => {
                *count += 1;
                *sum = (i128::from_ne_bytes(*sum) + i128::from(*n)).to_ne_bytes();
            }
            (state, value) => state.add_rarer(function, value, second, memory)?,
        }
        Ok(())
    }

    /// Adds a decimal to a sum of decimals. Otherwise, or if the sum would be too large, changes nothing and returns `None`.
    #[inline]
    fn add_decimal(&mut self, kind: WordKind, word: i64) -> Option<()> {
        let (Self::Decimals { sum, scale, count_of_scale }, WordKind::Decimal(own)) = (self, kind) else { return None };
        let (mut before, mut added, common) = (i128::from_ne_bytes(*sum), i128::from(word), own.max(*scale));
        if own != *scale {
            before = before.checked_mul(10i128.checked_pow((common - *scale).into())?)?;
            added = added.checked_mul(10i128.checked_pow((common - own).into())?)?;
        }
        *sum = before.checked_add(added)?.to_ne_bytes();
        *count_of_scale = if own > *scale { 1 } else { count_of_scale.saturating_add((own == common).into()) };
        *scale = common;
        Some(())
    }

    /// Reverses [`Accumulator::add_decimal`], unless the sum would get a smaller scale, or have no values.
    fn remove_decimal(&mut self, kind: WordKind, word: i64) -> Option<()> {
        let (Self::Decimals { sum, scale, count_of_scale }, WordKind::Decimal(own)) = (self, kind) else { return None };
        let left = Some(*count_of_scale - u32::from(own == *scale)).filter(|left| *left > 0)?;
        let removed = i128::from(word).checked_mul(10i128.checked_pow(scale.checked_sub(own)?.into())?)?;
        (*sum, *count_of_scale) = (i128::from_ne_bytes(*sum).checked_sub(removed)?.to_ne_bytes(), left);
        Some(())
    }

    /// The rest of [`Accumulator::add`], apart so that the common case stays small enough to inline.
    fn add_rarer(
        &mut self,
        function: AggregateFunction,
        value: &Value,
        second: Option<&Value>,
        memory: &mut Memory<'_>,
    ) -> Result<(), Failure> {
        match (self, value) {
            (Self::Checked(state), value)
                if let (AggregateFunction::Checked(statistic), Some(x)) = (function, as_float(value)) =>
            {
                state.add(statistic, x)?;
            }
            (state @ Self::Sum { .. }, Value::Float(x)) => {
                let Self::Sum { count, sum } = *state else { unreachable!("it is a sum") };
                *state = Self::Floats { count: count + 1, sum: i128::from_ne_bytes(sum) as f64 + x };
            }
            (Self::Floats { count, sum }, value @ (Value::Float(_) | Value::Integer(_))) => {
                *count += 1;
                *sum += number(value);
            }
            (state @ Self::Sum { count: 0, .. }, value)
                if let Some((WordKind::Decimal(scale), word)) = value.as_word() =>
            {
                *state = Self::Decimals { sum: i128::from(word).to_ne_bytes(), scale, count_of_scale: 1 };
            }
            (state @ Self::Decimals { .. }, value) => {
                if value.as_word().and_then(|(kind, word)| state.add_decimal(kind, word)).is_none() {
                    let mut sum = Value::Null;
                    state.finish(function, &mut sum)?;
                    *state = Self::OtherSum(binary(Binary::Add, &sum, value)?);
                }
            }
            (state @ Self::Sum { count: 0, .. }, value) => *state = Self::OtherSum(value.clone()),
            (Self::OtherSum(Value::Numeric(sum)), Value::Numeric(number)) => *sum = sum.plus(number)?,
            (Self::OtherSum(sum), value) => *sum = binary(Binary::Add, sum, value)?,
            (Self::Values(values), value) => {
                memory.must_take(size_of::<Value>() + value.heap_size())?;
                values.push(value.clone());
            }
            (Self::Best(best), value) => {
                let wanted = if function == AggregateFunction::Min { Ordering::Less } else { Ordering::Greater };
                if matches!(best, Value::Null) || value.sort_order(best) == wanted {
                    memory.exchange(best.heap_size(), value.heap_size())?;
                    *best = value.clone();
                }
            }
            (Self::Truth(truth), Value::Boolean(b)) => {
                *truth = Some(match (function, *truth) {
                    (_, None) => *b,
                    (AggregateFunction::And, Some(truth)) => truth && *b,
                    (_, Some(truth)) => truth || *b,
                });
            }
            (Self::Texts(texts), Value::Text(text)) => {
                memory.must_take(text.len() + 1)?;
                match texts {
                    None => *texts = Some(text.to_string()),
                    Some(texts) => {
                        match second {
                            None => texts.push(','),
                            Some(Value::Text(separator)) => {
                                memory.must_take(separator.len())?;
                                texts.push_str(separator);
                            }
                            // A NULL separator separates by nothing.
                            Some(_) => {}
                        }
                        texts.push_str(text);
                        check_length(texts.len())?;
                    }
                }
            }
            (Self::Moments { count, mean, squares }, value @ (Value::Float(_) | Value::Integer(_))) => {
                let x = number(value);
                *count += 1;
                let before = x - *mean;
                *mean += before / *count as f64;
                *squares += before * (x - *mean);
            }
            (_, value) => {
                let message = format!("{function:?} does not take {value:?}");
                return Err(Error::new(SqlState::DATATYPE_MISMATCH, message).into());
            }
        }
        Ok(())
    }

    fn finish(&self, function: AggregateFunction, result: &mut Value) -> Result<(), Error> {
        *result = match self {
            Self::Sum { count, sum } => {
                let sum = i128::from_ne_bytes(*sum);
                match function {
                    // Of no values, TOTAL is 0.0 but SUM and AVG are NULL.
                    AggregateFunction::Total => Value::Float(sum as f64),
                    _ if *count == 0 => Value::Null,
                    AggregateFunction::Avg => Value::Float(sum as f64 / *count as f64),
                    _ => Value::Integer(i64::try_from(sum).map_err(|_| {
                        Error::new(SqlState::NUMERIC_OUT_OF_RANGE, "a sum is out of the range of INTEGER")
                    })?),
                }
            }
            Self::Decimals { sum, scale, .. } => Numeric::new(i128::from_ne_bytes(*sum), *scale).into(),
            Self::Floats { count, sum } => match function {
                AggregateFunction::Avg => Value::float(sum / *count as f64),
                _ => Value::float(*sum),
            },
            Self::Checked(state) => {
                let AggregateFunction::Checked(statistic) = function else { unreachable!("{function:?} is unchecked") };
                state.finish(statistic)
            }
            Self::Best(value) | Self::OtherSum(value) => value.clone(),
            Self::Values(values) if values.is_empty() => Value::Null,
            Self::Values(values) => Value::Array(values.clone().into()),
            Self::Truth(truth) => truth.map_or(Value::Null, Value::Boolean),
            Self::Texts(texts) => texts.as_deref().map_or(Value::Null, Value::from),
            Self::Moments { count, squares, .. } => {
                use AggregateFunction::{Deviation, DeviationPopulation, Variance};
                // The variance of a sample divides by n - 1, so it is NULL for a single value.
                let degrees = if matches!(function, Variance | Deviation) { count.saturating_sub(1) } else { *count };
                let variance = squares / degrees as f64;
                let root = matches!(function, Deviation | DeviationPopulation);
                match degrees {
                    0 => Value::Null,
                    _ => Value::float(if root { variance.sqrt() } else { variance }),
                }
            }
        };
        Ok(())
    }
}

/// A number as a float.
fn number(value: &Value) -> f64 {
    match value {
        Value::Integer(n) => *n as f64,
        Value::Float(x) => *x,
        other => unreachable!("{other:?} is no number"),
    }
}
