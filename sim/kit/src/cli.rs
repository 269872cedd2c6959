//! The command line of a user's program. It parses the arguments, and [`sim_core::command`] does the work.

use std::ops::Range;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

use anyhow::{Context, ensure};
use clap::{Args, Parser, Subcommand};
use commands::files;
use sim_core::command::{self, Output};
use sim_core::host::{cores, interrupt};
use sim_core::program::{DECLARED, Program};
use sim_core::saved::Saved;
use sim_core::sweep::{self, Results, Shard};
use sim_core::trace::Trace;
use sim_core::{Purpose, System, report, shrink};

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
    Sweep(Sweep<F>),
    /// Merge the results of the shards of a sweep
    Merge {
        /// Results that `sweep --out` has written
        #[arg(required = true)]
        files: Vec<PathBuf>,
        /// Directory for the traces of failures
        #[arg(long, value_name = "DIR", default_value = "failures")]
        failures: PathBuf,
        #[command(flatten)]
        output: Output,
    },
    /// Replay a trace, and tell whether the verdict and the digest are the same
    Replay {
        trace: PathBuf,
        /// Print the result as JSON
        #[arg(long)]
        json: bool,
    },
    /// Shrink a failing trace: fewer operations and faults, but the same failure
    Shrink {
        trace: PathBuf,
        /// The file for the small trace [default: NAME.min.json beside the trace]
        #[arg(long, short, value_name = "PATH")]
        out: Option<PathBuf>,
        /// Start no universe after this many seconds
        #[arg(long, value_name = "SECONDS", default_value_t = 60)]
        time_limit: u64,
        #[command(flatten)]
        jobs: Jobs,
        /// Print the result as JSON
        #[arg(long)]
        json: bool,
    },
    /// Play a trace, and tell everything that happens
    Show { trace: PathBuf },
}

#[derive(Args)]
struct Sweep<F: FaultKind> {
    /// The seeds, as first..end; the end itself is not played
    #[arg(long, value_name = "A..B", value_parser = command::seeds)]
    seeds: Range<u64>,
    /// Play only shard I of N
    #[arg(long, value_name = "I/N", default_value = "1/1")]
    shard: Shard,
    #[command(flatten)]
    jobs: Jobs,
    /// Start no universe after this many seconds
    #[arg(long, value_name = "SECONDS")]
    time_limit: Option<u64>,
    /// Directory for the traces of failures
    #[arg(long, value_name = "DIR", default_value = "failures")]
    failures: PathBuf,
    /// Play every universe twice, instead of one in twenty
    #[arg(long)]
    twice: bool,
    #[command(flatten)]
    overrides: Overrides<F>,
    #[command(flatten)]
    output: Output,
}

#[derive(Args)]
struct Jobs {
    /// How many universes to play in parallel [default: the number of cores]
    #[arg(long, short, value_parser = clap::value_parser!(u16).range(1..=1024))]
    jobs: Option<u16>,
}

impl Jobs {
    fn count(&self) -> usize {
        self.jobs.map_or_else(cores, usize::from)
    }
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
        Some(Command::Sweep(arguments)) => run_sweep::<S, F>(arguments),
        Some(Command::Merge { files, failures, output }) => {
            output.check(&files)?;
            let files = files.iter().map(|path| Saved::read(path)).collect::<Result<Vec<_>, _>>()?;
            command::merge_system::<S>(&files, false, false, &failures, &output)
        }
        Some(Command::Replay { trace, json }) => command::replay(&Trace::<S>::load(&trace)?, json),
        Some(Command::Shrink { trace, out, time_limit, jobs, json }) => {
            let time_limit = Duration::from_secs(time_limit);
            let options = shrink::Options { jobs: jobs.count(), time_limit, steps: None, progress: true };
            let out = out.unwrap_or_else(|| trace.with_extension("min.json"));
            command::refuse_same(&trace, &out)?;
            command::shrink_trace::<S>(&Saved::read(&trace)?, &out, &options, json)
        }
        Some(Command::Show { trace }) => show::<S>(&trace),
    }
}

fn run_sweep<S: System<Overrides = Overrides<F>>, F: FaultKind>(arguments: Sweep<F>) -> anyhow::Result<u8> {
    let Sweep { seeds, shard, jobs, time_limit, failures, twice, overrides, output } = arguments;
    ensure!(shard.count(&seeds) > 0, "shard {shard} of {seeds:?} holds no seed: use fewer shards");
    // A sweep can take hours, so files that cannot be written must fail before it.
    output.check(&[])?;
    files::check_writable(&failures.join("writable"))?;
    interrupt::listen()?;
    let summary = sweep::sweep(&sweep::Options::<S> {
        seeds,
        shard,
        jobs: jobs.count(),
        time_limit: time_limit.map(Duration::from_secs),
        overrides,
        failures,
        corpus: None,
        recheck: if twice { 100 } else { 5 },
        progress: true,
    })?;
    if output.wants_results() {
        output.save(&Results::new(summary.clone())?)?;
    }
    // This process sweeps only one shard, so the others are not missing.
    let partial = true;
    output.write(&summary, partial)?;
    output.show(&summary, partial)
}

fn show<S: System>(path: &Path) -> anyhow::Result<u8> {
    let scenario = Trace::<S>::load(path)?.scenario;
    let played = S::play(&scenario, Purpose::Story);
    let mut text = report::draw::<S>(&scenario) + "\nwhat happens\n";
    for note in &played.story {
        let us = note.at_ns / 1_000;
        report::row(&mut text, &format!("  {:>2}.{:06} s  ", us / 1_000_000, us % 1_000_000), &note.text);
    }
    let run = played.report;
    command::print(&format!("{text}\n{}{}\n", run.text(), run.outcome.line(run.seed)))?;
    Ok(run.outcome.exit_code())
}
