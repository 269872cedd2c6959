//! Keeps the pages on the way to a hash bucket in memory, beside the pool, so that a lookup reads at most the bucket.
//!
//! These are the header and the directory of the [hash index](super::hash), and the pages with the [versions](super::versions) of
//! its buckets. With pages of 4 KiB, each of them serves about 1,000 others. So they are few, but in a small pool each would be
//! replaced before its next use.
//!
//! Only readers use these copies, and they run between transactions. A copy is dropped when a change of its page is logged.

use super::page::{Kind, Page, PageMap, PageNo};

knob! {
    /// The most bytes of these pages. Further ones have only the pool.
    MAX_BYTES = "btree.resident_bytes", 4 << 20, at least 0
}

#[derive(Default)]
pub(super) struct Resident(PageMap<Page>);

impl Resident {
    pub fn get(&self, number: PageNo) -> Option<&Page> {
        self.0.get(&number)
    }

    /// Keeps a page that a hash lookup has read, if it leads to buckets.
    pub fn offer(&mut self, number: PageNo, page: &Page) {
        let leads_to_buckets = page.is(Kind::HashHeader) || page.is(Kind::HashDirectory) || page.is(Kind::Versions);
        if leads_to_buckets && self.0.len() < MAX_BYTES.get() / page.size() {
            self.0.insert(number, page.clone());
        }
    }

    pub fn forget(&mut self, number: PageNo) {
        if !self.0.is_empty() {
            self.0.remove(&number);
        }
    }
}
