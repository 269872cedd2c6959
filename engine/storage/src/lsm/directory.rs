//! The files of a store: their names, their identities, and checked reads.
//!
//! ```text
//! manifest       names the log and the tables     manifest.new   the next manifest, until it is renamed
//! wal.N          the write-ahead log              damage         empty; a read has found damage
//! table.N        a sorted table                   *.damaged      set aside by `open_empty`
//! closed.lsm     empty; the store was closed once
//! ```
//!
//! Each checksum in a log or table covers the file's [`FileId`] and the offset. For example, if the disk puts a block of
//! `table.7` into `table.9`, or shows a block of a removed `table.9` there, the checksum does not match.

use std::sync::Arc;
use std::sync::atomic::AtomicU64;

use super::checks::Shadow;
use super::handle::OPEN_TABLES;
use crate::health::fatal;
use crate::{Engine, Error, closed};
use engine_base::check;
use engine_base::disk::{self, Disk, ErrorKind, File, FileQuota, READ_TRIES};

pub(super) const MANIFEST: &str = "manifest";
pub(super) const NEW_MANIFEST: &str = "manifest.new";
pub(super) const DAMAGE: &str = "damage";
pub(super) const WAL: &str = "wal.";
pub(super) const TABLE: &str = "table.";
const SET_ASIDE: &str = ".damaged";
const LOCK: &str = "lock";

/// Tells a file from all others. A number can come again after a crash, but hardly with the same salt.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct FileId {
    pub number: u64,
    pub salt: u32,
}

impl FileId {
    /// The file's name, if it is of this kind: [`WAL`] or [`TABLE`].
    pub fn name(self, kind: &str) -> String {
        format!("{kind}{}", self.number)
    }

    /// The checksum of bytes at an offset of this file.
    pub fn checksum(self, offset: u64, bytes: &[u8]) -> u32 {
        let mut place = [0; 20];
        place[..8].copy_from_slice(&self.number.to_be_bytes());
        place[8..12].copy_from_slice(&self.salt.to_be_bytes());
        place[12..].copy_from_slice(&offset.to_be_bytes());
        let mut hasher = crc32fast::Hasher::new();
        hasher.update(&place);
        hasher.update(bytes);
        hasher.finalize()
    }
}

/// The number in the name of a file of this kind.
pub(super) fn number_in(name: &str, kind: &str) -> Option<u64> {
    name.strip_prefix(kind)?.parse().ok()
}

/// Whether a name is that of a log or a table.
pub(super) fn is_numbered(name: &str) -> bool {
    number_in(name, WAL).or(number_in(name, TABLE)).is_some()
}

/// Whether only an LSM tree has a file of this name, in use or set aside.
pub(crate) fn is_file_of_lsm(name: &str) -> bool {
    let name = name.strip_suffix(SET_ASIDE).unwrap_or(name);
    is_numbered(name) || [MANIFEST, NEW_MANIFEST].contains(&name)
}

pub(super) struct Directory<D> {
    pub disk: D,
    path: String,
    /// The number of the next new file.
    pub next_number: u64,
    /// The bytes written since the store was opened.
    pub written: u64,
    /// The blocks that were read since then. Each table has a clone.
    pub block_reads: Arc<AtomicU64>,
    pub block_writes: u64,
    pub places: FileQuota,
    /// `None` unless step checks are on.
    pub shadow: Option<Shadow>,
}

impl<D: Disk> Directory<D> {
    /// Creates the directory if it is missing, and locks it. Makes its names durable: recovery removes files because of
    /// the manifest that it sees, so no crash may bring an older one back.
    pub fn enter(disk: D, path: &str) -> Result<(Self, D::Lock), Error> {
        disk.create_dir(path)?;
        let places = FileQuota::for_tables(&disk, OPEN_TABLES.get());
        let directory = Self {
            disk,
            path: path.to_owned(),
            next_number: 1,
            written: 0,
            block_reads: Arc::default(),
            block_writes: 0,
            places,
            shadow: check::is_on().then(Shadow::default),
        };
        let lock = directory.disk.lock(&directory.path(LOCK))?;
        directory.sync()?;
        let mut above = path;
        while !above.is_empty() {
            above = disk::parent(above);
            directory.disk.sync_dir(above)?;
        }
        Ok((directory, lock))
    }

    pub fn path(&self, name: &str) -> String {
        if self.path.is_empty() { name.to_owned() } else { format!("{}/{name}", self.path) }
    }

    pub fn names(&self) -> Result<Vec<String>, Error> {
        Ok(self.disk.list(&self.path)?)
    }

