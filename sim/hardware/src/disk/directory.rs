//! The names on a disk: what a process sees, what is durable, and the changes in between.
//!
//! All names are full paths in one map. A directory has an entry of its own, and is never removed. Each creation,
//! rename and removal is a change that becomes durable with the next sync of its directory. A power loss keeps or loses
//! each unsynced change on its own. The surviving ones are applied in order, if they still make sense: a rename or a
//! removal must find the same file as before, and a new file needs its directory.
//!
//! Renames are atomic. A rename between two directories becomes durable when either of them is synced, together with
//! all earlier changes in both. Journalling file systems behave like this.

use super::contents::Contents;
use super::decisions::{Draws, Topic};
use super::images::SavedImage;
use engine_base::disk::ErrorKind;
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;

/// In bytes.
const MAX_NAME_LEN: usize = 255;

/// A file, whatever its name is. Open handles keep it alive after its last name is gone.
pub(super) type FileRef = Rc<RefCell<Contents>>;

#[derive(Clone, Debug)]
enum Entry {
    Directory,
    File(FileRef),
}

/// A change of names that is not durable yet.
#[derive(Debug)]
enum Change {
    Create { path: String, entry: Entry },
    Rename { from: String, to: String, file: FileRef },
    Remove { path: String, file: FileRef },
}

impl Change {
    /// The path that the change is about. For a rename, this is the old one.
    fn path(&self) -> &str {
        match self {
            Self::Create { path, .. } | Self::Remove { path, .. } | Self::Rename { from: path, .. } => path,
        }
    }

    /// Whether the change affects an entry of this directory.
    fn concerns(&self, dir: &str) -> bool {
        match self {
            Self::Create { path, .. } | Self::Remove { path, .. } => is_in(path, dir),
            Self::Rename { from, to, .. } => is_in(from, dir) || is_in(to, dir),
        }
    }
}

#[derive(Debug)]
pub(super) struct Directory {
    /// The size of a sector in bytes, for new files.
    sector: usize,
    /// What a process sees.
    current: BTreeMap<String, Entry>,
    durable: BTreeMap<String, Entry>,
    /// The changes that lead from `durable` to `current`.
    journal: Vec<Change>,
}

impl Directory {
    pub(super) fn new(sector: usize) -> Self {
        Self { sector, current: BTreeMap::new(), durable: BTreeMap::new(), journal: Vec::new() }
    }

    /// Creates the names and files of an image. All of them are durable.
    pub(super) fn restored(sector: usize, image: SavedImage) -> Self {
        let entry = |file| match file {
            None => Entry::Directory,
            Some(image) => Entry::File(Rc::new(RefCell::new(Contents::from_image(sector, image)))),
        };
        let current: BTreeMap<String, Entry> =
            image.entries.into_iter().map(|(path, file)| (path, entry(file))).collect();
        Self { sector, durable: current.clone(), current, journal: Vec::new() }
    }

    /// Copies everything that is durable.
    pub(super) fn save(&self) -> SavedImage {
        let entry = |entry: &Entry| match entry {
            Entry::Directory => None,
            Entry::File(file) => Some(file.borrow().image()),
        };
        let entries = reachable(&self.durable).iter().map(|(path, held)| (path.clone(), entry(held))).collect();
        SavedImage { entries }
    }

    /// Opens a file, and creates it if it does not exist and `has_room` is true. Returns whether it was created.
    pub(super) fn open(&mut self, path: &str, has_room: bool) -> Result<(FileRef, bool), ErrorKind> {
        check_path(path)?;
        match self.current.get(path) {
            Some(Entry::File(file)) => return Ok((Rc::clone(file), false)),
            Some(Entry::Directory) => return Err(is_a_directory()),
            None => {}
        }
        self.check_place(path)?;
        if !has_room {
            return Err(ErrorKind::NoSpace);
        }
        let file = Rc::new(RefCell::new(Contents::new(self.sector)));
        self.create(path, Entry::File(Rc::clone(&file)));
        Ok((file, true))
    }

    pub(super) fn exists(&self, path: &str) -> Result<bool, ErrorKind> {
        if path.is_empty() {
            return Ok(true);
        }
        check_path(path)?;
        if self.current.contains_key(path) {
            return Ok(true);
        }
        match self.check_place(path) {
            Ok(()) | Err(ErrorKind::NotFound) => Ok(false),
            Err(kind) if kind == not_a_directory() => Ok(false),
            Err(kind) => Err(kind),
        }
    }

