//! Arithmetic and rounding of NUMERIC, with the result scales of PostgreSQL 15.
//!
//! An operation tries 128-bit integers first, and then big ones. NaN as an argument gives NaN.

use num_bigint::BigInt;
use num_traits::{Signed, ToPrimitive};

use super::{Error, Form, MAX_SCALE, MAX_WHOLE, Numeric, SqlState, inexact_scale, overflow, ten_to};

#[derive(Clone, Copy)]
pub(super) enum Rounding {
    /// Halves round away from zero.
    Nearest,
    ToZero,
    Down,
    Up,
}

impl Rounding {
    /// The divisor must not be zero.
    pub(super) fn divide<T: Signed + Ord + Clone>(self, dividend: T, divisor: &T) -> T {
        let sign = dividend.signum() * divisor.signum();
        let quotient = dividend.clone() / divisor.clone();
        let rest = (dividend - quotient.clone() * divisor.clone()).abs();
        let is_away = match self {
            Self::Nearest => divisor.abs() - rest.clone() <= rest,
            Self::ToZero => false,
            Self::Down => !rest.is_zero() && sign.is_negative(),
            Self::Up => !rest.is_zero() && sign.is_positive(),
        };
        if is_away { quotient + sign } else { quotient }
    }
}

impl Numeric {
    #[must_use]
    pub fn negated(&self) -> Self {
        match &self.0 {
            Form::Small(small, scale) => Self::new(-i128::from(*small), *scale),
            Form::Big(big, scale) => Self::of(-&**big, *scale),
            Form::NaN => Self::NAN,
        }
    }

    #[must_use]
    pub fn abs(&self) -> Self {
        if self.signum() < 0 { self.negated() } else { self.clone() }
    }

    #[must_use]
    pub fn floor(&self) -> Self {
        self.rescaled(0, Rounding::Down)
    }

    #[must_use]
    pub fn ceil(&self) -> Self {
        self.rescaled(0, Rounding::Up)
    }

    /// Rounds towards zero. A negative scale clears digits before the point.
    #[must_use]
    pub fn trunc(&self, scale: i64) -> Self {
        self.rescaled(scale, Rounding::ToZero)
    }

    /// Rounds halves away from zero. A negative scale clears digits before the point.
    pub fn round(&self, scale: i64) -> Result<Self, Error> {
        self.rescaled(scale, Rounding::Nearest).checked()
    }

    fn rescaled(&self, scale: i64, rounding: Rounding) -> Self {
        let scale = scale.clamp(-MAX_WHOLE - 1, MAX_SCALE.into());
        let (shown, zeros) = (scale.max(0) as u16, (-scale).max(0));
        match (&self.0, i64::from(self.scale()) - scale) {
            (Form::NaN, _) | (_, 0) => self.clone(),
            (_, ..0) => match self.small_at(shown) {
                Some(small) => Self::new(small, shown),
                None => Self::of(self.big_at(shown), shown),
            },
            (Form::Small(small, _), dropped @ ..=18) => {
                let kept = rounding.divide(*small, &10i64.pow(dropped as u32));
                Self::new(i128::from(kept) * 10i128.pow(zeros as u32), shown)
            }
            (_, dropped) => {
                Self::of(rounding.divide(self.mantissa().into_owned(), &ten_to(dropped)) * ten_to(zeros), shown)
            }
        }
    }

    /// Rounds for a column of type `NUMERIC(precision, scale)`. Fails if the number is too large for it.
    pub fn fit(&self, precision: u16, scale: i16) -> Result<Self, Error> {
        let rounded = self.round(scale.into())?;
        let whole = i64::from(precision) - i64::from(scale);
        if rounded.is_nan() || rounded.signum() == 0 || rounded.exponent() < whole {
            return Ok(rounded);
        }
        let message = format!("the number is out of range for NUMERIC({precision}, {scale})");
        Err(Error::new(SqlState::NUMERIC_OUT_OF_RANGE, message)
            .with_hint(format!("its rounded absolute value must be below 10^{whole}")))
    }

    #[inline]
    pub fn plus(&self, other: &Self) -> Result<Self, Error> {
        self.aligned(other, i128::checked_add, |a, b| a + b)
    }

    #[inline]
    pub fn minus(&self, other: &Self) -> Result<Self, Error> {
        self.aligned(other, i128::checked_sub, |a, b| a - b)
    }

    /// The result has the sign of `self`.
    pub fn remainder(&self, other: &Self) -> Result<Self, Error> {
        self.check_divisor(other)?;
        self.aligned(other, i128::checked_rem, |a, b| a % b)
    }

