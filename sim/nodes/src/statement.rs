//! The operations of the clients. They use one table of a few counters, two sequences and one channel.

use engine::sql::AsOf;
use engine::sql::types::Value;
use serde::{Deserialize, Serialize};
use sim_core::machine::scaled;

use super::choose;
use super::model::{KEYS, Model};
use sim_hardware::draw::{Dice, below, chance};

pub const CHANNEL: &str = "news";

/// Each row has so many bytes beside its counter.
pub const PADDING_BYTES: usize = 300;

const READ: &str = "SELECT k, n FROM counters";

pub const SETUP: [Statement; 3] = [
    Statement::Upkeep("CREATE TABLE counters (k bigint PRIMARY KEY, n bigint, pad text)"),
    Statement::Upkeep("CREATE SEQUENCE s0 CACHE 2"),
    Statement::Upkeep("CREATE SEQUENCE s1 CACHE 3 START 1000000000"),
];

const BEGINS: [&str; 3] = ["BEGIN", "BEGIN ISOLATION LEVEL REPEATABLE READ", "BEGIN ISOLATION LEVEL SERIALIZABLE"];

const SCHEMA_CHANGES: [&str; 2] =
    ["CREATE INDEX CONCURRENTLY IF NOT EXISTS by_n ON counters (n)", "DROP INDEX IF EXISTS by_n"];

/// A kind of operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Action {
    Write,
    Read,
    Transaction,
    Past,
    Sequence,
    Vacuum,
    Index,
    Backup,
    /// A transaction with a timeout.
    TimedTransaction,
    /// More values of a sequence than one reservation has.
    Series,
    /// A read at a time that is seldom final yet, and that other clients ask for too.
    RecentPast,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Timeout {
    Statement,
    Lock,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Statement {
    Begin(&'static str),
    Commit,
    Rollback,
    Notify,
    /// Sets a timeout of one tick for the rest of the transaction.
    Limit(Timeout),
    Read,
    ReadAtPosition(u64),
    ReadAtTime(u64),
    Write(Write),
    /// The values of the sequences are far apart.
    NextValue {
        sequence: u64,
    },
    NextValues {
        count: usize,
    },
    /// It changes no counter, and may commit several times.
    Upkeep(&'static str),
}

/// Each has a key, and returns the value of its counter.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Write {
    Increment(usize),
    Delete(usize),
}

impl Action {
    pub fn name(self) -> &'static str {
        match self {
            Self::Write => "writes",
            Self::Read => "reads",
            Self::Transaction => "transactions",
            Self::Past => "reads of the past",
            Self::Sequence => "values of sequences",
            Self::Vacuum => "VACUUM",
            Self::Index => "indexes",
            Self::Backup => "backups",
            Self::TimedTransaction => "transactions with timeouts",
            Self::Series => "many values of a sequence",
            Self::RecentPast => "reads of a recent time",
        }
    }

    /// The more often an action is here, the more episodes have it.
    pub const WEIGHTED: &[Self] = &[
        Self::Read,
        Self::Read,
        Self::Transaction,
        Self::Transaction,
        Self::Transaction,
        Self::Past,
        Self::Past,
        Self::Sequence,
        Self::Sequence,
        Self::Vacuum,
        Self::Index,
        Self::Backup,
        Self::TimedTransaction,
        Self::TimedTransaction,
        Self::Series,
        Self::RecentPast,
    ];

    /// `None` for a backup, which needs no session. No clock is behind `time`.
    pub fn statements(self, model: &Model, time: u64, dice: &mut Dice) -> Option<Vec<Statement>> {
        let (first_position, first_time) = model.end_of_setup;
        let statement = match self {
            Self::Backup => return None,
            Self::Transaction => return Some(transaction(dice)),
            Self::TimedTransaction => {
                let mut statements = transaction(dice);
                statements.insert(1, Statement::Limit(choose(dice, &[Timeout::Statement, Timeout::Lock])));
                return Some(statements);
            }
            Self::Series => Statement::NextValues { count: choose(dice, &[3, 5]) },
            Self::RecentPast => Statement::ReadAtTime((time - time % 50).max(first_time)),
            Self::Write => write(dice),
            Self::Read => Statement::Read,
            Self::Past if chance(dice, 700_000) => Statement::ReadAtTime((time - scaled(dice, 255)).max(first_time)),
            Self::Past => {
                Statement::ReadAtPosition(model.position().saturating_sub(scaled(dice, 15)).max(first_position))
            }
            Self::Sequence => Statement::NextValue { sequence: below(dice, 2) },
            Self::Vacuum => Statement::Upkeep(choose(dice, &["VACUUM", "VACUUM FULL", "CHECKPOINT"])),
            Self::Index => Statement::Upkeep(choose(dice, &SCHEMA_CHANGES)),
        };
        Some(vec![statement])
    }
}

fn write(dice: &mut Dice) -> Statement {
    let key = below(dice, KEYS as u64) as usize;
    Statement::Write(if chance(dice, 250_000) { Write::Delete(key) } else { Write::Increment(key) })
}

fn transaction(dice: &mut Dice) -> Vec<Statement> {
    let mut statements = vec![Statement::Begin(choose(dice, &BEGINS))];
    for _ in 0..=below(dice, 3) {
        statements.push(match below(dice, 9) {
            0..4 => write(dice),
            4..6 => Statement::Read,
            6..8 => Statement::Notify,
            _ => Statement::NextValue { sequence: 0 },
        });
    }
    statements.push(if chance(dice, 100_000) { Statement::Rollback } else { Statement::Commit });
    statements
}

impl Statement {
    pub fn sql(self) -> String {
        match self {
            Self::Begin(sql) | Self::Upkeep(sql) => sql.into(),
            Self::Commit => "COMMIT".into(),
            Self::Rollback => "ROLLBACK".into(),
            Self::Notify => format!("NOTIFY {CHANNEL}"),
            Self::Limit(Timeout::Statement) => "SET LOCAL statement_timeout = 20".into(),
            Self::Limit(Timeout::Lock) => "SET LOCAL lock_timeout = 20".into(),
            Self::NextValues { count } => format!("SELECT nextval('s0') FROM generate_series(1, {count})"),
            Self::Read => READ.into(),
            Self::ReadAtPosition(position) => format!("{READ} AS OF SYSTEM TIME {position}"),
            Self::ReadAtTime(time) => format!("{READ} AS OF SYSTEM TIME {}", AsOf::Time(time)),
            Self::Write(Write::Increment(_)) => {
                let insert = format!("INSERT INTO counters AS c VALUES ($1 / $2, 1, repeat('x', {PADDING_BYTES}))");
                format!("{insert} ON CONFLICT (k) DO UPDATE SET n = c.n + 1 RETURNING n")
            }
            Self::Write(Write::Delete(_)) => "DELETE FROM counters WHERE k = $1 / $2 RETURNING n".into(),
            Self::NextValue { sequence } => format!("SELECT nextval('s{sequence}')"),
        }
    }

    /// A write that `fails` divides by zero. That stands for each error which only some attempts at a statement get.
    pub fn parameters(self, fails: bool) -> Vec<Value> {
        let Self::Write(Write::Increment(key) | Write::Delete(key)) = self else { return Vec::new() };
        vec![Value::Integer(key as i64), Value::Integer((!fails).into())]
    }
}
