//! Merges tables, in steps.
//!
//! ```text
//! write and sync the new tables --> replace the manifest --> remove the old tables
//! '--- a full disk: remove them ---'
//! ```
//!
//! One compaction runs at a time. An idle store does it in steps, and each batch pays for a part of it. With up to four runs
//! in level 0, a batch of 4 KiB merges 1 KiB, so a burst of writes is hardly slowed. Each further run doubles that, so
//! compaction cannot fall behind for good.
//!
//! A tombstone is dropped only if no older run can have its key. Otherwise the old value would come back.

use super::Lsm;
use super::count::Live;
use super::directory::{Directory, TABLE};
use super::entry::untag;
use super::filter::Hashes;
use super::levels::{Run, measure, table_for};
use super::manifest::Manifest;
use super::merge::{Leaves, Merge};
use super::plan::{Plan, RUNS};
use super::writer::Writer;
use crate::{Checkpoint, Error, Progress};
use engine_base::disk::Disk;

/// While level 0 is not behind, a batch merges one byte for this many of its own.
const DISCOUNT: u64 = 4;
/// The most bytes that a step without a batch merges.
const STEP: u64 = 1 << 20;

/// How far [`Storage::shrink_step`](crate::Storage::shrink_step) has come. Batches can do its work too.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Shrink {
    Idle,
    Flushing,
    Flushed,
    Merging,
    Done,
}

/// A compaction that is under way.
pub(super) struct Job<D: Disk> {
    plan: Plan<D>,
    merge: Merge<D>,
    writer: Writer<D>,
    /// The tables that may have older entries than the inputs.
    older: Vec<Run<D>>,
    /// How many of the plan's moved tables lie before the present key.
    passed: usize,
    /// The live pairs that were written.
    counted: Live,
    /// What `counted` should be in the end, if all tables are merged.
    estimate: Option<Live>,
}

impl<D: Disk> Job<D> {
    /// Merges until the budget is spent. Returns whether the inputs have ended.
    fn run(&mut self, directory: &mut Directory<D>, leaves: Leaves, budget: &mut u64) -> Result<bool, Error> {
        while let Some((key, tagged)) = self.merge.entry() {
            if *budget == 0 {
                return Ok(false);
            }
            // No new table may span a moved one.
            while self.plan.moved.get(self.passed).is_some_and(|table| table.first() < key) {
                self.writer.end_table(directory)?;
                self.passed += 1;
            }
            self.counted = self.counted + Live::of(key, untag(tagged).map(<[u8]>::len));
            let hides = |hash| self.older.iter().any(|run| table_for(run, key, hash).is_some());
            if untag(tagged).is_some() || hides(Hashes::of(key).whole) {
                self.writer.add(directory, key, tagged)?;
            }
            *budget = budget.saturating_sub(self.merge.advance(leaves)? as u64);
        }
        Ok(true)
    }
}

impl<D: Disk> Lsm<D> {
    /// Merges what a batch of this size pays for. What finds no space is left for later.
    pub(super) fn pay_for_compaction(&mut self, bytes: usize) -> Result<(), Error> {
        let behind = self.tree.levels.level(0).len().saturating_sub(RUNS as usize);
        let pace = 2_u64.saturating_pow(behind as u32);
        fits(self.compact(pace.saturating_mul(bytes as u64).div_ceil(DISCOUNT))).map(drop)
    }

    /// Merges about this many bytes, if compactions are due. One that finds no space is given up.
    fn compact(&mut self, mut budget: u64) -> Result<(), Error> {
        while budget > 0 && (self.job.is_some() || self.may_be_due) {
            let result = if self.job.is_some() { self.continue_job(&mut budget) } else { self.begin_due() };
            if result.as_ref().is_err_and(Error::is_full) {
                self.give_up()?;
            }
            result?;
        }
        Ok(())
    }

    /// Begins the most urgent compaction for which there is space.
    fn begin_due(&mut self) -> Result<(), Error> {
        for plan in Plan::due(&self.tree.levels, self.in_tables.keys(), &self.options)? {
            if self.directory.has_room(plan.room)? {
                return self.begin(plan);
            }
        }
        self.may_be_due = false;
        Ok(())
    }

    fn begin(&mut self, plan: Plan<D>) -> Result<(), Error> {
        let mut merge = Merge::new(false);
        for run in plan.merged() {
            merge.add_run(Leaves { memtable: &self.tree.memtable, cache: None }, &run, None)?;
        }
        let others = self.tree.levels.replaced(&plan.inputs, Vec::new(), plan.level, false);
        let estimate = (others.0.is_empty() && plan.moved.is_empty()).then_some(self.in_tables);
        let older = others.0.into_iter().skip(plan.level).flatten().collect();
        let (writer, counted) = (Writer::new(self.options), Live::default());
        self.job = Some(Job { plan, merge, writer, older, passed: 0, counted, estimate });
        Ok(())
    }

