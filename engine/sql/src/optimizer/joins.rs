//! Join ordering, and the choice of a join method.
//!
//! A tree of inner joins, with the semijoins and antijoins on top of it, becomes a graph of relations and the
//! conditions between them. For up to [`EXHAUSTIVE`] relations, dynamic programming finds the best tree over each
//! subset from those over its parts (Selinger et al., 1979; bushy trees as in Moerkotte and Neumann, 2006). Beyond that
//! the search is greedy ([`greedy`](super::greedy)). A semijoin can run as soon as all relations in its condition are
//! joined. Of trees with equal cost the first one found wins, which keeps plans deterministic.

use std::collections::BTreeMap;

use super::conjuncts::{all, equal_columns, filtered, has_query, has_query_of_row, is_repeatable, parts};
use super::estimate::{
    CACHED_ROWS, ESTIMATE, Estimate, has_key, hashing, looping, merging, penalty, share_with_partner, weight,
};
use super::facts::Facts;
use super::fallible::{can_fail, plan_can_fail};
use super::graph::{Condition, Graph, Method, Part, Relation, Relations};
use super::normal::is_movable;
use super::order::{ascending, order};
use super::ranges::values_of;
use crate::algebra::{Binary, Expr, Join, JoinKind, JoinMethod, Node, Scan};

knob! {
    /// The most relations for which all join orders are tried.
    EXHAUSTIVE = "optimizer.exhaustive_joins", 8, at least 1
}
/// The most relations in one graph.
const MAX_RELATIONS: usize = Relations::BITS as usize;

