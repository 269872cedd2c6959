//! Marks of locked rows, with which a cursor FOR UPDATE notices that its own transaction has changed a row.
//!
//! A mark names a row and its content: the id of the table, its name, the key, and a hash, as in
//! `16384:74:8001:9f86d0`. The query of the cursor returns the marks beside its rows, and the session checks them before the
//! client fetches these rows.

use std::sync::Arc;

use sha2::{Digest, Sha256};

use super::{Caller, Scalar, functions};
use crate::catalog::{Catalog, Relation};
use crate::error::{Error, Failure, SqlState, fail};
use crate::names::QualifiedName;
use crate::schema::keys::RowKey;
use crate::schema::{Privilege, Table};
use engine_mvcc::Read;

pub(super) static FUNCTIONS: &[Scalar] = functions! {
    // The space separates the marks of a join.
    "row mark"[caller](table: Integer, name: Text, key: Text) -> Text = mark(caller, table as u32, name, key)? + " ";
    "are rows unchanged"[caller](marks: Text) -> Boolean = are_unchanged(caller, marks)?;
};

fn mark(caller: Caller<'_>, table: u32, name: &str, key: &str) -> Result<String, Failure> {
    let row_key = RowKey::from_value(&key.into()).map_err(|_| invalid(key))?;
    let row = match readable_table(&caller.catalog()?, table, name)? {
        Some(table) => caller.txn()?.get(&table.row_key(&row_key), Read::Data)?,
        None => None,
    };
    Ok(format!("{table}:{name}:{key}:{}", row.map(|row| hex::encode(Sha256::digest(row))).unwrap_or_default()))
}

/// `None` if the table is gone. A client can ask for the mark of any key, and could guess a row from its hash. So it must be
/// allowed to read all rows.
fn readable_table(catalog: &Catalog<'_>, id: u32, name: &str) -> Result<Option<Arc<Table>>, Failure> {
    let is_superuser = catalog.is_superuser()?;
    if !is_superuser {
        catalog.require(Privilege::Select, id, id)?;
    }
    let stored = hex::decode(name).map_err(|_| invalid(name))?;
    let table = match catalog.table(&QualifiedName::decode(&String::from_utf8_lossy(&stored)))? {
        Some(table) if table.id == id => table,
        _ if is_superuser => {
            return Ok(catalog.relations()?.into_values().find_map(|relation| match relation {
                Relation::Table(table) if table.id == id => Some(table),
                _ => None,
            }));
        }
        _ => return fail(SqlState::OBJECT_IN_USE, "the table of a cursor FOR UPDATE has been renamed or dropped"),
    };
    if !is_superuser && catalog.row_security(&table)?.is_some() {
        let error = Error::unsupported("a cursor FOR UPDATE or FOR SHARE with row-level security");
        return Err(error.with_hint("run the query without a cursor").into());
    }
    Ok(Some(table))
}

fn are_unchanged(caller: Caller<'_>, marks: &str) -> Result<bool, Failure> {
    for old in marks.split_whitespace() {
        let mut fields = old.split(':');
        let table = fields.next().and_then(|table| table.parse().ok());
        let ((table, name), key) = table.zip(fields.next()).zip(fields.next()).ok_or_else(|| invalid(old))?;
        if mark(caller, table, name, key)? != old {
            return Ok(false);
        }
    }
    Ok(true)
}

fn invalid(text: &str) -> Error {
    Error::new(SqlState::INVALID_PARAMETER_VALUE, format!("{text:?} names no row"))
}
