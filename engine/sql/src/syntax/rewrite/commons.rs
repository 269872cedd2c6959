//! Sorts the common tables of WITH RECURSIVE. SQL lets each read later ones, but the binder needs a table before its
//! readers.

use std::collections::BTreeSet;

use crate::error::Error;
use crate::syntax::Result;
use crate::syntax::ast::{Body, Common, Expr, From, Item, JoinCondition, Name, Node, Order, Query, Select};

/// Sorts common tables so that each reads only itself and earlier ones. Mutual recursion is an error.
pub(in crate::syntax) fn ordered(tables: Vec<Common>) -> Result<Vec<Common>> {
    let mut reads = Vec::with_capacity(tables.len());
    for table in &tables {
        let mut names = Names::default();
        names.of_query(&table.query);
        let others = tables.iter().enumerate().filter(|(_, other)| other.name != table.name);
        let others = others.filter(|(_, other)| names.found.contains(other.name.as_str()));
        reads.push(others.map(|(position, _)| position).collect::<Vec<_>>());
    }
    let mut order = Vec::with_capacity(tables.len());
    let mut waiting: Vec<usize> = (0..tables.len()).collect();
    while !waiting.is_empty() {
        let ready = |position: &usize| reads[*position].iter().all(|other| order.contains(other));
        // Taking the first table that is ready keeps the given order where possible.
        let Some(next) = waiting.iter().position(ready) else {
            let names: Vec<&str> = waiting.iter().map(|&position| tables[position].name.as_str()).collect();
            let names = names.join(", ");
            return Err(Error::unsupported(format!("mutual recursion between common table expressions ({names})")));
        };
        order.push(waiting.remove(next));
    }
    let mut tables: Vec<Option<Common>> = tables.into_iter().map(Some).collect();
    Ok(order.into_iter().filter_map(|position| tables[position].take()).collect())
}

/// The functions that a query calls.
pub(in crate::syntax) fn calls(node: &Node) -> Vec<Name> {
    let mut names = Names::default();
    match node {
        Node::Query(query) => names.of_query(query),
        Node::Explain { analyze: true, statement, .. } => return calls(statement),
        _ => {}
    }
    names.calls
}

/// The names that stand alone or before `.*` in the expressions of a SELECT, also in its subqueries.
pub(crate) fn bare_names<'q>(select: &'q Select, order_by: &'q [Order]) -> BTreeSet<&'q str> {
    let mut names = Names { bare: Some(BTreeSet::new()), ..Names::default() };
    names.of_select(select);
    keys(order_by).for_each(|expr| names.of_expr(expr));
    names.bare.unwrap_or_default()
}

fn keys(order_by: &[Order]) -> impl Iterator<Item = &Expr> {
    order_by.iter().map(|order| &order.expr)
}

/// Collects the names of the tables that a query reads, except for its own common tables.
#[derive(Default)]
struct Names<'q> {
    found: BTreeSet<&'q str>,
    /// The query's own common tables that are visible at this point. They hide tables of the same name.
    own: Vec<&'q str>,
    calls: Vec<Name>,
    /// For [`bare_names`].
    bare: Option<BTreeSet<&'q str>>,
}

impl<'q> Names<'q> {
    fn of_query(&mut self, query: &'q Query) {
        let outside = self.own.len();
        // With RECURSIVE, all common tables are visible in each other; otherwise only in later ones.
        if query.recursive {
            self.own.extend(query.with.iter().map(|common| common.name.as_str()));
        }
        for common in &query.with {
            self.of_query(&common.query);
            if !query.recursive {
                self.own.push(&common.name);
            }
        }
        self.of_body(&query.body);
        let ends = query.limit.iter().chain(&query.offset);
        keys(&query.order_by).chain(ends).for_each(|expr| self.of_expr(expr));
        self.own.truncate(outside);
    }

