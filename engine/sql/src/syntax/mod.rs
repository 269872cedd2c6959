//! Syntax: turns a text into a [`Statement`]. The result depends on nothing but the text.
//!
//! 1. The `lexer` splits the text into tokens.
//! 2. The `grammar` reads them through a [`Parser`], by recursive descent, and builds the syntax tree of [`ast`].
//! 3. On the way, `rewrite` replaces constructs that are short for others, such as the comparison of two rows.
//!
//! A construct of PostgreSQL that is missing is refused by its name, with SQLSTATE 0A000.
//!
//! The schema stores views, defaults and conditions as texts, which `stored` writes. They are parsed again whenever they
//! are used, so a text that an earlier version has stored must keep its meaning: see `edition`.

pub(crate) mod as_of;
pub(crate) mod ast;
pub mod client;
pub(crate) mod edition;
mod grammar;
pub(crate) mod interrupt;
mod keyword;
mod lexer;
mod message;
pub(crate) mod normal;
pub(crate) mod operations;
pub(crate) mod parsed;
mod parser;
mod plpgsql;
pub(crate) mod redact;
mod rewrite;
mod script;
mod stored;
mod strings;
#[cfg(test)]
mod tests;

pub(crate) use grammar::transaction::isolation;
pub(crate) use lexer::{Lexer, Token, TokenKind};
pub(crate) use parser::{MAX_NAME, Parser};
pub(crate) use plpgsql::parse_body;
pub(crate) use rewrite::commons::bare_names;
pub(crate) use rewrite::row::compare_rows;

use crate::error::{Error, SqlState};
use crate::schema::{Binding, Routine};
use as_of::AsOf;
use ast::{Expr, Query, Statement};
use edition::Edition;
use parser::Origin;

type Result<T> = std::result::Result<T, Error>;

/// The maximum number of operators and parentheses along any path into an expression. It bounds the recursion of all
/// code that walks expressions, well within a thread's stack.
pub(crate) const MAX_DEPTH: usize = 200;

/// Limits for the text of statements.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Limits {
    /// In bytes.
    pub length: usize,
    /// The maximum number of operators and parentheses along any path into an expression; at most 200.
    pub depth: usize,
}

impl Default for Limits {
    fn default() -> Self {
        Self { length: 1 << 20, depth: MAX_DEPTH }
    }
}

/// Parses exactly one statement. Semicolons may follow it.
pub fn parse(sql: &str) -> Result<Statement> {
    parse_within(sql, Limits::default())
}

pub fn parse_within(sql: &str, limits: Limits) -> Result<Statement> {
    only_statement(&mut Parser::new(sql, limits)?)
}

/// Parses any number of statements, separated by semicolons.
pub fn parse_all(sql: &str) -> Result<Vec<Statement>> {
    parse_all_within(sql, Limits::default())
}

pub fn parse_all_within(sql: &str, limits: Limits) -> Result<Vec<Statement>> {
    statements(&mut Parser::new(sql, limits)?)
}

/// Like [`parse`], for a statement in the body of a routine.
pub(crate) fn parse_in_routine(text: &str, edition: Edition) -> Result<Statement> {
    stored(text, Origin::Routine, |parser| only_statement(parser.in_edition(edition)))
}

/// Like [`parse_all`], for the body of a routine.
pub(crate) fn parse_all_in_routine(text: &str, edition: Edition) -> Result<Vec<Statement>> {
    stored(text, Origin::Routine, |parser| statements(parser.in_edition(edition)))
}

/// Parses an expression that the schema stores as text.
pub(crate) fn parse_expression(text: &str) -> Result<Expr> {
    let expr = stored(text, Origin::Schema, grammar::expression::expression)?;
    Ok(if Edition::of(text) == Edition::First { Expr::OfFirstEdition(Box::new(expr)) } else { expr })
}

/// Parses a query that the schema stores as text.
pub(crate) fn parse_query(text: &str) -> Result<Query> {
    let query = stored(text, Origin::Schema, grammar::query::query)?;
    Ok(Query { is_of_first_edition: Edition::of(text) == Edition::First, ..query })
}

/// The binding of a body. If none is recorded, it is doubtful when it is spelled exactly as `RETURN expression` was stored.
pub(crate) fn binding_of(routine: &Routine) -> Result<&Binding> {
    let Binding::Unrecorded = routine.binding else { return Ok(&routine.binding) };
    let Some(text) = edition::unmarked(&routine.body).strip_prefix("SELECT ") else { return Ok(&Binding::AtCall) };
    match stored(text, Origin::Routine, |parser| parser.spelled(grammar::expression::expression)) {
        Ok((_, spelled)) if spelled == text => Ok(&Binding::Doubtful),
        Err(error) if error.is_interruption() => Err(error),
        _ => Ok(&Binding::AtCall),
    }
}

/// Parses a whole stored text. Its length was checked when it was stored, perhaps by a session with higher limits.
fn stored<T>(text: &str, origin: Origin, whole: impl FnOnce(&mut Parser<'_>) -> Result<T>) -> Result<T> {
    let mut parser = Parser::new(text, Limits { length: usize::MAX, depth: MAX_DEPTH })?;
    (parser.origin, parser.edition) = (origin, Edition::First);
    let whole = whole(&mut parser)?;
    parser.finish().map(|()| whole)
}

fn only_statement(parser: &mut Parser<'_>) -> Result<Statement> {
    let statement = statement(parser)?;
    if parser.peek().kind != TokenKind::End {
        let error = syntax("a second statement begins").at(parser.peek().position());
        return Err(error.with_hint("send one statement at a time"));
    }
    Ok(statement)
}

fn statements(parser: &mut Parser<'_>) -> Result<Vec<Statement>> {
    while parser.eat(";") {}
    let mut all = Vec::new();
    while parser.peek().kind != TokenKind::End {
        all.push(statement(parser)?);
    }
    Ok(all)
}

/// A statement, and the semicolons behind it.
fn statement(parser: &mut Parser<'_>) -> Result<Statement> {
    let start = parser.mark();
    parser.grouping_members = 0;
    let node = grammar::statement::statement(parser);
    let node = node.and_then(|node| if parser.at_end() { Ok(node) } else { Err(parser.unexpected()) });
    // Some commands begin like others. For example, a family takes CREATE USER MAPPING for CREATE USER, and then fails.
    let node = node.map_err(|error| {
        parser.rewind(start);
        grammar::missing::command(parser).unwrap_or(error)
    })?;
    while parser.eat(";") {}
    let (calls, locks_rows) = (rewrite::commons::calls(&node), std::mem::take(&mut parser.locks_rows));
    Ok(Statement { node, as_of: parser.as_of.take(), locks_rows, calls })
}

fn syntax(message: impl Into<String>) -> Error {
    Error::new(SqlState::SYNTAX_ERROR, message)
}
