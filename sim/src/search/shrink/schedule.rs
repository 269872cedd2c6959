//! Removes clients, operations and faults.

use std::collections::BTreeSet;

use scenarios::{FaultKind, Partition, Scenario};

use super::Shrinker;

/// Something that happens in a scenario, by its place in its list.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Item {
    Step { client: usize, place: usize },
    Fault(usize),
    Fate(usize),
}

/// Removes clients, or gives their operations to the first one.
pub(super) fn clients(shrinker: &mut Shrinker<'_>) {
    let clients = |scenario: &Scenario| scenario.clients.clone();
    shrinker.reduce(clients, |scenario, clients| without_strangers(Scenario { clients, ..scenario.clone() }));
    let joined = |place: usize, best: &Scenario| {
        let mut candidate = best.clone();
        let steps = candidate.clients.remove(place).steps;
        candidate.clients[0].steps.extend(steps);
        without_strangers(candidate)
    };
    while shrinker.adopt((1..shrinker.best().clients.len()).map(|place| joined(place, shrinker.best())).collect()) {}
}

/// Removes operations and faults. One candidate can lack some of both, and first lacks all faults.
pub(super) fn items(shrinker: &mut Shrinker<'_>) {
    shrinker.reduce(faults, |scenario, kept| only(scenario, &[steps(scenario), kept].concat()));
    shrinker.reduce(all, |scenario, items| only(scenario, &items));
}

/// Removes many operations at once while all faults stay, and then many faults.
pub(super) fn thin(shrinker: &mut Shrinker<'_>) {
    shrinker.thin(steps, |scenario, kept| only(scenario, &[kept, faults(scenario)].concat()));
    shrinker.thin(faults, |scenario, kept| only(scenario, &[steps(scenario), kept].concat()));
}

fn steps(scenario: &Scenario) -> Vec<Item> {
    all(scenario).into_iter().filter(|item| matches!(item, Item::Step { .. })).collect()
}

fn faults(scenario: &Scenario) -> Vec<Item> {
    all(scenario).into_iter().filter(|item| !matches!(item, Item::Step { .. })).collect()
}

/// Removes parts of operations, such as statements.
pub(super) fn statements(shrinker: &mut Shrinker<'_>) {
    let places = |scenario: &Scenario| {
        let mut places = Vec::new();
        for (c, client) in scenario.clients.iter().enumerate() {
            for (s, step) in client.steps.iter().enumerate() {
                places.extend((0..step.operation.parts()).map(|part| (c, s, part)));
            }
        }
        places
    };
    shrinker.reduce(places, |scenario, kept: Vec<(usize, usize, usize)>| {
        let mut smaller = scenario.clone();
        for (c, client) in smaller.clients.iter_mut().enumerate() {
            for (s, step) in client.steps.iter_mut().enumerate().filter(|(_, step)| step.operation.parts() > 0) {
                let parts = kept.iter().filter(|(client, step, _)| (*client, *step) == (c, s));
                step.operation.keep(&parts.map(|(.., part)| *part).collect::<Vec<_>>());
            }
            // An operation without any of its parts would do nothing.
            let mut had_parts = scenario.clients[c].steps.iter().map(|step| step.operation.parts() > 0);
            client.steps.retain(|step| had_parts.next() != Some(true) || step.operation.parts() > 0);
        }
        without_strangers(smaller)
    });
}

/// Returns all that happens, in the order of its relative place in its list. So a part of the result is a part of the
/// run, with the operations and the faults of about the same time.
fn all(scenario: &Scenario) -> Vec<Item> {
    let list = |length: usize, item: &dyn Fn(usize) -> Item| -> Vec<(usize, Item)> {
        (0..length).map(|place| (place * 1_000_000 / length, item(place))).collect()
    };
    let mut items = list(scenario.faults.len(), &Item::Fault);
    items.extend(list(scenario.fates.len(), &Item::Fate));
    for (client, program) in scenario.clients.iter().enumerate() {
        items.extend(list(program.steps.len(), &|place| Item::Step { client, place }));
    }
    items.sort_by_key(|(relative, _)| *relative);
    items.into_iter().map(|(_, item)| item).collect()
}

/// Returns the scenario with only these items.
fn only(scenario: &Scenario, items: &[Item]) -> Scenario {
    let mut smaller = scenario.clone();
    for (client, program) in smaller.clients.iter_mut().enumerate() {
        // The next operation also waits as long as the removed ones did, so that it still meets the same faults.
        let mut waited = 0;
        let steps = std::mem::take(&mut program.steps).into_iter().enumerate();
        program.steps = steps
            .filter_map(|(place, mut step)| {
                step.think_us += std::mem::take(&mut waited);
                if items.contains(&Item::Step { client, place }) {
                    return Some(step);
                }
                waited = step.think_us;
                None
            })
            .collect();
    }
    let (mut fault, mut fate) = (0.., 0..);
    smaller.faults.retain(|_| fault.next().is_some_and(|place| items.contains(&Item::Fault(place))));
    smaller.fates.retain(|_| fate.next().is_some_and(|place| items.contains(&Item::Fate(place))));
    without_strangers(smaller)
}

/// Removes clients without operations, and then all clients that do not exist from the partitions that name them.
pub(super) fn without_strangers(mut scenario: Scenario) -> Scenario {
    scenario.clients.retain(|client| !client.steps.is_empty());
    let known: BTreeSet<u32> = scenario.clients.iter().map(|client| client.id).collect();
    for fault in &mut scenario.faults {
        if let FaultKind::Partition { shape, .. } = &mut fault.kind {
            for clients in named_clients(shape) {
                clients.retain(|client| known.contains(client));
            }
        }
    }
    scenario
}

fn named_clients(shape: &mut Partition) -> Vec<&mut BTreeSet<u32>> {
    match shape {
        Partition::Halves { left, right } | Partition::Bridge { left, right, .. } => {
            vec![&mut left.clients, &mut right.clients]
        }
        Partition::OneWay { from, to } => vec![&mut from.clients, &mut to.clients],
        Partition::ClientSide { clients, .. } => vec![clients],
        Partition::Flapping { shape, .. } => named_clients(shape),
        Partition::Isolate { .. } | Partition::Ring { .. } => Vec::new(),
    }
}
