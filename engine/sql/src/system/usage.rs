//! The views of a node's [counts](crate::cache::usage): `pg_stat_database`, `pg_stat_user_tables` and `pg_stat_user_indexes`.
//!
//! They have PostgreSQL's columns. Those that Orrery does not count are NULL.

use super::activity::{facts, number};
use super::caches::caches;
use super::keys::{Key, keys};
use super::{DATABASE, Known, Reader, Result, oid};
use crate::cache::usage::{AccessPath, Counts, Totals};
use crate::schema::Table;

pub(super) fn database(reader: Reader<'_>) -> Result<Vec<Known>> {
    let Some(usage) = caches(reader).map(|caches| &caches.usage) else { return Ok(Vec::new()) };
    // A node also has sessions of its own.
    let sessions = facts(reader)?.map_or_else(|| usage.sessions(), |facts| facts.sessions.len());
    let totals = usage.totals();
    let Counts { read, fetched, inserted, updated, deleted, .. } = totals.of_database();
    Ok(vec![row! {
        datid: 1, datname: DATABASE, numbackends: sessions as i64, xact_commit: number(totals.commits),
        xact_rollback: number(totals.rollbacks), tup_returned: number(read), tup_fetched: number(fetched),
        tup_inserted: number(inserted), tup_updated: number(updated), tup_deleted: number(deleted),
        deadlocks: number(totals.deadlocks),
    }])
}

/// The binder adds the numbers of live and dead rows.
pub(super) fn tables(reader: Reader<'_>) -> Vec<Known> {
    let Some(totals) = caches(reader).map(|caches| caches.usage.totals()) else { return Vec::new() };
    let row = |table: &Table| {
        let own = totals.of((table.id, AccessPath::Table));
        let mut indexed: Option<Counts> = None;
        for key in keys(table) {
            *indexed.get_or_insert_default() += of_key(&key, &totals);
        }
        row! {
            names(table);
            seq_scan: number(own.scans), seq_tup_read: number(own.read),
            idx_scan: indexed.map(|sum| number(sum.scans)), idx_tup_fetch: indexed.map(|sum| number(sum.fetched)),
            n_tup_ins: number(own.inserted), n_tup_upd: number(own.updated), n_tup_del: number(own.deleted),
        }
    };
    reader.tables().map(row).collect()
}

pub(super) fn indexes(reader: Reader<'_>) -> Vec<Known> {
    let Some(totals) = caches(reader).map(|caches| caches.usage.totals()) else { return Vec::new() };
    let row = |key: Key<'_>| {
        let Counts { scans, read, fetched, .. } = of_key(&key, &totals);
        row! {
            names(key.table);
            indexrelid: key.oid, indexrelname: key.name, idx_scan: number(scans), idx_tup_read: number(read),
            idx_tup_fetch: number(fetched),
        }
    };
    reader.tables().flat_map(keys).map(row).collect()
}

fn names(table: &Table) -> Known {
    row! { relid: oid(table.id), schemaname: table.schema_name(), relname: table.bare_name() }
}

fn of_key(key: &Key<'_>, totals: &Totals) -> Counts {
    let path = if key.is_primary { Some(AccessPath::PrimaryKey) } else { key.stored_index().map(AccessPath::of) };
    path.map(|path| totals.of((key.table.id, path))).unwrap_or_default()
}
