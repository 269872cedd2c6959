//! Locks by key, each with its owner, to find those that conflict with another lock.
//!
//! Ranges are a plain list, so each search reads all of them. Only constraints and escalation make ranges.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::ops::Bound;

use super::{Key, Lock, Mode};

/// An owner can have the same lock several times.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Index<O> {
    keys: BTreeMap<Key, Vec<(O, Mode)>>,
    ranges: Vec<(O, Lock)>,
}

impl<O> Default for Index<O> {
    fn default() -> Self {
        Self { keys: BTreeMap::new(), ranges: Vec::new() }
    }
}

impl<O: Copy + Eq> Index<O> {
    pub fn insert(&mut self, owner: O, lock: &Lock) {
        match lock.end {
            None => self.keys.entry(Key::clone(&lock.key)).or_default().push((owner, lock.mode)),
            Some(_) => self.ranges.push((owner, lock.clone())),
        }
    }

    pub fn remove(&mut self, owner: O, lock: Lock) {
        if lock.end.is_some() {
            return remove_one(&mut self.ranges, &(owner, lock));
        }
        let Entry::Occupied(mut entry) = self.keys.entry(lock.key) else { unreachable!("the lock was inserted") };
        remove_one(entry.get_mut(), &(owner, lock.mode));
        if entry.get().is_empty() {
            entry.remove();
        }
    }

    /// The locks that conflict with a lock, whoever owns them.
    pub fn conflicts<'a>(&'a self, lock: &'a Lock) -> impl Iterator<Item = (O, Lock)> + 'a {
        let end = lock.end.as_deref().map_or(Bound::Included(&*lock.key), Bound::Excluded);
        let ranges = self.ranges.iter().filter(|(_, range)| range.conflicts_with(lock));
        self.keys_up_to(lock, end).chain(ranges.cloned())
    }

    /// The locks on single keys from that of `lock` to `end` whose modes conflict with its mode.
    pub fn keys_up_to<'a>(&'a self, lock: &'a Lock, end: Bound<&[u8]>) -> impl Iterator<Item = (O, Lock)> + use<'a, O> {
        self.keys.range::<[u8], _>((Bound::Included(&*lock.key), end)).flat_map(move |(key, owners)| {
            let conflicting = owners.iter().filter(|(_, mode)| mode.conflicts_with(lock.mode));
            conflicting.map(|(owner, mode)| (*owner, Lock::new(Key::clone(key), *mode)))
        })
    }
}

fn remove_one<T: PartialEq>(all: &mut Vec<T>, one: &T) {
    let position = all.iter().rposition(|other| other == one).expect("the lock was inserted");
    all.swap_remove(position);
}
