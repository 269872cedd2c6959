//! Binds FROM: tables, views, common tables, subqueries, and joins of them.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::policy::judges_rows_alone;
use super::scope::{Named, Scope};
use super::typed::{Typed, adapt, comparable};
use super::{Binder, Context, Ctes, MAX_VIEWS, Outer, Output, Query, Result, check_columns};
use crate::algebra::{Binary, Expr, Is, Join, JoinKind, JoinMethod, Node, PARTS_OF_OPERATOR, RowLock, Scan};
use crate::catalog::{Object, Relation};
use crate::error::{Error, SqlState};
use crate::names::QualifiedName;
use crate::schema::{Modifiers, Privilege, Table};
use crate::syntax::ast;
use crate::system::system_table;
use crate::types::DataType;

/// A plan with the names of its columns.
pub(super) struct From {
    pub node: Node,
    pub scope: Scope,
}

/// The contexts within an item of FROM: `lateral` for its LATERAL subqueries, which can also name the items to their
/// left, and `plain` for the rest. Both have equally many outer rows, so that levels mean the same in both.
#[derive(Clone, Copy)]
pub(super) struct Surroundings<'c> {
    plain: Context<'c>,
    lateral: Context<'c>,
}

impl<'c> std::convert::From<Context<'c>> for Surroundings<'c> {
    fn from(context: Context<'c>) -> Self {
        Self { plain: context, lateral: context }
    }
}

