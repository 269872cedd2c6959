//! What the step checks of all engines share: a model of the pairs, and questions to the disk about what is durable.

mod model;
mod scan;

pub(crate) use self::model::Model;
pub(crate) use self::scan::CheckedScan;

use engine_base::disk::{self, Disk, File};

/// Panics if the disk knows of unsynced changes. No other thread may write the file meanwhile.
#[track_caller]
pub(crate) fn assert_synced(file: &impl File, what: &str) {
    assert_ne!(file.is_synced(), Some(false), "{what} counts as durable, but has unsynced changes");
}

/// Panics if a power loss could undo a change of this name, or take one of the directories above it.
#[track_caller]
pub(crate) fn assert_path_synced(disk: &impl Disk, mut path: &str) {
    while !path.is_empty() {
        assert_ne!(disk.is_name_synced(path), Some(false), "the name {path:?} counts as durable, but is not synced");
        path = disk::parent(path);
    }
}
