//! The command line of `sim`. It plays single universes and replays traces; other modules define the other subcommands.

use std::cell::OnceCell;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use anyhow::{Context, anyhow, bail};
use clap::{Args, CommandFactory, Parser, Subcommand};
use scenarios::file::{IsolationLevel, parse_duration};
use scenarios::{FaultChoice, Mode, Overrides, ProtocolKind, WorkloadKind};
pub(crate) use sim_core::command::{print, print_json};
use sim_core::saved::Saved;
use sim_core::trace::Trace;
use sim_core::{System, command};

use crate::explain::inspect::cli::Inspect;
use crate::logging;
use crate::model;
use crate::own::{self, Own};
use crate::real;
use crate::search::sweep::cli::{SweepArguments, run_merge, run_sweep};
use crate::systems::{Kind, Offered, with_system};
use crate::travel::Travel;

/// Simulates a cluster of the Orrery database, injects faults into its disks, network and clocks, and judges its
/// answers.
///
/// The seed decides everything: the cluster, the clients and the faults. Some seeds play a storage engine alone, the
/// embedded database, or dialogues in PostgreSQL's protocol. The same seed always plays the same universe.
#[derive(Parser)]
#[command(name = "sim", version, args_conflicts_with_subcommands = true, after_help = AFTER_HELP)]
struct Cli {
    #[command(subcommand)]
    command: Option<Command>,
    #[command(flatten)]
    run: Run,
}

const AFTER_HELP: &str = "Exit codes: 0 pass, 1 safety or a rule of your scenario file, 2 usage or machine, 3 liveness, 4 determinism, 5 vacuous (nothing was tested), \
6 a checker gave up, 7 panic.\n\nExamples:\n  sim --seed 1\n  sim --seed 1 --scenario bank --faults none\n  sim --seed 1 --scenario etcd.toml\n  sim new shop.toml\n  sim levels shop.toml\n  \
sim sweep --seeds 0..1000\n  sim sweep --seeds 0..1000 --shard 1/4 --out 1.json\n  sim merge *.json\n  sim replay failures/7291.json";

#[derive(Subcommand)]
enum Command {
    /// Replay a saved trace, and tell whether the verdict and the digest are the same
    Replay {
        /// The trace, written by `--trace`, by a sweep or by `model`
        path: PathBuf,
        /// Print the result as JSON
        #[arg(long)]
        json: bool,
        #[command(flatten)]
        log: Log,
    },
    #[command(flatten)]
    Inspect(Inspect),
    #[command(flatten)]
    Travel(Travel),
    #[command(flatten)]
    Own(Own),
    /// Play many universes in parallel
    Sweep(SweepArguments),
    /// Merge the results of several sweeps, as if one process had played all seeds
    Merge(command::Merge),
    /// Check all schedules of small Raft clusters
    Model(model::Arguments),
    /// Run the workloads against real servers: a local cluster of Orrery under faults, or any PostgreSQL URL
    Real(real::Arguments),
    #[cfg(all(target_os = "linux", target_arch = "x86_64"))]
    #[command(flatten)]
    Supervised(sim_supervisor::Command),
}

