//! ALTER TABLE.

use sqlparser::dialect::GenericDialect;
use sqlparser::tokenizer::{Token, Tokenizer};

use super::super::algebra::Expr;
use super::super::ast::{self, Alteration, Constraint, ConstraintDef};
use super::super::binder::{column, primary_key_name};
use super::super::catalog::{Object, Statistics, put, put_table, remove};
use super::super::dml::{check_row, has_key, put_row, rows_of, violation};
use super::super::error::{Error, SqlState};
use super::super::executor;
use super::super::locking::claim_table;
use super::super::schema::{Details, IndexColumn, Row, Table};
use super::super::types::{DataType, Value};
use super::sequence::identity_column;
use super::{Change, Result};
use crate::locks::Mode;

impl Change<'_> {
    pub(super) fn alter_table(&mut self, alter: &ast::AlterTable) -> Result<()> {
        if alter.if_exists && self.object(&alter.table.name)?.is_none() {
            return Ok(());
        }
        let mut table = self.table(&alter.table)?;
        claim_table(self.txn, &table, Mode::AccessExclusive);
        // Each operation sees the results of those before it.
        for operation in &alter.operations {
            // Read by its current name, since the previous operation may have been a RENAME.
            table = self.table_named(&table.name)?;
            self.alter(&mut table, operation)?;
            put_table(self.txn, table.clone())?;
        }
        self.check_views(&table.name)
    }

    fn alter(&mut self, table: &mut Table, operation: &Alteration) -> Result<()> {
        match operation {
            Alteration::AddColumn { column, constraints, index, if_not_exists } => {
                let exists = table.columns.iter().any(|other| !other.dropped && other.name == column.name);
                if exists && *if_not_exists {
                    return Ok(());
                }
                let position = self.add_column(table, column)?;
                self.fill(table, position)?;
                for constraint in constraints {
                    self.add(table, constraint)?;
                }
                if *index {
                    let name = self.free_name(table, &[position], "idx")?;
                    let columns = vec![IndexColumn { column: position, descending: false }];
                    self.add_index(table, &name, columns, false, false)?;
                }
                self.check_rows(table)
            }
            Alteration::DropColumn { name, if_exists, cascade } => {
                if *if_exists && !table.columns.iter().any(|column| !column.dropped && column.name == *name) {
                    return Ok(());
                }
                self.drop_column(table, name, *cascade)
            }
            Alteration::RenameColumn { from, to } => self.rename_column(table, from, to),
            Alteration::RenameTable(to) => self.rename_table(table, to),
            Alteration::SetDefault { column: name, default } => {
                let position = column(table, name)?;
                // Evaluated only so that an invalid default fails now, and not at the first INSERT.
                if let Some((default, _)) = default {
                    self.check_default(table, position, default)?;
                }
                table.columns[position].default = default.as_ref().map(|(_, text)| text.clone());
                Ok(())
            }
            Alteration::SetNullable { column: name, nullable } => {
                let position = column(table, name)?;
                if *nullable && table.primary_key.contains(&position) {
                    let message = format!("column {name:?} is in the primary key, so it cannot be NULL");
                    return Err(Error::new(SqlState::INVALID_TABLE_DEFINITION, message).into());
                }
                table.columns[position].nullable = *nullable;
                if *nullable { Ok(()) } else { self.check_rows(table) }
            }
            Alteration::SetType { column: name, datatype, using } => {
                self.set_type(table, name, datatype, using.as_ref())
            }
            Alteration::AddIdentity { column: name, identity, options } => {
                let position = column(table, name)?;
                self.add_sequence(table, position, Some(*identity), options)?;
                self.check_rows(table)
            }
            Alteration::AlterIdentity { column: name, options } => {
                self.alter_owned(table, Some(identity_column(table, name)?), options)
            }
            Alteration::DropIdentity { column: name, if_exists: true }
                if table.columns[column(table, name)?].details.identity.is_none() =>
            {
                Ok(())
            }
            Alteration::DropIdentity { column: name, .. } => {
                let position = identity_column(table, name)?;
                (table.columns[position].default, table.columns[position].details.identity) = (None, None);
                self.drop_owned(table, Some(position))
            }
            Alteration::AddConstraint(definition) => {
                self.add(table, definition)?;
                if matches!(definition.constraint, Constraint::Check(..)) { self.check_rows(table) } else { Ok(()) }
            }
            Alteration::DropConstraint { name, if_exists, cascade } => {
                self.drop_constraint(table, name, *if_exists, *cascade)
            }
        }
    }

    /// Gives the existing rows the default of a new column. They are rewritten only if each gets another value.
    fn fill(&mut self, table: &mut Table, position: usize) -> Result<()> {
        let default = self.bind(|binder| binder.default_of(table, position))?;
        if default.has_effects() {
            return self.rewrite(table, table, |row, context| {
                executor::evaluate(&default, &[], context).map(|value| row[position] = value)
            });
        }
        let (value, column) = (executor::evaluate(&default, &[], &self.context())?, &mut table.columns[position]);
        column.missing = column.details.digits.map_or(Ok(value.clone()), |digits| value.fit(digits))?;
        Ok(())
    }

    /// Adds a constraint, and checks existing rows. For a CHECK, that is left to the caller.
    fn add(&mut self, table: &mut Table, definition: &ConstraintDef) -> Result<()> {
        match &definition.constraint {
            Constraint::PrimaryKey(columns) => {
                if !table.primary_key.is_empty() {
                    let message = format!("table {:?} already has a primary key", table.name);
                    return Err(Error::new(SqlState::INVALID_TABLE_DEFINITION, message).into());
                }
                let before = table.clone();
                // The storage key of every row changes, and with it the entries of all indexes.
                Self::set_primary_key(table, definition.name.as_deref(), columns, &[])?;
                self.rewrite(&before, table, |_, _| Ok(()))
            }
            Constraint::Unique(_) | Constraint::Check(..) => self.add_constraint(table, definition),
            Constraint::ForeignKey { .. } => {
                self.add_constraint(table, definition)?;
                let key = table.foreign_keys.last().expect("it was added just now").clone();
                let parent = if key.table == table.name { table.clone() } else { self.table_named(&key.table)? };
                for row in rows_of(table, &*self.txn)? {
                    let row = row?.1;
                    let values: Vec<Value> = key.columns.iter().map(|&column| row[column].clone()).collect();
                    // As in SQL, a foreign key with a NULL refers to nothing.
                    if values.iter().any(|value| matches!(value, Value::Null)) {
                        continue;
                    }
                    if !has_key(&parent, &key.referenced, &values, &*self.txn)? {
                        return Err(violation(table, &key, &values, &parent));
                    }
                }
                Ok(())
            }
        }
    }

    /// Checks that all rows satisfy NOT NULL, the maximum lengths and the CHECK constraints.
    fn check_rows(&self, table: &Table) -> Result<()> {
        let target = self.target(table)?;
        for row in rows_of(table, &*self.txn)? {
            check_row(&target, row?.1, || self.context())?;
        }
        Ok(())
    }

    /// Changes the type of a column. `using` computes the new values from the old rows; without it they are converted
    /// as in an assignment.
    fn set_type(
        &mut self,
        table: &mut Table,
        name: &str,
        datatype: &ast::TypeName,
        using: Option<&ast::Expr>,
    ) -> Result<()> {
        let position = column(table, name)?;
        let new = self.bind(|binder| binder.column_of(datatype))?;
        let foreign = table.foreign_keys.iter().any(|key| key.columns.contains(&position))
            || self.references_to(table)?.iter().any(|(_, key)| key.referenced.contains(&position));
        if foreign && new.datatype.widest() != table.columns[position].datatype.widest() {
            let message = format!("column {name:?} of table {:?} is in a foreign key", table.name);
            return Err(Error::new(SqlState::DEPENDENT_OBJECTS, message).with_hint("drop that first").into());
        }
        let before = table.clone();
        let changed = &mut table.columns[position];
        // All rows are rewritten, so none will be older than the column.
        (changed.datatype, changed.max_length, changed.missing) = (new.datatype, new.max_length, Value::Null);
        changed.details = Details { identity: changed.details.identity, ..new.details };
        if changed.details.identity.is_some() {
            self.alter_owned(table, Some(position), &[ast::SequenceOption::Type(new.datatype)])?;
        }
        let own = ast::Expr::Column { table: None, name: name.to_string(), position: ast::Position::default() };
        let using = self.bind(|binder| binder.conversion(&before, table, position, using.unwrap_or(&own)))?;
        // The stored text of the default must also be valid for the new type.
        if let Some(default) = &before.columns[position].default {
            let default = super::super::parse::parse_expression(default)?;
            self.check_default(table, position, &default)?;
        }
        self.rewrite(&before, table, |row, context| {
            executor::evaluate(&using, row, context).map(|value| row[position] = value)
        })?;
        // The statistics hold values of the old type.
        Statistics::remove(self.txn, table.id)
    }

    /// Changes all rows of `before`, and stores them as rows of `table`, perhaps under new keys.
    pub(super) fn rewrite(
        &mut self,
        before: &Table,
        table: &Table,
        change: impl Fn(&mut Row, &executor::Context<'_>) -> Result<()>,
    ) -> Result<()> {
        let target = self.target(table)?;
        // The new rows are computed before anything is deleted, since the scan reads the same keys.
        let mut rows: Vec<Row> = rows_of(before, &*self.txn)?.map(|row| Ok(row?.1)).collect::<Result<_>>()?;
        rows.iter_mut().try_for_each(|row| change(row, &self.context()))?;
        self.clear(before.whole_range())?;
        for row in rows {
            put_row(table, &check_row(&target, row, || self.context())?, self.txn)?;
        }
        Ok(())
    }

    pub(super) fn drop_column(&mut self, table: &mut Table, name: &str, cascade: bool) -> Result<()> {
        let position = column(table, name)?;
        let dependent = |message: String| Error::new(SqlState::DEPENDENT_OBJECTS, message);
        if table.primary_key.contains(&position) {
            let message = format!("column {name:?} is in the primary key of table {:?}", table.name);
            return Err(dependent(message).with_hint("drop the primary key first").into());
        }
        for (child, key) in self.references_to(table)? {
            if key.referenced.contains(&position) {
                if !cascade {
                    let message =
                        format!("the foreign key {:?} of table {child:?} refers to column {name:?}", key.name);
                    return Err(dependent(message).with_hint("use CASCADE").into());
                }
                self.drop_foreign_key(table, &child, &key.name)?;
            }
        }
        let own: Vec<String> = table
            .foreign_keys
            .iter()
            .filter(|key| key.columns.contains(&position))
            .map(|key| key.name.clone())
            .collect();
        for key in own {
            let table_name = table.name.clone();
            self.drop_foreign_key(table, &table_name, &key)?;
        }
        // CHECK constraints and indexes that use the column are dropped with it, even without CASCADE, as in
        // PostgreSQL.
        let target = self.target(table)?;
        table.checks.retain(|check| {
            let condition = &target.checks.iter().find(|other| other.name == check.name).expect("it is of this table");
            let mut uses = false;
            condition.condition.walk(0, &mut |_, expr| uses |= *expr == Expr::Column(position));
            !uses
        });
        while let Some(index) =
            table.indexes.iter().position(|index| index.columns.iter().any(|by| by.column == position))
        {
            self.remove_index(table, index)?;
        }
        self.drop_owned(table, Some(position))?;
        // The column stays in stored rows, so it keeps its place; new rows have NULL there.
        let column = &mut table.columns[position];
        (column.dropped, column.nullable, column.default) = (true, true, None);
        // Its type may be dropped later.
        if !column.datatype.is_basic() {
            column.datatype = DataType::Text;
        }
        (column.max_length, column.details) = Default::default();
        column.name = String::new();
        Ok(())
    }

    /// Drops the foreign key `name` of the table `child`: either `child` refers to `table`, or it is `table` itself.
    /// Changes to `table` are left for the caller to store, and those to other tables are stored here.
    fn drop_foreign_key(&mut self, table: &mut Table, child: &str, name: &str) -> Result<()> {
        let mut other = if child == table.name { table.clone() } else { self.table_named(child)? };
        let Some(position) = other.foreign_keys.iter().position(|key| key.name == name) else { return Ok(()) };
        let key = other.foreign_keys.remove(position);
        let last = !other.foreign_keys.iter().any(|others| others.table == key.table);
        if child == table.name {
            *table = other;
        } else {
            put_table(self.txn, other)?;
        }
        // `referenced_by` lists tables, not keys, so it changes with the last key only.
        if last {
            if key.table == table.name {
                table.referenced_by.retain(|referring| referring != child);
            } else {
                let mut parent = self.table_named(&key.table)?;
                parent.referenced_by.retain(|referring| referring != child);
                put_table(self.txn, parent)?;
            }
        }
        Ok(())
    }

    fn drop_constraint(&mut self, table: &mut Table, name: &str, if_exists: bool, cascade: bool) -> Result<()> {
        if let Some(position) = table.checks.iter().position(|check| check.name == name) {
            table.checks.remove(position);
        } else if table.foreign_keys.iter().any(|key| key.name == name) {
            let child = table.name.clone();
            self.drop_foreign_key(table, &child, name)?;
        } else if let Some(position) = table.indexes.iter().position(|index| index.constraint && index.name == name) {
            if cascade {
                let columns: Vec<usize> = table.indexes[position].columns.iter().map(|by| by.column).collect();
                self.drop_references(table, &columns)?;
            }
            self.check_referenced(table, position)?;
            self.remove_index(table, position)?;
        } else if !table.primary_key.is_empty() && name == primary_key_name(table) {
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
        } else if !if_exists {
            let message = format!("table {:?} has no constraint {name:?}", table.name);
            return Err(Error::new(SqlState::UNDEFINED_OBJECT, message).into());
        }
        Ok(())
    }

    /// Drops the foreign keys that refer to exactly these columns.
    fn drop_references(&mut self, table: &mut Table, columns: &[usize]) -> Result<()> {
        for (child, key) in self.references_to(table)? {
            if same(&key.referenced, columns) {
                self.drop_foreign_key(table, &child, &key.name)?;
            }
        }
        Ok(())
    }

    fn rename_column(&mut self, table: &mut Table, from: &str, to: &str) -> Result<()> {
        let position = column(table, from)?;
        if table.columns.iter().any(|column| !column.dropped && column.name == to) {
            let message = format!("column {to:?} of table {:?} already exists", table.name);
            return Err(Error::new(SqlState::DUPLICATE_COLUMN, message).into());
        }
        // The text of each condition is rewritten word by word, which might also hit something else of that name. The
        // bound conditions refer to positions, so they must be the same as before.
        let before = self.target(table)?;
        table.columns[position].name = to.to_string();
        for check in &mut table.checks {
            check.condition = rename_in(&check.condition, from, to);
        }
        let after = self.target(table)?;
        let same = before.checks.iter().zip(&after.checks).all(|(a, b)| a.condition == b.condition);
        if !same {
            let message = format!("a CHECK constraint of table {:?} names column {from:?}", table.name);
            return Err(Error::new(SqlState::DEPENDENT_OBJECTS, message).with_hint("drop it first").into());
        }
        Ok(())
    }

    fn rename_table(&mut self, table: &mut Table, to: &str) -> Result<()> {
        self.must_be_free(&ast::Name { schema: None, name: to.to_string(), position: ast::Position::default() })?;
        let from = std::mem::replace(&mut table.name, to.to_string());
        // A view stores the text of its query, which would not find the table under its new name.
        if let Some(view) = self.catalog().dependents(&from)?.first() {
            let message = format!("view {:?} depends on table {from:?}", view.name);
            return Err(Error::new(SqlState::DEPENDENT_OBJECTS, message).with_hint("drop it first").into());
        }
        // Foreign keys store the names of both tables.
        for key in &mut table.foreign_keys {
            if key.table == from {
                key.table = to.to_string();
            } else {
                let mut parent = self.table_named(&key.table)?;
                for child in parent.referenced_by.iter_mut().filter(|child| **child == from) {
                    *child = to.to_string();
                }
                put_table(self.txn, parent)?;
            }
        }
        for name in &mut table.referenced_by {
            if *name == from {
                *name = to.to_string();
                continue;
            }
            let mut child = self.table_named(name)?;
            for key in child.foreign_keys.iter_mut().filter(|key| key.table == from) {
                key.table = to.to_string();
            }
            put_table(self.txn, child)?;
        }
        for index in &table.indexes {
            put(self.txn, &index.name, Object::Index(to.to_string()))?;
        }
        remove(self.txn, &from)?;
        // A CHECK that names the table as `table.column` no longer binds, and fails here.
        self.target(table)?;
        Ok(())
    }

    /// Fails if a view that reads `name`, directly or through other views, is no longer valid.
    pub(super) fn check_views(&self, name: &str) -> Result<()> {
        let (mut names, mut next) = (vec![name.to_string()], 0);
        while let Some(name) = names.get(next) {
            next += 1;
            for view in self.catalog().dependents(name)? {
                let bound = self.bind(|binder| binder.view(&view));
                let broken = match bound {
                    Ok(query) => query.columns.len() < view.columns.len(),
                    Err(super::Failure::Sql(_)) => true,
                    Err(failure) => return Err(failure),
                };
                if broken {
                    let message = format!("view {:?} depends on this and would become invalid", view.name);
                    return Err(Error::new(SqlState::DEPENDENT_OBJECTS, message).with_hint("drop it first").into());
                }
                if !names.contains(&view.name) {
                    names.push(view.name);
                }
            }
        }
        Ok(())
    }
}

/// Whether two keys have the same columns, in any order.
fn same(a: &[usize], b: &[usize]) -> bool {
    a.len() == b.len() && a.iter().all(|column| b.contains(column))
}

/// Renames a column in the text of a condition: every identifier of that name, unless a parenthesis follows, which
/// makes it a function.
pub(super) fn rename_in(condition: &str, from: &str, to: &str) -> String {
    // Without unescaping, tokens are written back exactly as they were.
    let tokens = Tokenizer::new(&GenericDialect {}, condition).with_unescape(false).tokenize();
    let Ok(tokens) = tokens else { return condition.to_string() };
    let mut text = String::with_capacity(condition.len());
    for (position, token) in tokens.iter().enumerate() {
        let named = match token {
            Token::Word(word) if word.quote_style.is_some() => word.value.replace("\"\"", "\"") == from,
            Token::Word(word) => word.value.to_ascii_lowercase() == from,
            _ => false,
        };
        let next = tokens[position + 1..].iter().find(|token| !matches!(token, Token::Whitespace(_)));
        if named && next != Some(&Token::LParen) {
            text.push('"');
            text.push_str(&to.replace('"', "\"\""));
            text.push('"');
        } else {
            text.push_str(&token.to_string());
        }
    }
    text
}
