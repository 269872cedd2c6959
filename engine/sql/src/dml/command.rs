//! Who has written a row since its statement began.
//!
//! PostgreSQL stamps each version of a row with the *command* that wrote it. All parts of a WITH are one command, and each statement
//! of a trigger or function is another. The stamp decides what happens when a statement meets a row that is no longer the one of its
//! start:
//!
//! | the statement | the row was changed by its own command | by a trigger or function |
//! | --- | --- | --- |
//! | UPDATE, DELETE | skips it | 27000 |
//! | MERGE | 21000 | 27000 |
//! | ON CONFLICT DO UPDATE | 21000 | 21000 |
//!
//! Our rows have no stamps. But a transaction numbers its writes, and finds the first one to a key since a savepoint, also among those
//! that have spilled. So a command only has to know which numbers are its own: one bit for each write.

use std::ops::Range;

use super::Result;
use crate::memory::Reservation;
use engine_mvcc::{Past, Transaction};

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Author {
    /// The statement, in any of its parts.
    Own,
    /// A trigger or function.
    Routine,
}

pub(super) struct Command {
    start: Past,
    /// The number of the first write since the start.
    first: usize,
    /// A bit for each write from `first` on. It is set if the command has updated or deleted a row with that write.
    own: Vec<u64>,
}

impl Command {
    pub fn begin(txn: &dyn Transaction) -> Self {
        let start = txn.savepoint();
        Self { start: Past::at(start), first: start.writes(), own: Vec::new() }
    }

    /// Whether anybody has written at the key of a row since the start.
    pub fn is_written(&mut self, txn: &dyn Transaction, row_key: &[u8]) -> Result<bool> {
        Ok(self.first_write(txn, row_key)?.is_some())
    }

    /// Who has replaced or removed a row that was there at the start. `None` if it is still there.
    pub fn author(&mut self, txn: &dyn Transaction, row_key: &[u8]) -> Result<Option<Author>> {
        let Some(bit) = self.first_write(txn, row_key)?.map(|number| number - self.first) else { return Ok(None) };
        let is_own = self.own.get(bit / 64).is_some_and(|word| word >> (bit % 64) & 1 == 1);
        Ok(Some(if is_own { Author::Own } else { Author::Routine }))
    }

    fn first_write(&mut self, txn: &dyn Transaction, row_key: &[u8]) -> Result<Option<usize>> {
        if txn.savepoint().writes() == self.first {
            return Ok(None);
        }
        Ok(txn.past(&mut self.start).first_hidden_write(row_key)?)
    }

    /// Notes the numbers of the writes with which the command has updated or deleted a row.
    pub fn note(&mut self, writes: Range<usize>, memory: &mut Reservation) -> Result<()> {
        let words = (writes.end - self.first).div_ceil(64);
        if words > self.own.len() {
            memory.add((words - self.own.len()) * size_of::<u64>())?;
            self.own.resize(words, 0);
        }
        for bit in writes.map(|number| number - self.first) {
            self.own[bit / 64] |= 1 << (bit % 64);
        }
        Ok(())
    }
}
