//! Operators that process one row at a time: VALUES, filters, projections, LIMIT.

use std::sync::Arc;

use super::batch::{Batch, WANTED};
use super::boundaries::Boundaries;
use super::bytecode::{Compiled, project};
use super::evaluate::{Env, Tuple};
use super::sieve::{Sieve, may_precede};
use super::{Boxed, Context, Operator, Outer};
use crate::algebra::Expr;
use crate::error::{Error, Failure, SqlState};
use crate::types::{DataType, Value};

pub(super) struct Nothing;

impl Operator for Nothing {
    fn next(&mut self, _: Option<&Outer<'_>>, _: usize) -> Result<Option<Batch>, Failure> {
        Ok(None)
    }
}

pub(super) struct Values<'a> {
    ctx: &'a Context<'a>,
    rows: &'a [Vec<Expr>],
    width: usize,
}

impl<'a> Values<'a> {
    pub fn new(ctx: &'a Context<'a>, rows: &'a [Vec<Expr>], width: usize) -> Self {
        Self { ctx, rows, width }
    }
}

impl Operator for Values<'_> {
    fn next(&mut self, outer: Option<&Outer<'_>>, want: usize) -> Result<Option<Batch>, Failure> {
        let count = self.rows.len().min(want);
        if count == 0 {
            return Ok(None);
        }
        self.ctx.step(count)?;
        let env = Env::new(self.ctx, outer);
        let (rows, rest) = self.rows.split_at(count);
        self.rows = rest;
        let mut batch = Batch::with_capacity(self.width, count);
        for row in rows {
            batch.try_push_with(|values| {
                for expr in row {
                    values.push(env.evaluate(expr, Tuple::of(&[]))?);
                }
                Ok::<_, Failure>(())
            })?;
        }
        Ok(Some(batch))
    }
}

/// Rows that were known at planning time.
pub(super) struct Known<'a> {
    ctx: &'a Context<'a>,
    rows: &'a [Vec<Value>],
    width: usize,
}

impl<'a> Known<'a> {
    pub fn new(ctx: &'a Context<'a>, rows: &'a [Vec<Value>], width: usize) -> Self {
        Self { ctx, rows, width }
    }
}

impl Operator for Known<'_> {
    fn next(&mut self, _: Option<&Outer<'_>>, want: usize) -> Result<Option<Batch>, Failure> {
        let count = self.rows.len().min(want);
        if count == 0 {
            return Ok(None);
        }
        self.ctx.step(count)?;
        let (rows, rest) = self.rows.split_at(count);
        self.rows = rest;
        let mut batch = Batch::with_capacity(self.width, count);
        for row in rows {
            batch.push(row);
        }
        Ok(Some(batch))
    }
}

pub(super) struct Filter<'a> {
    ctx: &'a Context<'a>,
    input: Boxed<'a>,
    predicate: &'a Expr,
    compiled: Compiled<'a>,
}

impl<'a> Filter<'a> {
    pub fn new(ctx: &'a Context<'a>, input: Boxed<'a>, predicate: &'a Expr) -> Self {
        Self { ctx, input, predicate, compiled: Compiled::NotYet }
    }
}

impl Operator for Filter<'_> {
    fn streamed_input(&mut self) -> Option<&mut dyn Operator> {
        Some(&mut *self.input)
    }

    fn sieve(&mut self, column: usize, sieve: &Arc<Sieve>) {
        if may_precede(self.predicate) {
            self.input.sieve(column, sieve);
        }
    }

    fn next(&mut self, outer: Option<&Outer<'_>>, want: usize) -> Result<Option<Batch>, Failure> {
        let env = Env::new(self.ctx, outer);
        while let Some(mut batch) = self.input.next(outer, want)? {
            self.ctx.step(batch.len())?;
            self.compiled.retain(self.predicate, &mut batch, env)?;
            if !batch.is_empty() {
                return Ok(Some(batch));
            }
        }
        Ok(None)
    }
}

/// A filter that passes all rows or none. If it passes none, its input never runs.
pub(super) struct Gate<'a> {
    ctx: &'a Context<'a>,
    input: Boxed<'a>,
    condition: &'a Expr,
    is_open: Option<bool>,
}

impl<'a> Gate<'a> {
    pub fn new(ctx: &'a Context<'a>, input: Boxed<'a>, condition: &'a Expr) -> Self {
        Self { ctx, input, condition, is_open: None }
    }
}

