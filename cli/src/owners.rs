//! New files and directories that get the right [`Owner`] when root runs a command.

use std::io;
use std::path::Path;

use anyhow::Context;
use engine::disk::Owner;
use tempfile::NamedTempFile;

/// A hidden file that is to get the absolute path `place`, and is removed otherwise. Only its owner can read it.
pub fn unfinished_file(place: &Path, prefix: &str) -> io::Result<NamedTempFile> {
    let folder = place.parent().ok_or(io::ErrorKind::IsADirectory)?;
    let file = tempfile::Builder::new().prefix(prefix).tempfile_in(folder)?;
    if let Some(owner) = Owner::of_place(place) {
        owner.give(file.as_file(), place)?;
    }
    Ok(file)
}

/// Creates the directory of a database if it is missing, and is for another user. The files in it then get that owner too.
pub fn prepare_directory(path: &Path, owner: Option<Owner>) -> anyhow::Result<()> {
    let Some(owner) = owner else { return Ok(()) };
    owner.create_directory(path, 0o700).with_context(|| format!("cannot create {}", path.display()))
}
