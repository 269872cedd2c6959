//! Makes new tables: flushes the memtable, and merges tables in steps.
//!
//! ```text
//! write and sync the new tables --> replace the manifest --> remove the old log or tables
//! '--- a full disk: remove them ---'
//! ```
//!
//! One compaction runs at a time, and each batch pays for a part of it. For example, with four runs in level 0, a batch of
//! 1 KiB merges 40 KiB. The more runs wait in level 0, the more a batch pays, so compaction cannot fall behind for good.
//!
//! A tombstone is dropped only if no older run can have its key. Otherwise the old value would come back.

use std::mem::{replace, take};
use std::ops::Bound;
use std::sync::Arc;

use super::Lsm;
use super::directory::{Directory, TABLE};
use super::entry::untag;
use super::filter::Hashes;
use super::levels::{Run, table_for};
use super::manifest::Manifest;
use super::merge::{Leaves, Merge};
use super::plan::Plan;
use super::table::Table;
use super::wal::Wal;
use super::writer::Writer;
use crate::{Error, Memory, Progress, Storage};
use engine_base::disk::{Disk, File};

/// The bytes that are merged for each byte of a batch, and again for each run in level 0.
const PACE: u64 = 8;
/// The most bytes that a step without a batch merges.
const STEP: u64 = 1 << 20;

/// A compaction that is under way.
pub(super) struct Job<F> {
    plan: Plan<F>,
    merge: Merge<F>,
    writer: Writer<F>,
    /// The tables that may have older entries than the inputs.
    older: Vec<Run<F>>,
    /// Whether [`Storage::shrink_step`] waits for it.
    shrinks: bool,
}

