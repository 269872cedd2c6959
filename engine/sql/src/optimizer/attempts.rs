//! Lets conditions whose *values* can fail reach the scans.
//!
//! `o.created > now() - interval '1 day'` can fail, so it must stay above a join: if the join has no rows, the plain plan never
//! evaluates it. But its [attempt](Expr::attempted) cannot fail, and can go down to the index on `created`. The condition itself stays
//! where it was, and raises the error for the same rows as before.

use super::conjuncts::{is_fixed, is_order, is_repeatable};
use super::fallible::can_fail;
use crate::algebra::{Binary, Expr, PlanBudget};

/// A condition that cannot fail, and is true wherever this one is. `None` unless the condition compares columns with fixed values,
/// and only these can fail.
pub(super) fn attempt(condition: &Expr, budget: &PlanBudget<'_>) -> Option<Expr> {
    let is_useful = can_fail(condition) && !is_fixed(condition) && fails_only_by_values(condition);
    (is_useful && is_repeatable(condition) && budget.reserve(condition.size())).then(|| condition.clone().attempted())
}

/// Gives each test below the ANDs and ORs its own attempt, so that the result is true only within the [ranges](super::ranges) of the
/// condition. `attempt(a = 1 / 0 AND b = 5)` is true for all rows, but `attempt(a = 1 / 0) AND b = 5` only for those with `b = 5`.
pub(super) fn attempt_each_test(condition: Expr) -> Expr {
    match condition {
        Expr::Binary(op @ (Binary::And | Binary::Or), a, b) => {
            Expr::Binary(op, Box::new(attempt_each_test(*a)), Box::new(attempt_each_test(*b)))
        }
        // A range may take one of these bounds alone, and is then not widened if the other one fails.
        Expr::Between { expr, low, high, negated: false } => {
            let test = |op, bound| Box::new(attempt_each_test(Expr::Binary(op, expr.clone(), bound)));
            Expr::Binary(Binary::And, test(Binary::GreaterOrEqual, low), test(Binary::LessOrEqual, high))
        }
        test if can_fail(&test) => test.attempted(),
        test => test,
    }
}

fn fails_only_by_values(condition: &Expr) -> bool {
    let is_safe = |operand: &Expr| !can_fail(operand) || is_fixed(operand);
    match condition {
        Expr::Binary(Binary::And | Binary::Or, a, b) => fails_only_by_values(a) && fails_only_by_values(b),
        Expr::Binary(op, a, b) if is_order(*op) => is_safe(a) && is_safe(b),
        Expr::Between { expr, low, high, .. } => is_safe(expr) && is_safe(low) && is_safe(high),
        Expr::In { expr, list, .. } => is_safe(expr) && list.iter().all(is_safe),
        Expr::Like { expr, pattern, .. } => is_safe(expr) && is_fixed(pattern),
        // `column IN (query)`.
        Expr::Subquery(subquery) if subquery.outer.is_empty() => {
            let mut are_safe = true;
            condition.for_each_operand(&mut |operand| are_safe &= is_safe(operand));
            are_safe
        }
        other => {
            other.as_membership().map_or_else(|| is_safe(other), |(value, array)| is_safe(value) && is_safe(array))
        }
    }
}
