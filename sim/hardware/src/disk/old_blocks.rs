//! Old blocks: after a power loss, a file that grew shows bytes of a removed file.
//!
//! A file system such as ext4 with `data=writeback` can make a file's new length and its new blocks durable before their
//! data. After a power loss, these blocks hold what their last owner wrote. The worst case is a predecessor of the same
//! file at the same offsets, because its records are then valid in their places. So the disk prefers a file of the same
//! directory, and keeps the offsets as far as that file reaches.

use super::decisions::{Draws, Topic};
use super::directory::{Directory, FileRef, parent};
use std::collections::VecDeque;
use std::rc::Rc;

/// How many removed files are kept. The blocks of earlier ones count as overwritten.
const FILES: usize = 6;

#[derive(Default)]
pub(super) struct OldBlocks {
    /// How many of the files that a power loss hits show old blocks, in parts per million.
    pub(super) ppm: u32,
    /// Removed and replaced files with their last paths, the newest first.
    removed: VecDeque<(String, FileRef)>,
    /// How many salts the disk has given.
    salts: u64,
}

impl OldBlocks {
    /// A number that is new and not 0, or always 0 if the disk shows no old blocks.
    pub(super) fn salt(&mut self, draws: Draws) -> u32 {
        if self.ppm == 0 {
            return 0;
        }
        self.salts += 1;
        1 + draws.below(Topic::Salt, self.salts, u64::from(u32::MAX)) as u32
    }

    /// A file has lost its name, so that other files can get its blocks.
    pub(super) fn free(&mut self, path: &str, file: &FileRef) {
        if self.ppm > 0 && file.borrow().durable_len() > 0 {
            self.removed.truncate(FILES - 1);
            self.removed.push_front((path.to_owned(), Rc::clone(file)));
        }
    }

    /// Forgets the files whose removal a power loss has undone. They still own their blocks.
    pub(super) fn forget_restored(&mut self, names: &Directory) {
        self.removed.retain(|(_, removed)| !names.files().any(|(_, file)| Rc::ptr_eq(file, removed)));
    }

    /// Forgets all files, because the device is another one now.
    pub(super) fn clear(&mut self) {
        self.removed.clear();
    }

    /// Chooses whether a file shows old blocks after a power loss, and returns the bytes of their last owner. `draws` are
    /// those of this file in this power loss.
    pub(super) fn choose(&self, draws: Draws, path: &str) -> Option<Vec<u8>> {
        if !draws.chance(Topic::OldBlocks, 0, self.ppm) {
            return None;
        }
        let mut owners: Vec<_> = self.removed.iter().filter(|(other, _)| parent(other) == parent(path)).collect();
        if owners.is_empty() {
            owners.extend(&self.removed);
        }
        let (_, owner) = owners.get(draws.below(Topic::OldBlocks, 1, owners.len() as u64) as usize)?;
        Some(owner.borrow().image().bytes)
    }
}