impl Operator for Gate<'_> {
    fn next(&mut self, outer: Option<&Outer<'_>>, want: usize) -> Result<Option<Batch>, Failure> {
        let decide = || Env::new(self.ctx, outer).holds(Some(self.condition), Tuple::of(&[]));
        let is_open = self.is_open.map_or_else(decide, Ok)?;
        self.is_open = Some(is_open);
        probe!("a gate has chosen between two scans");
        if is_open { self.input.next(outer, want) } else { Ok(None) }
    }
}

knob! {
    /// Bytes of text after which a projection ends its batch early. Without it, 512 rows of long texts could exceed memory.
    pub(super) BATCH_TEXTS = "executor.batch_texts", MAX_TEXTS, at least 0
}

pub(super) const MAX_TEXTS: usize = 1 << 20;

/// A projection with more columns makes smaller batches, and does not compare each column with each other one.
const WIDE: usize = 1024;

pub(super) struct Project<'a> {
    ctx: &'a Context<'a>,
    input: Boxed<'a>,
    exprs: &'a [Expr],
    /// For each expression, the input column whose value it can move instead of copy.
    moved: Vec<Option<usize>>,
    /// An input batch with rows left, and the position of the next. Left over when the texts got too long, or `want`
    /// was reached.
    pending: Option<(Batch, usize)>,
    compiled: Vec<Compiled<'a>>,
}

impl<'a> Project<'a> {
    pub fn new(ctx: &'a Context<'a>, input: Boxed<'a>, exprs: &'a [Expr]) -> Self {
        // Moving is safe only if nothing else reads the column: each expression is a bare column or reads none, and the
        // column occurs once.
        let plain =
            exprs.len() <= WIDE && exprs.iter().all(|expr| !reads_columns(expr) || matches!(expr, Expr::Column(_)));
        let uses = |column| exprs.iter().filter(|expr| matches!(expr, Expr::Column(other) if *other == column)).count();
        let moved = exprs.iter().map(|expr| match expr {
            Expr::Column(column) if plain && uses(*column) == 1 => Some(*column),
            _ => None,
        });
        Self { ctx, input, moved: moved.collect(), exprs, pending: None, compiled: Vec::new() }
    }

    fn only_moves(&self) -> bool {
        self.moved.iter().all(Option::is_some)
    }
}

fn reads_columns(expr: &Expr) -> bool {
    !matches!(expr, Expr::Constant(_) | Expr::Parameter(_) | Expr::Outer { .. })
}

impl Operator for Project<'_> {
    fn restart(&mut self) -> bool {
        self.pending = None;
        self.only_moves() && self.input.restart()
    }

    fn skip(&mut self, outer: Option<&Outer<'_>>, count: usize) -> Result<usize, Failure> {
        // An expression could fail for one of these rows, or have an effect.
        if self.only_moves() { self.input.skip(outer, count) } else { Ok(0) }
    }

    fn streamed_input(&mut self) -> Option<&mut dyn Operator> {
        Some(&mut *self.input)
    }

    fn sieve(&mut self, column: usize, sieve: &Arc<Sieve>) {
        if let Expr::Column(column) = self.exprs[column]
            && self.exprs.iter().all(may_precede)
        {
            self.input.sieve(column, sieve);
        }
    }

    fn next(&mut self, outer: Option<&Outer<'_>>, want: usize) -> Result<Option<Batch>, Failure> {
        let want = if self.exprs.len() > WIDE { want.saturating_mul(WIDE).div_ceil(self.exprs.len()) } else { want };
        let (mut input, start) = match self.pending.take() {
            Some(pending) => pending,
            None => match self.input.next(outer, want)? {
                Some(batch) => (batch, 0),
                None => return Ok(None),
            },
        };
        let end = input.len().min(start + want);
        self.ctx.step(end - start)?;
        self.ctx.operate((end - start) * self.exprs.len())?;
        if end - start == input.len() && self.only_moves() {
            return Ok(Some(input.select(self.moved.iter().map(|column| column.expect("each one is moved")))));
        }
        let env = Env::new(self.ctx, outer);
        if end - start == input.len()
            && let Some(batch) = project(&mut self.compiled, self.exprs.iter(), &input, env)?
        {
            return Ok(Some(batch));
        }
        let mut batch = Batch::with_capacity(self.exprs.len(), end - start);
        let most_texts = BATCH_TEXTS.get();
        let mut texts = 0;
        for position in start..end {
            let row = input.row_mut(position);
            for ((value, expr), moved) in batch.spare().iter_mut().zip(self.exprs).zip(&self.moved) {
                match (env.standing(expr, Tuple::of(row)), moved) {
                    (Some(&Value::Integer(n)), _) => value.set_integer(n),
                    (_, Some(column)) => std::mem::swap(value, &mut row[*column]),
                    (Some(given), None) => value.clone_from(given),
                    (None, None) => *value = env.evaluate(expr, Tuple::of(row))?,
                }
                texts += value.heap_size();
            }
            batch.keep();
            // Values were moved only out of the rows up to here, so the others can wait for the next call.
            if position + 1 < input.len() && (texts > most_texts || position + 1 == end) {
                self.pending = Some((input, position + 1));
                break;
            }
        }
        batch.drop_spares();
        Ok(Some(batch))
    }
}

