//! Follows the tutorial in `docs/simulator/library.md`, and so tests the command line that the library gives a program.
//! These tests expect the mistake of the register.

#![expect(clippy::disallowed_methods, reason = "edits a trace on the real disk")]

use std::fs;
use std::process::Command;

use serde_json::Value;
use tempfile::{TempDir, tempdir};

/// Checks the exit code, and returns the output, or the error of wrong usage.
#[track_caller]
fn run(directory: &TempDir, arguments: &str, code: i32) -> String {
    let mut command = Command::new(env!("CARGO_BIN_EXE_example-register"));
    let output = command.args(arguments.split(' ')).current_dir(directory).output().unwrap();
    assert_eq!(output.status.code(), Some(code), "{output:?}");
    String::from_utf8(if code == 2 { output.stderr } else { output.stdout }).unwrap()
}

fn json(text: &str) -> Value {
    serde_json::from_str(text).unwrap()
}

#[test]
fn the_tutorial_finds_shrinks_and_shows_the_mistake() {
    let directory = tempdir().unwrap();
    assert!(run(&directory, "sweep --seeds 30..35", 1).contains("cargo run -- replay failures/register-33.json"));
    assert!(run(&directory, "shrink failures/register-33.json", 0).contains("98 → 3"));
    let story = run(&directory, "show -v failures/register-33.min.json", 1);
    for line in ["0.291166 s    n3 → n2: Store(1, (1, 16))", "0.391547 s  c5 gets Value(0) for request 4"] {
        assert!(story.contains(line), "the tutorial quotes `{line}`:\n{story}");
    }
    assert!(story.contains("\nsuspects, from "), "{story}");
    let verified = json(&run(&directory, "verify failures/register-33.min.json --neighbours 10 --json", 1));
    assert_eq!(verified["before"]["neighbours"]["reseeded"]["played"], 20);
    assert_eq!(verified["now"]["neighbours"]["reduced"]["played"], 5);
    let replay = json(&run(&directory, "replay failures/register-33.min.json --json", 1));
    assert_eq!(replay["same_digest"], true);
    assert!(fs::read_to_string(directory.path().join("failures/register-33.html")).unwrap().contains("found by"));
    // The failure is a race, so most branches from the start pass. It is certain before the wrong answer comes.
    let odds = json(&run(&directory, "why failures/register-33.min.json --json", 0));
    assert!(odds["points"][0]["failed"].as_u64().unwrap() < 8, "{odds}");
    assert!((1..391_547_000).contains(&odds["certain"]["at_ns"].as_u64().unwrap()), "{odds}");
}

#[test]
fn shards_merge_to_the_whole_sweep_with_the_chosen_faults() {
    let directory = tempdir().unwrap();
    let sweep = "sweep --seeds 0..4 --ops 20 --faults pauses --json";
    let whole = json(&run(&directory, sweep, 0));
    assert_eq!(whole["counts"]["faults"], json(r#"{"pause": 4}"#));
    for shard in 1..=2 {
        run(&directory, &format!("{sweep} --shard {shard}/2 --out {shard}.json"), 0);
    }
    assert_eq!(json(&run(&directory, "merge 1.json 2.json --json", 0))["digests"], whole["digests"]);
    assert_eq!(json(&run(&directory, "--seed 33 --no-faults --json", 0))["counts"]["faults"], json("{}"));
}

#[test]
fn wrong_input_is_explained() {
    let directory = tempdir().unwrap();
    assert!(run(&directory, "--twice", 2).contains("a seed is missing"));
    assert!(run(&directory, "--seed 1 --faults fire", 2).contains("power-loss"));
    run(&directory, "--seed 1 --trace trace.json", 0);
    assert!(run(&directory, "shrink trace.json", 2).contains("nothing to shrink"));
    let path = directory.path().join("trace.json");
    let mut trace = json(&fs::read_to_string(&path).unwrap());
    trace["scenario"]["requests"][2]["node"] = 8.into();
    fs::write(path, trace.to_string()).unwrap();
    assert!(run(&directory, "replay trace.json", 2).contains("requests[2].node: 8 is not within"));
}
