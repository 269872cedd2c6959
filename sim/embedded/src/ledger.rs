//! Judges the snapshots of the embedded database by what its threads have done and seen.
//!
//! A commit is *promised* once it was acknowledged, or once any thread has seen it. Each later snapshot must have it, also
//! after a crash.

use sim_core::in_words;
use std::collections::{BTreeMap, BTreeSet};

use super::counter;
use super::online::{Difference, Tables};
use super::operation::{Change, filler};

/// Compares which transactions a snapshot has.
const COMMITS: &str = "commits";
/// Compares the tables with the journal of their snapshot.
pub(super) const TABLES: &str = "tables";
pub(super) const CHECKERS: [&str; 2] = [COMMITS, TABLES];

/// The ids of transactions.
pub(super) type Ids = BTreeSet<u64>;

/// Rows of an id and a number.
pub(super) type Rows = Vec<(u64, i64)>;

/// What an audit has read.
#[derive(Clone, Debug, Default)]
pub(super) struct Snapshot {
    pub journal: Ids,
    pub accounts: Rows,
    pub accounts_by_index: Rows,
    pub items: Rows,
    pub online: Tables,
}

/// A rule that the database has broken.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Broken {
    pub checker: &'static str,
    pub anomaly: &'static str,
    pub message: String,
}

#[derive(Default)]
pub(super) struct Ledger {
    /// The transactions that have committed or still may, with their changes beside the journal.
    possible: BTreeMap<u64, Option<Change>>,
    promised: Ids,
    /// The journals of all snapshots so far, by their lengths. Each contains the shorter ones.
    journals: BTreeMap<usize, Ids>,
    /// By transaction: what it has done to `parent` and `child`.
    pub differences: BTreeMap<u64, Difference>,
    /// The values that the sequence has given.
    numbers: BTreeSet<u64>,
    /// The values of the counter that were acknowledged.
    counts: BTreeSet<u64>,
    /// By transaction: the loads whose items it deletes.
    unloads: BTreeMap<u64, Vec<u64>>,
}

impl Ledger {
    /// Notes a transaction that is about to commit.
    pub fn begin(&mut self, id: u64, change: Option<Change>) {
        self.possible.insert(id, change);
    }

    pub fn acknowledge(&mut self, id: u64) {
        self.promised.insert(id);
    }

    /// Notes that a transaction certainly had no effect.
    pub fn abort(&mut self, id: u64) -> Result<(), Broken> {
        self.possible.remove(&id);
        if self.promised.contains(&id) {
            return Err(broken(COMMITS, "aborted-read", format!("T{id} has failed, but a snapshot had it")));
        }
        Ok(())
    }

    /// Notes a value of the sequence. No value comes twice, not even after a crash.
    pub fn take_number(&mut self, number: u64, reserved: u64) -> Result<(), Broken> {
        if !self.numbers.insert(number) {
            return Err(broken(COMMITS, "repeated-number", format!("the sequence gives {number} a second time")));
        }
        if number > reserved {
            let message = format!("the sequence gives {number}, and has reserved values only up to {reserved}");
            return Err(broken(COMMITS, "unreserved-number", message));
        }
        Ok(())
    }

    /// Notes a value of the counter, and checks what a read has found after it.
    pub fn count(&mut self, value: u64, found: &[u64]) -> Result<(), Broken> {
        if !self.counts.insert(value) {
            return Err(broken(COMMITS, "wrong-counter", format!("the counter reaches {value} a second time")));
        }
        if !counter::has_reached(found, value) {
            return Err(broken(
                COMMITS,
                "wrong-counter",
                format!("after {value}, the counter has the values {found:?}"),
            ));
        }
        Ok(())
    }

    /// Lets a transaction delete every second load that is left. They are promised, so it sees them in any order of commits.
    pub fn choose_unloaded(&mut self, id: u64) -> Vec<u64> {
        let gone = self.unloaded_by(&self.promised);
        let is_load = |id: &u64| matches!(self.possible.get(id), Some(Some(Change::Load { .. })));
        let loads: Vec<u64> = self.promised.difference(&gone).copied().filter(is_load).step_by(2).collect();
        self.unloads.insert(id, loads.clone());
        loads
    }

    fn unloaded_by(&self, transactions: &Ids) -> Ids {
        transactions.iter().filter_map(|id| self.unloads.get(id)).flatten().copied().collect()
    }

    pub fn promised(&self) -> Ids {
        self.promised.clone()
    }

    /// Notes that a new process has started with this snapshot. What it lacks must never appear.
    pub fn recover(&mut self, snapshot: &Snapshot) {
        self.possible.retain(|id, _| snapshot.journal.contains(id));
    }

