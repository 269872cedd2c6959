//! SQL values and their types.

use std::cmp::Ordering;
use std::fmt;

use serde::{Deserialize, Serialize};
pub use smol_str::SmolStr;

use super::error::{Error, SqlState};
use super::functions;

#[derive(Debug, Serialize, Deserialize)]
pub enum Value {
    /// Unknown or absent. It fits every type.
    Null,
    Boolean(bool),
    Integer(i64),
    Float(f64),
    /// UTF-8. Short texts are stored inline, and copies of a long one share its allocation.
    Text(SmolStr),
}

/// The type of a column or an expression.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum DataType {
    Boolean,
    /// 64 bits, signed.
    Integer,
    /// IEEE 754, 64 bits.
    Float,
    Text,
    /// An array, as a text in PostgreSQL's notation: `{1,2}`. No column of a table has this type.
    Array(Element),
}

/// The type of the elements of an array.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Element {
    Boolean,
    Integer,
    Float,
    Text,
}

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
            _ => false,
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
        if let Self::Text(_) = self {
            *self = Self::Null;
        }
        std::mem::forget(std::mem::replace(self, Self::Integer(n)));
    }

    /// Moves the value out, and leaves NULL.
    pub(crate) fn take(&mut self) -> Self {
        std::mem::replace(self, Self::Null)
    }

    /// Returns `None` for NULL.
    pub fn datatype(&self) -> Option<DataType> {
        match self {
            Self::Null => None,
            Self::Boolean(_) => Some(DataType::Boolean),
            Self::Integer(_) => Some(DataType::Integer),
            Self::Float(_) => Some(DataType::Float),
            Self::Text(_) => Some(DataType::Text),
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
            _ => None,
        }
    }

    /// The order of ORDER BY for two values of one type that are not NULL. It agrees with [`Value::compare`].
    pub fn sort_order(&self, other: &Self) -> Ordering {
        self.compare(other).unwrap_or(Ordering::Equal)
    }

    /// Converts to another type, as CAST does.
    pub fn cast(self, to: DataType) -> Result<Self, Error> {
        let out_of_range = |x: &dyn fmt::Display| {
            Error::new(SqlState::NUMERIC_OUT_OF_RANGE, format!("{x} is out of the range of INTEGER"))
        };
        Ok(match (self, to) {
            (Self::Null, _) => Self::Null,
            (value, to) if value.datatype() == Some(to) => value,
            (Self::Integer(n), DataType::Float) => Self::Float(n as f64),
            (Self::Integer(n), DataType::Boolean) => Self::Boolean(n != 0),
            (Self::Boolean(b), DataType::Integer) => Self::Integer(b.into()),
            (Self::Float(x), DataType::Integer) => {
                // As in PostgreSQL, halves are rounded to the even neighbor.
                let rounded = x.round_ties_even();
                // 2^63 is the first float above the range. -2^63 is within it.
                if (-9_223_372_036_854_775_808.0..9_223_372_036_854_775_808.0).contains(&rounded) {
                    Self::Integer(rounded as i64)
                } else {
                    return Err(out_of_range(&Self::Float(x)));
                }
            }
            (Self::Text(text), DataType::Integer) => {
                use std::num::IntErrorKind::{NegOverflow, PosOverflow};
                // A number that is too large gets another error than a text that is no number.
                if text.trim().parse::<i64>().is_err_and(|error| matches!(error.kind(), NegOverflow | PosOverflow)) {
                    return Err(out_of_range(&text));
                }
                Self::Integer(parse(&text, to, |text| text.parse().ok())?)
            }
            (Self::Text(text), DataType::Float) => Self::float(parse(&text, to, |text| text.parse().ok())?),
            (Self::Text(text), DataType::Boolean) => {
                // As in PostgreSQL, unique prefixes are accepted.
                Self::Boolean(parse(&text, to, |text| match text.to_ascii_lowercase().as_str() {
                    "t" | "tr" | "tru" | "true" | "y" | "ye" | "yes" | "on" | "1" => Some(true),
                    "f" | "fa" | "fal" | "fals" | "false" | "n" | "no" | "of" | "off" | "0" => Some(false),
                    _ => None,
                })?)
            }
            (value, DataType::Text) => match value {
                Self::Boolean(b) => if b { "true" } else { "false" }.into(),
                value => value.to_string().into(),
            },
            (value @ (Self::Float(_) | Self::Boolean(_)), to) | (value @ Self::Integer(_), to @ DataType::Array(_)) => {
                return Err(Error::new(SqlState::DATATYPE_MISMATCH, format!("cannot cast {value} to {to}")));
            }
            (Self::Text(text), DataType::Array(element)) => functions::array(&text, element.into())?,
            (value, to) => unreachable!("{value} is of type {to}"),
        })
    }
}

/// Replaces any NaN by a single one. This works on the bits, because compilers treat all NaNs as equivalent: `if
/// x.is_nan() { f64::NAN } else { x }` is optimized to `x`, which keeps the sign bit from the processor.
pub(in crate::sql) fn one_nan(x: f64) -> f64 {
    const INFINITY: u64 = 0x7ff << 52;
    const NAN: u64 = 0x7ff8 << 48;
    let bits = x.to_bits();
    // Without the sign bit, only NaNs are above infinity.
    f64::from_bits(if bits & !(1 << 63) > INFINITY { NAN } else { bits })
}

fn parse<T>(text: &str, to: DataType, parse: impl Fn(&str) -> Option<T>) -> Result<T, Error> {
    parse(text.trim()).ok_or_else(|| {
        Error::new(SqlState::INVALID_TEXT_REPRESENTATION, format!("{text:?} is not a value of type {to}"))
    })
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
            // Very small and very large numbers have an exponent of at least two digits.
            Self::Float(x) if *x != 0.0 && !(1e-4..1e15).contains(&x.abs()) => {
                let text = format!("{x:e}");
                let (mantissa, exponent) = text.split_once('e').unwrap_or((&text, "0"));
                let (sign, digits) = exponent.strip_prefix('-').map_or(("+", exponent), |digits| ("-", digits));
                write!(f, "{mantissa}e{sign}{digits:0>2}")
            }
            Self::Float(x) => write!(f, "{x}"),
            Self::Text(text) => f.write_str(text),
        }
    }
}

impl fmt::Display for DataType {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Boolean => "BOOLEAN",
            Self::Integer => "INTEGER",
            Self::Float => "FLOAT",
            Self::Text => "TEXT",
            Self::Array(element) => return write!(f, "{}[]", Self::from(*element)),
        })
    }
}

impl DataType {
    /// The type of arrays of this type; `None` if it is one already.
    pub fn array(self) -> Option<Self> {
        Some(Self::Array(match self {
            Self::Boolean => Element::Boolean,
            Self::Integer => Element::Integer,
            Self::Float => Element::Float,
            Self::Text => Element::Text,
            Self::Array(_) => return None,
        }))
    }
}

impl From<Element> for DataType {
    fn from(element: Element) -> Self {
        match element {
            Element::Boolean => Self::Boolean,
            Element::Integer => Self::Integer,
            Element::Float => Self::Float,
            Element::Text => Self::Text,
        }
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
