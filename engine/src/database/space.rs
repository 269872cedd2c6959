//! Keeps an embedded database from filling its disk so far that it could not be emptied again.

use crate::mvcc::{Effect, Txn};
use crate::node::room::{ADVICE, reserve_for_data};
use crate::sql::{Error, Failure, SqlState};
use crate::storage::Storage;

knob! {
    /// A database keeps no reserve that would be smaller, so that it still works on a tiny disk.
    LEAST_RESERVE = "database.least_reserve", 512 << 10, at least 0
}

/// How many bytes commits may add before the disk is measured again, which is a system call.
#[derive(Default)]
pub(super) struct Allowance(u64);

impl Allowance {
    /// Returns false if the transaction needs [`Allowance::renew`].
    pub fn spend(&mut self, txn: &Txn) -> bool {
        // Even a small commit can put a whole page into the log.
        self.0 = self.0.saturating_sub(txn.added_bytes() + 4_096);
        self.0 > 0
    }

    /// Fails if the transaction would take space from the reserve, and frees none.
    pub fn renew(&mut self, txn: &Txn, storage: &impl Storage) -> Result<(), Failure> {
        let free = storage.free_space().map_err(Failure::Storage)?.unwrap_or(u64::MAX);
        // Writes that have left the memory are in the store already.
        let added = if txn.spill_id().is_some() { 0 } else { txn.added_bytes() };
        let reserve = reserve_for_data(&storage.status());
        self.0 = (free.saturating_sub(reserve + added) / 16).min(1 << 20);
        if self.0 == 0 && reserve >= LEAST_RESERVE.get() as u64 && txn.effect() == Effect::Adds {
            let hint = format!("the transaction has no effect; {ADVICE}");
            return Err(Error::new(SqlState::DISK_FULL, "the disk of the database is full").with_hint(hint).into());
        }
        Ok(())
    }
}
