//! Plans for the first rows only.
//!
//! A LIMIT reaches down to a sort, which then keeps only the first rows, or gives way to an index in that order. On its way, it passes
//! windows that do not look ahead, and it goes into each branch of a UNION ALL. A condition such as `row_number() OVER (…) <= 10` is a
//! LIMIT too. Without a sort, a LIMIT or an EXISTS favours lookups over hash tables.

use super::conjuncts::{all, divide, filtered, has_query, parts};
use super::facts::Facts;
use super::fallible;
use super::order::below;
use crate::algebra::{Binary, Expr, JoinKind, JoinMethod, Node, Scan, SetOperator, SortKey, Wait};
use crate::functions::window::{Edge, Unit, WindowFunction};
use crate::functions::{self, Function};
use crate::types::{DataType, Value};

impl Facts<'_> {
    /// Plans the input of a LIMIT. Moves the limit down to a sort, which then keeps only the first rows.
    pub(super) fn limited(&self, input: Node, offset: Option<&Expr>, limit: Option<&Expr>) -> Node {
        match input {
            Node::Project { input, exprs } => {
                Node::Project { input: Box::new(self.limited(*input, offset, limit)), exprs }
            }
            Node::Lock { input, keys, locks } => {
                let mut input = self.limited(*input, offset, limit);
                // Later rows take the place of those that are skipped.
                if locks.iter().any(|lock| lock.wait == Wait::Skip) {
                    sort_all(&mut input);
                }
                Node::Lock { input: Box::new(input), keys, locks }
            }
            Node::Number { input, partition } => {
                Node::Number { input: Box::new(self.limited(*input, offset, limit)), partition }
            }
            Node::Window { input, calls }
                if calls.iter().all(reads_no_later_rows)
                    && let Some(first) = first(offset, limit) =>
            {
                Node::Window { input: Box::new(self.plan(first_rows(*input, first))), calls }
            }
            Node::Sort { input, keys, first: None } if is_sorted_below_window(&input, &keys) => {
                self.limited(*input, offset, limit)
            }
            Node::Sort { mut input, keys, first: None } => {
                let first = first(offset, limit);
                if let Some(first) = &first {
                    limit_branches(&mut input, &keys, first);
                }
                match self.sort(*input, keys, first.as_ref().map(expected_count)) {
                    Node::Sort { input, keys, first: None } => Node::Sort { input, keys, first },
                    other => other,
                }
            }
            other => match first(offset, limit) {
                Some(first) => self.for_any_rows(other, &first),
                None => self.plan(other),
            },
        }
    }

    /// Plans for so many rows in any order. A hash table is not worth building for a few of them.
    pub(super) fn for_any_rows(&self, node: Node, first: &Expr) -> Node {
        if !can_stream(&node) || node.has_effects() {
            return self.plan(node);
        }
        let count = expected_count(first);
        if let Node::Scan(_) = node {
            let (scans, is_certain) = (self.plan(node), matches!(first, Expr::Constant(Value::Integer(_))));
            return if is_certain { self.without_needless_gates(scans, count) } else { scans };
        }
        let whole = self.plan(node.clone());
        let part = count / self.estimate(&whole).rows.max(1.0);
        // A gate knows the width of its range, which the other plans only guess.
        if part >= 1.0 || has_gate(&whole) {
            return whole;
        }
        let with_cost = |plan: Node| (self.cost_of_part(&plan, part), plan);
        let others =
            self.streaming(node).into_iter().filter_map(|mut plan| self.stream_groups(&mut plan).then_some(plan));
        others.map(with_cost).fold(with_cost(whole), |best, other| if other.0 < best.0 { other } else { best }).1
    }

    /// Plans in which the rows of the first table stream to the top, and look up their partners. There is one for each path of
    /// that table. The plan must be unplanned, and [able to stream](can_stream).
    pub(super) fn streaming(&self, mut node: Node) -> Vec<Node> {
        let Some(scan) = self.with_lookups(&mut node).cloned() else { return Vec::new() };
        let with_path = |path: Scan| {
            let mut node = node.clone();
            *self.with_lookups(&mut node).expect("it has a first table") = path;
            node
        };
        self.paths(&scan).into_iter().chain([scan]).map(with_path).collect()
    }

    /// Turns the joins above the first table into lookups, and returns its scan. `None` if a join has no index.
    fn with_lookups<'n>(&self, node: &'n mut Node) -> Option<&'n mut Scan> {
        // A lookup cannot evaluate a subquery that reads the joined row. For an inner join, a filter above it does the same.
        if let Node::Join(join) = node
            && join.kind == JoinKind::Inner
            && let Some(on) = join.on.take_if(|on| has_query(on) && !on.has_effects())
        {
            let (own, above) = divide(parts(Some(on)), &self.budget, |part| (!has_query(part)).then(|| part.clone()));
            join.on = all(own);
            *node = filtered(std::mem::replace(node, Node::Nothing { width: 0 }), above);
        }
        match node {
            Node::Scan(scan) => Some(scan),
            Node::Project { input, .. } | Node::Filter { input, .. } | Node::Distinct { input } => {
                self.with_lookups(input)
            }
            Node::Aggregate(aggregate) => self.with_lookups(&mut aggregate.input),
            Node::Join(join) => {
                if join.method == JoinMethod::NestedLoop {
                    let Node::Scan(right) = &join.right else { return None };
                    join.right = self.partners(join, right, &parts(join.on.clone()))?;
                    (join.on, join.method) = (None, JoinMethod::Lateral);
                }
                self.with_lookups(&mut join.left)
            }
            _ => None,
        }
    }
}

