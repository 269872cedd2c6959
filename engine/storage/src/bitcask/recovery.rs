//! Reads a data file when it is opened: replays its records, and tells a torn tail from damage.
//!
//! A crash can lose any of the writes since the last sync, as a whole or by sectors. So the file can end in holes and
//! fragments, with good records among them. The log ends at the first bad record, unless that lies in the part that was
//! durable. This is so if it lies before the file's base, or if the header of a later record says that the file was
//! synced beyond it. Then it is damage, and must not pass for the end of the log, because acknowledged data would
//! vanish silently (Alagappan et al., "Protocol-Aware Recovery for Consensus-Based Storage", FAST 2018).
//!
//! What was read may be in the page cache only. If an earlier process saw its sync fail, the kernel may have marked the
//! pages clean, and no further sync would write them. So recovery writes again what no record calls durable, byte for
//! byte.
//!
//! One kind of damage looks like a torn tail, and is cut: damage to the last synced records if no record was written
//! after that sync, and the store was not closed. Closing moves the base to the end of the file.

use super::format::{FILE_HEADER, FileHeader, Flaw, RECORD_HEADER, RECORD_MAGIC, RecordHeader, operations};
use super::keydir::{Entry, Keydir};
use crate::Error;
use crate::closed::REMEDY;
use engine_base::disk::{self, File, TailCheck};

knob! {
    /// How many bytes are read at once. A longer record is read as a whole.
    CHUNK = "bitcask.recovery_chunk", 1 << 20, at least 16
}

pub(super) fn chunk(file_length: u64) -> u64 {
    disk::recovery_chunk(CHUNK.get(), file_length)
}

/// The contents of a data file.
#[derive(Debug)]
pub(super) struct Recovered {
    pub keydir: Keydir,
    pub generation: u64,
    /// The end of the last good record.
    pub end: u64,
    /// The length of the file, with its torn tail.
    pub len: u64,
}

/// Reads a data file, and writes those of its good records again that may not be durable; the caller must sync. Does
/// not change a damaged file.
pub(super) fn recover<F: File>(file: &F, path: &str) -> Result<Recovered, Error> {
    let corrupt = |offset, reason: String| Error::Corrupt { path: path.to_owned(), offset, reason };
    let mut reader = Reader { file, len: file.len()?, buffer: Vec::new(), start: 0 };
    let len = reader.len;
    let header = match reader.bytes(0, FILE_HEADER as u64)? {
        Some(bytes) => FileHeader::decode(bytes),
        None => Err(Flaw::End),
    };
    let FileHeader { generation, base } = header.map_err(|flaw| corrupt(0, flaw.to_string()))?;
    let mut keydir = Keydir::default();
    let (mut at, mut synced) = (FILE_HEADER as u64, base);
    let flaw = loop {
        match reader.record(generation, at)? {
            Ok((header, content)) => {
                synced = synced.max(header.synced);
                let start = at + RECORD_HEADER as u64;
                replay(&mut keydir, content, start).map_err(|flaw| corrupt(at, flaw.to_string()))?;
                at = start + content.len() as u64;
            }
            Err(flaw) => break flaw,
        }
    };
    // The record at `at` is bad. It is a torn tail only if nothing says that it was durable.
    if at < base {
        return Err(corrupt(
            at,
            format!("{flaw}, but the file's header says that the first {base} bytes are durable{REMEDY}"),
        ));
    }
    if let Some((later, synced)) = reader.claim(generation, at)? {
        let reason = format!("{flaw}, but the record at byte {later} says that the first {synced} bytes are durable");
        return Err(corrupt(at, reason));
    }
    let mut tail = TailCheck::new(synced, RECORD_HEADER, |bytes, position| {
        let header = RecordHeader::decode(bytes, generation, position).ok()?;
        Some(disk::Content { length: header.length as usize, crc: header.content_crc })
    });
    while synced < at {
        let bytes = reader.bytes(synced, chunk(len).min(at - synced))?.expect("read before");
        file.write_at(bytes, synced)?;
        tail.take(bytes);
        synced += bytes.len() as u64;
    }
    tail.finish(path)?;
    Ok(Recovered { keydir, generation, end: at, len })
}

