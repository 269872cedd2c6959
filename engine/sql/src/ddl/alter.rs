//! ALTER TABLE.

use super::index::must_have_index;
use super::passes::{self, Pass};
use super::sequence::identity_column;
use super::views::Outline;
use super::{Change, Result};
use crate::algebra::Expr;
use crate::catalog::{Object, Statistics, put_table, referrers};
use crate::dml::deferred;
use crate::error::{Error, SqlState};
use crate::executor::{self, Spool};
use crate::locking::claim_table;
use crate::schema::{Column, Details, IndexColumn, Row, Table};
use crate::syntax::ast::{self, Alteration};
use crate::syntax::{Lexer, Token};
use crate::types::{DataType, Value};
use engine_mvcc::locks::Mode;

/// The changes of types in one ALTER TABLE.
struct Conversion {
    /// The names of the columns, with their new types.
    columns: Vec<(String, Column)>,
    /// All rows, with the new values.
    rows: Spool,
}

impl Change<'_> {
    pub(super) fn alter_table(&mut self, alter: &ast::AlterTable) -> Result<()> {
        match self.object(&alter.table.resolved())? {
            None if alter.if_exists => {
                self.skip_missing("relation", &alter.table.name);
                return Ok(());
            }
            Some(Object::View(view)) => return self.alter_view(view, alter),
            _ => {}
        }
        let mut table = self.table(&alter.table)?;
        referrers::complete(self.txn)?;
        let before = self.meanings(&alter.table.resolved())?;
        claim_table(self.txn, &table, Mode::AccessExclusive);
        let suits_view = |operation| matches!(operation, &Alteration::RenameColumn { .. } | &Alteration::Tune { .. });
        if table.extras.view.is_some() && !alter.operations.iter().all(suits_view) {
            return Err(Error::unsupported("this change of a materialized view").into());
        }
        let mut rest = &alter.operations[..];
        while !rest.is_empty() {
            let together;
            (together, rest) = rest.split_at(passes::together(&table, rest));
            self.check_new_types(&before.conditions, &table, together)?;
            self.alter_together(&mut table, together)?;
            if let [Alteration::RenameColumn { from, to }] = together {
                self.follow_renamed_column(&before, from, to)?;
                table = self.table(&alter.table)?;
            }
        }
        let cascades =
            alter.operations.iter().any(|operation| matches!(operation, Alteration::DropColumn { cascade: true, .. }));
        self.keep_meanings(&table.qualified_name(), &before, cascades)?;
        if let [Alteration::RenameColumn { .. }] = alter.operations[..] {
            self.keep_views(&table.qualified_name(), &before, Outline::eq, false)?;
        }
        Ok(())
    }

    /// Runs operations in the order of their [passes]. All changes of types read the rows as they were before.
    fn alter_together(&mut self, table: &mut Table, operations: &[Alteration]) -> Result<()> {
        let mut conversion = self.convert_rows(table, operations)?;
        let mut operations: Vec<&Alteration> = operations.iter().collect();
        operations.sort_by_key(|operation| Pass::of(operation));
        for operation in operations {
            if Pass::of(operation) != Pass::Types {
                self.alter(table, operation)?;
            } else if let Some(conversion) = conversion.take() {
                self.set_types(table, conversion)?;
            }
            put_table(self.txn, table.clone())?;
            *table = self.table_named(&table.qualified_name())?;
        }
        Ok(())
    }

    pub(super) fn alter(&mut self, table: &mut Table, operation: &Alteration) -> Result<()> {
        match operation {
            Alteration::SwitchTriggers { name, disables } => super::trigger::switch(table, name.as_deref(), *disables),
            Alteration::EnableRowSecurity(is_enabled) => {
                table.extras.security.is_enabled = *is_enabled;
                Ok(())
            }
            Alteration::ForceRowSecurity(is_forced) => {
                table.extras.security.is_forced = *is_forced;
                Ok(())
            }
            Alteration::AddColumn { column, constraints, index, if_not_exists } => {
                let exists = table.columns.iter().any(|other| !other.dropped && other.name == column.name);
                if exists && *if_not_exists {
                    self.skip("column", &column.name, &format!("of relation {:?} already exists", table.bare_name()));
                    return Ok(());
                }
                self.check_word_is_free(table, &column.name)?;
                let position = self.add_column(table, column)?;
                self.generate(table, column)?;
                self.fill(table, position)?;
                for constraint in constraints {
                    self.add(table, constraint)?;
                }
                if *index {
                    let name = self.free_name(table, &[position], "idx")?;
                    let columns = vec![IndexColumn { column: position, descending: false }];
                    self.add_index(table, &name, columns, false, false)?;
                }
                // The rows have been checked if they were rewritten.
                self.check_one_row(table)
            }
            Alteration::DropColumn { name, if_exists, cascade } => {
                if *if_exists && !table.columns.iter().any(|column| !column.dropped && column.name == *name) {
                    self.skip("column", name, &format!("of relation {:?} does not exist", table.bare_name()));
                    return Ok(());
                }
                self.drop_column(table, name, *cascade)
            }
            Alteration::RenameColumn { from, to } => self.rename_column(table, from, to),
            Alteration::RenameConstraint { from, to } => self.rename_part(table, from, to, false),
            Alteration::ValidateConstraint(name) => {
                table.options_mut(name).is_unvalidated = false;
                self.validate(table, name)
            }
            Alteration::SetDeferral(name, deferral) => Self::set_deferral(table, name, *deferral),
            Alteration::SetOwner(role) => self.set_owner(table.id, role),
            Alteration::SetLogged(is_logged) => {
                table.extras.is_unlogged = !is_logged;
                Ok(())
            }
            Alteration::DropExpression(name) => drop_expression(table, name),
            Alteration::SetIdentity(name, identity) => {
                identity_column(table, name).map(|position| table.columns[position].details.identity = Some(*identity))
            }
            Alteration::Tune { clause, column, index } => {
                column.iter().try_for_each(|name| table.column_position(name).map(drop))?;
                index.iter().try_for_each(|name| must_have_index(table, name))?;
                self.notice(format!("{clause} has no effect"));
                Ok(())
            }
            Alteration::SetDefault { column: name, .. } | Alteration::SetNullable { column: name, nullable: true }
                if table.columns[table.column_position(name)?].details.identity.is_some() =>
            {
                Err(Error::new(SqlState::SYNTAX_ERROR, format!("{name:?} is an identity column"))
                    .with_hint("use DROP IDENTITY")
                    .into())
            }
            Alteration::SetDefault { column: name, .. }
                if table.extras.generated.contains_key(&table.column_position(name)?) =>
            {
                Err(Error::new(SqlState::SYNTAX_ERROR, format!("{name:?} is a generated column"))
                    .with_hint("use DROP EXPRESSION")
                    .into())
            }
            Alteration::SetDefault { column: name, default } => {
                self.set_default(table, table.column_position(name)?, default.as_ref())
            }
            Alteration::AdoptIndex { name, index, is_primary } => {
                self.adopt_index(table, name.as_ref().unwrap_or(index), index, *is_primary)
            }
            Alteration::SetNullable { column: name, nullable } => {
                let position = table.column_position(name)?;
                if *nullable && table.primary_key.contains(&position) {
                    let message = format!("column {name:?} is in the primary key, so it cannot be NULL");
                    return Err(Error::new(SqlState::INVALID_TABLE_DEFINITION, message).into());
                }
                table.columns[position].nullable = *nullable;
                if *nullable { Ok(()) } else { self.check_rows(table) }
            }
            Alteration::SetType { .. } => unreachable!("all types of a statement change together"),
            Alteration::AddIdentity { column: name, identity, options } => {
                let position = table.column_position(name)?;
                self.add_sequence(table, position, Some(*identity), options)?;
                self.check_rows(table)
            }
            Alteration::AlterIdentity { column: name, options } => {
                self.alter_owned(table, Some(identity_column(table, name)?), options)
            }
            Alteration::DropIdentity { column: name, if_exists: true }
                if table.columns[table.column_position(name)?].details.identity.is_none() =>
            {
                self.skip("column", name, &format!("of relation {:?} is not an identity column", table.bare_name()));
                Ok(())
            }
            Alteration::DropIdentity { column: name, .. } => {
                let position = identity_column(table, name)?;
                (table.columns[position].default, table.columns[position].details.identity) = (None, None);
                self.drop_sequences_of(table, position, false)
            }
            Alteration::AddConstraint(definition) => self.add(table, definition),
            Alteration::DropConstraint { name, if_exists, cascade } => {
                self.drop_constraint(table, name, *if_exists, *cascade)
            }
        }
    }

    /// Gives the existing rows the default of a new column. They are rewritten only if each gets another value.
    fn fill(&mut self, table: &mut Table, position: usize) -> Result<()> {
        let default = self.bind(|binder| binder.default_of(table, position))?;
        if default.has_effects() || table.extras.generated.contains_key(&position) {
            return self.rewrite(&table.clone(), table, |row, context| {
                executor::evaluate(&default, &[], context).map(|value| row[position] = value)
            });
        }
        let (value, column) = (executor::evaluate(&default, &[], &self.context())?, &mut table.columns[position]);
        column.missing = column.details.digits.map_or(Ok(value.clone()), |digits| value.fit(digits))?;
        if let Some(length) = column.max_length {
            // A default that is too long stays so, and fails the check of the rows if there are any.
            column.missing.fit_length(length);
        }
        Ok(())
    }

    /// Computes the new values for all changes of types, each from the old row: with USING, or else as in an assignment.
    fn convert_rows(&self, table: &Table, operations: &[Alteration]) -> Result<Option<Conversion>> {
        let (mut after, mut columns, mut values) = (table.clone(), Vec::new(), Vec::new());
        for operation in operations {
            let Alteration::SetType { column: name, datatype, using } = operation else { continue };
            let (position, new) = (table.column_position(name)?, self.new_column_of(datatype)?);
            if values.iter().any(|(other, _)| *other == position) {
                return Err(Error::unsupported(format!("changing the type of column {name:?} twice")).into());
            }
            if using.is_some() && table.extras.generated.contains_key(&position) {
                let message = format!("column {name:?} is generated, so USING cannot give it values");
                return Err(Error::new(SqlState::INVALID_COLUMN_DEFINITION, message)
                    .with_hint("leave USING out")
                    .into());
            }
            after.columns[position].datatype = new.datatype;
            let own = ast::Expr::Column { table: None, name: name.clone(), position: ast::Position::default() };
            let using = using.as_ref().unwrap_or(&own);
            values.push((position, self.bind(|binder| binder.conversion(table, &after, position, using))?));
            columns.push((name.clone(), new));
        }
        if columns.is_empty() {
            return Ok(None);
        }
        let convert = |old: Row| {
            let (mut new, context) = (old.clone(), self.context());
            for (position, value) in &values {
                new[*position] = executor::evaluate(value, &old, &context)?;
            }
            Ok(new)
        };
        let rows = self.changed_rows(table, convert)?;
        Ok(Some(Conversion { columns, rows }))
    }

    fn is_in_foreign_key(&self, table: &Table, position: usize) -> Result<bool> {
        Ok(table.foreign_keys.iter().any(|key| key.columns.contains(&position))
            || self.references_to(table)?.iter().any(|(_, key)| key.referenced.contains(&position)))
    }

    /// Gives a column another type. Returns whether it is in a foreign key.
    fn set_type(&mut self, table: &mut Table, position: usize, new: Column) -> Result<bool> {
        let foreign = self.is_in_foreign_key(table, position)?;
        let old = &table.columns[position];
        if foreign && new.datatype.widest() != old.datatype.widest() {
            let message = format!("column {:?} of table {:?} is in a foreign key", old.name, table.qualified_name());
            return Err(Error::new(SqlState::DEPENDENT_OBJECTS, message).with_hint("drop that first").into());
        }
        let changed = &mut table.columns[position];
        // All rows are rewritten, so none will be older than the column.
        (changed.datatype, changed.max_length, changed.missing) = (new.datatype, new.max_length, Value::Null);
        changed.details = Details { identity: changed.details.identity, ..new.details };
        if changed.details.identity.is_some() {
            self.alter_owned(table, Some(position), &[ast::SequenceOption::Type(new.datatype)])?;
        }
        // The stored text of the default must also be valid for the new type.
        if let Some(default) = &table.columns[position].default {
            let default = crate::syntax::parse_expression(default)?;
            self.check_default(table, position, &default)?;
        }
        Ok(foreign)
    }

    /// Changes the types of columns, and stores the converted rows. Constraints need to hold only for the finished rows.
    fn set_types(&mut self, table: &mut Table, Conversion { columns, rows }: Conversion) -> Result<()> {
        let (before, mut in_foreign_keys) = (table.clone(), Vec::new());
        for (name, new) in columns {
            let position = table.column_position(&name)?;
            if self.set_type(table, position, new)? {
                in_foreign_keys.push(position);
            }
        }
        for (at, text) in table.extras.generated.clone() {
            // An expression of an earlier version need not be immutable, but one that is must stay so.
            let was_immutable = self.bind(|binder| binder.is_immutable(&before, &text))?;
            let (datatype, _) = self.bind(|binder| {
                if was_immutable { binder.immutable(table, &text) } else { binder.stored_value(table, &text) }
            })?;
            if table.columns[at].dropped {
                table.columns[at].datatype = datatype;
            } else if self.is_in_foreign_key(table, at)? {
                // It is computed again, from the converted values.
                in_foreign_keys.push(at);
            }
        }
        table
            .extras
            .triggers
            .iter()
            .try_for_each(|trigger| self.bind(|binder| binder.when(table, trigger).map(drop)))?;
        // A deferred violation has values of the old type.
        deferred::check(&[], self.txn)?;
        self.replace_rows(&before, table, rows)?;
        for index in table.indexes.iter().filter(|index| index.constraint && !index.unique) {
            self.validate(table, &index.name)?;
        }
        for position in in_foreign_keys {
            self.validate_references(table, position)?;
        }
        // The statistics hold values of the old type.
        Statistics::remove(self.txn, table.id)
    }

    pub(super) fn drop_column(&mut self, table: &mut Table, name: &str, cascade: bool) -> Result<()> {
        let position = table.column_position(name)?;
        let dependent = |message: String| Error::new(SqlState::DEPENDENT_OBJECTS, message);
        if table.primary_key.contains(&position) && self.is_postgres() {
            self.drop_constraint(table, &table.primary_key_name(), false, cascade)?;
        } else if table.primary_key.contains(&position) {
            let message = format!("column {name:?} is in the primary key of table {:?}", table.qualified_name());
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
            self.drop_foreign_key(table, &table.qualified_name(), &key)?;
        }
        // CHECK constraints and indexes that use the column are dropped with it, even without CASCADE, as in
        // PostgreSQL.
        let target = self.target(table)?;
        table.checks.retain(|check| {
            let condition = &target
                .checks
                .iter()
                .find(|other| other.rule.of_table() == Some(&*check.name))
                .expect("it is of this table");
            let mut uses = false;
            condition.condition.walk(0, &mut |_, expr| uses |= *expr == Expr::Column(position));
            !uses
        });
        let mut gone = vec![position];
        for (other, expr) in &target.generated {
            expr.for_each_column(&mut |read| gone.extend((read == position).then_some(*other)));
        }
        while let Some(other) =
            gone[1..].iter().map(|&at| &table.columns[at]).find(|other| !other.dropped).map(|other| other.name.clone())
        {
            if !cascade {
                return Err(dependent(format!("the generated column {other:?} reads column {name:?}"))
                    .with_hint("use CASCADE")
                    .into());
            }
            self.drop_column(table, &other, true)?;
        }
        let user = |table: &Table| {
            table.all_indexes().position(|index| {
                index
                    .columns
                    .iter()
                    .map(|by| &by.column)
                    .chain(&table.options(&index.name).included)
                    .any(|column| gone.contains(column))
            })
        };
        while let Some(index) = user(table) {
            // A key may only INCLUDE the column.
            self.release_key(table, index, cascade)?;
            self.remove_index(table, index)?;
        }
        self.change_properties(table.id, |properties| _ = properties.comments.remove(&Some(position)))?;
        super::trigger::release_column(table, position, cascade)?;
        self.drop_sequences_of(table, position, cascade)?;
        retire(table, position);
        Ok(())
    }

    fn rename_column(&mut self, table: &mut Table, from: &str, to: &str) -> Result<()> {
        let position = table.column_position(from)?;
        if table.columns.iter().any(|column| !column.dropped && column.name == to) {
            let message = format!("column {to:?} of table {:?} already exists", table.qualified_name());
            return Err(Error::new(SqlState::DUPLICATE_COLUMN, message).into());
        }
        // The text of each condition is rewritten word by word, which might also hit something else of that name. The
        // bound conditions refer to positions, so they must be the same as before.
        let before = self.target(table)?;
        table.columns[position].name = to.to_string();
        for text in table.expressions_mut() {
            *text = rename_in(text, from, to);
        }
        let after = self.target(table)?;
        let same = before.checks.iter().zip(&after.checks).all(|(a, b)| a.condition == b.condition);
        if !same || before.generated != after.generated {
            let message = format!("a CHECK constraint of table {:?} names column {from:?}", table.qualified_name());
            return Err(Error::new(SqlState::DEPENDENT_OBJECTS, message).with_hint("drop it first").into());
        }
        Ok(())
    }
}

