//! Arrays: `ARRAY[...]`, ARRAY of a query, and ANY and ALL of an array.

use sqlparser::ast;

use super::expression::{all, convert, function};
use super::operator::not;
use super::system::{column, plain, select};
use super::{Result, query};
use crate::error::Error;
use crate::syntax::ast::{Alias, Binary, Expr, From, Quantifier};

/// Collects the values of a query into an array, in their order.
pub(super) fn of_query(query: ast::Query) -> Result<Expr> {
    let query = Box::new(query::convert(query)?);
    let alias = Some(Alias { name: "$array".to_string(), columns: vec!["$element".to_string()], whole: false });
    let from = vec![From::Query { query, lateral: false, alias }];
    // Without rows, `array_agg` is NULL.
    let array = function("coalesce", vec![function("array_agg", vec![column("$element")]), Expr::Literal("{}".into())]);
    Ok(Expr::Scalar(Box::new(plain(select(vec![array], from, None)))))
}

/// Replaces the array in `ANY (ARRAY(SELECT ...))` by its query, which is compared value by value.
pub(super) fn unnested(expr: ast::Expr) -> ast::Expr {
    match expr {
        ast::Expr::Nested(inner) => match unnested(*inner) {
            inner @ (ast::Expr::Subquery(_) | ast::Expr::Array(_)) => inner,
            inner => ast::Expr::Nested(Box::new(inner)),
        },
        ast::Expr::Function(ast::Function { args: ast::FunctionArguments::Subquery(query), name, .. })
            if name.to_string().eq_ignore_ascii_case("array") =>
        {
            ast::Expr::Subquery(query)
        }
        other => other,
    }
}

/// A comparison with ANY or ALL of an array that is no query. It holds for all elements if its opposite holds for none.
pub(super) fn quantified(left: ast::Expr, op: Binary, array: ast::Expr, any: bool) -> Result<Expr> {
    let (own, opposite) = match op {
        Binary::Equal => ("=", "<>"),
        Binary::NotEqual => ("<>", "="),
        Binary::Less => ("<", ">="),
        Binary::LessOrEqual => ("<=", ">"),
        Binary::Greater => (">", "<="),
        Binary::GreaterOrEqual => (">=", "<"),
        _ => return Err(Error::unsupported("ANY or ALL with this operator")),
    };
    Ok(match (if any { own } else { opposite }, convert(left)?, array) {
        ("=", left, ast::Expr::Array(ast::Array { elem, named: true })) => {
            Expr::In { expr: Box::new(left), list: all(elem)?, negated: !any }
        }
        (op, left, array) => not(!any, function(&format!("{op} ANY"), vec![left, convert(array)?])),
    })
}

/// `text LIKE ANY (array)`, as `TRUE = ANY (SELECT text LIKE unnest(array))`.
pub(super) fn like_any(text: ast::Expr, array: ast::Expr, insensitive: bool, negated: bool) -> Result<Expr> {
    let pattern = Box::new(function("unnest", vec![convert(array)?]));
    let like = Expr::Like { expr: Box::new(convert(text)?), pattern, escape: Some('\\'), insensitive, negated };
    let query = Box::new(plain(select(vec![like], Vec::new(), None)));
    Ok(Expr::Quantified {
        expr: Box::new(Expr::Literal(true.into())),
        op: Binary::Equal,
        quantifier: Quantifier::Any,
        query,
    })
}
