//! What transactions do to the tables, as data.
//!
//! All tables have the same four columns. A NULL is `None` everywhere.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The content of a column in one row. `None` is NULL.
pub type Value = Option<i64>;

/// The values of a row, in the order of [`Column`].
pub type Row = [Value; 4];

/// The four columns that each table has.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Column {
    /// The primary key.
    Id,
    /// Has an index, and can be NULL.
    Team,
    /// Unique, and can be NULL.
    Code,
    /// Tells which statement has written the row last.
    Stamp,
}

/// A statement of a transaction. Tables count from 0.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
#[expect(missing_docs, reason = "the comment of each variant explains its fields")]
pub enum Action {
    /// Inserts rows. Each has an id, a team and a code.
    Insert { table: u8, rows: Vec<[Value; 3]> },
    /// Changes the rows that match.
    Update { table: u8, changes: Vec<Change>, filter: Filter },
    /// Deletes the rows that match.
    Delete { table: u8, filter: Filter },
    /// Reads the rows that match.
    Select { table: u8, filter: Filter, order: Option<Order>, limit: Option<u32> },
    /// Counts the rows that match.
    Count { table: u8, filter: Filter },
    /// Sets a savepoint. A second one of the same name hides the first.
    Savepoint { name: u8 },
    /// Undoes everything since a savepoint, which stays.
    RollbackTo { name: u8 },
    /// Forgets a savepoint and all later ones.
    Release { name: u8 },
}

/// Sets a column in each row.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub struct Change {
    /// The left side of `SET column = …`.
    pub column: Column,
    /// The right side.
    pub to: Operand,
}

/// A new value. It depends on the row as it was before the statement.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Operand {
    /// A constant.
    Value(Value),
    /// The value of a column plus a number.
    Sum(Column, i64),
}

/// Which rows match. A row matches only if the result is true, and not if it is unknown because of a NULL.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Filter {
    /// All tests are true. Without tests, every row matches.
    All(Vec<Test>),
    /// At least one test is true.
    Any(Vec<Test>),
    /// The opposite of [`Filter::Any`].
    Neither(Vec<Test>),
}

/// A condition on one column. A comparison with NULL is unknown.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Test {
    /// `column = value`
    Equal(Column, Value),
    /// `column < value`
    Less(Column, Value),
    /// `column > value`
    Greater(Column, Value),
    /// `column IS NULL`
    IsNull(Column),
}

/// The order of a result. NULL is greater than all numbers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub struct Order {
    /// The column of ORDER BY.
    pub column: Column,
    /// Whether the greatest value comes first.
    pub descending: bool,
}

/// The answer to a statement.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Answer {
    /// The result of a SELECT, in the order in which it came.
    Rows(Vec<Row>),
    /// How many rows matched, or were written.
    Count(u64),
    /// The statement was about savepoints and succeeded.
    Done,
    /// The statement failed.
    Refused(Refusal),
}

/// Why a statement was refused. After that, the transaction refuses everything until it goes back to a savepoint.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Refusal {
    /// Two rows would have the same id or code.
    Duplicate,
    /// There is no such savepoint.
    NoSavepoint,
    /// An earlier statement was refused.
    Failed,
}

impl Action {
    /// The table that the statement reads or writes.
    pub(super) fn table(&self) -> Option<u8> {
        match *self {
            Self::Insert { table, .. }
            | Self::Update { table, .. }
            | Self::Delete { table, .. }
            | Self::Select { table, .. }
            | Self::Count { table, .. } => Some(table),
            Self::Savepoint { .. } | Self::RollbackTo { .. } | Self::Release { .. } => None,
        }
    }

    /// Whether the statement can change rows.
    pub fn writes(&self) -> bool {
        matches!(self, Self::Insert { .. } | Self::Update { .. } | Self::Delete { .. })
    }
}

impl Filter {
    pub(super) fn matches(&self, row: &Row) -> bool {
        let truth = match self {
            // All tests are true if none of them is false, and so on.
            Self::All(tests) => any(tests, |test| negate(test.truth(row))).map(|some| !some),
            Self::Any(tests) => any(tests, |test| test.truth(row)),
            Self::Neither(tests) => negate(any(tests, |test| test.truth(row))),
        };
        truth == Some(true)
    }
}

/// The OR of SQL: true if one part is true, else unknown (`None`) if one is unknown, else false.
fn any(tests: &[Test], truth: impl Fn(&Test) -> Option<bool>) -> Option<bool> {
    let truths: Vec<Option<bool>> = tests.iter().map(truth).collect();
    if truths.contains(&Some(true)) {
        Some(true)
    } else if truths.contains(&None) {
        None
    } else {
        Some(false)
    }
}

/// The NOT of SQL.
fn negate(truth: Option<bool>) -> Option<bool> {
    truth.map(|truth| !truth)
}

impl Test {
    /// A comparison with NULL is unknown.
    fn truth(&self, row: &Row) -> Option<bool> {
        let compare = |column: Column, value: Value| Some(row[column as usize]?.cmp(&value?));
        match *self {
            Self::Equal(column, value) => compare(column, value).map(std::cmp::Ordering::is_eq),
            Self::Less(column, value) => compare(column, value).map(std::cmp::Ordering::is_lt),
            Self::Greater(column, value) => compare(column, value).map(std::cmp::Ordering::is_gt),
            Self::IsNull(column) => Some(row[column as usize].is_none()),
        }
    }
}

impl Operand {
    pub(super) fn value(self, row: &Row) -> Value {
        match self {
            Self::Value(value) => value,
            // The sum with a NULL is NULL.
            Self::Sum(column, number) => row[column as usize].map(|value| value.saturating_add(number)),
        }
    }
}

impl Order {
    pub(super) fn compare(self, one: &Row, other: &Row) -> std::cmp::Ordering {
        let rank = |row: &Row| (row[self.column as usize].is_none(), row[self.column as usize]);
        let ascending = rank(one).cmp(&rank(other));
        if self.descending { ascending.reverse() } else { ascending }
    }
}
