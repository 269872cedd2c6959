//! A conflict-driven search over two-way choices whose theory is that a graph stays acyclic.
//!
//! The clause learning is that of `MiniSat`: watched literals, first unique implication point, activities, Luby
//! restarts. Each literal may add edges to the graph. A cycle becomes a clause of the literals on it, as in `MonoSAT`
//! and the checkers built on it. A decision takes the way that agrees best with the current topological order, so a
//! legal history mostly means confirming an order.
//!
//! Each learnt clause remembers the clauses it was derived from, so a refutation can name the choices that it needs.

use super::order::{Dynamic, FIXED};
use crate::budget::Budget;

/// A choice and its way: twice the number of the choice, plus one for the second way.
pub(super) type Literal = u32;

/// The same choice made the other way.
pub(super) fn negate(literal: Literal) -> Literal {
    literal ^ 1
}

const NONE: u32 = u32::MAX;

#[derive(Clone, Debug)]
struct Clause {
    literals: Vec<Literal>,
    /// The clauses that it was derived from. Empty if it was given or comes from a cycle in the graph.
    parents: Vec<u32>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Outcome {
    /// The way of each choice; true is the first.
    Satisfied(Vec<bool>),
    /// There is no solution. These choices suffice to show that, in ascending order.
    Refuted(Vec<u32>),
    Spent,
}

pub(super) struct Solver {
    order: Dynamic,
    /// By literal: the edges that it adds.
    edges: Vec<Vec<(u32, u32)>>,
    clauses: Vec<Clause>,
    /// By literal: the clauses in which it is watched. They are visited when it becomes false.
    watches: Vec<Vec<u32>>,
    /// By choice: its way, once it is made.
    values: Vec<Option<bool>>,
    /// By choice: the clause that forced it, or [`NONE`] for a decision.
    reasons: Vec<u32>,
    /// By choice: how many decisions had been made.
    levels: Vec<u32>,
    trail: Vec<Literal>,
    /// By decision: the lengths of the trail and of the graph's edge list just before it.
    limits: Vec<(usize, usize)>,
    /// How much of the trail has been propagated through clauses, and how much through the graph.
    clauses_seen: usize,
    graph_seen: usize,
    heap: Heap,
    increment: f64,
    marked: Vec<bool>,
}

impl Solver {
    /// `rank` is the initial order of the vertices, `fixed` are the permanent edges, and `edges` are those of each
    /// literal.
    pub fn new(rank: Vec<u32>, fixed: &[(u32, u32)], edges: Vec<Vec<(u32, u32)>>) -> Self {
        let mut order = Dynamic::new(rank);
        for &(from, to) in fixed {
            assert!(order.insert(from, to, FIXED).is_ok(), "what is known has no cycle");
        }
        let choices = edges.len() / 2;
        Self {
            order,
            edges,
            clauses: Vec::new(),
            watches: vec![Vec::new(); 2 * choices],
            values: vec![None; choices],
            reasons: vec![NONE; choices],
            levels: vec![0; choices],
            trail: Vec::with_capacity(choices),
            limits: Vec::new(),
            clauses_seen: 0,
            graph_seen: 0,
            heap: Heap::new(choices),
            increment: 1.0,
            marked: vec![false; choices],
        }
    }

    /// Searches for a solution in which each given clause has a true literal, until the budget is spent.
    pub fn solve(mut self, given: Vec<Vec<Literal>>, budget: &mut Budget<'_>) -> Outcome {
        for mut literals in given {
            literals.sort_unstable();
            literals.dedup();
            // A clause with both ways of a choice always holds.
            if literals.windows(2).any(|pair| pair[1] == negate(pair[0])) {
                continue;
            }
            if let Some(conflict) = self.assume(literals) {
                return Outcome::Refuted(self.core(conflict));
            }
        }
        let mut restarts = 1;
        let mut conflicts_left = 100 * luby(restarts);
        loop {
            let before = self.order.steps;
            let conflict = self.propagate();
            budget.spend(self.order.steps - before + 1);
            if let Some(conflict) = conflict {
                // A conflict that rests on no decision refutes the problem.
                if self.limits.is_empty() {
                    return Outcome::Refuted(self.core(conflict));
                }
                self.learn(conflict);
                budget.spend(self.trail.len() as u64 / 16);
                conflicts_left = conflicts_left.saturating_sub(1);
            } else if budget.is_spent() {
                return Outcome::Spent;
            } else if conflicts_left == 0 {
                restarts += 1;
                conflicts_left = 100 * luby(restarts);
                self.backtrack(0);
            } else {
                let Some(choice) = self.next_choice() else {
                    return Outcome::Satisfied(self.values.iter().map(|value| *value == Some(true)).collect());
                };
                self.limits.push((self.trail.len(), self.order.len()));
                let literal = self.likely(choice);
                self.set(literal, NONE);
            }
        }
    }

