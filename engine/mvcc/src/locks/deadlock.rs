//! Finds cycles in the wait-for graph, and breaks them.
//!
//! Only a request that begins to wait can close a cycle, so the search starts there, at once. A cycle among holders is a
//! deadlock, and its youngest transaction is aborted. A cycle that passes through the order of the queue is none: one of its
//! requests overtakes the others.

use std::collections::{BTreeMap, VecDeque};

use super::{Answer, Lock, Owner, Table};
use engine_base::check;

#[derive(Clone)]
struct Edge {
    waiter: Owner,
    wanted: Lock,
    /// Whether the waiter only waits for an earlier request.
    is_in_queue: bool,
}

impl Table {
    /// Breaks all cycles through a waiter. Returns whether there was one.
    pub(super) fn break_cycles(&mut self, owner: Owner) -> bool {
        let mut has_broken = false;
        while let Some(mut cycle) = self.cycle(owner) {
            has_broken = true;
            if let Some(edge) = cycle.iter().find(|edge| edge.is_in_queue) {
                probe!("a request overtakes another one that waits for its owner");
                self.waiters.get_mut(&edge.waiter).expect("each owner in a cycle waits").overtakes = true;
                continue;
            }
            probe!("a deadlock was found");
            let youngest = (0..cycle.len()).max_by_key(|at| self.waiters[&cycle[*at].waiter].wanted.began);
            cycle.rotate_left(youngest.expect("a cycle has edges"));
            let victim = cycle[0].waiter;
            if check::is_on() {
                let waits: Vec<_> = cycle.iter().map(|edge| (edge.waiter, &edge.wanted)).collect();
                self.check_deadlock(&waits);
            }
            self.dequeue(victim);
            let cycle = cycle.into_iter().map(|edge| (edge.waiter.session, edge.wanted)).collect();
            self.answers.push((victim, Answer::Deadlock(cycle)));
        }
        has_broken
    }

    /// A shortest cycle from an owner back to it.
    fn cycle(&self, start: Owner) -> Option<Vec<Edge>> {
        let (mut reached, mut next) = (BTreeMap::<Owner, Edge>::new(), VecDeque::from([start]));
        while !reached.contains_key(&start) {
            let owner = next.pop_front()?;
            let Some(waiter) = self.waiters.get(&owner) else { continue };
            let holders = self.holding(owner, &waiter.wanted).map(|edge| (edge, false));
            for ((other, wanted), is_in_queue) in holders.chain(self.ahead(waiter).map(|edge| (edge, true))) {
                reached.entry(other).or_insert_with(|| {
                    next.push_back(other);
                    Edge { waiter: owner, wanted: wanted.clone(), is_in_queue }
                });
            }
        }
        let before = |edge: &&Edge| reached.get(&edge.waiter).filter(|_| edge.waiter != start);
        let mut cycle: Vec<Edge> = std::iter::successors(reached.get(&start), before).cloned().collect();
        cycle.reverse();
        Some(cycle)
    }
}
