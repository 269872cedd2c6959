//! Operators on values: checked arithmetic, comparisons, three-valued logic.

use std::cmp::Ordering;
use std::fmt;

use super::check_length;
use super::checked::{calculate, check};
use crate::error::{Error, SqlState};
use crate::syntax::ast::{Binary, Unary};
use crate::types::{DataType, Numeric, SmolStr, Value};

type Result<T> = std::result::Result<T, Error>;

/// AND in three-valued logic; `None` is unknown.
pub(crate) fn and(a: Option<bool>, b: Option<bool>) -> Option<bool> {
    match (a, b) {
        (Some(false), _) | (_, Some(false)) => Some(false),
        (Some(true), Some(true)) => Some(true),
        _ => None,
    }
}

/// OR in three-valued logic; `None` is unknown.
pub(crate) fn or(a: Option<bool>, b: Option<bool>) -> Option<bool> {
    match (a, b) {
        (Some(true), _) | (_, Some(true)) => Some(true),
        (Some(false), Some(false)) => Some(false),
        _ => None,
    }
}

/// Equality for groups, DISTINCT and IS NOT DISTINCT FROM: NULL equals NULL, and NaN equals NaN.
#[inline]
pub(crate) fn same(a: &Value, b: &Value) -> bool {
    if let (Value::Integer(a), Value::Integer(b)) = (a, b) { a == b } else { same_other(a, b) }
}

#[inline(never)]
fn same_other(a: &Value, b: &Value) -> bool {
    match (a, b) {
        (Value::Text(a), Value::Text(b)) => a == b,
        (Value::Null, Value::Null) => true,
        (Value::Float(a), Value::Float(b)) => a == b || a.is_nan() && b.is_nan(),
        (a, b) => a.compare(b).is_some_and(Ordering::is_eq),
    }
}

/// Compares two values; `None` is unknown.
///
/// # Panics
/// If `op` is not a comparison.
#[inline]
pub fn comparison(op: Binary, a: &Value, b: &Value) -> Option<bool> {
    match op {
        Binary::Same => return Some(same(a, b)),
        Binary::NotSame => return Some(!same(a, b)),
        _ => {}
    }
    let order = match (a, b) {
        (Value::Integer(a), Value::Integer(b)) => a.cmp(b),
        (Value::Null, _) | (_, Value::Null) => return None,
        // Values of types that do not compare are unequal, not an error.
        (a, b) => match a.compare(b) {
            Some(order) => order,
            None => return Some(op == Binary::NotEqual),
        },
    };
    Some(match op {
        Binary::Equal => order.is_eq(),
        Binary::NotEqual => order.is_ne(),
        Binary::Less => order.is_lt(),
        Binary::LessOrEqual => order.is_le(),
        Binary::Greater => order.is_gt(),
        Binary::GreaterOrEqual => order.is_ge(),
        other => unreachable!("{other:?} is no comparison"),
    })
}

fn overflow() -> Error {
    Error::new(SqlState::NUMERIC_OUT_OF_RANGE, "INTEGER is out of range")
}

fn mismatch(op: impl fmt::Debug, values: &[&Value]) -> Error {
    let values: Vec<String> = values.iter().map(|value| format!("{value:?}")).collect();
    Error::new(SqlState::UNDEFINED_FUNCTION, format!("{op:?} does not take {}", values.join(" and ")))
}

pub fn unary(op: Unary, value: &Value) -> Result<Value> {
    Ok(match (op, value) {
        (_, Value::Null) => Value::Null,
        (Unary::Plus, Value::Integer(_) | Value::Float(_)) => value.clone(),
        (Unary::Minus, Value::Integer(n)) => Value::Integer(n.checked_neg().ok_or_else(overflow)?),
        (Unary::Minus, Value::Float(x)) => Value::float(-x),
        (Unary::Minus, Value::Real(x)) => Value::real(-x),
        (Unary::Minus, Value::Numeric(x)) => x.negated().into(),
        (Unary::Not, Value::Boolean(b)) => Value::Boolean(!b),
        (Unary::Factorial, Value::Integer(n)) => {
            if *n < 0 {
                let message = "the factorial of a negative number is undefined";
                return Err(Error::new(SqlState::NUMERIC_OUT_OF_RANGE, message));
            }
            // 21! overflows, so larger operands need no further multiplication.
            let product = (1..=(*n).min(21)).try_fold(1, i64::checked_mul);
            Value::Integer(product.ok_or_else(overflow)?)
        }
        (op, value) => return Err(mismatch(op, &[value])),
    })
}

