//! Forces every choice of which one way would close a cycle, until no more can be forced.
//!
//! Each round sorts the events topologically. Then it computes in reverse order which events reach the ends of open
//! choices, one bit per end. These targets are taken in blocks, in their order, and only the events between a block's
//! targets and the other ends of their choices matter. So a long history whose choices are all between neighbours costs
//! little more than its length, and memory is bounded. What a round forces becomes edges for the next one, except for
//! edges that follow from others.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap};

use super::graph::{Choice, Edge, GIVEN, Graph};
use crate::budget::Budget;

/// The maximum number of bits in the rows of one block, over all events.
const BLOCK: usize = 1 << 30;

/// The minimum number of targets in a block, if there are as many.
const NARROW: usize = 512;

/// A choice that was forced.
#[derive(Clone, Copy, Debug)]
pub(super) struct Decided {
    pub choice: Choice,
    pub way: bool,
    /// The first `given` edges of the graph forbid the contrary.
    pub given: usize,
}

/// The edges that leave each vertex.
pub(super) struct Adjacency {
    starts: Vec<u32>,
    edges: Vec<u32>,
}

impl Adjacency {
    /// Groups edges by the vertex that `end` returns.
    pub fn new(nodes: usize, edges: &[Edge], end: impl Fn(&Edge) -> u32) -> Self {
        let mut starts = vec![0u32; nodes + 1];
        for edge in edges {
            starts[end(edge) as usize + 1] += 1;
        }
        for node in 0..nodes {
            starts[node + 1] += starts[node];
        }
        let mut free = starts.clone();
        let mut places = vec![0u32; edges.len()];
        for (edge, at) in edges.iter().zip(0..) {
            let free = &mut free[end(edge) as usize];
            places[*free as usize] = at;
            *free += 1;
        }
        Self { starts, edges: places }
    }

    /// The indices of a vertex's edges.
    pub fn of(&self, node: u32) -> &[u32] {
        &self.edges[self.starts[node as usize] as usize..self.starts[node as usize + 1] as usize]
    }
}

pub(super) enum Pruned {
    /// The remaining choices need a search. `order` is a topological order of the events.
    Open { order: Vec<u32> },
    /// The edges have a cycle.
    Cyclic,
    /// The budget was spent before nothing more could be forced.
    Spent,
}

/// Sorts the events topologically. Where the edges leave a choice, transactions with low numbers come first. `None` if
/// there is a cycle.
pub(super) fn sort(graph: &Graph, edges: &[Edge], adjacency: &Adjacency) -> Option<Vec<u32>> {
    let nodes = graph.nodes as usize;
    let mut degree = vec![0u32; nodes];
    for edge in edges {
        degree[edge.to as usize] += 1;
    }
    // A gathering vertex belongs to no transaction, so it comes as early as possible.
    let rank = |node: u32| (graph.events.vertex(node).unwrap_or(0), node);
    let ready = (0..graph.nodes).filter(|node| degree[*node as usize] == 0);
    let mut ready: BinaryHeap<_> = ready.map(|node| Reverse(rank(node))).collect();
    let mut order = Vec::with_capacity(nodes);
    while let Some(Reverse((_, node))) = ready.pop() {
        order.push(node);
        for &edge in adjacency.of(node) {
            let to = edges[edge as usize].to;
            degree[to as usize] -= 1;
            if degree[to as usize] == 0 {
                ready.push(Reverse(rank(to)));
            }
        }
    }
    (order.len() == nodes).then_some(order)
}

/// One end of an open choice. If the event at the other end reaches it, the choice is forced.
#[derive(Clone, Copy, Debug)]
enum End {
    /// The commit of the writer of a chain's last version. The other end is the begin of another chain's first writer.
    Tail { object: u32, chain: u32 },
    /// The event after the readers of a chain's last version. The other end is the commit of another chain's first
    /// writer.
    Last { object: u32, chain: u32 },
    /// The commit of a writer. The other end is the begin of a reader that may have seen it.
    Writer { sight: u32 },
    /// The begin of a reader. The other end is the commit of a writer that it may have missed.
    Reader { sight: u32 },
}

