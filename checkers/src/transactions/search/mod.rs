//! Decides snapshot isolation and serializability when the version order is unknown.
//!
//! Transactions that overwrite objects blindly leave no trace of who wrote first. Each pair of writers is then a
//! choice: one came before the other, and so did the readers of its version, or the other way round. The history is
//! legal if the choices can be made without a forbidden cycle. For serializability every cycle of dependencies and
//! anti-dependencies is forbidden, for snapshot isolation only those without two anti-dependencies in a row (Cerone and
//! Gotsman, "Analysing snapshot isolation"). Both are plain acyclicity here, because for snapshot isolation a
//! transaction is two events, its begin and its commit (as in Viper): a dependency leads from commit to begin, an
//! anti-dependency from begin to commit, and begin precedes commit.
//!
//! The method is that of `PolySI` and Cobra (generalized polygraphs), in three steps:
//!
//! 1. `graph`: a version whose writer read the version before it directly follows that one, so whole chains of such
//!    versions are ordered at once. All readers of a chain's last version meet in one vertex, so a choice costs two
//!    edges.
//! 2. `prune`: if one way of a choice would close a cycle with what is already known, the other way is forced. This is
//!    repeated until nothing changes. Reachability is computed in blocks of columns, so memory is bounded whatever the
//!    size of the history.
//! 3. `rest` and `solver`: the remaining choices that can be on a cycle go to a small conflict-driven search, whose
//!    theory is an incremental topological order.
//!
//! Everything is deterministic and counted in steps; when the budget is spent, the answer is [`Decision::Unknown`].
//!
//! A transaction of unknown outcome that nobody observed can always come last. So it may be given or left out, unless
//! something (even session order) follows it.
//!
//! Not checked here: whether a value that was read was written at all, and by a committed transaction, and what a
//! transaction read of its own writes. The caller must check that before.

mod explain;
mod graph;
mod order;
mod prune;
mod rest;
mod solver;
#[cfg(test)]
mod tests;

use serde::Serialize;

use crate::budget::Budget;
use graph::{Chain, Chains, GIVEN, Graph, Obstacle};
use prune::{Adjacency, Pruned};
use rest::{Rest, Variable};
use solver::Outcome;

/// Why one transaction precedes another.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Kind {
    /// The second overwrote a version of the first.
    Ww,
    /// The second read a version of the first.
    Wr,
    /// The second overwrote a version that the first read: an anti-dependency. All other kinds are dependencies.
    Rw,
    /// One client ran them in this order.
    Session,
    /// The first was over before the second began.
    RealTime,
}

/// One transaction precedes another.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize)]
pub struct Arc {
    /// The earlier transaction, below [`Problem::vertices`].
    pub from: u32,
    /// The later transaction.
    pub to: u32,
    /// It decides which cycles through the arc are forbidden.
    pub kind: Kind,
    /// Whatever the caller needs to explain the arc. An arc that the search found has the tag of its object.
    pub tag: u32,
}

/// A version of an object, with its certain readers.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Version {
    /// The transaction that left it. It leaves no other version of this object.
    pub writer: u32,
    /// Transactions that read it before they wrote the object, if they did. The writer's own reads do not count.
    pub readers: Vec<u32>,
}

/// A read that several versions explain: of an absent row that was deleted more than once, or by a predicate that
/// several versions do not match.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Unsure {
    pub(crate) reader: u32,
    /// Whether it may have read the initial version.
    pub(crate) initial: bool,
    /// The versions that it may have read, as indices into [`Object::versions`] in ascending order.
    pub(crate) versions: Vec<u32>,
    /// Whether the reader may come after transactions that overwrote what it read, as predicate reads may under
    /// repeatable read.
    pub(crate) loose: bool,
}

/// Something that transactions read and overwrite, with an unknown version order.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Object {
    /// The value of [`Arc::tag`] for this object.
    pub tag: u32,
    /// Its versions, in any order, without the initial one.
    pub versions: Vec<Version>,
    /// Who certainly read the initial version.
    pub initial: Vec<u32>,
    /// Reads that more than one version explains.
    pub unsure: Vec<Unsure>,
}

/// What is known of a history.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Problem {
    /// The number of vertices. Transactions are numbered from 0; there may be further vertices, e.g. the points of a
    /// sparse real-time order. Numbers in the likely order of commit make the search faster.
    pub vertices: u32,
    /// Orders that are known otherwise than through the objects.
    pub known: Vec<Arc>,
    /// Their arcs are not in `known`.
    pub objects: Vec<Object>,
}

/// The two levels that make a search necessary.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Isolation {
    /// Every cycle is forbidden.
    Serializable,
    /// Every cycle is forbidden except those with two anti-dependencies in a row.
    Snapshot,
}

/// A choice that the observations force.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Forced {
    /// The tag of the object.
    pub(crate) tag: u32,
    pub(crate) order: Order,
    /// The cycle that the contrary would close, given what is known and was forced before. Empty if a read has no other
    /// explanation left.
    pub(crate) because: Vec<Arc>,
}

/// One of the two ways to make a choice.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Order {
    /// The first transaction wrote the object before the second did.
    Before(u32, u32),
    /// The first transaction's version was already there when the second read.
    Seen(u32, u32),
    /// The first transaction's version was not yet there when the second read.
    Unseen(u32, u32),
    /// The second transaction read the version of the first (`None`: the initial version), or one directly after it
    /// that explains the read as well.
    Read(Option<u32>, u32),
    /// The contrary of [`Order::Read`].
    Unread(Option<u32>, u32),
}

