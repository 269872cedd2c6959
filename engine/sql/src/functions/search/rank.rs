//! Measures how well a vector matches a query: `ts_rank` and `ts_rank_cd`.
//!
//! The constants, and the mix of single and double precision, give PostgreSQL's results to the last digit.

use super::Result;
use super::matching::{Match, evaluate, positions};
use crate::error::{Error, SqlState};
use crate::types::Value;
use crate::types::special::{Connective, Lexeme, Node, Position, Term, TsQuery, TsVector};

/// The factors for the weights D, C, B and A.
#[derive(Clone, Copy)]
pub struct Weights([f32; 4]);

/// A stripped lexeme counts once, at the end.
const NO_POSITION: &[Position] = &[Position(Position::LAST as u16)];
/// The sum of 1/n² over all n.
const SERIES_LIMIT: f64 = 1.644_934_066_85;

/// The bits of the normalization. Each names what the rank is divided by.
const LOG_LENGTH: i64 = 1;
const LENGTH: i64 = 2;
const COVER_DISTANCE: i64 = 4;
const LEXEMES: i64 = 8;
const LOG_LEXEMES: i64 = 16;
const ITSELF: i64 = 32;

/// The steps taken for one rank. They grow with the square of the matches, and a call cannot be canceled.
#[derive(Default)]
struct Steps(usize);

impl Steps {
    fn add(&mut self, count: usize) -> Result<()> {
        self.0 += count;
        if self.0 > 50_000_000 {
            let error = Error::new(SqlState::PROGRAM_LIMIT_EXCEEDED, "the document has too many matches to rank it");
            return Err(error.with_hint("search for fewer words, or for longer prefixes"));
        }
        Ok(())
    }
}

impl Weights {
    pub const DEFAULT: Self = Self([0.1, 0.2, 0.4, 1.0]);

    /// A negative factor stands for the default.
    pub fn new(values: &[Value]) -> Result<Self> {
        let error = |state| Err(Error::new(state, "the weights must be four numbers of at most 1, for D, C, B and A"));
        let mut weights = Self::DEFAULT;
        for (index, weight) in weights.0.iter_mut().enumerate() {
            match values.get(index) {
                Some(Value::Float(x @ 0.0..=1.0)) => *weight = *x as f32,
                Some(Value::Float(..0.0)) => {}
                Some(Value::Null) => return error(SqlState::NULL_NOT_ALLOWED),
                _ => return error(SqlState::INVALID_PARAMETER_VALUE),
            }
        }
        Ok(weights)
    }

    fn of(self, at: Position) -> f32 {
        self.0[usize::from(at.weight())]
    }

    /// `ts_rank`: by proximity if the query asks for several words together, and otherwise by frequency.
    pub fn rank(self, vector: &TsVector, query: &TsQuery, normalization: i64) -> Result<Value> {
        let mut terms: Vec<&Term> = query.terms().collect();
        terms.reverse();
        terms.sort_by_key(|term| &term.word);
        terms.dedup_by_key(|term| &term.word);
        let found: Vec<&[Lexeme]> = terms.iter().map(|term| vector.find(term)).collect();
        let rank = match query.nodes().last() {
            _ if found.is_empty() || vector.lexemes().is_empty() => return Ok(Value::Real(0.0)),
            Some(Node::Binary(by)) if *by != Connective::Or && found.len() > 1 => self.proximity(&found)?,
            _ => {
                let each = found.iter().copied().flatten().map(|lexeme| self.frequency(lexeme));
                each.fold(0.0, |sum, rank| (f64::from(sum) + rank) as f32) / found.len() as f32
            }
        };
        let rank = divisors(vector, normalization, libm::log2).fold(rank, |rank, by| (f64::from(rank) / by) as f32);
        Ok(Value::real(if normalization & ITSELF == 0 { rank } else { rank / (rank + 1.0) }))
    }

    /// The nth occurrence counts 1/n², but the heaviest one counts in full.
    fn frequency(self, lexeme: &Lexeme) -> f64 {
        let (mut sum, mut heaviest, mut its_share) = (0.0, -1.0, 0.0);
        for (at, n) in occurrences(lexeme).iter().zip(1_u32..) {
            let share = self.of(*at) / (n * n) as f32;
            sum += share;
            if self.of(*at) > heaviest {
                (heaviest, its_share) = (self.of(*at), share);
            }
        }
        f64::from(heaviest + sum - its_share) / SERIES_LIMIT
    }

    /// Each pair of occurrences of two terms has a score. The scores add up like independent probabilities.
    fn proximity(self, found: &[&[Lexeme]]) -> Result<f32> {
        let either = |a: f32, b: f32| (1.0 - (1.0 - f64::from(a)) * (1.0 - f64::from(b))) as f32;
        let (mut rank, mut steps, mut earlier) = (None, Steps::default(), Vec::new());
        for lexemes in found {
            for (a, b) in lexemes.iter().flat_map(|a| earlier.iter().map(move |b| (a, *b))) {
                steps.add(occurrences(a).len() * occurrences(b).len())?;
                rank = rank.into_iter().chain(self.scores(a, b)).reduce(either);
            }
            earlier.extend(lexemes.last());
        }
        Ok(rank.unwrap_or(1e-20))
    }

