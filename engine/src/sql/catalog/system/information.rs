//! `information_schema`: what standard SQL says about tables. It lists user objects only.

use super::super::super::schema::{Action, Column, Details, ForeignKey, Identity};
use super::super::super::types::{DataType, Value};
use super::super::{Relation, View};
use super::keys::{Constraint, What, constraints_of};
use super::tables::Known;
use super::{DATABASE, Listing, SCHEMA, Table, USER, types};

pub fn rows(table: &str) -> fn(&Listing) -> Vec<Known> {
    match table {
        "check_constraints" => checks,
        "columns" => columns,
        "constraint_column_usage" => used_columns,
        "key_column_usage" => key_columns,
        "referential_constraints" => referential,
        "schemata" => |_| {
            let row = |name: &str| {
                vec![("catalog_name", DATABASE.into()), ("schema_name", name.into()), ("schema_owner", USER.into())]
            };
            [SCHEMA, "information_schema", "pg_catalog"].map(row).to_vec()
        },
        "sequences" => super::definitions::standard_sequences,
        "table_constraints" => constraints,
        "tables" => tables,
        "views" => views,
        _ => |_| Vec::new(),
    }
}

fn yes(truth: bool) -> Value {
    if truth { "YES" } else { "NO" }.into()
}

/// The columns that name a table.
fn table_name(name: &str) -> Known {
    vec![("table_catalog", DATABASE.into()), ("table_schema", SCHEMA.into()), ("table_name", name.into())]
}

/// The columns that name a constraint.
fn constraint_name(name: &str) -> Known {
    vec![
        ("constraint_catalog", DATABASE.into()),
        ("constraint_schema", SCHEMA.into()),
        ("constraint_name", name.into()),
    ]
}

fn tables(listing: &Listing) -> Vec<Known> {
    let row = |relation: &Relation| {
        let (name, kind) = match relation {
            Relation::Table(table) => (&table.name, "BASE TABLE"),
            Relation::View(view) => (&view.name, "VIEW"),
        };
        let mut row = table_name(name);
        row.extend([
            ("table_type", kind.into()),
            ("is_insertable_into", yes(kind != "VIEW")),
            ("is_typed", yes(false)),
        ]);
        row
    };
    listing.relations.values().map(row).collect()
}

fn columns(listing: &Listing) -> Vec<Known> {
    let mut rows = Vec::new();
    for table in listing.tables() {
        let columns = table.columns.iter().filter(|column| !column.dropped);
        rows.extend(columns.zip(1..).map(|(column, position)| self::column(listing, &table.name, position, column)));
    }
    for (view, types) in listing.views() {
        rows.extend(
            view.columns.iter().zip(types).zip(1..).map(|((name, datatype), position)| {
                column(listing, &view.name, position, &Column::new(name, *datatype))
            }),
        );
    }
    rows
}

fn column(listing: &Listing, table: &str, position: i64, column: &Column) -> Known {
    let (of, Details { digits, domain, identity }) = (types::base(&listing.own_types, column), &column.details);
    let datatype = match column.datatype {
        DataType::Array(_) => "ARRAY",
        DataType::Enum(_) => "USER-DEFINED",
        _ => &of.sql,
    };
    let mut row = table_name(table);
    row.extend([
        ("column_name", column.name.as_str().into()),
        ("ordinal_position", position.into()),
        ("column_default", column.default.as_deref().filter(|_| identity.is_none()).into()),
        ("is_nullable", yes(column.nullable)),
        ("data_type", datatype.into()),
    ]);
    if let Some(length) = column.max_length {
        row.push(("character_maximum_length", (length as i64).into()));
    }
    let (precision, scale) = digits.map(|(precision, scale)| (i64::from(precision), i64::from(scale))).unzip();
    let figures = match column.datatype {
        integer if integer.is_integer() => [Some(8 * of.length), Some(2), Some(0), None],
        DataType::Real => [Some(24), Some(2), None, None],
        DataType::Float => [Some(53), Some(2), None, None],
        DataType::Numeric => [precision, Some(10), scale, None],
        DataType::Date => [None, None, None, Some(0)],
        DataType::Time | DataType::Timestamp | DataType::TimestampTz | DataType::Interval => {
            [None, None, None, precision.or(Some(6))]
        }
        _ => [None; 4],
    };
    row.extend(
        ["numeric_precision", "numeric_precision_radix", "numeric_scale", "datetime_precision"]
            .into_iter()
            .zip(figures.map(Value::from)),
    );
    row.extend([
        ("domain_name", domain.as_deref().into()),
        ("udt_catalog", DATABASE.into()),
        ("udt_schema", if of.oid < super::FIRST { "pg_catalog" } else { SCHEMA }.into()),
        ("udt_name", of.name.as_str().into()),
        ("dtd_identifier", position.to_string().into()),
        ("is_self_referencing", yes(false)),
        ("is_identity", yes(identity.is_some())),
        (
            "identity_generation",
            identity.map(|identity| if identity == Identity::Always { "ALWAYS" } else { "BY DEFAULT" }).into(),
        ),
        ("is_generated", "NEVER".into()),
    ]);
    row
}

