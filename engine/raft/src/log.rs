//! The durable log of a node: its term, vote and entries, in one append-only file.
//!
//! [`Log::append`] makes one write, and [`Log::sync`] makes everything written durable. Nothing is ever overwritten: a
//! record of entries replaces what the log held from the first of them on. `record` defines the format. `recovery`
//! reads the file again, cuts a torn tail, and reports damage to durable records.
//!
//! A new log gets its first record, a hard state, before the file gets its name. [`Log::format`] begins the log of a
//! voter in a new cluster. [`Lost::begin`] begins the log of a node that has lost its own, and is no voter until its
//! peers have reinstated it. So a log that is missing, or lacks its first record, is lost. It is never taken for a new
//! one, because a node that has forgotten its vote could vote again. The old file is set aside before the new one is
//! begun. A crash in between leaves no log, which is a loss again.
//!
//! After any error the log refuses all further use. In particular a failed sync is not tried again: the kernel may have
//! dropped the pages that it could not write, and the second sync would succeed without them (PostgreSQL's "fsyncgate",
//! 2018).
//!
//! [`Log::rewrite`] compacts the log. It replaces the file by a new one, whose first record has the base.
//!
//! [`Log::close`] leaves a [marker](closed) with the salt and the durable length of the file, such as `closed.81723.4096`.
//! Recovery then knows that a shorter log is no effect of a crash.
//!
//! [`Log::compress`] lets the log compress its records of entries. One file can have records of both forms.

mod checks;

use super::config::Members;
use super::core::Raft;
use super::message::{Entry, HardState, Index, Nonce, Payload};
use super::record::{self, Salt};
use super::recovery::{self, Recovery};
use super::salvage::{self, Salvaged};
use engine_base::disk::{self, Disk, ErrorKind, File};
use engine_storage::{Compression, Error, closed};

const FILE: &str = "log";
/// A new log, until it is durable and renamed.
const NEXT: &str = "log.next";
/// A log that was set aside, for an operator to examine.
const DAMAGED: &str = "log.damaged";

/// A log's directory, locked against other processes.
struct Place<D: Disk> {
    disk: D,
    dir: String,
    _lock: D::Lock,
}

impl<D: Disk> Place<D> {
    /// Locks a directory, and creates it if it is missing.
    fn enter(disk: D, dir: &str) -> Result<Self, Error> {
        disk.create_dir(dir)?;
        let lock = disk.lock(&join(dir, "lock"))?;
        Ok(Self { disk, dir: dir.to_owned(), _lock: lock })
    }

    fn path(&self, name: &str) -> String {
        join(&self.dir, name)
    }

    fn has(&self, name: &str) -> Result<bool, Error> {
        Ok(self.disk.exists(&self.path(name))?)
    }

    /// Makes the names in the directory durable, and those of the directory and its parents.
    fn sync(&self) -> Result<(), Error> {
        let mut dir = &self.dir[..];
        self.disk.sync_dir(dir)?;
        while !dir.is_empty() {
            dir = dir.rsplit_once('/').map_or("", |(parent, _)| parent);
            self.disk.sync_dir(dir)?;
        }
        Ok(())
    }

    /// Replaces the log by a new one with this first record, durably. Returns the file, its length and its salt.
    fn begin(&self, first: HardState, base: Option<&Entry>) -> Result<(D::File, u64, Salt), Error> {
        let (mut record, salt) = (Vec::new(), self.disk.salt());
        match base {
            Some(base) => record::encode_compacted(&mut record, salt, first, base)?,
            None => record::encode_hard_state(&mut record, salt, 0, 0, first)?,
        }
        let (file, end) = self.replace(&record)?;
        Ok((file, end, salt))
    }

    fn replace(&self, records: &[u8]) -> Result<(D::File, u64), Error> {
        let next = self.disk.open(&self.path(NEXT))?;
        // An earlier attempt may have left data.
        next.set_len(0)?;
        next.write_at(records, 0)?;
        next.sync()?;
        closed::unmark(&self.disk, &self.dir)?;
        if should_check!("a new Raft log is synced before it gets its name") {
            assert_ne!(next.is_synced(), Some(false), "{NEXT} is not synced");
        }
        // Sync before rename: a file with the log's name always has its first record.
        self.disk.rename(&self.path(NEXT), &self.path(FILE))?;
        self.sync()?;
        Ok((self.disk.open(&self.path(FILE))?, records.len() as u64))
    }

