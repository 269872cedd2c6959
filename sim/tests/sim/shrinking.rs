//! Tests that shrinking makes a failing scenario smaller, and larger in no dimension.

use std::time::Duration;

use scenarios::{Overrides, Scenario};
use sim::play;
use sim::systems::Cluster;
use sim_core::System as _;
use sim_core::shrink::{Options, shrink};

/// Returns the first scenarios from this seed on that fail, because the cluster has too little time to recover.
fn hurried(first: u64, liveness_us: u64, count: usize) -> Vec<Scenario> {
    let overrides = Overrides {
        nodes: Some(5),
        clients: Some(4),
        ops: Some(20),
        duration_us: Some(1_000_000),
        ..Overrides::default()
    };
    let drawn = (first..).map(|seed| Scenario { liveness_us, ..Scenario::draw(seed, &overrides) });
    drawn.filter(|scenario| !play(scenario).outcome.is_pass()).take(count).collect()
}

#[test]
fn no_dimension_grows() {
    // With a microsecond, almost every scenario fails. With more time, fewer do, and they need a slow cluster.
    let scenarios = [hurried(0, 1, effort::scaled(3)), hurried(1, 60_000, 1)].concat();
    let options = Options { jobs: 2, time_limit: Duration::from_mins(10), steps: None, progress: false };
    for scenario in scenarios {
        let before = play(&scenario);
        let small = shrink::<Cluster>(&scenario, &options).unwrap();
        let (after, gain) = (play(&small.scenario), small.gain);
        assert_eq!(before.outcome.signature(), after.outcome.signature());
        assert_eq!(
            (&Cluster::size(&scenario, &before), &Cluster::size(&small.scenario, &after)),
            (&gain.before, &gain.after)
        );
        assert!(gain.after.is_within(&gain.before), "seed {}:\n{}", scenario.seed, gain.text());
        for (key, most) in [("nodes", 3), ("operations", 10), ("faults", 5)] {
            assert!(gain.after.0.iter().any(|it| it.key == key && it.count <= most), "{}", gain.text());
        }
    }
}
