//! Sweeps: plays many universes in parallel, and sums up the results.
//!
//! [`sweep()`] plays a range of seeds, or a [`Shard`] of it, and returns a [`Summary`]. [`Results`] are a summary in a
//! file, together with the traces of failures. [`merge()`] combines the results of several shards, as if one process
//! had played all seeds. A summary can be printed as text, JSON, JUnit XML, and for GitHub Actions.
//!
//! This module does not distribute shards to machines or collect their results. `deploy/` has examples for that.

pub(crate) mod cli;
mod github;
mod guided;
mod junit;
mod merge;
mod results;
mod shard;
mod statistics;
mod summary;
mod text;

use std::ops::Range;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::mpsc;
use std::time::Duration;

use commands::Progress;
use scenarios::{Overrides, Scenario};
use xxhash_rust::xxh3::xxh3_64;

pub use self::guided::sweep_guided;
pub use self::merge::merge;
pub use self::results::Results;
pub use self::shard::Shard;
pub use self::statistics::Histogram;
pub use self::summary::{Failure, Part, Summary};
use crate::host::{WallClock, interrupt, stacks};
use crate::play::{play, play_twice};
use crate::run::report::Report;
use crate::run::trace::{self, Trace};
use crate::run::verdict::REVISION;

#[derive(Clone, Debug)]
pub struct Options {
    pub seeds: Range<u64>,
    /// The part of the seeds to play.
    pub shard: Shard,
    /// How many universes run in parallel.
    pub jobs: usize,
    /// No universe starts after this long.
    pub time_limit: Option<Duration>,
    /// The options that the command line fixes in all scenarios.
    pub overrides: Overrides,
    /// The directory for the traces of failures.
    pub failures: PathBuf,
    /// The directory in which guided sweeps keep what they have learnt. Other sweeps do not use it.
    pub corpus: Option<PathBuf>,
    /// The percentage of universes to play twice. Those whose two runs differ fail.
    pub recheck: u8,
    /// Whether to report progress on standard error.
    pub progress: bool,
}

impl Options {
    /// Whether no more universes may start, because of the time limit or a signal.
    fn is_over(&self, clock: &WallClock) -> bool {
        interrupt::has_come() || self.time_limit.is_some_and(|limit| clock.elapsed() >= limit)
    }

    fn progress(&self) -> Progress {
        if !self.progress {
            return Progress::silent();
        }
        let progress = Progress::new(self.shard.count(&self.seeds), "universes", self.time_limit);
        progress.say("0 failed");
        progress
    }
}

/// Plays all seeds. If a trace cannot be saved, the sweep ends with that error.
pub fn sweep(options: &Options) -> Result<Summary, trace::Error> {
    sweep_by(options, play, play_twice)
}

type Player = fn(&Scenario) -> Report;

/// Like [`sweep()`], with replaceable functions that play a universe once and twice. Tests use this.
fn sweep_by(options: &Options, once: Player, twice: Player) -> Result<Summary, trace::Error> {
    let Options { seeds, shard, jobs, overrides, .. } = options;
    let clock = WallClock::start();
    let next = AtomicU64::new(0);
    let stop = AtomicBool::new(false);
    let (sender, receiver) = mpsc::channel::<Played>();
    let total = shard.count(seeds);
    let progress = options.progress();
    let part = Part { revision: REVISION.to_string(), seeds: seeds.clone(), shard: *shard };
    let mut summary = Summary { parts: vec![part], overrides: overrides.clone(), ..Summary::default() };
    let mut result = Ok(());
    std::thread::scope(|scope| {
        // The workers only play. This thread adds up the reports and saves the traces.
        for _ in 0..*jobs {
            let (sender, next, stop, clock) = (sender.clone(), &next, &stop, &clock);
            stacks::spawn_worker(scope, move || {
                loop {
                    if options.is_over(clock) || stop.load(Ordering::Relaxed) {
                        return;
                    }
                    let Some(seed) = shard.seed(seeds, next.fetch_add(1, Ordering::Relaxed)) else { return };
                    let scenario = Scenario::draw(seed, overrides);
                    let rechecked = is_rechecked(seed, options.recheck);
                    let report = if rechecked { twice(&scenario) } else { once(&scenario) };
                    let failed = (!report.outcome.is_pass()).then_some(scenario);
                    if sender.send(Played { report, rechecked, failed }).is_err() {
                        return;
                    }
                }
            });
        }
        // The channel ends when the last worker drops its own sender.
        drop(sender);
        for Played { report, rechecked, failed } in receiver {
            summary.add(&report, rechecked);
            if let Some(scenario) = failed {
                let Report { seed, scenario: name, outcome, digest, .. } = report;
                let path = options.failures.join(trace_name(seed, false));
                if let Err(error) = Trace::new(scenario, digest, outcome.clone()).save(&path) {
                    // Workers end after their present universe.
                    stop.store(true, Ordering::Relaxed);
                    result = Err(error);
                    break;
                }
                let revision = REVISION.to_string();
                let failure = Failure { seed, scenario: name, revision, outcome, trace: path, guided: false };
                progress.aside(|| eprintln!("{}", failure.line()));
                summary.failures.push(failure);
                progress.say(format!("{} failed", summary.failures.len()));
            }
            progress.advance(1);
        }
    });
    drop(progress);
    result?;
    summary.skipped = total - summary.played;
    summary.interrupted = summary.skipped > 0 && interrupt::has_come();
    summary.wall_us = clock.elapsed().as_micros() as u64;
    summary.cores = cores().min(*jobs) as u64;
    summary.core_us = summary.wall_us * summary.cores;
    summary.finish();
    Ok(summary)
}

