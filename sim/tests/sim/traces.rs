//! Replays the kept traces, most of which once broke the engine or the simulator. All must pass now. `traces/README.md`
//! explains each of them.

#![expect(clippy::disallowed_methods, reason = "tests files of the host")]

use std::path::{Path, PathBuf};

use sim::trace::Trace;

use crate::program::Folder;

fn directory() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../traces")
}

fn traces() -> Vec<PathBuf> {
    let entries = std::fs::read_dir(directory()).unwrap().map(|entry| entry.unwrap().path());
    let mut traces: Vec<PathBuf> = entries.filter(|path| path.extension().is_some_and(|e| e == "json")).collect();
    traces.sort();
    traces
}

#[test]
fn kept_traces_pass() {
    let (mut traces, folder) = (traces(), Folder::new());
    assert!(traces.len() >= 3, "only {} traces", traces.len());
    // Most small files are short runs. CI replays all of them with an optimised program.
    traces.sort_by_cached_key(|path| path.metadata().unwrap().len());
    for path in traces.iter().take(effort::scaled(traces.len()).max(10)) {
        folder.write("trace.json", std::fs::read(path).unwrap());
        eprintln!("{}", path.display());
        folder.sim("test trace.json", 0);
    }
}

#[test]
fn kept_traces_are_explained() {
    let readme = std::fs::read_to_string(directory().join("README.md")).unwrap();
    for path in traces() {
        let name = path.file_name().unwrap().to_str().unwrap();
        assert!(readme.contains(&format!("`{name}`")), "traces/README.md does not say what {name} is");
    }
}

/// Applying a part takes these nodes longer than their election timeout.
#[test]
fn a_leader_keeps_its_lead_through_slow_staged_commits() {
    let mut scenario = Trace::load(&directory().join("staged-commit-on-an-lsm-tree.json")).unwrap().scenario;
    // The faults end at once.
    scenario.safety_us = 1;
    scenario.clients.iter_mut().for_each(|client| client.steps.truncate(3));
    let report = sim::play(&scenario);
    assert!(report.outcome.is_pass(), "{:?}", report.outcome);
    assert_eq!(report.counts.leaders, 1);
}
