//! Pairs whose values stay in the pages that they were read from. A writer copies a page that is shared like this.

use std::ops::Range;
use std::sync::Arc;

/// Most keys are copied in pieces of this size, which needs no call.
const PIECE: usize = 32;

pub struct SharedPages {
    pages: Vec<Arc<[u8]>>,
    /// The whole keys. A page has only what follows their common prefix.
    keys: Vec<u8>,
    slots: Vec<Slot>,
}

struct Slot {
    key: Range<u32>,
    page: u32,
    value: Range<u32>,
}

/// Appends the first `length` bytes.
#[inline]
fn append(keys: &mut Vec<u8>, bytes: &[u8], length: usize) {
    let end = keys.len() + length;
    match bytes.first_chunk::<PIECE>() {
        Some(piece) if length <= PIECE => keys.extend_from_slice(piece),
        _ => keys.extend_from_slice(&bytes[..length]),
    }
    keys.truncate(end);
}

impl SharedPages {
    pub fn with_capacity(pages: usize, pairs: usize) -> Self {
        let keys = Vec::with_capacity((pairs + 2) * PIECE);
        Self { pages: Vec::with_capacity(pages), keys, slots: Vec::with_capacity(pairs) }
    }

    /// Adds the next pairs. Each is given by where the rest of its key begins in the page, and by the place of its value, which
    /// follows that rest.
    #[inline]
    pub fn push(&mut self, page: Arc<[u8]>, prefix: &[u8], pairs: impl Iterator<Item = (usize, Range<usize>)>) {
        let mut piece = [0; PIECE];
        let padded =
            piece.get_mut(..prefix.len()).map(|start| start.copy_from_slice(prefix)).map_or(prefix, |()| &piece);
        for (rest, value) in pairs {
            let start = self.keys.len() as u32;
            append(&mut self.keys, padded, prefix.len());
            append(&mut self.keys, &page[rest..], value.start - rest);
            let (key, value) = (start..self.keys.len() as u32, value.start as u32..value.end as u32);
            self.slots.push(Slot { key, page: self.pages.len() as u32, value });
        }
        self.pages.push(page);
    }

    #[inline]
    pub fn len(&self) -> usize {
        self.slots.len()
    }

    #[inline]
    fn key_of(&self, slot: &Slot) -> &[u8] {
        &self.keys[slot.key.start as usize..slot.key.end as usize]
    }

    #[inline]
    pub fn key(&self, position: usize) -> &[u8] {
        self.key_of(&self.slots[position])
    }

    #[inline]
    pub fn value(&self, position: usize) -> &[u8] {
        let Slot { page, value, .. } = &self.slots[position];
        &self.pages[*page as usize][value.start as usize..value.end as usize]
    }

    /// The number of keys at the start that pass a test.
    pub fn count(&self, test: impl Fn(&[u8]) -> bool) -> usize {
        self.slots.partition_point(|slot| test(self.key_of(slot)))
    }
}
