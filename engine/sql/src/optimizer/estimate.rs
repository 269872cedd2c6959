//! Cardinality and cost estimates (after Selinger et al., 1979).
//!
//! Assumes that conditions are independent, and that the values on one side of a join all occur on the other. The unit
//! of cost is roughly the time to read one row in a scan. [`pairs`](super::pairs) has the selectivity of joins.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::ops::Bound;

use super::access::conditions_of;
use super::conjuncts::{equal_columns, is_known, parts, split};
use super::facts::{ColumnFacts, Facts, Sources, is_unique, origin, origin_in_pair};
use super::gates::has_unknown_bound;
use super::ranges::collected_query;
use super::unnest::{reads_outer, to_columns};
use crate::algebra::{
    AggregateMethod, Binary, Expr, Is, Join, JoinKind, JoinMethod, KeyRange, Node, Scan, SetOperator, SubqueryKind,
    Unary,
};
use crate::types::{DataType, Value};

/// The cost of single operations, in units of reading a row in a scan.
pub(super) mod weight {
    /// Read a row of a table, or an entry of an index.
    pub const ROW: f64 = 1.0;
    /// Find the start of a range.
    pub const SEEK: f64 = 4.0;
    /// Look up the row of an index entry.
    pub const FETCH: f64 = 6.0;
    /// Evaluate a condition or another expression.
    pub const EXPR: f64 = 0.3;
    /// Copy a row.
    pub const COPY: f64 = 0.5;
    /// Insert a row into a hash table.
    pub const BUILD: f64 = 1.5;
    /// Link the rows of a hash table that have the same key.
    pub const CHAIN: f64 = 0.5;
    /// Look up a row in a hash table.
    pub const PROBE: f64 = 1.0;
    /// Compare a pair of rows in a nested loop.
    pub const PAIR: f64 = 0.3;
    /// Start the right side of a lateral join.
    pub const START: f64 = 4.0;
    /// Advance one side of a merge join.
    pub const MERGE: f64 = 1.2;
    /// Compare two rows in a sort.
    pub const COMPARE: f64 = 0.25;
    /// Encode the sort key of a row.
    pub const KEY: f64 = 1.5;
    /// Use a method that a setting has switched off.
    pub const DISABLED: f64 = 1e13;
}

/// The work of one estimate, for the budget of planning.
pub(super) const ESTIMATE: usize = 16;

knob! {
    /// Up to this many rows, a table is taken to fit into the fastest cache.
    pub(super) CACHED_ROWS = "optimizer.cached_rows", 2000, at least 1
}

/// How many times as much a random access costs among so many rows as among few. Ever more accesses miss the caches of
/// the processor, and then the pool of pages.
fn slowdown(rows: f64) -> f64 {
    libm::cbrt(rows / CACHED_ROWS.get() as f64).clamp(1.0, 16.0)
}

/// What a setting adds to the cost of a method.
pub(super) fn penalty(is_enabled: bool) -> f64 {
    if is_enabled { 0.0 } else { weight::DISABLED }
}

/// The cost of a nested loop without its inputs. It keeps the right rows, so the smaller side belongs there.
pub(super) fn looping(left: f64, right: f64) -> f64 {
    left * right * weight::PAIR + (right - left).max(0.0) * weight::COPY
}

/// The cost of a merge join that sorts both inputs, without them.
pub(super) fn merging(left: f64, right: f64) -> f64 {
    sort_cost(left, left) + sort_cost(right, right) + (left + right) * weight::MERGE
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Estimate {
    /// The number of rows.
    pub rows: f64,
    /// The cost of all of them, inputs included.
    pub cost: f64,
}

/// The cost of a hash join without its inputs. `alone` says that no two right rows have the same key.
pub(super) fn hashing(left: f64, right: f64, alone: bool) -> f64 {
    let build = if alone { weight::BUILD } else { weight::BUILD + weight::CHAIN };
    // A hash table is far denser than the pages of a tree, and takes one access where a tree takes several.
    (left * weight::PROBE + right * build) * slowdown(right / 32.0)
}

/// Whether one of the expressions is a column of a scan whose values differ in all rows. `base` is the number of the scan's
/// first column in the expressions.
pub(super) fn has_key<'e>(scan: &Scan, base: usize, mut exprs: impl Iterator<Item = &'e Expr>) -> bool {
    exprs.any(|expr| matches!(expr, Expr::Column(column) if is_unique(&scan.table, scan.columns[*column - base])))
}

