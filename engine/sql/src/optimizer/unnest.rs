//! Turns subqueries in filters into joins, and inlines common table expressions.
//!
//! EXISTS, IN and `= ANY` as a conjunct of a filter become a semijoin. NOT EXISTS becomes an antijoin, and so does NOT
//! IN if neither side can be NULL. Conditions of the subquery that refer to the enclosing row become the join condition
//! (after Kim, 1982), provided that they stand in filters at the top of the subquery or above inner joins there. A
//! subquery stays as it is if it can fail or must run for each row, because a join would run it for other rows than
//! before.
//!
//! A common table expression that is read once replaces its reader. A recursive one then returns its rows as it finds
//! them, so a LIMIT ends the recursion.

use super::conjuncts::{all, filtered, parts};
use super::depth;
use super::estimate::has_key;
use super::fallible::{can_fail, plan_can_fail};
use super::push::{may_substitute, substitute};
use crate::algebra::{
    Binary, Expr, Join, JoinKind, JoinMethod, Node, PlanBudget, Quantifier, Recursive, Subquery, SubqueryKind, Unary,
};
use crate::types::Value;

/// Both rewrites stack operators that the statement has side by side. They stop at this depth, which fits the stack.
const MAX_DEPTH: usize = 300;

/// Rewrites a plan, innermost subqueries first.
pub(super) fn unnest(node: Node, budget: &PlanBudget<'_>) -> Node {
    if !budget.allows(0) {
        return node;
    }
    let mut node = inlined(node);
    node.for_each_expr_mut(&mut |expr| in_expr(expr, budget));
    node.for_each_input_mut(&mut |input, _| {
        let inner = std::mem::replace(input, Node::Nothing { width: 0 });
        *input = unnest(inner, budget);
    });
    match node {
        Node::Filter { input, predicate } => {
            let mut input = *input;
            let mut rest = Vec::new();
            // The joins go below the other conditions, which then see fewer rows, never more.
            for condition in parts(Some(predicate)) {
                match semijoin(condition, &input, budget) {
                    Ok((right, kind, on)) => {
                        let method = JoinMethod::NestedLoop;
                        input = Node::Join(Box::new(Join { left: input, right, kind, on, method }));
                    }
                    Err(condition) => rest.push(as_lookup(&condition).unwrap_or(*condition)),
                }
            }
            filtered(input, rest)
        }
        node => node,
    }
}

pub(super) fn in_expr(expr: &mut Expr, budget: &PlanBudget<'_>) {
    expr.for_each_operand_mut(&mut |expr| in_expr(expr, budget));
    if let Expr::Subquery(subquery) = expr {
        let plan = std::mem::replace(&mut subquery.plan, Node::Nothing { width: 0 });
        **subquery = Subquery::new(subquery.kind.clone(), unnest(plan, budget));
    }
}

/// Inlines a common table expression that is read once, outside of subqueries. Drops one that is never read.
fn inlined(node: Node) -> Node {
    if node.is_bare_recursion() {
        return node;
    }
    let Node::With { id, common, recursive, mut body } = node else { return node };
    let mut count = 0;
    body.for_each_common(&mut |other| count += usize::from(other == id));
    let is_inlined = count == 1 && depth(&common) + depth(&body) <= MAX_DEPTH;
    let mut definition = Some((common, recursive));
    if is_inlined {
        replace(&mut body, id, &mut definition);
    }
    match definition {
        Some((common, recursive)) if count > 0 => Node::With { id, common, recursive, body },
        _ => inlined(*body),
    }
}

/// The query of a common table expression, and its recursive term.
type Definition = (Box<Node>, Option<Box<Recursive>>);

/// Puts the common table expression in place of its reader, unless that runs repeatedly.
fn replace(node: &mut Node, id: usize, definition: &mut Option<Definition>) {
    match node {
        Node::Common { id: other, .. } if *other == id => {
            *node = match definition.take().expect("there is one reader") {
                // No condition moves below a LIMIT, so the reader cannot change for which rows a volatile function runs.
                (input, None) if input.has_effects() => Node::Limit { input, offset: None, limit: None },
                (common, None) => *common,
                (common, recursive) => Node::With { id, common, recursive, body: Box::new(node.clone()) },
            };
        }
        // The recursive term runs once per round, so nothing is inlined there.
        Node::With { recursive: Some(_), common: first, body, .. } => {
            replace(first, id, definition);
            replace(body, id, definition);
        }
        // `inwards` is 1 for the right side of a lateral join, which runs once per left row.
        node => node.for_each_input_mut(&mut |input, inwards| {
            if inwards == 0 {
                replace(input, id, definition);
            }
        }),
    }
}

/// The right side, the kind and the condition of a join.
type Semijoin = (Node, JoinKind, Option<Expr>);

