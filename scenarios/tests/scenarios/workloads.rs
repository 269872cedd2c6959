//! Runs the workloads on models of the database: without bugs all checks pass, and each bug is found.

use scenarios::{CheckResult, FaultsMode, Overrides, Scenario, SetupError, Stats, Verdict, WorkloadKind, judge};

use crate::model::{Backend, Bug, Database, Run, SqlBug, SqlDatabase, run};

fn scenario(seed: u64, kind: WorkloadKind) -> Scenario {
    Scenario::draw(seed, &Overrides { scenario: Some(kind), faults: Some(FaultsMode::None), ..Overrides::default() })
}

/// Judges a run and returns its failures, as `checker: anomaly`.
fn failures(scenario: &Scenario, run: Result<Run, SetupError>) -> Vec<String> {
    let mut failures = Vec::new();
    let run = match run {
        Ok(run) => run,
        Err(error) => return vec![format!("answers: {error}")],
    };
    for result in judge(scenario, &run.recorder, Some(&run.final_read)) {
        match result.verdict {
            Verdict::Pass => {}
            Verdict::Fail { anomaly, .. } => failures.push(format!("{}: {anomaly}", result.checker)),
            Verdict::GaveUp { reason } => panic!("{} gave up: {reason}", result.checker),
        }
    }
    failures
}

/// The workloads whose few statements the model understands.
const MODELLED: [WorkloadKind; 3] = [WorkloadKind::Register, WorkloadKind::Bank, WorkloadKind::Append];

/// The models here have no locks, no sequences and no settings. Workloads that need these are tested by the planted bugs of the engine.
fn without_waits() -> Vec<WorkloadKind> {
    let waits = |kind| {
        matches!(kind, WorkloadKind::Types | WorkloadKind::Objects | WorkloadKind::Generated)
            || scenario(0, kind).workload.locks() == Some(true)
    };
    WorkloadKind::ALL.into_iter().filter(|kind| !waits(*kind)).collect()
}

/// Runs workloads and asserts that all checks pass and had enough to compare.
fn passes<B: Backend + 'static>(kinds: &[WorkloadKind], seeds: u64, database: impl Fn() -> B) {
    for &kind in kinds {
        let mut total = Stats::default();
        for seed in 0..seeds {
            let scenario = scenario(seed, kind);
            // Some runs lose answers, and some stop while the clients are still busy.
            let lossy = [0, 5, 30][seed as usize % 3];
            let until_us = if seed % 2 == 0 { u64::MAX } else { 3_000_000 };
            let run = run(&scenario, database(), lossy, until_us).unwrap();
            let stats = run.recorder.stats();
            for CheckResult { checker, verdict, comparisons, .. } in
                judge(&scenario, &run.recorder, Some(&run.final_read))
            {
                match verdict {
                    Verdict::Pass => assert!(comparisons > 0, "{kind}, seed {seed}: {checker}"),
                    verdict => panic!("{kind}, seed {seed}, {stats:?}: {checker}: {verdict:#?}"),
                }
            }
            let commits = stats.commits > 1 || kind == WorkloadKind::Sql;
            assert!(stats.ok > 5 && commits, "{kind}, seed {seed}: {stats:?}");
            (total.ok, total.unknown) = (total.ok + stats.ok, total.unknown + stats.unknown);
            (total.commits, total.conflicts) = (total.commits + stats.commits, total.conflicts + stats.conflicts);
        }
        // Some clients find out what became of an unknown outcome, so the operation counts as successful.
        let settles = matches!(kind, WorkloadKind::Sql | WorkloadKind::SharedTables);
        assert!(settles || total.unknown * 3 > seeds, "{kind}: {total:?}");
        // Single statements run in one moment here, so they never conflict.
        let alone = matches!(kind, WorkloadKind::Register | WorkloadKind::Index | WorkloadKind::Sql);
        assert!(alone || total.conflicts > 0, "{kind}: {total:?}");
        // The record of a script does not tell all its commits.
        assert!(kind == WorkloadKind::Sql || total.commits * 8 > total.ok, "{kind}: {total:?}");
    }
}

#[test]
fn a_right_model_passes() {
    passes(&MODELLED, effort::scaled(60).max(12), || Database::new(None));
}

