//! A plain map of what batches have written since a store was opened. Reads must agree with it.
//!
//! The model never reads the store, so it takes no virtual time and warms no cache. The price: it cannot judge a key that only
//! an earlier process has written.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound::{self, Excluded, Included, Unbounded};

use crate::{Batch, Block, Lent, VERSION_BYTES};
use engine_base::check;

pub(crate) struct Model {
    live: BTreeMap<Vec<u8>, Vec<u8>>,
    /// The keys that were removed at some time. `None` if the store began empty, so that it has no keys but `live`.
    removed: Option<BTreeSet<Vec<u8>>>,
}

impl Model {
    /// The model of a store that opens with this many keys. `None` if step checks are off.
    pub fn if_checking(keys: u64) -> Option<Self> {
        check::is_on().then(|| Self { live: BTreeMap::new(), removed: (keys > 0).then(BTreeSet::new) })
    }

    pub fn apply(&mut self, batch: &Batch) {
        for (key, value) in &batch.operations {
            if let Some(value) = value {
                self.live.insert(key.clone(), value.clone());
                continue;
            }
            self.live.remove(key);
            if let Some(removed) = &mut self.removed {
                removed.insert(key.clone());
            }
        }
    }

    /// The pairs that the store must have.
    pub fn pairs(&self) -> impl Iterator<Item = Lent<'_>> {
        self.live.iter().map(|(key, value)| (key.as_slice(), value.as_slice()))
    }

    /// The store has this many keys.
    pub fn check_count(&self, keys: u64) {
        if self.removed.is_none() {
            assert_eq!(keys, self.live.len() as u64, "the store has other keys than its batches have left");
        }
    }

    /// The store has this key.
    pub fn check_key(&self, key: &[u8]) {
        let may_be_older = self.removed.as_ref().is_some_and(|removed| !removed.contains(key));
        assert!(may_be_older || self.live.contains_key(key), "the store has {key:?}, which was removed or never set");
    }

    /// The store has this value for a key, or none.
    pub fn check_value(&self, key: &[u8], found: Option<&[u8]>) {
        if let Some(written) = self.live.get(key) {
            assert_eq!(found, Some(written.as_slice()), "the store lacks the last value of {key:?}");
        } else if found.is_some() {
            self.check_key(key);
        }
    }

    /// The store has no key between these bounds.
    fn check_gap(&self, from: Bound<&[u8]>, to: Bound<&[u8]>) {
        if let Some((key, _)) = self.live.range::<[u8], _>((from, Unbounded)).next() {
            assert!(!is_within(key, Unbounded, to), "a read from {from:?} to {to:?} has missed {key:?}");
        }
    }

    /// `found` is the first key between the bounds, or with `reverse` the last one.
    pub fn check_first(&self, from: Bound<&[u8]>, to: Bound<&[u8]>, reverse: bool, found: Option<&[u8]>) {
        let Some(key) = found else { return self.check_gap(from, to) };
        assert!(is_within(key, from, to), "a read from {from:?} to {to:?} has returned {key:?}");
        self.check_key(key);
        if reverse {
            self.check_gap(Excluded(key), to);
        } else {
            self.check_gap(from, Excluded(key));
        }
    }

    /// The answer of [`Storage::find`](crate::Storage::find), or of one of its shortcuts.
    pub fn check_find(&self, key: &[u8], reverse: bool, found: Option<&(Block, usize)>) {
        let (from, to) = if reverse { (Unbounded, Included(key)) } else { (Included(key), Unbounded) };
        self.check_first(from, to, reverse, found.map(|(block, position)| block.key(*position)));
        if let Some((block, _)) = found {
            self.check_block(block);
        }
    }

    /// The key that [`Storage::find_version`](crate::Storage::find_version) has found.
    pub fn check_version(&self, key: &[u8], found: Option<&[u8]>) {
        if let Some(found) = found {
            assert!(found <= key, "a search up to {key:?} has returned {found:?}");
            self.check_key(found);
        }
        let stem = &key[..key.len().saturating_sub(VERSION_BYTES)];
        if let Some((last, _)) = self.live.range::<[u8], _>((Included(stem), Included(key))).next_back()
            && last.len() == key.len()
        {
            assert!(found >= Some(last.as_slice()), "a search up to {key:?} has returned {found:?}, not {last:?}");
        }
    }

    /// The answer of [`Storage::copy_last`](crate::Storage::copy_last).
    pub fn check_copies(&self, keys: &crate::Packed, copies: &crate::Copies) {
        for (number, key) in keys.iter().enumerate() {
            if let Some((found, value)) = copies.get(number) {
                self.check_first(Unbounded, Included(key), true, Some(found));
                self.check_value(found, Some(value));
            }
        }
    }

    /// The answer of [`Storage::find_equal`](crate::Storage::find_equal).
    pub fn check_group(&self, prefix: &[u8], block: &Block) {
        let keys = self.live.range::<[u8], _>((Included(prefix), Unbounded)).map(|(key, _)| key);
        for key in keys.take_while(|key| key.starts_with(prefix)) {
            assert!(block.before(key) < block.up_to(key), "the hash index lacks {key:?}");
        }
        self.check_block(block);
    }

    /// The store has these pairs, and none between them.
    pub fn check_block(&self, block: &Block) {
        // A pair costs several searches, and blocks are read far more often than batches are written.
        if !should_check!("a block has neighbouring pairs of its store", 64 * block.len()) {
            return;
        }
        for position in 0..block.len() {
            let key = block.key(position);
            let from = if position == 0 { Included(key) } else { Excluded(block.key(position - 1)) };
            self.check_first(from, Unbounded, false, Some(key));
            if let Some(value) = block.value_in_memory(position) {
                self.check_value(key, Some(value));
            }
        }
    }
}

fn is_within(key: &[u8], from: Bound<&[u8]>, to: Bound<&[u8]>) -> bool {
    std::ops::RangeBounds::<[u8]>::contains(&(from, to), key)
}
