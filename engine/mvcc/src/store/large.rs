//! Commits and discards transactions whose writes have [spilled](crate::spill), in steps of bounded size.
//!
//! 1. A marker in the transaction's key space names the next position.
//! 2. The writes are copied to versions at that position. No snapshot sees them, because the position is not applied.
//! 3. One small batch applies the position. That is the commit.
//! 4. The key space is discarded.
//!
//! After a crash or a full disk before step 3, the marker tells which versions to remove. That happens before another
//! commit takes the position. Others can read between any two steps, but they must not commit between steps 1 and 3.

use std::ops::Bound;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Weak};

use super::Store;
use crate::checks::shadow::ExpectedCommit;
use crate::layout::VersionKey;
use crate::reader::Reader;
use crate::recent::Recent;
use crate::spill::bundles::{Runs, of_bundle};
use crate::spill::{CHUNK, SpillId, Spilled, Use};
use crate::{Change, Conflict, Error, Time, Txn, Version};
use engine_base::disk::{self, ErrorKind};
use engine_storage::encoding::keycode::prefix_range;
use engine_storage::{self as storage, Batch, KeyRange, Storage};

knob! {
    /// A large transaction leaves this many bytes of the disk free, because discarding it needs space for the log.
    RESERVE = "mvcc.spill_reserve", 64 << 20, at least 0
}

/// What a transaction that adds nothing leaves free instead.
const RESERVE_AFTER_REMOVALS: u64 = 512 << 10;

#[derive(Default)]
pub(super) struct Spills {
    next: SpillId,
    /// The key spaces of transactions that may still be running.
    running: Vec<(SpillId, Weak<()>)>,
    /// The key spaces of transactions that have ended.
    ended: Vec<SpillId>,
    /// The transaction that has versions beyond the applied position, and its writes whose versions are not removed yet.
    unfinished: Option<(SpillId, KeyRange)>,
    /// See [`Store::note_free_space`].
    free: Option<u64>,
}

impl Spills {
    /// Finds what an earlier process has left.
    pub fn find(storage: &impl Storage, applied: Version) -> Result<Self, Error> {
        let (mut spills, mut from) = (Self::default(), SpillId::default().prefix());
        while let Some(key) = storage.scan_keys((Bound::Included(from), Bound::Unbounded)).next() {
            let key = key?;
            let id = SpillId::of(&key)?;
            if storage.get(&id.prefix())? == Some(marker(applied + 1)) {
                spills.unfinished = Some((id, id.all()));
            }
            spills.ended.push(id);
            spills.next = SpillId(spills.next.0.max(id.0 + 1));
            // The next id, among the single pairs or among the bundles.
            from = SpillId(id.0 + 1).prefix();
            from[0] = key[0];
        }
        Ok(spills)
    }

    /// A step check: nobody would discard a key space that the store has forgotten.
    pub fn check_known(&self, storage: &impl Storage, applied: Version) -> Result<(), Error> {
        for id in Self::find(storage, applied)?.ended {
            let is_running = self.running.iter().any(|(running, _)| *running == id);
            assert!(is_running || self.ended.contains(&id), "the writes of {id:?} are never discarded");
            assert!(id.0 < self.next.0, "{id:?} would be used again");
        }
        Ok(())
    }
}

fn marker(position: Version) -> Vec<u8> {
    position.to_be_bytes().to_vec()
}

/// A commit between steps 1 and 3.
pub struct LargeCommit {
    spilled: Spilled,
    position: Version,
    rest: KeyRange,
    /// How many versions it has written.
    pub written: u64,
    /// `None` unless step checks are on.
    expected: Option<Box<ExpectedCommit>>,
}

/// A spill that is under way. It takes steps of one [`CHUNK`], so that a node can use its store in between, and keeps its lead.
pub(crate) struct Spilling {
    /// How many more steps may discard leftovers, whose space the writes take first.
    discards: usize,
    /// The pairs that are not stored yet. `None` before the first of them.
    rest: Option<std::vec::IntoIter<(Vec<u8>, Change)>>,
    /// Those among the pairs.
    runs: Runs,
}

impl Spilling {
    pub fn of(txn: &Txn) -> Self {
        Self { discards: 1 + txn.buffered() / CHUNK.get(), rest: None, runs: Runs::default() }
    }
}

