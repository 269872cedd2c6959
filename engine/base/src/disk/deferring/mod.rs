//! A disk that keeps changes in memory while the disk below it is full.
//!
//! A node cannot refuse everything that needs space: it must recover its files when it starts, and apply what is committed.
//! So the first change that does not fit waits in a queue, and so do all later ones, syncs and renames included. Reads see
//! them all. [`Disk::catch_up`] performs them in their order once there is space. For example:
//!
//! ```text
//! done on the disk                    | waiting in memory
//! append to raft/log, sync raft/log   | append to store/log.1 (found no space), sync store/log.1, write store/data
//! ```
//!
//! So the disk below always holds a prefix of the operations, as after a crash, and recovery needs no new rule. But a sync
//! that waits has made nothing durable: the user must ask [`Disk::is_behind`] before it promises anything.
//!
//! With a [reserve](DeferringDisk::with_reserve), changes wait only when that is used up.
//!
//! A [dry run](DeferringDisk::dry_run) keeps all changes in memory for ever. Tools use it to open a database without
//! changing it.

mod file;
mod shadow;

use std::collections::{BTreeMap, VecDeque};
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::{Acquire, Release};
use std::sync::{Arc, Weak};

pub use self::file::DeferringFile;
use self::file::{Inode, SharedInode};
use self::shadow::Shadow;
use super::{Disk, Error, ErrorKind, File as _, Reserve, parent};
use crate::latch::Latch;

/// A disk on which no change fails for lack of space. Clones share the changes that wait. A node's log and store must use
/// clones of one such disk, so that their changes keep their order.
pub struct DeferringDisk<D: Disk> {
    disk: D,
    state: Arc<Latch<State<D::File>>>,
    reserve: Option<Arc<Latch<Reserve<D>>>>,
    debts: Arc<Debts>,
}

/// What [`Disk::catch_up`] has to do. A node asks several times in each turn, so the answer takes no latch.
#[derive(Default)]
struct Debts {
    /// Whether the queue has changes. It is set under the latch of the state.
    changes: AtomicBool,
    /// Whether the reserve may have lent files. It is set under the latch of the reserve.
    loans: AtomicBool,
}

impl<D: Disk> Clone for DeferringDisk<D> {
    fn clone(&self) -> Self {
        let (state, debts) = (Arc::clone(&self.state), Arc::clone(&self.debts));
        Self { disk: self.disk.clone(), state, reserve: self.reserve.clone(), debts }
    }
}

struct State<F> {
    is_dry_run: bool,
    /// Whether the log has told that changes wait.
    has_warned: bool,
    /// The changes that wait, the oldest first.
    queue: VecDeque<Change<F>>,
    debts: Arc<Debts>,
    /// The names that these changes have created or removed.
    names: BTreeMap<String, Name<F>>,
    /// The files that these changes have written to.
    shadowed: Vec<SharedInode<F>>,
    /// The files that may be open, by their present names.
    open: BTreeMap<String, Weak<Latch<Inode<F>>>>,
}

enum Name<F> {
    Removed,
    Directory,
    File(SharedInode<F>),
}

enum Change<F> {
    Create(SharedInode<F>, String),
    Write(SharedInode<F>, Vec<u8>, u64),
    SetLen(SharedInode<F>, u64),
    Sync(SharedInode<F>),
    Rename(String, String),
    Remove(String),
    CreateDir(String),
    SyncDir(String),
}

impl<F> State<F> {
    fn defers(&self) -> bool {
        self.is_dry_run || !self.queue.is_empty()
    }

    fn push(&mut self, change: Change<F>) {
        if !self.defers() {
            probe!("changes wait in memory because the disk is full");
        }
        if !self.is_dry_run {
            self.queue.push_back(change);
            self.debts.changes.store(true, Release);
        }
    }

    fn warn_once(&mut self) {
        if !std::mem::replace(&mut self.has_warned, true) {
            tracing::warn!(target: "engine::disk::deferring", "the disk is full: changes wait in memory, and writes fail until there is space");
        }
    }

    /// Queues a change that needs no space, if it has to wait for others. Returns whether it has to.
    fn push_if_deferring(&mut self, change: impl FnOnce() -> Change<F>) -> bool {
        let defers = self.defers();
        if defers {
            self.push(change());
        }
        defers
    }
}

/// Whether a change has found space. Other errors stay errors.
fn fits(result: Result<(), Error>) -> Result<bool, Error> {
    match result {
        Err(Error { kind: ErrorKind::NoSpace, .. }) => Ok(false),
        result => result.map(|()| true),
    }
}

impl<D: Disk> DeferringDisk<D> {
    pub fn new(disk: D) -> Self {
        Self::with(disk, false)
    }

