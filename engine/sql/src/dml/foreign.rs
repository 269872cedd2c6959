//! Foreign keys, checked at the end of each statement.
//!
//! References from written rows must exist by then. Rows that are deleted, or lose a referenced key, affect the rows
//! that refer to them: an error, or further changes, which may cascade ([`actions`]). All that waits for the end is in
//! [`Backlog`]s, so a statement of any size needs little memory for it.

use std::collections::BTreeMap;
use std::ops::{Bound, ControlFlow};
use std::sync::Arc;

use super::deferred::{self, Violations};
use super::write::{key_detail, shown_values};
use super::{Writing, actions};
use crate::algebra::{Access, Binary, Expr, KeyRange, Node, Scan};
use crate::cache::usage::Ledger;
use crate::catalog::Catalog;
use crate::error::{Error, Failure, Field, SqlState};
use crate::executor::{self, Backlog, Room};
use crate::locking::{claim_referenced, claim_row, unclaimed};
use crate::names::QualifiedName;
use crate::schema::keys::{RowKey, encode_into};
use crate::schema::{ForeignKey, Index, Row, Table};
use crate::types::Value;
use engine_mvcc::locks::Mode;
use engine_mvcc::{Read, Transaction};

type Result<T> = std::result::Result<T, Failure>;

/// The most rounds of cascading updates, which can go in a circle. Each round of deletes leaves fewer rows, so those end by themselves.
const MAX_ROUNDS: usize = 1000;

/// The changes of a statement that foreign keys have to react to.
pub(super) struct References<'a> {
    pub room: Room<'a>,
    gone: Vec<Gone<'a>>,
    checks: Vec<Check<'a>>,
}

/// The deleted and changed rows of one table that others may refer to.
pub(super) struct Gone<'a> {
    pub table: Arc<Table>,
    /// The old row, followed by the new one if there is one. Only the columns of keys have their values.
    rows: Backlog<'a>,
    has_updates: bool,
}

impl Gone<'_> {
    /// Whether one row may have got the key that another has lost.
    pub fn may_exchange_keys(&self) -> bool {
        self.has_updates && self.rows.len() > 1
    }

    /// Passes each old row and its new one to `take`.
    pub fn each(&self, mut take: impl FnMut(&[Value], Option<&[Value]>) -> Result<()>) -> Result<()> {
        self.rows.each(|both| {
            let (old, new) = both.split_at(self.table.columns.len());
            take(old, Some(new).filter(|new| !new.is_empty()))
        })
    }
}

/// The values for which one constraint has to hold in the end.
struct Check<'a> {
    table: Arc<Table>,
    rule: Rule,
    values: Backlog<'a>,
}

/// A number is the position of an index or a foreign key in its table.
enum Rule {
    /// They are new in a deferrable UNIQUE constraint.
    Unique(usize),
    /// They have disappeared from `parent`, and no reference to them may be left. RESTRICT is strict, and NO ACTION is not.
    Refused { parent: Arc<Table>, key: usize, is_strict: bool },
    /// They are new references, which must exist.
    Wanted(usize),
}

impl Rule {
    /// Equal for equal rules of a table. The first number is the order of the checks.
    fn identity(&self) -> (u8, usize, bool) {
        match *self {
            Self::Unique(index) => (0, index, false),
            Self::Refused { key, is_strict, .. } => (1, key, is_strict),
            Self::Wanted(key) => (2, key, false),
        }
    }
}

impl<'a> References<'a> {
    pub fn new(room: Room<'a>) -> Self {
        Self { room, gone: Vec::new(), checks: Vec::new() }
    }

    pub fn is_empty(&self) -> bool {
        self.gone.is_empty() && self.checks.is_empty()
    }

    pub fn inserted(&mut self, table: &Arc<Table>, row: &Row) -> Result<()> {
        if !table.indexes.is_empty() {
            self.want_unique(table, None, row)?;
        }
        (0..table.foreign_keys.len()).try_for_each(|key| self.want(table, key, row))
    }

