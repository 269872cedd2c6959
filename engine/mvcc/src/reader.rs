//! Reads a store at a snapshot, while others may change it.
//!
//! A reader asks the store for a block of neighbouring versions, which it then owns, and continues with the next one from a
//! key. It holds no lock in between. Others may commit meanwhile, split what was one block, or collect garbage. None of
//! this changes what the snapshot sees, as long as the snapshot is above the watermark. The store checks that for each
//! block.

use std::borrow::Cow;
use std::ops::{Bound, ControlFlow};
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use super::cursor::Visible;
use super::layout::{self, VersionKey, VersionRef};
use super::scan::SnapshotScan;
use super::spill::SpilledScan;
use super::stages::Parts;
use super::view::Merge;
use super::{Change, Cursor, Error, Scan, Store, TakePair, Txn, Version};
use engine_base::latch::Latch;
use engine_storage::{self as storage, Block, KeyRange, Packed, Storage};

/// A store at a snapshot.
pub(super) struct Reader<'a, S: Storage> {
    store: Source<'a, S>,
    pub at: Version,
    /// What is called before each block, and the flag that cancels the statement.
    interrupts: Option<(&'a dyn Fn(), &'a AtomicBool)>,
}

enum Source<'a, S: Storage> {
    /// Nobody changes the store meanwhile.
    Still(&'a Store<S>),
    Shared(&'a Latch<Store<S>>),
}

impl<S: Storage> Clone for Source<'_, S> {
    fn clone(&self) -> Self {
        *self
    }
}

impl<S: Storage> Copy for Source<'_, S> {}

impl<S: Storage> Clone for Reader<'_, S> {
    fn clone(&self) -> Self {
        *self
    }
}

impl<S: Storage> Copy for Reader<'_, S> {}

impl<'a, S: Storage> Reader<'a, S> {
    pub fn new(store: &'a Store<S>, at: Version) -> Self {
        Self { store: Source::Still(store), at, interrupts: None }
    }

    pub fn shared(store: &'a Latch<Store<S>>, at: Version) -> Self {
        Self { store: Source::Shared(store), at, interrupts: None }
    }

    pub fn interrupted(self, pause: &'a dyn Fn(), cancelled: &'a AtomicBool) -> Self {
        Self { interrupts: Some((pause, cancelled)), ..self }
    }

