//! An append-only log of batches with all keys in memory, after Bitcask (Sheehy and Smith, "Bitcask: A Log-Structured
//! Hash Table for Fast Key/Value Data", 2010), but with an ordered map as its keydir.
//!
//! A batch is one record, which is written with one write and checked as a whole. So a batch is there completely or not
//! at all. The keydir holds the place and the checksum of each live key's value: a read takes one lookup and one disk
//! read, and a value that does not match is reported, never returned. [`recovery`] rebuilds the keydir when the file is
//! opened. It cuts a torn tail, and refuses a file that is damaged where it was durable, or unreadable. A caller with a
//! copy of the data can then use [`BitCask::open_empty`], which sets the old file aside.
//!
//! Overwritten and removed values stay in the file until [`compaction`] copies the live pairs to a new file, step by step,
//! and renames it over the old one. No store is ever read from two files, so no older file can bring a removed key back.
//!
//! After any disk error or corruption the store refuses all further use, because after a failed write or sync the
//! contents of the file are unknown. It has to be opened again. A full disk is no such error: the batch has failed, and the
//! store stays as it was.

mod checks;
mod compaction;
mod data;
mod format;
mod generation;
mod keydir;
mod recovery;
#[cfg(test)]
pub(super) mod tests;

use std::sync::Arc;

use super::{Batch, Block, Engine, Error, Flushing, KeyRange, Pair, Progress, Status, Storage, closed};
use crate::checks::Model;
use compaction::Compaction;
use data::Data;
use engine_base::disk::{self, Disk, File};
use format::{FILE_HEADER, FileHeader, OPERATION_HEADER, RecordBuffer};
use generation::Generation;
use keydir::Entry;
use recovery::Recovered;

/// The longest key, in bytes.
pub const MAX_KEY: usize = 1 << 24;
/// The longest value, in bytes.
pub const MAX_VALUE: usize = 1 << 30;
/// The largest batch: the bytes of its keys and values, and 8 for each operation.
pub const MAX_BATCH: usize = 1 << 31;

knob! {
    /// A larger buffer shrinks to this size after its record is written.
    KEEP_BUFFER = "bitcask.keep_buffer", 1 << 20, at least 0
}

/// When to compact. Both limits must be reached.
///
/// Garbage is everything in the file except its header and the operations that set live keys. Headers of records count
/// as garbage, although a compaction writes a new one for each mebibyte.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BitCaskOptions {
    /// Compact only if at least this many bytes are garbage.
    pub compact_garbage_bytes: u64,
    /// Compact only if at least this share of the file is garbage, in percent.
    pub compact_garbage_percent: u8,
    /// Whether to compact when the store is opened, if `compact_garbage_percent` alone is reached.
    pub compact_on_open: bool,
}

impl Default for BitCaskOptions {
    fn default() -> Self {
        Self { compact_garbage_bytes: 16 << 20, compact_garbage_percent: 50, compact_on_open: false }
    }
}

pub struct BitCask<D: Disk> {
    disk: D,
    paths: Paths,
    options: BitCaskOptions,
    current: Generation<D::File>,
    /// The file that is to replace the current one.
    compaction: Option<Compaction<D::File>>,
    /// Whether a compaction is due for which the disk had no space.
    put_off: bool,
    /// The generation that [`Storage::shrink_step`] replaces.
    shrinks: Option<u64>,
    record: RecordBuffer,
    /// `None` unless step checks are on.
    pub(crate) model: Option<Model>,
    /// The last field, so that the store stays locked until it has closed its file. A reader may keep that longer.
    _lock: D::Lock,
}

/// The paths of a store's files.
struct Paths {
    dir: String,
    data: String,
    /// A new data file, until it is complete, durable and renamed.
    next: String,
    /// A data file that was set aside.
    damaged: String,
    lock: String,
}

impl Paths {
    fn new(dir: &str) -> Self {
        let path = |name| if dir.is_empty() { String::from(name) } else { format!("{dir}/{name}") };
        Self {
            dir: dir.to_owned(),
            data: path("data"),
            next: path("data.next"),
            damaged: path("data.damaged"),
            lock: path("lock"),
        }
    }

