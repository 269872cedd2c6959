//! Deferred constraints, and other work for the end of a transaction.
//!
//! Each statement checks all constraints. If a deferred one is violated, the transaction notes the values, and looks at them again
//! before it commits. That second look takes no locks, because the commit validates what it reads.

use serde::{Deserialize, Serialize};

use super::{Result, Writing, foreign, write};
use crate::catalog::{Catalog, Viewer};
use crate::error::{Error, Failure};
use crate::executor::size_of_row;
use crate::names::QualifiedName;
use crate::schema::{Deferral, Index, Row, Table};
use crate::settings::signals::Signal;
use crate::types::Value;
use engine_mvcc::Transaction;
use engine_storage::encoding::value;

/// The memory of the values from which one note is made.
const NOTE_BYTES: usize = 64 << 10;

#[derive(Serialize, Deserialize)]
pub(crate) enum Note {
    /// SET CONSTRAINTS. It is the first variant, so that its first byte is 0.
    Mode { names: Vec<String>, defers: bool },
    /// See [`Violations`].
    Violations {
        table: QualifiedName,
        constraint: String,
        all: Vec<Row>,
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
    if deferral == Deferral::Never {
        return Ok(false);
    }
    for note in txn.notes().iter().rev().filter(|note| note.first() == Some(&0)) {
        if let Note::Mode { names, defers } = value::deserialize(note)?
            && (names.is_empty() || names.iter().any(|name| name == constraint))
        {
            return Ok(defers);
        }
    }
    Ok(deferral == Deferral::InitiallyDeferred)
}

/// The values with which a statement violates one constraint. Many share a note, in which a number takes about five bytes.
pub(super) struct Violations<'t> {
    table: &'t Table,
    constraint: &'t str,
    is_deferred: bool,
    /// Those that have no note yet, and their memory.
    all: Vec<Row>,
    size: usize,
}

impl<'t> Violations<'t> {
    pub fn new(table: &'t Table, constraint: &'t str, is_deferred: bool) -> Self {
        Self { table, constraint, is_deferred, all: Vec::new(), size: 0 }
    }

    /// Keeps the values, or fails with their error if the constraint is not deferred.
    pub fn add(
        &mut self,
        values: &[Value],
        writing: &mut Writing<'_>,
        error: impl FnOnce(&dyn Transaction) -> Result<Failure>,
    ) -> Result<()> {
        if !self.is_deferred {
            return Err(error(writing.txn)?);
        }
        self.all.push(values.to_vec());
        self.size += size_of_row(values);
        if self.size > NOTE_BYTES { self.note(writing) } else { Ok(()) }
    }

    /// Leaves the values so far to the transaction.
    pub fn note(&mut self, writing: &mut Writing<'_>) -> Result<()> {
        if self.all.is_empty() {
            return Ok(());
        }
        let (all, may_read) = (std::mem::take(&mut self.all), writing.viewer.may_read(self.table, writing.txn)?);
        self.size = 0;
        Note::Violations { table: self.table.qualified_name(), constraint: self.constraint.into(), all, may_read }
            .add(writing.txn)
    }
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
    let Some(row) = foreign::nth_matching(1, table, &columns, values, txn, None)? else { return Ok(None) };
    Ok(Some(write::duplicate(table, &columns, &row, &index.name, viewer.may_read(table, txn)?)))
}

/// Fails if a noted violation of these constraints still holds. An empty list means all.
pub(crate) fn check(names: &[String], txn: &dyn Transaction) -> Result<()> {
    let catalog = Catalog::new(txn);
    for note in &*txn.notes() {
        let Some(Note::Violations { table, constraint, all, may_read }) = Note::read(note)? else { continue };
        let Some(table) = catalog.table(&table)?.filter(|_| names.is_empty() || names.contains(&constraint)) else {
            continue;
        };
        let viewer = Viewer::Noted { may_read };
        // The name may belong to a new constraint by now.
        let fitting = |columns: Vec<usize>| {
            let fits = |(&at, value): (&usize, &Value)| {
                value.datatype().is_none_or(|of| of.is_array() || of == table.columns[at].datatype.widest())
            };
            all.iter().filter(move |values| columns.len() == values.len() && columns.iter().zip(*values).all(fits))
        };
        for key in table.foreign_keys.iter().filter(|key| key.name == constraint) {
            let parent = foreign::parent_of(key, txn)?;
            for values in fitting(key.columns.clone()) {
                if !foreign::has_key(&parent, &key.referenced, values, txn)?
                    && foreign::is_referred_to(&table, key, values, txn)?
                {
                    return Err(foreign::violation(&table, key, values, &parent, viewer.may_read(&table, txn)?));
                }
            }
        }
        for index in table.indexes.iter().filter(|index| index.constraint && index.name == constraint) {
            for values in fitting(index.columns.iter().map(|by| by.column).collect()) {
                duplicate(&table, index, values, txn, viewer)?.map_or(Ok(()), Err)?;
            }
        }
    }
    Ok(())
}

/// Like [`check`], for the constraints of a table.
pub(crate) fn check_table(table: &Table, txn: &dyn Transaction) -> Result<()> {
    let names: Vec<String> = table.extras.options.keys().cloned().collect();
    if names.is_empty() { Ok(()) } else { check(&names, txn) }
}
