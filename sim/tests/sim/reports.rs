//! Tests that a run says what it did and did not do, and blames the database only for the database's mistakes.

use scenarios::{
    ClientProgram, Fault, FaultKind, FaultsMode, Mode, Operation, Overrides, Scenario, Step, When, WorkloadKind,
};
use sim::run::report::Report;

const SEATS: [&str; 2] = ["CREATE TABLE seats (id INT PRIMARY KEY, free INT)", "INSERT INTO seats VALUES (1, 100)"];

/// One client runs the scripts on three nodes. ` ; ` separates the statements of a script.
fn scenario(seed: u64, faults: FaultsMode, scripts: &[&str]) -> Scenario {
    let overrides = Overrides {
        scenario: Some(WorkloadKind::Sql),
        nodes: Some(3),
        faults: Some(faults),
        mode: Some(Mode::Recoverable),
        ..Overrides::default()
    };
    let think_us = if faults == FaultsMode::None { 50_000 } else { 400_000 };
    let steps = SEATS.iter().chain(scripts).map(|script| {
        let statements = script.split(" ; ").map(str::to_owned).collect();
        Step { think_us, operation: Operation::Script { statements } }
    });
    Scenario { clients: vec![ClientProgram { id: 1, steps: steps.collect() }], ..Scenario::draw(seed, &overrides) }
}

fn calm(scripts: &[&str]) -> Scenario {
    scenario(3, FaultsMode::None, scripts)
}

fn pass(scenario: &Scenario) -> Report {
    let report = sim::play(scenario);
    assert!(report.outcome.is_pass(), "seed {}: {}", scenario.seed, report.text());
    report
}

#[test]
fn the_digest_covers_statements_and_their_answers() {
    let digest = |query| pass(&calm(&[query])).digest;
    let plain = digest("SELECT free FROM seats");
    assert_ne!(plain, digest("SELECT free + 7 FROM seats"));
    assert_ne!(plain, digest("SELECT free FROM seats WHERE id = 1"));
}

#[test]
fn a_fault_that_never_happened_is_named() {
    let pause = |when| Fault { when, kind: FaultKind::DiskStall { node: 1, for_us: 1_000 } };
    let late = [pause(When::Time { us: 9_000_000 }), pause(When::Leads { node: 2, count: 9 })];
    let early = [pause(When::Time { us: 100_000 }), pause(When::Applied { node: 1, index: 2 })];
    let report = pass(&Scenario { faults: [early, late.clone()].concat(), ..calm(&[]) });
    assert_eq!(report.remarks.faults_not_fired, late);
    assert!(report.text().contains("2 never happened"), "{}", report.text());
}

#[test]
fn operations_that_did_not_run_are_counted() {
    let mut scenario = calm(&["SELECT 1", "SELECT 2", "SELECT 3"]);
    assert!(!pass(&scenario).text().contains("not done"));
    scenario.clients[0].steps[3].think_us = scenario.safety_us;
    assert_eq!(pass(&scenario).counts.operations_not_run, 0, "the clients go on after the faults");
    scenario.clients[0].steps[3].think_us += scenario.liveness_us;
    let report = pass(&scenario);
    assert_eq!(report.counts.operations_not_run, 2);
    assert!(report.text().contains("2 did not run"), "{}", report.text());
}

#[test]
fn a_dead_leader_believes_nothing() {
    // One of the nodes that are gone for good is the leader.
    let reports = [[1, 2], [1, 3], [2, 3]].map(|core| pass(&Scenario { core: core.into(), ..calm(&[]) }));
    assert!(reports.iter().any(|report| report.counts.leaders > 1));
    assert!(reports.iter().all(|report| !report.probes.contains_key("two nodes believe that they lead")));
}

#[test]
fn a_syntax_error_is_named_and_no_failure() {
    let report = pass(&calm(&["SELECT 1 / 0", "BEGIN ; UPDAT seats SET free = 1 ; COMMIT"]));
    assert_eq!(report.counts.failed_statements, 2);
    assert_eq!(report.remarks.failed_statements[0].sql, "UPDAT seats SET free = 1");
    assert!(report.text().contains("syntax error in `UPDAT"), "{}", report.text());
}

#[test]
fn random_values_clocks_and_sequences_raise_no_alarm() {
    let scripts = [
        "CREATE TYPE mood AS ENUM ('sad', 'glad')",
        "CREATE TABLE notes (id UUID PRIMARY KEY DEFAULT gen_random_uuid(), n INT, ticket SERIAL, \
         at TIMESTAMPTZ DEFAULT now(), m mood DEFAULT 'glad')",
        "INSERT INTO notes (n) VALUES (1), (2), (3) RETURNING *",
        "BEGIN ; INSERT INTO notes (n) VALUES (4) ; SELECT now(), clock_timestamp(), current_date ; COMMIT",
        "SELECT n, m FROM notes",
        "SELECT random() < 0.5, random(), free, pg_backend_pid() FROM seats",
        "INSERT INTO notes (n) VALUES (5) RETURNING ticket",
        "DELETE FROM notes WHERE random() < 0.3",
        "UPDATE seats SET free = free - floor(random() * 3)",
        "SELECT count(*), max(at) < now() FROM notes",
        "INSERT INTO notes (n) VALUES (6)",
    ];
    assert_eq!(pass(&calm(&scripts)).remarks.failed_statements, []);
    for seed in 0..effort::scaled(20) {
        pass(&scenario(seed, FaultsMode::Full, &scripts));
    }
}

/// The table `progress` of the universe makes the cluster's answer differ from that of a database with only the scripts.
#[test]
fn a_wrong_value_beside_a_random_one_is_found_and_written_as_sql() {
    let query = "SELECT random(), 'a', count(*) + 97 FROM information_schema.tables WHERE table_name = 'progress'";
    let outcome = sim::play(&calm(&[query])).outcome;
    assert_eq!(outcome.signature(), "safety/sql/other-answer");
    let evidence = outcome.finding().unwrap().evidence.join("\n");
    assert!(evidence.contains(", 'a', 97)") && evidence.contains(", 'a', 98)"), "{evidence}");
}
