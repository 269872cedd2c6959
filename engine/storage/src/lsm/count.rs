//! Counts the live pairs, for [`Status`](crate::Status).
//!
//! A write has to know what it replaces. For a new key the filters tell that, but an overwrite would have to read a block,
//! which takes longer than all the rest of the write. So a large store that mostly gets overwrites reads for a sample of them:
//!
//! ```text
//! a removal, a key in a memtable, a key that passes no filter   exact
//! another key, while overwrites are rare or the store is small  exact, by a read
//! another key, otherwise                                        one in 16 is read, and counts 16 times
//! ```
//!
//! For example, if 1,600 values grow by 10 bytes each, about 100 are read, and each adds 160 bytes. The estimate has no bias
//! (Horvitz and Thompson, 1952), and a merge of all tables replaces it by a count. MVCC gives each version a new key, so the
//! counts of a database normally stay exact.

use std::ops::{Add, Sub};

/// Up to this many entries in the tables, the counts are always exact.
pub(super) const ALWAYS_EXACT: u64 = 100_000;
/// One in this many overwrites is read while they are frequent.
const SAMPLE: i64 = 16;
/// Overwrites are frequent if more than one in this many writes passes a filter.
const RARE: u32 = 8;
/// This many overwrites in a row are not yet frequent.
const BURST: u32 = 1024;

/// The number of live pairs and the bytes of their keys and values, or a change of these.
#[derive(Clone, Copy, Default)]
pub(super) struct Live {
    keys: i64,
    size: i64,
}

impl Live {
    pub fn new(keys: u64, size: u64) -> Option<Self> {
        Some(Self { keys: keys.try_into().ok()?, size: size.try_into().ok()? })
    }

    /// A key with a value of this length, or nothing.
    pub fn of(key: &[u8], value: Option<usize>) -> Self {
        value.map_or_else(Self::default, |value| Self { keys: 1, size: (key.len() + value) as i64 })
    }

    pub fn times(self, weight: i64) -> Self {
        Self { keys: self.keys * weight, size: self.size * weight }
    }

    /// An estimate can be below zero, which no caller is told.
    pub fn keys(self) -> u64 {
        self.keys.max(0).unsigned_abs()
    }

    pub fn size(self) -> u64 {
        self.size.max(0).unsigned_abs()
    }
}

impl Add for Live {
    type Output = Self;

    fn add(self, other: Self) -> Self {
        Self { keys: self.keys + other.keys, size: self.size + other.size }
    }
}

impl Sub for Live {
    type Output = Self;

    fn sub(self, other: Self) -> Self {
        self + other.times(-1)
    }
}

/// Chooses the overwrites that read their old value.
#[derive(Default)]
pub(super) struct Sampler {
    /// A leaky bucket: a write that passes a filter adds [`RARE`], and each write takes one.
    level: u32,
}

impl Sampler {
    /// How many writes this one counts for. With 0 it need not read.
    pub fn weight(&mut self, hash: u64, passes_filter: bool) -> i64 {
        self.level = (self.level + RARE * u32::from(passes_filter)).saturating_sub(1).min(2 * RARE * BURST);
        if !passes_filter || self.level <= RARE * BURST {
            return 1;
        }
        // By the hash, so that no rhythm of the writes can bias the sample.
        if hash.is_multiple_of(SAMPLE.unsigned_abs()) { SAMPLE } else { 0 }
    }
}
