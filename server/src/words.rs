//! Reads the statements that the server runs itself, token by token.
//!
//! Queries, expressions and types within them stay text, which the node parses.

use engine::sql::{Error, SqlState};
use sqlparser::dialect::PostgreSqlDialect;
use sqlparser::parser::Parser;

use crate::script;

/// The unread part of a statement.
pub struct Words<'t>(pub &'t str);

impl<'t> Iterator for Words<'t> {
    type Item = &'t str;

    fn next(&mut self) -> Option<&'t str> {
        let (token, rest) = script::first_token(self.0)?;
        self.0 = rest;
        Some(token)
    }
}

impl<'t> Words<'t> {
    /// The next token. It is empty at the end.
    pub fn peek(&self) -> &'t str {
        script::first_token(self.0).map_or("", |(token, _)| token)
    }

    /// Skips these tokens, which spaces separate, if all of them come next.
    pub fn eat(&mut self, tokens: &str) -> bool {
        let mut ahead = Self(self.0);
        let found =
            tokens.split(' ').all(|wanted| ahead.next().is_some_and(|token| token.eq_ignore_ascii_case(wanted)));
        if found {
            *self = ahead;
        }
        found
    }

    pub fn expect(&mut self, tokens: &str) -> Result<(), Error> {
        if self.eat(tokens) { Ok(()) } else { Err(self.expected(tokens)) }
    }

    pub fn expected(&self, what: &str) -> Error {
        let found = if self.is_at_end() { "the end of the statement" } else { self.peek() };
        Error::new(SqlState::SYNTAX_ERROR, format!("expected {what}, but found {found}"))
    }

    pub fn is_at_end(&self) -> bool {
        script::is_empty(self.0)
    }

    pub fn end(&self) -> Result<(), Error> {
        if self.is_at_end() { Ok(()) } else { Err(self.expected("the end of the statement")) }
    }

    /// Reads a name. Without quotes, it is in lower case.
    pub fn name(&mut self) -> Result<String, Error> {
        let token = self.peek();
        let is_word = token.starts_with(|c: char| c.is_alphabetic() || c == '_') && !token.contains('\'');
        let name = match token.strip_prefix('"').and_then(|name| name.strip_suffix('"')) {
            Some(name) if !name.is_empty() => name.replace("\"\"", "\""),
            None if is_word => token.to_ascii_lowercase(),
            _ => return Err(self.expected("a name")),
        };
        self.next();
        Ok(name)
    }

    /// Reads names that a token separates.
    pub fn names(&mut self, separator: &str) -> Result<Vec<String>, Error> {
        let mut names = vec![self.name()?];
        while self.eat(separator) {
            names.push(self.name()?);
        }
        Ok(names)
    }

    /// Reads a string, or a word that stands for one.
    pub fn string(&mut self) -> Result<String, Error> {
        if let Ok(name) = self.name() {
            return Ok(name);
        }
        let parser = Parser::new(&PostgreSqlDialect {}).try_with_sql(self.peek());
        let value = parser.and_then(|mut parser| parser.parse_value()).ok();
        let text = value.and_then(|value| value.value.into_string()).ok_or_else(|| self.expected("a string"))?;
        self.next();
        Ok(text)
    }

    /// Reads an integer, if one comes next.
    pub fn integer(&mut self) -> Option<i64> {
        let mut ahead = Self(self.0);
        let is_negative = !ahead.eat("+") && ahead.eat("-");
        let number: i64 = ahead.next()?.parse().ok()?;
        *self = ahead;
        Some(if is_negative { -number } else { number })
    }

    /// Reads the text before the first of these tokens that stands in no parentheses or brackets.
    pub fn until(&mut self, ends: &[&str]) -> Result<&'t str, Error> {
        let (start, mut depth) = (self.0, 0usize);
        while depth > 0 || !ends.contains(&self.peek()) {
            match self.next() {
                Some("(" | "[") => depth += 1,
                Some(")" | "]") => depth = depth.saturating_sub(1),
                Some(_) => {}
                None => return Err(self.expected(&ends.join(" or "))),
            }
        }
        Ok(&start[..start.len() - self.0.len()])
    }

    /// Reads the items of a list in parentheses, if one comes next.
    pub fn list(&mut self) -> Result<Vec<&'t str>, Error> {
        let mut items = Vec::new();
        let mut goes_on = self.eat("(");
        while goes_on {
            items.push(self.until(&[",", ")"])?);
            goes_on = self.next() == Some(",");
        }
        Ok(items)
    }
}

/// Writes a name or a string for a statement.
pub fn quoted(text: &str, quote: &str) -> String {
    format!("{quote}{}{quote}", text.replace(quote, &quote.repeat(2)))
}
