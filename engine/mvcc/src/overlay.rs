//! Lets a statement write while its scans are open, as a function in a query does.
//!
//! The writes stay in memory, on top of a transaction that is only read. They are numbered, so each scan keeps the state at its
//! start. They reach the transaction when the statement has succeeded. They never spill, so they count as
//! [collected](Transaction::collected).

use std::borrow::Cow;
use std::cell::{Cell, RefCell, RefMut};
use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::atomic::AtomicBool;

use super::cursor::Pairs;
use super::txn::{memory_of_note, memory_of_write};
use super::view::{Merge, Own};
use super::{Change, Claims, Cursor, Error, Isolation, Past, Read, RowNumber, Savepoint, Scan, Transaction};
use engine_base::check;
use engine_storage::{KeyRange, Report, is_empty_range};

struct Overlay<'a> {
    base: &'a dyn Transaction,
    is_read_only: bool,
    /// Whether its notes will reach `base`.
    keeps_notes: bool,
    log: RefCell<Vec<Own>>,
    /// The positions in `log` of the writes to each key, ascending.
    keys: RefCell<BTreeMap<Vec<u8>, Vec<usize>>>,
    last_row: Cell<RowNumber>,
    notes: RefCell<Vec<Vec<u8>>>,
    /// That of `log`, `keys` and `notes`.
    memory: Cell<usize>,
}

/// Runs `work` in a transaction that has a [`Transaction::writer`].
pub fn with_writers<T, E: From<Error>>(
    txn: &mut dyn Transaction,
    work: impl FnOnce(&mut dyn Transaction) -> Result<T, E>,
) -> Result<T, E> {
    if txn.writer().is_some() {
        return work(txn);
    }
    let first = txn.fresh_row();
    let overlay = Overlay { keeps_notes: true, ..Overlay::new(txn, false, first) };
    let result = work(&mut Handle { overlay: &overlay, end: usize::MAX })?;
    if check::is_on() {
        overlay.check_keys();
    }
    let Overlay { log, last_row, notes, .. } = overlay;
    for note in notes.into_inner() {
        txn.note(note);
    }
    for _ in first.count..last_row.get().count {
        txn.fresh_row();
    }
    for (key, change) in log.into_inner() {
        match change {
            Some(value) => txn.set(key, value)?,
            None => txn.delete(key)?,
        }
    }
    Ok(result)
}

/// Runs `work` in a transaction that reads what `txn` reads, and refuses writes.
pub fn without_writes<T>(txn: &dyn Transaction, work: impl FnOnce(&mut dyn Transaction) -> T) -> T {
    let overlay = Overlay::new(txn, true, RowNumber { snapshot: 0, count: 0, transaction: (0, 0) });
    work(&mut Handle { overlay: &overlay, end: usize::MAX })
}

impl<'a> Overlay<'a> {
    fn new(base: &'a dyn Transaction, is_read_only: bool, last_row: RowNumber) -> Self {
        Self {
            base,
            is_read_only,
            keeps_notes: false,
            log: RefCell::default(),
            keys: RefCell::default(),
            notes: RefCell::default(),
            memory: Cell::new(0),
            last_row: Cell::new(last_row),
        }
    }

    /// A step check: `keys` is the index of `log`.
    fn check_keys(&self) {
        let mut keys = BTreeMap::<Vec<u8>, Vec<usize>>::new();
        for (position, (key, _)) in self.log.borrow().iter().enumerate() {
            keys.entry(key.clone()).or_default().push(position);
        }
        assert_eq!(*self.keys.borrow(), keys, "the index of an overlay differs from its writes");
    }

    fn refuses_write(&self, key: &[u8]) -> bool {
        self.is_read_only || self.base.refuses_write(key)
    }

