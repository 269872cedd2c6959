//! Functions that look something up in the system catalog: casts from and to types such as `regclass`, definitions of
//! objects, and settings.

use super::super::super::error::{Error, SqlState};
use super::super::super::functions::{Argument, Scalar};
use super::super::super::quote;
use super::super::super::types::{DataType, Element, Value};
use super::super::Relation;
use super::keys::{constraints_of, keys};
use super::routines::signature;
use super::{FIRST, INFORMATION, Listing, OWNER, PG_CATALOG, PUBLIC, SCHEMA, USER, find, oid, tables, types};

use DataType::{Boolean, Integer, Text};

const INTEGER: Argument = Argument::INTEGER;
const TEXT: Argument = Argument::TEXT;
const BOOLEAN: Argument = Argument::BOOLEAN;

/// A cast to a type such as `regclass` has two directions: from a name to the OID, and from an OID to the name. The first
/// one comes first, because it is also meant for a literal.
pub static FUNCTIONS: &[Scalar] = &[
    Scalar::of_catalog("regclass", &[TEXT], Integer, |listing, args| match relation(listing, args) {
        Value::Null => {
            let message = format!("there is no table, view or index {}", shown(args));
            Err(Error::new(SqlState::UNDEFINED_TABLE, message))
        }
        found => Ok(found),
    }),
    Scalar::of_catalog("regclass", &[INTEGER], Text, |listing, args| Ok(by_oid(args, |oid| name(listing, oid)))),
    Scalar::of_catalog("to_regclass", &[TEXT], Integer, |listing, args| Ok(relation(listing, args))),
    Scalar::of_catalog("regtype", &[TEXT], Integer, |listing, args| match datatype(listing, args) {
        Value::Null => Err(Error::new(SqlState::UNDEFINED_OBJECT, format!("there is no type {}", shown(args)))),
        found => Ok(found),
    }),
    Scalar::of_catalog("regtype", &[INTEGER], Text, |listing, args| {
        Ok(by_oid(args, |oid| Some(types::format(listing, oid, None))))
    }),
    Scalar::of_catalog("to_regtype", &[TEXT], Integer, |listing, args| Ok(datatype(listing, args))),
    Scalar::new("regnamespace", &[TEXT], Integer, |args| named("schema", args, &SCHEMAS)),
    Scalar::new("regnamespace", &[INTEGER], Text, |args| {
        Ok(by_oid(args, |oid| SCHEMAS.iter().find(|(other, _)| *other == oid).map(|(_, name)| (*name).to_string())))
    }),
    Scalar::new("regrole", &[TEXT], Integer, |args| named("user", args, &[(OWNER, USER)])),
    Scalar::new("regrole", &[INTEGER], Text, |args| Ok(by_oid(args, |oid| (oid == OWNER).then(|| USER.to_string())))),
    // The system tables have functions by name.
    Scalar::new("regproc", &[TEXT], Text, |args| match args {
        [Value::Text(name)] => Ok(name.strip_prefix("pg_catalog.").unwrap_or(name).into()),
        _ => Ok(Value::Null),
    }),
    Scalar::of_catalog("regproc", &[INTEGER], Text, |listing, args| {
        Ok(by_oid(args, |oid| signature(listing, oid).map(|(name, ..)| name.to_string())))
    }),
    Scalar::of_catalog("format_type", &[INTEGER, INTEGER], Text, |listing, args| match args {
        [Value::Integer(oid), modifier] => {
            let modifier = if let Value::Integer(modifier) = modifier { Some(*modifier) } else { None };
            Ok(types::format(listing, *oid, modifier).into())
        }
        _ => Ok(Value::Null),
    })
    .with_nulls(),
    // The search path has all schemas but `information_schema`.
    Scalar::new("pg_table_is_visible", &[INTEGER], Boolean, |args| match args {
        [Value::Integer(oid)] => Ok((!(INFORMATION..FIRST).contains(oid)).into()),
        _ => Ok(Value::Null),
    }),
    Scalar::of_catalog("pg_get_indexdef", &[INTEGER], Text, index),
    Scalar::of_catalog("pg_get_indexdef", &[INTEGER, INTEGER, BOOLEAN], Text, index),
    Scalar::of_catalog("pg_get_constraintdef", &[INTEGER], Text, constraint),
    Scalar::of_catalog("pg_get_constraintdef", &[INTEGER, BOOLEAN], Text, constraint),
    Scalar::of_catalog("pg_get_viewdef", &[INTEGER], Text, view),
    Scalar::of_catalog("pg_get_viewdef", &[INTEGER, BOOLEAN], Text, view),
    Scalar::of_catalog("pg_get_function_arguments", &[INTEGER], Text, arguments),
    Scalar::of_catalog("pg_get_function_identity_arguments", &[INTEGER], Text, arguments),
    Scalar::of_catalog("pg_get_function_result", &[INTEGER], Text, |listing, args| {
        Ok(optional(oid_of(args).and_then(|oid| signature(listing, oid)).map(|(_, _, result)| result)))
    }),
    Scalar::of_catalog("pg_blocking_pids", &[INTEGER], DataType::Array(Element::Integer), |listing, args| {
        Ok(args.first().map_or(Value::Null, |session| super::locks::blocking(listing, session)))
    }),
    Scalar::of_catalog("current_setting", &[TEXT], Text, |listing, args| match setting(listing, args) {
        Value::Null => Err(Error::new(SqlState::UNDEFINED_OBJECT, format!("there is no setting {}", shown(args)))),
        found => Ok(found),
    }),
    // The second argument asks for NULL if there is no such setting.
    Scalar::of_catalog("current_setting", &[TEXT, BOOLEAN], Text, |listing, args| match args {
        [name, Value::Boolean(false)] if matches!(setting(listing, args), Value::Null) => {
            Err(Error::new(SqlState::UNDEFINED_OBJECT, format!("there is no setting {name:?}")))
        }
        _ => Ok(setting(listing, args)),
    }),
];