    /// Renames a file. Returns the file that it replaces.
    pub(super) fn rename(&mut self, from: &str, to: &str) -> Result<Option<FileRef>, ErrorKind> {
        check_path(to)?;
        let file = self.file(from)?;
        match self.current.get(to) {
            Some(Entry::Directory) => return Err(is_a_directory()),
            Some(Entry::File(_)) => {}
            None => self.check_place(to)?,
        }
        if from == to {
            return Ok(None);
        }
        self.current.remove(from);
        let replaced = self.current.insert(to.to_owned(), Entry::File(Rc::clone(&file)));
        self.journal.push(Change::Rename { from: from.to_owned(), to: to.to_owned(), file });
        Ok(replaced.and_then(|entry| match entry {
            Entry::File(file) => Some(file),
            Entry::Directory => None,
        }))
    }

    pub(super) fn remove(&mut self, path: &str) -> Result<FileRef, ErrorKind> {
        let file = self.file(path)?;
        self.current.remove(path);
        self.journal.push(Change::Remove { path: path.to_owned(), file: Rc::clone(&file) });
        Ok(file)
    }

    pub(super) fn list(&self, dir: &str) -> Result<Vec<String>, ErrorKind> {
        self.check_directory(dir)?;
        let prefix = if dir.is_empty() { String::new() } else { format!("{dir}/") };
        // Paths below a directory are next to each other in the map.
        let below = self.current.range(prefix.clone()..).map_while(|(path, _)| path.strip_prefix(&prefix));
        Ok(below.filter(|name| !name.contains('/')).map(str::to_owned).collect())
    }

    pub(super) fn create_dir(&mut self, dir: &str) -> Result<(), ErrorKind> {
        if dir.is_empty() {
            return Ok(());
        }
        check_path(dir)?;
        check_text(dir)?;
        // All missing parents are created too.
        let ends = dir.match_indices('/').map(|(end, _)| end).chain([dir.len()]);
        for path in ends.map(|end| &dir[..end]) {
            match self.current.get(path) {
                None => {
                    self.check_place(path)?;
                    self.create(path, Entry::Directory);
                }
                Some(Entry::Directory) => {}
                Some(Entry::File(_)) => return Err(not_a_directory()),
            }
        }
        Ok(())
    }

    /// Makes the entries of a directory durable.
    pub(super) fn sync(&mut self, dir: &str) -> Result<(), ErrorKind> {
        self.check_directory(dir)?;
        // A rename between two directories also makes the other one durable, and so on.
        let mut dirs = vec![dir.to_owned()];
        let mut next = 0;
        while next < dirs.len() {
            for change in &self.journal {
                if let Change::Rename { from, to, .. } = change
                    && change.concerns(&dirs[next])
                {
                    for side in [parent(from), parent(to)] {
                        if !dirs.iter().any(|dir| dir == side) {
                            dirs.push(side.to_owned());
                        }
                    }
                }
            }
            next += 1;
        }
        for change in self.journal.extract_if(.., |change| dirs.iter().any(|dir| change.concerns(dir))) {
            // Each change is applied after all earlier ones in its directories, so it finds what it needs.
            assert!(apply(&mut self.durable, change), "everything before it in its directories is durable");
        }
        Ok(())
    }

    /// Whether no change of this name waits for a sync.
    pub(super) fn is_synced(&self, name: &str) -> bool {
        self.journal.iter().all(|change| match change {
            Change::Create { path, .. } | Change::Remove { path, .. } => path != name,
            Change::Rename { from, to, .. } => from != name && to != name,
        })
    }

    /// Chooses which unsynced changes survive, each with a probability of `keep_ppm` in a million. `ordinal` is the
    /// sequence number of the power loss. Returns how many entries and changes are lost. Afterwards,
    /// [`Directory::files`] returns the surviving files.
    pub(super) fn power_loss(&mut self, draws: Draws, ordinal: u64, keep_ppm: u32) -> u64 {
        let mut lost = 0;
        // By path: the number of its changes so far. This names the random choices, so changes of other paths leave
        // them unchanged.
        let mut seen: BTreeMap<String, u64> = BTreeMap::new();
        for change in std::mem::take(&mut self.journal) {
            let nth = seen.entry(change.path().to_owned()).or_default();
            let survives = draws.of(Topic::NameLoss, ordinal, change.path()).chance(Topic::Name, *nth, keep_ppm);
            *nth += 1;
            if !survives || !apply(&mut self.durable, change) {
                lost += 1;
            }
        }
        // If a directory is lost, everything in it is lost too.
        self.current = reachable(&self.durable);
        lost += (self.durable.len() - self.current.len()) as u64;
        self.durable.clone_from(&self.current);
        lost
    }

    /// All files with their paths, in the order of the paths.
    pub(super) fn files(&self) -> impl Iterator<Item = (&str, &FileRef)> {
        self.current.iter().filter_map(|(path, entry)| match entry {
            Entry::File(file) => Some((path.as_str(), file)),
            Entry::Directory => None,
        })
    }