#[derive(Args)]
struct Run {
    /// The seed, which decides everything that the other options leave open
    #[arg(long, value_name = "N")]
    seed: Option<u64>,
    #[command(flatten)]
    overrides: Fixed,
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

/// Options that fix a part of the scenario. The seed decides the rest.
#[derive(Args)]
pub(crate) struct Fixed {
    /// What to simulate [default: the seed decides, and mostly draws the cluster]
    #[arg(long, value_enum)]
    pub(crate) system: Option<Kind>,
    #[arg(long, value_name = "NAME|FILE", value_parser = chosen, help = format!("Play a scenario file of SQL or of other servers, or this workload: {}", WorkloadKind::ALL.map(WorkloadKind::name).join(", ")))]
    scenario: Option<Chosen>,
    /// The isolation level of a scenario file: read-committed, snapshot or serializable
    #[arg(long, value_name = "LEVEL")]
    isolation: Option<IsolationLevel>,
    /// For about how much virtual time the clients work and the faults come, like 30s
    #[arg(long, value_name = "TIME", value_parser = |text: &str| parse_duration(text, Overrides::DURATIONS_US))]
    duration: Option<u64>,
    /// Number of nodes in the cluster
    #[arg(long, value_parser = clap::value_parser!(u8).range(1..=i64::from(scenarios::MAX_NODES)))]
    nodes: Option<u8>,
    /// Number of clients
    #[arg(long, value_parser = clap::value_parser!(u32).range(1..=i64::from(scenarios::MAX_CLIENTS)))]
    clients: Option<u32>,
    /// Number of operations of all clients together
    #[arg(long, value_parser = clap::value_parser!(u32).range(1..=scenarios::MAX_STEPS as i64))]
    ops: Option<u32>,
    /// How many kinds of random faults can happen, or which: a list like crash,disk of those in `sim faults` [default: full]
    #[arg(long, value_name = "none|light|full|CLASSES")]
    faults: Option<FaultChoice>,
    /// What faults may destroy: recoverable (a quorum keeps good copies, and the cluster must recover) or unrestricted
    /// (any disk, and only safety is checked)
    #[arg(long, value_name = "MODE")]
    mode: Option<Mode>,
    /// What the clients speak: the requests of the node, or PostgreSQL's protocol to a session on the node. The scenario
    /// sql is always native
    #[arg(long, value_name = "native|postgres")]
    protocol: Option<ProtocolKind>,
    /// A scenario file is read only once.
    #[arg(skip)]
    options: OnceCell<Overrides>,
}

#[derive(Clone)]
pub(crate) enum Chosen {
    Workload(WorkloadKind),
    File(PathBuf),
}

pub(crate) fn chosen(text: &str) -> Result<Chosen, String> {
    let is_path = text.contains(['.', '/']) || Path::new(text).is_file();
    text.parse().map(Chosen::Workload).or_else(|why| if is_path { Ok(Chosen::File(text.into())) } else { Err(why) })
}

#[derive(Args)]
struct Log {
    /// Log events with their virtual time and node: -v faults and restarts, -vv also the steps of the engine, -vvv also
    /// every message. `RUST_LOG` overrides it
    #[arg(short, long, action = clap::ArgAction::Count)]
    verbose: u8,
}

impl Fixed {
    pub(crate) fn options(&self) -> anyhow::Result<&Overrides> {
        let Self {
            system: _,
            ref scenario,
            isolation,
            duration,
            nodes,
            clients,
            ops,
            ref faults,
            mode,
            protocol,
            ref options,
        } = *self;
        if let Some(options) = options.get() {
            return Ok(options);
        }
        let overrides = Overrides {
            scenario: if let Some(Chosen::Workload(kind)) = scenario { Some(*kind) } else { None },
            file: if let Some(Chosen::File(path)) = scenario { Some(own::load(path)?) } else { None },
            ops: ops.map(|ops| ops as usize),
            faults: faults.as_ref().map(|choice| choice.mode),
            fault_classes: faults.as_ref().and_then(|choice| choice.classes.clone()),
            duration_us: duration,
            isolation,
            nodes,
            clients,
            mode,
            protocol,
        };
        overrides.check().map_err(|why| anyhow!(why))?;
        Ok(options.get_or_init(|| overrides))
    }

    /// The overrides for the chosen system.
    pub(crate) fn of<S: Offered>(&self) -> anyhow::Result<S::Overrides> {
        S::overrides(self.options()?.clone())
    }
}

pub fn main() -> ExitCode {
    #[cfg(all(target_os = "linux", target_arch = "x86_64"))]
    if sim_clusters::is_meant() {
        return sim_clusters::main();
    }
    let cli = Cli::parse();
    let result = match cli.command {
        Some(Command::Replay { path, json, log }) => replay(&path, json, &log),
        Some(Command::Inspect(command)) => command.run(),
        Some(Command::Travel(command)) => command.run(),
        Some(Command::Own(command)) => command.run(),
        Some(Command::Sweep(arguments)) => run_sweep(arguments),
        Some(Command::Merge(arguments)) => run_merge(&arguments),
        Some(Command::Model(arguments)) => model::run(&arguments),
        Some(Command::Real(arguments)) => real::run(&arguments),
        #[cfg(all(target_os = "linux", target_arch = "x86_64"))]
        Some(Command::Supervised(command)) => command.run().map_err(Into::into),
        None => run(&cli.run),
    };
    match result {
        Ok(code) => ExitCode::from(code),
        Err(error) => {
            eprintln!("error: {error:#}");
            ExitCode::from(2)
        }
    }
}

fn run(run: &Run) -> anyhow::Result<u8> {
    let Some(seed) = run.seed else {
        Cli::command().print_help().context("cannot print the help")?;
        bail!("a seed is missing: try --seed 1");
    };
    let kind = run.overrides.system.unwrap_or(Kind::drawn(seed, run.overrides.options()?));
    with_system!(kind, S => run_seed::<S>(seed, run))
}

fn run_seed<S: Offered>(seed: u64, run: &Run) -> anyhow::Result<u8> {
    logging::init(run.log.verbose)?;
    if let Some(path) = &run.trace {
        // Fail now instead of after the run.
        Trace::<S>::check_writable(path)?;
    }
    let overrides = run.overrides.of::<S>()?;
    command::play_seed::<S>(seed, &overrides, run.trace.as_deref(), run.twice, run.json)
}

fn replay(path: &Path, json: bool, log: &Log) -> anyhow::Result<u8> {
    logging::init(log.verbose)?;
    let file = Saved::read(path)?;
    with_system!(Kind::of(&file)?, S => replay_trace::<S>(&file, json))
}

fn replay_trace<S: System>(file: &Saved, json: bool) -> anyhow::Result<u8> {
    let trace = match Trace::<S>::parse(file) {
        Ok(trace) => trace,
        Err(error) => return model::replay(file, json).unwrap_or_else(|| Err(error.into())),
    };
    command::replay(&trace, json)
}
