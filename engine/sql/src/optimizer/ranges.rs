//! Turns conditions into ranges of one key.
//!
//! Equalities, lists and IS NULL fix the first columns of the key, and then bounds or the prefix of a LIKE limit the next one. A value
//! can be any expression that [stays the same](is_fixed) during the scan, also a subquery.
//!
//! An OR gives the ranges of all its branches. The binder has made ORs of the comparisons of row values, so with a key `(a, b)`:
//!
//! | condition | ranges |
//! | --- | --- |
//! | `a IN (1, 2) AND b > 5` | `a = 1 and b > 5`, `a = 2 and b > 5` |
//! | `(a, b) > (1, 5)` | `a > 1`, `a = 1 and b > 5` |
//! | `(a, b) IN ((1, 5), (2, 6))` | `a = 1 and b = 5`, `a = 2 and b = 6` |

use std::ops::Bound;

use super::conjuncts::{has_query, is_fixed, is_known, is_repeatable, is_repeatable_with_locks};
use super::unnest::sought;
use crate::algebra::{
    Aggregate, AggregateCall, AggregateMethod, Binary, Expr, Is, KeyRange, Node, Scan, Subquery, SubqueryKind,
    can_fail, count_visits,
};
use crate::functions::{AFTER_PREFIX, AggregateFunction, Function, LIKE_PREFIX, Scalar};
use crate::types::{DataType, Value};

knob! {
    /// The most ranges of one scan that come from multiplying lists. A single list may be longer.
    MAX_RANGES = "optimizer.ranges", 4096, at least 1
}

/// The most expressions in the ranges of a scan.
const MAX_SIZE: usize = 1 << 20;

/// About the most values with subqueries in them.
const MAX_COPIED_QUERIES: usize = 16;

/// Only the first ORs of a filter are tried, because each is combined with all other conditions.
const MAX_ORS: usize = 4;

/// The most branches that an AND of ORs is multiplied into.
const MAX_PRODUCT: usize = 64;

pub(super) struct Ranges {
    pub ranges: Vec<KeyRange>,
    /// Positions of the conditions that hold for every row in the ranges. They need not be checked again.
    pub implied: Vec<usize>,
}

/// What the conditions say about one column.
#[derive(Default)]
struct Constraints {
    /// The only possible values, and the position of the condition that says so. `None` for the position if the
    /// condition must still be checked, because its evaluation can fail.
    values: Option<(Vec<Expr>, Option<usize>)>,
    low: Option<Bound<Expr>>,
    high: Option<Bound<Expr>>,
}

impl Constraints {
    fn add_prefix(&mut self, prefix: Option<Expr>) {
        if let (Some(first), None, None) = (prefix, &self.low, &self.high)
            && let Some(after) = call(&AFTER_PREFIX, vec![first.clone()])
        {
            (self.low, self.high) = (Some(Bound::Included(first)), Some(Bound::Excluded(after)));
        }
    }
}

/// The sets of ranges of which each has all rows that the conditions admit. `key` has columns of the table.
pub(super) fn of_key(scan: &Scan, key: &[usize], conditions: &[Expr]) -> Vec<Ranges> {
    let conditions: Vec<&Expr> = conditions.iter().map(Expr::without_attempt).collect();
    let without_or = of_conjuncts(scan, key, &conditions);
    // A filter is split at its ANDs, but an attempt is not. Such an AND is treated like an OR with one branch.
    let has_branches =
        |nth: &usize| matches!(conditions[*nth], or @ Expr::Binary(Binary::Or | Binary::And, ..) if !or.has_effects());
    let ors = (0..conditions.len()).filter(has_branches).take(MAX_ORS);
    let mut all: Vec<Ranges> =
        ors.filter_map(|nth| of_branches(scan, key, &conditions, nth, without_or.as_ref())).collect();
    all.splice(0..0, without_or);
    all
}

/// The ranges of each branch of the OR at position `or`, together with the other conditions. `None` if a branch adds nothing to
/// the ranges that these have `without_or`.
fn of_branches(
    scan: &Scan,
    key: &[usize],
    conditions: &[&Expr],
    or: usize,
    without_or: Option<&Ranges>,
) -> Option<Ranges> {
    let branches = branches(conditions[or]);
    let most = MAX_RANGES.get().max(branches.len());
    let (mut all, mut size) = (Ranges { ranges: Vec::new(), implied: (0..conditions.len()).collect() }, 0);
    for branch in branches {
        // The first bound of a column counts, so the branch comes first.
        let found = of_conjuncts(scan, key, &[&branch, conditions].concat())?;
        size += found.ranges.iter().flat_map(values_of).map(weight).sum::<usize>();
        let is_too_large = all.ranges.len() + found.ranges.len() > most || size > MAX_SIZE;
        if is_too_large || without_or.is_some_and(|without_or| without_or.ranges == found.ranges) {
            return None;
        }
        let holds = |nth: usize| found.implied.contains(&nth);
        all.implied.retain(|&nth| if nth == or { (0..branch.len()).all(holds) } else { holds(branch.len() + nth) });
        all.ranges.extend(found.ranges);
    }
    Some(all)
}

