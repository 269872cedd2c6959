//! Pages for the entries of a group that would crowd its bucket. No split could part them, because they have one hash.
//!
//! ```text
//! overflow    header | kind u8 | - | next page u32 | bytes ...
//! ```
//!
//! Unlike a [chain](crate::btree::chain), they are changed in place. So the log gets only the entries that differ.

use super::directory::Counter;
use super::entries::max_bytes;
use super::lookup::Lookup as _;
use crate::Error;
use crate::btree::page::{FIELDS, Kind, PageNo, put, u32_at};
use crate::btree::pages::Pages;
use crate::btree::search::Search;
use engine_base::disk::Disk;

const NEXT: usize = FIELDS;
const BYTES: usize = FIELDS + 4;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Overflow {
    pub first: PageNo,
    /// The bytes of all entries.
    pub len: u32,
}

/// Passes the number of each page to `take`, with its room for entries.
pub(super) fn visit(
    pages: &mut impl Search,
    overflow: Overflow,
    mut take: impl FnMut(PageNo, &[u8]),
) -> Result<(), Error> {
    let Overflow { first: mut number, len } = overflow;
    if !(1..=max_bytes(pages.page_size())).contains(&(len as usize)) {
        return Err(pages.corrupt(number, "a record of the hash index has an invalid length"));
    }
    for _ in 0..(len as usize).div_ceil(pages.page_size() - BYTES) {
        let page = pages.read_hash_page(number, Kind::HashOverflow)?;
        take(number, &page.bytes()[BYTES..]);
        number = u32_at(page.bytes(), NEXT);
    }
    Ok(())
}

impl<D: Disk> Pages<D> {
    pub(super) fn overflow_pages(&mut self, overflow: Option<Overflow>) -> Result<Vec<PageNo>, Error> {
        let mut pages = Vec::new();
        if let Some(overflow) = overflow {
            visit(self, overflow, |number, _| pages.push(number))?;
        }
        Ok(pages)
    }

    /// Stores bytes in place of `old`. Without bytes, it frees all pages and returns `None`.
    pub(super) fn replace_overflow(&mut self, old: Option<Overflow>, bytes: &[u8]) -> Result<Option<Overflow>, Error> {
        let (mut pages, parts) = (self.overflow_pages(old)?, bytes.chunks(self.page_size() - BYTES));
        self.add_to(Counter::Overflow, parts.len() as i32 - pages.len() as i32)?;
        self.resize_pages(&mut pages, parts.len())?;
        for (index, part) in parts.enumerate() {
            let page = self.change(pages[index])?;
            page.reset(Kind::HashOverflow);
            put(page.bytes_mut(), NEXT, pages.get(index + 1).copied().unwrap_or(0).to_be_bytes());
            page.bytes_mut()[BYTES..BYTES + part.len()].copy_from_slice(part);
        }
        Ok(pages.first().map(|&first| Overflow { first, len: bytes.len() as u32 }))
    }

    /// Frees or allocates pages at the end of a list. The caller has to reset the new ones.
    pub(super) fn resize_pages(&mut self, pages: &mut Vec<PageNo>, len: usize) -> Result<(), Error> {
        for number in pages.split_off(len.min(pages.len())) {
            self.free(number)?;
        }
        while pages.len() < len {
            pages.push(self.allocate()?);
        }
        Ok(())
    }
}