    pub fn changed(&mut self, table: &Arc<Table>, old: &Row, new: &Row) -> Result<()> {
        self.want_unique(table, Some(old), new)?;
        for (position, key) in table.foreign_keys.iter().enumerate() {
            if key.columns.iter().any(|&column| old[column] != new[column]) {
                self.want(table, position, new)?;
            }
        }
        Ok(())
    }

    /// A row was deleted, or changed to `new`.
    pub fn removed(&mut self, table: &Arc<Table>, old: Row, new: Option<Row>) -> Result<()> {
        // Only keys can be referred to. An update of other columns needs no memory for its rows.
        let unique = table.indexes.iter().filter(|index| index.unique).flat_map(|index| &index.columns);
        let of_keys = unique.map(|by| &by.column).chain(&table.primary_key);
        let keeps_keys = |new: &Row| of_keys.clone().all(|&column| old[column] == new[column]);
        if table.referenced_by.is_empty() || new.as_ref().is_some_and(keeps_keys) {
            return Ok(());
        }
        let at = self.gone.iter().position(|gone| gone.table.id == table.id).unwrap_or_else(|| {
            self.gone.push(Gone { table: Arc::clone(table), rows: Backlog::new(self.room), has_updates: false });
            self.gone.len() - 1
        });
        self.gone[at].has_updates |= new.is_some();
        let values = old.into_iter().enumerate().chain(new.into_iter().flat_map(|new| new.into_iter().enumerate()));
        let is_of_key = |column: usize| of_keys.clone().any(|&of_key| of_key == column);
        self.gone[at].rows.push(values.map(|(column, value)| is_of_key(column).then_some(value).into()).collect())
    }

    fn want_unique(&mut self, table: &Arc<Table>, old: Option<&Row>, new: &Row) -> Result<()> {
        for (position, index) in table.indexes.iter().enumerate().filter(|(_, index)| index.constraint && !index.unique)
        {
            let values = |row: &Row| index.columns.iter().map(|by| row[by.column].clone()).collect::<Vec<_>>();
            if old.map(values) != Some(values(new)) {
                self.add(table, Rule::Unique(position), values(new))?;
            }
        }
        Ok(())
    }

    /// Requires that the row's reference in the foreign key at a position exists in the end.
    pub fn want(&mut self, table: &Arc<Table>, position: usize, row: &Row) -> Result<()> {
        let key = &table.foreign_keys[position];
        let values: Vec<Value> = key.columns.iter().map(|&column| row[column].clone()).collect();
        if refers(table, key, &values) { self.add(table, Rule::Wanted(position), values) } else { Ok(()) }
    }

    /// Requires that no row of `child` has these values in the foreign key at a position in the end.
    pub fn refuse(
        &mut self,
        parent: &Arc<Table>,
        child: &Arc<Table>,
        key: usize,
        is_strict: bool,
        values: Row,
    ) -> Result<()> {
        self.add(child, Rule::Refused { parent: Arc::clone(parent), key, is_strict }, values)
    }

    fn add(&mut self, table: &Arc<Table>, rule: Rule, values: Row) -> Result<()> {
        let is_same = |check: &Check<'_>| check.table.id == table.id && check.rule.identity() == rule.identity();
        let at = self.checks.iter().position(is_same).unwrap_or_else(|| {
            self.checks.push(Check { table: Arc::clone(table), rule, values: Backlog::new(self.room) });
            self.checks.len() - 1
        });
        let all = &mut self.checks[at].values;
        if all.last() == Some(&values) { Ok(()) } else { all.push(values) }
    }

    /// Applies cascading changes until there are none, then checks all references.
    pub fn settle(writing: &mut Writing<'_>) -> Result<()> {
        let mut rounds = 0;
        while !writing.references.gone.is_empty() {
            let gone = writing.references.gone.remove(0);
            rounds += usize::from(gone.has_updates);
            if rounds > MAX_ROUNDS {
                let message = format!("foreign key actions update keys in more than {MAX_ROUNDS} rounds");
                return Err(Error::new(SqlState::PROGRAM_LIMIT_EXCEEDED, message).into());
            }
            actions::round(&gone, writing)?;
        }
        let mut checks = std::mem::take(&mut writing.references.checks);
        checks.sort_by(|a, b| a.order().cmp(&b.order()));
        checks.iter().try_for_each(|check| check.run(writing))
    }
}

