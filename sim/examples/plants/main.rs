//! Measures how the simulator finds planted bugs: how many seeds and how much CPU time it needs, which checker fails,
//! how small the failing run becomes, and whether the report names the function that has the bug.
//!
//! `tools/plants/run` builds this with all plants and runs it. Each bug is searched for in a process of its own ([`mod@hunt`]),
//! because the environment variable `PLANT` switches a bug on. The figures go to `tools/plants/results.tsv` ([`results`]).

#![expect(clippy::print_stdout, clippy::disallowed_methods, reason = "a program that prints figures and reads patches")]

mod hunt;
mod results;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::{fs, thread};

use anyhow::{Context, bail};
use clap::Parser;
use commands::Progress;
use scenarios::Overrides;

use crate::hunt::{Found, hunt};
use crate::results::{Method, Results, Row};

/// Measures how the simulator finds planted bugs.
#[derive(Parser)]
struct Arguments {
    /// The names of the plants. Without any, all in `tools/plants/` are tried.
    names: Vec<String>,
    /// How many searches there are for each plant, each with seeds of its own.
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u64).range(1..))]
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
    /// Play universes of the system `servers` only. The bugs in tools/plants/server need that.
    #[arg(long, conflicts_with_all = ["corpus", "nodes"])]
    servers: bool,
    /// Compare with the results in this file, and write the new ones there.
    #[arg(long)]
    results: Option<PathBuf>,
    /// Fail if a bug that the old results list as found is not found any more. The file stays as it is.
    #[arg(long, requires = "results")]
    check: bool,
    /// Search for the bug that `PLANT` has switched on, and print the result as JSON.
    #[arg(long, hide = true)]
    hunt: bool,
}

impl Arguments {
    fn overrides(&self) -> Overrides {
        Overrides { nodes: self.nodes, ops: self.ops, ..Overrides::default() }
    }

    fn method(&self) -> Method {
        let tools = [
            Some("universes"),
            self.differential.as_ref().map(|_| "random SQL"),
            self.stores.as_ref().map(|_| "a store alone"),
        ];
        let conditions = [
            self.corpus.as_ref().map(|_| "guided by a corpus".to_string()),
            self.servers.then(|| "the system `servers`".to_string()),
            self.nodes.map(|nodes| format!("{nodes} nodes")),
            self.ops.map(|ops| format!("{ops} operations")),
        ];
        Method {
            tools: tools.into_iter().flatten().collect(),
            first_seed: self.from,
            limit_s: self.limit,
            shrink_s: self.shrink,
            conditions: conditions.into_iter().flatten().collect(),
        }
    }
}

fn main() -> anyhow::Result<()> {
    let arguments = Arguments::parse();
    if arguments.hunt {
        println!("{}", serde_json::to_string(&hunt(&arguments)?)?);
        return Ok(());
    }
    let mut plants = patches(Path::new("tools/plants"))?;
    for name in &arguments.names {
        if !plants.contains_key(name) {
            bail!("there is no plant {name} in tools/plants/series");
        }
    }
    plants.retain(|name, _| arguments.names.is_empty() || arguments.names.contains(name));
    let mut results = arguments.results.as_deref().map(Results::load).transpose()?.unwrap_or_default();
    let rows = measure(&arguments, &plants, &results)?;
    print_summary(&rows);

    if arguments.check {
        let lost = rows.iter().filter(|row| row.cpu_s.is_none() && results.was_found(&row.bug));
        let lost: Vec<&str> = lost.map(|row| row.bug.as_str()).collect();
        if !lost.is_empty() {
            bail!("not found any more: {}", lost.join(", "));
        }
    } else if let Some(path) = &arguments.results {
        for row in &rows {
            results.replace(row, &arguments.method());
        }
        results.save(path)?;
    }
    Ok(())
}

/// The names and the texts of all plants.
fn patches(directory: &Path) -> anyhow::Result<BTreeMap<String, String>> {
    let mut patches = BTreeMap::new();
    let series = fs::read_to_string(directory.join("series")).context("run this in the root of the project")?;
    // The switch for the bugs is the only patch outside of the folders of the layers. Blind sets have a method of their own.
    for (layer, name) in series
        .lines()
        .filter(|line| {
            !line.starts_with("blind-") && !line.starts_with("repaired/") && !line.starts_with("operations/")
        })
        .filter_map(|line| line.split_once('/'))
    {
        let path = directory.join(layer).join(format!("{name}.patch"));
        let patch = fs::read_to_string(&path).with_context(|| format!("cannot read {}", path.display()))?;
        patches.insert(name.to_string(), patch);
    }
    Ok(patches)
}

/// Searches for each plant, and prints its row beside the old one.
fn measure(arguments: &Arguments, plants: &BTreeMap<String, String>, old: &Results) -> anyhow::Result<Vec<Row>> {
    let progress = Progress::new(plants.len() as u64, "plants", None);
    let names: Vec<&String> = plants.keys().collect();
    let next = AtomicUsize::new(0);
    let worker = || -> anyhow::Result<Vec<Row>> {
        let mut rows = Vec::new();
        while let Some(&name) = names.get(next.fetch_add(1, Ordering::Relaxed)) {
            let row = Row::new(name, &search(name)?, &plants[name]);
            let before = old.describe(name).map(|before| format!("   (before: {before})")).unwrap_or_default();
            progress.aside(|| println!("| `{name}` {}{before}", row.describe()));
            progress.advance(1);
            rows.push(row);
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
    rows.sort_by(|a, b| a.bug.cmp(&b.bug));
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

fn print_summary(rows: &[Row]) {
    let mut cpu: Vec<f64> = rows.iter().map(|row| row.cpu_s.unwrap_or(f64::INFINITY)).collect();
    cpu.sort_by(f64::total_cmp);
    let found = cpu.iter().filter(|cpu| cpu.is_finite()).count();
    println!("{found} of {} bugs found; the median needs {:.1} s of CPU", rows.len(), cpu[cpu.len() / 2]);
}