    fn write(&self, key: Vec<u8>, change: Change) -> Result<(), Error> {
        if self.refuses_write(&key) {
            return Err(Error::ReadOnly);
        }
        // A statement that fails needs its locks too, because it may succeed after a wait.
        if let Some(mut claims) = self.base.claims().filter(|claims| claims.implicit) {
            claims.wrote(&key, change.is_none());
        }
        self.memory.update(|bytes| bytes + memory_of_write(&key, &change));
        let mut log = self.log.borrow_mut();
        self.keys.borrow_mut().entry(key.clone()).or_default().push(log.len());
        log.push((key, change));
        Ok(())
    }
}

#[derive(Clone, Copy)]
struct Handle<'a> {
    overlay: &'a Overlay<'a>,
    /// It sees the writes before this position.
    end: usize,
}

impl<'a> Handle<'a> {
    fn latest(self, positions: &[usize]) -> Option<Change> {
        let visible = &positions[..positions.partition_point(|&position| position < self.end)];
        Some(self.overlay.log.borrow()[*visible.last()?].1.clone())
    }

    fn own(self, key: &[u8]) -> Option<Change> {
        self.latest(self.overlay.keys.borrow().get(key)?)
    }

    fn own_in(self, range: KeyRange) -> Writes<'a> {
        Writes { handle: Self { end: self.savepoint().0, ..self }, range }
    }
}

impl Transaction for Handle<'_> {
    fn get(&self, key: &[u8], read: Read) -> Result<Option<Vec<u8>>, Error> {
        Ok(self.read(key, read)?.map(Cow::into_owned))
    }

    fn read(&self, key: &[u8], read: Read) -> Result<Option<Cow<'_, [u8]>>, Error> {
        self.own(key).map_or_else(|| self.overlay.base.read(key, read), |change| Ok(change.map(Cow::Owned)))
    }

    fn exists(&self, key: &[u8]) -> Result<bool, Error> {
        self.own(key).map_or_else(|| self.overlay.base.exists(key), |change| Ok(change.is_some()))
    }

    fn claims(&self) -> Option<RefMut<'_, Claims>> {
        self.overlay.base.claims()
    }

    fn scan(&self, range: KeyRange, read: Read) -> Result<Scan<'_>, Error> {
        Ok(Box::new(Merge::new(self.overlay.base.scan(range.clone(), read)?, self.own_in(range))))
    }

    fn cursor(&self, range: KeyRange, reverse: bool, read: Read) -> Result<Box<dyn Cursor + '_>, Error> {
        if self.own_in(range.clone()).next().is_none() {
            return self.overlay.base.cursor(range, reverse, read);
        }
        Ok(Box::new(Pairs::new(self.scan(range, read)?, reverse)))
    }

    fn set(&mut self, key: Vec<u8>, value: Vec<u8>) -> Result<(), Error> {
        self.overlay.write(key, Some(value))
    }

    fn delete(&mut self, key: Vec<u8>) -> Result<(), Error> {
        self.overlay.write(key, None)
    }

    fn declare_private(&self, table: &[u8]) {
        self.overlay.base.declare_private(table);
    }

    fn refuses_write(&self, key: &[u8]) -> bool {
        self.overlay.refuses_write(key)
    }

    fn savepoint(&self) -> Savepoint {
        Savepoint(self.end.min(self.overlay.log.borrow().len()), self.overlay.notes.borrow().len())
    }

    fn rollback_to(&mut self, savepoint: Savepoint) {
        let Overlay { log, notes, memory, .. } = self.overlay;
        let of_notes: usize = notes.borrow().iter().skip(savepoint.1).map(|note| memory_of_note(note)).sum();
        let of_writes: usize =
            log.borrow()[savepoint.0..].iter().map(|(key, change)| memory_of_write(key, change)).sum();
        memory.update(|bytes| bytes - of_notes - of_writes);
        self.overlay.notes.borrow_mut().truncate(savepoint.1);
        let mut keys = self.overlay.keys.borrow_mut();
        for (key, _) in self.overlay.log.borrow_mut().drain(savepoint.0..) {
            let positions = keys.get_mut(&key).expect("each write has a position");
            positions.pop();
            if positions.is_empty() {
                keys.remove(&key);
            }
        }
    }

    fn notes(&self) -> Cow<'_, [Vec<u8>]> {
        let mut notes = self.overlay.base.notes();
        self.overlay.notes.borrow().iter().for_each(|note| notes.to_mut().push(note.clone()));
        notes
    }

    fn is_last_note(&self, note: &[u8]) -> bool {
        let Overlay { base, notes, keeps_notes, .. } = self.overlay;
        *keeps_notes && notes.borrow().last().map_or_else(|| base.is_last_note(note), |last| last == note)
    }

    fn collected(&self) -> usize {
        self.overlay.base.collected() + self.overlay.memory.get()
    }

    fn note(&mut self, note: Vec<u8>) -> bool {
        self.overlay.memory.update(|bytes| bytes + memory_of_note(&note));
        self.overlay.notes.borrow_mut().push(note);
        self.overlay.keeps_notes
    }

    fn meta(&self, key: &[u8]) -> Result<Option<Vec<u8>>, Error> {
        self.overlay.base.meta(key)
    }

    fn occupancy(&self) -> Option<&dyn super::Occupancy> {
        self.overlay.base.occupancy()
    }

    fn lsm_use(&self) -> Option<engine_storage::LsmUse> {
        self.overlay.base.lsm_use()
    }

    fn storage(&self) -> Result<Report, Error> {
        self.overlay.base.storage()
    }

    fn present(&self) -> Option<&dyn super::Present> {
        self.overlay.base.present()
    }

    fn newer_schema(&self) -> Option<&dyn super::Present> {
        self.overlay.base.newer_schema()
    }

    fn snapshot_position(&self) -> Option<crate::Version> {
        self.overlay.base.snapshot_position()
    }

    fn modes(&self) -> (Isolation, bool) {
        self.overlay.base.modes()
    }

    fn pause(&self) {
        self.overlay.base.pause();
    }

    fn cancelled(&self) -> Option<&AtomicBool> {
        self.overlay.base.cancelled()
    }

    fn past<'a>(&'a self, past: &'a mut Past) -> Box<dyn Transaction + 'a> {
        Box::new(Self { end: self.end.min(past.savepoint), ..*self })
    }

    fn first_hidden_write(&self, key: &[u8]) -> Result<Option<usize>, Error> {
        let first = |positions: &Vec<usize>| positions.get(positions.partition_point(|&at| at < self.end)).copied();
        Ok(self.overlay.keys.borrow().get(key).and_then(first))
    }

    fn writer(&self) -> Option<Box<dyn Transaction + '_>> {
        Some(Box::new(Self { end: usize::MAX, ..*self }))
    }

    fn fresh_row(&mut self) -> RowNumber {
        self.overlay.last_row.update(|last| RowNumber { count: last.count + 1, ..last });
        self.overlay.last_row.get()
    }
}

