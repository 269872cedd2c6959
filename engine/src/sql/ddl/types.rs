//! Creates and changes enums and domains, and renames and drops these and sequences.

use std::sync::Arc;

use super::super::ast::{self, Constraint, Defined, Definition, DropKind};
use super::super::catalog::{Enumeration, Object, Statistics, next_table, put, put_table, remove};
use super::super::error::{Error, Failure, SqlState};
use super::super::schema::{Column, Table};
use super::super::sequence::Sequence;
use super::super::types::{DataType, Label, Value};
use super::alter::rename_in;
use super::drop::dependent;
use super::sequence::{draws_from, next_value};
use super::{Change, Result};
use crate::mvcc::Read;

fn missing(kind: &str, name: &ast::Name) -> Failure {
    let kind = kind.rsplit(' ').next().unwrap_or(kind).to_lowercase();
    let state = if kind == "sequence" { SqlState::UNDEFINED_TABLE } else { SqlState::UNDEFINED_OBJECT };
    Error::new(state, format!("there is no {kind} {:?}", name.name)).at(name.position.0).into()
}

/// Whether a column needs a sequence or a type.
fn uses(column: &Column, object: &Object) -> bool {
    match object {
        Object::Sequence(sequence) => draws_from(column, &sequence.name),
        Object::Enum(id) => column.datatype.element() == DataType::Enum(*id),
        Object::Domain(domain) => column.details.domain.as_ref() == Some(&domain.name),
        Object::Table(_) | Object::View(_) | Object::Index(_) => false,
    }
}

fn check_new(of: &Enumeration, label: &str) -> Result<()> {
    if of.labels.iter().any(|other| other.name == label) {
        return Err(Error::new(
            SqlState::DUPLICATE_OBJECT,
            format!("the enum {:?} has the value {label:?} already", of.name),
        )
        .into());
    }
    Ok(())
}

fn add_label(of: &mut Enumeration, name: &str, position: usize) -> Result<()> {
    check_new(of, name)?;
    let order = match (of.labels[..position].last(), of.labels.get(position)) {
        (before, None) => before.map_or(1.0, |before| before.order + 1.0),
        (None, Some(after)) => after.order - 1.0,
        (Some(before), Some(after)) => before.order.midpoint(after.order),
    };
    if of.labels.iter().any(|other| other.order == order) {
        let error =
            Error::new(SqlState::PROGRAM_LIMIT_EXCEEDED, "too many values were added at this place of the enum");
        return Err(error.with_hint("create a new type with all values").into());
    }
    of.labels.insert(position, Arc::new(Label { of: of.id, order, name: name.into() }));
    Ok(())
}

fn relabel(value: &mut Value, new: &Arc<Label>) {
    match value {
        Value::Enum(old) if (old.of, old.order) == (new.of, new.order) => *old = Arc::clone(new),
        Value::Array(values) => Arc::make_mut(values).iter_mut().for_each(|value| relabel(value, new)),
        _ => {}
    }
}

