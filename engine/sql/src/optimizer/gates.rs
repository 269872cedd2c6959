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
//!
//! What lies above the scan can depend on the width too. So a gate also chooses between a sort and an index in the wanted order,
//! and between lookups and a hash join.

use std::ops::Bound;

use super::conjuncts::{has_query, is_repeatable};
use super::facts::Facts;
use super::fallible::can_fail;
use super::ranges::has_unknown_prefix;
use super::unions::concatenated;
use crate::algebra::{
    Access, Binary, Expr, Join, JoinMethod, KeyRange, Node, PARTS_OF_OPERATOR, Scan, SortKey, Subquery, SubqueryKind,
    Unary,
};

knob! {
    /// If the other path costs less than so many lookups, nothing can be gained.
    FEWEST_ROWS = "optimizer.gated_from", 16, at least 0
}

/// A larger join is planned only once.
const MAX_TABLES: usize = 5;

/// For a join, a narrow range has up to so many times the square root of the other table's rows: 900 beside 50,000. It also has
/// so many times fewer rows than the estimates expect.
const NARROW: f64 = 4.0;

impl Facts<'_> {
    /// Adds a gated index to the `other` path, which the estimates have chosen, if a range has values that they cannot know.
    pub(super) fn gated(&self, unplanned: &Scan, other: Scan) -> Node {
        let path = self.path_of_unknown_width(unplanned, other.access == Access::all());
        let most = self.way_cost(&other, self.looked_at(&other));
        let other = Node::Scan(Box::new(other));
        let Some(path) = path else { return other };
        let start = self.way_cost(&path, 0.0);
        // Beyond so many rows, the path costs more than the other one.
        let rows = ((most - start) / (self.way_cost(&path, 1.0) - start)).min(self.rows(&path.table));
        if rows < FEWEST_ROWS.get() as f64 {
            return other;
        }
        either(has_more_rows([&path], rows as i64), Node::Scan(Box::new(path)), other)
    }

    /// Takes the planned scans of a table, of which only so many rows will be read. If nearly each entry of a range gives a row,
    /// the width of the range does not matter, and to look at it would cost more than the rows.
    pub(super) fn without_needless_gates(&self, node: Node, count: f64) -> Node {
        if let Some(path) = narrow_scan(&node) {
            let narrow = Node::Scan(Box::new(path.clone()));
            let is_needless = wide_scan(&node).is_some() && !path.access.ranges.iter().any(has_unknown_prefix) && {
                let rows = self.estimate(&narrow).rows;
                rows >= 0.9 * self.looked_at(path) && NARROW * count <= rows
            };
            return if is_needless { narrow } else { node };
        }
        let Node::Set { left, right, .. } = node else { return node };
        concatenated(self.without_needless_gates(*left, count), self.without_needless_gates(*right, count))
    }

    /// The best path with an unknown prefix of a text, or also one with another unknown bound.
    fn path_of_unknown_width(&self, unplanned: &Scan, takes_any_bound: bool) -> Option<Scan> {
        let may_be_wide = |path: &Scan| match &path.access.ranges[..] {
            [range] => has_unknown_prefix(range) || takes_any_bound && has_unknown_bound(range),
            _ => false,
        };
        let may_gate = self.planner.index_scan && unplanned.filter.iter().all(is_repeatable);
        let paths = self.paths(unplanned).into_iter().filter(|path| may_gate && may_be_wide(path));
        paths.min_by(|a, b| self.looked_at(a).total_cmp(&self.looked_at(b)))
    }

    /// `ordered` has the rows of `input` in the order of `keys`, by another path. If it has given up a range of unknown width,
    /// a gate brings that back: a narrow range is sorted. `first` is the number of rows that will be read, if known.
    pub(super) fn gated_order(&self, mut input: Node, ordered: Node, keys: Vec<SortKey>, first: Option<f64>) -> Node {
        let source = source_of(&mut input);
        let is_of_unknown_width = |scan: &&Scan| {
            matches!(&scan.access.ranges[..], [range] if has_unknown_bound(range))
                && scan.filter.iter().all(is_repeatable)
        };
        let Some(path) = narrow_scan(source).filter(is_of_unknown_width).cloned() else { return ordered };
        // So many rows of the path cost as much as the whole table.
        let rows = self.rows(&path.table) / (self.way_cost(&path, 1.0) - self.way_cost(&path, 0.0));
        let mut has_index = false;
        ordered.for_each_node(&mut |node| has_index |= matches!(node, Node::Scan(scan) if scan.access == path.access));
        if has_index || !self.planner.sort || !self.planner.index_scan || rows < FEWEST_ROWS.get() as f64 {
            return ordered;
        }
        // With n rows in the range, a sort looks up n, and the ordered path reads first / n of the table.
        let rows = first.map_or(rows, |first| rows.min((first * rows).sqrt()));
        let is_wide = has_more_rows([&path], rows as i64);
        *source = Node::Scan(Box::new(path));
        either(is_wide, Node::Sort { input: Box::new(input), keys, first: None }, ordered)
    }

    /// Plans a join. If it hashes tables because it takes a range of unknown width to be wide, adds a plan for a narrow one.
    pub(super) fn gated_join(&self, join: Join) -> Node {
        let Some((is_wide, narrow)) = self.with_narrow_range(&join) else { return self.join(join) };
        let wide = self.join(join);
        if hash_joins(&wide) == 0 {
            return wide;
        }
        let narrow = self.join(narrow);
        if hash_joins(&narrow) < hash_joins(&wide) { either(is_wide, narrow, wide) } else { wide }
    }

    /// A path for each operand of an OR, if some have a range of unknown width. Together they have each row of the scan once.
    fn operands_of_unknown_width(&self, unplanned: &Scan) -> Option<Vec<Scan>> {
        // Long lists of values would use up the budget for nothing.
        let mut has_unknown_range = false;
        unplanned.filter.as_ref()?.walk(0, &mut |_, part| {
            has_unknown_range |= matches!(part, Expr::Between { .. } | Expr::Like { .. })
                || part
                    .as_comparison()
                    .is_some_and(|(op, _, value)| op != Binary::Equal && !matches!(value, Expr::Constant(_)));
        });
        if !has_unknown_range || !self.planner.index_scan {
            return None;
        }
        let paths = narrow_scans(&self.by_any_operands(unplanned)?);
        paths.iter().flat_map(|path| &path.access.ranges).any(has_unknown_bound).then_some(paths)
    }

    /// A gate, and an unplanned join that is right if the range is not wide. Its LIMIT drops no row, but the estimates see it.
    fn with_narrow_range(&self, join: &Join) -> Option<(Expr, Join)> {
        let mut scans = Vec::new();
        scans_of(join, &mut scans)?;
        let numbered = || scans.iter().enumerate();
        let (nth, paths) = numbered()
            .find_map(|(nth, scan)| Some((nth, vec![self.path_of_unknown_width(scan, true)?])))
            .or_else(|| numbered().find_map(|(nth, scan)| Some((nth, self.operands_of_unknown_width(scan)?))))?;
        let others = numbered().filter(|(other, _)| *other != nth);
        let rows = others.map(|(_, scan)| self.rows(&scan.table)).fold(0.0, f64::max).sqrt() * NARROW;
        let rows = rows.min(paths.iter().map(|path| self.looked_at(path)).sum::<f64>() / NARROW);
        let (mut narrow, mut size) = (Node::Join(Box::new(join.clone())), 2 * scans.len() * PARTS_OF_OPERATOR);
        narrow.walk(0, &mut |_, _| size += 1);
        if rows < FEWEST_ROWS.get() as f64 || !self.budget.reserve(size) {
            return None;
        }
        let (is_wide, limit) = (has_more_rows(&paths, rows as i64), Some(Expr::Constant((rows as i64).into())));
        *leaves_of(&mut narrow)[nth] =
            Node::Limit { input: Box::new(one_after_another(paths.into_iter())), offset: None, limit };
        let Node::Join(narrow) = narrow else { unreachable!("only a leaf has changed") };
        Some((is_wide, *narrow))
    }
}