impl Check<'_> {
    /// New references are checked by the names of their constraints, and the rest in the order of the writes.
    fn order(&self) -> (u8, Option<(&str, &str)>) {
        let names = matches!(self.rule, Rule::Wanted(_)).then(|| (&*self.table.name, self.constraint()));
        (self.rule.identity().0, names)
    }

    fn constraint(&self) -> &str {
        match self.rule {
            Rule::Unique(index) => &self.table.indexes[index].name,
            Rule::Refused { key, .. } | Rule::Wanted(key) => &self.table.foreign_keys[key].name,
        }
    }

    fn run(&self, writing: &mut Writing<'_>) -> Result<()> {
        let (table, viewer) = (&*self.table, writing.viewer);
        let may_wait = !matches!(self.rule, Rule::Refused { is_strict: true, .. });
        let is_deferred = may_wait && deferred::is_deferred(table, self.constraint(), writing.txn)?;
        let mut violations = Violations::new(table, self.constraint(), is_deferred);
        match &self.rule {
            Rule::Unique(index) => self.values.each(|values| {
                writing.checkpoint()?;
                let Some(error) = deferred::duplicate(table, &table.indexes[*index], values, writing.txn, viewer)?
                else {
                    return Ok(());
                };
                violations.add(values, writing, |_| Ok(error))
            })?,
            Rule::Refused { parent, key, is_strict } => self.values.each(|values| {
                writing.checkpoint()?;
                let key = &table.foreign_keys[*key];
                // The rows that referred to the values may be gone or changed. NO ACTION also lets another row take the values over.
                if (*is_strict || !has_key(parent, &key.referenced, values, writing.txn)?)
                    && nth_matching(0, table, &key.columns, values, writing.txn, writing.environment.ledger())?
                        .is_some()
                {
                    let error = |txn: &dyn Transaction| {
                        Ok(still_referred_to(parent, table, key, values, viewer.may_read(parent, txn)?))
                    };
                    violations.add(values, writing, error)?;
                }
                Ok(())
            })?,
            Rule::Wanted(key) => {
                let key = &table.foreign_keys[*key];
                let parent = parent_of(key, writing.txn)?;
                for part in self.values.parts() {
                    let (part, mut missing) = (part?, Vec::new());
                    for at in distinct(&part) {
                        writing.checkpoint()?;
                        claim_parent(&parent, &key.referenced, &part[at], writing.txn)?;
                        if !has_key(&parent, &key.referenced, &part[at], writing.txn)? {
                            missing.push(at);
                        }
                    }
                    // The error names the first row that was written, wherever a part ends.
                    missing.sort_unstable();
                    for values in missing.into_iter().map(|at| &part[at]) {
                        writing.checkpoint()?;
                        // A deferred check does not look for the row yet, because that would lock its table against other inserts.
                        if is_deferred || is_referred_to(table, key, values, writing.txn)? {
                            let error = |txn: &dyn Transaction| {
                                Ok(violation(table, key, values, &parent, viewer.may_read(table, txn)?))
                            };
                            violations.add(values, writing, error)?;
                        }
                    }
                }
            }
        }
        violations.note(writing)
    }
}

/// Claims what FOR KEY SHARE would on the row that a new reference names. [`has_key`] claims only the key that it looks for, which
/// may be an index entry. But a transaction that locks the row itself expects to keep new references away.
fn claim_parent(parent: &Table, columns: &[usize], values: &[Value], txn: &mut dyn Transaction) -> Result<()> {
    if !claim_referenced(txn, parent) || has_columns(&parent.primary_key, columns) {
        return Ok(());
    }
    if let Some(index) = unique_index(parent, columns)
        && let Some(entry) = constraint_key(parent, columns, values)?
        // The lock of `has_key` protects this read.
        && let Some(value) = unclaimed(txn, |txn| txn.get(&entry, Read::Data))?
    {
        claim_row(txn, &parent.row_key(&parent.index_row_key(index, &entry, &value)?), Mode::FOR_KEY_SHARE);
    }
    Ok(())
}

