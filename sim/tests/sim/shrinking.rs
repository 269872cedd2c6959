//! Tests that shrinking makes a failing scenario smaller, and larger in no dimension.

use std::time::Duration;

use scenarios::{Overrides, Scenario};
use sim::play;
use sim::search::shrink::{Options, Shrunk, Size, shrink};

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

fn shrunk(scenario: &Scenario) -> Shrunk {
    let options = Options { jobs: 2, time_limit: Duration::from_mins(10), steps: None, progress: false };
    shrink(scenario, &options).unwrap()
}

#[test]
fn no_dimension_grows() {
    // With a microsecond, almost every scenario fails. With more time, fewer do, and they need a slow cluster.
    let scenarios = [hurried(0, 1, effort::scaled(3)), hurried(1, 60_000, 1)].concat();
    for scenario in scenarios {
        let before = play(&scenario);
        let small = shrunk(&scenario);
        let after = play(&small.scenario);
        assert_eq!(before.outcome.signature(), after.outcome.signature());
        let sizes = (Size::of_run(&scenario, &before), Size::of_run(&small.scenario, &after));
        assert_eq!(sizes, (small.before, small.after));
        assert!(small.after.is_within(&small.before), "seed {}:\n{}", scenario.seed, small.text());
        assert!(small.after.nodes <= 3 && small.after.operations <= 10 && small.after.faults <= 5, "{}", small.text());
    }
}
