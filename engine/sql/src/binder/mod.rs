//! Binding: turns syntax into a plan, with names resolved against the schema and types checked.
//!
//! The plan is the plainest one: full scans, filters above them, and nested loops. The optimizer makes it fast. Each
//! query has a [`Scope`], the columns that its expressions can name; a column of an enclosing query is addressed by
//! how many levels out it is. Types follow PostgreSQL: a text literal or text parameter takes on the type that its
//! context asks for.

mod additions;
mod aggregate;
mod call;
mod cast;
mod check;
mod choices;
mod dml;
mod expression;
mod from;
mod generated;
mod grouping;
mod listing;
mod load;
mod locals;
mod locks;
mod merge;
mod once;
mod operator;
mod optional;
mod policy;
mod probe;
mod query;
mod records;
mod reference;
mod rivals;
mod routine;
mod row;
mod scope;
mod select;
mod signature;
mod stages;
mod stored;
mod strings;
mod trigger;
mod typed;
mod volatility;
mod window;

use std::cell::{Cell, OnceCell, RefCell};
use std::collections::BTreeSet;
use std::sync::Arc;

use crate::algebra::{BYTES_PER_PART, Expr, Node, PlanBudget};
use crate::catalog::{Catalog, View};
use crate::error::{Error, Failure, SqlState};
use crate::functions::Registry;
use crate::functions::environment::Environment;
use crate::locking::need_listing;
use crate::names::QualifiedName;
use crate::schema::{Binding, Modifiers, Privilege, Table};
use crate::settings::Variables;
use crate::syntax::edition::Edition;
use crate::syntax::{ast, parse_query};
use crate::system::Listing;
use crate::types::{Column, DataType, Dialect};

pub(crate) use check::Check;
pub(crate) use choices::Choices;
pub(crate) use dml::{Assignments, Delete, Insert, OnConflict, Returning, Target, Update};
pub(crate) use load::Load;
pub(crate) use locals::Locals;
pub(crate) use merge::{Merge, Merging};
pub(crate) use policy::{PolicyCheck, PolicyChecks};
pub(crate) use routine::Invocation;
pub(crate) use stored::{Examined, Rename};
pub(crate) use trigger::{Armed, Reaction, TSVECTOR_TRIGGER, Triggers};

use locks::Locks;
use scope::Scope;
use typed::Typed;

type Result<T> = std::result::Result<T, Failure>;

/// The maximum nesting of operators, queries and views in a statement, views expanded. It bounds the recursion.
const MAX_DEPTH: usize = 700;
/// The maximum nesting of views in views.
const MAX_VIEWS: usize = 16;
/// The most columns of a query or a join. PostgreSQL's protocol counts columns in 16 bits.
const MAX_COLUMNS: usize = 65_535;

/// Binds one statement.
pub(crate) struct Binder<'a> {
    catalog: &'a Catalog<'a>,
    functions: &'a Registry,
    /// The types of the parameters; `None` for a NULL, which has no type.
    params: &'a [Option<DataType>],
    next_common: Cell<usize>,
    /// How many expressions have got a [tag](Binder::tag).
    tags: Cell<usize>,
    depth: Cell<usize>,
    views: Cell<usize>,
    /// Whether the plan contains the rows of a system table. Such a plan must not be cached, since the catalog keys
    /// that it was made from do not cover these rows.
    momentary: Cell<bool>,
    /// Whether the plan asks for explicit locks, or uses a sequence.
    has_locks: Cell<bool>,
    /// The session's settings, which system tables show.
    variables: Option<&'a Variables>,
    /// That of the session, or of the table or view whose text is being bound.
    dialect: Cell<Dialect>,
    /// That of the running routine, or of the stored text that is being bound.
    edition: Cell<Edition>,
    listing: OnceCell<Arc<Listing>>,
    /// Whether system tables with lookups get placeholders, which the caller replaces.
    defers_rows: Cell<bool>,
    /// The variables of the routine that the statement belongs to.
    locals: Option<&'a Locals<'a>>,
    stages: stages::Stages,
    is_in_stored: Cell<bool>,
    /// Whether the rows go to a routine or a later stage, and not to the client.
    is_internal: Cell<bool>,
    /// Whether the write that is being bound reads a column of its table.
    reads_target: Cell<bool>,
    /// Whether a cast to a domain has been bound. It leaves no trace in an expression while the domain has no constraint.
    casts_to_domain: Cell<bool>,
    /// The conditions of policies that are being bound, each with the numbers of its table and its user.
    open_policies: RefCell<Vec<(u32, u32, String)>>,
    pub uses: routine::Uses,
    pub budget: PlanBudget<'a>,
}

