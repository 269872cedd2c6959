//! `sim real`: the workloads of the simulator against real servers, in real time.
//!
//! ```text
//! workload ─ client ─ connection ══ TCP ══ node ══ proxy ══ node
//!                                            └── faults ──┘
//! ```
//!
//! A run is a series of [rounds](round), each with a schema and a history of its own, so a long run needs no more memory than a
//! short one. The [`plan`] says what each one runs, and the [`counter`] links them. The servers are a local [`cluster`] that gets
//! [`faults`], or those of some URLs. Nothing here is deterministic: the seed decides the programs and the faults, but not how
//! they interleave.

#![expect(clippy::disallowed_types, clippy::disallowed_methods, reason = "real clocks, threads and processes")]

mod client;
mod cluster;
mod counter;
mod faults;
mod filler;
mod pace;
mod plan;
mod report;
mod round;
mod schema;

use std::path::{Path, PathBuf};
use std::sync::{Arc, RwLock};
use std::time::Duration;

use anyhow::{Context as _, anyhow, ensure};
use checkers::transactions::Level;
use clap::Args;
use commands::Progress;
use scenarios::file::{IsolationLevel, parse_duration};
use sim_clients::postgres::{Address, Connection};
use sim_core::command::{say, say_json};
use sim_core::verdict::{Finding, Verdict};
use sim_hardware::faults::Selection;

use self::client::Database;
use self::cluster::{Cluster, Limits, Programs};
use self::counter::Counter;
pub(crate) use self::faults::fault_names;
use self::faults::{Deck, Faults};
use self::plan::Plan;
use self::report::Report;
use crate::systems::{Chosen, chosen};
use sim_core::host::WallClock;
use sim_core::host::interrupt;

/// How long a database without faults may take for anything that is asked of it.
const PATIENCE: Duration = Duration::from_mins(1);

const UNPOISONED: &str = "no thread panics while it has the lock";

const AFTER_HELP: &str = "Exit codes: 0 pass, 1 safety or a rule of your scenario file, 2 usage or machine, 3 liveness, 5 vacuous \
(too little has committed), 6 a checker gave up, 7 a node panicked.\n\nExamples:\n  sim real --nodes 5 --duration 30min\n  \
sim real --url postgres://ann@localhost/test --isolation repeatable-read --expect serializable";

#[derive(Args)]
#[command(after_help = AFTER_HELP, group = clap::ArgGroup::new("servers").required(true).args(["nodes", "url"]))]
pub(crate) struct Arguments {
    /// Start this many nodes of Orrery on this machine
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u8).range(1..=9))]
    nodes: Option<u8>,
    /// The program of the nodes [default: orrery, beside this program]
    #[arg(long, value_name = "PATH", conflicts_with = "url")]
    program: Option<PathBuf>,
    /// Start the nodes with this older program, and upgrade them one by one while the clients work
    #[arg(long, value_name = "PATH", conflicts_with = "url")]
    upgrade_from: Option<PathBuf>,
    #[command(flatten)]
    limits: Limits,
    /// What happens to the nodes: none, full, or a list like kill,partition
    #[arg(long, value_name = "NAMES", value_delimiter = ',', default_value = "full", conflicts_with = "url")]
    faults: Vec<Selection>,
    /// Use a database that runs, like `postgres://ann:secret@localhost:5432/test`; repeat it for each of its servers
    #[arg(long)]
    url: Vec<String>,
    /// A workload or a scenario file; may be repeated [default: all workloads that can run]
    #[arg(long, value_name = "NAME|FILE", value_parser = chosen)]
    scenario: Vec<Chosen>,
    /// The level of the connections: read-committed, repeatable-read or serializable [default: each round draws one of the last two]
    #[arg(long, value_name = "LEVEL")]
    isolation: Option<IsolationLevel>,
    /// The level that the checkers demand, see `checkers levels` [default: what the level of the connections promises]
    #[arg(long, value_name = "LEVEL")]
    expect: Option<Level>,
    /// For how long new rounds begin. A run goes on until each fault and each named scenario has had its turn
    #[arg(long, value_name = "TIME", default_value = "20s", value_parser = duration)]
    duration: Duration,
    /// The most operations a second, of all clients together
    #[arg(long, value_name = "N", default_value_t = 200, value_parser = clap::value_parser!(u32).range(10..=100_000))]
    rate: u32,
    /// Number of clients [default: 8]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=100))]
    clients: Option<u32>,
    /// Decides the programs of the clients and the faults, but not their timing
    #[arg(long, value_name = "N", default_value_t = 1)]
    seed: u64,
    /// Where the nodes have their data, and where a failed run leaves its history and its logs
    #[arg(long, value_name = "DIR", default_value = "failures")]
    failures: PathBuf,
    /// Print the result as JSON
    #[arg(long)]
    json: bool,
}

