//! Moves the conjuncts that all branches of an OR share in front of it.
//!
//! `(a = b AND x) OR (a = b AND y)` becomes `a = b AND (x OR y)`, so that later steps find the equality for a join or an
//! index. A conjunct that can fail moves only if the first branch begins with it: there it was evaluated for the same rows.

use super::conjuncts::{all, is_order};
use super::fallible::can_fail;
use super::fold::fold_expr;
use crate::algebra::{Binary, Expr, Node, PlanBudget};

/// Factors the conditions of all filters and joins, subqueries included.
pub(super) fn factor(node: &mut Node, budget: &PlanBudget<'_>) {
    match node {
        Node::Filter { predicate, .. } => factor_condition(predicate, budget),
        Node::Join(join) => join.on.iter_mut().for_each(|on| factor_condition(on, budget)),
        _ => {}
    }
    node.for_each_expr_mut(&mut |expr| factor_subqueries(expr, budget));
    node.for_each_input_mut(&mut |input, _| factor(input, budget));
}

fn factor_subqueries(expr: &mut Expr, budget: &PlanBudget<'_>) {
    expr.for_each_operand_mut(&mut |expr| factor_subqueries(expr, budget));
    if let Expr::Subquery(subquery) = expr {
        factor(&mut subquery.plan, budget);
    }
}

/// Works from the leaves up, so a chain of ORs is factored pair by pair.
fn factor_condition(condition: &mut Expr, budget: &PlanBudget<'_>) {
    let Expr::Binary(op @ (Binary::And | Binary::Or), first, second) = condition else { return };
    factor_condition(first, budget);
    factor_condition(second, budget);
    if *op == Binary::Or
        && let Some(factored) = factored(first, second, budget)
    {
        *condition = factored;
    }
}

/// `first OR second` with the shared conjuncts in front; `None` if there are none that may move.
fn factored(first: &Expr, second: &Expr, budget: &PlanBudget<'_>) -> Option<Expr> {
    let (mut shared, mut own, mut others) = (Vec::new(), Vec::new(), conjuncts(second));
    for conjunct in conjuncts(first) {
        if !budget.allows(others.len()) {
            return None;
        }
        let is_shared = others.iter().any(|other| is_same(conjunct, other));
        if is_shared && (own.is_empty() || !can_fail(conjunct)) {
            others.retain(|other| !is_same(conjunct, other));
            shared.push(conjunct);
        } else {
            own.push(conjunct);
        }
    }
    if shared.is_empty() || first.has_effects() || second.has_effects() {
        return None;
    }
    let mut result: Vec<Expr> = shared.into_iter().cloned().collect();
    // A branch without conjuncts of its own is true, and then so is the OR.
    if let [Some(own), Some(others)] = [own, others].map(|rest| all(rest.into_iter().cloned().collect())) {
        let mut rest = Expr::Binary(Binary::Or, Box::new(own), Box::new(others));
        // Equalities of one column become a list.
        fold_expr(&mut rest, budget);
        result.push(rest);
    }
    all(result)
}

fn conjuncts(condition: &Expr) -> Vec<&Expr> {
    match condition {
        Expr::Binary(Binary::And, a, b) => [conjuncts(a), conjuncts(b)].concat(),
        other => vec![other],
    }
}

/// Whether two conditions are the same, perhaps with their sides swapped.
fn is_same(a: &Expr, b: &Expr) -> bool {
    match (a, b) {
        (Expr::Binary(op, left, right), Expr::Binary(other, second, first)) if left == first && right == second => {
            is_order(*op) && op.mirrored() == *other || a == b
        }
        _ => a == b,
    }
}
