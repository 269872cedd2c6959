//! Conditions as lists of conjuncts (the operands of AND), in evaluation order.

use std::cmp::Ordering;

use super::attempts::attempt;
use super::fallible::can_fail;
use crate::algebra::{Binary, Expr, Is, Node, PlanBudget, count_visits};
use crate::types::Value;

/// Appends the conjuncts of a condition to `parts`.
pub(super) fn split(condition: Expr, parts: &mut Vec<Expr>) {
    operands(Binary::And, condition, parts);
}

/// Appends the operands of a chain of ANDs, or of ORs.
pub(super) fn operands(op: Binary, condition: Expr, parts: &mut Vec<Expr>) {
    match condition {
        Expr::Binary(own, a, b) if own == op => {
            operands(op, *a, parts);
            operands(op, *b, parts);
        }
        condition => parts.push(condition),
    }
}

pub(super) fn parts(condition: Option<Expr>) -> Vec<Expr> {
    let mut parts = Vec::new();
    if let Some(condition) = condition {
        split(condition, &mut parts);
    }
    parts
}

/// How many conjuncts are chained. Longer lists become a tree of such chains, because recursion over a single chain
/// would be as deep as the list is long.
const GROUP: usize = 16;

/// Joins conditions by AND, in order; `None` if there are none.
pub(super) fn all(conditions: Vec<Expr>) -> Option<Expr> {
    connected(Binary::And, conditions)
}

/// Joins conditions by AND or by OR.
pub(super) fn connected(op: Binary, mut conditions: Vec<Expr>) -> Option<Expr> {
    while conditions.len() > GROUP {
        let mut rest = conditions.into_iter();
        conditions = std::iter::from_fn(|| chain(op, rest.by_ref().take(GROUP))).collect();
    }
    chain(op, conditions.into_iter())
}

fn chain(op: Binary, conditions: impl Iterator<Item = Expr>) -> Option<Expr> {
    conditions.reduce(|a, b| Expr::Binary(op, Box::new(a), Box::new(b)))
}

pub(super) fn filtered(input: Node, conditions: Vec<Expr>) -> Node {
    match all(conditions) {
        Some(predicate) => Node::Filter { input: Box::new(input), predicate },
        None => input,
    }
}

/// Splits conditions into those that can move below an operator, as rewritten by `below`, and those that stay. A
/// condition that can fail never overtakes one that stays, because that one may protect it from rows on which it fails.
/// In place of a condition that stays, its [`attempt`] may move.
pub(super) fn divide(
    conditions: Vec<Expr>,
    budget: &PlanBudget<'_>,
    mut below: impl FnMut(&Expr) -> Option<Expr>,
) -> (Vec<Expr>, Vec<Expr>) {
    let (mut down, mut here) = (Vec::new(), Vec::new());
    for condition in conditions {
        let blocked = !here.is_empty() && can_fail(&condition);
        if !blocked && let Some(moved) = below(&condition) {
            down.push(moved);
        } else {
            down.extend(attempt(&condition, budget).and_then(|attempt| below(&attempt)));
            here.push(condition);
        }
    }
    (down, here)
}

/// Whether an expression is fixed before the query reads its first row: constant for all rows, and unable to fail.
pub(super) fn is_known(expr: &Expr) -> bool {
    matches!(expr, Expr::Constant(_) | Expr::Parameter(_) | Expr::Outer { .. })
}

/// Whether an expression has one value during a scan. It may fail, and may have subqueries that do not read the scan's row.
pub(super) fn is_fixed(expr: &Expr) -> bool {
    if is_known(expr) {
        return true;
    }
    let mut reads_row = false;
    expr.for_each_column(&mut |_| reads_row = true);
    !reads_row && !expr.has_effects()
}

/// The copies of subqueries within copies of subqueries multiply, so only those with so many levels are made. A gate counts as a level.
const MAX_COPIED_LEVELS: usize = 3;

/// Whether a copy of an expression can be evaluated for further rows, without anybody noticing and at a small cost for the plan.
pub(super) fn is_repeatable(expr: &Expr) -> bool {
    is_repeatable_with_locks(expr, None)
}

