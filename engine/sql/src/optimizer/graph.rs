//! The join graph: relations, and the conditions between them.
//!
//! Columns are numbered across all relations, in the order of the statement.

use std::collections::BTreeSet;

use super::edges::Edge;
use super::estimate::Estimate;
use super::facts::origin;
use crate::algebra::{Binary, Expr, JoinKind, Node, Scan};

/// A set of relations, with one bit for each.
pub(super) type Relations = u128;

/// An input of the joins.
pub(super) struct Relation {
    /// The scan before planning, from which a lookup join derives its own access path. `None` if the relation is not a
    /// scan.
    pub raw: Option<Scan>,
    /// The planned input.
    pub node: Node,
    pub estimate: Estimate,
    /// `Inner`, or `Semi` or `Anti` for the right side of such a join.
    pub kind: JoinKind,
    /// The number of its first column.
    pub base: usize,
    /// For a semijoin or antijoin: its condition.
    pub on: Vec<Expr>,
    /// For a semijoin or antijoin: the relations that must be joined before it.
    pub needs: Relations,
    /// For a semijoin or antijoin: the fraction of left rows that it keeps.
    pub share: f64,
}

/// A join condition that cannot fail and reads at least two relations, other than an equality of columns.
pub(super) struct Condition {
    pub expr: Expr,
    pub relations: Relations,
    /// Its selectivity.
    pub share: f64,
}

#[derive(Clone, Copy, PartialEq)]
pub(super) enum Method {
    NestedLoop,
    Lateral,
    Hash,
    Merge,
}

/// The best tree found for a set of relations.
#[derive(Clone, Copy)]
pub(super) struct Part {
    pub relations: Relations,
    pub rows: f64,
    pub cost: f64,
    /// The sides of the topmost join, and its method; `None` for a single relation.
    pub join: Option<(Relations, Relations, Method)>,
}

#[derive(Default)]
pub(super) struct Graph {
    pub relations: Vec<Relation>,
    pub conditions: Vec<Condition>,
    /// The pairs of equal columns in different relations, each with its lower number first.
    pub equal: BTreeSet<(usize, usize)>,
    pub edges: Vec<Edge>,
    /// Conditions for after all joins, in evaluation order: those that can fail, or read fewer than two relations.
    pub last: Vec<Expr>,
    /// The relation of each column, by the column's number.
    pub owners: Vec<usize>,
}

impl Relation {
    pub fn is_inner(&self) -> bool {
        self.kind == JoinKind::Inner
    }

    /// Takes the planned input out, with the numbers of its columns.
    pub fn take(&mut self) -> (Node, Vec<usize>) {
        let columns = (self.base..self.base + self.node.width()).collect();
        (std::mem::replace(&mut self.node, Node::Nothing { width: 0 }), columns)
    }
}

impl Graph {
    /// The table column that a column comes from.
    pub fn origin(&self, column: usize) -> Option<(&Scan, usize)> {
        let relation = &self.relations[self.owners[column]];
        let column = column - relation.base;
        // A scan may have become a union of scans.
        origin(&relation.node, column).or_else(|| relation.raw.as_ref().map(|scan| (scan, scan.columns[column])))
    }

    /// The relations whose columns a condition reads.
    pub fn relations_of(&self, condition: &Expr) -> Relations {
        let mut relations = 0;
        condition.for_each_column(&mut |column| relations |= 1 << self.owners[column]);
        relations
    }

    /// The estimated number of rows after joining some relations. It does not depend on the join order, so that all
    /// trees over one set are compared by cost alone.
    pub fn rows(&self, relations: Relations) -> f64 {
        let own = self.relations.iter().enumerate().filter(|(number, _)| relations >> number & 1 == 1);
        let mut own =
            own.map(|(_, relation)| if relation.is_inner() { relation.estimate.rows } else { relation.share });
        let within = self.conditions.iter().filter(|condition| condition.relations & !relations == 0);
        let mut shares = within.map(|condition| condition.share).chain(self.shares_of_edges(relations));
        // Alternate between growing and shrinking factors: the product of many large tables alone would overflow to
        // infinity.
        let mut rows = 1.0;
        while let Some(factor) =
            if rows > 1.0 { shares.next().or_else(|| own.next()) } else { own.next().or_else(|| shares.next()) }
        {
            rows *= factor;
        }
        rows
    }

    /// The conditions to check when two parts are joined: those that read both sides. For a semijoin, its own
    /// condition.
    pub fn between(&self, left: Relations, right: Relations) -> Vec<&Expr> {
        if let Some(semijoin) = self.semijoin(right) {
            return semijoin.on.iter().collect();
        }
        let others = self.conditions.iter().filter(|condition| connects(condition.relations, left, right));
        let mut conditions = self.equalities_between(left, right);
        conditions.extend(others.map(|condition| &condition.expr));
        conditions
    }

    pub fn are_connected(&self, left: Relations, right: Relations) -> bool {
        if let Some(semijoin) = self.semijoin(right) {
            return !semijoin.on.is_empty();
        }
        self.edges.iter().any(|edge| connects(edge.relations, left, right))
            || self.conditions.iter().any(|condition| connects(condition.relations, left, right))
    }

    /// The relation, if the part is the right side of a semijoin or antijoin.
    fn semijoin(&self, part: Relations) -> Option<&Relation> {
        let single = part.is_power_of_two().then(|| &self.relations[part.trailing_zeros() as usize]);
        single.filter(|relation| !relation.is_inner())
    }

    /// The sides of an equality that can serve as hash keys: the expression over the left part, then that over the
    /// right.
    pub fn keys<'e>(&self, condition: &'e Expr, left: Relations, right: Relations) -> Option<(&'e Expr, &'e Expr)> {
        let Expr::Binary(Binary::Equal, a, b) = condition else { return None };
        let (of_a, of_b) = (self.relations_of(a), self.relations_of(b));
        let within = |relations: Relations, part: Relations| relations != 0 && relations & !part == 0;
        if within(of_a, left) && within(of_b, right) {
            Some((a, b))
        } else if within(of_a, right) && within(of_b, left) {
            Some((b, a))
        } else {
            None
        }
    }
}

/// Whether a condition over these relations reads both parts, and nothing else.
fn connects(relations: Relations, left: Relations, right: Relations) -> bool {
    relations & !(left | right) == 0 && relations & left != 0 && relations & right != 0
}
