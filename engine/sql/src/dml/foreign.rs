//! Foreign keys, checked at the end of each statement.
//!
//! References from written rows must exist by then. Rows that are deleted, or lose a referenced key, affect the rows
//! that refer to them: an error, or further changes, which may cascade. Each round handles all changes of one table at
//! once, so even ON UPDATE CASCADE can exchange keys.
//!
//! As in PostgreSQL, an action runs the code of the table that it changes as the owner of that table. Only the AFTER triggers
//! run as the user of the statement, because they fire at its end.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::sync::Arc;

use super::write::{Change, key_detail, shown_values};
use super::{Writing, deferred};
use crate::algebra::{Access, Binary, Expr, KeyRange, Node, Scan};
use crate::binder::{Binder, Target};
use crate::cache::usage::Ledger;
use crate::catalog::{Catalog, Viewer};
use crate::error::{Error, Failure, Field, SqlState};
use crate::executor;
use crate::locking::claim_table;
use crate::names::QualifiedName;
use crate::schema::keys::{RowKey, encode_into};
use crate::schema::{Action, Column, Event, ForeignKey, Identity, Row, Table};
use crate::types::Value;
use engine_mvcc::locks::Mode;
use engine_mvcc::{Read, Transaction};

type Result<T> = std::result::Result<T, Failure>;

/// The most rounds of cascading changes.
const MAX_ROUNDS: usize = 1000;

/// The referring table, the foreign key, and the encoded values.
type WantedKey = (String, String, Vec<u8>);
type Wanted = (Arc<Table>, ForeignKey, Vec<Value>);

/// The changes of a statement that foreign keys have to react to.
#[derive(Default)]
pub(super) struct References {
    /// References that must exist in the end, each once.
    wanted: BTreeMap<WantedKey, Wanted>,
    /// Deleted and changed rows that others may refer to, before and after.
    gone: Vec<(Arc<Table>, Row, Option<Row>)>,
    /// Key values that disappeared and must have no references left in the end (NO ACTION and RESTRICT).
    refused: Vec<Refused>,
    /// New values of deferrable UNIQUE constraints, with the positions of their indexes.
    unique: Vec<(Arc<Table>, usize, Vec<Value>)>,
}

/// Key values that disappeared from `parent`, to which `child` must not refer.
struct Refused {
    parent: Arc<Table>,
    child: Arc<Table>,
    /// The position of the foreign key in the child's list.
    key: usize,
    values: Vec<Value>,
    /// Whether the action is RESTRICT.
    is_strict: bool,
}

impl References {
    pub fn is_empty(&self) -> bool {
        self.wanted.is_empty() && self.gone.is_empty() && self.refused.is_empty() && self.unique.is_empty()
    }

    pub fn inserted(&mut self, table: &Arc<Table>, row: &Row) {
        if !table.indexes.is_empty() {
            self.want_unique(table, None, row);
        }
        for key in &table.foreign_keys {
            self.want(table, key, row);
        }
    }

    pub fn changed(&mut self, table: &Arc<Table>, old: &Row, new: &Row) {
        self.want_unique(table, Some(old), new);
        for key in &table.foreign_keys {
            if key.columns.iter().any(|&column| old[column] != new[column]) {
                self.want(table, key, new);
            }
        }
    }

    /// A row was deleted, or changed to `new`.
    pub fn removed(&mut self, table: &Arc<Table>, old: Row, new: Option<Row>) {
        // Only keys can be referred to. An update of other columns needs no memory for its rows.
        let keeps_keys = |new: &Row| {
            let unique = table.indexes.iter().filter(|index| index.unique).flat_map(|index| &index.columns);
            unique.map(|by| &by.column).chain(&table.primary_key).all(|&column| old[column] == new[column])
        };
        if !table.referenced_by.is_empty() && !new.as_ref().is_some_and(keeps_keys) {
            self.gone.push((Arc::clone(table), old, new));
        }
    }