/// Renames a column in the text of a condition: every identifier of that name, unless it is a function, a type,
/// a table or a schema.
pub(super) fn rename_in(condition: &str, from: &str, to: &str) -> String {
    let tokens: Vec<Token<'_>> = Lexer::new(condition).collect();
    let (mut text, mut copied) = (String::with_capacity(condition.len()), 0);
    for (at, token) in tokens.iter().enumerate().filter(|(_, token)| token.name().as_deref() == Some(from)) {
        // The token before the whole of `schema.name`.
        let qualifiers = tokens[..at].rchunks_exact(2).take_while(|pair| pair[1].is(".")).count();
        let is_type = tokens[..at - 2 * qualifiers].last().is_some_and(|before| before.is("::") || before.text == "AS");
        let is_other = tokens.get(at + 1).is_some_and(|next| next.is("(") || next.is("."));
        if !is_type && !is_other {
            text.extend([&condition[copied..token.offset], "\"", &to.replace('"', "\"\""), "\""]);
            copied = token.end();
        }
    }
    text + &condition[copied..]
}

pub(super) fn retire(table: &mut Table, position: usize) {
    table.extras.generated.remove(&position);
    table.extras.indexing.computed.remove(&position);
    // The column stays in stored rows, so it keeps its place; new rows have NULL there.
    let column = &mut table.columns[position];
    (column.dropped, column.nullable, column.default) = (true, true, None);
    // Its type may be dropped later.
    if !column.datatype.is_basic() {
        column.datatype = DataType::Text;
    }
    (column.max_length, column.details) = Default::default();
    column.name = String::new();
}

/// Turns a generated column into an ordinary one, which keeps its values.
fn drop_expression(table: &mut Table, name: &str) -> Result<()> {
    let position = table.column_position(name)?;
    if table.extras.generated.remove(&position).is_none() {
        let message = format!("column {name:?} is not a stored generated column");
        return Err(Error::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, message).into());
    }
    Ok(())
}
