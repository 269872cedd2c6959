//! A plain record of what a transaction has written and read. It has no undo log, never spills, and merges no ranges.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::{Bound, RangeBounds as _};

use super::WINDOW;
use engine_storage::{KeyRange, is_empty_range};

/// Stands for a value, so that a shadow stays small.
pub(crate) type Crc = u32;

#[derive(Clone, Copy, Debug)]
pub(crate) struct Write {
    /// As a savepoint counts it.
    pub number: usize,
    /// `None` for a removal.
    pub value: Option<Crc>,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Shadow {
    /// The writes to each key that are not rolled back, oldest first.
    pub writes: BTreeMap<Vec<u8>, Vec<Write>>,
    /// The reads that the commit has to validate, whatever is rolled back.
    pub reads: RefCell<ReadSet>,
    /// Whether a [`ReadCheck`](super::reading::ReadCheck) is under way.
    pub is_reading: Cell<bool>,
}

impl Shadow {
    pub fn size(&self) -> usize {
        let reads = self.reads.borrow();
        self.writes.len() + reads.keys.len() + reads.spans.len()
    }

    /// A transaction is copied with its shadow, so a larger one would make runs slow.
    pub fn is_full(&self) -> bool {
        self.size() > WINDOW * WINDOW
    }

    pub fn roll_back(&mut self, to: usize) {
        self.writes.retain(|_, writes| {
            writes.retain(|write| write.number <= to);
            !writes.is_empty()
        });
    }

    pub fn has_written(&self, key: &[u8], up_to: usize) -> bool {
        self.writes.get(key).is_some_and(|writes| writes[0].number <= up_to)
    }

    /// The last write to each key.
    pub fn latest(&self) -> impl Iterator<Item = (&Vec<u8>, Write)> {
        self.writes.iter().filter_map(|(key, writes)| Some((key, *writes.last()?)))
    }

    /// Applies the writes to a range, up to a savepoint.
    pub fn lay_over(&self, pairs: &mut BTreeMap<Vec<u8>, Crc>, range: &KeyRange, up_to: usize) {
        if is_empty_range(range) {
            return;
        }
        for (key, writes) in self.writes.range::<Vec<u8>, _>(range.clone()) {
            let Some(write) = writes.iter().rfind(|write| write.number <= up_to) else { continue };
            match write.value {
                Some(value) => pairs.insert(key.clone(), value),
                None => pairs.remove(key),
            };
        }
    }
}

/// A range with its start, and without its end.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Span {
    pub start: Vec<u8>,
    /// `None` if it is unbounded.
    pub end: Option<Vec<u8>>,
}

impl Span {
    pub fn of((start, end): &KeyRange) -> Self {
        let successor = |key: &[u8]| [key, &[0]].concat();
        let start = match start {
            Bound::Included(key) => key.clone(),
            Bound::Excluded(key) => successor(key),
            Bound::Unbounded => Vec::new(),
        };
        let end = match end {
            Bound::Included(key) => Some(successor(key)),
            Bound::Excluded(key) => Some(key.clone()),
            Bound::Unbounded => None,
        };
        Self { start, end }
    }

    pub fn range(&self) -> KeyRange {
        (Bound::Included(self.start.clone()), self.end.clone().map_or(Bound::Unbounded, Bound::Excluded))
    }

    pub fn is_empty(&self) -> bool {
        self.end.as_ref().is_some_and(|end| *end <= self.start)
    }

    fn contains(&self, other: &Self) -> bool {
        let reaches_end = self.end.is_none() || other.end.is_some() && other.end <= self.end;
        self.start <= other.start && reaches_end
    }
}

#[derive(Clone, Debug, Default)]
pub(crate) struct ReadSet {
    pub keys: BTreeSet<Vec<u8>>,
    pub spans: BTreeSet<Span>,
}

/// What a commit still has to carry, whether it comes in one piece, in parts or in chunks.
pub(crate) struct ExpectedCommit {
    pub writes: BTreeMap<Vec<u8>, Option<Crc>>,
    pub reads: ReadSet,
}

impl ExpectedCommit {
    pub fn take_write(&mut self, key: &[u8], value: Option<&[u8]>) {
        let expected = self.writes.remove(key);
        assert_eq!(Some(value.map(crc32fast::hash)), expected, "a commit differs from the last write to {key:02x?}");
        // It is validated as a write.
        self.reads.keys.remove(key);
    }

    pub fn check_all_taken(&self) {
        assert_eq!(self.writes.keys().next(), None, "a commit lacks a write of its transaction");
    }

    pub fn check_reads(&self, keys: &BTreeSet<Vec<u8>>, ranges: &[KeyRange]) {
        for key in self.reads.keys.difference(keys) {
            assert!(ranges.iter().any(|range| range.contains(key)), "a commit lacks the read of {key:02x?}");
        }
        let spans: Vec<Span> = ranges.iter().map(Span::of).collect();
        for read in &self.reads.spans {
            assert!(spans.iter().any(|span| span.contains(read)), "a commit lacks the read of {read:02x?}");
        }
    }
}
