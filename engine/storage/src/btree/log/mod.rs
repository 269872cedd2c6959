//! The write-ahead log: what changed in pages, before the pages are written.
//!
//! The log is a sequence of files. A checkpoint begins a new one, and removes the old one when the data file holds
//! everything that this one describes. [`segment`] is one file, and [`record`] has the format.
//!
//! A failed write for lack of space leaves nothing behind. While a transaction is open whose pages may be in the data file
//! already, the log keeps enough space to undo it. Otherwise a full disk could leave half a transaction.

mod checks;
mod format;
mod record;
mod segment;

use std::sync::Arc;

use self::segment::Segment;
use super::directory::Directory;
use super::file::DataFile;
use super::page::Lsn;
use crate::closed::REMEDY;
use crate::health::Health;
use crate::{Compression, Error};
use engine_base::disk::{Disk, ErrorKind, File as _};

pub(super) use self::format::Format;
pub(super) use self::record::{Builder, Change, Kind, Record};
pub(super) use self::segment::Analysis;

/// The least LSN of a record. 0 stands for none.
const FIRST: Lsn = 1;

/// With this many bytes to spare, no space is reserved for an undo, because the zeros would triple what a large batch writes.
/// If others take all of it during the batch, the undo fails, and is completed when the store is opened again.
pub(super) const AMPLE: u64 = 1 << 30;

knob! {
    /// The free space of the disk is checked each time that the log has grown by this many bytes.
    SPACE_CHECK = "btree.space_check", 1 << 20, at least 1 << 16
}

pub(super) struct Log<D: Disk> {
    directory: Directory<D>,
    health: Arc<Health>,
    current: Arc<Segment<D::File>>,
    /// The log before the current one, until the checkpoint is complete.
    old: Option<Arc<Segment<D::File>>>,
    /// The LSN of the next record.
    end: Lsn,
    /// The file has space for records up to this LSN.
    reserved: Lsn,
    /// For step checks: the end of the log when zeros were last written behind it. They need no sync.
    extended_at: Lsn,
    /// How many bytes it may take to undo the open transaction.
    debt: u64,
    /// The free space of the disk, and the end of the log when that was checked.
    space: (Option<u64>, Lsn),
    /// How new records are packed, once the format allows it.
    pub compression: Compression,
}

impl<D: Disk> Log<D> {
    /// Creates the first log of a store. Its LSNs begin at a random place: otherwise old blocks of a removed store, which can
    /// appear in the log after a power loss, would have valid records.
    pub fn create(directory: &Directory<D>, number: u64) -> Result<(), Error> {
        Segment::create(directory, number, FIRST + u64::from(directory.disk().salt()), Format::Plain)?;
        Ok(())
    }

    /// The name of a log that has records, if there is one.
    pub fn find_used(directory: &Directory<D>) -> Result<Option<String>, Error> {
        for name in directory.logs()?.into_iter().map(Directory::<D>::log) {
            if directory.open(&name)?.len()? > record::FILE_HEADER as u64 {
                return Ok(Some(name));
            }
        }
        Ok(None)
    }

    /// Opens the log of a data file. It continues after the last good record.
    pub fn open(
        directory: Directory<D>,
        file: &DataFile<D::File>,
        health: Arc<Health>,
    ) -> Result<(Self, Analysis), Error> {
        let (numbers, generation) = (directory.logs()?, file.generation());
        let missing = || Error::Corrupt {
            path: directory.file("log"),
            offset: 0,
            reason: "a log is missing that the data file needs".to_owned(),
        };
        let number = *numbers.last().filter(|&&last| last >= generation).ok_or_else(missing)?;
        let current = Segment::open(&directory, number)?;
        let analysis = current.analyse()?;
        if let lost @ 1.. = file.closed().log_end.saturating_sub(analysis.end) {
            let reason =
                format!("no valid record, but the log had {lost} more bytes when the store was closed{REMEDY}");
            return Err(current.corrupt(analysis.end, reason));
        }
        file.require_pages(analysis.end)?;
        let mut old = None;
        if !analysis.is_complete && number > generation {
            let before = number - 1;
            if !numbers.contains(&before) {
                return Err(missing());
            }
            old = Some(Arc::new(Segment::open(&directory, before)?));
        }
        current.keep(&analysis)?;
        let needed = old.as_ref().map_or(number, |old| old.number);
        for &number in numbers.iter().filter(|&&number| number < needed) {
            directory.remove(&Directory::<D>::log(number))?;
        }
        let end = analysis.end;
        let log = Self {
            directory,
            health,
            current: Arc::new(current),
            old,
            end,
            reserved: end,
            extended_at: 0,
            debt: 0,
            space: (None, 0),
            compression: Compression::None,
        };
        Ok((log, analysis))
    }

    /// Everything before this LSN is in the data file, or will be when the checkpoint is complete.
    pub fn start(&self) -> Lsn {
        self.current.start
    }

    /// The format of the store.
    pub fn format(&self) -> Format {
        self.current.format
    }

    /// The LSN of the next record.
    pub fn end(&self) -> Lsn {
        self.end
    }

    /// Whether a checkpoint is under way.
    pub fn has_old(&self) -> bool {
        self.old.is_some()
    }

    /// The bytes of the current log.
    pub fn len(&self) -> u64 {
        self.end - self.current.start
    }

