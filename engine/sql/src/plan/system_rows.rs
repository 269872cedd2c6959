//! Gives the system tables of a query their rows, and leaves out those that its conditions rule out.
//!
//! Say that a query has `c.oid = 32768 AND c.oid = i.indrelid AND i.indexrelid = c2.oid`. The constant gives `c` one row. That row has
//! the only value that `i.indrelid` can have, and the rows of `i` then have those for `c2.oid`. So no other table of the database is
//! read. A system table without such a condition gets all its rows. The conditions stay in the plan.

use std::ops::Range;
use std::sync::Arc;

use super::{Environment, Result};
use crate::algebra::{Binary, Expr, JoinKind, JoinMethod, Node, PlanBudget, SubqueryKind};
use crate::catalog::{Caller, Catalog};
use crate::error::Failure;
use crate::executor::{self, Context};
use crate::functions::Function;
use crate::schema::Row;
use crate::syntax::ast::Quantifier;
use crate::system::{Listing, Lookup, SystemTable};
use crate::types::{DataType, Value, Volatility};

/// A column of rows that has each value of another column, except for NULL. `None` if no such column is known.
type Source = Option<(Arc<Vec<Row>>, usize)>;

/// Replaces all placeholders in a query.
pub(super) fn fill(
    node: &mut Node,
    listing: &Listing,
    catalog: &Catalog<'_>,
    budget: &PlanBudget<'_>,
    environment: Environment<'_>,
) -> Result<()> {
    let context = environment.context(catalog.txn(), &[]);
    Filler { listing, catalog, budget, context: &context }.node(node, &[]).map(drop)
}

struct Filler<'a> {
    listing: &'a Listing,
    catalog: &'a Catalog<'a>,
    budget: &'a PlanBudget<'a>,
    context: &'a Context<'a>,
}

/// Inputs that only filters, inner joins and left joins combine.
#[derive(Default)]
struct Block<'n> {
    inputs: Vec<Input<'n>>,
    conditions: Vec<Condition<'n>>,
}

struct Input<'n> {
    node: &'n mut Node,
    /// The position of its first column in the block.
    offset: usize,
    /// Whether its outer row is that of a lateral join, and not that of the block.
    is_lateral: bool,
}

struct Condition<'n> {
    expr: &'n mut Expr,
    /// The position in the block of the first column that it can read.
    offset: usize,
    /// The columns of the inputs whose rows have no effect unless it holds.
    restricts: Range<usize>,
}

impl<'n> Block<'n> {
    fn is_root(node: &Node) -> bool {
        match node {
            Node::Filter { .. } => true,
            Node::Join(join) => matches!(join.kind, JoinKind::Inner | JoinKind::Left),
            _ => false,
        }
    }

    fn add(&mut self, node: &'n mut Node, offset: usize) {
        if !Self::is_root(node) {
            return self.inputs.push(Input { node, offset, is_lateral: false });
        }
        let end = offset + node.width();
        match node {
            Node::Filter { input, predicate } => {
                self.conditions.push(Condition { expr: predicate, offset, restricts: offset..end });
                self.add(input, offset);
            }
            Node::Join(join) => {
                let join = &mut **join;
                let middle = offset + join.left.width();
                let first = if join.kind == JoinKind::Inner { offset } else { middle };
                self.conditions.extend(join.on.as_mut().map(|expr| Condition { expr, offset, restricts: first..end }));
                self.add(&mut join.left, offset);
                if join.method == JoinMethod::Lateral {
                    self.inputs.push(Input { node: &mut join.right, offset: middle, is_lateral: true });
                } else {
                    self.add(&mut join.right, middle);
                }
            }
            _ => unreachable!("no other node is a root"),
        }
    }
}

fn placeholder(node: &Node) -> Option<&'static SystemTable> {
    if let Node::Rows { rows, width } = node { SystemTable::of_placeholder(rows, *width) } else { None }
}

