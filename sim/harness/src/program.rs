//! Makes a system a subject of the command line, and a small program of its own.

use std::process::ExitCode;

use engine::probe::Probe;
use sim_core::System;
use sim_core::branch::is_of_behaviour;
use sim_core::command::{Adapter, Branching, CommandLine, Flag, Subjects};
use sim_hardware::faults::FaultName;

use crate::{Overrides, logging};

/// Makes a subject of a system with these faults.
pub fn adapter<S: System<Overrides = Overrides>>(
    about: &'static str,
    faults: Vec<FaultName>,
    branching: Branching<S>,
) -> Adapter<S> {
    let mut adapter = Adapter::new(about, &[Flag::Ops, Flag::Scenario], faults, Overrides::of::<S>, branching);
    adapter.shrinks_in_workers = true;
    adapter.instrumented()
}

/// Whether a function is in the engine or the server. Code that only notices or describes a failure runs in all failing runs, and is
/// no suspect.
pub fn is_of_orrery(path: &str) -> bool {
    let observes = [
        "::check::",
        "::checks::",
        "::assert_",
        "::listing::",
        "::driver::",
        "Error::",
        "::consistency::",
        "::latch::schedule",
        "::message::backend::Backend::decode",
        "::into_values",
        "::to_error",
    ]
    .iter()
    .any(|part| path.contains(part));
    (path.starts_with("engine") || path.starts_with("server::")) && !observes
}

/// Whether a probe is one that the crate `server` has for directed tests. No sweep demands these, and no drawn fault waits for them,
/// because a further probe would send each stored trace of servers another way.
pub fn is_only_for_tests(probe: &Probe) -> bool {
    probe.file.starts_with("server/") && is_of_behaviour(probe.name)
}

/// Defines `main`, for a program with the subjects that [`adapter`] gives. The first one is the default.
#[macro_export]
macro_rules! program {
    ($adapter:expr $(, $further:expr)*) => {
        #[global_allocator]
        static ALLOCATOR: $crate::Allocator = $crate::Allocator;

        // A revision would make each edit anywhere compile this crate again.
        $crate::declare_program!("unknown", concat!("cargo run --bin ", env!("CARGO_PKG_NAME"), " --"));

        fn main() -> std::process::ExitCode {
            #[allow(unused_mut, reason = "most programs have one subject")]
            let mut subjects = $crate::Subjects::new($adapter);
            $(subjects.add($further);)*
            $crate::main(env!("CARGO_PKG_NAME"), subjects)
        }
    };
}

/// Tells the core the revision of this program, and the command that starts it.
#[macro_export]
macro_rules! declare_program {
    ($revision:expr, $command:expr) => {
        #[allow(unsafe_code, reason = "a static is placed in a named section; nothing is called or dereferenced")]
        #[$crate::linkme::distributed_slice($crate::DECLARED)]
        #[linkme(crate = $crate::linkme)]
        static PROGRAM: $crate::Program = $crate::Program { revision: $revision, command: $command };
    };
}

#[doc(hidden)]
pub fn main(name: &'static str, subjects: Subjects) -> ExitCode {
    let about = "Plays the universes of one system of Orrery. The program `sim` has all systems, and further commands";
    let mut line = CommandLine::new(clap::Command::new(name).about(about), subjects);
    line.start_log = logging::init;
    line.main()
}
