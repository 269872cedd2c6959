//! Finds the leaf for a key: two levels of sorted arrays with the lower bounds of all leaves.
//!
//! A search compares the first 16 bytes of the bounds as numbers, without branches, and reads a whole bound only if these
//! bytes are equal. A `BTreeMap` needs twice the time, and each lookup and each write begins here. Groups of leaves are split,
//! and never merged: an empty one is removed.

use std::ops::{Index as Get, IndexMut as GetMut};
use std::sync::Arc;

use super::{Leaf, Packed};

knob! {
    /// A group with more leaves is split.
    GROUP = "memory.group", 256, at least 1
}

/// A group, and a position in it. Valid until a leaf is inserted or removed.
pub(super) type Place = (usize, usize);

/// The bound of a leaf is greater than all keys of the leaf before, and at most its own first key. The first leaf has the
/// empty key.
#[derive(Clone, Debug, Default)]
pub(super) struct Index {
    groups: Level<Level<Arc<Leaf>>>,
    /// Where the last new key went. Searches try it first, because new keys often ascend. It may be out of date.
    hint: Place,
}

/// Items in the order of their bounds.
#[derive(Clone, Debug, Default)]
struct Level<T> {
    heads: Vec<u128>,
    bounds: Vec<Box<[u8]>>,
    items: Vec<T>,
}

impl<T> Level<T> {
    /// The last item whose bound is at most `key`.
    #[inline]
    fn find(&self, head: u128, key: &[u8]) -> Option<usize> {
        let last = count_up_to(&self.heads, head).checked_sub(1)?;
        if self.heads[last] < head {
            return Some(last);
        }
        let first = self.heads[..last].partition_point(|other| *other < head);
        (first + self.bounds[first..=last].partition_point(|bound| **bound <= *key)).checked_sub(1)
    }

    fn insert(&mut self, position: usize, bound: &[u8], item: T) {
        self.heads.insert(position, head(bound));
        self.bounds.insert(position, bound.into());
        self.items.insert(position, item);
    }

    fn remove(&mut self, position: usize) -> T {
        self.heads.remove(position);
        self.bounds.remove(position);
        self.items.remove(position)
    }

    fn split_off(&mut self, at: usize) -> Self {
        Self { heads: self.heads.split_off(at), bounds: self.bounds.split_off(at), items: self.items.split_off(at) }
    }
}

impl Index {
    /// The only leaf that can hold a key. `None` if there is no leaf.
    #[inline]
    pub fn find(&self, key: &[u8]) -> Option<Place> {
        let head = head(key);
        // Each commit also writes its position to the first leaf.
        if let Some(place) = [self.hint, (0, 0)].into_iter().find(|place| self.is_within(*place, head)) {
            return Some(place);
        }
        let group = self.groups.find(head, key)?;
        Some((group, self.groups.items[group].find(head, key)?))
    }

    /// Like [`Index::find`] for each key. The keys of a join are of one table, and so mostly in the group of the key before.
    pub fn find_all(&self, keys: &Packed) -> Vec<Option<Place>> {
        let (heads, mut group) = (&self.groups.heads, 0);
        let find = |key| {
            let head = head(key);
            if !(*heads.get(group)? < head && heads.get(group + 1).is_none_or(|next| head < *next)) {
                group = self.groups.find(head, key)?;
            }
            Some((group, self.groups.items[group].find(head, key)?))
        };
        keys.iter().map(find).collect()
    }

    /// Notes where a new key went.
    pub fn expect_more_at(&mut self, place: Place) {
        self.hint = place;
    }

    /// Whether a leaf certainly holds all keys with this head.
    #[inline]
    fn is_within(&self, (group, position): Place, head: u128) -> bool {
        let Some([low, rest @ ..]) = self.groups.items.get(group).and_then(|leaves| leaves.heads.get(position..))
        else {
            return false;
        };
        let high = rest.first().or(self.groups.heads.get(group + 1)).unwrap_or(&u128::MAX);
        // A longer bound can have the same head, but the first bound is empty. One comparison is easier to predict than two.
        let low = low.saturating_add(u128::from(group + position > 0));
        head.wrapping_sub(low) < high.saturating_sub(low)
    }

