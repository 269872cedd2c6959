//! PREPARE and EXECUTE.

use std::ops::Range;

use super::{item, name};
use crate::syntax::{Parser, Result, TokenKind};

/// `PREPARE name (types) AS statement`
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Prepare {
    pub name: String,
    /// The declared types as SQL, without a length or a precision. `None` is `unknown`.
    pub types: Vec<Option<String>>,
    pub statement: String,
    /// Each `$n` in `statement`, in the order of the text.
    pub uses: Vec<ParameterUse>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ParameterUse {
    /// From 0, for `$1`.
    pub index: usize,
    /// Its bytes in the statement.
    pub place: Range<usize>,
}

/// `EXECUTE name (arguments)`
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Execute {
    pub name: String,
    /// Expressions, as SQL.
    pub arguments: Vec<String>,
}

/// What follows PREPARE.
pub(super) fn prepare(parser: &mut Parser<'_>) -> Result<Prepare> {
    if parser.at("TRANSACTION") && parser.peek_nth(1).kind == TokenKind::String {
        return Err(parser.unsupported("PREPARE TRANSACTION"));
    }
    let name = name(parser)?;
    let types = if parser.at("(") { parser.parenthesized_list(parameter_type)? } else { Vec::new() };
    parser.expect("AS")?;
    if !parser.at_any(&["SELECT", "INSERT", "UPDATE", "DELETE", "MERGE", "VALUES", "WITH", "TABLE", "("]) {
        return Err(parser.expected("a query, INSERT, UPDATE, DELETE or MERGE"));
    }
    let (start, offset, mut uses) = (parser.mark(), parser.peek().offset, Vec::new());
    while parser.peek().kind != TokenKind::End {
        let token = parser.advance();
        if let Some(Ok(number @ 1..)) = token.text.strip_prefix('$').map(str::parse::<usize>) {
            uses.push(ParameterUse { index: number - 1, place: token.offset - offset..token.end() - offset });
        }
    }
    Ok(Prepare { name, types, statement: parser.text_since(start).into(), uses })
}

/// As in PostgreSQL, a parameter has no length or precision: `varchar(2)` takes a longer text too.
fn parameter_type(parser: &mut Parser<'_>) -> Result<Option<String>> {
    let mut words = Vec::new();
    while words.is_empty() || !parser.at_any(&[",", ")"]) {
        if parser.at_end() || parser.at_any(&[",", ")"]) {
            return Err(parser.expected("a type"));
        }
        words.push(parser.advance().text);
        parser.enclosed(item)?;
    }
    let written = words.join(" ");
    Ok(match &*written.to_ascii_lowercase() {
        "unknown" => None,
        // Without a length, these would mean `char(1)`.
        "char" | "character" => Some("bpchar".into()),
        _ => Some(written),
    })
}

/// What follows EXECUTE.
pub(super) fn execute(parser: &mut Parser<'_>) -> Result<Execute> {
    let name = name(parser)?;
    let arguments = if parser.at("(") { parser.parenthesized_list(item)? } else { Vec::new() };
    Ok(Execute { name, arguments: arguments.into_iter().map(String::from).collect() })
}
