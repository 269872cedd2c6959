//! Which indexes a finished plan would gain from.
//!
//! A scan with a filter, or below a join on its columns, is a *request* for an index. The advisor pretends that the table has one,
//! lets the optimizer choose the access path again, and compares the costs. It begins with the best single column, and adds others
//! while that pays. The rest of the plan stays as it is, so no statement is planned again (Bruno and Chaudhuri, "To Tune or not
//! to Tune? A Lightweight Physical Design Alerter", 2006).

use std::sync::Arc;

use super::conjuncts::{all, parts};
use super::estimate::{way, weight};
use super::facts::Facts;
use crate::algebra::{Access, Binary, Expr, JoinKind, JoinMethod, Node, Scan};
use crate::cache::workload::Advice;
use crate::names::TEMPORARY;
use crate::schema::{ForeignKey, Index, IndexColumn, Table};
use engine_base::mix::splitmix64;

/// An index must make a scan so many times cheaper.
const LEAST_SPEEDUP: f64 = 2.0;
/// Each further column of an index must save this share of the scan's cost.
const LEAST_SAVING: f64 = 0.1;
/// So many columns of a scan are tried.
const MAX_COLUMNS: usize = 8;

/// How the operators above a plan use it.
#[derive(Clone, Default)]
struct Demand {
    runs: f64,
    /// The columns by which a join could look its rows up, and how often in each run.
    joined: Vec<usize>,
    lookups: f64,
}

/// Finds the requests of a plan.
struct Requests<'a> {
    rows: &'a dyn Fn(&Node) -> f64,
    take: &'a mut dyn FnMut(&Scan, &Demand),
}

impl Demand {
    fn of(runs: f64) -> Self {
        Self { runs, ..Self::default() }
    }
}

impl Requests<'_> {
    fn visit(&mut self, node: &Node, demand: Demand) {
        let runs = demand.runs;
        node.for_each_expr(&mut |expr| self.visit_subqueries(expr, node, runs));
        match node {
            Node::Scan(scan) if is_request(scan, &demand) => (self.take)(scan, &demand),
            Node::Filter { input, .. } | Node::Sort { input, first: None, .. } => self.visit(input, demand),
            Node::Project { input, exprs } => {
                let joined = demand.joined.iter().filter_map(|&column| as_column(&exprs[column])).collect();
                self.visit(input, Demand { joined, ..demand });
            }
            Node::Join(join) => {
                let (mut left, mut right) = (Demand::of(runs), Demand::of(runs));
                (left.lookups, right.lookups) = ((self.rows)(&join.right), (self.rows)(&join.left));
                if join.method == JoinMethod::Lateral {
                    right.runs *= right.lookups;
                } else {
                    let width = join.left.width();
                    let mut pairs = Vec::new();
                    join.on.as_ref().inspect(|on| equal_columns(on, &mut pairs));
                    for (a, b) in pairs.into_iter().filter(|&(a, b)| a < width && b >= width) {
                        // A side whose rows need no partner is read whole.
                        left.joined.extend(matches!(join.kind, JoinKind::Inner | JoinKind::Right).then_some(a));
                        right
                            .joined
                            .extend((!matches!(join.kind, JoinKind::Full | JoinKind::Right)).then_some(b - width));
                    }
                }
                self.visit(&join.left, left);
                self.visit(&join.right, right);
            }
            other => other.for_each_input(&mut |input, _| self.visit(input, Demand::of(runs))),
        }
    }

    fn visit_subqueries(&mut self, expr: &Expr, of: &Node, runs: f64) {
        expr.for_each_operand(&mut |operand| self.visit_subqueries(operand, of, runs));
        if let Expr::Subquery(subquery) = expr {
            let runs = if subquery.outer.is_empty() { 1.0 } else { runs * (self.rows)(of) };
            self.visit(&subquery.plan, Demand::of(runs));
        }
    }
}

fn as_column(expr: &Expr) -> Option<usize> {
    if let Expr::Column(column) = expr { Some(*column) } else { None }
}