/// Whether an unplanned plan only joins tables, one after the other, and perhaps groups the rows.
pub(super) fn can_stream(node: &Node) -> bool {
    match node {
        Node::Scan(_) => true,
        Node::Project { input, .. } | Node::Filter { input, .. } | Node::Distinct { input } => can_stream(input),
        Node::Aggregate(aggregate) => can_stream(&aggregate.input),
        Node::Join(join) => {
            join.method == JoinMethod::NestedLoop && matches!(join.right, Node::Scan(_)) && can_stream(&join.left)
        }
        _ => false,
    }
}

fn has_gate(node: &Node) -> bool {
    let mut found = false;
    node.for_each_node(&mut |node| found |= matches!(node, Node::Filter { predicate, .. } if predicate.is_gate()));
    found
}

fn expected_count(count: &Expr) -> f64 {
    match count {
        Expr::Constant(Value::Integer(count)) => (*count).max(0) as f64,
        // The count is a parameter; assume a typical page of results.
        _ => 100.0,
    }
}

fn first_rows(input: Node, count: Expr) -> Node {
    Node::Limit { input: Box::new(input), offset: None, limit: Some(count) }
}

/// Cuts off the rows that are about to be numbered, if the conditions reject their numbers. These will be in a new last column.
pub(super) fn up_to_last_number(input: Node, conditions: &[Expr]) -> Node {
    let last = conditions.iter().find_map(|condition| match condition.as_comparison()? {
        (Binary::Less | Binary::LessOrEqual | Binary::Equal, column, Expr::Constant(Value::Integer(last))) => {
            (column == input.width()).then_some(*last.max(&0))
        }
        _ => None,
    });
    match last {
        Some(last) if !input.has_effects() => first_rows(input, Expr::Constant(last.into())),
        _ => input,
    }
}

/// The first rows of a UNION ALL are among the first rows of its branches.
fn limit_branches(node: &mut Node, keys: &[SortKey], count: &Expr) {
    let Node::Set { operator: SetOperator::Union, all: true, left, right } = node else { return };
    if keys.iter().all(|key| matches!(key.expr, Expr::Column(_))) {
        for branch in [left, right].into_iter().filter(|branch| !branch.has_effects()) {
            let input = std::mem::replace(branch, Box::new(Node::Nothing { width: 0 }));
            **branch = first_rows(Node::Sort { input, keys: keys.to_vec(), first: None }, count.clone());
        }
    }
}

/// Whether the sort that a window needs gives this order too.
fn is_sorted_below_window(node: &Node, keys: &[SortKey]) -> bool {
    match node {
        Node::Project { input, exprs } => {
            let keys: Option<Vec<SortKey>> = keys.iter().map(|key| below(key, exprs)).collect();
            !exprs.iter().any(Expr::has_effects) && keys.is_some_and(|keys| is_sorted_below_window(input, &keys))
        }
        Node::Window { input, .. } | Node::Number { input, .. } => {
            let are_columns = keys.iter().all(|key| matches!(key.expr, Expr::Column(_)));
            are_columns && matches!(&**input, Node::Sort { keys: own, .. } if own.starts_with(keys))
        }
        _ => false,
    }
}

/// Whether the result of a window function for a row depends only on the rows up to that one.
fn reads_no_later_rows(call: &Expr) -> bool {
    use WindowFunction::{Aggregate, DenseRank, FirstValue, Lag, LastValue, NthValue, Rank, RowNumber};
    let Expr::Call(Function::Window(window), operands) = call else { unreachable!("{call:?} is no window function") };
    let looks_back = match window.function {
        RowNumber | Rank | DenseRank => true,
        Lag => matches!(window.operands(operands).args.get(1), None | Some(Expr::Constant(Value::Integer(0..)))),
        Aggregate(_) | FirstValue | LastValue | NthValue => {
            window.frame.unit == Unit::Rows && matches!(window.frame.edges[1], Edge::Preceding | Edge::Current)
        }
        _ => false,
    };
    looks_back && !call.has_effects()
}

/// Undoes what [`Facts::limited`] has told a sort.
fn sort_all(node: &mut Node) {
    match node {
        Node::Sort { first, .. } => *first = None,
        Node::Project { input, .. } | Node::Lock { input, .. } => sort_all(input),
        _ => {}
    }
}

/// How many rows a sort under LIMIT and OFFSET has to keep, as an expression that cannot fail. `None` if there is no
/// limit or no such expression.
fn first(offset: Option<&Expr>, limit: Option<&Expr>) -> Option<Expr> {
    let limit = limit?;
    match (offset, limit) {
        (None | Some(Expr::Constant(Value::Null)), limit) => (!fallible::can_fail(limit)).then(|| limit.clone()),
        (Some(Expr::Constant(Value::Integer(offset))), Expr::Constant(Value::Integer(limit))) => {
            Some(Expr::Constant(Value::Integer(limit.saturating_add(*offset))))
        }
        (Some(offset), limit) if !fallible::can_fail(offset) && !fallible::can_fail(limit) => {
            // Cap both numbers, so that their sum cannot overflow. No input has that many rows.
            let all = Expr::Constant(Value::Integer(1 << 61));
            let integer = Some(DataType::Integer);
            let least = functions::scalar("least", &[integer, integer]).ok()?.function;
            let capped = |expr: &Expr| Box::new(Expr::Call(least.clone(), vec![expr.clone(), all.clone()]));
            Some(Expr::Binary(Binary::Add, capped(limit), capped(offset)))
        }
        _ => None,
    }
}
