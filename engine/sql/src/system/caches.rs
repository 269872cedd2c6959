//! The views of what a node remembers of its queries: `orrery_index_advice` and `orrery_result_cache`.

use super::activity::Reach;
use super::{Known, Reader, Result, array};
use crate::cache::QueryCaches;
use crate::cache::results::Usage;
use crate::cache::workload::{Advice, index_target};
use crate::schema::Privilege;

/// `None` without a session, and for a listing that serves only to find the types of a stored text.
pub(super) fn caches(reader: Reader<'_>) -> Option<&QueryCaches> {
    reader.caller.inputs().ok().filter(|_| !reader.roles.is_empty()).map(|inputs| &*inputs.caches)
}

/// A user gets advice from the statements that `pg_stat_statements` shows to it, for the tables that it may read.
pub(super) fn index_advice(reader: Reader<'_>) -> Result<Vec<Known>> {
    let Some(caches) = caches(reader) else { return Ok(Vec::new()) };
    let catalog = reader.caller.catalog()?;
    let (user, reach) = (catalog.user()?, Reach::of(&catalog)?);
    let mut rows = Vec::new();
    for advice in caches.workload.advice(catalog.txn(), |role| reach.may_watch(role))? {
        let Advice { table, columns, scans, cost_without, cost_with, .. } = &advice;
        if catalog.permits(&user, Privilege::Select, table.id)? {
            rows.push(row! {
                schemaname: table.schema_name(), tablename: table.bare_name(),
                columns: array(columns.iter().map(|&column| &*table.columns[column].name)),
                scans: *scans as i64, gain: advice.gain().round(), speedup: (cost_without / cost_with).round(),
                definition: format!("CREATE INDEX CONCURRENTLY ON {}", index_target(table, columns)),
            });
        }
    }
    Ok(rows)
}

pub(super) fn result_cache(reader: Reader<'_>) -> Vec<Known> {
    let Some(Usage { entries, bytes, hits }) = caches(reader).map(|caches| caches.results.usage()) else {
        return Vec::new();
    };
    vec![row! { entries: entries as i64, bytes: bytes as i64, hits: hits as i64 }]
}
