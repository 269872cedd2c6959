//! Pages in the order of a rank, such as the time of their last use.
//!
//! Each hit in the pool changes a rank, but only a miss needs the order. So a hit only notes the new rank, and the pages are
//! sorted when somebody asks. A page that is used a thousand times between two misses moves once.

use std::collections::BTreeSet;

use super::{PageMap, PageNo};

pub(super) struct Ranking<R> {
    pages: PageMap<Ranks<R>>,
    order: BTreeSet<(R, PageNo)>,
    /// The pages whose two ranks differ.
    moved: Vec<PageNo>,
}

struct Ranks<R> {
    present: R,
    in_order: R,
}

impl<R> Default for Ranking<R> {
    fn default() -> Self {
        Self { pages: PageMap::default(), order: BTreeSet::new(), moved: Vec::new() }
    }
}

impl<R: Copy + Ord> Ranking<R> {
    pub fn len(&self) -> usize {
        self.pages.len()
    }

    pub fn insert(&mut self, page: PageNo, rank: R) {
        let old = self.pages.insert(page, Ranks { present: rank, in_order: rank });
        assert!(old.is_none(), "page {page} has a rank already");
        self.order.insert((rank, page));
    }

    /// Changes the rank of a page. Returns false if it has none.
    pub fn update(&mut self, page: PageNo, change: impl FnOnce(&mut R)) -> bool {
        let Some(Ranks { present, in_order }) = self.pages.get_mut(&page) else { return false };
        let was_in_order = present == in_order;
        change(present);
        if was_in_order && present != in_order {
            self.moved.push(page);
        }
        true
    }

    pub fn remove(&mut self, page: PageNo) {
        self.sort();
        if let Some(ranks) = self.pages.remove(&page) {
            self.order.remove(&(ranks.in_order, page));
        }
    }

    /// The pages, from the lowest rank on.
    pub fn ascending(&mut self) -> impl Iterator<Item = PageNo> {
        self.sort();
        self.order.iter().map(|&(_, page)| page)
    }

    fn sort(&mut self) {
        while let Some(page) = self.moved.pop() {
            let Ranks { present, in_order } = self.pages.get_mut(&page).expect("a page is sorted before it leaves");
            self.order.remove(&(std::mem::replace(in_order, *present), page));
            self.order.insert((*present, page));
        }
    }
}
