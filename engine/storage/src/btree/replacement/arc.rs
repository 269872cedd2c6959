//! ARC: adapts the shares of the pool that go to pages used once, and to pages used more often.
//!
//! It remembers as many replaced pages as the pool has. If one of them is needed again, the share that it was replaced
//! from was too small, and grows.

use super::ranking::Ranking;
use super::{PageMap, PageNo, Policy};

/// Pages in the pool that were used once since they came, and more often. Then those replaced from each.
const ONCE: usize = 0;
const OFTEN: usize = 1;
const ONCE_GONE: usize = 2;
const OFTEN_GONE: usize = 3;

pub(super) struct Arc {
    capacity: usize,
    /// How many pages of the pool should be among those used once.
    share: usize,
    /// The pages of each list, by the time at which they came there.
    lists: [Ranking<u64>; 4],
    /// The list of each page.
    places: PageMap<usize>,
    now: u64,
}

impl Arc {
    pub fn new(capacity: usize) -> Self {
        Self { capacity, share: 0, lists: Default::default(), places: PageMap::default(), now: 0 }
    }

    fn place(&mut self, page: PageNo, list: usize) {
        self.forget(page);
        self.now += 1;
        self.lists[list].insert(page, self.now);
        self.places.insert(page, list);
    }

    fn forget(&mut self, page: PageNo) {
        if let Some(list) = self.places.remove(&page) {
            self.lists[list].remove(page);
        }
    }

    fn victim_list(&self) -> usize {
        if self.lists[ONCE].len() > self.share || self.lists[OFTEN].len() == 0 { ONCE } else { OFTEN }
    }

    /// How much a share grows when a page returns to it. More if few pages of this kind are remembered.
    fn step(&self, list: usize, other: usize) -> usize {
        (self.lists[other].len() / self.lists[list].len().max(1)).max(1)
    }
}

impl Policy for Arc {
    fn admit(&mut self, page: PageNo) {
        let list = match self.places.get(&page) {
            Some(&ONCE_GONE) => {
                self.share = (self.share + self.step(ONCE_GONE, OFTEN_GONE)).min(self.capacity);
                OFTEN
            }
            Some(&OFTEN_GONE) => {
                self.share = self.share.saturating_sub(self.step(OFTEN_GONE, ONCE_GONE));
                OFTEN
            }
            _ => ONCE,
        };
        self.place(page, list);
        while self.lists[ONCE_GONE].len() + self.lists[OFTEN_GONE].len() > self.capacity {
            let list = if self.lists[ONCE_GONE].len() > self.capacity / 2 { ONCE_GONE } else { OFTEN_GONE };
            let Some(oldest) = self.lists[list].ascending().next() else { return };
            self.forget(oldest);
        }
    }

    fn touch(&mut self, page: PageNo) {
        self.now += 1;
        if !self.lists[OFTEN].update(page, |time| *time = self.now) {
            self.place(page, OFTEN);
        }
    }

    fn victim(&mut self) -> Option<PageNo> {
        self.lists[self.victim_list()].ascending().next()
    }

    /// The list that has the next victim can change at any miss, so every fourth page is from the other one.
    fn next_victims(&mut self, count: usize) -> Vec<PageNo> {
        let first = self.victim_list();
        let lists = self.lists.get_disjoint_mut([first, ONCE + OFTEN - first]).expect("the two lists differ");
        let [mut first, mut second] = lists.map(Ranking::ascending);
        let turns = (0..count).map_while(|turn| {
            if turn % 4 == 3 { second.next().or_else(|| first.next()) } else { first.next().or_else(|| second.next()) }
        });
        turns.collect()
    }

    fn remove(&mut self, page: PageNo) {
        match self.places.get(&page) {
            Some(&ONCE) => self.place(page, ONCE_GONE),
            Some(&OFTEN) => self.place(page, OFTEN_GONE),
            _ => {}
        }
    }
}
