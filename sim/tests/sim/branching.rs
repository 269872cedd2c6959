//! Tests that each system follows the branch of its scenario.

use sim::systems::{Cluster, Embedded, Overrides, Servers, Sessions, Store};
use sim_core::branch::{Branch, Crash, probe_id};
use sim_core::{Purpose, System};

/// A branch must leave its parent at its moment, and replay.
fn assert_branches<S: System>(overrides: &S::Overrides) {
    let play = |scenario: &S::Scenario| S::play(scenario, Purpose::Verdict).report;
    let has_diverged = (0..20).any(|seed| {
        let scenario = S::draw(seed, overrides);
        let parent = play(&scenario);
        let Some((name, &passes)) = parent.probes.iter().max_by_key(|(_, passes)| **passes) else { return false };
        let branched = |earlier_passes: u64| {
            let branch = Branch::new(probe_id(name), earlier_passes as u32, 1, Some(Crash::PowerLoss));
            S::branched(scenario.clone(), branch)
        };
        assert_eq!(play(&branched(passes + 1_000_000)).digest, parent.digest, "nothing differs before the moment");

        let branch = branched(passes / 4);
        let stored: S::Scenario = serde_json::from_slice(&serde_json::to_vec(&branch).unwrap()).unwrap();
        S::validate(&stored).unwrap();
        let report = play(&branch);
        assert!(report.outcome.is_pass(), "{} {seed}: {:?}", S::NAME, report.outcome);
        assert_eq!(play(&stored).digest, report.digest);
        report.digest != parent.digest
    });
    assert!(has_diverged, "{}", S::NAME);
}

fn short(ops: usize) -> Overrides {
    let mut overrides = Overrides::default();
    overrides.ops = Some(ops);
    overrides
}

#[test]
fn a_cluster_branches() {
    assert_branches::<Cluster>(&scenarios::Overrides { ops: Some(20), ..Default::default() });
}

#[test]
fn a_store_branches() {
    assert_branches::<Store>(&short(60));
}

#[test]
fn the_embedded_database_branches() {
    assert_branches::<Embedded>(&short(20));
}

#[test]
fn sessions_branch() {
    assert_branches::<Sessions>(&short(2));
}

#[test]
fn servers_branch() {
    assert_branches::<Servers>(&short(8));
}
