//! A [`Node`] as a system of the core, and how its scenarios shrink.

use engine_base::probe::Probe;
use sim_core::machine::Invalid;
use sim_core::report::{Report, seconds};
use sim_core::shrink::{Dimension, Shrinker, Size, with_other_seeds};
use sim_core::{Description, Played, Purpose, System, isolation};

use super::scenario::Scenario;
use super::{Fault, Node, Request, draw, run};
use crate::overrides::Overrides;
use crate::simulated::{OTHER_SEEDS, STACK_BYTES, system_type};
use crate::workloads::Workload;

system_type!(Nodes);

impl<N: Node> System for Nodes<N> {
    const NAME: &'static str = N::Workload::NAME;

    type Scenario = Scenario<Request<N>>;
    type Overrides = Overrides<Fault>;
    type Invalid = Invalid;
    type Remarks = ();

    fn draw(seed: u64, overrides: &Self::Overrides) -> Self::Scenario {
        draw::draw::<N>(seed, overrides)
    }

    fn validate(scenario: &Self::Scenario) -> Result<(), Invalid> {
        scenario.validate()
    }

    fn seed(scenario: &Self::Scenario) -> u64 {
        scenario.seed
    }

    fn with_seed(scenario: Self::Scenario, seed: u64) -> Self::Scenario {
        Scenario { seed, ..scenario }
    }

    fn without_each_fault(scenario: &Self::Scenario) -> Vec<(String, Self::Scenario)> {
        let without = |place| {
            let mut other = scenario.clone();
            let episode = other.faults.remove(place);
            (format!("after {}: {episode} for {}", seconds(episode.at_us), seconds(episode.for_us)), other)
        };
        (0..scenario.faults.len()).map(without).collect()
    }

    fn describe(scenario: &Self::Scenario) -> Description {
        Description { name: Self::NAME, rows: scenario.rows() }
    }

    fn play(scenario: &Self::Scenario, purpose: Purpose) -> Played<()> {
        isolation::on_new_thread(STACK_BYTES, || run::play::<N>(scenario, purpose))
    }

    fn size(scenario: &Self::Scenario, _: &Report) -> Size {
        let faults = scenario.faults.len() + scenario.clocks.len() + usize::from(scenario.message_faults_ppm > 0);
        Size(vec![Dimension::new("requests", scenario.requests.len() as u64), Dimension::new("faults", faults as u64)])
    }

    fn shrink(shrinker: &mut Shrinker<'_, Self>) {
        shrinker.repeat(&[keep_one_stretch]);
        for seeds in [0, OTHER_SEEDS] {
            shrinker.try_other_seeds(seeds);
            shrinker.repeat(&[remove_parts, keep_one_stretch]);
        }
    }

    fn options(_: u64, _: &str, overrides: &Self::Overrides) -> String {
        overrides.to_string()
    }

    fn has_probe(probe: &Probe) -> bool {
        crate::hooks::is_of_user(probe)
    }
}

fn remove_parts<N: Node>(shrinker: &mut Shrinker<'_, Nodes<N>>) {
    shrinker.reduce(|all| all.requests.clone(), |all, requests| Scenario { requests, ..all.clone() });
    shrinker.reduce(|all| all.faults.clone(), |all, faults| Scenario { faults, ..all.clone() });
    shrinker.reduce(|all| all.clocks.clone(), |all, clocks| Scenario { clocks, ..all.clone() });
    shrinker.adopt(vec![Scenario { message_faults_ppm: 0, ..shrinker.best().clone() }]);
}

/// Keeps only the few requests before the failure, and tries them with many seeds.
///
/// The fate of a message depends on how many came before it on its link. So a race is lost when any earlier request is
/// removed, and must be found again. That is cheap in a short run.
fn keep_one_stretch<N: Node>(shrinker: &mut Shrinker<'_, Nodes<N>>) {
    const SEEDS: usize = 200;
    // Later requests change nothing before the failure, so they can go under the same seed.
    let mut cut = shrinker.best().requests.len() / 2;
    while cut > 0 {
        let mut shorter = shrinker.best().clone();
        shorter.requests.truncate(shorter.requests.len().saturating_sub(cut));
        let is_adopted = shrinker.adopt(vec![shorter]);
        if !is_adopted {
            cut /= 2;
        }
    }
    for length in [3, 5, 10] {
        let mut stretch = shrinker.best().clone();
        if stretch.requests.len() > length {
            stretch.requests.drain(..stretch.requests.len() - length);
            shrinker.adopt(with_other_seeds::<Nodes<N>>(&[stretch], SEEDS));
        }
    }
}
