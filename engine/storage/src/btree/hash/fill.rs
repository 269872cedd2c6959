//! Gives records to the groups that are older than the index, in steps.
//!
//! A program without hash indexes may have written them, such as an older node of a cluster. So a new index looks through the whole
//! tree once, and until then does not claim that a group is missing. Batches keep all records up to date meanwhile. The header
//! says how far filling has come, so it goes on after a restart.

use super::{hash_of, hashed_group};
use crate::Error;
use crate::btree::node::stored;
use crate::btree::page::{Page, PageNo};
use crate::btree::pages::Pages;
use crate::btree::pool::Access;
use crate::btree::search::{Cut, Search};
use crate::groups::GROUPS;
use engine_base::disk::Disk;

knob! {
    /// How many leaves a step of filling reads. After a batch, it reads two, and one more for so many operations.
    LEAVES = "btree.hash_fill", 16, at least 1
}

/// Reads leaves as a scan does, so that they do not replace the pages in use.
struct Scanning<'a, D: Disk>(&'a mut Pages<D>);

impl<D: Disk> Search for Scanning<'_, D> {
    fn read(&mut self, number: PageNo) -> Result<Page, Error> {
        self.0.read_for(number, Access::Scan)
    }

    fn page_size(&self) -> usize {
        self.0.page_size()
    }

    fn corrupt(&self, number: PageNo, reason: &str) -> Error {
        self.0.corrupt(number, reason)
    }
}

impl<D: Disk> Pages<D> {
    pub(super) fn begin_fill(&mut self) -> Result<(), Error> {
        self.change(self.hash_header)?.set_fill_from(Some(&[]));
        Ok(())
    }

    pub fn is_filling_hash(&mut self) -> Result<bool, Error> {
        Ok(!self.header()?.is_filled())
    }

    /// Does a step after a batch with so many operations, or with 0 in an idle store, in the open transaction.
    /// Returns whether more is left.
    pub fn fill_hash(&mut self, operations: usize) -> Result<bool, Error> {
        let leaves = if operations == 0 { LEAVES.get() } else { 2 + operations / LEAVES.get() };
        let mut next = Some(self.header()?.fill_from().max(GROUPS).to_vec());
        for _ in 0..leaves {
            let Some(from) = next.take() else { break };
            next = self.for_groups_of_leaf(&from, |pages, group| {
                let (_, bucket) = pages.bucket_of(hash_of(group))?;
                if bucket.record(group).is_none() { pages.copy_group(group) } else { Ok(()) }
            })?;
        }
        self.change(self.hash_header)?.set_fill_from(next.as_deref());
        Ok(next.is_some())
    }

    /// Visits the groups of the keys from `from` to the end of their leaf. Returns where to go on, or `None` behind all groups.
    /// That place is no longer than the stored part of a key, so it fits into the header.
    pub(super) fn for_groups_of_leaf(
        &mut self,
        from: &[u8],
        mut visit: impl FnMut(&mut Self, &[u8]) -> Result<(), Error>,
    ) -> Result<Option<Vec<u8>>, Error> {
        let Some((leaf, first)) = Scanning(self).seek(Cut::Before(from), false)? else { return Ok(None) };
        let mut last = Vec::new();
        for position in first..leaf.count() {
            let key = leaf.cell(position).key();
            if let Some(group) = hashed_group(&key, self.page_size()).filter(|group| **group != last) {
                visit(self, group)?;
                group.clone_into(&mut last);
            }
        }
        let mut next = leaf.cell(leaf.count() - 1).key();
        if next.len() < stored(self.page_size()) {
            next.push(0);
        } else {
            // All keys with this stored part have the same group, however many leaves they fill.
            next.truncate(stored(self.page_size()));
            let Some(at) = next.iter().rposition(|&byte| byte < u8::MAX) else { return Ok(None) };
            next.truncate(at + 1);
            next[at] += 1;
        }
        Ok(next.starts_with(GROUPS).then_some(next))
    }
}
