//! The part of a transaction that only one with locks uses.

use std::cell::RefMut;
use std::collections::BTreeSet;
use std::ops::Bound;

use super::Txn;
use crate::locks::{Lock, Mode};
use crate::{Claims, Error, Isolation, Mark, PackedKeys, Read, Savepoint, Store, Version, space};
use engine_storage::{KeyRange, Storage};

impl Txn {
    #[inline]
    #[doc(hidden)]
    pub fn claims(&self) -> Option<RefMut<'_, Claims>> {
        self.claims.as_ref().map(|claims| claims.borrow_mut())
    }

    /// Lets the transaction take locks from now on. One that reads the past needs no implicit ones.
    #[doc(hidden)]
    pub fn take_locks(&mut self, implicit: bool) -> &mut Claims {
        let claims = self.claims.get_or_insert_default().get_mut();
        claims.limit = self.overflow.memory.map(|bytes| bytes / 3 * 2);
        claims.implicit |= implicit && !self.past;
        claims
    }

    #[doc(hidden)]
    pub fn mark(&self) -> Mark {
        self.claims().map(|claims| claims.mark()).unwrap_or_default()
    }

    #[doc(hidden)]
    pub fn roll_back_claims(&mut self, mark: Mark) {
        if let Some(mut claims) = self.claims() {
            claims.roll_back(mark);
        }
    }

    /// Moves a transaction that has not read any rows to a later snapshot.
    #[doc(hidden)]
    pub fn begin_at(&mut self, snapshot: Version) {
        if !self.past && !self.has_writes() {
            self.snapshot = self.snapshot.max(snapshot);
        }
    }

    #[inline]
    pub(crate) fn implicit_claims(&self) -> Option<RefMut<'_, Claims>> {
        self.claims().filter(|claims| claims.implicit)
    }

    /// Claims the lock for a read. Returns false if the read must outlast a rollback to a savepoint.
    pub(super) fn claims_key(&self, key: &[u8], read: Read) -> bool {
        let Some(mut claims) = self.implicit_claims().filter(|_| read != Read::Data) else { return false };
        claims.read(key, self.validates(read));
        self.isolation != Isolation::Serializable
    }

    /// Like [`Txn::claims_key`].
    pub(super) fn claims_range(&self, range: &KeyRange, read: Read) -> bool {
        let Some(mut claims) = self.implicit_claims().filter(|_| read != Read::Data) else { return false };
        claims.read_range(range);
        self.isolation != Isolation::Serializable
    }

    /// Notes a read in the table of `key`, if neither a lock nor validation protects it. See [`crate::UnlockedReads`].
    #[inline]
    pub(crate) fn record_unlocked(&self, key: Option<&[u8]>, read: Read) {
        if self.claims.is_some()
            && !self.read_only
            && !self.validates(read)
            && key.is_none_or(space::is_data)
            && let Some(mut claims) = self.implicit_claims()
        {
            claims.unlocked.add(key, self.snapshot);
        }
    }

    pub(crate) fn record_existence(&self, key: &[u8], exists: bool) {
        if self.implicit_claims().is_none() {
            return self.record_key(key, Read::Constraint);
        }
        if self.validates(Read::Data) {
            self.record_key(key, Read::Data);
        }
        if let Some(mut claims) = self.claims().filter(|_| exists) {
            claims.claim(key, Mode::FOR_KEY_SHARE);
            claims.require(key);
        }
    }

    /// Adds the reads of the claims to the others, except for [`Txn::existing`].
    pub(super) fn record_claimed_reads(&self) {
        let Some(claims) = self.claims() else { return };
        let mut reads = self.reads.borrow_mut();
        for Lock { key, end, .. } in claims.reads().iter().filter(|read| read.mode != Mode::FOR_KEY_SHARE) {
            match end {
                None => reads.add_key(key),
                Some(end) => reads.add_range(&(Bound::Included(key.to_vec()), Bound::Excluded(end.to_vec()))),
            }
        }
    }

    /// The keys that nobody may have removed when the transaction commits.
    #[doc(hidden)]
    pub fn existing(&self) -> PackedKeys {
        self.claims().map(|claims| claims.existing().collect()).unwrap_or_default()
    }

    /// Whether it is certain that no write or read in memory has a conflict. This looks at what others have changed, so a long
    /// transaction does not pay for all its writes in each statement.
    pub(super) fn is_untouched<S: Storage>(&self, store: &Store<S>) -> Result<bool, Error> {
        let (Some(changed), Some(claims)) = (store.keys_since(self.snapshot), self.claims()) else { return Ok(false) };
        let reads = self.reads.borrow();
        for key in changed {
            let is_touched = match claims.read_mode(key) {
                Some(Mode::FOR_KEY_SHARE) => store.removed_since(key, self.snapshot)?.is_some(),
                mode => mode.is_some(),
            };
            if is_touched || self.writes.contains_key(key) || reads.keys.contains(key) || reads.covers(key) {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// The rows that were written since a savepoint. `None` if another transaction has removed one: it may have another key
    /// now.
    #[doc(hidden)]
    pub fn rows_since<S: Storage>(
        &self,
        Savepoint(start, _): Savepoint,
        store: &Store<S>,
    ) -> Result<Option<BTreeSet<Vec<u8>>>, Error> {
        let Some(start) = start.checked_sub(self.spilled_count()) else { return Ok(None) };
        let mut rows = BTreeSet::new();
        for (key, _) in self.undo[start..].iter().filter(|(key, _)| space::is_row(key)) {
            if store.removed_since(key, self.snapshot)?.is_some() {
                return Ok(None);
            }
            rows.insert(key.clone());
        }
        Ok(Some(rows))
    }
}
