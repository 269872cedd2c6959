//! A transaction's own state: its snapshot, its buffered writes, and the reads that its commit validates.
//!
//! The state is plain data. It can be stored or sent, and continued over any replica that has applied its snapshot. But
//! writes that [spill](super::spill) tie the transaction to its store.

mod checks;
pub(crate) mod effect;
mod key;
mod locking;

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::atomic::{AtomicBool, Ordering};

use serde::{Deserialize, Serialize};

use self::key::WrittenKey;
use super::checks::WINDOW;
use super::checks::shadow::Shadow;
use super::reader::Reader;
use super::reads::Reads;
use super::spill::bundles::{Runs, Write};
use super::spill::{SpillId, Spilled};
use super::{Change, Claims, Error, Isolation, Read, RowNumber, Savepoint, Store, Version};
use engine_base::check;
use engine_base::latch::Latch;
use engine_storage::{Batch, KeyRange, Storage};

knob! {
    /// A transaction that can spill does so when its writes take more memory than this.
    BUFFER = "mvcc.write_buffer", 8 << 20, at least 0
}

/// The memory of a buffered write besides its key and value, roughly.
const WRITE: usize = 192;

/// The memory of a write that has not spilled, roughly.
pub(super) fn memory_of_write(key: &[u8], value: &Change) -> usize {
    WRITE + 2 * key.len() + value.as_ref().map_or(0, Vec::len)
}

