//! Iterates over a range from both ends, with one merge for each end that is used.
//!
//! ```text
//! front -->  a  b  c  d  <-- back
//! ```
//!
//! Each merge stays at the pair that it has returned last, and so is the limit of the other. For example, after `a`, `b`
//! from the front and `d`, `c` from the back, the front reaches `c`, where the back is, and the scan ends.

use std::ops::{Bound, RangeBounds};

use super::Lsm;
use super::entry::untag;
use super::merge::Merge;
use crate::{Error, KeyRange};
use engine_base::disk::Disk;

pub(super) struct Scan<'a, D: Disk, T> {
    store: &'a Lsm<D>,
    range: KeyRange,
    /// Makes an item of a key and its value.
    item: fn(&[u8], &[u8]) -> T,
    front: Option<Merge<D>>,
    back: Option<Merge<D>>,
    ended: bool,
}

impl<'a, D: Disk, T> Scan<'a, D, T> {
    pub fn new(store: &'a Lsm<D>, range: KeyRange, item: fn(&[u8], &[u8]) -> T) -> Self {
        Self { store, range, item, front: None, back: None, ended: false }
    }

    fn pull(&mut self, reverse: bool) -> Option<Result<T, Error>> {
        if self.ended {
            return None;
        }
        let store = self.store;
        let item = store.read(|| self.step(reverse)).transpose();
        self.ended = !matches!(item, Some(Ok(_)));
        item
    }

    fn step(&mut self, reverse: bool) -> Result<Option<T>, Error> {
        let tree = &self.store.tree;
        let (start, end) = (self.range.0.as_ref().map(Vec::as_slice), self.range.1.as_ref().map(Vec::as_slice));
        let (own, other, near, far) =
            if reverse { (&mut self.back, &self.front, end, start) } else { (&mut self.front, &self.back, start, end) };
        let far = other.as_ref().and_then(Merge::entry).map_or(far, |(key, _)| Bound::Excluded(key));
        let ahead = if reverse { (far, Bound::Unbounded) } else { (Bound::Unbounded, far) };
        let merge = if let Some(merge) = own {
            merge.advance(tree.leaves())?;
            merge
        } else {
            let from = match near {
                Bound::Included(key) | Bound::Excluded(key) => Some(key),
                Bound::Unbounded => None,
            };
            own.insert(tree.merge(from, reverse)?)
        };
        while let Some((key, tagged)) = merge.entry().filter(|(key, _)| RangeBounds::<[u8]>::contains(&ahead, *key)) {
            if let Some(value) = untag(tagged).filter(|_| near != Bound::Excluded(key)) {
                return Ok(Some((self.item)(key, value)));
            }
            merge.advance(tree.leaves())?;
        }
        Ok(None)
    }
}

impl<D: Disk, T> Iterator for Scan<'_, D, T> {
    type Item = Result<T, Error>;

    fn next(&mut self) -> Option<Self::Item> {
        self.pull(false)
    }
}

impl<D: Disk, T> DoubleEndedIterator for Scan<'_, D, T> {
    fn next_back(&mut self) -> Option<Self::Item> {
        self.pull(true)
    }
}
