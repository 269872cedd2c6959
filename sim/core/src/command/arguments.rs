//! The arguments of the subcommands that several programs have, each with what it does for any system.

use std::collections::BTreeSet;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, ensure};
use clap::Args;
use commands::files;
use commands::output::say_aside;

use super::memory::DEFAULT_REPORTS;
use super::runs::{refuse_untested, shrink_trace_in};
use super::sweeps::merged;
use super::{Caption, Output, refuse_same, say, say_json, seeds};
use crate::brief::Detail;
use crate::host::{cores, interrupt};
use crate::odds::{self, Odds};
use crate::saved::Saved;
use crate::state::Excuses;
use crate::sweep::{self, Failure, Results, Shard, Summary};
use crate::trace::Trace;
use crate::verdict::{Conclusion, Verdict};
use crate::{System, program, report, shrink, worker};

#[derive(Args)]
pub struct Jobs {
    /// How many universes to play in parallel [default: the number of cores]
    #[arg(long, short, value_parser = clap::value_parser!(u16).range(1..=1024))]
    jobs: Option<u16>,
}

impl Jobs {
    pub fn count(&self) -> usize {
        self.jobs.map_or_else(cores, usize::from)
    }
}

#[derive(Args)]
#[group(skip)]
pub struct Sweep {
    /// The seeds, as first..end; the end itself is not played
    #[arg(long, value_name = "A..B", value_parser = seeds, required = true)]
    seeds: Option<Range<u64>>,
    /// Play only shard I of N: the seeds with seed % N + 1 = I
    #[arg(long, value_name = "I/N", default_value = "1/1", hide_default_value = true)]
    shard: Shard,
    #[command(flatten)]
    jobs: Jobs,
    /// Start no universe after this many seconds. Ctrl-C and SIGTERM end a sweep in the same way
    #[arg(long, value_name = "SECONDS")]
    time_limit: Option<u64>,
    /// Directory for the traces of failures
    #[arg(long, value_name = "DIR", default_value = "failures")]
    failures: PathBuf,
    /// Play this percentage of the universes twice, and fail those whose two runs differ
    #[arg(long, value_name = "PERCENT", default_value_t = 1, value_parser = clap::value_parser!(u8).range(..=100))]
    recheck: u8,
    /// Play every universe twice, like `--recheck 100`
    #[arg(long, conflicts_with = "recheck")]
    twice: bool,
    #[command(flatten)]
    pub(super) output: Output,
}

impl Sweep {
    /// A process sweeps only one shard, so the others are not missing.
    pub(super) const PARTIAL: bool = true;

    /// Checks the arguments, and catches Ctrl-C from now on.
    pub fn begin<S: System>(&self, overrides: S::Overrides) -> anyhow::Result<sweep::Options<S>> {
        let options = self.options(overrides)?;
        self.check_outputs()?;
        interrupt::listen()?;
        Ok(options)
    }

    /// The paths that the sweep writes to, each after its option.
    pub fn outputs(&self) -> impl Iterator<Item = (&'static str, &Path)> {
        self.output.files().chain([("--failures", self.failures.as_path())])
    }

    /// A sweep can take hours, so files that cannot be written must fail before it.
    pub fn check_outputs(&self) -> anyhow::Result<()> {
        self.output.check(&[])?;
        Ok(files::check_writable(&self.failures.join("writable"))?)
    }

    /// Like [`Sweep::begin`], but touches no file and catches no signal.
    pub fn options<S: System>(&self, overrides: S::Overrides) -> anyhow::Result<sweep::Options<S>> {
        let Self { seeds, shard, jobs, time_limit, failures, recheck, twice, output: _ } = self;
        let seeds = seeds.clone().unwrap_or(0..u64::MAX);
        ensure!(shard.count(&seeds) > 0, "shard {shard} of {seeds:?} holds no seed: use fewer shards");
        Ok(sweep::Options {
            seeds,
            shard: *shard,
            jobs: jobs.count(),
            time_limit: time_limit.map(Duration::from_secs),
            overrides,
            failures: failures.clone(),
            corpus: None,
            recheck: if *twice { 100 } else { *recheck },
            progress: true,
        })
    }

