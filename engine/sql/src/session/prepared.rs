//! Prepared statements, which cache their plans.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use crate::cache::workload::Pattern;
use crate::error::{Error, Failure, Field, SqlState};
use crate::executor::output::Output;
use crate::functions::environment::Environment;
use crate::plan::Plan;
use crate::settings::Variables;
use crate::settings::inputs::Inputs;
use crate::syntax::ast::Statement;
use crate::types::{Column, DataType, Description, Dialect, Value};
use engine_base::latch::Latch;
use engine_mvcc::Transaction;

/// A parsed statement. It is planned at its first execution, and again when the schema or the types of the parameters
/// have changed.
#[derive(Debug)]
pub struct Prepared {
    statement: Arc<Statement>,
    /// The result of `current_query`.
    text: Option<Arc<str>>,
    /// Which statement of that text it is, if that is known.
    number: Option<usize>,
    plan: Latch<Option<Planned>>,
    /// The plans for types that clients have declared, the oldest first.
    declared_plans: Latch<Vec<Planned>>,
    /// See [`Prepared::last_work`]. `u64::MAX` stands for none.
    last_work: AtomicU64,
}

/// Some drivers declare the narrowest type that a number fits, so one statement comes with several.
const MAX_DECLARED_PLANS: usize = 8;

#[derive(Clone, Debug)]
struct Planned {
    plan: Arc<Plan>,
    /// `None` if the plan is of no interest to the advisor.
    pattern: Option<Pattern>,
}

impl Description {
    /// `params` are the types of the parameters for which the statement has these columns.
    pub fn new(params: Vec<Option<DataType>>, columns: Vec<Column>) -> Self {
        Self { params, columns: Some(columns), declared: Vec::new() }
    }

    /// Says only which types the client has declared for the parameters.
    #[doc(hidden)]
    pub fn of_declared(declared: Vec<Option<DataType>>) -> Self {
        Self { params: Vec::new(), columns: None, declared }
    }

    /// These columns, with the declared types of the other description.
    #[doc(hidden)]
    #[must_use]
    pub fn with_declared_of(&self, other: &Self) -> Self {
        Self { declared: other.declared.clone(), ..self.clone() }
    }

    /// The types of these values. A NULL or an integer, which does not tell its own, has the type that was declared for it, if any.
    #[doc(hidden)]
    pub fn types_of(description: Option<&Self>, params: &[Value]) -> Vec<Option<DataType>> {
        let declared = |at: usize| *description?.declared.get(at)?;
        let type_of = |(at, value): (usize, &Value)| match (value.datatype(), declared(at)) {
            (Some(own), Some(declared)) if is_narrow(declared) && declared.widest() == own => Some(declared),
            (own, declared) => own.or(declared),
        };
        params.iter().enumerate().map(type_of).collect()
    }

    /// Whether a declared type says more than its value.
    fn adds_to(&self, params: &[Value]) -> bool {
        let adds = |(declared, value): (&Option<DataType>, &Value)| {
            declared.is_some_and(|declared| is_narrow(declared) || matches!(value, Value::Null))
        };
        self.declared.iter().zip(params).any(adds)
    }

    /// Checks a later description of the same statement. With other parameters it may have other columns.
    ///
    /// # Errors
    /// 0A000 if the columns have changed.
    pub fn check(&self, later: &Self) -> Result<(), Error> {
        if self.params != later.params || later.columns.as_ref().is_none_or(|columns| self.has(columns)) {
            return Ok(());
        }
        // Drivers know these words.
        let error = Error::new(SqlState::FEATURE_NOT_SUPPORTED, "cached plan must not change result type");
        let error = error.with_field(Field::Routine, "RevalidateCachedQuery");
        Err(error.with_hint("the columns of the statement have changed; prepare it again"))
    }

    fn has(&self, columns: &[Column]) -> bool {
        let oid = |column: &Column| column.datatype.unwrap_or(DataType::Text).oid();
        let Some(known) = &self.columns else { return true };
        known.len() == columns.len()
            && known.iter().zip(columns).all(|(known, new)| known.name == new.name && oid(known) == oid(new))
    }
}

fn is_narrow(datatype: DataType) -> bool {
    matches!(datatype.element(), DataType::Int2 | DataType::Int4)
}

/// The plan is only a cache.
impl PartialEq for Prepared {
    fn eq(&self, other: &Self) -> bool {
        self.statement == other.statement
    }
}

impl Prepared {
    pub fn new(statement: impl Into<Arc<Statement>>) -> Self {
        Self {
            statement: statement.into(),
            text: None,
            number: None,
            plan: Latch::default(),
            declared_plans: Latch::default(),
            last_work: u64::MAX.into(),
        }
    }

    /// Keeps the text that the client has sent, and promises that this is the statement with that number in the text. Without a
    /// text, `current_query()` returns NULL and no result is cached.
    #[must_use]
    #[doc(hidden)]
    pub fn parsed_from(self, text: Arc<str>, number: usize) -> Self {
        Self { text: Some(text), number: Some(number), ..self }
    }

    pub(super) fn parsed_text(&self) -> Option<(&str, usize)> {
        self.text.as_deref().zip(self.number)
    }

    pub fn statement(&self) -> &Statement {
        &self.statement
    }

    /// The [work](Inputs::work_of_run) that the host has noted last.
    #[doc(hidden)]
    pub fn last_work(&self) -> Option<u64> {
        Some(self.last_work.load(Relaxed)).filter(|work| *work < u64::MAX)
    }

