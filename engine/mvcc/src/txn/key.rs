//! The key of a buffered write.
//!
//! A load adds each key behind all others, for which a `BTreeMap` compares it with about 40 of them. So a key carries its first
//! bytes as numbers, and most of these comparisons need neither a call nor the key's memory.

use std::borrow::Borrow;
use std::ops::Deref;

use serde::{Deserialize, Serialize};

/// It compares, and is serialised, like its bytes.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(from = "Vec<u8>", into = "Vec<u8>")]
pub(super) struct WrittenKey {
    /// The first 16 bytes, filled with zeros.
    head: (u64, u64),
    bytes: Vec<u8>,
}

impl From<Vec<u8>> for WrittenKey {
    #[inline]
    fn from(bytes: Vec<u8>) -> Self {
        let mut head = [0; size_of::<u128>()];
        let length = bytes.len().min(head.len());
        head[..length].copy_from_slice(&bytes[..length]);
        let head = u128::from_be_bytes(head);
        Self { head: ((head >> u64::BITS) as u64, head as u64), bytes }
    }
}

impl From<WrittenKey> for Vec<u8> {
    #[inline]
    fn from(key: WrittenKey) -> Self {
        key.bytes
    }
}

impl Deref for WrittenKey {
    type Target = Vec<u8>;

    fn deref(&self) -> &Vec<u8> {
        &self.bytes
    }
}

impl Borrow<Vec<u8>> for WrittenKey {
    fn borrow(&self) -> &Vec<u8> {
        &self.bytes
    }
}

impl Borrow<[u8]> for WrittenKey {
    fn borrow(&self) -> &[u8] {
        &self.bytes
    }
}
