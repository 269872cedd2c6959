//! Planned statements. A plan can run any number of times, as long as the schema stays the same.

mod body;
mod checks;
pub(crate) mod explain;
mod lessons;
mod programs;
mod reads;
mod stages;
mod system_rows;
mod types;

use std::sync::Arc;

use self::body::Body;
use self::lessons::Lessons;
use crate::algebra::{Expr, Node};
use crate::binder::{Binder, Locals};
use crate::catalog::{Catalog, Seen, holds_today, is_unchanged};
use crate::dml::Writing;
use crate::error::Failure;
use crate::executor::output::Output;
use crate::executor::{self, Rows};
use crate::functions::Function;
use crate::functions::environment::Environment;
use crate::functions::routine::{Interpreter, NewInterpreter, Run};
use crate::names::Lookup;
use crate::optimizer::Facts;
use crate::schema::Modifiers;
use crate::settings::inputs::Inputs;
use crate::settings::monitor::Outline;
use crate::settings::{Options, Planner, Variables};
use crate::syntax::ast::{self, Statement};
use crate::types::{Column, DataType, Dialect, Value};
use crate::{ddl, locking};
use engine_base::latch::Latch;
use engine_mvcc::{Snapshot, Transaction, with_writers};

/// A planned statement. It fits certain parameter types and a certain schema, see [`Plan::is_valid`].
#[derive(Clone, Debug)]
#[expect(clippy::struct_excessive_bools, reason = "they are independent")]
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
    planner: Planner,
    lessons: Lessons,
    dialect: Dialect,
    /// How its names were resolved, and the schema of temporary tables.
    lookup: (Arc<Lookup>, Option<u128>),
    /// Whether it asks for explicit locks, or uses a sequence.
    has_locks: bool,
    /// It keeps the bodies of the routines and triggers; `None` if the plan has none.
    interpreter: Option<Arc<dyn Interpreter>>,
    /// For what is bound only while the plan runs: a schema change, or the action of a foreign key.
    new_interpreter: NewInterpreter,
    /// Whether an expression calls a function that may write.
    calls_volatile: bool,
    /// Whether it calls `current_query` itself.
    reads_query: bool,
    /// Whether it belongs to a routine.
    is_nested: bool,
    /// How much of the limit of nesting it takes.
    levels: usize,
    /// `None` if no step check follows its writes.
    table_check: Option<checks::TableCheck>,
}

type Result<T> = std::result::Result<T, Failure>;

impl Outline for Plan {
    fn outline(&self) -> Option<String> {
        self.body.explained().map(|(title, node)| explain::explain(node, title, None, None))
    }
}

impl Plan {
    /// Like [`Plan::new`], with the interpreter for the routines that it calls. A statement of a routine has `locals` instead of parameters.
    pub(crate) fn with_interpreter(
        new_interpreter: NewInterpreter,
        Statement { node, .. }: &Statement,
        params: &[Option<DataType>],
        locals: Option<&Locals<'_>>,
        txn: &dyn Transaction,
        environment: Environment<'_>,
    ) -> Result<Self> {
        let functions = &environment.functions.with_interpreter(new_interpreter);
        let environment = Environment { functions, ..environment };
        let catalog = Catalog::of_session(txn, environment.variables);
        // Here, because no new table gets counts without a new plan.
        catalog.prune_usage()?;
        let variables = environment.variables();
        let binder = Binder::within(&catalog, environment, params).with_variables(&variables).with_locals(locals);
        let facts = Facts::within(&catalog, environment);
        // The optimizer goes on with defaults when statistics cannot be read, and stops early when it is interrupted;
        // the failure surfaces here.
        let body = Body::new(node, &binder, &facts, environment)?;
        let source = body.source().filter(|_| environment.options.optimize);
        let lessons = source.map(|node| Lessons::of(node, &facts)).unwrap_or_default();
        if let Some(failure) = facts.into_failure() {
            return Err(failure);
        }
        let computed = matches!(node, ast::Node::Show(_) | ast::Node::Types(_));
        let momentary =
            binder.is_momentary() || catalog.has_mixed_times() || computed || matches!(body, Body::Direct(_));
        let (optimized, has_locks) = (environment.options.optimize, binder.has_locks());
        let uses = binder.uses;
        let has_routines = !uses.routines.take().is_empty() || matches!(body, Body::Call(..));
        let interpreter = (has_routines || uses.may_write.get()).then(new_interpreter);
        let seen = catalog.into_seen();
        let current = Latch::new(txn.schema());
        Ok(Self {
            body,
            seen,
            current,
            params: params.to_vec(),
            momentary,
            optimized,
            planner: variables.planner(),
            lessons,
            dialect: variables.dialect(),
            lookup: (Arc::clone(variables.lookup()), variables.temporary()),
            has_locks,
            interpreter,
            new_interpreter,
            calls_volatile: uses.may_write.get(),
            reads_query: uses.reads_query.get(),
            is_nested: locals.is_some(),
            levels: 6 + uses.depth.get() + uses.joins.get().min(200),
            table_check: None,
        })
    }

