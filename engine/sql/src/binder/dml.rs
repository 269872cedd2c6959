//! Binds INSERT, UPDATE and DELETE: the affected rows as a query, and the expressions for their new values.

use std::borrow::Cow;
use std::sync::Arc;

use super::from::{From, target};
use super::once::extend;
use super::query::check_width;
use super::scope::{Named, Scope};
use super::typed::{Typed, assign};
use super::{Binder, Check, Context, Result};
use crate::algebra::{Expr, JoinKind, Node};
use crate::error::{Error, SqlState};
use crate::functions::Function;
use crate::schema::{Event, Identity, Modifiers, Privilege, Rule, Table};
use crate::syntax::ast;
use crate::types::Column;

/// The table that a statement writes, with its CHECK constraints.
#[derive(Clone, Debug)]
pub(crate) struct Target {
    pub table: Arc<Table>,
    pub checks: Vec<Check>,
    /// Whether one of `checks` calls a routine, which may read tables, or one of `policies` may read tables.
    pub checks_call_routines: bool,
    /// `None` if row-level security checks no written row.
    pub policies: Option<Box<super::PolicyChecks>>,
    /// The generated and hidden columns, in the order of their evaluation.
    pub generated: Vec<Set>,
    pub triggers: Option<Arc<super::Triggers>>,
    /// The columns for which COPY has neither a value nor a default.
    pub left_out: Vec<usize>,
}

impl Target {
    /// Without the checks that [spare](Check::spares) the values in the `kept` columns.
    #[inline]
    pub fn keeping(&self, kept: &[usize]) -> Cow<'_, Self> {
        if kept.is_empty() { Cow::Borrowed(self) } else { self.sparing(|column| kept.contains(&column)) }
    }

    /// Like [`Target::keeping`]. A generated column gets a new value in any case.
    pub fn sparing(&self, is_kept: impl Fn(usize) -> bool) -> Cow<'_, Self> {
        let is_old = |column| is_kept(column) && !self.table.extras.generated.contains_key(&column);
        if !self.checks.iter().any(|check| check.spares(is_old)) {
            return Cow::Borrowed(self);
        }
        let mut target = self.clone();
        target.checks.retain(|check| !check.spares(is_old));
        Cow::Owned(target)
    }

    /// Without the checks and policies that call a volatile function, for a pass over rows that another pass checks.
    pub fn without_effects(&self) -> Self {
        let mut target = self.clone();
        target.checks.retain(|check| !check.condition.has_effects());
        let policies = target.policies.iter_mut().flat_map(|policies| policies.conditions_mut());
        for condition in policies.filter(|condition| condition.has_effects()) {
            *condition = Expr::Constant(true.into());
        }
        target
    }

    pub fn has_before_row_trigger(&self, event: Event) -> bool {
        let mut all = self.triggers.iter().flat_map(|triggers| &triggers.all).map(|armed| &armed.trigger);
        all.any(|trigger| trigger.is_before && trigger.is_for_each_row && trigger.events.contains(&event))
    }
}

/// The RETURNING clause.
#[derive(Clone, Debug)]
pub(crate) struct Returning {
    pub columns: Vec<Column>,
    pub modifiers: Vec<Modifiers>,
    pub exprs: Vec<Expr>,
}

#[derive(Clone, Debug)]
pub(crate) struct Insert {
    pub target: Target,
    /// Gives complete rows of the table, defaults included.
    pub source: Node,
    /// The columns whose values [have their domain](has_domain) already.
    pub kept: Vec<usize>,
    pub conflict: Option<OnConflict>,
    /// Reads the new row.
    pub returning: Option<Returning>,
}

/// A column position and its new value.
type Set = (usize, Expr);

/// The list of SET.
#[derive(Clone, Debug, Default)]
pub(crate) struct Assignments {
    /// The queries that set several columns. Each gives a row value, which `values` read as a further column of the input.
    pub queries: Vec<Expr>,
    pub values: Vec<Set>,
    /// The columns with a domain that keep their values, or get ones that [have it](has_domain) already.
    pub kept: Vec<usize>,
}

impl Assignments {
    pub fn columns(&self) -> Vec<usize> {
        self.values.iter().map(|(column, _)| *column).collect()
    }

    pub fn exprs(&self) -> impl Iterator<Item = &Expr> {
        self.queries.iter().chain(self.values.iter().map(|(_, value)| value))
    }
}

