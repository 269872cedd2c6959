//! How a new index meets the writers of its table, without meeting its readers.
//!
//! A transaction with locks does not validate the definition of a table, but [a key](space::altered) that a new index leaves alone.
//! A writer must not miss an index, though. So it belongs to one of two [groups](Writers), and also validates the key of its group.
//! To remove that key is a *fence*: no writer of the group that began before can commit afterwards.
//!
//! A fence first waits for the lock of the group, so that none of its writers has to fail. Later writers of the group queue behind
//! it. That is why there are two: once a table has an unfinished index, new writers join the second group, and pass the fence that
//! waits for the first one.

use crate::catalog::object_key;
use crate::error::Failure;
use crate::schema::Table;
use engine_mvcc::locks::Mode;
use engine_mvcc::{Claims, Transaction, space};

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Writers {
    /// They know of no unfinished index. Their lock is the one on the table.
    Ordinary,
    /// They maintain an unfinished index, and lock the key of their group.
    BesideBuild,
}

impl Writers {
    fn key(self, table: &Table) -> Vec<u8> {
        [&[space::WRITERS, self as u8], table.name.as_bytes()].concat()
    }

    /// The key that these writers lock in ROW EXCLUSIVE mode.
    pub(super) fn lock(self, table: &Table) -> Vec<u8> {
        match self {
            Self::Ordinary => object_key(&table.name),
            Self::BesideBuild => self.key(table),
        }
    }

    /// Waits for these writers, and makes those fail that it cannot wait for.
    pub fn fence(self, txn: &mut dyn Transaction, table: &Table) -> Result<(), Failure> {
        if let Some(mut claims) = txn.claims().filter(|claims| claims.implicit) {
            claims.claim(&self.lock(table), Mode::Share);
        }
        Ok(unclaimed(txn, |txn| txn.delete(self.key(table)))?)
    }
}

/// Claims a table whose rows or entries the transaction may write.
pub(super) fn claim(claims: &mut Claims, table: &Table, mode: Mode) {
    let group = if table.has_unfinished_index() { Writers::BesideBuild } else { Writers::Ordinary };
    if group == Writers::BesideBuild && mode == Mode::RowExclusive {
        claims.claim(&object_key(&table.name), Mode::RowShare);
        claims.claim(&group.lock(table), mode);
    } else {
        claims.claim(&object_key(&table.name), mode);
    }
    claims.validate(&group.key(table), Mode::FOR_SHARE);
}

/// Lets `write` write without claiming locks. The caller has claimed others in their place.
pub(crate) fn unclaimed<T>(txn: &mut dyn Transaction, write: impl FnOnce(&mut dyn Transaction) -> T) -> T {
    let was_implicit = txn.claims().is_some_and(|mut claims| std::mem::take(&mut claims.implicit));
    let result = write(txn);
    if let Some(mut claims) = txn.claims() {
        claims.implicit |= was_implicit;
    }
    result
}