    /// Like [`Sweep::end`], for a command that prints a summary of its own.
    pub fn publish<S: System>(&self, summary: &Summary<S>) -> anyhow::Result<()> {
        self.save(summary)?;
        if self.output.github {
            say(&summary.github_commands(Self::PARTIAL));
        }
        Ok(())
    }

    /// Call this before explanations: they take time, and a scheduler kills soon after its SIGTERM.
    pub(super) fn save<S: System>(&self, summary: &Summary<S>) -> anyhow::Result<()> {
        if self.output.wants_results() {
            self.output.save(&Results::new(summary.clone())?)?;
        }
        self.output.write(summary, Self::PARTIAL)
    }
}

#[derive(Args)]
pub struct Reports {
    /// Shrink each failure that gets a report, and save it beside its trace as SEED.min.json
    #[arg(long)]
    pub(super) shrink: bool,
    /// How many kinds of failures get a report in HTML, which takes some seconds for each
    #[arg(long, value_name = "COUNT", default_value_t = DEFAULT_REPORTS)]
    pub(super) reports: usize,
}

impl Reports {
    /// The first failure of each kind. The failures are sorted by seed, so the choice does not depend on which run ended first.
    pub fn choose<'a>(&self, failures: &'a [Failure]) -> impl Iterator<Item = &'a Failure> + use<'a> {
        let mut kinds = BTreeSet::new();
        // A report plays its universe in this process, which must not hang or end.
        let playable = failures.iter().filter(|failure| !worker::was_lost(&failure.outcome));
        playable.filter(move |failure| kinds.insert(failure.outcome.signature())).take(self.reports)
    }

    /// Writes the report of a trace beside it, after a minute of shrinking if that is asked for.
    pub fn write<S: System>(
        &self,
        seed: u64,
        file: &Saved,
        jobs: usize,
        page: fn(&S::Scenario, &Caption) -> (String, Verdict),
    ) -> anyhow::Result<()> {
        let mut trace = Trace::<S>::parse(file)?;
        let mut path = file.path().to_owned();
        if self.shrink && !interrupt::has_come() {
            let options = shrink::Options { jobs, time_limit: Duration::from_mins(1), steps: None, progress: true };
            match shrink::shrink::<S>(&trace.scenario, &options) {
                Ok(small) => {
                    path = path.with_extension("min.json");
                    trace = small.trace();
                    files::write(&path, &small.json())?;
                    commands::note!("seed {seed}: {}\n{}", path.display(), small.gain.text());
                    if let Verdict::Rule(finding) = &trace.outcome {
                        say_aside(&report::evidence(finding));
                    }
                }
                // For example, a run that differs each time may pass now. Its trace stays as it is.
                Err(error) => commands::note!("seed {seed}: cannot shrink: {error}"),
            }
        }
        let out = file.path().with_extension("html");
        let caption = Caption::of(&trace, &program::command_for("replay", &path));
        let (html, _) = page(&trace.scenario, &caption);
        files::write(&out, html.as_bytes())?;
        commands::note!("seed {seed}: report: {}", out.display());
        Ok(())
    }
}

#[derive(Args)]
pub struct Merge {
    /// Results that `sweep --out` has written, or state directories
    #[arg(required = true, value_name = "FILES")]
    pub files: Vec<PathBuf>,
    /// Allow results of different revisions of the source
    #[arg(long)]
    mixed_revisions: bool,
    /// Do not fail if shards are missing
    #[arg(long)]
    partial: bool,
    /// Directory for the traces of failures
    #[arg(long, value_name = "DIR", default_value = "failures")]
    failures: PathBuf,
    #[command(flatten)]
    output: Output,
}

impl Merge {
    pub fn read(&self) -> anyhow::Result<Vec<Saved>> {
        if let Some(path) = self.files.iter().find(|path| path.is_dir()) {
            anyhow::bail!(
                "cannot read {}: it is a directory; add --state DIR to merge state directories into DIR",
                path.display()
            );
        }
        self.output.check(&self.files)?;
        Ok(self.files.iter().map(|path| Saved::read(path)).collect::<Result<_, _>>()?)
    }

