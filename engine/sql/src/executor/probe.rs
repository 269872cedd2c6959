//! Finds the rows of a system table for a correlated subquery.
//!
//! Tools run such subqueries for each table or column, and scans would take quadratic time. The first run sorts the positions
//! of the rows, and each run searches them. The filter above still tests its whole condition.

use std::cmp::Ordering;
use std::ops::Range;
use std::rc::Rc;

use super::batch::Batch;
use super::evaluate::{Env, Tuple};
use super::{Boxed, Context, Operator, Outer};
use crate::algebra::{Binary, Expr, Node};
use crate::error::Failure;
use crate::types::Value;

pub(super) struct Probe<'a> {
    ctx: &'a Context<'a>,
    rows: &'a [Vec<Value>],
    width: usize,
    /// Columns, and the values from enclosing queries that they must equal.
    keys: Vec<(usize, &'a Expr)>,
    /// The positions of the rows, in the order of the keys.
    order: Rc<[usize]>,
    /// The part of `order` that is still to return; `None` before the search.
    found: Option<Range<usize>>,
}

impl<'a> Probe<'a> {
    /// Takes the place of a filter's input, if that has known rows and the condition has keys.
    #[inline(never)]
    pub fn boxed(ctx: &'a Context<'a>, input: &'a Node, condition: &'a Expr) -> Option<Boxed<'a>> {
        let Node::Rows { rows, width } = input else { return None };
        let keys = Some(keys(condition)).filter(|keys| !keys.is_empty())?;
        let sort = || {
            let mut order: Vec<usize> = (0..rows.len()).collect();
            order.sort_by(|&a, &b| compare(&rows[a], keys.iter().map(|&(at, _)| (at, &rows[b][at]))));
            order.into()
        };
        let order = Rc::clone(ctx.orders.borrow_mut().entry(std::ptr::from_ref(input).addr()).or_insert_with(sort));
        Some(Box::new(Self { ctx, rows, width: *width, keys, order, found: None }))
    }

    fn search(&self, env: Env<'_>) -> Result<Range<usize>, Failure> {
        let wanted = self.keys.iter().map(|(_, outer)| env.evaluate(outer, Tuple::of(&[])));
        let wanted = match wanted.collect::<Result<Vec<_>, _>>() {
            // The rest of the condition may prevent the error, so the filter decides.
            Err(Failure::Sql(_)) => return Ok(0..self.order.len()),
            wanted => wanted?,
        };
        let side = |row: usize| compare(&self.rows[row], self.keys.iter().map(|(at, _)| *at).zip(&wanted));
        Ok(self.order.partition_point(|&row| side(row).is_lt())..self.order.partition_point(|&row| side(row).is_le()))
    }
}

impl Operator for Probe<'_> {
    fn next(&mut self, outer: Option<&Outer<'_>>, want: usize) -> Result<Option<Batch>, Failure> {
        let mut found = self.found.take().map_or_else(|| self.search(Env::new(self.ctx, outer)), Ok)?;
        let mut batch = Batch::with_capacity(self.width, found.len().min(want));
        found.by_ref().take(want).for_each(|at| batch.push(&self.rows[self.order[at]]));
        self.found = Some(found);
        self.ctx.step(batch.len())?;
        Ok((!batch.is_empty()).then_some(batch))
    }
}

fn keys(condition: &Expr) -> Vec<(usize, &Expr)> {
    let (mut keys, mut rest) = (Vec::new(), vec![condition]);
    while let Some(part) = rest.pop() {
        let Expr::Binary(op, a, b) = part else { continue };
        match (op, &**a, &**b) {
            (Binary::And, a, b) => rest.extend([a, b]),
            (Binary::Equal, Expr::Column(at), other) | (Binary::Equal, other, Expr::Column(at))
                if is_from_outside(other) =>
            {
                keys.push((*at, other));
            }
            _ => {}
        }
    }
    keys
}

fn is_from_outside(expr: &Expr) -> bool {
    let (mut is_correlated, mut varies) = (false, expr.has_effects());
    expr.walk(0, &mut |_, part| {
        is_correlated |= matches!(part, Expr::Outer { .. });
        varies |= matches!(part, Expr::Column(_) | Expr::Subquery(_));
    });
    is_correlated && !varies
}

fn compare<'v>(row: &[Value], values: impl Iterator<Item = (usize, &'v Value)>) -> Ordering {
    let is_null = |value: &Value| matches!(value, Value::Null);
    values
        .map(|(at, value)| is_null(&row[at]).cmp(&is_null(value)).then_with(|| row[at].sort_order(value)))
        .find(|order| order.is_ne())
        .unwrap_or(Ordering::Equal)
}