/// Like [`is_repeatable`], but the expression may lock rows of the table with this id.
pub(super) fn is_repeatable_with_locks(expr: &Expr, table: Option<u32>) -> bool {
    let (mut is_repeatable, mut levels) = (!expr.has_effects(), 0);
    expr.walk(0, &mut |depth, part| {
        let Expr::Subquery(subquery) = part else { return };
        levels = levels.max(depth + 1);
        if depth == 0 {
            subquery.plan.for_each_node(&mut |node| {
                if let Node::Lock { locks, .. } = node {
                    is_repeatable &= locks.iter().all(|lock| Some(lock.table.id) == table);
                }
            });
        }
    });
    is_repeatable && levels <= MAX_COPIED_LEVELS
}

pub(super) fn has_query(expr: &Expr) -> bool {
    let mut found = false;
    expr.walk(0, &mut |_, part| found |= matches!(part, Expr::Subquery(_)));
    found
}

/// Whether a subquery reads a column of the row for which the expression is evaluated.
pub(super) fn has_query_of_row(expr: &Expr) -> bool {
    let mut found = false;
    expr.walk(0, &mut |depth, part| found |= matches!(part, Expr::Outer { level, .. } if *level == depth));
    found
}

/// The columns of a condition `a = b`.
pub(super) fn equal_columns(condition: &Expr) -> Option<(usize, usize)> {
    match condition {
        Expr::Binary(Binary::Equal, a, b) => match (&**a, &**b) {
            (Expr::Column(a), Expr::Column(b)) => Some((*a, *b)),
            _ => None,
        },
        _ => None,
    }
}

/// Each condition is compared with so many of the first ones. NOT IN of rows can give thousands.
const COMPARED: usize = 64;

/// Removes redundant conditions. Returns `None` if they contradict each other, so that no row passes.
pub(super) fn consistent(conditions: Vec<Expr>) -> Option<Vec<Expr>> {
    count_visits(2 * conditions.len() * conditions.len().min(COMPARED));
    let mut kept: Vec<Expr> = Vec::with_capacity(conditions.len());
    for condition in conditions {
        match condition {
            Expr::Constant(Value::Boolean(true)) => {}
            Expr::Constant(Value::Boolean(false) | Value::Null) => return None,
            condition if kept.iter().take(COMPARED).any(|other| *other == condition) && !condition.has_effects() => {}
            condition => kept.push(condition),
        }
    }
    for (nth, condition) in kept.iter().enumerate() {
        if kept[..nth.min(COMPARED)].iter().any(|other| contradict(other, condition)) {
            return None;
        }
    }
    Some(kept)
}

/// Whether no value of a column satisfies both conditions. False if that is unclear.
fn contradict(a: &Expr, b: &Expr) -> bool {
    if asks_null_of_compared(a, b) || asks_null_of_compared(b, a) {
        return true;
    }
    let (Some((op, column, Expr::Constant(x))), Some((other, same, Expr::Constant(y)))) =
        (a.as_comparison(), b.as_comparison())
    else {
        return false;
    };
    let Some(order) = x.compare(y).filter(|_| column == same) else { return false };
    let is_low = |op| matches!(op, Binary::Greater | Binary::GreaterOrEqual);
    let is_high = |op| matches!(op, Binary::Less | Binary::LessOrEqual);
    let strict = |op| matches!(op, Binary::Less | Binary::Greater);
    match (op, other) {
        (Binary::Equal, Binary::Equal) => order != Ordering::Equal,
        // A lower bound against an upper bound; an equality is both.
        (low, high) if (is_low(low) || low == Binary::Equal) && (is_high(high) || high == Binary::Equal) => {
            order == Ordering::Greater || order == Ordering::Equal && (strict(low) || strict(high))
        }
        (high, low) if (is_high(high) || high == Binary::Equal) && (is_low(low) || low == Binary::Equal) => {
            order == Ordering::Less || order == Ordering::Equal && (strict(low) || strict(high))
        }
        _ => false,
    }
}

/// Whether `is` is `column IS NULL` and `compared` a comparison of that column, which is never true for NULL.
fn asks_null_of_compared(is: &Expr, compared: &Expr) -> bool {
    match (is, compared.as_comparison()) {
        (Expr::Is { expr, what: Is::Null, negated: false }, Some((op, column, _))) => {
            **expr == Expr::Column(column) && is_order(op)
        }
        _ => false,
    }
}

/// Whether the operator is an ordinary comparison, which gives NULL if an operand is NULL.
pub(super) fn is_order(op: Binary) -> bool {
    use Binary::{Equal, Greater, GreaterOrEqual, Less, LessOrEqual, NotEqual};
    matches!(op, Equal | NotEqual | Less | LessOrEqual | Greater | GreaterOrEqual)
}
