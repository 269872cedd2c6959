//! Predicate pushdown.
//!
//! A filter is split at its ANDs, and each conjunct moves down as far as it can: through projections, sorts, set
//! operations, groups and the partitions of windows, and to the side of a join that it is about. Only conjuncts that cannot fail move through a
//! join or overtake another one. An outer join becomes an inner one if a condition above it rejects its NULL rows
//! (Galindo-Legaria and Rosenthal, 1997). Adjacent inner joins pool their conditions, so `a = b AND b = 5` also gives
//! `a = 5`.

use std::collections::BTreeSet;

use super::attempts::attempt;
use super::conjuncts::{all, consistent, divide, equal_columns, filtered, is_fixed, is_known, parts, split};
use super::derive::derive;
use super::fallible::can_fail;
use super::limits::up_to_last_number;
use super::normal::ordered;
use crate::algebra::{Binary, Expr, Join, JoinKind, JoinMethod, Node, PlanBudget, SetOperator, Subquery};
use crate::functions::Function;

/// The most expressions that a condition gains below a projection. `CASE WHEN a > 0 THEN a END AS a` doubles a condition on
/// `a`, so thirty such projections would make a billion.
const MAX_GROWTH: usize = 1000;
/// The most levels that a condition may get in this way. It bounds the recursion.
const MAX_HEIGHT: usize = 400;

