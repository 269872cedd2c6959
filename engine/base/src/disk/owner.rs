//! Who gets the files that root creates.
//!
//! A server runs as a user of its own, and its operator runs tools with `sudo`. One file of root among the server's files would
//! keep the server from starting. So root gives each new file to the user who owns its place. No other user can give files away,
//! so for them the functions here find no owner.

#![expect(clippy::disallowed_types, reason = "only real files have owners")]

use std::fs::{self, DirBuilder, Metadata};
use std::io;
use std::os::unix::fs::{DirBuilderExt as _, MetadataExt as _, fchown, lchown};
use std::path::Path;

use rustix::fs::Mode;
use rustix::process::geteuid;

/// A user and a group to which this process can give files.
#[derive(Clone, Copy, Debug)]
pub struct Owner {
    user: u32,
    group: u32,
}

impl Owner {
    /// The owner of a file or directory. `None` if that is missing, or belongs to root.
    pub fn of(path: &Path) -> Option<Self> {
        metadata_for_root(path).as_ref().map(Self::in_metadata).filter(|owner| owner.user != 0)
    }

    /// The owner of a directory of a database. The top of a mounted volume often stays root's. Then the locks show who uses it.
    pub(super) fn of_data(directory: &Path) -> Option<Self> {
        [".", "lock", "encryption.lock"].iter().find_map(|name| Self::of(&directory.join(name)))
    }

    /// Who should get a new file or directory: the owner of the file that it replaces, or else of the nearest directory.
    pub fn of_place(path: &Path) -> Option<Self> {
        let path = std::path::absolute(path).ok()?;
        let directory = path.ancestors().skip(1).find(|directory| directory.exists())?;
        // In a directory such as /tmp, anybody could have placed a file in order to get its successor.
        if Mode::from_raw_mode(metadata_for_root(directory)?.mode() as _).contains(Mode::SVTX) {
            return None;
        }
        metadata_for_root(&path).as_ref().map(Self::in_metadata).or_else(|| Self::of(directory))
    }

    fn in_metadata(metadata: &Metadata) -> Self {
        Self { user: metadata.uid(), group: metadata.gid() }
    }

    /// Gives away a file that this process has just created for `path`.
    pub fn give(self, file: &fs::File, path: &Path) -> io::Result<()> {
        self.warn_if_refused(fchown(file, Some(self.user), Some(self.group)), path)
    }

    /// Creates a directory and its missing parents, and gives those away that are new.
    pub fn create_directory(self, path: &Path, mode: u32) -> io::Result<()> {
        let is_missing = |path: &&Path| !path.as_os_str().is_empty() && !path.exists();
        let missing: Vec<_> = path.ancestors().take_while(is_missing).collect();
        for path in missing.into_iter().rev() {
            // `new/..` was missing, but now names a directory that is not new.
            if !path.exists() {
                DirBuilder::new().recursive(true).mode(mode).create(path)?;
                self.warn_if_refused(lchown(path, Some(self.user), Some(self.group)), path)?;
            }
        }
        // This fails if a file has the name.
        fs::create_dir_all(path)
    }

    /// Some containers and file systems let not even root change an owner. The file is usable all the same.
    fn warn_if_refused(self, result: io::Result<()>, path: &Path) -> io::Result<()> {
        use io::ErrorKind::{InvalidInput, PermissionDenied, Unsupported};
        match result {
            Err(error) if matches!(error.kind(), PermissionDenied | Unsupported | InvalidInput) => {
                let (path, user) = (path.display(), self.user);
                tracing::warn!(target: "engine::disk::os", %error, "cannot give {path} to user {user}: run this as that user");
                Ok(())
            }
            result => result,
        }
    }
}

fn metadata_for_root(path: &Path) -> Option<Metadata> {
    if geteuid().is_root() { fs::metadata(path).ok() } else { None }
}
