//! The command line. `sim` hands its own over if that [names a cluster of programs](is_meant), so an option that means
//! nothing here is refused as unknown. Errors are only shown to the user, as in [`sim_core::command`].

use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::Arc;

use anyhow::{Context, bail};
use clap::{Args, Parser, Subcommand};
use commands::files;
use scenarios::file::{parse_duration, suggest};
use sim_core::command::{self, Merge, Reports, Shrink, Sweep, Why};
use sim_core::program;
use sim_core::saved::Saved;
use sim_core::sweep::{Failure, sweep};
use sim_core::trace::Trace;

use crate::cluster::DURATIONS_US;
use crate::faults::Kind;
use crate::run::Run;
use crate::site::{self, Site};
use crate::system::{Overrides, Programs};
use crate::{NAME, file, page, why, worker};

/// The hidden subcommands with which this program starts itself.
pub(crate) const WORKER_COMMAND: &str = "cluster-worker";
pub(crate) const CLIENT_COMMAND: &str = "cluster-client";

const EXIT_CODES: &str = "Exit codes: 0 pass, 1 the promise is broken, 2 usage or machine, 3 the cluster does not recover, \
4 two runs differ, 5 nothing was tested, 6 the supervisor, a client or the checker gave up, 7 a server has crashed.";

/// Plays a cluster of unmodified servers under faults, and judges what its clients saw. The same seed plays the same run.
#[derive(Parser)]
#[command(version, args_conflicts_with_subcommands = true, arg_required_else_help = true, after_help = EXIT_CODES)]
struct Cli {
    #[command(subcommand)]
    command: Option<Command>,
    /// The seed, which decides the faults, the workload and the order of threads
    #[arg(long, value_name = "N")]
    seed: Option<u64>,
    #[command(flatten)]
    fixed: Fixed,
    /// Save the universe as a trace, for `replay`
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
enum Command {
    /// Play many universes in parallel
    Sweep {
        #[command(flatten)]
        fixed: Fixed,
        #[command(flatten)]
        arguments: Box<Sweep>,
        #[command(flatten)]
        reports: Reports,
    },
    /// Merge the results of the shards of a sweep
    Merge(Merge),
    /// Replay a trace, and tell whether the programs, the verdict and the digest are the same
    Replay {
        path: PathBuf,
        /// Print the result as JSON
        #[arg(long)]
        json: bool,
    },
    /// Shrink a failing trace: fewer faults and less time, but the same failure
    Shrink(Shrink),
    /// Play a trace, and list its faults, its operations and the logs of its nodes
    Show { path: PathBuf },
    /// Play a trace, and write its time line as one HTML file, which needs no network
    Report {
        path: PathBuf,
        /// The HTML file to write
        #[arg(long, short, value_name = "PATH")]
        out: PathBuf,
    },
    /// Plot the probability of a trace's failure over time, and find the moment from which it was certain
    Why(Why),
}

#[derive(Args)]
struct Fixed {
    /// The scenario file of the cluster
    #[arg(long, value_name = "FILE")]
    scenario: Option<String>,
    /// For how much virtual time the clients work and the faults come, like 10s [default: that of the file]
    #[arg(long, value_name = "TIME", value_parser = |text: &str| parse_duration(text, DURATIONS_US))]
    duration: Option<u64>,
    /// The faults that can happen, like kill,slow-disk [default: all that the file allows]
    #[arg(long, value_name = "none|KINDS", value_parser = kinds)]
    faults: Option<BTreeSet<Kind>>,
}

fn kinds(text: &str) -> Result<BTreeSet<Kind>, String> {
    let kind = |name| Kind::named(name).ok_or_else(|| suggest(name, Kind::all().map(Kind::name)));
    if text == "none" { Ok(BTreeSet::new()) } else { text.split(',').map(str::trim).map(kind).collect() }
}

impl Fixed {
    fn overrides(self) -> anyhow::Result<Overrides> {
        let name = self.scenario.context("a scenario file is missing: add --scenario FILE")?;
        let content = files::read(name.as_ref())?;
        let mut cluster = file::read(&name, &site::real(&Path::new(&name).with_file_name("."))?, &content)?;
        let mut options = format!(" --scenario {}", shlex::try_quote(&name)?);
        if let Some(us) = self.duration {
            write!(options, " --duration {}s", us as f64 / 1e6)?;
            cluster.duration_us = us;
        }
        if let Some(kinds) = self.faults {
            if let Some(kind) = kinds.difference(&cluster.faults).next() {
                bail!("{name} does not allow the fault `{}`: add it to `faults` there", kind.name());
            }
            write!(options, " --faults {}", Kind::list(&kinds))?;
            cluster.faults = kinds;
        }
        Ok(Overrides { hashes: Site::of(&cluster)?.hashes.clone(), cluster: Some(Arc::new(cluster)), options })
    }
}

fn arguments() -> Vec<String> {
    std::env::args_os().skip(1).map(|argument| argument.to_string_lossy().into_owned()).collect()
}

/// Whether the command line of this process is one for [`main`]: it names the scenario file, a trace or the results of a
/// cluster of programs. Pipes are not looked into, because they can be read only once.
pub fn is_meant() -> bool {
    let arguments = arguments();
    if matches!(arguments.first().map(String::as_str), Some(WORKER_COMMAND | CLIENT_COMMAND)) {
        return true;
    }
    let mut words = arguments
        .iter()
        .take_while(|word| *word != "--")
        .flat_map(|word| word.splitn(if word.starts_with("--") { 2 } else { 1 }, '='));
    if let Some(path) = words.find(|word| *word == "--scenario").and_then(|_| words.next()).map(Path::new) {
        return path.is_file() && files::read(path).is_ok_and(|content| file::is_cluster(&content));
    }
    let Ok(Cli { command: Some(command), .. }) = Cli::try_parse() else { return false };
    let path = match &command {
        Command::Sweep { .. } => return false,
        Command::Merge(merge) => &merge.files[0],
        Command::Shrink(Shrink { path, .. })
        | Command::Why(Why { path, .. })
        | Command::Replay { path, .. }
        | Command::Show { path }
        | Command::Report { path, .. } => path,
    };
    path.is_file() && Saved::read(path).is_ok_and(|file| file.system() == NAME)
}

/// Runs the command line of this process, which must have no other thread yet.
pub fn main() -> ExitCode {
    let result = match arguments().split_first() {
        Some((first, rest)) if first == CLIENT_COMMAND => Ok(sim_clients::main(rest)),
        Some((first, [])) if first == WORKER_COMMAND => worker::serve().map(|()| 0).map_err(Into::into),
        _ => Cli::parse().run(),
    };
    ExitCode::from(result.unwrap_or_else(|error| {
        eprintln!("error: {error:#}");
        2
    }))
}

impl Cli {
    fn run(self) -> anyhow::Result<u8> {
        if let Some(command) = self.command {
            return command.run();
        }
        let seed = self.seed.context("a seed is missing: try --seed 1")?;
        if let Some(path) = &self.trace {
            files::check_writable(path)?;
        }
        command::play_seed::<Programs>(seed, &self.fixed.overrides()?, self.trace.as_deref(), self.twice, self.json)
    }
}

impl Command {
    fn run(self) -> anyhow::Result<u8> {
        let load = |path: &Path| open(&Saved::read(path)?);
        let again = |command: &str, path: &Path| format!("{} {command} {}", program::this().command, path.display());
        match self {
            Self::Sweep { fixed, arguments, reports } => {
                let options = arguments.begin::<Programs>(fixed.overrides()?)?;
                let write =
                    |it: &Failure| reports.write::<Programs>(it.seed, &Saved::read(&it.trace)?, options.jobs, page::of);
                arguments.end(&sweep(&options)?, &|failures| reports.choose(failures).try_for_each(write))
            }
            Self::Merge(merge) => merge.run::<Programs>(&merge.read()?),
            Self::Replay { path, json } => command::replay(&load(&path)?, json),
            Self::Shrink(shrink) => {
                let file = shrink.read()?;
                open(&file)?;
                shrink.run::<Programs>(&file)
            }
            Self::Show { path } => command::show::<Programs>(&load(&path)?.scenario),
            Self::Report { path, out } => {
                command::refuse_same(&path, &out)?;
                files::check_writable(&out)?;
                let (html, outcome) = page::of(&load(&path)?.scenario, &again("replay", &path));
                files::write(&out, html.as_bytes())?;
                command::print(&format!("{}: {}\n", out.display(), outcome.signature()))?;
                Ok(outcome.exit_code())
            }
            Self::Why(arguments) => {
                let scenario = load(&arguments.path)?.scenario;
                let run = Run::confirmed(&scenario);
                let look = |_| again("show", &arguments.path);
                arguments.run(
                    scenario.seed,
                    &run.report.outcome,
                    &|options| why::estimate(&scenario, &run, options),
                    &look,
                )
            }
        }
    }
}

/// Parses a trace and sets its cluster up, so that a missing program is an error and no verdict.
fn open(file: &Saved) -> anyhow::Result<Trace<Programs>> {
    let trace = Trace::<Programs>::parse(file)?;
    let folder = &trace.scenario.cluster.folder;
    if !folder.is_dir() {
        eprintln!("warning: the folder of the scenario file is missing, so the commands run in the current one");
    }
    for name in Site::of(&trace.scenario.cluster)?.changed(&trace.scenario.hashes) {
        eprintln!("warning: {name} has changed since the trace was written, so the run may differ");
    }
    Ok(trace)
}
