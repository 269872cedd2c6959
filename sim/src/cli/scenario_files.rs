//! The commands around scenario files: `new` writes one, `levels` sweeps one, and `export` hands its failure to psql.

use std::fmt::Write as _;
use std::ops::Range;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, anyhow, bail, ensure};
use clap::{Args, Subcommand, ValueEnum};
use commands::{Progress, files};
use scenarios::file::{self, IsolationLevel, ScenarioFile, export};
use scenarios::{Overrides, Scenario, Workload};
use serde::Serialize;
use sim_core::command::{print, refuse_same, say, say_json, seeds};
use sim_core::saved::Saved;
use sim_core::trace::Trace;
use sim_core::{System, caveats, program};

use sim_core::host::{cores, interrupt};
use sim_core::sweep::{Failure, Options, Shard, Summary, sweep};
use sim_core::verdict::{Conclusion, exit_code_of};

use crate::explain::recording::Recording;
use crate::run::report::{number, row};
use crate::run::verdict::Verdict;

use crate::systems::application::{self, Application};
use crate::systems::{Cluster, Sessions, Twins};

#[derive(Subcommand)]
pub(crate) enum Command {
    /// Write a commented example of a scenario file: your own tables, transactions and rules
    New {
        /// The file to write, which must not exist
        #[arg(default_value = "scenario.toml")]
        path: PathBuf,
        /// What the file tests
        #[arg(long, value_enum, default_value_t = Template::Scripts)]
        kind: Template,
    },
    /// Sweep a scenario file at each isolation level, and tell at which ones its rules hold
    Levels(Levels),
    /// Write the statements of a failing trace as a script that repeats them with psql
    Export {
        /// The trace of a scenario file, or of the system `sessions` or `twins`. Shrink it first
        path: PathBuf,
        /// The script to write
        #[arg(long, short, value_name = "PATH")]
        out: PathBuf,
    },
}

#[derive(Clone, Copy, ValueEnum)]
pub(crate) enum Template {
    /// Transactions in SQL, on Orrery or on PostgreSQL
    Scripts,
    /// The programs of your application, on PostgreSQL
    Workers,
    /// Your own servers, under faults of their disks, their network and their clocks
    Cluster,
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
    conclusion: Conclusion,
    failures: Vec<Failure>,
    /// Why the sweep is vacuous, although its universes have passed.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    problems: Vec<String>,
    /// What limits the meaning of a pass: the gaps of its account, and its caveats.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    caveats: Vec<String>,
}

impl Command {
    /// Returns the exit code.
    pub(crate) fn run(self) -> anyhow::Result<u8> {
        match self {
            Self::New { path, kind } => {
                let name = path.display();
                ensure!(!path.exists(), "{name} exists already: name another file");
                let (template, command) = match kind {
                    Template::Scripts => (file::EXAMPLE, "levels"),
                    Template::Workers => (include_str!("workers.toml"), "sweep --seeds 0..20 --scenario"),
                    Template::Cluster => (include_str!("cluster.toml"), "sweep --seeds 0..20 --scenario"),
                };
                files::write(&path, template.replace("THIS-FILE", &name.to_string()).as_bytes())?;
                print(&format!("wrote {name}; try it: {} {command} {}\n", program::command(), program::word(&path)))?;
            }
            Self::Levels(levels) => return levels.run(),
            Self::Export { path, out } => {
                refuse_same(&path, &out)?;
                files::check_writable(&out)?;
                let (file, name) = (Saved::read(&path)?, program::word(&out));
                let (script, command) = match export_sql(&file)? {
                    Some(script) => (script, format!("psql -X -a -f {name}")),
                    None => (export(&file)?, format!("createdb race && bash {name} postgres:///race")),
                };
                files::write(&out, script.as_bytes())?;
                print(&format!("wrote {name}; try it: {command}\n"))?;
            }
        }
        Ok(0)
    }
}

/// `None` for a system whose failures are no wrong answers to SQL.
fn export_sql(file: &Saved) -> anyhow::Result<Option<String>> {
    let script = match &*file.system() {
        Sessions::NAME => sim_sessions::script(&Trace::<Sessions>::parse(file)?.scenario),
        Twins::NAME => sim_servers::twins::script(&Trace::<Twins>::parse(file)?.scenario),
        _ => return Ok(None),
    };
    let advice = program::command_for("show -v", file.path());
    script
        .map(Some)
        .map_err(|why| anyhow!("{} has no script, because {why}; `{advice}` tells all steps", file.path().display()))
}

