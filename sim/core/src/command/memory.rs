//! The flags of sweeps with a [state](crate::state) and with [workers](crate::worker), and how they start such a sweep.

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::bail;
use clap::Args;
use xxhash_rust::xxh3::xxh3_64;

use super::{Caption, Sweep, say};
use crate::brief::Detail;
use crate::host::interrupt;
use crate::state::{self, Excuses, Plan};
use crate::sweep::{Options, declared_probes};
use crate::trace::Trace;
use crate::verdict::Finding;
use crate::worker::{Ask, Limits, Player, Reply, Request};
use crate::{System, Universe, program};

pub(super) const DEFAULT_REPORTS: usize = 5;

/// The flags whose files a state directory replaces. Beside one of them the parser no longer asks for `--state`, so each flag that
/// requires `--state` must refuse them too.
const STATELESS: [&str; 2] = ["out", "failures"];

// These flags must follow those of `Sweep`.
#[derive(Args)]
#[group(skip)]
#[command(mut_arg("seeds", |seeds| seeds.required(false)))]
pub struct Memory {
    /// Remember played seeds and groups of failures in this directory. The sweep replays the open failures, plays only new
    /// seeds, and needs no --seeds
    #[arg(long, value_name = "DIR", conflicts_with_all = STATELESS)]
    state: Option<PathBuf>,
    /// First take in what this other state directory knows, without changing it: for a shard, or a pull request
    #[arg(long, value_name = "DIR", requires = "state", conflicts_with_all = STATELESS)]
    from: Option<PathBuf>,
    /// The groups that do not fail the sweep, each in a line `GROUP # REASON`
    #[arg(long, value_name = "FILE", requires = "state", conflicts_with_all = STATELESS)]
    excuses: Option<PathBuf>,
    /// The revision of the code under test [default: that of this program]
    #[arg(long, value_name = "NAME", requires = "state", conflicts_with_all = STATELESS, value_parser = revision)]
    revision: Option<String>,
    /// Start no universe after so many seeds have failed without an excuse
    #[arg(long, value_name = "COUNT", value_parser = clap::value_parser!(u64).range(1..))]
    max_failures: Option<u64>,
}

fn revision(name: &str) -> Result<String, &'static str> {
    if name.is_empty() || name.contains(char::is_whitespace) {
        Err("expected one word, such as a commit")
    } else {
        Ok(name.into())
    }
}

#[derive(Args, Default)]
pub(super) struct WorkerLimits {
    /// Play in worker processes, and fail a universe that ends its process or takes more real time than this [with --state: 300]
    #[arg(long, value_name = "SECONDS", value_parser = clap::value_parser!(u32).range(1..), conflicts_with = "corpus")]
    hang_limit: Option<u32>,
    /// Likewise, and fail a universe that takes more memory than this [with --state: 4096]
    #[arg(long, value_name = "MIB", value_parser = clap::value_parser!(u32).range(1..), conflicts_with = "corpus")]
    memory_limit: Option<u32>,
}

impl WorkerLimits {
    pub fn are_given(&self) -> bool {
        self.hang_limit.is_some() || self.memory_limit.is_some()
    }

    pub fn or_defaults(&self) -> Limits {
        let time = Duration::from_secs(self.hang_limit.unwrap_or(300).into());
        Limits { time, memory_mib: self.memory_limit.unwrap_or(4_096).into() }
    }
}

impl Memory {
    pub fn state(&self) -> Option<&Path> {
        self.state.as_deref()
    }

    pub fn max_failures(&self) -> Option<u64> {
        self.max_failures
    }

    /// Sweeps with `--state` and without workers, for a system that plays each scenario in another process by itself. A finding
    /// for which `is_error` holds is one of the machine, and ends the sweep. Returns the exit code.
    pub fn sweep_here<S: System>(
        &self,
        sweep: &Sweep,
        overrides: S::Overrides,
        is_error: fn(&Finding) -> bool,
    ) -> anyhow::Result<u8> {
        let options = sweep.options::<S>(overrides)?;
        let ask = |request: &Request| {
            let player = Player {
                draw: &|seed| Universe::of::<S>(S::draw(seed, &options.overrides)),
                load: &|file| Ok(Universe::of::<S>(Trace::<S>::parse(file)?.scenario)),
                page: &|file, replay| {
                    let trace = Trace::<S>::parse(file)?;
                    Ok(crate::page::of::<S>(&trace.scenario, &Caption::of(&trace, replay)).0)
                },
            };
            let reply = player.answer(request);
            if let Reply::Run(run) = &reply
                && let Some(error) = run.outcome.finding().filter(|finding| is_error(finding))
            {
                bail!("{}", error.message);
            }
            Ok(reply)
        };
        self.run(sweep, &self.plan(sweep, S::NAME, &options)?, &ask, Detail::Brief)
    }

    /// `system` is empty if the options or the seeds choose it.
    pub(super) fn plan<S: System>(&self, sweep: &Sweep, system: &str, options: &Options<S>) -> anyhow::Result<Plan> {
        let subject = format!("{system}{}", options.overrides);
        let inputs = format!("{:016x}", xxh3_64(&serde_json::to_vec(&options.overrides)?));
        // Without a commit, only its bytes tell whether this program has changed.
        let own = program::this().revision;
        let is_named = own != "unknown" && !own.ends_with("-dirty");
        Ok(Plan {
            program: if is_named { own.into() } else { state::inputs::hash(&std::env::current_exe()?) },
            subject: if subject.is_empty() { "all systems" } else { subject.trim_start() }.into(),
            inputs,
            revision: self.revision.as_deref().unwrap_or(program::this().revision).into(),
            seeds: options.seeds.clone(),
            shard: options.shard,
            jobs: options.jobs,
            time_limit: options.time_limit,
            max_failures: self.max_failures,
            recheck: options.recheck,
            is_guided: false,
            probes: declared_probes::<S>(&options.overrides),
            requires_probes: false,
            reports: DEFAULT_REPORTS,
            shrinks: false,
            excuses: Excuses::read(self.excuses.as_deref())?,
            announce: if sweep.output.json {
                |line| commands::note!("{line}")
            } else {
                |line| say(&format!("{line}\n"))
            },
        })
    }

    pub(super) fn run(&self, sweep: &Sweep, plan: &Plan, ask: Ask<'_>, detail: Detail) -> anyhow::Result<u8> {
        let mut directory = sweep.output.open_state(self.state().expect("the caller has seen --state"))?;
        if let Some(other) = &self.from {
            directory.continue_from(other)?;
        }
        sweep.output.spare_inputs()?;
        interrupt::listen()?;
        sweep.output.show_review(&state::sweep(directory, plan, ask)?, detail)
    }
}

// These flags go with those of `Merge`.
#[derive(Args)]
pub(super) struct MergedMemory {
    /// Merge state directories instead of files, into this one
    #[arg(long, value_name = "DIR", conflicts_with_all = STATELESS)]
    pub state: Option<PathBuf>,
    /// The groups that do not fail the merge, each in a line `GROUP # REASON`
    #[arg(long, value_name = "FILE", requires = "state", conflicts_with_all = STATELESS)]
    pub excuses: Option<PathBuf>,
}
