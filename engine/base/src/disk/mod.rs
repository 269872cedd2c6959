//! The disk as the engine sees it: files with positioned reads and writes, and directories whose entries become durable
//! separately from the contents of files.
//!
//! A host implements [`Disk`] and [`File`]. A clone of a `Disk` is another handle to the same disk. The engine treats
//! every error but a full disk as the end of the process. It never repeats a failed sync, because after that the
//! kernel may have dropped the dirty pages (PostgreSQL's fsyncgate). Only recovery repeats its reads ([`READ_TRIES`]),
//! because it gives up what it cannot read. Paths are UTF-8, relative to the disk's root, and separated by `/`.

mod any;
mod deferring;
mod encrypted;
mod limited;
mod memory;
#[cfg(unix)]
mod os;
#[cfg(unix)]
mod owner;
mod quota;
mod reserve;
mod tail;
#[cfg(test)]
mod tests;
mod writing;

use std::fmt;

pub use any::{AnyDisk, AnyFile};
pub use deferring::{DeferringDisk, DeferringFile};
#[doc(hidden)]
pub use encrypted::is_file_of_keyring;
pub use encrypted::{
    DecryptingReader, EncryptedDisk, EncryptedFile, EncryptingWriter, EncryptionKey, Entropy, KeyError, is_encrypted,
    is_encrypted_stream, rotate_key,
};
pub use limited::{LimitedDisk, LimitedFile};
pub use memory::{MemCounters, MemDisk, MemFile, MemLock};
#[cfg(unix)]
pub use os::{OsDisk, OsFile, OsLock, SyncMode};
#[cfg(unix)]
#[doc(hidden)]
pub use owner::Owner;
#[doc(hidden)]
pub use quota::{FileQuota, Permit};
#[doc(hidden)]
pub use reserve::Reserve;
#[doc(hidden)]
pub use tail::{Content, TailCheck, cut_torn_tail, places_of_header, recovery_chunk, write_zeros};
pub use writing::{Extent, Writing};

/// For a disk or a file that wraps another one: implements methods by calling those of a field.
#[doc(hidden)]
#[macro_export]
macro_rules! forward {
    ($field:tt; $(fn $name:ident($($argument:ident: $type:ty),*) $(-> $result:ty)?;)*) => {
        $(fn $name(&self, $($argument: $type),*) $(-> $result)? {
            self.$field.$name($($argument),*)
        })*
    };
}

/// A handle to a file system. Clones are cheap, and share the file system.
///
/// An implementation must promise this:
/// - Each change is visible at once through all clones and all open files, whether it is durable or not.
/// - What a sync has made durable survives a power loss. Any other change may be lost, also if a later one is kept.
/// - The kind of an error is exact, because the engine acts on it: [`ErrorKind::NoSpace`] for a full disk,
///   [`ErrorKind::Io`] for a device that fails, and [`ErrorKind::NotFound`] for a missing file or parent directory.
///
/// A disk that wraps another one must also pass on the methods that have defaults.
pub trait Disk: Clone + 'static {
    /// Closes the file when dropped, which need not sync it.
    type File: File;
    /// Releases the lock when dropped, or when the process ends.
    type Lock;

    /// Opens a file for reading and writing, and creates it if it is missing. The new name is durable only after
    /// [`Disk::sync_dir`] of the parent directory.
    fn open(&self, path: &str) -> Result<Self::File, Error>;
    /// Whether there is a file or directory at this path.
    fn exists(&self, path: &str) -> Result<bool, Error>;
    /// Renames a file atomically, and replaces a file at `to`. Durable after [`Disk::sync_dir`] of both parents.
    fn rename(&self, from: &str, to: &str) -> Result<(), Error>;
    /// Removes a file. Durable after [`Disk::sync_dir`] of its parent.
    fn remove(&self, path: &str) -> Result<(), Error>;
    /// The sorted names (not paths) of the files and directories in a directory.
    fn list(&self, dir: &str) -> Result<Vec<String>, Error>;
    /// Creates a directory and its missing parents. Does nothing if it exists.
    fn create_dir(&self, dir: &str) -> Result<(), Error>;
    /// Makes the names in a directory durable, but not the contents of its files. The root is `""`.
    fn sync_dir(&self, dir: &str) -> Result<(), Error>;
    /// For checks: whether a [`Disk::sync_dir`] has followed each creation, rename and removal of this path. It says nothing
    /// about the contents, or the name of the parent. `None` if the disk cannot tell. Takes no time, and changes nothing.
    fn is_name_synced(&self, _path: &str) -> Option<bool> {
        None
    }
    /// How many bytes can still be written, if the disk can tell. Others may take them first.
    fn free_space(&self) -> Result<Option<u64>, Error> {
        Ok(None)
    }
    /// How many files and sockets the process may have open at once, if there is a limit. The engine then keeps at most an
    /// eighth of them open for the tables of an LSM tree, and a sixteenth for the temporary files of a node.
    fn open_file_limit(&self) -> Option<usize> {
        None
    }
    /// Takes an exclusive lock on a path. Fails with [`ErrorKind::Locked`] if this or another process holds it already.
    fn lock(&self, path: &str) -> Result<Self::Lock, Error>;
    /// A random number for the checksums of a new file. After a power loss, a file that grew can show blocks of a removed
    /// file, and its salt keeps their records from passing for its own. A disk that never shows old blocks can return 0.
    fn salt(&self) -> u32 {
        0
    }
    /// Whether this disk can ever be [behind](Disk::is_behind).
    fn can_fall_behind(&self) -> bool {
        false
    }
    /// Whether changes wait in memory for space, as on a [`DeferringDisk`]. They are not durable, even if they were synced.
    fn is_behind(&self) -> bool {
        false
    }
    /// Performs as many of the changes that [wait](Disk::is_behind) as there is space for.
    fn catch_up(&self) -> Result<(), Error> {
        Ok(())
    }
    /// Does a step towards keeping so many bytes from other programs. They still count as [free](Disk::free_space), and changes
    /// get them when nothing else is left. A disk may ignore this.
    fn hold_reserve(&self, _bytes: u64) -> Result<(), Error> {
        Ok(())
    }
}