    /// Combines the mantissas at the larger scale.
    #[inline]
    fn aligned(
        &self,
        other: &Self,
        small: impl Fn(i128, i128) -> Option<i128>,
        big: fn(BigInt, BigInt) -> BigInt,
    ) -> Result<Self, Error> {
        let scale = self.scale().max(other.scale());
        match self.small_at(scale).zip(other.small_at(scale)).and_then(|(a, b)| small(a, b)) {
            Some(result) => Ok(Self::new(result, scale)),
            None if self.is_nan() || other.is_nan() => Ok(Self::NAN),
            None => Self::of(big(self.big_at(scale), other.big_at(scale)), scale).checked(),
        }
    }

    pub fn times(&self, other: &Self) -> Result<Self, Error> {
        let scale = self.scale().checked_add(other.scale()).ok_or_else(overflow)?;
        let product = match (&self.0, &other.0) {
            (Form::Small(a, _), Form::Small(b, _)) => Self::new(i128::from(*a) * i128::from(*b), scale),
            (Form::NaN, _) | (_, Form::NaN) => Self::NAN,
            _ => Self::of(&*self.mantissa() * &*other.mantissa(), scale),
        };
        if scale > MAX_SCALE { product.round(MAX_SCALE.into()) } else { product.checked() }
    }

    pub fn divided_by(&self, other: &Self) -> Result<Self, Error> {
        let ((place, group), (other_place, other_group)) = (self.first_group(), other.first_group());
        let exponent = 4 * (place - other_place - i64::from(group <= other_group));
        self.quotient(other, inexact_scale(exponent, self.scale().max(other.scale())), Rounding::Nearest)
    }

    /// The quotient without its fraction.
    pub fn whole_quotient(&self, other: &Self) -> Result<Self, Error> {
        self.quotient(other, 0, Rounding::ToZero)
    }

    /// The place and the value of the first digit in base 10,000. PostgreSQL's scales depend on that base.
    fn first_group(&self) -> (i64, u64) {
        let place = self.exponent().div_euclid(4);
        let group = match (&self.0, 4 * place + i64::from(self.scale())) {
            (Form::Small(small, _), dropped @ 0..=18) => small.unsigned_abs() / 10u64.pow(dropped as u32),
            (Form::Small(small, _), dropped @ ..0) => small.unsigned_abs() * 10u64.pow(-dropped as u32),
            _ => self.big_at(-4 * place).magnitude().to_u64().unwrap_or(0),
        };
        (place, group)
    }

    fn quotient(&self, other: &Self, scale: u16, rounding: Rounding) -> Result<Self, Error> {
        self.check_divisor(other)?;
        let wide = self.scale().max(other.scale().checked_add(scale).ok_or_else(overflow)?);
        match self.small_at(wide).zip(other.small_at(wide - scale)) {
            Some((a, b)) => Ok(Self::new(rounding.divide(a, &b), scale)),
            None if self.is_nan() || other.is_nan() => Ok(Self::NAN),
            None => Self::of(rounding.divide(self.big_at(wide), &other.big_at(wide - scale)), scale).checked(),
        }
    }

    pub(super) fn check_divisor(&self, divisor: &Self) -> Result<(), Error> {
        if divisor.signum() == 0 && !self.is_nan() {
            return Err(Error::new(SqlState::DIVISION_BY_ZERO, "division by zero"));
        }
        Ok(())
    }

    /// The greatest common divisor.
    pub fn gcd(&self, other: &Self) -> Result<Self, Error> {
        fn euclid<T: Signed + Clone>(mut a: T, mut b: T) -> T {
            while !b.is_zero() {
                (a, b) = (b.clone(), a % b);
            }
            a.abs()
        }
        let scale = self.scale().max(other.scale());
        super::powers::check_digits(self.exponent().min(other.exponent()) + i64::from(scale))?;
        self.aligned(other, |a, b| Some(euclid(a, b)), euclid)
    }

    /// The variance of `count` numbers, from their sum and the sum of their squares. Its root is the standard
    /// deviation. Returns `None` if there are too few numbers.
    pub fn variance(
        count: i64,
        sum: &Self,
        squares: &Self,
        is_sample: bool,
        is_root: bool,
    ) -> Result<Option<Self>, Error> {
        if count <= i64::from(is_sample) {
            return Ok(None);
        }
        let spread = squares.times(&count.into())?.minus(&sum.times(sum)?)?;
        if spread.signum() <= 0 {
            return Ok(Some(0.into()));
        }
        let variance = spread.divided_by(&Self::from(count).times(&(count - i64::from(is_sample)).into())?)?;
        Ok(Some(if is_root { variance.root_at(variance.scale()) } else { variance }))
    }
}
