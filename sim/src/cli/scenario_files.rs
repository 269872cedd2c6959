//! The commands around scenario files: `new` writes one, and `levels` sweeps one.

use std::fmt::Write as _;
use std::ops::Range;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use anyhow::ensure;
use clap::{Args, Subcommand};
use commands::{Progress, files};
use scenarios::Overrides;
use scenarios::file::{self, IsolationLevel};
use serde::Serialize;
use sim_core::command::{print, print_json, seeds};
use sim_core::program;

use sim_core::host::{cores, interrupt};
use sim_core::sweep::{Failure, Options, Shard, sweep};

use crate::run::report::{number, row};
use crate::run::verdict::Verdict;

use crate::systems::Cluster;

#[derive(Subcommand)]
pub(crate) enum Command {
    /// Write a commented example of a scenario file: your own tables, transactions and rules
    New {
        /// The file to write, which must not exist
        #[arg(default_value = "scenario.toml")]
        path: PathBuf,
    },
    /// Sweep a scenario file at each isolation level, and tell at which ones its rules hold
    Levels(Levels),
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
    /// Why the sweep is vacuous, although its universes have passed.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    problems: Vec<String>,
}

impl Command {
    /// Returns the exit code.
    pub(crate) fn run(self) -> anyhow::Result<u8> {
        match self {
            Self::New { path } => {
                let name = path.display();
                ensure!(!path.exists(), "{name} exists already: name another file");
                files::write(&path, file::EXAMPLE.replace("THIS-FILE", &name.to_string()).as_bytes())?;
                print(&format!("wrote {name}; try it: {} levels {name}\n", program::command()))?;
            }
            Self::Levels(levels) => return levels.run(),
        }
        Ok(0)
    }
}

impl Levels {
    /// The exit code is 0 if the rules hold at some level, and 1 if they hold at none. Any other failure gives its own.
    fn run(self) -> anyhow::Result<u8> {
        let file = sim_clients::read_scenario(&self.path)?;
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
            let problems = if summary.played > 0 { summary.problems(true) } else { Vec::new() };
            let (played, failures) = (summary.played, summary.failures);
            let holds = played > 0 && failures.is_empty() && problems.is_empty();
            levels.push(Level { isolation, played, holds, failures, problems });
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
        } else if !file.has_rules() {
            print("\nthis file has no rule, so nothing was checked but the database: add an [[invariant]]\n")?;
        } else if held.is_empty() {
            print("\nno level has passed all its universes\n")?;
        } else {
            print(&format!("\nthe rules held under: {}\n", held.join(", ")))?;
        }
        let others =
            levels.iter().flat_map(|level| &level.failures).filter(|it| !matches!(it.outcome, Verdict::Rule(_)));
        let vacuous = levels.iter().any(|level| !level.problems.is_empty()).then_some(VACUOUS);
        Ok(others.map(|failure| failure.outcome.exit_code()).chain(vacuous).min().unwrap_or(held.is_empty().into()))
    }
}

/// The exit code of a run that has tested nothing.
const VACUOUS: u8 = 5;

impl Level {
    fn text(&self) -> String {
        let (Self { isolation, holds, failures, .. }, played) = (self, number(self.played));
        let vacuous = failures.iter().filter(|it| matches!(it.outcome, Verdict::Vacuous(_))).count();
        let mut text = match failures.len() - vacuous {
            0 if vacuous > 0 => {
                format!("{isolation:<16}breaks no rule, but {vacuous} of {played} universes test too little\n")
            }
            0 if !self.problems.is_empty() => format!("{isolation:<16}{}\n", self.problems.join("; ")),
            0 if *holds => format!("{isolation:<16}holds in all {played} universes\n"),
            0 => format!("{isolation:<16}was not played\n"),
            count => format!("{isolation:<16}fails in {count} of {played} universes\n"),
        };
        let mut signatures = std::collections::BTreeSet::new();
        for Failure { outcome, trace, .. } in failures.iter().filter(|it| signatures.insert(it.outcome.signature())) {
            let message = outcome.finding().map_or("", |finding| &finding.message);
            row(&mut text, &" ".repeat(16), &format!("{}: {message}", outcome.class()));
            let _ = writeln!(text, "{:16}make it small: {} shrink {}", "", program::command(), trace.display());
        }
        text
    }
}
