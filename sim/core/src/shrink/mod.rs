//! Shrinking: makes a failing scenario small, while it keeps failing in the same way.
//!
//! A system [proposes](System::shrink) smaller scenarios, the candidates. The first one that fails with the same
//! [signature](crate::verdict::Verdict::signature) replaces the scenario, unless it is larger than the original in some
//! dimension of its [`Size`]. Delta debugging cuts lists, such as those of operations and faults (Zeller and Hildebrandt,
//! 2002).
//!
//! A smaller scenario often fails only if the random choices are others. So candidates can also be tried with other seeds.
//!
//! A small trace should still test something once its bug is fixed, and not become *vacuous*. So a candidate is refused
//! if a checker that had something to compare at first has nothing left.
//!
//! Candidates run in parallel, but are adopted in order. So the result does not depend on the number of threads, unless
//! time runs out.

mod ddmin;
mod proposals;
mod size;
mod thinning;
mod trials;

use std::path::PathBuf;
use std::time::Duration;

use serde::Serialize;

use crate::account::Item;
use crate::host::interrupt;
use crate::neighbours::{FailureCount, NeighbourCounts, with_later_seed};
use crate::replayer::Replayer;
use crate::report::{Report, number, row, seconds};
use crate::trace::{self, Trace};
use crate::verdict::Verdict;
use crate::{Purpose, System, worker};
pub use ddmin::ddmin;
pub(crate) use proposals::proposals;
use trials::{Growth, Trial, Trials};

pub use size::{Dimension, Size};

/// With how many other seeds the result is tried.
pub const OTHER_DICE: u64 = 20;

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

/// The result of [`shrink`].
#[derive(Debug, Serialize)]
#[serde(bound = "")]
pub struct Shrunk<S: System> {
    /// The smallest scenario that was found.
    pub scenario: S::Scenario,
    /// The report of its run.
    pub report: Report<S::Remarks>,
    #[serde(flatten)]
    pub gain: Gain,
    /// The probes and the faults that the failure [needs](crate::needs).
    #[serde(skip)]
    needs: Vec<Item>,
}

