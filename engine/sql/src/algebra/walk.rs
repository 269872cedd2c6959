//! Traversals of plans and expressions.
//!
//! Walks pass a `depth`: how many queries (and lateral joins) enclose the expression, counted from where the walk
//! began. An [`Expr::Outer`] with `level == depth` reads the row at depth 0; one with a greater level reads a row
//! further out.

use std::ops::Bound;

use super::{Expr, JoinMethod, KeyRange, Node, SortKey, Subquery, SubqueryKind, count_visits};
use crate::functions::Function;

impl Expr {
    /// Whether it matters how often the expression is evaluated.
    pub fn has_effects(&self) -> bool {
        let mut found = false;
        self.walk(0, &mut |_, expr| found |= matches!(expr, Self::Call(function, _) if function.has_effects()));
        found
    }

    /// The number of expressions in this one, itself and those of subqueries included.
    pub(crate) fn size(&self) -> usize {
        let mut size = 0;
        self.walk(0, &mut |_, _| size += 1);
        size
    }

    pub(crate) fn calls_routine(&self) -> bool {
        let mut calls = false;
        self.walk(0, &mut |_, expr| calls |= matches!(expr, Self::Call(Function::Routine(_), _)));
        calls
    }

    /// Calls `f` with each direct operand. The plan of a subquery is not an operand, but the left side of its `IN` is.
    pub fn for_each_operand(&self, f: &mut dyn FnMut(&Self)) {
        count_visits(1);
        match self {
            Self::Constant(_) | Self::Parameter(_) | Self::Column(_) | Self::Outer { .. } => {}
            Self::Unary(_, expr) | Self::Is { expr, .. } | Self::Cast(expr, _) => f(expr),
            Self::Binary(_, left, right) => {
                f(left);
                f(right);
            }
            Self::In { expr, list, .. } => {
                f(expr);
                list.iter().for_each(f);
            }
            Self::Between { expr, low, high, .. } => {
                for expr in [expr, low, high] {
                    f(expr);
                }
            }
            Self::Like { expr, pattern, .. } => {
                for expr in [expr, pattern] {
                    f(expr);
                }
            }
            Self::Case { operand, branches, otherwise } => {
                if let Some(expr) = operand {
                    f(expr);
                }
                for (condition, result) in branches {
                    f(condition);
                    f(result);
                }
                if let Some(expr) = otherwise {
                    f(expr);
                }
            }
            Self::Call(_, args) => args.iter().for_each(f),
            Self::Subquery(subquery) => match &subquery.kind {
                SubqueryKind::Scalar | SubqueryKind::Exists => {}
                SubqueryKind::In { row } => row.iter().for_each(f),
                SubqueryKind::Quantified { expr, .. } => f(expr),
            },
        }
    }

    pub fn for_each_operand_mut(&mut self, f: &mut dyn FnMut(&mut Self)) {
        count_visits(1);
        match self {
            Self::Constant(_) | Self::Parameter(_) | Self::Column(_) | Self::Outer { .. } => {}
            Self::Unary(_, expr) | Self::Is { expr, .. } | Self::Cast(expr, _) => f(expr),
            Self::Binary(_, left, right) => {
                f(left);
                f(right);
            }
            Self::In { expr, list, .. } => {
                f(expr);
                list.iter_mut().for_each(f);
            }
            Self::Between { expr, low, high, .. } => {
                for expr in [expr, low, high] {
                    f(expr);
                }
            }
            Self::Like { expr, pattern, .. } => {
                for expr in [expr, pattern] {
                    f(expr);
                }
            }
            Self::Case { operand, branches, otherwise } => {
                if let Some(expr) = operand {
                    f(expr);
                }
                for (condition, result) in branches {
                    f(condition);
                    f(result);
                }
                if let Some(expr) = otherwise {
                    f(expr);
                }
            }
            Self::Call(_, args) => args.iter_mut().for_each(f),
            Self::Subquery(subquery) => match &mut subquery.kind {
                SubqueryKind::Scalar | SubqueryKind::Exists => {}
                SubqueryKind::In { row } => row.iter_mut().for_each(f),
                SubqueryKind::Quantified { expr, .. } => f(expr),
            },
        }
    }