impl Filler<'_> {
    /// Returns the sources of the first columns of a node, or of all. `outer` has those of the enclosing row.
    fn node(&self, node: &mut Node, outer: &[Source]) -> Result<Vec<Source>> {
        if Block::is_root(node) {
            return self.block(node, outer);
        }
        if let Some(table) = placeholder(node) {
            return self.give_rows(node, table, None);
        }
        let (mut input, mut result) = (Vec::new(), Ok(()));
        node.for_each_input_mut(&mut |node, depth| {
            if result.is_ok() {
                result = self.node(node, if depth == 0 { outer } else { &[] }).map(|sources| input = sources);
            }
        });
        // The expressions of these read the row of their only input.
        if !matches!(node, Node::Project { .. } | Node::Sort { .. } | Node::Number { .. } | Node::Window { .. }) {
            input.clear();
        }
        node.for_each_expr_mut(&mut |expr| self.subqueries(expr, &input, &mut result));
        result?;
        Ok(match node {
            Node::Rows { rows, width } => (0..*width).map(|column| Some((Arc::clone(rows), column))).collect(),
            Node::Project { exprs, .. } => exprs.iter().map(|expr| source(expr, &input, outer)).collect(),
            _ => input,
        })
    }

    /// Fills the subqueries of an expression over a row, unless `result` is an error already.
    fn subqueries(&self, expr: &mut Expr, row: &[Source], result: &mut Result<()>) {
        if let (Expr::Subquery(subquery), Ok(())) = (&mut *expr, &result) {
            *result = self.node(&mut subquery.plan, row).map(drop);
        }
        expr.for_each_operand_mut(&mut |operand| self.subqueries(operand, row, result));
    }

    fn give_rows(&self, node: &mut Node, table: &SystemTable, lookup: Option<&Lookup>) -> Result<Vec<Source>> {
        let rows = match lookup {
            Some(lookup) => {
                table.look_up(lookup, self.listing, Caller::new(self.catalog.txn(), self.catalog.variables()))
            }
            None => table.rows(self.listing, self.catalog),
        };
        let (rows, width) = (Arc::new(rows?), node.width());
        self.budget.grow_by_values(rows.len() * width)?;
        let sources = (0..width).map(|column| Some((Arc::clone(&rows), column))).collect();
        *node = Node::Rows { rows, width };
        Ok(sources)
    }

    fn block(&self, node: &mut Node, outer: &[Source]) -> Result<Vec<Source>> {
        let (mut row, mut block) = (vec![None; node.width()], Block::default());
        block.add(node, 0);
        let mut waiting = Vec::new();
        for input in block.inputs {
            if let Some(table) = placeholder(input.node) {
                waiting.push((input, table));
            } else {
                let sources = self.node(input.node, if input.is_lateral { &[] } else { outer })?;
                row[input.offset..][..sources.len()].clone_from_slice(&sources);
            }
        }
        while !waiting.is_empty() {
            let mut lookups = Vec::new();
            for (nth, (input, table)) in waiting.iter().enumerate() {
                let found = self.lookups(table, input.offset, &block.conditions, &row, outer)?;
                lookups.extend(found.into_iter().map(|lookup| (nth, lookup)));
            }
            let best = lookups.iter().min_by_key(|(_, lookup)| lookup.size());
            let (input, table) = waiting.remove(best.map_or(0, |(nth, _)| *nth));
            let sources = self.give_rows(input.node, table, best.map(|(_, lookup)| lookup))?;
            row[input.offset..][..sources.len()].clone_from_slice(&sources);
        }
        let mut result = Ok(());
        for Condition { expr, offset, .. } in block.conditions {
            self.subqueries(expr, &row[offset..], &mut result);
        }
        result.map(|()| row)
    }

    /// The lookups that conditions allow in a table whose columns begin at `start`.
    fn lookups(
        &self,
        table: &SystemTable,
        start: usize,
        conditions: &[Condition<'_>],
        row: &[Source],
        outer: &[Source],
    ) -> Result<Vec<Lookup>> {
        let (mut lookups, mut failure) = (Vec::new(), None);
        for Condition { expr, offset, .. } in conditions.iter().filter(|it| it.restricts.contains(&start)) {
            for_each_limit(expr, &mut |column, limit| {
                let Some(column) = (offset + column).checked_sub(start) else { return };
                lookups.extend(table.lookup(column, || match self.values(limit, &row[*offset..], outer) {
                    Ok(values) => values,
                    // The statement fails when it evaluates the same, if it ever does.
                    Err(Failure::Sql(_)) => None,
                    Err(other) => {
                        failure = Some(other);
                        None
                    }
                }));
            });
        }
        failure.map_or(Ok(lookups), Err)
    }

    /// The values that a limit allows, if they are known by now.
    fn values(&self, limit: Limit<'_>, row: &[Source], outer: &[Source]) -> Result<Option<Vec<Value>>> {
        Ok(Some(match limit {
            Limit::Name(name) => vec![name.into()],
            Limit::List([expr]) if let Some((rows, column)) = source(expr, row, outer) => {
                rows.iter().map(|row| row[column].clone()).collect()
            }
            Limit::List(list) if list.iter().all(is_constant) => {
                list.iter().map(|expr| executor::evaluate(expr, &[], self.context)).collect::<Result<_>>()?
            }
            Limit::Query(query) if is_constant_query(query) => executor::collect(query, self.context)?.concat(),
            Limit::List(_) | Limit::Query(_) => return Ok(None),
        }))
    }
}