fn duration(text: &str) -> Result<Duration, String> {
    parse_duration(text, 1_000_000..=86_400_000_000).map(Duration::from_micros)
}

/// Why a run ends early.
enum Halt {
    Verdict(Box<Verdict>),
    /// It says nothing about the database.
    Error(anyhow::Error),
}

impl From<Verdict> for Halt {
    fn from(verdict: Verdict) -> Self {
        Self::Verdict(Box::new(verdict))
    }
}

impl From<anyhow::Error> for Halt {
    fn from(error: anyhow::Error) -> Self {
        Self::Error(error)
    }
}

fn finding(checker: &str, anomaly: &str, message: String) -> Finding {
    Finding { checker: checker.to_owned(), anomaly: anomaly.to_owned(), message, ..Finding::nothing() }
}

/// Returns the exit code.
pub(crate) fn run(arguments: &Arguments) -> anyhow::Result<u8> {
    let nodes = arguments.nodes.map_or(0, usize::from);
    let deck = Deck::new(arguments, nodes)
        .with_context(|| format!("--faults does not fit a real cluster with --nodes {nodes}"))?;
    let programs = arguments.nodes.map(|_| find_programs(arguments)).transpose()?;
    let (database, servers) = match &programs {
        Some(Programs { current, old }) => {
            let database = Database { addresses: RwLock::default(), is_orrery: true, clock: WallClock::start() };
            let from = old.as_ref().map(|old| format!(", upgraded from {}", old.display())).unwrap_or_default();
            (database, format!("{nodes} × {}{from}", current.display()))
        }
        None => reach(&arguments.url)?,
    };
    let (database, mut report) = (Arc::new(database), Report::new(arguments.seed));
    let plan = Plan::new(arguments, &database, &mut report.left_out)?;
    let folder = arguments.failures.join(format!("real-{}-{}", arguments.seed, std::process::id()));
    std::fs::create_dir_all(&arguments.failures)
        .and_then(|()| std::fs::create_dir(&folder))
        .with_context(|| format!("cannot create {}: choose another folder with --failures", folder.display()))?;
    interrupt::listen()?;
    if !arguments.json {
        say(&format!("servers      {servers}\n"));
    }

    let mut run = Run { arguments, database: &database, plan, folder: &folder, schemas: Vec::new(), report };
    let result = if let Some(programs) = programs {
        run.on_cluster(programs, deck, Arc::clone(&database))
    } else {
        let result = run.rounds(None);
        run.remove_schemas();
        result
    };
    let mut report = run.report;
    report.seconds = database.clock.elapsed().as_secs_f64();
    if result.is_ok() {
        std::fs::remove_dir_all(&folder).with_context(|| format!("cannot remove {}", folder.display()))?;
    } else if std::fs::remove_dir(&folder).is_err() {
        // It is not empty.
        report.saved = Some(folder);
    }
    report.outcome = match result {
        Ok(()) => report.verdict_without_finding(),
        Err(Halt::Verdict(verdict)) => *verdict,
        Err(Halt::Error(error)) => {
            report.saved.inspect(|folder| commands::note!("the logs are in {}", folder.display()));
            return Err(error);
        }
    };
    if arguments.json {
        say_json(&report);
    } else {
        say(&report.to_string());
    }
    Ok(report.outcome.exit_code())
}

fn find_programs(arguments: &Arguments) -> anyhow::Result<Programs> {
    let path = match &arguments.program {
        Some(path) => std::path::absolute(path)?,
        None => std::env::current_exe().context("cannot find this program")?.with_file_name("orrery"),
    };
    ensure!(
        path.is_file(),
        "there is no {}: build it with `cargo build -p cli`, or name it with --program",
        path.display()
    );
    let old = arguments.upgrade_from.as_ref().map(std::path::absolute).transpose()?;
    if let Some(old) = &old {
        ensure!(old.is_file(), "there is no {}: give --upgrade-from the program of an earlier release", old.display());
    }
    Ok(Programs { current: path, old })
}