pub fn binary(op: Binary, a: &Value, b: &Value) -> Result<Value> {
    use Value::{Boolean, Float, Integer, Null};
    Ok(match (op, a, b) {
        (Binary::And, Null | Boolean(_), Null | Boolean(_)) => and(truth(a), truth(b)).map_or(Null, Boolean),
        (Binary::Or, Null | Boolean(_), Null | Boolean(_)) => or(truth(a), truth(b)).map_or(Null, Boolean),
        (Binary::And | Binary::Or, a, b) => return Err(mismatch(op, &[a, b])),
        (op, a, b) if is_comparison(op) => comparison(op, a, b).map_or(Null, Boolean),
        (_, Null, _) | (_, _, Null) => Null,
        (Binary::Concat, a, b) => {
            let (a, b) = (text(a)?, text(b)?);
            check_length(a.len() + b.len())?;
            [a.as_str(), b.as_str()].concat().into()
        }
        (op, a, b) if op.is_checked() => checked(op.unchecked(), a, b)?,
        // Two integers stay integers, division included; one float makes both floats.
        (op, Integer(a), Integer(b)) => Integer(integers(op, *a, *b)?),
        (op, Float(a), Float(b)) => Value::float(floats(op, *a, *b)),
        (op, Integer(a), Float(b)) => Value::float(floats(op, *a as f64, *b)),
        (op, Float(a), Integer(b)) => Value::float(floats(op, *a, *b as f64)),
        (op, Value::Real(a), Value::Real(b)) => Value::real(floats(op, (*a).into(), (*b).into()) as f32),
        (op, Value::Numeric(a), Value::Numeric(b)) => numerics(op, a, b)?.into(),
        (Binary::Add, Value::Interval(a), Value::Interval(b)) => a.plus(*b)?.into(),
        (op, a, b) => return Err(mismatch(op, &[a, b])),
    })
}

/// Applies an unchecked operator, and checks its result.
fn checked(op: Binary, a: &Value, b: &Value) -> Result<Value> {
    if let (Value::Float(a), Value::Float(b)) = (a, b) {
        return calculate(op, *a, *b).map(Value::float);
    }
    let result = binary(op, a, b)?;
    if let [Some(a), Some(b), Some(result)] = [a, b, &result].map(as_float) {
        check(op, a, b, result)?;
    }
    Ok(result)
}

pub(crate) fn as_float(value: &Value) -> Option<f64> {
    match value {
        Value::Integer(n) => Some(*n as f64),
        Value::Float(x) => Some(*x),
        Value::Real(x) => Some((*x).into()),
        _ => None,
    }
}

fn truth(value: &Value) -> Option<bool> {
    if let Value::Boolean(b) = value { Some(*b) } else { None }
}

pub(crate) fn is_comparison(op: Binary) -> bool {
    use Binary::{Equal, Greater, GreaterOrEqual, Less, LessOrEqual, NotEqual, NotSame, Same};
    matches!(op, Equal | NotEqual | Less | LessOrEqual | Greater | GreaterOrEqual | Same | NotSame)
}

fn text(value: &Value) -> Result<SmolStr> {
    match value.clone().cast(DataType::Text)? {
        Value::Text(text) => Ok(text),
        other => Err(mismatch(Binary::Concat, &[&other])),
    }
}

pub(crate) fn integers(op: Binary, a: i64, b: i64) -> Result<i64> {
    match op {
        Binary::Add => a.checked_add(b),
        Binary::Subtract => a.checked_sub(b),
        Binary::Multiply => a.checked_mul(b),
        Binary::Divide | Binary::Remainder if b == 0 => {
            return Err(Error::new(SqlState::DIVISION_BY_ZERO, "division by zero"));
        }
        Binary::Divide => a.checked_div(b),
        // `i64::MIN / -1` overflows, but its remainder is 0.
        Binary::Remainder => Some(a.checked_rem(b).unwrap_or(0)),
        Binary::Power => {
            if b < 0 {
                let message = "an INTEGER cannot have a negative exponent";
                return Err(Error::new(SqlState::NUMERIC_OUT_OF_RANGE, message).with_hint("use a FLOAT"));
            }
            // Bases whose powers never overflow take any exponent, even beyond u32.
            match (a, u32::try_from(b)) {
                (0 | 1, _) => Some(if b == 0 { 1 } else { a }),
                (-1, _) => Some(if b % 2 == 0 { 1 } else { -1 }),
                (_, Ok(b)) => a.checked_pow(b),
                (_, Err(_)) => None,
            }
        }
        _ => unreachable!("{op:?} is no arithmetic"),
    }
    .ok_or_else(overflow)
}

fn numerics(op: Binary, a: &Numeric, b: &Numeric) -> Result<Numeric> {
    match op {
        Binary::Add => a.plus(b),
        Binary::Subtract => a.minus(b),
        Binary::Multiply => a.times(b),
        Binary::Divide => a.divided_by(b),
        Binary::Remainder => a.remainder(b),
        Binary::Power => a.power(b),
        _ => unreachable!("{op:?} is no arithmetic"),
    }
}

pub(super) fn floats(op: Binary, a: f64, b: f64) -> f64 {
    match op {
        Binary::Add => a + b,
        Binary::Subtract => a - b,
        Binary::Multiply => a * b,
        Binary::Divide => a / b,
        Binary::Remainder => a % b,
        // The platform's `powf` may differ between systems, and replicas must agree.
        Binary::Power => libm::pow(a, b),
        _ => unreachable!("{op:?} is no arithmetic"),
    }
}