    /// A disk that can [hold a reserve](Disk::hold_reserve), in the directory `reserve`. [`Disk::catch_up`] draws on it, and
    /// refills it with the space that the changes have freed since.
    pub fn with_reserve(disk: D) -> Result<Self, Error> {
        let mut reserve = Reserve::open(disk.clone())?;
        reserve.drop_incomplete()?;
        Ok(Self { reserve: Some(Arc::new(Latch::new(reserve))), ..Self::new(disk) })
    }

    fn reserved(&self) -> u64 {
        self.reserve.as_ref().map_or(0, |reserve| reserve.read().bytes())
    }

    /// Catches up at once, if the reserve can pay for that.
    fn draw_on_reserve(&self) -> Result<(), Error> {
        if self.reserved() > 0 { self.catch_up() } else { Ok(()) }
    }

    /// A disk that only reads and locks the files of `disk`. All changes stay in memory.
    pub fn dry_run(disk: D) -> Self {
        Self::with(disk, true)
    }

    fn with(disk: D, is_dry_run: bool) -> Self {
        let (queue, names, shadowed, open) = Default::default();
        let debts = Arc::<Debts>::default();
        let state = State { is_dry_run, has_warned: false, queue, debts: Arc::clone(&debts), names, shadowed, open };
        Self { disk, state: Arc::new(Latch::new(state)), reserve: None, debts }
    }

    fn has(&self, state: &State<D::File>, path: &str) -> Result<bool, Error> {
        state.names.get(path).map_or_else(|| self.disk.exists(path), |name| Ok(!matches!(name, Name::Removed)))
    }

    /// Opens a file, or defers its creation.
    fn inode(&self, state: &mut State<D::File>, path: &str) -> Result<SharedInode<D::File>, Error> {
        if let Some(Name::File(inode)) = state.names.get(path) {
            return Ok(Arc::clone(inode));
        }
        if !state.defers() || self.has(state, path)? {
            match self.disk.open(path) {
                Err(Error { kind: ErrorKind::NoSpace, .. }) if !self.has(state, path)? => {}
                opened => return Ok(Self::share(state, path, opened?)),
            }
        }
        if !self.has(state, parent(path))? {
            return Err(Error::new("open", path, ErrorKind::NotFound));
        }
        let inode = Arc::new(Latch::new(Inode { file: None, shadow: Some(Shadow::new(0)) }));
        state.shadowed.push(Arc::clone(&inode));
        state.open.insert(path.to_owned(), Arc::downgrade(&inode));
        state.names.insert(path.to_owned(), Name::File(Arc::clone(&inode)));
        state.push(Change::Create(Arc::clone(&inode), path.to_owned()));
        Ok(inode)
    }

    /// The inode of a file that the disk has opened. Earlier handles change to the new one, which knows the present name.
    fn share(state: &mut State<D::File>, path: &str, file: D::File) -> SharedInode<D::File> {
        let known = state.open.get(path).and_then(Weak::upgrade);
        let inode = known.unwrap_or_else(|| Arc::new(Latch::new(Inode { file: None, shadow: None })));
        inode.write().file = Some(file);
        state.open.insert(path.to_owned(), Arc::downgrade(&inode));
        inode
    }

    /// Performs the changes that wait, until one finds no space even in the reserve.
    fn perform_waiting(&self) -> Result<(), Error> {
        if self.reserved() == 0 && self.disk.free_space()? == Some(0) {
            self.state.write().warn_once();
            return Ok(());
        }
        let mut state = self.state.write();
        while let Some(change) = state.queue.front() {
            while !self.perform(change)? {
                if !self.borrow_space()? {
                    state.warn_once();
                    return Ok(());
                }
            }
            state.queue.pop_front();
        }
        probe!("a disk that was full has taken the changes that waited");
        if std::mem::take(&mut state.has_warned) {
            tracing::info!(target: "engine::disk::deferring", "the disk has space again");
        }
        state.names.clear();
        for inode in std::mem::take(&mut state.shadowed) {
            inode.write().shadow = None;
        }
        self.debts.changes.store(false, Release);
        Ok(())
    }

    /// Returns false if the reserve has nothing left.
    fn borrow_space(&self) -> Result<bool, Error> {
        let Some(mut reserve) = self.reserve.as_deref().map(Latch::write) else { return Ok(false) };
        self.debts.loans.store(true, Release);
        reserve.lend()
    }

    /// Performs a change that has waited. Returns false if it still finds no space.
    fn perform(&self, change: &Change<D::File>) -> Result<bool, Error> {
        match change {
            Change::Create(inode, path) => fits(self.disk.open(path).map(|file| inode.write().file = Some(file))),
            Change::Write(inode, data, offset) => fits(inode.read().real().write_at(data, *offset)),
            Change::SetLen(inode, len) => fits(inode.read().real().set_len(*len)),
            Change::Rename(from, to) => fits(self.disk.rename(from, to)),
            Change::CreateDir(dir) => fits(self.disk.create_dir(dir)),
            Change::Remove(path) => fits(self.disk.remove(path)),
            Change::Sync(inode) => inode.read().real().sync().map(|()| true),
            Change::SyncDir(dir) => self.disk.sync_dir(dir).map(|()| true),
        }
    }
}

