//! What threads do with the embedded database: as data, and as SQL.
//!
//! Each transaction that writes adds its id to the table `journal`, and all changes commute. So the journal of a snapshot
//! says exactly what the other tables must hold, in whatever order the transactions have committed.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::schedule::AimedFault;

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
    /// A plain VACUUM, which keeps the history.
    Collect,
    /// A mark, and a CHECKPOINT that must remove the logs from before it.
    Checkpoint,
    /// Loads a new table, which must lead to statistics and a checkpoint, and drops it.
    Upkeep,
    /// An audit in a second session, whose transaction stays open. It reads again when the thread holds the next snapshot, or
    /// has no more operations.
    HoldSnapshot,
    /// Repeats the last such audit with AS OF SYSTEM TIME, even if that was in an earlier life. Then audits the present position.
    AuditPast,
    /// Increments a counter in the keys and values.
    Count,
    /// A transaction on the tables `parent` and `child`, whose statements the seed draws.
    Edit {
        seed: u32,
        /// Chooses the index or constraint that most statements add, violate or repair. Numbers wrap around.
        focus: u8,
        /// Whether some of them change the schema.
        alters: bool,
        rolls_back: bool,
        locks: bool,
    },
    /// A single UPDATE of `child`.
    Touch { seed: u32, locks: bool },
    /// Gives `child` an index or a constraint, mostly online, and audits it.
    Build { seed: u32, focus: u8, locks: bool },
    /// A trial of large transactions on a versioned store of its own.
    Trial { seed: u32 },
    /// Lets a fault strike after so many latches, from now or from the next COMMIT.
    Aim { fault: AimedFault, latches: u16, at_commit: bool },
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
    /// Deletes the items of some loads that have certainly committed.
    Unload,
    /// Raises twice. In between, it writes in nested savepoints until a statement fails halfway, and rolls that back.
    RaiseAroundError {
        first: u16,
        amount: u8,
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

pub(super) const NUMBER: &str = "SELECT nextval('numbers'), 0; SELECT pg_sequence_last_value('numbers'::regclass), 0";

/// The length of the wide column of an item.
pub(super) fn filler(item: u64) -> i64 {
    (200 + item % 97) as i64
}

pub(super) fn journal(id: u64) -> String {
    format!("INSERT INTO journal VALUES ({id})")
}

impl Change {
    /// The statements up to the intended error, if there is one. `unloaded` are the loads whose items it deletes.
    pub(super) fn sql(self, id: u64, unloaded: &[u64]) -> String {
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
            Self::RaiseAroundError { first, amount } => {
                let raise = add(amount.into(), format!("id >= {first}"));
                format!(
                    "{raise}; SAVEPOINT raised; {raise}; SAVEPOINT nested; DELETE FROM accounts WHERE id = {first};
                    RELEASE nested; INSERT INTO journal VALUES (-{id}), ({id})"
                )
            }
            Self::Unload => {
                let delete = |load: &u64| {
                    let first = load * ITEMS;
                    format!("DELETE FROM items WHERE id >= {first} AND id < {}", first + ITEMS)
                };
                unloaded.iter().map(delete).collect::<Vec<_>>().join("; ")
            }
            Self::Load { rows } => {
                let (first, last) = (id * ITEMS + 1, id * ITEMS + u64::from(rows));
                format!(
                    "INSERT INTO items SELECT i, repeat('x', 200 + i % 97) FROM generate_series({first}, {last}) AS g(i);
                    SAVEPOINT loaded; DELETE FROM items WHERE id BETWEEN {first} AND {last} AND id % 3 = 0; ROLLBACK TO loaded"
                )
            }
        }
    }

    /// The statements after the intended error, which is a duplicate key.
    pub(super) fn sql_after_error(self, id: u64) -> Option<String> {
        let Self::RaiseAroundError { first, amount } = self else { return None };
        Some(format!("ROLLBACK TO raised; {}", Self::Raise { first, amount }.sql(id, &[])))
    }

    /// What it adds to an account.
    pub(super) fn adds_to(self, account: u16) -> i64 {
        match self {
            Self::Transfer { from, to, amount } => {
                i64::from(amount) * (i64::from(account == to) - i64::from(account == from))
            }
            Self::Raise { first, amount } => i64::from(amount) * i64::from(account >= first),
            Self::RaiseAroundError { first, amount } => 2 * Self::Raise { first, amount }.adds_to(account),
            Self::Load { .. } | Self::Unload => 0,
        }
    }

    /// The ids of the items that it inserts.
    pub(super) fn items(self, id: u64) -> impl Iterator<Item = u64> {
        let rows = if let Self::Load { rows } = self { rows } else { 0 };
        (1..=u64::from(rows)).map(move |row| id * ITEMS + row)
    }
}

impl fmt::Display for Action {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let with = |locks| if locks { ", with locks" } else { "" };
        let (change, serializable, rolls_back, locks) = match *self {
            Self::Mark => return f.write_str("mark"),
            Self::Number => return f.write_str("take a number"),
            Self::Vacuum => return f.write_str("vacuum"),
            Self::Collect => return f.write_str("collect garbage"),
            Self::Upkeep => return f.write_str("load a table, and expect upkeep"),
            Self::Checkpoint => return f.write_str("checkpoint"),
            Self::HoldSnapshot => return f.write_str("hold a snapshot"),
            Self::AuditPast => return f.write_str("audit the past"),
            Self::Count => return f.write_str("count"),
            Self::Edit { rolls_back, locks, .. } => {
                return write!(f, "edit{}{}", with(locks), if rolls_back { ", and roll back" } else { "" });
            }
            Self::Touch { locks, .. } => return write!(f, "touch{}", with(locks)),
            Self::Build { locks, .. } => return write!(f, "build{}", with(locks)),
            Self::Trial { seed } => return write!(f, "trial {seed} of a versioned store"),
            Self::Aim { .. } => return f.write_str("aim a fault"),
            Self::Audit => return f.write_str("audit"),
            Self::Change { change, serializable, rolls_back, locks } => (change, serializable, rolls_back, locks),
        };
        match change {
            Change::Transfer { from, to, amount } => write!(f, "transfer {amount} from {from} to {to}"),
            Change::Raise { first, amount } => write!(f, "raise the accounts from {first} on by {amount}"),
            Change::Load { rows } => write!(f, "load {rows} items"),
            Change::Unload => f.write_str("unload items"),
            Change::RaiseAroundError { first, amount } => {
                write!(f, "raise the accounts from {first} on by {amount}, before and after an error")
            }
        }?;
        write!(
            f,
            "{}{}{}",
            if serializable { ", serializable" } else { "" },
            with(locks),
            if rolls_back { ", and roll back" } else { "" }
        )
    }
}
