//! `--seeds` for `exec` and `crash`, with the flags, the tally and the files of the core's sweeps.
//!
//! Unlike `sim sweep`, these commands print their runs in the order of the seeds, and stop at an error. They write no file unless
//! a flag asks for one, because the program sees the working directory. With `--state`, the core does the whole sweep.

use std::cell::Cell;
use std::collections::{BTreeMap, VecDeque};
use std::path::{Path, PathBuf};
use std::sync::{Arc, mpsc};

use clap::parser::ValueSource;
use clap::{Arg, ArgMatches, Args, Command, FromArgMatches};
use commands::Progress;
use commands::output::{say, say_aside};
use sim_core::account::Account;
use sim_core::command::{Memory, Sweep};
use sim_core::host::interrupt;
use sim_core::sweep::{Options, Origin, Shard, Tally, is_rechecked};
use sim_core::{System, Universe};

use super::job::Job;
use super::system::{Answer, ERROR, Scenario, check_workers};
use super::{Verdict, resolve, untested};
use crate::error::{Context, Error};

/// The flags that need the traces of failures.
const WITH_TRACES: [&str; 5] = ["failures", "out", "junit", "github", "github-summary"];

/// `--seed`, or the flags of a sweep. [`Sweep`] requires `--seeds`, so the parser cannot be derived.
pub struct Seeds {
    pub seed: u64,
    pub twice: bool,
    pub json: bool,
    sweep: Option<Box<Sweep>>,
    memory: Box<Memory>,
    /// The flags on the command line that need `--seeds`.
    given: Vec<String>,
}

impl Args for Seeds {
    fn augment_args(command: Command) -> Command {
        let seed = Arg::new("seed")
            .long("seed")
            .value_name("N")
            .value_parser(clap::value_parser!(u64))
            .default_value("0")
            .conflicts_with_all(["seeds", "state"])
            .help("The seed, which decides the order of threads and all random numbers");
        Memory::augment_args(Sweep::augment_args(command.arg(seed))).mut_args(|flag| match flag.get_id().as_str() {
            "seeds" => flag.help("Play these seeds, as first..end, and show only those that fail"),
            "twice" => {
                flag.help("Play each seed twice, and fail if the two differ. A run that fails is always played twice")
            }
            "recheck" => flag.default_value("0"),
            "failures" => {
                flag.help("Save the traces of failures here. --out, --junit and the flags for GitHub imply this")
            }
            "json" => flag.help("Print the result of each seed as JSON, or with --state the summary"),
            _ => flag,
        })
    }

    fn augment_args_for_update(command: Command) -> Command {
        Self::augment_args(command)
    }
}

impl FromArgMatches for Seeds {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        let flags = Memory::augment_args(Sweep::augment_args(Command::new("sweep")));
        let is_given = |flag: &&Arg| matches.value_source(flag.get_id().as_str()) == Some(ValueSource::CommandLine);
        let given = flags.get_arguments().filter(is_given).filter_map(Arg::get_long);
        let is_sweep = matches.contains_id("seeds") || matches.contains_id("state");
        Ok(Self {
            seed: *matches.get_one("seed").expect("it has a default"),
            twice: matches.get_flag("twice"),
            json: matches.get_flag("json"),
            sweep: is_sweep.then(|| Box::from_arg_matches(matches)).transpose()?,
            memory: Box::from_arg_matches(matches)?,
            given: given.filter(|flag| !["seeds", "twice", "json"].contains(flag)).map(String::from).collect(),
        })
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        *self = Self::from_arg_matches(matches)?;
        Ok(())
    }
}

fn usage(error: impl std::fmt::Display) -> Error {
    Error::Usage(format!("{error:#}"))
}

impl Seeds {
    /// `None` for a single seed.
    pub fn sweep(&self) -> Result<Option<&Sweep>, Error> {
        match (&self.sweep, self.given.first()) {
            (None, Some(flag)) => Err(usage(format_args!("--{flag} is a flag of sweeps: add --seeds A..B"))),
            (sweep, _) => Ok(sweep.as_deref()),
        }
    }