    fn want_unique(&mut self, table: &Arc<Table>, old: Option<&Row>, new: &Row) {
        for (position, index) in table.indexes.iter().enumerate().filter(|(_, index)| index.constraint && !index.unique)
        {
            let values = |row: &Row| index.columns.iter().map(|by| row[by.column].clone()).collect::<Vec<_>>();
            if old.map(values) != Some(values(new)) {
                self.unique.push((Arc::clone(table), position, values(new)));
            }
        }
    }

    /// Requires that the row's reference exists in the end.
    fn want(&mut self, table: &Arc<Table>, key: &ForeignKey, row: &Row) {
        let values: Vec<Value> = key.columns.iter().map(|&column| row[column].clone()).collect();
        if !refers(table, key, &values) {
            return;
        }
        let mut encoded = Vec::new();
        for value in &values {
            encode_into(&mut encoded, value, false);
        }
        let entry = (Arc::clone(table), key.clone(), values);
        self.wanted.insert((table.name.clone(), key.name.clone(), encoded), entry);
    }

    /// Applies cascading changes until there are none, then checks all references.
    pub fn settle(writing: &mut Writing<'_>) -> Result<()> {
        let mut rounds = 0;
        while !writing.references.gone.is_empty() {
            rounds += 1;
            if rounds > MAX_ROUNDS {
                let message = format!("foreign key actions cascade through more than {MAX_ROUNDS} rounds");
                return Err(Error::new(SqlState::PROGRAM_LIMIT_EXCEEDED, message).into());
            }
            Self::round(writing)?;
        }
        for (table, index, values) in &writing.references.unique {
            let index = &table.indexes[*index];
            if let Some(error) = deferred::duplicate(table, index, values, writing.txn, writing.viewer)? {
                deferred::postpone(table, &index.name, values, error, writing.txn, writing.viewer)?;
            }
        }
        for Refused { parent, child, key, values, is_strict } in &writing.references.refused {
            let key = &child.foreign_keys[*key];
            // The rows that referred to the values may be gone or changed. NO ACTION also lets another row take the values over.
            if (*is_strict || !has_key(parent, &key.referenced, values, writing.txn)?)
                && !matching(child, &key.columns, values, writing.txn, writing.environment.ledger())?.is_empty()
            {
                let error =
                    still_referred_to(parent, child, key, values, writing.viewer.may_read(parent, writing.txn)?);
                if *is_strict {
                    return Err(error);
                }
                deferred::postpone(child, &key.name, values, error, writing.txn, writing.viewer)?;
            }
        }
        for (table, key, values) in writing.references.wanted.values() {
            let is_deferred = deferred::is_deferred(table, &key.name, writing.txn)?;
            if let Some(error) = dangling(table, key, values, is_deferred, writing.txn, writing.viewer)? {
                deferred::postpone(table, &key.name, values, error, writing.txn, writing.viewer)?;
            }
        }
        Ok(())
    }

