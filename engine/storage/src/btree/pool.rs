//! The pages in memory.
//!
//! No page is pinned. Whoever uses a page has a clone, which shares its memory and stays as it is. So every page can leave
//! the pool at any time, and no pin can be forgotten.
//!
//! Readers that [share](super::pooled) the pool cannot tell the policy of a use. They mark the frame instead, and list the page if it
//! had no mark. The policy gets that list before a page comes or goes, much as in Ding et al., "BP-Wrapper" (ICDE 2009). So readers
//! write to no frame while the pool keeps its pages.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicU8, AtomicU64, Ordering::Relaxed};

use super::page::{Kind, Lsn, Page, PageMap, PageNo};
use super::probation::Probation;
use super::replacement::{Policy, Replacement};
use super::resident::Resident;
use engine_base::latch::Latch;

/// Why a page is needed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Access {
    Lookup,
    /// A scan passes the page, and may never come back.
    Scan,
}

impl Access {
    /// How a page enters the pool. A scan comes back to branches, directories and versions, so they count as looked up.
    pub fn to(self, page: &Page) -> Self {
        let is_directory = page.is(Kind::HashHeader) || page.is(Kind::HashDirectory);
        let is_shared = is_directory || page.is(Kind::Versions) || page.is(Kind::Node) && page.level() > 0;
        if is_shared { Self::Lookup } else { self }
    }
}

/// Who decides when a page leaves the pool.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Place {
    Policy,
    Probation,
    /// A reader writes the page without the latch, and removes it then.
    Leaving,
}

struct Frame {
    page: Page,
    /// The first record whose change the data file lacks.
    dirty: Option<Lsn>,
    place: Place,
    /// A bit for each kind of [`Access`] with which the page is in [`Pool::shared_uses`].
    marks: AtomicU8,
}

/// The counters of [`super::PoolUse`].
#[derive(Clone, Copy, Default)]
pub(super) struct Traffic {
    pub hits: u64,
    pub misses: u64,
    pub reads: u64,
    pub writes: u64,
    pub eviction_writes: u64,
}

pub(super) struct Pool {
    frames: PageMap<Frame>,
    /// All dirty pages, the one with the oldest change first.
    dirty: BTreeSet<(Lsn, PageNo)>,
    policy: Box<dyn Policy>,
    probation: Probation,
    /// How many pages have come into the pool.
    admitted: u64,
    /// The uses that the policy has yet to learn.
    shared_uses: Latch<Vec<(PageNo, Access)>>,
    /// The hits that `traffic` lacks.
    shared_hits: AtomicU64,
    pub traffic: Traffic,
    pub resident: Resident,
}

impl Pool {
    pub fn new(replacement: Replacement, capacity: usize) -> Self {
        Self {
            frames: PageMap::default(),
            dirty: BTreeSet::new(),
            policy: replacement.policy(capacity),
            probation: Probation::new(capacity),
            admitted: 0,
            shared_uses: Latch::default(),
            shared_hits: AtomicU64::new(0),
            traffic: Traffic::default(),
            resident: Resident::default(),
        }
    }

    pub fn len(&self) -> usize {
        self.frames.len()
    }

    pub fn get(&mut self, number: PageNo) -> Option<&mut Page> {
        let frame = self.frames.get_mut(&number)?;
        frame.touch(number, Access::Lookup, &mut *self.policy, &mut self.probation);
        Some(&mut frame.page)
    }

    /// Like [`Pool::get`], and counts a hit or a miss.
    #[inline]
    pub fn request(&mut self, number: PageNo, access: Access) -> Option<&Page> {
        let Some(frame) = self.frames.get_mut(&number) else {
            self.traffic.misses += 1;
            return None;
        };
        self.traffic.hits += 1;
        frame.touch(number, access, &mut *self.policy, &mut self.probation);
        Some(&frame.page)
    }

    /// Like [`Pool::get`], for one of several readers.
    #[inline]
    pub fn share(&self, number: PageNo, access: Access) -> Option<&Page> {
        let (frame, mark) = (self.frames.get(&number)?, 1 << access as u8);
        if frame.marks.load(Relaxed) & mark == 0 && frame.marks.fetch_or(mark, Relaxed) & mark == 0 {
            self.shared_uses.write().push((number, access));
        }
        Some(&frame.page)
    }

    pub fn count_shared_hits(&self, hits: u64) {
        self.shared_hits.fetch_add(hits, Relaxed);
    }

    pub fn hits(&self) -> u64 {
        self.traffic.hits + self.shared_hits.load(Relaxed)
    }

    fn learn_shared_uses(&mut self) {
        for (number, access) in self.shared_uses.get_mut().expect("a push does not panic").drain(..) {
            let frame = self.frames.get_mut(&number).expect("no page leaves the pool while it is listed");
            *frame.marks.get_mut() = 0;
            frame.touch(number, access, &mut *self.policy, &mut self.probation);
        }
    }

