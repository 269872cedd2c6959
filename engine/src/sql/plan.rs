//! Planned statements. A plan can run any number of times, as long as the schema stays the same.

mod types;

use std::borrow::Cow;

use super::algebra::Node;
use super::ast::{self, Statement};
use super::binder::{Binder, Delete, Insert, Merge, Output as Named, Query, Returning, Update};
use super::catalog::{Catalog, Object, Seen, is_unchanged};
use super::ddl;
use super::dml::{self, Writing, Written};
use super::error::{Error, Failure};
use super::executor::{self, Clock, Profile, Rows, Settings, Spill};
use super::explain::explain;
use super::functions::Registry;
use super::locking;
use super::optimizer::{self, Facts};
use super::output::{Output, Write};
use super::settings::Variables;
use super::types::{Column, DataType, Dialect, Value};
use crate::latch::Latch;
use crate::mvcc::{Snapshot, Transaction};

#[derive(Clone, Copy, Debug)]
pub struct Options {
    /// Whether to run the optimizer. Tests switch it off to compare results.
    pub optimize: bool,
    pub settings: Settings,
}

impl Default for Options {
    fn default() -> Self {
        Self { optimize: true, settings: Settings::default() }
    }
}

/// What a statement needs besides its transaction.
#[derive(Clone, Copy)]
pub struct Environment<'a> {
    pub functions: &'a Registry,
    pub options: Options,
    /// The session's settings, for SHOW; `None` shows those of a new session.
    pub variables: Option<&'a Variables>,
    /// Where to put temporary files; `None` limits statements to memory.
    pub spill: Option<&'a dyn Spill>,
    /// The clock for EXPLAIN ANALYZE; without one it shows no times.
    pub clock: Option<Clock>,
}

impl<'a> Environment<'a> {
    fn variables(&self) -> Cow<'a, Variables> {
        let fresh = || Variables::new(self.options, Settings::UNLIMITED);
        self.variables.map_or_else(|| Cow::Owned(fresh()), Cow::Borrowed)
    }

    pub(super) fn dialect(&self) -> Dialect {
        self.variables.map_or(Dialect::Orrery, Variables::dialect)
    }

    pub fn context(&self, txn: &'a dyn Transaction, params: &'a [Value]) -> executor::Context<'a> {
        let context =
            executor::Context::new(txn, params).with_settings(self.options.settings).with_variables(self.variables);
        match self.spill {
            Some(spill) => context.with_spill(spill),
            None => context,
        }
    }
}

/// A planned statement. It fits certain parameter types and a certain schema, see [`Plan::is_valid`].
#[derive(Clone, Debug)]
pub struct Plan {
    body: Body,
    /// The catalog entries that the plan depends on.
    seen: Seen,
    /// The last snapshot at which `seen` was found unchanged; saves the check for statements with the same schema.
    current: Latch<Option<Snapshot>>,
    /// The parameter types; `None` for a parameter that was NULL.
    params: Vec<Option<DataType>>,
    /// The plan contains data, such as rows of a system table, and must not be reused.
    momentary: bool,
    optimized: bool,
    pub(super) dialect: Dialect,
    /// Whether it asks for explicit locks, or uses a sequence.
    has_locks: bool,
}

#[derive(Clone, Debug)]
enum Body {
    Query {
        node: Node,
        columns: Vec<Column>,
    },
    Insert(Insert),
    Update(Update),
    Delete(Delete),
    Merge(Merge),
    Explain {
        analyze: bool,
        body: Box<Self>,
    },
    /// Executed from the syntax tree: schema changes and the like.
    Direct(ast::Node),
}

type Result<T> = std::result::Result<T, Failure>;

/// Plans and runs a statement. If it fails, its writes are rolled back, but not those of earlier statements.
///
/// # Panics
/// If the statement controls the transaction (BEGIN, COMMIT and the like); sessions handle those.
pub fn execute(statement: &Statement, params: &[Value], txn: &mut impl Transaction) -> Result<Output> {
    execute_with(Options::default(), statement, params, txn)
}

