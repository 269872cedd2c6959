//! Binds SELECT: the rows of FROM, filtered, grouped, projected and ordered.
//!
//! Expressions are first bound over the rows of FROM, with aggregates as columns that follow these. Then they are
//! rewritten for each further step: groups, windows, and functions that return rows.

use std::cell::RefCell;

use super::aggregate::Aggregates;
use super::expression::Scoped;
use super::grouping::Grouping;
use super::once::{add_keys, read_keys, untagged};
use super::query::ordinal;
use super::routine::columns_in_from;
use super::scope::{Named, table_columns};
use super::window::{add_rows, add_windows, ranking};
use super::{Binder, Context, Output, Query, Result, Typed, check_columns};
use crate::algebra::{Binary, Expr, Node, PARTS_OF_OPERATOR, PlanBudget, SortKey};
use crate::error::{Error, SqlState};
use crate::functions::window::WindowFunction;
use crate::functions::{Form, Function};
use crate::schema::ANY_LENGTH;
use crate::syntax::ast::{self, Item};
use crate::system::type_in_catalog;
use crate::types::{Column, DataType, Value};

struct Selected {
    output: Output,
    expr: Expr,
    /// Whether the user named it with AS.
    aliased: bool,
    /// The expression as written, if it has tags, because of which no other bound expression equals it.
    written: Option<ast::Expr>,
}

impl Binder<'_> {
    /// `ties` is the last rank that FETCH … WITH TIES returns.
    pub(super) fn select(
        &self,
        select: &ast::Select,
        order_by: &[ast::Order],
        ties: Option<Expr>,
        context: Context<'_>,
    ) -> Result<Query> {
        let whole_rows = super::optional::whole_rows(select, order_by);
        let from = self.from(&select.from, Context { whole_rows: Some(&whole_rows), ..context })?;
        let (mut node, scope) = (from.node, from.scope);
        if let Some(filter) = &select.filter {
            let mut predicate = self.scoped(&scope, context, "WHERE").condition(filter, "WHERE")?;
            self.use_hidden(&mut node, 0, &mut predicate)?;
            node = Node::Filter { input: Box::new(node), predicate };
        }
        let aggregates = Aggregates { width: node.width(), calls: RefCell::default(), windows: select.windows.clone() };
        let scoped = Scoped { aggregates: Some(&aggregates), ..self.scoped(&scope, context, "SELECT") };
        let mut items = scoped.items(&select.items, !select.from.is_empty())?;
        // GROUP BY and HAVING may name aliases of results. PostgreSQL allows that in GROUP BY only.
        let aliases: Vec<(String, Typed)> = items
            .iter()
            .filter(|item| item.aliased)
            .map(|Selected { output, expr, .. }| (output.name.clone(), output.typed(expr.clone())))
            .collect();
        let scoped = Scoped { aliases: &aliases, ..scoped };
        let groups = group_keys(select, scoped, &mut items)?;
        self.tag_volatile_repeats(&mut items);
        let mut having = select
            .having
            .as_ref()
            .map(|having| Scoped { clause: "HAVING", ..scoped }.condition(having, "HAVING"))
            .transpose()?;
        let mut keys = Vec::with_capacity(order_by.len());
        for order in order_by {
            let (key, datatype) = order_key(order, scoped, &items)?;
            self.check_order(datatype)?;
            keys.push(key);
        }
        let mut firsts = first_rows(select, &keys, ties, scoped, &items)?;
        let grouping = Grouping { keys: groups, sets: select.sets.clone(), calls: aggregates.calls.into_inner() };
        // An aggregate or HAVING without GROUP BY makes one group of all rows.
        let groups_rows =
            !grouping.calls.is_empty() || !grouping.keys.is_empty() || grouping.sets.is_some() || having.is_some();
        let is_distinct = select.distinct || !firsts.is_empty();
        let exprs = items.iter_mut().map(|item| &mut item.expr).chain(keys.iter_mut().map(|key| &mut key.expr));
        let mut exprs: Vec<&mut Expr> =
            exprs.chain(firsts.iter_mut().flat_map(|(_, partition, _)| partition)).collect();
        if groups_rows {
            let mut all: Vec<&mut Expr> = exprs.iter_mut().map(|expr| &mut **expr).chain(&mut having).collect();
            node = self.group(node, grouping, &scope, &mut all)?;
        }
        if let Some(predicate) = having {
            node = Node::Filter { input: Box::new(node), predicate };
        }
        node = add_windows(node, &mut exprs, &self.budget)?;
        context.locks.check_names(&scope)?;
        if !scope.locks.is_empty() && (groups_rows || is_distinct || node.width() > aggregates.width) {
            context.locks.refuse("groups, DISTINCT or a window function")?;
        }
        // As in PostgreSQL, DISTINCT ON chooses its rows before functions multiply them, unless it needs their results.
        let mut choice = firsts.iter().flat_map(|(_, partition, _)| partition).chain(keys.iter().map(|key| &key.expr));
        let chooses_first = !order_by.is_empty() && !choice.any(returns_rows);
        let (early, late): (Vec<_>, Vec<_>) =
            firsts.into_iter().partition(|(function, ..)| chooses_first && *function == WindowFunction::RowNumber);
        let mut firsts = late;
        node = keep_first_rows(node, early, &mut keys, &mut items, &self.budget)?;
        let exprs = items.iter_mut().map(|item| &mut item.expr).chain(keys.iter_mut().map(|key| &mut key.expr));
        let mut exprs: Vec<&mut Expr> =
            exprs.chain(firsts.iter_mut().flat_map(|(_, partition, _)| partition)).collect();
        node = add_rows(node, &mut exprs, &self.budget)?;
        node = keep_first_rows(node, firsts, &mut keys, &mut items, &self.budget)?;
        let (mut outputs, mut exprs): (Vec<Output>, Vec<Expr>) =
            items.into_iter().map(|Selected { output, expr, .. }| (output, expr)).unzip();
        let width = exprs.len();
        // Sort keys that are not selected become hidden columns, which a projection removes after the sort.
        for key in &mut keys {
            self.budget.spend(exprs.len())?;
            let position = exprs.iter().position(|expr| *expr == key.expr).unwrap_or_else(|| {
                exprs.push(key.expr.clone());
                exprs.len() - 1
            });
            key.expr = Expr::Column(position);
        }
        let mut results = postpone_effects(&node, &mut exprs, width, if select.distinct { &[] } else { &keys });
        let is_postponed = results.iter().enumerate().any(|(at, result)| *result != Expr::Column(at));
        let first_row_key = exprs.len();
        exprs.extend(scope.locks.iter().map(|(position, _)| Expr::Column(*position)));
        let hidden = exprs.len() > width;
        let marks_rows = context.locks.own.iter().any(|lock| lock.marks_rows);
        if marks_rows {
            results.push(self.row_marks(&scope, first_row_key)?);
            outputs.push(Column { name: "marks".into(), datatype: Some(DataType::Text) }.into());
        }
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
        if hidden || is_postponed || marks_rows {
            node = Node::Project { input: Box::new(node), exprs: results };
        }
        Ok(Query { node, columns: outputs })
    }

    /// Keeps each volatile result apart from an equal one before it.
    fn tag_volatile_repeats(&self, items: &mut [Selected]) {
        for at in 1..items.len() {
            if items[at].expr.has_effects()
                && self.budget.allows(at)
                && items[..at].iter().any(|earlier| earlier.expr == items[at].expr)
            {
                self.tag(Form::Tagged, &mut items[at].expr);
            }
        }
    }
}

