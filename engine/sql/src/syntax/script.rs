//! Splits a text into its statements, without parsing them.
//!
//! A node takes one statement at a time, but clients send several in one text. A semicolon ends a statement, unless it stands in
//! parentheses or in a body after BEGIN ATOMIC. The lexer hides those in strings, quoted names and comments.

use std::borrow::Cow;

use super::interrupt::count_step;
use super::lexer::{Lexer, TokenKind};

/// The statements of a text, without empty ones. Each but the last ends with its semicolon.
pub fn statements(text: &str) -> Vec<&str> {
    let mut statements = Vec::new();
    let mut rest = text;
    while !rest.is_empty() {
        // Most texts need no lexer, because nothing follows a semicolon.
        let may_go_on = rest.find(';').is_some_and(|first| first + 1 < rest.len());
        let end = if may_go_on { Scanner::default().scan(rest) } else { None };
        let (statement, after) = rest.split_at(end.unwrap_or(rest.len()));
        if !is_empty(statement) {
            statements.push(statement);
        }
        rest = after;
    }
    statements
}

/// Looks for the end of one statement in a text that grows by whole lines.
#[derive(Default)]
pub struct Scanner {
    /// The offset behind the last whole token.
    at: usize,
    parentheses: usize,
    /// How many ENDs close the body of a function.
    blocks: usize,
    follows_begin: bool,
}

impl Scanner {
    /// Where the statement ends, behind its semicolon; `None` if it goes on.
    pub fn end(&mut self, text: &[u8]) -> Option<usize> {
        self.scan(&as_text(text.get(self.at..)?))
    }

    /// Like [`Scanner::end`], for the part of the text that has not been read yet.
    fn scan(&mut self, unread: &str) -> Option<usize> {
        let start = self.at;
        for token in Lexer::new(unread).take_while(|token| token.kind != TokenKind::Unterminated) {
            count_step().ok()?;
            self.at = start + token.end();
            match token.text {
                ";" if self.parentheses + self.blocks == 0 => return Some(self.at),
                "(" => self.parentheses += 1,
                ")" => self.parentheses = self.parentheses.saturating_sub(1),
                _ if self.follows_begin && token.is("ATOMIC") || self.blocks > 0 && token.is("CASE") => {
                    self.blocks += 1;
                }
                _ if self.blocks > 0 && token.is("END") => self.blocks -= 1,
                _ => {}
            }
            self.follows_begin = token.is("BEGIN");
        }
        None
    }
}

/// Whether a text has nothing but spaces, comments and semicolons. A comment without an end is an error, and so not empty.
pub fn is_empty(text: impl AsRef<[u8]>) -> bool {
    Lexer::new(&as_text(text.as_ref())).all(|token| token.is(";"))
}

/// Whether a statement begins with these words, which spaces separate.
pub fn begins_with(statement: &str, words: &str) -> bool {
    let mut tokens = Lexer::new(statement);
    words.split(' ').all(|word| tokens.next().is_some_and(|token| token.is(word)))
}

/// A script may be in an encoding such as LATIN1. Each byte that is not UTF-8 becomes an underscore: that is a part of a word
/// too, and all offsets stay the same.
fn as_text(bytes: &[u8]) -> Cow<'_, str> {
    match str::from_utf8(bytes) {
        Ok(text) => text.into(),
        Err(_) => {
            bytes.utf8_chunks().map(|chunk| chunk.valid().to_owned() + &"_".repeat(chunk.invalid().len())).collect()
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_text_is_split_at_semicolons() {
        for (text, wanted) in [
            ("", &[][..]),
            (" ; -- nothing;\n ;/* ; /* ; */ ; */", &[]),
            ("SELECT 1", &["SELECT 1"]),
            ("a; b", &["a;", " b"]),
            ("a 'x;''y;' \";\"; b", &["a 'x;''y;' \";\";", " b"]),
            (r"'\'; b", &[r"'\';", " b"]),
            (r"E'\';' ; b", &[r"E'\';' ;", " b"]),
            ("$$;$$; $a$;$$;$a$; $1; a$b$; c$b$", &["$$;$$;", " $a$;$$;$a$;", " $1;", " a$b$;", " c$b$"]),
            ("a -- b;\n;c", &["a -- b;\n;", "c"]),
            ("ä;'ü;", &["ä;", "'ü;"]),
            (r"E'''\';'; (a; b)", &[r"E'''\';';", " (a; b)"]),
            ("BEGIN ATOMIC CASE END; END; BEGIN; END", &["BEGIN ATOMIC CASE END; END;", " BEGIN;", " END"]),
            ("a /* ;", &["a /* ;"]),
        ] {
            assert_eq!(statements(text), wanted, "{text}");
        }
    }

    #[test]
    fn an_unfinished_statement_has_no_end() {
        for text in ["SELECT 1", "SELECT ';", "/* ;", "$a$;$b$;", "E'\\';", "\";"] {
            assert_eq!(Scanner::default().end(text.as_bytes()), None, "{text}");
        }
        assert_eq!(Scanner::default().end(b"a;b;"), Some(2));
    }

    #[test]
    fn a_scanner_goes_on_with_the_next_line() {
        let (mut scanner, mut text) = (Scanner::default(), Vec::new());
        // The bytes E4 and FC are letters in LATIN1, and no UTF-8.
        for line in [&b"f(\xe4'\\', '\xfc;\n"[..], b";' /* ;\n", b"*/; -- )\n"] {
            text.extend(line);
            assert_eq!(scanner.end(&text), None);
        }
        text.extend(b"); next");
        assert_eq!(scanner.end(&text), Some(text.len() - " next".len()));
    }
}
