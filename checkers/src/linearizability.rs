//! Decides exactly whether a history of operations on an object is linearizable.
//!
//! The algorithm is the depth-first search of Wing and Gong with Lowe's memoization of visited configurations ("Testing
//! for linearizability", 2017), over any [`Model`]. Operations are sorted by return. A configuration consists of the
//! next return, the set of pending operations that have taken effect, and the state of the object. Pending operations
//! are identified by slots that are reused after the return, so a configuration stays small however long the history
//! is. States are interned, and transitions are computed once. Operations of unknown outcome ("crashed") stay pending
//! for ever, and have slots of their own, which are never reused.
//!
//! The search is fast because of its [`Prunings`], and because of what a model declares about itself ([`Hints`]). Most
//! important are the parts of the object, such as keys: the history is partitioned by them (Horn and Kroening, "Faster
//! linearizability checking via P-compositionality", 2015). The parts are searched in turns, so that an illegal one is
//! found before a legal one that is expensive. Registers with unique writes need no search ([`Options::special`]).
//!
//! The decision is exact unless the budget runs out; then it is [`Decision::Unknown`]. For an illegal history it
//! includes the longest prefix that has an order, and the operation that cannot be placed. [`minimal`] reduces such a
//! history to its core, and [`partial`] finds for every operation the longest order with it. [`second_opinion`] checks
//! decisions against stateright's own tester.
//!
//! Code that is generic over the model sorts with `sort_by_cached_key`. That sort is compiled once for each type of key,
//! whereas `sort_by_key` is compiled again for each call and each model.

use crate::history::Operation;
use crate::{Verdict, Violation};

mod bits;
mod decide;
mod evidence;
mod fifo;
mod lookahead;
pub mod minimal;
mod model;
mod models;
pub mod partial;
mod plan;
mod search;
pub mod second_opinion;
mod sources;
mod space;
mod table;
mod trial;
mod unique;
mod window;

pub use decide::decide;
pub(crate) use decide::decide_until;
pub use evidence::UNPLACED;
pub use model::{Hints, Model, Role};
pub use models::*;
pub(crate) use plan::Call;
pub(crate) use unique::Unique;

/// The order in which the search tries operations.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Order {
    /// The operation that returns next comes first ("just in time").
    #[default]
    Return,
    /// The operation that was called first comes first.
    Call,
}

/// What the search leaves out. Every pruning is sound; each can be switched off, to measure or to test it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Prunings {
    /// A pending operation that is declared [read-only](Hints::read_only) takes effect as soon as it is legal, and no
    /// alternative is tried.
    pub read_only: bool,
    /// Of equal pending operations (same question, same answer), only the one that returns first is tried. Of equal
    /// crashed ones, only the one that was called first is tried, and none while a completed one could take its place.
    pub symmetry: bool,
    /// A configuration is dropped if an otherwise equal one has used only a part of its crashed operations.
    pub dominance: bool,
    /// A crashed operation is not tried if it changes nothing, or if the next operation wipes out its effect.
    pub unneeded: bool,
    /// A configuration is dropped if the answer of a later operation cannot be [reached](Hints::reach) from it.
    pub lookahead: bool,
    /// Only operations on the same part of the object as the next return are tried. This matters only if parts are
    /// declared but not checked apart.
    pub independence: bool,
    /// Which pending operation is tried first.
    pub order: Order,
}

impl Prunings {
    /// All prunings.
    pub const ALL: Self = Self {
        read_only: true,
        symmetry: true,
        dominance: true,
        unneeded: true,
        lookahead: true,
        independence: true,
        order: Order::Return,
    };

    /// The plain search with memoization.
    pub const NONE: Self = Self {
        read_only: false,
        symmetry: false,
        dominance: false,
        unneeded: false,
        lookahead: false,
        independence: false,
        order: Order::Call,
    };
}

impl Default for Prunings {
    fn default() -> Self {
        Self::ALL
    }
}