/// Takes pairs of about one [`CHUNK`].
fn next_chunk(pairs: &mut impl Iterator<Item = (Vec<u8>, Change)>) -> Batch {
    let (mut chunk, mut size) = (Batch::default(), 0);
    while size < CHUNK.get()
        && let Some((key, value)) = pairs.next()
    {
        size += key.len() + value.as_ref().map_or(0, Vec::len);
        chunk.operations.push((key, value));
    }
    chunk
}

impl<S: Storage> Store<S> {
    /// Moves the writes that a transaction has in memory into the store. If that fails, the transaction keeps them in memory.
    #[doc(hidden)]
    #[inline(never)]
    pub fn spill(&mut self, txn: &mut Txn) -> Result<(), Error> {
        let mut spilling = Spilling::of(txn);
        while self.spill_step(txn, &mut spilling)? {}
        Ok(())
    }

    /// Takes a step of [`Store::spill`], and returns whether another one must follow. The transaction must not change in between.
    pub(crate) fn spill_step(&mut self, txn: &mut Txn, spilling: &mut Spilling) -> Result<bool, Error> {
        txn.spilled().map_or(Ok(()), |spilled| self.check_spilled_here(spilled, txn.snapshot()))?;
        if spilling.discards > 0 && self.discard_step(None)? {
            spilling.discards -= 1;
            return Ok(true);
        }
        spilling.discards = 0;
        let (id, is_first) = (txn.spill_id().unwrap_or(self.spills.next), spilling.rest.is_none());
        if is_first {
            self.check_room_for(txn, id)?;
            self.spills.next = SpillId(self.spills.next.0.max(id.0 + 1));
            self.remove_orphans(txn)?;
        }
        let rest = spilling.rest.get_or_insert_with(|| {
            let (batch, runs) = txn.spill_batch(id);
            spilling.runs = runs;
            batch.operations.into_iter()
        });
        if let Err(error) = self.storage.apply(next_chunk(rest)) {
            if !is_first {
                txn.spilled_into(id).orphans =
                    txn.spill_batch(id).0.operations.into_iter().map(|(key, _)| key).collect();
            }
            return Err(error.into());
        }
        if txn.spilled().is_none() {
            self.spills.running.push((id, Arc::downgrade(&txn.spilled_into(id).lease)));
        }
        let has_more = !rest.as_slice().is_empty();
        if !has_more {
            txn.note_spilled(id, std::mem::take(&mut spilling.runs));
        }
        Ok(has_more)
    }

    /// Removes what a failed spill has stored. A rollback to a savepoint may have undone those writes since.
    fn remove_orphans(&mut self, txn: &mut Txn) -> Result<(), Error> {
        if let Some(&Spilled { id, ref orphans, .. }) = txn.spilled().filter(|spilled| !spilled.orphans.is_empty()) {
            self.storage.apply(Batch { operations: orphans.iter().map(|key| (key.clone(), None)).collect() })?;
            txn.spilled_into(id).orphans = Vec::new();
        }
        Ok(())
    }

    /// Fails if the store was replaced by a copy of another one since the transaction has spilled. Its writes are gone then.
    pub(super) fn check_spilled_here(&self, spilled: &Spilled, snapshot: Version) -> Result<(), Error> {
        if self.spills.running.iter().any(|(_, lease)| lease.as_ptr() == Arc::as_ptr(&spilled.lease)) {
            return Ok(());
        }
        Err(Error::SnapshotTooOld { snapshot, watermark: self.watermark })
    }

    /// Tells how many bytes the disk has left, for a storage that does not know that itself.
    #[doc(hidden)]
    pub fn note_free_space(&mut self, bytes: Option<u64>) {
        self.spills.free = bytes;
    }

    /// A transaction that adds nothing may use the reserve, or no large DELETE could empty a full disk.
    fn check_room_for(&self, txn: &Txn, id: SpillId) -> Result<(), storage::Error> {
        match self.check_room() {
            Err(error) if error.is_full() && txn.added_bytes() == 0 => {
                let pairs = txn.spill_batch(id).0.operations;
                let bytes = pairs.iter().map(|(key, value)| key.len() + value.as_ref().map_or(0, Vec::len)).sum();
                // The keys are neighbours, and are written twice: now, and to discard them.
                self.require_room(2 * self.storage.cost().of(1, bytes) + RESERVE_AFTER_REMOVALS)
            }
            result => result,
        }
    }

