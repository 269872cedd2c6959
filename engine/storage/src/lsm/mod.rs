//! A log-structured merge-tree (O'Neil, Cheng, Gawlick and O'Neil, "The Log-Structured Merge-Tree (LSM-Tree)", 1996). It
//! never changes data in place: it collects writes in memory, writes them out in sorted files, and merges these.
//!
//! ```text
//! batch --> wal.N       a record for each batch                      wal
//!       --> memtable    the same entries, sorted                     tree
//!              | flush, when the log is full                         flush
//!           level 0     [table] [table]   runs that overlap          levels, table, index, filter, cache
//!              | compaction, leveled or tiered                       plan, compaction, merge, writer
//!           level 1...  [table table table]
//!
//! manifest              names the log and the tables                 manifest, recovery
//! ```
//!
//! For example, `a = 1` is appended to the log and put into the memtable, and a later flush moves it to a table. Removing
//! `a` then adds a tombstone. A read asks the newest source first, so it finds the tombstone, and no value. At last a
//! compaction merges the two tables, and drops both entries.
//!
//! After any disk error or corruption the store refuses all further use, and has to be opened again. A full disk is no such
//! error: the batch has failed, or the flush or compaction is put off, and the store stays as it was.

mod cache;
mod checks;
mod compaction;
mod count;
mod directory;
mod entry;
mod filter;
mod flush;
mod handle;
mod index;
mod levels;
mod manifest;
mod merge;
mod packer;
mod plan;
mod recovery;
mod scan;
mod table;
#[cfg(test)]
mod tests;
mod tree;
mod usage;
mod wal;
mod writer;

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use serde::Serialize;

use super::bitcask::check_size;
use super::health::Health;
use super::{Batch, Block, Checkpoint, Compression, Entry, Error, Flushing, KeyRange, Pair, Progress, Status, Storage};
use crate::checks::Model;
use compaction::{Job, Shrink, fits};
use count::Live;
pub(super) use directory::is_file_of_lsm;
use directory::{DAMAGE, Directory};
use engine_base::disk::Disk;
use flush::Flush;
use scan::Scan;
use tree::Tree;
pub use usage::LsmUse;
use wal::Wal;

/// A larger buffer shrinks to this size after its batch is applied.
const KEEP_BUFFER: usize = 1 << 20;

/// How tables are merged.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum Compaction {
    /// Each level but the first is one run. Reads ask few tables, and there is little garbage.
    #[default]
    Leveled,
    /// Each level collects several runs. Data is written less often.
    Tiered,
}

/// The sizes and strategies of an [`Lsm`]. All of them may change from one start to the next.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct LsmOptions {
    /// The memtable is written to level 0 after batches of this many bytes.
    pub memtable_bytes: usize,
    /// A block ends after this many bytes, before compression.
    pub block_bytes: usize,
    /// A table ends after this many bytes on disk.
    pub table_bytes: u64,
    /// The memory for the filters and indexes of all tables, and for decoded blocks. It is exceeded only if the filters and
    /// indexes alone need more than seven eighths of it.
    pub cache_bytes: usize,
    pub compaction: Compaction,
    /// All tables are merged if more than this share of their entries is garbage, in percent. `None` is two thirds.
    pub compact_garbage_percent: Option<u8>,
    /// For new blocks, and for large records of the log.
    pub compression: Compression,
}

impl Default for LsmOptions {
    fn default() -> Self {
        Self {
            memtable_bytes: 16 << 20,
            block_bytes: 4096,
            table_bytes: 16 << 20,
            cache_bytes: 64 << 20,
            compaction: Compaction::Leveled,
            compact_garbage_percent: None,
            compression: Compression::Lz4,
        }
    }
}

/// What one level of an [`Lsm`] holds.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct LsmLevel {
    /// Sequences of tables that do not overlap. A search asks at most one table of each.
    pub runs: u64,
    pub tables: u64,
    /// With the tombstones, and with values that newer entries hide.
    pub entries: u64,
    pub tombstones: u64,
    /// The size on disk.
    pub bytes: u64,
}

/// A store that is a log-structured merge-tree.
pub struct Lsm<D: Disk> {
    directory: Directory<D>,
    options: LsmOptions,
    health: Arc<Health>,
    tree: Tree<D>,
    wal: Wal<D::File>,
    /// The live pairs of the tables alone.
    in_tables: Live,
    /// The bytes of the entries in the log. This limits the memtable, and also the log if keys are overwritten.
    logged: usize,
    /// The value of `logged` at which a flush of the memtable that found no space is tried again.
    retry_at: usize,
    flush: Option<Flush<D>>,
    job: Option<Job<D>>,
    /// Whether to look for a compaction that is due.
    may_be_due: bool,
    shrink: Shrink,
    /// Buffers for the entries of a batch, and for their record.
    entries: Vec<u8>,
    record: Vec<u8>,
    /// `None` unless step checks are on.
    pub(crate) model: Option<Model>,
    /// The last field, so that the store stays locked until it has closed its files.
    _lock: D::Lock,
}

