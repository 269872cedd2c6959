//! Keeps what scripts rely on: the flags of each command, and the exit codes and JSON keys of typical calls.
//!
//! `tests/interface.txt` has a line for each. Released ones must stay, so `UPDATE_GOLDENFILES=1` only adds lines.

#![expect(clippy::disallowed_methods, reason = "tests files of the host")]

use std::collections::BTreeSet;
use std::path::Path;

use serde_json::Value;

use crate::program::{Folder, example};

/// A name, the arguments, and the exit code. `RUN` stands for the options of a small run. Later calls use the files of earlier ones.
const CALLS: [(&str, &str, i32); 14] = [
    ("run", "--seed 1 RUN --trace pass.json", 0),
    ("store", "--seed 1 --system store --ops 40 --faults none", 0),
    ("replay", "replay pass.json", 0),
    ("failure", "replay fail.json", 3),
    ("shrink", "shrink fail.json --steps 2", 0),
    ("why", "why fail.json --branches 4", 0),
    ("whatif", r#"whatif pass.json --with 'at = "500ms", crash = "leader", for = "10ms"'"#, 0),
    ("debug", "debug pass.json --command nodes", 0),
    ("sweep", "sweep --seeds 1..2 RUN --out results.json", 0),
    ("merge", "merge results.json", 0),
    ("probes", "probes --seeds 1..2 RUN", 0),
    ("levels", "levels rooms.toml --seeds 0..1", 0),
    ("faults", "faults", 0),
    ("workloads", "workloads", 0),
];
const RUN: &str = "--scenario register --nodes 1 --ops 20 --duration 1s --faults none";

/// The keys of these objects are data, such as seeds or the names of probes.
const MAPS: [&str; 6] = ["checks", "cpu_us_histogram", "digests", "faults", "probes", "scenarios"];

fn add_keys(path: &str, value: &Value, found: &mut BTreeSet<String>) {
    for element in value.as_array().into_iter().flatten() {
        add_keys(&format!("{path}[]"), element, found);
    }
    for (key, value) in value.as_object().into_iter().flatten().filter(|(key, _)| !key.contains(' ')) {
        let path = format!("{path}.{key}");
        if !(value.is_object() && MAPS.contains(&key.as_str())) {
            add_keys(&path, value, found);
        }
        found.insert(path);
    }
}

fn flags(folder: &Folder) -> BTreeSet<String> {
    let overview = folder.sim("--help", 0);
    let listed = overview.lines().take_while(|line| *line != "Play one universe:");
    let commands = listed.filter_map(|line| line.strip_prefix("  ")?.split(' ').next());
    let mut found = BTreeSet::new();
    for command in commands.chain([""]).collect::<BTreeSet<_>>() {
        // The descriptions, which can name other flags, are indented further.
        for line in folder.sim(&format!("help {command}"), 0).lines().filter(|line| !line.starts_with("       ")) {
            let flags = line.split_whitespace().take_while(|word| word.starts_with('-'));
            let command = if command.is_empty() { "run" } else { command };
            found.extend(flags.map(|flag| format!("{command} {}", flag.trim_end_matches([',', '.']))));
        }
    }
    found
}

#[test]
fn flags_exit_codes_and_json_keys_stay() {
    let folder = Folder::new();
    folder.write("rooms.toml", std::fs::read(example("double-booking")).unwrap());
    folder.sim(&format!("--seed 1 {RUN} --trace fail.json"), 0);
    let mut trace: Value = serde_json::from_str(&folder.read("fail.json")).unwrap();
    // No cluster recovers in a microsecond.
    trace["scenario"]["liveness_us"] = 1.into();
    folder.write("fail.json", trace.to_string());

    let mut found = flags(&folder);
    for (name, line, code) in CALLS {
        add_keys(&format!("{name} "), &folder.json(&line.replace("RUN", RUN), code), &mut found);
    }
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/interface.txt");
    let kept: BTreeSet<String> = std::fs::read_to_string(&path).unwrap().lines().map(String::from).collect();
    assert!(kept.is_subset(&found), "these are lost: {:#?}", kept.difference(&found).collect::<Vec<_>>());
    if std::env::var("UPDATE_GOLDENFILES").is_ok() {
        return std::fs::write(&path, found.into_iter().map(|line| line + "\n").collect::<String>()).unwrap();
    }
    assert!(found.is_subset(&kept), "these are not kept yet: {:#?}", found.difference(&kept).collect::<Vec<_>>());
}
