//! A directory with all that it contains, as data.

use std::collections::BTreeMap;
use std::fs::{self, DirBuilder, File, Metadata, OpenOptions};
use std::io::{self, Write as _};
use std::os::unix::fs::{DirBuilderExt as _, FileExt as _, MetadataExt as _, OpenOptionsExt as _, symlink};
use std::path::{Path, PathBuf};

use nix::errno::Errno;
use nix::unistd::{Whence, lseek};
use serde::{Deserialize, Serialize};
use sim_hardware::disk::MAX_FILE_LEN;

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
}

/// The bytes of a file. Databases preallocate large logs, so the zeros at the end take no memory.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Contents {
    /// It does not end with a zero, so equal files have equal heads.
    #[serde(with = "serde_bytes")]
    pub head: Vec<u8>,
    pub len: usize,
}

impl Contents {
    pub fn new(mut head: Vec<u8>, len: usize) -> Self {
        for zeros in [&[0; 4096][..], &[0; 64], &[0]] {
            while head.ends_with(zeros) {
                head.truncate(head.len() - zeros.len());
            }
        }
        head.shrink_to_fit();
        Self { head, len }
    }

    pub fn read(path: &Path) -> io::Result<Self> {
        let (file, mut end) = (File::open(path)?, 0);
        loop {
            match lseek(&file, end, Whence::SeekData) {
                Err(Errno::ENXIO) => break,
                data => end = lseek(&file, data?, Whence::SeekHole)?,
            }
        }
        let mut head = vec![0; end as usize];
        file.read_exact_at(&mut head, 0)?;
        Ok(Self::new(head, file.metadata()?.len() as usize))
    }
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
        if found.values().map(|metadata| u128::from(metadata.len())).sum::<u128>() > MAX_FILE_LEN.into() {
            return Err(io::Error::other("it has more than 1 GiB; use a smaller database"));
        }
        for (path, metadata) in found {
            let entry = if metadata.is_dir() {
                Entry::Directory
            } else if metadata.is_symlink() {
                Entry::Symlink(fs::read_link(root.join(&path))?)
            } else if metadata.is_file() {
                let first = first_names.entry((metadata.dev(), metadata.ino())).or_insert_with(|| path.clone());
                if *first == path {
                    Entry::File(Contents::read(&root.join(&path))?)
                } else {
                    Entry::Link(first.clone())
                }
            } else {
                continue;
            };
            entries.insert(path, entry);
        }
        Ok(Self(entries))
    }

    /// Creates the entries in an empty directory. Only the owner may use them, as some databases demand.
    pub fn write(&self, root: &Path) -> io::Result<()> {
        self.0.iter().try_for_each(|(path, entry)| {
            let path = root.join(path);
            match entry {
                Entry::Directory => DirBuilder::new().mode(0o700).create(path),
                Entry::File(Contents { head, len }) => {
                    let mut file = OpenOptions::new().write(true).create_new(true).mode(0o600).open(path)?;
                    file.write_all(head).and_then(|()| file.set_len(*len as u64))
                }
                Entry::Symlink(target) => symlink(target, path),
                Entry::Link(first) => fs::hard_link(root.join(first), path),
            }
        })
    }

    pub fn first_difference<'a>(&'a self, other: &'a Self) -> Option<&'a PathBuf> {
        self.0.keys().chain(other.0.keys()).find(|path| self.0.get(*path) != other.0.get(*path))
    }
}