    fn value(&self, literal: Literal) -> Option<bool> {
        self.values[literal as usize / 2].map(|value| value == literal.is_multiple_of(2))
    }

    fn set(&mut self, literal: Literal, reason: u32) {
        let choice = literal as usize / 2;
        self.values[choice] = Some(literal.is_multiple_of(2));
        self.reasons[choice] = reason;
        self.levels[choice] = self.limits.len() as u32;
        self.trail.push(literal);
    }

    /// Adds a given clause before the search. Returns the clause if it already fails.
    fn assume(&mut self, mut literals: Vec<Literal>) -> Option<u32> {
        // Literals that are not false come first, because the first two are watched.
        literals.sort_by_key(|literal| self.value(*literal) == Some(false));
        let open = literals.iter().filter(|literal| self.value(**literal) != Some(false)).count();
        let first = literals.first().copied();
        let clause = self.add(literals, Vec::new());
        match (open, first) {
            (0, _) | (_, None) => Some(clause),
            (1, Some(first)) => {
                if self.value(first).is_none() {
                    self.set(first, clause);
                }
                None
            }
            _ => None,
        }
    }

    fn add(&mut self, literals: Vec<Literal>, parents: Vec<u32>) -> u32 {
        let at = self.clauses.len() as u32;
        if let [one, other, ..] = literals[..] {
            self.watches[one as usize].push(at);
            self.watches[other as usize].push(at);
        }
        self.clauses.push(Clause { literals, parents });
        at
    }

    /// Draws all conclusions. Returns a clause that fails, if there is one.
    fn propagate(&mut self) -> Option<u32> {
        loop {
            while let Some(&literal) = self.trail.get(self.clauses_seen) {
                self.clauses_seen += 1;
                if let Some(conflict) = self.visit(negate(literal)) {
                    return Some(conflict);
                }
            }
            let &literal = self.trail.get(self.graph_seen)?;
            self.graph_seen += 1;
            for &(from, to) in &self.edges[literal as usize] {
                if let Err(path) = self.order.insert(from, to, literal) {
                    let mut cycle: Vec<Literal> = path.iter().map(|literal| negate(*literal)).collect();
                    cycle.push(negate(literal));
                    cycle.sort_unstable();
                    cycle.dedup();
                    // The latest literals come first and are watched, because backtracking undoes them first.
                    cycle.sort_by_key(|literal| std::cmp::Reverse(self.levels[*literal as usize / 2]));
                    return Some(self.add(cycle, Vec::new()));
                }
            }
        }
    }

    /// Visits the clauses that watch a literal which has become false.
    fn visit(&mut self, literal: Literal) -> Option<u32> {
        let mut watching = std::mem::take(&mut self.watches[literal as usize]);
        let mut conflict = None;
        watching.retain(|&at| {
            if conflict.is_some() {
                return true;
            }
            self.order.steps += 1;
            let value =
                |literal: Literal| self.values[literal as usize / 2].map(|value| value == literal.is_multiple_of(2));
            let literals = &mut self.clauses[at as usize].literals;
            // The false literal goes to place 1, the other watched one to place 0.
            if literals[0] == literal {
                literals.swap(0, 1);
            }
            let first = literals[0];
            if value(first) == Some(true) {
                return true;
            }
            // Watch another literal that is not false, if there is one.
            if let Some(other) = (2..literals.len()).find(|other| value(literals[*other]) != Some(false)) {
                literals.swap(1, other);
                let watched = literals[1];
                self.watches[watched as usize].push(at);
                return false;
            }
            if value(first) == Some(false) {
                conflict = Some(at);
            } else {
                // This is `set`, which cannot be called while the clause is borrowed.
                self.values[first as usize / 2] = Some(first.is_multiple_of(2));
                self.reasons[first as usize / 2] = at;
                self.levels[first as usize / 2] = self.limits.len() as u32;
                self.trail.push(first);
            }
            true
        });
        // The list needs no merging: clauses move only to literals that are not false, so nothing was added to it.
        self.watches[literal as usize] = watching;
        conflict
    }

