//! Finds plans that can fail for some row, as [`can_fail`] does for expressions.

use super::facts::origin;
pub(super) use crate::algebra::can_fail;
use crate::algebra::{AggregateCall, Expr, Node, SubqueryKind, is_float};
use crate::functions::AggregateFunction;
use crate::types::{DataType, Value};

/// Whether running the plan to its end can fail.
pub(super) fn plan_can_fail(node: &Node) -> bool {
    let mut found = match node {
        Node::Limit { offset, limit, .. } => {
            let is_count = |expr: &Expr| matches!(expr, Expr::Constant(Value::Null | Value::Integer(0..)));
            !offset.iter().chain(limit).all(is_count)
        }
        Node::Aggregate(aggregate) => aggregate.calls.iter().any(|call| call_can_fail(call, &aggregate.input)),
        Node::Lock { .. } => true,
        // Recursion may never end.
        Node::With { recursive, .. } => recursive.is_some(),
        _ => false,
    };
    node.for_each_expr(&mut |expr| {
        found = found
            || match expr {
                Expr::Subquery(subquery) => {
                    let mut compared = false;
                    expr.for_each_operand(&mut |operand| compared = compared || can_fail(operand));
                    matches!(subquery.kind, SubqueryKind::Scalar) || compared || plan_can_fail(&subquery.plan)
                }
                expr => can_fail(expr),
            };
    });
    node.for_each_input(&mut |input, _| found = found || plan_can_fail(input));
    found
}

fn call_can_fail(call: &AggregateCall, input: &Node) -> bool {
    match call.function {
        AggregateFunction::Sum => !call.args.iter().all(|arg| is_float(arg) || has_few_digits(arg, input)),
        AggregateFunction::Concat | AggregateFunction::Checked(_) => true,
        _ => false,
    }
}

/// Whether the value comes from a NUMERIC column with a precision. No sum of such values nears the limit of the type.
fn has_few_digits(expr: &Expr, input: &Node) -> bool {
    let Expr::Column(position) = expr else { return false };
    let column = origin(input, *position).and_then(|(scan, column)| scan.table.columns.get(column));
    column.is_some_and(|column| column.datatype == DataType::Numeric && column.details.digits.is_some())
}