impl Binder<'_> {
    /// Binds the list of FROM. Its items are cross joined.
    pub(super) fn from(&self, from: &[ast::From], context: Context<'_>) -> Result<From> {
        let mut bound: Option<From> = None;
        for item in from {
            bound = Some(match bound {
                None => self.one_of_from(item, context.into())?,
                Some(left) => self.join(left, item, JoinKind::Inner, &ast::JoinCondition::None, context.into())?,
            });
        }
        // SELECT without FROM has one row without columns.
        Ok(bound.unwrap_or_else(|| From {
            node: Node::Values { rows: vec![Vec::new()], width: 0 },
            scope: Scope::default(),
        }))
    }

    fn one_of_from(&self, item: &ast::From, surroundings: Surroundings<'_>) -> Result<From> {
        let from = match item {
            ast::From::Table { name, alias } => self.relation(name, alias.as_ref(), surroundings.plain),
            ast::From::Query { query, lateral, alias } => {
                let context = if *lateral { surroundings.lateral } else { surroundings.plain };
                let called = alias.as_ref().map_or("", |alias| &alias.name);
                let mut bound = self.inner_query(query, Context { locks: context.locks.within(called)?, ..context })?;
                if context.outer.is_some() {
                    self.keep_function(query, &mut bound.node);
                }
                let own = alias.as_ref().and_then(|alias| super::routine::alias_in_from(query, &bound, alias));
                named(bound, called, own.as_ref().or(alias.as_ref()))
            }
            ast::From::Join { left: first, right, kind, condition } => self.deeper(|| {
                let first = self.one_of_from(first, surroundings)?;
                self.join(first, right, *kind, condition, surroundings)
            }),
        }?;
        // The sides of a join have counted its columns.
        let columns = if matches!(item, ast::From::Join { .. }) { 0 } else { from.scope.columns.len() };
        self.budget.grow(PARTS_OF_OPERATOR + columns)?;
        Ok(from)
    }

    /// Binds the right side of a join. Also returns whether it reads columns of the left side, and must run once for
    /// each left row.
    fn right_side(&self, item: &ast::From, left: &Scope, surroundings: Surroundings<'_>) -> Result<(From, bool)> {
        if !item.is_lateral() {
            return Ok((self.one_of_from(item, surroundings)?, false));
        }
        // Inside the right side, the left row is one level out. Only LATERAL subqueries may name its columns, so the
        // others get an empty scope at that level.
        let (nameless, Surroundings { plain, lateral }) = (Scope::default(), surroundings);
        let hidden = Outer { scope: &nameless, outer: plain.outer, aggregates: None };
        let seen = Outer { scope: left, outer: lateral.outer, aggregates: None };
        let plain = Context { outer: Some(&hidden), ..plain };
        let lateral = Context { outer: Some(&seen), ..lateral };
        let mut right = self.one_of_from(item, Surroundings { plain, lateral })?;
        let mut reads = false;
        right.node.for_each_outer_column(&mut |_| reads = true);
        if !reads {
            // It does not depend on the left row, so it runs once, without the additional level.
            right.node.shift_outer(-1);
        }
        super::once::keep_common_tables(&mut right.node)?;
        Ok((right, reads))
    }

    /// Resolves a table name: to a common table, a system table, a table or a view, in this order.
    fn relation(&self, name: &ast::Name, alias: Option<&ast::Alias>, context: Context<'_>) -> Result<From> {
        let called = alias.map_or(name.name.as_str(), |alias| &alias.name);
        if name.schema.is_none()
            && let Some(common) = common(context, &name.name)
        {
            let node = Node::Common { id: common.id, width: common.columns.len() };
            return named(Query { node, columns: common.columns.to_vec() }, called, alias);
        }
        if name.schema.is_none()
            && let Some(query) = self.stage(&name.name)?.or_else(|| self.transition_table(&name.name))
        {
            return named(query, called, alias);
        }
        if let Some(table) = system_table(self.system_schema(name)?, &name.name) {
            if table.name == "pg_locks" {
                self.need_locks()?;
            }
            let rows = self.system_rows(table)?;
            let output = |(name, datatype): (&str, DataType)| Output {
                name: name.to_string(),
                datatype: Some(if self.is_postgres() { datatype } else { datatype.widest() }),
                adapts: false,
                modifiers: Modifiers::default(),
            };
            let columns: Vec<Output> = table.shape().map(output).collect();
            self.budget.grow_by_values(rows.len() * columns.len())?;
            let node =
                self.with_measured_columns(table, Node::Rows { rows: Arc::new(rows), width: columns.len() + 1 })?;
            let mut from = named(Query { node, columns }, called, alias)?;
            from.scope.columns.push(Named::table_oid(called, from.scope.columns.len()));
            return Ok(from);
        }
        let relation = self.catalog.relation(name)?;
        self.catalog.amend(|mention| mention.is_alias = alias.is_none());
        if let Some(relation) = &relation {
            self.catalog.require(Privilege::Select, relation.id(), &name.name)?;
        }
        match relation {
            Some(Relation::Table(table))
                if self.variables.is_some() && table.extras.view.as_ref().is_some_and(|view| !view.is_populated) =>
            {
                let error = Error::new(
                    SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE,
                    format!("the materialized view {:?} has not been populated", table.qualified_name()),
                );
                Err(error.with_hint("use REFRESH MATERIALIZED VIEW").into())
            }
            None if let Some(Object::Sequence(sequence)) = self.catalog.object(&self.catalog.resolve(name)?)? => {
                self.catalog.require(Privilege::Select, sequence.id, &name.name)?;
                named(state_of(&sequence.name)?, called, alias)
            }
            Some(Relation::Table(table)) => {
                let mut scope = Scope::of_table(&table, called);
                scope.hide_added(&table.qualified_name(), context);
                rename(&mut scope.columns, called, alias)?;
                if let Some((mode, wait)) = context.locks.of(called) {
                    self.catalog.require(Privilege::Update, table.id, table.qualified_name())?;
                    self.has_locks.set(true);
                    let node = self.guarded(target(&table, called).node, &table, true)?;
                    scope.locks.push((table.columns.len(), RowLock { table, mode, wait }));
                    return Ok(From { node, scope });
                }
                let scan = Node::Scan(Box::new(Scan::all(Arc::clone(&table), called.to_string())));
                Ok(From { node: self.guarded(scan, &table, false)?, scope })
            }
            Some(Relation::View(view)) => {
                if self.views.get() == MAX_VIEWS {
                    let message = format!("views are nested more than {MAX_VIEWS} levels deep");
                    return Err(Error::new(SqlState::STATEMENT_TOO_COMPLEX, message).into());
                }
                if context.locks.of(called).is_some() {
                    self.catalog.require(Privilege::Update, view.id, &view.name)?;
                }
                self.views.set(self.views.get() + 1);
                let bind = || self.deeper(|| self.locked_view(&view, context.locks.within(called)?));
                let query = self.catalog.in_old_view(&view, bind, |query| judges_rows_alone(&query.node));
                self.views.set(self.views.get() - 1);
                let mut query = query?;
                for (column, name) in query.columns.iter_mut().zip(&view.columns) {
                    column.name.clone_from(name);
                    column.adapts = false;
                }
                let mut from = named(query, called, alias)?;
                from.scope.hide_added(&view.name, context);
                Ok(from)
            }
            None => Err(self.catalog.undefined_table(name, &ctes(context))?.into()),
        }
    }

    pub(super) fn join(
        &self,
        mut left: From,
        right: &ast::From,
        kind: JoinKind,
        condition: &ast::JoinCondition,
        surroundings: Surroundings<'_>,
    ) -> Result<From> {
        self.uses.joins.update(|joins| joins + 1);
        let (mut right, right_is_lateral) = self.right_side(right, &left.scope, surroundings)?;
        // Two tables of one name could not be told apart in `table.column`.
        for column in right.scope.columns.chunk_by(|a, b| a.table == b.table).map(|of_table| &of_table[0]) {
            if !column.table.is_empty() && left.scope.has_table(&column.table) {
                let error = Error::new(
                    SqlState::DUPLICATE_ALIAS,
                    format!("the table name {:?} appears twice in FROM", column.table),
                );
                return Err(error.with_hint("give one of them an alias").into());
            }
        }
        // These joins also return right rows without a partner, but a lateral right side has no rows of its own.
        if right_is_lateral && matches!(kind, JoinKind::Right | JoinKind::Full) {
            return Err(Error::unsupported("LATERAL on the right of a RIGHT or FULL JOIN").into());
        }
        if matches!(kind, JoinKind::Right | JoinKind::Full) {
            left.make_optional(surroundings.plain.whole_rows);
        }
        if matches!(kind, JoinKind::Left | JoinKind::Full) {
            right.make_optional(surroundings.plain.whole_rows);
        }
        let left_width = left.node.width();
        // The columns of USING. A NATURAL join is a USING with all columns that both sides have.
        let shared: Vec<String> = match condition {
            ast::JoinCondition::None | ast::JoinCondition::On(_) => Vec::new(),
            ast::JoinCondition::Using(columns) => columns.clone(),
            ast::JoinCondition::Natural => left
                .scope
                .columns
                .iter()
                .filter(|column| !column.merged && self.budget.allows(right.scope.columns.len()))
                .filter(|column| right.scope.columns.iter().any(|other| !other.merged && other.name == column.name))
                .map(|column| column.name.clone())
                .collect(),
        };
        if matches!(condition, ast::JoinCondition::Natural) {
            self.uses.natural.borrow_mut().extend(shared.iter().cloned());
        }
        let mut equalities = Vec::with_capacity(shared.len());
        let mut merged = Vec::with_capacity(shared.len());
        for name in &shared {
            self.budget.grow(3)?;
            let side = |scope: &Scope, side: &str| -> Result<Typed> {
                Ok(scope.resolve(None, name)?.ok_or_else(|| {
                    let message = format!("the {side} side of the join has no column {name:?}");
                    Error::new(SqlState::UNDEFINED_COLUMN, message)
                })?)
            };
            let (a, mut b) = (side(&left.scope, "left")?, side(&right.scope, "right")?);
            // The right side was resolved within its own row, which follows the left one in the joined row.
            if let Expr::Column(position) = &mut b.expr {
                *position += left_width;
            }
            merged.push((a.clone(), b.clone()));
            let (a, b) = adapt(a, b)?;
            comparable(Binary::Equal, &a, &b)?;
            equalities.push(Expr::Binary(Binary::Equal, Box::new(a.expr), Box::new(b.expr)));
        }
        let mut on = (!equalities.is_empty()).then(|| super::row::balanced(Binary::And, equalities));
        let mut scope = left.scope;
        scope.append(right.scope, left_width);
        if let ast::JoinCondition::On(condition) = condition {
            on = Some(self.scoped(&scope, surroundings.plain, "ON").condition(condition, "ON")?);
        }
        let method = if right_is_lateral { JoinMethod::Lateral } else { JoinMethod::NestedLoop };
        let mut node = Node::Join(Box::new(Join { left: left.node, right: right.node, kind, on, method }));
        merge(&mut node, &mut scope, &shared, merged, kind)?;
        check_columns(scope.columns.len(), "FROM")?;
        self.budget.spend(scope.columns.len())?;
        Ok(From { node, scope })
    }
}

