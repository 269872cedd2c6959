//! How much disk space a store needs to apply a batch.

use engine_base::disk::Disk;

/// What a compaction leaves free. On a disk that defers writes, one that does not fit would not fail. It would wait for ever, and
/// so would the removals behind it.
pub(crate) fn slack(disk: &impl Disk) -> u64 {
    if disk.can_fall_behind() { 64 << 10 } else { 0 }
}

/// An estimate of the space that a batch takes, with the store's own log. The default is that of a store which appends batches.
// Nodes signal it to each other, so the fields are a wire format.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct Cost {
    /// For each byte of keys and values.
    pub(super) per_byte: u64,
    /// For each key, because it may change a page of its own.
    pub(super) per_key: u64,
    /// The most for all keys together, because the store has only so many pages.
    pub(super) for_all_keys: u64,
}

impl Default for Cost {
    fn default() -> Self {
        Self { per_byte: 3, per_key: 0, for_all_keys: 0 }
    }
}

impl Cost {
    /// The bytes of disk for a batch with this many keys, and bytes of keys and values.
    #[doc(hidden)]
    pub fn of(self, keys: usize, bytes: usize) -> u64 {
        self.per_byte * bytes as u64 + (self.per_key * keys as u64).min(self.for_all_keys)
    }
}
