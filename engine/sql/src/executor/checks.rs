//! Step checks of the executor: rows against the [plain way](super::plain), bytecode against the interpreter, and sorted order.

use super::batch::Batch;
use super::bytecode::is_pure;
use super::evaluate::{Env, Tuple};
use super::plain::{PlainRun, order};
use super::{Boxed, Context, Operator, Outer};
use crate::algebra::{Expr, Node, SortKey};
use crate::error::Failure;
use crate::locking::observer::MAX_OBSERVED;
use crate::schema::Row;
use crate::types::{Value, Volatility};

/// Where the rows come from that are compared with a plain run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Origin {
    SamePlan,
    OtherPlan,
    ResultCache,
}

impl PlainRun<'_> {
    /// Panics if `rows` differ from the result, as far as that is defined.
    pub fn assert_agrees(&self, rows: &[Row], origin: Origin) {
        // A cached result claims not to depend on the session.
        let mut is_defined = !self.has_asked_session || origin == Origin::ResultCache;
        is_defined &= !self.choices.has_ambiguous_value.get();
        self.node.for_each_node(&mut |node| {
            if let Node::Limit { input, .. } | Node::Number { input, .. } | Node::Window { input, .. } = node {
                is_defined &= self.has_one_order(input, origin);
            }
        });
        if !is_defined || rows == self.rows.as_slice() {
            return;
        }
        let (mut found, mut plain) = (texts(rows), texts(&self.rows));
        if !self.has_one_order(self.node, origin) {
            found.sort_unstable();
            plain.sort_unstable();
        }
        let at = found.iter().zip(&plain).take_while(|(a, b)| a == b).count();
        let counts = (found.len(), plain.len());
        assert_eq!(found.get(at), plain.get(at), "row {at} of {counts:?} differs between {origin:?} and the plain way");
    }

    fn has_one_order(&self, mut node: &Node, origin: Origin) -> bool {
        while let Node::Project { input, .. } | Node::Limit { input, .. } = node {
            node = input;
        }
        match node {
            Node::Sort { .. } => !self.choices.has_ties.get(),
            Node::Scan(_) => origin == Origin::SamePlan,
            _ => false,
        }
    }
}

fn texts(rows: &[Row]) -> Vec<Vec<String>> {
    rows.iter().map(|row| row.iter().map(ToString::to_string).collect()).collect()
}

/// `rows` are all that a plan has returned.
pub(super) fn check_result(node: &Node, rows: &[Row], ctx: &Context<'_>) -> Result<(), Failure> {
    if let Some(txn) = ctx.txn
        && let Some(plain) = PlainRun::of(node, ctx.all_params(), txn, ctx.variables)?
    {
        plain.assert_agrees(rows, Origin::SamePlan);
    }
    Ok(())
}

/// Keeps the rows that stream out of a plan, and checks them after the last one.
pub(super) struct Compared<'a> {
    ctx: &'a Context<'a>,
    node: &'a Node,
    operator: Boxed<'a>,
    /// `None` once they are checked, or too many.
    rows: Option<Vec<Row>>,
}

impl<'a> Compared<'a> {
    pub fn boxed(ctx: &'a Context<'a>, node: &'a Node, operator: Boxed<'a>) -> Boxed<'a> {
        Box::new(Self { ctx, node, operator, rows: Some(Vec::new()) })
    }
}

impl Operator for Compared<'_> {
    fn next(&mut self, outer: Option<&Outer<'_>>, want: usize) -> Result<Option<Batch>, Failure> {
        let kept = self.rows.take().filter(|rows| rows.len() <= MAX_OBSERVED);
        let batch = self.operator.next(outer, want)?;
        match (kept, &batch) {
            (Some(mut rows), Some(batch)) => {
                batch.clone().into_rows(&mut rows);
                self.rows = Some(rows);
            }
            (Some(rows), None) => check_result(self.node, &rows, self.ctx)?,
            (None, _) => {}
        }
        Ok(batch)
    }
}

/// Compares neighbours by the first sort keys that are columns.
pub(super) fn check_sorted(batch: &Batch, keys: &[SortKey]) {
    let column = |key: &SortKey| if let Expr::Column(column) = key.expr { Some(column) } else { None };
    let columns: Vec<usize> = keys.iter().map_while(column).collect();
    let values: Vec<Row> = batch.iter().map(|row| columns.iter().map(|&at| row[at].clone()).collect()).collect();
    for pair in values.windows(2) {
        assert!(order(keys, &pair[0], &pair[1]).is_le(), "a sort by {keys:?} has returned {pair:?}");
    }
}

/// The interpreter's value, outside of the statement's budget. `None` if it fails, needs the session, or the row is not sampled.
fn interpreted(expr: &Expr, row: Tuple<'_>, env: Env<'_>) -> Option<Value> {
    let is_sampled = should_check!("bytecode computes what the interpreter does", 512);
    if !is_sampled {
        return None;
    }
    let mut is_immutable = is_pure(expr);
    expr.walk(0, &mut |_, part| {
        is_immutable &= !matches!(part, Expr::Call(function, _) if function.volatility() != Volatility::Immutable);
    });
    if !is_immutable {
        return None;
    }
    let ctx = Context::without_data(env.ctx.all_params());
    // A cast that needs the session fails in this context, and an attempt would turn that failure into TRUE.
    let mut expr = expr.clone();
    remove_attempts(&mut expr);
    Env::new(&ctx, env.outer).evaluate(&expr, row).ok()
}

fn remove_attempts(expr: &mut Expr) {
    while expr.is_attempt() {
        *expr = expr.without_attempt().clone();
    }
    expr.for_each_operand_mut(&mut remove_attempts);
}

/// `value` is what bytecode has computed for a row.
pub(super) fn check_compiled_value(expr: &Expr, row: Tuple<'_>, value: &Value, env: Env<'_>) {
    if let Some(plain) = interpreted(expr, row, env) {
        assert_eq!(*value, plain, "bytecode and the interpreter differ for {expr:?}");
    }
}

/// `passes` is what bytecode has decided for a row.
pub(super) fn check_compiled_condition(condition: &Expr, row: Tuple<'_>, passes: bool, env: Env<'_>) {
    if let Some(plain) = interpreted(condition, row, env) {
        assert_eq!(passes, plain == Value::Boolean(true), "bytecode and the interpreter differ for {condition:?}");
    }
}
