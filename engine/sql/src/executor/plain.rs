//! The plain way to run a plan, with which step checks compare other ways.
//!
//! It has no bytecode, workers, temporary files, join filters, byte keys for sorting, or cache of correlated subqueries. It also
//! finds out whether SQL allows other rows: `LIMIT 1` may return either of two ties, and DISTINCT either 1.0 or 1.00.

use std::cell::Cell;
use std::cmp::Ordering;
use std::collections::VecDeque;

use super::batch::{BATCH, Batch};
use super::evaluate::{Env, Tuple};
use super::row::count;
use super::{Boxed, Context, Operator, Outer, build};
use crate::algebra::{Expr, Node, SortKey};
use crate::error::{Failure, SqlState};
use crate::functions::{AggregateFunction, Function};
use crate::locking::observer::{MAX_OBSERVED, observe};
use crate::schema::Row;
use crate::settings::inputs::Inputs;
use crate::settings::{Settings, Variables};
use crate::types::Value;
use engine_mvcc::Transaction;

/// The choices that a run had.
#[derive(Default)]
pub(super) struct Choices {
    /// Different rows had equal sort keys.
    pub has_ties: Cell<bool>,
    /// A value may depend on the order of the rows from which it was made.
    pub has_ambiguous_value: Cell<bool>,
}

/// The result of a plan.
pub(crate) struct PlainRun<'a> {
    pub(super) node: &'a Node,
    pub rows: Vec<Row>,
    pub(super) choices: Choices,
    /// Whether it has asked the session for something, which the copy for checks may lack.
    pub has_asked_session: bool,
}

impl<'a> PlainRun<'a> {
    /// `None` if the plan must not run twice, fails, or is too much work.
    pub fn of(
        node: &'a Node,
        params: &[Value],
        txn: &dyn Transaction,
        variables: Option<&Variables>,
    ) -> Result<Option<Self>, Failure> {
        if !can_repeat(node) {
            return Ok(None);
        }
        let variables = variables.map(Variables::for_check);
        let choices = Choices::default();
        // Without a clock, a timeout bounds both the rows and the bytes.
        let settings = Settings { timeout: MAX_OBSERVED as u64 / 256, ..Settings::default() };
        let rows = observe(txn, |txn| {
            let mut ctx = Context::new(txn, params).with_settings(settings).with_variables(variables.as_ref());
            ctx.plain = Some(&choices);
            let mut operator = build(node, &ctx, 0)?;
            all_rows(&mut *operator, Env::new(&ctx, None))
        })?;
        let has_asked_session = variables.as_ref().and_then(Variables::inputs).is_some_and(Inputs::take_was_asked);
        Ok(rows.map(|rows| Self { node, rows, choices, has_asked_session }))
    }
}

fn can_repeat(node: &Node) -> bool {
    let mut can = !node.has_effects();
    node.walk(0, &mut |_, expr| {
        if let Expr::Call(function, _) = expr {
            can &= !function.may_wait() && !matches!(function, Function::Routine(_) | Function::Catalog(..));
        }
    });
    node.for_each_node(&mut |node| can &= !matches!(node, Node::Lock { .. }));
    can
}

fn all_rows(operator: &mut dyn Operator, env: Env<'_>) -> Result<Vec<Row>, Failure> {
    let mut rows = Vec::new();
    while let Some(batch) = operator.next(env.outer, BATCH)? {
        env.ctx.step(batch.len())?;
        batch.into_rows(&mut rows);
    }
    Ok(rows)
}

/// Computes all rows of a node at once, and passes no hint down.
pub(super) struct Plain<'a> {
    ctx: &'a Context<'a>,
    node: &'a Node,
    /// For a sort, its input. `None` once it has run.
    operator: Option<Boxed<'a>>,
    rows: VecDeque<Row>,
}

