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

use std::sync::Arc;

use super::levels::{Levels, Run, is_run, measure, overlap};
use super::table::Table;
use super::{Compaction, LsmOptions};
use engine_base::disk::File;

/// This many runs in a level are merged.
const RUNS: u64 = 4;
/// With leveled compaction, each level is this many times as large as the one before.
const GROWTH: u64 = 10;
/// Everything is merged if there are more than this many entries for each live key.
const MOST_ENTRIES_PER_KEY: u64 = 3;

pub(super) struct Plan<F> {
    /// Runs or parts of runs, from the newest to the oldest.
    pub inputs: Vec<Run<F>>,
    /// The level of the outputs. Never 0, so the memtables that are flushed meanwhile stay above them.
    pub level: usize,
    /// Whether the outputs become part of the level's run.
    pub joins: bool,
    /// About the bytes that the outputs need.
    pub room: u64,
}

impl<F: File> Plan<F> {
    fn new(inputs: Vec<Run<F>>, level: usize, joins: bool) -> Self {
        Self { room: measure(&inputs).bytes, inputs, level, joins }
    }

    /// Merges all tables, which have this many live keys, into one run.
    pub fn everything(levels: &Levels<F>, keys: u64) -> Self {
        let plan = Self::new(levels.runs().cloned().collect(), levels.0.len().max(2) - 1, false);
        Self { room: live_bytes(levels, keys), ..plan }
    }

    /// The compactions that are due, the most urgent first.
    pub fn due(levels: &Levels<F>, keys: u64, options: &LsmOptions) -> Vec<Self> {
        let (all, first_size) = (measure(levels.runs()), (options.memtable_bytes as u64).max(1).saturating_mul(RUNS));
        let mut plans = Vec::new();
        if all.entries > MOST_ENTRIES_PER_KEY * keys && all.bytes > first_size {
            plans.push(Self::everything(levels, keys));
        }
        let leveled = options.compaction == Compaction::Leveled;
        // Tiered compaction has left these in an earlier start. The other rules of leveled compaction need single runs.
        if leveled && let Some(level) = (1..levels.0.len()).find(|level| levels.level(*level).len() > 1) {
            plans.push(Self::new(levels.level(level).to_vec(), level, false));
            return plans;
        }
        let percent_full = |level: usize| match measure(levels.level(level)) {
            sum if leveled && level > 0 => {
                sum.bytes * 100 / first_size.saturating_mul(GROWTH.saturating_pow(level as u32 - 1))
            }
            sum => sum.runs * 100 / RUNS,
        };
        let mut full: Vec<usize> = (0..levels.0.len()).filter(|level| percent_full(*level) >= 100).collect();
        full.sort_by_cached_key(|level| std::cmp::Reverse(percent_full(*level)));
        plans.extend(full.into_iter().map(|level| {
            if leveled {
                Self::leveled(levels, level)
            } else {
                Self::new(levels.level(level).to_vec(), level + 1, false)
            }
        }));
        plans
    }

    fn leveled(levels: &Levels<F>, level: usize) -> Self {
        let below = |first: &[u8], last: &[u8]| match levels.level(level + 1) {
            [run] => overlap(run, first, last),
            _ => &[],
        };
        let mut inputs = levels.level(level).to_vec();
        if level > 0 {
            let cost = |table: &&Arc<Table<F>>| {
                let rewritten: u64 = below(table.first(), table.last()).iter().map(|table| table.extent.bytes).sum();
                rewritten * 100 / table.extent.bytes
            };
            let cheapest = Arc::clone(inputs[0].iter().min_by_key(cost).expect("a run is not empty"));
            inputs = vec![Arc::from([cheapest])];
        }
        let first = inputs.iter().map(|run| run[0].first()).min().expect("the level is full");
        let last = inputs.iter().map(|run| run[run.len() - 1].last()).max().expect("the level is full");
        let overlapped = below(first, last);
        if !overlapped.is_empty() {
            inputs.push(overlapped.into());
        }
        Self::new(inputs, level + 1, true)
    }

    /// The inputs as one run, if a merge would only copy them. This is so after a load in the order of the keys.
    pub fn as_move(&self) -> Option<Vec<Arc<Table<F>>>> {
        let mut tables: Vec<_> = self.inputs.iter().flat_map(|run| run.iter().cloned()).collect();
        tables.sort_by(|a, b| a.first().cmp(b.first()));
        (is_run(&tables) && measure(&self.inputs).tombstones == 0).then_some(tables)
    }
}

/// Estimates the bytes of the tables that hold their live keys, as if all entries had the same size.
pub(super) fn live_bytes<F: File>(levels: &Levels<F>, keys: u64) -> u64 {
    let all = measure(levels.runs());
    (u128::from(all.bytes) * u128::from(keys.min(all.entries)) / u128::from(all.entries.max(1))) as u64
}
