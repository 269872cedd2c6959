//! A list of distinct keys that takes about 20 bytes for each key besides its own.
//!
//! A load refers to as many rows of another table as it has rows, and each of these has to exist at the commit. So the keys are
//! [packed](PackedKeys), and a hash table with linear probing has their numbers. Only the last key can be removed. No later
//! key has passed its slot then, so the slot just becomes free.

use engine_base::mix::splitmix64;
use serde::{Deserialize, Serialize};

use crate::PackedKeys;

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct KeyList {
    keys: PackedKeys,
    /// The number of a key, counted from 1, or 0 if the slot is free. Their count is a power of two, and at most half are in use.
    slots: Vec<u32>,
}

/// The size of the hash table depends on keys that are gone, so it does not count.
impl PartialEq for KeyList {
    fn eq(&self, other: &Self) -> bool {
        self.keys == other.keys
    }
}

impl KeyList {
    pub fn len(&self) -> usize {
        self.keys.len()
    }

    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// With the copy that the commit makes, roughly.
    pub fn memory(&self) -> usize {
        32 * self.len() + 2 * self.keys.size()
    }

    /// In the order of their insertion.
    pub fn iter(&self) -> impl Iterator<Item = &[u8]> {
        self.keys.iter()
    }

    pub fn contains(&self, key: &[u8]) -> bool {
        !self.is_empty() && self.slots[self.slot_of(key)] != 0
    }

    pub fn insert(&mut self, key: &[u8]) {
        if self.contains(key) {
            return;
        }
        self.keys.push(key);
        let mut first = self.len() - 1;
        if 2 * self.len() > self.slots.len() {
            (self.slots, first) = (vec![0; (2 * self.len()).next_power_of_two()], 0);
        }
        for position in first..self.len() {
            let slot = self.slot_of(self.keys.get(position));
            self.slots[slot] = u32::try_from(position + 1).expect("no memory holds four billion keys");
        }
    }

    pub fn truncate(&mut self, count: usize) {
        if count == 0 {
            *self = Self::default();
        }
        while self.len() > count {
            let slot = self.slot_of(self.keys.get(self.len() - 1));
            self.slots[slot] = 0;
            self.keys.pop();
        }
    }

    /// The slot that has the key, or else the free one where it belongs.
    fn slot_of(&self, key: &[u8]) -> usize {
        let mask = self.slots.len() - 1;
        let mut slot = splitmix64(crc32fast::hash(key).into()) as usize & mask;
        while self.slots[slot] != 0 && self.keys.get(self.slots[slot] as usize - 1) != key {
            slot = (slot + 1) & mask;
        }
        slot
    }
}

#[cfg(test)]
mod tests {
    use bolero::check;

    use super::*;

    #[test]
    fn acts_like_a_list_without_duplicates() {
        check!().with_type::<Vec<(u8, u8)>>().with_iterations(effort::scaled(2_000)).for_each(|steps| {
            let key = |number: u8| vec![number % 16; usize::from(number / 16 % 3)];
            let (mut list, mut model) = (KeyList::default(), Vec::new());
            for &(kind, number) in steps {
                if kind % 8 == 0 {
                    model.truncate(usize::from(number) % (model.len() + 1));
                    list.truncate(model.len());
                } else {
                    model.extend(Some(key(number)).filter(|key| !model.contains(key)));
                    list.insert(&key(number));
                }
                assert!(list.iter().eq(model.iter().map(Vec::as_slice)));
                assert!((0..48).map(key).all(|key| list.contains(&key) == model.contains(&key)));
            }
        });
    }
}
