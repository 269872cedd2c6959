//! Brings conditions into one form, so that equivalent ones get the same plan.
//!
//! `NOT (5 >= b OR a NOT IN (2, 1))` and `(a = 1 OR a = 2) AND b > 5` both become `a IN (1, 2) AND b > 5`:
//!
//! - NOT moves down to the comparisons. De Morgan's laws also hold with NULLs.
//! - A column stands on the left of its comparison, without a cast that only widens it. BETWEEN is two comparisons.
//! - Lists and the operands of AND and OR are sorted, cheap and selective tests first.
//!
//! Operands that can fail keep their order, and none of them overtakes another operand.

use super::conjuncts::{all, connected, is_known, is_order, operands, parts};
use super::facts::{Sources, origin, origin_in_pair};
use super::fallible::can_fail;
use crate::algebra::{Binary, Expr, Node, PlanBudget, Unary, count_visits};
use crate::functions::Function;
use crate::types::{DataType, Value};

/// Normalizes the conditions of all filters and joins, subqueries included.
pub(super) fn normalize(node: &mut Node, budget: &PlanBudget<'_>) {
    if !budget.allows(0) {
        return;
    }
    let whole = |condition: Expr, sources: Sources<'_, '_>| match normal(condition, sources) {
        both @ Expr::Binary(Binary::And, ..) => all(ordered(parts(Some(both)))).expect("AND has operands"),
        other => other,
    };
    match node {
        Node::Filter { input, predicate } => {
            let condition = std::mem::replace(predicate, Expr::Constant(Value::Null));
            *predicate = whole(condition, &|column| origin(input, column));
        }
        Node::Join(join) => join.on = join.on.take().map(|on| whole(on, &|column| origin_in_pair(join, column))),
        _ => {}
    }
    node.for_each_expr_mut(&mut |expr| in_subqueries(expr, budget));
    node.for_each_input_mut(&mut |input, _| normalize(input, budget));
}

fn in_subqueries(expr: &mut Expr, budget: &PlanBudget<'_>) {
    expr.for_each_operand_mut(&mut |expr| in_subqueries(expr, budget));
    if let Expr::Subquery(subquery) = expr {
        normalize(&mut subquery.plan, budget);
    }
}

/// Sorts the conjuncts of a filter. Those that can fail come last, so they see no more rows than before.
pub(super) fn ordered(conditions: Vec<Expr>) -> Vec<Expr> {
    if conditions.len() < 2 {
        return conditions;
    }
    if conditions.iter().any(Expr::has_effects) {
        return cheap_first(conditions);
    }
    let (fallible, total): (Vec<Expr>, Vec<Expr>) = conditions.into_iter().partition(can_fail);
    let mut conditions = sorted(Binary::And, total);
    conditions.extend(fallible);
    conditions
}

/// The order of conjuncts decides how often a volatile one runs. PostgreSQL begins with those that are one built-in operation.
fn cheap_first(mut conditions: Vec<Expr>) -> Vec<Expr> {
    let is_bare_call =
        |condition: &Expr| matches!(condition, Expr::Call(Function::Scalar(_), _)) && condition.has_effects();
    if !conditions.iter().any(is_bare_call) {
        conditions.sort_by_cached_key(|condition| can_fail(condition) || rank(condition).0 == Test::Other);
    }
    conditions
}

/// Whether it makes no difference when, and how often, an expression is evaluated.
pub(super) fn is_movable(expr: &Expr) -> bool {
    !can_fail(expr)
}

