//! The optimizer: rewrites a plan into one that gives the same rows with less work.
//!
//! The binder's plan passes through these steps, each in a module of its own:
//!
//! 1. [`fold`]: evaluates constant expressions and simplifies conditions. [`normal`] gives equivalent conditions one
//!    form, and [`factor`] moves what all branches of an OR share in front of it.
//! 2. [`unnest`]: turns subqueries in filters into semijoins, and inlines common table expressions that are read once.
//! 3. [`push`]: moves predicates down to the rows they are about, and turns outer joins into inner ones. An OR over
//!    several tables gives filters for each of them ([`mod@derive`]), and a comparison that can fail sends an attempt ahead
//!    ([`attempts`]).
//! 4. [`prune`]: removes columns that nobody reads.
//! 5. Choices by estimated cost ([`estimate`]) from table statistics ([`facts`]): access paths ([`access`], [`unions`], [`gates`]),
//!    join order and join methods ([`joins`], [`outer`]), and sort orders that exist already and MIN and MAX from one end of an index
//!    ([`order`]), and plans for the first rows only ([`limits`]).
//!
//! **The optimizer never makes a query fail that would succeed without it.** An expression that can fail ([`fallible`])
//! is evaluated only for rows for which the original plan evaluates it too. (Which rows a LIMIT without ORDER BY
//! returns is up to the plan.) Without ORDER BY, rows may come in another order. The result depends only on the plan,
//! the settings, the statistics, and what has been learned ([`signature`]).
//!
//! **The policies of row-level security stay at the front of their scan's filter**, so that no expression of the user is
//! evaluated for a hidden row. That does not depend on which expressions can fail.
//!
//! Each step counts its work in a [budget](crate::algebra::PlanBudget). When the statement is interrupted, the steps return
//! early, and the caller discards the plan ([`Facts::into_failure`]).

mod access;
pub(crate) mod advice;
mod attempts;
mod conjuncts;
mod derive;
mod edges;
mod estimate;
mod factor;
mod facts;
mod fallible;
mod fold;
mod gates;
mod graph;
mod greedy;
mod joins;
mod limits;
mod normal;
mod order;
mod outer;
mod pairs;
mod prune;
mod push;
mod ranges;
mod sample;
mod semijoin;
mod signature;
mod unions;
mod unnest;

use std::collections::BTreeSet;

use crate::algebra::{Expr, Node, SortKey, Subquery, SubqueryKind};

pub(crate) use facts::Facts;

/// The deepest plan to optimize, subqueries included. The time grows faster than the square of the depth, so beyond
/// this it would be felt.
const MAX_DEPTH: usize = 100;

/// Optimizes a bound plan. A plan that is too deep comes back unchanged.
pub(crate) fn optimize(mut node: Node, facts: &Facts<'_>) -> Node {
    if depth(&node) > MAX_DEPTH {
        return node;
    }
    node.walk(0, &mut |_, expr| {
        if matches!(expr, Expr::Call(function, _) if function.may_change_settings()) {
            facts.changes_settings.set(true);
        }
    });
    fold::fold(&mut node, &facts.budget);
    normal::normalize(&mut node, &facts.budget);
    factor::factor(&mut node, &facts.budget);
    let node = unnest::unnest(node, &facts.budget);
    facts.query(node, None)
}

/// Optimizes a condition that is part of no plan, with its subqueries.
pub(crate) fn optimize_condition(condition: &mut Expr, facts: &Facts<'_>) {
    if depth_of_queries(condition) <= MAX_DEPTH {
        fold::fold_expr(condition, &facts.budget);
        unnest::in_expr(condition, &facts.budget);
        facts.in_expr(condition);
    }
}

/// The depth of the operator tree, subqueries included.
fn depth(node: &Node) -> usize {
    let mut most = 0;
    node.for_each_input(&mut |input, _| most = most.max(depth(input)));
    node.for_each_expr(&mut |expr| most = most.max(depth_of_queries(expr)));
    most + 1
}

fn depth_of_queries(expr: &Expr) -> usize {
    let mut most = 0;
    expr.for_each_operand(&mut |operand| most = most.max(depth_of_queries(operand)));
    match expr {
        Expr::Subquery(subquery) => most.max(depth(&subquery.plan)),
        _ => most,
    }
}

