//! Measures how the simulator finds planted bugs: how many seeds and how much CPU time it needs, which checker fails,
//! how small the failing run becomes, and whether the report names the function that has the bug.
//!
//! Universes, random SQL and runs of a single store take turns, because nobody knows in advance which of them finds a bug.
//!
//! `plants/run` builds this with all plants and runs it. Each search runs in a process of its own, because a plant is
//! switched on by the environment variable `PLANT`.

#![expect(clippy::print_stdout, clippy::disallowed_methods, reason = "a program that prints figures and reads patches")]

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;
use std::{fs, thread};

use anyhow::{Context, bail};
use clap::Parser;
use commands::Progress;
use scenarios::{Overrides, Scenario};
use serde::{Deserialize, Serialize};
use sim::guided::{self, corpus};
use sim::shrink::{self, shrink};
use sim::trace::Trace;
use sim::{inspect, play};

/// The lines around the table in the README of the plants.
const TABLE: [&str; 2] = ["<!-- the table of plants/run -->\n", "<!-- end of the table -->\n"];

const HEADER: &str =
    "| bug | found | seeds | CPU s | found as | size | named |\n| --- | --- | --- | --- | --- | --- | --- |\n";

/// How long universes are played before it is the turn of random SQL, in microseconds of CPU time.
const TURN_US: u64 = 1_000_000;

/// How many random queries are a turn, and how many runs of a store for each kind of fault.
const QUERIES: &str = "200";
const STORE_SEEDS: &str = "3";

/// Measures how the simulator finds planted bugs.
#[derive(Parser)]
struct Arguments {
    /// The names of the plants. Without any, all in `plants/` are tried.
    names: Vec<String>,
    /// How many searches there are for each plant, each with seeds of its own.
    #[arg(long, default_value_t = 3)]
    starts: u64,
    /// The first seed. Searches are a million seeds apart.
    #[arg(long, default_value_t = 1_000_000)]
    from: u64,
    /// When a search gives up, in seconds of CPU time.
    #[arg(long, default_value_t = 60)]
    limit: u64,
    /// For how long the first failure of each plant is shrunk, in seconds.
    #[arg(long, default_value_t = 20)]
    shrink: u64,
    /// How many plants are tried at the same time.
    #[arg(long, default_value_t = 2)]
    jobs: usize,
    /// The program `differential` with the same plants. Without it, only universes are played.
    #[arg(long)]
    differential: Option<PathBuf>,
    /// The example `stores` with the same plants, which runs the B+ tree without a cluster.
    #[arg(long)]
    stores: Option<PathBuf>,
    /// Search with a corpus instead of fresh seeds.
    #[arg(long)]
    corpus: Option<PathBuf>,
    /// Play universes of this many nodes only.
    #[arg(long)]
    nodes: Option<u8>,
    /// Play universes of this many operations only.
    #[arg(long)]
    ops: Option<usize>,
    /// Compare with the table in this file, and write the new one there.
    #[arg(long)]
    table: Option<PathBuf>,
    /// Fail if a bug that the old table lists as found is not found any more. The table stays as it is.
    #[arg(long, requires = "table")]
    check: bool,
    /// Search for the bug that `PLANT` has switched on, and print the result as JSON.
    #[arg(long, hide = true)]
    hunt: bool,
}

impl Arguments {
    fn overrides(&self) -> Overrides {
        Overrides { nodes: self.nodes, ops: self.ops, ..Overrides::default() }
    }
}

/// One search for a plant.
#[derive(Clone, Debug, Serialize, Deserialize)]
struct Search {
    /// How many universes were played.
    seeds: u64,
    /// Of universes and random SQL.
    cpu_us: u64,
    found: bool,
}

/// The result of all searches for one plant.
#[derive(Debug, Serialize, Deserialize)]
struct Found {
    searches: Vec<Search>,
    /// The class, the checker and the anomaly of the first failure.
    signature: String,
    /// After shrinking: nodes, operations and faults.
    size: Option<[usize; 3]>,
    /// The first lines of the report.
    report: String,
}

