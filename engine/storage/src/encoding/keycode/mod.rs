//! Keycode: the parts of keys that all layers share.
//!
//! Keys are compared as bytes. So a byte string inside a key must end in a way that keeps its order: each 0x00 is followed by 0xff,
//! and 0x00 0x00 ends it. The approach follows FoundationDB's tuple layer and toydb's keycode.

use std::ops::Bound;

use super::Error;
use crate::KeyRange;

/// The range of all keys that start with `prefix`.
pub fn prefix_range(prefix: &[u8]) -> KeyRange {
    // The first key after all of them: increment the last byte that is not 0xff, and cut off what follows. If all bytes
    // are 0xff, there is no such key.
    let end = match prefix.iter().rposition(|&byte| byte != 0xff) {
        Some(position) => {
            let mut end = prefix[..=position].to_vec();
            end[position] += 1;
            Bound::Excluded(end)
        }
        None => Bound::Unbounded,
    };
    (Bound::Included(prefix.to_vec()), end)
}

/// Tests eight bytes at once. Keys are too short for `memchr` to pay.
#[inline]
fn first_zero(bytes: &[u8]) -> Option<usize> {
    let (words, rest) = bytes.as_chunks::<8>();
    for (number, word) in words.iter().enumerate() {
        // Subtracting 1 sets the highest bit of a zero. Its borrow can mark later bytes too, but no earlier one.
        let word = u64::from_le_bytes(*word);
        let zeros = word.wrapping_sub(0x0101_0101_0101_0101) & !word & 0x8080_8080_8080_8080;
        if zeros != 0 {
            return Some(8 * number + zeros.trailing_zeros() as usize / 8);
        }
    }
    rest.iter().position(|&byte| byte == 0).map(|position| 8 * words.len() + position)
}

/// Appends a byte string, escaped and terminated.
#[inline]
pub fn escape_into(bytes: &mut Vec<u8>, content: &[u8]) {
    let mut rest = content;
    while let Some(position) = first_zero(rest) {
        bytes.extend_from_slice(&rest[..=position]);
        bytes.push(0xff);
        rest = &rest[position + 1..];
    }
    bytes.extend_from_slice(rest);
    bytes.extend_from_slice(&[0x00, 0x00]);
}

/// Reads an escaped byte string up to its terminator, and appends its content to a buffer. Returns the bytes that follow.
pub fn unescape_into<'a>(content: &mut Vec<u8>, bytes: &'a [u8]) -> Result<&'a [u8], Error> {
    let mut rest = bytes;
    loop {
        let Some(position) = first_zero(rest) else {
            return Err(Error::Key("a byte string does not end".into()));
        };
        content.extend_from_slice(&rest[..position]);
        match rest.get(position + 1) {
            Some(0x00) => return Ok(&rest[position + 2..]),
            Some(0xff) => content.push(0x00),
            Some(byte) => return Err(Error::Key(format!("0x00 is followed by {byte:#04x}"))),
            None => return Err(Error::Key("a byte string does not end".into())),
        }
        rest = &rest[position + 2..];
    }
}

#[cfg(test)]
mod tests;