    fn check_room(&self) -> Result<(), storage::Error> {
        // With enough free pages, only the log grows. So the pages of a transaction that has filled the disk can be used.
        let reserve = RESERVE.get() as u64;
        let needed = if self.storage.status().garbage_disk_size() < reserve { reserve } else { reserve / 4 };
        self.require_room(needed)
    }

    fn require_room(&self, needed: u64) -> Result<(), storage::Error> {
        match self.storage.room_to_spill()?.or(self.spills.free) {
            Some(room) if room < needed => {
                Err(disk::Error::new("write a large transaction to", "data", ErrorKind::NoSpace).into())
            }
            _ => Ok(()),
        }
    }

    /// No version is later than this, except for those of an unfinished commit.
    pub(super) fn last_committed(&self) -> Version {
        if self.spills.unfinished.is_some() { self.applied } else { Version::MAX }
    }

    /// Like [`Store::validate`], for the spilled part of a transaction. It holds no lock between two chunks. It ends early
    /// if the reader is cancelled, and its verdict then means nothing.
    pub(crate) fn validate_spilled(reader: Reader<'_, S>, spilled: &Spilled) -> Result<Result<(), Conflict>, Error> {
        for mut rest in reader.with(|store| store.ranges_to_validate(spilled.id, reader.at)) {
            while let Some(uses) = reader.with(|store| store.next_uses(spilled, &mut rest))? {
                for Use { key, change, was_read } in uses {
                    match reader.with(|store| store.latest_version(&key))?.filter(|&version| version > reader.at) {
                        Some(version) if change.is_some() => return Ok(Err(Conflict::Write { key, version })),
                        Some(version) if was_read => return Ok(Err(Conflict::Read { key, version })),
                        _ => {}
                    }
                }
                reader.pause();
                if reader.cancelled().is_some_and(|cancelled| cancelled.load(Ordering::Relaxed)) {
                    return Ok(Ok(()));
                }
            }
        }
        Ok(Ok(()))
    }

    /// Other transactions have mostly changed far fewer keys than a large one, so only those are looked up if they are known.
    fn ranges_to_validate(&self, id: SpillId, since: Version) -> Vec<KeyRange> {
        let Some(tables) = self.recent.forgotten_tables(&(Bound::Unbounded, Bound::Unbounded), since) else {
            return vec![id.all()];
        };
        let single = |key: &[u8]| id.range(&(Bound::Included(key.to_vec()), Bound::Included(key.to_vec())));
        let tables = tables.map(|table| id.range(&prefix_range(table)));
        self.recent.keys_since(since).map(single).chain(tables).collect()
    }

    fn next_uses(&self, spilled: &Spilled, rest: &mut KeyRange) -> Result<Option<Vec<Use>>, Error> {
        let uses = spilled.take(&self.storage, rest, false, None, CHUNK.get())?;
        Ok((!uses.is_empty()).then_some(uses))
    }

    /// Step 1, for a transaction that is validated.
    #[doc(hidden)]
    #[inline(never)]
    pub fn begin_large(&mut self, mut txn: Txn) -> Result<LargeCommit, Error> {
        self.undo_unfinished()?;
        self.spill(&mut txn)?;
        let spilled = txn.spilled().expect("it has spilled just now").clone();
        let (id, position) = (spilled.id, self.applied + 1);
        self.storage.apply(Batch { operations: vec![(id.prefix(), Some(marker(position)))] })?;
        self.spills.unfinished = Some((id, id.all()));
        Ok(LargeCommit { spilled, position, rest: id.all(), written: 0, expected: txn.expected_commit() })
    }

    /// Continues step 2. Returns whether to call this again. After an error, the commit must be dropped.
    #[doc(hidden)]
    #[inline(never)]
    pub fn continue_large(&mut self, commit: &mut LargeCommit) -> Result<bool, Error> {
        let Some(uses) = self.next_uses(&commit.spilled, &mut commit.rest)? else { return Ok(false) };
        self.check_room()?;
        let mut batch = Batch::default();
        for Use { key, change, .. } in uses {
            let Some(value) = change else { continue };
            if let Some(tally) = &mut self.tally {
                tally.note(None, &key, value.as_deref());
            }
            if let Some(expected) = &mut commit.expected {
                expected.take_write(&key, value.as_deref());
            }
            batch.set(VersionKey::new(&key, commit.position, value.is_none()).into_bytes(), value.unwrap_or_default());
        }
        let written = batch.operations.len();
        self.storage.apply(batch)?;
        commit.written += written as u64;
        self.keep_sweeping(written)?;
        Ok(true)
    }

