//! SQL values and their types.

mod array;
pub(crate) mod bytes;
mod cast;
mod composite;
mod datatype;
pub(crate) mod description;
mod float;
pub mod json;
mod length;
mod numeric;
pub(crate) mod ordered;
pub mod special;
mod style;
pub mod time;
mod volatility;
mod word;

use std::cmp::Ordering;
use std::fmt;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
pub use smol_str::SmolStr;

pub use array::Array;
pub(crate) use cast::CastContext;
pub use composite::{Label, Record};
pub use datatype::{DataType, Dialect, Element};
pub(crate) use description::Description;
pub use json::Jsonb;
pub use numeric::Numeric;
use special::Special;
pub(crate) use style::BytesStyle;
pub use style::Style;
pub use time::{Date, Interval, Time, Timestamp, TimestampTz, Zone};
pub(crate) use volatility::Volatility;
pub(crate) use word::WordKind;

/// Rows and the log store a variant as its position in this list, so new variants go to the end.
#[derive(Debug, Serialize, Deserialize)]
pub enum Value {
    /// Unknown or absent. It fits every type.
    Null,
    Boolean(bool),
    Integer(i64),
    Float(f64),
    /// UTF-8. Short texts are stored inline, and copies of a long one share its allocation.
    Text(SmolStr),
    Real(f32),
    Date(Date),
    Time(Time),
    Timestamp(Timestamp),
    TimestampTz(TimestampTz),
    Interval(Interval),
    Uuid([u8; 16]),
    Numeric(Numeric),
    Bytes(Arc<[u8]>),
    /// Valid JSON, as it was written.
    Json(Arc<str>),
    Jsonb(Arc<Jsonb>),
    Enum(Arc<Label>),
    /// One dimension, counted from 1.
    Array(Array),
    Record(Arc<Record>),
    Special(Arc<Special>),
}

const _: () = assert!(size_of::<Value>() == 24, "larger values would slow down every query");

/// An output column.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Column {
    /// The name or alias.
    pub name: String,
    /// `None` if all values are untyped NULLs.
    pub datatype: Option<DataType>,
}

/// Three times as fast as the derived method. That one writes the copy to the stack and reads it back in larger pieces, so
/// the processor cannot forward the stores to the loads, and waits.
impl Clone for Value {
    #[inline]
    fn clone(&self) -> Self {
        match self {
            Self::Integer(n) => Self::Integer(*n),
            other => other.clone_other(),
        }
    }
}

/// Identity, for tests and histories: NULL equals NULL, and NaN equals NaN. SQL's `=` is [`Value::compare`].
impl PartialEq for Value {
    fn eq(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::Null, Self::Null) => true,
            (Self::Boolean(a), Self::Boolean(b)) => a == b,
            (Self::Integer(a), Self::Integer(b)) => a == b,
            (Self::Float(a), Self::Float(b)) => a.total_cmp(b).is_eq(),
            (Self::Text(a), Self::Text(b)) => a == b,
            (Self::Null | Self::Boolean(_) | Self::Integer(_) | Self::Float(_) | Self::Text(_), _) => false,
            // The elements 7 and 7.0 compare and print alike, but divide differently.
            (Self::Array(_), Self::Array(_)) | (Self::Record(_), Self::Record(_)) => self.parts() == other.parts(),
            // 1.0 and 1.00 are equal, but not identical.
            (a, b) => a.compare(b) == Some(Ordering::Equal) && a.to_string() == b.to_string(),
        }
    }
}

impl Value {
    /// A float as the result of an operation. All NaNs become the same one: their bits depend on the processor and
    /// the compiler, but replicas must not differ.
    pub fn float(x: f64) -> Self {
        Self::Float(one_nan(x))
    }

