//! Moves the pages of the index out of the end of a file that [shrinks](crate::btree::shrink).

use super::bucket::{Body, Record};
use super::lookup::Lookup as _;
use crate::Error;
use crate::btree::page::{HEADER, PageNo};
use crate::btree::pages::Pages;
use engine_base::disk::Disk;

impl<D: Disk> Pages<D> {
    /// Moves about `count` of the pages from `end` on, beginning at a slot. Returns the slot at which to go on, if any is left.
    pub fn move_hash(&mut self, from: usize, end: PageNo, count: usize) -> Result<Option<usize>, Error> {
        if self.hash_header >= end {
            let number = self.move_page(self.hash_header)?;
            self.set_hash_header(number)?;
        }
        for (index, old) in self.header()?.directory_pages().enumerate().filter(|(_, old)| *old >= end) {
            let number = self.move_page(old)?;
            self.change(self.hash_header)?.set_directory_page(index, number);
            // A page can land behind the end again, so a step that only moves these must not be repeated for ever.
            if self.changed_pages() >= count && number < end {
                return Ok(Some(from));
            }
        }
        let mut slots = from..self.header()?.slots();
        for slot in slots.by_ref().take(count) {
            self.move_bucket(slot, end)?;
            if self.changed_pages() >= count {
                break;
            }
        }
        Ok(slots.next())
    }

    fn move_bucket(&mut self, slot: usize, end: PageNo) -> Result<(), Error> {
        let header = self.header()?;
        let (mut number, bucket) = self.bucket_at(&header, slot)?;
        if number >= end {
            number = self.move_page(number)?;
            self.lead_to(number, slot, bucket.local_depth())?;
        }
        let mut records: Vec<Record<'_>> = bucket.records().collect();
        for record in &mut records {
            let Body::Overflow(old) = record.body else { continue };
            if self.overflow_pages(Some(old))?.iter().any(|&page| page >= end) {
                let entries = self.read_overflow(old)?;
                self.require_space(entries.len())?;
                self.replace_overflow(Some(old), &[])?;
                record.body = Body::Overflow(self.replace_overflow(None, &entries)?.expect("there are entries"));
            }
        }
        if !bucket.records().eq(records.iter().copied()) {
            let page = self.change(number)?;
            page.pack_bucket(bucket.local_depth(), records);
            page.set_partial(bucket.is_partial());
        }
        Ok(())
    }

    /// Copies a page to a free one, and frees it.
    fn move_page(&mut self, old: PageNo) -> Result<PageNo, Error> {
        let (page, number) = (self.read(old)?, self.allocate()?);
        self.change(number)?.bytes_mut()[HEADER..].copy_from_slice(&page.bytes()[HEADER..]);
        self.free(old)?;
        Ok(number)
    }
}
