//! Disks that come back with an older image or empty, as after a restored backup or a replaced machine.

use super::directory::Directory;
use super::journal::Image;
use super::{Damage, SimDisk};
use std::collections::BTreeMap;

/// All durable data of a disk.
#[derive(Clone, Debug, Default)]
pub(super) struct SavedImage {
    /// By path. `None` is a directory.
    pub(super) entries: BTreeMap<String, Option<Image>>,
}

impl SimDisk {
    /// Saves a copy of all durable data. It replaces an earlier copy.
    pub fn save_image(&self) {
        let mut state = self.state.borrow_mut();
        state.saved_image = Some(state.names.save());
    }

    /// Restores the copy of the last [`SimDisk::save_image`], without anything unsynced. The copy is kept. If there is
    /// none, this does nothing and returns false.
    ///
    /// # Panics
    ///
    /// If a process runs.
    pub fn restore_image(&self) -> bool {
        let Some(image) = self.state.borrow().saved_image.clone() else { return false };
        self.replace(image);
        self.state.borrow_mut().counters.images_restored += 1;
        true
    }

    /// Empties the disk. The copy of [`SimDisk::save_image`] is kept.
    ///
    /// # Panics
    ///
    /// If a process runs.
    pub fn wipe(&self) {
        self.replace(SavedImage::default());
        self.state.borrow_mut().counters.wipes += 1;
    }

    /// Replaces the disk by a copy of its durable data that has only so many bytes of one file, or with `None` lacks it.
    /// Returns `None` and does nothing if the file is not durable.
    ///
    /// # Panics
    ///
    /// If a process runs.
    pub fn copy_in_part(&self, file: &str, kept: Option<u64>) -> Option<Damage> {
        let mut copy = self.state.borrow().names.save();
        let mut image = copy.entries.remove(file)??;
        let offset = kept.unwrap_or(0);
        let len = (image.bytes.len() as u64).saturating_sub(offset);
        if kept.is_some() {
            image.bytes.truncate(offset as usize);
            copy.entries.insert(file.to_owned(), Some(image));
        }
        self.replace(copy);
        Some(Damage { path: file.to_owned(), offset, len, text: "missing in a copy".to_owned() })
    }

    /// Each of the two disks gets the files of the other one, as if they had changed their machines.
    ///
    /// # Panics
    ///
    /// If a process runs.
    pub fn exchange_files(&self, other: &Self) {
        let (mut own, mut other) = (self.state.borrow_mut(), other.state.borrow_mut());
        assert!(!own.running && !other.running, "disks are exchanged while no process runs");
        std::mem::swap(&mut own.names, &mut other.names);
        std::mem::swap(&mut own.old_blocks, &mut other.old_blocks);
        own.recount();
        other.recount();
    }

    fn replace(&self, image: SavedImage) {
        let mut state = self.state.borrow_mut();
        assert!(!state.running, "a disk is replaced while no process runs");
        state.names = Directory::restored(state.sector(), image);
        state.old_blocks.clear();
        state.recount();
    }
}
