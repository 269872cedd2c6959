//! Binds queries: common tables, VALUES, set operations, and LIMIT.

use super::expression::cast_all;
use super::once::for_all_rows;
use super::scope::Scope;
use super::select::project;
use super::typed::{Typed, common_of, common_type};
use super::{Binder, Context, Ctes, Locks, Output, Query, Result, check_columns};
use crate::algebra::{Binary, Expr, Node, Recursive, SetOperator, SortKey};
use crate::error::{Error, SqlState};
use crate::schema::Modifiers;
use crate::syntax::ast::{self, Body};
use crate::syntax::edition::Edition;
use crate::types::{DataType, Value};

impl Binder<'_> {
    pub(super) fn bind_query(&self, query: &ast::Query, context: Context<'_>) -> Result<Query> {
        if query.is_of_first_edition && self.edition.get() != Edition::First {
            return self.in_edition(Edition::First, || self.bind_query(query, context));
        }
        // The clauses behind a query in parentheses are its own, and none applies to common tables.
        let own = [context.locks.own, &query.locks].concat();
        let (locks, context) = (Locks { own: &own, ..context.locks }, Context { locks: Locks::default(), ..context });
        let body = &|context: Context<'_>| {
            let Query { node, columns } = self.ordered(query, Context { locks, ..context })?;
            Ok((node, columns))
        };
        let (node, columns) = self.with(&query.with, query.recursive, context, body)?;
        Ok(Query { node, columns })
    }

    /// Binds a query that another one reads: a subquery, or a common table.
    pub(super) fn inner_query(&self, query: &ast::Query, context: Context<'_>) -> Result<Query> {
        self.bind_query(query, context).map(|bound| self.settled(bound))
    }

    pub(super) fn stored_view(&self, query: &ast::Query, context: Context<'_>) -> Result<Query> {
        if query.is_of_first_edition { self.bind_query(query, context) } else { self.inner_query(query, context) }
    }

    fn settled(&self, mut query: Query) -> Query {
        if self.is_strict() {
            query.columns.iter_mut().for_each(Output::settle);
        }
        query
    }

    /// Binds common tables, and then `body`, which can name them. Returns the plan, and whatever else `body`
    /// returned.
    pub(super) fn with<T>(
        &self,
        with: &[ast::Common],
        recursive: bool,
        context: Context<'_>,
        body: &dyn Fn(Context<'_>) -> Result<(Node, T)>,
    ) -> Result<(Node, T)> {
        self.deeper(|| self.with_rest((with, 0), recursive, context, body))
    }

    /// Binds the common tables from the `nth` on, each in the scope of those before it, and then the body.
    fn with_rest<T>(
        &self,
        (with, nth): (&[ast::Common], usize),
        recursive: bool,
        context: Context<'_>,
        body: &dyn Fn(Context<'_>) -> Result<(Node, T)>,
    ) -> Result<(Node, T)> {
        let Some(common) = with.get(nth) else { return body(context) };
        let before = &with[..nth];
        if before.iter().any(|other| other.name == common.name) {
            let message = format!("the common table expression {:?} is defined twice", common.name);
            return Err(Error::new(SqlState::DUPLICATE_ALIAS, message).into());
        }
        let id = self.common_id();
        let (bound, step) = match recursive_parts(common) {
            Some((first, step, all)) if recursive => self.recursive(id, common, first, step, all, context)?,
            _ => {
                let mut bound = self.inner_query(&common.query, context)?;
                name_columns(&mut bound.columns, common)?;
                (bound, None)
            }
        };
        // The visible common tables form a linked list on the stack, so the rest is bound recursively.
        let ctes = Ctes { name: &common.name, id, columns: &bound.columns, parent: context.ctes };
        let context = Context { ctes: Some(&ctes), ..context };
        let (inner, besides) = self.deeper(|| self.with_rest((with, nth + 1), recursive, context, body))?;
        let node = Node::With { id, common: Box::new(bound.node), recursive: step, body: Box::new(inner) };
        Ok((node, besides))
    }

    fn recursive(
        &self,
        id: usize,
        common: &ast::Common,
        first: &Body,
        step: &Body,
        all: bool,
        context: Context<'_>,
    ) -> Result<(Query, Option<Box<Recursive>>)> {
        // The first part alone determines the names and types of the columns.
        let mut first = self.body(first, context)?;
        name_columns(&mut first.columns, common)?;
        // Later rows need not be literals, so a text literal in the first part fixes the type TEXT. Nor need they have its length.
        for column in &mut first.columns {
            (column.adapts, column.modifiers) = (false, Modifiers::default());
        }
        let ctes = Ctes { name: &common.name, id, columns: &first.columns, parent: context.ctes };
        let step = self.body(step, Context { ctes: Some(&ctes), ..context })?;
        if step.columns.len() != first.columns.len() {
            return Err(different_widths("UNION", first.columns.len(), step.columns.len()).into());
        }
        let mut exprs = Vec::with_capacity(step.columns.len());
        for (position, (column, wanted)) in step.columns.iter().zip(&mut first.columns).enumerate() {
            let typed = column.typed(Expr::Column(position));
            match (wanted.datatype, column.datatype) {
                // The first part has only NULLs here, so the recursive part determines the type.
                (None, datatype) => wanted.datatype = datatype,
                (Some(to), Some(from)) if from != to && !column.adapts && from.cost_to(to).is_none() => {
                    let position = position + 1;
                    let message = format!(
                        "column {position} is of type {to} in the non-recursive term, but {from} in the recursive term"
                    );
                    return Err(Error::new(SqlState::DATATYPE_MISMATCH, message).with_hint("use CAST").into());
                }
                _ => {}
            }
            exprs.push(match wanted.datatype {
                Some(to) => typed.cast(to)?.expr,
                None => typed.expr,
            });
        }
        let mut found = false;
        step.node.for_each_common(&mut |other| found |= other == id);
        // RECURSIVE only permits recursion. A query that does not read itself is a plain UNION.
        let step = Recursive { step: project(step.node, exprs), all };
        if !found {
            let (operator, left, right) = (SetOperator::Union, Box::new(first.node), Box::new(step.step));
            let node = Node::Set { operator, all, left, right };
            return Ok((Query { node, columns: first.columns }, None));
        }
        Ok((first, Some(Box::new(step))))
    }

    /// Binds a query without its common tables. A SELECT binds its own ORDER BY, since that can name input columns.
    fn ordered(&self, query: &ast::Query, context: Context<'_>) -> Result<Query> {
        let count = |expr: &Option<ast::Expr>, clause: &'static str| -> Result<Option<Expr>> {
            // An empty scope: LIMIT and OFFSET cannot name columns.
            let Some(expr) = expr else { return Ok(None) };
            let scope = Scope::default();
            let typed = self.scoped(&scope, context, clause).bind(expr)?;
            if let Some(datatype) = typed.datatype.filter(|datatype| !datatype.is_number())
                && !typed.adapts
            {
                let message = format!("the argument of {clause} is of type {datatype}, not INTEGER");
                return Err(Error::new(SqlState::DATATYPE_MISMATCH, message).into());
            }
            Ok(Some(typed.cast(DataType::Integer)?.expr))
        };
        let (mut limit, offset) = (count(&query.limit, "LIMIT")?, count(&query.offset, "OFFSET")?);
        if query.with_ties && offset.as_ref().is_some_and(Expr::has_effects) {
            return Err(Error::unsupported("WITH TIES after a volatile OFFSET").into());
        }
        let ties = limit.take_if(|_| query.with_ties).map(|limit| {
            Expr::Binary(
                Binary::Add,
                Box::new(for_all_rows(limit)),
                Box::new(offset.clone().unwrap_or(Expr::Constant(0.into()))),
            )
        });
        let bound = match &query.body {
            Body::Select(select) => self.select(select, &query.order_by, ties, context)?,
            _ if query.with_ties => return Err(Error::unsupported("WITH TIES after anything but SELECT").into()),
            body if query.order_by.is_empty() => self.body(body, context)?,
            body => {
                let bound = self.body(body, context)?;
                self.order_output(bound, &query.order_by, context)?
            }
        };
        if query.limit.is_none() && query.offset.is_none() {
            return Ok(bound);
        }
        Ok(Query { node: Node::Limit { input: Box::new(bound.node), offset, limit }, columns: bound.columns })
    }

    /// Sorts the result of a set operation or VALUES. The keys can name output columns only.
    fn order_output(&self, bound: Query, order_by: &[ast::Order], context: Context<'_>) -> Result<Query> {
        let scope = Scope::of_query(&bound.columns, "");
        let mut keys = Vec::with_capacity(order_by.len());
        for ast::Order { expr, descending, nulls_first } in order_by {
            self.budget.grow(1)?;
            let expr = match expr {
                ast::Expr::Literal(Value::Integer(n)) => {
                    let position = ordinal(*n, bound.columns.len(), "ORDER BY")?;
                    self.check_order(bound.columns[position].datatype).map(|()| Expr::Column(position))?
                }
                expr => self.scoped(&scope, Context { outer: None, ..context }, "ORDER BY").sort_key(expr)?.expr,
            };
            keys.push(SortKey { expr, descending: *descending, nulls_first: *nulls_first });
        }
        Ok(Query { node: Node::Sort { input: Box::new(bound.node), keys, first: None }, columns: bound.columns })
    }

    fn body(&self, body: &Body, context: Context<'_>) -> Result<Query> {
        match body {
            Body::Select(select) => self.select(select, &[], None, context),
            Body::Query(query) => self.bind_query(query, context),
            Body::Values(rows) => self.values(rows, context),
            Body::Set { operator, all, left, right } => {
                let name = match operator {
                    SetOperator::Union => "UNION",
                    SetOperator::Intersect => "INTERSECT",
                    SetOperator::Except => "EXCEPT",
                };
                context.locks.refuse(name)?;
                // Only the literals of a SELECT take the type of the other side.
                let side = |body: &Body| {
                    let bound = self.deeper(|| self.body(body, context))?;
                    Result::Ok(if matches!(body, Body::Values(_)) { self.settled(bound) } else { bound })
                };
                set(self, name, (*operator, *all), side(left)?, side(right)?).map(|bound| self.settled(bound))
            }
        }
    }

    fn values(&self, rows: &[Vec<ast::Expr>], context: Context<'_>) -> Result<Query> {
        let scope = Scope::default();
        let scoped = self.scoped(&scope, context, "VALUES");
        let rows: Vec<_> = rows.iter().map(|row| scoped.spread(row)).collect();
        let width = rows.first().map_or(0, |row| row.len());
        check_columns(width, "VALUES")?;
        // The values are collected by column, because each column needs a common type before any value can be cast.
        let mut columns: Vec<Vec<Typed>> = (0..width).map(|_| Vec::with_capacity(rows.len())).collect();
        for row in &rows {
            check_width(&rows, row)?;
            for (column, value) in columns.iter_mut().zip(row.iter()) {
                column.push(scoped.bind(value)?);
            }
        }
        let mut bound: Vec<Vec<Expr>> = rows.iter().map(|_| Vec::with_capacity(width)).collect();
        let mut outputs = Vec::with_capacity(width);
        for (position, mut values) in columns.into_iter().enumerate() {
            self.unify_strings(&mut values)?;
            let datatype = common_type("VALUES", values.iter())?;
            let adapts = values.iter().all(|value| value.adapts || value.datatype.is_none()) && datatype.is_some();
            let modifiers = Modifiers::common(values.iter().map(|value| &value.modifiers));
            for (row, value) in bound.iter_mut().zip(cast_all(values, datatype)?) {
                row.push(value);
            }
            outputs.push(Output { name: format!("column{}", position + 1), datatype, adapts, modifiers });
        }
        Ok(Query { node: Node::Values { rows: bound, width }, columns: outputs })
    }
}