/// The limits and the techniques of a search.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Options {
    /// The maximum number of configurations to explore, over all parts.
    pub configurations: u64,
    /// About how many bytes the search may take, over all open parts.
    pub bytes: usize,
    /// They change the cost of a decision, but never its result.
    pub prunings: Prunings,
    /// Whether the parts that the model declares are checked apart.
    pub split: bool,
    /// Whether registers with unique writes, queues with unique elements and reads of unwritten values are decided
    /// without a long search.
    pub special: bool,
    /// Whether to look for the evidence in [`Illegal`]: the shortest illegal prefix, an order of what came before, and
    /// the states in which such orders end. This costs about as much as the decision, and is cut off if it costs much
    /// more.
    pub evidence: bool,
    /// Whether to check the model's declarations as far as possible, and to replay every order that is found through
    /// the bare model. By default only in builds with debug assertions.
    pub verify: bool,
}

impl Default for Options {
    fn default() -> Self {
        Self {
            configurations: 20_000_000,
            bytes: 2 << 30,
            prunings: Prunings::ALL,
            split: true,
            special: true,
            evidence: true,
            verify: cfg!(debug_assertions),
        }
    }
}

/// Whether a history is linearizable.
#[derive(Clone, Debug, PartialEq)]
pub enum Decision<M: Model> {
    /// Some order explains all answers.
    Linearizable {
        /// An order that explains the history, as indices into it. It has every operation that returned, and those of
        /// unknown outcome that took effect.
        order: Vec<usize>,
        /// How many configurations were explored.
        explored: u64,
    },
    /// No order explains all answers.
    Illegal(Box<Illegal<M>>),
    /// The search stopped before it was decided.
    Unknown {
        /// What ran out.
        why: String,
        /// How many configurations were explored.
        explored: u64,
    },
}

impl<M: Model> Decision<M> {
    /// False also if the search was cut off.
    pub fn is_linearizable(&self) -> bool {
        matches!(self, Self::Linearizable { .. })
    }

    /// `None` also if the search was cut off.
    pub fn illegal(&self) -> Option<&Illegal<M>> {
        match self {
            Self::Illegal(illegal) => Some(illegal),
            Self::Linearizable { .. } | Self::Unknown { .. } => None,
        }
    }
}

/// Why a history is not linearizable. Operations are indices into the history.
#[derive(Clone, Debug, PartialEq)]
pub struct Illegal<M: Model> {
    /// The operation that cannot be placed: the history is linearizable until just before its return, but not with it.
    /// Without [`Options::evidence`] it may be an earlier operation.
    pub stuck: usize,
    /// Whether `stuck` is certain. If the search for evidence was cut off, a shorter prefix may be illegal already.
    pub(crate) shortest: bool,
    /// The part of the object in question, if parts are declared.
    pub part: Option<String>,
    /// A legal order of the longest linearizable prefix of that part: of everything that returned before `stuck` did.
    pub(crate) prefix: Vec<usize>,
    /// Different states in which legal orders of that prefix end.
    pub frontier: Vec<Frontier<M>>,
    /// Whether `frontier` has all such states that the search distinguishes, not just one example.
    pub(crate) complete: bool,
    /// How many configurations were explored for the decision.
    pub explored: u64,
}

/// The end of a legal order, with the answer that the operation that cannot be placed would have got there.
#[derive(Clone, Debug, PartialEq)]
pub struct Frontier<M: Model> {
    pub(crate) state: M,
    /// It differs from the answer that the operation has got.
    pub answer: M::Ret,
}

/// Checks whether `operations` are linearizable with respect to `model` in its initial state. Explores at most `budget`
/// configurations.
pub fn check<M>(model: &M, operations: &[Operation<M::Op, M::Ret>], budget: u64) -> Verdict
where
    M: Model + Hints<M>,
{
    let options = Options { configurations: budget, ..Options::default() };
    evidence::verdict(operations, decide::<M, M>(model, operations, &options))
}

#[cfg(test)]
mod tests;
