//! Tables, views, sequences and indexes as relations, their columns and defaults. System tables are listed like others.

use super::keys::keys;
use super::methods::method;
use super::tables::{SystemTable, TABLES};
use super::texts::typed_default;
use super::types::{self, Type};
use super::{
    DEFAULTS, INFORMATION, Item, Kind, Known, Listing, OWNER, PG_CATALOG, RULE, Reader, Result, oid, when, with_commas,
};
use crate::catalog::{View, estimates};
use crate::names::{TEMPORARY, quote};
use crate::schema::{Column, Identity, Table};
use crate::syntax::edition::unmarked;
use crate::types::DataType;
use engine_mvcc::Read;

const OF_SEQUENCES: [(&str, DataType); 3] =
    [("last_value", DataType::Integer), ("log_cnt", DataType::Integer), ("is_called", DataType::Boolean)];

/// The number of a column. Dropped columns count, as in PostgreSQL, and hidden ones do not.
pub(super) fn number(table: &Table, position: usize) -> i64 {
    let hidden = table.extras.generated.range(..position).filter(|(at, _)| table.columns[**at].dropped).count();
    (position + 1 - hidden) as i64
}

/// The columns that are not hidden, with their numbers and the expressions of generated ones.
pub(super) fn numbered(table: &Table) -> impl Iterator<Item = (i64, &Column, Option<&str>)> {
    let generated = |at| table.extras.generated.get(&at).map(|text| unmarked(text));
    let all = table.columns.iter().enumerate().map(move |(at, column)| (column, generated(at)));
    let shown = all.filter(|(column, generated)| !column.dropped || generated.is_none());
    shown.zip(1..).map(|((column, generated), number)| (number, column, generated))
}

pub(super) fn column_names(table: &Table, positions: &[usize]) -> String {
    with_commas(positions.iter().map(|&at| quote::name(&table.columns[at].name)))
}

fn class(oid: i64, name: &str, kind: &str, columns: usize) -> Known {
    row! {
        oid: oid, relname: name, reltuples: -1.0, relkind: kind, relnatts: columns as i64, relispopulated: true,
        relreplident: "n",
    }
}

/// `pg_class`.
pub(super) fn classes(reader: Reader<'_>) -> Result<Vec<Known>> {
    let mut rows = Vec::new();
    for item in reader.items() {
        let own = match (&item.kind, &item.view) {
            (Kind::Table(table), _) => table_class(reader, item, table)?,
            (Kind::Sequence(_), _) => class(item.oid, item.bare(), "S", OF_SEQUENCES.len()),
            (_, Some(view)) => class(item.oid, item.bare(), "v", view.columns.len()),
            _ => continue,
        };
        let persistence = match item.table() {
            _ if item.schema().starts_with(TEMPORARY) => "t",
            Some(table) if table.extras.is_unlogged => "u",
            _ => "p",
        };
        let place = row! {
            relnamespace: reader.namespace(item.schema()), relowner: reader.owner(item), relpersistence: persistence,
        };
        rows.push(row! {
            own, place.clone();
            reltype: item.type_oid().unwrap_or(0), relhasrules: item.view.is_some(), relacl: reader.acl(item),
        });
        rows.extend(item.table().into_iter().flat_map(keys).map(|key| {
            row! { class(key.oid, &key.name, "i", key.all_parts().count()), place.clone(); relam: method(key.method()) }
        }));
    }
    rows.extend(TABLES.iter().map(system_class));
    Ok(rows)
}

fn table_class(reader: Reader<'_>, item: &Item, table: &Table) -> Result<Known> {
    // The count is only shown, so it must not conflict with ANALYZE as a read of the schema would.
    let analyzed = estimates::newest(table, |key| Ok(reader.caller.txn()?.get(&key, Read::Data)?))?;
    Ok(row! {
        class(item.oid, item.bare(), if item.view.is_some() { "m" } else { "r" }, numbered(table).count());
        relam: method("heap"), reltuples: analyzed.map_or(-1.0, |analyzed| analyzed.rows as f64),
        relhasindex: is_indexed(table), relchecks: table.checks.len() as i64, relhastriggers: has_triggers(table),
        relispopulated: is_populated(table), relreplident: "d", relrowsecurity: table.has_row_security(),
        relforcerowsecurity: table.extras.security.is_forced,
    })
}

fn system_class(table: &SystemTable) -> Known {
    /// The first OID of system views.
    const VIEWS: i64 = 12_000;
    let (kind, method) = if table.oid < VIEWS { ("r", method("heap")) } else { ("v", 0) };
    row! {
        class(table.oid, table.name, kind, table.columns.len());
        relnamespace: if table.schema == "pg_catalog" { PG_CATALOG } else { INFORMATION }, relowner: OWNER,
        relam: method, relpersistence: "p",
    }
}

fn is_indexed(table: &Table) -> bool {
    !table.primary_key.is_empty() || table.all_indexes().next().is_some()
}

fn is_populated(table: &Table) -> bool {
    table.extras.view.as_ref().is_none_or(|view| view.is_populated)
}

/// PostgreSQL enforces foreign keys by triggers, and psql lists them only if the table has triggers.
fn has_triggers(table: &Table) -> bool {
    !table.foreign_keys.is_empty() || !table.referenced_by.is_empty() || !table.extras.triggers.is_empty()
}

