//! CREATE TABLE and CREATE VIEW, with columns and constraints.

use super::{Change, Result};
use crate::catalog::{Object, View, put, put_table};
use crate::dml::deferred::Note;
use crate::error::{Error, SqlState};
use crate::executor;
use crate::names::TEMPORARY;
use crate::schema::{Check, Column, Deferral, ForeignKey, IndexColumn, Table};
use crate::syntax::ast::{self, Constraint, ConstraintDef};
use crate::system::Text;

/// The maximum number of columns of a table, as in PostgreSQL.
const MAX_COLUMNS: usize = 1600;

impl Change<'_> {
    pub(super) fn create_table(&mut self, create: &ast::CreateTable) -> Result<()> {
        if create.if_not_exists && matches!(self.object(&create.name.resolved())?, Some(Object::Table(_))) {
            self.skip_existing("relation", &create.name.name);
            return Ok(());
        }
        let (mut table, mut copied) = (self.new_table(create)?, Vec::new());
        for place in 0..=create.columns.len() {
            for like in create.likes.iter().filter(|like| like.place == place) {
                copied.push((like, self.copy_columns(like, &mut table)?));
            }
            if let Some(definition) = create.columns.get(place) {
                self.add_column(&mut table, definition)?;
            }
        }
        // A generated column may read later ones.
        for definition in &create.columns {
            self.generate(&mut table, definition)?;
        }

        // Keys come first, since a foreign key may refer to a key of this table.
        let is_key = |def: &&ConstraintDef| matches!(def.constraint, Constraint::PrimaryKey(_) | Constraint::Unique(_));
        let (keys, others): (Vec<_>, Vec<_>) = create.constraints.iter().partition(is_key);
        let primary = |def: &&&ConstraintDef| matches!(def.constraint, Constraint::PrimaryKey(_));
        if keys.iter().filter(primary).count() > 1 {
            let message = format!("table {:?} has two primary keys", table.qualified_name());
            return Err(Error::new(SqlState::INVALID_TABLE_DEFINITION, message).into());
        }
        for definition in keys.iter().filter(primary) {
            if let Constraint::PrimaryKey(columns) = &definition.constraint {
                self.set_primary_key(&mut table, definition.name.as_deref(), columns, &create.columns)?;
            }
        }
        for definition in keys.into_iter().filter(|def| !primary(&def)) {
            self.add_constraint(&mut table, definition)?;
        }
        for (like, model) in copied {
            self.copy_constraints(like, &model, &mut table)?;
        }
        for name in &create.indexes {
            let column = table.column_position(name)?;
            // A key over the column already has an index.
            let first = |columns: &[IndexColumn]| columns.len() == 1 && columns[0].column == column;
            if table.primary_key != [column] && !table.indexes.iter().any(|index| first(&index.columns)) {
                let name = self.free_name(&table, &[column], "idx")?;
                let columns = vec![IndexColumn { column, descending: false }];
                self.add_index(&mut table, &name, columns, false, false)?;
            }
        }
        for definition in others {
            self.add_constraint(&mut table, definition)?;
        }
        put_table(self.txn, table)
    }

    pub(super) fn new_table(&mut self, create: &ast::CreateTable) -> Result<Table> {
        self.must_be_new(&create.name)?;
        let mut table =
            Table { id: self.new_id()?, ..Table::new(&create.name.resolved().encode(), self.environment.dialect()) };
        table.extras.is_unlogged = create.is_unlogged;
        if create.ends_at_commit {
            Note::Drop(table.id).add(self.txn)?;
        }
        Ok(table)
    }

    /// Makes a new column a generated one, if its definition says so.
    pub(super) fn generate(&self, table: &mut Table, definition: &ast::ColumnDef) -> Result<()> {
        let Some(expr) = &definition.generated else { return Ok(()) };
        let (position, text) = (table.column_position(&definition.name)?, self.qualify(table, expr)?.1);
        self.bind(|binder| binder.immutable(table, &text))?;
        table.extras.generated.insert(position, text);
        for (_, text) in table.extras.generated.iter().filter(|(position, _)| !table.columns[**position].dropped) {
            let (_, reads) = self.bind(|binder| binder.stored_value(table, text))?;
            if table.columns[position].default.is_some()
                || reads.iter().any(|read| table.extras.generated.contains_key(read))
            {
                return Err(Error::new(
                    SqlState::INVALID_OBJECT_DEFINITION,
                    "a generated column can neither have a default nor read a generated column",
                )
                .into());
            }
        }
        self.target(table).map(drop)
    }

    /// Adds a column and returns its position. Its constraints are separate.
    pub(super) fn add_column(&mut self, table: &mut Table, definition: &ast::ColumnDef) -> Result<usize> {
        let ast::ColumnDef { name, datatype, sequence, identity, nullable, default, generated: _ } = definition;

        let position = push_column(
            table,
            Column { name: name.clone(), nullable: nullable.unwrap_or(true), ..self.new_column_of(datatype)? },
        )?;
        self.set_default(table, position, default.as_ref())?;
        if let Some(options) = sequence {
            self.add_sequence(table, position, *identity, options)?;
        }
        Ok(position)
    }

    pub(super) fn set_default(
        &self,
        table: &mut Table,
        position: usize,
        default: Option<&(ast::Expr, String)>,
    ) -> Result<()> {
        table.columns[position].default = None;
        let Some(default) = default else { return Ok(()) };
        let (default, mut text) = self.qualify(table, default)?;
        self.check_default(table, position, &default)?;
        self.freeze(&mut text, Text::Expression(table), Some(position))?;
        table.columns[position].default = Some(text);
        Ok(())
    }

    /// Rejects an invalid default when it is defined, instead of at the first INSERT. A volatile default is only bound, because
    /// running it could take a lock or write.
    pub(super) fn check_default(&self, table: &Table, position: usize, default: &ast::Expr) -> Result<()> {
        let name = &table.columns[position].name;
        let explain = |failure| match failure {
            super::Failure::Sql(mut error) => {
                error.message = format!("the default of column {name:?}: {}", error.message);
                super::Failure::Sql(error)
            }
            failure @ super::Failure::Storage(_) => failure,
        };
        let expr = self.bind(|binder| binder.default(table, position, default)).map_err(explain)?;
        if expr.has_effects() {
            return Ok(());
        }
        match executor::evaluate(&expr, &[], &executor::Context::new(&*self.txn, &[])) {
            Err(failure) if failure.is(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE) => Ok(()),
            result => result.map(drop).map_err(explain),
        }
    }

    pub(super) fn set_primary_key(
        &self,
        table: &mut Table,
        name: Option<&str>,
        columns: &[String],
        definitions: &[ast::ColumnDef],
    ) -> Result<()> {
        if !table.primary_key.is_empty() {
            return Err(Error::new(
                SqlState::INVALID_TABLE_DEFINITION,
                format!("table {:?} already has a primary key", table.qualified_name()),
            )
            .into());
        }
        // The default name is not stored: it follows from the name of the table.
        if let Some(name) = name
            && name != table.primary_key_name()
        {
            if table.has_part(name) {
                let message = format!("table {:?} has two constraints named {name:?}", table.qualified_name());
                return Err(Error::new(SqlState::DUPLICATE_OBJECT, message).into());
            }
            table.key_name = Some(name.to_string());
        } else if name.is_none() && self.is_postgres() && self.is_taken(table, &table.primary_key_name())? {
            table.key_name = Some(self.free_name_of(table, "", "pkey")?);
        }
        for name in columns {
            let position = table.column_position(name)?;
            if table.primary_key.contains(&position) {
                let message = format!("column {name:?} appears twice in the primary key");
                return Err(Error::new(SqlState::DUPLICATE_COLUMN, message).into());
            }
            // A column of the primary key becomes NOT NULL, which an explicit NULL contradicts.
            if definitions.iter().any(|other| other.name == *name && other.nullable == Some(true)) {
                let message = format!("column {name:?} is in the primary key, so it cannot be NULL");
                return Err(Error::new(SqlState::INVALID_TABLE_DEFINITION, message).into());
            }
            table.columns[position].nullable = false;
            table.primary_key.push(position);
        }
        Ok(())
    }

    /// Adds a constraint other than a primary key. UNIQUE is checked for existing rows here; the others are left to
    /// the caller.
    pub(super) fn add_constraint(&mut self, table: &mut Table, definition: &ConstraintDef) -> Result<()> {
        let given = |change: &Self, columns: &[usize], suffix: &str, table: &Table| match &definition.name {
            None => change.free_name(table, columns, suffix),
            Some(name) if table.has_part(name) => {
                let message = format!("table {:?} already has a constraint {name:?}", table.qualified_name());
                Err(Error::new(SqlState::DUPLICATE_OBJECT, message).into())
            }
            Some(name) => Ok(name.clone()),
        };
        match &definition.constraint {
            Constraint::PrimaryKey(_) => unreachable!("a primary key is set by itself"),
            Constraint::Unique(names) => {
                let columns = distinct_columns(table, names, "UNIQUE")?;
                // The primary key is unique already.
                if columns == table.primary_key && definition.name.is_none() {
                    return Ok(());
                }
                let name = given(self, &columns, "key", table)?;
                let columns = columns.into_iter().map(|column| IndexColumn { column, descending: false }).collect();
                let is_deferrable = definition.options.deferral != Deferral::Never;
                self.add_index(table, &name, columns, !is_deferrable, true)?;
                table.options_mut(&name).clone_from(&definition.options);
                if is_deferrable {
                    self.validate(table, &name)?;
                }
            }
            Constraint::Check(condition, text, column_name) => {
                let (condition, text) = self.qualify(table, &(condition.clone(), text.clone()))?;
                let bound = self.bind(|binder| binder.check(table, &condition))?;
                let mut columns: Vec<usize> =
                    column_name.iter().map(|name| table.column_position(name)).collect::<Result<_>>()?;
                // PostgreSQL names a check after its column if it reads only one.
                if self.is_postgres() {
                    columns.clear();
                    bound.for_each_column(&mut |column| columns.push(column));
                    columns.dedup();
                    columns.truncate(usize::from(columns.len() == 1));
                }
                let name = given(self, &columns, "check", table)?;
                table.options_mut(&name).clone_from(&definition.options);
                table.checks.push(Check { name, condition: text });
            }
            Constraint::ForeignKey { columns, table: parent, referenced, on_delete, on_update } => {
                let columns = distinct_columns(table, columns, "FOREIGN KEY")?;
                let name = given(self, &columns, "fkey", table)?;
                table.options_mut(&name).clone_from(&definition.options);
                let parent_name = parent.resolved();
                if parent_name.schema.starts_with(TEMPORARY) && !table.schema_name().starts_with(TEMPORARY) {
                    return Err(Error::new(
                        SqlState::INVALID_TABLE_DEFINITION,
                        "only a temporary table can refer to a temporary table",
                    )
                    .into());
                }
                let own = parent_name == table.qualified_name();
                let mut other = if own { table.clone() } else { self.table(parent)? };
                let referenced = referenced_columns(&other, referenced)?;
                check_reference(table, &columns, &other, &referenced)?;
                let (on_delete, on_update) = (*on_delete, *on_update);
                if own {
                    // Each parent lists its children, so that a write to it can find their rows.
                    if !table.referenced_by.contains(&table.name) {
                        table.referenced_by.push(table.name.clone());
                    }
                } else if !other.referenced_by.contains(&table.name) {
                    other.referenced_by.push(table.name.clone());
                    put_table(self.txn, other)?;
                }

                let key = ForeignKey { name, columns, table: parent_name.encode(), referenced, on_delete, on_update };
                if let Some(column) = table.sets_generated(&key) {
                    let message = format!("foreign key {:?} cannot set the generated column {column:?}", key.name);
                    let hint = "use NO ACTION, RESTRICT or ON DELETE CASCADE";
                    return Err(Error::new(SqlState::SYNTAX_ERROR, message).with_hint(hint).into());
                }
                table.foreign_keys.push(key);
            }
        }
        Ok(())
    }

    pub(super) fn create_view(&mut self, create: &ast::CreateView) -> Result<()> {
        let name = &create.name.resolved();
        let before = match self.object(name)? {
            Some(Object::View(_)) if create.if_not_exists => {
                self.skip_existing("relation", &create.name.name);
                return Ok(());
            }
            Some(Object::View(view)) if create.or_replace => Some(view),
            _ => {
                self.must_be_new(&create.name)?;
                None
            }
        };
        // Binding validates the query, and records the tables and views that it reads.
        let (columns, shapes) = {
            let catalog = self.session();
            let binder = self.binder(&catalog);
            let columns: Vec<String> =
                binder.query(&create.query)?.columns.into_iter().map(|column| column.name).collect();
            (columns, catalog.shapes())
        };
        // OR REPLACE could make a view read itself.
        if shapes.iter().any(|(shape, _)| shape == name) {
            let message = format!("view {name:?} cannot depend on itself");
            return Err(Error::new(SqlState::INVALID_RECURSION, message).into());
        }
        if create.columns.len() > columns.len() {
            let message =
                format!("view {name:?} has {} columns, but {} column names", columns.len(), create.columns.len());
            return Err(Error::new(SqlState::INVALID_TABLE_DEFINITION, message).into());
        }
        let renamed = create.columns.iter().cloned();
        let columns: Vec<String> = renamed.chain(columns.iter().skip(create.columns.len()).cloned()).collect();
        for (position, column) in columns.iter().enumerate() {
            if columns[..position].contains(column) {
                let message = format!("view {name:?} has two columns named {column:?}");
                let error = Error::new(SqlState::DUPLICATE_COLUMN, message);
                return Err(error.with_hint("give one of them another name").into());
            }
        }
        // Other views may read the old columns, so these must stay, in the same order. PostgreSQL has the same rule.
        if let Some(before) = &before
            && !columns.starts_with(&before.columns)
        {
            let message = format!("the new definition of view {name:?} must begin with its existing columns");
            return Err(Error::new(SqlState::INVALID_TABLE_DEFINITION, message).into());
        }
        let readers = before.is_some().then(|| self.meanings(name)).transpose()?;
        let id = match before {
            Some(before) => before.id,
            None => self.new_id()?,
        };
        let view = View {
            id,
            name: name.clone(),
            columns,
            query: self.qualify_query(&create.text)?,
            shapes,
            dialect: self.environment.dialect(),
        };
        put(self.txn, name, Object::View(view))?;
        // Views that read this one must stay valid, and must not form a cycle through it.
        self.check_views(name, false)?;
        readers.map_or(Ok(()), |readers| self.keep_readers_of_view(name, &readers))
    }
}

