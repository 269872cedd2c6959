//! Keys that ask for a hash index.
//!
//! A store knows nothing of tables, so the keys themselves say what to hash. A key belongs to a *group* if it begins with the
//! byte 1, like all keys with versions, and contains [`GROUP_END`]. The group is the key up to the end of the first such mark.
//!
//! ```text
//! 01 | table | index | 'red' | GROUP_END | row 7 | version 12
//! 01 | table | index | 'red' | GROUP_END | row 9 | version 15
//! `----------------- group ------------'
//! ```
//!
//! So the keys of a group are exactly those that begin with it. That holds for any bytes: a key that has the mark by accident
//! costs some space in the hash index, and changes no answer. Stored hash indexes depend on this rule.

use super::encoding::keycode::prefix_range;
use super::{Block, Error, Storage};

/// Ends the part of a key that [`Storage::find_equal`] can look up by its hash. No UTF-8 text contains it.
pub const GROUP_END: &[u8] = b"\xf7hash\xf8";

/// What all groups begin with.
pub(crate) const GROUPS: &[u8] = &[1];

knob! {
    /// A lookup by equality returns at most this many pairs at once. More are read like any range.
    pub(crate) MAX_EQUAL = "btree.max_equal", 256, at least 2
}

/// The most bytes of those pairs.
const MAX_BYTES: usize = 4 << 20;

/// The group of a key, if it has one.
#[inline]
pub(crate) fn group_of(key: &[u8]) -> Option<&[u8]> {
    if key.first() != GROUPS.first() {
        return None;
    }
    let start = memchr::memchr_iter(GROUP_END[0], key).find(|&at| key[at..].starts_with(GROUP_END))?;
    Some(&key[..start + GROUP_END.len()])
}

/// Answers [`Storage::find_equal`] from the ordered keys.
pub(crate) fn scan_equal(store: &(impl Storage + ?Sized), prefix: &[u8]) -> Result<Option<Block>, Error> {
    let (mut pairs, mut bytes) = (Vec::new(), 0);
    for pair in store.scan(prefix_range(prefix)) {
        let (key, value) = pair?;
        bytes += key.len() + value.len();
        if pairs.len() == MAX_EQUAL.get() || bytes > MAX_BYTES {
            return Ok(None);
        }
        pairs.push((key, value));
    }
    Ok(Some(Block::of_sorted(pairs.iter().map(|(key, value)| [&key[..], &[], &value[..]]), bytes)))
}
