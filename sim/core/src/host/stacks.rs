//! Stacks for threads and coroutines.
//!
//! Only the used part of a stack takes memory, but all of it takes address space, which `ulimit -v` limits. A universe has
//! a stack for its thread, and one for each of its coroutines. If the machine refuses one, the
//! process ends with an error, as it does without memory. That says nothing about the system, so it is no verdict.

use std::io;
use std::ops::Range;
use std::thread::{Builder, Scope, ScopedJoinHandle};

use corosensei::stack::DefaultStack;

/// In bytes. Enough for code that does not recurse deeply, and for threads that only start universes.
pub const SHALLOW: usize = if cfg!(unoptimised) { 8 << 20 } else { 2 << 20 };

/// In bytes. Enough for the deepest statement of SQL, which needs 2 MiB with optimisation and up to 128 MiB without.
pub const ANY_STATEMENT: usize = if cfg!(unoptimised) { 128 << 20 } else { 16 << 20 };

/// The exit code of errors that are no verdicts.
const NO_VERDICT: i32 = 2;

/// Begins the last words of such a process. Its exit code alone could also come from the code under test.
pub(crate) const REFUSAL: &str = "error: this machine refuses";

pub fn for_coroutine(bytes: usize) -> DefaultStack {
    DefaultStack::new(bytes).unwrap_or_else(|error| refused("a stack", bytes, &error))
}

/// Starts a thread with a stack of this many bytes.
pub fn spawn<'scope, T: Send + 'scope>(
    scope: &'scope Scope<'scope, '_>,
    name: &str,
    bytes: usize,
    work: impl FnOnce() -> T + Send + 'scope,
) -> ScopedJoinHandle<'scope, T> {
    let thread = Builder::new().name(name.into()).stack_size(bytes);
    thread.spawn_scoped(scope, work).unwrap_or_else(|error| refused("a thread with a stack", bytes, &error))
}

/// Starts a thread that plays universes, each on a further thread.
pub fn spawn_worker<'scope, T: Send + 'scope>(
    scope: &'scope Scope<'scope, '_>,
    work: impl FnOnce() -> T + Send + 'scope,
) -> ScopedJoinHandle<'scope, T> {
    spawn(scope, "worker", SHALLOW, work)
}

/// Works on each index with a worker of its own, and returns the results in order.
pub fn in_parallel<T: Send>(indexes: Range<usize>, work: &(dyn Fn(usize) -> T + Sync)) -> Vec<T> {
    std::thread::scope(|scope| {
        let threads: Vec<_> = indexes.map(|index| spawn_worker(scope, move || work(index))).collect();
        threads.into_iter().map(|thread| thread.join().expect("panics are caught within")).collect()
    })
}

fn refused(what: &str, bytes: usize, error: &io::Error) -> ! {
    commands::note!(
        "{REFUSAL} {what} of {} MiB: {error}. That is no verdict on the database. Raise the limit on \
         address space (ulimit -v) or on threads (ulimit -u), or use fewer --jobs or --clients",
        bytes >> 20
    );
    std::process::exit(NO_VERDICT)
}
