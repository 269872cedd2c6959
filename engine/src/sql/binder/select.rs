//! Binds SELECT: the rows of FROM, filtered, grouped, projected and ordered.
//!
//! Expressions are first bound over the rows of FROM, with aggregates as columns that follow these. If the query
//! groups, each expression that equals a GROUP BY key, and each aggregate, is then replaced by its column in the
//! grouped rows. A column that remains has no single value in a group, which is an error.

use std::collections::BTreeSet;

use super::super::algebra::{Aggregate, AggregateMethod, Expr, Node, SortKey};
use super::super::ast::{self, Item};
use super::super::error::{Error, SqlState};
use super::super::types::Value;
use super::aggregate::{Aggregates, numbered};
use super::expression::Scoped;
use super::query::ordinal;
use super::scope::{Named, Scope, table_columns};
use super::{Binder, Context, Output, Query, Result, Typed};

struct Selected {
    output: Output,
    expr: Expr,
    /// Whether the user named it with AS.
    aliased: bool,
}

impl Binder<'_> {
    pub(super) fn select(&self, select: &ast::Select, order_by: &[ast::Order], context: Context<'_>) -> Result<Query> {
        let from = self.from(&select.from, context)?;
        let (mut node, scope) = (from.node, from.scope);
        if let Some(filter) = &select.filter {
            let predicate = self.scoped(&scope, context, "WHERE").condition(filter, "WHERE")?;
            node = Node::Filter { input: Box::new(node), predicate };
        }
        let aggregates = Aggregates::new(node.width());
        let scoped = Scoped { aggregates: Some(&aggregates), ..self.scoped(&scope, context, "SELECT") };
        let mut items = scoped.items(&select.items)?;
        // GROUP BY and HAVING may name aliases of results. PostgreSQL allows that in GROUP BY only.
        let aliases: Vec<(String, Typed)> = items
            .iter()
            .filter(|item| item.aliased)
            .map(|Selected { output, expr, .. }| {
                let typed = Typed { expr: expr.clone(), datatype: output.datatype, adapts: output.adapts };
                (output.name.clone(), typed)
            })
            .collect();
        let scoped = Scoped { aliases: &aliases, ..scoped };
        let mut groups = Vec::with_capacity(select.group_by.len());
        for group in &select.group_by {
            groups.push(group_key(group, scoped, &items)?);
        }
        let mut having = select.having.as_ref().map(|having| scoped.condition(having, "HAVING")).transpose()?;
        let mut keys = Vec::with_capacity(order_by.len());
        for order in order_by {
            keys.push(order_key(order, scoped, &items)?);
        }
        let Aggregates { width, calls, order, numbers } = aggregates;
        let (calls, order, numbers) = (calls.into_inner(), order.into_inner(), numbers.into_inner());
        // An aggregate or HAVING without GROUP BY makes one group of all rows.
        let groups_rows = !calls.is_empty() || !groups.is_empty() || having.is_some();
        if groups_rows && (select.expands || !numbers.is_empty()) {
            return Err(
                Error::unsupported("a function that returns rows, or row_number, in a query with groups").into()
            );
        }
        context.locks.check_names(&scope)?;
        if !scope.locks.is_empty() && (groups_rows || select.distinct || !numbers.is_empty()) {
            context.locks.refuse("groups, DISTINCT or a window function")?;
        }
        node = numbered(node, numbers);
        if groups_rows {
            let exprs = items.iter().map(|item| &item.expr).chain(keys.iter().map(|key| &key.expr)).chain(&having);
            let determined = determined(exprs, &groups, &scope);
            groups.extend(determined.into_iter().map(Expr::Column));
            let grouped = Grouped { groups: &groups, width, scope: &scope };
            for item in &mut items {
                grouped.replace(&mut item.expr)?;
            }
            for key in &mut keys {
                grouped.replace(&mut key.expr)?;
            }
            if let Some(having) = &mut having {
                grouped.replace(having)?;
            }
            if !order.is_empty() {
                node = Node::Sort { input: Box::new(node), keys: order, first: None };
            }
            let method = AggregateMethod::Hash;
            node = Node::Aggregate(Box::new(Aggregate { input: node, groups, calls, method }));
            if let Some(predicate) = having {
                node = Node::Filter { input: Box::new(node), predicate };
            }
        }
        let (outputs, mut exprs): (Vec<Output>, Vec<Expr>) =
            items.into_iter().map(|Selected { output, expr, .. }| (output, expr)).unzip();
        let width = exprs.len();
        // Sort keys that are not selected become hidden columns, which a projection removes after the sort.
        for key in &mut keys {
            let position = exprs.iter().position(|expr| *expr == key.expr).unwrap_or_else(|| {
                exprs.push(key.expr.clone());
                exprs.len() - 1
            });
            key.expr = Expr::Column(position);
        }
        let results = postpone_effects(&mut exprs, width, if select.distinct { &[] } else { &keys });
        let is_postponed = results.iter().any(Expr::has_effects);
        let first_row_key = exprs.len();
        exprs.extend(scope.locks.iter().map(|(position, _)| Expr::Column(*position)));
        let hidden = exprs.len() > width;
        node = project(node, exprs);
        if select.distinct {
            // Of several equal rows with different hidden keys, none is the right one to keep.
            if hidden {
                let message = "for SELECT DISTINCT, ORDER BY expressions must appear in the select list";
                return Err(Error::new(SqlState::INVALID_COLUMN_REFERENCE, message).into());
            }
            node = Node::Distinct { input: Box::new(node) };
        }
        if !keys.is_empty() {
            node = Node::Sort { input: Box::new(node), keys, first: None };
        }
        if !scope.locks.is_empty() {
            let (keys, locks) =
                (first_row_key..).map(Expr::Column).zip(scope.locks.into_iter().map(|(_, lock)| lock)).unzip();
            node = Node::Lock { input: Box::new(node), keys, locks };
        }
        if hidden || is_postponed {
            node = Node::Project { input: Box::new(node), exprs: results };
        }
        Ok(Query { node, columns: outputs })
    }
}

