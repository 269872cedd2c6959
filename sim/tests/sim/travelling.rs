//! Tests `debug`, `whatif` and `why` on a story whose course is known.

use std::process::Command;

use serde_json::Value;

use crate::program::{Folder, assert_has, example};

/// The fourth order commits, and its client is not told.
fn story() -> Folder {
    let folder = Folder::new();
    folder.sim(&format!("--scenario '{}' --seed 1 --trace a.json", example("raft-story")), 1);
    folder
}

/// The answers of the debugger to a script.
fn debug(folder: &Folder, trace: &str, script: &str) -> Vec<Value> {
    folder.write("script", script);
    let printed = folder.sim(&format!("debug {trace} --script script --json"), 0);
    printed.lines().map(|line| serde_json::from_str(line).unwrap()).collect()
}

fn column(answer: &Value, place: usize) -> Vec<&str> {
    answer["table"]["rows"].as_array().unwrap().iter().map(|row| row[place].as_str().unwrap()).collect()
}

#[test]
fn the_debugger_goes_back_and_forth_and_sees_the_data_of_each_moment() {
    let count = "SELECT count(*) FROM orders";
    let script = format!(
        "\u{feff}# A comment.\r\nverdict\r\n{count}\ngoto start\nuntil SELECT * FROM orders WHERE id = 2\nwhere\n{count}\n\
         until loses power, and is down\nstep 2\nnodes\ngoto end\n{count}\nback until SELECT * FROM orders WHERE id = 7\n{count}\nverdict\n"
    );
    let folder = story();
    let answers = debug(&folder, "a.json", &script);
    assert_eq!([1, 5, 10, 12].map(|at| column(&answers[at], 0)), [["20"], ["2"], ["20"], ["7"]]);
    assert_eq!(column(&answers[8], 1).iter().filter(|role| **role == "down").count(), 1, "{}", answers[8]);
    let digest = folder.json("replay a.json", 1)["report"]["digest"].as_str().unwrap().to_owned();
    assert!(answers[0] == answers[13] && answers[13]["text"].as_str().unwrap().contains(&digest));
}

#[test]
fn the_debugger_shows_locks_sessions_the_log_and_files() {
    let folder = Folder::new();
    folder.sim(
        &format!("--scenario '{}' --seed 1 --faults none --nodes 1 --trace a.json", example("lost-update.repaired")),
        0,
    );
    let answers = debug(
        &folder,
        "a.json",
        "until SELECT 1 FROM accounts WHERE balance < 1000\nlog\nfiles\nback until request COMMIT\nlocks\nsessions",
    );
    assert!(column(&answers[1], 3).last().unwrap().starts_with("commit of T"), "{}", answers[1]);
    assert!(column(&answers[2], 0).contains(&"raft/log"));
    assert!(
        column(&answers[4], 2).iter().any(|object| object.starts_with("row (") && object.ends_with("\"accounts\""))
    );
    assert!(column(&answers[5], 1).iter().any(|transaction| transaction.ends_with("has written")));
}

#[test]
#[ignore = "needs an optimised program in SIM_PROGRAM"]
fn the_debugger_refuses_what_it_cannot_do() {
    let folder = story();
    for (command, words) in [
        ("lokcs", "did you mean `locks`?"),
        ("goto 2", "write a time like 2.5s"),
        ("log 4", "choose one from 1 to 3"),
        ("until SELECT * FROM order", "order"),
        ("sql DELETE FROM orders", "25006"),
        ("until never said", "no later event"),
    ] {
        assert_has(
            &folder.sim(&format!("debug a.json -c 'goto start' -c 'goto 2s' -c '{command}'"), 2),
            &["line 3", words],
        );
    }
}

#[test]
#[ignore = "needs psql"]
fn the_debugger_serves_a_moment_to_psql() {
    let line = "debug a.json -c 'goto start' -c 'until SELECT * FROM orders WHERE id = 3' -c serve";
    let folder = story();
    let (_server, ready) = folder.start(line, "psql -h");
    let psql = |sql| {
        let output = Command::new("psql")
            .args(ready.split_once("psql ").unwrap().1.split(' '))
            .args(["-XAtc", sql])
            .output()
            .unwrap();
        String::from_utf8([output.stdout, output.stderr].concat()).unwrap()
    };
    assert_has(&psql("DELETE FROM orders"), &["read-only"]);
    assert_eq!(psql("SELECT max(id) FROM orders"), "3\n");
    assert_has(&psql("\\dt"), &["orders"]);
}

#[test]
#[ignore = "needs an optimised program in SIM_PROGRAM"]
fn whatif_tells_what_a_fault_changes() {
    let folder = story();
    assert_has(&folder.sim("whatif a.json", 0), &["1  at commit 4 of the clients: the leader loses power"]);
    let shown = folder.sim("whatif a.json --without 1,2 --out b.json", 0);
    assert_has(
        &shown,
        &["+ the changed run: pass", "- unknown: INSERT INTO orders VALUES (4)", "+ ok: INSERT INTO orders VALUES (4)"],
    );
    let with = folder.json("whatif b.json --with 'on = \"commit 7\", crash = \"gateway 1\", for = \"1s\"'", 1);
    assert_eq!(with["first_operation"]["after"], "unknown: INSERT INTO orders VALUES (7) → the connection is lost");
    assert_has(&folder.sim("whatif a.json --without 9", 2), &["there is no fault 9"]);
    assert_has(
        &folder.sim("whatif a.json --with 'at = \"1s\", crsh = 1'", 2),
        &["--with:1:12", "did you mean `crash`?"],
    );
}

#[test]
#[ignore = "needs an optimised program in SIM_PROGRAM"]
fn why_finds_the_moment_at_which_a_race_is_decided() {
    let folder = Folder::new();
    folder.sim(&format!("--scenario '{}' --seed 0 --trace a.json", example("double-booking")), 1);
    let outcome = &folder.json("shrink a.json --time-limit 3600", 0)["report"]["outcome"];
    let odds = folder.json("why a.min.json --branches 24", 0);
    assert_eq!(odds, folder.json("why a.min.json --branches 24 --jobs 1", 0));
    assert!(odds["points"][0]["failed"].as_u64().unwrap() < 24 && odds["is_rough"] == false, "{odds}");
    // The failure is certain before its commit, but not before both clients have begun.
    let certain_us = odds["certain"]["at_ns"].as_u64().unwrap() / 1_000;
    let found_us = outcome["time_us"].as_u64().unwrap();
    assert!((found_us.saturating_sub(150_000)..found_us).contains(&certain_us), "{odds}");
    assert_has(&folder.sim("why a.min.json", 0), &["100 % │", "the failure is certain from"]);
    folder.sim("report a.min.json --out a.html", 1);
    assert_has(&folder.read("a.html"), &["\"odds\":{\"branches\":16"]);
    folder.sim("--system cluster --seed 1 --ops 5 --faults none --trace passing.json", 0);
    assert_has(&folder.sim("why passing.json", 2), &["no failure to explain"]);
}
