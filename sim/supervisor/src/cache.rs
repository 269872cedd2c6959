//! Directories in the user's temporary directory, for what is costly to make and can be made again.

use std::fs::{self, DirBuilder, File};
use std::io::{self, ErrorKind};
use std::os::unix::fs::{DirBuilderExt as _, MetadataExt as _};
use std::path::{Path, PathBuf};

use nix::unistd::Uid;
use tempfile::NamedTempFile;

pub struct Cache(PathBuf);

impl Cache {
    /// Programs are run from it, so no other user may have made it.
    pub fn open(name: &str) -> io::Result<Self> {
        let path = std::path::absolute(std::env::temp_dir())?.join(format!("orrery-{name}-{}", Uid::effective()));
        DirBuilder::new().recursive(true).mode(0o700).create(&path)?;
        let found = path.symlink_metadata()?;
        if found.uid() != Uid::effective().as_raw() || found.mode() & 0o022 != 0 {
            return Err(io::Error::other(format!("others can write to {}; set another TMPDIR", path.display())));
        }
        Ok(Self(path))
    }

    pub fn path(&self) -> &Path {
        &self.0
    }

    /// Creates a file whole, unless it exists. Other runs may read or write it at the same time.
    pub fn publish(&self, path: &Path, fill: impl FnOnce(&mut File) -> io::Result<()>) -> io::Result<()> {
        let mut file = NamedTempFile::new_in(&self.0)?;
        fill(file.as_file_mut())?;
        path.parent().map_or(Ok(()), fs::create_dir_all)?;
        match file.into_temp_path().persist_noclobber(path) {
            Err(failure) if failure.error.kind() == ErrorKind::AlreadyExists => Ok(()),
            result => Ok(result?),
        }
    }
}

/// Another run may have been faster.
pub fn remove(path: &Path) -> io::Result<()> {
    fs::remove_file(path).or_else(|error| if error.kind() == ErrorKind::NotFound { Ok(()) } else { Err(error) })
}
