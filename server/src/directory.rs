//! The directory of a node: its lock, and the file `node.json`, which says what the directory is.
//!
//! ```text
//! node.json   the format of the directory, the node's id, and what it knows of its cluster
//! encryption  the sealed data key, if all other files are encrypted
//! lock        locked by the process that uses the directory
//! control     a socket for operators, while a server runs
//! raft/       the log
//! reserve/    files that hold space for the time when the disk is full
//! store/      the state that results from the log
//! tmp/        the temporary files of statements that run now
//! ```
//!
//! `node.json` is written before the store, so a directory without both was never in use. A directory that holds anything else is
//! left alone.

use std::num::NonZero;
use std::path::{Path, PathBuf};

use engine::disk::AnyDisk;
use engine::disk::{
    self, DeferringDisk, Disk, EncryptedDisk, EncryptionKey, Entropy, ErrorKind, File, KeyError, OsDisk,
};
use engine::node::{self, Repair, Rescued};
use engine::plugin::Plugins;
use engine::raft::NodeId;
use engine::storage::AnyStorage;
use engine::storage::{self, Compression, Engine};
use serde::{Deserialize, Serialize};

use crate::cluster::{Enrolment, Membership};
use crate::runtime::real;
use crate::{Settings, checksum, keys};

/// The version of the directory's format. In format 1, the log was never compacted. Up to format 2, it had no salt. Up to
/// format 3, a node was in no cluster.
const FORMAT: u64 = 4;
/// The format from the first start with compression on: the log and a downloaded snapshot can be compressed. Other directories
/// keep [`FORMAT`], so that they can still go back to an older program.
const COMPRESSED_FORMAT: u64 = 5;
const DESCRIPTION: &str = "node.json";
const LOCK: &str = "lock";
const LOG: &str = "raft";
/// The root of a new file system has this directory, and still counts as empty.
pub const LOST_AND_FOUND: &str = "lost+found";
/// The directory of the store of a node.
pub const STORE: &str = "store";
/// The directory of the data in a database that a program embeds.
pub(crate) const EMBEDDED: &str = "data";

/// What to do if the store may be whole, but the rest of a node is not.
pub(crate) const RESCUE: &str = "; if a majority of its cluster runs without this node, choose a new directory and --join. \
    Otherwise save the data with `orrery rescue DIRECTORY NEW-DIRECTORY`, or restore a backup";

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
        "{} has format {found}, but this version of Orrery reads formats 1 to {COMPRESSED_FORMAT}: use the version that wrote it",
        path.display()
    )]
    Format { path: PathBuf, found: u64 },
    #[error("{} is damaged: {reason}{RESCUE}", path.join(DESCRIPTION).display())]
    Damaged { path: PathBuf, reason: serde_json::Error },
    #[error("cannot use {}: {reason}", path.display())]
    Disk { path: PathBuf, reason: disk::Error },
    #[error("cannot open {}: {reason}{}", path.display(), key_hint(reason))]
    Key { path: PathBuf, reason: KeyError },
}

fn key_hint(reason: &KeyError) -> &'static str {
    if *reason == KeyError::Missing { "; use --key-file FILE" } else { "" }
}

/// The files of an existing directory. Changes nothing, and fails unless the key is that of the directory.
pub fn files(path: &Path, key: Option<&EncryptionKey>) -> Result<AnyDisk, Error> {
    unlock(OsDisk::new(path.into()), path, key)
}

/// Like [`files`], for a caller that only reads. The directory may be read-only.
pub fn files_to_read(path: &Path, key: Option<&EncryptionKey>) -> Result<AnyDisk, Error> {
    unlock(OsDisk::read_only(path.into()), path, key)
}

fn unlock(disk: OsDisk, path: &Path, key: Option<&EncryptionKey>) -> Result<AnyDisk, Error> {
    if key.is_some() && !disk::is_encrypted(&disk).map_err(failed(path))? {
        return Err(Error::Key { path: path.into(), reason: KeyError::NotEncrypted });
    }
    EncryptedDisk::new(disk, key).map(AnyDisk::new).map_err(failed(path))
}

