//! `foreign-key`: clients insert, delete and move parents and children at the same time, under a FOREIGN KEY
//! constraint.
//!
//! No snapshot may contain a child whose parent is missing. The database must refuse a statement if and only if the
//! same transaction sees the reason.

use std::collections::BTreeMap;

use engine::sql::types::Value;
use engine::sql::{Output, SqlState};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::session::{Ended, Finish, Session, Stop};
use super::{Definition, ForeignKey, Operation, Tables, first_value, key, undeclared};
use crate::client::Client;
use crate::draw::{Choices, DrawnData};
use crate::judge::{CheckResult, Run};
use crate::shown::Shown as _;

macro_rules! declaration {
    ($($before:tt)*) => { collect! { $($before)* {
        /// Two tables with a foreign key.
        ForeignKey = "foreign-key" {
            /// How many parents there can be. They count from 0.
            parents: u32 = numbers of "parent",
            /// How many children there can be. They count from 0.
            children: u32 = numbers of "child",
            /// What happens to the children of a deleted parent.
            on_delete: foreign_key::OnDelete,
        }

        /// Inserts a parent. Fails if it exists.
        AddParent {
            parent: u32,
        }
        /// Deletes a parent, with the action of the constraint on its children.
        RemoveParent {
            parent: u32,
        }
        /// Inserts a child. Fails if it exists or if the parent does not.
        AddChild {
            child: u32,
            parent: u32,
            /// Whether the same transaction reads the child and the parent first.
            look: bool,
        }
        /// Gives a child another parent. Fails if that parent does not exist.
        MoveChild {
            child: u32,
            parent: u32,
        }
        /// Deletes a child.
        RemoveChild {
            child: u32,
        }
        /// Reads both tables.
        ReadFamilies {}
    } } };
}
pub(super) use declaration;

/// The action of a foreign key on rows that refer to a deleted one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum OnDelete {
    /// The deletion fails.
    NoAction,
    /// The referring rows are deleted too.
    Cascade,
    /// The references of these rows become NULL.
    SetNull,
}

const SELECT_PARENTS: &str = "SELECT id, v FROM parents";
const SELECT_PARENT: &str = "SELECT v FROM parents WHERE id = $1";
const INSERT_PARENT: &str = "INSERT INTO parents (id, v) VALUES ($1, $2)";
const DELETE_PARENT: &str = "DELETE FROM parents WHERE id = $1";
const SELECT_CHILDREN: &str = "SELECT id, parent, v FROM children";
const SELECT_CHILDREN_OF: &str = "SELECT id, v FROM children WHERE parent = $1";
const SELECT_CHILD: &str = "SELECT v FROM children WHERE id = $1";
const INSERT_CHILD: &str = "INSERT INTO children (id, parent, v) VALUES ($1, $2, $3)";
const MOVE_CHILD: &str = "UPDATE children SET parent = $1, v = $2 WHERE id = $3";
const DELETE_CHILD: &str = "DELETE FROM children WHERE id = $1";

impl Definition for ForeignKey {
    fn weight() -> u64 {
        2
    }

    fn draw(drawn: &DrawnData) -> Self {
        let on_delete = [OnDelete::NoAction, OnDelete::Cascade, OnDelete::SetNull][drawn.variant % 3];
        // With few parents, it is likely that one is deleted while it gets a child.
        Self { parents: drawn.few.div_ceil(2), children: drawn.count, on_delete }
    }

    fn describe(&self) -> String {
        let action = match self.on_delete {
            OnDelete::NoAction => "hold on to them",
            OnDelete::Cascade => "go with them",
            OnDelete::SetNull => "stay without them",
        };
        format!("{} parents, and {} children that {action}", self.parents, self.children)
    }

    fn tables(&self) -> Tables {
        let Self { parents, on_delete, .. } = *self;
        let action = match on_delete {
            OnDelete::NoAction => "NO ACTION",
            OnDelete::Cascade => "CASCADE",
            OnDelete::SetNull => "SET NULL",
        };
        let children = format!(
            "CREATE TABLE children (id INTEGER PRIMARY KEY, parent INTEGER REFERENCES parents (id) ON DELETE {action}, \
             v INTEGER NOT NULL)"
        );
        Tables {
            create: vec!["CREATE TABLE parents (id INTEGER PRIMARY KEY, v INTEGER NOT NULL)".to_owned(), children],
            insert: "INSERT INTO parents (id, v) VALUES",
            rows: (0..parents).map(|id| [key(id), Value::Integer(first_value(u64::from(id)))]).collect(),
            // Reads both tables as one. The keys of the children follow those of the parents.
            select_all: format!("SELECT id, v FROM parents UNION ALL SELECT id + {parents}, v FROM children"),
        }
    }

    fn rows(&self) -> u32 {
        self.parents + self.children
    }

    fn draw_operation(&self, choices: &mut Choices<'_>) -> Operation {
        let (parent, child) = (choices.row(self.parents), choices.row(self.children));
        let kind = choices.kind;
        match kind {
            0 if choices.percent(40) => Operation::AddParent { parent },
            0 => Operation::RemoveParent { parent },
            1 | 2 => match choices.below(5) {
                0..=2 => Operation::AddChild { child, parent, look: choices.percent(50) },
                3 => Operation::MoveChild { child, parent },
                _ => Operation::RemoveChild { child },
            },
            _ => Operation::ReadFamilies {},
        }
    }