#[test]
fn the_engines_sql_passes() {
    passes(&without_waits(), effort::scaled(12).max(3), SqlDatabase::default);
}

#[test]
fn every_operation_is_performed() {
    for kind in without_waits() {
        let scenario = scenario(3, kind);
        let run = run(&scenario, SqlDatabase::default(), 0, u64::MAX).unwrap();
        let stats = run.recorder.stats();
        // The setup and the final read count as operations too, and so does each retry after a conflict.
        assert!(stats.ok + stats.failed >= scenario.operations() as u64 + 2, "{stats:?}");
        assert!(stats.ok * 10 >= scenario.operations() as u64 * 7, "{kind}: {stats:?}");
        assert_eq!(stats.unknown, 0);
        for step in scenario.clients.iter().flat_map(|client| &client.steps) {
            assert!(stats.by_operation.contains_key(step.operation.name()), "{stats:?}");
        }
    }
}

#[test]
fn equal_scenarios_run_alike() {
    let scenario = scenario(11, WorkloadKind::Bank);
    let [one, two] = [(); 2].map(|()| run(&scenario, Database::new(None), 5, u64::MAX).unwrap());
    assert_eq!(one.final_read, two.final_read);
    assert_eq!(one.recorder.stats(), two.recorder.stats());
}

/// Returns the failures of up to `seeds` runs. Once it has seen all `wanted` failures, it goes on only as far as the
/// effort asks, to show that no checker panics or gives up on a broken database.
fn search<B: Backend + 'static>(
    kind: WorkloadKind,
    seeds: u64,
    wanted: &[&str],
    database: impl Fn() -> B,
) -> Vec<String> {
    let mut found: Vec<String> = Vec::new();
    for seed in 0..seeds {
        let has_all = wanted.iter().all(|wanted| found.iter().any(|failure| failure == wanted));
        if has_all && seed >= effort::scaled(seeds.min(40)) {
            break;
        }
        let scenario = scenario(seed, kind);
        found.extend(failures(&scenario, run(&scenario, database(), 0, u64::MAX)));
    }
    found
}

/// For each workload, the bugs that it can reveal, each with a checker that must find it.
#[test]
fn bugs_of_the_database_are_found() {
    for (kind, bug, checker) in [
        (WorkloadKind::Register, Bug::StaleRead, "linearizability: not-linearizable"),
        (WorkloadKind::Register, Bug::LyingSnapshot, "snapshot: stale-read"),
        (WorkloadKind::Register, Bug::LostCommit, "linearizability: not-linearizable"),
        (WorkloadKind::Register, Bug::LostCommit, "durability: stale-read"),
        (WorkloadKind::Register, Bug::ForgottenTombstone, "linearizability: not-linearizable"),
        (WorkloadKind::Register, Bug::MissingRow, "linearizability: not-linearizable"),
        (WorkloadKind::Bank, Bug::StaleRead, "snapshot: stale-snapshot"),
        (WorkloadKind::Bank, Bug::LyingSnapshot, "snapshot: stale-read"),
        (WorkloadKind::Bank, Bug::LostUpdate, "bank: wrong-total"),
        (WorkloadKind::Bank, Bug::LostUpdate, "snapshot: lost-update"),
        (WorkloadKind::Bank, Bug::LostCommit, "snapshot: stale-read"),
        (WorkloadKind::Bank, Bug::LostCommit, "durability: stale-read"),
        (WorkloadKind::Bank, Bug::FailedCommit, "snapshot: G1a"),
        (WorkloadKind::Bank, Bug::TornCommit, "bank: wrong-total"),
        (WorkloadKind::Bank, Bug::ForgottenTombstone, "bank: wrong-total"),
        (WorkloadKind::Bank, Bug::MissingRow, "answers: impossible-answer"),
        (WorkloadKind::Append, Bug::StaleRead, "append: G-single-realtime"),
        (WorkloadKind::Append, Bug::LostUpdate, "append: incompatible-order"),
        (WorkloadKind::Append, Bug::DoubleAppend, "append: duplicate-elements"),
        (WorkloadKind::Append, Bug::FailedCommit, "append: dirty-update"),
        (WorkloadKind::Append, Bug::StaleRead, "snapshot: stale-snapshot"),
        (WorkloadKind::Append, Bug::LyingSnapshot, "snapshot: lost-append"),
        (WorkloadKind::Append, Bug::LostUpdate, "snapshot: lost-update"),
        (WorkloadKind::Append, Bug::DoubleAppend, "snapshot: duplicate-element"),
        (WorkloadKind::Append, Bug::LostCommit, "durability: lost-append"),
        (WorkloadKind::Append, Bug::FailedCommit, "snapshot: G1a"),
        (WorkloadKind::Append, Bug::MissingRow, "answers: impossible-answer"),
    ] {
        let found = search(kind, 20, &[checker], || Database::new(Some(bug)));
        assert!(found.iter().any(|failure| failure == checker), "{kind}: {bug:?} shows as {found:?}");
    }
}

