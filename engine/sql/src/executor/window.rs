//! Window functions over sorted input, one [partition](super::partition) at a time. Each page of it is a batch of results.
//!
//! An aggregate keeps its state from row to row while the frame only grows. Counts, and sums of integers and of NUMERIC, also drop the rows that
//! leave it. Other aggregates start again then, so they take time in proportion to the size of the frame.

use std::ops::Range;
use std::rc::Rc;

use super::accumulate::States;
use super::batch::{Batch, WANTED};
use super::boundaries::Boundaries;
use super::bytecode::Evaluator;
use super::context::Memory;
use super::evaluate::Env;
use super::frame::{Frames, Rows};
use super::partition::{Page, Partition, PartitionWriter, Place};
use super::{Boxed, Context, Operator, Outer};
use crate::algebra::Expr;
use crate::error::{Error, Failure, SqlState};
use crate::functions::window::{Exclude, Operands, WindowFunction};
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
    /// A partition whose later pages are still to be returned, and the first of their rows.
    unfinished: Option<(Partition, usize)>,
    memory: Memory<'a>,
    /// The memory of the results of one page.
    results_memory: Memory<'a>,
}

struct Call<'a> {
    frames: Frames<'a>,
    argument: FirstArgument<'a>,
    /// `None` if the function is no aggregate.
    running: Option<Running<'a>>,
}

struct FirstArgument<'a> {
    evaluator: Evaluator<'a>,
    /// The first row of the furthest page that was read, which is the batch of the evaluator.
    page: usize,
}

/// An aggregate over the frame of the last row.
struct Running<'a> {
    function: AggregateFunction,
    states: States,
    memory: Memory<'a>,
    /// The rows that the state has, if they are one range.
    added: Option<Range<usize>>,
    result: Value,
}

/// The condition of FILTER, which is TRUE in a call without one.
pub(crate) fn window_filter<'a>(operands: &Operands<'a, Expr>) -> Option<&'a Expr> {
    Some(operands.filter).filter(|filter| !matches!(filter, Expr::Constant(Value::Boolean(true))))
}

impl<'a> Windows<'a> {
    pub fn new(ctx: &'a Context<'a>, input: Boxed<'a>, calls: &'a [Expr], width: usize) -> Self {
        let calls = calls.iter().map(|call| match call {
            Expr::Call(Function::Window(window), operands) => {
                Call::new(ctx, Frames::new(window, window.operands(operands)))
            }
            other => unreachable!("{other:?} is no window function"),
        });
        let calls: Vec<Call<'a>> = calls.collect();
        Self {
            ctx,
            input: Some(input),
            partitions: Boundaries::new(calls[0].frames.operands.partition),
            peers: Boundaries::new(calls[0].frames.operands.order),
            calls,
            width,
            rows: Batch::default(),
            next: 0,
            unfinished: None,
            memory: Memory::new(ctx),
            results_memory: Memory::new(ctx),
        }
    }

    /// Reads the next partition, with NULLs in place of the results.
    fn read(&mut self, env: Env<'_>) -> Result<Partition> {
        self.memory.clear();
        let mut partition = PartitionWriter::new(self.ctx, self.width);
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
            let begins_group = self.peers.key_changes(&self.rows, self.next, env)? || partition.is_empty();
            partition.push(self.rows.row_mut(self.next), begins_group, &mut self.memory)?;
            self.next += 1;
        }
        partition.finish()
    }
}

impl Operator for Windows<'_> {
    fn next(&mut self, outer: Option<&Outer<'_>>, _: usize) -> Result<Option<Batch>> {
        let env = Env::new(self.ctx, outer);
        self.results_memory.clear();
        let (partition, first) = if let Some(rest) = self.unfinished.take() { rest } else { (self.read(env)?, 0) };
        if partition.len() == 0 {
            return Ok(None);
        }
        let (rows, page) = (Rows { partition: &partition, env }, partition.page_of(first)?);
        let mut results = Vec::with_capacity(page.rows.len() * self.calls.len());
        for call in &mut self.calls {
            self.ctx.step(page.rows.len())?;
            for place in partition.places(&page)? {
                results.push(call.result(rows, place, &mut self.results_memory)?);
            }
            if page.range().end == partition.len() {
                call.reset();
            }
        }
        // Without the partition, its last page needs no copy.
        self.unfinished = Some((partition, page.range().end)).filter(|(partition, next)| *next < partition.len());
        let mut rows = Rc::unwrap_or_clone(page).rows;
        for (results, column) in results.chunks_mut(rows.len()).zip(self.width - self.calls.len()..) {
            for (row, result) in results.iter_mut().enumerate() {
                std::mem::swap(&mut rows.row_mut(row)[column], result);
            }
        }
        Ok(Some(rows))
    }
}

