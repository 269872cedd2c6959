//! Decides which tables to merge next.
//!
//! ```text
//! leveled   level 0 has 4 runs, or a later level is over its size   merge into the one run of the next level
//! tiered    a level has 4 runs                                      merge them into a new run of the next level
//! both      two thirds of all entries are garbage                   merge everything
//! ```
//!
//! For example, with a memtable of 16 MiB, leveled compaction lets level 1 have 64 MiB and level 2 have 640 MiB. If level
//! 1 has more, its table that overlaps the least of level 2 is merged with those tables. Tiered compaction never rewrites
//! what is in the next level already. So it writes less, and a search has more runs to ask.
//!
//! A table among whose keys the other inputs have none is moved: it keeps its file. So a load in the order of the keys is
//! written once, also beside a few writes elsewhere. Small neighbours are merged all the same, or their number would only grow.

use std::ops::Range;
use std::sync::Arc;

use super::levels::{Levels, Run, measure, overlap};
use super::table::Table;
use super::{Compaction, LsmOptions};
use crate::Error;
use engine_base::disk::Disk;

/// This many runs in a level are merged.
pub(super) const RUNS: u64 = 4;
/// With leveled compaction, each level is this many times as large as the one before.
const GROWTH: u64 = 10;
/// By default, everything is merged if there are more than this many entries for each live key.
const MOST_ENTRIES_PER_KEY: u64 = 3;
/// A table is small if this many of its size fit into a full one.
const SMALL: u64 = 4;

pub(super) struct Plan<D: Disk> {
    /// Runs or parts of runs, from the newest to the oldest.
    pub inputs: Vec<Run<D>>,
    /// The tables of the inputs that become outputs as they are, in the order of their keys.
    pub moved: Vec<Arc<Table<D>>>,
    /// The level of the outputs. Never 0, so the memtables that are flushed meanwhile stay above them.
    pub level: usize,
    /// Whether the outputs become part of the level's run.
    pub joins: bool,
    /// About the bytes that the outputs need.
    pub room: u64,
}

impl<D: Disk> Plan<D> {
    fn new(inputs: Vec<Run<D>>, level: usize, joins: bool, options: &LsmOptions) -> Result<Self, Error> {
        let moved = movable(&inputs, options)?;
        let room = measure(&inputs).bytes - moved.iter().map(|table| table.extent.bytes).sum::<u64>();
        Ok(Self { inputs, moved, level, joins, room })
    }

    /// Merges all tables, which have about this many live keys, into one run. It moves none, so it counts all keys.
    pub fn everything(levels: &Levels<D>, keys: u64) -> Self {
        let (inputs, level) = (levels.runs().cloned().collect(), levels.0.len().max(2) - 1);
        Self { inputs, moved: Vec::new(), level, joins: false, room: live_bytes(levels, keys) }
    }

    /// The inputs that are not moved.
    pub fn merged(&self) -> impl Iterator<Item = Run<D>> {
        let is_merged =
            |table: &&Arc<Table<D>>| self.moved.binary_search_by_key(&table.first(), |moved| moved.first()).is_err();
        let runs = self.inputs.iter().map(move |run| run.iter().filter(is_merged).cloned().collect::<Run<D>>());
        runs.filter(|run| !run.is_empty())
    }