pub(crate) struct Query {
    pub node: Node,
    pub columns: Vec<Output>,
}

/// An output column of a query.
#[derive(Clone, Debug)]
pub(crate) struct Output {
    pub name: String,
    pub datatype: Option<DataType>,
    /// Whether all values are text literals, which can still take on another type.
    pub adapts: bool,
    pub modifiers: Modifiers,
}

impl From<Column> for Output {
    fn from(Column { name, datatype }: Column) -> Self {
        Self { name, datatype, adapts: false, modifiers: Modifiers::default() }
    }
}

impl Output {
    pub fn column(&self) -> Column {
        Column { name: self.name.clone(), datatype: self.datatype }
    }

    /// The column of a table or view that holds it.
    pub fn stored(&self) -> crate::schema::Column {
        self.modifiers.column(&self.name, self.datatype.unwrap_or(DataType::Text))
    }

    /// Makes it a text if it has only literals and NULLs. PostgreSQL does so before another query reads the column.
    fn settle(&mut self) {
        (self.datatype, self.adapts) = (self.datatype.or(Some(DataType::Text)), false);
    }

    /// An expression of its type.
    fn typed(&self, expr: Expr) -> Typed {
        Typed { expr, datatype: self.datatype, adapts: self.adapts, modifiers: self.modifiers.clone() }
    }
}

/// The surroundings of a query: everything outside of it that it can name.
#[derive(Clone, Copy, Default)]
struct Context<'c> {
    /// The enclosing query, if there is one.
    outer: Option<&'c Outer<'c>>,
    /// The visible common tables, innermost first.
    ctes: Option<&'c Ctes<'c>>,
    /// Inside a view: the numbers of columns that its tables had when it was created. `*` expands to these.
    shapes: Option<&'c [(QualifiedName, usize)]>,
    locks: Locks<'c>,
    /// In the FROM of a SELECT: its [`optional::whole_rows`].
    whole_rows: Option<&'c BTreeSet<&'c str>>,
}

impl<'c> Context<'c> {
    /// The query `level` levels out; 1 is the directly enclosing one.
    fn outer_at(self, level: usize) -> Option<&'c Outer<'c>> {
        let mut outer = self.outer;
        for _ in 1..level {
            outer = outer.and_then(|outer| outer.outer);
        }
        outer
    }
}

/// An enclosing query, whose current row is constant for the inner one.
#[expect(clippy::struct_field_names, reason = "one of them is further out")]
struct Outer<'c> {
    scope: &'c Scope,
    outer: Option<&'c Outer<'c>>,
    /// The aggregates of that query, where its clause allows any.
    aggregates: Option<&'c aggregate::Aggregates>,
}

/// A visible common table, in a linked list.
struct Ctes<'c> {
    name: &'c str,
    id: usize,
    columns: &'c [Output],
    parent: Option<&'c Ctes<'c>>,
}

impl<'a> Binder<'a> {
    pub fn new(catalog: &'a Catalog<'a>, functions: &'a Registry, params: &'a [Option<DataType>]) -> Self {
        Self {
            catalog,
            functions,
            params,
            next_common: Cell::default(),
            tags: Cell::default(),
            depth: Cell::default(),
            views: Cell::default(),
            momentary: Cell::default(),
            has_locks: Cell::default(),
            variables: None,
            dialect: Cell::default(),
            edition: Cell::default(),
            listing: OnceCell::new(),
            defers_rows: Cell::default(),
            locals: None,
            stages: stages::Stages::default(),
            is_in_stored: Cell::default(),
            is_internal: Cell::default(),
            reads_target: Cell::default(),
            casts_to_domain: Cell::default(),
            open_policies: RefCell::default(),
            uses: routine::Uses::default(),
            budget: PlanBudget::new(catalog),
        }
    }

    /// For a part of a running statement, whose timeout applies.
    pub fn within(catalog: &'a Catalog<'a>, environment: Environment<'a>, params: &'a [Option<DataType>]) -> Self {
        let mut binder = Self::new(catalog, environment.functions, params);
        binder.budget.follow(environment);
        binder
    }

