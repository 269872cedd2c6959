//! The temporary files of a node's jobs.
//!
//! A sort, a hash table or a group that exceeds `work_mem` continues in files on the node's disk. Only
//! [jobs](super::Job) write such files: a statement that needs one while it runs at once becomes a job.
//!
//! The files compete with the log for space, and the log must win. So all files together take at most half of what
//! would be free without them, after the space that commits need. With 10 GiB free, for example, they can grow to 5
//! GiB. A write beyond that fails its statement, whose files are then removed.
//!
//! On a disk that is nearly full, they may borrow most of the node's [reserve](super::room). A large DELETE needs that.
//!
//! The files are never synced. They keep their names while they are in use, so that an operator sees what takes the
//! space. [`TemporaryFiles::open`] removes those that a crash has left.
//!
//! Files beyond a share of the [limit](Disk::open_file_limit) are opened for each access, one at a time.

use std::cell::Cell;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};

use super::commits::SPARE_SPACE;
use super::room::LAST_SPACE;
use crate::disk::{AnyDisk, AnyFile};
use crate::disk::{Disk, Error, ErrorKind, File, FileQuota, Permit, Reserve};
use crate::mvcc::Txn;
use crate::sql::executor::{Spill, SpillFile};
use crate::sql::memory::{Account, MemoryBudget};
use engine_base::latch::Latch;

const DIR: &str = "tmp";
/// How the name of each file begins. A number follows.
const PREFIX: &str = "job-";

/// A file takes up to so many bytes more than it holds: its entry, and the rest of its last block.
const OVERHEAD: u64 = 8 << 10;

/// Creates the temporary files of a node's jobs. Clones share the space.
#[derive(Clone)]
pub struct TemporaryFiles {
    disk: AnyDisk,
    usage: Arc<Usage>,
    memory: MemoryBudget,
    open_files: FileQuota,
    /// Held while a file beyond the quota is open.
    spare_file: Arc<Latch<()>>,
}

/// What a node and its jobs tell each other about the disk.
#[derive(Debug, Default)]
pub(super) struct Usage {
    /// The number of the next file.
    next: AtomicU64,
    /// The bytes that all files take.
    taken: AtomicU64,
    /// The bytes that commits under way will take.
    pub promised: AtomicU64,
    pub lends_reserve: AtomicBool,
}

impl TemporaryFiles {
    pub(super) fn usage(&self) -> Arc<Usage> {
        Arc::clone(&self.usage)
    }

    /// Removes the files of earlier processes. Call it before [`Node::open`], which may need their space.
    ///
    /// # Panics If the disk [can fall behind](Disk::can_fall_behind). Temporary files need the disk below that one,
    /// because they must fail and not wait in memory.
    pub fn open(disk: AnyDisk) -> Result<Self, Error> {
        assert!(!disk.can_fall_behind(), "temporary files must not wait for space");
        if disk.exists(DIR)? {
            for name in disk.list(DIR)?.iter().filter(|name| is_temporary(name)) {
                probe!("a temporary file that a crash had left was removed");
                disk.remove(&format!("{DIR}/{name}"))?;
            }
        }
        let open_files = FileQuota::for_temporary_files(&disk);
        Ok(Self {
            disk,
            usage: Arc::default(),
            memory: MemoryBudget::default(),
            open_files,
            spare_file: Arc::default(),
        })
    }

    /// The jobs with these files share a budget, and so spill or fail before they reach `work_mem` if it runs low.
    #[doc(hidden)]
    #[must_use]
    pub fn sharing(self, memory: MemoryBudget) -> Self {
        Self { memory, ..self }
    }
}

fn is_temporary(name: &str) -> bool {
    name.strip_prefix(PREFIX).is_some_and(|number| number.parse::<u64>().is_ok())
}

impl Spill for TemporaryFiles {
    fn create(&self) -> Result<Box<dyn SpillFile>, Error> {
        let path = format!("{DIR}/{PREFIX}{}", self.usage.next.fetch_add(1, Relaxed));
        let share = Share { files: self.clone(), path, bytes: Cell::new(0) };
        share.grow_to(OVERHEAD)?;
        self.disk.create_dir(DIR)?;
        let _spare = self.spare_file.write();
        let file = Some(self.disk.open(&share.path)?).zip(self.open_files.take());
        probe!("a job has created a temporary file");
        Ok(Box::new(TemporaryFile { file, share }))
    }

