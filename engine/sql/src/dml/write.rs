//! Writes rows and their index entries, and checks all constraints except foreign keys.
//!
//! A statement reads many rows before it writes the first, so the executor's checks for a cancellation are over by then. But
//! writes can be slow, because they spill to the disk. So each row checks again here.

use super::References;
use super::hidden::is_to_remove;
use crate::binder::{Check, Target};
use crate::catalog::Viewer;
use crate::error::{Error, Failure, Field, SqlState};
use crate::executor;
use crate::names::quote;
use crate::schema::keys::{RowKey, encode_into};
use crate::schema::{Column, Index, Row, Table, row};
use crate::settings::allowance::check_cancelled;
use crate::syntax::edition::unmarked;
use crate::types::{Dialect, Value};
use engine_mvcc::locks::Mode;
use engine_mvcc::{Read, Transaction};

type Result<T> = std::result::Result<T, Failure>;

/// The longest text in a primary key or an index, in bytes. Stays below the storage layer's own limit even after
/// encoding.
pub(super) const MAX_KEY: usize = 8 << 10;

/// A row that is inserted, updated or deleted.
pub(super) struct Change {
    pub key: RowKey,
    /// The row before; `None` for an insert, which ignores `key`.
    pub old: Option<Row>,
    /// The row after; `None` for a delete.
    pub new: Option<Row>,
}

pub(crate) fn rows_of<'a>(
    table: &'a Table,
    txn: &'a dyn Transaction,
) -> Result<impl Iterator<Item = Result<(RowKey, Row)>> + 'a> {
    Ok(txn.scan(table.range(None), Read::Constraint)?.map(|pair| {
        let (key, bytes) = pair?;
        Ok((table.parse_row_key(&key)?, table.decode_row(&bytes)?))
    }))
}

/// Checks NOT NULL, lengths and CHECK constraints. Returns the row in its stored form, with its generated columns.
pub(crate) fn check_row<'c>(target: &Target, row: Row, context: impl Fn() -> executor::Context<'c>) -> Result<Row> {
    check_row_for(target, row, None, context)
}

/// Like [`check_row`], if the `viewer` of an error may be another role than the user of the context.
pub(super) fn check_row_for<'c>(
    target: &Target,
    mut row: Row,
    viewer: Option<Viewer<'_>>,
    context: impl Fn() -> executor::Context<'c>,
) -> Result<Row> {
    match constrain(target, &mut row, &context) {
        Ok(()) => Ok(row),
        Err(Failure::Sql(error)) if error.field(Field::Table) == Some(target.table.bare_name()) => {
            Err(with_failing_row(error, &target.table, &row, viewer, &context())?.into())
        }
        Err(failure) => Err(failure),
    }
}

/// Shows the row in the error, unless the user may not read the table: an UPDATE would reveal the columns that it keeps.
fn with_failing_row(
    error: Error,
    table: &Table,
    row: &Row,
    viewer: Option<Viewer<'_>>,
    context: &executor::Context<'_>,
) -> Result<Error> {
    /// PostgreSQL shows as many characters of each value.
    const SHOWN_CHARACTERS: usize = 64;
    let (caller, zone) = (context.caller(), context.caller().zone()?);
    let is_shown = match viewer {
        Some(viewer) => viewer.may_read(table, caller.txn()?)?,
        None => caller.catalog()?.shows_values_of(table)?,
    };
    if !is_shown {
        return Ok(error);
    }
    let show = |value: &Value| {
        let text = if *value == Value::Null { "null".into() } else { value.shown_in(zone).to_string() };
        match text.char_indices().nth(SHOWN_CHARACTERS) {
            Some((end, _)) => format!("{}...", &text[..end]),
            None => text,
        }
    };
    let visible = table.columns.iter().zip(row).filter(|(column, _)| !column.dropped);
    let values: Vec<String> = visible.map(|(_, value)| show(value)).collect();
    Ok(error.with_field(Field::Detail, format!("Failing row contains ({}).", values.join(", "))))
}

#[inline]
fn constrain<'c>(target: &Target, row: &mut Row, context: &impl Fn() -> executor::Context<'c>) -> Result<()> {
    let table = &target.table;
    let is_plain = target.generated.is_empty();
    for (position, (column, value)) in table.columns.iter().zip(&mut *row).enumerate() {
        if !matches!(value, Value::Integer(_)) && (is_plain || !table.extras.generated.contains_key(&position)) {
            check_value(table, column, value)?;
        }
    }
    for (position, expr) in &target.generated {
        row[*position] = executor::evaluate(expr, row, &context())?;
        check_value(table, &table.columns[*position], &mut row[*position])?;
    }
    for &column in &table.primary_key {
        check_key(table, column, row)?;
    }
    for index in &table.indexes {
        for by in &index.columns {
            check_key(table, by.column, row)?;
        }
    }
    if target.checks.is_empty() { Ok(()) } else { enforce(&target.checks, row, &context()) }
}

