//! Writes the memtable to level 0, in steps, while batches go on.
//!
//! ```text
//! freeze the memtable --> write its tables --> copy the new memtable to a new log --> replace the manifest
//!                         '--- a full disk: remove the new files, and thaw ---'       and remove the old log
//! ```
//!
//! Meanwhile batches go to a new memtable, and still to the old log. So a store has only one log, and a crash loses nothing
//! but the work. Each batch first writes 16 times its size. For example, a frozen memtable of 16 MiB is written after
//! batches of 1 MiB, and only those are copied to the new log.

use std::mem::{replace, take};
use std::ops::Bound;
use std::sync::Arc;

use super::compaction::{Shrink, fits};
use super::count::Live;
use super::entry::put_bytes;
use super::manifest::Manifest;
use super::merge::Merge;
use super::wal::Wal;
use super::writer::Writer;
use super::{Lsm, LsmOptions};
use crate::{Error, Storage};
use engine_base::disk::Disk;

knob! {
    /// The bytes of the frozen memtable that are written for each byte of a batch.
    PACE = "lsm.flush_pace", 16, at least 2
}

/// A flush that is under way.
pub(super) struct Flush<D: Disk> {
    /// Of the frozen memtable alone.
    merge: Merge<D>,
    writer: Writer<D>,
    /// What the frozen memtable changes in the counts.
    change: Live,
}

impl<D: Disk> Lsm<D> {
    /// Begins a flush if the log is full, and pays for the first step with a batch of this size.
    pub(super) fn flush_if_due(&mut self, bytes: usize) -> Result<(), Error> {
        if self.flush.is_some() || self.logged < self.options.memtable_bytes.max(self.retry_at) {
            return Ok(());
        }
        // If there is no space, batches go on in the log, because they may be the removals that make room.
        self.retry_at = self.logged + self.options.memtable_bytes / 8;
        if self.directory.has_room(self.tree.memtable.status().size)? {
            self.freeze();
        }
        self.pay_for_flush(bytes)
    }

    /// Does the part of a flush that a batch of this size pays for.
    pub(super) fn pay_for_flush(&mut self, bytes: usize) -> Result<(), Error> {
        fits(self.continue_flush(PACE.get() as u64 * bytes as u64)).map(drop)
    }

    /// Begins a flush.
    pub(super) fn freeze(&mut self) {
        assert!(self.flush.is_none(), "one memtable is flushed at a time");
        let mut merge = Merge::new(false);
        merge.add_frozen(self.tree.frozen.insert(Arc::new(take(&mut self.tree.memtable))), None);
        // A memtable that is a little larger than a table would leave a tiny second one.
        let options = LsmOptions { table_bytes: self.options.table_bytes.saturating_mul(2), ..self.options };
        self.flush = Some(Flush { merge, writer: Writer::new(options), change: self.tree.live - self.in_tables });
    }

    /// Writes about this many bytes of the flush that is under way, if any. If the disk is full, it is given up.
    pub(super) fn continue_flush(&mut self, budget: u64) -> Result<(), Error> {
        let result = self.write_frozen(budget);
        if result.as_ref().is_err_and(Error::is_full) {
            self.thaw()?;
        }
        result
    }

    fn write_frozen(&mut self, mut budget: u64) -> Result<(), Error> {
        let Some(Flush { merge, writer, .. }) = &mut self.flush else { return Ok(()) };
        while let Some((key, tagged)) = merge.entry() {
            if budget == 0 {
                return Ok(());
            }
            writer.add(&mut self.directory, key, tagged)?;
            budget = budget.saturating_sub(merge.advance(self.tree.leaves())? as u64);
        }
        self.end_flush()
    }

    /// Makes the new tables a run of level 0, and begins a new log.
    fn end_flush(&mut self) -> Result<(), Error> {
        let flush = self.flush.as_mut().expect("a flush is under way");
        let levels = self.tree.levels.replaced(&[], flush.writer.finish(&mut self.directory)?, 0, false);
        let (in_tables, mut entries) = (self.in_tables + flush.change, Vec::new());
        for (key, tagged) in self.tree.memtable.pairs((Bound::Unbounded, Bound::Unbounded)) {
            put_bytes(&mut entries, key);
            put_bytes(&mut entries, tagged);
        }
        let mut wal = Wal::create(&mut self.directory, self.options.compression)?;
        let mut write = || {
            wal.begin_with(&mut self.directory, &entries)?;
            wal.check_flushed();
            Manifest::of(in_tables, wal.id, &levels).write(&mut self.directory)
        };
        let result = write();
        if result.as_ref().is_err_and(Error::is_full) {
            return wal.retire(&self.directory).and(result);
        }
        result?;
        self.tree.set_levels(levels);
        (self.tree.frozen, self.flush) = (None, None);
        (self.in_tables, self.logged, self.retry_at, self.may_be_due) = (in_tables, entries.len(), 0, true);
        if self.shrink == Shrink::Flushing {
            self.shrink = Shrink::Flushed;
        }
        replace(&mut self.wal, wal).retire(&self.directory)?;
        // The old log is gone for good before the new one gets a batch. So if the disk ever shows the old manifest again, a
        // file is missing, and no batch is lost unnoticed.
        self.directory.sync()
    }

    /// Ends the flush that is under way, if any: removes its tables, and makes one memtable of the two.
    pub(super) fn thaw(&mut self) -> Result<(), Error> {
        let Some(Flush { merge, writer, .. }) = self.flush.take() else { return Ok(()) };
        drop(merge);
        let frozen = self.tree.frozen.take().expect("a flush has a frozen memtable");
        let newer = replace(&mut self.tree.memtable, Arc::unwrap_or_clone(frozen));
        for (key, tagged) in newer.pairs((Bound::Unbounded, Bound::Unbounded)) {
            self.tree.memtable.set(key, tagged);
        }
        if self.shrink == Shrink::Flushing {
            self.shrink = Shrink::Idle;
        }
        writer.discard(&self.directory)
    }
}