impl<D: Disk> Lsm<D> {
    /// Opens and locks the store in a directory, which is created if it is missing. Cuts a torn tail of the log, and
    /// removes the remains of an interrupted compaction.
    ///
    /// Fails with [`Error::Corrupt`] if a file is missing or damaged, and with [`Error::Unreadable`] if one cannot be read.
    /// Damage in a block of a table is found when that is read, and from then on by this function too.
    pub fn open(disk: D, dir: &str, options: LsmOptions) -> Result<Self, Error> {
        let (directory, lock) = Directory::enter(disk, dir)?;
        recovery::recover(directory, lock, options)
    }

    /// Opens an empty store in a directory. Adds `.damaged` to the names of an existing store's files, durably, and removes
    /// older files with such names.
    pub fn open_empty(disk: D, dir: &str, options: LsmOptions) -> Result<Self, Error> {
        let (directory, lock) = Directory::enter(disk, dir)?;
        directory.set_aside()?;
        recovery::recover(directory, lock, options)
    }

    #[doc(hidden)]
    pub fn disk(&self) -> &D {
        &self.directory.disk
    }

    /// Runs reads that leave the cache as it is, so that an observer does not change what the store does next.
    #[doc(hidden)]
    pub fn unnoticed<T>(&self, read: impl FnOnce() -> T) -> T {
        let reads = self.directory.block_reads.load(Relaxed);
        let result = self.tree.cache.unnoticed(read);
        self.directory.block_reads.store(reads, Relaxed);
        result
    }

    /// Reads every block of every table from the disk, and checks its checksum and the order of its keys.
    pub fn check(&self) -> Result<(), Error> {
        self.read(|| self.tree.levels.tables().try_for_each(|table| table.check()))
    }

    /// The bytes that were written to files since the store was opened.
    pub fn written(&self) -> u64 {
        self.directory.written
    }

    #[inline]
    fn read<T>(&self, read: impl FnOnce() -> Result<T, Error>) -> Result<T, Error> {
        self.health.check()?;
        read().inspect_err(|error| self.fail(error))
    }

    fn change<T>(&mut self, change: impl FnOnce(&mut Self) -> Result<T, Error>) -> Result<T, Error> {
        self.health.check()?;
        change(self).and_then(|done| self.check_step().map(|()| done)).inspect_err(|error| self.fail(error))
    }

    #[cold]
    fn fail(&self, error: &Error) {
        // Also the sync of a new table may find the disk full, because that table is then removed.
        if !error.is_full() {
            self.health.end(error.clone());
        }
        // If the mark for the next start is lost, a read will find the damage again.
        if error.is_loss()
            && let Err(error) = self.directory.open(DAMAGE).and_then(|_| self.directory.sync())
        {
            tracing::warn!(target: "engine::storage::lsm", %error, "could not mark the store as damaged");
        }
    }

    fn append(&mut self) -> Result<(), Error> {
        self.wal.append(&mut self.directory, &self.entries, &mut self.record)
    }

    /// Appends an empty record which says that all others are durable. Without it, damage to the last flush would look like a
    /// torn tail. That flush can be the whole database, if it was just copied.
    fn vouch_for_log(&mut self) -> Result<(), Error> {
        if self.wal.is_vouched_for {
            return Ok(());
        }
        self.flush()?;
        self.entries.clear();
        self.append()?;
        self.flush()
    }

    fn write(&mut self, batch: &Batch) -> Result<(), Error> {
        self.entries.clear();
        for (key, value) in &batch.operations {
            entry::put_operation(&mut self.entries, key, value.as_deref());
        }
        let bytes = self.entries.len();
        // First, so that a large batch is not copied to the next log.
        self.pay_for_flush(bytes)?;
        match self.append() {
            // Unfinished tables take space that the batch needs more.
            Err(error) if error.is_full() && (self.job.is_some() || self.flush.is_some()) => {
                self.give_up().and_then(|()| self.thaw())?;
                self.append()?;
            }
            result => result?,
        }
        let is_valid = self.tree.apply(&self.entries)?;
        assert!(is_valid, "entries decode as they were encoded");
        if let Some(model) = &mut self.model {
            model.apply(batch);
        }
        self.logged += bytes;
        for buffer in [&mut self.entries, &mut self.record] {
            buffer.clear();
            buffer.shrink_to(KEEP_BUFFER);
        }
        self.flush_if_due(bytes)?;
        self.pay_for_compaction(bytes)
    }
}

