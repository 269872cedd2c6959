//! Small steps for the statements that are parsed here, and not by `sqlparser`.

use sqlparser::parser::{Parser, ParserError};
use sqlparser::tokenizer::Token;

use super::{Result, expected, parser_error, statement, syntax};
use crate::syntax::ast::Name;

/// Takes these words, if they come next.
pub(super) fn take(parser: &mut Parser<'_>, words: &str) -> bool {
    let is_next = |(nth, wanted): (usize, &str)| match &parser.peek_nth_token_ref(nth).token {
        Token::Word(word) => word.quote_style.is_none() && word.value.eq_ignore_ascii_case(wanted),
        _ => false,
    };
    let are_next = words.split(' ').enumerate().all(is_next);
    if are_next {
        words.split(' ').for_each(|_| parser.advance_token());
    }
    are_next
}

pub(super) fn expect(parser: &mut Parser<'_>, words: &str) -> Result<()> {
    if take(parser, words) { Ok(()) } else { Err(expected(words, parser.peek_token_ref())) }
}

/// Lets `sqlparser` parse a part.
pub(super) fn part<'p, T>(
    parser: &mut Parser<'p>,
    parse: impl FnOnce(&mut Parser<'p>) -> std::result::Result<T, ParserError>,
) -> Result<T> {
    parse(parser).map_err(|error| parser_error(parser, error))
}

pub(super) fn name(parser: &mut Parser<'_>) -> Result<Name> {
    statement::user_object(part(parser, |parser| parser.parse_object_name(false))?)
}

pub(super) fn text(parser: &mut Parser<'_>) -> Result<String> {
    let next = parser.next_token();
    if let Token::SingleQuotedString(text) = next.token { Ok(text) } else { Err(expected("a text in quotes", &next)) }
}

pub(super) fn integer(parser: &mut Parser<'_>) -> Result<i64> {
    let sign = if parser.consume_token(&Token::Minus) { "-" } else { "" };
    let next = parser.next_token();
    format!("{sign}{}", next.token).parse().map_err(|_| expected("an integer of 64 bits", &next))
}

pub(super) fn one_of(parser: &mut Parser<'_>, choices: &[&'static str]) -> Option<&'static str> {
    choices.iter().copied().find(|words| take(parser, words))
}

/// A name without a schema.
pub(super) fn word(parser: &mut Parser<'_>) -> Result<String> {
    statement::name(part(parser, Parser::parse_identifier)?)
}

/// Parses an item if these words come first.
pub(super) fn after<'p, T>(
    parser: &mut Parser<'p>,
    words: &str,
    item: impl FnOnce(&mut Parser<'p>) -> Result<T>,
) -> Result<Option<T>> {
    take(parser, words).then(|| item(parser)).transpose()
}

/// One or more items with commas between them.
pub(super) fn list<'p, T>(
    parser: &mut Parser<'p>,
    mut item: impl FnMut(&mut Parser<'p>) -> Result<T>,
) -> Result<Vec<T>> {
    let mut items = vec![item(parser)?];
    while parser.consume_token(&Token::Comma) {
        items.push(item(parser)?);
    }
    Ok(items)
}

/// A list in parentheses, if one comes next.
pub(super) fn enclosed<'p, T>(
    parser: &mut Parser<'p>,
    item: impl FnMut(&mut Parser<'p>) -> Result<T>,
) -> Result<Option<Vec<T>>> {
    if !parser.consume_token(&Token::LParen) {
        return Ok(None);
    }
    let items = if parser.peek_token_ref().token == Token::RParen { Vec::new() } else { list(parser, item)? };
    if parser.consume_token(&Token::RParen) {
        Ok(Some(items))
    } else {
        part(parser, |parser| parser.expected("',' or ')'", parser.peek_token()))
    }
}

/// `table.column`, perhaps with a schema.
pub(super) fn column(parser: &mut Parser<'_>) -> Result<(Name, String)> {
    let mut table = part(parser, |parser| parser.parse_object_name(false))?;
    match table.0.pop() {
        Some(sqlparser::ast::ObjectNamePart::Identifier(column)) if !table.0.is_empty() => {
            Ok((statement::user_object(table)?, statement::name(column)?))
        }
        _ => Err(syntax("expected table.column".into(), super::position_of(parser.get_current_token()))),
    }
}

pub(super) fn is_end(parser: &Parser<'_>) -> bool {
    matches!(parser.peek_token_ref().token, Token::EOF | Token::SemiColon)
}

/// Takes back all tokens if `parse` finds nothing.
pub(super) fn attempt<'p, T>(
    parser: &mut Parser<'p>,
    parse: impl FnOnce(&mut Parser<'p>) -> Result<Option<T>>,
) -> Result<Option<T>> {
    let start = parser.index();
    let found = parse(parser)?;
    let is_taken = |parser: &Parser<'_>| {
        (start..parser.index()).any(|at| !matches!(parser.token_at(at).token, Token::Whitespace(_)))
    };
    while found.is_none() && is_taken(parser) {
        parser.prev_token();
    }
    Ok(found)
}