/// The first position of each list of values, in the order of keys, in which lookups are fastest.
fn distinct(all: &[Row]) -> Vec<usize> {
    if all.len() < 2 {
        return (0..all.len()).collect();
    }
    let encoded = |values: &Row| {
        let mut encoded = Vec::new();
        for value in values {
            encode_into(&mut encoded, value, false);
        }
        encoded
    };
    let by_key: BTreeMap<Vec<u8>, usize> = (0..all.len()).rev().map(|at| (encoded(&all[at]), at)).collect();
    by_key.into_values().collect()
}

/// Whether values of a foreign key need a row. One NULL is enough to need none, but MATCH FULL asks for all.
pub(crate) fn refers(table: &Table, key: &ForeignKey, values: &[Value]) -> bool {
    !values.contains(&Value::Null)
        || table.options(&key.name).matches_fully && values.iter().any(|value| *value != Value::Null)
}

pub(super) fn parent_of(key: &ForeignKey, txn: &dyn Transaction) -> Result<Arc<Table>> {
    Catalog::new(txn).table(&key.parent())?.ok_or_else(|| missing_table(&key.parent()))
}

/// Whether a row has these values in a foreign key. The row that made a reference may have been changed or deleted since.
pub(super) fn is_referred_to(table: &Table, key: &ForeignKey, values: &[Value], txn: &dyn Transaction) -> Result<bool> {
    Ok(nth_matching(0, table, &key.columns, values, txn, None)?.is_some())
}

pub(super) fn missing_table(name: &QualifiedName) -> Failure {
    Error::new(SqlState::INTERNAL_ERROR, format!("a foreign key refers to table {name:?}, which does not exist")).into()
}

fn still_referred_to(parent: &Table, child: &Table, key: &ForeignKey, values: &[Value], may_read: bool) -> Failure {
    let values = shown_values(may_read, values);
    let message = format!(
        "the row ({}) of table {:?} is still referenced by foreign key constraint {:?} of table {:?}",
        values.join(", "),
        parent.qualified_name(),
        key.name,
        child.qualified_name()
    );
    let key_text = key_detail(parent, &key.referenced, &values);
    let detail = format!("{key_text} is still referenced from table \"{}\".", child.bare_name());
    let error =
        Error::new(SqlState::FOREIGN_KEY_VIOLATION, message).with_constraint(&child.qualified_name(), &key.name);
    error.with_field(Field::Detail, detail).into()
}

/// The error for a reference to a row that does not exist.
pub(crate) fn violation(table: &Table, key: &ForeignKey, values: &[Value], parent: &Table, may_read: bool) -> Failure {
    let names: Vec<&str> = key.columns.iter().map(|&column| table.columns[column].name.as_str()).collect();
    let values = shown_values(may_read, values);
    let message = format!(
        "table {:?} violates foreign key constraint {:?}: ({}) = ({}) is not present in table {:?}",
        table.qualified_name(),
        key.name,
        names.join(", "),
        values.join(", "),
        parent.qualified_name()
    );
    let key_text = key_detail(table, &key.columns, &values);
    let detail = format!("{key_text} is not present in table \"{}\".", parent.bare_name());
    let error =
        Error::new(SqlState::FOREIGN_KEY_VIOLATION, message).with_constraint(&table.qualified_name(), &key.name);
    error.with_field(Field::Detail, detail).into()
}

/// Whether a row has these values in its primary key or a unique index. `columns` may be in another order than the
/// key's.
pub(crate) fn has_key(table: &Table, columns: &[usize], values: &[Value], txn: &dyn Transaction) -> Result<bool> {
    let Some(key) = constraint_key(table, columns, values)? else { return Ok(false) };
    Ok(txn.exists(&key)?)
}

/// The storage key that [`has_key`] looks for. `None` if a value is NULL.
pub(crate) fn constraint_key(table: &Table, columns: &[usize], values: &[Value]) -> Result<Option<Vec<u8>>> {
    if values.contains(&Value::Null) {
        return Ok(None);
    }
    let mut row: Row = vec![Value::Null; table.columns.len()];
    for (&column, value) in columns.iter().zip(values) {
        row[column] = value.clone();
    }
    if !table.primary_key.is_empty() && has_columns(&table.primary_key, columns) {
        return Ok(Some(table.row_key(&RowKey::of(table, &row))));
    }
    if let Some(index) = unique_index(table, columns) {
        let (key, _) = table.index_entry(index, &row, &RowKey::number(&[]));
        return Ok(Some(key));
    }
    let message = format!("a foreign key refers to columns of table {:?} that are no key", table.qualified_name());
    Err(Error::new(SqlState::INTERNAL_ERROR, message).into())
}

