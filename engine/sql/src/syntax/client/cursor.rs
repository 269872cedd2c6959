//! DECLARE, FETCH and MOVE.

use super::name;
use crate::syntax::{Parser, Result, TokenKind};

/// `DECLARE name CURSOR FOR query`
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Declare {
    pub name: String,
    pub is_binary: bool,
    /// `None` without SCROLL and NO SCROLL.
    pub scrolls: Option<bool>,
    /// WITH HOLD.
    pub holds: bool,
    pub query: String,
}

/// FETCH or MOVE.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Fetch {
    pub name: String,
    pub motion: Motion,
    /// False for MOVE.
    pub sends: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Motion {
    /// So many rows, backward if it is negative.
    Rows(i64),
    /// The row with this number, from the end if it is negative.
    Absolute(i64),
    /// The row at this distance.
    Relative(i64),
}

/// What follows DECLARE.
pub(super) fn declare(parser: &mut Parser<'_>) -> Result<Declare> {
    let (name, mut is_binary, mut scrolls) = (name(parser)?, false, None);
    while !parser.eat("CURSOR") {
        match parser.eat_any(&["BINARY", "SCROLL", "NO SCROLL", "INSENSITIVE", "ASENSITIVE"]) {
            Some("BINARY") => is_binary = true,
            // No cursor sees later changes.
            Some("INSENSITIVE" | "ASENSITIVE") => {}
            Some(words) if scrolls.is_none() => scrolls = Some(words == "SCROLL"),
            _ => return Err(parser.expected("CURSOR")),
        }
    }
    let holds = parser.eat_any(&["WITH HOLD", "WITHOUT HOLD"]) == Some("WITH HOLD");
    parser.expect("FOR")?;
    if !parser.at_any(&["SELECT", "VALUES", "WITH", "TABLE", "("]) {
        return Err(parser.expected("a query"));
    }
    let start = parser.mark();
    while parser.advance().kind != TokenKind::End {}
    Ok(Declare { name, is_binary, scrolls, holds, query: parser.text_since(start).into() })
}

/// What follows FETCH or MOVE.
pub(super) fn fetch(parser: &mut Parser<'_>, sends: bool) -> Result<Fetch> {
    let motion =
        match parser.eat_any(&["NEXT", "PRIOR", "FIRST", "LAST", "ABSOLUTE", "RELATIVE", "FORWARD", "BACKWARD"]) {
            Some("NEXT") => Motion::Rows(1),
            Some("PRIOR") => Motion::Rows(-1),
            Some("FIRST") => Motion::Absolute(1),
            Some("LAST") => Motion::Absolute(-1),
            Some("ABSOLUTE") => Motion::Absolute(number(parser)?),
            Some("RELATIVE") => Motion::Relative(number(parser)?),
            Some("BACKWARD") => Motion::Rows(-count(parser)?),
            _ => Motion::Rows(count(parser)?),
        };
    parser.eat_any(&["FROM", "IN"]);
    Ok(Fetch { name: name(parser)?, motion, sends })
}

/// A number of rows, which is 1 if none comes next.
fn count(parser: &mut Parser<'_>) -> Result<i64> {
    if parser.eat("ALL") {
        return Ok(i64::MAX);
    }
    if parser.at_any(&["+", "-"]) || parser.peek().kind == TokenKind::Number { number(parser) } else { Ok(1) }
}

/// An integer that can be negated. No cursor has so many rows that the least one would differ from the next.
fn number(parser: &mut Parser<'_>) -> Result<i64> {
    parser.eat("+");
    Ok(parser.integer()?.max(-i64::MAX))
}
