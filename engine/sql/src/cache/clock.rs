//! A map of limited size that evicts the least used entries.
//!
//! Each entry counts its uses, and all wait in a queue. To make room, the first one leaves if its count is 0. If not, it loses one
//! use and goes to the back. So a hit only raises a number, and a flood of entries that are used once passes by those that are used
//! often. This is the generalized CLOCK (Smith, "Sequentiality and Prefetching in Database Systems", 1978).

use std::collections::{BTreeMap, VecDeque};

/// An entry that nobody uses any more stays for at most so many rounds.
const MAX_USES: u8 = 5;

pub struct ClockCache<K, V> {
    entries: BTreeMap<K, Entry<V>>,
    /// The key of each entry, once.
    queue: VecDeque<K>,
    bytes: usize,
}

struct Entry<V> {
    value: V,
    bytes: usize,
    uses: u8,
}

impl<K, V> Default for ClockCache<K, V> {
    fn default() -> Self {
        Self { entries: BTreeMap::new(), queue: VecDeque::new(), bytes: 0 }
    }
}

impl<K: Ord + Clone, V> ClockCache<K, V> {
    /// Counts as a use.
    pub fn get(&mut self, key: &K) -> Option<&mut V> {
        let entry = self.entries.get_mut(key)?;
        entry.uses = MAX_USES.min(entry.uses + 1);
        Some(&mut entry.value)
    }

    /// Adds or replaces an entry, and evicts what exceeds `max_bytes`. An entry that exceeds it alone is not taken.
    pub fn insert(&mut self, key: K, value: V, bytes: usize, max_bytes: usize) {
        let Some(room) = max_bytes.checked_sub(bytes) else { return };
        if let Some(entry) = self.entries.get_mut(&key) {
            self.bytes = self.bytes - entry.bytes + bytes;
            *entry = Entry { value, bytes, uses: entry.uses };
            return self.shrink(usize::MAX, max_bytes);
        }
        // Before, because the new entry has had no chance of a use.
        self.shrink(usize::MAX, room);
        self.bytes += bytes;
        self.queue.push_back(key.clone());
        self.entries.insert(key, Entry { value, bytes, uses: 0 });
    }

    /// Evicts entries until both limits hold.
    pub fn shrink(&mut self, max_entries: usize, max_bytes: usize) {
        if should_check!("the size and the queue of a cache are those of its entries", 4 * self.entries.len()) {
            self.check_entries();
        }
        while self.entries.len() > max_entries || self.bytes > max_bytes {
            let key = self.queue.pop_front().expect("an empty cache has no bytes");
            let entry = self.entries.get_mut(&key).expect("the queue has the keys of the entries");
            if entry.uses == 0 {
                self.bytes -= entry.bytes;
                self.entries.remove(&key);
            } else {
                entry.uses -= 1;
                self.queue.push_back(key);
            }
        }
    }

    fn check_entries(&self) {
        let bytes: usize = self.entries.values().map(|entry| entry.bytes).sum();
        assert_eq!(self.bytes, bytes, "the size of a cache is not that of its entries");
        assert_eq!(self.queue.len(), self.entries.len(), "the queue of a cache does not have each entry once");
    }

    pub fn values(&self) -> impl ExactSizeIterator<Item = &V> {
        self.entries.values().map(|entry| &entry.value)
    }

    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }
}
