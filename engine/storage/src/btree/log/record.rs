//! The format of the log. Integers are big-endian.
//!
//! ```text
//! file       magic "OPL" | format, a digit | number u64 | start lsn u64 | crc u32 |  records ...
//! record     magic "OPR1" | length u32 | synced u64 | content crc u32 | header crc u32 |  content (length bytes)
//! content    kind u8 | previous lsn u64 |  changes: page u32 | whole u8 | redo length u32 | undo length u32 | redo | undo
//! packed     kind + 128 u8 | previous lsn u64 |  a frame of `crate::compression` with the changes
//! ```
//!
//! An LSN is the position of a record in all logs of a store, one after the other. The checksum of a record's header also
//! covers the number of its log and its LSN, which are not stored. So a record that was written elsewhere does not pass
//! for one here.
//!
//! The content of a record is packed if that makes it shorter, and only in a log of format 2.

use super::format::Format;
use crate::btree::page::{Lsn, Page, PageNo, put, u32_at, u64_at, zeros};
use crate::btree::patch;
use crate::{Compression, encoding};

const FILE_MAGIC: [u8; 3] = *b"OPL";
pub(super) const RECORD_MAGIC: [u8; 4] = *b"OPR1";

/// The length of a log's header in bytes.
pub(super) const FILE_HEADER: usize = 24;
/// The length of a record's header in bytes.
pub(super) const RECORD_HEADER: usize = 24;

/// The bytes of a record's content before its changes.
const HEAD: usize = 9;
/// The bytes of a change besides its patches.
const CHANGE: usize = 13;
/// Added to the kind of a record that is packed.
const PACKED: u8 = 128;
/// Longer changes are not packed. So no frame makes a reader allocate more.
const MAX_UNPACKED: usize = 64 << 20;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub(in crate::btree) enum Kind {
    /// Changes of a transaction that is not complete. They can be undone.
    Change = 1,
    /// The last changes of a transaction.
    Commit = 2,
    /// Undoes changes of a transaction. The previous LSN is that of the record to undo next; 0 if none is left.
    Compensation = 3,
    /// The data file holds everything from before this log.
    Checkpoint = 4,
    /// There is a next log. This record stands at the LSN where that one starts, so it is read only if that one is missing.
    /// Versions that do not know the kind therefore open the store as before.
    Continued = 5,
}

impl Kind {
    fn from(byte: u8) -> Option<Self> {
        [Self::Change, Self::Commit, Self::Compensation, Self::Checkpoint, Self::Continued]
            .into_iter()
            .find(|kind| *kind as u8 == byte)
    }
}

/// The header of a log with this number, whose first record will have this LSN.
pub(super) fn file_header(number: u64, start: Lsn, format: Format) -> [u8; FILE_HEADER] {
    let mut bytes = [0; FILE_HEADER];
    put(&mut bytes, 0, FILE_MAGIC);
    bytes[3] = format.digit();
    put(&mut bytes, 4, number.to_be_bytes());
    put(&mut bytes, 12, start.to_be_bytes());
    let crc = crc32fast::hash(&bytes[..20]);
    put(&mut bytes, 20, crc.to_be_bytes());
    bytes
}

