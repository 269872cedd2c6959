//! The directory of a node: its lock, and the file `node.json`, which says what the directory is.
//!
//! ```text
//! node.json   the format of the directory, and the node's id
//! lock        locked by the process that uses the directory
//! raft/       the log
//! store/      the state that results from the log
//! tmp/        the temporary files of statements that run now
//! ```
//!
//! `node.json` is written last, so a directory without it was never in use. A directory that holds anything else is
//! left alone.

use std::num::NonZero;
use std::path::{Path, PathBuf};

use engine::disk::{self, DeferringDisk, Disk, ErrorKind, File, OsDisk};
use engine::node::{self, Rescued};
use engine::raft::NodeId;
use engine::storage::Storage;
use serde::{Deserialize, Serialize};

/// The version of the directory's format. In format 1, the log was never compacted. Up to format 2, it had no salt.
const FORMAT: u64 = 3;
const DESCRIPTION: &str = "node.json";
const LOCK: &str = "lock";
const LOG: &str = "raft";
/// The directory of the store of a node.
pub const STORE: &str = "store";
/// The directory of the data in a database that a program embeds.
const EMBEDDED: &str = "data";

/// What to do if the store may be whole, but the rest of a node is not.
pub(crate) const RESCUE: &str = "; restore a backup, or save the data with `orrery rescue DIRECTORY NEW-DIRECTORY`";

#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("{} is in use by another process", .0.display())]
    InUse(PathBuf),
    #[error("{} holds a database that a program embeds, which has no log; `orrery sql` opens it", .0.display())]
    Embedded(PathBuf),
    #[error("{} holds other files, and no database: choose a new or an empty directory", .0.display())]
    Foreign(PathBuf),
    #[error("{} is a file, not a directory", .0.display())]
    NotADirectory(PathBuf),
    #[error(
        "{} has format {found}, but this version of Orrery reads formats 1 to {FORMAT}: use the version that wrote it",
        path.display()
    )]
    Format { path: PathBuf, found: u64 },
    #[error("{} is damaged: {reason}{RESCUE}", path.join(DESCRIPTION).display())]
    Damaged { path: PathBuf, reason: serde_json::Error },
    #[error("cannot use {}: {reason}", path.display())]
    Disk { path: PathBuf, reason: disk::Error },
}

/// What a directory holds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Content {
    /// Nothing, or the beginnings of a node that never started. It need not exist.
    Nothing,
    Node,
    /// A database that a program embeds.
    Embedded,
}

impl Content {
    /// The directory of the store within that of the database.
    pub fn store(self) -> Option<&'static str> {
        match self {
            Self::Nothing => None,
            Self::Node => Some(STORE),
            Self::Embedded => Some(EMBEDDED),
        }
    }

    /// What a copy of the database needs besides its store, in this order: the last file makes the copy complete.
    pub fn others(self) -> &'static [&'static str] {
        if self == Self::Node { &[LOG, DESCRIPTION] } else { &[] }
    }
}

/// The content of `node.json`.
#[derive(Serialize, Deserialize)]
struct Description {
    format: u64,
    id: NonZero<NodeId>,
    /// The version of Orrery that created the directory, for people who read the file.
    created_by: String,
}

/// The format alone, which every version of the file has.
#[derive(Deserialize)]
struct Format {
    format: u64,
}

/// The directory of a node. It stays locked until this is dropped.
pub struct Directory {
    pub disk: OsDisk,
    pub id: NodeId,
    _lock: <OsDisk as Disk>::Lock,
}

/// Looks what a directory holds, without changing it.
pub fn content(path: &Path) -> Result<Content, Error> {
    if !path.exists() {
        return Ok(Content::Nothing);
    }
    if !path.is_dir() {
        return Err(Error::NotADirectory(path.into()));
    }
    let names = OsDisk::new(path.into()).list("").map_err(failed(path))?;
    if names.iter().any(|name| name == DESCRIPTION) {
        return Ok(Content::Node);
    }
    let unfinished = [LOCK, LOG, &unfinished(DESCRIPTION)];
    if names.iter().all(|name| unfinished.contains(&name.as_str())) {
        return Ok(Content::Nothing);
    }
    if names.iter().any(|name| name == EMBEDDED) { Ok(Content::Embedded) } else { Err(Error::Foreign(path.into())) }
}

impl Directory {
    /// Opens and locks the directory of a node. Creates it if there is nothing yet.
    pub fn open(path: &Path) -> Result<Self, Error> {
        // Look before anything is created, so that a wrong path leaves no trace.
        require_node(path)?;
        let disk = OsDisk::create(path).map_err(failed(path))?;
        let lock = lock(path, &disk)?;
        // Another process may have changed it until now.
        let id = match require_node(path)? {
            Content::Node => raise_format(path, &disk)?,
            _ => create(path, &disk)?,
        };
        Ok(Self { disk, id, _lock: lock })
    }
}

/// Fails as a server would that starts on the directory of a node: reads `node.json` and the whole log, opens the store, and
/// applies the entries that the store lacks. Changes nothing.
pub fn check_start(path: &Path) -> Result<(), crate::Error> {
    let disk = DeferringDisk::dry_run(OsDisk::new(path.into()));
    let _lock = lock(path, &disk)?;
    crate::host::start(read(path, &disk)?.id.get(), &disk).map(drop)
}

/// Completes the new directory `to` as a node. `store` is its store, a copy of the one in `from`. It gets what is left of the
/// log in `from`, which does not change.
pub fn rescue(from: &Path, to: &Path, store: impl Storage) -> Result<Rescued, crate::Error> {
    let (source, target) = (OsDisk::new(from.into()), OsDisk::new(to.into()));
    let rescued = node::rescue(&source, &target, store, crate::host::term_of)?;
    create(to, &target)?;
    Ok(rescued)
}