    fn of_body(&mut self, body: &'q Body) {
        match body {
            Body::Select(select) => self.of_select(select),
            Body::Values(rows) => rows.iter().flatten().for_each(|expr| self.of_expr(expr)),
            Body::Query(query) => self.of_query(query),
            Body::Set { left, right, .. } => {
                self.of_body(left);
                self.of_body(right);
            }
        }
    }

    fn of_select(&mut self, select: &'q Select) {
        select.from.iter().for_each(|from| self.of_from(from));
        let items = select.items.iter().filter_map(|item| match item {
            Item::All { .. } => None,
            Item::Expr { expr, .. } => Some(expr),
        });
        let rest = select.filter.iter().chain(&select.group_by).chain(&select.having).chain(&select.distinct_on);
        let rest = rest
            .chain(select.windows.iter().flat_map(|(_, window)| window.partition.iter().chain(keys(&window.order_by))));
        items.chain(rest).for_each(|expr| self.of_expr(expr));
    }

    fn of_from(&mut self, from: &'q From) {
        match from {
            From::Table { name, .. } => {
                // A name with a schema is never a common table.
                if name.schema.is_none() && !self.own.contains(&name.name.as_str()) {
                    self.found.insert(&name.name);
                }
            }
            From::Query { query, .. } => self.of_query(query),
            From::Join { left, right, condition, .. } => {
                self.of_from(left);
                self.of_from(right);
                if let JoinCondition::On(condition) = condition {
                    self.of_expr(condition);
                }
            }
        }
    }

    fn note_bare(&mut self, name: &'q str) {
        if let Some(bare) = &mut self.bare {
            bare.insert(name);
        }
    }

    fn of_expr(&mut self, expr: &'q Expr) {
        match expr {
            Expr::Column { table: None, name, .. } | Expr::NumberWord { name, .. } => self.note_bare(name),
            Expr::Column { table: Some(table), name, .. } if name == "*" => self.note_bare(table),
            Expr::Literal(_) | Expr::Column { .. } | Expr::Parameter(_) => {}
            Expr::Unary(_, expr) | Expr::Is { expr, .. } | Expr::Cast(expr, _) | Expr::OfFirstEdition(expr) => {
                self.of_expr(expr);
            }
            Expr::Powers(operands) => operands.iter().for_each(|expr| self.of_expr(expr)),
            Expr::Binary(_, left, right) => {
                self.of_expr(left);
                self.of_expr(right);
            }
            Expr::In { expr, list, .. } => {
                self.of_expr(expr);
                for expr in list {
                    self.of_expr(expr);
                }
            }
            Expr::Between { expr, low, high, .. } => [expr, low, high].into_iter().for_each(|expr| self.of_expr(expr)),
            Expr::Like { expr, pattern, .. } => [expr, pattern].into_iter().for_each(|expr| self.of_expr(expr)),
            Expr::Case { operand, branches, otherwise } => {
                let branches = branches.iter().flat_map(|(condition, result)| [condition, result]);
                let ends = [operand, otherwise].into_iter().flatten().map(|expr| &**expr);
                branches.chain(ends).for_each(|expr| self.of_expr(expr));
            }
            Expr::Call(call) => {
                self.calls.push(Name { schema: call.schema.clone(), name: call.name.clone(), position: call.position });
                let window = call.over.iter().flat_map(|over| over.partition.iter().chain(keys(&over.order_by)));
                let rest = keys(&call.order_by).chain(&call.filter).chain(window);
                call.args.iter().chain(rest).for_each(|expr| self.of_expr(expr));
            }
            Expr::Scalar(query) | Expr::Exists(query) => self.of_query(query),
            Expr::RowOrder(_, left, right) => left.iter().chain(right).for_each(|expr| self.of_expr(expr)),
            Expr::RowIn { row, query } | Expr::RowQuery { row, query, .. } => {
                for expr in row {
                    self.of_expr(expr);
                }
                self.of_query(query);
            }
            Expr::Quantified { expr, query, .. } => {
                self.of_expr(expr);
                self.of_query(query);
            }
        }
    }
}
