//! Tests that a seed always plays the same universe: alone, repeated, and in sweeps with one or two threads.

use std::path::PathBuf;

use scenarios::{FaultsMode, Overrides, Scenario, expand};
use sim::run::report::countable;
use sim::search::guided;
use sim::sweep::{Options, Shard, Summary, sweep};
use sim::{play, play_twice};

/// CI's sweeps play long universes twice.
fn short() -> Overrides {
    crate::short_cluster(effort::scaled(400))
}

fn run_sweep(seeds: std::ops::Range<u64>, jobs: usize, overrides: Overrides) -> Summary {
    let options = Options {
        seeds,
        shard: Shard::WHOLE,
        jobs,
        time_limit: None,
        overrides,
        failures: PathBuf::from(env!("CARGO_TARGET_TMPDIR")).join("determinism"),
        corpus: None,
        recheck: 0,
        progress: false,
    };
    sweep(&options).unwrap()
}

#[test]
fn a_seed_has_one_digest_alone_and_in_sweeps() {
    let seeds = 4..4 + effort::scaled(12).max(2);
    let sweeps = [1, 2, 2].map(|jobs| run_sweep(seeds.clone(), jobs, short()));
    for seed in seeds {
        let alone = play(&Scenario::draw(seed, &short()));
        for sweep in &sweeps {
            assert_eq!(sweep.digests[&seed], alone.digest, "seed {seed}");
        }
    }
    assert!(sweeps.iter().all(|sweep| sweep.digest == sweeps[0].digest && sweep.counts == sweeps[0].counts));
}

#[test]
fn the_bytes_of_a_seed_are_its_universe() {
    for seed in 0..effort::scaled(3) {
        let (scenario, report) = guided::play(&expand(seed), &short());
        let drawn = Scenario::draw(seed, &short());
        assert_eq!((&scenario, report.digest), (&drawn, play(&drawn).digest));
    }
}

/// A sweep reports faults that never fired, but only those of the list.
#[test]
fn every_fault_that_fires_is_listed() {
    let seeds = effort::scaled(80);
    let overrides = if seeds < 80 { short() } else { Overrides::default() };
    let faults = run_sweep(100..100 + seeds, 2, overrides).counts.faults;
    let listed: Vec<&str> = countable().collect();
    for kind in faults.keys() {
        assert!(listed.contains(&kind.as_str()), "{kind} is not listed");
    }
    let least = if seeds < 80 { listed.len() / 5 } else { listed.len() * 3 / 4 };
    assert!(faults.len() > least, "only {faults:?}");
}

#[test]
fn repeated_runs_are_one() {
    let scenario = Scenario::draw(5, &short());
    let first = play(&scenario);
    for _ in 0..effort::scaled(9) {
        let again = play(&scenario);
        assert_eq!((&again.digest, &again.counts, &again.outcome), (&first.digest, &first.counts, &first.outcome));
    }
}

/// Otherwise, equal digests would prove nothing.
#[test]
fn different_universes_have_different_digests() {
    let digest = |scenario: &Scenario| play(scenario).digest;
    let scenario = Scenario::draw(5, &short());
    let mut slower = scenario.clone();
    slower.network.latency.mean_us += 1;
    assert_ne!(digest(&scenario), digest(&slower), "one microsecond of latency");
    let mut fewer = scenario.clone();
    fewer.clients[0].steps.pop();
    assert_ne!(digest(&scenario), digest(&fewer), "one operation less");
}

#[test]
fn playing_twice_agrees_with_playing_once() {
    let overrides = Overrides { faults: Some(FaultsMode::Full), ..short() };
    let scenario = Scenario::draw(77, &overrides);
    let (once, twice) = (play(&scenario), play_twice(&scenario));
    assert_eq!((once.outcome, once.digest), (twice.outcome, twice.digest));
}
