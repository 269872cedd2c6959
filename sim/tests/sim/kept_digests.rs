//! Compares the digests of some seeds with those in the repository. They are the same on all machines, in debug and
//! release builds, and may change only if a commit intends it.
//!
//! `UPDATE_GOLDENFILES=1 cargo test -p sim --test sim kept_digests` writes them again.

#![expect(clippy::disallowed_methods, reason = "tests files of the host")]

use std::fmt::Write as _;
use std::path::Path;

use scenarios::{Overrides, Scenario};

/// The test plays all seeds below this number.
const SEEDS: u64 = 20;

#[test]
fn the_digests_are_those_that_were_kept() {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/kept_digests.txt");
    let mut found = String::new();
    for seed in 0..SEEDS {
        let report = sim::play(&Scenario::draw(seed, &Overrides::default()));
        assert!(report.outcome.is_pass(), "seed {seed}: {:?}", report.outcome);
        writeln!(found, "{seed} {} {}", report.digest, report.counts.events).unwrap();
    }
    if std::env::var("UPDATE_GOLDENFILES").is_ok() {
        std::fs::write(&path, &found).unwrap();
    }
    let kept = std::fs::read_to_string(&path).unwrap();
    assert_eq!(found, kept, "seed, digest and number of events: if the change is intended, see the head of this file");
}
