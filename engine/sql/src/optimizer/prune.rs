//! Projection pushdown: removes columns that nobody reads, down to the scans. Also drops projections that only
//! rearrange columns, because the operators above can read these where they are.

use crate::algebra::{Expr, JoinMethod, Node, SetOperator};

/// For each old column its new position; `None` if it is gone.
type Places = Vec<Option<usize>>;

/// Removes unused columns inside the plan. The result has the same columns as before.
pub(super) fn prune(node: Node) -> Node {
    let width = node.width();
    let wanted: Vec<usize> = (0..width).collect();
    let (node, places) = keep(node, &vec![true; width]);
    arranged(node, &places, &wanted)
}

/// Removes unused columns from a plan of which only the number of rows matters.
pub(super) fn prune_all(node: Node) -> Node {
    let width = node.width();
    keep(node, &vec![false; width]).0
}

/// Adds a projection to the wanted columns, unless the plan has exactly these.
fn arranged(node: Node, places: &Places, wanted: &[usize]) -> Node {
    let columns: Vec<usize> = wanted.iter().map(|&column| place(places, column)).collect();
    if columns.len() == node.width() && columns.iter().enumerate().all(|(nth, &column)| nth == column) {
        return node;
    }
    Node::Project { input: Box::new(node), exprs: columns.into_iter().map(Expr::Column).collect() }
}

fn place(places: &Places, column: usize) -> usize {
    places[column].expect("a column that is read has been kept")
}

/// Marks the columns that an expression reads.
fn mark(expr: &Expr, needed: &mut [bool]) {
    expr.for_each_column(&mut |column| needed[column] = true);
}

fn moved(expr: &mut Expr, places: &Places) {
    expr.map_columns(&mut |column| place(places, column));
}

fn identity(width: usize) -> Places {
    (0..width).map(Some).collect()
}

/// The new positions if all columns except `kept` are removed.
fn without_gaps(kept: &[bool]) -> Places {
    let mut next = 0..;
    kept.iter().map(|&kept| if kept { next.next() } else { None }).collect()
}

