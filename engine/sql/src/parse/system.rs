//! Rewrites what `psql` and drivers use to read the system catalog into ordinary SQL: casts to `regclass` and similar
//! types become calls of functions with these names.

use sqlparser::ast;

use super::expression::function;
use crate::syntax::ast::{Body, Expr, From, Item, Position, Query, Select};

/// The function for a cast to an OID that is shown as a name. It converts in both directions.
pub(super) fn reference(datatype: &ast::DataType) -> Option<&'static str> {
    let name = match datatype {
        ast::DataType::Regclass => return Some("regclass"),
        ast::DataType::Custom(name, modifiers) if modifiers.is_empty() => {
            name.to_string().replace('"', "").to_ascii_lowercase()
        }
        _ => return None,
    };
    match name.strip_prefix("pg_catalog.").unwrap_or(&name) {
        "regoper" | "regoperator" => Some("regproc"),
        name => ["regclass", "regnamespace", "regproc", "regprocedure", "regrole", "regtype"]
            .into_iter()
            .find(|known| *known == name),
    }
}

/// The columns of `aclexplode`.
pub(super) const ACL: [&str; 4] = ["grantor", "grantee", "privilege_type", "is_grantable"];

/// One of these, as a function that returns rows.
pub(super) fn exploded(column: &str, args: Vec<Expr>) -> Expr {
    function("unnest", vec![function(&format!("acl {column}"), args)])
}

pub(super) fn column(name: &str) -> Expr {
    Expr::Column { table: None, name: name.to_string(), position: Position::default() }
}

pub(super) fn select(items: Vec<Expr>, from: Vec<From>, filter: Option<Expr>) -> Body {
    let items = items.into_iter().map(|expr| Item::Expr { expr, alias: None }).collect();
    Body::Select(Box::new(Select { items, from, filter, ..Select::default() }))
}

pub(super) fn plain(body: Body) -> Query {
    Query {
        recursive: false,
        with: Vec::new(),
        body,
        order_by: Vec::new(),
        limit: None,
        offset: None,
        with_ties: false,
        locks: Vec::new(),
    }
}