/// The writes in a range. It borrows nothing between its steps, so others can write meanwhile.
struct Writes<'a> {
    handle: Handle<'a>,
    /// What neither end has passed.
    range: KeyRange,
}

impl Writes<'_> {
    fn step(&mut self, is_back: bool) -> Option<Own> {
        if self.handle.end == 0 || is_empty_range(&self.range) {
            return None;
        }
        let (handle, (start, end)) = (self.handle, &mut self.range);
        let keys = handle.overlay.keys.borrow();
        let within = keys.range::<Vec<u8>, _>((start.as_ref(), end.as_ref()));
        let mut visible = within.filter_map(|(key, positions)| handle.latest(positions).map(|own| (key.clone(), own)));
        let found = if is_back { visible.next_back() } else { visible.next() };
        match &found {
            Some((key, _)) => *(if is_back { end } else { start }) = Bound::Excluded(key.clone()),
            // Further steps must not skip all later writes again.
            None => self.handle.end = 0,
        }
        found
    }
}

impl Iterator for Writes<'_> {
    type Item = Result<Own, Error>;

    fn next(&mut self) -> Option<Self::Item> {
        self.step(false).map(Ok)
    }
}

impl DoubleEndedIterator for Writes<'_> {
    fn next_back(&mut self) -> Option<Self::Item> {
        self.step(true).map(Ok)
    }
}