    /// A copy of any value. It is not inlined, because the compiler would then write the copy to the stack first.
    #[inline(never)]
    fn clone_other(&self) -> Self {
        match self {
            Self::Null => Self::Null,
            Self::Boolean(b) => Self::Boolean(*b),
            Self::Integer(n) => Self::Integer(*n),
            Self::Float(x) => Self::Float(*x),
            Self::Text(text) => Self::Text(text.clone()),
            Self::Real(value) => Self::Real(*value),
            Self::Date(value) => Self::Date(*value),
            Self::Time(value) => Self::Time(*value),
            Self::Timestamp(value) => Self::Timestamp(*value),
            Self::TimestampTz(value) => Self::TimestampTz(*value),
            Self::Interval(value) => Self::Interval(*value),
            Self::Uuid(value) => Self::Uuid(*value),
            Self::Numeric(value) => Self::Numeric(value.clone()),
            Self::Bytes(value) => Self::Bytes(value.clone()),
            Self::Json(value) => Self::Json(value.clone()),
            Self::Jsonb(value) => Self::Jsonb(value.clone()),
            Self::Enum(value) => Self::Enum(value.clone()),
            Self::Array(value) => Self::Array(value.clone()),
            Self::Record(value) => Self::Record(value.clone()),
            Self::Special(value) => Self::Special(value.clone()),
        }
    }

    /// Yields `count` NULLs, as placeholders. Unlike `vec![NULL; count]`, this clones nothing.
    pub(crate) fn nulls(count: usize) -> impl Iterator<Item = Self> {
        std::iter::repeat_with(|| Self::Null).take(count)
    }

    /// Like an assignment. That would have to drop the old value; the compiler then builds the new one in pieces and copies
    /// it as a whole, and the processor stalls on that copy until the pieces are written.
    #[inline]
    pub(crate) fn set_integer(&mut self, n: i64) {
        self.set_with(|| Self::Integer(n));
    }

    /// Like an assignment, without a call to drop NULL or an integer.
    #[inline]
    pub(crate) fn set_with(&mut self, new: impl FnOnce() -> Self) {
        if !matches!(self, Self::Null | Self::Integer(_)) {
            *self = Self::Null;
        }
        std::mem::forget(std::mem::replace(self, new()));
    }

    /// Like `clone_from`, and as fast as [`Value::set_integer`] for an integer.
    #[inline]
    pub(crate) fn set(&mut self, other: &Self) {
        match other {
            Self::Integer(n) => self.set_integer(*n),
            other => self.set_with(|| other.clone()),
        }
    }

    /// Moves the value out, and leaves NULL.
    pub(crate) fn take(&mut self) -> Self {
        std::mem::replace(self, Self::Null)
    }

    /// How many bytes the value has outside of itself, roughly.
    #[inline]
    pub(crate) fn heap_size(&self) -> usize {
        match self {
            Self::Null | Self::Boolean(_) | Self::Integer(_) | Self::Float(_) => 0,
            Self::Text(text) => text.len(),
            other => composite::heap_size(other),
        }
    }

    /// About how many bytes a function has to look at. Unlike [`Value::heap_size`] it takes constant time, because it
    /// counts one byte for each part of a value, whatever the part holds.
    #[inline]
    pub(crate) fn shallow_size(&self) -> usize {
        match self {
            Self::Null | Self::Boolean(_) | Self::Integer(_) | Self::Float(_) => 0,
            Self::Text(text) => text.len(),
            other => composite::shallow_size(other),
        }
    }

    /// The widest type that has this value. Returns `None` for NULL.
    #[inline]
    pub fn datatype(&self) -> Option<DataType> {
        match self {
            Self::Integer(_) => Some(DataType::Integer),
            Self::Text(_) => Some(DataType::Text),
            Self::Null => None,
            other => other.any_datatype(),
        }
    }

