//! Locks in words, for errors and for `pg_locks`. A row is named by its key only for a user who may read its table.

use crate::catalog::{Catalog, Relation};
use crate::error::{Error, Failure, SqlState};
use crate::names::QualifiedName;
use crate::names::SessionId;
use crate::schema::{Table, keys};
use crate::settings::Variables;
use engine_mvcc::locks::Lock;
use engine_mvcc::space::{ADVISORY, OBJECT, WRITERS};
use engine_mvcc::{Isolation, Store, Txn, View};
use engine_storage::Storage;

/// The stored name of the table, if a lock is on a whole one.
pub(crate) fn relation_of(lock: &Lock) -> Option<&[u8]> {
    match &*lock.key {
        [OBJECT, name @ ..] | [WRITERS, _, name @ ..] if lock.end.is_none() => Some(name),
        _ => None,
    }
}

/// The table that a lock is about.
pub(crate) fn table_of<'t>(lock: &Lock, mut tables: impl Iterator<Item = &'t Table>) -> Option<&'t Table> {
    use std::ops::RangeBounds as _;
    match relation_of(lock) {
        Some(name) => tables.find(|table| table.name.as_bytes() == name),
        None => tables.find(|table| table.whole_range().contains(&lock.key.to_vec())),
    }
}

/// What a lock is on. `table` is from [`table_of`].
pub(crate) fn target(lock: &Lock, table: Option<&Table>, catalog: &Catalog<'_>) -> Result<String, Failure> {
    if let Some(numbers) = advisory_numbers(&lock.key) {
        return Ok(format!("advisory lock {}", list(&numbers)));
    }
    Ok(match (relation_of(lock), table) {
        (Some(name), _) => format!("table {:?}", QualifiedName::decode(&String::from_utf8_lossy(name))),
        (None, Some(table)) if lock.end.is_some() => format!("a range of table {:?}", table.qualified_name()),
        (None, Some(table)) => row(table, &lock.key, catalog)?,
        (None, None) => "the schema".to_owned(),
    })
}

/// A row or an index entry, by its storage key.
pub(super) fn row(table: &Table, key: &[u8], catalog: &Catalog<'_>) -> Result<String, Failure> {
    let index = table.indexes.iter().find(|index| key.starts_with(&table.prefix(Some(index))));
    let mut rest = key.strip_prefix(&table.prefix(index)[..]).unwrap_or_default();
    let columns = table.key_columns(index);
    let values: Vec<_> = columns.iter().map_while(|column| keys::decode(&mut rest, column.descending).ok()).collect();
    Ok(match index {
        _ if !catalog.shows_values_of(table)? => format!("a row of table {:?}", table.qualified_name()),
        Some(index) => format!("entry ({}) of index {:?}", list(&values), index.name),
        None if values.is_empty() => format!("a row of table {:?}", table.qualified_name()),
        None => format!("row ({}) of table {:?}", list(&values), table.qualified_name()),
    })
}

fn list(values: &[impl ToString]) -> String {
    values.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ")
}

/// What each of some locks is on, by the catalog in a store, as the superuser sees it.
pub fn targets<S: Storage>(locks: &[Lock], store: &Store<S>) -> Result<Vec<String>, Failure> {
    targets_for(None, locks, store)
}

fn targets_for<S: Storage>(
    variables: Option<&Variables>,
    locks: &[Lock],
    store: &Store<S>,
) -> Result<Vec<String>, Failure> {
    let mut txn = Txn::new(store.applied(), Isolation::Snapshot, true);
    let view = View::new(store, &mut txn);
    let relations = Catalog::new(&view).relations()?;
    let catalog = Catalog::of_session(&view, variables);
    locks
        .iter()
        .map(|lock| target(lock, table_of(lock, relations.values().filter_map(Relation::table)), &catalog))
        .collect()
}

/// The error for the victim of a deadlock.
pub(super) fn deadlock<S: Storage>(
    cycle: &[(u64, Lock)],
    store: &Store<S>,
    variables: &Variables,
) -> Result<Error, Failure> {
    let (sessions, locks): (Vec<u32>, Vec<Lock>) =
        cycle.iter().map(|(session, lock)| (SessionId(*session).process(), lock.clone())).unzip();
    let waits = sessions.iter().zip(targets_for(Some(variables), &locks, store)?).zip(sessions.iter().cycle().skip(1));
    let waits = waits.map(|((session, target), holder)| {
        format!("session {session} waits for {target}, blocked by session {holder}")
    });
    let message = format!("deadlock detected: {}", waits.collect::<Vec<_>>().join("; "));
    Ok(Error::new(SqlState::DEADLOCK_DETECTED, message)
        .with_hint("begin again, and take locks in the same order everywhere"))
}

/// The numbers in the key of an advisory lock.
pub(crate) fn advisory_numbers(key: &[u8]) -> Option<Vec<i64>> {
    Some(key.strip_prefix(&[ADVISORY])?.as_chunks().0.iter().map(|bytes| i64::from_be_bytes(*bytes)).collect())
}
