//! Bytecode for operators that ask for the value of an expression row by row: sorts, sorted groups and windows.
//!
//! The first request runs the program for that row and for those behind it, and the next requests find their values ready.
//! A request for an earlier row is interpreted. So no row goes through the program twice, however a window's frame moves.

use super::{Compiled, Program, Vector, machine};
use crate::algebra::Expr;
use crate::error::Failure;
use crate::executor::batch::{Batch, WANTED};
use crate::executor::checks::check_compiled_value;
use crate::executor::evaluate::{Env, Tuple};
use crate::types::Value;

pub(in crate::executor) struct Evaluator<'a> {
    expr: &'a Expr,
    /// The value is NULL for the rows in which this is not true.
    filter: Option<&'a Expr>,
    compiled: Compiled<'a>,
    /// The values of the rows from `start` on.
    values: Vec<Value>,
    start: usize,
    /// The last value from the interpreter, which the caller borrows.
    interpreted: Value,
}

impl<'a> Evaluator<'a> {
    pub fn new(expr: &'a Expr) -> Self {
        Self { expr, filter: None, compiled: Compiled::NotYet, values: Vec::new(), start: 0, interpreted: Value::Null }
    }

    /// The first argument of an aggregate, or NULL for a row that does not count.
    pub fn of_aggregate(args: &'a [Expr], filter: Option<&'a Expr>) -> Self {
        Self { filter, ..Self::new(first_argument(args)) }
    }

    /// Must be called before the first request for another batch.
    pub fn reset(&mut self) {
        self.values.clear();
        self.start = 0;
    }

    #[expect(clippy::inline_always, reason = "for a bare column, a call takes longer than the work")]
    #[inline(always)]
    pub fn get<'v>(&'v mut self, rows: &'v Batch, position: usize, env: Env<'v>) -> Result<&'v Value, Failure> {
        match (self.expr, self.filter) {
            (Expr::Column(column), None) => Ok(&rows.row(position)[*column]),
            (Expr::Constant(value), None) => Ok(value),
            _ => self.compute(rows, position, env),
        }
    }

    #[inline(never)]
    fn compute(&mut self, rows: &Batch, position: usize, env: Env<'_>) -> Result<&Value, Failure> {
        if position >= self.start + self.values.len() {
            let count = WANTED.get().min(rows.len() - position);
            if let Some(vector) = self.vector(rows, position, count, env)? {
                (self.start, self.values) = (position, vector.into_values(count)?);
            }
        }
        if let Some(offset) = position.checked_sub(self.start).filter(|offset| *offset < self.values.len()) {
            let value = &self.values[offset];
            if engine_base::check::is_on() && self.filter.is_none() {
                check_compiled_value(self.expr, Tuple::of(rows.row(position)), value, env);
            }
            return Ok(value);
        }
        self.interpret(rows.row(position), env)
    }

    /// The value for a row that need not belong to the present batch.
    pub fn interpret(&mut self, row: &[Value], env: Env<'_>) -> Result<&Value, Failure> {
        let row = Tuple::of(row);
        self.interpreted = if env.holds(self.filter, row)? { env.evaluate(self.expr, row)? } else { Value::Null };
        Ok(&self.interpreted)
    }

    /// The values of `count` rows from `start` on. `None` if the caller has to ask for each one.
    pub fn vector<'r>(
        &mut self,
        rows: &'r Batch,
        start: usize,
        count: usize,
        env: Env<'_>,
    ) -> Result<Option<Vector<'r>>, Failure> {
        if count < env.ctx.compiles_from() {
            return Ok(None);
        }
        let compile = || Program::of_filtered(self.expr, self.filter);
        self.compiled.run(compile, |program| machine::evaluate(program, rows, start..start + count, env))
    }
}

/// For `count(*)`, any value but NULL stands for the row.
pub(crate) fn first_argument(args: &[Expr]) -> &Expr {
    args.first().unwrap_or(const { &Expr::Constant(Value::Integer(1)) })
}
