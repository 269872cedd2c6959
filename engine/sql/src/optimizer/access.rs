//! Access path selection: which ranges of the primary key or of an index a scan reads.
//!
//! The conditions give [ranges](super::ranges) for each key. The cheapest path wins; without statistics that is the one that looks
//! most selective. If an index has all columns that are read, the rows need no lookup.

use std::borrow::Cow;

use super::conjuncts::{all, is_known, parts};
use super::facts::Facts;
use super::ranges::{self, Ranges, has_unknown_prefix};
use crate::algebra::{Access, Binary, Expr, Is, KeyRange, Scan};
use crate::functions::Function;
use crate::schema::Table;
use crate::types::{DataType, Value};

/// A possible access path.
struct Way {
    access: Access,
    /// Positions of the conditions that hold for every row on this path. They need not be checked again.
    implied: Vec<usize>,
    /// Whether the path has at most one row.
    single: bool,
}

impl Way {
    /// Gives a scan this path, and the conditions that remain.
    fn apply(self, scan: &mut Scan, conditions: Vec<Expr>) {
        // A scan whose bound fails to evaluate reads all rows, and the policies must hold then too.
        let is_kept = |nth: &usize| scan.table.is_guarded() || !self.implied.contains(nth);
        let kept = conditions.into_iter().enumerate().filter(|(nth, _)| is_kept(nth));
        scan.filter = all(kept.map(|(_, condition)| condition).collect());
        scan.access = self.access;
    }
}

impl Facts<'_> {
    /// Chooses the access path for a scan's filter. A scan that has one already keeps it.
    pub fn choose(&self, scan: &mut Scan) {
        if scan.access != Access::all() {
            return;
        }
        // No path reads fewer rows than the scan returns.
        let least = self.learned_rows_of_scan(scan).unwrap_or(0.0);
        let conditions = parts(scan.filter.take());
        let mut ways = self.ways(scan, &conditions);
        // These need a gate.
        ways.retain(|way| !way.access.ranges.iter().any(has_unknown_prefix));
        let best = match ways.iter().position(|way| way.single && self.planner.index_scan) {
            Some(single) => Some(single),
            None if ways.is_empty() => None,
            None => {
                // The filter was taken out above. Any expression in its place makes `way_cost` charge for it.
                scan.filter = Some(Expr::Parameter(0));
                let mut best = (self.way_cost(scan, self.rows(&scan.table).max(least)), None);
                for (nth, way) in ways.iter().enumerate() {
                    scan.access = way.access.clone();
                    let cost = self.way_cost(scan, self.looked_at(scan).max(least));
                    if cost < best.0 {
                        best = (cost, Some(nth));
                    }
                }
                best.1
            }
        };
        let whole = || Way { access: Access::all(), implied: Vec::new(), single: false };
        best.and_then(|best| ways.into_iter().nth(best)).unwrap_or_else(whole).apply(scan, conditions);
    }

    /// A scan without an access path, with each one that its filter allows.
    pub(super) fn paths(&self, scan: &Scan) -> Vec<Scan> {
        let conditions = parts(scan.filter.clone());
        let applied = |way: Way| {
            let mut scan = scan.clone();
            way.apply(&mut scan, conditions.clone());
            scan
        };
        self.ways(scan, &conditions).into_iter().map(applied).collect()
    }

    /// The access paths that conditions allow, apart from a full scan.
    fn ways(&self, scan: &Scan, conditions: &[Expr]) -> Vec<Way> {
        let mut ways = Vec::new();
        if conditions.is_empty() {
            return ways;
        }
        let conditions = as_comparisons(scan, conditions);
        for (index, columns, unique) in keys(&scan.table).take_while(|_| self.budget.allows(0)) {
            let only = self.planner.index_only_scan && index.is_some_and(|index| is_covered(scan, index));
            for Ranges { ranges, implied } in ranges::of_key(scan, &columns, &for_key(scan, &columns, &conditions)) {
                let single = unique && is_whole_key(&ranges, &columns);
                ways.push(Way { access: Access { index, ranges, only }, implied, single });
            }
        }
        ways
    }

    /// The estimated number of rows or entries that a scan reads.
    pub fn looked_at(&self, scan: &Scan) -> f64 {
        let (columns, unique) = super::estimate::way(scan);
        let share = |range: &KeyRange| {
            let (equal, within) = self.share_of_range(scan, &columns, unique, range);
            equal * within
        };
        self.rows(&scan.table) * scan.access.ranges.iter().map(share).sum::<f64>().min(1.0)
    }
}

/// Whether the ranges are one value for each column of a key. A table without a primary key has no such key.
pub(super) fn is_whole_key(ranges: &[KeyRange], columns: &[usize]) -> bool {
    !columns.is_empty() && matches!(ranges, [range] if range.prefix.len() == columns.len() && !range.finds_nulls())
}