    /// Calls `f` with the expression's depth and the expression, then with everything inside it, subqueries included.
    pub fn walk(&self, depth: usize, f: &mut dyn FnMut(usize, &Self)) {
        f(depth, self);
        self.for_each_operand(&mut |operand| operand.walk(depth, f));
        if let Self::Subquery(subquery) = self {
            subquery.plan.walk(depth + 1, f);
        }
    }

    /// Like [`Expr::walk`]. `f` may replace an expression; the walk then continues into the replacement.
    pub fn walk_mut(&mut self, depth: usize, f: &mut dyn FnMut(usize, &mut Self)) {
        f(depth, self);
        self.for_each_operand_mut(&mut |operand| operand.walk_mut(depth, f));
        if let Self::Subquery(subquery) = self {
            subquery.plan.walk_mut(depth + 1, f);
            // `f` may have removed or renumbered outer columns that the subquery read.
            subquery.find_outer();
        }
    }
}

impl Expr {
    /// Calls `f` with each column of the expression's own row, including the reads from subqueries inside it.
    pub fn for_each_column(&self, f: &mut dyn FnMut(usize)) {
        self.walk(0, &mut |depth, expr| match expr {
            Self::Column(column) if depth == 0 => f(*column),
            Self::Outer { level, column } if depth > 0 && *level == depth => f(*column),
            _ => {}
        });
    }

    /// Renumbers the columns that [`Expr::for_each_column`] visits.
    pub fn map_columns(&mut self, f: &mut dyn FnMut(usize) -> usize) {
        self.walk_mut(0, &mut |depth, expr| match expr {
            Self::Column(column) if depth == 0 => *column = f(*column),
            Self::Outer { level, column } if depth > 0 && *level == depth => *column = f(*column),
            _ => {}
        });
    }

    /// Adjusts outer references after the expression has moved `by` queries inwards (negative: outwards). References
    /// that resolve within the expression itself stay.
    pub fn shift_outer(&mut self, by: isize) {
        self.walk_mut(0, &mut |depth, expr| shift(depth, expr, by));
    }
}

fn shift(depth: usize, expr: &mut Expr, by: isize) {
    if let Expr::Outer { level, .. } = expr
        && *level > depth
    {
        *level = level.checked_add_signed(by).expect("a level that is there");
    }
}

impl Node {
    /// Whether it matters how often, and for which rows, the plan runs.
    pub(crate) fn has_effects(&self) -> bool {
        let mut found = false;
        self.walk(0, &mut |_, expr| found |= matches!(expr, Expr::Call(function, _) if function.has_effects()));
        found
    }

    pub fn shift_outer(&mut self, by: isize) {
        self.walk_mut(0, &mut |depth, expr| shift(depth, expr, by));
    }

    /// Calls `f` with each column that the plan reads from the innermost enclosing row. For the right side of a lateral
    /// join that is the left row.
    pub fn for_each_outer_column(&self, f: &mut dyn FnMut(usize)) {
        self.walk(1, &mut |depth, expr| {
            if let Expr::Outer { level, column } = expr
                && *level == depth
            {
                f(*column);
            }
        });
    }

    /// Renumbers the columns that [`Node::for_each_outer_column`] visits.
    pub fn map_outer_columns(&mut self, f: &mut dyn FnMut(usize) -> usize) {
        self.walk_mut(1, &mut |depth, expr| {
            if let Expr::Outer { level, column } = expr
                && *level == depth
            {
                *column = f(*column);
            }
        });
    }
}

impl Subquery {
    /// Collects the outer columns that `plan` reads.
    pub fn new(kind: SubqueryKind, plan: Node) -> Self {
        let mut subquery = Self { kind, plan, outer: Vec::new() };
        subquery.find_outer();
        subquery
    }

    fn find_outer(&mut self) {
        let outer = &mut self.outer;
        outer.clear();
        self.plan.walk(0, &mut |depth, expr| {
            if let Expr::Outer { level, column } = expr
                && *level > depth
            {
                outer.push((level - depth, *column));
            }
        });
        outer.sort_unstable();
        outer.dedup();
    }
}

