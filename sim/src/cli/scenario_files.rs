//! The commands around scenario files: `new` writes one, `levels` sweeps one, and `export` hands its failure to psql.

use std::fmt::Write as _;
use std::ops::Range;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{bail, ensure};
use clap::{Args, Subcommand, ValueEnum};
use commands::{Progress, files};
use scenarios::file::{self, IsolationLevel, ScenarioFile, export};
use scenarios::{Overrides, Workload};
use serde::Serialize;
use sim_core::command::{print, print_json, refuse_same, seeds};
use sim_core::saved::Saved;
use sim_core::trace::Trace;
use sim_core::{System, caveats, program};

use sim_core::host::{cores, interrupt};
use sim_core::sweep::{Failure, Options, Shard, sweep};

use crate::explain::recording::Recording;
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
    /// Write the statements of a failing trace as a script that repeats them on a plain PostgreSQL
    Export {
        /// The trace of a scenario file. Shrink it first
        path: PathBuf,
        /// The script to write
        #[arg(long, short, value_name = "PATH")]
        out: PathBuf,
    },
}

#[derive(Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Database {
    Orrery,
    Postgres,
}

#[derive(Args)]
pub(crate) struct Levels {
    /// The scenario file
    path: PathBuf,
    /// The database: Orrery's simulated cluster, or the installed PostgreSQL
    #[arg(long, value_enum, default_value_t = Database::Orrery)]
    on: Database,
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
    /// What limits the meaning of a pass.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    caveats: Vec<String>,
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
            Self::Export { path, out } => {
                refuse_same(&path, &out)?;
                files::check_writable(&out)?;
                files::write(&out, export(&Saved::read(&path)?)?.as_bytes())?;
                let name = out.display();
                print(&format!("wrote {name}; try it: createdb race && bash {name} postgres:///race\n"))?;
            }
        }
        Ok(0)
    }
}

fn export(file: &Saved) -> anyhow::Result<String> {
    #[cfg(all(target_os = "linux", target_arch = "x86_64"))]
    if file.system() == sim_clusters::NAME {
        return sim_clusters::export(file);
    }
    let refusal = || format!("{} is no trace of a scenario file that breaks a rule", file.path().display());
    ensure!(file.system() == Cluster::NAME, refusal());
    let Recording { scenario, report, footage } = Recording::of(Trace::<Cluster>::parse(file)?.scenario);
    let (Workload::File { application, isolation }, Verdict::Rule(finding)) = (&scenario.workload, &report.outcome)
    else {
        bail!(refusal());
    };
    let run = &file::interleaving_of(&scenario, &footage.record, &footage.log);
    let (told, invariant) =
        (&file::real::told(&footage.record), (finding.checker == "invariant").then_some(&*finding.anomaly));
    Ok(application.script(None, &export::Failure::new(run, Some(*isolation), told, invariant, &finding.message)))
}

impl Levels {
    fn level(&self, file: &Arc<ScenarioFile>, isolation: IsolationLevel) -> anyhow::Result<Level> {
        let options = Options::<Cluster> {
            seeds: self.seeds.clone(),
            shard: Shard::WHOLE,
            jobs: self.jobs.map_or_else(cores, usize::from),
            time_limit: self.time_limit.map(Duration::from_secs),
            overrides: Overrides { file: Some(Arc::clone(file)), isolation: Some(isolation), ..Overrides::default() },
            failures: self.failures.join(isolation.to_string().replace(' ', "-")),
            corpus: None,
            recheck: 0,
            progress: false,
        };
        match self.on {
            Database::Orrery => Level::of(isolation, &options),
            #[cfg(all(target_os = "linux", target_arch = "x86_64"))]
            Database::Postgres => Level::of(isolation, &sim_clusters::on_postgres(file, isolation, options)?),
            #[cfg(not(all(target_os = "linux", target_arch = "x86_64")))]
            Database::Postgres => bail!("--on postgres needs Linux on x86-64"),
        }
    }

    /// The exit code is 0 if the rules hold at some level, and 1 if they hold at none. Any other failure gives its own.
    fn run(self) -> anyhow::Result<u8> {
        let file = match self.on {
            Database::Orrery => sim_clients::read_scenario(&self.path)?,
            Database::Postgres => sim_clients::read_scenario_for_server(&self.path)?,
        };
        files::check_writable(&self.failures.join("writable"))?;
        interrupt::listen()?;
        let (mut levels, progress) =
            (Vec::new(), Progress::new(IsolationLevel::ALL.len() as u64, "levels swept", None));
        for &isolation in IsolationLevel::ALL {
            levels.push(self.level(&file, isolation)?);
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
    fn of<S: System>(isolation: IsolationLevel, options: &Options<S>) -> anyhow::Result<Self> {
        let summary = sweep(options)?;
        let problems = if summary.played > 0 { summary.problems(true) } else { Vec::new() };
        let (played, failures) = (summary.played, summary.failures);
        let holds = played > 0 && failures.is_empty() && problems.is_empty();
        let caveats = caveats::lines(&summary.probes).filter(|_| holds).collect();
        Ok(Self { isolation, played, holds, failures, problems, caveats })
    }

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
        for caveat in &self.caveats {
            row(&mut text, &" ".repeat(16), &format!("but {caveat}"));
        }
        let mut signatures = std::collections::BTreeSet::new();
        for Failure { outcome, trace, .. } in failures.iter().filter(|it| signatures.insert(it.outcome.signature())) {
            let message = outcome.finding().map_or("", |finding| &finding.message);
            row(&mut text, &" ".repeat(16), &format!("{}: {message}", outcome.class()));
            let _ = writeln!(text, "{:16}make it small: {} shrink {}", "", program::command(), trace.display());
        }
        text
    }
}
