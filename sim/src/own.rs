//! The commands around scenario files: `new` writes one, `levels` sweeps one, and `faults` and `workloads` list what exists.

use std::fmt::Write as _;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use anyhow::ensure;
use clap::{Args, Subcommand};
use commands::{Progress, files};
use scenarios::file::{self, IsolationLevel, ScenarioFile};
use scenarios::{FaultClass, Overrides, WorkloadKind};
use serde::Serialize;
use serde_json::json;
use sim_core::host::{cores, interrupt};
use sim_core::sweep::{Failure, Options, Shard, sweep};

use crate::cli::{print, print_json};
use crate::run::report::{number, row};
use crate::run::verdict::Verdict;
use crate::search::sweep::cli::seeds;
use crate::systems::Cluster;

#[derive(Subcommand)]
pub(crate) enum Own {
    /// Write a commented example of a scenario file: your own tables, transactions and rules
    New {
        /// The file to write, which must not exist
        #[arg(default_value = "scenario.toml")]
        path: PathBuf,
    },
    /// Sweep a scenario file at each isolation level, and tell at which ones its rules hold
    Levels(Levels),
    /// List the classes of random faults, and the faults that a scenario file can schedule
    Faults {
        /// Print the list as JSON
        #[arg(long)]
        json: bool,
    },
    /// List the built-in workloads
    Workloads {
        /// Print the list as JSON
        #[arg(long)]
        json: bool,
    },
}

#[derive(Args)]
pub(crate) struct Levels {
    /// The scenario file
    path: PathBuf,
    /// The seeds for each level, as first..end; the end itself is not played
    #[arg(long, value_name = "A..B", value_parser = seeds, default_value = "0..100")]
    seeds: Range<u64>,
    /// How many universes to play in parallel [default: the number of cores]
    #[arg(long, short, value_parser = clap::value_parser!(u16).range(1..=1024))]
    jobs: Option<u16>,
    /// Start no universe of a level after this many seconds
    #[arg(long, value_name = "SECONDS")]
    time_limit: Option<u64>,
    /// Directory for the traces of failures. Each level has a folder in it
    #[arg(long, value_name = "DIR", default_value = "failures")]
    failures: PathBuf,
    /// Print the result as JSON
    #[arg(long)]
    json: bool,
}

/// The result of one level.
#[derive(Serialize)]
struct Level {
    isolation: IsolationLevel,
    played: u64,
    /// Whether universes were played, and all of them have passed.
    holds: bool,
    failures: Vec<Failure>,
}

/// Reads a scenario file, and the files that it names.
pub(crate) fn load(path: &Path) -> anyhow::Result<Arc<ScenarioFile>> {
    Ok(sim_clients::read_scenario(path)?)
}

impl Own {
    /// Returns the exit code.
    pub(crate) fn run(self) -> anyhow::Result<u8> {
        match self {
            Self::New { path } => {
                let name = path.display();
                ensure!(!path.exists(), "{name} exists already: name another file");
                files::write(&path, file::EXAMPLE.replace("THIS-FILE", &name.to_string()).as_bytes())?;
                print(&format!("wrote {name}; try it: cargo run --release -p sim -- levels {name}\n"))?;
            }
            Self::Levels(levels) => return levels.run(),
            Self::Faults { json } => faults(json)?,
            Self::Workloads { json } => workloads(json)?,
        }
        Ok(0)
    }
}

