//! Proposes smaller scenarios.
//!
//! A run costs seconds, so the order matters. To remove the last faults changes nothing before them, and comes first. Any
//! other change moves the threads against the faults, so a race may have to be found again with other seeds.

use std::collections::BTreeSet;
use std::time::Duration;

use scenarios::file::serial_orders::MAX_TRANSACTIONS;
use sim_clients::{Story, Turn};
use sim_core::shrink::{Shrinker, with_other_seeds};
use sim_supervisor::cluster::{Fault, FaultKind, Maintenance};

use crate::cluster::DURATIONS_US;
use crate::run::Run;
use crate::scenario::Scenario;
use crate::site::Site;
use crate::system::Programs;
use crate::timeline::micros;

/// For each set of candidates, once the seed of the failure makes no more progress.
const OTHER_SEEDS: usize = 8;

/// For how long the clients work before the first and after the last fault of a shortened run.
const MARGIN: Duration = Duration::from_millis(300);

/// With this hold before each statement, two transactions take turns.
const LOCKSTEP_US: u64 = 5_000;

pub(crate) fn propose(shrinker: &mut Shrinker<'_, Programs>) {
    // The small trace must name the programs with which it fails.
    if let Ok(site) = Site::of(&shrinker.best().cluster) {
        shrinker.adopt(vec![Scenario { hashes: site.hashes.clone(), ..shrinker.best().clone() }]);
    }
    if shrinker.best().cluster.story().is_some() {
        shrinker.adopt(vec![Scenario { faults: Vec::new(), maintenance: Vec::new(), ..shrinker.best().clone() }]);
        shrink_story(shrinker);
    }
    if shrinker.best().cluster.file_on_postgres().is_none() {
        shrink_faults(shrinker);
    }
}

fn story_of(scenario: &Scenario) -> Story {
    scenario.cluster.story().cloned().unwrap_or_default()
}

/// The scenario with these turns. Without faults, the time before and after them goes too.
fn with_turns(scenario: &Scenario, turns: Vec<Turn>) -> Scenario {
    let mut story = story_of(scenario);
    story.is_shrunk = true;
    story.turns = turns;
    if !scenario.faults.is_empty() || !scenario.maintenance.is_empty() {
        return scenario.with_story(story);
    }
    let story = story.without_idle_start();
    Scenario {
        duration_us: story.end_us().max(*DURATIONS_US.start()).min(scenario.duration_us),
        ..scenario.with_story(story)
    }
}

fn shrink_story(shrinker: &mut Shrinker<'_, Programs>) {
    let turns = |scenario: &Scenario| story_of(scenario).turns;
    let run = (!shrinker.collects_neighbours() && !shrinker.out_of_time()).then(|| Run::once(shrinker.best(), None));
    let can_drop_turns = can_drop_turns(shrinker.best(), run.as_ref());
    // The run itself names suspects, which spares most of the search.
    if let Some(Run { statements, .. }) = run.filter(|_| can_drop_turns) {
        let best = shrinker.best();
        let begun: BTreeSet<u64> = statements.run.transactions.iter().map(|it| it.origin.serial).collect();
        let blamed: BTreeSet<u64> = statements.run.with_ids(&statements.blamed).map(|it| it.origin.serial).collect();
        let only = |serials: BTreeSet<u64>| {
            with_turns(best, turns(best).into_iter().filter(|it| serials.contains(&it.call.serial)).collect())
        };
        shrinker.adopt(vec![only(blamed), only(begun)]);
    }
    let change = |shrinker: &mut Shrinker<'_, Programs>, change: &dyn Fn(usize, &mut Turn)| {
        let mut changed = turns(shrinker.best());
        changed.iter_mut().enumerate().for_each(|(place, turn)| change(place, turn));
        shrinker.adopt(vec![with_turns(shrinker.best(), changed)]);
    };
    change(shrinker, &|_, turn| turn.cut = None);
    if can_drop_turns {
        shrinker.reduce(turns, with_turns);
        realign(shrinker);
    }
    let mut story = story_of(shrinker.best());
    story.holds_rows = false;
    shrinker.adopt(vec![shrinker.best().with_story(story)]);
    for cut in (0..turns(shrinker.best()).len()).take(2 * MAX_TRANSACTIONS) {
        change(shrinker, &|place, turn| _ = turn.cut.take_if(|_| place == cut));
    }
}

/// A file fixes its workers, so a final invariant or an exit code may count on all of them, and would fail for that reason alone. An
/// invariant that holds at any time holds before the others have begun.
fn can_drop_turns(scenario: &Scenario, run: Option<&Run>) -> bool {
    let Some(file) = scenario.cluster.file().filter(|file| !file.workers().is_empty()) else { return true };
    let finding = run.and_then(|run| run.report.outcome.finding());
    finding.is_some_and(|finding| finding.checker == "invariant" && file.has_lasting_invariant(&finding.anomaly))
}