    pub(crate) fn param_types(&self) -> &[Option<DataType>] {
        &self.params
    }

    /// Whether the plan can be reused: for these parameters, for the schema that the transaction sees, and with these
    /// options.
    pub fn is_valid(&self, params: &[Value], txn: &dyn Transaction, options: Options) -> Result<bool> {
        let fits = |(planned, given): (&Option<DataType>, &Value)| match given.datatype() {
            // NULL fits any type.
            None => true,
            given => *planned == given,
        };
        Ok(self.params.len() == params.len()
            && self.params.iter().zip(params).all(fits)
            && self.is_valid_for_its_types(txn, options)?)
    }

    /// Like [`Plan::is_valid`], for a caller that has compared the [types](Plan::param_types) itself.
    pub(crate) fn is_valid_for_its_types(&self, txn: &dyn Transaction, options: Options) -> Result<bool> {
        Ok(!self.momentary && self.optimized == options.optimize && self.is_current(txn)?)
    }

    /// Whether names and literals mean the same in a session as in the plan, and the optimizer would choose alike.
    pub(crate) fn suits(&self, environment: Environment<'_>) -> bool {
        let variables = environment.variables();
        self.dialect == variables.dialect()
            && self.planner == variables.planner()
            && variables.learned().is_none_or(|model| self.lessons.agree_with(model))
            && self.lookup.0 == *variables.lookup()
            && self.lookup.1 == variables.temporary()
    }

    /// Whether a valid plan is also allowed by the rights of today, if the transaction has an old snapshot.
    pub(crate) fn holds_today(&self, txn: &dyn Transaction, environment: Environment<'_>) -> Result<bool> {
        holds_today(&self.seen, txn, environment.variables)
    }