pub(super) fn normal(condition: Expr, sources: Sources<'_, '_>) -> Expr {
    match condition {
        Expr::Unary(Unary::Not, inner) => match negated(*inner) {
            stays @ Expr::Unary(Unary::Not, _) => stays,
            moved => normal(moved, sources),
        },
        Expr::Binary(op @ (Binary::And | Binary::Or), ..) => {
            let (mut given, mut list) = (Vec::new(), Vec::new());
            operands(op, condition, &mut given);
            for operand in given {
                operands(op, normal(operand, sources), &mut list);
            }
            if list.iter().all(is_movable) {
                list = sorted(op, list);
            }
            connected(op, list).expect("it has operands")
        }
        Expr::Between { expr, low, high, negated } if is_column(&expr) && is_movable(&low) && is_movable(&high) => {
            let above = Box::new(Expr::Binary(Binary::GreaterOrEqual, expr.clone(), low));
            let within = Expr::Binary(Binary::And, above, Box::new(Expr::Binary(Binary::LessOrEqual, expr, high)));
            normal(if negated { self::negated(within) } else { within }, sources)
        }
        Expr::Binary(op, a, b) if is_order(op) => {
            let is_turned = match (&*a, &*b) {
                (Expr::Column(a), Expr::Column(b)) => a > b,
                (_, Expr::Column(_)) => true,
                (a, b) => is_known(a) && !is_known(b),
            };
            let (op, a, b) = if is_turned { (op.mirrored(), b, a) } else { (op, a, b) };
            narrowed(op, &a, &b, sources).unwrap_or(Expr::Binary(op, a, b))
        }
        Expr::In { expr, list, negated } => membership(expr, list, negated),
        other => other,
    }
}

fn is_column(expr: &Expr) -> bool {
    match expr {
        Expr::Cast(operand, _) => matches!(**operand, Expr::Column(_)),
        other => matches!(other, Expr::Column(_)),
    }
}

fn negated(condition: Expr) -> Expr {
    match condition {
        Expr::Unary(Unary::Not, inner) => *inner,
        Expr::Binary(Binary::And, a, b) => Expr::Binary(Binary::Or, Box::new(negated(*a)), Box::new(negated(*b))),
        Expr::Binary(Binary::Or, a, b) => Expr::Binary(Binary::And, Box::new(negated(*a)), Box::new(negated(*b))),
        Expr::Binary(op, a, b) if let Some(opposite) = opposite(op) => Expr::Binary(opposite, a, b),
        Expr::Is { expr, what, negated } => Expr::Is { expr, what, negated: !negated },
        Expr::In { expr, list, negated } => Expr::In { expr, list, negated: !negated },
        Expr::Between { expr, low, high, negated } => Expr::Between { expr, low, high, negated: !negated },
        Expr::Like { expr, pattern, escape, insensitive, negated } => {
            Expr::Like { expr, pattern, escape, insensitive, negated: !negated }
        }
        other => Expr::Unary(Unary::Not, Box::new(other)),
    }
}

/// NaN has its place in the order of numbers, so `NOT a < b` is always `a >= b`.
fn opposite(op: Binary) -> Option<Binary> {
    Some(match op {
        Binary::Equal => Binary::NotEqual,
        Binary::NotEqual => Binary::Equal,
        Binary::Less => Binary::GreaterOrEqual,
        Binary::GreaterOrEqual => Binary::Less,
        Binary::Greater => Binary::LessOrEqual,
        Binary::LessOrEqual => Binary::Greater,
        Binary::Same => Binary::NotSame,
        Binary::NotSame => Binary::Same,
        _ => return None,
    })
}

/// Compares a column in its own type, if that has the constant: `day < DATE '2000-01-01' + INTERVAL '1 year'` needs no
/// timestamps. The comparison then has statistics and indexes, and cannot fail.
fn narrowed(op: Binary, cast: &Expr, value: &Expr, sources: Sources<'_, '_>) -> Option<Expr> {
    use DataType::{Date, Int2, Int4, Integer, Numeric, Timestamp};
    let (Expr::Cast(operand, wide), Expr::Constant(value)) = (cast, value) else { return None };
    let Expr::Column(position) = **operand else { return None };
    let (scan, column) = sources(position)?;
    let own = scan.table.columns.get(column)?.datatype;
    if !matches!((own, wide), (Date, Timestamp) | (Int2 | Int4 | Integer, Numeric)) {
        return None;
    }
    let narrow = value.clone().cast(own).ok()?;
    let is_exact = narrow.clone().cast(*wide).ok()?.compare(value)?.is_eq();
    is_exact.then(|| Expr::Binary(op, operand.clone(), Box::new(Expr::Constant(narrow))))
}

