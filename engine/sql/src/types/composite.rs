//! Arrays, row values and the labels of enums, with their notation as text.

use std::cmp::Ordering;
use std::fmt::{self, Write as _};

use serde::{Deserialize, Serialize};

use super::{Array, Value};
use crate::error::{Error, SqlState};

/// A value of an enum. It has all that comparisons and output need, so these do not read the catalog.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Label {
    /// The number of its type.
    pub of: u32,
    /// A label that is added between two others gets the mean of theirs.
    pub order: f64,
    pub name: String,
}

/// A row value.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Record {
    /// The names of the fields, if the row comes from a table or a query.
    pub names: Option<Array>,
    pub values: Vec<Value>,
}

impl Record {
    pub fn name(&self, position: usize) -> String {
        let name = self.names.as_ref().and_then(|names| names.get(position));
        name.map_or_else(|| format!("f{}", position + 1), ToString::to_string)
    }
}

impl fmt::Display for Record {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write_list(&self.values, ['(', ')'], "", '"', f)
    }
}

pub(super) fn write_array(values: &[Value], f: &mut fmt::Formatter<'_>) -> fmt::Result {
    write_list(values, ['{', '}'], "NULL", '\\', f)
}

/// `escape` comes before a double quote within a value.
fn write_list(values: &[Value], ends: [char; 2], null: &str, escape: char, f: &mut fmt::Formatter<'_>) -> fmt::Result {
    let is_special = |c: char| matches!(c, '"' | '\\' | ',') || ends.contains(&c) || c.is_ascii_whitespace();
    f.write_char(ends[0])?;
    for (position, value) in values.iter().enumerate() {
        f.write_str(if position == 0 { "" } else { "," })?;
        let text = value.to_string();
        if matches!(value, Value::Null) {
            f.write_str(null)?;
        } else if text.is_empty() || text.contains(is_special) || text.eq_ignore_ascii_case(null) {
            write!(f, "\"{}\"", text.replace('\\', "\\\\").replace('"', &format!("{escape}\"")))?;
        } else {
            f.write_str(&text)?;
        }
    }
    f.write_char(ends[1])
}

/// Splits the text of an array into its elements, as texts and NULLs.
pub(super) fn parse_array(array: &str) -> Result<Vec<Value>, Error> {
    let malformed = || {
        let error = Error::new(SqlState::INVALID_TEXT_REPRESENTATION, format!("{array:?} is not a valid array"));
        error.with_hint("write '{1,2}' or '{\"a b\",c}'")
    };
    let inside = array.trim().strip_prefix('{').and_then(|array| array.strip_suffix('}')).ok_or_else(malformed)?;
    let mut all = Vec::new();
    let mut chars = inside.trim_ascii().chars().peekable();
    while chars.peek().is_some() {
        // `plain` means without quotes and escapes: only then is `null` a NULL, and an empty element an error.
        let (mut text, mut within, mut plain) = (String::new(), false, true);
        // The length up to which white space belongs to the element; the rest is trimmed.
        let mut kept = 0;
        let has_next = loop {
            match chars.next() {
                None if within => return Err(malformed()),
                None => break false,
                Some(',') if !within => break true,
                Some('{' | '}') if !within => return Err(Error::unsupported("an array of arrays")),
                Some('"') => (within, plain, kept) = (!within, false, text.len()),
                Some('\\') => {
                    text.push(chars.next().ok_or_else(malformed)?);
                    (plain, kept) = (false, text.len());
                }
                Some(c) if c.is_ascii_whitespace() && !within => {
                    if !text.is_empty() {
                        text.push(c);
                    }
                }
                Some(c) => {
                    text.push(c);
                    kept = text.len();
                }
            }
        };
        text.truncate(kept);
        if plain && text.is_empty() || has_next && chars.peek().is_none() {
            return Err(malformed());
        }
        all.push((!plain || !text.eq_ignore_ascii_case("null")).then_some(text).into());
    }
    Ok(all)
}

/// Compares lists from their start. NULL equals NULL here, and is greater than all other values.
pub(super) fn compare(a: &[Value], b: &[Value]) -> Option<Ordering> {
    for (a, b) in a.iter().zip(b) {
        let order = match (a, b) {
            (Value::Null, _) | (_, Value::Null) => matches!(a, Value::Null).cmp(&matches!(b, Value::Null)),
            _ => a.compare(b)?,
        };
        if order.is_ne() {
            return Some(order);
        }
    }
    Some(a.len().cmp(&b.len()))
}

pub(super) fn heap_size(value: &Value) -> usize {
    match value {
        Value::Numeric(number) => number.heap_size(),
        Value::Bytes(bytes) => bytes.len(),
        Value::Json(text) => text.len(),
        Value::Jsonb(json) => json.heap_size(),
        Value::Special(value) => value.heap_size(),
        Value::Enum(label) => label.name.len(),
        Value::Array(values) => values.heap_size(),
        other => other.parts().iter().map(|part| size_of::<Value>() + part.heap_size()).sum(),
    }
}

pub(super) fn shallow_size(value: &Value) -> usize {
    match value {
        Value::Jsonb(json) => match &**json {
            super::Jsonb::Array(elements) => elements.len(),
            super::Jsonb::Object(members) => members.len(),
            scalar => scalar.heap_size(),
        },
        Value::Special(special) => match &**special {
            super::Special::TsVector(vector) => vector.lexemes().len(),
            super::Special::TsQuery(query) => query.nodes().len(),
            flat => flat.heap_size(),
        },
        Value::Array(_) | Value::Record(_) => value.parts().len(),
        flat => heap_size(flat),
    }
}

impl Value {
    /// The elements of an array, or the fields of a row value. Other values have none.
    pub fn parts(&self) -> &[Self] {
        match self {
            Self::Array(values) => values,
            Self::Record(record) => &record.values,
            _ => &[],
        }
    }
}
