//! The directory of a store: the data file, its logs and a lock.

use std::sync::Arc;

use crate::checks::assert_synced;
use engine_base::disk::{Disk, Error, File};

pub(super) const DATA: &str = "data";
/// A data file that was set aside.
pub(super) const DAMAGED: &str = "data.damaged";
/// Says what damage was found in the data file.
pub(super) const DAMAGE: &str = "damage";
/// A new file, until it is complete, durable and renamed.
const NEXT: &str = "next";
const LOCK: &str = "lock";
/// What the names of logs begin with. Their number follows.
const LOG: &str = "log.";

#[derive(Clone)]
pub(super) struct Directory<D> {
    disk: D,
    path: Arc<str>,
}

impl<D: Disk> Directory<D> {
    /// Creates the directory if it is missing, and locks it.
    pub fn enter(disk: D, path: &str) -> Result<(Self, D::Lock), Error> {
        disk.create_dir(path)?;
        let directory = Self { disk, path: path.into() };
        let lock = directory.disk.lock(&directory.file(LOCK))?;
        if directory.has(NEXT)? {
            directory.disk.remove(&directory.file(NEXT))?;
        }
        Ok((directory, lock))
    }

    pub fn disk(&self) -> &D {
        &self.disk
    }

    pub fn path(&self) -> &str {
        &self.path
    }

    pub fn file(&self, name: &str) -> String {
        if self.path.is_empty() { name.to_owned() } else { format!("{}/{name}", self.path) }
    }

    pub fn has(&self, name: &str) -> Result<bool, Error> {
        self.disk.exists(&self.file(name))
    }

    pub fn open(&self, name: &str) -> Result<D::File, Error> {
        self.disk.open(&self.file(name))
    }

    pub fn rename(&self, from: &str, to: &str) -> Result<(), Error> {
        self.disk.rename(&self.file(from), &self.file(to))?;
        self.disk.sync_dir(&self.path)
    }

    pub fn remove(&self, name: &str) -> Result<(), Error> {
        self.disk.remove(&self.file(name))?;
        self.disk.sync_dir(&self.path)
    }

    /// Creates a file with these contents, durably, and replaces one of this name. A crash cannot leave a part of it.
    pub fn create(&self, name: &str, contents: &[u8]) -> Result<D::File, Error> {
        let file = self.open(NEXT)?;
        // An earlier attempt may have failed on a full disk.
        file.set_len(0)?;
        file.write_at(contents, 0)?;
        file.sync()?;
        if should_check!("a new file of a B+ tree is synced before it gets its name") {
            assert_synced(&file, name);
        }
        self.rename(NEXT, name)?;
        // The handle knows the file by its old name, which would appear in errors.
        self.open(name)
    }

    /// Makes the names in the directory durable, and those of the directory and its parents.
    pub fn sync(&self) -> Result<(), Error> {
        self.disk.sync_dir(&self.path)?;
        for (end, _) in self.path.rmatch_indices('/') {
            self.disk.sync_dir(&self.path[..end])?;
        }
        if self.path.is_empty() { Ok(()) } else { self.disk.sync_dir("") }
    }

    /// The name of the log with this number.
    pub fn log(number: u64) -> String {
        format!("{LOG}{number}")
    }

    /// The numbers of all logs, in order.
    pub fn logs(&self) -> Result<Vec<u64>, Error> {
        let names = self.disk.list(&self.path)?;
        let mut numbers: Vec<u64> = names.iter().filter_map(|name| name.strip_prefix(LOG)?.parse().ok()).collect();
        numbers.sort_unstable();
        Ok(numbers)
    }
}
