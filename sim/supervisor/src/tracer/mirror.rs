//! Records the changes of the data directory, and undoes some of them at a power loss.
//!
//! The real directory is in memory, and plays the page cache. A write through a mapping makes no call, so the mirror compares
//! such a file with a copy at each sync and each printed line. In the end, and before a power loss, it compares the whole
//! directory with its recording, so a change that it has missed cannot pass for a bug of the program.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io;
use std::os::fd::{AsRawFd as _, OwnedFd};
use std::os::unix::fs::{FileExt as _, MetadataExt as _};
use std::path::{Path, PathBuf};

use sim_hardware::disk::SECTOR;
use sim_hardware::draw::Dice;

use crate::error::{Context, Error};
use crate::recording::{Boot, Change, Disk, Event, Fault, Inode, Names, Node, Pieces, Recording, Slot};
use crate::run::Injection;
use crate::tree::{self, Contents, Tree};

pub struct Mirror {
    path: PathBuf,
    pub device: u64,
    /// The number of the call that is under way.
    pub call: u64,
    recording: Recording,
    injection: Option<Injection>,
    /// The last name of each file and directory.
    names: BTreeMap<Inode, Slot>,
    lengths: BTreeMap<Inode, usize>,
    /// Each file with a writable mapping, and its contents as far as they are recorded.
    mapped: BTreeMap<Inode, (File, Vec<u8>)>,
    /// The start of a line of standard output.
    line: Vec<u8>,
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

fn contents(file: &File) -> io::Result<Vec<u8>> {
    let mut bytes = vec![0; file.metadata()?.len() as usize];
    file.read_exact_at(&mut bytes, 0).map(|()| bytes)
}

impl Mirror {
    pub fn new(directory: &Path, injection: Option<Injection>) -> Result<Self, Error> {
        let root = directory.metadata().doing("look at the data directory")?;
        let (names, lengths, mapped, line) = Default::default();
        let (path, recording) = (directory.into(), Recording { root: root.ino(), ..Recording::default() });
        let mut mirror = Self { path, device: root.dev(), call: 0, recording, injection, names, lengths, mapped, line };
        for (path, metadata) in tree::walk(directory).doing("list the data directory")? {
            let path = directory.join(path);
            mirror.rename(vec![(mirror.slot(&path).expect("it is in the directory"), node(&path))]);
            if metadata.is_file() {
                let Contents { head, len } = Contents::read(&path).doing("read the data directory")?;
                mirror.write(metadata.ino(), 0, head, false);
                mirror.set_len(metadata.ino(), len);
            }
        }
        mirror.sync(None)?;
        mirror.recording.start = mirror.recording.events.len();
        Ok(mirror)
    }

    pub fn into_recording(self, next_boot: Boot) -> Recording {
        Recording { next_boot, ..self.recording }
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
    }

    pub fn write(&mut self, file: Inode, offset: usize, data: Vec<u8>, is_synced: bool) {
        let len = self.lengths.entry(file).or_default();
        *len = (offset + data.len()).max(*len);
        if let Some((_, known)) = self.mapped.get_mut(&file) {
            known.resize(*len, 0);
            known[offset..][..data.len()].copy_from_slice(&data);
        }
        self.add(Some(file), Change::Write { file, offset, data, is_synced });
    }

    pub fn set_len(&mut self, file: Inode, len: usize) {
        if self.lengths.insert(file, len).unwrap_or(0) != len {
            self.mapped.entry(file).and_modify(|(_, known)| known.resize(len, 0));
            self.add(Some(file), Change::SetLen { file, len });
        }
    }

    pub fn sync(&mut self, inode: Option<Inode>) -> Result<(), Error> {
        self.compare_mapped()?;
        self.add(inode, Change::Sync(inode));
        Ok(())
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

    /// One of these faults, if it is due.
    pub fn take_injection(&mut self, faults: &[Fault]) -> Option<Fault> {
        let Some(Injection { fault, after, count: count @ 1.. }) = &mut self.injection else { return None };
        if self.recording.events.len() < *after || !faults.contains(fault) {
            return None;
        }
        *count -= 1;
        Some(*fault)
    }

    /// Returns the failed call in words.
    pub fn fail(&mut self, fault: Fault, inode: Inode) -> Result<String, Error> {
        self.compare_mapped()?;
        self.add(Some(inode), Change::Failed(fault, inode));
        Ok(self.recording.events.last().expect("it was just added").to_string())
    }

    /// Replaces the directory with an image of its recording, and begins a new one. Returns what is lost, in words.
    pub fn lose_power(&mut self, names: Names, dice: &mut Dice) -> Result<Vec<String>, Error> {
        let disk = Disk::at(&self.recording, names, self.recording.events.len());
        let lost = disk.draw_lost(dice);
        let destroyed = disk.describe(&lost);
        for (path, metadata) in tree::walk(&self.path).doing("list the data directory")?.iter().rev() {
            let remove = if metadata.is_dir() { fs::remove_dir } else { fs::remove_file };
            remove(self.path.join(path)).doing("empty the data directory")?;
        }
        disk.image(&lost).write(&self.path).doing("write what a power loss has left")?;
        drop(disk);
        *self = Self::new(&self.path, None)?;
        Ok(destroyed)
    }

    pub fn map(&mut self, inode: Inode, fd: &OwnedFd) -> Result<(), Error> {
        if let std::collections::btree_map::Entry::Vacant(entry) = self.mapped.entry(inode) {
            // A copy of the descriptor would keep the program's lock alive.
            let file = File::open(format!("/proc/self/fd/{}", fd.as_raw_fd())).doing("open a mapped file")?;
            let known = contents(&file).doing("read a mapped file")?;
            entry.insert((file, known));
        }
        Ok(())
    }

    fn compare_mapped(&mut self) -> Result<(), Error> {
        let mut writes: Vec<(Inode, usize, Vec<u8>)> = Vec::new();
        for (inode, (file, known)) in &self.mapped {
            let found = contents(file).doing("read a mapped file")?;
            let sectors = found.chunks(SECTOR).zip(known.chunks(SECTOR)).zip((0..).step_by(SECTOR));
            for ((new, _), offset) in sectors.filter(|((new, old), _)| new != old) {
                match writes.last_mut() {
                    Some((file, start, data)) if file == inode && *start + data.len() == offset => data.extend(new),
                    _ => writes.push((*inode, offset, new.to_vec())),
                }
            }
        }
        for (file, offset, data) in writes {
            self.write(file, offset, data, false);
        }
        Ok(())
    }

    /// A path for which the directory has something else than the recording.
    pub fn first_unseen_change(&mut self) -> Result<Option<PathBuf>, Error> {
        self.compare_mapped()?;
        // Dropped pages are in the directory, and rightly in no image.
        let mut recording = self.recording.clone();
        recording.events.retain(|event| !matches!(event.change, Change::Failed(..)));
        let recorded = Disk::at(&recording, Names::Ordered, recording.events.len()).image(&Pieces::new());
        Ok(Tree::read(&self.path).doing("read the data directory")?.first_difference(&recorded).cloned())
    }
}