    /// The salts and lengths with which a log was closed here.
    fn closed(&self) -> Result<Vec<(Salt, u64)>, Error> {
        let parse = |label: &String| {
            let (salt, length) = label.split_once('.')?;
            Some((salt.parse().ok()?, length.parse().ok()?))
        };
        Ok(closed::labels(&self.disk, &self.dir)?.iter().filter_map(parse).collect())
    }

    /// Renames the log, if there is one, durably. Replaces a log that was set aside before.
    fn set_aside(&self) -> Result<(), Error> {
        if self.has(FILE)? {
            self.disk.rename(&self.path(FILE), &self.path(DAMAGED))?;
        }
        self.sync()
    }
}

fn join(dir: &str, name: &str) -> String {
    if dir.is_empty() { name.to_owned() } else { format!("{dir}/{name}") }
}

pub struct Log<D: Disk> {
    file: D::File,
    salt: Salt,
    /// The length of the file, where the next record goes.
    end: u64,
    compression: Compression,
    /// The length that the file would have if no record were compressed.
    plain_size: u64,
    /// The length that is known to be durable. Each record stores it, so that recovery can tell a torn tail from
    /// damage.
    synced: u64,
    hard_state: HardState,
    base_index: Index,
    last_index: Index,
    buffer: Vec<u8>,
    written: checks::Written,
    /// The error that ended the use of this log. It leaves the state of the file unknown.
    failed: Option<disk::Error>,
    /// The last field, so that the directory stays locked until the file is closed.
    place: Place<D>,
}

/// The contents of a log when it was opened.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Recovered {
    pub hard_state: HardState,
    /// Contiguous, from index 1 or from a [base](Payload::Base).
    pub entries: Vec<Entry>,
}

impl Recovered {
    /// The latest configuration. `None` if the members have never changed.
    pub fn members(&self) -> Option<&Members> {
        self.entries.iter().rev().find_map(|entry| match &entry.payload {
            Payload::Members(members) => Some(&**members),
            Payload::Base(base) => base.members.as_deref(),
            _ => None,
        })
    }

    /// 0 unless the log was compacted.
    pub fn base_index(&self) -> Index {
        self.entries.first().filter(|first| matches!(first.payload, Payload::Base(_))).map_or(0, |base| base.index)
    }
}

pub enum Opened<D: Disk> {
    /// The log, open for appends, and its contents.
    Whole(Log<D>, Recovered),
    /// The log is missing or has lost data, for this reason ([`Error::is_loss`]). The file was not changed.
    Lost(Lost<D>, Error),
}

/// The locked directory of a lost log.
pub struct Lost<D: Disk> {
    place: Place<D>,
}

impl<D: Disk> Lost<D> {
    /// Renames the log to `log.damaged`, durably, and replaces an older file of that name. Until [`Lost::begin`] the
    /// directory has no log, so a crash leads to the same loss.
    pub fn set_aside(&self) -> Result<(), Error> {
        self.place.set_aside()
    }

    /// Begins an empty log, whose first record says that the node has forgotten everything. The nonce names this
    /// amnesia, and must be new.
    pub fn begin(self, nonce: Nonce) -> Result<(Log<D>, Recovered), Error> {
        let hard_state = HardState { recovering: Some(nonce), ..HardState::default() };
        let (file, end, salt) = self.place.begin(hard_state, None)?;
        let recovered = Recovered { hard_state, entries: Vec::new() };
        Ok((Log::new(self.place, file, end, salt, &recovered), recovered))
    }
}

impl<D: Disk> Log<D> {
    /// Begins the log of a voter in a new cluster, durably. Only for a disk that was never in use: on any other, the
    /// node would forget its promises and still vote. Does nothing if the directory has a log, or one that was set
    /// aside.
    pub fn format(disk: D, dir: &str) -> Result<(), Error> {
        Self::format_from(disk, dir, HardState::default(), None)
    }

