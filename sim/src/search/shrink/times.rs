//! Makes the run shorter, and ties faults to events.

use std::collections::BTreeMap;

use scenarios::{Scenario, When};

use super::Shrinker;
use crate::play::watch;
use crate::universe::Watch;
use sim_core::event::{Event, What};

/// Removes the pauses of clients, lets everything happen sooner, and ends the clients' time sooner.
pub(super) fn durations(shrinker: &mut Shrinker<'_>) {
    let pauses = |scenario: &Scenario| {
        let mut places = Vec::new();
        for (c, client) in scenario.clients.iter().enumerate() {
            let pauses = client.steps.iter().enumerate().filter(|(_, step)| step.think_us > 0);
            places.extend(pauses.map(|(s, _)| (c, s)));
        }
        places
    };
    shrinker.reduce(pauses, |scenario, kept: Vec<(usize, usize)>| {
        let mut shorter = scenario.clone();
        for (c, client) in shorter.clients.iter_mut().enumerate() {
            let removed = client.steps.iter_mut().enumerate().filter(|(s, _)| !kept.contains(&(c, *s)));
            removed.for_each(|(_, step)| step.think_us = 0);
        }
        shorter
    });
    while shrinker.adopt(vec![sooner(shrinker.best())]) {}
    while shrinker.adopt(vec![at_earlier_events(shrinker.best())]) {}
    // The run must last until the last fault has had an effect. How long that takes is unknown, so try a few values.
    let best = shrinker.best();
    let last = best.faults.iter().filter_map(|fault| fault.when.us()).max().unwrap_or(0);
    let ends = [500_000, 2_000_000, 8_000_000].map(|more_us| last + more_us);
    let shorter = ends.into_iter().filter(|end| *end < best.safety_us);
    let candidates = shorter.map(|safety_us| Scenario { safety_us, ..best.clone() }).collect();
    shrinker.adopt(candidates);
}

/// Halves all pauses and the times of all faults.
fn sooner(scenario: &Scenario) -> Scenario {
    let mut sooner = scenario.clone();
    sooner.clients.iter_mut().flat_map(|client| &mut client.steps).for_each(|step| step.think_us /= 2);
    for fault in &mut sooner.faults {
        if let When::Time { us } = &mut fault.when {
            *us /= 2;
        }
    }
    sooner
}

/// A fault that waits for a late entry or sync needs all operations before that. This lets it wait for an earlier one.
fn at_earlier_events(scenario: &Scenario) -> Scenario {
    let mut earlier = scenario.clone();
    for fault in &mut earlier.faults {
        if let When::Appended { index, .. } | When::Applied { index, .. } | When::Synced { count: index, .. } =
            &mut fault.when
        {
            *index -= *index / 4;
        }
    }
    earlier
}

/// Replaces the fixed time of each fault by the nearest event before it, so that the trace still fails if the code
/// around the bug changes. Events of the nodes that the fault names come first.
pub(super) fn anchors(shrinker: &mut Shrinker<'_>) {
    for place in 0..shrinker.best().faults.len() {
        let fault = &shrinker.best().faults[place];
        let Some(us) = fault.when.us() else { continue };
        if shrinker.out_of_time() {
            return;
        }
        // Each adopted event can shift the others, so the run is filmed again for each fault.
        let (_, footage) = watch(shrinker.best(), Watch { film: true, ..Watch::default() });
        let named = fault.kind.nodes();
        let near = moments(&footage.film, us);
        let (own, other): (Vec<When>, Vec<When>) =
            near.into_iter().partition(|when| when.node().is_some_and(|node| named.contains(&node)));
        let tied = |when: &When| {
            let mut candidate = shrinker.best().clone();
            candidate.faults[place].when = *when;
            candidate
        };
        // Each candidate costs a run, so only the nearest events are tried.
        let candidates: Vec<Scenario> = own.iter().take(4).chain(other.iter().take(4)).map(tied).collect();
        shrinker.adopt(candidates);
    }
}

/// Returns the events until a time for which a fault can wait, the last one first.
fn moments(film: &[Event], us: u64) -> Vec<When> {
    let mut reigns = BTreeMap::new();
    let mut logs = BTreeMap::new();
    let mut moments = Vec::new();
    for event in film.iter().take_while(|event| event.at_ns <= us * 1_000) {
        let Some(node) = event.node else { continue };
        match &event.what {
            What::Role { role, .. } if role == "leader" => {
                let count = reigns.entry(node).or_insert(0);
                *count += 1;
                moments.push(When::Leads { node, count: *count });
            }
            What::Log { last, applied, .. } => {
                let (old_last, old_applied) = logs.insert(node, (*last, *applied)).unwrap_or_default();
                if *last > old_last {
                    moments.push(When::Appended { node, index: *last });
                }
                if *applied > old_applied {
                    moments.push(When::Applied { node, index: *applied });
                }
            }
            _ => {}
        }
    }
    moments.reverse();
    moments
}
