//! The rows of a system table that have certain values in a column. They are made from the few objects that these values name.

use std::collections::BTreeSet;

use super::part::Wanted;
use super::{Item, Listing, Result, SystemTable};
use crate::catalog::Caller;
use crate::schema::Table;
use crate::types::Value;

/// How the value of a column leads to the object that its row is made from.
#[derive(Clone, Copy)]
enum Lead {
    /// It is the OID of the object or of one of its parts.
    Own,
    /// It is the OID of a table that the object has a foreign key to.
    Parent,
    /// It is the name of the object or of one of its indexes.
    Name,
}

const LEADS: &[(&str, &str, Lead)] = &[
    ("pg_attrdef", "adrelid", Lead::Own),
    ("pg_attribute", "attrelid", Lead::Own),
    ("pg_class", "oid", Lead::Own),
    ("pg_class", "relname", Lead::Name),
    ("pg_constraint", "confrelid", Lead::Parent),
    ("pg_constraint", "conrelid", Lead::Own),
    ("pg_constraint", "oid", Lead::Own),
    ("pg_description", "objoid", Lead::Own),
    ("pg_index", "indexrelid", Lead::Own),
    ("pg_index", "indrelid", Lead::Own),
    ("pg_policy", "polrelid", Lead::Own),
    ("pg_rewrite", "ev_class", Lead::Own),
    ("pg_sequence", "seqrelid", Lead::Own),
    ("pg_trigger", "tgrelid", Lead::Own),
    ("pg_type", "oid", Lead::Own),
];

/// A column of a system table, and the only values of it that a query wants.
pub(crate) struct Lookup {
    column: usize,
    lead: Lead,
    oids: BTreeSet<i64>,
    names: BTreeSet<String>,
}

impl Lookup {
    pub fn size(&self) -> usize {
        self.oids.len() + self.names.len()
    }

    fn admits(&self, row: &[Value]) -> bool {
        match &row[self.column] {
            Value::Integer(oid) => self.oids.contains(oid),
            Value::Text(name) => self.names.contains(&**name),
            _ => false,
        }
    }

    /// The numbers of the objects that can have such rows.
    fn subjects(&self, listing: &Listing) -> BTreeSet<u32> {
        let items = self.oids.iter().filter_map(|&oid| listing.around(oid).or_else(|| listing.item(oid)));
        match self.lead {
            Lead::Own => items.map(|item| item.id).collect(),
            Lead::Parent => {
                let children = items.filter_map(Item::table).flat_map(Table::children);
                children.filter_map(|child| Some(listing.named(&child)?.id)).collect()
            }
            Lead::Name => {
                self.names.iter().for_each(|name| listing.need(|| Wanted::Called(name.clone())));
                let has_index =
                    |item: &Item| item.table().is_some_and(|it| it.index_names().any(|it| self.names.contains(&it)));
                let named = listing.loaded.iter().filter(|item| self.names.contains(item.bare()) || has_index(item));
                named.map(|item| item.id).collect()
            }
        }
    }
}

impl SystemTable {
    pub(crate) fn has_lookups(&self) -> bool {
        self.schema == "pg_catalog" && LEADS.iter().any(|(table, ..)| *table == self.name)
    }

    /// `None` if the column leads to no objects. Only then is `values` not called.
    pub(crate) fn lookup(&self, column: usize, values: impl FnOnce() -> Option<Vec<Value>>) -> Option<Lookup> {
        let name = self.columns.get(column)?.name;
        let &(.., lead) = LEADS.iter().find(|(table, own, _)| *table == self.name && *own == name)?;
        let mut lookup = Lookup { column, lead, oids: BTreeSet::new(), names: BTreeSet::new() };
        for value in values()? {
            match (value, lead) {
                (Value::Null, _) => {}
                // A constraint has 0 where it has no table.
                (Value::Integer(0), _) if self.name == "pg_constraint" => return None,
                (Value::Integer(oid), Lead::Own | Lead::Parent) => _ = lookup.oids.insert(oid),
                (Value::Text(name), Lead::Name) => _ = lookup.names.insert(name.to_string()),
                _ => return None,
            }
        }
        Some(lookup)
    }

    /// Like [`SystemTable::rows`], but only those that a lookup admits.
    pub(crate) fn look_up(&self, lookup: &Lookup, listing: &Listing, caller: Caller<'_>) -> Result<Vec<Vec<Value>>> {
        let known = listing.read(caller, |reader| reader.about(lookup.subjects(&reader), || self.known(reader)))?;
        let mut rows = self.complete(known);
        rows.retain(|row| lookup.admits(row));
        Ok(rows)
    }
}
