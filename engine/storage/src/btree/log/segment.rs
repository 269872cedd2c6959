//! One file of the log.
//!
//! A crash can lose any of the writes since the last sync. So the last log can end in fragments, and ends at its first bad
//! record. But if a later record says that the log was durable beyond that point, the bad record is damage. It must not
//! pass for the end, because what was committed would vanish silently.

use std::sync::atomic::{AtomicU64, Ordering};

use super::format::Format;
use super::record::{
    Builder, FILE_HEADER, Header, Kind, RECORD_HEADER, RECORD_MAGIC, Record, file_header, start as decode_start,
};
use crate::Error;
use crate::btree::directory::Directory;
use crate::btree::page::Lsn;
use crate::health::fatal;
use crate::syncs::Syncs;
use engine_base::disk::{self, Disk, File, TailCheck};

knob! {
    /// How many bytes are read or written at once, apart from records.
    CHUNK = "btree.log_chunk", 1 << 20, at least 4096
}

/// The smallest unit that a device writes.
const SECTOR: usize = 512;

pub(super) struct Segment<F> {
    pub file: F,
    pub path: String,
    pub number: u64,
    /// The LSN of the first record.
    pub start: Lsn,
    pub format: Format,
    /// All records before this LSN are known to be durable.
    synced: AtomicU64,
    syncs: Syncs,
}

/// What the records of the last log say.
pub(in crate::btree) struct Analysis {
    /// The end of the last good record.
    pub end: Lsn,
    /// The last record of a transaction that has neither been committed nor undone; 0 if there is none.
    pub open: Lsn,
    /// Whether the data file holds everything from before this log.
    pub is_complete: bool,
    /// The records before this LSN are durable, because a later one says so.
    synced: Lsn,
}

impl<F: File> Segment<F> {
    pub fn create<D: Disk<File = F>>(
        directory: &Directory<D>,
        number: u64,
        start: Lsn,
        format: Format,
    ) -> Result<Self, Error> {
        let name = Directory::<D>::log(number);
        let file = directory.create(&name, &file_header(number, start, format))?;
        Ok(Self {
            file,
            path: directory.file(&name),
            number,
            start,
            format,
            synced: AtomicU64::new(start),
            syncs: Syncs::default(),
        })
    }

    pub fn open<D: Disk<File = F>>(directory: &Directory<D>, number: u64) -> Result<Self, Error> {
        let name = Directory::<D>::log(number);
        let (file, path) = (directory.open(&name)?, directory.file(&name));
        let mut header = [0; FILE_HEADER];
        let start = if file.len()? < FILE_HEADER as u64 {
            None
        } else {
            disk::read_steadily(&file, &mut header, 0).map_err(Error::from_read)?;
            decode_start(&header, number)
        };
        let Some((start, digit)) = start else {
            let reason = "this is not a log of pages, or one of another version".to_owned();
            return Err(Error::Corrupt { path, offset: 0, reason });
        };
        let format = Format::of_digit(digit)?;
        Ok(Self { file, path, number, start, format, synced: AtomicU64::new(start), syncs: Syncs::default() })
    }

    fn offset(&self, lsn: Lsn) -> u64 {
        lsn - self.start + FILE_HEADER as u64
    }

    /// Where the file ends.
    fn len(&self) -> Result<Lsn, Error> {
        Ok(self.start + self.file.len()?.saturating_sub(FILE_HEADER as u64))
    }

    pub fn corrupt(&self, lsn: Lsn, reason: impl Into<String>) -> Error {
        Error::Corrupt { path: self.path.clone(), offset: self.offset(lsn), reason: reason.into() }
    }

    pub fn write(&self, record: &mut Builder, lsn: Lsn) -> Result<(), disk::Error> {
        let bytes = record.seal(self.number, lsn, self.synced());
        self.file.write_at(bytes, self.offset(lsn))
    }

    /// Notes durably that the next log, which must be durable, starts at this LSN. If that log gets lost, this one would
    /// otherwise pass for the last. A full disk goes without the note, because only the checkpoint can free space.
    pub fn mark_continued(&self, end: Lsn) -> Result<(), Error> {
        if end < self.start {
            return Err(self.corrupt(self.start, "this log starts after the next one"));
        }
        let mut record = Builder::default();
        record.begin(Kind::Continued, 0, 0);
        match self.write(&mut record, end) {
            Ok(()) => self.sync_file(),
            Err(error) if error.kind == disk::ErrorKind::NoSpace => Ok(()),
            Err(error) => Err(error.into()),
        }
    }

    /// Writes zeros.
    pub fn extend(&self, from: Lsn, to: Lsn) -> Result<(), Error> {
        Ok(disk::write_zeros(&self.file, self.offset(from)..self.offset(to), CHUNK.get() as u64)?)
    }

    /// Removes everything from an LSN on, durably.
    pub fn cut(&self, end: Lsn) -> Result<(), Error> {
        // An encrypted file writes when it is cut. If that finds no space, the log is not as it was.
        self.file.set_len(self.offset(end)).map_err(fatal)?;
        self.sync_file()?;
        self.synced.fetch_max(end, Ordering::AcqRel);
        Ok(())
    }

    pub fn synced(&self) -> Lsn {
        self.synced.load(Ordering::Acquire)
    }

