//! Storage in memory: a tree of leaves with packed pairs. Nothing survives the process; a node that uses it
//! applies its whole log again.
//!
//! An [`index`] finds the [`leaf::Leaf`] for a key. So a scan reads memory in order, and a search takes few steps.
//!
//! Readers can keep a leaf. A batch that changes it then changes a copy, and the reader's one stays as it was.

mod checks;
mod index;
mod leaf;

use std::borrow::Cow;
use std::ops::Bound;
use std::sync::Arc;

use self::index::{Index, Place};
use self::leaf::LEAF;
use super::bitcask::check_size;
use super::{Batch, Block, Entry, Error, Flushing, KeyRange, Lent, Packed, Pair, Status, Storage, is_empty_range};

pub use self::leaf::{Leaf, compare};

#[derive(Clone, Debug, Default)]
pub struct Memory {
    /// No leaf is empty.
    leaves: Index,
    keys: u64,
    size: u64,
}

impl Memory {
    pub fn new() -> Self {
        Self::default()
    }

    pub(super) fn value(&self, key: &[u8]) -> Option<&[u8]> {
        self.leaves[self.leaves.find(key)?].get(key)
    }

    /// The first pair from `key` on, or with `reverse` the last one up to it, as a position in its leaf.
    pub(super) fn seek(&self, key: &[u8], reverse: bool) -> Option<(&Arc<Leaf>, usize)> {
        let place = self.leaves.find(key)?;
        if reverse {
            return self.last_in(place, key);
        }
        let position = self.leaves[place].before(key);
        if position < self.leaves[place].len() {
            return Some((&self.leaves[place], position));
        }
        Some((&self.leaves[self.leaves.next(place)?], 0))
    }

    pub(super) fn last_leaf(&self) -> Option<&Arc<Leaf>> {
        Some(&self.leaves[self.leaves.last()?])
    }

    /// The leaf after one of this store's leaves, or with `reverse` the one before.
    pub(super) fn leaf_beside(&self, leaf: &Leaf, reverse: bool) -> Option<&Arc<Leaf>> {
        let place = self.leaves.find(leaf.pair(0).0)?;
        Some(&self.leaves[if reverse { self.leaves.previous(place) } else { self.leaves.next(place) }?])
    }

    /// The last pair up to `key`, given the leaf that can hold the key.
    #[inline]
    fn last_in(&self, place: Place, key: &[u8]) -> Option<(&Arc<Leaf>, usize)> {
        let leaf = &self.leaves[place];
        match leaf.up_to(key) {
            0 => {
                let before = &self.leaves[self.leaves.previous(place)?];
                Some((before, before.len() - 1))
            }
            count => Some((leaf, count - 1)),
        }
    }

    pub(super) fn pairs(&self, range: KeyRange) -> impl DoubleEndedIterator<Item = (&[u8], &[u8])> {
        let place = |bound: &Bound<Vec<u8>>, open| match bound {
            Bound::Included(key) | Bound::Excluded(key) => self.leaves.find(key),
            Bound::Unbounded => open,
        };
        let ends = place(&range.0, Some((0, 0))).zip(place(&range.1, self.leaves.last()));
        let leaves = ends.filter(|_| !is_empty_range(&range)).map(|(first, last)| self.leaves.between(first, last));
        leaves
            .into_iter()
            .flatten()
            .flat_map(move |leaf| leaf.within(range.0.as_ref().map(Vec::as_slice), range.1.as_ref().map(Vec::as_slice)))
    }

    pub(super) fn set(&mut self, key: &[u8], value: &[u8]) {
        let place = self.leaves.find(key).unwrap_or_else(|| self.leaves.begin());
        let leaf = Arc::make_mut(&mut self.leaves[place]);
        let old = leaf.set(key, value);
        if let Some(right) = leaf.split() {
            self.leaves.insert_after(place, right);
        }
        if old.is_none() {
            self.keys += 1;
            self.leaves.expect_more_at(place);
        }
        let before = old.map_or(0, |old| key.len() + old);
        self.size = self.size + (key.len() + value.len()) as u64 - before as u64;
        if should_check!(
            "the index and the counters of a store in memory agree with its leaves",
            32 * self.keys as usize
        ) {
            self.check_leaves();
        }
    }

