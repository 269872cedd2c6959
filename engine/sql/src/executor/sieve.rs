//! Filters that a hash join passes down to the scan of its left side ("sideways information passing").
//!
//! Once the join has its table, it knows which keys can find a partner. The scan tests the key of each stored row against a
//! set of bits, and never decodes most of the rows that the join would drop. Keys that lie close together get a bit each.
//! Others are hashed to one bit, which is a Bloom filter (Bloom, 1970) that lets at most a sixteenth of the other keys pass.

use std::cell::Cell;
use std::sync::Arc;

use super::bytecode::is_pure;
use crate::algebra::{Expr, can_fail};
use crate::schema::row::integer_at;
use crate::types::Value;

const BITS_PER_KEY: usize = 16;

/// A set with a bit for each integer may be so many times as large as a hashed one.
const EXACT_FACTOR: u64 = 8;

knob! {
    /// A sieve that rejects less than an eighth of so many rows rests for sixteen times as many.
    TRIAL = "sieve.trial", 256, at least 1
}

/// A superset of some integers.
pub(super) struct Sieve {
    least: i64,
    greatest: i64,
    /// The bit of an integer is `(n - least) * factor >> shift`.
    factor: u64,
    shift: u32,
    bits: Vec<u64>,
}

impl Sieve {
    /// `None` unless all keys are integers.
    pub fn of<'v>(keys: impl ExactSizeIterator<Item = &'v Value> + Clone) -> Option<Self> {
        let hashed_bits = (keys.len() * BITS_PER_KEY).next_power_of_two().max(64) as u64;
        let integers = keys.map(|key| if let Value::Integer(n) = key { Some(*n) } else { None });
        let (least, greatest) = integers
            .clone()
            .try_fold((i64::MAX, i64::MIN), |(least, greatest), n| Some((least.min(n?), greatest.max(n?))))?;
        let (factor, shift, last) = match greatest.abs_diff(least) {
            span if span < EXACT_FACTOR * hashed_bits => (1, 0, span),
            _ => (0x9e37_79b9_7f4a_7c15, 64 - hashed_bits.ilog2(), hashed_bits - 1),
        };
        let mut sieve = Self { least, greatest, factor, shift, bits: vec![0; last as usize / 64 + 1] };
        for n in integers.flatten() {
            let bit = sieve.bit(n);
            sieve.bits[bit / 64] |= 1 << (bit % 64);
        }
        Some(sieve)
    }

    #[inline]
    fn bit(&self, n: i64) -> usize {
        ((n.wrapping_sub(self.least) as u64).wrapping_mul(self.factor) >> self.shift) as usize
    }

    #[inline]
    fn may_have(&self, n: i64) -> bool {
        let bit = self.bit(n);
        (self.least..=self.greatest).contains(&n) && self.bits[bit / 64] & 1 << (bit % 64) != 0
    }
}

/// Whether a sieve may drop rows before they reach an expression: nobody can tell for which rows that was evaluated.
pub(super) fn may_precede(expr: &Expr) -> bool {
    is_pure(expr) && !can_fail(expr)
}

/// A sieve for a column of stored rows.
pub(super) struct ColumnSieve {
    /// The position in the table.
    column: usize,
    sieve: Arc<Sieve>,
    trial: usize,
    /// The rows of the present trial, and how many of them were rejected.
    tested: Cell<(usize, usize)>,
    /// How many rows pass before the next trial.
    resting: Cell<usize>,
}

impl ColumnSieve {
    pub fn new(column: usize, sieve: &Arc<Sieve>) -> Self {
        Self { column, sieve: Arc::clone(sieve), trial: TRIAL.get(), tested: Cell::default(), resting: Cell::new(0) }
    }

    #[inline]
    pub fn rejects(&self, stored: &[u8]) -> bool {
        if let Some(resting) = self.resting.get().checked_sub(1) {
            self.resting.set(resting);
            return false;
        }
        let rejects = integer_at(stored, self.column).is_some_and(|n| !self.sieve.may_have(n));
        let (rows, rejected) = self.tested.get();
        self.tested.set((rows + 1, rejected + usize::from(rejects)));
        if rows + 1 == self.trial && 8 * self.tested.take().1 < self.trial {
            self.resting.set(16 * self.trial);
        }
        rejects
    }
}
