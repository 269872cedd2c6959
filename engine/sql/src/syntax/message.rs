//! Syntax errors for users: what was found and where, what was expected, and a hint.
//!
//! The grammar only says what it expected. The hint is derived here from the tokens before the error, such as a
//! parenthesis that is still open, or a comma before FROM.

use std::fmt::Display;

use super::keyword::Keyword;
use super::lexer::{Token, TokenKind};
use super::parser::Parser;
use super::syntax;
use crate::error::Error;
use crate::names::spelling::nearest;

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
const CLAUSES: [&str; 7] = ["SELECT", "FROM", "WHERE", "GROUP", "HAVING", "ORDER", "LIMIT"];

impl<'t> Parser<'t> {
    /// The error for a next token that is not `what`.
    #[cold]
    pub fn expected(&self, what: &str) -> Error {
        self.complaint(format!("expected {what}, found {}", shown(self.peek())), false)
    }

    /// The error for a next token that does not continue a complete statement.
    #[cold]
    pub fn unexpected(&self) -> Error {
        self.complaint(format!("unexpected {}", shown(self.peek()).trim_start_matches("the ")), true)
    }

    /// The error for a construct that is not supported, and begins at the next token.
    #[cold]
    pub fn unsupported(&self, construct: impl Display) -> Error {
        Error::unsupported(construct).at(self.peek().position())
    }

    /// The tokens of this statement that were taken.
    pub(super) fn taken(&self) -> &[Token<'t>] {
        self.tokens[..self.mark()].rsplit(Token::is_end).next().unwrap_or_default()
    }

    pub(super) fn misplaced_as_of(&self) -> Error {
        let error = syntax("AS OF SYSTEM TIME is in the wrong place").at(self.peek().position());
        error.with_hint("write it once, after the tables in the FROM of the outermost query")
    }

    fn complaint(&self, message: String, is_complete: bool) -> Error {
        if self.at("AS OF SYSTEM TIME") {
            return self.misplaced_as_of();
        }
        let (before, found) = (self.taken(), self.peek());
        if let Some(error) = foreign(before, if found.is("NOT") { self.peek_nth(1) } else { found }) {
            return error;
        }
        Error { hint: hint(before, found, is_complete), ..syntax(message).at(found.position()) }
    }
}

pub(super) fn unterminated(token: &Token<'_>) -> Error {
    let error = match token.text.as_bytes() {
        [b'"', ..] => syntax("unterminated quoted identifier"),
        [b'/', ..] => syntax("unterminated comment"),
        [b'$', ..] => syntax("unterminated string").with_hint("end it with the same tag that begins it"),
        _ => syntax("unterminated string").with_hint("inside a string, write a quote twice"),
    };
    error.at(token.position())
}

/// A token as errors show it.
fn shown(token: &Token<'_>) -> String {
    match token.kind {
        _ if token.is_end() => "the end of the statement".into(),
        TokenKind::String if let Some((cut, _)) = token.text.char_indices().nth(22) => {
            format!("{}...'", &token.text[..cut])
        }
        TokenKind::String | TokenKind::Bits | TokenKind::QuotedName => token.text.into(),
        _ => format!("\"{}\"", token.text),
    }
}

/// The error for a clause or an operator of another database. The grammar takes such a word for a name, so it fails at
/// the word or at the next token.
fn foreign(before: &[Token<'_>], found: &Token<'_>) -> Option<Error> {
    let follows = before.len() == 1 || begins_operand(found) || found.is("SELECT") || found.is("BY");
    [Some(found), before.last().filter(|_| follows)].into_iter().flatten().find_map(|token| {
        let (name, hint) = FOREIGN.iter().find(|(name, _)| token.is(name))?;
        Some(Error::unsupported(name).at(token.position()).with_hint(*hint))
    })
}

fn begins_operand(token: &Token<'_>) -> bool {
    match token.kind {
        TokenKind::Word => token.keyword.is_none() && !["BY", "DISTINCT", "TO"].iter().any(|word| token.is(word)),
        TokenKind::QuotedName | TokenKind::Number | TokenKind::String | TokenKind::Parameter => true,
        _ => token.is("("),
    }
}

/// A hint for an unexpected token. `before` are the tokens of the statement up to it.
fn hint(before: &[Token<'_>], found: &Token<'_>, is_complete: bool) -> Option<String> {
    let mut open = Vec::new();
    for token in before {
        match token.text {
            "(" => open.push(token),
            ")" => drop(open.pop()),
            _ => {}
        }
    }
    match open.last().and_then(|open| open.position()) {
        None if found.is(")") => return Some("it has no opening parenthesis".into()),
        Some((line, column)) if found.is_end() => {
            return Some(format!("close the parenthesis at line {line}, column {column}"));
        }
        _ => {}
    }
    let Some(last) = before.last().filter(|last| !last.is("EXPLAIN")) else {
        let word = found.name().filter(|_| found.keyword.is_none())?;
        return Some(format!("did you mean {}?", nearest(&word, STATEMENTS.into_iter())?.to_ascii_uppercase()));
    };
    if last.is(",") && (found.is_end() || found.keyword.is_some() || found.is(")")) {
        return Some("remove the comma before it".into());
    }
    if is_complete && STATEMENTS.iter().any(|word| found.is(word)) {
        return Some("separate statements with a semicolon".into());
    }
    let clause = |token: &Token<'_>| CLAUSES.iter().position(|clause| token.is(clause));
    if let Some(nth) = clause(found) {
        let latest = before.iter().filter_map(clause).max()?;
        return (latest > nth && nth > 0).then(|| format!("write {} before {}", CLAUSES[nth], CLAUSES[latest]));
    }
    // Two operands with nothing between them, in a place that has lists or expressions.
    let has_operands =
        !open.is_empty() || before.iter().any(|token| ["SELECT", "SET", "WHERE"].iter().any(|word| token.is(word)));
    let ends_operand = match last.keyword {
        Some(word) => word.is_type() || matches!(word, Keyword::Null | Keyword::True | Keyword::False | Keyword::End),
        None => last.is(")") || begins_operand(last) && !last.is("("),
    };
    (has_operands && ends_operand && begins_operand(found) && !found.is("("))
        .then(|| "is a comma or an operator missing before it?".into())
}
