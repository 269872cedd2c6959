//! Writes the text in which the schema stores a view, a default or a condition.
//!
//! That text is the user's tokens in a regular spelling, because the catalog shows it and tools match it with patterns:
//! `check(price>0/* cents */and not sold)` is stored as `price > 0 AND NOT sold`. Words become upper case, and a space
//! stands between tokens. While the grammar parses such a text, it notes the exceptions: which words are names, which
//! parenthesis belongs to a call, and which tokens have another spelling. It notes nothing at other times.

use super::{Parser, Result, Token, TokenKind};

/// An exception for one token.
#[derive(Debug)]
pub(super) enum Note {
    /// It keeps its case.
    Name,
    /// No space stands before it.
    Glued,
    Replaced(String),
    Before(&'static str),
    After(&'static str),
}

impl Parser<'_> {
    /// Parses a part, and also returns the text for the schema.
    pub(super) fn spelled<T>(&mut self, part: impl FnOnce(&mut Self) -> Result<T>) -> Result<(T, String)> {
        let (start, outer) = (self.mark(), self.notes.replace(Vec::new()));
        let part = part(self);
        let mut notes = std::mem::replace(&mut self.notes, outer).unwrap_or_default();
        notes.sort_by_key(|(at, _)| *at);
        Ok((part?, write(&self.tokens[..self.mark()], start, &notes)))
    }

    pub(super) fn note(&mut self, at: usize, note: Note) {
        if let Some(notes) = &mut self.notes {
            notes.push((at, note));
        }
    }

    /// Leaves out the space before the next token.
    pub(super) fn glue(&mut self) {
        self.note(self.mark(), Note::Glued);
    }

    /// Spells the tokens that were taken since `start` in another way.
    pub(super) fn respell(&mut self, start: usize, spelling: impl FnOnce() -> String) {
        let end = self.mark();
        if let Some(notes) = &mut self.notes {
            notes.push((start, Note::Replaced(spelling())));
            notes.extend((start + 1..end).map(|at| (at, Note::Replaced(String::new()))));
        }
    }

    /// Like [`Parser::eat`], for a phrase that is stored in another spelling.
    pub(super) fn eat_as(&mut self, phrase: &str, spelling: &str) -> bool {
        let (start, is_next) = (self.mark(), self.eat(phrase));
        if is_next {
            self.respell(start, || spelling.into());
        }
        is_next
    }

    pub(super) fn spell_before(&mut self, at: usize, text: &'static str) {
        self.note(at, Note::Before(text));
    }

    /// Puts parentheses around the tokens that were taken since `start`.
    pub(super) fn spell_in_parentheses(&mut self, start: usize) {
        self.note(start, Note::Before("("));
        self.note(self.mark() - 1, Note::After(")"));
    }

    /// Leaves out each pair of parentheses that is around all tokens that were taken since `start`.
    pub(super) fn spell_without_parentheses(&mut self, start: usize) {
        let (end, tokens) = (self.mark(), &self.tokens[start..self.mark()]);
        let opening = tokens.iter().take_while(|token| token.is("(")).count();
        let closing = tokens.iter().rev().take_while(|token| token.is(")")).count();
        // The pairs that are still open at each token between those.
        let (mut depth, mut pairs) = (opening, opening.min(closing));
        for token in &tokens[opening..tokens.len() - closing] {
            depth = depth + usize::from(token.is("(")) - usize::from(token.is(")"));
            pairs = pairs.min(depth);
        }
        for at in (start..start + pairs).chain(end - pairs..end) {
            self.note(at, Note::Replaced(String::new()));
        }
    }
}

/// Writes the tokens from `start` on. The notes are sorted by their tokens.
fn write(tokens: &[Token<'_>], start: usize, mut notes: &[(usize, Note)]) -> String {
    let (mut text, mut wants_space) = (String::new(), false);
    for (at, token) in tokens.iter().enumerate().skip(start) {
        let own;
        (own, notes) = notes.split_at(notes.iter().take_while(|(noted, _)| *noted == at).count());
        let (mut spelling, mut is_keyword) = (token.text, token.kind == TokenKind::Word);
        let mut is_glued = matches!(token.text, ")" | "]" | "[" | "," | "." | "::" | ":");
        let (mut before, mut after) = (String::new(), String::new());
        for (_, note) in own {
            match note {
                Note::Name => is_keyword = false,
                Note::Glued => is_glued = true,
                Note::Replaced(other) => (spelling, is_keyword) = (other, false),
                Note::Before(more) => before.insert_str(0, more),
                Note::After(more) => after += more,
            }
        }
        if spelling.is_empty() {
            continue;
        }
        // Two operators could become another one, or the start of a comment.
        let is_operator = |c: char| "+-~@!".contains(c);
        let would_merge = text.ends_with(is_operator) && before.is_empty() && spelling.starts_with(is_operator);
        if wants_space && !is_glued || would_merge {
            text.push(' ');
        }
        text += &before;
        let from = text.len();
        text += spelling;
        if is_keyword {
            text[from..].make_ascii_uppercase();
        }
        text += &after;
        wants_space = !matches!(spelling, "(" | "[" | "." | "::" | ":");
    }
    text
}
