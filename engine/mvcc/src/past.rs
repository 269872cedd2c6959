//! What a transaction saw before its latest writes, for statements that write while they read.
//!
//! The transaction's undo log holds what each write replaced. For each key that was written since the savepoint, a
//! [`Past`] keeps the first such entry. Each use adds only the entries since the last one, so the total cost is that of
//! the writes.

use std::borrow::Cow;
use std::cell::RefMut;
use std::collections::{BTreeMap, btree_map};
use std::sync::atomic::AtomicBool;

use super::checks::reading::ReadCheck;
use super::reader::Reader;
use super::view::Merge;
use super::{Change, Claims, Error, Isolation, Read, RowNumber, Savepoint, Scan, Transaction, Txn};
use engine_storage::{KeyRange, LsmUse, Report, Storage, is_empty_range};

/// The state of a transaction's writes at a savepoint. While it is in use, the transaction must not roll back beyond
/// the savepoint.
#[derive(Debug)]
pub struct Past {
    /// The number of writes at the savepoint.
    pub(super) savepoint: usize,
    /// The numbers of writes that had spilled, and of all writes, when `hidden` was brought up to date.
    spilled: usize,
    known: usize,
    /// The keys written since the savepoint, unless those writes have spilled.
    hidden: BTreeMap<Vec<u8>, Hidden>,
}

/// The first write to a key since the savepoint.
#[derive(Debug)]
struct Hidden {
    number: usize,
    /// The transaction's earlier write to the key, if there was one.
    before: Option<Change>,
}

impl Past {
    pub fn at(Savepoint(known, _): Savepoint) -> Self {
        Self { savepoint: known, spilled: 0, known, hidden: BTreeMap::new() }
    }

    fn catch_up(&mut self, txn: &Txn) {
        if self.spilled != txn.spilled_count() {
            // Spilled writes have sequence numbers, which tell the later ones from the earlier ones.
            self.spilled = txn.spilled_count();
            self.hidden.clear();
        }
        let first = self.known.max(self.spilled);
        for ((key, before), number) in txn.undo()[first - self.spilled..].iter().zip(first..) {
            // The first entry since the savepoint holds what the key was at the savepoint.
            if let btree_map::Entry::Vacant(entry) = self.hidden.entry(key.clone()) {
                entry.insert(Hidden { number, before: before.clone() });
            }
        }
        self.known = txn.savepoint().0;
    }
}

/// A read-only view of a transaction at an earlier point: the store's snapshot, with the writes up to then on top.
pub(super) struct PastView<'a, S: Storage> {
    reader: Reader<'a, S>,
    txn: &'a Txn,
    past: &'a Past,
}

impl<'a, S: Storage> PastView<'a, S> {
    pub fn new(reader: Reader<'a, S>, txn: &'a Txn, past: &'a mut Past) -> Self {
        past.catch_up(txn);
        Self { reader, txn, past }
    }

    #[inline]
    fn read_check(&self) -> Option<ReadCheck<'_>> {
        ReadCheck::begin(self, &self.reader, self.txn, self.past.savepoint)
    }
}

