//! Operators and functions of floats with the errors of PostgreSQL.
//!
//! IEEE 754 gives each operation a result. PostgreSQL refuses one that is infinite or zero only because the true result is out of
//! range, and operands for which there is no true result. Infinity and NaN as operands pass: `'inf'::float8 * 2` is no overflow.
//!
//! The binder puts these in place of their unchecked twins. No call finds them by name.

use std::f64::consts::PI;

use super::{Function, Scalar, functions, time};
use crate::error::{Error, SqlState};
use crate::syntax::ast::Binary;
use crate::types::{DataType, Value};

type Result<T> = std::result::Result<T, Error>;

static FUNCTIONS: &[Scalar] = functions! {
    "sqrt"(x: Float) -> Float = sqrt(x)?;
    "exp"(x: Float) -> Float = in_range(libm::exp(x), x.is_finite(), x.is_finite())?;
    "ln"(x: Float) -> Float = libm::log(positive(x)?);
    "log"(x: Float) -> Float = libm::log10(positive(x)?);
    "log10"(x: Float) -> Float = libm::log10(positive(x)?);
    "log2"(x: Float) -> Float = libm::log2(positive(x)?);
    "log"(base: Float, x: Float) -> Float = calculate(Binary::Divide, libm::log(positive(x)?), libm::log(positive(base)?))?;
    "mod"(a: Float, b: Float) -> Float = calculate(Binary::Remainder, a, b)?;
    "power"(a: Float, b: Float) -> Float = calculate(Binary::Power, a, b)?;
    "pow"(a: Float, b: Float) -> Float = calculate(Binary::Power, a, b)?;
    "degrees"(x: Float) -> Float = calculate(Binary::Divide, x, PI / 180.0)?;
    "radians"(x: Float) -> Float = calculate(Binary::Multiply, x, PI / 180.0)?;
    "sin"(x: Float) -> Float = libm::sin(within(x, f64::MAX)?);
    "cos"(x: Float) -> Float = libm::cos(within(x, f64::MAX)?);
    "tan"(x: Float) -> Float = libm::tan(within(x, f64::MAX)?);
    "asin"(x: Float) -> Float = libm::asin(within(x, 1.0)?);
    "acos"(x: Float) -> Float = libm::acos(within(x, 1.0)?);
    "regression final"(pairs: Any, name: Text) -> Float = super::collected::checked_regression(pairs.parts(), name)?;
};

/// CAST to the type of the second argument, as it is in a session without checks of floats.
pub(crate) static UNCHECKED_CAST: &[Scalar] = functions! {
    "unchecked cast"(value: Any, like: Any) -> Float = value.clone().cast(like.datatype().unwrap_or(DataType::Float))?;
};

impl Function {
    /// Its twin with the errors of PostgreSQL, or with its roundings, or else itself. `first` is the first argument, if it is constant.
    #[must_use]
    pub(crate) fn checked(self, first: Option<&Value>) -> Self {
        let Self::Scalar(own) = self else { return self };
        // Without a twin, `date_part('year', …)` still matches an older index.
        let twins = if own.name == "date_part" && time::may_round(own, first) { time::IN_STEPS } else { FUNCTIONS };
        Self::Scalar(twin(own, twins).filter(|_| own.is_built_in()).unwrap_or(own))
    }

    /// A function that has the same result wherever this one has any.
    pub(crate) fn unchecked(&self) -> Option<Self> {
        let Self::Scalar(own) = self else { return None };
        // The twins of `degrees` round differently.
        let is_checked = FUNCTIONS.as_ptr_range().contains(&std::ptr::from_ref(*own)) && own.name != "degrees";
        twin(own, super::numeric::FUNCTIONS).filter(|_| is_checked).map(Self::Scalar)
    }
}

fn twin(of: &Scalar, among: &'static [Scalar]) -> Option<&'static Scalar> {
    among.iter().find(|other| other.name == of.name && other.arguments == of.arguments)
}

/// `op` is an unchecked operator.
pub(crate) fn calculate(op: Binary, a: f64, b: f64) -> Result<f64> {
    check(op, a, b, super::operators::floats(op, a, b))
}

/// Checks the result of an unchecked operator. That of REAL has been rounded to 32 bits.
#[inline]
pub(crate) fn check(op: Binary, a: f64, b: f64, result: f64) -> Result<f64> {
    if result.is_finite() && result != 0.0 && op != Binary::Power {
        return Ok(result);
    }
    let are_finite = a.is_finite() && b.is_finite();
    match op {
        Binary::Divide | Binary::Remainder if b == 0.0 && !a.is_nan() => {
            Err(Error::new(SqlState::DIVISION_BY_ZERO, "division by zero"))
        }
        Binary::Power if a == 0.0 && b < 0.0 => Err(undefined_power("zero has no negative power")),
        Binary::Power if a < 0.0 && b.is_finite() && b.fract() != 0.0 => {
            Err(undefined_power("a negative number has no real power with a fraction"))
        }
        Binary::Multiply => in_range(result, are_finite, a != 0.0 && b != 0.0),
        Binary::Divide | Binary::Power => in_range(result, are_finite, are_finite && a != 0.0),
        _ => in_range(result, are_finite, false),
    }
}

/// Fails if a result is infinite or zero although the true one is not.
pub(crate) fn in_range(result: f64, is_finite: bool, is_not_zero: bool) -> Result<f64> {
    let what = match result {
        _ if is_finite && result.is_infinite() => "large",
        0.0 if is_not_zero => "close to zero",
        _ => return Ok(result),
    };
    let error = Error::new(SqlState::NUMERIC_OUT_OF_RANGE, format!("the result is too {what} for its type of float"));
    Err(error.with_hint("calculate with NUMERIC"))
}

fn undefined_power(message: &str) -> Error {
    Error::new(SqlState::INVALID_POWER, message)
}

fn sqrt(x: f64) -> Result<f64> {
    if x < 0.0 { Err(undefined_power("a negative number has no square root")) } else { Ok(x.sqrt()) }
}

fn positive(x: f64) -> Result<f64> {
    if x <= 0.0 {
        return Err(Error::new(SqlState::INVALID_LOGARITHM, "only a positive number has a logarithm"));
    }
    Ok(x)
}

fn within(x: f64, limit: f64) -> Result<f64> {
    if x.abs() > limit {
        return Err(Error::new(SqlState::NUMERIC_OUT_OF_RANGE, "the argument is out of the range of the function"));
    }
    Ok(x)
}
