//! `pg_depend`. `pg_dump` orders its output by it, and frameworks find the sequences of columns there.
//!
//! Nothing of it is stored: it follows from the definitions. A view or an expression depends on whole objects, and not on
//! their columns.

use std::collections::BTreeSet;

use super::constraints::{self, What};
use super::keys::{Part, keys};
use super::relations::{defaults_of, number, numbered};
use super::{
    Class, DEFAULTS, Described, FIRST, Item, KEY, Kind, Known, ROW_TYPE, RULE, Reader, Result, definitions, extensions,
    oid, policies, routines, triggers, types,
};
use crate::catalog::View;
use crate::names::QualifiedName;
use crate::schema::{Binding, Routine, Table};

/// The OID of a system table, that of an object in it, and the number of a column or 0.
type Address = (i64, i64, i64);

/// The kinds of dependencies. An automatic dependent is dropped with the other object, and an internal one is a part of it.
const NORMAL: &str = "n";
const AUTOMATIC: &str = "a";
const INTERNAL: &str = "i";
const MEMBER: &str = "e";

struct Graph<'a> {
    reader: Reader<'a>,
    edges: BTreeSet<(Address, Address, &'static str)>,
}

fn whole(class: Class, oid: i64) -> Address {
    (class as i64, oid, 0)
}

fn column(table: &Table, number: i64) -> Address {
    (Class::Relation as i64, oid(table.id), number)
}

pub(super) fn rows(reader: Reader<'_>) -> Result<Vec<Known>> {
    let mut graph = Graph { reader, edges: BTreeSet::new() };
    reader.items().try_for_each(|item| graph.item(item))?;
    for of in types::all(&reader) {
        if let Some((extension, _)) = of.extension(&reader) {
            graph.add(whole(Class::Type, of.oid), whole(Class::Extension, extension.oid), MEMBER);
        } else if of.element >= FIRST {
            graph.add(whole(Class::Type, of.oid), whole(Class::Type, of.element), INTERNAL);
        }
    }
    let rows = graph.edges.into_iter().map(|(from, to, kind)| {
        row! {
            classid: from.0, objid: from.1, objsubid: from.2, refclassid: to.0, refobjid: to.1, refobjsubid: to.2,
            deptype: kind,
        }
    });
    Ok(rows.collect())
}

