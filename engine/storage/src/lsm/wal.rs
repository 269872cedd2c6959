//! The write-ahead log, which has the batches that are in no table yet. Each is one record. Integers are big-endian.
//!
//! ```text
//! record   magic "OLR1" | length u32 | synced u64 | content crc u32 | header crc u32 | content (length bytes)
//! content  a compression frame of entries
//! ```
//!
//! `synced` is the length of the log that was durable when the record was written. It tells a torn tail from damage. For
//! example, let the record at byte 700 be bad. If a later record says that 900 bytes were durable, the disk has lost
//! flushed data, and the store does not open. If none says more than 700, a crash has interrupted the write, and the log is
//! cut there. So damage to the last flush looks like a torn tail if nothing was written after it. A store that is closed
//! therefore moves its batches to a table. If there is no space for that, it ends its log with an empty record.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use super::directory::{Directory, FileId, WAL, corrupt, open_listed};
use super::packer::Packer;
use crate::checks::assert_synced;
use crate::health::{Health, fatal};
use crate::syncs::Syncs;
use crate::{Compression, Error};
use engine_base::disk::{self, Disk, File};

const MAGIC: [u8; 4] = *b"OLR1";
const HEADER: usize = 24;
/// Smaller records are not compressed: that would save little, and delay every commit.
const LARGE: usize = 4096;

struct Header {
    length: u32,
    synced: u64,
    content_crc: u32,
}

impl Header {
    fn encode(&self, id: FileId, offset: u64, bytes: &mut [u8]) {
        bytes[..4].copy_from_slice(&MAGIC);
        bytes[4..8].copy_from_slice(&self.length.to_be_bytes());
        bytes[8..16].copy_from_slice(&self.synced.to_be_bytes());
        bytes[16..20].copy_from_slice(&self.content_crc.to_be_bytes());
        let crc = id.checksum(offset, &bytes[..20]);
        bytes[20..].copy_from_slice(&crc.to_be_bytes());
    }

    /// The header at an offset of a log, if there is a valid one.
    fn decode(id: FileId, log: &[u8], offset: usize) -> Option<Self> {
        let (header, is_for) = Self::parse(id, log, offset)?;
        is_for(offset as u64).then_some(header)
    }

    /// Like [`Header::decode`], but also for a header that a misdirected write has put before its place.
    fn decode_stray(id: FileId, log: &[u8], offset: usize) -> Option<Self> {
        let (header, is_for) = Self::parse(id, log, offset)?;
        disk::places_of_header(offset as u64, header.synced, log.len() as u64).any(is_for).then_some(header)
    }

    /// What looks like a header at an offset, and a test whether its checksum is right for a place.
    fn parse(id: FileId, log: &[u8], offset: usize) -> Option<(Self, impl Fn(u64) -> bool)> {
        let bytes = log[offset..].first_chunk::<HEADER>().filter(|bytes| bytes.starts_with(&MAGIC))?;
        let word = move |at: usize| u32::from_be_bytes([bytes[at], bytes[at + 1], bytes[at + 2], bytes[at + 3]]);
        let synced = u64::from(word(8)) << 32 | u64::from(word(12));
        let header = Self { length: word(4), synced, content_crc: word(16) };
        Some((header, move |place| word(20) == id.checksum(place, &bytes[..20])))
    }
}

/// The part of a log that a flush needs, while the store goes on.
struct Shared<F> {
    file: F,
    /// The length that is known to be durable.
    synced: AtomicU64,
    syncs: Syncs,
}

impl<F: File> Shared<F> {
    fn sync(&self) -> Result<(), Error> {
        self.syncs.run(|| self.file.sync()).map_err(fatal)
    }
}

pub(super) struct Wal<F> {
    pub id: FileId,
    shared: Arc<Shared<F>>,
    /// The length of the file, where the next record goes.
    pub end: u64,
    /// Whether the log is empty, or ends with the empty record of a store that was closed.
    pub is_vouched_for: bool,
    packer: Packer,
}

impl<F: File> Wal<F> {
    fn new(id: FileId, file: F, end: u64, compression: Compression) -> Self {
        let shared = Arc::new(Shared { file, synced: AtomicU64::new(end), syncs: Syncs::default() });
        Self { id, shared, end, is_vouched_for: true, packer: Packer::new(compression) }
    }

    /// An empty log, for [`Wal::begin_with`].
    pub fn create<D: Disk<File = F>>(directory: &mut Directory<D>, compression: Compression) -> Result<Self, Error> {
        let (id, file) = directory.create(WAL)?;
        Ok(Self::new(id, file, 0, compression))
    }

    /// Makes a new log durable, with these entries. The caller must sync the directory.
    pub fn begin_with<D: Disk<File = F>>(&mut self, directory: &mut Directory<D>, entries: &[u8]) -> Result<(), Error> {
        if !entries.is_empty() {
            let record = &mut Vec::new();
            self.write(directory, entries, record)?;
            // An empty record vouches for them. That is true by the time that a manifest names this log.
            self.shared.synced.store(self.end, Ordering::Release);
            self.write(directory, &[], record)?;
        }
        self.sync()
    }

    fn sync(&self) -> Result<(), Error> {
        self.shared.sync()?;
        self.shared.synced.store(self.end, Ordering::Release);
        Ok(())
    }

