//! Reads a whole store, and reports what its pages are used for.
//!
//! It checks what no single read does: that the keys are in order, that each page and each record has one use, and
//! that the counters agree with what is there.

use serde::Serialize;

use super::hash::HashUse;
use super::heap::{HeapUse, Owners};
use super::meta::{ROOT, Totals};
use super::node::Spill;
use super::page::{FIELDS, Kind, Page, PageNo, u32_at};
use super::pages::Pages;
use super::pool::Traffic;
use super::search::Search as _;
use super::versions;
use crate::Error;
use engine_base::disk::Disk;

/// What the pages of a store are used for.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Survey {
    /// The bytes of a page.
    pub page_size: usize,
    /// All pages of the data file.
    pub pages: u32,
    /// Pages that wait for a use.
    pub free: u32,
    /// Pages with the rest of long keys and values.
    pub long: u32,
    #[serde(skip_serializing_if = "HeapUse::is_empty")]
    pub heap: HeapUse,
    /// The nodes of the tree, the leaves first.
    pub levels: Vec<Level>,
    /// `None` if the store has no hash index.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub hash: Option<HashUse>,
    /// The number of keys.
    pub keys: u64,
    /// The bytes of all keys and values.
    pub size: u64,
    /// The bytes of the log since the last checkpoint.
    pub log: u64,
    pub pool: PoolUse,
    /// Whether `levels` and `long` are estimated from a sample of the nodes.
    pub estimated: bool,
}

/// The buffer pool since the store was opened.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct PoolUse {
    /// How many pages fit into the pool, and how many are in it.
    pub capacity: usize,
    pub pages: usize,
    /// The pages that the data file lacks.
    pub dirty: usize,
    /// How often a page was in the pool, and how often it was read from the disk.
    pub hits: u64,
    pub misses: u64,
    /// The pages that were read from the data file, and written to it.
    pub reads: u64,
    pub writes: u64,
    /// The part of `writes` that a reader or a batch has waited for, because it needed the memory for another page.
    pub eviction_writes: u64,
}

impl PoolUse {
    pub(super) fn of<D: Disk>(Pages { pool, capacity, .. }: &Pages<D>) -> Self {
        let Traffic { misses, reads, writes, eviction_writes, .. } = pool.traffic;
        let (pages, dirty, hits) = (pool.len(), pool.dirty_len(), pool.hits());
        Self { capacity: *capacity, pages, dirty, hits, misses, reads, writes, eviction_writes }
    }
}

impl Survey {
    /// What is known without a look at the tree.
    pub(super) fn of_counters<D: Disk>(pages: &mut Pages<D>) -> Result<Self, Error> {
        let ((all, free), Totals { keys, size }) = (pages.page_counts()?, pages.totals()?);
        let (pool, log) = (PoolUse::of(pages), pages.log.end() - pages.log.first());
        let hash = pages.hash_use()?;
        let heap = pages.heap_use()?;
        Ok(Self {
            page_size: pages.page_size(),
            pages: all,
            free,
            heap,
            hash,
            keys,
            size,
            log,
            pool,
            ..Self::default()
        })
    }
}

/// The nodes with the same distance from the leaves.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Level {
    pub nodes: u32,
    /// The pairs of the leaves, or the children of the branches.
    pub cells: u64,
    /// The bytes in use in all nodes.
    pub used: u64,
    /// The cells and the bytes in use of each node, in the order of the keys.
    #[serde(skip)]
    pub each: Vec<(u32, u32)>,
}

impl Level {
    /// The fill factor of the nodes.
    pub fn fill_percent(&self, page_size: usize) -> u64 {
        100 * self.used / (u64::from(self.nodes) * page_size as u64).max(1)
    }
}

struct Walk<'a, D: Disk> {
    pages: &'a mut Pages<D>,
    survey: Survey,
    /// For each page whether the walk has come to it.
    seen: Vec<bool>,
    last: Option<Vec<u8>>,
    owners: Owners,
}

