//! INSERT, UPDATE, DELETE and MERGE.
//!
//! A statement never sees its own writes: it first reads all rows it affects, unless a volatile function watches it
//! ([`writing`]). Expressions that run later (RETURNING,
//! and ON CONFLICT DO UPDATE) read the state at the statement's start ([`Past`]). UPDATE removes all old keys and index
//! entries before it adds new ones, so it may permute the values of a unique key, which PostgreSQL rejects. Foreign
//! keys are checked last ([`foreign`]). Reads that a constraint depends on are validated at commit under every
//! isolation level.

mod actions;
mod command;
pub(crate) mod deferred;
mod foreign;
pub(crate) mod hidden;
mod load;
mod merge;
mod policy;
mod trigger;
mod usage;
mod write;
mod writing;

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::algebra::{Expr, Node};
use crate::binder::{Assignments, Delete, Insert, OnConflict, Returning, Target, Update};
use crate::error::{Error, Failure, SqlState};
use crate::executor::{self, Memos, size_of_row};
use crate::functions::Function;
use crate::locking::{await_removal, claim_row};
use crate::memory::Reservation;
use crate::schema::keys::RowKey;
use crate::schema::{Event, Row, Table};
use crate::settings::allowance::check_cancelled;
use crate::types::Value;
use engine_mvcc::{Past, Read, Transaction};

pub(crate) use foreign::{constraint_key, has_key, refers, violation};
pub(crate) use load::load;
pub(crate) use merge::{begin_merge, merge};
pub(crate) use write::{check_row, duplicate, put_row, rows_of};
pub(crate) use writing::Writing;

use foreign::References;
use write::{Change, add_new, apply, remove_old};
use writing::update_mode;

type Result<T> = std::result::Result<T, Failure>;

/// The rows that a statement has met. A join can return a row several times, and only the first counts. Without one, the
/// keys need no memory. Nor do they in an interleaved statement, which asks its [`command`].
enum Seen {
    Distinct,
    Keys(BTreeSet<RowKey>, Reservation),
    /// The statement runs again after a wait. As in PostgreSQL, only the rows count that it had chosen before.
    Chosen(Arc<Table>, Arc<BTreeSet<Vec<u8>>>),
}

impl Seen {
    fn of(source: &Node, writing: &Writing<'_>) -> Self {
        let (mut node, mut has_query) = (source, false);
        loop {
            if matches!(node, Node::Scan(_) | Node::Filter { .. }) {
                node.for_each_expr(&mut |expr| {
                    expr.walk(0, &mut |_, expr| {
                        has_query |= matches!(expr, Expr::Subquery(_) | Expr::Call(Function::Routine(_), _));
                    });
                });
            }
            node = match node {
                Node::Project { input, .. } | Node::Filter { input, .. } => input,
                Node::Scan(scan) => {
                    // A subquery reads the new snapshot, so its condition may now choose only other rows.
                    // So may a condition on the variables of a routine.
                    let chosen = writing
                        .txn
                        .claims()
                        .filter(|_| !has_query && !writing.is_nested)
                        .and_then(|claims| claims.attempt.known.chosen.clone());
                    return chosen.map_or(Self::Distinct, |rows| Self::Chosen(Arc::clone(&scan.table), rows));
                }
                _ if writing.is_interleaved() => return Self::Distinct,
                _ => return Self::keys(writing),
            };
        }
    }

    fn keys(writing: &Writing<'_>) -> Self {
        Self::Keys(BTreeSet::new(), writing.environment.reservation())
    }

    fn is_new(&mut self, key: &RowKey) -> Result<bool> {
        /// The memory of a key in the set besides its bytes, roughly.
        const ENTRY: usize = 56;
        Ok(match self {
            Self::Distinct => true,
            Self::Keys(keys, memory) => {
                let is_new = keys.insert(key.clone());
                memory.add(if is_new { ENTRY + key.as_bytes().len() } else { 0 })?;
                is_new
            }
            Self::Chosen(table, rows) => rows.contains(&table.row_key(key)),
        })
    }
}

/// The result of a writing statement.
pub(crate) struct Written {
    pub count: u64,
    pub rows: Vec<Row>,
}

/// RETURNING is evaluated for this many written rows at once. Its results are often smaller than these.
const RETURNED_AT_ONCE: usize = 1024;

/// The rows for RETURNING.
struct Returned<'r> {
    exprs: Option<&'r [Expr]>,
    /// The state that its subqueries read.
    start: Option<Past>,
    /// Written rows that it has not seen yet.
    written: Vec<Row>,
    results: Vec<Row>,
    /// That of `results`.
    memory: Reservation,
    /// Whether it has a volatile function, which must see each row before the next one is written.
    is_eager: bool,
    memos: Memos,
}