impl Levels {
    /// The exit code is 0 if the rules hold at some level, and 1 if they hold at none. Any other failure gives its own.
    fn run(self) -> anyhow::Result<u8> {
        let file = load(&self.path)?;
        files::check_writable(&self.failures.join("writable"))?;
        interrupt::listen()?;
        let (mut levels, progress) =
            (Vec::new(), Progress::new(IsolationLevel::ALL.len() as u64, "levels swept", None));
        for &isolation in IsolationLevel::ALL {
            let summary = sweep(&Options::<Cluster> {
                seeds: self.seeds.clone(),
                shard: Shard::WHOLE,
                jobs: self.jobs.map_or_else(cores, usize::from),
                time_limit: self.time_limit.map(Duration::from_secs),
                overrides: Overrides {
                    file: Some(Arc::clone(&file)),
                    isolation: Some(isolation),
                    ..Overrides::default()
                },
                failures: self.failures.join(isolation.to_string().replace(' ', "-")),
                corpus: None,
                recheck: 0,
                progress: false,
            })?;
            let (played, failures) = (summary.played, summary.failures);
            levels.push(Level { isolation, played, holds: played > 0 && failures.is_empty(), failures });
            progress.advance(1);
            if !self.json {
                progress.aside(|| print(&levels[levels.len() - 1].text()))?;
            }
        }
        drop(progress);
        let held: Vec<String> =
            levels.iter().filter(|level| level.holds).map(|level| level.isolation.to_string()).collect();
        if self.json {
            print_json(&levels)?;
        } else if held.is_empty() {
            print("\nno level has passed all its universes\n")?;
        } else {
            print(&format!("\nthe rules held under: {}\n", held.join(", ")))?;
        }
        let others =
            levels.iter().flat_map(|level| &level.failures).filter(|it| !matches!(it.outcome, Verdict::Rule(_)));
        Ok(others.map(|failure| failure.outcome.exit_code()).min().unwrap_or(held.is_empty().into()))
    }
}

impl Level {
    fn text(&self) -> String {
        let (Self { isolation, holds, failures, .. }, played) = (self, number(self.played));
        let vacuous = failures.iter().filter(|it| matches!(it.outcome, Verdict::Vacuous(_))).count();
        let mut text = match failures.len() - vacuous {
            0 if vacuous > 0 => {
                format!("{isolation:<16}breaks no rule, but {vacuous} of {played} universes test too little\n")
            }
            0 if *holds => format!("{isolation:<16}holds in all {played} universes\n"),
            0 => format!("{isolation:<16}was not played\n"),
            count => format!("{isolation:<16}fails in {count} of {played} universes\n"),
        };
        let mut signatures = std::collections::BTreeSet::new();
        for Failure { outcome, trace, .. } in failures.iter().filter(|it| signatures.insert(it.outcome.signature())) {
            let message = outcome.finding().map_or("", |finding| &finding.message);
            row(&mut text, &" ".repeat(16), &format!("{}: {message}", outcome.class()));
            let _ = writeln!(text, "{:16}make it small: cargo run -p sim -- shrink {}", "", trace.display());
        }
        text
    }
}

fn faults(json: bool) -> anyhow::Result<()> {
    let classes = FaultClass::ALL.iter().map(|(_, name, about)| ((*name).to_owned(), *about));
    if json {
        let list = |items: &mut dyn Iterator<Item = (String, &str)>| -> Vec<_> {
            items.map(|(name, about)| json!({"name": name, "about": about})).collect()
        };
        return print_json(&json!({"classes": list(&mut { classes }), "actions": list(&mut file::actions())}));
    }
    let mut text = "Classes of random faults, for --faults crash,disk or faults = [\"crash\", \"disk\"]:\n".to_owned();
    classes.for_each(|(name, about)| row(&mut text, &format!("  {name:<12}"), about));
    text.push_str("\nWhat a [[fault]] of a scenario file can do:\n");
    file::actions().for_each(|(name, about)| row(&mut text, &format!("  {name:<28}"), about));
    text.push_str(
        "\nNODE is a number, \"leader\", \"follower\" or \"gateway of client 1\".\n\
         A fault happens at = \"2s\", or on = \"commit 3\", \"election 2\", \"n1 leads\", \"n1 votes\" or \"n1 syncs 40\".\n\
         after = \"5ms\" delays it. It lasts for = \"1s\", or else until all faults end.\n",
    );
    print(&text)
}

fn workloads(json: bool) -> anyhow::Result<()> {
    // The schema of traces has the description of each workload, in the same order.
    let schema = schemars::schema_for!(WorkloadKind).to_value();
    let about =
        |place: usize| schema["oneOf"][place]["description"].as_str().expect("it has a comment").replace('\n', " ");
    let all = WorkloadKind::ALL.into_iter().enumerate().map(|(place, kind)| (kind.name(), about(place)));
    if json {
        return print_json(&all.map(|(name, about)| json!({"name": name, "about": about})).collect::<Vec<_>>());
    }
    let mut text = "Workloads, for --scenario NAME:\n".to_owned();
    all.for_each(|(name, about)| row(&mut text, &format!("  {name:<15}"), &about));
    print(&(text + "\n--scenario FILE.toml plays your own; `sim new` writes an example.\n"))
}
