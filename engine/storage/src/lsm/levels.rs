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

use std::sync::Arc;

use super::LsmLevel;
use super::table::Table;
use engine_base::disk::File;

/// Never empty.
pub(super) type Run<F> = Arc<[Arc<Table<F>>]>;

/// Whether each table ends before the next one begins.
pub(super) fn is_run<F: File>(tables: &[Arc<Table<F>>]) -> bool {
    tables.is_sorted_by(|a, b| a.last() < b.first())
}

/// The table of a run that may have a key, as far as its range and its filter tell.
pub(super) fn table_for<'a, F: File>(run: &'a Run<F>, key: &[u8], hash: u64) -> Option<&'a Table<F>> {
    let table = run.get(run.partition_point(|table| table.last() < key))?;
    (table.first() <= key && table.summary.filter.may_have(hash)).then_some(table)
}

/// The tables of a run that overlap the keys from `first` to `last`.
pub(super) fn overlap<'a, F: File>(run: &'a Run<F>, first: &[u8], last: &[u8]) -> &'a [Arc<Table<F>>] {
    &run[run.partition_point(|table| table.last() < first)..run.partition_point(|table| table.first() <= last)]
}

/// Sums up runs.
pub(super) fn measure<'a, F: 'a>(runs: impl IntoIterator<Item = &'a Run<F>>) -> LsmLevel {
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
pub(super) struct Levels<F>(pub Vec<Vec<Run<F>>>);

impl<F: File> Levels<F> {
    /// All runs, from the newest to the oldest.
    pub fn runs(&self) -> impl Iterator<Item = &Run<F>> {
        self.0.iter().flatten()
    }

    pub fn tables(&self) -> impl Iterator<Item = &Arc<Table<F>>> {
        self.runs().flat_map(|run| run.iter())
    }

    pub fn level(&self, level: usize) -> &[Run<F>] {
        self.0.get(level).map_or(&[], Vec::as_slice)
    }

    /// These levels without the tables of `inputs`, and with `outputs` in a level: as its newest run, or with `joins` as
    /// part of the only run that is left there.
    pub fn replaced(&self, inputs: &[Run<F>], mut outputs: Vec<Arc<Table<F>>>, level: usize, joins: bool) -> Self {
        let mut gone: Vec<u64> = inputs.iter().flat_map(|run| run.iter()).map(|table| table.number()).collect();
        gone.sort_unstable();
        let rest = |run: &Run<F>| -> Run<F> {
            run.iter().filter(|table| gone.binary_search(&table.number()).is_err()).cloned().collect()
        };
        let mut levels: Vec<Vec<Run<F>>> = (0..self.0.len().max(level + 1))
            .map(|level| self.level(level).iter().map(rest).filter(|run| !run.is_empty()).collect())
            .collect();
        if joins && let Some(run) = levels[level].pop() {
            assert!(levels[level].is_empty(), "only a level of one run is joined");
            outputs.extend(run.iter().cloned());
            outputs.sort_by(|a, b| a.first().cmp(b.first()));
        }
        assert!(is_run(&outputs), "the tables of a run do not overlap");
        if !outputs.is_empty() {
            levels[level].insert(0, outputs.into());
        }
        while levels.pop_if(|level| level.is_empty()).is_some() {}
        Self(levels)
    }
}