/// Returns the projection above a sort. Expressions with effects move there, so that only the rows within a LIMIT have them.
fn postpone_effects(exprs: &mut Vec<Expr>, width: usize, keys: &[SortKey]) -> Vec<Expr> {
    let result = |at: usize| {
        if keys.is_empty() || !exprs[at].has_effects() || keys.iter().any(|key| key.expr == Expr::Column(at)) {
            return Expr::Column(at);
        }
        let mut expr = std::mem::replace(&mut exprs[at], Expr::Constant(Value::Null));
        expr.map_columns(&mut |column| {
            exprs.push(Expr::Column(column));
            exprs.len() - 1
        });
        expr
    };
    (0..width).map(result).collect()
}

impl Scoped<'_, '_> {
    fn items(&self, items: &[Item]) -> Result<Vec<Selected>> {
        let mut selected = Vec::with_capacity(items.len());
        for item in items {
            match item {
                Item::All { table: None } => {
                    // USING columns occur once in `*`: the merged column stands for both originals.
                    let columns = self.scope.columns.iter().filter(|column| !column.merged);
                    let before = selected.len();
                    selected.extend(columns.map(|column| whole_column(column, Expr::Column(column.position))));
                    if selected.len() == before {
                        return Err(Error::new(SqlState::SYNTAX_ERROR, "SELECT * needs a table in FROM").into());
                    }
                }
                Item::All { table: Some(table) } => {
                    let (level, mut columns) = table_columns(self.scope, self.context, table)?;
                    columns.sort_by_key(|column| column.position);
                    selected.extend(columns.into_iter().map(|column| {
                        let position = column.position;
                        let outer = Expr::Outer { level, column: position };
                        whole_column(column, if level == 0 { Expr::Column(position) } else { outer })
                    }));
                }
                Item::Expr { expr, alias } => {
                    let Typed { expr: bound, datatype, adapts } = self.bind(expr)?;
                    // A text parameter adapts only where it stands; outside of this query, only literals do.
                    let adapts = adapts && !matches!(bound, Expr::Parameter(_));
                    let name = alias.clone().unwrap_or_else(|| name_of(expr));
                    let output = Output { name, datatype, adapts };
                    selected.push(Selected { output, expr: bound, aliased: alias.is_some() });
                }
            }
        }
        Ok(selected)
    }

