//! The data file: numbered pages after a header.
//!
//! ```text
//! file    magic "OPG1" | page size u32 | generation u64 | crc u32 | closed | zeros up to the size of a page |  pages ...
//! closed  end of the log u64 | pages in use u32 | crc u32          or zeros, if the store was never closed
//! ```
//!
//! The header takes the place of page 0. The number of the file's first log serves as its generation, see [`super::log`].
//! Only [`Closed`] is written again. It lies in one sector, so a crash leaves the old or the new one.
//!
//! The file grows before a new page is used. So all pages in use can be written, even if the disk is full.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering::Relaxed};

use super::page::{Kind, Lsn, Page, PageNo, put, u32_at, u64_at, zeros};
use crate::Error;
use crate::checks::assert_synced;
use crate::closed::REMEDY;
use crate::health::fatal;
use engine_base::disk::{self, File, Writing};
use engine_base::latch::Latch;

const MAGIC: [u8; 4] = *b"OPG1";
const FILE_HEADER: usize = 20;
const CLOSED: usize = 16;

/// The smallest page. Only tests and simulations need such small ones.
pub const MIN_PAGE: usize = 512;
/// The largest page. Positions in a page have 16 bits, of which a cell needs one.
pub const MAX_PAGE: usize = 32 << 10;

knob! {
    /// A file with this many pages grows by several at once, which saves calls of the system.
    LARGE = "btree.large_file", 4096, at least 0
}

/// What was durable when the store was last closed. No crash explains less, so less is a loss.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Closed {
    pub log_end: Lsn,
    pub pages: PageNo,
}

impl Closed {
    fn encode(self) -> [u8; CLOSED] {
        let mut bytes = [0; CLOSED];
        put(&mut bytes, 0, self.log_end.to_be_bytes());
        put(&mut bytes, 8, self.pages.to_be_bytes());
        let crc = crc32fast::hash(&bytes[..12]);
        put(&mut bytes, 12, crc.to_be_bytes());
        bytes
    }

    fn decode(bytes: &[u8]) -> Option<Self> {
        let closed = Self { log_end: u64_at(bytes, 0), pages: u32_at(bytes, 8) };
        (bytes == [0; CLOSED] || bytes == closed.encode()).then_some(closed)
    }
}

/// Readers use the file without the latch of the store. Only the writer changes its length, while there is no reader.
pub(super) struct DataFile<F> {
    file: F,
    path: String,
    page_size: usize,
    generation: u64,
    closed: Latch<Closed>,
    /// The number of pages that the file has space for.
    len: AtomicU32,
    /// Whether a page was written after the last sync.
    has_unsynced_pages: AtomicBool,
}

/// The header of a new file. It is as long as a page.
pub(super) fn header(page_size: usize, generation: u64) -> Vec<u8> {
    let mut bytes = vec![0; page_size];
    put(&mut bytes, 0, MAGIC);
    put(&mut bytes, 4, (page_size as u32).to_be_bytes());
    put(&mut bytes, 8, generation.to_be_bytes());
    let crc = crc32fast::hash(&bytes[..16]);
    put(&mut bytes, 16, crc.to_be_bytes());
    bytes
}

impl<F: File> DataFile<F> {
    /// Reads the header of an existing file.
    pub fn open(file: F, path: &str) -> Result<Self, Error> {
        let corrupt = |reason: &str| Error::Corrupt { path: path.to_owned(), offset: 0, reason: reason.to_owned() };
        let len = file.len()?;
        if len < (FILE_HEADER + CLOSED) as u64 {
            return Err(corrupt("the file ends before its header is complete"));
        }
        let mut bytes = [0; FILE_HEADER + CLOSED];
        disk::read_steadily(&file, &mut bytes, 0).map_err(Error::from_read)?;
        if bytes[..4] != MAGIC {
            return Err(corrupt("this is not a file of pages, or one of another version"));
        }
        let page_size = u32_at(&bytes, 4) as usize;
        if u32_at(&bytes, 16) != crc32fast::hash(&bytes[..16]) || !is_page_size(page_size) {
            return Err(corrupt("the checksum of the file's header does not match"));
        }
        let closed = Closed::decode(&bytes[FILE_HEADER..]).map(Latch::new);
        let closed =
            closed.ok_or_else(|| corrupt("the checksum of the lengths in the file's header does not match"))?;
        let (len, has_unsynced_pages) = (AtomicU32::new((len / page_size as u64) as PageNo), AtomicBool::new(false));
        Ok(Self { file, path: path.into(), page_size, generation: u64_at(&bytes, 8), closed, len, has_unsynced_pages })
    }

    pub fn page_size(&self) -> usize {
        self.page_size
    }

    pub fn generation(&self) -> u64 {
        self.generation
    }

    pub fn closed(&self) -> Closed {
        *self.closed.read()
    }

    /// Notes in the header what is durable already.
    pub fn note_closed(&self, closed: Closed) -> Result<(), Error> {
        assert!(closed.log_end >= self.closed().log_end, "the log of a store only grows");
        assert!(closed.pages <= self.len(), "the file grows before a page is used");
        self.check_synced();
        self.file.write_at(&closed.encode(), FILE_HEADER as u64)?;
        self.sync()?;
        self.check_synced();
        *self.closed.write() = closed;
        Ok(())
    }

    /// Fails if the file has lost pages since the store was closed. With a longer log, the store may have given them back.
    pub fn require_pages(&self, log_end: Lsn) -> Result<(), Error> {
        let closed = self.closed();
        if log_end == closed.log_end && self.len() < closed.pages {
            let reason = format!("the file ends, but it had {} pages when the store was closed{REMEDY}", closed.pages);
            return Err(self.corrupt(self.len(), &reason));
        }
        Ok(())
    }

