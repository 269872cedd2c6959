//! Merges the memtable and runs into one sequence, in either direction, with only the newest entry of each key.
//!
//! ```text
//! memtable        b=9       d=†            † is a tombstone
//! run 1      a=1  b=2
//! run 2                c=3  d=4
//! merged     a=1  b=9  c=3  d=†
//! ```
//!
//! There is one cursor for each source, and the cursors are kept in the order of their keys. There are few, and the first
//! often stays first, so moving one to its place takes fewer comparisons than a heap would. Entries are never copied.

use std::cmp::Ordering;
use std::sync::Arc;

use super::cache::Cache;
use super::levels::Run;
use super::table::Table;
use crate::memory::{Leaf, compare};
use crate::{Error, Lent, Memory};
use engine_base::disk::Disk;

/// Where cursors get their leaves. A merge does not borrow this, so that a compaction can keep one between its steps.
#[derive(Clone, Copy)]
pub(super) struct Leaves<'a> {
    pub memtable: &'a Memory,
    /// `None` for a compaction, which reads each block once, and would only evict those of others.
    pub cache: Option<&'a Cache>,
}

impl Leaves<'_> {
    fn block<D: Disk>(self, table: &Table<D>, block: usize) -> Result<Arc<Leaf>, Error> {
        self.cache.map_or_else(|| table.read(block).map(Arc::new), |cache| cache.block(table, block))
    }
}

enum Source<D: Disk> {
    Memtable,
    Frozen(Arc<Memory>),
    Run { run: Run<D>, table: usize, block: usize },
}

/// Points to an entry.
struct Cursor<D: Disk> {
    source: Source<D>,
    leaf: Arc<Leaf>,
    at: usize,
    /// Of two entries for a key, the one with the lower age counts.
    age: usize,
}

impl<D: Disk> Cursor<D> {
    #[inline]
    fn key(&self) -> &[u8] {
        self.leaf.pair(self.at).0
    }

    /// Moves to the next entry. Returns whether there is one.
    #[inline]
    fn step(&mut self, leaves: Leaves, reverse: bool) -> Result<bool, Error> {
        let Some(at) = beside(self.at, self.leaf.len(), reverse) else { return self.next_leaf(leaves, reverse) };
        self.at = at;
        Ok(true)
    }

    fn next_leaf(&mut self, leaves: Leaves, reverse: bool) -> Result<bool, Error> {
        self.leaf = match &mut self.source {
            Source::Memtable => match leaves.memtable.leaf_beside(&self.leaf, reverse) {
                Some(leaf) => Arc::clone(leaf),
                None => return Ok(false),
            },
            Source::Frozen(memtable) => match memtable.leaf_beside(&self.leaf, reverse) {
                Some(leaf) => Arc::clone(leaf),
                None => return Ok(false),
            },
            Source::Run { run, table, block } => {
                if let Some(next) = beside(*block, run[*table].blocks(), reverse) {
                    *block = next;
                } else if let Some(next) = beside(*table, run.len(), reverse) {
                    (*table, *block) = (next, start(run[next].blocks(), reverse));
                } else {
                    return Ok(false);
                }
                leaves.block(&run[*table], *block)?
            }
        };
        self.at = start(self.leaf.len(), reverse);
        Ok(true)
    }
}

/// The next of `count` positions.
#[inline]
fn beside(at: usize, count: usize, reverse: bool) -> Option<usize> {
    if reverse { at.checked_sub(1) } else { Some(at + 1).filter(|next| *next < count) }
}

/// The first of `count` positions.
fn start(count: usize, reverse: bool) -> usize {
    if reverse { count - 1 } else { 0 }
}

pub(super) struct Merge<D: Disk> {
    /// By key in the direction of the merge, then by age.
    cursors: Vec<Cursor<D>>,
    reverse: bool,
}

impl<D: Disk> Merge<D> {
    pub fn new(reverse: bool) -> Self {
        Self { cursors: Vec::with_capacity(8), reverse }
    }