/// Some turns are needed only because they delay others. Without them, the rest may still meet if they begin together.
fn realign(shrinker: &mut Shrinker<'_, Programs>) {
    let turns = story_of(shrinker.best()).turns;
    if !(3..=2 * MAX_TRANSACTIONS).contains(&turns.len()) {
        return;
    }
    let pairs = (0..turns.len()).rev().flat_map(|last| (0..last).rev().map(move |first| [first, last]));
    let together = |pair: [usize; 2]| {
        let [mut first, mut last] = pair.map(|place| turns[place].clone());
        (last.start_us, first.holds_us, last.holds_us) = (first.start_us, vec![LOCKSTEP_US], vec![LOCKSTEP_US]);
        (first.session != last.session).then(|| with_turns(shrinker.best(), vec![first, last]))
    };
    shrinker.adopt(pairs.filter_map(together).take(OTHER_SEEDS).collect());
}

fn shrink_faults(shrinker: &mut Shrinker<'_, Programs>) {
    remove_last_faults(shrinker);
    for seeds in [0, OTHER_SEEDS] {
        shrinker.try_other_seeds(seeds);
        end_earlier(shrinker);
        shrinker.reduce(|all| all.faults.clone(), |all, faults| Scenario { faults, ..all.clone() });
        shrinker.reduce(|all| all.maintenance.clone(), |all, maintenance| Scenario { maintenance, ..all.clone() });
    }
    remove_aims(shrinker);
    shrinker.adopt(vec![Scenario { has_priorities: false, ..shrinker.best().clone() }]);
    begin_later(shrinker);
    end_earlier(shrinker);
}

/// Bisects to the last fault that the failure needs.
fn remove_last_faults(shrinker: &mut Shrinker<'_, Programs>) {
    let mut fewest = 0;
    while fewest < shrinker.best().faults.len() {
        let mut shorter = shrinker.best().clone();
        let kept = fewest.midpoint(shorter.faults.len());
        shorter.faults.truncate(kept);
        let is_adopted = shrinker.adopt(vec![shorter]);
        if !is_adopted {
            fewest = kept + 1;
        }
    }
}

/// An aim that stays tells the reader that the node or the moment matters.
fn remove_aims(shrinker: &mut Shrinker<'_, Programs>) {
    for place in 0..shrinker.best().faults.len() {
        let mut plain = shrinker.best().clone();
        let fault = &mut plain.faults[place];
        if let FaultKind::Aimed { aim, kind } = fault.kind.clone() {
            fault.at += aim.delay;
            fault.kind = *kind;
            shrinker.adopt(vec![plain]);
        }
    }
}

fn end_earlier(shrinker: &mut Shrinker<'_, Programs>) {
    let best = shrinker.best();
    let last = best.faults.iter().map(|fault| fault.at).max().unwrap_or_default();
    let ends = (0..12).map(|doublings| last + MARGIN * (1 << doublings)).take_while(|end| *end < best.duration());
    shrinker.adopt(ends.map(|end| excerpt(best, Duration::ZERO, end)).collect());
}

/// Skips the time before the first fault.
fn begin_later(shrinker: &mut Shrinker<'_, Programs>) {
    let best = shrinker.best();
    let first = best.faults.iter().map(|fault| fault.at).min();
    if let Some(start) = first.and_then(|first| first.checked_sub(MARGIN)).filter(|start| !start.is_zero()) {
        shrinker.adopt(with_other_seeds::<Programs>(&[excerpt(best, start, best.duration())], OTHER_SEEDS));
    }
}

/// The part of a scenario between two times. No fault may begin after it.
fn excerpt(scenario: &Scenario, start: Duration, end: Duration) -> Scenario {
    let within = |time: Duration| time.min(end).saturating_sub(start);
    let fault = |fault: &Fault| {
        let (at, until) = (within(fault.at), within(fault.at.saturating_add(fault.duration)));
        Fault { at, duration: until.saturating_sub(at), kind: fault.kind.clone() }
    };
    let maintenance = scenario.maintenance.iter().filter(|it| it.at < end);
    let with_story = scenario.cluster.story().map(|story| {
        let mut story = story.clone();
        story.turns.retain(|turn| (micros(start)..micros(end)).contains(&turn.start_us));
        story.turns.iter_mut().for_each(|turn| turn.start_us -= micros(start));
        scenario.with_story(story)
    });
    Scenario {
        maintenance: maintenance.map(|it| Maintenance::new(within(it.at), it.node, it.command.clone())).collect(),
        duration_us: micros(within(end)),
        faults: scenario.faults.iter().map(fault).collect(),
        ..with_story.unwrap_or_else(|| scenario.clone())
    }
}
