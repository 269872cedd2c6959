//! Rewrites what `psql` and drivers use to read the system catalog into ordinary SQL: casts to `regclass` and similar
//! types become calls of functions with these names.

use sqlparser::ast;

use super::super::ast::{Body, Expr, From, Item, Position, Query, Select};
use super::super::types::DataType;
use super::Result;
use super::expression::{convert, function};

/// A type that only the system catalog has.
enum SystemType {
    /// An OID that is shown as a name: the function converts in both directions.
    Reference(&'static str),
    /// An alias of an ordinary type.
    Plain(DataType),
}

fn system_type(datatype: &ast::DataType) -> Option<SystemType> {
    let name = match datatype {
        ast::DataType::Regclass => "regclass".to_string(),
        ast::DataType::Custom(name, modifiers) if modifiers.is_empty() => name.to_string(),
        ast::DataType::Array(
            ast::ArrayElemTypeDef::SquareBracket(element, None) | ast::ArrayElemTypeDef::Qualified(element, None),
        ) => {
            let element = match system_type(element) {
                Some(SystemType::Plain(datatype)) => datatype,
                Some(SystemType::Reference(_)) => return None,
                None => match super::ddl::data_type((**element).clone()) {
                    Ok((datatype, None)) => datatype,
                    _ => return None,
                },
            };
            return element.array().map(SystemType::Plain);
        }
        _ => return None,
    };
    let name = name.to_ascii_lowercase();
    Some(match name.strip_prefix("pg_catalog.").unwrap_or(&name) {
        "regclass" => SystemType::Reference("regclass"),
        "regnamespace" => SystemType::Reference("regnamespace"),
        "regoper" | "regoperator" | "regproc" | "regprocedure" => SystemType::Reference("regproc"),
        "regrole" => SystemType::Reference("regrole"),
        "regtype" => SystemType::Reference("regtype"),
        "oid" | "int2" | "int4" | "int8" | "xid" => SystemType::Plain(DataType::Integer),
        "text" | "name" | "\"char\"" | "varchar" => SystemType::Plain(DataType::Text),
        "bool" => SystemType::Plain(DataType::Boolean),
        "float8" => SystemType::Plain(DataType::Float),
        _ => return None,
    })
}

/// Converts a cast to an array or to a type of the system catalog; `None` for any other type.
pub(super) fn cast(expr: &ast::Expr, to: &ast::DataType) -> Result<Option<Expr>> {
    let Some(to) = system_type(to) else { return Ok(None) };
    let expr = convert(expr.clone())?;
    Ok(Some(match to {
        SystemType::Reference(name) => function(name, vec![expr]),
        SystemType::Plain(datatype) => Expr::Cast(Box::new(expr), datatype),
    }))
}

pub(super) fn column(name: &str) -> Expr {
    Expr::Column { table: None, name: name.to_string(), position: Position::default() }
}

pub(super) fn select(items: Vec<Expr>, from: Vec<From>, filter: Option<Expr>) -> Body {
    let items = items.into_iter().map(|expr| Item::Expr { expr, alias: None }).collect();
    let (distinct, expands, group_by, having) = Default::default();
    Body::Select(Box::new(Select { distinct, expands, items, from, filter, group_by, having }))
}

pub(super) fn plain(body: Body) -> Query {
    Query {
        recursive: false,
        with: Vec::new(),
        body,
        order_by: Vec::new(),
        limit: None,
        offset: None,
        locks: Vec::new(),
    }
}
