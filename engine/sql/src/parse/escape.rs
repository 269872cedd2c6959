//! Decodes strings with escapes, `E'a\nb'`, that the tokenizer rejects: those with escaped bytes above 127, of which
//! several form a UTF-8 character, and those with surrogate pairs.

use super::{Result, syntax};
use crate::error::{Error, SqlState};

/// Decodes the string that follows `E'`. Also returns its length in `source` in bytes, with the closing quote.
pub(super) fn text(source: &str) -> Result<(String, usize)> {
    // Several escapes may form one character, so the text is checked as UTF-8 only in the end.
    let mut bytes = Vec::new();
    let mut rest = source;
    loop {
        let mut chars = rest.chars();
        match chars.next().ok_or_else(unterminated)? {
            '\'' if chars.as_str().starts_with('\'') => {
                bytes.push(b'\'');
                rest = &chars.as_str()[1..];
            }
            '\'' => break,
            '\\' => rest = escaped(chars.as_str(), &mut bytes)?,
            c => {
                push(&mut bytes, c);
                rest = chars.as_str();
            }
        }
    }
    let length = source.len() - rest.len() + 1;
    match String::from_utf8(bytes) {
        Ok(text) if !text.contains('\0') => Ok((text, length)),
        _ => {
            let message = "the bytes of a string are not valid UTF-8, or contain a zero byte";
            Err(Error::new(SqlState::CHARACTER_NOT_IN_REPERTOIRE, message))
        }
    }
}

pub(super) fn unterminated() -> Error {
    syntax("unterminated string".into(), None).with_hint("inside a string, write a quote twice")
}

fn push(bytes: &mut Vec<u8>, c: char) {
    bytes.extend_from_slice(c.encode_utf8(&mut [0; 4]).as_bytes());
}

/// Decodes an escape sequence, and returns what follows it. `source` begins after the backslash.
fn escaped<'s>(source: &'s str, bytes: &mut Vec<u8>) -> Result<&'s str> {
    let c = source.chars().next().ok_or_else(unterminated)?;
    let rest = &source[c.len_utf8()..];
    let byte = match c {
        'b' => 0x08,
        'f' => 0x0c,
        'n' => b'\n',
        'r' => b'\r',
        't' => b'\t',
        'u' | 'U' => return unicode(source, bytes),
        'x' if digits(rest, 2, 16) > 0 => return Ok(byte(rest, digits(rest, 2, 16), 16, bytes)),
        '0'..='7' => return Ok(byte(source, digits(source, 3, 8), 8, bytes)),
        c => {
            push(bytes, c);
            return Ok(rest);
        }
    };
    bytes.push(byte);
    Ok(rest)
}

/// The number of leading digits, at most `most`.
fn digits(source: &str, most: usize, radix: u32) -> usize {
    source.chars().take(most).take_while(|c| c.is_digit(radix)).count()
}

/// Decodes a byte of `count` digits. As in PostgreSQL, a value above 255 loses its high bits.
fn byte<'s>(source: &'s str, count: usize, radix: u32, bytes: &mut Vec<u8>) -> &'s str {
    let (digits, rest) = source.split_at(count);
    let value = digits.chars().filter_map(|c| c.to_digit(radix)).fold(0, |value, digit| value * radix + digit);
    bytes.push((value & 0xff) as u8);
    rest
}

/// Decodes `uXXXX` or `UXXXXXXXX`, or two of them that form a surrogate pair.
fn unicode<'s>(source: &'s str, bytes: &mut Vec<u8>) -> Result<&'s str> {
    let (first, rest) = unit(source)?;
    if let Some(c) = char::from_u32(first) {
        push(bytes, c);
        return Ok(rest);
    }
    let second = rest.strip_prefix('\\').map(unit).transpose()?;
    let pair = second.and_then(|(second, rest)| {
        let units = [u16::try_from(first).ok()?, u16::try_from(second).ok()?];
        Some((String::from_utf16(&units).ok()?, rest))
    });
    let (pair, rest) = pair.ok_or_else(|| syntax("a Unicode escape is not a character".into(), None))?;
    bytes.extend_from_slice(pair.as_bytes());
    Ok(rest)
}

/// Decodes the number of one Unicode escape, which may be half of a surrogate pair.
fn unit(source: &str) -> Result<(u32, &str)> {
    let count = if source.starts_with('U') { 8 } else { 4 };
    if !source.starts_with(['u', 'U']) || digits(&source[1..], count, 16) < count {
        let error = Error::new(SqlState::INVALID_ESCAPE_SEQUENCE, "a Unicode escape has too few digits");
        return Err(error.with_hint("write \\uXXXX or \\UXXXXXXXX"));
    }
    let (digits, rest) = source[1..].split_at(count);
    let number = u32::from_str_radix(digits, 16);
    Ok((number.map_err(|_| syntax("a Unicode escape is too large".into(), None))?, rest))
}
