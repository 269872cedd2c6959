//! `write-skew`: transactions read two rows and write one of them.
//!
//! Two such transactions can each miss the write of the other. Snapshot isolation allows that, and serializable
//! isolation forbids it. The seed chooses the isolation level, and the checker demands it.

use checkers::transactions::Level;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::session::{Ended, Session};
use super::{Definition, Operation, RowOperation, WriteSkew, rows, several, undeclared};
use crate::client::Client;
use crate::draw::{Choices, DrawnData};
use crate::judge::{CheckResult, Run};

macro_rules! declaration {
    ($($before:tt)*) => { collect! { $($before)* {
        /// Rows of which transactions read two and write one.
        WriteSkew = "write-skew" {
            /// How many keys there are. They count from 0.
            keys: u32 = numbers of "key",
            isolation: write_skew::Isolation,
        }

        /// Several reads and writes of rows in one transaction. Also an operation of long-fork, time-travel and ddl.
        OnRows {
            operations: Vec<rows::RowOperation>,
            /// How many log indexes to go back from the newest one that the client has seen. `None` reads the present.
            /// Writes need `None`.
            back: Option<u64>,
        }
    } } };
}
pub(super) use declaration;

/// The isolation level of transactions.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Isolation {
    Snapshot,
    Serializable,
}

impl Definition for WriteSkew {
    fn weight() -> u64 {
        1
    }

    fn draw(drawn: &DrawnData) -> Self {
        let isolation = [Isolation::Snapshot, Isolation::Serializable, Isolation::Serializable][drawn.variant % 3];
        Self { keys: drawn.count, isolation }
    }

    fn describe(&self) -> String {
        let isolation = match self.isolation {
            Isolation::Snapshot => "under snapshot isolation, which allows write skew",
            Isolation::Serializable => "under serializable isolation",
        };
        format!("{} rows, of which transactions read two and write one, {isolation}", self.keys)
    }

    fn rows(&self) -> u32 {
        self.keys
    }

    fn draw_operation(&self, choices: &mut Choices<'_>) -> Operation {
        // Rows form pairs, so that two transactions often read the same two rows.
        let one = choices.row(self.keys);
        let two = if one ^ 1 < self.keys { one ^ 1 } else { one };
        let mut operations = vec![RowOperation::Get { key: one }, RowOperation::Get { key: two }];
        let kind = choices.kind;
        match kind {
            0 => operations.push(RowOperation::Put { key: one }),
            1 => operations.push(RowOperation::Put { key: two }),
            2 => operations.extend(rows::draw_puts(choices, self.keys)),
            _ => operations.extend(rows::draw_gets(choices, self.keys)),
        }
        Operation::OnRows { operations, back: None }
    }

    fn name(operation: &Operation) -> &'static str {
        match operation {
            Operation::OnRows { back: None, .. } => "rows",
            Operation::OnRows { back: Some(_), .. } => crate::Told::PAST_ROWS,
            other => undeclared(other),
        }
    }

    fn text(operation: &Operation) -> String {
        let Operation::OnRows { operations, back } = operation else { undeclared(operation) };
        let operations = operations.iter().map(|operation| match operation {
            RowOperation::Get { key } => format!("read row {key}"),
            RowOperation::Put { key } => format!("write row {key}"),
        });
        let text = operations.collect::<Vec<_>>().join(" and ");
        match back {
            None => text,
            Some(back) => format!("{text} as of {back} positions ago"),
        }
    }

    fn for_each_number_mut(operation: &mut Operation, f: &mut dyn FnMut(usize, &mut u32)) {
        let Operation::OnRows { operations, .. } = operation else { undeclared(operation) };
        for row in operations {
            let (RowOperation::Get { key } | RowOperation::Put { key }) = row;
            f(0, key);
        }
    }

    fn parts(operation: &Operation) -> usize {
        if let Operation::OnRows { operations, .. } = operation { operations.len() } else { 0 }
    }

    fn keep(operation: &mut Operation, places: &[usize]) {
        if let Operation::OnRows { operations, .. } = operation {
            super::keep(operations, places);
        }
    }

    fn check(operation: &Operation) -> Result<(), String> {
        let Operation::OnRows { operations, back } = operation else { undeclared(operation) };
        several(operations.len(), "operations")?;
        if back.is_some() && operations.iter().any(|row| matches!(row, RowOperation::Put { .. })) {
            return Err("the past cannot be written".to_owned());
        }
        Ok(())
    }

    async fn perform<C: Client>(&self, session: &mut Session<'_, C>, operation: &Operation, oldest: u64) -> Ended {
        let begin = match self.isolation {
            Isolation::Snapshot => "BEGIN ISOLATION LEVEL SNAPSHOT",
            Isolation::Serializable => "BEGIN ISOLATION LEVEL SERIALIZABLE",
        };
        rows::perform(session, operation, begin, oldest).await
    }

    fn level(&self) -> Option<Level> {
        Some(match self.isolation {
            Isolation::Snapshot => Level::StrongSnapshotIsolation,
            Isolation::Serializable => Level::StrictSerializable,
        })
    }

    fn judge(&self, run: &Run<'_>) -> Vec<CheckResult> {
        let level = self.level().expect("transactions have a level");
        vec![run.isolation("isolation", level, true)]
    }
}
