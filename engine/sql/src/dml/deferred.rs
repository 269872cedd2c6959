//! Deferred constraints, and other work for the end of a transaction.
//!
//! Each statement checks all constraints. If a deferred one is violated, the transaction notes the values, and looks at them again
//! before it commits. That second look takes no locks, because the commit validates what it reads.

use serde::{Deserialize, Serialize};

use super::{Result, foreign, write};
use crate::catalog::{Catalog, Viewer};
use crate::error::{Error, Failure};
use crate::names::QualifiedName;
use crate::schema::{Deferral, Index, Table};
use crate::settings::signals::Signal;
use crate::types::Value;
use engine_mvcc::Transaction;
use engine_storage::encoding::value;

#[derive(Serialize, Deserialize)]
pub(crate) enum Note {
    /// SET CONSTRAINTS. It is the first variant, so that its first byte is 0.
    Mode { names: Vec<String>, defers: bool },
    Violation {
        table: QualifiedName,
        constraint: String,
        values: Vec<Value>,
        /// Whether the user of the statement may read the table, and so the values in the error.
        may_read: bool,
    },
    /// The number of a table with ON COMMIT DROP.
    Drop(u32),
    /// The transaction is a step of its statement, and not the last one.
    Step,
}

impl Note {
    /// `None` for the note of a [`Signal`].
    pub fn read(note: &[u8]) -> Result<Option<Self>> {
        Ok(if Signal::is_one(note) { None } else { Some(value::deserialize(note)?) })
    }

    pub fn add(&self, txn: &mut dyn Transaction) -> Result<()> {
        if txn.note(value::serialize(self)?) {
            Ok(())
        } else {
            Err(Error::unsupported("deferred work in this place").into())
        }
    }
}

pub(super) fn is_deferred(table: &Table, constraint: &str, txn: &dyn Transaction) -> Result<bool> {
    let deferral = table.options(constraint).deferral;
    for note in txn.notes().iter().rev().filter(|note| deferral != Deferral::Never && note.first() == Some(&0)) {
        if let Note::Mode { names, defers } = value::deserialize(note)?
            && (names.is_empty() || names.iter().any(|name| name == constraint))
        {
            return Ok(defers);
        }
    }
    Ok(deferral == Deferral::InitiallyDeferred)
}

/// Notes a violation, or fails with it if its constraint is not deferred.
pub(super) fn postpone(
    table: &Table,
    constraint: &str,
    values: &[Value],
    error: Failure,
    txn: &mut dyn Transaction,
    viewer: Viewer<'_>,
) -> Result<()> {
    if !is_deferred(table, constraint, txn)? {
        return Err(error);
    }
    let may_read = viewer.may_read(table, txn)?;
    Note::Violation { table: table.qualified_name(), constraint: constraint.into(), values: values.to_vec(), may_read }
        .add(txn)
}

/// The error if several rows have these values in the index of a deferrable UNIQUE constraint.
pub(super) fn duplicate(
    table: &Table,
    index: &Index,
    values: &[Value],
    txn: &dyn Transaction,
    viewer: Viewer<'_>,
) -> Result<Option<Failure>> {
    if values.contains(&Value::Null) {
        return Ok(None);
    }
    let columns: Vec<usize> = index.columns.iter().map(|by| by.column).collect();
    let rows = foreign::matching(table, &columns, values, txn, None)?;
    let Some((_, row)) = rows.get(1) else { return Ok(None) };
    Ok(Some(write::duplicate(table, &columns, row, &index.name, viewer.may_read(table, txn)?)))
}

/// Fails if a noted violation of these constraints still holds. An empty list means all.
pub(crate) fn check(names: &[String], txn: &dyn Transaction) -> Result<()> {
    let catalog = Catalog::new(txn);
    for note in &*txn.notes() {
        let Some(Note::Violation { table, constraint, values, may_read }) = Note::read(note)? else { continue };
        let Some(table) = catalog.table(&table)?.filter(|_| names.is_empty() || names.contains(&constraint)) else {
            continue;
        };
        let viewer = Viewer::Noted { may_read };
        // The name may belong to a new constraint by now.
        let fits = |columns: Vec<usize>| {
            columns.len() == values.len()
                && columns.iter().zip(&values).all(|(&at, value)| {
                    value.datatype().is_none_or(|of| of.is_array() || of == table.columns[at].datatype.widest())
                })
        };
        for key in table.foreign_keys.iter().filter(|key| key.name == constraint && fits(key.columns.clone())) {
            foreign::dangling(&table, key, &values, false, txn, viewer)?.map_or(Ok(()), Err)?;
        }
        for index in table.indexes.iter().filter(|index| {
            index.constraint && index.name == constraint && fits(index.columns.iter().map(|by| by.column).collect())
        }) {
            duplicate(&table, index, &values, txn, viewer)?.map_or(Ok(()), Err)?;
        }
    }
    Ok(())
}

/// Like [`check`], for the constraints of a table.
pub(crate) fn check_table(table: &Table, txn: &dyn Transaction) -> Result<()> {
    let names: Vec<String> = table.extras.options.keys().cloned().collect();
    if names.is_empty() { Ok(()) } else { check(&names, txn) }
}