    /// Makes the names in the directory durable, and those of the directory and its parents.
    fn sync<D: Disk>(&self, disk: &D) -> Result<(), disk::Error> {
        disk.sync_dir(&self.dir)?;
        for (end, _) in self.dir.rmatch_indices('/') {
            disk.sync_dir(&self.dir[..end])?;
        }
        if self.dir.is_empty() { Ok(()) } else { disk.sync_dir("") }
    }
}

impl<D: Disk> BitCask<D> {
    /// Opens and locks the store in a directory, which is created if it is missing. Cuts a torn tail, and removes the
    /// remains of an interrupted compaction.
    ///
    /// Fails with [`disk::ErrorKind::Locked`] while another handle has the store open, with [`Error::Corrupt`] if the file is
    /// damaged where it was durable, and with [`Error::Unreadable`] if it cannot be read.
    pub fn open(disk: D, dir: &str, options: BitCaskOptions) -> Result<Self, Error> {
        let (paths, lock) = Self::enter(&disk, dir)?;
        Self::recover(disk, paths, lock, options)
    }

    /// Opens an empty store in a directory. Renames an existing data file to `data.damaged`, durably, and replaces an
    /// older file of that name.
    pub fn open_empty(disk: D, dir: &str, options: BitCaskOptions) -> Result<Self, Error> {
        let (paths, lock) = Self::enter(&disk, dir)?;
        closed::unmark(&disk, dir)?;
        if disk.exists(&paths.data)? {
            probe!("a store was set aside");
            disk.rename(&paths.data, &paths.damaged)?;
        }
        Self::recover(disk, paths, lock, options)
    }

    /// Creates the directory if it is missing, and locks it.
    fn enter(disk: &D, dir: &str) -> Result<(Paths, D::Lock), Error> {
        let paths = Paths::new(dir);
        disk.create_dir(dir)?;
        let lock = disk.lock(&paths.lock)?;
        Ok((paths, lock))
    }

    fn recover(disk: D, paths: Paths, lock: D::Lock, options: BitCaskOptions) -> Result<Self, Error> {
        if disk.exists(&paths.next)? {
            probe!("an interrupted compaction left a file");
            tracing::info!(target: "engine::storage::bitcask", path = paths.next, "removed what an interrupted compaction left");
            disk.remove(&paths.next)?;
        }
        // Before anything is written: the names that were renamed or removed above must not come back after a crash.
        paths.sync(&disk)?;
        if !disk.exists(&paths.data)? {
            closed::require_new(&disk, &paths.dir, &paths.data)?;
            compaction::create(&disk, &paths)?;
        }
        let file = disk.open(&paths.data)?;
        let Recovered { keydir, generation, end, len } = recovery::recover(&file, &paths.data)?;
        if end < len {
            probe!("torn record at the tail of the store");
            tracing::info!(target: "engine::storage::bitcask", path = paths.data, end, cut = len - end, "cut the torn tail");
            disk::cut_torn_tail(&file, end, recovery::chunk(len))?;
        }
        // Before the store is used: its user may rely on everything that was found.
        file.sync()?;
        let data = Arc::new(Data::new(file, paths.data.clone(), end));
        let model = Model::if_checking(keydir.len());
        let current = Generation { number: generation, data, keydir, end };
        let (compaction, put_off, record) = (None, false, RecordBuffer::new());
        let mut store =
            Self { disk, paths, options, current, compaction, put_off, shrinks: None, record, model, _lock: lock };
        if options.compact_on_open && store.has_garbage(0) {
            match store.compact() {
                Err(error) if error.is_full() => {}
                result => result?,
            }
        }
        Ok(store)
    }

    /// Copies the live pairs to a new file, which replaces the old one. All batches are durable afterwards. If a compaction
    /// is under way, completes that one. If the disk is full, the store stays as it was.
    pub fn compact(&mut self) -> Result<(), Error> {
        self.current.data.check()?;
        let result = self.rewrite();
        let full = result.as_ref().err().filter(|error| error.is_full()).cloned();
        let result = self.unless_full(result);
        self.current.data.or_fail(result)?;
        full.map_or(Ok(()), Err)
    }

