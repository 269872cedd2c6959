//! The directory of a plugin's store.
//!
//! ```text
//! plugin1.NAME   empty; says that the engine NAME has written the directory, in format 1
//! lock           locked while the store is open
//! data/          the files of the engine
//! damaged/       the files that were set aside last
//! emptying       empty; is there while files are set aside
//! ```
//!
//! The engine is in a name and not in a content, so no torn write or bad sector can change it. The marker is durable before
//! `data/` exists. A program from before plugins takes `data` for the file of a BitCask, and fails to open it.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::EngineName;
use crate::{Engine, Error};
use engine_base::disk::{self, Disk, ErrorKind, File};
use engine_base::latch::Latch;

/// The marker of any format begins with this.
const MARKER: &str = "plugin";
const FORMAT: &str = "1";
const LOCK: &str = "lock";
const DATA: &str = "data";
const DAMAGED: &str = "damaged";
const EMPTYING: &str = "emptying";

/// The files of a plugin's store: one flat directory, which nothing else uses. Each method has the rules of its namesake in
/// [`Disk`] or [`File`], and a name has no `/`.
pub trait Files {
    /// The sorted names of the files.
    fn list(&self) -> Result<Vec<String>, disk::Error>;
    /// Creates an empty file, unless the file exists. Its name is durable after [`Files::sync_names`].
    fn create(&self, name: &str) -> Result<(), disk::Error>;
    /// Replaces a file at `to`, atomically. Durable after [`Files::sync_names`].
    fn rename(&self, from: &str, to: &str) -> Result<(), disk::Error>;
    /// Durable after [`Files::sync_names`].
    fn remove(&self, name: &str) -> Result<(), disk::Error>;
    /// Makes the names durable, but not the contents of the files.
    fn sync_names(&self) -> Result<(), disk::Error>;
    /// The length of a file in bytes, with the writes that are not durable yet.
    fn len(&self, name: &str) -> Result<u64, disk::Error>;
    /// Fills `buf` from `offset`.
    fn read_at(&self, name: &str, buf: &mut [u8], offset: u64) -> Result<(), disk::Error>;
    /// Like [`Files::read_at`], but reads until two reads agree. Recovery needs that before it takes bytes for torn.
    fn read_steadily(&self, name: &str, buf: &mut [u8], offset: u64) -> Result<(), disk::Error>;
    /// Durable after [`Files::sync`].
    fn write_at(&self, name: &str, data: &[u8], offset: u64) -> Result<(), disk::Error>;
    /// Cuts the file, or extends it with zeros. Durable after [`Files::sync`].
    fn set_len(&self, name: &str, len: u64) -> Result<(), disk::Error>;
    /// Makes the contents and the length of a file durable. A failure may have lost writes, so it never passes for a full disk.
    fn sync(&self, name: &str) -> Result<(), disk::Error>;
    /// A random number for the checksums of a new file, see [`Disk::salt`].
    fn salt(&self) -> u32;
}

/// The engine that has marked the directory with these names.
pub(crate) fn marked_engine(dir: &str, names: &[String]) -> Result<Option<EngineName>, Error> {
    let is_number = |text: &str| !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
    let mut markers = names.iter().filter_map(|name| {
        let (format, engine) = name.strip_prefix(MARKER)?.split_once('.')?;
        Some((name, format, EngineName::new(engine)?)).filter(|_| is_number(format))
    });
    let Some((name, format, engine)) = markers.next() else { return Ok(None) };
    if let Some((other, ..)) = markers.next() {
        return Err(refusal(
            dir,
            format!("it has both {name} and {other}: remove the one that does not name its engine"),
        ));
    }
    if format != FORMAT {
        return Err(refusal(dir, format!("{name} is of a later version of Orrery: use the version that wrote it")));
    }
    Ok(Some(engine))
}

/// Not [`Error::Corrupt`], because a node would set such a store aside.
fn refusal(dir: &str, reason: String) -> Error {
    disk::Error::new("open", dir, ErrorKind::Other(reason)).into()
}

/// A full disk promises that nothing has changed. A sync that finds no space has dropped what was written before.
fn fatal(mut error: disk::Error) -> disk::Error {
    if error.kind == ErrorKind::NoSpace {
        error.kind = ErrorKind::Other(error.kind.to_string());
    }
    error
}

fn join(dir: &str, name: &str) -> String {
    if dir.is_empty() { name.to_owned() } else { format!("{dir}/{name}") }
}

pub(super) struct Directory<D: Disk> {
    disk: D,
    dir: String,
    /// The directory of the engine's files.
    data: String,
    /// The files that the engine has used, by their names.
    open: Latch<BTreeMap<String, Arc<D::File>>>,
    /// The last field, so that the store stays locked until its files are closed.
    _lock: D::Lock,
}