#[derive(Clone, Debug)]
pub(crate) struct OnConflict {
    /// The unique keys whose conflicts are handled: indexes by position, `None` for the primary key. If empty, all
    /// keys.
    pub keys: Vec<Option<usize>>,
    /// DO UPDATE: the assignments and the WHERE condition. Both read the existing row, followed by the proposed row
    /// (`excluded`). `None` is DO NOTHING.
    pub update: Option<(Assignments, Option<Expr>)>,
}

#[derive(Clone, Debug)]
pub(crate) struct Update {
    pub target: Target,
    /// Gives the old row, its key, the new values of `columns`, and then the columns of the tables in FROM.
    pub source: Node,
    /// The assigned columns.
    pub columns: Vec<usize>,
    /// Reads the new row, followed by the columns of the tables in FROM.
    pub returning: Option<Returning>,
}

#[derive(Clone, Debug)]
pub(crate) struct Delete {
    pub target: Target,
    /// Gives the row, its key, and then the columns of the tables in USING.
    pub source: Node,
    /// Reads the old row, followed by the columns of the tables in USING.
    pub returning: Option<Returning>,
}

impl Binder<'_> {
    pub fn target(&self, table: Arc<Table>) -> Result<Target> {
        let mut checks = Vec::with_capacity(table.checks.len());
        for (position, column) in table.columns.iter().enumerate() {
            for mut check in self.domain_checks(column)? {
                check.condition.map_columns(&mut |_| position);
                checks.push(check);
            }
        }
        for check in &table.checks {
            let condition = crate::syntax::parse_expression(&check.condition)?;
            let rule = Rule::TableCheck { table: table.qualified_name(), name: check.name.clone() };
            let is_unvalidated = table.options(&check.name).is_unvalidated;
            checks.push(Check { rule, condition: self.check(&table, &condition)?, is_unvalidated });
        }
        let mut checks_call_routines = false;
        for Check { condition, .. } in &checks {
            condition
                .walk(0, &mut |_, expr| checks_call_routines |= matches!(expr, Expr::Call(Function::Routine(_), _)));
        }
        Ok(Target {
            generated: self.generated(&table)?,
            table,
            checks,
            checks_call_routines,
            policies: None,
            triggers: None,
            left_out: Vec::new(),
        })
    }

    /// The bound DEFAULT of a column; NULL if it has none. A generated column does not inherit the default of its domain.
    pub fn default_of(&self, table: &Table, column: usize) -> Result<Expr> {
        match &table.columns[column].default {
            None if table.extras.generated.contains_key(&column) => Ok(Expr::Constant(crate::types::Value::Null)),
            None => {
                match self.domains(&table.columns[column])?.iter().find(|domain| domain.columns[0].default.is_some()) {
                    Some(domain) => self.default_of(domain, 0),
                    None => Ok(Expr::Constant(crate::types::Value::Null)),
                }
            }
            Some(text) => self.default(table, column, &crate::syntax::parse_expression(text)?),
        }
    }

    pub fn insert(&self, insert: &ast::Insert) -> Result<Insert> {
        let updates = insert.conflict.as_ref().is_some_and(|conflict| conflict.update.is_some());
        let names_key = insert.conflict.as_ref().is_some_and(|conflict| conflict.target != ast::ConflictTarget::Any);
        let table = self.table(
            &insert.table,
            [(Privilege::Insert, true), (Privilege::Update, updates), (Privilege::Select, names_key)],
        )?;
        let mut positions = Vec::with_capacity(insert.columns.len());
        for name in &insert.columns {
            let position = table.column_position(name)?;
            if positions.contains(&position) {
                let message = format!("column {name:?} is named twice");
                return Err(Error::new(SqlState::DUPLICATE_COLUMN, message).into());
            }
            positions.push(position);
        }
        let named = !positions.is_empty();
        if !named {
            positions = (0..table.columns.len()).filter(|&position| !table.columns[position].dropped).collect();
        }
        // With a column list, its length must match. Without one, missing values at the end become defaults, as in
        // PostgreSQL.
        let fits = |count: usize| -> Result<()> {
            if count > positions.len() || named && count < positions.len() {
                let message = format!("a row has {count} values for {} columns", positions.len());
                return Err(Error::new(SqlState::SYNTAX_ERROR, message).into());
            }
            Ok(())
        };
        // Each row starts with the defaults, and the given values replace some of them.
        let mut defaults = Vec::with_capacity(table.columns.len());
        for position in 0..table.columns.len() {
            defaults.push(self.default_of(&table, position)?);
        }
        let (width, mut kept) = (table.columns.len(), Vec::new());
        let source = match &insert.source {
            ast::Source::Default => Node::Values { rows: vec![defaults], width },
            ast::Source::Values(values) => {
                let scope = Scope::default();
                let scoped = self.scoped(&scope, Context::default(), "VALUES");
                let mut rows = Vec::with_capacity(values.len());
                let mut with_domain = std::collections::BTreeMap::<usize, usize>::new();
                // Without a column list a row may be short, but then all rows must be.
                for row in values {
                    check_width(values, row)?;
                }
                for values in values {
                    let values = &*scoped.spread(values);
                    fits(values.len())?;
                    let mut row = defaults.clone();
                    self.budget.grow(1)?;
                    for (&position, value) in positions.iter().zip(values) {
                        if let Some(value) = value {
                            check_generated(&table, position, insert.overrides)?;
                            let typed = scoped.bind(value)?;
                            if has_domain(&typed, &table, position) {
                                *with_domain.entry(position).or_default() += 1;
                            }
                            row[position] =
                                assign(typed, &table, position).map_err(|error| error.at(value.position()))?;
                        }
                    }
                    rows.push(row);
                }
                kept.extend(with_domain.into_iter().filter(|(_, count)| *count == rows.len()).map(|(at, _)| at));
                Node::Values { rows, width }
            }
            ast::Source::Query(query) => {
                let query = self.query(query)?;
                fits(query.columns.len())?;
                let mut exprs = defaults;
                for (index, (&position, from)) in positions.iter().zip(&query.columns).enumerate() {
                    let value = from.typed(Expr::Column(index));
                    check_generated(&table, position, insert.overrides)?;
                    kept.extend(has_domain(&value, &table, position).then_some(position));
                    exprs[position] = assign(value, &table, position)?;
                }
                super::select::project(query.node, exprs)
            }
        };
        let alias = insert.alias.as_deref().unwrap_or(table.bare_name());
        let scope = Scope::of_table(&table, alias);
        let conflict = insert.conflict.as_ref().map(|conflict| self.conflict(conflict, &table, alias)).transpose()?;
        let returning = self.returning(insert.returning.as_deref(), &table, &scope)?;
        let (reads, mut target) = (self.reads_target.take() || names_key, self.written(Arc::clone(&table))?);
        if let Some(guard) = self.guard(&table)? {
            guard.insert(&mut target, reads, updates)?;
        }
        Ok(Insert { target, source, kept, conflict, returning })
    }

    fn conflict(&self, conflict: &ast::Conflict, table: &Table, alias: &str) -> Result<OnConflict> {
        let keys = match &conflict.target {
            // DO UPDATE updates the row of a certain key, whereas DO NOTHING can apply to any.
            ast::ConflictTarget::Any if conflict.update.is_some() => {
                let message = "ON CONFLICT DO UPDATE must say which columns conflict";
                return Err(Error::new(SqlState::SYNTAX_ERROR, message).into());
            }
            ast::ConflictTarget::Any => Vec::new(),
            ast::ConflictTarget::Columns(names) => {
                // The columns may be listed in any order, and several unique keys may consist of them.
                let mut wanted = names.iter().map(|name| table.column_position(name)).collect::<Result<Vec<_>>>()?;
                wanted.sort_unstable();
                wanted.dedup();
                let same = |mut columns: Vec<usize>| {
                    columns.sort_unstable();
                    columns == wanted
                };
                let mut keys = Vec::new();
                if !table.primary_key.is_empty() && same(table.primary_key.clone()) {
                    keys.push(None);
                }
                for (position, index) in table.indexes.iter().enumerate() {
                    if table.is_key(index) && same(index.columns.iter().map(|by| by.column).collect()) {
                        keys.push(Some(position));
                    }
                }
                if keys.is_empty() {
                    let message =
                        format!("table {:?} has no unique key over {}", table.qualified_name(), names.join(", "));
                    return Err(Error::new(SqlState::INVALID_COLUMN_REFERENCE, message).into());
                }
                keys
            }
            ast::ConflictTarget::Expressions(keys, condition) => {
                self.arbiters(table, alias, keys, condition.as_ref())?
            }
            ast::ConflictTarget::Constraint(name) => {
                let index = table.indexes.iter().position(|index| table.is_key(index) && index.name == *name);
                if index.is_none() && (table.primary_key.is_empty() || *name != table.primary_key_name()) {
                    let message = format!("table {:?} has no unique constraint {name:?}", table.qualified_name());
                    return Err(Error::new(SqlState::UNDEFINED_OBJECT, message).into());
                }
                vec![index]
            }
        };
        let Some((assignments, filter)) = &conflict.update else { return Ok(OnConflict { keys, update: None }) };
        let width = table.columns.len();
        let mut scope = Scope::of_table(table, alias);
        // `merged` hides the columns of `excluded` from bare names, which therefore mean the existing row.
        let excluded = Scope::of_table(table, "excluded").columns.into_iter();
        let excluded = excluded.map(|column| Named { merged: true, ..column }).collect();
        scope.append(Scope { columns: excluded, ..Scope::default() }, width);
        let scoped = self.scoped(&scope, Context::default(), "DO UPDATE");
        let set = self.assignments(assignments, table, scoped, 2 * width)?;
        let filter = filter.as_ref().map(|filter| scoped.condition(filter, "WHERE")).transpose()?;
        Ok(OnConflict { keys, update: Some((set, filter)) })
    }

    /// Binds SET over input rows with `width` columns.
    pub(super) fn assignments(
        &self,
        assignments: &[ast::Assignment],
        table: &Table,
        scoped: super::expression::Scoped<'_, '_>,
        width: usize,
    ) -> Result<Assignments> {
        let (mut set, mut copied) = (Assignments::default(), Vec::new());
        let position_of = |name: &str, earlier: &[Set]| -> Result<usize> {
            let position = table.column_position(name)?;
            if earlier.iter().any(|(other, _)| *other == position) {
                let message = format!("column {name:?} is set twice");
                return Err(Error::new(SqlState::DUPLICATE_COLUMN, message).into());
            }
            Ok(position)
        };
        for assignment in assignments {
            match assignment {
                ast::Assignment::Value(name, None) => {
                    let position = position_of(name, &set.values)?;
                    set.values.push((position, self.default_of(table, position)?));
                }
                ast::Assignment::Value(name, Some(value)) => {
                    let position = position_of(name, &set.values)?;
                    check_generated(table, position, false)?;
                    let typed = scoped.bind(value)?;
                    copied.extend(has_domain(&typed, table, position).then_some(position));
                    let expr = assign(typed, table, position).map_err(|error| error.at(value.position()))?;
                    set.values.push((position, expr));
                }
                ast::Assignment::Query(names, query) => {
                    let (row, fields) =
                        scoped.row_of_query(query, names.len(), &Expr::Column(width + set.queries.len()))?;
                    set.queries.push(row);
                    for (name, field) in names.iter().zip(fields) {
                        let position = position_of(name, &set.values)?;
                        check_generated(table, position, false)?;
                        copied.extend(has_domain(&field, table, position).then_some(position));
                        set.values.push((position, assign(field, table, position)?));
                    }
                }
            }
        }
        let is_kept = |at: &usize| copied.contains(at) || set.values.iter().all(|(assigned, _)| assigned != at);
        let with_domain = (0..table.columns.len()).filter(|&at| table.columns[at].details.domain.is_some());
        set.kept = with_domain.filter(is_kept).collect();
        Ok(set)
    }

    pub fn update(&self, update: &ast::Update) -> Result<Update> {
        let table = self.table(&update.table, [(Privilege::Update, true)])?;
        let alias = update.alias.as_deref().unwrap_or(table.bare_name());
        let width = table.columns.len();
        let (mut source, (columns, kept, scope)) =
            self.with(&update.with, update.recursive, Context::default(), &|context| {
                let others = (&update.from[..], update.filter.as_ref());
                let From { node, scope } = self.joined(&table, alias, others, context)?;
                let scoped = self.scoped(&scope, context, "UPDATE");
                let set = self.assignments(&update.assignments, &table, scoped, node.width())?;
                self.require_select(&table, set.exprs())?;
                let (columns, values): (Vec<usize>, Vec<Expr>) = set.values.into_iter().unzip();
                // The old row and its key stay in front; the new values go between these and the columns of other tables.
                let (stays, rest) = ((0..=width).map(Expr::Column), (width + 1..node.width()).map(Expr::Column));
                let source =
                    super::select::project(extend(node, set.queries), stays.chain(values).chain(rest).collect());
                Ok((source, (columns, set.kept, scope)))
            })?;
        let returning = self.returning(update.returning.as_deref(), &table, &without_key(scope, width))?;
        let mut target = self.written(Arc::clone(&table))?;
        if let Cow::Owned(keeping) = target.keeping(&kept) {
            target = keeping;
        }
        let reads = self.reads_target.take();
        if let Some(guard) = self.guard(&table)? {
            guard.update(&mut target, &mut source, reads)?;
        }
        Ok(Update { target, source, columns, returning })
    }

    pub fn delete(&self, delete: &ast::Delete) -> Result<Delete> {
        let table = self.table(&delete.table, [(Privilege::Delete, true)])?;
        let alias = delete.alias.as_deref().unwrap_or(table.bare_name());
        let (mut source, scope) = self.with(&delete.with, delete.recursive, Context::default(), &|context| {
            let others = (&delete.using[..], delete.filter.as_ref());
            let From { node, scope } = self.joined(&table, alias, others, context)?;
            Ok((node, scope))
        })?;
        let returning =
            self.returning(delete.returning.as_deref(), &table, &without_key(scope, table.columns.len()))?;
        let reads = self.reads_target.take();
        if let Some(guard) = self.guard(&table)? {
            guard.delete(&mut source, reads)?;
        }
        Ok(Delete { target: self.written(table)?, source, returning })
    }

    /// Joins the written table with those of FROM or USING, and applies the WHERE condition.
    fn joined(
        &self,
        table: &Arc<Table>,
        alias: &str,
        (others, filter): (&[ast::From], Option<&ast::Expr>),
        context: Context<'_>,
    ) -> Result<From> {
        let mut from = target(table, alias);
        for other in others {
            from = self.join(from, other, JoinKind::Inner, &ast::JoinCondition::None, context.into())?;
        }
        // A lateral item of FROM can read the written table too.
        let (mut outer, mut joins) = (Vec::new(), &from.node);
        while let Node::Join(join) = joins {
            join.right.for_each_outer_column(&mut |column| outer.push(Expr::Column(column)));
            joins = &join.left;
        }
        self.require_select(table, &outer)?;
        let Some(filter) = filter else { return Ok(from) };
        let mut predicate = self.scoped(&from.scope, context, "WHERE").condition(filter, "WHERE")?;
        self.require_select(table, [&predicate])?;
        self.use_hidden(&mut from.node, 0, &mut predicate)?;
        Ok(From { node: Node::Filter { input: Box::new(from.node), predicate }, scope: from.scope })
    }

    /// As in PostgreSQL, a write needs SELECT only if it reads a column of its table. These columns come first in the row.
    fn require_select<'e>(&self, table: &Table, exprs: impl IntoIterator<Item = &'e Expr>) -> Result<()> {
        let mut reads = false;
        for expr in exprs {
            expr.for_each_column(&mut |column| reads |= column < table.columns.len());
        }
        self.reads_target.update(|earlier| earlier || reads);
        if reads { self.catalog.require(Privilege::Select, table.id, table.qualified_name()) } else { Ok(()) }
    }

    fn returning(&self, items: Option<&[ast::Item]>, table: &Table, scope: &Scope) -> Result<Option<Returning>> {
        let Some(items) = items else { return Ok(None) };
        let (outputs, exprs) = self.scoped(scope, Context::default(), "RETURNING").returning(items)?;
        self.require_select(table, &exprs)?;
        let modifiers = outputs.iter().map(|output| output.modifiers.clone()).collect();
        Ok(Some(Returning { columns: outputs.iter().map(super::Output::column).collect(), modifiers, exprs }))
    }
}