    /// Adds the memtable, from a key on or else from its start. Sources must be added from the newest to the oldest.
    pub fn add_memtable(&mut self, memtable: &Memory, from: Option<&[u8]>) {
        self.add_memory(memtable, Source::Memtable, from);
    }

    /// Adds a memtable that is being flushed, like [`Merge::add_memtable`].
    pub fn add_frozen(&mut self, memtable: &Arc<Memory>, from: Option<&[u8]>) {
        self.add_memory(memtable, Source::Frozen(Arc::clone(memtable)), from);
    }

    fn add_memory(&mut self, memtable: &Memory, source: Source<D>, from: Option<&[u8]>) {
        let found = match from {
            None if self.reverse => memtable.last_leaf().map(|leaf| (leaf, leaf.len() - 1)),
            _ => memtable.seek(from.unwrap_or_default(), self.reverse),
        };
        if let Some((leaf, at)) = found {
            self.add(Cursor { source, leaf: Arc::clone(leaf), at, age: self.cursors.len() });
        }
    }

    /// Adds a run, like [`Merge::add_memtable`].
    pub fn add_run(&mut self, leaves: Leaves, run: &Run<D>, from: Option<&[u8]>) -> Result<(), Error> {
        let reverse = self.reverse;
        let key = from.unwrap_or_else(|| if reverse { run[run.len() - 1].last() } else { &[] });
        let table = if reverse {
            run.partition_point(|table| table.first() <= key).checked_sub(1)
        } else {
            Some(run.partition_point(|table| table.last() < key)).filter(|table| *table < run.len())
        };
        let Some(table) = table else { return Ok(()) };
        let block = run[table].summary.index.find(key).min(run[table].blocks() - 1);
        let leaf = leaves.block(&run[table], block)?;
        let at = if reverse { leaf.up_to(key).checked_sub(1) } else { Some(leaf.before(key)) };
        let source = Source::Run { run: Arc::clone(run), table, block };
        let mut cursor = Cursor { source, leaf, at: at.unwrap_or(0), age: self.cursors.len() };
        // A key between two blocks has its predecessor in the earlier one.
        if at.is_some() || cursor.step(leaves, reverse)? {
            self.add(cursor);
        }
        Ok(())
    }

    fn add(&mut self, cursor: Cursor<D>) {
        let place = self.cursors.partition_point(|other| self.precedes(other, &cursor));
        self.cursors.insert(place, cursor);
    }

    #[inline]
    fn precedes(&self, a: &Cursor<D>, b: &Cursor<D>) -> bool {
        match compare(a.key(), b.key()) {
            Ordering::Equal => a.age < b.age,
            order => order.is_gt() == self.reverse,
        }
    }

    /// The present key, and its newest tagged value.
    #[inline]
    pub fn entry(&self) -> Option<Lent<'_>> {
        self.cursors.first().map(|cursor| cursor.leaf.pair(cursor.at))
    }

    /// Moves to the next key. Returns the bytes of the entries that it has passed. After an error, the merge is useless.
    #[inline]
    pub fn advance(&mut self, leaves: Leaves) -> Result<usize, Error> {
        let mut passed = 0;
        while let [newest, older, ..] = &self.cursors[..]
            && compare(newest.key(), older.key()).is_eq()
        {
            passed += self.step(leaves, 1)?;
        }
        Ok(passed + self.step(leaves, 0)?)
    }

    /// Moves one cursor on, and to its new place among the others. Returns the bytes of the entry that it has left.
    #[inline]
    fn step(&mut self, leaves: Leaves, mut place: usize) -> Result<usize, Error> {
        let cursor = &mut self.cursors[place];
        let (key, tagged) = cursor.leaf.pair(cursor.at);
        let bytes = key.len() + tagged.len();
        if !cursor.step(leaves, self.reverse)? {
            self.cursors.remove(place);
            return Ok(bytes);
        }
        while place + 1 < self.cursors.len() && self.precedes(&self.cursors[place + 1], &self.cursors[place]) {
            self.cursors.swap(place, place + 1);
            place += 1;
        }
        Ok(bytes)
    }
}
