//! Plays seeds within `cargo test`: one after the other, up to the first failure, and without writing files.

use std::fmt;
use std::ops::Range;

use sim_core::{Purpose, System, isolation, program, report};

/// One of so many seeds is played twice, to notice code that is not deterministic.
const RECHECK_EVERY: u64 = 20;

/// A seed that has failed. It is displayed as its whole report.
#[derive(Clone, Debug)]
pub struct Failure {
    /// `--seed` plays it again.
    pub seed: u64,
    /// The kind of failure, like `safety/recovery/lost`.
    pub signature: String,
    report: String,
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.report)
    }
}

#[track_caller]
pub(crate) fn first_failure<S: System>(mut seeds: Range<u64>) -> Option<Failure> {
    assert!(!seeds.is_empty(), "{seeds:?} holds no seed, so nothing would be tested");
    let first = seeds.start;
    seeds.find_map(|seed| {
        let scenario = S::draw(seed, &S::Overrides::default());
        let play = || S::play(&scenario, Purpose::Verdict).report;
        let run = if (seed - first).is_multiple_of(RECHECK_EVERY) { isolation::twice(play) } else { play() };
        if run.outcome.is_pass() {
            return None;
        }
        let again = format!("{} --seed {seed}", program::this().command);
        let report =
            format!("{}{}{} | replay: {again}", report::draw::<S>(&scenario), run.text(), run.outcome.line(seed));
        Some(Failure { seed, signature: run.outcome.signature(), report })
    })
}

#[track_caller]
pub(crate) fn test<S: System>(seeds: Range<u64>) {
    if let Some(failure) = first_failure::<S>(seeds) {
        panic!("{failure}");
    }
}