struct Played {
    report: Report,
    rechecked: bool,
    /// The scenario, if the run failed.
    failed: Option<Scenario>,
}

/// Whether to play a seed twice, if this percentage of all seeds is. A hash of the seed decides, so each shard has the
/// same share.
fn is_rechecked(seed: u64, percent: u8) -> bool {
    xxh3_64(&seed.to_le_bytes()) % 100 < u64::from(percent)
}

/// Returns the name of the file for a failure's trace. The number of a guided run is no seed, so its name says so.
fn trace_name(number: u64, guided: bool) -> String {
    if guided { format!("guided-{number}.json") } else { format!("{number}.json") }
}

/// Returns the number of cores that this process can use.
pub(crate) fn cores() -> usize {
    std::thread::available_parallelism().map_or(1, Into::into)
}

#[cfg(test)]
mod tests {
    use scenarios::FaultsMode;

    use super::*;
    use crate::run::verdict::{Finding, Verdict};

    /// Returns a report as [`play_twice`] does if the two runs differ.
    fn diverge(scenario: &Scenario) -> Report {
        let finding = Finding {
            checker: "twice".into(),
            anomaly: "divergence".into(),
            message: "differs".into(),
            ..Finding::nothing()
        };
        Report { outcome: Verdict::Determinism(finding), ..play(scenario) }
    }

    #[test]
    fn a_universe_that_diverges_is_found_if_it_is_rechecked() {
        let failures = std::env::temp_dir().join(format!("orrery-diverging-{}", std::process::id()));
        let options = Options {
            seeds: 0..20,
            shard: Shard::WHOLE,
            jobs: 2,
            time_limit: None,
            overrides: Overrides { ops: Some(20), faults: Some(FaultsMode::None), ..Overrides::default() },
            failures: failures.clone(),
            corpus: None,
            recheck: 30,
            progress: false,
        };
        let summary = sweep_by(&options, play, diverge).unwrap();
        std::fs::remove_dir_all(failures).unwrap();
        let failed: Vec<u64> = summary.failures.iter().map(|failure| failure.seed).collect();
        assert_eq!(failed, (0..20).filter(|seed| is_rechecked(*seed, 30)).collect::<Vec<_>>());
        assert!(!failed.is_empty() && failed.len() as u64 == summary.twice);
        assert_eq!(summary.exit_code(true), 4);
        assert!(summary.text(true).contains(" went differently"), "{}", summary.text(true));
    }

    #[test]
    fn so_many_percent_are_played_twice() {
        let chosen = |percent| (0..10_000).filter(|seed| is_rechecked(*seed, percent)).count();
        assert_eq!((chosen(0), chosen(100)), (0, 10_000));
        assert!((400..600).contains(&chosen(5)), "{}", chosen(5));
        let in_shard = (0..40_000).step_by(4).filter(|seed| is_rechecked(*seed, 5)).count();
        assert!((400..600).contains(&in_shard), "{in_shard}");
        assert!((0..1_000).all(|seed| !is_rechecked(seed, 5) || is_rechecked(seed, 6)), "more are chosen besides");
    }
}
