//! The pages in memory.
//!
//! No page is pinned. Whoever uses a page has a clone, which shares its memory and stays as it is. So every page can leave
//! the pool at any time, and no pin can be forgotten.

use std::collections::BTreeSet;

use super::page::{Lsn, Page, PageMap, PageNo};
use super::replacement::{Policy, Replacement};

struct Frame {
    page: Page,
    /// The first record whose change the data file lacks.
    dirty: Option<Lsn>,
}

pub(super) struct Pool {
    frames: PageMap<Frame>,
    /// All dirty pages, the one with the oldest change first.
    dirty: BTreeSet<(Lsn, PageNo)>,
    policy: Box<dyn Policy>,
    /// How many requests have found their page, and how many have not.
    pub hits: u64,
    pub misses: u64,
}

impl Pool {
    pub fn new(replacement: Replacement, capacity: usize) -> Self {
        Self {
            frames: PageMap::default(),
            dirty: BTreeSet::new(),
            policy: replacement.policy(capacity),
            hits: 0,
            misses: 0,
        }
    }

    pub fn len(&self) -> usize {
        self.frames.len()
    }

    pub fn get(&mut self, number: PageNo) -> Option<&mut Page> {
        let frame = self.frames.get_mut(&number)?;
        self.policy.touch(number);
        Some(&mut frame.page)
    }

    /// Like [`Pool::get`], and counts a hit or a miss.
    pub fn request(&mut self, number: PageNo) -> Option<&Page> {
        let Some(frame) = self.frames.get(&number) else {
            self.misses += 1;
            return None;
        };
        self.hits += 1;
        self.policy.touch(number);
        Some(&frame.page)
    }

    pub fn dirty_len(&self) -> usize {
        self.dirty.len()
    }

    /// Like [`Pool::get`], but does not count as a use.
    pub fn peek(&self, number: PageNo) -> Option<&Page> {
        self.frames.get(&number).map(|frame| &frame.page)
    }

    /// Adds a page that is not in the pool.
    pub fn insert(&mut self, number: PageNo, page: Page) {
        let old = self.frames.insert(number, Frame { page, dirty: None });
        assert!(old.is_none(), "page {number} is in the pool twice");
        self.policy.admit(number);
    }

    /// Notes that a record has changed a page.
    pub fn mark_dirty(&mut self, number: PageNo, lsn: Lsn) {
        let frame = self.frames.get_mut(&number).expect("a changed page is in the pool");
        frame.page.set_lsn(lsn);
        if frame.dirty.is_none() {
            frame.dirty = Some(lsn);
            self.dirty.insert((lsn, number));
        }
    }

    /// Notes that the data file has a page as it is now.
    pub fn clean(&mut self, number: PageNo) {
        if let Some(lsn) = self.frames.get_mut(&number).and_then(|frame| frame.dirty.take()) {
            self.dirty.remove(&(lsn, number));
        }
    }

    pub fn is_dirty(&self, number: PageNo) -> bool {
        self.frames.get(&number).is_some_and(|frame| frame.dirty.is_some())
    }

    /// The page that has waited longest to be written, if its change is older than an LSN.
    pub fn oldest_dirty(&self, before: Lsn) -> Option<PageNo> {
        let &(lsn, number) = self.dirty.first()?;
        (lsn < before).then_some(number)
    }

    /// The page to replace next.
    pub fn victim(&mut self) -> Option<PageNo> {
        self.policy.victim()
    }

    /// Removes a page, which must be clean.
    pub fn remove(&mut self, number: PageNo) {
        assert!(!self.is_dirty(number), "page {number} leaves the pool before it is written");
        self.frames.remove(&number);
        self.policy.remove(number);
    }
}