    pub fn dirty_len(&self) -> usize {
        self.dirty.len()
    }

    /// Like [`Pool::get`], but does not count as a use.
    pub fn peek(&self, number: PageNo) -> Option<&Page> {
        self.frames.get(&number).map(|frame| &frame.page)
    }

    pub fn peek_mut(&mut self, number: PageNo) -> Option<&mut Page> {
        self.frames.get_mut(&number).map(|frame| &mut frame.page)
    }

    /// Adds a page that is not in the pool.
    pub fn insert(&mut self, number: PageNo, page: Page, access: Access) {
        self.learn_shared_uses();
        let place = if access == Access::Scan && self.probation.admit(number) {
            Place::Probation
        } else {
            self.policy.admit(number);
            Place::Policy
        };
        let old = self.frames.insert(number, Frame { page, dirty: None, place, marks: AtomicU8::new(0) });
        assert!(old.is_none(), "page {number} is in the pool twice");
        self.admitted += 1;
    }

    pub fn admitted(&self) -> u64 {
        self.admitted
    }

    /// Notes that a record has changed a page.
    pub fn mark_dirty(&mut self, number: PageNo, lsn: Lsn) {
        self.resident.forget(number);
        let frame = self.frames.get_mut(&number).expect("a changed page is in the pool");
        frame.page.set_lsn(lsn);
        if frame.dirty.is_none() {
            frame.dirty = Some(lsn);
            self.dirty.insert((lsn, number));
        }
    }

    /// Notes that a page was written to the data file.
    pub fn clean(&mut self, number: PageNo) {
        if let Some(lsn) = self.frames.get_mut(&number).and_then(|frame| frame.dirty.take()) {
            self.dirty.remove(&(lsn, number));
            self.traffic.writes += 1;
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

    /// The page to replace next. `None` if all pages are leaving already.
    pub fn victim(&mut self) -> Option<PageNo> {
        self.learn_shared_uses();
        let passed = self.probation.oldest();
        if self.probation.is_full() { passed } else { self.policy.victim().or(passed) }
    }

    /// The next victims of the policy, if no page is used meanwhile. Pages on probation are clean, and are left out.
    pub fn next_victims(&mut self, count: usize) -> Vec<PageNo> {
        self.learn_shared_uses();
        self.policy.next_victims(count)
    }

    /// Keeps a dirty victim from being chosen again while it is written. It can still be read. Returns a clone to write.
    pub fn begin_leaving(&mut self, number: PageNo) -> Page {
        let frame = self.frames.get_mut(&number).expect("a victim is in the pool");
        assert_eq!(frame.place, Place::Policy, "page {number} is dirty, so a batch has used it");
        frame.place = Place::Leaving;
        self.policy.remove(number);
        frame.page.clone()
    }

    /// Takes back [`Pool::begin_leaving`].
    pub fn stay(&mut self, number: PageNo) {
        self.frames.get_mut(&number).expect("a leaving page is in the pool").place = Place::Policy;
        self.policy.admit(number);
    }

    /// A step check, for a moment without readers. The log begins at `first`.
    pub fn check_frames(&self, first: Lsn) {
        for &(lsn, number) in &self.dirty {
            let frame = &self.frames[&number];
            assert_eq!(frame.dirty, Some(lsn), "the first unwritten change of page {number}");
            assert_eq!(frame.place, Place::Policy, "the place of the dirty page {number}");
            assert!(lsn >= first, "page {number} is dirty since {lsn}, but the log begins at {first}");
        }
        let dirty = self.frames.values().filter(|frame| frame.dirty.is_some()).count();
        assert_eq!(self.dirty.len(), dirty, "a checkpoint would miss dirty pages");
    }

    /// Removes a page, which must be clean.
    pub fn remove(&mut self, number: PageNo) -> Page {
        self.learn_shared_uses();
        let Frame { page, dirty, place, .. } = self.frames.remove(&number).expect("a page leaves the pool once");
        assert!(dirty.is_none(), "page {number} leaves the pool before it is written");
        match place {
            Place::Policy => self.policy.remove(number),
            Place::Probation => self.probation.evict(number),
            Place::Leaving => {}
        }
        page
    }
}

impl Frame {
    #[inline]
    fn touch(&mut self, number: PageNo, access: Access, policy: &mut dyn Policy, probation: &mut Probation) {
        match (self.place, access) {
            (Place::Policy, _) => policy.touch(number),
            (Place::Probation, Access::Lookup) => {
                probation.release(number);
                policy.admit(number);
                self.place = Place::Policy;
            }
            (Place::Probation, Access::Scan) | (Place::Leaving, _) => {}
        }
    }
}