/// Replaces each pair of USING columns by a single one, in front of the others as SQL demands for `*`.
fn merge(
    node: &mut Node,
    scope: &mut Scope,
    names: &[String],
    pairs: Vec<(Typed, Typed)>,
    kind: JoinKind,
) -> Result<()> {
    let mut columns = Vec::with_capacity(names.len() + scope.columns.len());
    let width = node.width();
    let mut exprs: Vec<Expr> = Vec::new();
    for (name, (a, b)) in names.iter().zip(pairs) {
        let datatype = super::typed::common_type("USING", [&a, &b].into_iter())?;
        let modifiers = Modifiers::common([&a.modifiers, &b.modifiers]);
        // The merged column must not be NULL for a row that only one side has: a RIGHT JOIN takes the right column,
        // and a FULL JOIN takes the first that is not NULL.
        let chosen = match kind {
            JoinKind::Right => b,
            JoinKind::Full => {
                let known = Expr::Is { expr: Box::new(a.expr.clone()), what: Is::Null, negated: true };
                let results = super::expression::cast_all(vec![a, b], datatype)?;
                let [a, b] = <[Expr; 2]>::try_from(results).expect("two went in");
                let expr = Expr::Case { operand: None, branches: vec![(known, a)], otherwise: Some(Box::new(b)) };
                Typed::new(expr, datatype)
            }
            _ => a,
        };
        let position = if let Expr::Column(position) = chosen.expr {
            position
        } else {
            exprs.push(chosen.expr);
            width + exprs.len() - 1
        };
        let (table, merged, adapts) = (String::new(), false, false);
        columns.push(Named {
            table,
            name: name.clone(),
            datatype: chosen.datatype,
            adapts,
            modifiers,
            position,
            merged,
        });
    }
    if !exprs.is_empty() {
        let input = Box::new(std::mem::replace(node, Node::Nothing { width: 0 }));
        *node = Node::Project { input, exprs: (0..width).map(Expr::Column).chain(exprs).collect() };
    }
    // The original columns remain, but only under their table's name.
    let names: BTreeSet<&String> = names.iter().collect();
    for column in &mut scope.columns {
        column.merged |= names.contains(&column.name);
    }
    // A merged column of an earlier join that is merged again gives way to the new one.
    scope.columns.retain(|column| !(column.merged && column.table.is_empty()));
    columns.append(&mut scope.columns);
    scope.columns = columns;
    Ok(())
}

