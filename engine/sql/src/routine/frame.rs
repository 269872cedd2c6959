//! One call of a routine: its variables and results, and how it runs SQL.
//!
//! A statement is planned when it first runs. It is planned again if the schema or the type of one of its variables has changed.

use std::sync::Arc;

use super::Result;
use super::memory::Held;
use super::settings::{Changes, pending};
use crate::binder::{Binder, Locals};
use crate::catalog::{Caller, Catalog};
use crate::error::{Error, SqlState, fail};
use crate::executor::output::Output;
use crate::functions::environment::{Environment, Spill};
use crate::functions::routine::{Called, Site, Trace};
use crate::functions::routine::{Place, Run, Stack, Variable};
use crate::memory::size_of_tree;
use crate::plan::End;
use crate::plan::Plan;
use crate::schema::{Row, Shape, Type};
use crate::settings::Variables;
use crate::syntax::ast::program::Sql;
use crate::syntax::ast::{Kind, Node, Statement};
use crate::syntax::{binding_of, parse_all_in_routine, parse_in_routine};
use crate::types::{DataType, Value};
use engine_base::latch::Latch;
use engine_mvcc::Transaction;

/// How often a statement runs again to read behind its locks. One that wants other locks in each run would never end.
const MAX_REFRESHES: usize = 32;

/// The plans of a routine, by the numbers of its [`Sql`].
pub(super) type Plans = Arc<[Latch<Option<Arc<Planned>>>]>;

/// An error whose handler is running.
pub(super) struct Caught {
    pub error: Error,
    /// Where it was raised.
    pub trace: Trace,
}

pub(super) struct Planned {
    plan: Plan,
    /// The parameters of the plan, each with the type of its whole variable.
    places: Vec<(Place, Type)>,
    pub shape: Option<Arc<Shape>>,
    /// For an expression that adds to an array variable: that variable, its end, and the plan for the new elements alone.
    pub addition: Option<(Place, End, Box<Self>)>,
}

/// The result of a statement.
#[derive(Default)]
pub(super) struct Outcome {
    /// `None` if the statement is of a kind that returns no rows.
    pub shape: Option<Arc<Shape>>,
    pub rows: Vec<Row>,
    /// The number of rows that it has returned or written; `None` for DDL and the like.
    pub count: Option<u64>,
    pub is_write: bool,
    /// For CALL: the argument that each column belongs to.
    pub outputs: Vec<usize>,
}

impl Outcome {
    pub fn into_rows(self) -> Result<(Arc<Shape>, Vec<Row>)> {
        let Some(shape) = self.shape else { return fail(SqlState::SYNTAX_ERROR, "the statement returns no rows") };
        Ok((shape, self.rows))
    }

    /// Empty if there is none.
    pub fn only_row(mut self) -> Result<Row> {
        if self.rows.len() > 1 {
            return fail(SqlState::CARDINALITY_VIOLATION, "an expression returned more than one row");
        }
        Ok(self.rows.pop().unwrap_or_default())
    }

    pub fn only_value(self, sql: &Sql) -> Result<Value> {
        let mut row = self.only_row()?;
        if row.len() > 1 {
            let message = format!("{:?} returns several columns, but one is expected", sql.text);
            return fail(SqlState::SYNTAX_ERROR, message);
        }
        Ok(row.pop().into())
    }
}

pub(super) struct Frame<'a> {
    pub txn: &'a mut dyn Transaction,
    pub run: &'a Run,
    outer: Environment<'a>,
    pub called: &'a Called,
    pub plans: Plans,
    pub site: Site,
    pub changes: Changes,
    pub variables: Stack,
    pub is_volatile: bool,
    /// The type of a result; `None` is `void`.
    pub returns: Option<&'a Type>,
    pub returns_set: bool,
    /// The slots of the OUT parameters.
    pub outputs: Vec<usize>,
    pub results: Vec<Value>,
    /// The memory of `results`, in bytes.
    pub size: usize,
    pub held: Held,
    pub row_count: u64,
    pub caught: Option<Caught>,
}