/// Replaces the key of an encrypted directory, which may be in use.
pub fn rotate_key(path: &Path, old: &EncryptionKey, new: &EncryptionKey) -> Result<(), Error> {
    let rotate = |entropy| disk::rotate_key(&OsDisk::new(path.into()), old, new, &entropy);
    Entropy::from_os().and_then(rotate).map_err(failed(path))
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
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct Description {
    format: u64,
    pub id: NonZero<NodeId>,
    /// The version of Orrery that created the directory, for people who read the file.
    created_by: String,
    /// `None` until the node listens for peers.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cluster: Option<Membership>,
}

impl Description {
    pub(crate) fn new(id: NonZero<NodeId>, cluster: Option<Membership>) -> Self {
        Self { format: FORMAT, id, created_by: env!("CARGO_PKG_VERSION").into(), cluster }
    }

    /// Whether the format keeps away the programs that would take a compressed log for a damaged one.
    pub fn allows_compression(&self) -> bool {
        self.format >= COMPRESSED_FORMAT
    }

    /// The same with what the node now knows of its cluster.
    pub fn with(&self, membership: &Membership) -> Self {
        Self { cluster: Some(membership.clone()), ..self.clone() }
    }
}

/// The format alone, which every version of the file has.
#[derive(Deserialize)]
struct Format {
    format: u64,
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
    let unfinished = [LOST_AND_FOUND, LOCK, LOG, &unfinished(DESCRIPTION)];
    if names.iter().all(|name| unfinished.contains(&name.as_str()) || disk::is_file_of_keyring(name)) {
        return Ok(Content::Nothing);
    }
    if names.iter().any(|name| name == EMBEDDED) { Ok(Content::Embedded) } else { Err(Error::Foreign(path.into())) }
}

/// Locks the directory of the settings, which must hold a node or nothing. Creates it if it is missing.
pub(crate) fn acquire(settings: &Settings) -> Result<(AnyDisk, Lock), crate::Error> {
    let key = keys::read_if_given(settings.key_file.as_deref())?;
    Ok(enter(&settings.data, key.as_ref(), settings.sync, settings.max_directory_size)?)
}

fn enter(
    path: &Path,
    key: Option<&EncryptionKey>,
    sync: disk::SyncMode,
    max_bytes: Option<usize>,
) -> Result<(AnyDisk, Lock), Error> {
    // Look before anything is created, so that a wrong path leaves no trace.
    require_node(path)?;
    let below = OsDisk::create(path).map_err(failed(path))?.with_sync(sync);
    // The key comes before all else: with a wrong one, the files look damaged, and the node would set them aside.
    let disk = AnyDisk::new(EncryptedDisk::new(below.clone(), key).map_err(failed(path))?);
    let lock = lock(path, &disk)?;
    // Another process may have changed it until now.
    require_node(path)?;
    if key.is_none() {
        files(path, None)?;
    }
    let Some(max_bytes) = max_bytes else { return Ok((disk, lock)) };
    // Only under the lock do the files keep their sizes. The limit is below the encryption, which adds to them.
    let limited = disk::LimitedDisk::new(below, max_bytes as u64).and_then(|disk| EncryptedDisk::new(disk, key));
    Ok((AnyDisk::new(limited.map_err(failed(path))?), lock))
}

/// Fails if the program lacks the engine of the node in `settings.data`, or if the settings are not for that engine. Changes
/// nothing, so it comes before a node is created or joins a cluster.
pub(crate) fn check_engine(settings: &Settings, plugins: &Plugins) -> Result<(), crate::Error> {
    let found = match require_node(&settings.data)? {
        Content::Node => Engine::of(&OsDisk::new(settings.data.clone()), STORE).map_err(node::Error::from)?,
        Content::Nothing | Content::Embedded => None,
    };
    Ok(settings.check_engine(found, plugins)?)
}

/// Fails as a server would that starts on the directory of a node: reads `node.json` and the whole log, opens the store, and
/// applies the entries that the store lacks, unless it needs peers for that. Also fails if the node has lost its log, which a
/// member of a cluster would get back from its peers. Changes nothing.
pub fn check_start(path: &Path, key: Option<&EncryptionKey>, plugins: &Plugins) -> Result<(), crate::Error> {
    let (node, _lock) = start_dry(path, key, plugins)?;
    match node.repaired() {
        Repair::LogLost(Some(loss)) => Err(loss.clone().into()),
        Repair::LogLost(None) | Repair::StoreRebuilt(_) | Repair::Nothing => Ok(()),
    }
}

/// Starts the node of a directory, with all its changes in memory. Returns it with the lock of the directory.
pub(crate) fn start_dry(
    path: &Path,
    key: Option<&EncryptionKey>,
    plugins: &Plugins,
) -> Result<(node::Node, Lock), crate::Error> {
    let place = Place { disk: AnyDisk::new(DeferringDisk::dry_run(files_to_read(path, key)?)), path: path.into() };
    let lock = lock(path, &place.disk)?;
    let seed = real::runtime().random()?;
    let settings = Settings::default();
    let config = crate::host::config(&place.read()?, &settings, plugins);
    let config = node::Config { outlasts_full_disk: false, history: None, ..config };
    let node = crate::host::start(config, &settings, place.disk, seed, &mut ())?;
    Ok((node, lock))
}

/// Completes the new disk `to` as a node, which `path` names in errors. `store` is its store, a copy of the one on `from`. It
/// gets what is left of the log on `from`, which does not change. `now` is in milliseconds since 1970.
pub fn rescue_on(
    from: &AnyDisk,
    to: AnyDisk,
    path: &Path,
    store: AnyStorage,
    now: u64,
) -> Result<Rescued, crate::Error> {
    let target = Place { disk: to, path: path.into() };
    // The numbers of transactions do not depend on terms, because each start has its own ids of clients.
    let rescued = node::rescue_at(Some(now), from, &target.disk, store, |_| 0)?;
    target.write(&Description::new(NonZero::<NodeId>::MIN, None))?;
    Ok(rescued)
}

type Lock = <AnyDisk as Disk>::Lock;

fn lock(path: &Path, disk: &AnyDisk) -> Result<Lock, Error> {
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

/// The directory of a node on any disk. Its user has locked it.
pub(crate) struct Place {
    pub disk: AnyDisk,
    /// For errors.
    pub path: PathBuf,
}

impl Place {
    pub fn is_in_use(&self) -> Result<bool, Error> {
        self.disk.exists(DESCRIPTION).map_err(failed(&self.path))
    }

    /// Reads the description. Raises an older format, so that an older program does not take a newer log for a damaged one.
    pub fn raise_format(&self) -> Result<Description, Error> {
        let old = self.read()?;
        if old.format >= FORMAT {
            return Ok(old);
        }
        let description = Description { format: FORMAT, ..old };
        match self.write(&description) {
            // The node must start on a full disk. The next start tries again.
            Err(Error::Disk { reason, .. }) if reason.kind == ErrorKind::NoSpace => Ok(description),
            written => written.map(|()| description),
        }
    }

    /// Raises the format if the node is to compress its log. On a full disk the format stays, and the node must not compress.
    pub fn allow(&self, compression: Compression, old: Description) -> Result<Description, Error> {
        if compression == Compression::None || old.allows_compression() {
            return Ok(old);
        }
        let description = Description { format: COMPRESSED_FORMAT, ..old.clone() };
        match self.write(&description) {
            Err(Error::Disk { reason, .. }) if reason.kind == ErrorKind::NoSpace => {
                tracing::warn!(%reason, "the log and snapshots stay without compression until the next start");
                Ok(old)
            }
            written => written.map(|()| description),
        }
    }

    fn read(&self) -> Result<Description, Error> {
        let read = || {
            let file = self.disk.open(DESCRIPTION)?;
            let mut content = vec![0; file.len()? as usize];
            file.read_at(&mut content, 0)?;
            Ok(content)
        };
        let content = read().map_err(failed(&self.path))?;
        let damaged = |reason| Error::Damaged { path: self.path.clone(), reason };
        let Format { format } = serde_json::from_slice(&content).map_err(damaged)?;
        if !(1..=COMPRESSED_FORMAT).contains(&format) {
            return Err(Error::Format { path: self.path.clone(), found: format });
        }
        checksum::verify(&content).map_err(damaged)?;
        serde_json::from_slice(&content).map_err(damaged)
    }

    /// Prepares the directory of a single node.
    pub fn create(&self) -> Result<Description, Error> {
        node::format(&self.disk).map_err(|error| self.cannot_format(error))?;
        let description = Description::new(NonZero::<NodeId>::MIN, None);
        self.write(&description).map(|()| description)
    }

    /// Fails if a single node has begun its log here.
    pub fn require_no_log(&self) -> Result<(), Error> {
        if self.disk.exists(LOG).map_err(failed(&self.path))? { Err(Error::Foreign(self.path.clone())) } else { Ok(()) }
    }

    /// Stores the id that a cluster has given to the node. [`Place::begin_joining`] must follow.
    pub fn enroll(&self, Enrolment { id, cluster, voters, contacts }: Enrolment) -> Result<Description, Error> {
        let description = Description::new(id, Some(Membership::new(cluster, voters, contacts)));
        self.write(&description).map(|()| description)
    }

    /// Begins the log of a node that has got an id, and has never started.
    pub fn begin_joining(&self, description: &Description, seed: u64) -> Result<(), Error> {
        if description.cluster.as_ref().is_some_and(|membership| membership.starts.last().number == 0) {
            node::format_joining(&self.disk, seed).map_err(|error| self.cannot_format(error))?;
        }
        Ok(())
    }

    fn cannot_format(&self, error: storage::Error) -> Error {
        failed(&self.path)(match error {
            storage::Error::Disk(error) => error,
            error => disk::Error::new("create", LOG, ErrorKind::Other(error.to_string())),
        })
    }

    pub fn write(&self, description: &Description) -> Result<(), Error> {
        let object = serde_json::to_string_pretty(description).expect("its maps have numbers as keys");
        let content = checksum::add(&object).into_bytes();
        let write = || {
            let new = unfinished(DESCRIPTION);
            let file = self.disk.open(&new)?;
            file.set_len(0)?;
            file.write_at(&content, 0)?;
            file.sync()?;
            if engine::should_check!("node.json is synced before it gets its name") {
                assert_ne!(file.is_synced(), Some(false), "{new} is not synced");
            }
            self.disk.rename(&new, DESCRIPTION)?;
            self.disk.sync_dir("")
        };
        crate::space::with_reserve(&self.disk, write).map_err(failed(&self.path))?;
        if engine::should_check!("the name of node.json is synced") {
            assert_ne!(self.disk.is_name_synced(DESCRIPTION), Some(false), "the name {DESCRIPTION} is not synced");
        }
        Ok(())
    }
}

/// The name of a file until it is complete.
fn unfinished(name: &str) -> String {
    format!("{name}.new")
}

fn failed(path: &Path) -> impl Fn(disk::Error) -> Error {
    let path = path.to_path_buf();
    move |reason| match reason.kind {
        // The other errors are about the file that they name.
        ErrorKind::Key(reason @ (KeyError::Missing | KeyError::Wrong | KeyError::NotEncrypted)) => {
            Error::Key { path: path.clone(), reason }
        }
        _ => Error::Disk { path: path.clone(), reason },
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    /// Does with a directory what a start does. Returns the node's id, and the lock.
    fn open(path: &Path) -> Result<(NodeId, Lock), Error> {
        let (disk, lock) = enter(path, None, disk::SyncMode::default(), None)?;
        let place = Place { disk, path: path.into() };
        let description = if place.is_in_use()? { place.raise_format()? } else { place.create()? };
        Ok((description.id.get(), lock))
    }

    /// The error when a directory with these files is opened, which must not change it.
    fn refused(files: &[(&str, &str)]) -> String {
        let place = tempfile::tempdir().unwrap();
        for (name, content) in files {
            fs::create_dir_all(place.path().join(name).parent().unwrap()).unwrap();
            fs::write(place.path().join(name), content).unwrap();
        }
        let error = open(place.path()).expect_err("it is refused").to_string();
        let message = error.replace(place.path().to_str().unwrap(), "DIR");
        assert!(files.iter().all(|(name, content)| fs::read_to_string(place.path().join(name)).unwrap() == *content));
        message
    }

    #[test]
    fn what_is_not_a_node_is_refused() {
        assert_eq!(
            refused(&[("node.json", r#"{"format": 6, "id": "one"}"#)]),
            "DIR has format 6, but this version of Orrery reads formats 1 to 5: use the version that wrote it"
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
    fn compression_raises_the_format_for_good_or_waits_for_space() {
        let faulty = engine_testing::faulty::FaultyDisk::default();
        let place = Place { disk: AnyDisk::local(faulty.clone()), path: "DIR".into() };
        place.create().unwrap();
        let start = |compression| {
            let description = place.allow(compression, place.raise_format().unwrap()).unwrap();
            (description.allows_compression(), place.read().unwrap().format)
        };
        assert_eq!(start(Compression::None), (false, 4));
        faulty.fail(Some(("write", ErrorKind::NoSpace)));
        assert_eq!(start(Compression::Lz4), (false, 4));
        faulty.fail(None);
        assert_eq!(start(Compression::Lz4), (true, 5));
        assert_eq!(start(Compression::None), (true, 5));
    }

    #[test]
    fn one_process_uses_a_directory() {
        let place = tempfile::tempdir().unwrap();
        let path = place.path().join("a/b");
        let first = open(&path).unwrap();
        assert!(matches!(open(&path), Err(Error::InUse(_))));
        assert_eq!((first.0, content(&path).unwrap()), (1, Content::Node));
        drop(first);
        assert_eq!(open(&path).unwrap().0, 1);
    }

    #[test]
    fn an_interrupted_creation_continues() {
        let place = tempfile::tempdir().unwrap();
        drop(open(place.path()).unwrap());
        fs::rename(place.path().join("node.json"), place.path().join("node.json.new")).unwrap();
        assert_eq!(content(place.path()).unwrap(), Content::Nothing);
        assert_eq!(open(place.path()).unwrap().0, 1);
        assert_eq!(content(place.path()).unwrap(), Content::Node);
    }
}
