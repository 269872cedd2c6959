//! Keys and values without SQL: transactions, ranges and prefixes.
//!
//! ```
//! use engine::Database;
//!
//! let database = Database::transient();
//! database.update(|keys| {
//!     keys.set("user/1", "Ada")?;
//!     keys.set("user/2", "Grace")
//! })?;
//! let users = database.view(|keys| keys.prefix("user/")?.collect::<Result<Vec<_>, _>>())?;
//! assert_eq!(users[1], (b"user/2".to_vec(), b"Grace".to_vec()));
//! # Ok::<(), engine::sql::Failure>(())
//! ```
//!
//! The pairs are in the same store as the tables, with the same transactions, durability and limits. They have a key space
//! of their own, so SQL does not see them. A transaction is a closure, because it may have to run again.

use std::ops::{Bound, RangeBounds};

use super::Database;
use crate::encoding::keycode::prefix_range;
use crate::mvcc::{Isolation, Read, Transaction, Txn, View};
use crate::sql::{Error, Failure, SqlState};
use crate::storage::{KeyRange, Pair, Storage};

type Result<T> = std::result::Result<T, Failure>;

/// The first byte of these keys in the store. Those of tables and of the catalog are lower.
const KEYS: u8 = 0x10;

/// The keys and values in a transaction. They are ordered by the bytes of the keys.
pub struct Keys<'t>(&'t mut dyn Transaction);

impl<S: Storage> Database<S> {
    /// Reads keys at one moment, while others may change them.
    pub fn view<T>(&self, read: impl FnOnce(&Keys<'_>) -> Result<T>) -> Result<T> {
        let hold = self.0.snapshots.hold();
        let mut txn = Txn::new(self.0.snapshots.begin(&hold, None)?, Isolation::Snapshot, true);
        read(&Keys(&mut View::shared(&self.0.store, &mut txn)))
    }

    /// Changes keys in a transaction, which commits if `change` succeeds. Transactions take effect as if they ran one after
    /// the other. If another one has changed what `change` has read or written, `change` runs again.
    pub fn update<T>(&self, mut change: impl FnMut(&mut Keys<'_>) -> Result<T>) -> Result<T> {
        let hold = self.0.snapshots.hold();
        loop {
            let at = self.0.hold_end(&hold);
            let mut txn = Txn::new(at, Isolation::Serializable, false);
            let result = change(&mut Keys(&mut self.0.view(&mut txn)));
            let _spill = self.0.spill_guard(&txn);
            let last = if result.is_ok() && txn.has_writes() {
                match self.0.commit(&mut self.0.committing.write(), txn) {
                    Err(Failure::Sql(Error { state: SqlState::SERIALIZATION_FAILURE, .. })) => continue,
                    committed => committed?,
                }
            } else {
                at
            };
            // Also without writes: the result must not rest on commits that a crash can undo.
            self.0.publish(last)?;
            if last > at {
                hold.release();
                self.0.keep_up();
            }
            return result;
        }
    }
}

impl Keys<'_> {
    /// The value of a key in the transaction's snapshot, or the one that the transaction has set.
    pub fn get(&self, key: impl AsRef<[u8]>) -> Result<Option<Vec<u8>>> {
        Ok(self.0.get(&stored(key.as_ref()), Read::Data)?)
    }

    /// The pairs of a range, in the order of their keys. The iterator also goes backwards.
    pub fn range<K: AsRef<[u8]>>(
        &self,
        range: impl RangeBounds<K>,
    ) -> Result<impl DoubleEndedIterator<Item = Result<Pair>> + '_> {
        let bound = |bound: Bound<&K>, open| match bound {
            Bound::Included(key) => Bound::Included(stored(key.as_ref())),
            Bound::Excluded(key) => Bound::Excluded(stored(key.as_ref())),
            Bound::Unbounded => open,
        };
        let (first, last) = prefix_range(&[KEYS]);
        self.scan((bound(range.start_bound(), first), bound(range.end_bound(), last)))
    }

    /// The pairs whose keys begin with `prefix`. As [`Keys::range`].
    pub fn prefix(&self, prefix: impl AsRef<[u8]>) -> Result<impl DoubleEndedIterator<Item = Result<Pair>> + '_> {
        self.scan(prefix_range(&stored(prefix.as_ref())))
    }

    fn scan(&self, range: KeyRange) -> Result<impl DoubleEndedIterator<Item = Result<Pair>> + '_> {
        let pairs = self.0.scan(range, Read::Data)?;
        Ok(pairs.map(|pair| {
            let (mut key, value) = pair?;
            key.remove(0);
            Ok((key, value))
        }))
    }

    /// Sets the value of a key. Fails within [`Database::view`].
    pub fn set(&mut self, key: impl AsRef<[u8]>, value: impl AsRef<[u8]>) -> Result<()> {
        Ok(self.0.set(stored(key.as_ref()), value.as_ref().to_vec())?)
    }

    /// Removes a key, which need not exist.
    pub fn remove(&mut self, key: impl AsRef<[u8]>) -> Result<()> {
        Ok(self.0.delete(stored(key.as_ref()))?)
    }
}

fn stored(key: &[u8]) -> Vec<u8> {
    [&[KEYS], key].concat()
}
