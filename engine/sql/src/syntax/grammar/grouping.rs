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

/// The most [`members`] that multiplying may make in a statement. The largest CUBE of single keys needs 70,000.
const MAX_MEMBERS: usize = 1 << 20;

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
        let next = item(parser, keys)?;
        all = times(parser, all, &next)?;
    }
    Ok(all)
}

fn times(parser: &mut Parser<'_>, mut a: Sets, b: &Sets) -> Result<Sets> {
    check(a.len() * b.len())?;
    if let [only] = &b[..] {
        count_members(parser, (a.len() - 1) * members(b))?;
        for set in &mut a {
            set.extend(only);
        }
        return Ok(a);
    }
    count_members(parser, members(&a) * b.len() + members(b) * a.len())?;
    Ok(a.iter().flat_map(|a| b.iter().map(move |b| [&a[..], b].concat())).collect())
}

/// The number of sets, and of the keys in each.
fn members(sets: &[Vec<usize>]) -> usize {
    sets.iter().map(|set| 1 + set.len()).sum()
}

fn count_members(parser: &mut Parser<'_>, count: usize) -> Result<()> {
    parser.grouping_members += count;
    if parser.grouping_members <= MAX_MEMBERS {
        return Ok(());
    }
    let message = format!("the grouping sets of a statement have at most {MAX_MEMBERS} keys together");
    let error = Error::new(SqlState::STATEMENT_TOO_COMPLEX, message).at(parser.peek().position());
    Err(error.with_hint("list the sets that you need with GROUPING SETS"))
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
        let parts = union(parser, keys)?;
        let prefix = |count| count_members(parser, members(&parts[..count])).map(|()| parts[..count].concat());
        (0..=parts.len()).rev().map(prefix).collect()
    } else if parser.eat("CUBE (") {
        union(parser, keys)?
            .into_iter()
            .try_fold(vec![Vec::new()], |all, part| times(parser, all, &vec![part, Vec::new()]))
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
