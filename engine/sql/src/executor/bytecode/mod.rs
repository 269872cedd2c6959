//! Runs expressions as bytecode on column vectors (Boncz, Zukowski and Nes, "MonetDB/X100", CIDR 2005).
//!
//! An interpreter decides for each row again what the operator and the types are. Here each instruction decides that once for a
//! batch, and then runs a tight loop, a *kernel*. The machine has a stack of vectors, and a *selection*: the rows for which the
//! next instruction runs. This is the filter `b <> 0 AND a / b > 2` on three rows:
//!
//! ```text
//! instruction   selection   stack
//! load b        0 1 2       [2, 0, 5]
//! scalar 0      0 1 2       [2, 0, 5]  0
//! <>            0 1 2       [t, f, t]
//! keep          0 2
//! load a        0 2         [8, 5]
//! load b        0 2         [8, 5]  [2, 5]
//! /             0 2         [4, 1]               and so on; row 1 is never divided
//! ```
//!
//! The [interpreter](super::evaluate) defines what an expression means, and a program must not be told apart from it:
//!
//! - Only expressions without effects are compiled, so nobody sees in which order a program evaluates them.
//! - A program reports no error of a value. It gives up, and the interpreter takes the batch and all later ones. So a statement
//!   fails at the same row as without bytecode, or not at all if it ends before that row.
//!
//! A few rows are not worth a program, and are interpreted too.
//!
//! An operator that takes whole batches holds a [`Compiled`] expression. One that goes row by row holds an [`Evaluator`], and a
//! join holds a [`Predicate`].

mod compile;
mod evaluator;
mod kernels;
mod machine;
mod operations;
mod pattern;
mod predicate;
mod stored;
mod vector;

use super::Context;
use super::batch::Batch;
use super::checks::{check_compiled_condition, check_compiled_value};
use super::evaluate::{Env, Tuple};
use super::hash::is_of_values;
use crate::algebra::Expr;
use crate::error::Failure;
use crate::settings::Variables;

pub(crate) use compile::Program;
pub(super) use compile::{is_pure, member_of_column};
pub(super) use evaluator::Evaluator;
pub(crate) use evaluator::first_argument;
pub(super) use kernels::sum;
pub(super) use predicate::Predicate;
pub(super) use stored::StoredRows;
pub(super) use vector::{Source, Vector, WordVector};

knob! {
    /// Fewer rows are interpreted.
    pub(super) MIN_ROWS = "bytecode.min_rows", 32, at least 1
}

impl Context<'_> {
    /// From how many rows on expressions are compiled.
    pub(super) fn compiles_from(&self) -> usize {
        if self.plain.is_some() {
            return usize::MAX;
        }
        if self.variables.is_none_or(Variables::uses_bytecode) { MIN_ROWS.get() } else { usize::MAX }
    }
}

/// An expression of an operator, which is compiled when the first large batch arrives.
#[derive(Default)]
pub(super) enum Compiled<'a> {
    #[default]
    NotYet,
    Program(Program<'a>),
    Interpreted,
}

/// The rows that the compiled conditions of a filter let pass.
pub(super) struct Selected {
    pub positions: Vec<u32>,
    /// If not, the filter has further conditions, so the interpreter must check these rows.
    pub is_final: bool,
}

impl<'a> Compiled<'a> {
    /// The value for each row of a batch. `None` if the caller has to interpret the expression.
    pub fn evaluate<'r>(
        &mut self,
        expr: &'a Expr,
        rows: &'r Batch,
        env: Env<'_>,
    ) -> Result<Option<Vector<'r>>, Failure> {
        if rows.len() < env.ctx.compiles_from() {
            return Ok(None);
        }
        self.run(|| Program::of_value(expr), |program| machine::evaluate(program, rows, 0..rows.len(), env))
    }

    /// Applies a filter as far as it can be compiled.
    pub fn select(&mut self, filter: &'a Expr, rows: &dyn Source, env: Env<'_>) -> Result<Selected, Failure> {
        let select = |program: &Program<'a>| {
            Ok(Selected { positions: machine::select(program, rows, env)?, is_final: program.is_whole })
        };
        let selected = self.run(|| Program::of_filter(filter), select)?;
        Ok(selected.unwrap_or_else(|| Selected { positions: (0..rows.len() as u32).collect(), is_final: false }))
    }

    /// Keeps the rows for which a filter is true.
    pub fn retain(&mut self, filter: &'a Expr, rows: &mut Batch, env: Env<'_>) -> Result<(), Failure> {
        if rows.len() >= env.ctx.compiles_from() {
            let Selected { positions, is_final } = self.select(filter, rows, env)?;
            if is_final && engine_base::check::is_on() {
                for (row, position) in rows.iter().zip(0_u32..) {
                    check_compiled_condition(filter, Tuple::of(row), positions.binary_search(&position).is_ok(), env);
                }
            }
            rows.retain_positions(&positions);
            if is_final {
                return Ok(());
            }
        }
        rows.try_retain(|row| env.holds(Some(filter), Tuple::of(row)))
    }

    fn run<T>(
        &mut self,
        compile: impl FnOnce() -> Option<Program<'a>>,
        run: impl FnOnce(&Program<'a>) -> Result<T, Failure>,
    ) -> Result<Option<T>, Failure> {
        if matches!(self, Self::NotYet) {
            *self = compile().map_or(Self::Interpreted, Self::Program);
        }
        let Self::Program(program) = self else { return Ok(None) };
        probe!("bytecode has run");
        match run(program) {
            Err(failure) if is_of_values(&failure) => {
                *self = Self::Interpreted;
                Ok(None)
            }
            result => result.map(Some),
        }
    }
}

/// Evaluates a list of expressions for a batch. `None` if the caller has to interpret them.
pub(super) fn project<'a>(
    compiled: &mut Vec<Compiled<'a>>,
    exprs: impl ExactSizeIterator<Item = &'a Expr>,
    rows: &Batch,
    env: Env<'_>,
) -> Result<Option<Batch>, Failure> {
    if rows.len() < env.ctx.compiles_from() || compiled.iter().any(|each| matches!(each, Compiled::Interpreted)) {
        return Ok(None);
    }
    let width = exprs.len();
    compiled.resize_with(width, Compiled::default);
    let mut out = Batch::nulls(width, rows.len());
    for (slot, (expr, compiled)) in exprs.zip(compiled).enumerate() {
        let places = out.values_mut().chunks_exact_mut(width).map(|row| &mut row[slot]);
        if let Expr::Column(column) = expr {
            places.zip(rows.iter()).for_each(|(place, row)| place.set(&row[*column]));
        } else {
            let Some(vector) = compiled.evaluate(expr, rows, env)? else { return Ok(None) };
            vector.write_to(places)?;
            if engine_base::check::is_on() {
                for (row, result) in rows.iter().zip(out.iter()) {
                    check_compiled_value(expr, Tuple::of(row), &result[slot], env);
                }
            }
        }
    }
    Ok(Some(out))
}