    fn name(operation: &Operation) -> &'static str {
        match operation {
            Operation::AddParent { .. } => "add parent",
            Operation::RemoveParent { .. } => "remove parent",
            Operation::AddChild { .. } => "add child",
            Operation::MoveChild { .. } => "move child",
            Operation::RemoveChild { .. } => "remove child",
            Operation::ReadFamilies {} => "read families",
            other => undeclared(other),
        }
    }

    fn text(operation: &Operation) -> String {
        match operation {
            Operation::AddParent { parent } => format!("add parent {parent}"),
            Operation::RemoveParent { parent } => format!("remove parent {parent}"),
            Operation::AddChild { child, parent, look: true } => {
                format!("look at child {child} and parent {parent}, and add the child to it")
            }
            Operation::AddChild { child, parent, look: false } => format!("add child {child} to parent {parent}"),
            Operation::MoveChild { child, parent } => format!("move child {child} to parent {parent}"),
            Operation::RemoveChild { child } => format!("remove child {child}"),
            Operation::ReadFamilies {} => "read all parents and children".to_owned(),
            other => undeclared(other),
        }
    }

    fn for_each_number_mut(operation: &mut Operation, f: &mut dyn FnMut(usize, &mut u32)) {
        match operation {
            Operation::AddParent { parent } | Operation::RemoveParent { parent } => f(0, parent),
            Operation::AddChild { child, parent, .. } | Operation::MoveChild { child, parent } => {
                f(0, parent);
                f(1, child);
            }
            Operation::RemoveChild { child } => f(1, child),
            Operation::ReadFamilies {} => {}
            other => undeclared(other),
        }
    }

    async fn perform<C: Client>(&self, session: &mut Session<'_, C>, operation: &Operation, _oldest: u64) -> Ended {
        session.invoke(operation.name());
        let child_key = |child: u32| self.parents + child;
        let result = match *operation {
            Operation::AddParent { parent } => {
                let v = session.fresh_value();
                insert(session, parent, v, INSERT_PARENT, &[key(parent), Value::Integer(v)]).await
            }
            Operation::RemoveParent { parent } => {
                let body = async |session: &mut Session<'_, C>| remove(session, self, parent).await;
                session.transaction("BEGIN", body).await
            }
            Operation::AddChild { child, parent, look: false } => {
                let v = session.fresh_value();
                insert(session, child_key(child), v, INSERT_CHILD, &[key(child), key(parent), Value::Integer(v)]).await
            }
            Operation::AddChild { child, parent, look: true } => {
                let body = async |session: &mut Session<'_, C>| {
                    let (mother, before) = look(session, child_key(child), child, parent).await?;
                    let v = session.fresh_value();
                    session.note_write(child_key(child), Some(v));
                    let params = [key(child), key(parent), Value::Integer(v)];
                    let done = session.attempt_to(INSERT_CHILD, &params, REFUSALS).await?;
                    let count = 1;
                    let refused = mother.is_none() || before.is_some();
                    finish(session, done, &Output::Insert { count }, refused, &format!("child {child} of {parent}"))
                };
                session.transaction("BEGIN", body).await
            }
            Operation::MoveChild { child, parent } => {
                let body = async |session: &mut Session<'_, C>| {
                    let (mother, before) = look(session, child_key(child), child, parent).await?;
                    let v = session.fresh_value();
                    if before.is_some() {
                        session.note_write(child_key(child), Some(v));
                    }
                    let params = [key(parent), Value::Integer(v), key(child)];
                    let done = session.attempt_to(MOVE_CHILD, &params, REFUSALS).await?;
                    let count = u64::from(before.is_some());
                    // If the child does not exist, the update changes no row, and there is nothing to refuse.
                    let refused = mother.is_none() && before.is_some();
                    finish(session, done, &Output::Update { count }, refused, &format!("child {child} of {parent}"))
                };
                session.transaction("BEGIN", body).await
            }
            Operation::RemoveChild { child } => {
                session.note_write(child_key(child), None);
                match session.execute_alone(DELETE_CHILD, &[key(child)]).await {
                    Ok(Output::Delete { count: 1 }) => Ok(()),
                    Ok(Output::Delete { count: 0 }) => {
                        session.forget_writes();
                        Ok(())
                    }
                    Ok(other) => Err(session.surprise(DELETE_CHILD, format!("a deletion returned {}", other.shown()))),
                    Err(stop) => Err(stop),
                }
            }
            Operation::ReadFamilies {} => {
                let body = async |session: &mut Session<'_, C>| read_all(session, self).await;
                session.transaction("BEGIN READ ONLY", body).await
            }
            ref other => undeclared(other),
        };
        session.complete(result)
    }

    fn compare_all(&self) -> Option<Operation> {
        Some(Operation::ReadFamilies {})
    }

    fn judge(&self, run: &Run<'_>) -> Vec<CheckResult> {
        vec![run.rules()]
    }
}

