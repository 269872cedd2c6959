//! Which page leaves a full pool.
//!
//! A policy sees each use of a page. It knows numbers only; [`super::pool`] has the pages.

mod arc;
mod clock;
mod lru;
mod ranking;

use super::page::{PageMap, PageNo};

/// A way to choose the page that leaves a full pool.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Replacement {
    /// The page that was not used for the longest time.
    Lru,
    /// The page whose use before the last one was longest ago (O'Neil et al., "The LRU-K Page Replacement Algorithm",
    /// SIGMOD 1993). A scan, which uses each page once, replaces few others.
    Lru2,
    /// The next page in a circle that was not used since the last round.
    Clock,
    /// Divides the pool between pages that were used once and more often, by what it has replaced too early (Megiddo and
    /// Modha, "ARC: A Self-Tuning, Low Overhead Replacement Cache", FAST 2003).
    Arc,
}

pub(super) trait Policy: Send + Sync {
    /// A page comes into the pool.
    fn admit(&mut self, page: PageNo);
    /// A page in the pool is used.
    fn touch(&mut self, page: PageNo);
    /// The page to replace next. `None` if there is none.
    fn victim(&mut self) -> Option<PageNo>;
    /// The pages that are likely to be replaced next, each once. It changes nothing.
    fn next_victims(&mut self, count: usize) -> Vec<PageNo>;
    /// A page leaves the pool.
    fn remove(&mut self, page: PageNo);
}

impl Replacement {
    /// The policy for a pool of this many pages.
    pub(super) fn policy(self, capacity: usize) -> Box<dyn Policy> {
        match self {
            Self::Lru => Box::new(lru::Lru::<1>::default()),
            Self::Lru2 => Box::new(lru::Lru::<2>::default()),
            Self::Clock => Box::new(clock::Clock::default()),
            Self::Arc => Box::new(arc::Arc::new(capacity)),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use bolero::check;

    use super::*;

    const ALL: [Replacement; 4] = [Replacement::Lru, Replacement::Lru2, Replacement::Clock, Replacement::Arc];

    /// Uses pages in a pool of four. Returns those that had to be read.
    fn misses(replacement: Replacement, uses: impl IntoIterator<Item = PageNo>) -> Vec<PageNo> {
        let (mut policy, mut pool, mut misses) = (replacement.policy(4), BTreeSet::new(), Vec::new());
        for page in uses {
            if pool.contains(&page) {
                policy.touch(page);
                continue;
            }
            if pool.len() == 4 {
                let next = policy.next_victims(9);
                let victim = policy.victim().expect("a full pool has a page");
                assert_eq!((next[0], next.len()), (victim, 4), "{replacement:?}");
                assert_eq!(BTreeSet::from_iter(next), pool, "{replacement:?}");
                assert!(pool.remove(&victim), "{replacement:?} replaces {victim}, which is not there");
                policy.remove(victim);
            }
            pool.insert(page);
            policy.admit(page);
            misses.push(page);
        }
        misses
    }

    #[test]
    fn victims_are_in_the_pool() {
        check!().with_type::<Vec<u8>>().with_iterations(effort::scaled(500)).for_each(|uses| {
            for replacement in ALL {
                misses(replacement, uses.iter().map(|page| PageNo::from(page % 12)));
            }
        });
    }

    #[test]
    fn an_empty_pool_has_no_victim() {
        for replacement in ALL {
            let mut policy = replacement.policy(4);
            assert_eq!(policy.victim(), None);
            policy.admit(7);
            assert_eq!(policy.victim(), Some(7));
            policy.remove(7);
            assert_eq!(policy.victim(), None);
        }
    }

    #[test]
    fn what_was_used_last_stays() {
        assert_eq!(misses(Replacement::Lru, [1, 2, 3, 4, 1, 5, 1, 2]), [1, 2, 3, 4, 5, 2]);
        assert_eq!(misses(Replacement::Clock, [1, 2, 3, 4, 5, 2, 6, 2]), [1, 2, 3, 4, 5, 6]);
    }

    /// Two pages are used often, then a scan passes. The pages stay, except under the policies that only know the last
    /// use.
    #[test]
    fn a_scan_replaces_no_page_that_is_used_often() {
        let uses = || [1, 2, 1, 2].into_iter().chain(10..30).chain([1, 2]);
        for (replacement, stay) in [(Replacement::Lru, false), (Replacement::Lru2, true), (Replacement::Arc, true)] {
            let misses = misses(replacement, uses());
            assert_eq!(!misses[2..].contains(&1), stay, "{replacement:?}: {misses:?}");
        }
    }
}