    pub(super) fn returning(&self, items: &[Item]) -> Result<(Vec<Output>, Vec<Expr>)> {
        let items = self.items(items)?;
        Ok(items.into_iter().map(|Selected { output, expr, .. }| (output, expr)).unzip())
    }
}

/// An output column for a column that `*` stands for.
fn whole_column(column: &Named, expr: Expr) -> Selected {
    let output = Output { name: column.name.clone(), datatype: column.datatype, adapts: column.adapts };
    Selected { output, expr, aliased: false }
}

/// The name of an output column without an alias. It is PostgreSQL's, except for CAST and CASE: their names never
/// come from a column inside, because ORDER BY might mean that column.
fn name_of(expr: &ast::Expr) -> String {
    let mut expr = expr;
    loop {
        return match expr {
            ast::Expr::Column { name, .. } => name.clone(),
            ast::Expr::Call(call) => call.name.clone(),
            ast::Expr::Case { .. } => "case".to_string(),
            ast::Expr::Exists(_) => "exists".to_string(),
            ast::Expr::Scalar(query) => {
                if let ast::Body::Select(select) = &query.body
                    && let [Item::Expr { expr: inner, alias }] = &select.items[..]
                {
                    if let Some(alias) = alias {
                        return alias.clone();
                    }
                    expr = inner;
                    continue;
                }
                "?column?".to_string()
            }
            _ => "?column?".to_string(),
        };
    }
}

/// Binds a key of GROUP BY: an ordinal, a column or alias, or an expression.
fn group_key(group: &ast::Expr, scoped: Scoped<'_, '_>, items: &[Selected]) -> Result<Expr> {
    let key = match group {
        ast::Expr::Literal(Value::Integer(n)) => items[ordinal(*n, items.len(), "GROUP BY")?].expr.clone(),
        group => {
            // An alias can be the whole key, but not a part of one.
            let aliases = if matches!(group, ast::Expr::Column { .. }) { scoped.aliases } else { &[] };
            Scoped { aliases, aggregates: None, clause: "GROUP BY", ..scoped }.bind(group)?.expr
        }
    };
    let (width, mut aggregated) = (scoped.aggregates.map_or(usize::MAX, |aggregates| aggregates.width), false);
    // A key may come from a result column by ordinal or alias, and so contain an aggregate.
    key.walk(0, &mut |depth, expr| aggregated |= depth == 0 && matches!(expr, Expr::Column(n) if *n >= width));
    if aggregated {
        let message = "aggregates are not allowed in GROUP BY";
        return Err(Error::new(SqlState::GROUPING_ERROR, message).at(group.position()).into());
    }
    Ok(key)
}

/// Binds a key of ORDER BY: an ordinal, the name of an output column, or an expression over the input rows.
fn order_key(order: &ast::Order, scoped: Scoped<'_, '_>, items: &[Selected]) -> Result<SortKey> {
    let ast::Order { expr, descending, nulls_first } = order;
    let key = match expr {
        ast::Expr::Literal(Value::Integer(n)) => items[ordinal(*n, items.len(), "ORDER BY")?].expr.clone(),
        ast::Expr::Literal(value) if !matches!(value, Value::Null) => {
            let message = "a constant in ORDER BY must be the position of a column";
            return Err(Error::new(SqlState::SYNTAX_ERROR, message).into());
        }
        ast::Expr::Column { table: None, name, .. }
            // Output names take precedence over input columns, as in standard SQL.
            if let Some(first) = items.iter().find(|item| item.output.name == *name) =>
        {
            if items.iter().any(|item| item.output.name == *name && item.expr != first.expr) {
                let error = Error::new(SqlState::AMBIGUOUS_COLUMN, format!("ORDER BY {name:?} is ambiguous"));
                return Err(error.at(expr.position()).into());
            }
            first.expr.clone()
        }
        expr => Scoped { clause: "ORDER BY", ..scoped }.bind(expr)?.expr,
    };
    Ok(SortKey { expr: key, descending: *descending, nulls_first: *nulls_first })
}

