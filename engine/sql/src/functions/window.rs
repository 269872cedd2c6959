//! Window functions and their frames. The executor implements them.
//!
//! In a plan, a window function is a call whose operands are all its expressions: see [`Operands`]. So each pass over
//! expressions treats them right without knowing windows.

use super::AggregateFunction;
pub use crate::syntax::ast::{Edge, Exclude, Frame, Unit};

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Window {
    pub function: WindowFunction,
    /// The number of expressions in PARTITION BY.
    pub partition: usize,
    /// For each key of ORDER BY: whether it descends, and whether NULLs come first.
    pub order: Vec<(bool, bool)>,
    pub frame: Frame,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WindowFunction {
    RowNumber,
    Rank,
    DenseRank,
    PercentRank,
    CumeDist,
    Ntile,
    Lag,
    Lead,
    FirstValue,
    LastValue,
    NthValue,
    Aggregate(AggregateFunction),
}

/// The operands of a call, in their order.
pub struct Operands<'e, E> {
    pub partition: &'e [E],
    pub order: &'e [E],
    pub filter: &'e E,
    /// Of the start and the end.
    pub offsets: [&'e E; 2],
    /// For RANGE with an offset: the key of ORDER BY, in the type of `bounds`.
    pub key: &'e E,
    /// The key plus or minus each offset.
    pub bounds: [&'e E; 2],
    pub args: &'e [E],
}

impl Default for Frame {
    fn default() -> Self {
        Self { unit: Unit::Range, edges: [Edge::First, Edge::Current], exclude: Exclude::Nothing }
    }
}

impl Window {
    pub fn operands<'e, E>(&self, all: &'e [E]) -> Operands<'e, E> {
        let (partition, rest) = all.split_at(self.partition);
        let (order, [filter, start, end, key, low, high, args @ ..]) = rest.split_at(self.order.len()) else {
            unreachable!("the binder gives each call all operands")
        };
        Operands { partition, order, filter, offsets: [start, end], key, bounds: [low, high], args }
    }
}

impl WindowFunction {
    const NAMES: [(&str, Self); 11] = [
        ("row_number", Self::RowNumber),
        ("rank", Self::Rank),
        ("dense_rank", Self::DenseRank),
        ("percent_rank", Self::PercentRank),
        ("cume_dist", Self::CumeDist),
        ("ntile", Self::Ntile),
        ("lag", Self::Lag),
        ("lead", Self::Lead),
        ("first_value", Self::FirstValue),
        ("last_value", Self::LastValue),
        ("nth_value", Self::NthValue),
    ];

    /// Finds one that is no aggregate.
    pub fn named(name: &str) -> Option<Self> {
        Self::NAMES.iter().find(|(known, _)| *known == name).map(|(_, function)| *function)
    }

    pub fn name(self) -> &'static str {
        match self {
            Self::Aggregate(function) => function.name(),
            _ => Self::NAMES.iter().find(|(_, function)| *function == self).expect("each has a name").0,
        }
    }
}
