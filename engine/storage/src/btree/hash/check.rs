//! Checks for a [survey](crate::btree::survey) that the index is sound, and that it agrees with the tree in both directions.

use std::collections::BTreeSet;

use serde::Serialize;

use super::bucket::{Body, Record};
use super::directory::{Counter, deepest};
use super::lookup::Lookup as _;
use super::{hash_of, hashed_group};
use crate::Error;
use crate::btree::page::{Page, PageNo};
use crate::btree::pages::Pages;
use crate::groups::GROUPS;
use engine_base::disk::Disk;

/// The pages of a hash index, besides its header.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct HashUse {
    /// How many bits of a hash select its slot in the directory.
    pub depth: u8,
    pub directory: u32,
    pub buckets: u32,
    /// Pages for values with many entries.
    pub overflow: u32,
    /// Whether the index has looked through the keys that are older than it. Until then, the tree answers for missing values.
    pub filled: bool,
}

impl HashUse {
    /// All pages, with the header.
    pub fn pages(&self) -> u32 {
        1 + self.directory + self.buckets + self.overflow
    }
}

impl<D: Disk> Pages<D> {
    /// What the header counts. `None` if the store has no index.
    pub fn hash_use(&mut self) -> Result<Option<HashUse>, Error> {
        if self.hash_header == 0 {
            return Ok(None);
        }
        let header = self.header()?;
        Ok(Some(HashUse {
            depth: header.global_depth(),
            directory: header.directory_pages().len() as u32,
            buckets: header.counter(Counter::Buckets),
            overflow: header.counter(Counter::Overflow),
            filled: header.is_filled(),
        }))
    }

    /// Checks the index against a sound tree. Returns its pages.
    pub fn check_hash(&mut self) -> Result<Vec<PageNo>, Error> {
        if self.hash_header == 0 {
            return Ok(Vec::new());
        }
        let header = self.header()?;
        let slots = self.load_directory(&header)?;
        let (mut buckets, mut overflow, mut covered) = (Vec::new(), Vec::new(), 0);
        for slot in 0..slots.len() {
            let (number, bucket) = self.bucket_at(&header, slot)?;
            let step = 1 << bucket.local_depth();
            if slots[slot % step] != number {
                return Err(self.file.corrupt(number, "a slot of another bucket leads to this one"));
            }
            if slot < step {
                buckets.push(number);
                covered += slots.len() / step;
                overflow.extend(self.check_bucket(number, &bucket, slot)?);
            }
        }
        let counted = [Counter::Buckets, Counter::Overflow, Counter::Deepest].map(|counter| header.counter(counter));
        if covered != slots.len() || counted != [buckets.len() as u32, overflow.len() as u32, deepest(&slots)] {
            return Err(self.file.corrupt(self.hash_header, "the hash index does not have the pages that it counts"));
        }
        if header.is_filled() {
            self.check_groups()?;
        }
        Ok([self.hash_header].into_iter().chain(header.directory_pages()).chain(buckets).chain(overflow).collect())
    }

    /// Checks that each record belongs here, and has what the tree has. Returns the overflow pages.
    fn check_bucket(&mut self, number: PageNo, bucket: &Page, slot: usize) -> Result<Vec<PageNo>, Error> {
        let (mut groups, mut overflow) = (BTreeSet::new(), Vec::new());
        for Record { group, body } in bucket.records() {
            let is_here = hash_of(group) as usize % (1 << bucket.local_depth()) == slot;
            if !is_here || hashed_group(group, self.page_size()) != Some(group) || !groups.insert(group) {
                return Err(self.file.corrupt(number, "a record does not belong into its bucket"));
            }
            let agrees = match body {
                Body::InTree => self.entries_in_tree(group, 0)?.is_none(),
                Body::Inline(entries) => self.entries_in_tree(group, usize::MAX)?.as_deref() == Some(entries),
                Body::Overflow(pages) => self.entries_in_tree(group, usize::MAX)? == Some(self.read_overflow(pages)?),
            };
            if !agrees {
                return Err(self.file.corrupt(number, "a record of the hash index differs from the tree"));
            }
            overflow.extend(self.overflow_pages(body.overflow())?);
        }
        Ok(overflow)
    }

    /// Checks that no group of the tree would be reported as missing.
    fn check_groups(&mut self) -> Result<(), Error> {
        let mut next = Some(GROUPS.to_vec());
        while let Some(from) = next {
            next = self.for_groups_of_leaf(&from, |pages, group| {
                let (number, bucket) = pages.bucket_of(hash_of(group))?;
                if bucket.is_partial() || bucket.record(group).is_some() {
                    return Ok(());
                }
                Err(pages.file.corrupt(number, "the hash index lacks keys that the tree has"))
            })?;
        }
        Ok(())
    }
}