    fn offset(&self, number: PageNo) -> u64 {
        u64::from(number) * self.page_size as u64
    }

    /// Makes room for a page in use. Fails without consequences if the disk is full.
    pub fn reserve(&self, number: PageNo) -> Result<(), Error> {
        while self.len() <= number {
            let pages = if self.len() as usize >= LARGE.get() { MAX_PAGE / self.page_size } else { 1 };
            self.file.write_at(zeros(pages * self.page_size), self.offset(self.len()))?;
            self.len.store(self.len().saturating_add(pages as PageNo), Relaxed);
        }
        Ok(())
    }

    /// The number of pages that the file has space for.
    pub fn len(&self) -> PageNo {
        self.len.load(Relaxed)
    }

    /// Drops the pages from `end` on, durably.
    pub fn cut(&self, end: PageNo) -> Result<(), Error> {
        self.file.set_len(self.offset(end)).map_err(fatal)?;
        self.len.store(end, Relaxed);
        self.sync()
    }

    /// Reads a page, which must have this version if that is known, and no change from the end of the log on.
    pub fn read(&self, number: PageNo, version: Option<u32>, log_end: Lsn) -> Result<Page, Error> {
        let mut page = Page::new(self.page_size);
        if number >= self.len() {
            return Err(self.corrupt(number, "the file ends before this page"));
        }
        let read = self.file.read_at(page.bytes_mut(), self.offset(number));
        if read.is_err() || !page.is_sealed(self.generation, number) {
            // Perhaps only this read was wrong, so try again.
            disk::read_steadily(&self.file, page.bytes_mut(), self.offset(number)).map_err(Error::from_read)?;
            if !page.is_sealed(self.generation, number) {
                return Err(self.corrupt(number, "the checksum of a page does not match"));
            }
        }
        self.check(page, number, version, log_end)
    }

    /// Like [`DataFile::read`] for a page and those behind it, one for each version, with a single read of the file.
    pub fn read_run(&self, first: PageNo, versions: &[Option<u32>], log_end: Lsn) -> Result<Vec<Page>, Error> {
        let mut bytes = vec![0; versions.len() * self.page_size];
        let is_within = first as usize + versions.len() <= self.len() as usize;
        let is_read = is_within && self.file.read_at(&mut bytes, self.offset(first)).is_ok();
        let pages = bytes.chunks(self.page_size).map(Page::of).zip(first..=PageNo::MAX).zip(versions);
        let checked = pages.map(|((page, number), &version)| {
            if is_read && page.is_sealed(self.generation, number) {
                self.check(page, number, version, log_end)
            } else {
                // This tries again, and reports what is wrong.
                self.read(number, version, log_end)
            }
        });
        checked.collect()
    }

    /// Checks a page whose checksum matches.
    fn check(&self, page: Page, number: PageNo, version: Option<u32>, log_end: Lsn) -> Result<Page, Error> {
        if page.is(Kind::Node) && !page.is_sound_node() {
            return Err(self.corrupt(number, "a cell goes past the end of its page"));
        }
        if version.is_some_and(|version| version != page.version()) {
            return Err(self.corrupt(number, "the file has another version of this page than was written"));
        }
        if page.lsn() >= log_end {
            return Err(self.corrupt(number, "the page has a change that the log has lost"));
        }
        Ok(page)
    }

    pub fn write(&self, number: PageNo, page: &mut Page) -> Result<(), Error> {
        page.seal(self.generation, number);
        self.file.write_at(page.bytes(), self.offset(number))?;
        self.len.fetch_max(number + 1, Relaxed);
        self.has_unsynced_pages.store(true, Relaxed);
        Ok(())
    }

    /// Begins to write pages that are sealed. [`DataFile::await_writes`] has to follow.
    pub fn write_behind(&self, pages: &BTreeMap<PageNo, Page>) -> Result<Writing, Error> {
        let extents = pages.iter().map(|(&number, page)| (self.offset(number), page.shared()));
        Ok(self.file.write_behind(extents.collect())?)
    }

    pub fn await_writes(&self, writing: Writing) -> Result<(), Error> {
        writing.wait()?;
        self.has_unsynced_pages.store(true, Relaxed);
        Ok(())
    }

    pub fn read_ahead(&self, first: PageNo, count: usize) {
        self.file.read_ahead(self.offset(first), (count * self.page_size) as u64);
    }

    pub fn write_back(&self) {
        self.file.write_back();
    }

    pub fn is_writing_back(&self) -> bool {
        self.file.is_writing_back()
    }

    pub fn sync(&self) -> Result<(), Error> {
        self.file.sync()?;
        self.has_unsynced_pages.store(false, Relaxed);
        Ok(())
    }

    /// The step check that all writes are durable.
    pub fn check_synced(&self) {
        if should_check!("pages are synced before a checkpoint or a header vouches for them") {
            assert_synced(&self.file, &self.path);
        }
    }

    pub fn has_unsynced_pages(&self) -> bool {
        self.has_unsynced_pages.load(Relaxed)
    }

    pub fn corrupt(&self, number: PageNo, reason: &str) -> Error {
        Error::Corrupt { path: self.path.clone(), offset: self.offset(number), reason: reason.to_owned() }
    }
}

pub(super) fn is_page_size(size: usize) -> bool {
    size.is_power_of_two() && (MIN_PAGE..=MAX_PAGE).contains(&size)
}
