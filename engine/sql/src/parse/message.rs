//! Syntax errors for users: what was found and where, what was expected, and a hint.
//!
//! The messages of `sqlparser` expose its internals, so none is passed on. What it expected is translated if it is
//! listed here; otherwise the error names only the unexpected token. The hint is derived from the tokens around that.

use sqlparser::keywords::Keyword;
use sqlparser::parser::{Parser, ParserError};
use sqlparser::tokenizer::{Token, TokenWithSpan, Word};

use super::tokens::keyword;
use super::{escape, position_of, syntax};
use crate::error::{Error, SqlState};
use crate::names::spelling::nearest;

/// What the parser reports as expected, and how users are told. Keywords and punctuation need no entry.
const EXPECTED: [(&str, &str); 27] = [
    ("',' or ')'", "\",\" or \")\""),
    ("ADD, RENAME, PARTITION, SWAP, DROP, REPLICA IDENTITY, SET, or SET TBLPROPERTIES after ALTER TABLE", ALTERATIONS),
    ("APPLY", "LEFT, RIGHT or FULL before OUTER"),
    ("SELECT, VALUES, or a subquery in the query body", "a query"),
    ("SET/DROP NOT NULL, SET DEFAULT, or SET DATA TYPE after ALTER COLUMN", ALTER_COLUMN),
    ("SET/DROP NOT NULL, SET DEFAULT, SET DATA TYPE, or ADD GENERATED after ALTER COLUMN", ALTER_COLUMN),
    (
        "[NOT] NULL | TRUE | FALSE | DISTINCT | [NOT] JSON [VALUE | SCALAR | ARRAY | OBJECT] [WITH | WITHOUT UNIQUE [KEYS]] | [form] NORMALIZED FROM after IS",
        "NULL, TRUE, FALSE, UNKNOWN, NAN or DISTINCT FROM after IS",
    ),
    ("a concrete value", "a value"),
    ("a data type name", "a type"),
    ("a join type after NATURAL", "JOIN after NATURAL"),
    ("a list of columns in parentheses", "the columns in parentheses"),
    ("a value", "a value"),
    ("an SQL statement", "a statement"),
    ("an expression", "an expression"),
    ("an identifier after AS", "a name after AS"),
    ("an identifier or a '*' after '.'", "a name or \"*\" after the dot"),
    ("an object type after CREATE", "TABLE, INDEX or VIEW after CREATE"),
    ("column name or constraint definition", "a column or a constraint"),
    ("constraint details after CONSTRAINT <name>", "PRIMARY KEY, UNIQUE, FOREIGN KEY or CHECK"),
    ("identifier", "a name"),
    ("joined table", "a join"),
    ("literal int", "a number"),
    ("literal string", "a text"),
    (
        "one of RESTRICT, CASCADE, SET NULL, NO ACTION or SET DEFAULT",
        "CASCADE, RESTRICT, NO ACTION, SET NULL or SET DEFAULT",
    ),
    ("one of UPDATE or SHARE", "UPDATE or SHARE after FOR"),
    ("placeholder", "a value"),
    (ALTERED, "TABLE after ALTER"),
];
const ALTERED: &str = "one of VIEW or TYPE or COLLATION or TABLE or INDEX or FUNCTION or AGGREGATE or ROLE or POLICY or \
    CONNECTOR or ICEBERG or SCHEMA or USER or OPERATOR";
const ALTERATIONS: &str = "ADD, ALTER, DROP or RENAME";
const ALTER_COLUMN: &str = "TYPE, SET or DROP after the column";

/// Clauses and operators of other databases, and what to write instead.
const FOREIGN: [(&str, &str); 22] = [
    ("APPLY", "write JOIN LATERAL"),
    ("CLUSTER", "write ORDER BY"),
    ("CONNECT", "write WITH RECURSIVE"),
    ("DISTRIBUTE", "leave it out"),
    ("DIV", "write /"),
    ("GLOB", "write LIKE"),
    ("MATCH", "write LIKE, or ~ for a regular expression"),
    ("MEMBER", "write = ANY"),
    ("MINUS", "write EXCEPT"),
    ("OUTPUT", "write RETURNING"),
    ("PIVOT", "write an aggregate with FILTER for each column"),
    ("PREWHERE", "write WHERE"),
    ("QUALIFY", "write a query around this one, with WHERE"),
    ("REGEXP", "write ~"),
    ("REPLACE", "write INSERT ... ON CONFLICT"),
    ("RLIKE", "write ~"),
    ("SAMPLE", "write ORDER BY random() LIMIT"),
    ("SORT", "write ORDER BY"),
    ("STRAIGHT_JOIN", "write JOIN"),
    ("TOP", "write LIMIT at the end"),
    ("UNPIVOT", "write UNION ALL"),
    ("XOR", "write <>"),
];