/// The errors with which constraints refuse a statement.
const REFUSALS: &[SqlState] = &[SqlState::UNIQUE_VIOLATION, SqlState::FOREIGN_KEY_VIOLATION];

/// Inserts a row in a statement of its own. A refusal is a valid answer.
async fn insert<C: Client>(
    session: &mut Session<'_, C>,
    row: u32,
    v: i64,
    sql: &str,
    params: &[Value],
) -> Result<(), Stop> {
    session.note_write(row, Some(v));
    match session.attempt_alone(sql, params, REFUSALS).await? {
        Ok(Output::Insert { count: 1 }) => Ok(()),
        Ok(other) => Err(session.surprise(sql, format!("an insertion of one row returned {}", other.shown()))),
        Err(_) => {
            session.forget_writes();
            Ok(())
        }
    }
}

/// Reads the parent and the child.
async fn look<C: Client>(
    session: &mut Session<'_, C>,
    child_key: u32,
    child: u32,
    parent: u32,
) -> Result<(Option<i64>, Option<i64>), Stop> {
    let mother = session.query_one(SELECT_PARENT, &[key(parent)]).await?;
    session.note_read(parent, mother);
    let before = session.query_one(SELECT_CHILD, &[key(child)]).await?;
    session.note_read(child_key, before);
    Ok((mother, before))
}

/// Compares the answer of the constraints with what the transaction has read. `refused` says whether they should refuse
/// the statement.
fn finish<C: Client>(
    session: &mut Session<'_, C>,
    done: Result<Output, SqlState>,
    expected: &Output,
    refused: bool,
    what: &str,
) -> Result<Finish, Stop> {
    match done {
        Ok(output) => {
            session.compare(!refused, "constraint-broken", || {
                format!("{what} was accepted although a constraint forbids it")
            });
            // If the constraint should have refused, that is on record already.
            if !refused && output != *expected {
                return Err(session.surprise(what, format!("{}, not {}", output.shown(), expected.shown())));
            }
            Ok(Finish::Commit)
        }
        Err(state) => {
            let code = state.code().to_owned();
            session.compare(refused, "refused-without-reason", || format!("{what} was refused with {code}"));
            session.forget_writes();
            Ok(Finish::Rollback)
        }
    }
}

/// Reads a parent and its children, and deletes the parent.
async fn remove<C: Client>(session: &mut Session<'_, C>, families: &ForeignKey, parent: u32) -> Result<Finish, Stop> {
    let before = session.query_one(SELECT_PARENT, &[key(parent)]).await?;
    session.note_read(parent, before);
    let mut children = Vec::new();
    for row in session.query(SELECT_CHILDREN_OF, &[key(parent)]).await? {
        let [Value::Integer(child), Value::Integer(v)] = row[..] else {
            return Err(session.surprise(SELECT_CHILDREN_OF, format!("the row {}", row.shown())));
        };
        let child = families.parents + child as u32;
        session.note_read(child, Some(v));
        children.push(child);
    }
    let orphans = before.is_none() && !children.is_empty();
    session.compare(!orphans, "orphan", || {
        format!("parent {parent} does not exist, but {} children refer to it", children.len())
    });
    if before.is_some() {
        session.note_write(parent, None);
        // SET NULL changes only references, which are not on record.
        if families.on_delete == OnDelete::Cascade {
            for &child in &children {
                session.note_write(child, None);
            }
        }
    }
    let done = session.attempt_to(DELETE_PARENT, &[key(parent)], REFUSALS).await?;
    let refused = families.on_delete == OnDelete::NoAction && !children.is_empty();
    let count = u64::from(before.is_some());
    finish(session, done, &Output::Delete { count }, refused, &format!("removal of parent {parent}"))
}

async fn read_all<C: Client>(session: &mut Session<'_, C>, families: &ForeignKey) -> Result<Finish, Stop> {
    let mut all = BTreeMap::new();
    for row in session.query(SELECT_PARENTS, &[]).await? {
        let [Value::Integer(parent), Value::Integer(v)] = row[..] else {
            return Err(session.surprise(SELECT_PARENTS, format!("the row {}", row.shown())));
        };
        all.insert(parent as u64, v);
    }
    // All parents are known now, so each child's parent can be looked up.
    for row in session.query(SELECT_CHILDREN, &[]).await? {
        let (child, parent, v) = match row[..] {
            [Value::Integer(child), Value::Integer(parent), Value::Integer(v)] => (child, Some(parent), v),
            [Value::Integer(child), Value::Null, Value::Integer(v)] => (child, None, v),
            _ => return Err(session.surprise(SELECT_CHILDREN, format!("the row {}", row.shown()))),
        };
        let orphan = parent.is_some_and(|parent| !all.contains_key(&(parent as u64)));
        session.compare(!orphan, "orphan", || {
            format!("child {child} has the parent {}, which does not exist", parent.shown())
        });
        all.insert(u64::from(families.parents) + child as u64, v);
    }
    session.note_all(&all, families.parents + families.children);
    Ok(Finish::Commit)
}
