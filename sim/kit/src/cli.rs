//! The command line of a user's program, which is [that of the core](sim_core::command) with one subject.

use std::process::ExitCode;

use sim_core::System;
use sim_core::command::{Adapter, Branching, Choices, CommandLine, Flag, Subjects};
use sim_core::hardware::faults::names;
use sim_core::program::{DECLARED, Program};

use crate::overrides::{FaultKind, Overrides};

/// A library cannot know the revision of the program that uses it.
#[linkme::distributed_slice(DECLARED)]
static PROGRAM: Program = Program { revision: "unknown", command: "cargo run --" };

pub(crate) fn main<S: System<Overrides = Overrides<F>>, F: FaultKind>(
    overrides: fn(&Choices) -> anyhow::Result<Overrides<F>>,
    branching: Branching<S>,
) -> ExitCode {
    let about = "Tests a system on simulated hardware that fails. The same seed always plays the same universe";
    let adapter = Adapter::new(about, &[Flag::Ops], names(&F::named()), overrides, branching).with_probes();
    CommandLine::new(clap::Command::new("sim-kit").about(about), Subjects::new(adapter)).main()
}
