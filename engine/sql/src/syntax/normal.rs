//! What statistics and logs need to know of a statement: its category, and its form without constants.
//!
//! Statements have the same *normal form* if their tokens differ only in constants and in the case of words. So
//! `SELECT a FROM t WHERE b = -7` and `select a from t where b='x';` both become `SELECT a FROM t WHERE b = $1`.

use std::fmt::Write as _;
use std::ops::Range;

use super::ast::{Managed, Node, Statement};
use super::interrupt::count_step;
use super::{Lexer, Token, TokenKind};
use engine_base::mix::splitmix64;

/// What a statement is for, as far as its text tells. The functions that it calls can do more.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Category {
    /// It controls the transaction or the session.
    Control,
    Read,
    /// It may change rows.
    Write,
    /// It may change the schema, roles or privileges.
    Definition,
}

impl Statement {
    /// The category of the statement itself. A query can still write, through a function.
    #[doc(hidden)]
    pub fn category(&self) -> Category {
        category(&self.node)
    }
}

fn category(node: &Node) -> Category {
    match node {
        Node::Transaction(_) | Node::LockTables(_) | Node::Analyze(_) => Category::Control,
        Node::Manage(statement)
            if matches!(
                statement.what,
                Managed::SetConstraints { .. }
                    | Managed::SetUser(_)
                    | Managed::Reindex { .. }
                    | Managed::Checkpoint
                    | Managed::Cluster { .. }
                    | Managed::Listen(_)
                    | Managed::Unlisten(_)
                    | Managed::Notify { .. }
            ) =>
        {
            Category::Control
        }
        Node::Query(_) | Node::Show(_) | Node::Types(_) | Node::Explain { analyze: false, .. } => Category::Read,
        Node::Explain { analyze: true, statement, .. } => category(statement),
        Node::Insert(_)
        | Node::Update(_)
        | Node::Delete(_)
        | Node::Merge(_)
        | Node::Load { .. }
        | Node::Staged(..)
        | Node::Truncate(_)
        | Node::Call(_) => Category::Write,
        // The body of DO is in no schema, so only the statement shows what it defines.
        Node::Do(_)
        | Node::Define(_)
        | Node::Manage(_)
        | Node::Routine(_)
        | Node::CreateTable(_)
        | Node::CreateIndex(_)
        | Node::CreateView(_)
        | Node::Drop(_)
        | Node::AlterTable(_) => Category::Definition,
    }
}

/// A hash of the normal form.
pub fn query_id(sql: &str) -> i64 {
    // FNV-1a, which needs no buffer.
    let add = |hash: u64, byte: u8| (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3);
    let hash = pieces(sql).fold(0xcbf2_9ce4_8422_2325, |hash, (token, _)| {
        let hash = match token.kind {
            _ if is_constant(&token) => hash,
            TokenKind::Word => token.text.bytes().map(|byte| byte.to_ascii_lowercase()).fold(hash, add),
            _ => token.text.bytes().fold(hash, add),
        };
        add(hash, 0)
    });
    splitmix64(hash) as i64
}

/// The text with a parameter in the place of each constant, and without comments. So it has no passwords.
pub fn normalized(sql: &str) -> String {
    let parameters = Lexer::new(sql).filter(|token| token.kind == TokenKind::Parameter);
    let mut number = parameters.filter_map(|token| token.text[1..].parse::<u32>().ok()).max().map_or(0, u64::from);
    let (mut text, mut end) = (String::new(), None);
    for (token, place) in pieces(sql) {
        if end.replace(place.end).is_some_and(|end| end < place.start) {
            text.push(' ');
        }
        if is_constant(&token) {
            number += 1;
            write!(text, "${number}").expect("the text grows");
        } else {
            text.push_str(token.text);
        }
    }
    text
}

fn is_constant(token: &Token<'_>) -> bool {
    matches!(token.kind, TokenKind::String | TokenKind::Number | TokenKind::Bits | TokenKind::Unterminated)
}

/// The tokens and their places, without semicolons. The sign of a negative number is a part of its place.
fn pieces(sql: &str) -> impl Iterator<Item = (Token<'_>, Range<usize>)> {
    let mut tokens = Lexer::new(sql).take_while(|_| count_step().is_ok()).filter(|token| token.text != ";").peekable();
    let mut last: Option<Token<'_>> = None;
    std::iter::from_fn(move || {
        let first = tokens.next()?;
        let is_sign = first.text == "-" && last.as_ref().is_some_and(precedes_operand);
        let token = tokens.next_if(|next| is_sign && next.kind == TokenKind::Number).unwrap_or(first);
        last = Some(token);
        Some((token, first.offset..token.end()))
    })
}

fn precedes_operand(token: &Token<'_>) -> bool {
    match token.kind {
        TokenKind::Symbol => !matches!(token.text, ")" | "]"),
        _ => ["SELECT", "WHERE", "AND", "OR", "BETWEEN", "WHEN", "THEN", "ELSE"].iter().any(|word| token.is(word)),
    }
}

/// The bytes of the longest statement of a text, without spaces, comments and the contents of strings.
pub fn length_of_code(sql: &str) -> usize {
    let (mut longest, mut length) = (0, 0);
    for token in Lexer::new(sql) {
        length = match token.kind {
            _ if token.is_end() => 0,
            TokenKind::String | TokenKind::Bits | TokenKind::Unterminated => length + 1,
            _ => length + token.text.len(),
        };
        longest = longest.max(length);
    }
    longest
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn constants_become_parameters() {
        for (sql, expected) in [
            (" SELECT a -- note\n FROM t WHERE b=-7 AND c = 'x';", "SELECT a FROM t WHERE b=$1 AND c = $2"),
            ("SELECT -1, a -1, (a) - 1, $2, $$y$$", "SELECT $3, a -$4, (a) - $5, $2, $6"),
            ("ALTER ROLE a PASSWORD /* 'old' */ E'new'", "ALTER ROLE a PASSWORD $1"),
        ] {
            assert_eq!(normalized(sql), expected);
        }
    }

    #[test]
    fn the_id_follows_the_normal_form() {
        let id = query_id("UPDATE t SET a = a + 5 WHERE \"B\" = 'x'");
        assert_eq!(id, query_id("update T set a=a + -31 /* c */ where \"B\" = 2;"));
        for other in ["UPDATE t SET a = a - 5 WHERE \"B\" = 'x'", "UPDATE t SET a = a + 5 WHERE \"b\" = 'x'"] {
            assert_ne!(id, query_id(other), "{other}");
        }
        assert_ne!(query_id("SELECT a b"), query_id("SELECT ab"));
    }
}