/// The memory of a note, with the copies that the commit makes of a notification, roughly.
pub(super) fn memory_of_note(note: &[u8]) -> usize {
    48 + 3 * note.len()
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[expect(clippy::struct_excessive_bools, reason = "they are independent")]
#[expect(clippy::unsafe_derive_deserialize, reason = "a probe only places a static in a section")]
pub struct Txn {
    snapshot: Version,
    isolation: Isolation,
    read_only: bool,
    writes: BTreeMap<WrittenKey, Change>,
    /// For each write, what `writes` held at the key before: an earlier write of this transaction, or nothing.
    undo: Vec<(Vec<u8>, Option<Change>)>,
    reads: RefCell<Reads>,
    /// The client, and the client's number of the transaction.
    identity: (u64, u64),
    /// The number of row numbers given out.
    rows: u64,
    /// See [`Txn::alone`]. Not serialised: others may commit before a stored transaction continues.
    #[serde(skip)]
    alone: bool,
    /// See [`Txn::in_the_past`].
    past: bool,
    #[serde(skip)]
    overflow: Overflow,
    /// `None` if the transaction takes no locks.
    #[serde(default)]
    claims: Option<Box<RefCell<Claims>>>,
    /// See [`super::Transaction::notes`].
    #[serde(default)]
    #[doc(hidden)]
    pub notes: Vec<Vec<u8>>,
    /// See [`Txn::refuse_writes`].
    #[serde(default)]
    refuses_writes: bool,
    /// See [`super::Transaction::declare_private`]. Each statement declares its tables again.
    #[serde(skip)]
    private_tables: RefCell<Vec<Vec<u8>>>,
}

/// What a transaction needs to grow beyond memory.
#[derive(Clone, Debug, Default)]
struct Overflow {
    /// The memory of the writes since the last spill, roughly.
    buffered: usize,
    /// The [memory](memory_of_note) of the notes.
    noted: usize,
    /// See [`Txn::added_bytes`].
    added: u64,
    /// See [`Txn::within_memory`].
    memory: Option<usize>,
    /// The writes before those in memory.
    spilled: Option<Box<Spilled>>,
    /// For step checks. `None` if they are off, or if the transaction was deserialised or has become too large.
    shadow: Option<Box<Shadow>>,
}

/// The estimate of memory does not count, because it is not serialised.
impl PartialEq for Overflow {
    fn eq(&self, other: &Self) -> bool {
        self.spilled == other.spilled
    }
}

/// A transaction's request to commit.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Commit {
    pub snapshot: Version,
    /// The writes in ascending order of their keys, each key once. `None` removes a key.
    #[serde(with = "crate::writes")]
    pub writes: Vec<(Vec<u8>, Option<Vec<u8>>)>,
    /// Keys that must not have changed since the snapshot.
    pub read_keys: Vec<Vec<u8>>,
    /// Ranges that must not have changed since the snapshot.
    pub read_ranges: Vec<KeyRange>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Conflict {
    /// A key that the transaction wrote has a newer version.
    Write {
        key: Vec<u8>,
        /// The version that another transaction committed.
        version: Version,
    },
    /// A key or range that the transaction read under validation has a newer version.
    Read {
        /// The key. For a range, the first key found that has changed.
        key: Vec<u8>,
        version: Version,
    },
    /// The snapshot is below the watermark, so conflicts can no longer be ruled out.
    TooOld {
        /// The oldest readable position.
        watermark: Version,
    },
}

impl Txn {
    pub fn new(snapshot: Version, isolation: Isolation, read_only: bool) -> Self {
        let (writes, undo, reads, identity, rows, alone, past, overflow) = Default::default();
        let overflow = Overflow { shadow: check::is_on().then(Box::default), ..overflow };
        Self {
            snapshot,
            isolation,
            read_only,
            writes,
            undo,
            reads,
            identity,
            rows,
            alone,
            past,
            overflow,
            claims: None,
            notes: Vec::new(),
            refuses_writes: false,
            private_tables: RefCell::default(),
        }
    }

    /// Sets the transaction's identity: its client, and the client's number of it. Transactions at the same snapshot
    /// must have different identities, unless at most one of them can commit. Row numbers depend on it.
    #[must_use]
    pub fn identified(self, client: u64, number: u64) -> Self {
        Self { identity: (client, number), ..self }
    }

    /// Lets writes spill and locks escalate early enough that both together take about so many bytes. Beyond 24 MiB, this changes
    /// nothing.
    #[doc(hidden)]
    #[must_use]
    pub fn within_memory(mut self, bytes: usize) -> Self {
        self.overflow.memory = Some(bytes);
        self
    }

    /// Declares that nobody else commits before this transaction does, as for a single statement in an embedded
    /// database. Its reads are then not recorded for validation. The caller must make sure that the store is still at
    /// the snapshot when the transaction commits.
    #[must_use]
    pub fn alone(self) -> Self {
        Self { alone: true, ..self }
    }

    pub fn is_alone(&self) -> bool {
        self.alone
    }

    /// Declares that the transaction reads the past. It keeps its snapshot at every isolation level.
    #[must_use]
    pub fn in_the_past(self) -> Self {
        Self { past: true, ..self }
    }

    #[doc(hidden)]
    pub fn is_in_the_past(&self) -> bool {
        self.past
    }

    /// Whether each statement reads a new snapshot.
    pub fn moves(&self) -> bool {
        self.isolation == Isolation::ReadCommitted && !self.past
    }

    pub fn snapshot(&self) -> Version {
        self.snapshot
    }

    pub fn isolation(&self) -> Isolation {
        self.isolation
    }

    pub fn is_read_only(&self) -> bool {
        self.read_only || self.refuses_writes
    }

    /// Makes the transaction read-only for now, or ends that. Its reads are still recorded, because it may have written
    /// before, and may write again after a rollback to a savepoint.
    #[doc(hidden)]
    pub fn refuse_writes(&mut self, refuses: bool) {
        self.refuses_writes = refuses;
    }

    /// Lets a read-only transaction write. It must not have read rows, because such reads were not recorded.
    #[doc(hidden)]
    pub fn allow_writes(&mut self) {
        (self.read_only, self.refuses_writes) = (false, false);
    }

    /// Changes the level of a transaction that has not read rows yet.
    #[doc(hidden)]
    pub fn set_isolation(&mut self, isolation: Isolation) {
        self.isolation = isolation;
    }

    pub fn has_writes(&self) -> bool {
        !self.writes.is_empty() || self.spilled().is_some_and(Spilled::has_writes)
    }

    /// The bytes of all rows and index entries that it has set, also of those that it has replaced or rolled back since.
    #[doc(hidden)]
    pub fn added_bytes(&self) -> u64 {
        self.overflow.added
    }

    pub(super) fn has_written_only_rows(&self) -> bool {
        let ends = [self.writes.first_key_value(), self.writes.last_key_value()];
        self.spilled().is_none() && ends.into_iter().flatten().all(|(key, _)| super::space::is_data(key))
    }

    /// Turns the transaction into its request to commit.
    pub fn into_commit(self) -> Commit {
        if self.spilled().is_none()
            && should_check!("a commit has all writes and reads of its transaction", 4 * self.shadow_size())
        {
            return self.into_checked_commit();
        }
        self.assemble_commit()
    }

    fn assemble_commit(self) -> Commit {
        self.record_claimed_reads();
        let (mut read_keys, mut read_ranges) = (Vec::new(), Vec::new());
        let reads = self.reads.into_inner();
        if !reads.is_empty() {
            let (keys, ranges) = reads.into_parts();
            // A written key is validated as a write.
            read_keys.extend(keys.into_iter().filter(|key| !self.writes.contains_key(key)));
            read_ranges = ranges;
        }
        let writes = self.writes.into_iter().map(|(key, change)| (key.into(), change)).collect();
        Commit { snapshot: self.snapshot, writes, read_keys, read_ranges }
    }

    /// The writes in the order of their keys, for a commit that needs no validation.
    #[inline]
    #[doc(hidden)]
    pub fn into_writes(self) -> impl DoubleEndedIterator<Item = (Vec<u8>, Change)> + ExactSizeIterator {
        self.writes.into_iter().map(|(key, change)| (key.into(), change))
    }

    /// The transaction's own write to a key, if there is one. `Some(None)` is a removal.
    pub(super) fn own(&self, key: &[u8]) -> Option<&Change> {
        self.writes.get(key)
    }

    /// The transaction's own writes in a range, whose start must not be after its end.
    pub(super) fn own_in(
        &self,
        (start, end): &KeyRange,
    ) -> impl DoubleEndedIterator<Item = (&Vec<u8>, &Change)> + use<'_> {
        self.writes.range::<Vec<u8>, _>((start.as_ref(), end.as_ref())).map(|(key, change)| (&**key, change))
    }

    /// What each write has replaced, in the order of the writes.
    pub(super) fn undo(&self) -> &[(Vec<u8>, Option<Change>)] {
        &self.undo
    }

    pub(super) fn record_key(&self, key: &[u8], read: Read) {
        self.record_unlocked(Some(key), read);
        let is_estimate = key.first() == Some(&super::space::ESTIMATES);
        if !is_estimate && !self.claims_key(key, read) && self.validates(read) {
            self.reads.borrow_mut().add_key(key);
        }
    }

    pub(super) fn record_range(&self, range: &KeyRange, read: Read) {
        match &range.0 {
            Bound::Included(start) | Bound::Excluded(start) => self.record_unlocked(Some(start), read),
            Bound::Unbounded => self.record_unlocked(None, read),
        }
        if self.validates(read) && !self.claims_range(range, read) {
            self.reads.borrow_mut().add_range(range);
        }
    }

    /// Whether the commit validates reads of this kind.
    pub(super) fn validates(&self, read: Read) -> bool {
        !self.read_only && !self.alone && (read != Read::Data || self.isolation == Isolation::Serializable)
    }

    pub(super) fn declare_private(&self, table: &[u8]) {
        assert!(!self.past && super::space::is_data(table), "only rows of the present are private");
        if self.refuses_write(table) {
            self.private_tables.borrow_mut().push(table.to_vec());
        }
    }

    #[inline]
    pub(super) fn refuses_write(&self, key: &[u8]) -> bool {
        self.is_read_only() && !self.private_tables.borrow().iter().any(|table| key.starts_with(table))
    }

    pub(super) fn write(&mut self, key: Vec<u8>, value: Change) -> Result<(), Error> {
        if self.refuses_write(&key) {
            return Err(Error::ReadOnly);
        }
        if let Some(mut claims) = self.implicit_claims() {
            claims.wrote(&key, value.is_none());
        }
        if self.shadow().is_some() {
            self.note_write(&key, value.as_deref());
        }
        if let Some(value) = value.as_ref().filter(|_| super::space::is_data(&key)) {
            self.overflow.added += (key.len() + value.len()) as u64;
        }
        self.overflow.buffered += memory_of_write(&key, &value);
        // The key itself goes to the commit, which can use its spare memory.
        let (_, before) = self.undo.push_mut((key.clone(), None));
        if let Some(replaced) = self.writes.insert(key.into(), value) {
            *before = Some(replaced);
        }
        Ok(())
    }

    /// See [`super::Transaction::fresh_row`]. A rollback does not free numbers.
    pub(super) fn fresh_row(&mut self) -> RowNumber {
        let count = self.rows;
        self.rows += 1;
        RowNumber { snapshot: self.snapshot, count, transaction: self.identity }
    }

    /// Moves a READ COMMITTED transaction to a later snapshot. What it has written, or read under validation, must not
    /// have changed in between, because its commit will only check for changes after the new snapshot.
    pub fn advance<S: Storage>(&mut self, store: &Store<S>, to: Version) -> Result<Result<(), Conflict>, Error> {
        assert!(self.moves(), "the transaction has one snapshot");
        if to <= self.snapshot {
            return Ok(Ok(()));
        }
        if self.needs_validation()
            && let Err(conflict) = self.validate(store)?
        {
            return Ok(Err(conflict));
        }
        self.snapshot = to;
        Ok(Ok(()))
    }

    /// Whether [`Txn::advance`] may have to read many spilled writes, because the store has forgotten which keys others have changed.
    #[doc(hidden)]
    pub fn is_slow_to_advance<S: Storage>(&self, store: &Store<S>) -> bool {
        self.spilled().is_some() && store.keys_since(self.snapshot).is_none()
    }

    /// Like [`Txn::advance`], while others use the store. What they commit meanwhile lies beyond `to`, and may or may not conflict.
    /// Once `cancelled` is set, the transaction stays at its snapshot.
    #[doc(hidden)]
    pub fn advance_shared<S: Storage>(
        &mut self,
        store: &Latch<Store<S>>,
        to: Version,
        (pause, cancelled): (&dyn Fn(), &AtomicBool),
    ) -> Result<Result<(), Conflict>, Error> {
        assert!(self.moves() && to >= self.snapshot, "the snapshot cannot move to {to}");
        let verdict = self.find_conflict(Reader::shared(store, self.snapshot).interrupted(pause, cancelled))?;
        // Garbage collection may have removed a tombstone before the search came to it.
        let watermark = store.read().watermark();
        if self.snapshot < watermark {
            return Ok(Err(Conflict::TooOld { watermark }));
        }
        if verdict.is_ok() && !cancelled.load(Ordering::Relaxed) {
            self.snapshot = to;
        }
        Ok(verdict)
    }

    fn needs_validation(&self) -> bool {
        self.has_writes()
            || !self.reads.borrow().is_empty()
            || self.spilled().is_some()
            || self.claims().is_some_and(|claims| claims.has_reads())
    }

    /// Decides whether the transaction could commit now, see [`Store::validate`].
    #[doc(hidden)]
    pub fn validate<S: Storage>(&self, store: &Store<S>) -> Result<Result<(), Conflict>, Error> {
        self.validate_by(Reader::new(store, self.snapshot))
    }

    /// Like [`Txn::validate`], while others use the store. Nobody may commit meanwhile.
    #[doc(hidden)]
    pub fn validate_shared<S: Storage>(&self, store: &Latch<Store<S>>) -> Result<Result<(), Conflict>, Error> {
        self.validate_by(Reader::shared(store, self.snapshot))
    }

    fn validate_by<S: Storage>(&self, reader: Reader<'_, S>) -> Result<Result<(), Conflict>, Error> {
        let verdict = self.find_conflict(reader)?;
        if verdict.is_ok()
            && should_check!(
                "nobody has changed what a valid transaction has used",
                32 * self.shadow_size().min(WINDOW)
            )
        {
            reader.with(|store| self.check_valid(store))?;
        }
        Ok(verdict)
    }

    fn find_conflict<S: Storage>(&self, reader: Reader<'_, S>) -> Result<Result<(), Conflict>, Error> {
        if self.claims.is_some() && reader.with(|store| self.is_untouched(store))? {
            return self.spilled().map_or(Ok(Ok(())), |spilled| Store::validate_spilled(reader, spilled));
        }
        if let Err(conflict) = reader.with(|store| store.validate_existing(&self.existing(), self.snapshot))? {
            return Ok(Err(conflict));
        }
        let commit = self.clone().into_commit();
        match (reader.with(|store| store.validate(&commit))?, self.spilled()) {
            (Ok(()), Some(spilled)) => Store::validate_spilled(reader, spilled),
            (result, _) => Ok(result),
        }
    }

    /// See [`super::Transaction::savepoint`].
    pub fn savepoint(&self) -> Savepoint {
        Savepoint(self.spilled_count() + self.undo.len(), self.notes.len())
    }

    pub(super) fn note(&mut self, note: Vec<u8>) {
        self.overflow.noted += memory_of_note(&note);
        self.notes.push(note);
    }

    /// See [`super::Transaction::collected`].
    #[doc(hidden)]
    pub fn collected(&self) -> usize {
        self.overflow.noted + self.reads.borrow().memory() + self.claims().map_or(0, |claims| claims.collected())
    }

    /// Undoes all writes since the savepoint, the latest first.
    pub fn rollback_to(&mut self, savepoint: Savepoint) {
        let freed = self.notes.iter().skip(savepoint.1).map(|note| memory_of_note(note)).sum();
        self.overflow.noted = self.overflow.noted.saturating_sub(freed);
        if let Some(shadow) = &mut self.overflow.shadow {
            shadow.roll_back(savepoint.0);
        }
        assert!(savepoint.0 <= self.savepoint().0, "the savepoint is not of an earlier state of this transaction");
        if let Some(spilled) = self.overflow.spilled.as_mut().filter(|spilled| savepoint.0 < spilled.count) {
            spilled.roll_back(savepoint.0);
        }
        self.notes.truncate(savepoint.1);
        let kept = savepoint.0.saturating_sub(self.spilled_count());
        for (key, before) in self.undo.drain(kept..).rev() {
            match before {
                Some(value) => self.writes.insert(key.into(), value),
                None => self.writes.remove(&key),
            };
        }
        self.check_buffer();
    }
}

