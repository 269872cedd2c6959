//! A model of PostgreSQL's tables, and a generator of statements for it.
//!
//! The model keeps rows in maps, has no indexes, and checks each constraint by looking at all rows. It knows types with several
//! spellings of a value, domains, generated columns, checks, unique indexes on expressions and on parts of a table, foreign keys
//! with their actions, deferred checks, triggers, upserts, MERGE, views, privileges, savepoints and schema changes.
//!
//! A client asks the model what a [`Statement`] may do, sends it, and lets the model [judge](Expected::judge) the answer:
//!
//! ```
//! use checkers::relational::{Answer, Database, Statement};
//!
//! let select: Statement = serde_json::from_str(r#"{"select": {"table": 7}}"#).unwrap();
//! assert_eq!(select.to_string(), "SELECT * FROM t7 AS t");
//! let expected = || Database::default().begin().expect(&select).unwrap();
//! assert!(expected().judge(Err("42P01")).is_ok());
//! assert!(expected().judge(Ok(&Answer::default())).is_err());
//! ```
//!
//! # What SQL leaves open
//!
//! SQL does not say in which order a statement visits rows, or checks constraints. So the model allows several answers:
//!
//! * If a statement violates several constraints, each of their errors is right.
//! * Some errors are only *possible*. `UPDATE t SET id = id + 1` on the keys 1 and 2 fails if the database checks each row at
//!   once and begins with 1. The model accepts both answers, and goes on with what has happened.
//! * Some statements are *undefined*, and the client skips them. An example is a cascade that reaches one table on two ways.
//!   So is a statement whose types do not fit, which happens when a shrinker removes a schema change before it.
//!
//! The idea is that of model-based testing with QuickCheck (Claessen and Hughes, "Testing Monadic Code with QuickCheck", 2002).

mod alter;
mod database;
mod define;
mod expression;
mod generate;
mod references;
mod run;
mod sql;
mod statement;
#[cfg(test)]
mod tests;
mod triggers;
mod value;
mod write;

use std::collections::BTreeSet;
use std::fmt;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

pub use database::Database;
pub use generate::Generator;
pub use sql::{SHARED_PRELUDE, prelude, schema};

use database::Local;
use run::Run;
use statement::{Command, Name};

/// Rows as the texts that a client gets. `None` is NULL.
pub type Rows = Vec<Vec<Option<String>>>;

/// A statement of a transaction.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(transparent)]
pub struct Statement(Command);

/// The answer to a statement that has succeeded.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Answer {
    /// How many rows INSERT, UPDATE, DELETE or MERGE has written.
    count: u64,
    /// Sorted.
    rows: Rows,
}

macro_rules! refusals {
    ($($name:ident = $code:literal,)*) => {
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        enum Refusal { $($name,)* }

        /// The SQLSTATEs of all errors that the model knows.
        pub const SQLSTATES: &[&str] = &[$($code,)*];
    };
}

refusals! {
    Unsupported = "0A000",
    SameRowTwice = "21000",
    TooLong = "22001",
    OutOfRange = "22003",
    DivisionByZero = "22012",
    NotNull = "23502",
    ForeignKey = "23503",
    Unique = "23505",
    Check = "23514",
    FailedTransaction = "25P02",
    Dependents = "2BP01",
    UndefinedSavepoint = "3B001",
    NoPrivilege = "42501",
    Syntax = "42601",
    DuplicateColumn = "42701",
    UndefinedColumn = "42703",
    DuplicateObject = "42710",
    WrongObject = "42809",
    InvalidForeignKey = "42830",
    GeneratedAlways = "428C9",
    UndefinedTable = "42P01",
    DuplicateTable = "42P07",
    NoArbiter = "42P10",
    InvalidTable = "42P16",
    InvalidDefinition = "42P17",
    NotPopulated = "55000",
    Raised = "P0001",
}

/// Why the model ends a statement early.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stop {
    /// The model does not say what the statement does.
    Undefined,
    Refused(Refusal),
}

type Judged<T> = Result<T, Stop>;

/// A statement is undefined unless this holds.
fn require(holds: bool) -> Judged<()> {
    if holds { Ok(()) } else { Err(Stop::Undefined) }
}

/// An open transaction.
#[derive(Clone, Debug)]
pub struct Transaction {
    database: Database,
    savepoints: Vec<(Name, Database)>,
    /// After an error, it refuses everything but a return to a savepoint.
    has_failed: bool,
}

/// All right answers to a statement.
#[derive(Debug)]
pub struct Expected {
    /// Each with the transaction after it.
    successes: Vec<(Answer, Transaction)>,
    errors: BTreeSet<Refusal>,
    /// The transaction after an error.
    failed: Transaction,
}

/// What COMMIT must do.
#[derive(Debug)]
pub enum Ending {
    /// It succeeds, and leaves this state.
    Commits(Database),
    /// A statement has failed, so COMMIT rolls back without an error.
    RollsBack,
    /// A deferred check fails with one of these SQLSTATEs.
    Fails(Vec<&'static str>),
}

impl Answer {
    /// `count` is the number of rows that INSERT, UPDATE, DELETE or MERGE has written, and 0 for all other statements.
    pub fn new(count: u64, mut rows: Rows) -> Self {
        rows.sort();
        Self { count, rows }
    }
}

impl Refusal {
    fn code(self) -> &'static str {
        SQLSTATES[self as usize]
    }
}

