//! Temporary files: data that does not fit in memory, written in blocks and read back.
//!
//! A file of a [`DiskSpill`] is unlinked as soon as it is open, so the operating system frees it with the last handle,
//! even after a crash. Older versions kept the names; opening the directory removes the files that they [left
//! behind](leftovers). The checksums of the blocks stay in memory, so a block that the disk returns changed fails the
//! statement.

use std::cell::Cell;
use std::ops::Range;
use std::rc::Rc;
use std::sync::atomic::{AtomicU64, Ordering};

use super::{Batch, Context, Spill, SpillFile, leftovers};
use crate::error::{Error, Failure, SqlState};
use crate::schema::row;
use crate::types::Value;
use engine_base::disk::{self, Disk, ErrorKind, READ_TRIES};
use engine_storage as storage;

/// Keeps temporary files in a directory of a disk. Other files there are not touched.
pub struct DiskSpill<D: Disk> {
    disk: D,
    directory: String,
    next: AtomicU64,
}

impl<D: Disk> DiskSpill<D> {
    /// Creates the directory, or removes temporary files that a crash left in it. The caller must hold a lock that
    /// keeps other processes out.
    pub fn open(disk: D, directory: impl Into<String>) -> Result<Self, disk::Error> {
        let directory = directory.into();
        if disk.exists(&directory)? {
            leftovers::remove(&disk, &directory)?;
        } else {
            disk.create_dir(&directory)?;
            disk.sync_dir(disk::parent(&directory))?;
        }
        Ok(Self { disk, directory, next: AtomicU64::new(0) })
    }

    /// Creates an empty file in a directory. All statements that use the directory must share `next`, which numbers the
    /// files.
    #[doc(hidden)]
    pub fn create_in(disk: &D, directory: &str, next: &AtomicU64) -> Result<Box<dyn SpillFile>, disk::Error> {
        let path = loop {
            let path = format!("{directory}/{:08}", next.fetch_add(1, Ordering::Relaxed));
            if !disk.exists(&path)? {
                break path;
            }
        };
        let file = disk.open(&path)?;
        // The open handle keeps the file; without its name, nothing remains after a crash.
        disk.remove(&path)?;
        Ok(Box::new(DiskSpillFile(file)))
    }
}

impl<D: Disk> Spill for DiskSpill<D> {
    fn create(&self) -> Result<Box<dyn SpillFile>, disk::Error> {
        Self::create_in(&self.disk, &self.directory, &self.next)
    }
}

struct DiskSpillFile<F: disk::File>(F);

impl<F: disk::File> SpillFile for DiskSpillFile<F> {
    fn write_at(&self, data: &[u8], offset: u64) -> Result<(), disk::Error> {
        self.0.write_at(data, offset)
    }

    fn read_at(&self, buffer: &mut [u8], offset: u64) -> Result<(), disk::Error> {
        self.0.read_at(buffer, offset)
    }
}

/// A disk error on a temporary file fails only the statement; a power loss ends the process.
fn failure(error: disk::Error) -> Failure {
    let (state, hint) = match &error.kind {
        ErrorKind::PowerLoss => return Failure::Storage(storage::Error::Disk(error)),
        ErrorKind::NoSpace => (
            SqlState::DISK_FULL,
            "free some space, or raise work_mem; a server keeps half of the free space for its log",
        ),
        _ => (SqlState::IO_ERROR, "the statement has no effect; check the disk, and try again"),
    };
    Error::new(state, format!("a temporary file failed: {error}")).with_hint(hint).into()
}

/// The error for temporary files beyond `temp_file_limit`.
pub(super) fn beyond_limit(limit: u64) -> Failure {
    let message = format!("the statement needs more than {limit} bytes of temporary files");
    Error::new(SqlState::OUT_OF_MEMORY, message).with_hint("raise temp_file_limit").into()
}

knob! {
    /// The size at which a block is written, in bytes. A block ends with a whole record, so it may be longer.
    pub(super) BLOCK = "spill.block", 64 << 10, at least 1
}

#[derive(Clone, Copy)]
struct Block {
    offset: u64,
    length: usize,
    checksum: u32,
}

pub(super) struct Writer<'a> {
    ctx: &'a Context<'a>,
    file: File,
    buffer: Vec<u8>,
}

/// A file of records.
pub(super) struct File {
    bytes: Box<dyn SpillFile>,
    blocks: Vec<Block>,
    length: u64,
    /// The size of all temporary files of the statement, from which this one subtracts its own when dropped.
    total: Rc<Cell<u64>>,
}

impl File {
    pub fn create(spill: &dyn Spill, total: Rc<Cell<u64>>) -> Result<Self, Failure> {
        Ok(Self { bytes: spill.create().map_err(failure)?, blocks: Vec::new(), length: 0, total })
    }

    /// Appends rows, unless all files of its total would exceed a limit.
    pub fn append_rows(&mut self, rows: &[Vec<Value>], limit: u64) -> Result<(), Failure> {
        let mut buffer = Vec::new();
        for (position, row) in rows.iter().enumerate() {
            record_into(&mut buffer, |bytes| row_into(bytes, row));
            if buffer.len() >= BLOCK.get() || position + 1 == rows.len() {
                if self.total.get() + buffer.len() as u64 > limit {
                    return Err(beyond_limit(limit));
                }
                self.total.update(|total| total + buffer.len() as u64);
                self.append(&buffer)?;
                buffer.clear();
            }
        }
        Ok(())
    }

