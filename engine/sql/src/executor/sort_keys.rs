//! Encodes sort keys as bytes whose lexicographic order is the order that the query asks for.

use crate::types::{Value, ordered};

/// How many bytes of a key are compared as one integer.
const PREFIX: usize = 8;

/// Appends a value's encoding. Numbers compare by value, whether integer or float; NaN comes after all numbers.
pub(super) fn key_into(bytes: &mut Vec<u8>, value: &Value, descending: bool, nulls_first: bool) {
    let start = bytes.len();
    match value {
        // NULLS FIRST and LAST do not depend on the direction, so NULL skips the inversion below.
        Value::Null => {
            bytes.push(if nulls_first { 0x00 } else { 0xff });
            return;
        }
        Value::Boolean(b) => bytes.push(0x10 + u8::from(*b)),
        // A float holds such an integer exactly.
        Value::Integer(n) if n.unsigned_abs() < 1 << 53 => number_into(bytes, *n as f64, 0),
        // The nearest float, then the difference to it. The difference is at most half the distance between two floats
        // of that size, so it fits 16 bits.
        Value::Integer(n) => {
            let near = *n as f64;
            number_into(bytes, near, (i128::from(*n) - near as i128) as i16);
        }
        Value::Float(x) if x.is_nan() => bytes.push(0x21),
        Value::Float(x) => number_into(bytes, *x, 0),
        Value::Text(text) => {
            bytes.push(0x40);
            ordered::text_into(bytes, text);
        }
        other => {
            bytes.push(0x50);
            ordered::value_into(bytes, other);
        }
    }
    if descending {
        ordered::descend(&mut bytes[start..]);
    }
}

fn number_into(bytes: &mut Vec<u8>, x: f64, rest: i16) {
    let mut encoded = [0x20; 11];
    encoded[1..9].copy_from_slice(&ordered::float(x).to_be_bytes());
    encoded[9..].copy_from_slice(&((rest as u16) ^ 0x8000).to_be_bytes());
    bytes.extend_from_slice(&encoded);
}

/// Encoded keys in one buffer. No key may be a proper prefix of another.
#[derive(Default)]
pub(super) struct Keys {
    bytes: Vec<u8>,
    ends: Vec<usize>,
}

impl Keys {
    /// The buffer to append the next key to. [`Keys::end`] completes the key.
    #[inline]
    pub fn next(&mut self) -> &mut Vec<u8> {
        &mut self.bytes
    }

    /// Completes the next key, and returns its number.
    #[inline]
    pub fn end(&mut self) -> u32 {
        self.ends.push(self.bytes.len());
        (self.ends.len() - 1) as u32
    }

    #[inline]
    pub fn get(&self, number: u32) -> &[u8] {
        let number = number as usize;
        let start = if number == 0 { 0 } else { self.ends[number - 1] };
        &self.bytes[start..self.ends[number]]
    }

    pub fn size(&self) -> usize {
        self.bytes.len() + self.ends.len() * size_of::<usize>()
    }

    /// Finds the part of the keys that decides most comparisons.
    pub fn prefixes(&self) -> Prefixes<'_> {
        let count = self.ends.len() as u32;
        let first = if count == 0 { &[] } else { self.get(0) };
        let alike = |(a, b): &(&u8, &u8)| a == b;
        let (mut start, mut end, mut longest) = (first.len(), first.len(), 0);
        for key in (0..count).map(|number| self.get(number)) {
            start = first[..start].iter().zip(key).take_while(alike).count();
            let ends = first[first.len() - end..].iter().rev().zip(key.iter().rev());
            end = if key.len() == first.len() { ends.take_while(alike).count() } else { 0 };
            longest = longest.max(key.len());
        }
        Prefixes { keys: self, start, are_all: longest <= start + PREFIX + end }
    }
}

/// The eight bytes of each key that follow the prefix common to all keys.
pub(super) struct Prefixes<'a> {
    keys: &'a Keys,
    start: usize,
    /// Whether these bytes decide every comparison: the rest is empty, or the same for all keys, which have one length.
    pub are_all: bool,
}

impl<'a> Prefixes<'a> {
    /// The key's eight bytes as an order-preserving integer. A shorter key is padded with zeros.
    #[inline]
    pub fn get(&self, key: u32) -> u64 {
        let key = &self.keys.get(key)[self.start..];
        if let Some(first) = key.first_chunk::<PREFIX>() {
            return u64::from_be_bytes(*first);
        }
        key.iter().fold(0u64, |first, byte| first << 8 | u64::from(*byte)).unbounded_shl(64 - 8 * key.len() as u32)
    }

    /// The bytes after the prefix, to compare if the prefixes are equal.
    #[inline]
    pub fn rest(&self, key: u32) -> &'a [u8] {
        self.keys.get(key).get(self.start + PREFIX..).unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use bolero::check;

    use super::*;

    /// Values that differ early, late, within the prefix or after it, and in length.
    fn value(kind: u8, detail: u8) -> Value {
        match kind % 4 {
            0 => Value::Integer(i64::from(detail % 4)),
            1 => Value::Integer((1 << 60) + i64::from(detail % 4)),
            2 => Value::from(format!("{}{}", "a".repeat(usize::from(detail % 13)), detail % 3)),
            // All letters are equal except one, in texts of one or two lengths.
            _ => {
                let (length, place) = (12 + usize::from(kind >> 2 & detail & 1), usize::from(detail >> 1) % 16);
                let letters: String = (0..length).map(|n| if n == place { 'b' } else { 'a' }).collect();
                letters.into()
            }
        }
    }

    #[test]
    fn prefixes_and_what_comes_after_them_order_as_the_keys_do() {
        check!().with_type::<(u8, bool, Vec<(u8, u8, u8)>)>().with_iterations(effort::scaled(20_000)).for_each(
            |(only, one, rows)| {
                let mut keys = Keys::default();
                for (kind, first, second) in rows.iter().take(usize::from(only % 8)) {
                    let kind = if *one { only >> 3 } else { *kind };
                    key_into(keys.next(), &value(kind, *first), only & 64 > 0, false);
                    if only & 128 > 0 {
                        key_into(keys.next(), &value(kind, *second), false, false);
                    }
                    keys.end();
                }
                let prefixes = keys.prefixes();
                for a in 0..keys.ends.len() as u32 {
                    for b in 0..a {
                        let rest = |key| if prefixes.are_all { &[] } else { prefixes.rest(key) };
                        let found = prefixes.get(a).cmp(&prefixes.get(b)).then_with(|| rest(a).cmp(rest(b)));
                        assert_eq!(
                            found,
                            keys.get(a).cmp(keys.get(b)),
                            "{:02x?} and {:02x?}",
                            keys.get(a),
                            keys.get(b)
                        );
                    }
                }
            },
        );
    }
}
