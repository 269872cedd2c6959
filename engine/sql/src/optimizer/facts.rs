//! Table statistics for the optimizer: the results of ANALYZE, and defaults where it has not run.

use std::cell::{Cell, RefCell};
use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::rc::Rc;

use crate::algebra::{Expr, Join, Node, PlanBudget, Scan};
use crate::catalog::{Catalog, ColumnStatistics, Statistics};
use crate::error::Failure;
use crate::functions::environment::Environment;
use crate::schema::Table;
use crate::settings::learned::Learned;
use crate::settings::{Planner, Variables};
use crate::types::{DataType, Value};

/// The assumed size of a table that was never analyzed.
const ROWS: f64 = 1000.0;
/// The least assumed size of any table, because it may have grown since ANALYZE.
const FEWEST: f64 = 10.0;

/// Statistics, loaded on demand. The catalog records each lookup as a dependency of the plan, so new statistics
/// invalidate cached plans.
pub(crate) struct Facts<'a> {
    catalog: &'a Catalog<'a>,
    /// By table id; `None` for a table that was never analyzed.
    found: RefCell<BTreeMap<u32, Option<Rc<Statistics>>>>,
    /// The last failure. Estimates go on with defaults, and the caller reports it at the end.
    failure: RefCell<Option<Failure>>,
    pub budget: PlanBudget<'a>,
    pub(super) planner: Planner,
    pub(super) learned: Option<&'a Learned>,
    /// By table id and column. The search for a join order asks for the same ones many times.
    pub(super) sampled: RefCell<BTreeMap<(u32, usize), Vec<Sampled>>>,
    /// The estimated rows of common table expressions, by id.
    pub(super) ctes: RefCell<BTreeMap<usize, f64>>,
    /// Whether the statement may change a setting while it runs. A stable expression can then change its value.
    pub(super) changes_settings: Cell<bool>,
}

/// A condition, and its selectivity in a [sample](super::sample).
type Sampled = (Expr, Option<f64>);

/// The [`origin`] of a column by its position.
pub(super) type Sources<'f, 'n> = &'f dyn Fn(usize) -> Option<(&'n Scan, usize)>;

impl<'a> Facts<'a> {
    pub fn new(catalog: &'a Catalog<'a>) -> Self {
        Self {
            catalog,
            found: RefCell::default(),
            failure: RefCell::default(),
            budget: PlanBudget::new(catalog),
            planner: catalog.variables().map(Variables::planner).unwrap_or_default(),
            learned: catalog.variables().and_then(Variables::learned),
            sampled: RefCell::default(),
            ctes: RefCell::default(),
            changes_settings: Cell::new(false),
        }
    }

    /// For a part of a running statement, whose timeout applies.
    pub fn within(catalog: &'a Catalog<'a>, environment: Environment<'a>) -> Self {
        let mut facts = Self::new(catalog);
        facts.budget.follow(environment);
        facts
    }

    pub fn catalog(&self) -> &'a Catalog<'a> {
        self.catalog
    }

    /// The failure of a lookup or of the budget, if there was one. The plan must then be discarded.
    pub fn into_failure(self) -> Option<Failure> {
        self.failure.into_inner().or(self.budget.into_failure())
    }

    fn statistics(&self, table: &Table) -> Option<Rc<Statistics>> {
        if let Some(found) = self.found.borrow().get(&table.id) {
            return found.clone();
        }
        let found = self.catalog.statistics(table).unwrap_or_else(|failure| {
            *self.failure.borrow_mut() = Some(failure);
            None
        });
        let found = found.map(Rc::new);
        self.found.borrow_mut().insert(table.id, found.clone());
        found
    }

    /// The estimated number of rows of a table.
    pub fn rows(&self, table: &Table) -> f64 {
        self.statistics(table).map_or(ROWS, |statistics| (statistics.rows as f64).max(FEWEST))
    }

    /// The statistics of a column, or defaults. `column` may also be the row's key, after the table's last column.
    pub(super) fn column(&self, table: &Table, column: usize) -> ColumnFacts {
        let statistics = self.statistics(table);
        let rows = self.rows(table);
        // A column that was added since ANALYZE has no statistics.
        let analyzed = statistics.as_ref().and_then(|statistics| statistics.columns.get(column));
        let distinct = match analyzed {
            Some(analyzed) => analyzed.distinct as f64,
            None if is_unique(table, column) => rows,
            None => match table.columns.get(column).map(|column| column.datatype) {
                Some(DataType::Boolean) => 2.0,
                // The row's key.
                None => rows,
                _ => rows / 10.0,
            },
        };
        let nulls = analyzed.map_or(0.0, |analyzed| analyzed.nulls as f64 / rows.max(1.0));
        // The estimates of EXPLAIN would tell which values the hidden rows have.
        let statistics = statistics.filter(|_| !table.is_guarded());
        ColumnFacts { rows: rows.max(1.0), distinct: distinct.max(1.0), nulls, statistics, table: table.id, column }
    }

    /// The statistics of a column with this [`origin`].
    pub(super) fn column_at(&self, origin: Option<(&Scan, usize)>) -> Option<ColumnFacts> {
        origin.map(|(scan, column)| self.column(&scan.table, column))
    }
}

/// Whether the primary key or a unique index consists of this column alone.
pub(super) fn is_unique(table: &Table, column: usize) -> bool {
    table.primary_key == [column]
        || table
            .indexes
            .iter()
            .any(|index| table.is_key(index) && matches!(&index.columns[..], [by] if by.column == column))
}

