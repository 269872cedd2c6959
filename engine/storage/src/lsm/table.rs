//! A sorted table: a file of entries in the order of their keys, which never changes. It has each key at most once.
//!
//! ```text
//! table     block | block | ... | summary            each is a compression frame, followed by its crc (u32)
//! block     entries
//! summary   entries | tombstones | first key | filter | for each block: its last key, its length
//! ```
//!
//! The manifest says where the summary is, and an open table keeps it in memory. For example, if the blocks end with `f`,
//! `m` and `t`, a search for `h` asks the filter, and then reads only the second block.

use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use super::directory::{Directory, FileId, TABLE, corrupt, open_listed, read_checked};
use super::entry::{put_bytes, put_number, take_bytes, take_entry, take_number, untag};
use super::filter::{Filter, Hashes};
use super::handle::Handle;
use super::index::Index;
use crate::memory::Leaf;
use crate::{Compression, Error};
use engine_base::disk::{Disk, File};

/// What the manifest says about a table.
#[derive(Clone, Copy)]
pub(super) struct Extent {
    pub id: FileId,
    /// The offset of the summary.
    pub summary: u64,
    /// The length of the file.
    pub bytes: u64,
}

pub(super) struct Summary {
    /// With the tombstones.
    pub entries: u64,
    pub tombstones: u64,
    pub first: Vec<u8>,
    pub filter: Filter,
    pub index: Index,
}

impl Summary {
    pub fn encode(&self, out: &mut Vec<u8>) {
        put_number(out, self.entries);
        put_number(out, self.tombstones);
        put_bytes(out, &self.first);
        put_bytes(out, self.filter.bytes());
        for block in 0..self.index.len() {
            let place = self.index.place(block);
            put_bytes(out, self.index.last_key(block));
            put_number(out, place.end - place.start);
        }
    }

    fn decode(mut bytes: &[u8], offset: u64) -> Option<Self> {
        let rest = &mut bytes;
        let (entries, tombstones) = (take_number(rest)?, take_number(rest)?);
        let (first, filter) = (take_bytes(rest)?.to_vec(), Filter::decode(take_bytes(rest)?)?);
        let (mut index, mut end) = (Index::default(), 0_u64);
        while !rest.is_empty() {
            let last = take_bytes(rest)?;
            end = end.checked_add(take_number(rest)?)?;
            index.push(last, end);
        }
        (index.len() > 0 && end == offset).then(|| Self { entries, tombstones, first, filter, index: index.finish() })
    }
}

pub(super) struct Table<D: Disk> {
    pub extent: Extent,
    pub summary: Summary,
    pub handle: Handle<D>,
    pub path: String,
    block_reads: Arc<AtomicU64>,
}

impl<D: Disk> Table<D> {
    pub fn new(directory: &Directory<D>, extent: Extent, summary: Summary, file: D::File, path: String) -> Self {
        let block_reads = Arc::clone(&directory.block_reads);
        Self { extent, summary, handle: Handle::new(directory, file), path, block_reads }
    }

    pub fn open(directory: &Directory<D>, extent: Extent) -> Result<Self, Error> {
        let path = directory.path(&extent.id.name(TABLE));
        let file = open_listed(&directory.disk, &path)?;
        let place = extent.summary..extent.bytes;
        let summary = read(&file, &path, extent.id, place, |bytes| Summary::decode(bytes, extent.summary))?;
        Ok(Self::new(directory, extent, summary, file, path))
    }

    pub fn number(&self) -> u64 {
        self.extent.id.number
    }

    pub fn first(&self) -> &[u8] {
        &self.summary.first
    }

    pub fn last(&self) -> &[u8] {
        self.summary.index.last_key(self.blocks() - 1)
    }

    pub fn blocks(&self) -> usize {
        self.summary.index.len()
    }

    /// The bytes of memory that the table needs while the store is open.
    pub fn memory(&self) -> usize {
        let Summary { first, filter, index, .. } = &self.summary;
        size_of::<Self>() + first.len() + filter.bytes().len() + index.memory()
    }

    fn decode<T>(&self, place: Range<u64>, decode: impl FnOnce(&[u8]) -> Option<T>) -> Result<T, Error> {
        self.handle.with(&self.path, |file| read(file, &self.path, self.extent.id, place, decode))
    }

    /// Reads a block. Its leaf has tagged values, and is not empty.
    pub fn read(&self, block: usize) -> Result<Leaf, Error> {
        self.block_reads.fetch_add(1, Relaxed);
        self.decode(self.summary.index.place(block), |bytes| {
            let (mut rest, mut entries) = (bytes, Vec::with_capacity(128));
            while !rest.is_empty() {
                let (key, tagged) = take_entry(&mut rest)?;
                entries.push([key, &[], tagged]);
            }
            (!entries.is_empty()).then(|| Leaf::of_sorted(entries.into_iter(), bytes.len()))
        })
    }

    /// Whether a key lies between these two. Reads a block only if both are within its keys.
    pub fn has_key_in(&self, first: &[u8], last: &[u8]) -> Result<bool, Error> {
        if self.last() < first || last < self.first() {
            return Ok(false);
        }
        let block = self.summary.index.find(first);
        if first <= self.first() || self.summary.index.last_key(block) <= last {
            return Ok(true);
        }
        let leaf = self.read(block)?;
        Ok(leaf.before(first) < leaf.up_to(last))
    }

    /// Reads the whole file, and checks that the keys ascend and that the summary is true.
    pub fn check(&self) -> Result<(), Error> {
        let (Summary { filter, index, .. }, Extent { summary, bytes, .. }) = (&self.summary, self.extent);
        let (mut entries, mut tombstones) = (0, 0);
        for block in 0..self.blocks() {
            let leaf = self.read(block)?;
            let pairs = || (0..leaf.len()).map(|at| leaf.pair(at));
            let first = leaf.pair(0).0;
            let starts = if block == 0 { first == self.first() } else { first > index.last_key(block - 1) };
            let ends = leaf.pair(leaf.len() - 1).0 == index.last_key(block);
            let passes = |Hashes { stem, whole }| filter.may_have(stem) && filter.may_have(whole);
            let ascends = pairs().is_sorted_by(|a, b| a.0 < b.0);
            if !(starts && ends && ascends && pairs().all(|(key, _)| passes(Hashes::of(key)))) {
                let reason = "the keys of a block are out of order, or not those of the index and the filter";
                return Err(corrupt(&self.path, index.place(block).start, reason));
            }
            entries += leaf.len() as u64;
            tombstones += pairs().filter(|(_, tagged)| untag(tagged).is_none()).count() as u64;
        }
        let stored = self.decode(summary..bytes, |bytes| Summary::decode(bytes, summary))?;
        if (entries, tombstones) != (stored.entries, stored.tombstones) {
            return Err(corrupt(&self.path, summary, "the summary counts other entries than the blocks have"));
        }
        Ok(())
    }
}

/// Reads, checks, unpacks and decodes a block or the summary.
fn read<T>(
    file: &impl File,
    path: &str,
    id: FileId,
    Range { start, end }: Range<u64>,
    decode: impl FnOnce(&[u8]) -> Option<T>,
) -> Result<T, Error> {
    let frame = read_checked(file, path, (start, (end - start) as usize), |frame| id.checksum(start, frame))?;
    let decoded = Compression::unpack(&frame, u32::MAX as usize).ok().and_then(|bytes| decode(&bytes));
    decoded.ok_or_else(|| corrupt(path, start, "a block is malformed"))
}
