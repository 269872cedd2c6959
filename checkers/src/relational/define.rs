//! Creates and drops tables, views, domains and functions, and changes the enum.

use std::sync::Arc;

use super::database::{Constraint, Row, StoredView, Table, are_distinct};
use super::expression::Scope;
use super::run::Run;
use super::statement::{Column, Command, Detour, Domain, DomainChange, Expr, Name, Rule, View};
use super::value::{Type, Value};
use super::{Judged, Refusal, Stop, require};

impl Run {
    pub(super) fn define(&mut self, command: &Command) -> Judged<()> {
        let database = &mut self.database;
        match command {
            Command::Truncate { table, cascade } => self.truncate(*table, *cascade)?,
            Command::Grant { table, privilege, grants } => {
                database.table(*table)?;
                let granted = &mut database.table_mut(*table).granted;
                _ = if *grants { granted.insert(*privilege) } else { granted.remove(privilege) };
            }
            Command::CreateTable { table, columns, constraints } => self.create_table(*table, columns, constraints)?,
            Command::CopyTable { table, from, with_rows } => self.copy_table(*table, *from, *with_rows)?,
            Command::AlterTable { table, change } => self.alter(*table, change)?,
            Command::DropTable { table, cascade } => {
                database.table(*table)?;
                database.tables.remove(table);
                self.drop_references(*cascade, &|key| key.parent == *table);
                self.drop_views(*cascade, &|view| view.table == *table);
            }
            Command::CreateView { name, view } => {
                let table = database.table(view.table)?;
                require(!view.columns.is_empty() && are_distinct(&view.columns))?;
                view.columns.iter().try_for_each(|column| table.column(*column).map(drop))?;
                let rows = Some(database.select(&table, view.filter.as_ref())?).filter(|_| view.is_materialized);
                let exists = database.views.insert(*name, Arc::new(StoredView { view: view.clone(), rows })).is_some();
                self.refuse_if(exists, Refusal::DuplicateTable);
            }
            Command::Refresh { view: name, with_data } => {
                let view = database.views.get(name).ok_or(Stop::Refused(Refusal::UndefinedTable))?.view.clone();
                require(view.is_materialized)?;
                let rows =
                    Some(database.select(&database.tables[&view.table], view.filter.as_ref())?).filter(|_| *with_data);
                database.views.insert(*name, Arc::new(StoredView { view, rows }));
            }
            Command::DropView { name, is_materialized } => {
                let stored = database.views.remove(name).ok_or(Stop::Refused(Refusal::UndefinedTable))?;
                self.refuse_if(stored.view.is_materialized != *is_materialized, Refusal::WrongObject);
            }
            Command::CreateDomain { name, domain } => {
                let exists = database.domains.contains_key(name);
                self.put_domain(*name, domain.clone())?;
                if exists {
                    return Err(Stop::Refused(Refusal::DuplicateObject));
                }
            }
            Command::AlterDomain { name, change } => self.alter_domain(*name, change)?,
            Command::DropDomain { name, cascade } => self.drop_domain(*name, *cascade)?,
            Command::CreateFunction { name, function } => {
                let domain = database.domains.get(&function.domain).ok_or(Stop::Undefined)?;
                // Parameters have no limits, and literals of these types need no cast.
                require(
                    domain.datatype == function.datatype
                        && matches!(domain.datatype, Type::Int | Type::Numeric | Type::Text),
                )?;
                require(database.functions.insert(*name, function.clone()).is_none())?;
            }
            Command::DropFunction(name) => require(database.functions.remove(name).is_some())?,
            Command::AddLabel { label, before } => {
                require(database.labels.iter().find(|other| *other > label) == before.as_ref())?;
                database.local.new_labels.insert(*label);
                let exists = !database.labels.insert(*label);
                self.refuse_if(exists, Refusal::DuplicateObject);
            }
            Command::RenameLabel { from, to } => self.rename_label(*from, *to)?,
            Command::Detour { table, detour } => {
                let table = database.other_table(*table)?;
                match detour {
                    // The guest would lose what it was granted, when it passes the table on as its owner.
                    Detour::OtherOwner => require(table.granted.is_empty())?,
                    // These write all rows again, and the database may or may not check them.
                    Detour::IdentityColumn | Detour::SerialColumn => {
                        require(table.constraints.iter().all(|own| own.is_valid))?;
                    }
                    _ => {}
                }
            }
            other => unreachable!("{other:?} is no definition"),
        }
        Ok(())
    }

    fn create_table(&mut self, name: Name, columns: &[Column], constraints: &[(Name, Rule)]) -> Judged<()> {
        // PostgreSQL makes one index of two with the same keys.
        let keys =
            constraints.iter().filter_map(|(_, rule)| if let Rule::Index(index) = rule { Some(index) } else { None });
        require(keys.clone().all(super::statement::Index::is_constraint))?;
        require(are_distinct(&keys.map(|index| &index.keys).collect::<Vec<_>>()))?;
        require(!columns.is_empty() && !self.database.tables.contains_key(&name))?;
        self.database.tables.insert(name, Arc::default());
        columns.iter().try_for_each(|column| self.add_column(name, column))?;
        // A foreign key may refer to a key that follows it.
        let (foreign, others): (Vec<_>, Vec<_>) =
            constraints.iter().partition(|(_, rule)| matches!(rule, Rule::Foreign(_)));
        others.into_iter().chain(foreign).try_for_each(|(own, rule)| self.add_rule(name, *own, rule, true))
    }

