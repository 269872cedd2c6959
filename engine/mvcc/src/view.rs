//! A transaction over a store, as the SQL layer uses it.

use std::borrow::Cow;
use std::cell::{RefCell, RefMut};
use std::sync::atomic::AtomicBool;

use super::checks::reading::ReadCheck;
use super::cursor::Pairs;
use super::gap::Gap;
use super::parallel::{Parallel, StoreWorkers, Team};
use super::past::{Past, PastView};
use super::reader::Reader;
use super::store::Spilling;
use super::{
    Change, Claims, Cursor, Error, Head, Isolation, Read, RowNumber, Savepoint, Scan, Snapshot, Store, TakePair,
    Transaction, Txn, read_each, space,
};
use engine_base::latch::Latch;
use engine_storage::encoding::keycode::prefix_range;
use engine_storage::{KeyRange, Packed, Pair, Report, Storage, is_empty_range};

/// A store at the transaction's snapshot, with the transaction's own writes on top.
pub struct View<'a, S: Storage> {
    reader: Reader<'a, S>,
    txn: &'a mut Txn,
    /// The store, if writes may spill into it.
    spill: Option<&'a Latch<Store<S>>>,
    head: Option<&'a Head>,
    gap: RefCell<Gap>,
    workers: Option<StoreWorkers<'a, S>>,
}

impl<'a, S: Storage> View<'a, S> {
    /// Runs `txn` over a replica's store, which must have applied its snapshot.
    pub fn new(store: &'a Store<S>, txn: &'a mut Txn) -> Self {
        Self {
            reader: Reader::new(store, txn.snapshot()),
            txn,
            spill: None,
            head: None,
            gap: RefCell::default(),
            workers: None,
        }
    }

    /// Like [`View::new`], but others may use the store, and change it.
    #[doc(hidden)]
    pub fn shared(store: &'a Latch<Store<S>>, txn: &'a mut Txn) -> Self {
        Self {
            reader: Reader::shared(store, txn.snapshot()),
            txn,
            spill: None,
            head: None,
            gap: RefCell::default(),
            workers: None,
        }
    }

    /// Like [`View::shared`], and many writes spill into the store. See [`Txn::spill_id`] for what the caller owes then.
    #[doc(hidden)]
    pub fn spilling(store: &'a Latch<Store<S>>, txn: &'a mut Txn) -> Self {
        Self { spill: Some(store), ..Self::shared(store, txn) }
    }

    /// Saves a use of the store's latch. Garbage collection must keep the snapshot.
    #[doc(hidden)]
    #[must_use]
    pub fn with_head(self, head: &'a Head) -> Self {
        Self { head: Some(head), ..self }
    }

    /// Lets queries run in parallel.
    #[doc(hidden)]
    #[must_use]
    pub fn with_workers(self, workers: Option<StoreWorkers<'a, S>>) -> Self {
        Self { workers, ..self }
    }

    fn write(&mut self, key: Vec<u8>, value: Change) -> Result<(), Error> {
        if let Some(store) = self.spill
            && self.txn.should_spill()
        {
            let mut spilling = Spilling::of(self.txn);
            while store.write().spill_step(self.txn, &mut spilling)? {
                store.give_way();
                self.reader.pause();
            }
            self.reader.pause();
        }
        self.gap.get_mut().note_write(&key);
        self.txn.write(key, value)
    }

    /// Calls `pause` before each block that is read. Setting `cancelled` ends the statement at its next step.
    #[doc(hidden)]
    #[must_use]
    pub fn interrupted(self, pause: &'a dyn Fn(), cancelled: &'a AtomicBool) -> Self {
        Self { reader: self.reader.interrupted(pause, cancelled), ..self }
    }

    #[inline]
    fn read_check(&self) -> Option<ReadCheck<'_>> {
        ReadCheck::begin(self, &self.reader, self.txn, usize::MAX)
    }
}