/// Like [`execute`], with options.
///
/// # Panics
/// As [`execute`].
pub fn execute_with(
    options: Options,
    statement: &Statement,
    params: &[Value],
    txn: &mut impl Transaction,
) -> Result<Output> {
    let functions = Registry::default();
    let types: Vec<Option<DataType>> = params.iter().map(Value::datatype).collect();
    let environment = Environment { functions: &functions, options, variables: None, spill: None, clock: None };
    Plan::new(statement, &types, txn, environment)?.execute(params, txn, environment)
}

impl Plan {
    /// Plans a statement for these parameter types; `None` is the type of NULL.
    ///
    /// # Panics
    /// If the statement controls the transaction.
    pub fn new(
        Statement { node, .. }: &Statement,
        params: &[Option<DataType>],
        txn: &dyn Transaction,
        environment: Environment<'_>,
    ) -> Result<Self> {
        let catalog = Catalog::new(txn);
        let variables = environment.variables();
        let binder = Binder::new(&catalog, environment.functions, params).with_variables(&variables);
        let facts = Facts::new(&catalog);
        // The optimizer goes on with defaults when statistics cannot be read; the failure surfaces here.
        let body = Body::new(node, &binder, &facts, environment)?;
        if let Some(failure) = facts.into_failure() {
            return Err(failure);
        }
        let computed = matches!(node, ast::Node::Show(_) | ast::Node::Types(_));
        let momentary = binder.is_momentary() || computed || matches!(body, Body::Direct(_));
        let (optimized, has_locks) = (environment.options.optimize, binder.has_locks());
        let (seen, current) = (catalog.into_seen(), Latch::new(txn.snapshot()));
        Ok(Self {
            body,
            seen,
            current,
            params: params.to_vec(),
            momentary,
            optimized,
            dialect: variables.dialect(),
            has_locks,
        })
    }

    /// Whether the plan can be reused: for these parameters, for the schema that the transaction sees, and with these
    /// options.
    pub fn is_valid(&self, params: &[Value], txn: &dyn Transaction, options: Options) -> Result<bool> {
        let fits = |(planned, given): (&Option<DataType>, &Value)| match given.datatype() {
            // NULL fits any type.
            None => true,
            given => *planned == given,
        };
        Ok(!self.momentary
            && self.optimized == options.optimize
            && self.params.len() == params.len()
            && self.params.iter().zip(params).all(fits)
            && self.is_current(txn)?)
    }

    /// Whether the catalog entries that the plan depends on are unchanged.
    fn is_current(&self, txn: &dyn Transaction) -> Result<bool> {
        let snapshot = txn.snapshot();
        if let (Some(snapshot), Some(current)) = (&snapshot, &*self.current.read())
            && snapshot.has_schema_of(current)
        {
            return Ok(true);
        }
        let current = is_unchanged(&self.seen, txn)?;
        if current && snapshot.is_some() {
            *self.current.write() = snapshot;
        }
        Ok(current)
    }

    /// The result columns, if the statement returns rows.
    pub fn columns(&self) -> Option<&[Column]> {
        self.body.columns()
    }

    /// Runs the plan. If it fails, its writes are rolled back, but not those of earlier statements.
    pub fn execute(&self, params: &[Value], txn: &mut dyn Transaction, environment: Environment<'_>) -> Result<Output> {
        let savepoint = txn.savepoint();
        let result = self.body.run(params, &mut *txn, environment);
        if result.is_err() {
            txn.rollback_to(savepoint);
        }
        result
    }

    /// Whether the rows of a query may leave for the client while it runs. The statement then cannot run again, so it
    /// needs its locks first.
    pub(crate) fn streams(&self, txn: &dyn Transaction) -> Result<bool> {
        let streams = !self.has_locks && matches!(self.body, Body::Query { .. });
        match txn.claims().filter(|_| streams) {
            Some(claims) if claims.lacks_locks() => return Err(locking::locks_first().into()),
            Some(mut claims) => claims.attempt.has_streamed = true,
            None => {}
        }
        Ok(streams)
    }

