//! Roots, powers and logarithms of NUMERIC, with the result scales of PostgreSQL 15.
//!
//! A float estimates the size of the result, which decides its scale. A series in binary fixed point then gives the
//! digits. Its time grows almost cubically with their number, so that number is limited.

use std::f64::consts::{LN_10, LOG2_10, LOG10_2, LOG10_E};

use num_bigint::BigInt;
use num_traits::{Signed, ToPrimitive, Zero};

use super::arithmetic::Rounding::Nearest;
use super::{Error, MAX_INEXACT_SCALE, MAX_WHOLE, Numeric, SqlState, inexact_scale, overflow, ten_to};

/// The maximum number of digits in an iterative computation.
const MAX_DIGITS: i64 = 5000;
/// From this argument on, `exp` overflows in PostgreSQL.
const MAX_EXP: f64 = 6000.0;

impl Numeric {
    pub fn sqrt(&self) -> Result<Self, Error> {
        if self.signum() < 0 {
            return Err(Error::new(SqlState::INVALID_POWER, "a negative number has no square root"));
        }
        Ok(self.root_at(inexact_scale(2 * self.exponent().div_euclid(4) + 1, self.scale())))
    }

    /// The number must not be negative.
    pub(super) fn root_at(&self, scale: u16) -> Self {
        if self.is_nan() {
            return Self::NAN;
        }
        // One more digit decides the rounding.
        Self::of((self.big_at(2 * (i64::from(scale) + 1)).sqrt() + 5) / 10, scale)
    }

    pub fn exp(&self) -> Result<Self, Error> {
        if self.is_nan() {
            return Ok(Self::NAN);
        }
        let size = size_of_exp(self.to_f64())?;
        let scale = inexact_scale(size, self.scale());
        if vanishes(size, scale) {
            return Ok(Self::new(0, scale));
        }
        let fixed = Fixed::with_digits(size.max(0) + i64::from(scale))?;
        Ok(fixed.rounded(fixed.exp(&fixed.of(self)), scale))
    }

    pub fn ln(&self) -> Result<Self, Error> {
        if self.is_nan() {
            return Ok(Self::NAN);
        }
        self.ln_at(inexact_scale(self.size_of_ln()?, self.scale()))
    }

    fn ln_at(&self, scale: u16) -> Result<Self, Error> {
        let fixed = Fixed::with_digits(scale.into())?;
        Ok(fixed.rounded(fixed.ln(self), scale))
    }

    pub fn log(&self, base: &Self) -> Result<Self, Error> {
        if self.is_nan() || base.is_nan() {
            return Ok(Self::NAN);
        }
        let of_base = base.size_of_ln()?;
        let scale = inexact_scale(self.size_of_ln()? - of_base, self.scale().max(base.scale()));
        self.check_divisor(&base.minus(&1.into())?)?;
        // A small divisor magnifies its own error quadratically.
        let fixed = Fixed::with_digits(i64::from(scale) - 2 * of_base.min(0))?;
        Ok(Self::of(Nearest.divide(fixed.ln(self) * ten_to(scale.into()), &fixed.ln(base)), scale))
    }

    /// Estimates the power of ten of the natural logarithm. Fails if there is no logarithm.
    fn size_of_ln(&self) -> Result<i64, Error> {
        if self.signum() <= 0 {
            return Err(Error::new(SqlState::INVALID_LOGARITHM, "only a positive number has a logarithm"));
        }
        let distance = self.minus(&1.into())?.abs();
        if distance <= Self::new(1, 1) {
            return Ok(distance.exponent());
        }
        Ok(libm::log10((self.rough_log10() * LN_10).abs()) as i64)
    }

    /// Also works beyond the range of floats. The number must be positive.
    fn rough_log10(&self) -> f64 {
        let exponent = self.exponent();
        libm::log10(self.big_at(15 - exponent).to_i64().unwrap_or(1) as f64 / 1e15) + exponent as f64
    }

    pub fn power(&self, exponent: &Self) -> Result<Self, Error> {
        if self.is_nan() || exponent.is_nan() {
            return Ok(if exponent.signum() == 0 || *self == Self::from(1) { 1.into() } else { Self::NAN });
        }
        let is_whole = exponent.floor() == *exponent;
        if self.signum() == 0 && exponent.signum() < 0 {
            return Err(Error::new(SqlState::INVALID_POWER, "zero has no negative power"));
        }
        if self.signum() < 0 && !is_whole {
            return Err(Error::new(SqlState::INVALID_POWER, "a negative number has no fractional power"));
        }
        let power = match exponent.to_i64().map(i32::try_from) {
            Ok(Ok(exponent)) if is_whole => self.abs().whole_power(exponent)?,
            _ => self.abs().real_power(exponent)?,
        };
        Ok(if self.signum() < 0 && exponent.big_at(0).bit(0) { power.negated() } else { power })
    }

