//! SELECT, up to the clauses that apply to a whole query.

use super::expression::{Precedence, expression, operand};
use super::primary::Operand;
use super::query::{LOCKS, clause};
use super::{from, grouping, names, window};
use crate::syntax::ast::{Item, Select, Window};
use crate::syntax::keyword::Keyword;
use crate::syntax::{Parser, Result};

pub(super) fn select(parser: &mut Parser<'_>) -> Result<Select> {
    parser.expect("SELECT")?;
    let mut select = Select::default();
    if parser.eat("DISTINCT ON") {
        select.distinct_on = parser.enclosed(expression)?.ok_or_else(|| parser.expected("\"(\""))?;
    } else {
        select.distinct = !parser.eat("ALL") && parser.eat("DISTINCT");
    }
    if parser.keyword() != Some(Keyword::From) {
        select.items = parser.list(item)?;
    }
    if parser.keyword() == Some(Keyword::Into) {
        return Err(parser.unsupported("SELECT INTO").with_hint("write CREATE TABLE ... AS SELECT"));
    }
    if parser.eat("FROM") {
        select.from = from::items(parser)?;
    }
    after_from(parser, select)
}

/// What follows TABLE, which is short for `SELECT * FROM`.
pub(super) fn all_of_table(parser: &mut Parser<'_>) -> Result<Select> {
    let from = from::items(parser)?;
    after_from(parser, Select { items: vec![Item::All { table: None }], from, ..Select::default() })
}

fn after_from(parser: &mut Parser<'_>, mut select: Select) -> Result<Select> {
    if clause(parser, "WHERE")? {
        select.filter = Some(expression(parser)?);
    }
    if clause(parser, "GROUP BY")? {
        (select.group_by, select.sets) = grouping::group_by(parser)?;
    }
    if clause(parser, "HAVING")? {
        select.having = Some(expression(parser)?);
    }
    if clause(parser, "WINDOW")? {
        select.windows = parser.list(named_window)?;
    }
    Ok(select)
}

fn named_window(parser: &mut Parser<'_>) -> Result<(String, Window)> {
    let name = parser.identifier()?;
    parser.expect("AS")?;
    Ok((name, window::window(parser)?))
}

/// An item of SELECT or RETURNING.
pub(super) fn item(parser: &mut Parser<'_>) -> Result<Item> {
    if parser.eat("*") || parser.eat_as("( * )", "*") {
        return Ok(Item::All { table: None });
    }
    // Elsewhere `from` can be a column. Here it is far more likely that a comma is too much.
    if parser.keyword() == Some(Keyword::From) && !parser.at_nth(1, ".") {
        return Err(parser.expected("an expression"));
    }
    let (expr, name) = match operand(parser, Precedence::Lowest)? {
        Operand::Wildcard(table, _) => return Ok(Item::All { table: Some(table) }),
        Operand::Field(expr, name) => (expr, Some(name)),
        other => (other.into_expr()?, None),
    };
    let start = parser.mark();
    let alias = names::alias(parser, follows_item)?;
    if parser.mark() == start + 1 {
        parser.spell_before(start, "AS ");
    }
    Ok(Item::Expr { expr, alias: alias.or(name) })
}

fn follows_item(parser: &Parser<'_>, word: Keyword) -> bool {
    match word {
        Keyword::For => LOCKS.iter().any(|(words, _)| parser.at_nth(1, words)),
        Keyword::Window => parser.at_nth(2, "AS ("),
        _ => word.follows_item(),
    }
}
