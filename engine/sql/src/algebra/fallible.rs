//! Finds expressions that can fail for some row.
//!
//! The optimizer must not make a query fail that succeeds without it. So an expression that can fail is evaluated only
//! for rows for which the original plan evaluates it; all others can move freely. Exceeding a limit on memory, steps or
//! time does not count as failing.

use super::{Binary, Expr, Unary};
use crate::types::{DataType, Value};

/// Whether evaluating the expression can fail. The binder has checked the types, so comparisons cannot.
pub(crate) fn can_fail(expr: &Expr) -> bool {
    use Binary::{Add, Concat, Divide, Multiply, Power, Remainder, Subtract};
    if expr.as_computed().is_some() || expr.is_attempt() {
        return false;
    }
    let here = match expr {
        Expr::Constant(_)
        | Expr::Parameter(_)
        | Expr::Column(_)
        | Expr::Outer { .. }
        | Expr::Is { .. }
        | Expr::In { .. }
        | Expr::Between { .. }
        | Expr::Case { .. } => false,
        Expr::Unary(Unary::Not | Unary::Plus, _) => false,
        Expr::Unary(Unary::Minus, operand) => !is_float(operand),
        Expr::Unary(Unary::Factorial, _) => true,
        // Unchecked float arithmetic always has a result, if only NaN or infinity; integer arithmetic can overflow.
        Expr::Binary(Add | Subtract | Multiply | Divide | Remainder | Power, a, b) => !is_float(a) && !is_float(b),
        Expr::Binary(Concat, ..) => true,
        Expr::Binary(op, ..) => op.is_checked(),
        Expr::Like { pattern, escape, .. } => match &**pattern {
            Expr::Constant(Value::Text(pattern)) => !is_pattern(pattern, *escape),
            Expr::Constant(Value::Null) => false,
            _ => true,
        },
        Expr::Cast(_, DataType::Text) => false,
        // PostgreSQL rejects an invalid literal before it reads a row.
        Expr::Cast(operand, to)
            if !to.is_basic() && matches!(**operand, Expr::Constant(Value::Text(_)) | Expr::Parameter(_)) =>
        {
            false
        }
        Expr::Cast(operand, DataType::Float) => !is_number(operand),
        Expr::Cast(..) => true,
        // A volatile call must keep its rows just as well.
        Expr::Call(function, _) if function.has_effects() => true,
        Expr::Call(function, args) => !function.is_total_with(&args.iter().map(constant).collect::<Vec<_>>()),
        Expr::Subquery(_) => true,
    };
    let mut found = here;
    if !found {
        expr.for_each_operand(&mut |operand| found = found || can_fail(operand));
    }
    found
}

fn constant(expr: &Expr) -> Option<&Value> {
    match expr {
        Expr::Constant(value) => Some(value),
        _ => None,
    }
}

/// Whether the value is certain to be a FLOAT or NULL.
pub(crate) fn is_float(expr: &Expr) -> bool {
    use Binary::{Add, Divide, Multiply, Power, Remainder, Subtract};
    match expr {
        Expr::Constant(Value::Float(_)) | Expr::Cast(_, DataType::Float) => true,
        Expr::Unary(Unary::Plus | Unary::Minus, operand) => is_float(operand),
        Expr::Binary(Add | Subtract | Multiply | Divide | Remainder | Power, a, b) => is_float(a) || is_float(b),
        _ => false,
    }
}

/// Whether the value is certain to be a number or NULL.
fn is_number(expr: &Expr) -> bool {
    matches!(expr, Expr::Constant(Value::Integer(_) | Value::Null)) || is_float(expr)
}

/// Whether a LIKE pattern is valid: it must not end in its escape character.
fn is_pattern(pattern: &str, escape: Option<char>) -> bool {
    let mut chars = pattern.chars();
    while let Some(c) = chars.next() {
        if Some(c) == escape && chars.next().is_none() {
            return false;
        }
    }
    true
}