/// The statistics of one column.
pub(super) struct ColumnFacts {
    /// The number of rows of the table, at least 1.
    pub rows: f64,
    /// The number of distinct values other than NULL, at least 1.
    pub distinct: f64,
    /// The fraction of rows with NULL.
    pub nulls: f64,
    statistics: Option<Rc<Statistics>>,
    pub table: u32,
    pub column: usize,
}

/// The selectivity of a one-sided range if the bound or the column's distribution is unknown.
const OPEN: f64 = 0.1;

impl ColumnFacts {
    /// What ANALYZE has found, if the user may know it.
    pub fn values(&self) -> Option<&ColumnStatistics> {
        self.statistics.as_ref()?.columns.get(self.column)
    }

    /// The selectivity of `column = value`; `None` is a value not known at planning time.
    pub fn equal(&self, value: Option<&Value>) -> f64 {
        let any = (1.0 - self.nulls) / self.distinct;
        let Some(value) = value else { return any };
        if matches!(value, Value::Null) {
            return 0.0;
        }
        let Some(found) = self.values() else {
            return any;
        };
        if let Some((_, count)) =
            found.common.iter().find(|(common, _)| common.compare(value).is_some_and(Ordering::is_eq))
        {
            return *count as f64 / self.rows;
        }
        // Not one of the most common values: the others share the remaining rows evenly.
        let common: u64 = found.common.iter().map(|(_, count)| count).sum();
        let rest = (1.0 - self.nulls - common as f64 / self.rows).max(0.0);
        let others = (self.distinct - found.common.len() as f64).max(1.0);
        let outside = match (found.bounds.first(), found.bounds.last()) {
            (Some(first), Some(last)) => value.sort_order(first).is_lt() || value.sort_order(last).is_gt(),
            _ => true,
        };
        // Beyond the histogram the value probably does not occur; never estimate quite zero rows.
        if outside { 0.5 / self.rows } else { rest / others }
    }

    /// The fraction of rows below a value, from the histogram; `None` without statistics.
    pub fn below(&self, value: &Value) -> Option<f64> {
        let found = self.values()?;
        let is_below = |other: &Value| other.sort_order(value).is_lt();
        let common: u64 = found.common.iter().map(|(_, count)| count).sum();
        let below: u64 = found.common.iter().filter(|(other, _)| is_below(other)).map(|(_, count)| count).sum();
        let rest = (1.0 - self.nulls - common as f64 / self.rows).max(0.0);
        let bounds = &found.bounds;
        // The bounds separate buckets of equally many rows. Within a bucket, numbers are interpolated.
        let position = bounds.partition_point(is_below);
        let part = match position {
            0 => 0.0,
            position if position == bounds.len() => 1.0,
            position => {
                let within = match (number(&bounds[position - 1]), number(value), number(&bounds[position])) {
                    (Some(low), Some(x), Some(high)) if high > low => ((x - low) / (high - low)).clamp(0.0, 1.0),
                    _ => 0.5,
                };
                ((position - 1) as f64 + within) / (bounds.len() - 1) as f64
            }
        };
        Some(below as f64 / self.rows + part * rest)
    }

    /// The fractions of rows below and above a value, or defaults. If `is_included`, both count the value itself.
    pub fn sides(&self, value: Option<&Value>, is_included: bool) -> (f64, f64) {
        if matches!(value, Some(Value::Null)) {
            return (0.0, 0.0);
        }
        match value.and_then(|value| self.below(value)) {
            Some(below) => {
                let rest = (1.0 - self.nulls - below).max(0.0);
                let equal = self.equal(value).min(rest);
                if is_included { (below + equal, rest) } else { (below, rest - equal) }
            }
            None => (OPEN, OPEN),
        }
    }
}

fn number(value: &Value) -> Option<f64> {
    match value {
        Value::Integer(n) => Some(*n as f64),
        Value::Float(x) => Some(*x),
        Value::Real(x) => Some((*x).into()),
        Value::Numeric(x) => Some(x.to_f64()),
        Value::Date(date) => Some(date.0.into()),
        Value::Timestamp(time) => Some(time.0 as f64),
        Value::TimestampTz(time) => Some(time.micros as f64),
        _ => None,
    }
}

/// The table column that a plan's column comes from unchanged: its scan, and the column's position in the table.
pub(super) fn origin(node: &Node, column: usize) -> Option<(&Scan, usize)> {
    match node {
        Node::Scan(scan) => Some((scan, scan.columns[column])),
        Node::Filter { input, .. }
        | Node::Sort { input, .. }
        | Node::Limit { input, .. }
        | Node::Distinct { input } => origin(input, column),
        Node::Project { input, exprs } => match exprs[column] {
            Expr::Column(column) => origin(input, column),
            _ => None,
        },
        Node::Join(join) => origin_in_pair(join, column),
        Node::Aggregate(aggregate) => match aggregate.groups.get(column) {
            Some(Expr::Column(column)) => origin(&aggregate.input, *column),
            _ => None,
        },
        Node::With { body, .. } => origin(body, column),
        _ => None,
    }
}

/// The [`origin`] of a column in the condition of a join.
pub(super) fn origin_in_pair(join: &Join, column: usize) -> Option<(&Scan, usize)> {
    let left_width = join.left.width();
    if column < left_width { origin(&join.left, column) } else { origin(&join.right, column - left_width) }
}
