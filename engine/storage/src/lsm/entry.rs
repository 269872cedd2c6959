//! Entries, and how the log and the tables store them.
//!
//! An *entry* is a key with a value, or with a *tombstone*, which hides the key's older entries. A tag in front of the value
//! tells which. So the memtable and the blocks can be ordinary leaves, with *tagged values*. Numbers are LEB128.
//!
//! ```text
//! entry          length | key | length | tagged value
//! tagged value   1 | value      or      0
//! ```
//!
//! For example, `a = xy` is stored as `1 a 3 1 x y`, and the removal of `a` as `1 a 1 0`.

pub(super) const TOMBSTONE: &[u8] = &[0];
const VALUE: u8 = 1;

/// The value in a tagged value. `None` for a tombstone.
#[inline]
pub(super) fn untag(tagged: &[u8]) -> Option<&[u8]> {
    tagged.strip_prefix(&[VALUE])
}

/// Appends the entry of an operation.
pub(super) fn put_operation(out: &mut Vec<u8>, key: &[u8], value: Option<&[u8]>) {
    put_bytes(out, key);
    let Some(value) = value else { return put_bytes(out, TOMBSTONE) };
    put_number(out, 1 + value.len() as u64);
    out.push(VALUE);
    out.extend_from_slice(value);
}

/// Takes a key and its tagged value from the front.
#[inline]
pub(super) fn take_entry<'a>(rest: &mut &'a [u8]) -> Option<(&'a [u8], &'a [u8])> {
    let (key, tagged) = (take_bytes(rest)?, take_bytes(rest)?);
    matches!(tagged, [0] | [VALUE, ..]).then_some((key, tagged))
}

#[inline]
pub(super) fn put_number(out: &mut Vec<u8>, mut number: u64) {
    while number >= 0x80 {
        out.push(number as u8 | 0x80);
        number >>= 7;
    }
    out.push(number as u8);
}

#[inline]
pub(super) fn take_number(rest: &mut &[u8]) -> Option<u64> {
    let (mut number, mut shift) = (0, 0);
    while shift < u64::BITS {
        let byte = *rest.split_off_first()?;
        number |= u64::from(byte & 0x7f) << shift;
        if byte < 0x80 {
            return Some(number);
        }
        shift += 7;
    }
    None
}

#[inline]
pub(super) fn put_bytes(out: &mut Vec<u8>, bytes: &[u8]) {
    put_number(out, bytes.len() as u64);
    out.extend_from_slice(bytes);
}

#[inline]
pub(super) fn take_bytes<'a>(rest: &mut &'a [u8]) -> Option<&'a [u8]> {
    let length = usize::try_from(take_number(rest)?).ok()?;
    rest.split_off(..length)
}
