//! Splits the body of a routine into tokens.
//!
//! It only finds where the SQL within the body begins and ends. That text goes to the SQL parser, so operators,
//! numbers and escapes are not decoded here.

use crate::error::{Error, SqlState};

type Result<T> = std::result::Result<T, Error>;

/// The tokens of a body, and a position among them.
pub(super) struct Tokens<'t> {
    body: &'t str,
    /// Each with its offset in the body.
    all: Vec<(usize, &'t str)>,
    pub at: usize,
}

impl<'t> Tokens<'t> {
    pub fn new(body: &'t str) -> Result<Self> {
        let (mut all, mut rest) = (Vec::new(), body.trim_ascii_start());
        while !rest.is_empty() {
            let unclosed = || Error::new(SqlState::SYNTAX_ERROR, "a quote or a comment in the body is not closed");
            let (token, after) = rest.split_at(length(rest).ok_or_else(unclosed)?);
            if !token.starts_with("--") && !token.starts_with("/*") {
                all.push((body.len() - rest.len(), token));
            }
            rest = after.trim_ascii_start();
        }
        Ok(Self { body, all, at: 0 })
    }

    /// The token at a position; empty behind the last one.
    pub fn get(&self, at: usize) -> &'t str {
        self.all.get(at).map_or("", |(_, token)| token)
    }

    pub fn peek(&self) -> &'t str {
        self.get(self.at)
    }

    /// Whether these tokens come next. Spaces separate them.
    pub fn is(&self, words: &str) -> bool {
        words.split(' ').zip(self.at..).all(|(word, at)| word.eq_ignore_ascii_case(self.get(at)))
    }

    pub fn is_any(&self, choices: &[&str]) -> bool {
        choices.iter().any(|words| self.is(words))
    }

    pub fn take(&mut self, words: &str) -> bool {
        let is_next = self.is(words);
        self.at += if is_next { words.split(' ').count() } else { 0 };
        is_next
    }

    pub fn expect(&mut self, words: &str) -> Result<()> {
        if self.take(words) { Ok(()) } else { Err(self.expected(words)) }
    }

    pub fn expected(&self, what: &str) -> Error {
        let (offset, found) = self.all.get(self.at).copied().unwrap_or((self.body.len(), "the end"));
        let line = self.body[..offset].matches('\n').count() + 1;
        Error::new(SqlState::SYNTAX_ERROR, format!("expected {what} in line {line} of the body, found {found}"))
    }

    pub fn is_text(&self) -> bool {
        self.peek().ends_with('\'') || self.peek().starts_with('$') && self.peek().ends_with('$')
    }

    /// A name, or `$n`.
    pub fn name(&mut self) -> Result<String> {
        let name = match self.peek() {
            quoted if quoted.starts_with('"') => quoted[1..quoted.len() - 1].replace("\"\"", "\""),
            word if word.starts_with(|c: char| c == '$' || is_letter(c) && !c.is_ascii_digit()) && !self.is_text() => {
                word.to_ascii_lowercase()
            }
            _ => return Err(self.expected("a name")),
        };
        self.at += 1;
        Ok(name)
    }

    /// Takes the text up to a semicolon, or up to one of `ends` outside of brackets and CASE.
    pub fn until(&mut self, ends: &[&str]) -> &'t str {
        let (start, mut depth) = (self.at, 0usize);
        while !self.is_any(&["", ";"]) {
            // A field may have the name of a keyword.
            let is_field = self.at > start && self.get(self.at - 1) == "." && self.peek().starts_with(is_letter);
            match () {
                () if is_field => {}
                () if depth == 0 && self.is_any(ends) => break,
                () if self.is_any(&["(", "[", "CASE"]) => depth += 1,
                () if self.is_any(&[")", "]", "END"]) => depth = depth.saturating_sub(1),
                () => {}
            }
            self.at += 1;
        }
        self.since(start)
    }

    /// The text of the tokens that were taken since a position.
    pub fn since(&self, start: usize) -> &'t str {
        let taken = &self.all[start..self.at];
        taken.last().map_or("", |(offset, last)| &self.body[taken[0].0..offset + last.len()])
    }
}

fn is_letter(c: char) -> bool {
    c.is_ascii_alphanumeric() || c == '_' || !c.is_ascii()
}

/// The length of the first token or comment; `None` if it is not closed.
fn length(text: &str) -> Option<usize> {
    let end = |from: usize, is_part: fn(char) -> bool| text.len() - text[from..].trim_start_matches(is_part).len();
    Some(match text.as_bytes() {
        [b'-', b'-', ..] => end(2, |c| c != '\n' && c != '\r'),
        [b'/', b'*', ..] => comment(text.as_bytes())?,
        [b'\'' | b'"', ..] => quoted(text.as_bytes(), false)?,
        [b'e' | b'E', b'\'', ..] => 1 + quoted(&text.as_bytes()[1..], true)?,
        [b'$', ..] => match text.split_at(end(1, is_letter)) {
            (tag, rest) if rest.starts_with('$') => rest[1..].find(&text[..=tag.len()])? + 2 * (tag.len() + 1),
            (parameter, _) => parameter.len(),
        },
        [b':', b'=' | b':', ..] | [b'.', b'.', ..] | [b'<', b'<', ..] | [b'>', b'>', ..] => 2,
        _ => end(0, |c| is_letter(c) || c == '$').max(1),
    })
}

fn quoted(text: &[u8], has_escapes: bool) -> Option<usize> {
    let mut at = 1;
    loop {
        at += match *text.get(at)? {
            b'\\' if has_escapes => 2,
            byte if byte != text[0] => 1,
            _ if text.get(at + 1) == Some(&text[0]) => 2,
            _ => return Some(at + 1),
        };
    }
}

fn comment(text: &[u8]) -> Option<usize> {
    let (mut at, mut depth) = (2, 1usize);
    while depth > 0 {
        (at, depth) = match text.get(at..at + 2)? {
            b"/*" => (at + 2, depth + 1),
            b"*/" => (at + 2, depth - 1),
            _ => (at + 1, depth),
        };
    }
    Some(at)
}
