//! A disk that encrypts and authenticates all files of the disk below it.
//!
//! The layers above see ordinary files. Each is cut into pieces of 464 bytes, and each piece is sealed into one sector of
//! 512 bytes with AES-256-GCM. A device writes a sector whole or not at all. So an append can seal the last piece again,
//! although it holds synced bytes: after a power loss, the sector is the old one or the new one, and both have them.
//!
//! ```text
//! file above   | bytes 0 to 463 | bytes 464 to 927 | 928 to 999 |
//! file below   | block 0        | block 1          | block 2          |      512 bytes each
//! ```
//!
//! For example, a write of 100 bytes at byte 900 reads the blocks 1 and 2, changes their last 28 and first 72 bytes, seals
//! them with new nonces, and writes the bytes 512 to 1535 below.
//!
//! The user's key only seals a random data key, which is in the file `encryption`. So a rotation replaces one small file.
//!
//! ```text
//! the user's key --seals--> data key --derives--> a subkey for each process --seals--> blocks
//! ```
//!
//! `block` has the format of a block, `file` the reads and writes, `envelope` the sealed data key, and `stream` encrypts
//! backups. The model is Rogaway's authenticated encryption with associated data (CCS 2002). The subkeys follow Gueron and
//! Lindell, "Better Bounds for Block Cipher Modes of Operation via Nonce-Based Key Derivation" (CCS 2017).

mod block;
mod entropy;
mod envelope;
mod file;
mod key;
mod keyring;
mod stream;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::fmt;
use std::sync::{Arc, Weak};

use self::block::Cipher;
pub use self::entropy::Entropy;
pub use self::file::EncryptedFile;
use self::file::Inode;
pub use self::key::{EncryptionKey, KeyError};
pub use self::keyring::{is_encrypted, is_file_of_keyring, rotate_key};
pub use self::stream::{DecryptingReader, EncryptingWriter, is_encrypted_stream};
use super::{Disk, Error};
use crate::latch::Latch;

/// A disk whose files are encrypted if it has a key. Without one, it passes each call on unchanged, so a program needs only
/// one type of disk. Names and lengths of files are not hidden.
///
/// Clones share the disk. While a file is in use, all its handles must come from clones of one `EncryptedDisk`.
#[derive(Clone)]
pub struct EncryptedDisk<D> {
    disk: D,
    encryption: Option<Arc<Encryption>>,
}

struct Encryption {
    cipher: Arc<Cipher>,
    /// The files that may be open, by their present names.
    open: Latch<BTreeMap<String, Weak<Inode>>>,
}

impl<D: Disk> EncryptedDisk<D> {
    /// Passes everything on, and does not look at the disk.
    pub fn plain(disk: D) -> Self {
        Self { disk, encryption: None }
    }

    /// Like [`EncryptedDisk::plain`], but fails with [`KeyError::Missing`] if the disk is encrypted.
    pub fn without_key(disk: D) -> Result<Self, Error> {
        if is_encrypted(&disk)? { Err(keyring::refusal(KeyError::Missing)) } else { Ok(Self::plain(disk)) }
    }

    /// Opens an encrypted disk. An empty one becomes encrypted, durably.
    ///
    /// Fails with [`ErrorKind::Key`](super::ErrorKind::Key), and changes nothing, if the key is wrong or the disk has files
    /// that are not encrypted.
    pub fn with_key(disk: D, key: &EncryptionKey, entropy: Entropy) -> Result<Self, Error> {
        let data_key = keyring::open_or_create(&disk, key, &entropy)?;
        let encryption = Encryption { cipher: Arc::new(Cipher::new(data_key, entropy)), open: Latch::default() };
        Ok(Self { disk, encryption: Some(Arc::new(encryption)) })
    }

    /// [`EncryptedDisk::with_key`] with the operating system's entropy, or else [`EncryptedDisk::without_key`].
    pub fn new(disk: D, key: Option<&EncryptionKey>) -> Result<Self, Error> {
        match key {
            Some(key) => Self::with_key(disk, key, Entropy::from_os()?),
            None => Self::without_key(disk),
        }
    }

    /// The disk below.
    pub fn inner(&self) -> &D {
        &self.disk
    }
}

impl<D: fmt::Debug> fmt::Debug for EncryptedDisk<D> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("EncryptedDisk").field("disk", &self.disk).field("has_key", &self.encryption.is_some()).finish()
    }
}

impl<D: Disk> Disk for EncryptedDisk<D> {
    type File = EncryptedFile<D::File>;
    type Lock = D::Lock;

    fn open(&self, path: &str) -> Result<Self::File, Error> {
        let Some(encryption) = &self.encryption else { return Ok(EncryptedFile::new(self.disk.open(path)?, None)) };
        let mut open = encryption.open.write();
        let file = self.disk.open(path)?;
        let inode = open.get(path).and_then(Weak::upgrade).unwrap_or_else(|| Inode::new(&encryption.cipher, path));
        open.insert(path.to_owned(), Arc::downgrade(&inode));
        Ok(EncryptedFile::new(file, Some(inode)))
    }

    fn rename(&self, from: &str, to: &str) -> Result<(), Error> {
        let Some(encryption) = &self.encryption else { return self.disk.rename(from, to) };
        let mut open = encryption.open.write();
        self.disk.rename(from, to)?;
        let moved = open.remove(from).unwrap_or_default();
        if let Some(inode) = moved.upgrade() {
            inode.rename(to);
        }
        open.insert(to.to_owned(), moved);
        Ok(())
    }

    fn remove(&self, path: &str) -> Result<(), Error> {
        // A large file takes long to remove, so the latch is not held meanwhile.
        self.disk.remove(path)?;
        if let Some(encryption) = &self.encryption {
            encryption.open.write().remove(path);
        }
        Ok(())
    }

    fn free_space(&self) -> Result<Option<u64>, Error> {
        let free = self.disk.free_space()?;
        Ok(if self.encryption.is_some() { free.map(block::capacity) } else { free })
    }

    fn exists(&self, path: &str) -> Result<bool, Error> {
        self.disk.exists(path)
    }

    fn list(&self, dir: &str) -> Result<Vec<String>, Error> {
        self.disk.list(dir)
    }

    fn create_dir(&self, dir: &str) -> Result<(), Error> {
        self.disk.create_dir(dir)
    }

    fn sync_dir(&self, dir: &str) -> Result<(), Error> {
        self.disk.sync_dir(dir)
    }

    fn is_name_synced(&self, path: &str) -> Option<bool> {
        self.disk.is_name_synced(path)
    }

    fn open_file_limit(&self) -> Option<usize> {
        self.disk.open_file_limit()
    }

    fn lock(&self, path: &str) -> Result<Self::Lock, Error> {
        self.disk.lock(path)
    }

    fn salt(&self) -> u32 {
        self.disk.salt()
    }

    fn can_fall_behind(&self) -> bool {
        self.disk.can_fall_behind()
    }

    fn is_behind(&self) -> bool {
        self.disk.is_behind()
    }

    fn catch_up(&self) -> Result<(), Error> {
        self.disk.catch_up()
    }
}
