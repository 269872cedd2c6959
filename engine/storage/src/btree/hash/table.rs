//! Changes the records of groups, and splits and merges their buckets.

use super::bucket::{Body, Record};
use super::directory::Counter;
use super::hash_of;
use super::lookup::Lookup as _;
use crate::Error;
use crate::btree::page::{FIELDS, Page, PageNo};
use crate::btree::pages::Pages;
use crate::groups::MAX_EQUAL;
use engine_base::disk::Disk;

impl<D: Disk> Pages<D> {
    pub(super) fn bucket_of(&mut self, hash: u64) -> Result<(PageNo, Page), Error> {
        let header = self.header()?;
        self.bucket_at(&header, header.slot_of(hash))
    }

    /// Whether there is an index with any record. Empty buckets merge, so an empty index has only one.
    pub fn has_groups(&mut self) -> Result<bool, Error> {
        if self.hash_header == 0 {
            return Ok(false);
        }
        Ok(self.header()?.counter(Counter::Buckets) > 1 || self.bucket_of(0)?.1.record_bytes() > 0)
    }

    /// Makes the record of a group agree with the tree.
    pub(super) fn copy_group(&mut self, group: &[u8]) -> Result<(), Error> {
        let (hash, entries) = (hash_of(group), self.entries_in_tree(group, MAX_EQUAL.get())?);
        let (number, bucket) = self.bucket_of(hash)?;
        let old = bucket.record(group);
        let long = entries.as_deref().filter(|entries| group.len() + entries.len() > self.page_size() / 4);
        let overflow = self.replace_overflow(old.and_then(|old| old.body.overflow()), long.unwrap_or_default())?;
        let body = match (entries.as_deref(), overflow) {
            (_, Some(overflow)) => Some(Body::Overflow(overflow)),
            (Some([]), None) => None,
            (Some(entries), None) => Some(Body::Inline(entries)),
            (None, None) => Some(Body::InTree),
        };
        let new = body.map(|body| Record { group, body });
        if new == old {
            return Ok(());
        }
        if old.is_some() {
            self.change(number)?.remove_record(group);
        }
        if let Some(new) = new {
            self.insert_record(number, hash, new)?;
        }
        let size = |record: Option<Record<'_>>| record.map_or(0, |record| record.size());
        if size(new) < size(old) {
            while self.merge_bucket(hash)? {}
        }
        Ok(())
    }

    /// Adds a record to its bucket, and splits that as often as it takes.
    fn insert_record(&mut self, mut number: PageNo, hash: u64, record: Record<'_>) -> Result<(), Error> {
        while !self.change(number)?.push_record(record) {
            if !self.split_bucket(hash)? {
                self.change(number)?.set_partial(true);
                return self.replace_overflow(record.body.overflow(), &[]).map(drop);
            }
            (number, _) = self.bucket_of(hash)?;
        }
        Ok(())
    }

    /// Moves the records whose next bit is 1 to a new bucket. Returns false if the directory cannot double for that.
    fn split_bucket(&mut self, hash: u64) -> Result<bool, Error> {
        let (header, (number, bucket)) = (self.header()?, self.bucket_of(hash)?);
        if bucket.local_depth() == header.global_depth() {
            if !header.can_double() {
                return Ok(false);
            }
            self.double_directory()?;
        }
        let (bit, depth) = (1 << bucket.local_depth(), bucket.local_depth() + 1);
        let (low, high): (Vec<_>, _) = bucket.records().partition(|record| hash_of(record.group) as usize & bit == 0);
        let new = self.allocate()?;
        for (number, records) in [(number, low), (new, high)] {
            let half = self.change(number)?;
            half.pack_bucket(depth, records);
            half.set_partial(bucket.is_partial());
        }
        self.lead_to(new, hash as usize | bit, depth)?;
        self.add_to(Counter::Buckets, 1)?;
        if depth >= header.global_depth() {
            self.add_to(Counter::Deepest, 2)?;
        }
        Ok(true)
    }

    /// Undoes the last split of a bucket, and returns whether it has. The result must be half empty, or the next insertions would
    /// split it again.
    fn merge_bucket(&mut self, hash: u64) -> Result<bool, Error> {
        let (header, half) = (self.header()?, (self.page_size() - FIELDS) / 2);
        let slot = header.slot_of(hash);
        let (number, bucket) = self.bucket_at(&header, slot)?;
        let Some(depth) = bucket.local_depth().checked_sub(1).filter(|_| bucket.record_bytes() <= half) else {
            return Ok(false);
        };
        let (other_number, other) = self.bucket_at(&header, slot ^ (1 << depth))?;
        if other.local_depth() != bucket.local_depth() || bucket.record_bytes() + other.record_bytes() > half {
            return Ok(false);
        }
        self.change(number)?.pack_bucket(depth, bucket.records().chain(other.records()));
        self.free(other_number)?;
        self.lead_to(number, slot ^ (1 << depth), bucket.local_depth())?;
        self.add_to(Counter::Buckets, -1)?;
        if bucket.is_partial() || other.is_partial() {
            // Now there is room for the groups that were left out.
            self.begin_fill()?;
        }
        if bucket.local_depth() == header.global_depth() {
            self.add_to(Counter::Deepest, -2)?;
            self.halve_directory()?;
        }
        Ok(true)
    }
}
