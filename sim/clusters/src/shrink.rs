//! Proposes smaller scenarios.
//!
//! A run costs seconds, so the order matters. To remove the last faults changes nothing before them, and comes first. Any
//! other change moves the threads against the faults, so a race may have to be found again with other seeds.

use std::time::Duration;

use sim_core::shrink::{Shrinker, with_other_seeds};
use sim_supervisor::cluster::{Fault, FaultKind, Maintenance};

use crate::scenario::Scenario;
use crate::site::Site;
use crate::system::Programs;
use crate::timeline::micros;

/// For each set of candidates, once the seed of the failure makes no more progress.
const OTHER_SEEDS: usize = 8;

/// For how long the clients work before the first and after the last fault of a shortened run.
const MARGIN: Duration = Duration::from_millis(300);

pub(crate) fn propose(shrinker: &mut Shrinker<'_, Programs>) {
    // The small trace must name the programs with which it fails.
    if let Ok(site) = Site::of(&shrinker.best().cluster) {
        shrinker.adopt(vec![Scenario { hashes: site.hashes.clone(), ..shrinker.best().clone() }]);
    }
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
    Scenario {
        maintenance: maintenance.map(|it| Maintenance::new(within(it.at), it.node, it.command.clone())).collect(),
        duration_us: micros(within(end)),
        faults: scenario.faults.iter().map(fault).collect(),
        ..scenario.clone()
    }
}
