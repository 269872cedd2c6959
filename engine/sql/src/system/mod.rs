//! The system tables, `pg_catalog` and `information_schema`, as `psql`, `pg_dump`, drivers and other tools query them.
//!
//! They are computed from a [`Listing`] of the database. `tables.txt` has the columns of each table; a row names those
//! of which something is known, and the others are empty. Tables of features that Orrery lacks have no rows.
//!
//! The functions that look at the same listing, such as `pg_get_viewdef`, are in `functions::lookup`.
//!
//! Object identifiers (OIDs) are computed, not stored. Each object owns a block of them, in which its parts have fixed
//! offsets.

/// What is known of a row. It can extend other such parts, which stand before a semicolon.
macro_rules! row {
    ($($column:ident: $value:expr),* $(,)?) => {
        vec![$((stringify!($column), $crate::types::Value::from($value))),*]
    };
    ($($part:expr),+; $($rest:tt)*) => {
        [$($part,)+ row! { $($rest)* }].into_iter().flatten().collect::<Vec<_>>()
    };
}

pub(crate) mod access;
pub(crate) mod activity;
mod caches;
pub(crate) mod comments;
pub(crate) mod constraints;
mod defaults;
pub(crate) mod definitions;
mod dependencies;
mod extensions;
mod globals;
mod information;
pub(crate) mod keys;
mod listing;
pub(crate) mod locks;
mod lookups;
mod methods;
mod natives;
mod operators;
mod part;
mod policies;
pub(crate) mod references;
mod relations;
pub(crate) mod routines;
mod sight;
pub(crate) mod sizes;
mod tables;
mod texts;
pub(crate) mod triggers;
pub(crate) mod types;
mod usage;

use crate::catalog::{Caller, Catalog};
use crate::error::Failure;
use crate::types::{DataType, Value};
pub(crate) use listing::{Item, Kind, Reader};
pub(crate) use lookups::Lookup;
pub use natives::PluginFacts;
pub(crate) use natives::{NativeScalar, Natives};
use tables::Known;
pub(crate) use texts::{Described, Text, TextBinder};

pub(crate) use extensions::is_of_extension;
pub use listing::Listing;
pub(crate) use operators::{PROBE, Probed};
pub use tables::SystemTable;
pub(crate) use types::{is_built_in_type, type_in_catalog, type_in_sql, type_named};

type Result<T> = std::result::Result<T, Failure>;

/// The name of the only database.
pub(crate) const DATABASE: &str = "orrery";
/// The OID of the built-in superuser.
const OWNER: i64 = 10;

/// The OIDs of schemas, as in PostgreSQL.
const PG_CATALOG: i64 = 11;
const PUBLIC: i64 = 2_200;
const INFORMATION: i64 = 13_000;

/// The first OID of user objects, as in PostgreSQL.
pub(crate) const FIRST: i64 = 16_384;
/// How many OIDs each object has.
const BLOCK: i64 = 8_192;
/// Offsets within a block. The constraint of an index has the OID after that of the index, and an array type the one after
/// that of its elements.
const KEY: i64 = 1;
const ROW_TYPE: i64 = 3;
const RULE: i64 = 5;
const TEMPORARY_SCHEMA: i64 = 6;
const INDEXES: i64 = 16;
const TRIGGERS: i64 = 3_072;
const DEFAULTS: i64 = 4_096;
const POLICIES: i64 = 5_888;
const CHECKS: i64 = 6_144;
const FOREIGN: i64 = 7_168;

/// The OID of the system table that lists a kind of object.
#[derive(Clone, Copy)]
pub(crate) enum Class {
    Type = 1_247,
    Routine = 1_255,
    Relation = 1_259,
    Default = 2_604,
    Constraint = 2_606,
    Schema = 2_615,
    Rule = 2_618,
    Trigger = 2_620,
    Extension = 3_079,
    Policy = 3_256,
}

