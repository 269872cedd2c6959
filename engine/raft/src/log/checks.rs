//! Step checks of the log file against the disk, and against the log in memory.

use super::{FILE, Log};
use crate::core::Raft;
use crate::message::{Entry, Index, Term};
use engine_base::check;
use engine_base::disk::{Disk, File};

/// The entries that this process has written to the file, in order. Empty unless step checks run.
#[derive(Default)]
pub(super) struct Written(Vec<(Index, Term)>);

impl Written {
    pub fn note(&mut self, entries: &[Entry]) {
        if let Some(first) = entries.first()
            && check::is_on()
        {
            let kept = self.0.partition_point(|&(index, _)| index < first.index);
            self.0.truncate(kept);
            self.0.extend(entries.iter().map(|entry| (entry.index, entry.term)));
        }
    }
}

impl<D: Disk> Log<D> {
    pub(super) fn check_durable(&self, raft: &Raft) {
        assert_ne!(self.file.is_synced(), Some(false), "the log has writes that are not synced");
        if should_check!(
            "the file of the Raft log has its name, and the entries of the memory",
            512 + 8 * self.written.0.len()
        ) {
            let path = self.place.path(FILE);
            assert_ne!(self.place.disk.is_name_synced(&path), Some(false), "the name {path} is not synced");
            for &(index, term) in &self.written.0 {
                assert_eq!(raft.term_at(index), Some(term), "the memory and the file differ in entry {index}");
            }
        }
    }
}