    /// Step 3.
    #[doc(hidden)]
    #[inline(never)]
    pub fn finish_large(&mut self, commit: &LargeCommit, time: Option<Time>) -> Result<Version, Error> {
        if let Some(expected) = &commit.expected {
            expected.check_all_taken();
        }
        let (id, position) = (commit.spilled.id, commit.position);
        let unfinished = self.spills.unfinished.take();
        assert_eq!(unfinished, Some((id, id.all())), "somebody has committed during a large commit");
        let result = self.commit_at(time, position, [], []);
        if self.applied == position {
            // The keys are too many to remember, and some may be of the schema.
            (self.recent, self.schema) = (Recent::new(position), position);
        } else {
            self.spills.unfinished = unfinished;
        }
        result.map(|()| position)
    }

    /// Notes that a transaction has ended, with or without a commit.
    #[doc(hidden)]
    pub fn end_spill(&mut self, id: SpillId) {
        self.spills.running.retain(|(running, _)| *running != id);
        self.spills.ended.push(id);
    }

    /// Does [`Store::end_spill`] for each transaction that was dropped.
    #[doc(hidden)]
    pub fn end_dropped_spills(&mut self) {
        let dropped = self.spills.running.extract_if(.., |(_, lease)| lease.strong_count() == 0);
        self.spills.ended.extend(dropped.map(|(id, _)| id));
    }

    pub(super) fn has_spills(&self) -> bool {
        !self.spills.running.is_empty() || self.has_leftovers()
    }

    /// Whether a transaction that has ended has left something to discard.
    #[doc(hidden)]
    pub fn has_leftovers(&self) -> bool {
        !self.spills.ended.is_empty()
    }

    /// Continues step 4 for one transaction that has ended, or for any. Returns whether it has made progress. On a full
    /// disk it makes none.
    #[doc(hidden)]
    #[inline(never)]
    pub fn discard_step(&mut self, only: Option<SpillId>) -> Result<bool, Error> {
        let Some(&id) = self.spills.ended.iter().find(|&&id| only.is_none_or(|only| id == only)) else {
            return Ok(false);
        };
        let is_unfinished = self.spills.unfinished.as_ref().is_some_and(|(unfinished, _)| *unfinished == id);
        match if is_unfinished { self.undo_step() } else { self.remove_step(id).map(|()| true) } {
            Err(Error::Storage(error)) if error.is_full() => Ok(false),
            result => result,
        }
    }

    fn remove_step(&mut self, id: SpillId) -> Result<(), Error> {
        let (mut batch, mut size) = (Batch::default(), 0);
        for pair in [id.prefix(), of_bundle(id.prefix())]
            .into_iter()
            .flat_map(|prefix| self.storage.scan(prefix_range(&prefix)))
        {
            let (key, value) = pair?;
            size += key.len() + value.len();
            batch.delete(key);
            if size >= CHUNK.get() {
                break;
            }
        }
        if batch.is_empty() {
            self.spills.ended.retain(|ended| *ended != id);
        }
        Ok(self.storage.apply(batch)?)
    }

    /// Frees the next position for another commit.
    pub(super) fn undo_unfinished(&mut self) -> Result<(), Error> {
        while self.undo_step()? {}
        Ok(())
    }

    /// Removes some versions of an unfinished commit, and its marker after the last one. Returns false if there is none.
    #[doc(hidden)]
    pub fn undo_step(&mut self) -> Result<bool, Error> {
        let Some((id, mut rest)) = self.spills.unfinished.clone() else { return Ok(false) };
        let uses = self.next_uses(&Spilled::new(id), &mut rest)?;
        let mut batch = Batch::default();
        for Use { key, .. } in uses.iter().flatten() {
            // After a crash nobody knows which writes were rolled back, so the version can be of either kind.
            for tombstone in [true, false] {
                batch.delete(VersionKey::new(key, self.applied + 1, tombstone).into_bytes());
            }
        }
        if uses.is_none() {
            batch.delete(id.prefix());
        }
        self.storage.apply(batch)?;
        self.spills.unfinished = uses.map(|_| (id, rest));
        Ok(true)
    }
}