fn attribute(relation: i64, number: i64, name: &str, (of, modifier): (&Type, i64), is_nullable: bool) -> Known {
    row! {
        attrelid: relation, attname: name, atttypid: of.oid, attstattarget: -1, attlen: of.length, attnum: number,
        attndims: i64::from(of.element != 0), attcacheoff: -1, atttypmod: modifier, attbyval: of.is_by_value(),
        attalign: of.alignment(), attstorage: of.storage(), attnotnull: !is_nullable, attislocal: true,
        attcollation: of.collation,
    }
}

fn table_attributes(listing: &Listing, table: &Table) -> impl Iterator<Item = Known> {
    numbered(table).map(|(number, column, generated)| {
        let mut row = attribute(oid(table.id), number, &column.name, types::of(listing, column), column.nullable);
        row.extend(match column.details.identity {
            _ if column.dropped => {
                row! { attname: format!("........pg.dropped.{number}........"), atttypid: 0, attisdropped: true }
            }
            _ if generated.is_some() => row! { atthasdef: true, attgenerated: "s" },
            Some(identity) => row! { attidentity: if identity == Identity::Always { "a" } else { "d" } },
            None if typed_default(listing, column).is_some() => row! { atthasdef: true },
            None => Vec::new(),
        });
        row
    })
}

/// `pg_attribute`.
pub(super) fn attributes(reader: Reader<'_>) -> Result<Vec<Known>> {
    let plain = |relation, columns: Vec<Column>| {
        columns.into_iter().zip(1..).map(move |(column, number)| {
            attribute(relation, number, &column.name, types::of(&reader, &column), column.nullable)
        })
    };
    let mut rows = Vec::new();
    for item in reader.items() {
        match (&item.kind, &item.view) {
            (Kind::Table(table), _) => {
                rows.extend(table_attributes(&reader, table));
                rows.extend(keys(table).iter().flat_map(|key| plain(key.oid, key.columns())));
            }
            (Kind::Sequence(_), _) => {
                let columns = OF_SEQUENCES.map(|(name, of)| Column { nullable: false, ..Column::new(name, of) });
                rows.extend(plain(item.oid, columns.into()));
            }
            (_, Some(view)) => rows.extend(plain(item.oid, reader.view_columns(view)?)),
            _ => {}
        }
    }
    for table in TABLES.iter() {
        let columns = table.columns.iter().zip(1..);
        rows.extend(
            columns.map(|(column, at)| attribute(table.oid, at, column.name, (column.of, -1), column.nullable)),
        );
    }
    Ok(rows)
}

/// The defaults and the expressions of generated columns, with the numbers of their columns.
pub(super) fn defaults_of(listing: &Listing, table: &Table) -> impl Iterator<Item = (i64, String)> {
    numbered(table).filter(|(_, column, _)| !column.dropped).filter_map(|(number, column, generated)| {
        Some((number, generated.map(String::from).or_else(|| typed_default(listing, column))?))
    })
}

/// `pg_attrdef`.
pub(super) fn defaults(listing: &Listing) -> Vec<Known> {
    let rows = listing.tables().flat_map(|table| {
        defaults_of(listing, table).map(|(number, text)| {
            row! { oid: oid(table.id) + DEFAULTS + number, adrelid: oid(table.id), adnum: number, adbin: text }
        })
    });
    rows.collect()
}

/// `pg_tables`.
pub(super) fn tables(listing: &Listing) -> Vec<Known> {
    let row = |item: &Item| {
        let table = item.table().filter(|_| item.view.is_none())?;
        Some(row! {
            schemaname: item.schema(), tablename: item.bare(), tableowner: listing.owner_name(item),
            hasindexes: is_indexed(table), hasrules: false, hastriggers: has_triggers(table),
            rowsecurity: table.has_row_security(),
        })
    };
    listing.items().filter_map(row).collect()
}

/// The query of a view, as the tables that list views have it.
pub(super) fn definition(reader: Reader<'_>, view: &View) -> Result<String> {
    Ok(reader.query(view)? + when(reader.is_postgres, ";"))
}

/// `pg_views`.
pub(super) fn views(reader: Reader<'_>) -> Result<Vec<Known>> {
    let mut rows = Vec::new();
    for item in reader.items() {
        let (Kind::View, Some(view)) = (&item.kind, &item.view) else { continue };
        rows.push(row! {
            schemaname: item.schema(), viewname: item.bare(), viewowner: reader.owner_name(item),
            definition: definition(reader, view)?,
        });
    }
    Ok(rows)
}

/// `pg_matviews`.
pub(super) fn materialized_views(reader: Reader<'_>) -> Result<Vec<Known>> {
    let mut rows = Vec::new();
    for item in reader.items() {
        let (Kind::Table(table), Some(view)) = (&item.kind, &item.view) else { continue };
        rows.push(row! {
            schemaname: item.schema(), matviewname: item.bare(), matviewowner: reader.owner_name(item),
            hasindexes: is_indexed(table), ispopulated: is_populated(table), definition: definition(reader, view)?,
        });
    }
    Ok(rows)
}

/// `pg_rewrite`. PostgreSQL keeps the query of a view as a rule, and tools find its dependencies through that.
pub(super) fn rules(listing: &Listing) -> Vec<Known> {
    let row = |item: &Item| {
        let view = item.view.as_ref()?;
        Some(row! {
            oid: item.oid + RULE, rulename: "_RETURN", ev_class: item.oid, ev_type: "1", ev_enabled: "O",
            is_instead: true, ev_action: unmarked(&view.query),
        })
    };
    listing.items().filter_map(row).collect()
}
