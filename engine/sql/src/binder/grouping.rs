//! Groups the rows of a query.
//!
//! Each expression that equals a key, and each aggregate, is replaced by its column in the grouped rows. A column that remains has
//! no single value in a group, which is an error. Grouping sets are a union of groupings that read the input as a common table.

use std::collections::BTreeSet;

use super::once::{add_keys, add_shared};
use super::scope::Scope;
use super::select::project;
use super::window::add_rows;
use super::{Binder, Result};
use crate::algebra::{
    Aggregate, AggregateCall, AggregateMethod, Expr, Node, PARTS_OF_OPERATOR, PlanBudget, SetOperator,
};
use crate::error::{Error, SqlState};
use crate::types::Value;

pub(super) struct Grouping {
    pub keys: Vec<Expr>,
    /// As positions in `keys`. `None` is one set of all.
    pub sets: Option<Vec<Vec<usize>>>,
    pub calls: Vec<AggregateCall>,
}

impl Binder<'_> {
    /// Groups a plan, and rewrites `exprs` for its new rows.
    pub(super) fn group(
        &self,
        input: Node,
        grouping: Grouping,
        scope: &Scope,
        exprs: &mut [&mut Expr],
    ) -> Result<Node> {
        let Grouping { mut keys, sets, mut calls } = grouping;
        let budget = &self.budget;
        // Each set gets three operators, and a column for each key and each call.
        budget.grow(sets.as_ref().map_or(0, Vec::len) * (3 * PARTS_OF_OPERATOR + keys.len() + calls.len()))?;
        // Equal keys count as the first of them.
        let first = |at: usize| keys.iter().position(|key| !budget.allows(1) || *key == keys[at]).unwrap_or(at);
        let mut sets: Option<Vec<BTreeSet<usize>>> =
            sets.map(|sets| sets.into_iter().map(|set| set.into_iter().map(first).collect()).collect());
        // Only the keys of all sets determine other columns, which then belong to all sets too.
        let is_in_all = |at: &usize| sets.iter().flatten().all(|set| set.contains(at));
        let common: Vec<Expr> = (0..keys.len()).filter(is_in_all).map(|at| keys[at].clone()).collect();
        for column in determined(exprs.iter().map(|expr| &**expr), &common, scope, budget).into_iter().map(Expr::Column)
        {
            budget.spend(keys.len())?;
            budget.grow(sets.as_ref().map_or(0, Vec::len))?;
            if !keys.contains(&column) {
                for set in sets.iter_mut().flatten() {
                    set.insert(keys.len());
                }
                keys.push(column);
            }
        }
        for expr in exprs {
            Grouped { groups: &keys, width: input.width(), scope, budget }.replace(expr)?;
            replace_grouping(expr, keys.len(), sets.as_deref(), keys.len() + calls.len(), budget)?;
        }
        let input = add_rows(input, &mut keys.iter_mut().collect::<Vec<_>>(), budget)?;
        // A volatile key runs once, even if it is listed twice or its row goes to a temporary file.
        let input = add_keys(input, keys.clone(), &mut keys.iter_mut().collect::<Vec<_>>(), budget)?;
        let inputs = calls.iter_mut().flat_map(|call| call.args.iter_mut().chain(&mut call.filter));
        let input = add_shared(input, &mut inputs.collect::<Vec<_>>(), budget)?;
        let all = Aggregate { input, groups: keys, calls, method: AggregateMethod::Hash };
        Ok(match sets {
            None => Node::Aggregate(Box::new(all)),
            Some(sets) => self.group_sets(all, &sets)?,
        })
    }

    /// The rows have all keys, the aggregates, and the number of their set.
    fn group_sets(
        &self,
        Aggregate { input, groups, mut calls, method }: Aggregate,
        sets: &[BTreeSet<usize>],
    ) -> Result<Node> {
        // The common table has only the keys, and the columns that the aggregates read.
        let (keys, mut columns) = (groups.len(), groups);
        for expr in calls.iter_mut().flat_map(|call| call.args.iter_mut().chain(&mut call.filter)) {
            expr.map_columns(&mut |column| {
                columns.push(Expr::Column(column));
                columns.len() - 1
            });
        }
        let (id, width) = (self.common_id(), columns.len());
        let parts = sets.iter().zip(0..).map(|(set, number)| {
            self.budget.grow(set.len())?;
            let set: Vec<usize> = set.iter().copied().collect();
            let groups = set.iter().copied().map(Expr::Column).collect();
            let grouped = Node::Aggregate(Box::new(Aggregate {
                input: Node::Common { id, width },
                groups,
                calls: calls.clone(),
                method,
            }));
            let keys = (0..keys).map(|key| set.binary_search(&key).map_or(Expr::Constant(Value::Null), Expr::Column));
            let rest = (set.len()..grouped.width()).map(Expr::Column).chain([Expr::Constant(Value::Integer(number))]);
            Ok(project(grouped, keys.chain(rest).collect()))
        });
        Ok(Node::With {
            id,
            common: Box::new(project(input, columns)),
            recursive: None,
            body: Box::new(union(parts.collect::<Result<_>>()?)),
        })
    }
}

