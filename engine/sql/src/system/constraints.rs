//! The constraints of tables and domains, and their definitions in SQL.

use super::keys::{Key, keys};
use super::relations::{column_names, number};
use super::{CHECKS, FOREIGN, Item, Known, Listing, Reader, Result, array, when};
use crate::schema::{Action, Deferral, ForeignKey, Options, Table};
use crate::syntax::edition::unmarked;

pub(crate) struct Constraint<'t> {
    pub of: &'t Item,
    pub table: &'t Table,
    pub oid: i64,
    pub name: String,
    pub what: What<'t>,
}

pub(crate) enum What<'t> {
    Key(Key<'t>),
    Check(&'t str),
    Foreign(&'t ForeignKey),
}

pub(super) fn of(item: &Item) -> Vec<Constraint<'_>> {
    let Some(table) = item.table_or_domain() else { return Vec::new() };
    let keys = keys(table).into_iter().filter(|key| key.is_constraint);
    let keys = keys.map(|key| (key.oid + 1, (key.name.clone(), What::Key(key))));
    let checks = table.checks.iter().map(|check| (check.name.clone(), What::Check(&check.condition)));
    let foreign = table.foreign_keys.iter().map(|key| (key.name.clone(), What::Foreign(key)));
    let all = keys.chain((item.oid + CHECKS..).zip(checks)).chain((item.oid + FOREIGN..).zip(foreign));
    all.map(|(oid, (name, what))| Constraint { of: item, table, oid, name, what }).collect()
}

pub(crate) fn find(listing: &Listing, oid: i64) -> Option<Constraint<'_>> {
    of(listing.around(oid)?).into_iter().find(|constraint| constraint.oid == oid)
}

/// The index that makes the referenced columns unique.
pub(super) fn referenced<'l>(listing: &'l Listing, key: &ForeignKey) -> Option<Key<'l>> {
    keys(listing.table(&key.parent())?).into_iter().find(|index| {
        let positions = index.positions();
        index.is_unique
            && index.is_valid
            && index.condition.is_none()
            && index.parts.len() == key.referenced.len()
            && key.referenced.iter().all(|column| positions.contains(column))
    })
}

impl Constraint<'_> {
    pub fn options(&self) -> &Options {
        self.table.options(&self.name)
    }

    /// Its kind, as a letter and in SQL.
    pub fn kind(&self) -> (&'static str, &'static str) {
        match &self.what {
            What::Key(key) if key.is_primary => ("p", "PRIMARY KEY"),
            What::Key(_) => ("u", "UNIQUE"),
            What::Check(_) => ("c", "CHECK"),
            What::Foreign(_) => ("f", "FOREIGN KEY"),
        }
    }

    /// The actions on update and on delete, as letters and in SQL.
    pub fn actions(&self, key: &ForeignKey) -> [(&'static str, &'static str); 2] {
        let [on_delete, on_update] = self.options().restricts;
        [(key.on_update, on_update), (key.on_delete, on_delete)].map(|(action, restricts)| match action {
            Action::Refuse if restricts => ("r", "RESTRICT"),
            Action::Refuse => ("a", "NO ACTION"),
            Action::Cascade => ("c", "CASCADE"),
            Action::SetNull => ("n", "SET NULL"),
            Action::SetDefault => ("d", "SET DEFAULT"),
        })
    }

    /// The positions of its columns.
    pub fn columns(&self, reader: Reader<'_>) -> Result<Vec<usize>> {
        Ok(match &self.what {
            What::Key(key) => key.positions(),
            What::Check(_) if self.of.table().is_none() => Vec::new(),
            What::Check(condition) => reader.describe(Some(self.table), condition)?.reads,
            What::Foreign(key) => key.columns.clone(),
        })
    }

    /// The definition as it stands in ALTER TABLE.
    pub fn definition(&self, reader: Reader<'_>, is_pretty: bool) -> Result<String> {
        let (inside, rest) = match &self.what {
            What::Key(key) => (column_names(self.table, &key.positions()), key.included()),
            What::Check(condition) => (reader.expression(Some(self.table), condition, is_pretty)?, String::new()),
            What::Foreign(key) => (column_names(self.table, &key.columns), self.references(&reader, key)),
        };
        let deferral = match self.options().deferral {
            Deferral::Never => "",
            Deferral::InitiallyImmediate => " DEFERRABLE",
            Deferral::InitiallyDeferred => " DEFERRABLE INITIALLY DEFERRED",
        };
        Ok(format!("{} ({inside}){rest}{deferral}{}", self.kind().1, when(self.options().is_unvalidated, " NOT VALID")))
    }

    fn references(&self, listing: &Listing, key: &ForeignKey) -> String {
        let columns =
            listing.table(&key.parent()).map_or_else(String::new, |table| column_names(table, &key.referenced));
        let mut text = format!(" REFERENCES {}({columns})", listing.shown(&key.parent()));
        text += when(self.options().matches_fully, " MATCH FULL");
        for (event, (letter, action)) in [" ON UPDATE ", " ON DELETE "].into_iter().zip(self.actions(key)) {
            if letter != "a" {
                text.extend([event, action]);
            }
        }
        text
    }

    fn row(&self, reader: Reader<'_>) -> Result<Known> {
        let numbers = |table: &Table, columns: &[usize]| {
            (!columns.is_empty()).then(|| array(columns.iter().map(|&at| number(table, at))))
        };
        let (options, (kind, _)) = (self.options(), self.kind());
        let (table, domain) = if self.of.table().is_some() { (self.of.oid, 0) } else { (0, self.of.oid) };
        let mut row = row! {
            oid: self.oid, conname: &*self.name, connamespace: reader.namespace(self.of.schema()), contype: kind,
            condeferrable: options.deferral != Deferral::Never,
            condeferred: options.deferral == Deferral::InitiallyDeferred, convalidated: !options.is_unvalidated,
            conrelid: table, contypid: domain, confupdtype: " ", confdeltype: " ", confmatchtype: " ", conislocal: true,
            connoinherit: kind != "c", conkey: numbers(self.table, &self.columns(reader)?), conenforced: true,
        };
        row.extend(match &self.what {
            What::Key(key) => row! { conindid: key.oid },
            What::Check(condition) => row! { conbin: unmarked(condition) },
            What::Foreign(key) => row! {
                conindid: referenced(&reader, key).map_or(0, |index| index.oid),
                confrelid: reader.named(&key.parent()).map_or(0, |item| item.oid),
                confupdtype: self.actions(key)[0].0, confdeltype: self.actions(key)[1].0,
                confmatchtype: if options.matches_fully { "f" } else { "s" },
                confkey: reader.table(&key.parent()).and_then(|table| numbers(table, &key.referenced)),
            },
        });
        Ok(row)
    }
}

/// `pg_constraint`.
pub(super) fn rows(reader: Reader<'_>) -> Result<Vec<Known>> {
    reader.items().flat_map(of).map(|constraint| constraint.row(reader)).collect()
}
