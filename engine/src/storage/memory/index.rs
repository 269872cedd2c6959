//! Finds the leaf for a key: two levels of sorted arrays with the lower bounds of all leaves.
//!
//! A search compares the first 16 bytes of the bounds as numbers, without branches, and reads a whole bound only if these
//! bytes are equal. A `BTreeMap` needs twice the time, and each lookup and each write begins here. Groups of leaves are split,
//! and never merged: an empty one is removed.

use std::ops::{Index as Get, IndexMut as GetMut};
use std::sync::Arc;

use super::Leaf;

knob! {
    /// A group with more leaves is split.
    GROUP = "memory.group", if cfg!(test) { 3 } else { 256 }, at least 1
}

/// A group, and a position in it. Valid until a leaf is inserted or removed.
pub(super) type Place = (usize, usize);

/// The bound of a leaf is greater than all keys of the leaf before, and at most its own first key. The first leaf has the
/// empty key.
#[derive(Clone, Debug, Default)]
pub(super) struct Index(Level<Level<Arc<Leaf>>>);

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
        // Each commit writes its position to the first leaf, and many append to the last one.
        match self.heads[..] {
            [.., last] if last < head => return Some(self.heads.len() - 1),
            [_, second, ..] if head < second && self.bounds[0].is_empty() => return Some(0),
            _ => {}
        }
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
        let group = self.0.find(head, key)?;
        Some((group, self.0.items[group].find(head, key)?))
    }

    pub fn next(&self, (group, position): Place) -> Option<Place> {
        if position + 1 < self.0.items[group].items.len() {
            return Some((group, position + 1));
        }
        (group + 1 < self.0.items.len()).then_some((group + 1, 0))
    }

    pub fn previous(&self, (group, position): Place) -> Option<Place> {
        if position > 0 {
            return Some((group, position - 1));
        }
        let group = group.checked_sub(1)?;
        Some((group, self.0.items[group].items.len() - 1))
    }

    pub fn last(&self) -> Option<Place> {
        self.previous((self.0.items.len(), 0))
    }

    /// The leaves from one place to another, both included.
    pub fn between(&self, first: Place, last: Place) -> impl DoubleEndedIterator<Item = &Arc<Leaf>> {
        (first.0..=last.0).flat_map(move |group| {
            let leaves = &self.0.items[group].items;
            let start = if group == first.0 { first.1 } else { 0 };
            &leaves[start..if group == last.0 { last.1 + 1 } else { leaves.len() }]
        })
    }

    /// Adds the first leaf, without pairs.
    pub fn begin(&mut self) -> Place {
        assert!(self.0.items.is_empty(), "the index has a first leaf already");
        let mut group = Level::default();
        group.insert(0, &[], Arc::default());
        self.0.insert(0, &[], group);
        (0, 0)
    }

    /// Adds a leaf, with its first key as its bound.
    pub fn insert_after(&mut self, (group, position): Place, leaf: Leaf) {
        let (leaves, leaf) = (&mut self.0.items[group], Arc::new(leaf));
        leaves.insert(position + 1, leaf.pair(0).0, Arc::clone(&leaf));
        if leaves.items.len() > GROUP.get() {
            let later = leaves.split_off(leaves.items.len() / 2);
            self.0.insert(group + 1, &later.bounds[0].clone(), later);
        }
    }

    /// Removes a leaf. The first one can go only if it is the last one too.
    pub fn remove(&mut self, (group, position): Place) -> Arc<Leaf> {
        let leaves = &mut self.0.items[group];
        let leaf = leaves.remove(position);
        if leaves.items.is_empty() {
            self.0.remove(group);
        } else if position == 0 {
            (self.0.heads[group], self.0.bounds[group]) = (leaves.heads[0], leaves.bounds[0].clone());
        }
        leaf
    }
}

impl Get<Place> for Index {
    type Output = Arc<Leaf>;

    #[inline]
    fn index(&self, (group, position): Place) -> &Arc<Leaf> {
        &self.0.items[group].items[position]
    }
}

impl GetMut<Place> for Index {
    #[inline]
    fn index_mut(&mut self, (group, position): Place) -> &mut Arc<Leaf> {
        &mut self.0.items[group].items[position]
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
