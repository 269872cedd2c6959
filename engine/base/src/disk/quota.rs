//! Counts open files against a limit. Whoever keeps a file open keeps a [`Permit`] with it.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use super::Disk;

/// Clones share the count.
#[derive(Clone, Debug)]
pub struct FileQuota {
    free: Arc<AtomicUsize>,
}

/// The right to one open file.
#[derive(Debug)]
pub struct Permit(FileQuota);

impl FileQuota {
    pub fn new(files: usize) -> Self {
        Self { free: Arc::new(files.into()) }
    }

    /// The share of an LSM tree that wants to keep so many tables open.
    pub fn for_tables(disk: &impl Disk, wanted: usize) -> Self {
        Self::new(disk.open_file_limit().map_or(wanted, |limit| wanted.min(limit / 8)))
    }

    pub fn for_temporary_files(disk: &impl Disk) -> Self {
        Self::new(disk.open_file_limit().map_or(usize::MAX, |limit| limit / 16))
    }

    pub fn take(&self) -> Option<Permit> {
        self.free.fetch_update(Relaxed, Relaxed, |free| free.checked_sub(1)).ok().map(|_| Permit(self.clone()))
    }
}

impl Drop for Permit {
    fn drop(&mut self) {
        self.0.free.fetch_add(1, Relaxed);
    }
}
