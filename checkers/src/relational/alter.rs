//! Changes of a table. Each one changes the definition, and then all rows must fit the new one.

use std::sync::Arc;

use super::database::{Constraint, Row, Table, are_distinct, is_same_set};
use super::expression::Scope;
use super::run::Run;
use super::statement::{Alteration, Column, Expr, ForeignKey, Index, IndexForm, KeyAction, Name, Rule, Timing};
use super::value::{Type, Value};
use super::{Judged, Refusal, Stop, require};

impl Run {
    pub(super) fn alter(&mut self, name: Name, change: &Alteration) -> Judged<()> {
        // DROP INDEX does not name the table, and so does not notice that it is missing.
        require(
            self.database.tables.contains_key(&name) || !matches!(change, Alteration::Drop { is_index: true, .. }),
        )?;
        let before = self.database.table(name)?;
        let table = self.database.table_mut(name);
        match change {
            Alteration::AddColumn(column) => self.add_column(name, column)?,
            Alteration::DropColumn { name: column, cascade } => self.drop_column(name, *column, *cascade)?,
            Alteration::RenameColumn { from, to } => self.rename_column(name, *from, *to)?,
            Alteration::SetTypes(changes) => self.set_types(name, changes)?,
            Alteration::SetNotNull(column, not_null) => {
                table.column_mut(*column)?.not_null = *not_null;
                let is_in_key = before.primary_key().is_some_and(|key| key.keys.contains(&Expr::Column(*column)));
                self.refuse_if(is_in_key && !not_null, Refusal::InvalidTable);
            }
            Alteration::SetDefault(column, default) => {
                let column = table.column_mut(*column)?;
                column.default.clone_from(default);
                let (datatype, is_generated) = (column.datatype, column.generated.is_some());
                self.check_default(datatype, default.as_ref())?;
                self.refuse_if(is_generated, Refusal::Syntax);
            }
            Alteration::DropExpression(column) => require(table.column_mut(*column)?.generated.take().is_some())?,
            Alteration::Add { name: own, rule, is_valid } => self.add_rule(name, *own, rule, *is_valid)?,
            Alteration::Validate(own) => {
                let constraint = table.constraint_mut(*own)?;
                require(!matches!(constraint.rule, Rule::Index(_)))?;
                constraint.is_valid = true;
                table.rows.values_mut().for_each(|row| _ = row.excused.remove(&Some(*own)));
            }
            Alteration::SetTiming(own, timing) => {
                let constraint = table.constraint_mut(*own)?;
                require(constraint.is_valid)?;
                match &mut constraint.rule {
                    Rule::Foreign(key) => key.timing = *timing,
                    Rule::Index(index) if !index.is_constraint() => return Err(Stop::Undefined),
                    _ => return Err(Stop::Refused(Refusal::WrongObject)),
                }
            }
            Alteration::Drop { name: own, is_index, cascade } => self.drop_rule(name, *own, *is_index, *cascade)?,
            Alteration::Adopt { name: own, is_primary } => {
                let Rule::Index(index) = &before.constraint(*own)?.rule else { return Err(Stop::Undefined) };
                require(index.form == IndexForm::UniqueIndex)?;
                table.constraints.retain(|constraint| constraint.name != Some(*own));
                let form = if *is_primary {
                    IndexForm::PrimaryKey
                } else {
                    IndexForm::UniqueConstraint(Timing::NotDeferrable)
                };
                self.add_rule(name, *own, &Rule::Index(Index { form, ..index.clone() }), true)?;
            }
            Alteration::CreateTrigger { name: own, trigger } => self.create_trigger(name, *own, trigger)?,
            Alteration::EnableTrigger(own, enables) => table.triggers.get_mut(own).ok_or(Stop::Undefined)?.1 = *enables,
            Alteration::DropTrigger(own) => require(table.triggers.remove(own).is_some())?,
            Alteration::Rename(to) => return self.rename_table(name, *to),
        }
        self.check_rows(name)
    }

