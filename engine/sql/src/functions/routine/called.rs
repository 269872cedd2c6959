//! A call of a routine in a plan: from an expression, for CALL and DO, or for a trigger.

use std::sync::Arc;

use engine_mvcc::{Transaction, without_writes};

use super::{Firing, Interpreter, Result, Run, Task};
use crate::error::{Error, SqlState};
use crate::functions::environment::Environment;
use crate::schema::{Attributes, Binding, Language, Routine, Row, Shape, Type};
use crate::types::{SmolStr, Value, Volatility};

/// A routine in a plan, with its types resolved.
#[derive(Clone, Debug)]
pub struct Called {
    pub(crate) name: SmolStr,
    pub(crate) routine: Arc<Routine>,
    /// The owner of a SECURITY DEFINER routine. It is read with the routine, which its own statement may drop before the call.
    pub(crate) definer: Option<u32>,
    /// Those of all parameters.
    pub(crate) types: Vec<Type>,
    /// `None` is `void`.
    pub(crate) returns: Option<Type>,
    /// Whether the plan takes its results as rows. In FROM, a single result is a row too.
    pub(crate) gives_rows: bool,
    /// The positions of the arguments that are known to have the domain of their parameter. They may be the NULL of an outer join.
    pub(crate) conforming: Vec<usize>,
    /// For a statement without a [`Run`], such as CREATE INDEX. `None` if it was bound only to be examined.
    pub(crate) interpreter: Option<Arc<dyn Interpreter>>,
}

impl PartialEq for Called {
    fn eq(&self, other: &Self) -> bool {
        (self.routine.id, &self.types, self.gives_rows) == (other.routine.id, &other.types, other.gives_rows)
    }
}

impl Called {
    /// The procedure for DO.
    pub(crate) fn anonymous(body: &str, environment: Environment<'_>) -> Self {
        let routine = Arc::new(Routine {
            id: 0,
            parameters: Vec::new(),
            returns: None,
            returns_set: false,
            language: Language::PlPgSql,
            body: body.into(),
            dialect: environment.dialect(),
            attributes: Attributes::default(),
            binding: Binding::AtCall,
        });
        Self {
            definer: None,
            name: "DO".into(),
            routine,
            types: Vec::new(),
            returns: None,
            gives_rows: false,
            conforming: Vec::new(),
            interpreter: environment.functions.new_interpreter(),
        }
    }

    pub(crate) fn is_volatile(&self) -> bool {
        self.routine.attributes.volatility == Volatility::Volatile
    }

    /// The columns of its result, if they have names.
    pub(crate) fn columns(&self) -> Option<Arc<Shape>> {
        let returns = self.returns.as_ref()?;
        returns.shape().cloned().or_else(|| {
            let only = self.routine.outputs().find(|output| !output.name.is_empty())?;
            Some(Shape::new([(&*only.name, returns.clone())].into_iter()))
        })
    }

    /// Like [`Called::call`], from an expression. Only a volatile function sees the writes of its statement.
    pub(crate) fn evaluate(
        &self,
        args: Row,
        txn: &dyn Transaction,
        environment: Environment<'_>,
    ) -> Result<Vec<Value>> {
        match txn.writer().filter(|_| self.is_volatile()) {
            Some(mut writer) => self.call(args, &mut *writer, environment),
            None => without_writes(txn, |txn| match &environment.functions.run {
                Some(run) if !self.is_volatile() => run.unseen_writes.in_stable(|| self.call(args, txn, environment)),
                _ => self.call(args, txn, environment),
            }),
        }
    }

    /// Returns a value for each row of a set, and otherwise exactly one.
    pub(crate) fn call(
        &self,
        args: Row,
        txn: &mut dyn Transaction,
        environment: Environment<'_>,
    ) -> Result<Vec<Value>> {
        self.interpret(Task::Call(args), txn, environment)
    }

    /// Runs a trigger function, and returns its row.
    pub(crate) fn fire(
        &self,
        firing: Firing,
        txn: &mut dyn Transaction,
        environment: Environment<'_>,
    ) -> Result<Value> {
        Ok(self.interpret(Task::Fire(firing), txn, environment)?.pop().into())
    }

    /// `check_function_bodies`: the syntax, and for the language SQL also the names and types.
    pub(crate) fn check(&self, txn: &mut dyn Transaction, environment: Environment<'_>) -> Result<()> {
        self.interpret(Task::Check, txn, environment).map(drop)
    }

    /// The error for a call where no statement runs.
    pub(crate) fn outside_of_statement() -> Error {
        Error::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, "a routine can only run in a statement")
    }

    fn interpret(&self, task: Task, txn: &mut dyn Transaction, environment: Environment<'_>) -> Result<Vec<Value>> {
        let own = self.interpreter.as_ref().ok_or_else(Self::outside_of_statement)?;
        Run::within(environment, own, |run, environment| run.interpreter.interpret(self, task, txn, run, environment))
    }
}
