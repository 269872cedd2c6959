//! The pairs of a group as its record has them: in the order of their keys, and without the group.
//!
//! ```text
//! entry    length of the rest of the key u16 | length of the value u16 | rest of the key | value
//! ```

use crate::btree::page::u16_at;
use crate::btree::pages::Pages;
use crate::btree::search::{Cut, Search as _};
use crate::{Block, Error};
use engine_base::disk::Disk;

/// The bytes of an entry before its key.
const HEAD: usize = 4;

/// The most bytes of the entries of one record.
pub(super) fn max_bytes(page_size: usize) -> usize {
    (4 * page_size).min(usize::from(u16::MAX))
}

/// The pairs of a group. `None` if the entries are invalid.
pub(super) fn decode(group: &[u8], mut entries: &[u8]) -> Option<Block> {
    let (mut pairs, len) = (Vec::new(), entries.len());
    while !entries.is_empty() {
        let head = entries.split_off(..HEAD)?;
        let rest = entries.split_off(..usize::from(u16_at(head, 0)))?;
        pairs.push([group, rest, entries.split_off(..usize::from(u16_at(head, 2)))?]);
    }
    let capacity = len + pairs.len() * group.len();
    pairs.is_sorted_by(|a, b| a[1] < b[1]).then(|| Block::of_sorted(pairs.into_iter(), capacity))
}

impl<D: Disk> Pages<D> {
    /// Reads the entries of a group from the tree. `None` if they are more than `max_pairs`, or too long for a record.
    pub(super) fn entries_in_tree(&mut self, group: &[u8], max_pairs: usize) -> Result<Option<Vec<u8>>, Error> {
        let (mut entries, mut pairs, mut key) = (Vec::new(), 0, Vec::new());
        let mut found = self.seek(Cut::Before(group), false)?;
        while let Some((leaf, first)) = found {
            for cell in (first..leaf.count()).map(|position| leaf.cell(position)) {
                key = self.key(&cell)?;
                let Some(rest) = key.strip_prefix(group) else { return Ok(Some(entries)) };
                pairs += 1;
                let len = entries.len() + HEAD + rest.len() + cell.value_len();
                if pairs > max_pairs || len > max_bytes(self.page_size()) {
                    return Ok(None);
                }
                let value = self.value(&cell)?;
                entries.extend_from_slice(&(rest.len() as u16).to_be_bytes());
                entries.extend_from_slice(&(value.len() as u16).to_be_bytes());
                entries.extend_from_slice(rest);
                entries.extend_from_slice(&value);
            }
            found = self.seek(Cut::After(&key), false)?;
        }
        Ok(Some(entries))
    }
}
