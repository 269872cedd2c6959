//! What the texts of TSVECTOR and TSQUERY have in common: words with quotes and backslashes, numbers and weights.

use crate::error::{Error, SqlState};
use crate::types::DataType;

/// The letters of the weights from 0 to 3.
pub const WEIGHTS: [char; 4] = ['D', 'C', 'B', 'A'];

pub struct Lexer<'a> {
    pub rest: &'a str,
    pub datatype: DataType,
}

impl Lexer<'_> {
    pub fn expected(&self, what: &str) -> Error {
        let place = if self.rest.is_empty() { "the end".into() } else { format!("\"{:.40}\"", self.rest) };
        Error::new(SqlState::SYNTAX_ERROR, format!("syntax error in {}: expected {what} at {place}", self.datatype))
    }

    /// Skips spaces, and tells whether anything follows.
    pub fn has_more(&mut self) -> bool {
        self.rest = self.rest.trim_start();
        !self.rest.is_empty()
    }

    fn next_if(&mut self, is_wanted: impl Fn(char) -> bool) -> Option<char> {
        self.rest.chars().next().filter(|c| is_wanted(*c)).inspect(|c| self.rest = &self.rest[c.len_utf8()..])
    }

    pub fn eat(&mut self, wanted: char) -> bool {
        self.next_if(|c| c.eq_ignore_ascii_case(&wanted)).is_some()
    }

    /// A number that is too large becomes the largest one.
    pub fn number(&mut self) -> Option<usize> {
        let digits = std::iter::from_fn(|| self.next_if(|c| c.is_ascii_digit()));
        digits.map(|c| c as usize - '0' as usize).reduce(|n, digit| n.saturating_mul(10).saturating_add(digit))
    }

    pub fn weight(&mut self) -> Option<u8> {
        (0..4).find(|weight| self.eat(WEIGHTS[usize::from(*weight)]))
    }

    /// Without quotes, a word ends before a space or one of `delimiters`.
    pub fn word(&mut self, delimiters: &str) -> Result<String, Error> {
        let (is_quoted, mut word) = (self.eat('\''), String::new());
        loop {
            match self.next_if(|c| is_quoted || !c.is_whitespace() && !delimiters.contains(c)) {
                Some('\\') => word.push(self.next_if(|_| true).ok_or_else(|| self.expected("an escaped character"))?),
                Some('\'') if is_quoted && !self.eat('\'') => break,
                Some(c) => word.push(c),
                None if is_quoted => return Err(self.expected("a closing quote")),
                None => break,
            }
        }
        if word.is_empty() { Err(self.expected("a word")) } else { Ok(word) }
    }
}

pub fn quoted(word: &str) -> String {
    format!("'{}'", word.replace('\\', "\\\\").replace('\'', "''"))
}

pub fn check_limit(whole: &str, count: usize, parts: &str, limit: usize) -> Result<(), Error> {
    if count > limit {
        let message = format!("{whole} has {count} {parts}, at most {limit} are allowed");
        return Err(Error::new(SqlState::PROGRAM_LIMIT_EXCEEDED, message));
    }
    Ok(())
}
