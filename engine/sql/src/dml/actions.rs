//! The actions of foreign keys: what becomes of the rows that refer to a deleted row or a changed key.
//!
//! A round takes all such changes of one parent. For each child, it finds all referring rows before it writes the first, so even
//! ON UPDATE CASCADE can exchange keys. Deletions and a single update exchange none. Their consequences are written in portions, so
//! that they need little memory.
//!
//! As in PostgreSQL, an action runs the code of the table that it changes as the owner of that table. Only the AFTER triggers
//! run as the user of the statement, because they fire at its end.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;
use std::sync::Arc;

use super::foreign::{Gone, matching, missing_table};
use super::write::Change;
use super::{Result, Writing};
use crate::algebra::Expr;
use crate::binder::{Binder, Target};
use crate::catalog::Catalog;
use crate::error::{Error, SqlState};
use crate::executor::{self, Backlog, size_of_row};
use crate::locking::claim_table;
use crate::memory::Reservation;
use crate::schema::{Action, Column, Event, ForeignKey, Identity, Row, RowKey, Table};
use crate::types::Value;
use engine_mvcc::locks::Mode;

/// The bytes of the referring rows in one portion. It is no knob, because a trigger can tell the portions apart.
const PORTION: usize = 1 << 20;

/// A consequence takes about this many times the memory of its row.
const COPIES: usize = 3;

/// Applies the consequences of the deleted and changed rows of one table to the tables that refer to it.
pub(super) fn round(gone: &Gone<'_>, writing: &mut Writing<'_>) -> Result<()> {
    for name in gone.table.children() {
        let child = Catalog::new(&*writing.txn).table(&name)?.ok_or_else(|| missing_table(&name))?;
        let mut consequences = Consequences {
            child: &child,
            target: None,
            defaults: BTreeMap::new(),
            rows: BTreeMap::new(),
            events: Vec::new(),
            columns: BTreeSet::new(),
            room: if gone.may_exchange_keys() { usize::MAX } else { PORTION },
            size: 0,
            memory: writing.environment.reservation(),
        };
        for (position, key) in child.foreign_keys.iter().enumerate() {
            if key.table == gone.table.name {
                gone.each(|old, new| consequences.follow(&gone.table, position, old, new, writing))?;
            }
        }
        consequences.write(writing)?;
        writing.owner = None;
    }
    Ok(())
}

/// The changes that all foreign keys from one child to one parent require. They are applied together, because one may
/// free a unique value that another one needs.
struct Consequences<'c> {
    child: &'c Arc<Table>,
    /// The child with its constraints. Bound only if some row changes, or a statement trigger may fire.
    target: Option<Target>,
    /// The defaults that SET DEFAULT has needed, by column.
    defaults: BTreeMap<usize, Expr>,
    rows: BTreeMap<RowKey, Consequence>,
    /// What the actions since the last write do, and the columns that they assign. Statement triggers fire even if they find no row.
    events: Vec<Event>,
    columns: BTreeSet<usize>,
    /// `rows` are written when their `size` exceeds this.
    room: usize,
    size: usize,
    memory: Reservation,
}

struct Consequence {
    old: Row,
    /// `None` if the row is deleted.
    new: Option<Row>,
    /// The foreign keys whose referenced rows are gone. The others may be NOT VALID, and have referred to nothing before.
    causes: Vec<usize>,
    /// The columns that the actions assign.
    assigned: Vec<usize>,
    /// The foreign keys that were set to their defaults, whose references have to be checked.
    defaults: Vec<usize>,
}

impl Consequence {
    fn none(old: Row) -> Self {
        Self { new: Some(old.clone()), old, causes: Vec::new(), assigned: Vec::new(), defaults: Vec::new() }
    }
}

