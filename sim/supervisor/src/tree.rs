//! A directory with all that it contains, as data.

use std::collections::BTreeMap;
use std::fs::{self, DirBuilder, File, Metadata, OpenOptions};
use std::io;
use std::os::unix::fs::{DirBuilderExt as _, MetadataExt as _, OpenOptionsExt as _, symlink};
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use sim_hardware::disk::MAX_FILE_LEN;

use crate::contents::Contents;
use crate::kernel::attributes::{self, Attributes};

/// The extended attributes of a file or a directory count as an entry within it. No real entry can have this name.
pub const ATTRIBUTES: &str = "\0";

/// By their relative paths. So a directory comes before its entries.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Tree(pub BTreeMap<PathBuf, Entry>);

#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Entry {
    Directory,
    File(Contents),
    Symlink(PathBuf),
    /// A further name of the file with this earlier path.
    Link(PathBuf),
    /// See [`ATTRIBUTES`].
    Attributes(Attributes),
}

/// The relative paths of all that a directory contains, in order.
pub fn walk(root: &Path) -> io::Result<BTreeMap<PathBuf, Metadata>> {
    let (mut found, mut unread) = (BTreeMap::new(), vec![PathBuf::new()]);
    while let Some(directory) = unread.pop() {
        for entry in fs::read_dir(root.join(&directory))? {
            let entry = entry?;
            let (path, metadata) = (directory.join(entry.file_name()), entry.metadata()?);
            unread.extend(metadata.is_dir().then(|| path.clone()));
            found.insert(path, metadata);
        }
    }
    Ok(found)
}

impl Tree {
    /// Leaves out sockets and pipes, which have no contents.
    pub fn read(root: &Path) -> io::Result<Self> {
        let (found, mut entries, mut first_names) = (walk(root)?, BTreeMap::new(), BTreeMap::new());
        if found.values().map(|metadata| u128::from(metadata.len().min(512 * metadata.blocks()))).sum::<u128>()
            > MAX_FILE_LEN.into()
        {
            return Err(io::Error::other("it has more than 1 GiB of data; use a smaller database"));
        }
        for (path, metadata) in found {
            let entry = if metadata.is_dir() {
                Entry::Directory
            } else if metadata.is_symlink() {
                Entry::Symlink(fs::read_link(root.join(&path))?)
            } else if metadata.is_file() {
                let first = first_names.entry((metadata.dev(), metadata.ino())).or_insert_with(|| path.clone());
                if *first == path {
                    Entry::File(Contents::read(&File::open(root.join(&path))?)?)
                } else {
                    Entry::Link(first.clone())
                }
            } else {
                continue;
            };
            entries.insert(path, entry);
        }
        let owners = entries.iter().filter(|(_, entry)| matches!(entry, Entry::Directory | Entry::File(_)));
        let owners: Vec<_> = owners.map(|(path, _)| path.clone()).chain([PathBuf::new()]).collect();
        for owner in owners {
            let attributes = attributes::read(&root.join(&owner))?;
            if !attributes.is_empty() {
                entries.insert(owner.join(ATTRIBUTES), Entry::Attributes(attributes));
            }
        }
        Ok(Self(entries))
    }

    /// Creates the entries in an empty directory. Only the owner may use them, as some databases demand.
    pub fn write(&self, root: &Path) -> io::Result<()> {
        self.0.iter().try_for_each(|(path, entry)| {
            let path = root.join(path);
            match entry {
                Entry::Directory => DirBuilder::new().mode(0o700).create(path),
                Entry::File(contents) => {
                    contents.save(&OpenOptions::new().write(true).create_new(true).mode(0o600).open(path)?)
                }
                Entry::Attributes(all) => Ok(attributes::write(path.parent().unwrap_or(root), all)?),
                Entry::Symlink(target) => symlink(target, path),
                Entry::Link(first) => fs::hard_link(root.join(first), path),
            }
        })
    }

    pub fn first_difference<'a>(&'a self, other: &'a Self) -> Option<&'a PathBuf> {
        self.0.keys().chain(other.0.keys()).find(|path| self.0.get(*path) != other.0.get(*path))
    }
}