impl Change<'_> {
    pub(super) fn define(&mut self, Definition { tag, name, is_optional, what }: &Definition) -> Result<()> {
        match (what, self.object(&name.name)?) {
            (Defined::Sequence(_), Some(_)) | (Defined::SequenceOptions(_) | Defined::Name(_), None)
                if *is_optional =>
            {
                Ok(())
            }
            (Defined::Sequence(options), _) => self.create_sequence(name, None, options),
            (Defined::SequenceOptions(options), Some(Object::Sequence(sequence))) => {
                self.alter_sequence(sequence, false, options)
            }
            (Defined::Enum(labels), _) => {
                self.must_be_free(name)?;
                let mut new = Enumeration { id: next_table(self.txn)?, name: name.name.clone(), labels: Vec::new() };
                labels.iter().enumerate().try_for_each(|(position, label)| add_label(&mut new, label, position))?;
                new.put(self.txn)
            }
            (Defined::Label(label, beside), Some(Object::Enum(id))) => {
                let mut of = self.catalog().enumeration(id)?;
                let position = match beside {
                    _ if *is_optional && of.position(label).is_ok() => return Ok(()),
                    Some((other, is_before)) => of.position(other)? + usize::from(!is_before),
                    None => of.labels.len(),
                };
                add_label(&mut of, label, position).and_then(|()| of.put(self.txn))
            }
            (Defined::LabelName { from, to }, Some(Object::Enum(id))) => self.rename_label(id, from, to),
            (Defined::Domain(column, constraints), _) => self.create_domain(name, column, constraints),
            (Defined::Name(to), Some(object @ (Object::Sequence(_) | Object::Enum(_)))) => {
                self.rename(name, object, to)
            }
            _ => Err(missing(tag, name)),
        }
    }

    fn create_domain(
        &mut self,
        name: &ast::Name,
        column: &ast::ColumnDef,
        constraints: &[ast::ConstraintDef],
    ) -> Result<()> {
        self.must_be_free(name)?;
        let mut domain = Table { id: next_table(self.txn)?, ..Table::new(&name.name, self.environment.dialect()) };
        self.add_column(&mut domain, column)?;
        for mut definition in constraints.iter().cloned() {
            let Constraint::Check(_, _, column) = &mut definition.constraint else {
                return Err(Error::new(SqlState::SYNTAX_ERROR, "a domain cannot have keys").into());
            };
            *column = None;
            self.add_constraint(&mut domain, &definition)?;
        }
        put(self.txn, &name.name, Object::Domain(domain))
    }

    /// The names of the tables with a column that needs an object.
    fn users(&self, object: &Object) -> Result<Vec<String>> {
        let all = self.catalog().objects(Read::Schema)?.into_iter();
        let users = all.filter(
            |(_, user)| matches!(user, Object::Table(table) if table.columns.iter().any(|column| uses(column, object))),
        );
        Ok(users.map(|(name, _)| name).collect())
    }

    /// Rows hold their labels, so they are written again.
    fn rename_label(&mut self, id: u32, from: &str, to: &str) -> Result<()> {
        let mut of = self.catalog().enumeration(id)?;
        let position = of.position(from)?;
        check_new(&of, to)?;
        Arc::make_mut(&mut of.labels[position]).name = to.into();
        of.put(self.txn)?;
        for name in self.users(&Object::Enum(id))? {
            let mut table = self.table_named(&name)?;
            for default in table
                .columns
                .iter_mut()
                .filter(|column| uses(column, &Object::Enum(id)))
                .flat_map(|column| &mut column.default)
            {
                *default = default.replace(&super::super::quote::text(from), &super::super::quote::text(to));
            }
            self.rewrite(&table, &table, |row, _| {
                for value in row {
                    relabel(value, &of.labels[position]);
                }
                Ok(())
            })?;
            Statistics::remove(self.txn, table.id)?;
            put_table(self.txn, table)?;
        }
        Ok(())
    }

    fn rename(&mut self, name: &ast::Name, object: Object, to: &str) -> Result<()> {
        self.must_be_free(&ast::Name { name: to.into(), ..name.clone() })?;
        for user in self.users(&object)? {
            let mut table = self.table_named(&user)?;
            for default in
                table.columns.iter_mut().filter(|column| uses(column, &object)).flat_map(|column| &mut column.default)
            {
                *default = if matches!(object, Object::Sequence(_)) {
                    next_value(to)
                } else {
                    rename_in(default, &name.name, to)
                };
            }
            put_table(self.txn, table)?;
        }
        remove(self.txn, &name.name)?;
        match object {
            Object::Sequence(sequence) => put(self.txn, to, Object::Sequence(Sequence { name: to.into(), ..sequence })),
            Object::Enum(id) => {
                let of = self.catalog().enumeration(id)?;
                Enumeration { name: to.into(), ..of }.put(self.txn)?;
                self.check_texts(name, false)
            }
            other => unreachable!("a {} is not renamed here", other.kind()),
        }
    }

    pub(super) fn drop_definition(&mut self, name: &ast::Name, drop: &ast::Drop) -> Result<()> {
        let object = match (self.object(&name.name)?, drop.what) {
            (None, _) if drop.if_exists => return Ok(()),
            (Some(object @ Object::Sequence(_)), DropKind::Sequence)
            | (Some(object @ Object::Enum(_)), DropKind::Type)
            | (Some(object @ Object::Domain(_)), DropKind::Type | DropKind::Domain) => object,
            (_, kind) => return Err(missing(&format!("{kind:?}"), name)),
        };
        if let Some(domain) =
            self.catalog().definitions()?.domains.iter().find(|domain| uses(&domain.columns[0], &object))
        {
            return Err(dependent(format!("domain {:?} depends on {:?}", domain.name, name.name))
                .with_hint("drop it first")
                .into());
        }
        for user in self.users(&object)? {
            if !drop.cascade {
                return Err(dependent(format!("table {user:?} depends on {:?}", name.name)).into());
            }
            let mut table = self.table_named(&user)?;
            while let Some(column) = table.columns.iter_mut().find(|column| uses(column, &object)) {
                (column.default, column.details.identity) = (None, None);
                if drop.what != DropKind::Sequence {
                    let name = column.name.clone();
                    self.drop_column(&mut table, &name, true)?;
                }
            }
            put_table(self.txn, table)?;
        }
        if let Object::Enum(id) = object {
            self.txn.delete(Enumeration::key(id))?;
        }
        remove(self.txn, &name.name)?;
        self.check_texts(name, drop.cascade)
    }

    /// Views, conditions and defaults are texts. Fails if one needs a name that is gone, or drops such a view.
    fn check_texts(&mut self, gone: &ast::Name, drops_views: bool) -> Result<()> {
        let objects = self.catalog().objects(Read::Schema)?;
        for (name, object) in objects {
            let bound = self.bind(|binder| match &object {
                Object::View(view) => binder.view(view).map(drop),
                Object::Table(table) | Object::Domain(table) => {
                    self.target(table)?;
                    (0..table.columns.len()).try_for_each(|column| binder.default_of(table, column).map(drop))
                }
                _ => Ok(()),
            });
            match bound {
                Err(Failure::Sql(_)) if drops_views && matches!(object, Object::View(_)) => {
                    self.drop_view(&ast::Name { name, ..gone.clone() }, true, true)?;
                }
                Err(Failure::Sql(_)) => {
                    return Err(dependent(format!("{} {name:?} depends on {:?}", object.kind(), gone.name))
                        .with_hint("change that first")
                        .into());
                }
                other => other?,
            }
        }
        Ok(())
    }
}
