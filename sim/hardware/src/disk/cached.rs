//! One file of the simulated disk, for a caller that chooses itself what survives a power loss.
//!
//! A [`SimDisk`](super::SimDisk) draws one power loss and goes on from there. A search wants many images of the same moment,
//! and wants to shrink what is lost. The rules for sectors are the same, because both use the [journal](super::journal).

use super::SECTOR;
use super::journal::{Image, Journal};

/// The contents of a file on the device, and its changes that are only in the page cache.
#[derive(Debug, Default)]
pub struct CachedFile {
    device: Image,
    /// The page cache before the changes of the journal.
    base: Vec<u8>,
    journal: Journal,
}

impl CachedFile {
    pub fn write(&mut self, offset: usize, data: &[u8]) {
        self.journal.write(offset, data);
    }

    pub fn set_len(&mut self, len: usize) {
        self.journal.set_len(len);
    }

    /// Ends the unsynced changes. Those for which `lands` is false are dropped, as by a failed sync. It gets the index of a
    /// change since the last call.
    pub fn sync(&mut self, lands: impl Fn(usize) -> bool) {
        self.journal.replay(SECTOR, &mut self.base, &mut self.device, |change, _| lands(change));
        self.journal.clear();
    }

    /// The contents after a power loss. `survives` gets the index of an unsynced change and, for a write, each of its sectors.
    pub fn image(&self, survives: impl Fn(usize, Option<usize>) -> bool) -> Vec<u8> {
        let mut device = self.device.clone();
        if !self.journal.is_empty() {
            self.journal.replay(SECTOR, &mut self.base.clone(), &mut device, survives);
        }
        device.bytes
    }
}
