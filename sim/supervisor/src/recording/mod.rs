//! What a run has done to its data directory, in order, together with the lines that it has printed.
//!
//! Files and directories are known by their inodes, so a file stays the same through renames, links and processes.

mod disk;
mod file;

use std::ffi::OsString;
use std::fmt;
use std::ops::Range;
use std::time::Duration;

use serde::{Deserialize, Serialize};

pub use self::disk::{Damage, Disk, Model, Names, Piece, Pieces, ZeroTails};
use crate::kernel::attributes::Attributes;
use crate::tree::ATTRIBUTES;

pub type Inode = u64;

pub const WHOLE_FILE: Range<usize> = 0..usize::MAX;

/// A name within a directory.
pub type Slot = (Inode, OsString);

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Node {
    Directory(Inode),
    File(Inode),
    Symlink(OsString),
    /// They become durable like a name within their file. See [`ATTRIBUTES`].
    Attributes(Attributes),
}

impl Node {
    fn file(&self) -> Option<Inode> {
        if let Self::File(inode) = self { Some(*inode) } else { None }
    }
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Recording {
    pub root: Inode,
    pub events: Vec<Event>,
    /// The events before this one create and sync what the directory had at the start.
    pub start: usize,
    /// For each read, how many events came before it.
    pub reads: Vec<usize>,
    /// For a run on one of its images.
    pub next_boot: Boot,
}

/// A start of the machine. After a power loss, the clock is later, and processes have other numbers.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub struct Boot {
    pub number: u64,
    /// Since the first one.
    pub time: Duration,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Event {
    /// The number of the system call in the film.
    pub call: u64,
    /// What it concerns, for people: a relative path, or `a to b` for a rename.
    pub subject: String,
    pub change: Change,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Change {
    /// Sets or removes names, all at once. A rename has two.
    Names(Vec<(Slot, Option<Node>)>),
    Write {
        file: Inode,
        offset: usize,
        #[serde(with = "serde_bytes")]
        data: Vec<u8>,
        /// With `O_DSYNC`, a sync of these bytes follows before the call returns.
        is_synced: bool,
    },
    SetLen {
        file: Inode,
        len: usize,
    },
    /// The end of a sync.
    Sync {
        /// A file or a directory; `None` for the whole disk.
        inode: Option<Inode>,
        range: Range<usize>,
        /// It saves only the events before this one.
        began: usize,
    },
    /// A call has failed on purpose. If it has `moved` some bytes, it returns their number and no error.
    Failed {
        fault: Fault,
        inode: Option<Inode>,
        moved: u64,
    },
    /// A line of standard output, with its end.
    Acknowledged(Vec<u8>),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, clap::ValueEnum)]
pub enum Fault {
    /// A write fails with EIO
    Write,
    /// A sync fails with EIO, and a later one can still write the data
    Sync,
    /// A sync fails with EIO, and its pages count as written, as on Linux
    Drop,
    /// For a while, writes that make a file longer fail with ENOSPC
    Full,
    /// A read fails with EIO
    Read,
}

impl Change {
    /// Whether the directory is another one afterwards.
    pub fn alters(&self) -> bool {
        matches!(self, Self::Names(_) | Self::Write { .. } | Self::SetLen { .. })
    }
}

impl Recording {
    /// The lines that were printed before an event.
    pub fn acknowledged(&self, before: usize) -> impl Iterator<Item = &[u8]> {
        self.events[..before].iter().filter_map(|event| match &event.change {
            Change::Acknowledged(line) => Some(&line[..]),
            _ => None,
        })
    }
}

impl fmt::Display for Event {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let subject = &self.subject;
        match &self.change {
            Change::Names(names) => match names[..] {
                [((_, ref name), _)] if name == ATTRIBUTES => write!(f, "the change of the attributes of {subject}"),
                [(_, Some(_))] => write!(f, "the creation of {subject}"),
                [(_, None)] => write!(f, "the removal of {subject}"),
                _ => write!(f, "the rename of {subject}"),
            },
            Change::Write { offset, data, .. } => {
                let unit = if data.len() == 1 { "byte" } else { "bytes" };
                write!(f, "the write of {} {unit} to {subject} at {offset}", data.len())
            }
            Change::SetLen { len, .. } => write!(f, "the resizing of {subject} to {len} bytes"),
            Change::Sync { range, .. } if *range == WHOLE_FILE => write!(f, "the sync of {subject}"),
            Change::Sync { range, .. } => {
                write!(f, "the sync of {} bytes of {subject} at {}", range.len(), range.start)
            }
            Change::Failed { fault, moved, .. } => {
                let (call, error) = match fault {
                    Fault::Read => ("read of", "EIO"),
                    Fault::Write => ("write to", "EIO"),
                    Fault::Full => ("write to", "ENOSPC"),
                    Fault::Sync => ("sync of", "EIO"),
                    Fault::Drop => ("sync of", "EIO, which dropped its pages"),
                };
                match moved {
                    0 => write!(f, "a {call} {subject}, with {error}"),
                    _ => write!(f, "a {call} {subject}, which came back short after {moved} bytes"),
                }
            }
            Change::Acknowledged(line) => {
                let start: String = String::from_utf8_lossy(line).trim_end().chars().take(80).collect();
                write!(f, "the line {start:?}")
            }
        }
    }
}
