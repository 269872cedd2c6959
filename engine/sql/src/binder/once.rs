//! Lets a plan use a value several times, though its expression runs once.
//!
//! A copy of `random()` gives another number, and two calls of it must stay two. So a rewrite copies only what
//! [`is_copyable`]. Within an expression, any other value becomes a variable of [`with_values`]. Between operators, it becomes a
//! column of a projection below them. A [tag](Binder::tag) tells copies of one call from calls that only look alike.

use super::call::built_in;
use super::routine::field;
use super::select::project;
use super::window::take_calls;
use super::{Binder, Result, Typed};
use crate::algebra::{Aggregate, AggregateCall, AggregateMethod, Expr, Node, PlanBudget, Subquery, SubqueryKind};
use crate::error::{Error, SqlState};
use crate::functions::{AggregateFunction, Form};
use crate::syntax::ast;
use crate::types::{DataType, Value};

/// The most parts of an expression that is copied by choice. Copies within copies would otherwise grow exponentially.
const MAX_COPIED: usize = 100;

/// The most parts of all copies of an operand that must run several times.
const MAX_REPEATED: usize = 10_000;

/// Whether copies have the same value, and are small. The optimizer and the bytecode understand copies, but not variables.
pub(super) fn is_copyable(expr: &Expr) -> bool {
    !expr.has_effects() && expr.size() <= MAX_COPIED
}

/// Fails if an operand is too large to be written `times` times.
pub(super) fn check_repeated(operand: &Expr, times: usize) -> Result<()> {
    if operand.size().saturating_mul(times) <= MAX_REPEATED {
        return Ok(());
    }
    let error = Error::new(SqlState::STATEMENT_TOO_COMPLEX, "a volatile operand of IN or BETWEEN is too large");
    Err(error.with_hint("compute it in a subquery in FROM").into())
}

fn number(number: usize) -> Expr {
    Expr::Constant(Value::Integer(number as i64))
}

/// Evaluates each value once, and then `body`, which reads them with [`variable`].
pub(super) fn with_values(mut values: Vec<Expr>, body: Expr) -> Expr {
    values.push(body);
    Expr::Call(Form::Let.function(), values)
}

pub(super) fn variable(position: usize) -> Expr {
    Expr::Call(Form::Variable.function(), vec![number(position)])
}

/// Lets an expression without columns keep its first value for all rows.
pub(super) fn for_all_rows(mut expr: Expr) -> Expr {
    if !expr.has_effects() {
        return expr;
    }
    expr.shift_outer(1);
    let plan = Node::Values { rows: vec![vec![expr]], width: 1 };
    Expr::Subquery(Box::new(Subquery::new(SubqueryKind::Scalar, plan)))
}

fn is_correlated(plan: &Node) -> bool {
    let mut found = false;
    plan.walk(0, &mut |depth, expr| found |= matches!(expr, Expr::Outer { level, .. } if *level > depth));
    found
}

/// A correlated plan runs many times. Lets those of its volatile common tables run once that read no outer row.
#[inline(never)]
pub(super) fn keep_common_tables(plan: &mut Node) -> Result<()> {
    fn keep(node: &mut Node) -> Result<()> {
        if let Node::With { common, recursive: None, .. } = node
            && common.has_effects()
            && !is_correlated(common)
            && common.outer_commons().is_empty()
        {
            **common = cached(std::mem::replace(common, Node::Nothing { width: 0 }))?;
        }
        let mut inputs = Vec::new();
        node.for_each_input_mut(&mut |input, _| inputs.push(keep(input)));
        inputs.into_iter().collect()
    }
    if plan.has_effects() && is_correlated(plan) { keep(plan) } else { Ok(()) }
}

/// Takes the rows of a plan from the array of an uncorrelated subquery, which the executor keeps.
fn cached(input: Node) -> Result<Node> {
    let columns = 0..input.width();
    let row = built_in("row", columns.clone().map(|at| Typed::new(Expr::Column(at), None)))?.expr;
    let calls =
        vec![AggregateCall { function: AggregateFunction::Collect, args: vec![row], distinct: false, filter: None }];
    let plan = Node::Aggregate(Box::new(Aggregate { input, groups: Vec::new(), calls, method: AggregateMethod::Hash }));
    let array = Expr::Subquery(Box::new(Subquery::new(SubqueryKind::Scalar, plan)));
    let calls = vec![built_in("unnest", [Typed::new(array, DataType::Record.array())])?.expr];
    let rows = Node::Expand { input: Box::new(Node::Values { rows: vec![Vec::new()], width: 0 }), calls };
    Ok(project(rows, columns.map(|at| Ok(field(Expr::Column(0), at, None)?.expr)).collect::<Result<_>>()?))
}

