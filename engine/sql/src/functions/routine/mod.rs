//! What the lower layers know of routines: the functions and procedures that users write in SQL or PL/pgSQL.
//!
//! Statements and routines are recursive: a query calls a function, whose body runs a query. The layers must not be, so the
//! binder puts a [`Called`] into the plan, and the executor, a trigger or CALL runs it through the trait [`Interpreter`]. The
//! module `routine` implements this trait with the planner and the executor, far above. Each new plan gets the implementation
//! from the topmost layer, and passes it down in its [`Registry`](super::Registry).

pub(super) mod built_in;
mod called;
mod interpreter;
mod trace;
mod unseen;
mod variable;

pub use called::Called;
pub(crate) use interpreter::{Firing, Interpreter, NewInterpreter, Run, Task};
pub(crate) use trace::{Activation, Calls, Site, Trace};
pub(crate) use variable::{Place, Stack, TransitionTable, Variable};

type Result<T> = std::result::Result<T, crate::error::Failure>;
