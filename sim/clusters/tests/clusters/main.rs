//! Uses the command line as a user does. Some machines forbid user namespaces or ptrace, so `cargo test` ignores the tests
//! that play a cluster, and `.ci/tools` runs them.

#![cfg(all(target_os = "linux", target_arch = "x86_64"))]
#![expect(clippy::disallowed_methods, reason = "the programs are real, and so are their files")]

mod aim;
mod clients;
mod travel;
mod verdicts;

use std::fs;
use std::process::Command;

use serde_json::{Value, json};
use tempfile::TempDir;

/// Redis that syncs before each answer. It greets with a text that must stay text.
const REDIS: &str = r#"
programs = ["redis-server", "./redis.conf"]
promise = "durable"
duration = "1s"
faults = ["power-loss", "pause", "slow-disk", "clock"]
client = { protocol = "redis", workload = "set", sessions = 2, rate = 30, timeout = "200ms" }

[[node]]
start = 'printf "</script><img>\033[2J\n"; redis-server redis.conf --dir $DATA --protected-mode no --appendfsync always'
"#;

/// A trace of the first format. Its node only sleeps, and its client prints a stale read.
const SAMPLE: &str = include_str!("../format-4.json");

struct Place(TempDir);

impl Place {
    fn with(scenario: &str) -> Self {
        let place = Self(tempfile::tempdir().unwrap());
        place.write("db.toml", scenario);
        place.write("redis.conf", "appendonly yes");
        place
    }

    fn write(&self, name: &str, text: &str) {
        fs::write(self.0.path().join(name), text).unwrap();
    }

    /// Returns standard output, or the error of wrong usage.
    #[track_caller]
    fn run(&self, code: i32, arguments: &str) -> String {
        let mut command = Command::new(env!("CARGO_BIN_EXE_sim-clusters"));
        let output = command.args(arguments.split(' ')).current_dir(&self.0).output().unwrap();
        let [printed, errors] = [output.stdout, output.stderr].map(|bytes| String::from_utf8(bytes).unwrap());
        assert_eq!(output.status.code(), Some(code), "{arguments}\n{printed}{errors}");
        if code == 2 { errors } else { printed }
    }

    #[track_caller]
    fn expect(&self, code: i32, arguments: &str, part: &str) {
        let text = self.run(code, arguments);
        assert!(text.contains(part), "{arguments}\n{text}");
    }

    #[track_caller]
    fn json(&self, code: i32, arguments: &str) -> Value {
        serde_json::from_str(&self.run(code, &format!("{arguments} --json"))).unwrap()
    }
}

#[test]
fn wrong_options_and_missing_programs_are_explained() {
    let place = Place::with(&REDIS.replace("programs = [", "install = 'make it'\nprograms = ['no-such-server', "));
    for (options, part) in [
        ("--nodes 3", "leave out --nodes 3"),
        ("--faults kil", "did you mean `kill`?"),
        ("--faults dropped-pages", "does not allow"),
        ("--twice", "make it"),
    ] {
        place.expect(2, &format!("--scenario db.toml --seed 1 {options}"), part);
    }
}

#[test]
fn a_cluster_is_not_taken_for_a_sql_scenario() {
    let error = sim_clients::read_scenario(&Place::with(REDIS).0.path().join("db.toml")).unwrap_err();
    assert!(error.to_string().contains("describes a cluster of programs"), "{error}");
}

#[test]
fn a_trace_is_read_and_checked() {
    let place = Place::with("");
    for (pointer, value, part) in [
        ("/scenario/cluster/programs/0", json!("no-such-server"), "cannot find the program"),
        ("/scenario/cluster/nodes", json!([]), "cluster.nodes: 0 is not within"),
        ("/scenario/faults/0/kind/pause/node", json!(7), "cannot be played"),
        ("/format", json!(6), "use a newer version"),
    ] {
        let mut trace: Value = serde_json::from_str(SAMPLE).unwrap();
        *trace.pointer_mut(pointer).unwrap() = value;
        place.write("trace.json", &trace.to_string());
        place.expect(2, "replay trace.json", part);
    }
}

#[test]
#[ignore = "needs user namespaces and ptrace"]
fn a_stored_trace_with_a_client_of_its_own_keeps_its_verdict() {
    let place = Place::with("");
    place.write("trace.json", SAMPLE);
    assert_eq!(place.json(1, "replay trace.json")["same_verdict"], true);
}

