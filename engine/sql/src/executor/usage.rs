//! Counts what an operator reads of a table, for the [statistics views](crate::cache::usage).

use std::ops::Bound::Unbounded;

use super::Context;
use crate::algebra::{KeyRange, Scan};
use crate::cache::usage::{AccessPath, Counts, Ledger};

/// Dropping it adds its counts to those of the session.
pub(super) struct ScanCounter<'a> {
    ledger: Option<&'a Ledger>,
    plan: &'a Scan,
    pub scans: usize,
    /// Rows or index entries, before the filter.
    pub read: usize,
}

impl<'a> ScanCounter<'a> {
    pub fn new(ctx: &Context<'a>, plan: &'a Scan) -> Self {
        Self { ledger: ctx.ledger, plan, scans: 0, read: 0 }
    }
}

impl Drop for ScanCounter<'_> {
    fn drop(&mut self) {
        let Some(ledger) = self.ledger else { return };
        let Scan { table, access, .. } = self.plan;
        let (path, fetches) = match (access.index, &access.ranges[..]) {
            (Some(index), _) => (AccessPath::of(&table.indexes[index]), !access.only),
            (None, [KeyRange { prefix, low: Unbounded, high: Unbounded }]) if prefix.is_empty() => {
                (AccessPath::Table, false)
            }
            (None, _) => (AccessPath::PrimaryKey, true),
        };
        let (scans, read) = (self.scans as u64, self.read as u64);
        ledger.add(
            (table.id, path),
            Counts { scans, read, fetched: if fetches { read } else { 0 }, ..Counts::default() },
        );
    }
}