    /// Computes the generated columns again, and checks all constraints but those that are NOT VALID.
    fn check_rows(&mut self, name: Name) -> Judged<()> {
        let mut table = Table::clone(&*self.database.table(name)?);
        table.constraints.retain(|constraint| constraint.is_valid);
        for (id, row) in std::mem::take(&mut table.rows) {
            let row = self.complete(&table, row)?;
            self.database.table_mut(name).rows.insert(id, row);
        }
        self.certain.extend(self.database.violations(|_| true)?);
        Ok(())
    }

    /// A default beyond the limits of its type may be refused at once, or only when it is used.
    pub(super) fn check_default(&self, datatype: Type, default: Option<&Value>) -> Judged<()> {
        let Some(default) = default else { return Ok(()) };
        self.database.check_assigned(&Expr::Literal(default.clone()), Scope::of(&[]), datatype.kind())?;
        require(*default != Value::Null && datatype.assign(default.clone()).1.is_none())
    }

    pub(super) fn add_column(&mut self, name: Name, column: &Column) -> Judged<()> {
        let table = self.database.table(name)?;
        let domain =
            column.domain.map(|domain| self.database.domains.get(&domain).ok_or(Stop::Undefined)).transpose()?;
        require(domain.is_none_or(|domain| domain.datatype == column.datatype))?;
        self.check_default(column.datatype, column.default.as_ref())?;
        if let Some(expr) = &column.generated {
            require(column.domain.is_none() && column.default.is_none() && !matches!(expr, Expr::Literal(_)))?;
            self.database.check_assigned(expr, Scope::of(&table.columns), column.datatype.kind())?;
            let reads_generated = expr.has(&|part| part.as_column().is_some_and(|read| table.is_generated(read)));
            self.refuse_if(reads_generated || !expr.is_immutable(), Refusal::InvalidDefinition);
        }
        if table.column(column.name).is_ok() {
            return Err(Stop::Refused(Refusal::DuplicateColumn));
        }
        let value = self.convert_early(column, self.database.default_of(column))?;
        let table = self.database.table_mut(name);
        table.columns.push(column.clone());
        table.rows.values_mut().for_each(|row| _ = row.values.insert(column.name, value.clone()));
        Ok(())
    }

    pub(super) fn drop_column(&mut self, name: Name, column: Name, cascade: bool) -> Judged<()> {
        let table = self.database.table(name)?;
        self.database.table_mut(name).column_mut(column)?;
        require(table.triggers.values().all(|(trigger, _)| !trigger.reads(column)))?;
        // Such a foreign key both belongs to the column and depends on it.
        require(!table.foreign_keys().any(|key| key.parent == name && key.referenced.contains(&column)))?;
        for reader in
            table.columns.iter().filter(|other| other.generated.as_ref().is_some_and(|expr| expr.reads(column)))
        {
            self.refuse_if(!cascade, Refusal::Dependents);
            self.drop_column(name, reader.name, true)?;
        }
        self.drop_references(cascade, &|key| key.parent == name && key.referenced.contains(&column));
        self.drop_views(cascade, &|view| view.reads(name, column));
        let table = self.database.table_mut(name);
        table.columns.retain(|other| other.name != column);
        table.constraints.retain(|constraint| !constraint.rule.reads(column));
        table.rows.values_mut().for_each(|row| _ = row.values.remove(&column));
        require(!table.columns.is_empty())
    }

    /// Drops the foreign keys that `depends` chooses. Without `cascade`, there must be none.
    pub(super) fn drop_references(&mut self, cascade: bool, depends: &dyn Fn(&ForeignKey) -> bool) {
        for (name, table) in self.database.tables.clone() {
            if table.foreign_keys().any(depends) {
                self.refuse_if(!cascade, Refusal::Dependents);
                let constraints = &mut self.database.table_mut(name).constraints;
                constraints.retain(|own| !matches!(&own.rule, Rule::Foreign(key) if depends(key)));
            }
        }
    }

    /// Whether a view or a trigger names a column. Databases differ in which changes of such a column they allow.
    fn is_named_elsewhere(&self, name: Name, column: Name) -> bool {
        self.database.tables[&name].triggers.values().any(|(trigger, _)| trigger.reads(column))
            || self.database.views.values().any(|stored| stored.view.reads(name, column))
    }

