//! Names with several parts, such as `schema.table` and `table.column`, and aliases.

use crate::error::{Error, SqlState};
use crate::names::{PUBLIC, is_system};
use crate::syntax::ast::{Name, Position};
use crate::syntax::keyword::Keyword;
use crate::syntax::{Parser, Result, TokenKind, syntax};

/// The name of an object, perhaps with a schema.
pub(super) fn object(parser: &mut Parser<'_>) -> Result<Name> {
    let (start, position) = (parser.mark(), Position(parser.peek().position()));
    let first = parser.identifier()?;
    let Some(second) = parser.after(".", Parser::identifier)? else {
        return Ok(Name { schema: None, name: first, position });
    };
    if parser.at(".") {
        return Err(too_many_parts(parser, start));
    }
    Ok(in_schema(first, second, position))
}

/// `main` is SQLite's name for the default schema.
pub(super) fn in_schema(schema: String, name: String, position: Position) -> Name {
    Name { schema: Some(if schema == "main" { PUBLIC.into() } else { schema }), name, position }
}

/// The error for a name that began at `start`, and goes on with a dot.
pub(super) fn too_many_parts(parser: &mut Parser<'_>, start: usize) -> Error {
    while parser.eat(".") {
        parser.advance();
    }
    let name = parser.text_since(start);
    parser.rewind(start);
    parser.unsupported(format!("the qualified name {name}"))
}

/// The name of an object that the statement changes. It cannot be in a system schema.
pub(super) fn user_object(parser: &mut Parser<'_>) -> Result<Name> {
    of_user(object(parser)?)
}

pub(super) fn of_user(name: Name) -> Result<Name> {
    match name.schema.as_ref().filter(|schema| is_system(schema)) {
        None => Ok(name),
        Some(schema) => {
            let message = format!("the objects of the system schema {schema:?} cannot be changed");
            Err(Error::new(SqlState::INSUFFICIENT_PRIVILEGE, message).at(name.position.0))
        }
    }
}

/// A table that the statement changes.
pub(super) fn user_table(parser: &mut Parser<'_>) -> Result<Name> {
    only(parser);
    user_object(parser).inspect(|_| with_heirs(parser))
}

/// Skips the star behind a table. It includes the tables that inherit, and there are none.
pub(super) fn with_heirs(parser: &mut Parser<'_>) {
    parser.eat_as("*", "");
}

/// Skips ONLY before a table. It changes nothing, because there is no inheritance.
pub(super) fn only(parser: &mut Parser<'_>) {
    if parser.at("ONLY") && (is_table_name(parser, 1) || parser.at_nth(1, "(") && !parser.previous().is("ON")) {
        parser.eat_as("ONLY", "");
    }
}

/// Whether a table is named behind the next `skipped` tokens. If not, the word before it is the name of a table.
pub(super) fn is_table_name(parser: &Parser<'_>, skipped: usize) -> bool {
    let token = parser.peek_nth(skipped);
    token.is_name()
        && !token.keyword.is_some_and(|word| word.follows_table() || matches!(word, Keyword::As | Keyword::Set))
}

/// A name that has no schema, or `public`.
pub(super) fn plain(parser: &mut Parser<'_>) -> Result<String> {
    let Name { schema, name, position } = object(parser)?;
    match schema.filter(|schema| schema != PUBLIC) {
        None => Ok(name),
        Some(schema) => Err(Error::unsupported(format!("the qualified name {schema}.{name}")).at(position.0)),
    }
}

/// `table.column`, perhaps with a schema.
pub(super) fn column(parser: &mut Parser<'_>) -> Result<(Name, String)> {
    let position = Position(parser.peek().position());
    let first = parser.identifier()?;
    let second =
        parser.after(".", Parser::identifier)?.ok_or_else(|| syntax("expected table.column").at(position.0))?;
    Ok(match parser.after(".", Parser::identifier)? {
        None => (Name { schema: None, name: first, position }, second),
        Some(third) => (of_user(in_schema(first, second, position))?, third),
    })
}

/// Names in parentheses, if they come next.
pub(super) fn columns(parser: &mut Parser<'_>) -> Result<Vec<String>> {
    if parser.at("(") { parser.parenthesized_list(Parser::identifier) } else { Ok(Vec::new()) }
}

/// An alias, if one comes next. Without AS, a keyword is none if `begins_clause` says so.
pub(super) fn alias(
    parser: &mut Parser<'_>,
    begins_clause: impl Fn(&Parser<'_>, Keyword) -> bool,
) -> Result<Option<String>> {
    match parser.keyword() {
        Some(Keyword::As) if parser.at("AS OF SYSTEM TIME") => Ok(None),
        Some(Keyword::As) => {
            parser.advance();
            let is_missing = !parser.peek().is_name() && parser.peek().kind != TokenKind::String;
            if is_missing { Err(parser.expected("a name after AS")) } else { parser.identifier().map(Some) }
        }
        Some(word) if begins_clause(parser, word) => Ok(None),
        _ if parser.is_in_schema && parser.at_any(&super::manage::SCHEMA_OBJECTS) => Ok(None),
        // A string is an alias in other databases, and `identifier` explains that it is none here.
        _ if parser.peek().is_name() || parser.peek().kind == TokenKind::String => parser.identifier().map(Some),
        _ => Ok(None),
    }
}