/// `expr [NOT] IN (list)`. Constants are sorted, and each stands once.
fn membership(expr: Box<Expr>, mut list: Vec<Expr>, negated: bool) -> Expr {
    if list.iter().all(|item| matches!(item, Expr::Constant(_))) {
        list.sort_by(|a, b| match (a, b) {
            (Expr::Constant(a), Expr::Constant(b)) => {
                matches!(a, Value::Null).cmp(&matches!(b, Value::Null)).then(a.sort_order(b))
            }
            _ => unreachable!("all are constants"),
        });
        list.dedup();
    }
    match <[Expr; 1]>::try_from(list) {
        Ok([only]) => Expr::Binary(if negated { Binary::NotEqual } else { Binary::Equal }, expr, Box::new(only)),
        Err(list) => Expr::In { expr, list, negated },
    }
}

/// Sorts the operands of AND or OR. The equalities of one column under OR become a list, as do its inequalities under AND.
fn sorted(op: Binary, mut list: Vec<Expr>) -> Vec<Expr> {
    let negated = op == Binary::And;
    list.sort_by_cached_key(rank);
    for alike in list.chunk_by_mut(|a, b| rank(a) == rank(b)) {
        alike.sort_by_cached_key(|operand| {
            let text = format!("{operand:?}");
            count_visits(text.len());
            text
        });
    }
    list.dedup();
    let mut merged = Vec::with_capacity(list.len());
    let mut rest = list.into_iter().peekable();
    while let Some(first) = rest.next() {
        let Some((column, values)) = members(&first, negated) else {
            merged.push(first);
            continue;
        };
        let mut values = values.to_vec();
        while let Some((_, more)) = rest.peek().and_then(|next| members(next, negated)).filter(|(of, _)| *of == column)
        {
            values.extend_from_slice(more);
            rest.next();
        }
        merged.push(membership(Box::new(Expr::Column(column)), values, negated));
    }
    merged
}

/// The column and the values, if the condition means `column [NOT] IN (values)`.
fn members(condition: &Expr, negated: bool) -> Option<(usize, &[Expr])> {
    let (expr, values) = match condition {
        Expr::In { expr, list, negated: own } if *own == negated => (expr, &list[..]),
        Expr::Binary(Binary::Equal, expr, value) if !negated => (expr, std::slice::from_ref(&**value)),
        Expr::Binary(Binary::NotEqual, expr, value) if negated => (expr, std::slice::from_ref(&**value)),
        _ => return None,
    };
    let Expr::Column(column) = **expr else { return None };
    values.iter().all(is_known).then_some((column, values))
}

/// The kinds of tests, in the order of their evaluation.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Test {
    Equality,
    Comparison,
    Inequality,
    Other,
}

/// The kind of a test, its first and last column, and whether it is an upper bound.
fn rank(condition: &Expr) -> (Test, Option<(usize, usize)>, bool) {
    let mut is_plain = true;
    condition.for_each_operand(&mut |operand| is_plain &= is_known(operand) || matches!(operand, Expr::Column(_)));
    let test = match condition {
        _ if !is_plain => Test::Other,
        Expr::Binary(Binary::Equal, ..) | Expr::In { negated: false, .. } => Test::Equality,
        Expr::Binary(Binary::NotEqual, ..) | Expr::In { negated: true, .. } => Test::Inequality,
        Expr::Like { .. } | Expr::Call(..) => Test::Other,
        _ => Test::Comparison,
    };
    let mut columns = None;
    condition.for_each_column(&mut |column| columns.get_or_insert((column, column)).1 = column);
    (test, columns, matches!(condition, Expr::Binary(Binary::Less | Binary::LessOrEqual, ..)))
}
