//! Compares the stored rows with all that their tables promise: indexes, constraints, domains and generated values.
//!
//! `orrery inspect --check` runs this on a directory, and the simulator at the end of each universe. It streams the rows, so it
//! needs little memory. An index is right if each entry is the one that its row should have, and no row that belongs into
//! it lacks one. Only an unfinished index may lack entries. Partial indexes and those on expressions index
//! [hidden columns](crate::schema::Extras), whose values are computed again like those of generated columns.
//!
//! Rows may rightly disagree with some expressions, which are left out: constraints that are NOT VALID, expressions that are not
//! immutable, and those that call a routine, whose body can have been replaced.

use std::cmp::Ordering;

use serde::Serialize;

use crate::binder::{Binder, Target};
use crate::catalog::{Catalog, Object};
use crate::dml::hidden::{Generated, complete};
use crate::dml::{check_row, has_key, refers, rows_of};
use crate::error::Failure;
use crate::executor::{self, Context};
use crate::functions::Registry;
use crate::locking::observer::observe;
use crate::routine::new_interpreter;
use crate::schema::{Column, Index, Row, RowKey, Table};
use crate::syntax::parse_expression;
use crate::types::Value;
use engine_mvcc::{Read, Transaction};

type Result<T> = std::result::Result<T, Failure>;

/// An object that a stored row contradicts.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Inconsistency {
    /// `check`, `column`, `dependency`, `foreign key`, `generated column`, `index`, `primary key` or `table`.
    pub kind: &'static str,
    pub name: String,
    /// With its schema, unless that is `public`.
    pub table: String,
    /// About the first such row.
    pub reason: String,
}

/// The inconsistent objects of a database, by the names of their tables. `functions` are those that its program has added.
pub fn inconsistencies(txn: &dyn Transaction, functions: &Registry) -> Result<Vec<Inconsistency>> {
    let functions = &functions.with_interpreter(new_interpreter);
    let (catalog, mut found) = (Catalog::new(txn), Vec::new());
    let binder = &Binder::new(&catalog, functions, &[]);
    for (name, object) in catalog.objects(Read::Schema)? {
        if !catalog.knows_references(&name, &object)? {
            let reason = format!("the {} is not listed with an object that it depends on", object.kind());
            found.push(Inconsistency { kind: "dependency", name: name.name.clone(), table: name.to_string(), reason });
        }
        if let Object::Table(table) = &object {
            let mut examination = Examination { table, binder, txn, functions, found: &mut found };
            examination.keys()?;
            examination.columns()?;
            examination.foreign_keys()?;
            examination.checks()?;
            examination.generated_values()?;
        }
    }
    Ok(found)
}

/// The step check of a table that a statement has changed. It gives up on a large one.
pub(super) fn check_table(table: &Table, txn: &dyn Transaction, functions: &Registry) -> Result<()> {
    let functions = &functions.with_interpreter(new_interpreter);
    // Indexes and constraints each get their own budget of reads.
    for is_of_indexes in [true, false] {
        let found = observe(txn, |txn| {
            let (catalog, mut found) = (Catalog::new(txn), Vec::new());
            let binder = &Binder::new(&catalog, functions, &[]);
            let mut examination = Examination { table, binder, txn, functions, found: &mut found };
            if is_of_indexes {
                examination.keys()?;
            } else {
                examination.columns()?;
                examination.foreign_keys()?;
                examination.checks()?;
            }
            Ok(found)
        })?;
        let Some(found) = found else { break };
        assert!(found.is_empty(), "a table is inconsistent after a statement: {found:?}");
    }
    Ok(())
}

/// The examination of one table.
pub(super) struct Examination<'a> {
    pub table: &'a Table,
    pub binder: &'a Binder<'a>,
    pub txn: &'a dyn Transaction,
    pub functions: &'a Registry,
    pub found: &'a mut Vec<Inconsistency>,
}

impl<'a> Examination<'a> {
    fn add(&mut self, kind: &'static str, name: &str, reason: Option<String>) {
        let table = self.table.qualified_name();
        self.found.extend(reason.map(|reason| Inconsistency {
            kind,
            name: name.into(),
            table: table.to_string(),
            reason,
        }));
    }