/// Finds columns in `exprs` that are functionally dependent on the GROUP BY keys, because these include a primary
/// key. They can be added to the keys without changing the groups.
fn determined<'e>(exprs: impl Iterator<Item = &'e Expr>, groups: &[Expr], scope: &Scope) -> BTreeSet<usize> {
    let is_group = |column: usize| groups.contains(&Expr::Column(column));
    let mut found = BTreeSet::new();
    for expr in exprs {
        expr.walk(0, &mut |depth, expr| {
            if let Some(column) = column_of(expr, depth)
                && !is_group(column)
                && scope.determines(is_group, column)
            {
                found.insert(column);
            }
        });
    }
    found
}

/// The input column that an expression reads. In a subquery at `depth`, the query's input row is the one `depth`
/// levels out.
fn column_of(expr: &Expr, depth: usize) -> Option<usize> {
    match expr {
        Expr::Column(column) if depth == 0 => Some(*column),
        Expr::Outer { level, column } if depth > 0 && *level == depth => Some(*column),
        _ => None,
    }
}

/// Rewrites expressions from the input rows of a grouping to its output rows: first the keys, then the aggregates.
struct Grouped<'g> {
    groups: &'g [Expr],
    /// The number of columns of the input rows; aggregates have higher positions.
    width: usize,
    scope: &'g Scope,
}

impl Grouped<'_> {
    /// Rewrites an expression, or fails if it reads a column that is not grouped.
    fn replace(&self, expr: &mut Expr) -> Result<()> {
        let mut left_over = None;
        expr.walk_mut(0, &mut |depth, expr| {
            let column = column_of(expr, depth);
            let made =
                |column: usize| if depth == 0 { Expr::Column(column) } else { Expr::Outer { level: depth, column } };
            if let Some(column) = column {
                let group = self.groups.iter().position(|group| *group == Expr::Column(column));
                match (column.checked_sub(self.width), group) {
                    (Some(aggregate), _) => *expr = made(self.groups.len() + aggregate),
                    (None, Some(group)) => *expr = made(group),
                    (None, None) => left_over = left_over.or(Some(column)),
                }
                // Inside subqueries only columns are replaced: an equal expression there may read other rows.
            } else if depth == 0
                && !matches!(expr, Expr::Constant(_) | Expr::Parameter(_))
                && let Some(group) = self.groups.iter().position(|group| group == expr)
            {
                *expr = Expr::Column(group);
            }
        });
        let Some(column) = left_over else { return Ok(()) };
        let name = self.scope.columns.iter().find(|named| named.position == column);
        let name = name.map_or_else(String::new, |named| match named.table.as_str() {
            "" => named.name.clone(),
            table => format!("{table}.{}", named.name),
        });
        let message = format!("column {name:?} is neither in GROUP BY nor in an aggregate");
        Err(Error::new(SqlState::GROUPING_ERROR, message).into())
    }
}

/// Adds a projection, unless it would return exactly the columns of `input`.
pub(super) fn project(input: Node, exprs: Vec<Expr>) -> Node {
    let width = input.width();
    if exprs.len() == width && exprs.iter().enumerate().all(|(position, expr)| *expr == Expr::Column(position)) {
        return input;
    }
    Node::Project { input: Box::new(input), exprs }
}