/// Whether a value has the domain of a column already, so that no conversion checks it.
fn has_domain(value: &Typed, table: &Table, position: usize) -> bool {
    let column = &table.columns[position];
    column.details.domain.is_some() && value.modifiers == Modifiers::of_column(column)
}

/// Fails if a column takes no value from the user.
fn check_generated(table: &Table, position: usize, overrides: bool) -> Result<()> {
    let column = &table.columns[position];
    if table.extras.generated.contains_key(&position) {
        let error = Error::new(SqlState::GENERATED_ALWAYS, format!("column {:?} is generated", column.name));
        return Err(error.with_hint("leave it out, or write DEFAULT").into());
    }
    if column.details.identity == Some(Identity::Always) && !overrides {
        let error = Error::new(SqlState::GENERATED_ALWAYS, format!("column {:?} is GENERATED ALWAYS", column.name));
        return Err(error.with_hint("write DEFAULT, or INSERT with OVERRIDING SYSTEM VALUE").into());
    }
    Ok(())
}

/// Adapts the scope to rows without the key, which follows the `width` columns of the written table.
fn without_key(mut scope: Scope, width: usize) -> Scope {
    let witnesses = scope.optional.iter_mut().flat_map(|optional| &mut optional.witness);
    for position in scope.columns.iter_mut().map(|column| &mut column.position).chain(witnesses) {
        if *position > width {
            *position -= 1;
        }
    }
    scope
}
