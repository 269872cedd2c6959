//! Records the changes of the data directory, and undoes some of them at a power loss.
//!
//! The real directory is in memory, and plays the page cache. A write through a mapping makes no call, so the mirror compares
//! the data of such a file with a copy at each sync and each printed line, and at some waits. In the end, and before a power loss,
//! it compares the whole directory with its recording, so a change that it has missed cannot pass for a bug of the program.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::ops::Range;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use sim_hardware::draw::Dice;

use crate::contents::Contents;
use crate::error::{Context, Error};
use crate::kernel::attributes::{self, Attributes};
use crate::recording::{
    Boot, Change, Disk, Event, Fault, Inode, Model, Names, Node, Recording, Slot, WHOLE_FILE, ZeroTails,
};
use crate::run::Injection;
use crate::tree::{self, ATTRIBUTES, Tree};

/// How many pages of mapped files may be compared at waits: so many at first, and one more for each wait.
const SAMPLED_PAGES: usize = 10_000;

/// To look at a file at all costs about as much as so many pages.
const PAGES_OF_LOOK: usize = 8;

pub struct Mirror {
    path: PathBuf,
    pub device: u64,
    /// The number of the call that is under way.
    pub call: u64,
    recording: Recording,
    /// How many events the recordings before earlier power losses had.
    first_serial: usize,
    /// The events that were found by comparing a mapped file.
    compared: BTreeSet<usize>,
    injection: Option<Injection>,
    /// The last name of each file and directory.
    names: BTreeMap<Inode, Slot>,
    lengths: BTreeMap<Inode, usize>,
    attributes: BTreeMap<Inode, Attributes>,
    mapped: BTreeMap<Inode, Mapped>,
    /// See [`SAMPLED_PAGES`].
    sample_budget: usize,
    /// The start of a line of standard output.
    line: Vec<u8>,
}

/// A file with a shared mapping that is writable, or that `mprotect` could make so.
struct Mapped {
    file: File,
    /// Its contents as far as they are recorded. `None` as long as no mapping was writable.
    known: Option<Contents>,
}

/// What a path names. `None` also for a socket or a pipe.
pub fn node(path: &Path) -> Option<Node> {
    let metadata = path.symlink_metadata().ok()?;
    match metadata.file_type() {
        kind if kind.is_dir() => Some(Node::Directory(metadata.ino())),
        kind if kind.is_file() => Some(Node::File(metadata.ino())),
        _ => fs::read_link(path).ok().map(|target| Node::Symlink(target.into())),
    }
}

impl Mirror {
    pub fn new(directory: &Path, injection: Option<Injection>) -> Result<Self, Error> {
        let root = directory.metadata().doing("look at the data directory")?;
        let (names, lengths, attributes, mapped, line) = Default::default();
        let (path, recording) = (directory.into(), Recording { root: root.ino(), ..Recording::default() });
        let mut mirror = Self {
            path,
            device: root.dev(),
            call: 0,
            recording,
            first_serial: 0,
            compared: BTreeSet::new(),
            injection,
            names,
            lengths,
            attributes,
            mapped,
            sample_budget: SAMPLED_PAGES,
            line,
        };
        for (path, metadata) in tree::walk(directory).doing("list the data directory")? {
            let path = directory.join(path);
            mirror.rename(vec![(mirror.slot(&path).expect("it is in the directory"), node(&path))]);
            if metadata.is_file() {
                let contents =
                    File::open(&path).and_then(|file| Contents::read(&file)).doing("read the data directory")?;
                for (offset, bytes) in contents.extents() {
                    mirror.write(metadata.ino(), offset, bytes, false);
                }
                mirror.set_len(metadata.ino(), contents.len);
            }
            if metadata.is_file() || metadata.is_dir() {
                mirror.record_attributes(metadata.ino(), &path)?;
            }
        }
        mirror.record_attributes(root.ino(), directory)?;
        mirror.end_sync(None, WHOLE_FILE, mirror.recording.events.len());
        mirror.recording.start = mirror.recording.events.len();
        Ok(mirror)
    }

    pub fn into_recording(self, next_boot: Boot) -> Recording {
        Recording { next_boot, ..self.recording }
    }

