//! Pages for one transaction at a time: what it changes takes effect as a whole or not at all, also after a crash.
//!
//! The changes follow ARIES (Mohan et al., "ARIES: A Transaction Recovery Method", TODS 1992), with whole pages as the
//! unit of locking, because there is one writer.
//!
//! - A transaction changes pages in the pool, which keeps them as they were. [`Pages::commit`] writes all changes to the log
//!   as one record. Most transactions need no other, and so nothing of them ever has to be undone.
//! - If a transaction changes more pages than the pool holds, it logs what it has changed so far together with how to undo
//!   it. Then these pages may leave the pool, and reach the data file before the commit.
//! - No page is written before the log has its changes, durably.
//! - The first change of a page in a new log describes the whole page. So a page that a crash has torn is made again.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::checkpoint::Checkpoint;
use super::checks::Shadow;
use super::cleaner::Cleaner;
use super::file::DataFile;
use super::log::{Builder, Change, Kind, Log, Record};
use super::page::{HEADER, Lsn, Page, PageNo};
use super::patch;
use super::pool::{Access, Pool};
use super::read_ahead::Streak;
use super::shrink::{Shrink, Tail};
use super::value::Placement;
use crate::Error;
use crate::health::fatal;
use engine_base::check;
use engine_base::disk::{self, Disk};

knob! {
    /// A transaction that has changed this many pages logs them before it changes more. They are then still in the
    /// processor's cache.
    LOGGED_PAGES = "btree.logged_pages", 384, at least 1
}

knob! {
    /// A larger buffer for records shrinks to this size.
    KEEP_RECORD = "btree.keep_record", 4 << 20, at least 0
}

/// The fewest pages of a pool. A change needs the page twice.
pub(super) const MIN_POOL: usize = 4;

/// To move a page changes two, and the log may take 6 times the size of each.
pub(super) const SPACE_PER_BYTE: u64 = 12;

pub(super) struct Pages<D: Disk> {
    pub file: Arc<DataFile<D::File>>,
    pub log: Log<D>,
    pub pool: Pool,
    /// How many pages the pool and `before` hold together.
    pub capacity: usize,
    /// The pages that have changed since the last record, as they were. All of them are in the pool.
    before: BTreeMap<PageNo, Page>,
    /// The last record of the open transaction, or the next one to undo. 0 if there is none.
    open: Lsn,
    is_undoing: bool,
    pub record: Builder,
    /// The versions of pages that were written since the last checkpoint, see [`super::versions`].
    pub written: BTreeMap<PageNo, u32>,
    /// Whether reads leave the pool as it is.
    pub is_watched: bool,
    pub checkpoint: Checkpoint,
    pub cleaner: Cleaner,
    pub streak: Streak,
    /// `None` unless the store shrinks.
    pub shrink: Option<Shrink>,
    /// `None` unless the store has chosen the end to which it shrinks.
    pub tail: Option<Tail>,
    pub placement: Placement,
    /// The first page of the hash index, as the counters have it. 0 if there is none.
    pub hash_header: PageNo,
    /// `None` unless step checks are on.
    pub shadow: Option<Shadow>,
}

impl<D: Disk> Pages<D> {
    pub fn new(file: Arc<DataFile<D::File>>, log: Log<D>, pool: Pool, capacity: usize) -> Self {
        Self {
            file,
            log,
            pool,
            capacity,
            before: BTreeMap::new(),
            open: 0,
            is_undoing: false,
            record: Builder::default(),
            written: BTreeMap::new(),
            is_watched: false,
            checkpoint: Checkpoint::default(),
            cleaner: Cleaner::default(),
            streak: Streak::default(),
            shrink: None,
            tail: None,
            placement: Placement::default(),
            hash_header: 0,
            shadow: check::is_on().then(Shadow::default),
        }
    }

    /// Whether pages have changed since the last commit or abort.
    pub fn is_in_transaction(&self) -> bool {
        self.open != 0 || !self.before.is_empty()
    }

    /// Whether a page has changes that no record has yet.
    pub fn is_changing(&self, number: PageNo) -> bool {
        self.before.contains_key(&number)
    }

    /// How many more pages fit into the memory.
    pub fn free_frames(&self) -> usize {
        self.capacity.saturating_sub(self.pool.len() + self.before.len())
    }