/// The statistics of a column by its position; `None` if it does not come from a table.
pub(super) type Origins<'o> = &'o dyn Fn(usize) -> Option<ColumnFacts>;

/// A condition with hidden columns, which have statistics, in place of the expressions that indexes have.
fn over_hidden_columns(condition: &Expr) -> Cow<'_, Expr> {
    fn replace(expr: &mut Expr) {
        match expr.as_indexed() {
            Some((position, _)) => *expr = Expr::Column(position),
            None => expr.for_each_operand_mut(&mut replace),
        }
    }
    let mut is_indexed = false;
    condition.walk(0, &mut |_, expr| is_indexed |= expr.as_indexed().is_some());
    let mut condition = Cow::Borrowed(condition);
    if is_indexed {
        replace(condition.to_mut());
    }
    condition
}

impl Facts<'_> {
    /// The statistics of a plan's column, if it comes from a table.
    fn column_of(&self, node: &Node, column: usize) -> Option<ColumnFacts> {
        self.column_at(origin(node, column))
    }

    /// The number of distinct values of an expression over `rows` rows of a plan.
    pub fn distinct(&self, node: &Node, expr: &Expr, rows: f64) -> f64 {
        let distinct = match expr {
            Expr::Column(column) => self.column_of(node, *column).map(|column| column.distinct),
            expr if is_known(expr) => Some(1.0),
            _ => None,
        };
        distinct.unwrap_or(rows / 10.0).min(rows).max(1.0)
    }

    /// The selectivity of a condition over the rows of a plan.
    pub fn share(&self, node: &Node, condition: &Expr) -> f64 {
        let mut conditions = Vec::new();
        split(condition.clone(), &mut conditions);
        self.share_of_all(&conditions, &|column| self.column_of(node, column))
    }

    /// The selectivity of a conjunction.
    pub(super) fn share_of_all(&self, conditions: &[Expr], origins: Origins<'_>) -> f64 {
        let mut share = 1.0;
        // Bounds on the same column are not independent: `a > 1 AND a < 5` is one range. Collect them per column.
        let mut ranges: BTreeMap<usize, (ColumnFacts, Option<f64>, Option<f64>)> = BTreeMap::new();
        for condition in conditions {
            let condition = &*over_hidden_columns(condition.without_attempt());
            let ends = match condition {
                Expr::Between { expr, low, high, negated: false } => match &**expr {
                    Expr::Column(column) => Some((*column, Some(&**low), Some(&**high))),
                    _ => None,
                },
                condition => match condition.as_comparison() {
                    Some((Binary::Greater | Binary::GreaterOrEqual, column, value)) => {
                        Some((column, Some(value), None))
                    }
                    Some((Binary::Less | Binary::LessOrEqual, column, value)) => Some((column, None, Some(value))),
                    _ => None,
                },
            };
            let Some((column, low, high)) = ends else {
                share *= self.share_of(condition, origins);
                continue;
            };
            let Some(facts) = origins(column) else {
                share *= 0.1;
                continue;
            };
            let is_included = !matches!(condition, Expr::Binary(Binary::Less | Binary::Greater, ..));
            let entry = ranges.entry(column).or_insert((facts, None, None));
            let least = |before: Option<f64>, share: f64| Some(before.map_or(share, |before: f64| before.min(share)));
            if let Some(low) = low {
                entry.1 = least(entry.1, entry.0.sides(constant(low), is_included).1);
            }
            if let Some(high) = high {
                entry.2 = least(entry.2, entry.0.sides(constant(high), is_included).0);
            }
        }
        for (facts, above, below) in ranges.into_values() {
            share *= range(&facts, above, below);
        }
        share
    }

    /// The selectivity of a single condition. Constants stand in where nothing is known.
    fn share_of(&self, condition: &Expr, origins: Origins<'_>) -> f64 {
        if !self.budget.allows(ESTIMATE) {
            return 1.0;
        }
        let share = |condition: &Expr| self.share_of(condition.without_attempt(), origins);
        let shared = match condition {
            Expr::Constant(Value::Boolean(true)) => 1.0,
            Expr::Constant(_) => 0.0,
            Expr::Binary(Binary::And, ..) => {
                let mut conditions = Vec::new();
                split(condition.clone(), &mut conditions);
                self.share_of_all(&conditions, origins)
            }
            Expr::Binary(Binary::Or, a, b) => {
                // Inclusion and exclusion, with independent operands.
                let (a, b) = (share(a), share(b));
                a + b - a * b
            }
            Expr::Unary(Unary::Not, inner) | Expr::Is { expr: inner, what: Is::True, negated: true } => {
                1.0 - share(inner)
            }
            _ if !has_formula(condition)
                && let Some(share) = self.share_in_sample(condition, origins) =>
            {
                share
            }
            Expr::Binary(Binary::Equal | Binary::Same, a, b) => match (&**a, &**b) {
                (Expr::Column(a), Expr::Column(b)) => match (origins(*a), origins(*b)) {
                    (Some(a), Some(b)) => 1.0 / a.distinct.max(b.distinct),
                    (Some(one), None) | (None, Some(one)) => 1.0 / one.distinct,
                    (None, None) => 0.05,
                },
                (Expr::Column(column), value) | (value, Expr::Column(column)) => {
                    origins(*column).map_or(0.05, |column| column.equal(constant(value)))
                }
                _ => 0.05,
            },
            Expr::Binary(Binary::NotEqual, a, b) => 1.0 - share(&Expr::Binary(Binary::Equal, a.clone(), b.clone())),
            Expr::Binary(Binary::Less | Binary::LessOrEqual | Binary::Greater | Binary::GreaterOrEqual, ..)
                if condition.as_comparison().is_some() =>
            {
                self.share_of_all(std::slice::from_ref(condition), origins)
            }
            Expr::Binary(..) => 1.0 / 3.0,
            Expr::In { expr, list, negated } => {
                let each = |value: &Expr| match &**expr {
                    Expr::Column(column) => origins(*column).map_or(0.05, |column| column.equal(constant(value))),
                    _ => 0.05,
                };
                let found = list.iter().map(each).sum::<f64>().min(1.0);
                if *negated { 1.0 - found } else { found }
            }
            Expr::Between { negated: true, .. } => 0.9,
            Expr::Between { expr, .. } if matches!(**expr, Expr::Column(_)) => {
                self.share_of_all(std::slice::from_ref(condition), origins)
            }
            Expr::Between { .. } => 0.1,
            Expr::Is { expr, what: Is::Null, negated } => {
                let nulls = match &**expr {
                    Expr::Column(column) => origins(*column).map_or(0.05, |column| column.nulls.max(0.5 / column.rows)),
                    _ => 0.05,
                };
                if *negated { 1.0 - nulls } else { nulls }
            }
            Expr::Like { negated, .. } => {
                if *negated {
                    0.9
                } else {
                    0.1
                }
            }
            Expr::Column(_) => 0.5,
            _ => 1.0 / 3.0,
        };
        shared.clamp(0.0, 1.0)
    }

    /// The selectivity of a key range, in two factors: that of its prefix and that of the bounds on the next column.
    /// `columns` are those of the index, and `unique` says whether they identify a row.
    pub fn share_of_range(&self, scan: &Scan, columns: &[usize], unique: bool, range: &KeyRange) -> (f64, f64) {
        let mut equal: f64 = 1.0;
        // A REAL column is compared with wider numbers, but its statistics hold values of its own type.
        let key = |column: usize, value: &Expr| match (constant(value)?.clone(), scan.table.columns[column].datatype) {
            (number, DataType::Real) => number.cast(DataType::Real).ok(),
            (value, _) => Some(value),
        };
        for (&column, value) in columns.iter().zip(&range.prefix) {
            let facts = self.column(&scan.table, column);
            equal *= if *value == KeyRange::IS_NULL {
                facts.nulls.max(0.5 / facts.rows)
            } else {
                facts.equal(key(column, value).filter(|key| !matches!(key, Value::Array(_))).as_ref())
            };
        }
        // Values from another table mostly occur together, however rare each of them is.
        if range.prefix.iter().filter(|value| matches!(value, Expr::Outer { .. })).count() > 1 {
            equal = equal.max(1.0 / self.rows(&scan.table));
        }
        if unique && !range.finds_nulls() && range.prefix.len() == columns.len() && !columns.is_empty() {
            equal = 1.0 / self.rows(&scan.table).max(1.0);
        }
        equal *= self.lookups_of(scan, range);
        let Some(&next) = columns.get(range.prefix.len()) else { return (equal, 1.0) };
        let end = |bound: &Bound<Expr>, above: bool| match bound {
            Bound::Unbounded => None,
            Bound::Included(value) | Bound::Excluded(value) => {
                let (below, over) = self
                    .column(&scan.table, next)
                    .sides(key(next, value).as_ref(), matches!(bound, Bound::Included(_)));
                Some(if above { over } else { below })
            }
        };
        let (above, below) = (end(&range.low, true), end(&range.high, false));
        if above.is_none() && below.is_none() {
            return (equal, 1.0);
        }
        (equal, self::range(&self.column(&scan.table, next), above, below))
    }

    /// How many ranges a range stands for: one, unless it begins with an array.
    fn lookups_of(&self, scan: &Scan, range: &KeyRange) -> f64 {
        let takes_arrays = || scan.table.columns[way(scan).0[0]].datatype.is_array();
        match range.prefix.first() {
            Some(Expr::Constant(Value::Array(values))) if !takes_arrays() => values.len() as f64,
            Some(value)
                if let Some(query) = collected_query(value)
                    && !takes_arrays() =>
            {
                self.estimate(query).rows.max(1.0)
            }
            _ => 1.0,
        }
    }

    fn scan(&self, scan: &Scan) -> Estimate {
        let (columns, unique) = way(scan);
        let table_rows = self.rows(&scan.table);
        let (mut looked, mut equal) = (0.0, 0.0);
        for range in &scan.access.ranges {
            let (prefix, rest) = self.share_of_range(scan, &columns, unique, range);
            looked += prefix * rest;
            equal += prefix;
        }
        let looked = (table_rows * looked).min(table_rows);
        let filtered = scan.filter.as_ref().map_or(1.0, |filter| {
            let mut conditions = Vec::new();
            split(filter.clone(), &mut conditions);
            // An equality whose value can fail stays in the filter, although it has given the prefix.
            if let [range] = &scan.access.ranges[..]
                && !scan.table.is_guarded()
            {
                let is_in_prefix = |(op, position, value): (Binary, usize, &Expr)| {
                    op == Binary::Equal
                        && columns.iter().zip(&range.prefix).any(|pair| pair == (&scan.columns[position], value))
                };
                conditions.retain(|condition| !condition.without_attempt().as_comparison().is_some_and(is_in_prefix));
            }
            self.share_of_all(&conditions, &|column| Some(self.column(&scan.table, scan.columns[column])))
        });
        // The filter still has the conditions that gave the bounds, but not those that gave the prefix. So the prefix
        // counts here, and the bounds count with the filter.
        // Under policies, the filter keeps all conditions.
        let equal = if scan.table.is_guarded() { 1.0 } else { equal };
        let rows = (table_rows * f64::min(equal, 1.0) * filtered).min(looked);
        let rows = self.learned_rows_of_scan(scan).unwrap_or(rows);
        Estimate { rows, cost: self.way_cost(scan, looked.max(rows)) }
    }

    /// Estimates the number of rows and the cost of a plan.
    pub fn estimate(&self, node: &Node) -> Estimate {
        if !self.budget.allows(ESTIMATE) {
            return Estimate { rows: 1.0, cost: 1.0 };
        }
        let plain = |input: &Node, share: f64, each: f64| {
            let input = self.estimate(input);
            Estimate { rows: input.rows * share, cost: input.cost + input.rows * each }
        };
        match node {
            Node::Nothing { .. } => Estimate { rows: 0.0, cost: 0.0 },
            Node::Values { rows, .. } => Estimate { rows: rows.len() as f64, cost: rows.len() as f64 * weight::EXPR },
            Node::Rows { rows, .. } => Estimate { rows: rows.len() as f64, cost: rows.len() as f64 * weight::COPY },
            Node::Scan(scan) => {
                let mut estimate = self.scan(scan);
                if let Some(filter) = &scan.filter {
                    estimate.cost += self.queries(filter, estimate.rows);
                }
                estimate
            }
            // One of two scans runs, and neither costs more than the whole table.
            Node::Filter { input, predicate }
                if predicate.is_gate()
                    && let Node::Scan(scan) = &**input =>
            {
                let Estimate { rows, cost } = self.estimate(input);
                Estimate { rows: rows / 2.0, cost: cost.min(self.rows(&scan.table) * weight::ROW) / 2.0 }
            }
            Node::Filter { input, predicate } => {
                let below = self.estimate(input);
                let rows = below.rows * self.share(input, predicate);
                let queries = self.queries(predicate, below.rows);
                Estimate { rows, cost: below.cost + below.rows * weight::EXPR + queries }
            }
            Node::Project { input, exprs } => {
                let mut estimate = plain(input, 1.0, weight::COPY);
                for expr in exprs {
                    estimate.cost += self.queries(expr, estimate.rows);
                }
                estimate
            }
            Node::Expand { input, calls } => {
                plain(input, calls.iter().map(rows_of_call).fold(0.0, f64::max), weight::COPY)
            }
            Node::Number { input, .. } | Node::Window { input, .. } | Node::Lock { input, .. } => {
                plain(input, 1.0, weight::COPY)
            }
            Node::Join(join) => self.estimate_join(join, self.learned_rows(node)),
            Node::Aggregate(aggregate) => {
                let input = self.estimate(&aggregate.input);
                let each = |group: &Expr| self.distinct(&aggregate.input, group, input.rows);
                let groups: f64 = aggregate.groups.iter().map(each).product();
                let rows = if aggregate.groups.is_empty() { 1.0 } else { groups.min(input.rows) };
                let each = match aggregate.method {
                    _ if aggregate.groups.is_empty() => 0.0,
                    AggregateMethod::Hash => weight::PROBE,
                    AggregateMethod::Sorted => weight::COPY,
                };
                let calls = aggregate.calls.len() as f64 * weight::EXPR;
                Estimate { rows, cost: input.cost + input.rows * (each + calls) + rows * weight::BUILD }
            }
            Node::Sort { input, first, .. } => {
                let input = self.estimate(input);
                let kept = first.as_ref().and_then(count).unwrap_or(input.rows).min(input.rows);
                Estimate { rows: kept, cost: input.cost + sort_cost(input.rows, kept) + penalty(self.planner.sort) }
            }
            Node::Limit { input, offset, limit } => {
                // The input stops early, so it costs only the fraction that is read.
                let input = self.estimate(input);
                let skipped = offset.as_ref().map_or(0.0, |offset| count(offset).unwrap_or(0.0));
                let most = limit.as_ref().and_then(count).unwrap_or(input.rows);
                let made = (skipped + most).min(input.rows);
                let part = if input.rows > 0.0 { made / input.rows } else { 1.0 };
                Estimate { rows: (made - skipped).max(0.0), cost: input.cost * part }
            }
            Node::Distinct { input } => {
                let width = input.width();
                let estimate = plain(input, 1.0, weight::BUILD);
                let each = |column| self.distinct(input, &Expr::Column(column), estimate.rows);
                let distinct: f64 = (0..width).map(each).product();
                Estimate { rows: distinct.min(estimate.rows), ..estimate }
            }
            Node::Set { operator, all, left, right } => {
                let (left, right) = (self.estimate(left), self.estimate(right));
                let rows = match operator {
                    SetOperator::Union => left.rows + right.rows,
                    SetOperator::Intersect => left.rows.min(right.rows),
                    SetOperator::Except => left.rows,
                };
                let each = if *operator == SetOperator::Union && *all { 0.0 } else { weight::BUILD };
                Estimate { rows, cost: left.cost + right.cost + (left.rows + right.rows) * each }
            }
            Node::With { id, common, recursive, body } => {
                let common = if recursive.is_some() { self.estimate(common) } else { self.estimate_cte(*id, common) };
                let body = self.estimate(body);
                // The number of rounds of a recursion is unknown.
                let rounds = if recursive.is_some() { 10.0 } else { 1.0 };
                Estimate { rows: body.rows, cost: common.cost * rounds + body.cost }
            }
            Node::Common { id, .. } => {
                let rows = self.ctes.borrow().get(id).copied().unwrap_or(100.0);
                Estimate { rows, cost: rows * weight::COPY }
            }
        }
    }

    /// Estimates a common table expression, and notes its rows for its readers.
    pub(super) fn estimate_cte(&self, id: usize, common: &Node) -> Estimate {
        let estimate = self.estimate(common);
        self.ctes.borrow_mut().insert(id, estimate.rows);
        estimate
    }

    /// The cost of the subqueries in an expression that is evaluated for `rows` rows.
    pub(super) fn queries(&self, expr: &Expr, rows: f64) -> f64 {
        let mut cost = 0.0;
        expr.walk(0, &mut |depth, expr| {
            if let (0, Expr::Subquery(subquery)) = (depth, expr) {
                let once = self.estimate(&subquery.plan);
                let each = match subquery.kind {
                    // EXISTS stops at the first row.
                    SubqueryKind::Exists => once.cost / once.rows.max(1.0),
                    _ => once.cost,
                };
                // An uncorrelated subquery runs once; its result is looked up afterwards.
                let times = if subquery.outer.is_empty() { 1.0 } else { rows };
                cost += times * (weight::START + each) + rows * weight::PROBE;
            }
        });
        cost
    }

    /// The rows of a join whose sides have so many.
    fn rows_of_join(&self, join: &Join, (left, right): (f64, f64), on: &[Expr], sources: Sources<'_, '_>) -> f64 {
        let share = self.share_of_pairs(on, sources);
        let pairs = left * right * share;
        let partnered =
            || share_with_partner(on, right, share, join.left.width(), &|column| self.column_at(sources(column)));
        // An outer join returns each row of a preserved side at least once.
        match join.kind {
            JoinKind::Inner => pairs,
            JoinKind::Left => pairs.max(left),
            JoinKind::Right => pairs.max(right),
            JoinKind::Full => pairs.max(left).max(right),
            JoinKind::Semi => left * partnered(),
            JoinKind::Anti => left * (1.0 - partnered()).max(0.1),
        }
    }

    fn estimate_join(&self, join: &Join, learned: Option<f64>) -> Estimate {
        let (left, right) = (self.estimate(&join.left), self.estimate(&join.right));
        let rows = match Lookup::of(join) {
            Some(lookup) => {
                let table = &lookup.scan.table;
                let share = self.share_of_all(&lookup.filter, &|column| Some(self.column(table, column)));
                self.rows_of_join(join, (left.rows, self.rows(table) * share), &lookup.on, &|column| {
                    lookup.origin(column)
                })
            }
            None => self.rows_of_join(join, (left.rows, right.rows), &parts(join.on.clone()), &|column| {
                origin_in_pair(join, column)
            }),
        };
        let rows = learned.unwrap_or(rows);
        let decided = matches!(join.kind, JoinKind::Semi | JoinKind::Anti);
        let cost = match &join.method {
            JoinMethod::NestedLoop => left.cost + right.cost + looping(left.rows, right.rows),
            JoinMethod::Lateral => {
                let part = if decided && join.on.is_none() { 1.0 / right.rows.max(1.0) } else { 1.0 };
                left.cost + left.rows * (weight::START + right.cost * part)
            }
            JoinMethod::Hash { keys, .. } => {
                let keys = keys.iter().map(|(_, right)| right);
                let alone = matches!(&join.right, Node::Scan(scan) if has_key(scan, 0, keys));
                left.cost + right.cost + hashing(left.rows, right.rows, alone)
            }
            JoinMethod::Merge { .. } => left.cost + right.cost + (left.rows + right.rows) * weight::MERGE,
        };
        let is_enabled = match join.method {
            JoinMethod::NestedLoop | JoinMethod::Lateral => self.planner.nested_loop,
            JoinMethod::Hash { .. } => self.planner.hash_join,
            JoinMethod::Merge { .. } => self.planner.merge_join,
        };
        Estimate { rows, cost: cost + rows * weight::COPY + penalty(is_enabled) }
    }

    /// The cost of reading `looked` rows or entries through a scan's access path.
    pub(super) fn way_cost(&self, scan: &Scan, looked: f64) -> f64 {
        let fetch = if scan.access.index.is_some() && !scan.access.only { weight::FETCH } else { 0.0 };
        let filter = if scan.filter.is_some() { weight::EXPR } else { 0.0 };
        let everything = scan.access.ranges == [KeyRange::all()];
        let lookups: f64 = scan.access.ranges.iter().map(|range| self.lookups_of(scan, range)).sum();
        // The filter runs the query of an IN too.
        let query = scan.access.ranges.first().and_then(|range| collected_query(range.prefix.first()?));
        let second_run = query.map_or(0.0, |query| self.estimate(query).cost);
        let seeks = if everything { 0.0 } else { lookups * weight::SEEK };
        let is_enabled =
            if everything && scan.access.index.is_none() { self.planner.full_scan } else { self.planner.index_scan };
        let slowdown = slowdown(self.rows(&scan.table));
        // The first rows wait for memory one by one. Further ones are looked up in groups, and wait together.
        // The width of an unknown range is a guess, so that gets no such discount.
        let alone = if scan.access.ranges.iter().any(has_unknown_bound) { looked } else { looked.min(lookups) };
        (seeks + alone * fetch) * slowdown
            + (looked - alone) * fetch * slowdown.sqrt()
            + looked * (weight::ROW + filter)
            + penalty(is_enabled)
            + second_run
    }
}