/// An event that forces choices if it is reached from their other ends, the sources.
#[derive(Clone, Copy, Debug)]
struct Target {
    end: End,
    /// The places of the first source and of the event itself, in topological order.
    from: u32,
    to: u32,
}

impl Target {
    /// The chains whose order relative to this one is open. A sight has one other end, which is numbered 0.
    fn others<'g>(&self, graph: &'g Graph) -> impl Iterator<Item = usize> + use<'g> {
        let (chains, sight) = match self.end {
            End::Tail { object, chain } | End::Last { object, chain } => {
                (Some(graph.objects[object as usize].open(chain as usize)), None)
            }
            End::Writer { .. } | End::Reader { .. } => (None, Some(0)),
        };
        chains.into_iter().flatten().chain(sight)
    }

    /// The event at the other end.
    fn source(&self, graph: &Graph, other: usize) -> u32 {
        let head = |object: u32| {
            let ends = graph.objects[object as usize].all[other].ends;
            ends.expect("the initial chain is before all others, without a choice").0
        };
        match self.end {
            End::Tail { object, .. } => graph.events.begin(head(object)),
            End::Last { object, .. } => graph.events.commit(head(object)),
            End::Writer { sight } => graph.events.begin(graph.sights[sight as usize].reader),
            End::Reader { sight } => graph.events.commit(graph.sights[sight as usize].writer),
        }
    }
}

/// Forces what can be forced. The choices are recorded in `decided`, and their edges are added to the graph.
pub(super) fn prune(graph: &mut Graph, decided: &mut Vec<Decided>, budget: &mut Budget<'_>) -> Pruned {
    // The initial chain is before all others. That needs no reason, only edges.
    let mut fresh: Vec<Vec<(u32, u32)>> = Vec::with_capacity(graph.objects.len());
    for object in &mut graph.objects {
        let others = 1..object.all.len();
        fresh.push(others.clone().map(|other| (0, other as u32)).collect());
        others.for_each(|other| object.order(0, other));
    }
    loop {
        let adjacency = Adjacency::new(graph.nodes as usize, &graph.edges, |edge| edge.from);
        let Some(order) = sort(graph, &graph.edges, &adjacency) else { return Pruned::Cyclic };
        let mut rank = vec![0u32; order.len()];
        for (node, at) in order.iter().zip(0..) {
            rank[*node as usize] = at;
        }
        // A round looks at all open pairs before it spends anything.
        if budget.is_spent() && graph.open() > 0 {
            return Pruned::Spent;
        }
        let given = graph.edges.len();
        let found = round(graph, &adjacency, (&order, &rank), &mut fresh, budget);
        let changed = fresh.iter().any(|fresh| !fresh.is_empty()) || !found.is_empty();
        for (object, fresh) in fresh.iter_mut().enumerate() {
            let fresh = std::mem::take(fresh);
            implied(graph, object, fresh, &rank, given, decided);
        }
        for (at, seen) in found {
            // If a sight is forced both ways, its first edge closes a cycle, which the next round finds.
            if graph.sights[at as usize].seen.replace(seen).is_none() {
                let origin = decided.len() as u32;
                decided.push(Decided { choice: Choice::Sight { at }, way: seen, given });
                let edge = graph.sighted(&graph.sights[at as usize], seen, origin);
                graph.edges.extend(edge);
            }
        }
        if budget.is_spent() {
            return Pruned::Spent;
        }
        if !changed {
            return Pruned::Open { order };
        }
    }
}

