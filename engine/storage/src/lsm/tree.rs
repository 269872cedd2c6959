//! The contents of a store: the memtables above the levels, and the searches through both.
//!
//! ```text
//! get            the first source that has the key; filters skip most runs
//! find           a merge of all sources, because any of them may have the neighbour
//! find_version   a merge of the sources whose filters pass the key's stem
//! ```
//!
//! A write looks its key up too, to [count](super::count) the live pairs. Removing a key that nothing older can have needs no
//! tombstone.

use std::sync::Arc;

use super::cache::Cache;
use super::count::{ALWAYS_EXACT, Live, Sampler};
use super::entry::{TOMBSTONE, take_entry, untag};
use super::filter::{Hashes, stem};
use super::levels::{Levels, Run, covering, measure, table_for};
use super::merge::{Leaves, Merge};
use crate::{Block, Error, Memory};
use engine_base::disk::Disk;

/// A block of neighbours ends after this many keys or bytes. More would slow down short scans, and fewer long ones.
const NEIGHBOURS: usize = 64;
const NEIGHBOUR_BYTES: usize = 8 << 10;

/// This many writes ask the filters together, so that the processor waits for their cache lines at the same time.
const GROUP: usize = 16;

/// An entry of a batch.
#[derive(Clone, Copy, Default)]
struct Write<'a> {
    key: &'a [u8],
    tagged: &'a [u8],
    hash: u64,
    /// Whether a table may have the key.
    passes_filter: bool,
}

pub(super) struct Tree<D: Disk> {
    /// Has tagged values.
    pub memtable: Memory,
    /// The memtable before, while it is flushed.
    pub frozen: Option<Arc<Memory>>,
    pub levels: Levels<D>,
    pub cache: Cache,
    pub live: Live,
    /// `None` while the tables are small.
    sampler: Option<Sampler>,
}

impl<D: Disk> Tree<D> {
    pub fn new(levels: Levels<D>, live: Live, cache_bytes: usize) -> Self {
        let (memtable, cache) = (Memory::new(), Cache::new(cache_bytes));
        let mut tree = Self { memtable, frozen: None, levels: Levels(Vec::new()), cache, live, sampler: None };
        tree.set_levels(levels);
        tree
    }

    pub fn set_levels(&mut self, levels: Levels<D>) {
        self.cache.reserve(levels.tables().map(|table| table.memory()).sum());
        let is_large = measure(levels.runs()).entries > ALWAYS_EXACT;
        self.sampler = is_large.then(|| self.sampler.take().unwrap_or_default());
        self.levels = levels;
    }

    pub fn leaves(&self) -> Leaves<'_> {
        Leaves { memtable: &self.memtable, cache: Some(&self.cache) }
    }

    /// Passes the value of a key to `take`, if the key is live.
    pub fn get<T>(&self, key: &[u8], take: impl FnOnce(&[u8]) -> T) -> Result<Option<T>, Error> {
        match self.in_memory(key) {
            Some(tagged) => Ok(untag(tagged).map(take)),
            None => self.in_tables(key, Hashes::of(key).whole, take),
        }
    }

    fn in_memory(&self, key: &[u8]) -> Option<&[u8]> {
        self.memtable.value(key).or_else(|| self.frozen.as_ref()?.value(key))
    }

    fn in_tables<T>(&self, key: &[u8], hash: u64, take: impl FnOnce(&[u8]) -> T) -> Result<Option<T>, Error> {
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
            let (mut group, mut count) = ([Write::default(); GROUP], 0);
            while count < GROUP && !entries.is_empty() {
                let Some((key, tagged)) = take_entry(&mut entries) else { return Ok(false) };
                group[count] = Write { key, tagged, hash: Hashes::of(key).whole, passes_filter: false };
                count += 1;
            }
            for run in self.levels.runs() {
                for Write { key, hash, passes_filter, .. } in &mut group[..count] {
                    *passes_filter |= covering(run, key).is_some_and(|table| table.summary.filter.may_have(*hash));
                }
            }
            for write in &group[..count] {
                match untag(write.tagged) {
                    Some(value) => self.set(*write, value.len())?,
                    None => self.remove(*write)?,
                }
            }
        }
        Ok(true)
    }

    fn set(&mut self, Write { key, tagged, hash, passes_filter }: Write, length: usize) -> Result<(), Error> {
        let (old, weight) = if let Some(old) = self.in_memory(key) {
            (untag(old).map(<[u8]>::len), 1)
        } else {
            let weight = self.sampler.as_mut().map_or(1, |sampler| sampler.weight(hash, passes_filter));
            (if passes_filter && weight > 0 { self.in_tables(key, hash, <[u8]>::len)? } else { None }, weight)
        };
        self.live = self.live + (Live::of(key, Some(length)) - Live::of(key, old)).times(weight);
        self.memtable.set(key, tagged);
        Ok(())
    }

    fn remove(&mut self, Write { key, passes_filter, .. }: Write) -> Result<(), Error> {
        let Some(old) = self.get(key, <[u8]>::len)? else { return Ok(()) };
        self.live = self.live - Live::of(key, Some(old));
        let is_frozen = self.frozen.as_ref().is_some_and(|frozen| frozen.value(key).is_some());
        if is_frozen || passes_filter {
            self.memtable.set(key, TOMBSTONE);
        } else {
            self.memtable.remove(key);
        }
        Ok(())
    }

    /// A merge of everything, from a key on or else from the start.
    pub fn merge(&self, from: Option<&[u8]>, reverse: bool) -> Result<Merge<D>, Error> {
        self.merge_of(self.levels.runs(), from, reverse)
    }

    fn merge_of<'a>(
        &'a self,
        runs: impl Iterator<Item = &'a Run<D>>,
        from: Option<&[u8]>,
        reverse: bool,
    ) -> Result<Merge<D>, Error> {
        let mut merge = Merge::new(reverse);
        merge.add_memtable(&self.memtable, from);
        if let Some(frozen) = &self.frozen {
            merge.add_frozen(frozen, from);
        }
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
        let may_have = |run: &&Run<D>| {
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
        mut merge: Merge<D>,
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
