//! `pg_proc`: functions and aggregates.

use super::super::super::functions::{Argument, Scalar, aggregate_names};
use super::super::super::types::Value;
use super::tables::Known;
use super::types::{self, Type};
use super::{Listing, OWNER, PG_CATALOG, PUBLIC};

/// The first OID of functions, and that of aggregates.
const SCALARS: i64 = 10_000;
const AGGREGATES: i64 = 11_500;

pub fn routines(listing: &Listing) -> Vec<Known> {
    let scalars = listing.functions.iter().zip(SCALARS..).map(|(function, oid)| scalar(function, oid));
    let aggregates = aggregate_names().zip(AGGREGATES..).map(|(name, oid)| {
        let (kind, strict, arguments) = ("a", false, vec![type_of(Argument::Any)]);
        row(&Routine { oid, name, schema: PG_CATALOG, kind, strict, result: type_of(Argument::Any), arguments })
    });
    scalars.chain(aggregates).collect()
}

struct Routine<'n> {
    oid: i64,
    name: &'n str,
    schema: i64,
    kind: &'static str,
    strict: bool,
    result: &'static Type,
    arguments: Vec<&'static Type>,
}

fn scalar(function: &Scalar, oid: i64) -> Known {
    let schema = if function.is_built_in() { PG_CATALOG } else { PUBLIC };
    let arguments = function.parameters().map(type_of).collect();
    let (name, kind, strict) = (function.name(), "f", function.is_strict());
    row(&Routine { oid, name, schema, kind, strict, result: result(function), arguments })
}

fn row(routine: &Routine<'_>) -> Known {
    let arguments: Vec<String> = routine.arguments.iter().map(|argument| argument.oid.to_string()).collect();
    vec![
        ("oid", routine.oid.into()),
        ("proname", routine.name.into()),
        ("pronamespace", routine.schema.into()),
        ("proowner", OWNER.into()),
        ("procost", Value::Float(1.0)),
        ("prokind", routine.kind.into()),
        ("proisstrict", routine.strict.into()),
        ("provolatile", "i".into()),
        ("proparallel", "s".into()),
        ("pronargs", (arguments.len() as i64).into()),
        ("prorettype", routine.result.oid.into()),
        ("proargtypes", arguments.join(" ").into()),
        ("prosrc", routine.name.into()),
    ]
}

fn type_of(argument: Argument) -> &'static Type {
    let name = match argument {
        Argument::Is(datatype) => return types::built_in(datatype),
        Argument::Any | Argument::Common => "anyelement",
        Argument::Array => "anyarray",
    };
    types::named(name).expect("it is in the list")
}

fn result(function: &Scalar) -> &'static Type {
    function.returns().map_or_else(|| type_of(Argument::Common), types::built_in)
}

/// The name, the arguments and the result of a function as SQL; `None` if there is no such function.
pub fn signature(listing: &Listing, oid: i64) -> Option<(&'static str, String, String)> {
    let nth = |first: i64| oid.checked_sub(first).and_then(|nth| usize::try_from(nth).ok());
    if let Some(function) = nth(SCALARS).and_then(|nth| listing.functions.get(nth)) {
        let arguments: Vec<&str> = function.parameters().map(|argument| type_of(argument).sql.as_str()).collect();
        return Some((function.name(), arguments.join(", "), result(function).sql.clone()));
    }
    let name = nth(AGGREGATES).and_then(|nth| aggregate_names().nth(nth))?;
    let any = type_of(Argument::Any).sql.clone();
    Some((name, any.clone(), any))
}
