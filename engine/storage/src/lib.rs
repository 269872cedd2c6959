//! Ordered key-value storage with atomic batches.
//!
//! [`Storage::apply`] changes many keys at once. After a crash a batch is there completely or not at all, and the
//! batches that are there are a prefix of those applied. A batch is durable only after [`Storage::flush`]. In a cluster
//! the Raft log makes commits durable, and a restarted node applies again what its storage has lost.
//!
//! A caller that others may interrupt reads with [`Storage::find`]. It gets a [`Block`] of neighbouring pairs, which later
//! batches leave as it is, and then asks for the next one by its key.

#[macro_use]
extern crate engine_base;

mod any;
mod bitcask;
mod block;
mod btree;
mod checks;
#[doc(hidden)]
pub mod closed;
mod compression;
mod copies;
mod cost;
pub mod encoding;
mod groups;
mod health;
mod lsm;
mod memory;
mod packed;
mod plugin;
mod report;
mod syncs;
#[cfg(test)]
mod tests;

use std::borrow::Cow;
use std::ops::Bound;

pub use any::{AnyStorage, Engine};
pub use bitcask::{BitCask, BitCaskOptions};
pub use block::Block;
pub use btree::{BTree, BTreeOptions, HashUse, HeapUse, Level, PoolUse, Replacement, Survey};
pub use compression::Compression;
#[doc(hidden)]
pub use copies::Copies;
pub use cost::Cost;
pub use groups::GROUP_END;
pub use lsm::{Compaction, Lsm, LsmLevel, LsmOptions, LsmUse};
pub use memory::Memory;
pub use packed::Packed;
pub use plugin::{
    EngineName, EngineSetting, EngineSettingError, EngineSettings, Files, OpenStore, OpenStoreWith, Pairs,
    PluginEngine, PluginStorage, PluginStore,
};
pub use report::Report;

use engine_base::disk;

/// A range of keys. Each end can be included, excluded or unbounded.
pub type KeyRange = (Bound<Vec<u8>>, Bound<Vec<u8>>);

/// The bytes at the end of a key that tell its versions apart, for [`Storage::find_version`]. Stored filters depend on it.
pub const VERSION_BYTES: usize = 9;

pub type Pair = (Vec<u8>, Vec<u8>);

/// A key and its value, borrowed.
pub type Lent<'a> = (&'a [u8], &'a [u8]);

/// A key, with its value if the store has it in memory.
#[derive(Clone, Debug)]
pub struct Entry<'a> {
    pub key: Cow<'a, [u8]>,
    /// `None` if it has to be read with [`Storage::get`].
    pub value: Option<&'a [u8]>,
}

/// A flush that no longer needs the store.
pub type Flushing = Box<dyn FnOnce() -> Result<(), Error>>;

