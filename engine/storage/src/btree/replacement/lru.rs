//! Least recently used, by the last use or an earlier one.

use std::collections::BTreeSet;

use super::{PageMap, PageNo, Policy};

/// Orders pages by their last use but `K - 1`. Pages with fewer uses come first.
#[derive(Default)]
pub(super) struct Lru<const K: usize> {
    /// The number of uses so far, which serves as the time.
    now: u64,
    /// The times of the last uses of each page, the oldest first. 0 stands for none.
    uses: PageMap<[u64; K]>,
    order: BTreeSet<([u64; K], PageNo)>,
}

impl<const K: usize> Policy for Lru<K>
where
    [u64; K]: Ord,
{
    fn admit(&mut self, page: PageNo) {
        self.uses.insert(page, [0; K]);
        self.touch(page);
    }

    fn touch(&mut self, page: PageNo) {
        let Some(uses) = self.uses.get_mut(&page) else { return };
        // An operation looks at a page several times in a row. That is one use.
        if self.now > 0 && uses[K - 1] == self.now {
            return;
        }
        self.now += 1;
        self.order.remove(&(*uses, page));
        uses.rotate_left(1);
        uses[K - 1] = self.now;
        self.order.insert((*uses, page));
    }

    fn victim(&mut self) -> Option<PageNo> {
        self.order.first().map(|&(_, page)| page)
    }

    fn next_victims(&self, count: usize) -> Vec<PageNo> {
        self.order.iter().take(count).map(|&(_, page)| page).collect()
    }

    fn remove(&mut self, page: PageNo) {
        if let Some(uses) = self.uses.remove(&page) {
            self.order.remove(&(uses, page));
        }
    }
}