    fn scores(self, a: &Lexeme, b: &Lexeme) -> impl Iterator<Item = f32> {
        let pairs = occurrences(a).iter().flat_map(|x| occurrences(b).iter().map(|y| (*x, *y)));
        pairs.filter_map(move |(x, y)| {
            let closeness = match x.number().abs_diff(y.number()) {
                0 if !a.positions.is_empty() && !b.positions.is_empty() => return None,
                distance @ 1..=100 => 1.0 / (1.005 + 0.05 * libm::exp(distance as f64 / 1.5 - 2.0)),
                _ => 1e-30,
            };
            Some(libm::sqrtf(self.of(x) * self.of(y) * closeness as f32))
        })
    }

    /// `ts_rank_cd`: each cover adds the harmonic mean of its weights, and less if it has other words in it.
    pub fn cover_density(self, vector: &TsVector, query: &TsQuery, normalization: i64) -> Result<Value> {
        let mut covers = Covers::new(vector, query)?;
        let (mut rank, mut centers) = (0.0, Vec::new());
        while let Some(cover) = covers.next()? {
            let (first, last) = (cover[0].number(), cover[cover.len() - 1].number());
            let mean = cover.len() as f64 / cover.iter().map(|at| 1.0 / f64::from(self.of(*at))).sum::<f64>();
            rank += mean / (last - first + 2 - cover.len()) as f64;
            centers.push((first + last) as f64 / 2.0);
        }
        if centers.is_empty() {
            return Ok(Value::Real(0.0));
        }
        let closeness: f64 = centers.array_windows().filter(|[a, b]| a < b).map(|[a, b]| 1.0 / (b - a)).sum();
        if normalization & COVER_DISTANCE != 0 && closeness > 0.0 {
            rank /= centers.len() as f64 / closeness;
        }
        let rank = divisors(vector, normalization, libm::log).fold(rank, |rank, by| rank / by);
        Ok(Value::real(if normalization & ITSELF == 0 { rank } else { rank / (rank + 1.0) } as f32))
    }
}

fn occurrences(lexeme: &Lexeme) -> &[Position] {
    if lexeme.positions.is_empty() { NO_POSITION } else { &lexeme.positions }
}

fn divisors(vector: &TsVector, normalization: i64, log: fn(f64) -> f64) -> impl Iterator<Item = f64> {
    let length = vector.lexemes().iter().map(|lexeme| occurrences(lexeme).len()).sum::<usize>() as f64;
    let count = vector.lexemes().len() as f64;
    [(LOG_LENGTH, log(length + 1.0)), (LENGTH, length), (LEXEMES, count), (LOG_LEXEMES, libm::log2(count + 1.0))]
        .into_iter()
        .filter_map(move |(bit, divisor)| (normalization & bit != 0).then_some(divisor))
}

/// Finds the shortest passages that match a query.
struct Covers<'a> {
    query: &'a TsQuery,
    /// The sorted positions of each term, and of all terms.
    terms: Vec<Vec<Position>>,
    all: Vec<Position>,
    /// The index in `all` from which the search goes on.
    start: usize,
    steps: Steps,
}

impl<'a> Covers<'a> {
    fn new(vector: &TsVector, query: &'a TsQuery) -> Result<Self> {
        let mut steps = Steps::default();
        let mut sorted = |mut positions: Vec<Position>| {
            positions.sort_by_key(|at| at.number());
            steps.add(positions.len())?;
            positions.dedup_by_key(|at| at.number());
            Ok(positions)
        };
        let terms: Vec<_> =
            query.terms().map(|term| sorted(positions(vector, term).collect())).collect::<Result<_>>()?;
        Ok(Self { query, all: sorted(terms.concat())?, terms, start: 0, steps })
    }

    /// Extends a passage until it matches, and then finds its latest start.
    fn next(&mut self) -> Result<Option<&[Position]>> {
        for last in self.start..self.all.len() {
            if self.matches(self.start, last)? {
                let mut first = last;
                while !self.matches(first, last)? {
                    first -= 1;
                }
                self.start = first + 1;
                return Ok(Some(&self.all[first..=last]));
            }
        }
        Ok(None)
    }

    fn matches(&mut self, first: usize, last: usize) -> Result<bool> {
        self.steps.add(self.query.nodes().len() * (last - first + 1))?;
        let (first, last) = (self.all[first].number(), self.all[last].number());
        let mut terms = self.terms.iter().map(|all| {
            let rest = &all[all.partition_point(|at| at.number() < first)..];
            Match::at(rest.iter().map(|at| at.number()).take_while(|number| *number <= last))
        });
        Ok(evaluate(self.query, |_| terms.next().unwrap_or_default()))
    }
}
