//! An extendible hash index, which finds all pairs of a [group](crate::groups) with one read of a page.
//!
//! The last bits of a group's hash select a slot of the directory, which leads to a bucket. The *global depth* says how many bits.
//! A bucket has a *local depth*: the number of last bits that all its hashes share. So several slots can lead to one bucket.
//!
//! ```text
//! header            directory       buckets                 overflow pages
//! global depth 2 -> 00 ---------->  depth 2: ..00
//!                   01 -----+---->  depth 1: ...1 red ----> [ ] -> [ ]
//!                   10 -----|---->  depth 2: ..10
//!                   11 -----'
//! ```
//!
//! When the bucket `...1` is full, it splits into `..01` and `..11`, and only the slot 11 changes. When `..00` is full, no bit is
//! left to tell its halves apart. So the directory first doubles, to 8 slots of which the new ones copy the old ones. Removals
//! undo both: two halves merge when they are small, and the directory halves when no bucket needs its last bit. No step moves
//! more than the records of one bucket (Fagin et al., "Extendible Hashing", TODS 1979).
//!
//! The tree stays the truth. A batch changes the tree first. In the same transaction, it then copies each group that it has
//! touched from the tree into its record. So a record is always whole and up to date, however the tree was changed. Where the index
//! has no answer, the tree has one:
//!
//! | the index has no answer for | because |
//! | --- | --- |
//! | a group with very many or long pairs | each write would copy them all; its record only says that it exists |
//! | a group that is longer than an eighth of a page | a bucket has to hold several records |
//! | a missing group, while the index is being [filled](fill) | the keys may be older than the index |
//! | a missing group in a *partial* bucket | the bucket was full when the directory had its greatest size |
//!
//! A store has one such index for all groups. The first batch that writes a group creates it.

mod bucket;
mod check;
mod directory;
mod entries;
mod fill;
mod lookup;
mod moving;
mod overflow;
mod table;

pub use self::check::HashUse;
pub(super) use self::lookup::find;

use super::bulk::Operation;
use super::node::stored;
use super::pages::Pages;
use crate::{Batch, Error, groups};
use engine_base::disk::Disk;

/// Stored indexes depend on this function.
fn hash_of(group: &[u8]) -> u64 {
    xxhash_rust::xxh3::xxh3_64(group)
}

/// The group of a key, unless it is too long. The part of the key that a cell stores is enough to tell.
fn hashed_group(key: &[u8], page_size: usize) -> Option<&[u8]> {
    groups::group_of(key).filter(|group| group.len() <= stored(page_size))
}

impl<D: Disk> Pages<D> {
    /// Whether a batch writes the first group. The store's format has to rise before it runs.
    pub fn begins_hash(&self, batch: &Batch) -> bool {
        let sets_group = |(key, value): &Operation| value.is_some() && hashed_group(key, self.page_size()).is_some();
        self.hash_header == 0 && batch.operations.iter().any(sets_group)
    }

    /// Brings the index up to date with operations that the tree has got. They are in the order of their keys.
    pub fn update_hash(&mut self, operations: &[&Operation]) -> Result<(), Error> {
        let mut last = None;
        for (key, value) in operations {
            let Some(group) = hashed_group(key, self.page_size()) else { continue };
            if self.hash_header == 0 && value.is_some() {
                self.create_hash()?;
            }
            if self.hash_header != 0 && last.replace(group) != Some(group) {
                self.copy_group(group)?;
            }
        }
        Ok(())
    }
}