/// Pushes conditions, given in evaluation order, into a plan.
pub(super) fn push(node: Node, conditions: Vec<Expr>, budget: &PlanBudget<'_>) -> Node {
    if !budget.allows(0) {
        return node;
    }
    let width = node.width();
    let Some(conditions) = consistent(conditions) else { return Node::Nothing { width } };
    match node {
        Node::Filter { input, predicate } => {
            // The filter below runs first, so its conjuncts come first.
            let mut inner = parts(Some(predicate));
            inner.extend(conditions);
            push(*input, inner, budget)
        }
        Node::Join(join) => self::join(*join, conditions, budget),
        Node::Scan(mut scan) => {
            let mut filter = parts(scan.filter.take());
            filter.extend(conditions);
            let Some(filter) = consistent(filter) else { return Node::Nothing { width } };
            // Nothing may overtake a policy.
            scan.filter = all(if scan.table.is_guarded() { filter } else { ordered(filter) });
            Node::Scan(scan)
        }
        Node::Project { input, exprs } => {
            let (below, above) = divide(conditions, budget, |condition| substituted(condition, &exprs, budget));
            match push(*input, below, budget) {
                Node::Nothing { .. } => Node::Nothing { width },
                input => filtered(Node::Project { input: Box::new(input), exprs }, above),
            }
        }
        Node::Aggregate(mut aggregate) => {
            // A group has one representative of values that are equal but may look different, such as 0 and -0. A
            // condition that tells these apart must see the representative, so it stays above.
            let (below, above) = divide(conditions, budget, |condition| {
                let mut of_groups = !aggregate.groups.is_empty() && !can_fail(condition) && is_of_equals(condition);
                condition.for_each_column(&mut |column| of_groups &= column < aggregate.groups.len());
                if of_groups { substituted(condition, &aggregate.groups, budget) } else { None }
            });
            // Without GROUP BY there is a row even for an empty input, so nothing may be concluded from that.
            let grouped = !aggregate.groups.is_empty();
            aggregate.input = push(aggregate.input, below, budget);
            if grouped && is_nothing(&aggregate.input) {
                return Node::Nothing { width };
            }
            filtered(Node::Aggregate(aggregate), above)
        }
        Node::Sort { input, keys, first: None } => match push(*input, conditions, budget) {
            Node::Nothing { .. } => Node::Nothing { width },
            input => Node::Sort { input: Box::new(input), keys, first: None },
        },
        Node::Window { input, calls } => {
            let Expr::Call(Function::Window(window), operands) = &calls[0] else { unreachable!("it calls windows") };
            let partition = window.operands(operands).partition;
            let (below, above) = divide(conditions, budget, |condition| of_partitions(condition, partition));
            filtered(Node::Window { input: Box::new(push(*input, below, budget)), calls }, above)
        }
        Node::Number { input, partition } => {
            let (below, above) = divide(conditions, budget, |condition| of_partitions(condition, &partition));
            let input = push(*input, below, budget);
            let input = if partition.is_empty() { up_to_last_number(input, &above) } else { input };
            filtered(Node::Number { input: Box::new(input), partition }, above)
        }
        // Rows that the outer query rejects need no lock.
        Node::Lock { input, keys, locks } => {
            let (below, above) =
                divide(conditions, budget, |condition| (!can_fail(condition)).then(|| condition.clone()));
            filtered(Node::Lock { input: Box::new(push(*input, below, budget)), keys, locks }, above)
        }
        Node::Distinct { input } => {
            let (below, above) = divide(conditions, budget, of_equals);
            match push(*input, below, budget) {
                Node::Nothing { .. } => Node::Nothing { width },
                input => filtered(Node::Distinct { input: Box::new(input) }, above),
            }
        }
        // Filtering the left side is enough for INTERSECT and EXCEPT; UNION returns rows of both.
        Node::Set { operator, all, left, right } => {
            let keeps_all_rows = operator == SetOperator::Union && all;
            let (below, above) = divide(conditions, budget, |condition| {
                let may_move = !can_fail(condition) && (keeps_all_rows || is_of_equals(condition));
                (may_move && budget.reserve(condition.size())).then(|| condition.clone())
            });
            let also_right = if operator == SetOperator::Union { below.clone() } else { Vec::new() };
            let (left, right) = (push(*left, below, budget), push(*right, also_right, budget));
            let set = match (operator, all, is_nothing(&left), is_nothing(&right)) {
                (SetOperator::Union, true, true, _) => right,
                (SetOperator::Union | SetOperator::Except, true, _, true) => left,
                (SetOperator::Intersect | SetOperator::Except, _, true, _)
                | (SetOperator::Intersect, _, _, true)
                | (SetOperator::Union, _, true, true) => return Node::Nothing { width },
                _ => Node::Set { operator, all, left: Box::new(left), right: Box::new(right) },
            };
            filtered(set, above)
        }
        // Conditions on the body do not reach the common table expression: it may have other readers.
        Node::With { id, common, recursive, body } if !body.is_common(id) => {
            let common = Box::new(push(*common, Vec::new(), budget));
            let recursive = recursive.map(|mut recursive| {
                recursive.step = push(recursive.step, Vec::new(), budget);
                recursive
            });
            Node::With { id, common, recursive, body: Box::new(push(*body, conditions, budget)) }
        }
        mut other => {
            other.for_each_input_mut(&mut |input, _| {
                let inner = std::mem::replace(input, Node::Nothing { width: 0 });
                *input = push(inner, Vec::new(), budget);
            });
            filtered(other, conditions)
        }
    }
}

fn is_nothing(node: &Node) -> bool {
    matches!(node, Node::Nothing { .. })
}

/// The condition, if it may move below an operator that merges equal rows.
fn of_equals(condition: &Expr) -> Option<Expr> {
    (!can_fail(condition) && is_of_equals(condition)).then(|| condition.clone())
}

/// The condition, if it keeps or drops whole partitions.
fn of_partitions(condition: &Expr, partition: &[Expr]) -> Option<Expr> {
    let mut is_of_keys = true;
    condition.for_each_column(&mut |column| is_of_keys &= partition.contains(&Expr::Column(column)));
    is_of_keys.then(|| of_equals(condition)).flatten()
}

