//! The contents of a store: the memtable above the levels, and the searches through both.
//!
//! ```text
//! get            the first source that has the key; filters skip most runs
//! find           a merge of all sources, because any of them may have the neighbour
//! find_version   a merge of the sources whose filters pass the key's stem
//! ```
//!
//! A write looks its key up too, which keeps the number and size of the live pairs exact. For example, setting a new key
//! only asks filters. Removing a key that no table can have needs no tombstone.

use std::sync::Arc;

use super::cache::Cache;
use super::entry::{take_entry, untag};
use super::filter::{Hashes, stem};
use super::levels::{Levels, Run, table_for};
use super::merge::{Leaves, Merge};
use crate::{Block, Error, Memory};
use engine_base::disk::File;

/// A block of neighbours ends after this many keys or bytes. More would slow down short scans, and fewer long ones.
const NEIGHBOURS: usize = 64;
const NEIGHBOUR_BYTES: usize = 8 << 10;

/// The number of live pairs, and the bytes of their keys and values.
#[derive(Clone, Copy, Default)]
pub(super) struct Live {
    pub keys: u64,
    pub size: u64,
}

pub(super) struct Tree<F> {
    /// Has tagged values.
    pub memtable: Memory,
    pub levels: Levels<F>,
    pub cache: Cache,
    pub live: Live,
}

impl<F: File> Tree<F> {
    pub fn leaves(&self) -> Leaves<'_> {
        Leaves { memtable: &self.memtable, cache: Some(&self.cache) }
    }

    /// Passes the value of a key to `take`, if the key is live.
    pub fn get<T>(&self, key: &[u8], take: impl FnOnce(&[u8]) -> T) -> Result<Option<T>, Error> {
        if let Some(tagged) = self.memtable.value(key) {
            return Ok(untag(tagged).map(take));
        }
        let hash = Hashes::of(key).whole;
        for table in self.levels.runs().filter_map(|run| table_for(run, key, hash)) {
            let leaf = self.cache.block(table, table.summary.index.find(key))?;
            if let Some(tagged) = leaf.get(key) {
                return Ok(untag(tagged).map(take));
            }
        }
        Ok(None)
    }

    /// Puts the entries of a log record into the memtable. Returns whether they are valid.
    pub fn apply(&mut self, mut entries: &[u8]) -> Result<bool, Error> {
        while !entries.is_empty() {
            let Some((key, tagged)) = take_entry(&mut entries) else { return Ok(false) };
            let old = self.get(key, <[u8]>::len)?;
            if let Some(old) = old {
                self.live.keys -= 1;
                self.live.size -= (key.len() + old) as u64;
            }
            if let Some(value) = untag(tagged) {
                self.live.keys += 1;
                self.live.size += (key.len() + value.len()) as u64;
                self.memtable.set(key, tagged);
            } else if old.is_some() {
                let hash = Hashes::of(key).whole;
                if self.levels.runs().any(|run| table_for(run, key, hash).is_some()) {
                    self.memtable.set(key, tagged);
                } else {
                    self.memtable.remove(key);
                }
            }
        }
        Ok(true)
    }

    /// A merge of everything, from a key on or else from the start.
    pub fn merge(&self, from: Option<&[u8]>, reverse: bool) -> Result<Merge<F>, Error> {
        self.merge_of(self.levels.runs(), from, reverse)
    }

    fn merge_of<'a>(
        &'a self,
        runs: impl Iterator<Item = &'a Run<F>>,
        from: Option<&[u8]>,
        reverse: bool,
    ) -> Result<Merge<F>, Error> {
        let mut merge = Merge::new(reverse);
        merge.add_memtable(&self.memtable, from);
        for run in runs {
            merge.add_run(self.leaves(), run, from)?;
        }
        Ok(merge)
    }

    /// The first live pair from `key` on, with those that follow it in this direction.
    pub fn find(&self, key: &[u8], reverse: bool) -> Result<Option<(Block, usize)>, Error> {
        let mut merge = self.merge(Some(key), reverse)?;
        let (mut bytes, mut places) = (Vec::with_capacity(NEIGHBOUR_BYTES), Vec::with_capacity(NEIGHBOURS));
        // Tombstones count too, so that a long stretch of them is not crossed for a caller who may not go on.
        let mut seen = 0;
        while let Some((key, tagged)) = merge.entry() {
            if let Some(value) = untag(tagged) {
                let start = bytes.len();
                bytes.extend_from_slice(key);
                bytes.extend_from_slice(value);
                places.push((start, start + key.len(), bytes.len()));
            }
            seen += usize::from(!places.is_empty());
            if seen == NEIGHBOURS || bytes.len() >= NEIGHBOUR_BYTES {
                break;
            }
            merge.advance(self.leaves())?;
        }
        let Some(last) = places.len().checked_sub(1) else { return Ok(None) };
        if reverse {
            places.reverse();
        }
        let pairs = places.iter().map(|&(key, value, end)| [&bytes[key..value], &[], &bytes[value..end]]);
        Ok(Some((Block::of_sorted(pairs, bytes.len()), if reverse { last } else { 0 })))
    }

    /// The last live pair up to `key`.
    pub fn find_last(&self, key: &[u8]) -> Result<Option<Block>, Error> {
        self.first_live(self.merge(Some(key), true)?, &[], |_| true)
    }

    /// The last live pair up to `key` that has its stem and its length.
    pub fn find_version(&self, key: &[u8]) -> Result<Option<Block>, Error> {
        let (stem, hash) = (stem(key), Hashes::of(key).stem);
        let may_have = |run: &&Run<F>| {
            // The versions of a key can lie in several tables.
            let up_to = run[..run.partition_point(|table| table.first() <= key)].iter().rev().map(Arc::as_ref);
            up_to.take_while(|table| table.last() >= stem).any(|table| table.summary.filter.may_have(hash))
        };
        let merge = self.merge_of(self.levels.runs().filter(may_have), Some(key), true)?;
        // No other key may be returned: its tombstone could be in a run that was skipped.
        self.first_live(merge, stem, |found| found.len() == key.len())
    }

    /// The first live pair of a merge that is `wanted`, as long as the keys have a prefix.
    fn first_live(
        &self,
        mut merge: Merge<F>,
        prefix: &[u8],
        wanted: impl Fn(&[u8]) -> bool,
    ) -> Result<Option<Block>, Error> {
        while let Some((key, tagged)) = merge.entry().filter(|(key, _)| key.starts_with(prefix)) {
            if let Some(value) = untag(tagged).filter(|_| wanted(key)) {
                return Ok(Some(Block::of(key, value)));
            }
            merge.advance(self.leaves())?;
        }
        Ok(None)
    }
}
