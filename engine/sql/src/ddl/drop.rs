//! DROP and TRUNCATE.

use std::collections::BTreeSet;

use super::texts::Bodies;
use super::{Change, Result};
use crate::catalog::{Object, Statistics, View, put_table, referrers, remove};
use crate::error::{Error, SqlState};
use crate::locking::claim_table;
use crate::names::QualifiedName;
use crate::schema::{Privilege, Table};
use crate::syntax::ast::{self, ObjectKind};
use engine_mvcc::Read;
use engine_mvcc::locks::Mode;

fn is_of_word(letter: char) -> bool {
    letter.is_ascii_alphanumeric() || letter == '_'
}

impl Change<'_> {
    pub(super) fn drop(&mut self, drop: &ast::Drop) -> Result<()> {
        match drop.what {
            ObjectKind::View | ObjectKind::MaterializedView if drop.names.len() > 1 => self.drop_views(drop),
            ObjectKind::Table | ObjectKind::MaterializedView => self.drop_tables(drop),
            ObjectKind::Schema => {
                drop.names.iter().try_for_each(|name| self.drop_schema(&name.resolved().schema, drop))
            }
            ObjectKind::Role => drop.names.iter().try_for_each(|name| self.drop_role(&name.name, drop.if_exists)),
            ObjectKind::Routine => unreachable!("routines have their own statement"),
            ObjectKind::Extension | ObjectKind::Sequence | ObjectKind::Type | ObjectKind::Domain => {
                drop.names.iter().try_for_each(|name| self.drop_definition(name, drop))
            }
            ObjectKind::Index => {
                drop.names.iter().try_for_each(|name| self.drop_index(name, drop.if_exists, drop.cascade))
            }
            ObjectKind::View => {
                drop.names.iter().try_for_each(|name| self.drop_view(name, drop.if_exists, drop.cascade))
            }
        }
    }

    /// The views may read each other, so the newest one goes first.
    fn drop_views(&mut self, drop: &ast::Drop) -> Result<()> {
        let with_id =
            |name: &ast::Name| Ok((self.object(&name.resolved())?.as_ref().and_then(Object::id), name.clone()));
        let mut views = drop.names.iter().map(with_id).collect::<Result<Vec<_>>>()?;
        views.sort_by_key(|(id, _)| *id);
        views.into_iter().rev().try_for_each(|(id, name)| {
            self.drop(&ast::Drop { names: vec![name], if_exists: drop.if_exists || id.is_some(), ..*drop })
        })
    }

    fn drop_tables(&mut self, drop: &ast::Drop) -> Result<()> {
        let mut tables: Vec<Table> = Vec::with_capacity(drop.names.len());
        for name in &drop.names {
            match self.object(&name.resolved())? {
                None if drop.if_exists => self.skip_missing(drop.what.words(), &name.name),
                Some(object @ Object::Table(_)) if !object.kind().eq_ignore_ascii_case(drop.what.words()) => {
                    return Err(Error::new(
                        SqlState::WRONG_OBJECT_TYPE,
                        format!("{:?} is a {}", name.resolved(), object.kind()),
                    )
                    .into());
                }
                _ => tables.push(self.table(name)?),
            }
        }
        if !tables.is_empty() {
            referrers::complete(self.txn)?;
        }
        // Their own policies are no reason to keep what these read.
        for mut table in tables.iter().filter(|table| !table.policies().is_empty()).cloned() {
            table.policies_mut().clear();
            put_table(self.txn, table)?;
        }
        // Tables of one statement may refer to each other, so all outside references are checked before any table is
        // dropped.
        let dropped: Vec<QualifiedName> = tables.iter().map(Table::qualified_name).collect();
        for name in &dropped {
            let others: Vec<_> =
                self.catalog().table(name)?.map(|table| table.children().collect()).unwrap_or_default();
            for child in others.iter().filter(|child| !dropped.contains(child)) {
                if !drop.cascade {
                    let message = format!("table {child:?} has a foreign key to table {name:?}");
                    return Err(dependent(message).into());
                }
                let mut child = self.table_named(child)?;
                child.foreign_keys.retain(|key| key.parent() != *name);
                put_table(self.txn, child)?;
            }
            self.drop_dependents(name, drop.cascade)?;
        }
        for name in &dropped {
            // Read again: dropping another table may have changed this one's `referenced_by`.
            let Some(Object::Table(table)) = self.object(name)? else { continue };
            self.drop_table(&table)?;
        }
        tables.iter().try_for_each(|table| self.drop_owned(table, None, drop.cascade))
    }

    fn drop_table(&mut self, table: &Table) -> Result<()> {
        for key in table.foreign_keys.iter().filter(|key| key.table != table.name) {
            if let Some(Object::Table(mut parent)) = self.object(&key.parent())? {
                parent.referenced_by.retain(|child| *child != table.name);
                put_table(self.txn, parent)?;
            }
        }
        self.discard_table(table)?;
        for index in table.all_indexes() {
            remove(self.txn, &table.name_of_part(&index.name))?;
        }

        Statistics::remove(self.txn, table.id)?;
        self.erase(&table.qualified_name())
    }

    /// Drops the views that read `name`, and those that read them; without `cascade`, fails if there are any.
    fn drop_dependents(&mut self, name: &QualifiedName, cascade: bool) -> Result<()> {
        self.drop_routines_using(name, cascade)?;
        let (views, with_policies) = (self.catalog().dependents(name)?, self.catalog().with_policies()?);
        self.drop_policies_on(name, &with_policies, cascade)?;
        for View { name: view, .. } in views {
            if !cascade {
                return Err(dependent(format!("view {view:?} depends on {name:?}")).into());
            }
            self.drop_with_dependents(&view)?;
        }
        Ok(())
    }

    /// Drops a view or a materialized view. One that reads several others may have been dropped with one of them.
    pub(super) fn drop_with_dependents(&mut self, view: &QualifiedName) -> Result<()> {
        let Some(object) = self.object(view)? else { return Ok(()) };
        self.drop_dependents(view, true)?;
        if let Object::Table(table) = object { self.drop_table(&table) } else { self.erase(view) }
    }

    /// `public` loses its objects, but stays.
    fn drop_schema(&mut self, schema: &str, drop: &ast::Drop) -> Result<()> {
        if drop.if_exists && self.catalog().schema(schema)?.is_none() {
            self.skip_missing("schema", schema);
            return Ok(());
        }
        self.session().require_owner(self.catalog().must_schema(schema)?, schema)?;
        let is_in = |name: &QualifiedName, object: &Object| match object {
            Object::Schema(_) => false,
            Object::Extension(_, own) => own == schema,
            _ => name.schema == schema,
        };
        if let Some((name, object)) =
            self.catalog().objects(Read::Schema)?.iter().find(|(name, object)| !drop.cascade && is_in(name, object))
        {
            return Err(dependent(format!("schema {schema:?} has the {} {name:?}", object.kind())).into());
        }
        self.drop_all(&is_in)?;
        self.erase(&QualifiedName::of_schema(schema))
    }

    /// Drops some objects with all that depends on them.
    pub(super) fn drop_all(&mut self, is_meant: &dyn Fn(&QualifiedName, &Object) -> bool) -> Result<()> {
        let mut objects = self.catalog().objects(self.catalog().to_show())?;
        let has_callable = objects.iter().any(|(name, object)| {
            matches!(object, Object::Routines(_) | Object::Sequence(_)) && is_meant(name, object)
        });
        let words = if has_callable { self.words_of_texts(&objects)? } else { BTreeSet::new() };
        objects.retain(|(name, object)| is_meant(name, object));
        // Each object goes before those that it can use.
        objects.sort_by_key(|(_, object)| {
            (!matches!(object, Object::Table(_) | Object::View(_)), object.id().map(|id| !id))
        });
        for (name, object) in objects {
            // To look for its users would read the whole catalog, for each of these objects.
            let is_unused = name.name.chars().all(is_of_word) && !words.contains(&name.name.to_lowercase());
            if is_unused && matches!(object, Object::Routines(_)) {
                self.overloads(&name)?.iter().try_for_each(|routine| self.erase_routine(&name, routine.id))?;
            } else if is_unused && matches!(object, Object::Sequence(_)) {
                self.object(&name)?.map(|_| self.erase(&name)).transpose()?;
            } else if let Object::Routines(_) = object {
                self.drop_overloads(&name)?;
            } else if let Some((_, what)) =
                ObjectKind::ALL.into_iter().find(|(words, _)| words.eq_ignore_ascii_case(object.kind()))
 // It may have gone with an earlier one.
&& self.object(&name)?.is_some()
            {
                self.drop(&ast::Drop { what, names: vec![ast::Name::of(&name)], if_exists: false, cascade: true })?;
            }
        }
        Ok(())
    }

    /// The words by which these objects can name a routine or a sequence, in lower case.
    fn words_of_texts(&self, objects: &[(QualifiedName, Object)]) -> Result<BTreeSet<String>> {
        let mut words = BTreeSet::new();
        for (name, object) in objects {
            if let Object::Table(table) = object {
                words.extend(table.extras.triggers.iter().map(|trigger| trigger.function_name().name.to_lowercase()));
            }
            self.for_each_text(name, &mut object.clone(), Bodies::PerhapsBound, &mut |text, _| {
                words.extend(text.split(|letter| !is_of_word(letter)).map(str::to_lowercase));
                Ok(())
            })?;
        }
        Ok(words)
    }

    pub(super) fn drop_view(&mut self, name: &ast::Name, if_exists: bool, cascade: bool) -> Result<()> {
        match self.object(&name.resolved())? {
            Some(Object::View(_)) => {
                referrers::complete(self.txn)?;
                self.drop_dependents(&name.resolved(), cascade)?;
                self.erase(&name.resolved())
            }
            Some(_) => {
                let message = format!("{:?} is not a view", name.resolved());
                Err(Error::new(SqlState::WRONG_OBJECT_TYPE, message).at(name.position.0).into())
            }
            None if if_exists => {
                self.skip_missing("view", &name.name);
                Ok(())
            }
            None => {
                let message = format!("there is no view {:?}", name.resolved());
                Err(Error::new(SqlState::UNDEFINED_TABLE, message).at(name.position.0).into())
            }
        }
    }

    pub(super) fn truncate(&mut self, truncate: &ast::Truncate) -> Result<()> {
        let mut tables = truncate.tables.iter().map(|name| self.table(name)).collect::<Result<Vec<_>>>()?;
        // With CASCADE, `tables` grows while the loop runs, until it includes all referring tables.
        let mut next = 0;
        while let Some(table) = tables.get(next) {
            next += 1;
            for child in table.children().collect::<Vec<_>>() {
                if tables.iter().any(|other| other.qualified_name() == child) {
                    continue;
                }
                if !truncate.cascade {
                    let message =
                        format!("table {child:?} has a foreign key to table {:?}", tables[next - 1].qualified_name());
                    let error = Error::new(SqlState::FEATURE_NOT_SUPPORTED, message);
                    return Err(error.with_hint("truncate both, or use CASCADE").into());
                }
                tables.push(self.table_named(&child)?);
            }
        }
        for table in &tables {
            self.check_access(&table.qualified_name(), Some(Privilege::Truncate))?;
            if table.extras.view.is_some() {
                return Err(Error::new(
                    SqlState::WRONG_OBJECT_TYPE,
                    format!("{:?} is a materialized view", table.qualified_name()),
                )
                .into());
            }
            claim_table(self.txn, table, Mode::AccessExclusive);
            if truncate.restarts {
                for sequence in self.catalog().owned(table, None)? {
                    self.check_access(&sequence.name, None)?;
                }
                self.alter_owned(table, None, &[ast::SequenceOption::Restart(None)])?;
            }
        }
        self.clear_tables(&tables, truncate.is_in_routine)
    }
}

pub(super) fn dependent(message: String) -> Error {
    Error::new(SqlState::DEPENDENT_OBJECTS, message).with_hint("use CASCADE")
}