/// Whether a condition gives the same result for equal values. Casts, functions and arithmetic may not: 0 equals -0,
/// but their texts differ.
fn is_of_equals(condition: &Expr) -> bool {
    use Binary::{Add, Concat, Divide, Multiply, Power, Remainder, Subtract};
    match condition {
        Expr::Call(..) if condition.is_attempt() || condition.as_membership().is_some() => {}
        // IN compares its left side like `=`.
        Expr::Subquery(subquery) if subquery.outer.is_empty() && !condition.has_effects() => {}
        Expr::Binary(op, ..) if op.is_checked() => return is_fixed(condition),
        Expr::Cast(..)
        | Expr::Call(..)
        | Expr::Subquery(_)
        | Expr::Binary(Add | Subtract | Multiply | Divide | Remainder | Power | Concat, ..) => {
            return is_fixed(condition);
        }
        _ => {}
    }
    let mut found = true;
    condition.for_each_operand(&mut |operand| found = found && is_of_equals(operand));
    found
}

/// Rewrites a condition over projected rows into one over the projection's input. `None` if that would evaluate an
/// expression twice that can fail, if a subquery reads a computed column, or if the condition would grow too much.
pub(super) fn substituted(condition: &Expr, exprs: &[Expr], budget: &PlanBudget<'_>) -> Option<Expr> {
    let mut possible = true;
    condition.walk(0, &mut |depth, expr| match expr {
        Expr::Column(column) if depth == 0 => {
            possible = possible && budget.allows(0) && (is_known(&exprs[*column]) || !can_fail(&exprs[*column]));
        }
        Expr::Outer { level, column } if depth > 0 && *level == depth => {
            possible &= matches!(exprs[*column], Expr::Column(_));
        }
        _ => {}
    });
    (possible && may_substitute(condition, exprs, budget)).then(|| {
        let mut condition = condition.clone();
        substitute(&mut condition, exprs);
        condition
    })
}

/// Whether an expression stays small and shallow enough when [`substitute`] replaces its columns.
pub(super) fn may_substitute(expr: &Expr, exprs: &[Expr], budget: &PlanBudget<'_>) -> bool {
    let (mut added, mut highest) = (0, 0);
    expr.for_each_column(&mut |column| {
        if added <= MAX_GROWTH {
            added += exprs[column].size() - 1;
            highest = highest.max(height(&exprs[column]));
        }
    });
    added == 0 || added <= MAX_GROWTH && height(expr) + highest <= MAX_HEIGHT && budget.reserve(added)
}

fn height(expr: &Expr) -> usize {
    let mut highest = 0;
    expr.for_each_operand(&mut |operand| highest = highest.max(height(operand)));
    highest + 1
}