impl FirstArgument<'_> {
    #[inline]
    fn get<'v>(&'v mut self, page: &'v Page, row: usize, env: Env<'v>) -> Result<&'v Value> {
        let first = page.range().start;
        if first < self.page {
            return self.evaluator.interpret(page.rows.row(row - first), env);
        }
        if first > self.page {
            self.turn_to(first);
        }
        self.evaluator.get(&page.rows, row - first, env)
    }

    fn turn_to(&mut self, page: usize) {
        self.evaluator.reset();
        self.page = page;
    }

    /// Passes the arguments of the rows that count to `take`. Returns false as soon as that does.
    fn each(
        &mut self,
        rows: Rows<'_>,
        mut range: Range<usize>,
        second: Option<&Expr>,
        mut take: impl FnMut(&Value, Option<&Value>) -> Result<bool>,
    ) -> Result<bool> {
        while !range.is_empty() {
            let page = rows.partition.page_of(range.start)?;
            let end = range.end.min(page.range().end);
            rows.env.ctx.step(end - range.start)?;
            for row in range.start..end {
                let first = self.get(&page, row, rows.env)?;
                let second = || second.map(|arg| rows.value(arg, row)).transpose();
                if !matches!(*first, Value::Null) && !take(first, second()?.as_ref())? {
                    return Ok(false);
                }
            }
            range.start = end;
        }
        Ok(true)
    }
}

impl<'a> Call<'a> {
    fn new(ctx: &'a Context<'a>, frames: Frames<'a>) -> Self {
        let evaluator = Evaluator::of_aggregate(frames.operands.args, window_filter(&frames.operands));
        let running = if let WindowFunction::Aggregate(function) = frames.window.function {
            let (states, memory) = (States::new(function), Memory::new(ctx));
            Some(Running { function, states, memory, added: None, result: Value::Null })
        } else {
            None
        };
        Self { frames, argument: FirstArgument { evaluator, page: 0 }, running }
    }

    /// Ends a partition, and frees the state before the next call needs its own.
    fn reset(&mut self) {
        self.argument.turn_to(0);
        if let Some(running) = &mut self.running {
            (running.added, running.result) = (None, Value::Null);
            running.states.clear();
            running.memory.clear();
        }
    }

    /// `kept` is the memory of the results.
    fn result(&mut self, rows: Rows<'_>, place: Place, kept: &mut Memory<'_>) -> Result<Value> {
        let Some(Running { function, states, memory, added, result }) = &mut self.running else {
            return self.plain_result(rows, place);
        };
        let mut parts = self.frames.of(rows, place)?;
        let whole = (self.frames.window.frame.exclude == Exclude::Nothing).then(|| parts[0].clone());
        if whole.is_none() || whole != *added {
            let second = self.frames.operands.args.get(1);
            match (&added, &mut parts[0]) {
                (Some(old), new)
                    if old.contains(&new.start)
                        && old.end <= new.end
                        && self
                            .argument
                            .each(rows, old.start..new.start, second, |value, _| Ok(states.remove(0, value)))? =>
                {
                    new.start = old.end;
                }
                _ => {
                    memory.clear();
                    states.clear();
                    states.add_group(*function);
                }
            }
            for part in parts {
                self.argument.each(rows, part, second, |value, second| {
                    states.add(0, *function, (value, second), memory).map(|()| true)
                })?;
            }
            states.finish(0, *function, result)?;
            kept.must_take(result.heap_size())?;
            *added = whole;
        }
        Ok(result.clone())
    }

    /// The result of a function that is no aggregate.
    fn plain_result(&mut self, rows: Rows<'_>, place: Place) -> Result<Value> {
        let (function, args) = (self.frames.window.function, self.frames.operands.args);
        let (count, peers) = (rows.partition.len(), place.peers[0]..place.peers[1]);
        let mut frame = || self.frames.of(rows, place).map(|parts| parts.into_iter().flatten());
        let mut of_row = |arg: usize, row: Option<usize>| match args.get(arg).zip(row) {
            Some((_, row)) if arg == 0 => self.argument.get(&*rows.partition.page_of(row)?, row, rows.env).cloned(),
            Some((arg, row)) => rows.value(arg, row),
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
}