    #[doc(hidden)]
    pub fn note_work(&self, work: u64) {
        self.last_work.store(work, Relaxed);
    }

    /// Returns the cached plan if it is still valid, else makes a new one.
    ///
    /// # Panics
    /// If the statement controls the transaction.
    pub fn plan(
        &self,
        params: &[Value],
        txn: &dyn Transaction,
        environment: Environment<'_>,
    ) -> Result<Arc<Plan>, Failure> {
        let Planned { plan, pattern } = self.current_plan(params, txn, environment)?;
        if should_check!("a plan agrees with a new one without the optimizer", 1100) {
            plan.check_against_new(&self.statement, params, txn, environment)?;
        }
        let inputs = environment.variables.and_then(Variables::inputs);
        if let Some(inputs) = inputs.filter(|_| plan.may_read_query()) {
            inputs.set_query(self.text.clone());
        }
        if let (Some(pattern), Some(variables), Some(inputs)) = (pattern, environment.variables, inputs)
            && inputs.count_once()
        {
            let role = variables.lookup().user().and_then(|user| user.identity).map_or(0, |identity| identity.id);
            inputs.caches.workload.note(role, pattern, Arc::clone(&plan) as _);
        }
        if let Some(monitored) = inputs.and_then(Inputs::monitored) {
            monitored.monitor.planned(Arc::clone(&plan) as _);
        }
        if let Some(known) = inputs.and_then(Inputs::description)
            && plan.columns().is_some_and(|columns| !known.has(columns))
        {
            // The cause may also be a parameter, such as a NULL, which has no type.
            let described = Plan::new(&self.statement, &known.params, txn, environment)?;
            known.check(&Description::new(known.params.clone(), described.columns().unwrap_or_default().to_vec()))?;
        }
        Ok(plan)
    }

    #[inline]
    fn current_plan(
        &self,
        params: &[Value],
        txn: &dyn Transaction,
        environment: Environment<'_>,
    ) -> Result<Planned, Failure> {
        if !params.is_empty()
            && let Some(planned) = self.plan_for_declared_types(params, txn, environment)?
        {
            return Ok(planned);
        }
        let cached = self.plan.read().clone();
        if let Some(planned) = cached
            && planned.plan.suits(environment)
            && planned.plan.is_valid(params, txn, environment.options)?
            && planned.plan.holds_today(txn, environment)?
        {
            return Ok(planned);
        }
        let types: Vec<Option<DataType>> = params.iter().map(Value::datatype).collect();
        let plan = Arc::new(Plan::new(&self.statement, &types, txn, environment)?);
        let planned = Planned { pattern: plan.pattern(), plan };
        *self.plan.write() = Some(planned.clone());
        Ok(planned)
    }

    /// `coalesce($1, 1) / 2` is 0.5 if the NULL is declared as a float, and `$1 << 31` is negative for an `int4`. `None` if the values
    /// tell their types, or if the statement needs other ones: some drivers declare any type for a NULL.
    fn plan_for_declared_types(
        &self,
        params: &[Value],
        txn: &dyn Transaction,
        environment: Environment<'_>,
    ) -> Result<Option<Planned>, Failure> {
        let description = environment.variables.and_then(Variables::inputs).and_then(Inputs::description);
        let Some(description) = description.filter(|it| it.adds_to(params)) else { return Ok(None) };
        let mut types = Description::types_of(Some(&description), params);
        if environment.dialect() != Dialect::Postgres {
            types.iter_mut().flatten().filter(|it| is_narrow(**it)).for_each(|it| *it = it.widest());
        }
        let cached = self.declared_plans.read().iter().find(|it| it.plan.param_types() == types).cloned();
        if let Some(planned) = cached
            && planned.plan.suits(environment)
            && planned.plan.is_valid_for_its_types(txn, environment.options)?
            && planned.plan.holds_today(txn, environment)?
        {
            return Ok(Some(planned));
        }
        match Plan::new(&self.statement, &types, txn, environment) {
            Ok(plan) => {
                let planned = Planned { pattern: plan.pattern(), plan: Arc::new(plan) };
                let mut plans = self.declared_plans.write();
                plans.retain(|it| it.plan.param_types() != types);
                if plans.len() == MAX_DECLARED_PLANS {
                    plans.remove(0);
                }
                Ok(Some(plans.push_mut(planned).clone()))
            }
            Err(Failure::Sql(error))
                if [SqlState::DATATYPE_MISMATCH, SqlState::UNDEFINED_FUNCTION, SqlState::CANNOT_COERCE]
                    .contains(&error.state) =>
            {
                Ok(None)
            }
            Err(failure) => Err(failure),
        }
    }

    /// Runs the statement. If it fails, its writes are rolled back, but not those of earlier statements.
    ///
    /// # Panics
    /// As [`Prepared::plan`].
    pub fn execute(
        &self,
        params: &[Value],
        txn: &mut dyn Transaction,
        environment: Environment<'_>,
    ) -> Result<Output, Failure> {
        let plan = self.plan(params, txn, environment)?;
        let Some(slot) = self.cache_slot(&plan, params, txn, environment) else {
            return plan.execute(params, txn, environment);
        };
        match slot.get(&plan, txn) {
            Some(output) => Ok(output),
            None => plan.execute(params, txn, environment).inspect(|output| slot.fill(output)),
        }
    }
}
