//! Indexes and constraints, and their definitions in SQL.

use super::super::super::binder::primary_key_name;
use super::super::super::quote;
use super::super::super::schema::{Action, Check, ForeignKey};
use super::super::super::types::{DataType, Value};
use super::tables::Known;
use super::{CHECKS, FOREIGN, KEY, Listing, PUBLIC, SCHEMA, Table, index_oid, oid};

/// An index, or the primary key, which PostgreSQL shows as an index too.
pub struct Key {
    pub oid: i64,
    pub name: String,
    /// Column positions, and whether they descend.
    pub columns: Vec<(usize, bool)>,
    pub unique: bool,
    pub primary: bool,
    /// The OID of its constraint; `None` for a plain index.
    pub constraint: Option<i64>,
}

pub fn keys(table: &Table) -> Vec<Key> {
    let mut keys = Vec::new();
    if !table.primary_key.is_empty() {
        let oid = oid(table.id) + KEY;
        let columns = table.primary_key.iter().map(|&column| (column, false)).collect();
        let (name, constraint) = (primary_key_name(table), Some(oid + 1));
        keys.push(Key { oid, name, columns, unique: true, primary: true, constraint });
    }
    keys.extend(table.indexes.iter().map(|index| {
        let oid = index_oid(table, index);
        let columns = index.columns.iter().map(|by| (by.column, by.descending)).collect();
        let (name, constraint) = (index.name.clone(), index.constraint.then_some(oid + 1));
        Key { oid, name, columns, unique: index.unique, primary: false, constraint }
    }));
    keys
}

impl Key {
    pub fn positions(&self) -> Vec<usize> {
        self.columns.iter().map(|(column, _)| *column).collect()
    }

    /// The definition as CREATE INDEX. `pretty` leaves the schema out.
    pub fn definition(&self, table: &Table, pretty: bool) -> String {
        let columns = self.columns.iter().map(|(column, descending)| {
            format!("{}{}", quote::name(&table.columns[*column].name), if *descending { " DESC" } else { "" })
        });
        let columns = columns.collect::<Vec<_>>().join(", ");
        let unique = if self.unique { "UNIQUE " } else { "" };
        let schema = if pretty { String::new() } else { format!("{SCHEMA}.") };
        let (name, on) = (quote::name(&self.name), quote::name(&table.name));
        format!("CREATE {unique}INDEX {name} ON {schema}{on} USING btree ({columns})")
    }
}

/// `pg_index`. Its lists of numbers have spaces between them.
pub fn indexes(listing: &Listing) -> Vec<Known> {
    let row = |table: &Table, key: &Key| {
        let count = key.columns.len() as i64;
        let each = |number: &dyn Fn(&(usize, bool)) -> i64| {
            let numbers = key.columns.iter().map(|column| number(column).to_string());
            Value::from(numbers.collect::<Vec<_>>().join(" "))
        };
        vec![
            ("indexrelid", key.oid.into()),
            ("indrelid", oid(table.id).into()),
            ("indnatts", count.into()),
            ("indnkeyatts", count.into()),
            ("indisunique", key.unique.into()),
            ("indisprimary", key.primary.into()),
            ("indimmediate", true.into()),
            ("indisvalid", true.into()),
            ("indisready", true.into()),
            ("indislive", true.into()),
            ("indkey", each(&|(column, _)| *column as i64 + 1)),
            ("indclass", each(&|(column, _)| operators(table.columns[*column].datatype))),
            // A descending column also has its NULLs first.
            ("indoption", each(&|(_, descending)| if *descending { 3 } else { 0 })),
        ]
    };
    listing.tables().flat_map(|table| keys(table).iter().map(|key| row(table, key)).collect::<Vec<_>>()).collect()
}

/// The OID of the default operator class of a type, as in PostgreSQL.
fn operators(datatype: DataType) -> i64 {
    match datatype {
        DataType::Boolean => 424,
        DataType::Integer => 3_124,
        DataType::Float => 3_123,
        DataType::Text => 3_126,
        DataType::Array(_) => 397,
        DataType::Int2 => 1_979,
        DataType::Int4 => 1_978,
        DataType::Date => 3_122,
        DataType::Numeric => 3_125,
        DataType::TimestampTz => 3_127,
        DataType::Timestamp => 3_128,
        // PostgreSQL has no fixed OIDs for the others.
        _ => 0,
    }
}

/// `pg_indexes`.
pub fn definitions(listing: &Listing) -> Vec<Known> {
    let row = |table: &Table, key: &Key| {
        vec![
            ("schemaname", SCHEMA.into()),
            ("tablename", table.name.as_str().into()),
            ("indexname", key.name.as_str().into()),
            ("indexdef", key.definition(table, false).into()),
        ]
    };
    listing.tables().flat_map(|table| keys(table).iter().map(|key| row(table, key)).collect::<Vec<_>>()).collect()
}

/// A constraint of a table.
pub struct Constraint<'t> {
    pub oid: i64,
    pub name: String,
    pub what: What<'t>,
}

