//! The index of a table: the last key and the end of each block.
//!
//! ```text
//! last keys   user/ann   user/bob   user/eve      shared: user/
//! heads       ann        bob        eve           as numbers
//! ```
//!
//! A search for `user/dan` compares the shared prefix once, and then only numbers. Whole keys decide among equal heads.

use std::cmp::Ordering;
use std::ops::Range;

use crate::memory::compare;

#[derive(Default)]
pub(super) struct Index {
    keys: Vec<u8>,
    /// Where each key ends in `keys`.
    key_ends: Vec<u32>,
    ends: Vec<u64>,
    /// The length of the prefix that all keys share.
    shared: usize,
    /// The eight bytes behind that prefix, of each key. A search reads little else.
    heads: Vec<u64>,
}

impl Index {
    pub fn push(&mut self, last: &[u8], end: u64) {
        self.keys.extend_from_slice(last);
        self.key_ends.push(u32::try_from(self.keys.len()).expect("a summary has less than 4 GiB"));
        self.ends.push(end);
    }

    /// Prepares for searches, after the last [`Index::push`].
    pub fn finish(mut self) -> Self {
        let keys = || (0..self.len()).map(|block| self.last_key(block));
        let shared = |key: &[u8]| key.iter().zip(self.last_key(0)).take_while(|(a, b)| a == b).count();
        let shared = keys().map(shared).min().unwrap_or(0);
        (self.heads, self.shared) = (keys().map(|key| head(&key[shared..])).collect(), shared);
        self.keys.shrink_to_fit();
        self.key_ends.shrink_to_fit();
        self.ends.shrink_to_fit();
        self
    }

    #[inline]
    pub fn len(&self) -> usize {
        self.ends.len()
    }

    /// The first block that does not end before `key`, or the number of blocks.
    pub fn find(&self, key: &[u8]) -> usize {
        let prefix = &self.keys[..self.shared];
        let head = match compare(&key[..key.len().min(prefix.len())], prefix) {
            Ordering::Less => return 0,
            Ordering::Greater => return self.len(),
            Ordering::Equal => head(&key[prefix.len()..]),
        };
        let mut from = self.heads.partition_point(|other| *other < head);
        if self.heads.get(from) != Some(&head) {
            return from;
        }
        let mut to = self.heads.partition_point(|other| *other <= head);
        while from < to {
            let middle = from.midpoint(to);
            (from, to) = if self.last_key(middle) < key { (middle + 1, to) } else { (from, middle) };
        }
        from
    }

    #[inline]
    pub fn last_key(&self, block: usize) -> &[u8] {
        let start = block.checked_sub(1).map_or(0, |before| self.key_ends[before]);
        &self.keys[start as usize..self.key_ends[block] as usize]
    }

    pub fn place(&self, block: usize) -> Range<u64> {
        block.checked_sub(1).map_or(0, |before| self.ends[before])..self.ends[block]
    }

    pub fn memory(&self) -> usize {
        self.keys.len() + size_of_val(&self.key_ends[..]) + size_of_val(&self.ends[..]) + size_of_val(&self.heads[..])
    }
}

/// The first eight bytes, as a number with the same order.
fn head(bytes: &[u8]) -> u64 {
    bytes.iter().zip((0..u64::BITS).step_by(8).rev()).map(|(byte, shift)| u64::from(*byte) << shift).sum()
}