    /// The compactions that are due, the most urgent first.
    pub fn due(levels: &Levels<D>, keys: u64, options: &LsmOptions) -> Result<Vec<Self>, Error> {
        let (all, first_size) = (measure(levels.runs()), (options.memtable_bytes as u64).max(1).saturating_mul(RUNS));
        let mut plans = Vec::new();
        let has_much_garbage = match options.compact_garbage_percent {
            Some(percent) => all.entries.saturating_sub(keys) * 100 > all.entries * u64::from(percent),
            None => all.entries > MOST_ENTRIES_PER_KEY * keys,
        };
        if has_much_garbage && all.bytes > first_size {
            plans.push(Self::everything(levels, keys));
        }
        let leveled = options.compaction == Compaction::Leveled;
        // Tiered compaction has left these in an earlier start. The other rules of leveled compaction need single runs.
        if leveled && let Some(level) = (1..levels.0.len()).find(|level| levels.level(*level).len() > 1) {
            plans.push(Self::new(levels.level(level).to_vec(), level, false, options)?);
            return Ok(plans);
        }
        let percent_full = |level: usize| match measure(levels.level(level)) {
            sum if leveled && level > 0 => {
                sum.bytes * 100 / first_size.saturating_mul(GROWTH.saturating_pow(level as u32 - 1))
            }
            sum => sum.runs * 100 / RUNS,
        };
        let mut full: Vec<usize> = (0..levels.0.len()).filter(|level| percent_full(*level) >= 100).collect();
        full.sort_by_cached_key(|level| std::cmp::Reverse(percent_full(*level)));
        for level in full {
            plans.push(if leveled {
                Self::leveled(levels, level, options)?
            } else {
                Self::new(levels.level(level).to_vec(), level + 1, false, options)?
            });
        }
        Ok(plans)
    }

    fn leveled(levels: &Levels<D>, level: usize, options: &LsmOptions) -> Result<Self, Error> {
        let below: &[_] = levels.level(level + 1).first().map_or(&[], |run| run);
        let mut inputs = levels.level(level).to_vec();
        if level > 0 {
            let cost = |table: &&Arc<Table<D>>| {
                let rewritten: u64 =
                    below[overlap(below, table.first(), table.last())].iter().map(|table| table.extent.bytes).sum();
                rewritten * 100 / table.extent.bytes
            };
            let cheapest = Arc::clone(inputs[0].iter().min_by_key(cost).expect("a run is not empty"));
            inputs = vec![Arc::from([cheapest])];
        }
        let first = inputs.iter().map(|run| run[0].first()).min().expect("the level is full");
        let last = inputs.iter().map(|run| run[run.len() - 1].last()).max().expect("the level is full");
        let Range { mut start, mut end } = overlap(below, first, last);
        start -= usize::from(below[..start].last().is_some_and(|table| is_small(table, options)));
        end += usize::from(below.get(end).is_some_and(|table| is_small(table, options)));
        if start < end {
            inputs.push(below[start..end].into());
        }
        Self::new(inputs, level + 1, true, options)
    }
}

fn is_small<D: Disk>(table: &Table<D>, options: &LsmOptions) -> bool {
    table.extent.bytes < options.table_bytes / SMALL
}

/// The tables that no other reaches into, that have no tombstone to drop, and that are not one of two small neighbours.
fn movable<D: Disk>(runs: &[Run<D>], options: &LsmOptions) -> Result<Vec<Arc<Table<D>>>, Error> {
    let mut tables: Vec<_> = runs.iter().flat_map(|run| run.iter()).collect();
    tables.sort_by_key(|table| table.first());
    let mut movable = Vec::new();
    for (at, table) in tables.iter().enumerate() {
        let mut neighbours = [tables[..at].last(), tables.get(at + 1)].into_iter().flatten();
        let is_combined = is_small(table, options) && neighbours.any(|other| is_small(other, options));
        if table.summary.tombstones == 0 && !is_combined && is_alone(table, runs)? {
            movable.push(Arc::clone(table));
        }
    }
    Ok(movable)
}

/// Whether no other table of the runs has a key from the first to the last one of this table.
fn is_alone<D: Disk>(table: &Table<D>, runs: &[Run<D>]) -> Result<bool, Error> {
    let (first, last) = (table.first(), table.last());
    for other in runs.iter().flat_map(|run| &run[overlap(run, first, last)]) {
        if other.number() != table.number() && other.has_key_in(first, last)? {
            return Ok(false);
        }
    }
    Ok(true)
}

/// Estimates the bytes of the tables that hold their live keys, as if all entries had the same size.
pub(super) fn live_bytes<D: Disk>(levels: &Levels<D>, keys: u64) -> u64 {
    let all = measure(levels.runs());
    (u128::from(all.bytes) * u128::from(keys.min(all.entries)) / u128::from(all.entries.max(1))) as u64
}