/// Finds what the edges force. Pairs of chains are added to `fresh` by object and recorded as ordered. Sights are
/// returned, with whether the version was seen.
fn round(
    graph: &mut Graph,
    adjacency: &Adjacency,
    (order, rank): (&[u32], &[u32]),
    fresh: &mut [Vec<(u32, u32)>],
    budget: &mut Budget<'_>,
) -> Vec<(u32, bool)> {
    let targets = targets(graph, rank);
    let mut found = Vec::new();
    let mut rows: Vec<u64> = Vec::new();
    let mut left = targets.as_slice();
    while !left.is_empty() {
        let (block, (from, to)) = block(left);
        left = &left[block.len()..];
        let window = &order[from as usize..=to as usize];
        let words = block.len().div_ceil(64);
        let edges: usize = window.iter().map(|node| adjacency.of(*node).len()).sum();
        // A budget step stands for one random memory access. These words lie in a row, so 32 of them count as one.
        let cost = (edges + window.len() + block.len()) * words / 32 + 1;
        budget.spend(cost as u64);
        if budget.is_spent() {
            break;
        }
        reach(graph, adjacency, (window, from, rank), block, words, &mut rows);
        let reaches = |node: u32, column: usize| {
            let row = rank[node as usize].checked_sub(from).map(|row| row as usize * words + column / 64);
            row.and_then(|row| rows.get(row)).is_some_and(|row| row >> (column % 64) & 1 == 1)
        };
        for (column, target) in block.iter().enumerate() {
            // If a source reaches the target, the edge of the contrary would close a cycle.
            let forced: Vec<usize> =
                target.others(graph).filter(|other| reaches(target.source(graph, *other), column)).collect();
            for other in forced {
                match target.end {
                    End::Tail { object, chain } | End::Last { object, chain } => {
                        graph.objects[object as usize].order(other, chain as usize);
                        fresh[object as usize].push((other as u32, chain));
                    }
                    End::Writer { sight } => found.push((sight, false)),
                    End::Reader { sight } => found.push((sight, true)),
                }
            }
        }
    }
    found.sort_unstable();
    found
}

/// The next targets to look at together, and the range of places that they and their sources span. A block grows as
/// long as that makes the range hardly longer.
fn block(targets: &[Target]) -> (&[Target], (u32, u32)) {
    let span = |targets: &[Target]| {
        let ends = targets.iter().map(|target| (target.from, target.to));
        ends.reduce(|one, other| (one.0.min(other.0), one.1.max(other.1))).unwrap_or((0, 0))
    };
    let length = |(from, to): (u32, u32)| (to - from) as usize + 1;
    let mut count = NARROW.min(targets.len());
    let mut now = span(&targets[..count]);
    while count < targets.len() {
        let more = (2 * count).min(targets.len());
        let then = span(&targets[..more]);
        if length(then) > length(now) + length(now) / 4 || length(then) * more > BLOCK {
            break;
        }
        (count, now) = (more, then);
    }
    (&targets[..count], now)
}

/// The targets of all open choices. Those with sources about as far away are together, sorted by place, so that the
/// range of a block is short.
fn targets(graph: &Graph, rank: &[u32]) -> Vec<Target> {
    let mut targets = Vec::new();
    let mut add = |node: u32, end: End| {
        let mut target = Target { end, from: 0, to: rank[node as usize] };
        let sources = target.others(graph).map(|other| rank[target.source(graph, other) as usize]);
        // Only events before a target can reach it.
        if let Some(from) = sources.min().filter(|from| *from <= target.to) {
            target.from = from;
            targets.push(target);
        }
    };
    for (object, chains) in graph.objects.iter().enumerate() {
        for (at, chain) in chains.all.iter().enumerate() {
            let (object, at) = (object as u32, at as u32);
            if let Some((_, tail)) = chain.ends {
                add(graph.events.commit(tail), End::Tail { object, chain: at });
            }
            if let Some(last) = chain.last {
                add(last, End::Last { object, chain: at });
            }
        }
    }
    for (at, sight) in graph.sights.iter().enumerate().filter(|(_, sight)| sight.seen.is_none()) {
        add(graph.events.commit(sight.writer), End::Writer { sight: at as u32 });
        if !sight.loose {
            add(graph.events.begin(sight.reader), End::Reader { sight: at as u32 });
        }
    }
    targets.sort_by_key(|target| ((target.to - target.from + 1).ilog2(), target.to));
    targets
}