impl Database {
    /// Opens a transaction on a copy of this state.
    pub fn begin(&self) -> Transaction {
        Transaction { database: self.clone(), savepoints: Vec::new(), has_failed: false }
    }
}

impl Transaction {
    /// How many hours the time zone of the session is east of UTC.
    pub fn zone_hours(&self) -> i32 {
        self.database.local.zone.hours()
    }

    /// `None` if the statement is undefined, and must not be sent.
    pub fn expect(&self, Statement(command): &Statement) -> Option<Expected> {
        let failed = Self { has_failed: true, ..self.clone() };
        let mut expected = Expected { successes: Vec::new(), errors: BTreeSet::new(), failed };
        match command {
            Command::Savepoint(_) | Command::Release(_) | Command::TakeLog if self.has_failed => {
                expected.errors.insert(Refusal::FailedTransaction);
            }
            Command::Savepoint(_) | Command::Release(_) | Command::RollbackTo(_) => match self.after_savepoint(command)
            {
                Some(after) => expected.successes.push((Answer::default(), after)),
                None => _ = expected.errors.insert(Refusal::UndefinedSavepoint),
            },
            _ => {
                let orders = if command.depends_on_order() { &[false, true][..] } else { &[false] };
                for &is_reversed in orders {
                    let (success, errors) = Run::new(self.database.clone(), is_reversed).finish(command)?;
                    expected.errors.extend(errors);
                    let after = |database| Self { database, savepoints: self.savepoints.clone(), has_failed: false };
                    expected.successes.extend(success.map(|(answer, database)| (answer, after(database))));
                }
                if self.has_failed {
                    expected.successes.clear();
                    expected.errors = [Refusal::FailedTransaction].into();
                }
            }
        }
        // The answer must show which order the database has chosen.
        let is_ambiguous = matches!(&expected.successes[..], [(one, a), (other, b)]
            if one == other && a.database.contents() != b.database.contents());
        (!is_ambiguous).then_some(expected)
    }

    /// `None` if the savepoint does not exist.
    fn after_savepoint(&self, command: &Command) -> Option<Self> {
        let mut after = Self { has_failed: false, ..self.clone() };
        let find = |name: &Name| self.savepoints.iter().rposition(|(own, _)| own == name);
        match command {
            Command::Savepoint(name) => after.savepoints.push((*name, self.database.clone())),
            Command::Release(name) => after.savepoints.truncate(find(name)?),
            Command::RollbackTo(name) => {
                after.savepoints.truncate(find(name)? + 1);
                after.database = after.savepoints.last()?.1.clone();
            }
            other => unreachable!("{other:?} is about no savepoint"),
        }
        Some(after)
    }

    /// Runs the deferred checks, and tells how COMMIT must end.
    pub fn commit(self) -> Ending {
        if self.has_failed {
            return Ending::RollsBack;
        }
        let database = self.database;
        let errors = database.violations(|constraint| database.is_deferred(constraint));
        let errors = errors.expect("deferrable constraints have no expressions");
        if errors.is_empty() {
            Ending::Commits(Database { local: Local::default(), ..database })
        } else {
            Ending::Fails(errors.into_iter().map(Refusal::code).collect())
        }
    }
}

/// An answer that the model does not allow.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the answer is {found}, and not {expected}")]
#[non_exhaustive]
pub struct Mismatch {
    /// `missing-error`, `wrong-error`, `needless-error` or `wrong-result`.
    pub anomaly: &'static str,
    found: String,
    expected: String,
}

impl Expected {
    /// Takes the database's answer or its SQLSTATE. Returns the transaction after the statement.
    pub fn judge(mut self, answer: Result<&Answer, &str>) -> Result<Transaction, Mismatch> {
        let (anomaly, found) = match answer {
            Ok(answer) => match self.successes.iter().position(|(right, _)| right == answer) {
                Some(at) => return Ok(self.successes.swap_remove(at).1),
                None if self.successes.is_empty() => ("missing-error", answer.to_string()),
                None => ("wrong-result", answer.to_string()),
            },
            Err(code) if self.errors.iter().any(|error| error.code() == code) => return Ok(self.failed),
            Err(code) if self.successes.is_empty() => ("wrong-error", format!("error {code}")),
            Err(code) => ("needless-error", format!("error {code}")),
        };
        let successes = self.successes.iter().map(|(answer, _)| answer.to_string());
        let all: Vec<String> =
            successes.chain(self.errors.iter().map(|error| format!("error {}", error.code()))).collect();
        Err(Mismatch { anomaly, found, expected: all.join(" or ") })
    }
}

impl fmt::Display for Answer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("success")?;
        if self.count > 0 {
            write!(f, " with a count of {}", self.count)?;
        }
        self.rows.iter().try_for_each(|row| {
            let values = row.iter().map(|value| value.as_ref().map_or("NULL".to_owned(), |text| format!("'{text}'")));
            write!(f, " ({})", values.collect::<Vec<_>>().join(", "))
        })
    }
}