impl<'r> Returned<'r> {
    /// The statement must not have written a row yet.
    fn new(returning: Option<&'r Returning>, writing: &Writing<'_>) -> Self {
        let exprs = returning.map(|returning| &returning.exprs[..]);
        let is_eager = writing.is_watched() && exprs.is_some_and(|exprs| exprs.iter().any(Expr::has_effects));
        Self {
            exprs,
            start: writing.start_of(returning),
            written: Vec::new(),
            results: Vec::new(),
            memory: writing.environment.reservation(),
            is_eager,
            memos: Memos::default(),
        }
    }

    fn add(&mut self, row: impl FnOnce() -> Row, writing: &Writing<'_>) -> Result<()> {
        self.written.extend(self.exprs.map(|_| row()));
        self.catch_up(writing)
    }

    /// Evaluates the written rows if they cannot wait, or are many.
    fn catch_up(&mut self, writing: &Writing<'_>) -> Result<()> {
        if self.is_eager || self.written.len() >= RETURNED_AT_ONCE { self.evaluate(writing) } else { Ok(()) }
    }

    fn evaluate(&mut self, writing: &Writing<'_>) -> Result<()> {
        let Some(exprs) = self.exprs else { return Ok(()) };
        writing.evaluate(self.start.as_mut(), |context| {
            self.memos.lend(context, || {
                for row in self.written.drain(..) {
                    let result = exprs.iter().map(|expr| executor::evaluate(expr, &row, context));
                    let result: Row = result.collect::<Result<_>>()?;
                    self.memory.add(size_of_row(&result))?;
                    self.results.push(result);
                }
                Ok(())
            })
        })
    }

    fn finish(mut self, count: usize, writing: &Writing<'_>) -> Result<Written> {
        self.evaluate(writing)?;
        Ok(Written { count: count as u64, rows: self.results })
    }
}

/// Fires the BEFORE STATEMENT triggers, unless that has happened.
pub(crate) fn begin_insert(Insert { target, conflict, .. }: &Insert, writing: &mut Writing<'_>) -> Result<()> {
    let update = conflict.as_ref().and_then(|conflict| conflict.update.as_ref());
    writing.begin(target, Event::Insert, &[])?;
    if let Some((set, _)) = update.filter(|_| writing.is_interleaved()) {
        writing.begin(target, Event::Update, &set.columns())?;
    }
    Ok(())
}

/// Like [`begin_insert`].
pub(crate) fn begin_update(update: &Update, writing: &mut Writing<'_>) -> Result<()> {
    writing.begin(&update.target, Event::Update, &update.columns)
}

/// Like [`begin_insert`].
pub(crate) fn begin_delete(delete: &Delete, writing: &mut Writing<'_>) -> Result<()> {
    writing.begin(&delete.target, Event::Delete, &[])
}

pub(crate) fn insert(insert: &Insert, writing: &mut Writing<'_>) -> Result<Written> {
    let Insert { target, source, .. } = insert;
    begin_insert(insert, writing)?;
    match writing.plain_row(&target.table, source) {
        Some(row) => insert_rows(insert, std::iter::once(Ok(row)), writing),
        None => writing.with_rows(&target.table, source, |writing, rows| insert_rows(insert, rows, writing)),
    }
}

fn insert_rows(insert: &Insert, rows: impl Iterator<Item = Result<Row>>, writing: &mut Writing<'_>) -> Result<Written> {
    let Insert { target, conflict, returning, .. } = insert;
    let update = conflict.as_ref().and_then(|conflict| conflict.update.as_ref());
    // Nothing is written yet: this is the state that later expressions see.
    let mut returned = Returned::new(returning.as_ref(), writing);
    let mut start_of_update = writing.start(update.into_iter().flat_map(|(set, filter)| set.exprs().chain(filter)));
    let mut memos = Memos::default();
    let (mut count, mut mode) = (0, None);
    let updated = target.keeping(update.map_or(&[], |(set, _)| &set.kept));
    let target = &*target.keeping(&insert.kept);
    for row in rows {
        let mut rows = [None, Some(row?)];
        let goes_on = target.triggers.is_none() || writing.before_row(target, &mut rows)?;
        let (true, [_, Some(row)]) = (goes_on, rows) else { continue };
        let row = writing.check_row(target, Event::Insert, row)?;
        if let Some(conflict) = conflict
            && let Some((key, old)) = conflicting(&target.table, conflict, &row, writing.txn)?
        {
            let Some((set, filter)) = &conflict.update else { continue };
            let row_key = target.table.row_key(&key);
            // The result would depend on the order of the input, or of the parts of a WITH.
            if writing.command.is_written(writing.txn, &row_key)? {
                let message = "ON CONFLICT DO UPDATE cannot update the same row twice";
                return Err(Error::new(SqlState::CARDINALITY_VIOLATION, message).into());
            }
            // The row is locked even if WHERE leaves it as it is.
            claim_row(writing.txn, &row_key, *mode.get_or_insert_with(|| update_mode(&target.table, &set.columns())));
            // PostgreSQL evaluates WHERE first, which shows it a row that the user may not see.
            writing.admit_old(target, Event::Update, &old)?;
            let new = writing.evaluate(start_of_update.as_mut(), |context| {
                memos.lend(context, || updated_on_conflict(set, filter.as_ref(), &old, &row, context))
            })?;
            // One row at a time, because the next one may conflict with this one.
            if new.is_some()
                && let Some(Change { new: Some(new), .. }) =
                    writing.write_present(&updated, Change { key, old: Some(old), new })?
            {
                count += 1;
                returned.add(|| new, writing)?;
            }
            continue;
        }
        match conflict {
            Some(_) => put_row(&target.table, &row, writing.txn, writing.viewer)?,
            None => writing.put_plain(&target.table, &row)?,
        };
        writing.references.inserted(&target.table, &row)?;
        writing.counter.of(&target.table).inserted += 1;
        if target.triggers.is_some() {
            writing.after_row(&target.table, &[None, Some(row.clone())])?;
        }
        count += 1;
        returned.add(|| row, writing)?;
    }
    returned.finish(count, writing)
}