    fn context(&self) -> Context<'a> {
        Context::new(self.txn, &[]).with_functions(self.functions)
    }

    /// Describes the first row that `is_wrong` chooses or fails for. `what` says what is wrong with it.
    fn first_row(&self, what: &str, mut is_wrong: impl FnMut(&RowKey, &Row) -> Result<bool>) -> Result<Option<String>> {
        for pair in rows_of(self.table, self.txn)? {
            let (key, row) = pair?;
            match is_wrong(&key, &row) {
                Ok(false) => {}
                Ok(true) => return Ok(Some(format!("the row {} {what}", self.shown(&row)))),
                Err(Failure::Sql(error)) => {
                    return Ok(Some(format!("it fails for the row {}: {}", self.shown(&row), error.message)));
                }
                Err(failure) => return Err(failure),
            }
        }
        Ok(None)
    }

    fn shown(&self, row: &Row) -> String {
        let visible = self.table.columns.iter().zip(row).filter(|(column, _)| !column.dropped);
        format!("({})", visible.map(|(_, value)| value.to_string()).collect::<Vec<_>>().join(", "))
    }

    /// The primary key and the indexes.
    fn keys(&mut self) -> Result<()> {
        let (table, txn) = (self.table, self.txn);
        let count = |range| txn.scan(range, Read::Data)?.try_fold(0_usize, |count, pair| pair.map(|_| count + 1));
        if !table.primary_key.is_empty() {
            let mut repeats = Repeats { columns: table.primary_key.clone(), last: None };
            let is_wrong = |key: &RowKey, row: &Row| Ok(repeats.sees_again(row) || *key != RowKey::of(table, row));
            let reason = self.first_row("is stored under a wrong key, or repeats one", is_wrong)?;
            self.add("primary key", &table.primary_key_name(), reason);
        }
        let rows = count(table.range(None))?;
        let (first_clean, mut known) = (table.first_clean_number(), 0);
        let generated = match self.binder.generated(table) {
            // An expression that cannot be bound any more is outdated.
            Err(Failure::Sql(_)) => Vec::new(),
            other => other?,
        };
        for index in &table.indexes {
            let entries = count(table.range(Some(index)))?;
            if table.index_number(index) >= first_clean {
                known += entries;
            }
            if generated.is_empty() && index.columns.iter().any(|by| table.is_computed(by.column)) {
                continue;
            }
            let mut reason = self.wrong_entry(index, &generated)?;
            if reason.is_none() && entries != rows && table.is_finished(index) {
                reason = self.first_row("has no entry of its own", |key, row| {
                    let mut row = row.clone();
                    complete(table, &generated, &mut row, &self.context())?;
                    let (entry, value) = table.index_entry(index, &row, key);
                    Ok(table.belongs_into(index, &row) && txn.get(&entry, Read::Data)? != Some(value))
                })?;
            }
            self.add("index", &index.name, reason);
        }
        // A new index can get the number of a dropped one that is not retired, and would inherit such entries.
        let strays = count(table.indexes_from(first_clean))? - known;
        self.add("table", table.bare_name(), (strays > 0).then(|| format!("{strays} entries belong to no index")));
        Ok(())
    }

    /// Describes the first entry that is not that of a row, or that repeats a unique value.
    fn wrong_entry(&self, index: &Index, generated: &Generated) -> Result<Option<String>> {
        let table = self.table;
        let mut repeats = Repeats { columns: index.columns.iter().map(|by| by.column).collect(), last: None };
        for pair in self.txn.scan(table.range(Some(index)), Read::Data)? {
            let entry = pair?;
            let key = table.index_row_key(index, &entry.0, &entry.1)?;
            let Some(bytes) = self.txn.get(&table.row_key(&key), Read::Data)? else {
                return Ok(Some("an entry has no row".to_owned()));
            };
            let mut row = table.decode_row(&bytes)?;
            match complete(table, generated, &mut row, &self.context()) {
                Err(Failure::Sql(error)) => {
                    return Ok(Some(format!("it fails for the row {}: {}", self.shown(&row), error.message)));
                }
                other => other?,
            }
            if !table.belongs_into(index, &row) || table.index_entry(index, &row, &key) != entry {
                return Ok(Some(format!("the row {} has an entry with other values", self.shown(&row))));
            }
            if (index.unique || index.constraint) && repeats.sees_again(&row) {
                return Ok(Some(format!("the row {} repeats a unique value", self.shown(&row))));
            }
        }
        Ok(None)
    }

    /// NOT NULL and domains.
    fn columns(&mut self) -> Result<()> {
        let table = self.table;
        for (position, column) in table.columns.iter().enumerate().filter(|(_, column)| !column.dropped) {
            if !column.nullable {
                let reason = self.first_row("violates NOT NULL", |_, row| Ok(row[position] == Value::Null))?;
                self.add("column", &column.name, reason);
            }
            let reason = self.outside_of_domain(position, column)?;
            self.add("column", &column.name, reason);
        }
        Ok(())
    }

    fn outside_of_domain(&self, position: usize, column: &Column) -> Result<Option<String>> {
        let mut checks = self.binder.domain_checks(column)?;
        checks.retain(|check| !check.is_unvalidated && !check.condition.calls_routine());
        let of_value = Table { columns: vec![column.clone()], ..Table::new("", self.table.dialect) };
        checks.retain(|check| Binder::is_immutable_over(&of_value, &check.condition));
        if checks.is_empty() {
            return Ok(None);
        }
        // CREATE TABLE AS stores the NULLs of outer joins in any domain. A primary key is added only to rows that fit.
        let spares_null = self.table.primary_key.is_empty();
        self.first_row("has a value outside of the domain", |_, row| {
            let value = &row[position..=position];
            for check in checks.iter().filter(|_| !spares_null || value != [Value::Null]) {
                if executor::truth(&check.condition, value, &self.context())? == Some(false) {
                    return Ok(true);
                }
            }
            Ok(false)
        })
    }

    fn foreign_keys(&mut self) -> Result<()> {
        let table = self.table;
        for key in table.foreign_keys.iter().filter(|key| !table.options(&key.name).is_unvalidated) {
            let reason = match Catalog::new(self.txn).table(&key.parent())? {
                None => Some(format!("the table {:?} does not exist", key.parent())),
                Some(parent) if !parent.referenced_by.contains(&table.name) => {
                    Some(format!("the table {:?} does not know that it is referenced", key.parent()))
                }
                Some(parent) => self.first_row("refers to no row", |_, row| {
                    let values: Row = key.columns.iter().map(|&column| row[column].clone()).collect();
                    Ok(refers(table, key, &values) && !has_key(&parent, &key.referenced, &values, self.txn)?)
                })?,
            };
            self.add("foreign key", &key.name, reason);
        }
        Ok(())
    }

    /// Whether an expression can be bound, and always has the same value for a row.
    fn is_immutable(&self, text: &str) -> Result<bool> {
        match self.binder.is_immutable(self.table, text) {
            Err(Failure::Sql(_)) => Ok(false),
            other => other,
        }
    }

    pub fn checks(&mut self) -> Result<()> {
        let table = self.table;
        for check in table.checks.iter().filter(|check| !table.options(&check.name).is_unvalidated) {
            if !self.is_immutable(&check.condition)? {
                continue;
            }
            let condition = self.binder.check(table, &parse_expression(&check.condition)?)?;
            if !condition.calls_routine() {
                let is_violated =
                    |_: &RowKey, row: &Row| Ok(executor::truth(&condition, row, &self.context())? == Some(false));
                let reason = self.first_row(&format!("violates {}", check.condition), is_violated)?;
                self.add("check", &check.name, reason);
            }
        }
        Ok(())
    }

    /// Generated columns, and the hidden columns of indexes.
    pub fn generated_values(&mut self) -> Result<()> {
        let table = self.table;
        let generated = match self.binder.generated(table) {
            // An expression that cannot be bound any more is outdated.
            Err(Failure::Sql(_)) => return Ok(()),
            other => other?,
        };
        for (position, expr) in generated {
            let text = &table.extras.generated[&position];
            if expr.calls_routine() || !self.is_immutable(text)? {
                continue;
            }
            let target = Target {
                policies: None,
                table: table.clone().into(),
                checks: Vec::new(),
                checks_call_routines: false,
                generated: vec![(position, expr)],
                triggers: None,
                left_out: Vec::new(),
            };
            let is_unfilled =
                |index: &Index| !table.is_finished(index) && table.hidden_columns(index).contains(&position);
            let may_be_lacking = table.is_computed(position) || table.indexes.iter().any(is_unfilled);
            let differs = |_: &RowKey, row: &Row| {
                if may_be_lacking && row[position] == Value::Null {
                    return Ok(false);
                }
                // Without the stored value, a write that wrongly keeps it cannot confirm itself.
                let mut fresh = row.clone();
                fresh[position] = Value::Null;
                Ok(check_row(&target, fresh, || self.context())?[position] != row[position])
            };
            let reason = self.first_row(&format!("is stored with another result of {text}"), differs)?;
            if table.columns[position].dropped {
                for index in table.indexes.iter().filter(|index| index.columns.iter().any(|by| by.column == position)) {
                    self.add("index", &index.name, reason.clone());
                }
            } else {
                self.add("generated column", &table.columns[position].name, reason);
            }
        }
        Ok(())
    }
}

/// Finds equal neighbours among rows in the order of a key. It compares values and not their encodings, so it also notices if
/// `1.0` and `1.00` get different keys.
struct Repeats {
    columns: Vec<usize>,
    last: Option<Row>,
}

impl Repeats {
    fn sees_again(&mut self, row: &Row) -> bool {
        let is_equal = |last: Row| self.columns.iter().all(|&at| last[at].compare(&row[at]) == Some(Ordering::Equal));
        self.last.replace(row.clone()).is_some_and(is_equal)
    }
}