    fn any_datatype(&self) -> Option<DataType> {
        match self {
            Self::Null => None,
            Self::Boolean(_) => Some(DataType::Boolean),
            Self::Integer(_) => Some(DataType::Integer),
            Self::Float(_) => Some(DataType::Float),
            Self::Text(_) => Some(DataType::Text),
            Self::Real(_) => Some(DataType::Real),
            Self::Date(_) => Some(DataType::Date),
            Self::Time(_) => Some(DataType::Time),
            Self::Timestamp(_) => Some(DataType::Timestamp),
            Self::TimestampTz(_) => Some(DataType::TimestampTz),
            Self::Interval(_) => Some(DataType::Interval),
            Self::Uuid(_) => Some(DataType::Uuid),
            Self::Numeric(_) => Some(DataType::Numeric),
            Self::Bytes(_) => Some(DataType::Bytes),
            Self::Json(_) => Some(DataType::Json),
            Self::Jsonb(_) => Some(DataType::Jsonb),
            Self::Record(_) => Some(DataType::Record),
            Self::Special(value) => Some(value.datatype()),
            Self::Enum(label) => Some(DataType::Enum(label.of)),
            Self::Array(values) => values.iter().find_map(Self::datatype).unwrap_or(DataType::Text).array(),
        }
    }

    /// Compares as SQL does. Returns `None` if either side is NULL, or if the types do not compare. Integers and
    /// floats are compared exactly. As in PostgreSQL, NaN equals NaN, and is greater than all other numbers.
    pub fn compare(&self, other: &Self) -> Option<Ordering> {
        match (self, other) {
            (Self::Boolean(a), Self::Boolean(b)) => Some(a.cmp(b)),
            (Self::Integer(a), Self::Integer(b)) => Some(a.cmp(b)),
            (Self::Float(a), Self::Float(b)) => Some(a.partial_cmp(b).unwrap_or_else(|| a.is_nan().cmp(&b.is_nan()))),
            (Self::Integer(a), Self::Float(b)) => Some(compare_integer_float(*a, *b)),
            (Self::Float(a), Self::Integer(b)) => Some(compare_integer_float(*b, *a).reverse()),
            (Self::Text(a), Self::Text(b)) => Some(a.cmp(b)),
            _ => self.compare_other(other),
        }
    }

    /// Apart from [`Value::compare`], so that the common cases stay small enough to inline.
    #[inline(never)]
    fn compare_other(&self, other: &Self) -> Option<Ordering> {
        Some(match (self, other) {
            (Self::Real(a), Self::Real(b)) => a.partial_cmp(b).unwrap_or_else(|| a.is_nan().cmp(&b.is_nan())),
            (Self::Date(a), Self::Date(b)) => a.cmp(b),
            (Self::Time(a), Self::Time(b)) => a.cmp(b),
            (Self::Timestamp(a), Self::Timestamp(b)) => a.cmp(b),
            (Self::TimestampTz(a), Self::TimestampTz(b)) => a.cmp(b),
            (Self::Interval(a), Self::Interval(b)) => a.cmp(b),
            (Self::Uuid(a), Self::Uuid(b)) => a.cmp(b),
            (Self::Numeric(a), Self::Numeric(b)) => a.cmp(b),
            (Self::Bytes(a), Self::Bytes(b)) => a.cmp(b),
            (Self::Json(a), Self::Json(b)) => a.cmp(b),
            (Self::Jsonb(a), Self::Jsonb(b)) => a.cmp(b),
            (Self::Enum(a), Self::Enum(b)) => a.order.total_cmp(&b.order),
            (Self::Array(a), Self::Array(b)) => composite::compare(a, b)?,
            (Self::Record(a), Self::Record(b)) => composite::compare(&a.values, &b.values)?,
            (Self::Special(a), Self::Special(b)) => a.compare(b)?,
            // A field of CHAR is a text in the whole row of a table, and padded in the variable of a routine.
            (Self::Text(a), Self::Special(b)) => Special::Padded(a.clone()).compare(b)?,
            (Self::Special(a), Self::Text(b)) => a.compare(&Special::Padded(b.clone()))?,
            _ => return None,
        })
    }

    /// The order of ORDER BY for two values of one type that are not NULL. It agrees with [`Value::compare`].
    pub fn sort_order(&self, other: &Self) -> Ordering {
        self.compare(other).unwrap_or(Ordering::Equal)
    }
}