    fn rename_column(&mut self, name: Name, from: Name, to: Name) -> Judged<()> {
        require(!self.is_named_elsewhere(name, from))?;
        let table = self.database.table_mut(name);
        let exists = table.column(to).is_ok();
        table.column_mut(from)?.name = to;
        if exists {
            return Err(Stop::Refused(Refusal::DuplicateColumn));
        }
        let rename = |column: &mut Name| *column = if *column == from { to } else { *column };
        for expr in table.expressions_mut() {
            expr.walk(&mut |part| {
                if let Expr::Column(column) = part {
                    rename(column);
                }
            });
        }
        for row in table.rows.values_mut() {
            let value = row.values.remove(&from);
            row.values.extend(value.map(|value| (to, value)));
        }
        self.for_each_foreign_key(&mut |child, key| {
            key.columns.iter_mut().filter(|_| child == name).for_each(rename);
            key.referenced.iter_mut().filter(|_| key.parent == name).for_each(rename);
        });
        Ok(())
    }

    fn rename_table(&mut self, from: Name, to: Name) -> Judged<()> {
        if self.database.tables.contains_key(&to) {
            return Err(Stop::Refused(Refusal::DuplicateTable));
        }
        let table = self.database.tables.remove(&from).expect("the table was looked up before");
        self.database.tables.insert(to, table);
        self.for_each_foreign_key(&mut |_, key| key.parent = if key.parent == from { to } else { key.parent });
        for stored in self.database.views.values_mut().filter(|stored| stored.view.table == from) {
            Arc::make_mut(stored).view.table = to;
        }
        Ok(())
    }

    fn for_each_foreign_key(&mut self, change: &mut dyn FnMut(Name, &mut ForeignKey)) {
        for (name, table) in &mut self.database.tables {
            for constraint in &mut Arc::make_mut(table).constraints {
                if let Rule::Foreign(key) = &mut constraint.rule {
                    change(*name, key);
                }
            }
        }
    }

    /// Each USING reads the rows as they were before the statement.
    fn set_types(&mut self, name: Name, changes: &[(Name, Type, Option<Expr>)]) -> Judged<()> {
        let before = self.database.table(name)?;
        require(!changes.is_empty() && are_distinct(&changes.iter().map(|change| change.0).collect::<Vec<_>>()))?;
        require(before.constraints.iter().all(|constraint| constraint.is_valid))?;
        for (column, datatype, using) in changes {
            let (old, own) = (before.column(*column)?, Expr::Column(*column));
            let using = using.as_ref().unwrap_or(&own);
            require(!matches!(using, Expr::Literal(_)))?;
            self.database.check_assigned(using, Scope::of(&before.columns), datatype.kind())?;
            self.check_default(*datatype, old.default.as_ref())?;
            let is_read =
                before.columns.iter().any(|other| other.generated.as_ref().is_some_and(|expr| expr.reads(*column)));
            require(old.generated.is_none() && !is_read && !self.is_named_elsewhere(name, *column))?;
            // A default of a domain's column is converted through the domain.
            require(old.domain.is_none() || old.default.is_none())?;
            let references = self.database.references_to(name);
            // A foreign key that is NOT VALID is not checked again, and would get new orphans.
            require(
                references
                    .iter()
                    .all(|(child, _)| self.database.tables[child].constraints.iter().all(|own| own.is_valid)),
            )?;
            if old.datatype.kind() != datatype.kind() {
                // An expression or a foreign key could get another meaning.
                let is_plain = |rule: &Rule| matches!(rule, Rule::Index(index) if index.columns().is_some());
                require(before.constraints.iter().all(|own| !own.rule.reads(*column) || is_plain(&own.rule)))?;
                require(references.iter().all(|(_, key)| !key.referenced.contains(column)))?;
            }
            for (id, row) in &before.rows {
                let value = self.database.evaluate(using, row, row)?;
                let rows = &mut self.database.table_mut(name).rows;
                rows.get_mut(id).expect("it is a row of the table").values.insert(*column, value);
            }
            let new = self.database.table_mut(name).column_mut(*column)?;
            (new.datatype, new.domain) = (*datatype, None);
        }
        Ok(())
    }