impl Binder<'_> {
    /// Makes a volatile function in FROM a common table, so that [`keep_common_tables`] finds it.
    #[inline(never)]
    pub(super) fn keep_function(&self, written: &ast::Query, node: &mut Node) {
        let ast::Body::Select(select) = &written.body else { return };
        let is_function =
            matches!(&select.items[..], [ast::Item::Expr { alias: Some(mark), .. }] if mark == ast::IN_FROM);
        if is_function && node.has_effects() && !is_correlated(node) {
            let (id, width) = (self.common_id(), node.width());
            let common = Box::new(std::mem::replace(node, Node::Nothing { width }));
            *node = Node::With { id, common, recursive: None, body: Box::new(Node::Common { id, width }) };
        }
    }

    /// Wraps an expression in [`Form::Tagged`] or [`Form::Shared`], after which it equals only its own copies.
    pub(super) fn tag(&self, form: Form, expr: &mut Expr) {
        self.tags.update(|count| count + 1);
        let value = std::mem::replace(expr, Expr::Constant(Value::Null));
        *expr = Expr::Call(form.function(), vec![value, number(self.tags.get())]);
    }
}

pub(super) fn untagged(expr: &Expr) -> &Expr {
    match expr {
        Expr::Call(function, args) if function.form() == Some(Form::Tagged) => untagged(&args[0]),
        _ => expr,
    }
}

pub(super) fn untagged_mut(expr: &mut Expr) -> &mut Expr {
    let is_tagged = matches!(expr, Expr::Call(function, _) if function.form() == Some(Form::Tagged));
    match (is_tagged, expr) {
        (true, Expr::Call(_, args)) => untagged_mut(&mut args[0]),
        (_, expr) => expr,
    }
}

/// Appends columns to the rows of a plan.
pub(super) fn extend(node: Node, columns: Vec<Expr>) -> Node {
    if columns.is_empty() {
        return node;
    }
    let exprs = (0..node.width()).map(Expr::Column).chain(columns).collect();
    project(node, exprs)
}

/// Turns each [`Form::Shared`] in some expressions into a column.
pub(super) fn add_shared(mut node: Node, exprs: &mut [&mut Expr], budget: &PlanBudget<'_>) -> Result<Node> {
    loop {
        let shared = take_calls(exprs, node.width(), budget, |function, _| function.form() == Some(Form::Shared))?;
        if shared.is_empty() {
            return Ok(node);
        }
        node = extend(node, shared);
    }
}

/// Turns the volatile ones among some keys into columns, and lets `exprs` read these. A sort and the operator above it must see the
/// same keys.
pub(super) fn add_keys(node: Node, keys: Vec<Expr>, exprs: &mut [&mut Expr], budget: &PlanBudget<'_>) -> Result<Node> {
    let mut columns: Vec<(Expr, usize)> = Vec::new();
    for key in keys.into_iter().filter(Expr::has_effects) {
        budget.spend(columns.len())?;
        if columns.iter().all(|(other, _)| *other != key) {
            columns.push((key, node.width() + columns.len()));
        }
    }
    for expr in exprs {
        budget.spend(columns.len())?;
        read_keys(expr, &columns);
    }
    Ok(extend(node, columns.into_iter().map(|(key, _)| key).collect()))
}

/// Replaces keys by their columns. As in PostgreSQL, that includes each part of a result that looks like a key.
pub(super) fn read_keys(expr: &mut Expr, keys: &[(Expr, usize)]) {
    let same = keys.iter().find(|(key, _)| key == expr);
    match same.or_else(|| keys.iter().find(|(key, _)| untagged(key) == expr)) {
        Some((_, column)) => *expr = Expr::Column(*column),
        None if keys.is_empty() => {}
        None => expr.for_each_operand_mut(&mut |operand| read_keys(operand, keys)),
    }
}
