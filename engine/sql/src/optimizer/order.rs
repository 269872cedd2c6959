//! Uses orders that rows already have, to avoid sorting: for ORDER BY, GROUP BY, MIN and MAX.

use std::collections::BTreeSet;

use super::access::is_covered;
use super::conjuncts::parts;
use super::estimate::{CACHED_ROWS, Estimate, penalty, sort_cost};
use super::facts::Facts;
use super::gates::wide_scan;
use super::graph::Method;
use crate::algebra::{
    Access, Aggregate, AggregateCall, AggregateMethod, Binary, Expr, Is, Join, JoinKind, JoinMethod, KeyRange, Node,
    Scan, SortKey,
};
use crate::functions::AggregateFunction;
use crate::types::Value;

/// The order in which a plan returns its rows.
#[derive(Clone, Debug, Default)]
pub(super) struct Order {
    /// Columns with the same value in all rows. They can stand anywhere in a sort key.
    constant: Vec<usize>,
    /// The sort columns, the most significant first.
    keys: Vec<Key>,
    /// Whether `keys` and `constant` identify a row; further sort keys then make no difference.
    total: bool,
}

#[derive(Clone, Copy, Debug)]
struct Key {
    column: usize,
    descending: bool,
    /// Whether the column may have NULLs. They come last, or first if it descends.
    nullable: bool,
}

impl Order {
    /// Whether rows in this order are also sorted by `keys`.
    pub fn is_by(&self, keys: &[SortKey]) -> bool {
        let mut own = self.keys.iter();
        for SortKey { expr, descending, nulls_first } in keys {
            let Expr::Column(column) = expr else { return false };
            if self.constant.contains(column) {
                continue;
            }
            match own.next() {
                None => return self.total,
                Some(key) => {
                    let nulls = !key.nullable || nulls_first == descending;
                    if key.column != *column || key.descending != *descending || !nulls {
                        return false;
                    }
                }
            }
        }
        true
    }

    /// Whether rows of the same group are adjacent.
    fn groups(&self, groups: &[Expr]) -> bool {
        let (mut wanted, mut are_columns) = (Vec::new(), true);
        for group in groups {
            match group {
                Expr::Column(column) if self.constant.contains(column) || wanted.contains(column) => {}
                Expr::Column(column) => wanted.push(*column),
                Expr::Constant(_) => {}
                _ => are_columns = false,
            }
        }
        are_columns
            && self.keys.len() >= wanted.len()
            && self.keys[..wanted.len()].iter().all(|key| wanted.contains(&key.column))
            || self.total && self.keys.iter().all(|key| wanted.contains(&key.column))
    }

    /// Removes repeated columns, which decide nothing.
    fn name_once(&mut self) {
        let mut seen: BTreeSet<usize> = self.constant.iter().copied().collect();
        self.keys.retain(|key| seen.insert(key.column));
    }

    /// The order after the columns have moved. It ends at the first column that is gone (`None`).
    fn moved(self, place: impl Fn(usize) -> Option<usize>) -> Self {
        let all = self.keys.len();
        let keys: Vec<Key> =
            self.keys.into_iter().map_while(|key| Some(Key { column: place(key.column)?, ..key })).collect();
        let total = self.total && keys.len() == all;
        Self { constant: self.constant.into_iter().filter_map(place).collect(), keys, total }
    }
}

