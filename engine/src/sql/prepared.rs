//! Prepared statements, which cache their plans.

use std::sync::Arc;

use super::ast::Statement;
use super::error::Failure;
use super::output::Output;
use super::plan::{Environment, Plan};
use super::types::{DataType, Value};
use crate::latch::Latch;
use crate::mvcc::Transaction;

/// A parsed statement. It is planned at its first execution, and again when the schema or the types of the parameters
/// have changed.
#[derive(Debug)]
pub struct Prepared {
    statement: Arc<Statement>,
    plan: Latch<Option<Arc<Plan>>>,
}

/// The plan is only a cache.
impl PartialEq for Prepared {
    fn eq(&self, other: &Self) -> bool {
        self.statement == other.statement
    }
}

impl Prepared {
    pub fn new(statement: impl Into<Arc<Statement>>) -> Self {
        Self { statement: statement.into(), plan: Latch::default() }
    }

    pub fn statement(&self) -> &Statement {
        &self.statement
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
        let cached = self.plan.read().clone();
        if let Some(plan) = cached
            && plan.suits(environment)
            && plan.is_valid(params, txn, environment.options)?
        {
            return Ok(plan);
        }
        let types: Vec<Option<DataType>> = params.iter().map(Value::datatype).collect();
        let plan = Arc::new(Plan::new(&self.statement, &types, txn, environment)?);
        *self.plan.write() = Some(Arc::clone(&plan));
        Ok(plan)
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
        self.plan(params, txn, environment)?.execute(params, txn, environment)
    }
}