/// Fails at the first of these constraints that a row violates.
pub(super) fn enforce<'k>(
    checks: impl IntoIterator<Item = &'k Check>,
    row: &Row,
    context: &executor::Context<'_>,
) -> Result<()> {
    for Check { rule, condition, .. } in checks {
        // As SQL has it, an unknown condition does not violate the constraint.
        if executor::truth(condition, row, context)? == Some(false) {
            return Err(rule.violation().into());
        }
    }
    Ok(())
}

#[inline]
pub(super) fn check_value(table: &Table, column: &Column, value: &mut Value) -> Result<()> {
    let keeps_sign = || table.dialect == Dialect::Postgres && !column.dropped;
    match value {
        Value::Null if !column.nullable => {
            let message = format!(
                "null value in column {:?} of table {:?} violates not-null constraint",
                column.name,
                table.qualified_name()
            );
            let error =
                Error::new(SqlState::NOT_NULL_VIOLATION, message).with_object(Field::Table, &table.qualified_name());
            return Err(error.with_field(Field::Column, &column.name).into());
        }
        Value::Null | Value::Integer(_) => {}
        // All NaNs become one. -0 becomes 0 too, except where a table of PostgreSQL's dialect shows it.
        Value::Float(x) => *value = Value::float(if keeps_sign() { *x } else { *x + 0.0 }),
        Value::Real(x) => *x = if keeps_sign() { *x } else { *x + 0.0 },
        _ if let Some(digits) = column.details.digits => *value = value.fit(digits)?,
        _ => fit_length(value, column)?,
    }
    Ok(())
}

#[inline]
pub(super) fn fit_length(value: &mut Value, column: &Column) -> Result<()> {
    if let Some(max) = column.max_length
        && !value.fit_length(max)
    {
        let message = format!("the value is too long for column {:?} of type VARCHAR({max})", column.name);
        return Err(Error::new(SqlState::STRING_TOO_LONG, message).into());
    }
    Ok(())
}

/// Checks the length of a value in a key.
pub(super) fn check_key(table: &Table, column: usize, row: &Row) -> Result<()> {
    if row[column].heap_size() > MAX_KEY {
        let (of, length) = (&table.columns[column], row[column].heap_size());
        let expression =
            table.extras.generated.get(&column).filter(|_| of.dropped).map(|text| unmarked(text).to_string());
        let what = expression.unwrap_or_else(|| format!("column {:?}", of.name));
        let message = format!("the value of {what} has {length} bytes, but key columns allow at most {MAX_KEY}");
        return Err(Error::new(SqlState::PROGRAM_LIMIT_EXCEEDED, message).into());
    }
    Ok(())
}

/// Whether the row's index entry must be unique: the index is, and no value is NULL. Then the entry's key has the
/// values alone, without the row's key.
pub(super) fn is_alone(index: &Index, row: &Row) -> bool {
    index.unique && !index.columns.iter().any(|by| matches!(row[by.column], Value::Null))
}

/// The key of a new row: its primary key, or a number that is unique across all transactions.
fn new_key(table: &Table, row: &Row, txn: &mut dyn Transaction) -> RowKey {
    if !table.primary_key.is_empty() {
        return RowKey::of(table, row);
    }
    let number = txn.fresh_row();
    let mut bytes = Vec::with_capacity(24);
    for part in [number.snapshot, number.count, number.transaction.0, number.transaction.1] {
        encode_into(&mut bytes, &Value::Integer(part as i64), false);
    }
    RowKey::number(&bytes)
}

/// Inserts a row with its index entries. Fails if its primary key or a unique key exists.
pub(crate) fn put_row(table: &Table, row: &Row, txn: &mut dyn Transaction, viewer: Viewer<'_>) -> Result<RowKey> {
    check_cancelled(txn.cancelled())?;
    let key = new_key(table, row, txn);
    let row_key = table.row_key(&key);
    // A fresh row number cannot exist, so that case needs no read, which would also be validated at commit.
    if !table.primary_key.is_empty() && txn.exists(&row_key)? {
        return Err(duplicate(table, &table.primary_key, row, &table.primary_key_name(), viewer.may_read(table, txn)?));
    }
    for index in &table.indexes {
        put_entry(table, index, row, &key, txn, viewer)?;
    }
    txn.set(row_key, row::encode(row))?;
    Ok(key)
}

/// Inserts an index entry. Fails if it must be unique and exists.
fn put_entry(
    table: &Table,
    index: &Index,
    row: &Row,
    key: &RowKey,
    txn: &mut dyn Transaction,
    viewer: Viewer<'_>,
) -> Result<()> {
    if !table.belongs_into(index, row) {
        return Ok(());
    }
    let (entry, value) = table.index_entry(index, row, key);
    if is_alone(index, row) && txn.exists(&entry)? {
        let columns: Vec<usize> = index.columns.iter().map(|by| by.column).collect();
        return Err(duplicate(table, &columns, row, &index.name, viewer.may_read(table, txn)?));
    }
    Ok(txn.set(entry, value)?)
}

