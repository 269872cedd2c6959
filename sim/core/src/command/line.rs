//! Declares the shared commands, parses the arguments of the process, and hands the command to its subject.

use std::path::PathBuf;
use std::process::ExitCode;

use anyhow::{Context, bail, ensure};
use clap::error::ErrorKind;
use clap::{ArgMatches, Args, FromArgMatches, Subcommand};
use commands::files;

use super::adapter::Offer;
use super::file_kind::FileKind;
use super::keep::Keep;
use super::memory::{Memory, MergedMemory, WorkerLimits};
use super::testing::Testing;
use super::verify::Verify;
use super::{
    Choices, Merge, Reports, Shrink, Subjects, Sweep, Task, WhatIf, Why, help, refuse_same, runs, spare_input,
};
use crate::brief::Detail;
use crate::saved::Saved;
use crate::{debug, worker};

/// A whole program. All public fields have defaults.
pub struct CommandLine {
    program: clap::Command,
    subjects: Subjects,
    /// Under which headings `--help` lists the program's own subcommands.
    pub tasks: &'static [(Task, &'static [&'static str])],
    /// Runs one of these subcommands.
    pub run_own: fn(&ArgMatches) -> anyhow::Result<u8>,
    /// Starts the log, for so many `-v`.
    pub start_log: fn(u8) -> anyhow::Result<()>,
    /// Replays a file that is no trace, as JSON or as text. `None` if it does not know the file either.
    pub replay_other: fn(&Saved, bool) -> Option<anyhow::Result<u8>>,
}

#[derive(Args)]
struct Run {
    /// The seed, which decides everything that the other options leave open
    #[arg(long, value_name = "N")]
    seed: Option<u64>,
    #[command(flatten)]
    choices: Choices,
    /// Save the universe as a trace, for `replay`
    #[arg(long, value_name = "PATH")]
    trace: Option<PathBuf>,
    /// Play the universe twice, and fail if the two runs differ
    #[arg(long)]
    twice: bool,
    /// Print the result as JSON
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    log: Log,
}

#[derive(Args)]
pub(super) struct Log {
    /// Print the full report. Orrery's systems also log to standard error: -v faults and restarts, -vv the steps of the engine,
    /// -vvv every message. `RUST_LOG` overrides that
    #[arg(short, long, action = clap::ArgAction::Count)]
    verbose: u8,
}

impl Log {
    pub fn detail(&self, offer: &Offer) -> anyhow::Result<Detail> {
        ensure!(
            self.verbose < 2 || offer.is_instrumented,
            "the system `{}` has no log for -vv: `show` tells all that happens in a trace",
            offer.name
        );
        Ok(Detail::of(self.verbose > 0))
    }
}

#[derive(Subcommand)]
pub(super) enum Command {
    /// Play many universes in parallel
    Sweep(Box<SweepCommand>),
    /// Merge the results of several sweeps, as if one process had played all seeds
    Merge {
        #[command(flatten)]
        merge: Merge,
        #[command(flatten)]
        memory: MergedMemory,
        /// Print the full summary
        #[arg(short, long)]
        verbose: bool,
    },
    /// Replay a saved trace, and tell whether the verdict and the digest are the same
    Replay {
        /// The trace, written by `--trace` or by a search
        path: PathBuf,
        /// Play the same clients, transactions and faults with this edited scenario file
        #[arg(long, value_name = "FILE")]
        scenario: Option<PathBuf>,
        /// Print the result as JSON
        #[arg(long)]
        json: bool,
        #[command(flatten)]
        log: Log,
    },
    /// Shrink a failing trace: fewer operations and faults, but the same failure
    Shrink(Shrink),
    /// Play a trace, and tell what failed, and what led there
    Show {
        /// The trace
        path: PathBuf,
        /// Tell the whole scenario and the whole story
        #[arg(short, long)]
        verbose: bool,
    },
    /// Play a trace, and write a post-mortem as one HTML file, which needs no network
    Report {
        /// The trace
        path: PathBuf,
        /// The HTML file to write
        #[arg(long, short, value_name = "PATH")]
        out: PathBuf,
    },
    /// Plot the probability of a failure over time, and find when it became certain
    Why(Why),
    /// Go to any moment of a trace, and look at the nodes
    Debug(debug::Arguments),
    /// Play a trace without a fault or with another one, and tell the first difference that matters
    Whatif(WhatIf),
    /// Play a trace and its neighbours, and tell whether its bug is repaired
    Verify(Verify),
    /// Run directed tests, scenario files and kept traces, or folders of them
    Test(Testing),
    /// Turn a failing trace into a directed test that searches the runs near it
    Keep(Keep),
}

#[derive(Args)]
#[command(mut_arg("seeds", |seeds| seeds.required_unless_present("state")))]
pub(super) struct SweepCommand {
    #[command(flatten)]
    pub common: Sweep,
    #[command(flatten)]
    pub memory: Memory,
    #[command(flatten)]
    pub limits: WorkerLimits,
    /// Replace up to half of the seeds by branches from rare moments of earlier runs
    #[arg(long)]
    pub guided: bool,
    /// Mutate whole clusters instead of branching, and keep the best in this directory; the corpus of a fuzzer works too
    #[arg(long, value_name = "DIR", requires = "guided", conflicts_with_all = ["shard", "recheck", "twice", "state", "from", "excuses", "revision"])]
    pub corpus: Option<PathBuf>,
    #[command(flatten)]
    pub reports: Reports,
    /// Fail (exit code 5) if a probe is never passed
    #[arg(long)]
    pub require_probes: bool,
    #[command(flatten)]
    pub choices: Choices,
    /// Print the full summary
    #[arg(short, long)]
    pub verbose: bool,
}

impl CommandLine {
    /// `program` has the name and the description of the program, and its own subcommands.
    pub fn new(program: clap::Command, subjects: Subjects) -> Self {
        Self {
            program,
            subjects,
            tasks: &[],
            run_own: |_| bail!("this program declares a subcommand that it does not run"),
            start_log: |_| Ok(()),
            replay_other: |_, _| None,
        }
    }

