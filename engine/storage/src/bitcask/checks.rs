//! The step checks of BitCask. They compare values by their checksums, and so read no file.

use std::ops::Bound::Unbounded;

use super::BitCask;
use super::keydir::Keydir;
use crate::checks::{assert_path_synced, assert_synced};
use engine_base::disk::Disk;

impl<D: Disk> BitCask<D> {
    /// Checks what the earlier steps have left.
    pub(super) fn check_before_batch(&self) {
        if should_check!("the disk has synced what BitCask calls durable") {
            self.check_synced();
        }
        if should_check!("a keydir has the pairs that batches have left", 4 * self.current.keydir.len() as usize) {
            self.check_keydir();
        }
    }

    /// All batches are durable.
    pub(super) fn check_flushed(&self) {
        if should_check!("a flush of BitCask covers all records") {
            assert_eq!(self.current.data.synced(), self.current.end, "a flush has left records out");
            self.check_synced();
        }
    }

    fn check_synced(&self) {
        assert_path_synced(&self.disk, &self.paths.data);
        let end = self.current.end;
        if self.current.data.synced() >= end {
            assert_synced(&self.current.data.file, &self.paths.data);
        }
    }

    fn check_keydir(&self) {
        let Some(model) = &self.model else { return };
        let keydir = &self.current.keydir;
        let mut size = 0_u64;
        for (key, entry) in keydir.range((Unbounded, Unbounded)) {
            model.check_key(key);
            assert!(entry.offset + u64::from(entry.len) <= self.current.end, "{key:?} lies behind the file's end");
            size += key.len() as u64 + u64::from(entry.len);
        }
        assert_eq!(keydir.size(), size, "the size of the keydir differs from its entries");
        for (key, value) in model.pairs() {
            let found = keydir.get(key).map(|entry| entry.crc);
            assert_eq!(found, Some(crc32fast::hash(value)), "the keydir lacks the last value of {key:?}");
        }
    }
}

/// Each pair of a compaction's new file is one of the old file.
pub(super) fn check_copy(old: &Keydir, new: &Keydir) {
    for (key, copy) in new.range((Unbounded, Unbounded)) {
        let original = old.get(key).map(|entry| (entry.len, entry.crc));
        assert_eq!(Some((copy.len, copy.crc)), original, "a compaction changes the value of {key:?}");
    }
}