impl<F: File> Job<F> {
    /// Merges until the budget is spent. Returns whether the inputs have ended.
    fn run<D: Disk<File = F>>(
        &mut self,
        directory: &mut Directory<D>,
        leaves: Leaves,
        budget: &mut u64,
    ) -> Result<bool, Error> {
        while let Some((key, tagged)) = self.merge.entry() {
            if *budget == 0 {
                return Ok(false);
            }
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
    /// Does the work that a batch of this size pays for. What finds no space is left for later.
    pub(super) fn keep_up(&mut self, bytes: usize) -> Result<(), Error> {
        if self.logged >= self.options.memtable_bytes.max(self.retry_at) {
            let flushed = self.directory.has_room(self.tree.memtable.status().size)? && fits(self.flush_memtable())?;
            if !flushed {
                // Batches go on in the log, because they may be the removals that make room.
                self.retry_at = self.logged + self.options.memtable_bytes / 8;
            }
        }
        let pace = PACE * (1 + self.tree.levels.level(0).len() as u64);
        fits(self.compact(pace * bytes as u64)).map(drop)
    }

    /// Writes the memtable to a new run in level 0, and begins a new log. If the disk is full, nothing changes.
    pub(super) fn flush_memtable(&mut self) -> Result<(), Error> {
        let (mut writer, mut wal) = (Writer::new(self.options), None);
        let mut write = || {
            for (key, tagged) in self.tree.memtable.pairs((Bound::Unbounded, Bound::Unbounded)) {
                writer.add(&mut self.directory, key, tagged)?;
            }
            let levels = self.tree.levels.replaced(&[], writer.finish(&mut self.directory)?, 0, false);
            let id = wal.insert(Wal::create(&mut self.directory)?).id;
            Manifest::of(self.tree.live, id, &levels).write(&mut self.directory).map(|()| levels)
        };
        let result: Result<_, Error> = write();
        if result.as_ref().is_err_and(Error::is_full) {
            writer.discard(&self.directory)?;
            wal.take().map_or(Ok(()), |wal| wal.retire(&self.directory))?;
        }
        (self.tree.levels, self.tree.memtable) = (result?, Memory::new());
        (self.in_tables, self.logged, self.retry_at, self.may_be_due) = (self.tree.live, 0, 0, true);
        replace(&mut self.wal, wal.expect("the manifest names it")).retire(&self.directory)
    }

    /// Merges about this many bytes, if compactions are due. One that finds no space is given up.
    fn compact(&mut self, mut budget: u64) -> Result<(), Error> {
        while budget > 0 && (self.job.is_some() || self.may_be_due) {
            let result = if self.job.is_some() { self.continue_job(&mut budget) } else { self.begin_due(&mut budget) };
            if result.as_ref().is_err_and(Error::is_full) {
                self.give_up()?;
            }
            result?;
        }
        Ok(())
    }

    /// Begins the most urgent compaction for which there is space.
    fn begin_due(&mut self, budget: &mut u64) -> Result<(), Error> {
        for plan in Plan::due(&self.tree.levels, self.in_tables.keys, &self.options) {
            if let Some(tables) = plan.as_move() {
                return self.install(&plan, tables, budget);
            }
            if self.directory.has_room(plan.room)? {
                return self.begin(plan, false);
            }
        }
        self.may_be_due = false;
        Ok(())
    }

    fn begin(&mut self, plan: Plan<D::File>, shrinks: bool) -> Result<(), Error> {
        let mut merge = Merge::new(false);
        for run in &plan.inputs {
            merge.add_run(Leaves { memtable: &self.tree.memtable, cache: None }, run, None)?;
        }
        let others = self.tree.levels.replaced(&plan.inputs, Vec::new(), plan.level, false);
        let older = others.0.into_iter().skip(plan.level).flatten().collect();
        self.job = Some(Job { plan, merge, writer: Writer::new(self.options), older, shrinks });
        Ok(())
    }

    fn continue_job(&mut self, budget: &mut u64) -> Result<(), Error> {
        let job = self.job.as_mut().expect("a compaction is under way");
        if !job.run(&mut self.directory, Leaves { memtable: &self.tree.memtable, cache: None }, budget)? {
            return Ok(());
        }
        let outputs = job.writer.finish(&mut self.directory)?;
        let plan = Plan { inputs: take(&mut job.plan.inputs), ..job.plan };
        self.install(&plan, outputs, budget)?;
        self.has_shrunk |= self.job.take().is_some_and(|job| job.shrinks);
        let mut inputs = plan.inputs.iter().flat_map(|run| run.iter());
        inputs.try_for_each(|table| self.directory.remove(&table.extent.id.name(TABLE)))
    }

    /// Puts tables in the place of a plan's inputs, durably.
    fn install(
        &mut self,
        plan: &Plan<D::File>,
        tables: Vec<Arc<Table<D::File>>>,
        budget: &mut u64,
    ) -> Result<(), Error> {
        let levels = self.tree.levels.replaced(&plan.inputs, tables, plan.level, plan.joins);
        Manifest::of(self.in_tables, self.wal.id, &levels).write(&mut self.directory)?;
        (self.tree.levels, self.may_be_due) = (levels, true);
        // The syncs take about as long as writing a table, even if nothing was merged.
        *budget = budget.saturating_sub(self.options.table_bytes.max(1));
        Ok(())
    }

    /// Ends the compaction that is under way, and removes its outputs. No batch begins another before the next flush of
    /// the memtable.
    pub(super) fn give_up(&mut self) -> Result<(), Error> {
        self.may_be_due = false;
        self.job.take().map_or(Ok(()), |job| job.writer.discard(&self.directory))
    }

    fn step_budget(&self) -> u64 {
        self.options.table_bytes.clamp(1, STEP)
    }

    /// See [`Storage::compact_step`].
    pub(super) fn compact_some(&mut self) -> Result<bool, Error> {
        // There may be space again for a compaction that was put off.
        self.may_be_due = true;
        fits(self.compact(self.step_budget()))?;
        Ok(self.job.is_some() || self.may_be_due)
    }

    /// See [`Storage::shrink_step`].
    pub(super) fn shrink_some(&mut self) -> Result<Progress, Error> {
        if !self.has_shrunk && !self.job.as_ref().is_some_and(|job| job.shrinks) {
            self.give_up()?;
            if self.logged > 0 {
                self.flush_memtable()?;
            }
            let plan = Plan::everything(&self.tree.levels, self.in_tables.keys);
            if plan.inputs.len() <= 1 && plan.as_move().is_some() {
                return Ok(Progress::Done);
            }
            self.begin(plan, true)?;
        }
        if !self.has_shrunk {
            self.compact(self.step_budget())?;
        }
        Ok(if take(&mut self.has_shrunk) { Progress::Done } else { Progress::More })
    }
}

/// Whether work that can wait has found space on the disk.
pub(super) fn fits(result: Result<(), Error>) -> Result<bool, Error> {
    match result {
        Err(error) if error.is_full() => Ok(false),
        result => result.map(|()| true),
    }
}
