//! The simulated disk of one node.
//!
//! A [`SimDisk`] outlives the processes that use it. It keeps the page cache apart from the durable data: by sector for
//! the contents of files, and by single change for directories. There are two kinds of crashes:
//! - A power loss ([`SimDisk::power_loss`]) keeps any subset of the unsynced changes. It can also come in the middle of
//!   a process's step, through [`SimDisk::crash_after`] or by chance while writes are unsynced.
//! - The death of a process ([`SimDisk::process_crash`]) loses nothing, because the operating system keeps the page
//!   cache. A later power loss can still lose what was unsynced.
//!
//! [`SimDisk::restart`] begins a new process. The handles of earlier processes fail from then on, so a dead process
//! never writes.
//!
//! These faults can happen too:
//! - Reads, writes and syncs fail with EIO. A failed write has written some of its sectors or none. After a failed
//!   sync, the data are either still unsynced or dropped. Dropped data are marked as written: reads return the new
//!   data, and later syncs succeed without writing them. A power loss then brings the old data back, except where
//!   something was written since. So does the page cache if it evicts them ([`SimDisk::set_evictions`]).
//! - After a power loss, a file that grew shows bytes of a removed file ([`SimDisk::set_old_blocks`]).
//! - A single read returns a flipped bit, or bytes from another place of the file.
//! - Durable sectors rot or become unreadable, or a synced write turns out to have gone to the wrong place
//!   ([`Damage`]).
//! - The disk is full ([`SimDisk::set_capacity`]). A write then writes what fits. Removing a file frees its space at
//!   once, even while the file is open or a power loss could restore it. So the disk can hold more than its capacity
//!   for a while.
//! - The disk comes back with an older image ([`SimDisk::restore_image`]) or empty ([`SimDisk::wipe`]).
//! - The process has too many open files ([`SimDisk::limit_open_files`]).
//! - One chosen operation fails, or ends the process ([`SimDisk::aim`]).
//! - Operations stall. All operations take virtual time, but the disk only adds it up. The host asks for the sum with
//!   [`SimDisk::take_busy_us`], and lets that time pass before it sends what the process wants to send.
//!
//! Each random choice is a hash of the disk's seed and the choice's own name, such as "the 12th sync" or "sector 4 of a
//! change in the third power loss". So one operation more or less leaves all other choices unchanged. The disk keeps a
//! list of the faults that have happened ([`SimDisk::decisions`]), and each of them can be forced
//! ([`SimDisk::decide`]).
//!
//! Not modelled: sparse files; failed syncs of directories that drop their
//! changes; damage to names; sectors that are torn within; a device that acknowledges a sync and does nothing; files
//! that locks leave behind; old blocks that a file has cut off itself; links, permissions, and the removal of directories.

mod aimed;
mod background;
mod contents;
mod counters;
mod damage;
mod decisions;
mod directory;
mod file;
mod images;
mod journal;
mod old_blocks;
mod options;
mod state;
mod tripwire;

pub use aimed::{AimedFault, Effect};
pub use counters::Counters;
pub use damage::Damage;
pub use decisions::{Decision, Kind};
pub use file::SimFile;
pub use options::{DeviceOptions, DiskOptions, MAX_FILE_LEN, SECTOR};

use engine_base::disk::{Disk, Error, ErrorKind, FileQuota, Permit};
use rand_chacha::ChaCha8Rng;
use rand_core::Rng as _;
use state::State;
use std::cell::{Cell, RefCell};
use std::fmt;
use std::rc::Rc;

/// A node's disk, as a handle of one process. Clones belong to the same disk and the same process. The methods that are
/// not part of [`Disk`] work with any handle, even if its process is dead.
#[derive(Clone)]
pub struct SimDisk {
    state: Rc<RefCell<State>>,
    /// The number of the process that the handle belongs to.
    epoch: Cell<u64>,
}

impl SimDisk {
    /// Creates an empty disk on a device without faults of its own. A process runs, and faults are on. The disk's seed
    /// is the next number of `rng`.
    pub fn new(options: DiskOptions, rng: ChaCha8Rng) -> Self {
        Self::on_device(options, DeviceOptions::default(), rng)
    }

