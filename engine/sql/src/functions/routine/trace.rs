//! Where the running routines of a statement are. GET DIAGNOSTICS shows it.
//!
//! Few programs ask for it, so little is done before they do. A frame knows its own [`Site`]. It tells the other frames only
//! while it runs a plan that can call routines, and when an error leaves it.

use std::sync::Arc;

use engine_base::latch::Latch;

use crate::schema::Routine;
use crate::types::SmolStr;

/// What a routine is doing.
#[derive(Clone, Copy)]
pub(crate) enum Site {
    /// Its body has not begun.
    Entry,
    /// The statement with this number, from 1, in the language SQL.
    Sql(usize),
    /// The declaration of a variable, by its line.
    Declaration(u64),
    /// A statement of PL/pgSQL, by its line and its kind.
    Statement(u64, &'static str),
}

/// A running routine.
#[derive(Clone)]
pub(crate) struct Activation {
    pub name: SmolStr,
    pub routine: Arc<Routine>,
    pub site: Site,
}

/// Running routines, the outermost first.
pub(crate) type Trace = Vec<Activation>;

/// What the frames of a statement know of each other.
#[derive(Default)]
pub(crate) struct Calls {
    /// The routines that wait for a plan.
    callers: Latch<Trace>,
    /// Where the error was raised that is on its way to a handler.
    failure: Latch<Option<Trace>>,
}

impl Calls {
    /// Runs a plan that can call routines.
    pub fn within<T>(&self, caller: Activation, run: impl FnOnce() -> T) -> T {
        self.callers.write().push(caller);
        let result = run();
        self.callers.write().pop();
        result
    }

    /// All routines that are running, of which this one is the innermost.
    pub fn trace(&self, innermost: Activation) -> Trace {
        self.callers.read().iter().cloned().chain([innermost]).collect()
    }

    pub fn take_failure(&self) -> Option<Trace> {
        self.failure.write().take()
    }

    /// Notes where the error was raised that is about to be passed on.
    pub fn fail_at(&self, trace: Trace) {
        *self.failure.write() = Some(trace);
    }
}