    /// Runs the arguments of this process.
    pub fn main(&self) -> ExitCode {
        ExitCode::from(self.run().unwrap_or_else(|error| {
            commands::note!("error: {error:#}");
            2
        }))
    }

    fn run(&self) -> anyhow::Result<u8> {
        if std::env::args_os().skip(1).eq([worker::COMMAND]) {
            (self.start_log)(0)?;
            return self.subjects.serve_as_worker().map(|()| 0);
        }
        let parser = Run::augment_args(Command::augment_subcommands(self.program.clone()));
        let mut parser = help::fit(parser.args_conflicts_with_subcommands(true), &self.subjects, self.tasks);
        let matches = parser.try_get_matches_from_mut(std::env::args_os()).map_err(|error| advise_or_exit(&error))?;
        match matches.subcommand_name() {
            Some(name) if Command::has_subcommand(name) => self.run_shared(&Command::from_arg_matches(&matches)?),
            Some(_) => (self.run_own)(&matches),
            None => {
                let run = Run::from_arg_matches(&matches)?;
                let Some(seed) = run.seed else {
                    parser.print_help().context("cannot print the help")?;
                    bail!("a seed is missing: try --seed 1");
                };
                self.play(seed, &run)
            }
        }
    }

    fn play(&self, seed: u64, Run { choices, trace, twice, json, log, .. }: &Run) -> anyhow::Result<u8> {
        let subject = self.subjects.choose(choices)?;
        let detail = log.detail(subject.offer())?;
        let draw = subject.universes(choices)?;
        if let Some(path) = trace {
            spare_input(path)?;
            files::check_writable(path)?;
        }
        (self.start_log)(log.verbose)?;
        let (universe, options) = draw(seed);
        runs::play_universe(&universe, &options, trace.as_deref(), *twice, *json, detail)
    }

    /// Reads the files of a command, each only once, because it may be a pipe.
    fn run_shared(&self, command: &Command) -> anyhow::Result<u8> {
        let all = &self.subjects;
        let trace = match command {
            Command::Sweep(sweep) => {
                (self.start_log)(0)?;
                return all.choose(&sweep.choices)?.run(command, &[], all);
            }
            Command::Merge { merge, memory: MergedMemory { state: Some(state), excuses }, verbose } => {
                return merge.run_on_states(state, excuses.as_deref(), Detail::of(*verbose));
            }
            Command::Merge { merge, .. } => {
                let files = merge.read()?;
                files.iter().try_for_each(|file| FileKind::Results.require(file))?;
                return all.of_file(&files[0])?.run(command, &files, all);
            }
            Command::Replay { path, scenario, json, log } => {
                (self.start_log)(log.verbose)?;
                let file = Saved::read(path)?;
                if FileKind::of(&file).is_none()
                    && scenario.is_none()
                    && let Some(result) = (self.replay_other)(&file, *json)
                {
                    return result;
                }
                file
            }
            Command::Verify(verify) => {
                let run = || {
                    let trace = Saved::read(&verify.path)?;
                    all.of_trace(&trace)?.run(command, &[trace], all)
                };
                return Ok(run().unwrap_or_else(|error| Verify::exit_code_of(&error)));
            }
            Command::Test(testing) => return testing.run(all),
            Command::Keep(keep) => return keep.run(all),
            Command::Shrink(shrink) => shrink.read()?,
            Command::Report { path, out } => {
                refuse_same(path, out)?;
                Saved::read(path)?
            }
            Command::Show { path, .. }
            | Command::Why(Why { path, .. })
            | Command::Debug(debug::Arguments { path, .. })
            | Command::Whatif(WhatIf { path, .. }) => Saved::read(path)?,
        };
        all.of_trace(&trace)?.run(command, &[trace], all)
    }
}

/// Names the command for a file that was given without one. For all other errors, and for `--help`, the parser has the last word.
fn advise_or_exit(error: &clap::Error) -> anyhow::Error {
    if !matches!(error.kind(), ErrorKind::DisplayHelp | ErrorKind::DisplayVersion)
        && let Some(path) = std::env::args_os().nth(1).map(PathBuf::from).filter(|path| path.is_file())
        && let Some(kind) = Saved::read(&path).ok().as_ref().and_then(FileKind::of)
    {
        return kind.advice(&path);
    }
    error.exit()
}
