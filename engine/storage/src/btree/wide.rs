//! Blocks of pairs whose values are in the heap, or compressed.
//!
//! A block must stay as it is, so its values are read at once. That is wasted if the caller needs few of them. So such a block
//! only extends in the direction of the scan, and ends after a few pages of the heap.

use super::node::Cell;
use super::page::Page;
use super::search::Search;
use crate::{Block, Error};

knob! {
    /// A block ends when it has turned to so many pages of the heap, or when its values would fill so many.
    BLOCK_PAGES = "btree.block_pages", 16, at least 1
}

/// The positions of a leaf in the order of a scan, up to the first pair with a chain.
fn ahead(leaf: &Page, position: usize, reverse: bool) -> impl Iterator<Item = usize> {
    let count = if reverse { position + 1 } else { leaf.count() - position };
    let positions = (0..count).map(move |step| if reverse { position - step } else { position + step });
    positions.take_while(|&position| !leaf.has_spill(position))
}

/// Whether a scan from this pair on would end at an indirect cell that [`block`] can pass.
pub(super) fn is_ahead(leaf: &Page, position: usize, reverse: bool) -> bool {
    ahead(leaf, position, reverse).any(|position| !leaf.is_whole(position))
}

/// Reads a pair without a chain, and the next ones. Returns its position in the block.
pub(super) fn block(
    pages: &mut impl Search,
    leaf: &Page,
    position: usize,
    reverse: bool,
) -> Result<(Block, usize), Error> {
    let mut pairs: Vec<(Cell<'_>, Vec<u8>)> = Vec::new();
    let (mut bytes, mut turns, mut last_page) = (0, 0, None);
    for cell in ahead(leaf, position, reverse).map(|position| leaf.cell(position)) {
        if let Some(id) = cell.record() {
            turns += usize::from(last_page.replace(id.page) != Some(id.page));
        }
        let with_it = bytes + cell.prefix.len() + cell.suffix.len() + cell.value_len();
        let is_full = turns > BLOCK_PAGES.get() || with_it > BLOCK_PAGES.get() * leaf.size();
        if is_full && !pairs.is_empty() {
            break;
        }
        bytes = with_it;
        pairs.push((cell, pages.value(&cell)?));
    }
    pages.release();
    if reverse {
        pairs.reverse();
    }
    let block = Block::of_sorted(pairs.iter().map(|(cell, value)| [cell.prefix, cell.suffix, value]), bytes);
    Ok((block, if reverse { pairs.len() - 1 } else { 0 }))
}
