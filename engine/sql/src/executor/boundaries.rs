//! Finds where a key changes in sorted rows: the partitions of a window, and the groups of peers within them.

use super::batch::Batch;
use super::bytecode::Evaluator;
use super::evaluate::Env;
use crate::algebra::Expr;
use crate::error::Failure;
use crate::functions::operators::same;
use crate::types::Value;

/// Each part of the key, with its value in the last row. That is NULL before the first row.
pub(super) struct Boundaries<'a>(Vec<(Evaluator<'a>, Value)>);

impl<'a> Boundaries<'a> {
    pub fn new(key: &'a [Expr]) -> Self {
        Self(key.iter().map(|expr| (Evaluator::new(expr), Value::Null)).collect())
    }

    /// Whether a row has another key than the row of the last call. NULLs count as equal. Each batch begins at position 0.
    pub fn key_changes(&mut self, rows: &Batch, position: usize, env: Env<'_>) -> Result<bool, Failure> {
        let mut changes = false;
        for (evaluator, last) in &mut self.0 {
            if position == 0 {
                evaluator.reset();
            }
            let value = evaluator.get(rows, position, env)?;
            if !same(value, last) {
                (*last, changes) = (value.clone(), true);
            }
        }
        Ok(changes)
    }
}