    /// Checks the snapshot of an audit that began when `promised` was promised. Returns the comparisons of each checker.
    pub fn check(&mut self, snapshot: &Snapshot, promised: &Ids, accounts: u16) -> Result<[usize; 2], Broken> {
        let journal = &snapshot.journal;
        if let Some(id) = promised.difference(journal).next() {
            return Err(broken(
                COMMITS,
                "lost-commit",
                format!("a snapshot lacks T{id}, which was acknowledged or seen before"),
            ));
        }
        if let Some(id) = journal.iter().find(|id| !self.possible.contains_key(id)) {
            return Err(broken(COMMITS, "aborted-read", format!("a snapshot has T{id}, which has not committed")));
        }
        let neighbours =
            [self.journals.range(..journal.len()).next_back(), self.journals.range(journal.len()..).next()];
        for (_, other) in neighbours.into_iter().flatten() {
            if let (Some(a), Some(b)) = (journal.difference(other).next(), other.difference(journal).next()) {
                return Err(broken(
                    COMMITS,
                    "long-fork",
                    format!("one snapshot has T{a} without T{b}, and another T{b} without T{a}"),
                ));
            }
        }
        let changes: Vec<(u64, Change)> = journal.iter().filter_map(|id| Some((*id, self.possible[id]?))).collect();
        let balance = |account| changes.iter().map(|(_, change)| change.adds_to(account)).sum::<i64>();
        let balances: Rows = (0..accounts).map(|account| (account.into(), balance(account))).collect();
        let gone = self.unloaded_by(journal);
        let left = changes.iter().filter(|(id, _)| !gone.contains(id));
        let items: Rows = left.flat_map(|(id, change)| change.items(*id)).map(|item| (item, filler(item))).collect();
        compare("accounts", &snapshot.accounts, &balances)?;
        compare("the index of accounts", &snapshot.accounts_by_index, &balances)?;
        compare("items", &snapshot.items, &items)?;
        if !snapshot.accounts_by_index.is_sorted_by_key(|row| row.1) || !snapshot.items.is_sorted_by_key(|row| row.1) {
            return Err(broken(TABLES, "wrong-order", "the rows of an audit are not sorted".into()));
        }
        snapshot.online.check(&journal.iter().filter_map(|id| self.differences.get(id)).collect::<Vec<_>>())?;
        self.promised.extend(journal);
        self.journals.insert(journal.len(), journal.clone());
        Ok([journal.len(), 2 * balances.len() + items.len()])
    }
}

/// Compares the journals of two reads of one snapshot.
pub(super) fn check_repeated(first: &Ids, second: &Ids) -> Result<(), Broken> {
    let Some(id) = first.symmetric_difference(second).next() else { return Ok(()) };
    Err(broken(COMMITS, "changed-snapshot", format!("only one of two reads of the same snapshot has T{id}")))
}

/// Compares rows in any order with those that are expected, which are sorted.
fn compare(table: &str, found: &Rows, expected: &Rows) -> Result<(), Broken> {
    let mut found = found.clone();
    found.sort_unstable();
    let Some(place) = (0..found.len().max(expected.len())).find(|&place| found.get(place) != expected.get(place))
    else {
        return Ok(());
    };
    let shown = |rows: &Rows| rows.get(place).map_or("no more rows".into(), |row| in_words!("the row {row:?}"));
    let message =
        format!("{table} has {}, where the journal of the same snapshot implies {}", shown(&found), shown(expected));
    Err(broken(TABLES, "partial-transaction", message))
}

pub(super) fn broken(checker: &'static str, anomaly: &'static str, message: String) -> Broken {
    Broken { checker, anomaly, message }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// T1 moves 5 from account 0 to account 1, and T2 is a mark.
    fn ledger() -> Ledger {
        let mut ledger = Ledger::default();
        ledger.begin(1, Some(Change::Transfer { from: 0, to: 1, amount: 5 }));
        ledger.begin(2, None);
        ledger
    }

    fn audit(ledger: &mut Ledger, promised: &Ids, journal: &[u64], balances: [i64; 2]) -> Option<&'static str> {
        let accounts: Rows = (0..).zip(balances).collect();
        let snapshot = Snapshot {
            journal: journal.iter().copied().collect(),
            accounts_by_index: accounts.clone(),
            accounts,
            ..Snapshot::default()
        };
        ledger.check(&snapshot, promised, 2).err().map(|broken| broken.anomaly)
    }

    #[test]
    fn a_snapshot_has_whole_transactions() {
        let none = Ids::new();
        assert_eq!(audit(&mut ledger(), &none, &[], [0, 0]), None);
        assert_eq!(audit(&mut ledger(), &none, &[1, 2], [-5, 5]), None);
        assert_eq!(audit(&mut ledger(), &none, &[1], [-5, 0]), Some("partial-transaction"));
        assert_eq!(audit(&mut ledger(), &none, &[2], [-5, 5]), Some("partial-transaction"));
        assert_eq!(audit(&mut ledger(), &none, &[3], [0, 0]), Some("aborted-read"));
    }

    #[test]
    fn what_was_seen_stays_and_what_a_start_lacks_is_gone() {
        let (mut seen, none) = (ledger(), Ids::new());
        assert_eq!(audit(&mut seen, &none, &[2], [0, 0]), None);
        let promised = seen.promised();
        assert_eq!(audit(&mut seen, &promised, &[], [0, 0]), Some("lost-commit"));
        assert_eq!(audit(&mut seen, &none, &[1], [-5, 5]), Some("long-fork"));
        assert!(seen.abort(1).is_ok() && seen.abort(2).is_err());
        let mut restarted = ledger();
        restarted.recover(&Snapshot::default());
        assert_eq!(audit(&mut restarted, &none, &[2], [0, 0]), Some("aborted-read"));
    }
}