/// A lateral join with a scan, as an ordinary join with the whole table. So the method of a join does not change its
/// estimated rows.
pub(super) struct Lookup<'n> {
    left: &'n Node,
    pub scan: &'n Scan,
    /// Over the columns of the table.
    pub filter: Vec<Expr>,
    /// Over the left columns, followed by those of the table.
    pub on: Vec<Expr>,
}

impl<'n> Lookup<'n> {
    pub fn of(join: &'n Join) -> Option<Self> {
        let Join { left, right: Node::Scan(scan), on: None, method: JoinMethod::Lateral, .. } = join else {
            return None;
        };
        let (mut on, filter): (Vec<Expr>, Vec<Expr>) = conditions_of(scan).into_iter().partition(reads_outer);
        let left_width = left.width();
        for condition in &mut on {
            condition.map_columns(&mut |column| column + left_width);
            to_columns(condition);
        }
        Some(Self { left, scan, filter, on })
    }

    /// The origin of a column of `on`.
    pub fn origin(&self, column: usize) -> Option<(&'n Scan, usize)> {
        match column.checked_sub(self.left.width()) {
            Some(column) => Some((self.scan, column)),
            None => origin(self.left, column),
        }
    }
}

/// Whether a condition tests a bare column in a way that statistics are made for.
fn has_formula(condition: &Expr) -> bool {
    match condition {
        Expr::In { expr, .. } | Expr::Between { expr, .. } | Expr::Is { expr, what: Is::Null, .. } => {
            matches!(**expr, Expr::Column(_))
        }
        other => other.as_comparison().is_some(),
    }
}

