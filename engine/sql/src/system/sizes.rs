//! The sizes of tables and indexes: the bytes of the keys and values of all their stored versions, also of the dead ones.
//!
//! All tables share the files of a store, so no file has the size of one. A statement reads the versions instead, once for
//! each table or index that it asks about.

use std::collections::BTreeMap;

use super::references::relation_name;
use super::{Item, Reader, Result, keys};
use crate::catalog::Caller;
use crate::schema::{Index, Table};
use crate::settings::allowance::Allowance;
use crate::settings::{Settings, Variables};
use engine_base::latch::Latch;

/// What the rows of a table or the entries of an index occupy.
#[derive(Clone, Copy)]
pub(crate) struct Footprint {
    bytes: i64,
    pub live_rows: i64,
    /// The other versions: those that were replaced or deleted, and the marks of deletions.
    pub dead_rows: i64,
}

/// What a statement has measured, by the prefixes of the keys.
pub(super) type Footprints = Latch<BTreeMap<Vec<u8>, Footprint>>;

/// What counts for a size.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Scope {
    /// The rows of a table, or the entries of an index.
    Relation,
    Indexes,
    Total,
}

/// `None` if no relation has the OID. A primary key has no bytes of its own, because the rows are stored in its order.
pub(crate) fn of_relation(reader: Reader<'_>, oid: i64, scope: Scope) -> Result<Option<i64>> {
    let mut parts: Vec<(&Table, Option<&Index>)> = Vec::new();
    if let Some(table) = reader.item(oid).and_then(Item::table) {
        if scope != Scope::Indexes {
            parts.push((table, None));
        }
        if scope != Scope::Relation {
            parts.extend(table.indexes.iter().map(|index| (table, Some(index))));
        }
    } else if let Some(key) = keys::find(&reader, oid).filter(|_| scope != Scope::Indexes) {
        parts.extend(key.stored_index().map(|index| (key.table, Some(index))));
    } else if relation_name(&reader, oid).is_none() {
        return Ok(None);
    }
    parts.into_iter().map(|(table, index)| Ok(measure(reader, table, index)?.map(|found| found.bytes))).sum()
}

/// `None` if no table has the OID.
pub(crate) fn of_rows(reader: Reader<'_>, oid: i64) -> Result<Option<Footprint>> {
    reader.item(oid).and_then(Item::table).map_or(Ok(None), |table| measure(reader, table, None))
}

/// The size of the store's files, or that of its data if it has no files.
pub(crate) fn of_database(caller: Caller<'_>) -> Result<Option<i64>> {
    let Some(store) = caller.txn()?.occupancy() else { return Ok(None) };
    let status = store.status();
    Ok(Some(if status.disk_size == 0 { status.size } else { status.disk_size } as i64))
}

/// `None` if the transaction runs on no store.
fn measure(reader: Reader<'_>, table: &Table, index: Option<&Index>) -> Result<Option<Footprint>> {
    let (catalog, prefix) = (reader.caller.catalog()?, table.prefix(index));
    let txn = catalog.txn();
    let Some(store) = txn.occupancy() else { return Ok(None) };
    if let Some(known) = reader.footprints.read().get(&prefix) {
        return Ok(Some(*known));
    }
    // The meter turns a long count into a job, which the node cancels at its timeout.
    let meter = catalog.variables().and_then(Variables::meter);
    let allowance =
        Allowance { txn: Some(txn), cancelled: txn.cancelled(), meter, settings: Settings::UNLIMITED, deadline: None };
    let mut count = store.begin_count(&prefix)?;
    let mut has_more = true;
    while has_more {
        let before = count.bytes;
        has_more = store.continue_count(&mut count)?;
        allowance.charge(count.bytes - before)?;
    }
    let footprint = Footprint {
        bytes: count.bytes as i64,
        live_rows: count.rows as i64,
        dead_rows: (count.versions - count.rows) as i64,
    };
    reader.footprints.write().insert(prefix, footprint);
    Ok(Some(footprint))
}
