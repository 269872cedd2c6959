//! The cursor over the tokens of a text, with the small steps of which the grammar is made.
//!
//! The grammar names tokens by a *phrase*: words and symbols with a space between them, such as `"IF NOT EXISTS"` or
//! `"FILTER ( WHERE"`. [`Parser::at`] tells whether a phrase comes next, [`Parser::eat`] also takes it, and
//! [`Parser::expect`] fails without it.
//!
//! Every later stage walks the syntax tree by recursion, so the parser bounds its depth in two ways. [`Parser::nested`]
//! counts the parser's own recursion. That misses `1 + 1 + 1 …`, which a loop parses into a tree with a level for each
//! operator. So [`Parser::deepen`] counts the levels of the tree as it grows.

use super::edition::Edition;
use super::interrupt::count_step;
use super::keyword::Keyword;
use super::lexer::{Lexer, Token, TokenKind};
use super::stored::Note;
use super::{AsOf, Limits, MAX_DEPTH, Result, syntax};
use crate::error::{Error, SqlState};

/// The most expressions, queries and joins that can be open at once.
const MAX_RECURSION: usize = 64;

/// The maximum length of a name, in bytes.
pub(crate) const MAX_NAME: usize = 128;

/// The tokens of a text, and a place among them.
#[derive(Debug)]
#[expect(clippy::struct_excessive_bools, reason = "they are independent")]
pub struct Parser<'t> {
    text: &'t str,
    /// The last one is [`TokenKind::End`].
    pub(super) tokens: Vec<Token<'t>>,
    next: usize,
    recursion: usize,
    /// The height of the highest tree that was parsed since the innermost [`Parser::subtree`] began.
    height: usize,
    max_height: usize,
    pub(super) origin: Origin,
    /// That of the grammar. Texts of the schema are spelled for the first one.
    pub(super) edition: Edition,
    /// Whether NOT NULL and COLLATE are options of a column here, and no operators.
    pub(super) is_in_column_default: bool,
    /// Whether CREATE and GRANT begin the next object of CREATE SCHEMA here, and are no aliases.
    pub(super) is_in_schema: bool,
    /// The exceptions from the regular spelling, each with its token, while a text for the schema is parsed.
    pub(super) notes: Option<Vec<(usize, Note)>>,
    /// The operations so far, if somebody wants to know them.
    pub(super) operations: Option<Vec<super::operations::Operation>>,
    /// How many parameters were written as `?`.
    pub(super) question_marks: usize,
    pub(super) has_numbered_parameter: bool,
    /// Whether the statement has FOR UPDATE or a similar clause.
    pub(super) locks_rows: bool,
    pub(super) as_of: Option<AsOf>,
    /// The size of the statement's grouping sets so far.
    pub(super) grouping_members: usize,
}

/// Where a text comes from. Stored texts keep the meaning that they had when they were stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Origin {
    Client,
    /// A view, a default or a condition.
    Schema,
    /// The body of a routine.
    Routine,
}

impl<'t> Parser<'t> {
    /// Fails if the text is too long, or if a quote or a comment has no end.
    pub fn new(text: &'t str, limits: Limits) -> Result<Self> {
        if text.len() > limits.length {
            let message = format!("the statement has {} bytes, at most {} are allowed", text.len(), limits.length);
            let error = Error::new(SqlState::PROGRAM_LIMIT_EXCEEDED, message);
            return Err(error.with_hint("raise max_statement_length, or use parameters or several statements"));
        }
        // Few statements have more than a token for every four bytes.
        let mut tokens = Vec::with_capacity(text.len().min(4096) / 4 + 2);
        for token in Lexer::new(text) {
            count_step()?;
            tokens.push(token);
        }
        if let Some(last) = tokens.last().filter(|last| last.kind == TokenKind::Unterminated) {
            return Err(super::message::unterminated(last));
        }
        tokens.push(tokens.last().map_or(Token::EMPTY, Token::behind));
        Ok(Self {
            text,
            tokens,
            next: 0,
            recursion: 0,
            height: 0,
            max_height: limits.depth.min(MAX_DEPTH),
            origin: Origin::Client,
            edition: Edition::default(),
            is_in_column_default: false,
            is_in_schema: false,
            notes: None,
            operations: None,
            question_marks: 0,
            has_numbered_parameter: false,
            locks_rows: false,
            as_of: None,
            grouping_members: 0,
        })
    }

    pub(super) fn in_edition(&mut self, edition: Edition) -> &mut Self {
        self.edition = edition;
        self
    }