impl<'a> Plain<'a> {
    pub fn boxed(ctx: &'a Context<'a>, node: &'a Node, operator: Boxed<'a>) -> Boxed<'a> {
        Box::new(Self { ctx, node, operator: Some(operator), rows: VecDeque::new() })
    }
}

impl Operator for Plain<'_> {
    fn next(&mut self, outer: Option<&Outer<'_>>, want: usize) -> Result<Option<Batch>, Failure> {
        if let Some(mut operator) = self.operator.take() {
            let env = Env::new(self.ctx, outer);
            let choices = self.ctx.plain.expect("only a plain run has this operator");
            let mut rows = all_rows(&mut *operator, env)?;
            if let Node::Sort { keys, first, .. } = self.node {
                rows = sorted(rows, keys, env, choices)?;
                if let Some(first) = first {
                    rows.truncate(count(first, env, SqlState::INVALID_LIMIT)?.unwrap_or(usize::MAX));
                }
            }
            if rows.iter().any(|row| is_ambiguous(self.node, row)) {
                choices.has_ambiguous_value.set(true);
            }
            self.rows = rows.into();
        }
        let Some(width) = self.rows.front().map(Vec::len) else { return Ok(None) };
        let mut batch = Batch::new(width);
        let length = self.rows.len().min(want).min(BATCH);
        for row in self.rows.drain(..length) {
            batch.push(&row);
        }
        Ok(Some(batch))
    }
}

fn sorted(rows: Vec<Row>, keys: &[SortKey], env: Env<'_>, choices: &Choices) -> Result<Vec<Row>, Failure> {
    let mut keyed: Vec<(Row, Row)> = Vec::new();
    for row in rows {
        let values: Result<Row, Failure> = keys.iter().map(|key| env.evaluate(&key.expr, Tuple::of(&row))).collect();
        keyed.push((values?, row));
    }
    keyed.sort_by(|a, b| order(keys, &a.0, &b.0));
    if keyed.windows(2).any(|pair| order(keys, &pair[0].0, &pair[1].0).is_eq() && pair[0].1 != pair[1].1) {
        choices.has_ties.set(true);
    }
    Ok(keyed.into_iter().map(|(_, row)| row).collect())
}

/// Compares the values of the first sort keys, or of all.
pub(super) fn order(keys: &[SortKey], left: &[Value], right: &[Value]) -> Ordering {
    for (key, pair) in keys.iter().zip(left.iter().zip(right)) {
        let of_null = if key.nulls_first { Ordering::Less } else { Ordering::Greater };
        let order = match pair {
            (Value::Null, Value::Null) => Ordering::Equal,
            (Value::Null, _) => of_null,
            (_, Value::Null) => of_null.reverse(),
            (a, b) if key.descending => b.sort_order(a),
            (a, b) => a.sort_order(b),
        };
        if order.is_ne() {
            return order;
        }
    }
    Ordering::Equal
}

/// Whether an operator could have made another row than this one from its input in another order.
fn is_ambiguous(node: &Node, row: &[Value]) -> bool {
    match node {
        Node::Aggregate(aggregate) => {
            let (groups, results) = row.split_at(aggregate.groups.len());
            let are_exact = aggregate.calls.iter().zip(results).all(|(call, value)| match (call.function, value) {
                (AggregateFunction::Concat, _) => false,
                (AggregateFunction::Sum, Value::Numeric(_)) => !call.distinct,
                _ => is_exact(value),
            });
            !(are_exact && groups.iter().all(is_exact))
        }
        Node::Distinct { .. } | Node::Set { .. } | Node::With { .. } | Node::Common { .. } => !row.iter().all(is_exact),
        _ => false,
    }
}

/// Whether the value equals only itself, and cannot be a rounded sum or a list.
fn is_exact(value: &Value) -> bool {
    use Value::{Boolean, Bytes, Date, Integer, Null, Text, Timestamp, Uuid};
    matches!(value, Null | Boolean(_) | Integer(_) | Text(_) | Date(_) | Timestamp(_) | Uuid(_) | Bytes(_))
}