    pub fn play<S: System<Scenario = Scenario, Overrides = Arc<Job>>>(
        &self,
        sweep: &Sweep,
        job: Job,
    ) -> Result<Verdict, Error> {
        if let Some(state) = self.memory.state() {
            check_workers(&job).doing("use --state")?;
            let mut outputs = sweep.outputs().filter(|(option, _)| *option != "--failures").chain([("--state", state)]);
            outputs.try_for_each(|(option, path)| job.spare_inputs(option, path))?;
            let code = self.memory.sweep_here::<S>(sweep, Arc::new(job), |finding| finding.anomaly == ERROR);
            return code.map(Verdict::of_exit_code).map_err(usage);
        }
        let options = Options { progress: false, ..sweep.options::<S>(Arc::new(job)).map_err(usage)? };
        let Options { seeds, shard, overrides: job, .. } = &options;
        let progress = Progress::new(shard.count(seeds), "seeds", options.time_limit);
        let scenarios = (0..shard.count(seeds)).filter_map(|position| shard.seed(seeds, position)).map(|seed| {
            let twice = is_rechecked(seed, options.recheck);
            Scenario { twice, ..S::draw(seed, job) }
        });
        let (mut verdicts, mut account) = (Vec::new(), Account::default());
        let failed = Cell::new(0_u64);
        let mut show = |answer: &Answer| {
            verdicts.push(answer.verdict);
            account.add(&answer.account);
            failed.update(|failed| failed + u64::from(answer.verdict != Verdict::Pass));
            progress.advance(1);
            match answer.verdict {
                _ if self.json => progress.aside(|| say(&answer.json)),
                Verdict::Pass => {}
                _ => progress.aside(|| say(&answer.text)),
            }
        };
        if let Err(reason) = check_workers(job) {
            if let Some(flag) = self.given.first() {
                return Err(reason).doing(format_args!("use --{flag}"));
            }
            for scenario in scenarios {
                show(&scenario.play_here()?.0);
            }
        } else {
            let has_traces = self.given.iter().any(|flag| WITH_TRACES.contains(&flag.as_str()));
            if has_traces {
                check_outputs(sweep, job, S::NAME, &options.failures)?;
            }
            // Without any flag of sweeps, a signal ends the process with its own exit code.
            if !self.given.is_empty() {
                interrupt::listen().map_err(usage)?;
            }
            let mut tally = Tally::new(&options).announcing(|_| {});
            let mut runs = Vec::new();
            play_in_order(
                scenarios,
                options.jobs,
                || tally.is_over() || self.memory.max_failures().is_some_and(|most| failed.get() >= most),
                |scenario, (answer, cpu_us)| {
                    show(&answer);
                    if has_traces {
                        runs.push((answer.report(scenario.seed, S::NAME, cpu_us), scenario));
                    }
                },
            )?;
            // Only now, because a program that sees a trace appear between its two runs would not repeat.
            for (report, scenario) in runs {
                let origin = if scenario.twice { Origin::SeedPlayedTwice } else { Origin::Seed };
                tally.add(report, origin, || Universe::of::<S>(scenario)).map_err(usage)?;
            }
            if has_traces {
                progress.aside(|| sweep.publish(&tally.finish())).map_err(usage)?;
            }
        }
        drop(progress);
        Ok(self.conclude(&options, &verdicts, &account))
    }

    /// Prints the last line.
    fn conclude<S: System>(
        &self,
        Options { seeds, shard, .. }: &Options<S>,
        verdicts: &[Verdict],
        account: &Account,
    ) -> Verdict {
        let failed = verdicts.iter().copied().filter(|verdict| *verdict != Verdict::Pass);
        let passed = verdicts.len() - failed.clone().count();
        let skipped = shard.count(seeds) - verdicts.len() as u64;
        // Another shard may pass the probes that this one has missed, so `merge` judges these.
        let is_vacuous = passed == 0 || *shard == Shard::WHOLE && !account.missing().is_empty();
        let verdict = failed.min().unwrap_or(if is_vacuous { Verdict::Vacuous } else { Verdict::Pass });
        (if self.json { say_aside } else { say })(&untested(account));
        if !self.json {
            let shard = if *shard == Shard::WHOLE { String::new() } else { format!(" shard={shard}") };
            let skipped = if skipped == 0 { String::new() } else { format!(" skipped={skipped}") };
            say(&format!("{} seeds={seeds:?}{shard} passed={passed}{skipped}\n", verdict.heading()));
        }
        verdict
    }
}

fn check_outputs(sweep: &Sweep, job: &Job, system: &str, failures: &Path) -> Result<(), Error> {
    sweep.outputs().try_for_each(|(option, path)| job.spare_inputs(option, path))?;
    let prefix = resolve(failures)?.join(format!("{system}-")).display().to_string();
    let is_trace =
        |path: &&PathBuf| path.to_string_lossy().starts_with(&prefix) && path.extension() == Some("json".as_ref());
    if let Some(input) = job.named_files().iter().find(is_trace) {
        return Err(usage(format_args!("a trace could overwrite the input {}: change --failures", input.display())));
    }
    sweep.check_outputs().map_err(usage)
}

/// Keeps `jobs` workers busy until the sweep is over, and hands their answers to `take` in the order of the scenarios.
fn play_in_order(
    mut scenarios: impl Iterator<Item = Scenario>,
    jobs: usize,
    is_over: impl Fn() -> bool,
    mut take: impl FnMut(Scenario, (Answer, u64)),
) -> Result<(), Error> {
    let (sender, receiver) = mpsc::channel();
    let mut started = VecDeque::new();
    let mut ended = BTreeMap::new();
    std::thread::scope(|scope| {
        loop {
            while started.len() - ended.len() < jobs
                && !is_over()
                && let Some(scenario) = scenarios.next()
            {
                started.push_back(scenario.seed);
                let sender = &sender;
                let play =
                    move || sender.send((scenario.play_in_worker(), scenario)).expect("the receiver outlives it");
                std::thread::Builder::new().spawn_scoped(scope, play).doing("start a thread")?;
            }
            if started.is_empty() {
                return Ok(());
            }
            let (answer, scenario) = receiver.recv().expect("a sender is left");
            ended.insert(scenario.seed, (answer, scenario));
            while let Some((answer, scenario)) = started.front().and_then(|seed| ended.remove(seed)) {
                started.pop_front();
                take(scenario, answer?);
            }
        }
    })
}