impl Node {
    /// Calls `f` with each expression of this operator, but not of its inputs.
    pub fn for_each_expr(&self, f: &mut dyn FnMut(&Expr)) {
        match self {
            Self::Nothing { .. }
            | Self::Rows { .. }
            | Self::Distinct { .. }
            | Self::Set { .. }
            | Self::With { .. }
            | Self::Common { .. } => {}
            Self::Values { rows, .. } => rows.iter().flatten().for_each(f),
            Self::Scan(scan) => {
                scan.filter.iter().for_each(&mut *f);
                for range in &scan.access.ranges {
                    range.prefix.iter().for_each(&mut *f);
                    for bound in [&range.low, &range.high] {
                        if let Bound::Included(expr) | Bound::Excluded(expr) = bound {
                            f(expr);
                        }
                    }
                }
            }
            Self::Filter { predicate, .. } => f(predicate),
            Self::Project { exprs, .. }
            | Self::Number { partition: exprs, .. }
            | Self::Lock { keys: exprs, .. }
            | Self::Window { calls: exprs, .. }
            | Self::Expand { calls: exprs, .. } => {
                exprs.iter().for_each(f);
            }
            Self::Join(join) => {
                join.on.iter().for_each(&mut *f);
                if let JoinMethod::Hash { keys, residual } | JoinMethod::Merge { keys, residual } = &join.method {
                    for (left, right) in keys {
                        f(left);
                        f(right);
                    }
                    residual.iter().for_each(f);
                }
            }
            Self::Aggregate(aggregate) => {
                aggregate.groups.iter().for_each(&mut *f);
                for call in &aggregate.calls {
                    call.args.iter().chain(&call.filter).for_each(&mut *f);
                }
            }
            Self::Sort { keys, first, .. } => keys.iter().map(|SortKey { expr, .. }| expr).chain(first).for_each(f),
            Self::Limit { offset, limit, .. } => offset.iter().chain(limit).for_each(f),
        }
    }

    pub fn for_each_expr_mut(&mut self, f: &mut dyn FnMut(&mut Expr)) {
        match self {
            Self::Nothing { .. }
            | Self::Rows { .. }
            | Self::Distinct { .. }
            | Self::Set { .. }
            | Self::With { .. }
            | Self::Common { .. } => {}
            Self::Values { rows, .. } => rows.iter_mut().flatten().for_each(f),
            Self::Scan(scan) => {
                scan.filter.iter_mut().for_each(&mut *f);
                for KeyRange { prefix, low, high } in &mut scan.access.ranges {
                    prefix.iter_mut().for_each(&mut *f);
                    for bound in [low, high] {
                        if let Bound::Included(expr) | Bound::Excluded(expr) = bound {
                            f(expr);
                        }
                    }
                }
            }
            Self::Filter { predicate, .. } => f(predicate),
            Self::Project { exprs, .. }
            | Self::Number { partition: exprs, .. }
            | Self::Lock { keys: exprs, .. }
            | Self::Window { calls: exprs, .. }
            | Self::Expand { calls: exprs, .. } => {
                exprs.iter_mut().for_each(f);
            }
            Self::Join(join) => {
                join.on.iter_mut().for_each(&mut *f);
                if let JoinMethod::Hash { keys, residual } | JoinMethod::Merge { keys, residual } = &mut join.method {
                    for (left, right) in keys {
                        f(left);
                        f(right);
                    }
                    residual.iter_mut().for_each(f);
                }
            }
            Self::Aggregate(aggregate) => {
                aggregate.groups.iter_mut().for_each(&mut *f);
                for call in &mut aggregate.calls {
                    call.args.iter_mut().chain(&mut call.filter).for_each(&mut *f);
                }
            }
            Self::Sort { keys, first, .. } => {
                keys.iter_mut().map(|SortKey { expr, .. }| expr).chain(first).for_each(f);
            }
            Self::Limit { offset, limit, .. } => offset.iter_mut().chain(limit).for_each(f),
        }
    }

