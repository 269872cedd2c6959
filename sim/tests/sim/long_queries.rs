//! Tests that a long query disturbs nobody: it runs apart from its node, which goes on to serve others and to lead.

use scenarios::{FaultsMode, Operation, Overrides, Scenario, Step, WorkloadKind};
use sim::universe::Watch;

/// One node serves all clients, and has a table that a query reads once for each pair of its rows.
fn scenario(with_query: bool) -> Scenario {
    let overrides = Overrides {
        nodes: Some(3),
        clients: Some(3),
        ops: Some(3),
        faults: Some(FaultsMode::None),
        scenario: Some(WorkloadKind::Sql),
        ..Overrides::default()
    };
    let mut scenario = Scenario::draw(1, &overrides);
    scenario.knobs = [("node.steps_at_once".to_owned(), 1_000)].into();
    scenario.client_timeout_ms = 30_000;
    scenario.safety_us = 60_000_000;
    let script = |think_us, sql: &[&str]| {
        let statements = sql.iter().map(ToString::to_string).collect();
        Step { think_us, operation: Operation::Script { statements } }
    };
    let rows: Vec<String> = (0..220).map(|n| format!("({n}, {n})")).collect();
    let fill = format!("INSERT INTO t1 VALUES {}", rows.join(", "));
    let query = "SELECT count(*) FROM t1 a, t1 b WHERE (SELECT c.v FROM t1 c WHERE c.id = b.id AND c.v = a.v) = 0";
    let create = script(0, &["CREATE TABLE t1 (id INTEGER PRIMARY KEY, v INTEGER)"]);
    scenario.clients[0].steps = vec![create, script(0, &[&fill])];
    if with_query {
        scenario.clients[0].steps.push(script(0, &[query]));
    }
    for client in &mut scenario.clients[1..] {
        let table = format!("t{}", client.id);
        let create = format!("CREATE TABLE {table} (id INTEGER PRIMARY KEY, v INTEGER)");
        let write = format!("INSERT INTO {table} VALUES (1, 1) ON CONFLICT (id) DO UPDATE SET v = {table}.v + 1");
        client.steps = vec![script(300_000, &[&create])];
        client.steps.extend((0..120).map(|_| script(10_000, &[&write])));
    }
    scenario
}

/// The 99th percentile of the times that the writes took, and how long the longest script took, in microseconds.
fn times(scenario: &Scenario) -> (u64, u64) {
    let (report, footage) = sim::watch(scenario, Watch::default());
    assert!(report.outcome.is_pass(), "{:?}", report.outcome);
    assert_eq!(report.counts.leaders, 1, "the leader has changed");
    let told = footage.record.told();
    let time = |told: &scenarios::Told| (told.complete.expect("no client was stopped") - told.invoke) / 1_000;
    let mut writes: Vec<u64> = told.iter().filter(|told| (2..9).contains(&told.client)).map(time).collect();
    writes.sort_unstable();
    assert!(writes.len() > 200, "{} writes test little", writes.len());
    (writes[writes.len() * 99 / 100], told.iter().map(time).max().unwrap_or(0))
}

#[test]
fn small_transactions_are_as_fast_beside_a_query_of_two_seconds() {
    let (usual, _) = times(&scenario(false));
    let (beside, longest) = times(&scenario(true));
    assert!(longest > 2_000_000, "the query took only {longest} µs");
    assert!(beside <= 2 * usual, "{beside} µs beside the query, {usual} µs without it");
}