/// The semijoin or antijoin that is equivalent to a condition, or the condition itself if there is none.
fn semijoin(condition: Expr, input: &Node, budget: &PlanBudget<'_>) -> Result<Semijoin, Box<Expr>> {
    let (negated, subquery) = match &condition {
        Expr::Unary(Unary::Not, inner) => match &**inner {
            Expr::Subquery(subquery) => (true, subquery),
            _ => return Err(Box::new(condition)),
        },
        Expr::Subquery(subquery) => (false, subquery),
        _ => return Err(Box::new(condition)),
    };
    let anti = match &subquery.kind {
        SubqueryKind::Exists | SubqueryKind::In { .. } => negated,
        // `<> ALL` is NOT IN.
        SubqueryKind::Quantified { op: Binary::Equal, quantifier: Quantifier::Any, .. } => negated,
        SubqueryKind::Quantified { op: Binary::NotEqual, quantifier: Quantifier::All, .. } if !negated => true,
        _ => return Err(Box::new(condition)),
    };
    let kind = if anti { JoinKind::Anti } else { JoinKind::Semi };
    if !budget.allows(0) || depth(input) >= MAX_DEPTH {
        return Err(Box::new(condition));
    }
    match parts_of(subquery, input, anti, budget) {
        Some((right, on)) => Ok((right, kind, on)),
        None => Err(Box::new(condition)),
    }
}

/// `a IN (SELECT key FROM t WHERE …)` as `EXISTS (SELECT FROM t WHERE … AND key = a)`, if the subquery reads the enclosing row.
/// The IN would collect all keys again for each such row. It can be unknown where EXISTS is false, but a filter drops the row either way.
fn as_lookup(condition: &Expr) -> Option<Expr> {
    let Expr::Subquery(subquery) = condition else { return None };
    let Expr::Column(column) = *sought(subquery)? else { return None };
    let Node::Project { input, exprs } = &subquery.plan else { return None };
    let Node::Filter { input: table, .. } = &**input else { return None };
    let is_key = matches!(&**table, Node::Scan(scan) if has_key(scan, 0, exprs.iter()));
    let is_correlated = subquery.outer.iter().any(|(level, _)| *level == 1);
    (is_key && is_correlated && !condition.has_effects()).then(|| {
        let equal = Expr::Binary(Binary::Equal, Box::new(exprs[0].clone()), Box::new(Expr::Outer { level: 1, column }));
        Expr::Subquery(Box::new(Subquery::new(SubqueryKind::Exists, filtered((**input).clone(), vec![equal]))))
    })
}

/// The single value that an IN or an `= ANY` looks for.
pub(super) fn sought(subquery: &Subquery) -> Option<&Expr> {
    match &subquery.kind {
        SubqueryKind::In { row } if let [only] = &row[..] => Some(only),
        SubqueryKind::Quantified { expr, op: Binary::Equal, quantifier: Quantifier::Any } => Some(expr),
        _ => None,
    }
}

/// The right side and the condition of the join that replaces a subquery.
fn parts_of(subquery: &Subquery, input: &Node, anti: bool, budget: &PlanBudget<'_>) -> Option<(Node, Option<Expr>)> {
    if plan_can_fail(&subquery.plan) {
        return None;
    }
    let mut plan = subquery.plan.clone();
    let compared = match &subquery.kind {
        SubqueryKind::Quantified { expr, .. } => std::slice::from_ref(expr),
        SubqueryKind::In { row } => row,
        SubqueryKind::Scalar | SubqueryKind::Exists => &[],
    };
    // With a NULL on either side, the comparison is unknown. NOT IN then rejects the row, but an antijoin would keep
    // it.
    let may_be_unknown =
        |(column, expr): (usize, &Expr)| is_nullable_expr(expr, input) || is_nullable(&subquery.plan, column);
    if compared.iter().any(can_fail) || anti && compared.iter().enumerate().any(may_be_unknown) {
        return None;
    }
    // The subquery's columns that the left side is compared with, rewritten as the operators above its rows are
    // removed.
    let mut values: Vec<Expr> = (0..compared.len()).map(Expr::Column).collect();
    // Remove operators that do not affect whether a row exists.
    loop {
        plan = match plan {
            Node::Project { input, exprs } => {
                for value in &mut values {
                    let mut substitutes = true;
                    value.walk(0, &mut |depth, expr| substitutes &= depth == 0 && !matches!(expr, Expr::Subquery(_)));
                    if !substitutes || !may_substitute(value, &exprs, budget) {
                        return None;
                    }
                    substitute(value, &exprs);
                }
                *input
            }
            Node::Distinct { input } => *input,
            Node::Aggregate(aggregate) if aggregate.calls.is_empty() && !aggregate.groups.is_empty() => {
                Node::Project { input: Box::new(aggregate.input), exprs: aggregate.groups }
            }
            Node::Sort { input, first: None, .. } => *input,
            Node::Limit { input, offset: None, limit: Some(Expr::Constant(Value::Integer(1..))) }
                if compared.is_empty() =>
            {
                *input
            }
            other => {
                plan = other;
                break;
            }
        };
    }
    let mut conditions = Vec::new();
    let mut plan = pulled(plan, 0, &mut conditions);
    // What still refers to the enclosing row cannot be joined.
    let mut correlated = false;
    plan.for_each_outer_column(&mut |_| correlated = true);
    if correlated {
        return None;
    }
    let left_width = input.width();
    // In the subquery, its own rows have the plain columns and the enclosing row is outer. In the join condition, the
    // enclosing row is on the left and the subquery's rows follow.
    let outwards = |mut condition: Expr| {
        condition.map_columns(&mut |column| column + left_width);
        to_columns(&mut condition);
        condition.shift_outer(-1);
        condition
    };
    let equal = |(compared, value): (&Expr, Expr)| {
        Expr::Binary(Binary::Equal, Box::new(compared.clone()), Box::new(outwards(value)))
    };
    let mut on: Vec<Expr> = compared.iter().zip(values).map(equal).collect();
    on.extend(conditions.into_iter().map(outwards));
    plan.shift_outer(-1);
    Some((plan, all(on)))
}

