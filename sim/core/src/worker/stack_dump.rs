//! Lets a worker that hangs say where it is, before it is killed.
//!
//! The pool sends a signal to the thread of the universe. The handler prints the innermost functions under test on standard error,
//! whose last lines become the evidence of the hang.

#![expect(unsafe_code, reason = "interrupts one thread with a signal")]

use std::backtrace::Backtrace;
use std::io;

use commands::files;
use signal_hook::consts::SIGQUIT;
use signal_hook::low_level;

use crate::{isolation, suspects};

const FUNCTIONS: usize = 6;

/// Prepares a worker for a [`request`].
pub(super) fn listen() -> io::Result<()> {
    let print_and_exit = || {
        let functions = suspects::on_stack(&Backtrace::force_capture());
        // The frames of this handler come first.
        let functions = functions.iter().filter(|function| !function.starts_with("signal_hook"));
        for (depth, function) in functions.take(FUNCTIONS).enumerate() {
            commands::note!("{} {function}", if depth == 0 { "it was stopped in" } else { "called by" });
        }
        low_level::exit(1);
    };
    // SAFETY: The interrupted code never goes on. If that was the allocator, the handler may block or crash. This costs only the
    // stack: the verdict is settled, and the pool kills the worker in any case.
    unsafe { low_level::register(SIGQUIT, print_and_exit) }.map(|_| ())
}

/// Asks a worker to print its stack and end. Returns whether the signal was sent, which needs Linux.
pub(super) fn request(process: u32) -> bool {
    // SAFETY: The call takes no pointer. Linux delivers the signal to the thread with this id, unless that blocks it.
    universe_thread(process).is_some_and(|thread| unsafe { libc::kill(thread, SIGQUIT) } == 0)
}

fn universe_thread(process: u32) -> Option<libc::pid_t> {
    let mut threads = std::fs::read_dir(format!("/proc/{process}/task")).ok()?.flatten();
    let is_universe = |name: Vec<u8>| name.trim_ascii_end() == isolation::THREAD.as_bytes();
    let thread = threads.find(|thread| files::read(&thread.path().join("comm")).is_ok_and(is_universe))?;
    thread.file_name().to_str()?.parse().ok()
}