/// Applies a record to the keydir. `start` is the position of its content in the file.
fn replay(keydir: &mut Keydir, content: &[u8], start: u64) -> Result<(), Flaw> {
    for operation in operations(content) {
        let operation = operation?;
        let entry = operation.value.map(|value| Entry {
            offset: start + operation.position as u64,
            len: value.len() as u32,
            crc: crc32fast::hash(value),
        });
        keydir.put(operation.key, entry);
    }
    Ok(())
}

/// Reads a file from front to back through a large buffer.
struct Reader<'a, F> {
    file: &'a F,
    len: u64,
    buffer: Vec<u8>,
    /// The position in the file of the buffer's first byte.
    start: u64,
}

impl<F: File> Reader<'_, F> {
    /// `count` bytes at a position; `None` if the file ends before. A length from a damaged header allocates at most
    /// the length of the file.
    fn bytes(&mut self, at: u64, count: u64) -> Result<Option<&[u8]>, Error> {
        if at.checked_add(count).is_none_or(|end| end > self.len) {
            return Ok(None);
        }
        if at < self.start || at + count > self.start + self.buffer.len() as u64 {
            // Clear it first: after a failed read, the buffer must not pass for what the file holds.
            self.buffer.clear();
            let mut buffer = std::mem::take(&mut self.buffer);
            buffer.resize(count.max(chunk(self.len)).min(self.len - at) as usize, 0);
            disk::read_steadily(self.file, &mut buffer, at).map_err(Error::from_read)?;
            (self.buffer, self.start) = (buffer, at);
        }
        let from = (at - self.start) as usize;
        Ok(Some(&self.buffer[from..from + count as usize]))
    }

    /// Reads the header of the record at a position, or says why there is none.
    fn header(&mut self, generation: u64, at: u64) -> Result<Result<RecordHeader, Flaw>, Error> {
        let bytes = self.bytes(at, RECORD_HEADER as u64)?;
        Ok(bytes.map_or(Err(Flaw::End), |bytes| RecordHeader::decode(bytes, generation, at)))
    }

    /// Reads the record at a position, or says why there is none.
    fn record(&mut self, generation: u64, at: u64) -> Result<Result<(RecordHeader, &[u8]), Flaw>, Error> {
        let header = match self.header(generation, at)? {
            Ok(header) => header,
            Err(flaw) => return Ok(Err(flaw)),
        };
        let content = self.bytes(at + RECORD_HEADER as u64, u64::from(header.length))?;
        Ok(match content {
            Some(content) if crc32fast::hash(content) == header.content_crc => Ok((header, content)),
            Some(_) => Err(Flaw::Content),
            None => Err(Flaw::End),
        })
    }

    /// The buffered bytes from a position on. They hold a record's header, unless the file ends before.
    fn window(&mut self, at: u64) -> Result<&[u8], Error> {
        self.bytes(at, (RECORD_HEADER as u64).min(self.len - at))?.expect("within the file");
        Ok(&self.buffer[(at - self.start) as usize..])
    }

    /// Finds the first record header behind `bad` which says that more than the first `bad` bytes were durable. Returns
    /// its position, and that length. The header can start at any byte, because a bad record does not tell where the
    /// next one starts.
    fn claim(&mut self, generation: u64, bad: u64) -> Result<Option<(u64, u64)>, Error> {
        let (mut at, len) = (bad, self.len);
        while at + RECORD_HEADER as u64 <= self.len {
            let window = self.window(at)?;
            let Some(found) = window.windows(RECORD_MAGIC.len()).position(|bytes| bytes == RECORD_MAGIC) else {
                // A magic number can begin at the end of this window, and continue in the next.
                at += (window.len() - RECORD_MAGIC.len() + 1) as u64;
                continue;
            };
            at += found as u64;
            if let Some(bytes) = self.bytes(at, RECORD_HEADER as u64)?
                && let Some(header) = RecordHeader::decode_stray(bytes, generation, at, len)
                && header.synced > bad
            {
                return Ok(Some((at, header.synced)));
            }
            at += 1;
        }
        Ok(None)
    }
}
