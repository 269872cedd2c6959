//! Checks a limit on the size of the files against the simulated disk.

use engine::disk::{AnyDisk, LimitedDisk};
use engine::storage;
use sim_core::verdict::Verdict;
use sim_hardware::disk::SimDisk;
use sim_harness::Engine;

use super::{Run, Store};
use crate::ledger::broken;

impl Run {
    pub(super) fn open_store(&self, engine: &Engine, disk: &SimDisk) -> Result<Store, storage::Error> {
        // The limit would be above the encryption here, and would not count the bytes that it adds.
        if !self.options.limits_files || engine.encrypted {
            return engine.open(disk);
        }
        let limited = LimitedDisk::new(engine.unlock(disk)?, u64::MAX)?;
        self.schedule.limited.replace(Some(limited.clone()));
        engine.open_on(disk, AnyDisk::new(limited))
    }

    /// Whether a fault has hit the present process. A write that the limit refuses counts like one that a full disk refuses.
    pub(super) fn has_failed(&self) -> bool {
        self.machine.has_failed() || self.schedule.limited.borrow().as_ref().is_some_and(|disk| disk.refusals() > 0)
    }

    pub(super) fn check_limit(&self) {
        let Some(limit) = self.schedule.limit.get() else { return };
        let bytes = self.schedule.disk().file_bytes();
        if bytes > limit && !self.machine.has_failed() {
            self.report(broken(
                "files",
                "over-limit",
                format!("the files have {bytes} bytes, and their limit is {limit}"),
            ));
        }
    }

    /// When all threads have ended, no write is under way, and no removed file is open.
    pub(super) fn check_count_at_rest(&self) -> Result<(), Verdict> {
        if let Some(limited) = self.schedule.limited.take().filter(|_| !self.machine.has_failed()) {
            let (counted, bytes) = (limited.used(), self.schedule.disk().file_bytes());
            if counted != bytes {
                let message = format!("the files have {bytes} bytes, and {counted} count toward their limit");
                self.report(broken("files", "miscounted", message));
            }
        }
        self.verdict.take().map_or(Ok(()), Err)
    }
}
