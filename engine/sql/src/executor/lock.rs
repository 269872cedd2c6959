//! FOR UPDATE and the like: claims a lock for each row that the caller asks for, and drops the rows that it skips.

use super::batch::Batch;
use super::evaluate::{Env, Tuple};
use super::{Boxed, Context, Operator, Outer};
use crate::algebra::{Expr, RowLock};
use crate::error::Failure;
use crate::locking::{intend_to_lock, lock_row};
use crate::schema::keys::RowKey;
use crate::types::Value;

pub(super) struct Lock<'a> {
    ctx: &'a Context<'a>,
    input: Boxed<'a>,
    keys: &'a [Expr],
    locks: &'a [RowLock],
}

impl<'a> Lock<'a> {
    pub fn new(
        ctx: &'a Context<'a>,
        input: Boxed<'a>,
        keys: &'a [Expr],
        locks: &'a [RowLock],
    ) -> Result<Self, Failure> {
        for lock in locks {
            intend_to_lock(ctx.txn()?, &lock.table, ctx.caller())?;
        }
        Ok(Self { ctx, input, keys, locks })
    }

    fn claims(&self, row: &[Value], env: Env<'_>) -> Result<bool, Failure> {
        for (key, lock) in self.keys.iter().zip(self.locks) {
            let key = env.evaluate(key, Tuple::of(row))?;
            if key != Value::Null
                && !lock_row(
                    self.ctx.txn()?,
                    &lock.table,
                    &RowKey::from_value(&key)?,
                    lock.mode,
                    lock.wait,
                    self.ctx.caller(),
                )?
            {
                return Ok(false);
            }
        }
        Ok(true)
    }
}

impl Operator for Lock<'_> {
    fn next(&mut self, outer: Option<&Outer<'_>>, want: usize) -> Result<Option<Batch>, Failure> {
        while let Some(mut batch) = self.input.next(outer, want)? {
            self.ctx.step(batch.len())?;
            batch.try_retain(|row| self.claims(row, Env::new(self.ctx, outer)))?;
            if !batch.is_empty() {
                return Ok(Some(batch));
            }
        }
        Ok(None)
    }
}