/// The disjunctive normal form of a condition: lists of conjuncts, of which one must hold.
fn branches(condition: &Expr) -> Vec<Vec<&Expr>> {
    match condition {
        Expr::Binary(Binary::Or, a, b) => {
            let mut all = branches(a);
            all.extend(branches(b));
            all
        }
        Expr::Binary(Binary::And, a, b) => match (branches(a), branches(b)) {
            (firsts, seconds) if firsts.len() * seconds.len() > MAX_PRODUCT => vec![vec![a, b]],
            (firsts, seconds) => firsts
                .iter()
                .flat_map(|first| seconds.iter().map(move |second| [&first[..], second].concat()))
                .collect(),
        },
        other => vec![vec![other.without_attempt()]],
    }
}

/// Ignores ORs. `None` if no condition limits the first column of the key.
fn of_conjuncts(scan: &Scan, key: &[usize], conditions: &[&Expr]) -> Option<Ranges> {
    let (mut prefixes, mut implied, mut fixed) = (vec![Vec::new()], Vec::new(), 0);
    let (mut low, mut high) = (None, None);
    for &column in key {
        let mut known = known(column, scan, conditions);
        if fixed == 0
            && known.values.is_none()
            && let Some(array) = array_for(column, scan, conditions)
        {
            // The NULL finds nothing. It makes this a list, so that nobody takes the column for constant.
            known.values = Some((vec![array, Expr::Constant(Value::Null)], None));
        }
        if let Some((values, condition)) = known.values
            && (prefixes.len().min(values.len()) <= 1 || prefixes.len() * values.len() <= MAX_RANGES.get())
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
        if [&known.low, &known.high].into_iter().flatten().all(|bound| is_small_bound(&prefixes, bound)) {
            (low, high) = (known.low, known.high);
        }
        break;
    }
    if fixed == 0 && low.is_none() && high.is_none() {
        return None;
    }
    let (low, high) = (low.unwrap_or(Bound::Unbounded), high.unwrap_or(Bound::Unbounded));
    let ranges = prefixes.into_iter().map(|prefix| KeyRange { prefix, low: low.clone(), high: high.clone() });
    Some(Ranges { ranges: ranges.collect(), implied })
}

/// What a copy of a value counts toward [`MAX_SIZE`]. A subquery has a whole plan, which each estimate visits.
fn weight(value: &Expr) -> usize {
    if !is_known(value) && has_query(value) { MAX_SIZE / MAX_COPIED_QUERIES } else { value.size() }
}

pub(super) fn values_of(range: &KeyRange) -> impl Iterator<Item = &Expr> {
    let bounds = [&range.low, &range.high].into_iter().filter_map(|bound| match bound {
        Bound::Included(value) | Bound::Excluded(value) => Some(value),
        Bound::Unbounded => None,
    });
    range.prefix.iter().chain(bounds)
}

/// Whether all combinations of the prefixes with the values stay within [`MAX_SIZE`].
fn is_small(prefixes: &[Vec<Expr>], values: &[Expr]) -> bool {
    let of_prefixes: usize = prefixes.iter().flatten().map(weight).sum();
    let of_values: usize = values.iter().map(weight).sum();
    of_prefixes * values.len() + of_values * prefixes.len() <= MAX_SIZE
}

fn is_small_bound(prefixes: &[Vec<Expr>], bound: &Bound<Expr>) -> bool {
    match bound {
        Bound::Included(value) | Bound::Excluded(value) => is_small(prefixes, std::slice::from_ref(value)),
        Bound::Unbounded => true,
    }
}

/// The values of a column as an array, from `column = ANY (array)` or `column IN (query)`.
fn array_for(column: usize, scan: &Scan, conditions: &[&Expr]) -> Option<Expr> {
    let is_column = |expr: &Expr| matches!(expr, Expr::Column(position) if scan.columns[*position] == column);
    conditions.iter().find_map(|condition| match condition {
        Expr::Subquery(subquery) => {
            let is_possible = is_column(sought(subquery)?) && subquery.outer.is_empty() && is_repeatable(condition);
            (is_possible && !scan.table.columns[column].datatype.is_array()).then(|| collected(subquery.plan.clone()))
        }
        _ => condition
            .as_membership()
            .filter(|(value, array)| is_column(value) && is_fixed(array) && is_repeatable(array))
            .map(|(_, array)| array.clone()),
    })
}