/// Writes that move to the store.
impl Txn {
    /// The bytes of the writes that are in memory.
    #[doc(hidden)]
    pub fn buffered(&self) -> usize {
        self.overflow.buffered
    }

    /// Whether the keys and values that are written in memory have more than this many bytes.
    #[doc(hidden)]
    pub fn is_larger_than(&self, bytes: usize) -> bool {
        let size = |(key, value): (&WrittenKey, &Change)| key.len() + value.as_ref().map_or(0, Vec::len);
        self.buffered() > bytes && self.writes.iter().map(size).sum::<usize>() > bytes
    }

    /// Whether the writes in memory are so many that they should spill.
    #[doc(hidden)]
    pub fn should_spill(&self) -> bool {
        self.buffered() > BUFFER.get().min(self.overflow.memory.map_or(usize::MAX, |bytes| bytes / 3))
    }

    pub(super) fn spilled(&self) -> Option<&Spilled> {
        self.overflow.spilled.as_deref()
    }

    /// How many writes came before the first one of [`Txn::undo`].
    pub(super) fn spilled_count(&self) -> usize {
        self.spilled().map_or(0, |spilled| spilled.count)
    }

    /// The key space that the store has to discard when the transaction has ended.
    #[doc(hidden)]
    pub fn spill_id(&self) -> Option<SpillId> {
        self.spilled().map(|spilled| spilled.id)
    }