/// A workload that finds none of these bugs tests nothing.
#[test]
fn every_workload_finds_a_bug() {
    let bugs = [SqlBug::LostCommit, SqlBug::NothingValidated, SqlBug::TornCommit, SqlBug::OldSnapshot];
    for kind in without_waits() {
        let finds = |bug| {
            (0..20).any(|seed| {
                let scenario = scenario(seed, kind);
                !failures(&scenario, run(&scenario, SqlDatabase::new(Some(bug)), 0, u64::MAX)).is_empty()
            })
        };
        assert!(bugs.into_iter().any(finds), "{kind}");
    }
}

/// The same for workloads that need the engine's SQL.
#[test]
fn bugs_below_the_sql_are_found() {
    for (kind, bug, checkers) in [
        (WorkloadKind::WriteSkew, SqlBug::ReadsNotValidated, &["isolation: G2-item", "snapshot: order-mismatch"][..]),
        (WorkloadKind::WriteSkew, SqlBug::NothingValidated, &["snapshot: lost-update"]),
        (WorkloadKind::LongFork, SqlBug::OldSnapshot, &["snapshot: stale-snapshot"]),
        (WorkloadKind::TimeTravel, SqlBug::LostCommit, &["snapshot: stale-read"]),
        (WorkloadKind::TimeTravel, SqlBug::UnstableTime, &["timestamps: unstable-time"]),
        (WorkloadKind::Unique, SqlBug::NothingValidated, &["rules: duplicate-name"]),
        (WorkloadKind::ForeignKey, SqlBug::ReadsNotValidated, &["rules: orphan"]),
        (WorkloadKind::Index, SqlBug::TornCommit, &["rules: index-disagrees"]),
        (WorkloadKind::Ddl, SqlBug::ReadsNotValidated, &["rules: schema-disagrees"]),
        (WorkloadKind::Sql, SqlBug::LostCommit, &["sql: other-answer"]),
        (WorkloadKind::Sql, SqlBug::TornCommit, &["sql: other-answer", "sql: other-table"]),
        (WorkloadKind::JobQueue, SqlBug::NothingValidated, &["queue: duplicate-delivery"]),
        (WorkloadKind::JobQueue, SqlBug::LostCommit, &["queue: duplicate-delivery", "queue: lost-job"]),
        (WorkloadKind::SharedTables, SqlBug::LongRollback, &["tables: unexpected-row"]),
        (WorkloadKind::SharedTables, SqlBug::NothingValidated, &["tables: lost-update"]),
        (WorkloadKind::SharedTables, SqlBug::ReadsNotValidated, &["tables: not-serializable"]),
        (WorkloadKind::SharedTables, SqlBug::LostCommit, &["tables: missing-row", "tables: wrong-row"]),
        (WorkloadKind::SharedTables, SqlBug::TornCommit, &["tables: missing-row"]),
    ] {
        // A reload of the table repairs an index that lacks a row, so that bug shows in fewer runs.
        let seeds = if kind == WorkloadKind::Ddl { 300 } else { 40 };
        let found = search(kind, seeds, checkers, || SqlDatabase::new(Some(bug)));
        for checker in checkers {
            assert!(found.iter().any(|failure| failure == checker), "{kind}: {bug:?} shows as {found:?}");
        }
    }
}

#[test]
fn stateright_judges_registers_too() {
    let scenario = scenario(0, WorkloadKind::Register);
    let run = run(&scenario, Database::new(None), 5, u64::MAX).unwrap();
    let results = judge(&scenario, &run.recorder, None);
    assert!(results.iter().any(|it| it.checker == "stateright" && it.verdict == Verdict::Pass), "{results:?}");
}
