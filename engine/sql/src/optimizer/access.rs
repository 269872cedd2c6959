//! Access path selection: which ranges of the primary key or of an index a scan reads.
//!
//! Conditions on the first columns of a key give the ranges: equalities, lists, IS NULL and IS NAN fix a column, then bounds (or bounds
//! joined by OR) limit the next one. The cheapest path wins; without statistics that is the one that looks most
//! selective. If an index has all columns that are read, the rows need no lookup.

use std::borrow::Cow;
use std::ops::Bound;

use super::conjuncts::{all, is_known, parts};
use super::facts::Facts;
use crate::algebra::{Access, Binary, Expr, Is, KeyRange, Scan, can_fail};
use crate::functions::Function;
use crate::schema::Table;
use crate::types::{DataType, Value};

knob! {
    /// The most ranges of one scan. Lists on several columns multiply.
    MAX_RANGES = "optimizer.ranges", 4096, at least 1
}

/// The most expressions in the prefixes of a scan's ranges.
const MAX_SIZE: usize = 1 << 20;

/// A possible access path.
struct Way {
    access: Access,
    /// Positions of the conditions that hold for every row on this path. They need not be checked again.
    implied: Vec<usize>,
    /// Whether the path has at most one row.
    single: bool,
}

/// A lower and an upper bound.
type Bounds = (Bound<Expr>, Bound<Expr>);

/// One branch of an OR about a column.
#[derive(Clone)]
enum Branch {
    Within(Bounds),
    Null,
}

/// What the conditions say about one column.
#[derive(Default)]
struct Known {
    /// The only possible values, and the position of the condition that says so. `None` for the position if the
    /// condition must still be checked, because its evaluation can fail.
    values: Option<(Vec<Expr>, Option<usize>)>,
    low: Option<Bound<Expr>>,
    high: Option<Bound<Expr>>,
    /// Alternative ranges, from an OR.
    ranges: Option<Vec<Branch>>,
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
        let mut ways = ways(scan, &conditions);
        for way in &mut ways {
            way.access.only &= self.planner.index_only_scan;
        }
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
        scan.access = Access::all();
        let mut implied = Vec::new();
        if let Some(way) = best.and_then(|best| ways.into_iter().nth(best)) {
            (scan.access, implied) = (way.access, way.implied);
        }
        // A scan whose bound fails to evaluate reads all rows, and the policies must hold then too.
        if scan.table.is_guarded() {
            implied.clear();
        }
        let kept = conditions.into_iter().enumerate().filter(|(nth, _)| !implied.contains(nth));
        scan.filter = all(kept.map(|(_, condition)| condition).collect());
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

/// The access paths that conditions allow, apart from a full scan.
fn ways(scan: &Scan, conditions: &[Expr]) -> Vec<Way> {
    let mut ways = Vec::new();
    if conditions.is_empty() {
        return ways;
    }
    let conditions = as_comparisons(scan, conditions);
    for (index, columns, unique) in keys(&scan.table) {
        let conditions = &*for_key(scan, &columns, &conditions);
        let mut prefixes: Vec<Vec<Expr>> = vec![Vec::new()];
        let mut implied = Vec::new();
        let mut ranges: Option<Vec<Branch>> = None;
        let mut fixed = 0;
        for &column in &columns {
            let mut known = known(column, scan, conditions);
            if fixed == 0
                && known.values.is_none()
                && let Some(array) = array_for(column, scan, conditions)
            {
                // The NULL finds nothing. It makes this a list, so that nobody takes the column for constant.
                known.values = Some((vec![array.clone(), Expr::Constant(Value::Null)], None));
            }
            if let Some((values, condition)) = known.values
                && prefixes.len() * values.len().max(1) <= MAX_RANGES.get()
                && is_small(&prefixes, &values)
            {
                // Behind a value that fails to evaluate, the scan reads all keys, and needs the condition in its filter.
                implied.extend(condition.filter(|_| !prefixes.iter().flatten().any(can_fail)));
                // Every combination of the values so far with the new ones.
                let with = |prefix: &Vec<Expr>, value: &Expr| prefix.iter().chain([value]).cloned().collect();
                let each = |prefix: &Vec<Expr>| values.iter().map(|value| with(prefix, value)).collect::<Vec<_>>();
                prefixes = prefixes.iter().flat_map(each).collect();
                fixed += 1;
                continue;
            }
            ranges = match (known.low, known.high, known.ranges) {
                (None, None, Some(ranges)) if prefixes.len() * ranges.len() <= MAX_RANGES.get() => Some(ranges),
                (None, None, _) => None,
                (low, high, _)
                    if ![&low, &high].into_iter().flatten().all(|bound| is_small_bound(&prefixes, bound)) =>
                {
                    None
                }
                (low, high, _) => {
                    Some(vec![Branch::Within((low.unwrap_or(Bound::Unbounded), high.unwrap_or(Bound::Unbounded)))])
                }
            };
            break;
        }
        // No condition limits the key's first column.
        if fixed == 0 && ranges.is_none() {
            continue;
        }
        let ranges = ranges.unwrap_or_else(|| vec![Branch::Within((Bound::Unbounded, Bound::Unbounded))]);
        let ranges: Vec<KeyRange> =
            prefixes.iter().flat_map(|prefix| ranges.iter().map(move |branch| key_range(prefix, branch))).collect();
        let single = unique && fixed == columns.len() && matches!(&ranges[..], [range] if !range.finds_nulls());
        let only = index.is_some_and(|index| is_covered(scan, index));
        ways.push(Way { access: Access { index, ranges, only }, implied, single });
    }
    ways
}

/// Whether all combinations of the prefixes with the values stay within [`MAX_SIZE`].
fn is_small(prefixes: &[Vec<Expr>], values: &[Expr]) -> bool {
    let of_prefixes: usize = prefixes.iter().flatten().map(Expr::size).sum();
    let of_values: usize = values.iter().map(Expr::size).sum();
    of_prefixes * values.len() + of_values * prefixes.len() <= MAX_SIZE
}

fn is_small_bound(prefixes: &[Vec<Expr>], bound: &Bound<Expr>) -> bool {
    match bound {
        Bound::Included(value) | Bound::Excluded(value) => is_small(prefixes, std::slice::from_ref(value)),
        Bound::Unbounded => true,
    }
}

fn key_range(prefix: &[Expr], branch: &Branch) -> KeyRange {
    match branch.clone() {
        Branch::Within((low, high)) => KeyRange { prefix: prefix.to_vec(), low, high },
        Branch::Null => KeyRange { prefix: [prefix, &[KeyRange::IS_NULL]].concat(), ..KeyRange::all() },
    }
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

/// The array in a condition `column = ANY (array)`.
fn array_for<'e>(column: usize, scan: &Scan, conditions: &'e [Expr]) -> Option<&'e Expr> {
    conditions.iter().find_map(|condition| match condition {
        Expr::Call(function, args) if function.name() == "= ANY" => match &args[..] {
            [Expr::Column(position), array] if scan.columns[*position] == column && is_fixed(array) => Some(array),
            _ => None,
        },
        _ => None,
    })
}

