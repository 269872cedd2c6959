//! REINDEX: builds indexes again from the rows of their table, in one transaction.
//!
//! Rows store the values of indexed expressions in [hidden columns](crate::schema::Indexing). These are outdated once a function has
//! another body, so new entries alone would repeat the old ones. An index is therefore emptied, outdated values in the rows
//! are replaced, and the index is loaded like a new one. It keeps its id, and so its OID.
//!
//! A primary key needs none of this, because the rows themselves are stored under it.

use std::slice;

use super::concurrent::stores_values;
use super::{Change, Result};
use crate::catalog::{Object, Progress, put_table};
use crate::dml::hidden::complete_for;
use crate::error::notice::Severity;
use crate::error::{SqlState, fail};
use crate::locking::{claim_table, unclaimed};
use crate::names::QualifiedName;
use crate::schema::{Index, Routine, Row, Table, row};
use crate::syntax::ast::{Name, ObjectKind, Subject};
use crate::system::Text;
use crate::types::Value;
use engine_mvcc::Read;
use engine_mvcc::locks::Mode;

impl Change<'_> {
    pub(super) fn reindex(&mut self, kind: ObjectKind, names: &[Name], is_concurrent: bool) -> Result<()> {
        if is_concurrent {
            let text = "CONCURRENTLY has no effect on REINDEX, so other statements on the table wait";
            self.environment.variables().tell(Severity::Warning, text.into());
        }
        if names.is_empty() {
            return self.reindex_all();
        }
        for name in names {
            let found = self.must_subject(&Subject { kind, name: name.clone(), arguments: None })?;
            match found.object {
                Object::Index(table) => self.rebuild(self.table_named(&table)?, Some(&name.name))?,
                Object::Table(table) => self.rebuild(table, None)?,
                _ => return fail(SqlState::WRONG_OBJECT_TYPE, format!("{:?} is not a table or an index", found.name)),
            }
        }
        Ok(())
    }

    fn reindex_all(&mut self) -> Result<()> {
        self.session().require_superuser("REINDEX without a name")?;
        for (_, object) in self.catalog().objects(Read::Schema)? {
            if let Object::Table(table) = object {
                self.rebuild(table, None)?;
            }
        }
        Ok(())
    }

    /// Builds one index of a table again, or all. An unfinished one is finished afterwards.
    fn rebuild(&mut self, mut table: Table, only: Option<&str>) -> Result<()> {
        let mut indexes = table.indexes.clone();
        indexes.retain(|index| only.is_none_or(|name| name == index.name));
        if indexes.is_empty() {
            return Ok(());
        }
        claim_table(self.txn, &table, Mode::AccessExclusive);
        for index in &indexes {
            let was_unfinished = table.extras.indexing.unfinished.remove(&index.id).is_some();
            if was_unfinished {
                Progress::remove(self.txn, &table, index.id)?;
            }
            if self.discard_entries(&table, index)? {
                table.move_index(index)?;
            }
            self.as_owner_of(table.id, |change| {
                change.renew_hidden_values(&table, index)?;
                // A row that has stopped the build must stop this one too, and only filling checks the length of each key.
                if was_unfinished { change.fill_at_once(&table, index) } else { change.load_index(&table, index) }
            })?;
        }
        // Even an equal definition is stored, so that writers without locks conflict.
        put_table(self.txn, table)
    }

    /// Writes the rows again whose stored values for an index differ from what its expressions give now.
    fn renew_hidden_values(&mut self, table: &Table, index: &Index) -> Result<()> {
        let hidden = table.hidden_columns(index);
        if hidden.is_empty() {
            return Ok(());
        }
        let generated = self.expressions_for(table, index)?;
        let mut progress = Progress::Before(Vec::new());
        while let Progress::Before(first) = &progress {
            let (rows, rest) = self.some_rows(table, first)?;
            for (key, old) in rows {
                let mut new = old.clone();
                for &column in &hidden {
                    new[column] = Value::Null;
                }
                complete_for(table, index, &generated, &mut new, &self.context())?;
                if hidden.iter().any(|&column| is_outdated(&old, &new, column)) {
                    unclaimed(self.txn, |txn| txn.set(table.row_key(&key), row::encode(&new)))?;
                }
            }
            progress = rest;
        }
        Ok(())
    }

    /// Names the indexes that call a routine which gets another body.
    pub(super) fn warn_of_outdated_indexes(&self, routine: &Routine) -> Result<()> {
        for name in self.indexes_calling(routine)? {
            let text = format!("index {name:?} has the results of the old body: REINDEX it if they differ");
            self.environment.variables().tell(Severity::Warning, text);
        }
        Ok(())
    }

    fn indexes_calling(&self, routine: &Routine) -> Result<Vec<QualifiedName>> {
        let mut names = Vec::new();
        for (_, object) in self.catalog().objects(Read::Data)? {
            let Object::Table(table) = object else { continue };
            for index in table.indexes.iter().filter(|index| stores_values(&table, index)) {
                let mut calls_it = false;
                for text in table.hidden_columns(index).iter().filter_map(|column| table.extras.generated.get(column)) {
                    calls_it |= self.calls(text, Text::Expression(&table), table.dialect, routine)?;
                }
                if calls_it {
                    names.push(table.name_of_part(&index.name));
                }
            }
        }
        Ok(names)
    }
}

/// A NULL is computed when the index is loaded. Other values are compared by their bytes, because 1.0 equals 1.00.
fn is_outdated(old: &Row, new: &Row, column: usize) -> bool {
    let bytes = |values: &Row| match &values[column] {
        // This pattern matches -0.0 too, which has the same key.
        Value::Float(0.0) => row::encode(&[Value::Float(0.0)]),
        value => row::encode(slice::from_ref(value)),
    };
    old[column] != Value::Null && bytes(old) != bytes(new)
}
