//! The binary format of values in PostgreSQL's protocol. All numbers are big-endian, and times count from 2000-01-01.

mod special;

use std::fmt::Write as _;

use bytes::{Buf, BufMut, BytesMut};
use engine::sql::SqlState;
use engine::sql::types::special::{TsQuery, TsVector};
use engine::sql::types::{DataType, Date, Interval, Numeric, Time, Timestamp, TimestampTz, Value};

use crate::failure::Failure;
use crate::report::Report;
use crate::value::{oid_of, text};

/// The first byte of JSONB.
const JSONB_VERSION: u8 = 1;
/// The signs of NUMERIC, beside 0.
const NEGATIVE: u16 = 0x4000;
const NAN: u16 = 0xc000;

fn malformed() -> Report {
    Report::error(SqlState::INVALID_BINARY_REPRESENTATION, "a binary value does not have the format of its type")
}

fn all<const N: usize>(bytes: &[u8]) -> Result<[u8; N], Report> {
    bytes.try_into().map_err(|_| malformed())
}

/// Reads a value of a type. The label of an enum stays a text.
pub fn read(oid: u32, bytes: &[u8]) -> Result<Value, Failure> {
    let Some(datatype) = DataType::of_oid(oid).filter(|datatype| *datatype != DataType::Record) else {
        let message = format!("binary values of the type with OID {oid} are not supported");
        return Err(Report::error(SqlState::FEATURE_NOT_SUPPORTED, message).with_hint("send the value as text").into());
    };
    let long = |bytes| all(bytes).map(i64::from_be_bytes);
    let int = |bytes| all(bytes).map(i32::from_be_bytes);
    Ok(match datatype {
        DataType::Boolean => (all(bytes)? != [0]).into(),
        DataType::Int2 => Value::Integer(i16::from_be_bytes(all(bytes)?).into()),
        DataType::Int4 => Value::Integer(int(bytes)?.into()),
        DataType::Oid => Value::Integer(int(bytes)?.cast_unsigned().into()),
        DataType::Integer => long(bytes)?.into(),
        DataType::Real => Value::real(f32::from_be_bytes(all(bytes)?)),
        DataType::Float => f64::from_be_bytes(all(bytes)?).into(),
        DataType::Numeric => Numeric::parse(&read_numeric(bytes).ok_or_else(malformed)?)?.into(),
        DataType::Date => Date(int(bytes)?).checked()?.into(),
        DataType::Time => Time(long(bytes)?).checked()?.into(),
        DataType::Timestamp => Timestamp(long(bytes)?).checked()?.into(),
        DataType::TimestampTz => TimestampTz::new(long(bytes)?).checked()?.into(),
        DataType::Interval => {
            all::<16>(bytes)?;
            Interval { micros: long(&bytes[..8])?, days: int(&bytes[8..12])?, months: int(&bytes[12..])? }.into()
        }
        DataType::Uuid => Value::Uuid(all(bytes)?),
        DataType::Bytes => Value::Bytes(bytes.into()),
        DataType::TsVector => TsVector::new(special::read_vector(bytes).ok_or_else(malformed)?)?.into(),
        DataType::TsQuery => TsQuery::new(special::read_query(bytes).ok_or_else(malformed)?)?.into(),
        DataType::Inet => special::read_inet(bytes).ok_or_else(malformed)?.into(),
        DataType::Cidr => special::read_cidr(bytes).ok_or_else(malformed)?,
        DataType::TimeTz => special::read_timetz(bytes).ok_or_else(malformed)?,
        DataType::Ltree => {
            text(bytes.strip_prefix(&[special::LTREE_VERSION]).ok_or_else(malformed)?)?.cast(datatype)?
        }
        DataType::Json | DataType::CiText | DataType::Xml | DataType::Padded => text(bytes)?.cast(datatype)?,
        DataType::Jsonb => text(bytes.strip_prefix(&[JSONB_VERSION]).ok_or_else(malformed)?)?.cast(datatype)?,
        DataType::Text | DataType::Letter | DataType::Char(_) | DataType::Enum(_) | DataType::Record => text(bytes)?,
        DataType::Array(_) => read_array(datatype, bytes)?,
    })
}

