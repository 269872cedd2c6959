//! A hash table that keeps its entries in the order of their insertion, so that reports follow the file.

use std::hash::Hash;

use hashbrown::HashMap;
use rustc_hash::FxBuildHasher;

pub(super) struct Table<K, V> {
    places: HashMap<K, usize, FxBuildHasher>,
    entries: Vec<(K, V)>,
}

impl<K, V> Default for Table<K, V> {
    fn default() -> Self {
        Self { places: HashMap::default(), entries: Vec::new() }
    }
}

impl<K: Copy + Eq + Hash, V: Default> Table<K, V> {
    /// The entry of a key, which is made if it is missing.
    pub(super) fn entry(&mut self, key: K) -> &mut V {
        let place = *self.places.entry(key).or_insert(self.entries.len());
        if place == self.entries.len() {
            self.entries.push((key, V::default()));
        }
        &mut self.entries[place].1
    }

    pub(super) fn get(&self, key: K) -> Option<&V> {
        self.places.get(&key).map(|place| &self.entries[*place].1)
    }

    pub(super) fn entries(&self) -> &[(K, V)] {
        &self.entries
    }
}
