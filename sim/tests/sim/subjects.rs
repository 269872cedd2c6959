//! Walks the matrix of subjects and commands: all take the same flags, print alike, and refuse by name what they lack.

#![expect(clippy::disallowed_methods, reason = "tests files of the host")]

use std::collections::BTreeSet;

use crate::program::{Folder, assert_has, example};

const REDIS: &str = r#"
programs = "redis-server"
promise = "durable"
client = { protocol = "redis", workload = "set", sessions = 2, rate = 30, timeout = "200ms" }

[[node]]
start = "redis-server --dir $DATA --protected-mode no --appendonly yes --appendfsync always"
"#;

/// `options` choose a subject whose seeds 1 and 2 pass. `foreign` is an option that it must refuse.
fn walk(folder: &Folder, options: &str, foreign: &str) {
    let run = folder.sim(&format!("--seed 1 {options} --trace t.json"), 0);
    assert!(run.lines().count() <= 25, "{run}");
    assert_has(&run, &["universe 1: ", "  checked ", "\nPASS seed=1 "]);
    assert_has(&folder.sim("replay t.json -v", 0), &["  drawn ", "verdict: the same; digest: the same"]);
    assert_has(&folder.sim("show t.json", 0), &["what happens", "\nPASS seed=1 "]);
    assert_eq!(folder.sim("report t.json --out t.html", 0), "t.html: pass\n");
    assert_has(&folder.read("t.html"), &["replay t.json"]);
    assert_has(&folder.sim("shrink t.json", 2), &["nothing to shrink"]);
    assert_has(&folder.sim("why t.json", 2), &["no failure to explain"]);

    for shard in 1..=2 {
        let sweep = folder.sim(&format!("sweep --seeds 1..3 {options} --shard {shard}/2 --out {shard}.json"), 0);
        assert!(sweep.lines().count() <= 15, "{sweep}");
    }
    let merged = folder.json("merge 1.json 2.json --junit junit.xml", 0);
    assert_has(&run, &[merged["digests"]["1"].as_str().unwrap()]);
    assert_has(&folder.read("junit.xml"), &["<testsuite"]);
    assert_has(&folder.sim("merge 1.json", 5), &["missing shards"]);

    for command in ["--seed 1", "sweep --seeds 1..3"] {
        assert_has(&folder.sim(&format!("{command} {options} {foreign}"), 2), &[foreign.split(' ').next().unwrap()]);
        assert_has(&folder.sim(&format!("{command} {options} --faults failover"), 2), &["no fault `failover`"]);
    }
    for line in ["t.json", "merge t.json", "--seed 1 --scenario t.json"] {
        assert_has(&folder.sim(line, 2), &["t.json is a trace", "replay t.json"]);
    }
    assert_has(&folder.sim("show 1.json", 2), &["merge 1.json"]);
}

#[test]
#[ignore = "needs an optimised program in SIM_PROGRAM"]
fn each_subject_has_each_command() {
    let small = "--nodes 1 --ops 20 --duration 1s --faults pause";
    let subjects = [
        (format!("--scenario register {small}"), "--isolation snapshot"),
        (format!("--scenario '{}' --isolation serializable {small}", example("double-booking")), "--protocol native"),
        ("--system store --ops 60 --faults kill".into(), "--nodes 3"),
        ("--system embedded --ops 40 --faults kill".into(), "--clients 3"),
        ("--system sessions --ops 1 --faults network".into(), "--duration 2s"),
        ("--system servers --ops 10 --faults transfer".into(), "--mode recoverable"),
    ];
    for (options, foreign) in subjects {
        walk(&Folder::new(), &options, foreign);
    }
    walk(&Folder::with_program("example-register"), "--ops 20 --faults pause", "--nodes 3");
}

#[test]
#[ignore = "needs Redis, and the rights of the supervisor; .ci/run runs it"]
fn a_cluster_of_programs_has_each_command() {
    let folder = Folder::new();
    folder.write("redis.toml", REDIS);
    walk(&folder, "--scenario redis.toml --duration 1s --faults crash", "--nodes 3");
}

#[test]
#[ignore = "needs the rights of the supervisor; .ci/run runs it"]
fn stored_traces_of_exec_and_crash_fail_as_they_did() {
    for (subject, signature) in [("exec", "safety/exec/exited"), ("crash", "safety/crash/lost")] {
        let trace = format!("{}/supervisor/tests/traces/{subject}-format-4.json", env!("CARGO_MANIFEST_DIR"));
        // `replay` would also compare the digest, which depends on the programs of the machine.
        assert_has(&Folder::new().sim(&format!("show '{trace}'"), 1), &[signature]);
    }
}

#[test]
fn a_subject_without_probes_cannot_require_them() {
    let refusal = Folder::with_program("example-register").sim("sweep --seeds 0..1 --require-probes", 2);
    assert_has(&refusal, &["has no probes: leave out --require-probes"]);
}

#[test]
fn a_named_fault_is_the_only_one() {
    let folder = Folder::new();
    for subject in ["--system store --ops 90", "--scenario register --nodes 3 --ops 20 --duration 2s"] {
        assert_has(&folder.sim(&format!("--seed 1 {subject} --faults old-blocks"), 2), &["only after `power-loss`"]);
        for (name, present, absent) in
            [("kill", "process crash", "power loss"), ("power-loss", "power loss", "process crash")]
        {
            let summary = folder.json(&format!("sweep --seeds 0..3 {subject} --faults {name}"), 0);
            let faults: BTreeSet<&str> =
                summary["counts"]["faults"].as_object().unwrap().keys().map(String::as_str).collect();
            assert!(
                faults.contains(present) && !faults.contains(absent) && !faults.contains("sync error"),
                "{subject} {name}: {faults:?}"
            );
        }
    }
}

#[test]
fn no_output_overwrites_an_input() {
    let (folder, scenario) = (Folder::new(), std::fs::read_to_string(example("double-booking")).unwrap());
    folder.write("s.toml", &scenario);
    for output in [
        "--seed 1 --trace",
        "sweep --seeds 0..1 --out",
        "sweep --seeds 0..1 --junit",
        "sweep --seeds 0..1 --github-summary",
    ] {
        assert_has(&folder.sim(&format!("{output} ./s.toml --scenario s.toml"), 2), &["is an input"]);
    }
    assert_eq!(folder.read("s.toml"), scenario);
}

#[test]
fn a_failure_is_printed_once_with_the_command_that_the_user_has() {
    let folder = Folder::with_program("example-register");
    let output =
        folder.command("sweep --seeds 33..34 --out register-33.json").env_remove("CARGO_PKG_NAME").output().unwrap();
    let printed = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    assert_eq!(printed.matches("example-register replay failures/register-33.json").count(), 1, "{printed}");
    assert_has(&folder.sim("merge register-33.json --failures .", 2), &["would overwrite the input"]);
}
