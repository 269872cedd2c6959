//! `shared-tables`: all clients run random transactions on the same few tables.
//!
//! A transaction has any isolation level, goes back to savepoints, or reads the past. Its statements are data
//! ([`Action`]), so a simple model of the tables can judge all answers ([`checkers::tables`]). Writes are always in a
//! transaction with BEGIN, because only then the client can find out what has become of it ([`settle`]).

mod draw;
mod run;
mod settle;
mod sql;

use checkers::tables::{Action, Column, Filter, Isolation, Operand, Test, Value};
use checkers::transactions::Level;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::session::{Ended, Session};
use super::{Definition, Operation, SharedTables, Tables, key, several, undeclared};
use crate::client::Client;
use crate::draw::{Choices, DrawnData};
use crate::judge::{CheckResult, Run};
pub(super) use sql::level;

macro_rules! declaration {
    ($($before:tt)*) => { collect! { $($before)* {
        /// Tables on which all clients run random transactions.
        SharedTables = "shared-tables" {
            /// How many ids clients use in the two small tables.
            few: u32,
            /// The same for the large table, which has all these rows at first. They count from 0.
            many: u32,
        }

        /// A transaction of any statements on the shared tables.
        OnTables {
            start: shared_tables::Start,
            actions: Vec<checkers::tables::Action>,
            /// Whether values are parameters. Then statements that differ only in their values share a plan.
            prepared: bool,
            /// Whether it ends with ROLLBACK.
            roll_back: bool,
        }
    } } };
}
pub(super) use declaration;

/// How a transaction begins.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Start {
    /// BEGIN names the isolation level.
    Begin(Isolation),
    /// SET TRANSACTION names it after BEGIN.
    SetTransaction(Isolation),
    /// It is the default of the session, which is set before BEGIN.
    SetDefault(Isolation),
    /// BEGIN names a position of the past: so many log indexes before the newest one that the client has seen.
    Past(u64),
    /// There is no BEGIN, and only one query. It reads the past if it has a number, as for `Past`.
    Alone(Option<u64>),
}

/// How many tables there are. The last one is large.
const TABLES: u8 = 3;
const LARGE: u8 = TABLES - 1;

/// The column `team` of a row that was inserted without one.
const DEFAULT_TEAM: i64 = 1;

/// The greatest value in an operation. Values stay far below the limits of an INTEGER, however often they are raised.
const MOST: i64 = 1_000_000;

/// The most rows in one INSERT.
const MOST_ROWS: usize = 1_000;

impl Definition for SharedTables {
    fn weight() -> u64 {
        2
    }

    fn draw(drawn: &DrawnData) -> Self {
        Self { few: 4 * drawn.count, many: drawn.balance as u32 }
    }

    fn describe(&self) -> String {
        format!("random transactions on shared tables: two with up to {} rows, one with {}", self.few, self.many)
    }

    fn tables(&self) -> Tables {
        let mut create = vec![settle::CREATE.to_owned()];
        let method = if self.many.is_multiple_of(2) { " USING hash" } else { "" };
        for table in 0..TABLES {
            create.push(format!(
                "CREATE TABLE t{table} (id INTEGER PRIMARY KEY, team INTEGER DEFAULT {DEFAULT_TEAM}, \
                 code INTEGER UNIQUE, stamp INTEGER NOT NULL)"
            ));
            create.push(format!("CREATE INDEX t{table}_by_team ON t{table}{method} (team)"));
        }
        Tables {
            create,
            insert: "INSERT INTO t2 (id, stamp) VALUES",
            rows: (0..self.many).map(|id| [key(id), key(id)]).collect(),
            select_all: format!("SELECT id, stamp FROM t{LARGE}"),
        }
    }

    /// Clients choose the ids.
    fn rows(&self) -> u32 {
        0
    }

    fn validate(&self) -> Result<(), (&'static str, String)> {
        let within = |field, count| match count {
            1..=10_000 => Ok(()),
            _ => Err((field, format!("{count} rows, not 1 to 10000"))),
        };
        within("few", self.few)?;
        within("many", self.many)
    }

    fn draw_operation(&self, choices: &mut Choices<'_>) -> Operation {
        draw::transaction(self, choices.kind, &mut choices.more())
    }