/// Replaces columns by expressions. A column that a subquery reads must map to a column.
pub(super) fn substitute(expr: &mut Expr, exprs: &[Expr]) {
    if let Expr::Column(column) = expr {
        *expr = exprs[*column].clone();
        return;
    }
    expr.for_each_operand_mut(&mut |operand| substitute(operand, exprs));
    if let Expr::Subquery(subquery) = expr {
        subquery.plan.map_outer_columns(&mut |column| match exprs[column] {
            Expr::Column(column) => column,
            ref other => unreachable!("a query in the condition reads {other:?}"),
        });
        let plan = std::mem::replace(&mut subquery.plan, Node::Nothing { width: 0 });
        let kind = subquery.kind.clone();
        **subquery = Subquery::new(kind, plan);
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Side {
    Left,
    Right,
    Both,
}

/// The side of a join whose columns a condition reads. One without columns counts as `Left`.
fn side(condition: &Expr, left_width: usize) -> Side {
    let (mut left, mut right) = (false, false);
    condition.for_each_column(&mut |column| {
        left |= column < left_width;
        right |= column >= left_width;
    });
    match (left, right) {
        (_, false) => Side::Left,
        (false, true) => Side::Right,
        (true, true) => Side::Both,
    }
}

/// Rewrites a condition that reads only right columns into one over the right side's rows.
fn of_right(mut condition: Expr, left_width: usize, lateral: bool) -> Expr {
    condition.map_columns(&mut |column| column - left_width);
    if lateral {
        condition.shift_outer(1);
    }
    condition
}

/// Distributes the conditions above a join, and its own, over the join and its sides.
fn join(mut join: Join, mut conditions: Vec<Expr>, budget: &PlanBudget<'_>) -> Node {
    let left_width = join.left.width();
    let lateral = join.method == JoinMethod::Lateral;
    join.kind = strengthened(join.kind, &conditions, left_width);
    let width = Node::width_of_join(join.kind, left_width, join.right.width());
    let mut on = Vec::new();
    if join.kind == JoinKind::Inner {
        lift(&mut join, 0, &mut on);
        on.append(&mut conditions);
        conditions = on;
        on = parts(join.on.take());
        transitive(&mut conditions, budget);
        let Some(consistent) = consistent(conditions) else { return Node::Nothing { width } };
        conditions = consistent;
    } else if let Some(condition) = join.on.take() {
        split(condition, &mut on);
    }
    let (mut left, mut right, mut above, mut pairs) = (Vec::new(), Vec::new(), Vec::new(), Vec::new());
    // Which sides accept conditions from above: those whose rows the join does not pad with NULLs.
    let (to_left, to_right) = match join.kind {
        JoinKind::Inner => (true, true),
        JoinKind::Left | JoinKind::Semi | JoinKind::Anti => (true, false),
        JoinKind::Right => (false, true),
        JoinKind::Full => (false, false),
    };
    if to_left {
        derive(&mut conditions, &join.left, 0, budget);
    }
    if to_right {
        derive(&mut conditions, &join.right, left_width, budget);
    }
    // Which sides accept conditions from ON: those whose rows never come out without a partner. Filtering them first
    // only removes rows that would match nothing. An inner join has moved all that it can to `conditions`.
    let (from_left, from_right) = match join.kind {
        JoinKind::Inner | JoinKind::Semi => (true, true),
        JoinKind::Left | JoinKind::Anti => (false, true),
        JoinKind::Right => (true, false),
        JoinKind::Full => (false, false),
    };
    for (all, (to_left, to_right)) in [(&conditions, (to_left, to_right)), (&on, (from_left, from_right))] {
        for attempt in all.iter().filter_map(|condition| attempt(condition, budget)) {
            match side(&attempt, left_width) {
                Side::Left if to_left => left.push(attempt),
                Side::Right if to_right => right.push(of_right(attempt, left_width, lateral)),
                _ => {}
            }
        }
    }
    // A condition that reads both sides and can fail may follow the join's own conditions: there it is evaluated for
    // the same pairs as above the join.
    let mut last = Vec::new();
    for condition in conditions {
        match side(&condition, left_width) {
            Side::Both if join.kind == JoinKind::Inner && !lateral && above.is_empty() && can_fail(&condition) => {
                last.push(condition);
            }
            _ if can_fail(&condition) => above.push(condition),
            Side::Left if to_left => left.push(condition),
            Side::Right if to_right => right.push(of_right(condition, left_width, lateral)),
            Side::Both if join.kind == JoinKind::Inner => pairs.push(condition),
            _ => above.push(condition),
        }
    }
    if from_left {
        derive(&mut on, &join.left, 0, budget);
    }
    if from_right {
        derive(&mut on, &join.right, left_width, budget);
        for condition in implied(&left, &on, 0, left_width, budget) {
            right.push(of_right(condition, left_width, lateral));
        }
    } else if from_left {
        left.extend(implied(&right, &on, left_width, left_width, budget));
    }
    let mut fallible = Vec::new();
    for condition in on {
        match side(&condition, left_width) {
            _ if can_fail(&condition) => fallible.push(condition),
            Side::Left if from_left => left.push(condition),
            Side::Right if from_right => right.push(of_right(condition, left_width, lateral)),
            _ => pairs.push(condition),
        }
    }
    // Conditions that can fail come last, in their original order.
    pairs.append(&mut fallible);
    pairs.append(&mut last);
    join.left = push(join.left, left, budget);
    join.right = push(join.right, right, budget);
    let Some(on) = consistent(pairs) else { return without_pairs(join, above) };
    join.on = all(ordered(on));
    match (join.kind, is_nothing(&join.left), is_nothing(&join.right)) {
        (JoinKind::Inner | JoinKind::Semi | JoinKind::Right, _, true) => Node::Nothing { width },
        (JoinKind::Inner | JoinKind::Semi | JoinKind::Left | JoinKind::Anti, true, _) => Node::Nothing { width },
        (JoinKind::Anti, _, true) => filtered(join.left, above),
        _ => filtered(Node::Join(Box::new(join)), above),
    }
}

/// A join whose condition is never true. Outer joins still return their rows.
fn without_pairs(mut join: Join, above: Vec<Expr>) -> Node {
    let width = Node::width_of_join(join.kind, join.left.width(), join.right.width());
    match join.kind {
        JoinKind::Inner | JoinKind::Semi => Node::Nothing { width },
        JoinKind::Anti => filtered(join.left, above),
        JoinKind::Left | JoinKind::Right | JoinKind::Full => {
            join.on = Some(Expr::Constant(crate::types::Value::Boolean(false)));
            filtered(Node::Join(Box::new(join)), above)
        }
    }
}

/// Moves the conditions that cannot fail out of adjacent inner joins. `offset` is the position of the join's first
/// column in the topmost join.
fn lift(join: &mut Join, offset: usize, out: &mut Vec<Expr>) {
    let left_width = join.left.width();
    for (side, offset) in [(&mut join.left, offset), (&mut join.right, offset + left_width)] {
        if let Node::Join(inner) = side
            && inner.kind == JoinKind::Inner
            && inner.method != JoinMethod::Lateral
            && join.method != JoinMethod::Lateral
        {
            lift(inner, offset, out);
        }
    }
    let (fallible, lifted): (Vec<Expr>, Vec<Expr>) = parts(join.on.take()).into_iter().partition(can_fail);
    join.on = all(fallible);
    out.extend(lifted.into_iter().map(|mut condition| {
        condition.map_columns(&mut |column| column + offset);
        condition
    }));
}

/// Propagates known values: if `a = b` and `b` equals a constant, `a` does too. Then drops `a = b` if both values are
/// known. Numbers compare exactly whatever their types, so equality is transitive.
fn transitive(conditions: &mut Vec<Expr>, budget: &PlanBudget<'_>) {
    // Repeat until nothing changes, for chains such as `a = b AND b = c AND c = 5`.
    let pairs: Vec<(usize, usize)> = conditions.iter().filter_map(equal_columns).collect();
    let mut changed = !pairs.is_empty();
    while changed {
        changed = false;
        for &(a, b) in &pairs {
            for (from, to) in [(a, b), (b, a)] {
                if !budget.allows(conditions.len()) {
                    return;
                }
                for condition in known_values(conditions, from, to) {
                    if !budget.allows(conditions.len()) {
                        return;
                    }
                    if !conditions.contains(&condition) {
                        // The equalities stay then, because they may be dropped only when all values have been propagated.
                        if !budget.reserve(3) {
                            return;
                        }
                        conditions.push(condition);
                        changed = true;
                    }
                }
            }
        }
    }
    let values = |column: usize| known_values(conditions, column, column);
    let settled: BTreeSet<(usize, usize)> = pairs
        .into_iter()
        .filter(|&(a, b)| a != b && budget.allows(conditions.len()) && !values(a).is_empty() && !values(b).is_empty())
        .collect();
    conditions.retain(|condition| equal_columns(condition).is_none_or(|pair| !settled.contains(&pair)));
}

/// The conditions `column = value` with a known value, rewritten for the column `of`.
fn known_values(conditions: &[Expr], column: usize, of: usize) -> Vec<Expr> {
    let known = conditions.iter().filter_map(|condition| match condition.as_comparison() {
        Some((Binary::Equal, found, value)) if found == column && is_known(value) => {
            Some(Expr::Binary(Binary::Equal, Box::new(Expr::Column(of)), Box::new(value.clone())))
        }
        _ => None,
    });
    known.collect()
}

/// What equalities in ON imply for the other side of an outer join or semijoin: `left.a = 5` and `left.a = right.b`
/// give `right.b = 5`. `offset` is the position of the first column that `conditions` count from.
fn implied(conditions: &[Expr], on: &[Expr], offset: usize, left_width: usize, budget: &PlanBudget<'_>) -> Vec<Expr> {
    let mut found = Vec::new();
    for (a, b) in on.iter().filter_map(equal_columns) {
        for (from, to) in [(a, b), (b, a)] {
            let crosses = (from < left_width) == (offset == 0) && (to < left_width) != (from < left_width);
            if crosses && budget.allows(conditions.len()) {
                found.extend(known_values(conditions, from - offset, to).into_iter().take_while(|_| budget.reserve(3)));
            }
        }
    }
    found
}

/// Weakens an outer join if the conditions above it reject its rows without a partner.
fn strengthened(kind: JoinKind, conditions: &[Expr], left_width: usize) -> JoinKind {
    let refuses =
        |is_missing: &dyn Fn(usize) -> bool| conditions.iter().any(|condition| refuses(condition, is_missing));
    let lone_left = || refuses(&|column| column >= left_width);
    let lone_right = || refuses(&|column| column < left_width);
    match kind {
        JoinKind::Left if lone_left() => JoinKind::Inner,
        JoinKind::Right if lone_right() => JoinKind::Inner,
        JoinKind::Full => match (lone_left(), lone_right()) {
            (true, true) => JoinKind::Inner,
            // No left rows without a partner, but right ones: a right join.
            (true, false) => JoinKind::Right,
            (false, true) => JoinKind::Left,
            (false, false) => JoinKind::Full,
        },
        kind => kind,
    }
}

/// Whether a condition is never true if all the columns that `is_missing` selects are NULL.
fn refuses(condition: &Expr, is_missing: &dyn Fn(usize) -> bool) -> bool {
    let null = |expr: &Expr| is_null(expr, is_missing);
    match condition {
        Expr::Binary(Binary::And, a, b) => refuses(a, is_missing) || refuses(b, is_missing),
        Expr::Binary(Binary::Or, a, b) => refuses(a, is_missing) && refuses(b, is_missing),
        Expr::Is { expr, what, negated } => {
            use crate::algebra::Is;
            match what {
                Is::Null | Is::Unknown => *negated && null(expr),
                Is::True | Is::False => !*negated && null(expr),
                Is::Nan => null(expr),
            }
        }
        condition => null(condition),
    }
}

/// Whether an expression is NULL if those columns are.
fn is_null(expr: &Expr, is_missing: &dyn Fn(usize) -> bool) -> bool {
    let null = |expr: &Expr| is_null(expr, is_missing);
    match expr {
        Expr::Column(column) => is_missing(*column),
        Expr::Constant(crate::types::Value::Null) => true,
        Expr::Unary(_, operand) | Expr::Cast(operand, _) => null(operand),
        Expr::Binary(Binary::And | Binary::Or, a, b) => null(a) && null(b),
        Expr::Binary(Binary::Same | Binary::NotSame, ..) => false,
        Expr::Binary(_, a, b) => null(a) || null(b),
        Expr::In { expr, list, .. } => !list.is_empty() && null(expr),
        Expr::Between { expr, .. } => null(expr),
        Expr::Like { expr, pattern, .. } => null(expr) || null(pattern),
        _ => false,
    }
}
