//! Functions of BYTEA: slices, single bytes and bits, encodings and digests.
//!
//! Slices count from 1, but single bytes and bits from 0. The only character sets are UTF8 and LATIN1.

use std::fmt::Write;
use std::ops::Range;

use base64::Engine;
use base64::engine::{GeneralPurpose, GeneralPurposeConfig};
use md5::Md5;
use sha2::{Digest, Sha224, Sha256, Sha384, Sha512};

use super::{Scalar, check_length, functions};
use crate::error::{Error, SqlState};
use crate::types::bytes::{from_hex, is_space, unescape};

/// The bytes in a line of base64, which has 76 characters.
const BASE64_LINE: usize = 57;
static BASE64: GeneralPurpose =
    GeneralPurpose::new(&base64::alphabet::STANDARD, GeneralPurposeConfig::new().with_decode_allow_trailing_bits(true));

pub(super) static FUNCTIONS: &[Scalar] = functions! {
    "||"(a: Bytes, b: Bytes) -> Bytes = join(&[a, b])?;
    "length"(bytes: Bytes) -> Int4, total = bytes.len() as i64;
    "octet_length"(bytes: Bytes) -> Int4, total = bytes.len() as i64;
    "bit_length"(bytes: Bytes) -> Int4 = bytes.len() as i64 * 8;
    "substr"(bytes: Bytes, from: Integer) -> Bytes = bytes[offset(from, bytes.len())..].to_vec();
    "substr"(bytes: Bytes, from: Integer, count: Integer) -> Bytes = slice(bytes, from, count)?;
    "substring"(bytes: Bytes, from: Integer) -> Bytes = bytes[offset(from, bytes.len())..].to_vec();
    "substring"(bytes: Bytes, from: Integer, count: Integer) -> Bytes = slice(bytes, from, count)?;
    "strpos"(bytes: Bytes, part: Bytes) -> Int4, total = position(bytes, part);
    "btrim"(bytes: Bytes, set: Bytes) -> Bytes = trim(bytes, set);
    "overlay"(text: Text, new: Text, from: Integer) -> Text =
        overlay_text(text, new, from, new.chars().count() as i64)?;
    "overlay"(text: Text, new: Text, from: Integer, count: Integer) -> Text = overlay_text(text, new, from, count)?;
    "overlay"(bytes: Bytes, new: Bytes, from: Integer) -> Bytes = overlay(bytes, new, from, new.len() as i64)?;
    "overlay"(bytes: Bytes, new: Bytes, from: Integer, count: Integer) -> Bytes = overlay(bytes, new, from, count)?;

    "get_byte"(bytes: Bytes, at: Integer) -> Int4 = i64::from(bytes[index(at, bytes.len())?]);
    "set_byte"(bytes: Bytes, at: Integer, new: Integer) -> Bytes = with(bytes, index(at, bytes.len())?, new as u8);
    "get_bit"(bytes: Bytes, at: Integer) -> Int4 = i64::from((bytes[index(at, bytes.len() * 8)? / 8] >> (at % 8)) & 1);
    "set_bit"(bytes: Bytes, at: Integer, new: Integer) -> Bytes = set_bit(bytes, index(at, bytes.len() * 8)?, new)?;

    "encode"(bytes: Bytes, format: Text) -> Text = encode(bytes, format)?;
    "decode"(text: Text, format: Text) -> Bytes = decode(text, format)?;
    "convert_from"(bytes: Bytes, charset: Text) -> Text, stable = convert_from(bytes, charset)?;
    "convert_to"(text: Text, charset: Text) -> Bytes, stable = convert_to(text, charset)?;

    "md5"(text: Text) -> Text = hex::encode(Md5::digest(text));
    "md5"(bytes: Bytes) -> Text = hex::encode(Md5::digest(bytes));
    "sha224"(bytes: Bytes) -> Bytes = Sha224::digest(bytes).to_vec();
    "sha256"(bytes: Bytes) -> Bytes = Sha256::digest(bytes).to_vec();
    "sha384"(bytes: Bytes) -> Bytes = Sha384::digest(bytes).to_vec();
    "sha512"(bytes: Bytes) -> Bytes = Sha512::digest(bytes).to_vec();
};

fn invalid(message: String) -> Error {
    Error::new(SqlState::INVALID_PARAMETER_VALUE, message)
}

fn join(parts: &[&[u8]]) -> Result<Vec<u8>, Error> {
    check_length(parts.iter().map(|part| part.len()).sum())?;
    Ok(parts.concat())
}

/// The nearest offset to a position that counts from 1.
fn offset(position: i64, length: usize) -> usize {
    position.saturating_sub(1).clamp(0, length as i64) as usize
}

fn span(from: i64, count: i64, length: usize) -> Range<usize> {
    offset(from, length)..offset(from.saturating_add(count), length)
}

fn slice(bytes: &[u8], from: i64, count: i64) -> Result<Vec<u8>, Error> {
    if count < 0 {
        return Err(Error::new(SqlState::SUBSTRING_ERROR, "the length of a substring must not be negative"));
    }
    Ok(bytes[span(from, count, bytes.len())].to_vec())
}

/// The part that `overlay` replaces. With a negative count, it ends before it starts.
fn gap(from: i64, count: i64, length: usize) -> Result<Range<usize>, Error> {
    if from < 1 {
        return Err(Error::new(SqlState::SUBSTRING_ERROR, "the position of an overlay must be at least 1"));
    }
    Ok(span(from, count, length))
}