    /// Makes all batches durable, and says so in the file's header. Without that, a shortened file or damage to the last flush
    /// would look like a torn tail. That flush is the whole database if it was just copied.
    #[doc(hidden)]
    pub fn vouch(&mut self) -> Result<(), Error> {
        self.flush()?;
        self.check_flushed();
        let Generation { number, data, end, .. } = &self.current;
        // Write the header even if the file seems to have it: after a failed sync, it can be in the page cache only.
        // The header lies in one sector, so a crash leaves the old or the new one.
        let header = FileHeader { generation: *number, base: *end };
        let written = data.file.write_at(&header.encode(), 0).and_then(|()| data.file.sync());
        data.or_fail(written.map_err(Error::from))
    }

    #[doc(hidden)]
    pub fn disk(&self) -> &D {
        &self.disk
    }

    /// Whether at least this many bytes are garbage, and the limit in percent is reached.
    fn has_garbage(&self, bytes: u64) -> bool {
        let status = self.status();
        let garbage = status.garbage_disk_size();
        let percent = u128::from(self.options.compact_garbage_percent);
        garbage >= bytes && u128::from(garbage) * 100 >= u128::from(status.disk_size) * percent
    }

    /// Writes a batch as one record. While the store is compacted, the new file gets it too.
    fn append(&mut self, batch: &Batch) -> Result<(), Error> {
        self.record.clear(KEEP_BUFFER.get());
        for (key, value) in &batch.operations {
            self.record.push(key, value.as_deref());
        }
        let mut result = self.current.append(&mut self.record, batch);
        if self.compaction.is_some() && result.as_ref().is_err_and(Error::is_full) {
            // The new file takes space that the batch needs more.
            self.give_up_compaction()?;
            result = self.current.append(&mut self.record, batch);
        }
        result?;
        if let Some(model) = &mut self.model {
            model.apply(batch);
        }
        let Some(compaction) = &mut self.compaction else { return Ok(()) };
        let result = compaction.next.append(&mut self.record, batch);
        self.unless_full(result)
    }

    /// Begins a compaction if there is enough garbage. Continues one in proportion to what batches write.
    fn keep_up(&mut self) -> Result<(), Error> {
        if self.compaction.is_none() && self.has_garbage(self.options.compact_garbage_bytes) {
            let result = self.try_compaction();
            self.unless_full(result)?;
        }
        while self.compaction.as_ref().is_some_and(|compaction| compaction.is_behind(self.current.end)) {
            let result = self.compact_some();
            self.unless_full(result)?;
        }
        Ok(())
    }

    /// The keydir's entries in a range. If the store has failed, yields that error instead.
    fn places(&self, range: KeyRange) -> impl DoubleEndedIterator<Item = Result<(&[u8], Entry), Error>> + use<'_, D> {
        let failure = self.current.data.check().err();
        let range = failure.is_none().then(|| self.current.keydir.range(range));
        failure.into_iter().map(Err).chain(range.into_iter().flatten().map(Ok))
    }
}

impl<D: Disk> Storage for BitCask<D> {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, Error> {
        self.current.data.check()?;
        self.current.keydir.get(key).map(|entry| self.current.data.read(entry)).transpose()
    }