/// Logs in to each server once, so that a wrong URL is no verdict. Returns the database, and its description.
fn reach(urls: &[String]) -> anyhow::Result<(Database, String)> {
    let (mut addresses, mut versions) = (Vec::new(), Vec::new());
    for url in urls {
        let mut address: Address = url.parse().map_err(|why| anyhow!("--url: {why}"))?;
        address.password = address.password.or_else(|| std::env::var("PGPASSWORD").ok());
        let connection = Connection::open(&address, client::APPLICATION, client::LONG_TIMEOUT);
        let version = connection.map_err(|why| anyhow!("cannot connect to {address}: {why}"))?.version;
        versions.push(format!("{address}, version {version}"));
        addresses.push(address);
    }
    let is_orrery = versions.iter().all(|version| version.contains("(Orrery "));
    Ok((Database { addresses: RwLock::new(addresses), is_orrery, clock: WallClock::start() }, versions.join("; ")))
}

struct Run<'a> {
    arguments: &'a Arguments,
    database: &'a Database,
    plan: Plan<'a>,
    folder: &'a Path,
    /// Those that may exist.
    schemas: Vec<String>,
    report: Report,
}

impl Run<'_> {
    fn on_cluster(&mut self, programs: Programs, deck: Deck, database: Arc<Database>) -> Result<(), Halt> {
        let mut cluster = Cluster::new(programs, self.arguments.limits, self.folder.to_owned(), database)?;
        let result = self.start_and_play(&mut cluster, deck);
        if result.is_err()
            && let Err(error) = cluster.save_disks()
        {
            commands::note!("warning: the data of the nodes are not saved: {error:#}");
        }
        result
    }

    fn start_and_play(&mut self, cluster: &mut Cluster, deck: Deck) -> Result<(), Halt> {
        cluster.start(self.arguments.nodes.map_or(0, usize::from))?;
        let mut faults = (!deck.is_empty()).then(|| Faults::new(cluster, deck, self.arguments.seed));
        let result = self.rounds(faults.as_mut());
        match &result {
            // A node that has ended explains why the others do not answer.
            Err(Halt::Verdict(verdict)) if !matches!(**verdict, Verdict::Liveness(_)) => result,
            _ => cluster.check_processes().and(result),
        }
    }

    fn rounds(&mut self, mut faults: Option<&mut Faults<'_>>) -> Result<(), Halt> {
        let (name, clock) = (schema::new_name(), WallClock::start());
        self.create_schema(&name)?;
        let mut counter = Counter::create(self.database, &name)?;
        let progress = Progress::open_ended("rounds", Some(self.arguments.duration));
        // Without faults, rounds are short enough that each workload gets its turn.
        let least = if self.arguments.scenario.is_empty() && faults.is_some() { 1 } else { self.plan.len() };
        let mut number = 0;
        while !interrupt::has_come()
            && (clock.elapsed() < self.arguments.duration
                || number < least
                || faults.as_ref().is_some_and(|faults| !faults.has_dealt_all()))
        {
            number += 1;
            progress.advance(1);
            let mut round = self.plan.round(number, format!("{name}_{number}"));
            if let Some(faults) = &faults {
                faults.cluster.log(&format!("round {number}: {}", round.scenario.name()))?;
            }
            self.create_schema(&round.session.schema)?;
            let compared = counter.comparisons;
            let played = round.play(faults.as_deref_mut(), &mut counter, &mut self.report);
            self.report.compare("counter", counter.comparisons - compared);
            if let Err(Halt::Verdict(_)) = played {
                self.report.save(&round, self.folder)?;
            }
            played?;
            schema::remove(self.database, &round.session.schema)?;
            self.schemas.pop();
            let (total, faults) = (&self.report.total, self.report.faults.values().sum::<u64>());
            progress.say(format!("{} commits, {} unknown, {faults} faults", total.commits, total.unknown));
        }
        let why = "the time was over before its turn";
        self.report.left_out.workloads.extend(self.plan.not_reached(number).map(|workload| (workload, why)));
        Ok(())
    }

    fn create_schema(&mut self, name: &str) -> Result<(), Halt> {
        self.schemas.push(name.to_owned());
        schema::create(self.database, name)
    }

    fn remove_schemas(&mut self) {
        for name in self.schemas.drain(..) {
            if schema::remove(self.database, &name).is_err() {
                commands::note!("warning: a schema may be left: run DROP SCHEMA IF EXISTS {name} CASCADE");
            }
        }
    }
}
