//! The step checks of the log: what it calls durable, against the disk.
//!
//! A flush runs beside the writer. So its result is compared later, under the latch of the store, when nobody appends.

use super::Log;
use crate::btree::page::Lsn;
use crate::checks::{assert_path_synced, assert_synced};
use engine_base::disk::Disk;

impl<D: Disk> Log<D> {
    pub(super) fn check_synced(&self) {
        if should_check!("the disk has synced what the log of pages calls durable") {
            assert_path_synced(self.directory.disk(), &self.current.path);
            if self.current.synced() >= self.end && self.extended_at != self.end {
                assert_synced(&self.current.file, &self.current.path);
            }
        }
    }

    /// All records are durable.
    pub fn check_flushed(&self) {
        if should_check!("a flush of the log of pages covers all records") {
            assert_eq!(self.current.synced(), self.end, "the log has records that are not durable");
            self.check_synced();
        }
    }

    /// The data file may get a page with this LSN.
    pub fn check_ahead_of(&self, lsn: Lsn) {
        if should_check!("the log of a page is durable before the page is written") {
            let synced = self.current.synced();
            assert!(lsn < synced, "a page with LSN {lsn} is written, but the log is durable only before {synced}");
            self.check_synced();
        }
    }
}