fn either(is_wide: Expr, narrow: Node, wide: Node) -> Node {
    let is_narrow = Expr::Unary(Unary::Not, Box::new(is_wide.clone()));
    let behind = |gate: Expr, input| Node::Filter { input: Box::new(input), predicate: gate.attempted() };
    concatenated(behind(is_narrow, narrow), behind(is_wide, wide))
}

/// Appends the tables of an unplanned join. `None` if it has other inputs, or anything else that must not be copied.
fn scans_of<'j>(join: &'j Join, scans: &mut Vec<&'j Scan>) -> Option<()> {
    for side in [&join.left, &join.right] {
        match side {
            Node::Scan(scan) if scan.access == Access::all() && scan.filter.iter().all(is_repeatable) => {
                scans.push(scan);
            }
            Node::Join(inner) => scans_of(inner, scans)?,
            _ => return None,
        }
    }
    let is_plain = join.method == JoinMethod::NestedLoop && !join.on.iter().any(|on| can_fail(on) || has_query(on));
    (is_plain && scans.len() <= MAX_TABLES).then_some(())
}

fn leaves_of(node: &mut Node) -> Vec<&mut Node> {
    match node {
        Node::Join(join) => [&mut join.left, &mut join.right].into_iter().flat_map(leaves_of).collect(),
        leaf => vec![leaf],
    }
}

