//! The hidden columns of rows that are older than their index, and the entries that such rows may lack.
//!
//! A write stores all hidden columns of its new row. The old row can [lack them](crate::schema::Indexing), and they are needed to
//! find its entries.

use super::write::{MAX_KEY, check_key, check_value, is_alone};
use super::{Result, Writing};
use crate::algebra::Expr;
use crate::binder::Target;
use crate::error::{Failure, SqlState};
use crate::executor::{self, Context};
use crate::schema::{Index, Row, Table};
use crate::types::Value;
use engine_mvcc::{Read, Transaction};
use engine_storage::Pair;

/// The generated columns of a table with their expressions, as in [`Target::generated`].
pub(crate) type Generated = [(usize, Expr)];

fn compute(table: &Table, (position, expr): &(usize, Expr), row: &mut Row, context: &Context<'_>) -> Result<()> {
    if matches!(row[*position], Value::Null) {
        row[*position] = executor::evaluate(expr, row, context)?;
        check_value(table, &table.columns[*position], &mut row[*position])?;
    }
    Ok(())
}

/// Prepares a stored row for its entry in a new index.
pub(crate) fn complete_for(
    table: &Table,
    index: &Index,
    generated: &Generated,
    row: &mut Row,
    context: &Context<'_>,
) -> Result<()> {
    let is_wanted = |column: usize| table.columns[column].dropped && index.columns.iter().any(|by| by.column == column);
    for hidden in generated.iter().filter(|(column, _)| is_wanted(*column)) {
        compute(table, hidden, row, context)?;
    }
    if table.belongs_into(index, row) {
        index.columns.iter().try_for_each(|by| check_key(table, by.column, row))?;
    }
    Ok(())
}

/// Gives a stored row the values of all computed columns.
pub(crate) fn complete(table: &Table, generated: &Generated, row: &mut Row, context: &Context<'_>) -> Result<()> {
    for hidden in generated.iter().filter(|(column, _)| table.is_computed(*column)) {
        match compute(table, hidden, row, context) {
            // The index cannot be finished with this row, which has no entry. It must be possible to repair or delete it.
            Err(Failure::Sql(error))
                if table.has_unfinished_index() && error.state.has_class_of(SqlState::DATA_EXCEPTION) => {}
            result => result?,
        }
    }
    Ok(())
}

impl Writing<'_> {
    /// [`complete`], for the row that a change replaces.
    #[inline]
    pub(super) fn complete(&self, Target { table, generated, .. }: &Target, old: Option<&mut Row>) -> Result<()> {
        match old {
            Some(old) if !table.extras.indexing.computed.is_empty() => complete(table, generated, old, &self.context()),
            _ => Ok(()),
        }
    }
}

/// Whether the entry of a row that goes away has to be removed. In an unfinished index it may be missing. It is removed all the
/// same, which conflicts with a step that adds it.
#[inline]
pub(super) fn is_to_remove(
    table: &Table,
    index: &Index,
    old: &Row,
    entry: &Pair,
    txn: &dyn Transaction,
) -> Result<bool> {
    if !table.belongs_into(index, old) {
        return Ok(false);
    }
    if table.is_finished(index) {
        return Ok(true);
    }
    if index.columns.iter().any(|by| old[by.column].heap_size() > MAX_KEY) {
        return Ok(false);
    }
    // The rows are not yet known to be unique, so the entry may be that of another row.
    let (key, row_key) = entry;
    Ok(!is_alone(index, old) || txn.read(key, Read::Constraint)?.is_none_or(|owner| *owner == **row_key))
}