fn common<'c>(context: Context<'c>, name: &str) -> Option<&'c Ctes<'c>> {
    let mut ctes = context.ctes;
    while let Some(common) = ctes {
        if common.name == name {
            return Some(common);
        }
        ctes = common.parent;
    }
    None
}

/// The names of all visible common tables.
fn ctes(context: Context<'_>) -> Vec<&str> {
    let (mut names, mut ctes) = (Vec::new(), context.ctes);
    while let Some(common) = ctes {
        names.push(common.name);
        ctes = common.parent;
    }
    names
}

/// Makes a query an item of FROM under the name `called`.
fn named(query: Query, called: &str, alias: Option<&ast::Alias>) -> Result<From> {
    let mut scope = Scope::of_query(&query.columns, called);
    for (named, column) in scope.columns.iter_mut().zip(&query.columns) {
        named.adapts = column.adapts;
    }
    scope
        .scalars
        .extend((alias.is_some_and(|alias| alias.whole) && query.columns.len() == 1).then(|| called.to_string()));
    rename(&mut scope.columns, called, alias)?;
    Ok(From { node: query.node, scope })
}

/// Applies the column names of an alias. It may name fewer columns than there are, unless it is `whole`.
fn rename(columns: &mut [Named], called: &str, alias: Option<&ast::Alias>) -> Result<()> {
    let names = alias.map_or(&[][..], |alias| &alias.columns);
    if alias.is_some_and(|alias| alias.whole) && names.len() != columns.len() {
        let message = format!("the subquery returns {} columns, but {} are expected", columns.len(), names.len());
        return Err(Error::new(SqlState::SYNTAX_ERROR, message).into());
    }
    if names.len() > columns.len() {
        let message = format!("{called:?} has {} columns, but the alias names {}", columns.len(), names.len());
        return Err(Error::new(SqlState::INVALID_COLUMN_REFERENCE, message).into());
    }
    for (column, name) in columns.iter_mut().zip(names) {
        column.name.clone_from(name);
    }
    Ok(())
}

/// A scan of the table that a statement writes. Each row has its key as an additional last column, which has no name.
pub(super) fn target(table: &Arc<Table>, alias: &str) -> From {
    let mut scan = Scan::all(Arc::clone(table), alias.to_string());
    scan.columns.push(table.columns.len());
    From { node: Node::Scan(Box::new(scan)), scope: Scope::of_table(table, alias) }
}

/// A sequence as a table of one row.
fn state_of(sequence: &QualifiedName) -> Result<Query> {
    let call = |function| super::call::built_in(function, [Typed::constant(sequence.to_sql().into())]);
    let all = [
        ("last_value", call("last value")?),
        ("log_cnt", Typed::constant(0.into())),
        ("is_called", call("is called")?),
    ];
    let (columns, row): (Vec<_>, _) = all
        .into_iter()
        .map(|(name, Typed { expr, datatype, adapts, modifiers })| {
            (Output { name: name.into(), datatype, adapts, modifiers }, expr)
        })
        .unzip();
    Ok(Query { node: Node::Values { rows: vec![row], width: columns.len() }, columns })
}