    /// Creates an empty disk on this device. A process runs, and faults are on. The disk's seed is the next number of
    /// `rng`.
    ///
    /// # Panics
    ///
    /// If the device has sectors of another size than 512 or 4096 bytes.
    pub fn on_device(options: DiskOptions, device: DeviceOptions, mut rng: ChaCha8Rng) -> Self {
        let state = State::new(options, device, rng.next_u64());
        Self { state: Rc::new(RefCell::new(state)), epoch: Cell::new(0) }
    }

    /// Makes this a new disk, as [`SimDisk::on_device`] creates it. No file of the old one may be open.
    pub fn reset(&self, options: DiskOptions, device: DeviceOptions, mut rng: ChaCha8Rng) {
        self.state.replace(State::new(options, device, rng.next_u64()));
        self.epoch.set(0);
    }

    /// Lets this many more operations succeed, and takes the power away at the next one. That one and all later ones
    /// fail with [`ErrorKind::PowerLoss`] until [`SimDisk::restart`].
    pub fn crash_after(&self, operations: u32) {
        self.state.borrow_mut().crash_after = Some(operations);
    }

    /// Takes the power away now, and chooses which unsynced changes survive. All operations fail until
    /// [`SimDisk::restart`]. If there is no power already, nothing happens.
    pub fn power_loss(&self) {
        self.state.borrow_mut().power_loss();
    }

    /// Ends the process, but not the machine. Nothing is lost yet, and nothing becomes durable. All operations fail
    /// until [`SimDisk::restart`]. If no process runs, nothing happens.
    pub fn process_crash(&self) {
        let mut state = self.state.borrow_mut();
        if state.running {
            state.counters.process_crashes += 1;
            state.stop();
        }
    }

    /// Begins a new process. This handle belongs to it, and so do clones that are made from now on. All other handles
    /// are dead.
    pub fn restart(&self) {
        let mut state = self.state.borrow_mut();
        state.stop();
        state.running = true;
        state.powered = true;
        state.epoch += 1;
        state.open_files = None;
        self.epoch.set(state.epoch);
    }

    /// Whether a process runs: false from a crash to the restart.
    pub fn is_running(&self) -> bool {
        self.state.borrow().running
    }

    /// Turns errors, stalls, wrong reads and random power losses on or off, including forced ones. Turning them off
    /// also cancels [`SimDisk::crash_after`] and [`SimDisk::crash_at`], and resets [`SimDisk::set_stall`] and [`SimDisk::set_more_errors`].
    /// Damage, a full disk, and the rules of a power loss stay as they are.
    pub fn set_faults_enabled(&self, enabled: bool) {
        let mut state = self.state.borrow_mut();
        state.faults = enabled;
        if !enabled {
            state.crash_after = None;
            state.tripwires.clear();
            state.stall_us = 0;
            state.more_errors = [0; 3];
        }
    }

    /// Whether faults are [on](SimDisk::set_faults_enabled).
    pub fn has_faults(&self) -> bool {
        self.state.borrow().faults
    }

    /// Cancels [`SimDisk::crash_after`], if the crash has not happened yet.
    pub fn call_off_crash(&self) {
        self.state.borrow_mut().crash_after = None;
    }

    /// Adds to the rates at which reads, writes and syncs fail, in parts per million. Replaces what an earlier call has
    /// added.
    pub fn set_more_errors(&self, read_ppm: u32, write_ppm: u32, sync_ppm: u32) {
        self.state.borrow_mut().more_errors = [read_ppm, write_ppm, sync_ppm];
    }

    /// Sets how many of the files that grew show bytes of a removed file after a power loss, in the sectors that the power
    /// loss has destroyed. In parts per million. While it is 0, removed files are forgotten and [`Disk::salt`] is 0.
    pub fn set_old_blocks(&self, ppm: u32) {
        self.state.borrow_mut().old_blocks.ppm = ppm;
    }

    /// Sets how many reads find that the page cache has evicted what a failed sync has dropped, in parts per million. These
    /// reads and all later ones return what the device holds.
    pub fn set_evictions(&self, ppm: u32) {
        self.state.borrow_mut().evict_ppm = ppm;
    }

    /// Adds this time to each operation, until it is set to 0.
    pub fn set_stall(&self, extra_us_per_operation: u64) {
        self.state.borrow_mut().stall_us = extra_us_per_operation;
    }

    /// Forces a fault, whatever its rate is. If the operation cannot have this fault, it continues normally. For
    /// example, a read past the end of a file cannot rot.
    pub fn decide(&self, decision: Decision) {
        self.state.borrow_mut().decisions.give(decision);
    }

