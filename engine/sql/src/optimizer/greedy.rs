//! Greedy join ordering, for too many relations to try all orders: joins two parts at a time until one is left.
//!
//! Each step takes the join that adds the least cost (after Fegaras, 1998). Cross products come last: the estimate for
//! a filtered table may be far too low, and a product multiplies such errors.

use std::collections::BTreeMap;

use super::facts::Facts;
use super::graph::{Graph, Part, Relations};

/// A join of two parts, with the cost it adds beyond those of its sides.
type Candidate = (f64, Part);

impl Facts<'_> {
    /// Adds the parts of one tree over all relations to `best`, which has the single relations.
    pub(super) fn greedy(&self, graph: &Graph, best: &mut BTreeMap<Relations, Part>) {
        let mut parts: Vec<Relations> = (0..graph.relations.len()).map(|number| 1 << number).collect();
        let mut candidates = Vec::new();
        for (position, &part) in parts.iter().enumerate() {
            self.connect(graph, best, part, &parts[..position], &mut candidates);
        }
        while parts.len() > 1 {
            // No condition connects any two parts: take the cheapest cross product.
            let next = least(&candidates).unwrap_or_else(|| {
                let pairs = parts.iter().flat_map(|&a| parts.iter().map(move |&b| (a, b))).filter(|(a, b)| a != b);
                let products: Vec<Candidate> =
                    pairs.filter_map(|(left, right)| self.candidate(graph, best, left, right)).collect();
                least(&products).expect("any two parts can be joined, semijoins last")
            });
            let joined = next.relations;
            best.insert(joined, next);
            // Candidates that use either side are gone; add those of the new part.
            parts.retain(|part| part & joined == 0);
            candidates.retain(|(_, other)| other.relations & joined == 0);
            self.connect(graph, best, joined, &parts, &mut candidates);
            parts.push(joined);
        }
    }

    /// Adds the possible joins between a part and others that share a condition with it.
    fn connect(
        &self,
        graph: &Graph,
        best: &BTreeMap<Relations, Part>,
        part: Relations,
        others: &[Relations],
        candidates: &mut Vec<Candidate>,
    ) {
        for &other in others {
            let connected = [(other, part), (part, other)].into_iter().filter(|&(a, b)| graph.are_connected(a, b));
            candidates.extend(connected.filter_map(|(left, right)| self.candidate(graph, best, left, right)));
        }
    }

    fn candidate(
        &self,
        graph: &Graph,
        best: &BTreeMap<Relations, Part>,
        left: Relations,
        right: Relations,
    ) -> Option<Candidate> {
        let part = self.joined(graph, best, left, right)?;
        let cost = |side: Relations| match best.get(&side) {
            Some(part) => part.cost,
            // The right side of a semijoin has no entry of its own.
            None => graph.relations[side.trailing_zeros() as usize].estimate.cost,
        };
        Some((part.cost - cost(left) - cost(right), part))
    }
}

/// The cheapest candidate; the first one if several are equal.
fn least(candidates: &[Candidate]) -> Option<Part> {
    candidates.iter().min_by(|(a, _), (b, _)| a.total_cmp(b)).map(|(_, part)| *part)
}
