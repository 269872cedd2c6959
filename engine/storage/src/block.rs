//! Pairs that a reader owns. It needs no lock for them, and no later batch changes them.

mod shared;

use std::borrow::Cow;
use std::sync::Arc;

pub(super) use self::shared::SharedPages;
use super::memory::Leaf;
use super::{Error, Storage};

/// Neighbouring pairs, as a store held them when it was asked.
#[derive(Clone)]
pub struct Block(Pairs);

#[derive(Clone)]
enum Pairs {
    /// With what reads the values, if the leaf has only their places.
    Leaf(Arc<Leaf>, Option<Arc<dyn Values>>),
    Pages(Arc<SharedPages>),
}

/// Reads values outside of a store's memory.
pub(super) trait Values {
    /// The value at a place, in the form that the leaf has it.
    fn read_at(&self, place: &[u8]) -> Result<Vec<u8>, Error>;
}

impl Block {
    pub(super) fn new(leaf: &Arc<Leaf>, values: Option<Arc<dyn Values>>) -> Self {
        Self(Pairs::Leaf(Arc::clone(leaf), values))
    }

    pub(super) fn of_pages(pages: SharedPages) -> Self {
        Self(Pairs::Pages(Arc::new(pages)))
    }

    /// A block of one pair.
    pub(super) fn of(key: &[u8], value: &[u8]) -> Self {
        Self::of_sorted([[key, &[], value]].into_iter(), key.len() + value.len())
    }

    /// See [`Leaf::of_sorted`].
    pub(super) fn of_sorted<'a>(pairs: impl ExactSizeIterator<Item = [&'a [u8]; 3]>, capacity: usize) -> Self {
        Self(Pairs::Leaf(Arc::new(Leaf::of_sorted(pairs, capacity)), None))
    }

    #[inline]
    pub fn len(&self) -> usize {
        match &self.0 {
            Pairs::Leaf(leaf, _) => leaf.len(),
            Pairs::Pages(pages) => pages.len(),
        }
    }

    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// A number that `derive` finds in the keys. The store keeps it until it changes them, so that others need not look
    /// at each key again. All callers must derive the same.
    #[inline]
    pub fn noted(&self, derive: impl FnOnce(&Self) -> u64) -> u64 {
        match &self.0 {
            Pairs::Leaf(leaf, _) => leaf.noted(|| derive(self)),
            Pairs::Pages(_) => derive(self),
        }
    }

    /// The key at a position.
    ///
    /// # Panics
    /// If there is none.
    #[inline]
    pub fn key(&self, position: usize) -> &[u8] {
        match &self.0 {
            Pairs::Leaf(leaf, _) => leaf.pair(position).0,
            Pairs::Pages(pages) => pages.key(position),
        }
    }

    /// The value at a position. Reads it from the disk if the store keeps only keys in memory.
    ///
    /// # Panics
    /// If there is none.
    #[expect(clippy::inline_always, reason = "a call takes as long as the work")]
    #[inline(always)]
    pub fn value(&self, position: usize) -> Result<Cow<'_, [u8]>, Error> {
        match &self.0 {
            Pairs::Leaf(leaf, None) => Ok(Cow::Borrowed(leaf.pair(position).1)),
            Pairs::Leaf(leaf, Some(values)) => values.read_at(leaf.pair(position).1).map(Cow::Owned),
            Pairs::Pages(pages) => Ok(Cow::Borrowed(pages.value(position))),
        }
    }

    /// Like [`Block::value`], but `None` instead of a read of the disk.
    pub(crate) fn value_in_memory(&self, position: usize) -> Option<&[u8]> {
        match &self.0 {
            Pairs::Leaf(leaf, values) => values.is_none().then(|| leaf.pair(position).1),
            Pairs::Pages(pages) => Some(pages.value(position)),
        }
    }

    /// The number of keys less than `key`.
    pub fn before(&self, key: &[u8]) -> usize {
        match &self.0 {
            Pairs::Leaf(leaf, _) => leaf.before(key),
            Pairs::Pages(pages) => pages.count(|own| own < key),
        }
    }

    /// The number of keys less than or equal to `key`.
    pub fn up_to(&self, key: &[u8]) -> usize {
        match &self.0 {
            Pairs::Leaf(leaf, _) => leaf.up_to(key),
            Pairs::Pages(pages) => pages.count(|own| own <= key),
        }
    }
}

/// [`Storage::key_after`], for a store that has its keys in memory.
pub(super) fn key_after(store: &impl Storage, key: &[u8], bytes: usize) -> Result<Option<Vec<u8>>, Error> {
    let status = store.status();
    let mut pairs = bytes / (status.size / status.keys.max(1)).max(1) as usize;
    let mut from = key.to_vec();
    while let Some((block, position)) = store.find(&from, false)? {
        if position + pairs < block.len() {
            return Ok(Some(block.key(position + pairs).to_vec()));
        }
        pairs -= block.len() - position;
        from = [block.key(block.len() - 1), &[0]].concat();
    }
    Ok(None)
}
