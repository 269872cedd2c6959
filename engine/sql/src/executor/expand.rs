//! Functions that return rows, such as `unnest` and `generate_series`. Their rows are made when the caller asks for them.

use super::batch::Batch;
use super::evaluate::{Env, Tuple};
use super::{Boxed, Context, Operator, Outer};
use crate::algebra::Expr;
use crate::error::Failure;
use crate::functions::{Function, Values};
use crate::types::Value;

pub(super) struct Expand<'a> {
    ctx: &'a Context<'a>,
    input: Boxed<'a>,
    calls: &'a [Expr],
    width: usize,
    /// The input row, and what remains of each call for it.
    current: Option<(Batch, Vec<std::iter::Fuse<Values>>)>,
    has_ended: bool,
}

impl<'a> Expand<'a> {
    pub fn new(ctx: &'a Context<'a>, input: Boxed<'a>, calls: &'a [Expr], width: usize) -> Self {
        Self { ctx, input, calls, width, current: None, has_ended: false }
    }
}

fn start(call: &Expr, row: &[Value], env: Env<'_>) -> Result<Values, Failure> {
    // The optimizer turns a call with a NULL into a constant.
    let Expr::Call(function, args) = call else { return Ok(Box::new(std::iter::empty())) };
    let args = args.iter().map(|arg| env.evaluate(arg, Tuple::of(row))).collect::<Result<Vec<_>, _>>()?;
    if let Function::Routine(called) = function {
        // A routine returns all its rows at once, and they stay for as long as a slow client takes to fetch them.
        let rows = env.ctx.call(called, args)?;
        let reservation =
            env.ctx.host_memory.keep(rows.iter().map(|row| size_of::<Value>() + row.heap_size()).sum())?;
        return Ok(Box::new(rows.into_iter().map(move |row| {
            let _lasts = &reservation;
            Ok(row)
        })));
    }
    env.ctx.touch(args.iter().map(Value::shallow_size).sum())?;
    function.rows(env.ctx.caller(), &args.iter().collect::<Vec<_>>())
}

impl Operator for Expand<'_> {
    fn next(&mut self, outer: Option<&Outer<'_>>, want: usize) -> Result<Option<Batch>, Failure> {
        let (env, mut batch) = (Env::new(self.ctx, outer), Batch::new(self.width));
        while batch.len() < want && !self.has_ended {
            self.ctx.step(1)?;
            let Some((input, results)) = &mut self.current else {
                if let Some(input) = self.input.next(outer, 1)? {
                    let results = self.calls.iter().map(|call| start(call, input.row(0), env).map(Iterator::fuse));
                    let results = results.collect::<Result<_, _>>()?;
                    self.current = Some((input, results));
                }
                self.has_ended = self.current.is_none();
                continue;
            };
            let mut has_row = false;
            batch.try_push_with(|values| {
                values.extend_from_slice(input.row(0));
                for value in results.iter_mut().map(Iterator::next) {
                    has_row |= value.is_some();
                    values.push(value.transpose()?.into());
                }
                Ok::<_, Failure>(())
            })?;
            if !has_row {
                batch.pop();
                self.current = None;
            }
        }
        Ok((!batch.is_empty()).then_some(batch))
    }
}
