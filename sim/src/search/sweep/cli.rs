//! The subcommands `sweep` and `merge`: their arguments, output and exit codes.

use std::collections::BTreeSet;
use std::ops::Range;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, bail};
use clap::Args;
use commands::files;
pub(crate) use sim_core::command::seeds;
use sim_core::command::{Output, merge_system};
use sim_core::host::{cores, interrupt};
use sim_core::saved::Saved;
use sim_core::shrink;
use sim_core::sweep::{Failure, Options, Results, Shard, sweep, sweep_of};
use sim_core::trace::Trace;

use crate::cli::Fixed;
use crate::explain::post_mortem;
use crate::logging;
use crate::run::verdict::Verdict;
use crate::systems::{self, Kind, Offered, with_system};

/// Play many universes in parallel
#[derive(Args)]
pub(crate) struct SweepArguments {
    /// The seeds, as first..end; the end itself is not played
    #[arg(long, value_name = "A..B", value_parser = seeds)]
    seeds: Range<u64>,
    /// Play only shard I of N: the seeds with seed % N + 1 = I
    #[arg(long, value_name = "I/N", default_value = "1/1", hide_default_value = true)]
    shard: Shard,
    /// How many universes to play in parallel [default: the number of cores]
    #[arg(long, short, value_parser = clap::value_parser!(u16).range(1..=1024))]
    jobs: Option<u16>,
    /// Start no universe after this many seconds. Ctrl-C and SIGTERM end a sweep in the same way
    #[arg(long, value_name = "SECONDS")]
    time_limit: Option<u64>,
    /// Directory for the traces of failures
    #[arg(long, value_name = "DIR", default_value = "failures")]
    failures: PathBuf,
    /// Play this percentage of the universes twice, and fail those whose two runs differ
    #[arg(long, value_name = "PERCENT", default_value_t = 5, value_parser = clap::value_parser!(u8).range(..=100))]
    recheck: u8,
    /// Play every universe twice, like `--recheck 100`
    #[arg(long, conflicts_with = "recheck")]
    twice: bool,
    /// Vary the runs that reached rare code or rare cluster states most, instead of playing only fresh seeds
    #[arg(long, conflicts_with_all = ["shard", "recheck", "twice"])]
    guided: bool,
    /// Directory in which guided sweeps keep what they have learnt for the next one; the corpus of a fuzzer works too
    #[arg(long, value_name = "DIR", requires = "guided")]
    corpus: Option<PathBuf>,
    /// Shrink each failure that gets a report, and save it beside its trace as SEED.min.json
    #[arg(long)]
    shrink: bool,
    /// How many kinds of failures get a report in HTML, which takes some seconds for each
    #[arg(long, value_name = "COUNT", default_value_t = 5)]
    reports: usize,
    /// Fail (exit code 5) if a probe is never passed
    #[arg(long)]
    require_probes: bool,
    #[command(flatten)]
    overrides: Fixed,
    #[command(flatten)]
    output: Output,
}

/// The time limit for shrinking one failure.
const SHRINK: Duration = Duration::from_mins(1);