    /// Learns the clause of the first unique implication point, backtracks to where the clause leaves one literal open,
    /// and sets that literal.
    fn learn(&mut self, conflict: u32) {
        let level = self.limits.len() as u32;
        // Place 0 is kept for the literal of the unique implication point.
        let mut learnt = vec![0];
        let mut parents = vec![conflict];
        let mut seen = Vec::new();
        let mut open = 0;
        let mut at = self.trail.len();
        let mut clause = conflict;
        loop {
            for place in 0..self.clauses[clause as usize].literals.len() {
                let literal = self.clauses[clause as usize].literals[place];
                let choice = literal as usize / 2;
                if self.marked[choice] || self.value(literal) != Some(false) {
                    continue;
                }
                self.marked[choice] = true;
                seen.push(choice);
                // Literals that are false without any decision are left out of the clause, but their reasons count for
                // the core.
                if self.levels[choice] == 0 {
                    parents.push(self.reasons[choice]);
                    continue;
                }
                self.bump(choice);
                if self.levels[choice] == level {
                    open += 1;
                } else {
                    learnt.push(literal);
                }
            }
            loop {
                at -= 1;
                if self.marked[self.trail[at] as usize / 2] {
                    break;
                }
            }
            open -= 1;
            if open == 0 {
                break;
            }
            clause = self.reasons[self.trail[at] as usize / 2];
            parents.push(clause);
        }
        learnt[0] = negate(self.trail[at]);
        for choice in seen {
            self.marked[choice] = false;
        }
        // The second watched literal is the latest of the others, because backtracking undoes it first.
        learnt[1..].sort_by_key(|literal| std::cmp::Reverse(self.levels[*literal as usize / 2]));
        let back = learnt.get(1).map_or(0, |literal| self.levels[*literal as usize / 2]);
        self.backtrack(back);
        let first = learnt[0];
        let clause = self.add(learnt, parents);
        self.set(first, clause);
        self.increment /= 0.95;
    }

    /// Undoes all decisions after the first `level`.
    fn backtrack(&mut self, level: u32) {
        let Some(&(trail, edges)) = self.limits.get(level as usize) else { return };
        for literal in self.trail.drain(trail..) {
            let choice = literal as usize / 2;
            self.values[choice] = None;
            self.heap.insert(choice as u32);
        }
        self.order.truncate(edges);
        self.limits.truncate(level as usize);
        self.clauses_seen = trail;
        self.graph_seen = trail;
    }

    fn bump(&mut self, choice: usize) {
        // Scaling all activities keeps their order and prevents an overflow.
        if self.heap.bump(choice as u32, self.increment) > 1e100 {
            self.heap.scale(1e-100);
            self.increment *= 1e-100;
        }
    }

    fn next_choice(&mut self) -> Option<u32> {
        loop {
            let choice = self.heap.pop()?;
            if self.values[choice as usize].is_none() {
                return Some(choice);
            }
        }
    }

    /// The way of a choice whose edges contradict the current order the least.
    fn likely(&self, choice: u32) -> Literal {
        let against = |literal: Literal| {
            self.edges[literal as usize].iter().filter(|(from, to)| !self.order.agrees(*from, *to)).count()
        };
        if against(2 * choice) <= against(2 * choice + 1) { 2 * choice } else { 2 * choice + 1 }
    }

    /// The choices that a conflict without any decision rests on: those in given clauses and cycles of its derivation.
    fn core(&self, conflict: u32) -> Vec<u32> {
        let mut needed = vec![false; self.clauses.len()];
        let mut choices = vec![false; self.values.len()];
        let mut next = vec![conflict];
        while let Some(at) = next.pop() {
            if at == NONE || std::mem::replace(&mut needed[at as usize], true) {
                continue;
            }
            let Clause { literals, parents } = &self.clauses[at as usize];
            next.extend(parents);
            for literal in literals {
                let choice = *literal as usize / 2;
                if parents.is_empty() {
                    choices[choice] = true;
                }
                if self.values[choice].is_some() && self.levels[choice] == 0 {
                    next.push(self.reasons[choice]);
                }
            }
        }
        (0..).zip(choices).filter(|(_, needed)| *needed).map(|(choice, _)| choice).collect()
    }
}

/// The length of a run between restarts, in units, by its number from 1: 1, 1, 2, 1, 1, 2, 4, …
fn luby(mut index: u64) -> u64 {
    loop {
        let size = (index + 1).next_power_of_two();
        if index + 1 == size {
            return size / 2;
        }
        index -= size / 2 - 1;
    }
}

/// Choices by activity, the most active first. Among equals, the lowest number comes first.
struct Heap {
    activity: Vec<f64>,
    queue: Vec<u32>,
    /// By choice: its place in the queue, or [`NONE`].
    places: Vec<u32>,
}

impl Heap {
    fn new(count: usize) -> Self {
        let all = 0..count as u32;
        Self { activity: vec![0.0; count], queue: all.clone().collect(), places: all.collect() }
    }

