//! The way from a group to its pairs: header, directory, bucket, and perhaps overflow pages. Readers and the writer share it.

use super::bucket::Body;
use super::overflow::{self, Overflow};
use super::{entries, hash_of, hashed_group};
use crate::btree::page::{Kind, Page, PageNo, u32_at};
use crate::btree::search::Search;
use crate::{Block, Error};

/// All pairs that begin with a prefix, from the index with this header. `None` if only the tree knows them.
pub(in crate::btree) fn find(pages: &mut impl Search, header: PageNo, prefix: &[u8]) -> Result<Option<Block>, Error> {
    if header == 0 || hashed_group(prefix, pages.page_size()) != Some(prefix) {
        return Ok(None);
    }
    let header = pages.read_hash_page(header, Kind::HashHeader)?;
    let (number, bucket) = pages.bucket_at(&header, header.slot_of(hash_of(prefix)))?;
    let block = match bucket.record(prefix).map(|record| record.body) {
        None if header.is_filled() && !bucket.is_partial() => entries::decode(prefix, &[]),
        None | Some(Body::InTree) => return Ok(None),
        Some(Body::Inline(bytes)) => entries::decode(prefix, bytes),
        Some(Body::Overflow(overflow)) => entries::decode(prefix, &pages.read_overflow(overflow)?),
    };
    block.map(Some).ok_or_else(|| pages.corrupt(number, "a record of the hash index has invalid entries"))
}

pub(super) trait Lookup: Search {
    fn read_hash_page(&mut self, number: PageNo, kind: Kind) -> Result<Page, Error> {
        let page = self.read(number)?;
        let is_sound = match kind {
            Kind::HashHeader => page.is_sound_header(),
            Kind::HashBucket => page.is_sound_bucket(),
            _ => true,
        };
        if page.is(kind) && is_sound {
            Ok(page)
        } else {
            Err(self.corrupt(number, "the hash index leads to a page that is no valid part of it"))
        }
    }

    fn bucket_at(&mut self, header: &Page, slot: usize) -> Result<(PageNo, Page), Error> {
        let (directory, at) = header.place_of_slot(slot);
        let number = u32_at(self.read_hash_page(directory, Kind::HashDirectory)?.bytes(), at);
        let bucket = self.read_hash_page(number, Kind::HashBucket)?;
        if bucket.local_depth() > header.global_depth() {
            return Err(self.corrupt(number, "a bucket is deeper than its directory"));
        }
        Ok((number, bucket))
    }

    fn read_overflow(&mut self, overflow: Overflow) -> Result<Vec<u8>, Error> {
        let mut entries = Vec::new();
        overflow::visit(self, overflow, |_, bytes| entries.extend_from_slice(bytes))?;
        entries.truncate(overflow.len as usize);
        Ok(entries)
    }
}

impl<S: Search> Lookup for S {}
