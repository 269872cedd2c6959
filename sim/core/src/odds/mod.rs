//! Estimates how likely a failure was at each moment of its run.
//!
//! The run is branched at a moment: it is played again up to there, and goes on with new random choices. The share of the branches
//! that fail is the probability of the failure at that moment. It rises where something happens that the failure needs, and it
//! is 1 from the moment at which the failure is certain. The moments are spread over the run first. Bisection then narrows the two
//! intervals that matter to one step of the simulator. Antithesis calls such a plot a causality analysis.

mod fork;
mod text;

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use commands::Progress;
use serde::Serialize;

pub use self::fork::Fork;
pub(crate) use self::fork::of_story;
use crate::host::{WallClock, interrupt, stacks};
use crate::verdict::{Conclusion, Verdict};

/// Into how many intervals the run is divided at first.
const INTERVALS: u64 = 8;

/// About how many moments an estimate needs, with those of the bisections.
pub const MOMENTS: u64 = 32;

/// How many events of a step are told.
const TOLD: usize = 4;

pub struct Options {
    /// At each moment.
    pub branches: u64,
    pub jobs: usize,
    /// No further moment is tried after this long.
    pub time_limit: Duration,
}

/// The probability of a failure over time.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Odds {
    /// How many branches were played at each moment.
    pub branches: u64,
    /// In order of time.
    pub points: Vec<Point>,
    /// The first moment from which all branches fail.
    pub certain: Turn,
    /// The moment at which the probability rises most, if that is an earlier one.
    pub steepest: Option<Turn>,
    /// Whether the time limit came before these moments were narrowed to one step each.
    pub is_rough: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Point {
    pub at_ns: u64,
    /// How many branches have failed.
    pub failed: u64,
    /// How many were vacuous or gave up, so that they have neither failed nor passed.
    pub untested: u64,
}

/// A moment at which the probability rises.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Turn {
    pub at_ns: u64,
    /// The number of its last event.
    pub event: u64,
    /// How many branches fail right before it, and right after it.
    pub before: u64,
    pub after: u64,
    /// What happens in it.
    pub what: Vec<String>,
}

impl Turn {
    /// A moment with what happens in it, the most important first.
    pub fn new(at_ns: u64, event: u64, what: impl Iterator<Item = String>) -> Self {
        Self { at_ns, event, what: what.take(TOLD).collect(), ..Self::default() }
    }
}

/// Plays the run for some steps, and goes on with the random choices of a seed.
pub type Branch<'a> = &'a (dyn Fn(u64, u64) -> Verdict + Sync);

/// The failure was found after `last` steps. `describe` tells what happens after some steps, up to a later one.
pub fn estimate(last: u64, branch: Branch<'_>, describe: &dyn Fn(u64, u64) -> Turn, options: &Options) -> Odds {
    let (clock, progress) = (WallClock::start(), Progress::open_ended("branches", Some(options.time_limit)));
    // By the number of steps before the branch. When a checker has found the failure, it is certain.
    let mut failed = BTreeMap::from([(last.max(1), options.branches)]);
    let mut untested = BTreeMap::new();
    let mut first = (0..INTERVALS).map(|part| (last * part / INTERVALS).max(1));
    let is_rough = loop {
        let middle = |(from, to): (u64, u64)| (to - from > 1).then_some(from.midpoint(to));
        let next = first.find(|steps| !failed.contains_key(steps));
        let next = next.or_else(|| certain(&failed).and_then(middle)).or_else(|| steepest(&failed).and_then(middle));
        let Some(steps) = next else { break false };
        if failed.len() > 1 && (clock.elapsed() > options.time_limit || interrupt::has_come()) {
            break true;
        }
        let (failures, undecided) = count_failures(branch, steps, options);
        failed.insert(steps, failures);
        untested.insert(steps, undecided);
        progress.advance(options.branches);
    };
    let turn = |(from, to): (u64, u64)| Turn { before: failed[&from], after: failed[&to], ..describe(from, to) };
    let from_start = || Turn { before: options.branches, after: options.branches, ..Turn::default() };
    let point = |(&steps, &failed): (&u64, &u64)| Point {
        at_ns: describe(steps, steps).at_ns,
        failed,
        untested: untested.get(&steps).copied().unwrap_or(0),
    };
    Odds {
        branches: options.branches,
        points: failed.iter().map(point).collect(),
        certain: certain(&failed).map_or_else(from_start, turn),
        // A smaller rise can be chance.
        steepest: steepest(&failed)
            .filter(|it| Some(*it) != certain(&failed))
            .map(turn)
            .filter(|it| 3 * (it.after - it.before) >= options.branches),
        is_rough,
    }
}

/// Returns how many branches have failed, and how many have tested nothing. Any failure counts, because one bug can show in
/// several ways.
fn count_failures(branch: Branch<'_>, steps: u64, options: &Options) -> (u64, u64) {
    let [next, failed, untested] = [0; 3].map(AtomicU64::new);
    let play = || {
        while let seed = next.fetch_add(1, Ordering::Relaxed)
            && seed < options.branches
        {
            match branch(steps, seed).conclusion() {
                Conclusion::Held => {}
                Conclusion::Broken => _ = failed.fetch_add(1, Ordering::Relaxed),
                Conclusion::NotTested => _ = untested.fetch_add(1, Ordering::Relaxed),
            }
        }
    };
    std::thread::scope(|scope| (0..options.jobs).for_each(|_| drop(stacks::spawn_worker(scope, play))));
    (failed.into_inner(), untested.into_inner())
}

fn intervals(failed: &BTreeMap<u64, u64>) -> impl DoubleEndedIterator<Item = (u64, u64)> {
    let steps: Vec<u64> = failed.keys().copied().collect();
    (1..steps.len()).map(move |place| (steps[place - 1], steps[place]))
}

/// The interval after which all branches fail. `None` if they do from the start.
fn certain(failed: &BTreeMap<u64, u64>) -> Option<(u64, u64)> {
    intervals(failed).rfind(|(from, to)| failed[from] < failed[to])
}

/// The interval with the largest rise.
fn steepest(failed: &BTreeMap<u64, u64>) -> Option<(u64, u64)> {
    let rise = |(from, to): &(u64, u64)| failed[to].saturating_sub(failed[from]);
    intervals(failed).filter(|interval| rise(interval) > 0).max_by_key(rise)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_two_intervals_are_found() {
        let failed = BTreeMap::from([(1, 0), (10, 7), (20, 8), (30, 6), (40, 8), (50, 8)]);
        assert_eq!((certain(&failed), steepest(&failed)), (Some((30, 40)), Some((1, 10))));
        assert_eq!(certain(&BTreeMap::from([(1, 8), (10, 8)])), None);
    }
}
