//! GROUP BY. ROLLUP and CUBE become lists of grouping sets, and several items multiply.
//!
//! `GROUP BY a, ROLLUP (b, c)` has the keys `a`, `b` and `c`, and the sets `[0, 1, 2]`, `[0, 1]` and `[0]`.

use super::expression::{continues, expression};
use super::{primary, query};
use crate::error::{Error, SqlState};
use crate::syntax::ast::Expr;
use crate::syntax::{Parser, Result};

/// The most grouping sets of a query, as in PostgreSQL.
const MAX_SETS: usize = 4096;

/// Lists of positions among the keys.
type Sets = Vec<Vec<usize>>;

/// What follows GROUP BY: the keys, and their sets unless there is just the set of all.
pub(super) fn group_by(parser: &mut Parser<'_>) -> Result<(Vec<Expr>, Option<Sets>)> {
    if parser.at("ALL") || parser.at("DISTINCT") && primary::begins(parser, 1) {
        return Err(parser.unsupported(format!("GROUP BY {}", parser.peek().text.to_ascii_uppercase())));
    }
    let mut keys = Vec::new();
    let sets = product(parser, &mut keys)?;
    let is_plain = sets.len() == 1 && !keys.is_empty();
    Ok((keys, (!is_plain).then_some(sets)))
}

/// Items with commas between them. Each set of the result has one set of each item.
fn product(parser: &mut Parser<'_>, keys: &mut Vec<Expr>) -> Result<Sets> {
    let mut all = item(parser, keys)?;
    while parser.eat(",") {
        all = times(all, &item(parser, keys)?)?;
    }
    Ok(all)
}

fn times(mut a: Sets, b: &Sets) -> Result<Sets> {
    check(a.len() * b.len())?;
    if let [only] = &b[..] {
        for set in &mut a {
            set.extend(only);
        }
        return Ok(a);
    }
    Ok(a.iter().flat_map(|a| b.iter().map(move |b| [&a[..], b].concat())).collect())
}

fn check(count: usize) -> Result<()> {
    if count > MAX_SETS {
        return Err(Error::new(
            SqlState::STATEMENT_TOO_COMPLEX,
            format!("a query has at most {MAX_SETS} grouping sets"),
        ));
    }
    Ok(())
}

fn item(parser: &mut Parser<'_>, keys: &mut Vec<Expr>) -> Result<Sets> {
    let is_list = |parser: &Parser<'_>| {
        parser.at("(") && !query::is_enclosed(parser, 0) && !continues(parser, query::behind_parentheses(parser, 0))
    };
    if parser.eat("( )") {
        Ok(vec![Vec::new()])
    } else if parser.eat("GROUPING SETS (") {
        union(parser, keys)
    } else if parser.eat("ROLLUP (") {
        union(parser, keys).map(|parts| (0..=parts.len()).rev().map(|count| parts[..count].concat()).collect())
    } else if parser.eat("CUBE (") {
        union(parser, keys)?.into_iter().try_fold(vec![Vec::new()], |all, part| times(all, &vec![part, Vec::new()]))
    } else if is_list(parser) {
        parser.nested(|parser| parser.parenthesized(|parser| product(parser, keys)))
    } else {
        keys.push(expression(parser)?);
        Ok(vec![vec![keys.len() - 1]])
    }
}

/// The sets of all items up to a closing parenthesis.
fn union(parser: &mut Parser<'_>, keys: &mut Vec<Expr>) -> Result<Sets> {
    let mut all = Vec::new();
    parser.list(|parser| {
        all.extend(parser.nested(|parser| item(parser, keys))?);
        check(all.len())
    })?;
    parser.expect(")").map(|()| all)
}