    /// Like [`Log::format`], for a node that joins a running cluster. It starts without a vote, under a new nonce.
    pub fn format_joining(disk: D, dir: &str, nonce: Nonce) -> Result<(), Error> {
        Self::format_from(disk, dir, HardState { recovering: Some(nonce), ..HardState::default() }, None)
    }

    /// Like [`Log::format`], with this hard state, and compacted up to `base`.
    #[doc(hidden)]
    pub fn format_from(disk: D, dir: &str, hard_state: HardState, base: Option<&Entry>) -> Result<(), Error> {
        let place = Place::enter(disk, dir)?;
        if place.has(FILE)? || place.has(DAMAGED)? {
            return place.sync();
        }
        place.begin(hard_state, base)?;
        Ok(())
    }

    /// Reads the whole records of a log that may be damaged or missing. Changes nothing.
    #[doc(hidden)]
    pub fn salvage(disk: &D, dir: &str) -> Result<Salvaged, Error> {
        let path = join(dir, FILE);
        if disk.exists(&path)? { salvage::salvage(&disk.open(&path)?) } else { Ok(Salvaged::default()) }
    }

    /// Opens the log in a directory, which is created if it is missing. Fails with [`ErrorKind::Locked`] if the log is
    /// open already. Everything that it returns is durable, including the names of files and directories.
    pub fn open(disk: D, dir: &str) -> Result<Opened<D>, Error> {
        let place = Place::enter(disk, dir)?;
        let path = place.path(FILE);
        if !place.has(FILE)? {
            probe!("a disk without a log");
            return Ok(Opened::Lost(Lost { place }, Error::NotFormatted { path }));
        }
        let file = place.disk.open(&path)?;
        match recovery::recover(&file, &path, &place.closed()?) {
            Ok(Recovery { recovered, end, plain_size, salt }) => {
                // An earlier process may have ended before it synced the names.
                place.sync()?;
                Ok(Opened::Whole(Self { plain_size, ..Self::new(place, file, end, salt, &recovered) }, recovered))
            }
            Err(error) if error.is_loss() => Ok(Opened::Lost(Lost { place }, error)),
            Err(error) => Err(error),
        }
    }

    fn new(place: Place<D>, file: D::File, end: u64, salt: Salt, recovered: &Recovered) -> Self {
        Self {
            file,
            salt,
            end,
            compression: Compression::None,
            plain_size: end,
            synced: end,
            hard_state: recovered.hard_state,
            base_index: recovered.base_index(),
            last_index: recovered.entries.last().map_or(0, |entry| entry.index),
            buffer: Vec::new(),
            written: checks::Written::default(),
            failed: None,
            place,
        }
    }

    /// Sets how entries are stored from now on. Each log reads both forms.
    ///
    /// A program from before compression takes a compressed record for damage. The host must keep such a program away, as
    /// the server does with the format of its directory.
    pub fn compress(&mut self, compression: Compression) {
        self.compression = compression;
    }

    /// Gives up a log that turned out to lack entries.
    pub fn into_lost(self) -> Lost<D> {
        Lost { place: self.place }
    }

    /// Renames the log, like [`Lost::set_aside`], and refuses all further use of it.
    pub fn set_aside(&mut self) -> Result<(), Error> {
        let kind = ErrorKind::Other("the log was set aside".to_owned());
        self.failed = Some(disk::Error::new("use", self.place.path(FILE), kind));
        self.place.set_aside()
    }

    /// Writes a new hard state, or entries, or both, as [`super::Unpersisted`] shows them. They are durable after
    /// [`Log::sync`]. The entries must be contiguous, and leave no gap after the log.
    pub fn append(&mut self, hard_state: Option<HardState>, entries: &[Entry]) -> Result<(), Error> {
        self.check()?;
        self.buffer.clear();
        // The term goes first: if the write is torn, the file must not hold entries of a term that the node has not
        // seen.
        if let Some(hard_state) = hard_state {
            assert!(hard_state.term >= self.hard_state.term, "the durable term never decreases");
            record::encode_hard_state(&mut self.buffer, self.salt, self.end, self.synced, hard_state)?;
        }
        let mut saved = 0;
        if let Some(first) = entries.first() {
            assert!(
                first.index > self.base_index && first.index <= self.last_index + 1,
                "entry {} leaves a gap",
                first.index
            );
            assert!(entries.is_sorted_by(|a, b| a.index + 1 == b.index), "entries are contiguous");
            saved =
                record::encode_entries(&mut self.buffer, self.salt, self.end, self.synced, entries, self.compression)?;
        }
        if self.buffer.is_empty() {
            return Ok(());
        }
        let written = self.file.write_at(&self.buffer, self.end);
        self.poison_on_error(written)?;
        self.end += self.buffer.len() as u64;
        self.hard_state = hard_state.unwrap_or(self.hard_state);
        self.last_index = entries.last().map_or(self.last_index, |entry| entry.index);
        self.plain_size += self.buffer.len() as u64 + saved;
        self.written.note(entries);
        Ok(())
    }

