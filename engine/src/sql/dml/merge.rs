//! MERGE. The plan has decided what happens to each row, and this module writes that.

use std::collections::BTreeSet;

use super::super::binder::{Merge, Merging};
use super::super::error::{Error, SqlState};
use super::super::schema::{Event, RowKey};
use super::super::types::Value;
use super::{Change, Result, Writing};

/// Returns the number of rows that were inserted, updated or deleted.
pub(in super::super) fn merge(
    Merge { target, source, clauses, columns }: &Merge,
    writing: &mut Writing<'_>,
) -> Result<u64> {
    for (clause, event) in
        [(Merging::Insert, Event::Insert), (Merging::Update, Event::Update), (Merging::Delete, Event::Delete)]
    {
        if clauses.contains(&clause) {
            writing.begin(target, event, columns)?;
        }
    }
    let (width, mut seen, mut changes) = (target.table.columns.len(), BTreeSet::new(), Vec::new());
    for row in writing.collect(&target.table, source)?.rows() {
        let mut row = row?;
        let Value::Integer(clause) = row[width + 1] else { continue };
        let new = match clauses[clause as usize] {
            Merging::Insert | Merging::Update => Some(row.split_off(width + 2)),
            Merging::Delete => None,
            Merging::Nothing => continue,
        };
        if row[width] == Value::Null {
            changes.push(Change { key: RowKey::number(&[]), old: None, new });
            continue;
        }
        let key = RowKey::from_value(&row[width])?;
        if !seen.insert(key.clone()) {
            let error = Error::new(SqlState::CARDINALITY_VIOLATION, "MERGE cannot change the same row twice");
            return Err(error.with_hint("let at most one row of the source match each row of the table").into());
        }
        row.truncate(width);
        changes.push(Change { key, old: Some(row), new });
    }
    writing.write_all(target, changes)
}
