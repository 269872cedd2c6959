//! Rejects stored rows by the range of an integer column, before anything of them is decoded.
//!
//! Most filters begin with a comparison of a column and a number, and most rows fail it. Where the number is stored is
//! known from the lengths of the values before it, so such a row costs a few instructions.

use std::ops::RangeInclusive;

use super::Context;
use crate::algebra::{self, Binary, Expr};
use crate::schema::row::integer_at;
use crate::types::Value;

pub(super) struct Screen {
    /// The position in the table.
    column: usize,
    range: RangeInclusive<i64>,
}

impl Screen {
    /// Allows integers in a range, in a column of the scan's result. `None` for the row's key, which is not in the row.
    pub fn new(scan: &algebra::Scan, slot: usize, range: RangeInclusive<i64>) -> Option<Self> {
        let column = scan.columns[slot];
        (column < scan.table.columns.len()).then_some(Self { column, range })
    }

    /// What the conditions at the beginning of a filter allow, if they compare one column with integers. Also tells
    /// whether that is the whole filter. Later conditions do not count: they are not evaluated for a row that an earlier
    /// one rejects, and an earlier one may fail.
    pub fn of_filter(scan: &algebra::Scan, ctx: &Context<'_>) -> Option<(Self, bool)> {
        let mut conditions = Vec::new();
        conjuncts(scan.filter.as_ref()?, &mut conditions);
        let mut conditions = conditions.into_iter().map(|condition| allowed(condition, ctx));
        let (slot, mut range) = conditions.next()??;
        let mut is_whole = true;
        for condition in conditions {
            match condition {
                Some((other, also)) if other == slot => {
                    range = *range.start().max(also.start())..=*range.end().min(also.end());
                }
                _ => {
                    is_whole = false;
                    break;
                }
            }
        }
        Some((Self::new(scan, slot, range)?, is_whole))
    }

    /// Whether the stored row's value is allowed; `None` if it is no integer.
    #[inline]
    pub fn admits(&self, stored: &[u8]) -> Option<bool> {
        integer_at(stored, self.column).map(|n| self.range.contains(&n))
    }
}

/// Whether a screen takes the place of the whole filter of a scan, whatever the parameters are.
pub(crate) fn has_screen_only(scan: &algebra::Scan) -> bool {
    !scan.access.only && matches!(Screen::of_filter(scan, &Context::without_data(&[])), Some((_, true)))
}

/// Appends the conditions that AND connects, in the order of their evaluation.
pub(super) fn conjuncts<'e>(filter: &'e Expr, conditions: &mut Vec<&'e Expr>) {
    if let Expr::Binary(Binary::And, a, b) = filter {
        conjuncts(a, conditions);
        conjuncts(b, conditions);
    } else {
        conditions.push(filter);
    }
}

/// The integers for which a condition is true, if it compares a column with known integers.
fn allowed(condition: &Expr, ctx: &Context<'_>) -> Option<(usize, RangeInclusive<i64>)> {
    let known = |expr: &Expr| match expr {
        Expr::Constant(Value::Integer(n)) => Some(*n),
        Expr::Parameter(position) => match ctx.param(*position) {
            Ok(Value::Integer(n)) => Some(*n),
            _ => None,
        },
        _ => None,
    };
    if let Expr::Between { expr, low, high, negated: false } = condition
        && let Expr::Column(column) = &**expr
    {
        return Some((*column, known(low)?..=known(high)?));
    }
    let (op, column, number) = condition.as_comparison()?;
    let number = known(number)?;
    #[expect(clippy::reversed_empty_ranges, reason = "no integer is in this range")]
    let none = i64::MAX..=i64::MIN;
    let range = match op {
        Binary::Equal => number..=number,
        Binary::LessOrEqual => i64::MIN..=number,
        Binary::GreaterOrEqual => number..=i64::MAX,
        Binary::Less => number.checked_sub(1).map_or(none, |last| i64::MIN..=last),
        Binary::Greater => number.checked_add(1).map_or(none, |first| first..=i64::MAX),
        _ => return None,
    };
    Some((column, range))
}