    /// Starts a query whose rows the caller pulls. `None` if the statement is not a query; use [`Plan::execute`] then.
    pub fn open<'a>(&'a self, context: &'a executor::Context<'a>) -> Result<Option<Rows<'a>>> {
        match &self.body {
            Body::Query { node, .. } => executor::open(node, context).map(Some),
            _ => Ok(None),
        }
    }
}

impl Body {
    fn new(node: &ast::Node, binder: &Binder<'_>, facts: &Facts<'_>, environment: Environment<'_>) -> Result<Self> {
        let optimized = |node: Node| if environment.options.optimize { optimizer::optimize(node, facts) } else { node };
        Ok(match node {
            ast::Node::Transaction(kind) => unreachable!("{kind:?} is for the session"),
            ast::Node::Query(query) => {
                let Query { node, columns } = binder.result(query)?;
                Self::Query { node: optimized(node), columns: columns.iter().map(Named::column).collect() }
            }
            ast::Node::Insert(insert) => {
                let insert = binder.insert(insert)?;
                Self::Insert(Insert { source: optimized(insert.source), ..insert })
            }
            ast::Node::Update(update) => {
                let update = binder.update(update)?;
                Self::Update(Update { source: optimized(update.source), ..update })
            }
            ast::Node::Delete(delete) => {
                let delete = binder.delete(delete)?;
                Self::Delete(Delete { source: optimized(delete.source), ..delete })
            }
            ast::Node::Merge(merge) => {
                let merge = binder.merge(merge)?;
                Self::Merge(Merge { source: optimized(merge.source), ..merge })
            }
            ast::Node::Explain { analyze, statement } => {
                let body = Box::new(Self::new(statement, binder, facts, environment)?);
                Self::Explain { analyze: *analyze, body }
            }
            ast::Node::Show(what) => show(what, facts.catalog(), environment)?,
            ast::Node::Types(statement) => types::explain(statement, binder.params(), facts, environment)?,
            ast::Node::Truncate(_)
            | ast::Node::LockTables(_)
            | ast::Node::Define(_)
            | ast::Node::CreateTable(_)
            | ast::Node::CreateIndex(_)
            | ast::Node::CreateView(_)
            | ast::Node::Drop(_)
            | ast::Node::AlterTable(_)
            | ast::Node::Analyze(_) => Self::Direct(node.clone()),
        })
    }

    /// The result columns, if the statement returns rows.
    fn columns(&self) -> Option<&[Column]> {
        match self {
            Self::Query { columns, .. } => Some(columns),
            Self::Insert(Insert { returning, .. })
            | Self::Update(Update { returning, .. })
            | Self::Delete(Delete { returning, .. }) => returning.as_ref().map(|returning| &returning.columns[..]),
            Self::Merge(_) | Self::Explain { .. } | Self::Direct(_) => None,
        }
    }

    fn run(&self, params: &[Value], txn: &mut dyn Transaction, environment: Environment<'_>) -> Result<Output> {
        let (write, Written { count, rows }, returning) = match self {
            Self::Query { node, columns } => {
                let context = environment.context(&*txn, params);
                let rows = executor::collect(node, &context)?;
                return Ok(Output::Select { columns: columns.clone(), rows });
            }
            Self::Direct(ast::Node::LockTables(tables)) => return locking::lock_tables(tables, txn),
            Self::Direct(node) => return ddl::execute(node, txn, environment),
            Self::Merge(merge) => {
                return Ok(Output::Merge { count: dml::merge(merge, &mut Writing { txn, params, environment })? });
            }
            Self::Explain { analyze, body } => {
                return Ok(Output::Explain { text: body.explain(*analyze, params, txn, environment)? });
            }
            Self::Insert(insert) => {
                let mut writing = Writing { txn, params, environment };
                (Write::Insert, dml::insert(insert, &mut writing)?, &insert.returning)
            }
            Self::Update(update) => {
                let mut writing = Writing { txn, params, environment };
                (Write::Update, dml::update(update, &mut writing)?, &update.returning)
            }
            Self::Delete(delete) => {
                let mut writing = Writing { txn, params, environment };
                (Write::Delete, dml::delete(delete, &mut writing)?, &delete.returning)
            }
        };
        Ok(match (returning, write) {
            (Some(Returning { columns, .. }), write) => {
                Output::Returning { write, count, columns: columns.clone(), rows }
            }
            (None, Write::Insert) => Output::Insert { count },
            (None, Write::Update) => Output::Update { count },
            (None, Write::Delete) => Output::Delete { count },
        })
    }

