//! What the protocol's COPY must know about its table.
//!
//! The system tables have the same facts. But a transaction of the past may not read them once another user has changed any object, and
//! that must not stop a COPY. These functions look at one table, under the rules for a statement that names it.

use std::sync::Arc;

use super::{Caller, Scalar, functions};
use crate::catalog::Relation;
use crate::error::Failure;
use crate::schema::{Deferral, Table};
use crate::syntax::ast::Name;
use crate::system::array;

pub(super) static FUNCTIONS: &[Scalar] = functions! {
    "generated columns"[caller](name: Text) -> Texts = array(table(caller, name)?.as_deref().into_iter().flat_map(generated));
    "acts at the end"[caller](name: Text) -> Boolean = table(caller, name)?.as_deref().is_some_and(acts_at_the_end);
};

/// `None` for a view or a system table.
fn table(caller: Caller<'_>, name: &str) -> Result<Option<Arc<Table>>, Failure> {
    let catalog = caller.catalog()?;
    let Some(Relation::Table(table)) = catalog.relation(&Name::parse(name))? else { return Ok(None) };
    catalog.check_old_table(&table)?;
    Ok(Some(table))
}

fn generated(table: &Table) -> impl Iterator<Item = &str> {
    table
        .extras
        .generated
        .keys()
        .map(|&at| &table.columns[at])
        .filter(|column| !column.dropped)
        .map(|column| &*column.name)
}

/// Whether a trigger or a constraint could tell one statement that inserts all rows from several that each insert some.
fn acts_at_the_end(table: &Table) -> bool {
    !table.extras.triggers.is_empty()
        || table.foreign_keys.iter().any(|key| key.table == table.name)
        || table.indexes.iter().any(|index| table.options(&index.name).deferral == Deferral::InitiallyImmediate)
}