    /// Makes the records before an LSN durable, all of which are written.
    pub fn sync(&self, end: Lsn) -> Result<(), Error> {
        if self.synced() < end {
            self.sync_file()?;
            self.synced.fetch_max(end, Ordering::AcqRel);
        }
        Ok(())
    }

    fn sync_file(&self) -> Result<(), Error> {
        Ok(self.syncs.run(|| self.file.sync())?)
    }

    /// Reads bytes until `decode` accepts them, or until two reads agree.
    fn read_as<T>(&self, len: usize, lsn: Lsn, decode: impl Fn(Vec<u8>) -> Option<T>) -> Result<Option<T>, Error> {
        let mut bytes = vec![0; len];
        disk::read_again(&self.file, &mut bytes, self.offset(lsn)).map_err(Error::from_read)?;
        if let Some(found) = decode(bytes.clone()) {
            return Ok(Some(found));
        }
        disk::read_steadily(&self.file, &mut bytes, self.offset(lsn)).map_err(Error::from_read)?;
        Ok(decode(bytes))
    }

    /// Reads the record at an LSN. `None` if there is none.
    pub fn read(&self, lsn: Lsn) -> Result<Option<Record>, Error> {
        let len = self.len()?;
        if lsn + RECORD_HEADER as u64 > len {
            return Ok(None);
        }
        let header = self.read_as(RECORD_HEADER, lsn, |bytes| Header::decode(&bytes, self.number, lsn))?;
        let content = lsn + RECORD_HEADER as u64;
        match header {
            Some(header) if content + header.length as u64 <= len => {
                self.read_as(header.length, content, |content| Record::new(lsn, header, content))
            }
            _ => Ok(None),
        }
    }

    /// Reads all records of the last log, and tells a torn end from damage.
    pub fn analyse(&self) -> Result<Analysis, Error> {
        let mut found = Analysis { end: self.start, open: 0, is_complete: false, synced: self.start };
        while let Some(record) = self.read(found.end)? {
            match record.kind {
                Kind::Change => found.open = record.lsn,
                Kind::Commit => found.open = 0,
                Kind::Compensation => found.open = record.previous,
                Kind::Checkpoint => found.is_complete = true,
                Kind::Continued => {
                    let reason = format!("the log continues in log.{}, which is missing", self.number + 1);
                    return Err(self.corrupt(record.lsn, reason));
                }
            }
            found.end = record.end;
            found.synced = found.synced.max(record.synced);
        }
        if let Some(later) = self.claim(found.end)? {
            let reason =
                format!("no valid record, but the one at byte {} says that it was durable", self.offset(later));
            return Err(self.corrupt(found.end, reason));
        }
        Ok(found)
    }

    /// Finds a record header behind `bad` which says that more than what is before `bad` was durable. It can start at any
    /// byte, because a bad record does not tell where the next one starts.
    fn claim(&self, bad: Lsn) -> Result<Option<Lsn>, Error> {
        let (mut at, len) = (bad, self.len()?);
        while at + RECORD_HEADER as u64 <= len {
            let mut bytes = vec![0; (len - at).min(CHUNK.get() as u64) as usize];
            disk::read_steadily(&self.file, &mut bytes, self.offset(at)).map_err(Error::from_read)?;
            for (position, window) in bytes.windows(RECORD_HEADER).enumerate() {
                if window[..4] == RECORD_MAGIC
                    && let lsn = at + position as u64
                    && Header::claimed(window) > bad
                    && self.has_written(window, lsn, len)
                {
                    return Ok(Some(lsn));
                }
            }
            // A header can begin at the end of this chunk, and continue in the next.
            at += (bytes.len() - RECORD_HEADER + 1) as u64;
        }
        Ok(None)
    }

    /// Whether the bytes at an LSN are the header of a record of this log. A misdirected write can have put it a whole number
    /// of sectors before its place. It may then be the only witness of the records that it has destroyed.
    fn has_written(&self, header: &[u8], lsn: Lsn, len: Lsn) -> bool {
        let skipped = Header::claimed(header).min(len).saturating_sub(lsn).next_multiple_of(SECTOR as u64);
        (lsn + skipped..len).step_by(SECTOR).any(|place| Header::decode(header, self.number, place).is_some())
    }

    /// Cuts a torn end, and makes the rest durable. What was read may be in the page cache only: if an earlier process saw
    /// its sync fail, the kernel may have marked the pages clean. So what no record calls durable is written again.
    pub fn keep(&self, analysis: &Analysis) -> Result<(), Error> {
        let mut at = analysis.synced;
        let mut tail = TailCheck::new(at, RECORD_HEADER, |bytes, lsn| {
            let header = Header::decode(bytes, self.number, lsn)?;
            Some(disk::Content { length: header.length, crc: header.content_crc })
        });
        while at < analysis.end {
            let mut bytes = vec![0; (analysis.end - at).min(CHUNK.get() as u64) as usize];
            disk::read_steadily(&self.file, &mut bytes, self.offset(at)).map_err(Error::from_read)?;
            self.file.write_at(&bytes, self.offset(at))?;
            tail.take(&bytes);
            at += bytes.len() as u64;
        }
        tail.finish(&self.path)?;
        if analysis.end < self.len()? {
            disk::cut_torn_tail(&self.file, self.offset(analysis.end), CHUNK.get() as u64)?;
        }
        self.file.sync()?;
        self.synced.store(analysis.end, Ordering::Release);
        Ok(())
    }
}
