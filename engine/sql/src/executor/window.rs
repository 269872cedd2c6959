//! Window functions over sorted input, one partition at a time. A partition must fit into memory.
//!
//! An aggregate keeps its state from row to row while the frame only grows. Counts, and sums of integers and of NUMERIC, also drop the rows that
//! leave it. Other aggregates start again then, so they take time in proportion to the size of the frame.

use std::ops::Range;

use super::accumulate::States;
use super::batch::{Batch, WANTED};
use super::boundaries::Boundaries;
use super::bytecode::Evaluator;
use super::context::Memory;
use super::evaluate::Env;
use super::frame::{Partition, Place};
use super::{Boxed, Context, Operator, Outer};
use crate::algebra::Expr;
use crate::error::{Error, Failure, SqlState};
use crate::functions::window::{Exclude, Operands, Window, WindowFunction};
use crate::functions::{AggregateFunction, Function};
use crate::types::Value;

type Result<T> = std::result::Result<T, Failure>;

pub(super) struct Windows<'a> {
    ctx: &'a Context<'a>,
    /// `None` after its end.
    input: Option<Boxed<'a>>,
    calls: Vec<Call<'a>>,
    partitions: Boundaries<'a>,
    peers: Boundaries<'a>,
    width: usize,
    /// The current input batch, and the position of its next row.
    rows: Batch,
    next: usize,
    memory: Memory<'a>,
}

struct Call<'a> {
    window: &'a Window,
    operands: Operands<'a, Expr>,
    first_argument: Evaluator<'a>,
}

/// The condition of FILTER, which is TRUE in a call without one.
pub(crate) fn window_filter<'a>(operands: &Operands<'a, Expr>) -> Option<&'a Expr> {
    Some(operands.filter).filter(|filter| !matches!(filter, Expr::Constant(Value::Boolean(true))))
}

impl<'a> Windows<'a> {
    pub fn new(ctx: &'a Context<'a>, input: Boxed<'a>, calls: &'a [Expr], width: usize) -> Self {
        let calls = calls.iter().map(|call| match call {
            Expr::Call(Function::Window(window), operands) => Call::new(window, window.operands(operands)),
            other => unreachable!("{other:?} is no window function"),
        });
        let calls: Vec<Call<'a>> = calls.collect();
        Self {
            ctx,
            input: Some(input),
            partitions: Boundaries::new(calls[0].operands.partition),
            peers: Boundaries::new(calls[0].operands.order),
            calls,
            width,
            rows: Batch::default(),
            next: 0,
            memory: Memory::new(ctx),
        }
    }

    /// Reads the next partition, with NULLs in place of the results.
    fn read(&mut self, env: Env<'_>) -> Result<Batch> {
        let mut partition = Batch::new(self.width);
        while let Some(input) = &mut self.input {
            if self.next == self.rows.len() {
                match input.next(env.outer, WANTED.get())? {
                    Some(rows) => (self.rows, self.next) = (rows, 0),
                    None => self.input = None,
                }
                continue;
            }
            if self.partitions.key_changes(&self.rows, self.next, env)? && !partition.is_empty() {
                break;
            }
            let row = self.rows.row_mut(self.next);
            self.memory.must_take(Batch::size_of(row))?;
            partition.extend(row.iter_mut().map(Value::take).chain(Value::nulls(self.calls.len())));
            self.next += 1;
        }
        Ok(partition)
    }
}

impl Operator for Windows<'_> {
    fn next(&mut self, outer: Option<&Outer<'_>>, _: usize) -> Result<Option<Batch>> {
        let env = Env::new(self.ctx, outer);
        self.memory.clear();
        let mut rows = self.read(env)?;
        if rows.is_empty() {
            return Ok(None);
        }
        let partition = Partition::new(&rows, &mut self.peers, env)?;
        let mut results = Vec::with_capacity(rows.len() * self.calls.len());
        for call in &mut self.calls {
            call.first_argument.reset();
            self.ctx.step(rows.len())?;
            if let WindowFunction::Aggregate(function) = call.window.function {
                call.aggregate(function, &partition, &mut results, &mut self.memory)?;
            } else {
                for place in partition.places() {
                    results.push(call.result(&partition, place)?);
                }
            }
        }
        for (results, column) in results.chunks_mut(rows.len()).zip(self.width - self.calls.len()..) {
            for (row, result) in results.iter_mut().enumerate() {
                std::mem::swap(&mut rows.row_mut(row)[column], result);
            }
        }
        Ok(Some(rows))
    }
}

impl<'a> Call<'a> {
    fn new(window: &'a Window, operands: Operands<'a, Expr>) -> Self {
        Self { window, first_argument: Evaluator::of_aggregate(operands.args, window_filter(&operands)), operands }
    }