    /// The [serial](crate::stack::ChangeId) of the next event.
    pub fn next_serial(&self) -> usize {
        self.first_serial + self.recording.events.len()
    }

    /// Whether the call that has added an event has also made that change.
    pub fn is_of_call(&self, serial: usize) -> bool {
        !self.compared.contains(&serial)
    }

    /// `None` if the path is outside of the data directory.
    pub fn slot(&self, path: &Path) -> Option<Slot> {
        let directory = path.parent()?.metadata().ok().filter(|directory| directory.dev() == self.device)?;
        Some((directory.ino(), path.file_name()?.into()))
    }

    fn path_of(&self, (directory, name): &Slot) -> String {
        let parent = self.names.get(directory).map(|slot| self.path_of(slot) + "/");
        parent.unwrap_or_default() + &name.to_string_lossy()
    }

    fn add(&mut self, inode: Option<Inode>, change: Change) {
        let subject = match inode {
            None => "all files".into(),
            Some(inode) if inode == self.recording.root => "the data directory".into(),
            Some(inode) => {
                self.names.get(&inode).map_or_else(|| "a file without a name".into(), |slot| self.path_of(slot))
            }
        };
        self.recording.events.push(Event { call: self.call, subject, change });
    }

    pub fn rename(&mut self, names: Vec<(Slot, Option<Node>)>) {
        let subject = names.iter().map(|(slot, _)| self.path_of(slot)).collect::<Vec<_>>().join(" to ");
        for (slot, node) in &names {
            if let Some(Node::Directory(inode) | Node::File(inode)) = node {
                self.names.insert(*inode, slot.clone());
            }
        }
        self.recording.events.push(Event { call: self.call, subject, change: Change::Names(names) });
        // A file that has lost its last name never gets another one, so no later write to it matters.
        let is_removed = |file: &File| file.metadata().is_ok_and(|metadata| metadata.nlink() == 0);
        self.mapped.retain(|inode, mapped| !(self.names.contains_key(inode) && is_removed(&mapped.file)));
    }

    /// Records the extended attributes of a file or a directory, if they have changed.
    pub fn record_attributes(&mut self, inode: Inode, path: &Path) -> Result<(), Error> {
        let found = attributes::read(path).doing("read extended attributes")?;
        if self.attributes.insert(inode, found.clone()).unwrap_or_default() != found {
            let node = (!found.is_empty()).then_some(Node::Attributes(found));
            self.add(Some(inode), Change::Names(vec![((inode, ATTRIBUTES.into()), node)]));
        }
        Ok(())
    }

    pub fn write(&mut self, file: Inode, offset: usize, data: Vec<u8>, is_synced: bool) {
        let len = self.lengths.entry(file).or_default();
        *len = (offset + data.len()).max(*len);
        if let Some(Mapped { known: Some(known), .. }) = self.mapped.get_mut(&file) {
            known.write(offset, &data);
        }
        self.add(Some(file), Change::Write { file, offset, data, is_synced });
    }

    pub fn set_len(&mut self, file: Inode, len: usize) {
        if self.lengths.insert(file, len).unwrap_or(0) != len {
            if let Some(Mapped { known: Some(known), .. }) = self.mapped.get_mut(&file) {
                known.set_len(len);
            }
            self.add(Some(file), Change::SetLen { file, len });
        }
    }

    /// Returns how many events the sync covers.
    pub fn begin_sync(&mut self) -> Result<usize, Error> {
        self.compare_mapped().map(|()| self.recording.events.len())
    }

    pub fn end_sync(&mut self, inode: Option<Inode>, range: Range<usize>, began: usize) {
        self.add(inode, Change::Sync { inode, range, began });
    }

    pub fn print(&mut self, bytes: &[u8]) -> Result<(), Error> {
        self.compare_mapped()?;
        for part in bytes.split_inclusive(|byte| *byte == b'\n') {
            self.line.extend(part);
            if part.ends_with(b"\n") {
                let line = std::mem::take(&mut self.line);
                self.add(None, Change::Acknowledged(line));
            }
        }
        Ok(())
    }