/// Adds the pairs of columns that a condition makes equal, each with the lower one first.
fn equal_columns(condition: &Expr, pairs: &mut Vec<(usize, usize)>) {
    match condition {
        Expr::Binary(Binary::And, ..) => condition.for_each_operand(&mut |part| equal_columns(part, pairs)),
        Expr::Binary(Binary::Equal, a, b) => {
            pairs.extend(as_column(a).zip(as_column(b)).map(|(a, b)| (a.min(b), a.max(b))));
        }
        _ => {}
    }
}

/// Whether a scan is searched by a column that its access path does not serve.
fn is_request(scan: &Scan, demand: &Demand) -> bool {
    if scan.filter.is_none() && demand.joined.is_empty() || scan.table.schema_name().starts_with(TEMPORARY) {
        return false;
    }
    let (key, is_unique) = way(scan);
    let fixed = scan.access.ranges.first().map_or(0, |range| range.prefix.len());
    let is_served = |position: &usize| key.iter().take(fixed + 1).any(|&column| column == scan.columns[*position]);
    let is_lookup = is_unique && fixed > 0 && fixed == key.len();
    !is_lookup && !filtered(scan).iter().chain(&demand.joined).all(is_served)
}

/// The positions of the columns that the filter of a scan reads.
fn filtered(scan: &Scan) -> Vec<usize> {
    let mut positions = Vec::new();
    if let Some(filter) = &scan.filter {
        filter.for_each_column(&mut |position| positions.push(position));
    }
    positions.sort_unstable();
    positions.dedup();
    positions
}

/// A hash of the scans and conditions of a plan, without their constants. `None` if the plan has no request.
pub(crate) fn pattern(node: &Node) -> Option<u64> {
    let mix = |hash: u64, number: usize| splitmix64(hash ^ number as u64);
    let mut hash = None;
    let mut take = |scan: &Scan, demand: &Demand| {
        let start = mix(hash.unwrap_or(0), scan.table.id as usize);
        hash = Some(scan.columns.iter().chain(&demand.joined).copied().fold(start, mix));
    };
    Requests { rows: &|_| 1.0, take: &mut take }.visit(node, Demand::of(1.0));
    let mut hash = hash?;
    node.walk(0, &mut |_, expr| match expr {
        Expr::Column(column) => hash = mix(hash, *column),
        Expr::Binary(op, ..) => hash = mix(hash, !(*op as usize)),
        _ => {}
    });
    Some(hash)
}

/// The scan before the choice of its access path, with a condition for each `joined` column.
fn unplanned(planned: &Scan, joined: &[usize]) -> Scan {
    let mut scan = planned.clone();
    let equal = |position, value| Expr::Binary(Binary::Equal, Box::new(Expr::Column(position)), Box::new(value));
    let mut conditions = parts(scan.filter.take());
    conditions.extend(joined.iter().map(|&position| equal(position, Expr::Parameter(0))));
    if let [range] = &planned.access.ranges[..] {
        for (column, value) in way(planned).0.into_iter().zip(&range.prefix) {
            conditions.push(equal(scan.columns.len(), value.clone()));
            scan.columns.push(column);
        }
    }
    Scan { access: Access::all(), filter: all(conditions), ..scan }
}

