//! Searches for the bug that is switched on in this process, and shrinks the first failure.
//!
//! Universes, random SQL and runs of a single store take turns, because nobody knows in advance which of them finds a bug.

use std::path::Path;
use std::process::Command;
use std::time::Duration;

use anyhow::Context;
use scenarios::Scenario;
use serde::{Deserialize, Serialize};
use sim::run::verdict::Verdict;
use sim::search::guided::{self, corpus};
use sim::search::shrink::{self, shrink};
use sim::systems::Servers;
use sim::trace::Trace;
use sim::{inspect, systems};
use sim_core::{System as _, Universe};

use crate::Arguments;

/// How long universes are played before it is the turn of random SQL, in microseconds of CPU time.
const TURN_US: u64 = 1_000_000;

/// How many random queries are a turn, and how many runs of a store for each kind of fault.
const QUERIES: &str = "200";
const STORE_SEEDS: &str = "3";

/// One search for a plant.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Search {
    /// How many universes were played.
    pub seeds: u64,
    /// Of universes, random SQL and stores.
    pub cpu_us: u64,
    pub found: bool,
}

/// The result of all searches for one plant.
#[derive(Debug, Serialize, Deserialize)]
pub struct Found {
    pub searches: Vec<Search>,
    /// The class, the checker and the anomaly of the first failure.
    pub signature: String,
    /// After shrinking: nodes, operations and faults.
    pub size: Option<[usize; 3]>,
    /// The first lines of the report.
    pub report: String,
}

/// Searches for the bug of this process.
pub fn hunt(arguments: &Arguments) -> anyhow::Result<Found> {
    let mut found = Found { searches: Vec::new(), signature: String::new(), size: None, report: String::new() };
    let mut first = None;
    for start in 0..arguments.starts {
        let mut hunt = Hunt { arguments, first_seed: arguments.from + start * 1_000_000, seeds: 0, cpu_us: 0 };
        let failure = hunt.run()?;
        found.searches.push(Search { seeds: hunt.seeds, cpu_us: hunt.cpu_us, found: failure.is_some() });
        first = first.or(failure);
    }
    match first {
        Some(Failure::Universe(scenario)) => {
            let time_limit = Duration::from_secs(arguments.shrink);
            let shrunk = shrink(&scenario, &shrink::Options { jobs: 1, time_limit, steps: None, progress: false })?;
            found.signature = shrunk.report.outcome.signature();
            found.size = Some([shrunk.after.nodes, shrunk.after.operations, shrunk.after.faults]);
            let trace = tempfile::NamedTempFile::new()?;
            Trace::new(shrunk.scenario, shrunk.report.digest, shrunk.report.outcome).save(trace.path())?;
            found.report = inspect::show(trace.path())?.0.lines().take(20).collect::<Vec<_>>().join("\n");
        }
        Some(Failure::OtherSystem(signature)) => found.signature = signature,
        Some(Failure::Query(judge)) => found.signature = format!("random SQL: {judge}"),
        Some(Failure::Store(text)) => found.signature = format!("a store alone: {text}"),
        None => {}
    }
    Ok(found)
}

enum Failure {
    Universe(Box<Scenario>),
    /// The signature of a universe that is no cluster.
    OtherSystem(String),
    /// The judge that found a wrong answer to a random query.
    Query(String),
    /// The fault under which a store has failed.
    Store(String),
}

struct Hunt<'a> {
    arguments: &'a Arguments,
    first_seed: u64,
    seeds: u64,
    cpu_us: u64,
}

impl Hunt<'_> {
    /// Searches until something fails or the time is over.
    fn run(&mut self) -> anyhow::Result<Option<Failure>> {
        let overrides = self.arguments.overrides();
        let mut search = match &self.arguments.corpus {
            Some(directory) => {
                let mut search = guided::Search::new(self.first_seed, overrides, true);
                corpus::load(directory, &mut search)?;
                Some(search)
            }
            None => None,
        };
        while self.cpu_us < self.arguments.limit * 1_000_000 {
            let turn = self.cpu_us + TURN_US;
            while self.cpu_us < turn {
                if let Some(failure) = self.universe(search.as_mut()) {
                    return Ok(Some(failure));
                }
            }
            if let Some(program) = &self.arguments.differential
                && let Some(judge) = self.queries(program)?
            {
                return Ok(Some(Failure::Query(judge)));
            }
            if let Some(program) = &self.arguments.stores
                && let Some(fault) = self.stores(program)?
            {
                return Ok(Some(Failure::Store(fault)));
            }
        }
        Ok(None)
    }

    /// Plays the next universe.
    fn universe(&mut self, search: Option<&mut guided::Search>) -> Option<Failure> {
        let (seed, overrides) = (self.first_seed + self.seeds, self.arguments.overrides());
        let (report, scenario) = if let Some(search) = search {
            let input = search.next_input();
            let played = search.play(input);
            (played.report.without_remarks(), Some(played.scenario))
        } else if self.arguments.servers {
            let mut overrides = systems::Overrides::default();
            overrides.ops = self.arguments.ops;
            (Universe::of::<Servers>(Servers::draw(seed, &overrides)).play(), None)
        } else {
            (systems::draw(seed, &overrides).play(), None)
        };
        self.cpu_us += report.cpu_us;
        self.seeds += 1;
        match report.outcome {
            Verdict::Pass => None,
            outcome if report.nodes == 0 => Some(Failure::OtherSystem(outcome.signature())),
            _ => Some(Failure::Universe(Box::new(scenario.unwrap_or_else(|| Scenario::draw(seed, &overrides))))),
        }
    }

    /// Runs a store under each kind of fault, and returns the first kind under which it has failed.
    fn stores(&mut self, program: &Path) -> anyhow::Result<Option<String>> {
        let seed = (self.first_seed + self.seeds).to_string();
        let output = Command::new(program).args(["--no-peer", "--seeds", STORE_SEEDS, "--from", &seed]).output()?;
        let (table, failures) = (String::from_utf8(output.stdout)?, String::from_utf8(output.stderr)?);
        let (_, seconds) = table.split_once("CPU seconds: ").context("a report has its CPU time")?;
        self.cpu_us += (seconds.trim().parse::<f64>()? * 1e6) as u64;
        Ok(failures.split(", ").nth(1).filter(|_| !output.status.success()).map(str::to_string))
    }

    /// Runs random SQL, and returns the judge that found a wrong answer.
    fn queries(&mut self, program: &Path) -> anyhow::Result<Option<String>> {
        let seed = (self.first_seed + self.seeds).to_string();
        let output = Command::new(program).args(["--json", "--queries", QUERIES, "--seed", &seed]).output()?;
        let report: serde_json::Value = serde_json::from_slice(&output.stdout).context("differential prints JSON")?;
        self.cpu_us += (report["cpu_seconds"].as_f64().context("a report has its CPU time")? * 1e6) as u64;
        Ok(report["mismatches"][0]["judge"].as_str().map(str::to_string))
    }
}
