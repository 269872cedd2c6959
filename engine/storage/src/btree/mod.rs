//! A B+ tree on disk, for data that is larger than memory.
//!
//! ```text
//! BTree    batches, lookups, scans
//!   search, pooled, reader          how keys are found, by several threads at once
//!   tree, balance, chain, meta      what the pages mean: nodes, long pairs, free pages
//!     value, heap, wide             where wide values are, and how they are compressed
//!     bulk                          how large batches load and free whole leaves
//!     hash                          how equal values are found without the tree
//!     shrink                        how free pages go back to the disk
//!     removal                       how many keys a batch has the space to remove
//!     versions                      which version of each page the data file must have
//!     pages                         transactions: commit, undo, redo
//!       pool, replacement           the pages in memory
//!         probation                 how scans leave the others there
//!         resident                  how the way to a hash bucket stays there
//!         cleaner                   how dirty pages are written before they are replaced
//!       file, read_ahead            the pages on disk
//!       log, checkpoint             what happened to pages since a checkpoint
//! ```
//!
//! A batch is a transaction. It is durable when the log is: after [`Storage::flush`], or when a page that it changed has to
//! leave the memory. [`pages`] tells how a crash leaves whole batches. When a store is opened, it repeats what the log says,
//! and undoes the last batch if that was not complete.
//!
//! The store keeps to its limit of memory, apart from the [`resident`] pages, those that an operation works on, and the
//! record of a batch.
//! A batch has the store for itself. Readers share it, and wait for the disk side by side, see [`reader`].
//!
//! When the disk is full, a batch that needs space fails without consequences, and reads continue. After any other error the
//! store has to be opened again, see [`crate::health`]. A damaged page is found when it is read. The store then notes the damage in
//! a file, and does not open any more.

mod balance;
mod bulk;
mod chain;
mod checkpoint;
mod checks;
mod cleaner;
mod directory;
mod file;
mod hash;
mod heap;
mod log;
mod meta;
mod node;
mod page;
mod pages;
mod patch;
mod pool;
mod pooled;
mod probation;
mod ranges;
mod read_ahead;
mod reader;
mod removal;
mod replacement;
mod resident;
mod sample;
mod scan;
mod search;
mod shrink;
mod survey;
#[cfg(test)]
mod tests;
mod tree;
mod value;
mod versions;
mod wide;

use std::sync::Arc;

pub use self::hash::HashUse;
pub use self::heap::HeapUse;
pub use self::replacement::Replacement;
pub use self::survey::{Level, PoolUse, Survey};

use self::bulk::{LARGE_BATCH, Operation};
use self::directory::{DAMAGE, DAMAGED, DATA, Directory};
use self::file::{DataFile, MAX_PAGE, MIN_PAGE, is_page_size};
use self::log::Log;
use self::meta::Totals;
use self::node::Cell;
use self::page::Page;
use self::pages::{MIN_POOL, Pages, SPACE_PER_BYTE};
use self::pool::{Access, Pool};
use self::pooled::Pooled;
use self::reader::Reader;
use self::scan::Scan;
use self::search::{Cut, Search as _};
use self::value::Placement;
use super::bitcask::check_size;
use super::{
    Batch, Block, Checkpoint, Compression, Copies, Cost, Engine, Entry, Error, Flushing, KeyRange, Packed, Pair,
    Progress, Status, Storage,
};
use crate::checks::{Model, assert_path_synced};
use crate::closed::{self, REMEDY};
use crate::health::{Health, is_full};
use engine_base::disk::{self, Disk, ErrorKind, File as _};
use engine_base::latch::Latch;

knob! {
    /// A store that is closed leaves a log of fewer bytes as it is.
    SHORT_LOG = "btree.short_log", 64 << 10, at least 0
}

