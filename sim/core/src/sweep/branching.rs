//! A sweep in which up to every second seed gives its place to a [branch](crate::branch) of an earlier run.
//!
//! The sweep plans a batch of runs, plays it, and learns from its fresh seeds in their order. So the number of cores changes
//! nothing. A branch has the number of the seed that it replaces, so shards stay disjoint, and merge as usual.

use std::collections::BTreeMap;
use std::ops::ControlFlow;

use super::rarity::Rarity;
use super::{Options, Origin, Summary, Tally, is_rechecked, play_all, play_checked};
use crate::branch::Branch;
use crate::host::WallClock;
use crate::report::Report;
use crate::{System, Universe, trace};

/// A batch has a quarter as many runs as were played before it, within these bounds. Small batches learn early, and large ones
/// keep many cores busy.
const SMALLEST_BATCH: u64 = 16;
const LARGEST_BATCH: u64 = 2_048;

pub(crate) fn branching_into<S: System>(
    options: &Options<S>,
    mut tally: Tally<'_, S>,
    draw: &(dyn Fn(u64) -> Universe + Sync),
) -> Result<Summary<S>, trace::Error<S>> {
    let Options { seeds, shard, jobs, time_limit, recheck, .. } = options;
    let clock = WallClock::start();
    let mut rarity = Rarity::default();
    while let Some(first) = shard.seed(seeds, tally.summary().played)
        && !tally.is_over()
    {
        let size = (tally.summary().played / 4).clamp(SMALLEST_BATCH, LARGEST_BATCH);
        let batch = first..first.saturating_add(size * shard.of()).min(seeds.end);
        let replaceable = (1..size).step_by(2).filter_map(|position| shard.seed(&batch, position));
        let branches: BTreeMap<u64, (u64, Branch)> =
            replaceable.filter_map(|number| Some((number, rarity.next_branch(number)?))).collect();
        let universe_of = |number: u64| match branches.get(&number) {
            Some(&(seed, branch)) => draw(seed).branched(branch),
            None => draw(number),
        };
        let play = |number| {
            let universe = universe_of(number);
            (universe.system(), Report { seed: number, ..play_checked(&universe, number, *recheck) })
        };
        let mut fresh = BTreeMap::new();
        let mut result = Ok(());
        let mut add = |(system, report): (&'static str, Report)| {
            let number = report.seed;
            let is_branch = branches.contains_key(&number);
            if !is_branch {
                fresh.insert(number, (system, report.clone()));
            }
            let origin = Origin::of(is_branch, is_rechecked(number, *recheck));
            result = tally.add(report, origin, || universe_of(number));
            if result.is_ok() { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
        };
        let time_left = time_limit.map(|limit| limit.saturating_sub(clock.elapsed()));
        play_all(&batch, *shard, *jobs, time_left, &play, &mut add);
        result?;
        for (system, report) in fresh.into_values() {
            rarity.learn(system, report);
        }
    }
    Ok(tally.finish())
}
