//! Bloom filters, which tell that a table does not have a key without reading a block.
//!
//! The filter is *blocked*: all bits of one hash are in one cache line (Putze, Sanders and Singler, "Cache-, Hash- and
//! Space-Efficient Bloom Filters", 2007). About one absent key in a hundred passes.
//!
//! MVCC looks for the newest version of a key, whose number it does not know. So each key is added twice:
//!
//! ```text
//! user's key | version (9 bytes)
//! '--stem--'                         for `find_version`
//! '---------whole--------------'     for `get`, and for counting the keys that a batch adds
//! ```
//!
//! For example, a table with `a|3` and `a|5` adds three hashes. A search for the last version up to `a|9` passes the
//! filter, and a `get` of `a|9` does not. The hash function is part of the format.

use crate::VERSION_BYTES;
use engine_base::mix::splitmix64;

const LINE: usize = 64;
const BITS_PER_HASH: usize = 10;
/// Each takes nine bits of a 64-bit number.
const PROBES: u32 = 7;

/// A key without its version.
pub(super) fn stem(key: &[u8]) -> &[u8] {
    &key[..key.len().saturating_sub(VERSION_BYTES)]
}

#[derive(Clone, Copy)]
pub(super) struct Hashes {
    pub stem: u64,
    pub whole: u64,
}

impl Hashes {
    #[inline]
    pub fn of(key: &[u8]) -> Self {
        let (stem, suffix) = key.split_at(stem(key).len());
        let stem = absorb(splitmix64(key.len() as u64), stem);
        Self { stem, whole: absorb(stem, suffix) }
    }
}

fn absorb(state: u64, bytes: &[u8]) -> u64 {
    let (words, rest) = bytes.as_chunks();
    let state = words.iter().fold(state, |state, word| splitmix64(state ^ u64::from_le_bytes(*word)));
    splitmix64(state ^ rest.iter().fold(0, |word, byte| word << 8 | u64::from(*byte)))
}

pub(super) struct Filter {
    lines: Vec<[u8; LINE]>,
}

impl Filter {
    pub fn of(hashes: &[u64]) -> Self {
        let mut filter = Self { lines: vec![[0; LINE]; (hashes.len() * BITS_PER_HASH).div_ceil(8 * LINE)] };
        for &hash in hashes {
            let line = filter.line(hash);
            for (byte, mask) in bits(hash) {
                filter.lines[line][byte] |= mask;
            }
        }
        filter
    }

    pub fn decode(bytes: &[u8]) -> Option<Self> {
        let (lines, rest) = bytes.as_chunks();
        (!lines.is_empty() && rest.is_empty()).then(|| Self { lines: lines.to_vec() })
    }

    pub fn bytes(&self) -> &[u8] {
        self.lines.as_flattened()
    }

    #[inline]
    pub fn may_have(&self, hash: u64) -> bool {
        let line = &self.lines[self.line(hash)];
        // Without a branch for each bit, which the processor could not predict.
        bits(hash).fold(0, |missing, (byte, mask)| missing | mask & !line[byte]) == 0
    }

    fn line(&self, hash: u64) -> usize {
        ((u128::from(hash) * self.lines.len() as u128) >> 64) as usize
    }
}

/// The bits of a hash in its line, each as a byte and a mask.
fn bits(hash: u64) -> impl Iterator<Item = (usize, u8)> {
    let mixed = splitmix64(hash);
    (0..PROBES).map(move |probe| {
        let bit = (mixed >> (9 * probe)) as usize % (8 * LINE);
        (bit / 8, 1 << (bit % 8))
    })
}
