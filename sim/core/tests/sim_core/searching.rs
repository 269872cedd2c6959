//! Sweeps, shrinks, saves and merges the runs of the counter.

use std::path::Path;
use std::time::Duration;

use sim_core::sweep::{Failure, Options, Results, Shard, Summary, merge, sweep};
use sim_core::trace::Trace;
use sim_core::verdict::{Finding, Verdict};
use sim_core::{Purpose, System, shrink};

use crate::counter::{Bug, Counter};

fn swept(bug: Bug, shard: &str, recheck: u8, failures: &Path) -> Summary<Counter> {
    let (shard, failures): (Shard, _) = (shard.parse().unwrap(), failures.into());
    let options = Options {
        seeds: 0..40,
        shard,
        jobs: 2,
        time_limit: None,
        overrides: bug,
        failures,
        corpus: None,
        recheck,
        progress: false,
    };
    sweep(&options).unwrap()
}

#[test]
fn a_correct_system_passes_under_faults() {
    let summary = swept(Bug::None, "1/1", 100, tempfile::tempdir().unwrap().path());
    assert_eq!((summary.exit_code(false), summary.played, summary.twice), (0, 40, 40), "{}", summary.text(false));
    assert!(summary.counts.faults["power loss"] > 0 && summary.counts.unknown > 0 && summary.checks["durability"] > 40);
}

#[test]
fn a_bug_is_found_replayed_and_shrunk() {
    let place = tempfile::tempdir().unwrap();
    let summary = swept(Bug::NoSync, "1/1", 0, place.path());
    let failure = &summary.failures[0];
    assert_eq!(failure.outcome.signature(), "safety/durability/lost-write");
    assert_eq!(failure.trace, place.path().join(format!("counter-{}.json", failure.seed)));

    let trace = Trace::<Counter>::load(&failure.trace).unwrap();
    let replayed = Counter::play(&trace.scenario, Purpose::Story);
    assert_eq!((&replayed.report.digest, &replayed.report.outcome), (&trace.digest, &trace.outcome));
    assert_eq!(replayed.story.last().unwrap().n, replayed.report.counts.events);

    let shrunk = |jobs| {
        let options = shrink::Options { jobs, time_limit: Duration::from_mins(1), steps: None, progress: false };
        shrink::shrink::<Counter>(&trace.scenario, &options).unwrap()
    };
    let small = shrunk(1);
    assert_eq!(small.report.outcome.signature(), failure.outcome.signature());
    assert_eq!((small.scenario.lives.len(), small.scenario.operations().count()), (1, 1), "{:?}", small.scenario);
    assert_eq!(shrunk(3).scenario, small.scenario, "the number of threads changes nothing");
}

#[test]
fn a_scenario_that_is_not_deterministic_shrinks() {
    let options = shrink::Options { jobs: 1, time_limit: Duration::from_mins(1), steps: None, progress: false };
    let small = shrink::shrink::<Counter>(&Counter::draw(1, &Bug::Nondeterminism), &options).unwrap();
    assert_eq!(small.report.outcome.class(), "determinism");
    assert!(small.scenario.operations().count() < 5, "{:?}", small.scenario);
}

#[test]
fn a_panic_ends_only_its_own_universe() {
    let summary = swept(Bug::Panic, "1/1", 0, tempfile::tempdir().unwrap().path());
    assert_eq!((summary.exit_code(false), summary.failures.len()), (7, 40));
    assert!(summary.failures[0].outcome.signature().ends_with("counter.rs"));
}

#[test]
fn a_universe_that_diverges_is_found_if_it_is_rechecked() {
    let summary = swept(Bug::Nondeterminism, "1/1", 30, tempfile::tempdir().unwrap().path());
    assert!((1..40).contains(&summary.twice) && summary.failures.len() as u64 == summary.twice);
    assert_eq!(summary.exit_code(true), 4);
    assert!(summary.text(true).contains(" went differently"), "{}", summary.text(true));
}

#[test]
fn saved_shards_merge_into_the_whole_sweep() {
    let place = tempfile::tempdir().unwrap();
    let saved = ["1/2", "2/2"].map(|shard| {
        let path = place.path().join(shard);
        Results::new(swept(Bug::NoSync, shard, 0, place.path())).unwrap().save(&path).unwrap();
        (path.clone(), Results::<Counter>::load(&path).unwrap())
    });
    let merged = merge(saved.into(), false).unwrap().unwrap();
    let whole = swept(Bug::NoSync, "1/1", 0, place.path());
    assert_eq!((merged.traces.len(), merged.summary.digest), (whole.failures.len(), whole.digest));
}

#[test]
fn only_a_seed_that_draws_the_scenario_plays_it_again() {
    let commands = |guided| {
        let mut summary = failed(1, 3);
        summary.failures[0].guided = guided;
        summary.github_commands(true)
    };
    assert!(commands(false).contains("sim --seed 0 --system counter --bug None"));
    assert!(commands(true).contains("sim replay failures/1.json") && !commands(true).contains("--seed"));
}

/// Returns a sweep with this number of failures, each with a line of evidence of this length.
fn failed(failures: u64, length: usize) -> Summary<Counter> {
    let failure = |seed| Failure {
        seed,
        scenario: "bank".into(),
        revision: "abc".into(),
        outcome: Verdict::Safety(Finding {
            checker: "a:b,c".into(),
            anomaly: "100%".into(),
            message: "<b>two\r\nlines".into(),
            evidence: vec!["x".repeat(length)],
            event: 1,
            time_us: 2,
            ..Finding::nothing()
        }),
        trace: "failures/1.json".into(),
        guided: false,
    };
    Summary { failures: (0..failures).map(failure).collect(), played: failures, ..Summary::default() }
}

#[test]
fn a_failure_is_one_command_whatever_is_in_it() {
    let commands = failed(1, 3).github_commands(true);
    let expected = "::error title=safety/a%3Ab%2Cc/100%25 seed=0::FAIL safety/a:b,c/100%25 seed=0 rev=abc event=1 \
                        t=0.000002s%0A<b>two%0D%0Alines%0A  xxx%0Areplay: sim replay \
                        failures/1.json%0Aor, at revision abc: sim --seed 0 --system counter --bug None\n";
    assert_eq!(commands, expected);
}

#[test]
fn a_summary_is_escaped_and_has_an_end() {
    let text = failed(2, 3).github_summary(true);
    assert!(text.contains("&lt;b&gt;two") && !text.contains("<b>"), "{text}");
    let text = failed(100, 50_000).github_summary(true);
    assert!(text.len() < 1 << 20 && text.contains("more failures."), "{} bytes", text.len());
}
