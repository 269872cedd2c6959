//! Creates and changes enums and domains, and drops these and sequences.

use std::sync::Arc;

use super::constraints::must_have;
use super::drop::dependent;
use super::sequence::{draws_from, mentions};
use super::{Change, Result};
use crate::catalog::{Enumeration, Object, Referent, Statistics, View, put, put_table};
use crate::error::{Error, Failure, SqlState};
use crate::names::QualifiedName;
use crate::schema::{Column, Table};
use crate::syntax::ast::{self, Constraint, Defined, Definition, ObjectKind};
use crate::syntax::parse_expression;
use crate::types::{DataType, Label, Value};
use engine_mvcc::Read;

pub(super) fn missing(kind: &str, name: &ast::Name) -> Failure {
    let kind = kind.rsplit(' ').next().unwrap_or(kind).to_lowercase();
    let state = match &*kind {
        "sequence" | "view" | "index" => SqlState::UNDEFINED_TABLE,
        "function" | "procedure" | "routine" => SqlState::UNDEFINED_FUNCTION,
        "column" => SqlState::UNDEFINED_COLUMN,
        _ => SqlState::UNDEFINED_OBJECT,
    };
    Error::new(state, format!("there is no {kind} {:?}", name.resolved())).at(name.position.0).into()
}

/// Whether a column needs a sequence or a type.
fn uses(column: &Column, object: &Object) -> bool {
    match object {
        _ if column.dropped => false,
        Object::Sequence(sequence) => draws_from(column, &sequence.name),
        Object::Enum(id) => column.datatype.element() == DataType::Enum(*id),
        Object::Domain(domain) => column.details.domain.as_ref() == Some(&domain.name),
        _ => false,
    }
}

/// All SQL texts of an object, in one.
fn texts_of(object: Object) -> String {
    let mut all = View::of(&object).map(|view| view.query).unwrap_or_default();
    if let Object::Table(mut table) | Object::Domain(mut table) = object {
        all.extend(table.expressions_mut().map(|text| text.as_str()));
        all.extend(table.columns.into_iter().filter_map(|column| column.default));
    }
    all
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
        Value::Array(values) => {
            let mut elements = values.to_vec();
            for element in &mut elements {
                relabel(element, new);
            }
            *values = elements.into();
        }
        _ => {}
    }
}

