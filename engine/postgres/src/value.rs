//! Converts parameters and rows between the engine and the protocol.
//!
//! A parameter whose type the client has not declared reaches the engine as a text, which takes on the type that the
//! statement needs. So a statement runs with the same types as it was described with.

use std::borrow::Cow;

use bytes::BytesMut;
use engine::sql::SqlState;
use engine::sql::types::{Column, DataType, Style, TimestampTz, Value, Zone};

use crate::binary;
use crate::failure::Failure;
use crate::message::{Backend, ColumnDescription, Row};
use crate::report::Report;

/// The type of a parameter.
#[derive(Clone, Copy, Default)]
pub struct Parameter {
    /// 0 while it is not known.
    pub oid: u32,
    /// Whether the client has chosen the type, and not the statement.
    pub is_declared: bool,
}

/// How the values of a row or of a list of parameters are sent.
#[derive(Clone, Default)]
pub struct Formats {
    /// 0 is text, 1 is binary. The protocol allows one code for all values, and none for text.
    pub codes: Vec<i16>,
    /// The types that the client was told for the statement.
    pub described: Vec<Option<DataType>>,
}

/// A column of nothing but NULLs counts as text.
pub fn oid_of(datatype: Option<DataType>) -> u32 {
    datatype.unwrap_or(DataType::Text).oid()
}

pub fn text(bytes: &[u8]) -> Result<Value, Report> {
    let text = std::str::from_utf8(bytes).ok().filter(|text| !text.contains('\0'));
    text.map(Value::from).ok_or_else(|| {
        Report::error(SqlState::CHARACTER_NOT_IN_REPERTOIRE, "a parameter is not valid UTF-8, or contains a zero byte")
    })
}

impl Parameter {
    /// The type that the engine gets; `None` is a text that adapts.
    pub(crate) fn datatype(self) -> Option<DataType> {
        let adapts = |of: DataType| {
            of == DataType::Text
                || matches!(of.element(), DataType::Char(_) | DataType::Padded | DataType::Enum(_) | DataType::Record)
        };
        DataType::of_oid(self.oid).filter(|&datatype| self.is_declared && !adapts(datatype))
    }

    /// A value that stands for the type.
    pub fn sample(self) -> Value {
        let Some(datatype) = self.datatype() else { return Value::Null };
        let text = match datatype.element() {
            DataType::Date | DataType::Timestamp | DataType::TimestampTz => "2000-01-01",
            DataType::Time | DataType::TimeTz | DataType::Interval => "00:00",
            DataType::Inet => "::",
            DataType::Uuid => &"0".repeat(32),
            _ => "0",
        };
        let value = Value::from(text).cast(datatype.element()).expect("the text fits the type");
        if datatype.is_array() { vec![value].into() } else { value }
    }

    pub fn decode(self, is_binary: bool, bytes: &[u8]) -> Result<Value, Failure> {
        let value = match self.datatype() {
            _ if is_binary => binary::read(self.oid, bytes)?,
            None => text(bytes)?,
            Some(datatype) => {
                let text = text(bytes)?;
                if needs_session(&text, datatype)? { text } else { text.checked_cast(datatype)? }
            }
        };
        let keeps_type = match &value {
            Value::Text(_) | Value::Bytes(_) => true,
            // Only its elements tell the type of an array.
            Value::Array(values) if values.iter().all(|value| *value == Value::Null) => false,
            _ => self.datatype().is_some(),
        };
        Ok(if keeps_type { value } else { value.to_string().into() })
    }
}

/// Whether the meaning of a text depends on the time zone, the style of intervals or the clock, which only the node knows.
fn needs_session(text: &Value, datatype: DataType) -> Result<bool, Failure> {
    Ok(match (text, datatype) {
        (Value::Text(text), DataType::TimestampTz) => {
            let [utc, other] =
                [Zone::parse("UTC")?, Zone::parse("UTC+1")?].map(|zone| TimestampTz::parse(text, &zone).ok());
            utc.is_none() || utc != other
        }
        (Value::Text(text), _) if datatype.element() == DataType::Interval => {
            text.trim_start_matches([' ', '@']).starts_with('-') || datatype.is_array() && text.contains('-')
        }
        (_, DataType::Date | DataType::Time | DataType::Timestamp) => text.clone().cast(datatype).is_err(),
        _ => matches!(datatype.element(), DataType::TimestampTz | DataType::TimeTz),
    })
}

impl Formats {
    /// One format for all values.
    pub fn all(is_binary: bool) -> Self {
        Self { codes: vec![is_binary.into()], described: Vec::new() }
    }

    pub fn is_binary(&self, position: usize) -> bool {
        self.codes.get(if self.codes.len() == 1 { 0 } else { position }).is_some_and(|&code| code != 0)
    }