    /// How many pages have changed since the last step of a checkpoint, which follows each transaction.
    pub fn changed_pages(&self) -> usize {
        self.before.len() + self.checkpoint.changed
    }

    /// Fails unless the disk has space to log that pages with so many bytes change. A disk that defers writes would not tell.
    pub fn require_space(&self, bytes: usize) -> Result<(), Error> {
        if self.log.free_space()?.is_some_and(|free| free < SPACE_PER_BYTE * bytes as u64) {
            return Err(disk::Error::new("shrink", "the store", disk::ErrorKind::NoSpace).into());
        }
        Ok(())
    }

    pub fn page_size(&self) -> usize {
        self.file.page_size()
    }

    /// Reads a page for whoever keeps the latch all along, as the writer does. Others have a [`super::reader::Reader`].
    #[inline]
    pub fn read(&mut self, number: PageNo) -> Result<Page, Error> {
        self.read_for(number, Access::Lookup)
    }

    pub fn read_for(&mut self, number: PageNo, access: Access) -> Result<Page, Error> {
        let known = if self.is_watched { self.pool.peek(number) } else { self.pool.request(number, access) };
        if let Some(page) = known {
            return Ok(page.clone());
        }
        let version = self.version(number)?;
        if !self.is_watched {
            self.make_room(1)?;
        }
        let page = self.file.read(number, version, self.log.end())?;
        if !self.is_watched {
            self.pool.traffic.reads += 1;
            self.pool.insert(number, page.clone(), access.to(&page));
        }
        Ok(page)
    }

    /// A page, to change it in the open transaction.
    pub fn change(&mut self, number: PageNo) -> Result<&mut Page, Error> {
        if !self.before.contains_key(&number) {
            self.prepare()?;
            let page = self.read(number)?;
            self.before.insert(number, page);
        }
        Ok(self.pool.get(number).expect("a changed page is in the pool"))
    }

    /// A page that was never in use, to change it in the open transaction.
    pub fn create(&mut self, number: PageNo) -> Result<&mut Page, Error> {
        self.file.reserve(number)?;
        if !self.before.contains_key(&number) {
            self.prepare()?;
            let page = self.blank(number)?.clone();
            self.before.insert(number, page);
        }
        Ok(self.pool.get(number).expect("a changed page is in the pool"))
    }

    /// A page of zeros in place of what the pool or the data file has.
    fn blank(&mut self, number: PageNo) -> Result<&mut Page, Error> {
        let page = Page::new(self.page_size());
        if let Some(old) = self.pool.get(number) {
            *old = page;
        } else {
            self.make_room(1)?;
            self.pool.insert(number, page, Access::Lookup);
        }
        Ok(self.pool.get(number).expect("just inserted"))
    }

    /// Makes room for a page that changes, and for what it was before.
    fn prepare(&mut self) -> Result<(), Error> {
        if self.before.len() >= LOGGED_PAGES.get() {
            self.log_early()?;
        }
        self.make_room(2)
    }

    /// Replaces pages until there is memory for some more.
    fn make_room(&mut self, pages: usize) -> Result<(), Error> {
        self.clean_ahead()?;
        while self.free_frames() < pages {
            let Some(victim) = self.pool.victim() else { break };
            if self.before.contains_key(&victim) {
                self.log_early()?;
                continue;
            }
            self.await_cleaner(victim)?;
            self.pool.traffic.eviction_writes += u64::from(self.pool.is_dirty(victim));
            self.write(victim)?;
            self.pool.remove(victim);
        }
        Ok(())
    }

    /// Writes a page to the data file if that lacks its last change.
    pub fn write(&mut self, number: PageNo) -> Result<(), Error> {
        self.await_cleaner(number)?;
        if self.pool.is_dirty(number) {
            let page = self.pool.peek_mut(number).expect("a dirty page is in the pool");
            self.log.force(page.lsn())?;
            assert!(!self.before.contains_key(&number), "page {number} is written with changes that no record has");
            assert!(self.log.is_durable(page.lsn()), "page {number} is written before the log of its last change");
            self.log.check_ahead_of(page.lsn());
            self.file.write(number, page)?;
            self.written.insert(number, page.version());
            self.pool.clean(number);
        }
        Ok(())
    }