/// How many rows a function returns. Only a series of integers tells that.
fn rows_of_call(call: &Expr) -> f64 {
    match call {
        Expr::Call(function, args)
            if function.name() == "generate_series"
                && let [Expr::Constant(Value::Integer(first)), Expr::Constant(Value::Integer(last))] = args[..] =>
        {
            (last as f64 - first as f64 + 1.0).max(1.0)
        }
        _ => 100.0,
    }
}

/// The fraction of left rows that have a partner on the right. `share` is the selectivity of the conditions over all
/// pairs.
pub(super) fn share_with_partner(
    conditions: &[Expr],
    right_rows: f64,
    share: f64,
    left_width: usize,
    origins: Origins<'_>,
) -> f64 {
    // By equality, at most as many left values match as there are distinct values on the right.
    let mut found = (right_rows * share).min(1.0);
    for (a, b) in conditions.iter().filter_map(equal_columns) {
        let (a, b) = if a < left_width { (a, b) } else { (b, a) };
        if let (Some(left), Some(right)) = (origins(a), origins(b)) {
            found = found.min((right.distinct.min(right_rows) / left.distinct).min(1.0));
        }
    }
    found
}

/// The cost of sorting `rows` rows of which the first `kept` are returned.
pub(super) fn sort_cost(rows: f64, kept: f64) -> f64 {
    rows * (weight::KEY + weight::COMPARE * libm::log2(kept.max(2.0))) + kept * weight::COPY
}