/// Returns the position of the new column.
pub(super) fn push_column(table: &mut Table, new: Column) -> Result<usize> {
    let name = &new.name;
    if table.columns.iter().any(|column| !column.dropped && column.name == *name) {
        let message = format!("column {name:?} of table {:?} already exists", table.qualified_name());
        return Err(Error::new(SqlState::DUPLICATE_COLUMN, message).into());
    }
    if table.columns.len() == MAX_COLUMNS {
        let message = format!("a table has at most {MAX_COLUMNS} columns, dropped ones included");
        return Err(Error::new(SqlState::PROGRAM_LIMIT_EXCEEDED, message).into());
    }
    table.columns.push(new);
    Ok(table.columns.len() - 1)
}

/// The positions of columns. Naming a column twice is an error.
fn distinct_columns(table: &Table, names: &[String], what: &str) -> Result<Vec<usize>> {
    let mut columns = Vec::with_capacity(names.len());
    for name in names {
        let position = table.column_position(name)?;
        if columns.contains(&position) {
            let message = format!("column {name:?} appears twice in {what}");
            return Err(Error::new(SqlState::DUPLICATE_COLUMN, message).into());
        }
        columns.push(position);
    }
    Ok(columns)
}

/// The columns that a foreign key refers to: those it names, or the primary key.
fn referenced_columns(table: &Table, names: &[String]) -> Result<Vec<usize>> {
    if !names.is_empty() {
        return distinct_columns(table, names, "REFERENCES");
    }
    if table.primary_key.is_empty() {
        let message = format!("table {:?} has no primary key to refer to", table.qualified_name());
        return Err(Error::new(SqlState::INVALID_FOREIGN_KEY, message).into());
    }
    Ok(table.primary_key.clone())
}

