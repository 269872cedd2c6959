//! Which version of each page the data file must have.
//!
//! A write can go to another place of the disk, or nowhere. Then the file still has the old page, whose checksum is right. So
//! the version of each page, a part of its LSN, is also stored in another one:
//!
//! ```text
//! versions    header | kind u8 | - | versions u32 ...
//! ```
//!
//! The first of these pages is followed by those whose versions it has, and then by the next one. A checkpoint brings them up
//! to date. What was written since is in memory. After a crash nobody needs that, because the log makes all these pages
//! again.

use std::collections::BTreeMap;

use super::meta::META;
use super::page::{FIELDS, Page, PageNo, put, u32_at};
use super::pages::Pages;
use crate::Error;
use crate::health::is_full;
use engine_base::disk::Disk;

/// The first page with versions. It also has those of the pages before it.
pub(super) const FIRST: PageNo = 3;
/// The number of pages before it, without the header of the file.
const BEFORE: u32 = FIRST - META;

const VERSION: usize = size_of::<u32>();

/// The page with the version of another one, and the version's place there. It has no version of itself.
pub(super) fn place(page_size: usize, number: PageNo) -> (PageNo, usize) {
    let most = ((page_size - FIELDS) / VERSION) as u32;
    let pages = most - BEFORE;
    let (page, entry) = match number.checked_sub(FIRST) {
        Some(after) => (FIRST + after / pages * pages, after % pages),
        None => (FIRST, most + number - FIRST),
    };
    (page, FIELDS + entry as usize * VERSION)
}

impl Page {
    pub fn version(&self) -> u32 {
        self.lsn() as u32
    }
}

impl<D: Disk> Pages<D> {
    /// The version of a page that the data file must have. `None` if it is not known.
    pub fn version(&mut self, number: PageNo) -> Result<Option<u32>, Error> {
        if let Some(version) = self.written.get(&number) {
            return Ok(Some(*version));
        }
        let (page, at) = place(self.page_size(), number);
        Ok(if page == number { None } else { Some(u32_at(self.read(page)?.bytes(), at)) })
    }

    /// Stores the versions of all pages that were written, which must be durable.
    pub fn note_versions(&mut self) -> Result<(), Error> {
        assert!(!self.file.has_unsynced_pages(), "a checkpoint ends before the pages that it wrote are durable");
        self.file.check_synced();
        let written = self.written.clone();
        let result = self.set_versions(&written).and_then(|()| self.commit());
        if let Err(error) = result {
            if is_full(&error) {
                self.abort()?;
            }
            return Err(error);
        }
        // What was written in the meantime stays, and so do the pages with versions, which no other page knows.
        let size = self.page_size();
        self.written
            .retain(|number, version| place(size, *number).0 == *number || written.get(number) != Some(version));
        Ok(())
    }

    fn set_versions(&mut self, written: &BTreeMap<PageNo, u32>) -> Result<(), Error> {
        for (&number, version) in written {
            let (page, at) = place(self.page_size(), number);
            if page != number {
                put(self.change(page)?.bytes_mut(), at, version.to_be_bytes());
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn each_page_has_a_place_of_its_own() {
        for page_size in [512, 4_096] {
            let mut places = BTreeSet::new();
            for number in META..5_000 {
                let (page, at) = place(page_size, number);
                assert!(page == FIRST || page <= number, "a page exists before its version is stored");
                assert!((FIELDS..=page_size - VERSION).contains(&at));
                assert!(places.insert((page, at)), "page {number} shares its place");
                assert_eq!(place(page_size, page).0, page, "a page with versions is its own place");
            }
        }
    }
}
