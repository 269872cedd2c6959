//! Gives records to the groups that are older than the index, in steps.
//!
//! A program without hash indexes may have written them, such as an older node of a cluster. So a new index looks through the whole
//! tree once, and until then does not claim that a group is missing. Batches keep all records up to date meanwhile. The header
//! says how far filling has come, so it goes on after a restart.

use super::{hash_of, hashed_group};
use crate::Error;
use crate::btree::node::stored;
use crate::btree::pages::Pages;
use crate::btree::search::{Cut, Search as _};
use crate::groups::GROUPS;
use engine_base::disk::Disk;

knob! {
    /// How many leaves a step of filling reads. After a batch, it reads one more for so many operations.
    LEAVES = "btree.hash_fill", 16, at least 1
}

impl<D: Disk> Pages<D> {
    pub(super) fn begin_fill(&mut self) -> Result<(), Error> {
        self.change(self.hash_header)?.set_fill_from(Some(&[]));
        Ok(())
    }

    pub fn is_filling_hash(&mut self) -> Result<bool, Error> {
        Ok(!self.header()?.is_filled())
    }

    /// Does a step after a batch with so many operations, as a transaction. Returns whether more is left.
    pub fn fill_hash(&mut self, operations: usize) -> Result<bool, Error> {
        let header = self.header()?;
        let (start, room) = (header.fill_from().max(GROUPS), stored(self.page_size()));
        let mut leaves = LEAVES.get() + operations / LEAVES.get();
        let mut next = Some(start.to_vec());
        // The header has only the beginning of a key. If that stayed the same, the next step would repeat this one.
        while let Some(from) = next.take_if(|from| leaves > 0 || from[..from.len().min(room)] == *start) {
            leaves = leaves.saturating_sub(1);
            next = self.for_groups_of_leaf(&from, |pages, group| {
                let (_, bucket) = pages.bucket_of(hash_of(group))?;
                if bucket.record(group).is_none() { pages.copy_group(group) } else { Ok(()) }
            })?;
        }
        self.change(self.hash_header)?.set_fill_from(next.as_ref().map(|key| &key[..key.len().min(room)]));
        self.commit()?;
        Ok(next.is_some())
    }

    /// Visits the groups of the keys from `from` to the end of their leaf. Returns where to go on, or `None` behind all groups.
    pub(super) fn for_groups_of_leaf(
        &mut self,
        from: &[u8],
        mut visit: impl FnMut(&mut Self, &[u8]) -> Result<(), Error>,
    ) -> Result<Option<Vec<u8>>, Error> {
        let Some((leaf, first)) = self.seek(Cut::Before(from), false)? else { return Ok(None) };
        let mut last = Vec::new();
        for position in first..leaf.count() {
            let key = leaf.cell(position).key();
            if let Some(group) = hashed_group(&key, self.page_size()).filter(|group| **group != last) {
                visit(self, group)?;
                group.clone_into(&mut last);
            }
        }
        let mut next = self.key(&leaf.cell(leaf.count() - 1))?;
        next.push(0);
        Ok(next.starts_with(GROUPS).then_some(next))
    }
}
