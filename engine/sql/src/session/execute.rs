//! Plans and runs a statement without a session. Here plans get the interpreter of routines, which itself needs plans.

use engine_mvcc::Transaction;

use crate::error::Failure;
use crate::executor::output::Output;
use crate::functions::Registry;
use crate::functions::environment::Environment;
use crate::plan::Plan;
use crate::routine::new_interpreter;
use crate::settings::Options;
use crate::syntax::ast::Statement;
use crate::types::{DataType, Value};

type Result<T> = std::result::Result<T, Failure>;

impl Plan {
    /// Plans a statement for these parameter types; `None` is the type of NULL.
    ///
    /// # Panics
    /// If the statement controls the transaction.
    pub fn new(
        statement: &Statement,
        params: &[Option<DataType>],
        txn: &dyn Transaction,
        environment: Environment<'_>,
    ) -> Result<Self> {
        Self::with_interpreter(new_interpreter, statement, params, None, txn, environment)
            .map(|plan| plan.with_table_check(super::consistency::check_table))
    }
}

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
