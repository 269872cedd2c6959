//! Counts how the sessions of a node use tables and indexes, for `pg_stat_user_tables` and its relatives.
//!
//! Counts travel in three steps, so that no row costs a shared write, and no statement waits for another session:
//!
//! 1. An operator counts in plain numbers, and adds them to its session's [`Ledger`] when it ends.
//! 2. The ledger keeps them apart until the statement has ended. A statement can run several times, for example first on
//!    the node's thread and then as a job. Only its last run counts.
//! 3. A view sums up the ledgers of all sessions. A session that ends leaves its counts to the node's [`Usage`].

use std::collections::BTreeMap;
use std::ops::AddAssign;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, Ordering::Relaxed};

use crate::error::SqlState;
use crate::schema::Index;
use engine_base::latch::Latch;
use engine_base::mix::splitmix64;

knob! {
    /// After so many new objects, the counts of dropped tables are removed.
    PRUNE_AFTER = "usage.prune_after", 1024, at least 1
}

/// A way to the rows of a table.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum AccessPath {
    /// A scan of all rows. Writes count here too.
    Table,
    PrimaryKey,
    Index(u64),
}

impl AccessPath {
    /// A new index can get the id of a dropped one, and other nodes do not notice the change. So the columns count too.
    pub fn of(index: &Index) -> Self {
        let columns = index.columns.iter().map(|by| 2 * by.column as u64 + u64::from(by.descending));
        Self::Index(columns.fold(index.id.into(), |hash, column| splitmix64(hash) ^ column))
    }
}

/// The id of a table, and a way to its rows.
pub(crate) type Subject = (u32, AccessPath);

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Counts {
    pub scans: u64,
    /// The rows or index entries that the scans have read.
    pub read: u64,
    /// The rows that they have reached through a key.
    pub fetched: u64,
    pub inserted: u64,
    pub updated: u64,
    pub deleted: u64,
}

impl AddAssign for Counts {
    fn add_assign(&mut self, other: Self) {
        self.scans += other.scans;
        self.read += other.read;
        self.fetched += other.fetched;
        self.inserted += other.inserted;
        self.updated += other.updated;
        self.deleted += other.deleted;
    }
}

#[derive(Clone, Default)]
pub(crate) struct Totals {
    by_subject: BTreeMap<Subject, Counts>,
    of_dropped_tables: Counts,
    pub commits: u64,
    pub rollbacks: u64,
    pub deadlocks: u64,
}

impl Totals {
    pub fn of(&self, subject: Subject) -> Counts {
        self.by_subject.get(&subject).copied().unwrap_or_default()
    }

    pub fn of_database(&self) -> Counts {
        let mut sum = self.of_dropped_tables;
        for counts in self.by_subject.values() {
            sum += *counts;
        }
        sum
    }

    pub fn tables(&self) -> impl Iterator<Item = u32> {
        self.by_subject.keys().map(|(table, _)| *table)
    }

    fn forget(&mut self, table: u32) {
        let subjects = (table, AccessPath::Table)..=(table, AccessPath::Index(u64::MAX));
        for (_, counts) in self.by_subject.extract_if(subjects, |_, _| true) {
            self.of_dropped_tables += counts;
        }
    }
}

/// The counts of a node or an embedded database.
#[derive(Default)]
pub(crate) struct Usage {
    /// Whoever needs both takes this latch before that of an account.
    sessions: Latch<Sessions>,
    /// The highest id of a table with counts, now and at the last pruning.
    newest_table: AtomicU32,
    pruned_at: AtomicU32,
}

#[derive(Default)]
struct Sessions {
    open: Vec<Arc<Account>>,
    closed: Totals,
}

impl Usage {
    /// The counts of all statements that have ended.
    pub fn totals(&self) -> Totals {
        let sessions = self.sessions.read();
        let mut totals = sessions.closed.clone();
        for account in &sessions.open {
            account.add_to(&mut totals);
        }
        totals
    }

    pub fn sessions(&self) -> usize {
        self.sessions.read().open.len()
    }

    /// From now on, the counts of a table belong only to the database.
    pub fn forget(&self, table: u32) {
        self.forget_in(table, |_| true);
    }

    fn forget_in(&self, table: u32, is_meant: impl Fn(&Arc<Account>) -> bool) {
        let sessions = &mut *self.sessions.write();
        sessions.closed.forget(table);
        for account in sessions.open.iter().filter(|account| is_meant(account)) {
            account.with_entries(|entries| entries.settled.forget(table));
        }
    }

    pub fn may_have(&self, table: u32) -> bool {
        table <= self.newest_table.load(Relaxed)
    }

    /// Whether it is time to [forget](Usage::forget) the dropped tables. The caller then has to.
    pub fn take_pruning(&self) -> bool {
        let newest = self.newest_table.load(Relaxed);
        let is_due = newest.saturating_sub(self.pruned_at.load(Relaxed)) as usize >= PRUNE_AFTER.get();
        if is_due {
            self.pruned_at.store(newest, Relaxed);
        }
        is_due
    }
}

