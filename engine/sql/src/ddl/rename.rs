//! RENAME TO and SET SCHEMA.
//!
//! Objects refer to each other by their names, also in SQL texts. So one pass over the catalog changes a name everywhere. As in
//! PostgreSQL, the bodies that are strings stay as they are.

use super::texts::Bodies;
use super::{Change, Result};
use crate::binder::Rename;
use crate::catalog::{Object, put, remove};
use crate::dml::deferred;
use crate::error::Error;
use crate::names::QualifiedName;
use crate::schema::{Binding, Declared, Table};
use engine_mvcc::Read;

fn apply(rename: Rename<'_>, name: &mut QualifiedName) {
    if let Some(new) = rename(name) {
        *name = new;
    }
}

fn rename_shapes(shapes: &mut [(QualifiedName, usize)], rename: Rename<'_>) {
    for (name, _) in shapes {
        apply(rename, name);
    }
}

impl Change<'_> {
    /// The indexes and sequences of a table move to its new schema with it.
    pub(super) fn move_object(&mut self, from: &QualifiedName, to: &QualifiedName) -> Result<()> {
        if let (Some(Object::Routines(moved)), Some(Object::Routines(others))) = (self.object(from)?, self.object(to)?)
            && !others.iter().any(|other| moved.iter().any(|routine| routine.signature().eq(other.signature())))
        {
            let error = Error::unsupported(format!("turning a routine into an overload of {to:?}"));
            return Err(error.with_hint("create it anew under that name, and drop the old one").into());
        }
        if self.has_built_in_namesake(to)
            && let Some(object @ (Object::Routines(_) | Object::Enum(_) | Object::Domain(_))) = self.object(from)?
        {
            // A copy shows which texts it would take over.
            self.must_be_free(to)?;
            self.put_namesake(to, object, None)?;
            remove(self.txn, to)?;
        }
        let mut parts = Vec::new();
        if let Some(Object::Table(table)) = self.object(from)?.filter(|_| from.schema != to.schema) {
            parts.extend(table.all_indexes().map(|index| from.beside(&index.name)));
            parts.extend(self.catalog().owned(&table, None)?.into_iter().map(|sequence| sequence.name));
        }
        self.rename_all(&|name| {
            if name == from { Some(to.clone()) } else { parts.contains(name).then(|| name.in_schema(&to.schema)) }
        })
    }

    pub(super) fn rename_all(&mut self, rename: Rename<'_>) -> Result<()> {
        // All texts are bound before the first name changes.
        let (mut changed, mut moved) = (Vec::new(), Vec::new());
        for (name, old) in self.catalog().objects(Read::Schema)? {
            // A deferred violation knows its table by name.
            if let (Object::Table(table), Some(to)) = (&old, rename(&name)) {
                deferred::check_table(table, self.txn)?;
                moved.push((self.conditions_to_move(table, &to)?, name.clone(), to));
            }
            let new = self.renamed(&name, old.clone(), rename)?;
            if new != old || rename(&name).is_some() {
                changed.push((name, new));
            }
        }
        for (mut name, object) in changed.clone() {
            if let Some(to) = rename(&name) {
                self.must_be_free(&to)?;
                remove(self.txn, &std::mem::replace(&mut name, to))?;
            }
            if let Object::Enum(id) = object {
                let mut of = self.catalog().enumeration(id)?;
                of.name = name;
                of.put(self.txn)?;
            } else {
                put(self.txn, &name, object)?;
            }
        }
        moved.iter().try_for_each(|(conditions, from, to)| self.follow_name(conditions, &from.name, &to.name))?;
        // A text may still need an old name, as in `table.column`.
        changed.iter().try_for_each(|(_, object)| self.bind_texts(object))
    }

    fn renamed(&self, name: &QualifiedName, mut object: Object, rename: Rename<'_>) -> Result<Object> {
        let catalog = self.catalog();
        self.for_each_text(name, &mut object, Bodies::Bound, &mut |text, site| {
            self.binder(&catalog).with_dialect(site.dialect).rename_in(text, site.kind, rename).map(|new| *text = new)
        })?;
        match &mut object {
            Object::Table(table) | Object::Domain(table) => self.rename_in_table(table, rename),
            Object::View(view) => {
                rename_shapes(&mut view.shapes, rename);
                apply(rename, &mut view.name);
            }
            Object::Sequence(sequence) => apply(rename, &mut sequence.name),
            Object::Index(table) => apply(rename, table),
            Object::Extension(_, schema) => {
                if let Some(new) = rename(&QualifiedName::of_schema(schema)) {
                    *schema = new.schema;
                }
            }
            Object::Routines(all) => {
                for routine in all {
                    routine.types_mut().filter_map(Declared::name_mut).for_each(|name| apply(rename, name));
                    if let Binding::AtCreation(objects) = &mut routine.binding {
                        rename_shapes(objects, rename);
                    }
                }
            }
            Object::Enum(_) | Object::Schema(_) => {}
        }
        Ok(object)
    }

    fn rename_in_table(&self, table: &mut Table, rename: Rename<'_>) {
        let old = table.clone();
        if let Some(view) = &mut table.extras.view {
            let mut shapes = view.relations();
            rename_shapes(&mut shapes, rename);
            view.set_relations(&shapes);
        }
        let domains = table.columns.iter_mut().flat_map(|column| &mut column.details.domain);

        let tables = table
            .foreign_keys
            .iter_mut()
            .map(|key| &mut key.table)
            .chain(&mut table.referenced_by)
            .chain([&mut table.name]);
        for stored in domains.chain(tables) {
            if let Some(new) = rename(&QualifiedName::decode(stored)) {
                *stored = new.encode();
            }
        }
        for trigger in &mut table.extras.triggers {
            if let Some(new) = rename(&trigger.function_name()) {
                trigger.function = new.encode();
            }
        }
        // In PostgreSQL, the primary key keeps its name.
        if self.is_postgres() && table.name != old.name && !table.primary_key.is_empty() {
            table.key_name = Some(old.primary_key_name());
        }
    }
}