    fn explain(
        &self,
        analyze: bool,
        params: &[Value],
        txn: &mut dyn Transaction,
        environment: Environment<'_>,
    ) -> Result<String> {
        let (title, node) = match self {
            Self::Query { node, .. } => (None, node),
            Self::Insert(insert) => (Some(format!("Insert: {}", insert.target.table.name)), &insert.source),
            Self::Update(update) => {
                let table = &update.target.table;
                let names: Vec<&str> =
                    update.columns.iter().map(|&column| table.columns[column].name.as_str()).collect();
                (Some(format!("Update: {} ({})", table.name, names.join(", "))), &update.source)
            }
            Self::Delete(delete) => (Some(format!("Delete: {}", delete.target.table.name)), &delete.source),
            Self::Merge(merge) => (Some(format!("Merge: {}", merge.target.table.name)), &merge.source),
            Self::Explain { .. } | Self::Direct(_) => {
                return Err(Error::unsupported("EXPLAIN of this statement").into());
            }
        };
        let profile = Profile::new(environment.clock);
        if analyze {
            let context = environment.context(&*txn, params).with_profile(&profile);
            // For a statement that writes, this profiles its source; `run` below then reads the source again.
            let mut rows = executor::open(node, &context)?;
            while rows.next_batch()?.is_some() {}
        }
        let text = {
            let catalog = Catalog::new(&*txn);
            let facts = Facts::new(&catalog);
            let text = explain(node, title, &facts, analyze.then_some(&profile));
            if let Some(failure) = facts.into_failure() {
                return Err(failure);
            }
            text
        };
        // EXPLAIN ANALYZE really writes.
        if analyze && !matches!(self, Self::Query { .. }) {
            environment.variables.and_then(Variables::inputs).inspect(|inputs| inputs.rewind());
            self.run(params, txn, environment)?;
        }
        Ok(text)
    }
}

/// Plans SHOW. Its result is computed here and stored in the plan.
fn show(what: &str, catalog: &Catalog<'_>, environment: Environment<'_>) -> Result<Body> {
    let text = |name: &str| Column { name: name.to_string(), datatype: Some(DataType::Text) };
    let variables = environment.variables();
    let (columns, rows) = match what {
        "tables" => {
            let objects = catalog.objects(catalog.to_show())?;
            let names = objects.into_iter().filter(|(_, object)| matches!(object, Object::Table(_) | Object::View(_)));
            (vec![text("table_name")], names.map(|(name, _)| vec![name.into()]).collect())
        }
        "storage" => {
            let rows = catalog.storage()?.into_iter().map(|(name, value)| vec![name.into(), value.into()]);
            (vec![text("name"), text("value")], rows.collect())
        }
        "all" => (["name", "setting", "description"].map(text).to_vec(), variables.show_all()),
        other => {
            let (name, value) = variables.show(other, catalog.modes())?;
            (vec![text(name)], vec![vec![value.into()]])
        }
    };
    let node = Node::Rows { rows: std::sync::Arc::new(rows), width: columns.len() };
    Ok(Body::Query { node, columns })
}