const STATEMENTS: [&str; 23] = [
    "alter",
    "analyze",
    "begin",
    "commit",
    "create",
    "delete",
    "drop",
    "end",
    "explain",
    "insert",
    "release",
    "reset",
    "rollback",
    "savepoint",
    "select",
    "set",
    "show",
    "start",
    "truncate",
    "update",
    "values",
    "with",
    "abort",
];

/// The clauses of a query, in their order.
const CLAUSES: [Keyword; 7] =
    [Keyword::SELECT, Keyword::FROM, Keyword::WHERE, Keyword::GROUP, Keyword::HAVING, Keyword::ORDER, Keyword::LIMIT];

/// Converts an error of the parser.
pub(super) fn parser_error(parser: &Parser<'_>, error: ParserError) -> Error {
    let message = match error {
        ParserError::TokenizerError(message) | ParserError::ParserError(message) => message,
        ParserError::RecursionLimitExceeded => {
            return Error::new(SqlState::STATEMENT_TOO_COMPLEX, "the statement is nested too deeply");
        }
    };
    let (message, place) = match place(&message) {
        Some((message, place)) => (message, Some(place)),
        None => (message.as_str(), None),
    };
    // The parser reports a location only. Its token is the last one there, since rewriting can insert several with
    // the same location.
    let here = (0..).take_while(|&index| parser.token_at(index).token != Token::EOF);
    let found = place.and_then(|place| here.filter(|&index| position_of(parser.token_at(index)) == Some(place)).last());
    let at = match (found, place) {
        (Some(index), _) => after_space(parser, index),
        (None, Some(_)) => end(parser),
        (None, None) => next(parser),
    };
    let expected = message.strip_prefix("Expected: ").and_then(|rest| rest.rsplit_once(", found: "));
    complaint(parser, at, expected.and_then(|(expected, _)| in_our_words(expected)).as_deref())
}

/// Splits the location off a message that ends in ` at Line: 1, Column: 2`.
fn place(message: &str) -> Option<(&str, (u64, u64))> {
    let (message, place) = message.rsplit_once(" at Line: ")?;
    let (line, column) = place.split_once(", Column: ")?;
    Some((message, (line.parse().ok()?, column.parse().ok()?)))
}

fn in_our_words(expected: &str) -> Option<String> {
    if let Some((_, ours)) = EXPECTED.iter().find(|(theirs, _)| *theirs == expected) {
        return Some((*ours).to_string());
    }
    let plain = expected.strip_prefix("one of ").unwrap_or(expected);
    let is_keyword = |word: &str| word.chars().all(|c| c.is_ascii_uppercase());
    if plain.split(' ').all(|word| is_keyword(word) || word == "or") {
        return Some(plain.to_string());
    }
    // Punctuation is shown in quotes.
    (plain.chars().count() <= 2 && !plain.contains(char::is_alphanumeric)).then(|| format!("\"{plain}\""))
}

/// The error for a token other than the expected one.
pub(super) fn expected(what: &str, found: &TokenWithSpan) -> Error {
    syntax(format!("expected {what}, found {}", shown(&found.token)), position_of(found))
}

/// The error for a next token that does not continue the statement.
pub(super) fn unexpected(parser: &Parser<'_>) -> Error {
    complaint(parser, next(parser), None)
}

fn next(parser: &Parser<'_>) -> usize {
    after_space(parser, parser.index())
}

/// The first index, from this one on, of a token that is not white space.
fn after_space(parser: &Parser<'_>, mut index: usize) -> usize {
    while matches!(parser.token_at(index).token, Token::Whitespace(_)) {
        index += 1;
    }
    index
}

fn end(parser: &Parser<'_>) -> usize {
    let mut index = 0;
    while parser.token_at(index).token != Token::EOF {
        index += 1;
    }
    index
}

/// The error for the token at an index.
fn complaint(parser: &Parser<'_>, at: usize, expected: Option<&str>) -> Error {
    // The parser may have advanced beyond the last token.
    let at = at.min(end(parser));
    let mut before: Vec<&TokenWithSpan> = Vec::new();
    for index in 0..at {
        match parser.token_at(index) {
            TokenWithSpan { token: Token::Whitespace(_), .. } => {}
            TokenWithSpan { token: Token::SemiColon, .. } => before.clear(),
            token => before.push(token),
        }
    }
    let found = parser.token_at(at);
    if let Some(error) = foreign(&before, found) {
        return error;
    }
    let error = match expected {
        Some(expected) => self::expected(expected, found),
        None => syntax(format!("unexpected {}", shown(&found.token).trim_start_matches("the ")), position_of(found)),
    };
    match hint(&before, found, expected.is_none()) {
        Some(hint) => error.with_hint(hint),
        None => error,
    }
}

