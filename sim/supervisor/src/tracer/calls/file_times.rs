//! The virtual times of the files that a run has touched, by the rules of inode(7) with `relatime`.
//!
//! A write through a mapping makes no call. So a small file with a writable mapping is compared with its hash whenever a program asks
//! for its times. A larger one counts as modified at each `msync`.

use std::collections::BTreeMap;
use std::fs::File;
use std::os::unix::fs::{FileExt as _, MetadataExt as _};

use xxhash_rust::xxh3::xxh3_64;

/// The real device and inode.
pub type FileId = (u64, u64);

/// Seconds and nanoseconds.
pub type Date = [u64; 2];

const MAX_HASHED: u64 = 4 << 20;

#[derive(Clone, Copy)]
pub struct Times {
    pub accessed: Date,
    pub born: Date,
    pub changed: Date,
    pub modified: Date,
}

impl Times {
    pub const fn all(date: Date) -> Self {
        Self { accessed: date, born: date, changed: date, modified: date }
    }
}

#[derive(Default)]
pub struct FileTimes {
    known: BTreeMap<FileId, Times>,
    /// Each with its hash, unless a call has written to it since.
    mapped: BTreeMap<FileId, (File, Option<u64>)>,
}

/// `None` if the file is too large.
fn hash(file: &File) -> Option<u64> {
    let mut bytes = vec![0; file.metadata().ok().map(|it| it.len()).filter(|len| *len <= MAX_HASHED)? as usize];
    file.read_exact_at(&mut bytes, 0).ok().map(|()| xxh3_64(&bytes))
}

impl FileTimes {
    /// `first` is the date of a file that is not known yet.
    pub fn of(&mut self, id: FileId, first: Date) -> &mut Times {
        self.known.entry(id).or_insert(Times::all(first))
    }

    pub fn modify(&mut self, id: FileId, date: Date) {
        let times = self.of(id, date);
        (times.modified, times.changed) = (date, date);
        if let Some((_, hash)) = self.mapped.get_mut(&id) {
            *hash = None;
        }
    }

    pub fn read(&mut self, id: FileId, date: Date) {
        if let Some(times) = self.known.get_mut(&id).filter(|it| it.accessed <= it.modified.max(it.changed)) {
            times.accessed = date;
        }
    }

    pub fn watch_mapping(&mut self, id: FileId, file: File) {
        let hash = hash(&file);
        self.mapped.entry(id).or_insert((file, hash));
        // A removed file must not stay in memory.
        self.mapped.retain(|_, (file, _)| file.metadata().is_ok_and(|it| it.nlink() > 0));
    }

    /// Notices writes through a mapping. `is_synced` tells whether the program has just asked to save such writes.
    pub fn compare_mapped(&mut self, id: FileId, date: Date, is_synced: bool) {
        let Some((file, known)) = self.mapped.get_mut(&id) else { return };
        let found = hash(file);
        let is_modified = match (std::mem::replace(known, found), found) {
            (Some(old), Some(new)) => old != new,
            _ => is_synced,
        };
        if is_modified {
            let times = self.of(id, date);
            (times.modified, times.changed) = (date, date);
        }
    }
}
