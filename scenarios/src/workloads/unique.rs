//! `unique`: clients claim, change and release names under a UNIQUE constraint.
//!
//! The checks compare the constraint with what the same transaction reads: the database must refuse a name if and only
//! if it has an owner.

use std::collections::BTreeMap;

use engine::sql::types::Value;
use engine::sql::{Output, SqlState};

use super::session::{Ended, Finish, Session, Stop};
use super::{Definition, Operation, Tables, Unique, distinct, key, undeclared};
use crate::client::Client;
use crate::draw::{Choices, DrawnData};
use crate::judge::{CheckResult, Run};
use crate::shown::Shown as _;

macro_rules! declaration {
    ($($before:tt)*) => { collect! { $($before)* {
        /// Names that have at most one owner each.
        Unique = "unique" {
            /// How many names there are. They count from 0.
            names: u32 = numbers of "name",
        }

        /// Gives a name a new owner. Fails if it has one.
        Claim {
            name: u32,
            /// Whether the same transaction reads the owner first.
            look: bool,
        }
        /// Deletes the owner of a name.
        Release {
            name: u32,
        }
        /// Gives the owner of a name another name. Fails if that name has an owner.
        Rename {
            from: u32,
            to: u32,
        }
        /// Reads all names.
        ReadNames {}
    } } };
}
pub(super) use declaration;

const SELECT_ALL: &str = "SELECT name, id FROM names";
const SELECT: &str = "SELECT id FROM names WHERE name = $1";
const INSERT: &str = "INSERT INTO names (id, name) VALUES ($1, $2)";
const UPDATE: &str = "UPDATE names SET name = $1 WHERE name = $2";
const DELETE: &str = "DELETE FROM names WHERE name = $1";

const TAKEN: &[SqlState] = &[SqlState::UNIQUE_VIOLATION];

impl Definition for Unique {
    fn weight() -> u64 {
        2
    }

    fn draw(drawn: &DrawnData) -> Self {
        Self { names: drawn.count }
    }

    fn describe(&self) -> String {
        format!("{} names, each with one owner at most", self.names)
    }

    fn tables(&self) -> Tables {
        Tables {
            create: vec!["CREATE TABLE names (id INTEGER PRIMARY KEY, name INTEGER NOT NULL UNIQUE)".to_owned()],
            insert: "",
            rows: Vec::new(),
            select_all: SELECT_ALL.to_owned(),
        }
    }

    fn rows(&self) -> u32 {
        self.names
    }

    fn draw_operation(&self, choices: &mut Choices<'_>) -> Operation {
        let name = choices.row(self.names);
        let other = choices.another_row(name, self.names);
        let kind = choices.kind;
        match kind {
            0 | 1 => Operation::Claim { name, look: choices.percent(50) },
            2 if other == name || choices.percent(50) => Operation::Release { name },
            2 => Operation::Rename { from: name, to: other },
            _ => Operation::ReadNames {},
        }
    }