/// Merge the results of several sweeps
#[derive(Args)]
pub(crate) struct MergeArguments {
    /// Results that `sweep --out` has written
    #[arg(required = true, value_name = "FILES")]
    files: Vec<PathBuf>,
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

/// Returns the exit code.
pub(crate) fn run_sweep(arguments: SweepArguments) -> anyhow::Result<u8> {
    with_system!(arguments.overrides.system.unwrap_or(Kind::Cluster), S => sweep_system::<S>(arguments))
}

fn sweep_system<S: Offered>(arguments: SweepArguments) -> anyhow::Result<u8> {
    let SweepArguments { seeds, shard, jobs, time_limit, failures, recheck, twice, .. } = arguments;
    let SweepArguments { guided, corpus, shrink, reports, require_probes, overrides, output, .. } = arguments;
    logging::init(0)?;
    if shard.count(&seeds) == 0 {
        bail!("shard {shard} of {}..{} holds no seed: use fewer shards", seeds.start, seeds.end);
    }
    // A sweep can take hours, so files that cannot be written must fail before it.
    output.check(&[])?;
    files::check_writable(&failures.join("writable"))?;
    let options = Options::<S> {
        seeds,
        shard,
        jobs: jobs.map_or_else(cores, usize::from),
        time_limit: time_limit.map(Duration::from_secs),
        overrides: overrides.of::<S>()?,
        failures,
        corpus,
        recheck: if twice { 100 } else { recheck },
        progress: true,
    };
    interrupt::listen()?;
    let fixed = overrides.options()?;
    let mut summary = match overrides.system {
        _ if guided => S::sweep_guided(&options)?,
        Some(_) => sweep(&options)?,
        None => sweep_of(&options, &|seed| systems::draw(seed, fixed))?,
    };
    summary.require_probes = require_probes;
    // This process sweeps only one shard, so the others are not missing.
    let partial = true;
    // The files come first: explanations take time, and a scheduler kills soon after its SIGTERM.
    if output.wants_results() {
        output.save(&Results::new(summary.clone())?)?;
    }
    output.write(&summary, partial)?;
    let shrink_options = shrink::Options { jobs: options.jobs, time_limit: SHRINK, steps: None, progress: true };
    explain(&summary.failures, reports, shrink.then_some(&shrink_options))?;
    output.show(&summary, partial)
}

/// Writes the post-mortem of the first failure of each kind. With `shrink`, it shrinks the failure before.
fn explain(failures: &[Failure], reports: usize, shrink: Option<&shrink::Options>) -> anyhow::Result<()> {
    let mut kinds = BTreeSet::new();
    // The failures are sorted by seed, so the choice does not depend on which run ended first.
    let first = failures.iter().filter(|failure| kinds.insert(failure.outcome.signature()));
    for Failure { seed, trace, .. } in first.take(reports) {
        let file = Saved::read(trace)?;
        with_system!(Kind::of(&file)?, S => explain_one::<S>(*seed, &file, shrink))?;
    }
    Ok(())
}

fn explain_one<S: Offered>(seed: u64, file: &Saved, shrink: Option<&shrink::Options>) -> anyhow::Result<()> {
    let mut trace = Trace::<S>::parse(file)?;
    let mut path = file.path().to_owned();
    if let Some(options) = shrink.filter(|_| !interrupt::has_come()) {
        match shrink::shrink::<S>(&trace.scenario, options) {
            Ok(small) => {
                path = path.with_extension("min.json");
                trace = small.trace();
                trace.save(&path)?;
                eprintln!("seed {seed}: {}\n{}", path.display(), small.gain.text());
                if let Verdict::Rule(finding) = &trace.outcome {
                    eprint!("{}", sim_core::report::evidence(finding));
                }
            }
            // For example, a run that differs each time may pass now. Its trace stays as it is.
            Err(error) => eprintln!("seed {seed}: cannot shrink: {error}"),
        }
    }
    let page = file.path().with_extension("html");
    let replay = format!("cargo run -p sim -- replay {}", path.display());
    post_mortem::write::<S>(&trace.scenario, &replay, &page)?;
    eprintln!("seed {seed}: report: {}", page.display());
    Ok(())
}

/// Returns the exit code.
pub(crate) fn run_merge(arguments: MergeArguments) -> anyhow::Result<u8> {
    let MergeArguments { files, mixed_revisions, partial, failures, output } = arguments;
    output.check(&files)?;
    let files = files.iter().map(|path| Saved::read(path)).collect::<Result<Vec<_>, _>>()?;
    let kind = Kind::of(files.first().context("there is nothing to merge")?)?;
    with_system!(kind, S => merge_system::<S>(&files, mixed_revisions, partial, &failures, &output))
}
