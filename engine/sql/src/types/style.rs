//! The notations that the settings `intervalstyle` and `bytea_output` choose.
//!
//! A value has no room for its style, and `Display` writes the default one. So whatever writes a value for a session first
//! calls [`Style::apply`], which replaces the intervals and bytes in it by their texts.

use std::borrow::Cow;
use std::fmt::Write as _;
use std::sync::Arc;

use super::time::IntervalStyle;
use super::{Record, Value};

/// How a session writes values as texts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Style {
    pub(crate) intervals: IntervalStyle,
    pub(crate) bytes: BytesStyle,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum BytesStyle {
    /// `\x6869ff`
    #[default]
    Hex,
    /// `hi\377`
    Escape,
}

impl BytesStyle {
    pub fn named(name: &str) -> Option<Self> {
        match name {
            "hex" => Some(Self::Hex),
            "escape" => Some(Self::Escape),
            _ => None,
        }
    }
}

impl Style {
    /// A value whose `Display` is the text of `value` in this style. It is good for nothing else, because its type may differ.
    pub fn apply(self, value: &Value) -> Cow<'_, Value> {
        if self == Self::default() {
            return Cow::Borrowed(value);
        }
        let parts = value.parts().iter().map(|part| self.apply(part).into_owned());
        Cow::Owned(match value {
            Value::Interval(interval) => interval.text_in(self.intervals).into(),
            Value::Bytes(bytes) if self.bytes == BytesStyle::Escape => escaped(bytes).into(),
            Value::Array(_) => Value::Array(parts.collect()),
            Value::Record(record) => {
                Value::Record(Arc::new(Record { names: record.names.clone(), values: parts.collect() }))
            }
            _ => return Cow::Borrowed(value),
        })
    }
}

fn escaped(bytes: &[u8]) -> String {
    let mut text = String::with_capacity(bytes.len());
    for &byte in bytes {
        match byte {
            b'\\' => text.push_str("\\\\"),
            b' '..=b'~' => text.push(byte.into()),
            _ => write!(text, "\\{byte:03o}").expect("a string takes any text"),
        }
    }
    text
}
