//! Keys that lie side by side in one buffer.
//!
//! The commit of a load names each row that the load refers to. A vector for each of a million keys would take 40 MB in every copy
//! of that commit. The encoding is that of a `Vec<Vec<u8>>`, which the Raft log has always had for these keys.

use std::fmt;

use serde::de::{SeqAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_bytes::{ByteBuf, Bytes};

/// A list of keys that takes 8 bytes for each key besides its own.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PackedKeys {
    bytes: Vec<u8>,
    /// Where each key ends in `bytes`.
    ends: Vec<usize>,
}

impl PackedKeys {
    /// In the order of their insertion.
    pub fn iter(&self) -> impl ExactSizeIterator<Item = &[u8]> {
        (0..self.len()).map(|position| self.get(position))
    }

    pub(crate) fn len(&self) -> usize {
        self.ends.len()
    }

    /// The bytes of all keys together.
    pub(crate) fn size(&self) -> usize {
        self.bytes.len()
    }

    pub(crate) fn get(&self, position: usize) -> &[u8] {
        let start = position.checked_sub(1).map_or(0, |before| self.ends[before]);
        &self.bytes[start..self.ends[position]]
    }

    pub(crate) fn push(&mut self, key: &[u8]) {
        self.bytes.extend_from_slice(key);
        self.ends.push(self.bytes.len());
    }

    pub(crate) fn pop(&mut self) {
        self.ends.pop();
        self.bytes.truncate(self.ends.last().copied().unwrap_or(0));
    }
}

impl<'a> FromIterator<&'a [u8]> for PackedKeys {
    fn from_iter<I: IntoIterator<Item = &'a [u8]>>(keys: I) -> Self {
        let keys = keys.into_iter();
        let mut packed = Self { bytes: Vec::new(), ends: Vec::with_capacity(keys.size_hint().0) };
        for key in keys {
            packed.push(key);
        }
        packed
    }
}

impl Serialize for PackedKeys {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_seq(self.iter().map(Bytes::new))
    }
}

impl<'de> Deserialize<'de> for PackedKeys {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_seq(Self::default())
    }
}

impl<'de> Visitor<'de> for PackedKeys {
    type Value = Self;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("a list of keys")
    }

    fn visit_seq<A: SeqAccess<'de>>(mut self, mut keys: A) -> Result<Self, A::Error> {
        while let Some(key) = keys.next_element::<ByteBuf>()? {
            self.push(&key);
        }
        Ok(self)
    }
}

#[cfg(test)]
mod tests {
    use super::PackedKeys;

    #[test]
    fn the_encoding_is_that_of_a_vector_of_keys() {
        let keys = vec![b"first".to_vec(), Vec::new(), vec![200; 300]];
        let packed: PackedKeys = keys.iter().map(Vec::as_slice).collect();
        let encoded = postcard::to_stdvec(&keys).unwrap();
        assert_eq!(postcard::to_stdvec(&packed).unwrap(), encoded);
        assert_eq!(postcard::from_bytes::<PackedKeys>(&encoded).unwrap(), packed);
    }
}
