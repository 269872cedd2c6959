//! Compares the digests of some seeds with those in the repository. They are the same on all machines, in debug and
//! release builds, and may change only if a commit intends it.
//!
//! At the default effort, the test plays a sample with each system. `UPDATE_GOLDENFILES=1 cargo test kept_digests` plays all
//! seeds, and writes their digests again.

#![expect(clippy::disallowed_methods, reason = "tests files of the host")]

use std::path::Path;

use scenarios::{Overrides, Scenario, StorageOptions, WorkloadKind};

use crate::program::Folder;

/// The systems, and how many seeds of each are kept.
const SYSTEMS: [(&str, u64); 7] =
    [("cluster", 28), ("nodes", 6), ("store", 4), ("embedded", 4), ("sessions", 2), ("servers", 2), ("twins", 2)];

#[test]
fn the_digests_are_those_that_were_kept() {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/kept_digests.txt");
    let renews = std::env::var("UPDATE_GOLDENFILES").is_ok();
    let mut found = Vec::new();
    for (system, seeds) in SYSTEMS {
        let folder = Folder::new();
        let seeds = if renews { seeds } else { effort::scaled(seeds).min(seeds) };
        // Their full runs are too long for unoptimised code.
        let ops = match system {
            "store" => " --ops 90",
            "embedded" => " --ops 45",
            _ => "",
        };
        for seed in 0..seeds {
            let report = folder.json(&format!("--system {system} --seed {seed}{ops}"), 0);
            found.push(format!(
                "{system} {seed} {} {}",
                report["digest"].as_str().unwrap(),
                report["counts"]["events"]
            ));
        }
    }
    if renews {
        std::fs::write(&path, found.join("\n") + "\n").unwrap();
    }
    let kept = std::fs::read_to_string(&path).unwrap();
    found.retain(|line| !kept.lines().any(|kept| kept == line));
    assert!(
        found.is_empty(),
        "if these new digests and numbers of events are intended, see the head of this file: {found:#?}"
    );
}

#[test]
fn the_kept_clusters_have_each_feature() {
    let seeds = 0..SYSTEMS[0].1;
    let scenarios: Vec<Scenario> = seeds.map(|seed| Scenario::draw(seed, &Overrides::default())).collect();
    let require = |feature: &str, has: fn(&Scenario) -> bool| assert!(scenarios.iter().any(has), "none has {feature}");
    require("a store in memory", |it| matches!(it.engine.storage_of(1), StorageOptions::Memory));
    require("BitCask", |it| matches!(it.engine.storage_of(1), StorageOptions::BitCask { .. }));
    require("a B+ tree", |it| matches!(it.engine.storage_of(1), StorageOptions::BTree { .. }));
    require("an LSM tree", |it| matches!(it.engine.storage_of(1), StorageOptions::Lsm { .. }));
    require("encryption", |it| !it.engine.encrypted.is_empty());
    require("compression", |it| it.engine.layouts.values().any(|layout| layout.compressed));
    require("upkeep", |it| it.engine.upkeep.is_some());
    require("clients of PostgreSQL's protocol", |it| it.protocol().is_some());
    require("generated SQL", |it| it.workload.kind() == WorkloadKind::Generated);
}