const SCHEMAS: [(i64, &str); 3] = [(PG_CATALOG, "pg_catalog"), (PUBLIC, SCHEMA), (INFORMATION, "information_schema")];

fn optional(text: Option<String>) -> Value {
    text.map_or(Value::Null, Value::from)
}

/// The first argument, for errors.
fn shown(args: &[&Value]) -> String {
    args.first().map_or_else(String::new, |name| format!("{:?}", name.to_string()))
}

fn oid_of(args: &[&Value]) -> Option<i64> {
    match args.first() {
        Some(Value::Integer(oid)) => Some(*oid),
        _ => None,
    }
}

/// The name of what an OID stands for, or the OID itself if there is nothing.
fn by_oid(args: &[&Value], name: impl Fn(i64) -> Option<String>) -> Value {
    optional(oid_of(args).map(|oid| name(oid).unwrap_or_else(|| oid.to_string())))
}

/// Looks a name up in a list. As in PostgreSQL, the name may also be an OID.
fn named(kind: &str, args: &[&Value], list: &[(i64, &str)]) -> Result<Value, Error> {
    let [Value::Text(name)] = args else { return Ok(Value::Null) };
    let (_, name) = parts(name);
    let found = list.iter().find(|(oid, known)| *known == name || oid.to_string() == name);
    let error = || Error::new(SqlState::UNDEFINED_OBJECT, format!("there is no {kind} {name:?}"));
    found.map(|(oid, _)| Value::Integer(*oid)).ok_or_else(error)
}

/// Splits a name that may have a schema and quotes.
pub fn parts(name: &str) -> (Option<String>, String) {
    let (mut parts, mut within) = (vec![String::new()], false);
    let mut chars = name.trim().chars().peekable();
    while let Some(c) = chars.next() {
        let part = parts.last_mut().expect("there is one from the start");
        match c {
            '"' if within && chars.next_if_eq(&'"').is_some() => part.push('"'),
            '"' => within = !within,
            '.' if !within => parts.push(String::new()),
            c if within => part.push(c),
            c => part.extend(c.to_lowercase()),
        }
    }
    let name = parts.pop().unwrap_or_default();
    (parts.pop(), name)
}

/// The OID of a table, view or index; NULL if there is none.
fn relation(listing: &Listing, args: &[&Value]) -> Value {
    let [Value::Text(text)] = args else { return Value::Null };
    if let Ok(oid) = text.trim().parse() {
        return Value::Integer(oid);
    }
    let (schema, name) = parts(text);
    let schema = schema.as_deref();
    let found = match find(schema, &name) {
        Some(table) => Some(table.oid),
        None if matches!(schema, None | Some(SCHEMA)) => user_relation(listing, &name),
        None => None,
    };
    found.map_or(Value::Null, Value::Integer)
}

