//! The table heap: wide values share pages of their own, so that the leaves of the tree stay small.
//!
//! A leaf of 4 KiB holds four rows of 900 bytes, and a row of 1,100 bytes takes a whole page of a chain. With a heap, the
//! leaf has only a *record id* for each: a page, and a slot in it. Many more keys then fit into a leaf, and searches that need
//! no value read no wide row. The price is one more page for each value that is read.
//!
//! ```text
//!  leaf                    heap page 7               heap page 9           map of free space
//! | a: (7, 0) |---------> | 0: value of a |         | 0: value of c |     | page 7:   940 bytes |
//! | b: short  |           | 1: free       |         |               |     | page 9: 2,960 bytes |
//! | c: (9, 0) |     .---> | 2: value of d |         |               |
//! | d: (7, 2) |-----'
//! ```
//!
//! Here a new value of 900 bytes becomes record (7, 1), because page 7 is the first with room. One of 1,000 bytes becomes
//! (9, 1), and one of 3,000 gets a new page. If `c` is removed instead, page 9 is empty and goes back to the free pages.
//!
//! A record never changes. It has one owner, a cell of a leaf, and is freed in the transaction that removes or replaces
//! that cell. So there are no forwarding pointers, and no garbage to collect. Heap and map are pages like all others, so
//! the log undoes and repeats their changes. Record ids never leave the store: they differ between replicas.
//!
//! [`page`] is one page, [`map`] finds room, [`shrink`] moves records, and [`check`] verifies all of it. The design is that
//! of System R (Astrahan et al., "System R: Relational Approach to Database Management", TODS 1976).

mod check;
mod map;
mod page;
mod shrink;

use serde::Serialize;

pub(super) use self::check::Owners;
pub(super) use self::page::max_record;

use super::log::Format;
use super::meta::META;
use super::page::{FIELDS, Kind, Page, PageNo, put, u32_at, u64_at};
use super::pages::Pages;
use super::search::Search;
use crate::Error;
use engine_base::disk::Disk;

/// Where the page with the counters has the root of the map, and the fields of [`HeapUse`].
const MAP: usize = FIELDS + 32;
const PAGES: usize = FIELDS + 36;
const BYTES: usize = FIELDS + 40;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct RecordId {
    pub page: PageNo,
    pub slot: u16,
}

/// The size of the table heap.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct HeapUse {
    /// The pages with records, and those of the map of free space.
    pub pages: u32,
    /// The bytes of all records, after compression.
    pub bytes: u64,
}

impl HeapUse {
    pub fn is_empty(&self) -> bool {
        self.pages == 0
    }

    /// The share of the pages that records take.
    pub fn fill_percent(&self, page_size: usize) -> u64 {
        100 * self.bytes / (u64::from(self.pages) * page_size as u64).max(1)
    }
}

/// Passes the bytes of a record to `take`, with the pages.
pub(super) fn with_record<S: Search, T>(
    pages: &mut S,
    id: RecordId,
    take: impl FnOnce(&mut S, &[u8]) -> Result<T, Error>,
) -> Result<T, Error> {
    let page = pages.read(id.page)?;
    let record = page.heap_record(id.slot).ok_or_else(|| missing(pages, id))?;
    take(pages, record)
}

fn missing(pages: &impl Search, id: RecordId) -> Error {
    pages.corrupt(id.page, &format!("a leaf leads to record {} of this page, which has no such record", id.slot))
}

impl<D: Disk> Pages<D> {
    /// Stores a record of at most [`max_record`] bytes.
    pub fn store_record(&mut self, record: &[u8]) -> Result<RecordId, Error> {
        assert_eq!(self.log.format(), Format::Extended, "an older program would misread the heap");
        let end = self.end_with_room().unwrap_or(PageNo::MAX);
        let number = if let Some(number) = self.find_room(record.len())?.filter(|&number| number < end) {
            if self.heap_page(number)?.room() < record.len() {
                return Err(self.file.corrupt(number, "the page has less room than the map of free space says"));
            }
            number
        } else {
            let number = self.allocate_for_heap()?;
            self.change(number)?.reset_heap();
            number
        };
        let page = self.change(number)?;
        let (slot, room) = (page.insert_record(record), page.room());
        self.note_room(number, Some(room))?;
        self.count_heap(|heap| heap.bytes += record.len() as u64)?;
        Ok(RecordId { page: number, slot })
    }

    /// Frees a record, and its page if it was the last one there.
    pub fn free_record(&mut self, id: RecordId) -> Result<(), Error> {
        let len = self.heap_page(id.page)?.heap_record(id.slot).ok_or_else(|| missing(self, id))?.len();
        let page = self.change(id.page)?;
        page.clear_slot(id.slot);
        let room = page.heap_records().next().map(|_| page.room());
        if room.is_none() {
            self.free_from_heap(id.page)?;
        }
        self.note_room(id.page, room)?;
        self.count_heap(|heap| heap.bytes = heap.bytes.saturating_sub(len as u64))
    }

    /// Reads a page of the heap, and checks that it can be changed.
    fn heap_page(&mut self, number: PageNo) -> Result<Page, Error> {
        let page = self.read(number)?;
        if page.is(Kind::Heap) && page.is_sound_heap() {
            Ok(page)
        } else {
            Err(self.file.corrupt(number, "this is no valid page of the heap"))
        }
    }

    fn allocate_for_heap(&mut self) -> Result<PageNo, Error> {
        self.count_heap(|heap| heap.pages += 1)?;
        self.allocate()
    }

    fn free_from_heap(&mut self, number: PageNo) -> Result<(), Error> {
        self.count_heap(|heap| heap.pages = heap.pages.saturating_sub(1))?;
        self.free(number)
    }

    /// The root of the map, or 0 if the heap is empty.
    fn map_root(&mut self) -> Result<PageNo, Error> {
        Ok(u32_at(self.read(META)?.bytes(), MAP))
    }

    fn set_map_root(&mut self, root: PageNo) -> Result<(), Error> {
        put(self.change(META)?.bytes_mut(), MAP, root.to_be_bytes());
        Ok(())
    }

    pub fn heap_use(&mut self) -> Result<HeapUse, Error> {
        if self.log.format() == Format::Plain {
            return Ok(HeapUse::default());
        }
        let meta = self.read(META)?;
        Ok(HeapUse { pages: u32_at(meta.bytes(), PAGES), bytes: u64_at(meta.bytes(), BYTES) })
    }

    fn count_heap(&mut self, count: impl FnOnce(&mut HeapUse)) -> Result<(), Error> {
        let mut heap = self.heap_use()?;
        count(&mut heap);
        let meta = self.change(META)?.bytes_mut();
        put(meta, PAGES, heap.pages.to_be_bytes());
        put(meta, BYTES, heap.bytes.to_be_bytes());
        Ok(())
    }
}
