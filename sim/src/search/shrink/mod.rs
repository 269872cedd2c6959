//! Shrinking: makes a failing scenario small, while it keeps failing in the same way.
//!
//! Each pass proposes smaller scenarios, the candidates. The first one that fails with the same
//! [signature](crate::run::verdict::Verdict::signature) replaces the scenario, unless it is larger than the original in
//! some dimension of [`Size`]. Delta debugging cuts the lists of clients, operations, faults and options (Zeller and
//! Hildebrandt, 2002). The passes repeat until none of them makes progress or the time is over.
//!
//! A smaller scenario often fails only if the random choices are others. So the passes also try other seeds.
//!
//! A small trace should still test something once its bug is fixed, and not become *vacuous*. So a candidate is refused
//! if a checker that had something to compare at first has nothing left.
//!
//! The last passes make the trace robust against changes of the code around the bug. They replace the rates of random
//! faults by [fates](scenarios::Fate), if a few lost messages or failed disk operations are enough. And they tie faults
//! at a fixed time to an event at that time.
//!
//! Candidates run in parallel, but are adopted in order. So the result does not depend on the number of threads, unless
//! time runs out.

mod ddmin;
mod leap;
mod miniature;
mod nodes;
mod options;
mod passes;
mod rates;
mod rows;
mod schedule;
mod size;
mod times;

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::Duration;

use commands::Progress;
use scenarios::{Recorder, Scenario};
use serde::Serialize;

use crate::host::{WallClock, interrupt, stacks};
use crate::play::{Footage, play, watch};
use crate::run::report::{Report, number, row, seconds};
use crate::run::trace::{self, Trace};
use crate::universe::Watch;
use ddmin::ddmin;

pub use size::Size;

/// With how many other seeds the result is tried.
pub const OTHER_DICE: u64 = 20;

/// How many other seeds a pass tries for a set of candidates.
const SEEDS: usize = 24;

#[derive(Clone, Debug)]
pub struct Options {
    /// How many universes run in parallel.
    pub jobs: usize,
    /// No universe starts after this long.
    pub time_limit: Duration,
    /// A directory in which to save a trace of each step.
    pub steps: Option<PathBuf>,
    /// Whether to report progress on standard error.
    pub progress: bool,
}

impl Options {
    fn progress(&self) -> Progress {
        if self.progress { Progress::open_ended("universes", Some(self.time_limit)) } else { Progress::silent() }
    }
}

#[derive(Debug, Serialize)]
pub struct Shrunk {
    /// The smallest scenario that was found.
    pub scenario: Scenario,
    /// The report of its run.
    pub report: Report,
    pub before: Size,
    pub after: Size,
    /// With how many of [`OTHER_DICE`] other seeds it fails in the same way. The more, the less the failure depends on
    /// exact timing.
    pub steadiness: u64,
    /// How many universes were played.
    pub played: u64,
    /// How many candidates were adopted.
    pub steps: u64,
    /// Of all universes.
    pub cpu_us: u64,
    /// Whether the time limit or a signal ended the passes.
    pub out_of_time: bool,
}

#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("the scenario passes, so there is nothing to shrink")]
    Passes,
    /// The trace of a step cannot be written.
    #[error(transparent)]
    Trace(#[from] trace::Error),
}

pub fn shrink(scenario: &Scenario, options: &Options) -> Result<Shrunk, Error> {
    let (report, footage) = watch(scenario, Watch::default());
    if report.outcome.is_pass() {
        return Err(Error::Passes);
    }
    let mut shrinker = Shrinker {
        signature: report.outcome.signature(),
        idle: idle(scenario, &footage.record),
        writes: report.counts.committed > 0,
        limit: Size::of_run(scenario, &report),
        best: scenario.clone(),
        seeds: 0,
        played: 1,
        steps: 0,
        cpu_us: report.cpu_us,
        clock: WallClock::start(),
        options,
        progress: options.progress(),
        failure: None,
    };
    shrinker.say_size();
    passes::run(&mut shrinker);
    if let Some(error) = shrinker.failure {
        return Err(error.into());
    }
    let out_of_time = shrinker.out_of_time();
    let report = play(&shrinker.best);
    let (before, after) = (shrinker.limit, Size::of_run(&shrinker.best, &report));
    // The first of these is the scenario itself.
    let others = with_other_seeds(std::slice::from_ref(&shrinker.best), OTHER_DICE as usize).split_off(1);
    shrinker.limit = Size::UNLIMITED;
    let steadiness = shrinker.alike(&others).into_iter().filter(|alike| *alike).count() as u64;
    let Shrinker { best: scenario, played, steps, cpu_us, .. } = shrinker;
    Ok(Shrunk { scenario, report, before, after, steadiness, played, steps, cpu_us, out_of_time })
}

struct Shrinker<'a> {
    /// The signature with which each candidate must fail.
    signature: String,
    /// The checkers that had nothing to compare in the original run.
    idle: BTreeSet<&'static str>,
    /// Whether each candidate must commit writes, since a run without writes tests little after the bug is fixed.
    writes: bool,
    /// The size of the original, which no candidate may exceed.
    limit: Size,
    /// The smallest scenario so far.
    best: Scenario,
    /// How many other seeds [`Shrinker::reduce`] tries for each set of candidates.
    seeds: usize,
    played: u64,
    steps: u64,
    cpu_us: u64,
    clock: WallClock,
    options: &'a Options,
    progress: Progress,
    /// An error that ends the shrinking.
    failure: Option<trace::Error>,
}

