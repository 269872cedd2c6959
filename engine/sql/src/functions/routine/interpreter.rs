//! The trait through which statements run routines, and the state that all calls of one statement share.

use std::fmt;
use std::panic::RefUnwindSafe;
use std::sync::Arc;
use std::sync::atomic::{AtomicU16, AtomicU64, AtomicUsize, Ordering::Relaxed};

use engine_mvcc::Transaction;

use super::unseen::UnseenWrites;
use super::{Called, Calls, Result, TransitionTable, Variable};
use crate::error::{Error, SqlState};
use crate::functions::environment::Environment;
use crate::schema::Row;
use crate::types::Value;

/// The maximum nesting of calls, blocks and plans together. A level stands for roughly a kilobyte of stack.
const MAX_LEVELS: usize = 1000;

/// Runs the bodies of routines. It keeps what it has parsed and planned, so a plan keeps its interpreter for the next execution.
pub(crate) trait Interpreter: fmt::Debug + Send + Sync + RefUnwindSafe {
    /// Returns the results of the routine. A [`Task::Check`] has none.
    fn interpret(
        &self,
        called: &Called,
        task: Task,
        txn: &mut dyn Transaction,
        run: &Run,
        environment: Environment<'_>,
    ) -> Result<Vec<Value>>;
}

/// Creates an interpreter that has parsed nothing yet.
pub(crate) type NewInterpreter = fn() -> Arc<dyn Interpreter>;

/// What to do with a routine.
pub(crate) enum Task {
    /// Call it with these arguments.
    Call(Row),
    /// Run it for a trigger.
    Fire(Firing),
    /// Look for errors in its body, without running it.
    Check,
}

/// What a trigger function gets instead of arguments.
#[derive(Default)]
pub(crate) struct Firing {
    pub table: u32,
    pub variables: Vec<Variable>,
    pub tables: Vec<TransitionTable>,
    /// What it adds to `pg_trigger_depth()`. In PostgreSQL the action of a foreign key is a trigger too, within which the BEFORE triggers
    /// of the referring table run. Programs rely on that to tell a cascade from a direct DELETE.
    pub depth: u16,
}

/// What a statement shares with all routines that it calls.
pub(crate) struct Run {
    /// That of the outermost call. So each body is parsed and planned once, however deep a recursion goes.
    pub(super) interpreter: Arc<dyn Interpreter>,
    steps: AtomicU64,
    levels: AtomicUsize,
    triggers: AtomicU16,
    pub calls: Calls,
    pub unseen_writes: UnseenWrites,
}

/// Levels of nesting that end when it is dropped.
pub(crate) struct Nested<'r>(&'r Run, usize);

impl Run {
    /// Gives `work` an environment with a run, which is a new one unless the statement has one.
    pub fn within<T>(
        environment: Environment<'_>,
        interpreter: &Arc<dyn Interpreter>,
        work: impl FnOnce(&Self, Environment<'_>) -> T,
    ) -> T {
        let (run, functions);
        let (run, functions) = if let Some(run) = &environment.functions.run {
            (run, environment.functions)
        } else {
            run = Arc::new(Self {
                interpreter: Arc::clone(interpreter),
                steps: 0.into(),
                levels: 0.into(),
                triggers: 0.into(),
                calls: Calls::default(),
                unseen_writes: UnseenWrites::default(),
            });
            functions = environment.functions.with_run(Some(Arc::clone(&run)));
            (&run, &functions)
        };
        work(run, Environment { functions, ..environment })
    }

    pub fn trigger_depth(&self) -> u16 {
        self.triggers.load(Relaxed)
    }

    /// Runs `work` with a trigger depth that is so much higher.
    pub fn in_trigger<T>(&self, depth: u16, work: impl FnOnce() -> T) -> T {
        self.triggers.fetch_add(depth, Relaxed);
        let result = work();
        self.triggers.fetch_sub(depth, Relaxed);
        result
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