/// DISTINCT ON and WITH TIES keep the first rows by a window function. Returns that, its partitions, and its last result to keep.
fn first_rows(
    select: &ast::Select,
    keys: &[SortKey],
    ties: Option<Expr>,
    scoped: Scoped<'_, '_>,
    items: &[Selected],
) -> Result<Vec<(WindowFunction, Vec<Expr>, Expr)>> {
    let key = |expr: &ast::Expr| {
        Ok(order_key(&ast::Order { expr: expr.clone(), descending: false, nulls_first: false }, scoped, items)?.0.expr)
    };
    let on = select.distinct_on.iter().map(key).collect::<Result<Vec<_>>>()?;
    let budget = &scoped.binder.budget;
    let leading = keys.iter().take_while(|key| budget.allows(on.len()) && on.contains(&key.expr)).count();
    let is_leading = |expr: &Expr| budget.allows(leading) && keys[..leading].iter().any(|key| key.expr == *expr);
    let is_ordered = leading == keys.len() || on.iter().all(is_leading);
    budget.spend(0)?;
    if !is_ordered {
        return Err(Error::new(
            SqlState::INVALID_COLUMN_REFERENCE,
            "ORDER BY must begin with the expressions of DISTINCT ON",
        )
        .into());
    }
    if ties.is_some() && (keys.is_empty() || select.distinct) {
        return Err(Error::unsupported("WITH TIES without ORDER BY, or with DISTINCT,").into());
    }
    let distinct = (!on.is_empty()).then_some((WindowFunction::RowNumber, on, Expr::Constant(1.into())));
    Ok(distinct.into_iter().chain(ties.map(|last| (WindowFunction::Rank, Vec::new(), last))).collect())
}