impl<S: Storage> Transaction for View<'_, S> {
    fn get(&self, key: &[u8], read: Read) -> Result<Option<Vec<u8>>, Error> {
        Ok(self.read(key, read)?.map(Cow::into_owned))
    }

    #[inline(never)]
    fn read(&self, key: &[u8], read: Read) -> Result<Option<Cow<'_, [u8]>>, Error> {
        if let Some(check) = self.read_check() {
            return check.read(key, read);
        }
        // The transaction's own write tells nothing about the store, so there is no read to validate.
        if let Some(value) = self.txn.own(key) {
            return Ok(value.as_deref().map(Cow::Borrowed));
        }
        if let Some(value) = self.reader.spilled(self.txn, key, usize::MAX)? {
            return Ok(value.map(Cow::Owned));
        }
        self.txn.record_key(key, read);
        self.reader.get(key)
    }

    #[inline(never)]
    fn read_to(&self, value: &mut Vec<u8>, key: &[u8], read: Read) -> Result<bool, Error> {
        if let Some(check) = self.read_check() {
            return check.read_to(value, key, read);
        }
        if let Some(own) = self.txn.own(key) {
            value.clear();
            value.extend_from_slice(own.as_deref().unwrap_or_default());
            return Ok(own.is_some());
        }
        if let Some(own) = self.reader.spilled(self.txn, key, usize::MAX)? {
            let is_there = own.is_some();
            *value = own.unwrap_or_default();
            return Ok(is_there);
        }
        self.txn.record_key(key, read);
        self.reader.get_to(value, key)
    }

    #[inline(never)]
    fn read_all(&self, keys: &Packed, read: Read, take: TakePair<'_>) -> Result<(), Error> {
        if let Some(check) = self.read_check() {
            return check.read_all(keys, read, take);
        }
        if keys.len() < 2 || self.txn.has_writes() || self.txn.validates(read) {
            return read_each(self, keys, read, take);
        }
        self.reader.get_all(keys, take)?;
        (0..keys.len()).for_each(|number| self.txn.record_unlocked(Some(keys.get(number)), read));
        Ok(())
    }

    #[inline(never)]
    fn scan(&self, range: KeyRange, read: Read) -> Result<Scan<'_>, Error> {
        if let Some(check) = self.read_check() {
            return check.scan(&range, read);
        }
        self.txn.record_range(&range, read);
        if !self.txn.has_writes() || is_empty_range(&range) {
            return self.reader.scan(&range);
        }
        let own = self.txn.own_in(&range).map(|(key, change)| Ok((key.clone(), change.clone())));
        let stored = self.reader.scan_with_spilled(self.txn, &range, usize::MAX)?;
        Ok(Box::new(Merge::new(stored, own)))
    }

    #[inline(never)]
    fn cursor(&self, range: KeyRange, reverse: bool, read: Read) -> Result<Box<dyn Cursor + '_>, Error> {
        if let Some(check) = self.read_check() {
            return check.cursor(&range, reverse, read);
        }
        // Without own writes in the range, the store can lend its pairs.
        if is_empty_range(&range) || self.txn.spilled().is_none() && self.txn.own_in(&range).next().is_none() {
            self.txn.record_range(&range, read);
            return self.reader.cursor(&range, reverse);
        }
        Ok(Box::new(Pairs::new(self.scan(range, read)?, reverse)))
    }

    fn snapshot(&self) -> Option<Snapshot> {
        let is_bare = !self.txn.has_writes() && !self.txn.validates(Read::Schema) && self.txn.claims().is_none();
        if is_bare { self.schema() } else { None }
    }

    fn schema(&self) -> Option<Snapshot> {
        let at = self.txn.has_written_only_rows().then(|| self.txn.snapshot())?;
        self.head.map(|head| head.snapshot(at)).or_else(|| self.reader.with(|store| store.snapshot(at)))
    }

    #[inline(never)]
    fn may_reuse(&self, table: &[u8], read_at: &Snapshot) -> bool {
        self.txn.record_unlocked(Some(table), Read::Data);
        let has_written = self.txn.spilled().is_some() || self.txn.own_in(&prefix_range(table)).next().is_some();
        !has_written
            && !self.txn.validates(Read::Data)
            && self.reader.with(|store| store.has_same_rows(table, self.txn.snapshot(), read_at))
    }

    fn rely_on(&self, key: &[u8]) -> Result<(), Error> {
        self.txn.record_key(key, Read::Schema);
        self.txn.note_key_read(key, Read::Schema, None);
        Ok(())
    }

    fn notes(&self) -> Cow<'_, [Vec<u8>]> {
        Cow::Borrowed(&self.txn.notes)
    }

    fn note(&mut self, note: Vec<u8>) -> bool {
        self.txn.note(note);
        true
    }

    fn is_last_note(&self, note: &[u8]) -> bool {
        self.txn.notes.last().is_some_and(|last| last == note)
    }

    fn collected(&self) -> usize {
        self.txn.collected()
    }

    fn meta(&self, key: &[u8]) -> Result<Option<Vec<u8>>, Error> {
        self.reader.with(|store| store.get_meta(key))
    }

    fn can_spill(&self) -> bool {
        self.spill.is_some()
    }

    fn occupancy(&self) -> Option<&dyn super::Occupancy> {
        Some(&self.reader)
    }

    fn lsm_use(&self) -> Option<engine_storage::LsmUse> {
        self.reader.with(|store| store.storage().lsm_use())
    }

    fn storage(&self) -> Result<Report, Error> {
        Ok(self.reader.with(|store| Report::of(store.storage()))?)
    }

    #[inline(never)]
    fn exists(&self, key: &[u8]) -> Result<bool, Error> {
        if let Some(check) = self.read_check() {
            return check.exists(key);
        }
        if self.gap.borrow().has(key) {
            probe!("a new key has needed no lookup");
            self.txn.record_existence(key, false);
            return Ok(false);
        }
        if let Some(own) = self.txn.own(key) {
            return Ok(own.is_some());
        }
        if let Some(own) = self.reader.spilled(self.txn, key, usize::MAX)? {
            return Ok(own.is_some());
        }
        let exists = self.reader.get(key)?.is_some();
        self.txn.record_existence(key, exists);
        // The entries of an index would take turns with the rows, and end each gap.
        if !exists && space::is_row(key) {
            self.gap.borrow_mut().note_miss(key, || self.reader.next_key(self.txn, key))?;
        }
        Ok(exists)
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

    fn set(&mut self, key: Vec<u8>, value: Vec<u8>) -> Result<(), Error> {
        self.write(key, Some(value))
    }

    fn delete(&mut self, key: Vec<u8>) -> Result<(), Error> {
        self.write(key, None)
    }

    fn declare_private(&self, table: &[u8]) {
        self.txn.declare_private(table);
    }

    fn refuses_write(&self, key: &[u8]) -> bool {
        self.txn.refuses_write(key)
    }

    fn savepoint(&self) -> Savepoint {
        self.txn.savepoint()
    }

    fn rollback_to(&mut self, savepoint: Savepoint) {
        self.txn.rollback_to(savepoint);
    }

    fn past<'a>(&'a self, past: &'a mut Past) -> Box<dyn Transaction + 'a> {
        Box::new(PastView::new(self.reader, self.txn, past))
    }

    fn parallel(&self) -> Option<Box<dyn Parallel + '_>> {
        let workers = self.workers.filter(|_| self.txn.can_read_in_parallel())?;
        Some(Box::new(Team { reader: self.reader, txn: self.txn, store: self.reader.latch()?, workers }))
    }

    fn pause(&self) {
        self.reader.pause();
    }

    fn cancelled(&self) -> Option<&AtomicBool> {
        self.reader.cancelled()
    }

    fn fresh_row(&mut self) -> RowNumber {
        self.txn.fresh_row()
    }
}

