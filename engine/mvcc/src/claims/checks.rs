//! The step check of claims: their indexes and their memory against the two lists.

use std::collections::{BTreeMap, BTreeSet};

use super::{Claims, LOCK};
use crate::locks::Key;

impl Claims {
    pub(super) fn check_indexes(&self) {
        if !should_check!("the indexes of claims follow their lists", 8 * (self.locks.len() + self.reads.len())) {
            return;
        }
        let mut keys = BTreeMap::<Key, [u8; 2]>::new();
        let mut memory = 0;
        for (list, locks) in [&self.locks, &self.reads].into_iter().enumerate() {
            let distinct: BTreeSet<_> = locks.iter().collect();
            assert_eq!(distinct.len(), locks.len(), "a claim is listed twice in {locks:?}");
            let ranges: BTreeSet<_> = locks.iter().filter(|lock| lock.end.is_some()).cloned().collect();
            assert_eq!(self.ranges[list], ranges, "the index of claimed ranges differs");
            for lock in locks {
                memory += LOCK + lock.key.len();
                if lock.end.is_none() {
                    keys.entry(lock.key.clone()).or_default()[list] |= 1 << lock.mode as u8;
                }
            }
        }
        assert_eq!(self.memory, memory, "the memory of claims differs");
        if !self.keys.is_empty() {
            assert_eq!(self.keys, keys, "the index of claimed keys differs");
        }
    }
}