/// Adds the windows and filters for what [`first_rows`] returned.
fn keep_first_rows(
    mut node: Node,
    firsts: Vec<(WindowFunction, Vec<Expr>, Expr)>,
    keys: &mut [SortKey],
    items: &mut [Selected],
    budget: &PlanBudget<'_>,
) -> Result<Node> {
    for (function, mut partition, last) in firsts {
        let sorted = partition.iter().chain(keys.iter().map(|key| &key.expr)).cloned().collect();
        let exprs = items.iter_mut().map(|item| &mut item.expr).chain(keys.iter_mut().map(|key| &mut key.expr));
        node = add_keys(node, sorted, &mut exprs.chain(&mut partition).collect::<Vec<_>>(), budget)?;
        let mut predicate =
            Expr::Binary(Binary::LessOrEqual, Box::new(ranking(function, partition, keys)), Box::new(last));
        node = Node::Filter { input: Box::new(add_windows(node, &mut [&mut predicate], budget)?), predicate };
    }
    Ok(node)
}

pub(super) fn returns_rows(expr: &Expr) -> bool {
    let mut found = matches!(expr, Expr::Call(function, _) if function.returns_rows());
    expr.for_each_operand(&mut |operand| found = found || returns_rows(operand));
    found
}

/// Returns the projection above a sort. Expressions with effects move there, so that only the rows within a LIMIT have them.
fn postpone_effects(input: &Node, exprs: &mut Vec<Expr>, width: usize, keys: &[SortKey]) -> Vec<Expr> {
    if keys.is_empty() || !exprs[..width].iter().any(Expr::has_effects) {
        return (0..width).map(Expr::Column).collect();
    }
    let is_key = |at: usize| keys.iter().any(|key| key.expr == Expr::Column(at));
    // A moved expression reads columns of the input and volatile keys. Until it is renumbered, the keys follow those columns.
    let volatile_keys = (0..exprs.len()).filter(|&at| exprs[at].has_effects() && is_key(at));
    let volatile_keys: Vec<_> = volatile_keys.map(|at| (exprs[at].clone(), input.width() + at)).collect();
    let result = |at: usize| {
        if !exprs[at].has_effects() || is_key(at) {
            return Expr::Column(at);
        }
        let mut expr = std::mem::replace(&mut exprs[at], Expr::Constant(Value::Null));
        read_keys(&mut expr, &volatile_keys);
        expr.map_columns(&mut |column| {
            column.checked_sub(input.width()).unwrap_or_else(|| {
                exprs.push(Expr::Column(column));
                exprs.len() - 1
            })
        });
        expr
    };
    (0..width).map(result).collect()
}

