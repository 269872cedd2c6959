//! Node directories that earlier revisions have written, as the first content of all disks of a cluster.
//!
//! A single server wrote them, so each node starts with the same committed log. The programs of these revisions do not run.
//! The files are copies of the samples in `cli/tests/stored`, because a package cannot include files of another one.

use engine::disk::AnyDisk;
use engine::disk::{Disk as _, Error, File as _};
use scenarios::StorageOptions;

/// Higher than the numbers of all transactions in the files.
pub const LAST_TRANSACTION: u64 = 10_000_000_000_000;
/// The table in the files, and how many rows it has.
pub const TABLE: (&str, usize) = ("planets", 3);

macro_rules! files {
    ($directory:literal: $($path:literal),*) => {
        &[$(($path, include_bytes!(concat!("earlier/", $directory, "/", $path)))),*]
    };
}

pub fn copy(storage: &StorageOptions, disk: &AnyDisk) -> Result<(), Error> {
    let files: &[(&str, &[u8])] = match storage {
        StorageOptions::Memory | StorageOptions::Lsm { .. } => files!("node-1": "raft/log"),
        StorageOptions::BitCask { .. } => files!("node-1": "raft/log", "store/data"),
        StorageOptions::BTree { .. } => files!("node-1-btree": "raft/log", "store/data", "store/log.1"),
    };
    write(files.iter().copied(), disk)
}

/// Writes files durably, each with its path and its content.
pub fn write<'a>(files: impl Iterator<Item = (&'a str, &'a [u8])>, disk: &AnyDisk) -> Result<(), Error> {
    for (path, bytes) in files {
        let (directory, _) = path.split_once('/').expect("each file is in a directory");
        disk.create_dir(directory)?;
        let file = disk.open(path)?;
        file.write_at(bytes, 0)?;
        file.sync()?;
        disk.sync_dir(directory)?;
    }
    disk.sync_dir("")
}
