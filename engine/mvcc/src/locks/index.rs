//! Locks by key, each with its owner, to find those that conflict with another lock.
//!
//! The first few locks and all ranges are a plain list, so each search reads all of them. Only constraints and escalation make ranges.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::fmt::Debug;
use std::ops::Bound;

use super::{Key, Lock, Mode};

knob! {
    /// Up to this many locks, a search in a list is faster than the upkeep of a tree.
    pub(crate) FEW = "locks.unindexed", 24, at least 0
}

/// An owner can have the same lock several times.
#[derive(Clone, Debug, PartialEq)]
pub struct Index<O> {
    keys: BTreeMap<Key, Vec<(O, Mode)>>,
    listed: Vec<(O, Lock)>,
}

impl<O> Default for Index<O> {
    fn default() -> Self {
        Self { keys: BTreeMap::new(), listed: Vec::new() }
    }
}

impl<O: Copy + Eq> Index<O> {
    pub fn insert(&mut self, owner: O, lock: &Lock) {
        match lock.end {
            None if self.listed.len() >= FEW.get() => {
                self.keys.entry(Key::clone(&lock.key)).or_default().push((owner, lock.mode));
            }
            _ => self.listed.push((owner, lock.clone())),
        }
    }

    pub fn remove(&mut self, owner: O, lock: &Lock) {
        if let Some(position) = self.listed.iter().rposition(|other| other.0 == owner && other.1 == *lock) {
            return drop(self.listed.swap_remove(position));
        }
        let Entry::Occupied(mut entry) = self.keys.entry(lock.key.clone()) else {
            unreachable!("the lock was inserted")
        };
        remove_one(entry.get_mut(), &(owner, lock.mode));
        if entry.get().is_empty() {
            entry.remove();
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.keys.is_empty() && self.listed.is_empty()
    }

    /// The locks that conflict with a lock, whoever owns them.
    pub fn conflicts<'a>(&'a self, lock: &'a Lock) -> impl Iterator<Item = (O, Lock)> + 'a {
        let end = lock.end.as_deref().map_or(Bound::Included(&*lock.key), Bound::Excluded);
        let listed = self.listed.iter().filter(|(_, other)| other.conflicts_with(lock));
        self.indexed(lock, (Bound::Included(&lock.key), end)).chain(listed.cloned())
    }

    /// The locks on single keys whose modes conflict with that of `lock`: those from its key upwards, and those downwards.
    pub fn around<'a>(
        &'a self,
        lock: &'a Lock,
    ) -> (impl Iterator<Item = (O, Lock)> + 'a, impl Iterator<Item = (O, Lock)> + 'a) {
        let listed = move |is_above: bool| {
            let is_wanted = move |other: &Lock| {
                other.end.is_none() && (other.key >= lock.key) == is_above && other.mode.conflicts_with(lock.mode)
            };
            self.listed.iter().filter(move |(_, other)| is_wanted(other)).cloned()
        };
        let above = self.indexed(lock, (Bound::Included(&lock.key), Bound::Unbounded));
        let below = self.indexed(lock, (Bound::Unbounded, Bound::Excluded(&lock.key)));
        (listed(true).chain(above), listed(false).chain(below.rev()))
    }

    fn indexed<'a>(
        &'a self,
        lock: &'a Lock,
        keys: (Bound<&[u8]>, Bound<&[u8]>),
    ) -> impl DoubleEndedIterator<Item = (O, Lock)> + use<'a, O> {
        self.keys.range::<[u8], _>(keys).flat_map(move |(key, owners)| {
            let conflicting = owners.iter().filter(|(_, mode)| mode.conflicts_with(lock.mode));
            conflicting.map(|(owner, mode)| (*owner, Lock::new(Key::clone(key), *mode)))
        })
    }
}

impl<O: Copy + Ord + Debug> Index<O> {
    /// A step check: the index has exactly these locks.
    pub(super) fn check_content(&self, mut expected: Vec<(O, Lock)>) {
        let mut found = self.listed.clone();
        for (key, owners) in &self.keys {
            found.extend(owners.iter().map(|(owner, mode)| (*owner, Lock::new(Key::clone(key), *mode))));
        }
        found.sort_unstable();
        expected.sort_unstable();
        assert_eq!(found, expected, "an index of locks differs from their lists");
    }
}

fn remove_one<T: PartialEq>(all: &mut Vec<T>, one: &T) {
    let position = all.iter().rposition(|other| other == one).expect("the lock was inserted");
    all.swap_remove(position);
}