    /// Whether the catalog entries that the plan depends on are unchanged.
    fn is_current(&self, txn: &dyn Transaction) -> Result<bool> {
        let snapshot = txn.schema();
        let known = *self.current.read();
        if snapshot.zip(known).is_some_and(|(snapshot, known)| snapshot.has_schema_of(&known)) {
            self.seen.iter().try_for_each(|(key, _)| txn.rely_on(key))?;
            if txn.present().is_none() && should_check!("a reused plan has the present catalog", 64 * self.seen.len()) {
                self.check_seen(txn)?;
            }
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
        let catalog = self.catalog_for_check(txn)?;
        let savepoint = txn.savepoint();
        // The result waits while the writes of functions move into the transaction, and while deferred constraints are checked.
        let mut memory = None;
        let mut hold = |output: &Output| {
            if let Output::Select { rows, .. } | Output::Returning { rows, .. } = output {
                memory.insert(environment.reservation()).force(rows.iter().map(|row| executor::size_of_row(row)).sum());
            }
        };
        let mut result = match &self.interpreter {
            Some(interpreter) => Run::within(environment, interpreter, |run, environment| {
                let _nested = run.enter(self.levels)?;
                run.unseen_writes.in_statement(|| {
                    if self.calls_volatile {
                        with_writers(txn, |txn| self.run(params, txn, environment).inspect(&mut hold))
                    } else {
                        self.run(params, txn, environment)
                    }
                })
            }),
            None => self.run(params, txn, environment),
        };
        if !self.is_nested
            && !txn.notes().is_empty()
            && !environment.variables.and_then(Variables::inputs).is_some_and(Inputs::is_in_transaction)
        {
            result = result.inspect(hold).and_then(|output| ddl::before_commit(txn).map(|()| output));
        }
        if engine_base::check::is_on() {
            result = result
                .and_then(|output| self.check_effects(catalog.as_ref(), txn, environment.functions).map(|()| output));
        }
        if result.is_err() {
            txn.rollback_to(savepoint);
        }
        result
    }

    fn run(&self, params: &[Value], txn: &mut dyn Transaction, environment: Environment<'_>) -> Result<Output> {
        if let (Body::Query { node, columns, .. }, false) = (&self.body, self.calls_volatile) {
            let context = environment.context(&*txn, params);
            self.lessons.watch(node, &context);
            let rows = executor::collect(node, &context)?;
            return Ok(Output::Select { columns: columns.clone(), rows });
        }
        let functions = &environment.functions.with_interpreter(self.new_interpreter);
        let environment = Environment { functions, ..environment };
        let mut writer;
        let mut writing = if self.calls_volatile {
            let reader = &*txn;
            writer = reader.writer().expect("a statement with a volatile function runs with writers");
            Writing::watched(reader, &mut *writer, params, environment)
        } else {
            Writing::new(txn, params, environment)
        };
        writing.is_nested = self.is_nested;
        let output = self.body.run(&mut writing)?;
        writing.finish().map(|()| output)
    }

    /// A schema change can, because it binds its expressions when it runs.
    pub(crate) fn may_call_routines(&self) -> bool {
        self.interpreter.is_some() || matches!(self.body, Body::Direct(_))
    }

    pub(crate) fn may_read_query(&self) -> bool {
        self.reads_query || self.may_call_routines()
    }

    pub(crate) fn modifiers(&self) -> &[Modifiers] {
        self.body.modifiers()
    }

    /// For CALL, the argument that each column of the result belongs to.
    pub(crate) fn outputs(&self) -> &[usize] {
        if let Body::Call(invocation, _) = &self.body { &invocation.outputs } else { &[] }
    }

    /// For `SELECT $1 || x`, where `$1` is an array: the number of that parameter, and the plan of `SELECT '{}' || x`. Likewise
    /// for `SELECT x || $1`.
    pub(crate) fn added_elements(&self) -> Option<(usize, End, Self)> {
        let Body::Query { node: Node::Project { input, exprs }, columns, modifiers } = &self.body else { return None };
        let ([expr @ Expr::Call(..)], Node::Values { rows, .. }) = (&exprs[..], &**input) else { return None };
        let added = [End::Back, End::Front].into_iter().find_map(|end| Some((without_array(expr, end)?, end)));
        let ((number, expr), end) = added.filter(|_| rows.len() == 1)?;
        let node = Node::Project { input: input.clone(), exprs: vec![expr] };
        let body = Body::Query { node, columns: columns.clone(), modifiers: modifiers.clone() };
        Some((number, end, Self { body, ..self.clone() }))
    }

    /// The query, if it only reads one row by its primary key.
    #[doc(hidden)]
    pub fn point(&self) -> Option<&Node> {
        let Body::Query { node, .. } = &self.body else { return None };
        (!self.has_locks && self.interpreter.is_none() && executor::is_point(node)).then_some(node)
    }

    /// Whether the rows of a query may leave for the client while it runs. The statement then cannot run again, so it
    /// needs its locks first.
    #[doc(hidden)]
    pub fn streams(&self, txn: &dyn Transaction) -> Result<bool> {
        let streams = !self.has_locks && self.interpreter.is_none() && matches!(self.body, Body::Query { .. });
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
            Body::Query { node, .. } => {
                self.lessons.watch(node, context);
                executor::open(node, context).map(Some)
            }
            _ => Ok(None),
        }
    }
}

/// Where an array grows.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum End {
    Front,
    Back,
}

/// Replaces the parameter to whose `end` an expression adds by an empty array. Also returns the number of that parameter.
fn without_array(expr: &Expr, end: End) -> Option<(usize, Expr)> {
    let (adds_one, at) = if end == End::Back { ("array_append", 0) } else { ("array_prepend", 1) };
    match expr {
        Expr::Parameter(number) => Some((*number, Expr::Constant(Value::Array([].into())))),
        Expr::Call(function @ Function::Scalar(scalar), args) if [adds_one, "array_cat"].contains(&scalar.name()) => {
            let (mut args, (number, empty)) = (args.clone(), without_array(&args[at], end)?);
            args[at] = empty;
            Some((number, Expr::Call(function.clone(), args)))
        }
        _ => None,
    }
}
