//! Parsing: turns text into a [`Statement`]. The grammar is that of the crate `sqlparser`, with a dialect of our own.
//!
//! Tokens are checked and rewritten first, then `sqlparser` builds its syntax tree, and that is converted to ours.
//! The crate accepts the SQL of many databases. Every clause that it parses is either converted or refused by name,
//! with SQLSTATE 0A000; none is ignored.

mod array;
mod bits;
mod commons;
mod conflict;
mod ddl;
mod define;
mod depth;
mod dialect;
mod dml;
mod escape;
mod expand;
mod expression;
mod grouping;
mod load;
mod locks;
mod manage;
mod merge;
mod message;
mod nested;
mod operator;
mod query;
mod roles;
mod routine;
mod row;
mod stages;
mod statement;
mod system;
mod table;
mod tokens;
mod transaction;
mod trigger;
mod types;
mod window;
mod words;

pub(crate) use routine::parse_type;
pub(crate) use row::compare_rows;
pub(crate) use transaction::isolation;

use sqlparser::parser::Parser;
use sqlparser::tokenizer::{Location, Token, TokenWithSpan};

use crate::error::{Error, SqlState};
use crate::syntax::as_of::AsOf;
use crate::syntax::ast::{Expr, Position, Query, Statement};
use dialect::{Orrery, is_isnull};
use message::{expected, parser_error, unexpected};
use tokens::tokens;

type Result<T> = std::result::Result<T, Error>;

/// Returns an "unsupported" error for the first construct that is present.
macro_rules! refuse {
    ($($present:expr => $name:expr),* $(,)?) => {
        $(if $present {
            return Err(crate::error::Error::unsupported($name));
        })*
    };
}
use refuse;

/// The maximum number of operators and parentheses along any path into an expression. It bounds the recursion of all
/// code that walks expressions, well within a thread's stack.
pub(crate) const MAX_DEPTH: usize = 200;
/// The limit of the parser's own recursion.
const MAX_RECURSION: usize = 64;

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
    let mut tokens = tokens(sql, limits)?;
    let as_of = pasts(&mut tokens)?.first().copied().flatten();
    let mut parser = parser(tokens);
    let statement = next_statement(&mut parser, as_of)?;
    let ended = parser.consume_token(&Token::SemiColon);
    while parser.consume_token(&Token::SemiColon) {}
    match parser.peek_token() {
        TokenWithSpan { token: Token::EOF, .. } => Ok(statement),
        next if ended => {
            let error = syntax("a second statement begins".into(), position_of(&next));
            Err(error.with_hint("send one statement at a time"))
        }
        _ => Err(unexpected(&parser)),
    }
}

/// Parses any number of statements, separated by semicolons.
pub fn parse_all(sql: &str) -> Result<Vec<Statement>> {
    parse_all_within(sql, Limits::default())
}

pub fn parse_all_within(sql: &str, limits: Limits) -> Result<Vec<Statement>> {
    let mut tokens = tokens(sql, limits)?;
    let mut pasts = pasts(&mut tokens)?.into_iter();
    let mut parser = parser(tokens);
    let mut statements = Vec::new();
    loop {
        while parser.consume_token(&Token::SemiColon) {}
        if parser.peek_token_ref().token == Token::EOF {
            return Ok(statements);
        }
        let as_of = pasts.next().flatten();
        statements.push(next_statement(&mut parser, as_of)?);
        if !matches!(parser.peek_token_ref().token, Token::SemiColon | Token::EOF) {
            return Err(unexpected(&parser));
        }
    }
}

fn next_statement(parser: &mut Parser<'_>, as_of: Option<AsOf>) -> Result<Statement> {
    let start = parser.index();
    let node = statement::statement(parser)?;
    let tokens = (start..parser.index()).map(|index| &parser.token_at(index).token);
    let calls = if tokens.clone().any(|token| *token == Token::LParen) { commons::calls(&node) } else { Vec::new() };
    Ok(Statement { node, as_of, locks_rows: locks::are_asked_for(tokens), calls })
}

/// Limits for SQL text in the schema. It was checked when it was stored, perhaps by a session with higher limits.
const KEPT: Limits = Limits { length: usize::MAX, depth: MAX_DEPTH };

/// Parses an expression that the schema stores as text.
pub(crate) fn parse_expression(text: &str) -> Result<Expr> {
    let mut parser = parser(tokens(text, KEPT)?);
    let expr = parser.parse_expr().map_err(|error| parser_error(&parser, error))?;
    let expr = expression::convert(expr)?;
    end(&parser)?;
    Ok(expr)
}

/// Parses a query that the schema stores as text.
pub(crate) fn parse_query(text: &str) -> Result<Query> {
    let mut parser = parser(tokens(text, KEPT)?);
    let query = parser.parse_query().map_err(|error| parser_error(&parser, error))?;
    let query = query::convert(*query)?;
    end(&parser)?;
    Ok(query)
}

fn end(parser: &Parser<'_>) -> Result<()> {
    if parser.peek_token_ref().token == Token::EOF { Ok(()) } else { Err(unexpected(parser)) }
}

fn parser(tokens: Vec<TokenWithSpan>) -> Parser<'static> {
    Parser::new(&Orrery).with_recursion_limit(MAX_RECURSION).with_tokens_with_locations(tokens)
}

/// Removes AS OF SYSTEM TIME from the tokens, since the parser does not know it. Returns an entry for each statement
/// that is not empty.
fn pasts(tokens: &mut Vec<TokenWithSpan>) -> Result<Vec<Option<AsOf>>> {
    let mut pasts = Vec::new();
    let mut start = 0;
    loop {
        let end = |tokens: &[TokenWithSpan]| {
            let part = tokens[start..].iter().position(|token| token.token == Token::SemiColon);
            part.map_or(tokens.len(), |length| start + length)
        };
        let blank = |token: &TokenWithSpan| matches!(token.token, Token::Whitespace(_) | Token::EOF);
        if !tokens[start..end(tokens)].iter().all(blank) {
            pasts.push(transaction::take_as_of(tokens, start)?);
        }
        start = end(tokens) + 1;
        if start > tokens.len() {
            return Ok(pasts);
        }
    }
}

fn place_of(location: Location) -> Position {
    Position(position(location))
}

/// Line and column, both from 1; `None` if the parser did not record them.
fn position(location: Location) -> Option<(u64, u64)> {
    (location.line > 0).then_some((location.line, location.column))
}

fn position_of(token: &TokenWithSpan) -> Option<(u64, u64)> {
    position(token.span.start)
}

fn syntax(message: String, position: Option<(u64, u64)>) -> Error {
    Error::new(SqlState::SYNTAX_ERROR, message).at(position)
}
