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
use super::ranges::is_doubtful;
use super::unions::concatenated;
use crate::algebra::{Access, Expr, KeyRange, Node, Scan, Subquery, SubqueryKind, Unary};

/// If the other path costs less than so many lookups, nothing can be gained.
const FEWEST_ROWS: f64 = 16.0;

impl Facts<'_> {
    /// The `plain` path of a scan, or a gated one beside it.
    pub(super) fn gated(&self, unplanned: &Scan, plain: Scan) -> Node {
        let is_whole = plain.access == Access::all();
        let is_open = |path: &Scan| matches!(&path.access.ranges[..], [range] if is_doubtful(range) || is_whole && has_unknown_bound(range));
        let may_gate = self.planner.index_scan && unplanned.filter.iter().all(is_repeatable);
        let path = self.paths(unplanned).into_iter().filter(|path| may_gate && is_open(path));
        let path = path.min_by(|a, b| self.looked_at(a).total_cmp(&self.looked_at(b)));
        let most = self.way_cost(&plain, self.looked_at(&plain));
        let plain = Node::Scan(Box::new(plain));
        let Some(path) = path else { return plain };
        let start = self.way_cost(&path, 0.0);
        // Beyond so many rows, the path costs more than the plain one.
        let rows = ((most - start) / (self.way_cost(&path, 1.0) - start)).min(self.rows(&path.table));
        if rows < FEWEST_ROWS {
            return plain;
        }
        let is_wide = has_more_rows(&path, rows as i64);
        let is_narrow = Expr::Unary(Unary::Not, Box::new(is_wide.clone()));
        let behind = |gate: Expr, input| Node::Filter { input: Box::new(input), predicate: gate.attempted() };
        concatenated(behind(is_narrow, Node::Scan(Box::new(path))), behind(is_wide, plain))
    }
}

fn has_unknown_bound(range: &KeyRange) -> bool {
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

/// The plain scan of what [`Facts::gated`] has made.
pub(super) fn plain_scan(node: &Node) -> Option<&Scan> {
    let Node::Set { right, .. } = node else { return None };
    let Node::Filter { input, predicate } = &**right else { return None };
    if let Node::Scan(scan) = &**input
        && predicate.is_gate()
    {
        Some(scan)
    } else {
        None
    }
}