impl<D: Disk> Directory<D> {
    /// Locks a directory, and creates and marks it if it is new.
    pub fn enter(disk: D, dir: &str, engine: EngineName) -> Result<Self, Error> {
        disk.create_dir(dir)?;
        let lock = disk.lock(&join(dir, LOCK))?;
        match Engine::of(&disk, dir)? {
            None => drop(disk.open(&join(dir, &format!("{MARKER}{FORMAT}.{engine}")))?),
            Some(found) if found == Engine::Plugin(engine) => {}
            Some(found) => return Err(refusal(dir, format!("it has a store of the engine {found}, not of {engine}"))),
        }
        // Also if the marker was there: the process that created it may have ended before its sync.
        disk.sync_dir(dir)?;
        let data = join(dir, DATA);
        disk.create_dir(&data)?;
        let mut child = data.as_str();
        while !child.is_empty() {
            child = disk::parent(child);
            disk.sync_dir(child)?;
        }
        let directory = Self { disk, dir: dir.to_owned(), data, open: Latch::default(), _lock: lock };
        if directory.disk.exists(&join(dir, EMPTYING))? {
            directory.finish_emptying()?;
        }
        Ok(directory)
    }

    pub fn disk(&self) -> &D {
        &self.disk
    }

    /// Moves all files of the engine away. After a crash, the engine finds all of them or none.
    pub fn set_aside(&self) -> Result<(), disk::Error> {
        if self.list()?.is_empty() {
            return Ok(());
        }
        let damaged = join(&self.dir, DAMAGED);
        self.disk.create_dir(&damaged)?;
        for name in self.disk.list(&damaged)? {
            self.disk.remove(&join(&damaged, &name))?;
        }
        self.disk.open(&join(&self.dir, EMPTYING))?;
        self.finish_emptying()
    }

    fn finish_emptying(&self) -> Result<(), disk::Error> {
        let damaged = join(&self.dir, DAMAGED);
        self.disk.create_dir(&damaged)?;
        self.disk.sync_dir(&self.dir)?;
        for name in self.list()? {
            self.disk.rename(&join(&self.data, &name), &join(&damaged, &name))?;
        }
        self.disk.sync_dir(&damaged)?;
        self.sync_names()?;
        self.disk.remove(&join(&self.dir, EMPTYING))?;
        self.disk.sync_dir(&self.dir)
    }

    /// An engine knows only the names of its files. This gives damage its whole path, unless the disk has found it and
    /// named the path already.
    pub fn locate(&self, error: Error) -> Error {
        match error {
            Error::Corrupt { path, offset, reason } if !path.contains('/') => {
                Error::Corrupt { path: join(&self.data, &path), offset, reason }
            }
            error => error,
        }
    }

    fn path(&self, name: &str) -> Result<String, disk::Error> {
        let path = join(&self.data, name);
        if matches!(name, "" | "." | "..") || name.contains('/') {
            return Err(disk::Error::new("use", path, ErrorKind::Other("not the plain name of a file".to_owned())));
        }
        Ok(path)
    }

    /// Fails if the file is missing, so that a lost file never passes for an empty one.
    fn file(&self, name: &str) -> Result<Arc<D::File>, disk::Error> {
        if let Some(file) = self.open.read().get(name) {
            return Ok(Arc::clone(file));
        }
        let path = self.path(name)?;
        if !self.disk.exists(&path)? {
            return Err(disk::Error::new("open", path, ErrorKind::NotFound));
        }
        self.open_file(name)
    }

    fn open_file(&self, name: &str) -> Result<Arc<D::File>, disk::Error> {
        let file = Arc::new(self.disk.open(&self.path(name)?)?);
        Ok(Arc::clone(self.open.write().entry(name.to_owned()).or_insert(file)))
    }
}

impl<D: Disk> Files for Directory<D> {
    fn list(&self) -> Result<Vec<String>, disk::Error> {
        self.disk.list(&self.data)
    }

    fn create(&self, name: &str) -> Result<(), disk::Error> {
        self.open_file(name).map(drop)
    }

    fn rename(&self, from: &str, to: &str) -> Result<(), disk::Error> {
        self.disk.rename(&self.path(from)?, &self.path(to)?)?;
        self.open.write().retain(|name, _| name != from && name != to);
        Ok(())
    }

    fn remove(&self, name: &str) -> Result<(), disk::Error> {
        self.open.write().remove(name);
        self.disk.remove(&self.path(name)?)
    }

    fn sync_names(&self) -> Result<(), disk::Error> {
        self.disk.sync_dir(&self.data).map_err(fatal)
    }

    fn len(&self, name: &str) -> Result<u64, disk::Error> {
        self.file(name)?.len()
    }

    fn read_at(&self, name: &str, buf: &mut [u8], offset: u64) -> Result<(), disk::Error> {
        self.file(name)?.read_at(buf, offset)
    }

    fn read_steadily(&self, name: &str, buf: &mut [u8], offset: u64) -> Result<(), disk::Error> {
        disk::read_steadily(&*self.file(name)?, buf, offset)
    }

    fn write_at(&self, name: &str, data: &[u8], offset: u64) -> Result<(), disk::Error> {
        self.file(name)?.write_at(data, offset)
    }

    fn set_len(&self, name: &str, len: u64) -> Result<(), disk::Error> {
        self.file(name)?.set_len(len)
    }

    fn sync(&self, name: &str) -> Result<(), disk::Error> {
        self.file(name)?.sync().map_err(fatal)
    }

    fn salt(&self) -> u32 {
        self.disk.salt()
    }
}