/// Whether an expression has one value during a scan.
fn is_fixed(expr: &Expr) -> bool {
    let mut is_fixed = !expr.has_effects();
    expr.walk(0, &mut |_, expr| is_fixed &= !matches!(expr, Expr::Column(_) | Expr::Subquery(_)));
    is_fixed
}

/// Collects what the conditions say about a column of the table.
fn known(column: usize, scan: &Scan, conditions: &[Expr]) -> Known {
    let mut known = Known::default();
    let is_column = |position: usize| scan.columns.get(position) == Some(&column);
    let is_nullable = !scan.table.primary_key.contains(&column);
    // Only values whose keys compare as the values do.
    // A policy mostly compares a column with a function of the session, as in `owner = current_user`.
    let is_key = |expr: &Expr, datatype| is_value(expr, datatype) || scan.table.is_guarded() && is_fixed(expr);
    let fits = |expr: &Expr| scan.table.columns.get(column).is_some_and(|column| is_key(expr, column.datatype));
    for (nth, condition) in conditions.iter().enumerate() {
        match condition {
            Expr::Between { expr, low, high, negated: false }
                if matches!(**expr, Expr::Column(column) if is_column(column)) && fits(low) && fits(high) =>
            {
                known.low.get_or_insert(Bound::Included((**low).clone()));
                known.high.get_or_insert(Bound::Included((**high).clone()));
            }
            Expr::In { expr, list, negated: false }
                if matches!(**expr, Expr::Column(column) if is_column(column)) && list.iter().all(fits) =>
            {
                if known.values.is_none() {
                    known.values = Some((list.clone(), list.iter().all(is_known).then_some(nth)));
                }
            }
            // A lookup of one row by its primary key knows no NULLs.
            Expr::Is { expr, what: Is::Null, negated: false }
                if matches!(**expr, Expr::Column(column) if is_column(column)) && is_nullable =>
            {
                known.values = Some((vec![KeyRange::IS_NULL], Some(nth)));
            }
            Expr::Binary(Binary::Or, ..) => {
                let mut ranges = Vec::new();
                if known.ranges.is_none() && alternatives(condition, &is_column, &fits, &mut ranges) {
                    known.ranges = Some(ranges);
                }
            }
            condition => {
                let Some((op, position, value)) = condition.as_comparison() else { continue };
                if !is_column(position) || !fits(value) {
                    continue;
                }
                if op == Binary::Equal {
                    // A single value is better than a list.
                    if known.values.as_ref().is_none_or(|(values, _)| values.len() > 1) {
                        known.values = Some((vec![value.clone()], is_known(value).then_some(nth)));
                    }
                } else if let Some((low, high)) = bounds(op, value) {
                    if low == Bound::Unbounded {
                        known.high.get_or_insert(high);
                    } else {
                        known.low.get_or_insert(low);
                    }
                }
            }
        }
    }
    known
}

