//! TSVECTOR: the sorted lexemes of a document, each with its positions and their weights.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::fmt;

use serde::{Deserialize, Serialize};

use super::Term;
use super::lexer::{Lexer, WEIGHTS, check_limit, quoted};
use crate::error::{Error, SqlState};
use crate::types::{DataType, SmolStr};

const MAX_SIZE: usize = (1 << 20) - 1;

#[derive(Debug, Serialize, Deserialize)]
pub struct TsVector(Vec<Lexeme>);

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Lexeme {
    pub word: SmolStr,
    /// Ascending. A stripped lexeme has none.
    pub positions: Vec<Position>,
}

/// As in PostgreSQL's protocol: two bits for the weight, then 14 for the number of the word.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Position(pub u16);

impl Position {
    /// All later words get this number too.
    pub(crate) const LAST: usize = (1 << 14) - 1;

    pub(crate) fn new(number: usize, weight: u8) -> Self {
        Self(u16::from(weight) << 14 | number.min(Self::LAST) as u16)
    }

    pub fn number(self) -> usize {
        usize::from(self.0) & Self::LAST
    }

    /// From 0 for D to 3 for A.
    pub fn weight(self) -> u8 {
        (self.0 >> 14) as u8
    }
}

impl Lexeme {
    pub(crate) const MAX_LENGTH: usize = 2_046;
    /// Further positions are dropped.
    pub(crate) const MAX_POSITIONS: usize = 256;

    pub(super) fn check(word: &str) -> Result<(), Error> {
        if word.is_empty() {
            return Err(Error::new(SqlState::INVALID_PARAMETER_VALUE, "a lexeme must not be empty"));
        }
        check_limit("a lexeme", word.len(), "bytes", Self::MAX_LENGTH)
    }
}

impl TsVector {
    /// Sorts the lexemes, and merges equal ones. A position that occurs twice keeps the higher weight.
    pub fn new(lexemes: impl IntoIterator<Item = Lexeme>) -> Result<Self, Error> {
        let mut merged = BTreeMap::<_, Vec<_>>::new();
        for Lexeme { word, positions } in lexemes {
            Lexeme::check(&word)?;
            merged.entry(word).or_default().extend(positions);
        }
        for positions in merged.values_mut() {
            positions.sort_by_key(|at| (at.number(), Reverse(at.weight())));
            positions.dedup_by_key(|at| at.number());
            positions.truncate(Lexeme::MAX_POSITIONS);
        }
        let vector = Self(merged.into_iter().map(|(word, positions)| Lexeme { word, positions }).collect());
        check_limit("a TSVECTOR", vector.size(), "bytes", MAX_SIZE).map(|()| vector)
    }

    pub(crate) fn parse(text: &str) -> Result<Self, Error> {
        let (mut lexer, mut lexemes) = (Lexer { rest: text, datatype: DataType::TsVector }, Vec::new());
        while lexer.has_more() {
            let (word, mut positions) = (lexer.word(":")?.into(), Vec::new());
            while lexer.eat(if positions.is_empty() { ':' } else { ',' }) {
                let number = lexer.number().filter(|n| *n > 0).ok_or_else(|| lexer.expected("a position above 0"))?;
                positions.push(Position::new(number, lexer.weight().unwrap_or(0)));
            }
            if !positions.is_empty() && lexer.rest.starts_with(|c: char| !c.is_whitespace()) {
                return Err(lexer.expected("a space"));
            }
            lexemes.push(Lexeme { word, positions });
        }
        Self::new(lexemes)
    }

    pub fn lexemes(&self) -> &[Lexeme] {
        &self.0
    }

    /// The lexemes with the word or prefix of a term, whatever their weights are.
    pub(crate) fn find(&self, Term { word, is_prefix, .. }: &Term) -> &[Lexeme] {
        let rest = &self.0[self.0.partition_point(|own| own.word < *word)..];
        &rest[..rest.partition_point(|own| if *is_prefix { own.word.starts_with(&**word) } else { own.word == *word })]
    }

    /// The bytes of the words and positions.
    pub(super) fn size(&self) -> usize {
        self.0.iter().map(|lexeme| lexeme.word.len() + size_of_val(&*lexeme.positions)).sum()
    }
}

impl fmt::Display for TsVector {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (index, Lexeme { word, positions }) in self.0.iter().enumerate() {
            write!(f, "{}{}", if index == 0 { "" } else { " " }, quoted(word))?;
            for (index, at) in positions.iter().enumerate() {
                write!(f, "{}{}", if index == 0 { ':' } else { ',' }, at.number())?;
                if at.weight() > 0 {
                    write!(f, "{}", WEIGHTS[usize::from(at.weight())])?;
                }
            }
        }
        Ok(())
    }
}