/// An open file of a [`Disk`]. It has no cursor, and stays the same file when it is renamed.
///
/// A read sees all writes that have returned. Writes need not be atomic: one that fails may leave a part of its data, and
/// so may a power loss before the next [`File::sync`].
pub trait File {
    /// Fills `buf` from `offset`. Fails with [`ErrorKind::UnexpectedEof`] if the file ends before.
    fn read_at(&self, buf: &mut [u8], offset: u64) -> Result<(), Error>;
    /// Writes all of `data` at `offset`, and fills a gap after the present end with zeros. Durable after
    /// [`File::sync`].
    fn write_at(&self, data: &[u8], offset: u64) -> Result<(), Error>;
    /// The length in bytes.
    fn len(&self) -> Result<u64, Error>;
    /// Whether the length is 0.
    fn is_empty(&self) -> Result<bool, Error> {
        Ok(self.len()? == 0)
    }
    /// Cuts the file, or extends it with zeros. Durable after [`File::sync`].
    fn set_len(&self, len: u64) -> Result<(), Error>;
    /// Makes the contents and the length durable.
    /// It must fail if an earlier write was lost, because commits are acknowledged when it succeeds.
    fn sync(&self) -> Result<(), Error>;
    /// For checks: whether a [`File::sync`] has followed each change of the file, by any handle or process. A device can
    /// still have lost the data. `None` if the disk cannot tell. Takes no time, and changes nothing.
    fn is_synced(&self) -> Option<bool> {
        None
    }
    /// For the examination of a damaged log: all that is left of the file, if reads can refuse or hide intact parts of it.
    /// Noise stands for what is lost, and zeros may follow the end. Parts can be of other files, so only records whose
    /// checksums tie them to this file count. A file that wraps another one must pass this call on.
    fn remains(&self) -> Result<Option<Vec<u8>>, Error> {
        Ok(None)
    }
    /// Begins to read bytes in the background, so that [`File::read_at`] need not wait for them. A disk may ignore this.
    fn read_ahead(&self, _offset: u64, _len: u64) {}
    /// Like [`File::write_at`] for each extent, but the disk may do it in the background. The caller must neither use these
    /// places of the file, nor expect a sync to cover them, until [`Writing::wait`] has returned.
    fn write_behind(&self, extents: Vec<Extent>) -> Result<Writing, Error> {
        write_now(self, &extents)
    }
    /// Begins to write the changes so far to the device in the background, so that the next [`File::sync`] has less to do.
    /// That sync reports an error of the write-back. A disk may ignore this.
    fn write_back(&self) {}
    /// Whether a [`File::write_back`] is under way.
    fn is_writing_back(&self) -> bool {
        false
    }
}

