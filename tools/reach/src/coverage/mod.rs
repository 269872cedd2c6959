//! Line coverage: which lines of the product run in a sweep, in `differential` and in the tests.
//!
//! The compiler adds a counter to each branch (`-C instrument-coverage`), each process writes its counters when it ends, and
//! LLVM's tools turn them into lines. The lines of the product are those of `sim`, `differential` and `orrery` in the folders
//! [`PRODUCT`]. So the code of tests never counts, and code that only the server links does.

mod functions;
mod lines;
mod llvm;
mod report;

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, ensure};
use clap::{Args, ValueEnum};
use serde::Serialize;

use self::lines::Lines;
use self::llvm::Llvm;
use self::report::Report;
use crate::project::{self, Program, Project};

/// The folders of the product. The others hold what tests it.
const PRODUCT: [&str; 3] = ["engine", "server", "cli"];

#[derive(Args)]
pub struct Options {
    /// What to run, separated by commas
    #[arg(long, value_delimiter = ',', default_value = "sweep,differential,tests")]
    of: Vec<Run>,
    /// How many seeds the sweep plays
    #[arg(long, default_value_t = 2_000)]
    seeds: u64,
    /// The first seed
    #[arg(long, default_value_t = 0)]
    from: u64,
    /// How many random queries `differential` runs, and as many again beside PostgreSQL
    #[arg(long, default_value_t = 20_000)]
    queries: u64,
}

/// Something that runs the product.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, ValueEnum)]
#[serde(rename_all = "kebab-case")]
enum Run {
    Sweep,
    Differential,
    Tests,
}

impl Run {
    fn name(self) -> &'static str {
        match self {
            Self::Sweep => "sweep",
            Self::Differential => "differential",
            Self::Tests => "tests",
        }
    }
}

pub fn report(project: &Project, options: &Options) -> anyhow::Result<Report> {
    let instrumented = Instrumented::build(project)?;
    let mut runs = Vec::new();
    for &run in &options.of {
        let lines = match run {
            Run::Sweep => instrumented.sweep(options.from, options.seeds),
            Run::Differential => instrumented.differential(options.queries),
            Run::Tests => instrumented.tests(),
        };
        runs.push((run, lines?));
    }
    Report::new(&runs, |file| project.source(file))
}

/// The programs with their counters.
struct Instrumented<'p> {
    project: &'p Project,
    llvm: Llvm,
    programs: Vec<Program>,
}

impl<'p> Instrumented<'p> {
    fn build(project: &'p Project) -> anyhow::Result<Self> {
        // First, because the build takes minutes.
        let llvm = Llvm::find()?;
        let mut cargo = cargo(project, "build");
        cargo.args(["--profile", &project.profile, "--bins"]);
        cargo.args(["-p", "sim", "-p", "differential", "-p", "differential-postgres", "-p", "cli"]);
        Ok(Self { project, llvm, programs: project::build(&mut cargo)? })
    }

    /// A sweep always executes the same lines, so its counters are used again until `sim` changes.
    fn sweep(&self, from: u64, seeds: u64) -> anyhow::Result<Lines> {
        let (program, seeds) =
            (project::find(&self.programs, "sim")?, format!("{from}..{}", from.saturating_add(seeds)));
        let name = format!("sweep-{}", seeds.replace("..", "-"));
        let profile = self.project.work.join(&name).with_extension("profdata");
        let changed = |file: &Path| file.metadata().and_then(|metadata| metadata.modified()).ok();
        if changed(&profile) <= changed(program) {
            let mut sim = Command::new(program);
            sim.args(["sweep", "--recheck", "0", "--reports", "0", "--seeds", &seeds]);
            sim.arg("--failures").arg(self.project.work.join("failures"));
            self.count(&name, [&mut sim])?;
        }
        self.lines(&profile, &[])
    }

    /// Runs both programs of the folder `differential`.
    fn differential(&self, queries: u64) -> anyhow::Result<Lines> {
        let program = |name| project::find(&self.programs, name);
        let (mut alone, mut beside_postgres) = (
            Command::new(program("differential")?),
            Command::new(self.project.root.join("tools/differential/postgres/run")),
        );
        beside_postgres.args([program("orrery")?, program("differential-postgres")?]);
        let commands = [&mut alone, &mut beside_postgres];
        let commands = commands.map(|command| command.args(["--seed", "1", "--queries", &queries.to_string()]));
        self.lines(&self.count("differential", commands)?, &[])
    }

    fn tests(&self) -> anyhow::Result<Lines> {
        let tests = project::build(cargo(self.project, "test").args(["--tests", "--no-run"]))?;
        self.lines(&self.count("tests", [cargo(self.project, "test").args(["--tests", "--no-fail-fast"])])?, &tests)
    }

    /// Runs commands, and returns the file with the sums of their counters.
    fn count<const N: usize>(&self, name: &str, commands: [&mut Command; N]) -> anyhow::Result<PathBuf> {
        let counters = self.project.work.join(name);
        commands::files::list(&counters)?.iter().try_for_each(|old| commands::files::remove(old))?;
        for command in commands {
            let program = command.get_program().display().to_string();
            // All processes of one program add their counters to one file.
            command.current_dir(&self.project.root).env("LLVM_PROFILE_FILE", counters.join("%m.profraw"));
            let status =
                command.stdout(std::io::stderr()).status().with_context(|| format!("cannot start {program}"))?;
            // A process that a signal ends writes no counters. 2 is wrong usage, and 127 a missing program.
            ensure!(!matches!(status.code(), None | Some(2 | 127)), "{program} has not run to its end ({status})");
            if !status.success() {
                eprintln!("{program} has found a failure ({status}). Its lines count all the same.");
            }
        }
        self.llvm.merge(&counters)
    }

    /// The lines that a profile has executed. `more` has further programs that have added to it.
    fn lines(&self, profile: &Path, more: &[Program]) -> anyhow::Result<Lines> {
        let read = |programs| Lines::of_lcov(&self.llvm.lcov(profile, programs)?, &self.project.root);
        let mut lines = read(&self.programs)?;
        lines.retain(is_product);
        if !more.is_empty() {
            lines.add_executed(&read(more)?);
        }
        Ok(lines)
    }
}

fn cargo(project: &Project, subcommand: &str) -> Command {
    let mut cargo = project.cargo(&project.root, subcommand);
    cargo.env("RUSTC_WORKSPACE_WRAPPER", project.root.join("tools/reach/instrument"));
    // Build scripts count too, and would leave their counters among the source.
    cargo.env("LLVM_PROFILE_FILE", project.work.join("build/%m.profraw"));
    cargo
}

fn is_product(file: &Path) -> bool {
    PRODUCT.iter().any(|folder| file.starts_with(folder)) && !file.starts_with("engine/testing")
}
