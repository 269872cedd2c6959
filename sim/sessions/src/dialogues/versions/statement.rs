//! A statement: a few calls of the trait `Transaction`, on a view, on its past, or on an overlay.

use std::collections::VecDeque;
use std::ops::ControlFlow;

use engine::locks::Mode;
use engine::mvcc::{self, Error, Past, Read, Transaction};
use engine::storage::{KeyRange, Packed, Pair};

use super::keys::{self, DATA, KEYS, OBJECT};
use super::model::{Model, written};
use super::{Checked, Round, Stop};

#[derive(Clone, Copy, Debug)]
pub enum Call {
    Write,
    Lookup,
    Scan,
    Exists,
    LockRow,
    Note,
    RowNumber,
    Reuse,
    /// Further calls, which are then undone.
    Undone,
    /// Further calls, and between them reads of the state before.
    Past,
    /// Further calls on an overlay.
    Overlay,
}

pub const CALLS: [(Call, usize); 11] = [
    (Call::Write, 3),
    (Call::Lookup, 4),
    (Call::Scan, 4),
    (Call::Exists, 4),
    (Call::LockRow, 1),
    (Call::Note, 1),
    (Call::RowNumber, 1),
    (Call::Reuse, 2),
    (Call::Undone, 1),
    (Call::Past, 1),
    (Call::Overlay, 1),
];

const READS: [Read; 4] = [Read::Data, Read::Data, Read::Constraint, Read::Schema];

pub struct Statement<'a, 'r> {
    pub round: &'a mut Round<'r>,
    pub model: &'a mut Model,
    /// Whether others can use the store meanwhile.
    pub is_shared: bool,
}

impl Statement<'_, '_> {
    /// Calls can be nested `depth` deep.
    pub fn run(&mut self, view: &mut dyn Transaction, depth: u8) -> Checked {
        for _ in 0..self.round.scene.choose(&[1, 1, 2, 4]) {
            let call = self.round.calls.choose(&mut self.round.scene.dice);
            let key = self.draw_key();
            match call {
                Call::Lookup => self.look_up(view, self.model.writes.len())?,
                Call::Scan => self.scan(view, self.model.writes.len())?,
                Call::Exists => self.exists(view, key)?,
                Call::LockRow => self.lock_row(view, key),
                Call::Note => {
                    let note = keys::encode(self.round.unique());
                    view.note(note.clone());
                    self.model.notes.push(note);
                }
                Call::RowNumber => {
                    let numbers = [self.model.last_row, Some(view.fresh_row())];
                    self.round.require(numbers[0] < numbers[1], "row numbers ascend", &numbers)?;
                    self.model.last_row = numbers[1];
                }
                Call::Reuse => self.reuse(view)?,
                Call::Undone | Call::Past | Call::Overlay if depth > 0 => self.nest(view, call, depth - 1)?,
                Call::Write | Call::Undone | Call::Past | Call::Overlay => self.write(view, key)?,
            }
        }
        self.round.compare("the notes", &&*view.notes(), &self.model.notes.as_slice())
    }

    /// Often the same key or range as a moment ago, because much of the code is about repetitions.
    fn draw_key(&mut self) -> usize {
        if !self.round.scene.one_in(3) {
            self.round.last_key = keys::draw_key(self.round.scene, self.round.tables);
        }
        self.round.last_key
    }

    fn draw_range(&mut self) -> KeyRange {
        // Locks and unlocked reads belong to the table in which their range starts.
        if !self.model.takes_locks && self.round.scene.one_in(8) {
            return keys::draw_wide_range(self.round.scene);
        }
        if !self.round.scene.one_in(3) {
            self.round.last_range = keys::draw_range(self.round.scene, self.round.tables);
        }
        self.round.last_range.clone()
    }

