//! `register`: clients read, write, compare and set, insert and delete single rows, each in a statement of its own.
//! The operations on each row must be linearizable.

use checkers::linearizability::register::{Op, Ret};
use engine::sql::Output;
use engine::sql::types::Value;

use super::session::{Ended, Session, Stop};
use super::{Definition, Operation, Register, Tables, key, undeclared};
use crate::client::Client;
use crate::draw::{Choices, DrawnData};
use crate::judge::{CheckResult, Run};
use crate::shown::Shown as _;

macro_rules! declaration {
    ($($before:tt)*) => { collect! { $($before)* {
        /// Single rows that are read, written, compared and set, inserted and deleted.
        Register = "register" {
            /// How many keys there are. They count from 0.
            keys: u32 = numbers of "key",
        }

        /// Reads a row.
        Read {
            key: u32,
        }
        /// Changes a row if it exists.
        Write {
            key: u32,
        }
        /// Changes a row if it has the value that this client saw last.
        CompareAndSet {
            key: u32,
        }
        /// Inserts a row. Fails if the row exists.
        Insert {
            key: u32,
        }
        /// Deletes a row if it exists.
        Delete {
            key: u32,
        }
    } } };
}
pub(super) use declaration;

const INSERT: &str = "INSERT INTO registers (k, v) VALUES ($1, $2)";
pub(super) const SELECT: &str = "SELECT v FROM registers WHERE k = $1";
pub(super) const UPDATE: &str = "UPDATE registers SET v = $1 WHERE k = $2";
const COMPARE_AND_SET: &str = "UPDATE registers SET v = $1 WHERE k = $2 AND v = $3";
const DELETE: &str = "DELETE FROM registers WHERE k = $1";

/// The table `registers` with its first rows. Other workloads use it too.
pub(super) fn tables(keys: u32) -> Tables {
    Tables {
        create: vec!["CREATE TABLE registers (k INTEGER PRIMARY KEY, v INTEGER NOT NULL)".to_owned()],
        insert: "INSERT INTO registers (k, v) VALUES",
        rows: (0..keys).map(|k| [key(k), Value::Integer(first_value(u64::from(k)))]).collect(),
        select_all: "SELECT k, v FROM registers".to_owned(),
    }
}

/// The first value of a register. Clients write only larger values, so it is unique too.
pub(crate) fn first_value(key: u64) -> i64 {
    key as i64
}

impl Definition for Register {
    fn weight() -> u64 {
        3
    }

    fn draw(drawn: &DrawnData) -> Self {
        Self { keys: drawn.count }
    }

    fn describe(&self) -> String {
        format!("{} rows, each read and changed by one statement at a time", self.keys)
    }

    fn rows(&self) -> u32 {
        self.keys
    }

    fn draw_operation(&self, choices: &mut Choices<'_>) -> Operation {
        let key = choices.row(self.keys);
        let kind = choices.kind;
        match kind {
            0 => Operation::Read { key },
            1 => Operation::Write { key },
            2 => Operation::CompareAndSet { key },
            // Insertions outnumber deletions, since operations on missing rows test little.
            _ if choices.percent(30) => Operation::Delete { key },
            _ => Operation::Insert { key },
        }
    }

    fn name(operation: &Operation) -> &'static str {
        match operation {
            Operation::Read { .. } => "read",
            Operation::Write { .. } => "write",
            Operation::CompareAndSet { .. } => "compare-and-set",
            Operation::Insert { .. } => "insert",
            Operation::Delete { .. } => "delete",
            other => undeclared(other),
        }
    }

    fn text(operation: &Operation) -> String {
        match operation {
            Operation::Read { key } => format!("read row {key}"),
            Operation::Write { key } => format!("write row {key}"),
            Operation::CompareAndSet { key } => format!("compare and set row {key}"),
            Operation::Insert { key } => format!("insert row {key}"),
            Operation::Delete { key } => format!("delete row {key}"),
            other => undeclared(other),
        }
    }

    fn for_each_number_mut(operation: &mut Operation, f: &mut dyn FnMut(usize, &mut u32)) {
        match operation {
            Operation::Read { key }
            | Operation::Write { key }
            | Operation::CompareAndSet { key }
            | Operation::Insert { key }
            | Operation::Delete { key } => f(0, key),
            other => undeclared(other),
        }
    }

    async fn perform<C: Client>(&self, session: &mut Session<'_, C>, operation: &Operation, _oldest: u64) -> Ended {
        session.invoke(operation.name());
        let result = match *operation {
            Operation::Read { key } => read(session, key).await,
            Operation::Write { key: k } => {
                let value = session.fresh_value();
                session.ask(k, Op::Write(value));
                change(session, k, Some(value), UPDATE, &[Value::Integer(value), key(k)]).await
            }
            Operation::CompareAndSet { key: k } => {
                // The value may be outdated. Then the comparison must fail, which the checker verifies.
                let from = session.seen.get(&k).copied().unwrap_or(first_value(u64::from(k)));
                let to = session.fresh_value();
                session.ask(k, Op::CompareAndSet { from, to });
                let params = [Value::Integer(to), key(k), Value::Integer(from)];
                change(session, k, Some(to), COMPARE_AND_SET, &params).await
            }
            Operation::Insert { key: k } => {
                let value = session.fresh_value();
                session.ask(k, Op::Insert(value));
                change(session, k, Some(value), INSERT, &[key(k), Value::Integer(value)]).await
            }
            Operation::Delete { key: k } => {
                session.ask(k, Op::Delete);
                change(session, k, None, DELETE, &[key(k)]).await
            }
            ref other => undeclared(other),
        };
        session.complete(result)
    }

    fn judge(&self, run: &Run<'_>) -> Vec<CheckResult> {
        run.linearizability()
    }
}

async fn read<C: Client>(session: &mut Session<'_, C>, k: u32) -> Result<(), Stop> {
    session.ask(k, Op::Read);
    let value = session.query_one(SELECT, &[key(k)]).await?;
    if let Some(value) = value {
        session.seen.insert(k, value);
    }
    session.note_read(k, value);
    session.answer(Ret::Value(value));
    Ok(())
}

/// Runs a statement that may set a register to `value`. `None` is for a deletion.
async fn change<C: Client>(
    session: &mut Session<'_, C>,
    key: u32,
    value: Option<i64>,
    sql: &str,
    params: &[Value],
) -> Result<(), Stop> {
    session.note_write(key, value);
    let output = if sql == INSERT {
        session.insert_alone(sql, params).await?
    } else {
        Some(session.execute_alone(sql, params).await?)
    };
    let changed = match output {
        // The row exists already. That is a valid answer.
        None => false,
        Some(Output::Insert { count: 1 }) => true,
        Some(Output::Update { count } | Output::Delete { count }) if count <= 1 => count == 1,
        Some(other) => return Err(session.surprise(sql, format!("a change of one row returned {}", other.shown()))),
    };
    if !changed {
        session.record().operations.clear();
    } else if let Some(value) = value {
        session.seen.insert(key, value);
    }
    session.answer(Ret::Changed(changed));
    Ok(())
}
