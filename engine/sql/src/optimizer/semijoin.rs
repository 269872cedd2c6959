//! Turns semijoins into inner joins, whose sides can change places.
//!
//! A semijoin reads its whole left side. For `orders WHERE customer IN (SELECT …)` it is better to begin with the few
//! customers, and look up their orders. An inner join gives the same rows if no customer occurs twice.

use super::conjuncts::equal_columns;
use super::estimate::weight;
use super::facts::Facts;
use super::graph::Graph;
use crate::algebra::{Expr, JoinKind, Node};

impl Facts<'_> {
    /// Makes an inner join of the graph's last relation, if that is a semijoin by equal columns, and has no duplicates or
    /// gains from removing them.
    pub(super) fn free_semijoin(&self, graph: &mut Graph) {
        let number = graph.relations.len() - 1;
        let relation = &graph.relations[number];
        let base = relation.base;
        let sides = |condition| {
            let (a, b) = equal_columns(condition)?;
            Some((a.min(b), a.max(b).checked_sub(base)?)).filter(|(left, _)| *left < base)
        };
        let Some((left, mut right)): Option<(Vec<usize>, Vec<usize>)> = relation.on.iter().map(sides).collect() else {
            return;
        };
        if relation.kind != JoinKind::Semi || left.is_empty() {
            return;
        }
        if !is_unique(&relation.node, &right) {
            let partner = &graph.relations[graph.owners[left[0]]];
            let on: Vec<&Expr> = relation.on.iter().collect();
            let Some(lookup) = self.lookup(partner, &on, &|column| column) else { return };
            let each = weight::BUILD + weight::START + self.estimate(&Node::Scan(Box::new(lookup))).cost;
            if relation.estimate.cost + relation.estimate.rows * each >= self.cost_as_semijoin(graph, left[0]) {
                return;
            }
            let relation = &mut graph.relations[number];
            let exprs = right.into_iter().map(Expr::Column).collect();
            let input = Box::new(Node::Project { input: Box::new(relation.take().0), exprs });
            relation.node = Node::Distinct { input };
            relation.raw = None;
            relation.estimate = self.estimate(&relation.node);
            graph.owners.resize(base + left.len(), number);
            right = (0..left.len()).collect();
        }
        graph.relations[number].kind = JoinKind::Inner;
        graph.relations[number].on.clear();
        graph.equal.extend(left.into_iter().zip(right).map(|(left, right)| (left, base + right)));
    }

    /// About the least that the semijoin with the relation of a column costs, by lookups or by a hash table.
    fn cost_as_semijoin(&self, graph: &Graph, column: usize) -> f64 {
        let left = graph.relations[graph.owners[column]].estimate;
        let right = graph.relations.last().expect("it is the semijoin");
        let hashed = right.estimate.cost + left.rows * weight::PROBE;
        let lookup = self.lookup(right, &right.on.iter().collect::<Vec<_>>(), &|column| column);
        left.cost + lookup.map_or(hashed, |_| hashed.min(left.rows * (weight::START + weight::SEEK)))
    }
}

/// Whether no two rows have the same values in these columns. A unique index does not prove that: a transaction can see
/// its own row beside one that will make its commit fail.
fn is_unique(node: &Node, columns: &[usize]) -> bool {
    match node {
        Node::Scan(scan) => {
            let key = &scan.table.primary_key;
            !key.is_empty() && key.iter().all(|part| columns.iter().any(|&column| scan.columns[column] == *part))
        }
        Node::Filter { input, .. } | Node::Sort { input, .. } | Node::Limit { input, .. } => is_unique(input, columns),
        Node::Aggregate(aggregate) => (0..aggregate.groups.len()).all(|group| columns.contains(&group)),
        _ => false,
    }
}