/// The row that DO UPDATE makes of an existing one; `None` if its condition does not hold.
fn updated_on_conflict(
    set: &Assignments,
    filter: Option<&Expr>,
    old: &Row,
    excluded: &Row,
    context: &executor::Context<'_>,
) -> Result<Option<Row>> {
    let mut input: Row = old.iter().chain(excluded).cloned().collect();
    if let Some(filter) = filter
        && executor::truth(filter, &input, context)? != Some(true)
    {
        return Ok(None);
    }
    for query in &set.queries {
        input.push(executor::evaluate(query, &input, context)?);
    }
    let mut new = old.clone();
    for (column, value) in &set.values {
        new[*column] = executor::evaluate(value, &input, context)?;
    }
    Ok(Some(new))
}

/// The existing row that a new one conflicts with, under the keys that ON CONFLICT names (or any, if it names none).
fn conflicting(
    table: &Table,
    conflict: &OnConflict,
    row: &Row,
    txn: &dyn Transaction,
) -> Result<Option<(RowKey, Row)>> {
    // Each write looks for a cancellation, but none may follow.
    check_cancelled(txn.cancelled())?;
    let meant = |key: Option<usize>| conflict.keys.is_empty() || conflict.keys.contains(&key);
    // DO NOTHING keeps no lock on a row that exists, so that FOR UPDATE can follow without a deadlock.
    let is_left_alone = |key: &[u8]| -> Result<bool> {
        let may_be = conflict.update.is_none() && txn.claims().is_some();
        Ok(may_be && txn.read(key, Read::Data)?.is_some() && await_removal(txn, key))
    };
    let mut found = None;
    if !table.primary_key.is_empty() && meant(None) {
        let key = RowKey::of(table, row);
        let row_key = table.row_key(&key);
        if is_left_alone(&row_key)? || txn.exists(&row_key)? {
            found = Some(key);
        }
    }
    for (position, index) in table.indexes.iter().enumerate().filter(|(_, index)| index.unique) {
        if found.is_some() || !meant(Some(position)) {
            continue;
        }
        // With a NULL among its values, a unique index allows duplicates.
        if write::is_alone(index, row) {
            let (entry, _) = table.index_entry(index, row, &RowKey::number(&[]));
            let value = txn.get(&entry, if is_left_alone(&entry)? { Read::Data } else { Read::Constraint })?;
            found = value.map(|value| table.index_row_key(index, &entry, &value)).transpose()?;
        }
    }
    let Some(key) = found else { return Ok(None) };
    // DO NOTHING does not depend on the values of the row, so it need not lock them.
    let read = if conflict.update.is_none() && txn.claims().is_some() { Read::Data } else { Read::Constraint };
    let bytes = txn.get(&table.row_key(&key), read)?.ok_or_else(|| {
        Error::new(SqlState::INTERNAL_ERROR, format!("an index entry of table {:?} has no row", table.qualified_name()))
    })?;
    Ok(Some((key, table.decode_row(&bytes)?)))
}