/// Prunes a plan. It keeps the needed columns and possibly others, and returns where they are now.
fn keep(node: Node, needed: &[bool]) -> (Node, Places) {
    let width = node.width();
    match node {
        Node::Scan(mut scan) => {
            // The filter runs on the scan's rows, so its columns stay too.
            let mut needed = needed.to_vec();
            if let Some(filter) = &scan.filter {
                mark(filter, &mut needed);
            }
            let places = without_gaps(&needed);
            let mut column = 0..;
            scan.columns.retain(|_| column.next().is_some_and(|column| needed[column]));
            if let Some(filter) = &mut scan.filter {
                moved(filter, &places);
            }
            (Node::Scan(scan), places)
        }
        Node::Filter { input, mut predicate } => {
            let mut needed = needed.to_vec();
            mark(&predicate, &mut needed);
            let (input, places) = keep(*input, &needed);
            moved(&mut predicate, &places);
            (Node::Filter { input: Box::new(input), predicate }, places)
        }
        Node::Project { input, exprs } => {
            let needed: &Vec<bool> =
                &exprs.iter().zip(needed).map(|(expr, needed)| *needed || expr.has_effects()).collect();
            let mut below = vec![false; input.width()];
            for (expr, _) in exprs.iter().zip(needed).filter(|(_, needed)| **needed) {
                mark(expr, &mut below);
            }
            // A projection of bare columns is dropped; the caller reads the input's columns directly.
            let (input, places) = keep(*input, &below);
            let plain = exprs.iter().zip(needed).all(|(expr, needed)| !needed || matches!(expr, Expr::Column(_)));
            if plain {
                let found = exprs.iter().zip(needed).map(|(expr, needed)| match expr {
                    Expr::Column(column) if *needed => places[*column],
                    _ => None,
                });
                return (input, found.collect());
            }
            let mut exprs: Vec<(Expr, bool)> = exprs.into_iter().zip(needed.iter().copied()).collect();
            exprs.retain(|(_, needed)| *needed);
            for (expr, _) in &mut exprs {
                moved(expr, &places);
            }
            let exprs = exprs.into_iter().map(|(expr, _)| expr).collect();
            (Node::Project { input: Box::new(input), exprs }, without_gaps(needed))
        }
        Node::Join(mut join) => {
            let left_width = join.left.width();
            let mut both = vec![false; left_width + join.right.width()];
            both[..width].copy_from_slice(needed);
            if let Some(on) = &join.on {
                mark(on, &mut both);
            }
            let (left, right) = both.split_at_mut(left_width);
            if let JoinMethod::Hash { keys, .. } | JoinMethod::Merge { keys, .. } = &join.method {
                for (a, b) in keys {
                    mark(a, left);
                    mark(b, right);
                }
            }
            let lateral = join.method == JoinMethod::Lateral;
            if lateral {
                join.right.for_each_outer_column(&mut |column| left[column] = true);
            }
            if let JoinMethod::Hash { residual: Some(residual), .. }
            | JoinMethod::Merge { residual: Some(residual), .. } = &join.method
            {
                mark(residual, &mut both);
            }
            let (left, right) = both.split_at(left_width);
            // The left side goes first: the right side of a lateral join refers to its new positions.
            let (inner, left_places) = keep(join.left, left);
            join.left = inner;
            if lateral {
                join.right.map_outer_columns(&mut |column| place(&left_places, column));
            }
            let (inner, right_places) = keep(join.right, right);
            join.right = inner;
            let offset = join.left.width();
            let right_moved = right_places.iter().map(|place| place.map(|place| place + offset));
            let places: Places = left_places.iter().copied().chain(right_moved).collect();
            if let Some(on) = &mut join.on {
                moved(on, &places);
            }
            if let JoinMethod::Hash { keys, residual } | JoinMethod::Merge { keys, residual } = &mut join.method {
                for (a, b) in keys {
                    moved(a, &left_places);
                    moved(b, &right_places);
                }
                if let Some(residual) = residual {
                    moved(residual, &places);
                }
            }
            (Node::Join(join), places[..width].to_vec())
        }
        Node::Aggregate(mut aggregate) => {
            let groups = aggregate.groups.len();
            // The groups determine which rows there are, so they stay even if nobody reads them.
            let mut kept = needed.to_vec();
            kept[..groups].fill(true);
            let mut call = groups..;
            aggregate.calls.retain(|_| call.next().is_some_and(|call| kept[call]));
            let mut below = vec![false; aggregate.input.width()];
            for expr in &aggregate.groups {
                mark(expr, &mut below);
            }
            for call in &aggregate.calls {
                call.args.iter().chain(&call.filter).for_each(|expr| mark(expr, &mut below));
            }
            let (input, places) = keep(aggregate.input, &below);
            aggregate.input = input;
            aggregate.groups.iter_mut().for_each(|expr| moved(expr, &places));
            for call in &mut aggregate.calls {
                call.args.iter_mut().chain(&mut call.filter).for_each(|expr| moved(expr, &places));
            }
            (Node::Aggregate(aggregate), without_gaps(&kept))
        }
        Node::Sort { input, mut keys, first } => {
            let mut needed = needed.to_vec();
            for key in &keys {
                mark(&key.expr, &mut needed);
            }
            let (input, places) = keep(*input, &needed);
            for key in &mut keys {
                moved(&mut key.expr, &places);
            }
            (Node::Sort { input: Box::new(input), keys, first }, places)
        }
        Node::Number { input, mut partition } => {
            let mut below = needed[..width - 1].to_vec();
            if !needed[width - 1] {
                let (input, mut places) = keep(*input, &below);
                places.push(None);
                return (input, places);
            }
            for expr in &partition {
                mark(expr, &mut below);
            }
            let (input, mut places) = keep(*input, &below);
            for expr in &mut partition {
                moved(expr, &places);
            }
            places.push(Some(input.width()));
            (Node::Number { input: Box::new(input), partition }, places)
        }
        Node::Window { input, calls } => {
            keep_with_calls(*input, calls, needed, |input, calls| Node::Window { input, calls })
        }
        Node::Expand { input, calls } => {
            keep_with_calls(*input, calls, needed, |input, calls| Node::Expand { input, calls })
        }
        Node::Lock { input, mut keys, locks } => {
            let mut needed = needed.to_vec();
            for key in &keys {
                mark(key, &mut needed);
            }
            let (input, places) = keep(*input, &needed);
            for key in &mut keys {
                moved(key, &places);
            }
            (Node::Lock { input: Box::new(input), keys, locks }, places)
        }
        Node::Limit { input, offset, limit } => {
            let (input, places) = keep(*input, needed);
            (Node::Limit { input: Box::new(input), offset, limit }, places)
        }
        Node::Values { rows, .. } => {
            let is_needed = |column: usize| needed[column] || rows.iter().any(|row| row[column].has_effects());
            let needed: &Vec<bool> = &(0..width).map(is_needed).collect();
            let kept =
                |row: Vec<Expr>| row.into_iter().zip(needed).filter(|(_, needed)| **needed).map(|(expr, _)| expr);
            let rows = rows.into_iter().map(|row| kept(row).collect()).collect();
            let places = without_gaps(needed);
            (Node::Values { rows, width: places.iter().flatten().count() }, places)
        }
        Node::Set { operator: SetOperator::Union, all: true, left, right } => {
            // Each side may move its columns differently, but both need the same layout.
            let wanted: Vec<usize> = (0..width).filter(|&column| needed[column]).collect();
            let side = |side: Node| {
                let (side, places) = keep(side, needed);
                Box::new(arranged(side, &places, &wanted))
            };
            let (left, right) = (side(*left), side(*right));
            (Node::Set { operator: SetOperator::Union, all: true, left, right }, without_gaps(needed))
        }
        // These compare whole rows, so every column counts.
        Node::Distinct { input } => (Node::Distinct { input: Box::new(prune(*input)) }, identity(width)),
        Node::Set { operator, all, left, right } => {
            let (left, right) = (Box::new(prune(*left)), Box::new(prune(*right)));
            (Node::Set { operator, all, left, right }, identity(width))
        }
        Node::With { id, common, recursive, body } => {
            let common = Box::new(prune(*common));
            let recursive = recursive.map(|mut recursive| {
                recursive.step = prune(recursive.step);
                recursive
            });
            let (body, places) = keep(*body, needed);
            (Node::With { id, common, recursive, body: Box::new(body) }, places)
        }
        node @ (Node::Nothing { .. } | Node::Rows { .. } | Node::Common { .. }) => (node, identity(width)),
    }
}

/// Prunes the input of an operator that adds a column for each call.
fn keep_with_calls(
    input: Node,
    mut calls: Vec<Expr>,
    needed: &[bool],
    node: fn(Box<Node>, Vec<Expr>) -> Node,
) -> (Node, Places) {
    let mut needed = needed[..input.width()].to_vec();
    for call in &calls {
        mark(call, &mut needed);
    }
    let (input, mut places) = keep(input, &needed);
    for call in &mut calls {
        moved(call, &places);
    }
    places.extend((input.width()..).take(calls.len()).map(Some));
    (node(Box::new(input), calls), places)
}
