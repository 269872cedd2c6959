//! Functions of NUMERIC, series, bit shifts, and the formatting of numbers.
//!
//! This module checks arguments and limits. The arithmetic itself belongs to [`Numeric`].

mod template;
mod to_char;
mod to_number;

use std::iter::successors;

use super::{Scalar, functions};
use crate::error::{Error, SqlState};
use crate::types::{Numeric, Value};

/// The largest number whose factorial fits NUMERIC.
const MAX_FACTORIAL: i64 = 32_177;

pub(super) static FUNCTIONS: &[Scalar] = functions! {
    "abs"(x: Numeric) -> Numeric = x.abs();
    "sign"(x: Numeric) -> Numeric, total = if x.is_nan() { x.clone() } else { x.signum().into() };
    "ceil"(x: Numeric) -> Numeric = x.ceil();
    "ceiling"(x: Numeric) -> Numeric = x.ceil();
    "floor"(x: Numeric) -> Numeric = x.floor();
    "round"(x: Numeric) -> Numeric = x.round(0)?;
    "round"(x: Numeric, scale: Integer) -> Numeric = x.round(scale)?;
    "trunc"(x: Numeric) -> Numeric = x.trunc(0);
    "trunc"(x: Numeric, scale: Integer) -> Numeric = x.trunc(scale);
    "scale"(x: Numeric) -> Int4 = scale(x);
    "min_scale"(x: Numeric) -> Int4 = scale(&x.trimmed());
    "trim_scale"(x: Numeric) -> Numeric = x.trimmed();

    "mod"(a: Numeric, b: Numeric) -> Numeric = a.remainder(b)?;
    "div"(a: Numeric, b: Numeric) -> Numeric = a.whole_quotient(b)?;
    "gcd"(a: Numeric, b: Numeric) -> Numeric = a.gcd(b)?;
    "lcm"(a: Integer, b: Integer) -> Integer = lcm(&a.into(), &b.into())?.to_i64()?;
    "lcm"(a: Numeric, b: Numeric) -> Numeric = lcm(a, b)?;
    "factorial"(n: Integer) -> Numeric = factorial(n)?;

    "sqrt"(x: Numeric) -> Numeric = x.sqrt()?;
    "exp"(x: Numeric) -> Numeric = x.exp()?;
    "ln"(x: Numeric) -> Numeric = x.ln()?;
    "log"(x: Numeric) -> Numeric = x.log(&10.into())?;
    "log"(base: Numeric, x: Numeric) -> Numeric = x.log(base)?;
    "log10"(x: Numeric) -> Numeric = x.log(&10.into())?;
    "power"(x: Numeric, exponent: Numeric) -> Numeric = x.power(exponent)?;
    "pow"(x: Numeric, exponent: Numeric) -> Numeric = x.power(exponent)?;
    "sinh"(x: Float) -> Float = libm::sinh(x);
    "cosh"(x: Float) -> Float = libm::cosh(x);
    "tanh"(x: Float) -> Float = libm::tanh(x);
    "cot"(x: Float) -> Float = cot(x)?;

    "<<"(n: Integer, bits: Integer) -> Integer = n.wrapping_shl(bits as u32);
    ">>"(n: Integer, bits: Integer) -> Integer = n.wrapping_shr(bits as u32);
    "~"(n: Integer) -> Integer = !n;

    "width_bucket"(x: Float, from: Float, to: Float, count: Integer) -> Int4 = float_bucket(x, from, to, count)?;
    "width_bucket"(x: Numeric, from: Numeric, to: Numeric, count: Integer) -> Int4 = exact_bucket(x, from, to, count)?;

    "generate_series" Rows (from: Integer, to: Integer) -> Integer = integers(from, to, 1)?;
    "generate_series" Rows (from: Integer, to: Integer, step: Integer) -> Integer = integers(from, to, step)?;
    "generate_series" Rows (from: Numeric, to: Numeric) -> Numeric = numbers(from.clone(), to.clone(), 1.into())?;
    "generate_series" Rows (from: Numeric, to: Numeric, step: Numeric) -> Numeric =
        numbers(from.clone(), to.clone(), step.clone())?;

    "to_char"(x: Numeric, template: Text) -> Text, stable = to_char::of_numeric(x, template)?;
    "to_char"(n: Integer, template: Text) -> Text, stable = to_char::of_numeric(&n.into(), template)?;
    "to_char"(x: Float, template: Text) -> Text, stable = to_char::of_float(x, template)?;
    "to_number"(text: Text, template: Text) -> Numeric, stable = to_number::read(text, template)?;
};