/// Appends the ranges that a condition allows for a column. Returns false if it is not about this column alone, or not
/// in the form of ranges.
fn alternatives(
    condition: &Expr,
    is_column: &dyn Fn(usize) -> bool,
    fits: &dyn Fn(&Expr) -> bool,
    ranges: &mut Vec<Branch>,
) -> bool {
    let is_of_column = |expr: &Expr| matches!(expr, Expr::Column(column) if is_column(*column));
    let equal = |value: &Expr| Branch::Within((Bound::Included(value.clone()), Bound::Included(value.clone())));
    match condition {
        Expr::Binary(Binary::Or, a, b) => {
            alternatives(a, is_column, fits, ranges) && alternatives(b, is_column, fits, ranges)
        }
        Expr::Binary(Binary::And, a, b) => {
            let (mut first, mut second) = (Vec::new(), Vec::new());
            let both = alternatives(a, is_column, fits, &mut first) && alternatives(b, is_column, fits, &mut second);
            // Only a lower and an upper bound combine into one range.
            match (first.as_slice(), second.as_slice()) {
                ([Branch::Within((low, Bound::Unbounded))], [Branch::Within((Bound::Unbounded, high))])
                | ([Branch::Within((Bound::Unbounded, high))], [Branch::Within((low, Bound::Unbounded))])
                    if both =>
                {
                    ranges.push(Branch::Within((low.clone(), high.clone())));
                    true
                }
                _ => false,
            }
        }
        Expr::Between { expr, low, high, negated: false } if is_of_column(expr) && fits(low) && fits(high) => {
            ranges.push(Branch::Within((Bound::Included((**low).clone()), Bound::Included((**high).clone()))));
            true
        }
        Expr::Is { expr, what: Is::Null, negated: false } if is_of_column(expr) => {
            ranges.push(Branch::Null);
            true
        }
        Expr::In { expr, list, negated: false } if is_of_column(expr) && list.iter().all(fits) => {
            ranges.extend(list.iter().map(equal));
            true
        }
        condition => match condition.as_comparison() {
            Some((Binary::Equal, column, value)) if is_column(column) && fits(value) => {
                ranges.push(equal(value));
                true
            }
            Some((op, column, value)) if is_column(column) && fits(value) => {
                let bounds = bounds(op, value);
                ranges.extend(bounds.clone().map(Branch::Within));
                bounds.is_some()
            }
            _ => false,
        },
    }
}

/// The range of the values that satisfy a comparison with `value`.
fn bounds(op: Binary, value: &Expr) -> Option<Bounds> {
    let value = value.clone();
    match op {
        Binary::Less => Some((Bound::Unbounded, Bound::Excluded(value))),
        Binary::LessOrEqual => Some((Bound::Unbounded, Bound::Included(value))),
        Binary::Greater => Some((Bound::Excluded(value), Bound::Unbounded)),
        Binary::GreaterOrEqual => Some((Bound::Included(value), Bound::Unbounded)),
        _ => None,
    }
}

/// Whether an expression can be evaluated before the scan and looked up among keys of a type. The binder has checked
/// that the types compare. If the evaluation fails, the scan reads more rows instead.
fn is_value(expr: &Expr, datatype: DataType) -> bool {
    match expr {
        Expr::Constant(_) | Expr::Parameter(_) | Expr::Outer { .. } => true,
        // As in `created > now() - interval '1 day'`.
        _ if !datatype.is_basic() => is_fixed(expr),
        Expr::Cast(inner, to) => *to == datatype && is_value(inner, datatype),
        Expr::Unary(_, inner) => is_value(inner, datatype),
        Expr::Binary(Binary::Add | Binary::Subtract | Binary::Multiply, a, b) => {
            // As in `BETWEEN $1 AND $1 + 999`.
            [a, b].iter().all(|operand| matches!(***operand, Expr::Constant(_) | Expr::Parameter(_)))
        }
        _ => false,
    }
}
