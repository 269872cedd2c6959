//! The keydir: the place of each live key's value in the data file. It is a store in memory, so that readers can keep its
//! leaves.

use std::sync::Arc;

use super::format::OPERATION_HEADER;
use crate::memory::{Leaf, Memory};
use crate::{KeyRange, Storage as _};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Entry {
    /// The offset of its first byte in the data file.
    pub offset: u64,
    pub len: u32,
    /// The value's checksum. A later read must match it.
    pub crc: u32,
}

impl Entry {
    fn encode(self) -> [u8; 16] {
        let mut bytes = [0; 16];
        bytes[..8].copy_from_slice(&self.offset.to_le_bytes());
        bytes[8..12].copy_from_slice(&self.len.to_le_bytes());
        bytes[12..].copy_from_slice(&self.crc.to_le_bytes());
        bytes
    }

    pub(super) fn decode(bytes: &[u8]) -> Self {
        let [offset @ .., a, b, c, d, e, f, g, h] = *<&[u8; 16]>::try_from(bytes).expect("an entry has 16 bytes");
        let (len, crc) = (u32::from_le_bytes([a, b, c, d]), u32::from_le_bytes([e, f, g, h]));
        Self { offset: u64::from_le_bytes(offset), len, crc }
    }
}

#[derive(Debug, Default)]
pub(super) struct Keydir {
    entries: Memory,
    /// Bytes of the live keys and values.
    size: u64,
}

impl Keydir {
    pub(super) fn get(&self, key: &[u8]) -> Option<Entry> {
        self.entries.value(key).map(Entry::decode)
    }

    /// The entries of a range. An invalid range is empty.
    pub(super) fn range(&self, range: KeyRange) -> impl DoubleEndedIterator<Item = (&[u8], Entry)> {
        self.entries.pairs(range).map(|(key, entry)| (key, Entry::decode(entry)))
    }

    /// See [`crate::Storage::find`].
    pub(super) fn seek(&self, key: &[u8], reverse: bool) -> Option<(&Arc<Leaf>, usize)> {
        self.entries.seek(key, reverse)
    }

    /// Sets a key's entry; `None` removes it.
    pub(super) fn put(&mut self, key: &[u8], entry: Option<Entry>) {
        let size = |entry: Entry| key.len() as u64 + u64::from(entry.len);
        let old = self.get(key).map_or(0, size);
        self.size = self.size + entry.map_or(0, size) - old;
        match entry {
            Some(entry) => self.entries.set(key, &entry.encode()),
            None => self.entries.remove(key),
        }
    }

    pub(super) fn len(&self) -> u64 {
        self.entries.status().keys
    }

    pub(super) fn size(&self) -> u64 {
        self.size
    }

    /// Bytes that the live pairs take in the data file, with the header of each operation.
    pub(super) fn disk_size(&self) -> u64 {
        self.size + self.len() * OPERATION_HEADER as u64
    }
}