impl<D: Disk> Storage for Lsm<D> {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, Error> {
        self.read(|| self.tree.get(key, <[u8]>::to_vec))
    }

    fn scan(&self, range: KeyRange) -> impl DoubleEndedIterator<Item = Result<Pair, Error>> + '_ {
        Scan::new(self, range, |key, value| (key.to_vec(), value.to_vec()))
    }

    fn scan_keys(&self, range: KeyRange) -> impl DoubleEndedIterator<Item = Result<Vec<u8>, Error>> + '_ {
        Scan::new(self, range, |key, _| key.to_vec())
    }

    fn key_after(&self, key: &[u8], bytes: usize) -> Result<Option<Vec<u8>>, Error> {
        let in_tables = self.tree.levels.runs().filter_map(|run| levels::key_after(run, key, bytes));
        Ok(in_tables.map(<[u8]>::to_vec).chain(self.tree.memtable.key_after(key, bytes)?).min())
    }

    fn find(&self, key: &[u8], reverse: bool) -> Result<Option<(Block, usize)>, Error> {
        self.read(|| self.tree.find(key, reverse))
    }

    fn find_last(&self, key: &[u8]) -> Result<Option<(Block, usize)>, Error> {
        Ok(self.read(|| self.tree.find_last(key))?.map(|block| (block, 0)))
    }

    fn find_version(&self, key: &[u8]) -> Result<Option<(Block, usize)>, Error> {
        Ok(self.read(|| self.tree.find_version(key))?.map(|block| (block, 0)))
    }

    fn last_version(&self, key: &[u8]) -> Result<Option<Entry<'_>>, Error> {
        let found = self.find_version(key)?;
        Ok(found.map(|(block, position)| Entry { key: block.key(position).to_vec().into(), value: None }))
    }

    fn apply(&mut self, mut batch: Batch) -> Result<(), Error> {
        self.apply_lent(&mut batch)
    }

    fn apply_lent(&mut self, batch: &mut Batch) -> Result<(), Error> {
        check_size(batch)?;
        self.change(|store| if batch.is_empty() { Ok(()) } else { store.write(batch) })
    }

    fn compact_step(&mut self) -> Result<bool, Error> {
        self.change(Self::compact_some)
    }

    fn checkpoint_step(&mut self, checkpoint: &mut Checkpoint) -> Result<Progress, Error> {
        self.change(|store| store.checkpoint_some(checkpoint))
    }

    /// Merges everything into one run, which needs space for a copy of the live pairs.
    fn shrink_step(&mut self) -> Result<Progress, Error> {
        self.change(Self::shrink_some)
    }

    fn flush(&mut self) -> Result<(), Error> {
        self.wal.syncing(&self.health)().inspect(|()| self.wal.check_flushed())
    }

    fn flushing(&self) -> Option<Flushing> {
        Some(Box::new(self.wal.syncing(&self.health)))
    }

    /// Writes the memtable to a table, whose length the manifest knows. The log is then empty, and has nothing to lose. If the
    /// table does not fit on the disk, the log stays.
    fn close(&mut self) -> Result<(), Error> {
        if self.health.check().is_err() {
            return Ok(());
        }
        self.change(|store| {
            store.give_up().and_then(|()| store.thaw())?;
            if store.logged > 0 {
                store.freeze();
                fits(store.continue_flush(u64::MAX))?;
            }
            fits(store.vouch_for_log())?;
            store.directory.mark_closed()
        })
    }

    /// `keys` and `size` are estimates once a store of more than 100,000 entries has had many overwrites, until all its tables
    /// are merged. The sizes on disk are those of the log and the tables, and their live part is always an estimate.
    fn status(&self) -> Status {
        Status {
            name: "lsm",
            keys: self.tree.live.keys(),
            size: self.tree.live.size(),
            disk_size: self.wal.end + levels::measure(self.tree.levels.runs()).bytes,
            live_disk_size: self.wal.end + plan::live_bytes(&self.tree.levels, self.in_tables.keys()),
        }
    }

    fn lsm_use(&self) -> Option<LsmUse> {
        let reads = self.directory.block_reads.load(Relaxed);
        Some(LsmUse { reads, writes: self.directory.block_writes, log_bytes: self.wal.end, ..self.tree.cache.usage() })
    }

    fn lsm_levels(&self) -> Vec<LsmLevel> {
        self.tree.levels.0.iter().map(levels::measure).collect()
    }

    fn room_to_spill(&self) -> Result<Option<u64>, Error> {
        Ok(Some(self.disk().free_space()?.unwrap_or(u64::MAX)))
    }
}