/// The array of the values that a query returns.
fn collected(input: Node) -> Expr {
    let call = AggregateCall {
        function: AggregateFunction::Collect,
        args: vec![Expr::Column(0)],
        distinct: true,
        filter: None,
    };
    let all = Aggregate { input, groups: Vec::new(), calls: vec![call], method: AggregateMethod::Hash };
    Expr::Subquery(Box::new(Subquery::new(SubqueryKind::Scalar, Node::Aggregate(Box::new(all)))))
}

/// Reverses [`collected`].
pub(super) fn collected_query(value: &Expr) -> Option<&Node> {
    let Expr::Subquery(subquery) = value else { return None };
    let Node::Aggregate(aggregate) = &subquery.plan else { return None };
    matches!(&aggregate.calls[..], [call] if call.function == AggregateFunction::Collect).then_some(&aggregate.input)
}

/// Collects what the conditions say about a column of the table. The binder has checked that the types compare. If a value fails
/// to evaluate, the scan reads more rows instead.
fn known(column: usize, scan: &Scan, conditions: &[&Expr]) -> Constraints {
    count_visits(conditions.len());
    let mut known = Constraints::default();
    // A queue takes a job by `id = (SELECT … FOR UPDATE)`. As the only condition, that runs for the table's first row anyway.
    let lockable = (conditions.len() == 1).then_some(scan.table.id);
    let is_bound = |value: &Expr| is_known(value) || is_fixed(value) && is_repeatable_with_locks(value, lockable);
    let is_column = |expr: &Expr| matches!(expr, Expr::Column(position) if scan.columns[*position] == column);
    let is_text = |expr: &Expr| is_column(expr) && scan.table.columns[column].datatype.widest() == DataType::Text;
    for (nth, condition) in conditions.iter().enumerate() {
        match condition {
            Expr::Between { expr, low, high, negated: false } if is_column(expr) && is_bound(low) && is_bound(high) => {
                known.low.get_or_insert(Bound::Included((**low).clone()));
                known.high.get_or_insert(Bound::Included((**high).clone()));
            }
            Expr::In { expr, list, negated: false } if is_column(expr) && list.iter().all(is_bound) => {
                known.values.get_or_insert_with(|| (list.clone(), list.iter().all(is_known).then_some(nth)));
            }
            Expr::Is { expr, what: Is::Null, negated: false } if is_column(expr) => {
                // A lookup of one row by its primary key knows no NULLs, and there are none to find.
                let values = if scan.table.primary_key.contains(&column) { vec![] } else { vec![KeyRange::IS_NULL] };
                known.values = Some((values, Some(nth)));
            }
            Expr::Like { expr, pattern, escape, insensitive: false, negated: false }
                if is_text(expr) && is_bound(pattern) =>
            {
                let escape = Expr::Constant(String::from_iter(*escape).into());
                known.add_prefix(call(&LIKE_PREFIX, vec![(**pattern).clone(), escape]));
            }
            Expr::Call(function, args)
                if function.name() == "starts_with"
                    && let (Function::Scalar(_), [text, prefix]) = (function, &args[..])
                    && is_text(text)
                    && is_bound(prefix) =>
            {
                known.add_prefix(Some(prefix.clone()));
            }
            condition => {
                let Some((op, position, value)) = condition.as_comparison() else { continue };
                if scan.columns[position] != column || !is_bound(value) {
                    continue;
                }
                match op {
                    // A single value is better than a list.
                    Binary::Equal if known.values.as_ref().is_none_or(|(values, _)| values.len() > 1) => {
                        known.values = Some((vec![value.clone()], is_known(value).then_some(nth)));
                    }
                    Binary::Less => _ = known.high.get_or_insert_with(|| Bound::Excluded(value.clone())),
                    Binary::LessOrEqual => _ = known.high.get_or_insert_with(|| Bound::Included(value.clone())),
                    Binary::Greater => _ = known.low.get_or_insert_with(|| Bound::Excluded(value.clone())),
                    Binary::GreaterOrEqual => _ = known.low.get_or_insert_with(|| Bound::Included(value.clone())),
                    _ => {}
                }
            }
        }
    }
    known
}

/// A call, or its value if all arguments are constants. `None` if that fails.
fn call(function: &'static Scalar, args: Vec<Expr>) -> Option<Expr> {
    let function = Function::Scalar(function);
    let constants: Option<Vec<&Value>> =
        args.iter().map(|arg| if let Expr::Constant(value) = arg { Some(value) } else { None }).collect();
    match constants {
        Some(values) => function.call(&values).ok().map(Expr::Constant),
        None => Some(Expr::Call(function, args)),
    }
}

/// Whether a range comes from a prefix that only the execution knows. If that is empty, the scan reads far more than its estimate.
pub(super) fn has_unknown_prefix(range: &KeyRange) -> bool {
    matches!(&range.high, Bound::Excluded(Expr::Call(function, _)) if *function == Function::Scalar(&AFTER_PREFIX))
}