    fn precedes(&self, one: u32, other: u32) -> bool {
        let (left, right) = (self.activity[one as usize], self.activity[other as usize]);
        left > right || (left == right && one < other)
    }

    fn put(&mut self, place: usize, choice: u32) {
        self.queue[place] = choice;
        self.places[choice as usize] = place as u32;
    }

    fn rise(&mut self, mut place: usize) {
        let choice = self.queue[place];
        while place > 0 && self.precedes(choice, self.queue[(place - 1) / 2]) {
            self.put(place, self.queue[(place - 1) / 2]);
            place = (place - 1) / 2;
        }
        self.put(place, choice);
    }

    fn sink(&mut self, mut place: usize) {
        let choice = self.queue[place];
        loop {
            let mut child = 2 * place + 1;
            if child >= self.queue.len() {
                break;
            }
            if child + 1 < self.queue.len() && self.precedes(self.queue[child + 1], self.queue[child]) {
                child += 1;
            }
            if !self.precedes(self.queue[child], choice) {
                break;
            }
            self.put(place, self.queue[child]);
            place = child;
        }
        self.put(place, choice);
    }

    fn insert(&mut self, choice: u32) {
        if self.places[choice as usize] == NONE {
            self.queue.push(choice);
            self.rise(self.queue.len() - 1);
        }
    }

    fn pop(&mut self) -> Option<u32> {
        let first = *self.queue.first()?;
        let last = self.queue.pop()?;
        self.places[first as usize] = NONE;
        if last != first {
            self.put(0, last);
            self.sink(0);
        }
        Some(first)
    }

    fn bump(&mut self, choice: u32, increment: f64) -> f64 {
        self.activity[choice as usize] += increment;
        let place = self.places[choice as usize];
        if place != NONE {
            self.rise(place as usize);
        }
        self.activity[choice as usize]
    }

    fn scale(&mut self, factor: f64) {
        self.activity.iter_mut().for_each(|activity| *activity *= factor);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn solve(choices: usize, clauses: &[Vec<Literal>]) -> Outcome {
        Solver::new(Vec::new(), &[], vec![Vec::new(); 2 * choices])
            .solve(clauses.to_vec(), &mut Budget::new(100_000_000, &mut || false))
    }

    #[test]
    fn seven_do_not_fit_into_six() {
        // The pigeonhole principle: choice 6 p + h puts pigeon p into hole h. This takes many conflicts, and so
        // restarts.
        let mut clauses: Vec<Vec<Literal>> =
            (0..7).map(|pigeon| (0..6).map(|hole| 2 * (6 * pigeon + hole)).collect()).collect();
        for hole in 0..6 {
            for one in 0..7 {
                clauses.extend((0..one).map(|other| vec![2 * (6 * one + hole) + 1, 2 * (6 * other + hole) + 1]));
            }
        }
        assert_eq!(solve(42, &clauses), Outcome::Refuted((0..42).collect()));
        clauses.remove(0);
        assert!(matches!(solve(42, &clauses), Outcome::Satisfied(_)));
    }

    #[test]
    fn agrees_with_trying_all() {
        bolero::check!().with_type::<Vec<[u8; 3]>>().with_iterations(effort::scaled(3_000)).for_each(|clauses| {
            let clauses: Vec<Vec<Literal>> =
                clauses.iter().map(|clause| clause.iter().map(|literal| u32::from(*literal) % 14).collect()).collect();
            let holds = |ways: u32, literal: Literal| (ways >> (literal / 2) & 1 == 1) == literal.is_multiple_of(2);
            let fits = |ways: u32| clauses.iter().all(|clause| clause.iter().any(|literal| holds(ways, *literal)));
            match solve(7, &clauses) {
                Outcome::Satisfied(ways) => {
                    assert!(fits(ways.iter().enumerate().map(|(at, way)| u32::from(*way) << at).sum()));
                }
                Outcome::Refuted(core) => {
                    assert!(!(0..1 << 7).any(fits) && core.iter().all(|choice| *choice < 7));
                }
                Outcome::Spent => panic!("the budget suffices"),
            }
        });
    }
}