knob! {
    /// How many pages a step visits or changes when the store shrinks.
    SHRINK_PAGES = "btree.shrink_pages", 128, at least 1
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BTreeOptions {
    /// The size of a page in bytes: a power of two from 512 to 32768. An existing store keeps its own. Larger pages are
    /// better for scans, and smaller ones for single changes.
    pub page_size: usize,
    /// The memory for pages in bytes. A store always keeps at least four pages.
    pub memory: usize,
    /// Which page leaves the memory when it is full.
    pub replacement: Replacement,
    /// A checkpoint begins when the log has this many bytes. The first change of a page after it logs the whole page. So a
    /// longer log costs fewer writes, and more time to open the store after a crash.
    pub log_bytes: u64,
    /// How new records of the log, and new values that leave their leaf, are packed. It can change at any start.
    pub compression: Compression,
    /// Whether wide values go into a table heap instead of the leaves. It can change at any start.
    pub heap: bool,
}

impl Default for BTreeOptions {
    fn default() -> Self {
        Self {
            page_size: 4 << 10,
            memory: 64 << 20,
            replacement: Replacement::Clock,
            log_bytes: 256 << 20,
            compression: Compression::None,
            heap: false,
        }
    }
}

/// A store for data that is larger than memory: a B+ tree of pages, with a log.
pub struct BTree<D: Disk> {
    pages: Latch<Pages<D>>,
    /// The file of `pages`, for readers that do not hold the latch.
    file: Arc<DataFile<D::File>>,
    health: Arc<Health>,
    directory: Directory<D>,
    options: BTreeOptions,
    status: Status,
    page_size: u64,
    /// Whether a batch can change pages of the heap.
    has_heap: bool,
    /// Whether the hash index has records. It stays when they are gone.
    has_groups: bool,
    /// Whether the hash index may still lack older groups.
    is_filling_hash: bool,
    /// `None` unless step checks are on.
    pub(crate) model: Option<Model>,
    /// The last field, so that the store stays locked until it has closed its files.
    _lock: D::Lock,
}

impl<D: Disk> BTree<D> {
    /// Opens and locks the store in a directory, which is created if it is missing.
    ///
    /// Fails with [`disk::ErrorKind::Locked`] while another handle has the store open, with [`Error::Corrupt`] if it is
    /// damaged where it was durable, and with [`Error::Unreadable`] if it cannot be read.
    pub fn open(disk: D, dir: &str, options: BTreeOptions) -> Result<Self, Error> {
        let (directory, lock) = Directory::enter(disk, dir)?;
        if directory.has(DAMAGE)? {
            let (path, file) = (directory.file(DATA), directory.open(DAMAGE)?);
            let mut reason = vec![0; file.len()? as usize];
            disk::read_steadily(&file, &mut reason, 0).map_err(Error::from_read)?;
            let (found, note) = (String::from_utf8_lossy(&reason), directory.file(DAMAGE));
            let reason = format!(
                "damage was found before ({found}); restore a backup, or remove {note:?} to read the other pages"
            );
            return Err(Error::Corrupt { path, offset: 0, reason });
        }
        if !directory.has(DATA)? {
            require_new(&directory)?;
        }
        Self::recover(directory, lock, options)
    }

    /// Opens an empty store in a directory. Renames an existing data file to `data.damaged`, durably, and replaces an older
    /// file of that name.
    pub fn open_empty(disk: D, dir: &str, options: BTreeOptions) -> Result<Self, Error> {
        let (directory, lock) = Directory::enter(disk, dir)?;
        closed::unmark(directory.disk(), dir)?;
        if directory.has(DATA)? {
            directory.rename(DATA, DAMAGED)?;
        }
        if directory.has(DAMAGE)? {
            directory.remove(DAMAGE)?;
        }
        Self::recover(directory, lock, options)
    }

    fn recover(directory: Directory<D>, lock: D::Lock, options: BTreeOptions) -> Result<Self, Error> {
        // Before anything is written: the names that were renamed or removed must not come back after a crash.
        directory.sync()?;
        if !directory.has(DATA)? {
            create(&directory, options.page_size)?;
        }
        let file = Arc::new(DataFile::open(directory.open(DATA)?, &directory.file(DATA))?);
        let health = Arc::new(Health::new(directory.file(DATA)));
        let (log, analysis) = Log::open(directory.clone(), &file, Arc::clone(&health))?;
        if should_check!("a B+ tree recovers from durable files") {
            assert_path_synced(directory.disk(), &directory.file(DATA));
            log.check_flushed();
        }
        let capacity = (options.memory / file.page_size()).max(MIN_POOL);
        let mut pages = Pages::new(Arc::clone(&file), log, Pool::new(options.replacement, capacity), capacity);
        pages.log.compression = options.compression;
        pages.recover(analysis.open)?;
        pages.log.link_old()?;
        pages.placement = Placement { heap: options.heap, compression: options.compression };
        let status = status(&mut pages)?;
        let has_heap = options.heap || !pages.heap_use()?.is_empty();
        let has_groups = pages.has_groups()?;
        let page_size = pages.page_size() as u64;
        Ok(Self {
            model: Model::if_checking(status.keys),
            pages: Latch::new(pages),
            file,
            health,
            directory,
            options,
            status,
            page_size,
            has_heap,
            has_groups,
            is_filling_hash: true,
            _lock: lock,
        })
    }

    /// The size of a page in bytes.
    pub fn page_size(&self) -> usize {
        self.page_size as usize
    }

    /// Reads the whole store, checks it, and tells what its pages are used for.
    pub fn survey(&self) -> Result<Survey, Error> {
        self.latched(survey::survey)
    }

    /// How the buffer pool is used. It reads nothing.
    pub fn pool_use(&self) -> PoolUse {
        PoolUse::of(&self.pages.read())
    }

    /// Runs reads that have no effect, not even on the pages in memory. Whoever watches a simulation needs them: it must go on
    /// as if nobody did.
    pub fn unnoticed<T>(&self, read: impl FnOnce() -> T) -> T {
        self.pages.write().is_watched = true;
        let result = read();
        self.pages.write().is_watched = false;
        result
    }

    #[doc(hidden)]
    pub fn disk(&self) -> &D {
        self.directory.disk()
    }

    /// Runs a read beside those of other threads.
    fn read<T>(&self, access: Access, read: impl FnOnce(&mut Reader<'_, D>) -> Result<T, Error>) -> Result<T, Error> {
        self.health.check()?;
        let mut reader = Reader::new(&self.pages, &self.file, access);
        let result = read(&mut reader);
        if result.is_ok() || reader.pages().is_watched { result } else { self.note(reader.pages(), result) }
    }

    /// Runs a search for which no other reader waits. `None` if it gives up, or cannot run.
    fn pooled<T>(&self, access: Access, search: impl FnOnce(&mut Pooled<'_>) -> Option<T>) -> Option<T> {
        let pages = self.pages.read();
        if pages.is_watched || self.health.check().is_err() { None } else { Pooled::run(&pages.pool, access, search) }
    }

    /// See [`Search::seek`](search::Search::seek).
    fn seek(&self, access: Access, cut: Cut<'_>, reverse: bool) -> Result<Option<(Page, usize)>, Error> {
        match self.pooled(access, |pooled| pooled.seek(cut, reverse)) {
            None => self.read(access, |pages| pages.seek(cut, reverse)),
            found => Ok(found),
        }
    }

    /// Runs what needs all of [`Pages`]. Other threads wait until it is done.
    fn latched<T>(&self, run: impl FnOnce(&mut Pages<D>) -> Result<T, Error>) -> Result<T, Error> {
        self.read(Access::Lookup, |reader| run(reader.pages()))
    }

    /// The pair of a cell. Only a long one needs other pages, and so the latch.
    fn pair(&self, cell: &Cell<'_>, access: Access) -> Result<Pair, Error> {
        if cell.is_whole() {
            return Ok((cell.key(), cell.value.to_vec()));
        }
        self.read(access, |pages| Ok((pages.key(cell)?, pages.value(cell)?)))
    }

    fn key(&self, cell: &Cell<'_>, access: Access) -> Result<Vec<u8>, Error> {
        if cell.spill.is_none() { Ok(cell.key()) } else { self.read(access, |pages| pages.key(cell)) }
    }

    /// Copies a pair, and for a scan its neighbours up to the next long pair. Other readers need not wait for the copy.
    fn block(&self, leaf: &Page, position: usize, access: Access) -> Result<(Block, usize), Error> {
        let cell = leaf.cell(position);
        if !cell.is_whole() {
            let (key, value) = self.pair(&cell, access)?;
            return Ok((Block::of(&key, &value), 0));
        }
        let neighbours = if access == Access::Scan { usize::MAX } else { 0 };
        let is_short = |&position: &usize| leaf.is_whole(position);
        let before = (0..position).rev().take(neighbours).take_while(is_short).count();
        let end = position + 1 + (position + 1..leaf.count()).take(neighbours).take_while(is_short).count();
        let cells = (position - before..end).map(|position| leaf.cell(position));
        let capacity = cells.len() * (cell.prefix.len() + leaf.used() / leaf.count());
        Ok((Block::of_sorted(cells.map(|cell| [cell.prefix, cell.suffix, cell.value]), capacity), before))
    }

    /// Ends the use of the store if the result is an error other than a full disk, and notes damage.
    fn note<T>(&self, pages: &mut Pages<D>, result: Result<T, Error>) -> Result<T, Error> {
        // Only one sync reports a failed write-back. Whoever got that error has ended the use of the store under this latch.
        let mut failure = || self.health.check().err().or_else(|| pages.failed_write_back());
        let result = result.map_err(|error| if error.is_loss() { failure().unwrap_or(error) } else { error });
        if let Err(error) = &result
            && error.is_loss()
        {
            probe!("a page that is read is damaged");
            if let Err(error) = self.directory.create(DAMAGE, error.to_string().as_bytes()) {
                tracing::warn!(target: "engine::storage::btree", %error, "the damage could not be noted, so the store has to find it again");
            }
        }
        self.health.note(result)
    }

    /// Runs a transaction, or undoes it if the disk is full.
    fn commit<T>(&self, transaction: impl FnOnce(&mut Pages<D>) -> Result<T, Error>) -> Result<T, Error> {
        let mut pages = self.pages.write();
        match transaction(&mut pages) {
            Err(error) if is_full(&error) => {
                pages.abort().map_err(|error| self.health.end(error))?;
                let freed = pages.free_log(self.options.log_bytes);
                self.note(&mut pages, freed)?;
                Err(error)
            }
            result => self.note(&mut pages, result),
        }
    }

    fn has_hash(&self) -> bool {
        self.pages.read().hash_header != 0
    }

    /// Does a step of filling the hash index, and returns whether the next one can follow. A full disk only delays it.
    fn fill_hash(&mut self, operations: usize) -> Result<bool, Error> {
        self.is_filling_hash = self.has_hash();
        if !self.is_filling_hash {
            return Ok(false);
        }
        // All reads belong to the transaction: each can find the disk full when it replaces a dirty page.
        let step = self.commit(|pages| {
            let is_filling = pages.is_filling_hash()? && pages.fill_hash(operations)?;
            let step = (is_filling, status(pages)?, pages.has_groups()?);
            pages.commit()?;
            Ok(step)
        });
        match step {
            Err(error) if is_full(&error) => Ok(false),
            step => {
                (self.is_filling_hash, self.status, self.has_groups) = step?;
                Ok(self.is_filling_hash)
            }
        }
    }

    /// Does a step of a checkpoint. If the disk is full, the log stays as it is until there is space.
    fn checkpoint(&self, log_bytes: u64) -> Result<(), Error> {
        let result = {
            let mut pages = self.pages.write();
            let result = pages.checkpoint(log_bytes);
            self.note(&mut pages, result)
        };
        match result {
            Err(error) if is_full(&error) => {
                tracing::warn!(target: "engine::storage::btree", %error, "the disk is full, so the log of pages cannot be shortened");
                Ok(())
            }
            result => result,
        }
    }
}

/// Fails if a directory without a data file has lost that file.
fn require_new<D: Disk>(directory: &Directory<D>) -> Result<(), Error> {
    let path = directory.file(DATA);
    closed::require_new(directory.disk(), directory.path(), &path)?;
    // A crash in `open_empty` leaves the logs of the file that was set aside.
    if !directory.has(DAMAGED)?
        && let Some(log) = Log::find_used(directory)?
    {
        return Err(Error::Corrupt {
            path,
            offset: 0,
            reason: format!("the file is missing, but there is {log}{REMEDY}"),
        });
    }
    Ok(())
}

/// Creates the files of a store. The data file comes last, so a directory with one has a log too.
fn create<D: Disk>(directory: &Directory<D>, page_size: usize) -> Result<(), Error> {
    if !is_page_size(page_size) {
        let reason = format!("a page has {MIN_PAGE} to {MAX_PAGE} bytes, a power of two, and not {page_size}");
        return Err(disk::Error::new("create", directory.file(DATA), ErrorKind::Other(reason)).into());
    }
    let number = directory.logs()?.last().map_or(1, |last| last + 1);
    Log::create(directory, number)?;
    directory.create(DATA, &meta::new_file(page_size, number))?;
    Ok(())
}

/// Runs a batch as a transaction.
fn run<D: Disk>(pages: &mut Pages<D>, batch: &Batch) -> Result<Status, Error> {
    if pages.log.compression != Compression::None || pages.begins_hash(batch) || pages.begins_heap(batch) {
        pages.raise_format()?;
    }
    let Totals { mut keys, mut size } = pages.totals()?;
    // In the order of the keys, an operation finds the pages of the one before in memory. Of several on a key, the last one
    // stays the last.
    let mut operations: Vec<&Operation> = batch.operations.iter().collect();
    operations.sort_by_key(|(key, _)| key);
    let is_large = operations.len() >= LARGE_BATCH.get();
    let (mut rest, mut finger) = (&operations[..], None);
    let others;
    if is_large && operations.iter().all(|(_, value)| value.is_none()) {
        others = pages.free_leaves(&operations, |pair| (keys, size) = (keys - 1, size - pair as u64))?;
        rest = &others;
    }
    while let Some((key, value)) = rest.split_off_first() {
        let old = match value {
            Some(value) => pages.set(key, value, &mut finger)?,
            None => pages.remove(key, &mut finger)?,
        };
        if let Some(old) = old {
            (keys, size) = (keys - 1, size - (key.len() + old) as u64);
        }
        if let Some(value) = value {
            (keys, size) = (keys + 1, size + (key.len() + value.len()) as u64);
        }
        // A split has ended the finger, and the next keys may fill more leaves.
        if is_large && finger.is_none() {
            let loaded;
            (loaded, rest) = rest.split_at(pages.load_leaves(rest)?);
            keys += loaded.len() as u64;
            size +=
                loaded.iter().map(|(key, value)| (key.len() + value.as_ref().map_or(0, Vec::len)) as u64).sum::<u64>();
        }
    }
    pages.update_hash(&operations)?;
    pages.set_totals(Totals { keys, size })?;
    let status = status(pages)?;
    pages.commit()?;
    Ok(status)
}

/// The sizes on disk are those of the data file, in which free pages are garbage.
fn status<D: Disk>(pages: &mut Pages<D>) -> Result<Status, Error> {
    let Totals { keys, size } = pages.totals()?;
    let (all, free) = pages.page_counts()?;
    let bytes = |count: u32| u64::from(count) * pages.page_size() as u64;
    Ok(Status { name: "btree", keys, size, disk_size: bytes(all), live_disk_size: bytes(all - free.min(all)) })
}

impl<D: Disk> Storage for BTree<D> {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, Error> {
        match self.pooled(Access::Lookup, |pooled| pooled.seek(Cut::After(key), true)) {
            Some((leaf, position)) if leaf.is_whole(position) => {
                Ok(Some(leaf.cell(position)).filter(|cell| cell.has_key(key)).map(|cell| cell.value.to_vec()))
            }
            _ => self.read(Access::Lookup, |pages| pages.get(key)),
        }
    }

    fn scan(&self, range: KeyRange) -> impl DoubleEndedIterator<Item = Result<Pair, Error>> + '_ {
        Scan::new(self, range, Self::pair)
    }

    fn scan_keys(&self, range: KeyRange) -> impl DoubleEndedIterator<Item = Result<Vec<u8>, Error>> + '_ {
        Scan::new(self, range, Self::key)
    }

    fn last_up_to(&self, key: &[u8]) -> Result<Option<Entry<'_>>, Error> {
        let Some((leaf, position)) = self.seek(Access::Lookup, Cut::After(key), true)? else { return Ok(None) };
        Ok(Some(Entry { key: self.key(&leaf.cell(position), Access::Lookup)?.into(), value: None }))
    }

    fn copy_last(&self, keys: &Packed) -> Option<Copies> {
        let (mut copies, group) = (Copies::with_capacity(keys.len()), pooled::GROUP.get());
        // A reader that has missed a page can add it between two groups.
        for first in (0..keys.len()).step_by(group) {
            self.pooled(Access::Lookup, |pooled| {
                pooled.copy_last(keys, first..keys.len().min(first + group), &mut copies);
                Some(())
            })?;
        }
        Some(copies)
    }

    fn find(&self, key: &[u8], reverse: bool) -> Result<Option<(Block, usize)>, Error> {
        let cut = if reverse { Cut::After(key) } else { Cut::Before(key) };
        let Some((leaf, position)) = self.seek(Access::Scan, cut, reverse)? else {
            return Ok(None);
        };
        if wide::is_ahead(&leaf, position, reverse) {
            return self.read(Access::Scan, |pages| wide::block(pages, &leaf, position, reverse)).map(Some);
        }
        self.block(&leaf, position, Access::Scan).map(Some)
    }

    fn find_range(&self, first: &[u8], last: &[u8], pairs: usize) -> Result<Option<(Block, usize)>, Error> {
        let Some((leaf, position)) = self.seek(Access::Scan, Cut::Before(first), false)? else {
            return Ok(None);
        };
        let end = ranges::end_in(&leaf, last).max(position + 1);
        if !(position..end).all(|position| leaf.is_whole(position)) && wide::is_ahead(&leaf, position, false) {
            return self.read(Access::Scan, |pages| wide::block(pages, &leaf, position, false)).map(Some);
        }
        if !leaf.is_whole(position) {
            return self.block(&leaf, position, Access::Scan).map(Some);
        }
        let following = match (pairs / leaf.count()).min(ranges::MAX_BYTES.get() / leaf.size()) {
            0 => Vec::new(),
            count => {
                self.read(Access::Scan, |pages| ranges::leaves_after(pages, (&leaf.cell(position).key(), last), count))?
            }
        };
        Ok(Some((ranges::block(&leaf, position..end, &following, last), 0)))
    }

    fn find_range_back(&self, first: &[u8], last: &[u8]) -> Result<Option<(Block, usize)>, Error> {
        let Some((leaf, position)) = self.seek(Access::Scan, Cut::After(last), true)? else { return Ok(None) };
        // A pair before `first` comes along, and tells the caller that its range has ended.
        let start = leaf.locate(first).0.saturating_sub(1).min(position);
        if !(start..=position).all(|position| leaf.is_whole(position)) {
            return self.find(last, true);
        }
        Ok(Some((ranges::block(&leaf, start..position + 1, &[], last), position - start)))
    }

    fn key_after(&self, key: &[u8], bytes: usize) -> Result<Option<Vec<u8>>, Error> {
        self.read(Access::Scan, |pages| ranges::key_after(pages, key, (bytes / self.page_size()).max(1)))
    }

    fn find_last(&self, key: &[u8]) -> Result<Option<(Block, usize)>, Error> {
        let found = self.seek(Access::Lookup, Cut::After(key), true)?;
        found.map(|(leaf, position)| self.block(&leaf, position, Access::Lookup)).transpose()
    }

    /// A bucket begins on probation, like a leaf of ordered entries, because most are not needed again soon.
    fn find_equal(&self, prefix: &[u8]) -> Result<Option<Block>, Error> {
        self.read(Access::Scan, |reader| {
            reader.uses_resident_pages = true;
            let header = reader.pages().hash_header;
            hash::find(reader, header, prefix)
        })
    }

    fn apply(&mut self, batch: Batch) -> Result<(), Error> {
        self.health.check()?;
        check_size(&batch)?;
        if batch.is_empty() {
            return Ok(());
        }
        self.status = self.commit(|pages| run(pages, &batch))?;
        if let Some(model) = &mut self.model {
            model.apply(&batch);
        }
        self.check_step()?;
        // If this fails, the batch is applied nevertheless; the store then has to be opened again.
        self.fill_hash(batch.operations.len())?;
        self.checkpoint(self.options.log_bytes)
    }

    /// Continues a checkpoint, and the filling of a new hash index.
    fn compact_step(&mut self) -> Result<bool, Error> {
        // Readers begin no round of the cleaner, because that can take a sync of the log.
        self.latched(Pages::clean_ahead)?;
        let is_filling = self.is_filling_hash && self.fill_hash(0)?;
        if is_filling || self.pages.read().log.has_old() {
            self.checkpoint(self.options.log_bytes)?;
        }
        Ok(is_filling || self.pages.read().log.has_old())
    }

    fn checkpoint_step(&mut self, checkpoint: &mut Checkpoint) -> Result<Progress, Error> {
        self.latched(|pages| {
            let goal = *checkpoint.goal.get_or_insert(pages.log.end());
            if pages.log.first() < goal { pages.hasten_checkpoint() } else { Ok(Progress::Done) }
        })
    }

    fn shrink_step(&mut self) -> Result<Progress, Error> {
        self.health.check()?;
        let progress;
        (progress, self.status) = self.commit(|pages| {
            pages.require_space(pages.page_size())?;
            let affordable =
                pages.log.free_space()?.map_or(u64::MAX, |free| free / 2 / SPACE_PER_BYTE / self.page_size);
            let progress = pages.shrink_step(affordable.clamp(1, SHRINK_PAGES.get() as u64) as usize)?;
            Ok((progress, status(pages)?))
        })?;
        self.check_step()?;
        // The next steps need the space of the log.
        self.checkpoint(self.options.log_bytes.min(self.disk().free_space()?.map_or(u64::MAX, |free| free / 4)))?;
        if progress != Progress::Done && self.pages.read().shrink.is_none() {
            // The checkpoint was undone for lack of space. To begin again would end in the same way.
            return Err(disk::Error::new("shrink", self.directory.file(DATA), ErrorKind::NoSpace).into());
        }
        Ok(progress)
    }

    fn flush(&mut self) -> Result<(), Error> {
        self.latched(|pages| pages.log.sync().inspect(|()| pages.log.check_flushed()))
    }

    /// Writes all pages to the data file, so that the log is short when the store is opened again. Notes the lengths of both.
    fn close(&mut self) -> Result<(), Error> {
        self.health.check()?;
        let Some(pages) = self.pages.get_mut() else { return Ok(()) };
        // A checkpoint that is under way does not cover the latest changes.
        let mut result = pages.end_checkpoint();
        if result.is_ok() && pages.log.len() >= SHORT_LOG.get() as u64 {
            result = pages.checkpoint(0).and_then(|()| pages.end_checkpoint());
        }
        // The lengths need no space, so they are noted even if the checkpoint has found none.
        if result.as_ref().err().is_none_or(is_full) {
            let mark = |()| Ok(closed::mark(self.directory.disk(), self.directory.path(), &Engine::BTree.to_string())?);
            result = pages.note_closed().and_then(mark).and(result);
        }
        // After a failed sync, a later read would take a dropped page for damage.
        self.health.note(result)
    }

    fn flushing(&self) -> Option<Flushing> {
        Some(Box::new(self.pages.read().log.syncing()))
    }

    fn sample(&self) -> Result<Option<Survey>, Error> {
        self.latched(sample::sample).map(Some)
    }

    fn room_to_spill(&self) -> Result<Option<u64>, Error> {
        Ok(Some(self.disk().free_space()?.unwrap_or(u64::MAX)))
    }

    /// The log gets a changed page twice, to redo and to undo it, and reserves twice as much again for the undo: 6 times its
    /// size. New bytes also take up to twice their size in the data file. With ample space, the log reserves nothing.
    fn cost(&self) -> Cost {
        // A hashed key is also in a bucket.
        let copies = 1 + u64::from(self.has_groups);
        let for_all_keys = (6 * self.status.disk_size).min(log::AMPLE);
        // A record changes a page of the heap, and one of its map.
        let pages = copies + 2 * u64::from(self.has_heap);
        Cost { per_byte: 8 * copies, per_key: 6 * pages * self.page_size, for_all_keys }
    }

    /// Leaves half of the free space to commits and checkpoints.
    fn removable(&self, keys: &[Vec<u8>]) -> Result<usize, Error> {
        self.disk().free_space()?.map_or(Ok(keys.len()), |free| self.count_removable(keys, free / 2))
    }

    fn status(&self) -> Status {
        self.status.clone()
    }
}
