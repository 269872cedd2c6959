//! EXPLAIN (BYTECODE): the programs that the operators of a plan run once they have enough rows.

use super::explain::{describe, names, show};
use crate::algebra::{AggregateMethod, Expr, JoinMethod, Node};
use crate::executor::{Program, has_screen_only};

/// Appends the programs of an operator, of its inputs, and of its subqueries.
pub(super) fn list(node: &Node, lines: &mut Vec<String>) {
    let start = lines.len();
    match node {
        Node::Scan(scan) if let Some(filter) = &scan.filter => {
            if has_screen_only(scan) {
                lines.push("   filter: a range of integers, tested on the stored row".into());
            } else {
                let program = Program::of_filter(filter).filter(|_| scan.access.index.is_none());
                add("filter", program, &names(node), lines);
            }
        }
        Node::Filter { input, predicate } => add("filter", Program::of_filter(predicate), &names(input), lines),
        Node::Project { input, exprs } => add_together(exprs, input, lines),
        Node::Aggregate(aggregate) if aggregate.method == AggregateMethod::Hash => {
            add_together(&aggregate.groups, &aggregate.input, lines);
            for call in
                aggregate.calls.iter().filter(|call| call.filter.is_none() && !call.distinct && call.args.len() == 1)
            {
                add_together(&call.args, &aggregate.input, lines);
            }
        }
        Node::Join(join) if let JoinMethod::Hash { keys, .. } = &join.method => {
            add_together(keys.iter().map(|(left, _)| left), &join.left, lines);
            add_together(keys.iter().map(|(_, right)| right), &join.right, lines);
        }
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