fn export(file: &Saved) -> anyhow::Result<String> {
    #[cfg(all(target_os = "linux", target_arch = "x86_64"))]
    if file.system() == sim_clusters::NAME {
        return sim_clusters::export(file);
    }
    let refusal = || format!("{} is no trace of a scenario file that breaks a rule", file.path().display());
    if file.system() == Application::NAME {
        return application::script(&Trace::<Application>::parse(file)?.scenario).with_context(refusal);
    }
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
            overrides: Overrides {
                file: Some(Arc::clone(file)),
                test: file.test().cloned(),
                isolation: Some(isolation),
                ..Overrides::default()
            },
            failures: self.failures.join(isolation.to_string().replace(' ', "-")),
            corpus: None,
            recheck: 0,
            progress: false,
        };
        match self.on {
            Database::Orrery => Level::of(file, isolation, &options),
            #[cfg(all(target_os = "linux", target_arch = "x86_64"))]
            Database::Postgres => Level::of(file, isolation, &sim_clusters::on_postgres(file, isolation, options)?),
            #[cfg(not(all(target_os = "linux", target_arch = "x86_64")))]
            Database::Postgres => bail!("--on postgres needs Linux on x86-64"),
        }
    }

    /// The exit code is 0 if the rules hold at some level, and 1 if they are broken at all. Any other failure gives its own, and a
    /// level that was not tested makes the result vacuous.
    fn run(self) -> anyhow::Result<u8> {
        let file = match self.on {
            Database::Orrery => sim_clients::read_scenario(&self.path)?,
            Database::Postgres => sim_clients::read_scenario_for_server(&self.path)?,
        };
        if let Some(test) = file.test() {
            let overrides = Overrides { file: Some(Arc::clone(&file)), ..Overrides::default() };
            test.check::<Cluster>(&|seed| Scenario::draw(seed, &overrides)).map_err(anyhow::Error::msg)?;
        }
        files::check_writable(&self.failures.join("writable"))?;
        interrupt::listen()?;
        let (mut levels, progress) =
            (Vec::new(), Progress::new(IsolationLevel::ALL.len() as u64, "levels swept", None));
        for &isolation in IsolationLevel::ALL {
            levels.push(self.level(&file, isolation)?);
            progress.advance(1);
            if !self.json {
                progress.aside(|| say(&levels[levels.len() - 1].text()));
            }
        }
        drop(progress);
        let held: Vec<String> =
            levels.iter().filter(|level| level.holds).map(|level| level.isolation.to_string()).collect();
        if self.json {
            say_json(&levels);
        } else if !file.has_rules() {
            say("\nthis file has no rule, so nothing was checked but the database: add an [[invariant]]\n");
        } else if held.is_empty() {
            say("\nno level has passed all its universes\n");
        } else {
            say(&format!("\nthe rules held under: {}\n", held.join(", ")));
        }
        let outcomes = levels.iter().flat_map(|level| &level.failures).map(|failure| &failure.outcome);
        let has_gaps = levels.iter().any(|level| !level.problems.is_empty());
        Ok(match exit_code_of(outcomes.filter(|outcome| !matches!(outcome, Verdict::Rule(_))), has_gaps) {
            0 => held.is_empty().into(),
            code => code,
        })
    }
}

impl Level {
    fn of<S: System>(file: &ScenarioFile, isolation: IsolationLevel, options: &Options<S>) -> anyhow::Result<Self> {
        let summary = sweep(options)?;
        let mut problems = summary.problems(true);
        problems.extend((!file.has_rules()).then(|| "vacuous: there is no rule".to_owned()));
        let Summary { played, failures, account, probes, .. } = summary;
        let conclusion = match failures.iter().any(|failure| failure.outcome.is_broken()) {
            true => Conclusion::Broken,
            false if failures.is_empty() && problems.is_empty() => Conclusion::Held,
            false => Conclusion::NotTested,
        };
        let holds = conclusion == Conclusion::Held;
        let caveats = account.tolerated().into_iter().chain(caveats::lines(&probes)).filter(|_| holds).collect();
        Ok(Self { isolation, played, holds, conclusion, failures, problems, caveats })
    }

    fn text(&self) -> String {
        let (Self { isolation, failures, .. }, played) = (self, number(self.played));
        let broken = failures.iter().filter(|failure| failure.outcome.is_broken()).count();
        let result = match self.conclusion {
            Conclusion::Held => format!("holds in all {played} universes"),
            Conclusion::Broken => format!("fails in {broken} of {played} universes"),
            Conclusion::NotTested if failures.is_empty() => self.problems.join("; "),
            Conclusion::NotTested => {
                format!("was not tested: {} of {played} universes test too little", failures.len())
            }
        };
        let mut text = String::new();
        row(&mut text, &format!("{isolation:<16}"), &result);
        for caveat in &self.caveats {
            row(&mut text, &" ".repeat(16), &format!("but {caveat}"));
        }
        let mut signatures = std::collections::BTreeSet::new();
        for Failure { outcome, trace, .. } in failures.iter().filter(|it| signatures.insert(it.outcome.signature())) {
            let message = outcome.finding().map_or("", |finding| &finding.message);
            row(&mut text, &" ".repeat(16), &format!("{}: {message}", outcome.class()));
            let advice = if outcome.is_broken() { ["make it small", "shrink"] } else { ["see why", "replay"] };
            let _ =
                writeln!(text, "{:16}{}: {} {} {}", "", advice[0], program::command(), advice[1], program::word(trace));
        }
        text
    }
}
