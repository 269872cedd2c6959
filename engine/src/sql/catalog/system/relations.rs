//! Tables, views, their columns and defaults. System tables are listed like others.

use super::super::super::schema::{Column, Identity};
use super::super::super::types::{DataType, Value};
use super::super::View;
use super::keys::{Key, keys};
use super::tables::{Known, SystemTable, TABLES};
use super::types::{self, Type};
use super::{BTREE, DEFAULTS, HEAP, INFORMATION, Listing, OWNER, PG_CATALOG, PUBLIC, SCHEMA, Table, USER, oid};

/// The varying columns of a `pg_class` row.
struct Class<'n> {
    oid: i64,
    name: &'n str,
    schema: i64,
    kind: &'static str,
    columns: usize,
    indexed: bool,
    checks: usize,
    triggers: bool,
}

impl<'n> Class<'n> {
    fn new(oid: i64, name: &'n str, kind: &'static str, columns: usize) -> Self {
        Self { oid, name, schema: PUBLIC, kind, columns, indexed: false, checks: 0, triggers: false }
    }

    fn row(&self) -> Known {
        let method = match self.kind {
            "r" => HEAP,
            "i" => BTREE,
            _ => 0,
        };
        vec![
            ("oid", self.oid.into()),
            ("relname", self.name.into()),
            ("relnamespace", self.schema.into()),
            ("relowner", OWNER.into()),
            ("relam", method.into()),
            // The number of rows is unknown.
            ("reltuples", Value::Float(-1.0)),
            ("relhasindex", self.indexed.into()),
            ("relpersistence", "p".into()),
            ("relkind", self.kind.into()),
            ("relnatts", (self.columns as i64).into()),
            ("relchecks", (self.checks as i64).into()),
            ("relhastriggers", self.triggers.into()),
            ("relispopulated", true.into()),
            ("relreplident", if self.kind == "r" && self.schema == PUBLIC { "d" } else { "n" }.into()),
        ]
    }
}

/// `pg_class`.
pub fn classes(listing: &Listing) -> Vec<Known> {
    let mut rows = Vec::new();
    for table in listing.tables() {
        let columns = table.columns.iter().filter(|column| !column.dropped).count();
        let class = Class {
            indexed: is_indexed(table),
            checks: table.checks.len(),
            triggers: has_triggers(table),
            ..Class::new(oid(table.id), &table.name, "r", columns)
        };
        rows.push(class.row());
        rows.extend(keys(table).iter().map(|key| Class::new(key.oid, &key.name, "i", key.columns.len()).row()));
    }
    let views = listing.views().map(|(view, _)| Class::new(oid(view.id), &view.name, "v", view.columns.len()).row());
    rows.extend(views);
    rows.extend(
        listing.definitions.sequences.iter().map(|sequence| Class::new(oid(sequence.id), &sequence.name, "S", 3).row()),
    );
    let system = TABLES.iter().map(|table| {
        let (schema, kind) = place(table);
        Class { schema, ..Class::new(table.oid, table.name, kind, table.columns.len()) }.row()
    });
    rows.extend(system);
    rows
}

/// The schema of a system table, and whether PostgreSQL has it as a table or as a view.
fn place(table: &SystemTable) -> (i64, &'static str) {
    /// The first OID of system views.
    const VIEWS: i64 = 12_000;
    let schema = if table.schema == "pg_catalog" { PG_CATALOG } else { INFORMATION };
    (schema, if table.oid < VIEWS { "r" } else { "v" })
}

fn is_indexed(table: &Table) -> bool {
    !table.primary_key.is_empty() || !table.indexes.is_empty()
}

/// PostgreSQL enforces foreign keys by triggers, and psql lists them only if the table has triggers.
fn has_triggers(table: &Table) -> bool {
    !table.foreign_keys.is_empty() || !table.referenced_by.is_empty()
}

/// The varying columns of a `pg_attribute` row.
struct Attribute<'n> {
    relation: i64,
    name: &'n str,
    /// The type, and its modifier.
    of: (&'n Type, i64),
    /// Counted from 0.
    position: usize,
    nullable: bool,
    default: bool,
    identity: Option<Identity>,
    dropped: bool,
}

