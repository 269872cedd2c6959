//! `append`: transactions append to lists and read them.
//!
//! A list shows the order of all its writes. So a checker can rebuild the order of transactions without trusting the
//! positions that the database reports (Kingsbury and Alvaro, *Elle*, 2020). A statement that takes effect twice is
//! visible too, because it leaves its element twice.
//!
//! A list with a higher number than those of the setup has no row until its first append. Only [real](super::real) runs use such lists.

use checkers::transactions::Level;
use engine::sql::Output;
use engine::sql::types::Value;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::session::{Ended, Finish, Session, Stop};
use super::{Append, Definition, Operation, Tables, key, several, undeclared};
use crate::client::Client;
use crate::draw::{Choices, DrawnData};
use crate::judge::{CheckResult, Run};
use crate::shown::Shown as _;

macro_rules! declaration {
    ($($before:tt)*) => { collect! { $($before)* {
        /// Lists to which transactions append.
        Append = "append" {
            /// How many lists there are. They count from 0.
            lists: u32 = numbers of "list",
        }

        /// Appends to a list in a statement of its own.
        Append {
            list: u32,
        }
        /// Reads a list in a statement of its own.
        ReadList {
            list: u32,
        }
        /// Several appends and reads in one transaction.
        Transaction {
            operations: Vec<append::MicroOperation>,
        }
    } } };
}
pub(super) use declaration;

/// One statement of a transaction on lists.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum MicroOperation {
    /// Appends to a list.
    Append { list: u32 },
    /// Reads a list.
    Read { list: u32 },
}

const SELECT: &str = "SELECT items FROM lists WHERE k = $1";
const UPDATE: &str = "UPDATE lists SET items = items || $1 WHERE k = $2";
const UPSERT: &str = "INSERT INTO lists (items, k) VALUES ($1, $2) \
                      ON CONFLICT (k) DO UPDATE SET items = lists.items || excluded.items";

impl Definition for Append {
    fn weight() -> u64 {
        3
    }

    fn draw(drawn: &DrawnData) -> Self {
        Self { lists: drawn.count }
    }

    fn describe(&self) -> String {
        format!("{} lists, appended to and read by transactions", self.lists)
    }

    fn tables(&self) -> Tables {
        Tables {
            create: vec!["CREATE TABLE lists (k INTEGER PRIMARY KEY, items TEXT NOT NULL)".to_owned()],
            insert: "INSERT INTO lists (k, items) VALUES",
            rows: (0..self.lists).map(|list| [key(list), Value::from("")]).collect(),
            select_all: "SELECT k, items FROM lists".to_owned(),
        }
    }

    fn rows(&self) -> u32 {
        self.lists
    }

    fn has_lists(&self) -> bool {
        true
    }

    fn draw_operation(&self, choices: &mut Choices<'_>) -> Operation {
        let kind = choices.kind;
        match kind {
            0 => Operation::Append { list: choices.row(self.lists) },
            1 => Operation::ReadList { list: choices.row(self.lists) },
            _ => {
                let count = choices.range(1, 4);
                let draw = |_| {
                    let append = choices.percent(50);
                    let list = choices.row(self.lists);
                    if append { MicroOperation::Append { list } } else { MicroOperation::Read { list } }
                };
                Operation::Transaction { operations: (0..count).map(draw).collect() }
            }
        }
    }