fn main() -> anyhow::Result<()> {
    let arguments = Arguments::parse();
    if arguments.hunt {
        println!("{}", serde_json::to_string(&hunt(&arguments)?)?);
        return Ok(());
    }
    let mut plants = patches(Path::new("plants"))?;
    for name in &arguments.names {
        if !plants.contains_key(name) {
            bail!("there is no plant {name} in plants/");
        }
    }
    plants.retain(|name, _| arguments.names.is_empty() || arguments.names.contains(name));
    let old = arguments.table.as_deref().map(fs::read_to_string).transpose()?.unwrap_or_default();
    let rows = measure(&arguments, &plants, &old)?;
    report(&arguments, &old, &rows)
}

/// The names and the texts of all plants.
fn patches(directory: &Path) -> anyhow::Result<BTreeMap<String, String>> {
    let mut patches = BTreeMap::new();
    let series = fs::read_to_string(directory.join("series")).context("run this in the root of the project")?;
    // The first patch is the switch for the others.
    for name in series.lines().skip(1) {
        patches.insert(name.to_string(), fs::read_to_string(directory.join(format!("{name}.patch")))?);
    }
    Ok(patches)
}

/// Returns a row of the table for each plant.
fn measure(arguments: &Arguments, plants: &BTreeMap<String, String>, old: &str) -> anyhow::Result<Vec<(String, Row)>> {
    let progress = Progress::new(plants.len() as u64, "plants", None);
    let names: Vec<&String> = plants.keys().collect();
    let next = std::sync::atomic::AtomicUsize::new(0);
    let worker = || -> anyhow::Result<Vec<(String, Row)>> {
        let mut rows = Vec::new();
        while let Some(&name) = names.get(next.fetch_add(1, std::sync::atomic::Ordering::Relaxed)) {
            let row = Row::new(&search(name)?, &plants[name]);
            let was = old_row(old, name).map(|was| format!("   (before: {was})")).unwrap_or_default();
            progress.aside(|| println!("{}{was}", row.line(name)));
            progress.advance(1);
            rows.push((name.clone(), row));
        }
        Ok(rows)
    };
    let mut rows = Vec::new();
    thread::scope(|scope| -> anyhow::Result<()> {
        let workers: Vec<_> = (0..arguments.jobs.max(1)).map(|_| scope.spawn(worker)).collect();
        for worker in workers {
            rows.extend(worker.join().expect("a worker returns its errors")?);
        }
        Ok(())
    })?;
    rows.sort_by(|a, b| a.0.cmp(&b.0));
    Ok(rows)
}

/// Searches for one bug in a process of its own, which gets the same arguments.
fn search(name: &str) -> anyhow::Result<Found> {
    let output = Command::new(std::env::current_exe()?)
        .args(std::env::args().skip(1))
        .arg("--hunt")
        .env("PLANT", name)
        .stderr(std::process::Stdio::inherit())
        .output()?;
    if !output.status.success() {
        bail!("the search for {name} ended with {}", output.status);
    }
    serde_json::from_slice(&output.stdout).with_context(|| format!("the search for {name} printed no result"))
}