impl Attribute<'_> {
    fn row(&self) -> Known {
        let (of, modifier) = self.of;
        vec![
            ("attrelid", self.relation.into()),
            ("attname", self.name.into()),
            ("atttypid", of.oid.into()),
            ("attstattarget", (-1).into()),
            ("attlen", of.length.into()),
            ("attnum", (self.position as i64 + 1).into()),
            ("atttypmod", modifier.into()),
            ("attstorage", if of.length == -1 { "x" } else { "p" }.into()),
            ("attnotnull", (!self.nullable).into()),
            ("atthasdef", self.default.into()),
            (
                "attidentity",
                self.identity.map_or("", |identity| if identity == Identity::Always { "a" } else { "d" }).into(),
            ),
            ("attisdropped", self.dropped.into()),
            ("attislocal", true.into()),
            ("attcollation", of.collation.into()),
        ]
    }
}

/// `pg_attribute`.
pub fn attributes(listing: &Listing) -> Vec<Known> {
    let mut rows = Vec::new();
    for table in listing.tables() {
        for (position, column) in table.columns.iter().enumerate() {
            // A dropped column keeps its place, so the numbers of later columns do not change. The name is PostgreSQL's.
            let dropped = format!("........pg.dropped.{}........", position + 1);
            let attribute = Attribute {
                relation: oid(table.id),
                name: if column.dropped { &dropped } else { &column.name },
                of: types::of(listing, column),
                position,
                nullable: column.nullable,
                default: column.default.is_some() && column.details.identity.is_none(),
                identity: column.details.identity,
                dropped: column.dropped,
            };
            rows.push(attribute.row());
        }
        for Key { oid, columns, .. } in keys(table) {
            rows.extend(columns.into_iter().enumerate().map(|(position, (column, _))| {
                let column = &table.columns[column];
                plain(oid, &column.name, types::of(listing, column), position).row()
            }));
        }
    }
    for (view, types) in listing.views() {
        let columns = view.columns.iter().zip(types).enumerate();
        rows.extend(columns.map(|(position, (name, datatype))| {
            plain(oid(view.id), name, types::of(listing, &Column::new("", *datatype)), position).row()
        }));
    }
    for table in TABLES.iter() {
        rows.extend(table.columns.iter().enumerate().map(|(position, column)| {
            let attribute = plain(table.oid, column.name, (column.of, -1), position);
            Attribute { nullable: column.nullable, ..attribute }.row()
        }));
    }
    rows
}

fn plain<'n>(relation: i64, name: &'n str, of: (&'n Type, i64), position: usize) -> Attribute<'n> {
    Attribute { relation, name, of, position, nullable: true, default: false, identity: None, dropped: false }
}

/// `pg_attrdef`.
pub fn defaults(listing: &Listing) -> Vec<Known> {
    let of_table = |table: &Table| {
        let columns =
            table.columns.iter().enumerate().filter(|(_, column)| !column.dropped && column.details.identity.is_none());
        let with_default = columns.filter_map(|(position, column)| {
            let (default, number) = (column.default.as_deref()?, position as i64 + 1);
            Some(vec![
                ("oid", (oid(table.id) + DEFAULTS + number).into()),
                ("adrelid", oid(table.id).into()),
                ("adnum", number.into()),
                ("adbin", default.into()),
            ])
        });
        with_default.collect::<Vec<_>>()
    };
    listing.tables().flat_map(of_table).collect()
}

/// `pg_tables`.
pub fn tables(listing: &Listing) -> Vec<Known> {
    let row = |table: &Table| {
        vec![
            ("schemaname", SCHEMA.into()),
            ("tablename", table.name.as_str().into()),
            ("tableowner", USER.into()),
            ("hasindexes", is_indexed(table).into()),
            ("hasrules", false.into()),
            ("hastriggers", has_triggers(table).into()),
            ("rowsecurity", false.into()),
        ]
    };
    listing.tables().map(row).collect()
}

/// `pg_views`.
pub fn views(listing: &Listing) -> Vec<Known> {
    let row = |(view, _): (&View, &[DataType])| {
        let (name, query) = (view.name.as_str().into(), view.query.as_str().into());
        vec![("schemaname", SCHEMA.into()), ("viewname", name), ("viewowner", USER.into()), ("definition", query)]
    };
    listing.views().map(row).collect()
}