    /// Forces a read to fail. `ordinal` is its sequence number among all reads of this disk, from 1.
    pub fn fail_read(&self, ordinal: u64) {
        self.decide(Decision::ReadFailed(ordinal));
    }

    /// Forces a write or a change of a file's length to fail. They share their sequence numbers, which begin at 1.
    pub fn fail_write(&self, ordinal: u64) {
        self.decide(Decision::WriteFailed(ordinal));
    }

    /// Forces a sync to fail. Syncs of files and directories share their sequence numbers, which begin at 1.
    pub fn fail_sync(&self, ordinal: u64) {
        self.decide(Decision::SyncFailed(ordinal));
    }

    /// All faults that have happened, random or forced, in order. If the same operations run with rates of zero and
    /// these faults forced, they meet the same faults. The list does not say what each power loss kept, because that
    /// depends only on the rates of survival and on the names of the choices.
    pub fn decisions(&self) -> Vec<Decision> {
        self.state.borrow().decisions.fired().to_vec()
    }

    /// Runs `look`, which can read the disk without a trace: nothing fails, no time passes, and nothing is counted.
    pub fn unseen<T>(&self, look: impl FnOnce() -> T) -> T {
        let before = self.state.borrow_mut().set_apart();
        let found = look();
        self.state.borrow_mut().go_on(&before);
        found
    }

    /// Lets another seed decide all further random choices.
    pub fn reseed(&self, seed: u64) {
        self.state.borrow_mut().draws = decisions::Draws::new(seed);
    }

    /// Whether the device holds a file as the page cache shows it. Also true if there is no such file, because then
    /// nothing can be lost.
    pub fn is_durable(&self, path: &str) -> bool {
        self.state.borrow().names.get(path).is_none_or(|file| file.borrow().is_durable())
    }

    /// Limits the space of all files together, in bytes, rounded down to sectors. `None` removes the limit. If the
    /// files already take more, nothing can grow until enough is removed.
    pub fn set_capacity(&self, bytes: Option<u64>) {
        let mut state = self.state.borrow_mut();
        state.capacity = bytes.map(|bytes| bytes / state.sector() as u64);
    }

    /// The space of all files that have a name, in bytes. Each takes one sector for itself, and the sectors of its
    /// contents in the page cache.
    pub fn used(&self) -> u64 {
        let state = self.state.borrow();
        state.account.sectors * state.sector() as u64
    }

    /// The lengths of all files that have a name, as a process sees them.
    pub fn file_bytes(&self) -> u64 {
        self.state.borrow().names.files().map(|(_, file)| file.borrow().len() as u64).sum()
    }

    /// Returns the time that operations have taken since the last call, in microseconds.
    pub fn take_busy_us(&self) -> u64 {
        let mut state = self.state.borrow_mut();
        state.since_us = state.now_us();
        std::mem::take(&mut state.busy_us)
    }

    /// What [`SimDisk::take_busy_us`] would return.
    pub fn busy_us(&self) -> u64 {
        self.state.borrow().busy_us
    }

    /// Lets time pass within a step of the process, so that work in the background can end.
    pub fn idle(&self, time_us: u64) {
        let mut state = self.state.borrow_mut();
        state.busy_us = state.busy_us.saturating_add(time_us);
    }

    /// Tells the present time, so that work in the background goes on while the process is idle.
    pub fn tell_time_us(&self, now_us: u64) {
        let mut state = self.state.borrow_mut();
        state.since_us = state.since_us.max(now_us);
    }

    /// The counts since the disk was created, over all processes.
    pub fn counters(&self) -> Counters {
        self.state.borrow().counters
    }

    /// Lets at most so many further files be open at once, until the next restart. Sockets can share the returned quota.
    #[doc(hidden)]
    pub fn limit_open_files(&self, limit: usize) -> FileQuota {
        self.state.borrow_mut().open_files.insert((limit, FileQuota::new(limit))).1.clone()
    }

    fn descriptor(&self, operation: &'static str, path: &str) -> Result<Option<Permit>, Error> {
        let refusal = || Error::new(operation, path, ErrorKind::Other("too many open files".into()));
        self.state.borrow().open_files.as_ref().map(|(_, quota)| quota.take().ok_or_else(refusal)).transpose()
    }

    /// Whether the process of this handle still runs. A dead one must not be blamed for what a later one does.
    fn is_alive(&self) -> bool {
        let state = self.state.borrow();
        state.running && state.epoch == self.epoch.get()
    }

