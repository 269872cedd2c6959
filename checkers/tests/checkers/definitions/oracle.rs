//! The isolation levels by their definitions: every possible execution of a small history is tried.
//!
//! This includes every choice of the transactions of unknown outcome that committed. The reads of such a transaction
//! count if it committed. It may commit at any later time, so neither its session nor real time orders other
//! transactions after it.

use std::collections::{BTreeMap, BTreeSet};

use checkers::history::{History, Micro, Outcome, Transaction};
use checkers::transactions::Level;

use super::{adya, axioms, serial};

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Object {
    Row(u64),
    List(u64),
}

/// A history in which it is decided which transactions committed.
pub struct Committed<'a> {
    pub transactions: Vec<&'a Transaction>,
    /// Pairs of transactions in the order of their session.
    pub session: BTreeSet<(usize, usize)>,
    /// Pairs of transactions of which the first completed before the second was invoked.
    pub real_time: BTreeSet<(usize, usize)>,
}

impl<'a> Committed<'a> {
    fn new(transactions: Vec<&'a Transaction>) -> Self {
        let mut session = BTreeSet::new();
        let mut real_time = BTreeSet::new();
        for (one, earlier) in transactions.iter().enumerate() {
            for (other, later) in transactions.iter().enumerate().filter(|(other, _)| *other != one) {
                if earlier.outcome == Outcome::Ok && earlier.client == later.client && one < other {
                    session.insert((one, other));
                }
                if earlier.acknowledged().is_some_and(|complete| complete < later.invoke) {
                    real_time.insert((one, other));
                }
            }
        }
        Self { transactions, session, real_time }
    }

    /// The transaction that made the initial state.
    pub fn initial(&self) -> Option<usize> {
        self.transactions.iter().position(|transaction| transaction.initial)
    }

    /// All objects that the history mentions.
    pub fn objects(&self) -> BTreeSet<Object> {
        let micros = self.transactions.iter().flat_map(|transaction| &transaction.operations);
        micros.flat_map(objects_of).collect()
    }

    /// The final value of each row that a transaction writes, and the elements that it appends to each list.
    pub fn written(&self, transaction: usize) -> BTreeMap<Object, Left> {
        let mut written = BTreeMap::new();
        for micro in &self.transactions[transaction].operations {
            match *micro {
                Micro::Write { key, value } => {
                    written.insert(Object::Row(key), Left::Value(value));
                }
                Micro::Append { key, element } => {
                    let left = written.entry(Object::List(key)).or_insert(Left::Elements(Vec::new()));
                    if let Left::Elements(elements) = left {
                        elements.push(element);
                    }
                }
                Micro::Read { .. } | Micro::ReadList { .. } | Micro::ReadRows { .. } => {}
            }
        }
        written
    }
}

/// The effect of a transaction on one object.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Left {
    Value(Option<i64>),
    Elements(Vec<i64>),
}

fn objects_of(micro: &Micro) -> Vec<Object> {
    match micro {
        Micro::Read { key, .. } | Micro::Write { key, .. } => vec![Object::Row(*key)],
        Micro::ReadList { key, .. } | Micro::Append { key, .. } => vec![Object::List(*key)],
        Micro::ReadRows { rows, .. } => rows.iter().map(|(key, _)| Object::Row(*key)).collect(),
    }
}

/// Whether a history is possible at a level; `None` if the definition needs facts that histories do not contain.
pub fn is_possible(history: &History, level: Level) -> Option<bool> {
    match level {
        Level::CursorStability => {
            if !tried(history, adya::is_read_committed) {
                Some(false)
            } else if tried(history, adya::is_cursor_stable) {
                Some(true)
            // Whether the history is possible depends on which reads used a cursor.
            } else {
                None
            }
        }
        Level::ReadUncommitted => unreachable!("only the levels of `Level::ALL` are defined here"),
        Level::ReadCommitted => Some(tried(history, |committed| axioms::holds(committed, axioms::Visible::Read))),
        Level::ReadAtomic => Some(tried(history, |committed| axioms::holds(committed, axioms::Visible::Directly))),
        Level::Causal => Some(tried(history, |committed| axioms::holds(committed, axioms::Visible::Causally))),
        Level::RepeatableRead => Some(tried(history, adya::is_repeatable)),
        Level::Serializable => Some(tried(history, |committed| serial::is_serial(committed, &BTreeSet::new()))),
        Level::StrongSessionSerializable => {
            Some(tried(history, |committed| serial::is_serial(committed, &committed.session)))
        }
        Level::StrictSerializable => Some(tried(history, |committed| serial::is_serial(committed, &both(committed)))),
        Level::SnapshotIsolation => {
            Some(tried(history, |committed| serial::has_snapshots(committed, &BTreeSet::new())))
        }
        Level::StrongSessionSnapshotIsolation => {
            Some(tried(history, |committed| serial::has_snapshots(committed, &committed.session)))
        }
        Level::StrongSnapshotIsolation => {
            Some(tried(history, |committed| serial::has_snapshots(committed, &both(committed))))
        }
    }
}

fn both(committed: &Committed) -> BTreeSet<(usize, usize)> {
    committed.session.union(&committed.real_time).copied().collect()
}

/// Whether the history is possible for some choice of the committed transactions.
fn tried(history: &History, is_possible: impl Fn(&Committed) -> bool) -> bool {
    let unknown = history.transactions.iter().filter(|transaction| transaction.outcome == Outcome::Unknown).count();
    (0..1u32 << unknown).any(|chosen| {
        let mut index = 0;
        let did_commit = |transaction: &&Transaction| match transaction.outcome {
            Outcome::Ok => true,
            Outcome::Failed => false,
            Outcome::Unknown => {
                index += 1;
                chosen >> (index - 1) & 1 == 1
            }
        };
        is_possible(&Committed::new(history.transactions.iter().filter(did_commit).collect()))
    })
}

pub fn permutations(items: &[usize]) -> Vec<Vec<usize>> {
    let Some((first, others)) = items.split_first() else { return vec![Vec::new()] };
    let shorter = permutations(others);
    let longer = |short: &Vec<usize>| {
        (0..=short.len()).map(|at| [&short[..at], &[*first], &short[at..]].concat()).collect::<Vec<_>>()
    };
    shorter.iter().flat_map(longer).collect()
}