/// The conditions of a planned scan over the columns of its table, including those that its access path has replaced.
/// For estimates only.
pub(super) fn conditions_of(scan: &Scan) -> Vec<Expr> {
    let mut conditions = parts(scan.filter.clone());
    for condition in &mut conditions {
        condition.map_columns(&mut |position| scan.columns[position]);
    }
    if scan.table.is_guarded() {
        return conditions;
    }
    let ranges = &scan.access.ranges;
    let fixed = ranges.iter().map(|range| range.prefix.len()).min().unwrap_or(0);
    for (position, column) in super::estimate::way(scan).0.into_iter().enumerate().take(fixed) {
        // The ranges are all combinations of the columns' values, so the list of one column repeats.
        let mut list: Vec<Expr> = ranges.iter().map(|range| range.prefix[position].clone()).collect();
        list.dedup();
        list.truncate(1 + list[1..].iter().take_while(|value| **value != list[0]).count());
        let expr = Box::new(Expr::Column(column));
        conditions.push(match &list[..] {
            [only] if *only == KeyRange::IS_NULL => Expr::Is { expr, what: Is::Null, negated: false },
            // The filter still has this condition.
            values if !values.iter().all(is_known) => continue,
            [only] => Expr::Binary(Binary::Equal, expr, Box::new(only.clone())),
            _ => Expr::In { expr, list, negated: false },
        });
    }
    conditions
}

/// Whether an index has all columns that a scan reads. Only the basic types can be decoded from keys, and FLOAT does not
/// count: index keys do not distinguish 0 and -0.
pub(super) fn is_covered(scan: &Scan, index: usize) -> bool {
    let table = &scan.table;
    scan.columns.iter().all(|&column| match table.columns.get(column) {
        None => true,
        Some(of) => {
            of.datatype != DataType::Float
                && of.datatype.widest().is_basic()
                && (table.primary_key.contains(&column)
                    || table.indexes[index].columns.iter().any(|by| by.column == column))
        }
    })
}

/// The keys through which a table can be read, the primary key first: the index's position, its columns, and whether
/// they identify a row.
pub(super) fn keys(table: &Table) -> impl Iterator<Item = (Option<usize>, Vec<usize>, bool)> {
    let primary = (!table.primary_key.is_empty()).then(|| (None, table.primary_key.clone(), true));
    let indexes =
        table.indexes.iter().enumerate().filter(|(_, index)| table.can_read(index)).map(|(position, index)| {
            (Some(position), index.columns.iter().map(|by| by.column).collect(), index.unique)
        });
    primary.into_iter().chain(indexes)
}

/// The conditions as plain comparisons of columns, to derive ranges from. `x IS NAN` is `x = 'NaN'`. A REAL column loses
/// its cast to FLOAT, because keys convert a FLOAT to REAL without rounding errors.
fn as_comparisons<'c>(scan: &Scan, conditions: &'c [Expr]) -> Cow<'c, [Expr]> {
    let has_nan = |datatype| matches!(datatype, DataType::Real | DataType::Float | DataType::Numeric);
    if !scan.table.columns.iter().any(|column| has_nan(column.datatype)) {
        return conditions.into();
    }
    let mut conditions = conditions.to_vec();
    for condition in &mut conditions {
        to_comparison(scan, condition);
    }
    conditions.into()
}

/// The conditions with the computed columns of a key in place of their expressions, because its index has all their values.
fn for_key<'c>(scan: &Scan, key: &[usize], conditions: &'c [Expr]) -> Cow<'c, [Expr]> {
    if !key.iter().any(|&column| scan.table.is_computed(column)) {
        return conditions.into();
    }
    let mut conditions = conditions.to_vec();
    for condition in &mut conditions {
        as_stored(scan, key, condition);
        to_comparison(scan, condition);
    }
    conditions.into()
}

/// Several indexes can have the same expression. Each of them has then wrapped it once.
fn as_stored(scan: &Scan, key: &[usize], expr: &mut Expr) {
    while let Expr::Call(Function::Coalesce, args) = expr
        && let &[Expr::Column(position), ref computed] = &args[..]
        && scan.table.is_computed(scan.columns[position])
    {
        *expr = if key.contains(&scan.columns[position]) {
            Expr::Column(position)
        } else {
            computed.as_computed().unwrap_or(computed).clone()
        };
    }
    expr.for_each_operand_mut(&mut |operand| as_stored(scan, key, operand));
}

fn to_comparison(scan: &Scan, condition: &mut Expr) {
    let type_of = |expr: &Expr| match expr {
        Expr::Column(position) => scan.table.columns.get(scan.columns[*position]).map(|column| column.datatype),
        _ => None,
    };
    match condition {
        Expr::Binary(Binary::And | Binary::Or, a, b) => {
            to_comparison(scan, a);
            to_comparison(scan, b);
        }
        _ if condition.is_attempt() => condition.for_each_operand_mut(&mut |inner| to_comparison(scan, inner)),
        Expr::Is { expr, what: Is::Nan, negated: false } => {
            if let Some(nan) = type_of(expr).and_then(|datatype| Value::from("NaN").cast(datatype).ok()) {
                *condition = Expr::Binary(Binary::Equal, expr.clone(), Box::new(Expr::Constant(nan)));
            }
        }
        _ => condition.for_each_operand_mut(&mut |operand| {
            if let Expr::Cast(column, DataType::Float) = operand
                && type_of(column) == Some(DataType::Real)
            {
                *operand = (**column).clone();
            }
        }),
    }
}