    /// A NULL has no type, so with such a parameter a result can be a narrower number than the client was told.
    fn datatype(&self, position: usize, column: &Column) -> DataType {
        let own = column.datatype.unwrap_or(DataType::Text);
        let told = self.described.get(position).copied().flatten();
        told.filter(|told| told.element().is_number() && self.is_binary(position)).unwrap_or(own)
    }

    pub fn describe(&self, columns: &[Column]) -> Backend {
        let described = columns.iter().enumerate().map(|(position, column)| {
            let (name, datatype) = (column.name.replace('\0', ""), self.datatype(position, column));
            ColumnDescription {
                name,
                oid: datatype.oid(),
                length: datatype.length(),
                is_binary: self.is_binary(position),
            }
        });
        Backend::RowDescription(described.collect())
    }

    /// Prepares the values of a row that are sent as texts.
    pub fn styled<'r>(&self, row: &'r [Value], style: Style) -> Cow<'r, [Value]> {
        if style == Style::default() {
            return row.into();
        }
        let styled = |(position, value): (usize, &Value)| {
            if self.is_binary(position) { value.clone() } else { style.apply(value).into_owned() }
        };
        row.iter().enumerate().map(styled).collect()
    }

    /// Writes a row of a result.
    pub fn encode(&self, columns: &[Column], row: &[Value]) -> Result<Row, Failure> {
        // Enough for most rows.
        let mut data = BytesMut::with_capacity(24 * row.len());
        for (position, (value, column)) in row.iter().zip(columns).enumerate() {
            match self.is_binary(position).then(|| self.datatype(position, column)) {
                None => binary::framed(value, &mut data, |data| binary::write_text(value, data)),
                Some(to) if to.element().is_number() => binary::write(&value.clone().cast(to)?, to, &mut data),
                Some(datatype) => binary::write(value, datatype, &mut data),
            }
        }
        Ok(Row { width: row.len() as u16, data })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_declared_parameter_keeps_its_type() {
        let time = TimestampTz::new(0).into();
        for (datatype, is_declared, is_binary, bytes, wanted) in [
            (DataType::Integer, true, false, &b" 7"[..], Value::Integer(7)),
            (DataType::Int2, true, true, &[255, 254], Value::Integer(-2)),
            (DataType::Int2, false, true, &[255, 254], "-2".into()),
            (DataType::TimestampTz, true, false, b"2000-01-01 01:00+01", time),
            (DataType::TimestampTz, true, false, b"2000-01-01", "2000-01-01".into()),
            (DataType::Date.array().unwrap(), true, false, b"{}", "{}".into()),
        ] {
            assert_eq!(Parameter { oid: datatype.oid(), is_declared }.decode(is_binary, bytes).unwrap(), wanted);
        }
    }

    #[test]
    fn every_type_has_a_sample() {
        for parameter in (0..40_000).map(|oid| Parameter { oid, is_declared: true }) {
            assert_eq!(parameter.sample() == Value::Null, parameter.datatype().is_none());
        }
    }

    #[test]
    fn wrong_parameters_are_refused() {
        for (datatype, is_binary, bytes, code) in [
            (DataType::Integer, false, &b"x"[..], "22P02"),
            (DataType::Integer, true, &[0, 0, 0, 1], "22P03"),
            (DataType::Text, false, &[255], "22021"),
            (DataType::Text, true, &[0], "22021"),
            (DataType::Record, true, &[0; 4], "0A000"),
        ] {
            let error = Parameter { oid: datatype.oid(), is_declared: true }.decode(is_binary, bytes).unwrap_err();
            let Failure::Report(report) = error else { panic!("{error:?}") };
            let fields = report.into_fields("ERROR").0;
            assert!(fields.contains(&(b'C', code.into())), "{fields:?}");
        }
    }

    #[test]
    fn rows_are_written_in_both_formats_with_the_described_types() {
        let column = |datatype| Column { name: "c".into(), datatype: Some(datatype) };
        let columns = [DataType::Boolean, DataType::Int4, DataType::Float, DataType::Text].map(column);
        let row = [Value::Boolean(true), Value::Integer(1), Value::Null, Value::from("ä")];
        let text = Formats::default().encode(&columns, &row).unwrap();
        assert_eq!(text.data[..], *b"\0\0\0\x01t\0\0\0\x011\xff\xff\xff\xff\0\0\0\x02\xc3\xa4");
        let binary =
            Formats { codes: vec![1], described: vec![None, Some(DataType::Integer)] }.encode(&columns, &row).unwrap();
        assert_eq!(binary.data[..], *b"\0\0\0\x01\x01\0\0\0\x08\0\0\0\0\0\0\0\x01\xff\xff\xff\xff\0\0\0\x02\xc3\xa4");
    }
}
