//! Constant folding.
//!
//! An expression of constants becomes its value. If its evaluation fails, it stays, and fails only if some row
//! evaluates it. Conditions lose neutral parts (`x AND TRUE`, `x OR FALSE`), and equalities of one column joined by OR
//! become an IN. A plan serves all sessions, so the evaluation has none, and a stable function that needs one stays too.
//!
//! Most operators and functions are strict: NULL if any operand is. With a literal NULL as an operand they fold to
//! NULL, and their other operands are never evaluated. So `NULL > a / b` does not fail where b is 0, as in PostgreSQL.

use super::fallible::can_fail;
use crate::algebra::{BYTES_PER_PART, Binary, Expr, Node, PlanBudget, Unary};
use crate::executor::{self, Context, Settings};
use crate::functions::{Form, Function};
use crate::types::Value;

/// The longest text that folding may put into a plan, in bytes. `repeat('x', 1000000)` stays a call.
const MAX_TEXT: usize = 4096;

/// The most steps for one expression. A more costly one is left to the execution, which can be interrupted within it.
const MAX_STEPS: u64 = 10_000;

/// Folds every expression of a plan, subqueries included.
pub(super) fn fold(node: &mut Node, budget: &PlanBudget<'_>) {
    node.for_each_expr_mut(&mut |expr| fold_expr(expr, budget));
    node.for_each_input_mut(&mut |input, _| fold(input, budget));
}

pub(super) fn fold_expr(expr: &mut Expr, budget: &PlanBudget<'_>) {
    if !budget.allows(0) {
        return;
    }
    expr.for_each_operand_mut(&mut |expr| fold_expr(expr, budget));
    if let Expr::Subquery(subquery) = expr {
        fold(&mut subquery.plan, budget);
        return;
    }
    if let Some(value) = value(expr, budget) {
        *expr = Expr::Constant(value);
        return;
    }
    while let Some(simpler) = simpler(expr) {
        *expr = simpler;
    }
}

/// The value of an expression whose operands are all constants, unless its evaluation fails.
fn value(expr: &Expr, budget: &PlanBudget<'_>) -> Option<Value> {
    if matches!(expr, Expr::Constant(_) | Expr::Parameter(_) | Expr::Column(_) | Expr::Outer { .. }) {
        return None;
    }
    let mut constant =
        !matches!(expr, Expr::Call(function, _) if function.has_effects() || function.form() == Some(Form::Variable));
    expr.for_each_operand(&mut |operand| constant &= matches!(operand, Expr::Constant(_)));
    if !constant {
        return None;
    }
    // The operands count first, so that a node never begins a long call itself.
    let mut bytes = BYTES_PER_PART;
    expr.for_each_operand(&mut |operand| {
        if let Expr::Constant(value) = operand {
            bytes += value.shallow_size();
        }
    });
    if !budget.allows(bytes) {
        return None;
    }
    let context = Context::without_data(&[]).with_settings(Settings { steps: MAX_STEPS, ..Settings::default() });
    // It must fail only if a row evaluates it.
    let value = executor::evaluate(expr, &[], &context).ok();
    let size = value.as_ref().map_or(0, Value::heap_size);
    // The time of arithmetic grows with the square of the digits.
    let work = if matches!(value, Some(Value::Numeric(_))) { size * size / BYTES_PER_PART } else { size };
    let fits = budget.allows(context.work() + work) && size <= MAX_TEXT && budget.reserve(size / BYTES_PER_PART);
    value.filter(|_| fits)
}

fn is(expr: &Expr, truth: bool) -> bool {
    matches!(expr, Expr::Constant(Value::Boolean(b)) if *b == truth)
}

fn is_null(expr: &Expr) -> bool {
    matches!(expr, Expr::Constant(Value::Null))
}

/// Whether a literal NULL operand makes the expression NULL, whatever the other operands are.
fn has_null_operand(expr: &Expr) -> bool {
    match expr {
        Expr::Binary(Binary::And | Binary::Or | Binary::Same | Binary::NotSame, ..) => false,
        Expr::Binary(_, a, b) => is_null(a) || is_null(b),
        Expr::Like { expr, pattern, .. } => is_null(expr) || is_null(pattern),
        Expr::In { expr, list, .. } => !list.is_empty() && (is_null(expr) || list.iter().all(is_null)),
        Expr::Between { expr, low, high, .. } => is_null(expr) || is_null(low) && is_null(high),
        Expr::Call(function, args) => function.is_strict() && args.iter().any(is_null),
        _ => false,
    }
}

