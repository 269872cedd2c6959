//! Reads and divides ranges of keys, many leaves at a time.
//!
//! A scan that takes one leaf after the other pays a search from the root and a system call for a few dozen pairs. The
//! lowest branch lists the next leaves, so a long scan takes them together, and reads neighbours in the file with one call.
//!
//! ```text
//! branch   ... | 71 | 72 | 73 | 90 | 74 | ...      in the pool: 73      reads: 71 to 72, 74, 90
//! ```

use std::ops::Range;

use super::page::{Page, PageNo};
use super::reader::Reader;
use super::search::{Cut, Search};
use crate::block::SharedPages;
use crate::{Block, Error};
use engine_base::disk::Disk;

knob! {
    /// The most bytes of leaves that a scan takes at once. They should stay in the processor's cache.
    pub(super) MAX_BYTES = "btree.scan_bytes", 256 << 10, at least 0
}

/// A child of a branch.
struct Child {
    branch: Page,
    position: usize,
}

/// The leaf for a key, and the child with the first keys behind the branch of that leaf. `None` if the root is a leaf.
fn descend(pages: &mut impl Search, key: &[u8]) -> Result<Option<(Child, Option<Child>)>, Error> {
    let (mut branch, mut behind) = (pages.root()?, None);
    while branch.level() > 0 {
        let position = pages.count_before(&branch, Cut::After(key))? - 1;
        if branch.level() == 1 {
            return Ok(Some((Child { branch, position }, behind)));
        }
        let child = pages.child(&branch, position)?;
        if position + 1 < branch.count() {
            behind = Some(Child { branch, position: position + 1 });
        }
        branch = child;
    }
    Ok(None)
}

/// The first key of the leaf that comes `leaves` after the one for `key`.
pub(super) fn key_after(pages: &mut impl Search, key: &[u8], mut leaves: usize) -> Result<Option<Vec<u8>>, Error> {
    let mut key = key.to_vec();
    while let Some((Child { branch, position }, behind)) = descend(pages, &key)? {
        if position + leaves < branch.count() {
            let leaf = pages.child(&branch, position + leaves)?;
            return pages.key(&leaf.cell(0)).map(Some);
        }
        leaves -= branch.count() - position;
        let Some(behind) = behind else { break };
        key = pages.key(&behind.branch.cell(behind.position))?;
    }
    Ok(None)
}

/// Up to `count` leaves that follow the one for `key` in its branch, as far as they can have keys up to `last`.
pub(super) fn leaves_after<D: Disk>(
    reader: &mut Reader<'_, D>,
    (key, last): (&[u8], &[u8]),
    count: usize,
) -> Result<Vec<Page>, Error> {
    let Some((Child { branch, position }, _)) = descend(reader, key)? else { return Ok(Vec::new()) };
    let positions = position + 1..reader.count_before(&branch, Cut::After(last))?.min(position + 1 + count);
    let numbers: Vec<PageNo> = positions.map(|position| branch.cell(position).child()).collect();
    let leaves = reader.read_all(&numbers)?;
    numbers.into_iter().zip(leaves).map(|(number, leaf)| reader.as_child(&branch, number, leaf)).collect()
}

/// Where a block ends in a leaf. One or two pairs behind `last` come along, and tell the caller that its range has ended.
pub(super) fn end_in(leaf: &Page, last: &[u8]) -> usize {
    leaf.count().min(leaf.locate(last).0 + 2)
}

/// Some pairs of `leaf` and those of the leaves that follow, up to the first long pair.
pub(super) fn block(leaf: &Page, first: Range<usize>, following: &[Page], last: &[u8]) -> Block {
    let pairs = first.len() + following.iter().map(Page::count).sum::<usize>();
    let mut pages = SharedPages::with_capacity(1 + following.len(), pairs);
    for (leaf, positions) in
        [(leaf, first)].into_iter().chain(following.iter().map(|leaf| (leaf, 0..end_in(leaf, last))))
    {
        if !following.is_empty() {
            // One byte of each cache line, in a loop so tight that the processor fetches many lines at once.
            std::hint::black_box(leaf.bytes().as_chunks::<64>().0.iter().fold(0, |all, line| all | line[0]));
        }
        let with_all = pages.len() + leaf.count() - positions.start;
        pages.push(leaf.shared(), leaf.prefix(), positions.map_while(|position| leaf.whole_pair(position)));
        if pages.len() < with_all {
            break;
        }
    }
    Block::of_pages(pages)
}
