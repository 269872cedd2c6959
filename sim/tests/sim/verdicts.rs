//! A verdict says only what was checked: items that were never exercised, states, excuses, and output that cannot be written.

#![expect(clippy::disallowed_types, reason = "tests files of the host")]

use std::fs::File;
use std::process::Stdio;

use serde_json::json;

use crate::program::{Folder, assert_has};

const ACCOUNTS: &str = "nodes = 1\nclients = 2\nops = 12\nfaults = 'none'\n\
    setup = \"CREATE TABLE accounts (balance int CHECK (balance < 99), note text); INSERT INTO accounts VALUES (50, 'new')\"\n";

const PAY: &str =
    "[[transaction]]\nname = 'pay'\nscript = 'UPDATE accounts SET balance = balance - 10 WHERE balance >= 10'\n";

const NOT_OVERDRAWN: &str = "[[invariant]]\nname = 'not overdrawn'\nnever = 'SELECT FROM accounts WHERE balance < 0'\n";

const SWEEP: &str = "sweep --scenario a.toml --seeds 0..2 --reports 0";

fn with(tables: &str) -> Folder {
    let folder = Folder::new();
    folder.write("a.toml", format!("{ACCOUNTS}{tables}"));
    folder
}

#[test]
fn a_transaction_that_never_succeeds_is_named_unless_the_file_expects_that() {
    let gift = |key| {
        let gift = "[[transaction]]\nname = 'gift'\nscript = 'UPDATE accounts SET balance = 100'";
        with(&format!("expect = ['23514']\n{PAY}{NOT_OVERDRAWN}{gift}\n{key}"))
    };
    let folder = gift("");
    assert_has(
        &folder.sim(&format!("{SWEEP} --junit j.xml"), 5),
        &["the transaction \"gift\" never succeeded", "23514"],
    );
    assert!(folder.read("j.xml").contains("<error") && !folder.read("j.xml").contains("<failure"));
    assert_has(&gift("rare = true").sim(SWEEP, 0), &["\"gift\" never succeeded", " untested=1"]);
    let clean = gift("fails = true").sim(SWEEP, 0);
    assert!(!clean.contains("untested") && clean.lines().count() <= 15, "{clean}");
}

#[test]
fn a_written_fault_counts_only_if_it_strikes() {
    let play = |fault: &str, code| with(&format!("{PAY}{NOT_OVERDRAWN}[[fault]]\n{fault}")).sim(SWEEP, code);
    assert!(!play("on = 'commit 1'\npause = 'leader'\nfor = '10ms'", 0).contains("untested"));
    assert_has(&play("on = 'commit 99'\npause = 1", 5), &["commit 99", "never happened"]);
    let late = format!("duration = '1s'\n{PAY}{NOT_OVERDRAWN}[[fault]]\non = 'commit 1'\nafter = '50min'\npause = 1");
    assert_has(&with(&late).sim(SWEEP, 5), &["its delay"]);
    assert_has(&play("on = 'commit 1'\nwipe = 1\nfor = '10ms'", 5), &["held it back"]);
    assert_has(&play("on = 'commit 99'\npause = 1\nrare = true", 0), &[" untested=1"]);
}

#[test]
fn an_edit_begins_a_new_count_of_a_state() {
    let (folder, night) = (with(&format!("{PAY}{NOT_OVERDRAWN}")), "sweep --scenario a.toml --state s --seeds");
    for _ in 0..2 {
        folder.sim(&format!("{night} 0..2"), 0);
    }
    folder.write("a.toml", folder.read("a.toml").replace(">= 10", ">= 1000"));
    assert_has(&folder.sim(&format!("{night} 0..2"), 5), &["no new seed was played with this revision"]);
    assert_has(&folder.sim(&format!("{night} 0..3"), 5), &["the write of \"pay\"", "changed no row"]);
}

#[test]
fn a_run_goes_on_past_an_excused_rule() {
    // The names of the two rules have the same words.
    let rules = "[[invariant]]\nname = 'a > b'\nnever = 'SELECT FROM accounts WHERE note IS NULL'\n\
                 [[invariant]]\nname = 'a < b'\nnever = 'SELECT FROM accounts WHERE balance < 0'\n";
    let folder = with(&format!(
        "{rules}[[transaction]]\nname = 'pay'\nscript = 'UPDATE accounts SET balance = balance - 10, note = NULL'"
    ));
    folder.write("excuses", "rule/invariant/a-b # cosmetic\n");
    let night = "sweep --scenario a.toml --state s --reports 0 --excuses excuses --seeds 0..1";
    for status in ["new", "known"] {
        let group = &folder.json(night, 1)["groups"][0];
        assert_eq!([&group["name"], &group["status"]], [&json!("rule/invariant/a-b-2"), &json!(status)]);
        assert_has(&folder.sim(&format!("replay {}", group["trace"]), 1), &["verdict: the same"]);
    }
    folder.write("excuses", "rule/invariant/a-b # cosmetic\nrule/invariant/a-b-2 # known\n");
    folder.sim(night, 0);
}

#[test]
fn what_was_not_tested_is_neither_shrunk_explained_nor_verified() {
    let folder = with(&PAY.replace("SET balance", "SET blance"));
    folder.sim("--scenario a.toml --seed 1 --trace t.json", 5);
    folder.sim("shrink t.json", 5);
    folder.sim("why t.json", 5);
    folder.sim("verify t.json --neighbours 2", 125);
}

#[test]
fn a_report_says_what_its_trace_has_recorded() {
    let folder = with(&format!("{}{NOT_OVERDRAWN}", PAY.replace(">= 10", ">= -10")));
    folder.sim("--scenario a.toml --seed 1 --trace t.json", 1);
    folder.write("t.json", folder.read("t.json").replace(">= -10", ">= 10"));
    let was = "the verdict of this trace was rule/invariant/not-overdrawn";
    assert_has(&folder.sim("report t.json --out t.html", 0), &[was]);
    assert_has(&folder.read("t.html"), &[was]);
}

#[test]
#[cfg(target_os = "linux")]
fn output_that_cannot_be_written_changes_no_verdict() {
    let full = || Stdio::from(File::create("/dev/full").unwrap());
    let closed = || Stdio::from(std::io::pipe().unwrap().1);
    for sink in [full, closed] as [fn() -> Stdio; 2] {
        let folder = with(&format!("{}{NOT_OVERDRAWN}", PAY.replace(">= 10", ">= -10")));
        let code = |line: &str| folder.command(line).stdout(sink()).stderr(sink()).status().unwrap().code();
        assert_eq!(code("--system cluster --seed 1 --ops 5 --faults none -vv"), Some(0));
        assert_eq!(code("sweep --scenario a.toml --state s --seeds 0..1 --junit j.xml --reports 0"), Some(1));
        assert_has(&folder.read("j.xml"), &["<failure"]);
        assert_eq!(code("no-such-command"), Some(2));
    }
}

#[test]
fn stored_results_and_states_keep_their_accounts() {
    let (folder, stored) = (Folder::new(), concat!(env!("CARGO_MANIFEST_DIR"), "/tests/stored"));
    for line in [format!("merge '{stored}/results-3.json'"), format!("merge --state all '{stored}/state-2'")] {
        assert_has(&folder.sim(&line, 5), &["the transaction \"gift\" never succeeded", "played=2"]);
    }
}
