//! Fuzzy checkpoints: the log starts again while the store is in use.
//!
//! A checkpoint begins a new log. Then each batch writes some of the pages that have changed before. When all of them are
//! written, the disk writes the data file back in the background. A short sync follows, and the old log is removed.

use super::file::Closed;
use super::pages::Pages;
use crate::{Error, Progress};
use engine_base::disk::Disk;

knob! {
    /// How many more pages a step writes if the store is idle, or if the next checkpoint is due.
    CHECKPOINT_PAGES = "btree.checkpoint_pages", 64, at least 1
}

#[derive(Default)]
pub(super) struct Checkpoint {
    /// How many changes of pages were logged since the last step. So large batches cannot outrun a checkpoint.
    pub changed: usize,
    /// Whether the write-back of the data file has begun.
    writes_back: bool,
}

impl<D: Disk> Pages<D> {
    /// Does the next step of a checkpoint. Begins one if the log has reached this size. No transaction may be open.
    pub fn checkpoint(&mut self, log_bytes: u64) -> Result<(), Error> {
        assert!(!self.is_in_transaction(), "a checkpoint could drop the log records that undo the open transaction");
        let changed = std::mem::take(&mut self.checkpoint.changed);
        let is_due = self.log.is_due(log_bytes)?;
        if !self.log.has_old() {
            return if is_due { self.log.begin() } else { Ok(()) };
        }
        // A batch writes as many pages as it has changed, so a checkpoint slows small and large batches alike.
        let more = if changed == 0 || is_due { CHECKPOINT_PAGES.get() } else { 0 };
        for _ in 0..changed + more {
            match self.pool.oldest_dirty(self.log.start()) {
                Some(number) => self.write(number)?,
                // If the next checkpoint is due already, the writer waits for the disk.
                None if !is_due && self.awaits_write_back() => break,
                None => return self.complete_checkpoint(),
            }
        }
        Ok(())
    }

    /// Begins a checkpoint, however short the log is, or does the next step of one.
    pub fn hasten_checkpoint(&mut self) -> Result<Progress, Error> {
        if self.log.has_old() {
            self.checkpoint(u64::MAX)?;
        } else {
            self.log.begin()?;
        }
        Ok(if self.checkpoint.writes_back { Progress::Waiting } else { Progress::More })
    }

    /// Begins the write-back of the data file, once. Returns whether it is under way.
    fn awaits_write_back(&mut self) -> bool {
        if !std::mem::replace(&mut self.checkpoint.writes_back, true) {
            probe!("a checkpoint writes pages back in the background");
            self.file.write_back();
        }
        self.file.is_writing_back()
    }

    /// The error of a write-back that has failed, which only a sync reports. The page cache has then dropped pages, and reads can
    /// find older ones. That is no damage: the log still has their changes, and the next start writes them again.
    pub fn failed_write_back(&mut self) -> Option<Error> {
        if self.checkpoint.writes_back { self.file.sync().err() } else { None }
    }

    fn complete_checkpoint(&mut self) -> Result<(), Error> {
        self.file.sync()?;
        self.note_versions()?;
        probe!("a checkpoint of a store is complete");
        let unwritten = self.pool.oldest_dirty(self.log.start());
        assert_eq!(unwritten, None, "the old log is removed, though the data file lacks one of its changes");
        self.log.finish(&mut self.record)?;
        self.checkpoint.writes_back = false;
        Ok(())
    }

    /// Frees the space of a long log after a transaction has found the disk full. Removals need log space too, so otherwise
    /// nothing could make the store smaller.
    pub fn free_log(&mut self, log_bytes: u64) -> Result<(), Error> {
        self.log.release()?;
        self.end_checkpoint()?;
        self.checkpoint(log_bytes)?;
        self.end_checkpoint()
    }

    /// Makes all batches durable, and notes in the data file how long it and the log are. It does so even if the file seems to
    /// have that note: after a failed sync, the note can be in the page cache only.
    pub fn note_closed(&mut self) -> Result<(), Error> {
        let closed = Closed { log_end: self.log.end(), pages: self.page_counts()?.0 };
        self.log.release()?;
        // The failed sync of an earlier process may have dropped the zeros by which the file grew.
        self.write(closed.pages - 1)?;
        self.file.sync()?;
        self.log.check_flushed();
        self.file.note_closed(closed)
    }

    /// Does what is left of a checkpoint, if one is under way.
    pub fn end_checkpoint(&mut self) -> Result<(), Error> {
        while self.log.has_old() {
            self.checkpoint(0)?;
        }
        Ok(())
    }
}
