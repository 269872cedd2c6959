//! Order-preserving encodings: bytes compare as the values do. Storage keys and sort keys build on them. Each adds its
//! own tags for types, NULL and NaN, and its own encoding of integers.

use crate::types::{Time, Timestamp, TimestampTz, Value};

/// A float's bits as an order-preserving integer: a negative number has all bits flipped, any other only the sign bit.
/// -0 becomes 0. NaN is not supported.
#[inline]
pub fn float(x: f64) -> u64 {
    let bits = if x == 0.0 { 0 } else { x.to_bits() };
    if bits >> 63 == 1 { !bits } else { bits | 1 << 63 }
}

/// The inverse of [`float`].
#[inline]
pub fn parse_float(ordered: u64) -> f64 {
    f64::from_bits(if ordered >> 63 == 1 { ordered & !(1 << 63) } else { !ordered })
}

/// Appends a text so that no encoding is a prefix of another: a 0x00 ends it, and inside, 0x00 becomes 0x01 0x01 and
/// 0x01 becomes 0x01 0x02.
#[inline]
pub fn text_into(bytes: &mut Vec<u8>, text: &str) {
    bytes_into(bytes, text.as_bytes());
}

/// Like [`text_into`].
#[inline]
pub fn bytes_into(bytes: &mut Vec<u8>, mut rest: &[u8]) {
    while let Some(position) = rest.iter().position(|&byte| byte <= 1) {
        bytes.extend_from_slice(&rest[..position]);
        bytes.extend_from_slice(&[1, rest[position] + 1]);
        rest = &rest[position + 1..];
    }
    bytes.extend_from_slice(rest);
    bytes.push(0);
}

/// Reverses the order of encodings by flipping their bits. Correct only if no encoding is a prefix of another.
#[inline]
pub fn descend(bytes: &mut [u8]) {
    for byte in bytes {
        *byte = !*byte;
    }
}

/// Appends a value, without its type. Equal values get the same bytes, and no encoding is a prefix of another one of its type.
pub fn value_into(bytes: &mut Vec<u8>, value: &Value) {
    let number = |x: f64| if x.is_nan() { u64::MAX } else { float(x) }.to_be_bytes();
    match value {
        Value::Null => {}
        Value::Boolean(b) => bytes.push((*b).into()),
        Value::Integer(n)
        | Value::Time(Time(n))
        | Value::Timestamp(Timestamp(n))
        | Value::TimestampTz(TimestampTz { micros: n, .. }) => {
            bytes.extend((n ^ i64::MIN).to_be_bytes());
        }
        Value::Date(date) => bytes.extend((date.0 ^ i32::MIN).to_be_bytes()),
        Value::Interval(interval) => bytes.extend((interval.span() ^ i128::MIN).to_be_bytes()),
        Value::Float(x) => bytes.extend(number(*x)),
        Value::Real(x) => bytes.extend(number((*x).into())),
        Value::Enum(label) => bytes.extend(number(label.order)),
        Value::Text(text) => text_into(bytes, text),
        Value::Json(text) => text_into(bytes, text),
        Value::Bytes(content) => bytes_into(bytes, content),
        Value::Uuid(id) => bytes.extend(id),
        Value::Numeric(number) => number.key_into(bytes),
        Value::Jsonb(json) => json.key_into(bytes),
        Value::Special(value) => value.key_into(bytes),
        Value::Array(_) | Value::Record(_) => {
            for part in value.parts() {
                bytes.push(if matches!(part, Value::Null) { 4 } else { 3 });
                value_into(bytes, part);
            }
            bytes.push(2);
        }
    }
}
