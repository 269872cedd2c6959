//! The arrangement of the tables. A *run* is a sequence of tables whose keys do not overlap, and a *level* is a list of runs.
//!
//! ```text
//! level 0   [c-x]                  newest
//!           [a-m]
//! level 1   [a-f] [g-p] [q-z]      oldest
//! ```
//!
//! Of two entries for a key, the newer one is in the lower level, or in the same level and the earlier run. So a search for
//! `h` asks `c-x`, `a-m` and `g-p`, in this order, and the first entry that it finds is the one that counts.

use std::ops::Range;
use std::sync::Arc;

use super::LsmLevel;
use super::table::Table;
use crate::memory::compare;
use engine_base::disk::Disk;

/// Never empty.
pub(super) type Run<D> = Arc<[Arc<Table<D>>]>;

/// Whether each table ends before the next one begins.
pub(super) fn is_run<D: Disk>(tables: &[Arc<Table<D>>]) -> bool {
    tables.is_sorted_by(|a, b| a.last() < b.first())
}

/// The table of a run whose range has a key.
#[inline]
pub(super) fn covering<'a, D: Disk>(run: &'a Run<D>, key: &[u8]) -> Option<&'a Table<D>> {
    let table = run.get(run.partition_point(|table| compare(table.last(), key).is_lt()))?;
    compare(table.first(), key).is_le().then_some(table)
}

/// The table of a run that may have a key, as far as its range and its filter tell.
pub(super) fn table_for<'a, D: Disk>(run: &'a Run<D>, key: &[u8], hash: u64) -> Option<&'a Table<D>> {
    covering(run, key).filter(|table| table.summary.filter.may_have(hash))
}

/// The last key of the block that ends so many bytes behind `key`, if the run is that long.
pub(super) fn key_after<'a, D: Disk>(run: &'a Run<D>, key: &[u8], bytes: usize) -> Option<&'a [u8]> {
    let indexes = run.iter().skip_while(|table| table.last() < key).map(|table| &table.summary.index);
    let mut passed = 0;
    for (index, block) in indexes.flat_map(|index| (index.find(key)..index.len()).map(move |block| (index, block))) {
        let place = index.place(block);
        passed += place.end - place.start;
        if passed >= bytes as u64 {
            return Some(index.last_key(block));
        }
    }
    None
}

/// The places of the tables of a run that overlap the keys from `first` to `last`.
pub(super) fn overlap<D: Disk>(run: &[Arc<Table<D>>], first: &[u8], last: &[u8]) -> Range<usize> {
    run.partition_point(|table| table.last() < first)..run.partition_point(|table| table.first() <= last)
}

/// Sums up runs.
pub(super) fn measure<'a, D: Disk>(runs: impl IntoIterator<Item = &'a Run<D>>) -> LsmLevel {
    let mut sum = LsmLevel { runs: 0, tables: 0, entries: 0, tombstones: 0, bytes: 0 };
    for run in runs {
        sum.runs += 1;
        for table in run.iter() {
            sum.tables += 1;
            sum.entries += table.summary.entries;
            sum.tombstones += table.summary.tombstones;
            sum.bytes += table.extent.bytes;
        }
    }
    sum
}

/// The last level is not empty.
pub(super) struct Levels<D: Disk>(pub Vec<Vec<Run<D>>>);

impl<D: Disk> Levels<D> {
    /// All runs, from the newest to the oldest.
    pub fn runs(&self) -> impl Iterator<Item = &Run<D>> {
        self.0.iter().flatten()
    }

    pub fn tables(&self) -> impl Iterator<Item = &Arc<Table<D>>> {
        self.runs().flat_map(|run| run.iter())
    }

    pub fn level(&self, level: usize) -> &[Run<D>] {
        self.0.get(level).map_or(&[], Vec::as_slice)
    }

    /// These levels without the tables of `inputs`, and with `outputs` in a level: as its newest run, or with `joins` as
    /// part of the only run that is left there.
    pub fn replaced(&self, inputs: &[Run<D>], mut outputs: Vec<Arc<Table<D>>>, level: usize, joins: bool) -> Self {
        let mut gone: Vec<u64> = inputs.iter().flat_map(|run| run.iter()).map(|table| table.number()).collect();
        gone.sort_unstable();
        let rest = |run: &Run<D>| -> Run<D> {
            run.iter().filter(|table| gone.binary_search(&table.number()).is_err()).cloned().collect()
        };
        let mut levels: Vec<Vec<Run<D>>> = (0..self.0.len().max(level + 1))
            .map(|level| self.level(level).iter().map(rest).filter(|run| !run.is_empty()).collect())
            .collect();
        if joins && let Some(run) = levels[level].pop() {
            assert!(levels[level].is_empty(), "only a level of one run is joined");
            outputs.extend(run.iter().cloned());
        }
        outputs.sort_by(|a, b| a.first().cmp(b.first()));
        assert!(is_run(&outputs), "the tables of a run do not overlap");
        if !outputs.is_empty() {
            levels[level].insert(0, outputs.into());
        }
        while levels.pop_if(|level| level.is_empty()).is_some() {}
        Self(levels)
    }
}