impl Shrinker<'_> {
    fn out_of_time(&self) -> bool {
        self.failure.is_some() || interrupt::has_come() || self.clock.elapsed() >= self.options.time_limit
    }

    /// Returns the index of the first candidate that fails in the same way.
    fn first(&mut self, candidates: &[Scenario]) -> Option<usize> {
        // Batches bound the work that is wasted when an early candidate fails.
        for (round, batch) in candidates.chunks(self.options.jobs.max(1)).enumerate() {
            if self.out_of_time() {
                return None;
            }
            if let Some(place) = self.alike(batch).into_iter().position(|alike| alike) {
                return Some(round * self.options.jobs.max(1) + place);
            }
        }
        None
    }

    /// Plays all candidates, and tells of each whether it fails in the same way.
    fn alike(&mut self, candidates: &[Scenario]) -> Vec<bool> {
        let mut alike = Vec::with_capacity(candidates.len());
        for batch in candidates.chunks(self.options.jobs.max(1)) {
            let runs: Vec<Option<(Report, Footage)>> = std::thread::scope(|scope| {
                // A pass can propose an invalid scenario, for example one without clients. It counts as one that
                // passes.
                let played =
                    |candidate: &Scenario| candidate.validate().is_ok().then(|| watch(candidate, Watch::default()));
                let threads: Vec<_> =
                    batch.iter().map(|candidate| stacks::spawn_worker(scope, move || played(candidate))).collect();
                threads.into_iter().map(|thread| thread.join().expect("panics are caught within")).collect()
            });
            for (report, _) in runs.iter().flatten() {
                self.played += 1;
                self.cpu_us += report.cpu_us;
                self.progress.advance(1);
            }
            alike.extend(batch.iter().zip(&runs).map(|(candidate, run)| {
                run.as_ref().is_some_and(|(report, footage)| {
                    report.outcome.signature() == self.signature
                        && Size::of_run(candidate, report).is_within(&self.limit)
                        && (report.counts.committed > 0 || !self.writes)
                        && idle(candidate, &footage.record).is_subset(&self.idle)
                })
            }));
        }
        alike
    }

    /// Continues with the first candidate that fails in the same way. Returns whether there is one.
    fn adopt(&mut self, mut candidates: Vec<Scenario>) -> bool {
        // A pass that changes nothing must not count as progress, or the passes would never end.
        candidates.retain(|candidate| *candidate != self.best);
        let Some(place) = self.first(&candidates) else { return false };
        self.take(candidates.swap_remove(place));
        true
    }

    /// Shrinks one list of the scenario by delta debugging. `with` returns the scenario with another list.
    fn reduce<T: Clone>(&mut self, list: impl Fn(&Scenario) -> Vec<T>, with: impl Fn(&Scenario, Vec<T>) -> Scenario) {
        let whole = self.best.clone();
        ddmin(list(&whole), |lists| {
            let seed = self.best.seed;
            let smaller = lists.iter().map(|list| Scenario { seed, ..with(&whole, list.clone()) });
            let mut candidates = with_other_seeds(&smaller.collect::<Vec<_>>(), self.seeds);
            let place = self.first(&candidates)?;
            self.take(candidates.swap_remove(place));
            Some(place % lists.len())
        });
    }

    fn say_size(&self) {
        let Size { nodes, clients, operations, faults, .. } = Size::of(&self.best);
        self.progress.say(format!("{nodes} nodes, {clients} clients, {operations} operations, {faults} faults"));
    }

    /// Continues with a scenario that fails in the same way.
    fn take(&mut self, scenario: Scenario) {
        self.best = scenario;
        self.steps += 1;
        self.say_size();
        if let Some(directory) = &self.options.steps {
            // The reports of candidates are not kept, so the trace needs another run.
            let report = play(&self.best);
            let path = directory.join(format!("{:04}.json", self.steps));
            let saved = Trace::new(self.best.clone(), report.digest, report.outcome).save(&path);
            self.failure = self.failure.take().or(saved.err());
        }
    }
}

/// Returns the scenarios, followed by `count` copies of them in turn, each with another seed.
fn with_other_seeds(scenarios: &[Scenario], count: usize) -> Vec<Scenario> {
    let copies = scenarios.iter().cycle().zip(1..=count as u64);
    let copies = copies.map(|(scenario, by)| Scenario { seed: scenario.seed.wrapping_add(by), ..scenario.clone() });
    scenarios.iter().cloned().chain(copies).collect()
}

/// Returns the checkers that have nothing to compare in the record of the clients.
fn idle(scenario: &Scenario, record: &Recorder) -> BTreeSet<&'static str> {
    let checks = scenarios::judge(scenario, record, None);
    checks.into_iter().filter(|check| check.comparisons == 0).map(|check| check.checker).collect()
}

impl Shrunk {
    /// Returns a summary for a terminal.
    pub fn text(&self) -> String {
        let mut text = String::new();
        self.before.compare(&self.after, &mut text);
        let mut line = |label: &str, value: String| row(&mut text, &format!("  {label:<11} "), &value);
        line("stability", format!("fails in the same way with {} of {OTHER_DICE} other seeds", self.steadiness));
        let stopped = match (self.out_of_time, interrupt::has_come()) {
            (false, _) => "",
            (true, false) => "; the time limit came first",
            (true, true) => "; it was interrupted",
        };
        let (played, steps) = (number(self.played), number(self.steps));
        line("effort", format!("{played} universes, {steps} steps, {} of CPU{stopped}", seconds(self.cpu_us)));
        text
    }
}
