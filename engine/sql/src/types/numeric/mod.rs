//! Exact decimal numbers: PostgreSQL's NUMERIC.
//!
//! A number is an integer mantissa and a scale, which counts the digits after the point. The scale shows in the output,
//! but not in comparisons: 1.0 equals 1.00. A mantissa that fits 64 bits needs no allocation.
//!
//! There is NaN, but no infinity.

mod arithmetic;
mod convert;
mod powers;

use std::borrow::Cow;
use std::cmp::Ordering;
use std::sync::Arc;

use num_bigint::BigInt;
use num_traits::{Signed, ToPrimitive};
use serde::{Deserialize, Serialize};

use crate::error::{Error, SqlState};

/// The maximum number of digits before the point.
const MAX_WHOLE: i64 = 131_072;
/// The maximum number of digits after the point.
const MAX_SCALE: u16 = 16_383;
/// The maximum scale of an inexact result, such as a quotient.
const MAX_INEXACT_SCALE: i64 = 1000;

/// An exact decimal number, or NaN. NaN equals itself, and is greater than all numbers.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Numeric(Form);

/// The mantissa and the scale. Rows store a variant as its position, so new variants go to the end.
#[derive(Clone, Debug, Serialize, Deserialize)]
enum Form {
    Small(i64, u16),
    /// Only for mantissas that do not fit `Small`.
    Big(Arc<BigInt>, u16),
    NaN,
}

impl Numeric {
    const NAN: Self = Self(Form::NaN);

    /// The number `mantissa / 10^scale`.
    #[inline]
    pub fn new(mantissa: i128, scale: u16) -> Self {
        Self(match i64::try_from(mantissa) {
            Ok(small) => Form::Small(small, scale),
            Err(_) => Form::Big(Arc::new(mantissa.into()), scale),
        })
    }

    #[inline]
    pub(super) fn small(mantissa: i64, scale: u16) -> Self {
        Self(Form::Small(mantissa, scale))
    }

    #[inline]
    pub(super) fn small_mantissa(&self) -> Option<i64> {
        if let Form::Small(mantissa, _) = self.0 { Some(mantissa) } else { None }
    }

    fn of(mantissa: BigInt, scale: u16) -> Self {
        Self(match mantissa.to_i64() {
            Some(small) => Form::Small(small, scale),
            None => Form::Big(Arc::new(mantissa), scale),
        })
    }

    /// Fails if there are too many digits before the point.
    fn checked(self) -> Result<Self, Error> {
        match &self.0 {
            // A digit takes more than three bits, so most numbers need no count.
            Form::Big(big, _) if big.bits() as i64 > 3 * MAX_WHOLE && self.exponent() >= MAX_WHOLE => Err(overflow()),
            _ => Ok(self),
        }
    }

    pub fn is_nan(&self) -> bool {
        matches!(self.0, Form::NaN)
    }

    /// The number of digits after the point.
    #[inline]
    pub fn scale(&self) -> u16 {
        match self.0 {
            Form::Small(_, scale) | Form::Big(_, scale) => scale,
            Form::NaN => 0,
        }
    }

    /// -1, 0 or 1. NaN counts as positive, as it does in the order.
    pub fn signum(&self) -> i64 {
        match &self.0 {
            Form::Small(small, _) => small.signum(),
            Form::Big(big, _) if big.is_negative() => -1,
            Form::Big(..) | Form::NaN => 1,
        }
    }

    /// How many bytes the number has outside of itself, roughly.
    pub fn heap_size(&self) -> usize {
        match &self.0 {
            Form::Big(big, _) => size_of::<BigInt>() + big.bits().div_ceil(8) as usize,
            _ => 0,
        }
    }

    /// The power of ten of the first digit. It is 0 for zero and NaN.
    pub fn exponent(&self) -> i64 {
        let of_mantissa = match &self.0 {
            Form::Small(0, _) | Form::NaN => return 0,
            Form::Small(small, _) => small.unsigned_abs().ilog10().into(),
            Form::Big(big, _) => {
                let most = (big.bits() as f64 * std::f64::consts::LOG10_2) as i64;
                most - i64::from(big.magnitude() < ten_to(most).magnitude())
            }
        };
        of_mantissa - i64::from(self.scale())
    }

    fn mantissa(&self) -> Cow<'_, BigInt> {
        match &self.0 {
            Form::Small(small, _) => Cow::Owned((*small).into()),
            Form::Big(big, _) => Cow::Borrowed(big),
            Form::NaN => Cow::Owned(BigInt::ZERO),
        }
    }

    /// The mantissa at another scale, truncated.
    fn big_at(&self, scale: impl Into<i64>) -> BigInt {
        match scale.into() - i64::from(self.scale()) {
            0 => self.mantissa().into_owned(),
            more @ 1.. => &*self.mantissa() * ten_to(more),
            fewer => &*self.mantissa() / ten_to(-fewer),
        }
    }

    /// The mantissa at the same or a larger scale, if that needs no allocation.
    #[inline]
    fn small_at(&self, scale: u16) -> Option<i128> {
        let Form::Small(small, own) = self.0 else { return None };
        match scale.checked_sub(own)? {
            0 => Some(small.into()),
            more => 10i128.checked_pow(more.into())?.checked_mul(small.into()),
        }
    }
}

fn ten_to(exponent: i64) -> BigInt {
    BigInt::from(10).pow(exponent as u32)
}

/// The scale of an inexact result near `10^exponent`: about 16 significant digits, and no less than the arguments have.
fn inexact_scale(exponent: i64, of_arguments: u16) -> u16 {
    (16 - exponent).max(of_arguments.into()).min(MAX_INEXACT_SCALE) as u16
}

fn overflow() -> Error {
    Error::new(SqlState::NUMERIC_OUT_OF_RANGE, "the number is out of range for NUMERIC")
        .with_hint(format!("at most {MAX_WHOLE} digits before the point and {MAX_SCALE} after it are allowed"))
}

impl From<i64> for Numeric {
    fn from(n: i64) -> Self {
        Self(Form::Small(n, 0))
    }
}

impl Ord for Numeric {
    fn cmp(&self, other: &Self) -> Ordering {
        let scale = self.scale().max(other.scale());
        if let (Some(a), Some(b)) = (self.small_at(scale), other.small_at(scale)) {
            return a.cmp(&b);
        }
        let class = |x: &Self| (x.is_nan(), x.signum());
        class(self).cmp(&class(other)).then_with(|| self.big_at(scale).cmp(&other.big_at(scale)))
    }
}

impl PartialOrd for Numeric {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for Numeric {
    fn eq(&self, other: &Self) -> bool {
        self.cmp(other).is_eq()
    }
}

impl Eq for Numeric {}

#[cfg(test)]
mod tests;