fn require(holds: bool, rule: &str) -> Result<(), Error> {
    if holds { Ok(()) } else { Err(Error::new(SqlState::INVALID_PARAMETER_VALUE, rule)) }
}

fn scale(x: &Numeric) -> Option<i64> {
    (!x.is_nan()).then(|| x.scale().into())
}

fn lcm(a: &Numeric, b: &Numeric) -> Result<Numeric, Error> {
    let gcd = a.gcd(b)?;
    if gcd.signum() == 0 { Ok(gcd) } else { a.whole_quotient(&gcd)?.times(b)?.abs().round(gcd.scale().into()) }
}

fn factorial(n: i64) -> Result<Numeric, Error> {
    /// Factors of similar size multiply fastest.
    fn product(from: i64, to: i64) -> Result<Numeric, Error> {
        let middle = from.midpoint(to);
        if from >= to { Ok(from.into()) } else { product(from, middle)?.times(&product(middle + 1, to)?) }
    }
    if !(0..=MAX_FACTORIAL).contains(&n) {
        let message = format!("factorial takes a number from 0 to {MAX_FACTORIAL}, not {n}");
        return Err(Error::new(SqlState::NUMERIC_OUT_OF_RANGE, message));
    }
    product(1, n)
}

fn cot(x: f64) -> Result<f64, Error> {
    if x.is_infinite() {
        return Err(Error::new(SqlState::NUMERIC_OUT_OF_RANGE, "infinity has no cotangent"));
    }
    Ok(1.0 / libm::tan(x))
}

fn float_bucket(x: f64, from: f64, to: f64, count: i64) -> Result<i64, Error> {
    require(!x.is_nan() && from.is_finite() && to.is_finite(), "width_bucket takes no NaN and no infinite bound")?;
    bucket(&x, &from, &to, count, || {
        let stretched = count as f64 * (x - from);
        if stretched.is_finite() && (to - from).is_finite() {
            return Ok((stretched / (to - from)) as i64);
        }
        // The differences of halves cannot overflow.
        Ok(((x / 2.0 - from / 2.0) / (to / 2.0 - from / 2.0) * count as f64) as i64)
    })
}

fn exact_bucket(x: &Numeric, from: &Numeric, to: &Numeric, count: i64) -> Result<i64, Error> {
    require(!(x.is_nan() || from.is_nan() || to.is_nan()), "width_bucket takes no NaN")?;
    bucket(x, from, to, count, || x.minus(from)?.times(&count.into())?.whole_quotient(&to.minus(from)?)?.to_i64())
}

/// `skipped` counts the buckets before a number that is within the bounds.
fn bucket<T: PartialOrd>(
    x: &T,
    from: &T,
    to: &T,
    count: i64,
    skipped: impl Fn() -> Result<i64, Error>,
) -> Result<i64, Error> {
    require((1..i32::MAX.into()).contains(&count), "the count of buckets must be from 1 to 2147483646")?;
    require(from != to, "the bounds of width_bucket must differ")?;
    match if from < to { (x < from, x >= to) } else { (x > from, x <= to) } {
        (true, _) => Ok(0),
        (_, true) => Ok(count + 1),
        _ => Ok(skipped()?.min(count - 1) + 1),
    }
}

fn integers(from: i64, to: i64, step: i64) -> Result<impl Iterator<Item = Result<Value, Error>>, Error> {
    require(step != 0, "the step of a series must not be zero")?;
    let all = successors(Some(from), move |n| n.checked_add(step));
    Ok(all.take_while(move |n| n.cmp(&to) != step.cmp(&0)).map(|n| Ok(n.into())))
}

fn numbers(from: Numeric, to: Numeric, step: Numeric) -> Result<impl Iterator<Item = Result<Value, Error>>, Error> {
    require(!(from.is_nan() || to.is_nan() || step.is_nan()), "generate_series takes no NaN")?;
    require(step.signum() != 0, "the step of a series must not be zero")?;
    let beyond = step.signum().cmp(&0);
    // A sum that overflows is beyond the end.
    let all = successors(Some(from), move |x| x.plus(&step).ok());
    Ok(all.take_while(move |x| x.cmp(&to) != beyond).map(|x| Ok(x.into())))
}