    /// Runs one operation of the process that this handle belongs to. `act` gets its sequence number among the
    /// operations of its kind.
    fn operate<T>(
        &self,
        operation: &'static str,
        path: &str,
        kind: Kind,
        act: impl FnOnce(&mut State, u64) -> Result<T, ErrorKind>,
    ) -> Result<T, Error> {
        let mut state = self.state.borrow_mut();
        state.trip(self.epoch.get(), kind, path);
        let result = state.begin(self.epoch.get(), kind).and_then(|ordinal| {
            state.begin_effect(kind)?;
            crate::heap::uncounted(|| act(&mut state, ordinal))
        });
        state.end_effect(operation, result).map_err(|kind| Error::new(operation, path, kind))
    }
}

impl fmt::Debug for SimDisk {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SimDisk").field("epoch", &self.epoch.get()).finish_non_exhaustive()
    }
}

impl Disk for SimDisk {
    type File = SimFile;
    type Lock = SimLock;

    fn open(&self, path: &str) -> Result<SimFile, Error> {
        let descriptor = self.descriptor("open", path)?;
        let contents = self.operate("open", path, Kind::Name, |state, _| state.open(path))?;
        Ok(SimFile::new(self.clone(), path, contents, descriptor))
    }

    fn exists(&self, path: &str) -> Result<bool, Error> {
        self.operate("look for", path, Kind::Look, |state, _| state.names.exists(path))
    }

    fn rename(&self, from: &str, to: &str) -> Result<(), Error> {
        self.operate("rename", from, Kind::Name, |state, _| {
            // The replaced file has no name any more, so its space is free.
            if let Some(replaced) = state.names.rename(from, to)? {
                state.unname(to, &replaced);
            }
            Ok(())
        })
    }

    fn remove(&self, path: &str) -> Result<(), Error> {
        self.operate("remove", path, Kind::Name, |state, _| {
            let file = state.names.remove(path)?;
            state.unname(path, &file);
            Ok(())
        })
    }

    fn list(&self, dir: &str) -> Result<Vec<String>, Error> {
        self.descriptor("list", dir)?;
        self.operate("list", dir, Kind::Look, |state, _| state.names.list(dir))
    }

    fn create_dir(&self, dir: &str) -> Result<(), Error> {
        self.operate("create directory", dir, Kind::Name, |state, _| state.names.create_dir(dir))
    }

    fn sync_dir(&self, dir: &str) -> Result<(), Error> {
        self.descriptor("sync directory", dir)?;
        self.operate("sync directory", dir, Kind::Sync, |state, ordinal| {
            state.counters.directory_syncs += 1;
            // Unlike a file, a directory keeps its changes unsynced when its sync fails.
            if state.fail_sync(ordinal) {
                return Err(ErrorKind::Io);
            }
            state.names.sync(dir)
        })
    }

    fn is_name_synced(&self, path: &str) -> Option<bool> {
        self.is_alive().then(|| self.state.borrow().names.is_synced(path))
    }

    fn free_space(&self) -> Result<Option<u64>, Error> {
        let state = self.state.borrow();
        let free =
            state.capacity.map(|capacity| capacity.saturating_sub(state.account.sectors) * state.sector() as u64);
        Ok(free)
    }

    fn open_file_limit(&self) -> Option<usize> {
        self.state.borrow().open_files.as_ref().map(|(limit, _)| *limit)
    }

    fn salt(&self) -> u32 {
        let state = &mut *self.state.borrow_mut();
        state.old_blocks.salt(state.draws)
    }

    fn lock(&self, path: &str) -> Result<SimLock, Error> {
        let id = self.operate("lock", path, Kind::Look, |state, _| state.lock(path))?;
        Ok(SimLock { state: Rc::clone(&self.state), path: path.to_owned(), id })
    }
}

/// An exclusive lock on a path. It ends when this is dropped or the process dies.
pub struct SimLock {
    state: Rc<RefCell<State>>,
    path: String,
    id: u64,
}

impl fmt::Debug for SimLock {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SimLock").field("path", &self.path).finish_non_exhaustive()
    }
}

impl Drop for SimLock {
    fn drop(&mut self) {
        let mut state = self.state.borrow_mut();
        // After a crash, another process may hold the path.
        if state.locks.get(&self.path) == Some(&self.id) {
            state.locks.remove(&self.path);
        }
    }
}

#[cfg(test)]
mod tests;