    /// Calls `f` with each input and its depth relative to this operator: 1 for the right side of a lateral join, whose
    /// outer row is the left row, else 0.
    pub fn for_each_input(&self, f: &mut dyn FnMut(&Self, usize)) {
        count_visits(1);
        match self {
            Self::Nothing { .. } | Self::Values { .. } | Self::Rows { .. } | Self::Scan(_) | Self::Common { .. } => {}
            Self::Filter { input, .. }
            | Self::Project { input, .. }
            | Self::Number { input, .. }
            | Self::Window { input, .. }
            | Self::Expand { input, .. }
            | Self::Lock { input, .. }
            | Self::Sort { input, .. }
            | Self::Limit { input, .. }
            | Self::Distinct { input } => f(input, 0),
            Self::Join(join) => {
                f(&join.left, 0);
                f(&join.right, usize::from(join.method == JoinMethod::Lateral));
            }
            Self::Aggregate(aggregate) => f(&aggregate.input, 0),
            Self::Set { left, right, .. } => {
                f(left, 0);
                f(right, 0);
            }
            Self::With { common, recursive, body, .. } => {
                f(common, 0);
                if let Some(recursive) = recursive {
                    f(&recursive.step, 0);
                }
                f(body, 0);
            }
        }
    }

    pub fn for_each_input_mut(&mut self, f: &mut dyn FnMut(&mut Self, usize)) {
        count_visits(1);
        match self {
            Self::Nothing { .. } | Self::Values { .. } | Self::Rows { .. } | Self::Scan(_) | Self::Common { .. } => {}
            Self::Filter { input, .. }
            | Self::Project { input, .. }
            | Self::Number { input, .. }
            | Self::Window { input, .. }
            | Self::Expand { input, .. }
            | Self::Lock { input, .. }
            | Self::Sort { input, .. }
            | Self::Limit { input, .. }
            | Self::Distinct { input } => f(input, 0),
            Self::Join(join) => {
                f(&mut join.left, 0);
                let lateral = usize::from(join.method == JoinMethod::Lateral);
                f(&mut join.right, lateral);
            }
            Self::Aggregate(aggregate) => f(&mut aggregate.input, 0),
            Self::Set { left, right, .. } => {
                f(left, 0);
                f(right, 0);
            }
            Self::With { common, recursive, body, .. } => {
                f(common, 0);
                if let Some(recursive) = recursive {
                    f(&mut recursive.step, 0);
                }
                f(body, 0);
            }
        }
    }

    /// Walks every expression of the plan.
    pub fn walk(&self, depth: usize, f: &mut dyn FnMut(usize, &Expr)) {
        self.for_each_expr(&mut |expr| expr.walk(depth, f));
        self.for_each_input(&mut |input, inwards| input.walk(depth + inwards, f));
    }

    pub fn walk_mut(&mut self, depth: usize, f: &mut dyn FnMut(usize, &mut Expr)) {
        self.for_each_expr_mut(&mut |expr| expr.walk_mut(depth, f));
        self.for_each_input_mut(&mut |input, inwards| input.walk_mut(depth + inwards, f));
    }
}

impl Node {
    /// Calls `f` with each operator, subqueries included.
    pub(crate) fn for_each_node(&self, f: &mut dyn FnMut(&Self)) {
        f(self);
        self.for_each_expr(&mut |expr| {
            expr.walk(0, &mut |depth, expr| {
                // `for_each_node` finds deeper subqueries itself, from the operators that hold them.
                if let (0, Expr::Subquery(subquery)) = (depth, expr) {
                    subquery.plan.for_each_node(f);
                }
            });
        });
        self.for_each_input(&mut |input, _| input.for_each_node(f));
    }

    /// Calls `f` with the id of each common table expression that the plan reads, subqueries included.
    pub fn for_each_common(&self, f: &mut dyn FnMut(usize)) {
        self.for_each_node(&mut |node| {
            if let Self::Common { id, .. } = node {
                f(*id);
            }
        });
    }

    /// The ids of the common table expressions that the plan reads but does not define.
    pub fn outer_commons(&self) -> Vec<usize> {
        let (mut read, mut made) = (Vec::new(), Vec::new());
        self.for_each_node(&mut |node| match node {
            Self::Common { id, .. } => read.push(*id),
            Self::With { id, .. } => made.push(*id),
            _ => {}
        });
        read.retain(|id| !made.contains(id));
        read
    }
}