    fn name(operation: &Operation) -> &'static str {
        let Operation::OnTables { start, .. } = operation else { undeclared(operation) };
        match start {
            Start::Begin(_) | Start::SetTransaction(_) | Start::SetDefault(_) => "transaction on tables",
            Start::Past(_) | Start::Alone(Some(_)) => "read tables in the past",
            Start::Alone(None) => "read a table",
        }
    }

    fn text(operation: &Operation) -> String {
        let Operation::OnTables { start, actions, prepared: _, roll_back } = operation else { undeclared(operation) };
        let actions: Vec<String> = actions.iter().map(|action| sql::Text::new(action, 0, None).shown()).collect();
        let end = if *roll_back { ", and roll back" } else { "" };
        format!("run a transaction ({start:?}): {}{end}", actions.join("; "))
    }

    fn for_each_number_mut(_operation: &mut Operation, _f: &mut dyn FnMut(usize, &mut u32)) {}

    fn parts(operation: &Operation) -> usize {
        let Operation::OnTables { actions, .. } = operation else { undeclared(operation) };
        actions.len()
    }

    fn keep(operation: &mut Operation, places: &[usize]) {
        let Operation::OnTables { actions, .. } = operation else { undeclared(operation) };
        super::keep(actions, places);
    }

    fn simplify(operation: &mut Operation) {
        let Operation::OnTables { prepared, .. } = operation else { undeclared(operation) };
        *prepared = false;
    }

    fn check(operation: &Operation) -> Result<(), String> {
        let Operation::OnTables { start, actions, .. } = operation else { undeclared(operation) };
        several(actions.len(), "statements")?;
        if matches!(start, Start::Past(_) | Start::Alone(_)) && actions.iter().any(Action::writes) {
            return Err("a write without BEGIN, or in the past".to_owned());
        }
        if matches!(start, Start::Alone(_)) && !matches!(actions[..], [Action::Select { .. } | Action::Count { .. }]) {
            return Err("without BEGIN, there must be one query".to_owned());
        }
        actions.iter().try_for_each(check_action)
    }

    async fn perform<C: Client>(&self, session: &mut Session<'_, C>, operation: &Operation, oldest: u64) -> Ended {
        run::perform(session, operation, oldest).await
    }

    fn compare_all(&self) -> Option<Operation> {
        Some(read_all(Start::Begin(Isolation::Snapshot)))
    }

    fn read_oldest(&self) -> Option<Operation> {
        Some(read_all(Start::Past(u64::MAX)))
    }

    /// The model runs each statement at one snapshot. One that has waited combines two.
    fn locks(&self) -> Option<bool> {
        Some(false)
    }

    fn level(&self) -> Option<Level> {
        None
    }

    fn judge(&self, run: &Run<'_>) -> Vec<CheckResult> {
        let row = |id: u32| (LARGE, [Some(i64::from(id)), Some(DEFAULT_TEAM), None, Some(i64::from(id))]);
        vec![run.tables(&(0..self.many).map(row).collect::<Vec<_>>())]
    }
}

fn read_all(start: Start) -> Operation {
    let all = |table| Action::Select { table, filter: Filter::All(Vec::new()), order: None, limit: None };
    Operation::OnTables { start, actions: (0..TABLES).map(all).collect(), prepared: false, roll_back: false }
}

/// Checks that the table exists, that no value is out of range, and that no id becomes NULL.
fn check_action(action: &Action) -> Result<(), String> {
    let (table, filter) = match action {
        Action::Insert { table, rows } => {
            if rows.is_empty() || rows.len() > MOST_ROWS || rows.iter().any(|row| row[0].is_none()) {
                return Err(format!("an insertion needs 1 to {MOST_ROWS} rows with ids"));
            }
            rows.iter().flatten().try_for_each(|value| check_value(*value))?;
            (table, None)
        }
        Action::Update { table, changes, filter } => {
            for change in changes {
                let number = match (change.column, change.to) {
                    (Column::Stamp, _) => return Err("a change of the stamp, which the client sets".to_owned()),
                    (Column::Id, Operand::Value(None) | Operand::Sum(Column::Team | Column::Code, _)) => {
                        return Err("an id that can become NULL".to_owned());
                    }
                    (_, Operand::Value(value)) => value,
                    (_, Operand::Sum(_, number)) => Some(number),
                };
                check_value(number)?;
            }
            (table, Some(filter))
        }
        Action::Delete { table, filter } | Action::Select { table, filter, .. } | Action::Count { table, filter } => {
            (table, Some(filter))
        }
        Action::Savepoint { .. } | Action::RollbackTo { .. } | Action::Release { .. } => return Ok(()),
    };
    if *table >= TABLES {
        return Err(format!("table {table}, but there are only {TABLES}"));
    }
    match filter {
        Some(Filter::Any(tests) | Filter::Neither(tests)) if tests.is_empty() => {
            Err("a filter without tests".to_owned())
        }
        Some(Filter::All(tests) | Filter::Any(tests) | Filter::Neither(tests)) => {
            tests.iter().try_for_each(|test| match test {
                Test::Equal(_, value) | Test::Less(_, value) | Test::Greater(_, value) => check_value(*value),
                Test::IsNull(_) => Ok(()),
            })
        }
        None => Ok(()),
    }
}

fn check_value(value: Value) -> Result<(), String> {
    match value {
        Some(value) if value.abs() > MOST => Err(format!("the value {value}, not -{MOST} to {MOST}")),
        _ => Ok(()),
    }
}
