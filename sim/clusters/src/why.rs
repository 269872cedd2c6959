//! The [odds](sim_core::odds) of a failure. A step is an entry of the time line, and the first one is the start of the clients.

use std::time::Duration;

use sim_core::hardware::draw::{Dice, Draw as _, below};
use sim_core::odds::{self, Odds, Options, Turn};
use sim_supervisor::cluster::Branch;

use crate::run::Run;
use crate::scenario::Scenario;
use crate::timeline::Entry;

/// In a branch, one of so many later faults does not happen, and the others come up to so much later.
const OMITTED: u64 = 4;
const MAX_DELAY_US: u64 = 50_000;

/// `None` if the run has not failed, or has failed before its clients began.
pub(crate) fn estimate(scenario: &Scenario, Run { report, timeline }: &Run, options: &Options) -> Option<Odds> {
    let found = report.outcome.finding().filter(|_| odds::is_failure(&report.outcome))?;
    let work_us = timeline.work_us?;
    let skipped = timeline.count_until(work_us) - 1;
    let steps = timeline.entries.get(skipped..timeline.count_until(found.time_us)).filter(|it| !it.is_empty())?;
    let time_us = |step: u64| steps[step as usize - 1].at_us;
    let play = |step, seed| {
        let (scenario, branch) = branch(scenario, Duration::from_micros(time_us(step) - work_us + 1), seed);
        Run::once(&scenario, Some(branch)).report.outcome
    };
    let describe = |from: u64, to: u64| {
        Turn::new(
            time_us(to) * 1_000,
            skipped as u64 + to,
            steps[from as usize..to as usize].iter().map(Entry::sentence),
        )
    };
    Some(odds::estimate(steps.len() as u64, &play, &describe, options))
}

fn branch(scenario: &Scenario, at: Duration, seed: u64) -> (Scenario, Branch) {
    let mut dice = Dice::of([seed, scenario.seed, 0, 0]);
    let branch = Branch { at, seed: dice.draw() };
    let mut other = scenario.clone();
    other.faults.retain_mut(|fault| {
        // All faults draw, so that a fault has the same fate in this branch of each earlier moment.
        let (delay_us, is_omitted) = (below(&mut dice, MAX_DELAY_US), below(&mut dice, OMITTED) == 0);
        if fault.at < at {
            return true;
        }
        fault.at += Duration::from_micros(delay_us);
        !is_omitted && fault.at < scenario.duration()
    });
    (other, branch)
}