fn hash_joins(plan: &Node) -> usize {
    let mut count = 0;
    plan.for_each_node(&mut |node| {
        count += usize::from(matches!(node, Node::Join(join) if matches!(join.method, JoinMethod::Hash { .. })));
    });
    count
}

/// What is below the projections, filters and groups that a plan begins with, as far as they can be copied.
fn source_of(node: &mut Node) -> &mut Node {
    let mut passes =
        matches!(node, Node::Project { .. } | Node::Filter { .. } | Node::Distinct { .. } | Node::Aggregate(_));
    node.for_each_expr(&mut |expr| passes = passes && !expr.has_effects() && !has_query(expr));
    if !passes {
        return node;
    }
    match node {
        Node::Project { input, .. } | Node::Filter { input, .. } | Node::Distinct { input } => source_of(input),
        Node::Aggregate(aggregate) => source_of(&mut aggregate.input),
        _ => unreachable!("it passes"),
    }
}

/// The [narrow scan](narrow_scan) of each part of what [`Facts::by_any_operands`] has made.
fn narrow_scans(node: &Node) -> Vec<Scan> {
    match (narrow_scan(node), node) {
        (Some(scan), _) => vec![scan.clone()],
        (None, Node::Set { left, right, .. }) => [narrow_scans(left), narrow_scans(right)].concat(),
        (None, other) => unreachable!("{other:?} is no union of scans"),
    }
}

fn one_after_another(scans: impl Iterator<Item = Scan>) -> Node {
    scans.map(|scan| Node::Scan(Box::new(scan))).reduce(concatenated).expect("there is a scan")
}

/// A single scan, or the one for a narrow range in what [`Facts::gated`] has made.
fn narrow_scan(node: &Node) -> Option<&Scan> {
    match node {
        Node::Scan(scan) => Some(scan),
        Node::Set { left, .. } if let (Some(_), Node::Filter { input, .. }) = (wide_scan(node), &**left) => {
            narrow_scan(input)
        }
        _ => None,
    }
}

pub(super) fn has_unknown_bound(range: &KeyRange) -> bool {
    [&range.low, &range.high].into_iter().any(|bound| match bound {
        Bound::Included(value) | Bound::Excluded(value) => !matches!(value, Expr::Constant(_)),
        Bound::Unbounded => false,
    })
}

/// Whether the ranges of some scans have more than so many rows. That cannot fail, because a bound that fails only widens its range.
fn has_more_rows<'s>(scans: impl IntoIterator<Item = &'s Scan>, rows: i64) -> Expr {
    let mut input = one_after_another(scans.into_iter().map(|scan| {
        let access = Access { only: scan.access.index.is_some(), ..scan.access.clone() };
        Scan { columns: Vec::new(), access, filter: None, ..scan.clone() }
    }));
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