/// Whether `a AND FALSE` and `a OR TRUE` can do without `a`. It is evaluated first, so its error counts. But PostgreSQL never
/// calls a volatile function there.
fn can_be_dropped(a: &Expr) -> bool {
    !can_fail(a) || a.has_effects()
}

/// One step of simplification; `None` if there is nothing left to do. It may take `expr` apart.
fn simpler(expr: &mut Expr) -> Option<Expr> {
    if has_null_operand(expr) {
        return Some(Expr::Constant(Value::Null));
    }
    let take = |expr: &mut Expr| std::mem::replace(expr, Expr::Constant(Value::Null));
    match expr {
        Expr::Binary(Binary::And, a, b) => {
            if is(a, false) || is(b, false) && can_be_dropped(a) {
                Some(Expr::Constant(Value::Boolean(false)))
            } else if is(a, true) {
                Some(take(b))
            } else if is(b, true) {
                Some(take(a))
            } else {
                None
            }
        }
        Expr::Binary(Binary::Or, a, b) => {
            if is(a, true) || is(b, true) && can_be_dropped(a) {
                Some(Expr::Constant(Value::Boolean(true)))
            } else if is(a, false) {
                Some(take(b))
            } else if is(b, false) {
                Some(take(a))
            } else {
                as_list(a, b)
            }
        }
        // One bound is NULL, so this is never true; it is false if the other bound excludes the value. As a filter,
        // `NULL AND …` skips the other comparison; as a value, it still needs it.
        Expr::Between { expr, low, high, negated: false } if is_null(low) || is_null(high) => {
            let (op, limit) = if is_null(low) { (Binary::LessOrEqual, high) } else { (Binary::GreaterOrEqual, low) };
            let other = Expr::Binary(op, Box::new(take(expr)), Box::new(take(limit)));
            Some(Expr::Binary(Binary::And, Box::new(Expr::Constant(Value::Null)), Box::new(other)))
        }
        Expr::Unary(Unary::Not, inner) => match &mut **inner {
            Expr::Unary(Unary::Not, inner) => Some(take(inner)),
            _ => None,
        },
        Expr::In { expr, list, negated } if list.len() == 1 => {
            let op = if *negated { Binary::NotEqual } else { Binary::Equal };
            Some(Expr::Binary(op, Box::new(take(expr)), Box::new(list.pop()?)))
        }
        Expr::Case { operand, branches, otherwise } => {
            let compares = operand.is_some();
            // A comparison with NULL is never true.
            let is_never = |condition: &Expr| is_null(condition) || !compares && is(condition, false);
            let compares_null = operand.as_deref().is_some_and(is_null);
            branches.retain(|(condition, _)| !compares_null && !is_never(condition));
            match branches.first_mut() {
                None => Some(otherwise.as_mut().map_or(Expr::Constant(Value::Null), |otherwise| take(otherwise))),
                Some((condition, result)) if !compares && is(condition, true) => Some(take(result)),
                Some(_) => None,
            }
        }
        Expr::Call(Function::Coalesce, args) => match args.first_mut() {
            Some(first @ Expr::Constant(_)) if !is_null(first) => Some(take(first)),
            _ => None,
        },
        _ => None,
    }
}

/// Turns `a OR b` into an IN, if both are equalities of the same column with values that are fixed before the query
/// runs.
fn as_list(a: &Expr, b: &Expr) -> Option<Expr> {
    let (column, mut list) = equalities(a)?;
    let (other, more) = equalities(b)?;
    if column != other {
        return None;
    }
    list.extend(more);
    Some(Expr::In { expr: Box::new(Expr::Column(column)), list: list.into_iter().cloned().collect(), negated: false })
}

/// The column and the values, if the condition is `column = value` or `column IN (values)`.
fn equalities(expr: &Expr) -> Option<(usize, Vec<&Expr>)> {
    let is_value = |expr: &Expr| matches!(expr, Expr::Constant(_) | Expr::Parameter(_) | Expr::Outer { .. });
    match expr {
        Expr::Binary(Binary::Equal, a, b) => match (&**a, &**b) {
            (Expr::Column(column), value) | (value, Expr::Column(column)) if is_value(value) => {
                Some((*column, vec![value]))
            }
            _ => None,
        },
        Expr::In { expr, list, negated: false } if list.iter().all(is_value) => match &**expr {
            Expr::Column(column) => Some((*column, list.iter().collect())),
            _ => None,
        },
        _ => None,
    }
}