/// A balanced tree, because there can be thousands of parts.
fn union(mut parts: Vec<Node>) -> Node {
    if parts.len() == 1 {
        return parts.remove(0);
    }
    let right = Box::new(union(parts.split_off(parts.len() / 2)));
    Node::Set { operator: SetOperator::Union, all: true, left: Box::new(union(parts)), right }
}

/// Replaces each call of GROUPING by its bits for the set whose number is in a column.
fn replace_grouping(
    expr: &mut Expr,
    keys: usize,
    sets: Option<&[BTreeSet<usize>]>,
    number: usize,
    budget: &PlanBudget<'_>,
) -> Result<()> {
    let mut is_valid = true;
    expr.walk_mut(0, &mut |depth, expr| {
        let Expr::Call(function, args) = expr else { return };
        if depth > 0 || function.name() != "grouping" || budget.grow(2 * sets.map_or(0, <[_]>::len)).is_err() {
            return;
        }
        let asked: Vec<usize> =
            args.iter().filter_map(|arg| column_of(arg, 0).filter(|key| *key < keys)).take(31).collect();
        is_valid &= asked.len() == args.len();
        let bits = |set: &BTreeSet<usize>| {
            Expr::Constant(asked.iter().fold(0, |bits, key| bits << 1 | i64::from(!set.contains(key))).into())
        };
        *expr = sets.map_or(Expr::Constant(0.into()), |sets| Expr::Case {
            operand: Some(Box::new(Expr::Column(number))),
            branches: (0..).map(|n| Expr::Constant(Value::Integer(n))).zip(sets.iter().map(bits)).collect(),
            otherwise: None,
        });
    });
    budget.spend(0)?;
    if is_valid {
        Ok(())
    } else {
        Err(Error::new(SqlState::GROUPING_ERROR, "GROUPING takes at most 31 keys of GROUP BY").into())
    }
}

/// Finds columns in `exprs` that are functionally dependent on the GROUP BY keys, because these include a primary
/// key. They can be added to the keys without changing the groups.
fn determined<'e>(
    exprs: impl Iterator<Item = &'e Expr>,
    groups: &[Expr],
    scope: &Scope,
    budget: &PlanBudget<'_>,
) -> BTreeSet<usize> {
    let is_group = |column: usize| groups.contains(&Expr::Column(column));
    let mut found = BTreeSet::new();
    for expr in exprs {
        expr.walk(0, &mut |depth, expr| {
            if let Some(column) = column_of(expr, depth)
                && budget.allows(groups.len())
                && !is_group(column)
                && scope.determines(is_group, column)
            {
                found.insert(column);
            }
        });
    }
    found
}

/// The input column that an expression reads. In a subquery at `depth`, the query's input row is the one `depth`
/// levels out.
fn column_of(expr: &Expr, depth: usize) -> Option<usize> {
    match expr {
        Expr::Column(column) if depth == 0 => Some(*column),
        Expr::Outer { level, column } if depth > 0 && *level == depth => Some(*column),
        _ => None,
    }
}

/// Rewrites expressions from the input rows of a grouping to its output rows: first the keys, then the aggregates.
struct Grouped<'g> {
    groups: &'g [Expr],
    /// The number of columns of the input rows; aggregates have higher positions.
    width: usize,
    scope: &'g Scope,
    budget: &'g PlanBudget<'g>,
}

impl Grouped<'_> {
    /// Rewrites an expression, or fails if it reads a column that is not grouped.
    fn replace(&self, expr: &mut Expr) -> Result<()> {
        let mut left_over = None;
        expr.walk_mut(0, &mut |depth, expr| {
            if !self.budget.allows(self.groups.len()) {
                return;
            }
            let column = column_of(expr, depth);
            let made =
                |column: usize| if depth == 0 { Expr::Column(column) } else { Expr::Outer { level: depth, column } };
            if let Some(column) = column {
                let group = self.groups.iter().position(|group| *group == Expr::Column(column));
                match (column.checked_sub(self.width), group) {
                    (Some(aggregate), _) => *expr = made(self.groups.len() + aggregate),
                    (None, Some(group)) => *expr = made(group),
                    (None, None) => left_over = left_over.or(Some(column)),
                }
                // Inside subqueries only columns are replaced: an equal expression there may read other rows.
            } else if depth == 0
                && !matches!(expr, Expr::Constant(_) | Expr::Parameter(_))
                && let Some(group) = self.groups.iter().position(|group| group == expr)
            {
                *expr = Expr::Column(group);
            }
        });
        self.budget.spend(0)?;
        let Some(column) = left_over else { return Ok(()) };
        let name = self.scope.columns.iter().find(|named| named.position == column);
        let name = name.map_or_else(String::new, |named| match named.table.as_str() {
            "" => named.name.clone(),
            table => format!("{table}.{}", named.name),
        });
        let message = format!("column {name:?} is neither in GROUP BY nor in an aggregate");
        Err(Error::new(SqlState::GROUPING_ERROR, message).into())
    }
}
