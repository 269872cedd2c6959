//! The commands, and their verdicts.

mod core;
mod crash;
mod exec;
mod job;
mod sweep;
mod system;

use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

use clap::{Parser, Subcommand};
use serde::{Deserialize, Serialize};
use sim_core::account::Account;

pub use self::core::CoreArguments;
pub use self::system::{add_subjects, run_as_worker};
use crate::cluster;
use crate::error::{Context, Error};

/// The virtual time after which a program or a check counts as hanging.
const LIMIT: Duration = Duration::from_mins(10);

#[derive(Subcommand)]
#[non_exhaustive]
pub enum Command {
    /// Run an unmodified Linux program deterministically: one thread at a time, in virtual time, with seeded randomness
    Exec(exec::Arguments),
    /// Check what a power loss can leave of the files of an unmodified Linux program
    Crash(crash::Arguments),
    /// Replay the trace of a program to its failure or to any moment, and write a core file for gdb or lldb
    Core(CoreArguments),
}

impl Command {
    /// Returns the exit code. Unless the program has called [`run_as_worker`], `--seeds` plays one seed at a time in this process,
    /// and the other flags of sweeps are refused.
    ///
    /// # Panics
    /// If the process has several threads, because each run forks it.
    pub fn run(&self) -> Result<u8, Error> {
        match self {
            Self::Exec(arguments) => arguments.run(),
            Self::Crash(arguments) => arguments.run(),
            Self::Core(arguments) => arguments.run(),
        }
        .map(|verdict| verdict as u8)
    }
}

/// Runs unmodified Linux programs deterministically, and tests their files under power loss. `sim` has the same commands.
#[derive(Parser)]
#[command(name = "sim-supervisor", version)]
enum Alone {
    #[command(flatten)]
    Shared(Box<Command>),
    /// Find the first call in which two films of `exec --film` differ
    Diff { left: PathBuf, right: PathBuf },
    /// Play plans of one cluster, given as JSON on standard input, and print each outcome. Tests need this, because they have threads
    #[command(hide = true)]
    Play,
}

/// The program `sim-supervisor`.
pub fn main() -> ExitCode {
    if let Some(code) = run_as_worker() {
        return code;
    }
    let result = match Alone::parse() {
        Alone::Shared(command) => command.run(),
        Alone::Play => play_plans().map(|()| 0),
        Alone::Diff { left, right } => crate::diff(&left, &right).map(|(text, same)| {
            commands::output::say(&text);
            (if same { Verdict::Pass } else { Verdict::Determinism }) as u8
        }),
    };
    exit_code(result)
}

fn exit_code(result: Result<u8, Error>) -> ExitCode {
    ExitCode::from(result.unwrap_or_else(|error| {
        commands::note!("error: {error}");
        2
    }))
}

fn play_plans() -> Result<(), Error> {
    let mut prepared = None;
    for plan in serde_json::Deserializer::from_reader(std::io::stdin().lock()).into_iter() {
        let plan = plan.doing("read a plan")?;
        let disks = prepared.take().map_or_else(|| cluster::prepare(&plan), Ok)?;
        let outcome = cluster::play(&plan, prepared.insert(disks))?;
        print(&(serde_json::to_string(&outcome).doing("write an outcome")? + "\n"))?;
    }
    Ok(())
}

/// With the exit codes that all commands of `sim` have.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
enum Verdict {
    Pass = 0,
    Fail = 1,
    Liveness = 3,
    Determinism = 4,
    Vacuous = 5,
    GaveUp = 6,
}

impl Verdict {
    fn of_exit_code(code: u8) -> Self {
        let others = [Self::Pass, Self::Liveness, Self::Determinism, Self::Vacuous, Self::GaveUp];
        others.into_iter().find(|verdict| *verdict as u8 == code).unwrap_or(Self::Fail)
    }

    fn heading(self) -> &'static str {
        match self {
            Self::Pass => "PASS",
            Self::Fail => "FAIL",
            Self::Liveness => "FAIL liveness",
            Self::Determinism => "UNDECIDED determinism",
            Self::Vacuous => "UNDECIDED vacuous",
            Self::GaveUp => "UNDECIDED gave-up",
        }
    }
}

/// The absolute path without symbolic links. Its last parts need not exist.
fn resolve(path: &Path) -> Result<PathBuf, Error> {
    let resolved = std::path::absolute(path).and_then(|path| {
        let existing = path.ancestors().find(|path| path.exists()).expect("the root exists");
        Ok(existing.canonicalize()?.components().chain(path.components().skip(existing.components().count())).collect())
    });
    resolved.doing(format_args!("find {}", path.display()))
}

fn print(text: &str) -> Result<(), Error> {
    commands::output::print(text).doing("write to standard output")
}

/// A line for each assertion and each probe that was not exercised.
fn untested(account: &Account) -> String {
    account.gaps().iter().flat_map(|gap| ["untested  ", gap, "\n"]).collect()
}

fn indented(text: &str) -> String {
    text.lines().flat_map(|line| ["    ", line, "\n"]).collect()
}
