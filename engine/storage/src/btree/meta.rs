//! The counters of a store, and its free pages.
//!
//! ```text
//! meta    header | kind u8 | - | pages u32 | first free u32 | free pages u32 | - | keys u64 | size u64
//!         | root of the heap's map u32 | pages of the heap u32 | bytes of its records u64 | -
//!         | header of the hash index u32
//! free    header | kind u8 | - | next free u32
//! ```
//!
//! Both are pages like all others, so a transaction changes them or does not.

use super::file::header;
use super::log::Format;
use super::page::{FIELDS, Kind, Page, PageNo, put, u32_at, u64_at};
use super::pages::Pages;
use super::versions;
use crate::Error;
use engine_base::disk::Disk;

/// The page with the counters.
pub(super) const META: PageNo = 1;
/// The root of the tree, always.
pub(super) const ROOT: PageNo = 2;
/// The pages of a new store, with the header of its file.
const FIRST_PAGES: u32 = versions::FIRST + 1;

const PAGES: usize = FIELDS;
const FREE: usize = FIELDS + 4;
const FREE_PAGES: usize = FIELDS + 8;
const KEYS: usize = FIELDS + 16;
const SIZE: usize = FIELDS + 24;
const HASH: usize = FIELDS + 48;
const NEXT: usize = FIELDS;

/// The number of keys, and the bytes of keys and values.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Totals {
    pub keys: u64,
    pub size: u64,
}

/// The contents of the data file of a new store.
pub(super) fn new_file(page_size: usize, generation: u64) -> Vec<u8> {
    let mut bytes = header(page_size, generation);
    let [mut meta, mut root, mut versions] = [(); 3].map(|()| Page::new(page_size));
    meta.reset(Kind::Meta);
    put(meta.bytes_mut(), PAGES, FIRST_PAGES.to_be_bytes());
    root.pack(0, &[]);
    versions.reset(Kind::Versions);
    for (number, page) in [(META, &mut meta), (ROOT, &mut root), (versions::FIRST, &mut versions)] {
        page.seal(generation, number);
        bytes.extend_from_slice(page.bytes());
    }
    bytes
}

impl<D: Disk> Pages<D> {
    fn meta(&mut self, at: usize) -> Result<u32, Error> {
        Ok(u32_at(self.read(META)?.bytes(), at))
    }

    fn set_meta(&mut self, at: usize, value: u32) -> Result<(), Error> {
        put(self.change(META)?.bytes_mut(), at, value.to_be_bytes());
        Ok(())
    }

    /// Takes a page into use. The caller has to reset it.
    pub fn allocate(&mut self) -> Result<PageNo, Error> {
        let free = self.meta(FREE)?;
        if free != 0 {
            let page = self.read(free)?;
            if !page.is(Kind::Free) {
                return Err(self.file.corrupt(free, "a free page is in use"));
            }
            let left = self.meta(FREE_PAGES)?.saturating_sub(1);
            self.set_meta(FREE, u32_at(page.bytes(), NEXT))?;
            self.set_meta(FREE_PAGES, left)?;
            if let Some(tail) = &mut self.tail {
                tail.take(free);
            }
            return Ok(free);
        }
        let mut number = self.meta(PAGES)?;
        if versions::place(self.page_size(), number).0 == number {
            self.create(number)?.reset(Kind::Versions);
            number += 1;
        }
        // A blank page would count as unchanged, and could leave the pool without being written.
        self.create(number)?.reset(Kind::Free);
        self.set_meta(PAGES, number + 1)?;
        Ok(number)
    }

    pub fn free(&mut self, number: PageNo) -> Result<(), Error> {
        self.link_free(number)?;
        let pages = self.meta(FREE_PAGES)?;
        self.set_meta(FREE_PAGES, pages + 1)
    }

    /// Puts a page into the list of free ones: first, unless the store shrinks and has to get rid of it.
    pub fn link_free(&mut self, number: PageNo) -> Result<(), Error> {
        let previous = self.tail.as_mut().map_or(0, |tail| tail.add(number));
        let next = self.next_free(previous)?;
        let page = self.change(number)?;
        page.reset(Kind::Free);
        put(page.bytes_mut(), NEXT, next.to_be_bytes());
        self.set_next_free(previous, number)
    }

    /// The free page after another one, or the first one after 0. 0 is the end of the list.
    pub fn next_free(&mut self, previous: PageNo) -> Result<PageNo, Error> {
        if previous == 0 {
            return self.meta(FREE);
        }
        let page = self.read(previous)?;
        if !page.is(Kind::Free) {
            return Err(self.file.corrupt(previous, "a free page is in use"));
        }
        Ok(u32_at(page.bytes(), NEXT))
    }

    pub fn set_next_free(&mut self, previous: PageNo, next: PageNo) -> Result<(), Error> {
        if previous == 0 {
            return self.set_meta(FREE, next);
        }
        put(self.change(previous)?.bytes_mut(), NEXT, next.to_be_bytes());
        Ok(())
    }

    pub fn set_page_counts(&mut self, all: u32, free: u32) -> Result<(), Error> {
        self.set_meta(PAGES, all)?;
        self.set_meta(FREE_PAGES, free)
    }

    /// The first page of the list of free ones, or 0.
    pub fn first_free(&mut self) -> Result<PageNo, Error> {
        self.meta(FREE)
    }

    /// Reads where the hash index is, after changes were redone or undone.
    pub fn load_hash_header(&mut self) -> Result<(), Error> {
        if self.log.format() == Format::Extended {
            self.hash_header = self.meta(HASH)?;
        }
        Ok(())
    }

    pub fn set_hash_header(&mut self, number: PageNo) -> Result<(), Error> {
        self.hash_header = number;
        self.set_meta(HASH, number)
    }

    pub fn totals(&mut self) -> Result<Totals, Error> {
        let page = self.read(META)?;
        Ok(Totals { keys: u64_at(page.bytes(), KEYS), size: u64_at(page.bytes(), SIZE) })
    }

    pub fn set_totals(&mut self, totals: Totals) -> Result<(), Error> {
        let bytes = self.change(META)?.bytes_mut();
        put(bytes, KEYS, totals.keys.to_be_bytes());
        put(bytes, SIZE, totals.size.to_be_bytes());
        Ok(())
    }

    /// The number of all pages, and of the free ones.
    pub fn page_counts(&mut self) -> Result<(u32, u32), Error> {
        Ok((self.meta(PAGES)?, self.meta(FREE_PAGES)?))
    }
}