    /// For a call that can have these faults. Returns one of them, if it is due.
    pub fn take_injection(&mut self, faults: &[Fault]) -> Option<Fault> {
        let mut progress = self.recording.events.len();
        if faults == [Fault::Read] {
            self.recording.reads.push(progress);
            progress = self.recording.reads.len() - 1;
        }
        let Some(Injection { fault, after, count: count @ 1.. }) = &mut self.injection else { return None };
        if progress < *after || !faults.contains(fault) {
            return None;
        }
        *count -= 1;
        Some(*fault)
    }

    /// Returns the failed call in words.
    pub fn fail(&mut self, fault: Fault, inode: Option<Inode>, moved: u64) -> Result<String, Error> {
        self.compare_mapped()?;
        self.add(inode, Change::Failed { fault, inode, moved });
        Ok(self.recording.events.last().expect("it was just added").to_string())
    }

    /// Replaces the directory with an image of its recording, and begins a new one. Returns the serial of each lost change,
    /// and its fate in words.
    pub fn lose_power(&mut self, model: Model, dice: &mut Dice) -> Result<Vec<(usize, String)>, Error> {
        let disk = Disk::at(&self.recording, model, self.recording.events.len());
        let lost = disk.draw_lost(dice);
        let destroyed =
            disk.describe(&lost).into_iter().map(|(event, text)| (self.first_serial + event, text)).collect();
        for (path, metadata) in tree::walk(&self.path).doing("list the data directory")?.iter().rev() {
            let remove = if metadata.is_dir() { fs::remove_dir } else { fs::remove_file };
            remove(self.path.join(path)).doing("empty the data directory")?;
        }
        disk.image(&lost).write(&self.path).doing("write what a power loss has left")?;
        drop(disk);
        *self = Self { first_serial: self.next_serial(), ..Self::new(&self.path, None)? };
        Ok(destroyed)
    }

    pub fn map(&mut self, inode: Inode, file: File) {
        self.mapped.entry(inode).or_insert(Mapped { file, known: None });
    }

    pub fn has_read_only_mapping(&self) -> bool {
        self.mapped.values().any(|mapped| mapped.known.is_none())
    }

    /// For a file whose mapping becomes writable.
    pub fn watch(&mut self, inode: Inode) -> Result<(), Error> {
        if let Some(Mapped { file, known: known @ None }) = self.mapped.get_mut(&inode) {
            *known = Some(Contents::read(file).doing("read a mapped file")?);
        }
        Ok(())
    }

    /// For a thread that begins to wait. Meanwhile, Linux may write back what it has left in a mapping.
    pub fn sample_mapped(&mut self) -> Result<(), Error> {
        let watched = self.mapped.values().filter_map(|mapped| mapped.known.as_ref());
        let cost = watched.map(|known| PAGES_OF_LOOK + known.page_count()).sum();
        self.sample_budget += 1;
        let Some(rest) = self.sample_budget.checked_sub(cost) else { return Ok(()) };
        self.sample_budget = rest;
        self.compare_mapped()
    }

    fn compare_mapped(&mut self) -> Result<(), Error> {
        let mut writes = Vec::new();
        for (inode, Mapped { file, known }) in &self.mapped {
            let Some(known) = known else { continue };
            let changes = Contents::read(file).doing("read a mapped file")?.changes_since(known);
            writes.extend(changes.into_iter().map(|(offset, data)| (*inode, offset, data)));
        }
        for (file, offset, data) in writes {
            self.compared.insert(self.next_serial());
            self.write(file, offset, data, false);
        }
        Ok(())
    }

    /// A path for which the directory has something else than the recording.
    pub fn first_unseen_change(&mut self) -> Result<Option<PathBuf>, Error> {
        self.compare_mapped()?;
        let model = Model { names: Names::Ordered, zero_tails: ZeroTails::Off };
        let recorded = Disk::at(&self.recording, model, self.recording.events.len()).cached();
        Ok(Tree::read(&self.path).doing("read the data directory")?.first_difference(&recorded).cloned())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_missed_change_is_noticed() {
        let directory = tempfile::tempdir().unwrap();
        fs::write(directory.path().join("a"), "old").unwrap();
        let mut mirror = Mirror::new(directory.path(), None).unwrap();
        assert_eq!(mirror.first_unseen_change().unwrap(), None);
        fs::write(directory.path().join("a"), "new").unwrap();
        assert_eq!(mirror.first_unseen_change().unwrap(), Some("a".into()));
    }
}