fn overlay(bytes: &[u8], new: &[u8], from: i64, count: i64) -> Result<Vec<u8>, Error> {
    let gap = gap(from, count, bytes.len())?;
    join(&[&bytes[..gap.start], new, &bytes[gap.end..]])
}

fn overlay_text(text: &str, new: &str, from: i64, count: i64) -> Result<String, Error> {
    let gap = gap(from, count, text.len())?;
    let result: String = text.chars().take(gap.start).chain(new.chars()).chain(text.chars().skip(gap.end)).collect();
    check_length(result.len())?;
    Ok(result)
}

fn position(bytes: &[u8], part: &[u8]) -> i64 {
    // The standard library searches in linear time, but only in texts.
    let text = from_latin1(bytes);
    text.find(&from_latin1(part)).map_or(0, |at| text[..at].chars().count() as i64 + 1)
}

fn trim(bytes: &[u8], set: &[u8]) -> Vec<u8> {
    let mut stays = [true; 256];
    for byte in set {
        stays[usize::from(*byte)] = false;
    }
    let stays = |byte: &u8| stays[usize::from(*byte)];
    let ends = bytes.iter().position(stays).zip(bytes.iter().rposition(stays));
    ends.map_or_else(Vec::new, |(first, last)| bytes[first..=last].to_vec())
}

fn index(at: i64, count: usize) -> Result<usize, Error> {
    let valid = usize::try_from(at).ok().filter(|at| *at < count);
    valid.ok_or_else(|| invalid(format!("the index must be at least 0 and below {count}, not {at}")))
}

fn with(bytes: &[u8], at: usize, new: u8) -> Vec<u8> {
    let mut copy = bytes.to_vec();
    copy[at] = new;
    copy
}

fn set_bit(bytes: &[u8], at: usize, new: i64) -> Result<Vec<u8>, Error> {
    let (old, mask) = (bytes[at / 8], 1 << (at % 8));
    match new {
        0 => Ok(with(bytes, at / 8, old & !mask)),
        1 => Ok(with(bytes, at / 8, old | mask)),
        _ => Err(invalid(format!("a bit must be 0 or 1, not {new}"))),
    }
}

fn encode(bytes: &[u8], format: &str) -> Result<String, Error> {
    let text = match format.to_ascii_lowercase().as_str() {
        "hex" => hex::encode(bytes),
        "base64" => to_base64(bytes),
        "escape" => escape(bytes),
        _ => return Err(unknown_format(format)),
    };
    check_length(text.len())?;
    Ok(text)
}

fn decode(text: &str, format: &str) -> Result<Vec<u8>, Error> {
    match format.to_ascii_lowercase().as_str() {
        "hex" => from_hex(text),
        "base64" => {
            BASE64.decode(text.replace(is_space, "")).map_err(|error| invalid(format!("invalid base64: {error}")))
        }
        "escape" => unescape(text),
        _ => Err(unknown_format(format)),
    }
}

fn unknown_format(format: &str) -> Error {
    invalid(format!("there is no format {format:?}")).with_hint("the formats are base64, escape and hex")
}

fn to_base64(bytes: &[u8]) -> String {
    let mut text = String::new();
    for line in bytes.chunks(BASE64_LINE) {
        BASE64.encode_string(line, &mut text);
        text.extend((line.len() == BASE64_LINE).then_some('\n'));
    }
    text
}

fn escape(bytes: &[u8]) -> String {
    let mut text = String::with_capacity(bytes.len());
    for &byte in bytes {
        match byte {
            b'\\' => text.push_str(r"\\"),
            1..0x80 => text.push(byte.into()),
            _ => _ = write!(text, "\\{byte:03o}"),
        }
    }
    text
}

fn is_latin1(charset: &str) -> Result<bool, Error> {
    match charset.replace(['-', '_'], "").to_ascii_lowercase().as_str() {
        "utf8" | "unicode" => Ok(false),
        "latin1" | "iso88591" => Ok(true),
        _ => Err(Error::unsupported(format!("the encoding {charset:?}")).with_hint("use UTF8 or LATIN1")),
    }
}

fn from_latin1(bytes: &[u8]) -> String {
    bytes.iter().copied().map(char::from).collect()
}

fn convert_from(bytes: &[u8], charset: &str) -> Result<String, Error> {
    let text = if is_latin1(charset)? { Some(from_latin1(bytes)) } else { String::from_utf8(bytes.to_vec()).ok() };
    let text = text.filter(|text| !text.contains('\0')).ok_or_else(|| {
        Error::new(SqlState::CHARACTER_NOT_IN_REPERTOIRE, format!("the bytes are not a valid text in {charset}"))
    })?;
    check_length(text.len())?;
    Ok(text)
}

fn convert_to(text: &str, charset: &str) -> Result<Vec<u8>, Error> {
    if !is_latin1(charset)? {
        return Ok(text.into());
    }
    let missing = |c| Error::new(SqlState::CHARACTER_NOT_IN_REPERTOIRE, format!("LATIN1 has no character {c:?}"));
    text.chars().map(|c| u8::try_from(c).map_err(|_| missing(c))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn decoding_undoes_encoding() {
        for format in ["hex", "base64", "escape"] {
            for last in 0..=u8::MAX {
                let bytes: Vec<u8> = (0..=last).collect();
                assert_eq!(decode(&encode(&bytes, format).unwrap(), format), Ok(bytes));
            }
        }
    }
}