fn views(listing: &Listing) -> Vec<Known> {
    let row = |(view, _): (&View, &[DataType])| {
        let mut row = table_name(&view.name);
        row.extend([("view_definition", view.query.as_str().into()), ("check_option", "NONE".into())]);
        row.extend([("is_updatable", yes(false)), ("is_insertable_into", yes(false))]);
        row
    };
    listing.views().map(row).collect()
}

/// Makes a row of each constraint of each table.
fn each_constraint(listing: &Listing, row: impl Fn(&Table, &Constraint<'_>) -> Vec<Known>) -> Vec<Known> {
    let of_table = |table: &Table| constraints_of(table).iter().flat_map(|each| row(table, each)).collect::<Vec<_>>();
    listing.tables().flat_map(of_table).collect()
}

fn constraints(listing: &Listing) -> Vec<Known> {
    each_constraint(listing, |table, constraint| {
        let kind = match &constraint.what {
            What::Key(key) if key.primary => "PRIMARY KEY",
            What::Key(_) => "UNIQUE",
            What::Check(_) => "CHECK",
            What::Foreign(_) => "FOREIGN KEY",
        };
        let mut row = constraint_name(&constraint.name);
        row.extend(table_name(&table.name));
        row.extend([
            ("constraint_type", kind.into()),
            ("is_deferrable", yes(false)),
            ("initially_deferred", yes(false)),
        ]);
        row.push(("enforced", yes(true)));
        vec![row]
    })
}

fn key_columns(listing: &Listing) -> Vec<Known> {
    each_constraint(listing, |table, constraint| {
        let (columns, foreign) = match &constraint.what {
            What::Key(key) => (key.positions(), false),
            What::Foreign(key) => (key.columns.clone(), true),
            What::Check(_) => return Vec::new(),
        };
        let row = |(column, position): (usize, i64)| {
            let mut row = constraint_name(&constraint.name);
            row.extend(table_name(&table.name));
            row.push(("column_name", table.columns[column].name.as_str().into()));
            row.push(("ordinal_position", position.into()));
            if foreign {
                row.push(("position_in_unique_constraint", position.into()));
            }
            row
        };
        columns.into_iter().zip(1..).map(row).collect()
    })
}

/// The columns that the constraints are about: for a foreign key, those that it refers to.
fn used_columns(listing: &Listing) -> Vec<Known> {
    each_constraint(listing, |table, constraint| {
        let (table, columns) = match &constraint.what {
            What::Key(key) => (Some(table), key.positions()),
            What::Foreign(key) => (listing.table(&key.table), key.referenced.clone()),
            What::Check(_) => (None, Vec::new()),
        };
        let Some(table) = table else { return Vec::new() };
        let row = |column: usize| {
            let mut row = table_name(&table.name);
            row.push(("column_name", table.columns[column].name.as_str().into()));
            row.extend(constraint_name(&constraint.name));
            row
        };
        columns.into_iter().map(row).collect()
    })
}

fn referential(listing: &Listing) -> Vec<Known> {
    let rule = |action: Action| match action {
        Action::Refuse => "NO ACTION",
        Action::Cascade => "CASCADE",
        Action::SetNull => "SET NULL",
        Action::SetDefault => "SET DEFAULT",
    };
    let unique = |key: &ForeignKey| {
        let constraints = listing.table(&key.table).map(constraints_of).unwrap_or_default();
        let name = constraints.into_iter().find_map(|constraint| match &constraint.what {
            What::Key(other) if other.positions() == key.referenced => Some(constraint.name),
            _ => None,
        });
        name.map_or(Value::Null, Value::from)
    };
    each_constraint(listing, |_, constraint| {
        let What::Foreign(key) = constraint.what else { return Vec::new() };
        let mut row = constraint_name(&constraint.name);
        row.extend([
            ("unique_constraint_catalog", DATABASE.into()),
            ("unique_constraint_schema", SCHEMA.into()),
            ("unique_constraint_name", unique(key)),
            ("match_option", "NONE".into()),
            ("update_rule", rule(key.on_update).into()),
            ("delete_rule", rule(key.on_delete).into()),
            ("referenced_table_name", key.table.as_str().into()),
        ]);
        vec![row]
    })
}

fn checks(listing: &Listing) -> Vec<Known> {
    each_constraint(listing, |_, constraint| {
        let What::Check(check) = constraint.what else { return Vec::new() };
        let mut row = constraint_name(&constraint.name);
        row.push(("check_clause", check.condition.as_str().into()));
        vec![row]
    })
}