    fn name(operation: &Operation) -> &'static str {
        match operation {
            Operation::Append { .. } => "append",
            Operation::ReadList { .. } => "read list",
            Operation::Transaction { .. } => "transaction",
            other => undeclared(other),
        }
    }

    fn text(operation: &Operation) -> String {
        match operation {
            Operation::Append { list } => format!("append to list {list}"),
            Operation::ReadList { list } => format!("read list {list}"),
            Operation::Transaction { operations } => {
                let operations = operations.iter().map(|operation| match operation {
                    MicroOperation::Append { list } => format!("append to list {list}"),
                    MicroOperation::Read { list } => format!("read list {list}"),
                });
                operations.collect::<Vec<_>>().join(" and ")
            }
            other => undeclared(other),
        }
    }

    fn for_each_number_mut(operation: &mut Operation, f: &mut dyn FnMut(usize, &mut u32)) {
        match operation {
            Operation::Append { list } | Operation::ReadList { list } => f(0, list),
            Operation::Transaction { operations } => {
                for micro in operations {
                    let (MicroOperation::Append { list } | MicroOperation::Read { list }) = micro;
                    f(0, list);
                }
            }
            other => undeclared(other),
        }
    }

    fn parts(operation: &Operation) -> usize {
        if let Operation::Transaction { operations } = operation { operations.len() } else { 0 }
    }

    fn keep(operation: &mut Operation, places: &[usize]) {
        if let Operation::Transaction { operations } = operation {
            super::keep(operations, places);
        }
    }

    fn check(operation: &Operation) -> Result<(), String> {
        match operation {
            Operation::Transaction { operations } => several(operations.len(), "operations"),
            _ => Ok(()),
        }
    }

    async fn perform<C: Client>(&self, session: &mut Session<'_, C>, operation: &Operation, _oldest: u64) -> Ended {
        session.invoke(operation.name());
        let result = match operation {
            Operation::Append { list } => {
                let (sql, params) = (self.append_to(*list), element(session, *list));
                match session.execute_alone(sql, &params).await {
                    Ok(Output::Update { count: 1 }) => Ok(()),
                    Ok(Output::Insert { count: 1 }) if sql == UPSERT => Ok(()),
                    Ok(other) => Err(session.surprise(sql, format!("a change of one row returned {}", other.shown()))),
                    Err(stop) => Err(stop),
                }
            }
            Operation::ReadList { list } => read(session, *list, self.lists).await,
            Operation::Transaction { operations } => {
                let read_only = operations.iter().all(|micro| matches!(micro, MicroOperation::Read { .. }));
                let body = async |session: &mut Session<'_, C>| {
                    for micro in operations {
                        match *micro {
                            MicroOperation::Append { list } => {
                                let params = element(session, list);
                                session.change_one(self.append_to(list), &params).await?;
                            }
                            MicroOperation::Read { list } => read(session, list, self.lists).await?,
                        }
                    }
                    Ok(Finish::Commit)
                };
                session.transaction(if read_only { "BEGIN READ ONLY" } else { "BEGIN" }, body).await
            }
            other => undeclared(other),
        };
        session.complete(result)
    }

    fn judge(&self, run: &Run<'_>) -> Vec<CheckResult> {
        // The lists alone must show the isolation level, without the reported positions.
        vec![run.isolation("append", Level::StrongSnapshotIsolation, false)]
    }
}

impl Append {
    fn append_to(&self, list: u32) -> &'static str {
        if list < self.lists { UPDATE } else { UPSERT }
    }
}

/// Records the append of a new element, and returns the parameters of the statement.
fn element<C: Client>(session: &mut Session<'_, C>, list: u32) -> [Value; 2] {
    let element = session.fresh_value();
    session.note_append(list, element);
    [Value::from(format!("{element},")), Value::Integer(i64::from(list))]
}

/// The setup has made the first `lists` lists.
async fn read<C: Client>(session: &mut Session<'_, C>, list: u32, lists: u32) -> Result<(), Stop> {
    let rows = session.query(SELECT, &[Value::Integer(i64::from(list))]).await?;
    let elements = match rows.as_slice() {
        [] if list >= lists => Some(Vec::new()),
        [row] => match row.as_slice() {
            [Value::Text(items)] => parse(items),
            _ => None,
        },
        _ => None,
    };
    let Some(elements) = elements else {
        return Err(session.surprise(SELECT, format!("not one list: {}", rows.shown())));
    };
    session.note_list(list, elements);
    Ok(())
}

/// Parses a list, in which each element is followed by a comma.
pub(super) fn parse(items: &str) -> Option<Vec<i64>> {
    items.split_terminator(',').map(|element| element.parse().ok()).collect()
}
