//! The command's verdicts and sentences for the histories beside this file, and what a time limit leaves of a judgement.

use std::io::Write;
use std::process::{Command, Stdio};

use checkers::generate::{self, Mutation, Random};
use checkers::transactions::{Finding, Level, Options, judge, judge_until};

/// Runs the command. Returns its exit code and output.
fn run(arguments: &[&str], input: &str) -> (i32, String) {
    let mut command = Command::new(env!("CARGO_BIN_EXE_checkers"));
    let mut child = command.args(arguments).stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
    child.stdin.take().unwrap().write_all(input.as_bytes()).unwrap();
    let output = child.wait_with_output().unwrap();
    (output.status.code().unwrap(), String::from_utf8(output.stdout).unwrap())
}

#[track_caller]
fn expect(options: &[&str], history: &str, code: i32, sentence: &str) {
    let (found, text) = run(&[&["check", "-"], options].concat(), history);
    assert!(found == code && text.contains(sentence), "{found}: {text}");
}

#[test]
fn blind_writers_may_overlap_in_a_serial_order_of_commits() {
    let history = include_str!("serial-positions.jsonl");
    expect(&[], history, 0, "10 levels held");
    expect(&["--level", "snapshot-isolation"], history, 1, "lost-update");
    expect(&[], &history.replace(r#"["r",6,null],["w",0,4]"#, r#"["r",0,null],["w",0,4]"#), 1, "lost-update");
}

#[test]
fn easy_histories_need_no_long_search() {
    expect(&["--budget", "1000"], include_str!("unwritten-value-600.edn"), 1, "not linearizable");
    expect(&["--budget", "1000"], include_str!("queue-timeouts-200.edn"), 0, ": linearizable");
}

#[test]
fn explanations_name_who_saw_what() {
    expect(&[], include_str!("read-of-failed-write.edn"), 1, "write 8 (failed)");
    expect(&[], include_str!("two-blind-writes.edn"), 1, "T2 ran after T0 but read T1's row");
}

#[test]
fn read_uncommitted_allows_dirty_reads_but_no_dirty_writes() {
    let level = ["--level", "read-uncommitted"];
    expect(&level, include_str!("dirty-read.edn"), 0, "1 level held");
    let behind_a_dirty_read = "{:type :fail, :process 0, :f :txn, :value [[:append :x 9]]}
        {:type :ok, :process 1, :f :txn, :value [[:append :x 1] [:append :y 1]]}
        {:type :ok, :process 2, :f :txn, :value [[:append :x 2] [:append :y 2]]}
        {:type :ok, :process 3, :f :txn, :value [[:r :x [1 2 9]] [:r :y [2 1]]]}";
    let (code, text) = run(&["check", "-", level[0], level[1]], behind_a_dirty_read);
    assert!(code == 1 && text.find("G0: ").unwrap() < text.find("G1a: ").unwrap(), "{text}");
    expect(&level, &behind_a_dirty_read.replace("[2 1]", "[1 2]"), 0, "1 level held");
}

#[test]
fn a_judgement_that_is_stopped_keeps_what_was_certain() {
    let mut generated = generate::generate(
        &generate::Options { retire: Some(32), ..generate::Options::new(Level::SnapshotIsolation, 4000) },
        1,
    );
    generate::mutate(&mut generated, Mutation::AbortedRead, &mut Random::new(1)).unwrap();
    let options = Options::default();
    let whole = judge(&generated.history, &options);
    let mut asked = 0;
    let stopped = judge_until(&generated.history, &options, &mut || {
        asked += 1;
        true
    });
    assert!(asked == 1 && stopped.anomalies.len() < whole.anomalies.len(), "{asked}");
    assert!(stopped.findings.values().all(|finding| matches!(finding, Finding::Violated { .. })));
}