/// The start of a log with this number, and the digit of its format. `None` if the bytes are not its header.
pub(super) fn start(bytes: &[u8], number: u64) -> Option<(Lsn, u8)> {
    let valid = bytes[..3] == FILE_MAGIC && u32_at(bytes, 20) == crc32fast::hash(&bytes[..20]);
    (valid && u64_at(bytes, 4) == number).then(|| (u64_at(bytes, 12), bytes[3]))
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Header {
    /// The length of the content in bytes.
    pub length: usize,
    /// Everything before this LSN was durable when the record was written.
    pub synced: Lsn,
    pub content_crc: u32,
}

impl Header {
    /// What [`Header::synced`] is if the bytes are a header.
    pub fn claimed(bytes: &[u8]) -> Lsn {
        u64_at(bytes, 8)
    }

    /// Decodes the header of the record at an LSN. `None` if the bytes are not one.
    pub fn decode(bytes: &[u8], number: u64, lsn: Lsn) -> Option<Self> {
        let valid = bytes[..4] == RECORD_MAGIC && u32_at(bytes, 20) == header_crc(bytes, number, lsn);
        valid.then(|| Self {
            length: u32_at(bytes, 4) as usize,
            synced: Self::claimed(bytes),
            content_crc: u32_at(bytes, 16),
        })
    }
}

fn header_crc(bytes: &[u8], number: u64, lsn: Lsn) -> u32 {
    let mut hasher = crc32fast::Hasher::new();
    hasher.update(&number.to_be_bytes());
    hasher.update(&lsn.to_be_bytes());
    hasher.update(&bytes[..20]);
    hasher.finalize()
}

/// Builds records, one after the other, in a reused buffer.
#[derive(Debug)]
pub(in crate::btree) struct Builder {
    bytes: Vec<u8>,
    /// Where the changes are packed.
    frame: Vec<u8>,
}

impl Builder {
    /// Begins a record. If the buffer has grown beyond `keep` bytes, frees the rest.
    pub fn begin(&mut self, kind: Kind, previous: Lsn, keep: usize) {
        self.bytes.clear();
        self.bytes.shrink_to(keep);
        self.frame.clear();
        self.frame.shrink_to(keep);
        self.bytes.resize(RECORD_HEADER, 0);
        self.bytes.push(kind as u8);
        self.bytes.extend_from_slice(&previous.to_be_bytes());
    }

    /// Adds the change of a page. With `whole`, the page can be made from nothing, which helps if it is torn. With
    /// `undo`, the change can be undone.
    pub fn change(&mut self, number: PageNo, before: &Page, after: &Page, whole: bool, undo: bool) {
        let start = self.bytes.len();
        self.bytes.resize(start + CHANGE, 0);
        put(&mut self.bytes, start, number.to_be_bytes());
        self.bytes[start + 4] = u8::from(whole);
        if whole {
            patch::diff(zeros(after.size()), after.bytes(), &mut self.bytes);
        } else {
            patch::diff(before.bytes(), after.bytes(), &mut self.bytes);
        }
        let redo = self.bytes.len() - start - CHANGE;
        if undo {
            patch::diff(after.bytes(), before.bytes(), &mut self.bytes);
        }
        let undo = self.bytes.len() - start - CHANGE - redo;
        put(&mut self.bytes, start + 5, (redo as u32).to_be_bytes());
        put(&mut self.bytes, start + 9, (undo as u32).to_be_bytes());
    }

    /// The changes of a record that is not packed yet.
    pub fn changes(&self) -> impl Iterator<Item = Change<'_>> {
        let mut rest = &self.bytes[RECORD_HEADER + HEAD..];
        std::iter::from_fn(move || split_change(&mut rest))
    }

    pub(super) fn len(&self) -> usize {
        self.bytes.len()
    }

    /// Packs the changes, unless that saves nothing. No change can be added afterwards.
    pub(super) fn pack(&mut self, compression: Compression) {
        let changes = &self.bytes[RECORD_HEADER + HEAD..];
        if compression == Compression::None || changes.len() > MAX_UNPACKED {
            return;
        }
        compression.pack(changes, &mut self.frame);
        if self.frame.len() < changes.len() {
            self.bytes[RECORD_HEADER] |= PACKED;
            self.bytes.truncate(RECORD_HEADER + HEAD);
            self.bytes.append(&mut self.frame);
        }
    }

    /// Completes the record, which must then be written at this LSN.
    pub(super) fn seal(&mut self, number: u64, lsn: Lsn, synced: Lsn) -> &[u8] {
        let content_crc = crc32fast::hash(&self.bytes[RECORD_HEADER..]);
        let length = (self.bytes.len() - RECORD_HEADER) as u32;
        put(&mut self.bytes, 0, RECORD_MAGIC);
        put(&mut self.bytes, 4, length.to_be_bytes());
        put(&mut self.bytes, 8, synced.to_be_bytes());
        put(&mut self.bytes, 16, content_crc.to_be_bytes());
        let crc = header_crc(&self.bytes, number, lsn);
        put(&mut self.bytes, 20, crc.to_be_bytes());
        &self.bytes
    }
}

impl Default for Builder {
    fn default() -> Self {
        let mut new = Self { bytes: Vec::new(), frame: Vec::new() };
        new.begin(Kind::Checkpoint, 0, 0);
        new
    }
}

/// A record that was read.
#[derive(Debug)]
pub(in crate::btree) struct Record {
    pub lsn: Lsn,
    /// The LSN of the next record.
    pub end: Lsn,
    pub synced: Lsn,
    pub kind: Kind,
    /// The record to undo before this one, or for a compensation, the next one to undo. 0 if there is none.
    pub previous: Lsn,
    content: Vec<u8>,
}

/// The change of a page, as patches.
#[derive(Clone, Copy, Debug)]
pub(in crate::btree) struct Change<'a> {
    pub page: PageNo,
    /// Whether the patch begins with an empty page.
    pub whole: bool,
    pub redo: &'a [u8],
    pub undo: &'a [u8],
}

impl Record {
    /// `None` if the content is not what its header says, or not valid.
    pub(super) fn new(lsn: Lsn, header: Header, content: Vec<u8>) -> Option<Self> {
        if crc32fast::hash(&content) != header.content_crc || content.len() < HEAD {
            return None;
        }
        let (kind, previous) = (Kind::from(content[0] & !PACKED)?, u64_at(&content, 1));
        let end = lsn + (RECORD_HEADER + content.len()) as u64;
        Some(Self { lsn, end, synced: header.synced, kind, previous, content })
    }

    /// The record with its changes as they were before [`Builder::pack`].
    pub(super) fn unpack(mut self) -> Result<Self, encoding::Error> {
        if self.content[0] & PACKED != 0 {
            let frame = self.content.split_off(HEAD);
            self.content[0] &= !PACKED;
            self.content.extend_from_slice(&Compression::unpack(&frame, MAX_UNPACKED)?);
        }
        Ok(self)
    }

    /// The changes. `None` stands for one that goes past the end of the record.
    pub fn changes(&self) -> impl Iterator<Item = Option<Change<'_>>> {
        let mut rest = &self.content[HEAD..];
        std::iter::from_fn(move || {
            if rest.is_empty() {
                return None;
            }
            let change = split_change(&mut rest);
            if change.is_none() {
                rest = &[];
            }
            Some(change)
        })
    }
}

fn split_change<'a>(rest: &mut &'a [u8]) -> Option<Change<'a>> {
    let head = rest.split_off(..CHANGE)?;
    let redo = rest.split_off(..u32_at(head, 5) as usize)?;
    let undo = rest.split_off(..u32_at(head, 9) as usize)?;
    Some(Change { page: u32_at(head, 0), whole: head[4] != 0, redo, undo })
}
