//! Line coverage: which lines of the product run in a sweep, in `differential` and in the tests.
//!
//! The compiler adds a counter to each branch (`-C instrument-coverage`), each process writes its counters when it ends, and
//! LLVM's tools turn them into lines. The lines of the product are those of `sim`, `differential` and `orrery` in the folders
//! [`PRODUCT`]. So the code of tests never counts, and code that only the server links does.

mod functions;
mod lines;
mod llvm;
mod report;

use std::path::Path;
use std::process::Command;

use anyhow::{Context, ensure};
use clap::{Args, ValueEnum};
use serde::Serialize;

pub use self::lines::Lines;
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
    /// How many random queries `differential` runs
    #[arg(long, default_value_t = 10_000)]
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
pub struct Instrumented<'p> {
    project: &'p Project,
    llvm: Llvm,
    programs: Vec<Program>,
}

impl<'p> Instrumented<'p> {
    pub fn build(project: &'p Project) -> anyhow::Result<Self> {
        // First, because the build takes minutes.
        let llvm = Llvm::find()?;
        let mut cargo = cargo(project, "build");
        cargo.args(["--profile", &project.profile, "--bins", "-p", "sim", "-p", "differential", "-p", "cli"]);
        Ok(Self { project, llvm, programs: project::build(&mut cargo)? })
    }

    pub fn sweep(&self, from: u64, seeds: u64) -> anyhow::Result<Lines> {
        let mut sim = Command::new(project::find(&self.programs, "sim")?);
        sim.args(["sweep", "--recheck", "0", "--seeds", &format!("{from}..{}", from.saturating_add(seeds))]);
        sim.arg("--failures").arg(self.project.work.join("failures"));
        self.count(Run::Sweep, &mut sim, &[])
    }

    fn differential(&self, queries: u64) -> anyhow::Result<Lines> {
        let mut differential = Command::new(project::find(&self.programs, "differential")?);
        differential.args(["--seed", "1", "--queries", &queries.to_string()]);
        self.count(Run::Differential, &mut differential, &[])
    }

    fn tests(&self) -> anyhow::Result<Lines> {
        let tests = project::build(cargo(self.project, "test").args(["--tests", "--no-run"]))?;
        self.count(Run::Tests, cargo(self.project, "test").args(["--tests", "--no-fail-fast"]), &tests)
    }

    /// Runs a command, and returns the lines that it has executed. `more` has the programs that it starts.
    fn count(&self, run: Run, command: &mut Command, more: &[Program]) -> anyhow::Result<Lines> {
        let counters = self.project.work.join(run.name());
        commands::files::list(&counters)?.iter().try_for_each(|old| commands::files::remove(old))?;
        // All processes of one program add their counters to one file.
        command.current_dir(&self.project.root).env("LLVM_PROFILE_FILE", counters.join("%m.profraw"));
        let status =
            command.stdout(std::io::stderr()).status().with_context(|| format!("cannot start the {}", run.name()))?;
        // A process that a signal ends writes no counters.
        ensure!(status.code().is_some(), "the {} was ended early ({status})", run.name());
        if !status.success() {
            eprintln!("The {} has found a failure ({status}). Its lines count all the same.", run.name());
        }
        let profile = self.llvm.merge(&counters)?;
        let read = |programs| Lines::of_lcov(&self.llvm.lcov(&profile, programs)?, &self.project.root);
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
    cargo.env("RUSTC_WORKSPACE_WRAPPER", project.root.join("reach/instrument"));
    // Build scripts count too, and would leave their counters among the source.
    cargo.env("LLVM_PROFILE_FILE", project.work.join("build/%m.profraw"));
    cargo
}

fn is_product(file: &Path) -> bool {
    PRODUCT.iter().any(|folder| file.starts_with(folder)) && !file.starts_with("engine/testing")
}