/// Prints the summary, and writes the table.
fn report(arguments: &Arguments, old: &str, rows: &[(String, Row)]) -> anyhow::Result<()> {
    let mut cpu: Vec<f64> = rows.iter().map(|(_, row)| row.cpu_s.unwrap_or(f64::INFINITY)).collect();
    cpu.sort_by(f64::total_cmp);
    let found = cpu.iter().filter(|cpu| cpu.is_finite()).count();
    println!("{found} of {} bugs found; the median needs {:.1} s of CPU", rows.len(), cpu[cpu.len() / 2]);
    if let Some(path) = arguments.table.as_ref().filter(|_| !arguments.check) {
        let [begin, end] = TABLE;
        let (before, rest) = old.split_once(begin).context("the file has no place for the table")?;
        let (table, after) = rest.split_once(end).context("the table has no end")?;
        let mut lines: BTreeMap<String, String> = table
            .lines()
            .skip(2)
            .filter_map(|line| Some((line.split('`').nth(1)?.to_string(), line.to_string())))
            .collect();
        lines.extend(rows.iter().map(|(name, row)| (name.clone(), row.line(name))));
        let table = lines.into_values().collect::<Vec<_>>().join("\n");
        fs::write(path, format!("{before}{begin}{HEADER}{table}\n{end}{after}"))?;
    }
    let lost = rows
        .iter()
        .filter(|(name, row)| row.cpu_s.is_none() && old_row(old, name).is_some_and(|was| !was.starts_with("| 0/")));
    let lost: Vec<&str> = lost.map(|(name, _)| name.as_str()).collect();
    if arguments.check && !lost.is_empty() {
        bail!("not found any more: {}", lost.join(", "));
    }
    Ok(())
}

/// The figures of a plant in the old table.
fn old_row<'a>(old: &'a str, name: &str) -> Option<&'a str> {
    old.lines().find_map(|line| line.strip_prefix(&format!("| `{name}` ")))
}

/// A row of the table.
struct Row {
    found: String,
    /// The median.
    seeds: u64,
    /// The median; `None` if most searches found nothing.
    cpu_s: Option<f64>,
    signature: String,
    size: String,
    named: &'static str,
}

impl Row {
    fn new(found: &Found, patch: &str) -> Self {
        let mut searches = found.searches.clone();
        // Searches that found nothing come last.
        searches.sort_by_key(|search| (!search.found, search.cpu_us));
        let median = &searches[searches.len() / 2];
        let hits = searches.iter().filter(|search| search.found).count();
        let size = found.size.map(|[nodes, operations, faults]| format!("{nodes} / {operations} / {faults}"));
        Self {
            found: format!("{hits}/{}", searches.len()),
            seeds: median.seeds,
            cpu_s: median.found.then_some(median.cpu_us as f64 / 1e6),
            signature: found.signature.clone(),
            size: size.unwrap_or_default(),
            named: match functions(patch).any(|function| found.report.contains(&format!("`{function}`"))) {
                true => "yes",
                false if hits == 0 => "",
                false => "no",
            },
        }
    }

    fn line(&self, name: &str) -> String {
        let Self { found, seeds, signature, size, named, .. } = self;
        let cpu = self.cpu_s.map_or("-".to_string(), |cpu| format!("{cpu:.1}"));
        format!("| `{name}` | {found} | {seeds} | {cpu} | {signature} | {size} | {named} |")
    }
}

/// The functions that a patch changes, as git names them in its hunks.
fn functions(patch: &str) -> impl Iterator<Item = &str> {
    patch.lines().filter(|line| line.starts_with("@@")).filter_map(|line| {
        let (_, function) = line.split_once("fn ")?;
        function.split(['(', '<']).next()
    })
}

/// Searches for the bug of this process.
fn hunt(arguments: &Arguments) -> anyhow::Result<Found> {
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
        Some(Failure::Query(judge)) => found.signature = format!("random SQL: {judge}"),
        Some(Failure::Store(text)) => found.signature = format!("a store alone: {text}"),
        None => {}
    }
    Ok(found)
}

enum Failure {
    Universe(Box<Scenario>),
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
                if let Some(scenario) = self.universe(search.as_mut()) {
                    return Ok(Some(Failure::Universe(Box::new(scenario))));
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

    /// Plays a universe, and returns its scenario if it fails.
    fn universe(&mut self, search: Option<&mut guided::Search>) -> Option<Scenario> {
        let (report, scenario) = if let Some(search) = search {
            let input = search.next_input();
            let played = search.play(input);
            (played.report, played.scenario)
        } else {
            let scenario = Scenario::draw(self.first_seed + self.seeds, &self.arguments.overrides());
            (play(&scenario), scenario)
        };
        self.cpu_us += report.cpu_us;
        self.seeds += 1;
        (!report.outcome.is_pass()).then_some(scenario)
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
