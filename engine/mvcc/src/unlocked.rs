//! The tables whose rows a transaction with locks has read without locking or validating them.
//!
//! An application can protect such reads by a lock on something else: it locks the row of a room, counts the bookings of that room,
//! and adds one. If the lock is lost for a moment, validation cannot tell whether the count still holds. But if the table of
//! bookings has not changed, the transaction might as well have run after it got the lock back.

use crate::locks::Key;
use crate::space::group_of;
use crate::{Store, Version};
use engine_storage::Storage;

#[derive(Clone, Debug, Default)]
pub struct UnlockedReads {
    /// The prefix of each table, with the snapshot of its first read.
    tables: Vec<(Key, Version)>,
    /// Whether the transaction may have read other tables too.
    is_incomplete: bool,
}

/// The reads do not count, because they are not serialised with their transaction.
impl PartialEq for UnlockedReads {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

impl UnlockedReads {
    /// Stands for reads of any tables.
    pub(crate) fn unknown() -> Self {
        Self { tables: Vec::new(), is_incomplete: true }
    }

    /// Notes a read in the table of `key`. Without a key, it can be any table.
    pub(crate) fn add(&mut self, key: Option<&[u8]>, snapshot: Version) {
        match key.map(group_of) {
            Some(table) if self.tables.iter().rev().any(|(known, _)| **known == *table) => {}
            Some(table) => self.tables.push((table.into(), snapshot)),
            None => self.is_incomplete = true,
        }
    }

    /// Whether it is certain that no commit has changed one of the tables since it was read.
    pub fn are_current<S: Storage>(&self, store: &Store<S>) -> bool {
        !self.is_incomplete && self.tables.iter().all(|(table, snapshot)| store.last_change(table) <= *snapshot)
    }
}
