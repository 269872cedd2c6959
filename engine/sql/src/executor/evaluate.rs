//! The interpreter: evaluates an expression for one row. [Bytecode](super::bytecode) must give the same for many.

use std::borrow::Cow;

use hashbrown::hash_map::Entry;

use super::like::like_values;
use super::lists::List;
use super::{Context, Outer};
use crate::algebra::{Binary, Expr, Is, Unary};
use crate::error::{Error, Failure, SqlState};
use crate::functions::Function;
use crate::functions::operators::{and, binary, comparison, integers, is_comparison, or, unary};
use crate::functions::routine::Called;
use crate::types::{DataType, Value};

/// How deep [`Env::integer`] looks. Each level of an expression may look again, so this bounds the work.
const NESTED: u32 = 4;

/// A row in two parts: a candidate pair of a join, without copying either side.
#[derive(Clone, Copy)]
pub(super) struct Tuple<'r> {
    first: &'r [Value],
    second: &'r [Value],
}

impl<'r> Tuple<'r> {
    pub fn of(row: &'r [Value]) -> Self {
        Self { first: row, second: &[] }
    }

    pub fn pair(first: &'r [Value], second: &'r [Value]) -> Self {
        Self { first, second }
    }

    #[inline]
    pub fn get(self, column: usize) -> &'r Value {
        match self.first.get(column) {
            Some(value) => value,
            None => &self.second[column - self.first.len()],
        }
    }
}

/// The environment of an evaluation: the statement and the rows of the enclosing queries.
#[derive(Clone, Copy)]
pub(super) struct Env<'e> {
    pub ctx: &'e Context<'e>,
    pub outer: Option<&'e Outer<'e>>,
}

impl<'e> Env<'e> {
    pub fn new(ctx: &'e Context<'e>, outer: Option<&'e Outer<'e>>) -> Self {
        Self { ctx, outer }
    }

