//! Decides whether a vector matches a query.
//!
//! Outside of phrases, the operators are those of logic. Within a phrase they work on sets of positions.

use std::ops::Not;

use crate::types::special::{Connective, Lexeme, Node, Position, Term, TsQuery, TsVector};

pub fn matches(vector: &TsVector, query: &TsQuery) -> bool {
    let is_stripped = |lexeme: &Lexeme| lexeme.positions.is_empty();
    let has_phrase = query.nodes().iter().any(|node| matches!(node, Node::Binary(Connective::Phrase(_))));
    evaluate(query, |term| {
        if vector.find(term).iter().any(is_stripped) {
            Match { holds: true, is_unknown: true, ..Match::default() }
        } else if has_phrase {
            Match::at(positions(vector, term).map(Position::number))
        } else {
            Match { holds: positions(vector, term).next().is_some(), ..Match::default() }
        }
    })
}

/// Where a term occurs with one of its weights, in no particular order.
pub fn positions(vector: &TsVector, term: &Term) -> impl Iterator<Item = Position> {
    let all = vector.find(term).iter().flat_map(|lexeme| &lexeme.positions).copied();
    all.filter(|at| term.weights == 0 || term.weights >> at.weight() & 1 == 1)
}

/// Calls `term` for each term, from left to right.
pub fn evaluate(query: &TsQuery, term: impl FnMut(&Term) -> Match) -> bool {
    query.fold(term, Match::not, Match::join).is_some_and(|result| result.holds)
}

/// The result for a part of a query.
#[derive(Default)]
pub struct Match {
    /// The result outside of a phrase. The other fields count only within one.
    holds: bool,
    /// The sorted positions at which a match ends.
    ends: Vec<usize>,
    /// Whether matches end at all other positions instead.
    is_inverse: bool,
    /// Whether the positions depend on a stripped lexeme.
    is_unknown: bool,
    /// The distance from the first word of a match to its last.
    width: usize,
}

impl Not for Match {
    type Output = Self;

    fn not(self) -> Self {
        Self { holds: !self.holds, is_inverse: !self.is_inverse, ..self }
    }
}

impl Match {
    pub fn at(ends: impl Iterator<Item = usize>) -> Self {
        let mut ends: Vec<usize> = ends.collect();
        ends.sort_unstable();
        ends.dedup();
        Self { holds: !ends.is_empty(), ends, ..Self::default() }
    }

    fn is_nowhere(&self) -> bool {
        self.ends.is_empty() && !self.is_inverse && !self.is_unknown
    }

    fn ends_at(&self, position: usize) -> bool {
        self.ends.binary_search(&position).is_ok() != self.is_inverse
    }

    fn shift(&mut self, distance: usize) {
        self.ends.iter_mut().for_each(|end| *end += distance);
    }

    /// Moves the ends of both sides to where a match of the whole would end. Returns its width.
    fn align(&mut self, connective: Connective, right: &mut Self) -> usize {
        let [a, b] = [&*self, right].map(|side| if side.is_nowhere() { 0 } else { side.width });
        if let Connective::Phrase(distance) = connective {
            self.shift(usize::from(distance) + b);
            return a + usize::from(distance) + b;
        }
        self.shift(b.saturating_sub(a));
        right.shift(a.saturating_sub(b));
        a.max(b)
    }

    fn join(mut self, connective: Connective, mut right: Self) -> Self {
        let combine = |a, b| if connective == Connective::Or { a || b } else { a && b };
        let mut result = Self::default();
        if combine(!self.is_nowhere(), !right.is_nowhere()) {
            let width = self.align(connective, &mut right);
            let is_inverse = combine(self.is_inverse, right.is_inverse);
            let ends = self.ends.iter().chain(&right.ends).copied();
            let ends = ends.filter(|end| combine(self.ends_at(*end), right.ends_at(*end)) != is_inverse);
            result = Self { is_inverse, is_unknown: self.is_unknown || right.is_unknown, width, ..Self::at(ends) };
        }
        result.holds = match connective {
            Connective::Phrase(_) => !result.is_nowhere() && !result.is_unknown,
            Connective::And | Connective::Or => combine(self.holds, right.holds),
        };
        result
    }
}
