//! Scenarios that differ little from a given one: by one fault, fate or operation, or by the seed.

use scenarios::Scenario;

/// How many other seeds are tried.
const SEEDS: u64 = 50;

pub struct Near {
    /// How it differs, as the subject of a sentence.
    pub what: String,
    pub scenario: Scenario,
    /// The step that it lacks, if that is the difference: the client's id and the index of the step.
    pub without: Option<(u64, usize)>,
}

/// The later a difference is, the more two runs have in common. So the last fault, fate and step come first, and other
/// seeds come last.
pub fn scenarios(scenario: &Scenario) -> Vec<Near> {
    let mut near = Vec::new();
    let mut add = |what: String, without, change: &dyn Fn(&mut Scenario)| {
        let mut scenario = scenario.clone();
        change(&mut scenario);
        near.push(Near { what, scenario, without });
    };
    for (place, fault) in scenario.faults.iter().enumerate().rev() {
        let what = format!("the same run without the fault {} ({})", fault.when, fault.kind);
        add(what, None, &|other| drop(other.faults.remove(place)));
    }
    for (place, fate) in scenario.fates.iter().enumerate().rev() {
        add(format!("the same run without the fault \"{fate}\""), None, &|other| _ = other.fates.remove(place));
    }
    for (c, client) in scenario.clients.iter().enumerate() {
        for (s, step) in client.steps.iter().enumerate().rev() {
            let what = format!("the same run in which client {} does not {}", client.id, step.operation);
            add(what, Some((u64::from(client.id), s)), &|other| drop(other.clients[c].steps.remove(s)));
        }
    }
    for seed in (1..=SEEDS).map(|bits| scenario.seed ^ bits) {
        add(format!("the same scenario with another seed ({seed})"), None, &|other| other.seed = seed);
    }
    near
}
