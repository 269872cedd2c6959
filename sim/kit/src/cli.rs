//! The command line of a user's program. It parses the arguments, and [`sim_core::command`] does the work.

use std::path::PathBuf;
use std::process::ExitCode;

use anyhow::Context;
use clap::{Parser, Subcommand};
use commands::files;
use sim_core::System;
use sim_core::command::{self, Merge, Shrink, Sweep};
use sim_core::program::{DECLARED, Program};
use sim_core::sweep::sweep;
use sim_core::trace::Trace;

use crate::overrides::{FaultKind, Overrides};

/// A library cannot know the revision of the program that uses it.
#[linkme::distributed_slice(DECLARED)]
static PROGRAM: Program = Program { revision: "unknown", command: "cargo run --" };

const EXIT_CODES: &str = "Exit codes: 0 pass, 1 safety, 2 usage or machine, 3 liveness, 4 determinism, 5 vacuous \
(nothing was tested), 6 a checker gave up, 7 panic.";

/// Tests a system on simulated hardware that fails. The same seed always plays the same universe.
#[derive(Parser)]
#[command(args_conflicts_with_subcommands = true, arg_required_else_help = true, after_help = EXIT_CODES)]
struct Cli<F: FaultKind> {
    #[command(subcommand)]
    command: Option<Command<F>>,
    /// The seed, which decides everything that the other options leave open
    #[arg(long, value_name = "N")]
    seed: Option<u64>,
    #[command(flatten)]
    overrides: Overrides<F>,
    /// Save the universe as a trace
    #[arg(long, value_name = "PATH")]
    trace: Option<PathBuf>,
    /// Play the universe twice, and fail if the two runs differ
    #[arg(long)]
    twice: bool,
    /// Print the result as JSON
    #[arg(long)]
    json: bool,
}

#[derive(Subcommand)]
enum Command<F: FaultKind> {
    /// Play many universes in parallel
    Sweep {
        #[command(flatten)]
        arguments: Sweep,
        #[command(flatten)]
        overrides: Overrides<F>,
    },
    /// Merge the results of the shards of a sweep
    Merge(Merge),
    /// Replay a trace, and tell whether the verdict and the digest are the same
    Replay {
        trace: PathBuf,
        /// Print the result as JSON
        #[arg(long)]
        json: bool,
    },
    /// Shrink a failing trace: fewer operations and faults, but the same failure
    Shrink(Shrink),
    /// Play a trace, and tell everything that happens
    Show { trace: PathBuf },
}

pub(crate) fn main<S: System<Overrides = Overrides<F>>, F: FaultKind>() -> ExitCode {
    ExitCode::from(run::<S, F>(Cli::parse()).unwrap_or_else(|error| {
        eprintln!("error: {error:#}");
        2
    }))
}

fn run<S: System<Overrides = Overrides<F>>, F: FaultKind>(cli: Cli<F>) -> anyhow::Result<u8> {
    match cli.command {
        None => {
            let seed = cli.seed.context("a seed is missing: try --seed 1")?;
            if let Some(path) = &cli.trace {
                files::check_writable(path)?;
            }
            command::play_seed::<S>(seed, &cli.overrides, cli.trace.as_deref(), cli.twice, cli.json)
        }
        Some(Command::Sweep { arguments, overrides }) => {
            arguments.end(&sweep(&arguments.begin::<S>(overrides)?)?, &|_| Ok(()))
        }
        Some(Command::Merge(merge)) => merge.run::<S>(&merge.read()?),
        Some(Command::Replay { trace, json }) => command::replay(&Trace::<S>::load(&trace)?, json),
        Some(Command::Shrink(shrink)) => shrink.run::<S>(&shrink.read()?),
        Some(Command::Show { trace }) => command::show::<S>(&Trace::<S>::load(&trace)?.scenario),
    }
}
