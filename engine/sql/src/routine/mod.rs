//! Runs the functions and procedures that users write in SQL or PL/pgSQL.
//!
//! A call gets a [`frame::Frame`] with its variables. Each statement and expression of the body is an ordinary plan whose
//! parameters are these variables. All of it is part of the client's statement: it shares that one's snapshot and limit of
//! steps ([`Run`]), and runs again with it after a wait.
//!
//! A routine cannot end its transaction, and it is never inlined into a query.

mod assign;
mod call;
mod conditions;
mod frame;
mod interpret;
mod lexer;
mod parser;
mod program;
mod settings;
mod variable;

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicU16, AtomicU64, AtomicUsize, Ordering::Relaxed};

use crate::error::{Error, Failure, SqlState};
use crate::plan::Environment;
use crate::schema::Routine;
use engine_base::latch::Latch;

pub use call::Called;
pub(crate) use call::{Firing, anonymous};
use program::Program;
pub(crate) use variable::{Place, Precedence, Stack, TransitionTable, Variable};

type Result<T> = std::result::Result<T, Failure>;

/// The maximum nesting of calls, blocks and plans together. A level stands for roughly a kilobyte of stack.
const MAX_LEVELS: usize = 1000;

/// The parsed bodies with their plans, by the numbers of the routine and of the table of its trigger.
#[derive(Default)]
pub(crate) struct Programs(Latch<BTreeMap<(u32, u32), Parsed>>);

type Parsed = (Arc<Routine>, Arc<Program>);

impl fmt::Debug for Programs {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Programs")
    }
}

impl Programs {
    fn get(&self, routine: &Arc<Routine>, table: u32) -> Result<Arc<Program>> {
        if let Some((known, program)) = self.0.read().get(&(routine.id, table))
            && (Arc::ptr_eq(known, routine) || known == routine)
        {
            return Ok(Arc::clone(program));
        }
        let program = Arc::new(call::parse(routine, false)?);
        self.0.write().insert((routine.id, table), (Arc::clone(routine), Arc::clone(&program)));
        Ok(program)
    }
}

/// What a statement shares with all routines that it calls.
#[derive(Default)]
pub(crate) struct Run {
    programs: Arc<Programs>,
    steps: AtomicU64,
    levels: AtomicUsize,
    triggers: AtomicU16,
}

/// Levels of nesting that end when it is dropped.
pub(crate) struct Nested<'r>(&'r Run, usize);

impl Run {
    /// Gives `work` an environment with a run, which is a new one unless the statement has one.
    pub fn within<T>(
        environment: Environment<'_>,
        programs: &Arc<Programs>,
        work: impl FnOnce(&Self, Environment<'_>) -> T,
    ) -> T {
        let (run, functions);
        let (run, functions) = if let Some(run) = &environment.functions.run {
            (run, environment.functions)
        } else {
            run = Arc::new(Self { programs: Arc::clone(programs), ..Self::default() });
            functions = environment.functions.with_run(Arc::clone(&run));
            (&run, &functions)
        };
        work(run, Environment { functions, ..environment })
    }

    pub fn trigger_depth(&self) -> u16 {
        self.triggers.load(Relaxed)
    }

    /// Returns the new total.
    pub fn add_steps(&self, count: u64) -> u64 {
        self.steps.fetch_add(count, Relaxed).saturating_add(count)
    }

    pub fn enter(&self, levels: usize) -> Result<Nested<'_>> {
        let nested = Nested(self, levels);
        if self.levels.fetch_add(levels, Relaxed) + levels > MAX_LEVELS {
            let error = Error::new(SqlState::STATEMENT_TOO_COMPLEX, "functions and triggers are nested too deeply");
            return Err(error.with_hint("look for a recursion without an end, or write a loop").into());
        }
        Ok(nested)
    }
}

impl Drop for Nested<'_> {
    fn drop(&mut self) {
        self.0.levels.fetch_sub(self.1, Relaxed);
    }
}
