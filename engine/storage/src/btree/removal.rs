//! How many keys one batch can remove without filling the disk.
//!
//! A batch that changes many pages logs how to undo that, so the log gets each value that the batch removes. On a nearly full
//! disk, it reserves twice as much again for the undo. To remove 200 values of 100 kB at once thus takes 60 MB, which a checkpoint
//! can free only after the batch. The leaves have the lengths of the values, so this estimate reads no value.

use std::ops::Bound::Included;

use super::BTree;
use super::scan::Scan;
use crate::{Error, Storage as _};
use engine_base::disk::Disk;

impl<D: Disk> BTree<D> {
    /// How many of these ascending keys have pairs whose removal takes at most `space` bytes, from the first key on.
    pub(super) fn count_removable(&self, keys: &[Vec<u8>], space: u64) -> Result<usize, Error> {
        let most_bytes = space / self.cost().per_byte;
        let (Some(first), Some(last)) = (keys.first(), keys.last()) else { return Ok(0) };
        if self.status.size <= most_bytes {
            return Ok(keys.len());
        }
        let range = (Included(first.clone()), Included(last.clone()));
        let mut bytes = 0;
        for pair in Scan::new(self, range, |store, cell, access| Ok((store.key(cell, access)?, cell.value_len()))) {
            let (key, value_len) = pair?;
            let Ok(position) = keys.binary_search(&key) else { continue };
            bytes += (key.len() + value_len) as u64;
            if bytes > most_bytes {
                return Ok(position);
            }
        }
        Ok(keys.len())
    }
}
