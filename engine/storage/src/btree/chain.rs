//! Chains of pages for what is too long for a cell.
//!
//! ```text
//! chain    header | kind u8 | - | next page u32 | bytes ...
//! ```

use super::node::Spill;
use super::page::{FIELDS, Kind, PageNo, put, u32_at};
use super::pages::Pages;
use super::search::Search;
use crate::Error;
use engine_base::disk::Disk;

const NEXT: usize = FIELDS;
const BYTES: usize = FIELDS + 4;

/// Appends bytes of a chain to `out`, without the first `skip`.
pub(super) fn unspill(
    pages: &mut impl Search,
    first: PageNo,
    skip: usize,
    len: usize,
    out: &mut Vec<u8>,
) -> Result<(), Error> {
    let (mut number, mut skip, end) = (first, skip, out.len() + len);
    while out.len() < end {
        let page = pages.read(number)?;
        if !page.is(Kind::Chain) {
            return Err(pages.corrupt(number, "a page of another kind is in a chain"));
        }
        let bytes = &page.bytes()[BYTES..];
        let start = skip.min(bytes.len());
        skip -= start;
        out.extend_from_slice(&bytes[start..bytes.len().min(start + end - out.len())]);
        number = u32_at(page.bytes(), NEXT);
    }
    Ok(())
}

impl<D: Disk> Pages<D> {
    /// Stores the rest of a key and a value.
    pub fn spill(&mut self, key: &[u8], value: &[u8]) -> Result<Spill, Error> {
        let room = self.page_size() - BYTES;
        let len = key.len() + value.len();
        let mut next = 0;
        // From the end, so that each page can name the next one.
        for part in (0..len.div_ceil(room)).rev() {
            let (start, end) = (part * room, len.min((part + 1) * room));
            let number = self.allocate()?;
            let page = self.change(number)?;
            page.reset(Kind::Chain);
            let bytes = page.bytes_mut();
            put(bytes, NEXT, PageNo::to_be_bytes(next));
            let key_part = &key[start.min(key.len())..end.min(key.len())];
            let value_part = &value[start.saturating_sub(key.len())..end.saturating_sub(key.len())];
            bytes[BYTES..BYTES + key_part.len()].copy_from_slice(key_part);
            bytes[BYTES + key_part.len()..BYTES + end - start].copy_from_slice(value_part);
            next = number;
        }
        Ok(Spill { page: next, key: key.len() as u32, value: value.len() as u32 })
    }

    /// The number of pages of a spill.
    pub fn chain_len(&self, spill: Spill) -> usize {
        (spill.key as usize + spill.value as usize).div_ceil(self.page_size() - BYTES)
    }

    /// The page of a spill that is last in the file.
    pub fn highest_page(&mut self, spill: Spill) -> Result<PageNo, Error> {
        let (mut number, mut highest) = (spill.page, spill.page);
        for _ in 1..self.chain_len(spill) {
            number = u32_at(self.read(number)?.bytes(), NEXT);
            highest = highest.max(number);
        }
        Ok(highest)
    }

    /// Frees the pages of a spill.
    pub fn drop_spill(&mut self, spill: Option<Spill>) -> Result<(), Error> {
        let Some(spill) = spill else { return Ok(()) };
        let mut number = spill.page;
        for _ in 0..self.chain_len(spill) {
            let next = u32_at(self.read(number)?.bytes(), NEXT);
            self.free(number)?;
            number = next;
        }
        Ok(())
    }
}