/// The part of a ledger that views read.
#[derive(Default)]
struct Account {
    entries: Latch<Entries>,
    /// Whether the last run may still be repeated. The end of a statement only clears this, and so needs no latch.
    is_running: AtomicBool,
    is_in_transaction: AtomicBool,
    commits: AtomicU64,
    rollbacks: AtomicU64,
    deadlocks: AtomicU64,
}

#[derive(Default)]
struct Entries {
    last_run: Vec<(Subject, Counts)>,
    settled: Totals,
}

impl Account {
    /// First settles the last run, if its statement has ended.
    fn with_entries(&self, work: impl FnOnce(&mut Entries)) {
        let entries = &mut *self.entries.write();
        if !self.is_running.load(Relaxed) {
            for (subject, counts) in entries.last_run.drain(..) {
                *entries.settled.by_subject.entry(subject).or_default() += counts;
            }
        }
        work(entries);
    }

    fn add_to(&self, totals: &mut Totals) {
        self.with_entries(|Entries { settled, .. }| {
            for (subject, counts) in &settled.by_subject {
                *totals.by_subject.entry(*subject).or_default() += *counts;
            }
            totals.of_dropped_tables += settled.of_dropped_tables;
        });
        totals.commits += self.commits.load(Relaxed);
        totals.rollbacks += self.rollbacks.load(Relaxed);
        totals.deadlocks += self.deadlocks.load(Relaxed);
    }
}

/// How a statement has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum StatementEnd {
    Succeeded,
    /// It was a ROLLBACK, or the COMMIT of a failed transaction.
    RolledBack,
    Failed(SqlState),
}

/// The counts of one session.
pub(crate) struct Ledger {
    usage: Arc<Usage>,
    account: Arc<Account>,
}

impl Ledger {
    pub fn new(usage: &Arc<Usage>) -> Self {
        let account = Arc::<Account>::default();
        usage.sessions.write().open.push(Arc::clone(&account));
        Self { usage: Arc::clone(usage), account }
    }

    pub fn add(&self, subject: Subject, counts: Counts) {
        if counts == Counts::default() {
            return;
        }
        // All sessions share this cache line for as long as they only read it.
        if !self.usage.may_have(subject.0) {
            self.usage.newest_table.fetch_max(subject.0, Relaxed);
        }
        self.account.with_entries(|Entries { last_run, .. }| {
            self.account.is_running.store(true, Relaxed);
            match last_run.iter_mut().rfind(|(known, _)| *known == subject) {
                Some((_, earlier)) => *earlier += counts,
                None => last_run.push((subject, counts)),
            }
        });
    }

    /// Forgets an uncommitted table, except in the other sessions that may still commit it.
    pub fn forget_rolled_back(&self, table: u32) {
        self.usage.forget_in(table, |account| {
            Arc::ptr_eq(account, &self.account) || !account.is_in_transaction.load(Relaxed)
        });
    }

    /// The rows that the present run has read. A search from the root of a tree counts as five.
    pub fn work_of_run(&self) -> u64 {
        let work = |((_, path), counts): &(Subject, Counts)| {
            let lookups = if matches!(path, AccessPath::Table | AccessPath::PrimaryKey) { 0 } else { counts.fetched };
            counts.read + 5 * (counts.scans + lookups)
        };
        // Otherwise the run has read nothing, and the entries are those of an earlier statement.
        let has_read = self.account.is_running.load(Relaxed);
        if has_read { self.account.entries.read().last_run.iter().map(work).sum() } else { 0 }
    }

    /// The statement runs again.
    pub fn rewind(&self) {
        if self.account.is_running.load(Relaxed) {
            self.account.entries.write().last_run.clear();
        }
    }

    pub fn end_statement(&self, end: StatementEnd, is_in_transaction: bool) {
        let Account { is_running, commits, rollbacks, deadlocks, .. } = &*self.account;
        is_running.store(false, Relaxed);
        self.account.is_in_transaction.store(is_in_transaction, Relaxed);
        if !is_in_transaction {
            increment(if end == StatementEnd::Succeeded { commits } else { rollbacks });
        }
        if end == StatementEnd::Failed(SqlState::DEADLOCK_DETECTED) {
            increment(deadlocks);
        }
    }
}

/// Only its session writes a counter, which saves an atomic addition.
fn increment(counter: &AtomicU64) {
    counter.store(counter.load(Relaxed) + 1, Relaxed);
}

impl Drop for Ledger {
    fn drop(&mut self) {
        if self.account.is_in_transaction.load(Relaxed) {
            self.end_statement(StatementEnd::RolledBack, false);
        }
        let sessions = &mut *self.usage.sessions.write();
        sessions.open.retain(|account| !Arc::ptr_eq(account, &self.account));
        self.account.add_to(&mut sessions.closed);
    }
}

impl std::fmt::Debug for Ledger {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Ledger").finish_non_exhaustive()
    }
}
