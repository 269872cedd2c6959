//! Searches that find all their pages in the pool. Any number of threads run them at once.
//!
//! Such a search shares the latch, and borrows its pages: a clone would write to the root, which all threads read. It gives up at
//! anything unusual: a page that is missing or damaged, a long key, or a pair in the next leaf. A [`super::reader::Reader`] then
//! searches again.
//!
//! A leaf is seldom in the processor's cache, so each step of its binary search waits for memory. The searches for many keys
//! therefore take their steps together, and wait together (Chen et al., "Improving Hash Join Performance through Prefetching",
//! ICDE 2004).

use std::hint::black_box;
use std::ops::Range;

use super::meta::ROOT;
use super::node::{Bisection, Cell, stored};
use super::page::{Kind, Page, PageNo};
use super::pool::{Access, Pool};
use super::search::Cut;
use crate::{Copies, Packed};

knob! {
    /// So many keys are searched together.
    pub(super) GROUP = "btree.lookup_group", 32, at least 1
}

pub(super) struct Pooled<'p> {
    pool: &'p Pool,
    access: Access,
    /// The lowest branch of the last search, and the position of its leaf there. The next key is often a neighbour.
    last_branch: Option<(&'p Page, usize)>,
    /// The pages that it has used.
    hits: u64,
}

/// The number of keys in a node before a cut. `None` for a key that is too long to tell.
#[inline]
fn count_before(node: &Page, cut: Cut<'_>) -> Option<usize> {
    let (Cut::Before(key) | Cut::After(key)) = cut else { return Some(node.count()) };
    let (position, found) = (key.len() < stored(node.size())).then(|| node.locate(key))?;
    Some(position + usize::from(found && matches!(cut, Cut::After(_))))
}

#[inline]
fn is_node(page: &Page, level: u8) -> bool {
    page.is(Kind::Node) && page.level() == level && page.count() > 0
}

/// Reads bytes in a loop so tight that the processor fetches their memory side by side.
#[inline]
fn prefetch(bytes: impl Iterator<Item = u8>) {
    black_box(bytes.fold(0, |all, byte| all | byte));
}

impl<'p> Pooled<'p> {
    /// Runs a search. One that gives up counts no hits, because it is repeated.
    pub fn run<T>(pool: &'p Pool, access: Access, search: impl FnOnce(&mut Self) -> Option<T>) -> Option<T> {
        let mut pooled = Self { pool, access, last_branch: None, hits: 0 };
        search(&mut pooled).inspect(|_| pool.count_shared_hits(pooled.hits))
    }

    #[inline]
    fn page(&mut self, number: PageNo) -> Option<&'p Page> {
        self.pool.share(number, self.access).inspect(|_| self.hits += 1)
    }

    /// A node that is about to be searched. Those of the two lowest levels are too many for the processor's cache.
    #[inline]
    fn node(&mut self, number: PageNo, level: u8) -> Option<&'p Page> {
        let page = self.page(number)?;
        black_box(page.byte_of_each_end());
        if !is_node(page, level) {
            return None;
        }
        if level <= 1 {
            black_box(page.byte_of_each_eighth());
        }
        Some(page)
    }

    /// The number of the leaf that has a cut.
    fn descend(&mut self, cut: Cut<'_>) -> Option<PageNo> {
        // The keys from that of a child on are in the child.
        let cut = if let Cut::Before(key) = cut { Cut::After(key) } else { cut };
        if let (Some((branch, last)), Cut::After(key)) = (self.last_branch, cut) {
            let position = if branch.encloses(last, key) { last } else { count_before(branch, cut)? - 1 };
            // Only the branches above know where its first child begins, and where its last child ends.
            if (1..branch.count() - 1).contains(&position) {
                self.last_branch = Some((branch, position));
                return Some(branch.cell(position).child());
            }
        }
        let mut branch = self.page(ROOT).filter(|root| is_node(root, root.level()))?;
        if branch.level() == 0 {
            // The caller counts it as its leaf.
            self.hits -= 1;
            return Some(ROOT);
        }
        loop {
            let position = count_before(branch, cut)? - 1;
            let child = branch.cell(position).child();
            if branch.level() == 1 {
                self.last_branch = Some((branch, position));
                return Some(child);
            }
            branch = self.node(child, branch.level() - 1)?;
        }
    }

    /// Like [`super::search::Search::seek`], but `None` means that it gives up.
    pub fn seek(&mut self, cut: Cut<'_>, reverse: bool) -> Option<(Page, usize)> {
        let number = self.descend(cut)?;
        let leaf = self.node(number, 0)?;
        let position = count_before(leaf, cut)?.checked_sub(usize::from(reverse))?;
        (position < leaf.count()).then(|| (leaf.clone(), position))
    }

    /// Appends the last pair up to each key of a group.
    pub fn copy_last(&mut self, keys: &Packed, group: Range<usize>, copies: &mut Copies) {
        let keys = group.map(|number| keys.get(number));
        let numbers: Vec<_> = keys.map(|key| (self.descend(Cut::After(key)), key)).collect();
        // Of several keys in one leaf, only the first one waits for memory.
        let runs = numbers.chunk_by(|(a, _), (b, _)| a == b);
        let leaves: Vec<_> = runs.clone().map(|run| self.page(run[0].0?)).collect();
        prefetch(leaves.iter().flatten().map(|leaf| leaf.byte_of_each_end()));
        let begin = |(leaf, key): (Option<&'p Page>, _)| Bisection::new(leaf.filter(|page| is_node(page, 0))?, key);
        let mut searches: Vec<_> = leaves.into_iter().zip(runs.clone().map(|run| run[0].1)).map(begin).collect();
        while searches.iter().flatten().any(|search| !search.is_done()) {
            prefetch(searches.iter().flatten().map(Bisection::next_byte));
            searches.iter_mut().flatten().for_each(Bisection::step);
        }
        let mut copy = |search: Option<&Bisection<'_>>| match search.and_then(Bisection::found).filter(Cell::is_whole) {
            Some(cell) => copies.push([cell.prefix, cell.suffix], cell.value),
            None => copies.skip(),
        };
        for (mut search, run) in searches.into_iter().zip(runs) {
            copy(search.as_ref());
            let mut descends = false;
            for (_, key) in &run[1..] {
                search = search
                    .and_then(|last| last.find_nearby(key, descends).inspect(|it| descends = it.is_before(&last)));
                self.hits += u64::from(search.is_some());
                copy(search.as_ref());
            }
        }
    }
}