    pub fn with_variables(self, variables: &'a Variables) -> Self {
        self.edition.set(variables.edition());
        Self { variables: Some(variables), ..self.with_dialect(variables.dialect()) }
    }

    pub fn with_dialect(self, dialect: Dialect) -> Self {
        Self { dialect: Cell::new(dialect), ..self }
    }

    /// Binds a stored text.
    fn in_dialect<T>(&self, dialect: Dialect, bind: impl FnOnce() -> T) -> T {
        let outer = self.dialect.replace(dialect);
        let bound = self.as_stored(|| self.catalog.in_stored(bind));
        self.dialect.set(outer);
        bound
    }

    /// Binds a stored text, but leaves the dialect and the search for names as they are.
    fn as_stored<T>(&self, bind: impl FnOnce() -> T) -> T {
        let was_in_stored = self.is_in_stored.replace(true);
        let bound = self.in_edition(Edition::default(), bind);
        self.is_in_stored.set(was_in_stored);
        bound
    }

    fn is_postgres(&self) -> bool {
        self.dialect.get() == Dialect::Postgres
    }

    fn in_edition<T>(&self, edition: Edition, bind: impl FnOnce() -> T) -> T {
        let outer = self.edition.replace(edition);
        let bound = bind();
        self.edition.set(outer);
        bound
    }

    /// Whether the rules apply that the second [edition](crate::syntax::edition) of the dialect `postgresql` has added.
    fn is_strict(&self) -> bool {
        self.is_postgres() && self.edition.get() == Edition::Second
    }