impl Scoped<'_, '_> {
    fn items(&self, items: &[Item], has_from: bool) -> Result<Vec<Selected>> {
        let mut selected = Vec::with_capacity(items.len());
        for item in items {
            check_columns(selected.len(), self.clause)?;
            match item {
                Item::All { table: None } => {
                    // USING columns occur once in `*`: the merged column stands for both originals.
                    let columns = self.scope.columns.iter().filter(|column| !column.merged);
                    let before = selected.len();
                    selected.extend(columns.map(|column| whole_column(column, Expr::Column(column.position))));
                    if selected.len() == before && !has_from {
                        return Err(Error::new(SqlState::SYNTAX_ERROR, "SELECT * needs a table in FROM").into());
                    }
                }
                Item::All { table: Some(row) } if let Some(fields) = self.fields(row) => {
                    let items: Vec<_> = fields.into_iter().map(|expr| Item::Expr { expr, alias: None }).collect();
                    selected.extend(self.items(&items, true)?);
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
                Item::Expr { expr: ast::Expr::Call(call), .. } if !call.defined_columns.is_empty() => {
                    let columns = self.defined_columns(call).map_err(|error| error.at(call.position.0))?;
                    selected.extend(columns.into_iter().map(|(output, expr)| Selected {
                        output,
                        expr,
                        aliased: false,
                        written: None,
                    }));
                }
                Item::Expr { expr, alias } => {
                    let own = self.own_column(expr);
                    let expr = own.as_ref().unwrap_or(expr);
                    let tags = self.binder.tags.get();
                    let Typed { expr: bound, datatype, adapts, modifiers } = self.bind(expr)?;
                    if alias.as_deref() == Some(ast::IN_FROM)
                        && let Some(columns) = columns_in_from(&bound, &self.binder.budget)?
                    {
                        let select = |(output, expr)| Selected { output, expr, aliased: false, written: None };
                        selected.extend(columns.into_iter().map(select));
                        continue;
                    }
                    // A text parameter adapts only where it stands; outside of this query, only literals do.
                    let adapts = adapts && !matches!(bound, Expr::Parameter(_));
                    let name =
                        alias.clone().unwrap_or_else(|| name_of(expr, datatype.filter(|_| self.binder.is_postgres())));
                    let output = Output { name, datatype, adapts, modifiers };
                    let written = (self.binder.tags.get() > tags).then(|| expr.clone());
                    selected.push(Selected { output, expr: bound, aliased: alias.is_some(), written });
                }
            }
        }
        check_columns(selected.len(), self.clause)?;
        self.binder.budget.grow(PARTS_OF_OPERATOR + selected.len())?;
        Ok(selected)
    }

    pub(super) fn returning(&self, items: &[Item]) -> Result<(Vec<Output>, Vec<Expr>)> {
        let items = self.items(items, true)?;
        items
            .into_iter()
            .map(|Selected { output, expr, .. }| {
                self.binder.shown(Typed::new(expr, output.datatype)).map(|expr| (output, expr))
            })
            .collect()
    }
}

/// An output column for a column that `*` stands for.
fn whole_column(column: &Named, expr: Expr) -> Selected {
    let Named { name, datatype, adapts, modifiers, .. } = column.clone();
    let output = Output { name, datatype, adapts, modifiers };
    Selected { output, expr, aliased: false, written: None }
}

/// The name of an output column without an alias. It is PostgreSQL's. Only that dialect passes the type, and names a CAST:
/// ORDER BY would otherwise mean another column than it did.
fn name_of(expr: &ast::Expr, datatype: Option<DataType>) -> String {
    let mut expr = expr;
    loop {
        return match expr {
            ast::Expr::Column { name, .. } => name.clone(),
            ast::Expr::Call(call)
                if datatype.is_some()
                    && super::reference::kind(&call.name) == Some(&call.name)
                    && let [ast::Expr::Column { name, .. }] = &call.args[..] =>
            {
                name.clone()
            }
            ast::Expr::Call(call)
                if let (ast::FIELD, [_, ast::Expr::Literal(name)]) = (&*call.name, &call.args[..]) =>
            {
                name.to_string()
            }
            ast::Expr::Call(call)
                if matches!(&*call.name, "array_element" | "array_slice") && !call.args.is_empty() =>
            {
                name_of(&call.args[0], datatype)
            }
            ast::Expr::Call(call) if call.name == "iif" && datatype.is_none() => "case".to_string(),
            ast::Expr::Call(call) if call.name == "isnan" && (datatype.is_none() || call.position.0.is_none()) => {
                "?column?".to_string()
            }
            ast::Expr::Call(call) if call.name.starts_with(|c: char| c.is_alphabetic() || c == '_') => {
                call.name.clone()
            }
            ast::Expr::Cast(inner, to) if let Some(datatype) = datatype => {
                // Of several casts, the last one names the column.
                let mut inner = inner;
                while let ast::Expr::Cast(within, _) = &**inner {
                    inner = within;
                }
                match (name_of(inner, Some(datatype)), &to.base) {
                    (name, _) if name != "?column?" && name != "case" => name,
                    (_, ast::BaseType::Named(name)) => name.name.clone(),
                    _ => type_in_catalog(datatype.element()).to_string(),
                }
            }
            ast::Expr::Cast(_, to) if to.max_length.is_some_and(|most| most != ANY_LENGTH) => "left".to_string(),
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

fn group_keys(select: &ast::Select, scoped: Scoped<'_, '_>, items: &mut [Selected]) -> Result<Vec<Expr>> {
    let mut groups = Vec::with_capacity(select.group_by.len());
    for group in &select.group_by {
        let own = scoped.own_column(group);
        groups.push(group_key(own.as_ref().unwrap_or(group), scoped, items)?);
    }
    if select.sets.is_some() {
        scoped.binder.budget.spend(groups.len() * items.len())?;
        mark_constant_keys(select, &mut groups, items);
    }
    if select.sets.is_some() || groups.iter().any(Expr::has_effects) {
        scoped.binder.budget.spend(groups.len() * (groups.len() + items.len()))?;
        tag_equal_keys(&select.group_by, &mut groups, items, scoped);
    }
    Ok(groups)
}

/// Keeps equal keys apart if they name different results. In `SELECT n AS a, n AS b … GROUP BY a, ROLLUP (b)`, only `b` is
/// NULL in the totals.
fn tag_equal_keys(written: &[ast::Expr], groups: &mut [Expr], items: &mut [Selected], scoped: Scoped<'_, '_>) {
    let result_of = |(written, key): (&ast::Expr, &Expr)| {
        let is_named = |item: &Selected, number: i64| match written {
            ast::Expr::Literal(Value::Integer(n)) => *n == number,
            ast::Expr::Column { table: None, name, .. } if matches!(scoped.scope.resolve(None, name), Ok(None)) => {
                item.output.name == *name
            }
            _ => true,
        };
        items.iter().zip(1..).position(|(item, number)| item.expr == *key && is_named(item, number))
    };
    let results: Vec<Option<usize>> = written.iter().zip(&*groups).map(result_of).collect();
    for (key, result) in groups.iter_mut().zip(&results) {
        let Some(at) = *result else { continue };
        if results.iter().flatten().any(|&other| other < at && items[other].expr == items[at].expr) {
            scoped.binder.tag(Form::Tagged, &mut items[at].expr);
        }
        key.clone_from(&items[at].expr);
    }
}

/// Wraps the constant results that are keys of grouping sets. They are NULL in the sets that leave them out, unlike equal
/// constants within other expressions, so they must differ from these.
fn mark_constant_keys(select: &ast::Select, groups: &mut [Expr], items: &mut [Selected]) {
    for (written, key) in select.group_by.iter().zip(groups) {
        if !matches!(key, Expr::Constant(_) | Expr::Parameter(_)) {
            continue;
        }
        let marked = Expr::Call(Function::Coalesce, vec![key.clone()]);
        for (item, number) in items.iter_mut().zip(1..) {
            let is_key = match written {
                ast::Expr::Literal(Value::Integer(n)) => *n == number,
                ast::Expr::Column { name, .. } => item.output.name == *name,
                _ => true,
            };
            if is_key && item.expr == *key {
                item.expr = marked.clone();
            }
        }
        *key = marked;
    }
}

/// Binds a key of GROUP BY: an ordinal, a column or alias, or an expression.
fn group_key(group: &ast::Expr, scoped: Scoped<'_, '_>, items: &[Selected]) -> Result<Expr> {
    scoped.binder.budget.grow(1)?;
    let key = match group {
        ast::Expr::Literal(Value::Integer(n)) => items[ordinal(*n, items.len(), "GROUP BY")?].expr.clone(),
        group if let Some(item) = items.iter().find(|item| item.written.as_ref() == Some(group)) => item.expr.clone(),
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
fn order_key(order: &ast::Order, scoped: Scoped<'_, '_>, items: &[Selected]) -> Result<(SortKey, Option<DataType>)> {
    scoped.binder.budget.spend(items.len())?;
    scoped.binder.budget.grow(1)?;
    let ast::Order { expr, descending, nulls_first } = order;
    let own = scoped.own_column(expr);
    let expr = own.as_ref().unwrap_or(expr);
    let of_item = |item: &Selected| Typed::new(item.expr.clone(), item.output.datatype);
    let key = match expr {
        ast::Expr::Literal(Value::Integer(n)) => of_item(&items[ordinal(*n, items.len(), "ORDER BY")?]),
        ast::Expr::Literal(value) if !matches!(value, Value::Null) => {
            let message = "a constant in ORDER BY must be the position of a column";
            return Err(Error::new(SqlState::SYNTAX_ERROR, message).into());
        }
        ast::Expr::Column { table: None, name, .. }
            // Output names take precedence over input columns, as in standard SQL.
            if let Some(first) = items.iter().find(|item| item.output.name == *name) =>
        {
            if items.iter().any(|item| item.output.name == *name && untagged(&item.expr) != untagged(&first.expr)) {
                let error = Error::new(SqlState::AMBIGUOUS_COLUMN, format!("ORDER BY {name:?} is ambiguous"));
                return Err(error.at(expr.position()).into());
            }
            of_item(first)
        }
        expr if let Some(item) = items.iter().find(|item| item.written.as_ref() == Some(expr)) => of_item(item),
        expr => Scoped { clause: "ORDER BY", ..scoped }.bind(expr)?,
    };
    Ok((SortKey { expr: key.expr, descending: *descending, nulls_first: *nulls_first }, key.datatype))
}

/// Adds a projection, unless it would return exactly the columns of `input`.
pub(super) fn project(input: Node, exprs: Vec<Expr>) -> Node {
    let width = input.width();
    if exprs.len() == width && exprs.iter().enumerate().all(|(position, expr)| *expr == Expr::Column(position)) {
        return input;
    }
    Node::Project { input: Box::new(input), exprs }
}