impl Consequences<'_> {
    /// Collects what the foreign key at a position requires for one row of the parent.
    fn follow(
        &mut self,
        parent: &Arc<Table>,
        position: usize,
        old: &[Value],
        new: Option<&[Value]>,
        writing: &mut Writing<'_>,
    ) -> Result<()> {
        let (child, key) = (self.child, &self.child.foreign_keys[position]);
        let values_of = |row: &[Value]| -> Row { key.referenced.iter().map(|&column| row[column].clone()).collect() };
        let (values, after) = (values_of(old), new.map(values_of));
        // The key did not change, or nothing could refer to it.
        if after.as_ref() == Some(&values) || values.contains(&Value::Null) {
            return Ok(());
        }
        let action = if after.is_some() { key.on_update } else { key.on_delete };
        if action == Action::Refuse {
            let is_strict = child.options(&key.name).restricts[usize::from(after.is_some())];
            return writing.references.refuse(parent, child, position, is_strict, values);
        }
        writing.checkpoint()?;
        if child.extras.triggers.iter().any(|trigger| !trigger.is_for_each_row && !trigger.is_disabled) {
            let event = if action == Action::Cascade && after.is_none() { Event::Delete } else { Event::Update };
            if !self.events.contains(&event) {
                self.events.push(event);
            }
            self.columns.extend(key.columns.iter().filter(|_| event == Event::Update));
            if self.target.is_none() {
                self.target = Some(target_of(child, writing)?);
            }
        }
        let mut found = referring(child, key, &values, writing)?;
        // A portion may end among these rows only if it has no others. Another key could have changed one of the rest.
        if !self.rows.is_empty() && self.size + found.size() > self.room {
            self.write(writing)?;
            found = referring(child, key, &values, writing)?;
        }
        found.each(|row| {
            self.add(row, position, action, after.as_deref(), writing)?;
            if self.size > self.room { self.write(writing) } else { Ok(()) }
        })
    }

    /// `found` is a row of [`matching`], and `after` has the new values of the referenced key.
    fn add(
        &mut self,
        found: &[Value],
        position: usize,
        action: Action,
        after: Option<&[Value]>,
        writing: &mut Writing<'_>,
    ) -> Result<()> {
        let (child, key) = (self.child, &self.child.foreign_keys[position]);
        let (row_key, old) = found.split_last().expect("a row ends with its key");
        let row = self.rows.entry(RowKey::from_value(row_key)?).or_insert_with(|| Consequence::none(old.to_vec()));
        if row.causes.contains(&position) {
            return Ok(());
        }
        row.causes.push(position);
        self.size += size_of_row(found);
        self.memory.add(COPIES * size_of_row(found))?;
        if self.target.is_none() {
            self.target = Some(target_of(child, writing)?);
        }
        // Once one foreign key deletes the row, the actions of others no longer matter.
        let Some(new) = &mut row.new else { return Ok(()) };
        if action != Action::Cascade || after.is_some() {
            row.assigned.extend(&key.columns);
        }
        match (action, after) {
            (Action::Refuse, _) => unreachable!("it has no consequences"),
            (Action::Cascade, None) => row.new = None,
            (Action::Cascade, Some(after)) => {
                for (&column, value) in key.columns.iter().zip(after) {
                    // The referring column may be narrower.
                    new[column] = value.clone().cast(child.columns[column].datatype)?;
                    if new[column] != row.old[column] {
                        check_settable(&child.columns[column], key)?;
                    }
                }
            }
            (Action::SetNull, _) => key.columns.iter().for_each(|&column| new[column] = Value::Null),
            (Action::SetDefault, _) => {
                for &column in &key.columns {
                    let default = match self.defaults.entry(column) {
                        Entry::Occupied(known) => known.into_mut(),
                        Entry::Vacant(place) => place.insert(bind(writing, |binder| binder.default_of(child, column))?),
                    };
                    new[column] = executor::evaluate(default, &[], &writing.context())?;
                }
                row.defaults.push(position);
            }
        }
        Ok(())
    }

    /// Writes the changes that it has collected.
    fn write(&mut self, writing: &mut Writing<'_>) -> Result<()> {
        let Some(target) = self.target.as_ref() else { return Ok(()) };
        let (child, rows, events) = (self.child, std::mem::take(&mut self.rows), std::mem::take(&mut self.events));
        self.columns.extend(rows.values().flat_map(|row| &row.assigned));
        let columns = Vec::from_iter(std::mem::take(&mut self.columns));
        for event in [Event::Update, Event::Delete] {
            if events.contains(&event) || rows.values().any(|row| row.new.is_some() == (event == Event::Update)) {
                writing.begin(target, event, &columns)?;
            }
        }
        let mut changes: Vec<(Change, Vec<usize>)> = Vec::with_capacity(rows.len());
        for (row_key, Consequence { old, new, causes, assigned, defaults }) in rows {
            // A trigger can skip or undo the action, and leave a reference to nothing. So can a generated column, in a
            // foreign key that an earlier version has accepted.
            for position in causes {
                if target.triggers.is_some() || child.sets_generated(&child.foreign_keys[position]).is_some() {
                    writing.references.want(child, position, &old)?;
                }
            }
            if let Some(new) = &new {
                // The default reference must exist too, and may be the very row that was deleted.
                for position in defaults {
                    writing.references.want(child, position, new)?;
                }
            }
            changes.push((Change { key: row_key, old: Some(old), new }, assigned));
        }
        claim_table(writing.txn, child, Mode::RowExclusive);
        if target.triggers.is_none() {
            writing.write_all(target, changes.into_iter().map(|(change, _)| change).collect())?;
        } else {
            for (change, assigned) in changes {
                // A row trigger for UPDATE OF a column fires only for the rows in which an action assigns that column.
                let is_update = change.new.is_some();
                if is_update {
                    writing.before_statement(target, Event::Update, &assigned)?;
                }
                writing.write(target, change)?;
                if is_update {
                    writing.before_statement(target, Event::Update, &columns)?;
                }
            }
        }
        self.size = 0;
        self.memory.clear();
        Ok(())
    }
}

