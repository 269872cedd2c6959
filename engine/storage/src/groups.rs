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

/// Ends the part of a key that [`find_equal`](crate::Storage::find_equal) can look up by its hash. No UTF-8 text contains it.
pub const GROUP_END: &[u8] = b"\xf7hash\xf8";

/// What all groups begin with.
pub(crate) const GROUPS: &[u8] = &[1];

knob! {
    /// A lookup by equality returns at most this many pairs at once. More are read like any range.
    pub(crate) MAX_EQUAL = "btree.max_equal", 256, at least 2
}

/// The group of a key, if it has one.
#[inline]
pub(crate) fn group_of(key: &[u8]) -> Option<&[u8]> {
    if key.first() != GROUPS.first() {
        return None;
    }
    let start = memchr::memchr_iter(GROUP_END[0], key).find(|&at| key[at..].starts_with(GROUP_END))?;
    Some(&key[..start + GROUP_END.len()])
}