/// Turns references to the enclosing row into left columns. The expression must not have subqueries.
pub(super) fn to_columns(expr: &mut Expr) {
    if let Expr::Outer { level: 1, column } = expr {
        *expr = Expr::Column(*column);
        return;
    }
    expr.for_each_operand_mut(&mut to_columns);
}

/// Removes the conditions on the enclosing row from the plan's filters and appends them to `out`. `offset` is the
/// position of the node's first column in the rows of the whole plan.
fn pulled(node: Node, offset: usize, out: &mut Vec<Expr>) -> Node {
    match node {
        Node::Filter { input, predicate } => {
            let mut stay = Vec::new();
            for mut condition in parts(Some(predicate)) {
                if reads_outer(&condition) {
                    condition.map_columns(&mut |column| column + offset);
                    out.push(condition);
                } else {
                    stay.push(condition);
                }
            }
            filtered(pulled(*input, offset, out), stay)
        }
        Node::Join(mut join) if join.method != JoinMethod::Lateral => {
            let left_width = join.left.width();
            if join.kind == JoinKind::Inner {
                let mut stay = Vec::new();
                for mut condition in parts(join.on.take()) {
                    if reads_outer(&condition) {
                        condition.map_columns(&mut |column| column + offset);
                        out.push(condition);
                    } else {
                        stay.push(condition);
                    }
                }
                join.on = all(stay);
                join.right = pulled(join.right, offset + left_width, out);
            }
            // A condition on rows that an outer join may replace by NULLs has to stay below that join.
            if matches!(join.kind, JoinKind::Inner | JoinKind::Left | JoinKind::Semi | JoinKind::Anti) {
                join.left = pulled(join.left, offset, out);
            }
            Node::Join(join)
        }
        node => node,
    }
}

/// Whether an expression reads the enclosing row. Expressions with subqueries do not count, because they cannot move.
pub(super) fn reads_outer(condition: &Expr) -> bool {
    let (mut found, mut queries) = (false, false);
    condition.walk(0, &mut |depth, expr| match expr {
        Expr::Subquery(_) => queries = true,
        Expr::Outer { level, .. } => found |= *level == depth + 1,
        _ => {}
    });
    found && !queries
}

/// Whether an expression over a plan's rows may be NULL.
fn is_nullable_expr(expr: &Expr, input: &Node) -> bool {
    match expr {
        Expr::Constant(value) => matches!(value, Value::Null),
        Expr::Column(column) => is_nullable(input, *column),
        _ => true,
    }
}

/// Whether a column of a plan may be NULL.
fn is_nullable(node: &Node, column: usize) -> bool {
    match node {
        Node::Nothing { .. } => false,
        Node::Scan(scan) => scan.table.columns.get(scan.columns[column]).is_some_and(|column| column.nullable),
        Node::Filter { input, .. }
        | Node::Sort { input, .. }
        | Node::Limit { input, .. }
        | Node::Distinct { input } => is_nullable(input, column),
        Node::Project { input, exprs } => is_nullable_expr(&exprs[column], input),
        Node::Aggregate(aggregate) => {
            aggregate.groups.get(column).is_none_or(|group| is_nullable_expr(group, &aggregate.input))
        }
        Node::Join(join) => {
            let left_width = join.left.width();
            match join.kind {
                _ if column >= left_width && matches!(join.kind, JoinKind::Left | JoinKind::Full) => true,
                JoinKind::Right | JoinKind::Full if column < left_width => true,
                _ if column < left_width => is_nullable(&join.left, column),
                _ => is_nullable(&join.right, column - left_width),
            }
        }
        _ => true,
    }
}