    /// The value of a column `level` queries outwards; 1 is the innermost outer row.
    pub fn outer_value(self, level: usize, column: usize) -> Result<&'e Value, Failure> {
        let mut outer = self.outer;
        for _ in 1..level {
            outer = outer.and_then(|outer| outer.around);
        }
        let error = || Error::new(SqlState::INTERNAL_ERROR, format!("there is no outer row {level} levels out"));
        Ok(outer.ok_or_else(error)?.row.get(column))
    }

    pub fn evaluate(self, expr: &Expr, row: Tuple<'_>) -> Result<Value, Failure> {
        Ok(match expr {
            Expr::Constant(value) => value.clone(),
            Expr::Parameter(position) => self.ctx.param(*position)?.clone(),
            Expr::Column(column) => row.get(*column).clone(),
            Expr::Outer { level, column } => self.outer_value(*level, *column)?.clone(),
            Expr::Unary(op, expr) if *op != Unary::Not => unary(*op, &*self.value(expr, row)?)?,
            Expr::Binary(op, a, b) if is_scalar(*op) => match self.integer(expr, row, NESTED) {
                Some(n) => Value::Integer(n),
                None if *op == Binary::Concat => self.concat(a, b, row)?,
                None => {
                    self.ctx.operate(1)?;
                    binary(*op, &*self.value(a, row)?, &*self.value(b, row)?)?
                }
            },
            Expr::Case { operand, branches, otherwise } => {
                let operand = match operand {
                    Some(operand) => Some(self.value(operand, row)?),
                    None => None,
                };
                self.ctx.operate(branches.len())?;
                for (condition, result) in branches {
                    let holds = match &operand {
                        Some(operand) => comparison(Binary::Equal, operand, &*self.value(condition, row)?),
                        None => self.truth(condition, row)?,
                    };
                    // Only the chosen result is evaluated, so CASE can guard an expression that may fail.
                    if holds == Some(true) {
                        return self.evaluate(result, row);
                    }
                }
                match otherwise {
                    Some(otherwise) => self.evaluate(otherwise, row)?,
                    None => Value::Null,
                }
            }
            Expr::Cast(expr, to) => self.cast(expr, *to, row)?,
            Expr::Call(Function::Coalesce, args) => {
                self.ctx.operate(args.len())?;
                for arg in args {
                    // COALESCE evaluates its arguments only up to the first that is not NULL.
                    let value = self.evaluate(arg, row)?;
                    if !matches!(value, Value::Null) {
                        return Ok(value);
                    }
                }
                Value::Null
            }
            Expr::Call(Function::Routine(called), args) => self.routine(called, args, row)?,
            Expr::Call(function, args) if let Some(form) = function.form() => self.form(form, args, row)?,
            _ if let Some((value, array)) = expr.as_membership()
                && let Some(set) = self.hashed(List::Array(array))? =>
            {
                set.contains(&*self.value(value, row)?).into()
            }
            Expr::Call(function, args) => {
                let call = |args: &[&Value]| self.ctx.metered(args, || function.call_for(self.ctx.caller(), args));
                match args.as_slice() {
                    [a] => call(&[&*self.value(a, row)?])?,
                    [a, b] => call(&[&*self.value(a, row)?, &*self.value(b, row)?])?,
                    args => {
                        let args = args.iter().map(|arg| self.value(arg, row)).collect::<Result<Vec<_>, _>>()?;
                        call(&args.iter().map(|arg| &**arg).collect::<Vec<_>>())?
                    }
                }
            }
            Expr::Subquery(subquery) => self.subquery(subquery, row)?,
            // The remaining kinds are conditions; `truth` handles each of them.
            condition => self.truth(condition, row)?.map_or(Value::Null, Value::Boolean),
        })
    }

    /// Evaluates a list of expressions.
    pub fn row(self, exprs: &[Expr], row: Tuple<'_>) -> Result<Vec<Value>, Failure> {
        let mut values: Vec<Value> = Value::nulls(exprs.len()).collect();
        for (value, expr) in values.iter_mut().zip(exprs) {
            match self.standing(expr, row) {
                Some(given) => value.set(given),
                None => *value = self.evaluate(expr, row)?,
            }
        }
        Ok(values)
    }

    #[inline(never)]
    fn concat(self, a: &Expr, b: &Expr, row: Tuple<'_>) -> Result<Value, Failure> {
        let (a, b) = (self.value(a, row)?, self.value(b, row)?);
        self.ctx.touch(a.shallow_size() + b.shallow_size())?;
        Ok(binary(Binary::Concat, &a, &b)?)
    }

    #[inline(never)]
    fn routine(self, called: &Called, args: &[Expr], row: Tuple<'_>) -> Result<Value, Failure> {
        let args = args.iter().map(|arg| self.evaluate(arg, row)).collect::<Result<_, _>>()?;
        Ok(self.ctx.call(called, args)?.pop().into())
    }

    #[inline(never)]
    fn cast(self, operand: &Expr, to: DataType, row: Tuple<'_>) -> Result<Value, Failure> {
        let cast = || {
            let value = self.evaluate(operand, row)?;
            self.ctx.touch(value.shallow_size())?;
            value.cast_for(to, self.ctx.caller())
        };
        // A plan serves sessions in all time zones, so it cannot hold the result.
        if to.widest().is_basic() || !matches!(operand, Expr::Constant(_) | Expr::Parameter(_)) {
            return cast();
        }
        Ok(match self.ctx.casts.borrow_mut().entry(std::ptr::from_ref(operand).addr()) {
            Entry::Occupied(known) => known.get().clone(),
            Entry::Vacant(place) => place.insert(cast()?).clone(),
        })
    }

    /// The value if it needs no evaluation: most comparisons are between columns, constants and parameters. `None` also
    /// for a missing parameter, which `value` then reports.
    #[inline]
    pub fn standing<'v>(self, expr: &'v Expr, row: Tuple<'v>) -> Option<&'v Value>
    where
        'e: 'v,
    {
        match expr {
            Expr::Column(column) => Some(row.get(*column)),
            Expr::Constant(value) => Some(value),
            Expr::Parameter(position) => self.ctx.param(*position).ok(),
            _ => None,
        }
    }

    /// The value, borrowed if it exists somewhere already.
    #[inline]
    pub fn value<'v>(self, expr: &'v Expr, row: Tuple<'v>) -> Result<Cow<'v, Value>, Failure>
    where
        'e: 'v,
    {
        Ok(match expr {
            Expr::Column(column) => Cow::Borrowed(row.get(*column)),
            Expr::Constant(value) => Cow::Borrowed(value),
            Expr::Parameter(position) => Cow::Borrowed(self.ctx.param(*position)?),
            Expr::Outer { level, column } => Cow::Borrowed(self.outer_value(*level, *column)?),
            other => Cow::Owned(self.evaluate(other, row)?),
        })
    }

    /// Passes the value to `take`. For columns, constants and parameters this is cheaper than [`Env::value`], which has
    /// to build a `Cow`.
    #[inline]
    pub fn with_value<T>(
        self,
        expr: &Expr,
        row: Tuple<'_>,
        take: impl FnOnce(&Value) -> Result<T, Failure>,
    ) -> Result<T, Failure> {
        match self.standing(expr, row) {
            Some(value) => take(value),
            None => take(&*self.value(expr, row)?),
        }
    }

    /// Evaluates arithmetic on integers without a [`Value`] for each step, whose moves would take most of the time. `None` if
    /// anything else is involved, or if it fails: then the expression has to be evaluated as any other.
    fn integer(self, expr: &Expr, row: Tuple<'_>, nested: u32) -> Option<i64> {
        match expr {
            Expr::Binary(op, a, b) if nested > 0 && is_scalar(*op) && *op != Binary::Concat && !op.is_checked() => {
                let (a, b) = (self.integer(a, row, nested - 1)?, self.integer(b, row, nested - 1)?);
                integers(*op, a, b).ok()
            }
            Expr::Cast(operand, to) if nested > 0 => {
                self.integer(operand, row, nested - 1).filter(|n| to.has_integer(*n))
            }
            _ => match self.standing(expr, row) {
                Some(Value::Integer(n)) => Some(*n),
                _ => None,
            },
        }
    }

    #[inline]
    fn compare(self, op: Binary, a: &Expr, b: &Expr, row: Tuple<'_>) -> Result<Option<bool>, Failure> {
        Ok(match (self.standing(a, row), self.standing(b, row)) {
            (Some(a), Some(b)) => comparison(op, a, b),
            _ => match (self.integer(a, row, NESTED), self.integer(b, row, NESTED)) {
                (Some(a), Some(b)) => comparison(op, &Value::Integer(a), &Value::Integer(b)),
                _ => comparison(op, &*self.value(a, row)?, &*self.value(b, row)?),
            },
        })
    }

    /// Evaluates a condition in three-valued logic; `None` is unknown.
    pub fn truth(self, expr: &Expr, row: Tuple<'_>) -> Result<Option<bool>, Failure> {
        let negate = |truth: Option<bool>, negated: bool| truth.map(|truth| truth != negated);
        Ok(match expr {
            Expr::Unary(Unary::Not, expr) => negate(self.truth(expr, row)?, true),
            // Only a definite result on the left decides; unknown still depends on the right side.
            Expr::Binary(Binary::And, a, b) => match self.truth(a, row)? {
                Some(false) => Some(false),
                a => and(a, self.further_truth(b, row)?),
            },
            Expr::Binary(Binary::Or, a, b) => match self.truth(a, row)? {
                Some(true) => Some(true),
                a => or(a, self.further_truth(b, row)?),
            },
            Expr::Binary(op, a, b) if !is_scalar(*op) => self.compare(*op, a, b, row)?,
            Expr::Is { expr, what, negated } => negate(is(*what, &*self.value(expr, row)?), *negated),
            Expr::In { expr, list, negated } if let Some(set) = self.hashed(List::Items(list))? => {
                negate(set.contains(&*self.value(expr, row)?), *negated)
            }
            Expr::In { expr, list, negated } => {
                let value = self.value(expr, row)?;
                let mut found = Some(false);
                self.ctx.operate(list.len())?;
                for item in list {
                    found = or(found, comparison(Binary::Equal, &value, &*self.value(item, row)?));
                    // A match decides, whatever the other items are; without one, a NULL makes the result unknown.
                    if found == Some(true) {
                        break;
                    }
                }
                negate(found, *negated)
            }
            Expr::Between { expr, low, high, negated } => {
                let value = self.value(expr, row)?;
                // A value below `low` decides, so `high` is not evaluated.
                let within = match comparison(Binary::GreaterOrEqual, &value, &*self.value(low, row)?) {
                    Some(false) => Some(false),
                    above => and(above, comparison(Binary::LessOrEqual, &value, &*self.value(high, row)?)),
                };
                negate(within, *negated)
            }
            Expr::Like { expr, pattern, escape, insensitive, negated } => {
                let (text, pattern) = (self.value(expr, row)?, self.value(pattern, row)?);
                negate(like_values(self.ctx, &text, &pattern, *escape, *insensitive)?, *negated)
            }
            other => match &*self.value(other, row)? {
                Value::Boolean(truth) => Some(*truth),
                Value::Null => None,
                other => {
                    let message = format!("a condition is {other}, which is neither true nor false");
                    return Err(Error::new(SqlState::DATATYPE_MISMATCH, message).into());
                }
            },
        })
    }

    /// Evaluates the right side of AND or OR, of which a condition can have thousands.
    #[inline]
    fn further_truth(self, expr: &Expr, row: Tuple<'_>) -> Result<Option<bool>, Failure> {
        self.ctx.operate(1)?;
        self.truth(expr, row)
    }

    /// Whether a condition is true, and not false or unknown. No condition counts as true.
    #[inline]
    pub fn holds(self, condition: Option<&Expr>, row: Tuple<'_>) -> Result<bool, Failure> {
        match condition {
            Some(Expr::Binary(Binary::And, a, b)) => self.both_hold(a, b, row),
            // Most conditions are comparisons, and `truth` is a long way for them.
            Some(Expr::Binary(op, a, b)) if is_comparison(*op) => Ok(self.compare(*op, a, b, row)? == Some(true)),
            Some(condition) => Ok(self.truth(condition, row)? == Some(true)),
            None => Ok(true),
        }
    }

    /// Skips `b` if `a` is unknown, although AND would evaluate it. The optimizer merges stacked filters into one AND,
    /// and a row that the first filter would have dropped must not raise an error in the second.
    fn both_hold(self, a: &Expr, b: &Expr, row: Tuple<'_>) -> Result<bool, Failure> {
        self.ctx.operate(1)?;
        Ok(self.holds(Some(a), row)? && self.holds(Some(b), row)?)
    }
}

/// `IS NULL` and its relatives; `None` is unknown.
pub(super) fn is(what: Is, value: &Value) -> Option<bool> {
    Some(match (what, value) {
        (Is::Null | Is::Unknown, value) => matches!(value, Value::Null),
        (Is::True, value) => matches!(value, Value::Boolean(true)),
        (Is::False, value) => matches!(value, Value::Boolean(false)),
        (Is::Nan, Value::Null) => return None,
        (Is::Nan, Value::Real(x)) => x.is_nan(),
        (Is::Nan, Value::Numeric(number)) => number.is_nan(),
        (Is::Nan, value) => matches!(value, Value::Float(x) if x.is_nan()),
    })
}

/// Whether the operator gives a value rather than a truth.
fn is_scalar(op: Binary) -> bool {
    use Binary::{Add, Concat, Divide, Multiply, Power, Remainder, Subtract};
    matches!(op.unchecked(), Add | Subtract | Multiply | Divide | Remainder | Power | Concat)
}
