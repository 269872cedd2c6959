//! Finds the stored objects that an earlier version has accepted, and this one would refuse.
//!
//! Such objects keep working as they did. But each can store wrong data, or make a write fail, so `orrery inspect --check` names them.
//!
//! An expression can also have another result than it had, if that result was wrong. For example, `substring('abc' FROM 'a|ab')`
//! was `a` in revision 12b0a83. Only the rows show that, so they are compared with what their expressions give today.

use serde::Serialize;

use crate::algebra::Expr;
use crate::binder::{Binder, Target};
use crate::catalog::{Catalog, Object};
use crate::dml::{check_row, rows_of};
use crate::error::Failure;
use crate::executor::{self, Context};
use crate::functions::{Function, Registry};
use crate::routine::new_interpreter;
use crate::schema::{Index, Row, Table};
use crate::syntax::parse_expression;
use engine_mvcc::{Read, Transaction};

/// A stored object that could not be created today.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Outdated {
    /// `check`, `foreign key`, `generated column`, `index` or `trigger`.
    pub kind: &'static str,
    pub name: String,
    /// With its schema, unless that is `public`.
    pub table: String,
    pub reason: String,
    /// What to do about it.
    pub remedy: &'static str,
}

/// The outdated objects of a database, by the names of their tables. `functions` are those that its program has added.
pub fn outdated_objects(txn: &dyn Transaction, functions: &Registry) -> Result<Vec<Outdated>, Failure> {
    let functions = &functions.with_interpreter(new_interpreter);
    let (catalog, mut found) = (Catalog::new(txn), Vec::new());
    let binder = Binder::new(&catalog, functions, &[]);
    for (_, object) in catalog.objects(Read::Schema)? {
        if let Object::Table(table) = object {
            examine(&table, &binder, &mut found)?;
            examine_rows(&table, &binder, txn, functions, &mut found)?;
        }
    }
    Ok(found)
}

fn examine(table: &Table, binder: &Binder<'_>, found: &mut Vec<Outdated>) -> Result<(), Failure> {
    let mut add = |kind, name: &str, reason, remedy| {
        found.push(Outdated { kind, name: name.into(), table: table.qualified_name().to_string(), reason, remedy });
    };
    for key in &table.foreign_keys {
        if let Some(column) = table.sets_generated(key) {
            let reason =
                format!("its action cannot set the generated column {column:?}, and acts like NO ACTION there");
            let remedy = "drop it, and add it again without the action, which finds rows that have lost their parent";
            add("foreign key", &key.name, reason, remedy);
        }
    }
    for (&position, text) in &table.extras.generated {
        let column = &table.columns[position];
        if !column.dropped
            && let Some(reason) = objection(table, [text], binder)?
        {
            add("generated column", &column.name, reason, "drop it, and add it again with an immutable expression");
        }
    }
    let hidden = |index: &Index| -> Vec<&String> {
        let columns = index.columns.iter().map(|by| by.column).filter(|&column| table.columns[column].dropped);
        columns.filter_map(|column| table.extras.generated.get(&column)).collect()
    };
    let built = table.indexes.iter().map(|index| (index, hidden(index)));
    let unbuilt = table.extras.unbuilt.iter().map(|own| (&own.index, own.keys.iter().chain(&own.condition).collect()));
    for (index, texts) in built.chain(unbuilt) {
        if let Some(reason) = objection(table, texts, binder)? {
            add("index", &index.name, reason, "drop it, and create it again with immutable expressions");
        }
    }
    for trigger in &table.extras.triggers {
        let reason = match binder.reads_too_early(table, trigger) {
            Ok(None) => continue,
            Ok(Some(column)) => format!("WHEN reads the generated column {column:?} of NEW before it is computed"),
            Err(Failure::Sql(error)) => format!("WHEN may read a generated column of NEW: {}", error.message),
            Err(failure) => return Err(failure),
        };
        add("trigger", &trigger.name, reason, "let WHEN name only columns that are not generated");
    }
    Ok(())
}