fn write_now<F: File + ?Sized>(file: &F, extents: &[Extent]) -> Result<Writing, Error> {
    extents.iter().try_for_each(|(offset, bytes)| file.write_at(bytes, *offset))?;
    Ok(Writing::done())
}

/// How often recovery tries to read a place that the device fails to read, before it gives the data up. With a few more
/// tries, a device that fails one read in twenty costs no node its log, and with that its vote.
pub const READ_TRIES: u32 = 8;

/// Fills `buf` from `offset`. Repeats a read that the device fails.
#[doc(hidden)]
pub fn read_again<F: File>(file: &F, buf: &mut [u8], offset: u64) -> Result<(), Error> {
    let mut tries = 1;
    loop {
        match file.read_at(buf, offset) {
            Err(Error { kind: ErrorKind::Io, .. }) if tries < READ_TRIES => tries += 1,
            result => return result,
        }
    }
}

/// Reads until two reads in a row agree. A single read can return a flipped bit or the bytes of another place, which
/// must not pass for what the disk holds. If no two reads agree, the last one is returned; the caller checks the data
/// anyway. Each read is [repeated](read_again) if it fails.
#[doc(hidden)]
pub fn read_steadily<F: File>(file: &F, buf: &mut [u8], offset: u64) -> Result<(), Error> {
    read_again(file, buf, offset)?;
    let mut before = vec![0; buf.len()];
    for _ in 1..READ_TRIES {
        before.copy_from_slice(buf);
        read_again(file, buf, offset)?;
        if before == buf {
            break;
        }
        probe!("two reads of one place differ");
    }
    Ok(())
}

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{operation} {path:?}: {kind}")]
pub struct Error {
    /// The operation, as a verb: `open`, `read`, `write`, `sync`, ...
    pub operation: &'static str,
    /// The path of the file or directory.
    pub path: String,
    pub kind: ErrorKind,
}

impl Error {
    pub fn new(operation: &'static str, path: impl Into<String>, kind: ErrorKind) -> Self {
        Self { operation, path: path.into(), kind }
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ErrorKind {
    /// There is no such file or directory.
    NotFound,
    /// Somebody else holds the lock.
    Locked,
    /// The file ends before the bytes to read.
    UnexpectedEof,
    /// The device failed (EIO).
    Io,
    /// No space is left on the device.
    NoSpace,
    /// The machine has lost power. The disk does nothing more until a restart.
    PowerLoss,
    /// Any other error, in the words of the operating system.
    Other(String),
    /// An [`EncryptedDisk`] refuses its key, or lacks one.
    Key(KeyError),
    /// A block of an encrypted file has changed since it was written.
    Damaged {
        /// Where the block begins in the file below the encryption.
        offset: u64,
    },
    /// The device has failed [`READ_TRIES`] times to read a block of an encrypted file.
    Unreadable,
}

impl fmt::Display for ErrorKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NotFound => f.write_str("no such file or directory"),
            Self::Locked => f.write_str("locked by another process"),
            Self::UnexpectedEof => f.write_str("unexpected end of file"),
            Self::Io => f.write_str("input/output error"),
            Self::NoSpace => f.write_str("no space left on device"),
            Self::PowerLoss => f.write_str("power lost"),
            Self::Other(message) => f.write_str(message),
            Self::Key(error) => error.fmt(f),
            Self::Damaged { offset } => write!(f, "the encrypted block at byte {offset} is damaged"),
            Self::Unreadable => f.write_str("an encrypted block cannot be read"),
        }
    }
}

/// Refuses a path with empty names, `.` or `..`. It could lead out of the root, or name one file in two ways.
fn check_path(path: &str) -> Result<(), ErrorKind> {
    if path.split('/').any(|name| matches!(name, "" | "." | "..")) {
        return Err(ErrorKind::Other("not a relative path of plain names".to_owned()));
    }
    Ok(())
}

/// The parent directory of a path. The root is `""`.
#[doc(hidden)]
pub fn parent(path: &str) -> &str {
    path.rsplit_once('/').map_or("", |(parent, _)| parent)
}