/// Fails if a row of VALUES does not have as many values as the first one.
pub(super) fn check_width<T>(rows: &[impl AsRef<[T]>], row: &[T]) -> Result<()> {
    let width = rows.first().map_or(0, |first| first.as_ref().len());
    if row.len() == width {
        return Ok(());
    }
    let message = format!("all rows of VALUES must have the same number of columns, not {width} and {}", row.len());
    Err(Error::new(SqlState::SYNTAX_ERROR, message).into())
}

/// Converts an ordinal, which counts from 1, to a position, which counts from 0.
pub(super) fn ordinal(n: i64, width: usize, clause: &str) -> Result<usize> {
    match usize::try_from(n) {
        Ok(n) if (1..=width).contains(&n) => Ok(n - 1),
        _ => {
            let message = format!("{clause} position {n} is not in the result, which has {width} columns");
            Err(Error::new(SqlState::INVALID_COLUMN_REFERENCE, message).into())
        }
    }
}

fn different_widths(name: &str, left: usize, right: usize) -> Error {
    let message = format!("both sides of {name} must have the same number of columns, not {left} and {right}");
    Error::new(SqlState::SYNTAX_ERROR, message)
}

fn set(
    binder: &Binder<'_>,
    name: &str,
    (operator, all): (SetOperator, bool),
    left: Query,
    right: Query,
) -> Result<Query> {
    if left.columns.len() != right.columns.len() {
        return Err(different_widths(name, left.columns.len(), right.columns.len()).into());
    }
    let mut columns = Vec::with_capacity(left.columns.len());
    for (a, b) in left.columns.iter().zip(&right.columns) {
        if let Some(column) = binder.string_column([a, b]) {
            columns.push(column);
            continue;
        }
        let datatype = common_of(name, [(a.datatype, a.adapts), (b.datatype, b.adapts)].into_iter())?;
        let adapts = a.adapts && b.adapts;
        let modifiers = Modifiers::common([&a.modifiers, &b.modifiers]);
        columns.push(Output { name: a.name.clone(), datatype, adapts, modifiers });
    }
    let side = |side: Query| -> Result<Box<Node>> {
        // NULLs fit any type, so only columns of another type need a projection with casts.
        let plain = side
            .columns
            .iter()
            .zip(&columns)
            .all(|(from, to)| from.datatype.is_none_or(|_| from.datatype == to.datatype));
        if plain {
            return Ok(Box::new(side.node));
        }
        let exprs = side.columns.iter().zip(&columns).enumerate().map(|(position, (from, to))| {
            let typed = from.typed(Expr::Column(position));
            match to.datatype {
                Some(to) => Ok(typed.cast(to)?.expr),
                None => Ok(typed.expr),
            }
        });
        let exprs = exprs.collect::<Result<_>>()?;
        Ok(Box::new(project(side.node, exprs)))
    };
    let (left, right) = (side(left)?, side(right)?);
    Ok(Query { node: Node::Set { operator, all, left, right }, columns })
}

/// Splits a UNION into its non-recursive and its recursive part, and tells whether it is UNION ALL. `None` for any
/// other query, which cannot be recursive.
fn recursive_parts(common: &ast::Common) -> Option<(&Body, &Body, bool)> {
    let ast::Query { with, body, order_by, limit, offset, .. } = &common.query;
    match body {
        Body::Set { operator: SetOperator::Union, all, left, right }
            if with.is_empty() && order_by.is_empty() && limit.is_none() && offset.is_none() =>
        {
            Some((left, right, *all))
        }
        _ => None,
    }
}

fn name_columns(columns: &mut [Output], common: &ast::Common) -> Result<()> {
    if common.columns.len() > columns.len() {
        let (has, named) = (columns.len(), common.columns.len());
        let message =
            format!("the common table expression {:?} has {has} columns, but {named} column names", common.name);
        return Err(Error::new(SqlState::INVALID_COLUMN_REFERENCE, message).into());
    }
    for (column, name) in columns.iter_mut().zip(&common.columns) {
        column.name.clone_from(name);
    }
    Ok(())
}
