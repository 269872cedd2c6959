//! Estimates a condition on one column by trying it on the values in the column's statistics.
//!
//! No formula tells how many names are `LIKE '%green%'`, or in how many `substr(phone, 1, 2) = '13'` holds. But the most
//! common values come with their counts, and the bounds of the histogram are an even sample of the other values.

use super::estimate::{ESTIMATE, Origins};
use super::facts::{ColumnFacts, Facts};
use super::normal::is_movable;
use crate::algebra::{Expr, count_visits};
use crate::executor::{self, Context, Settings};
use crate::types::Value;

/// The most steps for all values together. A more costly condition gets a default.
const MAX_STEPS: u64 = 1000;

impl Facts<'_> {
    /// The selectivity of a condition, if it depends on nothing but one column with statistics.
    pub(super) fn share_in_sample(&self, condition: &Expr, origins: Origins<'_>) -> Option<f64> {
        // Nothing interrupts the trial. The functions that can make a value much longer, and so take long, can all fail.
        let (mut column, mut is_closed) = (None, is_movable(condition) && !condition.calls_routine());
        condition.walk(0, &mut |_, expr| match expr {
            Expr::Column(own) => is_closed &= column.get_or_insert(*own) == own,
            Expr::Parameter(_) | Expr::Outer { .. } | Expr::Subquery(_) => is_closed = false,
            _ => {}
        });
        let facts = origins(column.filter(|_| is_closed)?)?;
        let mut test = condition.clone();
        test.map_columns(&mut |_| 0);
        let mut sampled = self.sampled.borrow_mut();
        let known = sampled.entry((facts.table, facts.column)).or_default();
        count_visits(known.len());
        if let Some((_, share)) = known.iter().find(|(other, _)| *other == test) {
            return *share;
        }
        let share = share(&test, &facts);
        known.push((test, share));
        share
    }
}

fn share(test: &Expr, facts: &ColumnFacts) -> Option<f64> {
    let found = facts.values()?;
    // Evenly spaced integers are no fair sample: all of them may be even.
    if matches!(found.bounds.first()?, Value::Integer(_)) {
        return None;
    }
    let context = Context::without_data(&[]).with_settings(Settings { steps: MAX_STEPS, ..Settings::default() });
    // An error belongs to the execution, which may never meet this value.
    let passes = |value: &Value| {
        count_visits(ESTIMATE + value.shallow_size());
        let truth = executor::truth(test, std::slice::from_ref(value), &context).ok()?;
        Some(f64::from(truth == Some(true)))
    };
    let (mut share, mut rest) = (facts.nulls * passes(&Value::Null)?, 1.0 - facts.nulls);
    for (value, count) in &found.common {
        share += passes(value)? * *count as f64 / facts.rows;
        rest -= *count as f64 / facts.rows;
    }
    let size = found.bounds.len() as f64;
    let passed = found.bounds.iter().map(passes).sum::<Option<f64>>()?;
    // What the sample lacks may still be in the table.
    let unseen = rarity(test).max(1.0 / facts.distinct).min(0.5 / size);
    Some(share + rest.max(0.0) * (passed / size).clamp(unseen, 1.0 - unseen))
}

/// A guess for a pattern that the sample is too small for: each fixed character halves its matches.
fn rarity(test: &Expr) -> f64 {
    match test {
        Expr::Like { pattern, .. } if let Expr::Constant(Value::Text(pattern)) = &**pattern => {
            pattern.chars().filter(|c| !matches!(c, '%' | '_')).map(|_| 0.5).product()
        }
        _ => 0.0,
    }
}
