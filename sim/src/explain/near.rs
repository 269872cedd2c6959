//! The neighbours of a scenario that differ by one fault, fate or operation, or by the seed, each with its difference in words.

use scenarios::Scenario;
use sim_core::neighbours::Neighbours;

use crate::run::Cluster;

/// How many other seeds are tried.
const SEEDS: usize = 50;

pub struct Near {
    /// How it differs, as the subject of a sentence.
    pub what: String,
    pub scenario: Scenario,
    /// The step that it lacks, if that is the difference: the client's id and the index of the step.
    pub without: Option<(u64, usize)>,
}

/// Those without a fault come first. Other seeds come last, because their runs have the least in common with the original.
pub fn scenarios(scenario: &Scenario) -> Vec<Near> {
    let neighbours = Neighbours::<Cluster>::of(scenario);
    let mut near: Vec<Near> = neighbours.reduced().iter().filter_map(|other| lacking_one(scenario, other)).collect();
    near.sort_by_key(|near| near.without.is_some());
    near.extend((0..SEEDS).map(|index| neighbours.reseeded(index)).map(|scenario| Near {
        what: format!("the same scenario with another seed ({})", scenario.seed),
        scenario,
        without: None,
    }));
    near
}

/// `None` unless `other` lacks exactly one fault, fate or operation.
fn lacking_one(scenario: &Scenario, other: &Scenario) -> Option<Near> {
    let items = |it: &Scenario| it.faults.len() + it.fates.len() + it.operations();
    if items(other) + 1 != items(scenario) || other.nodes != scenario.nodes {
        return None;
    }
    let (what, without) = if let Some(place) = missing(&scenario.faults, &other.faults) {
        let fault = &scenario.faults[place];
        (format!("without the fault {} ({})", fault.when, fault.kind), None)
    } else if let Some(place) = missing(&scenario.fates, &other.fates) {
        (format!("without the fault \"{}\"", scenario.fates[place]), None)
    } else {
        scenario.clients.iter().find_map(|client| {
            let kept = other.clients.iter().find(|it| it.id == client.id).map_or(&[][..], |it| &it.steps[..]);
            let place = missing(&client.steps, kept)?;
            let what = format!("in which client {} does not {}", client.id, client.steps[place].operation);
            Some((what, Some((u64::from(client.id), place))))
        })?
    };
    Some(Near { what: format!("the same run {what}"), scenario: other.clone(), without })
}

/// The place of the first item that a shorter list lacks.
fn missing<T: PartialEq>(all: &[T], kept: &[T]) -> Option<usize> {
    (kept.len() < all.len()).then(|| all.iter().zip(kept).take_while(|(one, other)| one == other).count())
}