impl Facts<'_> {
    /// Whether the executions of an optimized plan should teach the model.
    pub fn learns_from(&self, plan: &Node) -> bool {
        self.learned.is_some() && depth(plan) <= MAX_DEPTH
    }

    /// Optimizes a query after `fold` and `unnest`. `kind` is set for a subquery.
    fn query(&self, node: Node, kind: Option<&SubqueryKind>) -> Node {
        let node = push::push(node, Vec::new(), &self.budget);
        if !self.budget.allows(0) {
            return node;
        }
        // EXISTS needs no columns at all.
        let exists = matches!(kind, Some(SubqueryKind::Exists));
        let prune = |node: Node| if exists { prune::prune_all(node) } else { prune::prune(node) };
        let mut node = prune(node);
        self.subqueries(&mut node);
        // The join order puts projections between joins, so prune again.
        prune(if exists { self.for_any_rows(node, &Expr::Constant(1_i64.into())) } else { self.plan(node) })
    }

    /// Optimizes the subqueries in the expressions of a plan.
    fn subqueries(&self, node: &mut Node) {
        node.for_each_expr_mut(&mut |expr| self.in_expr(expr));
        node.for_each_input_mut(&mut |input, _| self.subqueries(input));
    }

    fn in_expr(&self, expr: &mut Expr) {
        expr.for_each_operand_mut(&mut |operand| self.in_expr(operand));
        if let Expr::Subquery(subquery) = expr {
            let plan = std::mem::replace(&mut subquery.plan, Node::Nothing { width: 0 });
            let plan = self.query(plan, Some(&subquery.kind));
            // The rewritten plan may read other outer columns; `new` collects them.
            **subquery = Subquery::new(subquery.kind.clone(), plan);
        }
    }

    /// Makes the choices that depend on cost, bottom-up.
    fn plan(&self, node: Node) -> Node {
        match node {
            node if !self.budget.allows(0) => node,
            Node::Scan(scan) => self.scans(&scan),
            Node::Join(join) => self.with_outer_joins(*join),
            Node::Aggregate(mut aggregate) => {
                let ends = self.ends(&aggregate);
                aggregate.input = self.plan(aggregate.input);
                let ends = ends.filter(|(_, scans)| {
                    // The cheapest path may estimate the rows better: for `a IN (SELECT …)`, it counts the subquery's values.
                    let all = self.estimate(&aggregate.input);
                    scans.iter().map(|scan| scan.cost / scan.rows.min(all.rows).max(1.0)).sum::<f64>() <= all.cost
                });
                ends.map_or_else(|| self.aggregated(*aggregate), |(ends, _)| ends)
            }
            Node::Sort { input, keys, first: None } => self.sort(*input, keys, None),
            Node::Limit { input, offset, limit } => {
                let input = self.limited(*input, offset.as_ref(), limit.as_ref());
                Node::Limit { input: Box::new(input), offset, limit }
            }
            Node::With { id, common, mut recursive, body } => {
                let common = Box::new(self.plan(*common));
                if let Some(recursive) = &mut recursive {
                    let step = std::mem::replace(&mut recursive.step, Node::Nothing { width: 0 });
                    recursive.step = self.plan(step);
                } else {
                    self.estimate_cte(id, &common);
                }
                Node::With { id, common, recursive, body: Box::new(self.plan(*body)) }
            }
            mut other => {
                other.for_each_input_mut(&mut |input, _| {
                    let inner = std::mem::replace(input, Node::Nothing { width: 0 });
                    *input = self.plan(inner);
                });
                other
            }
        }
    }

    fn sort(&self, input: Node, mut keys: Vec<SortKey>, first: Option<f64>) -> Node {
        // The cheapest path for all rows need not be the cheapest for the first ones.
        let unplanned = (first.is_some() && limits::can_stream(&input)).then(|| input.clone());
        let input = self.plan(input);
        // A constant key does not affect the order, nor does a column that an earlier key has.
        let mut seen = BTreeSet::new();
        keys.retain(|key| match key.expr {
            Expr::Constant(_) => false,
            Expr::Column(column) => seen.insert(column),
            _ => true,
        });
        if keys.is_empty() { input } else { self.sorted(input, unplanned, keys, first) }
    }
}
