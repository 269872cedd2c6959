//! Keeps a scan from pushing the working set out of the pool, whatever the policy of replacement is.
//!
//! A page that a scan has read is on probation: it waits in a queue, and the policy does not know it. When the queue has its
//! share of the pool, the next victim is its oldest page. So a long scan replaces its own pages. This is 2Q (Johnson and
//! Shasha, "2Q: A Low Overhead High Performance Buffer Management Replacement Algorithm", VLDB 1994), for scans only.
//!
//! ```text
//! scan --> queue --evicted--> remembered --> forgotten
//!            | lookup or change   | read again by a scan
//!            +------> policy <----+
//! ```
//!
//! The numbers of as many evicted pages as the pool holds are remembered. Take a full pool of 1,600 pages. A scan of a million
//! leaves takes 100 frames, however often it runs. A scan of 800 leaves takes 100 too. When it runs again, its leaves are
//! remembered and go to the policy, and the third run reads nothing.

use std::collections::BTreeMap;

use super::page::{PageMap, PageNo};

knob! {
    /// Scans replace other pages until they have one in so many of the pool.
    SHARE = "btree.scan_share", 16, at least 2
}

pub(super) struct Probation {
    /// The pages in the pool.
    waiting: Queue,
    remembered: Queue,
    /// How many pages the pool holds.
    capacity: usize,
    /// How many of them are for scans.
    share: usize,
}

impl Probation {
    pub fn new(capacity: usize) -> Self {
        // A scan finds the next leaf by way of the last one, so it needs two.
        let share = (capacity / SHARE.get()).max(2);
        Self { waiting: Queue::default(), remembered: Queue::default(), capacity, share }
    }

    /// Puts a page on probation, unless it was evicted from there lately. Returns whether it did.
    pub fn admit(&mut self, page: PageNo) -> bool {
        let is_new = !self.remembered.remove(page);
        if is_new {
            self.waiting.push(page);
        }
        is_new
    }

    pub fn is_full(&self) -> bool {
        self.waiting.len() >= self.share
    }

    pub fn oldest(&self) -> Option<PageNo> {
        self.waiting.oldest()
    }

    /// A page stays in the pool, and goes to the policy.
    pub fn release(&mut self, page: PageNo) {
        let was_waiting = self.waiting.remove(page);
        assert!(was_waiting, "page {page} is not on probation");
    }

    /// A page leaves the pool.
    pub fn evict(&mut self, page: PageNo) {
        self.release(page);
        self.remembered.push(page);
        if self.remembered.len() > self.capacity
            && let Some(oldest) = self.remembered.oldest()
        {
            self.remembered.remove(oldest);
        }
    }
}

/// Pages in the order of their arrival. Any of them can leave.
#[derive(Default)]
struct Queue {
    order: BTreeMap<u64, PageNo>,
    arrivals: PageMap<u64>,
    now: u64,
}

impl Queue {
    fn len(&self) -> usize {
        self.order.len()
    }

    fn oldest(&self) -> Option<PageNo> {
        self.order.first_key_value().map(|(_, &page)| page)
    }

    fn push(&mut self, page: PageNo) {
        self.now += 1;
        let old = self.arrivals.insert(page, self.now);
        assert!(old.is_none(), "page {page} is in a queue twice");
        self.order.insert(self.now, page);
    }

    /// Returns whether the page was there.
    fn remove(&mut self, page: PageNo) -> bool {
        self.arrivals.remove(&page).and_then(|arrival| self.order.remove(&arrival)).is_some()
    }
}