    fn continue_job(&mut self, budget: &mut u64) -> Result<(), Error> {
        let job = self.job.as_mut().expect("a compaction is under way");
        if !job.run(&mut self.directory, Leaves { memtable: &self.tree.memtable, cache: None }, budget)? {
            return Ok(());
        }
        let outputs = [job.writer.finish(&mut self.directory)?, job.plan.moved.clone()].concat();
        let levels = self.tree.levels.replaced(&job.plan.inputs, outputs, job.plan.level, job.plan.joins);
        let correction = job.estimate.map_or_else(Live::default, |estimate| job.counted - estimate);
        Manifest::of(self.in_tables + correction, self.wal.id, &levels).write(&mut self.directory)?;
        let merged: Vec<_> = job.plan.merged().collect();
        self.tree.set_levels(levels);
        (self.in_tables, self.tree.live) = (self.in_tables + correction, self.tree.live + correction);
        (self.job, self.may_be_due) = (None, true);
        if self.shrink == Shrink::Merging {
            self.shrink = Shrink::Done;
        }
        // The syncs take about as long as writing a table, even if nothing was merged.
        *budget = budget.saturating_sub(self.options.table_bytes.max(1));
        let mut merged = merged.iter().flat_map(|run| run.iter());
        merged.try_for_each(|table| self.directory.remove(&table.extent.id.name(TABLE)))
    }

    /// Ends the compaction that is under way, and removes its outputs. No batch begins another before the next flush of
    /// the memtable.
    pub(super) fn give_up(&mut self) -> Result<(), Error> {
        self.may_be_due = false;
        if self.shrink == Shrink::Merging {
            self.shrink = Shrink::Idle;
        }
        self.job.take().map_or(Ok(()), |job| job.writer.discard(&self.directory))
    }

    fn step_budget(&self) -> u64 {
        self.options.table_bytes.clamp(1, STEP)
    }

    /// See [`Storage::compact_step`](crate::Storage::compact_step).
    pub(super) fn compact_some(&mut self) -> Result<bool, Error> {
        // There may be space again for a compaction that was put off.
        self.may_be_due = true;
        let budget = self.step_budget();
        fits(if self.flush.is_some() { self.continue_flush(budget) } else { self.compact(budget) })?;
        Ok(self.job.is_some() || self.may_be_due)
    }

    /// See [`Storage::checkpoint_step`](crate::Storage::checkpoint_step). The goal is the number of a log.
    pub(super) fn checkpoint_some(&mut self, checkpoint: &mut Checkpoint) -> Result<Progress, Error> {
        if self.logged == 0 || checkpoint.goal.is_some_and(|goal| self.wal.id.number >= goal) {
            return Ok(Progress::Done);
        }
        // A flush that was under way before the first step lacks the latest batches, so it does not count.
        if self.flush.is_none() {
            checkpoint.goal = Some(self.wal.id.number + 1);
            self.freeze();
        }
        self.continue_flush(self.step_budget()).map(|()| Progress::More)
    }

    /// See [`Storage::shrink_step`](crate::Storage::shrink_step).
    pub(super) fn shrink_some(&mut self) -> Result<Progress, Error> {
        if self.shrink == Shrink::Idle {
            // A flush that is under way lacks the latest batches.
            self.give_up().and_then(|()| self.thaw())?;
            self.shrink = if self.logged > 0 { Shrink::Flushing } else { Shrink::Flushed };
            if self.shrink == Shrink::Flushing {
                self.freeze();
            }
        }
        if self.shrink == Shrink::Flushing {
            self.continue_flush(self.step_budget())?;
        }
        if self.shrink == Shrink::Flushed {
            self.begin_to_shrink()?;
        }
        if self.shrink == Shrink::Merging {
            self.compact(self.step_budget())?;
        }
        if self.shrink != Shrink::Done {
            return Ok(Progress::More);
        }
        self.shrink = Shrink::Idle;
        Ok(Progress::Done)
    }

    fn begin_to_shrink(&mut self) -> Result<(), Error> {
        self.give_up()?;
        let plan = Plan::everything(&self.tree.levels, self.in_tables.keys());
        let all = measure(&plan.inputs);
        // Without garbage, a merge only combines small tables and counts the pairs. That is not worth a full disk.
        let has_garbage = all.runs > 1 || all.tombstones > 0;
        let merges = has_garbage || (all.runs == 1 && self.directory.has_room(all.bytes.saturating_mul(2))?);
        self.shrink = if merges { Shrink::Merging } else { Shrink::Done };
        if merges { self.begin(plan) } else { Ok(()) }
    }
}

/// Whether work that can wait has found space on the disk.
pub(super) fn fits(result: Result<(), Error>) -> Result<bool, Error> {
    match result {
        Err(error) if error.is_full() => Ok(false),
        result => result.map(|()| true),
    }
}
