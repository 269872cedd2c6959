//! Notes what the calls in a stored text have chosen, and writes a text so that they cannot choose anything else.
//!
//! With only `fee(numeric)`, the call `fee(weight)` converts an integer. Written as `fee(weight::numeric)`, it fits that overload
//! exactly, so no other one can fit better. A built-in function or type gets the schema `pg_catalog`, where users create nothing.

use std::collections::BTreeMap;
use std::ops::Range;

use super::{Binder, Result};
use crate::names::{CATALOG, quote};
use crate::syntax::ast::Position;
use crate::syntax::{Lexer, Token};
use crate::system::type_in_sql;
use crate::types::DataType;

/// By the line and the column of the name.
pub(crate) type Choices = BTreeMap<(u64, u64), Choice>;

/// What the name of a function means at one place of a text, or a name of a type that a user can take too.
#[derive(Clone, Debug)]
pub(crate) struct Choice {
    /// Without the schema.
    pub name: String,
    /// The number of the overload. `None` is the built-in function or type.
    pub routine: Option<u32>,
    /// For each argument, the type that it is converted to.
    conversions: Vec<Option<DataType>>,
}

impl Binder<'_> {
    /// It counts unless a routine is chosen at this position.
    pub(super) fn choose_built_in(&self, position: Position, name: &str) {
        if let Some(position) = position.0.filter(|_| self.catalog.takes_mentions()) {
            let choice = Choice { name: name.into(), routine: None, conversions: Vec::new() };
            self.uses.choices.borrow_mut().entry(position).or_insert(choice);
        }
    }

    pub(super) fn choose_routine(&self, position: Position, name: &str, id: u32, conversions: Vec<Option<DataType>>) {
        if let Some(position) = position.0.filter(|_| self.catalog.takes_mentions()) {
            let choice = Choice { name: name.into(), routine: Some(id), conversions };
            self.uses.choices.borrow_mut().insert(position, choice);
        }
    }

    /// Writes the choices of a text into it.
    pub fn with_choices(&self, text: &str, choices: &Choices) -> Result<String> {
        let (tokens, mut edits) = (Lexer::new(text).collect::<Vec<_>>(), Vec::<(Range<usize>, String)>::new());
        for (at, first) in tokens.iter().enumerate() {
            let Some(choice) = first.position().and_then(|position| choices.get(&position)) else { continue };
            let last = if tokens.get(at + 1).is_some_and(|next| next.is(".")) { at + 2 } else { at };
            if choice.routine.is_none() {
                edits.push((first.offset..tokens[last].end(), format!("{CATALOG}.{}", quote::name(&choice.name))));
                continue;
            }
            for (argument, to) in arguments(&tokens[last + 1..]).into_iter().zip(&choice.conversions) {
                let (Some(to), Some(first), Some(last)) = (to, argument.first(), argument.last()) else { continue };
                let (open, close) = if matches!(argument, [_]) { ("", "") } else { ("(", ")") };
                edits.push((first.offset..first.offset, open.into()));
                edits.push((last.end()..last.end(), format!("{close}::{}", self.type_for_cast(*to)?)));
            }
        }
        edits.sort_by_key(|(range, _)| (range.start, range.end));
        let mut text = text.to_string();
        // From the end, so that the earlier offsets stay valid.
        for (range, written) in edits.into_iter().rev() {
            text.replace_range(range, &written);
        }
        Ok(text)
    }

    fn type_for_cast(&self, datatype: DataType) -> Result<String> {
        Ok(match datatype {
            DataType::Array(element) => self.type_for_cast(element.into())? + "[]",
            // `character` would cut it to one character.
            DataType::Char(_) | DataType::Padded => "bpchar".into(),
            other => type_in_sql(Some(other), self.catalog)?,
        })
    }
}

/// The values between the parenthesis that the tokens begin with and its partner, without `name =>` and VARIADIC.
fn arguments<'s, 't>(tokens: &'s [Token<'t>]) -> Vec<&'s [Token<'t>]> {
    let (mut all, mut start, mut depth) = (Vec::new(), 1, 0_usize);
    for (at, token) in tokens.iter().enumerate() {
        match (token.text, depth) {
            ("(" | "[", _) => depth += 1,
            (_, 0) => break,
            ("," | ")", 1) => {
                all.push(&tokens[start..at]);
                (start, depth) = (at + 1, usize::from(token.is(",")));
                if depth == 0 {
                    break;
                }
            }
            (")" | "]", _) => depth -= 1,
            ("=>" | ":=", 1) => start = at + 1,
            ("VARIADIC", 1) if start == at => start = at + 1,
            _ => {}
        }
    }
    all
}
