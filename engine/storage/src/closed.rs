//! The marker that a clean shutdown leaves in a directory: an empty file whose name is `closed.` and a label.
//!
//! A directory without its main file looks like one whose creation a crash has interrupted, and would become a new, empty
//! store. So a store that is closed leaves `closed.btree`, `closed.lsm` or `closed.bitcask`. The length of its log is
//! not in the marker, because an interrupted copy can lose the marker too. Each engine keeps that in a file that it needs.
//!
//! The name says everything, so a marker cannot be torn, and can be read without a key. What it says remains true while the
//! files are in use again. So it stays until they are replaced.

use crate::{Engine, Error};
use engine_base::disk::{self, Disk, ErrorKind};

const PREFIX: &str = "closed.";

/// The label of the marker with this file name. `None` for other files.
pub fn label(name: &str) -> Option<&str> {
    name.strip_prefix(PREFIX)
}

/// The labels of a directory's markers. There are two if a crash has interrupted [`mark`].
pub fn labels(disk: &impl Disk, dir: &str) -> Result<Vec<String>, disk::Error> {
    Ok(disk.list(dir)?.iter().filter_map(|name| label(name)).map(str::to_owned).collect())
}

/// Replaces the marker, durably. A full disk keeps the old one, so that it does not prevent a shutdown.
pub fn mark(disk: &impl Disk, dir: &str, label: &str) -> Result<(), disk::Error> {
    let mut old = labels(disk, dir)?;
    if old == [label] {
        return Ok(());
    }
    match disk.open(&path(dir, label)) {
        Err(error) if error.kind == ErrorKind::NoSpace => return Ok(()),
        created => drop(created?),
    }
    old.retain(|old| old != label);
    remove(disk, dir, &old)
}

/// Removes the marker, durably. To be called before the files are replaced.
pub fn unmark(disk: &impl Disk, dir: &str) -> Result<(), disk::Error> {
    let old = labels(disk, dir)?;
    if old.is_empty() { Ok(()) } else { remove(disk, dir, &old) }
}

fn remove(disk: &impl Disk, dir: &str, labels: &[String]) -> Result<(), disk::Error> {
    labels.iter().try_for_each(|label| disk.remove(&path(dir, label)))?;
    disk.sync_dir(dir)
}

fn path(dir: &str, label: &str) -> String {
    if dir.is_empty() { format!("{PREFIX}{label}") } else { format!("{dir}/{PREFIX}{label}") }
}

/// The engine that has closed a store in the directory with these files.
pub(crate) fn engine(names: &[String]) -> Option<Engine> {
    names.iter().filter_map(|name| Engine::named(label(name)?)).find(|engine| Engine::BUILT_IN.contains(engine))
}

/// Fails if a store was closed in the directory. To be called before a store is created because its file is `missing`.
pub(crate) fn require_new(disk: &impl Disk, dir: &str, missing: &str) -> Result<(), Error> {
    let Some(engine) = engine(&disk.list(dir)?) else { return Ok(()) };
    let reason = format!("the file is missing, but the engine {engine} has closed a store here{REMEDY}");
    Err(Error::Corrupt { path: missing.to_owned(), offset: 0, reason })
}

/// The end of an error about a missing or shortened file.
pub(crate) const REMEDY: &str = "; copy the directory again, or restore a backup";