    fn copy_table(&mut self, name: Name, from: Name, with_rows: bool) -> Judged<()> {
        let from = self.database.table(from)?;
        let mut copy = Table { columns: from.columns.clone(), ..Table::default() };
        if with_rows {
            for column in &mut copy.columns {
                (column.not_null, column.default, column.generated) = (false, None, None);
            }
            copy.rows =
                from.rows.iter().map(|(id, row)| (*id, Row { values: row.values.clone(), ..Row::default() })).collect();
        } else {
            let copied = from.constraints.iter().filter(|own| !matches!(own.rule, Rule::Foreign(_)));
            copy.constraints =
                copied.map(|own| Constraint { name: None, rule: own.rule.clone(), is_valid: true }).collect();
        }
        let exists = self.database.tables.insert(name, Arc::new(copy)).is_some();
        self.refuse_if(exists, Refusal::DuplicateTable);
        Ok(())
    }

    /// Drops the views that `depends` chooses. Without `cascade`, there must be none.
    pub(super) fn drop_views(&mut self, cascade: bool, depends: &dyn Fn(&View) -> bool) {
        let dropped = self.database.views.extract_if(.., |_, stored| depends(&stored.view)).count();
        self.refuse_if(dropped > 0 && !cascade, Refusal::Dependents);
    }

    fn put_domain(&mut self, name: Name, domain: Domain) -> Judged<()> {
        let Domain { datatype, default, check, .. } = &domain;
        // PostgreSQL has no operators for a domain over an enum.
        require(*datatype != Type::Mood)?;
        let value =
            Column { name: 0, datatype: *datatype, domain: None, not_null: false, default: None, generated: None };
        self.check_default(*datatype, default.as_ref())?;
        self.database.check_condition(check.as_ref(), Scope::of(&[value]))?;
        require(check.as_ref().is_none_or(Expr::is_immutable))?;
        self.database.domains.insert(name, domain);
        Ok(())
    }

    fn alter_domain(&mut self, name: Name, change: &DomainChange) -> Judged<()> {
        let mut domain = self.database.domains.get(&name).ok_or(Stop::Undefined)?.clone();
        match change {
            DomainChange::SetNotNull(not_null) => domain.not_null = *not_null,
            DomainChange::SetDefault(default) => domain.default.clone_from(default),
            DomainChange::AddCheck(check) => require(domain.check.replace(check.clone()).is_none())?,
            DomainChange::DropCheck => require(domain.check.take().is_some())?,
        }
        self.put_domain(name, domain)?;
        let database = &self.database;
        for (own, table) in &database.tables {
            let views = database.views.values().filter(|stored| stored.view.table == *own);
            for column in table.columns.iter().filter(|column| column.domain == Some(name)) {
                let views = views.clone().filter(|stored| stored.view.columns.contains(&column.name));
                for row in table.rows.values().chain(views.flat_map(|stored| stored.rows.iter().flatten())) {
                    self.certain.extend(database.domain_errors(Some(name), row.get(column.name))?);
                }
            }
        }
        Ok(())
    }

    fn drop_domain(&mut self, name: Name, cascade: bool) -> Judged<()> {
        let mut dropped = self.database.functions.extract_if(.., |_, function| function.domain == name).count();
        for (own, table) in self.database.tables.clone() {
            for column in table.columns.iter().filter(|column| column.domain == Some(name)) {
                dropped += 1;
                self.drop_column(own, column.name, true)?;
            }
        }
        self.refuse_if(dropped > 0 && !cascade, Refusal::Dependents);
        require(self.database.domains.remove(&name).is_some())
    }

    /// Stored values and definitions follow the label. The bodies of functions do not.
    fn rename_label(&mut self, from: u8, to: u8) -> Judged<()> {
        let database = &mut self.database;
        require(database.labels.remove(&from) && database.local.new_labels.is_empty())?;
        // Labels must still sort by their numbers.
        require(from != to && database.labels.range(from.min(to)..=from.max(to)).next().is_none())?;
        database.labels.insert(to);
        let rename = |value: &mut Value| {
            if *value == Value::Mood(from) {
                *value = Value::Mood(to);
            }
        };
        let in_expr = |expr: &mut Expr| {
            expr.walk(&mut |part| {
                if let Expr::Literal(value) = part {
                    rename(value);
                }
            });
        };
        for table in database.tables.values_mut().map(Arc::make_mut) {
            let moods: Vec<Name> =
                table.columns.iter().filter(|own| own.datatype == Type::Mood).map(|own| own.name).collect();
            require(table.triggers.values().all(|(trigger, _)| !moods.iter().any(|column| trigger.reads(*column))))?;
            table.expressions_mut().into_iter().for_each(in_expr);
            table.columns.iter_mut().flat_map(|column| &mut column.default).for_each(rename);
            table.rows.values_mut().flat_map(|row| row.values.values_mut()).for_each(rename);
        }
        for stored in database.views.values_mut().map(Arc::make_mut) {
            stored.view.filter.iter_mut().for_each(in_expr);
            stored.rows.iter_mut().flatten().flat_map(|row| row.values.values_mut()).for_each(rename);
        }
        Ok(())
    }
}
