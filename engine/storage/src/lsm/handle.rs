//! Bounds the open files of a store, so that `ulimit -n` does not bound its size.
//!
//! ```text
//! a table opens or is written --- a place is free ---> keeps its file open, until the table is removed
//!                             '-- none is ----------> opens its file for each read
//! ```
//!
//! No read changes which files are open, so readers need no latch.

use super::directory::{Directory, open_listed};
use crate::Error;
use engine_base::disk::{Disk, Permit};

knob! {
    /// The most tables that keep their file open. A low [limit](Disk::open_file_limit) makes them fewer.
    pub(super) OPEN_TABLES = "lsm.open_tables", 512, at least 0
}

/// The way to the file of a table.
pub(super) enum Handle<D: Disk> {
    Open { file: D::File, _place: Permit },
    Closed(D),
}

impl<D: Disk> Handle<D> {
    /// Closes the file unless there is a place for it.
    pub fn new(directory: &Directory<D>, file: D::File) -> Self {
        match directory.places.take() {
            Some(place) => Self::Open { file, _place: place },
            None => Self::Closed(directory.disk.clone()),
        }
    }

    pub fn with<T>(&self, path: &str, read: impl FnOnce(&D::File) -> Result<T, Error>) -> Result<T, Error> {
        match self {
            Self::Open { file, .. } => read(file),
            Self::Closed(disk) => read(&open_listed(disk, path)?),
        }
    }
}