    pub(super) fn remove(&mut self, key: &[u8]) {
        let Some(place) = self.leaves.find(key) else { return };
        let leaf = &mut self.leaves[place];
        // Look first: a removal of nothing must not copy a leaf that a reader has.
        let Ok(position) = leaf.find(key) else { return };
        let leaf = Arc::make_mut(leaf);
        let value = leaf.remove(position);
        if leaf.live() < LEAF.get() / 4 {
            self.join(place);
        }
        self.size -= (key.len() + value) as u64;
        self.keys -= 1;
    }

    /// Merges an underfull leaf with its successor if both together fill at most half a leaf, and removes a leaf that
    /// is empty.
    fn join(&mut self, place: Place) {
        let leaf = &self.leaves[place];
        match self.leaves.next(place) {
            Some(next) if leaf.len() == 0 || leaf.live() + self.leaves[next].live() <= LEAF.get() / 2 => {
                let other = self.leaves.remove(next);
                Arc::make_mut(&mut self.leaves[place]).append(&other);
            }
            None if leaf.len() == 0 => drop(self.leaves.remove(place)),
            _ => {}
        }
    }
}

impl Storage for Memory {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, Error> {
        Ok(self.value(key).map(<[u8]>::to_vec))
    }

    fn scan(&self, range: KeyRange) -> impl DoubleEndedIterator<Item = Result<Pair, Error>> + '_ {
        self.pairs(range).map(|(key, value)| Ok((key.to_vec(), value.to_vec())))
    }

    fn scan_keys(&self, range: KeyRange) -> impl DoubleEndedIterator<Item = Result<Vec<u8>, Error>> + '_ {
        self.pairs(range).map(|(key, _)| Ok(key.to_vec()))
    }

    fn entries(&self, range: KeyRange) -> impl DoubleEndedIterator<Item = Result<Entry<'_>, Error>> + '_ {
        self.pairs(range).map(|(key, value)| Ok(Entry { key: Cow::Borrowed(key), value: Some(value) }))
    }

    fn last_up_to(&self, key: &[u8]) -> Result<Option<Entry<'_>>, Error> {
        Ok(self.seek(key, true).map(|(leaf, position)| {
            let (key, value) = leaf.pair(position);
            Entry { key: Cow::Borrowed(key), value: Some(value) }
        }))
    }

    fn lend_last(&self, keys: &Packed) -> Option<Vec<Option<Lent<'_>>>> {
        // One level for all keys, then the next: the searches of a short loop overlap in the processor.
        let places: Vec<Option<Place>> = self.leaves.find_all(keys);
        let last = |(key, place): (_, Option<Place>)| self.last_in(place?, key).map(|(leaf, at)| leaf.pair(at));
        Some(keys.iter().zip(places).map(last).collect())
    }

    fn key_after(&self, key: &[u8], bytes: usize) -> Result<Option<Vec<u8>>, Error> {
        crate::block::key_after(self, key, bytes)
    }

    fn find(&self, key: &[u8], reverse: bool) -> Result<Option<(Block, usize)>, Error> {
        Ok(self.seek(key, reverse).map(|(leaf, position)| (Block::new(leaf, None), position)))
    }

    fn apply(&mut self, mut batch: Batch) -> Result<(), Error> {
        self.apply_lent(&mut batch)
    }

    fn apply_lent(&mut self, batch: &mut Batch) -> Result<(), Error> {
        // The limits of the store on disk apply here too. Otherwise the entries that a replica can apply would depend
        // on its store.
        check_size(batch)?;
        for (key, value) in &batch.operations {
            match value {
                Some(value) => self.set(key, value),
                None => self.remove(key),
            }
        }
        Ok(())
    }

    fn flush(&mut self) -> Result<(), Error> {
        Ok(())
    }

    fn is_volatile(&self) -> bool {
        true
    }

    fn flushing(&self) -> Option<Flushing> {
        Some(Box::new(|| Ok(())))
    }

    fn status(&self) -> Status {
        Status { name: "memory", keys: self.keys, size: self.size, disk_size: 0, live_disk_size: 0 }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use bolero::{TypeGenerator, check};

    use super::*;

    #[derive(Clone, Debug, TypeGenerator)]
    enum Step {
        /// Sets consecutive keys.
        Run(u16, u8, u8),
        Set(u16, u8),
        Remove(u16),
        RemoveRun(u16, u8),
    }

    /// The keys from 300 on differ only behind what the index compares as a number.
    fn key(number: u16) -> Vec<u8> {
        format!("{}{:03}", if number % 400 < 300 { "" } else { "a-common-prefix-" }, number % 400).into_bytes()
    }

    fn places(memory: &Memory) -> impl Iterator<Item = Place> {
        std::iter::successors(memory.leaves.find(&[]), |place| memory.leaves.next(*place))
    }

    impl Step {
        fn batch(&self) -> Batch {
            let mut batch = Batch::default();
            match self {
                Self::Run(from, count, length) => {
                    (*from..from.saturating_add((*count).into()))
                        .for_each(|number| batch.set(key(number), vec![*count; usize::from(length % 40)]));
                }
                Self::Set(number, length) => batch.set(key(*number), vec![*length; usize::from(*length)]),
                Self::Remove(number) => batch.delete(key(*number)),
                Self::RemoveRun(from, count) => {
                    (*from..from.saturating_add((*count).into())).for_each(|number| batch.delete(key(number)));
                }
            }
            batch
        }
    }

    /// A leaf stays responsible for its first key after that key is removed. The key before is then in the leaf before.
    #[test]
    fn the_last_key_up_to_a_removed_one_can_be_in_the_leaf_before() {
        let mut full = Memory::new();
        for number in 0..300 {
            full.set(&key(number), &[0; 40]);
        }
        assert!(places(&full).count() > 1, "all keys are in one leaf");
        for number in 1..300 {
            let mut memory = full.clone();
            memory.remove(&key(number));
            let last = memory.last_up_to(&key(number)).unwrap();
            assert_eq!(last.map(|entry| entry.key.into_owned()), Some(key(number - 1)));
        }
    }

    #[test]
    fn leaves_stay_in_order_and_few() {
        check!().with_type::<Vec<Step>>().with_iterations(effort::scaled(300)).for_each(|steps| {
            let (mut memory, mut model) = (Memory::new(), BTreeMap::new());
            for step in steps {
                let batch = step.batch();
                for (key, value) in batch.operations.clone() {
                    match value {
                        Some(value) => model.insert(key, value),
                        None => model.remove(&key),
                    };
                }
                memory.apply(batch).unwrap();
                let found: Vec<Pair> = memory.scan((Bound::Unbounded, Bound::Unbounded)).map(Result::unwrap).collect();
                assert!(found.iter().map(|(key, value)| (key, value)).eq(&model));
                let mut live = 0;
                for place in places(&memory) {
                    let leaf = &memory.leaves[place];
                    assert!(leaf.len() > 0, "a leaf is empty");
                    assert_eq!([0, leaf.len() - 1].map(|at| memory.leaves.find(leaf.pair(at).0)), [Some(place); 2]);
                    live += leaf.live() as u64;
                }
                assert_eq!(live, memory.size);
                let mut keys = Packed::default();
                (0..400).for_each(|number| keys.push_with(|bytes| bytes.extend(key(number * 7))));
                assert!(keys.iter().map(|key| memory.leaves.find(key)).eq(memory.leaves.find_all(&keys)));
                for number in 0..400 {
                    let key = key(number);
                    assert_eq!(memory.get(&key).unwrap().as_ref(), model.get(&key));
                    let last = memory.last_up_to(&key).unwrap().map(|entry| entry.key.into_owned());
                    assert_eq!(last.as_ref(), model.range(..=key.clone()).next_back().map(|(key, _)| key));
                    let first = memory.find(&key, false).unwrap().map(|(block, position)| block.key(position).to_vec());
                    assert_eq!(first.as_ref(), model.range(key..).next().map(|(key, _)| key));
                }
            }
        });
    }

    /// Insertions in ascending order fill the leaves, even if other keys follow.
    #[test]
    fn what_comes_in_order_is_packed() {
        for follows in [false, true] {
            let mut memory = Memory::new();
            if follows {
                memory.set(b"x", b"");
            }
            (0..300).for_each(|number| memory.set(&key(number), b"12345"));
            let leaves = places(&memory).count();
            assert!(leaves <= 300 * 8 / 48 + 2, "{leaves} leaves");
        }
    }
}