    pub(super) fn add_rule(&mut self, name: Name, own: Name, rule: &Rule, is_valid: bool) -> Judged<()> {
        let table = self.database.table(name)?;
        let scope = Scope::of(&table.columns);
        require(self.database.constraint(own).is_none() && !self.database.local.defers.contains_key(&Some(own)))?;
        match rule {
            Rule::Check(condition) => {
                self.database.check_condition(Some(condition), scope)?;
                require(condition.is_immutable())?;
            }
            Rule::Index(index) => {
                require(is_valid && !index.keys.is_empty() && are_distinct(&index.keys))?;
                require(!index.is_constraint() || index.columns().is_some())?;
                index.keys.iter().try_for_each(|key| self.database.kind(key, scope).map(drop))?;
                self.database.check_condition(index.condition.as_ref(), scope)?;
                if !index.keys.iter().chain(&index.condition).all(Expr::is_immutable) {
                    return Err(Stop::Refused(Refusal::InvalidDefinition));
                }
                if index.form == IndexForm::PrimaryKey {
                    self.refuse_if(table.primary_key().is_some(), Refusal::InvalidTable);
                    for column in index.keys.iter().filter_map(Expr::as_column) {
                        self.database.table_mut(name).column_mut(column)?.not_null = true;
                    }
                }
            }
            Rule::Foreign(key) => {
                self.check_foreign_key(&table, key)?;
                // Whether an update checks an old orphan again would show only at the commit.
                require(is_valid || key.timing == Timing::NotDeferrable)?;
                let is_excused = |row: &Row| !is_valid && self.database.is_orphan(row, key);
                let excused: Vec<bool> = table.rows.values().map(is_excused).collect();
                for (row, is_excused) in self.database.table_mut(name).rows.values_mut().zip(excused) {
                    _ = if is_excused { row.excused.insert(Some(own)) } else { row.excused.remove(&Some(own)) };
                }
            }
        }
        self.database.table_mut(name).constraints.push(Constraint { name: Some(own), rule: rule.clone(), is_valid });
        Ok(())
    }

    fn check_foreign_key(&mut self, table: &Table, key: &ForeignKey) -> Judged<()> {
        let parent = self.database.other_table(key.parent)?;
        require(!key.columns.is_empty() && key.columns.len() == key.referenced.len())?;
        require(are_distinct(&key.columns) && are_distinct(&key.referenced))?;
        for (own, referenced) in key.columns.iter().zip(&key.referenced) {
            require(table.column(*own)?.datatype.kind() == parent.column(*referenced)?.datatype.kind())?;
        }
        require(parent.keys_on(&key.referenced).all(|index| index.timing() == Timing::NotDeferrable))?;
        self.refuse_if(parent.keys_on(&key.referenced).next().is_none(), Refusal::InvalidForeignKey);
        let sets = |action| matches!(action, KeyAction::SetNull | KeyAction::SetDefault);
        let writes = sets(key.on_delete) || sets(key.on_update) || key.on_update == KeyAction::Cascade;
        self.refuse_if(writes && key.columns.iter().any(|column| table.is_generated(*column)), Refusal::Syntax);
        Ok(())
    }

    fn drop_rule(&mut self, name: Name, own: Name, is_index: bool, cascade: bool) -> Judged<()> {
        let table = self.database.table(name)?;
        let index = if let Rule::Index(index) = &table.constraint(own)?.rule { Some(index) } else { None };
        match index {
            Some(index) if is_index && index.is_constraint() => {
                require(index.form != IndexForm::PrimaryKey)?;
                return Err(Stop::Refused(Refusal::Dependents));
            }
            _ => require(is_index == index.is_some_and(|index| !index.is_constraint()))?,
        }
        if let Some(columns) = index.filter(|index| index.is_unique()).and_then(Index::columns) {
            let depends = |key: &ForeignKey| key.parent == name && is_same_set(&key.referenced, &columns);
            // A foreign key may rest on either of two such indexes.
            let is_needed = self.database.references_to(name).iter().any(|(_, key)| depends(key));
            require(!is_needed || table.keys_on(&columns).count() == 1)?;
            self.drop_references(cascade, &depends);
        }
        self.database.table_mut(name).constraints.retain(|constraint| constraint.name != Some(own));
        Ok(())
    }
}

impl Table {
    fn primary_key(&self) -> Option<&Index> {
        self.unique_indexes().find(|index| index.form == IndexForm::PrimaryKey)
    }
}