    pub fn has(&self, name: &str) -> Result<bool, Error> {
        Ok(self.disk.exists(&self.path(name))?)
    }

    /// Opens a file, and creates it if it is missing.
    pub fn open(&self, name: &str) -> Result<D::File, Error> {
        Ok(self.disk.open(&self.path(name))?)
    }

    pub fn create(&mut self, kind: &str) -> Result<(FileId, D::File), Error> {
        let id = FileId { number: self.next_number, salt: self.disk.salt() };
        self.next_number += 1;
        Ok((id, self.open(&id.name(kind))?))
    }

    pub fn write(&mut self, file: &D::File, bytes: &[u8], offset: u64) -> Result<(), Error> {
        file.write_at(bytes, offset)?;
        self.written += bytes.len() as u64;
        Ok(())
    }

    pub fn rename(&self, from: &str, to: &str) -> Result<(), disk::Error> {
        self.disk.rename(&self.path(from), &self.path(to))
    }

    pub fn remove(&self, name: &str) -> Result<(), Error> {
        if should_check!("no durable manifest names a file that is removed") {
            self.check_removal(name);
        }
        self.disk.remove(&self.path(name)).map_err(fatal)
    }

    pub fn sync(&self) -> Result<(), Error> {
        self.disk.sync_dir(&self.path).map_err(fatal)
    }

    /// Whether the disk has this many free bytes, as far as it can tell.
    pub fn has_room(&self, bytes: u64) -> Result<bool, Error> {
        Ok(self.disk.free_space()?.is_none_or(|free| free >= bytes.saturating_add(crate::cost::slack(&self.disk))))
    }

    /// Fails if a part of a table would have to wait for space.
    pub fn require_room(&self, bytes: usize) -> Result<(), Error> {
        if self.disk.can_fall_behind() && !self.has_room(bytes as u64)? {
            return Err(disk::Error::new("write a table to", &self.path, ErrorKind::NoSpace).into());
        }
        Ok(())
    }

    pub fn mark_closed(&self) -> Result<(), Error> {
        closed::mark(&self.disk, &self.path, &Engine::Lsm.to_string()).map_err(fatal)
    }

    /// Fails if a store was closed here.
    pub fn require_new(&self) -> Result<(), Error> {
        closed::require_new(&self.disk, &self.path, &self.path(MANIFEST))
    }

    /// Renames the files of a store, and removes those that were set aside before. The manifest goes first, so what a crash
    /// leaves of the store is refused as damaged.
    pub fn set_aside(&self) -> Result<(), Error> {
        closed::unmark(&self.disk, &self.path)?;
        let names = self.names()?;
        // Without a manifest, this may be the second attempt, which must keep what the first has set aside.
        if self.has(MANIFEST)? {
            for name in names.iter().filter(|name| name.strip_suffix(SET_ASIDE).is_some_and(is_numbered)) {
                self.remove(name)?;
            }
            self.rename(MANIFEST, &format!("{MANIFEST}{SET_ASIDE}"))?;
            self.sync()?;
        }
        for name in names.iter().filter(|name| is_numbered(name)) {
            self.rename(name, &format!("{name}{SET_ASIDE}"))?;
        }
        self.sync()
    }
}

/// Opens a file that the manifest names.
pub(super) fn open_listed<D: Disk>(disk: &D, path: &str) -> Result<D::File, Error> {
    if !disk.exists(path).map_err(fatal)? {
        return Err(corrupt(path, 0, "the file is missing, but the manifest names it"));
    }
    disk.open(path).map_err(fatal)
}

pub(super) fn corrupt(path: &str, offset: u64, reason: impl Into<String>) -> Error {
    Error::Corrupt { path: path.to_owned(), offset, reason: reason.into() }
}

/// Reads bytes that end with the checksum of the others, and returns those others. Repeats a read that fails or does not
/// match, because perhaps only that read was wrong.
pub(super) fn read_checked(
    file: &impl File,
    path: &str,
    (offset, length): (u64, usize),
    checksum: impl Fn(&[u8]) -> u32,
) -> Result<Vec<u8>, Error> {
    let mut bytes = vec![0; length];
    for _ in 0..READ_TRIES {
        disk::read_again(file, &mut bytes, offset).map_err(|error| match error.kind {
            ErrorKind::UnexpectedEof => corrupt(path, offset, "the file ends too early"),
            _ => Error::from_read(error),
        })?;
        if let Some((content, stored)) = bytes.split_last_chunk()
            && checksum(content) == u32::from_be_bytes(*stored)
        {
            bytes.truncate(content.len());
            return Ok(bytes);
        }
    }
    Err(corrupt(path, offset, format!("the checksum of {length} bytes does not match")))
}