#[test]
#[ignore = "needs PostgreSQL, user namespaces and ptrace"]
fn a_stored_trace_on_postgres_keeps_its_verdict() {
    let place = Place::with("");
    place.write("trace.json", include_str!("../format-5.json"));
    place.expect(1, "replay trace.json", "this is a race");
}

#[test]
#[ignore = "needs redis-server, user namespaces and ptrace"]
fn shards_repeat_the_whole_sweep() {
    let (place, sweep) = (Place::with(REDIS), "sweep --scenario db.toml --seeds 0..2");
    let whole = place.json(0, &format!("{sweep} --jobs 2"));
    for shard in 1..=2 {
        place.run(0, &format!("{sweep} --shard {shard}/2 --out {shard}.json"));
    }
    assert_eq!(place.json(0, "merge 1.json 2.json")["digests"], whole["digests"]);
    assert_ne!(whole["digests"]["0"], whole["digests"]["1"]);
}

#[test]
#[ignore = "needs redis-server, user namespaces and ptrace"]
fn a_missing_log_is_found_shrunk_explained_and_repaired() {
    let place = Place::with(REDIS);
    place.write("redis.conf", "appendonly no");
    place.expect(1, "--scenario db.toml --seed 3 --trace lost.json", "FAIL safety/");
    place.write("db.toml", "a trace does not need this file");

    let shrunk = place.json(0, "shrink lost.json --time-limit 3600");
    assert!(shrunk["before"]["faults"].as_u64() > Some(1) && shrunk["after"]["faults"] == 1, "{shrunk}");
    assert_eq!(place.json(1, "replay lost.min.json")["same_digest"], true);
    place.expect(0, "why lost.min.json --branches 1 --time-limit 3600", "after it\n  n1 loses power");
    place.expect(1, "show lost.min.json", "n1 | </script><img>\u{fffd}[2J");

    place.write("redis.conf", "appendonly yes");
    assert_eq!(place.json(0, "replay lost.json")["report"]["remarks"]["changed_programs"], json!(["./redis.conf"]));
}

#[test]
#[ignore = "needs chromium, user namespaces and ptrace"]
fn a_browser_shows_faults_operations_and_logs() {
    let place = Place::with("");
    place.write("trace.json", SAMPLE);
    place.run(1, "report trace.json --out page.html");
    place.expect(0, "whatif trace.json", "   1  at ");
    let options = [
        "--headless",
        "--no-sandbox",
        "--disable-gpu",
        "--disable-background-networking",
        "--user-data-dir=profile",
        "--dump-dom",
    ];
    let open = |browser| {
        Command::new(browser)
            .args(options)
            .arg(format!("file://{}/page.html", place.0.path().display()))
            .current_dir(&place.0)
            .output()
    };
    let output = open("chromium").or_else(|_| open("chromium-browser")).or_else(|_| open("google-chrome")).unwrap();
    let page = String::from_utf8(output.stdout).unwrap();
    for part in ["| &lt;/script&gt;n2", "what-fault", r#""blamed":true"#] {
        assert!(page.contains(part), "{part}\n{page}");
    }
}

#[test]
#[ignore = "needs redis-server, user namespaces and ptrace"]
fn a_server_that_does_not_start_is_quoted() {
    let first = |command: &str| {
        Place::with(&format!("patience = '3s'{}", REDIS.replace("printf", &format!("{command}; printf"))))
    };
    let run = "--scenario db.toml --seed 3 --faults power-loss";
    first("echo $TYPO").expect(5, run, "TYPO");
    first("mkdir $DATA/lock").expect(3, run, "File exists");
}

#[test]
#[ignore = "needs redis-server, user namespaces and ptrace"]
fn a_crash_fails_the_run_unless_the_disk_has_failed() {
    let once = |command: &str| {
        Place::with(&REDIS.replace("printf", &format!("if mkdir /tmp/once; then {command}; fi; printf")))
    };
    let run = "--scenario db.toml --seed 3 --faults none";
    once("echo panic: the reason; seq 100; exit 2").expect(7, run, "panic: the reason");
    once("kill -SEGV $$").expect(7, run, "FAIL panic/server/crash");
    once("exit 2").expect(0, run, "exit of a server 1");

    let aborts = Place::with(&REDIS.replace("always'", "always || kill -ABRT $$'").replace("pause", "full-disk"));
    aborts.expect(0, "sweep --scenario db.toml --seeds 0..4 --faults full-disk", "exit of a server");
}