    /// The latch of the store, if others may use it.
    pub fn latch(self) -> Option<&'a Latch<Store<S>>> {
        if let Source::Shared(store) = self.store { Some(store) } else { None }
    }

    pub fn cancelled(self) -> Option<&'a AtomicBool> {
        self.interrupts.map(|(_, cancelled)| cancelled)
    }

    pub fn pause(self) {
        if let Some((pause, _)) = self.interrupts {
            pause();
        }
    }

    /// Uses the store for a moment.
    pub fn with<T>(self, work: impl FnOnce(&Store<S>) -> T) -> T {
        match self.store {
            Source::Still(store) => work(store),
            Source::Shared(store) => work(&store.read()),
        }
    }

    /// See [`Storage::find_range_back`].
    pub fn find_range_back(self, first: &[u8], last: &[u8]) -> Result<Option<(Block, usize)>, Error> {
        self.look(|store| Ok(store.storage().find_range_back(first, last)?))
    }

    /// See [`Storage::find_range`].
    pub fn find_range(self, first: &[u8], last: &[u8], pairs: usize) -> Result<Option<(Block, usize)>, Error> {
        self.look(|store| Ok(store.storage().find_range(first, last, pairs)?))
    }

    /// Finds all versions whose storage keys have a prefix, as [`Storage::find_equal`] does.
    pub fn find_equal(self, prefix: &[u8]) -> Result<Option<Block>, Error> {
        self.look(|store| Ok(store.storage().find_equal(prefix)?))
    }

    fn look<T>(self, look: impl FnOnce(&Store<S>) -> Result<T, Error>) -> Result<T, Error> {
        self.pause();
        self.with(|store| {
            store.check_readable(self.at)?;
            look(store)
        })
    }

    /// Finds the version of a key that the snapshot sees.
    pub fn visible(self, key: &VersionKey) -> Result<Option<(Block, usize)>, Error> {
        let found = self.look(|store| {
            let below = store.below_hidden(key, self.at)?;
            Ok(store.storage().find_version(below.as_ref().unwrap_or(key).as_bytes())?)
        });
        let Some((block, position)) = found? else { return Ok(None) };
        let found = block.key(position);
        let is_there = key.is_of_same_key(found) && !VersionRef::parse(found)?.is_tombstone();
        Ok(is_there.then_some((block, position)))
    }

    /// The store, if values can be borrowed from it. In one on a disk, that would search for the version and again for its value.
    fn lender(self) -> Option<&'a Store<S>> {
        match self.store {
            Source::Still(store) if store.storage().is_volatile() => Some(store),
            _ => None,
        }
    }

    /// Reads a key. Borrows a value that is in memory, if nobody can change it meanwhile.
    pub fn get(self, key: &[u8]) -> Result<Option<Cow<'a, [u8]>>, Error> {
        if let Some(store) = self.lender() {
            return store.snapshot_read(key, self.at);
        }
        let mut value = Vec::new();
        Ok(self.get_to(&mut value, key)?.then_some(Cow::Owned(value)))
    }

    /// Replaces `value` with the value of a key. Returns false if the key is not there.
    pub fn get_to(self, value: &mut Vec<u8>, key: &[u8]) -> Result<bool, Error> {
        if let Some(store) = self.lender() {
            let found = store.snapshot_read(key, self.at)?;
            value.clear();
            value.extend_from_slice(found.as_deref().unwrap_or_default());
            return Ok(found.is_some());
        }
        // The value's memory holds the storage key first, so that a lookup allocates nothing.
        let key = VersionKey::new_in(std::mem::take(value), key, self.at, false);
        let found = self.visible(&key)?;
        *value = key.into_bytes();
        value.clear();
        if let Some((block, position)) = &found {
            value.extend_from_slice(&block.value(*position)?);
        }
        Ok(found.is_some())
    }

    /// Reads many keys, in their order. Those that the store has in memory take one lock together, unless the store has parts of
    /// commits that the snapshot does not see.
    pub fn get_all(self, keys: &Packed, take: TakePair<'_>) -> Result<(), Error> {
        let mut wanted = Packed::with_capacity(keys.len());
        keys.iter().for_each(|key| wanted.push_with(|bytes| layout::version_into(bytes, key, self.at)));
        let is_value = |number: usize, found: &[u8]| layout::is_value_for(found, wanted.get(number));
        let rest = self.look(|store| {
            if store.hidden_parts(self.at).is_some() {
                return Ok(ControlFlow::Continue(None));
            }
            let Some(found) = store.storage().lend_last(&wanted) else {
                return Ok(ControlFlow::Continue(store.storage().copy_last(&wanted)));
            };
            for (number, (key, found)) in keys.iter().zip(found).enumerate() {
                if let Some((_, value)) = found.filter(|(found, _)| is_value(number, found)) {
                    take(number, (key, value));
                }
            }
            Ok(ControlFlow::Break(()))
        })?;
        let ControlFlow::Continue(copies) = rest else { return Ok(()) };
        let mut buffer = Vec::new();
        for (number, key) in keys.iter().enumerate() {
            let value = match copies.as_ref().and_then(|copies| copies.get(number)) {
                Some((found, value)) => is_value(number, found).then_some(value),
                None => self.get_to(&mut buffer, key)?.then_some(&buffer[..]),
            };
            if let Some(value) = value {
                take(number, (key, value));
            }
        }
        Ok(())
    }

    /// A transaction's last spilled write to a key, up to a savepoint.
    #[inline]
    pub fn spilled(self, txn: &Txn, key: &[u8], up_to: usize) -> Result<Option<Change>, Error> {
        let Some(spilled) = txn.spilled() else { return Ok(None) };
        self.with(|store| spilled.get(store.storage(), key, up_to))
    }

    /// The first key behind this one that has any version, or that the transaction has used.
    pub fn next_key(self, txn: &Txn, key: &[u8]) -> Result<Option<Vec<u8>>, Error> {
        let behind = (Bound::Excluded(key.to_vec()), Bound::Unbounded);
        self.look(|store| {
            let mut stored = None;
            if let Some(entry) = store.storage().entries(layout::versions_in(&behind)).next() {
                VersionRef::parse(&entry?.key)?.user_key_into(stored.insert(Vec::new()))?;
            }
            let spilled = txn.spilled().map_or(Ok(None), |spilled| spilled.first_key(store.storage(), &behind))?;
            let own = txn.own_in(&behind).next().map(|(key, _)| key.clone());
            Ok([stored, spilled, own].into_iter().flatten().min())
        })
    }

    /// Like [`Reader::scan`], with a transaction's spilled writes up to a savepoint on top.
    pub fn scan_with_spilled(self, txn: &'a Txn, range: &KeyRange, up_to: usize) -> Result<Scan<'a>, Error> {
        let stored = self.scan(range)?;
        let Some(spilled) = txn.spilled() else { return Ok(stored) };
        Ok(Box::new(Merge::new(stored, SpilledScan::new(self, spilled, range, up_to))))
    }

    /// Reads a range in one direction.
    pub fn cursor(self, range: &KeyRange, reverse: bool) -> Result<Box<dyn Cursor + 'a>, Error> {
        Ok(Box::new(Visible::new(self, self.hidden_parts()?, range, reverse)))
    }

    /// Reads a range in both directions.
    pub fn scan(self, range: &KeyRange) -> Result<Scan<'a>, Error> {
        Ok(Box::new(SnapshotScan::new(self, self.hidden_parts()?, range)))
    }

    /// See [`super::Transaction::newer_schema`].
    pub fn newer_schema(&self, txn: &Txn) -> Option<&dyn super::Present> {
        (!txn.moves() && self.with(Store::last_schema_change) > self.at).then_some(self)
    }

    /// See [`Store::hidden_parts`]. Fails if the snapshot cannot be read.
    fn hidden_parts(self) -> Result<Option<Arc<Parts>>, Error> {
        self.with(|store| store.check_readable(self.at).map(|()| store.hidden_parts(self.at).cloned()))
    }
}

impl<S: Storage> super::Present for Reader<'_, S> {
    fn pairs(&self, range: &KeyRange) -> Result<Vec<storage::Pair>, Error> {
        self.with(|store| Reader::new(store, store.applied()).scan(range)?.collect())
    }

    fn changes(&self, range: &KeyRange) -> Result<super::Changes, Error> {
        let mut changes = super::Changes::new();
        for (time, pairs) in [self.scan(range)?.collect::<Result<_, _>>()?, self.pairs(range)?].into_iter().enumerate()
        {
            for (key, value) in pairs {
                changes.entry(key).or_default()[time] = Some(value);
            }
        }
        changes.retain(|_, [then, now]| then != now);
        Ok(changes)
    }
}