impl<S: Storage> Transaction for PastView<'_, S> {
    fn get(&self, key: &[u8], read: Read) -> Result<Option<Vec<u8>>, Error> {
        Ok(self.read(key, read)?.map(Cow::into_owned))
    }

    #[inline(never)]
    fn read(&self, key: &[u8], read: Read) -> Result<Option<Cow<'_, [u8]>>, Error> {
        if let Some(check) = self.read_check() {
            return check.read(key, read);
        }
        let own = match self.past.hidden.get(key) {
            Some(hidden) => hidden.before.as_ref(),
            None => self.txn.own(key),
        };
        if let Some(value) = own {
            return Ok(value.as_deref().map(Cow::Borrowed));
        }
        if let Some(value) = self.reader.spilled(self.txn, key, self.past.savepoint)? {
            return Ok(value.map(Cow::Owned));
        }
        self.txn.record_key(key, read);
        self.reader.get(key)
    }

    #[inline(never)]
    fn scan(&self, range: KeyRange, read: Read) -> Result<Scan<'_>, Error> {
        if let Some(check) = self.read_check() {
            return check.scan(&range, read);
        }
        self.txn.record_range(&range, read);
        if is_empty_range(&range) {
            return self.reader.scan(&range);
        }
        // Own writes as of the savepoint: those to keys that were not written since, and the earlier writes to the
        // others.
        let hidden = &self.past.hidden;
        let bounds = (range.0.as_ref(), range.1.as_ref());
        let before = hidden.range::<Vec<u8>, _>(bounds).filter_map(|(key, first)| Some((key, first.before.as_ref()?)));
        let mut own: Vec<_> = self.txn.own_in(&range).filter(|(key, _)| !hidden.contains_key(*key)).collect();
        own.extend(before);
        own.sort_unstable_by_key(|(key, _)| *key);
        let stored = self.reader.scan_with_spilled(self.txn, &range, self.past.savepoint)?;
        Ok(Box::new(Merge::new(stored, own.into_iter().map(|(key, change)| Ok((key.clone(), change.clone()))))))
    }

    fn claims(&self) -> Option<RefMut<'_, Claims>> {
        self.txn.claims()
    }

    fn present(&self) -> Option<&dyn super::Present> {
        if self.txn.is_in_the_past() { Some(&self.reader) } else { None }
    }

    fn newer_schema(&self) -> Option<&dyn super::Present> {
        self.reader.newer_schema(self.txn)
    }

    fn snapshot_position(&self) -> Option<crate::Version> {
        Some(self.txn.snapshot())
    }

    fn modes(&self) -> (Isolation, bool) {
        (self.txn.isolation(), self.txn.is_read_only())
    }

    fn set(&mut self, _: Vec<u8>, _: Vec<u8>) -> Result<(), Error> {
        Err(Error::ReadOnly)
    }

    fn delete(&mut self, _: Vec<u8>) -> Result<(), Error> {
        Err(Error::ReadOnly)
    }

    fn savepoint(&self) -> Savepoint {
        self.txn.savepoint()
    }

    fn rollback_to(&mut self, savepoint: Savepoint) {
        assert!(savepoint == self.txn.savepoint(), "the past has no writes to undo");
    }

    fn collected(&self) -> usize {
        self.txn.collected()
    }

    fn pause(&self) {
        self.reader.pause();
    }

    fn meta(&self, key: &[u8]) -> Result<Option<Vec<u8>>, Error> {
        self.reader.with(|store| store.get_meta(key))
    }

    fn storage(&self) -> Result<Report, Error> {
        Ok(self.reader.with(|store| Report::of(store.storage()))?)
    }

    fn lsm_use(&self) -> Option<LsmUse> {
        self.reader.with(|store| store.storage().lsm_use())
    }

    fn occupancy(&self) -> Option<&dyn super::Occupancy> {
        Some(&self.reader)
    }

    fn cancelled(&self) -> Option<&AtomicBool> {
        self.reader.cancelled()
    }

    fn past<'a>(&'a self, _: &'a mut Past) -> Box<dyn Transaction + 'a> {
        Box::new(Self { reader: self.reader, txn: self.txn, past: self.past })
    }

    #[inline(never)]
    fn first_hidden_write(&self, key: &[u8]) -> Result<Option<usize>, Error> {
        let since = self.past.savepoint;
        if let Some(spilled) = self.txn.spilled().filter(|spilled| spilled.count > since)
            && let Some(sequence) = self.reader.with(|store| spilled.first_after(store.storage(), key, since))?
        {
            return Ok(Some(sequence - 1));
        }
        Ok(self.past.hidden.get(key).map(|hidden| hidden.number))
    }

    fn fresh_row(&mut self) -> RowNumber {
        unreachable!("no row is inserted into the past")
    }
}