/// Finds the checks, indexes and generated columns that disagree with the rows of a table.
fn examine_rows(
    table: &Table,
    binder: &Binder<'_>,
    txn: &dyn Transaction,
    functions: &Registry,
    found: &mut Vec<Outdated>,
) -> Result<(), Failure> {
    let mut add = |kind, name: &str, reason: &String, remedy| {
        let (name, table, reason) = (name.into(), table.qualified_name().to_string(), reason.clone());
        found.push(Outdated { kind, name, table, reason, remedy });
    };
    let context = || Context::new(txn, &[]).with_functions(functions);
    for check in table.checks.iter().filter(|check| !table.options(&check.name).is_unvalidated) {
        if objection(table, [&check.condition], binder)?.is_some() {
            continue;
        }
        let condition = binder.check(table, &parse_expression(&check.condition)?)?;
        let is_violated = |row: Row| Ok(executor::truth(&condition, &row, &context())? == Some(false));
        if !calls_routine(&condition)
            && let Some(reason) = disagreement(table, txn, &check.condition, is_violated)?
        {
            add(
                "check",
                &check.name,
                &reason,
                "replace it with a condition that the rows meet, or they cannot be updated",
            );
        }
    }
    for text in table.extras.generated.values() {
        // `examine` has named an expression that cannot be bound.
        if let Err(Failure::Sql(_)) = binder.is_immutable(table, text) {
            return Ok(());
        }
    }
    for (position, expr) in binder.generated(table)? {
        let text = &table.extras.generated[&position];
        if calls_routine(&expr) || objection(table, [text], binder)?.is_some() {
            continue;
        }
        let target = Target {
            table: table.clone().into(),
            checks: Vec::new(),
            checks_call_routines: false,
            generated: vec![(position, expr)],
            triggers: None,
        };
        let differs = |row: Row| Ok(check_row(&target, row.clone(), context)?[position] != row[position]);
        let Some(reason) = disagreement(table, txn, text, differs)? else { continue };
        let remedy = "compute it again: UPDATE all rows of the table, setting any column to itself";
        if table.columns[position].dropped {
            for index in table.indexes.iter().filter(|index| index.columns.iter().any(|by| by.column == position)) {
                add("index", &index.name, &reason, remedy);
            }
        } else {
            add("generated column", &table.columns[position].name, &reason, remedy);
        }
    }
    Ok(())
}

/// A routine can run only in a session.
fn calls_routine(expr: &Expr) -> bool {
    let mut calls = false;
    expr.walk(0, &mut |_, expr| calls |= matches!(expr, Expr::Call(Function::Routine(_), _)));
    calls
}

/// Describes how the rows of a table disagree with the expression `text`, if any does.
fn disagreement(
    table: &Table,
    txn: &dyn Transaction,
    text: &str,
    disagrees: impl Fn(Row) -> Result<bool, Failure>,
) -> Result<Option<String>, Failure> {
    for pair in rows_of(table, txn)? {
        match disagrees(pair?.1) {
            Ok(false) => {}
            Ok(true) => return Ok(Some(format!("{text} had another result when a row was stored"))),
            Err(Failure::Sql(error)) => return Ok(Some(format!("{text} fails for a stored row: {}", error.message))),
            Err(failure) => return Err(failure),
        }
    }
    Ok(None)
}

/// Why the values of one of these expressions should not be stored.
fn objection<'t>(
    table: &Table,
    texts: impl IntoIterator<Item = &'t String>,
    binder: &Binder<'_>,
) -> Result<Option<String>, Failure> {
    for text in texts {
        match binder.is_immutable(table, text) {
            Ok(true) => {}
            Ok(false) => {
                return Ok(Some(format!("{text} is not immutable: sessions can store different values for it")));
            }
            Err(Failure::Sql(error)) => return Ok(Some(format!("{text} may not be immutable: {}", error.message))),
            Err(failure) => return Err(failure),
        }
    }
    Ok(None)
}
