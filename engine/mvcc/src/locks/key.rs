//! The key of a lock. A transaction, its session and the lock table each have a copy, so a copy must be cheap.

use std::borrow::Borrow;
use std::cmp::Ordering;
use std::fmt;
use std::ops::Deref;
use std::sync::Arc;

use serde::{Deserialize, Deserializer, Serialize, Serializer};

const SHORT: usize = 15;

/// A short key needs no allocation. The copies of a long one share its bytes.
#[derive(Clone, PartialEq, Eq)]
pub struct Key(Bytes);

#[derive(Clone, PartialEq, Eq)]
enum Bytes {
    Short(Short),
    Long(Arc<[u8]>),
}

/// The bytes, zeros, and the length. Copies of unaligned bytes would stall the processor.
#[derive(Clone, Copy, PartialEq, Eq)]
#[repr(align(8))]
struct Short([u8; SHORT + 1]);

impl<T: AsRef<[u8]>> From<T> for Key {
    #[inline]
    fn from(key: T) -> Self {
        let key = key.as_ref();
        if key.len() > SHORT {
            return Self(Bytes::Long(key.into()));
        }
        let bytes = key.iter().rfold(0, |bytes, byte| bytes << 8 | u128::from(*byte));
        Self(Bytes::Short(Short((bytes | (key.len() as u128) << (8 * SHORT)).to_le_bytes())))
    }
}

impl Deref for Key {
    type Target = [u8];

    #[inline]
    fn deref(&self) -> &[u8] {
        match &self.0 {
            Bytes::Short(Short(bytes)) => &bytes[..usize::from(bytes[SHORT])],
            Bytes::Long(bytes) => bytes,
        }
    }
}

impl Borrow<[u8]> for Key {
    fn borrow(&self) -> &[u8] {
        self
    }
}

impl Ord for Key {
    fn cmp(&self, other: &Self) -> Ordering {
        self[..].cmp(other)
    }
}

impl PartialOrd for Key {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl fmt::Debug for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self[..].fmt(f)
    }
}

impl Serialize for Key {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self[..].serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for Key {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Vec::<u8>::deserialize(deserializer).map(Self::from)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_of_any_length_acts_like_its_bytes() {
        let all: Vec<Vec<u8>> = (0..SHORT + 3).flat_map(|length| [vec![0; length], vec![1; length]]).collect();
        for (a, b) in all.iter().flat_map(|a| all.iter().map(move |b| (a, b))) {
            let (x, y) = (Key::from(a), Key::from(b));
            assert_eq!((x.cmp(&y), x == y, postcard::to_stdvec(&x)), (a.cmp(b), a == b, postcard::to_stdvec(a)));
        }
    }
}
