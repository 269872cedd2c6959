//! The equalities of columns in a join graph.
//!
//! `a.x = b.x AND b.x = c.x` implies `a.x = c.x`, so `a` and `c` can be joined first. Of the three equalities, any two
//! imply the third, which then must be neither tested nor counted in an estimate. So a set of relations uses a spanning
//! forest of its equalities (Kruskal, 1956). That prefers keys of several columns, and then the least selective
//! equalities (Swami and Schiefer, 1994).

use std::collections::BTreeMap;

use super::facts::Facts;
use super::graph::{Graph, Relations};
use crate::algebra::{Binary, Expr, PlanBudget};

/// All equalities between two relations.
pub(super) struct Edge {
    pub relations: Relations,
    equalities: Vec<Equality>,
    /// The selectivity of all of them together.
    share: f64,
}

struct Equality {
    columns: (usize, usize),
    expr: Expr,
    share: f64,
}

/// Classes of equal columns, as a disjoint-set forest: the parent of each column.
struct Classes(Vec<usize>);

impl Classes {
    fn new(graph: &Graph) -> Self {
        Self((0..graph.owners.len()).collect())
    }

    fn root(&self, mut column: usize) -> usize {
        while self.0[column] != column {
            column = self.0[column];
        }
        column
    }

    /// Returns false if the columns were known to be equal.
    fn unite(&mut self, (a, b): (usize, usize)) -> bool {
        let (a, b) = (self.root(a), self.root(b));
        self.0[a.max(b)] = a.min(b);
        a != b
    }
}

impl Facts<'_> {
    /// The edges for [`Graph::equal`], in the order in which a spanning forest takes them.
    pub(super) fn edges(&self, graph: &Graph) -> Vec<Edge> {
        let share = |exprs: &[Expr]| self.share_of_pairs(exprs, &|column| graph.origin(column));
        let mut found: BTreeMap<Relations, Vec<Equality>> = BTreeMap::new();
        for &(a, b) in &graph.equal {
            let expr = Expr::Binary(Binary::Equal, Box::new(Expr::Column(a)), Box::new(Expr::Column(b)));
            let share = share(std::slice::from_ref(&expr));
            found.entry(graph.relations_of(&expr)).or_default().push(Equality { columns: (a, b), expr, share });
        }
        let edge = |(relations, equalities): (Relations, Vec<Equality>)| {
            let exprs: Vec<Expr> = equalities.iter().map(|equality| equality.expr.clone()).collect();
            Edge { relations, equalities, share: share(&exprs) }
        };
        let mut edges: Vec<Edge> = found.into_iter().map(edge).collect();
        edges.sort_by(|a, b| b.equalities.len().cmp(&a.equalities.len()).then(b.share.total_cmp(&a.share)));
        edges
    }
}

impl Graph {
    /// Adds the equalities between relations that the others imply.
    pub fn close_equalities(&mut self, budget: &PlanBudget<'_>) {
        let mut classes = Classes::new(self);
        for &pair in &self.equal {
            classes.unite(pair);
        }
        let columns: Vec<usize> = self.equal.iter().flat_map(|&pair| <[usize; 2]>::from(pair)).collect();
        let mut known = self.equal.len();
        for &a in &columns {
            let is_partner = |b: &&usize| self.owners[a] < self.owners[**b] && classes.root(a) == classes.root(**b);
            self.equal.extend(columns.iter().filter(is_partner).map(|&b| (a, b)));
            if !budget.allows(columns.len()) || !budget.reserve(4 * (self.equal.len() - known)) {
                return;
            }
            known = self.equal.len();
        }
    }

    fn edges_within(&self, relations: Relations) -> impl Iterator<Item = &Edge> {
        self.edges.iter().filter(move |edge| edge.relations & !relations == 0)
    }

    pub fn equalities_within(&self, relations: Relations) -> impl Iterator<Item = &Expr> {
        self.edges_within(relations).flat_map(|edge| &edge.equalities).map(|equality| &equality.expr)
    }

    /// The factors of the selectivity of all equalities within a set of relations.
    pub fn shares_of_edges(&self, relations: Relations) -> impl Iterator<Item = f64> {
        let mut classes = Classes::new(self);
        self.edges_within(relations).map(move |edge| {
            let (mut share, mut is_whole) = (1.0, true);
            for equality in &edge.equalities {
                let is_new = classes.unite(equality.columns);
                share *= if is_new { equality.share } else { 1.0 };
                is_whole &= is_new;
            }
            if is_whole { edge.share } else { share }
        })
    }

    /// The equalities that a join of two parts must test, given that those within each part hold.
    pub fn equalities_between(&self, left: Relations, right: Relations) -> Vec<&Expr> {
        let within = |relations| self.edges_within(relations).flat_map(|edge| &edge.equalities);
        let mut classes = Classes::new(self);
        for equality in within(left).chain(within(right)) {
            classes.unite(equality.columns);
        }
        let mut needed = Vec::new();
        for equality in within(left | right) {
            let is_new = classes.unite(equality.columns);
            needed.extend(is_new.then_some(&equality.expr));
        }
        needed
    }
}
