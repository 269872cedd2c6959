//! Values that fit into a word of 64 bits. Vector instructions work on arrays of such words.

use super::{Date, Numeric, Timestamp, TimestampTz, Value};

/// What a word means. Words of one kind order as their values do, except for floats.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum WordKind {
    Integer,
    /// The mantissa of a NUMERIC with this scale: 12.50 is 1250 at scale 2.
    Decimal(u16),
    Date,
    Timestamp,
    TimestampTz,
    /// The bits of a float.
    Float,
}

impl WordKind {
    #[inline]
    pub fn value(self, word: i64) -> Value {
        match self {
            Self::Integer => Value::Integer(word),
            Self::Decimal(scale) => Value::Numeric(Numeric::small(word, scale)),
            Self::Date => Value::Date(Date(word as i32)),
            Self::Timestamp => Value::Timestamp(Timestamp(word)),
            Self::TimestampTz => Value::TimestampTz(TimestampTz { micros: word, offset: 0 }),
            Self::Float => Value::float(f64::from_bits(word as u64)),
        }
    }
}

impl Value {
    /// The inverse of [`WordKind::value`].
    #[inline]
    pub(crate) fn as_word(&self) -> Option<(WordKind, i64)> {
        Some(match self {
            Self::Integer(n) => (WordKind::Integer, *n),
            Self::Numeric(number) => (WordKind::Decimal(number.scale()), number.small_mantissa()?),
            Self::Date(date) => (WordKind::Date, date.0.into()),
            Self::Timestamp(time) => (WordKind::Timestamp, time.0),
            Self::TimestampTz(TimestampTz { micros, offset: 0 }) => (WordKind::TimestampTz, *micros),
            Self::Float(x) => (WordKind::Float, x.to_bits() as i64),
            _ => return None,
        })
    }
}
