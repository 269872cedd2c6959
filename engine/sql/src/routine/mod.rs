//! Runs the functions and procedures that users write in SQL or PL/pgSQL.
//!
//! A call gets a [`frame::Frame`] with its variables. Each statement and expression of the body is an ordinary plan whose
//! parameters are these variables. All of it is part of the client's statement: it shares that one's snapshot and limit of
//! steps ([`Run`](crate::functions::routine::Run)), and runs again with it after a wait.
//!
//! The layers below reach this module through the trait [`Interpreter`].
//!
//! A routine cannot end its transaction, and it is never inlined into a query.

mod arrays;
mod assign;
mod call;
mod conditions;
mod context;
mod frame;
mod interpret;
mod memory;
mod settings;

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use crate::error::Failure;
use crate::functions::routine::Interpreter;
use crate::schema::Routine;
use engine_base::latch::Latch;

use crate::syntax::ast::program::Program;
use crate::syntax::parse_body;
use frame::{Frame, Plans};

type Result<T> = std::result::Result<T, Failure>;

/// The [`NewInterpreter`](crate::functions::routine::NewInterpreter) of all plans.
pub(crate) fn new_interpreter() -> Arc<dyn Interpreter> {
    Arc::new(Programs::default())
}

/// The parsed bodies with their plans, by the numbers of the routine and of the table of its trigger.
#[derive(Default)]
struct Programs(Latch<BTreeMap<(u32, u32), Parsed>>);

type Parsed = (Arc<Routine>, Arc<Program>, Plans);

impl fmt::Debug for Programs {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Programs")
    }
}

impl Programs {
    fn get(&self, routine: &Arc<Routine>, table: u32, frame: &Frame<'_>) -> Result<(Arc<Program>, Plans)> {
        if let Some((known, program, plans)) = self.0.read().get(&(routine.id, table))
            && (Arc::ptr_eq(known, routine) || known == routine)
        {
            return Ok((Arc::clone(program), Arc::clone(plans)));
        }
        frame.count_parsing(&routine.body)?;
        let program = Arc::new(parse_body(&routine.body, routine.language, false)?);
        let plans: Plans = (0..program.queries).map(|_| Latch::default()).collect();
        self.0.write().insert((routine.id, table), (Arc::clone(routine), Arc::clone(&program), Arc::clone(&plans)));
        Ok((program, plans))
    }
}