pub(super) type Own = (Vec<u8>, Change);

/// Merges a transaction's own writes with stored pairs, from both ends. An own write hides the stored pair of its key.
pub(super) struct Merge<'a, O> {
    stored: Scan<'a>,
    own: O,
    /// What each end has taken from either side and not returned yet. When a side is used up, the other end's goes
    /// next.
    stored_front: Option<Pair>,
    stored_back: Option<Pair>,
    own_front: Option<Own>,
    own_back: Option<Own>,
}

impl<'a, O: DoubleEndedIterator<Item = Result<Own, Error>>> Merge<'a, O> {
    pub fn new(stored: Scan<'a>, own: O) -> Self {
        Self { stored, own, stored_front: None, stored_back: None, own_front: None, own_back: None }
    }

    fn try_next(&mut self) -> Result<Option<Pair>, Error> {
        loop {
            if self.stored_front.is_none() {
                self.stored_front = self.stored.next().transpose()?.or_else(|| self.stored_back.take());
            }
            if self.own_front.is_none() {
                self.own_front = self.own.next().transpose()?.or_else(|| self.own_back.take());
            }
            let Some((key, _)) = &self.own_front else { return Ok(self.stored_front.take()) };
            // The smaller key comes first. An own write hides the stored pair of its key.
            match &self.stored_front {
                Some((stored, _)) if stored < key => return Ok(self.stored_front.take()),
                Some((stored, _)) if stored == key => self.stored_front = None,
                _ => {}
            }
            // A removal gives no pair, so go on with the next key.
            if let Some((key, Some(value))) = self.own_front.take() {
                return Ok(Some((key, value)));
            }
        }
    }

    fn try_next_back(&mut self) -> Result<Option<Pair>, Error> {
        loop {
            if self.stored_back.is_none() {
                self.stored_back = self.stored.next_back().transpose()?.or_else(|| self.stored_front.take());
            }
            if self.own_back.is_none() {
                self.own_back = self.own.next_back().transpose()?.or_else(|| self.own_front.take());
            }
            let Some((key, _)) = &self.own_back else { return Ok(self.stored_back.take()) };
            // As in `try_next`, but the larger key comes first.
            match &self.stored_back {
                Some((stored, _)) if stored > key => return Ok(self.stored_back.take()),
                Some((stored, _)) if stored == key => self.stored_back = None,
                _ => {}
            }
            if let Some((key, Some(value))) = self.own_back.take() {
                return Ok(Some((key, value)));
            }
        }
    }
}

impl<O: DoubleEndedIterator<Item = Result<Own, Error>>> Iterator for Merge<'_, O> {
    type Item = Result<Pair, Error>;

    fn next(&mut self) -> Option<Self::Item> {
        self.try_next().transpose()
    }
}

impl<O: DoubleEndedIterator<Item = Result<Own, Error>>> DoubleEndedIterator for Merge<'_, O> {
    fn next_back(&mut self) -> Option<Self::Item> {
        self.try_next_back().transpose()
    }
}