    /// Takes all deleted and changed rows of one table, and applies the consequences to the tables that refer to it.
    fn round(writing: &mut Writing<'_>) -> Result<()> {
        let parent = Arc::clone(&writing.references.gone[0].0);
        let (gone, rest) =
            std::mem::take(&mut writing.references.gone).into_iter().partition(|(table, _, _)| table.id == parent.id);
        writing.references.gone = rest;
        let gone: Vec<(Arc<Table>, Row, Option<Row>)> = gone;
        for name in parent.children() {
            let child = Catalog::new(&*writing.txn).table(&name)?.ok_or_else(|| missing_table(&name))?;
            writing.owner = None;
            let mut consequences = Consequences { target: None, rows: BTreeMap::new() };
            for (position, key) in child.foreign_keys.iter().enumerate() {
                if key.table == parent.name {
                    Self::consequences(&parent, &child, position, &gone, &mut consequences, writing)?;
                }
            }
            let Consequences { target: Some(target), rows } = consequences else { continue };

            let columns: BTreeSet<usize> = rows.values().flat_map(|row| &row.assigned).copied().collect();
            let columns = Vec::from_iter(columns);
            for event in [Event::Update, Event::Delete] {
                if rows.values().any(|row| row.new.is_some() == (event == Event::Update)) {
                    writing.begin(&target, event, &columns)?;
                }
            }
            let mut changes: Vec<(Change, Vec<usize>)> = Vec::with_capacity(rows.len());
            for (row_key, Consequence { old, new, causes, assigned, defaults }) in rows {
                // A trigger can skip or undo the action, and leave a reference to nothing. So can a generated column, in a
                // foreign key that an earlier version has accepted.
                let keys = causes.iter().map(|&position| &child.foreign_keys[position]);
                for key in keys.filter(|key| target.triggers.is_some() || child.sets_generated(key).is_some()) {
                    writing.references.want(&child, key, &old);
                }
                if let Some(new) = &new {
                    // The default reference must exist too, and may be the very row that was deleted.
                    for position in defaults {
                        writing.references.want(&child, &child.foreign_keys[position], new);
                    }
                }
                changes.push((Change { key: row_key, old: Some(old), new }, assigned));
            }
            claim_table(writing.txn, &child, Mode::RowExclusive);
            if target.triggers.is_none() {
                writing.write_all(&target, changes.into_iter().map(|(change, _)| change).collect())?;
                continue;
            }
            for (change, assigned) in changes {
                // A row trigger for UPDATE OF a column fires only for the rows in which an action assigns that column.
                let is_update = change.new.is_some();
                if is_update {
                    writing.before_statement(&target, Event::Update, &assigned)?;
                }
                writing.write(&target, change)?;
                if is_update {
                    writing.before_statement(&target, Event::Update, &columns)?;
                }
            }
        }
        writing.owner = None;
        Ok(())
    }

    /// Collects the changes that one foreign key requires in the child's rows.
    fn consequences(
        parent: &Arc<Table>,
        child: &Arc<Table>,
        position: usize,
        gone: &[(Arc<Table>, Row, Option<Row>)],
        consequences: &mut Consequences,
        writing: &mut Writing<'_>,
    ) -> Result<()> {
        let key = &child.foreign_keys[position];
        let values_of =
            |row: &Row| -> Vec<Value> { key.referenced.iter().map(|&column| row[column].clone()).collect() };
        let mut seen: BTreeSet<RowKey> = BTreeSet::new();
        let mut defaults: Vec<Expr> = Vec::new();
        for (_, old, new) in gone {
            let values = values_of(old);
            let after = new.as_ref().map(values_of);
            // The key did not change, or nothing could refer to it.
            if after.as_ref() == Some(&values) || values.iter().any(|value| matches!(value, Value::Null)) {
                continue;
            }
            let action = if after.is_some() { key.on_update } else { key.on_delete };
            if action == Action::Refuse {
                let (parent, child) = (Arc::clone(parent), Arc::clone(child));
                writing.references.refused.push(Refused {
                    parent,
                    child: Arc::clone(&child),
                    is_strict: child.options(&key.name).restricts[usize::from(after.is_some())],
                    key: position,
                    values,
                });
                continue;
            }
            for (row_key, old) in matching(child, &key.columns, &values, &*writing.txn, writing.environment.ledger())? {
                if !seen.insert(row_key.clone()) {
                    continue;
                }
                if consequences.target.is_none() {
                    consequences.target = Some(target_of(child, writing)?);
                }
                let row = consequences.rows.entry(row_key).or_insert_with(|| Consequence::none(old));
                row.causes.push(position);
                // Once one foreign key deletes the row, the actions of others no longer matter.
                let Some(new) = &mut row.new else { continue };
                if action != Action::Cascade || after.is_some() {
                    row.assigned.extend(&key.columns);
                }
                match (action, &after) {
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
                        if defaults.is_empty() {
                            let columns = key.columns.iter();
                            defaults =
                                bind(writing, |binder| columns.map(|&at| binder.default_of(child, at)).collect())?;
                        }
                        let context = writing.context();
                        for (&column, default) in key.columns.iter().zip(&defaults) {
                            new[column] = executor::evaluate(default, &[], &context)?;
                        }
                        row.defaults.push(position);
                    }
                }
            }
        }
        Ok(())
    }
}