impl Graph<'_> {
    fn add(&mut self, from: Address, to: Address, kind: &'static str) {
        self.edges.insert((from, to, kind));
    }

    fn on_type(&mut self, from: Address, oid: i64) {
        if oid >= FIRST || types::by_oid(oid).is_some_and(|of| extensions::of(&self.reader, &of.name).is_some()) {
            self.add(from, whole(Class::Type, oid), NORMAL);
        }
    }

    fn on_columns(&mut self, from: Address, table: &Table, positions: &[usize], kind: &'static str) {
        self.edges.extend(positions.iter().map(|&at| (from, column(table, number(table, at)), kind)));
        self.edges.extend(positions.is_empty().then(|| (from, column(table, 0), kind)));
    }

    fn on_mentioned(&mut self, from: Address, Described { mentions, routines, .. }: &Described) {
        let items = mentions.iter().flat_map(|mention| self.reader.listing.all_named(&mention.name));
        let items = items.filter(|item| item.routine().is_none() || routines.contains(&item.id));
        self.edges.extend(items.map(|item| (from, whole(item.class(), item.oid), NORMAL)));
    }

    fn on_text(&mut self, from: Address, table: Option<&Table>, text: &str) -> Result<()> {
        self.reader.uses(table, text).map(|uses| self.on_mentioned(from, &uses))
    }

    fn item(&mut self, item: &Item) -> Result<()> {
        let (own, listing, mut schema) = (whole(item.class(), item.oid), self.reader.listing, item.schema());
        match &item.kind {
            Kind::Schema => return Ok(()),
            Kind::Extension(within) => schema = within,
            Kind::Table(table) => self.table(table)?,
            Kind::Routine(routine) => self.routine(own, &item.name, routine)?,
            Kind::Domain(domain) => {
                self.on_type(own, types::of(listing, &domain.columns[0]).0.oid);
                domain.columns[0].default.iter().try_for_each(|text| self.on_text(own, None, text))?;
            }
            Kind::Sequence(of) if let Some((table, at, is_identity)) = definitions::column_of(listing, of) => {
                self.on_columns(own, table, &[at], if is_identity { INTERNAL } else { AUTOMATIC });
            }
            Kind::Sequence(_) | Kind::View | Kind::Enum(_) => {}
        }
        if matches!(item.kind, Kind::Table(_) | Kind::View) {
            self.add(whole(Class::Type, item.oid + ROW_TYPE), own, INTERNAL);
        }
        self.add(own, whole(Class::Schema, listing.namespace(schema)), NORMAL);
        item.view.iter().try_for_each(|view| self.view(own, view))?;
        self.constraints(item)
    }

    fn table(&mut self, table: &Table) -> Result<()> {
        let listing = self.reader.listing;
        for (number, own, _) in numbered(table).filter(|(_, column, _)| !column.dropped) {
            self.on_type(column(table, number), types::of(listing, own).0.oid);
        }
        for (number, text) in defaults_of(listing, table) {
            let default = whole(Class::Default, oid(table.id) + DEFAULTS + number);
            self.add(default, column(table, number), AUTOMATIC);
            self.on_text(default, Some(table), &text)?;
        }
        for key in keys(table).iter().filter(|key| !key.is_constraint) {
            let index = whole(Class::Relation, key.oid);
            self.on_columns(index, table, &key.positions(), AUTOMATIC);
            let mut texts = key.parts.iter().filter_map(Part::expression).chain(key.condition);
            texts.try_for_each(|text| self.on_text(index, Some(table), text))?;
        }
        for (oid, policy) in policies::of(table) {
            let own = whole(Class::Policy, oid);
            self.add(own, column(table, 0), AUTOMATIC);
            policy.conditions().try_for_each(|text| self.on_text(own, Some(table), text))?;
        }
        for (oid, trigger) in triggers::of(table) {
            let own = whole(Class::Trigger, oid);
            self.add(own, column(table, 0), AUTOMATIC);
            self.edges.extend(triggers::function(listing, trigger).map(|of| (own, whole(of.class(), of.oid), NORMAL)));
            trigger.condition.iter().try_for_each(|text| self.on_text(own, Some(table), text))?;
        }
        Ok(())
    }

    fn constraints(&mut self, item: &Item) -> Result<()> {
        for constraint in constraints::of(item) {
            let own = whole(Class::Constraint, constraint.oid);
            match item.table() {
                Some(table) => self.on_columns(own, table, &constraint.columns(self.reader)?, AUTOMATIC),
                None => self.add(own, whole(Class::Type, item.oid), AUTOMATIC),
            }
            match constraint.what {
                What::Key(key) => self.add(whole(Class::Relation, key.oid), own, INTERNAL),
                What::Check(condition) => self.on_text(own, Some(constraint.table), condition)?,
                What::Foreign(key) => {
                    let Some(index) = constraints::referenced(self.reader.listing, key) else { continue };
                    self.on_columns(own, index.table, &key.referenced, NORMAL);
                    self.add(own, whole(Class::Relation, index.oid), NORMAL);
                }
            }
        }
        Ok(())
    }

    fn view(&mut self, own: Address, view: &View) -> Result<()> {
        let (reader, rule) = (self.reader, whole(Class::Rule, own.1 + RULE));
        let described = reader.describe_view(view)?;
        self.add(rule, own, INTERNAL);
        self.on_mentioned(rule, &described);
        for (column, number) in described.columns.iter().zip(1..) {
            self.on_type((own.0, own.1, number), types::of(&reader, column).0.oid);
        }
        for table in view.shapes.iter().filter_map(|(name, _)| reader.table(name)) {
            if described.mentions.iter().any(|mention| mention.name == table.qualified_name())
                && reader.needs_key(view, table)?
            {
                self.add(rule, whole(Class::Constraint, oid(table.id) + KEY + 1), NORMAL);
            }
        }
        Ok(())
    }

    fn routine(&mut self, own: Address, name: &QualifiedName, routine: &Routine) -> Result<()> {
        if let Binding::AtCreation(_) = routine.binding {
            self.on_mentioned(own, &self.reader.describe_body(name, routine)?);
            self.edges.remove(&(own, own, NORMAL));
        }
        for declared in routine.parameters.iter().map(|parameter| &parameter.datatype).chain(&routine.returns) {
            self.on_type(own, routines::type_oid(&self.reader, declared));
        }
        let mut defaults = routine.parameters.iter().filter_map(|parameter| parameter.default.as_ref());
        defaults.try_for_each(|text| self.on_text(own, None, text))
    }
}
