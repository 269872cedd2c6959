//! The [odds](sim_core::odds) of a failure. A step is an entry of the time line, and the first one is the start of the clients.

use std::time::Duration;

use scenarios::file::interleaving::{Interleaving, Statement};
use sim_core::hardware::draw::{Dice, Draw as _, below};
use sim_core::odds::{self, Odds, Options, Turn};
use sim_supervisor::cluster::Branch;

use crate::run::Run;
use crate::scenario::Scenario;
use crate::timeline::{Entry, What};

/// In a branch, one of so many later faults does not happen, and the others come up to so much later.
const OMITTED: u64 = 4;
const MAX_DELAY_US: u64 = 50_000;

/// `None` if the run has not failed, or has failed before its clients began.
pub(crate) fn estimate(
    scenario: &Scenario,
    Run { report, timeline, statements, .. }: &Run,
    options: &Options,
) -> Option<Odds> {
    let found = report.outcome.finding().filter(|_| report.outcome.is_broken())?;
    let work_us = timeline.work_us?;
    let skipped = timeline.count_until(work_us) - 1;
    let steps = timeline.entries.get(skipped..timeline.count_until(found.time_us)).filter(|it| !it.is_empty())?;
    let time_us = |step: u64| steps[step as usize - 1].at_us;
    let play = |step, seed| {
        let past = &timeline.entries[..timeline.count_until(time_us(step))];
        let (scenario, branch) = branch(scenario, past, Duration::from_micros(time_us(step) - work_us + 1), seed);
        let scenario = with_later_statements(scenario, &statements.run, time_us(step), seed);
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

/// `past` has what happened before the branch. A fault that is due may still wait for a call of the disk.
fn branch(scenario: &Scenario, past: &[Entry], at: Duration, seed: u64) -> (Scenario, Branch) {
    let mut dice = Dice::of([seed, scenario.seed, 0, 0]);
    let mut faults = Vec::new();
    for (own, mut fault) in scenario.faults.iter().cloned().enumerate() {
        let delay = Duration::from_micros(below(&mut dice, MAX_DELAY_US));
        if fault.at >= at {
            fault.at += delay;
        }
        let has_begun = past.iter().any(|entry| matches!(entry.what, What::Fault { place, .. } if place == own));
        // The faults take turns, so that even a few branches leave out each of them.
        let is_omitted = !has_begun && (seed + own as u64).is_multiple_of(OMITTED);
        if !is_omitted && fault.at < scenario.duration() {
            faults.push(fault);
        }
    }
    (Scenario { faults, ..scenario.clone() }, Branch { at, seed: dice.draw() })
}

/// The holds of a story decide its races, and no random choice of the supervisor does. So a branch holds half of the statements
/// that come after `now_us` for longer, by up to twice the time of all transactions.
fn with_later_statements(scenario: Scenario, run: &Interleaving, now_us: u64, seed: u64) -> Scenario {
    let Some(mut story) = scenario.cluster.story().cloned() else { return scenario };
    let first_ns = run.statements().map(|it| it.sent_ns).min().unwrap_or(0);
    let last_ns = run.statements().filter_map(|it| Some(it.reply.as_ref()?.at_ns)).max().unwrap_or(0);
    let longest_us = (last_ns.saturating_sub(first_ns) / 500).clamp(1, 10 * MAX_DELAY_US);
    let mut dice = Dice::of([seed, scenario.seed, 1, 0]);
    for turn in &mut story.turns {
        let own: Vec<&Statement> = run.statements().filter(|it| it.origin.serial == turn.call.serial).collect();
        let sent = own.iter().filter(|it| it.sent_ns / 1_000 <= now_us).count();
        let drawn = turn.holds_us.iter().copied().cycle().chain(std::iter::repeat(0)).enumerate();
        let hold =
            |(place, us)| if place < sent { us } else { us + below(&mut dice, 2) * below(&mut dice, longest_us) };
        turn.holds_us = drawn.take(own.len().max(turn.holds_us.len())).map(hold).collect();
    }
    scenario.with_story(story)
}
