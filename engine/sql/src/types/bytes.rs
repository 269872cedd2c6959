//! Reads the two notations of BYTEA.

use crate::error::{Error, SqlState};

/// Reads a BYTEA: `\x` with hexadecimal digits, or a text with octal escapes.
pub(crate) fn parse(text: &str) -> Result<Vec<u8>, Error> {
    text.strip_prefix("\\x").map_or_else(|| unescape(text), from_hex)
}

pub(crate) fn is_space(c: char) -> bool {
    matches!(c, ' ' | '\t' | '\n' | '\r')
}

pub(crate) fn from_hex(text: &str) -> Result<Vec<u8>, Error> {
    let mut bytes = Vec::with_capacity(text.len() / 2);
    for word in text.split(is_space) {
        let start = bytes.len();
        bytes.resize(start + word.len() / 2, 0);
        hex::decode_to_slice(word, &mut bytes[start..])
            .map_err(|error| Error::new(SqlState::INVALID_PARAMETER_VALUE, format!("invalid hex: {error}")))?;
    }
    Ok(bytes)
}

pub(crate) fn unescape(text: &str) -> Result<Vec<u8>, Error> {
    let (mut bytes, mut rest) = (Vec::with_capacity(text.len()), text.as_bytes());
    loop {
        let (byte, length) = match *rest {
            [] => return Ok(bytes),
            [b'\\', b'\\', ..] => (b'\\', 2),
            [b'\\', a @ b'0'..=b'3', b @ b'0'..=b'7', c @ b'0'..=b'7', ..] => {
                ((a - b'0') * 64 + (b - b'0') * 8 + (c - b'0'), 4)
            }
            [b'\\', ..] => {
                let error = Error::new(SqlState::INVALID_TEXT_REPRESENTATION, "invalid escape in a BYTEA");
                return Err(error.with_hint("follow a backslash with another one, or with three octal digits"));
            }
            [byte, ..] => (byte, 1),
        };
        bytes.push(byte);
        rest = &rest[length..];
    }
}
