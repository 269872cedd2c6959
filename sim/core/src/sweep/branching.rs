//! A sweep in which up to every second seed gives its place to a [branch](crate::branch) of an earlier run.
//!
//! The sweep plans a batch of runs, plays it, and learns from its fresh seeds in their order. So the number of cores changes
//! nothing. A branch has the number of the seed that it replaces, so shards stay disjoint, and merge as usual.

use std::collections::BTreeMap;
use std::ops::ControlFlow;

use super::rarity::Rarity;
use super::{Options, Origin, Play, Summary, Tally, is_rechecked, play_all, universe_of};
use crate::branch::Branch;
use crate::host::WallClock;
use crate::report::Report;
use crate::{System, Universe};

/// A batch has a quarter as many runs as were played before it, within these bounds. Small batches learn early, and large ones
/// keep many cores busy.
const SMALLEST_BATCH: u64 = 16;
const LARGEST_BATCH: u64 = 2_048;

pub(crate) fn branching_into<S: System>(
    options: &Options<S>,
    mut tally: Tally<'_, S>,
    draw: &(dyn Fn(u64) -> Universe + Sync),
    play: Play<'_, anyhow::Error>,
) -> anyhow::Result<Summary<S>> {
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
        let source_of =
            |number: u64| branches.get(&number).map_or((number, None), |&(seed, branch)| (seed, Some(branch)));
        let play = |number| {
            let (seed, branch) = source_of(number);
            let (system, report) = play(seed, branch, is_rechecked(number, *recheck))?;
            Ok((system, Report { seed: number, ..report }))
        };
        let mut fresh = BTreeMap::new();
        let mut result = Ok(());
        let mut add = |played: anyhow::Result<(String, Report)>| {
            result = played.and_then(|(system, report)| {
                let (seed, branch) = source_of(report.seed);
                if branch.is_none() {
                    fresh.insert(seed, (system, report.clone()));
                }
                let origin = Origin::of(branch.is_some(), is_rechecked(report.seed, *recheck));
                Ok(tally.add(report, origin, || universe_of(draw, seed, branch))?)
            });
            if result.is_err() || tally.has_enough_failures() {
                ControlFlow::Break(())
            } else {
                ControlFlow::Continue(())
            }
        };
        let time_left = time_limit.map(|limit| limit.saturating_sub(clock.elapsed()));
        play_all(&batch, *shard, *jobs, time_left, &play, &mut add);
        result?;
        for (system, report) in fresh.into_values() {
            rarity.learn(&system, report);
        }
    }
    Ok(tally.finish())
}
