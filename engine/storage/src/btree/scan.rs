//! Iterators over a range of pairs.
//!
//! An iterator keeps one leaf at each end, and the range between them. For the next leaf it searches from the last key.

use std::ops::{Bound, Range};

use super::BTree;
use super::node::Cell;
use super::page::Page;
use super::pool::Access;
use super::search::{Cut, Search};
use crate::{Error, KeyRange, is_empty_range};
use engine_base::disk::Disk;

/// The pairs of one leaf that were not returned yet.
struct Run {
    leaf: Page,
    positions: Range<usize>,
}

/// Makes an item of a cell.
pub(super) type Make<T, D> = fn(&BTree<D>, &Cell<'_>, Access) -> Result<T, Error>;

pub(super) struct Scan<'a, T, D: Disk> {
    store: &'a BTree<D>,
    make: Make<T, D>,
    /// What no run covers. `None` if the runs cover everything.
    rest: Option<KeyRange>,
    /// The leaf at the front, and at the back.
    runs: [Option<Run>; 2],
}

impl<'a, T, D: Disk> Scan<'a, T, D> {
    pub fn new(store: &'a BTree<D>, range: KeyRange, make: Make<T, D>) -> Self {
        let rest = Some(range).filter(|range| !is_empty_range(range));
        Self { store, make, rest, runs: [None, None] }
    }

    fn step(&mut self, reverse: bool) -> Option<Result<T, Error>> {
        let result = self.find(reverse).transpose();
        if let Some(Err(_)) = result {
            (self.rest, self.runs) = (None, [None, None]);
        }
        result
    }

    fn find(&mut self, reverse: bool) -> Result<Option<T>, Error> {
        let (own, other) = if reverse { (1, 0) } else { (0, 1) };
        loop {
            if let Some(item) = self.take(own, reverse)? {
                return Ok(Some(item));
            }
            let Some(range) = self.rest.take() else { return self.take(other, reverse) };
            self.runs[own] = self.store.read(Access::Scan, |pages| self.run(pages, range, reverse))?;
        }
    }

    /// Takes the next item of a run.
    fn take(&mut self, run: usize, reverse: bool) -> Result<Option<T>, Error> {
        let Some(Run { leaf, positions }) = &mut self.runs[run] else { return Ok(None) };
        let position = if reverse { positions.next_back() } else { positions.next() };
        position.map(|position| (self.make)(self.store, &leaf.cell(position), Access::Scan)).transpose()
    }

    /// Reads the leaf at an end of a range, and keeps the rest of the range.
    fn run(&mut self, pages: &mut impl Search, (from, to): KeyRange, reverse: bool) -> Result<Option<Run>, Error> {
        let start = match &from {
            Bound::Included(key) => Cut::Before(key),
            Bound::Excluded(key) => Cut::After(key),
            Bound::Unbounded => Cut::Before(&[]),
        };
        let end = match &to {
            Bound::Included(key) => Cut::After(key),
            Bound::Excluded(key) => Cut::Before(key),
            Bound::Unbounded => Cut::End,
        };
        let Some((leaf, _)) = pages.seek(if reverse { end } else { start }, reverse)? else { return Ok(None) };
        let positions = pages.count_before(&leaf, start)?..pages.count_before(&leaf, end)?;
        let is_last = if reverse { positions.start > 0 } else { positions.end < leaf.count() };
        if !is_last {
            let key = pages.key(&leaf.cell(if reverse { 0 } else { leaf.count() - 1 }))?;
            self.rest = Some(if reverse { (from, Bound::Excluded(key)) } else { (Bound::Excluded(key), to) });
        }
        Ok(Some(Run { leaf, positions }))
    }
}

impl<T, D: Disk> Iterator for Scan<'_, T, D> {
    type Item = Result<T, Error>;

    fn next(&mut self) -> Option<Self::Item> {
        self.step(false)
    }
}

impl<T, D: Disk> DoubleEndedIterator for Scan<'_, T, D> {
    fn next_back(&mut self) -> Option<Self::Item> {
        self.step(true)
    }
}
