//! Least recently used, by the last use or an earlier one.

use super::ranking::Ranking;
use super::{PageNo, Policy};

/// Orders pages by their last use but `K - 1`. Pages with fewer uses come first.
#[derive(Default)]
pub(super) struct Lru<const K: usize> {
    /// The number of uses so far, which serves as the time.
    now: u64,
    /// The times of the last uses of each page, the oldest first. 0 stands for none.
    uses: Ranking<[u64; K]>,
}

impl<const K: usize> Policy for Lru<K>
where
    [u64; K]: Ord,
{
    fn admit(&mut self, page: PageNo) {
        self.now += 1;
        let mut uses = [0; K];
        uses[K - 1] = self.now;
        self.uses.insert(page, uses);
    }

    fn touch(&mut self, page: PageNo) {
        self.uses.update(page, |uses| {
            // An operation looks at a page several times in a row. That is one use.
            if uses[K - 1] != self.now {
                self.now += 1;
                uses.copy_within(1.., 0);
                uses[K - 1] = self.now;
            }
        });
    }

    fn victim(&mut self) -> Option<PageNo> {
        self.uses.ascending().next()
    }

    fn next_victims(&mut self, count: usize) -> Vec<PageNo> {
        self.uses.ascending().take(count).collect()
    }

    fn remove(&mut self, page: PageNo) {
        self.uses.remove(page);
    }
}