/// A map of byte strings, in the lexicographic order of the keys. A plugin implements the smaller [`PluginStore`] instead.
///
/// An implementation must promise this:
/// - Each read sees all batches that were applied, flushed or not. Only a batch changes the pairs: compactions,
///   checkpoints and flushes do not.
/// - After a crash, the store has a prefix of the batches, each one whole, with at least all those before the last flush.
/// - Damaged data is an [`Error::Corrupt`], and never a missing key or another value.
/// - Equal calls on equal disks have equal effects, or the simulator cannot repeat a run.
///
/// The defaults are right for any store that outlives its process. A store that replaces a default of reading, to be faster,
/// must agree with [`Storage::scan`].
pub trait Storage {
    /// The value of a key, or `None` if it was never set or was deleted. An empty value is a value.
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, Error>;
    /// Iterates over a range in key order, from both ends. A range whose start is after its end is empty.
    fn scan(&self, range: KeyRange) -> impl DoubleEndedIterator<Item = Result<Pair, Error>> + '_;
    /// Iterates over the keys of a range without reading values.
    fn scan_keys(&self, range: KeyRange) -> impl DoubleEndedIterator<Item = Result<Vec<u8>, Error>> + '_;
    /// Iterates over a range, and borrows what the store has in memory.
    fn entries(&self, range: KeyRange) -> impl DoubleEndedIterator<Item = Result<Entry<'_>, Error>> + '_ {
        self.scan_keys(range).map(|key| Ok(Entry { key: Cow::Owned(key?), value: None }))
    }
    /// The last key that is less than or equal to `key`.
    fn last_up_to(&self, key: &[u8]) -> Result<Option<Entry<'_>>, Error> {
        self.entries((Bound::Unbounded, Bound::Included(key.to_vec()))).next_back().transpose()
    }
    /// The last pair up to each key. `None` if the store would have to read its disk for that.
    fn lend_last(&self, _keys: &Packed) -> Option<Vec<Option<Lent<'_>>>> {
        None
    }
    /// Like [`Storage::lend_last`], for a store that has some of its pairs in memory. `None` if single lookups are as fast.
    #[doc(hidden)]
    fn copy_last(&self, _keys: &Packed) -> Option<Copies> {
        None
    }
    /// Finds the first pair from `key` on, or with `reverse` the last one up to it. Returns a block that the caller owns,
    /// and the pair's position in it.
    fn find(&self, key: &[u8], reverse: bool) -> Result<Option<(Block, usize)>, Error> {
        let key = Bound::Included(key.to_vec());
        let pair = if reverse {
            self.scan((Bound::Unbounded, key)).next_back().transpose()?
        } else {
            self.scan((key, Bound::Unbounded)).next().transpose()?
        };
        Ok(pair.map(|(key, value)| (Block::of(&key, &value), 0)))
    }
    /// Like [`Storage::find`] from `first` on, for a caller that stops behind `last`, and expects to read so many more pairs.
    #[doc(hidden)]
    fn find_range(&self, first: &[u8], _last: &[u8], _pairs: usize) -> Result<Option<(Block, usize)>, Error> {
        self.find(first, false)
    }
    /// Like [`Storage::find`] backwards from `last`, for a caller that stops before `first`.
    #[doc(hidden)]
    fn find_range_back(&self, _first: &[u8], last: &[u8]) -> Result<Option<(Block, usize)>, Error> {
        self.find(last, true)
    }
    /// A key that the store has or had, with about so many bytes of pairs between `key` and itself. `None` if there are
    /// fewer, or if the store would have to read them. Parallel queries divide their tables at such keys.
    #[doc(hidden)]
    fn key_after(&self, _key: &[u8], _bytes: usize) -> Result<Option<Vec<u8>>, Error> {
        Ok(None)
    }
    /// Finds the last pair up to `key`, like [`Storage::find`], for a caller that needs no neighbours.
    fn find_last(&self, key: &[u8]) -> Result<Option<(Block, usize)>, Error> {
        self.find(key, true)
    }
    /// Like [`Storage::find_last`], for a caller that only wants a pair whose key equals `key` but for its last
    /// [`VERSION_BYTES`]. If there is none, the result is `None` or another pair.
    fn find_version(&self, key: &[u8]) -> Result<Option<(Block, usize)>, Error> {
        self.find_last(key)
    }
    /// Like [`Storage::last_up_to`], for a caller that wants as little as one of [`Storage::find_version`].
    fn last_version(&self, key: &[u8]) -> Result<Option<Entry<'_>>, Error> {
        self.last_up_to(key)
    }
    /// All pairs whose keys begin with `prefix`, from a hash index. `None` if no such index has them, so that the caller has to
    /// read their range. A [`BTree`] hashes prefixes that begin with the byte 1 and end with [`GROUP_END`], if they have few pairs.
    fn find_equal(&self, _prefix: &[u8]) -> Result<Option<Block>, Error> {
        Ok(None)
    }
    /// Applies a batch atomically. Of several operations on a key, the last one counts. Durable after
    /// [`Storage::flush`]. If the disk [is full](Error::is_full), nothing changes, and the store stays usable.
    fn apply(&mut self, batch: Batch) -> Result<(), Error>;
    /// Like [`Storage::apply`]. A store that copies the pairs may leave the batch as it is, so that the caller can reuse its
    /// memory. Otherwise the batch is empty afterwards.
    fn apply_lent(&mut self, batch: &mut Batch) -> Result<(), Error> {
        self.apply(std::mem::take(batch))
    }
    /// Continues a compaction that is under way, by a step of bounded size. Returns whether more is left. Each batch does so
    /// too, in proportion to its size, so this only makes a store that gets no batches smaller.
    fn compact_step(&mut self) -> Result<bool, Error> {
        Ok(false)
    }
    /// Begins or continues to give unused space back to the disk, by a step of bounded size. After [`Progress::Done`] or a
    /// [full disk](Error::is_full), the next call begins again.
    fn shrink_step(&mut self) -> Result<Progress, Error> {
        Ok(Progress::Done)
    }
    /// Does a step of bounded size of a checkpoint. After [`Progress::Done`], the batches from before its first step are durable,
    /// and a store with a write-ahead log has dropped them from that log.
    fn checkpoint_step(&mut self, _checkpoint: &mut Checkpoint) -> Result<Progress, Error> {
        self.flush().map(|()| Progress::Done)
    }
    /// Makes all applied batches durable.
    /// If a sync fails, no later flush may succeed for these batches, because the kernel may have dropped their pages.
    fn flush(&mut self) -> Result<(), Error>;
    /// Whether nothing outlives the process, so that a flush has no effect.
    fn is_volatile(&self) -> bool {
        false
    }
    /// What [`Storage::flush`] has to do now. Others can use the store while it runs. `None` if only `flush` can do it.
    fn flushing(&self) -> Option<Flushing> {
        None
    }
    /// Prepares the store for a quick start, before it is dropped. Nothing is lost without it, and the store stays usable.
    ///
    /// The built-in engines also flush, and note where their data ends. From then on, a missing or shortened file and damage to
    /// the last flush are errors, and do not pass for the effects of a crash.
    fn close(&mut self) -> Result<(), Error> {
        Ok(())
    }
    /// The present sizes, without reading the disk. `live_disk_size` must not exceed `disk_size`.
    fn status(&self) -> Status;
    /// How much disk space the next batch may need.
    fn cost(&self) -> Cost {
        Cost::default()
    }
    /// How many of these ascending keys, from the first one on, the next batch has the disk space to remove. [`Storage::cost`]
    /// does not tell that for a store which logs the values that it removes.
    #[doc(hidden)]
    fn removable(&self, keys: &[Vec<u8>]) -> Result<usize, Error> {
        Ok(keys.len())
    }
    /// What the pages are used for, from a sample of bounded size. `None` if the store has no pages.
    fn sample(&self) -> Result<Option<Survey>, Error> {
        Ok(None)
    }
    /// The levels of sorted tables, the newest first. Empty unless the store is an LSM tree.
    fn lsm_levels(&self) -> Vec<LsmLevel> {
        Vec::new()
    }
    /// The counters of the block cache and of the tables. It reads nothing. `None` unless the store is an LSM tree.
    fn lsm_use(&self) -> Option<LsmUse> {
        None
    }
    /// The free bytes of the disk, if a large transaction saves memory by spilling its writes into this store. `None` if the
    /// store keeps its keys in memory.
    fn room_to_spill(&self) -> Result<Option<u64>, Error> {
        Ok(None)
    }
    /// The free bytes of the store's disk, if it can tell. An embedded database keeps a reserve by them.
    fn free_space(&self) -> Result<Option<u64>, Error> {
        self.room_to_spill()
    }
}

