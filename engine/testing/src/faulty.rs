//! A disk for tests. It can fail at any operation, run full, and lose any subset of the unsynced changes with the
//! power.
//!
//! A write is lost or kept by sectors, a change of length as a whole, and changes of names one by one. What survives is
//! applied, in order, to what was durable.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use engine_base::disk::{Disk, Error, ErrorKind, File, parent};
use engine_base::mix::{GAMMA, splitmix64};

const SECTOR: usize = 512;

/// `SplitMix64` (Steele, Lea and Flood, 2014).
pub struct Random(pub u64);

impl Random {
    #[expect(clippy::should_implement_trait, reason = "there is always a next number")]
    pub fn next(&mut self) -> u64 {
        let next = splitmix64(self.0);
        self.0 = self.0.wrapping_add(GAMMA);
        next
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fault {
    /// The operation fails. A sync has no effect then; any other operation may have taken effect. Later operations
    /// work.
    Error,
    /// Like `Error`, but a sync marks the unwritten pages clean, as Linux does.
    ErrorThatDropsPages,
    /// The power fails. Nothing works until a restart.
    PowerLoss,
}

#[derive(Clone, Default)]
pub struct FaultyDisk(Rc<RefCell<State>>);

#[derive(Clone, Default)]
struct State {
    names: BTreeMap<String, Entry>,
    /// The names as of the last syncs of their directories.
    durable_names: BTreeMap<String, Entry>,
    /// Changes of names that are not durable yet, in order.
    changes: Vec<Change>,
    files: Vec<Contents>,
    locks: BTreeSet<String>,
    /// Operations since the last restart.
    operations: usize,
    fault: Option<(usize, Fault)>,
    /// The name of the operation that the fault has hit.
    hit: Option<&'static str>,
    /// All operations of this name fail from now on, with this error.
    failing: Option<(&'static str, ErrorKind)>,
    /// How many bytes the files may still grow by; `None` is no limit.
    space: Option<usize>,
    powerless: bool,
    counts: Counts,
    read_ahead: Vec<std::ops::Range<u64>>,
}

/// The number of writes and syncs of files.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Counts {
    pub writes: usize,
    pub syncs: usize,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Entry {
    Directory,
    File(usize),
}

#[derive(Clone)]
enum Change {
    Create(String, Entry),
    Rename(String, String, Entry),
    Remove(String, Entry),
}

#[derive(Clone, Default)]
struct Contents {
    current: Vec<u8>,
    durable: Vec<u8>,
    /// Changes since the last sync, in order.
    pieces: Vec<Piece>,
}

#[derive(Clone)]
enum Piece {
    Write(usize, Vec<u8>),
    SetLen(usize),
}

impl Piece {
    fn apply(&self, bytes: &mut Vec<u8>) {
        match self {
            Self::Write(offset, data) => {
                let end = offset + data.len();
                if bytes.len() < end {
                    bytes.resize(end, 0);
                }
                bytes[*offset..end].copy_from_slice(data);
            }
            Self::SetLen(len) => bytes.resize(*len, 0),
        }
    }
}

impl Change {
    fn path(&self) -> &str {
        let (Self::Create(path, _) | Self::Rename(path, ..) | Self::Remove(path, _)) = self;
        path
    }

    /// Applies the change. A rename or removal does nothing if the file is not there, because an earlier change was
    /// lost.
    fn apply(&self, names: &mut BTreeMap<String, Entry>) {
        match self {
            Self::Create(path, entry) => _ = names.insert(path.clone(), *entry),
            Self::Rename(from, to, entry) if names.get(from) == Some(entry) => {
                names.remove(from);
                names.insert(to.clone(), *entry);
            }
            Self::Remove(path, entry) if names.get(path) == Some(entry) => _ = names.remove(path),
            Self::Rename(..) | Self::Remove(..) => {}
        }
    }
}

impl FaultyDisk {
    /// Sets a fault for one operation, by its number since the last restart.
    pub fn fault_at(&self, operation: usize, fault: Fault) {
        self.0.borrow_mut().fault = Some((operation, fault));
    }

    /// Another disk in the same state.
    #[must_use]
    pub fn fork(&self) -> Self {
        Self(Rc::new(RefCell::new(self.0.borrow().clone())))
    }

    /// The ranges of bytes that were to be read ahead since the last call.
    pub fn take_read_ahead(&self) -> Vec<std::ops::Range<u64>> {
        std::mem::take(&mut self.0.borrow_mut().read_ahead)
    }

    /// Cancels the fault.
    pub fn disarm(&self) {
        self.0.borrow_mut().fault = None;
    }

    /// The name of the operation that the fault has hit, if it has.
    pub fn hit(&self) -> Option<&'static str> {
        self.0.borrow().hit
    }

    /// Makes all operations of a name fail from now on. A failed sync then marks the unwritten pages clean, as Linux
    /// does: they can still be read, but no later sync writes them.
    pub fn fail(&self, failing: Option<(&'static str, ErrorKind)>) {
        self.0.borrow_mut().failing = failing;
    }

    /// Lets the files grow by this many bytes in total, until the next restart. The write that exceeds it is cut short.
    pub fn limit_space(&self, bytes: usize) {
        self.0.borrow_mut().space = Some(bytes);
    }

    pub fn counts(&self) -> Counts {
        self.0.borrow().counts
    }

    /// Replaces a file's contents, durably.
    pub fn put(&self, path: &str, bytes: &[u8]) {
        let mut state = self.0.borrow_mut();
        for (end, _) in path.match_indices('/') {
            state.durable_names.insert(path[..end].to_owned(), Entry::Directory);
            state.names.insert(path[..end].to_owned(), Entry::Directory);
        }
        let entry = Entry::File(state.files.len());
        let contents = Contents { current: bytes.to_vec(), durable: bytes.to_vec(), pieces: Vec::new() };
        state.files.push(contents);
        state.durable_names.insert(path.to_owned(), entry);
        state.names.insert(path.to_owned(), entry);
    }

    /// The contents that a reader of the file sees. `None` if there is no such file.
    pub fn bytes(&self, path: &str) -> Option<Vec<u8>> {
        let state = self.0.borrow();
        let Entry::File(file) = *state.names.get(path)? else { return None };
        Some(state.files[file].current.clone())
    }

    /// The number of operations since the last restart.
    pub fn operations(&self) -> usize {
        self.0.borrow().operations
    }

    pub fn is_powerless(&self) -> bool {
        self.0.borrow().powerless
    }

    /// Restarts after a power failure that keeps a random subset of the unsynced changes.
    pub fn lose_power(&self, random: &mut Random) {
        // Sometimes everything survives, sometimes nothing, sometimes half, little or most.
        let keep_of_8 = [0, 8, 4, 1, 7][(random.next() % 5) as usize];
        self.crash(|| random.next() % 8 < keep_of_8);
    }

    /// Restarts after a power failure. Asks `keeps` about each unsynced change: first names, then sectors and lengths.
    pub fn crash(&self, mut keeps: impl FnMut() -> bool) {
        let state = &mut *self.0.borrow_mut();
        for change in std::mem::take(&mut state.changes) {
            if keeps() {
                change.apply(&mut state.durable_names);
            }
        }
        let names = &mut state.durable_names;
        let all = names.clone();
        // A file cannot survive without the directories above it.
        names.retain(|path, _| path.match_indices('/').all(|(end, _)| all.contains_key(&path[..end])));
        state.names.clone_from(names);
        for file in &mut state.files {
            for piece in std::mem::take(&mut file.pieces) {
                if keeps() {
                    piece.apply(&mut file.durable);
                }
            }
            file.current.clone_from(&file.durable);
        }
        Self::restart(state);
    }

    /// Restarts only the process: all changes are still there, and the unsynced ones are still not durable.
    pub fn restart_process(&self) {
        Self::restart(&mut self.0.borrow_mut());
    }

    fn restart(state: &mut State) {
        state.locks.clear();
        (state.operations, state.fault, state.hit, state.powerless) = (0, None, None, false);
        (state.failing, state.space) = (None, None);
    }

    /// Runs one operation, or makes it fail. A failed operation has no effect if it is a `sync`.
    fn operate<T>(
        &self,
        operation: &'static str,
        path: &str,
        sync: bool,
        act: impl FnOnce(&mut State) -> Result<T, ErrorKind>,
    ) -> Result<T, Error> {
        let state = &mut *self.0.borrow_mut();
        let error = |kind| Error::new(operation, path, kind);
        if state.powerless {
            return Err(error(ErrorKind::PowerLoss));
        }
        state.operations += 1;
        if let Some((_, kind)) = state.failing.clone().filter(|&(failing, _)| failing == operation) {
            return Err(error(kind));
        }
        match state.fault {
            Some((at, fault)) if at + 1 == state.operations => {
                state.hit = Some(operation);
                if !sync {
                    // The operation may have taken effect as a whole or in part. Applying it all covers this: a crash
                    // then loses any subset of what is not synced.
                    act(state).map_err(error)?;
                }
                if fault != Fault::PowerLoss {
                    return Err(error(ErrorKind::Io));
                }
                state.powerless = true;
                Err(error(ErrorKind::PowerLoss))
            }
            _ => act(state).map_err(error),
        }
    }
}

impl State {
    /// Takes space to grow a file to `len`, and returns the length that it can reach.
    fn take_space(&mut self, file: usize, len: usize) -> usize {
        let old = self.files[file].current.len();
        let Some(space) = &mut self.space else { return len };
        let grows = len.saturating_sub(old).min(*space);
        *space -= grows;
        len.min(old + grows)
    }

    /// Gives back what a file took.
    fn give_space(&mut self, bytes: usize) {
        if let Some(space) = &mut self.space {
            *space += bytes;
        }
    }

    fn change(&mut self, change: Change) {
        change.apply(&mut self.names);
        self.changes.push(change);
    }

    fn has_directory(&self, dir: &str) -> Result<(), ErrorKind> {
        let found = dir.is_empty() || self.names.get(dir) == Some(&Entry::Directory);
        if found { Ok(()) } else { Err(ErrorKind::NotFound) }
    }

    fn file(&self, path: &str) -> Result<Entry, ErrorKind> {
        self.names.get(path).copied().filter(|entry| *entry != Entry::Directory).ok_or(ErrorKind::NotFound)
    }
}

impl Disk for FaultyDisk {
    type File = FaultyFile;
    type Lock = FaultyLock;

    fn open(&self, path: &str) -> Result<FaultyFile, Error> {
        let file = self.operate("open", path, false, |state| {
            if let Ok(Entry::File(file)) = state.file(path) {
                return Ok(file);
            }
            state.has_directory(parent(path))?;
            let file = state.files.len();
            state.files.push(Contents::default());
            state.change(Change::Create(path.to_owned(), Entry::File(file)));
            Ok(file)
        })?;
        Ok(FaultyFile { disk: self.clone(), path: path.to_owned(), file })
    }

    fn exists(&self, path: &str) -> Result<bool, Error> {
        self.operate("look for", path, false, |state| Ok(state.names.contains_key(path)))
    }

    fn rename(&self, from: &str, to: &str) -> Result<(), Error> {
        assert_eq!(parent(from), parent(to), "renames stay in their directory");
        self.operate("rename", from, false, |state| {
            let file = state.file(from)?;
            state.change(Change::Rename(from.to_owned(), to.to_owned(), file));
            Ok(())
        })
    }

    fn remove(&self, path: &str) -> Result<(), Error> {
        self.operate("remove", path, false, |state| {
            let entry = state.file(path)?;
            if let Entry::File(file) = entry {
                state.give_space(state.files[file].current.len());
            }
            state.change(Change::Remove(path.to_owned(), entry));
            Ok(())
        })
    }

    fn list(&self, dir: &str) -> Result<Vec<String>, Error> {
        self.operate("list", dir, false, |state| {
            let inside = state.names.keys().filter(|path| parent(path) == dir);
            Ok(inside.map(|path| path[dir.len()..].trim_start_matches('/').to_owned()).collect())
        })
    }

    fn create_dir(&self, dir: &str) -> Result<(), Error> {
        self.operate("create directory", dir, false, |state| {
            for end in dir.match_indices('/').map(|(end, _)| end).chain([dir.len()]) {
                if state.has_directory(&dir[..end]).is_err() {
                    state.change(Change::Create(dir[..end].to_owned(), Entry::Directory));
                }
            }
            Ok(())
        })
    }

    fn sync_dir(&self, dir: &str) -> Result<(), Error> {
        self.operate("sync directory", dir, true, |state| {
            state.has_directory(dir)?;
            for change in std::mem::take(&mut state.changes) {
                if parent(change.path()) == dir {
                    change.apply(&mut state.durable_names);
                } else {
                    state.changes.push(change);
                }
            }
            Ok(())
        })
    }

    fn free_space(&self) -> Result<Option<u64>, Error> {
        Ok(self.0.borrow().space.map(|space| space as u64))
    }

    fn lock(&self, path: &str) -> Result<FaultyLock, Error> {
        let free = self.operate("lock", path, false, |state| Ok(state.locks.insert(path.to_owned())))?;
        if free {
            Ok(FaultyLock(self.clone(), path.to_owned()))
        } else {
            Err(Error::new("lock", path, ErrorKind::Locked))
        }
    }
}

pub struct FaultyFile {
    disk: FaultyDisk,
    path: String,
    file: usize,
}

impl FaultyFile {
    fn operate<T>(
        &self,
        operation: &'static str,
        sync: bool,
        act: impl FnOnce(&mut Contents) -> Result<T, ErrorKind>,
    ) -> Result<T, Error> {
        self.disk.operate(operation, &self.path, sync, |state| act(&mut state.files[self.file]))
    }
}

impl File for FaultyFile {
    fn read_at(&self, buf: &mut [u8], offset: u64) -> Result<(), Error> {
        self.operate("read", false, |contents| {
            let offset = offset as usize;
            let bytes = contents.current.get(offset..offset + buf.len()).ok_or(ErrorKind::UnexpectedEof)?;
            buf.copy_from_slice(bytes);
            Ok(())
        })
    }

    fn write_at(&self, data: &[u8], offset: u64) -> Result<(), Error> {
        self.disk.operate("write", &self.path, false, |state| {
            state.counts.writes += 1;
            let fits = state.take_space(self.file, offset as usize + data.len());
            let (mut offset, mut rest) = (offset as usize, data);
            // If there is too little space, only the first part is written.
            let missing = offset + data.len() - fits;
            rest = &rest[..data.len().saturating_sub(missing)];
            let contents = &mut state.files[self.file];
            while !rest.is_empty() {
                let (sector, later) = rest.split_at(rest.len().min(SECTOR - offset % SECTOR));
                let piece = Piece::Write(offset, sector.to_vec());
                piece.apply(&mut contents.current);
                contents.pieces.push(piece);
                (offset, rest) = (offset + sector.len(), later);
            }
            if missing == 0 { Ok(()) } else { Err(ErrorKind::NoSpace) }
        })
    }

    fn read_ahead(&self, offset: u64, len: u64) {
        self.disk.0.borrow_mut().read_ahead.push(offset..offset + len);
    }

    fn len(&self) -> Result<u64, Error> {
        self.operate("length of", false, |contents| Ok(contents.current.len() as u64))
    }

    fn set_len(&self, len: u64) -> Result<(), Error> {
        self.disk.operate("set length of", &self.path, false, |state| {
            state.give_space(state.files[self.file].current.len().saturating_sub(len as usize));
            let contents = &mut state.files[self.file];
            let piece = Piece::SetLen(len as usize);
            piece.apply(&mut contents.current);
            contents.pieces.push(piece);
            Ok(())
        })
    }

    fn sync(&self) -> Result<(), Error> {
        self.disk.0.borrow_mut().counts.syncs += 1;
        let synced = self.operate("sync", true, |contents| {
            for piece in contents.pieces.drain(..) {
                piece.apply(&mut contents.durable);
            }
            Ok(())
        });
        let state = &mut *self.disk.0.borrow_mut();
        // The pages are clean now, and will never be written.
        let drops =
            matches!(state.failing, Some(("sync", _))) || matches!(state.fault, Some((_, Fault::ErrorThatDropsPages)));
        if synced.is_err() && drops {
            state.files[self.file].pieces.clear();
        }
        synced
    }
}

/// Releases the lock when dropped.
pub struct FaultyLock(FaultyDisk, String);

impl Drop for FaultyLock {
    fn drop(&mut self) {
        self.0.0.borrow_mut().locks.remove(&self.1);
    }
}