    /// Logs the changes of a transaction that is not complete, so that their pages can leave the pool.
    fn log_early(&mut self) -> Result<(), Error> {
        probe!("a batch changes more pages than fit into memory");
        if self.is_undoing {
            // The record is undone again as a whole if this is the last that a crash leaves. Patches allow it.
            self.log_changes(Kind::Compensation, self.open)?;
        } else {
            self.open = self.log_changes(Kind::Change, self.open)?.unwrap_or(self.open);
        }
        Ok(())
    }

    /// Logs all changes since the last record. Returns the record's LSN, or `None` if nothing has changed.
    fn log_changes(&mut self, kind: Kind, previous: Lsn) -> Result<Option<Lsn>, Error> {
        let Self { log, pool, before, record, .. } = self;
        record.begin(kind, previous, KEEP_RECORD.get());
        before.retain(|&number, before| {
            let after = pool.get(number).expect("a changed page is in the pool");
            let has_changed = before.bytes()[HEADER..] != after.bytes()[HEADER..];
            if has_changed {
                record.change(number, before, after, before.lsn() < log.start(), kind == Kind::Change);
            }
            has_changed
        });
        // The end of a transaction is logged in any case if an earlier record belongs to it.
        if before.is_empty() && (kind == Kind::Change || self.open == 0) {
            return Ok(None);
        }
        if let Some(shadow) = &self.shadow
            && should_check!("a record redoes and undoes the changes of its pages")
        {
            shadow.check_record(record, kind, log.start(), before, pool);
        }
        let lsn = log.append(record, kind)?;
        self.checkpoint.changed += before.len();
        for (number, before) in std::mem::take(before) {
            assert!(before.lsn() < lsn, "the LSN of page {number} goes back, so a recovery would skip this change");
            pool.mark_dirty(number, lsn);
            if let Some(shadow) = &mut self.shadow {
                shadow.note_logged(number, pool);
            }
        }
        Ok(Some(lsn))
    }

    /// Completes the open transaction. It is durable once the log is. If this fails, it must be aborted.
    pub fn commit(&mut self) -> Result<(), Error> {
        self.log_changes(Kind::Commit, self.open)?;
        self.open = 0;
        self.log.settle();
        Ok(())
    }

    /// Undoes the open transaction. An error leaves it half undone until the store is opened again. So the error is never that of
    /// a full disk, after which callers go on.
    pub fn abort(&mut self) -> Result<(), Error> {
        // They describe what the transaction has done.
        (self.shrink, self.tail) = (None, None);
        for (number, before) in std::mem::take(&mut self.before) {
            *self.pool.get(number).expect("a changed page is in the pool") = before;
        }
        self.undo(self.open).map_err(fatal)
    }

    /// Undoes a record, and those before it of the same transaction.
    fn undo(&mut self, last: Lsn) -> Result<(), Error> {
        (self.open, self.is_undoing) = (last, true);
        while self.open != 0 {
            let record = self.log.read(self.open)?;
            for change in record.changes() {
                let Change { page, undo, .. } = change.ok_or_else(|| self.log.corrupt(&record))?;
                let patched = patch::apply(undo, self.change(page)?.bytes_mut());
                patched.ok_or_else(|| self.log.corrupt(&record))?;
            }
            self.log_changes(Kind::Compensation, record.previous)?;
            self.open = record.previous;
        }
        self.is_undoing = false;
        self.log.settle();
        self.load_hash_header()
    }

    /// Repeats the changes of a record that pages lack.
    fn redo(&mut self, record: &Record) -> Result<(), Error> {
        for change in record.changes() {
            let Change { page: number, whole, redo, .. } = change.ok_or_else(|| self.log.corrupt(record))?;
            if whole {
                self.file.reserve(number)?;
                self.blank(number)?;
            } else if self.read(number)?.lsn() >= record.lsn {
                continue;
            }
            let page = self.pool.get(number).expect("just read");
            patch::apply(redo, page.bytes_mut()).ok_or_else(|| self.log.corrupt(record))?;
            self.pool.mark_dirty(number, record.lsn);
        }
        Ok(())
    }

    /// Brings the pages to the state that the log describes, and undoes the transaction that it has left open.
    pub fn recover(&mut self, open: Lsn) -> Result<(), Error> {
        let mut lsn = self.log.first();
        while lsn < self.log.end() {
            let record = self.log.read(lsn)?;
            self.redo(&record)?;
            lsn = record.end;
        }
        if open != 0 {
            probe!("a store undoes a batch that a crash has cut off");
        }
        self.undo(open)
    }
}
