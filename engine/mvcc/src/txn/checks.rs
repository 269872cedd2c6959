//! Step checks of a transaction: its buffer, its claims and its validation against its [`Shadow`].

use super::Txn;
use crate::checks::plain::only;
use crate::checks::sample;
use crate::checks::shadow::{ExpectedCommit, ReadSet, Shadow, Span, Write};
use crate::locks::{Lock, Mode};
use crate::{Commit, Error, Isolation, Read, Store, space};
use engine_storage::{KeyRange, Storage};

/// What keeps others from changing something that a transaction has read.
enum Protection {
    Nothing,
    /// Until a rollback to an earlier savepoint.
    Claims,
    ReadSet,
}

impl Txn {
    #[inline]
    pub(crate) fn shadow(&self) -> Option<&Shadow> {
        self.overflow.shadow.as_deref()
    }

    pub(super) fn shadow_size(&self) -> usize {
        self.shadow().map_or(0, Shadow::size)
    }

    /// Notes a write that has claimed its lock, and is buffered next.
    pub(super) fn note_write(&mut self, key: &[u8], value: Option<&[u8]>) {
        if let Some(claims) = self.implicit_claims().filter(|claims| space::is_data(key) && !claims.is_loading(key))
            && should_check!("a write has claimed its lock", claims.locks().len())
        {
            let mode = if value.is_some() { Mode::FOR_NO_KEY_UPDATE } else { Mode::FOR_UPDATE };
            assert!(has_lock(claims.locks(), key, mode), "{key:02x?} is written without a lock of mode {mode:?}");
        }
        let write = Write { number: self.savepoint().0 + 1, value: value.map(crc32fast::hash) };
        let Some(shadow) = &mut self.overflow.shadow else { return };
        shadow.writes.entry(key.to_vec()).or_default().push(write);
        if shadow.is_full() {
            self.overflow.shadow = None;
        }
    }

    fn protection(&self, read: Read) -> Protection {
        match (self.isolation, read) {
            _ if self.read_only || self.alone => Protection::Nothing,
            (Isolation::Serializable, _) => Protection::ReadSet,
            (_, Read::Data) => Protection::Nothing,
            _ if self.implicit_claims().is_some() => Protection::Claims,
            _ => Protection::ReadSet,
        }
    }

    /// Notes that the store has answered a read. `lock` is what a transaction with locks needs for it, if it is of a row.
    pub(crate) fn note_key_read(&self, key: &[u8], read: Read, lock: Option<Mode>) {
        let Some(shadow) = self.shadow().filter(|shadow| !shadow.is_full()) else { return };
        if key.first() == Some(&space::ESTIMATES) {
            return;
        }
        match self.protection(read) {
            Protection::Nothing => {}
            Protection::ReadSet => {
                shadow.reads.borrow_mut().keys.insert(key.to_vec());
            }
            Protection::Claims => {
                // Spilled writes can be lost with their store, and then the shadow does not tell who has answered.
                if let Some(mode) = lock.filter(|_| space::is_data(key) && self.spilled().is_none())
                    && let Some(claims) = self.claims()
                {
                    assert!(has_lock(claims.locks(), key, mode), "{key:02x?} was read without a lock of mode {mode:?}");
                    assert!(claims.read_mode(key) >= Some(mode), "the locked read of {key:02x?} is not validated");
                }
            }
        }
    }

    pub(crate) fn note_range_read(&self, range: &KeyRange, read: Read) {
        let span = Span::of(range);
        let Some(shadow) = self.shadow().filter(|shadow| !shadow.is_full() && !span.is_empty()) else { return };
        match self.protection(read) {
            Protection::Nothing => {}
            Protection::ReadSet => {
                shadow.reads.borrow_mut().spans.insert(span);
            }
            Protection::Claims => {
                let contains = |lock: &Lock| lock.covers(&span.start) && lock.end.as_deref() >= span.end.as_deref();
                let is_validated = self.claims().is_some_and(|claims| claims.reads().iter().rev().any(contains));
                assert!(is_validated, "the locked read of {span:02x?} is not validated");
            }
        }
    }

    pub(super) fn check_buffer(&self) {
        let Some(shadow) = self.shadow() else { return };
        if !should_check!("the write buffer has the writes that are not rolled back", 4 * shadow.writes.len()) {
            return;
        }
        let in_memory = shadow.latest().filter(|(_, write)| write.number > self.spilled_count());
        let expected: Vec<_> = in_memory.map(|(key, write)| (key, write.value)).collect();
        let found: Vec<_> =
            self.writes.iter().map(|(key, value)| (&**key, value.as_deref().map(crc32fast::hash))).collect();
        assert_eq!(found, expected, "the write buffer differs from the writes");
        assert_eq!(self.has_writes(), !shadow.writes.is_empty(), "whether a transaction has writes");
        if self.has_written_only_rows() {
            assert_eq!(shadow.writes.keys().find(|key| !space::is_data(key)), None, "a schema change is overlooked");
        }
        let bytes: usize = self.writes.iter().map(|(key, value)| key.len() + value.as_ref().map_or(0, Vec::len)).sum();
        assert!(bytes <= self.buffered(), "{bytes} buffered bytes count as {}", self.buffered());
    }

    /// `None` without a shadow.
    pub(crate) fn expected_commit(&self) -> Option<Box<ExpectedCommit>> {
        let shadow = self.shadow()?;
        let mut reads = ReadSet::clone(&shadow.reads.borrow());
        if let Some(claims) = self.claims() {
            for lock in claims.reads().iter().filter(|lock| lock.mode > Mode::FOR_KEY_SHARE) {
                match &lock.end {
                    Some(end) => reads.spans.insert(Span { start: lock.key.to_vec(), end: Some(end.to_vec()) }),
                    None => reads.keys.insert(lock.key.to_vec()),
                };
            }
        }
        let writes = shadow.latest().map(|(key, write)| (key.clone(), write.value)).collect();
        Some(Box::new(ExpectedCommit { writes, reads }))
    }

    pub(super) fn into_checked_commit(self) -> Commit {
        self.check_buffer();
        let expected = self.expected_commit();
        let commit = self.assemble_commit();
        if let Some(mut expected) = expected {
            for (key, value) in &commit.writes {
                expected.take_write(key, value.as_deref());
            }
            expected.check_all_taken();
            expected.check_reads(&commit.read_keys.iter().cloned().collect(), &commit.read_ranges);
        }
        commit
    }

    /// For a transaction that has passed its validation just now.
    pub(super) fn check_valid<S: Storage>(&self, store: &Store<S>) -> Result<(), Error> {
        let Some(expected) = self.expected_commit().filter(|_| store.has_spills_of(self)) else { return Ok(()) };
        for key in sample(expected.writes.keys()).chain(sample(expected.reads.keys.iter())) {
            store.check_unchanged(&only(key), self.snapshot)?;
        }
        for span in sample(expected.reads.spans.iter()) {
            store.check_unchanged(&span.range(), self.snapshot)?;
        }
        store.check_not_removed(&self.existing(), self.snapshot)
    }
}

/// Of the modes of rows, a greater one excludes all that a lesser one does.
fn has_lock(locks: &[Lock], key: &[u8], mode: Mode) -> bool {
    locks.iter().rev().any(|lock| lock.mode >= mode && lock.covers(key))
}
