//! Writes entries, in the order of their keys, to a run of new tables.
//!
//! ```text
//! entries --> block --(pack, checksum)--> chunk --(one write)--> table --(summary, sync)--> run
//! ```
//!
//! With the default options, about 4 KiB of entries make a block, 256 KiB of packed blocks make one write, and the next
//! table begins after 16 MiB. No table counts until a manifest names it, so a writer can be discarded at any time.

use std::mem::take;
use std::ops::Range;
use std::sync::Arc;

use super::LsmOptions;
use super::directory::{Directory, FileId, TABLE};
use super::entry::{put_bytes, untag};
use super::filter::{Filter, Hashes};
use super::index::Index;
use super::packer::Packer;
use super::table::{Extent, Summary, Table};
use crate::checks::assert_synced;
use crate::{Compression, Error};
use engine_base::disk::{Disk, File};

knob! {
    /// Blocks are written to a table once they have this many bytes together.
    pub(super) CHUNK = "lsm.write_chunk", 256 << 10, at least 0
}

/// The device gets this much at a time in the background, so that the sync of a table has little left to do.
const WRITE_BACK: u64 = 4 << 20;
/// With the largest key and value, a block of this size still fits in a leaf.
const LARGEST_BLOCK: usize = 1 << 24;

/// The table that is being written.
struct Draft<D: Disk> {
    id: FileId,
    file: D::File,
    /// The length of the file, without the chunk.
    written: u64,
    entries: u64,
    tombstones: u64,
    first: Vec<u8>,
    index: Index,
    last_stem: Option<u64>,
}

impl<D: Disk> Draft<D> {
    /// Appends a frame and its checksum to the chunk. Returns their end in the file.
    fn seal(&self, bytes: &[u8], packer: &mut Packer, chunk: &mut Vec<u8>) -> u64 {
        let start = chunk.len();
        packer.pack(bytes, chunk);
        let crc = self.id.checksum(self.written + start as u64, &chunk[start..]);
        chunk.extend(crc.to_be_bytes());
        self.written + chunk.len() as u64
    }
}

pub(super) struct Writer<D: Disk> {
    options: LsmOptions,
    packer: Packer,
    tables: Vec<Arc<Table<D>>>,
    draft: Option<Draft<D>>,
    /// All files so far, complete or not.
    created: Vec<FileId>,
    block: Vec<u8>,
    /// The place of the last key in `block`.
    last: Range<usize>,
    chunk: Vec<u8>,
    hashes: Vec<u64>,
}

impl<D: Disk> Writer<D> {
    pub fn new(options: LsmOptions) -> Self {
        let (tables, created, block, chunk, hashes) = Default::default();
        Self {
            options,
            packer: Packer::new(options.compression),
            tables,
            draft: None,
            created,
            block,
            last: 0..0,
            chunk,
            hashes,
        }
    }

    pub fn add(&mut self, directory: &mut Directory<D>, key: &[u8], tagged: &[u8]) -> Result<(), Error> {
        let draft = if let Some(draft) = &mut self.draft {
            draft
        } else {
            let (id, file) = directory.create(TABLE)?;
            self.created.push(id);
            let (first, index) = (key.to_vec(), Index::default());
            self.draft.insert(Draft { id, file, written: 0, entries: 0, tombstones: 0, first, index, last_stem: None })
        };
        assert!(self.block.is_empty() || self.block[self.last.clone()] < *key, "keys ascend");
        if let Some(shadow) = &mut directory.shadow {
            shadow.note_entry(draft.id.number, key, tagged);
        }
        draft.entries += 1;
        draft.tombstones += u64::from(untag(tagged).is_none());
        let Hashes { stem, whole } = Hashes::of(key);
        self.hashes.push(whole);
        if draft.last_stem.replace(stem) != Some(stem) {
            self.hashes.push(stem);
        }
        put_bytes(&mut self.block, key);
        self.last = self.block.len() - key.len()..self.block.len();
        put_bytes(&mut self.block, tagged);
        if self.block.len() < self.options.block_bytes.min(LARGEST_BLOCK) {
            return Ok(());
        }
        let end = draft.seal(&self.block, &mut self.packer, &mut self.chunk);
        draft.index.push(&self.block[self.last.clone()], end);
        self.block.clear();
        if end >= self.options.table_bytes {
            return self.end_table(directory);
        }
        if self.chunk.len() >= CHUNK.get() {
            directory.require_room(self.chunk.len())?;
            directory.write(&draft.file, &self.chunk, draft.written)?;
            if end / WRITE_BACK > draft.written / WRITE_BACK {
                draft.file.write_back();
            }
            draft.written = end;
            self.chunk.clear();
        }
        Ok(())
    }

    /// Lets the next entry begin a new table.
    pub fn end_table(&mut self, directory: &mut Directory<D>) -> Result<(), Error> {
        let Some(mut draft) = self.draft.take() else { return Ok(()) };
        if !self.block.is_empty() {
            let end = draft.seal(&self.block, &mut self.packer, &mut self.chunk);
            draft.index.push(&self.block[self.last.clone()], end);
            self.block.clear();
        }
        let (first, index, filter) =
            (take(&mut draft.first), take(&mut draft.index).finish(), Filter::of(&self.hashes));
        let summary = Summary { entries: draft.entries, tombstones: draft.tombstones, first, filter, index };
        summary.encode(&mut self.block);
        let start = draft.written + self.chunk.len() as u64;
        // Most of the summary is the filter, which does not shrink.
        let bytes = draft.seal(&self.block, &mut Packer::new(Compression::None), &mut self.chunk);
        directory.require_room(self.chunk.len())?;
        directory.write(&draft.file, &self.chunk, draft.written)?;
        draft.file.sync()?;
        self.block.clear();
        self.chunk.clear();
        self.hashes.clear();
        let (extent, path) = (Extent { id: draft.id, summary: start, bytes }, directory.path(&draft.id.name(TABLE)));
        if let Some(shadow) = &directory.shadow
            && should_check!("a new table is synced, and its summary is true")
        {
            assert_synced(&draft.file, &path);
            shadow.check_summary(draft.id.number, &summary);
        }
        directory.block_writes += summary.index.len() as u64;
        self.tables.push(Arc::new(Table::new(directory, extent, summary, draft.file, path)));
        Ok(())
    }

    /// Returns the tables. Their contents are durable, but not yet their names.
    pub fn finish(&mut self, directory: &mut Directory<D>) -> Result<Vec<Arc<Table<D>>>, Error> {
        self.end_table(directory)?;
        Ok(take(&mut self.tables))
    }

    /// Removes all files, which no manifest may name.
    pub fn discard(self, directory: &Directory<D>) -> Result<(), Error> {
        self.created.iter().try_for_each(|id| directory.remove(&id.name(TABLE)))
    }
}