    fn nest(&mut self, view: &mut dyn Transaction, call: Call, depth: u8) -> Checked {
        let (savepoint, writes, notes) = (view.savepoint(), self.model.writes.len(), self.model.notes.len());
        self.round.record(format!("{call:?} begins"));
        match call {
            Call::Overlay => mvcc::with_writers::<_, Stop>(view, |overlay| self.run(overlay, depth))?,
            Call::Past => {
                let mut past = Past::at(savepoint);
                for _ in 0..2 {
                    self.run(view, depth)?;
                    let read = if self.round.scene.one_in(2) { Self::look_up } else { Self::scan };
                    read(self, &*view.past(&mut past), writes)?;
                    let key = self.round.last_key;
                    let is_hidden = view.past(&mut past).first_hidden_write(&KEYS[key])?.is_some();
                    let is_written = written(&self.model.writes[writes..]) & 1 << key != 0;
                    self.round.compare("whether the past hides a write", &is_hidden, &is_written)?;
                }
            }
            _ => {
                self.run(view, depth)?;
                view.rollback_to(savepoint);
                self.model.writes.truncate(writes);
                self.model.notes.truncate(notes);
            }
        }
        self.round.record(format!("{call:?} ends"));
        Ok(())
    }

    fn write(&mut self, view: &mut dyn Transaction, key: usize) -> Checked {
        let value = self.round.draw_value();
        self.round.record(format!("key {key} becomes {value:?}"));
        let result = match value {
            Some(value) => view.set(KEYS[key].clone(), keys::encode(value)),
            None => view.delete(KEYS[key].clone()),
        };
        if self.model.is_read_only || self.model.refuses_writes {
            return self.round.compare("the result of a write", &result, &Err(Error::ReadOnly));
        }
        self.model.write(key, value);
        Ok(result?)
    }

    fn lock_row(&mut self, view: &dyn Transaction, key: usize) {
        let Some(mut claims) = view.claims().filter(|_| key != OBJECT) else { return };
        let mode = self.round.scene.choose(&[Mode::FOR_KEY_SHARE, Mode::FOR_SHARE, Mode::FOR_UPDATE]);
        self.round.record(format!("key {key} is locked in the mode {mode:?}"));
        claims.attempt.is_explicit = true;
        if self.round.scene.one_in(2) {
            claims.claim(&KEYS[key], mode);
        } else {
            claims.try_claim(&KEYS[key], mode);
        }
        claims.validate(&KEYS[key], mode);
        self.model.lock_row(key, mode);
    }

    fn exists(&mut self, view: &dyn Transaction, key: usize) -> Checked {
        self.round.record(format!("key {key} is probed"));
        let exists = self.model.view(&self.round.history, self.model.writes.len())[key].is_some();
        if written(&self.model.writes) & 1 << key == 0 {
            self.model.read_existence(key, exists);
        }
        self.round.compare("whether a key exists", &view.exists(&KEYS[key])?, &exists)
    }

    /// `view` sees so many `writes`.
    fn look_up(&mut self, view: &dyn Transaction, writes: usize) -> Checked {
        let wanted: Vec<usize> = (0..self.round.scene.choose(&[1, 1, 1, 3])).map(|_| self.draw_key()).collect();
        // Only rows are read in bulk.
        let read = if wanted.len() > 1 { Read::Data } else { self.round.scene.choose(&READS) };
        self.round.record(format!("the keys {wanted:?} are read for {read:?} after {writes} writes"));
        let mut found = vec![None; wanted.len()];
        let first = &KEYS[wanted[0]];
        match self.round.scene.below(3) {
            _ if wanted.len() > 1 => {
                let mut packed = Packed::default();
                for &key in &wanted {
                    packed.push_with(|bytes| bytes.extend_from_slice(&KEYS[key]));
                }
                view.read_all(&packed, read, &mut |number, (_, value)| found[number] = Some(value.to_vec()))?;
            }
            0 => found[0] = view.get(first, read)?,
            1 => found[0] = mvcc::without_writes(view, |view| view.get(first, read))?,
            _ => {
                let mut value = b"an earlier value".to_vec();
                found[0] = view.read_to(&mut value, first, read)?.then_some(value);
            }
        }
        for key in keys::members(keys::set_of(wanted.iter().copied()) & !written(&self.model.writes[..writes])) {
            self.model.read_key(key, read);
        }
        let values = self.model.view(&self.round.history, writes);
        self.round.compare("a lookup", &found, &wanted.iter().map(|&key| values[key].map(keys::encode)).collect())
    }