    /// Whether the current log is long enough for a checkpoint. That comes sooner on a disk that is nearly full, because
    /// a checkpoint needs some space before it frees the log.
    pub fn is_due(&mut self, log_bytes: u64) -> Result<bool, Error> {
        let step = SPACE_CHECK.get() as u64;
        if self.end >= self.space.1 + step {
            self.space = (self.directory.disk().free_space()?, self.end);
        }
        let affordable = self.space.0.map_or(u64::MAX, |free| step.max(free / 4));
        Ok(self.len() >= log_bytes.min(affordable))
    }

    /// What the disk has left now.
    pub fn free_space(&self) -> Result<Option<u64>, Error> {
        Ok(self.directory.disk().free_space()?)
    }

    /// The LSN of the first record that the data file may need.
    pub fn first(&self) -> Lsn {
        self.old.as_ref().map_or(self.current.start, |old| old.start)
    }

    fn segment(&self, lsn: Lsn) -> &Segment<D::File> {
        self.old.as_ref().filter(|_| lsn < self.current.start).unwrap_or(&self.current)
    }

    /// Reads a record, which must be there.
    pub fn read(&self, lsn: Lsn) -> Result<Record, Error> {
        let segment = self.segment(lsn);
        let record =
            segment.read(lsn)?.ok_or_else(|| segment.corrupt(lsn, "a record is damaged that the data file needs"))?;
        record.unpack().map_err(|error| segment.corrupt(lsn, error.to_string()))
    }

    /// The error for a record whose checksum matches, and whose changes are invalid.
    pub fn corrupt(&self, record: &Record) -> Error {
        self.segment(record.lsn).corrupt(record.lsn, "a change goes past the end of its record or page")
    }

    /// Appends a record, and returns its LSN.
    pub fn append(&mut self, record: &mut Builder, kind: Kind) -> Result<Lsn, Error> {
        self.check_synced();
        // The patches of a compensation are those that undo, but it may take two records instead of one. They may not
        // shrink as this record does, so they count with their full length.
        let undo = if kind == Kind::Change { 2 * record.len() as u64 } else { 0 };
        if self.format() == Format::Extended {
            record.pack(self.compression);
        }
        let len = record.len() as u64;
        if self.debt + undo > 0 && kind != Kind::Compensation {
            self.reserve(self.end + len + self.debt + undo)?;
        }
        let lsn = self.end;
        if let Err(error) = self.current.write(record, lsn) {
            if error.kind == ErrorKind::NoSpace {
                // Durably, because a crash could join a part of this record with later writes.
                self.current.cut(lsn)?;
                self.reserved = lsn;
            }
            return Err(error.into());
        }
        self.debt += undo;
        self.end += len;
        Ok(lsn)
    }

    /// Extends the file with zeros. Fails without consequences if the disk is full.
    fn reserve(&mut self, end: Lsn) -> Result<(), Error> {
        let (free, since) = self.space;
        let is_ample = free.is_some_and(|free| free > AMPLE + 4 * (end - since));
        if !is_ample && self.reserved.max(self.end) < end {
            self.extended_at = self.end;
            self.current.extend(self.reserved.max(self.end), end)?;
            self.reserved = end;
        }
        Ok(())
    }

    /// To be called when no transaction is open any more.
    pub fn settle(&mut self) {
        self.debt = 0;
    }

    /// Gives back the space that was reserved for transactions which have ended.
    pub fn release(&mut self) -> Result<(), Error> {
        self.current.cut(self.end)?;
        (self.reserved, self.space) = (self.end, (self.directory.disk().free_space()?, self.end));
        Ok(())
    }

    /// Makes all records durable.
    pub fn sync(&self) -> Result<(), Error> {
        self.current.sync(self.end)
    }

    /// Makes the record at an LSN durable, if it is not.
    pub fn force(&self, lsn: Lsn) -> Result<(), Error> {
        if lsn < self.current.synced() { Ok(()) } else { self.sync() }
    }

    /// Whether the record at an LSN is durable.
    pub fn is_durable(&self, lsn: Lsn) -> bool {
        lsn < self.current.synced()
    }

    /// What [`Log::sync`] has to do now. Others can use the log while it runs.
    pub fn syncing(&self) -> impl FnOnce() -> Result<(), Error> + use<D> {
        let (segment, end, health) = (Arc::clone(&self.current), self.end, Arc::clone(&self.health));
        move || {
            health.check()?;
            health.note(segment.sync(end))
        }
    }

    /// Begins a new log. The old one stays until [`Log::finish`].
    pub fn begin(&mut self) -> Result<(), Error> {
        self.begin_in(self.format())
    }

    fn begin_in(&mut self, format: Format) -> Result<(), Error> {
        assert!(self.old.is_none() && self.debt == 0, "a checkpoint begins between transactions");
        self.sync()?;
        self.check_flushed();
        let next = Segment::create(&self.directory, self.current.number + 1, self.end, format)?;
        self.old = Some(std::mem::replace(&mut self.current, Arc::new(next)));
        self.reserved = self.end;
        self.link_old()
    }

    /// Lets the old log, if there is one, tell of the current one. A recovery repeats this, because a crash may have come first.
    pub fn link_old(&self) -> Result<(), Error> {
        self.check_synced();
        self.old.as_ref().map_or(Ok(()), |old| old.mark_continued(self.current.start))
    }

    /// Removes the old log. The data file must hold everything that it describes, durably.
    pub fn finish(&mut self, record: &mut Builder) -> Result<(), Error> {
        let Some(old) = self.old.as_ref().map(|old| old.number) else { return Ok(()) };
        record.begin(Kind::Checkpoint, 0, 0);
        self.append(record, Kind::Checkpoint)?;
        self.sync()?;
        self.check_flushed();
        self.directory.remove(&Directory::<D>::log(old))?;
        self.old = None;
        Ok(())
    }
}