    fn name(operation: &Operation) -> &'static str {
        match operation {
            Operation::Claim { .. } => "claim",
            Operation::Release { .. } => "release",
            Operation::Rename { .. } => "rename",
            Operation::ReadNames {} => "read names",
            other => undeclared(other),
        }
    }

    fn text(operation: &Operation) -> String {
        match operation {
            Operation::Claim { name, look: true } => format!("look at name {name} and claim it"),
            Operation::Claim { name, look: false } => format!("claim name {name}"),
            Operation::Release { name } => format!("release name {name}"),
            Operation::Rename { from, to } => format!("rename {from} to {to}"),
            Operation::ReadNames {} => "read all names".to_owned(),
            other => undeclared(other),
        }
    }

    fn for_each_number_mut(operation: &mut Operation, f: &mut dyn FnMut(usize, &mut u32)) {
        match operation {
            Operation::Claim { name, .. } | Operation::Release { name } => f(0, name),
            Operation::Rename { from, to } => {
                f(0, from);
                f(0, to);
            }
            Operation::ReadNames {} => {}
            other => undeclared(other),
        }
    }

    fn check(operation: &Operation) -> Result<(), String> {
        match *operation {
            Operation::Rename { from, to } => distinct("names", from, to),
            _ => Ok(()),
        }
    }

    async fn perform<C: Client>(&self, session: &mut Session<'_, C>, operation: &Operation, _oldest: u64) -> Ended {
        session.invoke(operation.name());
        let result = match *operation {
            Operation::Claim { name, look: false } => claim(session, name).await,
            Operation::Claim { name, look: true } => {
                let body = async |session: &mut Session<'_, C>| {
                    let owner = owner(session, name).await?;
                    let id = session.fresh_value();
                    session.note_write(name, Some(id));
                    let inserted = session.attempt_to(INSERT, &[Value::Integer(id), key(name)], TAKEN).await?;
                    finish(session, inserted, &Output::Insert { count: 1 }, owner.is_some(), name)
                };
                session.transaction("BEGIN", body).await
            }
            Operation::Release { name } => {
                session.note_write(name, None);
                match session.execute_alone(DELETE, &[key(name)]).await {
                    Ok(Output::Delete { count }) => {
                        // The statement selects by name, so it would also delete duplicates.
                        session.compare(count <= 1, "duplicate-name", || format!("{count} rows had the name {name}"));
                        if count == 0 {
                            session.forget_writes();
                        }
                        Ok(())
                    }
                    Ok(other) => Err(session.surprise(DELETE, format!("a deletion returned {}", other.shown()))),
                    Err(stop) => Err(stop),
                }
            }
            Operation::Rename { from, to } => {
                let body = async |session: &mut Session<'_, C>| {
                    let (id, taken) = (owner(session, from).await?, owner(session, to).await?);
                    if let Some(id) = id {
                        session.note_write(from, None);
                        session.note_write(to, Some(id));
                    }
                    let updated = session.attempt_to(UPDATE, &[key(to), key(from)], TAKEN).await?;
                    let count = u64::from(id.is_some());
                    // Without an owner of `from`, the update changes no row, and there is nothing to refuse.
                    finish(session, updated, &Output::Update { count }, id.is_some() && taken.is_some(), to)
                };
                session.transaction("BEGIN", body).await
            }
            Operation::ReadNames {} => {
                let body = async |session: &mut Session<'_, C>| {
                    read_all(session, self.names).await?;
                    Ok(Finish::Commit)
                };
                session.transaction("BEGIN READ ONLY", body).await
            }
            ref other => undeclared(other),
        };
        session.complete(result)
    }

    fn compare_all(&self) -> Option<Operation> {
        Some(Operation::ReadNames {})
    }

    fn judge(&self, run: &Run<'_>) -> Vec<CheckResult> {
        vec![run.rules()]
    }
}

/// Claims a name in a statement of its own.
async fn claim<C: Client>(session: &mut Session<'_, C>, name: u32) -> Result<(), Stop> {
    let id = session.fresh_value();
    session.note_write(name, Some(id));
    match session.attempt_alone(INSERT, &[Value::Integer(id), key(name)], TAKEN).await? {
        Ok(Output::Insert { count: 1 }) => Ok(()),
        Ok(other) => Err(session.surprise(INSERT, format!("an insertion of one row returned {}", other.shown()))),
        Err(_) => {
            session.forget_writes();
            Ok(())
        }
    }
}

/// Compares the answer of the constraint with what the transaction has read. `taken` says whether the name had an
/// owner.
fn finish<C: Client>(
    session: &mut Session<'_, C>,
    done: Result<Output, SqlState>,
    expected: &Output,
    taken: bool,
    name: u32,
) -> Result<Finish, Stop> {
    let Ok(output) = done else {
        session
            .compare(taken, "refused-without-reason", || format!("name {name} was refused although it had no owner"));
        session.forget_writes();
        return Ok(Finish::Rollback);
    };
    session.compare(!taken, "duplicate-name", || format!("name {name} was accepted although it had an owner"));
    if output != *expected {
        return Err(session
            .surprise(&format!("a change of name {name}"), format!("{}, not {}", output.shown(), expected.shown())));
    }
    Ok(Finish::Commit)
}

/// Reads the owner of a name, with the index of the constraint.
async fn owner<C: Client>(session: &mut Session<'_, C>, name: u32) -> Result<Option<i64>, Stop> {
    let rows = session.query(SELECT, &[key(name)]).await?;
    session.compare(rows.len() <= 1, "duplicate-name", || {
        format!("name {name} has {} owners: {}", rows.len(), rows.shown())
    });
    let owner = match rows.first().map(Vec::as_slice) {
        None => None,
        Some([Value::Integer(id)]) => Some(*id),
        Some(row) => return Err(session.surprise(SELECT, format!("the row {}", row.shown()))),
    };
    session.note_read(name, owner);
    Ok(owner)
}

async fn read_all<C: Client>(session: &mut Session<'_, C>, names: u32) -> Result<(), Stop> {
    let mut owners = BTreeMap::new();
    for row in session.query(SELECT_ALL, &[]).await? {
        let [Value::Integer(name), Value::Integer(id)] = row[..] else {
            return Err(session.surprise(SELECT_ALL, format!("the row {}", row.shown())));
        };
        let earlier = owners.insert(name as u64, id);
        session.compare(earlier.is_none(), "duplicate-name", || {
            format!("name {name} has the owners {} and {id}", earlier.shown())
        });
    }
    session.note_all(&owners, names);
    Ok(())
}