    /// Passes the entries of each record to `replay`, which tells whether they are valid. Cuts a torn tail, and makes the
    /// rest durable. Does not change a damaged log.
    pub fn recover<D: Disk<File = F>>(
        directory: &mut Directory<D>,
        id: FileId,
        compression: Compression,
        mut replay: impl FnMut(&[u8]) -> Result<bool, Error>,
    ) -> Result<Self, Error> {
        let path = directory.path(&id.name(WAL));
        let file = open_listed(&directory.disk, &path)?;
        // A log is about as large as the memtable, so it fits in memory.
        let mut log = vec![0; file.len()? as usize];
        disk::read_steadily(&file, &mut log, 0).map_err(Error::from_read)?;
        let (mut end, mut synced, mut is_vouched_for) = (0, 0, true);
        while let Some(header) = Header::decode(id, &log, end)
            && let Some(content) = log[end + HEADER..].get(..header.length as usize)
            && crc32fast::hash(content) == header.content_crc
        {
            let invalid = || corrupt(&path, end as u64, "a record is malformed");
            let entries = Compression::unpack(content, u32::MAX as usize).map_err(|_| invalid())?;
            if header.synced > end as u64 || !replay(&entries)? {
                return Err(invalid());
            }
            if let Some(shadow) = &mut directory.shadow {
                shadow.note_record(id.number, &entries);
            }
            is_vouched_for = entries.is_empty();
            (end, synced) = (end + HEADER + content.len(), synced.max(header.synced as usize));
        }
        // A bad record does not tell where the next one starts, so try each byte.
        // An encrypted file whose first sector is another file's hides all its own records from reads.
        let remains = if end < log.len() { file.remains()? } else { None };
        let left = remains.as_ref().unwrap_or(&log);
        let vouches = |at: &usize| Header::decode_stray(id, left, *at).is_some_and(|header| header.synced > end as u64);
        if let Some(later) = (end..left.len()).find(vouches) {
            let reason = format!("a record is bad, but the one at byte {later} says that it was durable");
            return Err(corrupt(&path, end as u64, reason));
        }
        // After a failed sync, these bytes may be in the page cache only, and marked clean.
        if synced < end {
            directory.write(&file, &log[synced..end], synced as u64)?;
        }
        if end < log.len() {
            tracing::info!(target: "engine::storage::lsm::wal", path, end, cut = log.len() - end, "cut the torn tail");
            disk::cut_torn_tail(&file, end as u64, log.len() as u64)?;
        }
        file.sync()?;
        Ok(Self { is_vouched_for, ..Self::new(id, file, end as u64, compression) })
    }

    /// Writes a record, which it builds in `record`. If the disk is full, the log stays as it was.
    pub fn append<D: Disk<File = F>>(
        &mut self,
        directory: &mut Directory<D>,
        entries: &[u8],
        record: &mut Vec<u8>,
    ) -> Result<(), Error> {
        self.check_synced();
        // An encrypted file takes its id from its first sector. If a power loss could leave an old block there, other old
        // blocks of the same removed file would pass for this log's own writes that have gone astray.
        if self.end == 0 && !entries.is_empty() {
            self.write(directory, &[], record)?;
            self.sync()?;
        }
        self.write(directory, entries, record)
    }

    fn write<D: Disk<File = F>>(
        &mut self,
        directory: &mut Directory<D>,
        entries: &[u8],
        record: &mut Vec<u8>,
    ) -> Result<(), Error> {
        record.clear();
        record.resize(HEADER, 0);
        if entries.len() < LARGE {
            Compression::None.pack(entries, record);
        } else {
            self.packer.pack(entries, record);
        }
        let (header, content) = record.split_at_mut(HEADER);
        let Shared { file, synced, .. } = &*self.shared;
        let (length, synced) =
            (u32::try_from(content.len()).expect("a batch is limited"), synced.load(Ordering::Acquire));
        assert!(synced <= self.end, "what is not written is not durable");
        Header { length, synced, content_crc: crc32fast::hash(content) }.encode(self.id, self.end, header);
        let result = directory.write(file, record, self.end);
        match &result {
            Ok(()) => (self.end, self.is_vouched_for) = (self.end + record.len() as u64, entries.is_empty()),
            // The part that was written must go for good. If the missing bytes are zeros, a crash could complete it.
            Err(error) if error.is_full() => file.set_len(self.end).map_err(fatal).and_then(|()| self.shared.sync())?,
            Err(_) => {}
        }
        if result.is_ok()
            && let Some(shadow) = &mut directory.shadow
        {
            shadow.note_record(self.id.number, entries);
        }
        result
    }

    /// A flush runs beside the writer, so only the writer can compare its result with the disk.
    fn check_synced(&self) {
        if should_check!("the disk has synced what the log of an LSM tree calls durable")
            && self.shared.synced.load(Ordering::Acquire) >= self.end
        {
            assert_synced(&self.shared.file, "the log of an LSM tree");
        }
    }

    /// The step check that all records are durable.
    pub fn check_flushed(&self) {
        if should_check!("a flush of an LSM tree covers all records") {
            assert_eq!(self.shared.synced.load(Ordering::Acquire), self.end, "a flush has left records out");
            self.check_synced();
        }
    }

    /// Returns a function that makes the records so far durable.
    pub fn syncing(&self, health: &Arc<Health>) -> impl FnOnce() -> Result<(), Error> + use<F> {
        let (shared, health, end) = (Arc::clone(&self.shared), Arc::clone(health), self.end);
        move || {
            health.check()?;
            if shared.synced.load(Ordering::Acquire) < end {
                health.note(shared.sync())?;
                // The store may have failed meanwhile.
                health.check()?;
                shared.synced.fetch_max(end, Ordering::AcqRel);
            }
            Ok(())
        }
    }

    /// Removes the log once durable tables have all its batches. A flush that has yet to run then has nothing to do.
    pub fn retire<D: Disk<File = F>>(self, directory: &Directory<D>) -> Result<(), Error> {
        self.shared.synced.fetch_max(self.end, Ordering::AcqRel);
        directory.remove(&self.id.name(WAL))
    }
}