impl Facts<'_> {
    /// Plans a join and its inputs.
    pub fn join(&self, join: Join) -> Node {
        let count = count(&join);
        if count > MAX_RELATIONS {
            return self.far(join);
        }
        if !is_free(&join) {
            return self.pair(join);
        }
        let width = Node::width_of_join(join.kind, join.left.width(), join.right.width());
        let mut graph = Graph::default();
        let columns = self.flatten(Node::Join(Box::new(join)), &mut graph);
        // The implied equalities grow with the square of the relations.
        if graph.relations.len() <= EXHAUSTIVE.get() {
            graph.close_equalities(&self.budget);
        }
        graph.edges = self.edges(&graph);
        let best = self.best(&graph);
        if !self.budget.allows(0) {
            return Node::Nothing { width };
        }
        let whole = Relations::MAX >> (MAX_RELATIONS - graph.relations.len());
        let last = std::mem::take(&mut graph.last);
        // `layout` has the original number of each column of the result. Restore the order of the statement.
        let (node, layout) = self.build(&mut graph, &best, whole);
        let mut places = vec![None; graph.owners.len()];
        for (place, &column) in layout.iter().enumerate() {
            places[column] = Some(place);
        }
        let place = |column: usize| places[column].expect("it is in the result");
        let exprs: Vec<Expr> = columns.iter().map(|&column| Expr::Column(place(column))).collect();
        assert_eq!(exprs.len(), width, "no column of a join is lost");
        let last = last.into_iter().map(|mut condition| {
            condition.map_columns(&mut |column| place(column));
            condition
        });
        let node = filtered(node, last.collect());
        // Join order changed nothing: no projection needed.
        if exprs.len() == node.width() && exprs.iter().enumerate().all(|(nth, expr)| *expr == Expr::Column(nth)) {
            return node;
        }
        Node::Project { input: Box::new(node), exprs }
    }

    /// Adds a tree of joins to the graph. Returns the numbers that its columns have there.
    fn flatten(&self, node: Node, graph: &mut Graph) -> Vec<usize> {
        let mut join = match node {
            Node::Join(join) if is_free(&join) => *join,
            node => return self.relation(node, JoinKind::Inner, graph),
        };
        let left = self.flatten(join.left, graph);
        let conditions = parts(join.on.take());
        if join.kind != JoinKind::Inner {
            let base = graph.owners.len();
            let right = self.relation(join.right, join.kind, graph);
            let both: Vec<usize> = left.iter().chain(&right).copied().collect();
            let on: Vec<Expr> = conditions.into_iter().map(|condition| of_all(condition, &both)).collect();
            let number = graph.relations.len() - 1;
            let mut needs = on.iter().fold(0, |needs, condition| needs | graph.relations_of(condition));
            // The relations that have to be joined before this semijoin.
            needs &= !(1 << number);
            if needs == 0 {
                // The condition reads no left column, so any relation of the left will do.
                needs = 1 << left.first().map_or(0, |&column| graph.owners[column]);
            }
            let origins = |column: usize| self.column_at(graph.origin(column));
            let pair = self.share_of_pairs(&on, &|column| graph.origin(column));
            let rows = graph.relations[number].estimate.rows;
            let mut share = share_with_partner(&on, rows, pair, base, &origins);
            // Never assume that an antijoin removes nearly everything; an error here would spread to all later
            // estimates.
            if join.kind == JoinKind::Anti {
                share = (1.0 - share).max(0.1);
            }
            let relation = &mut graph.relations[number];
            (relation.on, relation.needs, relation.share) = (on, needs, share);
            self.free_semijoin(graph);
            return left;
        }
        let right = self.flatten(join.right, graph);
        let both: Vec<usize> = left.into_iter().chain(right).collect();
        for condition in conditions {
            let expr = of_all(condition, &both);
            let relations = graph.relations_of(&expr);
            // Conditions that can fail run after all joins, in their original order.
            if can_fail(&expr) || relations.count_ones() < 2 {
                graph.last.push(expr);
                continue;
            }
            if let Some((a, b)) = equal_columns(&expr) {
                graph.equal.insert((a.min(b), a.max(b)));
                continue;
            }
            let share = self.share_of_pairs(std::slice::from_ref(&expr), &|column| graph.origin(column));
            graph.conditions.push(Condition { expr, relations, share });
        }
        both
    }

    /// Plans one input of the joins and adds it to the graph. Returns the numbers of its columns.
    fn relation(&self, node: Node, kind: JoinKind, graph: &mut Graph) -> Vec<usize> {
        let base = graph.owners.len();
        let width = node.width();
        let number = graph.relations.len();
        graph.owners.extend(std::iter::repeat_n(number, width));
        // A lookup join derives its access path from the scan as it was, with its filter.
        let raw = if let Node::Scan(scan) = &node { Some((**scan).clone()) } else { None };
        let node = self.plan(node);
        let estimate = self.estimate(&node);
        let (on, needs, share) = (Vec::new(), 0, 1.0);
        graph.relations.push(Relation { raw, node, estimate, kind, base, on, needs, share });
        (base..base + width).collect()
    }

    /// Finds the best tree over every subset of relations, or greedily only the subsets on the way to one tree.
    fn best(&self, graph: &Graph) -> BTreeMap<Relations, Part> {
        let mut best: BTreeMap<Relations, Part> = BTreeMap::new();
        for (number, relation) in graph.relations.iter().enumerate().filter(|(_, relation)| relation.is_inner()) {
            let Estimate { rows, cost } = relation.estimate;
            best.insert(1 << number, Part { relations: 1 << number, rows, cost, join: None });
        }
        if graph.relations.len() > EXHAUSTIVE.get() {
            self.greedy(graph, &mut best);
            return best;
        }
        for whole in 1..(1 as Relations) << graph.relations.len() {
            // Enumerates the proper subsets of `whole` in ascending order. Of equally good trees the first one stays,
            // which is the one closest to the statement.
            let mut left = whole & whole.wrapping_neg();
            while left != whole {
                if let Some(part) = self.joined(graph, &best, left, whole & !left)
                    && best.get(&whole).is_none_or(|other| part.cost < other.cost)
                {
                    best.insert(whole, part);
                }
                left = left.wrapping_sub(whole) & whole;
            }
        }
        best
    }

    /// The cheapest join of two parts; `None` if they cannot be joined this way around.
    pub(super) fn joined(
        &self,
        graph: &Graph,
        best: &BTreeMap<Relations, Part>,
        left: Relations,
        right: Relations,
    ) -> Option<Part> {
        let number = right.trailing_zeros() as usize;
        let single = right.is_power_of_two().then(|| &graph.relations[number]);
        let left = best.get(&left)?;
        let (right_cost, right_rows) = match single {
            // The right side of a semijoin is no part of its own, and must wait for the relations it needs.
            Some(relation) if !relation.is_inner() => {
                if relation.needs & left.relations != relation.needs {
                    return None;
                }
                (relation.estimate.cost, relation.estimate.rows)
            }
            _ => {
                let right = best.get(&right)?;
                (right.cost, right.rows)
            }
        };
        let relations = left.relations | right;
        if !self.budget.allows(ESTIMATE + graph.owners.len() / 8 + graph.equal.len() + graph.conditions.len()) {
            // Any tree ends the search.
            return Some(Part { relations, join: None, ..*left });
        }
        let rows = best.get(&relations).map_or_else(
            || self.learned_rows_of_part(graph, relations).unwrap_or_else(|| graph.rows(relations)),
            |known| known.rows,
        );
        let conditions = graph.between(left.relations, right);
        let keys: Vec<_> =
            conditions.iter().filter_map(|condition| graph.keys(condition, left.relations, right)).collect();
        let scan = single.and_then(|relation| Some((relation.raw.as_ref()?, relation.base)));
        let (cost, mut method) = self.cheapest_method((left.rows, right_rows), &keys, scan);
        let mut cost = left.cost + right_cost + cost;
        if let Some(relation) = single
            && let Some(scan) = self.lookup(relation, &conditions, &|column| column)
        {
            // The estimate of the join knows the keys of both tables, and may expect more partners than that of the scan.
            let least = if keys.is_empty() { 0.0 } else { self.way_cost(&scan, rows / left.rows.max(1.0)) };
            let start = self.way_cost(&scan, 0.0);
            let found = self.estimate(&Node::Scan(Box::new(scan)));
            // A semijoin stops at the first match.
            let each = if relation.is_inner() {
                found.cost.max(least)
            } else {
                start + (found.cost - start) / found.rows.max(1.0)
            };
            let lateral = left.cost + left.rows * (weight::START + each) + penalty(self.planner.nested_loop);
            if lateral < cost {
                (cost, method) = (lateral, Method::Lateral);
            }
        }
        let join = Some((left.relations, right, method));
        Some(Part { relations, rows, cost: cost + rows * weight::COPY, join })
    }

    /// The cheapest method that reads each side once, and its cost without the sides. If the right side is a scan, `scan`
    /// has it with the number of its first column.
    fn cheapest_method(
        &self,
        (left, right): (f64, f64),
        keys: &[(&Expr, &Expr)],
        scan: Option<(&Scan, usize)>,
    ) -> (f64, Method) {
        let planner = self.planner;
        let nested = (looping(left, right) + penalty(planner.nested_loop), Method::NestedLoop);
        if keys.is_empty() {
            return nested;
        }
        let alone = scan.is_some_and(|(scan, base)| has_key(scan, base, keys.iter().map(|(_, right)| *right)));
        let hash = (hashing(left, right, alone) + penalty(planner.hash_join), Method::Hash);
        let can_merge = keys.iter().all(|(a, b)| is_movable(a) && is_movable(b));
        let merge =
            can_merge.then(|| (merging(left, right) + penalty(planner.merge_join && planner.sort), Method::Merge));
        std::iter::once(hash).chain(merge).fold(nested, |a, b| if b.0 < a.0 { b } else { a })
    }

    /// A scan of the relation that looks up the partners of one left row, if an index or the primary key allows it.
    /// `place` gives the position of a left column in that row.
    pub(super) fn lookup(
        &self,
        relation: &Relation,
        conditions: &[&Expr],
        place: &dyn Fn(usize) -> usize,
    ) -> Option<Scan> {
        let scan = relation.raw.as_ref().filter(|_| !conditions.is_empty())?;
        let own = relation.base..relation.base + relation.node.width();
        let conditions = conditions.iter().map(|condition| {
            let mut condition = (*condition).clone();
            condition.shift_outer(1);
            outwards(&mut condition, &|column| {
                if own.contains(&column) { Err(column - own.start) } else { Ok(place(column)) }
            });
            condition
        });
        self.lookup_scan(scan, conditions.collect())
    }

    /// The scan with the join conditions as a part of its filter, if its access path then depends on the left row.
    fn lookup_scan(&self, scan: &Scan, conditions: Vec<Expr>) -> Option<Scan> {
        let mut node = Node::Scan(Box::new(scan.clone()));
        // The scan moves to the right side of a lateral join, one level further in.
        node.shift_outer(1);
        let Node::Scan(mut scan) = node else { unreachable!("it is a scan") };
        let fallible = parts(scan.filter.take());
        // The filter's own conditions that can fail come last, so the join conditions reduce the rows they see.
        // Nothing may overtake a policy.
        let may_wait = |condition: &Expr| !scan.table.is_guarded() && can_fail(condition);
        let (fallible, mut filter): (Vec<Expr>, Vec<Expr>) = fallible.into_iter().partition(may_wait);
        // A join condition that can fail must see only rows that have passed the whole filter.
        let (last, conditions): (Vec<Expr>, Vec<Expr>) = conditions.into_iter().partition(can_fail);
        filter.extend(conditions.into_iter().chain(fallible).chain(last));
        scan.filter = all(filter);
        self.choose(&mut scan);
        let mut found = false;
        for value in scan.access.ranges.iter().flat_map(values_of) {
            value.walk(0, &mut |depth, expr| found |= matches!(expr, Expr::Outer { level, .. } if *level == depth + 1));
        }
        found.then_some(*scan)
    }

    /// Builds the tree for a set of relations. Returns it with the graph's number of each of its columns.
    fn build(&self, graph: &mut Graph, best: &BTreeMap<Relations, Part>, whole: Relations) -> (Node, Vec<usize>) {
        let part = best.get(&whole).expect("it has been looked at");
        let Some((left, right, method)) = part.join else {
            let relation = &mut graph.relations[whole.trailing_zeros() as usize];
            return relation.take();
        };
        let conditions: Vec<Expr> = graph.between(left, right).into_iter().cloned().collect();
        let (left_node, left_columns) = self.build(graph, best, left);
        let number = right.trailing_zeros() as usize;
        let single = right.is_power_of_two();
        let kind = if single { graph.relations[number].kind } else { JoinKind::Inner };
        let place =
            |column: usize| left_columns.iter().position(|&other| other == column).expect("a column of the left");
        // The same scan as in `joined`, now with the final positions of the left columns. Only if the estimates have changed
        // since, as after an interruption, may there be none.
        if method == Method::Lateral
            && let Some(scan) = self.lookup(&graph.relations[number], &conditions.iter().collect::<Vec<_>>(), &place)
        {
            let columns = graph.relations[number].take().1;
            let right = Node::Scan(Box::new(scan));
            let node =
                Node::Join(Box::new(Join { left: left_node, right, kind, on: None, method: JoinMethod::Lateral }));
            return (node, layout(kind, left_columns, columns));
        }
        let (right_node, right_columns) =
            if single { graph.relations[number].take() } else { self.build(graph, best, right) };
        let both: Vec<usize> = left_columns.iter().chain(&right_columns).copied().collect();
        let place = |column: usize| both.iter().position(|&other| other == column).expect("a column of either side");
        let on = conditions.into_iter().map(|mut condition| {
            condition.map_columns(&mut |column| place(column));
            condition
        });
        let on = on.collect();
        let join = Join { left: left_node, right: right_node, kind, on: None, method: JoinMethod::NestedLoop };
        let node = self.with_method(join, on, method);
        (node, layout(kind, left_columns, right_columns))
    }

    /// Completes a join. A hash join becomes a merge join if both sides are sorted already and that is cheaper.
    fn with_method(&self, mut join: Join, on: Vec<Expr>, method: Method) -> Node {
        let (keys, keyed) = methods(&on, join.left.width(), method != Method::NestedLoop);
        join.on = all(on);
        if let Some(keyed) = keyed {
            join.method = keyed;
            let in_order = order(&join.left).is_by(&ascending(keys.iter().map(|(a, _)| a)))
                && order(&join.right).is_by(&ascending(keys.iter().map(|(_, b)| b)));
            let is_cheaper = || {
                let (left, right) = (self.estimate(&join.left).rows, self.estimate(&join.right).rows);
                (left + right) * weight::MERGE
                    < left * weight::PROBE + right * weight::BUILD + penalty(self.planner.hash_join)
            };
            if method == Method::Merge || self.planner.merge_join && in_order && is_cheaper() {
                join = self.merged(join);
            }
        }
        Node::Join(Box::new(join))
    }

    /// Turns a hash join into a merge join, and sorts the sides that need it. Keys that can fail prevent that.
    pub(super) fn merged(&self, join: Join) -> Join {
        match join.method {
            JoinMethod::Hash { keys, residual } if keys.iter().all(|(a, b)| is_movable(a) && is_movable(b)) => Join {
                left: self.sorted(join.left, None, ascending(keys.iter().map(|(a, _)| a)), None),
                right: self.sorted(join.right, None, ascending(keys.iter().map(|(_, b)| b)), None),
                method: JoinMethod::Merge { keys, residual },
                ..join
            },
            _ => join,
        }
    }

    /// Plans a join of too many relations for a graph, without comparing costs.
    fn far(&self, mut join: Join) -> Node {
        join.left = self.plan(join.left);
        join.right = self.plan(join.right);
        let on = parts(join.on.take());
        let (_, method) = methods(&on, join.left.width(), join.method == JoinMethod::NestedLoop);
        join.on = all(on);
        Node::Join(Box::new(Join { method: method.unwrap_or(join.method), ..join }))
    }

    /// Plans a join that cannot be reordered: an outer join, or a lateral one in the statement.
    fn pair(&self, mut join: Join) -> Node {
        let raw = if let Node::Scan(scan) = &join.right { Some((**scan).clone()) } else { None };
        join.left = self.plan(join.left);
        join.right = self.plan(join.right);
        if join.method == JoinMethod::Lateral {
            return Node::Join(Box::new(join));
        }
        let left_width = join.left.width();
        let on = parts(join.on.take());
        let (left, right) = (self.estimate(&join.left), self.estimate(&join.right));
        let (keys, _) = methods(&on, left_width, true);
        let keys: Vec<_> = keys.iter().map(|(a, b)| (a, b)).collect();
        let (mut cost, method) =
            self.cheapest_method((left.rows, right.rows), &keys, raw.as_ref().map(|scan| (scan, 0)));
        // An outer join can keep either side in its hash table.
        let is_turned = method == Method::Hash
            && matches!(join.kind, JoinKind::Left | JoinKind::Right | JoinKind::Full)
            && right.rows > (2.0 * left.rows).max(CACHED_ROWS.get() as f64)
            && on.iter().all(is_movable)
            && !plan_can_fail(&join.left);
        if is_turned {
            cost = hashing(right.rows, left.rows, false) + penalty(self.planner.hash_join);
        }
        if let Some(lookup) = raw.and_then(|raw| self.partners(&join, &raw, &on)) {
            // An uncorrelated subquery runs once by any method, and not in each lookup.
            let once: f64 = on.iter().map(|condition| self.queries(condition, 0.0)).sum();
            let each = weight::START + (self.estimate(&lookup).cost - once).max(0.0);
            if left.rows * each + penalty(self.planner.nested_loop) < right.cost + cost {
                return Node::Join(Box::new(Join { right: lookup, method: JoinMethod::Lateral, ..join }));
            }
        }
        if is_turned { self.turned(join, on) } else { self.with_method(join, on, method) }
    }

    /// The right side for a lateral join in place of `join`, from its scan without an access path.
    pub(super) fn partners(&self, join: &Join, raw: &Scan, on: &[Expr]) -> Option<Node> {
        let is_possible = match join.kind {
            // A lookup join cannot return right rows without a partner.
            JoinKind::Right | JoinKind::Full => false,
            // These stop at the first partner, so in another order they would test other pairs.
            JoinKind::Semi | JoinKind::Anti => !on.iter().any(can_fail),
            JoinKind::Inner | JoinKind::Left => {
                on.iter().all(|condition| is_repeatable(condition) && !has_query_of_row(condition))
            }
        };
        if !is_possible {
            return None;
        }
        let left_width = join.left.width();
        let conditions = on.iter().map(|condition| {
            let mut condition = condition.clone();
            condition.shift_outer(1);
            let side = |column: usize| if column < left_width { Ok(column) } else { Err(column - left_width) };
            outwards(&mut condition, &side);
            condition
        });
        Some(Node::Scan(Box::new(self.lookup_scan(raw, conditions.collect())?)))
    }

    /// An outer hash join with its sides exchanged, below a projection that restores the order of the columns.
    fn turned(&self, join: Join, mut on: Vec<Expr>) -> Node {
        let (left_width, right_width) = (join.left.width(), join.right.width());
        let mut place = |column: usize| if column < left_width { column + right_width } else { column - left_width };
        for condition in &mut on {
            condition.map_columns(&mut place);
        }
        let kind = match join.kind {
            JoinKind::Left => JoinKind::Right,
            JoinKind::Right => JoinKind::Left,
            symmetric => symmetric,
        };
        let input = self.with_method(Join { left: join.right, right: join.left, kind, ..join }, on, Method::Hash);
        Node::Project {
            input: Box::new(input),
            exprs: (0..left_width + right_width).map(place).map(Expr::Column).collect(),
        }
    }
}