/// The rows of a child that have these values in a foreign key.
fn referring<'a>(child: &Table, key: &ForeignKey, values: &[Value], writing: &Writing<'a>) -> Result<Backlog<'a>> {
    let mut found = Backlog::new(writing.references.room);
    let context = writing.context();
    // A statement with one parent and a million children must become a job, which alone has temporary files.
    let mut keep = |row: Row| {
        context.count_row(size_of_row(&row))?;
        found.push(row).map(ControlFlow::Continue)
    };
    matching(child, &key.columns, values, &*writing.txn, writing.environment.ledger(), &mut keep)?;
    Ok(found)
}

/// Fails for an identity column that takes no values but its own.
fn check_settable(column: &Column, key: &ForeignKey) -> Result<()> {
    if column.details.identity != Some(Identity::Always) {
        return Ok(());
    }
    let message =
        format!("foreign key {:?} cannot change column {:?}, which is GENERATED ALWAYS", key.name, column.name);
    Err(Error::new(SqlState::GENERATED_ALWAYS, message).with_hint("use SET GENERATED BY DEFAULT").into())
}

/// Lets the statement act as the owner of a table, and binds the table's constraints for a cascading change.
fn target_of(table: &Arc<Table>, writing: &mut Writing<'_>) -> Result<Target> {
    let owner = Catalog::new(&*writing.txn).properties(table.id)?.owner;
    let variables = writing.owner.insert(Box::new(writing.environment.variables_of(owner)));
    variables.lookup_mut().is_in_key_action = true;
    bind(writing, |binder| binder.written(Arc::clone(table)))
}

fn bind<T>(writing: &Writing<'_>, bind: impl FnOnce(&Binder<'_>) -> Result<T>) -> Result<T> {
    let environment = writing.acting();
    bind(&Binder::within(&Catalog::of_session(&*writing.txn, environment.variables), environment, &[]))
}
