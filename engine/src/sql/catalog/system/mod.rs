//! The system tables, `pg_catalog` and `information_schema`, as `psql`, drivers and other tools query them.
//!
//! They are computed from a [`Listing`] of the database. `tables.txt` has the columns of each table; a row names those
//! of which something is known, and the others are empty. Tables of features that Orrery lacks have no rows.
//!
//! Object identifiers (OIDs) are computed, not stored. Each table owns a block of them, in which its indexes, DEFAULTs,
//! CHECKs and foreign keys have fixed offsets. A view uses only the first OID of its block.

mod definitions;
mod globals;
mod information;
mod keys;
mod locks;
mod lookup;
mod relations;
mod routines;
mod tables;
mod types;

use std::collections::BTreeMap;
use std::sync::Arc;

use super::super::functions::Scalar;
use super::super::schema::{Index, Table};
use super::super::settings::Shown;
use super::super::types::{DataType, Value};
use super::{Definitions, Relation, View};
use crate::locks::Entry;

pub use lookup::{FUNCTIONS, parts as name_parts};
pub use tables::SystemTable;
pub(in super::super) use types::{type_in_catalog, type_in_sql};

/// The name of the only database.
const DATABASE: &str = "orrery";
/// The name and the OID of the only user.
const USER: &str = "orrery";
const OWNER: i64 = 10;
/// The schema of all user objects.
const SCHEMA: &str = "public";

/// The OIDs of schemas and access methods, as in PostgreSQL.
const PG_CATALOG: i64 = 11;
const PUBLIC: i64 = 2_200;
const INFORMATION: i64 = 13_000;
const HEAP: i64 = 2;
const BTREE: i64 = 403;

/// The first OID of user objects, as in PostgreSQL.
const FIRST: i64 = 16_384;
/// How many OIDs each table has.
const BLOCK: i64 = 8_192;
/// Offsets within a table's block: the primary key's index, the other indexes, DEFAULTs, CHECKs and foreign keys. The
/// constraint of an index has the OID after that of the index.
const KEY: i64 = 1;
const INDEXES: i64 = 16;
const DEFAULTS: i64 = 4_096;
const CHECKS: i64 = 6_144;
const FOREIGN: i64 = 7_168;

/// Everything in the database that the system tables show, as it was when the statement was planned.
#[derive(Default)]
pub struct Listing {
    /// Tables and views by name.
    relations: BTreeMap<String, Relation>,
    /// Their names by number.
    names: BTreeMap<u32, String>,
    /// The types of the columns of each view, by its name.
    types: BTreeMap<String, Vec<DataType>>,
    definitions: Definitions,
    /// The types of its enums and domains.
    own_types: Vec<types::Type>,
    functions: Vec<&'static Scalar>,
    settings: Vec<Shown>,
    locks: Arc<[Entry]>,
}

impl Listing {
    /// Lists a database, with the types of the columns of each view.
    pub(in super::super) fn new(
        relations: BTreeMap<String, Relation>,
        types: BTreeMap<String, Vec<DataType>>,
        definitions: Definitions,
        functions: Vec<&'static Scalar>,
        settings: Vec<Shown>,
        locks: Option<Arc<[Entry]>>,
    ) -> Self {
        let names = relations.iter().map(|(name, relation)| (relation.id(), name.clone())).collect();
        Self {
            relations,
            names,
            types,
            own_types: types::own(&definitions),
            definitions,
            functions,
            settings,
            locks: locks.unwrap_or_default(),
        }
    }

    fn tables(&self) -> impl Iterator<Item = &Table> {
        self.relations.values().filter_map(Relation::table)
    }

    /// The views, with the types of their columns.
    fn views(&self) -> impl Iterator<Item = (&View, &[DataType])> {
        self.relations.values().filter_map(|relation| match relation {
            Relation::Table(_) => None,
            Relation::View(view) => Some((&**view, self.types.get(&view.name)?.as_slice())),
        })
    }

    fn table(&self, name: &str) -> Option<&Table> {
        self.relations.get(name)?.table()
    }

    /// The table or view that owns an OID.
    fn owner(&self, oid: i64) -> Option<&Relation> {
        let id = oid.checked_sub(FIRST).filter(|offset| *offset >= 0)? / BLOCK;
        self.relations.get(self.names.get(&u32::try_from(id).ok()?)?)
    }
}

/// Finds a system table. The search path includes `pg_catalog`, so its tables need no schema.
pub fn find(schema: Option<&str>, name: &str) -> Option<&'static SystemTable> {
    if schema.is_none() && !name.starts_with("pg_") {
        return None;
    }
    let schema = schema.unwrap_or("pg_catalog");
    tables::TABLES.iter().find(|table| table.schema == schema && table.name == name)
}

impl SystemTable {
    /// The names and types of the columns.
    pub fn shape(&self) -> impl Iterator<Item = (&'static str, DataType)> {
        self.columns.iter().map(|column| (column.name, column.of.datatype))
    }

    pub fn rows(&self, listing: &Listing) -> Vec<Vec<Value>> {
        let make = match (self.schema, self.name) {
            ("information_schema", name) => information::rows(name),
            (_, "pg_attrdef") => relations::defaults,
            (_, "pg_attribute") => relations::attributes,
            (_, "pg_class") => relations::classes,
            (_, "pg_constraint") => keys::constraints,
            (_, "pg_enum") => definitions::labels,
            (_, "pg_sequence") => definitions::sequences,
            (_, "pg_sequences") => definitions::named_sequences,
            (_, "pg_index") => keys::indexes,
            (_, "pg_indexes") => keys::definitions,
            (_, "pg_locks") => locks::rows,
            (_, "pg_proc") => routines::routines,
            (_, "pg_tables") => relations::tables,
            (_, "pg_type") => types::types,
            (_, "pg_views") => relations::views,
            (_, name) => globals::rows(name),
        };
        make(listing).into_iter().map(|known| self.row(known)).collect()
    }
}

/// The OID of a table or view, from its number.
fn oid(id: u32) -> i64 {
    FIRST + i64::from(id) * BLOCK
}

fn index_oid(table: &Table, index: &Index) -> i64 {
    // Two OIDs for each index: its own, and that of its constraint.
    oid(table.id) + INDEXES + 2 * i64::from(index.id)
}

#[cfg(test)]
mod tests;