fn lock<D: Disk>(path: &Path, disk: &D) -> Result<D::Lock, Error> {
    disk.lock(LOCK).map_err(|error| match error.kind {
        ErrorKind::Locked => Error::InUse(path.into()),
        _ => failed(path)(error),
    })
}

fn require_node(path: &Path) -> Result<Content, Error> {
    match content(path)? {
        Content::Embedded => Err(Error::Embedded(path.into())),
        content => Ok(content),
    }
}

/// Reads the node's id. Raises an older format, so that an older program does not take a newer log for a damaged one.
fn raise_format(path: &Path, disk: &OsDisk) -> Result<NodeId, Error> {
    let description = read(path, disk)?;
    let id = description.id.get();
    if description.format == FORMAT {
        return Ok(id);
    }
    match write(path, disk, &Description { format: FORMAT, ..description }) {
        // The node must start on a full disk. The next start tries again.
        Err(Error::Disk { reason, .. }) if reason.kind == ErrorKind::NoSpace => Ok(id),
        written => written,
    }
}

fn read(path: &Path, disk: &impl Disk) -> Result<Description, Error> {
    let read = || {
        let file = disk.open(DESCRIPTION)?;
        let mut content = vec![0; file.len()? as usize];
        file.read_at(&mut content, 0)?;
        Ok(content)
    };
    let content = read().map_err(failed(path))?;
    let damaged = |reason| Error::Damaged { path: path.into(), reason };
    let Format { format } = serde_json::from_slice(&content).map_err(damaged)?;
    if !(1..=FORMAT).contains(&format) {
        return Err(Error::Format { path: path.into(), found: format });
    }
    serde_json::from_slice(&content).map_err(damaged)
}

/// Prepares the directory of the first node of a new cluster, and returns the node's id.
fn create(path: &Path, disk: &OsDisk) -> Result<NodeId, Error> {
    node::format(disk).map_err(|error| match error {
        engine::storage::Error::Disk(error) => failed(path)(error),
        error => failed(path)(disk::Error::new("create", LOG, ErrorKind::Other(error.to_string()))),
    })?;
    write(
        path,
        disk,
        &Description { format: FORMAT, id: NonZero::<NodeId>::MIN, created_by: env!("CARGO_PKG_VERSION").into() },
    )
}

fn write(path: &Path, disk: &OsDisk, description: &Description) -> Result<NodeId, Error> {
    let mut content = serde_json::to_vec_pretty(description).expect("it has no maps");
    content.push(b'\n');
    let write = || {
        let new = unfinished(DESCRIPTION);
        let file = disk.open(&new)?;
        file.set_len(0)?;
        file.write_at(&content, 0)?;
        file.sync()?;
        disk.rename(&new, DESCRIPTION)?;
        disk.sync_dir("")
    };
    write().map_err(failed(path))?;
    Ok(description.id.get())
}

/// The name of a file until it is complete.
fn unfinished(name: &str) -> String {
    format!("{name}.new")
}

fn failed(path: &Path) -> impl Fn(disk::Error) -> Error {
    let path = path.to_path_buf();
    move |reason| Error::Disk { path: path.clone(), reason }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    /// The error when a directory with these files is opened, which must not change it.
    fn refused(files: &[(&str, &str)]) -> String {
        let place = tempfile::tempdir().unwrap();
        for (name, content) in files {
            fs::create_dir_all(place.path().join(name).parent().unwrap()).unwrap();
            fs::write(place.path().join(name), content).unwrap();
        }
        let error = Directory::open(place.path()).err().expect("it is refused").to_string();
        let message = error.replace(place.path().to_str().unwrap(), "DIR");
        assert!(files.iter().all(|(name, content)| fs::read_to_string(place.path().join(name)).unwrap() == *content));
        message
    }

    #[test]
    fn what_is_not_a_node_is_refused() {
        assert_eq!(
            refused(&[("node.json", r#"{"format": 4, "id": "one"}"#)]),
            "DIR has format 4, but this version of Orrery reads formats 1 to 3: use the version that wrote it"
        );
        assert!(refused(&[("node.json", "")]).starts_with("DIR/node.json is damaged: "));
        assert_eq!(
            refused(&[("data/data", "")]),
            "DIR holds a database that a program embeds, which has no log; `orrery sql` opens it"
        );
        let foreign = "DIR holds other files, and no database: choose a new or an empty directory";
        assert_eq!(refused(&[("letter.txt", "")]), foreign);
        // The description of this node was removed.
        assert_eq!(refused(&[("raft/log", ""), ("store/data", "")]), foreign);
    }

    #[test]
    fn one_process_uses_a_directory() {
        let place = tempfile::tempdir().unwrap();
        let path = place.path().join("a/b");
        let open = Directory::open(&path).unwrap();
        assert!(matches!(Directory::open(&path), Err(Error::InUse(_))));
        assert_eq!((open.id, content(&path).unwrap()), (1, Content::Node));
        drop(open);
        assert_eq!(Directory::open(&path).unwrap().id, 1);
    }

    #[test]
    fn an_interrupted_creation_continues() {
        let place = tempfile::tempdir().unwrap();
        drop(Directory::open(place.path()).unwrap());
        fs::rename(place.path().join("node.json"), place.path().join("node.json.new")).unwrap();
        assert_eq!(content(place.path()).unwrap(), Content::Nothing);
        assert_eq!(Directory::open(place.path()).unwrap().id, 1);
        assert_eq!(content(place.path()).unwrap(), Content::Node);
    }
}
