//! MERGE. The plan has decided what happens to each row, and this module writes that.

use std::borrow::Cow;

use super::command::Author;
use super::write::{add_new, remove_old};
use super::{Change, Result, Seen, Writing};
use crate::binder::{Merge, Merging, Target};
use crate::error::{Error, Failure, SqlState};
use crate::executor::Spool;
use crate::schema::{Event, Row, RowKey};
use crate::types::Value;

/// Fires the BEFORE STATEMENT triggers, unless that has happened.
pub(crate) fn begin_merge(Merge { target, clauses, columns, .. }: &Merge, writing: &mut Writing<'_>) -> Result<()> {
    for (clause, event) in
        [(Merging::Insert, Event::Insert), (Merging::Update, Event::Update), (Merging::Delete, Event::Delete)]
    {
        if clauses.contains(&clause) {
            writing.begin(target, event, columns)?;
        }
    }
    Ok(())
}

/// Returns the number of rows that were inserted, updated or deleted.
pub(crate) fn merge(merge: &Merge, writing: &mut Writing<'_>) -> Result<u64> {
    begin_merge(merge, writing)?;
    let Merge { target: Target { table, .. }, source, .. } = merge;
    let actions = Actions { merge, targets: merge.kept.iter().map(|kept| merge.target.keeping(kept)).collect() };
    if writing.is_interleaved() {
        return writing.with_rows(table, source, |writing, rows| rows.map(|row| actions.write(row?, writing)).sum());
    }
    // All old keys go before the first new one comes, so rows in a file need several passes.
    let ((parts, _ahead), mut seen) = (writing.collect(table, source)?, Seen::keys(writing));
    let is_in_file = parts.again().is_some();
    for row in parts.again().into_iter().flat_map(Spool::rows) {
        writing.checkpoint()?;
        actions.meet(&row?, &mut seen)?;
    }
    if let Some(first_pass) = parts.again() {
        let targets = actions.targets.iter().map(|target| Cow::Owned(target.without_effects())).collect();
        let unchecked = Actions { merge, targets };
        for rows in first_pass {
            remove_old(table, &unchecked.checked(rows?, writing)?, writing.txn)?;
        }
    }
    let mut count = 0;
    for rows in parts {
        let rows = rows?;
        if !is_in_file {
            rows.iter().try_for_each(|row| actions.meet(row, &mut seen))?;
        }
        let changes = actions.checked(rows, writing)?;
        count += changes.len() as u64;
        writing.counter.add(table, &changes);
        if !is_in_file {
            remove_old(table, &changes, writing.txn)?;
        }
        add_new(table, changes, writing.txn, &mut writing.references, writing.viewer)?;
    }
    Ok(count)
}

/// What the rows of the source ask for.
struct Actions<'m> {
    merge: &'m Merge,
    /// For each clause, the table with the checks that apply.
    targets: Vec<Cow<'m, Target>>,
}

impl Actions<'_> {
    fn width(&self) -> usize {
        self.merge.target.table.columns.len()
    }

    /// The position of a row's clause. `None` if the row changes nothing.
    fn clause(&self, row: &Row) -> Option<usize> {
        let Value::Integer(clause) = row[self.width() + 1] else { return None };
        Some(clause as usize).filter(|&clause| self.merge.clauses[clause] != Merging::Nothing)
    }

    /// Fails if an earlier row of the source has changed the same row.
    fn meet(&self, row: &Row, seen: &mut Seen) -> Result<()> {
        let key = &row[self.width()];
        let is_first = self.clause(row).is_none() || *key == Value::Null || seen.is_new(&RowKey::from_value(key)?)?;
        if is_first { Ok(()) } else { Err(twice()) }
    }

    /// The change that a row asks for, if the policies admit its old row.
    fn change(&self, mut row: Row, writing: &mut Writing<'_>) -> Result<Option<(&Target, Change)>> {
        let Some(clause) = self.clause(&row) else { return Ok(None) };
        let (target, width) = (&*self.targets[clause], self.width());
        let new = (self.merge.clauses[clause] != Merging::Delete).then(|| row.split_off(width + 2));
        if row[width] == Value::Null {
            return Ok(Some((target, Change { key: RowKey::number(&[]), old: None, new })));
        }
        let key = RowKey::from_value(&row[width])?;
        row.truncate(width);
        writing.admit_old(target, if new.is_some() { Event::Update } else { Event::Delete }, &row)?;
        Ok(Some((target, Change { key, old: Some(row), new })))
    }

    fn checked(&self, rows: Vec<Row>, writing: &mut Writing<'_>) -> Result<Vec<Change>> {
        let mut changes = Vec::with_capacity(rows.len());
        for row in rows {
            if let Some((target, mut change)) = self.change(row, writing)? {
                writing.check_change(target, &mut change)?;
                changes.push(change);
            }
        }
        Ok(changes)
    }

    /// For an interleaved statement. Returns how many rows it has changed.
    fn write(&self, row: Row, writing: &mut Writing<'_>) -> Result<u64> {
        let Some((target, change)) = self.change(row, writing)? else { return Ok(0) };
        if writing.author(&target.table, &change.key, change.old.as_ref())? == Some(Author::Own) {
            return Err(twice());
        }
        Ok(writing.write(target, change)?.is_some().into())
    }
}

fn twice() -> Failure {
    let error = Error::new(SqlState::CARDINALITY_VIOLATION, "MERGE cannot change the same row twice");
    error.with_hint("let at most one row of the source match each row of the table").into()
}