    pub(super) fn get(&self, path: &str) -> Option<FileRef> {
        self.file(path).ok()
    }

    fn create(&mut self, path: &str, entry: Entry) {
        self.current.insert(path.to_owned(), entry.clone());
        self.journal.push(Change::Create { path: path.to_owned(), entry });
    }

    fn file(&self, path: &str) -> Result<FileRef, ErrorKind> {
        check_path(path)?;
        match self.current.get(path) {
            Some(Entry::File(file)) => Ok(Rc::clone(file)),
            Some(Entry::Directory) => Err(is_a_directory()),
            None => Err(self.absence(path)),
        }
    }

    fn check_directory(&self, dir: &str) -> Result<(), ErrorKind> {
        if dir.is_empty() {
            return Ok(());
        }
        check_path(dir)?;
        match self.current.get(dir) {
            Some(Entry::Directory) => Ok(()),
            Some(Entry::File(_)) => Err(not_a_directory()),
            None => Err(self.absence(dir)),
        }
    }

    /// Why there is nothing at this path.
    fn absence(&self, path: &str) -> ErrorKind {
        self.check_place(path).err().unwrap_or(ErrorKind::NotFound)
    }

    /// Checks whether something could be created at a path that does not exist. The first wrong name on the way
    /// determines the error, as in an operating system, which follows the path from its start.
    fn check_place(&self, path: &str) -> Result<(), ErrorKind> {
        check_text(path)?;
        let mut start = 0;
        for (end, _) in path.match_indices('/') {
            check_name(&path[start..end])?;
            match self.current.get(&path[..end]) {
                Some(Entry::Directory) => start = end + 1,
                Some(Entry::File(_)) => return Err(not_a_directory()),
                None => return Err(ErrorKind::NotFound),
            }
        }
        check_name(&path[start..])
    }
}

/// Applies a change. Returns false if it does not make sense any more.
fn apply(durable: &mut BTreeMap<String, Entry>, change: Change) -> bool {
    // The same path can hold another file now. A change is about a file, and not about its name.
    let holds = |durable: &BTreeMap<String, Entry>, path: &str, file: &FileRef| matches!(durable.get(path), Some(Entry::File(held)) if Rc::ptr_eq(held, file));
    match change {
        Change::Create { path, entry } => {
            durable.insert(path, entry);
        }
        Change::Rename { from, to, file } => {
            if !holds(durable, &from, &file) {
                return false;
            }
            durable.remove(&from);
            durable.insert(to, Entry::File(file));
        }
        Change::Remove { path, file } => {
            if !holds(durable, &path, &file) {
                return false;
            }
            durable.remove(&path);
        }
    }
    true
}

pub(super) fn parent(path: &str) -> &str {
    path.rsplit_once('/').map_or("", |(parent, _)| parent)
}

/// Nobody syncs the names of temporary files, so each sync meets thousands of them. Most differ in the byte that is tested first.
fn is_in(path: &str, dir: &str) -> bool {
    if dir.is_empty() {
        return !path.contains('/');
    }
    path.as_bytes().get(dir.len()) == Some(&b'/') && parent(path) == dir
}

/// The entries whose directories exist. The contents of a lost directory are lost, even if they were synced.
fn reachable(durable: &BTreeMap<String, Entry>) -> BTreeMap<String, Entry> {
    let mut reached: BTreeMap<String, Entry> = BTreeMap::new();
    // In the order of paths, a directory comes before its contents.
    for (path, entry) in durable {
        let parent = parent(path);
        if parent.is_empty() || matches!(reached.get(parent), Some(Entry::Directory)) {
            reached.insert(path.clone(), entry.clone());
        }
    }
    reached
}

fn check_path(path: &str) -> Result<(), ErrorKind> {
    if path.as_bytes().split(|&byte| byte == b'/').any(|name| matches!(name, b"" | b"." | b"..")) {
        return Err(ErrorKind::Other("not a relative path of plain names".to_owned()));
    }
    Ok(())
}

/// Rejects paths that cannot be passed to an operating system.
fn check_text(path: &str) -> Result<(), ErrorKind> {
    if path.contains('\0') { Err(ErrorKind::Other("a path with a zero byte".to_owned())) } else { Ok(()) }
}

fn check_name(name: &str) -> Result<(), ErrorKind> {
    if name.len() > MAX_NAME_LEN { Err(ErrorKind::Other("file name too long".to_owned())) } else { Ok(()) }
}

fn is_a_directory() -> ErrorKind {
    ErrorKind::Other("is a directory".to_owned())
}

fn not_a_directory() -> ErrorKind {
    ErrorKind::Other("not a directory".to_owned())
}