fn user_relation(listing: &Listing, name: &str) -> Option<i64> {
    let sequence = || listing.definitions.sequences.iter().find(|of| of.name == name).map(|of| oid(of.id));
    let index = || listing.tables().flat_map(keys).find(|key| key.name == name).map(|key| key.oid);
    listing.relations.get(name).map(|relation| oid(relation.id())).or_else(index).or_else(sequence)
}

/// The name of a table, view or index, with its schema if that is not in the search path.
fn name(listing: &Listing, wanted: i64) -> Option<String> {
    if let Some(table) = tables::TABLES.iter().find(|table| table.oid == wanted) {
        let schema = if wanted < INFORMATION { String::new() } else { format!("{}.", table.schema) };
        return Some(format!("{schema}{}", table.name));
    }
    if let Some(sequence) = listing.definitions.sequences.iter().find(|sequence| oid(sequence.id) == wanted) {
        return Some(quote::name(&sequence.name));
    }
    match listing.owner(wanted)? {
        Relation::View(view) => (wanted == oid(view.id)).then(|| quote::name(&view.name)),
        Relation::Table(table) if wanted == oid(table.id) => Some(quote::name(&table.name)),
        Relation::Table(table) => keys(table).iter().find(|key| key.oid == wanted).map(|key| quote::name(&key.name)),
    }
}

fn datatype(listing: &Listing, args: &[&Value]) -> Value {
    match args {
        [Value::Text(name)] => match name.trim().parse() {
            Ok(oid) => Value::Integer(oid),
            Err(_) => types::of_sql(listing, name).map_or(Value::Null, |of| Value::Integer(of.oid)),
        },
        _ => Value::Null,
    }
}

/// `pg_get_indexdef`: the whole definition, or the name of one column.
#[expect(clippy::unnecessary_wraps, reason = "as all functions")]
fn index(listing: &Listing, args: &[&Value]) -> Result<Value, Error> {
    let definition = |oid: i64| {
        let Relation::Table(table) = listing.owner(oid)? else { return None };
        let key = keys(table).into_iter().find(|key| key.oid == oid)?;
        match args.get(1) {
            None | Some(Value::Integer(0)) => {
                Some(key.definition(table, matches!(args.get(2), Some(Value::Boolean(true)))))
            }
            Some(Value::Integer(place)) => {
                let (column, _) = key.columns.get(usize::try_from(*place).ok()?.checked_sub(1)?)?;
                Some(quote::name(&table.columns[*column].name))
            }
            Some(_) => None,
        }
    };
    Ok(optional(oid_of(args).and_then(definition)))
}

#[expect(clippy::unnecessary_wraps, reason = "as all functions")]
fn constraint(listing: &Listing, args: &[&Value]) -> Result<Value, Error> {
    let definition = |oid: i64| {
        let Relation::Table(table) = listing.owner(oid)? else { return None };
        let constraint = constraints_of(table).into_iter().find(|constraint| constraint.oid == oid)?;
        Some(constraint.definition(table, listing))
    };
    Ok(optional(oid_of(args).and_then(definition)))
}

#[expect(clippy::unnecessary_wraps, reason = "as all functions")]
fn view(listing: &Listing, args: &[&Value]) -> Result<Value, Error> {
    let definition = |oid: i64| match listing.owner(oid)? {
        Relation::View(view) => Some(format!("{};", view.query)),
        Relation::Table(_) => None,
    };
    Ok(optional(oid_of(args).and_then(definition)))
}

#[expect(clippy::unnecessary_wraps, reason = "as all functions")]
fn arguments(listing: &Listing, args: &[&Value]) -> Result<Value, Error> {
    Ok(optional(oid_of(args).and_then(|oid| signature(listing, oid)).map(|(_, arguments, _)| arguments)))
}

fn setting(listing: &Listing, args: &[&Value]) -> Value {
    let Some(Value::Text(name)) = args.first() else { return Value::Null };
    let found = listing.settings.iter().find(|setting| setting.name.eq_ignore_ascii_case(name));
    found.map_or(Value::Null, |setting| setting.value.as_str().into())
}