fn read_array(datatype: DataType, mut bytes: &[u8]) -> Result<Value, Failure> {
    let int = |bytes: &mut &[u8]| bytes.try_get_i32().map_err(|_| malformed());
    let (dimensions, _has_nulls, element) = (int(&mut bytes)?, int(&mut bytes)?, int(&mut bytes)?.cast_unsigned());
    if DataType::of_oid(element) != Some(datatype.element()) {
        return Err(malformed().into());
    }
    let (count, _first) = match dimensions {
        0 => (0, 1),
        1 => (int(&mut bytes)?, int(&mut bytes)?),
        _ => {
            return Err(Report::error(
                SqlState::FEATURE_NOT_SUPPORTED,
                "an array of several dimensions is not supported",
            )
            .into());
        }
    };
    let next = |_| match usize::try_from(int(&mut bytes)?) {
        Ok(length) => read(element, bytes.split_off(..length).ok_or_else(malformed)?),
        Err(_) => Ok(Value::Null),
    };
    let values = (0..count).map(next).collect::<Result<_, _>>()?;
    all::<0>(bytes)?;
    Ok(Value::Array(values))
}

/// Returns the text of a number. Its digits have the base 10,000, and the weight is the exponent of the first one.
fn read_numeric(bytes: &[u8]) -> Option<String> {
    let (words, []) = bytes.as_chunks() else { return None };
    let words: Vec<u16> = words.iter().copied().map(u16::from_be_bytes).collect();
    let [count, weight, sign, scale, ref digits @ ..] = words[..] else { return None };
    let mut text = String::from(match sign {
        0 => "0",
        NEGATIVE => "-0",
        NAN => return Some("NaN".into()),
        _ => return None,
    });
    if digits.len() != usize::from(count) || digits.iter().any(|&digit| digit > 9_999) {
        return None;
    }
    let weight = i32::from(weight.cast_signed());
    for exponent in (-i32::from(scale.div_ceil(4))..=weight.max(0)).rev() {
        let digit = usize::try_from(weight - exponent).ok().and_then(|place| digits.get(place));
        write!(text, "{}{:04}", if exponent == -1 { "." } else { "" }, digit.unwrap_or(&0)).ok()?;
    }
    text.truncate(text.len() - usize::from(scale.wrapping_neg() % 4));
    Some(text)
}

/// Writes the length of a value, and its bytes. NULL has the length -1.
pub fn framed(value: &Value, data: &mut BytesMut, write: impl FnOnce(&mut BytesMut)) {
    let start = data.len();
    data.put_i32(-1);
    if !matches!(value, Value::Null) {
        write(data);
        let length = (data.len() - start - 4) as i32;
        data[start..start + 4].copy_from_slice(&length.to_be_bytes());
    }
}

/// Writes a value of a type, with its length.
pub fn write(value: &Value, datatype: DataType, data: &mut BytesMut) {
    framed(value, data, |data| match value {
        _ if datatype == DataType::Text => write_text(value, data),
        Value::Text(text) if datatype == DataType::Letter => data.put_u8(text.bytes().next().unwrap_or(0)),
        Value::Boolean(b) => data.put_u8((*b).into()),
        Value::Integer(n) => data.put_int(*n, datatype.length().clamp(2, 8) as usize),
        Value::Real(x) => data.put_f32(*x),
        Value::Float(x) => data.put_f64(*x),
        Value::Numeric(number) => write_numeric(number, data),
        Value::Date(Date(days)) => data.put_i32(*days),
        Value::Time(Time(micros))
        | Value::Timestamp(Timestamp(micros))
        | Value::TimestampTz(TimestampTz { micros, .. }) => data.put_i64(*micros),
        Value::Interval(Interval { months, days, micros }) => {
            data.put_i64(*micros);
            data.put_i32(*days);
            data.put_i32(*months);
        }
        Value::Uuid(id) => data.put_slice(id),
        Value::Bytes(bytes) => data.put_slice(bytes),
        Value::Jsonb(_) => {
            data.put_u8(JSONB_VERSION);
            write_text(value, data);
        }
        Value::Special(value) => special::write(value, data),
        Value::Array(values) => write_array(values, datatype.element(), data),
        Value::Record(record) => {
            data.put_i32(record.values.len() as i32);
            for field in &record.values {
                data.put_u32(oid_of(field.datatype()));
                write(field, field.datatype().unwrap_or(DataType::Text), data);
            }
        }
        Value::Null | Value::Text(_) | Value::Json(_) | Value::Enum(_) => write_text(value, data),
    });
}

