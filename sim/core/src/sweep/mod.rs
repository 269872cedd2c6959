//! Sweeps: plays many universes in parallel, and sums up the results.
//!
//! [`sweep()`] plays a range of seeds, or a [`Shard`] of it, and returns a [`Summary`]. [`Results`] are a summary in a
//! file, together with the traces of failures. [`merge()`] combines the results of several shards, as if one process
//! had played all seeds. A summary can be printed as text, JSON, JUnit XML, and for GitHub Actions.
//!
//! A search that chooses its scenarios in another way, such as a guided one, sums them up with a [`Tally`].
//!
//! This module does not distribute shards to machines or collect their results. `tools/deploy/` has examples for that.

mod branching;
pub(crate) mod figures;
pub(crate) mod github;
pub(crate) mod junit;
mod merge;
pub(crate) mod rarity;
pub mod results;
mod shard;
pub(crate) mod statistics;
mod summary;
mod tally;
pub(crate) mod text;

use std::ops::{ControlFlow, Range};
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::mpsc;
use std::time::Duration;

use xxhash_rust::xxh3::xxh3_64;

pub(crate) use self::branching::branching_into;
pub use self::merge::merge;
pub use self::results::Results;
pub use self::shard::Shard;
pub use self::statistics::Histogram;
pub(crate) use self::summary::declared_probes;
pub use self::summary::{Failure, Part, Summary};
pub use self::tally::{Origin, Tally};
use crate::branch::Branch;
use crate::host::{WallClock, interrupt, stacks};
use crate::isolation::twice;
use crate::report::Report;
use crate::saved::UNNAMED;
use crate::{System, Universe, trace};

#[derive(Clone, Debug)]
pub struct Options<S: System> {
    pub seeds: Range<u64>,
    /// The part of the seeds to play.
    pub shard: Shard,
    /// How many universes run in parallel.
    pub jobs: usize,
    /// No universe starts after this long.
    pub time_limit: Option<Duration>,
    /// The options that the command line fixes in all scenarios.
    pub overrides: S::Overrides,
    /// The directory for the traces of failures.
    pub failures: PathBuf,
    /// The directory in which guided sweeps keep what they have learnt. Other sweeps do not use it.
    pub corpus: Option<PathBuf>,
    /// The percentage of universes to play twice. Those whose two runs differ fail.
    pub recheck: u8,
    /// Whether to report progress on standard error.
    pub progress: bool,
}

/// Plays all seeds. If a trace cannot be saved, the sweep ends with that error.
pub fn sweep<S: System>(options: &Options<S>) -> Result<Summary<S>, trace::Error<S>> {
    sweep_of(options, &|seed| Universe::of::<S>(S::draw(seed, &options.overrides)))
}

/// Like [`sweep()`], but `draw` gives the universe of each seed, which may be of another system than `S`.
pub fn sweep_of<S: System>(
    options: &Options<S>,
    draw: &(dyn Fn(u64) -> Universe + Sync),
) -> Result<Summary<S>, trace::Error<S>> {
    sweep_into(options, Tally::new(options), draw, &|seed, branch, twice| Ok(play_here(draw, seed, branch, twice)))
}

/// Plays a seed or a branch of it, once or twice. Returns the name of its system, and its report.
pub(crate) type Play<'a, E> = &'a (dyn Fn(u64, Option<Branch>, bool) -> Result<(String, Report), E> + Sync);

pub(crate) fn sweep_into<S: System, E: From<trace::Error<S>> + Send>(
    options: &Options<S>,
    mut tally: Tally<'_, S>,
    draw: &(dyn Fn(u64) -> Universe + Sync),
    play: Play<'_, E>,
) -> Result<Summary<S>, E> {
    let Options { seeds, shard, jobs, time_limit, recheck, .. } = options;
    let play = |seed| {
        let (_, report) = play(seed, None, is_rechecked(seed, *recheck))?;
        assert_eq!(report.seed, seed, "a report has the seed that drew its scenario");
        Ok(report)
    };
    let mut result = Ok(());
    let mut add = |report: Result<Report, E>| {
        result = report.and_then(|report| {
            let seed = report.seed;
            // Few universes fail, so their scenarios are drawn again instead of being sent between threads.
            Ok(tally.add(report, Origin::of(false, is_rechecked(seed, *recheck)), || draw(seed))?)
        });
        if result.is_err() || tally.has_enough_failures() { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
    };
    play_all(seeds, *shard, *jobs, *time_limit, &play, &mut add);
    result.map(|()| tally.finish())
}

fn universe_of(draw: &dyn Fn(u64) -> Universe, seed: u64, branch: Option<Branch>) -> Universe {
    match branch {
        Some(branch) => draw(seed).branched(branch),
        None => draw(seed),
    }
}

/// A [`Play`] in this process.
pub(crate) fn play_here(
    draw: &dyn Fn(u64) -> Universe,
    seed: u64,
    branch: Option<Branch>,
    is_twice: bool,
) -> (String, Report) {
    let universe = universe_of(draw, seed, branch);
    (universe.system().into(), if is_twice { twice(|| universe.play()) } else { universe.play() })
}

/// Plays seeds on several threads, and hands their reports to `add` on this one.
fn play_all<T: Send>(
    seeds: &Range<u64>,
    shard: Shard,
    jobs: usize,
    time_limit: Option<Duration>,
    play: &(dyn Fn(u64) -> T + Sync),
    add: &mut dyn FnMut(T) -> ControlFlow<()>,
) {
    let clock = WallClock::start();
    let next = AtomicU64::new(0);
    let stop = AtomicBool::new(false);
    let (sender, receiver) = mpsc::channel();
    std::thread::scope(|scope| {
        for _ in 0..jobs {
            let (sender, next, stop, clock) = (sender.clone(), &next, &stop, &clock);
            stacks::spawn_worker(scope, move || {
                while !is_over(clock, time_limit) && !stop.load(Ordering::Relaxed) {
                    let Some(seed) = shard.seed(seeds, next.fetch_add(1, Ordering::Relaxed)) else { return };
                    if sender.send(play(seed)).is_err() {
                        return;
                    }
                }
            });
        }
        // The channel ends when the last worker drops its own sender.
        drop(sender);
        if receiver.into_iter().try_for_each(add).is_break() {
            // Workers end after their present universe.
            stop.store(true, Ordering::Relaxed);
        }
    });
}

/// Whether no more universes may start, because of the time limit or a signal.
pub(crate) fn is_over(clock: &WallClock, time_limit: Option<Duration>) -> bool {
    interrupt::has_come() || time_limit.is_some_and(|limit| clock.elapsed() >= limit)
}

/// Whether to play a seed twice, if this percentage of all seeds is. A hash of the seed decides, so each shard has the
/// same share.
pub fn is_rechecked(seed: u64, percent: u8) -> bool {
    xxh3_64(&seed.to_le_bytes()) % 100 < u64::from(percent)
}

/// Returns the name of the file for a failure's trace, like `store-7.json`. The number of a guided run is no seed, so its
/// name says so.
pub(crate) fn trace_name(system: &str, number: u64, guided: bool) -> String {
    let system = if system == UNNAMED { String::new() } else { format!("{system}-") };
    format!("{system}{}{number}.json", if guided { "guided-" } else { "" })
}

#[cfg(test)]
mod tests {
    use super::*;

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