    /// The result of a function that is no aggregate.
    fn result(&mut self, partition: &Partition<'_>, place: Place) -> Result<Value> {
        let (function, args) = (self.window.function, self.operands.args);
        let (count, peers) = (partition.rows.len(), partition.peers(place.group));
        let frame = || partition.frame(self.window, &self.operands, place).map(|parts| parts.into_iter().flatten());
        let mut of_row = |arg: usize, row: Option<usize>| match args.get(arg).zip(row) {
            Some((_, row)) if arg == 0 => Ok(self.first_argument.get(partition.rows, row, partition.env)?.clone()),
            Some((arg, row)) => Ok(partition.value(arg, row)?.into_owned()),
            None => Ok(Value::Null),
        };
        let number = if function == WindowFunction::Ntile {
            of_row(0, Some(0))
        } else if args.len() > 1 {
            of_row(1, Some(place.row))
        } else {
            Ok(1.into())
        };
        let Value::Integer(number) = number? else { return Ok(Value::Null) };
        let ordinal = |before: usize| Ok(Value::Integer(before as i64 + 1));
        match function {
            WindowFunction::RowNumber => ordinal(place.row),
            WindowFunction::Rank => ordinal(peers.start),
            WindowFunction::DenseRank => ordinal(place.group),
            WindowFunction::PercentRank => Ok(Value::Float(peers.start as f64 / (count - 1).max(1) as f64)),
            WindowFunction::CumeDist => Ok(Value::Float(peers.end as f64 / count as f64)),
            WindowFunction::Ntile | WindowFunction::NthValue if number < 1 => {
                let message = format!("the number in {} must be at least 1, but is {number}", function.name());
                Err(Error::new(SqlState::INVALID_PARAMETER_VALUE, message).into())
            }
            WindowFunction::Ntile => {
                // The first buckets have one row more.
                let (size, larger) = (count / number as usize, count % number as usize);
                ordinal(if place.row < larger * (size + 1) {
                    place.row / (size + 1)
                } else {
                    (place.row - larger) / size
                })
            }
            WindowFunction::Lag | WindowFunction::Lead => {
                let distance = if function == WindowFunction::Lag { number.saturating_neg() } else { number };
                match place.row.checked_add_signed(distance as isize).filter(|row| *row < count) {
                    None => of_row(2, Some(place.row)),
                    row => of_row(0, row),
                }
            }
            WindowFunction::FirstValue | WindowFunction::NthValue => of_row(0, frame()?.nth(number as usize - 1)),
            WindowFunction::LastValue => of_row(0, frame()?.next_back()),
            WindowFunction::Aggregate(_) => unreachable!("the caller handles aggregates"),
        }
    }

    /// Appends the result of an aggregate for each row. `kept` is the memory of the results.
    fn aggregate(
        &mut self,
        function: AggregateFunction,
        partition: &Partition<'_>,
        results: &mut Vec<Value>,
        kept: &mut Memory<'_>,
    ) -> Result<()> {
        let (mut states, mut memory) = (States::new(function), Memory::new(partition.env.ctx));
        // The rows that the state has, if they are one range.
        let (mut added, mut result) = (None::<Range<usize>>, Value::Null);
        for place in partition.places() {
            let mut parts = partition.frame(self.window, &self.operands, place)?;
            let whole = (self.window.frame.exclude == Exclude::Nothing).then(|| parts[0].clone());
            if whole.is_none() || whole != added {
                match (&added, &mut parts[0]) {
                    (Some(old), new)
                        if old.contains(&new.start)
                            && old.end <= new.end
                            && self.each(
                                partition,
                                old.start..new.start,
                                |value, _| Ok(states.remove(0, value)),
                            )? =>
                    {
                        new.start = old.end;
                    }
                    _ => {
                        memory.clear();
                        states.clear();
                        states.add_group(function);
                    }
                }
                for part in parts {
                    self.each(partition, part, |value, second| {
                        states.add(0, function, (value, second), &mut memory).map(|()| true)
                    })?;
                }
                states.finish(0, function, &mut result)?;
                kept.must_take(result.heap_size())?;
                added = whole;
            }
            results.push(result.clone());
        }
        Ok(())
    }

    /// Passes the arguments of the rows that count to `take`. Returns false as soon as that does.
    fn each(
        &mut self,
        partition: &Partition<'_>,
        rows: Range<usize>,
        mut take: impl FnMut(&Value, Option<&Value>) -> Result<bool>,
    ) -> Result<bool> {
        partition.env.ctx.step(rows.len())?;
        for row in rows {
            let first = self.first_argument.get(partition.rows, row, partition.env)?;
            let second = || self.operands.args.get(1).map(|arg| partition.value(arg, row)).transpose();
            if !matches!(*first, Value::Null) && !take(first, second()?.as_deref())? {
                return Ok(false);
            }
        }
        Ok(true)
    }
}