    fn scan(&self, range: KeyRange) -> impl DoubleEndedIterator<Item = Result<Pair, Error>> + '_ {
        self.places(range).map(|entry| {
            let (key, entry) = entry?;
            Ok((key.to_vec(), self.current.data.read(entry)?))
        })
    }

    fn scan_keys(&self, range: KeyRange) -> impl DoubleEndedIterator<Item = Result<Vec<u8>, Error>> + '_ {
        self.places(range).map(|entry| entry.map(|(key, _)| key.to_vec()))
    }

    fn entries(&self, range: KeyRange) -> impl DoubleEndedIterator<Item = Result<crate::Entry<'_>, Error>> + '_ {
        self.places(range).map(|place| place.map(|(key, _)| crate::Entry { key: key.into(), value: None }))
    }

    fn last_up_to(&self, key: &[u8]) -> Result<Option<crate::Entry<'_>>, Error> {
        self.current.data.check()?;
        let found = self.current.keydir.seek(key, true);
        Ok(found.map(|(leaf, position)| crate::Entry { key: leaf.pair(position).0.into(), value: None }))
    }

    fn key_after(&self, key: &[u8], bytes: usize) -> Result<Option<Vec<u8>>, Error> {
        crate::block::key_after(self, key, bytes)
    }

    fn find(&self, key: &[u8], reverse: bool) -> Result<Option<(Block, usize)>, Error> {
        self.current.data.check()?;
        Ok(self.current.keydir.seek(key, reverse).map(|(leaf, position)| {
            let data: Arc<Data<D::File>> = Arc::clone(&self.current.data);
            (Block::new(leaf, Some(data)), position)
        }))
    }

    fn apply(&mut self, batch: Batch) -> Result<(), Error> {
        self.current.data.check()?;
        check_size(&batch)?;
        if batch.is_empty() {
            return Ok(());
        }
        self.check_before_batch();
        let result = self.append(&batch);
        if result.as_ref().is_err_and(Error::is_full) {
            return result;
        }
        // If only the compaction fails, the batch is applied nevertheless; the store then has to be opened again.
        let result = result.and_then(|()| self.keep_up());
        self.current.data.or_fail(result)
    }

    fn compact_step(&mut self) -> Result<bool, Error> {
        self.current.data.check()?;
        let result = if self.put_off { self.try_compaction() } else { self.compact_some() };
        let result = self.unless_full(result);
        self.current.data.or_fail(result)?;
        Ok(self.compaction.is_some())
    }

    fn free_space(&self) -> Result<Option<u64>, Error> {
        Ok(self.disk.free_space()?)
    }

    /// Compacts the file, which needs space for a copy of the live pairs.
    fn shrink_step(&mut self) -> Result<Progress, Error> {
        self.current.data.check()?;
        if self.shrinks.is_none() {
            // A compaction that is under way may have copied what is garbage by now.
            let result = self.give_up_compaction();
            self.current.data.or_fail(result)?;
        }
        let old = *self.shrinks.get_or_insert(self.current.number);
        if self.current.number == old {
            self.compact_step()?;
        }
        if self.current.number == old && self.compaction.is_some() {
            return Ok(Progress::More);
        }
        self.shrinks = None;
        if self.current.number == old {
            self.put_off = self.has_garbage(self.options.compact_garbage_bytes);
            return Err(disk::Error::new("compact", &self.paths.data, disk::ErrorKind::NoSpace).into());
        }
        Ok(Progress::Done)
    }

    fn flush(&mut self) -> Result<(), Error> {
        self.current.data.sync(self.current.end).inspect(|()| self.check_flushed())
    }

    fn flushing(&self) -> Option<Flushing> {
        let (data, end) = (Arc::clone(&self.current.data), self.current.end);
        let next = self.compaction.as_ref().map(|Compaction { next, .. }| (Arc::clone(&next.data), next.end));
        Some(Box::new(move || {
            data.sync(end)?;
            // Others need not wait for this here, as they would in a step of the compaction.
            next.map_or(Ok(()), |(data, end)| data.sync_if_much(end))
        }))
    }

    fn close(&mut self) -> Result<(), Error> {
        // The call that failed has reported its error.
        if self.current.data.check().is_err() {
            return Ok(());
        }
        self.vouch()?;
        self.check_flushed();
        let marked = closed::mark(&self.disk, &self.paths.dir, &Engine::BitCask.to_string());
        self.current.data.or_fail(marked.map_err(Error::from))
    }

    /// The sizes on disk are those of the data file. [`BitCaskOptions`] defines garbage.
    fn status(&self) -> Status {
        Status {
            name: "bitcask",
            keys: self.current.keydir.len(),
            size: self.current.keydir.size(),
            disk_size: self.current.end,
            live_disk_size: FILE_HEADER as u64 + self.current.keydir.disk_size(),
        }
    }
}

/// Refuses a batch that exceeds the limits of the format.
pub(super) fn check_size(batch: &Batch) -> Result<(), Error> {
    let check = |what, size, limit| if size > limit { Err(Error::TooLarge { what, size, limit }) } else { Ok(()) };
    let mut size = 0;
    for (key, value) in &batch.operations {
        let value_len = value.as_ref().map_or(0, Vec::len);
        check("key", key.len(), MAX_KEY)?;
        check("value", value_len, MAX_VALUE)?;
        size += OPERATION_HEADER + key.len() + value_len;
    }
    check("batch", size, MAX_BATCH)
}