/// Computes which targets of the block each event of a window reaches; a target reaches itself. Rows are in the order
/// of events, and the window begins at place `from`.
fn reach(
    graph: &Graph,
    adjacency: &Adjacency,
    (window, from, rank): (&[u32], u32, &[u32]),
    block: &[Target],
    words: usize,
    rows: &mut Vec<u64>,
) {
    rows.clear();
    rows.resize(window.len() * words, 0);
    for (column, target) in block.iter().enumerate() {
        rows[(target.to - from) as usize * words + column / 64] |= 1 << (column % 64);
    }
    for (at, &node) in window.iter().enumerate().rev() {
        let (low, high) = rows.split_at_mut((at + 1) * words);
        let row = &mut low[at * words..];
        for &edge in adjacency.of(node) {
            // Edges lead forward, and some of them out of the window.
            let to = (rank[graph.edges[edge as usize].to as usize] - from) as usize - (at + 1);
            if let Some(to) = high.get(to * words..(to + 1) * words) {
                row.iter_mut().zip(to).for_each(|(row, to)| *row |= to);
            }
        }
    }
}

/// Adds the edges of newly ordered chains, except those that follow from others.
///
/// A pair of chains follows from others if there is a chain between the two. Only pairs that agree with the order of
/// events are left out, and only because of pairs that are closer together in this order. So no pair is left out
/// because of another one that is left out itself.
fn implied(
    graph: &mut Graph,
    object: usize,
    fresh: Vec<(u32, u32)>,
    rank: &[u32],
    given: usize,
    decided: &mut Vec<Decided>,
) {
    if fresh.is_empty() {
        return;
    }
    let chains = &graph.objects[object];
    let place = |chain: usize| chains.all[chain].ends.map(|(head, _)| rank[graph.events.commit(head) as usize]);
    // Chains by the commit of their first writer. The initial chain may have none, and comes first.
    let mut by_place: Vec<(Option<u32>, usize)> = (0..chains.all.len()).map(|at| (place(at), at)).collect();
    by_place.sort_unstable();
    let mut rank_of = vec![0; by_place.len()];
    for (rank, (_, chain)) in by_place.iter().enumerate() {
        rank_of[*chain] = rank;
    }
    let mut of_first: BTreeMap<u32, Vec<u32>> = BTreeMap::new();
    for (first, second) in fresh {
        of_first.entry(first).or_default().push(second);
    }
    let mut wanted = Vec::new();
    for (first, mut seconds) in of_first {
        seconds.sort_unstable_by_key(|second| rank_of[*second as usize]);
        let own = rank_of[first as usize];
        let mut covered = vec![0u64; chains.after.row(first as usize).len()];
        let mut next = seconds.into_iter().peekable();
        while let Some(second) = next.next_if(|second| rank_of[*second as usize] < own) {
            wanted.push((first, second));
        }
        if next.peek().is_none() {
            continue;
        }
        let mut last = own;
        for second in next {
            // A chain between the two that is known to follow the first one covers all chains after it.
            let rank = rank_of[second as usize];
            for (_, between) in &by_place[last + 1..=rank] {
                let is_covered = covered[between / 64] >> (between % 64) & 1 == 1;
                if !chains.after.get(first as usize, *between) || is_covered {
                    continue;
                }
                if *between == second as usize {
                    wanted.push((first, second));
                }
                for (covered, after) in covered.iter_mut().zip(chains.after.row(*between)) {
                    *covered |= after;
                }
            }
            last = rank;
        }
    }
    for (one, other) in wanted {
        // The initial chain is before all others, which nothing had to force.
        let mut origin = GIVEN;
        if one != 0 {
            origin = decided.len() as u32;
            let choice = Choice::Order { object: object as u32, one, other };
            decided.push(Decided { choice, way: true, given });
        }
        let edges = graph.ordered(object, one as usize, other as usize, origin);
        graph.edges.extend(edges);
    }
}