    /// The next token.
    pub fn peek(&self) -> &Token<'t> {
        &self.tokens[self.next]
    }

    /// The token that `count` others precede.
    pub fn peek_nth(&self, count: usize) -> &Token<'t> {
        &self.tokens[(self.next + count).min(self.tokens.len() - 1)]
    }

    /// The token that was taken last.
    pub(super) fn previous(&self) -> &Token<'t> {
        &self.tokens[self.next.saturating_sub(1)]
    }

    /// Whether a line ends between a token and the next one.
    pub(super) fn is_on_later_line(&self, token: &Token<'_>) -> bool {
        self.text[token.end()..self.peek().offset].contains(['\n', '\r'])
    }

    pub(super) fn keyword(&self) -> Option<Keyword> {
        self.peek().keyword
    }

    /// Takes the next token. The end of the text is never used up.
    pub fn advance(&mut self) -> Token<'t> {
        let token = *self.peek();
        self.next += usize::from(token.kind != TokenKind::End);
        token
    }

    /// How many tokens were taken.
    pub fn mark(&self) -> usize {
        self.next
    }

    /// Takes back the tokens since a [`Parser::mark`].
    pub fn rewind(&mut self, mark: usize) {
        assert!(mark <= self.next);
        self.next = mark;
    }

    /// The text of the tokens that were taken since a [`Parser::mark`], with the comments between them.
    pub fn text_since(&self, mark: usize) -> &'t str {
        match &self.tokens[mark..self.next] {
            [] => "",
            taken @ [.., last] => &self.text[taken[0].offset..last.end()],
        }
    }

    /// Whether a semicolon or the end of the text comes next.
    pub fn at_end(&self) -> bool {
        self.peek().is_end()
    }

    /// The number of tokens in a phrase, if it stands behind the next `skipped` tokens.
    #[inline]
    fn matches(&self, skipped: usize, phrase: &str) -> Option<usize> {
        let mut rest = phrase.as_bytes();
        for (count, token) in self.tokens.get(self.next + skipped..)?.iter().enumerate() {
            let (word, after) = rest.split_at_checked(token.text.len())?;
            match after {
                [] if word.eq_ignore_ascii_case(token.text.as_bytes()) => return Some(count + 1),
                [b' ', after @ ..] if word.eq_ignore_ascii_case(token.text.as_bytes()) => rest = after,
                _ => return None,
            }
        }
        None
    }

    /// Whether a phrase comes next.
    #[inline]
    pub fn at(&self, phrase: &str) -> bool {
        self.matches(0, phrase).is_some()
    }

    /// Whether a phrase comes behind the next `skipped` tokens.
    pub fn at_nth(&self, skipped: usize, phrase: &str) -> bool {
        self.matches(skipped, phrase).is_some()
    }

    pub fn at_any(&self, phrases: &[&str]) -> bool {
        phrases.iter().any(|phrase| self.at(phrase))
    }

    /// Takes a phrase, if all of it comes next.
    #[inline]
    pub fn eat(&mut self, phrase: &str) -> bool {
        let Some(count) = self.matches(0, phrase) else { return false };
        self.next += count;
        true
    }

    /// Takes the first of these phrases that comes next, and returns it.
    pub fn eat_any<'p>(&mut self, phrases: &[&'p str]) -> Option<&'p str> {
        phrases.iter().copied().find(|phrase| self.eat(phrase))
    }

    /// Takes the first of these phrases that comes next, and returns what it means.
    pub fn choose<T: Copy>(&mut self, choices: &[(&str, T)]) -> Option<T> {
        choices.iter().find(|(phrase, _)| self.eat(phrase)).map(|(_, meaning)| *meaning)
    }

    /// Takes a phrase, or fails at its first token that is missing.
    pub fn expect(&mut self, phrase: &str) -> Result<()> {
        if self.eat(phrase) {
            return Ok(());
        }
        let missing = phrase.split(' ').find(|word| !self.eat(word)).unwrap_or(phrase);
        let is_word = missing.starts_with(|c: char| c.is_ascii_alphabetic());
        Err(self.expected(&if is_word { missing.into() } else { format!("\"{missing}\"") }))
    }

    /// Fails unless the text has been read to its end.
    pub fn finish(&self) -> Result<()> {
        if self.peek().kind == TokenKind::End { Ok(()) } else { Err(self.unexpected()) }
    }

    /// Fails if one of these phrases comes next. Each names a construct that is not supported.
    pub fn refuse(&self, phrases: &[&str]) -> Result<()> {
        phrases.iter().find(|phrase| self.at(phrase)).map_or(Ok(()), |phrase| Err(self.unsupported(phrase)))
    }

    /// Parses an item if a phrase comes first.
    pub fn after<T>(&mut self, phrase: &str, item: impl FnOnce(&mut Self) -> Result<T>) -> Result<Option<T>> {
        if self.eat(phrase) { item(self).map(Some) } else { Ok(None) }
    }

    /// One or more items with commas between them.
    pub fn list<T>(&mut self, mut item: impl FnMut(&mut Self) -> Result<T>) -> Result<Vec<T>> {
        let mut items = vec![item(self)?];
        while self.eat(",") {
            items.push(item(self)?);
        }
        Ok(items)
    }

    /// An item in parentheses.
    pub fn parenthesized<T>(&mut self, item: impl FnOnce(&mut Self) -> Result<T>) -> Result<T> {
        self.expect("(")?;
        let item = item(self)?;
        self.expect(")")?;
        Ok(item)
    }

    /// One or more items in parentheses, with commas between them.
    pub fn parenthesized_list<T>(&mut self, item: impl FnMut(&mut Self) -> Result<T>) -> Result<Vec<T>> {
        self.expect("(")?;
        let items = self.list(item)?;
        if self.eat(")") { Ok(items) } else { Err(self.expected("\",\" or \")\"")) }
    }

    /// A list in parentheses, if one comes next. It may be empty.
    pub fn enclosed<T>(&mut self, item: impl FnMut(&mut Self) -> Result<T>) -> Result<Option<Vec<T>>> {
        if self.eat("( )") {
            return Ok(Some(Vec::new()));
        }
        if self.at("(") { self.parenthesized_list(item).map(Some) } else { Ok(None) }
    }

    /// A name without a schema.
    pub fn identifier(&mut self) -> Result<String> {
        let token = *self.peek();
        let Some(name) = token.name() else {
            let error = self.expected("a name");
            let is_string = token.kind == TokenKind::String;
            return Err(if is_string {
                error.with_hint("write names without quotes or in double quotes")
            } else {
                error
            });
        };
        if self.origin == Origin::Client && token.is("U") && self.text[token.end()..].starts_with("&\"") {
            return Err(self.unsupported("a name with Unicode escapes"));
        }
        if name.is_empty() {
            return Err(syntax("a name is empty").at(token.position()));
        }
        if name.len() > MAX_NAME {
            let message = format!("a name has {} bytes, at most {MAX_NAME} are allowed", name.len());
            return Err(Error::new(SqlState::NAME_TOO_LONG, message).at(token.position()));
        }
        self.note(self.next, Note::Name);
        self.advance();
        Ok(name)
    }

    /// The text of a string.
    pub fn string(&mut self) -> Result<String> {
        if self.peek().kind == TokenKind::String {
            self.advance().string()
        } else {
            Err(self.expected("a text in quotes"))
        }
    }

    /// An integer, perhaps with a minus sign.
    pub fn integer(&mut self) -> Result<i64> {
        let sign = if self.eat("-") { "-" } else { "" };
        let integer =
            format!("{sign}{}", self.peek().text).parse().map_err(|_| self.expected("an integer of 64 bits"))?;
        self.advance();
        Ok(integer)
    }

    /// Parses a part that can contain itself. Every cycle in the grammar must pass through here.
    pub fn nested<T>(&mut self, part: impl FnOnce(&mut Self) -> Result<T>) -> Result<T> {
        self.descend()?;
        let part = self.subtree(part);
        self.recursion -= 1;
        part
    }

    fn descend(&mut self) -> Result<()> {
        count_step()?;
        if self.recursion == MAX_RECURSION {
            let error = Error::new(SqlState::STATEMENT_TOO_COMPLEX, "the statement is nested too deeply");
            return Err(error.at(self.peek().position()).with_hint("move inner parts to WITH, or split the statement"));
        }
        self.recursion += 1;
        Ok(())
    }

    /// Parses a part whose levels do not add to those of the parts before it.
    pub(super) fn subtree<T>(&mut self, part: impl FnOnce(&mut Self) -> Result<T>) -> Result<T> {
        let siblings = std::mem::take(&mut self.height);
        let part = part(self);
        self.height = self.height.max(siblings);
        part
    }

    /// Counts new levels above all that the innermost [`Parser::subtree`] has parsed so far.
    pub(super) fn deepen(&mut self, levels: usize) -> Result<()> {
        self.height += levels;
        let most = self.max_height;
        if self.height <= most {
            return Ok(());
        }
        let message = format!("the statement is nested or chained too deeply: at most {most} operators are allowed");
        let error = Error::new(SqlState::STATEMENT_TOO_COMPLEX, message).at(self.peek().position());
        Err(if most < MAX_DEPTH {
            error.with_hint(format!("raise max_expression_depth, to at most {MAX_DEPTH}"))
        } else {
            error.with_hint("use IN instead of a chain of OR, or split the statement")
        })
    }
}
