//! Where the running routines are, for the items `PG_CONTEXT` and `PG_EXCEPTION_CONTEXT` of GET DIAGNOSTICS.
//!
//! The text has a line for each routine, the innermost first:
//!
//! ```text
//! PL/pgSQL function withdraw(integer,numeric) line 4 at RAISE
//! PL/pgSQL function inline_code_block line 2 at PERFORM
//! ```
//!
//! PostgreSQL also has lines with the SQL that each routine runs. Those are left out here.

use std::sync::Arc;

use super::Result;
use super::frame::Frame;
use crate::functions::routine::{Activation, Site, Trace};
use crate::names::quote;
use crate::schema::Declared;
use crate::syntax::ast::program::{Command, Loop, Over, Statement};
use crate::system::type_in_sql;

impl Frame<'_> {
    pub fn activation(&self) -> Activation {
        Activation { name: self.called.name.clone(), routine: Arc::clone(&self.called.routine), site: self.site }
    }

    /// All routines that are running.
    pub fn trace(&self) -> Trace {
        self.run.calls.trace(self.activation())
    }

    /// An error leaves the routine. It was raised here, unless a routine that this one has called has noted it.
    #[cold]
    pub fn note_failure(&self) {
        self.run.calls.fail_at(self.take_failure());
    }

    /// Where the error was raised that a handler catches.
    pub fn take_failure(&self) -> Trace {
        self.run.calls.take_failure().unwrap_or_else(|| self.trace())
    }

    pub fn describe(&self, trace: &Trace) -> Result<String> {
        let mut lines = Vec::new();
        for activation in trace.iter().rev() {
            let function = || self.signature(activation).map(|signature| format!("PL/pgSQL function {signature}"));
            lines.push(match activation.site {
                Site::Entry => continue,
                Site::Sql(number) => format!("SQL function \"{}\" statement {number}", activation.name),
                Site::Declaration(line) => {
                    format!("{} line {line} during statement block local variable initialization", function()?)
                }
                Site::Statement(line, kind) => format!("{} line {line} at {kind}", function()?),
            });
        }
        Ok(lines.join("\n"))
    }

    fn signature(&self, Activation { name, routine, .. }: &Activation) -> Result<String> {
        // Only the procedure for DO has no number.
        if routine.id == 0 {
            return Ok("inline_code_block".into());
        }
        let catalog = self.caller().catalog()?;
        let name_of = |declared: &Declared| match declared {
            Declared::Plain(datatype) => type_in_sql(Some(*datatype), &catalog),
            Declared::Domain(name) | Declared::Row(name) => Ok(name.to_short_sql()),
            Declared::Void => Ok("void".into()),
            Declared::Trigger => Ok("trigger".into()),
            Declared::AnyElement => Ok("anyelement".into()),
            Declared::AnyArray => Ok("anyarray".into()),
        };
        let types = routine.signature().map(name_of).collect::<Result<Vec<_>>>()?;
        Ok(format!("{}({})", quote::name(name), types.join(",")))
    }
}

/// How PostgreSQL names a kind of statement.
pub(super) fn kind_of(statement: &Statement) -> &'static str {
    match statement {
        Statement::Block(_) => "statement block",
        Statement::Assign(..) | Statement::AssignElement(..) => "assignment",
        Statement::Choose { is_case: false, .. } => "IF",
        Statement::Choose { is_case: true, .. } => "CASE",
        Statement::Loop(Loop { over, .. }) => match over {
            Over::While(None) => "LOOP",
            Over::While(Some(_)) => "WHILE",
            Over::Integers { .. } => "FOR with integer loop variable",
            Over::Rows(_, Command::Static(_)) => "FOR over SELECT rows",
            Over::Rows(_, Command::Dynamic(_)) => "FOR over EXECUTE statement",
            Over::Elements(..) => "FOREACH over array",
        },
        Statement::Leave { continues: false, .. } => "EXIT",
        Statement::Leave { continues: true, .. } => "CONTINUE",
        Statement::Run(Command::Static(_), _) => "SQL statement",
        Statement::Run(Command::Dynamic(_), _) => "EXECUTE",
        Statement::Perform(_) => "PERFORM",
        Statement::Call(..) => "CALL",
        Statement::Diagnostics { is_stacked: false, .. } => "GET DIAGNOSTICS",
        Statement::Diagnostics { is_stacked: true, .. } => "GET STACKED DIAGNOSTICS",
        Statement::Raise(_) | Statement::RaiseAgain => "RAISE",
        Statement::Assert(..) => "ASSERT",
        Statement::Return(_) => "RETURN",
        Statement::ReturnNext(_) => "RETURN NEXT",
        Statement::ReturnQuery(_) => "RETURN QUERY",
    }
}