    /// Makes everything written so far durable.
    pub fn sync(&mut self) -> Result<(), Error> {
        self.check()?;
        let synced = self.file.sync();
        self.poison_on_error(synced)?;
        self.synced = self.end;
        Ok(())
    }

    /// Notes how much of the log is durable, so that no loss of these bytes can pass for a torn write. The log stays usable.
    pub fn close(&mut self) -> Result<(), Error> {
        self.check()?;
        let marked = closed::mark(&self.place.disk, &self.place.dir, &format!("{}.{}", self.salt, self.synced));
        self.poison_on_error(marked)
    }

    /// Replaces the whole log, atomically and durably. The entries follow the base.
    pub fn rewrite(&mut self, hard_state: HardState, base: &Entry, entries: &[Entry]) -> Result<(), Error> {
        self.check()?;
        assert!(hard_state.term >= self.hard_state.term, "the durable term never decreases");
        assert!(entries.first().is_none_or(|first| first.index == base.index + 1), "the entries follow the base");
        let (mut records, salt) = (Vec::new(), self.place.disk.salt());
        record::encode_compacted(&mut records, salt, hard_state, base)?;
        let mut saved = 0;
        if !entries.is_empty() {
            saved = record::encode_entries(&mut records, salt, 0, 0, entries, self.compression)?;
            // All of the file is durable before it gets its name. This record says so: damage is then no torn tail.
            let synced = records.len() as u64;
            record::encode_hard_state(&mut records, salt, 0, synced, hard_state)?;
        }
        // After an error, the name can belong to either file.
        self.failed = Some(disk::Error::new("replace", self.place.path(FILE), ErrorKind::Io));
        (self.file, self.end) = self.place.replace(&records)?;
        (self.failed, self.synced, self.hard_state) = (None, self.end, hard_state);
        (self.base_index, self.last_index) = (base.index, base.index + entries.len() as u64);
        self.salt = salt;
        self.plain_size = self.end + saved;
        // One large commit must not keep its memory for ever.
        self.buffer = Vec::new();
        self.written = checks::Written::default();
        self.written.note(entries);
        Ok(())
    }

    pub fn base_index(&self) -> Index {
        self.base_index
    }

    /// Asserts that the file durably has what `raft` counts as durable. All of `raft` must be persisted.
    #[doc(hidden)]
    pub fn assert_holds(&self, raft: &Raft) {
        assert_eq!(self.synced, self.end, "a node relies on a log that is not synced");
        assert_eq!(self.hard_state, raft.hard_state(), "the file lacks the term or the vote");
        let (stored, known) = ((self.base_index, self.last_index), (raft.base_index(), raft.last_index()));
        assert_eq!(stored, known, "the file and the memory differ in the base or the end of the log");
        if should_check!("the Raft log is on the disk before messages leave") {
            self.check_durable(raft);
        }
    }

    /// The length of the file in bytes.
    pub fn size(&self) -> u64 {
        self.end
    }

    /// The length that the file would have without compression. The memory for the entries and the time to apply them
    /// grow with this length, so it decides when to compact.
    pub fn plain_size(&self) -> u64 {
        self.plain_size
    }

    fn check(&self) -> Result<(), Error> {
        self.failed.clone().map_or(Ok(()), |error| Err(error.into()))
    }

    fn poison_on_error(&mut self, result: Result<(), disk::Error>) -> Result<(), Error> {
        result.map_err(|error| {
            self.failed = Some(error.clone());
            error.into()
        })
    }
}
