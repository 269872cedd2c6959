//! What threads do with the embedded database: as data, as SQL, and how a seed draws it.
//!
//! Each transaction that writes adds its id to the table `journal`, and all changes commute. So the journal of a snapshot
//! says exactly what the other tables must hold, in whatever order the transactions have committed.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::hardware::draw::{Draw, below, chance};

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Operation {
    /// Counts from 1. A thread runs its operations in their order.
    pub thread: u8,
    pub action: Action,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
#[non_exhaustive]
pub enum Action {
    /// A transaction between BEGIN and COMMIT, or ROLLBACK.
    Change {
        change: Change,
        serializable: bool,
        rolls_back: bool,
        /// Whether it waits for the locks of the rows that it writes. Unless it is serializable, it is then READ COMMITTED.
        #[serde(default)]
        locks: bool,
    },
    /// A single statement that only adds to the journal. It never conflicts.
    Mark,
    /// Reads all tables in one snapshot.
    Audit,
    /// Takes the next value of a sequence, and asks for the last one that was reserved.
    Number,
    /// CHECKPOINT and VACUUM FULL, beside the transactions of the other threads.
    Vacuum,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
#[non_exhaustive]
pub enum Change {
    Transfer {
        from: u16,
        to: u16,
        amount: u8,
    },
    /// Adds an amount to all accounts from `first` on.
    Raise {
        first: u16,
        amount: u8,
    },
    /// Inserts wide rows into the table `items`, and deletes them in a savepoint that it rolls back.
    Load {
        rows: u8,
    },
}

/// The ids of the items of a transaction begin at this times its own id.
const ITEMS: u64 = 1_000;

/// Creates the tables. An earlier attempt may or may not have committed.
pub(super) fn setup(accounts: u16) -> String {
    format!(
        "BEGIN; DROP TABLE IF EXISTS journal; DROP TABLE IF EXISTS accounts; DROP TABLE IF EXISTS items;
        DROP SEQUENCE IF EXISTS numbers; CREATE SEQUENCE numbers CACHE 3;
        CREATE TABLE journal (id INTEGER PRIMARY KEY);
        CREATE TABLE accounts (id INTEGER PRIMARY KEY, balance INTEGER); CREATE INDEX by_balance ON accounts (balance);
        CREATE TABLE items (id INTEGER PRIMARY KEY, filler TEXT);
        INSERT INTO accounts SELECT i - 1, 0 FROM generate_series(1, {accounts}) AS g(i); COMMIT"
    )
}

/// Reads the journal, the accounts from their table and from their index, and the items. The items are sorted by their wide
/// column, which can need temporary files.
pub(super) const AUDIT: &str = "BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY;
    SELECT id, 0 FROM journal;
    SELECT id, balance FROM accounts ORDER BY id;
    SELECT id, balance FROM accounts WHERE balance BETWEEN -1000000000 AND 1000000000 ORDER BY balance;
    SELECT id, length(filler) FROM items ORDER BY filler;
    COMMIT";

pub(super) const NUMBER: &str = "SELECT nextval('numbers'), 0; SELECT pg_sequence_last_value('numbers'::regclass), 0";

/// The length of the wide column of an item.
pub(super) fn filler(item: u64) -> i64 {
    (200 + item % 97) as i64
}

pub(super) fn journal(id: u64) -> String {
    format!("INSERT INTO journal VALUES ({id})")
}

impl Change {
    pub(super) fn sql(self, id: u64) -> String {
        let add = |amount: i64, rows: String| format!("UPDATE accounts SET balance = balance + {amount} WHERE {rows}");
        match self {
            Self::Transfer { from, to, amount } => {
                format!(
                    "{}; {}",
                    add(-i64::from(amount), format!("id = {from}")),
                    add(amount.into(), format!("id = {to}"))
                )
            }
            Self::Raise { first, amount } => add(amount.into(), format!("id >= {first}")),
            Self::Load { rows } => {
                let (first, last) = (id * ITEMS + 1, id * ITEMS + u64::from(rows));
                format!(
                    "INSERT INTO items SELECT i, repeat('x', 200 + i % 97) FROM generate_series({first}, {last}) AS g(i);
                    SAVEPOINT loaded; DELETE FROM items WHERE id BETWEEN {first} AND {last} AND id % 3 = 0; ROLLBACK TO loaded"
                )
            }
        }
    }

    /// What it adds to an account.
    pub(super) fn adds_to(self, account: u16) -> i64 {
        match self {
            Self::Transfer { from, to, amount } => {
                i64::from(amount) * (i64::from(account == to) - i64::from(account == from))
            }
            Self::Raise { first, amount } => i64::from(amount) * i64::from(account >= first),
            Self::Load { .. } => 0,
        }
    }

    /// The ids of the items that it inserts.
    pub(super) fn items(self, id: u64) -> impl Iterator<Item = u64> {
        let rows = if let Self::Load { rows } = self { rows } else { 0 };
        (1..=u64::from(rows)).map(move |row| id * ITEMS + row)
    }
}

/// Draws operations. The first one is a mark, so that every run writes.
pub(super) fn draw(random: &mut impl Draw, count: usize, threads: u64, accounts: u64) -> Vec<Operation> {
    let locks_ppm = [0, 500_000, 1_000_000][below(random, 3) as usize];
    let operation = |index| {
        let (from, to, amount) =
            (below(random, accounts) as u16, below(random, accounts) as u16, 1 + below(random, 99) as u8);
        let (serializable, rolls_back, rows) =
            (chance(random, 300_000), chance(random, 100_000), 1 + below(random, 60) as u8);
        let locks = chance(random, locks_ppm);
        let change = |change| Action::Change { change, serializable, rolls_back, locks };
        let action = match if index == 0 { 0 } else { below(random, 23) } {
            0..4 => Action::Mark,
            4..11 => change(Change::Transfer { from, to, amount }),
            11..14 => change(Change::Raise { first: from.min(to), amount }),
            14..16 => change(Change::Load { rows }),
            16..19 => Action::Audit,
            19 => Action::Vacuum,
            _ => Action::Number,
        };
        Operation { thread: 1 + below(random, threads) as u8, action }
    };
    (0..count).map(operation).collect()
}

impl fmt::Display for Action {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (change, serializable, rolls_back, locks) = match *self {
            Self::Mark => return f.write_str("mark"),
            Self::Number => return f.write_str("take a number"),
            Self::Vacuum => return f.write_str("vacuum"),
            Self::Audit => return f.write_str("audit"),
            Self::Change { change, serializable, rolls_back, locks } => (change, serializable, rolls_back, locks),
        };
        match change {
            Change::Transfer { from, to, amount } => write!(f, "transfer {amount} from {from} to {to}"),
            Change::Raise { first, amount } => write!(f, "raise the accounts from {first} on by {amount}"),
            Change::Load { rows } => write!(f, "load {rows} items"),
        }?;
        write!(
            f,
            "{}{}{}",
            if serializable { ", serializable" } else { "" },
            if locks { ", with locks" } else { "" },
            if rolls_back { ", and roll back" } else { "" }
        )
    }
}
