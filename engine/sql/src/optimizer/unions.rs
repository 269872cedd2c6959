//! Reads a table by several scans, each with its own access path.
//!
//! `a = 7 OR b = 9` fits no single index. It becomes the rows with `a = 7`, followed by those with `b = 9` for which `a = 7` is not
//! true. No row is in both parts, so nothing has to be made distinct, and each operand is evaluated for no more rows than in the OR.
//!
//! A UNION ALL has no index either, but its branches may. So a join with one can become a join with each branch.

use super::access::is_whole_key;
use super::attempts::attempt_each_test;
use super::conjuncts::{all, connected, is_repeatable, operands, parts};
use super::estimate::way;
use super::facts::Facts;
use super::fallible::{can_fail, plan_can_fail};
use crate::algebra::{
    Access, Binary, Expr, Is, Join, JoinKind, JoinMethod, Node, PARTS_OF_OPERATOR, Scan, SetOperator,
};
use crate::types::Volatility;

/// Each part repeats the operands before it, so a plan grows with the square of this number.
const MAX_OPERANDS: usize = 8;

/// A path of so few rows is not worth a search for a better one.
const FEW_ROWS: f64 = 4.0;

impl Facts<'_> {
    /// Plans a scan: by its best access path, or by several if that is cheaper.
    pub(super) fn scans(&self, unplanned: &Scan) -> Node {
        let single = self.chosen(unplanned.clone());
        if single.access.ranges.is_empty() {
            return Node::Nothing { width: single.columns.len() };
        }
        // A plan that reads the statistics depends on them, in each commit. A lookup of one row has no need of that.
        let is_final = unplanned.access != Access::all() || unplanned.filter.is_none() || has_one_row(&single);
        if is_final || self.looked_at(&single) <= FEW_ROWS {
            return Node::Scan(Box::new(single));
        }
        let is_cheaper =
            |union: &Node| self.estimate(union).cost < self.estimate(&Node::Scan(Box::new(single.clone()))).cost;
        self.by_any_operands(unplanned).filter(is_cheaper).unwrap_or_else(|| self.gated(unplanned, single))
    }

    /// A scan for each operand of the first OR whose operands all have a path.
    pub(super) fn by_any_operands(&self, unplanned: &Scan) -> Option<Node> {
        let conditions = parts(unplanned.filter.clone());
        (0..conditions.len()).find_map(|nth| self.by_operands(unplanned, &conditions, nth))
    }

    /// Plans a join as it is, or for each branch of a union if that is cheaper.
    pub(super) fn joins(&self, join: Join) -> Node {
        let by_branches = self.by_branches(&join).map(|union| self.plan(union));
        let whole = self.gated_join(join);
        by_branches.filter(|union| self.estimate(union).cost < self.estimate(&whole).cost).unwrap_or(whole)
    }

    fn by_branches(&self, join: &Join) -> Option<Node> {
        let (is_left, other) = match join.kind {
            JoinKind::Inner | JoinKind::Semi if branches(&join.left).is_some() => (true, &join.right),
            JoinKind::Inner => (false, &join.left),
            _ => return None,
        };
        let [first, second] = branches(if is_left { &join.left } else { &join.right })?;
        // Each side is planned twice, so joins within them would multiply the work.
        let mut is_cheap = matches!(other, Node::Scan(_) | Node::Values { .. }) && !plan_can_fail(other);
        for branch in [first, second] {
            branch.for_each_node(&mut |node| is_cheap &= !matches!(node, Node::Join(_)));
        }
        let mut size = PARTS_OF_OPERATOR;
        other.walk(0, &mut |_, _| size += 1);
        if join.method != JoinMethod::NestedLoop
            || !is_cheap
            || join.on.iter().any(can_fail)
            || !self.budget.reserve(size)
        {
            return None;
        }
        let with = |branch: &Node| {
            let (left, right) = if is_left { (branch, other) } else { (other, branch) };
            let (left, right, on, method) = (left.clone(), right.clone(), join.on.clone(), JoinMethod::NestedLoop);
            Node::Join(Box::new(Join { left, right, kind: join.kind, on, method }))
        };
        Some(concatenated(with(first), with(second)))
    }

    fn chosen(&self, mut scan: Scan) -> Scan {
        self.choose(&mut scan);
        // Lists on several columns multiply. A plan without room for all these ranges is refused.
        self.budget.require(scan.access.ranges.iter().map(|range| 2 + range.prefix.len()).sum());
        scan
    }

    /// A scan for each operand of the OR at a position. `None` if there is no OR, or an operand needs the whole table.
    fn by_operands(&self, scan: &Scan, conditions: &[Expr], or: usize) -> Option<Node> {
        let Expr::Binary(Binary::Or, ..) = conditions[or].without_attempt() else { return None };
        let mut list = Vec::new();
        operands(Binary::Or, conditions[or].without_attempt().clone(), &mut list);
        // Several scans evaluate an operand for the same row. If they disagreed, the row would come twice or never.
        if self.changes_settings.get() && list.iter().any(may_read_settings) {
            return None;
        }
        let size = list.len() * conditions.iter().map(Expr::size).sum::<usize>();
        if list.len() > MAX_OPERANDS || !conditions.iter().all(is_repeatable) || !self.budget.reserve(size) {
            return None;
        }
        // Later parts skip each row for which an operand is true, so the part of that operand must read all such rows.
        if conditions[or].is_attempt() {
            list = list.into_iter().map(attempt_each_test).collect();
        }
        let part = |nth: usize| {
            let earlier = connected(Binary::Or, list[..nth].to_vec());
            let is_new = earlier.map(|earlier| Expr::Is { expr: Box::new(earlier), what: Is::True, negated: true });
            let mut filter = conditions.to_vec();
            filter.splice(or..=or, is_new.into_iter().chain(parts(Some(list[nth].clone()))));
            let unplanned = Scan { filter: all(filter), ..scan.clone() };
            let part = self.gated(&unplanned, self.chosen(unplanned.clone()));
            Some(part).filter(|part| !matches!(part, Node::Scan(part) if part.access == Access::all()))
        };
        (0..list.len()).map(part).collect::<Option<Vec<_>>>()?.into_iter().reduce(concatenated)
    }
}

fn may_read_settings(expr: &Expr) -> bool {
    let mut found = false;
    expr.walk(0, &mut |_, part| {
        found |= match part {
            Expr::Call(function, _) => function.volatility() != Volatility::Immutable,
            // The plan does not tell the type of the operand, which may be a time with a zone.
            Expr::Cast(..) => true,
            _ => false,
        };
    });
    found
}

fn has_one_row(scan: &Scan) -> bool {
    let (columns, unique) = way(scan);
    unique && is_whole_key(&scan.access.ranges, &columns)
}

fn branches(node: &Node) -> Option<[&Node; 2]> {
    let Node::Set { operator: SetOperator::Union, all: true, left, right } = node else { return None };
    Some([left, right])
}

pub(super) fn concatenated(left: Node, right: Node) -> Node {
    Node::Set { operator: SetOperator::Union, all: true, left: Box::new(left), right: Box::new(right) }
}
