//! What a node knows about the size of each table: its rows, its history, and how much has changed.
//!
//! A write does not tell how many bytes it replaces, and a dropped table has no writes for its rows at all. So the node counts a
//! table again, in steps, when half as much was written to it as it had, or when a part of it was retired. That reads at most three
//! versions for each one that is written. The figures are local and only in memory: after a start, the first write to a table leads
//! to a count.
//!
//! A count follows a load, just when the first queries arrive. So it takes only one step in each tick, unless a VACUUM waits for it
//! or the store is larger than the limit of the history.

use std::collections::{BTreeMap, VecDeque};

use crate::mvcc::{self, Count, Store, Version, Written};

/// The part that all keys of a table begin with.
pub(super) type Prefix = Vec<u8>;

/// After so many pauses, all counts that are due go on at full speed. That limits how much later a table gets new statistics.
const MAX_PAUSES: u32 = 64;

#[derive(Default)]
pub(super) struct Census {
    tables: BTreeMap<Prefix, Table>,
    /// The tables to count, in turn.
    due: VecDeque<Prefix>,
    /// The count of the first of them.
    count: Option<Count>,
    finished: u64,
    /// Whether the count waits for the next tick.
    is_paused: bool,
    /// The pauses since no count was due.
    pauses: u32,
}

#[derive(Default)]
struct Table {
    /// What the last count has found; `None` before the first one.
    found: Option<Count>,
    /// Since the last count began.
    written: Written,
    /// How many rows were written since its last statistics.
    changed_rows: u64,
    /// Whether it waits for a count to begin.
    is_due: bool,
}

impl Census {
    pub fn note(&mut self, writes: Vec<(Prefix, Written)>) {
        for (prefix, written) in writes {
            let table = self.tables.entry(prefix.clone()).or_default();
            table.written += written;
            table.changed_rows = table.changed_rows.saturating_add(written.rows);
            let Written { versions, bytes, retires, .. } = table.written;
            let has_changed = |found: &Count| 2 * versions > found.versions || 2 * bytes > found.bytes;
            if !table.is_due && (retires || table.found.as_ref().is_none_or(has_changed)) {
                table.is_due = true;
                self.due.push_back(prefix);
            }
        }
    }

    pub fn tick(&mut self) {
        self.is_paused = false;
    }

    /// Counts some more versions, unless the count is paused. Returns whether the next step should follow at once.
    pub fn step(&mut self, store: &Store, is_urgent: impl Fn() -> bool) -> Result<bool, mvcc::Error> {
        let Some(prefix) = self.due.front().filter(|_| !self.is_paused) else { return Ok(false) };
        let table = self.tables.get_mut(prefix).expect("a table stays while it is due");
        let count = match &mut self.count {
            Some(count) => count,
            none => {
                (table.written, table.is_due) = (Written::default(), false);
                none.insert(Count::new(prefix, store)?)
            }
        };
        if !count.step(store)? {
            table.found = self.count.take();
            self.due.pop_front();
            self.finished += 1;
        } else if self.pauses < MAX_PAUSES && !is_urgent() {
            self.is_paused = true;
            self.pauses += 1;
        }
        if self.due.is_empty() {
            self.pauses = 0;
        }
        Ok(!self.due.is_empty() && !self.is_paused)
    }

    /// A step check: a table that is marked without being queued would never be counted again.
    pub fn check(&self) {
        if should_check!("the tables that are due for a count are those in its queue", 16 * self.tables.len()) {
            let mut queued: Vec<&Prefix> = self.due.iter().skip(usize::from(self.count.is_some())).collect();
            queued.sort_unstable();
            let marked = self.tables.iter().filter(|(_, table)| table.is_due).map(|(prefix, _)| prefix);
            assert_eq!(queued, marked.collect::<Vec<_>>(), "other tables are queued than marked");
        }
    }

    /// How many counts were ever due.
    pub fn begun(&self) -> u64 {
        self.finished + self.due.len() as u64
    }

    pub fn finished(&self) -> u64 {
        self.finished
    }

    /// The bytes of history, by the watermark from which they are garbage.
    pub fn history(&self) -> BTreeMap<Version, u64> {
        let mut history = BTreeMap::new();
        for (end, bytes) in self.tables.values().filter_map(|table| table.found.as_ref()).flat_map(Count::history) {
            *history.entry(end).or_default() += bytes;
        }
        history
    }

    /// Forgets the history that was collected, and the tables of which nothing is left.
    pub fn forget(&mut self, swept: Version) {
        let counted = self.due.front();
        self.tables.retain(|prefix, table| {
            let Some(found) = &mut table.found else { return true };
            found.forget(swept);
            found.bytes > 0 || table.is_due || counted == Some(prefix)
        });
    }

    /// Takes tables of which more than `least` rows, and one in `share` of all rows, have changed since they were taken last.
    pub fn take_changed(&mut self, least: u64, share: u64) -> impl Iterator<Item = Prefix> {
        self.tables.iter_mut().filter_map(move |(prefix, table)| {
            let has_changed = table.changed_rows > least + table.found.as_ref()?.rows / share;
            has_changed.then(|| {
                table.changed_rows = 0;
                prefix.clone()
            })
        })
    }

    /// Lets tables be taken again.
    pub fn put_back(&mut self, prefixes: &[Prefix]) {
        for prefix in prefixes {
            if let Some(table) = self.tables.get_mut(prefix) {
                table.changed_rows = u64::MAX;
            }
        }
    }
}