    fn scan(&mut self, view: &dyn Transaction, writes: usize) -> Checked {
        let (range, read) = (self.draw_range(), self.round.scene.choose(&READS));
        let within = keys::within(&range);
        self.round.record(format!("the keys {within:#b} are scanned for {read:?} after {writes} writes"));
        self.model.read_range(within, read);
        let expected = keys::pairs(&self.model.view(&self.round.history, writes), within).collect();
        if self.round.scene.one_in(2) {
            let mut scan = view.scan(range, read)?;
            return self.drain(view, expected, &mut |is_back| {
                Ok((is_back, if is_back { scan.next_back() } else { scan.next() }.transpose()?))
            });
        }
        let is_back = self.round.scene.one_in(2);
        let mut cursor = view.cursor(range, is_back, read)?;
        let mut taken = VecDeque::new();
        self.drain(view, expected, &mut |takes_many| {
            if taken.is_empty() && takes_many {
                _ = cursor.each(true, &mut |(key, value)| {
                    taken.push_back((key.to_vec(), value.to_vec()));
                    if taken.len() < 3 { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
                })?;
            } else if taken.is_empty() {
                taken.extend(cursor.next(true)?.map(|(key, value)| (key.to_vec(), value.to_vec())));
            }
            Ok((is_back, taken.pop_front()))
        })
    }

    /// Reads a scan to its end, while the store and the overlay change. `next` takes a random choice, and tells whether its pair
    /// is from the back.
    fn drain(
        &mut self,
        view: &dyn Transaction,
        mut expected: VecDeque<Pair>,
        next: &mut impl FnMut(bool) -> Result<(bool, Option<Pair>), Error>,
    ) -> Checked {
        loop {
            if self.is_shared && self.round.scene.one_in(16) {
                self.round.interfere(self.model.snapshot)?;
            }
            if let Some(mut writer) = view.writer().filter(|_| self.round.scene.one_in(3)) {
                let key = self.draw_key();
                self.write(&mut *writer, key)?;
            }
            let (is_back, found) = next(self.round.scene.one_in(2))?;
            self.round.compare("a scan", &found, &if is_back { expected.pop_back() } else { expected.pop_front() })?;
            if found.is_none() {
                return Ok(());
            }
        }
    }

    /// Asks what the caches of plans and results ask: whether something from an earlier statement still holds.
    fn reuse(&mut self, view: &dyn Transaction) -> Checked {
        let values = self.model.view(&self.round.history, self.model.writes.len());
        let table = self.round.scene.below(self.round.tables);
        self.round.record(format!("table {table} is looked for in a cache"));
        if let Some((earlier, known)) = self.round.cached {
            let mut promised = 0;
            if view.snapshot() == Some(earlier) {
                self.round.require(self.model.is_read_only, "no validated read is skipped", self.model)?;
                promised |= DATA;
            }
            if view.schema().is_some_and(|schema| schema.has_schema_of(&earlier)) {
                view.rely_on(&KEYS[OBJECT])?;
                self.model.read_key(OBJECT, Read::Schema);
                promised |= !DATA;
            }
            if view.may_reuse(keys::prefix(table), &earlier) {
                self.model.read_range(keys::of_table(table), Read::Data);
                promised |= keys::of_table(table);
            }
            let stale = keys::members(promised).find(|&key| values[key] != known[key]);
            self.round.require(stale.is_none(), "what may be reused has not changed", &stale)?;
        }
        if let Some(snapshot) = view.schema().filter(|_| self.round.scene.one_in(2)) {
            self.round.cached = Some((snapshot, self.round.history.at(self.model.snapshot).values));
        }
        Ok(())
    }
}
