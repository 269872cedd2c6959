//! Tests of universes whose clients speak PostgreSQL's protocol.

use scenarios::{FaultsMode, Overrides, ProtocolKind, Scenario, WorkloadKind};

fn scenario(seed: u64, workload: WorkloadKind, faults: FaultsMode) -> Scenario {
    let overrides = Overrides {
        scenario: Some(workload),
        nodes: Some(3),
        ops: Some(effort::scaled(80).max(30)),
        duration_us: Some(2_000_000),
        faults: Some(faults),
        protocol: Some(ProtocolKind::Postgres),
        ..Overrides::default()
    };
    Scenario::draw(seed, &overrides)
}

#[test]
fn the_workloads_pass_through_the_protocol() {
    for (seed, workload) in (30..).zip(WorkloadKind::ALL).take(effort::scaled(40)) {
        let scenario = scenario(seed, workload, FaultsMode::Light);
        assert_eq!(scenario.protocol().is_some(), workload != WorkloadKind::Sql);
        let report = sim::play(&scenario);
        assert!(report.outcome.is_pass(), "{workload}: {:?}", report.outcome);
    }
}

#[test]
fn such_a_universe_repeats_from_its_trace() {
    let scenario = scenario(31, WorkloadKind::Bank, FaultsMode::Full);
    let stored = Scenario::from_json(&serde_json::to_string(&scenario).unwrap()).unwrap();
    assert_eq!(sim::play(&scenario).digest, sim::play(&stored).digest);
}

#[test]
fn the_protocol_cannot_change_during_a_run() {
    let mut scenario = scenario(31, WorkloadKind::Bank, FaultsMode::None);
    scenario.faults.push(scenario.faults[0].clone());
    assert!(scenario.validate().unwrap_err().to_string().contains("is this protocol already"));
    scenario.faults[0].when = scenarios::When::Time { us: 1 };
    assert!(scenario.validate().unwrap_err().to_string().contains("set the time to 0"));
}
