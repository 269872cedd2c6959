//! Statistics that keep themselves current in an embedded database. They are [`Estimates`], as on a node, so they take no locks,
//! and no transaction conflicts with them.
//!
//! To read a whole table is costly, so that must be rare. A table is due when half as many rows were written as it had.
//! While it grows, that reads three rows for each new one. A table whose rows are rewritten again and again is due less and less
//! often, down to once in ten rewrites.

use std::collections::BTreeMap;

use super::shared::Shared;
use crate::mvcc::{Isolation, Txn, Written};
use crate::sql::executor::Settings;
use crate::sql::{Estimates, Failure, Options, Prepared, Variables, catch_panic};
use crate::storage::Storage;

/// The part that all keys of a table begin with.
type Prefix = Vec<u8>;

/// What this process has written to each table.
#[derive(Default)]
pub(super) struct Changes(BTreeMap<Prefix, Table>);

#[derive(Default)]
struct Table {
    /// What its statistics said when they were last looked up.
    rows: u64,
    /// The rows that were written since its last estimate, and before that.
    recent: u64,
    earlier: u64,
}

impl Table {
    fn is_due(&self, least_rows: u64) -> bool {
        self.recent.saturating_sub(least_rows) > (self.earlier / 4).clamp(self.rows / 2, self.rows.saturating_mul(10))
    }
}

impl Changes {
    /// Returns whether a table may be due, or is new. New ones count, so that dropped ones do not pile up.
    fn note(&mut self, writes: Vec<(Prefix, Written)>, least_rows: u64) -> bool {
        let tables = self.0.len();
        for (prefix, written) in writes {
            self.0.entry(prefix).or_default().recent += written.rows;
        }
        self.0.len() > tables || self.0.values().any(|table| table.is_due(least_rows))
    }

    fn take_due(&mut self, known_rows: &BTreeMap<Prefix, u64>, least_rows: u64) -> Vec<Prefix> {
        self.0.retain(|prefix, _| known_rows.contains_key(prefix));
        let mut due = Vec::new();
        for (prefix, table) in &mut self.0 {
            table.rows = known_rows[prefix];
            if table.is_due(least_rows) {
                table.earlier += std::mem::take(&mut table.recent);
                table.rows = 0;
                due.push(prefix.clone());
            }
        }
        due
    }
}

impl<S: Storage> Shared<S> {
    /// Notes writes that are published, and examines the tables that are due.
    pub fn renew_statistics(&self, writes: Vec<(Prefix, Written)>, least_rows: u64) -> Result<(), Failure> {
        let mut changes = self.upkeep.changes.write();
        if !changes.note(writes, least_rows) {
            return Ok(());
        }
        let hold = self.snapshots.hold();
        let mut txn = Txn::new(self.snapshots.begin(&hold, None)?, Isolation::default(), true);
        let due = changes.take_due(&catch_panic(|| Estimates::known_rows(&self.view(&mut txn)))?, least_rows);
        drop(changes);
        if due.is_empty() {
            return Ok(());
        }
        let options = Options { settings: Settings::UNLIMITED, ..self.options.statements };
        let variables = Variables::new(options, Settings::UNLIMITED);
        let statement = Prepared::new(Estimates::statement(&due));
        let output = self.with_environment(&variables, |environment| {
            let mut view = self.view(&mut txn).interrupted(&|| {}, &self.background.closing.has_begun);
            catch_panic(|| statement.execute(&[], &mut view, environment))
        })?;
        let estimates: BTreeMap<_, _> = Estimates::writes(&output).collect();
        {
            let mut committing = self.committing.write();
            self.remove_leftovers()?;
            let before = self.head.applied();
            self.advance(|store| store.commit(before + 1, estimates, []))?;
            committing.note_upkeep(before, before + 1);
        }
        self.publish_all()
    }
}
