//! Reads the commonest values of a row directly, without a deserializer.
//!
//! Postcard writes the position of a variant, and then its fields. A signed number is doubled, with its sign in the lowest
//! bit, and has seven bits in each byte. The NUMERIC 1.50 is:
//!
//! ```text
//! 19       ff       0c        00       ac 02   02
//! length   no text  NUMERIC   small    150     scale
//! ```
//!
//! Each function returns `None` for what it does not know, damage included. The general decoder then decides.

use std::ops::Range;
use std::sync::Arc;

use super::{FLOAT, INTEGER, LONG, NULL, OTHER, TEXT, content, integer, length};
use crate::types::{Jsonb, Numeric, SmolStr, Value, WordKind};

/// The positions of variants in [`Value`].
const DATE: u8 = 6;
const TIMESTAMP: u8 = 8;
const TIMESTAMP_TZ: u8 = 9;
const NUMERIC: u8 = 12;
const JSONB: u8 = 15;

/// The positions of variants in [`Jsonb`].
const JSON_NULL: u8 = 0;
const JSON_BOOLEAN: u8 = 1;
const JSON_NUMBER: u8 = 2;
const JSON_STRING: u8 = 3;
const JSON_ARRAY: u8 = 4;
const JSON_OBJECT: u8 = 5;

#[inline]
pub(crate) fn is_null(bytes: &[u8], at: usize) -> bool {
    bytes.get(at) == Some(&NULL)
}

/// The value at a position as a word, and where the next value begins.
#[expect(clippy::inline_always, reason = "a call takes as long as the work")]
#[inline(always)]
pub(crate) fn word(bytes: &[u8], at: usize) -> Option<(WordKind, i64, usize)> {
    let (tag, start) = (*bytes.get(at)?, at.wrapping_add(1));
    match tag {
        INTEGER..FLOAT => {
            let length = usize::from(tag - INTEGER);
            Some((WordKind::Integer, integer(bytes, start + length, length)?, start + length))
        }
        FLOAT => Some((WordKind::Float, integer(bytes, start + 8, 8)?, start + 8)),
        TEXT..LONG => {
            let end = start + usize::from(tag - TEXT);
            let (kind, digits) = match bytes.get(start..end)? {
                [OTHER, NUMERIC, 0, .., scale @ 0..0x80] => (WordKind::Decimal((*scale).into()), start + 3..end - 1),
                [OTHER, DATE, digits @ ..] if digits.len() < 5 => (WordKind::Date, start + 2..end),
                [OTHER, TIMESTAMP, ..] => (WordKind::Timestamp, start + 2..end),
                [OTHER, TIMESTAMP_TZ, .., 0] => (WordKind::TimestampTz, start + 2..end - 1),
                _ => return None,
            };
            Some((kind, signed(bytes, digits)?, end))
        }
        NULL..INTEGER | LONG => None,
    }
}

/// The number that takes exactly these bytes, if they are at most eight. A loop would often be mispredicted.
#[expect(clippy::inline_always, reason = "a call takes as long as the work")]
#[inline(always)]
fn signed(bytes: &[u8], digits: Range<usize>) -> Option<i64> {
    let length @ 1..=8 = digits.len() else { return None };
    let own = u64::MAX >> (64 - 8 * length);
    let word = integer(bytes, digits.end, length)? as u64 & own;
    // Each byte but the last has its highest bit set.
    if (word ^ own >> 8) & 0x8080_8080_8080_8080 != 0 {
        return None;
    }
    let pairs = word & 0x007f_007f_007f_007f | (word & 0x7f00_7f00_7f00_7f00) >> 1;
    let halves = pairs & 0x0000_3fff_0000_3fff | (pairs & 0x3fff_0000_3fff_0000) >> 2;
    let doubled = halves & 0x0fff_ffff | (halves & 0x0fff_ffff_0000_0000) >> 4;
    Some((doubled >> 1) as i64 ^ -((doubled & 1) as i64))
}

/// The bytes of the text at a position.
#[inline]
pub(crate) fn text(bytes: &[u8], at: usize) -> Option<&[u8]> {
    let (tag, content) = content(&mut bytes.get(at..)?).ok()?;
    (tag >= TEXT && content.first() != Some(&OTHER)).then_some(content)
}

/// The JSONB object at a position, with only those members that have one of these keys. The others are skipped.
pub(crate) fn members(bytes: &[u8], at: usize, keys: &[SmolStr]) -> Option<Value> {
    let (TEXT.., [OTHER, JSONB, JSON_OBJECT, rest @ ..]) = content(&mut bytes.get(at..)?).ok()? else { return None };
    let (mut rest, mut found) = (rest, Vec::with_capacity(keys.len()));
    for _ in 0..length(&mut rest).ok()? {
        let stored = string(&mut rest)?;
        let Some(key) = keys.iter().find(|key| key.as_bytes() == stored) else {
            skip_json(&mut rest)?;
            continue;
        };
        let value: Jsonb;
        (value, rest) = postcard::take_from_bytes(rest).ok()?;
        found.push((key.clone(), value));
        if found.len() == keys.len() {
            break;
        }
    }
    Some(Value::Jsonb(Arc::new(Jsonb::Object(found.into()))))
}

fn string<'a>(bytes: &mut &'a [u8]) -> Option<&'a [u8]> {
    let length = length(bytes).ok()?;
    bytes.split_off(..length)
}

fn skip_json(bytes: &mut &[u8]) -> Option<()> {
    match *bytes.split_off_first()? {
        JSON_NULL => {}
        JSON_BOOLEAN => *bytes = bytes.get(1..)?,
        JSON_NUMBER => *bytes = postcard::take_from_bytes::<Numeric>(bytes).ok()?.1,
        JSON_STRING => _ = string(bytes)?,
        JSON_ARRAY => (0..length(bytes).ok()?).try_for_each(|_| skip_json(bytes))?,
        JSON_OBJECT => (0..length(bytes).ok()?).try_for_each(|_| string(bytes).and_then(|_| skip_json(bytes)))?,
        _ => return None,
    }
    Some(())
}

#[cfg(test)]
mod tests {
    use super::super::{decode_value, encode};
    use super::*;

    #[test]
    fn words_are_read_as_postcard_has_written_them() {
        use WordKind::{Date, Decimal, Integer, Timestamp, TimestampTz};
        for kind in [Integer, Decimal(0), Decimal(127), Decimal(128), Decimal(16_383), Date, Timestamp, TimestampTz] {
            for n in (0..64).flat_map(|shift| [i64::MAX >> shift, i64::MIN >> shift]) {
                let bytes = encode(&[kind.value(n)]);
                assert_eq!(decode_value(&mut &bytes[1..]).unwrap().as_word(), kind.value(n).as_word());
                if n.unsigned_abs() < 1 << 26 && !matches!(kind, Decimal(128..)) {
                    assert_eq!(word(&bytes, 1), Some((kind, n, bytes.len())));
                }
            }
        }
    }

    #[test]
    fn members_are_found_behind_values_of_all_kinds() {
        let json = |text| Value::Jsonb(Jsonb::parse(text).unwrap().into());
        let bytes = encode(&[json(r#"{"a": [null, true, {"c": 1e40}], "b": "c", "c": {"x": 1.5}, "d": -2, "e": 0}"#)]);
        assert_eq!(
            members(&bytes, 1, &["e".into(), "c".into(), "z".into()]),
            Some(json(r#"{"c": {"x": 1.5}, "e": 0}"#))
        );
        assert_eq!(members(&encode(&[json("[1]")]), 1, &["a".into()]), None);
    }
}
