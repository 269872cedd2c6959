//! Leaves the choice between an index and another path to the execution.
//!
//! `created > $1` may select ten rows or all, and `name LIKE $1` may begin with a wildcard. A plan serves all values, and either
//! choice can cost thirty times as much as the other. So the plan has both scans. A subquery looks whether the range of the index has
//! more entries than are worth a lookup each, and a [gate](Expr::is_gate) before each scan lets only one of them run:
//!
//! ```text
//! Union all
//! └─ Filter: NOT EXISTS (a 15,001st entry with created > $1)
//!    └─ Index lookup: created > $1
//! └─ Filter: EXISTS (the same subquery, which runs once)
//!    └─ Scan where created > $1
//! ```
//!
//! The look reads only the index, and costs a few percent of the scan that it may save.

use std::ops::Bound;

use super::conjuncts::is_repeatable;
use super::facts::Facts;
use super::ranges::has_unknown_prefix;
use super::unions::concatenated;
use crate::algebra::{Access, Expr, KeyRange, Node, Scan, Subquery, SubqueryKind, Unary};

knob! {
    /// If the other path costs less than so many lookups, nothing can be gained.
    FEWEST_ROWS = "optimizer.gated_from", 16, at least 0
}

impl Facts<'_> {
    /// Adds a gated index to the `other` path, which the estimates have chosen, if a range has values that they cannot know.
    pub(super) fn gated(&self, unplanned: &Scan, other: Scan) -> Node {
        let is_whole = other.access == Access::all();
        let may_be_wide = |path: &Scan| match &path.access.ranges[..] {
            [range] => has_unknown_prefix(range) || is_whole && has_unknown_bound(range),
            _ => false,
        };
        let may_gate = self.planner.index_scan && unplanned.filter.iter().all(is_repeatable);
        let path = self.paths(unplanned).into_iter().filter(|path| may_gate && may_be_wide(path));
        let path = path.min_by(|a, b| self.looked_at(a).total_cmp(&self.looked_at(b)));
        let most = self.way_cost(&other, self.looked_at(&other));
        let other = Node::Scan(Box::new(other));
        let Some(path) = path else { return other };
        let start = self.way_cost(&path, 0.0);
        // Beyond so many rows, the path costs more than the other one.
        let rows = ((most - start) / (self.way_cost(&path, 1.0) - start)).min(self.rows(&path.table));
        if rows < FEWEST_ROWS.get() as f64 {
            return other;
        }
        let is_wide = has_more_rows(&path, rows as i64);
        let is_narrow = Expr::Unary(Unary::Not, Box::new(is_wide.clone()));
        let behind = |gate: Expr, input| Node::Filter { input: Box::new(input), predicate: gate.attempted() };
        concatenated(behind(is_narrow, Node::Scan(Box::new(path))), behind(is_wide, other))
    }
}

pub(super) fn has_unknown_bound(range: &KeyRange) -> bool {
    [&range.low, &range.high].into_iter().any(|bound| match bound {
        Bound::Included(value) | Bound::Excluded(value) => !matches!(value, Expr::Constant(_)),
        Bound::Unbounded => false,
    })
}

/// Whether the ranges of a scan have more than so many rows. That cannot fail, because a bound that fails only widens its range.
fn has_more_rows(scan: &Scan, rows: i64) -> Expr {
    let access = Access { only: scan.access.index.is_some(), ..scan.access.clone() };
    let mut input = Node::Scan(Box::new(Scan { columns: Vec::new(), access, filter: None, ..scan.clone() }));
    input.shift_outer(1);
    let plan = Node::Limit { input: Box::new(input), offset: Some(Expr::Constant(rows.into())), limit: None };
    Expr::Subquery(Box::new(Subquery::new(SubqueryKind::Exists, plan)))
}

/// The scan for a wide range in what [`Facts::gated`] has made. Alone, it has all rows too.
pub(super) fn wide_scan(node: &Node) -> Option<&Scan> {
    let Node::Set { left, right, .. } = node else { return None };
    match [&**left, &**right] {
        [Node::Filter { predicate: is_narrow, .. }, Node::Filter { input, predicate: is_wide }]
            if is_wide.is_gate()
                && matches!(is_narrow.without_attempt(), Expr::Unary(Unary::Not, inner) if **inner == *is_wide.without_attempt())
                && let Node::Scan(scan) = &**input =>
        {
            Some(scan)
        }
        _ => None,
    }
}