/// The order in which a plan returns its rows, as far as it is guaranteed.
pub(super) fn order(node: &Node) -> Order {
    match node {
        Node::Scan(scan) => order_of_scan(scan),
        Node::Filter { input, .. }
        | Node::Limit { input, .. }
        | Node::Number { input, .. }
        | Node::Window { input, .. } => order(input),
        Node::Project { input, exprs } => {
            order(input).moved(|column| exprs.iter().position(|expr| *expr == Expr::Column(column)))
        }
        Node::Sort { keys, .. } => {
            let key = |SortKey { expr, descending, nulls_first }: &SortKey| match expr {
                Expr::Column(column) if nulls_first == descending => {
                    Some(Key { column: *column, descending: *descending, nullable: true })
                }
                _ => None,
            };
            let mut order = Order { keys: keys.iter().map_while(key).collect(), ..Order::default() };
            order.name_once();
            order
        }
        Node::Join(join) if keeps_left_order(join) => Order { total: false, ..order(&join.left) },
        Node::Aggregate(aggregate) if aggregate.method == AggregateMethod::Sorted => {
            let position = |column: usize| aggregate.groups.iter().position(|group| *group == Expr::Column(column));
            let mut order = order(&aggregate.input).moved(position);
            // Each group occurs once.
            order.total = order.keys.len() + order.constant.len() >= aggregate.groups.len();
            order
        }
        Node::With { body, .. } => order(body),
        _ => Order::default(),
    }
}

/// Whether a join returns its rows in the order of the left side. A hash join does not promise that, because it may
/// split its input into partitions.
fn keeps_left_order(join: &Join) -> bool {
    matches!(join.method, JoinMethod::NestedLoop | JoinMethod::Lateral | JoinMethod::Merge { .. })
        && matches!(join.kind, JoinKind::Inner | JoinKind::Left | JoinKind::Semi | JoinKind::Anti)
}

fn order_of_scan(scan: &Scan) -> Order {
    let table = &scan.table;
    let by: Vec<(usize, bool)> = match scan.access.index {
        None => table.primary_key.iter().map(|&column| (column, false)).collect(),
        Some(index) => table.indexes[index].columns.iter().map(|by| (by.column, by.descending)).collect(),
    };
    // The columns in which all ranges have the same value.
    let shared =
        |range: &KeyRange| range.prefix.iter().zip(&scan.access.ranges[0].prefix).take_while(|(a, b)| a == b).count();
    let fixed = scan.access.ranges.iter().map(shared).min().unwrap_or(0);
    let place = |column: usize| scan.columns.iter().position(|&wanted| wanted == column);
    let mut constant: Vec<usize> = by[..fixed].iter().filter_map(|&(column, _)| place(column)).collect();
    scan.filter.iter().for_each(|filter| add_fixed_columns(filter, &mut constant));
    let nullable = |column: usize| table.columns[column].nullable;
    let mut keys = Vec::new();
    let finds_nulls = scan.access.ranges.iter().any(KeyRange::finds_nulls);
    let unique = scan.access.index.is_none_or(|index| table.indexes[index].unique) && !finds_nulls;
    let mut total = unique && by[fixed..].iter().all(|&(column, _)| !nullable(column));
    // Index entries with equal values are ordered by the primary key of their rows.
    let rest = if total || table.primary_key.is_empty() { &[][..] } else { &table.primary_key[..] };
    total |= !rest.is_empty() && !by.is_empty();
    for (column, descending) in by[fixed..].iter().copied().chain(rest.iter().map(|&column| (column, false))) {
        let Some(position) = place(column) else {
            total = false;
            break;
        };
        keys.push(Key { column: position, descending: descending != scan.reverse, nullable: nullable(column) });
    }
    // A filter `IS NOT NULL` excludes NULLs even from a nullable column.
    for key in &mut keys {
        if let Some(filter) = &scan.filter {
            let known = Expr::Is { expr: Box::new(Expr::Column(key.column)), what: Is::Null, negated: true };
            key.nullable &= !parts(Some(filter.clone())).contains(&known);
        }
    }
    let total = total && (scan.access.index.is_some() || !table.primary_key.is_empty());
    let mut order = Order { constant, keys, total };
    order.name_once();
    order
}

/// Adds the columns for which a filter allows only one value.
fn add_fixed_columns(filter: &Expr, columns: &mut Vec<usize>) {
    if let Expr::Binary(Binary::And, a, b) = filter {
        add_fixed_columns(a, columns);
        add_fixed_columns(b, columns);
    } else if let Some((Binary::Equal, column, Expr::Constant(_) | Expr::Parameter(_) | Expr::Outer { .. })) =
        filter.as_comparison()
        && !columns.contains(&column)
    {
        columns.push(column);
    }
}