pub fn write_text(value: &Value, data: &mut BytesMut) {
    match value {
        Value::Text(text) => data.put_slice(text.as_bytes()),
        Value::Integer(number) => data.put_slice(itoa::Buffer::new().format(*number).as_bytes()),
        value => write!(data, "{value}").expect("the buffer grows"),
    }
}

fn write_array(values: &[Value], element: DataType, data: &mut BytesMut) {
    data.put_i32((!values.is_empty()).into());
    data.put_i32(values.contains(&Value::Null).into());
    data.put_u32(element.oid());
    if !values.is_empty() {
        data.put_i32(values.len() as i32);
        // The number of the first element.
        data.put_i32(1);
    }
    for value in values {
        write(value, element, data);
    }
}

fn write_numeric(number: &Numeric, data: &mut BytesMut) {
    let mut decimals: Vec<u8> = number.to_string().bytes().filter(u8::is_ascii_digit).collect();
    // The point must stand between two groups of four.
    decimals.resize(decimals.len() + usize::from(number.scale().wrapping_neg() % 4), b'0');
    let digit = |four: &[u8]| four.iter().fold(0, |sum, decimal| sum * 10 + u16::from(decimal - b'0'));
    let mut digits: Vec<u16> = decimals.rchunks(4).rev().map(digit).skip_while(|&digit| digit == 0).collect();
    let weight = if digits.is_empty() { 0 } else { (digits.len() as u16 - 1).wrapping_sub(number.scale().div_ceil(4)) };
    while digits.pop_if(|digit| *digit == 0).is_some() {}
    let sign = if number.is_nan() { NAN } else { NEGATIVE * u16::from(number.signum() < 0) };
    for word in [digits.len() as u16, weight, sign, number.scale()].into_iter().chain(digits) {
        data.put_u16(word);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A line has an OID, a value, and what the function `..._send` of PostgreSQL 15 makes of it.
    fn samples() -> impl Iterator<Item = (u32, Value, Vec<u8>)> {
        include_str!("../tests/binary.txt").lines().map(|line| {
            let [oid, text, bytes] = line.split('|').collect::<Vec<_>>()[..] else { panic!("{line}") };
            let Ok(Value::Bytes(bytes)) = Value::from(bytes).cast(DataType::Bytes) else { panic!("{line}") };
            let oid = oid.parse().unwrap();
            (oid, Value::from(text).cast(DataType::of_oid(oid).unwrap()).unwrap(), bytes.to_vec())
        })
    }

    #[test]
    fn values_have_the_bytes_of_postgres() {
        for (oid, value, bytes) in samples() {
            assert_eq!(read(oid, &bytes).unwrap(), value);
            let mut data = BytesMut::new();
            write(&value, DataType::of_oid(oid).unwrap(), &mut data);
            assert_eq!(data[4..], bytes, "{value}");
        }
    }

    #[test]
    fn damaged_values_are_refused_or_valid() {
        for (oid, value, bytes) in samples() {
            for at in 0..bytes.len() {
                assert_ne!(read(oid, &bytes[..at]).ok().as_ref(), Some(&value));
                for byte in [0, 0x7f, 0x80, 0xff] {
                    if let Ok(other) = read(oid, &[&bytes[..at], &[byte], &bytes[at + 1..]].concat()) {
                        assert!(!other.to_string().is_empty());
                    }
                }
            }
        }
    }
}