/// What shrinking has gained, and what that has cost.
#[derive(Debug, Serialize)]
pub struct Gain {
    pub before: Size,
    pub after: Size,
    /// With how many of the other seeds the result fails in the same way. The more, the less the failure depends
    /// on exact timing.
    pub steadiness: u64,
    /// How many of [`OTHER_DICE`] other seeds were played within the time limit.
    pub other_seeds: u64,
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
pub enum Error<S: System> {
    #[error("the scenario passes, so there is nothing to shrink")]
    Passes,
    /// Any scenario becomes vacuous if enough is left out, so a small one would tell nothing.
    #[error("the scenario has tested nothing, so there is no failure to shrink")]
    Vacuous(Box<Verdict>),
    /// The trace of a step cannot be written.
    #[error(transparent)]
    Trace(#[from] trace::Error<S>),
}

/// Shrinks a valid scenario that fails.
pub fn shrink<S: System>(scenario: &S::Scenario, options: &Options) -> Result<Shrunk<S>, Error<S>> {
    match shrink_with::<S>(scenario, &Replayer::Once, options) {
        Err(Error::Passes) => shrink_with::<S>(scenario, &Replayer::Twice, options),
        result => result,
    }
}

pub(crate) fn shrink_with<S: System>(
    scenario: &S::Scenario,
    replayer: &Replayer,
    options: &Options,
) -> Result<Shrunk<S>, Error<S>> {
    let original = trial::<S>(scenario, replayer);
    match original.report.outcome {
        Verdict::Pass => return Err(Error::Passes),
        Verdict::Vacuous(_) => return Err(Error::Vacuous(Box::new(original.report.outcome))),
        _ => {}
    }
    let mut trials = Trials::new(original, options.clone());
    let mut shrinker = Shrinker::<S>::new(Mode::Playing(&mut trials, replayer), scenario);
    S::shrink(&mut shrinker);
    shrinker.remove_placed_faults();
    let Shrinker { best, steps, failure, .. } = shrinker;
    if let Some(error) = failure {
        return Err(error.into());
    }
    let out_of_time = trials.out_of_time();
    // A worker does not return the remarks of a report.
    let failure = &trials.original.report.outcome;
    let last_replayer = if worker::was_lost(failure) { replayer } else { &Replayer::here(failure) };
    // To explain a failure can take dozens of further runs. After the time limit, that is left to a replay.
    let (report, _) = last_replayer.play::<S>(&best, if out_of_time { Purpose::Shrinking } else { Purpose::Verdict });
    // The first of these is the scenario itself.
    let others = with_other_seeds::<S>(std::slice::from_ref(&best), OTHER_DICE as usize).split_off(1);
    let FailureCount { failed: steadiness, played: other_seeds } =
        trials.count(others.len(), &|index| trial_if_valid::<S>(&others[index], replayer));
    let needs = trials.needs.items(&S::expected_faults(&S::Overrides::default()));
    let Trials { original, played, cpu_us, .. } = trials;
    let (before, after) = (original.size, S::size(&best, &report));
    let gain = Gain { before, after, steadiness, other_seeds, played, steps, cpu_us, out_of_time };
    Ok(Shrunk { scenario: best, report, gain, needs })
}

fn trial<S: System>(scenario: &S::Scenario, replayer: &Replayer) -> Trial {
    let (report, idle) = replayer.play::<S>(scenario, Purpose::Shrinking);
    Trial { size: S::size(scenario, &report), report: report.without_remarks(), idle }
}

fn trial_if_valid<S: System>(scenario: &S::Scenario, replayer: &Replayer) -> Option<Trial> {
    S::validate(scenario).is_ok().then(|| trial::<S>(scenario, replayer))
}

/// Returns the scenarios, followed by `count` copies of them in turn, each with another seed.
pub fn with_other_seeds<S: System>(scenarios: &[S::Scenario], count: usize) -> Vec<S::Scenario> {
    let copies = scenarios.iter().cycle().zip(1..=count);
    let copies = copies.map(|(scenario, by)| with_later_seed::<S>(scenario, by));
    scenarios.iter().cloned().chain(copies).collect()
}

/// Holds the smallest scenario so far, and tries the candidates that a system proposes. An invalid candidate counts as one
/// that passes.
pub struct Shrinker<'a, S: System> {
    mode: Mode<'a, S>,
    best: S::Scenario,
    other_seeds: usize,
    steps: u64,
    /// An error that ends the shrinking.
    failure: Option<trace::Error<S>>,
}

enum Mode<'a, S: System> {
    Playing(&'a mut Trials, &'a Replayer),
    /// The candidates become [neighbours](crate::neighbours), and none is adopted.
    Collecting(&'a mut Vec<S::Scenario>),
}

impl<'a, S: System> Shrinker<'a, S> {
    fn new(mode: Mode<'a, S>, scenario: &S::Scenario) -> Self {
        Self { mode, best: scenario.clone(), other_seeds: 0, steps: 0, failure: None }
    }

    /// Whether the candidates are only collected, as the neighbours of the scenario. A system can then skip the passes that are
    /// costly, or that change much at once.
    pub fn collects_neighbours(&self) -> bool {
        matches!(self.mode, Mode::Collecting(_))
    }

    /// Whether the system may play the [best](Self::best) scenario itself, to learn from its run. It may not if that could hang, or
    /// end the process.
    pub fn may_play(&self) -> bool {
        matches!(&self.mode, Mode::Playing(trials, _) if !worker::was_lost(&trials.original.report.outcome))
    }

    fn remove_placed_faults(&mut self) {
        self.reduce(
            |scenario| S::directions(&mut scenario.clone()).map(|it| it.faults.clone()).unwrap_or_default(),
            |scenario, faults| {
                let mut scenario = scenario.clone();
                if let Some(directions) = S::directions(&mut scenario) {
                    directions.faults = faults;
                }
                scenario
            },
        );
    }

    /// The smallest scenario so far.
    pub fn best(&self) -> &S::Scenario {
        &self.best
    }

    /// How many candidates were adopted so far.
    pub fn steps(&self) -> u64 {
        self.steps
    }

    /// Whether no more candidates are played.
    pub fn out_of_time(&self) -> bool {
        self.failure.is_some() || matches!(&self.mode, Mode::Playing(trials, _) if trials.out_of_time())
    }

    /// Sets how many other seeds [`Shrinker::reduce`] tries for each set of candidates. They cost many runs, so they pay
    /// only when the scenario is small already. At first there are none.
    pub fn try_other_seeds(&mut self, count: usize) {
        self.other_seeds = count;
    }

