//! `pg_locks` and `pg_blocking_pids`: the lock table of the whole cluster.

use std::collections::BTreeSet;

use super::tables::Known;
use super::{Listing, Reader, Result, oid};
use crate::locking::describe;
use crate::settings::monitor;
use crate::types::Value;
use engine_mvcc::locks::{Entry, Mode, Owner};
use engine_mvcc::space;

/// A statement waits for all its locks at once. Only those that are in use have a row.
pub(super) fn rows(reader: Reader<'_>) -> Result<Vec<Known>> {
    let shown = reader.listing.locks.iter().filter(|entry| entry.waited_ms.is_none() || !entry.blockers.is_empty());
    shown.filter(|entry| !is_second_half(entry)).map(|entry| row(reader, entry)).collect()
}

/// Whether a lock only completes one on a table or on the schema, as for the second group of writers.
fn is_second_half(Entry { lock, waited_ms, .. }: &Entry) -> bool {
    lock.key.first() == Some(&space::WRITERS) && lock.mode != Mode::RowExclusive && waited_ms.is_none()
}

fn row(reader: Reader<'_>, Entry { owner, lock, waited_ms, blockers }: &Entry) -> Result<Known> {
    let (table, numbers) = (describe::table_of(lock, reader.listing.tables()), describe::advisory_numbers(&lock.key));
    let kind = match lock.key.first() {
        _ if describe::relation_of(lock).is_some() => "relation",
        Some(&space::ADVISORY) => "advisory",
        _ if lock.end.is_some() => "range",
        _ if space::is_data(&lock.key) => "tuple",
        _ => "object",
    };
    let mut row = vec![("locktype", kind.into()), ("database", 1.into())];
    row.extend(table.map(|table| ("relation", oid(table.id).into())));
    // PostgreSQL shows one number as its two halves.
    let parts = match numbers.as_deref() {
        Some([one]) => Some([one >> 32, *one, 1]),
        Some([high, low]) => Some([*high, *low, 2]),
        _ => None,
    };
    let parts = parts.into_iter().flatten().map(|part| Value::Integer(part & 0xffff_ffff));
    row.extend(["classid", "objid", "objsubid"].into_iter().zip(parts));
    row.extend([
        ("pid", pid(owner.session)),
        ("mode", format!("{:?}Lock", lock.mode).into()),
        ("granted", waited_ms.is_none().into()),
        ("target", describe::target(lock, table, &reader.caller.catalog()?)?.into()),
        ("blocked_by", sessions(blockers.iter())),
    ]);
    row.extend(waited_ms.map(|ms| ("waited_ms", Value::Integer(ms as i64))));
    Ok(row)
}

/// The sessions that a session waits for.
pub fn blocking(listing: &Listing, session: &Value) -> Value {
    let own = listing.locks.iter().filter(|entry| pid(entry.owner.session) == *session);
    sessions(own.flat_map(|entry| &entry.blockers))
}

fn sessions<'o>(owners: impl Iterator<Item = &'o Owner>) -> Value {
    let sessions: BTreeSet<u64> = owners.map(|owner| owner.session).collect();
    Value::Array(sessions.into_iter().map(pid).collect())
}

fn pid(session: u64) -> Value {
    Value::Integer(monitor::pid(session).into())
}