/// Finds a system table. The search path includes `pg_catalog`, so its tables need no schema.
pub(crate) fn system_table(schema: Option<&str>, name: &str) -> Option<&'static SystemTable> {
    if schema.is_none() && !name.starts_with("pg_") && !name.starts_with("orrery_") {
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

    /// Each row ends with one more value: `tableoid`.
    pub(crate) fn rows(&self, listing: &Listing, catalog: &Catalog<'_>) -> Result<Vec<Vec<Value>>> {
        // It needs the catalog itself, which knows whether the owner of a view is reading.
        if self.name == "pg_authid" {
            return Ok(self.complete(access::roles_with_passwords(listing, catalog)?));
        }
        let caller = Caller::new(catalog.txn(), catalog.variables());
        Ok(self.complete(listing.read(caller, |reader| self.known(reader))?))
    }

    /// Stands for the rows until the plan knows which of them it needs. No row is as short as this one.
    pub(crate) fn placeholder(&self) -> Vec<Vec<Value>> {
        vec![vec![self.oid.into()]]
    }

    /// The table for which rows of a width are the placeholder.
    pub(crate) fn of_placeholder(rows: &[Vec<Value>], width: usize) -> Option<&'static Self> {
        let [row] = rows else { return None };
        let [Value::Integer(oid)] = row[..] else { return None };
        tables::TABLES.iter().find(|table| table.oid == oid && width > 1)
    }

    fn known(&self, reader: Reader<'_>) -> Result<Vec<Known>> {
        let listing = reader.listing;
        Ok(match self.name {
            name if self.schema == "information_schema" => information::rows(reader, name)?,
            "orrery_index_advice" => caches::index_advice(reader)?,
            "orrery_plugins" => listing.natives.plugins.iter().map(|plugin| plugin.row()).collect(),
            "orrery_result_cache" => caches::result_cache(reader),
            "pg_am" => methods::methods(),
            "pg_attrdef" => relations::defaults(listing),
            "pg_attribute" => relations::attributes(reader)?,
            "pg_auth_members" => access::members(listing),
            "pg_available_extensions" => extensions::available(listing),
            "pg_class" => relations::classes(reader)?,
            "pg_constraint" => constraints::rows(reader)?,
            "pg_db_role_setting" => defaults::rows(listing),
            "pg_depend" => dependencies::rows(reader)?,
            "pg_description" => comments::rows(listing),
            "pg_enum" => definitions::labels(listing),
            "pg_extension" => extensions::installed(listing),
            "pg_index" => keys::indexes(listing),
            "pg_indexes" => keys::definitions(reader)?,
            "pg_language" => routines::languages(),
            "pg_locks" => locks::rows(reader)?,
            "pg_matviews" => relations::materialized_views(reader)?,
            "pg_opclass" => methods::classes(),
            "pg_opfamily" => methods::families(),
            "pg_policies" => policies::definitions(reader)?,
            "pg_policy" => policies::rows(listing),
            "pg_proc" => routines::rows(listing),
            "pg_rewrite" => relations::rules(listing),
            "pg_roles" => access::roles_with_defaults(listing)?,
            "pg_sequence" => definitions::sequences(listing),
            "pg_sequences" => definitions::named_sequences(reader)?,
            "pg_stat_activity" | "pg_stat_statements" | "orrery_node" | "orrery_members" => {
                activity::rows(reader, self.name)?
            }
            "pg_stat_database" => usage::database(reader)?,
            "pg_stat_user_indexes" => usage::indexes(reader),
            "pg_stat_user_tables" => usage::tables(reader),
            "pg_tables" => relations::tables(listing),
            "pg_trigger" => triggers::rows(listing),
            "pg_type" => types::rows(reader)?,
            "pg_user" => access::users(listing),
            "pg_views" => relations::views(reader)?,
            name => globals::rows(listing, name),
        })
    }
}

/// The OID of an object, from its number. Only the schema `public` has the number 0.
pub(crate) fn oid(id: u32) -> i64 {
    if id == 0 { PUBLIC } else { FIRST + i64::from(id) * BLOCK }
}

pub(crate) fn array(values: impl IntoIterator<Item = impl Into<Value>>) -> Value {
    Value::Array(values.into_iter().map(Into::into).collect())
}

/// An `int2vector` or an `oidvector`.
fn vector(numbers: impl Iterator<Item = i64>) -> String {
    numbers.map(|number| number.to_string()).collect::<Vec<_>>().join(" ")
}

pub(crate) fn with_commas(texts: impl Iterator<Item = String>) -> String {
    texts.collect::<Vec<_>>().join(", ")
}

/// An optional clause of a definition.
fn when(is_there: bool, words: &str) -> &str {
    if is_there { words } else { "" }
}

#[cfg(test)]
mod tests;
