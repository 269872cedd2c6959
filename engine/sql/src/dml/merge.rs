//! MERGE. The plan has decided what happens to each row, and this module writes that.

use std::collections::BTreeSet;

use super::{Change, Result, Writing};
use crate::binder::{Merge, Merging};
use crate::error::{Error, SqlState};
use crate::schema::{Event, Row, RowKey};
use crate::types::Value;

/// Returns the number of rows that were inserted, updated or deleted.
pub(crate) fn merge(Merge { target, source, clauses, columns }: &Merge, writing: &mut Writing<'_>) -> Result<u64> {
    for (clause, event) in
        [(Merging::Insert, Event::Insert), (Merging::Update, Event::Update), (Merging::Delete, Event::Delete)]
    {
        if clauses.contains(&clause) {
            writing.begin(target, event, columns)?;
        }
    }
    let (width, mut seen) = (target.table.columns.len(), BTreeSet::new());
    let mut change_for = |mut row: Row| -> Result<Option<Change>> {
        let Value::Integer(clause) = row[width + 1] else { return Ok(None) };
        let new = match clauses[clause as usize] {
            Merging::Insert | Merging::Update => Some(row.split_off(width + 2)),
            Merging::Delete => None,
            Merging::Nothing => return Ok(None),
        };
        if row[width] == Value::Null {
            return Ok(Some(Change { key: RowKey::number(&[]), old: None, new }));
        }
        let key = RowKey::from_value(&row[width])?;
        if !seen.insert(key.clone()) {
            let error = Error::new(SqlState::CARDINALITY_VIOLATION, "MERGE cannot change the same row twice");
            return Err(error.with_hint("let at most one row of the source match each row of the table").into());
        }
        row.truncate(width);
        Ok(Some(Change { key, old: Some(row), new }))
    };
    writing.with_rows(&target.table, source, |writing, rows| {
        let changes = rows.filter_map(|row| row.and_then(&mut change_for).transpose());
        let admit = |writing: &mut Writing<'_>, change: Change| {
            let event = if change.new.is_some() { Event::Update } else { Event::Delete };
            change.old.iter().try_for_each(|old| writing.admit_old(target, event, old)).map(|()| change)
        };
        if writing.is_watched() {
            let write = |change: Result<Change>| admit(writing, change?).and_then(|one| writing.write(target, one));
            return changes.map(write).map(|written| Ok(u64::from(written?.is_some()))).sum();
        }
        let changes = changes.map(|change| admit(writing, change?)).collect::<Result<_>>()?;
        writing.write_all(target, changes)
    })
}
