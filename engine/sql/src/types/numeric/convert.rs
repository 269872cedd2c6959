//! Conversions between NUMERIC and texts, floats, integers and keys. All but the simplest go through decimal digits.

use std::fmt::{self, Write};

use num_bigint::BigInt;

use super::{Error, Form, MAX_SCALE, MAX_WHOLE, Numeric, SqlState, overflow, ten_to};

impl Numeric {
    /// Reads a number such as `-1.50` or `15e-1`, or NaN.
    pub fn parse(text: &str) -> Result<Self, Error> {
        let trimmed = text.trim_ascii();
        let unsigned = trimmed.strip_prefix(['+', '-']).unwrap_or(trimmed);
        if trimmed.eq_ignore_ascii_case("nan") {
            return Ok(Self::NAN);
        }
        if unsigned.eq_ignore_ascii_case("inf") || unsigned.eq_ignore_ascii_case("infinity") {
            return Err(Error::unsupported("an infinite NUMERIC").with_hint("use DOUBLE PRECISION"));
        }
        let (number, exponent) = unsigned.split_once(['e', 'E']).unwrap_or((unsigned, "0"));
        let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
        let digits = whole.bytes().chain(fraction.bytes());
        if !are_digits(digits.clone()) || !are_digits(exponent.strip_prefix(['+', '-']).unwrap_or(exponent).bytes()) {
            return Err(Error::new(SqlState::INVALID_TEXT_REPRESENTATION, format!("{text:?} is not a valid NUMERIC")));
        }
        let exponent: i32 = exponent.parse().map_err(|_| overflow())?;
        let sign = if trimmed.starts_with('-') { -1 } else { 1 };
        Self::of_digits(sign, digits.skip_while(|digit| *digit == b'0'), fraction.len() as i64 - i64::from(exponent))
    }

    fn of_digits(sign: i128, digits: impl Iterator<Item = u8> + Clone, scale: i64) -> Result<Self, Error> {
        let count = digits.clone().count() as i64;
        if scale > MAX_SCALE.into() || count > 0 && count - scale > MAX_WHOLE {
            return Err(overflow());
        }
        let zeros = if count == 0 { 0 } else { (-scale).max(0) };
        let scale = scale.max(0) as u16;
        if count + zeros <= i128::MAX.ilog10().into() {
            let small = digits.fold(0, |sum, digit| sum * 10 + i128::from(digit - b'0'));
            return Ok(Self::new(sign * small * 10i128.pow(zeros as u32), scale));
        }
        let big = BigInt::parse_bytes(&digits.collect::<Vec<u8>>(), 10).ok_or_else(overflow)?;
        Ok(Self::of(big * sign * ten_to(zeros), scale))
    }

    /// Keeps 15 significant digits.
    pub fn from_f64(x: f64) -> Result<Self, Error> {
        Ok(Self::parse(&format!("{x:.14e}"))?.trimmed())
    }

    /// Keeps 6 significant digits.
    pub fn from_f32(x: f32) -> Result<Self, Error> {
        Ok(Self::parse(&format!("{x:.5e}"))?.trimmed())
    }

    /// The nearest float. It is infinite beyond the range of floats.
    pub fn to_f64(&self) -> f64 {
        match self.0 {
            // Both operands are exact, so only the division rounds.
            Form::Small(small, scale @ ..=18) if small.unsigned_abs() < 1 << f64::MANTISSA_DIGITS => {
                small as f64 / 10i64.pow(scale.into()) as f64
            }
            _ => self.to_string().parse().unwrap_or(f64::NAN),
        }
    }

    /// The nearest integer. Halves round away from zero.
    pub fn to_i64(&self) -> Result<i64, Error> {
        match self.round(0)?.0 {
            Form::Small(small, _) => Ok(small),
            Form::Big(..) => Err(Error::new(SqlState::NUMERIC_OUT_OF_RANGE, "the number is out of range for BIGINT")),
            Form::NaN => Err(Error::unsupported("converting NaN to an integer")),
        }
    }

    /// The same number without zeros at the end of its fraction.
    #[must_use]
    pub fn trimmed(&self) -> Self {
        self.with_digits(|digits| {
            let zeros = if digits.is_empty() { usize::MAX } else { digits.len() - digits.trim_end_matches('0').len() };
            self.trunc(usize::from(self.scale()).saturating_sub(zeros) as i64)
        })
    }

    /// Appends a key. Keys sort as their numbers do, and none is a prefix of another.
    ///
    /// A key has a byte for the sign, three for the exponent, one for each pair of digits, and a final zero. A negative
    /// number inverts all but the first. Zero and NaN have only the first.
    pub fn key_into(&self, key: &mut Vec<u8>) {
        let sign = self.signum();
        key.push((sign + 2) as u8 + u8::from(self.is_nan()));
        if sign == 0 || self.is_nan() {
            return;
        }
        let mask = if sign < 0 { u8::MAX } else { 0 };
        self.with_digits(|digits| {
            let [_, exponent @ ..] = ((1 << 16) + digits.len() as u32 - u32::from(self.scale())).to_be_bytes();
            let pairs = digits.trim_end_matches('0').as_bytes().chunks(2);
            let pairs = pairs.map(|pair| 1 + (pair[0] - b'0') * 10 + pair.get(1).map_or(0, |digit| digit - b'0'));
            key.extend(exponent.into_iter().chain(pairs).chain([0]).map(|byte| byte ^ mask));
        });
    }

    /// Lends the digits of the mantissa. Zero has none.
    fn with_digits<T>(&self, read: impl FnOnce(&str) -> T) -> T {
        let Form::Small(small, _) = self.0 else { return read(&self.mantissa().magnitude().to_string()) };
        let mut buffer = [0; 19];
        let (mut rest, mut start) = (small.unsigned_abs(), buffer.len());
        while rest > 0 {
            start -= 1;
            buffer[start] = b'0' + (rest % 10) as u8;
            rest /= 10;
        }
        read(str::from_utf8(&buffer[start..]).unwrap_or_default())
    }
}

fn are_digits(mut bytes: impl Iterator<Item = u8>) -> bool {
    bytes.next().is_some_and(|first| first.is_ascii_digit()) && bytes.all(|byte| byte.is_ascii_digit())
}

impl fmt::Display for Numeric {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.is_nan() {
            return f.write_str("NaN");
        }
        if self.signum() < 0 {
            f.write_char('-')?;
        }
        let scale = usize::from(self.scale());
        self.with_digits(|digits| {
            let (whole, fraction) = digits.split_at(digits.len().saturating_sub(scale));
            f.write_str(if whole.is_empty() { "0" } else { whole })?;
            if scale == 0 {
                return Ok(());
            }
            f.write_char('.')?;
            (fraction.len()..scale).try_for_each(|_| f.write_char('0'))?;
            f.write_str(fraction)
        })
    }
}