    /// All writes and read keys in memory, as a spill stores them. A savepoint may need a write that was replaced since.
    pub(super) fn spill_batch(&self, id: SpillId) -> (Batch, Runs) {
        let read = &self.reads.borrow().keys;
        let only_read = read.iter().filter(|key| !self.writes.contains_key(*key));
        let mut numbered: Vec<_> = self.undo.iter().zip(self.spilled_count() + 1..).collect();
        numbered.sort_by_key(|((key, _), _)| key);
        let by_key = numbered.chunk_by(|((a, _), _), ((b, _), _)| a == b);
        let writes = by_key.zip(&self.writes).flat_map(|(numbered, (key, last))| {
            assert_eq!(numbered[0].0.0, **key, "the undo log has the keys of the writes");
            // Each write has kept the one before it.
            let changes = numbered.iter().filter_map(|((_, before), _)| before.as_ref()).chain([last]);
            let was_read = read.contains(&**key);
            numbered.iter().zip(changes).map(move |((_, sequence), change)| Write {
                key,
                sequence: *sequence,
                change,
                was_read,
            })
        });
        let (mut ordered, mut batch) = (Vec::with_capacity(self.undo.len()), Batch::default());
        ordered.extend(writes);
        let runs = self.spilled().map_or(&Runs::default(), |spilled| &spilled.runs).spill(id, &ordered, &mut batch);
        only_read.map(|key| id.pair(key, 0, None, true)).for_each(|(key, value)| batch.set(key, value));
        (batch, runs)
    }

    /// What the transaction has in the key space `id`, which may be new.
    pub(super) fn spilled_into(&mut self, id: SpillId) -> &mut Spilled {
        self.overflow.spilled.get_or_insert_with(|| Box::new(Spilled::new(id)))
    }

    /// Frees the memory of what [`Txn::spill_batch`] has returned.
    pub(super) fn note_spilled(&mut self, id: SpillId, runs: Runs) {
        self.spilled_into(id).runs.add(runs);
        self.spilled_into(id).count += self.undo.len();
        self.overflow.buffered = 0;
        self.writes.clear();
        self.undo.clear();
        self.reads.get_mut().clear_keys();
        self.check_buffer();
    }
}