/// The state of one caller of [`Storage::checkpoint_step`]. Later batches do not move its goal, so it ends beside any writer.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Checkpoint {
    /// Where the log has to begin, in the terms of the store.
    goal: Option<u64>,
}

/// How far work has come that is done in steps.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Progress {
    /// The next step can follow at once.
    More,
    /// The next step would wait for something else, such as the disk.
    Waiting,
    Done,
}

/// Operations that take effect together or not at all.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Batch {
    /// The keys in the order of the calls, each with its new value, or `None` to remove it.
    pub operations: Vec<(Vec<u8>, Option<Vec<u8>>)>,
}

impl Batch {
    pub fn set(&mut self, key: Vec<u8>, value: Vec<u8>) {
        self.operations.push((key, Some(value)));
    }

    /// Removes a key. It need not exist.
    pub fn delete(&mut self, key: Vec<u8>) {
        self.operations.push((key, None));
    }

    pub fn is_empty(&self) -> bool {
        self.operations.is_empty()
    }
}

/// Sizes of a store, in bytes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Status {
    /// The name of the implementation.
    pub name: &'static str,
    /// The number of live keys.
    pub keys: u64,
    /// The live keys and values.
    pub size: u64,
    /// The size on disk; 0 if nothing is on a disk.
    pub disk_size: u64,
    /// The part of `disk_size` that holds the live keys and values.
    pub live_disk_size: u64,
}

