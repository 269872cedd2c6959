//! Finds the stored objects that an earlier version has accepted, and this one would refuse.
//!
//! Such objects keep working as they did. But each can store wrong data, or make a write fail, so `orrery inspect --check` names them.
//!
//! An expression can also have another result than it had, if that result was wrong. For example, `substring('abc' FROM 'a|ab')`
//! was `a` in revision 12b0a83. Only the rows show that, so they are compared with what their expressions give today.

use serde::Serialize;

use super::consistency::{Examination, Inconsistency};
use crate::binder::Binder;
use crate::catalog::{Catalog, Object};
use crate::error::Failure;
use crate::functions::Registry;
use crate::routine::new_interpreter;
use crate::schema::{Index, Table};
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
    let mut disagreements = Vec::new();
    let mut examination = Examination { table, binder, txn, functions, found: &mut disagreements };
    examination.checks()?;
    let checks = examination.found.len();
    examination.generated_values()?;
    for (at, Inconsistency { kind, name, table, reason }) in disagreements.into_iter().enumerate() {
        let remedy = if at < checks {
            "replace it with a condition that the rows meet, or they cannot be updated"
        } else if kind == "index" {
            "compute it again with REINDEX"
        } else {
            "compute it again: UPDATE all rows of the table, setting any column to itself"
        };
        found.push(Outdated { kind, name, table, reason, remedy });
    }
    Ok(())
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