    /// Appends a block of whole records, which the caller has added to the total.
    fn append(&mut self, block: &[u8]) -> Result<(), Failure> {
        let offset = self.length;
        self.length += block.len() as u64;
        self.bytes.write_at(block, offset).map_err(failure)?;
        self.blocks.push(Block { offset, length: block.len(), checksum: crc32fast::hash(block) });
        Ok(())
    }
}

/// Appends a record to a block. `fill` appends its content.
fn record_into(block: &mut Vec<u8>, fill: impl FnOnce(&mut Vec<u8>)) {
    let start = block.len();
    block.extend_from_slice(&[0; 4]);
    fill(block);
    let length = (block.len() - start - 4) as u32;
    block[start..start + 4].copy_from_slice(&length.to_le_bytes());
}

impl Drop for File {
    fn drop(&mut self) {
        self.total.set(self.total.get() - self.length);
    }
}

impl<'a> Writer<'a> {
    /// Creates a file. Fails with the memory limit's error if the statement may not spill.
    pub fn new(ctx: &'a Context<'a>) -> Result<Self, Failure> {
        let spill = ctx.spill().ok_or_else(|| ctx.out_of_memory())?;
        Ok(Self { ctx, file: File::create(spill, ctx.temporary())?, buffer: Vec::new() })
    }

    /// Appends a record, whose content `fill` appends to the buffer.
    pub fn write(&mut self, fill: impl FnOnce(&mut Vec<u8>)) -> Result<(), Failure> {
        record_into(&mut self.buffer, fill);
        if self.buffer.len() >= BLOCK.get() { self.flush() } else { Ok(()) }
    }

    pub fn write_row(&mut self, row: &[Value]) -> Result<(), Failure> {
        self.write(|bytes| row_into(bytes, row))
    }

    /// How many blocks are complete.
    pub fn blocks(&self) -> usize {
        self.file.blocks.len()
    }

    /// Ends the block, if it has a record.
    pub fn flush(&mut self) -> Result<(), Failure> {
        let length = self.buffer.len();
        if length > 0 {
            self.ctx.grow_temporary(length as u64)?;
            self.file.append(&self.buffer)?;
            self.buffer.clear();
            self.ctx.pause();
        }
        Ok(())
    }

    /// Writes the last block. The file can then be read any number of times.
    pub fn finish(mut self) -> Result<File, Failure> {
        self.flush()?;
        Ok(self.file)
    }
}

pub(super) struct Reader {
    file: Rc<File>,
    /// The blocks that are left.
    blocks: Range<usize>,
    buffer: Vec<u8>,
    position: usize,
}

impl Reader {
    /// Reads the whole file.
    pub fn new(file: Rc<File>) -> Self {
        Self { blocks: 0..file.blocks.len(), file, buffer: Vec::new(), position: 0 }
    }

    pub fn of_block(file: Rc<File>, block: usize) -> Self {
        Self { blocks: block..block + 1, ..Self::new(file) }
    }

    /// The next record; `None` at the end.
    pub fn next(&mut self) -> Result<Option<&[u8]>, Failure> {
        if self.position == self.buffer.len() {
            let Some(block) = self.file.blocks[self.blocks.clone()].first().copied() else { return Ok(None) };
            self.buffer.resize(block.length, 0);
            let mut tries = 1;
            // A read may fail or return wrong bytes once, and succeed when repeated.
            loop {
                match self.file.bytes.read_at(&mut self.buffer, block.offset) {
                    Ok(()) if crc32fast::hash(&self.buffer) == block.checksum => break,
                    Err(error) if tries == READ_TRIES || error.kind == ErrorKind::PowerLoss => {
                        return Err(failure(error));
                    }
                    Ok(()) if tries == READ_TRIES => {
                        probe!("a damaged temporary file has failed its statement");
                        let message = "a temporary file is corrupt: its checksum does not match";
                        return Err(Error::new(SqlState::IO_ERROR, message).into());
                    }
                    _ => tries += 1,
                }
            }
            (self.blocks.start, self.position) = (self.blocks.start + 1, 0);
        }
        // The checksum matched, so these are the bytes that `write` produced.
        let rest = &self.buffer[self.position..];
        let (length, rest) = rest.split_first_chunk::<4>().expect("a block holds whole records");
        let length = u32::from_le_bytes(*length) as usize;
        self.position += 4 + length;
        Ok(Some(&rest[..length]))
    }

    /// Appends rows until the batch has `most`. Returns whether it appended any.
    pub fn read_rows(&mut self, batch: &mut Batch, most: usize) -> Result<bool, Failure> {
        let before = batch.len();
        while batch.len() < most {
            let Some(record) = self.next()? else { break };
            batch.try_push_with(|values| row_from(record, values))?;
        }
        Ok(batch.len() > before)
    }
}

/// Encodes a row for a temporary file.
pub(super) fn row_into(bytes: &mut Vec<u8>, row: &[Value]) {
    for value in row {
        row::encode_into(bytes, value);
    }
}

/// Decodes a row that takes up all of `bytes`.
pub(super) fn row_from(mut bytes: &[u8], values: &mut Vec<Value>) -> Result<(), Failure> {
    while !bytes.is_empty() {
        values.push(row::decode_value(&mut bytes)?);
    }
    Ok(())
}