impl Change<'_> {
    pub(super) fn define(&mut self, Definition { tag, name, is_optional, what }: &Definition) -> Result<()> {
        match (what, self.object(&name.resolved())?) {
            (Defined::Sequence(_), Some(_)) if *is_optional => {
                self.skip_existing("relation", &name.name);
                Ok(())
            }
            (Defined::SequenceOptions(_), None) if *is_optional => {
                self.skip_missing("relation", &name.name);
                Ok(())
            }
            (Defined::Sequence(options), _) => self.create_sequence(name, None, options),
            (Defined::SequenceOptions(options), Some(Object::Sequence(sequence))) => {
                self.alter_sequence(sequence, false, options)
            }
            (Defined::Enum(labels), _) => {
                self.must_be_new(name)?;
                let mut new = Enumeration { id: self.new_id()?, name: name.resolved(), labels: Vec::new() };
                if self.has_built_in_namesake(&new.name) {
                    self.put_namesake(&new.name, Object::Enum(new.id), None)?;
                }
                labels.iter().enumerate().try_for_each(|(position, label)| add_label(&mut new, label, position))?;
                new.put(self.txn)
            }
            (Defined::Label(label, beside), Some(Object::Enum(id))) => {
                let mut of = self.catalog().enumeration(id)?;
                let position = match beside {
                    _ if *is_optional && of.position(label).is_ok() => {
                        self.skip_existing("enum label", label);
                        return Ok(());
                    }
                    Some((other, is_before)) => of.position(other)? + usize::from(!is_before),
                    None => of.labels.len(),
                };
                add_label(&mut of, label, position).and_then(|()| of.put(self.txn))
            }
            (Defined::LabelName { from, to }, Some(Object::Enum(id))) => self.rename_label(id, from, to),
            (Defined::Domain(column, constraints), _) => self.create_domain(name, column, constraints),
            (Defined::DomainChange(change), Some(Object::Domain(domain))) => self.alter_domain(domain, change),
            _ => Err(missing(tag, name)),
        }
    }

    fn create_domain(
        &mut self,
        name: &ast::Name,
        column: &ast::ColumnDef,
        constraints: &[ast::ConstraintDef],
    ) -> Result<()> {
        self.must_be_new(name)?;
        let mut domain =
            Table { id: self.new_id()?, ..Table::new(&name.resolved().encode(), self.environment.dialect()) };
        self.add_column(&mut domain, column)?;
        constraints.iter().try_for_each(|definition| self.constrain(&mut domain, definition.clone()))?;
        let (name, domain) = (&name.resolved(), Object::Domain(domain));
        if self.has_built_in_namesake(name) {
            self.put_namesake(name, domain.clone(), Some(domain))
        } else {
            put(self.txn, name, domain)
        }
    }

    fn constrain(&mut self, domain: &mut Table, mut definition: ast::ConstraintDef) -> Result<()> {
        if !matches!(definition.constraint, Constraint::Check(..)) {
            return Err(Error::new(SqlState::SYNTAX_ERROR, "a domain cannot have keys").into());
        }
        definition.name.get_or_insert(self.free_name(domain, &[], "check")?);
        self.add_constraint(domain, &definition)
    }

    fn alter_domain(&mut self, mut domain: Table, change: &ast::Alteration) -> Result<()> {
        match change {
            ast::Alteration::AddConstraint(definition) => self.constrain(&mut domain, definition.clone())?,
            ast::Alteration::ValidateConstraint(name) => {
                must_have(&domain, name)?;
                domain.options_mut(name).is_unvalidated = false;
            }
            change => self.alter(&mut domain, change)?,
        }
        put(self.txn, &domain.qualified_name(), Object::Domain(domain))?;
        // Another domain may rest on this one.
        for (_, object) in self.catalog().objects(Read::Schema)? {
            if let Object::Table(table) = object
                && table.columns.iter().any(|column| column.details.domain.is_some())
            {
                self.check_rows(&table)?;
            }
        }
        Ok(())
    }

    /// The names of the tables with a column that needs an object.
    pub(super) fn users(&self, object: &Object) -> Result<Vec<QualifiedName>> {
        let all = match object {
            Object::Sequence(sequence) => {
                self.catalog().referrers(&Referent::Name(sequence.name.clone()), Read::Schema)
            }
            _ => self.catalog().objects(Read::Schema),
        };
        let users = all?.into_iter().filter(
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
        self.respell_all(&|value, datatype| {
            relabel(value, &of.labels[position]);
            datatype.element() == DataType::Enum(id)
        })?;
        of.put(self.txn)?;
        for name in self.users(&Object::Enum(id))? {
            let mut table = self.table_named(&name)?;
            self.rewrite(&table.clone(), &mut table, |row, _| {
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

    pub(super) fn drop_definition(&mut self, name: &ast::Name, drop: &ast::Drop) -> Result<()> {
        let object = match (self.object(&name.resolved())?, drop.what) {
            (None, _) if drop.if_exists => {
                let kind = if drop.what == ObjectKind::Domain { ObjectKind::Type } else { drop.what };
                self.skip_missing(kind.words(), &name.name);
                return Ok(());
            }
            (Some(Object::Extension(..)), ObjectKind::Extension) => return self.erase(&name.resolved()),
            (Some(object @ Object::Sequence(_)), ObjectKind::Sequence)
            | (Some(object @ Object::Enum(_)), ObjectKind::Type)
            | (Some(object @ Object::Domain(_)), ObjectKind::Type | ObjectKind::Domain) => object,
            (_, kind) => return Err(missing(&format!("{kind:?}"), name)),
        };
        let domains = self.catalog().definitions()?.domains;
        for domain in domains.iter().filter(|domain| uses(&domain.columns[0], &object)) {
            if !drop.cascade || drop.what == ObjectKind::Sequence {
                return Err(dependent(format!(
                    "domain {:?} depends on {:?}",
                    domain.qualified_name(),
                    name.resolved()
                ))
                .into());
            }
            self.drop_definition(
                &ast::Name::of(&domain.qualified_name()),
                &ast::Drop { what: ObjectKind::Domain, ..drop.clone() },
            )?;
        }
        self.drop_routines_using(&name.resolved(), drop.cascade)?;
        for user in self.users(&object)? {
            if !drop.cascade {
                return Err(dependent(format!("table {user:?} depends on {:?}", name.resolved())).into());
            }
            let Some(Object::Table(mut table)) = self.object(&user)? else { continue };
            if table.extras.view.is_some() {
                self.drop_with_dependents(&user)?;
                continue;
            }
            let before = self.meanings(&user)?;
            while let Some(column) = table.columns.iter_mut().find(|column| uses(column, &object)) {
                (column.default, column.details.identity) = (None, None);
                if drop.what != ObjectKind::Sequence {
                    let name = column.name.clone();
                    self.drop_column(&mut table, &name, true)?;
                }
            }
            put_table(self.txn, table)?;
            self.keep_meanings(&user, &before, true)?;
        }
        if let Object::Sequence(sequence) = &object {
            self.release_sequence(&sequence.name, drop.cascade)?;
        }
        if let Object::Enum(id) = object {
            self.txn.delete(Enumeration::key(id))?;
        }
        self.erase(&name.resolved())?;
        self.check_texts(name, drop.cascade)
    }

    pub(super) fn bind_texts(&self, object: &Object) -> Result<()> {
        self.bind(|binder| match object {
            _ if let Some(view) = View::of(object) => binder.view(&view).map(drop),
            Object::Table(table) | Object::Domain(table) => {
                self.target(table)?;
                (0..table.columns.len()).try_for_each(|column| binder.default_of(table, column).map(drop))
            }
            _ => Ok(()),
        })
    }

    /// Views, conditions and defaults are texts. Fails if one needs a name that is gone, or drops such a view or check.
    pub(super) fn check_texts(&mut self, gone: &ast::Name, cascades: bool) -> Result<()> {
        let objects = self.catalog().objects(Read::Schema)?;
        for (name, mut object) in objects {
            if let Object::Table(table) = &mut object {
                self.release_policies(table, &gone.resolved(), cascades)?;
            }
            if !mentions(&texts_of(object.clone()), &gone.resolved()) {
                continue;
            }
            if let (Object::Table(table), true) = (&mut object, cascades) {
                let (old, mut checks) = (table.checks.len(), std::mem::take(&mut table.checks));
                checks.retain(|check| {
                    !self
                        .bind(|binder| binder.check(table, &parse_expression(&check.condition)?))
                        .is_err_and(|failure| failure.is(SqlState::UNDEFINED_OBJECT))
                });
                table.checks = checks;
                if table.checks.len() < old {
                    put_table(self.txn, table.clone())?;
                }
            }
            match self.bind_texts(&object) {
                Err(Failure::Sql(error)) if !error.is_interruption() && cascades && View::of(&object).is_some() => {
                    self.drop_with_dependents(&name)?;
                }
                Err(Failure::Sql(error)) if !error.is_interruption() => {
                    return Err(dependent(format!("{} {name:?} depends on {:?}", object.kind(), gone.resolved()))
                        .with_hint("change that first")
                        .into());
                }
                other => other?,
            }
        }
        Ok(())
    }
}