pub(super) fn survey<D: Disk>(pages: &mut Pages<D>) -> Result<Survey, Error> {
    let (all, free) = pages.page_counts()?;
    let survey = Survey { free: 0, keys: 0, size: 0, ..Survey::of_counters(pages)? };
    let mut walk = Walk { pages, survey, seen: vec![false; all as usize], last: None, owners: Owners::default() };
    walk.node(ROOT, &[], None)?;
    let hashed = walk.pages.check_hash()?;
    hashed.iter().try_for_each(|&number| walk.take(number))?;
    walk.heap()?;
    walk.free()?;
    let Walk { pages, survey, .. } = walk;
    let Survey { keys, size, long, .. } = survey;
    let found = format!("{keys} keys with {size} bytes, and {} free pages", survey.free);
    let Totals { keys, size } = pages.totals()?;
    let counted = format!("{keys} keys with {size} bytes, and {free} free pages");
    if found != counted {
        return Err(pages.file.corrupt(super::meta::META, &format!("it counts {counted}, but there are {found}")));
    }
    let with_versions = (0..all).filter(|&number| versions::place(pages.page_size(), number).0 == number).count();
    let nodes: u32 = survey.levels.iter().map(|level| level.nodes).sum();
    // The header of the file and the counters are the other two.
    let used = nodes + long + survey.heap.pages + hashed.len() as u32 + free + with_versions as u32 + 2;
    if used == all {
        Ok(survey)
    } else {
        Err(pages.file.corrupt(super::meta::META, &format!("it counts {all} pages, but {used} have a use")))
    }
}

impl<D: Disk> Walk<'_, D> {
    fn take(&mut self, number: PageNo) -> Result<(), Error> {
        match self.seen.get_mut(number as usize) {
            Some(seen) if !*seen => {
                *seen = true;
                Ok(())
            }
            Some(_) => Err(self.pages.file.corrupt(number, "the page has two uses")),
            None => Err(self.pages.file.corrupt(number, "the page is beyond the last one")),
        }
    }

    /// Visits a node and what is below it. All keys must be at least `from`, and less than `to`.
    fn node(&mut self, number: PageNo, from: &[u8], to: Option<&[u8]>) -> Result<(), Error> {
        self.take(number)?;
        let node = self.pages.read(number)?;
        let level = usize::from(node.level());
        // A branch with one child needs no key, and only an empty tree has an empty leaf.
        if node.count() <= usize::from(level > 0) && (number, level) != (ROOT, 0) {
            return Err(self.pages.file.corrupt(number, "the node has too few cells"));
        }
        if self.survey.levels.len() <= level {
            self.survey.levels.resize_with(level + 1, Level::default);
        }
        let here = &mut self.survey.levels[level];
        here.nodes += 1;
        here.cells += node.count() as u64;
        here.used += node.used() as u64;
        here.each.push((node.count() as u32, node.used() as u32));
        let keys = node.cells().iter().map(|cell| self.pages.key(cell)).collect::<Result<Vec<_>, _>>()?;
        for (position, cell) in node.cells().into_iter().enumerate() {
            self.chain(cell.spill)?;
            let key = &keys[position];
            if level == 0 {
                let is_here = **key >= *from && to.is_none_or(|to| **key < *to);
                if !is_here || self.last.as_ref().is_some_and(|last| last >= key) {
                    return Err(self.pages.file.corrupt(number, "its keys are not in order"));
                }
                self.last = Some(key.clone());
                if cell.is_indirect {
                    // A value that cannot be unpacked is found only so.
                    self.pages.value(&cell)?;
                }
                if let Some(record) = cell.record() {
                    self.owners.add(record);
                }
                self.survey.keys += 1;
                self.survey.size += (key.len() + cell.value_len()) as u64;
            } else {
                // Checks that the levels descend, so the walk ends.
                self.pages.child(&node, position)?;
                let from = if position == 0 { from } else { key };
                let next = keys.get(position + 1).map(Vec::as_slice);
                self.node(cell.child(), from, next.or(to))?;
            }
        }
        Ok(())
    }

    /// Visits the pages with the rest of a pair.
    fn chain(&mut self, spill: Option<Spill>) -> Result<(), Error> {
        spill.map_or(Ok(()), |spill| self.list(spill.page, self.pages.chain_len(spill), Kind::Chain))
    }

    /// Visits the heap, after all leaves.
    fn heap(&mut self) -> Result<(), Error> {
        std::mem::take(&mut self.owners).check(self.pages)?.into_iter().try_for_each(|number| self.take(number))
    }

    /// Visits the free pages.
    fn free(&mut self) -> Result<(), Error> {
        let (first, count) = (self.pages.first_free()?, self.pages.page_counts()?.1);
        self.list(first, count as usize, Kind::Free)
    }

    /// Visits pages of which each names the next one.
    fn list(&mut self, first: PageNo, count: usize, kind: Kind) -> Result<(), Error> {
        let mut number = first;
        for _ in 0..count {
            self.take(number)?;
            let page: Page = self.pages.read(number)?;
            if !page.is(kind) {
                return Err(self.pages.file.corrupt(number, "a page of another kind is in a list"));
            }
            match kind {
                Kind::Free => self.survey.free += 1,
                _ => self.survey.long += 1,
            }
            number = u32_at(page.bytes(), FIELDS);
        }
        if number == 0 { Ok(()) } else { Err(self.pages.file.corrupt(number, "a list does not end where it should")) }
    }
}