/// Fails unless `referenced` is a unique key of `other` whose columns have the types of `columns`.
fn check_reference(table: &Table, columns: &[usize], other: &Table, referenced: &[usize]) -> Result<()> {
    let invalid = |message: String| Err(Error::new(SqlState::INVALID_FOREIGN_KEY, message).into());
    if columns.len() != referenced.len() {
        return invalid(format!("a foreign key has {} columns, but refers to {}", columns.len(), referenced.len()));
    }
    // The columns of a key may be referenced in any order.
    let sorted = |mut columns: Vec<usize>| {
        columns.sort_unstable();
        columns
    };
    let wanted = sorted(referenced.to_vec());
    let is_key = !other.primary_key.is_empty() && sorted(other.primary_key.clone()) == wanted
        || other
            .indexes
            .iter()
            .any(|index| other.is_key(index) && sorted(index.columns.iter().map(|by| by.column).collect()) == wanted);
    if !is_key {
        return invalid(format!(
            "a foreign key must refer to a primary key or unique columns of {:?}",
            other.qualified_name()
        ));
    }
    for (&column, &referenced) in columns.iter().zip(referenced) {
        let (column, referenced) = (&table.columns[column], &other.columns[referenced]);
        if column.datatype.widest() != referenced.datatype.widest() {
            let message = format!(
                "column {:?} is of type {}, and cannot refer to {:?}, which is of type {}",
                column.name, column.datatype, referenced.name, referenced.datatype
            );
            return Err(Error::new(SqlState::DATATYPE_MISMATCH, message).into());
        }
    }
    Ok(())
}