/// Adds a column that numbers the rows of each partition.
pub(super) struct Number<'a> {
    ctx: &'a Context<'a>,
    input: Boxed<'a>,
    partitions: Boundaries<'a>,
    width: usize,
    /// The number of the last row.
    last: i64,
}

impl<'a> Number<'a> {
    pub fn new(ctx: &'a Context<'a>, input: Boxed<'a>, partition: &'a [Expr], width: usize) -> Self {
        Self { ctx, input, partitions: Boundaries::new(partition), width, last: 0 }
    }
}

impl Operator for Number<'_> {
    fn next(&mut self, outer: Option<&Outer<'_>>, want: usize) -> Result<Option<Batch>, Failure> {
        let Some(mut input) = self.input.next(outer, want)? else { return Ok(None) };
        self.ctx.step(input.len())?;
        let env = Env::new(self.ctx, outer);
        let mut batch = Batch::with_capacity(self.width, input.len());
        for position in 0..input.len() {
            self.last = if self.partitions.key_changes(&input, position, env)? { 1 } else { self.last + 1 };
            batch.try_push_with(|values| {
                values.extend(input.row_mut(position).iter_mut().map(Value::take));
                values.push(Value::Integer(self.last));
                Ok::<_, Failure>(())
            })?;
        }
        Ok(Some(batch))
    }
}

pub(super) struct Limit<'a> {
    ctx: &'a Context<'a>,
    input: Boxed<'a>,
    offset: Option<&'a Expr>,
    most: Option<&'a Expr>,
    /// How many rows remain to skip and to return. `None` until the first pull evaluates the expressions.
    left: Option<(usize, usize)>,
}

impl<'a> Limit<'a> {
    pub fn new(ctx: &'a Context<'a>, input: Boxed<'a>, offset: Option<&'a Expr>, limit: Option<&'a Expr>) -> Self {
        Self { ctx, input, offset, most: limit, left: None }
    }
}

/// Evaluates a LIMIT or OFFSET; `None` for NULL, which means no limit or no offset. `state` is the error for a negative
/// number.
pub(super) fn count(expr: &Expr, env: Env<'_>, state: SqlState) -> Result<Option<usize>, Failure> {
    match env.evaluate(expr, Tuple::of(&[]))?.cast(DataType::Integer)? {
        Value::Null => Ok(None),
        Value::Integer(n) => match usize::try_from(n) {
            Ok(n) => Ok(Some(n)),
            Err(_) => Err(Error::new(state, format!("LIMIT and OFFSET must not be negative, but one is {n}")).into()),
        },
        other => Err(Error::new(SqlState::INTERNAL_ERROR, format!("{other} is no INTEGER")).into()),
    }
}

impl Operator for Limit<'_> {
    fn restart(&mut self) -> bool {
        self.left = None;
        self.input.restart()
    }

    fn next(&mut self, outer: Option<&Outer<'_>>, want: usize) -> Result<Option<Batch>, Failure> {
        let (mut skip, mut take) = if let Some(left) = self.left {
            left
        } else {
            let env = Env::new(self.ctx, outer);
            let skip = self.offset.map(|expr| count(expr, env, SqlState::INVALID_OFFSET)).transpose()?.flatten();
            let take = self.most.map(|expr| count(expr, env, SqlState::INVALID_LIMIT)).transpose()?.flatten();
            let (skip, take) = (skip.unwrap_or(0), take.unwrap_or(usize::MAX));
            (if skip > 0 && take > 0 { skip - self.input.skip(outer, skip)? } else { skip }, take)
        };
        while take > 0 {
            // The input has to produce the skipped rows too.
            let wanted = skip.saturating_add(take.min(want)).min(WANTED.get());
            let Some(mut batch) = self.input.next(outer, wanted)? else { break };
            let skipped = skip.min(batch.len());
            batch.skip(skipped);
            batch.truncate(take.min(want));
            skip -= skipped;
            take -= batch.len();
            if !batch.is_empty() {
                self.left = Some((skip, take));
                return Ok(Some(batch));
            }
            // Ends the input for good, even if it has more rows.
        }
        self.left = Some((0, 0));
        Ok(None)
    }
}
