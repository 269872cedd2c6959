//! One history of lists for transactions of all isolation levels, which must be strictly serializable.
//!
//! Weak levels allow anomalies only because a transaction reads at other moments than it commits. So the history has one entry for
//! each of these moments, instead of one for the transaction:
//!
//! * Each *snapshot* is a read-only entry. READ COMMITTED has one for each statement, and the other levels have one in all. It
//!   counts even if the transaction fails later.
//! * The *commit* has the appends, and the reads that must still hold then: those of the written lists, those under locks, and
//!   under SERIALIZABLE all of them.
//!
//! So write skew under REPEATABLE READ is two snapshots and then two commits, which is serializable. A lost update or a fractured
//! read is a cycle at each level. Splitting a transaction in this way goes back to Biswas and Enea, "On the Complexity of Checking
//! Transactional Consistency" (2019).

use std::collections::BTreeMap;

use checkers::history::{Micro, Outcome, Transaction};
use checkers::transactions::{self, Level};

pub type List = Vec<i64>;

#[derive(Default)]
pub struct History {
    entries: Vec<Transaction>,
    /// For each key, the longest committed list that was read, and when it was first read.
    longest: BTreeMap<u64, (List, u64)>,
}

/// The id of a snapshot's entry.
#[derive(Clone, Copy)]
pub struct Snapshot(pub u64);

impl History {
    /// Adds a snapshot that the database takes between now and its first read.
    pub fn begin_snapshot(&mut self, now_ns: u64) -> Snapshot {
        Snapshot(self.add(now_ns, now_ns, Outcome::Ok, Vec::new()))
    }

    /// `list` must be without the reader's own appends.
    pub fn read(&mut self, Snapshot(id): Snapshot, key: u64, list: &[i64], now_ns: u64) {
        let entry = &mut self.entries[id as usize - 1];
        if entry.operations.is_empty() {
            entry.complete = Some(now_ns);
        }
        entry.operations.push(Micro::ReadList { key, elements: list.to_vec() });
        let longest = self.longest.entry(key).or_default();
        if list.len() > longest.0.len() {
            *longest = (list.to_vec(), now_ns);
        }
    }

    pub fn reads(&self, Snapshot(id): Snapshot) -> &[Micro] {
        &self.entries[id as usize - 1].operations
    }

    /// A beginning of the list that this snapshot must have.
    pub fn known_before(&self, Snapshot(id): Snapshot, key: u64) -> List {
        let begun_ns = self.entries[id as usize - 1].invoke;
        let known = self.longest.get(&key).filter(|(_, read_ns)| *read_ns < begun_ns);
        known.map(|(list, _)| list.clone()).unwrap_or_default()
    }

    /// Returns the id of the new entry.
    pub fn add(&mut self, invoke_ns: u64, complete_ns: u64, outcome: Outcome, operations: Vec<Micro>) -> u64 {
        let id = self.entries.len() as u64 + 1;
        self.entries.push(Transaction {
            id,
            // The entries of one client can overlap, as a cursor's does. Real time orders all the others.
            client: id,
            invoke: invoke_ns,
            complete: Some(complete_ns),
            outcome,
            snapshot: None,
            commit: None,
            historic: false,
            initial: false,
            operations,
        });
        id
    }

    pub fn judge(&self) -> checkers::Verdict {
        let level = Level::StrictSerializable;
        let transactions = self.entries.iter().filter(|entry| !entry.operations.is_empty()).cloned().collect();
        let history = checkers::history::History { transactions, timed: true, names: Default::default() };
        let options = transactions::Options { levels: vec![level], ..Default::default() };
        transactions::judge(&history, &options).verdict("lists", &history, level)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Two transactions read the empty lists 0 and 1. Then each appends to one list, and its commit relies on one.
    fn passes(written_and_validated: [(u64, u64); 2]) -> bool {
        let mut history = History::default();
        let mut lists = [List::new(), List::new()];
        for (element, (written, validated)) in (1..).zip(written_and_validated) {
            let snapshot = history.begin_snapshot(1);
            (0..2).for_each(|key| history.read(snapshot, key, &[], 2));
            let read = Micro::ReadList { key: validated, elements: List::new() };
            history.add(3, 4, Outcome::Ok, vec![read, Micro::Append { key: written, element }]);
            lists[written as usize].push(element);
        }
        let last = history.begin_snapshot(5);
        (0..2).for_each(|key| history.read(last, key, &lists[key as usize], 6));
        matches!(history.judge(), checkers::Verdict::Pass { .. })
    }

    #[test]
    fn write_skew_fails_only_if_the_commits_rely_on_the_reads() {
        assert!(passes([(0, 0), (1, 1)]));
        assert!(!passes([(0, 1), (1, 0)]));
    }

    #[test]
    fn a_lost_update_fails_at_each_level() {
        assert!(!passes([(0, 0), (0, 0)]));
    }

    #[test]
    fn a_snapshot_must_have_the_commits_from_before_it() {
        for (begun_ns, is_right) in [(1, true), (4, false)] {
            let mut history = History::default();
            history.add(2, 3, Outcome::Ok, vec![Micro::Append { key: 0, element: 1 }]);
            let snapshot = history.begin_snapshot(begun_ns);
            history.read(snapshot, 0, &[], 5);
            assert_eq!(matches!(history.judge(), checkers::Verdict::Pass { .. }), is_right);
        }
    }
}