/// Replaces any NaN by a single one. This works on the bits, because compilers treat all NaNs as equivalent: `if
/// x.is_nan() { f64::NAN } else { x }` is optimized to `x`, which keeps the sign bit from the processor.
pub(crate) fn one_nan(x: f64) -> f64 {
    const INFINITY: u64 = 0x7ff << 52;
    const NAN: u64 = 0x7ff8 << 48;
    let bits = x.to_bits();
    // Without the sign bit, only NaNs are above infinity.
    f64::from_bits(if bits & !(1 << 63) > INFINITY { NAN } else { bits })
}

/// Compares by value. Converting the integer to a float would round it.
fn compare_integer_float(a: i64, b: f64) -> Ordering {
    if b.is_nan() || b >= 9_223_372_036_854_775_808.0 {
        Ordering::Less
    } else if b < -9_223_372_036_854_775_808.0 {
        Ordering::Greater
    } else {
        let whole = b.trunc();
        // The integer parts are equal, so the fraction decides. Adding 0.0 turns -0.0 into 0.0.
        a.cmp(&(whole as i64)).then_with(|| 0.0f64.total_cmp(&((b - whole) + 0.0)))
    }
}

/// Formats values as PostgreSQL does.
impl fmt::Display for Value {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Null => f.write_str("NULL"),
            Self::Boolean(true) => f.write_str("t"),
            Self::Boolean(false) => f.write_str("f"),
            Self::Integer(n) => write!(f, "{n}"),
            Self::Float(x) if x.is_nan() => f.write_str("NaN"),
            Self::Float(x) if x.is_infinite() => f.write_str(if *x > 0.0 { "Infinity" } else { "-Infinity" }),
            Self::Float(x) => float::write(*x, f),
            Self::Text(text) => f.write_str(text),
            Self::Real(x) if !x.is_finite() => Self::Float((*x).into()).fmt(f),
            Self::Real(x) => float::write(*x, f),
            Self::Date(value) => write!(f, "{value}"),
            Self::Time(value) => write!(f, "{value}"),
            Self::Timestamp(value) => write!(f, "{value}"),
            Self::TimestampTz(value) => write!(f, "{value}"),
            Self::Interval(value) => write!(f, "{value}"),
            Self::Numeric(value) => write!(f, "{value}"),
            Self::Json(value) => write!(f, "{value}"),
            Self::Jsonb(value) => write!(f, "{value}"),
            Self::Uuid(id) => {
                f.write_str(&[&id[..4], &id[4..6], &id[6..8], &id[8..10], &id[10..]].map(hex::encode).join("-"))
            }
            Self::Bytes(bytes) => write!(f, "\\x{}", hex::encode(bytes)),
            Self::Enum(label) => f.write_str(&label.name),
            Self::Array(values) => composite::write_array(values, f),
            Self::Record(record) => record.fmt(f),
            Self::Special(value) => value.fmt(f),
        }
    }
}

macro_rules! from {
    ($($content:ty => $variant:ident),*) => {
        $(impl From<$content> for Value {
            fn from(content: $content) -> Self {
                Self::$variant(content.into())
            }
        })*
    };
}

from!(Numeric => Numeric, Date => Date, Time => Time, Timestamp => Timestamp, TimestampTz => TimestampTz);
from!(Interval => Interval, Vec<u8> => Bytes, Vec<Value> => Array, Special => Special);

impl<T: Into<Self>> From<Option<T>> for Value {
    fn from(value: Option<T>) -> Self {
        value.map_or(Self::Null, Into::into)
    }
}

impl From<i64> for Value {
    fn from(n: i64) -> Self {
        Self::Integer(n)
    }
}

impl From<f64> for Value {
    fn from(x: f64) -> Self {
        Self::Float(one_nan(x))
    }
}

impl From<String> for Value {
    fn from(text: String) -> Self {
        Self::Text(text.into())
    }
}

impl From<&str> for Value {
    fn from(text: &str) -> Self {
        Self::Text(text.into())
    }
}

impl From<bool> for Value {
    fn from(b: bool) -> Self {
        Self::Boolean(b)
    }
}
