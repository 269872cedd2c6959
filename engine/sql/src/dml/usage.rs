//! Counts the rows that a statement writes, for the [statistics views](crate::cache::usage).

use super::Change;
use crate::cache::usage::{AccessPath, Counts, Ledger};
use crate::schema::Table;

/// It adds to the session's counts only when the statement turns to another table, or ends.
pub(super) struct WriteCounter<'a> {
    ledger: Option<&'a Ledger>,
    table: u32,
    counts: Counts,
}

impl<'a> WriteCounter<'a> {
    pub fn new(ledger: Option<&'a Ledger>) -> Self {
        Self { ledger, table: 0, counts: Counts::default() }
    }

    #[inline]
    pub fn of(&mut self, table: &Table) -> &mut Counts {
        if self.table != table.id {
            self.flush();
            self.table = table.id;
        }
        &mut self.counts
    }

    pub fn add(&mut self, table: &Table, changes: &[Change]) {
        let counts = self.of(table);
        for change in changes {
            match change {
                Change { old: None, .. } => counts.inserted += 1,
                Change { new: None, .. } => counts.deleted += 1,
                _ => counts.updated += 1,
            }
        }
    }

    pub fn flush(&mut self) {
        if let Some(ledger) = self.ledger {
            ledger.add((self.table, AccessPath::Table), std::mem::take(&mut self.counts));
        }
    }
}
