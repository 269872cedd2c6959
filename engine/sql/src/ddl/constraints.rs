//! Adds, changes and drops the constraints of a table that has rows.

use super::{Change, Result};
use crate::catalog::{Object, put, put_table, remove};
use crate::dml::deferred;
use crate::error::{Error, SqlState};
use crate::names::QualifiedName;
use crate::schema::{Deferral, Index, Options, Table};
use crate::syntax::ast::{Constraint, ConstraintDef};

pub(super) fn must_have(table: &Table, name: &str) -> Result<()> {
    if table.has_part(name) {
        Ok(())
    } else {
        Err(Error::new(
            SqlState::UNDEFINED_OBJECT,
            format!("table {:?} has no constraint {name:?}", table.qualified_name()),
        )
        .into())
    }
}

impl Change<'_> {
    /// Adds a constraint, and checks existing rows.
    pub(super) fn add(&mut self, table: &mut Table, definition: &ConstraintDef) -> Result<()> {
        if let Constraint::PrimaryKey(columns) = &definition.constraint {
            let before = table.clone();
            // The storage key of every row changes, and with it the entries of all indexes.
            self.set_primary_key(table, definition.name.as_deref(), columns, &[])?;
            let rows = self.changed_rows(&before, Ok)?;
            return self.replace_rows(&before, table, rows);
        }
        self.add_constraint(table, definition)?;
        match (&definition.constraint, table.foreign_keys.last()) {
            _ if definition.options.is_unvalidated => Ok(()),
            (Constraint::ForeignKey { .. }, Some(key)) => self.validate(table, &key.name),
            (Constraint::Check(..), _) => self.check_rows(table),
            _ => Ok(()),
        }
    }

    /// Checks a constraint for all rows.
    pub(super) fn validate(&self, table: &Table, name: &str) -> Result<()> {
        if let Some(key) = table.foreign_keys.iter().find(|key| key.name == name) {
            let parent = if key.table == table.name { table.clone() } else { self.table_named(&key.parent())? };
            self.check_references(table, key, &parent)
        } else if let Some(index) = table.indexes.iter().find(|index| index.constraint && index.name == name) {
            self.check_distinct(table, index)
        } else {
            must_have(table, name)?;
            self.check_rows(table)
        }
    }

    /// Checks the foreign keys from and to a column whose values have changed.
    pub(super) fn validate_references(&mut self, table: &Table, column: usize) -> Result<()> {
        put_table(self.txn, table.clone())?;
        let own = table
            .foreign_keys
            .iter()
            .filter(|key| key.columns.contains(&column))
            .map(|key| (table.qualified_name(), key.clone()));
        for (child, key) in
            self.references_to(table)?.into_iter().filter(|(_, key)| key.referenced.contains(&column)).chain(own)
        {
            let child = self.table_named(&child)?;
            if !child.options(&key.name).is_unvalidated {
                self.validate(&child, &key.name)?;
            }
        }
        Ok(())
    }

    /// Makes a constraint of a unique index.
    pub(super) fn adopt_index(&mut self, table: &mut Table, name: &str, index: &str, is_primary: bool) -> Result<()> {
        let fits = |own: &Index| {
            own.name == index
                && own.unique
                && !own.constraint
                && own.columns.iter().all(|by| !table.columns[by.column].dropped)
        };
        let position = table.indexes.iter().position(fits).ok_or_else(|| {
            Error::new(
                SqlState::UNDEFINED_OBJECT,
                format!("table {:?} has no plain unique index {index:?}", table.qualified_name()),
            )
        })?;
        if !table.is_finished(&table.indexes[position]) {
            let error = Error::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, format!("index {index:?} is not valid"));
            return Err(error
                .with_hint("wait for CREATE INDEX CONCURRENTLY, or drop the index and create it again")
                .into());
        }
        let columns = table.indexes[position].columns.iter().map(|by| table.columns[by.column].name.clone()).collect();
        let comment = table.options_mut(index).comment.take();
        self.remove_index(table, position)?;
        let constraint = if is_primary { Constraint::PrimaryKey(columns) } else { Constraint::Unique(columns) };
        self.add(table, &ConstraintDef { name: Some(name.into()), constraint, options: Options::default() })?;
        table.options_mut(name).comment = comment;
        Ok(())
    }

    pub(super) fn set_deferral(table: &mut Table, name: &str, deferral: Deferral) -> Result<()> {
        must_have(table, name)?;
        if !table.foreign_keys.iter().any(|key| key.name == name) {
            return Err(Error::new(SqlState::WRONG_OBJECT_TYPE, format!("{name:?} is not a foreign key")).into());
        }
        table.options_mut(name).deferral = deferral;
        Ok(())
    }

    /// Renames a constraint or an index.
    pub(super) fn rename_part(&mut self, table: &mut Table, from: &str, to: &str, is_index: bool) -> Result<()> {
        must_have(table, from)?;
        // An index and a foreign key can have the same name.
        let is_index = is_index || !table.foreign_keys.iter().any(|key| key.name == from);
        // A deferred violation knows its constraint by name.
        deferred::check(&[from.into()], self.txn)?;
        if is_index && table.all_indexes().any(|index| index.name == from) {
            self.must_be_free(&table.name_of_part(to))?;
            remove(self.txn, &table.name_of_part(from))?;
            put(self.txn, &table.name_of_part(to), Object::Index(table.qualified_name()))?;
        }
        if table.has_part(to) {
            return Err(Error::new(
                SqlState::DUPLICATE_OBJECT,
                format!("table {:?} already has a constraint {to:?}", table.qualified_name()),
            )
            .into());
        }
        if table.primary_key_name() == from {
            table.key_name = Some(to.into());
        }
        *table.options_mut(to) = table.options(from).clone();
        let indexes = table
            .indexes
            .iter_mut()
            .chain(table.extras.unbuilt.iter_mut().map(|unbuilt| &mut unbuilt.index))
            .map(|index| &mut index.name);
        let names = indexes
            .filter(|_| is_index)
            .chain(table.checks.iter_mut().map(|check| &mut check.name))
            .chain(table.foreign_keys.iter_mut().filter(|_| !is_index).map(|key| &mut key.name));
        names.filter(|name| *name == from).for_each(|name| *name = to.into());
        Ok(())
    }

    /// Drops the foreign key `name` of the table `child`: either `child` refers to `table`, or it is `table` itself.
    /// Changes to `table` are left for the caller to store, and those to other tables are stored here.
    pub(super) fn drop_foreign_key(&mut self, table: &mut Table, child: &QualifiedName, name: &str) -> Result<()> {
        let is_own = *child == table.qualified_name();
        let mut other = if is_own { table.clone() } else { self.table_named(child)? };
        let Some(position) = other.foreign_keys.iter().position(|key| key.name == name) else { return Ok(()) };
        let key = other.foreign_keys.remove(position);
        let last = !other.foreign_keys.iter().any(|others| others.table == key.table);
        if is_own {
            *table = other;
        } else {
            put_table(self.txn, other)?;
        }
        // `referenced_by` lists tables, not keys, so it changes with the last key only.
        if last {
            if key.table == table.name {
                table.referenced_by.retain(|referring| *referring != child.encode());
            } else {
                let mut parent = self.table_named(&key.parent())?;
                parent.referenced_by.retain(|referring| *referring != child.encode());
                put_table(self.txn, parent)?;
            }
        }
        Ok(())
    }

    pub(super) fn drop_constraint(
        &mut self,
        table: &mut Table,
        name: &str,
        if_exists: bool,
        cascade: bool,
    ) -> Result<()> {
        if let Some(position) = table.checks.iter().position(|check| check.name == name) {
            table.checks.remove(position);
        } else if table.foreign_keys.iter().any(|key| key.name == name) {
            self.drop_foreign_key(table, &table.qualified_name(), name)?;
        } else if let Some(position) = table.indexes.iter().position(|index| index.constraint && index.name == name) {
            // No foreign key can rely on a deferrable constraint, whose index is not unique.
            if cascade && table.indexes[position].unique {
                let columns: Vec<usize> = table.indexes[position].columns.iter().map(|by| by.column).collect();
                self.drop_references(table, &columns)?;
            }
            self.check_referenced(table, position)?;
            self.remove_index(table, position)?;
        } else if !table.primary_key.is_empty() && name == table.primary_key_name() {
            let columns = table.primary_key.clone();
            if cascade {
                self.drop_references(table, &columns)?;
            }
            if let Some((child, key)) =
                self.references_to(table)?.into_iter().find(|(_, key)| same(&key.referenced, &columns))
            {
                let message = format!("the foreign key {:?} of table {child:?} refers to the primary key", key.name);
                return Err(Error::new(SqlState::DEPENDENT_OBJECTS, message).with_hint("use CASCADE").into());
            }
            // Without a primary key, rows are stored under row numbers.
            let before = table.clone();
            table.primary_key.clear();
            table.key_name = None;
            self.rewrite(&before, table, |_, _| Ok(()))?;
        } else if if_exists {
            self.skip("constraint", name, &format!("of relation {:?} does not exist", table.bare_name()));
        } else {
            let message = format!("table {:?} has no constraint {name:?}", table.qualified_name());
            return Err(Error::new(SqlState::UNDEFINED_OBJECT, message).into());
        }
        Ok(())
    }

    /// Drops the foreign keys that refer to exactly these columns.
    pub(super) fn drop_references(&mut self, table: &mut Table, columns: &[usize]) -> Result<()> {
        for (child, key) in self.references_to(table)? {
            if same(&key.referenced, columns) {
                self.drop_foreign_key(table, &child, &key.name)?;
            }
        }
        Ok(())
    }
}

/// Whether two keys have the same columns, in any order.
fn same(a: &[usize], b: &[usize]) -> bool {
    a.len() == b.len() && a.iter().all(|column| b.contains(column))
}