    pub(super) fn run_on_states(&self, state: &Path, excuses: Option<&Path>, detail: Detail) -> anyhow::Result<u8> {
        let excuses = Excuses::read(excuses)?;
        let review = self.output.open_state(state)?.merge(&self.files, self.partial, &excuses)?;
        self.output.show_review(&review, detail)
    }

    pub(super) fn run<S: System>(&self, files: &[Saved], detail: Detail) -> anyhow::Result<u8> {
        let summary = merged::<S>(files, self.mixed_revisions, self.partial, &self.failures, &self.output)?;
        self.output.show_failures(&summary);
        Ok(self.output.show_table(&summary, self.partial, detail))
    }
}

#[derive(Args)]
pub struct Shrink {
    /// The trace
    pub path: PathBuf,
    /// The file for the small trace [default: NAME.min.json beside the trace]
    #[arg(long, short, value_name = "PATH")]
    out: Option<PathBuf>,
    /// Try no smaller candidate after this many seconds. The result is then played with up to 20 other seeds, for at most a tenth more
    #[arg(long, value_name = "SECONDS", default_value_t = 60)]
    time_limit: u64,
    #[command(flatten)]
    jobs: Jobs,
    /// Directory in which to save a trace of each step
    #[arg(long, value_name = "DIR")]
    steps: Option<PathBuf>,
    /// Print the result as JSON
    #[arg(long)]
    json: bool,
}

impl Shrink {
    fn out(&self) -> PathBuf {
        self.out.clone().unwrap_or_else(|| self.path.with_extension("min.json"))
    }

    pub fn read(&self) -> anyhow::Result<Saved> {
        refuse_same(&self.path, &self.out())?;
        if let Some(steps) = &self.steps {
            let is_step = |path: &PathBuf| {
                path.file_stem().is_some_and(|stem| stem.as_encoded_bytes().iter().all(u8::is_ascii_digit))
            };
            let is_in_danger = steps.is_dir()
                && files::list(steps)?.iter().any(|path| is_step(path) && files::are_same(path, &self.path));
            ensure!(!is_in_danger, "a step could overwrite {}: choose another folder for --steps", self.path.display());
        }
        Ok(Saved::read(&self.path)?)
    }

    pub(super) fn run<S: System>(&self, file: &Saved, uses_workers: bool) -> anyhow::Result<u8> {
        let time_limit = Duration::from_secs(self.time_limit);
        let options =
            shrink::Options { jobs: self.jobs.count(), time_limit, steps: self.steps.clone(), progress: true };
        shrink_trace_in::<S>(file, &self.out(), &options, self.json, uses_workers)
    }
}

#[derive(Args)]
pub struct Why {
    /// A trace that fails. A shrunk one is much faster
    pub path: PathBuf,
    /// How many branches to play at each moment
    #[arg(long, default_value_t = 16, value_parser = clap::value_parser!(u64).range(1..=10_000))]
    branches: u64,
    /// Try no further moment after this many seconds
    #[arg(long, value_name = "SECONDS", default_value_t = 120)]
    time_limit: u64,
    #[command(flatten)]
    jobs: Jobs,
    /// Print the result as JSON
    #[arg(long)]
    json: bool,
}

impl Why {
    /// Prints the odds of a run with this outcome. `look` returns the command that shows an event.
    pub fn run(
        &self,
        seed: u64,
        outcome: &Verdict,
        estimate: &dyn Fn(&odds::Options) -> Option<Odds>,
        look: &dyn Fn(u64) -> String,
    ) -> anyhow::Result<u8> {
        if outcome.conclusion() == Conclusion::NotTested {
            return Ok(refuse_untested(&self.path, outcome, "explain"));
        }
        interrupt::listen()?;
        let time_limit = Duration::from_secs(self.time_limit);
        let options = odds::Options { branches: self.branches, jobs: self.jobs.count(), time_limit };
        let odds = estimate(&options).with_context(|| {
            format!("{} has no failure to explain: its verdict is {}", self.path.display(), outcome.signature())
        })?;
        if self.json {
            say_json(&odds);
        } else {
            say(&format!("{}\n\n{}", outcome.line(seed), odds.text(&look(odds.certain.event))));
        }
        Ok(0)
    }
}