    /// Runs the passes in turn, until none of them makes progress.
    pub fn repeat(&mut self, passes: &[fn(&mut Shrinker<'_, S>)]) {
        loop {
            let before = self.steps;
            for pass in passes {
                pass(self);
            }
            if self.steps == before || self.out_of_time() {
                break;
            }
        }
    }

    /// Continues with the first candidate that fails in the same way. Returns whether there is one.
    pub fn adopt(&mut self, mut candidates: Vec<S::Scenario>) -> bool {
        // A pass that changes nothing must not count as progress, or the passes would never end.
        candidates.retain(|candidate| *candidate != self.best);
        if let Mode::Collecting(proposed) = &mut self.mode {
            proposed.extend(candidates.into_iter().take(proposals::PARTS));
            return false;
        }
        self.take_first(candidates).is_some()
    }

    /// Shrinks one list of the scenario by delta debugging. `with` returns the scenario with another list.
    pub fn reduce<T: Clone>(
        &mut self,
        list: impl Fn(&S::Scenario) -> Vec<T>,
        with: impl Fn(&S::Scenario, Vec<T>) -> S::Scenario,
    ) {
        let whole = self.best.clone();
        if let Mode::Collecting(proposed) = &mut self.mode {
            proposed.extend(proposals::without_parts(&list(&whole)).map(|kept| with(&whole, kept)));
            return;
        }
        ddmin(list(&whole), |lists| {
            if self.out_of_time() {
                return None;
            }
            let seed = S::seed(&self.best);
            let smaller: Vec<_> = lists.iter().map(|list| S::with_seed(with(&whole, list.clone()), seed)).collect();
            Some(self.take_first(with_other_seeds::<S>(&smaller, self.other_seeds))? % lists.len())
        });
    }

    /// Finds few items with which the scenario `with(items)` fails in the same way. It adopts nothing, so the scenarios on
    /// the way may be larger than the original.
    pub fn needed<T: Clone>(&mut self, items: Vec<T>, with: impl Fn(&[T]) -> S::Scenario) -> Vec<T> {
        ddmin(items, |lists| {
            let candidates: Vec<_> = lists.iter().map(|list| with(list)).collect();
            Some(self.first(&candidates, Growth::Allowed)?.0)
        })
    }

    fn first(&mut self, candidates: &[S::Scenario], growth: Growth) -> Option<(usize, Trial)> {
        let (Mode::Playing(trials, replayer), None) = (&mut self.mode, &self.failure) else { return None };
        let replayer = *replayer;
        trials.first(candidates.len(), &|index| trial_if_valid::<S>(&candidates[index], replayer), growth)
    }

    /// Continues with the first candidate that fails in the same way, and returns its index.
    fn take_first(&mut self, mut candidates: Vec<S::Scenario>) -> Option<usize> {
        let (index, Trial { report, size, .. }) = self.first(&candidates, Growth::Refused)?;
        let Mode::Playing(trials, _) = &self.mode else { return None };
        self.best = candidates.swap_remove(index);
        self.steps += 1;
        trials.progress.say(size.line());
        if let Some(directory) = &trials.options.steps {
            let path = directory.join(format!("{:04}.json", self.steps));
            self.failure = Trace::<S>::of_run(self.best.clone(), &report).save(&path).err();
        }
        Some(index)
    }
}

impl<S: System> Shrunk<S> {
    /// The trace of the small scenario.
    pub fn trace(&self) -> Trace<S> {
        let mut trace = Trace::of_run(self.scenario.clone(), &self.report);
        trace.needs.extend(self.needs.iter().cloned());
        trace
    }

    /// The file of that trace, with its steadiness, which `verify` later shows as the failures before.
    pub(crate) fn json(&self) -> Vec<u8> {
        let reseeded = FailureCount { failed: self.gain.steadiness, played: self.gain.other_seeds };
        self.trace().json_with(NeighbourCounts { reseeded, ..NeighbourCounts::default() })
    }
}

impl Gain {
    /// Returns a summary for a terminal.
    pub fn text(&self) -> String {
        let mut text = String::new();
        self.before.compare(&self.after, &mut text);
        let mut line = |label: &str, value: String| row(&mut text, &format!("  {label:<11} "), &value);
        line(
            "stability",
            match self.other_seeds {
                0 => "no time was left to try other seeds".to_owned(),
                played => format!("fails in the same way with {} of {played} other seeds", self.steadiness),
            },
        );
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
