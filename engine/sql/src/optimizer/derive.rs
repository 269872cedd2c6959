//! Derives filters for single tables from an OR over several.
//!
//! `(a.x = 1 AND b.y = 2) OR (a.x = 3 AND b.y = 4)` can be tested only after the join. But it implies `a.x IN (1, 3)` and
//! `b.y IN (2, 4)`, which the scans can test. The OR itself stays. Unlike a conjunctive normal form, the derived filters
//! together are never longer than the OR.

use std::ops::Range;

use super::normal::{is_movable, normal};
use crate::algebra::{Binary, Expr, JoinKind, JoinMethod, Node, PlanBudget};

/// Adds what the ORs among the conditions imply for the tables of one side of a join. `offset` is the position of that
/// side's first column.
pub(super) fn derive(conditions: &mut Vec<Expr>, side: &Node, offset: usize, budget: &PlanBudget<'_>) {
    let mut derived = Vec::new();
    for condition in conditions.iter().filter(|condition| matches!(condition, Expr::Binary(Binary::Or, ..))) {
        for columns in inputs(side, offset).into_iter().take_while(|_| budget.allows(0)) {
            derived.extend(implied_filter(condition, &|column| columns.contains(&column)));
        }
    }
    for filter in derived {
        if budget.allows(conditions.len()) && !conditions.contains(&filter) && budget.reserve(filter.size()) {
            conditions.push(filter);
        }
    }
}

/// The columns of each input of a tree of inner joins.
fn inputs(node: &Node, offset: usize) -> Vec<Range<usize>> {
    match node {
        Node::Join(join) if join.kind == JoinKind::Inner && join.method != JoinMethod::Lateral => {
            [inputs(&join.left, offset), inputs(&join.right, offset + join.left.width())].concat()
        }
        other => std::iter::once(offset..offset + other.width()).collect(),
    }
}

/// A condition over some columns that is true wherever `condition` is. `None` if there is none, or if `condition` reads
/// no other columns anyway.
pub(super) fn implied_filter(condition: &Expr, is_own: &dyn Fn(usize) -> bool) -> Option<Expr> {
    if reads_only(condition, is_own) || condition.has_effects() {
        return None;
    }
    weakened(condition, is_own).map(|filter| normal(filter, &|_| None))
}

fn weakened(condition: &Expr, is_own: &dyn Fn(usize) -> bool) -> Option<Expr> {
    match condition {
        Expr::Binary(op @ (Binary::And | Binary::Or), a, b) => match (weakened(a, is_own), weakened(b, is_own)) {
            (Some(a), Some(b)) => Some(Expr::Binary(*op, Box::new(a), Box::new(b))),
            (a, b) if *op == Binary::And => a.or(b),
            // One branch admits any row.
            _ => None,
        },
        test => (reads_only(test, is_own) && is_movable(test)).then(|| test.clone()),
    }
}

/// Whether an expression reads some of these columns, and no others.
fn reads_only(expr: &Expr, is_own: &dyn Fn(usize) -> bool) -> bool {
    let (mut some, mut only) = (false, true);
    expr.for_each_column(&mut |column| {
        some = true;
        only &= is_own(column);
    });
    some && only
}
