//! ARRAY of a query, and ANY and ALL of an array.

use super::{column, function, not, plain, select};
use crate::syntax::ast::{Alias, Binary, Expr, From, Quantifier, Query};

/// Collects the values of a query into an array, in their order.
pub(in crate::syntax) fn of_query(query: Box<Query>) -> Expr {
    let alias = Some(Alias { name: "$array".to_string(), columns: vec!["$element".to_string()], whole: true });
    let from = vec![From::Query { query, lateral: false, alias }];
    // Without rows, `array_agg` is NULL.
    let array = function("coalesce", vec![function("array_agg", vec![column("$element")]), Expr::Literal("{}".into())]);
    Expr::Scalar(Box::new(plain(select(vec![array], from, None))))
}

/// The symbols of a comparison and of its opposite; `None` for another operator.
pub(in crate::syntax) fn comparison(op: Binary) -> Option<(&'static str, &'static str)> {
    Some(match op {
        Binary::Equal => ("=", "<>"),
        Binary::NotEqual => ("<>", "="),
        Binary::Less => ("<", ">="),
        Binary::LessOrEqual => ("<=", ">"),
        Binary::Greater => (">", "<="),
        Binary::GreaterOrEqual => (">=", "<"),
        _ => return None,
    })
}

/// A comparison with ANY or ALL of an array. It holds for all elements if its opposite holds for none.
pub(in crate::syntax) fn quantified(
    left: Expr,
    (own, opposite): (&str, &str),
    quantifier: Quantifier,
    array: Expr,
) -> Expr {
    let is_all = quantifier == Quantifier::All;
    not(is_all, function(&format!("{} ANY", if is_all { opposite } else { own }), vec![left, array]))
}