/// Whether the join may be reordered with its neighbours. One whose only keys can fail may not: in its own place, the
/// condition is evaluated for the same rows as in a nested loop.
fn is_free(join: &Join) -> bool {
    let left_width = join.left.width();
    match join.kind {
        _ if join.method == JoinMethod::Lateral => false,
        JoinKind::Inner => {
            let on = parts(join.on.clone());
            has_keys(&on, left_width, false) || !has_keys(&on, left_width, true)
        }
        JoinKind::Semi | JoinKind::Anti => !parts(join.on.clone()).iter().any(can_fail),
        _ => false,
    }
}

/// The number of relations in a tree of joins.
fn count(join: &Join) -> usize {
    let side = |node: &Node| match node {
        Node::Join(join) if is_free(join) => count(join),
        _ => 1,
    };
    side(&join.left) + if join.kind == JoinKind::Inner { side(&join.right) } else { 1 }
}

/// Renumbers a condition to the columns of the graph.
fn of_all(mut condition: Expr, columns: &[usize]) -> Expr {
    condition.map_columns(&mut |column| columns[column]);
    condition
}

/// Turns left columns into outer references, for the right side of a lateral join. `side` maps a column to its position
/// on the left (`Ok`) or on the right (`Err`). No subquery of the expression may read these columns.
fn outwards(expr: &mut Expr, side: &dyn Fn(usize) -> Result<usize, usize>) {
    if let Expr::Column(column) = expr {
        *expr = match side(*column) {
            Ok(column) => Expr::Outer { level: 1, column },
            Err(column) => Expr::Column(column),
        };
        return;
    }
    expr.for_each_operand_mut(&mut |operand| outwards(operand, side));
}