/// What a column must equal.
#[derive(Clone, Copy)]
enum Limit<'e> {
    /// One of these.
    List(&'e [Expr]),
    Query(&'e Node),
    Name(&'e str),
}

/// Calls `f` with each column that a condition limits. None of these conditions holds for NULL.
fn for_each_limit<'e>(condition: &'e Expr, f: &mut dyn FnMut(usize, Limit<'e>)) {
    let mut limit = |column: &Expr, limit| {
        if let Expr::Column(column) = uncast(column) {
            f(*column, limit);
        }
    };
    match condition {
        Expr::Binary(Binary::And, a, b) => {
            for_each_limit(a, f);
            for_each_limit(b, f);
        }
        Expr::Binary(Binary::Equal, a, b) => {
            limit(a, Limit::List(std::slice::from_ref(b)));
            limit(b, Limit::List(std::slice::from_ref(a)));
        }
        Expr::In { expr, list, negated: false } => limit(expr, Limit::List(list)),
        Expr::Subquery(subquery) => {
            if let SubqueryKind::Quantified { expr, op: Binary::Equal, quantifier: Quantifier::Any } = &subquery.kind {
                limit(expr, Limit::Query(&subquery.plan));
            }
        }
        Expr::Call(function, args) if function.name() == "regexp_like" => {
            if let [column, Expr::Constant(Value::Text(pattern))] = &args[..]
                && let Some(name) = only_match(pattern)
            {
                limit(column, Limit::Name(name));
            }
        }
        _ => {}
    }
}

/// The text that a pattern such as psql's `^(name)$` matches.
fn only_match(pattern: &str) -> Option<&str> {
    let name = pattern.strip_prefix("^(")?.strip_suffix(")$")?;
    name.chars().all(|c| c.is_alphanumeric() || "_- ".contains(c)).then_some(name)
}

/// An expression without the casts that change no OID.
fn uncast(expr: &Expr) -> &Expr {
    match expr {
        Expr::Cast(inner, DataType::Integer) if matches!(**inner, Expr::Column(_) | Expr::Outer { .. }) => inner,
        _ => expr,
    }
}

fn source(expr: &Expr, row: &[Source], outer: &[Source]) -> Source {
    match uncast(expr) {
        Expr::Column(column) => row.get(*column)?.clone(),
        Expr::Outer { level: 1, column } => outer.get(*column)?.clone(),
        Expr::Constant(Value::Null) => Some((Arc::default(), 0)),
        Expr::Cast(inner, _) if **inner == Expr::Constant(Value::Null) => Some((Arc::default(), 0)),
        _ => None,
    }
}

/// Whether an expression has the same value now as when the query runs, for a row that it may read.
fn is_settled(expr: &Expr) -> bool {
    let mut is_settled = !expr.calls_routine();
    expr.walk(0, &mut |_, expr| {
        is_settled &= match expr {
            Expr::Parameter(_) | Expr::Outer { .. } | Expr::Subquery(_) => false,
            // Other stable functions can see what the query has done before, as `current_setting` does.
            Expr::Call(function, _) => {
                let is_of_catalog =
                    matches!(function, Function::Catalog(..)) || function.name() == "pg_partition_ancestors";
                is_of_catalog || function.volatility() == Volatility::Immutable
            }
            _ => true,
        };
    });
    is_settled
}

fn is_constant(expr: &Expr) -> bool {
    let mut reads_row = false;
    expr.for_each_column(&mut |_| reads_row = true);
    !reads_row && is_settled(expr)
}

fn is_constant_query(node: &Node) -> bool {
    let mut is_constant = matches!(node, Node::Values { .. } | Node::Project { .. } | Node::Set { .. });
    node.for_each_expr(&mut |expr| is_constant &= is_settled(expr));
    node.for_each_input(&mut |input, _| is_constant &= is_constant_query(input));
    is_constant
}
