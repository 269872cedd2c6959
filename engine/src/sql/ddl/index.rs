//! CREATE INDEX and DROP INDEX, and the indexes of constraints.

use super::super::ast;
use super::super::binder::column;
use super::super::catalog::{Object, put, put_table, remove};
use super::super::dml::put_entry;
use super::super::error::{Error, SqlState};
use super::super::locking::claim_table;
use super::super::schema::{Index, IndexColumn, Table};
use super::{Change, Result};
use crate::locks::Mode;

impl Change<'_> {
    pub(super) fn create_index(&mut self, create: &ast::CreateIndex) -> Result<()> {
        let mut table = self.table(&create.table)?;
        let mut columns: Vec<IndexColumn> = Vec::with_capacity(create.columns.len());
        for (name, descending) in &create.columns {
            let column = column(&table, name)?;
            if columns.iter().any(|other| other.column == column) {
                let message = format!("column {name:?} appears twice in the index");
                return Err(Error::new(SqlState::DUPLICATE_COLUMN, message).into());
            }
            columns.push(IndexColumn { column, descending: *descending });
        }
        claim_table(self.txn, &table, Mode::Share);
        let name = if let Some(name) = &create.name {
            if create.if_not_exists && matches!(self.object(name)?, Some(Object::Index(_))) {
                return Ok(());
            }
            name.clone()
        } else {
            let columns: Vec<usize> = columns.iter().map(|by| by.column).collect();
            self.free_name(&table, &columns, "idx")?
        };
        self.add_index(&mut table, &name, columns, create.unique, false)?;
        put_table(self.txn, table)
    }

    /// Adds an index, with entries for all existing rows. Fails if it is unique and they are not. The caller stores
    /// the table.
    pub(super) fn add_index(
        &mut self,
        table: &mut Table,
        name: &str,
        columns: Vec<IndexColumn>,
        unique: bool,
        constraint: bool,
    ) -> Result<()> {
        self.must_be_free(&ast::Name { schema: None, name: name.to_string(), position: ast::Position::default() })?;
        // The table may not be stored yet, so the check above does not find it.
        if name == table.name {
            let message = format!("index {name:?} cannot have the same name as its table");
            return Err(Error::new(SqlState::DUPLICATE_TABLE, message).into());
        }
        // The number of a dropped index may be reused, since its entries were deleted.
        let id = table.indexes.iter().map(|index| index.id + 1).max().unwrap_or(0);
        let index = Index { id, name: name.to_string(), columns, unique, constraint };
        self.for_each_pair(table.range(None), |txn, (key, row)| {
            put_entry(table, &index, &table.decode_row(&row)?, &table.parse_row_key(&key)?, txn)
        })?;
        table.indexes.push(index);
        put(self.txn, name, Object::Index(table.name.clone()))
    }

    /// Removes an index and its entries. The caller stores the table.
    pub(super) fn remove_index(&mut self, table: &mut Table, position: usize) -> Result<()> {
        let index = table.indexes.remove(position);
        self.clear(table.range(Some(&index)))?;
        remove(self.txn, &index.name)
    }

    pub(super) fn drop_index(&mut self, name: &ast::Name, if_exists: bool) -> Result<()> {
        let table = match self.object(&name.name)? {
            Some(Object::Index(table)) => table,
            Some(_) => {
                let message = format!("{:?} is not an index", name.name);
                return Err(Error::new(SqlState::WRONG_OBJECT_TYPE, message).at(name.position.0).into());
            }
            None if if_exists => return Ok(()),
            None => {
                let message = format!("there is no index {:?}", name.name);
                return Err(Error::new(SqlState::UNDEFINED_OBJECT, message).at(name.position.0).into());
            }
        };
        let mut table = self.table_named(&table)?;
        let position = table.indexes.iter().position(|index| index.name == name.name).ok_or_else(|| {
            let message = format!("table {:?} does not have its index {:?}", table.name, name.name);
            Error::new(SqlState::INTERNAL_ERROR, message)
        })?;
        if table.indexes[position].constraint {
            let message = format!("index {:?} belongs to a UNIQUE constraint of table {:?}", name.name, table.name);
            let error = Error::new(SqlState::DEPENDENT_OBJECTS, message);
            return Err(error.with_hint("use ALTER TABLE ... DROP CONSTRAINT").into());
        }
        self.check_referenced(&table, position)?;
        self.remove_index(&mut table, position)?;
        put_table(self.txn, table)
    }

    /// Fails if a foreign key needs this unique index, because no other key of the table has the same columns.
    pub(super) fn check_referenced(&self, table: &Table, position: usize) -> Result<()> {
        let columns = |index: &Index| {
            let mut columns: Vec<usize> = index.columns.iter().map(|by| by.column).collect();
            columns.sort_unstable();
            columns
        };
        let wanted = columns(&table.indexes[position]);
        let mut primary = table.primary_key.clone();
        primary.sort_unstable();
        let others = table.indexes.iter().enumerate().filter(|(other, index)| *other != position && index.unique);
        // Another key with the same columns can serve the foreign keys instead.
        if !table.indexes[position].unique
            || primary == wanted
            || others.into_iter().any(|(_, index)| columns(index) == wanted)
        {
            return Ok(());
        }
        for (child, key) in self.references_to(table)? {
            let mut referenced = key.referenced;
            referenced.sort_unstable();
            if referenced == wanted {
                let name = &table.indexes[position].name;
                let message = format!("the foreign key {:?} of table {child:?} needs index {name:?}", key.name);
                return Err(Error::new(SqlState::DEPENDENT_OBJECTS, message).into());
            }
        }
        Ok(())
    }

    /// The foreign keys that refer to a table, each with the name of its own table.
    pub(super) fn references_to(&self, table: &Table) -> Result<Vec<(String, super::super::schema::ForeignKey)>> {
        let mut found = Vec::new();
        for name in &table.referenced_by {
            let child = if *name == table.name { table.clone() } else { self.table_named(name)? };
            let keys = child.foreign_keys.into_iter().filter(|key| key.table == table.name);
            found.extend(keys.map(|key| (name.clone(), key)));
        }
        Ok(found)
    }
}