/// The columns of a join's result.
fn layout(kind: JoinKind, left: Vec<usize>, right: Vec<usize>) -> Vec<usize> {
    match kind {
        JoinKind::Semi | JoinKind::Anti => left,
        _ => left.into_iter().chain(right).collect(),
    }
}

/// Splits conditions into join keys and a residual. Returns no method if there are no keys or `wanted` is false.
fn methods(on: &[Expr], left_width: usize, wanted: bool) -> (Vec<(Expr, Expr)>, Option<JoinMethod>) {
    let (mut keys, mut residual) = (Vec::new(), Vec::new());
    // Keys that can fail serve only if there are no others.
    let fallible = !has_keys(on, left_width, false);
    for condition in on {
        match keys_of(condition, left_width, fallible).filter(|_| wanted) {
            Some(pair) => keys.push(pair),
            None => residual.push(condition.clone()),
        }
    }
    let method = (!keys.is_empty()).then(|| JoinMethod::Hash { keys: keys.clone(), residual: all(residual) });
    (keys, method)
}

/// Whether any condition gives join keys. `fallible` selects those that can fail, or those that cannot.
fn has_keys(on: &[Expr], left_width: usize, fallible: bool) -> bool {
    on.iter().any(|condition| keys_of(condition, left_width, fallible).is_some())
}

/// The left and the right expression of an equality between the sides. `fallible` is as in [`has_keys`].
fn keys_of(condition: &Expr, left_width: usize, fallible: bool) -> Option<(Expr, Expr)> {
    let Expr::Binary(Binary::Equal, a, b) = condition else { return None };
    // A volatile condition runs for each pair.
    if can_fail(condition) != fallible || fallible && condition.has_effects() {
        return None;
    }
    // A hash join evaluates its keys without the other side's row, which a subquery might read.
    if has_query(condition) {
        return None;
    }
    let sides = |expr: &Expr| {
        let (mut left, mut right) = (false, false);
        expr.for_each_column(&mut |column| {
            left |= column < left_width;
            right |= column >= left_width;
        });
        (left, right)
    };
    let right = |expr: &Expr| {
        let mut expr = expr.clone();
        expr.map_columns(&mut |column| column - left_width);
        expr
    };
    match (sides(a), sides(b)) {
        ((true, false), (false, true)) => Some(((**a).clone(), right(b))),
        ((false, true), (true, false)) => Some(((**b).clone(), right(a))),
        _ => None,
    }
}