/// UPDATE. Each source row has the table's columns, the row's key, the new values, and then what RETURNING reads
/// besides.
pub(crate) fn update(update: &Update, writing: &mut Writing<'_>) -> Result<Written> {
    let Update { target, source, columns, returning } = update;
    begin_update(update, writing)?;
    if writing.is_interleaved() {
        return row_by_row(target, source, Some(columns), returning.as_ref(), writing);
    }
    let (parts, _ahead) = writing.collect(&target.table, source)?;
    let mut returned = Returned::new(returning.as_ref(), writing);
    // All old keys go before the first new one comes, so several parts need two passes.
    let first_pass = parts.again();
    let has_two_passes = first_pass.is_some();
    if let Some(first_pass) = first_pass {
        let (mut seen, unchecked) = (Seen::of(source, writing), target.without_effects());
        for rows in first_pass {
            let changes = updates(update, &unchecked, rows?, &mut seen, &mut Vec::new(), writing)?;
            remove_old(&target.table, &changes, writing.txn)?;
        }
    }
    let mut seen = Seen::of(source, writing);
    let mut count = 0;
    for rows in parts {
        let changes = updates(update, target, rows?, &mut seen, &mut returned.written, writing)?;
        count += changes.len();
        if !has_two_passes {
            remove_old(&target.table, &changes, writing.txn)?;
        }
        add_new(&target.table, changes, writing.txn, &mut writing.references, writing.viewer)?;
        returned.catch_up(writing)?;
    }
    writing.counter.of(&target.table).updated += count as u64;
    returned.finish(count, writing)
}

/// The changes for some source rows of an UPDATE. Appends to `written` what RETURNING reads.
fn updates(
    update: &Update,
    target: &Target,
    rows: Vec<Row>,
    seen: &mut Seen,
    written: &mut Vec<Row>,
    writing: &mut Writing<'_>,
) -> Result<Vec<Change>> {
    let Update { columns, returning, .. } = update;
    let width = target.table.columns.len();
    let mut changes = Vec::with_capacity(rows.len());
    for mut row in rows {
        let key = RowKey::from_value(&row[width])?;
        if !seen.is_new(&key)? {
            continue;
        }
        let mut new: Row = Value::nulls(width).collect();
        new.iter_mut().zip(&row).for_each(|(new, old)| new.set(old));
        let mut rest = row[width + 1..].iter();
        for (&column, value) in columns.iter().zip(&mut rest) {
            new[column].set(value);
        }
        let new = writing.check_row(target, Event::Update, new)?;
        if returning.is_some() {
            written.push(new.iter().chain(rest).cloned().collect());
        }
        row.truncate(width);
        writing.complete(target, Some(&mut row))?;
        changes.push(Change { key, old: Some(row), new: Some(new) });
    }
    Ok(changes)
}

/// DELETE. Each source row has the table's columns, the row's key, and then what RETURNING reads besides.
pub(crate) fn delete(delete: &Delete, writing: &mut Writing<'_>) -> Result<Written> {
    let Delete { target, source, returning } = delete;
    begin_delete(delete, writing)?;
    if writing.is_interleaved() {
        return row_by_row(target, source, None, returning.as_ref(), writing);
    }
    let width = target.table.columns.len();
    let (parts, _ahead) = writing.collect(&target.table, source)?;
    let mut returned = Returned::new(returning.as_ref(), writing);
    let mut count = 0;
    let mut seen = Seen::of(source, writing);
    for rows in parts {
        let mut changes = Vec::new();
        for mut row in rows? {
            let key = RowKey::from_value(&row[width])?;
            if !seen.is_new(&key)? {
                continue;
            }
            if returning.is_some() {
                returned.written.push(row[..width].iter().chain(&row[width + 1..]).cloned().collect());
            }
            row.truncate(width);
            writing.complete(target, Some(&mut row))?;
            changes.push(Change { key, old: Some(row), new: None });
        }
        count += changes.len();
        apply(&target.table, changes, writing.txn, &mut writing.references, writing.viewer)?;
        returned.catch_up(writing)?;
    }
    writing.counter.of(&target.table).deleted += count as u64;
    returned.finish(count, writing)
}

/// An interleaved UPDATE of `columns`, or a DELETE.
fn row_by_row(
    target: &Target,
    source: &Node,
    columns: Option<&[usize]>,
    returning: Option<&Returning>,
    writing: &mut Writing<'_>,
) -> Result<Written> {
    let (width, mut seen) = (target.table.columns.len(), Seen::of(source, writing));
    let (mut count, mut returned) = (0, Returned::new(returning, writing));
    writing.with_rows(&target.table, source, |writing, rows| {
        for old in rows {
            let mut old = old?;
            let (key, mut rest) = (RowKey::from_value(&old[width])?, old.split_off(width + 1).into_iter());
            old.truncate(width);
            let new = columns.map(|columns| {
                let mut new = old.clone();
                columns.iter().zip(&mut rest).for_each(|(&column, value)| new[column] = value);
                new
            });
            if seen.is_new(&key)?
                && let Some(Change { old, new, .. }) = writing.write(target, Change { key, old: Some(old), new })?
            {
                count += 1;
                returned.add(|| new.or(old).into_iter().flatten().chain(rest).collect(), writing)?;
            }
        }
        returned.finish(count, writing)
    })
}