/// The error for a duplicate key.
pub(crate) fn duplicate(table: &Table, columns: &[usize], row: &Row, name: &str, may_read: bool) -> Failure {
    let columns = &columns[..columns.len() - usize::from(table.options(name).is_partial)];
    let hidden = |column: usize| table.extras.generated.get(&column).filter(|_| table.columns[column].dropped);
    let names: Vec<&str> = columns
        .iter()
        .map(|&column| hidden(column).map_or(&*table.columns[column].name, |text| unmarked(text)))
        .collect();
    let values = shown_values(may_read, columns.iter().map(|&column| &row[column]));
    let detail = format!("{} already exists.", key_detail(table, columns, &values));
    let (names, values) = (names.join(", "), values.join(", "));
    let message = format!(
        "duplicate key value violates unique constraint {name:?} of table {:?}: ({names}) = ({values}) already exists",
        table.qualified_name()
    );
    let error = Error::new(SqlState::UNIQUE_VIOLATION, message).with_constraint(&table.qualified_name(), name);
    error.with_field(Field::Detail, detail).into()
}

/// The values of a key for an error, if its [`Viewer`] may read their table.
pub(super) fn shown_values<'v>(may_read: bool, values: impl IntoIterator<Item = &'v Value>) -> Vec<String> {
    values.into_iter().map(|value| if may_read { value.to_string() } else { "hidden".into() }).collect()
}

/// How the detail of an error about a key begins: `Key (a, b)=(1, 2)`. Frameworks take the columns from it.
pub(super) fn key_detail(table: &Table, columns: &[usize], values: &[String]) -> String {
    let name = |&position: &usize| match (table.extras.generated.get(&position), &table.columns[position]) {
        // The hidden column of an index on an expression.
        (Some(expression), Column { dropped: true, .. }) => unmarked(expression).into(),
        (_, column) => quote::name(&column.name),
    };
    let names: Vec<String> = columns.iter().map(name).collect();
    format!("Key ({})=({})", names.join(", "), values.join(", "))
}

/// Applies all changes of a statement to a table, and returns the key of the last row that remains. Deletes old keys and
/// entries before inserting any, so that rows may exchange unique values.
pub(super) fn apply(
    table: &std::sync::Arc<Table>,
    changes: Vec<Change>,
    txn: &mut dyn Transaction,
    references: &mut References<'_>,
    viewer: Viewer<'_>,
) -> Result<Option<RowKey>> {
    remove_old(table, &changes, txn)?;
    add_new(table, changes, txn, references, viewer)
}

/// Whether an update leaves a row at its key. Without a primary key, the row number stays whatever changes.
fn keeps_key(table: &Table, key: &RowKey, old: &Row, new: &Row) -> bool {
    let is_same =
        |&column: &usize| matches!((&old[column], &new[column]), (Value::Integer(a), Value::Integer(b)) if a == b);
    table.primary_key.iter().all(is_same) || RowKey::of(table, new) == *key
}

/// The first half of [`apply`].
pub(super) fn remove_old(table: &Table, changes: &[Change], txn: &mut dyn Transaction) -> Result<()> {
    for Change { key, old, new } in changes {
        let Some(old) = old else { continue };
        check_cancelled(txn.cancelled())?;
        // A new primary key moves the row.
        let moved = match new {
            None => true,
            Some(new) => !keeps_key(table, key, old, new),
        };
        for index in &table.indexes {
            let before = table.index_entry(index, old, key);
            if moved || new.as_ref().is_none_or(|new| table.index_entry(index, new, key) != before) {
                if !is_to_remove(table, index, old, &before, txn)? {
                    continue;
                }
                txn.delete(before.0)?;
                // A unique index can be the target of a foreign key, which FOR KEY SHARE protects.
                if let Some(mut claims) = txn.claims().filter(|claims| claims.implicit && index.unique) {
                    claims.claim(&table.row_key(key), Mode::FOR_UPDATE);
                }
            }
        }
        if moved {
            txn.delete(table.row_key(key))?;
        }
    }
    Ok(())
}

/// The second half of [`apply`].
pub(super) fn add_new(
    table: &std::sync::Arc<Table>,
    changes: Vec<Change>,
    txn: &mut dyn Transaction,
    references: &mut References<'_>,
    viewer: Viewer<'_>,
) -> Result<Option<RowKey>> {
    let mut last = None;
    for Change { key, old, new } in changes {
        let Some(new) = new else {
            if let Some(old) = old {
                references.removed(table, old, None)?;
            }
            continue;
        };
        let stays = old.as_ref().is_some_and(|old| keeps_key(table, &key, old, &new));
        match (&old, stays) {
            (Some(old), true) => {
                check_cancelled(txn.cancelled())?;
                for index in &table.indexes {
                    if table.index_entry(index, old, &key) != table.index_entry(index, &new, &key) {
                        put_entry(table, index, &new, &key, txn, viewer)?;
                    }
                }
                txn.set(table.row_key(&key), row::encode(&new))?;
                last = Some(key);
            }
            _ => last = Some(put_row(table, &new, txn, viewer)?),
        }
        match old {
            None => references.inserted(table, &new)?,
            Some(old) => {
                references.changed(table, &old, &new)?;
                references.removed(table, old, Some(new))?;
            }
        }
    }
    Ok(last)
}