/// Whether a key consists of these columns, in any order.
fn has_columns(key: &[usize], columns: &[usize]) -> bool {
    key.len() == columns.len() && key.iter().all(|column| columns.contains(column))
}

fn unique_index<'t>(table: &'t Table, columns: &[usize]) -> Option<&'t Index> {
    let mut keys = table.indexes.iter().filter(|index| table.is_key(index));
    keys.find(|index| has_columns(&index.columns.iter().map(|by| by.column).collect::<Vec<_>>(), columns))
}

/// One of the rows of [`matching`], counted from 0.
pub(super) fn nth_matching(
    mut number: usize,
    table: &Table,
    columns: &[usize],
    values: &[Value],
    txn: &dyn Transaction,
    ledger: Option<&Ledger>,
) -> Result<Option<Row>> {
    let mut found = None;
    matching(table, columns, values, txn, ledger, &mut |row| {
        if number == 0 {
            found = Some(row);
            return Ok(ControlFlow::Break(()));
        }
        number -= 1;
        Ok(ControlFlow::Continue(()))
    })?;
    Ok(found)
}

/// Passes the rows with these values in `columns` to `take`, each with its key as a last column. It reads for a constraint, and
/// uses the primary key or an index that starts with these columns in any order, else a full scan.
pub(super) fn matching(
    table: &Table,
    columns: &[usize],
    values: &[Value],
    txn: &dyn Transaction,
    ledger: Option<&Ledger>,
    take: &mut dyn FnMut(Row) -> Result<ControlFlow<()>>,
) -> Result<()> {
    let width = table.columns.len();
    let equal = |(&column, value): (&usize, &Value)| {
        let (left, right) = (Box::new(Expr::Column(column)), Box::new(Expr::Constant(value.clone())));
        Expr::Binary(if *value == Value::Null { Binary::Same } else { Binary::Equal }, left, right)
    };
    let both = |a: Expr, b: Expr| Expr::Binary(Binary::And, Box::new(a), Box::new(b));
    let filter = columns.iter().zip(values).map(equal).reduce(both);
    let prefix_of = |by: Vec<usize>| -> Option<Vec<Expr>> {
        let first = by.get(..columns.len()).filter(|_| !values.contains(&Value::Null))?;
        let value = |column| columns.iter().position(|other| other == column).map(|at| values[at].clone());
        first.iter().map(|column| value(column).map(Expr::Constant)).collect()
    };
    let by_index = |position: usize| prefix_of(table.indexes[position].columns.iter().map(|by| by.column).collect());
    let (index, prefix) = match prefix_of(table.primary_key.clone()) {
        Some(prefix) => (None, prefix),
        None => (0..table.indexes.len())
            .filter(|&position| table.can_read(&table.indexes[position]))
            .find_map(|position| by_index(position).map(|prefix| (Some(position), prefix)))
            .unwrap_or_default(),
    };
    let range = KeyRange { prefix, low: Bound::Unbounded, high: Bound::Unbounded };
    let scan = Scan {
        table: Arc::new(table.clone()),
        alias: table.bare_name().into(),
        // The column after the last one is the row's key.
        columns: (0..=width).collect(),
        access: Access { index, ranges: vec![range], only: false },
        reverse: false,
        filter,
    };
    let node = Node::Scan(Box::new(scan));
    let context = executor::Context::new(txn, &[]).with_read(Read::Constraint).with_ledger(ledger);
    let (mut source, mut rows) = (executor::open(&node, &context)?, Vec::new());
    while let Some(batch) = source.next_batch()? {
        batch.into_rows(&mut rows);
        for row in rows.drain(..) {
            if take(row)?.is_break() {
                return Ok(());
            }
        }
    }
    Ok(())
}