impl<D: Disk> Disk for DeferringDisk<D> {
    type File = DeferringFile<D::File>;
    /// `None` if the file of the lock cannot be created now. Nobody holds the lock then.
    type Lock = Option<D::Lock>;

    fn open(&self, path: &str) -> Result<Self::File, Error> {
        let inode = self.inode(&mut self.state.write(), path)?;
        Ok(DeferringFile { path: path.to_owned(), inode, state: Arc::clone(&self.state) })
    }

    fn exists(&self, path: &str) -> Result<bool, Error> {
        self.has(&self.state.read(), path)
    }

    fn rename(&self, from: &str, to: &str) -> Result<(), Error> {
        let state = &mut *self.state.write();
        if state.defers() || !fits(self.disk.rename(from, to))? {
            if !self.has(state, from)? {
                return Err(Error::new("rename", from, ErrorKind::NotFound));
            }
            let inode = self.inode(state, from)?;
            state.names.insert(from.to_owned(), Name::Removed);
            state.names.insert(to.to_owned(), Name::File(inode));
            state.push(Change::Rename(from.to_owned(), to.to_owned()));
        }
        let moved = state.open.remove(from).unwrap_or_default();
        state.open.insert(to.to_owned(), moved);
        Ok(())
    }

    fn remove(&self, path: &str) -> Result<(), Error> {
        let state = &mut *self.state.write();
        if state.defers() || !fits(self.disk.remove(path))? {
            if !self.has(state, path)? {
                return Err(Error::new("remove", path, ErrorKind::NotFound));
            }
            state.names.insert(path.to_owned(), Name::Removed);
            state.push(Change::Remove(path.to_owned()));
        }
        state.open.remove(path);
        Ok(())
    }

    fn list(&self, dir: &str) -> Result<Vec<String>, Error> {
        let state = self.state.read();
        let is_new = matches!(state.names.get(dir), Some(Name::Directory));
        let mut names = if is_new { Vec::new() } else { self.disk.list(dir)? };
        for (path, entry) in state.names.iter().filter(|(path, _)| parent(path) == dir) {
            let name = path[dir.len()..].trim_start_matches('/');
            names.retain(|other| other != name);
            if !matches!(entry, Name::Removed) {
                names.push(name.to_owned());
            }
        }
        names.sort_unstable();
        Ok(names)
    }

    fn create_dir(&self, dir: &str) -> Result<(), Error> {
        let state = &mut *self.state.write();
        if state.defers() || !fits(self.disk.create_dir(dir))? {
            let mut missing = dir;
            while !self.has(state, missing)? && !missing.is_empty() {
                state.names.insert(missing.to_owned(), Name::Directory);
                missing = parent(missing);
            }
            state.push(Change::CreateDir(dir.to_owned()));
        }
        Ok(())
    }

    fn sync_dir(&self, dir: &str) -> Result<(), Error> {
        if self.state.write().push_if_deferring(|| Change::SyncDir(dir.to_owned())) {
            return Ok(());
        }
        self.disk.sync_dir(dir)
    }

    fn is_name_synced(&self, path: &str) -> Option<bool> {
        // The sync may be among the changes that wait.
        if self.state.read().defers() { None } else { self.disk.is_name_synced(path) }
    }

    fn free_space(&self) -> Result<Option<u64>, Error> {
        self.draw_on_reserve()?;
        if self.is_behind() { Ok(Some(0)) } else { Ok(self.disk.free_space()?.map(|free| free + self.reserved())) }
    }

    fn open_file_limit(&self) -> Option<usize> {
        self.disk.open_file_limit()
    }

    fn lock(&self, path: &str) -> Result<Self::Lock, Error> {
        if self.state.read().defers() && !self.disk.exists(path)? {
            return Ok(None);
        }
        self.disk.lock(path).map(Some)
    }

    fn salt(&self) -> u32 {
        self.disk.salt()
    }

    fn hold_reserve(&self, bytes: u64) -> Result<(), Error> {
        match &self.reserve {
            Some(reserve) if !self.is_behind() => reserve.write().resize(bytes),
            _ => Ok(()),
        }
    }

    fn can_fall_behind(&self) -> bool {
        !self.state.read().is_dry_run
    }

    fn is_behind(&self) -> bool {
        self.debts.changes.load(Acquire)
    }

    fn catch_up(&self) -> Result<(), Error> {
        if self.is_behind() {
            self.perform_waiting()?;
        }
        if let Some(reserve) = self.reserve.as_ref().filter(|_| self.debts.loans.load(Acquire) && !self.is_behind()) {
            let mut reserve = reserve.write();
            self.debts.loans.store(!reserve.take_back()?, Release);
        }
        Ok(())
    }
}