/// The changes that all foreign keys from one child to one parent require. They are applied together, because one may
/// free a unique value that another one needs.
struct Consequences {
    /// The child with its constraints. Bound only if some row changes.
    target: Option<Target>,
    rows: BTreeMap<RowKey, Consequence>,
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
    writing.owner = Some(Box::new(writing.environment.variables_of(owner)));
    bind(writing, |binder| binder.written(Arc::clone(table)))
}

fn bind<T>(writing: &Writing<'_>, bind: impl FnOnce(&Binder<'_>) -> Result<T>) -> Result<T> {
    let environment = writing.acting();
    bind(&Binder::within(&Catalog::of_session(&*writing.txn, environment.variables), environment, &[]))
}

/// Whether values of a foreign key need a row. One NULL is enough to need none, but MATCH FULL asks for all.
pub(crate) fn refers(table: &Table, key: &ForeignKey, values: &[Value]) -> bool {
    !values.contains(&Value::Null)
        || table.options(&key.name).matches_fully && values.iter().any(|value| *value != Value::Null)
}

/// The error if a row has these values in a foreign key, and they refer to nothing. A deferred check does not look for
/// the row yet, because that would lock its table against other inserts.
pub(super) fn dangling(
    table: &Table,
    key: &ForeignKey,
    values: &[Value],
    is_deferred: bool,
    txn: &dyn Transaction,
    viewer: Viewer<'_>,
) -> Result<Option<Failure>> {
    let parent = Catalog::new(txn).table(&key.parent())?.ok_or_else(|| missing_table(&key.parent()))?;
    // The row that made this reference may itself have been changed or deleted since.
    let dangles = !has_key(&parent, &key.referenced, values, txn)?
        && (is_deferred || !matching(table, &key.columns, values, txn, None)?.is_empty());
    dangles.then(|| Ok(violation(table, key, values, &parent, viewer.may_read(table, txn)?))).transpose()
}

fn missing_table(name: &QualifiedName) -> Failure {
    Error::new(SqlState::INTERNAL_ERROR, format!("a foreign key refers to table {name:?}, which does not exist")).into()
}

fn still_referred_to(parent: &Table, child: &Table, key: &ForeignKey, values: &[Value], may_read: bool) -> Failure {
    let values = shown_values(may_read, values);
    let message = format!(
        "the row ({}) of table {:?} is still referenced by foreign key constraint {:?} of table {:?}",
        values.join(", "),
        parent.qualified_name(),
        key.name,
        child.qualified_name()
    );
    let key_text = key_detail(parent, &key.referenced, &values);
    let detail = format!("{key_text} is still referenced from table \"{}\".", child.bare_name());
    let error =
        Error::new(SqlState::FOREIGN_KEY_VIOLATION, message).with_constraint(&child.qualified_name(), &key.name);
    error.with_field(Field::Detail, detail).into()
}

/// The error for a reference to a row that does not exist.
pub(crate) fn violation(table: &Table, key: &ForeignKey, values: &[Value], parent: &Table, may_read: bool) -> Failure {
    let names: Vec<&str> = key.columns.iter().map(|&column| table.columns[column].name.as_str()).collect();
    let values = shown_values(may_read, values);
    let message = format!(
        "table {:?} violates foreign key constraint {:?}: ({}) = ({}) is not present in table {:?}",
        table.qualified_name(),
        key.name,
        names.join(", "),
        values.join(", "),
        parent.qualified_name()
    );
    let key_text = key_detail(table, &key.columns, &values);
    let detail = format!("{key_text} is not present in table \"{}\".", parent.bare_name());
    let error =
        Error::new(SqlState::FOREIGN_KEY_VIOLATION, message).with_constraint(&table.qualified_name(), &key.name);
    error.with_field(Field::Detail, detail).into()
}