impl<'a> Frame<'a> {
    pub fn new(called: &'a Called, txn: &'a mut dyn Transaction, run: &'a Run, outer: Environment<'a>) -> Self {
        let (variables, returns, returns_set, outputs, results, size, row_count, caught) = Default::default();
        let is_volatile = true;
        Self {
            txn,
            run,
            outer,
            called,
            plans: Plans::default(),
            site: Site::Entry,
            changes: Changes { own: None, pending: pending(outer.variables) },
            variables,
            is_volatile,
            returns,
            returns_set,
            outputs,
            results,
            size,
            held: Held::new(outer.reservation()),
            row_count,
            caught,
        }
    }

    pub fn environment(&self) -> Environment<'_> {
        Environment { variables: self.changes.own.as_deref().or(self.outer.variables), ..self.outer }
    }

    pub fn caller(&self) -> Caller<'_> {
        Caller::new(&*self.txn, self.environment().variables)
    }

    /// Must come before the parsing of a text, so that a node never begins a long one itself.
    pub fn count_parsing(&self, text: &str) -> Result<()> {
        self.environment().context(&*self.txn, &[]).count_parsing(text)
    }

    pub fn bind<T>(&self, bind: impl FnOnce(&Binder<'_>) -> Result<T>) -> Result<T> {
        let environment = self.environment();
        let catalog = Catalog::of_session(&*self.txn, environment.variables);
        bind(&Binder::within(&catalog, environment, &[]).with_dialect(environment.dialect()))
    }

    /// A change of these lasts until the routine returns.
    pub fn settings(&mut self) -> &mut Variables {
        self.changes.own.get_or_insert_with(|| Box::new(self.outer.variables().into_owned()))
    }

    #[inline(never)]
    pub fn step(&mut self) -> Result<()> {
        self.count_memory()?;
        self.outer.report_collected(&*self.txn)?;
        self.outer.context(&*self.txn, &[]).step(1)
    }

    /// FOUND follows the parameters.
    pub fn set_found(&mut self, is_found: bool) {
        let slot = self.variables.numbered;
        self.variables[slot].value = is_found.into();
    }

    pub fn value(&mut self, sql: &Sql) -> Result<Value> {
        self.execute(sql)?.only_value(sql)
    }

    pub fn execute(&mut self, sql: &Sql) -> Result<Outcome> {
        self.planned(sql)?.map_or_else(|| Ok(Outcome::default()), |planned| self.run_plan(&planned))
    }

    #[inline(never)]
    pub fn planned(&mut self, sql: &Sql) -> Result<Option<Arc<Planned>>> {
        let cached = self.plans[sql.number].read().clone();
        if let Some(planned) = cached
            && self.variables.tables.is_empty()
            && planned.places.iter().all(|(place, datatype)| self.variables[place.slot].datatype == *datatype)
            && planned.plan.suits(self.environment())
            && planned.plan.is_valid(&[], &*self.txn, self.outer.options)?
            && planned.plan.holds_today(&*self.txn, self.environment())?
        {
            return Ok(Some(planned));
        }
        self.count_parsing(&sql.text)?;
        let planned = self.plan(&parse_in_routine(&sql.text, self.called.edition())?)?;
        self.plans[sql.number].write().clone_from(&planned);
        Ok(planned)
    }

    /// EXECUTE. Its statements see the values of USING instead of the variables.
    #[inline(never)]
    pub fn execute_text(&mut self, sql: &Sql) -> Result<Outcome> {
        let outcome = self.execute(sql)?;
        let types = outcome.shape.as_ref().map_or_else(Vec::new, |shape| shape.types.clone());
        let mut values = outcome.only_row()?.into_iter().zip(types);
        let Some((Value::Text(text), _)) = values.next() else {
            return fail(SqlState::NULL_NOT_ALLOWED, "the text of EXECUTE is NULL");
        };
        self.count_parsing(&text)?;
        let mut tree = self.environment().spill.map(Spill::memory).unwrap_or_default().reservation();
        tree.add(size_of_tree(&text))?;
        let statements = parse_all_in_routine(&text, self.called.edition())?;
        let mut using = Stack::of_parameters(values.map(|(value, datatype)| Variable::new("", datatype, value)));
        using.tables.clone_from(&self.variables.tables);
        let own = std::mem::replace(&mut self.variables, using);
        let outcome = statements.iter().try_fold(Outcome::default(), |_, statement| {
            self.plan(statement)?.map_or_else(|| Ok(Outcome::default()), |planned| self.run_plan(&planned))
        });
        self.variables = own;
        outcome
    }

    /// SET has no plan, and takes effect here.
    #[inline(never)]
    pub fn plan(&mut self, statement: &Statement) -> Result<Option<Arc<Planned>>> {
        if !self.is_volatile && !matches!(statement.node, Node::Query(_) | Node::Show(_)) {
            let error = Error::unsupported("a statement other than a query in a STABLE or IMMUTABLE function");
            return Err(error.with_hint("declare the function VOLATILE").into());
        }
        match statement.kind() {
            Kind::Query if statement.as_of().is_none() => {}
            Kind::Set(setting) => {
                // Code that runs as another role cannot even reset the user of the session.
                if setting.value.is_none() {
                    self.caller().catalog()?.identify(&setting)?;
                }
                self.settings().set(&setting)?;
                self.caller().inputs()?.set(setting);
                return self.adopt_settings().map(|()| None);
            }
            _ => return Err(Error::unsupported("control of the transaction within a routine").into()),
        }
        let locals = Locals::new(&self.variables, binding_of(&self.called.routine)?);
        let plan = Plan::with_interpreter(
            super::new_interpreter,
            statement,
            &[],
            Some(&locals),
            &*self.txn,
            self.environment(),
        )?;
        let typed = |place: Place| (place, self.variables[place.slot].datatype.clone());
        let places: Vec<_> = locals.into_places().into_iter().map(typed).collect();
        let shape = plan.columns().map(|columns| Shape::of_result(columns, plan.modifiers()));
        let addition = plan.added_elements().map(|(array, end, plan)| {
            (
                places[array].0,
                end,
                Box::new(Planned { plan, places: places.clone(), shape: shape.clone(), addition: None }),
            )
        });
        Ok(Some(Arc::new(Planned { plan, places, shape, addition })))
    }

    /// What follows an explicit lock must see all that its last holder has committed, also in rows that are not locked.
    fn read_behind_locks(&self) {
        if let Some(mut claims) = self.txn.claims().filter(|claims| claims.attempt.is_explicit && self.is_volatile) {
            claims.attempt.refreshes = MAX_REFRESHES;
        }
    }

    pub fn run_plan(&mut self, Planned { plan, places, shape, .. }: &Planned) -> Result<Outcome> {
        self.read_behind_locks();
        if self.is_volatile && self.run.unseen_writes.exist() {
            plan.read_tables().iter().try_for_each(|table| self.run.unseen_writes.check(table))?;
        }
        let params: Row = places.iter().map(|(place, _)| self.variables.value(*place)).collect();
        let environment = Environment { variables: self.changes.own.as_deref().or(self.outer.variables), ..self.outer };
        let outcome = Outcome { shape: shape.clone(), outputs: plan.outputs().to_vec(), ..Outcome::default() };
        let output = if plan.may_call_routines() {
            self.run.calls.within(self.activation(), || plan.execute(&params, self.txn, environment))
        } else {
            plan.execute(&params, self.txn, environment)
        }?;
        self.adopt_settings()?;
        Ok(match output {
            Output::Select { rows, .. } => Outcome { count: Some(rows.len() as u64), rows, ..outcome },
            Output::Returning { count, rows, .. } => Outcome { count: Some(count), rows, is_write: true, ..outcome },
            Output::Insert { count }
            | Output::Update { count }
            | Output::Delete { count }
            | Output::Merge { count } => Outcome { count: Some(count), ..outcome },
            Output::Explain { text } => {
                let shape = Some(Shape::new([("QUERY PLAN", DataType::Text.into())].into_iter()));
                Outcome { shape, rows: text.lines().map(|line| vec![line.into()]).collect(), ..outcome }
            }
            _ => outcome,
        })
    }
}
