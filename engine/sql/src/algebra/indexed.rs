//! An expression whose values an index has.
//!
//! The index has them in a hidden column, which the rows that are older than the index [lack](crate::schema::Indexing). So
//! `lower(mail)` becomes `coalesce(hidden, lower(mail))`. If the index has all rows, then the expression has succeeded for each
//! of them, and cannot fail. A function that returns its argument tells that to the optimizer.

use super::Expr;
use crate::functions::{Function, INDEXED};

impl Expr {
    /// This expression, or the value of the hidden column at `position` where a row has one.
    pub(crate) fn in_index(self, position: usize, has_all_rows: bool) -> Self {
        let computed = if has_all_rows { Self::Call(Function::Scalar(&INDEXED), vec![self]) } else { self };
        Self::Call(Function::Coalesce, vec![Self::Column(position), computed])
    }

    /// The position of the hidden column and the original expression, if this is the key of an index with all rows.
    pub(crate) fn as_indexed(&self) -> Option<(usize, &Self)> {
        let Self::Call(Function::Coalesce, args) = self else { return None };
        let [Self::Column(position), computed] = &args[..] else { return None };
        Some((*position, computed.as_computed()?))
    }

    /// The original expression, if this is the part of such a key that computes it.
    pub(crate) fn as_computed(&self) -> Option<&Self> {
        match self {
            Self::Call(function, args) if *function == Function::Scalar(&INDEXED) => args.first(),
            _ => None,
        }
    }
}