/// Whether a row has these values in its primary key or a unique index. `columns` may be in another order than the
/// key's.
pub(crate) fn has_key(table: &Table, columns: &[usize], values: &[Value], txn: &dyn Transaction) -> Result<bool> {
    let Some(key) = constraint_key(table, columns, values)? else { return Ok(false) };
    Ok(txn.exists(&key)?)
}

/// The storage key that [`has_key`] looks for. `None` if a value is NULL.
pub(crate) fn constraint_key(table: &Table, columns: &[usize], values: &[Value]) -> Result<Option<Vec<u8>>> {
    if values.contains(&Value::Null) {
        return Ok(None);
    }
    let mut row: Row = vec![Value::Null; table.columns.len()];
    for (&column, value) in columns.iter().zip(values) {
        row[column] = value.clone();
    }
    let same = |others: &[usize]| others.len() == columns.len() && others.iter().all(|other| columns.contains(other));
    if !table.primary_key.is_empty() && same(&table.primary_key) {
        return Ok(Some(table.row_key(&RowKey::of(table, &row))));
    }
    for index in table.indexes.iter().filter(|index| table.is_key(index)) {
        let by: Vec<usize> = index.columns.iter().map(|by| by.column).collect();
        if same(&by) {
            let (key, _) = table.index_entry(index, &row, &RowKey::number(&[]));
            return Ok(Some(key));
        }
    }
    let message = format!("a foreign key refers to columns of table {:?} that are no key", table.qualified_name());
    Err(Error::new(SqlState::INTERNAL_ERROR, message).into())
}

/// The rows with these values in `columns`, read for a constraint. Uses the primary key or an index that starts with
/// these columns in any order, else a full scan.
pub(crate) fn matching(
    table: &Table,
    columns: &[usize],
    values: &[Value],
    txn: &dyn Transaction,
    ledger: Option<&Ledger>,
) -> Result<Vec<(RowKey, Row)>> {
    let width = table.columns.len();
    let equal = |(&column, value): (&usize, &Value)| {
        let (left, right) = (Box::new(Expr::Column(column)), Box::new(Expr::Constant(value.clone())));
        Expr::Binary(if *value == Value::Null { Binary::Same } else { Binary::Equal }, left, right)
    };
    let both = |a: Expr, b: Expr| Expr::Binary(Binary::And, Box::new(a), Box::new(b));
    let filter = columns.iter().zip(values).map(equal).reduce(both);
    let prefix_of = |by: Vec<usize>| -> Option<Vec<Expr>> {
        let first = by.get(..columns.len()).filter(|_| !values.contains(&Value::Null))?;
        let value = |column| columns.iter().position(|other| other == column).map(|at| values[at].clone());
        first.iter().map(|column| value(column).map(Expr::Constant)).collect()
    };
    let by_index = |position: usize| prefix_of(table.indexes[position].columns.iter().map(|by| by.column).collect());
    let (index, prefix) = match prefix_of(table.primary_key.clone()) {
        Some(prefix) => (None, prefix),
        None => (0..table.indexes.len())
            .filter(|&position| table.can_read(&table.indexes[position]))
            .find_map(|position| by_index(position).map(|prefix| (Some(position), prefix)))
            .unwrap_or_default(),
    };
    let range = KeyRange { prefix, low: Bound::Unbounded, high: Bound::Unbounded };
    let scan = Scan {
        table: Arc::new(table.clone()),
        alias: table.bare_name().into(),
        // The column after the last one is the row's key.
        columns: (0..=width).collect(),
        access: Access { index, ranges: vec![range], only: false },
        reverse: false,
        filter,
    };
    let node = Node::Scan(Box::new(scan));
    let context = executor::Context::new(txn, &[]).with_read(Read::Constraint).with_ledger(ledger);
    let rows = executor::open(&node, &context)?.collect()?;
    rows.into_iter()
        .map(|mut row| {
            let key = RowKey::from_value(&row[width])?;
            row.truncate(width);
            Ok((key, row))
        })
        .collect()
}