/// A token as shown in errors.
fn shown(token: &Token) -> String {
    match token {
        Token::EOF | Token::SemiColon => "the end of the statement".to_string(),
        Token::SingleQuotedString(text) if text.chars().count() > 20 => {
            format!("'{}...'", text.chars().take(20).collect::<String>())
        }
        Token::SingleQuotedString(_) => token.to_string(),
        Token::Word(word) if word.quote_style.is_some() => token.to_string(),
        token => format!("\"{token}\""),
    }
}

/// The error for a clause or operator of another database. The parser takes such a word for a name, so it fails at
/// the word or at the next token.
fn foreign(before: &[&TokenWithSpan], found: &TokenWithSpan) -> Option<Error> {
    let follows = before.len() == 1 || begins_operand(&found.token) || keyword(&found.token) == Keyword::SELECT;
    let last = before.last().copied().filter(|_| follows);
    [Some(found), last].into_iter().flatten().find_map(|token| {
        let Token::Word(Word { value, quote_style: None, .. }) = &token.token else { return None };
        let (name, hint) = FOREIGN.iter().find(|(name, _)| value.eq_ignore_ascii_case(name))?;
        Some(Error::unsupported(name).at(position_of(token)).with_hint(*hint))
    })
}

fn begins_operand(token: &Token) -> bool {
    match token {
        Token::Word(word) => word.keyword == Keyword::NoKeyword,
        token => {
            matches!(token, Token::Number(..) | Token::SingleQuotedString(_) | Token::Placeholder(_) | Token::LParen)
        }
    }
}

/// A hint for an unexpected token. `before` are the tokens of the statement up to it, and `complete` tells whether
/// these could be a whole statement.
fn hint(before: &[&TokenWithSpan], found: &TokenWithSpan, complete: bool) -> Option<String> {
    let mut open = Vec::new();
    for token in before {
        match token.token {
            Token::LParen => open.push(*token),
            Token::RParen => drop(open.pop()),
            _ => {}
        }
    }
    let is_end = matches!(found.token, Token::EOF | Token::SemiColon);
    match (open.last(), &found.token) {
        (None, Token::RParen) => return Some("it has no opening parenthesis".to_string()),
        (Some(open), _) if is_end => {
            let place = position_of(open)
                .map_or_else(String::new, |(line, column)| format!(" at line {line}, column {column}"));
            return Some(format!("close the parenthesis{place}"));
        }
        _ => {}
    }
    let word = keyword(&found.token);
    // The statement begins with an unknown word, perhaps a misspelled one.
    let Some(last) = before.last() else {
        let Token::Word(word) = &found.token else { return None };
        if word.keyword != Keyword::NoKeyword {
            return None;
        }
        let nearest = nearest(&word.value.to_ascii_lowercase(), STATEMENTS.into_iter())?;
        return Some(format!("did you mean {}?", nearest.to_ascii_uppercase()));
    };
    if last.token == Token::Comma && (is_end || word != Keyword::NoKeyword || found.token == Token::RParen) {
        return Some("remove the comma before it".to_string());
    }
    if complete && STATEMENTS.contains(&word.to_string().to_ascii_lowercase().as_str()) {
        return Some("separate statements with a semicolon".to_string());
    }
    let clause = |word: Keyword| CLAUSES.iter().position(|clause| *clause == word);
    // A clause after one that it must precede.
    if let Some(nth) = clause(word) {
        let later = before.iter().filter_map(|token| clause(keyword(&token.token))).max()?;
        return (later > nth && nth > 0).then(|| format!("write {word} before {}", CLAUSES[later]));
    }
    // Two operands with nothing between them.
    let ends_operand =
        matches!(last.token, Token::Word(_) | Token::Number(..) | Token::SingleQuotedString(_) | Token::RParen);
    (ends_operand && begins_operand(&found.token) && found.token != Token::LParen)
        .then(|| "is a comma or an operator missing before it?".to_string())
}

/// Converts an error of the tokenizer. `rest` is the text from the location of the error on.
pub(super) fn unreadable(rest: &str, reason: &str, position: Option<(u64, u64)>) -> Error {
    let unicode = reason.contains("hex digit") || reason.contains("unicode character");
    let message = match rest.chars().next() {
        _ if unicode => "a Unicode escape is neither \\XXXX nor \\+XXXXXX".to_string(),
        Some('"') => "unterminated quoted identifier".to_string(),
        Some('\'') => return escape::unterminated().at(position),
        None if reason.contains("comment") => "unterminated comment".to_string(),
        None => return escape::unterminated().at(position),
        Some(c) => format!("unexpected {:?}", c.to_string()),
    };
    syntax(message, position)
}