/// The columns of a scan's access path, and whether they identify a row.
pub(super) fn way(scan: &Scan) -> (Vec<usize>, bool) {
    match scan.access.index {
        None => (scan.table.primary_key.clone(), true),
        Some(index) => {
            let index = &scan.table.indexes[index];
            (index.columns.iter().map(|by| by.column).collect(), index.unique)
        }
    }
}

/// The selectivity of a range. `above` and `below` are those of its two bounds alone.
fn range(facts: &ColumnFacts, above: Option<f64>, below: Option<f64>) -> f64 {
    match (above, below) {
        // The two fractions should overlap, or nearly so. If not, they are defaults rather than measured.
        (Some(above), Some(below)) if above + below < 0.99 * (1.0 - facts.nulls) => 0.3 * above.min(below),
        (Some(above), Some(below)) => (above + below - (1.0 - facts.nulls)).max(0.5 / facts.rows),
        (Some(share), None) | (None, Some(share)) => share.max(0.5 / facts.rows),
        (None, None) => 1.0,
    }
}

/// The value, if it is known at planning time.
fn constant(expr: &Expr) -> Option<&Value> {
    if let Expr::Constant(value) = expr { Some(value) } else { None }
}

/// A number of rows, if it is known at planning time.
fn count(expr: &Expr) -> Option<f64> {
    match constant(expr) {
        Some(Value::Integer(n)) => Some((*n).max(0) as f64),
        _ => None,
    }
}