    pub fn next(&self, (group, position): Place) -> Option<Place> {
        if position + 1 < self.groups.items[group].items.len() {
            return Some((group, position + 1));
        }
        (group + 1 < self.groups.items.len()).then_some((group + 1, 0))
    }

    pub fn previous(&self, (group, position): Place) -> Option<Place> {
        if position > 0 {
            return Some((group, position - 1));
        }
        let group = group.checked_sub(1)?;
        Some((group, self.groups.items[group].items.len() - 1))
    }

    pub fn last(&self) -> Option<Place> {
        self.previous((self.groups.items.len(), 0))
    }

    /// The leaves from one place to another, both included.
    pub fn between(&self, first: Place, last: Place) -> impl DoubleEndedIterator<Item = &Arc<Leaf>> {
        (first.0..=last.0).flat_map(move |group| {
            let leaves = &self.groups.items[group].items;
            let start = if group == first.0 { first.1 } else { 0 };
            &leaves[start..if group == last.0 { last.1 + 1 } else { leaves.len() }]
        })
    }

    /// Adds the first leaf, without pairs.
    pub fn begin(&mut self) -> Place {
        assert!(self.groups.items.is_empty(), "the index has a first leaf already");
        let mut group = Level::default();
        group.insert(0, &[], Arc::default());
        self.groups.insert(0, &[], group);
        (0, 0)
    }

    /// Adds a leaf, with its first key as its bound.
    pub fn insert_after(&mut self, (group, position): Place, leaf: Leaf) {
        let (leaves, leaf) = (&mut self.groups.items[group], Arc::new(leaf));
        leaves.insert(position + 1, leaf.pair(0).0, Arc::clone(&leaf));
        if leaves.items.len() > GROUP.get() {
            let later = leaves.split_off(leaves.items.len() / 2);
            self.groups.insert(group + 1, &later.bounds[0].clone(), later);
        }
    }

    /// Removes a leaf. The first one can go only if it is the last one too.
    pub fn remove(&mut self, (group, position): Place) -> Arc<Leaf> {
        let leaves = &mut self.groups.items[group];
        let leaf = leaves.remove(position);
        if leaves.items.is_empty() {
            self.groups.remove(group);
        } else if position == 0 {
            (self.groups.heads[group], self.groups.bounds[group]) = (leaves.heads[0], leaves.bounds[0].clone());
        }
        leaf
    }
}

impl Get<Place> for Index {
    type Output = Arc<Leaf>;

    #[inline]
    fn index(&self, (group, position): Place) -> &Arc<Leaf> {
        &self.groups.items[group].items[position]
    }
}

impl GetMut<Place> for Index {
    #[inline]
    fn index_mut(&mut self, (group, position): Place) -> &mut Arc<Leaf> {
        &mut self.groups.items[group].items[position]
    }
}

/// The number of heads up to `head`. The compiler gives a binary search of such wide numbers branches, which the processor
/// guesses wrong. A sum of three comparisons has none.
#[inline]
fn count_up_to(heads: &[u128], head: u128) -> usize {
    let (mut first, mut length) = (0, heads.len());
    while length >= 4 {
        let quarter = length / 4;
        first += quarter * (1..4).map(|nth| usize::from(heads[first + nth * quarter - 1] <= head)).sum::<usize>();
        length -= 3 * quarter;
    }
    first + heads[first..first + length].iter().filter(|other| **other <= head).count()
}

/// The first 16 bytes of a key as a number with the same order. A shorter key is padded with zeros.
#[inline]
fn head(key: &[u8]) -> u128 {
    match key.first_chunk() {
        Some(head) => u128::from_be_bytes(*head),
        None => {
            key.iter().fold(0u128, |head, byte| head << 8 | u128::from(*byte)).unbounded_shl(128 - 8 * key.len() as u32)
        }
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_search_by_quarters_equals_a_binary_search() {
        for length in 0..90 {
            let heads: Vec<u128> = (0..length).map(|n| n * 2 / 3 + 1).collect();
            for head in 0..=length {
                assert_eq!(super::count_up_to(&heads, head), heads.partition_point(|other| *other <= head));
            }
        }
    }
}
