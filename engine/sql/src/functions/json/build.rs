//! Makes JSON from SQL values.
//!
//! Each function writes a text with the spacing of its PostgreSQL counterpart. A `jsonb` is parsed from that text, so
//! both types share one conversion.

use std::borrow::Borrow;
use std::fmt::{Display, Write};

use super::bad_argument;
use crate::error::{Error, SqlState};
use crate::functions::{check_length, mismatch};
use crate::types::json::{Quoted, validate};
use crate::types::{Jsonb, Value};

pub(super) fn convert(value: &Value, pretty: bool) -> Result<Output, Error> {
    Output::of(|out| out.value(value, pretty))
}

pub(super) fn row(row: &Value, pretty: bool) -> Result<Output, Error> {
    if !matches!(row, Value::Record(_)) {
        return Err(Error::new(SqlState::UNDEFINED_FUNCTION, "row_to_json takes a row").with_hint("use to_json"));
    }
    convert(row, pretty)
}

pub(super) fn elements(values: &[Value], pretty: bool) -> Result<Output, Error> {
    Output::of(|out| out.array(values, pretty))
}

pub(super) fn array(values: &[&Value]) -> Result<Output, Error> {
    Output::of(|out| out.list(["[", ", ", "]"], values, |out, value| out.value(value, false)))
}

/// An object of keys and values that alternate.
pub(super) fn alternating(values: &[impl Borrow<Value>]) -> Result<Output, Error> {
    let (pairs, []) = values.as_chunks() else {
        return Err(bad_argument("a JSON object takes keys and values in pairs, but the last value is missing"));
    };
    Output::of(|out| out.list(["{", ", ", "}"], pairs, |out, [key, value]| out.member(key.borrow(), value.borrow())))
}

pub(super) fn zipped(keys: &[Value], values: &[Value]) -> Result<Output, Error> {
    if keys.len() != values.len() {
        return Err(bad_argument("a JSON object takes as many keys as values"));
    }
    Output::of(|out| out.list(["{", ", ", "}"], keys.iter().zip(values), |out, (key, value)| out.member(key, value)))
}

pub(super) fn aggregate(values: &Value) -> Result<Option<Output>, Error> {
    collected(["[", ", ", "]"], values, |out, value| {
        if out.0 != "[" && matches!(value, Value::Array(_) | Value::Record(_)) {
            out.push("\n ")?;
        }
        out.value(value, false)
    })
}

pub(super) fn aggregate_pairs(pairs: &Value) -> Result<Option<Output>, Error> {
    collected(["{ ", ", ", " }"], pairs, |out, pair| match pair {
        Value::Record(pair) if pair.values.len() == 2 => out.member(&pair.values[0], &pair.values[1]),
        _ => Err(mismatch("json_object_agg", &[pair])),
    })
}

/// Lists the values of an aggregate. Returns `None` if there are none.
fn collected(
    marks: [&str; 3],
    values: &Value,
    write: impl Fn(&mut Output, &Value) -> Result<(), Error>,
) -> Result<Option<Output>, Error> {
    match values {
        Value::Array(values) if !values.is_empty() => Output::of(|out| out.list(marks, values.iter(), write)).map(Some),
        _ => Ok(None),
    }
}

/// JSON text whose depth is not checked yet.
pub(super) struct Output(String);

impl Output {
    pub(super) fn json(self) -> Result<Value, Error> {
        validate(&self.0)?;
        Ok(Value::Json(self.0.into()))
    }

    pub(super) fn jsonb(self) -> Result<Jsonb, Error> {
        Jsonb::parse(&self.0)
    }

    fn of(write: impl FnOnce(&mut Self) -> Result<(), Error>) -> Result<Self, Error> {
        let mut out = Self(String::new());
        write(&mut out)?;
        Ok(out)
    }

    fn push(&mut self, text: impl Display) -> Result<(), Error> {
        let _ = write!(self.0, "{text}");
        check_length(self.0.len())
    }

    fn list<T>(
        &mut self,
        [open, separator, close]: [&str; 3],
        items: impl IntoIterator<Item = T>,
        write: impl Fn(&mut Self, T) -> Result<(), Error>,
    ) -> Result<(), Error> {
        self.0.push_str(open);
        for (nth, item) in items.into_iter().enumerate() {
            self.0.push_str(if nth == 0 { "" } else { separator });
            write(self, item)?;
        }
        self.push(close)
    }

    fn array(&mut self, values: &[Value], pretty: bool) -> Result<(), Error> {
        self.list(["[", comma(pretty), "]"], values, |out, value| out.value(value, false))
    }

    fn member(&mut self, key: &Value, value: &Value) -> Result<(), Error> {
        match key {
            Value::Null => return Err(bad_argument("a key in a JSON object cannot be NULL")),
            Value::Array(_) | Value::Record(_) | Value::Json(_) | Value::Jsonb(_) => {
                let error = bad_argument("a key in a JSON object cannot be an array, a row or JSON");
                return Err(error.with_hint("cast it to text"));
            }
            _ => self.string(key)?,
        }
        self.0.push_str(" : ");
        self.value(value, false)
    }

    fn value(&mut self, value: &Value, pretty: bool) -> Result<(), Error> {
        match value {
            Value::Null => self.push("null"),
            Value::Boolean(truth) => self.push(truth),
            Value::Integer(_) | Value::Json(_) | Value::Jsonb(_) => self.push(value),
            Value::Float(_) | Value::Real(_) | Value::Numeric(_) => {
                // JSON has no number for infinity and NaN.
                let text = value.to_string();
                if text.ends_with(char::is_alphabetic) { self.push(Quoted(&text)) } else { self.push(text) }
            }
            Value::Array(values) => self.array(values, pretty),
            Value::Record(record) => {
                self.list(["{", comma(pretty), "}"], record.values.iter().enumerate(), |out, (position, value)| {
                    out.push(format_args!("{}:", Quoted(&record.name(position))))?;
                    out.value(value, false)
                })
            }
            _ => self.string(value),
        }
    }

    fn string(&mut self, value: &Value) -> Result<(), Error> {
        match value {
            Value::Text(text) => self.push(Quoted(text)),
            Value::Boolean(truth) => self.push(format_args!("\"{truth}\"")),
            Value::Timestamp(_) | Value::TimestampTz(_) => self.push(Quoted(&iso(&value.to_string()))),
            _ => self.push(Quoted(&value.to_string())),
        }
    }
}

fn comma(pretty: bool) -> &'static str {
    if pretty { ",\n " } else { "," }
}

/// Converts a timestamp to ISO 8601: a `T` precedes the time, and an offset has minutes.
fn iso(timestamp: &str) -> String {
    let Some((date, rest)) = timestamp.split_once(' ') else { return timestamp.into() };
    let (time, era) = rest.split_at(rest.find(' ').unwrap_or(rest.len()));
    let whole_hours = time.split_once(['+', '-']).is_some_and(|(_, offset)| !offset.contains(':'));
    format!("{date}T{time}{}{era}", if whole_hours { ":00" } else { "" })
}

#[cfg(test)]
mod tests {
    use super::iso;

    #[test]
    fn timestamps_get_the_iso_form() {
        assert_eq!(iso("2024-02-29 10:00:00.5"), "2024-02-29T10:00:00.5");
        assert_eq!(iso("2024-02-29 10:00:00+05:30"), "2024-02-29T10:00:00+05:30");
        assert_eq!(iso("0044-03-15 10:00:00-08 BC"), "0044-03-15T10:00:00-08:00 BC");
        assert_eq!(iso("-infinity"), "-infinity");
    }
}