impl Facts<'_> {
    /// The best new index for each request of a plan. `present` has the tables of the plan, with the indexes of today.
    pub fn advice(&self, node: &Node, present: &[Arc<Table>]) -> Vec<Advice> {
        let mut found = Vec::new();
        let mut take = |scan: &Scan, demand: &Demand| {
            let table =
                present.iter().find(|table| table.id == scan.table.id).expect("the caller has found all tables");
            found.extend(self.best_advice(scan, demand, table));
        };
        Requests { rows: &|node| self.estimate(node).rows.max(1.0), take: &mut take }.visit(node, Demand::of(1.0));
        found
    }

    /// The index for a foreign key of `child`. Each of the `deleted` rows makes a search for the rows that refer to it.
    pub fn advice_for_foreign_key(&self, child: &Arc<Table>, key: &ForeignKey, deleted: &Node) -> Option<Advice> {
        // The search uses only an index that begins with all columns of the key.
        let serves =
            |by: &[usize]| by.iter().take_while(|column| key.columns.contains(column)).count() >= key.columns.len();
        let columns_of = |index: &Index| index.columns.iter().map(|by| by.column).collect::<Vec<_>>();
        if serves(&child.primary_key)
            || child.indexes.iter().any(|index| child.can_read(index) && serves(&columns_of(index)))
        {
            return None;
        }
        let search = unplanned(&Scan::all(Arc::clone(child), child.bare_name().into()), &key.columns);
        let with = self.cost_with(&search, vec![hypothetical(&key.columns)]);
        let without = self.estimate(&Node::Scan(Box::new(search))).cost;
        self.if_worthwhile(child, key.columns.clone(), (without, with), self.estimate(deleted).rows.max(1.0))
    }

    fn best_advice(&self, planned: &Scan, demand: &Demand, table: &Arc<Table>) -> Option<Advice> {
        // The table is searched once by its filter, or once for each row of the join's other side.
        let mut searches = vec![(unplanned(planned, &[]), 1.0)];
        if !demand.joined.is_empty() {
            searches.push((unplanned(planned, &demand.joined), demand.lookups));
        }
        let existing: Vec<Index> = table.indexes.iter().filter(|index| table.can_read(index)).cloned().collect();
        let with_existing = searches.iter().map(|(scan, times)| times * self.cost_with(scan, existing.clone()));
        let without = with_existing.fold(self.estimate(&Node::Scan(Box::new(planned.clone()))).cost, f64::min);
        let best = searches.iter().map(|(scan, times)| {
            let (columns, cost) = self.best_columns(scan, without * LEAST_SAVING / times);
            (columns, cost * times)
        });
        let (columns, with) = best.min_by(|a, b| a.1.total_cmp(&b.1))?;
        self.if_worthwhile(table, columns, (without, with), demand.runs)
    }

    /// The advice for a scan with these costs, which runs so many times.
    fn if_worthwhile(
        &self,
        table: &Arc<Table>,
        columns: Vec<usize>,
        (without, with): (f64, f64),
        runs: f64,
    ) -> Option<Advice> {
        (with * LEAST_SPEEDUP < without).then(|| Advice {
            table: Arc::clone(table),
            rows: self.rows(table),
            columns,
            scans: 1,
            cost_without: without * runs,
            cost_with: with * runs,
        })
    }

    /// The best index for a scan, and the cost with it. That is infinite if the scan has no column for an index.
    fn best_columns(&self, scan: &Scan, least_saving: f64) -> (Vec<usize>, f64) {
        let has_name = |&column: &usize| scan.table.columns.get(column).is_some_and(|column| !column.dropped);
        let candidates = filtered(scan).into_iter().map(|position| scan.columns[position]);
        let candidates: Vec<usize> = candidates.filter(has_name).take(MAX_COLUMNS).collect();
        let (mut best, mut cost) = (Vec::new(), f64::INFINITY);
        loop {
            // Also in front, because the column of a range must be the last one.
            let unused = candidates.iter().filter(|column| !best.contains(*column));
            let longer = unused.flat_map(|&column| [[&best[..], &[column]].concat(), [&[column], &best[..]].concat()]);
            let costs = longer.map(|columns| (self.cost_with(scan, vec![hypothetical(&columns)]), columns));
            match costs.min_by(|a, b| a.0.total_cmp(&b.0)) {
                Some(next) if next.0 + least_saving < cost => (cost, best) = next,
                _ => return (best, cost),
            }
        }
    }

    /// The cost of an [`unplanned`] scan, if its table had these indexes.
    fn cost_with(&self, scan: &Scan, indexes: Vec<Index>) -> f64 {
        let mut scan = scan.clone();
        let table = Arc::make_mut(&mut scan.table);
        table.indexes = indexes;
        table.extras.indexing.unfinished.clear();
        self.choose(&mut scan);
        weight::START + self.estimate(&Node::Scan(Box::new(scan))).cost
    }
}

fn hypothetical(columns: &[usize]) -> Index {
    let columns = columns.iter().map(|&column| IndexColumn { column, descending: false }).collect();
    Index { id: u32::MAX, name: String::new(), columns, unique: false, constraint: false }
}