    fn whole_power(&self, exponent: i32) -> Result<Self, Error> {
        let scale = inexact_scale(0, self.scale());
        if self.signum() == 0 {
            return Self::from(i64::from(exponent == 0)).round(scale.into());
        }
        let size = (self.rough_log10() * f64::from(exponent)) as i64;
        if size > MAX_WHOLE {
            return Err(overflow());
        }
        let (base, count) = (self.trimmed(), exponent.unsigned_abs());
        let exact_digits = (base.mantissa().bits() as f64 * LOG10_2 * f64::from(count)) as i64;
        // The series is faster if rounding would drop most digits of the exact power.
        let affordable = if size > MAX_INEXACT_SCALE { 2 * MAX_WHOLE } else { MAX_DIGITS };
        if vanishes(size, scale) || exact_digits > affordable {
            return self.power_by_series(&i64::from(exponent).into(), size, scale);
        }
        let (power, unit) = (base.mantissa().pow(count), ten_to(i64::from(base.scale()) * i64::from(count)));
        let (above, below) = if exponent < 0 { (unit, power) } else { (power, unit) };
        Self::of(Nearest.divide(above * ten_to(scale.into()), &below), scale).checked()
    }

    fn real_power(&self, exponent: &Self) -> Result<Self, Error> {
        if self.signum() == 0 {
            return Ok(Self::new(0, inexact_scale(0, 0)));
        }
        // PostgreSQL's estimate has eight digits. That shows in the scale when the result is a power of ten.
        let rough = (8 - self.size_of_ln()?).max(0);
        let size = size_of_exp(self.ln_at(rough as u16)?.times(exponent)?.round(rough)?.to_f64())?;
        self.power_by_series(exponent, size, inexact_scale(size, self.scale().max(exponent.scale())))
    }

    /// The result must be near `10^size`.
    fn power_by_series(&self, exponent: &Self, size: i64, scale: u16) -> Result<Self, Error> {
        if vanishes(size, scale) {
            return Ok(Self::new(0, scale));
        }
        let fixed = Fixed::with_digits(size.max(0) + i64::from(scale) + exponent.exponent().max(0))?;
        Ok(fixed.rounded(fixed.exp(&fixed.times(&fixed.ln(self), &fixed.of(exponent))), scale))
    }
}

/// Estimates the power of ten of `exp(x)`.
fn size_of_exp(x: f64) -> Result<i64, Error> {
    if x >= MAX_EXP {
        return Err(overflow().with_hint(format!("an inexact power must be below exp({MAX_EXP})")));
    }
    Ok((x.max(-MAX_EXP) * LOG10_E) as i64)
}

/// Whether a number near `10^size` surely rounds to zero.
fn vanishes(size: i64, scale: u16) -> bool {
    size + 2 < -i64::from(scale)
}

pub(super) fn check_digits(digits: i64) -> Result<(), Error> {
    if digits > MAX_DIGITS {
        let message = format!("the computation needs {digits} digits, at most {MAX_DIGITS} are allowed");
        return Err(Error::new(SqlState::PROGRAM_LIMIT_EXCEEDED, message).with_hint("round the arguments"));
    }
    Ok(())
}

/// Arithmetic on integers that stand for multiples of `2^-bits`.
struct Fixed {
    bits: u64,
}

impl Fixed {
    fn with_digits(digits: i64) -> Result<Self, Error> {
        check_digits(digits)?;
        // The spare bits absorb the errors of all steps.
        Ok(Self { bits: (digits as f64 * LOG2_10) as u64 + 112 })
    }

    fn one(&self) -> BigInt {
        BigInt::from(1) << self.bits
    }

    fn of(&self, x: &Numeric) -> BigInt {
        (&*x.mantissa() << self.bits) / ten_to(x.scale().into())
    }

    fn rounded(&self, x: BigInt, scale: u16) -> Numeric {
        Numeric::of(Nearest.divide(x * ten_to(scale.into()), &self.one()), scale)
    }

    fn times(&self, a: &BigInt, b: &BigInt) -> BigInt {
        (a * b) >> self.bits
    }

    /// Halves the argument until the Taylor series converges fast, and squares the sum as often.
    fn exp(&self, x: &BigInt) -> BigInt {
        let halvings = (x.bits() + 8).saturating_sub(self.bits);
        let x = x >> halvings;
        let (mut sum, mut term, mut n) = (BigInt::ZERO, self.one(), 0u32);
        while !term.is_zero() {
            sum += &term;
            n += 1;
            term = self.times(&term, &x) / n;
        }
        (0..halvings).fold(sum, |power, _| self.times(&power, &power))
    }

    /// Takes out a power of two, so that the rest is near 1.
    fn ln(&self, x: &Numeric) -> BigInt {
        let twos = (x.rough_log10() * LOG2_10).round() as i64;
        let (above, below) = (&*x.mantissa() << (-twos).max(0), ten_to(x.scale().into()) << twos.max(0));
        self.ln_of_ratio(&above, &below) + self.ln_of_ratio(&2.into(), &1.into()) * twos
    }

    /// Sums the series of `2 atanh((a - b) / (a + b))`.
    fn ln_of_ratio(&self, a: &BigInt, b: &BigInt) -> BigInt {
        let z = ((a - b) << self.bits) / (a + b);
        let square = self.times(&z, &z);
        let (mut sum, mut power, mut n) = (BigInt::ZERO, z.abs(), 1u32);
        while !power.is_zero() {
            sum += &power / n;
            n += 2;
            power = self.times(&power, &square);
        }
        sum * z.signum() * 2
    }
}