impl Facts<'_> {
    /// Returns the plan sorted by `keys`: as it is, with another access path, or below a sort, whichever is cheapest.
    /// `first` is the number of rows that will be read, if known. `unplanned` is the input before any path was chosen.
    pub fn sorted(&self, input: Node, unplanned: Option<Node>, keys: Vec<SortKey>, first: Option<f64>) -> Node {
        if order(&input).is_by(&keys) {
            return input;
        }
        let plain = self.estimate(&input);
        let kept = first.unwrap_or(plain.rows).min(plain.rows);
        let most = plain.cost + sort_cost(plain.rows, kept) + penalty(self.planner.sort);
        let part = if plain.rows > 0.0 { (kept / plain.rows).min(1.0) } else { 1.0 };
        // An order from an index needs only the part of the input that is read; a sort needs all of it.
        let arranged = |(mut other, method): (Node, Method)| {
            let is_arranged = self.arrange(&mut other, &keys, method);
            (is_arranged && order(&other).is_by(&keys)).then(|| (self.cost_of_part(&other, part), other))
        };
        let streaming = unplanned.map(|node| self.streaming(node)).unwrap_or_default();
        let planned = [Method::Lateral, Method::Merge].into_iter().map(|method| (input.clone(), method));
        let best = planned
            .chain(streaming.into_iter().map(|node| (node, Method::Lateral)))
            .filter_map(arranged)
            .min_by(|a, b| a.0.total_cmp(&b.0));
        if let Some((_, other)) = best.filter(|(cost, _)| *cost <= most) {
            return self.gated_order(input, other, keys, first);
        }
        Node::Sort { input: Box::new(input), keys, first: None }
    }

    /// The cost until a plan has returned this part of its rows.
    pub fn cost_of_part(&self, node: &Node, part: f64) -> f64 {
        let (whole, start) = (self.estimate(node).cost, self.cost_of_start(node));
        start + (whole - start) * part
    }

    /// Lets the groups of a [streaming](Facts::streaming) plan come one after the other. If it returns false, the plan must be discarded.
    pub fn stream_groups(&self, node: &mut Node) -> bool {
        match node {
            Node::Filter { input, .. } | Node::Project { input, .. } | Node::Distinct { input } => {
                self.stream_groups(input)
            }
            Node::Join(join) => self.stream_groups(&mut join.left),
            Node::Aggregate(aggregate) => {
                self.arrange_groups(aggregate, &ascending([Expr::Column(0)].iter()), Method::Lateral)
            }
            _ => true,
        }
    }

    /// The part of the cost that comes before the first row, and that no LIMIT saves.
    fn cost_of_start(&self, node: &Node) -> f64 {
        match node {
            Node::Scan(_) => 0.0,
            Node::Filter { input, .. } | Node::Project { input, .. } | Node::Distinct { input } => {
                self.cost_of_start(input)
            }
            Node::Aggregate(aggregate) if aggregate.method == AggregateMethod::Sorted => {
                self.cost_of_start(&aggregate.input)
            }
            Node::Join(join) => {
                let right = match join.method {
                    JoinMethod::Lateral => 0.0,
                    JoinMethod::Merge { .. } => self.cost_of_start(&join.right),
                    JoinMethod::NestedLoop | JoinMethod::Hash { .. } => self.estimate(&join.right).cost,
                };
                self.cost_of_start(&join.left) + right
            }
            other => self.estimate(other).cost,
        }
    }

    /// Tries to give the plan a certain order by changing the access path of a scan. Hash joins on the way get `method`,
    /// which keeps an order. If it returns false, the plan may be half changed and must be discarded.
    fn arrange(&self, node: &mut Node, keys: &[SortKey], method: Method) -> bool {
        match node {
            Node::Scan(scan) => self.arrange_scan(scan, keys),
            _ if order(node).is_by(keys) => true,
            _ if let Some(scan) = wide_scan(node) => {
                *node = Node::Scan(Box::new(scan.clone()));
                self.arrange(node, keys, method)
            }
            Node::Aggregate(aggregate) => self.arrange_groups(aggregate, keys, method),
            Node::Distinct { input } => {
                let (groups, calls) = ((0..input.width()).map(Expr::Column).collect(), Vec::new());
                let input = std::mem::replace(&mut **input, Node::Nothing { width: 0 });
                *node = Node::Aggregate(Box::new(Aggregate { input, groups, calls, method: AggregateMethod::Hash }));
                self.arrange(node, keys, method)
            }
            Node::Filter { input, .. } => self.arrange(input, keys, method),
            Node::Project { input, exprs } => {
                let keys: Option<Vec<SortKey>> = keys.iter().map(|key| below(key, exprs)).collect();
                keys.is_some_and(|keys| self.arrange(input, &keys, method))
            }
            Node::Join(join)
                if let JoinMethod::Hash { keys: pairs, .. } = &join.method
                    && method == Method::Merge =>
            {
                let fits = self.planner.merge_join && ascending(pairs.iter().map(|(left, _)| left)).starts_with(keys);
                if fits {
                    **join = self.merged((**join).clone());
                }
                fits
            }
            Node::Join(join) if matches!(join.method, JoinMethod::Hash { .. }) && self.planner.nested_loop => {
                let lookup = match &join.right {
                    Node::Scan(scan) if scan.access == Access::all() => {
                        self.partners(join, scan, &parts(join.on.clone()))
                    }
                    _ => None,
                };
                let Some(lookup) = lookup else { return false };
                join.right = lookup;
                join.on = None;
                join.method = JoinMethod::Lateral;
                self.arrange(node, keys, method)
            }
            // A merge join needs the orders that its sides have.
            Node::Join(join) if keeps_left_order(join) && !matches!(join.method, JoinMethod::Merge { .. }) => {
                let left_width = join.left.width();
                let of_left = |key: &SortKey| matches!(key.expr, Expr::Column(column) if column < left_width);
                keys.iter().all(of_left) && self.arrange(&mut join.left, keys, method)
            }
            _ => false,
        }
    }

    /// Lets the groups come one after the other, in the order of `keys`.
    fn arrange_groups(&self, aggregate: &mut Aggregate, keys: &[SortKey], method: Method) -> bool {
        // Another path would change the order within a group, on which these depend.
        let keeps_order =
            |call: &AggregateCall| matches!(call.function, AggregateFunction::Concat | AggregateFunction::Collect);
        let of_group = |key: &SortKey| match key.expr {
            Expr::Column(column) if column < aggregate.groups.len() => below(key, &aggregate.groups),
            _ => None,
        };
        let Some(keys) = keys.iter().map(of_group).collect::<Option<Vec<_>>>() else { return false };
        aggregate.method = AggregateMethod::Sorted;
        !aggregate.calls.iter().any(keeps_order)
            && self.arrange(&mut aggregate.input, &keys, method)
            && order(&aggregate.input).groups(&aggregate.groups)
    }

    /// Reads the present path forwards or backwards. A scan of the whole table may also take any other path, and gets the cheapest.
    fn arrange_scan(&self, scan: &mut Scan, keys: &[SortKey]) -> bool {
        let mut paths = vec![scan.clone()];
        if scan.access == Access::all() {
            paths.extend(self.paths(scan));
            for index in (0..scan.table.indexes.len()).filter(|&index| scan.table.can_read(&scan.table.indexes[index]))
            {
                let only = self.planner.index_only_scan && is_covered(scan, index);
                let access = Access { index: Some(index), ranges: vec![KeyRange::all()], only };
                paths.push(Scan { access, ..scan.clone() });
            }
        }
        let in_order = |mut path: Scan| {
            path.reverse ^= !order_of_scan(&path).is_by(keys);
            order_of_scan(&path).is_by(keys).then(|| (self.way_cost(&path, self.looked_at(&path)), path))
        };
        let Some((_, best)) = paths.into_iter().filter_map(in_order).min_by(|a, b| a.0.total_cmp(&b.0)) else {
            return false;
        };
        *scan = best;
        true
    }

    /// Chooses the method of an aggregate: sorted input where groups are adjacent, or else a hash table.
    pub fn aggregated(&self, mut aggregate: Aggregate) -> Node {
        if aggregate.groups.is_empty() {
            return Node::Aggregate(Box::new(aggregate));
        }
        let order = order(&aggregate.input);
        // Only with a hash table can threads share the work on one large group.
        let is_one_large_group = Order { constant: order.constant.clone(), ..Order::default() }
            .groups(&aggregate.groups)
            && self.estimate(&aggregate.input).rows > CACHED_ROWS.get() as f64;
        if order.groups(&aggregate.groups) && !(is_one_large_group && self.planner.hash_aggregate) {
            aggregate.method = AggregateMethod::Sorted;
        } else if !self.planner.hash_aggregate && !aggregate.groups.iter().any(Expr::has_effects) {
            // A stable sort keeps the order within each group, on which `string_agg` depends. An index would not.
            let keys = ascending(aggregate.groups.iter());
            aggregate.input = Node::Sort { input: Box::new(aggregate.input), keys, first: None };
            aggregate.method = AggregateMethod::Sorted;
        }
        Node::Aggregate(Box::new(aggregate))
    }

    /// MIN and MAX over an unplanned scan as the first row of an index each, and the estimates of these whole scans. `None` if that is
    /// impossible.
    pub fn ends(&self, aggregate: &Aggregate) -> Option<(Node, Vec<Estimate>)> {
        let Node::Scan(scan) = &aggregate.input else { return None };
        if !aggregate.groups.is_empty() || aggregate.calls.is_empty() || aggregate.calls.len() > 4 {
            return None;
        }
        let mut joined: Option<Node> = None;
        let mut estimates = Vec::new();
        for call in &aggregate.calls {
            let descending = match call.function {
                AggregateFunction::Min => false,
                AggregateFunction::Max => true,
                _ => return None,
            };
            let ([Expr::Column(column)], None) = (call.args.as_slice(), &call.filter) else { return None };
            let mut scan = scan.clone();
            let known = Expr::Is { expr: Box::new(Expr::Column(*column)), what: Is::Null, negated: true };
            // MIN and MAX ignore NULLs, so the first row must not have one.
            if scan.table.columns.get(scan.columns[*column])?.nullable {
                let filter = scan.filter.take();
                scan.filter = super::conjuncts::all(filter.into_iter().chain([known]).collect());
            }
            let keys = [SortKey { expr: Expr::Column(*column), descending, nulls_first: descending }];
            if !self.arrange_scan(&mut scan, &keys) {
                return None;
            }
            estimates.push(self.estimate(&Node::Scan(scan.clone())));
            let limit = Some(Expr::Constant(Value::Integer(1)));
            let input = Node::Limit { input: Box::new(Node::Scan(scan)), offset: None, limit };
            let one = Aggregate { input, calls: vec![call.clone()], ..aggregate.clone() };
            let one = Node::Aggregate(Box::new(one));
            joined = Some(match joined {
                None => one,
                Some(left) => {
                    let (kind, method) = (JoinKind::Inner, JoinMethod::NestedLoop);
                    Node::Join(Box::new(Join { left, right: one, kind, on: None, method }))
                }
            });
        }
        Some((joined?, estimates))
    }
}

/// The sort key over projected rows as one over the projection's input, if it is a plain column there.
pub(super) fn below(key: &SortKey, exprs: &[Expr]) -> Option<SortKey> {
    match &key.expr {
        Expr::Column(column) => match &exprs[*column] {
            expr @ Expr::Column(_) => Some(SortKey { expr: expr.clone(), ..key.clone() }),
            _ => None,
        },
        _ => None,
    }
}

/// The order that a merge join or a sorted aggregate needs.
pub(super) fn ascending<'e>(exprs: impl Iterator<Item = &'e Expr>) -> Vec<SortKey> {
    exprs.map(|expr| SortKey { expr: expr.clone(), descending: false, nulls_first: false }).collect()
}
