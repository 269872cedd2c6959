//! The subcommands `sweep` and `merge`: their arguments, output and exit codes.

use std::path::PathBuf;

use anyhow::Context;
use clap::Args;
pub(crate) use sim_core::command::seeds;
use sim_core::command::{Merge, Reports, Sweep};
use sim_core::saved::Saved;
use sim_core::sweep::{Failure, Options, sweep, sweep_of};

use crate::cli::Fixed;
use crate::logging;
use crate::systems::{self, Kind, Offered, with_system};

/// Play many universes in parallel
#[derive(Args)]
pub(crate) struct SweepArguments {
    #[command(flatten)]
    common: Sweep,
    /// Vary the runs that reached rare code or rare cluster states most, instead of playing only fresh seeds
    #[arg(long, conflicts_with_all = ["shard", "recheck", "twice"])]
    guided: bool,
    /// Directory in which guided sweeps keep what they have learnt for the next one; the corpus of a fuzzer works too
    #[arg(long, value_name = "DIR", requires = "guided")]
    corpus: Option<PathBuf>,
    #[command(flatten)]
    reports: Reports,
    /// Fail (exit code 5) if a probe is never passed
    #[arg(long)]
    require_probes: bool,
    #[command(flatten)]
    overrides: Fixed,
}

/// Returns the exit code.
pub(crate) fn run_sweep(arguments: SweepArguments) -> anyhow::Result<u8> {
    with_system!(arguments.overrides.system.unwrap_or(Kind::Cluster), S => sweep_system::<S>(arguments))
}

fn sweep_system<S: Offered>(arguments: SweepArguments) -> anyhow::Result<u8> {
    let SweepArguments { common, guided, corpus, reports, require_probes, overrides } = arguments;
    logging::init(0)?;
    let options = Options { corpus, ..common.begin::<S>(overrides.of::<S>()?)? };
    let fixed = overrides.options()?;
    let mut summary = match overrides.system {
        _ if guided => S::sweep_guided(&options)?,
        Some(_) => sweep(&options)?,
        None => sweep_of(&options, &|seed| systems::draw(seed, fixed))?,
    };
    summary.require_probes = require_probes;
    common.end(&summary, &|failures| explain(failures, &reports, options.jobs))
}

/// Writes the post-mortems. One sweep can have failures of several systems.
fn explain(failures: &[Failure], reports: &Reports, jobs: usize) -> anyhow::Result<()> {
    for Failure { seed, trace, .. } in reports.choose(failures) {
        let file = Saved::read(trace)?;
        with_system!(Kind::of(&file)?, S => reports.write::<S>(*seed, &file, jobs, S::page))?;
    }
    Ok(())
}

/// Returns the exit code.
pub(crate) fn run_merge(merge: &Merge) -> anyhow::Result<u8> {
    let files = merge.read()?;
    let kind = Kind::of(files.first().context("there is nothing to merge")?)?;
    with_system!(kind, S => merge.run::<S>(&files))
}
