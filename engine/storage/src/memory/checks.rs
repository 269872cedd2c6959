//! The step check of a store in memory, which also serves as memtable and as keydir.

use std::ops::Bound::Unbounded;

use super::Memory;

impl Memory {
    /// Compares the counters, the index and the heads of the slots with a walk through all leaves.
    pub(super) fn check_leaves(&self) {
        let mut last = None;
        let mut keys = 0_u64;
        let mut size = 0_u64;
        for (key, value) in self.pairs((Unbounded, Unbounded)) {
            assert!(last < Some(key), "{key:?} follows {last:?}");
            assert_eq!(self.value(key), Some(value), "a search for {key:?} differs from a scan");
            last = Some(key);
            keys += 1;
            size += (key.len() + value.len()) as u64;
        }
        assert_eq!((self.keys, self.size), (keys, size), "the counters differ from the leaves");
    }
}
