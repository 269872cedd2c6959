//! Functions in FROM, and the fields of rows. A function in FROM becomes a lateral query that calls one function for each
//! of its columns.

use super::{cast, column, function, plain, select};
use crate::error::Error;
use crate::names::quote;
use crate::syntax::Result;
use crate::syntax::ast::{Alias, Body, Call, Expr, FIELD, From, IN_FROM, Item, Name, Query, Select, Window};
use crate::types::{DataType, Value};

/// The columns of `aclexplode`.
const ACL: [&str; 4] = ["grantor", "grantee", "privilege_type", "is_grantable"];

/// One of these, as a function that returns rows.
fn exploded(column: &str, args: Vec<Expr>) -> Expr {
    function("unnest", vec![function(&format!("acl {column}"), args)])
}

/// A field of a row: of a table, of `ROW(…)`, or `x` (the element) and `n` (its number) of `_pg_expandarray`.
pub(in crate::syntax) fn field(row: Expr, name: String) -> Result<Expr> {
    let place = name.strip_prefix('f').and_then(|digits| digits.parse::<usize>().ok()?.checked_sub(1));
    match row {
        Expr::Call(ref call)
            if call.name == "row"
                && !call.args.iter().any(|arg| matches!(arg, Expr::Column { name, .. } if name == "*"))
                && let Some(field) = place.and_then(|place| call.args.get(place)) =>
        {
            Ok(field.clone())
        }
        Expr::Call(call) if call.name == "aclexplode" && ACL.contains(&&*name) => Ok(exploded(&name, call.args)),
        // Only the binder can tell a table from a column that holds a result of `_pg_expandarray`.
        row if matches!(row, Expr::Call(_)) || name == "x" || name == "n" => {
            Ok(function(FIELD, vec![row, Expr::Literal(name.into())]))
        }
        Expr::Column { table: None, name: table, position } => Ok(Expr::Column { table: Some(table), name, position }),
        _ => Err(Error::unsupported("a field of a row")),
    }
}

pub(in crate::syntax) fn from(call: Call, ordinality: bool, alias: Option<Alias>) -> Result<From> {
    if call.star || call.distinct || !call.order_by.is_empty() {
        return Err(Error::unsupported("*, DISTINCT or ORDER BY in a function in FROM").at(call.position.0));
    }
    let name = &*call.name.clone();
    let calls = |calls: Vec<Expr>| plain(select(calls, Vec::new(), None));
    let (called, given) = alias.map_or_else(|| (name.into(), Vec::new()), |alias| (alias.name, alias.columns));
    let called = called.as_str();
    let (mut query, columns) = match name {
        // There are no partitions or foreign objects, so these return no rows.
        "pg_partition_ancestors" => (nothing(&[DataType::Integer]), vec![called]),
        "pg_partition_tree" => (
            nothing(&[DataType::Oid, DataType::Oid, DataType::Boolean, DataType::Int4]),
            vec!["relid", "parentrelid", "isleaf", "level"],
        ),
        "pg_options_to_table" => (nothing(&[DataType::Text; 2]), vec!["option_name", "option_value"]),
        "pg_available_extensions" => {
            let (columns, from) =
                (["name", "default_version", "comment"], From::Table { name: Name::new(name), alias: None });
            (plain(select(columns.map(column).into(), vec![from], None)), columns.into())
        }
        "aclexplode" => {
            (with_arguments(call.args, |args| ACL.map(|column| exploded(column, args.to_vec())).into()), ACL.into())
        }
        "pg_get_keywords" => {
            let row = |word: &str| vec![Expr::Literal(word.into()), Expr::Literal("R".into())];
            (plain(Body::Values(quote::KEYWORDS.split(' ').map(row).collect())), vec!["word", "catcode"])
        }
        "unnest" if call.args.len() > 1 => {
            (calls(call.args.into_iter().map(|array| function(name, vec![array])).collect()), Vec::new())
        }
        _ if let Some((json @ ("json" | "jsonb"), "each" | "each_text")) = name.split_once('_') => {
            let parts = [format!("{json}_object_keys"), format!("{name} value")];
            (
                with_arguments(call.args, |args| parts.map(|part| function(&part, args.to_vec())).into()),
                vec!["key", "value"],
            )
        }
        // As in PostgreSQL, the only column of other functions has the name of the function, or its alias.
        _ => {
            let items = vec![Item::Expr { expr: Expr::Call(Box::new(call)), alias: Some(IN_FROM.into()) }];
            (
                plain(Body::Select(Box::new(Select { items, ..Select::default() }))),
                vec![if name.contains("_array_elements") { "value" } else { called }],
            )
        }
    };
    if ordinality {
        let number = Call { name: "row_number".into(), over: Some(Window::default()), ..Call::default() };
        let items = vec![
            Item::All { table: None },
            Item::Expr { expr: Expr::Call(Box::new(number)), alias: Some("ordinality".into()) },
        ];
        let from = vec![From::Query { query: Box::new(query), lateral: false, alias: None }];
        query = plain(Body::Select(Box::new(Select { items, from, ..Select::default() })));
    }
    let is_scalar = columns.len() == 1 && !ordinality;
    let columns = given.iter().cloned().chain(columns.into_iter().skip(given.len()).map(String::from)).collect();
    Ok(From::Query {
        query: Box::new(query),
        lateral: true,
        alias: Some(Alias { name: called.into(), columns, whole: is_scalar }),
    })
}

/// A query of several calls with the same arguments. Computed arguments come from a subquery, so that they are evaluated once.
fn with_arguments(mut args: Vec<Expr>, calls: impl FnOnce(&[Expr]) -> Vec<Expr>) -> Query {
    let (mut computed, mut columns) = (Vec::new(), Vec::new());
    for arg in args.iter_mut().filter(|arg| !matches!(arg, Expr::Literal(_) | Expr::Parameter(_) | Expr::Column { .. }))
    {
        let name = format!("$argument{}", columns.len());
        computed.push(std::mem::replace(arg, column(&name)));
        columns.push(name);
    }
    let from = (!computed.is_empty()).then(|| From::Query {
        query: Box::new(plain(select(computed, Vec::new(), None))),
        lateral: false,
        alias: Some(Alias { name: "$arguments".into(), columns, whole: false }),
    });
    plain(select(calls(&args), from.into_iter().collect(), None))
}

/// A function whose columns are `call.defined_columns`. The binder gives them their names.
pub(in crate::syntax) fn with_defined_columns(call: Call, alias: String) -> From {
    let query = Box::new(plain(select(vec![Expr::Call(Box::new(call))], Vec::new(), None)));
    From::Query { query, lateral: true, alias: Some(Alias { name: alias, columns: Vec::new(), whole: false }) }
}

fn nothing(types: &[DataType]) -> Query {
    plain(select(
        types.iter().map(|datatype| cast(Expr::Literal(Value::Null), *datatype)).collect(),
        Vec::new(),
        Some(Expr::Literal(false.into())),
    ))
}
