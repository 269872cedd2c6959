//! Checks written rows against the policies of row-level security.
//!
//! As in PostgreSQL, that comes after the BEFORE triggers and before all constraints. The actions of foreign keys have no policies.

use super::write::check_value;
use super::{Result, Writing};
use crate::binder::{PolicyCheck, Target};
use crate::error::{Error, SqlState};
use crate::executor;
use crate::schema::{Event, Row};
use crate::types::Value;

impl Writing<'_> {
    /// Checks the row that an INSERT or an UPDATE will store, with its rounded numbers and its generated columns.
    #[inline(never)]
    pub(super) fn admit_new(&mut self, target: &Target, event: Event, row: &mut Row) -> Result<()> {
        let Some(policies) = &target.policies else { return Ok(()) };
        let table = &target.table;
        let fit = |position: usize, value: &mut Value| match value {
            Value::Null => Ok(()),
            value => check_value(table, &table.columns[position], value),
        };
        for (position, value) in row.iter_mut().enumerate() {
            if !table.extras.generated.contains_key(&position) {
                fit(position, value)?;
            }
        }
        for (position, expr) in &target.generated {
            row[*position] = executor::evaluate(expr, row, &self.context())?;
            fit(*position, &mut row[*position])?;
        }
        let checks = if event == Event::Insert { &policies.inserted } else { &policies.updated };
        self.admit(target, checks, row, "new row")
    }

    /// Checks an existing row that ON CONFLICT or MERGE is about to update or delete.
    pub(super) fn admit_old(&mut self, target: &Target, event: Event, row: &Row) -> Result<()> {
        let Some(policies) = &target.policies else { return Ok(()) };
        let checks = if event == Event::Delete { &policies.to_delete } else { &policies.to_update };
        self.admit(target, checks, row, "target row")
    }

    fn admit(&mut self, target: &Target, checks: &[PolicyCheck], row: &Row, which: &str) -> Result<()> {
        // Subqueries do not see the writes of their own statement.
        let mut start = self.start_of_checks.take();
        let result = self.evaluate(start.as_mut(), |context| {
            for PolicyCheck { policy, condition } in checks {
                if executor::truth(condition, row, context)? != Some(true) {
                    let name = policy.as_ref().map(|name| format!(" {name:?}")).unwrap_or_default();
                    let table = target.table.qualified_name();
                    let message = format!("{which} violates row-level security policy{name} for table {table:?}");
                    return Err(Error::new(SqlState::INSUFFICIENT_PRIVILEGE, message).into());
                }
            }
            Ok(())
        });
        self.start_of_checks = start;
        result
    }
}
