//! EXPLAIN (BYTECODE): the programs that the operators of a plan run once they have enough rows.

use super::explain::{describe, names, show};
use crate::algebra::{Expr, Join, JoinMethod, Node};
use crate::executor::{Program, first_argument, has_screen_only, is_point, reads_left_row, window_filter};
use crate::functions::Function;

/// Appends the programs of an operator, of its inputs, and of its subqueries.
pub(super) fn list(node: &Node, lines: &mut Vec<String>) {
    let start = lines.len();
    match node {
        Node::Scan(scan) if has_screen_only(scan) => {
            lines.push("   filter: a range of integers, tested on the stored row".into());
        }
        Node::Scan(scan) if let Some(filter) = &scan.filter => {
            let is_interpreted = is_point(node) && reads_left_row(filter);
            add("filter", Program::of_filter(filter).filter(|_| !is_interpreted), &names(node), lines);
        }
        Node::Filter { input, predicate } => add("filter", Program::of_filter(predicate), &names(input), lines),
        Node::Project { input, exprs } => add_together(exprs, input, lines),
        Node::Sort { input, keys, .. } => keys.iter().for_each(|key| add_value(&key.expr, None, input, lines)),
        Node::Number { input, partition } => partition.iter().for_each(|key| add_value(key, None, input, lines)),
        Node::Window { input, calls } => add_windows(calls, input, lines),
        Node::Aggregate(aggregate) => {
            add_together(&aggregate.groups, &aggregate.input, lines);
            for call in &aggregate.calls {
                add_value(first_argument(&call.args), call.filter.as_ref(), &aggregate.input, lines);
            }
        }
        Node::Join(join) => add_join(join, lines),
        _ => {}
    }
    if lines.len() > start {
        lines.insert(start, format!("Bytecode of {}", describe(node)));
    }
    node.for_each_input(&mut |input, _| list(input, lines));
    node.for_each_expr(&mut |expr| {
        expr.walk(0, &mut |depth, part| {
            if let (0, Expr::Subquery(subquery)) = (depth, part) {
                list(&subquery.plan, lines);
            }
        });
    });
}

fn add_join(join: &Join, lines: &mut Vec<String>) {
    let condition = match &join.method {
        JoinMethod::Hash { keys, residual } | JoinMethod::Merge { keys, residual } => {
            add_together(keys.iter().map(|(left, _)| left), &join.left, lines);
            add_together(keys.iter().map(|(_, right)| right), &join.right, lines);
            residual
        }
        JoinMethod::NestedLoop | JoinMethod::Lateral => &join.on,
    };
    if let Some(condition) = condition {
        add("condition", Program::of_filter(condition), &[names(&join.left), names(&join.right)].concat(), lines);
    }
}

fn add_windows(calls: &[Expr], input: &Node, lines: &mut Vec<String>) {
    for (nth, call) in calls.iter().enumerate() {
        let Expr::Call(Function::Window(window), operands) = call else {
            unreachable!("{call:?} is no window function")
        };
        let operands = window.operands(operands);
        // All calls of an operator have the same keys.
        if nth == 0 {
            operands.partition.iter().chain(operands.order).for_each(|key| add_value(key, None, input, lines));
        }
        add_value(first_argument(operands.args), window_filter(&operands), input, lines);
    }
}

/// An expression that is compiled alone, with the FILTER of its aggregate.
fn add_value(expr: &Expr, filter: Option<&Expr>, input: &Node, lines: &mut Vec<String>) {
    let names = names(input);
    let title = match (expr, filter) {
        (Expr::Column(_) | Expr::Constant(_) | Expr::Parameter(_), None) => return,
        (_, None) => show(expr, &names),
        (_, Some(filter)) => format!("{} where {}", show(expr, &names), show(filter, &names)),
    };
    add(&title, Program::of_filtered(expr, filter), &names, lines);
}

/// Expressions that are all compiled, or none. A bare column needs no program.
fn add_together<'e>(exprs: impl IntoIterator<Item = &'e Expr>, input: &Node, lines: &mut Vec<String>) {
    let exprs: Vec<&Expr> = exprs.into_iter().filter(|expr| !matches!(expr, Expr::Column(_))).collect();
    let (names, are_compiled) = (names(input), exprs.iter().all(|expr| Program::of_value(expr).is_some()));
    for expr in exprs {
        add(&show(expr, &names), Program::of_value(expr).filter(|_| are_compiled), &names, lines);
    }
}

fn add(title: &str, program: Option<Program<'_>>, names: &[String], lines: &mut Vec<String>) {
    let Some(program) = program else { return lines.push(format!("   {title}: interpreted")) };
    lines.push(format!("   {title}:"));
    let listing = program.listing(&|expr| show(expr, names));
    lines.extend(listing.iter().enumerate().map(|(number, instruction)| format!("   {number:4}  {instruction}")));
}