    fn memory(&self) -> MemoryBudget {
        self.memory.clone()
    }
}

/// The files of one job, with the account for what its transaction collects.
pub(super) struct Accounted<'a> {
    files: &'a dyn Spill,
    account: Account,
}

impl<'a> Accounted<'a> {
    pub fn new(files: &'a dyn Spill, txn: &Txn) -> Self {
        Self { files, account: Account::new(&files.memory(), txn.collected()) }
    }
}

impl Spill for Accounted<'_> {
    fn create(&self) -> Result<Box<dyn SpillFile>, Error> {
        self.files.create()
    }

    fn memory(&self) -> MemoryBudget {
        self.files.memory()
    }

    fn account(&self) -> Option<&Account> {
        Some(&self.account)
    }
}

/// The space of one file. Dropping it gives the space back.
struct Share {
    files: TemporaryFiles,
    path: String,
    bytes: Cell<u64>,
}

impl Share {
    /// Frees so many bytes from the node's reserve, if that can spare them.
    fn borrow(&self, bytes: u64) -> Result<bool, Error> {
        let TemporaryFiles { disk, usage, .. } = &self.files;
        if !usage.lends_reserve.load(Relaxed) {
            return Ok(false);
        }
        let mut reserve = Reserve::open(disk.clone())?;
        let needed = bytes + usage.promised.load(Relaxed) + 2 * LAST_SPACE;
        if disk.free_space()?.is_some_and(|free| free + reserve.bytes() < needed) {
            return Ok(false);
        }
        while disk.free_space()?.is_some_and(|free| free < bytes + OVERHEAD) && reserve.release()? {}
        Ok(true)
    }

    /// Fails if that would leave less space free than all files take.
    fn grow_to(&self, bytes: u64) -> Result<(), Error> {
        let TemporaryFiles { disk, usage, .. } = &self.files;
        let more = bytes.saturating_sub(self.bytes.get());
        self.bytes.set(self.bytes.get() + more);
        // Counted before the check, so that jobs which grow at the same time see each other.
        let taken = usage.taken.fetch_add(more, Relaxed) + more;
        let for_commits = usage.promised.load(Relaxed) + SPARE_SPACE.get() as u64;
        if disk.free_space()?.is_some_and(|free| free < more + for_commits + taken) && !self.borrow(more)? {
            probe!("a temporary file was refused the space that the log needs");
            return Err(Error::new("write", &self.path, ErrorKind::NoSpace));
        }
        Ok(())
    }
}

impl Drop for Share {
    fn drop(&mut self) {
        self.files.usage.taken.fetch_sub(self.bytes.get(), Relaxed);
    }
}

struct TemporaryFile {
    file: Option<(AnyFile, Permit)>,
    share: Share,
}

impl TemporaryFile {
    fn access(&self, act: impl FnOnce(&AnyFile) -> Result<(), Error>) -> Result<(), Error> {
        if let Some((file, _)) = &self.file {
            return act(file);
        }
        let _spare = self.share.files.spare_file.write();
        act(&self.share.files.disk.open(&self.share.path)?)
    }
}

impl SpillFile for TemporaryFile {
    fn write_at(&self, data: &[u8], offset: u64) -> Result<(), Error> {
        self.share.grow_to(OVERHEAD + offset + data.len() as u64)?;
        self.access(|file| file.write_at(data, offset))
    }

    fn read_at(&self, buffer: &mut [u8], offset: u64) -> Result<(), Error> {
        self.access(|file| file.read_at(buffer, offset))
    }
}

impl Drop for TemporaryFile {
    fn drop(&mut self) {
        if let Err(error) = self.share.files.disk.remove(&self.share.path)
            && error.kind != ErrorKind::PowerLoss
        {
            tracing::warn!(%error, "a temporary file stays until the node starts again");
        }
    }
}

/// Stands in for temporary files while a statement runs at once. It fails the statement, and remembers that.
#[derive(Default)]
pub(super) struct NoFiles {
    pub were_wanted: Cell<bool>,
}

impl Spill for NoFiles {
    fn create(&self) -> Result<Box<dyn SpillFile>, Error> {
        self.were_wanted.set(true);
        Err(Error::new("create", DIR, ErrorKind::NoSpace))
    }
}