pub enum What<'t> {
    Key(Key),
    Check(&'t Check),
    Foreign(&'t ForeignKey),
}

pub fn constraints_of(table: &Table) -> Vec<Constraint<'_>> {
    let keys = keys(table)
        .into_iter()
        .filter_map(|key| Some(Constraint { oid: key.constraint?, name: key.name.clone(), what: What::Key(key) }));
    let place = |offset: i64, place: usize| oid(table.id) + offset + place as i64;
    let checks = table.checks.iter().enumerate().map(|(nth, check)| Constraint {
        oid: place(CHECKS, nth),
        name: check.name.clone(),
        what: What::Check(check),
    });
    let foreign = table.foreign_keys.iter().enumerate().map(|(nth, key)| Constraint {
        oid: place(FOREIGN, nth),
        name: key.name.clone(),
        what: What::Foreign(key),
    });
    keys.chain(checks).chain(foreign).collect()
}

impl Constraint<'_> {
    /// The definition as it stands in CREATE TABLE.
    pub fn definition(&self, table: &Table, listing: &Listing) -> String {
        match &self.what {
            What::Key(key) => {
                let kind = if key.primary { "PRIMARY KEY" } else { "UNIQUE" };
                format!("{kind} ({})", names(table, &key.positions()))
            }
            What::Check(check) => format!("CHECK ({})", check.condition),
            What::Foreign(key) => {
                let referenced = listing.table(&key.table);
                let referenced = referenced.map_or_else(String::new, |table| names(table, &key.referenced));
                let action = |on: &str, action: Action| match action {
                    Action::Refuse => String::new(),
                    Action::Cascade => format!(" ON {on} CASCADE"),
                    Action::SetNull => format!(" ON {on} SET NULL"),
                    Action::SetDefault => format!(" ON {on} SET DEFAULT"),
                };
                format!(
                    "FOREIGN KEY ({}) REFERENCES {}({referenced}){}{}",
                    names(table, &key.columns),
                    quote::name(&key.table),
                    action("UPDATE", key.on_update),
                    action("DELETE", key.on_delete)
                )
            }
        }
    }
}

fn names(table: &Table, columns: &[usize]) -> String {
    columns.iter().map(|&column| quote::name(&table.columns[column].name)).collect::<Vec<_>>().join(", ")
}

/// `pg_constraint`.
pub fn constraints(listing: &Listing) -> Vec<Known> {
    let of_table = |table: &Table| {
        let constraints = constraints_of(table);
        constraints.into_iter().map(|constraint| self::constraint(&constraint, table, listing)).collect::<Vec<_>>()
    };
    listing.tables().flat_map(of_table).collect()
}

fn constraint(constraint: &Constraint<'_>, table: &Table, listing: &Listing) -> Known {
    // PostgreSQL's letters for actions.
    let action = |action: Action| match action {
        Action::Refuse => "a",
        Action::Cascade => "c",
        Action::SetNull => "n",
        Action::SetDefault => "d",
    };
    let list = |columns: &[usize]| {
        let columns = columns.iter().map(|column| (column + 1).to_string()).collect::<Vec<_>>();
        Value::from(format!("{{{}}}", columns.join(",")))
    };
    let (kind, index) = match &constraint.what {
        What::Key(key) => (if key.primary { "p" } else { "u" }, key.oid),
        What::Check(_) => ("c", 0),
        What::Foreign(key) => ("f", referenced_index(key, listing)),
    };
    let mut row = vec![
        ("oid", constraint.oid.into()),
        ("conname", constraint.name.as_str().into()),
        ("connamespace", PUBLIC.into()),
        ("contype", kind.into()),
        ("convalidated", true.into()),
        ("conrelid", oid(table.id).into()),
        ("conindid", index.into()),
    ];
    if let What::Foreign(key) = constraint.what {
        row.extend([
            ("confrelid", listing.table(&key.table).map_or(0, |table| oid(table.id)).into()),
            ("confupdtype", action(key.on_update).into()),
            ("confdeltype", action(key.on_delete).into()),
            ("confmatchtype", "s".into()),
        ]);
    } else {
        row.extend([("confupdtype", " ".into()), ("confdeltype", " ".into()), ("confmatchtype", " ".into())]);
    }
    row.extend([("conislocal", true.into()), ("connoinherit", (kind != "c").into())]);
    match &constraint.what {
        What::Key(key) => row.push(("conkey", list(&key.positions()))),
        What::Foreign(key) => row.extend([("conkey", list(&key.columns)), ("confkey", list(&key.referenced))]),
        What::Check(check) => row.push(("conbin", check.condition.as_str().into())),
    }
    row.push(("conenforced", true.into()));
    row
}

/// The OID of the index that makes the referenced columns unique.
fn referenced_index(key: &ForeignKey, listing: &Listing) -> i64 {
    let same = |index: &Key| {
        let positions = index.positions();
        index.unique
            && positions.len() == key.referenced.len()
            && positions.iter().all(|column| key.referenced.contains(column))
    };
    listing.table(&key.table).and_then(|table| keys(table).into_iter().find(same)).map_or(0, |index| index.oid)
}