/// Why no version order is possible.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Refutation {
    /// The forced choices that the contradiction rests on, each after those that it rests on itself.
    pub forced: Vec<Forced>,
    pub(crate) end: Contradiction,
}

/// How a refutation ends.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Contradiction {
    /// A forbidden cycle of known and forced orders.
    Cycle(Vec<Arc>),
    /// No version is left that explains a read.
    Unexplained {
        /// The tag of the object.
        tag: u32,
        /// Who read it.
        reader: u32,
    },
    /// Both ways of a choice lead to a contradiction.
    Cases {
        /// The tag of the object.
        tag: u32,
        /// One way, and its refutation.
        one: (Order, Box<Refutation>),
        /// The other way, and its refutation.
        other: (Order, Box<Refutation>),
    },
    /// There are too many cases to list. These choices, each with the tag of its object and one of its ways, cannot be
    /// made together in any way.
    Choices(Vec<(u32, Order)>),
}

impl Refutation {
    /// A cycle that makes the contradiction visible: that of the end, or of the first case. Empty if there is none.
    pub fn cycle(&self) -> &[Arc] {
        let mut refutation = self;
        loop {
            match &refutation.end {
                Contradiction::Cycle(cycle) => return cycle,
                Contradiction::Cases { one, .. } => refutation = &one.1,
                Contradiction::Unexplained { .. } | Contradiction::Choices(_) => return &[],
            }
        }
    }
}

/// The result of [`decide`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Decision {
    /// There is a version order without a forbidden cycle.
    Possible {
        /// By object: its versions in such an order, as indices into [`Object::versions`].
        orders: Vec<Vec<u32>>,
    },
    /// Each version order has a forbidden cycle.
    Impossible(Refutation),
    /// The search was cut off.
    Unknown {
        /// What ran out.
        reason: String,
        /// How many choices were still open.
        unresolved: usize,
    },
}

/// Searches for a version order under which a history is possible.
///
/// The budget counts steps of some nanoseconds each.
pub fn decide(problem: &Problem, isolation: Isolation, budget: u64) -> Decision {
    decide_until(problem, isolation, budget, &mut || false)
}

/// Like [`decide`], but gives up soon after `stop` returns true. `stop` is called between slices of some milliseconds.
pub(crate) fn decide_until(
    problem: &Problem,
    isolation: Isolation,
    budget: u64,
    stop: &mut dyn FnMut() -> bool,
) -> Decision {
    let mut budget = Budget::new(budget, stop);
    let mut graph = match Graph::new(problem, isolation) {
        Ok(graph) => graph,
        Err(Obstacle::LostUpdate { tag, one, other }) => {
            return Decision::Impossible(explain::lost_update(tag, one, other));
        }
        Err(Obstacle::TooMany { chains }) => {
            let reason = format!("one object has {chains} writers in an unknown order, which is too many");
            return Decision::Unknown { reason, unresolved: chains * (chains - 1) / 2 };
        }
    };
    let spent = |budget: &Budget<'_>, unresolved| {
        let reason = format!("{} with the order of {unresolved} pairs of writers undecided", budget.why());
        Decision::Unknown { reason, unresolved }
    };
    let mut decided = Vec::new();
    let order = match prune::prune(&mut graph, &mut decided, &mut budget) {
        Pruned::Cyclic => return Decision::Impossible(explain::cyclic(&graph, &decided)),
        Pruned::Spent => return spent(&budget, graph.open()),
        Pruned::Open { order } => order,
    };
    let mut rank = vec![0; order.len()];
    for (node, at) in order.iter().zip(0..) {
        rank[*node as usize] = at;
    }
    let rest = Rest::new(problem, &graph);
    match rest.solve(&graph, &rank, None, &mut budget) {
        Outcome::Satisfied(ways) => Decision::Possible { orders: witness(graph, &rest, &ways) },
        Outcome::Refuted(core) => {
            // The refutation is made smaller only as long as the budget lasts.
            let refutation = explain::refuted(problem, &graph, &decided, &rest, &rank, core, &mut budget);
            Decision::Impossible(refutation)
        }
        Outcome::Spent => spent(&budget, rest.len()),
    }
}

/// The version orders of a solution.
fn witness(mut graph: Graph, rest: &Rest, ways: &[bool]) -> Vec<Vec<u32>> {
    for (variable, way) in rest.variables.iter().zip(ways) {
        if let Variable::Choice(choice) = *variable {
            let edges = graph.chosen(choice, *way, GIVEN);
            graph.edges.extend(edges);
        }
    }
    // With the edges of all choices, any topological order also orders the chains.
    let adjacency = Adjacency::new(graph.nodes as usize, &graph.edges, |edge| edge.from);
    let order = prune::sort(&graph, &graph.edges, &adjacency).expect("a solution has no cycle");
    let mut rank = vec![0; order.len()];
    for (node, at) in order.iter().zip(1u32..) {
        rank[*node as usize] = at;
    }
    let versions = |object: &Chains| {
        let place = |chain: &&Chain| chain.ends.map_or(0, |(head, _)| rank[graph.events.commit(head) as usize]);
        let mut chains: Vec<&Chain> = object.all.iter().collect();
        chains[1..].sort_by_key(place);
        chains.into_iter().flat_map(|chain| chain.versions.iter().copied()).collect()
    };
    graph.objects.iter().map(versions).collect()
}