impl Status {
    /// The part of `disk_size` that a compaction would free.
    pub fn garbage_disk_size(&self) -> u64 {
        self.disk_size - self.live_disk_size
    }
}

/// Why an operation failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    #[error(transparent)]
    Disk(disk::Error),
    /// Durable data does not match its checksum, or is invalid.
    #[error("{path:?} is corrupt at byte {offset}: {reason}")]
    Corrupt {
        path: String,
        /// The position of the bad record or value.
        offset: u64,
        reason: String,
    },
    /// Data that is needed to open the store or log was unreadable in [`disk::READ_TRIES`] attempts.
    #[error("{0}, in every attempt")]
    Unreadable(disk::Error),
    /// A node's log is missing or empty. Its disk was never formatted, or was wiped.
    #[error("{path:?} is missing or empty: the disk was never formatted, or has lost its data")]
    NotFormatted {
        /// The file that is missing.
        path: String,
    },
    #[error(transparent)]
    Encoding(#[from] encoding::Error),
    /// A key, a value or a batch is larger than the format allows.
    #[error("{what} of {size} bytes is over the limit of {limit}")]
    TooLarge {
        /// `key` or `value` or `batch`.
        what: &'static str,
        size: usize,
        limit: usize,
    },
    /// The engine of a store is that of a plugin which the program lacks.
    #[error("{path:?} needs the storage engine {engine}, which this program lacks: use a program with its plugin")]
    MissingEngine {
        /// The directory of the store.
        path: String,
        engine: EngineName,
    },
}

impl From<disk::Error> for Error {
    /// An encrypted disk can find a loss itself, also when it reads for a write.
    fn from(error: disk::Error) -> Self {
        match error.kind {
            disk::ErrorKind::Damaged { offset } => {
                Self::Corrupt { path: error.path, offset, reason: "an encrypted block is not authentic".to_owned() }
            }
            disk::ErrorKind::Unreadable => Self::Unreadable(error),
            _ => Self::Disk(error),
        }
    }
}

impl Error {
    /// Whether the error means that stored data is lost, and not only that a disk operation failed.
    pub fn is_loss(&self) -> bool {
        matches!(self, Self::Corrupt { .. } | Self::Unreadable(_) | Self::NotFormatted { .. })
    }

    /// Whether a disk has no space left.
    pub fn is_full(&self) -> bool {
        matches!(self, Self::Disk(disk::Error { kind: disk::ErrorKind::NoSpace, .. }))
    }

    /// Classifies the error of a read that was repeated until it was given up.
    #[doc(hidden)]
    pub fn from_read(error: disk::Error) -> Self {
        if error.kind == disk::ErrorKind::Io { Self::Unreadable(error) } else { error.into() }
    }
}

/// Whether a range ends before it starts. `BTreeMap` panics on such ranges.
#[doc(hidden)]
pub fn is_empty_range(range: &KeyRange) -> bool {
    match range {
        (Bound::Unbounded, _) | (_, Bound::Unbounded) => false,
        (Bound::Included(start), Bound::Included(end)) => start > end,
        (Bound::Included(start) | Bound::Excluded(start), Bound::Excluded(end))
        | (Bound::Excluded(start), Bound::Included(end)) => start >= end,
    }
}