    /// The types of the parameters.
    pub fn params(&self) -> &'a [Option<DataType>] {
        self.params
    }

    /// Whether the plan is valid for one execution only.
    pub fn is_momentary(&self) -> bool {
        self.momentary.get()
    }

    pub fn has_locks(&self) -> bool {
        self.has_locks.get()
    }

    /// Makes sure that the listing will have the locks, for a system table or function that shows them. Only a statement that runs has
    /// the settings of its session: the definition of a view needs no rows.
    fn need_locks(&self) -> Result<()> {
        if self.variables.is_some() {
            need_listing(self.catalog.txn())?;
        }
        Ok(())
    }

    pub fn query(&self, query: &ast::Query) -> Result<Query> {
        let bind = |shapes| self.bind_query(query, Context { shapes, ..Context::default() });
        match self.locals.map(Locals::binding) {
            None | Some(Binding::AtCall | Binding::Unrecorded) => bind(None),
            Some(Binding::AtCreation(shapes)) => self.catalog.in_stored(|| bind(Some(shapes))),
            Some(Binding::Doubtful) => self.catalog.with_temporary_last(|| bind(None)),
        }
    }

    /// Binds a query whose rows go to the client.
    pub fn result(&self, query: &ast::Query) -> Result<Query> {
        let Query { node, columns } = if self.is_internal.get() { self.query(query) } else { self.with_names(query) }?;
        let shown =
            columns.iter().enumerate().map(|(at, column)| self.shown(Typed::new(Expr::Column(at), column.datatype)));
        Ok(Query { node: select::project(node, shown.collect::<Result<_>>()?), columns })
    }

    fn shown(&self, typed: Typed) -> Result<Expr> {
        if self.is_internal.get() { Ok(typed.expr) } else { cast::shown(typed) }
    }

    pub fn view(&self, view: &View) -> Result<Query> {
        self.locked_view(view, Locks::default())
    }

    /// A view is stored as text, so it is parsed and bound again for each statement.
    fn locked_view(&self, view: &View, locks: Locks<'_>) -> Result<Query> {
        self.budget.grow(view.query.len() / BYTES_PER_PART)?;
        let context = Context { shapes: Some(&view.shapes), locks, ..Context::default() };
        self.catalog
            .in_view(view, || self.in_dialect(view.dialect, || self.stored_view(&parse_query(&view.query)?, context)))
    }

    /// Binds a CHECK condition over the columns of its table.
    pub fn check(&self, table: &Table, condition: &ast::Expr) -> Result<Expr> {
        let scope = Scope::of_table(table, table.bare_name());
        let scoped = self.scoped(&scope, Context::default(), "CHECK");
        let bound = self.in_dialect(table.dialect, || scoped.condition(condition, "CHECK"))?;
        Self::without_query(&bound, "CHECK")?;
        Ok(bound)
    }

    /// Binds the USING expression of ALTER COLUMN TYPE: over the columns of `before`, converted to the new type.
    pub fn conversion(&self, before: &Table, after: &Table, column: usize, using: &ast::Expr) -> Result<Expr> {
        let scope = Scope::of_table(before, before.bare_name());
        let bound = self.scoped(&scope, Context::default(), "USING").bind(using)?;
        let bound = typed::assign(bound, after, column)?;
        Self::without_query(&bound, "USING")?;
        Ok(bound)
    }

    /// Binds the DEFAULT of a column. It cannot name columns.
    pub fn default(&self, table: &Table, column: usize, default: &ast::Expr) -> Result<Expr> {
        let scope = Scope::default();
        let scoped = self.scoped(&scope, Context::default(), "DEFAULT");
        let bound = self.in_dialect(table.dialect, || scoped.bind(default))?;
        let bound = typed::assign(bound, table, column)?;
        Self::without_query(&bound, "DEFAULT")?;
        Ok(bound)
    }

    fn without_query(expr: &Expr, clause: &str) -> Result<()> {
        let (mut queries, mut params) = (false, false);
        expr.walk(0, &mut |_, expr| {
            queries |= matches!(expr, Expr::Subquery(_));
            params |= matches!(expr, Expr::Parameter(_));
        });
        if queries {
            return Err(Error::unsupported(format!("a subquery in {clause}")).into());
        }
        if params {
            let message = format!("parameters are not allowed in {clause}");
            return Err(Error::new(SqlState::UNDEFINED_PARAMETER, message).into());
        }
        Ok(())
    }

    /// The table that a statement writes, with the privileges that it needs.
    fn table(&self, name: &ast::Name, needs: impl IntoIterator<Item = (Privilege, bool)>) -> Result<Arc<Table>> {
        let table = self.catalog.must_table(name)?;
        if table.extras.view.is_some() {
            let error =
                Error::new(SqlState::WRONG_OBJECT_TYPE, format!("{:?} is a materialized view", table.qualified_name()));
            return Err(error.with_hint("only REFRESH changes its rows").into());
        }
        for (privilege, _) in needs.into_iter().filter(|(_, is_needed)| *is_needed) {
            self.catalog.require(privilege, table.id, table.qualified_name())?;
        }
        Ok(table)
    }

    /// Runs `f` one nesting level deeper, and fails if that is too deep for the stack. All recursion passes through here, so
    /// this is also where binding is counted.
    fn deeper<T>(&self, f: impl FnOnce() -> Result<T>) -> Result<T> {
        self.budget.grow(1)?;
        self.depth.set(self.depth.get() + 1);
        self.uses.depth.update(|deepest| deepest.max(self.depth.get()));
        if self.depth.get() > MAX_DEPTH {
            let message = format!("the statement is nested too deeply, views included: at most {MAX_DEPTH} levels");
            return Err(Error::new(SqlState::STATEMENT_TOO_COMPLEX, message).into());
        }
        let result = f();
        self.depth.set(self.depth.get() - 1);
        // `f` may have copied its operands, and the next level may copy these copies.
        if result.is_ok() {
            self.budget.grow(0)?;
        }
        result
    }

    fn scoped<'s>(
        &'s self,
        scope: &'s Scope,
        context: Context<'s>,
        clause: &'static str,
    ) -> expression::Scoped<'s, 'a> {
        // A subquery in an expression locks only what it asks for itself.
        let context = Context { locks: Locks::default(), ..context };
        expression::Scoped { binder: self, scope, context, aliases: &[], aggregates: None, clause }
    }

    fn common_id(&self) -> usize {
        let id = self.next_common.get();
        self.next_common.set(id + 1);
        id
    }
}

/// Fails if a clause has too many columns.
fn check_columns(count: usize, clause: &str) -> Result<()> {
    if count <= MAX_COLUMNS {
        return Ok(());
    }
    let error = Error::new(SqlState::TOO_MANY_COLUMNS, format!("{clause} has more than {MAX_COLUMNS} columns"));
    Err(error.with_hint("name only the columns that you need").into())
}
